//! Writes a decision to `spec.approval`, if the remediation is still the one that the person has seen.

use kube::{Client, Resource as _, ResourceExt as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::plan::{NotAllowed, check_allowed, participle};
use api::{
    ZenAgentRemediation,
    remediation::{Approval, Decision},
};
use command::{cluster, user::own_name};
use ops::kube::{call, failure::Failure as ApiFailure};

/// Number of tries when others write between a read and the patch. A core writes a proposal's status only on a change.
const MAX_TRIES: usize = 4;

/// Identifies what a person has seen of a remediation. A decision holds for that alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownVersion {
    uid: String,
    /// `status.plan`.
    digest: String,
    /// The generation that has brought a decision on which no core has acted yet. Whoever has seen it may overrule it.
    #[serde(default)]
    pending: Option<i64>,
}

/// Reason why a decision isn't recorded.
#[derive(Debug, thiserror::Error)]
pub enum NotRecorded {
    /// Its UID differs.
    #[error(
        "{0} was deleted and created again since it was shown, so nothing is decided: look at the new one"
    )]
    Replaced(String),
    /// Its digest differs.
    #[error(
        "the plan of {0} has changed since it was shown, so nothing is decided: look at the new plan"
    )]
    PlanChanged(String),
    /// Another decision has come first.
    #[error("{} has {} {} meanwhile, and that decision stands", .1.by, participle(.1.decision), .0)]
    Overtaken(String, Approval),
    /// Its phase allows no such decision.
    #[error(transparent)]
    NotAllowed(#[from] NotAllowed),
    /// A request has failed. Unless the API server has refused it, the decision may be recorded.
    #[error(transparent)]
    Api(Box<ApiFailure>),
}

impl From<ApiFailure> for NotRecorded {
    fn from(failure: ApiFailure) -> Self {
        Self::Api(Box::new(failure))
    }
}

impl ShownVersion {
    /// Identifies the remediation as it is now.
    #[must_use]
    pub fn of(remediation: &ZenAgentRemediation) -> Self {
        let status = remediation.status.as_ref();
        Self {
            uid: remediation.uid().unwrap_or_default(),
            digest: status.and_then(|it| it.plan.clone()).unwrap_or_default(),
            pending: pending_decision(remediation).and(remediation.metadata.generation),
        }
    }

    fn check(&self, current: &ZenAgentRemediation, decision: Decision) -> Result<(), NotRecorded> {
        let (now, name) = (Self::of(current), full_name(current));
        if now.uid != self.uid {
            return Err(NotRecorded::Replaced(name));
        }
        check_allowed(&name, current, decision)?;
        if now.digest != self.digest {
            return Err(NotRecorded::PlanChanged(name));
        }
        match pending_decision(current) {
            Some(first) if now.pending != self.pending => {
                Err(NotRecorded::Overtaken(name, first.clone()))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the decision on which no core has acted yet, as when it is new, or lacks a permission.
#[must_use]
pub fn pending_decision(remediation: &ZenAgentRemediation) -> Option<&Approval> {
    let status = remediation.status.as_ref();
    let observed = status.and_then(|status| status.observed_generation);
    let approval = remediation.spec.approval.as_ref();
    approval.filter(|_| observed != remediation.metadata.generation)
}

/// Records a decision in the user's name, and returns the generation that a core must observe to act on it.
pub async fn record(
    client: &Client,
    (namespace, name): (&str, &str),
    seen: &ShownVersion,
    decision: Decision,
) -> Result<Option<i64>, NotRecorded> {
    let approval = Approval {
        decision,
        plan: seen.digest.clone(),
        by: own_name(client).await?,
    };
    let mut tries = 1;
    loop {
        let current: ZenAgentRemediation = call::get(client, Some(namespace), name).await?;
        seen.check(&current, decision)?;
        match write(client, &current, &approval).await {
            Err(failure) if failure.cause.code() == Some(409) && tries < MAX_TRIES => tries += 1,
            written => return Ok(written?),
        }
    }
}

/// Each patch carries the `resourceVersion`, so the API server lets only the first of two decisions through.
async fn write(
    client: &Client,
    current: &ZenAgentRemediation,
    approval: &Approval,
) -> Result<Option<i64>, ApiFailure> {
    let path = ZenAgentRemediation::url_path(&(), current.metadata.namespace.as_deref());
    let patch = async |version: &str, approval: Option<&Approval>| {
        let metadata = json!({ "uid": current.metadata.uid, "resourceVersion": version });
        let patch = json!({ "metadata": metadata, "spec": { "approval": approval } });
        let object = format!("remediation {}", full_name(current));
        let uri = format!("{path}/{}", current.name_any());
        cluster::merge_patch(client, object, uri, &patch).await
    };
    let mut version = current.resource_version().unwrap_or_default();
    // An identical patch wouldn't change the object, so no core would act on it. The old approval is cleared first.
    if current.spec.approval.as_ref() == Some(approval) {
        let cleared = patch(&version, None).await?;
        cluster::text_at(&cleared, "/metadata/resourceVersion").clone_into(&mut version);
    }
    let patched = patch(&version, Some(approval)).await?;
    let generation = patched.pointer("/metadata/generation");
    Ok(generation.and_then(Value::as_i64))
}

fn full_name(remediation: &ZenAgentRemediation) -> String {
    let namespace = remediation.namespace().unwrap_or_default();
    format!("{namespace}/{}", remediation.name_any())
}
