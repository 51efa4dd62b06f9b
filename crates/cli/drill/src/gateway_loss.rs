//! Adds to an eviction what `--kind gateway-loss` needs: its guards, a backlog, and a look at who adopts the journal.
//!
//! SIGKILL comes shortly before the gateway would drain: senders have moved by then, and it has handed nothing over.

use std::{cell::RefCell, convert::Infallible, time::Duration};

use http::Request;
use http_body_util::Full;
use kube::Resource as _;
use serde::Deserialize as _;
use serde_json::Value;

use super::{
    Drill, POLL_INTERVAL,
    fixture::Fixture,
    gateway_pod::{ADMIN_PORT, GatewayPod, PodClient},
    pods::{Pods, Target},
};
use admin::{
    gateway::Status,
    journals::{JournalState, TakeoverStatus},
};
use api::{Ingestor, drill::NAME, ingestor::ForwardStatus};
use command::{
    Failure,
    cluster::{self, text_at},
};
use locate::{fleet::FleetClient, http::excerpt, journals::LOCAL_SUFFIX};

pub(super) const PLAN: &str = "The fleet is healthy, and no disruption budget forbids an eviction. The drill kills the first gateway that has a backlog of its events, and deletes no PersistentVolumeClaim. Until it is back or its journal is adopted, real ordered events pause. Its open deliveries may repeat.";

/// Without this, "all requests were accepted" would read as a promise about dead nodes.
const NOT_MEASURED: &str = "The gateway had left the load balancer before it was killed, so this drill doesn't measure the pause that senders see after a node's death.";

/// Events that must wait in the gateway, for each second of its shutdown delay: 30 by default. At [`LIMITED_RATE`],
/// half of them are left when it is killed.
const BACKLOG_PER_SECOND: u64 = 2;
const LIMITED_RATE: u32 = 1;

/// Time by which SIGKILL precedes the drain.
const KILL_MARGIN: Duration = Duration::from_secs(2);

/// With less, load balancers may still send real requests when the gateway is killed.
const MIN_SHUTDOWN_DELAY: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{0} is the only gateway, and --kind gateway-loss needs another one to take over")]
    OnlyGateway(String),
    #[error(
        "{0} has no PersistentVolumeClaim, and runs without --store-mode require, so killing it could lose real events: use --kind gateway"
    )]
    NoVolume(String),
    #[error(
        "{0} has a --shutdown-delay of {1:?}, so killing it could cut off real requests: raise gateway.preStopSeconds to {MIN_SHUTDOWN_DELAY:?} or more"
    )]
    ShortDelay(String, Duration),
    #[error(
        "the Destination {0} is behind, and a drill would delay its events further: `zen-fabric check` says why"
    )]
    Behind(String),
    #[error("no gateway held enough of the drill's events within {0:?}: raise --rate or --timeout")]
    NoBacklog(Duration),
}

/// What the other gateways have said about the killed one's journal. A later variant replaces an earlier one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Adoption {
    Unknown(String),
    NoStore,
    NotSeen,
    By {
        gateway: String,
        pause: Option<String>,
    },
}

/// A gateway that is to be killed, now that events wait in it.
pub(super) struct GatewayLoss<'a> {
    client: PodClient<'a>,
    fixture: &'a Fixture,
    pub(super) target: Target,
    others: Vec<GatewayPod>,
    waiting: i64,
    adoption: RefCell<Adoption>,
}

/// Returns the ready gateways, or fails if killing one of them could harm real events.
pub(super) async fn check_guards(fleet: &FleetClient) -> Result<Vec<GatewayPod>, Failure> {
    let gateways = GatewayPod::list(fleet).await?;
    for gateway in &gateways {
        let (name, delay) = (gateway.name().to_owned(), gateway.shutdown_delay()?);
        if gateways.len() == 1 {
            return Err(Error::OnlyGateway(name).into());
        }
        if !gateway.has_volume_claim() && !gateway.requires_store() {
            return Err(Error::NoVolume(name).into());
        }
        if delay < MIN_SHUTDOWN_DELAY {
            return Err(Error::ShortDelay(name, delay).into());
        }
    }
    let path = Ingestor::url_path(&(), None);
    let mut behind = cluster::list(&fleet.client, "ingestors", &path, destination_behind).await?;
    match behind.pop() {
        Some(destination) => Err(Error::Behind(destination).into()),
        None => Ok(gateways),
    }
}

/// Returns `namespace/name` of a real Destination that takes none of an Ingestor's waiting events.
fn destination_behind(ingestor: &Value) -> Option<String> {
    let entries =
        Vec::<ForwardStatus>::deserialize(ingestor.pointer("/status/destinations")?).ok()?;
    let entry = entries
        .iter()
        .find(|it| it.name != NAME && it.behind_since.is_some())?;
    Some(format!(
        "{}/{}",
        text_at(ingestor, "/metadata/namespace"),
        entry.name
    ))
}

impl<'a> GatewayLoss<'a> {
    /// Slows the Destination down until one gateway has a backlog. That gateway takes the place of `planned`.
    pub(super) async fn prepare(
        drill: &'a Drill<'_>,
        fixture: &'a Fixture,
        planned: &Target,
    ) -> Result<Self, Failure> {
        fixture.limit_rate(Some(LIMITED_RATE)).await?;
        let (fleet, timeout) = (&drill.fleet_client, drill.args.timeout);
        let mut needed = 0;
        for gateway in GatewayPod::list(fleet).await? {
            needed = needed.max(gateway.shutdown_delay()?.as_secs() * BACKLOG_PER_SECOND);
        }
        let backlog =
            tokio::time::timeout(timeout, await_backlog(fixture, needed.try_into()?)).await;
        let (name, waiting) = backlog.map_err(|_elapsed| Error::NoBacklog(timeout))??;
        // Minutes may have passed since the first check.
        let mut others = check_guards(fleet).await?;
        let gateway = others.extract_if(.., |pod| pod.name() == name).next();
        let gateway = gateway
            .ok_or_else(|| format!("{name} has the backlog, but is no longer Ready: try again"))?;
        Ok(Self {
            client: PodClient {
                fleet,
                runs_in_cluster: drill.runs_in_cluster,
            },
            fixture,
            target: Target {
                name,
                uid: gateway.uid().to_owned(),
                grace_period: Some(gateway.shutdown_delay()?.saturating_sub(KILL_MARGIN)),
                ..planned.clone()
            },
            others,
            waiting,
            adoption: RefCell::new(Adoption::Unknown(String::new())),
        })
    }

    /// Awaits `recovery`. Meanwhile it lifts the rate limit once the Pod is gone, and watches for an adoption.
    pub(super) async fn accompany<T>(
        &self,
        recovery: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        let recovered = tokio::select! {
            recovered = recovery => recovered,
            never = async { tokio::join!(self.lift_limit_when_gone(), self.watch_adoption()).1 } => match never {},
        };
        // The Pod may never have ended.
        self.fixture.limit_rate(None).await?;
        Ok(recovered)
    }

    async fn lift_limit_when_gone(&self) {
        let pods = Pods {
            fleet: self.client.fleet,
        };
        // Failed calls are repeated, since the API server may be briefly unavailable.
        loop {
            let is_gone = pods.is_gone(&self.target).await.unwrap_or(false);
            if is_gone && self.fixture.limit_rate(None).await.is_ok() {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn watch_adoption(&self) -> Infallible {
        while !matches!(*self.adoption.borrow(), Adoption::By { .. }) {
            for other in &self.others {
                let seen = self.ask(other).await;
                let seen = seen.unwrap_or_else(|failure| Adoption::Unknown(failure.in_one_line()));
                if seen > *self.adoption.borrow() {
                    self.adoption.replace(seen);
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        std::future::pending().await
    }

    async fn ask(&self, other: &GatewayPod) -> Result<Adoption, Failure> {
        let request = Request::get("/gateway").body(Full::default())?;
        let answer = self.client.send(other, ADMIN_PORT, request).await?;
        if !answer.status().is_success() {
            return Err(format!("{} {}", answer.status(), excerpt(answer.body())).into());
        }
        let status: Status = serde_json::from_slice(answer.body())?;
        let Some(store) = status.store else {
            return Ok(Adoption::NoStore);
        };
        let mut journals = store.journals.iter();
        let adopted =
            journals.find(|it| it.name == self.target.name && it.state == JournalState::Adopted);
        Ok(adopted.map_or(Adoption::NotSeen, |journal| Adoption::By {
            gateway: other.name().to_owned(),
            pause: journal.takeover.as_ref().map(describe_pause),
        }))
    }

    /// Says what was done to the gateway, and what became of its journal.
    pub(super) fn summary(&self) -> String {
        let grace = self.target.grace_period.unwrap_or_default();
        describe_loss(
            &self.target.name,
            self.waiting,
            grace,
            &self.adoption.borrow(),
        )
    }
}

fn describe_loss(name: &str, waiting: i64, grace: Duration, adoption: &Adoption) -> String {
    let journal = match adoption {
        Adoption::By {
            gateway,
            pause: None,
        } => format!("Its journal was adopted by {gateway}"),
        Adoption::By {
            gateway,
            pause: Some(pause),
        } => format!("Its journal was adopted by {gateway} after {pause}"),
        Adoption::NotSeen => "Its journal was not adopted, and waited for the Pod".to_owned(),
        Adoption::NoStore => "Its journal was not adopted, because there is no store".to_owned(),
        Adoption::Unknown(why) => {
            format!("No other gateway said whether its journal was adopted: {why}")
        }
    };
    let grace = grace.as_secs();
    format!(
        "The gateway {name} was evicted with {waiting} waiting events, and killed {grace} s later. {journal}. {NOT_MEASURED}"
    )
}

fn describe_pause(takeover: &TakeoverStatus) -> String {
    let silence = Duration::from_millis(takeover.silence_millis).as_secs_f64();
    let restore = Duration::from_millis(takeover.restore_millis).as_secs_f64();
    let cause = match takeover.cause.as_str() {
        "RingSilence" => "without its probes in the ring",
        "HeadSilence" => {
            "until its lease had ended, since the ring had brought no permit to take it sooner"
        }
        "Released" => "after it had released the journal",
        _ => "until the takeover",
    };
    let pause = silence + restore;
    format!("a pause of {pause:.1} s: {silence:.1} s {cause}, and {restore:.1} s for the restore")
}

/// Returns the name of a gateway in which `needed` events wait, and their number.
async fn await_backlog(fixture: &Fixture, needed: i64) -> Result<(String, i64), Failure> {
    loop {
        let waiting = fixture.status().await?.waiting;
        if let Some(entry) = waiting.iter().find(|entry| entry.events >= needed) {
            let pod = entry.gateway.trim_end_matches(LOCAL_SUFFIX);
            return Ok((pod.to_owned(), entry.events));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn gateway(volume: &str, delay: &str) -> Value {
        json!({
            "metadata": { "name": "gateway-0" },
            "spec": { "volumes": [{ volume: {} }], "containers": [{ "args": ["--shutdown-delay", delay] }] },
            "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
        })
    }

    /// Returns the objection to a drill with these gateways, while the Destination `behind` is so.
    async fn objection(pods: Value, behind: &str) -> Option<String> {
        let entry = ForwardStatus {
            name: behind.to_owned(),
            behind_since: Some("2026-01-01T00:00:00Z".to_owned()),
            ..ForwardStatus::default()
        };
        let ingestors =
            json!([{ "metadata": { "namespace": "shop" }, "status": { "destinations": [entry] } }]);
        let fleet = FleetClient::simulated(move |_, uri| {
            let items = if uri.contains("/pods") {
                &pods
            } else {
                &ingestors
            };
            std::future::ready(Ok((200, json!({ "items": items }).to_string())))
        });
        check_guards(&fleet).await.err().map(|it| it.in_one_line())
    }

    #[test]
    fn a_pause_is_told_with_its_cause() {
        let status =
            json!({ "cause": "RingSilence", "silenceMillis": 4_020, "restoreMillis": 610 });
        assert_eq!(
            describe_pause(&serde_json::from_value(status).unwrap()),
            "a pause of 4.6 s: 4.0 s without its probes in the ring, and 0.6 s for the restore"
        );
    }

    #[tokio::test]
    async fn no_gateway_is_killed_if_real_events_could_suffer() {
        let safe = gateway("persistentVolumeClaim", "10s");
        let hasty = gateway("persistentVolumeClaim", "9s");
        assert_eq!(objection(json!([safe, safe]), NAME).await, None);
        for (pods, behind, expected) in [
            (json!([safe]), NAME, "is the only gateway"),
            (
                json!([safe, gateway("emptyDir", "10s")]),
                NAME,
                "no PersistentVolumeClaim",
            ),
            (json!([safe, hasty]), NAME, "--shutdown-delay of 9s"),
            (json!([safe, safe]), "billing", "shop/billing is behind"),
        ] {
            let text = objection(pods, behind).await.unwrap();
            assert!(text.contains(expected), "{text}");
        }
    }

    #[test]
    fn the_summary_says_what_is_not_measured() {
        let text = describe_loss("gw-0", 32, Duration::from_secs(13), &Adoption::NoStore);
        assert!(text.contains("32 waiting events, and killed 13 s later"));
        assert!(text.ends_with("doesn't measure the pause that senders see after a node's death."));
    }

    #[tokio::test]
    async fn a_gateway_without_a_claim_is_killed_only_if_it_requires_the_store() {
        for (mode, is_safe) in [("require", true), ("prefer", false), ("drain", false)] {
            let mut pod = gateway("emptyDir", "10s");
            pod["spec"]["containers"][0]["args"] =
                json!(["--store=s3://zen/eu", "--store-mode", mode]);
            assert_eq!(
                objection(json!([pod, pod]), NAME).await.is_none(),
                is_safe,
                "{mode}"
            );
        }
    }
}
