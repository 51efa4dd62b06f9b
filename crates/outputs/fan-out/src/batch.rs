//! Chooses and reads the next events of the queues that feed one Destination.

use crate::{FanOut, Feed};
use base::{
    Millis, PackedEvent, Position, QueueId, RecordId,
    mistakes::{Mistake, is_planted},
};
use journal::{
    SubscriptionError,
    fan_out::{Cursors, KEYS_PER_SUBSCRIBER},
    forward::ForwardQueues,
    wal::COMMIT_SHARE_BYTES,
};

/// Limit for the batches of all Destinations in one journal. One batch counts as at most two thirds of it.
pub(crate) const MEMORY_BYTES: u32 = 48 << 20;

/// Most events of a batch. Several batches fit into the keys that a subscriber remembers.
pub(crate) const MAX_EVENTS: usize = KEYS_PER_SUBSCRIBER / 4;

/// Limits for a batch's events and their bytes, each times the number of its teams. Bodies are shared, headers aren't.
const MAX_OFFERS: usize = 8_192;
const MAX_OFFERED_BYTES: usize = 32 << 20;

/// Memory of one team's copies of an event, in bytes, without the body.
const BYTES_PER_OFFER: usize = 2_048;

/// An event in a publisher's queue.
#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    pub(crate) queue: QueueId,
    pub(crate) position: Position,
}

/// The events of one turn, merged by time.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) events: Vec<Waiting>,
    bytes: usize,
}

/// An event of a batch that was read.
pub(crate) struct Read {
    pub(crate) record: RecordId,
    pub(crate) copy: PackedEvent,
    /// For a resent or retried event: the time of the next new one, or else the present.
    pub(crate) replay_time: Option<Millis>,
}

/// Returns whether a queue has events behind `from`, and up to `end` if that is set.
pub(crate) fn has_events(
    journal: &dyn ForwardQueues,
    queue: &QueueId,
    from: &Cursors,
    end: Option<&Cursors>,
) -> bool {
    let next = journal.oldest_after(queue, from.get(queue).copied());
    next.is_some_and(|it| is_within(queue, it.position, end))
}

fn is_within(queue: &QueueId, position: Position, end: Option<&Cursors>) -> bool {
    end.is_none_or(|end| Some(&position) <= end.get(queue))
}

impl Batch {
    /// Takes up to `max_events` behind `from` for a number of teams. A larger event comes alone.
    pub(crate) fn choose(
        journal: &dyn ForwardQueues,
        feeds: &[(QueueId, Feed)],
        (from, end): (&Cursors, Option<&Cursors>),
        (max_events, teams): (usize, usize),
    ) -> Self {
        let max_events = max_events.min(MAX_OFFERS / teams.max(1)).max(1);
        let max_bytes = COMMIT_SHARE_BYTES.min(MAX_OFFERED_BYTES / teams.max(1));
        let (mut batch, mut cursors) = (Self::default(), from.clone());
        while batch.events.len() < max_events {
            let heads = feeds.iter().filter_map(|(queue, _)| {
                let after = cursors.get(queue).copied();
                let (at, copy) = (
                    journal.accepted_at_after(queue, after)?,
                    journal.oldest_after(queue, after)?,
                );
                is_within(queue, copy.position, end).then_some((at, queue, copy))
            });
            let Some((_, queue, copy)) = heads.min_by_key(|(at, _, copy)| (*at, copy.position))
            else {
                break;
            };
            if batch.bytes + copy.bytes as usize > max_bytes && !batch.events.is_empty() {
                break;
            }
            batch.bytes += copy.bytes as usize;
            cursors.insert(queue.clone(), copy.position);
            batch.events.push(Waiting {
                queue: queue.clone(),
                position: copy.position,
            });
        }
        batch
    }

    /// Returns `from` after the first `count` events.
    pub(crate) fn cursors_after(&self, from: &Cursors, count: usize) -> Cursors {
        let passed = self.events.iter().take(count);
        let mut cursors = from.clone();
        cursors.extend(passed.map(|it| (it.queue.clone(), it.position)));
        cursors
    }

    pub(crate) fn memory_bytes(&self, teams: usize) -> u32 {
        let bytes = self.bytes + self.events.len() * teams * BYTES_PER_OFFER;
        u32::try_from(bytes)
            .unwrap_or(u32::MAX)
            .min(MEMORY_BYTES / 3 * 2)
    }

    /// Returns whether a restart could offer a subscriber more events again than it has keys for.
    pub(crate) fn exceeds_keys_after(&self, unsettled: usize) -> bool {
        unsettled + self.events.len() > KEYS_PER_SUBSCRIBER && !is_planted(Mistake::OutrunsKeys)
    }

    /// Returns each event, or `None` if it is damaged or has left. `next_time` is that of the first new event behind them.
    pub(crate) async fn read(
        &self,
        fan_out: &FanOut,
        mut next_time: Millis,
    ) -> Result<Vec<Option<Read>>, SubscriptionError> {
        let mut all = Vec::new();
        for run in self.events.chunk_by(|one, next| one.queue == next.queue) {
            let Some(first) = run.first() else { continue };
            let positions: Vec<_> = run.iter().map(|it| it.position).collect();
            let copies = fan_out.queues.read_packed(&first.queue, &positions).await?;
            let log = fan_out.log_id;
            all.extend(positions.into_iter().zip(copies).map(|(position, copy)| {
                Some(Read {
                    record: RecordId { log, position },
                    copy: copy?,
                    replay_time: None,
                })
            }));
        }
        for read in all.iter_mut().flatten().rev() {
            match read.copy.origin {
                base::Origin::Request => next_time = read.copy.accepted_at,
                base::Origin::Replay { .. } => read.replay_time = Some(next_time),
            }
        }
        Ok(all)
    }
}
