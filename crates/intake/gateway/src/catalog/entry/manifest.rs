//! Describes an entry for others: its digests for other gateways, and its specs and facts for stored journals.

use std::sync::Arc;

use crate::{catalog::Catalog, journals::specs::ActiveSpecs, manifests::Manifest};
use base::{HISTORY_QUEUE, IngestorUid};
use endpoint::routes::State;
use region::drift::{self, OutputsInForce};
use reports::facts::IngestorState;

impl Catalog {
    /// Returns the specs that the local journal has for an Ingestor's new events.
    pub(crate) fn active_specs(&self, ingestor: &IngestorUid) -> Option<ActiveSpecs> {
        let entry = self.entries.get(self.by_uid.get(ingestor)?)?;
        Some(ActiveSpecs {
            spec: entry.active_spec.clone().filter(|_| !entry.lacks_queues)?,
            text: Arc::clone(&entry.active_source.0),
            invalid_entries: entry.queue_specs.invalid_entries.clone(),
        })
    }

    pub(crate) fn all_facts(&self) -> impl Iterator<Item = (IngestorUid, Option<IngestorState>)> {
        let entries = self.entries.values();
        entries.map(|it| (it.uid.clone(), it.reported_status.clone()))
    }

    /// Returns an Ingestor's manifest as of the last [`Catalog::reconcile`]. `None`: it has no open endpoint.
    pub(crate) fn manifest(&self, ingestor: &IngestorUid) -> Option<Manifest> {
        let entry = self.entries.get(self.by_uid.get(ingestor)?)?;
        let (route, wanted) = (entry.route.as_ref()?, &entry.ingestor.spec);
        let State::Open { spec, .. } = &route.state else {
            return None;
        };
        let queues = spec.forward_queues.iter().map(|it| &it.spec().forward);
        let (history, entries): (Vec<_>, _) =
            queues.partition(|it| it.destination == HISTORY_QUEUE);
        let outputs = OutputsInForce {
            entries,
            filters: (!spec.only_forwards).then_some(&entry.active_source.1),
            // A gateway without a history has no queue for it, which is no difference of manifests.
            has_keep_for: !history.is_empty()
                || (!self.keeps_history && wanted.output.keep_for.is_some()),
        };
        Some(Manifest {
            route: Arc::clone(route),
            digests: drift::digests(wanted, outputs),
            has_ordered_entry: wanted.output.destinations.iter().any(|it| it.ordered),
        })
    }
}
