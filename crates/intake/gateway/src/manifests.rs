//! Keeps what other gateways must agree with before they store an Ingestor's events, for each open endpoint.

use std::{collections::HashMap, sync::Arc};

use parking_lot::RwLock;

use base::IngestorUid;
use endpoint::routes::{Route, State};
use region::drift::{self, Digests};

/// An open route, and the digests of exactly that route.
#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) route: Arc<Route>,
    pub(crate) digests: Digests,
    pub(crate) has_ordered_entry: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Manifests {
    by_ingestor: RwLock<HashMap<IngestorUid, Arc<Manifest>>>,
    /// For each Destination with ready subscribers, the digest of their names.
    subscribers: RwLock<HashMap<fan_out::Name, u64>>,
}

impl Manifests {
    pub(crate) fn get(&self, ingestor: &IngestorUid) -> Option<Arc<Manifest>> {
        self.by_ingestor.read().get(ingestor).cloned()
    }

    pub(crate) fn set(&self, ingestor: &IngestorUid, manifest: Option<Manifest>) {
        let mut all = self.by_ingestor.write();
        match manifest {
            Some(manifest) => all.insert(ingestor.clone(), Arc::new(manifest)),
            None => all.remove(ingestor),
        };
    }

    /// `names` must be sorted.
    pub(crate) fn set_subscribers(&self, destination: &fan_out::Name, names: &[&str]) {
        let mut all = self.subscribers.write();
        if names.is_empty() {
            all.remove(destination);
        } else {
            all.insert(
                destination.clone(),
                drift::subscribers_digest(&destination.name, names),
            );
        }
    }

    /// Returns the digests that regions compare, in which subscribers count as outputs. The ring leaves those out,
    /// since all its gateways have the same ones.
    pub(crate) fn digests_for_regions(&self, manifest: &Manifest) -> Digests {
        let (mut digests, subscribers) = (manifest.digests, self.subscribers.read());
        if let State::Open { spec, .. } = &manifest.route.state
            && !subscribers.is_empty()
        {
            for queue in spec.forward_queues.iter() {
                let destination =
                    fan_out::Name::new(&manifest.route.endpoint.namespace, queue.destination());
                digests.output ^= subscribers.get(&destination).unwrap_or(&0);
            }
        }
        digests
    }

    pub(crate) fn with_placement(&self) -> Vec<Arc<Manifest>> {
        let all = self.by_ingestor.read();
        let placed = all
            .values()
            .filter(|it| it.route.endpoint.placement.is_some());
        placed.cloned().collect()
    }
}
