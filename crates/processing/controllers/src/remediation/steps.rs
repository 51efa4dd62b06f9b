//! Carries out the steps of a remediation: propose, begin, change, verify and undo.

use std::time::Duration;

use serde_json::Value;
use tracing::info;

use super::{
    namespace::{StepOutcome, StepResult, StepRunner},
    target::{Plan, StepError, require_approval_policy, uid_of},
};
use crate::conditions::ConditionState;
use api::{
    RemediationRule, ZenAgentRemediationSpec, annotations::FORMER_VALUES, duration,
    remediation::Phase,
};
use ops::kube::call;
use remedy::{
    cause::TARGET_MAY_BE_NEWER,
    gitops, hidden, plan,
    rules::check_automatic_approval,
    steps::{AWAITING_RULE, is_target_busy, with_first_line},
    verify,
};

/// How often to check whether the change of a remediation's target has helped.
const VERIFY_EVERY: Duration = Duration::from_secs(1);

/// How long a remediation waits while another one changes the same object.
const BUSY_RETRY: Duration = Duration::from_secs(1);

/// Time within which a remediation's change must have helped, if the remediation doesn't set one.
const DEFAULT_VERIFY_TIMEOUT: Duration = Duration::from_mins(10);

impl StepRunner<'_> {
    /// Writes the planned change into the status for approval; `reason` and `message` tell a person why that is needed.
    /// A patch that changes nothing succeeds at once. A rule's remediation first waits for the rule to decide,
    /// unless there is doubt about its target.
    pub(super) async fn propose(&self, plan: &Plan, reason: &str, message: &str) -> StepResult {
        let spec = &self.remediation.spec;
        let is_noop = plan.patch.is_some() && plan.changes.is_empty();
        let (phase, ready) = if is_noop {
            let why = format!("{} is already in the desired state", plan.target_ref.title);
            (Phase::Succeeded, ConditionState::ok("NothingToDo", why))
        } else if let Some(doubt) = &plan.doubt {
            (
                Phase::Proposed,
                self.approval_required(TARGET_MAY_BE_NEWER, doubt),
            )
        } else if spec.rule.is_some() && spec.approval.is_none() {
            let why = "its rule has yet to decide whether it needs approval";
            (Phase::Proposed, ConditionState::not_ok(AWAITING_RULE, why))
        } else {
            (Phase::Proposed, self.approval_required(reason, message))
        };
        let mut status = self.stored_status();
        // The first proposal leaves the generation unobserved, so that an approval in the initial spec still counts.
        if status.phase.is_some() {
            status.observed_generation = self.remediation.metadata.generation;
        }
        status.phase = Some(phase);
        status.target = Some(self.target_kind_and_name());
        status.changes = hidden::redact(&plan.changes);
        status.change = Some(plan::summarize(&spec.action, &status.changes));
        status.warning = gitops::warning(&spec.action, &plan.object);
        status.plan = Some(plan.digest.clone());
        status.target_uid = Some(uid_of(&plan.object).to_owned());
        status.proposed_at = Some(self.now_as_text());
        status.ended_at = status.proposed_at.clone().filter(|_| is_noop);
        (status.began_at, status.approved_by) = (None, None);
        self.write_status(ready, status).await
    }

    /// Returns the condition which says that somebody has to approve the remediation, and how.
    fn approval_required(&self, reason: &str, why: &str) -> ConditionState {
        let separator = if why.is_empty() { "" } else { ": " };
        let name = self.full_name();
        let why = format!("{why}{separator}zen-fabric approve {name} shows the changes, and asks");
        ConditionState::not_ok(reason, why)
    }

    /// Begins the remediation if its rule has approved it in advance. Otherwise it waits for somebody's approval.
    pub(super) async fn consult_rule(&self) -> StepResult {
        let (client, status) = (&self.context.client, self.stored_status());
        let made_by = self.remediation.spec.rule.as_ref();
        let name = made_by.map_or("", |rule| &rule.name);
        let rule = match call::get::<RemediationRule>(client, Some(self.namespace), name).await {
            Ok(rule) => Some(rule),
            Err(failure) if failure.cause.is_object_missing() => None,
            Err(failure) => return Err(StepError::Transient(failure)),
        };
        let (siblings, now) = (self.siblings.values(), self.context.clock.now());
        let automatic = check_automatic_approval(self.remediation, rule.as_ref(), siblings, now);
        if let Err((reason, why)) = automatic {
            let ready = self.approval_required(reason, &why);
            return self.write_status(ready, status).await;
        }
        // A rule older than the admission policy can't approve: anybody could have written it.
        if let Some(rule) = &rule {
            match require_approval_policy(client, &rule.metadata).await {
                Err(StepError::Permanent(refusal)) => {
                    let why = format!("rule {name}: {}", refusal.message);
                    let ready = self.approval_required("ApprovalRequired", &why);
                    return self.write_status(ready, status).await;
                }
                checked => checked?,
            }
        }
        let approver = None;
        self.begin(&status.plan.unwrap_or_default(), approver).await
    }

    /// Begins a remediation approved by a person (`approver`) or its rule. Proposes it anew if its plan has changed.
    pub(super) async fn begin(&self, approved_digest: &str, approver: Option<&str>) -> StepResult {
        require_approval_policy(&self.context.client, &self.remediation.metadata).await?;
        let plan = self.plan_change().await?;
        let approval = approver.map(|approver| format!("{approver} has approved it"));
        if is_target_busy(uid_of(&plan.object), self.siblings.values()) {
            if let Some(approval) = approval {
                let why =
                    format!("{approval}, and it waits for another remediation of the same object");
                self.write_waiting("Busy", why).await?;
            }
            return Ok(StepOutcome::RetryAfter(BUSY_RETRY));
        }
        if approved_digest != plan.digest || (approver.is_none() && plan.doubt.is_some()) {
            return self.propose_anew(&plan).await;
        }
        let mut status = self.observed_status();
        status.phase = Some(Phase::Running);
        status.warning = gitops::warning(&self.remediation.spec.action, &plan.object);
        status.approved_by = approver.map(str::to_owned);
        status.began_at = Some(self.now_as_text());
        let why = approval.unwrap_or_else(|| "its rule has approved it in advance".to_owned());
        let ready = ConditionState::not_ok("Running", why);
        self.write_status(ready, status).await
    }

    pub(super) async fn propose_anew(&self, plan: &Plan) -> StepResult {
        let why = "the approval was for different changes than are needed now";
        self.propose(plan, "PlanChanged", why).await
    }

    /// Patches the remediation's target, or deletes it if the plan has no patch, unless that is done already. If the
    /// plan's digest is no longer the approved one, proposes the new plan instead.
    pub(super) async fn apply_change(&self) -> StepResult {
        let mut status = self.stored_status();
        let target = self.find_target().await?;
        let object = self.read_target(&target).await?;
        if !plan::is_applied(self.remediation, object.as_ref()) {
            let plan = self.plan_change().await?;
            if status.plan.as_ref() != Some(&plan.digest) {
                return self.propose_anew(&plan).await;
            }
            let dry_run = false;
            let result = if let Some(patch) = &plan.patch {
                // The patch annotates the target with the remediation's UID, so that it isn't applied twice, and with
                // the values that the status redacts, for an undo.
                let applied_marker = self.remediation.metadata.uid.as_deref().unwrap_or_default();
                let mut patch =
                    plan::with_precondition_and_mark(patch.clone(), &plan.object, applied_marker);
                if let Some(unredacted_changes) =
                    hidden::unredacted_annotation(applied_marker, &plan.changes)
                {
                    plan::annotate(&mut patch, FORMER_VALUES, unredacted_changes);
                }
                let patched = self.remediator.patch(&target, &patch, dry_run).await;
                patched.map(drop)
            } else {
                let uid = uid_of(&plan.object);
                self.remediator.delete(&target, uid, dry_run).await
            };
            result.map_err(|failure| self.classify_failed_write(failure, &target, &plan.object))?;
            info!(remediation = %self.full_name(), target = target.title, "a remediation has changed its target");
        }
        status.changed_at = Some(self.now_as_text());
        let ready = ConditionState::not_ok("Verifying", format!("{} is changed", target.title));
        self.write_status(ready, status).await
    }

    /// Ends the remediation if the change has helped, or if it takes too long.
    pub(super) async fn verify(&self) -> StepResult {
        let spec = &self.remediation.spec;
        let target = self.find_target().await?;
        let worked = match self.read_target(&target).await {
            Ok(Some(object)) if let Some(why) = self.revert(&target.title, &object) => {
                return self.end_as_reverted(why).await;
            }
            Ok(object) => has_worked(spec, object.as_ref()),
            Err(StepError::Blocked(refusal)) => {
                // The time may have run out during an outage of the API server, which knows no roles at its start.
                let started = call::require_started(&self.context.client).await;
                started.map_err(StepError::Transient)?;
                let object = self.read_target(&target).await;
                object.map_or(Err(refusal.message), |it| has_worked(spec, it.as_ref()))
            }
            Err(error) => return Err(error),
        };
        let title = target.title;
        if worked == Ok(true) {
            let status = self.ended_status(Phase::Succeeded);
            return self.write_status(as_expected(&title), status).await;
        }
        let within = spec.verify.as_ref().map(|it| duration::parse(&it.within));
        let within = within
            .and_then(Result::ok)
            .unwrap_or(DEFAULT_VERIFY_TIMEOUT);
        let changed_at = remedy::steps::parse_time(self.stored_status().changed_at.as_ref());
        if changed_at.unwrap_or_default().plus(within) > self.context.clock.now() {
            return Ok(StepOutcome::RetryAfter(VERIFY_EVERY));
        }
        let within = duration::format(within);
        let error = worked.map_or_else(|error| format!(": {error}"), |_| String::new());
        let why = format!(
            "{title} was changed, but didn't reach the desired state within {within}{error}"
        );
        let ready = ConditionState::not_ok("NotVerified", why);
        self.write_status(ready, self.ended_status(Phase::Failed))
            .await
    }

    /// Fails a succeeded remediation whose patch was reverted, also by a tool that has recreated the object. A failed
    /// read is no evidence against the success, so it changes only the condition's reason.
    pub(super) async fn watch_for_revert(&self, pause: Duration) -> StepResult {
        let reading = async {
            let target = self.find_target().await?;
            let object = self.read_by_name(&target).await?;
            Ok::<_, StepError>((target.title, object))
        };
        let status = self.stored_status();
        let was_unknown = gitops::is_revert_unknown(self.remediation);
        let ready = match reading.await {
            Ok((title, Some(object))) if let Some(why) = self.revert(&title, &object) => {
                return self.end_as_reverted(why).await;
            }
            Ok((title, _)) if was_unknown => as_expected(&title),
            // Only the first failure is written, since each write brings the next read at once.
            Err(error) if !was_unknown => {
                let line = format!(
                    "{} was changed, but can't be read, so a revert would go unnoticed:",
                    self.target_kind_and_name()
                );
                let why = with_first_line(&line, &error.into_message());
                ConditionState::ok(gitops::REVERT_UNKNOWN, why)
            }
            Ok(_) | Err(_) => return Ok(StepOutcome::RetryAfter(pause)),
        };
        self.write_status(ready, status).await
    }

    /// Returns a message if the target is watched for a revert, and `object` shows one.
    fn revert(&self, title: &str, object: &Value) -> Option<String> {
        gitops::watch_pause(self.remediation, self.context.clock.now())?;
        gitops::revert(self.remediation, title, object)
    }

    async fn end_as_reverted(&self, why: String) -> StepResult {
        let status = self.ended_status(Phase::Failed);
        let ready = ConditionState::not_ok(gitops::REVERTED, why);
        self.write_status(ready, status).await
    }

    /// Undoes the remediation's change of its target, except for values that somebody else has changed since.
    pub(super) async fn undo(&self) -> StepResult {
        let (meta, spec) = (&self.remediation.metadata, &self.remediation.spec);
        let status = self.stored_status();
        let approved_plan = spec.approval.as_ref().map(|approval| &approval.plan);
        let is_approved = approved_plan.is_some() && approved_plan == status.plan.as_ref();
        if spec.action.patch.is_none() || status.changed_at.is_none() || !is_approved {
            let why =
                "only a patch that was made can be undone, and the approval must name its plan";
            return Err(StepError::permanent("CannotUndo", why));
        }
        require_approval_policy(&self.context.client, meta).await?;
        let target = self.find_target().await?;
        let Some(object) = self.read_target(&target).await? else {
            let why = format!("{} was deleted or recreated", target.title);
            return Err(StepError::permanent("CannotUndo", why));
        };
        let uid = meta.uid.as_deref().unwrap_or_default();
        let Some(changes) = hidden::unredacted_changes(uid, status.changes, &object) else {
            let why = format!(
                "the annotation {FORMER_VALUES} of {} has the former values of another remediation, or is gone",
                target.title
            );
            return Err(StepError::permanent("CannotUndo", why));
        };
        let undo = plan::plan_undo(&changes, &object);
        // The undo annotates the target with this marker, so that it isn't applied twice.
        let undone_marker = format!("{uid}/undone");
        if plan::applied_mark(&object) != Some(&undone_marker) {
            let patch = plan::with_precondition_and_mark(undo.patch, &object, &undone_marker);
            let dry_run = false;
            let patched = self.remediator.patch(&target, &patch, dry_run).await;
            patched.map_err(|failure| self.classify_failed_write(failure, &target, &object))?;
            info!(remediation = %self.full_name(), target = target.title, "a remediation is undone");
        }
        let why = if undo.conflicts.is_empty() {
            "every value is as it was before".to_owned()
        } else {
            let paths = undo.conflicts.join(", ");
            format!("somebody else has changed these values since, and they stay: {paths}")
        };
        let ready = ConditionState::ok("Undone", why);
        self.write_status(ready, self.ended_status(Phase::Undone))
            .await
    }
}

fn as_expected(title: &str) -> ConditionState {
    ConditionState::ok("AsExpected", format!("{title} is in the desired state"))
}

/// Returns whether a remediation has worked: a deleted target is gone, `verify` is true, or a restart has rolled out.
/// A patch without `verify` always counts. The error says why the result isn't known.
fn has_worked(spec: &ZenAgentRemediationSpec, object: Option<&Value>) -> Result<bool, String> {
    match (object, &spec.verify) {
        (None, _) if spec.action.delete.is_some() => Ok(true),
        (None, _) => Err("it is gone".to_owned()),
        (Some(object), Some(verify)) => {
            let program = verify::compile(verify).map_err(|error| error.to_string())?;
            verify::evaluate(&program, object)
        }
        (Some(object), None) if spec.action.restart.is_some() => Ok(verify::is_rolled_out(object)),
        (Some(_), None) => Ok(spec.action.patch.is_some()),
    }
}
