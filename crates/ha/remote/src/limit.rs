//! Limits the events that a gateway accepts from sources inside the cluster, apart from its journal's free space.

use std::fmt;

use base::IngestorUid;

/// Limits how many events a gateway accepts from sources inside the cluster, such as watches of Kubernetes objects.
pub trait SourceLimit: Send + Sync + fmt::Debug + 'static {
    /// Checks whether the gateway accepts more events from an Ingestor's source now.
    ///
    /// # Errors
    /// The limit is reached. The text says why, for the Ingestor's status, and the source tries again.
    fn check(&self, ingestor: &IngestorUid) -> Result<(), String>;

    /// Counts stored events of an Ingestor towards the rate limit for events from inside the cluster.
    fn spend(&self, ingestor: &IngestorUid, events: u64);
}

/// A [`SourceLimit`] that refuses no events.
#[cfg(any(test, feature = "testing"))]
#[derive(Clone, Copy, Debug, Default)]
pub struct Unlimited;

#[cfg(any(test, feature = "testing"))]
impl SourceLimit for Unlimited {
    fn check(&self, _: &IngestorUid) -> Result<(), String> {
        Ok(())
    }

    fn spend(&self, _: &IngestorUid, _: u64) {}
}
