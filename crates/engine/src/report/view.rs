//! Finds the Ingestors whose statuses this core may have to write, since something in them has changed or the core
//! has taken over their buckets (shards).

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
pub(super) struct View {
    holder: Option<Holder>,
    tenures: Arc<BTreeMap<Bucket, Tenure>>,
    /// The gateways' journals, each with how far this core has read the changes of event counts and endpoints.
    logs: Vec<(Arc<Log>, NewsCursor)>,
    /// True if this core has the event counts of every gateway, but for those unreachable for two minutes or more.
    whole: bool,
    /// Since when gateways accept events without a break, as far as this core knows; `None`: none does.
    served_since: Option<Instant>,
    /// How long each gateway has been unreachable, from 0 (less than 30 seconds) to 3 (five minutes or more).
    steps: Vec<(Option<LogId>, u8)>,
    ingestors: Cursor,
    /// Ingestors whose events are being processed. Their statuses are always checked, since nothing announces that
    /// an Observation couldn't be written.
    working: BTreeSet<IngestorUid>,
    backlog: Backlog,
}

/// Unfinished events in the owned buckets, by Ingestor.
#[derive(Debug, Default)]
struct Backlog {
    by_uid: HashMap<IngestorUid, u64>,
    sum: u64,
}

impl Backlog {
    fn set(&mut self, uid: &IngestorUid, events: u64) {
        let before = if events == 0 {
            self.by_uid.remove(uid)
        } else {
            self.by_uid.insert(uid.clone(), events)
        };
        self.sum = self.sum.saturating_sub(before.unwrap_or(0)) + events;
    }
}

impl View {
    /// Reads all changes since the last call. Returns the Ingestors whose status may have to change. If the changes
    /// are incomplete, this includes all of `known`, as some of these may have been deleted.
    pub(super) fn refresh<'a>(
        &mut self,
        shared: &Shared,
        now: Instant,
        known: impl Iterator<Item = &'a IngestorUid>,
    ) -> BTreeSet<IngestorUid> {
        let (holder, tenures) = shared.tenures();
        let (mut changed, mut all) = (BTreeSet::new(), self.holder != holder);
        let mut moved = BTreeSet::new();
        if !Arc::ptr_eq(&self.tenures, &tenures) {
            for (bucket, tenure) in &*tenures {
                if self.tenures.get(bucket) != Some(tenure) {
                    moved.insert(*bucket);
                }
            }
            let lost = self.tenures.keys().filter(|it| !tenures.contains_key(it));
            moved.extend(lost);
        }
        (self.holder, self.tenures) = (holder, tenures);

        all |= self.update_logs(shared.logs.all(), now);
        let steps = shared.logs.outage_stages(now);
        all |= self.steps != steps;
        self.steps = steps;
        let is_served = !shared.logs.is_unserved(now);
        self.served_since = self.served_since.or(Some(now)).filter(|_| is_served);
        let mut recount = all || !moved.is_empty();
        for (log, heard) in &mut self.logs {
            let news = log.standing.news(*heard);
            *heard = news.heard;
            match news.tallies {
                Since::All => (all, recount) = (true, true),
                Since::These(uids) => changed.extend(uids.into_iter().map(|(uid, _)| uid)),
            }
            match news.facts {
                Since::All => all = true,
                Since::These(uids) => changed.extend(uids.into_iter().map(|(uid, _)| uid)),
            }
        }
        if recount {
            self.count_all(shared, now);
        } else {
            for uid in &changed {
                self.recount(shared, uid, now);
            }
        }
        let (cursor, ingestors) = shared.ingestors.since(self.ingestors);
        self.ingestors = cursor;
        match ingestors {
            Since::All => {
                all = true;
                changed.extend(known.cloned());
            }
            Since::These(uids) => changed.extend(uids),
        }
        changed.extend(shared.sources.take_changed());
        let working = shared.slots.uids();
        changed.extend(std::mem::replace(&mut self.working, working));
        changed.extend(self.working.iter().cloned());
        if all {
            moved = self.tenures.keys().copied().collect();
        }
        changed.extend(shared.ingestors.of_buckets(&moved));
        changed
    }

    /// Updates the list of gateways' journals. Returns true if it has changed, or if a journal was reached for the
    /// first time.
    fn update_logs(&mut self, logs: Vec<Arc<Log>>, now: Instant) -> bool {
        let is_known = |log: &Arc<Log>| log.was_reached() || log.is_missing(now);
        let whole = logs.iter().all(is_known);
        let before = self.logs.iter().map(|(log, _)| Arc::as_ptr(log));
        let same = before.eq(logs.iter().map(Arc::as_ptr));
        if !same {
            let heard = |log| (log, NewsCursor::default());
            self.logs = logs.into_iter().map(heard).collect();
        }
        std::mem::replace(&mut self.whole, whole) != whole || !same
    }

    fn count_all(&mut self, shared: &Shared, now: Instant) {
        self.backlog = Backlog::default();
        let mut events: HashMap<IngestorUid, u64> = HashMap::new();
        for (uid, backlog) in shared.logs.backlogs(now) {
            if self.tenures.contains_key(&Bucket::of(&uid)) {
                *events.entry(uid).or_default() += backlog;
            }
        }
        for (uid, events) in events {
            self.backlog.set(&uid, events);
        }
    }

    fn recount(&mut self, shared: &Shared, uid: &IngestorUid, now: Instant) {
        if self.tenures.contains_key(&Bucket::of(uid)) {
            self.backlog.set(uid, shared.logs.backlog(uid, now));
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

    /// Returns whether this core has the event counts of every gateway, so that their sums are complete. It needs
    /// none of gateways that have been unreachable for two minutes or more.
    pub(super) const fn has_all_counts(&self) -> bool {
        self.whole
    }

    /// Returns how long gateways have accepted events without a break. `None`: this core may not know the last
    /// events of one of them.
    pub(super) fn served_for(&self, shared: &Shared, now: Instant) -> Option<Duration> {
        let since = self.served_since?;
        let is_known = self.whole && !shared.logs.is_any_lost(now);
        is_known.then(|| now.saturating_duration_since(since))
    }

    /// Returns the number of unfinished events in the owned buckets.
    pub(super) const fn backlog(&self) -> u64 {
        self.backlog.sum
    }

    /// Returns the number of unfinished events of one Ingestor.
    pub(super) fn backlog_of(&self, uid: &IngestorUid) -> u64 {
        self.backlog.by_uid.get(uid).copied().unwrap_or_default()
    }

    /// Returns the Ingestors whose events are being processed.
    pub(super) const fn working(&self) -> &BTreeSet<IngestorUid> {
        &self.working
    }
}
