//! Chooses and reads the next events of the queues that feed one Destination.

use crate::{
    FanOut,
    lanes::{Span, Spans},
};
use base::{Event, Millis, Position, QueueId, RecordId};
use journal::{
    CompressedBody, SubscriptionError,
    fan_out::{Cursors, KEYS_PER_SUBSCRIBER},
    forward::{ForwardQueues, QueuedCopy},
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

/// Limit for the names of a batch's events, and the memory of one, in bytes.
const MAX_NAMES: usize = 32_768;
const BYTES_PER_NAME: usize = 192;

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
    pub(crate) copy: Event,
    /// Its body as the publisher's queue has it, which the teams' copies take over.
    pub(crate) compressed: Option<CompressedBody>,
    /// For a resent, retried or late event: the time of the next new one, or else the present.
    pub(crate) replay_time: Option<Millis>,
}

impl Read {
    /// Returns about its size in the journal.
    pub(crate) fn bytes(&self) -> u64 {
        let body = self
            .compressed
            .as_ref()
            .map_or(&self.copy.body, CompressedBody::lz4);
        (self.copy.headers.packed_len() + body.len()) as u64
    }
}

/// Returns the first event of a span that still waits, with its time of acceptance.
pub(crate) fn first_in(
    journal: &dyn ForwardQueues,
    queue: &QueueId,
    span: &Span,
) -> Option<(Millis, QueuedCopy)> {
    let copy = journal
        .oldest_after(queue, span.after)
        .filter(|it| it.position <= span.last)?;
    Some((journal.accepted_at_after(queue, span.after)?, copy))
}

/// The most that a batch takes. A larger event comes alone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) events: usize,
    pub(crate) bytes: usize,
}

impl Limits {
    pub(crate) fn new(max_events: usize, recipients: usize, roster: usize) -> Self {
        let events = (MAX_OFFERS / recipients.max(1)).min(MAX_NAMES / roster.max(1));
        Self {
            events: max_events.min(events).max(1),
            bytes: COMMIT_SHARE_BYTES.min(MAX_OFFERED_BYTES / recipients.max(1)),
        }
    }
}

impl Batch {
    /// Takes the first events of `spans`.
    pub(crate) fn choose(journal: &dyn ForwardQueues, mut spans: Spans, limits: Limits) -> Self {
        let mut batch = Self::default();
        while batch.events.len() < limits.events {
            let heads = spans
                .0
                .iter_mut()
                .filter_map(|(queue, span)| Some((first_in(journal, queue, span)?, queue, span)));
            let Some(((_, copy), queue, span)) =
                heads.min_by_key(|((at, copy), ..)| (*at, copy.position))
            else {
                break;
            };
            if batch.bytes + copy.bytes as usize > limits.bytes && !batch.events.is_empty() {
                break;
            }
            batch.bytes += copy.bytes as usize;
            span.after = Some(copy.position);
            batch.events.push(Waiting {
                queue: queue.clone(),
                position: copy.position,
            });
        }
        batch
    }

    /// Returns its last position in each queue.
    pub(crate) fn ends(&self) -> Cursors {
        let events = self.events.iter();
        events.map(|it| (it.queue.clone(), it.position)).collect()
    }

    pub(crate) fn memory_bytes(&self, recipients: usize, roster: usize) -> u32 {
        let per_event = recipients * BYTES_PER_OFFER + roster * BYTES_PER_NAME;
        // An amendment encodes its event again.
        let bytes = 2 * self.bytes + self.events.len() * per_event;
        u32::try_from(bytes)
            .unwrap_or(u32::MAX)
            .min(MEMORY_BYTES / 3 * 2)
    }

    /// Returns whether a restart could offer a subscriber more events again than it has keys for.
    pub(crate) fn exceeds_keys_after(&self, unsettled: usize) -> bool {
        unsettled + self.events.len() > KEYS_PER_SUBSCRIBER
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
            let copies = fan_out.queues.read(&first.queue, &positions).await?;
            let log = fan_out.log_id;
            all.extend(positions.into_iter().zip(copies).map(|(position, copy)| {
                let (copy, compressed) = copy?.into_event_and_compression();
                Some(Read {
                    record: RecordId { log, position },
                    copy,
                    compressed,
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
