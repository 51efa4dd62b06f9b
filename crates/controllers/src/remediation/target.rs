//! Plans what a remediation would change in its target, and decides how the remediation continues after the API
//! server has refused a call.

use std::time::Duration;

use kube::{Client, core::ObjectMeta};
use serde_json::Value;

use super::namespace::NamespaceRemediations;
use crate::{conditions::created_at, rights};
use api::{ZenAgentRemediation, remediation::FieldChange};
use ops::kube::{
    failure::Failure,
    fence::{self, Approvals},
};
use remedy::{Refusal, plan, verify};
use resources::target::{ACCOUNT, Found};

/// How long a remediation waits after a failed call to the API server, if no answer says how long.
const DEFAULT_RETRY: Duration = Duration::from_secs(5);

/// How long to wait before planning a remediation again after a conflict: the target has just changed.
const CONFLICT_RETRY: Duration = Duration::from_millis(50);

/// Reason why a step of a remediation can't be made.
#[derive(Debug)]
pub(super) enum StepError {
    /// This step of the remediation, such as the change of its target, will never be possible.
    Permanent(Refusal),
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
}

impl NamespaceRemediations {
    /// Plans the remediation's change of its target, and tests it by a dry run of the API server.
    pub(super) async fn plan_change(
        &self,
        remediation: &ZenAgentRemediation,
    ) -> Result<Plan, StepError> {
        if let Some(Err(error)) = remediation.spec.verify.as_ref().map(verify::compile) {
            let why = format!("spec.verify.expression: {error}");
            return Err(StepError::Permanent(Refusal::new("InvalidExpression", why)));
        }
        let patch = plan::patch(remediation).map_err(StepError::Permanent)?;
        let target_ref = self.find_target(remediation).await?;
        let object = self.read_target(remediation, &target_ref).await?;
        let Some(object) = object else {
            let status = remediation.status.as_ref();
            let is_known = status.is_some_and(|status| status.target_uid.is_some());
            let how = if is_known {
                "is gone, or was made anew"
            } else {
                "doesn't exist"
            };
            let why = format!("{} {how}", target_ref.title);
            return Err(StepError::Permanent(Refusal::new("TargetGone", why)));
        };
        if remediation.spec.action.restart.is_some() {
            plan::check_restartable(&object, &target_ref.title).map_err(StepError::Permanent)?;
        }
        let uid = uid_of(&object);
        let changes = if let Some(patch) = &patch {
            let trial = plan::with_precondition_and_mark(patch.clone(), &object, "");
            let after = self.remediator.patch(&target_ref, &trial, true).await;
            let after = after
                .map_err(|failure| self.classify_failure(failure, remediation, &target_ref))?;
            plan::changes(patch, &object, &after).map_err(StepError::Permanent)?
        } else {
            let tried = self.remediator.delete(&target_ref, uid, true).await;
            tried.map_err(|failure| self.classify_failure(failure, remediation, &target_ref))?;
            Vec::new()
        };
        // Nobody can approve without the policy.
        let approvals = fence::approvals(&self.context.client).await;
        let key = match approvals.map_err(StepError::Transient)? {
            Approvals::CheckedSince { policy, .. } => Some(policy),
            Approvals::Unchecked => None,
        };
        Ok(Plan {
            digest: plan::digest(key.as_deref(), uid, &remediation.spec.action, &changes),
            target_ref,
            object,
            patch,
            changes,
        })
    }

    pub(super) async fn find_target(
        &self,
        remediation: &ZenAgentRemediation,
    ) -> Result<Found, StepError> {
        let target = &remediation.spec.target;
        let target_ref = self
            .remediator
            .find(target)
            .await
            .map_err(StepError::Transient)?;
        target_ref.ok_or_else(|| {
            let why = format!(
                "the API server has no kind {} in {}",
                target.kind, target.api_version
            );
            StepError::Permanent(Refusal::new("KindMissing", why))
        })
    }

    /// Reads the remediation's target; `None`: it is gone, or another object has its name.
    pub(super) async fn read_target(
        &self,
        remediation: &ZenAgentRemediation,
        target_ref: &Found,
    ) -> Result<Option<Value>, StepError> {
        let planned_uid = remediation
            .status
            .as_ref()
            .and_then(|it| it.target_uid.as_deref());
        match self.remediator.read(target_ref).await {
            Ok(object) => Ok(Some(object)
                .filter(|it| planned_uid.is_none_or(|planned_uid| planned_uid == uid_of(it)))),
            Err(failure) if failure.cause.code() == Some(404) => Ok(None),
            Err(failure) => Err(self.classify_failure(failure, remediation, target_ref)),
        }
    }

    /// Returns how the remediation goes on after the API server has refused to read or change its target.
    pub(super) fn classify_failure(
        &self,
        failure: Failure,
        remediation: &ZenAgentRemediation,
        target_ref: &Found,
    ) -> StepError {
        if let Some(refusal) = missing_right(&failure, || {
            self.missing_rights_yaml(&failure, remediation, target_ref)
        }) {
            return StepError::Blocked(refusal);
        }
        match failure.cause.code() {
            Some(400 | 403 | 404 | 405 | 413 | 415 | 422) => {
                StepError::Permanent(Refusal::new("Refused", failure.to_string()))
            }
            _ => StepError::Transient(failure),
        }
    }

    fn missing_rights_yaml(
        &self,
        failure: &Failure,
        remediation: &ZenAgentRemediation,
        target_ref: &Found,
    ) -> String {
        let Found {
            group,
            resource,
            namespace,
            ..
        } = target_ref;
        let verb = failure.verb;
        let own_namespace = &self.namespace;
        let write_verb = if remediation.spec.action.delete.is_some() {
            "delete"
        } else {
            "patch"
        };
        let quoted = if group.is_empty() { "\"\"" } else { group };
        let kind = format!("{resource}.{group}");
        let kind = kind.trim_end_matches('.');
        let rules = format!(
            "  - {{ apiGroups: [{quoted}], resources: [{resource}], verbs: [get, {write_verb}] }}\n"
        );
        let scope = match namespace {
            Some(namespace) => format!("in namespace {namespace}"),
            None => "in the cluster".to_owned(),
        };
        rights::grant_yaml(
            &format!("{verb} {kind} {scope}"),
            (own_namespace, ACCOUNT, self.context.core_account()),
            &format!("{ACCOUNT}-{write_verb}-{kind}"),
            namespace.as_deref(),
            &rules,
        )
    }
}

impl StepError {
    /// Returns how long a remediation waits after a call that may succeed later.
    pub(super) fn retry_delay(failure: &Failure) -> Duration {
        if failure.cause.code() == Some(409) {
            CONFLICT_RETRY
        } else {
            failure.cause.retry_after().unwrap_or(DEFAULT_RETRY)
        }
    }
}

/// Returns the refusal if a call has failed because a right is missing. `grant` returns the YAML that grants it.
pub(super) fn missing_right(failure: &Failure, grant: impl FnOnce() -> String) -> Option<Refusal> {
    let message = failure.cause.to_string();
    // A refusal by an admission policy or a quota has other words.
    if failure.cause.code() != Some(403) || !message.contains(" cannot ") {
        return None;
    }
    let why = if message.contains("cannot impersonate") {
        "the cores may not act as zen-remediator: apply deploy/rbac/remediation.yaml".to_owned()
    } else {
        grant()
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
        Ok(Approvals::CheckedSince { .. }) => Err(StepError::Permanent(Refusal::new(
            "OlderThanPolicy",
            "it was created before the admission policy zen-fabric-approval was in force, so that anybody could approve it: create it again",
        ))),
        Ok(Approvals::Unchecked) => Err(StepError::Blocked(Refusal::new(
            "PolicyMissing",
            "nothing checks who approves: apply deploy/admission/approval.yaml, and create this again ten seconds later",
        ))),
        Err(failure) => Err(StepError::Transient(failure)),
    }
}

/// Returns the UID of an object that was read.
pub(super) fn uid_of(object: &Value) -> &str {
    let uid = object.pointer("/metadata/uid").and_then(Value::as_str);
    uid.unwrap_or_default()
}
