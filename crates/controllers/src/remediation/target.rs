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
const AGAIN: Duration = Duration::from_secs(5);

/// How long to wait before planning a remediation again after a conflict: the target has just changed.
const CHANGED: Duration = Duration::from_millis(50);

/// Reason why a step of a remediation can't be made.
#[derive(Debug)]
pub(super) enum StepError {
    /// This step of the remediation, such as the change of its target, will never be possible.
    Never(Refusal),
    /// The remediation can't go on before somebody has done something, such as grant a right.
    Needs(Refusal),
    /// A call to the API server has failed. The remediation makes the same step again later.
    Later(Failure),
    /// It isn't known whether the status was written.
    Unwritten(Failure),
}

/// The changes that a remediation would make to the target's current state.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) found: Found,
    pub(super) object: Value,
    /// Merge patch for the target. `None`: the target is to be deleted.
    pub(super) patch: Option<Value>,
    pub(super) changes: Vec<FieldChange>,
    pub(super) digest: String,
}

impl NamespaceRemediations {
    /// Plans the remediation's change of its target, and tests it by a dry run of the API server.
    pub(super) async fn plan(&self, one: &ZenAgentRemediation) -> Result<Plan, StepError> {
        if let Some(Err(error)) = one.spec.verify.as_ref().map(verify::compile) {
            let why = format!("spec.verify.expression: {error}");
            return Err(StepError::Never(Refusal::new("InvalidExpression", why)));
        }
        let patch = plan::patch(one).map_err(StepError::Never)?;
        let found = self.find_target(one).await?;
        let object = self.read_target(one, &found).await?;
        let Some(object) = object else {
            let status = one.status.as_ref();
            let is_known = status.is_some_and(|status| status.target_uid.is_some());
            let how = if is_known {
                "is gone, or was made anew"
            } else {
                "doesn't exist"
            };
            let why = format!("{} {how}", found.title);
            return Err(StepError::Never(Refusal::new("TargetGone", why)));
        };
        if one.spec.action.restart.is_some() {
            plan::check_restartable(&object, &found.title).map_err(StepError::Never)?;
        }
        let uid = uid(&object);
        let changes = if let Some(patch) = &patch {
            let trial = plan::with_precondition_and_mark(patch.clone(), &object, "");
            let after = self.remediator.patch(&found, &trial, true).await;
            let after = after.map_err(|failure| self.classify_failure(failure, one, &found))?;
            plan::changes(patch, &object, &after).map_err(StepError::Never)?
        } else {
            let tried = self.remediator.delete(&found, uid, true).await;
            tried.map_err(|failure| self.classify_failure(failure, one, &found))?;
            Vec::new()
        };
        // Nobody can approve without the policy.
        let approvals = fence::approvals(&self.context.client).await;
        let key = match approvals.map_err(StepError::Later)? {
            Approvals::CheckedSince { policy, .. } => Some(policy),
            Approvals::Unchecked => None,
        };
        Ok(Plan {
            digest: plan::digest(key.as_deref(), uid, &one.spec.action, &changes),
            found,
            object,
            patch,
            changes,
        })
    }

    pub(super) async fn find_target(&self, one: &ZenAgentRemediation) -> Result<Found, StepError> {
        let target = &one.spec.target;
        let found = self
            .remediator
            .find(target)
            .await
            .map_err(StepError::Later)?;
        found.ok_or_else(|| {
            let why = format!(
                "the API server has no kind {} in {}",
                target.kind, target.api_version
            );
            StepError::Never(Refusal::new("KindMissing", why))
        })
    }

    /// Reads the remediation's target; `None`: it is gone, or another object has its name.
    pub(super) async fn read_target(
        &self,
        one: &ZenAgentRemediation,
        found: &Found,
    ) -> Result<Option<Value>, StepError> {
        let known = one.status.as_ref().and_then(|it| it.target_uid.as_deref());
        match self.remediator.read(found).await {
            Ok(object) => Ok(Some(object).filter(|it| known.is_none_or(|known| known == uid(it)))),
            Err(failure) if failure.cause.code() == Some(404) => Ok(None),
            Err(failure) => Err(self.classify_failure(failure, one, found)),
        }
    }

    /// Returns how the remediation goes on after the API server has refused to read or change its target.
    pub(super) fn classify_failure(
        &self,
        failure: Failure,
        one: &ZenAgentRemediation,
        found: &Found,
    ) -> StepError {
        if let Some(refusal) =
            missing_right(&failure, || self.missing_rights_yaml(&failure, one, found))
        {
            return StepError::Needs(refusal);
        }
        match failure.cause.code() {
            Some(400 | 403 | 404 | 405 | 413 | 415 | 422) => {
                StepError::Never(Refusal::new("Refused", failure.to_string()))
            }
            _ => StepError::Later(failure),
        }
    }

    fn missing_rights_yaml(
        &self,
        failure: &Failure,
        one: &ZenAgentRemediation,
        found: &Found,
    ) -> String {
        let Found {
            group,
            resource,
            namespace,
            ..
        } = found;
        let verb = failure.verb;
        let home = &self.namespace;
        let needed = if one.spec.action.delete.is_some() {
            "delete"
        } else {
            "patch"
        };
        let quoted = if group.is_empty() { "\"\"" } else { group };
        let kind = format!("{resource}.{group}");
        let kind = kind.trim_end_matches('.');
        let rules = format!(
            "  - {{ apiGroups: [{quoted}], resources: [{resource}], verbs: [get, {needed}] }}\n"
        );
        let place = match namespace {
            Some(namespace) => format!("in namespace {namespace}"),
            None => "in the cluster".to_owned(),
        };
        rights::grant_yaml(
            &format!("{verb} {kind} {place}"),
            (home, ACCOUNT, self.context.core_account()),
            &format!("{ACCOUNT}-{needed}-{kind}"),
            namespace.as_deref(),
            &rules,
        )
    }
}

impl StepError {
    /// Returns how long a remediation waits after a call that may succeed later.
    pub(super) fn retry_delay(failure: &Failure) -> Duration {
        if failure.cause.code() == Some(409) {
            CHANGED
        } else {
            failure.cause.retry_after().unwrap_or(AGAIN)
        }
    }
}

/// Returns the refusal if a call has failed because a right is missing. `grant` returns the YAML that grants it.
pub(super) fn missing_right(failure: &Failure, grant: impl FnOnce() -> String) -> Option<Refusal> {
    let words = failure.cause.to_string();
    // A refusal by an admission policy or a quota has other words.
    if failure.cause.code() != Some(403) || !words.contains(" cannot ") {
        return None;
    }
    let why = if words.contains("cannot impersonate") {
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
    let made = created_at(meta);
    match fence::approvals(client).await {
        Ok(Approvals::CheckedSince { since, .. }) if made >= since => Ok(()),
        Ok(Approvals::CheckedSince { .. }) => Err(StepError::Never(Refusal::new(
            "OlderThanPolicy",
            "it was created before the admission policy zen-fabric-approval was in force, so that anybody could approve it: create it again",
        ))),
        Ok(Approvals::Unchecked) => Err(StepError::Needs(Refusal::new(
            "PolicyMissing",
            "nothing checks who approves: apply deploy/admission/approval.yaml, and create this again ten seconds later",
        ))),
        Err(failure) => Err(StepError::Later(failure)),
    }
}

/// Returns the UID of an object that was read.
pub(super) fn uid(object: &Value) -> &str {
    let uid = object.pointer("/metadata/uid").and_then(Value::as_str);
    uid.unwrap_or_default()
}
