//! The journals for which a Destination's ordered events wait. The status keeps them for the next core (ADR 0102).

use std::collections::BTreeMap;

use kube::core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits::SUBDOMAIN;

/// Maximum number of entries in `status.awaitedJournals`: eight gateways have 16 journals, and each may be replaced.
pub const MAX_AWAITED_JOURNALS: usize = 64;

/// Annotation in which `zen-fabric abandon` notes the journals that were given up, as `NAME=TIME,NAME=TIME`. Each time
/// is a `silentSince`, so that a journal which returns and falls silent again is awaited again.
pub const ABANDONED_ANNOTATION: &str = "zen.io/abandoned";

/// A journal that may have ordered events for the Destination, so that later ones wait while it is silent.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AwaitedJournal {
    /// Name of the journal, as `zen-fabric abandon` takes it: that of its gateway's Pod, with `-local` for the volume of a gateway with a store.
    #[schemars(length(max = SUBDOMAIN))]
    pub gateway: String,
    /// Id of the journal. Absent: the core knows of it only from other gateways.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub log: Option<String>,
    /// Whether it is in the store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stored: bool,
    /// Since when it hasn't answered. Absent: for less than a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::schema::timestamp")]
    pub silent_since: Option<String>,
    /// Set if its gateway has stopped as planned: the lanes in which it has left events, as a bitmap in hexadecimal. Only those wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub held_lanes: Option<String>,
    /// Whether its gateway has come back with another journal, as after the loss of its volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// Whether no event waits for it any more, because of `waitForGateway` or `zen-fabric abandon`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub given_up: bool,
}

impl AwaitedJournal {
    /// Returns whether events have waited for it for so long that this is reported.
    #[must_use]
    pub const fn holds_events_up(&self) -> bool {
        self.silent_since.is_some() && !self.given_up
    }
}

/// Returns the entries of [`ABANDONED_ANNOTATION`].
#[must_use]
pub fn abandoned_journals(metadata: &ObjectMeta) -> BTreeMap<&str, &str> {
    let annotations = metadata.annotations.as_ref();
    let text = annotations.and_then(|it| it.get(ABANDONED_ANNOTATION));
    let entries = text.into_iter().flat_map(|it| it.split(','));
    entries.filter_map(|it| it.trim().split_once('=')).collect()
}
