//! Lists the routes of all views. None is a public contract.

use std::sync::Arc;

use axum::{
    Extension, Router, extract::DefaultBodyLimit, http::StatusCode, middleware, routing::any,
};

use crate::{
    answer::{self, ApiError},
    caller::Caller,
    files, guards,
};
use admin::token::Token;
use ops::admin_port::loopback;

/// Maximum size of a request's body, as at a gateway's routes for teams.
const MAX_BODY_BYTES: usize = 256 << 10;

/// Returns the routes below `/api`. A guard in front of them must put an `Arc<Caller>` into each request.
pub(crate) fn api() -> Router {
    let views = [
        crate::changes::routes(),
        crate::findings::routes(),
        crate::events::routes(),
        crate::mapping::routes(),
        crate::me::routes(),
        crate::problems::routes(),
        crate::overview::routes(),
        crate::fleet::routes(),
    ];
    let unknown = async || {
        let detail = "the server has no such route: if it was upgraded, reload the page";
        ApiError::new(StatusCode::NOT_FOUND, detail)
    };
    views
        .into_iter()
        .fold(Router::new(), Router::merge)
        .route("/api/{*unknown}", any(unknown))
        .route_layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .route_layer(middleware::from_fn(answer::complete))
        .route_layer(middleware::from_fn(guards::refuse_foreign_posts))
}

/// Returns the whole console for one caller: whoever is on this machine, and has the link's token.
pub(crate) fn behind_token(token: Token, caller: Caller) -> Router {
    api()
        .route_layer(Extension(Arc::new(caller)))
        .route_layer(middleware::from_fn_with_state(token, guards::require_token))
        .merge(files::routes())
        .route_layer(middleware::from_fn(loopback::require_loopback))
        .route_layer(middleware::from_fn(loopback::refuse_dns_rebinding))
        .layer(middleware::map_response(page::add_security_headers))
}
