//! Accepts connections of other cores and gateways. Each shows its certificate before gRPC gets any of its data.

use core::net::{IpAddr, SocketAddr};
use std::{
    convert::Infallible,
    io,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use arc_swap::ArcSwap;
use futures::{StreamExt as _, stream};
use prometheus::IntGauge;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::{AbortHandle, Id, JoinError, JoinSet},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::{
    service::Routes,
    transport::{Server, server::Connected},
};
use tracing::{debug, error, warn};

use super::{
    identity::{ExpectedPeer, PeerIdentity},
    pending::PendingHandshakes,
    refusal::Reason,
    tls::Credentials,
    verify,
};
use base::{tasks::Tasks, with_defaults};

/// Wait before the next connection of a peer is accepted if the kernel has no file descriptors or memory for it.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Time that open gRPC streams of peers have to end by themselves when the process stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// Interval and timeout of pings to a peer. A peer that vanishes silently is noticed within twice this time.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Number of calls that a peer may give up before this process has read them. With hyper's 20, a pause of two seconds
/// would end the connection with all its other calls. Peers have certificates, so they are no flood.
const MAX_PENDING_RESETS: usize = 4_096;

with_defaults! {
    /// Limits of the resources that connecting cores and gateways may use.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Bounds {
        /// Maximum time for the TLS handshake with a peer, which takes some round trips and signatures.
        pub handshake: Duration = Duration::from_secs(5),
        /// Maximum number of TLS handshakes at once. It limits what somebody without a certificate can cost. One more
        /// replaces the oldest handshake of the address that has the most.
        pub pending: usize = 64,
        /// Maximum number of connected peers: the cores and gateways of a fleet, with room for those that reconnect
        /// before the loss of their old connections is noticed.
        pub connections: usize = 1_024,
    }
}

/// Rule for the peers that may connect. It can be changed while the port is open.
#[derive(Clone, Debug)]
pub struct Allowed(Arc<ArcSwap<PeerPolicy>>);

/// Rule for the peers that may connect, and a token that ends the connections that were accepted under it.
#[derive(Clone, Debug)]
struct PeerPolicy {
    expected: ExpectedPeer,
    /// Cancelled when a certificate authority isn't trusted any more, so that all peers must prove anew who they are.
    close_connections: CancellationToken,
}

impl Allowed {
    /// Creates a replaceable rule for which peers may connect. Its token closes their connections if a CA is revoked.
    #[must_use]
    pub fn new(expected: ExpectedPeer) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(PeerPolicy {
            expected,
            close_connections: CancellationToken::new(),
        })))
    }

    /// Replaces the rule for which peers may connect. If the new rule drops a CA, all open connections are closed,
    /// because the CA's key may have been stolen. Honest peers reconnect at once.
    pub fn change(&self, expected: ExpectedPeer) {
        let previous = self.0.load_full();
        let keeps_trust = expected.trusts_all_of(&previous.expected);
        let close_connections = if keeps_trust {
            previous.close_connections.clone()
        } else {
            CancellationToken::new()
        };
        self.0.store(Arc::new(PeerPolicy {
            expected,
            close_connections,
        }));
        if !keeps_trust {
            previous.close_connections.cancel();
        }
    }
}

/// Serves gRPC `routes` to `allowed` peers until `tasks` stops. Each request has a [`PeerIdentity`] extension.
pub fn serve(
    listener: TcpListener,
    credentials: Arc<Credentials>,
    allowed: ExpectedPeer,
    routes: Routes,
    tasks: &Tasks,
    bounds: Bounds,
) {
    let allowed = Allowed::new(allowed);
    serve_changing(listener, credentials, allowed, routes, tasks, bounds);
}

/// Does what [`serve`] does, with a rule `allowed` that can be changed meanwhile.
pub fn serve_changing(
    listener: TcpListener,
    credentials: Arc<Credentials>,
    allowed: Allowed,
    routes: Routes,
    tasks: &Tasks,
    bounds: Bounds,
) {
    let stop = tasks.token();
    let abort = CancellationToken::new();
    let (accepted, mut connections) = mpsc::channel(1);
    let acceptor = Acceptor {
        credentials,
        allowed,
        bounds,
        connection_permits: Arc::new(Semaphore::new(bounds.connections)),
        abort: abort.clone(),
    };
    let accepting = acceptor.run(listener, accepted, stop.clone());
    tasks.spawn("peer acceptor", accepting);
    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .http2_max_pending_accept_reset_streams(Some(MAX_PENDING_RESETS))
        .add_routes(routes);
    let incoming = stream::poll_fn(move |context| connections.poll_recv(context));
    let incoming = incoming.map(Ok::<_, Infallible>);
    tasks.spawn("peer server", async move {
        let serving = server.serve_with_incoming_shutdown(incoming, stop.cancelled());
        let mut serving = pin!(serving);
        let result = tokio::select! {
            result = &mut serving => result,
            () = async {
                stop.cancelled().await;
                tokio::time::sleep(SHUTDOWN_GRACE).await;
            } => {
                abort.cancel();
                serving.await
            }
        };
        if let Err(error) = result {
            let error = &error as &dyn std::error::Error;
            error!(error, "serving peers ended");
        }
    });
}

/// Accepts connections of other cores and gateways, and makes the TLS handshakes.
#[derive(Clone, Debug)]
struct Acceptor {
    credentials: Arc<Credentials>,
    allowed: Allowed,
    bounds: Bounds,
    connection_permits: Arc<Semaphore>,
    abort: CancellationToken,
}

/// TLS handshakes with connecting peers, each in a task of its own.
#[derive(Debug)]
struct Handshakes {
    tasks: JoinSet<()>,
    pending: PendingHandshakes<AbortHandle>,
}

impl Handshakes {
    /// Removes a finished handshake task from the pending ones, and logs it if it has panicked.
    fn reap(&mut self, outcome: Result<(Id, ()), JoinError>) {
        let id = match outcome {
            Ok((id, ())) => id,
            Err(error) => {
                // A cancelled handshake was evicted for a new one, and was counted as refused then.
                if !error.is_cancelled() {
                    warn!(%error, "a handshake's task failed");
                }
                error.id()
            }
        };
        self.pending.remove(|task| task.id() == id);
    }
}

impl Acceptor {
    async fn run(
        self,
        listener: TcpListener,
        accepted: mpsc::Sender<PeerConnection>,
        stop: CancellationToken,
    ) {
        let mut handshakes = Handshakes {
            tasks: JoinSet::new(),
            pending: PendingHandshakes::new(),
        };
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Some(ended) = handshakes.tasks.join_next_with_id() => handshakes.reap(ended),
                incoming = listener.accept() => match incoming {
                    Ok((socket, peer)) => {
                        self.spawn_handshake(socket, peer, &accepted, &mut handshakes);
                    }
                    Err(error) => handle_accept_error(&error).await,
                },
            }
        }
    }

    /// Starts the TLS handshake with a new peer, unless too many are connected. If too many handshakes are in progress,
    /// one of them is aborted to make room.
    fn spawn_handshake(
        &self,
        socket: TcpStream,
        peer: SocketAddr,
        accepted: &mpsc::Sender<PeerConnection>,
        handshakes: &mut Handshakes,
    ) {
        let address = peer.ip().to_canonical();
        let Ok(permit) = Arc::clone(&self.connection_permits).try_acquire_owned() else {
            self.refuse(address, Reason::Crowded, None);
            return;
        };
        if handshakes.pending.len() >= self.bounds.pending {
            let Some((evicted_address, task)) = handshakes.pending.evict_for(address) else {
                self.refuse(address, Reason::Crowded, None);
                return;
            };
            task.abort();
            self.refuse(evicted_address, Reason::Crowded, None);
        }
        let acceptor = self.clone();
        let accepted = accepted.clone();
        let task = handshakes.tasks.spawn(async move {
            if let Some(connection) = acceptor.handshake(socket, address, permit).await {
                // This fails only when the process stops and nobody serves any more.
                drop(accepted.send(connection).await);
            }
        });
        handshakes.pending.push(address, task);
    }

    /// Makes the TLS handshake with a peer, and returns the connection with its identity. `None`: it was refused.
    async fn handshake(
        self,
        socket: TcpStream,
        peer: IpAddr,
        permit: OwnedSemaphorePermit,
    ) -> Option<PeerConnection> {
        // Messages are small and complete: waiting for more to send would only delay them.
        if let Err(error) = socket.set_nodelay(true) {
            debug!(%error, "TCP_NODELAY not set");
        }
        let policy = self.allowed.0.load_full();
        let tls = self.credentials.server_config(&policy.expected);
        let (config, issuer_region) = tls
            .inspect_err(|error| self.refuse(peer, Reason::BadCertificate, Some(error)))
            .ok()?;
        let handshake = TlsAcceptor::from(config).accept(socket);
        let stream = match tokio::time::timeout(self.bounds.handshake, handshake).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                self.refuse(peer, Reason::of_io(&error), Some(&error));
                return None;
            }
            Err(elapsed) => {
                self.refuse(peer, Reason::Slow, Some(&elapsed));
                return None;
            }
        };
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let Some(Ok(mut identity)) = chain.first().map(verify::identity) else {
            self.refuse(peer, Reason::NotAnIdentity, None);
            return None;
        };
        identity.region = issuer_region.get().cloned();
        let metrics = &self.credentials.metrics;
        metrics.accepted.inc();
        metrics.connections.inc();
        Some(PeerConnection {
            stream,
            identity,
            abort_signals: [self.abort.clone(), policy.close_connections.clone()]
                .map(|token| Box::pin(token.cancelled_owned())),
            _slot: ConnectionSlot {
                gauge: metrics.connections.clone(),
                _permit: permit,
            },
        })
    }

    fn refuse(
        &self,
        peer: IpAddr,
        reason: Reason,
        error: Option<&(dyn std::error::Error + 'static)>,
    ) {
        self.credentials.metrics.count_refusal(reason);
        let address = peer.to_string();
        // TCP probes connect and close without sending anything. They count as `Unreachable`, which isn't logged.
        if reason != Reason::Unreachable && self.credentials.should_log(&address, reason) {
            warn!(
                peer = address,
                reason = reason.label(),
                error,
                "peer refused; not logged again"
            );
        }
    }
}

async fn handle_accept_error(error: &io::Error) {
    let is_peer_gone = matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
    );
    if !is_peer_gone {
        warn!(%error, "peer's connection not accepted");
        tokio::time::sleep(ACCEPT_BACKOFF).await;
    }
}

/// Counts one open connection of a peer until this guard value is dropped.
#[derive(Debug)]
struct ConnectionSlot {
    gauge: IntGauge,
    _permit: OwnedSemaphorePermit,
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.gauge.dec();
    }
}

/// Connection of a peer whose certificate was verified.
struct PeerConnection {
    stream: TlsStream<TcpStream>,
    identity: PeerIdentity,
    /// Signals that end the connection: the process stops and the grace is over, or an authority is revoked.
    abort_signals: [Pin<Box<WaitForCancellationFutureOwned>>; 2],
    _slot: ConnectionSlot,
}

impl PeerConnection {
    /// Returns whether the connection must end, because the process stops or a certificate authority was revoked.
    fn is_aborted(&mut self, context: &mut Context<'_>) -> bool {
        let mut abort = self.abort_signals.iter_mut();
        abort.any(|abort| abort.as_mut().poll(context).is_ready())
    }
}

impl Connected for PeerConnection {
    type ConnectInfo = PeerIdentity;

    fn connect_info(&self) -> PeerIdentity {
        self.identity.clone()
    }
}

impl AsyncRead for PeerConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_aborted(context) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for PeerConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
