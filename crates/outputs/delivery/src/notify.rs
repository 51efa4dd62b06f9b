//! Decides which Observations a Destination sends to its receiver, when, and in which form.
//!
//! ```text
//!  Observations ─rules─▶ outbox ─▶ the next message ─▶ a gateway: formats ─▶ receiver
//!                          ▲  └──▶ the place up to which all is sent             │
//!                          └───────────────── answer ◀───────────────────────────┘
//! ```

pub mod answer;
pub mod audience;
mod batching;
mod digest;
pub mod formats;
mod key_prefix;
mod news;
mod notice;
mod outbox;
mod rules;

pub use batching::{Batching, slower_pace};
pub use digest::{MessageContent, SeverityCounts};
pub use key_prefix::KeyPrefix;
pub use outbox::{Outbox, Rejection};
pub use rules::{Choice, Rules, event_inputs};

use api::{
    Observation,
    observation::{Lifecycle, Severity},
};
use bytes::Bytes;
use jiff::Timestamp;
use serde::Deserialize;

/// An Observation's JSON, and the few fields that sending needs. The parsed object would take many times the memory.
#[derive(Clone, Debug, Deserialize, PartialEq)]
pub struct Item {
    pub metadata: Metadata,
    pub spec: Facts,
    /// The Observation's JSON, as the API server sent it.
    #[serde(skip)]
    pub body: Bytes,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub namespace: Box<str>,
    pub name: Box<str>,
    pub uid: Box<str>,
    pub creation_timestamp: Option<Timestamp>,
    generation: Option<i64>,
    annotations: Annotations,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
struct Annotations {
    #[serde(rename = "zen.io/hops")]
    hops: Option<Box<str>>,
    #[serde(rename = "zen.io/ingestor-uid")]
    ingestor_uid: Option<Box<str>>,
    #[serde(rename = "zen.io/until-absent-for")]
    until_absent_for: Option<Box<str>>,
    #[serde(rename = "zen.io/audience")]
    audience: Option<Box<str>>,
    #[serde(rename = "zen.io/subject")]
    subject: Option<Box<str>>,
    #[serde(rename = "zen.io/unselected")]
    unselected: Option<Box<str>>,
}

/// Fields of an Observation's `spec` that decide how a message shows it.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Facts {
    #[serde(default)]
    pub source: Box<str>,
    pub severity: Severity,
    pub event_type: Box<str>,
    /// `true`: what the event tells of is over. `false`: it has begun.
    pub ended: Option<bool>,
    pub lifecycle: Option<Box<Lifecycle>>,
}

impl Item {
    /// Reads an Observation, without the fields that only its message needs.
    ///
    /// # Errors
    /// The text is no Observation in JSON.
    pub fn parse(body: Bytes) -> serde_json::Result<Self> {
        let item: Self = serde_json::from_slice(&body)?;
        Ok(Self { body, ..item })
    }

    /// Parses the whole Observation.
    ///
    /// # Errors
    /// A field has a value that this release doesn't know.
    pub fn observation(&self) -> serde_json::Result<Observation> {
        serde_json::from_slice(&self.body)
    }

    /// Returns the Observation's namespace and name as `namespace/name`.
    #[must_use]
    pub fn namespaced_name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Returns when the Observation was created, in Unix milliseconds.
    #[must_use]
    pub fn created_millis(&self) -> i64 {
        let created = self.metadata.creation_timestamp;
        created.map_or(0, Timestamp::as_millisecond)
    }

    /// Returns how many Destinations have already forwarded this event, by the annotation `zen.io/hops`.
    #[must_use]
    pub fn hops(&self) -> u32 {
        let hops = self.metadata.annotations.hops.as_deref();
        hops.and_then(|hops| hops.parse().ok()).unwrap_or_default()
    }

    pub(crate) const fn is_finding(&self) -> bool {
        self.metadata.annotations.until_absent_for.is_some()
    }

    /// Returns whether this is one of the Observations that an Ingestor's `failingAfter` asks for.
    #[must_use]
    pub fn is_delivery_notice(&self) -> bool {
        let is_own = |it: Observation| it.spec.source == rules::OWN_SOURCE;
        &*self.spec.event_type == api::ingestor::DELIVERY_FAILING
            && self.observation().is_ok_and(is_own)
    }

    /// Returns the UID of the Observation's Ingestor, or its source if it has none, as our own announcements do.
    fn origin(&self) -> &str {
        let uid = self.metadata.annotations.ingestor_uid.as_deref();
        uid.unwrap_or(&self.spec.source)
    }

    /// Returns whether the Observation reports that something has ended, such as a resolved alert.
    const fn is_resolved(&self) -> bool {
        matches!(self.spec.ended, Some(true))
    }
}

/// Returns an Observation for tests. `changes` has other or further values for it, by their JSON pointers.
#[cfg(test)]
fn sample_item(changes: serde_json::Value) -> Item {
    let mut object = serde_json::json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": {
            "namespace": "team", "name": "one", "uid": "u1", "annotations": {},
            "creationTimestamp": "2026-01-01T00:00:01Z",
        },
        "spec": {
            "source": "test", "category": "operations", "severity": "high",
            "eventType": "disk_full", "detectedAt": "2026-01-01T00:00:00Z",
            "resource": { "name": "10.0.0.7:9100" }, "details": { "alertname": "Down" },
        },
    });
    for (pointer, value) in changes.as_object().unwrap() {
        let (parent, name) = pointer.rsplit_once('/').unwrap();
        object.pointer_mut(parent).unwrap()[name] = value.clone();
    }
    Item::parse(object.to_string().into()).unwrap()
}
