//! Runs a drill that drains a region, checks that another region takes its events, and ends the drain.
//!
//! The drill makes its Ingestor in both regions, and looks in both for its Observations.

use std::{cell::Cell, path::Path, str::FromStr, time::Duration};

use http::Uri;
use kube::Client;

use super::{
    Drill, POLL_INTERVAL,
    fixture::Fixture,
    judge::{Timeline, format_millis, judge, millis},
    progress,
    report::Report,
    traffic::Traffic,
};
use crate::{
    check::{Finding, finding},
    fleet::FleetClient,
    http::Client as Http,
    region::DrainMarker,
};
use base::time::{Clock as _, SystemClock};
use command::{Failure, Streams};
use ops::{
    kube::{client, failure::Failure as ApiFailure},
    shutdown::Signals,
};

/// Index of the region that is drained, in every array with an entry for each of the two regions. The region that
/// takes over has the index `OTHER`.
const HOME: usize = 0;
const OTHER: usize = 1;

/// Names of the region that a drill drains, and of the one that takes over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RegionNames {
    home: String,
    other: String,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("--kind region needs --regions and --other-kubeconfig")]
    Unnamed,
    #[error("region {0} is already drained: end that with `zen-fabric region undrain`")]
    Drained(String),
    #[error(
        "no event reached region {home} before the drill: `zen-fabric region status` shows whether it accepts events. Do the kubeconfigs belong to {home} and {other}, in this order, and do gateways know them by these names?"
    )]
    Elsewhere { home: String, other: String },
}

impl FromStr for RegionNames {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = text.split_once(',').filter(|(home, other)| {
            home != other && !home.is_empty() && !other.is_empty() && !other.contains(',')
        });
        let (home, other) = names.ok_or("write two regions, such as eu,us")?;
        Ok(Self {
            home: home.to_owned(),
            other: other.to_owned(),
        })
    }
}

/// A drill that drains one region, so that another takes over its events. The arrays have one entry for each of the
/// two regions: the drained one is at [`HOME`], the other one at [`OTHER`].
struct Region<'a> {
    drill: &'a Drill<'a>,
    names: &'a RegionNames,
    clusters: [Client; 2],
    fixtures: [Fixture; 2],
    drain: Drain,
}

/// Drain of a region that a drill has begun, and that it must end again, even after an error or a signal.
struct Drain {
    marker: DrainMarker,
    /// True if this drill must still end the drain of the region. That is also so if nobody knows whether the drain has
    /// begun, for example after a broken connection.
    must_undrain: Cell<bool>,
}

/// Runs a drill that drains the region of this fleet, or with `--dry-run` only says what it would do.
pub(super) async fn run(
    drill: &Drill<'_>,
    fleet_client: &FleetClient,
    http: Http,
    streams: &mut Streams<'_>,
) -> Result<Option<Report>, Failure> {
    let args = drill.args;
    let (Some(names), Some(path)) = (&args.regions, &args.other_kubeconfig) else {
        return Err(Error::Unnamed.into());
    };
    let (client, marker) = (&fleet_client.client, DrainMarker::for_fleet(fleet_client));
    if marker.exists().await? {
        return Err(Error::Drained(names.home.clone()).into());
    }
    let other = connect_other(path).await?;
    let summary = format!(
        "The fleet of region {} is healthy, and the API server of {} answers",
        names.home, names.other
    );
    if args.dry_run {
        writeln!(streams.out, "{summary}. {} would be drained.", names.home)?;
        return Ok(None);
    }
    progress(streams, &summary)?;
    let regions = [names.home.as_str(), names.other.as_str()];
    let region = Region {
        drill,
        names,
        fixtures: [client, &other].map(|client| drill.fixture(client.clone(), &regions)),
        clusters: [client.clone(), other],
        drain: Drain {
            marker,
            must_undrain: Cell::new(false),
        },
    };
    let mut signals = Signals::of_process()?;
    let outcome = tokio::select! {
        outcome = region.run(http, streams) => outcome,
        _ = signals.next() => Err(super::Error::Stopped.into()),
    };
    region.clean(&mut signals, streams).await?;
    outcome.map(Some)
}

/// Connects to the API server of the region that takes over, and checks that it answers.
async fn connect_other(kubeconfig: &Path) -> Result<Client, Failure> {
    let (client, _) = client::from_kubeconfig(kubeconfig).await?;
    client.apiserver_version().await?;
    Ok(client)
}

impl Drain {
    /// Drains the region. Returns false if it was drained before, by somebody else.
    async fn begin(&self) -> Result<bool, ApiFailure> {
        // Set before the call: after a signal or a broken connection nobody knows whether the drain was made.
        self.must_undrain.set(true);
        let created = self.marker.create().await;
        let is_surely_not_ours = match &created {
            Ok(is_new) => !is_new,
            Err(failure) => failure.cause.code().is_some_and(|code| code < 500),
        };
        if is_surely_not_ours {
            self.must_undrain.set(false);
        }
        created
    }

    /// Ends the drain of the region, if this drill may have begun it.
    async fn end(&self) -> Result<(), ApiFailure> {
        if self.must_undrain.get() {
            self.marker.remove().await?;
            self.must_undrain.set(false);
        }
        Ok(())
    }
}

impl Region<'_> {
    async fn run(&self, http: Http, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        let at = SystemClock.now();
        for fixture in &self.fixtures {
            let mut report = |text: &str| drop(writeln!(streams.err, "{text}"));
            fixture.create_ingestor(&mut report).await?;
        }
        let [home, other] = &self.fixtures;
        tokio::select! {
            report = self.measure(http, at.0, streams) => report,
            () = home.heartbeat() => Err(super::Error::Removed.into()),
            () = other.heartbeat() => Err(super::Error::Removed.into()),
        }
    }

    async fn measure(
        &self,
        http: Http,
        at: i64,
        streams: &mut Streams<'_>,
    ) -> Result<Report, Failure> {
        let (drill, args, names) = (self.drill, self.drill.args, self.names);
        let [home, other] = &self.fixtures;
        // The other region must serve the endpoint first, or nobody could take over.
        other.await_endpoint().await?;
        let endpoint = drill.announce_endpoint(&home.await_endpoint().await?, streams)?;
        let traffic = Traffic::new(http, drill.request_template(&endpoint), &drill.run_id);
        traffic
            .warm_up(&self.clusters, drill.events_namespace, args.rate)
            .await?;
        if !traffic.has_arrived(HOME, Duration::ZERO) {
            let (home, other) = (names.home.clone(), names.other.clone());
            return Err(Error::Elsewhere { home, other }.into());
        }
        let calm = traffic.now();
        tokio::time::sleep(args.calm).await;

        let disturbed = traffic.now();
        if !self.drain.begin().await? {
            return Err(Error::Drained(names.home.clone()).into());
        }
        progress(streams, &format!("{} is drained", names.home))?;
        let away = self
            .await_events(&traffic, OTHER, disturbed, streams)
            .await?;
        tokio::time::sleep(args.calm).await;

        let undrained = traffic.now();
        self.drain.end().await?;
        progress(streams, &format!("{} accepts events again", names.home))?;
        let back = self
            .await_events(&traffic, HOME, undrained, streams)
            .await?;
        let whole = back.filter(|_| away.is_some());
        if whole.is_some() {
            tokio::time::sleep(args.calm).await;
        }
        let timeline = Timeline {
            warmed_up_at: calm,
            disturbed_at: disturbed,
            recovered_at: whole,
            ended_at: traffic.now(),
        };
        let found = [
            self.arrival_finding(&names.other, "the drain", disturbed, away),
            self.arrival_finding(&names.home, "its end", undrained, back),
        ];
        self.judge(&traffic, &timeline, found, &endpoint, at).await
    }

    /// Waits until an event that the drill sent after `since` is stored in this region. Returns when that was.
    /// `None`: no event came in time.
    async fn await_events(
        &self,
        traffic: &Traffic,
        region: usize,
        since: Duration,
        streams: &mut Streams<'_>,
    ) -> Result<Option<Duration>, Failure> {
        let name = if region == HOME {
            &self.names.home
        } else {
            &self.names.other
        };
        loop {
            let now = traffic.now();
            let waited = now.saturating_sub(since);
            if traffic.has_arrived(region, since) {
                let took = format_millis(millis(waited));
                progress(streams, &format!("events come to {name} after {took}"))?;
                return Ok(Some(now));
            }
            if waited >= self.drill.args.timeout {
                return Ok(None);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reports whether events came to `region` in time after the region was drained, or after the drain ended.
    /// `what` names which of the two, `since` is its time, and `at` is the time at which the first event came
    /// (`None`: none came in time).
    fn arrival_finding(
        &self,
        region: &str,
        what: &str,
        since: Duration,
        at: Option<Duration>,
    ) -> Finding {
        let took = at.map(|at| format_millis(millis(at.saturating_sub(since))));
        let most = self.drill.args.timeout;
        finding(
            at.is_some(),
            format!(
                "events came to {region} {} after {what}",
                took.unwrap_or_default()
            ),
            format!("no event came to {region} within {most:?} after {what}"),
        )
    }

    async fn judge(
        &self,
        traffic: &Traffic,
        timeline: &Timeline,
        found: [Finding; 2],
        endpoint: &Uri,
        at: i64,
    ) -> Result<Report, Failure> {
        let (drill, names) = (self.drill, self.names);
        let limits = drill.limits();
        let most = limits.max_wait.unwrap_or(drill.args.timeout);
        traffic.finish(most).await;
        for fixture in &self.fixtures {
            traffic.record_listed(&fixture.list_observations().await?);
        }
        let mut verdict = judge(&traffic.ledger(), timeline, &limits);
        verdict.checks.extend(found);
        let after = timeline.recovered_at;
        let after = after.map(|whole| whole.saturating_sub(timeline.disturbed_at));
        let what = format!(
            "The region {} was drained, so that its events went to {}, and took events again.",
            names.home, names.other
        );
        drill.report(what, endpoint, at, after, verdict)
    }

    /// Ends the drain of the region, and removes the objects that the drill has created, also after an error or a
    /// signal.
    async fn clean(&self, signals: &mut Signals, streams: &mut Streams<'_>) -> Result<(), Failure> {
        if let Err(failure) = self.drain.end().await {
            let text = format!(
                "region {} is still drained; end that with `zen-fabric region undrain`: {failure}",
                self.names.home
            );
            progress(streams, &text)?;
        }
        for fixture in &self.fixtures {
            super::clean_up(fixture, signals, streams).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use http::{Method, Request, Response};
    use kube::client::Body;
    use tokio::sync::Notify;

    use super::*;

    /// Answer of a simulated API server to the request that drains a region.
    #[derive(Clone, Copy, Debug)]
    enum Answer {
        Code(u16),
        Broken,
        Never,
    }

    /// Simulates a drill that asks the API server to drain a region, and gets this answer. Returns how often the
    /// drill then asks the API server to end the drain.
    async fn undrain_requests(answer: Answer) -> usize {
        let (removed, asked) = (Arc::new(AtomicUsize::new(0)), Arc::new(Notify::new()));
        let (count, notify) = (Arc::clone(&removed), Arc::clone(&asked));
        let service = tower::service_fn(move |request: Request<Body>| {
            let is_end = request.method() == Method::DELETE;
            count.fetch_add(usize::from(is_end), Ordering::Relaxed);
            if matches!(answer, Answer::Never) {
                notify.notify_one();
            }
            async move {
                let code = match answer {
                    _ if is_end => 200,
                    Answer::Code(code) => code,
                    Answer::Broken => return Err(std::io::Error::other("it broke")),
                    Answer::Never => std::future::pending().await,
                };
                let response = Response::builder().status(code);
                Ok(response.body(Body::from(b"{}".to_vec())).unwrap())
            }
        });
        let drain = Drain {
            marker: DrainMarker::new(Client::new(service, "default"), "zen", "f"),
            must_undrain: Cell::new(false),
        };
        tokio::select! {
            _ = drain.begin() => {}
            // A signal comes.
            () = asked.notified() => {}
        }
        drain.end().await.unwrap();
        removed.load(Ordering::Relaxed)
    }

    #[tokio::test]
    async fn drain_is_undone_unless_foreign() {
        for (answer, times) in [
            (Answer::Code(201), 1),
            (Answer::Code(409), 0),
            (Answer::Code(403), 0),
            (Answer::Code(504), 1),
            (Answer::Broken, 1),
            (Answer::Never, 1),
        ] {
            assert_eq!(undrain_requests(answer).await, times, "{answer:?}");
        }
    }

    #[test]
    fn parses_exactly_two_regions() {
        let names = RegionNames {
            home: "eu".to_owned(),
            other: "us".to_owned(),
        };
        assert_eq!("eu,us".parse(), Ok(names));
        for wrong in ["eu", "eu,", ",us", "eu,eu", "eu,us,ap"] {
            assert!(wrong.parse::<RegionNames>().is_err(), "{wrong}");
        }
    }
}
