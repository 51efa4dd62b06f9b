//! Computes in which gateways an Ingestor's unfinished events wait, also if a gateway is gone. It does no I/O.
//!
//! The status repeats what a reachable gateway says. For a lost one, the core writes down what it last knew. From then
//! on only the status remembers that, for later owners too, until `zen-fabric abandon` removes the entry.

use std::{sync::Arc, time::Duration};

use super::{saturating_i64, to_timestamp};
use api::ingestor::{GATEWAYS, Waiting};
use base::{LogId, Millis};
pub use resources::deadlines::WRITTEN;

/// Outage after which a gateway is missing. Replacing a Pod takes less: up to a minute of draining, and the start.
pub const MISSING: Duration = Duration::from_mins(2);

/// Outage of all gateways after which Ingestors say that none serves them. A single gateway restarts faster.
pub const UNSERVED: Duration = Duration::from_secs(30);

/// Number of an Ingestor's unfinished events in a gateway when that gateway last answered.
#[derive(Clone, Debug)]
pub struct GatewayBacklog {
    pub log: LogId,
    pub gateway: Arc<str>,
    pub events: u64,
    /// Part of `events` that `status.destinations` shows: copies that wait for Destinations.
    pub copies: u64,
    /// How long the gateway can't be reached; zero if it can.
    pub lost_for: Duration,
    /// True if the Ingestor's status has the number of waiting events by now; it is then used instead of `events`.
    pub written: bool,
}

/// Returns how long a gateway has been unreachable, as a stage from 0 to 3. It rises after [`UNSERVED`],
/// [`MISSING`] and [`WRITTEN`], each of which changes what the Ingestors' statuses say.
#[must_use]
pub fn step(lost_for: Duration) -> u8 {
    let passed = [UNSERVED, MISSING, WRITTEN].map(|limit| u8::from(lost_for >= limit));
    passed.into_iter().sum()
}

/// Computes `status.waiting`: the gateways (at most [`GATEWAYS`]) that hold unfinished events of an Ingestor.
/// `lost_for` is the length of a gateway's outage. One that lasts for the duration [`MISSING`] sets `missing_since`.
#[must_use]
pub fn waiting(
    backlogs: &[GatewayBacklog],
    stored_entries: &[Waiting],
    uptime: Duration,
    now: Millis,
) -> Vec<Waiting> {
    let lost_at = |lost_for: Duration| {
        let lost_for = i64::try_from(lost_for.as_millis()).unwrap_or(i64::MAX);
        to_timestamp(Millis(now.0.saturating_sub(lost_for))).to_string()
    };
    let missing_since = |stored: Option<&Waiting>, lost_for: Duration| {
        let stored = stored.and_then(|stored| stored.missing_since.clone());
        stored.or_else(|| (lost_for >= MISSING).then(|| lost_at(lost_for)))
    };
    let keep_stored = |stored: &Waiting, lost_for| Waiting {
        missing_since: missing_since(Some(stored), lost_for),
        ..stored.clone()
    };
    let mut entries = Vec::new();
    for backlog in backlogs {
        let journal_id = backlog.log.to_string();
        let stored = stored_entries
            .iter()
            .find(|stored| stored.log == journal_id);
        // After a long outage, the status has the gateway's count already, and it is kept.
        if backlog.written {
            entries.extend(stored.map(|stored| keep_stored(stored, backlog.lost_for)));
        } else if backlog.events > 0 {
            let is_reachable = backlog.lost_for.is_zero();
            entries.push(Waiting {
                gateway: backlog.gateway.to_string(),
                log: journal_id,
                events: saturating_i64(backlog.events),
                missing_since: missing_since(stored.filter(|_| !is_reachable), backlog.lost_for),
            });
        }
    }
    // A gateway that this core has never reached counts as unreachable since the core's start.
    for stored in stored_entries {
        let mut known_journals = backlogs.iter().map(|backlog| backlog.log.to_string());
        if !known_journals.any(|journal_id| journal_id == stored.log) {
            entries.push(keep_stored(stored, uptime));
        }
    }
    // Missing gateways sort first, so that they survive the truncation.
    entries.sort_by_key(|entry| {
        let is_present = entry.missing_since.is_none();
        (is_present, entry.gateway.clone(), entry.log.clone())
    });
    entries.truncate(GATEWAYS);
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Millis = Millis(3_600_000);
    const NONE: Duration = Duration::ZERO;

    fn backlog(log: u32, events: u64, lost_for: Duration) -> GatewayBacklog {
        GatewayBacklog {
            log: LogId(log),
            copies: 0,
            gateway: format!("gateway-{log}").into(),
            events,
            lost_for,
            written: lost_for >= WRITTEN,
        }
    }

    /// Returns a gateway's name, how many events wait there, and since when it is missing.
    fn brief(entries: &[Waiting]) -> (&str, i64, Option<&str>) {
        let [entry] = entries else {
            panic!("{entries:?}")
        };
        (&entry.gateway, entry.events, entry.missing_since.as_deref())
    }

    #[test]
    fn lost_gateway_is_remembered() {
        let reachable = [backlog(1, 7, NONE), backlog(2, 0, NONE)];
        let there = waiting(&reachable, &[], MISSING, NOW);
        assert_eq!(brief(&there), ("gateway-1", 7, None));
        // More events came before it went than the status says.
        let gone = |lost_for| [backlog(1, 9, lost_for)];
        let soon = waiting(&gone(Duration::from_secs(1)), &there, MISSING, NOW);
        assert_eq!(brief(&soon), ("gateway-1", 9, None));
        let missing = waiting(&gone(MISSING), &soon, MISSING, NOW);
        let since = Some("1970-01-01T00:58:00Z");
        assert_eq!(brief(&missing), ("gateway-1", 9, since));
        // The next owner has never met it, or met it a moment ago.
        assert_eq!(waiting(&[], &missing, NONE, NOW), missing);
        let seen = waiting(&gone(Duration::from_secs(1)), &missing, NONE, NOW);
        assert_eq!(seen, missing);
        // Later the status alone counts, and somebody has given the events up.
        assert_eq!(waiting(&gone(WRITTEN), &missing, MISSING, NOW), missing);
        assert_eq!(waiting(&gone(WRITTEN), &[], MISSING, NOW), []);
        let back = waiting(&gone(NONE), &missing, MISSING, NOW);
        assert_eq!(brief(&back), ("gateway-1", 9, None));
        assert_eq!(waiting(&[backlog(1, 0, NONE)], &back, MISSING, NOW), []);
    }

    #[test]
    fn empty_gateway_is_not_missed() {
        assert_eq!(waiting(&[backlog(1, 0, MISSING)], &[], MISSING, NOW), []);
    }

    #[test]
    fn new_core_misses_no_gateway_yet() {
        let stored = waiting(&[backlog(1, 7, NONE)], &[], MISSING, NOW);
        assert_eq!(waiting(&[], &stored, MISSING / 2, NOW), stored);
        let missing = waiting(&[], &stored, MISSING, NOW);
        let since = Some("1970-01-01T00:58:00Z");
        assert_eq!(brief(&missing), ("gateway-1", 7, since));
    }
}
