//! Tells whether a Destination is missing or paused. Its queue reports neither while it has no events.

use std::fmt;

use kube::Client;

use super::{ObjectCache, ObjectName, ObjectReader, UsedObjects, is_absent};
use api::receiver::ReceiverSpec;
use base::time::Clock;

/// Keeps one Destination in the cache, so that the API server is asked only after a change.
#[derive(Default)]
pub struct DestinationProbe {
    used: UsedObjects,
    obstacle: Option<&'static str>,
}

impl fmt::Debug for DestinationProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DestinationProbe").finish_non_exhaustive()
    }
}

impl DestinationProbe {
    /// Returns why the Destination takes no events, in words that follow its name. After a failed read, the last
    /// result stays.
    pub async fn obstacle(
        &mut self,
        (namespace, name): &ObjectName,
        cache: &ObjectCache,
        client: &Client,
        clock: &dyn Clock,
    ) -> Option<&'static str> {
        let mut reader = ObjectReader::of_cache(cache, client, clock, namespace);
        self.obstacle = match reader.destination(name).await {
            Ok(it) if !it.spec.enabled => Some("is paused"),
            Ok(it) if matches!(it.spec.receiver(), Some(ReceiverSpec::Forward(_))) => None,
            Ok(_) => Some("takes only Observations"),
            Err(failure) if is_absent(&failure) => Some("is missing"),
            Err(_) => self.obstacle,
        };
        self.used = reader.used;
        self.obstacle
    }
}
