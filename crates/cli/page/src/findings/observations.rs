//! Filters, counts, groups and sorts the rows of Observations. It does no I/O.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::row::{Details, EXCERPT_CHARS, Row, as_text, page};
use api::{
    Observation,
    observation::{Resource, Severity, State},
};
use base::Millis;

/// Number of sources, of namespaces and of types that the browser gets. The text filter finds the others.
const MAX_FACET_VALUES: usize = 100;

/// Stands for the namespace of a resource that has none, in counts and filters.
const NO_NAMESPACE: &str = "(none)";

/// The fields of an Observation that its row needs. The parser skips the other details, which may have 64 KiB.
#[derive(Deserialize)]
pub(super) struct Listed {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
struct Metadata {
    name: Box<str>,
    labels: Option<Labels>,
}

#[derive(Deserialize)]
struct Labels {
    #[serde(rename = "zen.io/absent")]
    absent: Option<Box<str>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    severity: Severity,
    source: Box<str>,
    event_type: Box<str>,
    /// Times stay text here, so that a sender's odd time can't make a whole page unreadable.
    detected_at: String,
    last_seen: Option<String>,
    count: Option<u64>,
    ended: Option<bool>,
    lifecycle: Option<Lifecycle>,
    resource: Option<Resource>,
    details: Option<Details>,
}

#[derive(Deserialize)]
struct Lifecycle {
    state: Box<str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ObservationRow {
    name: Box<str>,
    severity: Severity,
    source: Box<str>,
    event_type: Box<str>,
    /// `details.id`, or else the type. Rows are grouped by it.
    finding: Box<str>,
    summary: Box<str>,
    kind: Box<str>,
    resource_namespace: Box<str>,
    resource: Box<str>,
    /// When it was detected, or when an aggregate counted its last event.
    at: Option<Timestamp>,
    count: u64,
    /// `None`: a plain event.
    state: Option<Box<str>>,
}

impl From<Listed> for ObservationRow {
    fn from(Listed { metadata, spec }: Listed) -> Self {
        let details = spec.details.unwrap_or_default();
        let resource = spec.resource.unwrap_or_default();
        let id = decide::text::clip(&as_text(&details.id), EXCERPT_CHARS);
        let finding: &str = if id.is_empty() { &spec.event_type } else { &id };
        // 0.7.0 writes no `lifecycle`.
        let is_absent = metadata.labels.is_some_and(|it| it.absent.is_some());
        let implied = if spec.ended == Some(true) {
            Some(State::Resolved)
        } else {
            is_absent.then_some(State::Unreported)
        };
        let state = spec.lifecycle.map(|it| it.state);
        Self {
            name: metadata.name,
            finding: finding.into(),
            severity: spec.severity,
            source: spec.source,
            event_type: spec.event_type,
            summary: details.short_summary().into(),
            kind: resource.kind.unwrap_or_default().into(),
            resource_namespace: resource.namespace.unwrap_or_default().into(),
            resource: resource.name.unwrap_or_default().into(),
            at: spec.last_seen.unwrap_or(spec.detected_at).parse().ok(),
            count: spec.count.unwrap_or(1),
            state: state.or_else(|| Some(implied?.as_str().into())),
        }
    }
}

impl Row for ObservationRow {
    type Kind = Observation;
    type Object = Listed;

    fn new(object: Listed, _now: Millis) -> Self {
        object.into()
    }

    fn texts(&self) -> Vec<&str> {
        vec![
            &*self.name,
            &*self.source,
            &*self.event_type,
            &*self.finding,
            &*self.summary,
            &*self.kind,
            &*self.resource_namespace,
            &*self.resource,
            self.state.as_deref().unwrap_or_default(),
        ]
    }
}

impl ObservationRow {
    fn is_in(&self, states: States) -> bool {
        let is_open = self.state.as_deref() == Some(State::Open.as_str());
        match states {
            States::NotEnded => is_open || self.state.is_none(),
            States::Open => is_open,
            States::All => true,
        }
    }

    fn namespace_or_none(&self) -> &str {
        if self.resource_namespace.is_empty() {
            NO_NAMESPACE
        } else {
            &self.resource_namespace
        }
    }
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
enum States {
    /// What is open, and plain events.
    #[default]
    NotEnded,
    /// What the selector [`api::observation::OPEN_SELECTOR`] lists.
    Open,
    All,
}

/// What the user has chosen. An empty text allows every value.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Filter {
    severity: Option<Severity>,
    source: String,
    resource_namespace: String,
    event_type: String,
    finding: String,
    text: String,
    states: States,
    grouped: bool,
    newest_first: bool,
    offset: usize,
}

type BySeverity = BTreeMap<Severity, usize>;

/// The counts for each value of one field, such as the source.
#[derive(Default)]
struct Facet<'a>(HashMap<&'a str, BySeverity>);

impl<'a> Facet<'a> {
    fn add(&mut self, value: &'a str, severity: Severity) {
        let counts = self.0.entry(value).or_default();
        *counts.entry(severity).or_default() += 1;
    }

    /// Lists the most frequent values first.
    fn into_json(self) -> Value {
        let mut values: Vec<_> = self.0.into_iter().collect();
        values
            .sort_by_cached_key(|(name, counts)| (Reverse(counts.values().sum::<usize>()), *name));
        let omitted = values.len().saturating_sub(MAX_FACET_VALUES);
        values.truncate(MAX_FACET_VALUES);
        json!({ "values": values, "omitted": omitted })
    }
}

/// A line of the list: one Observation, or all of a finding.
#[derive(Serialize)]
struct Line<'a> {
    /// The first of them in the chosen order.
    first: &'a ObservationRow,
    observations: usize,
    resources: usize,
}

/// Returns the counts, and a page of the lines that pass the filter.
pub(super) fn select(rows: &[ObservationRow], filter: &Filter) -> Value {
    let allows = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
    let mut severities = BySeverity::new();
    let mut sources = Facet::default();
    let mut namespaces = Facet::default();
    let mut types = Facet::default();
    let mut matches = Vec::new();
    for row in rows.iter().filter(|it| it.is_in(filter.states)) {
        if !allows(&filter.finding, &row.finding) || !row.has_words(&filter.text) {
            continue;
        }
        let has_severity = filter.severity.is_none_or(|wanted| wanted == row.severity);
        let has_source = allows(&filter.source, &row.source);
        let has_namespace = allows(&filter.resource_namespace, row.namespace_or_none());
        let has_type = allows(&filter.event_type, &row.event_type);
        // Each count ignores the filter on its own field, so that it says what a click on it will show.
        if has_source && has_namespace && has_type {
            *severities.entry(row.severity).or_default() += 1;
        }
        if has_severity && has_namespace && has_type {
            sources.add(&row.source, row.severity);
        }
        if has_severity && has_source && has_type {
            namespaces.add(row.namespace_or_none(), row.severity);
        }
        if has_severity && has_source && has_namespace {
            types.add(&row.event_type, row.severity);
        }
        if has_severity && has_source && has_namespace && has_type {
            matches.push(row);
        }
    }
    let lines = sorted_lines(matches, filter);
    json!({
        "severities": severities,
        "sources": sources.into_json(),
        "namespaces": namespaces.into_json(),
        "types": types.into_json(),
        "total": lines.len(),
        "rows": page(&lines, filter.offset),
    })
}

/// All sorts are stable, so equal rows keep the API server's order, and pages don't overlap.
fn sorted_lines<'a>(mut rows: Vec<&'a ObservationRow>, filter: &Filter) -> Vec<Line<'a>> {
    let rank = |row: &ObservationRow, resources: usize| {
        let weight = (!filter.newest_first).then_some((row.severity, Reverse(resources)));
        (weight, Reverse(row.at))
    };
    if filter.grouped {
        rows.sort_by(|a, b| a.finding.cmp(&b.finding));
    }
    let mut lines = Vec::new();
    for group in rows.chunk_by(|a, b| filter.grouped && a.finding == b.finding) {
        let first = group.iter().copied().min_by_key(|row| rank(row, 1));
        lines.extend(first.map(|first| Line {
            first,
            observations: group.len(),
            resources: count_resources(group),
        }));
    }
    lines.sort_by_key(|line| rank(line.first, line.resources));
    lines
}

fn count_resources(group: &[&ObservationRow]) -> usize {
    if group.len() == 1 {
        return 1;
    }
    let rows = group.iter();
    let resources = rows.map(|row| (&row.kind, &row.resource_namespace, &row.resource));
    resources.collect::<HashSet<_>>().len()
}

/// Returns all that the page shows of an open Observation. Details are text, since a browser rounds large numbers.
pub(super) fn details(object: &Value) -> Result<Value, serde_json::Error> {
    let row = ObservationRow::from(Listed::deserialize(object)?);
    let details = object.pointer("/spec/details").and_then(Value::as_object);
    let details = details.into_iter().flatten();
    let details: Vec<_> = details.map(|(name, it)| (name, as_text(it))).collect();
    Ok(json!({
        "row": row,
        "category": object.pointer("/spec/category"),
        "createdAt": object.pointer("/metadata/creationTimestamp"),
        "lifecycle": object.pointer("/spec/lifecycle"),
        "details": details,
    }))
}
