//! Filters, counts and sorts the rows of remediations. It does no I/O.
//!
//! A patch may hold secrets, so the page gets only the redacted changes of the status.

use std::{cmp::Reverse, collections::BTreeMap};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::row::{Details, Row, excerpt, page};
use crate::ui::text_at;
use api::{ZenAgentRemediation, remediation::Phase};
use base::Millis;
use remedy::steps::EXPIRES_AFTER;

/// Stands for the phase of a remediation that has no plan yet.
const PENDING: &str = "Pending";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RemediationRow {
    name: String,
    phase: String,
    kind: String,
    resource_namespace: String,
    resource: String,
    change: String,
    rule: String,
    event_type: String,
    summary: String,
    created_at: Option<Timestamp>,
    /// Only a proposal has it.
    expires_at: Option<Timestamp>,
}

impl RemediationRow {
    fn of(object: &Value) -> Self {
        let text = |pointer: &str| text_at(object, pointer).unwrap_or_default();
        let time = |pointer: &str| text(pointer).parse::<Timestamp>().ok();
        let short = |pointer: &str| object.pointer(pointer).map(excerpt).unwrap_or_default();
        let details = object.pointer("/spec/event/details");
        let details = details.and_then(|it| Details::deserialize(it).ok());
        let phase = text_at(object, "/status/phase").unwrap_or_else(|| PENDING.to_owned());
        let proposed_at = time("/status/proposedAt").filter(|_| phase == Phase::Proposed.as_str());
        Self {
            name: text("/metadata/name"),
            phase,
            kind: text("/spec/target/kind"),
            resource_namespace: text("/spec/target/namespace"),
            resource: text("/spec/target/name"),
            change: text("/status/change"),
            rule: text("/spec/rule/name"),
            event_type: short("/spec/event/eventType"),
            summary: details.unwrap_or_default().short_summary(),
            created_at: time("/metadata/creationTimestamp"),
            expires_at: proposed_at.and_then(|at| at.checked_add(EXPIRES_AFTER).ok()),
        }
    }
}

impl Row for RemediationRow {
    type Kind = ZenAgentRemediation;
    type Object = Value;

    fn new(object: Value, _now: Millis) -> Self {
        Self::of(&object)
    }

    fn texts(&self) -> Vec<&str> {
        vec![
            self.name.as_str(),
            self.phase.as_str(),
            self.kind.as_str(),
            self.resource_namespace.as_str(),
            self.resource.as_str(),
            self.change.as_str(),
            self.rule.as_str(),
            self.event_type.as_str(),
            self.summary.as_str(),
        ]
    }
}

/// What the user has chosen. An empty text allows every value.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    phase: String,
    text: String,
    offset: usize,
}

/// Returns the count of each phase, and a page of rows: the proposals in the order of their expiry, and then the newest.
pub(super) fn select(rows: &[RemediationRow], filter: &Filter) -> Value {
    let mut phases = BTreeMap::<&str, usize>::new();
    let mut matches = Vec::new();
    for row in rows.iter().filter(|row| row.has_words(&filter.text)) {
        *phases.entry(row.phase.as_str()).or_default() += 1;
        if filter.phase.is_empty() || filter.phase == row.phase {
            matches.push(row);
        }
    }
    matches.sort_by_key(|row| {
        let expires_at = row.expires_at.unwrap_or(Timestamp::MAX);
        (expires_at, Reverse(row.created_at))
    });
    json!({ "phases": phases, "total": matches.len(), "rows": page(&matches, filter.offset) })
}

/// Returns all that the page shows of an open remediation.
pub(super) fn details(object: &Value) -> Value {
    let row = RemediationRow::of(object);
    let has = |pointer: &str| object.pointer(pointer).is_some();
    let has_run = row.phase == Phase::Succeeded.as_str() || row.phase == Phase::Failed.as_str();
    let can_undo = has_run && has("/spec/action/patch") && has("/status/changedAt");
    json!({
        "row": row,
        "changes": object.pointer("/status/changes"),
        "message": object.pointer("/status/conditions/0/message"),
        "warning": object.pointer("/status/warning"),
        "approvedBy": object.pointer("/status/approvedBy"),
        "endedAt": object.pointer("/status/endedAt"),
        "canUndo": can_undo,
    })
}
