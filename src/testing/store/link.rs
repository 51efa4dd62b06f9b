//! A TCP proxy in front of the store, which can cut it off, delay its PUTs and count its requests.

use std::{
    io::Result,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, tcp},
    sync::watch,
};

use super::Traffic;
use base::tasks::Tasks;

/// Bytes that the proxy holds for each direction of a connection.
const BUFFER_BYTES: usize = 64 * 1_024;

/// One way to the store. It closes when this is dropped.
#[derive(Debug)]
pub struct Link {
    pub(super) address: SocketAddr,
    state: watch::Sender<State>,
    traffic: Arc<Mutex<Traffic>>,
    tasks: Tasks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open { put_delay: Duration },
    Silent,
    Refusing,
}

impl Link {
    pub(super) async fn start(server: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let put_delay = Duration::ZERO;
        let (state, watched) = watch::channel(State::Open { put_delay });
        let link = Self {
            address: listener.local_addr()?,
            state,
            traffic: Arc::default(),
            tasks: Tasks::new(),
        };
        let (stop, tasks) = (link.tasks.token(), link.tasks.clone());
        let traffic = Arc::clone(&link.traffic);
        link.tasks.spawn("link to the store", async move {
            while let Some(Ok((client, _))) = stop.run_until_cancelled(listener.accept()).await {
                let (state, stop, traffic) = (watched.clone(), stop.clone(), Arc::clone(&traffic));
                tasks.spawn_contained("connection to the store", async move {
                    // The client sees every error as a closed connection.
                    let serving = serve(client, server, state, &traffic);
                    drop(stop.run_until_cancelled(serving).await);
                });
            }
        });
        Ok(link)
    }

    /// Returns what has passed so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.traffic.lock().clone()
    }

    /// Lets nothing through, and closes no connection. What was sent meanwhile arrives late, after [`Link::mend`].
    pub fn silence(&self) {
        self.state.send_replace(State::Silent);
    }

    /// Closes all connections, and each new one.
    pub fn refuse(&self) {
        self.state.send_replace(State::Refusing);
    }

    /// Lets everything through at once.
    pub fn mend(&self) {
        self.delay_puts(Duration::ZERO);
    }

    /// Lets everything through, but each PUT only after `put_delay`.
    pub fn delay_puts(&self, put_delay: Duration) {
        self.state.send_replace(State::Open { put_delay });
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}

async fn serve(
    mut client: TcpStream,
    server: SocketAddr,
    state: watch::Receiver<State>,
    traffic: &Mutex<Traffic>,
) -> Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let mut changes = state.clone();
    tokio::select! {
        biased;
        _ = changes.wait_for(|state| *state == State::Refusing) => Ok(()),
        ended = pump(from_client, to_server, state.clone(), Some(traffic)) => ended,
        ended = pump(from_server, to_client, state.clone(), None) => ended,
    }
}

/// Forwards one direction of a connection, until its sender closes it.
async fn pump(
    mut from: tcp::ReadHalf<'_>,
    mut to: tcp::WriteHalf<'_>,
    mut state: watch::Receiver<State>,
    traffic: Option<&Mutex<Traffic>>,
) -> Result<()> {
    let mut bytes = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut bytes).await? > 0 {
        let audible = state.wait_for(|state| *state != State::Silent).await;
        let Ok(State::Open { put_delay }) = audible.map(|state| *state) else {
            break;
        };
        // A client sends a request only after the last answer, so each begins a read.
        if let Some(traffic) = traffic {
            traffic.lock().count(&bytes);
        }
        if bytes.starts_with(b"PUT /") && !put_delay.is_zero() {
            tokio::time::sleep(put_delay).await;
        }
        to.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}
