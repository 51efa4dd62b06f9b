//! Tests gateways that start without a flag which they had before, as after a slip in a GitOps repository.

use api::Ingestor;
use serde_json::{Value, json};

use super::{
    fleet::{Fleet, REQUIRE},
    service::PLAIN,
};
use crate::{
    command::zen_fabric,
    common::{assert_contains, eventually},
    console::Console,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_history_outlives_its_flag_and_its_volume() {
    let mut fleet = Fleet::without_gateways("omitted-history", 1).await;
    let keeping = json!({ "output": { "keepFor": "1h" } });
    fleet.change::<Ingestor>(PLAIN, keeping).await;
    let of_plain = format!("--ingestor {PLAIN}");
    for (flags, count) in [("--history-bytes=64MiB", 1), ("", 2), ("", 3)] {
        if count == 3 {
            fleet.gateways[0].destroy().await;
        }
        let flags = format!("{REQUIRE} {flags}");
        fleet.start_gateways(&[0], &flags).await;
        let sent = fleet.send_with_retries(PLAIN, &[0], 1).await;
        fleet.service.until_it_has(&sent).await;
        eventually("the history has all events", async || {
            fleet.events(0, &of_plain).await.len() == count
        })
        .await;
        fleet.gateways[0].stop().await;
    }
}

/// Returns what `check` prints, and the store that the page shows as left.
async fn reports_without_store(fleet: &mut Fleet) -> (String, Value) {
    fleet.gateways[0].stop().await;
    fleet.start_without_store(0).await;
    let ready = std::fs::read(fleet.gateways[0].data.with_extension("ready.json"));
    let ready: Value = serde_json::from_slice(&ready.unwrap()).unwrap();
    let admin = ready["admin"].as_str().unwrap();
    let kubeconfig = fleet.installation.kubeconfig.display();
    let line = format!("check --timeout=1s --kubeconfig {kubeconfig} --metrics-url {admin}");
    let out = zen_fabric(&line).await.out;
    assert_contains(&out, "the journal accepts events");
    let console = Console::of_admin_port(admin, &fleet.gateways[0].data);
    let page = console.get("/api/fleet").await.json();
    fleet.gateways[0].stop().await;
    let mut problems = page["problems"].as_array().unwrap().iter();
    let left = problems.find_map(|it| it["title"].as_str()?.split_once(" runs without "));
    (out, left.map(|(_, store)| store).into())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn check_and_the_page_name_a_store_that_was_left_until_it_is_drained() {
    let mut fleet = Fleet::start("left-behind", 1, "").await;
    fleet.service.go_down();
    let sent = fleet.send(PLAIN, &[0], 2).await;
    let (out, on_page) = reports_without_store(&mut fleet).await;
    assert_contains(&out, "/left-behind");
    assert_eq!(on_page, "s3://zen/left-behind");

    fleet.service.come_back();
    fleet.start_gateways(&[0], "--store-mode=drain").await;
    fleet.service.until_it_has(&sent).await;
    eventually("the store is empty", async || {
        fleet.gateways[0].journal("gateway-0").await["waiting"] == 0
    })
    .await;
    let (out, on_page) = reports_without_store(&mut fleet).await;
    assert!(!out.contains("left-behind"), "{out}");
    assert_eq!(on_page, Value::Null);
}
