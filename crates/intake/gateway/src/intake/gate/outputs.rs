//! Reads what the Destinations of an Ingestor, and those of its subscribers, mean for a second copy and for order.

use std::time::Instant;

use tokio::time::timeout;

use crate::intake::{Intake, store::Submission};
use base::{HISTORY_QUEUE, QueueId};
use endpoint::routes::{Route, Spec};
use fan_out::Name;
use outbound::forward::{EntryOrder, IngestorTable as _};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outputs {
    /// True for `reply`, and for a command, which must run only once.
    pub(super) forbid_repeats: bool,
    pub(super) are_shared: bool,
}

/// What one Destination does with an event.
#[derive(Clone, Copy, Debug)]
enum Receiver {
    Subscribers,
    Service { may_repeat: bool },
}

impl Intake {
    pub(super) async fn read_outputs(
        &self,
        it: Submission<'_>,
        deadline: Instant,
    ) -> Result<Outputs, String> {
        let mut outputs = Outputs {
            forbid_repeats: it.route.endpoint.reply.is_some(),
            are_shared: false,
        };
        let mut unread: Vec<_> = queues_of(it.spec).collect();
        let (mut shared, mut failure) = (Vec::new(), None);
        while !outputs.forbid_repeats
            && let Some((queue, name)) = unread.pop()
        {
            match self.read_receiver(&queue, &name, deadline).await {
                Ok(Receiver::Subscribers) if shared.contains(&name) => {}
                Ok(Receiver::Subscribers) => {
                    outputs.are_shared = true;
                    unread.extend(self.queues_of_subscribers(&name));
                    shared.push(name);
                }
                Ok(Receiver::Service { may_repeat }) => outputs.forbid_repeats = !may_repeat,
                Err(why) => failure = Some(why),
            }
        }
        failure
            .filter(|_| !outputs.forbid_repeats)
            .map_or(Ok(outputs), Err)
    }

    /// Returns whether an entry of the Ingestor is `ordered`, or one of a subscriber.
    pub(in crate::intake) fn has_ordered_output(&self, route: &Route, spec: &Spec) -> bool {
        let manifest = self.manifests.get(&route.ingestor);
        if manifest.is_some_and(|it| it.has_ordered_entry) {
            return true;
        }
        let (mut unread, mut shared) = (queues_of(spec).collect::<Vec<_>>(), Vec::new());
        while let Some((queue, name)) = unread.pop() {
            if self.local.statuses.entry_policy(&queue).order == EntryOrder::Ordered {
                return true;
            }
            if self.local.fan_out.is_shared(&queue) == Some(false) || shared.contains(&name) {
                continue;
            }
            let of_subscribers = self.queues_of_subscribers(&name);
            if !of_subscribers.is_empty() {
                unread.extend(of_subscribers);
                shared.push(name);
            }
        }
        false
    }

    /// The queues keep their Destinations in the cache, so the API server is asked only after a change. One that is
    /// missing, as between a prune and the next sync, or that can't be read, counts as what it was last.
    async fn read_receiver(
        &self,
        queue: &QueueId,
        name: &Name,
        deadline: Instant,
    ) -> Result<Receiver, String> {
        let (cache, client) = (&self.forward_objects, &self.client);
        let reading = cache.read_destination((&name.namespace, &name.name), client, &*self.clock);
        let last_known = || {
            if self.local.fan_out.is_shared(queue) == Some(true) {
                return Some(Receiver::Subscribers);
            }
            let may_repeat = self.local.statuses.may_repeat(queue)?;
            Some(Receiver::Service { may_repeat })
        };
        match timeout(self.time_until(deadline), reading).await {
            Ok(Ok(Some(it))) if it.spec.subscribers.is_some() => Ok(Receiver::Subscribers),
            Ok(Ok(Some(it))) => Ok(Receiver::Service {
                may_repeat: !it.spec.forbids_repeats(),
            }),
            // Otherwise one subscriber's typo would refuse all senders of its publisher.
            Ok(Ok(None)) => Ok(last_known().unwrap_or(Receiver::Service { may_repeat: true })),
            Ok(Err(failure)) => last_known().ok_or_else(|| failure.to_string()),
            Err(_) => last_known().ok_or_else(|| format!("the API server is slow to show {name}")),
        }
    }

    /// Anybody can subscribe to any Destination, so only those count whom it has admitted.
    fn queues_of_subscribers(&self, shared: &Name) -> Vec<(QueueId, Name)> {
        let Some(table) = self.local.pools.subscribers.load_full() else {
            return Vec::new();
        };
        let listed = table.listing.get(shared).into_iter();
        let admitted = listed
            .flat_map(|it| &it.subscribers)
            .filter(|(team, _)| self.local.fan_out.may_admit(shared, team));
        let specs = admitted.filter_map(|(_, it)| table.settings.get(&it.uid)?.spec.as_ref());
        specs.flat_map(queues_of).collect()
    }
}

/// Returns each queue with its Destination.
fn queues_of(spec: &Spec) -> impl Iterator<Item = (QueueId, Name)> {
    let queues = spec.forward_queues.iter();
    queues
        .filter(|it| it.destination() != HISTORY_QUEUE)
        .map(|it| {
            let destination = Name::new(&it.spec().ingestor.namespace, it.destination());
            (it.id.clone(), destination)
        })
}
