//! Runs `history -n` and `events -n` as users who have only a RoleBinding.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::world::{World, id_of, json_lines, mark};
use crate::{
    common::{assert_contains, eventually, until},
    e2e::process::send_signal,
};

const LIST: &str = "history list -n shop --ingestor hook";

fn ids(lines: &str) -> BTreeSet<String> {
    json_lines(lines).iter().map(id_of).collect()
}

/// Returns the lines of a gateway's log about requests to a route.
pub(super) fn audit(world: &World, gateway: usize, route: &str) -> Vec<Value> {
    let log = world.gateways[gateway].output();
    let lines = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["route"] == route).collect()
}

/// Sends 200 unknown secrets a second, or as many as the machine manages, for `rounds` tenths of a second.
async fn flood(world: &World, rounds: usize) {
    let user = world.caller("token-events");
    let mut ticks = tokio::time::interval(Duration::from_millis(100));
    for _ in 0..rounds {
        ticks.tick().await;
        let secrets = [(); 20].map(|()| format!("{:064x}", rand::random::<u128>()));
        let ask = |secret| user.ask("POST shop/ingestors/hook/search", secret, &Value::Null);
        for (status, text) in join_all(secrets.iter().map(|it| ask(it))).await {
            assert_eq!(status, 401, "{text}");
        }
    }
}

pub(super) async fn work_during_a_flood_of_unknown_secrets(world: &World) {
    let checks = world.checks_by_gateways();
    flood(world, 10).await;
    assert!(checks > 0 && world.checks_by_gateways() == checks);
    tokio::select! {
        () = flood(world, usize::MAX) => {}
        () = list_and_resend(world) => {}
    }
}

async fn list_and_resend(world: &World) {
    let mut of_administrators = BTreeSet::new();
    for gateway in 0..2 {
        let listed = world.run_in_gateway(gateway, "history list --ingestor shop/hook -o json");
        of_administrators.extend(ids(&listed.await.quiet()));
    }
    assert_eq!(of_administrators.len(), 4);
    for user in ["token-events", "certificate-payloads", "account-resend"] {
        let listed = world.run(user, &format!("{LIST} -o json")).await;
        assert_eq!(ids(&listed.quiet()), of_administrators);
    }
    let id = of_administrators.first().unwrap();
    let show = format!("history show -n shop --ingestor shop/hook {id}");
    world
        .run("token-payloads", &show)
        .await
        .prints(0, &mark("shop"));

    until("each event has arrived once", || {
        world.received.lock().unwrap().len() == 6
    })
    .await;
    world.received.lock().unwrap().clear();
    let resend = "history resend -n shop --ingestor hook --to billing --since 1h";
    world
        .run("certificate-resend", resend)
        .await
        .prints(0, "resent 4 events to billing");
    for gateway in 0..2 {
        until("the event arrives again", || {
            let received = json_lines(&world.received.lock().unwrap().join("\n"));
            received
                .iter()
                .any(|it| it["gateway"] == gateway && it["note"] == mark("shop"))
        })
        .await;
        until("the log has the resend", || {
            !audit(world, gateway, "resend").is_empty()
        })
        .await;
        let line = audit(world, gateway, "resend").remove(0);
        let fields = ["user", "namespace", "ingestor", "events"].map(|field| &line[field]);
        assert_eq!(
            json!(fields),
            json!(["certificate-resend", "shop", "hook", 2])
        );
        assert!(audit(world, gateway, "search").is_empty());
        assert!(!world.gateways[gateway].output().contains("mark-of-"));
    }
}

pub(super) async fn replay_dead_letters(world: &World) {
    let listed = world
        .run("banker", "events list -n bank -o json")
        .await
        .quiet();
    let letters = ids(&listed);
    assert!(letters.len() == 2 && !listed.contains("shop"), "{listed}");
    for id in &letters {
        let show = format!("events show {id} -n");
        world
            .run("banker", &format!("{show} bank"))
            .await
            .prints(0, &mark("bank"));
        world
            .run("token-resend", &format!("{show} shop"))
            .await
            .fails(1, id);
        world
            .run("token-resend", &format!("events replay {id} -n shop"))
            .await
            .fails(1, id);
    }
    let last = letters.last().unwrap();
    world
        .run("banker", &format!("events replay {last} -n bank"))
        .await
        .prints(0, last);
    let all = world
        .run(
            "banker",
            "events replay --all -n bank --destination billing",
        )
        .await;
    all.prints(0, letters.first().unwrap());
    for gateway in 0..2 {
        until("the log has the replay", || {
            !audit(world, gateway, "replay").is_empty()
        })
        .await;
        let lines = audit(world, gateway, "replay");
        assert!(
            lines
                .iter()
                .any(|it| it["user"] == "banker" && it["ingestor"] == "hook")
        );
    }
    let again = format!("events replay {last} -n bank");
    world
        .run("banker", &again)
        .await
        .fails(1, "was replayed before");
    let elsewhere = world
        .run("banker", &format!("{again} --force --to audit"))
        .await;
    elsewhere.fails(1, "names the Destination bank/audit");
    world.kubectl("-n bank delete ingestor hook");
    eventually("the gateways have dropped the Ingestor", async || {
        let listed = world
            .run("banker", "history list -n bank --ingestor hook")
            .await;
        listed.err.matches("there is no Ingestor").count() == 2
    })
    .await;
    let of_deleted = world.run("banker", "events list -n bank -o json").await;
    assert!(ids(&of_deleted.quiet()).is_superset(&letters));
    let of_others = world
        .run("banker", "events list -n lab -o json")
        .await
        .quiet();
    assert!(!of_others.contains("\"replayed\":true"), "{of_others}");
}

pub(super) async fn name_the_missing_right(world: &World) {
    let letter = world.dead_letter("shop").await;
    let resend = "history resend -n shop --ingestor hook --to billing --since 1h";
    for (user, line, complaint) in [
        (
            "banker",
            LIST,
            "banker may not create eventsessions in the namespace shop",
        ),
        ("stranger", LIST, "teams.subjects"),
        (
            "token-events",
            &format!("{LIST} --payloads"),
            "may not use ingestors/payloads",
        ),
        (
            "token-events",
            &format!("{LIST} --where true"),
            "ClusterRole zen-fabric-payloads",
        ),
        (
            "token-events",
            &format!("events show -n shop {letter}"),
            "may not use ingestors/payloads",
        ),
        ("token-payloads", resend, "may not use ingestors/resend"),
        (
            "token-payloads",
            "events replay -n shop --all",
            "may not use ingestors/resend",
        ),
        (
            "admin",
            &format!("{LIST} --fleet-namespace default"),
            "no ConfigMap default/zen-fabric-gateways",
        ),
        ("admin", "events list -n typo", "there is no namespace typo"),
        (
            "token-events",
            "history list -n shop --ingestor typo",
            "no Ingestor shop/typo",
        ),
    ] {
        world.run(user, line).await.fails(1, complaint);
    }
    let without_messages = world.run("token-events", "events list -n shop").await;
    without_messages.complains(0, "the messages are left out");
    let by_text = format!("{LIST} --contains {}", mark("shop"));
    let by_ids = world.run("token-events", &by_text).await;
    by_ids.complains(0, "--contains looks only at ids");
    by_ids.prints(0, "No events.");
    let found = world
        .run("token-payloads", &format!("{by_text} -o json"))
        .await;
    let id = ids(&found.quiet()).pop_first().unwrap();
    let show = format!("history show -n shop --ingestor hook {id}");
    let shown = world.run("token-events", &show).await;
    shown.complains(1, "the payload is left out");
    assert!(shown.out.contains(&id) && !shown.out.contains(&mark("shop")));
    world
        .run("token-events", "events list -n shop")
        .await
        .prints(0, &letter);
}

pub(super) async fn name_silent_gateways(world: &mut World) {
    // A stopped process takes connections and never answers, as if a firewall dropped the packets.
    send_signal(world.gateways[1].pid(), Signal::STOP).unwrap();
    let listed = world.run("token-events", &format!("{LIST} -o json")).await;
    listed.complains(
        1,
        "gateway zen-fabric-gateway-1 is left out: it doesn't answer",
    );
    let of_first = world.run_in_gateway(0, "history list --ingestor shop/hook -o json");
    let of_first = ids(&of_first.await.quiet());
    assert!(of_first.len() >= 2);
    assert_eq!(ids(&listed.out), of_first);

    world.gateways.clear();
    for line in [LIST, "events list -n shop"] {
        let output = world.run("token-events", line).await;
        output.fails(
            1,
            "gateway zen-fabric-gateway-0 is left out: the API server doesn't reach it",
        );
        assert_contains(&output.err, "gateway zen-fabric-gateway-1 is left out");
    }
    // What the controller of namespaces needs: all kinds can be found, and sessions go at once.
    world.kubectl("api-resources");
    world.kubectl("delete --raw /apis/zen.watcher.io/v1/namespaces/shop/eventsessions");
    assert_eq!(world.kubectl("-n shop get eventsessions -o name"), "");
}
