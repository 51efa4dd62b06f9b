//! Filters, counts and sorts the rows of remediations. It does no I/O.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    paging::{SortKey, page},
    remediation::RemediationRow,
    row::Words,
};

/// What the user has chosen. An empty text allows every value.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    phase: String,
    pub(super) text: String,
    cursor: String,
}

/// Returns the count of each phase, and a page of rows: the proposals in the order of their expiry, and then the newest.
pub(super) fn select<'a>(rows: impl Iterator<Item = &'a RemediationRow>, filter: &Filter) -> Value {
    let words = Words::of(&filter.text);
    let mut phases = BTreeMap::<&str, usize>::new();
    let mut lines = Vec::new();
    for row in rows.filter(|row| words.are_in(&row.texts().join(" "))) {
        *phases.entry(row.phase).or_default() += 1;
        if filter.phase.is_empty() || filter.phase == row.phase {
            let expires = row.expires_at.unwrap_or(Timestamp::MAX).as_second();
            let created = row.created_at.map_or(0, Timestamp::as_second);
            let (ranks, name) = ([expires, -created, 0, 0, 0, 0], row.name.as_str());
            lines.push((SortKey { ranks, name }, row));
        }
    }
    json!({ "phases": phases, "page": page(lines, &filter.cursor, |row| *row) })
}
