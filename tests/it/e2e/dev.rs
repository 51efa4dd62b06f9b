//! Starts `zen-fabric dev` on free ports, for other tests, and sends webhooks to it.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
};

use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper_util::{
    client::legacy::{Client as HttpClient, connect::HttpConnector},
    rt::TokioExecutor,
};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, Config, config::Kubeconfig};
use serde::Deserialize;
use tempfile::TempDir;
use zen_fabric::{
    api::{Ingestor, Observation},
    gateway::sign,
};

use super::process::Part;

pub(crate) use crate::common::found;

/// Content of the ready file, the JSON file that `zen-fabric dev` writes once it accepts events.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Ready {
    pub(crate) pid: u32,
    pub(crate) gateway: String,
    pub(crate) admin: String,
    pub(crate) kubeconfig: PathBuf,
    /// Address at which other regions reach this process, if it has one.
    pub(crate) regions: Option<String>,
}

/// A child process of `zen-fabric dev`, which runs a core. `dev` lists it in the JSON file that its flag
/// `--ready-file` names.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Child {
    pub(crate) role: String,
    pub(crate) name: String,
    pub(crate) pid: u32,
}

/// A running `zen-fabric dev`. The process is killed when this value is dropped.
pub(crate) struct Dev {
    process: Part,
    pub(crate) ready: Ready,
}

impl Dev {
    /// Starts `zen-fabric dev` with the data directory `data`, and waits until it accepts events.
    pub(crate) async fn start(data: &Path) -> Self {
        Self::start_with(data, &[]).await
    }

    /// Starts `zen-fabric dev` with a data directory of its own, which is removed with the returned folder.
    pub(crate) async fn fresh(flags: &[&str]) -> (TempDir, Self) {
        let dir = tempfile::tempdir().unwrap();
        let dev = Self::start_with(&dir.path().join("data"), flags).await;
        (dir, dev)
    }

    pub(crate) async fn start_with(data: &Path, flags: &[&str]) -> Self {
        Self::start_as(data, |command| command.args(flags)).await
    }

    /// Starts `zen-fabric dev` as `configure` says, and waits until it accepts events.
    pub(crate) async fn start_as(
        data: &Path,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Self {
        let _ = fs::remove_file(data.with_extension("ready.json"));
        let mut process = Self::spawn(data, |command| configure(command.arg("--api-port=0")));
        let ready: Ready = process.ready().await;
        assert_eq!(ready.pid, process.child.id());
        Self { process, ready }
    }

    /// Starts `zen-fabric dev`, and doesn't wait.
    pub(crate) fn spawn(data: &Path, configure: impl FnOnce(&mut Command) -> &mut Command) -> Part {
        Part::run("dev", data, |command| {
            configure(command.arg("--gateway-port=0"))
        })
    }

    /// Returns the child processes (cores) that the ready file currently lists.
    pub(crate) fn children(&self) -> Vec<Child> {
        #[derive(Deserialize)]
        struct Listed {
            children: Vec<Child>,
        }
        let listed: Listed = serde_json::from_str(&self.process.ready_file()).unwrap();
        assert!(listed.children.iter().all(|child| child.role == "core"));
        listed.children
    }

    /// Returns what `zen-fabric dev` has printed so far.
    pub(crate) fn output(&self) -> String {
        self.process.output()
    }

    /// Kills `zen-fabric dev` with SIGKILL, and waits until it has exited.
    pub(crate) fn kill(mut self) {
        self.process.child.kill().unwrap();
        self.process.child.wait().unwrap();
    }

    /// Sends SIGTERM to `zen-fabric dev`.
    pub(crate) fn terminate(&self) {
        self.signal(rustix::process::Signal::TERM);
    }

    pub(crate) fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.process.child);
        rustix::process::kill_process(pid, signal).unwrap();
    }

    /// Returns whether `zen-fabric dev` still runs.
    pub(crate) fn runs(&mut self) -> bool {
        self.process.child.try_wait().unwrap().is_none()
    }

    /// Waits until `zen-fabric dev` has exited, after [`Dev::terminate`].
    pub(crate) async fn ended(&mut self) -> ExitStatus {
        let child = &mut self.process.child;
        found("the process ends", async || child.try_wait().unwrap()).await
    }

    /// Creates a Kubernetes client with the kubeconfig that `zen-fabric dev` has written.
    pub(crate) async fn client(&self) -> Client {
        let kubeconfig = Kubeconfig::read_from(&self.ready.kubeconfig).unwrap();
        let config = Config::from_custom_kubeconfig(kubeconfig, &Default::default())
            .await
            .unwrap();
        Client::try_from(config).unwrap()
    }

    /// Returns the URL and the secret of the webhook that `zen-fabric dev` creates as a sample.
    pub(crate) async fn sample(&self) -> (String, String) {
        let secrets: Api<Secret> = Api::namespaced(self.client().await, "demo");
        let secret = secrets.get("github-webhook").await.unwrap();
        let value = secret.data.unwrap().into_values().next().unwrap();
        (
            format!("{}/hooks/demo/github", self.ready.gateway),
            String::from_utf8(value.0).unwrap(),
        )
    }

    pub(crate) async fn observations(&self) -> Api<Observation> {
        Api::namespaced(self.client().await, "demo")
    }

    /// Returns all Observations in the namespace `demo`.
    pub(crate) async fn observed(&self) -> Vec<Observation> {
        let all = self.observations().await.list(&Default::default()).await;
        all.unwrap().items
    }

    pub(crate) async fn ingestors(&self) -> Api<Ingestor> {
        Api::namespaced(self.client().await, "demo")
    }

    pub(crate) async fn ingestor(&self) -> Ingestor {
        self.ingestors().await.get("github").await.unwrap()
    }
}

/// An HTTP answer with its complete body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// An HTTP client that sends webhooks.
#[derive(Clone)]
pub(crate) struct Sender(HttpClient<HttpConnector, Full<Bytes>>);

impl Sender {
    pub(crate) fn new() -> Self {
        Self(HttpClient::builder(TokioExecutor::new()).build_http())
    }

    pub(crate) async fn get(&self, url: &str) -> Answer {
        self.send(Request::get(url).body(Full::default()).unwrap())
            .await
            .unwrap()
    }

    /// Sends `body` in a POST request with the headers and the signature of a GitHub webhook.
    pub(crate) async fn github(
        &self,
        url: &str,
        secret: &str,
        event: &str,
        delivery: &str,
        body: Bytes,
    ) -> Result<Answer, hyper_util::client::legacy::Error> {
        let request = Request::post(url)
            .header("content-type", "application/json")
            .header("x-github-event", event)
            .header("x-github-delivery", delivery)
            .header(
                "x-hub-signature-256",
                sign::github(secret.as_bytes(), &body),
            )
            .body(Full::new(body))
            .unwrap();
        self.send(request).await
    }

    pub(crate) async fn send(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<Answer, hyper_util::client::legacy::Error> {
        let (parts, body) = self.0.request(request).await?.into_parts();
        let body = body
            .collect()
            .await
            .map(|all| all.to_bytes())
            .unwrap_or_default();
        Ok(Answer {
            status: parts.status,
            headers: parts.headers,
            body,
        })
    }
}
