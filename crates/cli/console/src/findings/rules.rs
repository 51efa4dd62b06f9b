//! Says of each remediation rule whether it works, is full, or has missed alerts, and what waits in it. It does no I/O.

use serde::{Deserialize as _, Serialize};
use serde_json::{Value, json};

use super::{
    paging::{SortKey, page},
    row::{Row, bytes_of},
};
use api::{RemediationRule, rule::debounce::WaitingObservation};
use base::Millis;
use command::cluster::text_at;
use resources::health::{Level, ObjectSummary};

/// The reason of a rule that is full. Such a rule is still ready.
const LIMIT_REACHED: &str = "LimitReached";

/// Number of a rule's waiting Observations that its row names.
const MAX_WAITING_NAMED: usize = 3;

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

/// An Observation whose Job `debounce` holds back.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Waiting {
    observation: String,
    supersedes: i64,
    waits_for: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RuleRow {
    name: String,
    state: State,
    problem: Option<String>,
    made: u64,
    failed: u64,
    missed: u64,
    /// `None`: the rule has no `debounce`, and has superseded nothing.
    superseded: Option<u64>,
    waiting_count: usize,
    /// The first few, with those first that wait for a Job.
    waiting: Vec<Waiting>,
}

/// Returns the number of a rule's waiting Observations, and those that its row names.
fn waiting_in(rule: &Value) -> (usize, Vec<Waiting>) {
    let all = rule.pointer("/status/waiting").map(Vec::deserialize);
    let mut all: Vec<WaitingObservation> = all.and_then(Result::ok).unwrap_or_default();
    all.sort_by_key(|it| it.waits_for.is_none());
    let count = all.len();
    let named = all.into_iter().take(MAX_WAITING_NAMED).map(|it| Waiting {
        observation: it.observation,
        supersedes: it.supersedes,
        waits_for: it.waits_for,
    });
    // Collecting in place would keep the memory of all.
    let mut named: Vec<Waiting> = named.collect();
    named.shrink_to_fit();
    (count, named)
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
        let has_debounce = object.pointer("/spec/action/run/debounce").is_some();
        let superseded = count("/status/superseded");
        let (waiting_count, waiting) = waiting_in(&object);
        Self {
            name: text_at(&object, "/metadata/name").to_owned(),
            state,
            problem,
            made: count("/status/made"),
            failed: count("/status/failed"),
            missed: count("/status/missed"),
            superseded: (has_debounce || superseded > 0).then_some(superseded),
            waiting_count,
            waiting,
        }
    }

    fn heap_bytes(&self) -> usize {
        let of_waiting = |it: &Waiting| {
            let job = it.waits_for.as_deref().unwrap_or_default();
            size_of::<Waiting>() + bytes_of([&it.observation, job])
        };
        bytes_of([&self.name, self.problem.as_deref().unwrap_or_default()])
            + self.waiting.iter().map(of_waiting).sum::<usize>()
    }
}

/// Returns the first page of rules, with those first that need somebody.
pub(super) fn select<'a>(rows: impl Iterator<Item = &'a RuleRow>) -> Value {
    let lines = rows.map(|rule| {
        let missed = i64::try_from(rule.missed).unwrap_or(i64::MAX);
        let (ranks, name) = ([rule.state as i64, -missed, 0, 0, 0, 0], rule.name.as_str());
        (SortKey { ranks, name }, rule)
    });
    json!({ "page": page(lines.collect(), "", |rule| *rule) })
}
