//! Plans the changes that a remediation's action makes in its target, and how to undo them.

use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::Refusal;
use api::{
    ZenAgentRemediation,
    annotations::REMEDIATION,
    remediation::{Action, CHANGES, FieldChange, PATCH, SHORT},
};

/// Maximum number of levels of nested fields in a remediation's patch.
const MAX_DEPTH: usize = 64;

/// Annotation of the Pod template that `kubectl rollout restart` sets, too.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// Length of the digest of a remediation's plan, in hexadecimal digits: 128 bits.
const DIGEST_DIGITS: usize = 32;

/// Returns the merge patch that a remediation's action stands for; `None`: the object is to be deleted.
///
/// # Errors
/// The text in `spec.action.patch` is no valid merge patch.
pub fn patch(remediation: &ZenAgentRemediation) -> Result<Option<Value>, Refusal> {
    let action = &remediation.spec.action;
    if let Some(text) = &action.patch {
        return parse_patch(text).map(Some);
    }
    if action.restart.is_none() {
        return Ok(None);
    }
    // A restart uses the remediation's creation time, not the current time, so that replanning gives the same patch.
    let created_at = remediation.metadata.creation_timestamp.as_ref();
    let created_at = created_at.map(|at| at.0.to_string()).unwrap_or_default();
    let template = json!({ "metadata": { "annotations": { RESTARTED_AT: created_at } } });
    Ok(Some(json!({ "spec": { "template": template } })))
}

/// Parses the merge patch, written as YAML, of a remediation.
///
/// # Errors
/// The text is no YAML, or no object, or it changes other metadata than annotations and labels.
pub fn parse_patch(text: &str) -> Result<Value, Refusal> {
    let bad_patch = |why: &str| Refusal::new("BadPatch", format!("spec.action.patch {why}"));
    // The error leaves out its source snippet, which may contain passwords.
    let patch: Value = serde_saphyr::from_str(text)
        .map_err(|error| bad_patch(&format!("is not valid YAML: {}", error.without_snippet())))?;
    let Some(fields) = patch.as_object() else {
        return Err(bad_patch(
            "must be an object, such as `spec: { replicas: 5 }`",
        ));
    };
    match fields.get("metadata") {
        None => {}
        Some(Value::Object(meta)) => check_metadata(meta).map_err(|why| bad_patch(&why))?,
        Some(_) => return Err(bad_patch("must have an object as metadata")),
    }
    Ok(patch)
}

/// Checks the `metadata` of a remediation's patch. The error says what is wrong.
fn check_metadata(meta: &Map<String, Value>) -> Result<(), String> {
    for (field, values) in meta {
        if !["annotations", "labels"].contains(&field.as_str()) {
            return Err(format!(
                "sets metadata.{field}: of metadata, only annotations and labels can be changed"
            ));
        }
        let Some(values) = values.as_object() else {
            return Err(format!(
                "must have an object as metadata.{field}: to remove one, set it to null by its name"
            ));
        };
        let is_text = |value: &Value| value.is_string() || value.is_null();
        if let Some((name, _)) = values.iter().find(|(_, value)| !is_text(value)) {
            return Err(format!(
                "sets metadata.{field}.{name} to a value that is not a string: put it in quotes"
            ));
        }
    }
    Ok(())
}

/// Checks that a workload's Pods are replaced after a restart.
///
/// # Errors
/// The workload is paused, or replaces only Pods that somebody deletes.
pub fn check_restartable(object: &Value, title: &str) -> Result<(), Refusal> {
    if object.pointer("/spec/paused") == Some(&true.into()) {
        let why = format!("{title} is paused: resume it first");
        return Err(Refusal::new("Paused", why));
    }
    if object.pointer("/spec/updateStrategy/type") == Some(&"OnDelete".into()) {
        let why = format!("{title} has the update strategy OnDelete: delete its Pods instead");
        return Err(Refusal::new("OnDelete", why));
    }
    Ok(())
}

/// Returns every value that a patch sets and that differs between the object before and after it. A status can show at
/// most `CHANGES` values of `PATCH` bytes in all.
///
/// # Errors
/// The changes are too many or too large for a status, or the patch has too many levels of nested fields.
pub fn changes(patch: &Value, before: &Value, after: &Value) -> Result<Vec<FieldChange>, Refusal> {
    let mut paths = Vec::new();
    let is_within_depth = collect_changed_paths(patch, Some(before), "", MAX_DEPTH, &mut paths);
    if !is_within_depth {
        let why = format!("spec.action.patch sets fields deeper than {MAX_DEPTH} levels");
        return Err(Refusal::new("PlanTooLarge", why));
    }
    let text = |object: &Value, path: &str| object.pointer(path).map(Value::to_string);
    let changes = paths.into_iter().map(|path| FieldChange {
        before: text(before, &path),
        after: text(after, &path),
        path,
    });
    let mut changes: Vec<FieldChange> = changes.collect();
    changes.retain(|change| change.before != change.after);
    let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let size = |it: &FieldChange| it.path.len() + length(&it.before) + length(&it.after);
    let bytes: usize = changes.iter().map(size).sum();
    if changes.len() > CHANGES || bytes > PATCH {
        let why = format!(
            "it changes {} values of {bytes} bytes; at most {CHANGES} of {PATCH} bytes can be shown",
            changes.len()
        );
        return Err(Refusal::new("PlanTooLarge", why));
    }
    Ok(changes)
}

/// Gathers JSON pointers to the values that a patch sets. Returns false if the patch is too deep.
fn collect_changed_paths(
    patch: &Value,
    current: Option<&Value>,
    path: &str,
    depth_left: usize,
    paths: &mut Vec<String>,
) -> bool {
    let fields = patch.as_object().into_iter().flatten();
    for (name, value) in fields {
        let path = format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
        let child = current.and_then(|current| current.get(name));
        // A new map counts as one value, so that an undo removes it whole: the API server often refuses an empty one.
        // Annotations and labels count one by one, since others may add to them.
        let is_new = child.is_none() && !path.contains("/metadata");
        let descends = value.as_object().is_some_and(|fields| !fields.is_empty())
            && child.is_none_or(Value::is_object)
            && !is_new;
        if !descends {
            paths.push(path);
        } else if depth_left == 0
            || !collect_changed_paths(value, child, &path, depth_left - 1, paths)
        {
            return false;
        }
    }
    true
}

/// Returns the digest of a plan (the target's UID and changes), which an approval must name. The digest is public, so
/// the secret `key` prevents brute-forcing redacted values from it. Without a key, the changes are left out.
#[must_use]
pub fn digest(key: Option<&str>, uid: &str, action: &Action, changes: &[FieldChange]) -> String {
    let changes = key.map(|_| changes);
    let input = json!([key, uid, action.delete.is_some(), changes]).to_string();
    let digest = Sha256::digest(input.as_bytes());
    let mut digits = base::text::hex(&digest);
    digits.truncate(DIGEST_DIGITS);
    digits
}

/// Summarizes a remediation's action in one line, such as `restart`. `changes` must already be redacted.
#[must_use]
pub fn summarize(action: &Action, changes: &[FieldChange]) -> String {
    if action.delete.is_some() {
        return "delete".to_owned();
    }
    if action.restart.is_some() {
        return "restart".to_owned();
    }
    let first = changes.first().map(ToString::to_string);
    let first = first.unwrap_or_else(|| "nothing".to_owned());
    let mut text: String = first.chars().take(SHORT).collect();
    if text.len() < first.len() {
        text.push('…');
    }
    match changes.len().saturating_sub(1) {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

/// Adds the UID and `resourceVersion` of `object` to a patch, so that it fails if the object has changed since it was
/// read. Also adds an annotation with `mark`, which shows later that this patch was applied.
#[must_use]
pub fn with_precondition_and_mark(mut patch: Value, object: &Value, mark: &str) -> Value {
    for path in ["/metadata/uid", "/metadata/resourceVersion"] {
        let value = object.pointer(path).cloned().unwrap_or_default();
        set_at_pointer(&mut patch, path, value);
    }
    annotate(&mut patch, REMEDIATION, mark.to_owned());
    patch
}

pub fn annotate(patch: &mut Value, name: &str, text: String) {
    let path = format!("/metadata/annotations/{}", name.replace('/', "~1"));
    set_at_pointer(patch, &path, text.into());
}

/// Returns the annotation by which a remediation has marked an object as changed: its UID, or `UID/undone`.
#[must_use]
pub fn applied_mark(object: &Value) -> Option<&str> {
    let annotations = object.pointer("/metadata/annotations")?;
    annotations.get(REMEDIATION)?.as_str()
}

/// Returns whether the target shows the remediation's change. `object` is `None` if the target is gone or replaced.
#[must_use]
pub fn is_applied(remediation: &ZenAgentRemediation, object: Option<&Value>) -> bool {
    let is_deletion = remediation.spec.action.delete.is_some();
    match object {
        None => is_deletion,
        Some(object) if is_deletion => object.pointer("/metadata/deletionTimestamp").is_some(),
        Some(object) => applied_mark(object) == remediation.metadata.uid.as_deref(),
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndoPlan {
    /// Merge patch that restores the former values, except where somebody has changed them again since.
    pub patch: Value,
    /// JSON pointers to the values that somebody else has changed since the remediation. They stay as they are.
    pub conflicts: Vec<String>,
}

/// Returns how to undo the changes of a remediation in `object`, given its current values.
#[must_use]
pub fn plan_undo(changes: &[FieldChange], object: &Value) -> UndoPlan {
    let mut undo = UndoPlan {
        patch: json!({}),
        conflicts: Vec::new(),
    };
    let parse = |text: &Option<String>| serde_json::from_str::<Value>(text.as_ref()?).ok();
    for change in changes {
        let (before, after) = (parse(&change.before), parse(&change.after));
        let current = object.pointer(&change.path);
        if current == after.as_ref() {
            let before = before.unwrap_or_default();
            let patch = replacing_patch(before, current);
            set_at_pointer(&mut undo.patch, &change.path, patch);
        } else if current != before.as_ref() {
            undo.conflicts.push(change.path.clone());
        }
    }
    undo
}

/// Returns a merge patch that replaces `current` by `value`: fields that only `current` has are set to null.
fn replacing_patch(mut value: Value, current: Option<&Value>) -> Value {
    if let (Some(fields), Some(Value::Object(current))) = (value.as_object_mut(), current) {
        for (name, current) in current {
            let field = fields.get_mut(name).map(Value::take).unwrap_or_default();
            fields.insert(name.clone(), replacing_patch(field, Some(current)));
        }
    }
    value
}

/// Sets a value at a JSON pointer in `object`, and creates the objects around the value that are missing.
fn set_at_pointer(object: &mut Value, path: &str, value: Value) {
    let mut node = object;
    for name in path.split('/').skip(1) {
        if !node.is_object() {
            *node = json!({});
        }
        let Some(fields) = node.as_object_mut() else {
            return;
        };
        let name = name.replace("~1", "/").replace("~0", "~");
        node = fields.entry(name).or_insert(Value::Null);
    }
    *node = value;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remediation(action: Value) -> ZenAgentRemediation {
        let object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "ZenAgentRemediation",
            "metadata": { "name": "a", "creationTimestamp": "2026-01-01T00:00:00Z" },
            "spec": {
                "target": { "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" },
                "action": action,
            },
        });
        serde_json::from_value(object).unwrap()
    }

    fn patched(object: &Value, patch: &Value) -> Value {
        let mut after = object.clone();
        json_patch::merge(&mut after, patch);
        after
    }

    fn change(path: &str, before: impl ToString, after: impl ToString) -> FieldChange {
        FieldChange {
            path: path.to_owned(),
            before: Some(before.to_string()),
            after: Some(after.to_string()),
        }
    }

    fn web() -> Value {
        json!({
            "metadata": { "name": "web", "uid": "u", "resourceVersion": "7", "labels": { "a/b": "c" } },
            "spec": { "replicas": 3, "args": [1, 2], "strategy": "old", "template": { "spec": {} } },
        })
    }

    #[test]
    fn undo_reverts_a_patch() {
        let text = "metadata: { labels: { a/b: d, e: f } }\nspec: { replicas: 5, args: [3], strategy: { type: new }, paused: null }";
        let patch = patch(&remediation(json!({ "patch": text })));
        let patch = patch.unwrap().unwrap();
        let before = web();
        let after = patched(&before, &patch);
        let found = changes(&patch, &before, &after).unwrap();
        let shown: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            shown,
            [
                "/metadata/labels/a~1b: \"c\" → \"d\"",
                "/metadata/labels/e: none → \"f\"",
                "/spec/args: [1,2] → [3]",
                "/spec/replicas: 3 → 5",
                "/spec/strategy: \"old\" → {\"type\":\"new\"}",
            ]
        );
        let undo = plan_undo(&found, &after);
        assert_eq!(undo.conflicts, Vec::<String>::new());
        assert_eq!(patched(&after, &undo.patch), before);
        // Somebody else has scaled it meanwhile: that stays.
        let scaled = patched(&after, &json!({ "spec": { "replicas": 8 } }));
        let undo = plan_undo(&found, &scaled);
        assert_eq!(undo.conflicts, ["/spec/replicas"]);
        assert_eq!(patched(&scaled, &undo.patch)["spec"]["replicas"], 8);
        // The server may have filled in fields that the former value lacks.
        let former = json!({ "spec": { "type": "Recreate" } });
        let current = json!({ "spec": { "type": "RollingUpdate", "more": {} } });
        let replaced = change("/spec", &former["spec"], &current["spec"]);
        let undo = plan_undo(&[replaced], &current);
        assert_eq!(patched(&current, &undo.patch), former);
        // Taken back twice, nothing more changes.
        assert_eq!(plan_undo(&found, &before).patch, json!({}));
    }

    #[test]
    fn digest_covers_target_and_changes() {
        let action = Action::default();
        let scaling = |key: Option<&str>, uid: &str, replicas: u32| {
            digest(key, uid, &action, &[change("/spec/replicas", 3, replicas)])
        };
        let key = Some("key");
        let plan = scaling(key, "u", 5);
        assert_eq!(plan.len(), DIGEST_DIGITS);
        assert_eq!(plan, scaling(key, "u", 5));
        assert_ne!(plan, scaling(key, "u", 6));
        assert_ne!(plan, scaling(key, "v", 5));
        let delete: Action = serde_json::from_value(json!({ "delete": {} })).unwrap();
        let without_changes = |action| digest(key, "u", action, &[]);
        assert_ne!(without_changes(&delete), without_changes(&action));
        // Nobody finds a value by trying.
        assert_ne!(plan, scaling(Some("other"), "u", 5));
        assert_eq!(scaling(None, "u", 5), scaling(None, "u", 6));
    }

    #[test]
    fn a_restart_is_the_same_whenever_it_is_planned() {
        let restart = patch(&remediation(json!({ "restart": {} })));
        let restart = restart.unwrap().unwrap();
        let found = changes(&restart, &web(), &patched(&web(), &restart)).unwrap();
        let path = "/spec/template/metadata/annotations/kubectl.kubernetes.io~1restartedAt";
        assert_eq!(found[0].path, path);
        assert_eq!(found[0].after.as_deref(), Some("\"2026-01-01T00:00:00Z\""));
        assert_eq!(patch(&remediation(json!({ "delete": {} }))).unwrap(), None);
    }

    #[test]
    fn invalid_patches_are_refused() {
        let refused = |text: &str| parse_patch(text).unwrap_err().message;
        assert!(refused("replicas 5").contains("must be an object"));
        let unreadable = refused("env: hunter2\na: [");
        assert!(unreadable.contains("is not valid YAML") && !unreadable.contains("hunter2"));
        assert!(refused("metadata: { name: other }").contains("sets metadata.name"));
        assert!(refused("metadata: { annotations: null }").contains("by its name"));
        assert!(refused("metadata: null").contains("an object as metadata"));
        assert!(refused("metadata: { labels: { quarantine: true } }").contains("in quotes"));
        assert!(parse_patch("metadata: { labels: { quarantine: 'true', old: null } }").is_ok());
        let deep = format!("{}1{}", "{a: ".repeat(5_000), "}".repeat(5_000));
        let is_refused =
            parse_patch(&deep).map(|patch| changes(&patch, &json!({}), &json!({})).is_err());
        assert!(is_refused.unwrap_or(true));
        let many: Map<String, Value> = (0..200).map(|n| (n.to_string(), n.into())).collect();
        let many = Value::Object(many);
        let refusal = changes(&many, &json!({}), &many).unwrap_err();
        assert_eq!(refusal.reason, "PlanTooLarge");
    }

    #[test]
    fn ineffective_restart_is_refused() {
        let reason = |spec: Value| {
            check_restartable(&json!({ "spec": spec }), "web").map_err(|it| it.reason)
        };
        assert_eq!(reason(json!({ "paused": true })), Err("Paused"));
        let by_hand = json!({ "updateStrategy": { "type": "OnDelete" } });
        assert_eq!(reason(by_hand), Err("OnDelete"));
        assert_eq!(reason(json!({ "paused": false })), Ok(()));
    }

    #[test]
    fn the_target_shows_whether_the_change_is_made() {
        let mut restart = remediation(json!({ "restart": {} }));
        restart.metadata.uid = Some("r".to_owned());
        let restarted = patched(&web(), &with_precondition_and_mark(json!({}), &web(), "r"));
        assert!(is_applied(&restart, Some(&restarted)));
        assert!(!is_applied(&restart, Some(&web())) && !is_applied(&restart, None));
        let delete = remediation(json!({ "delete": {} }));
        let terminating = json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } });
        assert!(is_applied(&delete, None) && is_applied(&delete, Some(&terminating)));
        assert!(!is_applied(&delete, Some(&web())));
    }

    #[test]
    fn a_marked_patch_names_the_version_that_was_read() {
        let patch = with_precondition_and_mark(json!({ "spec": { "replicas": 5 } }), &web(), "m");
        let expected = json!({
            "metadata": { "uid": "u", "resourceVersion": "7", "annotations": { REMEDIATION: "m" } },
            "spec": { "replicas": 5 },
        });
        assert_eq!(patch, expected);
        assert_eq!(applied_mark(&patched(&web(), &patch)), Some("m"));
        assert_eq!(applied_mark(&web()), None);
    }
}
