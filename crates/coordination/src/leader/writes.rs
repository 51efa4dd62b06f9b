//! Sends the leader's requests to the API server: writes of the `ShardMap`, and deletions of dead replicas' Leases.

use std::sync::Arc;

use super::super::{
    out::{Out, Purpose},
    port::{Moment, Object, Op, Record, ResourceVersion},
    records::{Life, ShardMapSpec},
    view::View,
};

/// Writes the ShardMap `next`: replaces the stored one at `version`, or creates it if there is none.
pub(super) fn write(
    now: Moment,
    next: Arc<ShardMapSpec>,
    at: Option<ResourceVersion>,
    out: &mut Out,
) {
    let record = Record::Map(Arc::clone(&next));
    let op = match at {
        Some(resource_version) => Op::Replace {
            record,
            resource_version,
        },
        None => Op::Create(record),
    };
    out.ask(now, Object::Map, Purpose::Map(next), op);
}

/// Deletes the ShardMap, if there is one. `stored` has its resourceVersion and UID, which are the preconditions.
pub(super) fn delete_map(now: Moment, at: Option<(ResourceVersion, Arc<str>)>, out: &mut Out) {
    if let Some((resource_version, uid)) = at {
        let op = Op::Delete {
            uid,
            resource_version,
        };
        out.ask(now, Object::Map, Purpose::Unmap, op);
    }
}

/// Deletes the member Leases of replicas that have been dead for `Timing::bury`.
pub(super) fn delete_dead_leases(now: Moment, view: &View, out: &mut Out) {
    for (pod, observed) in &view.roster {
        let dead = observed
            .record
            .as_ref()
            .is_some_and(|record| record.life != Life::Live);
        let (true, Some(at)) = (dead, &observed.resource_version) else {
            continue;
        };
        let Some(due) = view.contact.due(now, observed.changed, view.timing.bury) else {
            continue;
        };
        let object = Object::Member(pod.clone());
        if now < due {
            out.wake_at(due);
        } else if !out.busy(&object) {
            let op = Op::Delete {
                uid: Arc::clone(&observed.uid),
                resource_version: Arc::clone(at),
            };
            out.ask(now, object, Purpose::Bury, op);
        }
    }
}
