//! Tests the first start of a gateway and a core in a cluster, without this project's CRDs and after they are
//! installed.

use std::time::Duration;

use serde_json::Value;

use super::process::Installation;
use crate::common::{api::Cluster, assert_contains, install};

#[tokio::test(flavor = "multi_thread")]
async fn waits_for_missing_crds() {
    let cluster = Cluster::without_crds().await;
    let installation = Installation::new(&cluster.kubeconfig).await;
    let mut gateway = installation.gateway("", &[]);
    let flags = "--pod-name=core-0 --pod-uid=uid --region=eu --peer-port=0 \
                 --gateways=127.0.0.1:1 --namespace=default";
    let mut core = installation.start("core", flags, &[]);
    // Long enough for dozens of attempts.
    tokio::time::sleep(Duration::from_secs(8)).await;
    for (process, wants) in [
        (&gateway, "Ingestors"),
        (&core, "Ingestors"),
        (&core, "ShardMaps"),
    ] {
        let output = process.output();
        let line = format!("the definition of {wants} is not installed in this cluster");
        // Readiness, which is told after 5 s, names the same reason.
        let lines = output.lines().filter(|it| it.contains(&line));
        let watches = lines.filter(|it| !it.contains("not ready yet"));
        assert_eq!(watches.count(), 1, "{line}:\n{output}");
        assert!(output.lines().count() < 20, "{output}");
        let ready = process.ask("/readyz").await.text();
        assert_contains(&ready, "zen-fabric crd | kubectl apply");
    }

    install(&cluster.client, &[]).await;
    gateway.ready::<Value>().await;
    core.ready::<Value>().await;
    let output = core.output();
    assert_contains(&output, "there is no ShardMap, and no core remembers one");
    assert!(!output.contains("the ShardMap is lost"), "{output}");
}
