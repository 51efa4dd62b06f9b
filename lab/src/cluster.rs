//! Starts all parts of the lab's test cluster.

use std::{
    fs,
    io::Write as _,
    net::Ipv4Addr,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use harness::{
    clock::wall_clock,
    error::{Attempt as _, Error, Result},
    objects::{Answer, Objects},
};
use http::Method;
use serde_json::{Value, json};
use tokio::{
    net::{TcpListener, TcpStream},
    process::Command,
};
use tokio_util::sync::CancellationToken;
use zen_fabric::{
    ops::tasks::Tasks,
    testing::cluster::{EtcdSync, Options, Process, RealCluster, User},
};

use crate::{metrics, node, release::Release, service, storage};

/// IP address of the API server and of the node, in the lab's network namespace. RFC 2544 reserves it for measurements.
pub(crate) const NODE_IP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);

/// Configuration of the test cluster.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Folder for all files of the lab.
    pub(crate) dir: PathBuf,
    /// The `zen-fabric` program of this release.
    pub(crate) binary: PathBuf,
    /// Other releases of `zen-fabric`, each with its image tag and program.
    pub(crate) others: Vec<(String, PathBuf)>,
    /// Without it, the lab makes an image of `binary`, and installs the repository's chart.
    pub(crate) release: Option<Release>,
}

impl Plan {
    /// Returns the chart to install. A relative path starts at the repository.
    pub(crate) fn chart(&self) -> &Path {
        let packaged = self.release.as_ref().map(|it| it.chart.as_path());
        packaged.unwrap_or_else(|| Path::new("charts/zen-fabric"))
    }
}

/// Running test cluster. Dropping it ends the cluster.
pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    /// Path of the kubeconfig with which users of this machine reach the cluster.
    pub(crate) kubeconfig: PathBuf,
    pub(crate) site: Arc<Site>,
    _processes: Vec<Process>,
}

/// Values that the parts of the lab in this program share.
pub(crate) struct Site {
    pub(crate) api: RealCluster,
    /// Kubernetes client with an administrator's rights.
    pub(crate) objects: Objects,
    pub(crate) dir: PathBuf,
    pub(crate) tasks: Tasks,
}

impl Cluster {
    /// Starts the test cluster. `socket` listens on this machine's loopback interface, and users reach the API server
    /// through it.
    pub(crate) async fn start(plan: Plan, socket: TcpListener) -> Result<Self> {
        configure_network().await?;
        let options = Options {
            // As in production: an etcd that doesn't wait for its disk would make every figure better.
            etcd_sync: EtcdSync::On,
            controllers: true,
            apiserver_flags: vec![
                format!("--advertise-address={NODE_IP}"),
                // The node has no name that could be looked up.
                "--kubelet-preferred-address-types=InternalIP".to_owned(),
                // Pods learn their zone, as from 1.35 on.
                "--feature-gates=PodTopologyLabelsAdmission=true".to_owned(),
            ],
            ..Options::default()
        };
        let api = RealCluster::start_with(options).await;
        let api = api.attempt("start an API server")?;
        let controllers = api.controllers().attempt(
            "find the controllers of Kubernetes: `tools/provide.sh kube-controller-manager kube-scheduler` provides them",
        )?;
        for controller in &controllers {
            controller.start().attempt("start the controllers")?;
        }
        let client = api.client(&User::admin()).attempt("log in")?;
        let kubeconfig = plan.dir.join("kubeconfig");
        write_kubeconfig(&api, &socket, &kubeconfig)?;
        let site = Arc::new(Site {
            objects: Objects::new(client, "default"),
            api,
            dir: plan.dir.clone(),
            tasks: Tasks::new(),
        });
        site.forward(socket, CancellationToken::new(), Site::api_server);
        storage::start(&site).await?;
        service::start(&site).await?;
        metrics::start(&site).await?;
        let mut processes = Vec::from(controllers);
        processes.push(node::start(&site, &plan).await?);
        Ok(Self {
            plan,
            kubeconfig,
            site,
            _processes: processes,
        })
    }
}

impl Site {
    /// Writes a line into `lab.log`, for people who look for a reason.
    pub(crate) fn log(&self, text: &str) {
        let path = self.dir.join("lab.log");
        let file = fs::OpenOptions::new().create(true).append(true).open(path);
        // Without the log the lab works all the same.
        drop(file.and_then(|mut file| writeln!(file, "{} {text}", wall_clock())));
    }

    /// Returns the address of the API server in the lab's network.
    pub(crate) fn api_server(&self) -> Option<std::net::SocketAddr> {
        self.api.url().trim_start_matches("https://").parse().ok()
    }

    /// Lists the objects at an API path, in all namespaces.
    pub(crate) async fn list(&self, path: &str) -> Result<Vec<Value>> {
        // From the API server's cache: nothing is urgent.
        let path = format!("{path}?resourceVersion=0");
        let answer: Answer = self.objects.send(Method::GET, &path, None).await;
        let mut list = answer.into_result(format!("list {path}"))?;
        match list.get_mut("items").map(Value::take) {
            Some(Value::Array(items)) => Ok(items),
            _ => Ok(Vec::new()),
        }
    }

    /// Forwards each connection to the address that `target` returns, in the background, until `stop` is cancelled.
    /// Without an address, the connection is closed, which its sender sees as a refusal.
    pub(crate) fn forward(
        self: &Arc<Self>,
        listener: TcpListener,
        stop: CancellationToken,
        target: impl Fn(&Self) -> Option<std::net::SocketAddr> + Send + 'static,
    ) {
        let site = Arc::clone(self);
        self.tasks.spawn_contained("forward", async move {
            while let Some(Ok((mut from, _))) = stop.run_until_cancelled(listener.accept()).await {
                let Some(target) = target(&site) else {
                    continue;
                };
                site.tasks.spawn_contained("connection", async move {
                    if let Ok(mut to) = TcpStream::connect(target).await {
                        drop(from.set_nodelay(true).and_then(|()| to.set_nodelay(true)));
                        // Both ends see how it ended.
                        drop(tokio::io::copy_bidirectional(&mut from, &mut to).await);
                    }
                });
            }
        });
    }
}

/// Gives the lab's network namespace an address, and makes the addresses of Services its own.
async fn configure_network() -> Result<()> {
    for command in [
        "link set lo up",
        // A bridge without ports, since some kernels lack the type `dummy`.
        "link add home type bridge",
        &format!("addr add {NODE_IP}/32 dev home"),
        "link set home up",
        "route add default dev home",
        &format!("route add local {} dev lo", service::RANGE),
    ] {
        let output = Command::new("ip").args(command.split(' ')).output().await;
        let output = output.attempt("run ip, which Debian has in iproute2")?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return Err(Error::new(format!("run `ip {command}`: {}", why.trim())));
        }
    }
    Ok(())
}

/// Writes the administrator's kubeconfig to `path`, with the address of `socket` and with all certificates inside.
fn write_kubeconfig(api: &RealCluster, socket: &TcpListener, path: &Path) -> Result<()> {
    let attempt = || format!("write {}", path.display());
    let address = socket.local_addr().attempt(attempt())?;
    let admin = fs::read_to_string(api.kubeconfig(&User::admin())).attempt(attempt())?;
    let mut config: Value = serde_json::from_str(&admin).attempt(attempt())?;
    config["clusters"][0]["cluster"]["server"] = json!(format!("https://{address}"));
    let mut options = fs::OpenOptions::new();
    let file = options
        .create(true)
        .write(true)
        .truncate(true)
        .mode(0o600)
        .open(path);
    let written = file.and_then(|mut file| file.write_all(config.to_string().as_bytes()));
    written.attempt(attempt())
}
