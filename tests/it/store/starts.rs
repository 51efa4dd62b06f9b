//! Tests that a gateway with wrong settings says why it can't use the store, and changes no journal.

use std::{
    collections::BTreeMap,
    fs,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    extract::State,
    response::{IntoResponse as _, Response},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use cluster::store::ENVIRONMENT;
use http::{Method, StatusCode, Uri};
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;

use super::{fleet::Fleet, service::PLAIN};
use crate::{
    command::Files,
    common::{api::Cluster, assert_contains, found},
    e2e::process::{Installation, Process},
};

const WRONG_SECRET: &str = "w8Zp-3nVd-6yKs-1fGt";

/// Starts a gateway whose data directory and stored journal are called `name`. `variables` replace the usual ones.
fn start(
    installation: &Installation,
    name: &str,
    store_flags: &str,
    variables: &[(&str, &str)],
) -> Process {
    let flags = format!("--gateway-port=0 --journal-port=0 --store-journal={name} {store_flags}");
    let variables = [&ENVIRONMENT[..], variables].concat();
    installation.start_in("gateway", &installation.data(name), &flags, &variables)
}

#[track_caller]
fn assert_no_credential(text: &str) {
    let [(_, user), (_, secret), ..] = ENVIRONMENT;
    for credential in [user, secret, WRONG_SECRET] {
        assert!(!text.contains(credential), "{credential} is in:\n{text}");
    }
}

/// Asserts that the gateway exits with 1 and names the cause. Returns its output.
async fn is_refused(mut gateway: Process, cause: &str) -> String {
    assert_eq!(gateway.ended().await.code(), Some(1));
    let output = gateway.output();
    assert_contains(&output, cause);
    assert_no_credential(&output);
    output
}

/// Asserts that the gateway stays unready, and names the cause in its status and in its log.
async fn stays_unready(gateway: Process, cause: &str) {
    let status = found(cause, async || {
        let status = gateway.ask("/gateway").await.text();
        let parsed: Value = serde_json::from_str(&status).ok()?;
        let problem = parsed["store"]["problem"].as_str()?;
        problem.contains(cause).then_some(status)
    })
    .await;
    gateway.line_with(cause).await;
    let readiness = gateway.ask("/readyz").await;
    assert_eq!(readiness.status, 503);
    let metrics = gateway.ask("/metrics").await.text();
    for text in [status, readiness.text(), metrics, gateway.output()] {
        assert_no_credential(&text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn wrong_settings_are_named_and_change_no_journal() {
    let mut fleet = Fleet::start("starts", 1, "").await;
    let epoch = fleet.gateways[0].until_available().await;
    let (installation, link) = (&fleet.installation, fleet.store.link().await.unwrap());
    let flags = fleet.store.flags(&link, "starts");
    let right = flags.join(" ");

    let wrong_secret = [("AWS_SECRET_ACCESS_KEY", WRONG_SECRET)];
    stays_unready(
        start(installation, "a", &right, &wrong_secret),
        "credentials",
    )
    .await;
    let no_bucket = right.replace("s3://zen/", "s3://absent/");
    stays_unready(start(installation, "b", &no_bucket, &[]), "bucket").await;

    let (files, key) = (Files::new(), BASE64_STANDARD.encode([7; 32]));
    let key_file = files.write("keys", &key);
    let wrong_key = format!("{} {} --store-key-file={key_file}", flags[0], flags[1]);
    let output = is_refused(
        start(installation, "c", &wrong_key, &[]),
        "--store-key-file",
    )
    .await;
    assert!(!output.contains(&key), "{output}");

    let other_cluster = Cluster::new().await;
    let other = Installation::new(&other_cluster.kubeconfig).await;
    is_refused(start(&other, "gateway-0", &right, &[]), "another cluster").await;

    let no_sync = "unsafe-no-fdatasync-loses-acknowledged-events";
    let no_sync = [("ZEN_FABRIC_JOURNAL_SYNC", no_sync)];
    is_refused(start(installation, "d", &right, &no_sync), "--journal-sync").await;

    assert_eq!(fleet.gateways[0].until_available().await, epoch);
    let journals = fleet.gateways[0].store().await["journals"].take();
    assert_eq!(journals.as_array().unwrap().len(), 1, "{journals}");
    let sent = fleet.send(PLAIN, &[0], 1).await;
    fleet.service.until_it_has(&sent).await;

    // The gateway has a cache, and is given a prefix without its journal.
    fleet.gateways[0].stop().await;
    let elsewhere = fleet.store.flags(&link, "starts-elsewhere").join(" ");
    let moved = start(&fleet.installation, "gateway-0", &elsewhere, &[]);
    is_refused(moved, "is missing from the store").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_ninth_journal_is_refused() {
    let (store, cluster) = (super::shared_store().await, Cluster::new().await);
    let installation = Installation::new(&cluster.kubeconfig).await;
    let link = store.link().await.unwrap();
    let flags = store.flags(&link, "nine").join(" ");
    for number in 1..=8 {
        let mut gateway = start(&installation, &format!("gateway-{number}"), &flags, &[]);
        gateway.ready::<Value>().await;
        drop(gateway);
        fs::remove_dir_all(installation.data(&format!("gateway-{number}"))).unwrap();
    }
    is_refused(
        start(&installation, "gateway-9", &flags, &[]),
        "more CPUs, and then add a region",
    )
    .await;
}

type Objects = Arc<Mutex<BTreeMap<String, Bytes>>>;

/// Answers as an S3 server that writes whatever the conditions of a request say.
async fn careless_store(
    State(objects): State<Objects>,
    method: Method,
    uri: Uri,
    body: Bytes,
) -> Response {
    let headers = [
        ("etag", "\"1\""),
        ("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"),
    ];
    let (mut objects, path) = (objects.lock().unwrap(), uri.path().to_owned());
    if uri.query().is_some_and(|query| query.contains("list-type")) {
        return "<ListBucketResult></ListBucketResult>".into_response();
    }
    if method == Method::PUT {
        objects.insert(path, body);
        return headers.into_response();
    }
    match objects.get(&path) {
        Some(object) => (headers, object.clone()).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_ignores_conditions_is_refused() {
    let objects = Objects::default();
    let router = Router::new().fallback(careless_store);
    let router = router.with_state(Arc::clone(&objects));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serving = tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let _serving = AbortOnDropHandle::new(serving);

    let (cluster, files) = (Cluster::new().await, Files::new());
    let installation = Installation::new(&cluster.kubeconfig).await;
    let keys = files.write("keys", BASE64_STANDARD.encode([7; 32]));
    let flags =
        format!("--store=s3://zen/a --store-endpoint=http://{address} --store-key-file={keys}");
    is_refused(start(&installation, "a", &flags, &[]), "conditional writes").await;
    let written: Vec<_> = objects.lock().unwrap().keys().cloned().collect();
    assert!(
        written.iter().all(|it| it.contains("/probe/")),
        "{written:?}"
    );
}
