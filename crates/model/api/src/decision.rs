//! The decision spec: the part of an Ingestor that decides what an event becomes.
//!
//! An event is decided by the spec under which it was accepted, so the journal keeps this text and
//! every record names its digest. Auth, limits, pace and pauses are not part of it.

use std::collections::BTreeMap;

use base::{SpecDigest, text::hex_of_first};
use serde::{Deserialize, Serialize};

use super::ingestor::{Dedup, Field, Filter, Forward, Ingestor, Normalize};

/// Identity of an Ingestor. The name isn't enough: an Ingestor that is deleted and created again under the same
/// name is another one.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    /// `metadata.uid` of the Ingestor.
    pub uid: String,
    /// `metadata.namespace` of the Ingestor, in which its Observations are written.
    pub namespace: String,
    /// UID of the Ingestor's namespace. Another namespace of the same name is another tenant.
    pub namespace_uid: String,
    /// `metadata.name` of the Ingestor.
    pub name: String,
}

impl Identity {
    /// Reads the identity in the JSON of a decision spec or of a queue's spec.
    #[must_use]
    pub fn in_spec(text: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Spec {
            ingestor: Identity,
        }
        let spec: Spec = serde_json::from_str(text).ok()?;
        Some(spec.ingestor)
    }

    /// Returns the identity of `ingestor`, whose namespace has the UID `namespace_uid`.
    #[must_use]
    pub fn of(ingestor: &Ingestor, namespace_uid: &str) -> Self {
        let meta = &ingestor.metadata;
        Self {
            uid: meta.uid.clone().unwrap_or_default(),
            namespace: meta.namespace.clone().unwrap_or_default(),
            namespace_uid: namespace_uid.to_owned(),
            name: meta.name.clone().unwrap_or_default(),
        }
    }
}

/// Spec of a forward queue, as the journal keeps it. It names the queue's owner even after the Ingestor is deleted.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct QueueSpec {
    /// The Ingestor whose events the queue has.
    pub ingestor: Identity,
    /// The last form of the entry of `output.destinations` that compiled.
    pub forward: QueueEntry,
}

/// An entry of `output.destinations` in a [`QueueSpec`].
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct QueueEntry {
    /// Name of the Destination, in the Ingestor's namespace.
    pub destination: String,
    /// CEL expression that chooses the events: see [`Forward::when`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<String>,
    /// CEL expression for an event's key: see [`Forward::key`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl From<&Forward> for QueueEntry {
    fn from(entry: &Forward) -> Self {
        Self {
            destination: entry.name.clone(),
            when: entry.when.clone(),
            key: entry.key.clone(),
        }
    }
}

/// Name of the filter that drops every event of an Ingestor without `normalize`. No user's filter has a space.
const NO_OBSERVATIONS: &str = "no normalize";

/// Value of [`DecisionSpec::dialect`] for newly accepted events: the newest version of the rules by which severities and times are read.
const DIALECT: u32 = 1;

/// Length of a mapping's hash. It only has to differ from those of the same Ingestor's earlier mappings.
const MAPPING_HASH_BYTES: usize = 8;

/// Part of an Ingestor's spec that decides how its events become Observations. The result depends only on this part and on the event.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DecisionSpec {
    /// The Ingestor whose events become Observations by these settings.
    pub ingestor: Identity,
    /// Name of the built-in mapping whose text the other fields have: see [`super::IngestorSpec::mapping`]. It is never looked up, so a waiting event keeps its mapping through an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mapping: Option<String>,
    /// CEL expression that splits an event into items: see [`super::IngestorSpec::explode`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explode: Option<String>,
    /// Mapping of an event to the fields of its Observation: see [`super::IngestorSpec::normalize`].
    pub normalize: Normalize,
    /// Conditions that an event must meet: see [`super::IngestorSpec::filters`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<Filter>,
    /// Rules by which events count as duplicates: see [`super::IngestorSpec::dedup`].
    pub dedup: Dedup,
    /// Labels that every Observation gets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Seconds after its creation until an Observation is removed: see [`super::ingestor::ObservationOutput::ttl_seconds_after_creation`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_seconds_after_creation: Option<u32>,
    /// Version of the rules by which severities and times in events are read. 0: those of the first releases; 1: more words and formats. An event keeps the version under which it was accepted, so an upgrade doesn't change its outcome.
    #[serde(default, skip_serializing_if = "is_original_dialect")]
    pub dialect: u32,
    /// True if the events come from `source.subscription`. The journal limits the room and the keys of subscribers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_subscriber: bool,
}

/// Tells serde to omit a `dialect` of 0, so that decision specs of earlier releases keep their digest. The dialect is
/// the version of the rules by which severities and times in events are parsed.
#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_original_dialect(dialect: &u32) -> bool {
    *dialect == 0
}

impl DecisionSpec {
    /// Creates the decision spec of `ingestor`, which is the part of its settings that says how its events become
    /// Observations. `namespace_uid` is the UID of the Ingestor's namespace.
    #[must_use]
    pub fn of(ingestor: &Ingestor, namespace_uid: &str) -> Self {
        let spec = ingestor.spec.expanded();
        let (normalize, filters) = if spec.normalize.is_none() {
            mapping_that_drops_all()
        } else {
            (spec.normalize.clone(), spec.filters.clone())
        };
        Self {
            ingestor: Identity::of(ingestor, namespace_uid),
            mapping: ingestor.spec.mapping.map(|it| it.name().to_owned()),
            explode: spec.explode.clone(),
            normalize,
            filters,
            dedup: spec.dedup.clone(),
            labels: spec.output.observation.labels.clone(),
            ttl_seconds_after_creation: spec.output.observation.ttl_seconds_after_creation,
            dialect: DIALECT,
            is_subscriber: spec.source.subscription.is_some(),
        }
    }

    /// Returns false for the spec of an Ingestor without `normalize`, whose events are only forwarded.
    #[must_use]
    pub fn makes_observations(&self) -> bool {
        !matches!(self.filters.as_slice(), [filter] if filter.name == NO_OBSERVATIONS)
    }

    /// Returns the hash by which a finding names the mapping that has made it. That of a built-in mapping depends only
    /// on its name, so that a mend in a new release rewrites no finding.
    #[must_use]
    pub fn mapping_hash(&self) -> String {
        let own = (
            &self.explode,
            &self.normalize,
            &self.dedup.fields,
            &self.dedup.scope,
        );
        // Texts, and maps with texts as keys, can always be written as JSON.
        let own_text = || serde_json::to_string(&own).unwrap_or_default();
        let text = self.mapping.clone().unwrap_or_else(own_text);
        hex_of_first(MAPPING_HASH_BYTES, &SpecDigest::of(&text).0)
    }

    /// Returns the decision spec (the part of an Ingestor's spec that says what its events become) as the journal's
    /// JSON. Fields are in declaration order and maps are sorted, so that equal specs give equal bytes.
    ///
    /// # Errors
    /// The decision spec can't be written as JSON. This never happens if it was read from JSON or YAML.
    pub fn to_text(&self) -> serde_json::Result<String> {
        serde_json::to_string(self)
    }
}

/// Returns the mapping of an Ingestor without `normalize`, in a form that cores of every release run.
fn mapping_that_drops_all() -> (Normalize, Vec<Filter>) {
    let constant = |value: &str| Field {
        value: Some(value.to_owned()),
        ..Field::default()
    };
    let normalize = Normalize {
        category: constant("operations"),
        severity: constant("info"),
        event_type: constant("forwarded"),
        ..Normalize::none()
    };
    let filter = Filter {
        name: NO_OBSERVATIONS.to_owned(),
        keep_if: "false".to_owned(),
    };
    (normalize, vec![filter])
}
