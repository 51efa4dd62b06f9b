//! Decides on the next step of a remediation.
//!
//! Each step makes at most one write, and depends only on stored state, so that any core can take over.

use std::time::Duration;

use api::{
    RemediationStatus, ZenAgentRemediation,
    remediation::{Decision, Phase},
};
use base::Millis;

use crate::gitops;

/// How long a remediation waits for somebody to approve or deny it.
pub const EXPIRES_AFTER: Duration = Duration::from_hours(24);

/// How long after its proposal an approved change may begin. So an approval in the last moment leaves it 24 hours.
const APPROVED_BEGIN_WITHIN: Duration = Duration::from_hours(48);

/// How long a remediation is kept after its end.
const RETENTION: Duration = Duration::from_hours(7 * 24);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Plan the change of the target, and show the plan in the remediation's status.
    Propose,
    /// Begin the remediation that somebody has approved, if its planned changes are still the approved ones.
    Begin,
    /// Begin the remediation if its rule has approved it in advance, and the rule's limits allow it now.
    CheckAutoApproval,
    /// Change the target, unless that is done already.
    ApplyChange,
    Verify,
    /// Check that Flux or Argo CD hasn't reverted the patch, and do so again after this pause.
    WatchForRevert(Duration),
    Undo,
    /// End the remediation without a change of the target, with this phase as the result, such as `Denied`.
    End(Phase),
    /// Delete the remediation itself.
    Remove,
    /// Do nothing before this time.
    Wait(Millis),
}

/// Returns the next step of a remediation, by its phase, its deadlines and a person's decision. Each decision is
/// handled once: it is ignored after `observedGeneration` has caught up with the spec.
#[must_use]
pub fn next_step(remediation: &ZenAgentRemediation, now: Millis) -> Step {
    let empty = RemediationStatus::default();
    let status = remediation.status.as_ref().unwrap_or(&empty);
    let approval = remediation.spec.approval.as_ref();
    let is_spec_new = status.observed_generation != remediation.metadata.generation;
    let decision = approval.filter(|_| is_spec_new).map(|it| it.decision);
    let step_after = |at: Option<&String>, after: Duration, step: Step| {
        let at = parse_time(at).unwrap_or(now);
        let due_at = at.plus(after);
        if due_at <= now {
            step
        } else {
            Step::Wait(due_at)
        }
    };
    let created_at = remediation.metadata.creation_timestamp.as_ref();
    let created_at = created_at.map_or(now, |at| Millis(at.0.as_millisecond()));
    let is_expired = |at: Millis| at.plus(EXPIRES_AFTER) <= now;
    let has_expired = |at: Option<&String>| parse_time(at).is_some_and(is_expired);
    let proposed_at = status.proposed_at.as_ref();
    match (status.phase, decision) {
        // A rule's remediation that times out ends as `Failed`, which notifies people: nobody else watches it.
        (None, _) if is_expired(created_at) && remediation.spec.rule.is_some() => {
            Step::End(Phase::Failed)
        }
        (None, _) if is_expired(created_at) => Step::End(Phase::Expired),
        (None, _) => Step::Propose,
        (Some(Phase::Proposed), Some(Decision::Approve)) => {
            if parse_time(proposed_at).is_some_and(|at| at.plus(APPROVED_BEGIN_WITHIN) <= now) {
                Step::End(Phase::Failed)
            } else {
                Step::Begin
            }
        }
        (Some(Phase::Proposed), Some(Decision::Deny)) => Step::End(Phase::Denied),
        (Some(Phase::Proposed), None)
            if awaits_rule_decision(status) && !has_expired(proposed_at) =>
        {
            Step::CheckAutoApproval
        }
        // No person was asked while the rule had yet to decide, so a timeout is `Failed` and not `Expired`.
        (Some(Phase::Proposed), Some(Decision::Undo) | None) if awaits_rule_decision(status) => {
            step_after(proposed_at, EXPIRES_AFTER, Step::End(Phase::Failed))
        }
        (Some(Phase::Proposed), Some(Decision::Undo) | None) => {
            step_after(proposed_at, EXPIRES_AFTER, Step::End(Phase::Expired))
        }
        (Some(Phase::Running), _) if status.changed_at.is_none() => {
            if has_expired(status.began_at.as_ref()) {
                Step::End(Phase::Failed)
            } else {
                Step::ApplyChange
            }
        }
        (Some(Phase::Running), _) => Step::Verify,
        (Some(Phase::Succeeded | Phase::Failed), Some(Decision::Undo)) => Step::Undo,
        (Some(Phase::Succeeded), _) if let Some(pause) = gitops::watch_pause(remediation, now) => {
            Step::WatchForRevert(pause)
        }
        (Some(_), _) => step_after(status.ended_at.as_ref(), RETENTION, Step::Remove),
    }
}

/// Reason of the condition `Ready` while the rule has yet to say whether a person must approve the remediation.
pub const AWAITING_RULE: &str = "ByRule";

/// Returns whether the remediation still waits for its rule to decide if a person must approve it.
fn awaits_rule_decision(status: &RemediationStatus) -> bool {
    let mut conditions = status.conditions.iter();
    conditions.any(|ready| ready.reason == AWAITING_RULE)
}

/// Returns the reason for the condition `Ready` of a blocked remediation. That is `reason`, unless its rule has yet
/// to decide on the approval: then `ByRule` stays, because only this reason makes the controller ask the rule again.
#[must_use]
pub fn waiting_reason(remediation: &ZenAgentRemediation, reason: &'static str) -> &'static str {
    let awaits_rule = remediation
        .status
        .as_ref()
        .is_some_and(awaits_rule_decision);
    if awaits_rule { AWAITING_RULE } else { reason }
}

/// Returns the message for a remediation that ends in `phase` without having changed its target. After a timeout, it
/// repeats the last `Ready` message, which may be the YAML that grants a missing RBAC permission.
#[must_use]
pub fn end_message(remediation: &ZenAgentRemediation, phase: Phase) -> String {
    let status = remediation.status.as_ref();
    let was_person_asked = status.is_some_and(|it| it.phase.is_some() && !awaits_rule_decision(it));
    match (phase, &remediation.spec.approval) {
        (Phase::Denied, Some(approval)) => return format!("{} has denied it", approval.by),
        (Phase::Expired, _) if was_person_asked => {
            return "nobody has approved it within 24 hours".to_owned();
        }
        _ => {}
    }
    let why = "the change could not be made within 24 hours";
    let ready_condition = status.and_then(|status| status.conditions.first());
    let Some(last_message) = ready_condition.map(|ready| &ready.message) else {
        return why.to_owned();
    };
    with_first_line(&format!("{why}. The last message:"), last_message)
}

/// Puts a line before a message. If that is YAML, the line is a comment, so that the whole text can still be applied.
#[must_use]
pub fn with_first_line(line: &str, message: &str) -> String {
    let comment = if message.starts_with('#') { "# " } else { "" };
    format!("{comment}{line}\n{message}")
}

/// Returns whether one of the `others`, which are remediations, is changing the object with this UID.
#[must_use]
pub fn is_target_busy<'a>(
    uid: &str,
    mut others: impl Iterator<Item = &'a ZenAgentRemediation>,
) -> bool {
    others.any(|other| {
        let status = other.status.as_ref();
        let running = status.filter(|status| status.phase == Some(Phase::Running));
        running.is_some_and(|status| status.target_uid.as_deref() == Some(uid))
    })
}

#[must_use]
pub fn parse_time(text: Option<&String>) -> Option<Millis> {
    let at: jiff::Timestamp = text?.parse().ok()?;
    Some(Millis(at.as_millisecond()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW: Millis = Millis(1_767_225_600_000);

    fn remediation(status: Value, decision: Option<&str>) -> ZenAgentRemediation {
        let approval = decision.map(|it| json!({ "decision": it, "plan": "p", "by": "me" }));
        let object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "ZenAgentRemediation",
            "metadata": { "name": "a", "generation": 2 },
            "spec": {
                "target": { "apiVersion": "v1", "kind": "Pod", "name": "web" },
                "action": { "delete": {} }, "approval": approval,
            },
            "status": status,
        });
        serde_json::from_value(object).unwrap()
    }

    fn step(status: &Value, decision: Option<&str>) -> Step {
        next_step(&remediation(status.clone(), decision), NOW)
    }

    #[test]
    fn a_decision_is_carried_out_once_and_in_its_phase() {
        let proposed = json!({ "phase": "Proposed", "proposedAt": "2026-01-01T00:00:00Z" });
        let waits = Step::Wait(NOW.plus(EXPIRES_AFTER));
        assert_eq!(step(&json!({}), Some("Approve")), Step::Propose);
        assert_eq!(step(&proposed, None), waits);
        assert_eq!(step(&proposed, Some("Approve")), Step::Begin);
        assert_eq!(step(&proposed, Some("Undo")), waits);
        assert_eq!(step(&proposed, Some("Deny")), Step::End(Phase::Denied));
        // An approval of another plan was refused: it isn't looked at again.
        let mut refused = proposed;
        refused["observedGeneration"] = 2.into();
        assert_eq!(step(&refused, Some("Approve")), waits);
        let running = json!({ "phase": "Running" });
        assert_eq!(step(&running, Some("Deny")), Step::ApplyChange);
        let changed = json!({ "phase": "Running", "changedAt": "2026-01-01T00:00:00Z" });
        assert_eq!(step(&changed, None), Step::Verify);
        let ended = json!({ "phase": "Failed", "endedAt": "2025-12-31T00:00:00Z" });
        assert_eq!(step(&ended, Some("Undo")), Step::Undo);
        assert!(matches!(step(&ended, None), Step::Wait(_)));
    }

    fn ready(reason: &str, message: &str) -> Value {
        json!({
            "type": "Ready", "status": "False", "reason": reason, "message": message,
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        })
    }

    #[test]
    fn its_rule_is_asked_before_anybody() {
        let proposed = json!({
            "phase": "Proposed", "proposedAt": "2026-01-01T00:00:00Z",
            "conditions": [ready("ByRule", "")],
        });
        assert_eq!(step(&proposed, None), Step::CheckAutoApproval);
        // It is asked again after a failure.
        let one = remediation(proposed.clone(), None);
        assert_eq!(waiting_reason(&one, "Unavailable"), AWAITING_RULE);
        let one = remediation(json!({ "phase": "Running" }), None);
        assert_eq!(waiting_reason(&one, "Unavailable"), "Unavailable");
        assert_eq!(step(&proposed, Some("Deny")), Step::End(Phase::Denied));
        // Nobody was asked in time, so it doesn't expire in silence.
        let mut late = proposed;
        late["proposedAt"] = "2025-12-31T00:00:00Z".into();
        assert_eq!(step(&late, None), Step::End(Phase::Failed));
    }

    #[test]
    fn unplanned_remediation_of_a_rule_fails() {
        let mut one = remediation(json!({}), None);
        let made = serde_json::from_value(json!("2025-12-31T00:00:00Z")).unwrap();
        one.metadata.creation_timestamp = Some(made);
        assert_eq!(next_step(&one, NOW), Step::End(Phase::Expired));
        let rule = json!({ "name": "r", "uid": "u", "generation": 1 });
        one.spec.rule = Some(serde_json::from_value(rule).unwrap());
        assert_eq!(next_step(&one, NOW), Step::End(Phase::Failed));
    }

    #[test]
    fn each_phase_times_out() {
        let proposed = json!({ "phase": "Proposed", "proposedAt": "2025-12-31T00:00:00Z" });
        assert_eq!(step(&proposed, None), Step::End(Phase::Expired));
        let stuck = json!({ "phase": "Running", "beganAt": "2025-12-31T00:00:00Z" });
        assert_eq!(step(&stuck, None), Step::End(Phase::Failed));
        let ended = json!({ "phase": "Succeeded", "endedAt": "2025-12-25T00:00:00Z" });
        assert_eq!(step(&ended, None), Step::Remove);
    }

    #[test]
    fn only_a_succeeded_patch_is_watched_for_a_revert() {
        let next = |phase: &str, decision| {
            let at = "2025-12-31T23:59:00Z";
            let status =
                json!({ "phase": phase, "changedAt": at, "endedAt": at, "warning": "Flux" });
            let mut one = remediation(status, decision);
            one.spec.action.patch = Some("a: b".to_owned());
            next_step(&one, NOW)
        };
        let watches = Step::WatchForRevert(Duration::from_mins(1));
        assert_eq!(next("Succeeded", None), watches);
        assert_eq!(next("Succeeded", Some("Undo")), Step::Undo);
        assert!(matches!(next("Failed", None), Step::Wait(_)));
        assert!(matches!(next("Undone", None), Step::Wait(_)));
    }

    #[test]
    fn late_approval_leaves_a_day() {
        let proposed = |at: &str| json!({ "phase": "Proposed", "proposedAt": at });
        let late = proposed("2025-12-30T00:00:01Z");
        assert_eq!(step(&late, Some("Approve")), Step::Begin);
        let over = proposed("2025-12-30T00:00:00Z");
        assert_eq!(step(&over, Some("Approve")), Step::End(Phase::Failed));
    }

    #[test]
    fn expiry_repeats_the_last_message() {
        let why = |status: Value| end_message(&remediation(status, None), Phase::Expired);
        let yaml = "# shop/zen-remediator may not get pods\nkind: Role";
        assert_eq!(
            why(json!({ "conditions": [ready("Forbidden", yaml)] })),
            format!("# the change could not be made within 24 hours. The last message:\n{yaml}")
        );
        let shown = ready("ApprovalRequired", "zen-fabric approve shop/a");
        let shown = json!({ "phase": "Proposed", "conditions": [shown] });
        assert_eq!(why(shown), "nobody has approved it within 24 hours");
    }

    #[test]
    fn running_remediation_makes_target_busy() {
        let one = |phase: &str| remediation(json!({ "phase": phase, "targetUid": "u" }), None);
        assert!(is_target_busy("u", [one("Running")].iter()));
        assert!(!is_target_busy("v", [one("Running")].iter()));
        assert!(!is_target_busy("u", [one("Proposed")].iter()));
    }
}
