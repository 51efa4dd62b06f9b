//! Checks whether another replica's ports still accept connections, once the connection to that replica is gone.
//!
//! When a process ends, the kernel of a node that lives refuses connections to it within a
//! millisecond. A time-out or an accepted connection is no sign of an end.

use std::{io::ErrorKind, sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::{net::TcpStream, sync::mpsc};
use tokio_util::sync::CancellationToken;

use super::connection::ConnectionEvent;
use coordination::names::PodName;

/// Time within which the kernel of a running node answers an attempt to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

/// Pauses between checks whether another replica's ports refuse connections. The first ones are short, since a dying
/// process closes its sockets over some milliseconds. After that, 250 ms are enough: a result is valid for one second,
/// and a replica that comes back connects by itself.
const PAUSES: [Duration; 7] = [
    Duration::ZERO,
    Duration::from_millis(2),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(100),
    Duration::from_millis(250),
];

/// Repeated check whether all ports of another replica refuse connections, which shows that its process is gone.
pub(super) struct PortProbe {
    pub(super) pod: PodName,
    pub(super) probe_id: u64,
    pub(super) addresses: Vec<Arc<str>>,
    pub(super) events: mpsc::Sender<ConnectionEvent>,
}

impl PortProbe {
    /// Probes the ports again and again, and reports each result, until `stop` is cancelled.
    pub(super) async fn run(self, stop: CancellationToken) {
        let probing = async {
            let longest = PAUSES.last().copied().unwrap_or(CONNECT_TIMEOUT);
            for pause in PAUSES.into_iter().chain(std::iter::repeat(longest)) {
                tokio::time::sleep(pause).await;
                let refused = join_all(
                    self.addresses
                        .iter()
                        .map(|address| refuses_connections(address)),
                )
                .await;
                let event = ConnectionEvent::Probed {
                    pod: self.pod.clone(),
                    probe_id: self.probe_id,
                    refused: !refused.is_empty() && refused.into_iter().all(|refused| refused),
                };
                if self.events.send(event).await.is_err() {
                    return;
                }
            }
        };
        stop.run_until_cancelled(probing).await;
    }
}

pub(super) async fn refuses_connections(address: &str) -> bool {
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Err(error)) => error.kind() == ErrorKind::ConnectionRefused,
        Ok(Ok(_)) | Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    /// The second socket never listens, and keeps others from getting the port once the listener is dropped.
    async fn listen() -> (TcpListener, TcpSocket) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = TcpListener::bind(socket.local_addr().unwrap()).await;
        (listener.unwrap(), socket)
    }

    #[tokio::test]
    async fn only_a_closed_port_refuses() {
        let (listener, _port) = listen().await;
        let address = listener.local_addr().unwrap().to_string();
        assert!(!refuses_connections(&address).await);
        drop(listener);
        assert!(refuses_connections(&address).await);
        assert!(!refuses_connections("not a name:1").await);
    }

    #[tokio::test]
    async fn one_listener_that_answers_is_enough() {
        let (open, _open_port) = listen().await;
        let (shut, _shut_port) = listen().await;
        let at = |listener: &TcpListener| listener.local_addr().unwrap().to_string().into();
        let addresses = vec![at(&open), at(&shut)];
        drop(shut);
        let (events, mut results) = mpsc::channel(1);
        let probe = PortProbe {
            pod: PodName("core-0".into()),
            probe_id: 7,
            addresses,
            events,
        };
        let stop = CancellationToken::new();
        let probing = probe.run(stop.clone());
        let reading = async {
            let mut next = async || match results.recv().await {
                Some(ConnectionEvent::Probed {
                    probe_id: 7,
                    refused,
                    ..
                }) => refused,
                _ => panic!("a look"),
            };
            assert!(!next().await);
            drop(open);
            while !next().await {}
            stop.cancel();
        };
        tokio::join!(probing, reading);
    }
}
