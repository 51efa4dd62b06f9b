//! Tells people why a remediation exists, who has decided on it, and what they can do next.

use api::{
    RemediationStatus, ZenAgentRemediation,
    observation::State,
    remediation::{Decision, Phase},
};
use delivery::formats::{TITLE_DETAILS, one_line};
use serde_json::{Map, Value};

use crate::cause::{TARGET_MAY_BE_NEWER, TARGET_MISSING, is_withdrawn};

/// Event types of the announcements that are open until they end.
pub const PROPOSED: &str = "remediation_proposed";
pub const BLOCKED: &str = "remediation_blocked";

/// Least TTL of an announcement that names a person, in seconds: a year, and a month for its audit.
const DECISION_TTL_SECONDS: u32 = 400 * 24 * 3_600;

/// Longest part of an alert's summary that is quoted, in characters. That is two lines of a terminal or a chat.
const MAX_SUMMARY_CHARS: usize = 200;

/// Returns the beginning of the summary in an Observation's `details`, as one line without terminal escapes.
pub(crate) fn short_summary(details: &Value) -> Option<String> {
    let texts = TITLE_DETAILS
        .into_iter()
        .filter_map(|name| details.get(name)?.as_str());
    let text = texts.map(one_line).find(|text| !text.is_empty())?;
    Some(text.chars().take(MAX_SUMMARY_CHARS).collect())
}

/// Returns the type and the summary of the alert for which a rule has created the remediation. A sender wrote the
/// summary, so it must be shown as text.
#[must_use]
pub fn cause(remediation: &ZenAgentRemediation) -> Option<String> {
    let event = &remediation.spec.event;
    let event_type = one_line(event.get("eventType")?.as_str()?);
    Some(match event.get("details").and_then(short_summary) {
        Some(summary) => format!("{event_type}: {summary}"),
        None => event_type,
    })
}

/// Returns the `details` of the Observation that announces a new `status`. Those without a value are left out.
#[must_use]
pub fn details(
    remediation: &ZenAgentRemediation,
    status: &RemediationStatus,
    summary: Option<String>,
) -> Map<String, Value> {
    let spec = &remediation.spec;
    let decided_by = |phase: Phase| {
        let approval = spec.approval.as_ref()?;
        (status.phase == Some(phase)).then(|| approval.by.clone())
    };
    let may_be_reverted = matches!(status.phase, Some(Phase::Proposed | Phase::Succeeded));
    let details = [
        ("approvedBy", status.approved_by.clone()),
        ("cause", cause(remediation)),
        ("change", whole_change(remediation, status)),
        ("command", next_command(remediation, status)),
        ("deniedBy", decided_by(Phase::Denied)),
        ("rule", spec.rule.as_ref().map(|rule| rule.name.clone())),
        ("summary", summary),
        ("undoneBy", decided_by(Phase::Undone)),
        (
            "warning",
            status.warning.clone().filter(|_| may_be_reverted),
        ),
    ];
    details
        .into_iter()
        .filter_map(|(name, text)| Some((name.to_owned(), Value::String(text?))))
        .collect()
}

/// Returns what an approver should know: that the target is missing or in doubt, or that a tool may revert the change.
pub fn warnings(status: &RemediationStatus) -> impl Iterator<Item = &str> {
    let conditions = status.conditions.iter();
    let doubts =
        conditions.filter(|it| matches!(&*it.reason, TARGET_MAY_BE_NEWER | TARGET_MISSING));
    // The message goes on to name the command that the approver is running.
    let doubts = doubts.filter_map(|it| it.message.split(": zen-fabric approve ").next());
    doubts.chain(status.warning.as_deref())
}

/// Returns each value of a patch on a line of its own, as redacted as the status has it, or else the action's name.
fn whole_change(remediation: &ZenAgentRemediation, status: &RemediationStatus) -> Option<String> {
    if remediation.spec.action.patch.is_none() || status.changes.is_empty() {
        return status.change.clone();
    }
    let lines: Vec<_> = status.changes.iter().map(ToString::to_string).collect();
    Some(lines.join("\n"))
}

/// Returns the TTL in seconds of an announcement with these `details`, which is `usual` unless they name a person.
/// `None`: it stays for good, as its alert does.
#[must_use]
pub fn ttl_seconds(
    remediation: &ZenAgentRemediation,
    details: &Map<String, Value>,
    usual: u32,
) -> Option<u32> {
    let people = ["approvedBy", "deniedBy", "undoneBy"];
    let event = &remediation.spec.event;
    if !people.iter().any(|it| details.contains_key(*it)) {
        return Some(usual);
    }
    if event.is_empty() {
        return Some(DECISION_TTL_SECONDS);
    }
    let alert_ttl = u32::try_from(event.get("ttlSecondsAfterCreation")?.as_u64()?).ok()?;
    Some(alert_ttl.max(DECISION_TTL_SECONDS))
}

/// Returns how an open announcement, which is a proposal or says that the remediation is blocked, ends when the stored
/// status becomes `new`, and who has ended it. `None`: it stays open.
#[must_use]
pub fn end<'a>(
    remediation: &'a ZenAgentRemediation,
    new: &'a RemediationStatus,
) -> Option<(State, Option<&'a str>)> {
    let old = remediation.status.as_ref();
    let is_observed = old.is_some_and(|it| it.observed_generation == new.observed_generation);
    let approval = remediation.spec.approval.as_ref().filter(|_| !is_observed);
    let decided = (State::Decided, approval.map(|it| &*it.by));
    let is_undo = approval.is_some_and(|it| it.decision == Decision::Undo);
    let old_phase = old.and_then(|it| it.phase);
    let has_reason = |reason: &str| new.conditions.iter().any(|it| it.reason == reason);
    match new.phase? {
        Phase::Proposed => None,
        // An undo that was blocked has proved impossible.
        phase if Some(phase) == old_phase => is_undo.then_some(decided),
        _ if is_withdrawn(new) => Some((State::Withdrawn, None)),
        Phase::Expired => Some((State::Expired, None)),
        Phase::Running | Phase::Denied | Phase::Undone => Some(decided),
        Phase::Succeeded | Phase::Failed if old_phase == Some(Phase::Running) => {
            Some((State::Decided, new.approved_by.as_deref()))
        }
        Phase::Succeeded | Phase::Failed if approval.is_some() => Some(decided),
        // A timeout has its phase as the reason.
        Phase::Failed if has_reason(Phase::Failed.as_str()) => Some((State::Expired, None)),
        // The change is needless or impossible.
        Phase::Succeeded | Phase::Failed => Some((State::Withdrawn, None)),
    }
}

/// Returns how an announcement of this type has ended, if it is still open although [`end`] was due. The stored status
/// alone decides, so the announcement must have been read before it. `None`: it may be open by right.
#[must_use]
pub fn missed_end(remediation: &ZenAgentRemediation, event_type: &str) -> Option<State> {
    let status = remediation.status.as_ref()?;
    let approval = remediation.spec.approval.as_ref();
    let awaits_undo = approval.is_some_and(|it| it.decision == Decision::Undo)
        && status.observed_generation != remediation.metadata.generation;
    let was_approved = approval.is_some() || status.began_at.is_some();
    let has_reason = |reason: &str| status.conditions.iter().any(|it| it.reason == reason);
    match status.phase? {
        // A running remediation can be blocked, or be proposed anew.
        Phase::Proposed | Phase::Running => None,
        Phase::Succeeded | Phase::Failed if awaits_undo && event_type == BLOCKED => None,
        _ if is_withdrawn(status) => Some(State::Withdrawn),
        Phase::Expired => Some(State::Expired),
        Phase::Denied | Phase::Undone => Some(State::Decided),
        Phase::Succeeded | Phase::Failed if was_approved => Some(State::Decided),
        Phase::Failed if has_reason(Phase::Failed.as_str()) => Some(State::Expired),
        Phase::Succeeded | Phase::Failed => Some(State::Withdrawn),
    }
}

/// Returns the command that approves or undoes the remediation, if either is possible.
fn next_command(remediation: &ZenAgentRemediation, status: &RemediationStatus) -> Option<String> {
    let meta = &remediation.metadata;
    let (namespace, name) = (meta.namespace.as_ref()?, meta.name.as_ref()?);
    let approve = format!("zen-fabric approve {namespace}/{name}");
    let has_patched = remediation.spec.action.patch.is_some() && status.changed_at.is_some();
    match status.phase? {
        Phase::Proposed => Some(approve),
        Phase::Succeeded | Phase::Failed => has_patched.then(|| format!("{approve} --undo")),
        Phase::Running | Phase::Denied | Phase::Expired | Phase::Undone => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn remediation(summary: &str) -> ZenAgentRemediation {
        let object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "ZenAgentRemediation",
            "metadata": { "namespace": "shop", "name": "a" },
            "spec": {
                "target": { "apiVersion": "v1", "kind": "Pod", "name": "web" },
                "action": { "patch": "a: b" },
                "approval": { "decision": "Undo", "plan": "p", "by": "bo" },
                "rule": { "name": "quarantine", "uid": "u", "generation": 1 },
                "event": { "eventType": "miner", "details": { "summary": summary } },
            },
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn a_cause_is_one_short_line_of_text() {
        let cause_of = |summary: &str| cause(&remediation(summary)).unwrap();
        let hostile = "\u{1b}[2J<b>@here</b>\u{202e}\nApprove?";
        assert_eq!(cause_of(hostile), "miner: <b>@here</b> Approve?");
        assert_eq!(cause_of(""), "miner");
        let expected = format!("miner: {}", "ä".repeat(200));
        assert_eq!(cause_of(&"ä".repeat(300)), expected);
    }

    #[test]
    fn a_proposal_has_every_value_and_the_warning() {
        let changes = json!([{ "path": "/a", "before": "1" }, { "path": "/b", "after": "…" }]);
        let status = json!({ "phase": "Proposed", "changes": changes, "warning": "Flux" });
        let details = details(
            &remediation(""),
            &serde_json::from_value(status).unwrap(),
            None,
        );
        assert_eq!(details["change"], "/a: 1 → none\n/b: none → …");
        assert_eq!(details["warning"], "Flux");
    }

    #[test]
    fn a_decision_outlasts_its_alert() {
        const DAY: u32 = 24 * 3_600;
        let days = |event: Value, detail: &str| {
            let mut one = remediation("");
            one.spec.event = serde_json::from_value(event).unwrap();
            let details = Map::from_iter([(detail.to_owned(), "al".into())]);
            ttl_seconds(&one, &details, 7 * DAY).map(|it| it / DAY)
        };
        let kept_for = |days: u32| json!({ "ttlSecondsAfterCreation": days * DAY });
        assert_eq!(days(kept_for(500), "summary"), Some(7));
        for person in ["approvedBy", "deniedBy", "undoneBy"] {
            assert_eq!(days(json!({}), person), Some(400));
            assert_eq!(days(kept_for(30), person), Some(400));
            assert_eq!(days(kept_for(500), person), Some(500));
            assert_eq!(days(json!({ "eventType": "miner" }), person), None);
        }
    }

    #[test]
    fn a_proposal_ends_by_what_became_of_it() {
        let status = |phase: &str, reason: &str, generation: i64| -> RemediationStatus {
            let ready = json!({ "type": "Ready", "status": "True", "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z" });
            let status =
                json!({ "phase": phase, "observedGeneration": generation, "conditions": [ready] });
            serde_json::from_value(status).unwrap()
        };
        // The generation 2 brings the decision of bo.
        for (old, (phase, reason, generation), expected) in [
            ("Proposed", ("Proposed", "PlanChanged", 2), ""),
            ("Proposed", ("Running", "Running", 2), "Decided bo"),
            ("Proposed", ("Running", "Running", 1), "Decided"),
            ("Proposed", ("Denied", "Denied", 2), "Decided bo"),
            ("Proposed", ("Failed", "Refused", 2), "Decided bo"),
            ("Proposed", ("Expired", "AlertEnded", 2), "Withdrawn"),
            ("Proposed", ("Succeeded", "NothingToDo", 1), "Withdrawn"),
            ("Proposed", ("Expired", "Expired", 1), "Expired"),
            ("Proposed", ("Failed", "Failed", 1), "Expired"),
            ("Running", ("Running", "Verifying", 1), ""),
            ("Running", ("Succeeded", "AsExpected", 1), "Decided"),
            ("Succeeded", ("Succeeded", "Forbidden", 1), ""),
            ("Succeeded", ("Succeeded", "CannotUndo", 2), "Decided bo"),
        ] {
            let mut one = remediation("");
            one.status = Some(status(old, "", 1));
            let new = status(phase, reason, generation);
            let (state, by) = end(&one, &new).unzip();
            let (state, by) = (state.map_or("", State::as_str), by.flatten().unwrap_or(""));
            assert_eq!(
                format!("{state} {by}").trim(),
                expected,
                "{old} {phase} {reason}"
            );
        }
    }

    #[test]
    fn a_missed_end_is_the_one_that_was_due_and_a_blocked_undo_has_none() {
        for (phase, reason, is_approved) in [
            ("Proposed", "Forbidden", true),
            ("Denied", "Denied", true),
            ("Undone", "Undone", true),
            ("Succeeded", "AsExpected", true),
            ("Succeeded", "NothingToDo", false),
            ("Failed", "Refused", true),
            ("Failed", "Refused", false),
            ("Failed", "Failed", false),
            ("Expired", "Expired", false),
            ("Expired", "AlertEnded", false),
        ] {
            let ready = json!({ "type": "Ready", "status": "True", "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z" });
            let new = json!({ "phase": phase, "observedGeneration": 2, "conditions": [ready] });
            let new: RemediationStatus = serde_json::from_value(new).unwrap();
            let mut one = remediation("");
            one.metadata.generation = Some(2);
            one.spec.approval.take_if(|_| !is_approved);
            let due = end(&one, &new).map(|(state, _)| state);
            one.status = Some(new);
            let ends =
                |one: &ZenAgentRemediation| [PROPOSED, BLOCKED].map(|it| missed_end(one, it));
            assert_eq!(ends(&one), [due, due], "{phase} {reason}");

            // The generation 3 brings the undo of bo.
            one.metadata.generation = Some(3);
            let awaits_undo = is_approved && matches!(phase, "Succeeded" | "Failed");
            let of_block = due.filter(|_| !awaits_undo);
            assert_eq!(ends(&one), [due, of_block], "{phase} {reason}");
        }
    }

    #[test]
    fn each_phase_names_its_people_and_its_command() {
        for (status, mut expected) in [
            (
                json!({ "phase": "Proposed" }),
                json!({ "command": "zen-fabric approve shop/a" }),
            ),
            (
                json!({ "phase": "Succeeded", "approvedBy": "al", "changedAt": "2026-01-01T00:00:00Z" }),
                json!({ "approvedBy": "al", "command": "zen-fabric approve shop/a --undo" }),
            ),
            (json!({ "phase": "Failed" }), json!({})),
            (json!({ "phase": "Denied" }), json!({ "deniedBy": "bo" })),
            (json!({ "phase": "Undone" }), json!({ "undoneBy": "bo" })),
        ] {
            expected["rule"] = "quarantine".into();
            expected["cause"] = "miner: found".into();
            let status: RemediationStatus = serde_json::from_value(status).unwrap();
            let details = details(&remediation("found"), &status, None);
            assert_eq!(Value::Object(details), expected);
        }
    }
}
