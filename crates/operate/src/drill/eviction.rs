//! Runs a drill that evicts a Pod, and checks that other Pods take over.

use std::time::Duration;

use super::{
    Drill, Error, LOOK_EVERY,
    fixture::Stage,
    judge::{Marks, judge, millis, time},
    pods::{Kind, Pods, Target},
    report::Report,
    tell,
    traffic::Course,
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
const TRIES: usize = 200;

#[derive(Debug, thiserror::Error)]
#[error("after {TRIES} tries no Ingestor is the work of {0}: the fleet moves its work around")]
struct NoBucket(String);

/// A drill that evicts the Pod `target`, with the objects that it needs.
struct Eviction<'a> {
    drill: &'a Drill<'a>,
    pods: &'a Pods<'a>,
    target: &'a Target,
    fixture: Stage,
}

/// Runs a drill that evicts a Pod, or with `--dry-run` only says what it would do.
pub(super) async fn hold(
    drill: &Drill<'_>,
    pods: &Pods<'_>,
    kind: Kind,
    http: Http,
    streams: &mut Streams<'_>,
) -> Result<Option<Report>, Failure> {
    let target = &safe(drill, pods, kind, streams).await?;
    if drill.args.dry_run {
        writeln!(streams.out, "{}. It would be evicted.", about(target))?;
        return Ok(None);
    }
    tell(streams, &about(target))?;
    let eviction = Eviction {
        drill,
        pods,
        target,
        fixture: drill.fixture(pods.client.clone(), &[]),
    };
    let mut signals = Signals::of_process()?;
    let outcome = tokio::select! {
        outcome = eviction.hold(http, streams) => outcome,
        _ = signals.next() => Err(Error::Stopped.into()),
    };
    super::clean(&eviction.fixture, &mut signals, streams).await?;
    outcome.map(Some)
}

/// Returns the Pod that the drill evicts, if the fleet can do without it.
async fn safe(
    drill: &Drill<'_>,
    pods: &Pods<'_>,
    kind: Kind,
    streams: &mut Streams<'_>,
) -> Result<Target, Failure> {
    let target = pods.choose(kind, streams).await?;
    pods.may_go(&target).await?;
    if target.others == 0 && !drill.args.accept_outage {
        let (what, then) = match kind {
            Kind::Gateway => ("gateway", "senders are refused"),
            Kind::Leader | Kind::Core => ("core", "events wait"),
        };
        let pod = target.name.clone();
        return Err(Error::Alone { pod, what, then }.into());
    }
    Ok(target)
}

fn about(target: &Target) -> String {
    let (what, others) = match target.kind {
        Kind::Leader => ("leads the cores", "cores"),
        Kind::Core => ("is a core that doesn't lead", "cores"),
        Kind::Gateway => ("is a gateway", "gateways"),
    };
    format!(
        "{} {what}. The fleet is healthy, no disruption budget forbids the eviction, and the number of {others} that can take over is {}",
        target.name, target.others
    )
}

impl Eviction<'_> {
    async fn hold(&self, http: Http, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        let at = SystemClock.now();
        self.claim(streams).await?;
        tokio::select! {
            report = self.measure(http, at.0, streams) => report,
            () = self.fixture.beat() => Err(Error::Removed.into()),
        }
    }

    /// Creates an Ingestor for the drill's test events, and replaces it until it belongs to the core that will be
    /// evicted. Otherwise the eviction wouldn't affect these events.
    async fn claim(&self, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let mut say = |text: &str| drop(writeln!(streams.err, "{text}"));
        for _ in 0..TRIES {
            let uid = self.fixture.claim(&mut say).await?;
            let bucket = Bucket::of(&IngestorUid(uid.into()));
            let wanted = &self.target.buckets;
            if wanted.is_empty() || wanted.contains(&bucket) {
                return Ok(());
            }
            self.fixture.withdraw().await?;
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
        let endpoint = drill.address(&self.fixture.open().await?, streams)?;
        let traffic = Course::new(http, drill.template(&endpoint), &drill.run);
        let clients = [pods.client.clone()];
        traffic.begin(&clients, drill.events, args.rate).await?;
        let calm = traffic.now();
        tokio::time::sleep(args.calm).await;

        let disturbed = traffic.now();
        pods.let_go(target).await?;
        tell(streams, &format!("{} is evicted", target.name))?;
        let (whole, missing) = self.recovery(&traffic, disturbed, streams).await;
        let after = whole.map(|whole| whole.saturating_sub(disturbed));
        if let Some(after) = after {
            let took = time(millis(after));
            tell(streams, &format!("the fleet is whole again after {took}"))?;
            tokio::time::sleep(args.calm).await;
        }

        let limits = drill.limits();
        let over = traffic.now();
        let most = limits.wait.unwrap_or(args.timeout);
        traffic.finish(most).await;
        traffic.listed(&self.fixture.observations().await?);
        let marks = Marks {
            calm,
            disturbed,
            whole,
            over,
        };
        let mut verdict = judge(&traffic.ledger(), &marks, &limits);
        verdict.checks.push(self.in_time(after, &missing));
        let what = format!("The {} {} was evicted.", target.kind.as_str(), target.name);
        drill.report(what, &endpoint, at, after, verdict)
    }

    /// Returns the result of the check whether the fleet has recovered in time. If not, `missing` says what it
    /// lacked.
    fn in_time(&self, after: Option<Duration>, missing: &[String]) -> Finding {
        let took = after.map(|after| time(millis(after))).unwrap_or_default();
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
    async fn recovery(
        &self,
        traffic: &Course,
        since: Duration,
        streams: &mut Streams<'_>,
    ) -> (Option<Duration>, Vec<String>) {
        loop {
            // The judgement takes seconds, since it waits for the leader's next renewal.
            let looked = traffic.now();
            let missing = match self.pods.missing(self.target, streams).await {
                Ok(missing) if missing.is_empty() => return (Some(looked), missing),
                Ok(missing) => missing,
                // The API server may be away for a moment.
                Err(failure) => vec![failure.in_one_line()],
            };
            if traffic.now().saturating_sub(since) >= self.drill.args.timeout {
                return (None, missing);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}
