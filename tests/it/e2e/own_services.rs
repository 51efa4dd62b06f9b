//! Tests `--deliver-to-own-services` with the Services of a real API server. No event is sent, so no name is resolved.

use api::{Destination, Ingestor};
use cluster::{RealCluster, User};
use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};
use serde_json::{Value, json};

use super::process::Installation;
use crate::common::{
    api::{ingestor_manifest, install},
    assert_contains, create, eventually, found,
};

async fn create_service(client: &Client, name: &str, cluster_ip: &str) {
    let spec = json!({ "clusterIP": cluster_ip, "ports": [{ "port": 80 }] });
    let service = json!({ "metadata": { "name": name }, "spec": spec });
    create::<Service>(client, "shop", service).await;
}

/// Creates a Destination, and an Ingestor of the same name that forwards to it.
async fn forward_to(client: &Client, name: &str, http: Value) {
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
        "metadata": { "name": name }, "spec": { "http": http },
    });
    create::<Destination>(client, "shop", destination).await;
    let spec = json!({ "normalize": null, "output": { "destinations": [{ "name": name }] } });
    create::<Ingestor>(client, "shop", ingestor_manifest("shop", name, spec)).await;
}

/// Waits until a Destination's condition `Ready` has this status by a gateway's report, and returns its message.
async fn until_ready_is(client: &Client, name: &str, status: &str) -> String {
    let destinations = Api::<Destination>::namespaced(client.clone(), "shop");
    found(&format!("{name} has Ready={status}"), async || {
        let destination = json!(destinations.get(name).await.unwrap());
        let mut conditions = destination["status"]["conditions"].as_array()?.iter();
        let ready = conditions.find(|it| it["type"] == "Ready" && it["status"] == status)?;
        (ready["reason"] != "Pending").then(|| ready["message"].to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn a_team_may_name_its_own_service_and_learns_all_faults_at_once() {
    let cluster = RealCluster::start().await.unwrap();
    let client = cluster.client(&User::admin()).unwrap();
    install(&client, &["zen-system", "shop"]).await;
    eventually("the kinds are served", async || {
        let ingestors = Api::<Ingestor>::all(client.clone());
        let destinations = Api::<Destination>::all(client.clone());
        ingestors.list(&Default::default()).await.is_ok()
            && destinations.list(&Default::default()).await.is_ok()
    })
    .await;
    let installation = Installation::new(cluster.kubeconfig(&User::admin())).await;
    let mut gateway = installation.gateway("--deliver-to-own-services", &[]);
    let ready: Value = gateway.ready().await;
    let journal = ready["journal"].as_str().unwrap();
    let flags = format!("--pod-name=core-0 --pod-uid=uid --peer-port=0 --gateways={journal}");
    let _core = installation.start("core", &flags, &[]);

    create_service(&client, "pods", "None").await;
    let headless = "http://pods.shop.svc/";
    let sign = json!({ "github": { "secretRef": { "name": "missing" } } });
    forward_to(&client, "ci", json!({ "url": "http://ci.shop.svc/" })).await;
    forward_to(&client, "headless", json!({ "url": headless })).await;
    forward_to(&client, "foreign", json!({ "url": "http://ci.bank.svc/" })).await;
    forward_to(&client, "both", json!({ "url": headless, "sign": sign })).await;
    let login = json!({ "metadata": { "name": "client" }, "stringData": { "client-id": "shop", "client-secret": "secret-of-the-client" } });
    create::<k8s_openapi::api::core::v1::Secret>(&client, "shop", login).await;
    create_service(&client, "app", "").await;
    let oauth2 = json!({ "url": headless, "secretRef": { "name": "client" } });
    forward_to(
        &client,
        "token",
        json!({ "url": "http://app.shop.svc/", "oauth2": oauth2 }),
    )
    .await;
    for (name, why) in [
        (
            "token",
            "gives no token: the Service pods.shop.svc is headless",
        ),
        ("ci", "the Service ci.shop.svc doesn't exist"),
        ("headless", "the Service pods.shop.svc is headless"),
        ("foreign", "NAME.THIS-NAMESPACE.svc"),
        ("both", "Also, the Service pods.shop.svc is headless"),
    ] {
        assert_contains(&until_ready_is(&client, name, "False").await, why);
    }

    create_service(&client, "ci", "").await;
    until_ready_is(&client, "ci", "True").await;
}
