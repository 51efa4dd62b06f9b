//! Accepts the connections of senders, limits their number, and owns them until they end.

use core::net::IpAddr;
use std::{io, sync::Arc, time::Duration};

use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::{
    movable::{MovableConnection, MovableSocket},
    sender_score::SlowLaneState,
    slow_lane::SlowLane,
    tls::Certificates,
};
use crate::{
    connection::{self, Peer},
    handler::Shared,
    options::Options,
    slots::{KeyedPermit, KeyedSemaphore},
};
use endpoint::{address, limits::network_of};

/// Wait before the next accept if the kernel has no file descriptors or memory, so that some connections can close.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Interval at which old failures of client addresses are forgotten, and suppressed refusals are logged.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// How many connections without an accepted event an address may open: the average per second, and the number at
/// once. Beyond that, its next connections start on a separate thread, to take no CPU time from other senders.
/// Opening a connection costs more than a request, and failing clients open many.
pub(crate) const EVENTLESS_PER_SECOND: u32 = 5;
pub(crate) const EVENTLESS_BURST: u32 = 50;

/// Accepts the connections of senders, and owns them until they end.
pub(crate) struct Listener {
    pub(crate) socket: TcpListener,
    pub(crate) dispatcher: Dispatcher,
    /// Set when all connections of senders have ended.
    pub(crate) ended: watch::Sender<bool>,
    /// Cancelled to cut off the senders' connections that are left after a drain's deadline.
    pub(crate) abort: CancellationToken,
}

/// Parts of the gateway that are needed to serve accepted connections, such as its TLS certificate.
pub(crate) struct Dispatcher {
    pub(crate) shared: Arc<Shared>,
    pub(crate) certificates: Option<Arc<Certificates>>,
    /// Thread for connections whose requests were refused or over a limit, so that they slow no other sender.
    pub(crate) slow_lane: SlowLane,
}

/// Tasks that serve open connections. A task returns its connection if another Tokio runtime must take it over.
type Connections = JoinSet<Option<MovableConnection>>;

impl Listener {
    /// Accepts connections until the gateway drains, and then waits until the open ones end.
    ///
    /// Connections have their own `JoinSet` instead of `Tasks`: they are joined here, and `Tasks` would enter a tracing
    /// span at every poll. A sweep expires each address's counts of failures and of connections without events.
    pub(crate) async fn run(self) {
        let (dispatcher, shared) = (&self.dispatcher, &self.dispatcher.shared);
        let stop = shared.tasks.token();
        let mut connections = Connections::new();
        let permits = KeyedSemaphore::new();
        let limits = shared.options.limits.clone();
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                () = shared.draining.cancelled() => break,
                Some(ended) = connections.join_next() => dispatcher.on_task_end(ended, &mut connections),
                _ = sweep.tick() => {
                    shared.intake.limits.failed_requests.sweep(shared.intake.uptime());
                    shared.eventless_connections.sweep(shared.intake.uptime());
                    shared.log_suppressed_refusals();
                }
                accepted = self.socket.accept(), if connections.len() < limits.connections => {
                    let Some((socket, peer)) = configure_accepted(accepted).await else {
                        continue;
                    };
                    let Some(permit) = try_admit(&permits, &shared.options, peer) else {
                        shared.metrics.connections_refused.inc();
                        debug!(%peer, "too many connections of one address");
                        continue;
                    };
                    shared.metrics.connections.inc();
                    shared.metrics.connections_total.inc();
                    let serving = dispatcher.prepare(socket, peer, permit);
                    dispatcher.spawn(serving, &mut connections);
                }
            }
        }
        // Requests in progress are finished even if the process stops without a drain.
        shared.terminating.cancel();
        shared.draining.cancel();
        drop(self.socket);
        let metrics = &shared.metrics;
        loop {
            tokio::select! {
                ended = connections.join_next() => match ended {
                    Some(ended) => dispatcher.on_task_end(ended, &mut connections),
                    None => break,
                },
                () = self.abort.cancelled() => {
                    warn!(open = connections.len(), "connections cut off at the drain's deadline");
                    connections.shutdown().await;
                    metrics.connections.set(0);
                    break;
                }
            }
        }
        self.ended.send_replace(true);
    }
}

impl Dispatcher {
    /// Creates the future that serves an accepted connection and can move between threads. `lane_state` tracks
    /// refusals, and moves it to the slow lane (a low-priority thread). It starts there if its address has lately
    /// opened too many connections without an accepted event. Trusted proxies are exempt.
    fn prepare(
        &self,
        stream: TcpStream,
        peer: IpAddr,
        permit: KeyedPermit<IpAddr>,
    ) -> MovableConnection {
        let shared = Arc::clone(&self.shared);
        let is_proxy = address::within(&shared.options.trusted_proxies, peer);
        let now = shared.intake.uptime();
        let starts_slow = shared.eventless_connections.check(peer, now).is_err();
        let may_demote = !is_proxy;
        let lane_state = Arc::new(SlowLaneState::new(may_demote, starts_slow));
        let wants_certificate = shared.intake.routes.load().wants_client_certs();
        let tls = self.certificates.as_ref();
        let tls =
            tls.map(|certificates| TlsAcceptor::from(certificates.current(wants_certificate)));
        let socket = MovableSocket::new(stream, Arc::clone(&lane_state));
        let task_lane_state = Arc::clone(&lane_state);
        MovableConnection::new(lane_state, async move {
            let client = Peer {
                address: peer,
                address_permit: &permit,
                lane_state: &task_lane_state,
            };
            connection::serve(Arc::clone(&shared), socket, client, tls).await;
            if task_lane_state.was_eventless() {
                let now = shared.intake.uptime();
                shared.eventless_connections.charge(peer, now);
            }
        })
    }

    /// Spawns a connection's task on the main runtime, or on the slow lane: a low-priority runtime for connections
    /// whose requests keep being refused. The guard counts the connection there, and throttles its CPU use.
    fn spawn(&self, connection: MovableConnection, connections: &mut Connections) {
        if connection.is_in_slow_lane() {
            let guard = self.slow_lane.enter();
            connections.spawn_on(connection.run(Some(guard)), self.slow_lane.runtime());
        } else {
            connections.spawn(connection.run(None));
        }
    }

    /// Starts a new task for a connection that moves to another thread, and counts any other as closed.
    fn on_task_end(
        &self,
        result: Result<Option<MovableConnection>, tokio::task::JoinError>,
        connections: &mut Connections,
    ) {
        match result {
            Ok(Some(connection)) => return self.spawn(connection, connections),
            Ok(None) => {}
            Err(error) => warn!(%error, "a connection's task failed"),
        }
        self.shared.metrics.connections.dec();
    }
}

/// Counts another open connection of a peer, unless it has too many. An IPv6 host has 2^64 addresses, and counts as
/// one peer. A trusted proxy speaks for many clients, so only the total limits it.
fn try_admit(
    permits: &KeyedSemaphore<IpAddr>,
    options: &Options,
    peer: IpAddr,
) -> Option<KeyedPermit<IpAddr>> {
    let limit = if address::within(&options.trusted_proxies, peer) {
        usize::MAX
    } else {
        options.limits.connections_per_address
    };
    permits.try_acquire(network_of(peer), limit)
}

/// Returns the socket and the client's address of an accepted connection. If the kernel has no resources for
/// another connection, this waits for [`ACCEPT_BACKOFF`] and returns `None`.
pub(crate) async fn configure_accepted(
    accepted: io::Result<(TcpStream, core::net::SocketAddr)>,
) -> Option<(TcpStream, IpAddr)> {
    match accepted {
        Ok((socket, peer)) => {
            // Answers are small and complete: waiting for more to send would only delay them.
            if let Err(error) = socket.set_nodelay(true) {
                debug!(%error, "TCP_NODELAY not set");
            }
            Some((socket, peer.ip().to_canonical()))
        }
        Err(error) => {
            let is_peer_gone = matches!(
                error.kind(),
                io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
            );
            if !is_peer_gone {
                warn!(%error, "connection not accepted");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_has_a_limit_unless_it_is_a_proxy() {
        let (slots, mut options) = (KeyedSemaphore::new(), Options::loopback());
        options.limits.connections_per_address = 1;
        options.trusted_proxies = vec!["10.0.0.0/8".parse().unwrap()];
        let admit = |peer: &str| try_admit(&slots, &options, peer.parse().unwrap());
        let _open = ["2001:db8::1", "10.1.2.3"].map(|peer| admit(peer).unwrap());
        assert!(admit("2001:db8::ffff").is_none());
        assert!(admit("2001:db8:0:1::1").is_some());
        assert!(admit("10.1.2.3").is_some());
    }
}
