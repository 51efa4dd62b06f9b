//! Tests which Pods may connect to which others under the chart's NetworkPolicies. A Pod that a policy selects may
//! do only what some policy allows, and both ends must allow a connection. The test can't check whether a network
//! plugin enforces that.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use super::{charts, objects::objects};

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

impl End {
    /// Returns the labels of the Pod at this end of a network connection, and the labels of the Pod's namespace.
    /// `None`: this end is an address outside the cluster.
    fn labels(self) -> Option<(Value, Value)> {
        let Self::Pod(namespace, component) = self else {
            return None;
        };
        let ours = namespace == "zen-system" && component != "stranger";
        let name = if ours { "zen-fabric" } else { "other" };
        Some((
            json!({
                "app.kubernetes.io/name": name, "app.kubernetes.io/instance": name,
                "app.kubernetes.io/component": component,
            }),
            json!({ "kubernetes.io/metadata.name": namespace }),
        ))
    }

    fn is_in(self, cidr: &str) -> bool {
        let Self::Address(address) = self else {
            return false;
        };
        let (network, length) = cidr.split_once('/').unwrap();
        let network = network.parse::<Ipv4Addr>().unwrap().to_bits();
        let ignored = 32 - length.parse::<u32>().unwrap();
        let address = Ipv4Addr::from(address).to_bits();
        (address ^ network).checked_shr(ignored).unwrap_or(0) == 0
    }

    /// Returns whether this end of a connection, a Pod or an IP address, matches `peer`. That is an entry in the
    /// rules of a NetworkPolicy in the namespace `zen-system`.
    fn is(self, peer: &Value) -> bool {
        if let Some(cidr) = peer["ipBlock"]["cidr"].as_str() {
            return self.is_in(cidr);
        }
        let (Some((pod, namespace)), Self::Pod(name, _)) = (self.labels(), self) else {
            return false;
        };
        let near = match peer.get("namespaceSelector") {
            Some(selector) => selects(selector, &namespace),
            None => name == "zen-system",
        };
        near && peer.get("podSelector").is_none_or(|it| selects(it, &pod))
    }
}

/// Returns whether a label selector matches these labels.
fn selects(selector: &Value, labels: &Value) -> bool {
    let wanted = selector["matchLabels"].as_object().into_iter().flatten();
    let among = selector["matchExpressions"]
        .as_array()
        .into_iter()
        .flatten();
    wanted.into_iter().all(|(key, value)| labels[key] == *value)
        && among.into_iter().all(|rule| {
            assert_eq!(
                rule["operator"], "In",
                "the only operator that is known here"
            );
            let value = &labels[rule["key"].as_str().unwrap()];
            rule["values"].as_array().unwrap().contains(value)
        })
}

/// Returns whether the NetworkPolicies allow `end` a connection with `other` in the given direction, `Ingress` or
/// `Egress`.
fn allows(policies: &[Value], direction: &str, end: End, other: End, port: u16) -> bool {
    let Some((labels, _)) = end.labels() else {
        return true;
    };
    let End::Pod("zen-system", _) = end else {
        return true;
    };
    let (list, peers) = match direction {
        "Ingress" => ("ingress", "from"),
        _ => ("egress", "to"),
    };
    let mut selecting = policies
        .iter()
        .map(|policy| &policy["spec"])
        .filter(|spec| selects(&spec["podSelector"], &labels))
        .filter(|spec| {
            spec["policyTypes"]
                .as_array()
                .unwrap()
                .contains(&direction.into())
        })
        .peekable();
    selecting.peek().is_none()
        || selecting.any(|spec| {
            let rules = spec[list].as_array().into_iter().flatten();
            rules.into_iter().any(|rule| {
                let has = |name: &str, found: &dyn Fn(&Value) -> bool| match rule[name].as_array() {
                    Some(items) if !items.is_empty() => items.iter().any(found),
                    _ => true,
                };
                has(peers, &|peer| other.is(peer)) && has("ports", &|it| it["port"] == port)
            })
        })
}

#[test]
#[ignore = "needs helm: make test-all"]
fn policies_allow_only_needed_flows() {
    let charts = charts();
    let values = [
        "--set=networkPolicy.enabled=true",
        "--set=networkPolicy.apiServer={10.0.0.10/32}",
        "--set=drill.enabled=true",
        "--set=regions.all.local.address=local.example.com:8085",
        "--set=regions.all.us.address=us.example.com:9443,regions.all.us.ca=x",
    ];
    let mut policies = objects(&charts.template(&values).unwrap());
    policies.retain(|object| object["kind"] == "NetworkPolicy");
    assert_eq!(policies.len(), 4);
    for &(from, to, port, works) in FLOWS {
        let allowed = allows(&policies, "Egress", from, to, port)
            && allows(&policies, "Ingress", to, from, port);
        assert_eq!(allowed, works, "{from:?} → {to:?}, port {port}");
    }
}
