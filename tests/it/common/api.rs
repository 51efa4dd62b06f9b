//! Starts an API server for a test, and reads and writes its objects.

use std::{
    fmt::Debug,
    pin::Pin,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use api::{Ingestor, crds};
use base::{IngestorUid, tasks::Tasks, time::SystemClock};
use bytes::Bytes;
use embedded::{Options, Server};
use http_body::Frame;
use k8s_openapi::{NamespaceResourceScope, api::core::v1::Namespace};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::{Patch, PostParams},
    client::Body,
    core::{Request, Status},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tempfile::TempDir;
use tower::BoxError;

use crate::command::{Output, zen_fabric_with};

/// An embedded API server on a free port, and a folder with its kubeconfig. The server ends when this is dropped.
pub(crate) struct Cluster {
    pub(crate) client: Client,
    pub(crate) kubeconfig: String,
    _dir: TempDir,
    tasks: Tasks,
}

impl Cluster {
    /// Starts an API server with this project's CRDs and the namespaces `zen-system` and `team-a`.
    pub(crate) async fn new() -> Self {
        let cluster = Self::without_crds().await;
        install(&cluster.client, &["zen-system", "team-a"]).await;
        cluster
    }

    pub(crate) async fn without_crds() -> Self {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::new());
        let options = Options {
            data_dir: None,
            bind: ([127, 0, 0, 1], 0).into(),
            clock: Arc::new(SystemClock),
        };
        let server = Server::start(options, &tasks).await.unwrap();
        let kubeconfig = dir.path().join("kubeconfig");
        server.write_kubeconfig(&kubeconfig).unwrap();
        Self {
            client: server.client(),
            kubeconfig: kubeconfig.display().to_string(),
            _dir: dir,
            tasks,
        }
    }

    pub(crate) fn api<K: Namespaced>(&self, namespace: &str) -> Api<K> {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// Runs a command of `zen-fabric` against this API server.
    pub(crate) async fn run(&self, line: &str) -> Output {
        zen_fabric_with(line, &[("KUBECONFIG", &self.kubeconfig)], "").await
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}

/// A kind whose objects are in namespaces.
pub(crate) trait Namespaced:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
{
}

impl<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>> Namespaced for K {}

/// Requests with default parameters, which must succeed.
pub(crate) trait ApiExt<K> {
    async fn items(&self) -> Vec<K>;
    async fn create_from(&self, manifest: Value) -> K;
    async fn merge_patch(&self, name: &str, patch: Value) -> K;
    async fn merge_status(&self, name: &str, status: Value) -> K;
    /// Merges `fields` into an object, or creates it of them.
    async fn upsert(&self, name: &str, fields: Value) -> K;
    async fn delete_named(&self, name: &str);
}

impl<K: Resource + Clone + Debug + DeserializeOwned + Serialize> ApiExt<K> for Api<K> {
    async fn items(&self) -> Vec<K> {
        self.list(&Default::default()).await.unwrap().items
    }

    async fn create_from(&self, manifest: Value) -> K {
        let object = serde_json::from_value(manifest).unwrap();
        self.create(&PostParams::default(), &object).await.unwrap()
    }

    async fn merge_patch(&self, name: &str, patch: Value) -> K {
        let (params, patch) = (Default::default(), Patch::Merge(patch));
        self.patch(name, &params, &patch).await.unwrap()
    }

    async fn merge_status(&self, name: &str, status: Value) -> K {
        let patch = Patch::Merge(json!({ "status": status }));
        let params = Default::default();
        self.patch_status(name, &params, &patch).await.unwrap()
    }

    async fn upsert(&self, name: &str, mut fields: Value) -> K {
        if self.get_opt(name).await.unwrap().is_some() {
            return self.merge_patch(name, fields).await;
        }
        fields["metadata"]["name"] = name.into();
        self.create_from(fields).await
    }

    async fn delete_named(&self, name: &str) {
        self.delete(name, &Default::default()).await.unwrap();
    }
}

/// Creates a Kubernetes object from its manifest.
pub(crate) async fn create<K>(client: &Client, namespace: &str, manifest: Value) -> K
where
    K: Namespaced + Clone + Debug + DeserializeOwned + Serialize,
{
    let api = Api::namespaced(client.clone(), namespace);
    api.create_from(manifest).await
}

/// Installs this project's CRDs, and creates namespaces.
pub(crate) async fn install(client: &Client, namespaces: &[&str]) {
    // Hundreds of tests install them, so they are generated once, and the answers aren't decoded.
    static CRDS: LazyLock<Vec<String>> =
        LazyLock::new(|| crds().iter().map(|crd| json!(crd).to_string()).collect());
    for crd in CRDS.iter() {
        let url = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
        let request = Request::new(url).create(&PostParams::default(), crd.clone().into());
        client.request_text(request.unwrap()).await.unwrap();
    }
    for name in namespaces {
        namespace(client, name).await;
    }
}

pub(crate) async fn namespace(client: &Client, name: &str) -> Namespace {
    let manifest = json!({ "metadata": { "name": name } });
    Api::all(client.clone()).create_from(manifest).await
}

/// Returns an Ingestor that takes unsigned webhooks and maps them to constants. `spec` is a merge patch for that.
pub(crate) fn ingestor_manifest(namespace: &str, name: &str, spec: Value) -> Value {
    let mut manifest = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": name, "namespace": namespace },
        "spec": {
            "source": { "webhook": { "auth": [{ "none": {} }] } },
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "info" },
                "eventType": { "value": "test" },
            },
        },
    });
    json_patch::merge(&mut manifest["spec"], &spec);
    manifest
}

pub(crate) fn uid_of(ingestor: &Ingestor) -> IngestorUid {
    IngestorUid(ingestor.uid().unwrap().into())
}

/// Takes the API server away from a client that [`switched`] has made.
#[derive(Clone, Default)]
pub(crate) struct Switch(Arc<AtomicBool>);

impl Switch {
    pub(crate) fn set_connected(&self, connected: bool) {
        self.0.store(!connected, Ordering::SeqCst);
    }

    fn is_off(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Returns a client whose requests fail while the switch is off: with the answer `refusal`, or else without any.
/// Open watches then end in order, or else break.
pub(crate) fn switched(inner: Client, switch: &Switch, refusal: Option<Status>) -> Client {
    let switch = switch.clone();
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let (inner, mut switch, refusal) = (inner.clone(), switch.clone(), refusal.clone());
        async move {
            let breaks = refusal.is_none();
            let response = if switch.is_off() {
                let status = refusal.ok_or(SWITCHED_OFF)?;
                // The refusal itself can be read.
                switch = Switch::default();
                let body = Body::from(serde_json::to_vec(&status)?);
                http::Response::builder().status(status.code).body(body)?
            } else {
                inner.send(request).await?
            };
            Ok::<_, BoxError>(response.map(|body| SwitchedBody {
                body,
                switch,
                breaks,
            }))
        }
    });
    Client::new(service, "default")
}

const SWITCHED_OFF: &str = "the API server is switched off";

struct SwitchedBody {
    body: Body,
    switch: Switch,
    breaks: bool,
}

impl http_body::Body for SwitchedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if self.switch.is_off() {
            return Poll::Ready(self.breaks.then(|| Err(SWITCHED_OFF.into())));
        }
        polled.map_err(Into::into)
    }
}
