//! Chooses the Pod that a drill evicts, evicts it, and checks whether the fleet has recovered.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};

use super::gateway_pod::GatewayPod;
use base::Bucket;
use command::{
    Failure as CommandFailure, Streams,
    cluster::{self, text_at},
};
use coordination::{names::PodName, records::MemberState};
use locate::fleet::{Fleet, FleetClient};
use operate::check;
use ops::kube::failure::Failure;

/// Longest time that the leader gets to renew its Lease, which it does every 2 s.
const LEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest time for which an eviction is repeated while a `PodDisruptionBudget` forbids it: a Pod may be just starting.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Kind of the Pod that a drill evicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The core that leads the others.
    Leader,
    /// A core that doesn't lead: the one with the most work.
    Core,
    Gateway,
}

#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// UID of the Pod, since another Pod may come under the same name.
    pub(super) uid: String,
    /// Time from SIGTERM to SIGKILL. `None`: what the Pod's spec says.
    pub(super) grace_period: Option<Duration>,
    /// Number of working Pods of the same kind, which take over when the Pod is evicted.
    pub(super) peer_count: usize,
    /// Buckets that the Pod owns; a gateway has none.
    pub(super) buckets: BTreeSet<Bucket>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("the fleet isn't healthy, and a drill would make it worse: {}", .0.join("; "))]
    Unhealthy(Vec<String>),
    #[error("the leader is the only core that works: try --kind leader")]
    OnlyLeader,
    #[error(
        "no gateway is Ready in {0}: they are found by the labels app.kubernetes.io/name=zen-fabric and app.kubernetes.io/component=gateway"
    )]
    NoGateway(String),
    #[error(
        "there is no Pod {namespace}/{pod}, which the fleet names: only a fleet in Pods can be drilled"
    )]
    NoPod { namespace: String, pod: String },
    #[error(
        "a disruption budget doesn't allow the eviction of {0}: `kubectl get poddisruptionbudgets` shows it"
    )]
    DisruptionBudget(String, #[source] Box<Failure>),
    #[error("cannot ask the API server")]
    Call(#[from] Failure),
    #[error(transparent)]
    Fleet(#[from] locate::fleet::Error),
}

pub(super) struct Pods<'a> {
    pub(super) fleet: &'a FleetClient,
}

impl Pods<'_> {
    /// Returns what is wrong with the fleet, by the checks of `zen-fabric check`.
    pub(super) async fn health_problems(
        &self,
        streams: &mut Streams<'_>,
    ) -> Result<Vec<String>, CommandFailure> {
        let findings = check::check_fleet(self.fleet, LEASE_TIMEOUT, streams).await?;
        let failed = findings.into_iter().filter(|finding| !finding.ok);
        Ok(failed.map(|finding| finding.text).collect())
    }

    pub(super) async fn choose(
        &self,
        kind: Kind,
        streams: &mut Streams<'_>,
    ) -> Result<Target, Error> {
        if kind == Kind::Gateway {
            return self.choose_gateway().await;
        }
        let fleet = self.fleet.read(streams).await?;
        let leader = self.fleet.leader().await?.map(|(holder, _)| holder.pod);
        let name = choose_core(&fleet, kind, leader.as_ref()).ok_or(Error::OnlyLeader)?;
        let no_pod = || Error::NoPod {
            namespace: self.fleet.namespace().to_owned(),
            pod: name.0.to_string(),
        };
        let pod = self.get_pod(&name.0).await?.ok_or_else(no_pod)?;
        let grants = fleet.map.grants.iter();
        let owned = grants.filter(|(_, grant)| grant.owner.pod == name);
        Ok(Target {
            kind,
            name: name.0.to_string(),
            uid: uid(&pod),
            grace_period: None,
            peer_count: active_cores(&fleet).filter(|pod| **pod != name).count(),
            buckets: owned.map(|(bucket, _)| *bucket).collect(),
        })
    }

    /// Chooses the Ready gateway whose name sorts last.
    async fn choose_gateway(&self) -> Result<Target, Error> {
        let mut ready = self.ready_gateways().await?;
        let no_gateway = || Error::NoGateway(self.fleet.namespace().to_owned());
        let (name, uid) = ready.pop_last().ok_or_else(no_gateway)?;
        Ok(Target {
            kind: Kind::Gateway,
            name,
            uid,
            grace_period: None,
            peer_count: ready.len(),
            buckets: BTreeSet::new(),
        })
    }

    /// Returns the name and UID of each gateway that is Ready and not terminating.
    async fn ready_gateways(&self) -> Result<BTreeSet<(String, String)>, Failure> {
        let pods = GatewayPod::list(self.fleet).await?;
        let identify = |pod: &GatewayPod| (pod.name().to_owned(), pod.uid().to_owned());
        Ok(pods.iter().map(identify).collect())
    }

    async fn get_pod(&self, pod: &str) -> Result<Option<Value>, Failure> {
        let object = format!("pod {}/{pod}", self.fleet.namespace());
        let uri = format!("{}/{pod}", self.collection_path());
        cluster::get_optional(&self.fleet.client, object, uri).await
    }

    fn collection_path(&self) -> String {
        format!("/api/v1/namespaces/{}/pods", self.fleet.namespace())
    }

    /// Requests the eviction of a Pod, which a `PodDisruptionBudget` may refuse; with `dry_run` nothing is evicted.
    async fn request_eviction(&self, target: &Target, dry_run: bool) -> Result<(), Failure> {
        let pod = &target.name;
        let body = json!({
            "apiVersion": "policy/v1", "kind": "Eviction",
            "metadata": { "name": pod, "namespace": self.fleet.namespace() },
            "deleteOptions": {
                "preconditions": { "uid": target.uid },
                "gracePeriodSeconds": target.grace_period.map(|period| period.as_secs()),
            },
        });
        let query = if dry_run { "?dryRun=All" } else { "" };
        let uri = format!("{}/{pod}/eviction{query}", self.collection_path());
        let object = format!("eviction {}/{pod}", self.fleet.namespace());
        let created = cluster::create(&self.fleet.client, object, uri, &body).await;
        created.map(drop)
    }

    /// Checks whether the Pod may be evicted, without evicting it.
    pub(super) async fn check_evictable(&self, target: &Target) -> Result<(), Error> {
        let dry_run = true;
        self.request_eviction(target, dry_run)
            .await
            .map_err(|failure| eviction_error(target, failure))
    }

    /// Evicts the Pod. While a `PodDisruptionBudget` forbids it, the request is repeated.
    pub(super) async fn evict(&self, target: &Target) -> Result<(), Error> {
        let dry_run = false;
        let retrying = async {
            loop {
                match self.request_eviction(target, dry_run).await {
                    Err(failure) if failure.cause.code() == Some(429) => {}
                    outcome => return outcome,
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        let outcome = match tokio::time::timeout(EVICTION_TIMEOUT, retrying).await {
            Ok(outcome) => outcome,
            // One more attempt: its error says more than a timeout.
            Err(_elapsed) => self.request_eviction(target, dry_run).await,
        };
        outcome.map_err(|failure| eviction_error(target, failure))
    }

    /// Returns whether the Pod has ended. Another one may have its name by now.
    pub(super) async fn is_gone(&self, target: &Target) -> Result<bool, Failure> {
        let pod = self.get_pod(&target.name).await?;
        Ok(pod.is_none_or(|pod| uid(&pod) != target.uid))
    }

    /// Returns what is still wrong after the eviction; nothing if the fleet has recovered.
    pub(super) async fn recovery_problems(
        &self,
        target: &Target,
        streams: &mut Streams<'_>,
    ) -> Result<Vec<String>, CommandFailure> {
        if !self.is_gone(target).await? {
            return Ok(vec![format!("{} is still ending", target.name)]);
        }
        let (state, ready) = match target.kind {
            Kind::Gateway => ("gateways are Ready", self.ready_gateways().await?.len()),
            Kind::Leader | Kind::Core => {
                let fleet = self.fleet.read(streams).await?;
                ("cores are active", active_cores(&fleet).count())
            }
        };
        let expected = target.peer_count + 1;
        if ready < expected {
            return Ok(vec![format!("{ready} of {expected} {state}")]);
        }
        self.health_problems(streams).await
    }
}

/// Converts a failed eviction request to an error. A 429 means that a `PodDisruptionBudget` has refused it.
fn eviction_error(target: &Target, failure: Failure) -> Error {
    if failure.cause.code() == Some(429) {
        return Error::DisruptionBudget(target.name.clone(), Box::new(failure));
    }
    Error::Call(failure)
}

/// Returns the Pods of the cores that can get buckets, which are not draining, unreachable or dead.
fn active_cores(fleet: &Fleet) -> impl Iterator<Item = &PodName> {
    let members = fleet.map.members.iter();
    members
        .filter(|(_, member)| member.state == MemberState::Active)
        .map(|(pod, _)| pod)
}

/// Returns the leader's Pod for `Kind::Leader`, and otherwise that of the other core with the most buckets.
fn choose_core(fleet: &Fleet, kind: Kind, leader: Option<&PodName>) -> Option<PodName> {
    if kind == Kind::Leader {
        return leader.cloned();
    }
    let bucket_count = |pod: &PodName| {
        let grants = fleet.map.grants.values();
        grants.filter(|grant| grant.owner.pod == *pod).count()
    };
    let others = active_cores(fleet).filter(|pod| Some(*pod) != leader);
    others.max_by_key(|pod| bucket_count(pod)).cloned()
}

fn uid(pod: &Value) -> String {
    text_at(pod, "/metadata/uid").to_owned()
}

/// Returns whether a Pod is Ready and not terminating.
pub(super) fn is_ready(pod: &Value) -> bool {
    let conditions = pod.pointer("/status/conditions").and_then(Value::as_array);
    let says_ready =
        |entry: &Value| text_at(entry, "/type") == "Ready" && entry["status"] == "True";
    let is_terminating = pod.pointer("/metadata/deletionTimestamp").is_some();
    !is_terminating && conditions.into_iter().flatten().any(says_ready)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminating_pod_is_not_ready() {
        let mut pod = json!({ "metadata": { "name": "a" }, "status": {} });
        assert!(!is_ready(&pod));
        pod["status"]["conditions"] = json!([{ "type": "Ready", "status": "True" }]);
        assert!(is_ready(&pod));
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        assert!(!is_ready(&pod));
    }
}
