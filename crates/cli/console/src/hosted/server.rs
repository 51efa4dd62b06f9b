//! Serves the connections of the login proxy.

use std::{sync::Arc, time::Duration};

use axum::{Router, body::Body, http::Request};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};
use tower::ServiceExt as _;
use tracing::{debug, warn};

use base::tasks::Tasks;

/// Maximum number of connections: room for all people's requests. Further ones wait in the kernel's queue.
const MAX_CONNECTIONS: usize = 1_280;

/// Maximum size of a request's header: a token of 16 KiB, and the proxy's cookies, which hold it again. With
/// [`MAX_CONNECTIONS`], that is 80 MiB at most.
const MAX_HEADER_BYTES: usize = 64 << 10;

/// Time that a connection may wait for its next request. A proxy must close an idle one first, or it may lose a
/// request, and Google's load balancer keeps them for 600 s.
const IDLE_TIME: Duration = Duration::from_secs(620);

/// Pause after a failed `accept`: most often, the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Accepts connections. Each runs in `tasks`, and answers its open request when they are asked to stop.
pub(super) async fn accept(listener: TcpListener, router: Router, tasks: Tasks) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(slot) = Arc::clone(&slots).acquire_owned().await {
        match listener.accept().await {
            Ok((stream, _)) => {
                let serving = serve(stream, router.clone(), tasks.clone());
                tasks.spawn_contained("ui-connection", async move {
                    serving.await;
                    drop(slot);
                });
            }
            Err(error) => {
                warn!(%error, "cannot accept a connection to the console");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve(stream: TcpStream, router: Router, tasks: Tasks) {
    let service = service_fn(move |request: Request<Incoming>| {
        router.clone().oneshot(request.map(Body::new))
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIME)
        .max_buf_size(MAX_HEADER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => outcome,
        () = tasks.token().cancelled_owned() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = outcome {
        debug!(%error, "a connection to the console has broken");
    }
}
