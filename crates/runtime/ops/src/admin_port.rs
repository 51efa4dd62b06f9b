//! Serves the admin port: probes and metrics, and the routes that other crates attach.
//!
//! ```text
//!  /livez /readyz /metrics …    anyone who reaches the port
//!  /tallies /events /history …  loopback only, with the token from the data directory; 503 until
//!                               the journal is open
//! ```
//!
//! The token travels in plain HTTP, so guarded routes answer only on loopback. In a cluster: `kubectl port-forward`.

mod connections;
pub mod loopback;
mod problem;
pub mod teams;

use std::{
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{ConnectInfo, State},
    http::{Request, StatusCode, header},
    middleware,
    response::{IntoResponse, Response},
    routing::get,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use prometheus::Registry;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use tracing::{debug, warn};

pub use self::problem::{ErrorResponse, Problem};

use self::connections::{Connection, Connections};
use super::{metrics, ready::Readiness};
use base::tasks::Tasks;

/// Maximum connections to the admin port: 4 MiB at 16 KiB of buffers each. Probes, Prometheus and people need fewer.
const MAX_CONNECTIONS: usize = 256;

/// Maximum size of a request's header on the admin port; also the size of a connection's buffer.
const MAX_HEADER: usize = 16 << 10;

/// Number of `/metrics` requests that are answered at once. Others wait, so that they never hold up a kubelet probe.
const MAX_CONCURRENT_SCRAPES: usize = 1;

/// Time limit from the first byte of a request's header to its last.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for one request. The slowest is a page of dead letters.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause after a failed `accept`: most often, the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// State of the routes `/livez`, `/readyz` and `/metrics`, which need no token.
#[derive(Clone, Debug)]
pub struct Probes {
    pub readiness: Readiness,
    pub registry: Registry,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} for probes and metrics; another --admin-port may be free")]
pub struct BindError {
    pub address: SocketAddr,
    #[source]
    pub source: io::Error,
}

/// An admin server whose port is open, but that serves nothing yet.
#[derive(Debug)]
pub struct Admin {
    listener: TcpListener,
    address: SocketAddr,
}

impl Admin {
    /// Opens the admin port; 0 picks a free one.
    pub async fn bind(address: IpAddr, port: u16) -> Result<Self, BindError> {
        let requested = SocketAddr::new(address, port);
        let bind_error = |source| BindError {
            address: requested,
            source,
        };
        let listener = TcpListener::bind(requested).await.map_err(bind_error)?;
        let address = listener.local_addr().map_err(bind_error)?;
        Ok(Self { listener, address })
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves the admin port until `tasks` is asked to stop; open requests are then answered first.
    pub fn serve(self, router: Router, tasks: &Tasks) {
        let accepting = accept_connections(self.listener, router, tasks.clone());
        tasks.spawn("admin", accepting);
    }
}

/// Routes of the admin port that are set some time after the port was opened. Until then they answer 503.
#[derive(Clone, Debug, Default)]
pub struct DeferredRouter(Arc<OnceLock<Router>>);

impl DeferredRouter {
    /// Returns a router that forwards each request to the one given to [`Self::attach`], and answers 503 until then.
    pub fn routes(&self) -> Router {
        Router::new()
            .fallback(forward_if_attached)
            .with_state(self.clone())
    }

    /// Attaches the routes of `router`, which answered 503 before. Only the first call has an effect.
    pub fn attach(&self, router: Router) {
        self.0.get_or_init(|| router);
    }
}

/// Passes a request on to the routes that [`DeferredRouter::attach`] has set, or answers 503 while the process is starting.
async fn forward_if_attached(
    State(deferred): State<DeferredRouter>,
    request: Request<Body>,
) -> Response {
    let Some(router) = deferred.0.get() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "starting\n").into_response();
    };
    router.clone().oneshot(request).await.into_response()
}

/// Returns the routes `/livez`, `/readyz` and `/metrics`, which need no token.
pub fn probes(probes: Probes) -> Router {
    let scrapes = Arc::new(Semaphore::new(MAX_CONCURRENT_SCRAPES));
    let metrics = move |state| metrics_text(state, Arc::clone(&scrapes));
    let rebinding_guard = middleware::from_fn(loopback::refuse_dns_rebinding);
    Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics).layer(rebinding_guard))
        .with_state(probes)
}

/// Returns the route `/openapi.json`. `document` is the `OpenAPI` document of the process's ports, as JSON.
pub fn openapi_route(document: String) -> Router {
    let document = Bytes::from(document);
    let json = [(header::CONTENT_TYPE, "application/json")];
    let serve_document = move || async move { (json, document) };
    let rebinding_guard = middleware::from_fn(loopback::refuse_dns_rebinding);
    Router::new().route("/openapi.json", get(serve_document).layer(rebinding_guard))
}

/// Answers `/readyz` with the readiness checks ("gates") that fail, each with its reason. With `?verbose`, it also
/// lists those that pass, as a Kubernetes API server does. A request that may come from a website gets no checks, and
/// still the right status, since it may also be a load balancer's probe through a proxy in the Pod.
async fn readyz(State(probes): State<Probes>, request: Request<Body>) -> Response {
    let gates = probes.readiness.gates();
    let is_ready = gates.iter().all(|(_, reason)| reason.is_none());
    let is_verbose = request.uri().query().is_some_and(|query| {
        let mut pairs = query.split('&');
        pairs.any(|pair| pair.split('=').next() == Some("verbose"))
    });
    let text = if loopback::may_be_dns_rebinding(&request) {
        if is_ready { "ok\n" } else { "not ready\n" }.to_owned()
    } else if is_verbose {
        let mut text: String = gates
            .iter()
            .map(|(gate, reason)| match reason {
                None => format!("[+]{gate} ok\n"),
                Some(reason) => format!("[-]{gate} failed: {reason}\n"),
            })
            .collect();
        text.push_str(if is_ready { "ready\n" } else { "not ready\n" });
        text
    } else if is_ready {
        "ok\n".to_owned()
    } else {
        gates
            .into_iter()
            .filter_map(|(gate, reason)| Some(format!("waiting for {gate}: {}\n", reason?)))
            .collect()
    };
    let status = if is_ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, text).into_response()
}

/// Answers `/metrics`. The semaphore `scrapes` limits how many scrapes run at once.
async fn metrics_text(State(probes): State<Probes>, scrapes: Arc<Semaphore>) -> Response {
    let _permit = scrapes.acquire().await;
    match metrics::text(&probes.registry) {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => {
            let message = format!("gather metrics: {error}\n");
            (StatusCode::INTERNAL_SERVER_ERROR, message).into_response()
        }
    }
}

/// Accepts connections to the admin port until `tasks` is asked to stop. Each is served by a task of its own, whose
/// panic doesn't stop the process.
async fn accept_connections(listener: TcpListener, router: Router, tasks: Tasks) {
    let stop = tasks.token();
    let mut connections = Connections::new(MAX_CONNECTIONS);
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                let tracked = connections.register();
                let connection =
                    serve_connection(stream, peer, router.clone(), tracked, stop.clone());
                tasks.spawn_contained("admin-connection", connection);
            }
            Err(error) => {
                warn!(%error, "accept on the admin port");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Answers a request to the admin port or the port for teams, or says that its time is over.
async fn answer(router: Router, request: Request<Body>) -> Result<Response, Infallible> {
    let answering = tokio::time::timeout(REQUEST_TIMEOUT, router.oneshot(request));
    answering.await.unwrap_or_else(|_elapsed| {
        let detail = format!(
            "the request hasn't finished within {REQUEST_TIMEOUT:?}. A slow disk, a slow store or other searches can cause that: run `zen-fabric status`. If events were to be sent again, that may still happen: look before you repeat it"
        );
        Ok(ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail).into_response())
    })
}

/// Serves one connection to the admin port until it closes, is evicted for a newer one, or `stop` is cancelled. A
/// request that takes longer than [`REQUEST_TIMEOUT`] gets 503.
async fn serve_connection(
    stream: TcpStream,
    peer: SocketAddr,
    router: Router,
    tracked: Arc<Connection>,
    stop: CancellationToken,
) {
    let for_requests = Arc::clone(&tracked);
    let service = hyper::service::service_fn(move |mut request: Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        let answering = answer(router.clone(), request.map(Body::new));
        // While a request is being answered, idle connections are evicted before this one.
        let busy_guard = for_requests.mark_busy();
        async move {
            let _busy = busy_guard;
            answering.await
        }
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => outcome,
        () = tracked.evicted() => return,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = outcome {
        debug!(%error, %peer, "admin connection");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_that_takes_too_long_is_told_so() {
        let router = Router::new().route("/", get(std::future::pending::<()>));
        let response = answer(router, Request::new(Body::empty())).await.unwrap();
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
        let body = axum::body::to_bytes(response.into_body(), 1_024)
            .await
            .unwrap();
        assert!(String::from_utf8_lossy(&body).contains("hasn't finished within 10s"));
    }
}
