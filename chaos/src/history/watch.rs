//! Watches Kubernetes objects during a chaos test and records their changes, also after outages of the API server.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base::{Epoch, tasks::Tasks};
use coordination::{
    port::{Object, Record},
    text,
};
use futures::StreamExt as _;
use harness::{
    clock::Moment,
    endpoints::event_number,
    objects::{INGESTORS, Kind, LEASES, OBSERVATIONS, SHARDMAPS, name_of, text},
};
use kube::{
    Api, Client,
    core::{ApiResource, DynamicObject},
    runtime::{
        WatchStreamExt as _,
        utils::Backoff,
        watcher::{self, Event, watcher},
    },
};
use parking_lot::Mutex;
use serde_json::Value;
use wire::FleetNames;

use super::{History, ObjectChange, State};

/// Record of all changes of objects during a chaos test, to which several watches write.
pub type Shared = Arc<Mutex<History>>;

/// Waits 100 ms before a failed watch starts again: short compared with the measured times, but no load on a server
/// that is down.
#[derive(Debug)]
struct RetryDelay;

impl Iterator for RetryDelay {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(Duration::from_millis(100))
    }
}

impl Backoff for RetryDelay {
    fn reset(&mut self) {}
}

/// Starts watches for everything that gateways and cores write: Leases and the ShardMap in `system`, Ingestors and
/// Observations in `load`.
pub fn watch_all(
    client: &Client,
    system: &FleetNames,
    load: &str,
    history: &Shared,
    tasks: &Tasks,
) {
    for (kind, namespace) in [
        (LEASES, &*system.namespace),
        (SHARDMAPS, &*system.namespace),
        (INGESTORS, load),
        (OBSERVATIONS, load),
    ] {
        let api = Api::namespaced_with(client.clone(), namespace, &resource(kind));
        let (history, fleet, stop) = (Shared::clone(history), system.clone(), tasks.token());
        tasks.spawn("watch", async move {
            stop.run_until_cancelled(watch(api, kind, &fleet, &history))
                .await;
        });
    }
}

fn resource((version, plural): Kind) -> ApiResource {
    let (group, number) = version.split_once('/').unwrap_or(("", version));
    ApiResource {
        group: group.to_owned(),
        version: number.to_owned(),
        api_version: version.to_owned(),
        // Only the plural is part of a request.
        kind: plural.to_owned(),
        plural: plural.to_owned(),
    }
}

async fn watch(api: Api<DynamicObject>, kind: Kind, fleet: &FleetNames, history: &Mutex<History>) {
    let events = watcher(api, watcher::Config::default()).backoff(RetryDelay);
    let mut events = std::pin::pin!(events);
    // The objects that exist, and those of a list that is being read.
    let (mut known, mut listed) = (BTreeMap::new(), None);
    let record = |object: &Value, is_deleted| {
        if kind == OBSERVATIONS {
            // Deletions are not noted: the run lists at its end what is stored.
            let (name, number) = (name_of(object), event_number(object));
            let (uid, source) = (text(object, "/metadata/uid"), text(object, "/spec/source"));
            let mut history = history.lock();
            return history.observe(name, uid, source, number, Moment::now());
        }
        if let Some(state) = to_state(object, kind, is_deleted, fleet) {
            history.lock().add(ObjectChange {
                at: Moment::now(),
                version: version(object),
                state,
            });
        }
    };
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Init) => listed = Some(BTreeMap::new()),
            Ok(Event::InitApply(object) | Event::Apply(object)) => {
                let object = serde_json::to_value(object).unwrap_or_default();
                let name = name_of(&object).to_owned();
                if known.get(&name).map(version) != Some(version(&object)) {
                    record(&object, false);
                }
                if kind != OBSERVATIONS {
                    listed.as_mut().unwrap_or(&mut known).insert(name, object);
                }
            }
            Ok(Event::InitDone) => {
                let present = listed.take().unwrap_or_default();
                for (_, is_deleted) in known
                    .iter()
                    .filter(|(name, _)| !present.contains_key(*name))
                {
                    record(is_deleted, true);
                }
                known = present;
            }
            Ok(Event::Delete(object)) => {
                let object = serde_json::to_value(object).unwrap_or_default();
                known.remove(name_of(&object));
                if kind != OBSERVATIONS {
                    record(&object, true);
                }
            }
            // The next changes were compacted, so the objects are listed anew.
            Err(watcher::Error::WatchError(_)) => history.lock().gaps += 1,
            Err(_) => {}
        }
    }
}

/// Returns an object's resource version as a number. With a single etcd the versions are comparable.
#[must_use]
pub fn version(object: &Value) -> u64 {
    let version = text(object, "/metadata/resourceVersion");
    version.parse().unwrap_or_default()
}

/// Reduces an object to what the checks need; returns `None` if they need nothing of it.
fn to_state(object: &Value, kind: Kind, is_deleted: bool, fleet: &FleetNames) -> Option<State> {
    if kind == SHARDMAPS {
        if is_deleted {
            return Some(State::MapGone);
        }
        return Some(match text::read(object.get("spec")?) {
            Ok(map) => State::Map(map.into()),
            Err(why) => State::MapUnreadable(why.to_string()),
        });
    }
    if kind == INGESTORS {
        let owner = object.pointer("/status/owner").filter(|_| !is_deleted)?;
        let epoch = Epoch(owner.get("epoch")?.as_u64()?);
        let (uid, holder) = (text(object, "/metadata/uid"), text(owner, "/holder"));
        return Some(State::Owner(uid.to_owned(), holder.parse().ok()?, epoch));
    }
    let lease = fleet.lease(name_of(object))?;
    if is_deleted {
        return Some(match lease {
            Object::Leader => State::LeaderGone,
            Object::Member(_) | Object::Map => State::MemberGone,
        });
    }
    match wire::decode(&lease, object).record {
        Record::Leader(record) => Some(State::Leader(record.holder)),
        Record::Member(record) => Some(State::Member(record.holder, record.life)),
        Record::Map(_) | Record::Malformed(_) => None,
    }
}
