//! Serves the page for `zen-fabric ui`, and passes its requests on to the gateways.
//!
//! It is no general proxy, because the kubeconfig behind it may be an administrator's: it knows only the routes for
//! teams, the namespaces of its start, the fleet's Pods, and `spec.enabled` of Destinations.
//! Each URL is built from the parsed parts, and no header is passed on.

use std::{collections::HashMap, io, net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Path, Query, State},
    http::{Method, StatusCode, header},
    middleware,
    response::{IntoResponse as _, Response},
    routing::{on, post},
};
use futures::future::BoxFuture;
use tokio::net::TcpListener;

use crate::{
    team::{
        MAX_BODY_BYTES,
        route::{Object, Route, parse_path},
    },
    ui::{Viewer, no_such_namespace},
};
use admin::token::{self, Token};
use ops::{
    admin_port::{ErrorResponse, loopback},
    kube::call::percent,
};

/// The parameters of `traffic` and `letters`.
const PARAMETERS: [&str; 3] = ["range", "limit", "after"];

/// Reaches the gateways with the user's rights.
pub trait Gateways: Send + Sync + 'static {
    /// Sends a request, and returns the answer or why there is none. `None`: no gateway has this name.
    fn exchange(
        &self,
        namespace: &str,
        gateway: &str,
        method: Method,
        path: String,
        json: String,
    ) -> Option<BoxFuture<'_, Result<(StatusCode, Bytes), String>>>;

    /// Sets `spec.enabled` of a Destination, and returns warnings.
    fn set_enabled(&self, change: EnabledChange) -> BoxFuture<'_, Result<Vec<String>, String>>;
}

/// The body of `POST /ui/enabled`.
#[derive(Debug, serde::Deserialize)]
pub struct EnabledChange {
    pub namespace: String,
    pub destination: String,
    pub enabled: bool,
}

struct Proxy {
    gateways: Arc<dyn Gateways>,
    namespaces: Vec<String>,
}

/// Serves the page to the browsers that have `token`. It ends only with an error.
pub async fn serve(
    listener: TcpListener,
    token: Token,
    viewer: Viewer,
    gateways: Arc<dyn Gateways>,
) -> io::Result<()> {
    let mut proxied = Router::new();
    // The page erases nothing, and `ui` may have the admin token.
    for route in Route::ALL
        .into_iter()
        .filter(|it| it.level() < api::session::Level::Erase)
    {
        let path = format!("/gateways/{{gateway}}{}", route.path());
        let handler = move |proxy, method, path, query, json| {
            pass_on((route, method), proxy, path, query, json)
        };
        proxied = proxied.route(&path, on(route.method(), handler));
    }
    let namespaces = viewer.namespaces.clone().unwrap_or_default();
    let router = proxied
        .route("/ui/enabled", post(set_enabled))
        .with_state(Arc::new(Proxy {
            gateways,
            namespaces,
        }))
        .merge(viewer.routes())
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::from_fn_with_state(token, token::guard))
        .merge(crate::static_files())
        .layer(middleware::from_fn(loopback::refuse_dns_rebinding))
        .layer(middleware::map_response(crate::add_security_headers));
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    axum::serve(listener, service).await
}

async fn set_enabled(
    State(proxy): State<Arc<Proxy>>,
    Json(change): Json<EnabledChange>,
) -> Result<Json<Vec<String>>, ErrorResponse> {
    if !proxy.namespaces.contains(&change.namespace) {
        return Err(no_such_namespace());
    }
    let warnings = proxy.gateways.set_enabled(change).await;
    warnings
        .map(Json)
        .map_err(|why| ErrorResponse(StatusCode::BAD_GATEWAY, why))
}

async fn pass_on(
    (route, method): (Route, Method),
    State(proxy): State<Arc<Proxy>>,
    Path(path): Path<HashMap<String, String>>,
    Query(query): Query<HashMap<String, String>>,
    json: String,
) -> Result<Response, ErrorResponse> {
    let (namespace, object) = parse_path(&path)?;
    if !proxy.namespaces.iter().any(|own| own == namespace) {
        return Err(no_such_namespace());
    }
    let object = match object {
        Object::Namespace => String::new(),
        Object::Ingestor(name) => format!("ingestors/{name}/"),
        Object::Letter(name) => format!("letters/{name}/"),
    };
    let parameters = PARAMETERS.iter().filter_map(|name| {
        let value: String = query.get(*name)?.bytes().map(percent).collect();
        Some(format!("{name}={value}"))
    });
    let query = parameters.collect::<Vec<_>>().join("&");
    let upstream = format!(
        "/v1/namespaces/{namespace}/{object}{}?{query}",
        route.name()
    );
    let gateway = path.get("gateway").map(String::as_str).unwrap_or_default();
    let exchange = proxy
        .gateways
        .exchange(namespace, gateway, method, upstream, json);
    let exchange = exchange.ok_or_else(|| {
        ErrorResponse(
            StatusCode::NOT_FOUND,
            "the fleet has no such gateway".to_owned(),
        )
    })?;
    let (status, body) = match exchange.await {
        // The browser would take it for a refusal of its own token.
        Ok((StatusCode::UNAUTHORIZED, body)) => (StatusCode::BAD_GATEWAY, body),
        Ok(answer) => answer,
        Err(why) => return Err(ErrorResponse(StatusCode::BAD_GATEWAY, why)),
    };
    Ok((status, [(header::CONTENT_TYPE, "application/json")], body).into_response())
}
