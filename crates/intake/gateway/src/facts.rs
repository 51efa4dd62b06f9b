//! Collects the gateway's facts about each Ingestor, which the core that owns the Ingestor writes into its status.

mod forwards;
mod history;
mod hooks;
mod subscriptions;

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::RwLock;
use tokio::sync::watch;

use self::forwards::ForwardFacts;
use super::refusals::{RefusalLog, RefusedRequest, SuppressedRefusals};
use admin::undelivered::senders_id;
use api::ingestor::REPEAT_ID;
use base::{IngestorUid, time::Clock};
use endpoint::limits::{Quota, TokenBucket};
use journal::{
    changes::{ChangeSet, Changes, Cursor},
    port::Endpoints,
};
use reports::facts::{
    FactSource, HistoryState, HookReport, IngestorState, JournalUsage, PlacementReport,
    RepeatCounts, SubscriptionReport,
};

/// Minimum time between two reports of refused requests to the cores. It keeps their work small in a flood.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Limit for log lines about refused requests, over all endpoints.
const LOG_LINES_PER_SECOND: u32 = 10;
const LOG_BURST: u32 = 100;

#[derive(Debug)]
pub(super) struct StatusTable {
    endpoints: Arc<dyn Endpoints>,
    clock: Arc<dyn Clock>,
    state: RwLock<StatusData>,
    log_limit: TokenBucket,
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct StatusData {
    by_ingestor: HashMap<IngestorUid, IngestorState>,
    /// Ingestors that hit their journal quota, and whether it was still full at the last poll. No event reports room.
    is_quota_full: HashMap<IngestorUid, bool>,
    /// For each Ingestor, its name for the log, and the requests that its endpoint has refused.
    refusals: HashMap<IngestorUid, (Arc<str>, RefusalLog)>,
    /// Refused requests whose path belongs to no endpoint.
    unrouted_refusals: RefusalLog,
    /// Number of handshakes that each Ingestor's endpoint has answered.
    handshakes: HashMap<IngestorUid, u64>,
    repeats: HashMap<IngestorUid, RepeatCounts>,
    /// Ingestors with refused requests, handshakes or repeats that the cores haven't been told about yet.
    with_new_counts: HashSet<IngestorUid>,
    last_report: Option<Instant>,
    forwards: ForwardFacts,
    histories: HashMap<IngestorUid, HistoryState>,
    hooks: HashMap<IngestorUid, HookReport>,
    journal_usages: HashMap<IngestorUid, JournalUsage>,
    placements: HashMap<IngestorUid, PlacementReport>,
    /// What the fan-out says of each subscriber, with the `status.endpoint` that it is about.
    subscriptions: HashMap<IngestorUid, (Arc<api::ingestor::Subscription>, SubscriptionReport)>,
    change_feed: Changes<IngestorUid>,
}

impl StatusData {
    /// Replaces the data for an Ingestor's status (`facts`), and marks it as changed for the cores that write the
    /// status. `None`: the Ingestor was deleted. `share_full` means that the Ingestor's journal quota is used up.
    fn put(&mut self, ingestor: IngestorUid, facts: Option<IngestorState>) {
        self.change_feed.note(&ingestor);
        self.is_quota_full.remove(&ingestor);
        self.forwards.unseen.remove(&ingestor);
        self.forwards.changed_entries.note(&ingestor);
        let Some(facts) = facts else {
            self.refusals.remove(&ingestor);
            self.handshakes.remove(&ingestor);
            self.repeats.remove(&ingestor);
            self.subscriptions.remove(&ingestor);
            self.with_new_counts.remove(&ingestor);
            self.by_ingestor.remove(&ingestor);
            return;
        };
        if facts.share_full {
            self.is_quota_full.insert(ingestor.clone(), true);
        }
        self.by_ingestor.insert(ingestor, facts);
    }

    /// Replaces or removes one kind of fact of some Ingestors. Returns whether that of a known one has changed.
    fn replace_some<T: PartialEq>(
        &mut self,
        field: fn(&mut Self) -> &mut HashMap<IngestorUid, T>,
        values: impl IntoIterator<Item = (IngestorUid, Option<T>)>,
    ) -> bool {
        let mut has_any = false;
        for (ingestor, value) in values {
            if field(self).get(&ingestor) == value.as_ref() {
                continue;
            }
            if self.by_ingestor.contains_key(&ingestor) {
                self.change_feed.note(&ingestor);
                has_any = true;
            }
            match value {
                Some(value) => field(self).insert(ingestor, value),
                None => field(self).remove(&ingestor),
            };
        }
        has_any
    }

    /// Marks the known Ingestors as changed whose values differ in the two maps. Returns whether there are any.
    fn note_differences<T: PartialEq>(
        &mut self,
        before: &HashMap<IngestorUid, T>,
        after: &HashMap<IngestorUid, T>,
    ) -> bool {
        let mut has_any = false;
        for ingestor in before.keys().chain(after.keys()) {
            if before.get(ingestor) != after.get(ingestor)
                && self.by_ingestor.contains_key(ingestor)
            {
                self.change_feed.note(ingestor);
                has_any = true;
            }
        }
        has_any
    }
}

impl StatusTable {
    pub(super) fn new(endpoints: Arc<dyn Endpoints>, clock: Arc<dyn Clock>) -> Self {
        Self {
            endpoints,
            clock,
            state: RwLock::default(),
            log_limit: TokenBucket::new(Quota::new(LOG_LINES_PER_SECOND, LOG_BURST)),
            changes: watch::Sender::new(0),
        }
    }

    /// Stores the data for Ingestors' statuses, and wakes the readers. `None`: the Ingestor was deleted.
    pub(super) fn update(&self, changed: Vec<(IngestorUid, Option<IngestorState>)>) {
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
    pub(super) fn set_quota_full(&self, ingestor: &IngestorUid, full: bool) {
        self.modify(ingestor, |facts| facts.share_full = full);
    }

    /// Records whether events are stored in only one region although the Ingestor wants two.
    pub(super) fn set_single_copy(&self, ingestor: &IngestorUid, single: bool) {
        self.modify(ingestor, |facts| facts.single = single);
    }

    /// Replaces what all Ingestors use of the journal. One that is left out uses little, and has lost nothing.
    pub(super) fn set_journal_usages(&self, usages: HashMap<IngestorUid, JournalUsage>) {
        self.replace(|state| &mut state.journal_usages, usages);
    }

    pub(super) fn set_placement_reports(&self, reports: HashMap<IngestorUid, PlacementReport>) {
        self.replace(|state| &mut state.placements, reports);
    }

    /// Replaces one kind of fact of all Ingestors, and wakes the readers if any has changed.
    fn replace<T: PartialEq>(
        &self,
        field: fn(&mut StatusData) -> &mut HashMap<IngestorUid, T>,
        values: HashMap<IngestorUid, T>,
    ) {
        let mut state = self.state.write();
        let before = std::mem::take(field(&mut state));
        let has_changed = state.note_differences(&before, &values);
        *field(&mut state) = values;
        drop(state);
        if has_changed {
            self.notify_change();
        }
    }

    /// Changes the facts for an Ingestor's status if the Ingestor is known, and wakes the readers.
    fn modify(&self, ingestor: &IngestorUid, change: impl FnOnce(&mut IngestorState)) {
        let mut state = self.state.write();
        if let Some(mut facts) = state.by_ingestor.get(ingestor).cloned() {
            change(&mut facts);
            state.put(ingestor.clone(), Some(facts));
        }
        drop(state);
        self.notify_change();
    }

    /// Counts a refused request for its Ingestor's status. `endpoint` has the Ingestor's UID and name, if the path has
    /// a route. Returns `None` if the request must not be logged, or else the number of similar refusals that were
    /// suppressed since the last log line.
    pub(super) fn record_refusal(
        &self,
        endpoint: Option<(&IngestorUid, &Arc<str>)>,
        refused: &RefusedRequest<'_>,
        uptime: Duration,
    ) -> Option<u64> {
        let may_log = || self.log_limit.take(uptime).is_ok();
        let mut state = self.state.write();
        let Some((ingestor, name)) = endpoint else {
            return state.unrouted_refusals.record(refused, uptime, may_log);
        };
        // An Ingestor that is gone must not be added: nobody would remove it again.
        if !state.by_ingestor.contains_key(ingestor) {
            return None;
        }
        if !state.with_new_counts.contains(ingestor) {
            state.with_new_counts.insert(ingestor.clone());
        }
        if !state.refusals.contains_key(ingestor) {
            let refusals = (Arc::clone(name), RefusalLog::default());
            state.refusals.insert(ingestor.clone(), refusals);
        }
        let (_, refusals) = state.refusals.get_mut(ingestor)?;
        refusals.record(refused, uptime, may_log)
    }

    /// Counts a request that was answered as a handshake. An event that looks like one would otherwise leave no trace.
    pub(super) fn record_handshake(&self, ingestor: &IngestorUid) {
        let mut state = self.state.write();
        if state.by_ingestor.contains_key(ingestor) {
            *state.handshakes.entry(ingestor.clone()).or_default() += 1;
            state.with_new_counts.insert(ingestor.clone());
        }
    }

    /// Counts a repeated delivery that was dropped. Its sender gets a success, so nothing else tells of it.
    pub(super) fn record_repeat(
        &self,
        ingestor: &IngestorUid,
        event_id: &str,
        has_other_body: bool,
    ) {
        let id = senders_id(event_id).chars().take(REPEAT_ID).collect();
        let mut state = self.state.write();
        if state.by_ingestor.contains_key(ingestor) {
            let repeats = state.repeats.entry(ingestor.clone()).or_default();
            repeats.count += 1;
            repeats.with_other_body += u64::from(has_other_body);
            repeats.last_id = id;
            repeats.last_at = Some(self.clock.now());
            state.with_new_counts.insert(ingestor.clone());
        }
    }

    /// Returns the endpoints that refused the most requests since the start: the Ingestor's name and UID, and the
    /// number of refused requests.
    pub(super) fn most_refused(&self, limit: usize) -> Vec<(Arc<str>, IngestorUid, u64)> {
        let mut ranking = Vec::new();
        for (uid, (name, refusals)) in &self.state.read().refusals {
            ranking.push((Reverse(refusals.count()), Arc::clone(name), uid.clone()));
        }
        ranking.sort_unstable();
        let top = ranking.into_iter().take(limit);
        top.map(|(Reverse(refused), name, uid)| (name, uid, refused))
            .collect()
    }

    /// Returns the Ingestors for which the journal keeps counts.
    pub(super) fn counted_ingestors(&self) -> impl Iterator<Item = IngestorUid> {
        self.endpoints.tallies().into_iter().map(|(uid, _)| uid)
    }

    /// Returns the number of events that the journal has ever accepted for an Ingestor.
    pub(super) fn accepted(&self, ingestor: &IngestorUid) -> u64 {
        self.endpoints.tally(ingestor).requests
    }

    /// Returns the refused requests about which a log line is due, each with the name of the Ingestor, if any.
    pub(super) fn take_unlogged(
        &self,
        now: Duration,
    ) -> Vec<(Option<Arc<str>>, SuppressedRefusals)> {
        let may_log = || self.log_limit.take(now).is_ok();
        let mut state = self.state.write();
        let unrouted = state
            .unrouted_refusals
            .take_unlogged(now, may_log)
            .into_iter();
        let mut lines: Vec<_> = unrouted.map(|unlogged| (None, unlogged)).collect();
        for (name, refusals) in state.refusals.values_mut() {
            for unlogged in refusals.take_unlogged(now, may_log) {
                lines.push((Some(Arc::clone(name)), unlogged));
            }
        }
        lines
    }

    /// Adds the Ingestors with new refusals or handshakes to the change feed, which cores read to update statuses. This
    /// happens at most once per [`REPORT_INTERVAL`].
    fn report_counts(&self) {
        let now = self.clock.instant();
        let mut state = self.state.write();
        let is_recent = |last| now.saturating_duration_since(last) < REPORT_INTERVAL;
        if state.with_new_counts.is_empty() || state.last_report.is_some_and(is_recent) {
            return;
        }
        state.last_report = Some(now);
        for ingestor in std::mem::take(&mut state.with_new_counts) {
            state.change_feed.note(&ingestor);
        }
    }

    /// Rechecks the journal quota of the Ingestors that have hit it. Those whose quota has room again, or is full
    /// again, are added to the change feed, so that cores update their statuses.
    fn refresh_quota_flags(&self) {
        // The journal is asked without the lock.
        let flags = self.state.read().is_quota_full.clone();
        for (uid, was_full) in flags {
            if self.is_quota_full(&uid) == was_full {
                continue;
            }
            let mut state = self.state.write();
            if let Some(is_full) = state.is_quota_full.get_mut(&uid) {
                *is_full = !was_full;
                state.change_feed.note(&uid);
            }
        }
    }

    /// Returns whether less than an eighth of the Ingestor's share of the journal is free. After a refused event, the
    /// status reports the share as full until this is false.
    fn is_quota_full(&self, ingestor: &IngestorUid) -> bool {
        let share = self.endpoints.share(ingestor);
        share.used > share.limit / 8 * 7
    }

    fn notify_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }
}

impl FactSource for StatusTable {
    /// Returns what this gateway reports for an Ingestor's status, with the current counts of refused requests.
    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState> {
        let state = self.state.read();
        let Some(mut facts) = state.by_ingestor.get(ingestor).cloned() else {
            return state.forwards.orphans_of(ingestor);
        };
        facts.journal_usage = state
            .journal_usages
            .get(ingestor)
            .copied()
            .unwrap_or_default();
        facts.placement = state.placements.get(ingestor).cloned().unwrap_or_default();
        let subscription = state.subscriptions.get(ingestor);
        if let Some((_, report)) =
            subscription.filter(|(source, _)| facts.endpoint == Some(source.as_endpoint()))
        {
            facts.subscription.clone_from(report);
        }
        facts.handshakes = state.handshakes.get(ingestor).copied().unwrap_or_default();
        facts.dropped_repeats = state.repeats.get(ingestor).cloned().unwrap_or_default();
        let refusals = state.refusals.get(ingestor);
        facts.refused_requests = refusals.map_or_else(Vec::new, |(_, log)| log.requests());
        state.forwards.fill_in(ingestor, &mut facts.destinations);
        if let (Some(history), Some(reported)) = (&mut facts.history, state.histories.get(ingestor))
        {
            history.clone_from(reported);
        }
        if let (Some(hook), Some(reported)) = (&mut facts.registration, state.hooks.get(ingestor)) {
            hook.clone_from(reported);
        }
        drop(state);
        // The stored flag says that the last event hit the journal quota. Space may have been freed since.
        facts.share_full = facts.share_full && self.is_quota_full(ingestor);
        Some(facts)
    }

    /// Returns what this gateway reports for the status of each Ingestor, such as its URL and its refused requests.
    fn all(&self) -> Vec<(IngestorUid, IngestorState)> {
        let state = self.state.read();
        let ingestors = state
            .by_ingestor
            .keys()
            .chain(state.forwards.destinations_with_orphans());
        let ingestors: Vec<_> = ingestors.cloned().collect();
        drop(state);
        let with_facts = |uid| self.facts(&uid).map(|facts| (uid, facts));
        ingestors.into_iter().filter_map(with_facts).collect()
    }

    /// Returns the next cursor, and the status data of the Ingestors that have changed since `cursor` (`None`:
    /// deleted). First adds changed journal quotas and new refusals to the change feed.
    fn since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<IngestorState>)>) {
        self.refresh_quota_flags();
        self.report_counts();
        let (cursor, since) = self.state.write().change_feed.since(cursor);
        let changed = since.map(|uid| {
            let facts = self.facts(&uid);
            (uid, facts)
        });
        (cursor, changed)
    }

    fn why_incomplete(&self) -> Option<&'static str> {
        let why = "the gateway is starting, and hasn't read the Ingestors yet. Try again, and check that it reaches the API server";
        (!self.state.read().forwards.are_ingestors_listed).then_some(why)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}
