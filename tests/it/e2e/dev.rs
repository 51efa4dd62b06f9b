//! Starts `zen-fabric dev` on free ports, for other tests, and sends webhooks to it.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use api::{Ingestor, Observation};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, config::Kubeconfig};
use rustix::process::Signal;
use serde::Deserialize;
use tempfile::TempDir;

use super::process::{Process, send_signal};
use crate::{
    command::{Output, zen_fabric_with},
    common::{
        api::{ApiExt as _, Namespaced},
        until,
        web::Answer,
    },
};

pub(crate) use crate::common::{found, web::Sender};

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

/// A core that `zen-fabric dev` runs as a child process, as its ready file lists it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Child {
    pub(crate) role: String,
    pub(crate) name: String,
    pub(crate) pid: u32,
}

/// A running `zen-fabric dev`. The process is killed when this value is dropped.
pub(crate) struct Dev {
    pub(crate) process: Process,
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
    ///
    /// Without `--replicas` it has one core, because the program's default of three costs three more processes.
    pub(crate) async fn start_as(
        data: &Path,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Self {
        let _ = fs::remove_file(data.with_extension("ready.json"));
        let mut process = Process::run("dev", data, |command| {
            let command = configure(command.arg("--gateway-port=0"));
            for (own, default) in [
                (&["--replicas"][..], "--replicas=1"),
                (&["--kubeconfig", "--context", "--api-port"], "--api-port=0"),
            ] {
                let is_own =
                    |arg: &OsStr| own.iter().any(|it| arg.to_string_lossy().starts_with(it));
                if !command.get_args().any(is_own) {
                    command.arg(default);
                }
            }
            command
        });
        let ready: Ready = process.ready().await;
        assert_eq!(ready.pid, process.pid());
        Self { process, ready }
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

    pub(crate) fn output(&self) -> String {
        self.process.output()
    }

    /// Kills `zen-fabric dev` with SIGKILL, and waits until it has exited.
    pub(crate) fn kill(self) {
        drop(self.process);
    }

    pub(crate) fn signal(&self, signal: Signal) {
        send_signal(self.ready.pid, signal).unwrap();
    }

    /// Sends SIGTERM, and asserts that `zen-fabric dev` exits with status 0.
    pub(crate) async fn stop(&mut self) {
        self.signal(Signal::TERM);
        let status = self.process.ended().await;
        assert!(status.success(), "{status}:\n{}", self.output());
    }

    pub(crate) async fn until_printed(&self, text: &str) {
        until(text, || self.output().contains(text)).await;
    }

    /// Runs a command of `zen-fabric` with the kubeconfig that `zen-fabric dev` has written, and with this input.
    pub(crate) async fn run(&self, line: &str, input: &str) -> Output {
        let line = format!("{line} --kubeconfig {}", self.ready.kubeconfig.display());
        zen_fabric_with(&line, &[], input).await
    }

    /// Sends a signed event to the sample's webhook.
    pub(crate) async fn push(&self, delivery: &str, body: &str) -> Answer {
        let ((url, secret), sender) = (self.sample().await, Sender::new());
        sender.push(&url, &secret, delivery, body).await.unwrap()
    }

    /// Returns the API of a kind in the namespace `demo`.
    pub(crate) async fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client().await, "demo")
    }

    /// Creates a Kubernetes client with the kubeconfig that `zen-fabric dev` has written.
    pub(crate) async fn client(&self) -> Client {
        let kubeconfig = Kubeconfig::read_from(&self.ready.kubeconfig).unwrap();
        Client::try_from(kubeconfig).unwrap()
    }

    /// Returns the URL and the secret of the webhook that `zen-fabric dev` creates as a sample.
    pub(crate) async fn sample(&self) -> (String, String) {
        let secrets = self.api::<Secret>().await;
        let secret = secrets.get("github-webhook").await.unwrap();
        let value = secret.data.unwrap().into_values().next().unwrap();
        let url = format!("{}/hooks/demo/github", self.ready.gateway);
        (url, String::from_utf8(value.0).unwrap())
    }

    pub(crate) async fn observations(&self) -> Api<Observation> {
        self.api().await
    }

    /// Returns all Observations in the namespace `demo`.
    pub(crate) async fn observed(&self) -> Vec<Observation> {
        self.observations().await.items().await
    }

    pub(crate) async fn ingestor(&self) -> Ingestor {
        self.api().await.get("github").await.unwrap()
    }
}
