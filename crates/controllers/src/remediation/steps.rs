//! Carries out the steps of a remediation: propose, begin, change, verify and undo.

use std::time::Duration;

use serde_json::Value;
use tracing::info;

use super::{
    namespace::{NamespaceRemediations, StepOutcome},
    target::{Plan, StepError, require_approval_policy, uid_of},
};
use crate::conditions::ConditionState;

use api::{
    RemediationRule, RemediationStatus, ZenAgentRemediation, annotations::FORMER_VALUES, duration,
    remediation::Phase,
};
use ops::kube::call;
use remedy::{
    Refusal, hidden, plan,
    rules::check_automatic_approval,
    steps::{BY_RULE, is_busy, reason_to_wait},
    verify,
};

/// How often to check whether the change of a remediation's target has helped.
const VERIFY_EVERY: Duration = Duration::from_secs(1);

/// How long a remediation waits while another one changes the same object.
const BUSY_RETRY: Duration = Duration::from_secs(1);

/// Time within which a remediation's change must have helped, if the remediation doesn't set one.
const DEFAULT_WITHIN: Duration = Duration::from_mins(10);

impl NamespaceRemediations {
    /// Writes the planned change into the remediation's status, so that somebody can approve it.
    pub(super) async fn propose(
        &self,
        remediation: &ZenAgentRemediation,
        plan: &Plan,
        (reason, why): (&str, &str),
    ) -> Result<StepOutcome, StepError> {
        let (action, target) = (&remediation.spec.action, &remediation.spec.target);
        let is_noop = plan.patch.is_some() && plan.changes.is_empty();
        let (phase, condition) = if is_noop {
            let why = format!("{} is already as it should be", plan.target_ref.title);
            (
                Phase::Succeeded,
                ConditionState::new(true, "NothingToDo", why),
            )
        } else if remediation.spec.rule.is_some() && remediation.spec.approval.is_none() {
            let why = "its rule says next whether somebody has to approve it";
            (Phase::Proposed, ConditionState::new(false, BY_RULE, why))
        } else {
            (
                Phase::Proposed,
                self.approval_required(remediation, reason, why),
            )
        };
        let now = self.now_as_text();
        let status = |status: &mut RemediationStatus| {
            // An approval that comes with the remediation is looked at next.
            if status.phase.is_some() {
                status.observed_generation = remediation.metadata.generation;
            }
            status.phase = Some(phase);
            status.target = Some(format!("{}/{}", target.kind, target.name));
            status.changes = hidden::redact(&plan.changes);
            status.change = Some(plan::summarize(action, &status.changes));
            status.plan = Some(plan.digest.clone());
            status.target_uid = Some(uid_of(&plan.object).to_owned());
            status.proposed_at = Some(now.clone());
            status.ended_at = is_noop.then_some(now);
            (status.began_at, status.approved_by) = (None, None);
        };
        self.write_status(remediation, condition, status).await
    }

    /// Returns the condition which says that somebody has to approve the remediation, and how.
    fn approval_required(
        &self,
        remediation: &ZenAgentRemediation,
        reason: &str,
        why: &str,
    ) -> ConditionState {
        let separator = if why.is_empty() { "" } else { ": " };
        let title = self.full_name(remediation);
        let why = format!("{why}{separator}zen-fabric approve {title} shows the changes, and asks");
        ConditionState::new(false, reason, why)
    }

    /// Begins the remediation if its rule has approved it in advance. Otherwise the remediation waits until
    /// somebody approves it.
    pub(super) async fn consult_rule(
        &self,
        remediation: &ZenAgentRemediation,
    ) -> Result<StepOutcome, StepError> {
        let name = remediation.spec.rule.as_ref().map(|rule| &*rule.name);
        let name = name.unwrap_or_default();
        let rule = call::get::<RemediationRule>(&self.context.client, Some(&self.namespace), name);
        let rule = match rule.await {
            Ok(rule) => Some(rule),
            Err(failure) if failure.cause.code() == Some(404) => None,
            Err(failure) => return Err(StepError::Transient(failure)),
        };
        let automatic = check_automatic_approval(
            remediation,
            rule.as_ref(),
            self.remediations.values(),
            self.now(),
        );
        if let Err((reason, why)) = automatic {
            let condition = self.approval_required(remediation, reason, &why);
            return self.write_status(remediation, condition, |_| {}).await;
        }
        // Anybody could write the rule before the policy was in force.
        if let Some(rule) = &rule {
            match require_approval_policy(&self.context.client, &rule.metadata).await {
                Err(StepError::Permanent(refusal)) => {
                    let why = format!("rule {name}: {}", refusal.message);
                    let condition = self.approval_required(remediation, "ApprovalRequired", &why);
                    return self.write_status(remediation, condition, |_| {}).await;
                }
                checked => checked?,
            }
        }
        let plan = remediation
            .status
            .as_ref()
            .and_then(|it| it.plan.as_deref());
        self.begin(remediation, plan.unwrap_or_default(), None)
            .await
    }

    /// Begins a remediation that was approved by a person (`approver`), or in advance by its rule. If the target needs
    /// other changes than the approved ones, it proposes those instead.
    pub(super) async fn begin(
        &self,
        remediation: &ZenAgentRemediation,
        approved_digest: &str,
        approver: Option<&str>,
    ) -> Result<StepOutcome, StepError> {
        require_approval_policy(&self.context.client, &remediation.metadata).await?;
        let plan = self.plan_change(remediation).await?;
        if is_busy(uid_of(&plan.object), self.remediations.values()) {
            if let Some(approver) = approver {
                let why = format!(
                    "{approver} has approved it, and it waits for another remediation of the same object"
                );
                let condition =
                    ConditionState::new(false, reason_to_wait(remediation, "Busy"), why);
                self.write_status(remediation, condition, |_| {}).await?;
            }
            return Ok(StepOutcome::RetryAfter(BUSY_RETRY));
        }
        if approved_digest != plan.digest {
            return self.propose_anew(remediation, &plan).await;
        }
        let why = approver.map_or_else(
            || "its rule has approved it in advance".to_owned(),
            |approver| format!("{approver} has approved it"),
        );
        let now = self.now_as_text();
        self.write_status(
            remediation,
            ConditionState::new(false, "Running", why),
            |status| {
                status.observed_generation = remediation.metadata.generation;
                status.phase = Some(Phase::Running);
                status.approved_by = approver.map(str::to_owned);
                status.began_at = Some(now);
            },
        )
        .await
    }

    async fn propose_anew(
        &self,
        remediation: &ZenAgentRemediation,
        plan: &Plan,
    ) -> Result<StepOutcome, StepError> {
        let why = "the approval was for other changes than are needed now";
        self.propose(remediation, plan, ("PlanChanged", why)).await
    }

    /// Changes the remediation's target, unless the target shows that this is done.
    pub(super) async fn apply_change(
        &self,
        remediation: &ZenAgentRemediation,
    ) -> Result<StepOutcome, StepError> {
        let target_ref = self.find_target(remediation).await?;
        let object = self.read_target(remediation, &target_ref).await?;
        if !plan::is_applied(remediation, object.as_ref()) {
            let plan = self.plan_change(remediation).await?;
            let proposed_digest = remediation.status.as_ref().and_then(|it| it.plan.as_ref());
            if proposed_digest != Some(&plan.digest) {
                return self.propose_anew(remediation, &plan).await;
            }
            let result = if let Some(patch) = &plan.patch {
                let mark = remediation.metadata.uid.as_deref().unwrap_or_default();
                let mut patch = plan::with_precondition_and_mark(patch.clone(), &plan.object, mark);
                if let Some(text) = hidden::annotation(mark, &plan.changes) {
                    plan::annotate(&mut patch, FORMER_VALUES, text);
                }
                let patching = self.remediator.patch(&target_ref, &patch, false);
                patching.await.map(drop)
            } else {
                let deleting = self
                    .remediator
                    .delete(&target_ref, uid_of(&plan.object), false);
                deleting.await
            };
            result.map_err(|failure| self.classify_failure(failure, remediation, &target_ref))?;
            info!(remediation = %self.full_name(remediation), target = target_ref.title, "a remediation has changed its target");
        }
        let now = self.now_as_text();
        let condition = ConditionState::new(
            false,
            "Verifying",
            format!("{} is changed", target_ref.title),
        );
        self.write_status(remediation, condition, |status| {
            status.changed_at = Some(now)
        })
        .await
    }

    /// Ends the remediation if the change has helped, or if it takes too long.
    pub(super) async fn verify(
        &self,
        remediation: &ZenAgentRemediation,
    ) -> Result<StepOutcome, StepError> {
        let target_ref = self.find_target(remediation).await?;
        let helped = match self.read_target(remediation, &target_ref).await {
            Ok(object) => has_helped(remediation, object.as_ref()),
            Err(StepError::Blocked(refusal)) => Err(refusal.message),
            Err(stop) => return Err(stop),
        };
        if helped == Ok(true) {
            let why = format!("{} is as it should be", target_ref.title);
            let condition = ConditionState::new(true, "AsExpected", why);
            return self.end(remediation, Phase::Succeeded, condition).await;
        }
        let within = remediation.spec.verify.as_ref();
        let within = within.and_then(|verify| duration::parse(&verify.within).ok());
        let within = within.unwrap_or(DEFAULT_WITHIN);
        let changed_at = remediation
            .status
            .as_ref()
            .and_then(|it| it.changed_at.as_ref());
        let changed_at = remedy::steps::time(changed_at).unwrap_or_default();
        if changed_at.plus(within) > self.now() {
            return Ok(StepOutcome::RetryAfter(VERIFY_EVERY));
        }
        let error = helped.err().map(|error| format!(": {error}"));
        let why = format!(
            "{} is changed, but not as it should be within {}{}",
            target_ref.title,
            duration::format(within),
            error.unwrap_or_default()
        );
        let condition = ConditionState::new(false, "NotVerified", why);
        self.end(remediation, Phase::Failed, condition).await
    }

    /// Undoes the remediation's change of its target, except for values that somebody else has changed since.
    pub(super) async fn undo(
        &self,
        remediation: &ZenAgentRemediation,
    ) -> Result<StepOutcome, StepError> {
        let status = remediation.status.clone().unwrap_or_default();
        let approval = remediation.spec.approval.as_ref();
        let is_approved = approval.is_some_and(|it| Some(&it.plan) == status.plan.as_ref());
        if remediation.spec.action.patch.is_none() || status.changed_at.is_none() || !is_approved {
            let why =
                "only a patch that was made can be undone, and the approval must name its plan";
            return self
                .record_failed_undo(remediation, Refusal::new("CannotUndo", why))
                .await;
        }
        require_approval_policy(&self.context.client, &remediation.metadata).await?;
        let target_ref = self.find_target(remediation).await?;
        let Some(object) = self.read_target(remediation, &target_ref).await? else {
            let why = format!("{} is gone, or was made anew", target_ref.title);
            return self
                .record_failed_undo(remediation, Refusal::new("CannotUndo", why))
                .await;
        };
        let uid = remediation.metadata.uid.as_deref().unwrap_or_default();
        let Some(changes) = hidden::restore(uid, status.changes, &object) else {
            let why = format!(
                "the annotation {FORMER_VALUES} of {} has the former values of another remediation, or is gone",
                target_ref.title
            );
            return self
                .record_failed_undo(remediation, Refusal::new("CannotUndo", why))
                .await;
        };
        let undo = plan::plan_undo(&changes, &object);
        let mark = format!("{uid}/undone");
        if plan::mark(&object) != Some(&mark) {
            let patch = plan::with_precondition_and_mark(undo.patch, &object, &mark);
            let patched = self.remediator.patch(&target_ref, &patch, false).await;
            patched.map_err(|failure| self.classify_failure(failure, remediation, &target_ref))?;
            info!(remediation = %self.full_name(remediation), target = target_ref.title, "a remediation is undone");
        }
        let why = if undo.others.is_empty() {
            "every value is as it was before".to_owned()
        } else {
            let others = undo.others.join(", ");
            format!("somebody else has changed these values since, and they stay: {others}")
        };
        self.end(
            remediation,
            Phase::Undone,
            ConditionState::new(true, "Undone", why),
        )
        .await
    }
}

/// Returns whether the remediation's change has helped. The error says why that isn't known.
fn has_helped(remediation: &ZenAgentRemediation, object: Option<&Value>) -> Result<bool, String> {
    let (action, verify) = (&remediation.spec.action, &remediation.spec.verify);
    let Some(object) = object else {
        return if action.delete.is_some() {
            Ok(true)
        } else {
            Err("it is gone".to_owned())
        };
    };
    match verify {
        Some(verify) => {
            let program = verify::compile(verify).map_err(|error| error.to_string())?;
            verify::holds(&program, object)
        }
        None if action.restart.is_some() => Ok(verify::is_rolled_out(object)),
        None => Ok(action.patch.is_some()),
    }
}
