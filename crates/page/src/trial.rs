//! Tries a changed mapping on events that came. It does no I/O, but reads a clock to end a long attempt.

use std::time::Duration;

use api::DecisionSpec;
use base::{Record, time::Clock};
use decide::{
    documents::{self, Document, Input},
    pipeline::{Compiled, Decision, Verdict},
};
use serde::Serialize;
use serde_json::{Map, Value};

/// Longest time for trying a user's changed rules, by which events become Observations, on an Ingestor's events.
/// Events that weren't tried by then are left out.
const TIME_LIMIT: Duration = Duration::from_millis(500);

/// Parts of an Ingestor's `spec` that users can change on the page to try them.
const PARTS: [&str; 4] = ["explode", "normalize", "filters", "dedup"];

/// A mistake in the text of a mapping that a user tries: the rules by which an Ingestor's events become
/// Observations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Mistake {
    /// Line in which the mistake is, from 1, in the rules' text as the user has changed it. `None`: it belongs to
    /// no single line.
    pub line: Option<u64>,
    pub message: String,
}

/// Result of one line of a mapping (rules by which events become Observations) for the event that the user chose: a
/// value for a field of the Observation, or an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LineValue {
    pub line: u64,
    pub text: String,
    pub is_error: bool,
}

/// Results of one event by the Ingestor's present rules (`before`), and by those that a user tries (`after`):
/// `works`, `filtered` or `fails`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Case {
    pub id: String,
    pub event: String,
    pub before: &'static str,
    pub after: &'static str,
}

/// Result of trying changed rules for an Ingestor's events (a mapping) on some of these events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// Mistakes in the rules that the user tries. If there are any, all other fields are empty.
    pub mistakes: Vec<Mistake>,
    /// Whether the rules that the user tries have the same effect as the Ingestor's present ones.
    pub is_in_force: bool,
    /// Results for each event that was tried, in the order in which the events were given.
    pub cases: Vec<Case>,
    /// Number of events on which the user's rules were not tried because the time for the attempt was over.
    pub left_out: usize,
    pub values: Vec<LineValue>,
    /// The chosen event's Observation as YAML, or why there is none.
    pub observation: String,
    pub has_observation: bool,
}

/// Returns the mapping in `spec` as the text that users change on the page.
#[must_use]
pub fn mapping_text(spec: &DecisionSpec) -> String {
    let yaml = serde_saphyr::to_string(spec).unwrap_or_default();
    let (mut text, mut is_part) = (String::new(), false);
    for line in yaml.lines() {
        // Whatever is within a part is indented, or begins with a dash.
        if line.starts_with(|first: char| first.is_ascii_alphabetic()) {
            let name = line.split(':').next().unwrap_or_default();
            is_part = PARTS.contains(&name);
        }
        if is_part {
            text.push_str(line);
            text.push('\n');
        }
    }
    text
}

/// Tries a user's changed rules (`text`), by which events become Observations, on these events, and compares the
/// results with those of the Ingestor's present rules (`in_force`). Also shows the value that each line of the
/// changed rules gives for the event `chosen`, or for the first event.
#[must_use]
pub fn attempt(
    text: &str,
    in_force: &Compiled,
    events: &[(String, Record)],
    chosen: &str,
    clock: &dyn Clock,
) -> Outcome {
    let (document, changed) = match compile(text, in_force.spec()) {
        Ok(read) => read,
        Err(mistakes) => {
            return Outcome {
                mistakes,
                ..Outcome::default()
            };
        }
    };
    let mut outcome = Outcome {
        is_in_force: changed.spec() == in_force.spec(),
        ..Outcome::default()
    };
    let started_at = clock.instant();
    let chosen_index = events
        .iter()
        .position(|(id, _)| id == chosen)
        .unwrap_or_default();
    for (index, (id, record)) in events.iter().enumerate() {
        if clock.instant().saturating_duration_since(started_at) > TIME_LIMIT {
            outcome.left_out = events.len() - index;
            break;
        }
        let (before, after) = (in_force.decide(record), changed.decide(record));
        let made = [&after, &before]
            .into_iter()
            .flat_map(|decision| &decision.items);
        let made = made.filter_map(|item| match item {
            Verdict::Write(item) => Some(item.spec.event_type.clone()),
            Verdict::Filtered { .. } | Verdict::Dead(_) => None,
        });
        outcome.cases.push(Case {
            id: id.clone(),
            event: made.into_iter().next().unwrap_or_default(),
            before: result_word(&before),
            after: result_word(&after),
        });
        if index == chosen_index {
            explain_event(&mut outcome, &document, &after);
        }
    }
    outcome
}

fn object(spec: &DecisionSpec) -> Map<String, Value> {
    let spec = serde_json::to_value(spec).unwrap_or_default();
    spec.as_object().cloned().unwrap_or_default()
}

/// Reads and compiles the text of a changed mapping, the rules by which events become Observations. A part that the
/// text doesn't contain has its default.
fn compile(text: &str, in_force: &DecisionSpec) -> Result<(Document, Compiled), Vec<Mistake>> {
    let mistake = |line, message| vec![Mistake { line, message }];
    let input = Input {
        name: "the mapping".to_owned(),
        text: text.to_owned(),
    };
    let documents = documents::read(&input).map_err(|error| mistake(None, error.message))?;
    let [document] = <[Document; 1]>::try_from(documents).map_err(|found| {
        mistake(
            None,
            format!("the text has {} mappings, not one", found.len()),
        )
    })?;
    let parts = document.object.as_object().cloned().unwrap_or_default();
    if let Some(name) = parts.keys().find(|name| !PARTS.contains(&name.as_str())) {
        let why = format!("{name} is no part of a mapping: {}", PARTS.join(", "));
        return Err(mistake(document.line(&format!(".{name}")), why));
    }
    let mut spec = object(in_force);
    spec.retain(|name, _| !PARTS.contains(&name.as_str()));
    spec.insert("dedup".to_owned(), Value::Object(Map::new()));
    spec.extend(parts);
    let spec = serde_json::from_value(Value::Object(spec));
    let spec = spec.map_err(|error| mistake(None, error.to_string()))?;
    let compiled = Compiled::new(spec).map_err(|errors| {
        let located = errors.into_iter().map(|error| Mistake {
            line: document.line(&error.field),
            message: error.to_string(),
        });
        located.collect::<Vec<_>>()
    })?;
    Ok((document, compiled))
}

fn result_word(decision: &Decision) -> &'static str {
    let mut word = "filtered";
    for item in &decision.items {
        match item {
            Verdict::Dead(_) => return "fails",
            Verdict::Write(_) => word = "works",
            Verdict::Filtered { .. } => {}
        }
    }
    word
}

/// Adds to `outcome` what the changed rules that a user tries make of the event that the user chose: the
/// Observation, and a value or error for each line of the rules' YAML. If the event is split into several parts,
/// this is about the first one that fails, or else the first that becomes an Observation.
fn explain_event(outcome: &mut Outcome, document: &Document, decision: &Decision) {
    let mut add = |path: &str, text: String, is_error| {
        let line = document.line(path);
        outcome.values.extend(line.map(|line| LineValue {
            line,
            text,
            is_error,
        }));
    };
    for error in &decision.errors {
        add(&error.field, error.message.clone(), true);
    }
    let item = decision.items.iter().min_by_key(|item| match item {
        Verdict::Dead(_) => 0,
        Verdict::Write(_) => 1,
        Verdict::Filtered { .. } => 2,
    });
    outcome.observation = match item {
        None => "None: `explode` gives no items.".to_owned(),
        Some(Verdict::Filtered { filter }) => format!("None: the filter {filter} drops the event."),
        Some(Verdict::Dead(letter)) => letter.message.clone(),
        Some(Verdict::Write(item)) => {
            let fields = serde_json::to_value(&item.spec).unwrap_or_default();
            for (name, value) in fields.as_object().into_iter().flatten() {
                add(&format!("normalize.{name}"), display_value(value), false);
                for (inner, value) in value.as_object().into_iter().flatten() {
                    add(
                        &format!("normalize.{name}.{inner}"),
                        display_value(value),
                        false,
                    );
                }
            }
            serde_saphyr::to_string(&item.spec).unwrap_or_default()
        }
    };
    outcome.has_observation = matches!(item, Some(Verdict::Write(_)));
}

fn display_value(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
