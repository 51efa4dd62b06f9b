//! Serves the port for teams over TLS. Its client is the API server, which passes on their requests (`pods/proxy`).
//!
//! A connection carries one request. So none is closed as idle just when a `resend` is sent into it, and one time limit
//! covers the handshake, the request and a slow reader of the answer.

use std::{
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::{Router, body::Body, http::Request};
use hyper::body::Incoming;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use tokio::{
    io::AsyncReadExt as _,
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tracing::{debug, warn};

use super::{
    ACCEPT_PAUSE, HEADER_TIMEOUT, answer,
    connections::{Connection, Connections},
};
use base::tasks::Tasks;

/// Twice the requests that may be in flight: 32 MiB, at 128 KiB of buffers each. Beyond it, the oldest connection that
/// hasn't sent its request is closed.
const MAX_CONNECTIONS: usize = 256;

/// Maximum size of a request's header. The API server passes on what a proxy in front of it has added.
const MAX_HEADER: usize = 32 << 10;

/// Time limit for a whole connection. Commands wait as long.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// How long, and up to how many bytes, the body of a refused request is discarded. To close the connection before that
/// would reset it, and the API server might lose the answer.
const LINGER: (Duration, u64) = (Duration::from_secs(1), 1 << 20);

/// Serves `router` until `tasks` is asked to stop. `tls` returns the configuration with the current certificate.
pub fn serve(
    listener: TcpListener,
    tls: impl Fn() -> io::Result<Arc<ServerConfig>> + Send + 'static,
    router: Router,
    tasks: &Tasks,
) {
    let (stop, connection_tasks) = (tasks.token(), tasks.clone());
    tasks.spawn("teams", async move {
        let mut connections = Connections::new(MAX_CONNECTIONS);
        while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
            let (stream, tls) = match accepted.and_then(|(stream, _)| Ok((stream, tls()?))) {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(%error, "accept on the port for teams");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let (tracked, router, stop) = (connections.register(), router.clone(), stop.clone());
            connection_tasks.spawn_contained("teams-connection", async move {
                let serving = serve_connection(stream, tls.into(), router, &tracked);
                tokio::select! {
                    outcome = timeout(CONNECTION_TIMEOUT, serving) => if let Ok(Err(error)) = outcome {
                        debug!(%error, "connection to the port for teams");
                    },
                    () = tracked.evicted() => {}
                    () = stop.cancelled() => {}
                }
            });
        }
    });
}

async fn serve_connection(
    stream: TcpStream,
    tls: TlsAcceptor,
    router: Router,
    tracked: &Arc<Connection>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = timeout(HEADER_TIMEOUT, tls.accept(stream)).await??;
    let busy = OnceLock::new();
    let service = hyper::service::service_fn(|request: Request<Incoming>| {
        busy.get_or_init(|| tracked.mark_busy());
        answer(router.clone(), request.map(Body::new))
    });
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER)
        .keep_alive(false)
        // Without it hyper may copy a body, which then no longer counts as in flight.
        .writev(true)
        .serve_connection(TokioIo::new(&mut stream), service);
    served.await.map_err(io::Error::other)?;
    drop(busy);
    let ((time, bytes), (socket, _)) = (LINGER, stream.into_inner());
    let (mut rest, mut nowhere) = (socket.take(bytes), tokio::io::sink());
    timeout(time, tokio::io::copy(&mut rest, &mut nowhere)).await??;
    Ok(())
}
