//! Says which decisions a remediation allows, and what a person must see before each. It does no I/O.

use std::{fmt, mem};

use serde::Serialize;

use api::{
    RemediationStatus, ZenAgentRemediation,
    remediation::{Decision, FieldChange, Phase},
};

/// Reason why a remediation allows no such decision.
#[derive(Debug, thiserror::Error)]
pub enum NotAllowed {
    /// It is in another phase.
    #[error("{name} can't be {verb} while it is {phase}{why}")]
    Phase {
        /// The remediation, as the user has named it.
        name: String,
        /// Such as `approved`.
        verb: &'static str,
        /// Such as `Succeeded`.
        phase: &'static str,
        /// The condition's message and advice, with a colon before them.
        why: String,
    },
    /// No core has looked at it.
    #[error(
        "{0} has no plan yet. If this lasts, remediation is off: set the chart's value remediation.enabled"
    )]
    NoPlan(String),
}

/// What a decision does. `Display` gives the lines that the command prints.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// Such as `paint patches ConfigMap/colors`.
    headline: String,
    /// For an undo, they run backwards.
    changes: Vec<FieldChange>,
    /// Only if `changes` hide a text.
    hidden_patch: Option<HiddenPatch>,
    rule: Option<String>,
    cause: Option<String>,
    note: Option<&'static str>,
    warnings: Vec<String>,
}

/// The status redacts possible secrets as `…`. The approver may read the patch, so it is shown in full.
#[derive(Debug, Serialize)]
struct HiddenPatch {
    introduction: &'static str,
    json: String,
}

impl Plan {
    /// Describes a decision, whether or not the phase allows it.
    #[must_use]
    pub fn of(remediation: &ZenAgentRemediation, decision: Decision) -> Self {
        let status = remediation.status.clone().unwrap_or_default();
        let is_undo = decision == Decision::Undo;
        let warnings = remedy::announcement::warnings(&status);
        let warnings = warnings.filter(|_| decision == Decision::Approve);
        let warnings = warnings.map(str::to_owned).collect();
        let mut changes = status.changes;
        if is_undo {
            for change in &mut changes {
                mem::swap(&mut change.before, &mut change.after);
            }
        }
        let is_hidden = changes.iter().any(|it| it.to_string().contains('…'));
        let patch = remedy::plan::patch(remediation).ok().flatten();
        let hidden_patch = patch.filter(|_| is_hidden).map(|patch| HiddenPatch {
            introduction: if is_undo {
                "… is text that may be secret. The patch to undo is"
            } else {
                "… is text that may be secret. The patch is"
            },
            json: patch.to_string(),
        });
        let rule = remediation.spec.rule.as_ref();
        Self {
            headline: headline(remediation, decision),
            changes,
            hidden_patch,
            rule: rule.map(|rule| delivery::formats::one_line(&rule.name)),
            cause: remedy::announcement::cause(remediation),
            note: is_undo.then_some(
                "This restores the former values, except where somebody has changed them since.",
            ),
            warnings,
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.headline)?;
        for change in &self.changes {
            writeln!(f, "  {change}")?;
        }
        if let Some(HiddenPatch { introduction, json }) = &self.hidden_patch {
            writeln!(f, "{introduction} {json}")?;
        }
        if let Some(rule) = &self.rule {
            writeln!(f, "Rule: {rule}")?;
        }
        if let Some(cause) = &self.cause {
            writeln!(f, "Cause: {cause}")?;
        }
        if let Some(note) = self.note {
            writeln!(f, "{note}")?;
        }
        for warning in &self.warnings {
            writeln!(f, "Warning: {warning}")?;
        }
        Ok(())
    }
}

fn headline(remediation: &ZenAgentRemediation, decision: Decision) -> String {
    let (action, target) = (&remediation.spec.action, &remediation.spec.target);
    let in_namespace = target.namespace.as_ref();
    let in_namespace = in_namespace.map(|name| format!(" in namespace {name}"));
    let verb = match (&action.delete, &action.restart) {
        (Some(_), _) => "deletes",
        (_, Some(_)) => "restarts",
        _ if decision == Decision::Undo => "restores",
        _ => "patches",
    };
    format!(
        "{} {verb} {}/{}{}",
        remediation.metadata.name.as_deref().unwrap_or_default(),
        target.kind,
        target.name,
        in_namespace.unwrap_or_default(),
    )
}

/// Checks that the remediation has a plan, and a phase that allows the decision. Errors call it `name`.
pub fn check_allowed(
    name: &str,
    remediation: &ZenAgentRemediation,
    decision: Decision,
) -> Result<(), NotAllowed> {
    let status = remediation.status.clone().unwrap_or_default();
    let fits_phase = match decision {
        Decision::Approve | Decision::Deny => status.phase == Some(Phase::Proposed),
        Decision::Undo => has_run(&status),
    };
    if fits_phase && status.plan.is_some() {
        return Ok(());
    }
    let (name, condition) = (name.to_owned(), condition_suffix(&status));
    if status.phase.is_none() && condition.is_empty() {
        return Err(NotAllowed::NoPlan(name));
    }
    let advice = if can_undo(remediation) {
        ". To restore the former values, use --undo"
    } else {
        ""
    };
    Err(NotAllowed::Phase {
        name,
        verb: participle(decision),
        phase: status.phase.map_or("not planned", Phase::as_str),
        why: format!("{condition}{advice}"),
    })
}

/// Returns whether the remediation has made a patch whose former values can be restored.
#[must_use]
pub fn can_undo(remediation: &ZenAgentRemediation) -> bool {
    let status = remediation.status.as_ref();
    remediation.spec.action.patch.is_some()
        && status.is_some_and(|status| has_run(status) && status.changed_at.is_some())
}

const fn has_run(status: &RemediationStatus) -> bool {
    matches!(status.phase, Some(Phase::Succeeded | Phase::Failed))
}

/// Returns `approved`, `denied` or `undone`.
#[must_use]
pub const fn participle(decision: Decision) -> &'static str {
    match decision {
        Decision::Approve => "approved",
        Decision::Deny => "denied",
        Decision::Undo => "undone",
    }
}

/// Returns the message of the remediation's condition, with a colon before it; empty if there is none.
pub(super) fn condition_suffix(status: &RemediationStatus) -> String {
    let ready = status.conditions.first();
    ready.map_or_else(String::new, |ready| format!(": {}", ready.message))
}
