//! Serves the views Observations and Remediations, which only read, and with the user's own kubeconfig (ADR 0079).

mod listing;
mod observations;
mod remediations;
mod row;
mod rules;

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::{Query, State},
    http::StatusCode,
    response::Response,
    routing::get,
};
use kube::Resource;
use serde::Deserialize;
use serde_json::Value;

use self::{
    listing::{ListQuery, Listings},
    observations::ObservationRow,
    remediations::RemediationRow,
    rules::RuleRow,
};
use crate::ui::{Viewer, no_such_namespace};
use api::{Observation, ZenAgentRemediation, names::is_subdomain};
use ops::{
    admin_port::ErrorResponse,
    kube::{
        call::{self, Call},
        failure::Verb,
    },
};

/// Memory for the rows of Observations. It leaves 838 bytes for each of the 100,000 that a cluster holds by default.
const OBSERVATION_BYTES: usize = 80 << 20;
const REMEDIATION_BYTES: usize = 16 << 20;
const RULE_BYTES: usize = 2 << 20;

struct Findings {
    viewer: Arc<Viewer>,
    observations: Listings<ObservationRow>,
    remediations: Listings<RemediationRow>,
    rules: Listings<RuleRow>,
}

#[derive(Deserialize)]
struct ObjectQuery {
    namespace: String,
    name: String,
}

/// Returns the routes, which the caller protects with a token.
pub(crate) fn routes(viewer: Arc<Viewer>) -> Router {
    Router::new()
        .route("/ui/observations", get(list_observations))
        .route("/ui/observation", get(show_observation))
        .route("/ui/remediations", get(list_remediations))
        .route("/ui/remediation", get(show_remediation))
        .route("/ui/rules", get(list_rules))
        .with_state(Arc::new(Findings {
            observations: Listings::new(&viewer, OBSERVATION_BYTES),
            remediations: Listings::new(&viewer, REMEDIATION_BYTES),
            rules: Listings::new(&viewer, RULE_BYTES),
            viewer,
        }))
}

impl Findings {
    /// The kubeconfig may be an administrator's, so the link must reach only the namespaces that the page offers.
    fn require_offered(&self, namespace: &str) -> Result<(), ErrorResponse> {
        let offered = (self.viewer.context)().namespaces;
        if offered.iter().any(|name| name == namespace) {
            Ok(())
        } else {
            Err(no_such_namespace())
        }
    }

    /// Reads one object. `None`: it has been deleted.
    async fn read<K: Resource<DynamicType = ()>>(
        &self,
        ObjectQuery { namespace, name }: ObjectQuery,
    ) -> Result<Option<Value>, ErrorResponse> {
        self.require_offered(&namespace)?;
        if !is_subdomain(&name) {
            let detail = format!("{name:?} is not the name of an object: check the address");
            return Err(ErrorResponse(StatusCode::BAD_REQUEST, detail));
        }
        let object = format!("{} {namespace}/{name}", K::kind(&()));
        let uri = format!("{}/{name}", K::url_path(&(), Some(&namespace)));
        match call::send_for(&self.viewer.client, Call::new(Verb::Get, object, uri)).await {
            Ok(object) => Ok(Some(object)),
            Err(failure) if failure.cause.is_object_missing() => Ok(None),
            Err(failure) => Err(ErrorResponse(StatusCode::BAD_GATEWAY, failure.to_string())),
        }
    }
}

async fn list_observations(
    State(findings): State<Arc<Findings>>,
    Query(list): Query<ListQuery>,
    Query(filter): Query<observations::Filter>,
) -> Result<Response, ErrorResponse> {
    findings.require_offered(&list.namespace)?;
    let select = move |rows: &[ObservationRow]| observations::select(rows, &filter);
    Ok(findings.observations.answer(list, select).await)
}

async fn show_observation(
    State(findings): State<Arc<Findings>>,
    Query(query): Query<ObjectQuery>,
) -> Result<Json<Option<Value>>, ErrorResponse> {
    let object = findings.read::<Observation>(query).await?;
    let details = object.as_ref().map(observations::details).transpose();
    details.map(Json).map_err(|error| {
        let detail = format!("the Observation can't be understood: {error}");
        ErrorResponse(StatusCode::BAD_GATEWAY, detail)
    })
}

async fn list_remediations(
    State(findings): State<Arc<Findings>>,
    Query(list): Query<ListQuery>,
    Query(filter): Query<remediations::Filter>,
) -> Result<Response, ErrorResponse> {
    findings.require_offered(&list.namespace)?;
    let select = move |rows: &[RemediationRow]| remediations::select(rows, &filter);
    Ok(findings.remediations.answer(list, select).await)
}

async fn show_remediation(
    State(findings): State<Arc<Findings>>,
    Query(query): Query<ObjectQuery>,
) -> Result<Json<Option<Value>>, ErrorResponse> {
    let object = findings.read::<ZenAgentRemediation>(query).await?;
    Ok(Json(object.as_ref().map(remediations::details)))
}

async fn list_rules(
    State(findings): State<Arc<Findings>>,
    Query(list): Query<ListQuery>,
) -> Result<Response, ErrorResponse> {
    findings.require_offered(&list.namespace)?;
    Ok(findings.rules.answer(list, rules::select).await)
}

#[cfg(test)]
mod tests;
