//! Serves the views Observations and Remediations.
//!
//! ```text
//!  API server ─▶ lists ─▶ listing: a row for each object ─▶ observations, remediations, rules ─▶ paging
//!             ─▶ observation, remediation: all about one object
//!             ◀─ decision
//! ```

mod decision;
mod listing;
mod lists;
mod observation;
mod observations;
mod paging;
mod remediation;
mod remediations;
mod row;
mod rules;

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::{Path, Query},
    http::StatusCode,
    routing::{get, post},
};
use kube::Resource as _;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use self::{
    listing::{Progress, Rows, State},
    lists::Memory,
    observation::ObservationRow,
    remediation::{RemediationRow, Viewer},
    row::Row,
    rules::RuleRow,
};
use crate::{
    answer::{Answer, ApiError},
    caller::{Caller, InNamespace},
};
use api::{Ingestor, names::is_subdomain};
use ops::kube::{
    call::{self, Call},
    failure::{Failure, Verb},
};

/// Pause of a view while its list is read for the first time. The request itself has waited for more rows.
const PAUSE_WHILE_READING: Duration = Duration::from_millis(500);

pub(crate) fn routes() -> Router {
    let in_namespace = Router::new()
        .route("/observations", get(list_observations))
        .route("/search/observations", post(search_observations))
        .route("/observations/{name}", get(show_observation))
        .route("/remediations", get(list_remediations))
        .route("/search/remediations", post(search_remediations))
        .route("/remediations/{name}", get(show_remediation))
        .route("/remediations/{name}/decision", post(decision::decide))
        .route("/rules", get(list_rules));
    Router::new().nest("/api/namespaces/{namespace}", in_namespace)
}

/// What a filter finds in a list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    listing: Progress,
    found: Value,
    /// Whether a namespace without Observations also has no Ingestor that could make any.
    #[serde(skip_serializing_if = "Option::is_none")]
    lacks_ingestors: Option<bool>,
}

#[derive(Deserialize)]
struct Named {
    name: String,
}

impl Named {
    /// The name becomes a part of a URL of the API server.
    fn valid(&self) -> Result<&str, ApiError> {
        let name = &self.name;
        is_subdomain(name).then_some(name.as_str()).ok_or_else(|| {
            let detail = format!("{name:?} is not the name of an object: check the address");
            ApiError::new(StatusCode::BAD_REQUEST, detail)
        })
    }
}

async fn list_observations(
    place: InNamespace,
    Query(filter): Query<observations::Filter>,
) -> Result<Answer<Listed>, ApiError> {
    refuse_text_in_url(&filter.text)?;
    search_observations(place, Json(filter)).await
}

async fn search_observations(
    InNamespace { caller, namespace }: InNamespace,
    Json(filter): Json<observations::Filter>,
) -> Result<Answer<Listed>, ApiError> {
    let select = move |rows: &Rows<ObservationRow>| observations::select(rows.iter(), &filter);
    let mut listed = list(&caller, &namespace.name, select).await?;
    if listed.listing.state == State::Complete && listed.listing.listed == 0 {
        // Whoever may not list Ingestors gets no advice about them.
        let has_any = lists::has_any::<Ingestor>(&caller, &namespace.name).await;
        listed.lacks_ingestors = Some(has_any == Ok(false));
    }
    Ok(answer(&caller, "Observations", listed))
}

async fn show_observation(
    InNamespace { caller, namespace }: InNamespace,
    Path(named): Path<Named>,
) -> Result<Answer<Value>, ApiError> {
    let object: Value = read::<ObservationRow, _>(&caller, &namespace.name, &named).await?;
    let details = observation::details(&object).map_err(|error| {
        let detail = format!("the Observation can't be understood: {error}");
        ApiError::new(StatusCode::BAD_GATEWAY, detail)
    })?;
    Ok(Answer::new(&caller, details))
}

async fn list_remediations(
    place: InNamespace,
    Query(filter): Query<remediations::Filter>,
) -> Result<Answer<Listed>, ApiError> {
    refuse_text_in_url(&filter.text)?;
    search_remediations(place, Json(filter)).await
}

async fn search_remediations(
    InNamespace { caller, namespace }: InNamespace,
    Json(filter): Json<remediations::Filter>,
) -> Result<Answer<Listed>, ApiError> {
    let select = move |rows: &Rows<RemediationRow>| remediations::select(rows.iter(), &filter);
    let listed = list(&caller, &namespace.name, select).await?;
    Ok(answer(&caller, "Remediations", listed))
}

async fn show_remediation(
    InNamespace { caller, namespace }: InNamespace,
    Path(named): Path<Named>,
) -> Result<Answer<Value>, ApiError> {
    let (object, rights) = tokio::join!(
        read::<RemediationRow, _>(&caller, &namespace.name, &named),
        decision::require_rights(&caller, &namespace.name),
    );
    let viewer = Viewer {
        missing_right: rights.err().map(|refusal| refusal.detail),
        command_prefix: caller.command_prefix(),
    };
    let details = remediation::details(&object?, &viewer);
    Ok(Answer::new(&caller, details))
}

async fn list_rules(
    InNamespace { caller, namespace }: InNamespace,
) -> Result<Answer<Listed>, ApiError> {
    let select = |rows: &Rows<RuleRow>| rules::select(rows.iter());
    let listed = list(&caller, &namespace.name, select).await?;
    Ok(answer(&caller, "Rules", listed))
}

/// Proxies log URLs.
fn refuse_text_in_url(text: &str) -> Result<(), ApiError> {
    if text.is_empty() {
        return Ok(());
    }
    let detail = "a search's text must not be in the URL: send it by POST to the route `search`";
    Err(ApiError::new(StatusCode::BAD_REQUEST, detail))
}

/// Returns what `select` finds in a namespace's rows. That runs on a thread of its own, since they may be 100,000.
async fn list<R: Row>(
    caller: &Arc<Caller>,
    namespace: &str,
    select: impl FnOnce(&Rows<R>) -> Value + Send + 'static,
) -> Result<Listed, ApiError> {
    let (rows, listing) = lists::rows::<R>(caller, namespace).await?;
    let selections = Arc::clone(&caller.shared::<Memory>().selections);
    let turn = selections.acquire_owned().await;
    let selecting = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        select(&rows)
    });
    let found = selecting.await.map_err(|error| {
        let detail = format!("select the rows of {namespace}: {error}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, detail)
    })?;
    Ok(Listed {
        listing,
        found,
        lacks_ingestors: None,
    })
}

/// Gives an answer the age of its list, and says what that lacks.
fn answer(caller: &Caller, source: &str, mut listed: Listed) -> Answer<Listed> {
    let problem = listed.listing.problem.take().unwrap_or_default();
    let Progress {
        state,
        listed: count,
        began_at,
        ..
    } = listed.listing;
    let answer = Answer::new(caller, listed).as_of(began_at);
    match state {
        State::Complete => answer,
        State::Reading => answer.poll_after(PAUSE_WHILE_READING),
        State::Stale => answer.missing(
            source,
            format!("these are the rows of an earlier list. {problem}"),
        ),
        State::Incomplete => answer.missing(
            source,
            format!("only the first {count} are listed and counted. {problem}"),
        ),
    }
}

/// Reads one object. A refusal also takes its list from the caller.
async fn read<R: Row, T: DeserializeOwned>(
    caller: &Caller,
    namespace: &str,
    named: &Named,
) -> Result<T, ApiError> {
    let name = named.valid()?;
    let resource = R::Kind::plural(&());
    let object = format!("{} {namespace}/{name}", R::Kind::kind(&()));
    let uri = format!("{}/{name}", R::Kind::url_path(&(), Some(namespace)));
    let reading = async {
        caller.require(namespace, "get", &resource).await?;
        let read = call::send_for(caller.api(), Call::new(Verb::Get, object, uri)).await;
        read.map_err(|failure| refusal(&failure))
    };
    reading.await.inspect_err(|error| {
        if error.status == StatusCode::FORBIDDEN {
            lists::revoke::<R>(caller, namespace);
        }
    })
}

fn refusal(failure: &Failure) -> ApiError {
    if failure.cause.is_object_missing() {
        let detail = format!("the {} doesn't exist any more", failure.object);
        return ApiError::new(StatusCode::NOT_FOUND, detail);
    }
    ApiError::new(ApiError::from(failure.clone()).status, explain(failure))
}

/// Returns a failure's text without the link to its own manual that the TLS library appends.
fn explain(failure: &Failure) -> String {
    let text = failure.to_string();
    let before_link = text.split(": https://docs.rs/").next();
    before_link.unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests;
