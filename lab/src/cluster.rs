//! Starts a cluster of the lab. Its state is in files, so that another process can open it and change it.

mod add_ons;
mod node;
mod prometheus;
mod store;

use std::net::SocketAddr;

use base::tasks::Tasks;
use harness::{
    error::{Attempt as _, Error, Result},
    objects::{Answer, Kind, Objects},
};
use http::{Method, Request};
use kube::config::{Config, KubeConfigOptions, Kubeconfig};
use serde_json::Value;

pub(crate) use self::node::Node;
use crate::{
    metrics,
    shell::{Shell, until},
};

pub(crate) const PODS: Kind = ("v1", "pods");

/// The clusters that a lab can have. The position of a name is part of the cluster's addresses.
pub(crate) const NAMES: [&str; 2] = ["eu", "us"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Size {
    /// Node 0 runs everything, which takes the least CPU.
    OneNode,
    /// Nodes 1 to 3 are in the zones a, b and c. Node 0 is tainted, and runs the add-ons that aren't under test.
    ThreeZones,
}

pub(crate) struct Cluster {
    pub(crate) name: String,
    number: u8,
    /// Its commands reach this cluster as the administrator.
    pub(crate) shell: Shell,
    /// Kubernetes client with an administrator's rights.
    pub(crate) objects: Objects,
    pub(crate) tasks: Tasks,
}

impl Cluster {
    /// Opens one of [`NAMES`], and makes its credentials if it is new. It starts nothing.
    pub(crate) async fn open(lab: &Shell, name: &str) -> Result<Self> {
        let known = (0_u8..).zip(NAMES).find(|(_, known)| *known == name);
        let (number, _) = known.ok_or_else(|| Error::new(format!("find the cluster {name}")))?;
        let kubeconfig = lab.path(&format!("{name}/kubeconfig"));
        let shell = lab
            .with("CLUSTER", name)
            .with("KUBECONFIG", kubeconfig.display())
            // RFC 2544 reserves these addresses for measurements.
            .with("NODE_NET", format!("198.18.{number}"))
            .with("POD_NET", format!("10.{}", 244 + number));
        if !kubeconfig.exists() {
            shell
                .run("mkdir -p $CLUSTER; control-plane.sh prepare")
                .await?;
        }
        let attempt = format!("log in with {}", kubeconfig.display());
        let file = Kubeconfig::read_from(kubeconfig).attempt(&attempt)?;
        let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await;
        let mut config = config.attempt(&attempt)?;
        config.proxy_url = None;
        Ok(Self {
            name: name.to_owned(),
            number,
            shell,
            objects: Objects::new(kube::Client::try_from(config).attempt(attempt)?, "default"),
            tasks: Tasks::new(),
        })
    }

    /// Starts the control plane, the nodes and DNS, and waits for them.
    pub(crate) async fn start(&self, size: Size) -> Result<()> {
        self.start_part("etcd").await?;
        self.start_api_server().await?;
        let manifests = [
            self.shell.render("storage-classes.yaml")?,
            self.shell.render("add-on-rights.yaml")?,
        ];
        self.shell.apply(&manifests).await?;
        metrics::start(self).await?;
        let [first, a, b, c] = [0, 1, 2, 3].map(|number| self.node(number));
        if size == Size::OneNode {
            first.add("a").await?;
            return self.start_dns(1).await;
        }
        Box::pin(async {
            tokio::try_join!(first.add_for_add_ons(), a.add("a"), b.add("b"), c.add("c"))
        })
        .await?;
        self.start_dns(2).await
    }

    pub(crate) fn api_server(&self) -> SocketAddr {
        ([198, 18, self.number, 1], 6443).into()
    }

    pub(crate) async fn start_api_server(&self) -> Result<()> {
        self.start_part("api").await?;
        until("the API server is ready", async || {
            let request = Request::get("/readyz")
                .body(Vec::new())
                .attempt("ask /readyz")?;
            Ok(self.objects.client().request_text(request).await.is_ok())
        })
        .await?;
        self.start_part("controllers").await?;
        self.start_part("scheduler").await
    }

    /// In a real cluster, the controllers and the scheduler then lose their leases and exit. Controllers that kept
    /// running would blame the nodes for the missed heartbeats, and mark every Pod as not ready.
    pub(crate) async fn stop_api_server(&self) -> Result<()> {
        for part in ["api", "controllers", "scheduler"] {
            self.shell.kill(&format!("{}-{part}", self.name)).await?;
        }
        Ok(())
    }

    async fn start_part(&self, part: &str) -> Result<()> {
        let name = format!("{}-{part}", self.name);
        if self.shell.is_started(&name) {
            return Ok(());
        }
        self.shell
            .spawn(&name, &format!("control-plane.sh {part}"))
            .await
    }

    /// Returns the object at an API path, or null while it can't be read.
    async fn peek(&self, path: &str) -> Value {
        match self.objects.send(Method::GET, path, None).await {
            Answer::Success(object) => object,
            Answer::Rejected(..) | Answer::Lost(_) => Value::Null,
        }
    }

    /// Waits until a workload has only Pods of its newest template, and all are ready. `plural` names its kind.
    pub(crate) async fn until_rolled_out(
        &self,
        namespace: &str,
        plural: &str,
        name: &str,
    ) -> Result<()> {
        let path = format!("/apis/apps/v1/namespaces/{namespace}/{plural}/{name}");
        until(
            &format!("the Pods of {namespace}/{name} are ready"),
            async || {
                let workload = self.peek(&path).await;
                let (wanted, status) = (&workload["spec"]["replicas"], &workload["status"]);
                let counts = ["replicas", "updatedReplicas", "readyReplicas"];
                Ok(wanted.is_number()
                    && status["observedGeneration"] == workload["metadata"]["generation"]
                    && counts.iter().all(|count| status[count] == *wanted))
            },
        )
        .await
    }
}
