//! TCP proxy in front of a server, which can delay, hold back or reset all connections, and counts their bytes.

use std::{
    fmt, io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, tcp},
    sync::{mpsc, watch},
    time::sleep,
};

use base::tasks::Tasks;

/// How the proxy treats all connections through it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The proxy forwards all bytes after this delay.
    Delay(Duration),
    /// The proxy forwards nothing, and neither side notices.
    Drop,
    /// The proxy forwards only the bytes from the client to the server.
    RequestsOnly,
    /// The proxy resets existing and new connections.
    Reject,
}

impl Mode {
    /// The proxy forwards all bytes at once.
    pub const OPEN: Self = Self::Delay(Duration::ZERO);
}

/// Maximum number of reads from a connection that the proxy holds back, and the size of each.
const MAX_HELD_READS: usize = 64;
const READ_BYTES: usize = 64 * 1_024;

/// Sees each read of a client before it is forwarded, and returns a pause for it and all that follows.
pub trait Inspector: Send + Sync + fmt::Debug {
    fn inspect(&self, read: &[u8]) -> Duration;
}

/// What all connections of a proxy share.
#[derive(Debug)]
struct Observer {
    bytes: AtomicUsize,
    inspector: Option<Arc<dyn Inspector>>,
}

/// Proxy in front of one server. It ends with the [`Tasks`] in which it runs.
#[derive(Clone, Debug)]
pub struct Proxy {
    address: SocketAddr,
    rules: watch::Sender<Rules>,
    observer: Arc<Observer>,
}

#[derive(Clone, Copy, Debug)]
struct Rules {
    target: Option<SocketAddr>,
    mode: Mode,
}

impl Rules {
    const fn delay(self) -> Option<Duration> {
        match self.mode {
            Mode::Delay(delay) if !delay.is_zero() => Some(delay),
            Mode::Delay(_) | Mode::RequestsOnly | Mode::Drop | Mode::Reject => None,
        }
    }

    const fn forwards(self, is_request: bool) -> bool {
        match self.mode {
            Mode::Delay(_) => true,
            Mode::RequestsOnly => is_request,
            Mode::Drop | Mode::Reject => false,
        }
    }
}

impl Proxy {
    /// Starts a proxy on a free port of the loopback. It resets connections until [`Proxy::set_target`] sets a target.
    pub async fn start(tasks: &Tasks) -> io::Result<Self> {
        Self::start_with(tasks, None).await
    }

    pub async fn start_with(
        tasks: &Tasks,
        inspector: Option<Arc<dyn Inspector>>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (rules, watched) = watch::channel(Rules {
            target: None,
            mode: Mode::OPEN,
        });
        let bytes = AtomicUsize::new(0);
        let proxy = Self {
            address: listener.local_addr()?,
            rules,
            observer: Arc::new(Observer { bytes, inspector }),
        };
        let (stop, group, observer) = (tasks.token(), tasks.clone(), Arc::clone(&proxy.observer));
        tasks.spawn("proxy", async move {
            while let Some(Ok((stream, _))) = stop.run_until_cancelled(listener.accept()).await {
                let (rules, stop, observer) =
                    (watched.clone(), stop.clone(), Arc::clone(&observer));
                group.spawn_contained("proxied connection", async move {
                    stop.run_until_cancelled(proxy_connection(stream, rules, &observer))
                        .await;
                });
            }
        });
        Ok(proxy)
    }

    /// Returns the address on which the proxy listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns how many bytes the proxy has read, in both directions.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.observer.bytes.load(Ordering::Relaxed)
    }

    /// Sets the server to which the proxy forwards new connections; `None` resets them.
    pub fn set_target(&self, target: Option<SocketAddr>) {
        self.rules.send_modify(|rules| rules.target = target);
    }

    /// Sets how the proxy treats all connections.
    pub fn set_mode(&self, mode: Mode) {
        self.rules.send_modify(|rules| rules.mode = mode);
    }
}

async fn proxy_connection(
    mut client: TcpStream,
    mut rules: watch::Receiver<Rules>,
    observer: &Observer,
) {
    // While nothing goes through, a client must not even learn whether something listens.
    let opened = rules.wait_for(|rules| rules.mode != Mode::Drop).await;
    let Ok(Rules { target, mode }) = opened.map(|rules| *rules) else {
        return;
    };
    let target = target.filter(|_| mode != Mode::Reject);
    let server = match target {
        Some(target) => TcpStream::connect(target).await.ok(),
        None => None,
    };
    let Some(mut server) = server else {
        return reset(client);
    };
    for socket in [&client, &server] {
        // Only the delay of small writes is at stake.
        drop(socket.set_nodelay(true));
    }
    let rejected = {
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        let (is_request, back) = (rules.clone(), rules.clone());
        tokio::select! {
            () = pump(true, is_request, from_client, to_server, observer) => false,
            () = pump(false, back, from_server, to_client, observer) => false,
            _ = rules.wait_for(|rules| rules.mode == Mode::Reject) => true,
        }
    };
    if rejected {
        reset(client);
        reset(server);
    }
}

/// Forwards bytes in one direction, in order and after any delay, until either side closes the connection. What is held
/// back arrives once the way is open, as what TCP sends again would.
async fn pump(
    is_request: bool,
    mut rules: watch::Receiver<Rules>,
    mut from: tcp::ReadHalf<'_>,
    mut to: tcp::WriteHalf<'_>,
    observer: &Observer,
) {
    let (queue, mut held) = mpsc::channel(MAX_HELD_READS);
    let current = rules.clone();
    let reading = async move {
        let mut buffer = vec![0; READ_BYTES];
        while let Ok(read @ 1..) = from.read(&mut buffer).await {
            observer.bytes.fetch_add(read, Ordering::Relaxed);
            let bytes = buffer.get(..read).unwrap_or_default().to_vec();
            // The delay begins now, so that bytes which follow each other closely are all on their way at once.
            let arrival = current.borrow().delay().map(sleep);
            if queue.send((arrival, bytes)).await.is_err() {
                return;
            }
        }
    };
    let writing = async {
        while let Some((arrival, bytes)) = held.recv().await {
            if rules.wait_for(|it| it.forwards(is_request)).await.is_err() {
                return;
            }
            if let Some(arrival) = arrival {
                arrival.await;
            }
            let inspector = observer.inspector.as_ref().filter(|_| is_request);
            if let Some(pause) = inspector
                .map(|it| it.inspect(&bytes))
                .filter(|it| !it.is_zero())
            {
                sleep(pause).await;
            }
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}

/// Closes a connection with a TCP reset.
fn reset(stream: TcpStream) {
    // Where this fails, the other side sees an orderly end, which is near enough.
    drop(stream.set_zero_linger());
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Duration = Duration::from_millis(200);

    /// Enough for an answer on a busy machine.
    const PATIENCE: Duration = Duration::from_mins(1);

    /// Sends a byte through the proxy to a server that answers it; returns the answer, if one comes in time.
    async fn echo(stream: &mut TcpStream, limit: Duration) -> Option<io::Result<usize>> {
        drop(stream.write_all(b"x").await);
        let mut byte = [0];
        tokio::time::timeout(limit, stream.read(&mut byte))
            .await
            .ok()
    }

    #[tokio::test]
    async fn connection_is_held_back_and_reset() {
        let tasks = Tasks::new();
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Proxy::start(&tasks).await.unwrap();
        proxy.set_target(server.local_addr().ok());
        tasks.spawn("server", async move {
            let (mut stream, _) = server.accept().await.unwrap();
            let (mut from, mut to) = stream.split();
            drop(tokio::io::copy(&mut from, &mut to).await);
        });
        let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
        assert!(matches!(echo(&mut stream, PATIENCE).await, Some(Ok(1))));
        assert_eq!(proxy.bytes(), 2);
        for mode in [Mode::Drop, Mode::RequestsOnly] {
            proxy.set_mode(mode);
            assert!(echo(&mut stream, QUIET).await.is_none(), "{mode:?}");
        }
        proxy.set_mode(Mode::Delay(Duration::ZERO));
        assert!(
            matches!(echo(&mut stream, PATIENCE).await, Some(Ok(1))),
            "it comes late"
        );
        proxy.set_mode(Mode::Reject);
        let mut rest = Vec::new();
        assert!(stream.read_to_end(&mut rest).await.is_err());
        tasks.token().cancel();
    }
}
