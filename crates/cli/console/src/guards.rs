//! Refuses requests that don't come from the page itself.

use axum::{
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};

use crate::answer::ApiError;
use admin::token::Token;

/// A browser lets another site send this header only after a CORS answer, and the console gives none.
const OWN_HEADER: &str = "zen-console";

pub(crate) async fn require_token(
    State(token): State<Token>,
    request: Request,
    next: Next,
) -> Response {
    if token.authorizes(&request) {
        return next.run(request).await;
    }
    let detail = "the token is missing, or not this server's: open the whole link that `zen-fabric ui`, `zen-fabric dev` or `zen-fabric page` has printed last";
    let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
    (challenge, ApiError::new(StatusCode::UNAUTHORIZED, detail)).into_response()
}

/// Refuses what a form or a script of another site could send, unless it changes nothing.
pub(crate) async fn refuse_foreign_posts(
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if !request.method().is_safe() {
        if !request.headers().contains_key(OWN_HEADER) {
            let detail = "the request lacks the header Zen-Console, so it may come from another site. If it comes from the page, a proxy has removed the header";
            return Err(ApiError::new(StatusCode::FORBIDDEN, detail));
        }
        if !is_json(request.headers()) {
            let detail = "the request must have the Content-Type application/json";
            return Err(ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail));
        }
    }
    Ok(next.run(request).await)
}

pub(crate) fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    let media_type = content_type.and_then(|it| it.to_str().ok()?.split(';').next());
    media_type.is_some_and(|it| it.trim().eq_ignore_ascii_case("application/json"))
}
