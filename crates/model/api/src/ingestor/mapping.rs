//! An Ingestor's `mapping`: built-in settings for the reports of a scanner, and their expansion.
//!
//! Three rules bind the texts in `mapping/`:
//! - The names of findings never change under a mapping's name. They depend on the text of each entry of
//!   `dedup.fields`, too. Another identity is another mapping.
//! - No detail is removed or renamed, since users' filters and Destinations read them.
//! - They use only the CEL of the previous release, whose cores may run them.
//!
//! `tests/it/samples/mappings.rs` pins the first two.

use std::{borrow::Cow, sync::LazyLock};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Dedup, IngestorSpec, Normalize};
use crate::schema::rule_at;

/// A built-in mapping.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum Mapping {
    /// One finding for each vulnerability in the Trivy operator's reports.
    Trivy,
    /// One finding for each failure, warning or error in the policy reports of Kyverno and others.
    Kyverno,
}

/// The fields of a spec that a mapping supplies.
#[derive(Deserialize, Clone, Default)]
struct Supplied {
    explode: Option<String>,
    normalize: Normalize,
    dedup: Dedup,
}

impl Mapping {
    /// Returns the value of `spec.mapping`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Trivy => "trivy",
            Self::Kyverno => "kyverno",
        }
    }

    /// Returns the fields that the mapping supplies, as YAML with comments. The last of them is `dedup`.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Trivy => include_str!("mapping/trivy.yaml"),
            Self::Kyverno => include_str!("mapping/kyverno.yaml"),
        }
    }

    fn supplied(self) -> &'static Supplied {
        static TRIVY: LazyLock<Supplied> = LazyLock::new(|| Mapping::Trivy.parse());
        static KYVERNO: LazyLock<Supplied> = LazyLock::new(|| Mapping::Kyverno.parse());
        match self {
            Self::Trivy => &TRIVY,
            Self::Kyverno => &KYVERNO,
        }
    }

    /// Tests read each text. An unreadable one would leave the fingerprint without fields, which gateways refuse.
    fn parse(self) -> Supplied {
        serde_saphyr::from_str(self.text()).unwrap_or_default()
    }
}

impl IngestorSpec {
    /// Returns false if events are only forwarded or kept.
    #[must_use]
    pub fn makes_observations(&self) -> bool {
        self.mapping.is_some() || !self.normalize.is_none()
    }

    /// Returns the spec with the fields that `mapping` supplies in place of its name. Whoever reads `explode`,
    /// `normalize`, or `dedup`'s `fields`, `scope` or `updateOn` must read them from this.
    #[must_use]
    pub fn expanded(&self) -> Cow<'_, Self> {
        let Some(mapping) = self.mapping else {
            return Cow::Borrowed(self);
        };
        let supplied = mapping.supplied().clone();
        Cow::Owned(Self {
            mapping: None,
            explode: supplied.explode,
            normalize: supplied.normalize,
            dedup: Dedup {
                fields: supplied.dedup.fields,
                scope: supplied.dedup.scope,
                update_on: supplied.dedup.update_on,
                ..self.dedup.clone()
            },
            ..self.clone()
        })
    }
}

/// Returns the rules for an Ingestor's spec that depend on `mapping`.
pub(super) fn rules() -> Vec<Value> {
    let has_fields = "has(self.dedup.fields) && self.dedup.fields.size() > 0";
    let has_update_on = "has(self.dedup.updateOn) && self.dedup.updateOn.size() > 0";
    vec![
        rule_at(
            ".mapping",
            &format!(
                "!has(self.mapping) || !(has(self.explode) || has(self.normalize) || (has(self.dedup) && (({has_fields}) || has(self.dedup.scope) || ({has_update_on}))))"
            ),
            "mapping supplies explode, normalize, and dedup's fields, scope and updateOn: remove these, or replace mapping by what `zen-fabric init NAME --expand` prints",
        ),
        rule_at(
            ".mapping",
            "!has(self.mapping) || has(self.source.informer)",
            "mapping reads watched reports, and needs source.informer: for a webhook, start from examples/trivy-operator.yaml or examples/policy-reporter.yaml",
        ),
        // This also makes 0.7.0, which ignores `mapping`, refuse the spec for its missing `fields`, and keep the
        // recorded one. With the strategy `event` it would take the Ingestor for one without Observations.
        rule_at(
            ".mapping",
            "!has(self.mapping) || (has(self.dedup) && has(self.dedup.untilAbsentFor))",
            "mapping makes findings: add `dedup: {strategy: fingerprint, untilAbsentFor: 48h}`, or another period",
        ),
        rule_at(
            ".dedup",
            &format!(
                "has(self.mapping) || !has(self.dedup) || (self.dedup.strategy != 'event') == ({has_fields})"
            ),
            "fields makes the fingerprint: strategies fingerprint and aggregate need it, strategy event has none",
        ),
    ]
}
