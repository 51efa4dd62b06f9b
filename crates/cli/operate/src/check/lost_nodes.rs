//! Finds gateways that stay away because their node is gone, and says how a person replaces them.
//!
//! A Pod doesn't show whether its node will return, so each advice names its condition.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::Finding;
use crate::{
    admin_pods::{self, setting},
    fleet::{FleetClient, list_ingestors},
    journals::LOCAL_SUFFIX,
};
use api::ingestor::Waiting;
use base::Millis;
use command::cluster::text_at;

/// Words by which schedulers of different versions say that a volume rules nodes out.
const VOLUME_CONFLICTS: [&str; 3] = [
    "bound to non-existent pv",
    "volume node affinity conflict",
    "PersistentVolume's node affinity",
];

/// A living kubelet removes a Pod within seconds after its grace period.
const OVERDUE_AFTER: Duration = Duration::from_mins(1);

pub(super) async fn check(fleet: &FleetClient, now: Millis) -> Vec<Finding> {
    // If Pods can't be listed, the check of processes prints a note.
    let pods = admin_pods::list(fleet, "gateway", |pod| Some(pod.clone())).await;
    let mut findings = Vec::new();
    for pod in pods.unwrap_or_default() {
        findings.extend(judge_termination(&pod, now));
        let Some((claim, why)) = own_claim(&pod).zip(why_unschedulable(&pod)) else {
            continue;
        };
        let (namespace, name) = (fleet.namespace(), text_at(&pod, "/metadata/name"));
        // The scheduler uses the same words if the volume's node is only cordoned or full.
        let advice = if VOLUME_CONFLICTS
            .into_iter()
            .any(|words| why.contains(words))
        {
            let loss = describe_loss(fleet, &pod).await;
            format!(
                "If its volume's node is cordoned or full, mend that. Only if that node or zone is gone for good, run `kubectl -n {namespace} delete pvc {claim} --wait=false && kubectl -n {namespace} delete pod {name}`. {loss}"
            )
        } else {
            // Some schedulers consider only the node of a local volume, and then don't mention the volume.
            format!("Check whether its claim {claim} is bound to a node that is gone")
        };
        findings.push(Finding::failed(format!(
            "gateway {name} is Pending, and the scheduler says {why:?}. {advice}. See the runbook ZenFabricGatewayNotReady"
        )));
    }
    findings
}

/// Fails for a Pod whose end no kubelet confirms. A `StatefulSet` doesn't replace it, whether it has a claim or not.
fn judge_termination(pod: &Value, now: Millis) -> Option<Finding> {
    let deadline: Timestamp = text_at(pod, "/metadata/deletionTimestamp").parse().ok()?;
    let (name, node) = (
        text_at(pod, "/metadata/name"),
        pod.pointer("/spec/nodeName")?.as_str()?,
    );
    let is_overdue = now.since(Millis(deadline.as_millisecond())) >= OVERDUE_AFTER;
    is_overdue.then(|| Finding::failed(format!(
        "gateway {name} should have ended at {deadline}, and isn't replaced until its node {node} confirms that. If that machine is off for good, run `kubectl delete node {node}`, which removes all of its Pods and keeps their claims. Then check again"
    )))
}

/// Returns the scheduler's message, if it finds no node for the Pod.
fn why_unschedulable(pod: &Value) -> Option<&str> {
    let mut conditions = pod.pointer("/status/conditions")?.as_array()?.iter();
    let unscheduled = conditions.find(|it| text_at(it, "/reason") == "Unschedulable")?;
    Some(text_at(unscheduled, "/message"))
}

fn own_claim(pod: &Value) -> Option<&str> {
    let volumes = pod.pointer("/spec/volumes")?.as_array()?.iter();
    let mut claims =
        volumes.filter_map(|it| it.pointer("/persistentVolumeClaim/claimName")?.as_str());
    // A StatefulSet names its claims after the Pod. Any other claim is the user's.
    claims.find(|claim| claim.ends_with(text_at(pod, "/metadata/name")))
}

/// Says what is lost with the gateway's volume.
async fn describe_loss(fleet: &FleetClient, pod: &Value) -> String {
    let (loss, suffix) = match (setting(pod, "store"), setting(pod, "store-mode")) {
        (Some(_), Some("require")) => (
            "That loses no event that it accepted in the mode require, unless it had set a cache aside",
            LOCAL_SUFFIX,
        ),
        (Some(_), _) => (
            "That loses the waiting events, dead letters and history that it accepted while it didn't use the store, unless another gateway has a second copy",
            LOCAL_SUFFIX,
        ),
        (None, _) => (
            "That loses all of its waiting events, dead letters and history, since there is no store",
            "",
        ),
    };
    let journal = format!("{}{suffix}", text_at(pod, "/metadata/name"));
    let count = |ingestor: &Value| {
        let entries = ingestor.pointer("/status/waiting")?.clone();
        let entries: Vec<Waiting> = serde_json::from_value(entries).ok()?;
        let own = entries.iter().filter(|it| it.gateway == journal);
        Some(own.map(|it| it.events).sum::<i64>())
    };
    match list_ingestors(&fleet.client, count).await {
        Ok(counts) => {
            let events: i64 = counts.iter().sum();
            format!(
                "{loss}. At its last report, {events} events waited on that volume, and more may have come since"
            )
        }
        Err(failure) => {
            format!("{loss}. It is unknown how many events wait on that volume: {failure}")
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    async fn check_pending(why: &str, args: Value) -> Vec<Finding> {
        let volumes = ["certificates", "data-gw-2"]
            .map(|name| json!({ "persistentVolumeClaim": { "claimName": name } }));
        let pod = json!({
            "metadata": { "name": "gw-2" },
            "spec": { "volumes": volumes, "containers": [{ "args": args }] },
            "status": { "conditions": [{ "reason": "Unschedulable", "message": why }] },
        });
        let waiting = [("gw-2", 30), ("gw-2-local", 4)]
            .map(|(name, events)| json!({ "gateway": name, "log": "1", "events": events }));
        let ingestor = json!({ "status": { "waiting": waiting } });
        let fleet = FleetClient::simulated(move |_, path| {
            let item = if path.ends_with("/pods") {
                &pod
            } else {
                &ingestor
            };
            std::future::ready(Ok((200, json!({ "items": [item] }).to_string())))
        });
        check(&fleet, Millis(0)).await
    }

    #[tokio::test]
    async fn a_stranded_gateway_gets_commands_and_their_price() {
        let why =
            "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.";
        for (args, loss, count) in [
            (json!([]), "loses all", ", 30 events"),
            (
                json!(["--store=s3://a"]),
                "didn't use the store",
                ", 4 events",
            ),
            (
                json!(["--store=s3://a", "--store-mode=require"]),
                "loses no event",
                ", 4 events",
            ),
        ] {
            let Finding { ok, text } = check_pending(why, args).await.remove(0);
            for words in ["delete pvc data-gw-2 ", "delete pod gw-2", loss, count] {
                assert!(!ok && text.contains(words), "{text}");
            }
        }
        let text = check_pending("3 Insufficient cpu.", json!([]))
            .await
            .remove(0)
            .text;
        assert!(text.contains("Insufficient cpu") && !text.contains("delete"));
    }

    #[test]
    fn a_pod_on_a_dead_node_is_named_once_it_is_overdue() {
        let pod = json!({
            "metadata": { "name": "gw-2", "deletionTimestamp": "1970-01-01T00:00:00Z" },
            "spec": { "nodeName": "node-c" },
        });
        assert_eq!(judge_termination(&pod, Millis(59_000)), None);
        let Finding { ok, text } = judge_termination(&pod, Millis(60_000)).unwrap();
        assert!(!ok && text.contains("kubectl delete node node-c"));
    }
}
