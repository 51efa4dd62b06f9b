//! Runs Bento and Argo Events, each with NATS servers of its own.

mod argo_objects;

use std::{
    ffi::OsString,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_nats::jetstream;
use base::testing::provided;
use cluster::Process;
use futures::TryStreamExt as _;
use harness::{
    endpoints::SECRET,
    error::{Attempt as _, Error, Result},
    objects::eventually,
    receiver::Receiver,
    sender::HttpClient,
};
use tempfile::TempDir;

use super::{CONNECTIONS, Running};
use crate::generator::{Requests, Sender};

/// Returns the path of a peer's route. Bento has only the first. All are equally long, as [`Requests::paths`] needs.
pub(super) fn path_of(route: usize) -> String {
    format!("/hook-{route:03}")
}

/// Name and subject of the stream in the settings of Bento.
const STREAM: &str = "hooks";

const START_WITHIN: Duration = Duration::from_mins(1);

/// Lets Go collect garbage at a quarter of its usual frequency, which saves each peer CPU and costs it memory.
const RARE_COLLECTIONS: &str = "GOGC=400";

/// NATS and Argo Events work on one message at a time, so a second thread only looks for work.
const ONE_THREAD: &str = "GOMAXPROCS=1";

/// A `Sensor` subscribes all of its triggers at once, and with 128 that didn't always finish.
const ROUTES_OF_A_SENSOR: usize = 16;

/// When NATS syncs its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncInterval {
    /// Before it acknowledges a message.
    Always,
    /// Every two minutes.
    Default,
}

/// The NATS servers of a peer. Each has a copy of every message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bus {
    pub(super) servers: usize,
    pub(super) sync: SyncInterval,
}

/// The processes of a peer, and their files.
struct Peer {
    // They end before their folder is deleted. The NATS servers come first.
    processes: Vec<Process>,
    dir: TempDir,
    endpoint: SocketAddr,
    servers: Vec<SocketAddr>,
    receiver: Receiver,
}

fn free_address() -> Result<SocketAddr> {
    testbed::ports::reserve_address().attempt("find a free port")
}

fn find(program: &str) -> Result<PathBuf> {
    provided::find(program).map_err(Error::new)
}

impl Peer {
    /// Starts the peer's NATS servers with the stream [`STREAM`], and returns a client of them.
    async fn start(
        scratch: &Path,
        bus: Bus,
        receiver: Receiver,
    ) -> Result<(Self, jetstream::Context)> {
        fs::create_dir_all(scratch).attempt("make the scratch folder")?;
        let addresses = || (0..bus.servers).map(|_| free_address());
        let mut peer = Self {
            processes: Vec::new(),
            dir: tempfile::tempdir_in(scratch).attempt("make a peer's folder")?,
            endpoint: free_address()?,
            servers: addresses().collect::<Result<_>>()?,
            receiver,
        };
        let routes: Vec<_> = addresses().collect::<Result<_>>()?;
        for (number, server) in peer.servers.clone().into_iter().enumerate() {
            let config = server_config(peer.dir.path(), (number, server), &routes, bus.sync);
            let config = peer.write(&format!("nats-{number}.conf"), &config)?;
            let command = [find("nats-server")?.into(), "-c".into(), config];
            peer.spawn(&[RARE_COLLECTIONS, ONE_THREAD], &command)?;
            peer.until_listening(server).await?;
        }
        let client = Box::pin(async_nats::connect(peer.bus_url())).await;
        let client = jetstream::new(client.attempt("connect to NATS")?);
        let stream = jetstream::stream::Config {
            num_replicas: bus.servers,
            ..STREAM.into()
        };
        // This fails until the servers have elected a leader.
        let is_created = async || Ok(client.create_stream(stream.clone()).await.is_ok());
        eventually("NATS has made a stream", START_WITHIN, is_created).await?;
        Ok((peer, client))
    }

    /// Returns the URL of the first NATS server, which tells its clients of the others.
    fn bus_url(&self) -> String {
        format!("nats://{}", self.servers[0])
    }

    /// Writes a file with its placeholders filled in, and returns its path.
    fn write(&self, name: &str, template: &str) -> Result<OsString> {
        let text = template
            .replace("$PORT", &self.endpoint.port().to_string())
            .replace("$PATH", &path_of(0))
            .replace("$SECRET", SECRET)
            .replace("$BUS", &self.bus_url())
            .replace("$REPLICAS", &self.servers.len().to_string())
            .replace("$RECEIVER", &self.receiver.url());
        let path = self.dir.path().join(name);
        let folder = fs::create_dir_all(path.with_file_name(""));
        folder
            .and_then(|()| fs::write(&path, text))
            .attempt(format!("write {name}"))?;
        Ok(path.into())
    }

    /// Starts a command with these environment variables, each given as `NAME=value`.
    fn spawn(&mut self, variables: &[&str], command: &[OsString]) -> Result<()> {
        let attempt = format!("start {}", command.join(" ".as_ref()).display());
        let variables = variables.iter().map(OsString::from);
        let args = variables.chain(command.iter().cloned()).collect();
        let log = self.dir.path().join("log");
        let process = Process::alone("env".into(), args, log).attempt(&attempt)?;
        process.start().attempt(attempt)?;
        self.processes.push(process);
        Ok(())
    }

    async fn until_listening(&self, address: SocketAddr) -> Result<()> {
        let listens = async || Ok(tokio::net::TcpStream::connect(address).await.is_ok());
        let listening = eventually("it listens", START_WITHIN, listens).await;
        let log = self
            .processes
            .last()
            .map(Process::log_tail)
            .unwrap_or_default();
        listening.attempt(format!("start a peer, whose log ends with {log:?}"))
    }

    /// Waits until the peer listens, and checks that it verifies requests.
    async fn into_running(self) -> Result<Running> {
        self.until_listening(self.endpoint).await?;
        let path = path_of(0);
        let url = format!("http://{}{path}", self.endpoint);
        let status = HttpClient::default().status_unsigned(&url).await?;
        if !status.is_client_error() {
            return Err(Error::new(format!(
                "a peer answers an unsigned request with {status}"
            )));
        }
        let mut sender = Sender::new(self.endpoint, CONNECTIONS, "", Requests::github(&path));
        sender.success = 200;
        let mut storage_pids: Vec<_> = self.processes.iter().filter_map(Process::id).collect();
        Ok(Running {
            sender,
            received: Arc::clone(&self.receiver.received),
            pids: storage_pids.split_off(self.servers.len()),
            storage_pids,
            traffic: None,
            _processes: Box::new(self),
        })
    }
}

/// Returns the settings of a NATS server. `routes` has the address at which each server listens for the others.
fn server_config(
    dir: &Path,
    (number, address): (usize, SocketAddr),
    routes: &[SocketAddr],
    sync: SyncInterval,
) -> String {
    let interval = match sync {
        SyncInterval::Always => "always",
        SyncInterval::Default => "2m",
    };
    let dir = dir.display();
    let alone = format!(
        "listen: {address}\njetstream {{ store_dir: \"{dir}/nats-{number}\", sync_interval: \"{interval}\" }}\n"
    );
    if routes.len() == 1 {
        return alone;
    }
    let own = routes[number];
    let routes = routes.iter().map(|it| format!("\"nats://{it}\""));
    let routes = routes.collect::<Vec<_>>().join(", ");
    format!(
        "{alone}server_name: n{number}\ncluster {{ name: peers, listen: \"{own}\", routes: [{routes}] }}\n"
    )
}

/// Starts one Bento with two streams: from HTTP to NATS, and from NATS to the receiver.
pub(super) async fn bento(scratch: &Path, bus: Bus, receiver: Receiver) -> Result<Running> {
    let (mut peer, _) = Peer::start(scratch, bus, receiver).await?;
    let command = [
        find("bento")?.into(),
        "-c".into(),
        peer.write("general.yaml", include_str!("bento/general.yaml"))?,
        "streams".into(),
        "--no-api".into(),
        peer.write("accept.yaml", include_str!("bento/accept.yaml"))?,
        peer.write("deliver.yaml", include_str!("bento/deliver.yaml"))?,
    ];
    peer.spawn(&[RARE_COLLECTIONS], &command)?;
    peer.into_running().await
}

/// Starts an `EventSource` and its `Sensor`s. They read Secrets from a fixed path, so the peer's folder is their root.
pub(super) async fn argo_events(
    scratch: &Path,
    bus: Bus,
    receiver: Receiver,
    routes: usize,
) -> Result<Running> {
    let (mut peer, bus) = Peer::start(scratch, bus, receiver).await?;
    let deleted = bus.delete_stream(STREAM).await;
    deleted.attempt("delete the stream that only Bento uses")?;
    let root = peer.dir.path().to_owned();
    fs::copy(find("argo-events")?, root.join("program")).attempt("copy Argo Events")?;
    peer.write("argo-events/secrets/github/token", SECRET)?;
    peer.write("bus.yaml", include_str!("argo-events/bus.yaml"))?;
    peer.write("source.yaml", &argo_objects::source(routes).to_string())?;
    let variables = ["LOG_LEVEL=error", RARE_COLLECTIONS, ONE_THREAD];
    let in_root = |role: &str, file: &str| {
        let unshare = ["unshare", "--map-root-user", "--root"].map(OsString::from);
        let command = ["/program", role, file, "/bus.yaml"].map(OsString::from);
        [&unshare[..], &[root.clone().into()], &command].concat()
    };
    peer.spawn(&variables, &in_root("source", "/source.yaml"))?;
    // The source makes the stream.
    peer.until_listening(peer.endpoint).await?;
    for first in (0..routes).step_by(ROUTES_OF_A_SENSOR) {
        let (end, file) = (
            routes.min(first + ROUTES_OF_A_SENSOR),
            format!("sensor-{first}.yaml"),
        );
        peer.write(&file, &argo_objects::sensor(first..end).to_string())?;
        peer.spawn(&variables, &in_root("sensor", &format!("/{file}")))?;
        until_subscribed(&bus, end).await?;
    }
    peer.into_running().await
}

async fn until_subscribed(bus: &jetstream::Context, triggers: usize) -> Result<()> {
    eventually("the Sensor has subscribed", START_WITHIN, async || {
        let stream = bus
            .get_stream("default")
            .await
            .attempt("find the stream of Argo Events")?;
        // With replicas, a consumer is listed before it has begun, and it takes only events that come later.
        let consumers = stream.consumers().try_collect::<Vec<_>>().await;
        Ok(consumers
            .is_ok_and(|all| all.iter().filter(|it| it.num_waiting > 0).count() == triggers))
    })
    .await
}
