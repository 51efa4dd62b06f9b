//! Tests which Pods may connect to which others under the chart's NetworkPolicies. A Pod that a policy selects may
//! do only what some policy allows, and both ends must allow a connection. The test can't check whether a network
//! plugin enforces that.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use serde_json::{Value, json};

use super::{objects::objects, render, store::STORE, wrong_values::assert_refused};

/// An endpoint of a network connection: a Pod with its namespace and component, or an address outside the cluster.
#[derive(Clone, Copy, Debug)]
enum End {
    Pod(&'static str, &'static str),
    Address([u8; 4]),
}

const CORE: End = End::Pod("zen-system", "core");
const GATEWAY: End = End::Pod("zen-system", "gateway");
const CHECK: End = End::Pod("zen-system", "check");
const CERTIFY: End = End::Pod("zen-system", "certify");
const DRILL: End = End::Pod("zen-system", "drill");
const PROMETHEUS: End = End::Pod("monitoring", "prometheus");
const DNS: End = End::Pod("kube-system", "dns");
const KONNECTIVITY: End = End::Pod("kube-system", "konnectivity-agent");
const STRANGER: End = End::Pod("zen-system", "stranger");
const API: End = End::Address([10, 0, 0, 10]);
const OUTSIDE: End = End::Address([203, 0, 113, 7]);

/// Network connections: source, destination, port, and whether the chart's NetworkPolicies must allow them.
const FLOWS: &[(End, End, u16, bool)] = &[
    (CORE, CORE, 8083, true),
    // Two refusing ports tell that a core has ended.
    (CORE, CORE, 8081, true),
    (CORE, GATEWAY, 8084, true),
    (CORE, DNS, 53, true),
    (CORE, API, 443, true),
    (CORE, API, 6443, true),
    (CORE, API, 22, false),
    (CORE, OUTSIDE, 443, false),
    (CORE, GATEWAY, 8080, false),
    (CORE, PROMETHEUS, 9090, false),
    (GATEWAY, DNS, 53, true),
    // A resolver on the node is no Pod.
    (GATEWAY, OUTSIDE, 53, true),
    (GATEWAY, API, 6443, true),
    (GATEWAY, OUTSIDE, 443, false),
    (GATEWAY, CORE, 8083, false),
    (GATEWAY, GATEWAY, 8084, false),
    (CHECK, API, 6443, true),
    (CERTIFY, API, 443, true),
    (CHECK, CORE, 8081, true),
    (CHECK, GATEWAY, 8081, true),
    (CHECK, GATEWAY, 8084, false),
    (DRILL, API, 6443, true),
    (DRILL, DNS, 53, true),
    (DRILL, GATEWAY, 8080, true),
    (DRILL, GATEWAY, 8084, false),
    (DRILL, OUTSIDE, 443, false),
    (OUTSIDE, DRILL, 8080, false),
    (OUTSIDE, GATEWAY, 8080, true),
    (PROMETHEUS, GATEWAY, 8080, true),
    (PROMETHEUS, CORE, 8081, true),
    (API, CORE, 8081, true),
    (API, GATEWAY, 8084, false),
    (API, GATEWAY, 8087, true),
    (STRANGER, GATEWAY, 8087, false),
    (OUTSIDE, GATEWAY, 8087, false),
    (KONNECTIVITY, GATEWAY, 8087, true),
    (KONNECTIVITY, GATEWAY, 8084, false),
    (GATEWAY, GATEWAY, 8088, true),
    (GATEWAY, OUTSIDE, 8088, false),
    (CORE, GATEWAY, 8088, false),
    (STRANGER, GATEWAY, 8088, false),
    (OUTSIDE, GATEWAY, 8088, false),
    (PROMETHEUS, GATEWAY, 8081, true),
    (PROMETHEUS, GATEWAY, 8084, false),
    (PROMETHEUS, CORE, 8083, false),
    (STRANGER, CORE, 8083, false),
    (STRANGER, GATEWAY, 8084, false),
    (OUTSIDE, CORE, 8083, false),
    (OUTSIDE, CORE, 8081, false),
    (OUTSIDE, GATEWAY, 8084, false),
    (OUTSIDE, CHECK, 8080, false),
    // Gateways of other regions, in both directions.
    (GATEWAY, OUTSIDE, 9443, true),
    (OUTSIDE, GATEWAY, 8086, true),
    (CORE, OUTSIDE, 9443, false),
];

fn pod_labels(namespace: &str, component: &str) -> Value {
    let is_ours = namespace == "zen-system" && component != "stranger";
    let name = if is_ours { "zen-fabric" } else { "other" };
    json!({
        "app.kubernetes.io/name": name, "app.kubernetes.io/instance": name,
        "app.kubernetes.io/component": component,
    })
}

/// Returns whether an end of a connection matches `peer`, an entry in the rules of a NetworkPolicy in `zen-system`.
fn matches_peer(end: End, peer: &Value) -> bool {
    match (end, peer["ipBlock"]["cidr"].as_str()) {
        (End::Address(address), Some(cidr)) => {
            let is_in = |cidr: &str| {
                let network: Ipv4Net = cidr.parse().unwrap();
                network.contains(&Ipv4Addr::from(address))
            };
            let mut exceptions = items(&peer["ipBlock"]["except"]).iter();
            is_in(cidr) && !exceptions.any(|it| is_in(it.as_str().unwrap()))
        }
        (End::Pod(namespace, component), None) => {
            let namespace_labels = json!({ "kubernetes.io/metadata.name": namespace });
            let is_in_namespace = match peer.get("namespaceSelector") {
                Some(selector) => selects(selector, &namespace_labels),
                None => namespace == "zen-system",
            };
            is_in_namespace && selects(&peer["podSelector"], &pod_labels(namespace, component))
        }
        _ => false,
    }
}

/// Returns the items of a list; none if it is absent.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns whether a label selector matches these labels. An absent one matches all.
fn selects(selector: &Value, labels: &Value) -> bool {
    let mut wanted = selector["matchLabels"].as_object().into_iter().flatten();
    wanted.all(|(key, value)| labels[key] == *value)
        && items(&selector["matchExpressions"]).iter().all(|rule| {
            assert_eq!(rule["operator"], "In", "the only one that is known here");
            items(&rule["values"]).contains(&labels[rule["key"].as_str().unwrap()])
        })
}

/// Returns whether the NetworkPolicies allow `end` a connection with `other` in the given direction, `Ingress` or
/// `Egress`.
fn allows(policies: &[Value], direction: &str, end: End, other: End, port: u16) -> bool {
    let End::Pod(namespace @ "zen-system", component) = end else {
        return true;
    };
    let (list, peers) = match direction {
        "Ingress" => ("ingress", "from"),
        _ => ("egress", "to"),
    };
    let mut specs: Vec<&Value> = policies.iter().map(|policy| &policy["spec"]).collect();
    specs.retain(|spec| selects(&spec["podSelector"], &pod_labels(namespace, component)));
    specs.retain(|spec| items(&spec["policyTypes"]).contains(&direction.into()));
    let permits = |rule: &Value| {
        let (peers, ports) = (items(&rule[peers]), items(&rule["ports"]));
        (peers.is_empty() || peers.iter().any(|peer| matches_peer(other, peer)))
            && (ports.is_empty() || ports.iter().any(|entry| entry["port"] == port))
    };
    let mut rules = specs.iter().flat_map(|spec| items(&spec[list]));
    specs.is_empty() || rules.any(permits)
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn policies_allow_only_needed_flows() {
    let values = [
        "--set=networkPolicy.enabled=true",
        "--set=networkPolicy.apiServer={10.0.0.10/32}",
        "--set=drill.enabled=true",
        "--set=gateway.ring.enabled=true",
        "--set=teams.enabled=true,teams.subjects[0].kind=Group,teams.subjects[0].name=developers",
        "--set=clusterName=production",
        "--set=regions.all.local.address=local.example.com:8085",
        "--set=regions.all.us.address=us.example.com:9443,regions.all.us.ca=x",
    ];
    let mut policies = objects(&render(&values));
    policies.retain(|object| object["kind"] == "NetworkPolicy");
    assert_eq!(policies.len(), 4);
    for &(from, to, port, works) in FLOWS {
        let allowed = allows(&policies, "Egress", from, to, port)
            && allows(&policies, "Ingress", to, from, port);
        assert_eq!(allowed, works, "{from:?} → {to:?}, port {port}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn peers_of_the_api_server_reach_metrics_and_the_chosen_port_for_teams() {
    for (peers, admits_kube_system) in [("{}", true), (r#"{"apiServerPeers":[]}"#, false)] {
        let text = render(&[
            "--set=networkPolicy.enabled=true,networkPolicy.apiServer={10.0.0.10/32}",
            "--set=networkPolicy.monitoring[0].ipBlock.cidr=192.0.2.1/32",
            &format!("--set-json=networkPolicy={peers}"),
            "--set=teams.enabled=true,teams.port=10250",
            "--set=teams.subjects[0].kind=Group,teams.subjects[0].name=developers",
        ]);
        assert!(!text.contains("8087") && text.contains("--teams-port=10250"));
        let mut policies = objects(&text);
        policies.retain(|object| object["kind"] == "NetworkPolicy");
        for (to, port) in [(GATEWAY, 10250), (GATEWAY, 8081), (CORE, 8081)] {
            let admits = |from| allows(&policies, "Ingress", to, from, port);
            assert!(admits(API) && !admits(STRANGER), "{to:?}, port {port}");
            assert_eq!(admits(KONNECTIVITY), admits_kube_system, "{peers}");
        }
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn test_pod_and_drill_reach_gateways_that_admit_few_others() {
    for forwards in [true, false] {
        let mut policies = objects(&render(&[
            "--set=networkPolicy.enabled=true,networkPolicy.apiServer={10.0.0.10/32}",
            "--set=networkPolicy.senders[0].ipBlock.cidr=203.0.113.0/24",
            "--set=networkPolicy.monitoring[0].ipBlock.cidr=203.0.113.0/24",
            &format!("--set=drill.enabled=true,tests.forward={forwards}"),
        ]));
        policies.retain(|object| object["kind"] == "NetworkPolicy");
        for (from, port, works) in [
            (CHECK, 8080, forwards),
            (CERTIFY, 8080, false),
            (DRILL, 8081, true),
        ] {
            assert_eq!(allows(&policies, "Egress", from, GATEWAY, port), works);
            assert_eq!(allows(&policies, "Ingress", GATEWAY, from, port), works);
        }
    }
}

/// With Amazon's VPC CNI, a rule without peers loses against the `except` of another rule.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn resolvers_are_named_unless_the_user_chooses_them() {
    let chosen = r#"[{"ipBlock":{"cidr":"192.0.2.53/32"}}]"#;
    for (dns, is_named) in [("[]", true), (chosen, false)] {
        let mut policies = objects(&render(&[
            "--set=networkPolicy.enabled=true,networkPolicy.apiServer={10.0.0.10/32}",
            &format!("--set-json=networkPolicy.dns={dns}"),
            "--show-only=templates/network/gateway.yaml",
        ]));
        let rules = policies[0]["spec"]["egress"].as_array_mut().unwrap();
        rules.retain(|rule| rule.get("to").is_some());
        let private = [[10, 100, 0, 10], [172, 20, 0, 10], [192, 168, 0, 2]].map(End::Address);
        for resolver in private.into_iter().chain([DNS]) {
            let reaches = |port| allows(&policies, "Egress", GATEWAY, resolver, port);
            assert_eq!(
                (reaches(53), reaches(443)),
                (is_named, false),
                "{resolver:?}"
            );
        }
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_drill_under_policies_sends_to_the_service() {
    for (values, expected) in [
        ("drill.kind=gateway", true),
        ("networkPolicy.enabled=false", false),
        ("gateway.tls.secretName=hooks-tls", false),
        ("drill.extraArgs={--url=https://hooks.example.com}", false),
    ] {
        let text = render(&[
            "--set=networkPolicy.enabled=true,networkPolicy.apiServer={10.0.0.10/32}",
            &format!("--set=drill.enabled=true,gateway.service.port=8000,{values}"),
        ]);
        let flag = "--url=http://zen-fabric-gateway.zen-system.svc:8000\n";
        assert_eq!(text.contains(flag), expected, "{values}");
    }
}

const ADDRESSES: &str = "--set=networkPolicy.apiServer={10.0.0.10/32}";

fn policies(arguments: &[&str]) -> Vec<Value> {
    let mut policies = objects(&render(arguments));
    policies.retain(|object| object["kind"] == "NetworkPolicy");
    policies
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn named_addresses_turn_the_policies_on_unless_the_user_says_no() {
    assert_eq!(policies(&[STORE]).len(), 0);
    assert_eq!(policies(&[ADDRESSES]).len(), 3);
    assert_eq!(policies(&[STORE, ADDRESSES]).len(), 3);
    let off = "--set=networkPolicy.enabled=false";
    assert_eq!(policies(&[STORE, ADDRESSES, off]).len(), 0);
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn further_rules_take_neither_public_addresses_nor_the_bucket_nor_the_ring_away() {
    let bucket = "--set=networkPolicy.storeEgress[0].to[0].ipBlock.cidr=10.1.0.1/32";
    let receiver = "--set=networkPolicy.gatewayEgress[0].to[0].ipBlock.cidr=10.2.0.1/32";
    let policies = policies(&[STORE, ADDRESSES, bucket, receiver]);
    for (from, to, port, works) in [
        (GATEWAY, OUTSIDE, 443, true),
        (GATEWAY, OUTSIDE, 80, false),
        (CORE, OUTSIDE, 443, false),
        (GATEWAY, End::Address([10, 1, 0, 1]), 9000, true),
        (GATEWAY, End::Address([10, 2, 0, 1]), 8080, true),
        (GATEWAY, End::Address([10, 3, 0, 1]), 443, false),
        (GATEWAY, End::Address([100, 64, 0, 1]), 443, false),
        (GATEWAY, End::Address([169, 254, 0, 1]), 443, false),
        (GATEWAY, GATEWAY, 8088, true),
        (STRANGER, GATEWAY, 8088, false),
    ] {
        let allowed = allows(&policies, "Egress", from, to, port)
            && allows(&policies, "Ingress", to, from, port);
        assert_eq!(allowed, works, "{from:?} → {to:?}, port {port}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn policies_that_the_user_has_enabled_open_only_what_is_listed_and_the_ring() {
    let listed =
        "--set=networkPolicy.enabled=true,networkPolicy.gatewayEgress[0].ports[0].port=9000";
    let policies = policies(&[STORE, ADDRESSES, listed]);
    let reaches = |to, port| allows(&policies, "Egress", GATEWAY, to, port);
    assert!(reaches(OUTSIDE, 9000) && !reaches(OUTSIDE, 443));
    assert!(reaches(GATEWAY, 8088) && allows(&policies, "Ingress", GATEWAY, GATEWAY, 8088));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn only_the_login_proxy_reaches_the_console_which_reaches_only_dns_the_api_server_and_its_keys() {
    const UI: End = End::Pod("zen-system", "ui");
    const PROXY: End = End::Pod("login", "proxy");
    let everywhere = "--set=networkPolicy.extraEgress[0].ports[0].port=4317";
    let policies = policies(&[&super::ui::hosted(), everywhere]);
    for (from, to, port, works) in [
        (PROXY, UI, 8080, true),
        (PROXY, UI, 8081, false),
        (STRANGER, UI, 8080, false),
        (GATEWAY, UI, 8080, false),
        (OUTSIDE, UI, 8080, false),
        (PROMETHEUS, UI, 8081, false),
        (UI, DNS, 53, true),
        (UI, API, 443, true),
        (UI, OUTSIDE, 443, true),
        (UI, OUTSIDE, 4317, false),
        (UI, End::Address([203, 0, 113, 8]), 443, false),
        (UI, GATEWAY, 8081, false),
        (UI, GATEWAY, 8084, false),
        (UI, GATEWAY, 8087, false),
        (UI, CORE, 8081, false),
    ] {
        let allowed = allows(&policies, "Egress", from, to, port)
            && allows(&policies, "Ingress", to, from, port);
        assert_eq!(allowed, works, "{from:?} → {to:?}, port {port}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_private_bucket_needs_its_own_value() {
    let with = |endpoint: &str| {
        let receiver = "networkPolicy.gatewayEgress[0].ports[0].port=8080";
        format!(
            "{STORE},gateway.store.endpoint={endpoint},{receiver},networkPolicy.apiServer[0]=10.0.0.10/32"
        )
    };
    for private in [
        "http://s3.example.com",
        "https://s3.example.com:9000",
        "https://minio",
        "https://s3.storage.svc",
        "https://s3.storage.svc.cluster.local:443/",
        "https://172.20.0.1",
    ] {
        assert_refused(&with(private), &["networkPolicy.storeEgress is needed"]);
        let rule = "--set=networkPolicy.storeEgress[0].ports[0].port=9000";
        render(&[&with(private), rule]);
    }
    for public in ["https://s3.example.com:443", "https://203.0.113.7"] {
        render(&[&with(public)]);
    }
}
