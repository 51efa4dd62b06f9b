//! What tests and measuring tools start beside the product: a Kubernetes API, a [`store`] and [`brokers`].
//!
//! A [`RealCluster`] is etcd and kube-apiserver as child processes, nothing else.
//!
//! No controller runs: a deleted namespace stays `Terminating` until
//! [`RealCluster::finalize_namespace`], and nothing collects garbage. Who needs them starts
//! [`RealCluster::controllers`]. Every process is stopped by its own id when the cluster is
//! dropped, and by a watching shell when the test process dies without dropping it.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use zen_fabric_cluster::{RealCluster, User};
//! let cluster = RealCluster::start().await?;
//! let client = cluster.client(&User::admin())?;
//! # Ok(()) }
//! ```

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod brokers;
mod controllers;
mod credentials;
mod janitor;
pub mod machine;
mod process;
pub mod samples;
pub mod store;
mod tools;
mod user;

use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use kube::{Client, Config};
use serde_json::{Value, json};

pub use process::Process;
pub use tools::{Tool, find as find_tool};
pub use user::User;

use janitor::Janitor;

/// Longest time until a cluster is ready. A cold start takes about 4 s on an idle machine with two cores; this
/// leaves room for one on which several builds run.
const READY_WITHIN: Duration = Duration::from_mins(2);

/// Interval at which a test checks whether its cluster is ready, so short that waiting adds little to a start of
/// seconds.
const READY_EVERY: Duration = Duration::from_millis(100);

/// Error while a test's cluster is started or used. After an error of [`RealCluster::start`], none of its processes
/// is left running.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A program is not on this machine; the text says which, and how to get it.
    #[error("{0}")]
    Missing(String),
    /// A file, folder or process could not be made.
    #[error("{attempt}")]
    Io {
        /// Description of what was attempted, on which path.
        attempt: String,
        #[source]
        source: std::io::Error,
    },
    /// The keys for service account tokens could not be created.
    #[error("make the service account key of the test bed's API server")]
    Key,
    /// A program of the cluster, such as etcd, has ended although the test didn't stop it.
    #[error("{tool} ended before it was ready; the end of its log:\n{log}")]
    Ended {
        /// File name of the program that has ended, such as `etcd`.
        tool: String,
        /// Last lines of the log of the program that has ended.
        log: String,
    },
    /// The API server did not become ready.
    #[error(
        "the API server at {url} is not ready after {READY_WITHIN:?}; the end of its log:\n{log}"
    )]
    NotReady {
        /// URL at which the API server should answer.
        url: String,
        /// Last lines of the API server's log.
        log: String,
    },
    /// A client could not be made from a kubeconfig that the test bed wrote.
    #[error("make a client from {path}")]
    Kubeconfig {
        path: PathBuf,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The API server has refused a request by which the test's cluster is set up or changed.
    #[error("{attempt}")]
    Api {
        /// Description of the refused request, and of its object.
        attempt: String,
        #[source]
        source: Box<kube::Error>,
    },
}

impl Error {
    fn io(attempt: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let attempt = attempt.into();
        move |source| Self::Io { attempt, source }
    }
}

/// Durability of etcd's writes: with or without waiting for the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EtcdSync {
    /// etcd confirms writes before they are on disk. Even a killed etcd loses none of them; only a power cut of the
    /// machine could.
    #[default]
    Off,
    /// etcd confirms writes only when they are on disk, as in production. Measurements need this.
    On,
}

/// How a cluster is started.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Durability of etcd's writes.
    pub etcd_sync: EtcdSync,
    /// Users who may log in beside [`User::admin`], [`User::core`], [`User::gateway`] and [`User::nobody`].
    pub users: Vec<User>,
    /// Flags added to the API server's, each `--name=value`.
    pub apiserver_flags: Vec<String>,
    /// True if [`RealCluster::controllers`] will run. Pods then need their service accounts, which a controller makes.
    pub controllers: bool,
}

/// A real etcd and kube-apiserver for one test, reachable on loopback.
#[derive(Debug)]
pub struct RealCluster {
    url: String,
    users: Vec<User>,
    dir: PathBuf,
    // Order matters: the API server is stopped before its etcd, and the janitor removes the folder
    // after both.
    apiserver: Process,
    etcd: Process,
    janitor: Arc<Janitor>,
}

impl RealCluster {
    /// Starts a cluster with default options and waits until it is ready.
    pub async fn start() -> Result<Self, Error> {
        Self::start_with(Options::default()).await
    }

    /// Starts a cluster and waits until it is ready.
    pub async fn start_with(options: Options) -> Result<Self, Error> {
        let etcd_path = tools::find(Tool::Etcd)?;
        let apiserver_path = tools::find(Tool::KubeApiserver)?;
        let dir = std::env::temp_dir().join(format!("zen-fabric-cluster-{}", uuid::Uuid::new_v4()));
        fs::create_dir_all(&dir).map_err(Error::io(format!("create {}", dir.display())))?;
        let janitor = Arc::new(Janitor::start(&dir)?);

        let mut users = vec![User::admin(), User::core(), User::gateway(), User::nobody()];
        users.extend(options.users.iter().cloned());

        let etcd_url = format!("http://127.0.0.1:{}", reserve_port()?);
        let port = reserve_port()?;
        let url = format!("https://127.0.0.1:{port}");
        credentials::write(&dir, &url, &users)?;
        let etcd = Process::new(
            etcd_path,
            etcd_args(&dir, &etcd_url, options.etcd_sync),
            dir.join("etcd.log"),
            Arc::clone(&janitor),
        );
        let apiserver = Process::new(
            apiserver_path,
            apiserver_args(&dir, &etcd_url, port, &options),
            dir.join("kube-apiserver.log"),
            Arc::clone(&janitor),
        );
        let cluster = Self {
            url,
            users,
            dir,
            apiserver,
            etcd,
            janitor,
        };
        cluster.etcd.start()?;
        cluster.apiserver.start()?;
        cluster.wait_ready().await?;
        Ok(cluster)
    }

    /// Returns the API server's URL, `https://127.0.0.1:port`, which is the same after a restart.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the API server's process, to be stopped, paused and started again.
    pub const fn apiserver(&self) -> &Process {
        &self.apiserver
    }

    /// Returns the process of etcd, to be stopped, paused and started again.
    pub const fn etcd(&self) -> &Process {
        &self.etcd
    }

    /// Creates a process for another program that runs beside etcd and the API server. The caller has to start it.
    /// It ends with the test's process, however that ends.
    pub fn process(&self, program: PathBuf, args: Vec<OsString>, log: PathBuf) -> Process {
        Process::new(program, args, log, Arc::clone(&self.janitor))
    }

    /// Returns all users who may log in to the API server.
    pub fn users(&self) -> &[User] {
        &self.users
    }

    /// Returns the path of a kubeconfig by which `user` logs in, with mode 0600. It is removed with the cluster.
    pub fn kubeconfig(&self, user: &User) -> PathBuf {
        credentials::kubeconfig_path(&self.dir, user)
    }

    /// Returns the configuration by which `user` logs in. The client's own retries are off, so that a test sees
    /// every answer.
    pub fn config(&self, user: &User) -> Result<Config, Error> {
        credentials::config(&self.kubeconfig(user))
    }

    /// Creates a client that logs in as `user`, with connections of its own. A client works only in the tokio
    /// runtime in which it was made, so tests that share a cluster make one each.
    pub fn client(&self, user: &User) -> Result<Client, Error> {
        let path = self.kubeconfig(user);
        Client::try_from(self.config(user)?).map_err(|source| Error::Kubeconfig {
            path,
            source: Box::new(source),
        })
    }

    /// Waits until the API server answers `/readyz` with ok, which includes its etcd.
    pub async fn wait_ready(&self) -> Result<(), Error> {
        let poll = async {
            loop {
                for process in [&self.etcd, &self.apiserver] {
                    if !process.is_running() {
                        return Err(Error::Ended {
                            tool: process.name(),
                            log: process.log_tail(),
                        });
                    }
                }
                if self.is_ready().await {
                    return Ok(());
                }
                tokio::time::sleep(READY_EVERY).await;
            }
        };
        tokio::time::timeout(READY_WITHIN, poll)
            .await
            .unwrap_or_else(|_elapsed| {
                Err(Error::NotReady {
                    url: self.url.clone(),
                    log: self.apiserver.log_tail(),
                })
            })
    }

    /// Returns whether the API server is ready and has the namespace `default`, which it creates a moment later.
    /// Each call makes a new client, because the server writes the certificate that the client needs only while it
    /// starts.
    async fn is_ready(&self) -> bool {
        let Ok(client) = self.client(&User::admin()) else {
            return false;
        };
        for (path, needle) in [("/readyz", "ok"), ("/api/v1/namespaces/default", "Active")] {
            let Ok(request) = http::Request::get(path).body(Vec::new()) else {
                return false;
            };
            let answer = tokio::time::timeout(Duration::from_secs(5), client.request_text(request));
            if !matches!(answer.await, Ok(Ok(body)) if body.contains(needle)) {
                return false;
            }
        }
        true
    }

    /// Removes the finalizer `kubernetes` from a namespace that is being deleted, so that the deletion is finished.
    /// In a full cluster, the namespace controller does this. Objects that are still in the namespace aren't
    /// deleted.
    pub async fn finalize_namespace(&self, name: &str) -> Result<(), Error> {
        let client = self.client(&User::admin())?;
        finalize_namespace(&client, name).await
    }
}

/// Finishes the deletion of a namespace as [`RealCluster::finalize_namespace`] does, with a client that has the
/// right to do so.
pub async fn finalize_namespace(client: &Client, name: &str) -> Result<(), Error> {
    let body = json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": { "name": name }, "spec": { "finalizers": [] },
    });
    let attempt = || format!("finalize namespace {name}");
    let request = http::Request::put(format!("/api/v1/namespaces/{name}/finalize"))
        .header(http::header::CONTENT_TYPE, "application/json")
        .body(body.to_string().into_bytes())
        .map_err(std::io::Error::other)
        .map_err(Error::io(attempt()))?;
    client
        .request::<Value>(request)
        .await
        .map(drop)
        .map_err(|source| Error::Api {
            attempt: attempt(),
            source: Box::new(source),
        })
}

fn etcd_args(dir: &Path, url: &str, sync: EtcdSync) -> Vec<OsString> {
    let mut args: Vec<OsString> = vec![
        path_flag("--data-dir=", &dir.join("etcd")),
        format!("--listen-client-urls={url}").into(),
        format!("--advertise-client-urls={url}").into(),
        // One member talks to no peer; any free port will do.
        "--listen-peer-urls=http://127.0.0.1:0".into(),
        "--log-level=warn".into(),
    ];
    if sync == EtcdSync::Off {
        args.push("--unsafe-no-fsync".into());
    }
    args
}

fn apiserver_args(dir: &Path, etcd_url: &str, port: u16, options: &Options) -> Vec<OsString> {
    let private = dir.join(credentials::SERVICE_ACCOUNT_KEY);
    let public = dir.join(credentials::SERVICE_ACCOUNT_PUBLIC_KEY);
    let mut args: Vec<OsString> = vec![
        format!("--etcd-servers={etcd_url}").into(),
        format!("--secure-port={port}").into(),
        "--bind-address=127.0.0.1".into(),
        path_flag("--cert-dir=", &dir.join("certs")),
        path_flag("--service-account-key-file=", &public),
        path_flag("--service-account-signing-key-file=", &private),
        "--service-account-issuer=https://kubernetes.default.svc".into(),
        path_flag("--token-auth-file=", &dir.join(credentials::TOKENS)),
        "--authorization-mode=RBAC".into(),
        "--service-cluster-ip-range=10.0.0.0/24".into(),
        // No endpoint of the server's own: nothing in the cluster looks for it.
        "--endpoint-reconciler-type=none".into(),
    ];
    if !options.controllers {
        // Would refuse pods for want of service accounts.
        args.push("--disable-admission-plugins=ServiceAccount".into());
    }
    args.extend(options.apiserver_flags.iter().map(OsString::from));
    args
}

fn path_flag(name: &str, path: &Path) -> OsString {
    let mut flag = OsString::from(name);
    flag.push(path);
    flag
}

fn reserve_port() -> Result<u16, Error> {
    testbed::ports::reserve().map_err(Error::io("find a free port for the test bed"))
}
