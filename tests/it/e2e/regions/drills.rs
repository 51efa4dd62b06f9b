//! Tests what `drill` and `check --forward` say about forwarding. Without Pods, only a region can be drilled.

use api::{Destination, Ingestor, Observation};
use axum::{Router, extract::Request};
use http_body_util::{BodyExt as _, Full};
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Dev, closed_port, start, until_status_has, write_addresses};
use crate::{
    command::{Output, zen_fabric_with},
    common::{
        api::{ApiExt as _, Namespaced, ingestor_manifest},
        assert_contains, eventually,
        web::Sender,
    },
};

const NAME: &str = "zen-fabric-drill";

async fn system<K: Namespaced>(dev: &Dev) -> Api<K> {
    Api::namespaced(dev.client().await, "zen-system")
}

async fn two_regions() -> (TempDir, Dev, Dev) {
    let dir = tempfile::tempdir().unwrap();
    let nobody = closed_port();
    write_addresses(dir.path(), [&nobody, &nobody]);
    let (eu, us) = (start(dir.path(), "eu").await, start(dir.path(), "us").await);
    write_addresses(
        dir.path(),
        [&eu, &us].map(|dev| dev.ready.regions.as_deref().unwrap()),
    );
    until_status_has(&eu, &dir.path().join("eu"), "us yes").await;
    (dir, eu, us)
}

/// Runs a drill without the default limits on times, which a busy machine would exceed.
async fn drill(eu: &Dev, us: &Dev, flags: &str) -> Output {
    let other = us.ready.kubeconfig.display();
    let line = format!(
        "drill --kind=region --regions=eu,us --calm=1s --accept-outage --other-kubeconfig {other} {flags}"
    );
    eu.run(&line, "").await
}

/// Serves a router until the test ends, and returns its URL.
async fn serve(router: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    url
}

/// Changes the drill's Destination as soon as it exists, which is seconds before its first event.
async fn change_destination(dev: &Dev, spec: Value) {
    let destinations = system::<Destination>(dev).await;
    eventually("the drill has a Destination", async || {
        destinations.get(NAME).await.is_ok()
    })
    .await;
    destinations
        .merge_patch(NAME, json!({ "spec": spec }))
        .await;
}

async fn assert_nothing_is_left(dev: &Dev) {
    assert_eq!(system::<Ingestor>(dev).await.items().await.len(), 0);
    assert_eq!(system::<Destination>(dev).await.items().await.len(), 0);
    assert_eq!(system::<Observation>(dev).await.items().await.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn drill_fails_if_events_count_as_sent_and_never_arrive() {
    let (_dir, eu, us) = two_regions().await;
    let elsewhere = json!({ "http": { "url": serve(Router::new().fallback(async || "")).await } });
    let (output, (), ()) = tokio::join!(
        drill(&eu, &us, "--timeout=15s --unordered --output=json"),
        change_destination(&eu, elsewhere.clone()),
        change_destination(&us, elsewhere),
    );
    output.prints(1, "events were not forwarded within --timeout");
    let report: Value = serde_json::from_str(&output.out).unwrap();
    assert!(report["forwarding"]["lost"].as_u64() > Some(0));
    assert_nothing_is_left(&eu).await;
    assert_nothing_is_left(&us).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn drill_measures_forwarding_behind_a_proxy_that_removes_headers() {
    let (_dir, eu, us) = two_regions().await;
    let gateway = eu.ready.gateway.clone();
    let pass_on_only_the_status = async move |request: Request| {
        let (mut head, body) = request.into_parts();
        head.uri = format!("{gateway}{}", head.uri).parse().unwrap();
        let body = Full::new(body.collect().await.unwrap().to_bytes());
        let answer = Sender::new().send(Request::from_parts(head, body)).await;
        http::StatusCode::from_u16(answer.unwrap().status).unwrap()
    };
    let url = serve(Router::new().fallback(pass_on_only_the_status)).await;
    let report = drill(&eu, &us, &format!("--url={url}")).await.ok();
    assert_contains(&report, "| events not yet delivered | 0 |");
    assert_nothing_is_left(&eu).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn check_fails_while_nothing_is_forwarded_and_passes_afterwards() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let outage = change_destination(&dev, json!({ "http": { "url": "http://127.0.0.1:1/" } }));
    let (output, ()) = tokio::join!(dev.run("check --forward", ""), outage);
    output.prints(
        1,
        "FAIL  the gateway accepted an event, and didn't forward it",
    );
    output.complains(
        1,
        "events discard --destination zen-system/zen-fabric-drill",
    );
    assert_nothing_is_left(&dev).await;

    let line = format!("check --kubeconfig {}", dev.ready.kubeconfig.display());
    let output = zen_fabric_with(&line, &[("ZEN_FABRIC_FORWARD", "true")], "").await;
    output.prints(0, "the gateway forwards events");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_leaves_a_running_drill_alone() {
    let (_dir, eu, us) = two_regions().await;
    // The drill can't end while its events wait.
    let checking = async {
        change_destination(&eu, json!({ "enabled": false })).await;
        let output = eu.run("check --forward --only-fleet", "").await;
        change_destination(&eu, json!({ "enabled": true })).await;
        output
    };
    let (drilled, checked) = tokio::join!(drill(&eu, &us, "--max-pause=1ms"), checking);
    checked.complains(
        0,
        "note: forwarding wasn't checked, because another drill runs",
    );
    drilled.prints(1, "| events not yet delivered | 0 |");
    drilled.prints(1, "**WRONG**: the longest pause of delivery was");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_keeps_a_users_ingestor_with_the_name_of_the_sink() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let spec = json!({ "source": { "webhook": { "auth": [{ "none": {} }] } } });
    let ingestors = system::<Ingestor>(&dev).await;
    ingestors
        .create_from(ingestor_manifest(
            "zen-system",
            "zen-fabric-drill-sink",
            spec,
        ))
        .await;
    let output = dev.run("check --forward", "").await;
    output.prints(1, "zen-fabric-drill-sink exists, and isn't from a drill");
    assert!(ingestors.get("zen-fabric-drill-sink").await.is_ok());
}
