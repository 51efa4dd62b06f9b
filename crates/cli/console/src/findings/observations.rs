//! Filters, counts, groups and sorts the rows of Observations. It does no I/O.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    observation::{Fields, ObservationRow, Shown},
    paging::{SortKey, page},
    row::Words,
};
use api::observation::Severity;

/// Number of sources, of namespaces and of types that the browser gets. The text filter finds the others.
const MAX_FACET_VALUES: usize = 100;

/// Stands for the namespace of a resource that has none, in counts and filters.
const NO_NAMESPACE: &str = "(none)";

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
enum States {
    /// What is open, and plain events.
    #[default]
    NotEnded,
    /// What the selector [`api::observation::OPEN_SELECTOR`] lists.
    Open,
    Ended,
    All,
}

impl States {
    fn include(self, fields: &Fields<'_>) -> bool {
        match self {
            Self::NotEnded => !fields.has_ended(),
            Self::Open => fields.is_open(),
            Self::Ended => fields.has_ended(),
            Self::All => true,
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Order {
    /// What has ended comes last.
    #[default]
    MostSevere,
    Newest,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Lines {
    #[default]
    Each,
    ByFinding,
}

/// What the user has chosen. An empty text allows every value.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Filter {
    severity: Option<Severity>,
    source: String,
    resource_namespace: String,
    resource: String,
    event_type: String,
    finding: String,
    detected_at: Option<Timestamp>,
    pub(super) text: String,
    states: States,
    lines: Lines,
    order: Order,
    cursor: String,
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
struct Line<T> {
    /// The first of them in the chosen order.
    first: T,
    observations: usize,
    ended: usize,
    resources: usize,
}

/// Returns the counts, and a page of the lines that pass the filter.
pub(super) fn select<'a>(rows: impl Iterator<Item = &'a ObservationRow>, filter: &Filter) -> Value {
    let allows = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
    let words = Words::of(&filter.text);
    let mut severities = BySeverity::new();
    let [mut sources, mut namespaces, mut types] = <[Facet<'_>; 3]>::default();
    let mut matches = Vec::new();
    let mut in_other_states = 0_usize;
    for row in rows {
        let fields = row.fields();
        let is_found = allows(&filter.finding, fields.finding)
            && allows(&filter.resource, fields.resource)
            && (filter.detected_at.is_none() || filter.detected_at == row.detected_at)
            && words.are_in(row.searched_text());
        if !is_found {
            continue;
        }
        let namespace = Some(fields.resource_namespace).filter(|it| !it.is_empty());
        let namespace = namespace.unwrap_or(NO_NAMESPACE);
        let has_severity = filter.severity.is_none_or(|wanted| wanted == row.severity);
        let has_source = allows(&filter.source, fields.source);
        let has_namespace = allows(&filter.resource_namespace, namespace);
        let has_type = allows(&filter.event_type, fields.event_type);
        let has_all = has_severity && has_source && has_namespace && has_type;
        if !filter.states.include(&fields) {
            in_other_states += usize::from(has_all);
            continue;
        }
        // Each count ignores the filter on its own field, so that it says what a click on it will show.
        if has_source && has_namespace && has_type {
            *severities.entry(row.severity).or_default() += 1;
        }
        if has_severity && has_namespace && has_type {
            sources.add(fields.source, row.severity);
        }
        if has_severity && has_source && has_type {
            namespaces.add(namespace, row.severity);
        }
        if has_severity && has_source && has_namespace {
            types.add(fields.event_type, row.severity);
        }
        if has_all {
            matches.push(row);
        }
    }
    json!({
        "severities": severities,
        "sources": sources.into_json(),
        "namespaces": namespaces.into_json(),
        "types": types.into_json(),
        "inOtherStates": in_other_states,
        "withoutFixes": matches.iter().filter(|row| row.lacks_scope).count(),
        "page": page(lines(&matches, filter), &filter.cursor, shown),
    })
}

fn shown<'a>(line: &Line<&'a ObservationRow>) -> Line<Shown<'a>> {
    Line {
        first: line.first.shown(),
        observations: line.observations,
        ended: line.ended,
        resources: line.resources,
    }
}

type KeyedLine<'a> = (SortKey<'a>, Line<&'a ObservationRow>);

fn lines<'a>(rows: &[&'a ObservationRow], filter: &Filter) -> Vec<KeyedLine<'a>> {
    let line = |group: &[&'a ObservationRow]| line_of(group, filter.order);
    if filter.lines == Lines::Each {
        return rows.chunks(1).filter_map(line).collect();
    }
    let mut groups = HashMap::<_, Vec<_>>::new();
    for row in rows {
        groups.entry(row.fields().finding).or_default().push(*row);
    }
    groups.values().filter_map(|group| line(group)).collect()
}

fn line_of<'a>(group: &[&'a ObservationRow], order: Order) -> Option<KeyedLine<'a>> {
    let rows = || group.iter().copied();
    let (first, resources) = if let [only] = group {
        (*only, 1)
    } else {
        let fields = rows().map(ObservationRow::fields);
        let resources = fields.map(|it| (it.kind, it.resource_namespace, it.resource));
        let first = rows().min_by_key(|row| sort_key(row, 1, order))?;
        (first, resources.collect::<HashSet<_>>().len())
    };
    let line = Line {
        first,
        observations: group.len(),
        ended: rows().filter(|row| row.fields().has_ended()).count(),
        resources,
    };
    Some((sort_key(first, resources, order), line))
}

fn sort_key(row: &ObservationRow, resources: usize, order: Order) -> SortKey<'_> {
    let fields = row.fields();
    let [ended, severity, spread] = match order {
        Order::Newest => [0; 3],
        Order::MostSevere => [
            fields.has_ended().into(),
            row.severity as i64,
            i64::try_from(resources).unwrap_or(i64::MAX),
        ],
    };
    let second = row.latest().map_or(0, Timestamp::as_second);
    let (accepted_at, position) = row.arrival;
    let [spread, second, accepted_at, position] =
        [spread, second, accepted_at, position].map(i64::saturating_neg);
    SortKey {
        ranks: [ended, severity, spread, second, accepted_at, position],
        name: fields.name,
    }
}
