//! Finds the gateways and cores that run in a cluster, and sends requests to their admin ports: directly from
//! within the cluster, and from elsewhere through its API server.

use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use kube::Client;
use serde_json::Value;

use super::http as web;
use command::cluster::{self, escaped};
use ops::kube::failure::{Cause, Failure, Verb};

/// Beginning of the label selector for the Pods that the Helm chart makes. The names of components, such as
/// `gateway`, are appended.
const OURS: &str = "app.kubernetes.io/name=zen-fabric,app.kubernetes.io/component";

/// Name of the port for health checks and metrics in the Pods that the Helm chart makes.
const ADMIN: &str = "admin";

/// Longest wait for a Pod's answer to a request that the API server forwards to it (`pods/proxy`). If a firewall
/// keeps the API server from Pods, the API server itself would try for longer.
const PASSED_ON_WITHIN: Duration = Duration::from_secs(3);

/// A running Pod of a gateway or a core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Process {
    namespace: String,
    pub(super) name: String,
    address: String,
    port: u64,
}

/// Returns the label selector for the Pods of these components, such as `core,gateway`.
pub(super) fn selector(components: &str) -> String {
    format!("{OURS} in ({components})")
}

/// Returns the running Pods that the Helm chart has made for these components in a namespace.
pub(super) async fn running(
    client: &Client,
    namespace: &str,
    components: &str,
) -> Result<Vec<Process>, Failure> {
    let selector = selector(components);
    let object = format!("pods {namespace}/{selector}");
    let selector = escaped(&selector);
    let uri = format!("/api/v1/namespaces/{namespace}/pods?labelSelector={selector}");
    cluster::list(client, &object, &uri, |pod| process(namespace, pod)).await
}

fn process(namespace: &str, pod: &Value) -> Option<Process> {
    let name = pod.pointer("/metadata/name")?.as_str()?;
    let address = pod.pointer("/status/podIP")?.as_str()?;
    // One that ends has nothing more to say, and one that begins doesn't answer yet.
    let ends = pod.pointer("/metadata/deletionTimestamp").is_some();
    if ends || pod.pointer("/status/phase")?.as_str()? != "Running" {
        return None;
    }
    let containers = pod.pointer("/spec/containers")?.as_array()?.iter();
    let mut ports = containers
        .filter_map(|it| it.get("ports")?.as_array())
        .flatten();
    let port = ports.find(|port| port.get("name").and_then(Value::as_str) == Some(ADMIN))?;
    Some(Process {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        address: address.to_owned(),
        port: port.get("containerPort")?.as_u64()?,
    })
}

impl Process {
    /// Returns the URL of the Pod's admin port within the cluster.
    pub(super) fn url(&self) -> String {
        let Self { address, port, .. } = self;
        if address.contains(':') {
            format!("http://[{address}]:{port}")
        } else {
            format!("http://{address}:{port}")
        }
    }

    /// Returns the path of a request that the API server passes on to the Pod. The path has the port's number,
    /// since the API server doesn't know the ports of a Pod by their names.
    fn path(&self, path: &str) -> String {
        let Self {
            namespace,
            name,
            port,
            ..
        } = self;
        format!("/api/v1/namespaces/{namespace}/pods/{name}:{port}/proxy{path}")
    }

    /// Sends a `GET` request to the Pod by way of the API server, and returns the answer.
    pub(super) async fn through(&self, client: &Client, path: &str) -> Result<Bytes, Failure> {
        let object = format!("pods/proxy {}/{}", self.namespace, self.name);
        let asked = cluster::text(client, object.clone(), self.path(path));
        if let Ok(answer) = tokio::time::timeout(PASSED_ON_WITHIN, asked).await {
            return answer;
        }
        Err(Failure {
            verb: Verb::Get,
            object,
            cause: Cause::TimedOut(PASSED_ON_WITHIN),
        })
    }
}

/// Sends a `GET` request to the admin port of a process. Returns the answer, or why there is none.
pub(super) async fn ask(http: &web::Client, url: &str, path: &str) -> Result<Bytes, String> {
    let uri = format!("{}{path}", url.trim_end_matches('/'));
    let request = Request::builder().uri(&uri).body(Full::new(Bytes::new()));
    let request = request.map_err(|error| format!("{uri}: {error}"))?;
    match http.send(request).await {
        Ok(answer) if answer.status().is_success() => Ok(answer.into_body()),
        Ok(answer) => Err(format!("{uri} answers {}", answer.status())),
        Err(error) => Err(format!("{uri}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_admin_port_of_a_running_pod_is_asked() {
        let mut pod = json!({
            "metadata": { "name": "core-1" },
            "spec": { "containers": [
                { "ports": [{ "name": "admin", "containerPort": 8081 }] }, { "name": "sidecar" }
            ] },
            "status": { "phase": "Running", "podIP": "fd00::1" },
        });
        let found = process("zen", &pod).unwrap();
        assert_eq!(found.name, "core-1");
        assert_eq!(found.url(), "http://[fd00::1]:8081");
        let through = "/api/v1/namespaces/zen/pods/core-1:8081/proxy/metrics";
        assert_eq!(found.path("/metrics"), through);
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        assert_eq!(process("zen", &pod), None);
    }
}
