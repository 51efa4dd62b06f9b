//! Converts a log source of Zen Watcher: its patterns say which log lines become events, and with which fields.

use serde_json::{Map, Value, json};

use super::{
    fields::{Fields, set},
    mapping,
};

/// Regular expression for log lines from an object of Zen Watcher, with the type and the severity of the events that
/// matching lines become.
struct Pattern {
    /// Condition in CEL that is true if a log line matches the regular expression, such as `body.matches("panic")`.
    condition: String,
    event_type: Option<String>,
    severity: &'static str,
}

pub(super) fn convert_source(old: &mut Fields) -> Value {
    let mut new = Map::new();
    for field in ["podSelector", "container"] {
        if let Some(text) = old.take_text(&format!("logs.{field}")) {
            set(&mut new, field, text);
        }
    }
    json!({ "logs": new })
}

/// Completes an Ingestor that reads Pod logs, and that is converted from an object of Zen Watcher. Sets how the
/// Ingestor makes Observations of log lines, and adds a filter that keeps only the lines that match one of the old
/// object's patterns.
pub(super) fn add_mapping(old: &mut Fields, spec: &mut Map<String, Value>) {
    let patterns = take_patterns(old);
    let Some(Value::Object(normalize)) = spec.get_mut("normalize") else {
        return;
    };
    let has_types = patterns.iter().any(|pattern| pattern.event_type.is_some());
    if has_types {
        let event_type = |pattern: &Pattern| pattern.event_type.clone().unwrap_or_default();
        set(
            normalize,
            "eventType",
            first_match(&patterns, event_type, "log_line"),
        );
    }
    let severity = |pattern: &Pattern| pattern.severity.to_owned();
    set(
        normalize,
        "severity",
        first_match(&patterns, severity, "medium"),
    );
    let pod = json!({ "kind": { "value": "Pod" }, "name": { "expression": "headers.pod" } });
    set(normalize, "resource", pod);
    let details = json!({
        "line": { "expression": "body" },
        "container": { "expression": "headers.container" },
    });
    set(normalize, "details", details);
    if patterns.is_empty() {
        return;
    }
    let any: Vec<&str> = patterns.iter().map(|one| one.condition.as_str()).collect();
    let any = json!({ "name": "patterns", "keepIf": any.join(" || ") });
    match spec.get_mut("filters") {
        Some(Value::Array(filters)) => filters.insert(0, any),
        _ => set(spec, "filters", vec![any]),
    }
}

fn take_patterns(old: &mut Fields) -> Vec<Pattern> {
    let mut patterns = Vec::new();
    for index in 0..mapping::MAX_LIST_ITEMS {
        let at = |field: &str| format!("logs.patterns.{index}.{field}");
        if let Some(regex) = old.take_text(&at("regex")) {
            patterns.push(Pattern {
                condition: format!("body.matches({})", mapping::cel_literal(regex)),
                event_type: old.take_text(&at("type")),
                severity: mapping::severity_by_priority(
                    old.take_number(&at("priority")).unwrap_or(0.5),
                ),
            });
        }
    }
    patterns
}

/// Returns the rule by which an Ingestor sets one field, such as the severity, in its Observations of log lines.
/// `patterns` are the regular expressions of the Zen Watcher object from which the Ingestor is converted. The first
/// one that the line matches determines the value; if there is none, it is `otherwise`.
fn first_match(
    patterns: &[Pattern],
    value_of: impl Fn(&Pattern) -> String,
    otherwise: &str,
) -> Value {
    if patterns.is_empty() {
        return json!({ "value": otherwise });
    }
    let branches = patterns.iter();
    let branches = branches.map(|pattern| {
        format!(
            "{} ? {} : ",
            pattern.condition,
            mapping::cel_literal(value_of(pattern))
        )
    });
    let expression = branches.collect::<String>() + &mapping::cel_literal(otherwise);
    json!({ "expression": expression })
}
