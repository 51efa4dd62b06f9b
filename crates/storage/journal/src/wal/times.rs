//! Tells from the index alone when undelivered events were accepted, by which searches find them.

use std::collections::BTreeSet;

use super::Engine;
use base::{LetterId, Millis, Position, QueueId};

impl Engine {
    pub(super) fn waiting_accepted_at(&self, queue: &QueueId, times: &[Millis]) -> Vec<Position> {
        let index = &self.state().index;
        let ingestor = index.ingestor_id(queue).and_then(|id| index.ingestor(id));
        let waiting = ingestor
            .into_iter()
            .flat_map(|it| it.queue.iter_after(None));
        let is_wanted = |at: &Millis| {
            times.first() <= Some(at) && Some(at) <= times.last() && times.binary_search(at).is_ok()
        };
        let found = waiting.filter(|event| is_wanted(&event.accepted_at));
        found.map(|event| Position(event.position)).collect()
    }

    pub(super) fn waiting_times(&self, queue: &QueueId, limit: usize) -> Option<Vec<Millis>> {
        let index = &self.state().index;
        let known = index.ingestor_id(queue).and_then(|id| index.ingestor(id));
        let mut events = known.into_iter().flat_map(|it| it.queue.iter_after(None));
        let times = events
            .by_ref()
            .take(limit)
            .map(|it| it.accepted_at)
            .collect();
        events.next().is_none().then_some(times)
    }

    pub(super) fn letters_of_event(
        &self,
        queues: &[QueueId],
        accepted_at: Millis,
        event_id: &str,
    ) -> Vec<LetterId> {
        let index = &self.state().index;
        let is_wanted = |owner| queues.iter().any(|it| index.ingestor_id(it) == Some(owner));
        let found = index.letters_of_event(accepted_at, event_id).into_iter();
        let found = found.filter(|(_, it)| is_wanted(it.ingestor));
        found.map(|(id, _)| id).collect()
    }

    pub(super) fn unreplayed_letters(&self, queues: &[QueueId]) -> Vec<(Millis, LetterId)> {
        let mut found = Vec::new();
        if queues.is_empty() {
            return found;
        }
        let index = &self.state().index;
        let owners: BTreeSet<_> = queues
            .iter()
            .filter_map(|it| index.ingestor_id(it))
            .collect();
        for (position, letters) in index
            .dead_letters
            .iter()
            .filter(|(_, it)| owners.contains(&it.ingestor))
        {
            let record = self.record_id(*position);
            let unreplayed = letters
                .replay_marks
                .iter()
                .filter(|(_, is_replayed)| !is_replayed);
            found.extend(
                unreplayed.map(|&(index, _)| (letters.accepted_at, LetterId { record, index })),
            );
        }
        found
    }
}
