//! Buffers one Ingestor's events in processing, without I/O. An item is an event, or one part of a split event.
//!
//! ```text
//!  record ──admit──▶ items, in a queue per Observation name ──take──▶ batch ──▶ API
//!                    queues overlap, each keeps its order       ◀─finished── ends
//!  all items of a record have their end ──ended──▶ journal ──committed──▶ gone
//! ```

mod item;
mod open;
mod pass;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    mem,
    sync::Arc,
    time::Instant,
};

use base::{Millis, Position, Record, SpecDigest};
use journal::EventOutcome;

pub use self::item::{Batch, ItemOutcome, PendingItem};
use self::{open::BufferedEvent, pass::SkippedEvents};
use crate::redelivery::Delivery;
use decide::{aggregate::ItemId, names, pipeline::Verdict};

/// Namespace for an Ingestor's Observations. A later one of the same name gets none: it may be somebody else's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetNamespace {
    pub namespace: Box<str>,
    /// UID of the namespace when the event was accepted. A later namespace of the same name has another one.
    pub uid: Box<str>,
}

/// Order in which Observations are written: position of the oldest event, index of its part if it was split, name.
type WriteOrder = (Position, u32, Arc<str>);

/// Events of one Ingestor that are being processed, with their items. The callers limit how many there are.
#[derive(Debug, Default)]
pub struct EventBuffer {
    events: BTreeMap<Position, BufferedEvent>,
    write_queues: HashMap<Arc<str>, ObservationQueue>,
    /// Names of the Observations that can be written now, those with the oldest events first.
    ready: BTreeSet<WriteOrder>,
    /// Names of the Observations that must not be written yet, each with the time from which on they may.
    delayed: BTreeSet<(Instant, Arc<str>)>,
    /// Outcomes of finished events that haven't been taken for a commit yet.
    outcomes: Vec<EventOutcome>,
    skipped: SkippedEvents,
    write_count: usize,
    bytes: usize,
    in_flight: usize,
}

/// Items that wait to be written to the same Observation, in order.
#[derive(Debug, Default)]
struct ObservationQueue {
    waiting: VecDeque<PendingItem>,
    state: QueueState,
    /// True if events are written one by one, since the API server refused several at once, and any may be why.
    one_by_one: bool,
    /// True if the next write waits only so that it can include more events. It may then begin early.
    is_gathering: bool,
    /// Position of a refused event. Later items wait for its commit, or the aggregate would seem to count it.
    blocked_by: Option<Position>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum QueueState {
    #[default]
    Ready,
    InFlight,
    Delayed(Instant),
    Blocked,
}

impl EventBuffer {
    /// Buffers an event, and queues a write for each item that becomes an Observation; `bytes` is their memory. Ignores
    /// a known event, and one that would overtake events left in the journal after failed writes of its Observation.
    pub fn admit(
        &mut self,
        record: &Record,
        namespace: &Arc<TargetNamespace>,
        verdicts: Vec<Verdict>,
        bytes: usize,
    ) {
        let position = record.id.position;
        if self.events.contains_key(&position)
            || self.skipped.skip_if_overtaking(position, &verdicts)
        {
            return;
        }
        let mut event = BufferedEvent::new(record, bytes);
        let is_rewritten = names::is_rewritten(&record.event);
        for verdict in verdicts {
            match verdict {
                Verdict::Filtered { .. } => event.item_counts.filtered += 1,
                Verdict::Dead(letter) => event.add_dead_letter(letter),
                Verdict::Write(item) => {
                    event.write_count += 1;
                    event.unfinished_writes += 1;
                    self.enqueue(PendingItem {
                        id: ItemId {
                            record: record.id,
                            index: item.index,
                        },
                        accepted_at: record.event.accepted_at,
                        payload: record.event.payload,
                        is_rewritten,
                        home: Arc::clone(namespace),
                        item: Arc::from(item),
                    });
                }
            }
        }
        self.write_count += event.write_count;
        self.bytes += bytes;
        let is_finished = event.unfinished_writes == 0;
        self.events.insert(position, event);
        if is_finished {
            self.finish_event(position);
        }
    }

    /// Finishes an event as a duplicate, without a write: another gateway's copy of its request (twin) is finished.
    pub fn admit_twin(&mut self, record: &Record, item_count: usize) {
        let position = record.id.position;
        if self.events.contains_key(&position) {
            return;
        }
        let mut event = BufferedEvent::new(record, 0);
        event.item_counts.deduplicated = u32::try_from(item_count).unwrap_or(u32::MAX);
        self.events.insert(position, event);
        self.finish_event(position);
    }

    /// Stores the idempotency key of a buffered event's request, to recognise duplicates that other gateways accepted.
    pub fn keep_delivery(&mut self, position: Position, delivery: Delivery) {
        if let Some(event) = self.events.get_mut(&position) {
            event.delivery = Some(delivery);
        }
    }

    /// Returns the idempotency key of an unfinished event's request; `None`: `keep_delivery` has stored none.
    #[must_use]
    pub fn delivery(&self, position: Position) -> Option<&Delivery> {
        self.events.get(&position)?.delivery.as_ref()
    }

    /// Appends an item to the queue of its Observation or alert. A queue that was idle becomes ready.
    fn enqueue(&mut self, pending: PendingItem) {
        // An alert's end must not overtake its beginning, which may have another name.
        let name: Arc<str> = Arc::from(pending.item.alert().unwrap_or(&pending.item.name));
        let queue = self.write_queues.entry(Arc::clone(&name)).or_default();
        if queue.waiting.is_empty() && queue.state == QueueState::Ready {
            let id = pending.id;
            self.ready.insert((id.record.position, id.index, name));
        }
        queue.waiting.push_back(pending);
    }

    /// Takes up to `max` items for the next write, all for one Observation, namespace and dedup strategy. Chooses the
    /// ready Observation with the lowest `rank` (its failed writes, in the engine), and among equals the oldest event.
    pub fn take_batch(
        &mut self,
        now: Instant,
        max: usize,
        rank: impl Fn(&str) -> u32,
    ) -> Option<Batch> {
        self.end_expired_delays(now);
        // `ready` is sorted oldest first, so the first name of rank 0 wins. That is the usual case.
        let mut best: Option<(u32, &WriteOrder)> = None;
        for order @ (_, _, name) in &self.ready {
            let rank = rank(name);
            if best.is_none_or(|(lowest, _)| rank < lowest) {
                best = Some((rank, order));
            }
            if rank == 0 {
                break;
            }
        }
        let order = best.map(|(_, order)| order.clone())?;
        let (_, _, name) = self.ready.take(&order)?;
        let queue = self.write_queues.get_mut(&name)?;
        let max = if queue.one_by_one { 1 } else { max.max(1) };
        let first = queue.waiting.front()?;
        let can_join = |pending: &&PendingItem| {
            let position = pending.id.record.position;
            pending.home == first.home
                && mem::discriminant(&pending.item.dedup) == mem::discriminant(&first.item.dedup)
                && queue.blocked_by.is_none_or(|blocker| position <= blocker)
        };
        let count = queue.waiting.iter().take(max).take_while(can_join).count();
        let items = queue.waiting.drain(..count).collect();
        queue.state = QueueState::InFlight;
        self.in_flight += 1;
        Some(Batch { name, items })
    }

    /// Ends the delay of each Observation whose backoff or batching time is over at `now`.
    fn end_expired_delays(&mut self, now: Instant) {
        while let Some((until, _)) = self.delayed.first()
            && *until <= now
            && let Some((_, name)) = self.delayed.pop_first()
        {
            self.update_queue_state(&name);
        }
    }

    /// Records the `outcomes` of a batch's first items, and requeues the rest. The next write waits for `until`.
    pub fn finish_batch(
        &mut self,
        batch: Batch,
        outcomes: Vec<ItemOutcome>,
        until: Option<Instant>,
    ) {
        self.in_flight = self.in_flight.saturating_sub(1);
        let Batch { name, mut items } = batch;
        let (mut blocked_by, has_progress) = (None, !outcomes.is_empty());
        let unfinished = items.split_off(outcomes.len().min(items.len()));
        for (pending, outcome) in items.into_iter().zip(outcomes) {
            let position = pending.id.record.position;
            // An aggregate stores only its last counted position, so later items must wait for this commit.
            if pending.is_aggregate()
                && matches!(outcome, ItemOutcome::NoRoom | ItemOutcome::Dead(_))
            {
                blocked_by = Some(position);
            }
            self.finish_item(position, &name, outcome);
        }
        if let Some(queue) = self.write_queues.get_mut(&name) {
            for pending in unfinished.into_iter().rev() {
                queue.waiting.push_front(pending);
            }
            queue.state = QueueState::Ready;
            queue.is_gathering = has_progress;
            queue.blocked_by = queue.blocked_by.max(blocked_by);
        }
        match until {
            Some(until) => self.delay_writes(&name, until),
            None => self.update_queue_state(&name),
        }
    }

    /// Turns batching off for one Observation: each further write of it has only one item.
    pub fn write_one_by_one(&mut self, name: &str) {
        if let Some(queue) = self.write_queues.get_mut(name) {
            queue.one_by_one = true;
        }
    }

    /// Puts events back that were not written, to be taken again at `until`.
    pub fn put_back(&mut self, batch: Batch, until: Instant) {
        self.finish_batch(batch, Vec::new(), Some(until));
    }

    /// Lets every Observation be written at once, even if it should wait after a failure or for more events.
    pub fn wake_all(&mut self) {
        for (_, name) in mem::take(&mut self.delayed) {
            self.update_queue_state(&name);
        }
    }

    /// Ends the delay of Observations that only wait to gather a batch, if `is_enough` accepts their item count.
    pub fn wake_gathered(&mut self, is_enough: impl Fn(usize) -> bool) {
        let has_enough = |name: &str| {
            let queue = self.write_queues.get(name);
            queue.is_some_and(|queue| queue.is_gathering && is_enough(queue.waiting.len()))
        };
        let delayed = self.delayed.iter();
        let to_wake: Vec<_> = delayed
            .filter(|(_, name)| has_enough(name))
            .cloned()
            .collect();
        for (until, name) in to_wake {
            self.delayed.remove(&(until, Arc::clone(&name)));
            self.update_queue_state(&name);
        }
    }

    /// Postpones the queued writes of the Observation `name`.
    fn delay_writes(&mut self, name: &Arc<str>, until: Instant) {
        if let Some(queue) = self.write_queues.get_mut(name) {
            queue.state = QueueState::Delayed(until);
            self.delayed.insert((until, Arc::clone(name)));
        }
    }

    /// Updates the queue of the Observation `name` after a write or a delay. It becomes ready, or is removed if empty.
    /// It is blocked instead while its next item comes after a dead letter that the journal hasn't committed yet.
    fn update_queue_state(&mut self, name: &Arc<str>) {
        let Some(queue) = self.write_queues.get_mut(name) else {
            return;
        };
        let first = queue.waiting.front().map(|pending| pending.id);
        queue.state = match (first, queue.blocked_by) {
            (Some(first), Some(blocker)) if first.record.position > blocker => QueueState::Blocked,
            // An empty queue is kept, so that it blocks events that arrive later.
            (None, Some(_)) => QueueState::Blocked,
            (Some(_) | None, _) => QueueState::Ready,
        };
        match first {
            Some(id) if queue.state == QueueState::Ready => {
                let order = (id.record.position, id.index, Arc::clone(name));
                self.ready.insert(order);
            }
            None if queue.blocked_by.is_none() => drop(self.write_queues.remove(name)),
            Some(_) | None => {}
        }
    }

    /// Counts one item's outcome for the event at `position`, and finishes the event if that was its last write.
    fn finish_item(&mut self, position: Position, name: &Arc<str>, outcome: ItemOutcome) {
        let Some(event) = self.events.get_mut(&position) else {
            return;
        };
        event.unfinished_writes = event.unfinished_writes.saturating_sub(1);
        match outcome {
            ItemOutcome::Observed => {
                event.item_counts.observed += 1;
                event.observation_name = Some(Arc::clone(name));
            }
            ItemOutcome::Deduplicated => event.item_counts.deduplicated += 1,
            ItemOutcome::NoRoom => event.item_counts.filtered += 1,
            ItemOutcome::Dead(letter) => event.add_dead_letter(letter),
        }
        if event.unfinished_writes == 0 {
            self.finish_event(position);
        }
    }

    /// Queues an event's outcome for the next commit to the journal. The event stays buffered until then.
    fn finish_event(&mut self, position: Position) {
        if let Some(event) = self.events.get_mut(&position) {
            self.outcomes.push(event.take_outcome(position));
        }
    }

    /// Returns the outcomes of finished events that are to be stored in the journal, each of them once.
    #[must_use]
    pub fn take_outcomes(&mut self) -> Vec<EventOutcome> {
        mem::take(&mut self.outcomes)
    }

    /// Handles a commit: removes the events whose `outcomes` the journal has stored, and unblocks writes behind them.
    pub fn committed(&mut self, outcomes: &[EventOutcome]) {
        let mut dead_lettered = BTreeSet::new();
        for outcome in outcomes {
            self.remove_event(outcome.position);
            // Only an event with dead letters can block the queue of an Observation.
            if !outcome.letters.is_empty() {
                dead_lettered.insert(outcome.position);
            }
        }
        if dead_lettered.is_empty() {
            return;
        }
        let mut unblocked = Vec::new();
        for (name, queue) in &mut self.write_queues {
            let blocker = queue.blocked_by.take_if(|at| dead_lettered.contains(at));
            if blocker.is_some() && queue.state == QueueState::Blocked {
                unblocked.push(Arc::clone(name));
            }
        }
        for name in unblocked {
            self.update_queue_state(&name);
        }
    }

    /// Removes a buffered event, and subtracts its writes (one per item) and memory from the totals.
    fn remove_event(&mut self, position: Position) {
        if let Some(event) = self.events.remove(&position) {
            self.write_count = self.write_count.saturating_sub(event.write_count);
            self.bytes = self.bytes.saturating_sub(event.bytes);
        }
    }

    /// Returns when the next Observation that has to wait may be written.
    #[must_use]
    pub fn next_wake(&self) -> Option<Instant> {
        self.delayed.first().map(|(until, _)| *until)
    }

    /// Returns whether any Observation can be written now. Ends the waits that are over at `now`.
    pub fn has_ready(&mut self, now: Instant) -> bool {
        self.end_expired_delays(now);
        !self.ready.is_empty()
    }

    #[must_use]
    pub const fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// Returns when the oldest event was accepted, among those whose outcomes the journal hasn't stored yet.
    #[must_use]
    pub fn oldest_accepted_at(&self) -> Option<Millis> {
        let (_, first) = self.events.first_key_value()?;
        Some(first.accepted_at)
    }

    /// Returns the digest of the settings under which an event was accepted; `None`: it isn't being processed.
    #[must_use]
    pub fn spec(&self, position: Position) -> Option<SpecDigest> {
        self.events
            .get(&position)
            .map(|pending| pending.spec_digest)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.events.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Returns how many items of these events are to be written.
    #[must_use]
    pub const fn items(&self) -> usize {
        self.write_count
    }

    /// Returns for how many different Observations events are queued or being written.
    #[must_use]
    pub fn names(&self) -> usize {
        self.write_queues.len()
    }

    /// Returns how many events wait to be written as this Observation. Those under way don't count.
    #[must_use]
    pub fn waiting(&self, name: &str) -> usize {
        self.write_queues
            .get(name)
            .map_or(0, |queue| queue.waiting.len())
    }

    /// Returns about how many bytes of memory the events take, with the Observations that they become.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes all events. The journal still has them, and delivers them again.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
pub(crate) mod tests;
