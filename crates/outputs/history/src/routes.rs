//! Serves the admin port's routes of the history.

use std::sync::Arc;

use axum::{
    Extension, Json, Router,
    extract::State,
    http::StatusCode,
    middleware,
    response::{IntoResponse, Response},
    routing::post,
};

use crate::{History, store::Store};
use admin::{
    audit::{Access, Refs},
    history::{ResendAnswer, ResendRequest, SearchAnswer, SearchRequest},
    token::{self, Token, TokenUser},
};
use ops::admin_port::ErrorResponse;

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
    Extension(user): Extension<TokenUser>,
    Json(request): Json<SearchRequest>,
) -> Result<Json<SearchAnswer>, Refusal> {
    let answer = history.answer_search(None, None, &request).await?;
    // Attempts quote the service's responses, so a search without payloads counts too.
    Access::answered(user.0, "payloads", 200)
        .with_payloads(request.payloads)
        .log(&Refs::of_requests(&answer.events));
    Ok(Json(answer))
}

async fn resend(
    State(history): State<Arc<History>>,
    Extension(user): Extension<TokenUser>,
    Json(request): Json<ResendRequest>,
) -> Result<Json<ResendAnswer>, Refusal> {
    history.resend_as(user.0, None, &request).await.map(Json)
}

/// Deletes the files that `--keep-removed-history` keeps, and answers with their size in bytes.
async fn erase(State(history): State<Arc<History>>) -> Result<Json<u64>, Refusal> {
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
