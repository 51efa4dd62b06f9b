//! Finds out whether Flux or Argo CD manages a remediation's target, and whether a patch was reverted.

use std::time::Duration;

use api::{ZenAgentRemediation, remediation::Action};
use base::Millis;
use serde_json::Value;

use crate::{hidden, steps::parse_time};

pub const REVERTED: &str = "Reverted";
pub const REVERT_UNKNOWN: &str = "RevertUnknown";

/// How long after a patch its target is watched. Argo CD reconciles every three minutes, and Flux's guides suggest up
/// to an hour.
const WATCH_FOR: Duration = Duration::from_hours(1);

/// Bounds of the pause between two reads of a patched target.
const SHORTEST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_mins(5);

/// Longest part of a reverted value's path that a message shows, in characters.
const MAX_PATH_SHOWN: usize = 200;

fn managing_tool(object: &Value) -> Option<&'static str> {
    let has = |pointer: &str| object.pointer(pointer).is_some();
    let entries = object.pointer("/metadata/managedFields");
    let entries = entries.and_then(Value::as_array).into_iter().flatten();
    let mut managers = entries.filter_map(|it| it.get("manager")?.as_str());
    if has("/metadata/labels/kustomize.toolkit.fluxcd.io~1name")
        || has("/metadata/labels/helm.toolkit.fluxcd.io~1name")
    {
        Some("Flux")
    } else if has("/metadata/annotations/argocd.argoproj.io~1tracking-id")
        || managers.any(|it| it == "argocd-controller")
    {
        Some("Argo CD")
    } else {
        None
    }
}

/// Returns what an approver should know if a tool manages `object`. A restart sets no field that a manifest has.
#[must_use]
pub fn warning(action: &Action, object: &Value) -> Option<String> {
    let tool = managing_tool(object).filter(|_| action.restart.is_none())?;
    let effect = if action.delete.is_some() {
        "create it again"
    } else {
        "revert the change"
    };
    Some(format!(
        "{tool} manages this object, and may {effect}. Make the change in Git too, or suspend its reconciliation"
    ))
}

/// Returns the pause after a read of the target at `now`; `None` if the target isn't watched for a revert.
///
/// Each pause is as long as the change is old, so pauses double without any state.
#[must_use]
pub fn watch_pause(remediation: &ZenAgentRemediation, now: Millis) -> Option<Duration> {
    let status = remediation.status.as_ref()?;
    let age = now.since(parse_time(status.changed_at.as_ref())?);
    // The last read comes after the hour, so that it sees all of it.
    let is_watched = remediation.spec.action.patch.is_some()
        && status.warning.is_some()
        && age < WATCH_FOR + LONGEST_PAUSE;
    is_watched.then(|| age.clamp(SHORTEST_PAUSE, LONGEST_PAUSE))
}

/// Returns whether the last read of a patched target has failed.
#[must_use]
pub fn is_revert_unknown(remediation: &ZenAgentRemediation) -> bool {
    let mut conditions = remediation.status.iter().flat_map(|it| &it.conditions);
    conditions.any(|it| it.reason == REVERT_UNKNOWN)
}

/// Returns a message if a value that the remediation has patched is back at its former one in `object`.
#[must_use]
pub fn revert(remediation: &ZenAgentRemediation, title: &str, object: &Value) -> Option<String> {
    let stored = &remediation.status.as_ref()?.changes;
    let uid = remediation.metadata.uid.as_deref().unwrap_or_default();
    // A tool that replaces the whole object also removes the annotation with the redacted values.
    let changes = hidden::unredacted_changes(uid, stored.clone(), object);
    let changes = changes.as_ref().unwrap_or(stored).iter();
    let comparable = changes.filter(|it| !hidden::is_redacted(it.before.as_ref()));
    let mut reverted = comparable.filter(|change| {
        let before = change.before.as_ref();
        let before = before.and_then(|text| serde_json::from_str::<Value>(text).ok());
        object.pointer(&change.path) == before.as_ref()
    });
    let path: String = reverted.next()?.path.chars().take(MAX_PATH_SHOWN).collect();
    let more = match reverted.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "{title} was changed, but has its former value again at {path}{more}. Make the change in Git, or suspend the object's reconciliation and create a new remediation"
    ))
}

#[cfg(test)]
mod tests {
    use api::annotations::FORMER_VALUES;
    use serde_json::json;

    use super::*;

    fn patched(status: Value) -> ZenAgentRemediation {
        let spec = json!({
            "target": { "apiVersion": "v1", "kind": "Pod", "name": "web" }, "action": { "patch": "a: b" },
        });
        let object = json!({ "metadata": { "uid": "r" }, "spec": spec, "status": status });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn each_mark_of_a_tool_gives_a_warning_unless_it_is_a_restart() {
        let warned = |action: Value, metadata: &Value| {
            let action = serde_json::from_value(action).unwrap();
            warning(&action, &json!({ "metadata": metadata }))
        };
        for (field, marks, tool) in [
            (
                "labels",
                json!({ "kustomize.toolkit.fluxcd.io/name": "a" }),
                "Flux",
            ),
            (
                "labels",
                json!({ "helm.toolkit.fluxcd.io/name": "a" }),
                "Flux",
            ),
            (
                "annotations",
                json!({ "argocd.argoproj.io/tracking-id": "a" }),
                "Argo CD",
            ),
            (
                "managedFields",
                json!([{}, { "manager": "argocd-controller" }]),
                "Argo CD",
            ),
        ] {
            let metadata = json!({ field: marks });
            let patch = warned(json!({ "patch": "a: b" }), &metadata).unwrap();
            assert!(
                patch.starts_with(tool) && patch.contains("revert"),
                "{patch}"
            );
            let deletion = warned(json!({ "delete": {} }), &metadata).unwrap();
            assert!(deletion.contains("create it again"), "{deletion}");
            assert_eq!(warned(json!({ "restart": {} }), &metadata), None);
        }
        let by_hand = json!({ "managedFields": [{ "manager": "kubectl" }] });
        assert_eq!(warned(json!({ "patch": "a: b" }), &by_hand), None);
    }

    #[test]
    fn reads_cover_an_hour_at_doubling_pauses() {
        let changed_at = "1970-01-01T00:00:00Z";
        let watched = patched(json!({ "changedAt": changed_at, "warning": "Flux" }));
        let (mut now, mut seconds) = (Millis(0), Vec::new());
        while let Some(pause) = watch_pause(&watched, now) {
            seconds.push(now.0 / 1_000);
            now = now.plus(pause);
        }
        assert_eq!(seconds[..8], [0, 10, 20, 40, 80, 160, 320, 620]);
        assert_eq!(seconds.last(), Some(&3_620));
        for status in [
            json!({ "changedAt": changed_at }),
            json!({ "warning": "Flux" }),
        ] {
            assert_eq!(watch_pause(&patched(status), Millis(0)), None);
        }
    }

    #[test]
    fn only_a_former_value_is_a_revert() {
        let changes = json!([
            { "path": "/spec/replicas", "before": "2", "after": "0" },
            { "path": "/spec/paused", "after": "true" },
            { "path": "/spec/mode", "before": "\"lax\"", "after": "\"strict\"" },
        ]);
        let redacted = hidden::redact(&serde_json::from_value::<Vec<_>>(changes.clone()).unwrap());
        let remediation = patched(json!({ "changes": redacted }));
        let annotations = json!({ FORMER_VALUES: json!({ "r": changes }).to_string() });
        for (change, is_annotated, expected) in [
            (json!({}), true, None),
            (json!({ "replicas": 5 }), true, None),
            (json!({ "replicas": 2 }), true, Some("/spec/replicas.")),
            (json!({ "paused": null }), true, Some("/spec/paused.")),
            (json!({ "mode": "lax" }), true, Some("/spec/mode.")),
            (json!({ "mode": null }), false, None),
            (
                json!({ "replicas": 2, "paused": null }),
                false,
                Some("/spec/replicas and 1 more."),
            ),
        ] {
            let mut object = json!({ "spec": { "replicas": 0, "paused": true, "mode": "strict" } });
            json_patch::merge(&mut object["spec"], &change);
            if is_annotated {
                object["metadata"] = json!({ "annotations": annotations });
            }
            let message = revert(&remediation, "web", &object);
            assert_eq!(message.is_some(), expected.is_some(), "{change}");
            let message = message.unwrap_or_default();
            assert!(
                message.contains(expected.unwrap_or("")) && !message.contains("lax"),
                "{message}"
            );
        }
    }
}
