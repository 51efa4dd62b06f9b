//! Tests the web UI's first page, overview and fleet under real RBAC, with two gateways.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::world::World;
use crate::{common::assert_contains, console::Console, e2e::process::send_signal};

const SHOP: &str = "/api/namespaces/shop/overview";

pub(super) async fn a_missing_right_is_no_outage(world: &World, console: &Console) {
    world.kubectl(
        "-n bank create rolebinding view --clusterrole=zen-fabric-view --user=token-events",
    );
    let is_current = |it: &Value| it["doubt"].is_null() && it["flows"][0]["state"].is_string();
    let bank = console
        .until("/api/namespaces/bank/overview", None, is_current)
        .await;
    assert_contains(bank["noAccess"].as_str().unwrap(), "bank");
    assert_eq!(bank["totals"]["basis"], "statuses");
    assert_eq!(bank["totals"]["accepted"], Value::Null);

    // Each of the three namespaces has dead letters.
    let has_both = |it: &Value| {
        ["shop/hook", "bank/hook"]
            .iter()
            .all(|name| it.to_string().contains(name))
    };
    let page = console.until("/api/problems", None, has_both).await;
    assert_eq!(page["namespaces"], json!(["shop", "bank"]));
    assert!(!page.to_string().contains("lab/"), "{page}");
}

pub(super) async fn a_gateway_says_that_it_counts_only_itself(world: &World, console: &Console) {
    world
        .kubectl(r#"-n shop patch destination billing --type=merge -p {"spec":{"enabled":false}}"#);
    let status =
        "-n shop wait ingestor/hook --timeout=120s --for=jsonpath={.status.destinations[0]";
    world.kubectl(&format!("{status}.observedGeneration}}=2"));
    for gateway in [0, 1, 1] {
        world.post(gateway, "shop", "0").await;
    }
    world.kubectl(&format!("{status}.backlog}}=3"));
    let all = console
        .until(SHOP, None, |it| it["totals"]["waiting"] == 3)
        .await;
    assert_eq!(all["totals"]["basis"], "journals");

    let ready: Value = serde_json::from_str(&world.gateways[0].ready_file()).unwrap();
    let own = Console::of_admin_port(ready["admin"].as_str().unwrap(), &world.gateway_data(0));
    let knows_all = |it: &Value| it["doubt"].is_null() && it["totals"]["waitingEverywhere"] == 3;
    let totals = &own.until(SHOP, None, knows_all).await["totals"];
    assert_eq!(
        [&totals["basis"], &totals["waiting"]],
        [&json!("oneGateway"), &json!(1)]
    );
}

pub(super) async fn a_frozen_gateway_hides_no_waiting_event(world: &World, console: &Console) {
    send_signal(world.gateways[1].pid(), Signal::STOP).unwrap();
    let lacks =
        |count| move |it: &Value| it["missing"].as_array().is_some_and(|it| it.len() == count);
    let lacks_second =
        |it: &Value| lacks(1)(it) && it["missing"][0]["source"] == "gateway zen-fabric-gateway-1";
    let overview = console.until_any(SHOP, None, lacks_second).await;
    assert_eq!(overview["totals"]["basis"], "someJournals");
    assert_eq!(overview["totals"]["waiting"], 3);
    assert_eq!(overview["flows"][0]["targets"][0]["waiting"], 3);
    let has_states = |it: &Value| {
        it["gateways"][0]["state"] == "Answers" && it["gateways"][1]["state"] == "NoAnswer"
    };
    console.until("/api/fleet", None, has_states).await;

    send_signal(world.gateways[0].pid(), Signal::STOP).unwrap();
    let overview = console.until_any(SHOP, None, lacks(2)).await;
    assert_eq!(overview["totals"]["waiting"], 3);
    assert_eq!(overview["destinations"][0]["action"]["verb"], "resume");
}
