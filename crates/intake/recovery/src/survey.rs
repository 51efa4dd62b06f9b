//! Reads from journals what a plan needs: their queues, and whose those are.

use std::collections::{BTreeMap, VecDeque};

use crate::{GatewayJournal, batch::SourceJournal, plan::Queue};
use api::{
    decision::{DecisionSpec, Identity, QueueSpec},
    destination::DestinationReason,
};
use base::{LetterId, Millis, QueueId};
use decide::forward::StoredPolicy;
use journal::port::{Endpoints as _, Log as _};

/// Number of dead letters that one call lists.
const LETTER_PAGE: usize = 1_000;

#[derive(Default)]
pub(crate) struct DeadLetters {
    /// Those that nobody has retried or cancelled, and that haven't expired. The oldest is first.
    pub(crate) ids: VecDeque<LetterId>,
    /// True if one was given up because its namespace was deleted and created again.
    pub(crate) has_replaced_namespace: bool,
}

fn parse_queue(id: &QueueId, specs: &[impl AsRef<str>]) -> Option<Queue> {
    let parse = |text: &str| serde_json::from_str::<QueueSpec>(text).ok();
    let spec = parse(specs.first()?.as_ref())?;
    let policies = specs.iter().map(|it| StoredPolicy::in_spec(it.as_ref()));
    Some(Queue {
        id: id.clone(),
        ingestor: spec.ingestor,
        destination: spec.forward.destination,
        policies: policies.collect(),
    })
}

impl GatewayJournal {
    /// Returns a queue that an Ingestor of this cluster names now.
    pub(crate) fn target(&self, id: &QueueId) -> Option<Queue> {
        let (ingestor, destination) = id.split_forward_queue()?;
        let state = self.facts.facts(&ingestor)?;
        state.entries().find(|it| it.name == destination)?;
        parse_queue(id, &[self.wal.spec_in_force(id)?.text])
    }

    /// Returns the number of an Ingestor's entries with `DropOldest`. `None`: that of `queue` isn't one.
    pub(crate) fn dropping_entries_beside(&self, queue: &QueueId) -> Option<u64> {
        let (ingestor, destination) = queue.split_forward_queue()?;
        let state = self.facts.facts(&ingestor)?;
        let dropping = || state.entries().filter(|it| it.drops_oldest);
        dropping()
            .any(|it| it.name == destination)
            .then(|| dropping().count() as u64)
    }

    /// Returns whether a queue's Destination has `subscribers`.
    pub(crate) fn is_shared(&self, queue: &QueueId) -> bool {
        self.receiver_of(queue).as_deref() == Some(fan_out::RECEIVER_NAME)
    }

    /// `None`: the gateway hasn't read a usable Destination.
    pub(crate) fn receiver_of(&self, queue: &QueueId) -> Option<String> {
        let (ingestor, destination) = queue.split_forward_queue()?;
        let state = self.facts.facts(&ingestor)?;
        state
            .entries()
            .find(|it| it.name == destination)?
            .host
            .clone()
    }

    pub(crate) fn targets(&self) -> Vec<Queue> {
        let mut ids = Vec::new();
        for (ingestor, state) in self.facts.all() {
            ids.extend(state.entries().map(|it| ingestor.forward_queue(&it.name)));
        }
        ids.iter().filter_map(|id| self.target(id)).collect()
    }
}

impl SourceJournal {
    /// Returns the queues for Destinations, each with its number of waiting events.
    pub(crate) fn backlogs(&self) -> impl Iterator<Item = (QueueId, u64)> + use<> {
        let all = self.queues.tallies().into_iter();
        all.filter(|(id, _)| id.history_owner().is_none())
            .map(|(id, tally)| (id, tally.backlog))
    }

    /// `None`: the journal has lost its specs.
    pub(crate) fn queue(&self, id: &QueueId) -> Option<Queue> {
        match self.wal.spec_in_force(id) {
            Some(spec) => parse_queue(id, &[spec.text]),
            None => parse_queue(id, &self.queues.specs(id)),
        }
    }

    /// Returns the Ingestors that existed when the journal was last served.
    pub(crate) fn ingestors_in_force(&self) -> Vec<Identity> {
        let uids = self.wal.tallies().into_iter();
        let specs = uids.filter_map(|(uid, _)| self.wal.spec_in_force(&uid));
        specs.filter_map(|it| Identity::in_spec(&it.text)).collect()
    }

    /// Returns the owners of all queues of which the journal has a spec, also of empty ones.
    pub(crate) fn owners_of_queues(&self) -> Vec<Identity> {
        let queues = self.backlogs().filter_map(|(id, _)| self.queue(&id));
        queues.map(|it| it.ingestor).collect()
    }

    /// Returns the Ingestors with events that await their Observation, each with their number.
    pub(crate) fn awaiting_observation(&self) -> Vec<(Identity, u64)> {
        let describe = |(uid, backlog)| {
            let spec: DecisionSpec = serde_json::from_str(&self.queues.spec(&uid)?).ok()?;
            spec.makes_observations()
                .then_some((spec.ingestor, backlog))
        };
        let tallies = self.wal.tallies().into_iter();
        let backlogs = tallies.map(|(uid, tally)| (uid, tally.backlog));
        let waiting = backlogs.filter(|(_, backlog)| *backlog > 0);
        waiting.filter_map(describe).collect()
    }

    pub(crate) async fn dead_letters(&self) -> BTreeMap<QueueId, DeadLetters> {
        let unwanted = [DestinationReason::Skipped, DestinationReason::Expired];
        let (mut by_queue, mut after) = (BTreeMap::<_, DeadLetters>::new(), None);
        loop {
            let is_queue = Box::new(|id: &QueueId| id.split_forward_queue().is_some());
            let listing = (self.queues).letters_of(is_queue, Millis(i64::MIN), after, LETTER_PAGE);
            let page = listing.await;
            let Some(last) = page.last() else {
                return by_queue;
            };
            after = Some(last.id);
            for letter in page {
                let is_unwanted = unwanted
                    .iter()
                    .any(|it| it.as_str() == &*letter.letter.reason);
                if !letter.replayed && !is_unwanted {
                    let of_queue = by_queue.entry(letter.ingestor).or_default();
                    of_queue.ids.push_back(letter.id);
                    of_queue.has_replaced_namespace |=
                        *letter.letter.reason == *DestinationReason::NamespaceReplaced.as_str();
                }
            }
        }
    }
}
