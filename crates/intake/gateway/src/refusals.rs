//! Remembers the refused requests of an endpoint by reason, for the Ingestor's status and for the log. Does no I/O.
//!
//! However many come, the log gets one line every ten seconds for each reason, and says how many had none.

use core::net::IpAddr;
use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    time::Duration,
};

use base::Millis;
use reports::facts::{RefusalCounter, RefusedRequests};

/// Minimum time between two log lines about requests that the same endpoint refused for the same reason.
pub(super) const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum length, in bytes, of the explanation that is kept for the last request refused for one reason. With one
/// for every possible reason, an endpoint takes 10 KiB of memory at most.
const MAX_DETAIL: usize = 256;

/// Details of a refused request, for the log and for the Ingestor's status.
#[derive(Clone, Copy, Debug)]
pub(super) struct RefusedRequest<'a> {
    pub(super) reason: &'static str,
    pub(super) detail: &'a str,
    pub(super) client: IpAddr,
    pub(super) request_id: &'a str,
    pub(super) at: Millis,
}

/// Refused requests of one endpoint, by reason. Reasons are fixed words of this program, so there are few.
#[derive(Debug, Default)]
pub(super) struct RefusalLog {
    entries: BTreeMap<&'static str, RefusalsOfReason>,
}

#[derive(Debug)]
struct RefusalsOfReason {
    /// Count of the refused requests, and details of the last one. Only a report gets `client` and `counters`.
    report: RefusedRequests,
    /// A hash of the first request, by which a core tells this count from that of another gateway or start.
    counter_id: u64,
    last_client: IpAddr,
    /// Time of the last log line about requests that were refused for this reason, since the gateway's start.
    last_logged: Option<Duration>,
    /// Number of requests that were refused for this reason since the last log line about it.
    unlogged: u64,
}

/// Refused requests that got no log line of their own, because there was one about the same reason lately.
#[derive(Debug)]
pub(super) struct SuppressedRefusals {
    /// The reason, and details of the last request.
    pub(super) last: RefusedRequests,
    pub(super) count: u64,
}

impl RefusalLog {
    /// Counts a refused request of the endpoint, and decides whether the log gets a line about it. If so, returns
    /// how many requests with the same reason got no line since the last one. `now` is the time since the gateway's
    /// start, and `may_log` returns false if the log has had too many lines lately.
    pub(super) fn record(
        &mut self,
        refused: &RefusedRequest<'_>,
        now: Duration,
        may_log: impl FnOnce() -> bool,
    ) -> Option<u64> {
        let entry = self.entry(refused);
        entry.last_client = refused.client;
        let requests = &mut entry.report;
        requests.count = requests.count.saturating_add(1);
        requests.last_at = refused.at;
        refused.request_id.clone_into(&mut requests.request_id);
        let end = refused.detail.floor_char_boundary(MAX_DETAIL);
        let detail = refused.detail.get(..end).unwrap_or_default();
        detail.clone_into(&mut requests.detail);
        if entry.was_logged_lately(now) || !may_log() {
            entry.unlogged += 1;
            return None;
        }
        entry.last_logged = Some(now);
        Some(std::mem::take(&mut entry.unlogged))
    }

    fn entry(&mut self, refused: &RefusedRequest<'_>) -> &mut RefusalsOfReason {
        let reason = refused.reason;
        self.entries
            .entry(reason)
            .or_insert_with(|| RefusalsOfReason {
                counter_id: BuildHasherDefault::<DefaultHasher>::new().hash_one((
                    refused.at.0,
                    refused.client,
                    refused.request_id,
                )),
                last_client: refused.client,
                report: RefusedRequests {
                    reason: reason.into(),
                    count: 0,
                    last_at: Millis(0),
                    client: String::new(),
                    request_id: String::new(),
                    detail: String::new(),
                    counters: Vec::new(),
                },
                last_logged: None,
                unlogged: 0,
            })
    }

    /// Returns, by reason, the suppressed refusals that are due for a log line, and marks them as logged.
    pub(super) fn take_unlogged(
        &mut self,
        now: Duration,
        may_log: impl Fn() -> bool,
    ) -> Vec<SuppressedRefusals> {
        let mut to_log = Vec::new();
        for entry in self.entries.values_mut() {
            if entry.unlogged > 0 && !entry.was_logged_lately(now) && may_log() {
                entry.last_logged = Some(now);
                let (last, count) = (entry.to_report(), std::mem::take(&mut entry.unlogged));
                to_log.push(SuppressedRefusals { last, count });
            }
        }
        to_log
    }

    pub(super) fn count(&self) -> u64 {
        let entries = self.entries.values();
        entries.map(|entry| entry.report.count).sum()
    }

    pub(super) fn requests(&self) -> Vec<RefusedRequests> {
        let entries = self.entries.values();
        entries.map(RefusalsOfReason::to_report).collect()
    }
}

impl RefusalsOfReason {
    /// Returns the report on the requests refused for one reason. The last client's address is formatted only now.
    fn to_report(&self) -> RefusedRequests {
        RefusedRequests {
            client: self.last_client.to_string(),
            counters: vec![RefusalCounter {
                id: self.counter_id,
                count: self.report.count,
            }],
            ..self.report.clone()
        }
    }

    fn was_logged_lately(&self, now: Duration) -> bool {
        self.last_logged
            .is_some_and(|logged_at| now.saturating_sub(logged_at) < LOG_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused<'a>(reason: &'static str, detail: &'a str) -> RefusedRequest<'a> {
        RefusedRequest {
            reason,
            detail,
            client: "192.0.2.1".parse().unwrap(),
            request_id: "the-id",
            at: Millis(7),
        }
    }

    #[test]
    fn flood_is_counted_and_logged_sparsely() {
        let mut log = RefusalLog::default();
        let mut lines = Vec::new();
        for millis in 0..25_000 {
            let now = Duration::from_millis(millis);
            lines.extend(log.record(&refused("bad_signature", "no"), now, || true));
        }
        assert_eq!(lines, [0, 9_999, 9_999]);
        let other = log.record(&refused("stale", "old"), Duration::from_secs(24), || true);
        assert_eq!(other, Some(0), "no reason hides another");
        let mut due_at = |second| log.take_unlogged(Duration::from_secs(second), || true);
        assert!(due_at(25).is_empty());
        let [unlogged] = due_at(30).try_into().unwrap();
        assert_eq!(&*unlogged.last.reason, "bad_signature");
        assert_eq!(unlogged.count, 4_999);
        assert!(due_at(60).is_empty());
        let counts: Vec<_> = log.requests().iter().map(|one| one.count).collect();
        assert_eq!(counts, [25_000, 1]);
    }

    #[test]
    fn suppressed_line_is_counted_in_next_one() {
        let mut log = RefusalLog::default();
        let first = refused("stale", "old");
        assert_eq!(log.record(&first, Duration::ZERO, || false), None);
        assert!(log.take_unlogged(Duration::ZERO, || false).is_empty());
        assert_eq!(log.record(&first, Duration::ZERO, || true), Some(1));
    }

    #[test]
    fn long_detail_is_cut_at_char_boundary() {
        let mut log = RefusalLog::default();
        let long = "ä".repeat(1_000);
        log.record(&refused("media_type", &long), Duration::ZERO, || true);
        assert_eq!(log.requests()[0].detail, "ä".repeat(MAX_DETAIL / 2));
    }
}
