//! Runs a team's commands at gateways with a store.

use serde_json::Value;

use super::world::{World, json_lines};
use crate::common::{assert_contains, eventually, found};

const LIST: &str = "history list -n shop --ingestor hook -o json";

const PORT: &str = "/api/v1/namespaces/zen-system/pods/https:zen-fabric-gateway-0:8087/proxy";

pub(super) async fn journals_need_a_session_and_show_no_counts(world: &World) {
    let caller = world.caller("token-events");
    let secret = caller.session("shop", "events").await;
    let get = async |path: &str, secret: &str| {
        let line = format!("GET {PORT}/journals{path}");
        caller.send(&line, secret, &Value::Null).await
    };
    let list = found("the gateway knows both journals", async || {
        let (_, list) = get("?namespace=shop", &secret).await;
        Some(list).filter(|list| list.contains("zen-fabric-gateway-1"))
    })
    .await;
    assert_eq!(list.matches(r#""waiting":0"#).count(), 2, "{list}");
    let letters = |journal: u8, namespace: &str| {
        format!("/zen-fabric-gateway-{journal}/v1/namespaces/{namespace}/letters")
    };
    for (path, secret, expected) in [
        ("?namespace=shop".to_owned(), "", 401),
        ("?namespace=bank".to_owned(), &secret, 401),
        (letters(0, "shop"), &secret, 200),
        (letters(0, "bank"), &secret, 401),
        (letters(1, "shop"), "", 401),
        (letters(1, "shop"), &secret, 421),
        ("/zen-fabric-gateway-0/events".to_owned(), &secret, 404),
    ] {
        assert_eq!(get(&path, secret).await.0, expected, "{path}");
    }
}

pub(super) async fn commands_find_the_journal_of_a_lost_gateway(world: &mut World) {
    let before = json_lines(&world.run("token-events", LIST).await.ok());
    let of_second = |it: &&Value| it["gateway"] == "zen-fabric-gateway-1";
    assert_eq!(
        (before.len(), before.iter().filter(of_second).count()),
        (4, 2)
    );

    world.gateways.pop();
    world.kubectl("-n zen-system delete pod zen-fabric-gateway-1 --force");
    eventually("the first gateway serves both journals", async || {
        let listed = world.run("token-events", LIST).await;
        if listed.err.is_empty() {
            assert_eq!(json_lines(&listed.ok()).len(), before.len());
            return true;
        }
        listed.complains(1, "journal zen-fabric-gateway-1 is left out");
        false
    })
    .await;
    let counted = world
        .run("token-resend", "retry -n shop --all --dry-run")
        .await;
    counted.prints(0, "2 events would be queued");
    let retried = world.run("banker", "retry -n bank --all --yes").await;
    retried.prints(0, "2 events queued");
    let replayed = world
        .run("token-resend", "events replay -n shop --all")
        .await;
    assert_eq!(replayed.ok().lines().count(), 2);
    let resend = "history resend -n shop --ingestor hook --to billing --since 1h";
    let resent = world.run("token-resend", resend).await;
    assert_contains(&resent.ok(), "resent 4 events to billing");
}
