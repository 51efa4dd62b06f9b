//! Suspends and resumes a Destination, as the commands do.

use axum::{Json, Router, extract::Path, http::StatusCode, routing::post};
use serde::{Deserialize, Serialize};

use crate::{
    answer::{Action, Answer, ApiError},
    caller::{Caller, InNamespace, Kind},
};
use command::user::SUSPEND_ROLE;
use operate::verbs::suspend::set_enabled;

#[derive(Deserialize)]
struct DestinationPath {
    name: String,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Enabled {
    enabled: bool,
}

pub(super) fn routes() -> Router {
    let path = "/api/namespaces/{namespace}/destinations/{name}/enabled";
    Router::new().route(path, post(set))
}

/// `is_enabled` is the Destination's `spec.enabled`. Its status follows only seconds later.
pub(crate) async fn suspend_action(caller: &Caller, namespace: &str, is_enabled: bool) -> Action {
    let refusal = require_right(caller, namespace).await.err();
    Action {
        verb: if is_enabled { "suspend" } else { "resume" },
        unavailable: refusal.map(|it| it.detail),
    }
}

async fn require_right(caller: &Caller, namespace: &str) -> Result<(), ApiError> {
    let role = match caller.kind() {
        Kind::Gateway { .. } => {
            let why = "a gateway's link doesn't change Destinations: use `zen-fabric ui`, or `zen-fabric suspend` and `resume`";
            return Err(ApiError::new(StatusCode::FORBIDDEN, why));
        }
        Kind::Hosted => SUSPEND_ROLE,
        Kind::Kubeconfig | Kind::Dev => "edit",
    };
    let allowed = caller.require(namespace, "patch", "destinations").await;
    allowed.map_err(|mut error| {
        if error.status == StatusCode::FORBIDDEN {
            error.detail = format!(
                "this edits the Destination: ask for the ClusterRole {role} in {namespace}"
            );
        }
        error
    })
}

async fn set(
    InNamespace { caller, namespace }: InNamespace,
    Path(DestinationPath { name }): Path<DestinationPath>,
    Json(wanted): Json<Enabled>,
) -> Result<Answer<Enabled>, ApiError> {
    require_right(&caller, &namespace.name).await?;
    let is_dry_run = false;
    let warnings = set_enabled(&namespace, &name, wanted.enabled, is_dry_run).await?;
    let answer = Answer::new(&caller, wanted);
    Ok(warnings.into_iter().fold(answer, Answer::note))
}
