//! Collects the gateway's facts about each Ingestor, which the core that owns the Ingestor writes into its status.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::RwLock;
use tokio::sync::watch;

use super::refusals::{RefusalLog, RefusedRequest};
use base::{IngestorUid, time::Clock};
use endpoint::limits::{Quota, TokenBucket};
use journal::{
    changes::{Changes, Cursor, Since},
    facts::{FactSource, Facts, RefusedRequests},
    port::Endpoints,
};

/// Minimum time between two messages in which the gateway tells the cores how many requests it has refused. It
/// keeps the cores' work small when very many requests are refused.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Limit for log lines about refused requests, over all endpoints: the average number per second, and the number at
/// once.
const LOG_QUOTA: (u32, u32) = (10, 100);

#[derive(Debug)]
pub(super) struct FactTable {
    endpoints: Arc<dyn Endpoints>,
    clock: Arc<dyn Clock>,
    state: RwLock<ReportedFacts>,
    /// Limits the number of log lines about refused requests.
    log_limit: TokenBucket,
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct ReportedFacts {
    facts: HashMap<IngestorUid, Facts>,
    /// Ingestors whose part of the journal's disk space was full, and whether it was still full at the last check.
    /// The gateway must check this regularly, because no event reports that there is room again.
    full_shares: HashMap<IngestorUid, bool>,
    /// For each Ingestor, its name for the log, and the requests that its endpoint has refused.
    refusals: HashMap<IngestorUid, (Arc<str>, RefusalLog)>,
    /// Refused requests whose path belongs to no endpoint.
    unrouted: RefusalLog,
    /// Ingestors with refused requests that the cores haven't been told about yet. `last_report` is the time when the
    /// cores were last told.
    unreported: HashSet<IngestorUid>,
    last_report: Option<Instant>,
    changes: Changes<IngestorUid>,
}

/// Refused requests that the log hasn't mentioned, because it already had a line about requests of the same kind.
#[derive(Debug)]
pub(super) struct UnloggedRefusals {
    /// Name of the Ingestor whose endpoint refused the requests. `None`: their URL belongs to no endpoint.
    pub(super) ingestor: Option<Arc<str>>,
    /// Reason for the refusals, and details of the last refused request.
    pub(super) requests: RefusedRequests,
    pub(super) count: u64,
}

impl ReportedFacts {
    fn put(&mut self, ingestor: IngestorUid, facts: Option<Facts>) {
        self.changes.note(&ingestor);
        if let Some(facts) = facts {
            if facts.share_full {
                self.full_shares.insert(ingestor.clone(), true);
            } else {
                self.full_shares.remove(&ingestor);
            }
            self.facts.insert(ingestor, facts);
        } else {
            self.full_shares.remove(&ingestor);
            self.refusals.remove(&ingestor);
            self.unreported.remove(&ingestor);
            self.facts.remove(&ingestor);
        }
    }

    fn with_refusals(&self, ingestor: &IngestorUid, facts: &Facts) -> Facts {
        let refused = self.refusals.get(ingestor);
        Facts {
            refused_requests: refused.map_or_else(Vec::new, |(_, refusals)| refusals.requests()),
            ..facts.clone()
        }
    }
}

impl FactTable {
    pub(super) fn new(endpoints: Arc<dyn Endpoints>, clock: Arc<dyn Clock>) -> Self {
        let (per_second, burst) = LOG_QUOTA;
        Self {
            endpoints,
            clock,
            state: RwLock::default(),
            log_limit: TokenBucket::new(Quota::new(per_second, burst)),
            changes: watch::Sender::new(0),
        }
    }

    pub(super) fn update(&self, changed: Vec<(IngestorUid, Option<Facts>)>) {
        if changed.is_empty() {
            return;
        }
        let mut state = self.state.write();
        for (ingestor, facts) in changed {
            state.put(ingestor, facts);
        }
        drop(state);
        self.notify_change();
    }

    /// Records whether the Ingestor's part of the journal's disk space was full when its last event came.
    pub(super) fn set_share_full(&self, ingestor: &IngestorUid, full: bool) {
        self.modify(ingestor, |facts| facts.share_full = full);
    }

    /// Records whether events are stored in only one region although the Ingestor wants two.
    pub(super) fn set_single_copy(&self, ingestor: &IngestorUid, single: bool) {
        self.modify(ingestor, |facts| facts.single = single);
    }

    fn modify(&self, ingestor: &IngestorUid, change: impl FnOnce(&mut Facts)) {
        let mut state = self.state.write();
        if let Some(mut facts) = state.facts.get(ingestor).cloned() {
            change(&mut facts);
            state.put(ingestor.clone(), Some(facts));
        }
        drop(state);
        self.notify_change();
    }

    /// Counts a refused request. `endpoint` is the UID and the name of the Ingestor whose endpoint refused it, and
    /// `with_current_share` the time since the gateway's start. If the request should get a log line, returns how
    /// many similar requests were left out of the log since the last line.
    pub(super) fn record_refusal(
        &self,
        endpoint: Option<(&IngestorUid, &Arc<str>)>,
        refused: &RefusedRequest<'_>,
        now: Duration,
    ) -> Option<u64> {
        let may_log = || self.log_limit.take(now).is_ok();
        let mut state = self.state.write();
        let Some((ingestor, name)) = endpoint else {
            return state.unrouted.record(refused, now, may_log);
        };
        // An Ingestor that is gone must not be added: nobody would remove it again.
        if !state.facts.contains_key(ingestor) {
            return None;
        }
        if !state.unreported.contains(ingestor) {
            state.unreported.insert(ingestor.clone());
        }
        if !state.refusals.contains_key(ingestor) {
            let refusals = (Arc::clone(name), RefusalLog::default());
            state.refusals.insert(ingestor.clone(), refusals);
        }
        let (_, refusals) = state.refusals.get_mut(ingestor)?;
        refusals.record(refused, now, may_log)
    }

    /// Returns the endpoints that refused the most requests since the start: the Ingestor's name, the number of
    /// refused requests, and the number of events that it has ever accepted.
    pub(super) fn most_refused(&self, limit: usize) -> Vec<(Arc<str>, u64, u64)> {
        let state = self.state.read();
        let refused = state.refusals.iter();
        let mut endpoints: Vec<_> = refused
            .map(|(uid, (name, refusals))| (Arc::clone(name), refusals.count(), uid.clone()))
            .collect();
        drop(state);
        endpoints.sort_unstable_by(|(a, some, _), (b, more, _)| (more, a).cmp(&(some, b)));
        endpoints.truncate(limit);
        let accepted = |uid: &IngestorUid| self.endpoints.tally(uid).requests;
        let endpoints = endpoints.into_iter();
        endpoints
            .map(|(name, refused, uid)| (name, refused, accepted(&uid)))
            .collect()
    }

    /// Returns refused requests that the log hasn't mentioned yet, if a log line about them is due.
    pub(super) fn take_unlogged(&self, now: Duration) -> Vec<UnloggedRefusals> {
        let may_log = || self.log_limit.take(now).is_ok();
        let mut state = self.state.write();
        let unrouted = state.unrouted.take_unlogged(now, may_log);
        let mut unlogged: Vec<_> = unrouted.into_iter().map(|left| (None, left)).collect();
        let owing = state.refusals.values_mut();
        for (name, refusals) in owing.filter(|(_, refusals)| refusals.has_unlogged()) {
            let left = refusals.take_unlogged(now, may_log).into_iter();
            unlogged.extend(left.map(|left| (Some(Arc::clone(name)), left)));
        }
        drop(state);
        let left_out = |(ingestor, (requests, count))| UnloggedRefusals {
            ingestor,
            requests,
            count,
        };
        unlogged.into_iter().map(left_out).collect()
    }

    /// Tells the cores which Ingestors' endpoints have refused requests since the last time, so that they update
    /// the Ingestors' statuses. This happens at most once in [`REPORT_INTERVAL`].
    fn report_refusals(&self) {
        let now = self.clock.instant();
        let mut state = self.state.write();
        let is_recent = |last| now.saturating_duration_since(last) < REPORT_INTERVAL;
        if state.unreported.is_empty() || state.last_report.is_some_and(is_recent) {
            return;
        }
        state.last_report = Some(now);
        for ingestor in std::mem::take(&mut state.unreported) {
            state.changes.note(&ingestor);
        }
    }

    /// Finds the Ingestors whose part of the journal's disk space has filled up or has room again since the last
    /// call. Marks them as changed, so that cores update their statuses.
    fn refresh_full_shares(&self) {
        let state = self.state.read();
        let full = state.full_shares.iter();
        let was_full: Vec<_> = full.map(|(uid, full)| (uid.clone(), *full)).collect();
        drop(state);
        let changed = was_full.into_iter().filter_map(|(uid, was_full)| {
            let is_full = self.is_share_full(&uid);
            (is_full != was_full).then_some((uid, is_full))
        });
        let changed: Vec<_> = changed.collect();
        if changed.is_empty() {
            return;
        }
        let mut state = self.state.write();
        for (uid, is_full) in changed {
            if let Some(full) = state.full_shares.get_mut(&uid) {
                *full = is_full;
                state.changes.note(&uid);
            }
        }
    }

    /// Returns the state of an Ingestor with an updated `share_full`. The Ingestor's part of the journal's disk
    /// space counts as full from the first refused event until an eighth of the part is free again.
    fn with_current_share(&self, ingestor: &IngestorUid, mut facts: Facts) -> Facts {
        facts.share_full = facts.share_full && self.is_share_full(ingestor);
        facts
    }

    fn is_share_full(&self, ingestor: &IngestorUid) -> bool {
        let share = self.endpoints.share(ingestor);
        share.used > share.limit / 8 * 7
    }

    fn notify_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }
}

impl FactSource for FactTable {
    fn facts(&self, ingestor: &IngestorUid) -> Option<Facts> {
        let state = self.state.read();
        let facts = state.with_refusals(ingestor, state.facts.get(ingestor)?);
        drop(state);
        Some(self.with_current_share(ingestor, facts))
    }

    fn all(&self) -> Vec<(IngestorUid, Facts)> {
        let state = self.state.read();
        let all = state.facts.iter();
        let all: Vec<_> = all
            .map(|(uid, facts)| (uid.clone(), state.with_refusals(uid, facts)))
            .collect();
        drop(state);
        all.into_iter()
            .map(|(uid, facts)| {
                let facts = self.with_current_share(&uid, facts);
                (uid, facts)
            })
            .collect()
    }

    fn since(&self, cursor: Cursor) -> (Cursor, Since<(IngestorUid, Option<Facts>)>) {
        self.refresh_full_shares();
        self.report_refusals();
        let (cursor, since) = self.state.write().changes.since(cursor);
        let changed = since.map(|uid| {
            let facts = self.facts(&uid);
            (uid, facts)
        });
        (cursor, changed)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}
