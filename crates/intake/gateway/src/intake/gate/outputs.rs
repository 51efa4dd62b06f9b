//! Reads what the Destinations of an Ingestor, and those of its subscribers, mean for a second copy.

use std::sync::Arc;

use crate::intake::{Intake, store::Submission};
use api::Destination;
use base::HISTORY_QUEUE;
use decide::forward::CompiledQueue;
use endpoint::routes::Spec;
use fan_out::Name;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outputs {
    /// True for `reply`, and for a command, which must run only once.
    pub(super) forbid_repeats: bool,
    pub(super) are_shared: bool,
}

impl Intake {
    /// The queues keep their Destinations in the cache, so the API server is asked only after a change.
    pub(super) async fn read_outputs(&self, it: Submission<'_>) -> Result<Outputs, String> {
        let mut outputs = Outputs {
            forbid_repeats: it.route.endpoint.reply.is_some(),
            are_shared: false,
        };
        let mut unread: Vec<Name> = destinations_of(it.spec).collect();
        let mut read = Vec::new();
        let mut failure = None;
        while !outputs.forbid_repeats
            && let Some(name) = unread.pop()
        {
            match self.read_destination(&name).await {
                Ok(Some(it)) if it.spec.subscribers.is_some() && !read.contains(&name) => {
                    outputs.are_shared = true;
                    unread.extend(self.destinations_of_subscribers(&name));
                    read.push(name);
                }
                Ok(Some(it)) => outputs.forbid_repeats = it.spec.forbids_repeats(),
                Ok(None) => {}
                Err(why) => failure = Some(why),
            }
        }
        failure
            .filter(|_| !outputs.forbid_repeats)
            .map_or(Ok(outputs), Err)
    }

    async fn read_destination(&self, name: &Name) -> Result<Option<Arc<Destination>>, String> {
        let (cache, client) = (&self.forward_objects, &self.client);
        let reading = cache.read_destination((&name.namespace, &name.name), client, &*self.clock);
        reading.await.map_err(|failure| failure.to_string())
    }

    /// Anybody can subscribe to any Destination, so only those count whom it has admitted.
    fn destinations_of_subscribers(&self, shared: &Name) -> Vec<Name> {
        let Some(table) = self.local.pools.subscribers.load_full() else {
            return Vec::new();
        };
        let listed = table.listing.get(shared).into_iter();
        let admitted = listed
            .flat_map(|it| &it.subscribers)
            .filter(|(team, _)| self.local.fan_out.may_admit(shared, team));
        let specs = admitted.filter_map(|(_, it)| table.settings.get(&it.uid)?.spec.as_ref());
        specs.flat_map(destinations_of).collect()
    }
}

fn destinations_of(spec: &Spec) -> impl Iterator<Item = Name> {
    let name_of = |it: &CompiledQueue| Name::new(&it.spec().ingestor.namespace, it.destination());
    let queues = spec.forward_queues.iter();
    queues
        .filter(|it| it.destination() != HISTORY_QUEUE)
        .map(name_of)
}
