//! Decides which dead letters go for their age or for room, and shares the pool among namespaces (ADR 0094).
//!
//! A failed event stays, and counts towards its Ingestor's share. Dead letters that may give way lie in one pool.

use std::collections::BTreeMap;

use super::{FastMap, Index, letter_shelves::LetterAge, to_u64};
use crate::wal::options::Options;
use base::{Millis, letter_kind::LetterKind};

#[derive(Clone, Copy, Debug)]
pub(super) struct LetterLimits {
    pool_bytes: u64,
    share_bytes: u64,
    /// Live bytes from which the journal is about to refuse senders.
    crowded_bytes: u64,
    unhandled_age_ms: i64,
    pub(super) handled_age_ms: i64,
}

impl LetterLimits {
    pub(super) fn of(options: &Options) -> Self {
        let millis = |age: std::time::Duration| i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        Self {
            pool_bytes: options.letter_bytes,
            share_bytes: options.share_bytes,
            crowded_bytes: options.max_live_bytes() / 8 * 7,
            unhandled_age_ms: millis(options.letter_age),
            handled_age_ms: millis(options.handled_letter_age),
        }
    }
}

/// The unreplayed dead letters that one namespace has in the pool.
#[derive(Clone, Copy, Default)]
struct NamespaceUsage {
    owed_bytes: u64,
    evictable_bytes: u64,
    oldest_evictable: Option<LetterAge>,
}

impl Index {
    /// Returns the bytes that the failed events of an Ingestor or queue take from the share.
    pub(in crate::wal) fn failed_bytes(&self, queue: u32) -> u64 {
        self.shelves.bytes_of(queue, LetterKind::Failed)
    }

    /// Returns the durable bytes of the waiting and of the failed events in the share of an Ingestor or queue.
    pub(in crate::wal) fn waiting_and_failed_bytes(&self, queue: u32) -> (u64, u64) {
        let owner = self
            .ingestor(queue)
            .and_then(|it| it.owner)
            .unwrap_or(queue);
        let ids = self.forward_queues_of(owner).iter().chain([&owner]);
        let known = ids.clone().filter_map(|id| self.ingestor(*id));
        let waiting = known.map(|it| it.tally.backlog_bytes).sum();
        (waiting, ids.map(|id| self.failed_bytes(*id)).sum())
    }

    /// `None` stands for the Ingestors whose namespace the journal doesn't know.
    fn pool_usage_by_namespace(&self) -> BTreeMap<Option<&str>, NamespaceUsage> {
        let mut usages: BTreeMap<_, NamespaceUsage> = BTreeMap::new();
        for (queue, kind, shelf) in self.shelves.all().filter(|it| !it.1.is_in_share()) {
            let usage = usages.entry(self.tenants.tenant_of(queue)).or_default();
            if kind.is_owed() {
                usage.owed_bytes += shelf.bytes;
            } else {
                usage.evictable_bytes += shelf.bytes;
                let candidates = shelf.by_age.first().copied().into_iter();
                usage.oldest_evictable = candidates.chain(usage.oldest_evictable).min();
            }
        }
        usages
    }

    /// Returns whether a publisher may store a dead letter of `bytes` that it owes to subscribers. Its namespace gets
    /// half of what others leave, or one dead letter. Its own evictable ones count as room, and those of a namespace
    /// that has more. `pending` has the bytes of such dead letters that are being written, by queue.
    pub(in crate::wal) fn has_room_for_owed_letter(
        &self,
        queue_id: u32,
        bytes: u64,
        pending: &FastMap<u32, u64>,
    ) -> bool {
        let mut usages = self.pool_usage_by_namespace();
        for (id, bytes) in pending {
            let usage = usages.entry(self.tenants.tenant_of(*id)).or_default();
            usage.owed_bytes += bytes;
        }
        let own = usages.remove(&self.tenants.tenant_of(queue_id));
        let own = own.unwrap_or_default();
        let owed_bytes = own.owed_bytes + bytes;
        let own_bytes = owed_bytes + own.evictable_bytes;
        let kept = |other: &NamespaceUsage| other.owed_bytes + other.evictable_bytes.min(own_bytes);
        let used = owed_bytes + usages.values().map(kept).sum::<u64>();
        let free = self.letter_limits.pool_bytes.checked_sub(used);
        free.is_some_and(|free| own.owed_bytes == 0 || owed_bytes <= free)
    }

    /// Drops the dead letters that are too old.
    pub(super) fn expire_letters(&mut self, now: Millis) {
        let limits = self.letter_limits;
        let older_than = |age_ms: i64| ..(Millis(now.0.saturating_sub(age_ms)), 0);
        let retried = self
            .shelves
            .retried
            .range(older_than(limits.handled_age_ms));
        let mut old: Vec<_> = retried.map(|(_, position)| (*position, false)).collect();
        for (_, kind, shelf) in self.shelves.all() {
            let age_ms = if kind.lasts_a_week() {
                limits.handled_age_ms
            } else {
                limits.unhandled_age_ms
            };
            let letters = shelf.by_age.range(older_than(age_ms));
            old.extend(letters.map(|(_, position)| (*position, kind.is_unhandled())));
        }
        for (position, is_loss) in old {
            self.evict_letters(position, is_loss.then_some(now));
        }
    }

    /// Evicts dead letters that may give way, while they exceed their room, or would make senders be refused.
    pub(in crate::wal) fn make_room_among_letters(&mut self, now: Millis) {
        while (self.shelves.pool_bytes > self.letter_limits.pool_bytes || self.is_crowded())
            && let Some(position) = self.first_to_leave_pool()
        {
            let letters = self.dead_letters.get(&position);
            let is_loss = letters
                .is_some_and(|it| it.kind != LetterKind::Cancelled && it.unreplayed_count() > 0);
            self.evict_letters(position, is_loss.then_some(now));
        }
        if self.shelves.when_invalid_count == 0 {
            return;
        }
        let shelves = self.shelves.all();
        let invalid = shelves.filter(|(_, kind, _)| *kind == LetterKind::WhenInvalid);
        for queue in invalid.map(|(queue, ..)| queue).collect::<Vec<_>>() {
            while let Some((_, position)) = self.shelves.oldest(queue, LetterKind::WhenInvalid)
                && self.is_share_exceeded(queue)
            {
                self.evict_letters(position, Some(now));
            }
        }
    }

    /// Evicts a queue's oldest failed events, until `bytes` of its share are free, or none is left.
    pub(in crate::wal) fn drop_oldest_failed(&mut self, queue: u32, bytes: u64, now: Millis) {
        let bytes_left = self.failed_bytes(queue).saturating_sub(bytes);
        while self.failed_bytes(queue) > bytes_left
            && let Some((_, position)) = self.shelves.oldest(queue, LetterKind::Failed)
        {
            self.evict_letters(position, Some(now));
        }
    }

    const fn is_crowded(&self) -> bool {
        self.live_bytes > self.letter_limits.crowded_bytes
    }

    /// Returns the oldest that was retried, or else the oldest of the namespace that has most of the pool.
    fn first_to_leave_pool(&self) -> Option<u64> {
        let of_largest = || {
            let usages = self.pool_usage_by_namespace().into_values();
            let evictable = usages.filter(|usage| usage.oldest_evictable.is_some());
            let largest = evictable.max_by_key(|usage| usage.owed_bytes + usage.evictable_bytes);
            largest?.oldest_evictable
        };
        let (_, position) = self.shelves.retried.first().copied().or_else(of_largest)?;
        Some(position)
    }

    /// Returns whether all events of a queue's Ingestor exceed its share, or those of its namespace their part of a
    /// crowded journal.
    fn is_share_exceeded(&self, queue: u32) -> bool {
        let bytes_of = |id: &u32| {
            let waiting = self.ingestor(*id).map_or(0, |it| it.tally.backlog_bytes);
            waiting + self.failed_bytes(*id) + self.shelves.bytes_of(*id, LetterKind::WhenInvalid)
        };
        let owner = self
            .ingestor(queue)
            .and_then(|it| it.owner)
            .unwrap_or(queue);
        let of_ingestor = self.forward_queues_of(owner).iter().chain([&owner]);
        let of_namespace = self.tenants.in_same_tenant(queue).iter();
        let fair_part = self.letter_limits.crowded_bytes / to_u64(self.tenants.len().max(1));
        of_ingestor.map(bytes_of).sum::<u64>() > self.letter_limits.share_bytes
            || self.is_crowded() && of_namespace.map(bytes_of).sum::<u64>() > fair_part
    }

    /// With `lost_at`, the event counts as dropped.
    fn evict_letters(&mut self, position: u64, lost_at: Option<Millis>) {
        if let Some(now) = lost_at {
            self.note_eviction(position, now);
        }
        if let Some(letters) = self.dead_letters.get(&position) {
            self.letters_evicted += to_u64(letters.replay_marks.len());
        }
        self.drop_dead_letters(position);
    }
}
