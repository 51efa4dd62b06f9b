//! Tests the first start of a gateway and a core in a cluster, without this project's CRDs and after they are
//! installed.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use serde_json::Value;
use zen_fabric::{
    embedded::{Options, Server},
    ops::{tasks::Tasks, time::SystemClock},
};

use super::process::{Part, certify};
use crate::common::install;

#[tokio::test(flavor = "multi_thread")]
async fn missing_definitions_are_named_once_and_work_begins_when_they_are_there() {
    let dir = tempfile::tempdir().unwrap();
    let tasks = Tasks::new();
    let options = Options {
        data_dir: None,
        bind: SocketAddr::from(([127, 0, 0, 1], 0)),
        clock: Arc::new(SystemClock),
    };
    let api = Server::start(options, &tasks).await.unwrap();
    let kubeconfig = dir.path().join("kubeconfig");
    api.write_kubeconfig(&kubeconfig).unwrap();
    certify(dir.path()).await;
    let path = |name: &str| dir.path().join(name);
    let mut gateway = Part::gateway(&path("journal"), &kubeconfig, &path("gateway"), &[]);
    let flags = [
        "--pod-name=core-0",
        "--pod-uid=uid",
        "--region=eu",
        "--peer-port=0",
        "--gateways=127.0.0.1:1",
        "--namespace=default",
    ];
    let mut core = Part::spawn("core", &path("core"), &kubeconfig, &path("core-0"), &flags);
    // Long enough for dozens of attempts.
    tokio::time::sleep(Duration::from_secs(8)).await;
    for (part, wants) in [
        (&gateway, "Ingestors"),
        (&core, "Ingestors"),
        (&core, "ShardMaps"),
    ] {
        let output = part.output();
        let line = format!("the definition of {wants} is not installed in this cluster");
        // Readiness, which is told after 5 s, names the same reason.
        let told = output.lines().filter(|told| told.contains(&line));
        let watches = told.filter(|told| !told.contains("not ready yet"));
        assert_eq!(watches.count(), 1, "{line}:\n{output}");
        assert!(output.lines().count() < 20, "{output}");
        let ready = String::from_utf8(part.ask("/readyz").await.body.to_vec()).unwrap();
        assert!(ready.contains("zen-fabric crd | kubectl apply"), "{ready}");
    }

    install(&api.client(), &[]).await;
    gateway.ready::<Value>().await;
    core.ready::<Value>().await;
    let output = core.output();
    assert!(
        output.contains("there is no ShardMap, and no core remembers one"),
        "{output}"
    );
    assert!(!output.contains("the ShardMap is lost"), "{output}");
    drop((gateway, core));
    tasks.stop(Duration::from_secs(10)).await.ok();
}
