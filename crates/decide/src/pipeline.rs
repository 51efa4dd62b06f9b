//! Compiles decision specs, and defines the results of processing an event by such a spec. The results depend only
//! on the event's record and its decision spec.

use std::{collections::BTreeMap, fmt, sync::Arc};

use api::{DecisionSpec, ObservationSpec};
use base::{Letter, Millis, Record};

use super::decide;

/// Index of a dead letter that is about the whole event and not about one of its items: the body or the list of
/// items can't be read. A replay processes every item.
pub const WHOLE: u32 = u32::MAX;

/// The part of an Ingestor's spec by which events are processed (decision spec), with compiled CEL expressions. It
/// is compiled once, and shared by all events that it applies to.
#[derive(Clone)]
pub struct Compiled {
    inner: Arc<decide::Compiled>,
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
    /// Decisions on the items of the event, by the part's index. An event has several parts if the Ingestor's
    /// expression `explode` splits it, and else one.
    pub items: Vec<Verdict>,
    /// CEL expressions that failed on this event, each with its first error. They appear in metrics and in a
    /// condition of the Ingestor.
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
    /// One of the Ingestor's filters has dropped the event, or one part of it if the Ingestor's `explode`
    /// expression has split it into several.
    Filtered {
        /// The filter's name.
        filter: Arc<str>,
    },
    /// The event can't be processed and becomes a dead letter, since a retry would fail again. If the Ingestor's
    /// `explode` expression has split the event into several parts, this may be about only one of them.
    Dead(Letter),
    Write(Box<Item>),
}

/// An Observation to write, made of an event or of one item of a split event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The item's index among the items of its event, if the event was split.
    pub index: u32,
    /// Name of the Observation. Duplicates have the same name, since it is derived from the event's id, or from a
    /// fingerprint of the Observation if the Ingestor finds duplicates by that.
    pub name: String,
    /// All labels of the Observation; the writer adds none.
    pub labels: BTreeMap<String, String>,
    /// All annotations of the Observation. None are added when it is written to the API server.
    pub annotations: BTreeMap<String, String>,
    /// Spec of the Observation that this event alone would become. With the deduplication strategy `aggregate`, one
    /// Observation counts all equal events, and this one may be added to an Observation that exists already.
    pub spec: ObservationSpec,
    pub dedup: DedupKind,
}

/// Treatment of an event if an Observation with its name exists already, by the Ingestor's deduplication strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DedupKind {
    /// Strategy `event`: the Observation was made of an event with the same id, so the new event is dropped as a
    /// duplicate. If the two events have different bodies, the new one becomes a dead letter.
    Event,
    /// Strategy `fingerprint`: the Observation has the same fingerprint, a hash of chosen fields, so the new event
    /// is dropped as a duplicate.
    Fingerprint {
        /// End of the time window in which events with the same fingerprint count as duplicates.
        window_end: Millis,
    },
    /// Strategy `aggregate`: the new event has the same fingerprint, a hash of chosen values, as the events that
    /// the Observation counts already, and is added to them.
    Aggregate {
        /// End of the time window in which the Observation counts events with its fingerprint.
        window_end: Millis,
    },
}

/// Approximate memory that an `Item` takes, in bytes, without its labels and details. It includes the names,
/// annotations and times, which are allocated separately.
const ITEM_OVERHEAD_BYTES: usize = 1_024;

impl Decision {
    /// Returns about how many bytes of memory the results for this event take.
    #[must_use]
    pub fn size(&self) -> usize {
        self.items.iter().map(Verdict::size).sum()
    }
}

impl Verdict {
    fn size(&self) -> usize {
        match self {
            Self::Filtered { .. } => size_of::<Self>(),
            Self::Dead(letter) => size_of::<Self>() + letter.message.len(),
            Self::Write(item) => {
                let labels = item.labels.iter();
                let labels: usize = labels.map(|(name, value)| name.len() + value.len()).sum();
                let details = item.spec.details.iter();
                let details: usize = details
                    .map(|(name, value)| name.len() + heap_size(value))
                    .sum();
                ITEM_OVERHEAD_BYTES + labels + details
            }
        }
    }
}

/// Returns the approximate memory of a value in bytes.
fn heap_size(value: &serde_json::Value) -> usize {
    use serde_json::Value;
    let inner = match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text.len(),
        Value::Array(values) => values.iter().map(heap_size).sum(),
        Value::Object(entries) => {
            let entries = entries.iter();
            entries
                .map(|(name, value)| name.len() + heap_size(value))
                .sum()
        }
    };
    size_of::<Value>() + inner
}

impl CompileError {
    pub(super) fn at(field: &str, message: impl Into<String>) -> Self {
        Self {
            field: field.to_owned(),
            message: message.into(),
        }
    }

    /// Returns the compiled CEL expression of `field`, or adds its error to `errors`.
    pub(super) fn collect(
        compiled: Result<cel::Program, cel::SyntaxError>,
        field: &str,
        errors: &mut Vec<Self>,
    ) -> Option<cel::Program> {
        compiled
            .map_err(|error| errors.push(Self::at(field, error.to_string())))
            .ok()
    }
}

impl Compiled {
    /// Compiles every expression of `spec`.
    ///
    /// # Errors
    /// An expression doesn't compile, or the spec would decide wrongly for another reason, such as a constant that
    /// is no severity. The errors list all mistakes, not only the first.
    pub fn new(spec: DecisionSpec) -> Result<Self, Vec<CompileError>> {
        let inner = Arc::new(decide::Compiled::new(spec)?);
        Ok(Self { inner })
    }

    #[must_use]
    pub fn spec(&self) -> &DecisionSpec {
        self.inner.spec()
    }

    /// Decides which Observations or dead letters an event becomes. Never panics, and takes a bounded amount of
    /// time and memory.
    #[must_use]
    pub fn decide(&self, record: &Record) -> Decision {
        self.inner.decide(record)
    }
}

#[cfg(test)]
mod tests;
