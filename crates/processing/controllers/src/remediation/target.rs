//! Plans what a remediation would change in its target, and decides how it continues after a refused call.

use std::time::Duration;

use kube::{Client, core::ObjectMeta};
use serde_json::Value;

use super::namespace::StepRunner;
use crate::{Context, conditions::created_at, rights};
use api::remediation::{Action, FieldChange};
use ops::kube::{
    failure::{Cause, Failure, admission_text},
    fence::{self, Approvals},
};
use remedy::{Refusal, cause::TARGET_GONE, hidden, plan, verify};
use resources::target::{ACCOUNT, Found};

/// How long a remediation waits after a failed call to the API server, if no answer says how long.
const DEFAULT_RETRY: Duration = Duration::from_secs(5);

/// How long to wait before planning a remediation again after a conflict: the target has just changed.
const CONFLICT_RETRY: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) enum StepError {
    /// The step will never be possible.
    Permanent(Refusal),
    /// The cause for which a rule has made the remediation no longer holds.
    Withdrawn(Refusal),
    /// The remediation can't go on before somebody has done something, such as grant a right.
    Blocked(Refusal),
    /// A call to the API server has failed. The remediation makes the same step again later.
    Transient(Failure),
    /// It isn't known whether the status was written.
    StatusWrite(Failure),
}

/// The changes that a remediation would make to the target's current state.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) target_ref: Found,
    pub(super) object: Value,
    /// Merge patch for the target. `None`: the target is to be deleted.
    pub(super) patch: Option<Value>,
    pub(super) changes: Vec<FieldChange>,
    pub(super) digest: String,
    /// Why a rule's cause may be about an earlier object of this name. Only a person can then approve the change.
    pub(super) doubt: Option<String>,
}

impl StepRunner<'_> {
    /// Computes by a dry run what the remediation would change, and the plan's digest, which an approval must name.
    /// Each step before the change does so, and thereby asks whether a rule's cause still holds.
    pub(super) async fn plan_change(&self) -> Result<Plan, StepError> {
        let spec = &self.remediation.spec;
        if let Some(Err(error)) = spec.verify.as_ref().map(verify::compile) {
            let why = format!("spec.verify.expression: {error}");
            return Err(StepError::permanent("InvalidExpression", why));
        }
        let patch = plan::patch(self.remediation).map_err(StepError::Permanent)?;
        let target_ref = self.find_target().await?;
        let (object, doubt) = self.read_target_of_cause(&target_ref, None).await?;
        let Some(object) = object else {
            let why = match self.stored_status().target_uid {
                Some(_) => format!("{} was deleted or recreated", target_ref.title),
                None => format!("{} doesn't exist", target_ref.title),
            };
            return Err(StepError::permanent(TARGET_GONE, why));
        };
        if spec.action.restart.is_some() {
            plan::check_restartable(&object, &target_ref.title).map_err(StepError::Permanent)?;
        }
        let changes = self.dry_run(&target_ref, &object, patch.as_ref()).await?;
        // The digest's secret key is the UID of the admission policy. Without that policy, nobody can approve.
        let approvals = fence::approvals(&self.context.client).await;
        let digest_key = match approvals.map_err(StepError::Transient)? {
            Approvals::CheckedSince {
                policy: policy_uid, ..
            } => Some(policy_uid),
            Approvals::Unchecked => None,
        };
        Ok(Plan {
            digest: plan::digest(
                digest_key.as_deref(),
                uid_of(&object),
                &spec.action,
                &changes,
            ),
            target_ref,
            object,
            patch,
            changes,
            doubt,
        })
    }

    /// Makes a server-side dry run of the patch, or of the deletion if there is no patch. Returns the changed values.
    /// `target` is the object's API address, as discovery has found it.
    async fn dry_run(
        &self,
        target: &Found,
        object: &Value,
        patch: Option<&Value>,
    ) -> Result<Vec<FieldChange>, StepError> {
        let dry_run = true;
        let uid = uid_of(object);
        let classify = |failure| self.classify_failed_write(failure, target, object);
        let Some(patch) = patch else {
            let deleted = self.remediator.delete(target, uid, dry_run).await;
            return deleted.map(|()| Vec::new()).map_err(classify);
        };
        // The real patch has an annotation that marks it as applied. The dry run leaves its value empty.
        let trial = plan::with_precondition_and_mark(patch.clone(), object, "");
        let patched = self.remediator.patch(target, &trial, dry_run).await;
        plan::changes(patch, object, &patched.map_err(classify)?).map_err(StepError::Permanent)
    }

    /// Looks up the target's kind in the API server's discovery, which gives the target's URL.
    pub(super) async fn find_target(&self) -> Result<Found, StepError> {
        let target = &self.remediation.spec.target;
        let found = self.remediator.find(target).await;
        found.map_err(StepError::Transient)?.ok_or_else(|| {
            let (kind, version) = (&target.kind, &target.api_version);
            let why = format!("the API server has no kind {kind} in {version}");
            StepError::permanent("KindMissing", why)
        })
    }

    /// Reads the remediation's target; `None`: it is gone, or another object has its name.
    pub(super) async fn read_target(&self, target: &Found) -> Result<Option<Value>, StepError> {
        let planned_uid = self.stored_status().target_uid;
        let object = self.read_by_name(target).await?;
        Ok(object.filter(|it| planned_uid.is_none_or(|uid| uid == uid_of(it))))
    }

    /// Reads the object that has the target's name now, whatever its UID is.
    pub(super) async fn read_by_name(&self, target: &Found) -> Result<Option<Value>, StepError> {
        match self.remediator.read(target).await {
            Ok(object) => Ok(Some(object)),
            Err(failure) if failure.cause.is_object_missing() => Ok(None),
            Err(failure) => Err(self.classify_failure(failure, target)),
        }
    }

    /// Classifies a failed write of `object`, whose variables' values an admission webhook may quote.
    pub(super) fn classify_failed_write(
        &self,
        failure: Failure,
        target: &Found,
        object: &Value,
    ) -> StepError {
        self.classify_failure(without_env_values(failure, object), target)
    }

    /// Classifies a failed API call on the `target` (its API address). A missing RBAC permission blocks the step.
    fn classify_failure(&self, failure: Failure, target: &Found) -> StepError {
        if let Some(refusal) = rbac_refusal(&failure, || self.grant_yaml(&failure, target)) {
            return StepError::Blocked(refusal);
        }
        match failure.cause.code() {
            _ if failure.cause.may_be_from_start() => StepError::Transient(failure),
            Some(400 | 403 | 404 | 405 | 413 | 415 | 422) => {
                StepError::permanent("Refused", failure.to_string())
            }
            _ => StepError::Transient(failure),
        }
    }

    /// Returns the RBAC YAML that lets the namespace's service account `ACCOUNT` read and change the `target`.
    fn grant_yaml(&self, failure: &Failure, target: &Found) -> String {
        let verb = write_verb(&self.remediation.spec.action);
        change_grant_yaml(
            self.context,
            self.namespace,
            target,
            (&failure.verb.to_string(), verb),
        )
    }
}

pub(super) const fn write_verb(action: &Action) -> &'static str {
    if action.delete.is_some() {
        "delete"
    } else {
        "patch"
    }
}

/// Returns the RBAC YAML that lets a namespace's `ACCOUNT` read and change objects like `target`. Without a namespace,
/// it stands for those of the whole cluster.
pub(super) fn change_grant_yaml(
    context: &Context,
    own_namespace: &str,
    target: &Found,
    (denied_verb, write_verb): (&str, &str),
) -> String {
    let (group, resource) = (&target.group, &target.resource);
    let kind = format!("{resource}.{group}");
    let kind = kind.trim_end_matches('.');
    let scope = match &target.namespace {
        Some(namespace) => format!("in namespace {namespace}"),
        None => "in the cluster".to_owned(),
    };
    rights::grant_yaml(
        &format!("{denied_verb} {kind} {scope}"),
        (own_namespace, ACCOUNT, context.core_account()),
        &format!("{ACCOUNT}-{write_verb}-{kind}"),
        target.namespace.as_deref(),
        &rights::rule_yaml(group, resource, &format!("get, {write_verb}")),
    )
}

impl StepError {
    pub(super) fn permanent(reason: &'static str, message: impl Into<String>) -> Self {
        Self::Permanent(Refusal::new(reason, message))
    }

    pub(super) fn into_message(self) -> String {
        match self {
            Self::Permanent(it) | Self::Withdrawn(it) | Self::Blocked(it) => it.message,
            Self::Transient(failure) | Self::StatusWrite(failure) => failure.to_string(),
        }
    }
}

/// Returns how long to wait after a call that may succeed later.
pub(super) fn retry_delay(failure: &Failure) -> Duration {
    if failure.cause.code() == Some(409) {
        CONFLICT_RETRY
    } else {
        failure.cause.retry_after().unwrap_or(DEFAULT_RETRY)
    }
}

/// Redacts the values of the environment variables of `object` in what an admission webhook or policy says about it.
pub(super) fn without_env_values(mut failure: Failure, object: &Value) -> Failure {
    if let Cause::Refused { message, .. } = &mut failure.cause
        && let Some(text) = admission_text(message)
        && let Some(start) = message.strip_suffix(text)
    {
        *message = format!("{start}{}", hidden::redact_env_values(text, object));
    }
    failure
}

/// Returns a refusal with instructions if RBAC has denied a call. `grant_yaml` builds the YAML that permits the call.
pub(super) fn rbac_refusal(
    failure: &Failure,
    grant_yaml: impl FnOnce() -> String,
) -> Option<Refusal> {
    let message = failure.cause.to_string();
    // Admission policies and quotas answer 403, too, but only RBAC says "User … cannot …".
    let is_from_rbac = message.contains(" cannot ") && admission_text(&message).is_none();
    if failure.cause.code() != Some(403) || !is_from_rbac {
        return None;
    }
    let why = if message.contains("cannot impersonate") {
        "the cores may not act as zen-remediator: apply deploy/rbac/remediation.yaml".to_owned()
    } else {
        grant_yaml()
    };
    Some(Refusal::new("Forbidden", why))
}

/// Fails unless an admission policy checks who approves a remediation, and was in force when the object was created.
pub(super) async fn require_approval_policy(
    client: &Client,
    meta: &ObjectMeta,
) -> Result<(), StepError> {
    let created = created_at(meta);
    match fence::approvals(client).await {
        Ok(Approvals::CheckedSince { since, .. }) if created >= since => Ok(()),
        Ok(Approvals::CheckedSince { .. }) => Err(StepError::permanent(
            "OlderThanPolicy",
            "it was created before the admission policy zen-fabric-approval was in force, so that anybody could approve it: create it again",
        )),
        Ok(Approvals::Unchecked) => Err(StepError::Blocked(Refusal::new(
            "PolicyMissing",
            "nothing checks who approves: apply deploy/admission/approval.yaml, and create this again ten seconds later",
        ))),
        Err(failure) => Err(StepError::Transient(failure)),
    }
}

pub(super) fn uid_of(object: &Value) -> &str {
    let uid = object.pointer("/metadata/uid").and_then(Value::as_str);
    uid.unwrap_or_default()
}
