//! The embedded Kubernetes API: a small API server in the process.
//!
//! ```text
//! kubectl, kube-rs ──TLS──▶ server ─┐
//!                                   ├─▶ service ──▶ store (pure) ──changes──▶ log ──fdatasync
//! kube::Client in the process ──────┘      ▲                                   │
//!                                          └── answers and watches, once durable┘
//! ```
//!
//! Everything talks to it through an ordinary [`kube::Client`] and can't tell it from a cluster's;
//! one conformance suite runs on both. It deliberately does less than a real one: no server-side
//! apply (415 with the remedy), no admission, no garbage collection of dependents, no conversion
//! between versions, no answers in protobuf, no authorization beyond one token that may do all.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]
#![warn(missing_docs)]

mod builtin;
mod definition;
mod discovery;
pub mod faults;
mod jsonpath;
mod kind;
mod log;
mod meta;
mod names;
mod openapi;
mod patch;
mod protobuf;
mod refusal;
mod registry;
mod schema;
mod selector;
mod server;
mod service;
pub mod store;
mod table;
mod tls;
mod value;
mod view;
mod wire;

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use tokio_util::sync::CancellationToken;

pub use self::{
    faults::Faults,
    kind::{BuiltIn, Kind, Traits},
    log::{Error as LogError, Settings as LogSettings},
    patch::Patch,
    refusal::{Fault as FieldFault, FieldError, Refusal},
    selector::{selects, unreadable as unreadable_selector},
    tls::Error as TlsError,
};
use self::{
    service::{Api, Entropy},
    store::{Limits, RequestContext, Store},
};
use base::{disk::write_private, tasks::Tasks, time::Clock};

#[cfg(feature = "testing")]
use std::path::Path;

#[cfg(feature = "testing")]
pub use self::log::Mistake as LogMistake;
#[cfg(feature = "testing")]
use base::disk::Disk;

/// Settings of an embedded Kubernetes API server: where it listens and what it keeps on disk.
#[derive(Clone, Debug)]
pub struct Options {
    /// The directory that keeps objects, certificate and token; `None` keeps them in memory only.
    pub data_dir: Option<PathBuf>,
    /// The address to listen on; port 0 picks a free port.
    pub bind: SocketAddr,
    /// Clock for the timestamps in objects, and for the expiry of Events.
    pub clock: Arc<dyn Clock>,
}

/// Reason why an embedded Kubernetes API server can't start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The stored objects can't be read.
    #[error("open the objects of the embedded API")]
    Log(#[from] log::Error),
    /// The certificate for TLS can't be loaded or created.
    #[error("prepare the certificate of the embedded API")]
    Tls(#[from] tls::Error),
    /// The embedded API server can't listen on its address.
    #[error("listen on {address} for the embedded API: name another port, or 0 for a free one")]
    Listen {
        /// The address from [`Options::bind`].
        address: SocketAddr,
        /// Error that the operating system gave when the server tried to listen on the address.
        #[source]
        source: std::io::Error,
    },
    /// The thread that writes objects to disk can't be started.
    #[error("start the thread of the embedded API's log")]
    Thread(#[source] std::io::Error),
    /// The kubeconfig can't be written.
    #[error("write the kubeconfig {path}")]
    Kubeconfig {
        /// The path of the kubeconfig.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
}

/// Starts Kubernetes API servers that run inside this process.
#[derive(Clone, Copy, Debug)]
pub struct Server;

/// A running Kubernetes API server inside this process.
#[derive(Clone, Debug)]
pub struct Handle {
    api: Arc<Api>,
    /// The server's address, certificate and token; `None`: it doesn't listen, and only this process can call it.
    endpoint: Option<Arc<server::Endpoint>>,
}

impl Server {
    /// Starts an embedded API server that listens on an address. It stops together with `tasks`.
    ///
    /// # Errors
    /// The stored objects, the certificate or the port can't be opened. The error has the path or address.
    pub async fn start(options: Options, tasks: &Tasks) -> Result<Handle, Error> {
        let api = match &options.data_dir {
            Some(folder) => {
                let mut store = Store::new(Limits::default());
                let log_and_revision = log::LogFile::open(folder, &mut store)?;
                start_with_log(store, log_and_revision, options.clock, tasks)?
            }
            None => Self::in_memory(options.clock, tasks).api,
        };
        let identity = tls::Identity::load_or_make(options.data_dir.as_deref())?;
        let endpoint = server::start(options.bind, identity, &api, tasks).await?;
        Ok(Handle {
            api,
            endpoint: Some(Arc::new(endpoint)),
        })
    }

    /// Starts an embedded API server that keeps its objects in memory only, and serves only [`Handle::client`].
    #[must_use]
    pub fn in_memory(clock: Arc<dyn Clock>, tasks: &Tasks) -> Handle {
        start_in_memory(clock, Box::new(rand::random), tasks)
    }

    /// Starts an embedded API server as [`Server::in_memory`] does, but takes the random bits for UIDs and
    /// generated names from `entropy`, so that the same requests give the same objects.
    #[cfg(feature = "testing")]
    pub fn in_memory_with(
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
        entropy: impl Fn() -> u128 + Send + Sync + 'static,
    ) -> Handle {
        start_in_memory(clock, Box::new(entropy), tasks)
    }

    /// Starts an embedded API server that listens on no address and keeps its objects on a real or simulated `disk`.
    ///
    /// # Errors
    /// The objects that are stored on `disk` can't be read.
    #[cfg(feature = "testing")]
    pub fn on_disk(
        disk: Arc<dyn Disk>,
        settings: LogSettings,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> Result<Handle, Error> {
        let mut store = Store::new(Limits::default());
        let log_file = log::LogFile::open_on(disk, Path::new("disk"), settings, &mut store)?;
        Ok(Handle {
            api: start_with_log(store, log_file, clock, tasks)?,
            endpoint: None,
        })
    }
}

fn request_context(clock: &dyn Clock) -> RequestContext {
    RequestContext {
        now: clock.now(),
        entropy: rand::random(),
    }
}

/// Starts an API server with a new object store, which has no history and is never written to disk.
fn start_in_memory(clock: Arc<dyn Clock>, entropy: Entropy, tasks: &Tasks) -> Handle {
    let mut store = Store::new(Limits::default());
    store.create_default_namespaces(&request_context(&*clock));
    // There is no disk to write these changes to.
    drop(store.take_changes());
    store.finish_restore(&request_context(&*clock), store.revision());
    Handle {
        api: Api::new(store, clock, entropy, None, tasks.token()),
        endpoint: None,
    }
}

/// Starts an API server with a store that was read from `log_file`, whose last `resourceVersion` is `revision`.
fn start_with_log(
    mut store: Store,
    (mut log_file, revision): (log::LogFile, u64),
    clock: Arc<dyn Clock>,
    tasks: &Tasks,
) -> Result<Arc<Api>, Error> {
    store.finish_restore(&request_context(&*clock), revision);
    store.create_default_namespaces(&request_context(&*clock));
    let changes = store.take_changes();
    if !changes.is_empty() {
        log_file.write(&changes)?;
    }
    let log = Some(Arc::default());
    let api = Api::new(store, clock, Box::new(rand::random), log, tasks.token());
    api.run_log(log_file, tasks).map_err(Error::Thread)?;
    Ok(api)
}

impl Handle {
    /// Returns a client that calls the API within the process, without socket and TLS.
    #[must_use]
    pub fn client(&self) -> kube::Client {
        self.api.client()
    }

    /// Returns the address that the API server listens on; `None`: it listens on none.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        self.endpoint.as_ref().map(|endpoint| endpoint.address)
    }

    /// Returns a kubeconfig with the certificate and the token; `None`: the API server listens on no address.
    #[must_use]
    pub fn kubeconfig(&self) -> Option<String> {
        self.endpoint.as_ref().map(|endpoint| endpoint.kubeconfig())
    }

    /// Writes the kubeconfig with mode 0600, to a file beside `path` that then takes its place.
    ///
    /// # Errors
    /// The kubeconfig can't be written. An existing file at `path` is then untouched.
    pub fn write_kubeconfig(&self, path: impl Into<PathBuf>) -> Result<(), Error> {
        let path = path.into();
        let text = self.kubeconfig().unwrap_or_default();
        write_private(&path, text.as_bytes()).map_err(|source| Error::Kubeconfig { path, source })
    }

    /// Returns a handle by which a test makes chosen API requests fail.
    #[must_use]
    pub fn faults(&self) -> Faults {
        self.api.faults.clone()
    }

    /// Returns a token that is cancelled once objects can't be written to disk. [`Handle::failure`] then says why.
    #[must_use]
    pub fn broken(&self) -> CancellationToken {
        self.api.broken()
    }

    /// Returns why the API server can't write its objects to disk, or `None` while it can.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.api.failure()
    }
}
