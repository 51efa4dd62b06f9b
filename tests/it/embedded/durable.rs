//! Tests the embedded API as a server with a data directory: TLS, its token, and restarts.

use std::{collections::BTreeSet, path::Path};

use base::{tasks::Tasks, time::SystemClock};
use embedded::{Error, Handle, Options, Server};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client, ResourceExt,
    api::{PostParams, WatchEvent, WatchParams},
    config::Kubeconfig,
};
use serde_json::json;
use tempfile::tempdir;

use super::{config_map, status_of};
use crate::common::{PATIENCE, api::ApiExt as _, assert_contains};

struct Running {
    handle: Handle,
    tasks: Tasks,
}

impl Running {
    async fn start(data_dir: &Path) -> Self {
        let tasks = Tasks::new();
        let handle = Server::start(options(data_dir), &tasks).await.unwrap();
        Self { handle, tasks }
    }

    /// Returns a client of the ConfigMaps that calls the server within the process.
    fn api(&self) -> Api<ConfigMap> {
        Api::default_namespaced(self.handle.client())
    }

    async fn stop(self) {
        self.tasks.stop(PATIENCE).await.unwrap();
    }
}

fn options(data_dir: &Path) -> Options {
    Options {
        data_dir: Some(data_dir.to_owned()),
        bind: "127.0.0.1:0".parse().unwrap(),
        clock: std::sync::Arc::new(SystemClock),
    }
}

/// Returns a client of the ConfigMaps that calls the server over TLS.
fn connect(kubeconfig: &str) -> Api<ConfigMap> {
    let client = Client::try_from(Kubeconfig::from_yaml(kubeconfig).unwrap());
    Api::default_namespaced(client.unwrap())
}

/// Creates a ConfigMap and returns its resource version.
async fn create(api: &Api<ConfigMap>, name: &str) -> u64 {
    let created = api.create_from(json!(config_map(name))).await;
    created.resource_version().unwrap().parse().unwrap()
}

async fn names(api: &Api<ConfigMap>) -> Vec<String> {
    let objects = api.items().await;
    objects.iter().map(ResourceExt::name_any).collect()
}

#[tokio::test]
async fn state_survives_restart() {
    let folder = tempdir().unwrap();
    let running = Running::start(folder.path()).await;
    let kubeconfig = running.handle.kubeconfig().unwrap();
    let address = running.handle.address().unwrap();
    let api = connect(&kubeconfig);
    let version = create(&api, "a").await;
    running.stop().await;

    let running = Running::start(folder.path()).await;
    // The server has another port now; everything else in the old kubeconfig is still valid.
    let kubeconfig = kubeconfig.replace(
        &address.to_string(),
        &running.handle.address().unwrap().to_string(),
    );
    let api = connect(&kubeconfig);
    assert_eq!(names(&api).await, ["a"]);
    assert!(create(&api, "b").await > version);

    let late = WatchParams::default().timeout(200);
    let from = (version - 1).to_string();
    let mut watch = Box::pin(api.watch(&late, &from).await.unwrap());
    let event = watch.next().await.unwrap().unwrap();
    let WatchEvent::Error(status) = event else {
        panic!("{event:?}");
    };
    assert_eq!((status.code, status.reason.as_str()), (410, "Expired"));
    running.stop().await;
}

#[tokio::test]
async fn concurrent_writes_survive_restart() {
    let folder = tempdir().unwrap();
    let running = Running::start(folder.path()).await;
    let api = running.api();
    let made: BTreeSet<String> = (0..400).map(|number| format!("m{number}")).collect();
    let create = async |name: &String| drop(api.create_from(json!(config_map(name))).await);
    let writers = futures::stream::iter(&made);
    writers.for_each_concurrent(64, create).await;
    running.stop().await;
    let running = Running::start(folder.path()).await;
    let found: BTreeSet<String> = names(&running.api()).await.into_iter().collect();
    assert_eq!(found, made);
    running.stop().await;
}

#[tokio::test]
async fn stopped_server_answers_500() {
    let folder = tempdir().unwrap();
    let running = Running::start(folder.path()).await;
    let api = running.api();
    running.stop().await;
    for _ in 0..2 {
        let (post, object) = (PostParams::default(), config_map("a"));
        let refused = tokio::time::timeout(PATIENCE, api.create(&post, &object)).await;
        assert_eq!(status_of(refused.unwrap()).code, 500);
    }
}

#[tokio::test]
async fn kubeconfig_is_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let folder = tempdir().unwrap();
    let running = Running::start(folder.path()).await;
    let path = folder.path().join("kubeconfig");
    std::fs::write(&path, "old").unwrap();
    running.handle.write_kubeconfig(&path).unwrap();
    let mode = std::fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(
        std::fs::read_to_string(&path).unwrap(),
        running.handle.kubeconfig().unwrap()
    );
    running.stop().await;
}

#[tokio::test]
async fn used_data_directory_is_refused() {
    let folder = tempdir().unwrap();
    let running = Running::start(folder.path()).await;
    let refused = Server::start(options(folder.path()), &Tasks::new()).await;
    let error = refused.unwrap_err();
    let Error::Log(source) = error else {
        panic!("{error:?}");
    };
    assert_contains(&source.to_string(), "in use by another process");
    running.stop().await;
}

#[tokio::test]
async fn stop_ends_watches() {
    let folder = tempdir().unwrap();
    let running = Running::start(folder.path()).await;
    let api = connect(&running.handle.kubeconfig().unwrap());
    let mut watch = Box::pin(api.watch(&WatchParams::default(), "0").await.unwrap());
    create(&api, "a").await;
    let added = tokio::time::timeout(PATIENCE, watch.next()).await.unwrap();
    assert!(matches!(added, Some(Ok(WatchEvent::Added(_)))));
    running.stop().await;
    let end = async { while watch.next().await.is_some_and(|one| one.is_ok()) {} };
    tokio::time::timeout(PATIENCE, end).await.unwrap();
}
