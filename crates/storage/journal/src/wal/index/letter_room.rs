//! Shares the room for dead letters among namespaces.
//!
//! A forward queue can keep an event for which there is no room, so it asks first, and its dead letters are never
//! evicted. A core's dead letters must be stored, and evict those of the namespace that has most of them.

use std::collections::{BTreeMap, BTreeSet};

use super::{DeadLetters, FastMap, Index, to_u64};
use base::{Millis, letter_kind::LetterKind};

/// Time of the failure and position of an event with dead letters. The oldest sorts first.
pub(super) type LetterAge = (Millis, u64);

/// The events with dead letters, apart by whether they were replayed.
#[derive(Debug, Default)]
pub(super) struct LetterRoom {
    replayed: BTreeSet<LetterAge>,
    /// By the id of the Ingestor or forward queue. None is empty.
    pub(super) unreplayed: BTreeMap<u32, UnreplayedLetters>,
}

#[derive(Debug, Default)]
pub(super) struct UnreplayedLetters {
    bytes: u64,
    pub(super) by_age: BTreeSet<LetterAge>,
    pub(super) failed: u64,
    pub(super) expired: u64,
    /// The latest time of any that was added and wasn't cancelled. It stays when that one goes.
    pub(super) last_given_up_at: Option<Millis>,
}

/// The unreplayed dead letters of one namespace.
#[derive(Clone, Copy, Default)]
struct NamespaceUsage {
    forwarded_bytes: u64,
    evictable_bytes: u64,
    oldest_evictable: Option<LetterAge>,
}

impl LetterRoom {
    pub(super) fn add(&mut self, position: u64, letters: &DeadLetters) {
        let age = (letters.failed_at, position);
        if letters.unreplayed_count() == 0 {
            self.replayed.insert(age);
            return;
        }
        let unreplayed = self.unreplayed.entry(letters.ingestor).or_default();
        unreplayed.bytes += u64::from(letters.location.len);
        unreplayed.by_age.insert(age);
        unreplayed.failed += u64::from(letters.kind == LetterKind::Failed);
        unreplayed.expired += u64::from(letters.kind == LetterKind::Expired);
        if letters.kind != LetterKind::Cancelled {
            unreplayed.last_given_up_at = unreplayed.last_given_up_at.max(Some(letters.failed_at));
        }
    }

    pub(super) fn remove(&mut self, position: u64, letters: &DeadLetters) {
        let age = (letters.failed_at, position);
        self.replayed.remove(&age);
        if let Some(unreplayed) = self.unreplayed.get_mut(&letters.ingestor)
            && unreplayed.by_age.remove(&age)
        {
            unreplayed.bytes -= u64::from(letters.location.len);
            unreplayed.failed -= u64::from(letters.kind == LetterKind::Failed);
            unreplayed.expired -= u64::from(letters.kind == LetterKind::Expired);
            if unreplayed.by_age.is_empty() {
                self.unreplayed.remove(&letters.ingestor);
            }
        }
    }
}

impl Index {
    /// `None` stands for the Ingestors whose namespace the journal doesn't know.
    fn letter_usage_by_namespace(&self) -> BTreeMap<Option<&str>, NamespaceUsage> {
        let mut usages: BTreeMap<_, NamespaceUsage> = BTreeMap::new();
        for (id, letters) in &self.letter_room.unreplayed {
            let usage = usages.entry(self.tenants.tenant_of(*id)).or_default();
            if self.ingestor(*id).is_some_and(|it| it.owner.is_some()) {
                usage.forwarded_bytes += letters.bytes;
            } else {
                usage.evictable_bytes += letters.bytes;
                let candidates = letters.by_age.first().copied().into_iter();
                usage.oldest_evictable = candidates.chain(usage.oldest_evictable).min();
            }
        }
        usages
    }

    /// Returns whether a forward queue may store a dead letter of `bytes`. Its namespace gets half of what others
    /// leave, or one dead letter. Its own evictable ones count as room, and those of a namespace that has more.
    /// `pending` has the bytes of the dead letters that are being written, by queue.
    pub(in crate::wal) fn has_room_for_letter(
        &self,
        queue_id: u32,
        bytes: u64,
        pending: &FastMap<u32, u64>,
    ) -> bool {
        let mut usages = self.letter_usage_by_namespace();
        for (id, bytes) in pending {
            let usage = usages.entry(self.tenants.tenant_of(*id)).or_default();
            usage.forwarded_bytes += bytes;
        }
        let own = usages.remove(&self.tenants.tenant_of(queue_id));
        let own = own.unwrap_or_default();
        let forwarded_bytes = own.forwarded_bytes + bytes;
        let own_bytes = forwarded_bytes + own.evictable_bytes;
        let kept =
            |other: &NamespaceUsage| other.forwarded_bytes + other.evictable_bytes.min(own_bytes);
        let used = forwarded_bytes + usages.values().map(kept).sum::<u64>();
        let free = self.letter_bytes_limit.checked_sub(used);
        free.is_some_and(|free| own.forwarded_bytes == 0 || forwarded_bytes <= free)
    }

    /// Drops the dead letters that are too old, and evicts others while all together are too large.
    pub(in crate::wal) fn evict_excess_letters(&mut self, now: Millis) {
        while let Some((failed_at, position)) = self.dead_letters_by_age.first().copied()
            && now.0.saturating_sub(failed_at.0) > self.letter_age_ms
        {
            self.evict_letters(position);
        }
        while self.dead_letter_bytes > self.letter_bytes_limit {
            if let Some((_, position)) = self.letter_room.replayed.first().copied() {
                self.evict_letters(position);
                continue;
            }
            let usages = self.letter_usage_by_namespace().into_values();
            let evictable = usages.filter(|usage| usage.oldest_evictable.is_some());
            let largest =
                evictable.max_by_key(|usage| usage.forwarded_bytes + usage.evictable_bytes);
            // Only a lowered limit leaves too many of forwarded events. They stay until they are too old.
            let Some((_, position)) = largest.and_then(|usage| usage.oldest_evictable) else {
                return;
            };
            self.note_eviction(position, now);
            self.evict_letters(position);
        }
    }

    fn evict_letters(&mut self, position: u64) {
        if let Some(letters) = self.dead_letters.get(&position) {
            self.letters_evicted += to_u64(letters.replay_marks.len());
        }
        self.drop_dead_letters(position);
    }
}
