//! Serves the admin port's routes of the history.

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    middleware,
    response::{IntoResponse, Response},
    routing::post,
};

use crate::{
    Detail, Found, History, KeptEvent, event::to_timestamp, store::Store, without_payloads,
};
use ops::{
    admin::{
        events::ErrorResponse,
        history::{ResendAnswer, ResendRequest, SearchAnswer, SearchRequest, Selection},
        token::{self, Token},
    },
    kube::sessions::Scope,
    recent::Recent,
};

/// Reason why the history doesn't do what was asked, with what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    Invalid(String),
    /// The gateway or the Ingestor has no history.
    NotFound(String),
    /// The same request may work later.
    Unavailable(String),
}

impl From<Refusal> for ErrorResponse {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Invalid(why) => Self(StatusCode::BAD_REQUEST, why),
            Refusal::NotFound(why) => Self(StatusCode::NOT_FOUND, why),
            Refusal::Unavailable(why) => Self(StatusCode::SERVICE_UNAVAILABLE, why),
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        ErrorResponse::from(self).into_response()
    }
}

/// Returns the routes that search the history, send its events again, and erase it. All need `token`. Its alternative,
/// the web page's token, doesn't erase.
pub fn routes(history: Arc<History>, token: Token) -> Router {
    let admin_only = middleware::from_fn_with_state(token.without_alternative(), token::guard);
    Router::new()
        .route("/history/search", post(search))
        .route("/history/resend", post(resend))
        .layer(middleware::from_fn_with_state(token, token::guard))
        .route("/history/erase", post(erase).layer(admin_only))
        .with_state(history)
}

async fn search(
    State(history): State<Arc<History>>,
    Json(request): Json<SearchRequest>,
) -> Result<Json<SearchAnswer>, Refusal> {
    history.answer_search(None, None, &request).await.map(Json)
}

async fn resend(
    State(history): State<Arc<History>>,
    Json(request): Json<ResendRequest>,
) -> Result<Json<ResendAnswer>, Refusal> {
    history.resend(None, &request).await.map(Json)
}

/// Deletes the files that `--keep-removed-history` keeps, and answers with their size in bytes.
async fn erase(State(history): State<Arc<History>>) -> Result<Json<u64>, Refusal> {
    if history.options.max_bytes == 0 {
        return Ok(Json(0));
    }
    // An Ingestor may have been removed, or come back, since the last round.
    if !history.review_now().await {
        return Err(Refusal::Unavailable(
            "the history is busy; try again".to_owned(),
        ));
    }
    let erased = history.with_store(Store::erase_removed).await;
    let erased = erased.unwrap_or_else(|| Err("the gateway is stopping".to_owned()));
    let unavailable =
        |why| Refusal::Unavailable(format!("the removed histories can't be erased: {why}"));
    erased.map(Json).map_err(unavailable)
}

impl History {
    /// Answers a search with what `scope` may see. `None`: with everything. For an Ingestor without a history, it
    /// looks at the `recent` events, if it is given some.
    pub async fn answer_search(
        &self,
        scope: Option<&Scope>,
        recent: Option<&Recent>,
        request: &SearchRequest,
    ) -> Result<SearchAnswer, Refusal> {
        let hides_payloads = scope.is_some_and(|scope| !scope.has_payloads());
        if hides_payloads {
            without_payloads::check(request)?;
        }
        let selection = &request.selection;
        let detail = if selection.ids.is_empty() {
            Detail::Outcome
        } else {
            Detail::Attempts
        };
        let recent = recent
            .filter(|it| it.is_on() && self.find_ingestor(scope, &selection.ingestor).is_err());
        let in_memory =
            recent.and_then(|it| Some((it, self.find_any_ingestor(scope, &selection.ingestor)?)));
        let (events, progress) = if let Some((recent, uid)) = &in_memory {
            self.search_memory((recent, uid), scope, request, detail)
                .await?
        } else {
            let searching = self.search_within(scope, selection, request.cursor, request.limit);
            let Found { events, progress } = searching.await?;
            let deliveries = self.deliveries(&events, detail).await;
            (events.into_iter().zip(deliveries).collect(), progress)
        };
        let (ingestor, gateway) = (&selection.ingestor, &self.options.gateway_name);
        let to_wire = |(event, deliveries): (KeptEvent, _)| {
            event.to_wire(ingestor, gateway, deliveries, request.payloads)
        };
        let mut answer = SearchAnswer {
            events: events.into_iter().map(to_wire).collect(),
            progress,
        };
        if answer.events.is_empty() && answer.progress.next.is_none() {
            answer.progress.refused_requests = self.refused_requests(scope, selection);
        }
        if hides_payloads {
            answer.events.iter_mut().for_each(without_payloads::strip);
        }
        Ok(answer)
    }

    /// Returns what the Ingestor's status says about requests that were refused in the selection's time, or later.
    fn refused_requests(&self, scope: Option<&Scope>, selection: &Selection) -> Vec<String> {
        let ingestor = self.find_any_ingestor(scope, &selection.ingestor);
        let state = ingestor.and_then(|uid| self.gateway.ingestors.facts(&uid));
        let refusals = state.into_iter().flat_map(|state| state.refused_requests);
        refusals
            .filter(|it| selection.since <= Some(to_timestamp(it.last_at)))
            .map(|it| {
                let (count, last_at) = (it.count, to_timestamp(it.last_at));
                format!(
                    "{} ({count} in all, the last at {last_at:.3}): {}",
                    it.reason, it.detail
                )
            })
            .collect()
    }
}
