//! `zen-fabric region drain`: sends new events to other regions, and waits until those already here are processed.
//!
//! People remove a region when this command calls it empty. So it does that only if the statuses show no events, cores
//! are running to write these statuses, and no gateway contradicts them.

mod summary;

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::Value;

use super::{DrainMarker, FleetFlags, gateways};
use crate::{
    check,
    fleet::{Error as FleetError, FleetClient, list_ingestors},
    replicas::duration,
};
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams};
use ops::kube::failure::Failure as ApiFailure;

/// Interval at which the command checks which events are left in the drained region.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time without new or waiting events after which a drained region counts as empty. Its gateways learn of the drain
/// within 2 s, those of other regions 0.5 s later, and statuses show events some seconds after they came.
const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// Shortest time in which a region can be found empty: [`QUIET_PERIOD`], and 5 s to see that a core leads the fleet.
const MIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Interval at which the command prints what it waits for while a region becomes empty.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of Ingestors that a message lists by name; all are counted.
const MAX_LISTED: usize = 5;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    #[command(flatten)]
    flags: FleetFlags,
    /// How long to wait until no event is left in this region, 15s at least; the region stays drained after a
    /// timeout
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    timeout: Duration,
}

/// Reason why the command can't say that the drained region is empty.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "after {0:?} events still come here or wait here, of {names}: those of Ingestors that are held wait until that ends, cores must run (zen-fabric check), and another region must take what comes (zen-fabric region status). The region stays drained, and this command can be repeated",
        names = abbreviated(.1)
    )]
    EventsLeft(Duration, Vec<String>),
    #[error(
        "after {0:?} it isn't known whether events are left here: {doubts}. The region stays drained, and this command can be repeated",
        doubts = .1.join("; ")
    )]
    Unknown(Duration, Vec<String>),
}

/// Result of the check whether events are left in a drained region.
enum Progress {
    /// No events are left of the Ingestors that other regions serve. The list has all Ingestors.
    Empty(Vec<IngestorEvents>),
    /// Events of these Ingestors still wait in the region, or new ones have come within the last 10 s.
    EventsLeft(Vec<String>),
    /// No waiting event was found, but there may be some. The texts say why that isn't certain.
    Unknown(Vec<String>),
}

impl Progress {
    /// Returns a sentence about what the command waits for until the region is empty. `None`: it is empty.
    fn waiting_for(&self) -> Option<String> {
        match self {
            Self::Empty(_) => None,
            Self::EventsLeft(left) => Some(format!(
                "waiting for events of {}: none may be left here, and none may have come for {QUIET_PERIOD:?}",
                abbreviated(left)
            )),
            Self::Unknown(why) => Some(why.join("; ")),
        }
    }
}

/// Returns a text with the first of these names, and the number of the others.
fn abbreviated(names: &[String]) -> String {
    let first: Vec<_> = names.iter().take(MAX_LISTED).map(String::as_str).collect();
    let more = names.len().saturating_sub(MAX_LISTED);
    let more = (more > 0).then(|| format!(" and {more} more"));
    format!("{}{}", first.join(", "), more.unwrap_or_default())
}

/// Drains the region, and polls until no events are left in it or the timeout is over. The region stays drained.
pub(super) async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let region = Region::inspect(&args.flags, environment, streams).await?;
    let fleet = &region.fleet_client;
    DrainMarker { fleet }.create().await?;
    writeln!(
        streams.out,
        "the region is drained: new events go to other regions if spec.placement allows it"
    )?;
    if region.no_other_accepts {
        writeln!(
            streams.err,
            "no other region accepts events at present, so they stay here: `zen-fabric region status` says why"
        )?;
    }
    streams.out.flush()?;
    let (mut counts, timeout) = (AcceptedHistory::default(), args.timeout.max(MIN_TIMEOUT));
    let started_at = SystemClock.instant();
    let (deadline, mut reported_at) = (started_at + timeout, started_at);
    loop {
        let progress = region.check_progress(&mut counts, streams).await?;
        let now = SystemClock.instant();
        if now.saturating_duration_since(reported_at) >= PROGRESS_INTERVAL
            && let Some(text) = progress.waiting_for()
        {
            writeln!(streams.err, "{text}")?;
            reported_at = now;
        }
        match progress {
            Progress::Empty(ingestors) => {
                let statuses = gateways::all_statuses(fleet).await;
                for line in summary::lines(&ingestors, statuses.as_deref()) {
                    writeln!(streams.out, "{line}")?;
                }
                return Ok(Exit::Success);
            }
            _ if now < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            Progress::EventsLeft(names) => return Err(Error::EventsLeft(timeout, names).into()),
            Progress::Unknown(doubts) => return Err(Error::Unknown(timeout, doubts).into()),
        }
    }
}

/// The region that is drained, and what was known of its fleet before the drain.
struct Region {
    fleet_client: FleetClient,
    /// Name of the drained region. `None`: neither its gateways nor its cores have told it.
    name: Option<Arc<str>>,
    /// Number of all regions, as far as is known.
    region_count: usize,
    /// True if no other region accepts events, so that they stay in this one.
    no_other_accepts: bool,
    /// True if the command may see whether cores run. Only they write the statuses that show waiting events.
    can_check_cores: bool,
}

impl Region {
    /// Finds out what is known of the region before its drain. Fails if a drain could have no effect.
    async fn inspect(
        flags: &FleetFlags,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        let fleet_client = flags.connect(environment)?;
        let fleet = match fleet_client.read(streams).await {
            // Without a fleet, no gateway would notice the drain.
            Err(error @ FleetError::NoShardMap(..)) => return Err(error.into()),
            // The API server doesn't answer, so the `ConfigMap` that starts the drain couldn't be created either.
            Err(FleetError::Call(failure)) if failure.cause.code().is_none() => {
                return Err((*failure).into());
            }
            fleet => fleet.map_err(Failure::from),
        };
        let leader = fleet_client.leader().await.map_err(Failure::from);
        let read_failure = fleet.as_ref().err().or_else(|| leader.as_ref().err());
        if let Some(failure) = read_failure {
            let why = failure.in_one_line();
            writeln!(streams.err, "note: couldn't check whether cores run: {why}")?;
        }
        let can_check_cores = read_failure.is_none();
        let regions = gateways::known_regions(&fleet_client).await?;
        if regions.is_none() {
            writeln!(
                streams.err,
                "note: no gateway can be asked through the API server whether other regions accept events: `zen-fabric region status` says why"
            )?;
        }
        let count = regions.as_ref().map(gateways::region_count);
        // The gateways' name for the region is preferred, because the cores' Leases may only have the default name.
        let name = regions.as_ref().and_then(gateways::own_region);
        let leases = fleet.ok().map(|fleet| fleet.leases).unwrap_or_default();
        let name = name.or_else(|| leases.into_iter().next().map(|lease| lease.region));
        Ok(Self {
            name,
            // If no gateway could be asked, it is assumed that there are enough other regions.
            region_count: count.unwrap_or(usize::MAX),
            no_other_accepts: regions
                .is_some_and(|regions| !gateways::other_region_accepts(&regions)),
            can_check_cores,
            fleet_client,
        })
    }

    /// Checks once whether events are left in the drained region. `accepted_history` shows across calls whether new
    /// ones still arrive. If the Ingestors' statuses show none, it also looks for reasons to distrust them: cores that
    /// don't run, or gateways that contradict them.
    async fn check_progress(
        &self,
        accepted_history: &mut AcceptedHistory,
        streams: &mut Streams<'_>,
    ) -> Result<Progress, Failure> {
        let parse =
            |object: &Value| ingestor_events(object, self.name.as_deref(), self.region_count);
        let ingestors = match list_ingestors(&self.fleet_client.client, parse).await {
            Ok(ingestors) => ingestors,
            Err(failure) if is_transient(&failure) => {
                return Ok(Progress::Unknown(vec![failure.to_string()]));
            }
            Err(failure) => return Err(failure.into()),
        };
        let now = SystemClock.instant();
        accepted_history.record(now, &ingestors);
        let undrained = accepted_history.undrained_ingestors(now, &ingestors);
        if !undrained.is_empty() {
            return Ok(Progress::EventsLeft(undrained));
        }
        let mut doubts = Vec::new();
        if self.can_check_cores {
            let stale = check::why_statuses_may_be_stale(&self.fleet_client, streams).await;
            doubts.extend(stale.unwrap_or_else(|failure| Some(failure.in_one_line())));
        }
        let expected_backlog = accepted_history.unmovable_backlog(now, &ingestors);
        doubts.extend(gateways::signs_of_events_left(&self.fleet_client, expected_backlog).await);
        Ok(if doubts.is_empty() {
            Progress::Empty(ingestors)
        } else {
            Progress::Unknown(doubts)
        })
    }
}

/// Returns whether a failure of the API server may be over in a moment, as while it is upgraded.
fn is_transient(failure: &ApiFailure) -> bool {
    let code = failure.cause.code();
    code.is_none_or(|code| code == 429 || code >= 500)
}

/// An Ingestor's numbers of accepted and of unfinished events, from its status.
#[derive(Clone, Debug, PartialEq, Eq)]
struct IngestorEvents {
    /// Namespace and name of the Ingestor, as `namespace/name`.
    name: String,
    /// True if the Ingestor's events go to another region while this one is drained.
    can_fail_over: bool,
    accepted: i64,
    /// Events that wait for a core, and copies that wait for Destinations.
    backlog: i64,
    /// Dead letters that nobody has replayed.
    dead_letters: i64,
    history_bytes: i64,
    /// Says for each failing Destination that it is one, as in ` (Destination billing: Unreachable)`.
    failing_destinations: String,
}

/// Reads an Ingestor's numbers of events, and whether its placement lets events leave `own_region`.
fn ingestor_events(
    object: &Value,
    own_region: Option<&str>,
    region_count: usize,
) -> Option<IngestorEvents> {
    let text = |path: &str| object.pointer(path).and_then(Value::as_str);
    let number = |path: &str| object.pointer(path).and_then(Value::as_i64);
    let others = object.pointer("/spec/placement").map(|placement| {
        let listed = placement.get("regions").and_then(Value::as_array);
        let Some(listed) = listed.filter(|listed| !listed.is_empty()) else {
            // A placement without a list allows all regions.
            return region_count.saturating_sub(1);
        };
        let Some(own_region) = own_region else {
            // This region's name is unknown, so it is assumed to be in the list.
            return listed.len() - 1;
        };
        let is_other = |region: &&Value| region.as_str() != Some(own_region);
        listed.iter().filter(is_other).count()
    });
    let copies = number("/spec/placement/copies").unwrap_or(1);
    let copies = usize::try_from(copies).unwrap_or(1).max(1);
    let (namespace, name) = (text("/metadata/namespace")?, text("/metadata/name")?);
    let entries = object
        .pointer("/status/destinations")
        .and_then(Value::as_array);
    let failing = entries.into_iter().flatten().filter_map(|entry| {
        let (name, reason) = (entry.get("name")?.as_str()?, entry.get("reason")?.as_str()?);
        Some(format!(" (Destination {name}: {reason})"))
    });
    let journals = object.pointer("/status/journals").and_then(Value::as_array);
    let dead_letters = journals
        .into_iter()
        .flatten()
        .filter(|journal| journal.get("abandoned") != Some(&Value::Bool(true)))
        .filter_map(|journal| journal.get("deadLetters")?.as_i64());
    Some(IngestorEvents {
        name: format!("{namespace}/{name}"),
        can_fail_over: others.is_some_and(|others| others >= copies),
        accepted: number("/status/counters/accepted").unwrap_or(0),
        backlog: ["/status/backlog", "/status/forwarded/backlog"]
            .into_iter()
            .filter_map(number)
            .sum(),
        dead_letters: dead_letters.sum(),
        history_bytes: number("/status/history/bytes").unwrap_or(0),
        failing_destinations: failing.collect(),
    })
}

/// Number of events that each Ingestor had accepted at the last check, and since when that hasn't changed.
#[derive(Debug, Default)]
struct AcceptedHistory {
    by_ingestor: BTreeMap<String, (i64, Instant)>,
}

impl AcceptedHistory {
    /// Stores each Ingestor's count of accepted events, and the time at which that count last changed.
    fn record(&mut self, now: Instant, ingestors: &[IngestorEvents]) {
        for ingestor in ingestors {
            let entry = self.by_ingestor.entry(ingestor.name.clone());
            let (accepted, changed_at) = entry.or_insert((ingestor.accepted, now));
            if *accepted != ingestor.accepted {
                (*accepted, *changed_at) = (ingestor.accepted, now);
            }
        }
    }

    /// Returns whether an Ingestor has accepted nothing for [`QUIET_PERIOD`].
    fn is_quiet(&self, now: Instant, ingestor: &IngestorEvents) -> bool {
        let entry = self.by_ingestor.get(&ingestor.name);
        let unchanged_for = entry.map(|(_, changed_at)| now.saturating_duration_since(*changed_at));
        unchanged_for >= Some(QUIET_PERIOD)
    }

    /// Returns the Ingestors whose events should go to other regions, but still wait or arrive here.
    fn undrained_ingestors(&self, now: Instant, ingestors: &[IngestorEvents]) -> Vec<String> {
        let movable = ingestors.iter().filter(|events| events.can_fail_over);
        let undrained = movable.filter(|events| events.backlog > 0 || !self.is_quiet(now, events));
        undrained
            .map(|events| format!("{}{}", events.name, events.failing_destinations))
            .collect()
    }

    /// Returns the total backlog of the Ingestors that can't fail over to another region. Returns `None` if one of them
    /// has accepted an event within [`QUIET_PERIOD`], because its status may then lag.
    fn unmovable_backlog(&self, now: Instant, ingestors: &[IngestorEvents]) -> Option<u64> {
        let unmovable = ingestors.iter().filter(|ingestor| !ingestor.can_fail_over);
        let backlogs = unmovable.map(|ingestor| {
            let backlog = self.is_quiet(now, ingestor).then_some(ingestor.backlog);
            backlog.map(|backlog| u64::try_from(backlog).unwrap_or(0))
        });
        backlogs.sum()
    }
}

#[cfg(test)]
mod tests {
    use std::{future::ready, io};

    use serde_json::json;

    use super::*;

    /// No status shows waiting events here, but only cores would write them.
    #[tokio::test]
    async fn region_without_cores_is_not_empty() {
        let fleet_client = FleetClient::simulated(|_, path| {
            let code = if path.ends_with("/ingestors") {
                200
            } else {
                404
            };
            let items = [manifest("a", json!({}))];
            ready(Ok((code, json!({ "items": items }).to_string())))
        });
        let mut region = Region {
            fleet_client,
            name: None,
            region_count: 2,
            no_other_accepts: false,
            can_check_cores: true,
        };
        let mut counts = AcceptedHistory::default();
        let before = SystemClock.instant().checked_sub(QUIET_PERIOD).unwrap();
        counts.record(before, &[events("a", json!({}), 0, 0)]);
        let mut streams = Streams {
            input: &mut io::empty(),
            out: &mut io::sink(),
            told: Box::new(io::sink()),
            err: &mut io::sink(),
        };
        let progress = region.check_progress(&mut counts, &mut streams).await;
        let text = progress.unwrap().waiting_for().unwrap();
        assert!(text.contains("the fleet has no leader"), "{text}");
        region.can_check_cores = false;
        let progress = region.check_progress(&mut counts, &mut streams).await;
        assert!(matches!(progress, Ok(Progress::Empty(_))));
    }

    fn manifest(name: &str, placement: Value) -> Value {
        json!({ "metadata": { "namespace": "team", "name": name }, "spec": { "placement": placement } })
    }

    fn events(name: &str, placement: Value, accepted: i64, backlog: i64) -> IngestorEvents {
        let mut object = manifest(name, placement);
        object["status"] = json!({ "counters": { "accepted": accepted }, "backlog": backlog });
        ingestor_events(&object, Some("eu"), 2).unwrap()
    }

    #[test]
    fn waiting_copies_keep_a_region_from_being_empty() {
        let mut object = manifest("a", json!({}));
        object["status"] = json!({
            "backlog": 0, "forwarded": { "backlog": 2 },
            "destinations": [{ "name": "audit" }, { "name": "billing", "reason": "Unreachable" }],
        });
        let all = [ingestor_events(&object, Some("eu"), 2).unwrap()];
        let (mut counts, start) = (AcceptedHistory::default(), SystemClock.instant());
        counts.record(start, &all);
        let left = counts.undrained_ingestors(start + QUIET_PERIOD, &all);
        assert_eq!(left, ["team/a (Destination billing: Unreachable)"]);
    }

    #[test]
    fn empty_after_quiet_period_without_backlog() {
        let start = SystemClock.instant();
        let mut counts = AcceptedHistory::default();
        let mut check_progress = |second: i64, accepted, backlog, staying| {
            let all = [
                events("a", json!({ "regions": ["eu", "us"] }), accepted, backlog),
                events("b", json!({ "regions": ["eu"] }), staying, 7),
            ];
            let now = start + Duration::from_secs(second.unsigned_abs());
            counts.record(now, &all);
            let is_empty = counts.undrained_ingestors(now, &all).is_empty();
            (is_empty, counts.unmovable_backlog(now, &all))
        };
        assert_eq!(check_progress(0, 5, 0, 1), (false, None), "more may come");
        assert_eq!(check_progress(9, 6, 0, 1), (false, None));
        assert_eq!(check_progress(18, 6, 0, 1), (false, Some(7)));
        assert_eq!(check_progress(19, 6, 1, 2), (false, None));
        // The events of b stay here.
        assert_eq!(check_progress(20, 6, 0, 3), (true, None));
    }

    #[test]
    fn placement_decides_whether_events_move() {
        let moves = |placement| events("a", placement, 0, 0).can_fail_over;
        assert!(moves(json!({})));
        assert!(moves(json!({ "regions": ["eu", "us"] })));
        assert!(!moves(json!({ "regions": ["eu"] })));
        // It was taken out of the list before it is removed, and may still have events.
        assert!(moves(json!({ "regions": ["us"] })));
        // One of the two copies is made here while that is possible.
        assert!(!moves(json!({ "regions": ["eu", "us"], "copies": 2 })));
        assert!(!moves(json!({ "copies": 2 })));
        assert!(moves(json!({ "regions": ["eu", "us", "ap"], "copies": 2 })));
        let moves_from_unknown_region = |object| {
            ingestor_events(&object, None, usize::MAX)
                .unwrap()
                .can_fail_over
        };
        let unplaced = json!({ "metadata": { "namespace": "a", "name": "b" } });
        assert!(!moves_from_unknown_region(unplaced));
        let pinned = manifest("a", json!({ "regions": ["eu"] }));
        assert!(!moves_from_unknown_region(pinned));
        assert_eq!(abbreviated(&["a".into(), "b".into()]), "a, b");
        let many: Vec<_> = (0..7).map(|n| n.to_string()).collect();
        assert_eq!(abbreviated(&many), "0, 1, 2, 3, 4 and 2 more");
    }

    #[test]
    fn only_429_and_5xx_are_transient() {
        let refused = |code| ApiFailure {
            verb: ops::kube::failure::Verb::List,
            object: "ingestors".to_owned(),
            cause: ops::kube::failure::Cause::from_answer(code, None, b""),
        };
        for (code, passes) in [(403, false), (404, false), (429, true), (503, true)] {
            assert_eq!(is_transient(&refused(code)), passes, "{code}");
        }
    }
}
