//! Finds the Ingestors whose statuses may have to be written: they have changed, or this core has taken them over.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::select_all;
use tokio::sync::watch;

use crate::{
    log::GatewayJournal,
    owned::BucketOwnership,
    shared::Shared,
    status::{await_all_journals, merge_current_facts},
};
use base::{Bucket, Epoch, Holder, IngestorUid, LogId};
use controllers::Gateway as _;
use journal::changes::{ChangeSet, Cursor};
use reports::{NewsCursor, facts::IngestorState};

#[derive(Debug, Default)]
pub(super) struct ChangeTracker {
    holder: Option<Holder>,
    owned: Arc<BTreeMap<Bucket, BucketOwnership>>,
    /// The gateways' journals, each with how far this core has read the changes of event counts and endpoints.
    journals: Vec<(Arc<GatewayJournal>, NewsCursor)>,
    has_all_counts: bool,
    /// Since when gateways accept events without a break, as far as this core knows; `None`: none does.
    available_since: Option<Instant>,
    /// A change of these affects the status of every Ingestor.
    outage_stages: Vec<(Option<LogId>, u8)>,
    ingestor_cursor: Cursor,
    /// Ingestors whose queues run. Their statuses are always checked, since nothing announces a failed write.
    active_uids: BTreeSet<IngestorUid>,
    /// Number of unfinished events of each owned Ingestor that has any.
    backlogs: HashMap<IngestorUid, u64>,
}

impl ChangeTracker {
    /// Returns the Ingestors whose status must be checked, by what has changed since the last call. A change feed gives
    /// `Since::These` with the changed Ingestors, or `Since::All` if any may have changed. In that case the caller's
    /// `tracked` Ingestors are returned too, since they may have been deleted.
    pub(super) fn refresh<'a>(
        &mut self,
        shared: &Shared,
        now: Instant,
        tracked: impl Iterator<Item = &'a IngestorUid>,
    ) -> BTreeSet<IngestorUid> {
        let (holder, owned_buckets) = {
            let mut owned = shared.owned.lock();
            (owned.holder().cloned(), owned.writable_buckets())
        };
        let (mut changed, mut is_all_stale) = (BTreeSet::new(), self.holder != holder);
        let mut stale_buckets = BTreeSet::new();
        if !Arc::ptr_eq(&self.owned, &owned_buckets) && self.owned != owned_buckets {
            let differs = |bucket: &&Bucket| self.owned.get(bucket) != owned_buckets.get(bucket);
            stale_buckets.extend(
                self.owned
                    .keys()
                    .chain(owned_buckets.keys())
                    .filter(differs),
            );
        }
        (self.holder, self.owned) = (holder, owned_buckets);

        is_all_stale |= self.update_journals(shared.journals.all(), now);
        for journal in self.journals() {
            journal.check_connection(now);
        }
        let stages = shared.journals.outage_stages(now);
        is_all_stale |= self.outage_stages != stages;
        self.outage_stages = stages;
        let is_available = !shared.journals.are_all_unreachable(now);
        self.available_since = self.available_since.or(Some(now)).filter(|_| is_available);
        let mut must_recount = is_all_stale || !stale_buckets.is_empty();
        for (journal, change_cursor) in &mut self.journals {
            let updates = journal.states.news(*change_cursor);
            *change_cursor = updates.heard;
            match updates.tallies {
                ChangeSet::All => (is_all_stale, must_recount) = (true, true),
                ChangeSet::These(uids) => changed.extend(uids.into_iter().map(|(uid, _)| uid)),
            }
            match updates.facts {
                ChangeSet::All => is_all_stale = true,
                ChangeSet::These(uids) => changed.extend(uids.into_iter().map(|(uid, _)| uid)),
            }
        }
        if must_recount {
            self.recount_backlogs(shared, now);
        } else {
            for uid in &changed {
                self.recount_backlog(shared, uid, now);
            }
        }
        let (cursor, ingestors) = shared.ingestors.since(self.ingestor_cursor);
        self.ingestor_cursor = cursor;
        match ingestors {
            ChangeSet::All => {
                is_all_stale = true;
                changed.extend(tracked.cloned());
            }
            ChangeSet::These(uids) => changed.extend(uids),
        }
        changed.extend(shared.sources.take_changed());
        changed.extend(shared.presence.take_changed());
        changed.extend(shared.refused_states.take_changed());
        let active = shared.running_queues.uids();
        changed.extend(std::mem::replace(&mut self.active_uids, active));
        changed.extend(self.active_uids.iter().cloned());
        if is_all_stale {
            stale_buckets = self.owned.keys().copied().collect();
        }
        changed.extend(shared.ingestors.of_buckets(&stale_buckets));
        changed
    }

    /// Updates the list of journals. Returns whether it has changed, or whether `has_all_counts` has: every journal has
    /// reported its event counts, or has been unreachable for so long (missing) that nobody waits for them.
    fn update_journals(&mut self, journals: Vec<Arc<GatewayJournal>>, now: Instant) -> bool {
        let is_known =
            |journal: &Arc<GatewayJournal>| journal.has_answered() || journal.is_missing(now);
        let has_all_counts = journals.iter().all(is_known);
        let before = self
            .journals
            .iter()
            .map(|(journal, _)| Arc::as_ptr(journal));
        let is_same_list = before.eq(journals.iter().map(Arc::as_ptr));
        if !is_same_list {
            let with_new_cursor = |journal| (journal, NewsCursor::default());
            self.journals = journals.into_iter().map(with_new_cursor).collect();
        }
        let had_all_counts = std::mem::replace(&mut self.has_all_counts, has_all_counts);
        had_all_counts != has_all_counts || !is_same_list
    }

    /// Recomputes the backlog of every Ingestor in the owned buckets.
    fn recount_backlogs(&mut self, shared: &Shared, now: Instant) {
        self.backlogs.clear();
        for (uid, backlog) in shared.journals.backlogs(now) {
            if self.owned.contains_key(&Bucket::of(&uid)) {
                *self.backlogs.entry(uid).or_default() += backlog;
            }
        }
    }

    /// Recomputes one Ingestor's backlog, if this core owns its bucket.
    fn recount_backlog(&mut self, shared: &Shared, uid: &IngestorUid, now: Instant) {
        if self.owned.contains_key(&Bucket::of(uid)) {
            match shared.journals.backlog(uid, now) {
                0 => self.backlogs.remove(uid),
                events => self.backlogs.insert(uid.clone(), events),
            };
        }
    }

    pub(super) const fn holder(&self) -> Option<&Holder> {
        self.holder.as_ref()
    }

    /// Returns the epoch under which this core may write the statuses of the bucket's Ingestors.
    pub(super) fn epoch(&self, bucket: Bucket) -> Option<Epoch> {
        self.owned.get(&bucket).map(|ownership| ownership.epoch)
    }

    pub(super) fn journals(&self) -> impl Iterator<Item = &Arc<GatewayJournal>> {
        self.journals.iter().map(|(journal, _)| journal)
    }

    pub(super) fn merged_facts(&self, uid: &IngestorUid, now: Instant) -> Option<IngestorState> {
        let facts = self
            .journals()
            .filter_map(|it| Some((it.current_facts(uid)?, it.outage(now))));
        let mut merged = merge_current_facts(facts)?;
        let answering = self.journals().filter(|it| it.outage(now).is_none());
        await_all_journals(&mut merged, answering.map(|it| it.current_facts(uid)));
        Some(merged)
    }

    /// Returns the name of each journal that takes new events, with its report about an Ingestor.
    pub(super) fn accepting(
        &self,
        uid: &IngestorUid,
        now: Instant,
    ) -> impl Iterator<Item = (Arc<str>, IngestorState)> {
        self.journals()
            .filter(move |it| it.outage(now).is_none() && !it.role().refuses_events())
            .filter_map(|it| Some((it.gateway_name(), it.current_facts(uid)?)))
    }

    /// Returns whether this core has the event counts of every gateway, except those that count as missing.
    pub(super) const fn has_all_counts(&self) -> bool {
        self.has_all_counts
    }

    /// Returns for how long senders could always reach at least one gateway. Returns `None` if they can't now, or if a
    /// gateway may have events that this core hasn't heard of.
    pub(super) fn gateways_available_for(&self, shared: &Shared, now: Instant) -> Option<Duration> {
        let since = self.available_since?;
        let is_known = self.has_all_counts && !shared.journals.has_recent_outage(now);
        is_known.then(|| now.saturating_duration_since(since))
    }

    /// Returns the number of unfinished events in the owned buckets.
    pub(super) fn backlog(&self) -> u64 {
        self.backlogs.values().sum()
    }

    pub(super) fn backlog_of(&self, uid: &IngestorUid) -> u64 {
        self.backlogs.get(uid).copied().unwrap_or_default()
    }

    pub(super) const fn active_uids(&self) -> &BTreeSet<IngestorUid> {
        &self.active_uids
    }
}

/// Waits until one of the receivers reports a change; for ever if there is no receiver.
pub(super) async fn any_changed(receivers: &mut [watch::Receiver<u64>]) {
    if receivers.is_empty() {
        return std::future::pending().await;
    }
    let changes = receivers.iter_mut().map(watch::Receiver::changed);
    drop(select_all(changes.map(Box::pin)).await);
}
