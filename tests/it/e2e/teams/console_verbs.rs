//! Changes the events of two gateways through `zen-fabric ui`, as users who have only a RoleBinding.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::world::{World, json_lines};
use crate::{
    common::{assert_contains, eventually, until},
    console::Console,
};

async fn console_of(world: &World, user: &str) -> Console {
    Console::of_ui(world.start_command(user, "ui -n shop -o json")).await
}

async fn until_refused(console: &Console, route: &str, body: Value, reason: &str) {
    let path = format!("/api/namespaces/shop/{route}");
    let has_reason = |it: &Value| it["detail"].as_str().is_some_and(|it| it.contains(reason));
    console.until_any(&path, Some(&body), has_reason).await;
}

pub(super) async fn each_needs_its_right(world: &World) {
    let retry = json!({ "verb": "retry", "filter": {} });
    let confirmed = json!({ "verb": "retry", "filter": {}, "count": 9, "until": "2999-01-01T00:00:00Z", "run": "a" });
    for (user, about_trial) in [
        ("token-events", "zen-fabric-payloads in shop"),
        ("token-payloads", "only forwards events"),
    ] {
        let console = console_of(world, user).await;
        until_refused(
            &console,
            "changes/plan",
            retry.clone(),
            "zen-fabric-resend in shop",
        )
        .await;
        until_refused(
            &console,
            "changes/apply",
            confirmed.clone(),
            "zen-fabric-resend in shop",
        )
        .await;
        until_refused(&console, "ingestors/hook/try", json!({}), about_trial).await;
        let suspend = json!({ "enabled": false });
        until_refused(
            &console,
            "destinations/billing/enabled",
            suspend,
            "ClusterRole edit",
        )
        .await;
    }
}

pub(super) async fn a_gateways_link_neither_cancels_nor_suspends(world: &World) {
    let console = world.console_of_gateway(0);
    let cancel = json!({ "verb": "cancelFailed", "filter": {} });
    until_refused(&console, "changes/plan", cancel, "doesn't cancel").await;
    let (route, suspend) = ("destinations/billing/enabled", json!({ "enabled": false }));
    until_refused(&console, route, suspend, "doesn't change Destinations").await;
    assert_eq!(
        console
            .plan("shop", "retry", json!({ "outcomes": ["failed"] }))
            .await["count"],
        1
    );
}

/// Has the command count the events, and the route change them.
async fn compare(world: &World, console: &Console, line: &str, verb: &str, filter: Value) -> Value {
    let line = format!("{line} -n shop --dry-run -o json");
    let counted: Value =
        serde_json::from_str(&world.run("token-resend", &line).await.ok()).unwrap();
    let result = console.change("shop", verb, filter).await;
    assert_eq!(result["events"], counted["events"], "{line}: {result}");
    assert_eq!(result["isComplete"], true, "{result}");
    result["events"].clone()
}

pub(super) async fn do_what_the_commands_do(world: &World) {
    let console = console_of(world, "token-resend").await;
    let listed = async |flags: &str| {
        let line = format!("get events -n shop -o json {flags}");
        json_lines(&world.run("token-resend", &line).await.out)
    };
    let sent_by_both = async || {
        listed("")
            .await
            .iter()
            .filter(|it| it["deliveries"][0]["outcome"] == "sent")
            .count()
            == 2
    };
    eventually("each gateway has sent its event", sent_by_both).await;
    let arrivals = async |count: usize| {
        let of_shop = || {
            let received = world.received.lock().unwrap();
            Vec::from_iter(
                received
                    .iter()
                    .filter(|it| it.contains("mark-of-shop"))
                    .cloned(),
            )
        };
        until("the events arrive", || of_shop().len() >= count).await;
        (of_shop().len(), BTreeSet::from_iter(of_shop()).len())
    };
    assert_eq!(
        compare(world, &console, "resend --all", "resend", json!({})).await,
        2
    );
    assert_eq!(arrivals(4).await, (4, 2));
    let letters = json!({ "outcomes": ["failed"] });
    assert_eq!(
        compare(world, &console, "cancel --failed", "cancelFailed", letters).await,
        2
    );

    let admin = console_of(world, "admin").await;
    let set_enabled = async |enabled: bool| {
        let path = "/api/namespaces/shop/destinations/billing/enabled";
        admin
            .until(path, Some(&json!({ "enabled": enabled })), |_| true)
            .await;
    };
    eventually("nothing waits", async || {
        listed("--waiting").await.is_empty()
    })
    .await;
    set_enabled(false).await;
    for gateway in 0..2 {
        eventually("the gateway holds an event", async || {
            world.post(gateway, "shop", "0").await;
            let waiting = listed("--waiting").await.into_iter();
            let held = waiting.filter(|it| it["deliveries"][0]["reason"] == "Disabled");
            BTreeSet::from_iter(held.map(|it| it["id"].as_str().unwrap()[..8].to_owned())).len()
                > gateway
        })
        .await;
    }
    let waiting = listed("--waiting").await;
    assert_eq!(
        compare(world, &console, "cancel --all", "cancel", json!({})).await,
        waiting.len()
    );
    set_enabled(true).await;
    let before = arrivals(0).await.0;
    for event in &waiting {
        let id = event["eventId"].as_str().unwrap();
        assert_eq!(
            compare(
                world,
                &console,
                &format!("retry {id}"),
                "retry",
                json!({ "id": id })
            )
            .await,
            1
        );
    }
    assert_eq!(
        arrivals(before + waiting.len()).await.0,
        before + waiting.len()
    );
}

pub(super) async fn name_a_silent_gateway(world: &mut World) {
    for gateway in [0, 1, 1] {
        world.post(gateway, "shop", "3").await;
    }
    let console = console_of(world, "token-resend").await;
    let (path, wish) = (
        "/api/namespaces/shop/changes/plan",
        json!({ "verb": "retry", "filter": { "outcomes": ["failed"] } }),
    );
    console
        .until(path, Some(&wish), |it| it["count"] == 3)
        .await;
    let confirmed = console.plan("shop", "cancelFailed", json!({})).await;
    drop(world.gateways.pop());
    let plan = console
        .until_any(path, Some(&wish), |it| it["count"] == 1)
        .await;
    assert_contains(&plan["missing"].to_string(), "zen-fabric-gateway-1");
    let result = console.apply("shop", &confirmed).await;
    assert_eq!(
        [&result["events"], &result["isComplete"]],
        [&json!(1), &json!(false)]
    );
    assert_contains(&result["missing"].to_string(), "zen-fabric-gateway-1");
}
