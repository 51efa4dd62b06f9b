//! Moves the oldest events of some queues into one queue of the gateway's stored journal, one batch at a time.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use futures::future::{try_join, try_join_all};

use crate::{GatewayJournal, shared::SharedQueues};
use base::{
    Event, Group, Millis, Origin, Position, QueueId, SpecDigest, condition::Condition, planted,
};
use decide::forward::owed::with_debts;
use journal::{
    AppendError, SubscriptionError,
    erasure::hold_off,
    forward::ForwardQueues,
    port::{Endpoints as _, Log as _},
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
    pub(crate) fn new(name: String, wal: Arc<Wal>, is_held: Condition) -> Arc<Self> {
        Arc::new(Self {
            name,
            queues: wal.forward_queues(),
            wal,
            is_held,
        })
    }
}

#[derive(Clone)]
pub(crate) struct SourceQueue {
    pub(crate) journal: Arc<SourceJournal>,
    pub(crate) id: QueueId,
    /// The events up to here have moved, or stay for some of their teams.
    pub(crate) after: Option<Position>,
}

impl SourceQueue {
    pub(crate) const fn new(journal: Arc<SourceJournal>, id: QueueId) -> Self {
        Self {
            journal,
            id,
            after: None,
        }
    }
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
    /// Set for the events of a publisher.
    pub(crate) shared: Option<&'a SharedQueues>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Moved {
    pub(crate) events: u64,
    /// Number of those that also stay in their source, for other teams.
    pub(crate) in_part: u64,
}

/// The changes of a move to its sources.
#[derive(Default)]
struct Settlement<'a> {
    taken: Vec<(&'a SourceQueue, Position)>,
    amended: Vec<(&'a SourceQueue, Position, Event)>,
}

impl Settlement<'_> {
    async fn store(&self) -> Result<(), SubscriptionError> {
        let mut amendments = Vec::new();
        for (source, position, event) in &self.amended {
            amendments.push(async move {
                let log = source.journal.queues.fan_out();
                let amended = log.amend(*position, event.clone()).await;
                amended.map_err(|error| SubscriptionError::Disk(error.to_string()))
            });
        }
        try_join(mark_moved(&self.taken), try_join_all(amendments))
            .await
            .map(drop)
    }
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
        let mut cursors: Vec<_> = sources.iter().map(|it| (it, it.after)).collect();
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
            shared: None,
        }
    }

    /// Ends the batch in front of its first event from after that time.
    pub(crate) fn keep_up_to(&mut self, time: Millis) {
        let is_later = |(source, position): &(&SourceQueue, Position)| {
            let previous = position.0.checked_sub(1).map(Position);
            source
                .journal
                .queues
                .accepted_at_after(&source.id, previous)
                > Some(time)
        };
        if let Some(count) = self.events.iter().position(is_later) {
            self.events.truncate(count);
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(crate) fn positions(&self) -> Vec<Position> {
        self.events.iter().map(|(_, position)| *position).collect()
    }

    pub(crate) fn last_position_in(&self, source: &SourceQueue) -> Option<Position> {
        let last = self
            .events
            .iter()
            .rfind(|(it, _)| std::ptr::eq(*it, source));
        last.map(|(_, position)| *position)
    }

    /// Returns the events as the target gets them.
    async fn read(&self) -> Result<(Vec<Event>, Settlement<'a>), SubscriptionError> {
        let mut copies = Vec::new();
        let mut settlement = Settlement::default();
        for run in self
            .events
            .chunk_by(|one, other| std::ptr::eq(one.0, other.0))
        {
            let Some((source, _)) = run.first().copied() else {
                continue;
            };
            let positions: Vec<_> = run.iter().map(|(_, position)| *position).collect();
            let events = source.journal.queues.read(&source.id, &positions).await?;
            for (position, event) in positions.into_iter().zip(events) {
                let Some(event) = event.map(|it| it.event) else {
                    continue;
                };
                let split = self
                    .shared
                    .and_then(|it| it.split(source.journal.wal.log(), &event, position));
                let Some(split) = split else {
                    copies.push(event);
                    settlement.taken.push((source, position));
                    continue;
                };
                if !split.moving.is_empty() {
                    copies.push(with_debts(&event, &split.moving));
                }
                if split.staying.is_empty() {
                    settlement.taken.push((source, position));
                } else if !split.leaves_source_unchanged() {
                    settlement
                        .amended
                        .push((source, position, with_debts(&event, &split.staying)));
                }
            }
        }
        Ok((copies, settlement))
    }

    /// Moves the events. They get `accepted_at`, or else keep their own.
    pub(crate) async fn move_to(
        &self,
        own: &Arc<Wal>,
        target: &QueueId,
        accepted_at: Option<Millis>,
        before_append: impl FnOnce(&[Event]),
    ) -> Result<Moved, Error> {
        let spec = own.spec_in_force(target).ok_or(Error::TargetDeleted)?;
        // Only the gateway's local journal is both a source and erasable, and its batches have one queue.
        let mut no_erasures = Vec::new();
        if let Some((source, _)) = self.events.first() {
            no_erasures.push(hold_off(&*source.journal.queues, &source.id).await);
        }
        no_erasures.push(hold_off(&*own.forward_queues(), target).await);
        let (events, settlement) = self.read().await?;
        let copy = |event| moved_copy(event, target, spec.digest, accepted_at);
        let mut copies: Vec<_> = events.into_iter().map(copy).collect();
        if planted!(MoveAppendsOnlyLastEvent) {
            copies = Vec::from_iter(copies.pop());
        }
        let events = copies.len() as u64;
        if events > 0 {
            before_append(&copies);
        }
        if let Some(group) = Group::of_all(copies) {
            if planted!(MarksBeforeAppend) {
                settlement.store().await?;
            }
            own.append(&group, None).await?;
            if planted!(MoveLeavesSourceUnmarked) {
                // The next round would do this. If no round marked it, the move would never end.
                own.append(&group, None).await?;
            }
        }
        settlement.store().await?;
        drop(no_erasures);
        Ok(Moved {
            events,
            in_part: settlement.amended.len() as u64,
        })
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
