//! Keeps what other gateways must agree with before they store an Ingestor's events, for each open endpoint.

use std::{collections::HashMap, sync::Arc};

use parking_lot::RwLock;

use base::IngestorUid;
use endpoint::routes::Route;
use region::drift::Digests;

/// An open route, and the digests of exactly that route.
#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) route: Arc<Route>,
    pub(crate) digests: Digests,
    pub(crate) has_ordered_entry: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Manifests(RwLock<HashMap<IngestorUid, Arc<Manifest>>>);

impl Manifests {
    pub(crate) fn get(&self, ingestor: &IngestorUid) -> Option<Arc<Manifest>> {
        self.0.read().get(ingestor).cloned()
    }

    pub(crate) fn set(&self, ingestor: &IngestorUid, manifest: Option<Manifest>) {
        let mut all = self.0.write();
        match manifest {
            Some(manifest) => all.insert(ingestor.clone(), Arc::new(manifest)),
            None => all.remove(ingestor),
        };
    }

    pub(crate) fn with_placement(&self) -> Vec<Arc<Manifest>> {
        let all = self.0.read();
        let placed = all
            .values()
            .filter(|it| it.route.endpoint.placement.is_some());
        placed.cloned().collect()
    }
}
