//! Makes the row and the details of one remediation. It does no I/O.
//!
//! A patch may hold secrets. Rows have only the redacted change of the status. Details have the patch only in the plans
//! of decisions that the caller can make now.

use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::{Deserialize as _, Serialize};
use serde_json::{Value, json};

use super::row::{Details, Row, bytes_of, excerpt, without_command};
use api::{
    ZenAgentRemediation,
    remediation::{Decision, Phase},
};
use base::Millis;
use command::cluster::text_at;
use operate::approve::{
    plan::{NotAllowed, Plan, can_undo, check_allowed},
    record::{ShownVersion, pending_decision},
};
use remedy::steps::EXPIRES_AFTER;

/// Stands for the phase of a remediation that has no plan yet.
const PENDING: &str = "Pending";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RemediationRow {
    pub(super) name: String,
    pub(super) phase: &'static str,
    kind: String,
    resource_namespace: String,
    resource: String,
    change: String,
    rule: String,
    /// The type and the summary of its Observation.
    cause: String,
    /// What holds it up, or why it has failed. Empty if it only waits for a decision.
    obstacle: String,
    pub(super) created_at: Option<Timestamp>,
    /// Only a proposal has it.
    pub(super) expires_at: Option<Timestamp>,
}

/// Returns a message that is the YAML of a missing permission. Its first line is a comment that names the permission.
fn as_grant(message: &str) -> Option<&str> {
    message.starts_with('#').then_some(message)
}

/// Returns the message of the remediation's condition as a sentence, without a command or YAML.
fn status_text(remediation: &ZenAgentRemediation) -> String {
    let status = remediation.status.as_ref();
    let Some(ready) = status.and_then(|status| status.conditions.first()) else {
        return NotAllowed::NoPlan("It".to_owned()).to_string();
    };
    let Some(grant) = as_grant(&ready.message) else {
        return without_command(&ready.message).to_owned();
    };
    let comments = grant.lines().map_while(|line| line.strip_prefix("# "));
    let comments = comments.map(|line| line.trim_end_matches(" This grants it:"));
    comments.collect::<Vec<_>>().join(" ")
}

impl RemediationRow {
    fn of(remediation: &ZenAgentRemediation) -> Self {
        let (spec, status) = (&remediation.spec, remediation.status.as_ref());
        let phase = status.and_then(|status| status.phase);
        let proposed_at = status.and_then(|it| it.proposed_at.as_ref()?.parse::<Timestamp>().ok());
        let proposed_at = proposed_at.filter(|_| phase == Some(Phase::Proposed));
        let ready = status.and_then(|status| status.conditions.first());
        let is_hindered = !matches!(phase, Some(Phase::Denied | Phase::Undone))
            && ready.is_none_or(|it| it.status != "True" && it.reason != "ApprovalRequired");
        let obstacle = is_hindered.then(|| excerpt(&status_text(remediation)));
        let rule = spec.rule.as_ref().map(|rule| rule.name.clone());
        Self {
            name: remediation.name_any(),
            phase: phase.map_or(PENDING, Phase::as_str),
            kind: spec.target.kind.clone(),
            resource_namespace: spec.target.namespace.clone().unwrap_or_default(),
            resource: spec.target.name.clone(),
            change: status.and_then(|it| it.change.clone()).unwrap_or_default(),
            rule: rule.unwrap_or_default(),
            cause: remedy::announcement::cause(remediation).unwrap_or_default(),
            obstacle: obstacle.unwrap_or_default(),
            created_at: remediation.creation_timestamp().map(|at| at.0),
            expires_at: proposed_at.and_then(|at| at.checked_add(EXPIRES_AFTER).ok()),
        }
    }

    pub(super) fn texts(&self) -> [&str; 9] {
        [
            &self.name,
            self.phase,
            &self.kind,
            &self.resource_namespace,
            &self.resource,
            &self.change,
            &self.rule,
            &self.cause,
            &self.obstacle,
        ]
    }
}

impl Row for RemediationRow {
    type Kind = ZenAgentRemediation;
    type Object = ZenAgentRemediation;

    const PAGE_OBJECTS: usize = 250;

    fn new(object: ZenAgentRemediation, _now: Millis) -> Self {
        Self::of(&object)
    }

    fn heap_bytes(&self) -> usize {
        bytes_of(self.texts())
    }
}

/// Who looks at a remediation.
pub(super) struct Viewer<'a> {
    /// Why they may not decide. `None`: they may.
    pub(super) missing_right: Option<String>,
    /// What stands for `zen-fabric` in their commands.
    pub(super) command_prefix: &'a str,
}

/// A decision that fits the remediation's phase.
#[derive(Serialize)]
struct Offer {
    decision: Decision,
    unavailable: Option<String>,
    /// Only if it is available.
    plan: Option<Plan>,
    /// `None`: nobody can make this decision.
    command: Option<String>,
}

fn offers(remediation: &ZenAgentRemediation, viewer: &Viewer<'_>) -> Vec<Offer> {
    let namespace = remediation.namespace().unwrap_or_default();
    let name = format!("{namespace}/{}", remediation.name_any());
    let decisions = [
        (Decision::Approve, ""),
        (Decision::Deny, " --deny"),
        (Decision::Undo, " --undo"),
    ];
    let fitting = decisions.into_iter();
    let fitting = fitting.filter(|(it, _)| check_allowed(&name, remediation, *it).is_ok());
    let offer = |(decision, flag)| {
        let is_possible = decision != Decision::Undo || can_undo(remediation);
        let unavailable = if is_possible {
            viewer.missing_right.clone()
        } else {
            Some("Only a patch that was made can be undone.".to_owned())
        };
        let plan = unavailable.is_none();
        Offer {
            decision,
            plan: plan.then(|| Plan::of(remediation, decision)),
            unavailable,
            command: is_possible.then(|| format!("{} approve {name}{flag}", viewer.command_prefix)),
        }
    };
    fitting.map(offer).collect()
}

/// Returns the filter of the view Observations that finds the remediation's cause. It names only what never changes.
fn cause_filter(remediation: &ZenAgentRemediation) -> Option<Value> {
    let event = Value::Object(remediation.spec.event.clone());
    let event_type = event.get("eventType")?.as_str()?;
    let details = event.get("details").map(Details::deserialize);
    let details = details.and_then(Result::ok).unwrap_or_default();
    Some(json!({
        "states": "all",
        "source": text_at(&event, "/source"),
        "finding": details.finding(event_type),
        "resourceNamespace": text_at(&event, "/resource/namespace"),
        "resource": text_at(&event, "/resource/name"),
        "detectedAt": text_at(&event, "/detectedAt"),
    }))
}

/// Returns all that the page shows of one remediation.
pub(super) fn details(remediation: &ZenAgentRemediation, viewer: &Viewer<'_>) -> Value {
    let status = remediation.status.clone().unwrap_or_default();
    let action = &remediation.spec.action;
    let is_ahead = matches!(status.phase, None | Some(Phase::Proposed));
    let irreversible = match (action.delete, action.restart) {
        (Some(_), _) => Some("A deletion can't be undone."),
        (_, Some(_)) => Some("A restart can't be undone."),
        (None, None) => None,
    };
    let ready = status.conditions.first();
    json!({
        "row": RemediationRow::of(remediation),
        "status": status_text(remediation),
        "grant": ready.and_then(|ready| as_grant(&ready.message)),
        "changes": status.changes,
        "warning": status.warning,
        "irreversible": irreversible.filter(|_| is_ahead),
        "causeFilter": cause_filter(remediation),
        "approvedBy": status.approved_by,
        "endedAt": status.ended_at,
        "pending": pending_decision(remediation),
        "seen": ShownVersion::of(remediation),
        "offers": offers(remediation, viewer),
    })
}
