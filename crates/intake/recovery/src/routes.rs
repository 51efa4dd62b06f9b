//! Lets an administrator's command drive a recovery on the admin port: with the token, or by an announcement.
//!
//! The API server's proxy can't carry the token. So a command shows that it may write the fleet's `ConfigMap`s.

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, State},
    http::StatusCode,
    middleware,
    routing::post,
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;

use crate::Recovery;
use admin::{
    recovery::{ANNOUNCED_PATH, PATH, Progress, Request, config_map_name},
    token::{self, Token},
};
use ops::{admin_port::loopback, kube::call};

/// Room for a request with some hundred selectors.
const MAX_REQUEST_BYTES: usize = 64 << 10;

/// Plain text, which the client of an API server shows as it is.
type Refusal = (StatusCode, String);

/// Reads the `ConfigMap` in which commands announce their requests.
pub struct Announcements {
    client: Client,
    namespace: String,
    name: String,
    /// The request that was last found there.
    approved: parking_lot::Mutex<Option<Request>>,
    /// Keeps strangers' requests to one read at a time.
    read_turn: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Announcements {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Announcements").finish_non_exhaustive()
    }
}

impl Announcements {
    #[must_use]
    pub fn new(client: Client, namespace: &str, fleet: &str) -> Self {
        Self {
            client,
            namespace: namespace.to_owned(),
            name: config_map_name(fleet),
            approved: parking_lot::Mutex::default(),
            read_turn: tokio::sync::Mutex::default(),
        }
    }

    async fn check(&self, request: &Request) -> Result<(), Refusal> {
        if self.approved.lock().as_ref() == Some(request) {
            return Ok(());
        }
        let _turn = self.read_turn.lock().await;
        let data = match call::get::<ConfigMap>(&self.client, Some(&self.namespace), &self.name)
            .await
        {
            Ok(found) => found.data.unwrap_or_default(),
            Err(failure) if failure.cause.is_object_missing() => [].into(),
            Err(failure) => {
                let why = format!(
                    "{failure}. Its Role needs `get` on that ConfigMap, as in deploy/rbac/gateway.yaml"
                );
                return Err((StatusCode::FAILED_DEPENDENCY, why));
            }
        };
        let (key, digest) = request.announcement();
        if data.get(&key) != Some(&digest) {
            let (namespace, name) = (&self.namespace, &self.name);
            let why = format!("the ConfigMap {namespace}/{name} doesn't announce this request");
            return Err((StatusCode::CONFLICT, why));
        }
        *self.approved.lock() = Some(request.clone());
        Ok(())
    }
}

impl Recovery {
    pub fn routes(self: &Arc<Self>, token: Token, announcements: Announcements) -> Router {
        let with_token = Router::new()
            .route(PATH, post(answer))
            .route_layer(middleware::from_fn_with_state(token, token::guard))
            .with_state(Arc::clone(self));
        let announced = Router::new()
            .route(ANNOUNCED_PATH, post(answer_if_announced))
            .route_layer(middleware::from_fn(loopback::refuse_dns_rebinding))
            .with_state((Arc::clone(self), Arc::new(announcements)));
        let routes = with_token.merge(announced);
        routes.route_layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES))
    }
}

async fn answer(
    State(recovery): State<Arc<Recovery>>,
    Json(request): Json<Request>,
) -> Json<Progress> {
    Json(recovery.answer(request))
}

async fn answer_if_announced(
    State((recovery, announcements)): State<(Arc<Recovery>, Arc<Announcements>)>,
    Json(request): Json<Request>,
) -> Result<Json<Progress>, Refusal> {
    announcements.check(&request).await?;
    Ok(Json(recovery.answer(request)))
}
