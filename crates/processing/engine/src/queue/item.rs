//! Defines what a queue gives the writer, and what it gets back.

use std::sync::Arc;

use base::{Letter, Millis, PayloadDigest};
use decide::{
    aggregate::ItemId,
    pipeline::{DedupKind, Item},
};

use super::TargetNamespace;

/// An item to write to an Observation.
#[derive(Clone, Debug)]
pub struct PendingItem {
    pub id: ItemId,
    pub accepted_at: Millis,
    /// SHA-256 of the event's body.
    pub payload: PayloadDigest,
    /// True if a repetition of the event may have another body: see [`decide::names::is_rewritten`].
    pub is_rewritten: bool,
    pub home: Arc<TargetNamespace>,
    pub item: Arc<Item>,
}

impl PendingItem {
    pub(crate) fn is_aggregate(&self) -> bool {
        matches!(self.item.dedup, DedupKind::Aggregate { .. })
    }
}

/// Items for the same Observation, in order. They are written together.
#[derive(Clone, Debug)]
pub struct Batch {
    pub name: Arc<str>,
    /// At least one. All have the same deduplication strategy and the same namespace.
    pub items: Vec<PendingItem>,
}

/// Outcome of an item's write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ItemOutcome {
    Observed,
    /// The event is a duplicate, or was added to the count of an Observation that existed already.
    Deduplicated,
    /// A watch's finding has found no room. It counts as filtered, and makes no dead letter.
    NoRoom,
    Dead(Letter),
}
