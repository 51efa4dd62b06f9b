//! Reads single objects through the cache for those who aren't queues: a failover, the fan-out, and second copies.

use std::{fmt, sync::Arc, time::Instant};

use k8s_openapi::api::core::v1::Namespace;
use kube::Client;

use super::{ObjectCache, ObjectName, ObjectReader, UsedObjects, is_absent};
use api::{Destination, receiver::ReceiverSpec};
use base::time::Clock;
use ops::kube::failure::Failure;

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

impl ObjectCache {
    /// Reads a Destination that a queue keeps in the cache. `None`: there is none.
    ///
    /// # Errors
    /// It has changed or wasn't read yet, and the API server doesn't show it.
    pub async fn read_destination(
        &self,
        (namespace, name): (&str, &str),
        client: &Client,
        clock: &dyn Clock,
    ) -> Result<Option<Arc<Destination>>, Failure> {
        let mut reader = ObjectReader::of_cache(self, client, clock, namespace);
        match reader.destination(name).await {
            Err(failure) if is_absent(&failure) => Ok(None),
            read => read.map(Some),
        }
    }
}

/// Keeps one Namespace in the cache, so that the API server is asked only after a change.
#[derive(Default)]
pub struct NamespaceProbe {
    used: UsedObjects,
}

impl fmt::Debug for NamespaceProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NamespaceProbe").finish_non_exhaustive()
    }
}

impl NamespaceProbe {
    /// Returns the Namespace as it was read at `not_before` or later. `None`: there is none.
    pub async fn read(
        &mut self,
        (name, not_before): (&str, Option<Instant>),
        cache: &ObjectCache,
        client: &Client,
        clock: &dyn Clock,
    ) -> Result<Option<Arc<Namespace>>, Failure> {
        let mut reader = ObjectReader::of_cache(cache, client, clock, name);
        reader.newest_read_at = not_before;
        let read = reader.namespace().await;
        self.used = reader.used;
        match read {
            Err(failure) if is_absent(&failure) => Ok(None),
            read => read.map(Some),
        }
    }
}
