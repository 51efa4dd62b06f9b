//! Decides how many bytes each queue with `whenFull: DropOldest` may keep, so that its events never refuse a sender.
//!
//! Senders are refused at three limits: the Ingestor's share, the namespace's part of the journal, and the whole
//! journal. Under each, droppable events get only a part of the room that other data leaves.

use std::{
    collections::{BTreeMap, HashMap},
    num::NonZeroUsize,
    time::Duration,
};

use super::{DISCARD_BATCH, WalForwardQueues, outcome};
use crate::{
    OutcomeKind, SubscriptionError,
    wal::{
        engine::{Engine, lock},
        index::to_u64,
        stage::{State, deferral::Urgency},
    },
};
use base::{Position, QueueId};

/// Age below which an event isn't dropped for the sake of other queues. A Destination that keeps up has none older,
/// and so loses nothing when another backlog fills the journal.
const MIN_DROP_AGE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct SpareRoom {
    /// By the queue's number in the index.
    allowed_bytes: HashMap<u32, u64>,
}

/// What a queue must drop to fit into its part.
#[derive(Debug, Default)]
pub(super) struct Surplus {
    /// Room in the share that its oldest dead letters must free.
    letter_bytes: u64,
    events: Vec<Position>,
}

impl Surplus {
    pub(super) const fn is_empty(&self) -> bool {
        self.letter_bytes == 0 && self.events.is_empty()
    }
}

impl WalForwardQueues {
    pub(super) fn surplus(&self, queue: &QueueId, parts: NonZeroUsize, limit: usize) -> Surplus {
        let engine = &self.subscription.engine;
        lock(&self.spare_room).surplus(engine, queue, parts, limit)
    }

    /// Returns the number of waiting events that it has dropped.
    pub(super) async fn drop_surplus(
        &self,
        queue: &QueueId,
        parts: NonZeroUsize,
    ) -> Result<u64, SubscriptionError> {
        let (engine, surplus) = (
            &self.subscription.engine,
            self.surplus(queue, parts, DISCARD_BATCH),
        );
        {
            let index = &mut engine.state().index;
            if let Some(id) = index.ingestor_id(queue) {
                index.drop_oldest_failed(id, surplus.letter_bytes, engine.clock.now());
            }
        }
        let count = to_u64(surplus.events.len());
        let dropped = |position| outcome(position, OutcomeKind::Filtered, Vec::new());
        let outcomes = surplus.events.into_iter().map(dropped).collect();
        self.subscription
            .commit_outcomes(queue.clone(), outcomes, Urgency::AtOnce)
            .await?;
        Ok(count)
    }
}

impl SpareRoom {
    pub(super) fn divide(engine: &Engine, dropping: &[QueueId]) -> Self {
        let state = &*engine.state();
        let (index, options) = (&state.index, &engine.options);
        let mut by_namespace: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        let mut by_ingestor: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for id in dropping.iter().filter_map(|it| index.ingestor_id(it)) {
            let owner = index.ingestor(id).and_then(|queue| queue.owner);
            by_ingestor.entry(owner.unwrap_or(id)).or_default().push(id);
            let namespace = index.tenants.tenant_of(id);
            by_namespace.entry(namespace).or_default().push(id);
        }
        let mut room = Self::default();
        for (ingestor, queues) in &by_ingestor {
            let kept = state
                .share_bytes(*ingestor)
                .saturating_sub(held_bytes(state, queues));
            // The last quarter takes the events that come until the next division.
            let budget = options.share_bytes.saturating_sub(kept) / 4 * 3;
            room.limit_together(state, queues, budget);
        }
        let sizes: Vec<_> = by_namespace
            .values()
            .map(|it| held_bytes(state, it))
            .collect();
        let journal_bytes = options.max_live_bytes();
        let kept = state.live_bytes().saturating_sub(sizes.iter().sum());
        let spare = journal_bytes.saturating_sub(kept);
        let namespace_cap = common_cap(sizes, spare / 2);
        for queues in by_namespace.values() {
            let own_room = namespace_room(state, queues, journal_bytes);
            room.limit_together(state, queues, namespace_cap.min(own_room / 2));
            room.limit_subscribers(engine, state, queues);
        }
        room
    }

    /// Keeps the droppable events of one namespace's subscribers from making those fall behind.
    fn limit_subscribers(&mut self, engine: &Engine, state: &State, dropping: &[u32]) {
        let mut queues = dropping.to_vec();
        queues.retain(|id| state.index.is_of_subscriber(*id));
        let Some(first) = queues.first() else { return };
        let held = state.held_by_subscribers_beside(*first);
        let kept = held.saturating_sub(held_bytes(state, &queues));
        let room = engine.subscribers_room(state, held).saturating_sub(kept);
        self.limit_together(state, &queues, room / 2);
    }

    fn limit_together(&mut self, state: &State, queues: &[u32], budget: u64) {
        let sizes = queues.iter().map(|id| state.held_bytes(*id));
        let cap = common_cap(sizes.collect(), budget);
        for id in queues {
            let allowed = self.allowed_bytes.entry(*id).or_insert(cap);
            *allowed = cap.min(*allowed);
        }
    }

    /// Returns the dead letters, and up to `limit` of the oldest events, without which a queue fits into its part.
    fn surplus(
        &self,
        engine: &Engine,
        queue: &QueueId,
        parts: NonZeroUsize,
        limit: usize,
    ) -> Surplus {
        let part_bytes = engine.options.share_bytes / 2 / to_u64(parts.get());
        let (now, index) = (engine.clock.now(), &engine.state().index);
        let id = index.ingestor_id(queue);
        let Some((id, known)) = id.and_then(|id| Some((id, index.ingestor(id)?))) else {
            return Surplus::default();
        };
        let allowed_bytes = self.allowed_bytes.get(&id).copied().unwrap_or(u64::MAX);
        let mut bytes = known.tally.backlog_bytes;
        let failed_bytes = index.failed_bytes(id);
        let excess = (bytes + failed_bytes).saturating_sub(part_bytes.min(allowed_bytes));
        let all_but_newest = known.queue.len().saturating_sub(1);
        let mut positions = Vec::new();
        for event in known.queue.iter_after(None).take(all_but_newest.min(limit)) {
            let must_yield = bytes > allowed_bytes && now.since(event.accepted_at) >= MIN_DROP_AGE;
            if bytes <= part_bytes && !must_yield {
                break;
            }
            bytes = bytes.saturating_sub(event.location.len.into());
            positions.push(Position(event.position));
        }
        Surplus {
            letter_bytes: excess.min(failed_bytes),
            events: positions,
        }
    }
}

fn held_bytes(state: &State, queues: &[u32]) -> u64 {
    queues.iter().map(|id| state.held_bytes(*id)).sum()
}

/// Returns the bytes that the `dropping` queues of one namespace can hold before [`Engine::is_reserved_for_others`]
/// refuses its senders.
fn namespace_room(state: &State, dropping: &[u32], journal_bytes: u64) -> u64 {
    let tenants = &state.index.tenants;
    let all_queues = dropping.first().map(|id| tenants.in_same_tenant(*id));
    let used = held_bytes(state, all_queues.unwrap_or_default());
    let droppable = held_bytes(state, dropping);
    let kept = used.saturating_sub(droppable);
    let spare = (journal_bytes + droppable).saturating_sub(state.live_bytes());
    let fair_part = journal_bytes / to_u64(tenants.len().max(1));
    let unreserved = spare.saturating_sub(journal_bytes / 8);
    unreserved.max(fair_part.saturating_sub(kept))
}

/// Returns the size to which the largest of `sizes` must be cut, or may grow, for all to fit into `budget`.
fn common_cap(mut sizes: Vec<u64>, mut budget: u64) -> u64 {
    sizes.sort_unstable();
    let mut cap = budget;
    for (index, size) in sizes.iter().enumerate() {
        cap = budget / to_u64(sizes.len() - index);
        if *size > cap {
            break;
        }
        budget -= size;
    }
    cap
}

#[cfg(test)]
mod tests {
    use super::common_cap;

    #[test]
    fn only_the_largest_queues_are_cut() {
        assert_eq!(common_cap(vec![90, 10, 60], 100), 45);
        assert_eq!(common_cap(vec![50, 50, 50, 50], 100), 25);
        assert_eq!(common_cap(vec![10, 20], 100), 90);
        assert_eq!(common_cap(vec![10, 0], 0), 0);
    }
}
