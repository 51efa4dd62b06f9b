//! Dry-runs a changed mapping (the rules that make Observations of events). Does no I/O, but reads a clock to time out.

#[cfg(test)]
mod tests;

use std::time::Duration;

use admin::undelivered::senders_id;
use api::DecisionSpec;
use base::{Record, time::Clock};
use decide::{
    documents::{self, Document, Input},
    pipeline::{Compiled, Decision, Verdict},
};
use serde::Serialize;
use serde_json::{Map, Value};

/// Events that weren't tried within this time are left out.
const TIME_LIMIT: Duration = Duration::from_millis(500);

/// Parts of an Ingestor's `spec` that users can change on the page to try them.
const MAPPING_KEYS: [&str; 4] = ["explode", "normalize", "filters", "dedup"];

/// Result of an event that would become a dead letter.
pub(super) const FAILS: &str = "fails";

/// An event on which a mapping is tried.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// Its id in the history, or that of its dead letter.
    pub(super) id: String,
    pub(super) record: Record,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Mistake {
    /// Number of the line, from 1. `None`: the mistake belongs to no single line.
    pub(super) line: Option<u64>,
    pub(super) message: String,
}

/// Value or error that one line of a mapping gives for the event that the user chose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LineValue {
    pub(super) line: u64,
    pub(super) text: String,
    pub(super) is_error: bool,
}

/// Results of one event by the mapping in force and by the changed one: `works`, `filtered` or `fails`. The
/// changed one gives `drops items` if it filters some of the event's items that become Observations today.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Case {
    pub(super) id: String,
    /// The id that the sender shows.
    pub(super) name: String,
    /// Type of the event's Observation. Empty: neither mapping makes one.
    pub(super) event_type: String,
    /// `None`: the Ingestor's own mapping has mistakes.
    pub(super) before: Option<&'static str>,
    pub(super) after: &'static str,
    /// True if the changed mapping fails on it, or drops something that the one in force keeps.
    pub(super) is_lost: bool,
    /// True for the event whose values are shown.
    pub(super) is_chosen: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Outcome {
    /// If there are any, all other fields are empty.
    pub(super) mistakes: Vec<Mistake>,
    /// Whether the changed mapping has the same effect as the one in force.
    pub(super) is_in_force: bool,
    /// Results for each event that was tried, in the order in which the events were given.
    pub(super) cases: Vec<Case>,
    /// Summary of `cases` in a few sentences.
    pub(super) heading: String,
    /// True if the changed mapping fails on an event, or drops something that the one in force keeps.
    pub(super) loses_events: bool,
    pub(super) values: Vec<LineValue>,
    /// The chosen event's Observation as YAML, or why there is none.
    pub(super) observation: String,
    pub(super) has_observation: bool,
}

/// Returns the YAML that users edit on the web page: the top-level keys of `spec` that form its mapping, such as
/// `normalize` and `filters`.
#[must_use]
pub(super) fn mapping_text(spec: &DecisionSpec) -> String {
    let yaml = serde_saphyr::to_string(spec).unwrap_or_default();
    // The CRD refuses the expanded fields beside `mapping`.
    let advice = |name| {
        format!(
            "# This is what `mapping: {name}` stands for. To change more than filters, remove that line from your file.\n"
        )
    };
    let mut text = spec.mapping.as_ref().map(advice).unwrap_or_default();
    let mut in_mapping = false;
    for line in yaml.lines() {
        // Only a top-level key begins with a letter. Nested lines begin with a space or a dash.
        if line.starts_with(|first: char| first.is_ascii_alphabetic()) {
            let key = line.split(':').next().unwrap_or_default();
            in_mapping = MAPPING_KEYS.contains(&key);
        }
        if in_mapping {
            text.push_str(line);
            text.push('\n');
        }
    }
    text
}

/// Dry-runs the edited mapping `text` on `events`, and compares each result with that of the Ingestor's own mapping,
/// `applied`. For the event whose id is `chosen`, or else for the first, it also returns the value that each line gives.
#[must_use]
pub(super) fn dry_run(
    text: &str,
    applied: &DecisionSpec,
    events: &[Sample],
    chosen: &str,
    clock: &dyn Clock,
) -> Outcome {
    let (document, edited) = match compile(text, applied) {
        Ok(compiled) => compiled,
        Err(mistakes) => {
            return Outcome {
                mistakes,
                ..Outcome::default()
            };
        }
    };
    let in_force = Compiled::new(applied.clone()).ok();
    let mut outcome = Outcome {
        is_in_force: edited.spec() == applied,
        ..Outcome::default()
    };
    let started_at = clock.instant();
    let chosen_index = events.iter().position(|it| it.id == chosen);
    for (index, sample) in events.iter().enumerate() {
        let is_chosen = index == chosen_index.unwrap_or_default();
        if !is_chosen && clock.instant().saturating_duration_since(started_at) > TIME_LIMIT {
            continue;
        }
        let before = in_force.as_ref().map(|it| it.decide(&sample.record));
        let after = edited.decide(&sample.record);
        outcome.cases.push(Case {
            is_chosen,
            ..compare(sample, before.as_ref(), &after)
        });
        if is_chosen {
            explain_event(&mut outcome, &document, &after);
        }
    }
    let left_out = events.len() - outcome.cases.len();
    outcome.heading = heading(&outcome.cases, outcome.is_in_force, left_out);
    outcome.loses_events = outcome.cases.iter().any(|it| it.is_lost);
    outcome
}

fn compare(sample: &Sample, before: Option<&Decision>, after: &Decision) -> Case {
    let mut items = [after].into_iter().chain(before).flat_map(|it| &it.items);
    let event_type = items.find_map(|item| match item {
        Verdict::Write(item) => Some(item.spec.event_type.clone()),
        Verdict::Filtered { .. } | Verdict::Dead(_) => None,
    });
    let mut case = Case {
        id: sample.id.clone(),
        name: senders_id(&sample.record.event.event_id).to_owned(),
        event_type: event_type.unwrap_or_default(),
        before: before.map(result_word),
        after: match result_word(after) {
            "works" if before.is_some_and(|before| drops_items(before, after)) => "drops items",
            word => word,
        },
        is_lost: false,
        is_chosen: false,
    };
    case.is_lost = case.after == FAILS || is_newly_dropped(&case);
    case
}

/// Returns whether the changed mapping makes fewer Observations of an event than the one in force.
fn drops_items(before: &Decision, after: &Decision) -> bool {
    let is_written = |item: &&Verdict| matches!(item, Verdict::Write(_));
    let count = |decision: &Decision| decision.items.iter().filter(is_written).count();
    count(after) < count(before)
}

fn is_newly_dropped(case: &Case) -> bool {
    case.before == Some("works") && matches!(case.after, "filtered" | "drops items")
}

/// Says what the changed mapping does with the events, losses first. For `left_out` further events there was no time.
fn heading(cases: &[Case], is_in_force: bool, left_out: usize) -> String {
    if cases.is_empty() {
        return "There are no stored events to try a mapping on.".to_owned();
    }
    let total = cases.len();
    let events = |count: usize| match total {
        1 => "the event".to_owned(),
        _ => format!("{count} of {total} events"),
    };
    let count =
        |is_counted: &dyn Fn(&Case) -> bool| cases.iter().filter(|it| is_counted(it)).count();
    let losses = [
        ("filtered", "drops"),
        ("drops items", "drops items of"),
        (FAILS, "fails on"),
    ];
    let losses = losses.into_iter().filter_map(|(word, verb)| {
        let affected = count(&|case| case.after == word);
        (affected > 0).then(|| format!("{verb} {}", events(affected)))
    });
    let effect = match losses.collect::<Vec<_>>().join(", and ") {
        losses if !losses.is_empty() => losses,
        _ if total == 1 => "processes the event".to_owned(),
        _ => format!("processes all {total} events"),
    };
    let (kept_today, failing_today) = (
        count(&is_newly_dropped),
        count(&|it| it.before == Some(FAILS)),
    );
    let sentences = [
        Some(format!("This mapping {effect}.")),
        is_in_force.then(|| "It is the mapping in force.".to_owned()),
        (kept_today > 0)
            .then(|| format!("Of those it drops, the mapping in force keeps {kept_today}.")),
        (failing_today > 0 && !is_in_force)
            .then(|| format!("The mapping in force fails on {failing_today}.")),
        (left_out > 0).then(|| format!("{left_out} more took too long.")),
    ];
    let sentences: Vec<_> = sentences.into_iter().flatten().collect();
    sentences.join(" ")
}

/// Compiles an Ingestor's active spec with its mapping (`explode`, `normalize`, `filters`, `dedup`) replaced by the
/// YAML in `text`. Omitted keys get their defaults. Also returns the parsed YAML, which knows each field's line.
fn compile(text: &str, active_spec: &DecisionSpec) -> Result<(Document, Compiled), Vec<Mistake>> {
    let mistake = |line, message| vec![Mistake { line, message }];
    let input = Input {
        name: "the mapping".to_owned(),
        text: text.to_owned(),
    };
    let documents = documents::read(&input).map_err(|error| mistake(None, error.message))?;
    let [document] = <[Document; 1]>::try_from(documents).map_err(|documents| {
        let count = documents.len();
        mistake(None, format!("the text has {count} mappings, not one"))
    })?;
    let edited_keys = document.object.as_object().cloned().unwrap_or_default();
    if let Some(name) = edited_keys
        .keys()
        .find(|name| !MAPPING_KEYS.contains(&name.as_str()))
    {
        let why = format!(
            "{name} is not part of a mapping: {}",
            MAPPING_KEYS.join(", ")
        );
        return Err(mistake(document.line(&format!(".{name}")), why));
    }
    let spec = serde_json::to_value(active_spec).unwrap_or_default();
    let mut spec = spec.as_object().cloned().unwrap_or_default();
    spec.retain(|name, _| !MAPPING_KEYS.contains(&name.as_str()));
    // An empty `dedup` applies unless the text has one.
    spec.insert("dedup".to_owned(), Value::Object(Map::new()));
    spec.extend(edited_keys);
    let spec = serde_path_to_error::deserialize(Value::Object(spec));
    let spec = spec.map_err(|error| {
        let path = error.path().to_string();
        let line = document.line(&path).filter(|_| path != ".");
        mistake(line, error.to_string())
    })?;
    let compiled = Compiled::new(spec).map_err(|errors| {
        let located = errors.into_iter().map(|error| Mistake {
            line: document.line(&error.field),
            message: error.to_string(),
        });
        located.collect::<Vec<_>>()
    })?;
    Ok((document, compiled))
}

/// Returns an event's result in one word. An event may be split into several items: it `fails` if any item does, else
/// it `works` if any becomes an Observation, else it is `filtered`.
fn result_word(decision: &Decision) -> &'static str {
    let mut word = "filtered";
    for item in &decision.items {
        match item {
            Verdict::Dead(_) => return FAILS,
            Verdict::Write(_) => word = "works",
            Verdict::Filtered { .. } => {}
        }
    }
    word
}

/// Adds to `outcome` the Observation of one event, and a value or error for each line of the mapping. Of an event with
/// several items, it takes the first that fails, or else the first that becomes an Observation.
fn explain_event(outcome: &mut Outcome, document: &Document, decision: &Decision) {
    let mut annotate_line = |path: &str, text: String, is_error| {
        // A field without a line, such as the TTL, has a value that would stand beside the line of another.
        let line = if is_error {
            document.line(path)
        } else {
            document.own_line(path)
        };
        outcome.values.extend(line.map(|line| LineValue {
            line,
            text,
            is_error,
        }));
    };
    for error in &decision.errors {
        let is_error = true;
        annotate_line(&error.field, error.message.clone(), is_error);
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
            let is_error = false;
            for (name, value) in fields.as_object().into_iter().flatten() {
                let Some(inner_fields) = value.as_object() else {
                    annotate_line(&format!("normalize.{name}"), display_value(value), is_error);
                    continue;
                };
                for (inner, value) in inner_fields {
                    let path = format!("normalize.{name}.{inner}");
                    annotate_line(&path, display_value(value), is_error);
                }
            }
            serde_saphyr::to_string(&item.spec).unwrap_or_default()
        }
    };
    outcome.has_observation = matches!(item, Some(Verdict::Write(_)));
}

fn display_value(value: &Value) -> String {
    let text = value.as_str();
    text.map_or_else(|| value.to_string(), str::to_owned)
}
