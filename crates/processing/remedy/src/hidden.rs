//! Redacts possible secrets in a status. An undo finds them in an annotation of the target, which shows them anyway.

use api::{annotations::FORMER_VALUES, remediation::FieldChange};
use serde_json::{Value, json};

/// Replaces a text that may be a secret. It is no JSON, so that no release takes it for a value.
const REDACTED: &str = "…";

/// Names of fields whose texts are no secrets, in the `spec` and the labels of an object.
const PUBLIC_FIELDS: [&str; 16] = [
    "concurrencyPolicy",
    "cpu",
    "image",
    "imagePullPolicy",
    "kind",
    "kubectl.kubernetes.io~1restartedAt",
    "maxSurge",
    "maxUnavailable",
    "memory",
    "minAvailable",
    "name",
    "restartPolicy",
    "schedule",
    "storage",
    "storageClassName",
    "type",
];

/// Shortest value of a variable that is redacted in a message, in bytes. Shorter ones, such as `true`, are also words.
const MIN_SECRET_BYTES: usize = 6;

/// Redacts the values of an object's environment variables in a message. An admission webhook may quote them in any
/// form.
#[must_use]
pub fn redact_env_values(message: &str, object: &Value) -> String {
    let (mut values, mut unvisited) = (Vec::new(), vec![object]);
    while let Some(node) = unvisited.pop() {
        let env = node.get("env").and_then(Value::as_array).into_iter();
        values.extend(env.flatten().filter_map(|it| it.get("value")?.as_str()));
        unvisited.extend(node.as_object().into_iter().flat_map(|it| it.values()));
        unvisited.extend(node.as_array().into_iter().flatten());
    }
    values.retain(|value| value.len() >= MIN_SECRET_BYTES);
    // One value may be a part of another, so the longer one goes first.
    values.sort_by_key(|value| std::cmp::Reverse(value.len()));
    let redact_one = |message: String, value| message.replace(value, REDACTED);
    values.into_iter().fold(message.to_owned(), redact_one)
}

/// Redacts changes for a remediation's status. Numbers and booleans stay. Strings stay only in labels and in the
/// `PUBLIC_FIELDS` of `spec` and `metadata`.
#[must_use]
pub fn redact(changes: &[FieldChange]) -> Vec<FieldChange> {
    let changes = changes.iter().map(|change| {
        let redact_text = |text: &Option<String>| {
            let value = serde_json::from_str(text.as_ref()?).unwrap_or_default();
            Some(redact_at(&change.path, &value))
        };
        let (mut before, mut after) = (redact_text(&change.before), redact_text(&change.after));
        // Both values are redacted or neither: an older release's undo would read a lone placeholder as "absent".
        if is_redacted(before.as_ref()) != is_redacted(after.as_ref()) {
            for text in [&mut before, &mut after].into_iter().flatten() {
                if !is_redacted(Some(text)) {
                    REDACTED.clone_into(text);
                }
            }
        }
        FieldChange {
            path: change.path.clone(),
            before,
            after,
        }
    });
    changes.collect()
}

/// Returns whether a value was redacted, in whole or in part. The placeholder makes it invalid JSON.
pub(crate) fn is_redacted(text: Option<&String>) -> bool {
    text.is_some_and(|text| serde_json::from_str::<Value>(text).is_err())
}

/// Redacts the value at the JSON pointer `path`. Outside of `spec` and `metadata`, only numbers and booleans stay.
fn redact_at(path: &str, value: &Value) -> String {
    let is_data = !path.starts_with("/spec") && !path.starts_with("/metadata");
    if is_data && !(value.is_number() || value.is_boolean()) {
        return REDACTED.to_owned();
    }
    let mut names = path.rsplit('/');
    let name = names.next().unwrap_or_default();
    let parent = names.next().unwrap_or_default();
    redact_value(value, (parent, name))
}

/// Renders the value of the field `parent.name` as JSON, with all strings redacted but labels and `PUBLIC_FIELDS`.
fn redact_value(value: &Value, (parent, name): (&str, &str)) -> String {
    match value {
        Value::String(_) if parent != "labels" && !PUBLIC_FIELDS.contains(&name) => {
            REDACTED.to_owned()
        }
        Value::Array(items) => {
            let redact_item = |item| redact_value(item, (parent, name));
            let items: Vec<String> = items.iter().map(redact_item).collect();
            format!("[{}]", items.join(","))
        }
        Value::Object(fields) => {
            let redact_field = |(field, inner): (&String, _)| {
                format!("{}:{}", json!(field), redact_value(inner, (name, field)))
            };
            let fields: Vec<String> = fields.iter().map(redact_field).collect();
            format!("{{{}}}", fields.join(","))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.to_string(),
    }
}

/// Returns the target's annotation with the remediation `uid`'s changes, for an undo. `None`: nothing is redacted.
#[must_use]
pub fn unredacted_annotation(uid: &str, changes: &[FieldChange]) -> Option<String> {
    let is_unredacted = redact(changes) == changes;
    (!is_unredacted).then(|| json!({ uid: changes }).to_string())
}

/// Returns the unredacted changes of the remediation `uid`. If those in its status (`stored`) are redacted, they are
/// read from the changed object's annotation. `None`: that annotation is gone, or is of another remediation.
#[must_use]
pub fn unredacted_changes(
    uid: &str,
    stored: Vec<FieldChange>,
    object: &Value,
) -> Option<Vec<FieldChange>> {
    let has_redacted = |change: &FieldChange| {
        is_redacted(change.before.as_ref()) || is_redacted(change.after.as_ref())
    };
    if !stored.iter().any(has_redacted) {
        return Some(stored);
    }
    let annotations = object.pointer("/metadata/annotations")?;
    let former_values = annotations.get(FORMER_VALUES)?;
    let former_values: Value = serde_json::from_str(former_values.as_str()?).ok()?;
    serde_json::from_value(former_values.get(uid)?.clone()).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::Value::Null;

    use super::*;

    fn change(path: &str, before: Value, after: Value) -> FieldChange {
        let text = |value: Value| (!value.is_null()).then(|| value.to_string());
        FieldChange {
            path: path.to_owned(),
            before: text(before),
            after: text(after),
        }
    }

    #[track_caller]
    fn assert_shown(path: &str, before: Value, after: Value, expected: &str) {
        let shown = redact(&[change(path, before, after)]);
        assert_eq!(shown[0].to_string(), format!("{path}: {expected}"));
    }

    #[test]
    fn texts_are_shown_only_where_no_secret_can_be() {
        let container =
            |image: &str| json!([{ "name": "db", "image": image, "args": ["-p", "hunter2"] }]);
        let password = || json!("hunter2");
        assert_shown("/spec/replicas", json!(3), json!(5), "3 → 5");
        assert_shown("/spec/a/image", json!("a"), json!("b"), r#""a" → "b""#);
        assert_shown("/spec/a/value", Null, password(), "none → …");
        assert_shown("/metadata/labels/a", json!("b"), Null, r#""b" → none"#);
        assert_shown("/metadata/annotations/a", password(), json!(""), "… → …");
        assert_shown("/data/name", password(), json!("b"), "… → …");
        assert_shown("/data", json!({ "image": "hunter2" }), Null, "… → none");
        assert_shown("/spec/port", password(), json!(80), "… → …");
        let shown = |image| format!(r#"[{{"args":[…,…],"image":"{image}","name":"db"}}]"#);
        let expected = format!("{} → {}", shown("a"), shown("b"));
        let (before, after) = (container("a"), container("b"));
        assert_shown("/spec/containers", before, after, &expected);
    }

    #[test]
    fn an_undo_finds_the_real_values_in_the_object() {
        let open = vec![change("/spec/replicas", json!(3), json!(5))];
        assert_eq!(unredacted_annotation("u", &open), None);
        assert_eq!(
            unredacted_changes("u", open.clone(), &json!({})),
            Some(open)
        );
        let secret = vec![change("/data/a", json!("hunter2"), json!("b"))];
        let former_values = unredacted_annotation("u", &secret).unwrap();
        let object = json!({ "metadata": { "annotations": { FORMER_VALUES: former_values } } });
        assert_eq!(
            unredacted_changes("u", redact(&secret), &object),
            Some(secret.clone())
        );
        assert_eq!(unredacted_changes("other", redact(&secret), &object), None);
        assert_eq!(unredacted_changes("u", redact(&secret), &json!({})), None);
        // Statuses of earlier releases have the real values themselves.
        assert_eq!(
            unredacted_changes("u", secret.clone(), &json!({})),
            Some(secret)
        );
    }

    #[test]
    fn a_message_loses_the_values_of_variables() {
        let env = ["true", "hunter2", "db://hunter2@a"].map(|value| json!({ "value": value }));
        let pod = json!({ "spec": { "containers": [{ "image": "web:1.27", "env": env }] } });
        let message = "web:1.27: true secrets are hunter2 and db://hunter2@a";
        let redacted = redact_env_values(message, &pod);
        assert_eq!(redacted, "web:1.27: true secrets are … and …");
    }
}
