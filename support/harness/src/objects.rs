//! Kubernetes client for tests, which reads, writes and damages objects as JSON.

use http::{Method, Request};
use kube::Client;
use serde_json::{Value, json};

use crate::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
};

/// Kubernetes client for the objects of one namespace, with the rights of one identity.
#[derive(Clone)]
pub struct Objects {
    client: Client,
    namespace: String,
}

/// Kind of Kubernetes objects as in API paths: the API group with version, and the plural name. Example:
/// `("zen.watcher.io/v1", "ingestors")`.
pub type Kind = (&'static str, &'static str);

pub const LEASES: Kind = ("coordination.k8s.io/v1", "leases");
pub const DESTINATIONS: Kind = ("zen.watcher.io/v1", "destinations");
pub const INGESTORS: Kind = ("zen.watcher.io/v1", "ingestors");
pub const OBSERVATIONS: Kind = ("zen.watcher.io/v1", "observations");
pub const SHARDMAPS: Kind = ("zen.watcher.io/v1", "shardmaps");

/// Outcome of a request to the API server.
#[derive(Clone, Debug)]
pub enum Answer {
    /// The request succeeded. The value is the object; it may be a status after a deletion.
    Success(Value),
    /// The API server refused the request: HTTP status and message.
    Rejected(u16, String),
    /// No answer arrived. The API server may have executed the request or not.
    Lost(String),
}

impl Answer {
    /// Returns the object from the API server's answer, or an error. `attempt` describes the request in the error's
    /// message.
    pub fn into_result(self, attempt: impl Into<String>) -> Result<Value> {
        match self {
            Self::Success(value) => Ok(value),
            Self::Rejected(code, why) => {
                Err(format!("the API server answered {code}: {why}")).attempt(attempt)
            }
            Self::Lost(why) => Err(why).attempt(attempt),
        }
    }

    /// Returns the object in the API server's answer, or `None` if the server refused the request with the HTTP status
    /// `status`. The caller expects this refusal, for example a 404 when it deletes an object, so it is no error.
    fn allow_status(self, status: u16, attempt: String) -> Result<Option<Value>> {
        match self {
            Self::Rejected(code, _) if code == status => Ok(None),
            Self::Success(_) | Self::Rejected(..) | Self::Lost(_) => {
                self.into_result(attempt).map(Some)
            }
        }
    }
}

impl std::fmt::Debug for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Objects")
            .field("namespace", &self.namespace)
            .finish_non_exhaustive()
    }
}

impl Objects {
    /// Creates a Kubernetes client for the objects of `namespace`, with the rights of `client`.
    pub fn new(client: Client, namespace: &str) -> Self {
        Self {
            client,
            namespace: namespace.to_owned(),
        }
    }

    /// Returns a Kubernetes client for the objects of another namespace, with the same identity.
    #[must_use]
    pub fn in_namespace(&self, namespace: &str) -> Self {
        Self::new(self.client.clone(), namespace)
    }

    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the API path of all objects of a kind in this client's namespace.
    pub fn path(&self, (version, plural): Kind) -> String {
        let root = if version.contains('/') { "apis" } else { "api" };
        format!("/{root}/{version}/namespaces/{}/{plural}", self.namespace)
    }

    /// Sends a request to the API server. `body` is the content type and the JSON to send.
    pub async fn send(&self, method: Method, path: &str, body: Option<(&str, &Value)>) -> Answer {
        let mut request = Request::builder().method(method).uri(path);
        let mut bytes = Vec::new();
        if let Some((content, body)) = body {
            request = request.header(http::header::CONTENT_TYPE, content);
            bytes = body.to_string().into_bytes();
        }
        let request = match request.body(bytes) {
            Ok(request) => request,
            Err(error) => return Answer::Lost(error.to_string()),
        };
        match self.client.request::<Value>(request).await {
            Ok(value) => Answer::Success(value),
            Err(kube::Error::Api(status)) => Answer::Rejected(status.code, status.message.clone()),
            Err(error) => Answer::Lost(error.to_string()),
        }
    }

    /// Reads an object from the API server; returns `None` if it does not exist.
    pub async fn get(&self, kind: Kind, name: &str) -> Result<Option<Value>> {
        let path = format!("{}/{name}", self.path(kind));
        let answer = self.send(Method::GET, &path, None).await;
        answer.allow_status(404, format!("read {path}"))
    }

    /// Lists all objects of a kind in this client's namespace, page by page.
    pub async fn list(&self, kind: Kind) -> Result<Vec<Value>> {
        let path = self.path(kind);
        let (mut query, mut objects) = ("?limit=500".to_owned(), Vec::new());
        loop {
            let page = format!("{path}{query}");
            let page = self.send(Method::GET, &page, None).await;
            let mut page = page.into_result(format!("list {path}"))?;
            if let Some(Value::Array(items)) = page.get_mut("items") {
                objects.append(items);
            }
            match text(&page, "/metadata/continue") {
                "" => return Ok(objects),
                next => query = format!("?limit=500&continue={next}"),
            }
        }
    }

    pub async fn create(&self, kind: Kind, object: &Value) -> Result<Value> {
        let path = self.path(kind);
        self.send(Method::POST, &path, Some(("application/json", object)))
            .await
            .into_result(format!("create {} in {path}", name_of(object)))
    }

    /// Creates an object in the API server, unless one with its name exists.
    pub async fn ensure(&self, path: &str, object: &Value) -> Result<()> {
        let body = Some(("application/json", object));
        let answer = self.send(Method::POST, path, body).await;
        answer
            .allow_status(409, format!("create {} in {path}", name_of(object)))
            .map(drop)
    }

    /// Changes an object by a JSON merge patch, without a check of the resource version.
    pub async fn merge(&self, kind: Kind, name: &str, patch: &Value) -> Result<Value> {
        let path = format!("{}/{name}", self.path(kind));
        self.send(
            Method::PATCH,
            &path,
            Some(("application/merge-patch+json", patch)),
        )
        .await
        .into_result(format!("patch {path}"))
    }

    /// Deletes an object from the API server. Succeeds also if the object does not exist.
    pub async fn delete(&self, kind: Kind, name: &str) -> Result<()> {
        let path = format!("{}/{name}", self.path(kind));
        let answer = self.send(Method::DELETE, &path, None).await;
        answer.allow_status(404, format!("delete {path}")).map(drop)
    }

    /// Creates every object of a manifest, as `kubectl create` does. Existing objects stay unchanged. Objects
    /// without a namespace go into this client's namespace.
    pub async fn apply(&self, manifest: &str) -> Result<()> {
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(manifest).attempt("read a manifest of deploy/")?;
        for document in documents {
            let text = |path: &str| text(&document, path);
            let version = text("/apiVersion");
            let root = if version.contains('/') { "apis" } else { "api" };
            let kind = text("/kind");
            let scope = match text("/metadata/namespace") {
                "" if CLUSTER_SCOPED.iter().any(|prefix| kind.starts_with(prefix)) => String::new(),
                "" => format!("/namespaces/{}", self.namespace),
                namespace => format!("/namespaces/{namespace}"),
            };
            let plural = plural(kind);
            self.ensure(&format!("/{root}/{version}{scope}/{plural}"), &document)
                .await?;
        }
        Ok(())
    }

    /// Creates the namespace of this client, unless it exists.
    pub async fn create_namespace(&self) -> Result<()> {
        let object = json!({
            "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": self.namespace },
        });
        self.ensure("/api/v1/namespaces", &object).await
    }
}

/// Beginnings of the names of kinds that have no namespace, such as `ClusterRole`, as far as the manifests in
/// `deploy/` use them.
const CLUSTER_SCOPED: [&str; 2] = ["Cluster", "ValidatingAdmission"];

/// Returns the text at a JSON pointer, or an empty string.
#[must_use]
pub fn text<'v>(object: &'v Value, path: &str) -> &'v str {
    let found = object.pointer(path).and_then(Value::as_str);
    found.unwrap_or_default()
}

/// Returns the name of a Kubernetes object, or an empty string.
#[must_use]
pub fn name_of(object: &Value) -> &str {
    text(object, "/metadata/name")
}

/// Returns the plural of a kind as Kubernetes forms it, in lower case: `policy` becomes `policies`.
fn plural(kind: &str) -> String {
    let kind = kind.to_lowercase();
    match kind.strip_suffix('y') {
        Some(stem) => format!("{stem}ies"),
        None => format!("{kind}s"),
    }
}

/// Returns whether an object has the condition `Ready`.
#[must_use]
pub fn is_ready(object: &Value) -> bool {
    condition(object, "Ready").is_some_and(|it| text(it, "/status") == "True")
}

/// Returns an object's condition of this type.
#[must_use]
pub fn condition<'v>(object: &'v Value, name: &str) -> Option<&'v Value> {
    let conditions = object.pointer("/status/conditions")?.as_array()?;
    conditions.iter().find(|it| text(it, "/type") == name)
}

/// Waits until `condition` holds. Fails after `timeout`.
pub async fn eventually<F: Future<Output = Result<bool>>>(
    what: &str,
    timeout: std::time::Duration,
    mut condition: impl FnMut() -> F,
) -> Result<()> {
    let start = Moment::now();
    while !condition().await? {
        if start.elapsed() > timeout {
            return Err(Error::new(format!(
                "wait until {what}: not within {timeout:?}"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Interval at which [`eventually`] checks a condition again. Measured times do not depend on it.
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(50);
