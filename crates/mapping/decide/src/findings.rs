//! Gives findings (`dedup.untilAbsentFor`) their life cycle and their scope, and compares them by `dedup.updateOn`.

use std::{collections::HashSet, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::Value as Json;

use api::{
    DecisionSpec, ObservationSpec,
    annotations::{ALERT_ID_LABEL, MAPPING, SCOPE},
    observation::Lifecycle,
};
use base::Millis;
use cel::{Program, Scope, Value, Variable};

use super::{
    compiler::Compiler,
    dedup::{encode, field_at, observation_field},
    field::Evaluation,
    names,
    normalize::{timestamp, whole_seconds},
    pipeline::{CompileError, Item, Verdict},
};

/// Length of a scope's hash. Of an Ingestor's 100,000 scopes, two collide with a chance of 2^-31.
const SCOPE_HASH_BYTES: usize = 8;

/// Length of the hash of a scope's expression. It only has to differ from those of the same Ingestor's earlier ones.
const EXPRESSION_HASH_BYTES: usize = 4;

/// What a report says about findings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// Names of the findings that it has.
    pub kept: Vec<String>,
    /// Names of those that a filter drops, each with that filter's name.
    pub dropped: Vec<(String, Arc<str>)>,
    /// The hash of what it has examined, as in the annotation `zen.io/scope`.
    pub scope: Option<String>,
    /// False if the report or an item can't be decided, so that it may have further findings.
    pub is_complete: bool,
}

#[derive(Debug)]
pub(super) struct FindingRule {
    /// The path and the program of `dedup.scope`.
    scope: Option<(Arc<str>, Program)>,
    mapping_mark: String,
    update_on: Option<Arc<UpdateOn>>,
}

impl FindingRule {
    /// Returns `None` if the spec makes no findings. Mistakes are pushed to `compiler`.
    pub(super) fn new(spec: &DecisionSpec, compiler: &mut Compiler) -> Option<Self> {
        spec.dedup.until_absent_for.as_ref()?;
        let path = "dedup.scope";
        let scope = spec.dedup.scope.as_ref();
        let scope = scope.and_then(|text| compiler.compile(path, text, Scope::REQUEST));
        let fields = &spec.dedup.update_on;
        Some(Self {
            scope: scope.map(|program| (path.into(), program)),
            mapping_mark: mapping_mark(spec),
            update_on: (!fields.is_empty()).then(|| Arc::new(UpdateOn::new(fields, compiler))),
        })
    }

    pub(super) fn used_variables(&self) -> Scope {
        let scope = self.scope.as_ref();
        scope.map_or_else(Scope::default, |(_, program)| program.uses())
    }

    /// Returns the hash of what a report has examined; `None` if its scope has no value.
    pub(super) fn scope(&self, evaluation: &mut Evaluation<'_>) -> Option<String> {
        let mut encoded = Vec::new();
        let values = if let Some((path, program)) = &self.scope {
            [None, evaluation.evaluate(path, program)]
        } else {
            let body = evaluation.inputs.get(Variable::Body);
            ["namespace", "name"].map(|it| field_at(body, &["metadata", it].map(str::to_owned)))
        };
        let [namespace, name] = values;
        let name = name.filter(|it| !matches!(it, Value::String(text) if text.is_empty()))?;
        for value in namespace.iter().chain([&name]) {
            evaluation.budget.begin();
            if let Err(fault) = encode(value, evaluation.budget, &mut encoded) {
                evaluation.record_failure(&self.scope.as_ref()?.0, fault.to_string());
                return None;
            }
        }
        let digest = names::digest(&[&encoded]);
        Some(base::text::hex_of_first(SCOPE_HASH_BYTES, &digest))
    }

    /// Makes an open finding of an item.
    pub(super) fn mark(&self, item: &mut Item, scope: Option<&str>, accepted_at: Millis) {
        let id = id_of(&item.name).to_owned();
        item.labels.insert(ALERT_ID_LABEL.to_owned(), id.clone());
        let opened_at = Time(whole_seconds(timestamp(accepted_at)));
        item.spec.lifecycle = Some(Lifecycle::open(id, opened_at));
        let hashes = [(MAPPING, Some(&*self.mapping_mark)), (SCOPE, scope)].into_iter();
        item.annotations
            .extend(hashes.filter_map(|(name, hash)| Some((name.to_owned(), hash?.to_owned()))));
        item.update_on.clone_from(&self.update_on);
    }

    /// Lets a finding follow only its first item in a report. An image may have two versions of a package, which would
    /// otherwise overwrite each other at each scan.
    pub(super) fn follow_first_items(&self, verdicts: &mut [Verdict]) {
        if self.update_on.is_none() {
            return;
        }
        let mut names = HashSet::new();
        for verdict in verdicts {
            if let Verdict::Write(item) = verdict
                && !names.insert(item.name.clone())
            {
                item.update_on = None;
            }
        }
    }
}

/// Returns the value of the annotation `zen.io/mapping`.
#[must_use]
pub fn mapping_mark(spec: &DecisionSpec) -> String {
    let expression = spec.dedup.scope.as_deref().unwrap_or_default();
    let digest = names::digest(&[expression.as_bytes()]);
    let of_expression = base::text::hex_of_first(EXPRESSION_HASH_BYTES, &digest);
    format!("{}.{of_expression}", spec.mapping_hash())
}

/// Splits a [`mapping_mark`] into the hashes of the mapping and of its expression in `dedup.scope`. If two mappings
/// share the second, the scopes of their findings can be compared.
#[must_use]
pub fn split_mark(mark: &str) -> (&str, &str) {
    mark.split_once('.').unwrap_or((mark, ""))
}

/// Returns a finding's `lifecycle.id`: the hash in its name, which stays the same if it is deleted and returns.
#[must_use]
pub fn id_of(name: &str) -> &str {
    name.rsplit('-').next().unwrap_or(name)
}

/// The compiled `dedup.updateOn`. It takes no expressions, since its values are compared with a stored Observation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpdateOn {
    pub severity: bool,
    pub all_details: bool,
    pub details: Vec<String>,
}

/// How a report's item differs from its stored finding, the smallest difference first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// In no field of `updateOn`.
    None,
    /// In a way that nobody has to hear, such as another installed version.
    Routine,
    /// In its severity, or by a value for a listed field that was empty, such as a first fix.
    News,
}

impl UpdateOn {
    fn new(fields: &[String], compiler: &mut Compiler) -> Self {
        let mut compiled = Self::default();
        for (index, text) in fields.iter().enumerate() {
            match observation_field(text).as_deref() {
                Some([field]) if field == "severity" => compiled.severity = true,
                Some([field]) if field == "details" => compiled.all_details = true,
                Some([field, name]) if field == "details" => compiled.details.push(name.clone()),
                _ => compiler.errors.push(CompileError::at(
                    &format!("dedup.updateOn[{index}]"),
                    "only severity, details and details.NAME can change in a finding: map the value to a detail, and list that",
                )),
            }
        }
        compiled
    }

    #[must_use]
    pub fn compare(&self, stored: &ObservationSpec, reported: &ObservationSpec) -> Difference {
        let all = stored.details.keys().chain(reported.details.keys());
        let names = self.details.iter().chain(all.filter(|_| self.all_details));
        let of_details =
            names.map(
                |name| match (stored.details.get(name), reported.details.get(name)) {
                    (old, new) if is_empty(old) && !is_empty(new) => Difference::News,
                    (Some(old), Some(new)) if is_same(old, new) => Difference::None,
                    (old, new) if is_empty(old) && is_empty(new) => Difference::None,
                    _ => Difference::Routine,
                },
            );
        let of_details = of_details.max().unwrap_or(Difference::None);
        // An update also replaces a severity that isn't listed.
        let takes_severity = self.severity || of_details != Difference::None;
        if takes_severity && stored.severity != reported.severity {
            Difference::News
        } else {
            of_details
        }
    }
}

fn is_empty(value: Option<&Json>) -> bool {
    match value {
        None | Some(Json::Null) => true,
        Some(Json::String(text)) => text.is_empty(),
        Some(Json::Array(values)) => values.is_empty(),
        Some(Json::Object(entries)) => entries.is_empty(),
        Some(Json::Bool(_) | Json::Number(_)) => false,
    }
}

/// An API server gives a stored `7.0` back as `7`.
fn is_same(old: &Json, new: &Json) -> bool {
    match (old, new) {
        (Json::Number(old), Json::Number(new)) if old.is_f64() != new.is_f64() => {
            old.as_f64() == new.as_f64()
        }
        (Json::Array(old), Json::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_same(old, new))
        }
        (Json::Object(old), Json::Object(new)) => {
            let has = |(name, old)| new.get::<String>(name).is_some_and(|new| is_same(old, new));
            old.len() == new.len() && old.iter().all(has)
        }
        _ => old == new,
    }
}

#[cfg(test)]
mod tests;
