//! Encodes the records of the coordination for the API server, as real Leases and the `ShardMap` in JSON. The
//! modules [`message`] and [`swim`] encode the messages between replicas, as bytes.
//!
//! There is no I/O here. Where a Lease has a field for something, that is used, so that `kubectl get leases` tells who
//! leads and who lives; the rest are annotations. What can't be read is [`Record::Malformed`] and says why.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod lease;
mod map;
pub mod message;
pub mod swim;

use std::sync::Arc;

use ::proto::fleet as proto;
use serde_json::{Value, json};

use coordination::port::{Object, Record, Stored};

use base::replica::MEMBER_LEASE_INFIX;

/// Namespace and name prefix of a fleet's Leases and its ShardMap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetNames {
    pub namespace: Arc<str>,
    /// Prefix of the names of the fleet's Leases and its ShardMap.
    pub release: Arc<str>,
    /// True if member Leases are owned by their Pods, so that they are deleted with them. It must be false where there
    /// are no real Pods (`dev`): the garbage collector would delete a Lease whose owner doesn't exist.
    pub owned: bool,
}

/// `leaseDurationSeconds` of a Lease, for readers that are not replicas: [`coordination::timing::Timing::lease`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seconds(pub u32);

/// Reason why a Lease or the ShardMap can't be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The Lease or the ShardMap lacks this required field.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A field of the Lease has a wrong value.
    #[error("{field} is `{found}`: {expected}")]
    Wrong {
        field: &'static str,
        /// Wrong value that the field has, cut off after 100 characters.
        found: String,
        expected: &'static str,
    },
    /// The ShardMap has impossible values.
    #[error(transparent)]
    Map(#[from] coordination::text::Malformed),
}

impl Malformed {
    fn wrong(field: &'static str, found: &str, expected: &'static str) -> Self {
        Self::Wrong {
            field,
            // The value is truncated, because an edited object may hold a megabyte.
            found: found.chars().take(100).collect(),
            expected,
        }
    }
}

impl FleetNames {
    /// Returns the name of the leader Lease, a member Lease or the ShardMap. The prefix `release` is the fleet's name.
    #[must_use]
    pub fn name(&self, object: &Object) -> String {
        match object {
            Object::Leader => format!("{}-leader", self.release),
            Object::Member(pod) => format!("{}{MEMBER_LEASE_INFIX}{pod}", self.release),
            Object::Map => self.release.to_string(),
        }
    }

    /// Parses the name of a Lease: `<release>-leader` or `<release>-member-<pod>`, where `release` is the prefix of
    /// this fleet's objects. `None`: the Lease doesn't belong to the fleet.
    #[must_use]
    pub fn lease(&self, name: &str) -> Option<Object> {
        let suffix = name.strip_prefix(&*self.release)?;
        if suffix == "-leader" {
            return Some(Object::Leader);
        }
        let pod = suffix
            .strip_prefix(MEMBER_LEASE_INFIX)
            .filter(|pod| !pod.is_empty())?;
        Some(Object::Member(coordination::names::PodName(pod.into())))
    }

    /// Encodes `record` as the JSON of the Lease or ShardMap that `key` names. For a replace, the caller adds the
    /// resourceVersion. With `self.owned`, a member Lease is owned by its Pod. `None`: the record is malformed.
    #[must_use]
    pub fn encode(&self, key: &Object, record: &Record, lease_duration: Seconds) -> Option<Value> {
        let mut value = match record {
            Record::Leader(record) => lease::encode_leader(record, lease_duration),
            Record::Member(record) => lease::encode_member(record, lease_duration, self.owned),
            Record::Map(map) => map::encode(map)?,
            Record::Malformed(_) => return None,
        };
        let metadata = value.get_mut("metadata")?.as_object_mut()?;
        metadata.insert("name".to_owned(), json!(self.name(key)));
        metadata.insert("namespace".to_owned(), json!(self.namespace));
        Some(value)
    }
}

/// Returns the API group, the version and the plural name for the kind of a Lease or the ShardMap.
#[must_use]
pub const fn resource(object: &Object) -> (&'static str, &'static str, &'static str) {
    match object {
        Object::Leader | Object::Member(_) => ("coordination.k8s.io", "v1", "leases"),
        Object::Map => ("zen.watcher.io", "v1", "shardmaps"),
    }
}

/// Decodes a Lease or the ShardMap that the API server has returned.
#[must_use]
pub fn decode(object: &Object, value: &Value) -> Stored {
    let record = match object {
        Object::Leader => lease::decode_leader(value).map(Record::Leader),
        Object::Member(pod) => lease::decode_member(value, pod).map(Record::Member),
        Object::Map => map::decode(value).map(|map| Record::Map(Arc::new(map))),
    };
    let metadata_text = |field: &str| -> Arc<str> {
        let entry = value.get("metadata").and_then(|meta| meta.get(field));
        entry.and_then(Value::as_str).unwrap_or_default().into()
    };
    Stored {
        record: record.unwrap_or_else(|why| Record::Malformed(why.to_string().into())),
        resource_version: metadata_text("resourceVersion"),
        uid: metadata_text("uid"),
    }
}

#[cfg(test)]
mod tests;
