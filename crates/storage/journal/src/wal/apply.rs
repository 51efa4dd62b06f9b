//! Applies entries to the journal's index once they are durable, and answers the callers that wait for them.

use super::{
    cache::CachedBatch,
    engine::Engine,
    entry::OutcomeSummary,
    format::EntryLocation,
    index::{DeadLetters, NewRecord, letter_links::IdHash},
    stage::{Effect, MovedEntry, StagedBatch, StagedEntry, State, filtered, send_reply},
};
use crate::{EventOutcome, SubscriptionError};
use base::{Epoch, Millis, letter_kind::LetterKind};

impl State {
    /// Adds newly durable events to their Ingestors' queues, and enforces the limits on idempotency keys.
    pub(super) fn apply_events(&mut self, entries: &[(EntryLocation, StagedEntry)]) {
        for (location, entry) in entries {
            if let Effect::Amended(amendment) = entry.effect {
                self.apply_amendment(amendment, *location);
            }
            if let Effect::Withheld {
                record,
                kind,
                failed_at,
                id_hash,
            } = &entry.effect
            {
                self.apply_withheld(record, *location, *kind, *failed_at, *id_hash);
            }
            let Effect::Event(record) = &entry.effect else {
                continue;
            };
            self.release_reserved_space(record, location.len);
            self.index.add_record(&NewRecord {
                location: *location,
                ..*record
            });
            if record.key.is_some() {
                self.index.evict_excess_keys(record.ingestor);
            }
            self.recent_events.push(record.position, record.ingestor);
            self.appended_events += 1;
            let is_current = |epoch| self.index.check_commit(record.ingestor, epoch).is_ok();
            if entry.filtered_under.is_some_and(is_current) {
                self.apply_outcome(record.ingestor, filtered(record.position));
            } else {
                self.mark_queue_ready(record.ingestor);
            }
        }
    }

    fn apply_withheld(
        &mut self,
        record: &NewRecord,
        location: EntryLocation,
        kind: LetterKind,
        failed_at: Millis,
        id_hash: IdHash,
    ) {
        self.release_reserved_space(record, location.len);
        let letters = DeadLetters {
            location,
            accepted_at: record.accepted_at,
            failed_at,
            ingestor: record.ingestor,
            id_hash,
            kind,
            replay_marks: vec![(0, false)],
            replay_of: record.origin.replayed_position(),
        };
        self.index.count_withheld(record.ingestor, record.origin);
        self.index.add_dead_letters(record.position, letters);
        self.index.make_room_among_letters(failed_at);
    }

    /// Marks an Ingestor's queue as having a new event, for each core that subscribes to it, or for the gateway.
    fn mark_queue_ready(&mut self, ingestor_id: u32) {
        let Some(ingestor) = self.index.ingestor(ingestor_id) else {
            return;
        };
        let subscriber_ids = match ingestor.owner {
            Some(_) => Some(&self.subscribers.forwarders),
            None => self.subscribers.by_bucket.get(&ingestor.bucket.0),
        };
        for id in subscriber_ids.into_iter().flatten() {
            let Some(subscriber) = self.subscribers.by_id.get_mut(id) else {
                continue;
            };
            subscriber.ready_ingestors.insert(ingestor_id);
            // Each subscriber is put on the wake list only once.
            if !std::mem::replace(&mut subscriber.is_wake_queued, true) {
                self.subscribers.to_wake.push(*id);
            }
        }
    }

    /// Wakes the subscribed cores whose queues got new events in this group commit.
    pub(super) fn wake_subscribers(&mut self) {
        for id in std::mem::take(&mut self.subscribers.to_wake) {
            if let Some(subscriber) = self.subscribers.by_id.get_mut(&id) {
                subscriber.is_wake_queued = false;
                subscriber.notify.notify_waiters();
            }
        }
    }

    /// Caches a just-written batch of events (`None`: the commit had none), because a core will soon fetch it. If that
    /// evicts an older batch, its buffer is kept for the next group commit.
    pub(super) fn cache_events(&mut self, batch: Option<CachedBatch>) {
        if let Some(evicted_buffer) = batch.and_then(|batch| self.cache.push(batch)) {
            self.spare_buffer = evicted_buffer;
        }
    }

    /// Applies durable control entries (all kinds but events) to the index, and answers their callers. Outcomes count
    /// only if their core's epoch is still current. A new dead letter starts as not replayed (`false`).
    pub(super) fn apply_control(&mut self, engine: &Engine, mut batch: StagedBatch, now: Millis) {
        for (location, entry) in batch.take_entries() {
            match entry.effect {
                Effect::Spec {
                    ingestor,
                    digest,
                    text,
                } => {
                    self.index.put_spec(ingestor, digest, text, location, now);
                    self.index.set_current_spec(ingestor, Some(digest), now);
                }
                Effect::Commit {
                    ingestor,
                    epoch,
                    outcomes,
                    reply,
                } => {
                    let result = self.check_epoch(ingestor, epoch);
                    self.unreserve_outcomes(&outcomes);
                    if result.is_ok() {
                        for outcome in outcomes {
                            self.apply_outcome(ingestor, outcome);
                        }
                    }
                    send_reply(reply, result);
                }
                Effect::DeadLetters {
                    ingestor,
                    epoch,
                    outcome,
                    replay_of,
                    id_hash,
                    accepted_at,
                    failed_at,
                    reply,
                } => {
                    let result = self.check_epoch(ingestor, epoch);
                    self.unreserve_letters(ingestor, &outcome, location.len);
                    if result.is_ok() {
                        let items = outcome.letters.iter().map(|letter| (letter.index, false));
                        let dead_letters = DeadLetters {
                            location,
                            accepted_at,
                            failed_at,
                            ingestor,
                            id_hash,
                            kind: LetterKind::of(&outcome.letters),
                            replay_marks: items.collect(),
                            replay_of,
                        };
                        let position = outcome.position.0;
                        if self.apply_outcome(ingestor, *outcome) {
                            self.index.add_dead_letters(position, dead_letters);
                        }
                    }
                    send_reply(reply, result);
                }
                Effect::Claim {
                    subscriber,
                    holder,
                    epoch,
                    buckets,
                    reply,
                } => self.apply_claim(subscriber, &holder, epoch, &buckets, reply),
                Effect::Deletion { ingestor } => self.index.mark_deleted(ingestor, now),
                Effect::Moved { from, kind } => self.apply_move(kind, from, location),
                Effect::Event(_) | Effect::Withheld { .. } | Effect::Amended(_) => {}
            }
        }
        self.index.make_room_among_letters(now);
        if self.index.backlog == 0 && engine.options.cache_bytes > 0 {
            self.cache.clear();
        }
    }

    /// Checks that the Ingestor's bucket is still held under `epoch`, and counts a refusal.
    fn check_epoch(&mut self, ingestor: u32, epoch: Epoch) -> Result<(), SubscriptionError> {
        let result = self.index.check_commit(ingestor, epoch);
        if result.is_err() {
            self.claim_stats.commits_refused += 1;
        }
        Ok(result?)
    }

    /// Records an event's outcome in the index and sends it to waiting callers. Returns false if it had one already.
    fn apply_outcome(&mut self, ingestor: u32, outcome: EventOutcome) -> bool {
        let summary = OutcomeSummary {
            position: outcome.position.0,
            kind: outcome.end,
            items: outcome.items,
        };
        let is_first_outcome = self.index.finish_record(ingestor, &summary);
        if is_first_outcome && !self.waiters.is_empty() {
            for (_, waiter) in self.waiters.remove(&summary.position).unwrap_or_default() {
                // The caller may have stopped waiting.
                drop(waiter.send(outcome.clone()));
            }
        }
        is_first_outcome
    }

    /// Records the new locations of the entries that were copied out of an old segment.
    pub(super) fn apply_copies(&mut self, mut copies: StagedBatch) {
        for (to, entry) in copies.take_entries() {
            if let Effect::Moved { from, kind } = entry.effect {
                self.apply_move(kind, from, to);
            }
        }
    }

    /// Updates an entry's location in the index, after compaction has copied the entry out of an old segment.
    fn apply_move(&mut self, kind: MovedEntry, from: EntryLocation, to: EntryLocation) {
        match kind {
            MovedEntry::Event { ingestor, position } => {
                self.index.move_record(ingestor, position, from, to);
            }
            MovedEntry::Key { position } => self.index.move_key(position, from, to),
            MovedEntry::DeadLetters { position } => {
                self.index.move_dead_letters(position, from, to);
            }
            MovedEntry::EmptiedLetters { position } => self.index.empty_dead_letters(position, to),
            MovedEntry::CancelledLetters {
                position,
                failed_at,
            } => {
                self.index.cancel_dead_letters(position, to, failed_at);
            }
            MovedEntry::Spec { digest } => self.index.move_spec(&digest, from, to),
        }
    }
}
