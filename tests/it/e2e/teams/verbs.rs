//! Runs `get`, `describe`, `cancel` and `retry` at two gateways, as users who have only a RoleBinding.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::world::{World, id_of, json_lines, mark};
use crate::common::{assert_contains, eventually, until};

async fn listed(world: &World, flags: &str) -> Vec<Value> {
    let line = format!("get events -n shop -o json {flags}");
    json_lines(&world.run("token-events", &line).await.ok())
}

pub(super) async fn cancel_and_retry_at_both_gateways(world: &World) {
    world
        .run("token-resend", "suspend shop/billing")
        .await
        .fails(1, "the role `edit`");
    eventually("nothing waits", async || {
        listed(world, "--waiting").await.is_empty()
    })
    .await;
    world.run("admin", "suspend shop/billing").await.ok();
    let since = jiff::Timestamp::now();
    for gateway in 0..2 {
        eventually("the gateway holds an event", async || {
            world.post(gateway, "shop", "0").await;
            let waiting = listed(world, "--waiting").await;
            let held = waiting
                .iter()
                .filter(|it| it["deliveries"][0]["reason"] == "Disabled");
            let journals: BTreeSet<_> = held.map(|it| id_of(it)[..8].to_owned()).collect();
            journals.len() > gateway
        })
        .await;
    }
    let waiting = listed(world, "--waiting").await;
    others_see_and_change_nothing(world, &waiting[0]).await;
    let cancel = "cancel -n shop --all --yes";
    world
        .run("token-payloads", cancel)
        .await
        .fails(1, "may not use ingestors/resend");
    let events = format!("{} events", waiting.len());
    world
        .run("token-resend", cancel)
        .await
        .prints(0, &format!("{events} cancelled"));
    let failed = listed(world, &format!("--failed --since {since}")).await;
    assert_eq!(failed.len(), waiting.len());
    others_see_and_change_nothing(world, &failed[0]).await;
    let of_all = format!("get events -A --failed --since {since} -o json");
    assert_eq!(
        json_lines(&world.run("admin", &of_all).await.ok()).len(),
        failed.len()
    );
    world
        .run("token-events", &of_all)
        .await
        .fails(1, "ingestors in all namespaces");

    world.received.lock().unwrap().clear();
    world.run("admin", "resume shop/billing").await.ok();
    let retry = format!("retry -n shop --cancelled --since {since} --yes");
    world
        .run("token-resend", &retry)
        .await
        .prints(0, &format!("{events} queued"));
    until("each event arrives", || {
        world.received.lock().unwrap().len() == waiting.len()
    })
    .await;
}

/// `event` is at the first gateway.
async fn others_see_and_change_nothing(world: &World, event: &Value) {
    let id = event["deliveries"][0]["id"].as_str().unwrap();
    let describe = format!("describe event {id} -n shop");
    world
        .run("token-payloads", &describe)
        .await
        .prints(0, &mark("shop"));
    let restricted = world.run("token-events", &describe).await.ok();
    assert!(!restricted.contains(&mark("shop")) && event["deliveries"][0]["message"].is_null());
    assert!(
        listed(world, &format!("--contains {}", mark("shop")))
            .await
            .is_empty()
    );
    world
        .run("banker", &format!("describe event {id} -n lab"))
        .await
        .fails(1, "found no event");

    let (banker, reader) = (world.caller("banker"), world.caller("token-events"));
    let (of_lab, of_shop) = (
        banker.session("lab", "resend").await,
        reader.session("shop", "events").await,
    );
    let ids = json!({ "ids": [id] });
    assert_contains(
        &banker.ask("POST lab/retry", &of_lab, &ids).await.1,
        r#"["gone"]"#,
    );
    assert!(
        !banker
            .ask("POST lab/cancel", &of_lab, &ids)
            .await
            .1
            .contains("done")
    );
    for route in ["POST shop/retry", "POST shop/cancel"] {
        assert_eq!(reader.ask(route, &of_shop, &ids).await.0, 403);
    }
    let payloads = json!({ "selection": { "outcome": "waiting" }, "payloads": true });
    assert_eq!(
        reader
            .ask("POST shop/undelivered", &of_shop, &payloads)
            .await
            .0,
        400
    );
}

pub(super) async fn only_the_level_erase_erases_and_only_its_own(world: &World) {
    let erase = "erase -n shop --contains mark-of --undelivered --yes";
    let count = async |namespace: &str| {
        let listed = world
            .run("admin", &format!("get events -n {namespace} -o name"))
            .await;
        listed.ok().lines().count()
    };
    let of_bank = count("bank").await;
    assert!(of_bank > 0 && count("shop").await > 0);
    world
        .run("token-resend", erase)
        .await
        .fails(1, "ClusterRole zen-fabric-erase");
    world.kubectl(
        "-n shop create rolebinding erase --clusterrole=zen-fabric-erase --user=token-resend",
    );
    eventually("the events are erased", async || {
        world.run("token-resend", erase).await;
        count("shop").await == 0
    })
    .await;
    world
        .run("token-resend", erase)
        .await
        .prints(0, "purged 2 of 2 journals");
    assert_eq!(count("bank").await, of_bank);
}
