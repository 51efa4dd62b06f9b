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
    matches: String,
    kind: Option<String>,
    severity: &'static str,
}

pub(super) fn source(old: &mut Fields) -> Value {
    let mut new = Map::new();
    for field in ["podSelector", "container"] {
        if let Some(text) = old.text(&format!("logs.{field}")) {
            set(&mut new, field, text);
        }
    }
    json!({ "logs": new })
}

/// Completes an Ingestor that reads Pod logs, and that is converted from an object of Zen Watcher. Sets how the
/// Ingestor makes Observations of log lines, and adds a filter that keeps only the lines that match one of the old
/// object's patterns.
pub(super) fn add_mapping(old: &mut Fields, spec: &mut Map<String, Value>) {
    let patterns = patterns(old);
    let Some(Value::Object(normalize)) = spec.get_mut("normalize") else {
        return;
    };
    let kinds = patterns.iter().any(|pattern| pattern.kind.is_some());
    if kinds {
        let kind = |pattern: &Pattern| pattern.kind.clone().unwrap_or_default();
        set(
            normalize,
            "eventType",
            first_match(&patterns, kind, "log_line"),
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
    let any: Vec<&str> = patterns.iter().map(|one| one.matches.as_str()).collect();
    let any = json!({ "name": "patterns", "keepIf": any.join(" || ") });
    match spec.get_mut("filters") {
        Some(Value::Array(filters)) => filters.insert(0, any),
        _ => set(spec, "filters", vec![any]),
    }
}

fn patterns(old: &mut Fields) -> Vec<Pattern> {
    let mut all = Vec::new();
    for index in 0..mapping::MAX_LIST_ITEMS {
        let at = |field: &str| format!("logs.patterns.{index}.{field}");
        if let Some(regex) = old.text(&at("regex")) {
            all.push(Pattern {
                matches: format!("body.matches({})", mapping::literal(regex)),
                kind: old.text(&at("type")),
                severity: mapping::severity_by_priority(old.number(&at("priority")).unwrap_or(0.5)),
            });
        }
    }
    all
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
    let each = patterns.iter();
    let each = each.map(|one| format!("{} ? {} : ", one.matches, mapping::literal(value_of(one))));
    let expression = each.collect::<String>() + &mapping::literal(otherwise);
    json!({ "expression": expression })
}
