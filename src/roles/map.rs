//! Follows the newest version of the fleet's `ShardMap`, for a process that only reads it.

mod follower;

use std::sync::Arc;

use futures::StreamExt as _;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
    runtime::{WatchStreamExt as _, watcher},
};
use prometheus::{IntCounterVec, Opts, Registry};
use tokio::sync::watch;
use tracing::warn;

use self::follower::{Follower, MapRejection, MapUpdate};
use api::ShardMap;
use base::{
    Bucket,
    tasks::Tasks,
    time::{Clock as _, SystemClock},
};
use coordination::{
    port::{Object, Record, Stored},
    records::ShardMapSpec,
};
use ops::kube::{client, trouble::LogThrottle, waits::WatchBackoff};
use remote::view::{BucketOwner, MapView};

/// Owner of each bucket by the newest `ShardMap`, by which a gateway refuses cores that the fleet has replaced.
#[derive(Debug)]
pub(super) struct BucketOwners {
    shard_map: MapWatch,
    version: watch::Receiver<u64>,
}

impl BucketOwners {
    /// Starts a task that publishes the version number of each `ShardMap` in `shard_map`.
    pub(super) fn new(shard_map: MapWatch, tasks: &Tasks) -> Self {
        let (sender, version) = watch::channel(0);
        let mut maps = shard_map.clone();
        tasks.spawn_until_stopped("shard map versions", async move {
            while maps.changed().await.is_ok() {
                let version = maps.borrow_and_update().as_ref().map(|map| map.version);
                sender.send_replace(version.unwrap_or_default());
            }
        });
        Self { shard_map, version }
    }
}

impl MapView for BucketOwners {
    fn bucket(&self, bucket: Bucket) -> Option<BucketOwner> {
        let latest = self.shard_map.borrow();
        let map = latest.as_ref()?;
        let grant = map.grants.get(&bucket)?;
        Some(BucketOwner {
            version: map.version,
            holder: base::Holder::from(&grant.owner),
            epoch: grant.epoch,
        })
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.version.clone()
    }
}

/// The newest accepted version of the `ShardMap`; `None`: there is none yet.
pub(super) type MapWatch = watch::Receiver<Option<Arc<ShardMapSpec>>>;

/// Watches the `ShardMap` of `fleet`. An invalid or outdated version is skipped, and counted in a metric in `registry`;
/// it is up to the leader to fix it.
pub(super) fn start_watch(
    client: Client,
    fleet: &config::Fleet,
    registry: &Registry,
    tasks: &Tasks,
) -> prometheus::Result<MapWatch> {
    let rejections = register_rejections(registry)?;
    let (sender, receiver) = watch::channel(None);
    // The watch is untyped, because a typed one would fail again and again on a ShardMap that can't be parsed.
    let kind = ApiResource::erase::<ShardMap>(&());
    let api: Api<DynamicObject> = Api::namespaced_with(client, &fleet.namespace, &kind);
    let config = client::watch_config().fields(&format!("metadata.name={}", fleet.name));
    tasks.spawn_until_stopped("shard map", async move {
        let events = watcher(api, config).backoff(WatchBackoff::default());
        let mut maps = std::pin::pin!(events.applied_objects());
        let mut follower = Follower::default();
        let mut watch_errors = LogThrottle::default();
        while let Some(next) = maps.next().await {
            match next.map(|map| follower.observe(decode(&map))) {
                Err(error) => {
                    let wait =
                        watch_errors.log_interruption("ShardMaps", &error, SystemClock.instant());
                    tokio::time::sleep(wait).await;
                }
                Ok(MapUpdate::Newer(map)) => drop(sender.send_replace(Some(map))),
                Ok(MapUpdate::Same) => {}
                Ok(MapUpdate::Refused {
                    why,
                    message,
                    is_first,
                }) => {
                    rejections.with_label_values(&[why.label()]).inc();
                    if is_first {
                        warn!(
                            reason = why.label(), %message,
                            "ignoring a ShardMap; further ones are logged only after a valid one"
                        );
                    }
                }
            }
        }
    });
    Ok(receiver)
}

/// Reads a `ShardMap` object. If it can't be read, the record is `Malformed`.
fn decode(map: &DynamicObject) -> Stored {
    match serde_json::to_value(map) {
        Ok(value) => wire::decode(&Object::Map, &value),
        Err(error) => Stored {
            record: Record::Malformed(error.to_string().into()),
            resource_version: "".into(),
            uid: "".into(),
        },
    }
}

fn register_rejections(registry: &Registry) -> prometheus::Result<IntCounterVec> {
    let opts = Opts::new("shard_map_refused_total", "Ignored ShardMaps, by reason");
    let rejections = IntCounterVec::new(opts, &["reason"])?;
    registry.register(Box::new(rejections.clone()))?;
    for why in MapRejection::ALL {
        // Makes the series, so that it is there from the beginning on, at 0.
        rejections.with_label_values(&[why.label()]);
    }
    Ok(rejections)
}

#[cfg(test)]
mod tests;
