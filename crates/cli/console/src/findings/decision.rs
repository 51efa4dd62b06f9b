//! Records a person's decision about a remediation, with the code of `zen-fabric approve`.

use std::time::Duration;

use axum::{Json, extract::Path, http::StatusCode};
use serde::{Deserialize, Serialize};
use tracing::info;

use super::{Named, explain, lists, refusal, remediation::RemediationRow};
use crate::{
    answer::{Answer, ApiError},
    caller::{Caller, InNamespace},
};
use api::remediation::Decision;
use operate::approve::{
    outcome::{Outcome, await_outcome},
    record::{NotRecorded, ShownVersion, record},
};
use ops::kube::failure::Verb;

/// It leaves room within the 10 s after which `dev` ends a request. The page follows the remediation anyway.
const WAIT_FOR_OUTCOME: Duration = Duration::from_secs(4);

#[derive(Deserialize)]
pub(super) struct Request {
    decision: Decision,
    #[serde(flatten)]
    seen: ShownVersion,
}

#[derive(Serialize)]
pub(super) struct Decided {
    outcome: Outcome,
}

/// Checks the two verbs that a decision needs. The API server and its policy check them again.
pub(super) async fn require_rights(caller: &Caller, namespace: &str) -> Result<(), ApiError> {
    let require = |verb| caller.require(namespace, verb, "zenagentremediations");
    let (approve, patch) = tokio::join!(require("approve"), require("patch"));
    approve.and(patch)
}

pub(super) async fn decide(
    InNamespace { caller, namespace }: InNamespace,
    Path(named): Path<Named>,
    Json(Request { decision, seen }): Json<Request>,
) -> Result<Answer<Decided>, ApiError> {
    let (namespace, name) = (namespace.name.as_str(), named.valid()?);
    require_rights(&caller, namespace).await?;
    let recorded = record(caller.api(), (namespace, name), &seen, decision).await;
    let generation = recorded.map_err(|why| not_recorded(&caller, namespace, why))?;
    info!(
        by = caller.name(),
        namespace,
        name,
        ?decision,
        "a remediation is decided"
    );
    let outcome = await_outcome(
        caller.api(),
        (namespace, name),
        decision,
        generation,
        WAIT_FOR_OUTCOME,
    )
    .await;
    let outcome = outcome.unwrap_or_else(|failure| {
        let why = explain(&failure);
        Outcome::Continues(format!(
            "The decision is recorded, but its outcome is unknown: {why}"
        ))
    });
    lists::outdate::<RemediationRow>(&caller, namespace);
    Ok(Answer::new(&caller, Decided { outcome }))
}

fn not_recorded(caller: &Caller, namespace: &str, why: NotRecorded) -> ApiError {
    let NotRecorded::Api(failure) = why else {
        return ApiError::new(StatusCode::CONFLICT, why.to_string());
    };
    let mut error = refusal(&failure);
    match failure.cause.code() {
        Some(403) => caller.forget_rights(namespace),
        Some(..500) => {}
        Some(_) | None if failure.verb == Verb::Patch => error
            .detail
            .push_str(". The decision may be recorded all the same: look at the remediation"),
        Some(_) | None => error.detail.push_str(". Nothing is decided"),
    }
    error
}
