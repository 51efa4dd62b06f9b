//! Compiles decision specs, and defines their results, which depend only on an event's record and its spec.

use std::{collections::BTreeMap, fmt, sync::Arc};

use api::{DecisionSpec, ObservationSpec};
use base::{Letter, Millis, Record};
use serde_json::{Map, Value as Json};

use super::{
    decide, details,
    findings::{Survey, UpdateOn},
};

/// Item index of a dead letter for a whole event, whose body or items can't be read. A replay processes every item.
pub const WHOLE: u32 = u32::MAX;

/// Maximum bytes of memory for the results of one event. Further items wait in a dead letter. It is enough for 10,000
/// usual alerts, and for 950 items with the largest `details` if these are texts.
pub const MAX_DECISION_BYTES: usize = 64 * 1_024 * 1_024;

/// A decision spec with compiled CEL expressions. It is compiled once, and shared by all its events.
#[derive(Clone)]
pub struct Compiled {
    inner: Arc<decide::CompiledSpec>,
}

impl fmt::Debug for Compiled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Compiled").field(self.spec()).finish()
    }
}

/// Error for an expression that does not compile, or costs too much.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {message}")]
pub struct CompileError {
    /// Path of the expression's field below the Ingestor's `spec`, such as `normalize.severity.expression`.
    pub field: String,
    /// The error, with its position in the expression.
    pub message: String,
}

/// Result of processing one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Decision on each item, by index. An event has one item unless the Ingestor's `explode` splits it.
    pub items: Vec<Verdict>,
    /// The first error of each CEL expression that failed on this event, for metrics and the Ingestor's conditions.
    pub errors: Vec<ExpressionError>,
}

/// Error of an expression that failed on an event. Its field stayed absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpressionError {
    /// Path of the expression's field below the Ingestor's `spec`.
    pub field: Arc<str>,
    pub message: String,
}

/// Decision on an event, or on one part of a split event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// One of the Ingestor's filters has dropped the item.
    Filtered {
        filter: Arc<str>,
    },
    /// The item or the whole event becomes a dead letter, since a retry would fail again.
    Dead(Letter),
    Write(Box<Item>),
}

/// An Observation to write, made of an event or of one item of a split event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The item's index among the items of its event, if the event was split.
    pub index: u32,
    /// Name of the Observation. It is derived from the event's id or fingerprint, so duplicates have the same one.
    pub name: String,
    /// All labels of the Observation; the writer adds none.
    pub labels: BTreeMap<String, String>,
    /// All annotations of the Observation. None are added when it is written to the API server.
    pub annotations: BTreeMap<String, String>,
    /// Spec for this item alone. With the strategy `aggregate`, it may be merged into an existing Observation.
    pub spec: ObservationSpec,
    pub dedup: DedupKind,
    /// The fields in which a stored finding follows this item.
    pub update_on: Option<Arc<UpdateOn>>,
}

impl Item {
    /// Returns the alert that the item begins or ends, if its end needs a beginning (`dedup.requireBeginning`).
    #[must_use]
    pub fn alert(&self) -> Option<&str> {
        let label = self.labels.get(api::annotations::ALERT_LABEL);
        label.map(String::as_str)
    }

    /// Returns whether the Observation's `details` were too large, so that entries are missing.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        self.spec.details.contains_key(details::MARKER)
    }
}

/// Treatment of an event if an Observation with its name exists already, by the Ingestor's deduplication strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DedupKind {
    /// Strategy `event`: an event with the same id is dropped, or becomes a dead letter if its body differs.
    Event,
    /// Strategy `fingerprint`: the Observation has the same hash of chosen fields, so the new event is dropped.
    Fingerprint {
        /// End of the time window in which events with the same fingerprint count as duplicates.
        window_end: Millis,
    },
    /// Strategy `aggregate`: the Observation has the same hash of chosen fields, and counts the new event too.
    Aggregate {
        /// End of the time window in which the Observation counts events with its fingerprint.
        window_end: Millis,
    },
}

/// Approximate bytes of memory for an `Item` with its names and times, the tree nodes of its labels and annotations, and
/// its place in a queue.
const ITEM_OVERHEAD_BYTES: usize = 2_560;

/// Approximate bytes of memory for a label or annotation beside its text.
const ENTRY_OVERHEAD_BYTES: usize = 48;

/// A JSON object is a tree whose nodes take this many bytes each, even for a single entry.
const NODE_BYTES: usize = 640;

/// Number of entries that a node of a JSON object has at least, if the object has several nodes.
const NODE_ENTRIES: usize = 6;

/// Approximate bytes that the allocator adds to a text.
const TEXT_OVERHEAD_BYTES: usize = 8;

impl Decision {
    /// Returns about how many bytes of memory the results for this event take.
    #[must_use]
    pub fn size(&self) -> usize {
        self.items.iter().map(Verdict::memory_bytes).sum()
    }
}

impl Verdict {
    /// Estimates the bytes of memory for one item's result: nothing (filtered), a dead letter, or an Observation.
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Filtered { .. } => size_of::<Self>(),
            Self::Dead(letter) => size_of::<Self>() + letter.message.len(),
            Self::Write(item) => {
                let entries = item.labels.iter().chain(&item.annotations);
                let entries: usize = entries
                    .map(|(name, value)| ENTRY_OVERHEAD_BYTES + name.len() + value.len())
                    .sum();
                let resource = item.spec.resource.iter();
                let parts =
                    resource.flat_map(|it| [&it.api_version, &it.kind, &it.namespace, &it.name]);
                let resource: usize = parts.flatten().map(String::len).sum();
                ITEM_OVERHEAD_BYTES + entries + resource + object_size(&item.spec.details)
            }
        }
    }
}

/// Returns the approximate bytes of memory that a JSON value owns.
fn heap_size(value: &Json) -> usize {
    match value {
        Json::Null | Json::Bool(_) | Json::Number(_) => 0,
        Json::String(text) => TEXT_OVERHEAD_BYTES + text.len(),
        Json::Array(values) => {
            values.capacity() * size_of::<Json>() + values.iter().map(heap_size).sum::<usize>()
        }
        Json::Object(entries) => object_size(entries),
    }
}

fn object_size(object: &Map<String, Json>) -> usize {
    let entries = object.iter();
    let entries = entries.map(|(name, value)| TEXT_OVERHEAD_BYTES + name.len() + heap_size(value));
    object.len().div_ceil(NODE_ENTRIES) * NODE_BYTES + entries.sum::<usize>()
}

impl CompileError {
    pub(super) fn at(field: &str, message: impl Into<String>) -> Self {
        Self {
            field: field.to_owned(),
            message: message.into(),
        }
    }
}

impl Compiled {
    /// Compiles every expression of `spec`.
    ///
    /// # Errors
    /// An expression doesn't compile, or the spec would decide wrongly for another reason, such as a constant that
    /// is no severity. The errors list all mistakes, not only the first.
    pub fn new(spec: DecisionSpec) -> Result<Self, Vec<CompileError>> {
        let inner = Arc::new(decide::CompiledSpec::new(spec)?);
        Ok(Self { inner })
    }

    #[must_use]
    pub fn spec(&self) -> &DecisionSpec {
        self.inner.spec()
    }

    /// Returns about how many bytes of memory the compiled expressions take at most.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.inner.memory_bytes()
    }

    /// Decides which Observations or dead letters an event becomes, in bounded time and memory. Never panics.
    #[must_use]
    pub fn decide(&self, record: &Record) -> Decision {
        self.inner.decide(record)
    }

    /// Returns what a report says about findings, also beyond the items of one decision.
    #[must_use]
    pub fn survey(&self, record: Record) -> Survey {
        self.inner.survey(record)
    }
}

#[cfg(test)]
pub(crate) mod tests;
