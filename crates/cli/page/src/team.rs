//! Serves the routes by which a team sees, retries, cancels and resends the events of its own namespace (ADR 0026).
//!
//! ```text
//!  path ─▶ scope ─▶ limits ─▶ body ─▶ the namespace's turn ─▶ level ─▶ work ─▶ audit ─▶ answer
//!  400     401      429                                       403
//! ```

mod audit;
mod journals;
mod letters;
mod limits;
mod live;
mod route;
mod traffic;
mod undelivered;

use std::{collections::HashMap, pin::pin, sync::Arc, time::Duration};

use axum::{
    Router,
    body::Bytes,
    extract::{Path, Request, State, rejection::PathRejection},
    http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts},
    middleware,
    response::{IntoResponse as _, Response},
    routing::on,
};
use kube::Client;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

pub use self::journals::journal_routes_for_teams;
use self::{
    audit::Audit,
    limits::{Limits, Permit},
    route::{Call, Done, Route},
};
use crate::traffic::Traffic;
use admin::{
    erasure::{DELETED_UID_QUERY, ERASABLE_QUERY, OutsideCopies, Purging},
    last_refusals::LastRefusals,
    sessions::{self, Scope, Sessions},
    token::{self, Token},
    traffic::FailedAttempts,
};
use api::session::Level;
use base::{condition::Condition, tasks::Tasks, time::Clock};
use history::{History, dead_letters::Events, recent::Recent, tap::Taps};
use ops::admin_port::ErrorResponse;

/// Maximum size of a request's body: ten thousand ids. All requests in flight then hold 32 MiB.
const MAX_BODY_BYTES: usize = 256 << 10;

/// Number of requests that change one journal at a time. Each may hold 29 MiB of events until its commit.
const MAX_CHANGES: usize = 4;

/// Interval at which a change looks whether the store has stalled.
const STALL_POLL: Duration = Duration::from_millis(100);

/// The parts of a gateway that teams may ask.
#[derive(Debug)]
pub struct GatewayParts {
    /// Name of the gateway's Pod, or of this machine.
    pub gateway_name: String,
    pub history: Option<Arc<History>>,
    pub recent: Arc<Recent>,
    pub taps: Arc<Taps>,
    pub failed_attempts: Arc<FailedAttempts>,
    pub last_refusals: Arc<LastRefusals>,
    pub dead_letters: Events,
    pub purging: Arc<dyn Purging>,
    pub outside: Arc<dyn OutsideCopies>,
    /// Cancelled when the gateway accepts no more events, which ends the long polls.
    pub draining: CancellationToken,
    /// Holds unless the journal's store stalls.
    pub is_available: Condition,
    pub clock: Arc<dyn Clock>,
    pub tasks: Tasks,
}

#[derive(Debug)]
pub struct TeamServer {
    parts: GatewayParts,
    traffic: Mutex<Traffic>,
    changes: Semaphore,
    shared: Arc<Shared>,
}

/// The limits of all journals of a gateway together. Each port has its own, so that teams can't keep administrators
/// out.
#[derive(Debug, Default)]
struct Shared {
    teams_port: Arc<Limits>,
    admin_port: Arc<Limits>,
    /// Held while dead letters or waiting events are listed or shown, each of which may have 25 MiB. A change doesn't
    /// take it, since it waits for a commit.
    letter_turn: tokio::sync::Mutex<()>,
}

/// One of the two ports.
struct Port {
    server: Arc<TeamServer>,
    callers: Callers,
    limits: Arc<Limits>,
    audit: Audit,
}

/// How a port knows who asks.
enum Callers {
    Sessions(Arc<Sessions>),
    /// A guard has checked that the request has one of the admin port's two tokens.
    Tokens {
        page_token: Token,
        client: Client,
    },
}

impl TeamServer {
    /// Starts to count the traffic, until the gateway's tasks are stopped.
    #[must_use]
    pub fn start(parts: GatewayParts) -> Arc<Self> {
        Self::start_with(parts, Arc::default())
    }

    /// Starts the server of a further journal of the same gateway, which shares this one's limits.
    #[must_use]
    pub fn start_beside(&self, parts: GatewayParts) -> Arc<Self> {
        Self::start_with(parts, Arc::clone(&self.shared))
    }

    fn start_with(parts: GatewayParts, shared: Arc<Shared>) -> Arc<Self> {
        let server = Arc::new(Self {
            traffic: Mutex::new(Traffic::new(parts.clock.now())),
            changes: Semaphore::new(MAX_CHANGES),
            parts,
            shared,
        });
        server.sample();
        let (sampler, stop) = (Arc::clone(&server), server.parts.tasks.token());
        server.parts.tasks.spawn("page traffic", async move {
            stop.run_until_cancelled(sampler.sample_forever()).await;
        });
        server
    }

    fn history(&self) -> Result<&History, ErrorResponse> {
        let off = || ErrorResponse(StatusCode::NOT_FOUND, history::OFF_MESSAGE.to_owned());
        self.parts.history.as_deref().ok_or_else(off)
    }

    async fn until_stalled(&self) {
        while self.parts.is_available.holds() {
            tokio::time::sleep(STALL_POLL).await;
        }
    }

    /// Returns all that the port for teams serves.
    pub fn teams_routes(self: &Arc<Self>, sessions: Arc<Sessions>) -> Router {
        let unknown = async || {
            let detail = "the port for teams has no such route: if the command is newer than the gateway, upgrade the gateway";
            ErrorResponse(StatusCode::NOT_FOUND, detail.to_owned())
        };
        self.routes(Callers::Sessions(sessions))
            .method_not_allowed_fallback(unknown)
            .fallback(unknown)
            .layer(middleware::map_response(crate::add_security_headers))
    }

    /// Returns the same routes for the admin port, whose tokens have all levels in every namespace.
    pub fn admin_routes(
        self: &Arc<Self>,
        token: Token,
        page_token: Token,
        client: Client,
    ) -> Router {
        let guard = middleware::from_fn_with_state(token.or(&page_token), token::guard);
        let routes = self.routes(Callers::Tokens { page_token, client });
        routes.route_layer(guard)
    }

    fn routes(self: &Arc<Self>, callers: Callers) -> Router {
        let mut router = Router::new();
        for route in Route::ALL {
            let handler = move |port, path, request| answer(route, port, path, request);
            router = router.route(&route.path(), on(route.method(), handler));
        }
        let limits = if callers.use_tokens() {
            &self.shared.admin_port
        } else {
            &self.shared.teams_port
        };
        router.with_state(Arc::new(Port {
            server: Arc::clone(self),
            callers,
            limits: Arc::clone(limits),
            audit: Audit::default(),
        }))
    }
}

impl Callers {
    const fn use_tokens(&self) -> bool {
        matches!(self, Self::Tokens { .. })
    }

    /// Like [`Callers::scope`]. A session is for a namespace that exists, so only tokens reach a deleted one.
    async fn scope_of_request(
        &self,
        namespace: &str,
        head: &Parts,
    ) -> Result<Scope, ErrorResponse> {
        if let Self::Tokens { page_token, .. } = self
            && let Some(uid) = route::parameter(&head.uri, DELETED_UID_QUERY)
        {
            return Ok(Scope::of_deleted(
                namespace,
                uid,
                token_user(page_token, &head.headers),
            ));
        }
        self.scope(namespace, &head.headers).await
    }

    async fn scope(&self, namespace: &str, headers: &HeaderMap) -> Result<Scope, ErrorResponse> {
        let value = |name: &str| {
            headers
                .get(name)
                .map(HeaderValue::as_bytes)
                .unwrap_or_default()
        };
        let (page_token, client) = match self {
            Self::Sessions(sessions) if headers.contains_key(sessions::HEADER) => {
                return sessions.scope(namespace, value(sessions::HEADER)).await;
            }
            Self::Sessions(_) => {
                let detail = "the request has no header Zen-Session: commands such as `zen-fabric get events` send one";
                return Err(ErrorResponse(StatusCode::UNAUTHORIZED, detail.to_owned()));
            }
            Self::Tokens { page_token, client } => (page_token, client),
        };
        let user = token_user(page_token, headers);
        match Scope::read(client, namespace, user, Level::Erase).await {
            Ok(Some(scope)) => Ok(scope),
            Ok(None) => {
                let detail = format!("there is no namespace {namespace}: check --namespace");
                Err(ErrorResponse(StatusCode::NOT_FOUND, detail))
            }
            Err(failure) => {
                let detail = format!("the gateway cannot read the namespace: {failure}");
                Err(ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail))
            }
        }
    }
}

fn token_user(page_token: &Token, headers: &HeaderMap) -> &'static str {
    let sent = headers
        .get(header::AUTHORIZATION)
        .map(HeaderValue::as_bytes);
    if page_token.accepts(sent.unwrap_or_default()) {
        token::PAGE_FILE
    } else {
        token::TOKEN_FILE
    }
}

/// Takes a request through the steps in this module's picture.
async fn answer(
    route: Route,
    State(port): State<Arc<Port>>,
    path: Result<Path<HashMap<String, String>>, PathRejection>,
    request: Request,
) -> Result<Response, ErrorResponse> {
    let Path(path) = path.map_err(|error| bad_request(error.body_text()))?;
    let (namespace, object) = route::parse_path(&path)?;
    let (head, body) = request.into_parts();
    let mut scope = port.callers.scope_of_request(namespace, &head).await?;
    scope.is_for_erasure =
        route.level() == Level::Erase || route::parameter(&head.uri, ERASABLE_QUERY).is_some();
    let permit = port.limits.admit(&scope.namespace_uid)?;
    let body = axum::body::to_bytes(body, MAX_BODY_BYTES).await;
    let body = body.map_err(|error| {
        bad_request(format!(
            "read the request, which may have {MAX_BODY_BYTES} bytes: {error}"
        ))
    })?;
    let turn = if route.takes_turns() {
        Some(permit.turn().await)
    } else {
        None
    };
    let session = head.headers.get(sessions::HEADER);
    let session = session.map(|secret| sessions::name_of(secret.as_bytes()));
    let call = Call {
        route,
        scope,
        session,
        object,
        uri: head.uri,
        body,
    };
    let (sender, receiver) = oneshot::channel();
    let tasks = port.server.parts.tasks.clone();
    // In a task of its own, so that a caller who hangs up escapes neither the audit nor the limits.
    tasks.spawn_contained("team-request", work_on(call, port, (permit, turn), sender));
    receiver.await.unwrap_or_else(|_panicked| {
        let detail = "the gateway has failed on this request: its log says why";
        Err(ErrorResponse(
            StatusCode::INTERNAL_SERVER_ERROR,
            detail.to_owned(),
        ))
    })
}

/// Runs a call, audits it, and sends its answer.
async fn work_on(
    call: Call,
    port: Arc<Port>,
    (mut permit, turn): (Permit, Option<OwnedMutexGuard<()>>),
    sender: oneshot::Sender<Result<Response, ErrorResponse>>,
) {
    let (server, is_change) = (&port.server, call.route.is_change());
    let mut running = pin!(run_if_allowed(&call, &port));
    let audit = |result: &_| port.audit.log(&call, result, server.parts.clock.now());
    let result = tokio::select! {
        biased;
        result = &mut running => result,
        () = server.until_stalled(), if is_change => {
            // The namespace's other requests go on. The audit gets the change once its outcome is known.
            drop(turn);
            drop(sender.send(Err(store_stalls("the change may take effect when the store is back"))));
            return audit(&running.await);
        }
    };
    let result = result.and_then(|done| permit.hold(done.json.len(), call.route).map(|()| done));
    audit(&result);
    drop(turn);
    drop(sender.send(result.map(|done| {
        let json = Bytes::from_owner(permit.attach_to(done.json));
        let content_type = [(header::CONTENT_TYPE, "application/json")];
        (done.status, content_type, json).into_response()
    })));
}

async fn run_if_allowed(call: &Call, port: &Port) -> Result<Done, ErrorResponse> {
    let server = &port.server;
    require_level(call, port)?;
    if !call.route.is_change() {
        return call.run(server).await;
    }
    let _change = tokio::select! {
        biased;
        () = server.until_stalled() => return Err(store_stalls("nothing was changed")),
        change = server.changes.acquire() => change,
    };
    call.run(server).await
}

fn store_stalls(consequence: &str) -> ErrorResponse {
    let detail = format!(
        "the store takes no writes of this journal, so {consequence}: `zen-fabric check` says why"
    );
    ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail)
}

/// Refuses a call for which the caller's level or token isn't enough.
fn require_level(call: &Call, port: &Port) -> Result<(), ErrorResponse> {
    let Call { route, scope, .. } = call;
    let (has, namespace) = (scope.level, &scope.namespace);
    let needs = if scope.is_for_erasure {
        Level::Erase
    } else {
        route.level()
    };
    if has < needs {
        let detail = format!(
            "the EventSession has the level {has}, and this needs {needs}: ask for the ClusterRole zen-fabric-{needs} in {namespace}"
        );
        return Err(ErrorResponse(StatusCode::FORBIDDEN, detail));
    }
    let has_page_token = scope.user == token::PAGE_FILE && port.callers.use_tokens();
    if scope.is_for_erasure && has_page_token {
        let detail = "the web UI's token doesn't erase events: use `zen-fabric erase`";
        return Err(ErrorResponse(StatusCode::FORBIDDEN, detail.to_owned()));
    }
    if *route == Route::Cancel && has_page_token {
        let detail = "the web UI's token doesn't cancel events: use `zen-fabric cancel`";
        return Err(ErrorResponse(StatusCode::FORBIDDEN, detail.to_owned()));
    }
    if *route == Route::Live && has_page_token {
        let detail = "the web UI's token doesn't open live events: use `zen-fabric listen`";
        return Err(ErrorResponse(StatusCode::FORBIDDEN, detail.to_owned()));
    }
    Ok(())
}

fn bad_request(detail: String) -> ErrorResponse {
    ErrorResponse(StatusCode::BAD_REQUEST, detail)
}
