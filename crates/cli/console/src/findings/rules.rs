//! Says of each remediation rule whether it works, is full, or has missed alerts. It does no I/O.

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    paging::{Place, page},
    row::{Row, bytes_of},
};
use api::RemediationRule;
use base::Millis;
use command::cluster::text_at;
use resources::health::{Level, ObjectSummary};

/// The reason of a rule that is full. Such a rule is still ready.
const LIMIT_REACHED: &str = "LimitReached";

/// Those that need somebody come first.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
enum State {
    Failing,
    AtLimit,
    Warning,
    /// No core has written its status.
    Pending,
    Ready,
    Disabled,
}

#[derive(Serialize)]
pub(super) struct RuleRow {
    name: String,
    state: State,
    problem: Option<String>,
    made: u64,
    failed: u64,
    missed: u64,
}

impl Row for RuleRow {
    type Kind = RemediationRule;
    type Object = Value;

    const PAGE_OBJECTS: usize = 250;

    fn new(object: Value, now: Millis) -> Self {
        let count = |pointer: &str| object.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
        let conditions = object.pointer("/status/conditions");
        let conditions = conditions.and_then(Value::as_array);
        let mut each = conditions.into_iter().flatten();
        let limit = each.find(|it| text_at(it, "/reason") == LIMIT_REACHED);
        let summary = ObjectSummary::of("RemediationRule", &object, now);
        let other = summary.problem.filter(|it| it.reason != LIMIT_REACHED);
        let (state, problem) = match (other, limit) {
            (Some(problem), _) => {
                let state = match problem.level {
                    Level::Failure => State::Failing,
                    Level::Warning => State::Warning,
                };
                let text = format!("{}: {}", problem.reason, problem.message);
                (state, Some(text))
            }
            (None, Some(limit)) => (State::AtLimit, Some(text_at(limit, "/message").to_owned())),
            (None, None) if !summary.is_enabled => (State::Disabled, None),
            (None, None) if conditions.is_none() => (State::Pending, None),
            (None, None) => (State::Ready, None),
        };
        Self {
            name: text_at(&object, "/metadata/name").to_owned(),
            state,
            problem,
            made: count("/status/made"),
            failed: count("/status/failed"),
            missed: count("/status/missed"),
        }
    }

    fn heap_bytes(&self) -> usize {
        bytes_of([&self.name, self.problem.as_deref().unwrap_or_default()])
    }
}

/// Returns the first page of rules, with those first that need somebody.
pub(super) fn select<'a>(rows: impl Iterator<Item = &'a RuleRow>) -> Value {
    let lines = rows.map(|rule| {
        let missed = i64::try_from(rule.missed).unwrap_or(i64::MAX);
        let (ranks, name) = ([rule.state as i64, -missed, 0, 0, 0, 0], rule.name.as_str());
        (Place { ranks, name }, rule)
    });
    json!({ "page": page(lines.collect(), "", |rule| *rule) })
}
