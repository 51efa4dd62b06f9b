//! Finds Services that `zen.io/deliver-to` allows, and that no network policy lets gateways reach or that need no entry.
//! Also finds gateways that have no policy at all.
//!
//! The result is a note and no failure, since a network plugin may have policies of its own, or enforce none.

use std::{collections::BTreeMap, net::IpAddr};

use ipnet::IpNet;
use k8s_openapi::{
    api::{
        core::v1::Namespace,
        discovery::v1::EndpointSlice,
        networking::v1::{
            IPBlock, NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyPeer, NetworkPolicyPort,
            NetworkPolicySpec,
        },
    },
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};
use kube::{
    ResourceExt as _,
    core::{Selector, SelectorExt as _},
};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{admin_pods, fleet::FleetClient};
use api::annotations::DELIVER_TO;
use command::cluster::{self, escape_query};

type Labels = BTreeMap<String, String>;

/// The Pods behind a Service, as far as a policy can tell them apart without their labels.
struct Backends<'a> {
    namespace_labels: &'a Labels,
    is_in_fleet_namespace: bool,
    addresses: Vec<IpAddr>,
    ports: Vec<i32>,
}

/// Returns a note for each such Service. `None`: no policy limits gateways, or the user may not read enough.
pub(super) async fn blocked_service_notes(fleet: &FleetClient) -> Option<Vec<String>> {
    let rules = egress_rules(fleet, "gateway").await?;
    let namespaces: Vec<Namespace> = list(fleet, "/api/v1/namespaces").await?;
    let mut notes = Vec::new();
    for team in &namespaces {
        for host in listed_hosts(team) {
            let backends = backends_of(fleet, host, &namespaces).await;
            if backends.is_some_and(|it| !rules.iter().any(|rule| may_admit(rule, &it))) {
                notes.push(format!(
                    "{DELIVER_TO} of namespace {} allows {host}, but no NetworkPolicy of namespace {} lets gateways reach its Pods: add a rule to networkPolicy.gatewayEgress of the chart",
                    team.name_any(),
                    fleet.namespace()
                ));
            }
        }
    }
    Some(notes)
}

/// Returns a note for each Service that its own namespace lists, although gateways deliver to such Services anyway.
pub(super) async fn listed_own_service_notes(fleet: &FleetClient) -> Option<Vec<String>> {
    let has_flag = |pod: &Value| {
        let containers = pod.pointer("/spec/containers")?.as_array()?.iter();
        let mut args = containers
            .filter_map(|it| it.get("args")?.as_array())
            .flatten();
        Some(args.any(|it| it == "--deliver-to-own-services"))
    };
    let gateways = admin_pods::list(fleet, "gateway", has_flag).await.ok()?;
    if !gateways.contains(&true) {
        return None;
    }
    let namespaces: Vec<Namespace> = list(fleet, "/api/v1/namespaces").await?;
    let mut notes = Vec::new();
    for team in namespaces
        .iter()
        .filter(|it| it.name_any() != fleet.namespace())
    {
        let name = team.name_any();
        for host in listed_hosts(team).filter(|host| is_service_of(&name, host)) {
            notes.push(format!(
                "{DELIVER_TO} of namespace {name} lists its own Service {host}, so the team can point it at any private address: remove the entry, unless the Service is meant to be headless or an ExternalName"
            ));
        }
    }
    Some(notes)
}

fn listed_hosts(team: &Namespace) -> impl Iterator<Item = &str> {
    let hosts = team.annotations().get(DELIVER_TO).into_iter();
    hosts.flat_map(|hosts| hosts.split(',')).map(str::trim)
}

fn is_service_of(namespace: &str, host: &str) -> bool {
    let host = host.to_ascii_lowercase();
    host.split(['.', ':'])
        .skip(1)
        .take(2)
        .eq([namespace, "svc"])
}

pub(super) async fn list<T: DeserializeOwned>(fleet: &FleetClient, path: &str) -> Option<Vec<T>> {
    let parse = |object: &Value| T::deserialize(object).ok();
    cluster::list(&fleet.client, path, path, parse).await.ok()
}

/// Returns the policies that select the Pods of `role`. `None`: there is no such Pod, as under `dev`, or the user may
/// not read enough.
async fn policies_of(fleet: &FleetClient, role: &str) -> Option<Vec<NetworkPolicySpec>> {
    let labels_of =
        |pod: &Value| serde_json::from_value(pod.pointer("/metadata/labels")?.clone()).ok();
    let labels: Labels = admin_pods::list(fleet, role, labels_of).await.ok()?.pop()?;
    let namespace = fleet.namespace();
    let path = format!("/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies");
    let policies: Vec<NetworkPolicy> = list(fleet, &path).await?;
    let applies = |spec: &NetworkPolicySpec| {
        let selector = spec.pod_selector.as_ref();
        selector.is_none_or(|it| selects(it, &labels))
    };
    let specs = policies.into_iter().filter_map(|policy| policy.spec);
    Some(specs.filter(applies).collect())
}

pub(super) async fn no_policy_note(fleet: &FleetClient) -> Option<String> {
    policies_of(fleet, "gateway").await?.is_empty().then(|| {
        format!(
            "no NetworkPolicy of namespace {} selects the gateways, so any Pod can reach all their ports, and they can connect anywhere. Name the API server's addresses in networkPolicy.apiServer of the chart, which turns its policies on unless networkPolicy.enabled is false",
            fleet.namespace()
        )
    })
}

/// Returns the rules of all policies that limit where the Pods of `role` connect. `None`: there is no such policy.
pub(super) async fn egress_rules(
    fleet: &FleetClient,
    role: &str,
) -> Option<Vec<NetworkPolicyEgressRule>> {
    let policies = policies_of(fleet, role).await?.into_iter();
    let limiting = policies.filter_map(|spec| {
        let has_egress = spec.policy_types?.iter().any(|kind| kind == "Egress");
        has_egress.then(|| spec.egress.unwrap_or_default())
    });
    limiting.reduce(|all, more| [all, more].concat())
}

/// Returns `None` unless `host` is a Service of the cluster, as in `billing.shop.svc:8080`, that has endpoints.
async fn backends_of<'a>(
    fleet: &FleetClient,
    host: &str,
    namespaces: &'a [Namespace],
) -> Option<Backends<'a>> {
    let host = host.to_ascii_lowercase();
    let [service, namespace, "svc", ..] = host.split(['.', ':']).collect::<Vec<_>>()[..] else {
        return None;
    };
    let known = namespaces.iter().find(|it| it.name_any() == namespace)?;
    let selector = escape_query(&format!("kubernetes.io/service-name={service}"));
    let path = format!(
        "/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?labelSelector={selector}"
    );
    let slices: Vec<EndpointSlice> = list(fleet, &path).await?;
    let endpoints = slices.iter().flat_map(|slice| &slice.endpoints);
    let addresses = endpoints.flat_map(|endpoint| &endpoint.addresses);
    let ports = slices.iter().flat_map(|it| it.ports.iter().flatten());
    let backends = Backends {
        namespace_labels: known.labels(),
        is_in_fleet_namespace: namespace == fleet.namespace(),
        addresses: addresses.filter_map(|it| it.parse().ok()).collect(),
        ports: ports.filter_map(|port| port.port).collect(),
    };
    (!backends.addresses.is_empty() && !backends.ports.is_empty()).then_some(backends)
}

/// Returns false only if the rule surely admits none of the backends. Labels of Pods and named ports count as a match.
fn may_admit(rule: &NetworkPolicyEgressRule, backends: &Backends<'_>) -> bool {
    let peers = rule.to.as_deref().unwrap_or_default();
    let ports = rule.ports.as_deref().unwrap_or_default();
    (peers.is_empty() || peers.iter().any(|peer| may_be_peer(peer, backends)))
        && (ports.is_empty() || ports.iter().any(|port| may_be_port(port, &backends.ports)))
}

fn may_be_peer(peer: &NetworkPolicyPeer, backends: &Backends<'_>) -> bool {
    if let Some(block) = &peer.ip_block {
        return backends.addresses.iter().any(|it| is_in_block(*it, block));
    }
    match &peer.namespace_selector {
        Some(selector) => selects(selector, backends.namespace_labels),
        None => backends.is_in_fleet_namespace,
    }
}

pub(super) fn is_in_block(address: IpAddr, block: &IPBlock) -> bool {
    let has = |cidr: &String| cidr.parse().is_ok_and(|it: IpNet| it.contains(&address));
    has(&block.cidr) && !block.except.iter().flatten().any(has)
}

pub(super) fn may_be_port(port: &NetworkPolicyPort, numbers: &[i32]) -> bool {
    let Some(IntOrString::Int(first)) = port.port else {
        return true;
    };
    let range = first..=port.end_port.unwrap_or(first);
    numbers.iter().any(|number| range.contains(number))
}

fn selects(selector: &LabelSelector, labels: &Labels) -> bool {
    Selector::try_from(selector.clone()).is_ok_and(|selector| selector.matches(labels))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rule_must_match_the_pods_and_their_port() {
        let backends = Backends {
            namespace_labels: &Labels::from([("team".to_owned(), "shop".to_owned())]),
            is_in_fleet_namespace: false,
            addresses: vec![[10, 1, 2, 3].into()],
            ports: vec![3000],
        };
        let of_team = |team| json!([{ "namespaceSelector": { "matchLabels": { "team": team } } }]);
        let public = json!([{ "ipBlock": { "cidr": "0.0.0.0/0", "except": ["10.0.0.0/8"] } }]);
        for (rule, expected) in [
            (json!({}), true),
            (json!({ "to": of_team("shop") }), true),
            (json!({ "to": of_team("other") }), false),
            (
                json!({ "to": of_team("shop"), "ports": [{ "port": 80 }] }),
                false,
            ),
            (json!({ "ports": [{ "port": 80, "endPort": 3000 }] }), true),
            (json!({ "ports": [{ "port": "http" }] }), true),
            (json!({ "to": [{ "podSelector": {} }] }), false),
            (
                json!({ "to": [{ "ipBlock": { "cidr": "10.0.0.0/8" } }] }),
                true,
            ),
            (json!({ "to": public }), false),
        ] {
            let parsed = serde_json::from_value(rule.clone()).unwrap();
            assert_eq!(may_admit(&parsed, &backends), expected, "{rule}");
        }
    }

    #[test]
    fn only_a_service_of_the_namespace_is_its_own() {
        assert!(is_service_of("shop", "bot.shop.svc:3000"));
        assert!(is_service_of("shop", "bot.Shop.svc.cluster.local"));
        for host in ["bot.bank.svc", "bot.shop", "pod.bot.shop.svc"] {
            assert!(!is_service_of("shop", host), "{host}");
        }
    }

    #[tokio::test]
    async fn gateways_without_a_policy_are_noted_only_if_that_is_known() {
        let policy = |role: &str| json!({ "metadata": {}, "spec": { "podSelector": { "matchLabels": { "role": role } } } });
        let gateways = json!([{ "metadata": { "labels": { "role": "gateway" } } }]);
        for (pods, code, policies, is_noted) in [
            (gateways.clone(), 200, json!([]), true),
            (gateways.clone(), 200, json!([policy("core")]), true),
            (gateways.clone(), 200, json!([policy("gateway")]), false),
            (gateways, 403, json!([]), false),
            (json!([]), 200, json!([]), false),
        ] {
            let context = format!("{pods} {code} {policies}");
            let fleet = FleetClient::simulated(move |_, path| {
                let is_pods = path.ends_with("/pods");
                let (code, items) = if is_pods {
                    (200, &pods)
                } else {
                    (code, &policies)
                };
                std::future::ready(Ok((code, json!({ "items": items }).to_string())))
            });
            let note = no_policy_note(&fleet).await;
            assert_eq!(note.is_some(), is_noted, "{context}");
        }
    }
}
