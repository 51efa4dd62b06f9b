//! Learns whether the cluster still has the CRDs of 0.7.0. A status with the fields that they lack would never equal the
//! stored one, and be written again and again.

use tracing::warn;

use api::{Ingestor, IngestorStatus};

#[derive(Debug, Default)]
pub(super) struct PrunedFields {
    earlier_failures: bool,
}

fn remembers_earlier_failures(status: &IngestorStatus) -> bool {
    let (mut entries, mut refusals) = (status.destinations.iter(), status.refused_requests.iter());
    entries.any(|it| it.was_behind_since.is_some()) || refusals.any(|it| !it.counted.is_empty())
}

impl PrunedFields {
    /// Compares a status with what the API server has stored of it, and warns once of a loss.
    pub(super) fn learn(&mut self, written: &IngestorStatus, stored: &Ingestor) {
        let Some(stored) = &stored.status else {
            return;
        };
        let is_lost = remembers_earlier_failures(written) && !remembers_earlier_failures(stored);
        if is_lost && !std::mem::replace(&mut self.earlier_failures, true) {
            warn!(
                "the cluster's CRDs are older than this release, so statuses can't count refused requests through a restart, or date an outage through a suspension: apply the CRDs of this release (zen-fabric crd)"
            );
        }
    }

    pub(super) fn remove_from(&self, status: &mut IngestorStatus) {
        if self.earlier_failures {
            for entry in &mut status.destinations {
                entry.was_behind_since = None;
            }
            for entry in &mut status.refused_requests {
                entry.counted.clear();
            }
        }
    }
}
