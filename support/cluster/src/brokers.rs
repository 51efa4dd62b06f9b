//! A real Kafka or NATS server for tests, on the loopback interface. `make tools tools-long` provides them.

mod kafka;
mod nats;

use std::{
    collections::BTreeMap,
    io::{Error, Result},
    path::Path,
    time::Duration,
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::Process;

/// Password of all users. Only `shop` may write, and only to `hooks`; `guest` has no rights.
pub const PASSWORD: &str = "x7Tq-v2Lm-9bRw";

/// Longest time for a start or for one of Kafka's tools. They take seconds on a machine that does nothing else.
const PATIENCE: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Kafka,
    Nats,
}

/// What a broker is started for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Plain text without a login.
    Open,
    /// TLS and logins. Kafka has an open listener too, for its own tools.
    Secured,
    /// As `Open`, but Java gets its optimizing compiler, which costs more CPU than a short test saves by it.
    Measured,
    /// As `Secured`, but NATS expects the TLS handshake before its greeting.
    HandshakeFirst,
    /// As `Open`, but Kafka advertises a port on which nothing listens.
    Misadvertised,
}

/// A broker's process, which ends when this is dropped.
#[derive(Debug)]
pub struct Broker {
    pub kind: Kind,
    /// The open listener of Kafka, and the only one of NATS.
    pub address: String,
    /// Kafka's listener with TLS and SASL, if it is secured.
    pub sasl_address: String,
    /// Kafka's listener that asks for a client certificate, if it is secured.
    pub mutual_tls_address: String,
    pub certificates: Certificates,
    mode: Mode,
    /// Number of brokers in its cluster. Each has a replica of every topic or stream.
    replicas: usize,
    // Ends before its folder is deleted.
    process: Process,
    dir: TempDir,
}

/// All texts are PEM.
#[derive(Debug)]
pub struct Certificates {
    pub ca: String,
    /// Certificate of `127.0.0.1` with the name `shop`, for the broker and for clients.
    pub certificate: String,
    pub key: String,
}

/// Settings of a topic or a stream.
#[derive(Clone, Copy, Debug, Default)]
pub struct Topic {
    pub max_message_bytes: Option<i32>,
    /// Only for Kafka.
    pub is_compacted: bool,
    /// Only for NATS.
    pub has_no_ack: bool,
}

/// A record of Kafka, or a message of a stream.
#[derive(Clone, Debug)]
pub struct Stored {
    /// Empty for Kafka.
    pub subject: String,
    pub key: Option<String>,
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

/// A broker's process before its start.
struct Setup<'a> {
    dir: &'a Path,
    mode: Mode,
    /// Index of this broker in `cluster`.
    node: usize,
    addresses: &'a Addresses,
    cluster: &'a [Addresses],
}

/// As in [`Broker`], and last the one at which a cluster's members talk to each other.
type Addresses = [String; 4];

impl Certificates {
    pub fn create() -> std::result::Result<Self, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, "shop");
        let key = KeyPair::generate()?;
        Ok(Self {
            ca: ca.pem(),
            certificate: params.signed_by(&key, &ca)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

impl Broker {
    /// Starts a broker with a new folder in `parent`, and waits until it listens.
    pub async fn start(kind: Kind, mode: Mode, parent: &Path) -> Result<Self> {
        let mut cluster = Self::start_cluster(kind, mode, 1, parent).await?;
        Ok(cluster.swap_remove(0))
    }

    /// Starts the brokers of one cluster, and waits until all listen.
    pub async fn start_cluster(
        kind: Kind,
        mode: Mode,
        size: usize,
        parent: &Path,
    ) -> Result<Vec<Self>> {
        let mut cluster = vec![Addresses::default(); size];
        for address in cluster.iter_mut().flatten() {
            *address = testbed::ports::reserve_address()?.to_string();
        }
        // Kafka listens only once a majority runs.
        let starts = cluster
            .iter()
            .enumerate()
            .map(|node| Self::start_node(kind, mode, node, &cluster, parent));
        futures::future::try_join_all(starts).await
    }

    async fn start_node(
        kind: Kind,
        mode: Mode,
        (node, addresses): (usize, &Addresses),
        cluster: &[Addresses],
        parent: &Path,
    ) -> Result<Self> {
        let dir = tempfile::tempdir_in(parent.canonicalize()?)?;
        let certificates = Certificates::create().map_err(Error::other)?;
        std::fs::write(dir.path().join("ca.pem"), &certificates.ca)?;
        let identity = format!("{}{}", certificates.key, certificates.certificate);
        std::fs::write(dir.path().join("broker.pem"), identity)?;
        let setup = Setup {
            dir: dir.path(),
            mode,
            node,
            addresses,
            cluster,
        };
        let process = match kind {
            Kind::Kafka => kafka::prepare(&setup).await?,
            Kind::Nats => nats::prepare(&setup)?,
        };
        let [address, sasl_address, mutual_tls_address, _] = addresses.clone();
        let broker = Self {
            kind,
            address,
            sasl_address,
            mutual_tls_address,
            certificates,
            mode,
            replicas: cluster.len(),
            process,
            dir,
        };
        broker.restart().await?;
        Ok(broker)
    }

    /// Ends the broker with SIGKILL.
    pub fn kill(&self) -> Result<()> {
        self.process.kill().map_err(Error::other)
    }

    /// Starts the broker with the data and the ports that it had, and waits until it listens.
    pub async fn restart(&self) -> Result<()> {
        self.process.start().map_err(Error::other)?;
        let listening = async {
            while self.process.is_running() {
                if TcpStream::connect(&self.address).await.is_ok() {
                    return true;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            false
        };
        if tokio::time::timeout(PATIENCE, listening).await == Ok(true) {
            return Ok(());
        }
        let (kind, log) = (self.kind, self.process.log_tail());
        Err(Error::other(format!("{kind:?} doesn't listen:\n{log}")))
    }

    /// Returns the `spec` of a Destination that writes to this topic or subject of an open broker.
    #[must_use]
    pub fn destination_spec(&self, topic: &str) -> Value {
        let addresses = [&self.address];
        match self.kind {
            Kind::Kafka => {
                json!({ "kafka": { "brokers": addresses, "topic": topic, "plaintext": true } })
            }
            Kind::Nats => {
                json!({ "nats": { "servers": addresses, "subject": topic, "plaintext": true } })
            }
        }
    }

    /// Creates a topic with three partitions, or a stream for the subject of the same name and those below `NAME.ok`.
    pub async fn create(&self, name: &str, topic: Topic) -> Result<()> {
        match self.kind {
            Kind::Kafka => self.create_topic(name, topic).await,
            Kind::Nats => self.create_stream(name, topic).await.map_err(Error::other),
        }
    }

    /// Returns all that a topic or stream has. Kafka's is read by its own consumer, so bodies must be one line.
    pub async fn read(&self, name: &str) -> Result<Vec<Stored>> {
        match self.kind {
            Kind::Kafka => self.read_topic(name).await,
            Kind::Nats => self.read_stream(name).await.map_err(Error::other),
        }
    }
}
