//! Moves one Ingestor's events from its queue in the journal into the history's files, and its attempts after them.

use std::{sync::Arc, time::Duration};

use tracing::debug;

use crate::{
    History,
    store::{Batch, Store},
};
use base::{HISTORY_QUEUE, IngestorUid, Position, QueueId, locks::FairLock, pool::FairPool};
use journal::{RawEvent, SubscriptionError, Tally, forward::QueuedCopy, wal::COMMIT_SHARE_BYTES};

/// Size from which an event was a large write of the journal, together with one more copy. It takes a turn here too, or
/// a small event would wait for it and for the next large body.
const LARGE_COPY_BYTES: usize = COMMIT_SHARE_BYTES / 2;

/// Size of a chunk up to which its mark waits for a commit that happens anyway.
const MAX_DEFERRED_BYTES: usize = 256 * 1_024;

/// Age up to which events wait in the journal while the disk is full. It is short, since the journal can't
/// delete their files meanwhile, and may need that space to take events again.
const MAX_WAIT_FOR_DISK: Duration = Duration::from_mins(1);

/// The limits that all transfers of one history share.
#[derive(Debug)]
pub(super) struct TransferLimits {
    /// Bytes that are in the files, and not yet committed. With a store they are uploaded with the journal's commit, so
    /// a namespace gets about the share that it has there.
    uncommitted_bytes: FairPool,
    /// Held while a batch is read and written, so that only one is in memory. Nobody waits for a commit with it.
    writing: FairLock,
}

impl Default for TransferLimits {
    fn default() -> Self {
        Self {
            uncommitted_bytes: FairPool::new(to_u32(3 * COMMIT_SHARE_BYTES)),
            writing: FairLock::default(),
        }
    }
}

fn to_u32(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// Why a transfer leaves events in the journal.
enum Interruption {
    DiskIsFull,
    Journal(SubscriptionError),
}

impl From<SubscriptionError> for Interruption {
    fn from(error: SubscriptionError) -> Self {
        Self::Journal(error)
    }
}

pub(super) struct Transfer<'a> {
    pub(super) history: &'a History,
    pub(super) uid: IngestorUid,
    /// The Ingestor's namespace. `None`: it keeps no history, so its events are only taken out of the queue.
    pub(super) kept_in: Option<String>,
    /// Counts of its queue. Later events are left to the next transfer.
    pub(super) tally: Tally,
    pub(super) attempts: Option<Arc<[u8]>>,
    /// Time for which its last mark may wait to share a commit.
    pub(super) deferral: Duration,
}

impl Transfer<'_> {
    /// Returns the Ingestor.
    pub(super) async fn run(mut self) -> IngestorUid {
        match self.empty_queue().await {
            Ok(()) => self.store_attempts().await,
            // The attempts wait with their events.
            Err(Interruption::DiskIsFull) => {}
            Err(Interruption::Journal(error)) => {
                // The journal reports its own failures, and the events wait in it.
                debug!(ingestor = %self.uid, %error, "events for the history can't be taken from the journal");
                self.store_attempts().await;
            }
        }
        self.history.recorder.progress.send_modify(|it| {
            it.written.remove(&self.uid);
        });
        self.uid
    }

    /// Takes the events out of the queue, whether or not they can be stored. Each chunk takes one commit.
    async fn empty_queue(&mut self) -> Result<(), Interruption> {
        let (queues, recorder) = (&self.history.gateway.queues, &self.history.recorder);
        let (queue, end) = (self.uid.forward_queue(HISTORY_QUEUE), self.tally.requests);
        let mut number = end.saturating_sub(self.tally.backlog);
        while number < end {
            let chunk = self.next_chunk(&queue, end - number);
            if chunk.is_empty() {
                break;
            }
            let bytes = chunk.iter().map(|copy| copy.bytes as usize).sum();
            let (_share, _large_turn) = match &self.kept_in {
                None => (None, None),
                Some(_) if chunk.iter().any(|it| it.bytes as usize > LARGE_COPY_BYTES) => {
                    (None, queues.wait_for_large_turn(&queue).await)
                }
                Some(namespace) => {
                    let member = recorder.limits.uncommitted_bytes.member_in(namespace);
                    (Some(member.take(to_u32(bytes)).await), None)
                }
            };
            self.write_chunk(&queue, &chunk, number).await?;
            number += chunk.len() as u64;
            recorder.progress.send_modify(|it| {
                it.written.insert(self.uid.clone(), number);
            });
            if number >= end {
                // They then share the commit.
                self.store_attempts().await;
            }
            // Other transfers may wait for the share or the turn that a large chunk holds.
            let deferral = if number >= end && bytes <= MAX_DEFERRED_BYTES {
                self.deferral
            } else {
                Duration::ZERO
            };
            let positions = positions_of(&chunk);
            (queues.mark_sent_deferred(&queue, &positions, deferral)).await?;
        }
        Ok(())
    }

    /// Returns the oldest events of the queue: as many as fit into a namespace's share of a commit, or a large one.
    fn next_chunk(&self, queue: &QueueId, max_count: u64) -> Vec<QueuedCopy> {
        let queues = &self.history.gateway.queues;
        let (mut chunk, mut bytes) = (Vec::<QueuedCopy>::new(), 0);
        while (chunk.len() as u64) < max_count
            && let Some(copy) = queues.oldest_after(queue, chunk.last().map(|it| it.position))
        {
            bytes += copy.bytes as usize;
            if bytes > COMMIT_SHARE_BYTES && !chunk.is_empty() {
                break;
            }
            chunk.push(copy);
        }
        chunk
    }

    /// Writes events to the files, a batch at a time. `number` counts the queue's events in front of them.
    async fn write_chunk(
        &self,
        queue: &QueueId,
        mut chunk: &[QueuedCopy],
        mut number: u64,
    ) -> Result<(), Interruption> {
        let (history, Some(namespace)) = (self.history, &self.kept_in) else {
            return Ok(());
        };
        let max_bytes = Store::batch_bytes(history.options.max_bytes).max(64 * 1_024);
        while !chunk.is_empty() {
            let (batch, rest) = chunk.split_at(count_to_reach(chunk, max_bytes));
            let _writing = history.recorder.limits.writing.lock(namespace).await;
            let positions = positions_of(batch);
            let events: Vec<Option<RawEvent>> = if crate::is_off('c') {
                let read = history.gateway.queues.read(queue, &positions).await?;
                read.into_iter().map(|it| it.map(RawEvent::from)).collect()
            } else {
                history.gateway.queues.read_raw(queue, &positions).await?
            };
            let events = positions.into_iter().zip(events);
            let events = events.filter_map(|(position, event)| Some((position, event?)));
            let events = events.collect();
            self.store_batch(Batch { number, events }).await?;
            (chunk, number) = (rest, number + batch.len() as u64);
        }
        Ok(())
    }

    async fn store_batch(&self, batch: Batch) -> Result<(), Interruption> {
        let (history, uid) = (self.history, self.uid.clone());
        let (now, count) = (history.gateway.clock.now(), batch.events.len() as u64);
        let is_recent = |(_, it): &(_, RawEvent)| now.since(it.accepted_at) < MAX_WAIT_FOR_DISK;
        let may_wait = batch.events.iter().all(is_recent) && self.has_journal_room();
        let storing = history.with_store(move |store| {
            // A round may have erased the Ingestor's history since the transfer began.
            if count == 0 || !store.keeps(&uid) {
                Some(true)
            } else if may_wait {
                store.append_if_disk_has_room(&uid, &batch, now)
            } else {
                Some(store.append(&uid, &batch, now))
            }
        });
        let stored = storing.await.ok_or(SubscriptionError::Closing)?;
        if !stored.ok_or(Interruption::DiskIsFull)? {
            history.metrics.lost.inc_by(count);
        }
        Ok(())
    }

    /// Returns whether events that wait for the history are far from costing a sender its answer.
    fn has_journal_room(&self) -> bool {
        let share = self.history.gateway.journal.share(&self.uid);
        share.used <= share.limit / 4
    }

    async fn store_attempts(&mut self) {
        let (history, uid) = (self.history, self.uid.clone());
        let Some(lines) = self.attempts.take() else {
            return;
        };
        let count = lines.split_inclusive(|byte| *byte == b'\n').count();
        let namespace = self.kept_in.as_deref().unwrap_or_default();
        let _writing = history.recorder.limits.writing.lock(namespace).await;
        let now = history.gateway.clock.now();
        let storing = history
            .with_store(move |store| store.append_attempts_if_disk_has_room(&uid, &lines, now));
        match storing.await {
            // The buffer keeps the lines within its limit, and gives them to the next transfer.
            Some(None) => return,
            Some(Some(true)) => {}
            Some(Some(false)) | None => history.metrics.attempts_lost.inc_by(count as u64),
        }
        history.attempts.release(&self.uid);
    }
}

fn positions_of(copies: &[QueuedCopy]) -> Vec<Position> {
    copies.iter().map(|copy| copy.position).collect()
}

/// Returns how many of the first `copies` it takes to have `bytes`, or else the number of all.
fn count_to_reach(copies: &[QueuedCopy], bytes: u64) -> usize {
    let mut sum = 0;
    let last = copies.iter().position(|copy| {
        sum += u64::from(copy.bytes);
        sum >= bytes
    });
    last.map_or(copies.len(), |index| index + 1)
}
