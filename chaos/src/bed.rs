//! Test cluster for the gateways and cores of a chaos test: a real API server with the shipped kinds, roles and
//! policies, and an identity for each process, as a kubelet would give it.

pub mod clock;
pub mod dns;
pub mod fleet;
pub mod forwarding;
pub mod identity;
pub mod links;
pub mod network;
pub mod ring;

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use api::crds;
use cluster::{EtcdSync, Options, RealCluster, User};
use harness::{
    endpoints::{LOAD, create_secret, ingestor},
    error::{Attempt as _, Result},
    ledger::Dedup,
    objects::{Answer, INGESTORS, Kind, OBSERVATIONS, Objects, SHARDMAPS, eventually},
};
use http::Method;
use serde_json::json;

/// Namespace in which the gateways and cores of a chaos test run. The shipped roles and the admission policy name it.
pub const SYSTEM: &str = "zen-system";

/// Name of the fleet, the group of cores and gateways, that a chaos test starts.
pub const FLEET: &str = "zen";

/// API path of the CRDs.
pub const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// Longest wait until the API server serves a new custom resource or enforces a new policy. It takes a second,
/// longer on a busy machine.
const SERVED_WITHIN: Duration = Duration::from_mins(1);

/// Test cluster of one chaos test: API server, etcd, and the installed manifests of this project.
#[derive(Debug)]
pub struct Bed {
    pub cluster: RealCluster,
    /// Kubernetes client for the namespace of the gateways and cores, with an administrator's rights.
    pub system: Objects,
    /// Kubernetes client for the namespace of the Ingestors, with an administrator's rights.
    pub load: Objects,
    /// Folder with the logs and other files of the chaos test.
    pub dir: PathBuf,
}

impl Bed {
    /// Starts the API server and etcd, and installs the project's manifests. Logs and all other files of the chaos
    /// test go into `dir`.
    pub async fn start(dir: &Path) -> Result<Self> {
        fs::create_dir_all(dir).attempt(format!("make {}", dir.display()))?;
        // As in production: an etcd that doesn't wait for its disk would make every figure better.
        let options = Options {
            etcd_sync: EtcdSync::On,
            ..Options::default()
        };
        let cluster = RealCluster::start_with(options).await;
        let cluster = cluster.attempt("start an API server")?;
        let client = cluster.client(&User::admin()).attempt("log in")?;
        let system = Objects::new(client, SYSTEM);
        let bed = Self {
            load: system.in_namespace(LOAD),
            system,
            cluster,
            dir: dir.to_owned(),
        };
        bed.install().await?;
        Ok(bed)
    }

    /// Returns the API server's address, as the target of a proxy.
    fn api_server(&self) -> Result<SocketAddr> {
        let address = self.cluster.url().trim_start_matches("https://").parse();
        address.attempt("understand the API server's address")
    }

    async fn install(&self) -> Result<()> {
        for crd in crds() {
            let crd = serde_json::to_value(crd).attempt("write down a kind")?;
            self.system.ensure(CRDS, &crd).await?;
        }
        self.system.create_namespace().await?;
        self.load.create_namespace().await?;
        for kind in [INGESTORS, OBSERVATIONS, SHARDMAPS] {
            until_served(&self.load, kind).await?;
        }
        for (folder, objects) in [
            ("deploy/rbac", &self.load),
            ("deploy/admission", &self.system),
        ] {
            for path in manifests_in(folder)? {
                let text = fs::read_to_string(&path);
                let text = text.attempt(format!("read {}", path.display()))?;
                objects.apply(&text).await?;
            }
        }
        create_secret(&self.load).await?;
        self.until_fenced().await
    }

    /// Waits until the API server enforces the project's admission policy, which happens a moment after its creation.
    async fn until_fenced(&self) -> Result<()> {
        let probe = ingestor("probe", Dedup::PerEvent);
        self.load.create(INGESTORS, &probe).await?;
        let path = format!("{}/probe/status?dryRun=All", self.load.path(INGESTORS));
        let body = json!({
            "status": { "owner": { "holder": "nobody#1", "podUID": "none", "epoch": 0 } },
        });
        eventually("the admission policy holds", SERVED_WITHIN, async || {
            let merge = Some(("application/merge-patch+json", &body));
            let answer = self.load.send(Method::PATCH, &path, merge).await;
            Ok(matches!(answer, Answer::Rejected(403, _)))
        })
        .await?;
        self.load.delete(INGESTORS, "probe").await
    }
}

/// Waits until the API server can list the objects of a new kind.
async fn until_served(objects: &Objects, kind: Kind) -> Result<()> {
    let what = format!("{} are served", kind.1);
    eventually(&what, SERVED_WITHIN, async || {
        let answer = objects.send(Method::GET, &objects.path(kind), None).await;
        Ok(matches!(answer, Answer::Success(_)))
    })
    .await
}

/// Returns the paths of the YAML manifests in a folder of this repository, sorted.
fn manifests_in(folder: &str) -> Result<Vec<PathBuf>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let entries = fs::read_dir(root.join(folder)).attempt(format!("read {folder}"))?;
    let paths = entries.flatten().map(|entry| entry.path());
    let mut paths: Vec<PathBuf> = paths
        .filter(|path| path.extension().is_some_and(|ending| ending == "yaml"))
        .collect();
    paths.sort();
    Ok(paths)
}
