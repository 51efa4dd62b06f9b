//! Judges a remediation rule that is ready, but leaves Observations without an action.

use super::{Condition, Level, Spec};
use api::rule::debounce::PREVIOUS_JOB_RUNNING;

/// Returns the level and the summary of the problem that a rule's condition reports although it is true.
pub(super) fn judge(spec: &Spec, condition: &Condition) -> Option<(Level, &'static str)> {
    // Only rules have an action.
    let action = spec.action.as_ref()?;
    if condition.kind != "Ready" || condition.status != "True" {
        return None;
    }
    match &*condition.reason {
        // Jobs end by themselves, while proposals need people.
        "LimitReached" if action.get("run").is_some() => {
            Some((Level::Warning, "has reached its limit"))
        }
        "LimitReached" => Some((Level::Failure, "has reached its limit")),
        "InvalidTarget" | "NamespaceNotAllowed" | "Refused" | "TargetGone" => {
            Some((Level::Warning, "has skipped Observations"))
        }
        PREVIOUS_JOB_RUNNING => Some((Level::Warning, "waits for a long-running Job")),
        "PartlyForbidden" => Some((
            Level::Warning,
            "may lack the permission for some or all objects",
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use base::Millis;
    use serde_json::json;

    use crate::health::{Level, ObjectSummary};

    #[test]
    fn a_full_rule_fails_although_it_is_ready() {
        for (action, reason, expected) in [
            ("delete", "AsExpected", None),
            ("delete", "LimitReached", Some(Level::Failure)),
            ("run", "LimitReached", Some(Level::Warning)),
            ("run", "PreviousJobRunning", Some(Level::Warning)),
            ("delete", "TargetGone", Some(Level::Warning)),
            ("delete", "NamespaceNotAllowed", Some(Level::Warning)),
        ] {
            let rule = json!({
                "spec": { "action": { action: {} } },
                "status": { "conditions": [{ "type": "Ready", "status": "True", "reason": reason }] },
            });
            let problem = ObjectSummary::of("RemediationRule", &rule, Millis(0)).problem;
            assert_eq!(problem.map(|it| it.level), expected, "{action} {reason}");
        }
    }
}
