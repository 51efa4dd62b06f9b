//! Creates the identities with which gateways and cores log in to the API server: a Pod with its own token for
//! each, as its kubelet would have fetched it.

use std::{fs, io::Write as _, net::SocketAddr, os::unix::fs::OpenOptionsExt as _, path::PathBuf};

use cluster::User;
use harness::{
    error::{Attempt as _, Result},
    objects::{Kind, text},
};
use http::Method;
use serde_json::{Value, json};

use super::{Bed, SYSTEM};

const PODS: Kind = ("v1", "pods");

/// Validity in seconds of a service account token for a process under test, longer than any chaos test.
const TOKEN_SECONDS: u32 = 12 * 3600;

/// Pod as which a process under test logs in to the API server.
#[derive(Clone, Debug)]
pub struct Identity {
    pub pod: String,
    pub uid: String,
    pub kubeconfig: PathBuf,
}

impl Bed {
    /// Marks a Pod as terminating, as its controller does before the kubelet sends SIGTERM.
    pub async fn delete_pod(&self, pod: &str) -> Result<()> {
        self.system.delete(PODS, pod).await
    }

    /// Removes a Pod whose process has ended, as its kubelet does.
    pub async fn remove_pod(&self, pod: &str) -> Result<()> {
        let path = format!("{}/{pod}?gracePeriodSeconds=0", self.system.path(PODS));
        let answer = self.system.send(Method::DELETE, &path, None).await;
        answer.into_result(format!("remove {pod}")).map(drop)
    }
}

impl Identity {
    /// Creates a Pod and a kubeconfig with the Pod's service account token.
    pub async fn create(bed: &Bed, account: &str, pod: &str) -> Result<Self> {
        let object = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": pod,
                // As the chart has them.
                "labels": {
                    "app.kubernetes.io/name": "zen-fabric",
                    "app.kubernetes.io/component": account.trim_start_matches("zen-fabric-"),
                },
            },
            "spec": {
                // A Pod on a node stays until its kubelet says that its process has ended.
                "nodeName": "here",
                "serviceAccountName": account,
                "containers": [{ "name": "zen-fabric", "image": "zen-fabric" }],
            },
        });
        let made = bed.system.create(PODS, &object).await?;
        let uid = text(&made, "/metadata/uid").to_owned();
        let request = json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "spec": {
                "expirationSeconds": TOKEN_SECONDS,
                "boundObjectRef": { "apiVersion": "v1", "kind": "Pod", "name": pod, "uid": uid },
            },
        });
        let path = format!("/api/v1/namespaces/{SYSTEM}/serviceaccounts/{account}/token");
        let request = Some(("application/json", &request));
        let answer = bed.system.send(Method::POST, &path, request).await;
        let answer = answer.into_result(format!("fetch a token for the pod {pod}"))?;
        let kubeconfig = bed.dir.join(format!("{pod}.kubeconfig"));
        let identity = Self {
            pod: pod.to_owned(),
            uid,
            kubeconfig,
        };
        let written = identity.write(bed, text(&answer, "/status/token"));
        written.attempt(format!("write a kubeconfig for {pod}"))?;
        Ok(identity)
    }

    /// Changes the address at which the kubeconfig reaches the API server.
    pub fn connect_through(&self, bed: &Bed, proxy: SocketAddr) -> Result<()> {
        let attempt = format!("change the kubeconfig of {}", self.pod);
        let text = fs::read_to_string(&self.kubeconfig).attempt(attempt.clone())?;
        let text = text.replace(bed.cluster.url(), &format!("https://{proxy}"));
        fs::write(&self.kubeconfig, text).attempt(attempt)
    }

    /// Writes a copy of the administrator's kubeconfig with this token.
    fn write(&self, bed: &Bed, token: &str) -> std::io::Result<()> {
        let admin = fs::read_to_string(bed.cluster.kubeconfig(&User::admin()))?;
        let mut config: Value = serde_json::from_str(&admin)?;
        config["users"][0]["user"] = json!({ "token": token });
        let mut file = fs::OpenOptions::new()
            .create(true)
            .write(true)
            .truncate(true)
            .mode(0o600)
            .open(&self.kubeconfig)?;
        file.write_all(config.to_string().as_bytes())
    }
}
