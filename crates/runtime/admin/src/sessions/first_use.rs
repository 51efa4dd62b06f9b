//! Checks at a session's first use that the admission policy was in force when the session was created. Without the
//! policy, whoever may create sessions could name any user and any level.

use http::StatusCode;
use kube::{Client, api::ObjectMeta};
use ops::{
    admin_port::ErrorResponse,
    kube::{
        failure::Failure,
        fence::{self, ACTIVATION_DELAY, KINDS},
    },
};
use serde::Deserialize;

use super::{POLICY, Scope, Session, created_at};
use api::session::Level;
use base::Millis;

/// Reason why a session never works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    NoPolicy,
    /// The policy is that of an earlier release, which lets everyone with `payloads` name the level.
    LevelUnchecked,
    OlderThanPolicy,
    OlderThanNamespace,
}

/// A policy or its binding.
#[derive(Deserialize)]
struct PolicyObject {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: PolicySpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PolicySpec {
    policy_name: String,
    validation_actions: Vec<String>,
    validations: Vec<Validation>,
}

#[derive(Deserialize)]
struct Validation {
    expression: String,
}

/// Returns the verdict on a session. Fails if the API server doesn't give what is needed for one.
pub(super) async fn check(
    client: &Client,
    namespace: &str,
    session: &Session,
) -> Result<Result<Scope, Refusal>, Failure> {
    let [policies, bindings] = KINDS.map(fence::collection);
    let (policy, binding, scope) = tokio::try_join!(
        fence::get_optional::<PolicyObject>(client, &policies, POLICY),
        fence::get_optional::<PolicyObject>(client, &bindings, POLICY),
        Scope::read(client, namespace, &session.spec.user, session.spec.level),
    )?;
    let denies = |spec: &PolicySpec| {
        spec.policy_name == POLICY && spec.validation_actions.iter().any(|it| it == "Deny")
    };
    let Some((policy, binding)) = policy.zip(binding.filter(|it| denies(&it.spec))) else {
        return Ok(Err(Refusal::NoPolicy));
    };
    let checks_any_level =
        |it: &Validation| it.expression.contains("subresource(object.spec.level)");
    if session.spec.level > Level::Resend && !policy.spec.validations.iter().any(checks_any_level) {
        return Ok(Err(Refusal::LevelUnchecked));
    }
    let was_in_force = |object: &PolicyObject| {
        let since = changed_at(&object.metadata).map(|at| at.plus(ACTIVATION_DELAY));
        since.is_some_and(|since| since <= session.created_at)
    };
    if !was_in_force(&policy) || !was_in_force(&binding) {
        return Ok(Err(Refusal::OlderThanPolicy));
    }
    let scope = scope.filter(|scope| scope.namespace_created_at <= session.created_at);
    Ok(scope.ok_or(Refusal::OlderThanNamespace))
}

/// Returns when an object was created or, if its spec was edited, last written. A binding may have only warned before.
fn changed_at(metadata: &ObjectMeta) -> Option<Millis> {
    let is_edited = metadata.generation.is_some_and(|generation| generation > 1);
    let writes = metadata.managed_fields.iter().flatten();
    let edits = writes.filter(|write| is_edited && write.subresource.is_none());
    let times = edits.filter_map(|edit| Some(Millis(edit.time.as_ref()?.0.as_millisecond())));
    times.chain(created_at(metadata)).max()
}

impl From<Refusal> for ErrorResponse {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoPolicy => Self(
                StatusCode::SERVICE_UNAVAILABLE,
                format!(
                    "no EventSession is accepted, because the admission policy {POLICY} or its binding with the action Deny is missing: an administrator has to upgrade the chart, or apply deploy/admission/sessions.yaml"
                ),
            ),
            Refusal::LevelUnchecked => Self(
                StatusCode::FORBIDDEN,
                format!(
                    "the admission policy {POLICY} doesn't check the level erase: an administrator has to upgrade the chart, or apply deploy/admission/sessions.yaml"
                ),
            ),
            Refusal::OlderThanPolicy => Self(
                StatusCode::UNAUTHORIZED,
                format!(
                    "the EventSession was created before the admission policy {POLICY} was in force: run the command again in {ACTIVATION_DELAY:?}"
                ),
            ),
            Refusal::OlderThanNamespace => Self(
                StatusCode::UNAUTHORIZED,
                "the EventSession's namespace was deleted: run the command again".to_owned(),
            ),
        }
    }
}
