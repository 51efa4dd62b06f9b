//! Runs a drill that drains a region, checks that another region takes its events, and ends the drain.
//!
//! The drill makes its Ingestor in both regions, and looks in both for its Observations.

use std::{cell::Cell, str::FromStr, time::Duration};

use kube::Client;

use super::{
    Args, Drill, POLL_INTERVAL,
    fixture::Fixture,
    judge::{Timeline, format_duration},
    report::Report,
    traffic::Traffic,
};
use command::{Environment, Failure, Streams, connection::ClusterAccess};
use operate::{check::Finding, region::DrainMarker};
use ops::{
    kube::{failure::Failure as ApiFailure, kubeconfig::Selection},
    shutdown::Signals,
};

/// Indexes of the fixtures: in the region that is drained, and in the one that takes over.
const HOME: usize = 0;
const OTHER: usize = 1;

/// Names of the region that a drill drains, and of the one that takes over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RegionNames {
    pub(super) home: String,
    pub(super) other: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("a drill of a region needs --regions and --other-kubeconfig or --other-context")]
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

/// A drill that drains one region, so that another takes over its events.
struct RegionDrill<'a> {
    drill: &'a Drill<'a>,
    names: &'a RegionNames,
    fixtures: [Fixture; 2],
    drain: Drain<'a>,
}

/// Drain of a region that a drill has begun, and that it must end again, even after an error or a signal.
struct Drain<'a> {
    marker: DrainMarker<'a>,
    /// True if this drill has begun the drain, or may have: after a broken connection, nobody knows.
    must_undrain: Cell<bool>,
}

/// Returns a client for the cluster of the region that takes over; `None` unless the drill is one of a region.
pub(super) fn connect_other(
    args: &Args,
    environment: &Environment,
) -> Result<Option<Client>, Failure> {
    let context = args.other_context.clone();
    let (client, _) = match (&args.other_kubeconfig, args.cluster.access(environment)) {
        _ if !args.kind.has_two_regions() => return Ok(None),
        (Some(path), _) => Selection {
            files: vec![path.clone()],
            context,
        }
        .connect()?,
        (None, Some(ClusterAccess::Kubeconfig(own))) if context.is_some() => {
            Selection { context, ..own }.connect()?
        }
        (None, _) => return Err(Error::Unnamed.into()),
    };
    Ok(Some(client))
}

/// Runs a drill that drains the region of this fleet, or with `--dry-run` only says what it would do.
pub(super) async fn run(
    drill: &Drill<'_>,
    other: Option<Client>,
    streams: &mut Streams<'_>,
) -> Result<Option<Report>, Failure> {
    let args = drill.args;
    let (Some(names), Some(other)) = (&args.regions, other) else {
        return Err(Error::Unnamed.into());
    };
    let fleet = &drill.fleet_client;
    let marker = DrainMarker { fleet };
    if marker.exists().await? {
        return Err(Error::Drained(names.home.clone()).into());
    }
    other.apiserver_version().await?;
    let summary = format!(
        "The fleet of region {} is healthy, and the API server of {} answers",
        names.home, names.other
    );
    if args.dry_run {
        writeln!(streams.out, "{summary}. {} would be drained.", names.home)?;
        return Ok(None);
    }
    writeln!(streams.err, "{summary}")?;
    let regions = [names.home.as_str(), names.other.as_str()];
    let region = RegionDrill {
        drill,
        names,
        fixtures: [&fleet.client, &other].map(|client| drill.fixture(client, &regions)),
        drain: Drain {
            marker,
            must_undrain: Cell::new(false),
        },
    };
    let mut signals = Signals::of_process()?;
    let outcome = tokio::select! {
        outcome = region.run(streams) => outcome,
        _ = signals.next() => Err(super::Error::Stopped.into()),
    };
    region.clean_up(&mut signals, streams).await?;
    outcome.map(Some)
}

impl Drain<'_> {
    /// Drains the region by creating its marker: a `ConfigMap` whose existence makes gateways forward events to other
    /// regions. Returns false if somebody else had created it before.
    async fn begin(&self) -> Result<bool, ApiFailure> {
        // The flag is set first: after a signal or a broken connection, the marker may exist although no answer came.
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

/// Creates a test Ingestor in both regions, and runs `measure`. Meanwhile a heartbeat on each Ingestor tells other
/// drills that this one is running.
pub(super) async fn with_ingestors<'a>(
    [home, other]: &[Fixture; 2],
    streams: &mut Streams<'a>,
    measure: impl AsyncFnOnce(&mut Streams<'a>) -> Result<Report, Failure>,
) -> Result<Report, Failure> {
    home.create_ingestor(streams).await?;
    other.create_ingestor(streams).await?;
    tokio::select! {
        report = measure(streams) => report,
        () = home.heartbeat_until_deleted() => Err(super::Error::IngestorDeleted.into()),
        () = other.heartbeat_until_deleted() => Err(super::Error::IngestorDeleted.into()),
    }
}

impl RegionDrill<'_> {
    async fn run(&self, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        with_ingestors(&self.fixtures, streams, async |it| self.measure(it).await).await
    }

    /// Drains the region and ends the drain while events are sent, and reports what senders saw.
    async fn measure(&self, streams: &mut Streams<'_>) -> Result<Report, Failure> {
        let (drill, calm_time, fixtures) = (self.drill, self.drill.args.calm, &self.fixtures);
        let RegionNames { home, other } = self.names.clone();
        // The other region must serve the endpoint first, or nobody could take over.
        fixtures[OTHER].open_endpoint().await?;
        let endpoint = fixtures[HOME].open_endpoint().await?;
        let traffic = &drill.start_traffic(&endpoint, fixtures, streams).await?;
        if !traffic.has_arrived(HOME, Duration::ZERO) {
            return Err(Error::Elsewhere { home, other }.into());
        }
        let warmed_up_at = traffic.elapsed();
        tokio::time::sleep(calm_time).await;

        let drained_at = traffic.elapsed();
        if !self.drain.begin().await? {
            return Err(Error::Drained(home).into());
        }
        let disturbance = format!("The region {home} was drained.");
        drill.note_disturbance(traffic, warmed_up_at, drained_at, disturbance);
        writeln!(streams.err, "{home} is drained")?;
        let failover = self.await_events(traffic, OTHER, drained_at, streams);
        let failover = failover.await?;
        tokio::time::sleep(calm_time).await;

        let undrained_at = traffic.elapsed();
        self.drain.end().await?;
        writeln!(streams.err, "{home} accepts events again")?;
        let failback = self.await_events(traffic, HOME, undrained_at, streams);
        let failback = failback.await?;
        let recovered_at = failover.and(failback).map(|took| undrained_at + took);
        if recovered_at.is_some() {
            tokio::time::sleep(calm_time).await;
        }

        let timeline = Timeline {
            warmed_up_at,
            disturbed_at: drained_at,
            recovered_at,
            ended_at: traffic.elapsed(),
        };
        let findings = vec![
            self.arrival_finding(&other, "the drain", failover),
            self.arrival_finding(&home, "its end", failback),
        ];
        let summary = format!(
            "The region {home} was drained, so that its events went to {other}, and took events again."
        );
        drill
            .conclude(traffic, fixtures, &timeline, findings, summary)
            .await
    }

    /// Waits until an event that was sent after `since` is stored in a region. Returns how long that took; `None` at
    /// the timeout.
    async fn await_events(
        &self,
        traffic: &Traffic,
        region: usize,
        since: Duration,
        streams: &mut Streams<'_>,
    ) -> Result<Option<Duration>, Failure> {
        let RegionNames { home, other } = self.names;
        let name = if region == HOME { home } else { other };
        loop {
            let waited = traffic.elapsed().saturating_sub(since);
            if traffic.has_arrived(region, since) {
                let took = format_duration(waited);
                writeln!(streams.err, "events come to {name} after {took}")?;
                return Ok(Some(waited));
            }
            if waited >= self.drill.args.timeout {
                return Ok(None);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reports how long it `took` after a `step` of the drill until events came to `region`; `None`: none came.
    fn arrival_finding(&self, region: &str, step: &str, took: Option<Duration>) -> Finding {
        let timeout = self.drill.args.timeout;
        match took.map(format_duration) {
            Some(took) => Finding::passed(format!("events came to {region} {took} after {step}")),
            None => Finding::failed(format!(
                "no event came to {region} within {timeout:?} after {step}"
            )),
        }
    }

    /// Ends the drain, and removes the drill's objects.
    async fn clean_up(
        &self,
        signals: &mut Signals,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        if let Err(failure) = self.drain.end().await {
            writeln!(
                streams.err,
                "region {} is still drained; end that with `zen-fabric region undrain`: {failure}",
                self.names.home
            )?;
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

    use tokio::sync::Notify;

    use super::*;
    use locate::fleet::FleetClient;

    /// Answer of a simulated API server to the request that drains a region.
    #[derive(Clone, Copy, Debug)]
    enum Answer {
        Code(u16),
        Broken,
        Never,
    }

    /// Returns how often a drill asks to end the drain, after its request to begin it got this answer.
    async fn undrain_requests(answer: Answer) -> usize {
        let (removed, asked) = (Arc::new(AtomicUsize::new(0)), Arc::new(Notify::new()));
        let (count, notify) = (Arc::clone(&removed), Arc::clone(&asked));
        let fleet = &FleetClient::simulated(move |method, _| {
            let is_end = method == "DELETE";
            count.fetch_add(usize::from(is_end), Ordering::Relaxed);
            if matches!(answer, Answer::Never) {
                notify.notify_one();
            }
            async move {
                match answer {
                    _ if is_end => Ok((200, "{}".to_owned())),
                    Answer::Code(code) => Ok((code, "{}".to_owned())),
                    Answer::Broken => Err(std::io::Error::other("it broke")),
                    Answer::Never => std::future::pending().await,
                }
            }
        });
        let drain = Drain {
            marker: DrainMarker { fleet },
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
        let RegionNames { home, other } = "eu,us".parse().unwrap();
        assert_eq!([home, other], ["eu", "us"]);
        for wrong in ["eu", "eu,", ",us", "eu,eu", "eu,us,ap"] {
            assert!(wrong.parse::<RegionNames>().is_err(), "{wrong}");
        }
    }
}
