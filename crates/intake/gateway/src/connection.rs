//! Serves one client's connection: TLS, the choice of the protocol, the requests, the time limits and the end.

pub(crate) mod activity;
pub(crate) mod frames;
pub(crate) mod framing;
pub(crate) mod listener;
pub(crate) mod movable;
pub(crate) mod remainder;
pub(crate) mod sender_score;
pub(crate) mod slow_lane;
pub(crate) mod tls;
pub(crate) mod watched_socket;
use core::net::IpAddr;
use std::{
    convert::Infallible,
    future::Future,
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response, header::TRANSFER_ENCODING};
use http_body_util::Full;
use hyper::{
    body::Incoming,
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tracing::debug;

use super::{
    handler::{ConnectionInfo, Shared},
    slots::{KeyedPermit, is_near_limit},
};
use crate::connection::{
    activity::{ConnectionActivity, MAX_RAW_HEADER, Protocol},
    frames::PREFACE,
    movable::MovableSocket,
    remainder::DrainOnDrop,
    sender_score::SlowLaneState,
    watched_socket::WatchedSocket,
};

/// Maximum idle time of a connection while the gateway, or one client, has almost as many connections as allowed.
/// It is longer than the 60 s for which AWS' load balancers and ingress-nginx keep idle connections. With a shorter
/// one, they would use connections that the gateway is just closing, and answer their clients with 502.
const IDLE_TIMEOUT_NEAR_LIMIT: Duration = Duration::from_secs(75);

/// Interval at which idle HTTP/2 connections are pinged, to close those of vanished clients before the idle timeout.
const PING_INTERVAL: Duration = Duration::from_secs(20);

/// Receive window of an HTTP/2 stream: 256 KiB, a quarter of the largest body that an endpoint takes by default.
/// The window of a connection is as large as four of them.
const STREAM_WINDOW: u32 = 256 * 1_024;
const CONNECTION_WINDOW: u32 = 1_024 * 1_024;

/// Number of unserved streams that a client may reset before its connection ends (CVE-2023-44487). Hyper's default.
const MAX_PENDING_RESETS: usize = 20;

/// Client of a connection: its address, its permit under the per-address connection limit, and its slow lane state.
#[derive(Clone, Copy)]
pub(super) struct Peer<'a> {
    pub(super) address: IpAddr,
    pub(super) address_permit: &'a KeyedPermit<IpAddr>,
    pub(super) lane_state: &'a Arc<SlowLaneState>,
}

/// Serves the requests of one client's connection until it ends.
pub(super) async fn serve(
    shared: Arc<Shared>,
    mut socket: MovableSocket,
    peer: Peer<'_>,
    tls: Option<TlsAcceptor>,
) {
    let limits = &shared.options.limits;
    // No request has begun before the first byte, so a drain ends such a connection at once.
    let has_data = tokio::select! {
        biased;
        has_data = wait_for_first_byte(&shared, &mut socket, peer.address_permit, tls.is_some()) => has_data,
        () = shared.draining.cancelled() => return,
    };
    if !has_data {
        shared.metrics.connections_timed_out.inc();
        return;
    }
    let first_byte_at = shared.clock.instant();
    let (address, clock) = (peer.address, Arc::clone(&shared.clock));
    let Some(acceptor) = tls else {
        match tokio::time::timeout(limits.header_timeout, detect_protocol(&mut socket)).await {
            Ok(Ok((protocol, prefix))) => {
                let activity = ConnectionActivity::new(clock, protocol, Some(first_byte_at));
                serve_http(shared, socket, prefix, activity, protocol, peer).await;
            }
            Ok(Err(error)) => debug!(peer = %address, %error, "connection ended before a request"),
            Err(_) => shared.metrics.connections_timed_out.inc(),
        }
        return;
    };
    match tokio::time::timeout(limits.header_timeout, acceptor.accept(socket)).await {
        Ok(Ok(stream)) => {
            let (_, session) = stream.get_ref();
            let protocol = match session.alpn_protocol() {
                Some(b"h2") => Protocol::Http2,
                _ => Protocol::Http1,
            };
            let mut activity = ConnectionActivity::new(clock, protocol, None);
            activity.certificates = session.peer_certificates().map(Into::into);
            let prefix = Bytes::new();
            serve_http(shared, stream, prefix, activity, protocol, peer).await;
        }
        Ok(Err(error)) => {
            shared.metrics.tls_handshakes_failed.inc();
            debug!(peer = %address, %error, "TLS handshake failed");
        }
        Err(_) => shared.metrics.tls_handshakes_failed.inc(),
    }
}

/// Waits for a new connection's first byte, and returns false on timeout. A TLS client sends it at once. Without TLS
/// the idle timeout applies, because browsers and load balancers connect in advance. That timeout shrinks as open
/// connections near their limit (`address_permit` counts this address's), so the wait is made in steps.
async fn wait_for_first_byte(
    shared: &Shared,
    socket: &mut MovableSocket,
    address_permit: &KeyedPermit<IpAddr>,
    is_tls: bool,
) -> bool {
    let header_timeout = shared.options.limits.header_timeout;
    let mut waited = Duration::ZERO;
    loop {
        let limit = if is_tls {
            header_timeout
        } else {
            idle_timeout(shared, address_permit)
        };
        let next_wait = limit.saturating_sub(waited).min(header_timeout);
        if next_wait.is_zero() {
            return false;
        }
        let first_byte = tokio::time::timeout(next_wait, socket.wait_for_data());
        if first_byte.await.is_ok() {
            return true;
        }
        waited += next_wait;
    }
}

/// Returns a connection's idle timeout. It is shorter while the client's address or the whole gateway has three
/// quarters of its allowed connections open, so that the last quarter is left for new ones.
fn idle_timeout(shared: &Shared, address_permit: &KeyedPermit<IpAddr>) -> Duration {
    let limits = &shared.options.limits;
    let open = usize::try_from(shared.metrics.connections.get()).unwrap_or_default();
    if address_permit.is_near_limit() || is_near_limit(open, limits.connections) {
        limits.idle_timeout.min(IDLE_TIMEOUT_NEAR_LIMIT)
    } else {
        limits.idle_timeout
    }
}

/// Reads the first bytes of a plain-text connection until they show whether the client speaks HTTP/1 or HTTP/2.
/// Returns the protocol with these bytes. No HTTP/1 request begins like the preface of HTTP/2.
async fn detect_protocol<S: AsyncRead + Unpin>(
    socket: &mut S,
) -> std::io::Result<(Protocol, Bytes)> {
    let mut prefix = Vec::with_capacity(PREFACE.len());
    loop {
        let limited = socket.take(u64::try_from(PREFACE.len() - prefix.len()).unwrap_or_default());
        let count = { limited }.read_buf(&mut prefix).await?;
        let protocol = if prefix == PREFACE {
            Protocol::Http2
        } else if count == 0 || !PREFACE.starts_with(&prefix) {
            Protocol::Http1
        } else {
            continue;
        };
        return Ok((protocol, prefix.into()));
    }
}

/// Serves HTTP on a connection until it ends. `prefix` are the bytes that were read to detect the protocol.
/// `WatchedSocket` reports reads to `activity` for the timeouts, and intercepts hyper's parse errors. Each request's
/// outcome updates `lane_state`, which moves often refused connections to a low-priority thread.
async fn serve_http(
    shared: Arc<Shared>,
    socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    prefix: Bytes,
    activity: ConnectionActivity,
    protocol: Protocol,
    peer: Peer<'_>,
) {
    let (address, permit, activity) = (peer.address, peer.address_permit, Arc::new(activity));
    let on_parse_error = {
        let shared = Arc::clone(&shared);
        move |kind| shared.count_unparsable(kind, address)
    };
    let watched = WatchedSocket::new(socket, prefix, Arc::clone(&activity), on_parse_error);
    let watched = TokioIo::new(watched);
    let limits = &shared.options.limits;
    let service = {
        let (shared, activity) = (Arc::clone(&shared), Arc::clone(&activity));
        let lane_state = Arc::clone(peer.lane_state);
        service_fn(move |request| {
            let (activity, lane_state) = (Arc::clone(&activity), Arc::clone(&lane_state));
            // Hyper moves this large future several times, and would keep room for it in each idle connection.
            Box::pin(serve_request(
                Arc::clone(&shared),
                activity,
                lane_state,
                address,
                request,
            ))
        })
    };
    match protocol {
        Protocol::Http1 => {
            let connection = http1::Builder::new()
                // A sender may close its half as soon as it has sent everything.
                .half_close(true)
                .header_read_timeout(None)
                // All answers are short: copying one costs less than a write from two buffers.
                .writev(false)
                .max_buf_size(MAX_RAW_HEADER)
                .serve_connection(watched, service);
            // While the gateway terminates, responses say `Connection: close`, so no request races with a closing
            // connection. Connections that are still idle are closed when the drain begins.
            // Each poll locks the token, so the connection gets one of its own.
            let shutdown = shared.draining.child_token().cancelled_owned();
            let graceful = http1::Connection::graceful_shutdown;
            drive(&shared, &activity, permit, connection, shutdown, graceful).await;
        }
        Protocol::Http2 => {
            let connection = http2::Builder::new(TokioExecutor::new())
                .timer(TokioTimer::new())
                .max_concurrent_streams(limits.streams)
                .max_header_list_size(limits.header_list_bytes())
                .max_pending_accept_reset_streams(MAX_PENDING_RESETS)
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                .keep_alive_interval(PING_INTERVAL)
                .keep_alive_timeout(limits.body_timeout)
                .serve_connection(watched, service);
            // GOAWAY lets the client finish its requests in flight. A new connection gets one response first, unless
            // the drain begins.
            let shutdown = async {
                shared.terminating.cancelled().await;
                tokio::select! {
                    () = activity.first_response_sent() => {}
                    () = shared.draining.cancelled() => {}
                }
            };
            let graceful = http2::Connection::graceful_shutdown;
            drive(&shared, &activity, permit, connection, shutdown, graceful).await;
        }
    }
}

/// Runs an HTTP connection until it ends or hits the header or idle timeout, and closes it gracefully on `shutdown`.
/// `address_permit` shortens the idle timeout while the client is near its connection limit.
async fn drive<C: Future<Output = hyper::Result<()>>>(
    shared: &Shared,
    activity: &ConnectionActivity,
    address_permit: &KeyedPermit<IpAddr>,
    connection: C,
    shutdown: impl Future<Output = ()>,
    graceful_shutdown: fn(Pin<&mut C>),
) {
    let limits = &shared.options.limits;
    let (mut connection, mut shutdown) = (pin!(connection), pin!(shutdown));
    let mut watchdog = pin!(tokio::time::sleep(limits.header_timeout / 2));
    let mut is_shutting_down = false;
    loop {
        tokio::select! {
            biased;
            result = connection.as_mut() => {
                if let Err(error) = result {
                    debug!(%error, "connection ended");
                }
                return;
            }
            () = shutdown.as_mut(), if !is_shutting_down => {
                is_shutting_down = true;
                graceful_shutdown(connection.as_mut());
            }
            () = watchdog.as_mut() => {
                // `None`: a timeout has expired.
                let Some(next_check) = activity.next_check_in(limits.header_timeout, idle_timeout(shared, address_permit)) else {
                    shared.metrics.connections_timed_out.inc();
                    return;
                };
                watchdog.set(tokio::time::sleep(next_check));
            }
        }
    }
}

/// Passes a request to the handler, with what only its connection knows, such as the client's certificates.
async fn serve_request(
    shared: Arc<Shared>,
    activity: Arc<ConnectionActivity>,
    lane_state: Arc<SlowLaneState>,
    peer: IpAddr,
    mut request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    if let Some(chain) = activity.certificates.clone() {
        request.extensions_mut().insert(chain);
    }
    let chunked = request.headers().contains_key(TRANSFER_ENCODING);
    let (in_flight, framing) = activity.begin_request(request.method().as_str(), chunked);
    let connection_info = ConnectionInfo {
        peer,
        framing,
        has_unread_body: &activity.has_unread_body,
        lane_state: &lane_state,
        is_drill_sink: false,
    };
    let is_http2 = request.version() == http::Version::HTTP_2;
    let request = request.map(|body| DrainOnDrop::new(body, is_http2));
    let response = shared.serve(request, connection_info).await;
    drop(in_flight);
    Ok(response)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn detect(mut bytes: &[u8]) -> (Protocol, Bytes) {
        futures::executor::block_on(detect_protocol(&mut bytes)).unwrap()
    }

    #[test]
    fn preface_means_http2() {
        let (protocol, prefix) = detect(&[PREFACE, b"more"].concat());
        assert_eq!((protocol, &prefix[..]), (Protocol::Http2, PREFACE));
        let (protocol, prefix) = detect(b"PUT / HTTP/1.1\r\n\r\n");
        assert_eq!(protocol, Protocol::Http1);
        assert!(b"PUT / HTTP/1.1\r\n\r\n".starts_with(&prefix));
    }

    proptest! {
        #[test]
        fn anything_else_means_http1(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            prop_assume!(!bytes.starts_with(PREFACE));
            prop_assert_eq!(detect(&bytes).0, Protocol::Http1);
        }
    }
}
