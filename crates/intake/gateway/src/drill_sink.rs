//! Serves the sink of drills on a loopback port, to which the forward queues of all journals send `drill.invalid`.
//!
//! Queues still send while a gateway drains or retires, so this listener ends only with the local journal's tasks.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::{
    convert::Infallible,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tracing::{debug, warn};

use super::handler::{ConnectionInfo, Shared};
use crate::connection::{
    activity::MAX_RAW_HEADER, listener::configure_accepted, remainder::DrainOnDrop,
    sender_score::SlowLaneState,
};
use api::drill;
use endpoint::routes::Route;

/// A free port that only the gateway's own Pod can reach.
pub(super) const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Enough for the ten keys of a drill in six journals. Further connections wait in the kernel's backlog.
const MAX_CONNECTIONS: usize = 64;

/// Longest life of a connection, which carries one request. A request waits at most 3 s for the store.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(15);

/// Adds `zen-drill: 1` to an answer for the Ingestor of a drill.
pub(super) fn announce(path: &str, headers: &mut HeaderMap) {
    if path
        .strip_suffix(drill::NAME)
        .is_some_and(|start| start.ends_with('/'))
    {
        headers.insert(drill::HEADER, HeaderValue::from_static("1"));
    }
}

/// Accepts connections until the tasks of `shared` are stopped.
pub(super) async fn serve(socket: TcpListener, shared: Arc<Shared>) {
    let (stop, mut connections) = (shared.tasks.token(), JoinSet::new());
    loop {
        tokio::select! {
            () = stop.cancelled() => return connections.shutdown().await,
            Some(ended) = connections.join_next() => {
                if let Err(error) = ended {
                    warn!(%error, "a connection to the sink of drills failed");
                }
            }
            accepted = socket.accept(), if connections.len() < MAX_CONNECTIONS => {
                if let Some((stream, _)) = configure_accepted(accepted).await {
                    connections.spawn(serve_connection(stream, Arc::clone(&shared)));
                }
            }
        }
    }
}

async fn serve_connection(stream: TcpStream, shared: Arc<Shared>) {
    let service = service_fn(move |request| serve_request(Arc::clone(&shared), request));
    // Idle connections of one namespace could otherwise take all places.
    let connection = http1::Builder::new()
        .keep_alive(false)
        .header_read_timeout(None)
        .max_buf_size(MAX_RAW_HEADER)
        .serve_connection(TokioIo::new(stream), service);
    // The queue that has sent the request reports its failure.
    let ended = tokio::time::timeout(CONNECTION_TIMEOUT, connection).await;
    debug!(?ended, "connection to the sink of drills ended");
}

/// Any namespace may have an Ingestor of this name. It must not hold the listener's connections while it waits for a
/// Destination, another region or a key from a URL. For the same reason, `Prefer: wait` is ignored.
fn is_sink(route: &Route) -> bool {
    let endpoint = &route.endpoint;
    let has_only_api_keys = endpoint.auth.iter().all(|auth| auth.api_key.is_some());
    let never_waits = endpoint.after.is_none() && endpoint.placement.is_none() && has_only_api_keys;
    endpoint.name == drill::SINK && never_waits
}

async fn serve_request(
    shared: Arc<Shared>,
    mut request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let route = shared
        .intake
        .routes
        .load()
        .find(request.uri().path())
        .cloned();
    if route.is_ok_and(|route| !is_sink(&route)) {
        let mut response = Response::new(Full::default());
        *response.status_mut() = StatusCode::NOT_FOUND;
        return Ok(response);
    }
    request.headers_mut().remove("prefer");
    let (may_demote, starts_slow, is_http2) = (false, false, false);
    let connection = ConnectionInfo {
        peer: ADDRESS.ip(),
        framing: None,
        has_unread_body: &AtomicBool::new(false),
        lane_state: &SlowLaneState::new(may_demote, starts_slow),
        is_drill_sink: true,
    };
    let request = request.map(|body| DrainOnDrop::new(body, is_http2));
    Ok(shared.serve(request, connection).await)
}
