//! Finds the Ingestors whose statuses may have to be written: they have changed, or this core has taken them over.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{log::Log, owned::Tenure, shared::Shared};
use base::{Bucket, Epoch, Holder, IngestorUid, LogId};
use journal::{
    NewsCursor,
    changes::{Cursor, Since},
};

#[derive(Debug, Default)]
pub(super) struct ChangeTracker {
    holder: Option<Holder>,
    tenures: Arc<BTreeMap<Bucket, Tenure>>,
    /// The gateways' journals, each with how far this core has read the changes of event counts and endpoints.
    logs: Vec<(Arc<Log>, NewsCursor)>,
    has_all_counts: bool,
    /// Since when gateways accept events without a break, as far as this core knows; `None`: none does.
    served_since: Option<Instant>,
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
        let (holder, tenures) = {
            let mut owned = shared.owned.lock();
            (owned.holder().cloned(), owned.tenures())
        };
        let (mut changed, mut is_all_stale) = (BTreeSet::new(), self.holder != holder);
        let mut stale_buckets = BTreeSet::new();
        if !Arc::ptr_eq(&self.tenures, &tenures) {
            let differs = |bucket: &&Bucket| self.tenures.get(bucket) != tenures.get(bucket);
            stale_buckets.extend(self.tenures.keys().chain(tenures.keys()).filter(differs));
        }
        (self.holder, self.tenures) = (holder, tenures);

        is_all_stale |= self.update_logs(shared.logs.all(), now);
        let stages = shared.logs.outage_stages(now);
        is_all_stale |= self.outage_stages != stages;
        self.outage_stages = stages;
        let is_served = !shared.logs.are_all_unreachable(now);
        self.served_since = self.served_since.or(Some(now)).filter(|_| is_served);
        let mut must_recount = is_all_stale || !stale_buckets.is_empty();
        for (log, news_cursor) in &mut self.logs {
            let news = log.states.news(*news_cursor);
            *news_cursor = news.heard;
            match news.tallies {
                Since::All => (is_all_stale, must_recount) = (true, true),
                Since::These(uids) => changed.extend(uids.into_iter().map(|(uid, _)| uid)),
            }
            match news.facts {
                Since::All => is_all_stale = true,
                Since::These(uids) => changed.extend(uids.into_iter().map(|(uid, _)| uid)),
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
            Since::All => {
                is_all_stale = true;
                changed.extend(tracked.cloned());
            }
            Since::These(uids) => changed.extend(uids),
        }
        changed.extend(shared.sources.take_changed());
        let active = shared.running_queues.uids();
        changed.extend(std::mem::replace(&mut self.active_uids, active));
        changed.extend(self.active_uids.iter().cloned());
        if is_all_stale {
            stale_buckets = self.tenures.keys().copied().collect();
        }
        changed.extend(shared.ingestors.of_buckets(&stale_buckets));
        changed
    }

    /// Updates the list of journals. Returns whether it has changed, or whether `has_all_counts` has: every journal has
    /// reported its event counts, or has been unreachable for so long (missing) that nobody waits for them.
    fn update_logs(&mut self, logs: Vec<Arc<Log>>, now: Instant) -> bool {
        let is_known = |log: &Arc<Log>| log.has_answered() || log.is_missing(now);
        let has_all_counts = logs.iter().all(is_known);
        let before = self.logs.iter().map(|(log, _)| Arc::as_ptr(log));
        let is_same_list = before.eq(logs.iter().map(Arc::as_ptr));
        if !is_same_list {
            let with_new_cursor = |log| (log, NewsCursor::default());
            self.logs = logs.into_iter().map(with_new_cursor).collect();
        }
        let had_all_counts = std::mem::replace(&mut self.has_all_counts, has_all_counts);
        had_all_counts != has_all_counts || !is_same_list
    }

    /// Recomputes the backlog of every Ingestor in the owned buckets.
    fn recount_backlogs(&mut self, shared: &Shared, now: Instant) {
        self.backlogs.clear();
        for (uid, backlog) in shared.logs.backlogs(now) {
            if self.tenures.contains_key(&Bucket::of(&uid)) {
                *self.backlogs.entry(uid).or_default() += backlog;
            }
        }
    }

    /// Recomputes one Ingestor's backlog, if this core owns its bucket.
    fn recount_backlog(&mut self, shared: &Shared, uid: &IngestorUid, now: Instant) {
        if self.tenures.contains_key(&Bucket::of(uid)) {
            match shared.logs.backlog(uid, now) {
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
        self.tenures.get(&bucket).map(|tenure| tenure.epoch)
    }

    pub(super) fn logs(&self) -> impl Iterator<Item = &Arc<Log>> {
        self.logs.iter().map(|(log, _)| log)
    }

    /// Returns whether this core has the event counts of every gateway, except those that count as missing.
    pub(super) const fn has_all_counts(&self) -> bool {
        self.has_all_counts
    }

    /// Returns for how long senders could always reach at least one gateway. Returns `None` if they can't now, or if a
    /// gateway may have events that this core hasn't heard of.
    pub(super) fn served_for(&self, shared: &Shared, now: Instant) -> Option<Duration> {
        let since = self.served_since?;
        let is_known = self.has_all_counts && !shared.logs.has_recent_outage(now);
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
