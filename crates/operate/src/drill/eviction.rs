//! Runs a drill that evicts a Pod, and checks that other Pods take over.

use std::time::Duration;

use super::{
    Drill, Error, POLL_INTERVAL,
    fixture::Fixture,
    judge::{Timeline, format_millis, judge, millis},
    pods::{Kind, Pods, Target},
    progress,
    report::Report,
    traffic::Traffic,
};
use crate::{
    check::{Finding, finding},
    http::Client as Http,
};
use base::{
    Bucket, IngestorUid,
    time::{Clock as _, SystemClock},
};
use command::{Failure, Streams};
use ops::shutdown::Signals;

/// Maximum number of Ingestors that the drill creates until one is processed by the core that is evicted. Even in
/// the largest fleet, with 25 cores, so many attempts fail only once in 3,000 drills.
const MAX_ATTEMPTS: usize = 200;

#[derive(Debug, thiserror::Error)]
#[error(
    "after {MAX_ATTEMPTS} tries no Ingestor is the work of {0}: the fleet moves its work around"
)]
struct NoBucket(String);

/// A drill that evicts the Pod `target`, with the objects that it needs.
struct Eviction<'a> {
    drill: &'a Drill<'a>,
    pods: &'a Pods<'a>,
    target: &'a Target,
    fixture: Fixture,
}

/// Runs a drill that evicts a Pod, or with `--dry-run` only says what it would do.
pub(super) async fn run(
    drill: &Drill<'_>,
    pods: &Pods<'_>,
    kind: Kind,
    http: Http,
    streams: &mut Streams<'_>,
) -> Result<Option<Report>, Failure> {
    let target = &safe_target(drill, pods, kind, streams).await?;
    if drill.args.dry_run {
        writeln!(streams.out, "{}. It would be evicted.", describe(target))?;
        return Ok(None);
    }
    progress(streams, &describe(target))?;
    let eviction = Eviction {
        drill,
        pods,
        target,
        fixture: drill.fixture(pods.client.clone(), &[]),
    };
    let mut signals = Signals::of_process()?;
    let outcome = tokio::select! {
        outcome = eviction.run(http, streams) => outcome,
        _ = signals.next() => Err(Error::Stopped.into()),
    };
    super::clean_up(&eviction.fixture, &mut signals, streams).await?;
    outcome.map(Some)
}

/// Returns the Pod that the drill evicts, if the fleet can do without it.
async fn safe_target(
    drill: &Drill<'_>,
    pods: &Pods<'_>,
    kind: Kind,
    streams: &mut Streams<'_>,
) -> Result<Target, Failure> {
    let target = pods.choose(kind, streams).await?;
    pods.check_evictable(&target).await?;
    if target.peer_count == 0 && !drill.args.accept_outage {
        let (role, consequence) = match kind {
            Kind::Gateway => ("gateway", "senders are refused"),
            Kind::Leader | Kind::Core => ("core", "events wait"),
        };
        let pod = target.name.clone();
        return Err(Error::Alone {
            pod,
            what: role,
            then: consequence,
        }
        .into());
    }
    Ok(target)
}

fn describe(target: &Target) -> String {
    let (role, others) = match target.kind {
        Kind::Leader => ("leads the cores", "cores"),
        Kind::Core => ("is a core that doesn't lead", "cores"),
        Kind::Gateway => ("is a gateway", "gateways"),
    };
    format!(
        "{} {role}. The fleet is healthy, no disruption budget forbids the eviction, and the number of {others} that can take over is {}",
        target.name, target.peer_count
    )
}

impl Eviction<'_> {
    async fn run(&self, http: Http, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        let at = SystemClock.now();
        self.create_ingestor_on_target(streams).await?;
        tokio::select! {
            report = self.measure(http, at.0, streams) => report,
            () = self.fixture.heartbeat() => Err(Error::Removed.into()),
        }
    }

    /// Creates an Ingestor for the drill's test events, and replaces it until it belongs to the core that will be
    /// evicted. Otherwise the eviction wouldn't affect these events.
    async fn create_ingestor_on_target(&self, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let mut report = |text: &str| drop(writeln!(streams.err, "{text}"));
        for _ in 0..MAX_ATTEMPTS {
            let uid = self.fixture.create_ingestor(&mut report).await?;
            let bucket = Bucket::of(&IngestorUid(uid.into()));
            let target_buckets = &self.target.buckets;
            if target_buckets.is_empty() || target_buckets.contains(&bucket) {
                return Ok(());
            }
            self.fixture.delete_ingestor().await?;
        }
        Err(NoBucket(self.target.name.clone()).into())
    }

    async fn measure(
        &self,
        http: Http,
        at: i64,
        streams: &mut Streams<'_>,
    ) -> Result<Report, Failure> {
        let (drill, pods, target) = (self.drill, self.pods, self.target);
        let args = drill.args;
        let endpoint = drill.announce_endpoint(&self.fixture.await_endpoint().await?, streams)?;
        let traffic = Traffic::new(http, drill.request_template(&endpoint), &drill.run_id);
        let clients = [pods.client.clone()];
        traffic
            .warm_up(&clients, drill.events_namespace, args.rate)
            .await?;
        let calm = traffic.now();
        tokio::time::sleep(args.calm).await;

        let disturbed = traffic.now();
        pods.evict(target).await?;
        progress(streams, &format!("{} is evicted", target.name))?;
        let (whole, missing) = self.await_recovery(&traffic, disturbed, streams).await;
        let after = whole.map(|whole| whole.saturating_sub(disturbed));
        if let Some(after) = after {
            let took = format_millis(millis(after));
            progress(streams, &format!("the fleet is whole again after {took}"))?;
            tokio::time::sleep(args.calm).await;
        }

        let limits = drill.limits();
        let over = traffic.now();
        let most = limits.max_wait.unwrap_or(args.timeout);
        traffic.finish(most).await;
        traffic.record_listed(&self.fixture.list_observations().await?);
        let timeline = Timeline {
            warmed_up_at: calm,
            disturbed_at: disturbed,
            recovered_at: whole,
            ended_at: over,
        };
        let mut verdict = judge(&traffic.ledger(), &timeline, &limits);
        verdict.checks.push(self.recovery_finding(after, &missing));
        let what = format!("The {} {} was evicted.", target.kind.as_str(), target.name);
        drill.report(what, &endpoint, at, after, verdict)
    }

    /// Returns the result of the check whether the fleet has recovered in time. If not, `missing` says what it
    /// lacked.
    fn recovery_finding(&self, after: Option<Duration>, missing: &[String]) -> Finding {
        let took = after
            .map(|after| format_millis(millis(after)))
            .unwrap_or_default();
        let most = self.drill.args.timeout;
        finding(
            after.is_some(),
            format!("the fleet was whole again after {took}"),
            format!(
                "the fleet isn't whole after {most:?}: {}",
                missing.join("; ")
            ),
        )
    }

    /// Waits until the fleet has recovered from the eviction. Returns when that was, or what the fleet still lacked
    /// when time was over.
    async fn await_recovery(
        &self,
        traffic: &Traffic,
        since: Duration,
        streams: &mut Streams<'_>,
    ) -> (Option<Duration>, Vec<String>) {
        loop {
            // The judgement takes seconds, since it waits for the leader's next renewal.
            let looked = traffic.now();
            let missing = match self.pods.recovery_problems(self.target, streams).await {
                Ok(missing) if missing.is_empty() => return (Some(looked), missing),
                Ok(missing) => missing,
                // The API server may be away for a moment.
                Err(failure) => vec![failure.in_one_line()],
            };
            if traffic.now().saturating_sub(since) >= self.drill.args.timeout {
                return (None, missing);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
