//! Moves the oldest events of some queues into one queue of the gateway's stored journal, one batch at a time.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures::future::try_join_all;

use crate::GatewayJournal;
use base::{
    Event, Millis, Origin, Position, QueueId, SpecDigest,
    condition::Condition,
    mistakes::{Mistake, is_planted},
};
use journal::{
    AppendError, Journal as _, SubscriptionError,
    erasure::hold_off,
    forward::ForwardQueues,
    wal::{COMMIT_SHARE_BYTES, Wal},
};

/// Limits of one batch, which is what an interruption repeats. A larger event moves alone.
pub(crate) const MAX_EVENTS: usize = 256;
pub(crate) const MAX_BYTES: u64 = COMMIT_SHARE_BYTES as u64;

/// A journal from which events move.
pub(crate) struct SourceJournal {
    pub(crate) name: String,
    pub(crate) wal: Arc<Wal>,
    pub(crate) queues: Arc<dyn ForwardQueues>,
    /// Holds while nobody else can send its events.
    pub(crate) is_held: Condition,
}

impl SourceJournal {
    pub(crate) fn new(name: String, wal: Arc<Wal>, is_held: Condition) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            name,
            queues: wal.forward_queues()?,
            wal,
            is_held,
        }))
    }
}

#[derive(Clone)]
pub(crate) struct SourceQueue {
    pub(crate) journal: Arc<SourceJournal>,
    pub(crate) id: QueueId,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("its Ingestor was deleted meanwhile")]
    TargetDeleted,
    #[error("this gateway's stored journal refuses them: {0}")]
    Append(#[from] AppendError),
    #[error("their journal has failed: {0}")]
    Source(#[from] SubscriptionError),
}

/// The events that move next, in their order.
pub(crate) struct Batch<'a> {
    events: Vec<(&'a SourceQueue, Position)>,
    bytes: u64,
}

/// Returns whether the Ingestor of a queue uses less than half of its share, which leaves the rest to its senders.
pub(crate) fn has_share_left(own: &Wal, target: &QueueId) -> bool {
    target.split_forward_queue().is_some_and(|(ingestor, _)| {
        let share = own.share(&ingestor);
        share.used < share.limit / 2
    })
}

/// Returns a limit for a batch's bytes that keeps small shares and journals far from full.
fn max_bytes(options: &journal::wal::Options) -> u64 {
    MAX_BYTES
        .min(options.share_bytes / 4)
        .min(options.total_bytes / 16)
}

impl<'a> Batch<'a> {
    /// Returns the next batch for a queue of `own`. `None`: that has `whenFull: DropOldest`, and might drop events for it.
    pub(crate) fn next(
        sources: &'a [SourceQueue],
        own: &GatewayJournal,
        target: &QueueId,
        options: &journal::wal::Options,
    ) -> Option<Self> {
        let Some(parts) = own.dropping_entries_beside(target) else {
            return Some(Self::oldest(sources, max_bytes(options)));
        };
        // Such queues share half of the Ingestor's share, and get less beside other data.
        let safe_bytes = options.share_bytes / 8 / parts;
        let batch = Self::oldest(sources, max_bytes(options).min(safe_bytes / 2));
        let waiting_bytes = own.wal.tally(target).backlog_bytes;
        (waiting_bytes == 0 || waiting_bytes + batch.bytes <= safe_bytes).then_some(batch)
    }

    /// Merges the oldest events of `sources` by their time of acceptance. Those for which a sender waits stay.
    pub(crate) fn oldest(sources: &'a [SourceQueue], max_bytes: u64) -> Self {
        let mut cursors: Vec<_> = sources.iter().map(|it| (it, None)).collect();
        let (mut chosen, mut bytes) = (Vec::new(), 0);
        while chosen.len() < MAX_EVENTS {
            let heads = cursors.iter_mut().filter_map(|(source, after)| {
                let (queues, id) = (&source.journal.queues, &source.id);
                let copy = queues.oldest_after(id, *after)?;
                Some((queues.accepted_at_after(id, *after)?, *source, copy, after))
            });
            let Some((_, source, copy, after)) = heads.min_by_key(|(at, ..)| *at) else {
                break;
            };
            *after = Some(copy.position);
            if source.journal.queues.is_awaited(copy.position) {
                continue;
            }
            if bytes + u64::from(copy.bytes) > max_bytes && !chosen.is_empty() {
                break;
            }
            bytes += u64::from(copy.bytes);
            chosen.push((source, copy.position));
        }
        Self {
            events: chosen,
            bytes,
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Moves the events, and returns their number. They get `accepted_at`, or else keep their own.
    pub(crate) async fn move_to(
        &self,
        own: &Arc<Wal>,
        target: &QueueId,
        accepted_at: Option<Millis>,
        before_append: impl FnOnce(&[Event]),
    ) -> Result<u64, Error> {
        let spec = own.spec_in_force(target).ok_or(Error::TargetDeleted)?;
        // Only the gateway's local journal is both a source and erasable, and its batches have one queue.
        let mut no_erasures = Vec::new();
        if let Some((source, _)) = self.events.first() {
            no_erasures.extend(hold_off(&*source.journal.queues, &source.id).await);
        }
        if let Some(queues) = own.forward_queues() {
            no_erasures.extend(hold_off(&*queues, target).await);
        }
        let (mut copies, mut taken) = (Vec::new(), Vec::new());
        for run in self
            .events
            .chunk_by(|one, other| std::ptr::eq(one.0, other.0))
        {
            let Some((source, _)) = run.first() else {
                continue;
            };
            let positions: Vec<_> = run.iter().map(|(_, position)| *position).collect();
            let events = source.journal.queues.read(&source.id, &positions).await?;
            for (position, event) in positions.into_iter().zip(events) {
                if let Some(event) = event {
                    copies.push(moved_copy(event, target, spec.digest, accepted_at));
                    taken.push((*source, position));
                }
            }
        }
        if is_planted(Mistake::MoveAppendsOnlyLastEvent) {
            copies = Vec::from_iter(copies.pop());
        }
        let Some((last, others)) = copies.split_last() else {
            return Ok(0);
        };
        before_append(&copies);
        if is_planted(Mistake::MarksBeforeAppend) {
            mark_moved(&taken).await?;
        }
        Arc::clone(own).append_group(others, last).await?;
        if is_planted(Mistake::MoveLeavesSourceUnmarked) {
            // What the next round would do. If no round marked it, the move would never end.
            Arc::clone(own).append_group(others, last).await?;
        }
        mark_moved(&taken).await?;
        drop(no_erasures);
        Ok(taken.len() as u64)
    }
}

/// Marks the events of all queues side by side, so that each journal needs one commit.
async fn mark_moved(taken: &[(&SourceQueue, Position)]) -> Result<(), SubscriptionError> {
    let mut by_source: Vec<(&SourceQueue, Vec<Position>)> = Vec::new();
    for (source, position) in taken {
        match by_source.iter_mut().find(|it| std::ptr::eq(it.0, *source)) {
            Some((_, positions)) => positions.push(*position),
            None => by_source.push((source, vec![*position])),
        }
    }
    let marks = by_source
        .iter()
        .map(|(source, positions)| source.journal.queues.mark_moved(&source.id, positions));
    try_join_all(marks).await.map(drop)
}

fn moved_copy(
    mut event: Event,
    target: &QueueId,
    spec: SpecDigest,
    accepted_at: Option<Millis>,
) -> Event {
    // A journal marks its own dead letter at that position as replayed.
    if let Origin::Replay { letter } = &mut event.origin {
        letter.record.position = Position::NO_DEAD_LETTER;
    }
    Event {
        ingestor: target.clone(),
        spec,
        key: None,
        accepted_at: accepted_at.unwrap_or(event.accepted_at),
        ..event
    }
}
