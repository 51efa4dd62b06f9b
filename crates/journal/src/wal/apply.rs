//! Applies entries to the journal's index once they are durable, and answers the callers that wait for them.

use super::{
    cache::Chunk,
    engine::Engine,
    entry::PlainEnd,
    format::EntryLocation,
    index::{Letters, NewRecord},
    stage::{Effect, Moved, Op, Staged, StagedBatch, State, send_reply},
};
use crate::{Ended, SubscriptionError};
use base::{Epoch, Millis};

impl State {
    /// Adds events that have become durable to their Ingestors' queues.
    pub(super) fn apply_events(&mut self, ops: &[(EntryLocation, Op)]) {
        for (location, op) in ops {
            let Effect::Event(record) = &op.effect else {
                continue;
            };
            self.release_reservation(record, location.len);
            self.index.add_record(&NewRecord {
                location: *location,
                ..*record
            });
            if record.key.is_some() {
                self.index.evict_excess_keys(record.ingestor);
            }
            self.recent_events.push(record.position, record.ingestor);
            self.appended += 1;
            self.mark_queue_dirty(record.ingestor);
        }
    }

    /// Marks an Ingestor's queue as having a new event, for each core that subscribes to it.
    fn mark_queue_dirty(&mut self, number: u32) {
        let Some(ingestor) = self.index.ingestor(number) else {
            return;
        };
        let Some(ids) = self.subscribers.by_bucket.get(&ingestor.bucket.0) else {
            return;
        };
        for id in ids {
            let Some(subscriber) = self.subscribers.by_id.get_mut(id) else {
                continue;
            };
            subscriber.dirty_queues.insert(number);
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

    /// Caches the events that were just written, because a core will soon fetch them.
    pub(super) fn cache_events(&mut self, chunk: Option<Chunk>) {
        if let Some(buffer) = chunk.and_then(|chunk| self.cache.push(chunk)) {
            self.spare_buffer = buffer;
        }
    }

    /// Applies a batch of durable control entries (all kinds but events) to the index, and answers their callers.
    pub(super) fn apply_control(&mut self, engine: &Engine, mut batch: StagedBatch, now: Millis) {
        for (location, op) in batch.take_ops() {
            match op.effect {
                Effect::Spec {
                    ingestor,
                    digest,
                    text,
                } => {
                    self.index.put_spec(ingestor, digest, text, location, now);
                    self.index.set_in_force(ingestor, Some(digest), now);
                }
                Effect::Commit {
                    ingestor,
                    epoch,
                    ends,
                    reply,
                } => {
                    let result = self.check_commit(ingestor, epoch);
                    self.release_ends(&ends);
                    if result.is_ok() {
                        for ended in ends {
                            self.apply_end(ingestor, ended);
                        }
                    }
                    send_reply(reply, result);
                }
                Effect::Letter {
                    ingestor,
                    epoch,
                    ended,
                    replay_of,
                    failed_at,
                    reply,
                } => {
                    let result = self.check_commit(ingestor, epoch);
                    self.release_ends([ended.as_ref()]);
                    if result.is_ok() {
                        let items = ended.letters.iter().map(|letter| (letter.index, false));
                        let letters = Letters {
                            location,
                            failed_at,
                            ingestor,
                            items: items.collect(),
                            replay_of,
                        };
                        let position = ended.position.0;
                        if self.apply_end(ingestor, *ended) {
                            self.index.add_letters(position, letters);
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
                Effect::Forget { ingestor } => self.index.forget(ingestor, now),
                Effect::Moved { from, kind } => self.apply_move(kind, from, location),
                Effect::Event(_) => {}
            }
        }
        self.index.evict_excess_letters(now);
        if self.index.backlog == 0 && engine.options.cache_bytes > 0 {
            self.cache.clear();
        }
    }

    /// Checks that the Ingestor's bucket is still held under `epoch`, and counts a refusal.
    fn check_commit(&mut self, ingestor: u32, epoch: Epoch) -> Result<(), SubscriptionError> {
        let result = self.index.check_commit(ingestor, epoch);
        if result.is_err() {
            self.claim_stats.commits_refused += 1;
        }
        Ok(result?)
    }

    /// Records an event's outcome in the index and sends it to waiting callers. Returns false if the event had an
    /// outcome already.
    fn apply_end(&mut self, ingestor: u32, ended: Ended) -> bool {
        let plain = PlainEnd {
            position: ended.position.0,
            end: ended.end,
            items: ended.items,
        };
        let is_first_end = self.index.end_record(ingestor, &plain);
        if is_first_end && !self.waiters.is_empty() {
            for (_, waiter) in self.waiters.remove(&plain.position).unwrap_or_default() {
                // The caller may have stopped waiting.
                drop(waiter.send(ended.clone()));
            }
        }
        is_first_end
    }

    /// Records the new locations of the entries that were copied out of an old segment.
    pub(super) fn apply_carried(&mut self, mut carried: Staged) {
        for (to, op) in carried.control.take_ops() {
            if let Effect::Moved { from, kind } = op.effect {
                self.apply_move(kind, from, to);
            }
        }
    }

    /// Updates the location of an entry in the index, after trimming has copied it out of an old segment.
    fn apply_move(&mut self, kind: Moved, from: EntryLocation, to: EntryLocation) {
        match kind {
            Moved::Record { ingestor, position } => {
                self.index.move_record(ingestor, position, from, to);
            }
            Moved::Key { position } => self.index.move_key(position, from, to),
            Moved::Letter { position } => self.index.move_letter(position, from, to),
            Moved::Spec { digest } => self.index.move_spec(&digest, from, to),
        }
    }
}
