//! Tests that commands say whether second copies would work, and reach both copies of an event.

use serde_json::Value;

use super::{
    fleet::Fleet,
    ring::fleet_with_ring,
    service::{NAMESPACE, ORDERED, PLAIN},
};
use crate::{
    command::{Output, zen_fabric},
    common::{assert_contains, eventually},
};

/// Runs a command on all gateways, as it would in a cluster.
async fn run(fleet: &Fleet, line: &str) -> Output {
    let others = fleet.gateways.iter().skip(1);
    let others: String = others
        .map(|it| format!(" --data-dir {}", it.data.display()))
        .collect();
    fleet.run(0, &format!("{line}{others}")).await
}

fn documents(output: &Output) -> Vec<Value> {
    let documents = serde_json::Deserializer::from_str(&output.out).into_iter();
    documents.map(Result::unwrap).collect()
}

/// Returns the delivery of each copy of an event. `describe` folds none.
async fn copies(fleet: &Fleet, number: u64) -> Vec<Value> {
    let described = run(fleet, &format!("describe event {number} -o json")).await;
    let events = documents(&described).into_iter();
    events.map(|mut it| it["deliveries"][0].take()).collect()
}

/// Waits until the copies of an event have these reasons or, lacking one, these outcomes.
async fn until_states(fleet: &Fleet, number: u64, expected: &[&str]) {
    eventually(&format!("{number} is {expected:?}"), async || {
        let state = |it: &Value| match it["outcome"].as_str().unwrap() {
            "failed" if it["reason"] == "Skipped" => "cancelled".to_owned(),
            outcome => outcome.to_owned(),
        };
        Vec::from_iter(copies(fleet, number).await.iter().map(state)) == expected
    })
    .await;
}

/// Returns two gateways whose store and service are away.
async fn fleet_in_outage(prefix: &'static str) -> Fleet {
    let fleet = fleet_with_ring(prefix, &[""; 2]).await;
    fleet.service.go_down();
    for gateway in &fleet.gateways {
        gateway.link.refuse();
        gateway.until_metric("zen_fabric_store_available 0").await;
    }
    fleet
}

async fn mend_store(fleet: &Fleet) {
    for gateway in &fleet.gateways {
        gateway.link.mend();
    }
    fleet.until_seen_at_home(0, 1).await;
    fleet.until_seen_at_home(1, 0).await;
    eventually("all journals answer", async || {
        run(fleet, "get events").await.code == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn cancel_erase_and_retry_reach_both_copies() {
    let mut fleet = fleet_in_outage("twins").await;
    // Ordered events stay in the local journals.
    let sent = fleet.send(ORDERED, &[0, 1], 4).await;
    assert_eq!(documents(&run(&fleet, "get events -o json").await).len(), 4);
    let described = run(&fleet, &format!("describe event {}", sent[0])).await;
    assert_contains(&described.out, "Another journal has a second copy");

    // The id of one copy is enough, also while the store is away.
    let id = copies(&fleet, sent[0]).await[0]["id"].take();
    let cancelled = run(&fleet, &format!("cancel {}", id.as_str().unwrap())).await;
    assert_eq!(cancelled.out.lines().count(), 1, "{}", cancelled.err);
    until_states(&fleet, sent[0], &["cancelled"; 2]).await;

    mend_store(&fleet).await;
    let erase = format!("erase {} --undelivered --yes", sent[1]);
    run(&fleet, &erase).await.prints(0, "erased 1 event");
    assert_eq!(copies(&fleet, sent[1]).await.len(), 0);
    run(&fleet, "cancel --all --yes")
        .await
        .prints(0, "2 events cancelled");
    until_states(&fleet, sent[3], &["cancelled"; 2]).await;

    fleet.service.come_back();
    run(&fleet, "retry --cancelled --yes")
        .await
        .prints(0, "3 events queued");
    let kept = [sent[0], sent[2], sent[3]];
    fleet.service.until_it_has(&kept).await;
    for number in kept {
        until_states(&fleet, number, &["cancelled"]).await;
    }
    assert_eq!(fleet.service.requests(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_retry_sends_one_dead_letter_and_settles_its_twin() {
    let mut fleet = fleet_in_outage("twin-letters").await;
    let giving_up = serde_json::json!({ "http": { "giveUpOn": [422] } });
    fleet.change::<api::Destination>("service", giving_up).await;
    let sent = fleet.send(PLAIN, &[0, 1], 5).await;
    // The copies move into the stored journals.
    mend_store(&fleet).await;
    // A `retry` to cut the backoff short would settle each copy that is refused before its twin.
    fleet.service.refuse();
    for number in &sent {
        until_states(&fleet, *number, &["failed"; 2]).await;
    }
    run(&fleet, &format!("cancel --failed {}", sent[0]))
        .await
        .ok();
    until_states(&fleet, sent[0], &["cancelled"; 2]).await;

    fleet.service.come_back();
    let id = copies(&fleet, sent[1]).await[1]["id"].take();
    run(&fleet, &format!("retry {}", id.as_str().unwrap()))
        .await
        .ok();
    run(&fleet, "retry --failed --yes")
        .await
        .prints(0, "3 events queued");
    fleet.service.until_it_has(&sent[1..]).await;
    for number in &sent[1..] {
        until_states(&fleet, *number, &["cancelled"]).await;
    }
    for gateway in &fleet.gateways {
        gateway
            .until_metric("zen_fabric_store_local_waiting 0")
            .await;
    }
    assert_eq!(fleet.service.requests(), 4);
    let listed = run(&fleet, "get events").await.ok();
    assert_eq!(listed.matches("twin retried").count(), 4, "{listed}");
    run(&fleet, "retry --cancelled --dry-run")
        .await
        .prints(0, "1 event would be queued");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn discard_reaches_both_copies_and_a_silent_gateway_fails_a_command() {
    let mut fleet = fleet_in_outage("twin-silence").await;
    let sent = fleet.send(ORDERED, &[0], 1).await;
    mend_store(&fleet).await;
    for gateway in &fleet.gateways {
        let data = gateway.data.display();
        let line =
            format!("events discard --destination {NAMESPACE}/service --yes --data-dir {data}");
        zen_fabric(&line)
            .await
            .prints(0, "discarded 1 waiting event");
    }
    assert_eq!(copies(&fleet, sent[0]).await.len(), 0);

    fleet.send(ORDERED, &[0], 1).await;
    fleet.gateways[1].kill();
    for line in [
        "cancel --all --yes",
        "retry --cancelled --yes",
        "erase --waiting --undelivered --yes",
    ] {
        let output = run(&fleet, line).await;
        output.complains(1, "error: ");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn check_and_status_say_on_a_calm_day_whether_copies_would_work() {
    let mut fleet = fleet_with_ring("calm", &[""; 2]).await;
    let url = std::fs::read_to_string(fleet.gateways[0].data.join("admin-url")).unwrap();
    let url = url.trim();
    let kubeconfig = fleet.installation.kubeconfig.display().to_string();
    let line = format!("check --kubeconfig {kubeconfig} --metrics-url {url} --timeout 0s");
    let until_check_says = async |words: &str| {
        eventually(words, async || zen_fabric(&line).await.out.contains(words)).await;
    };
    let status = format!("status --data-dir {}", fleet.gateways[0].data.display());

    until_check_says("ok    a 2xx means stored, delivered or on two volumes").await;
    let notes = zen_fabric(&line).await.err;
    assert_contains(&notes, "Ingestor team-a/replying gets no second copies");
    assert_eq!(notes.matches("gets no second copies").count(), 1);
    zen_fabric(&status).await.prints(0, "copies to gateway-1");

    fleet.gateways[1].kill();
    until_check_says("FAIL  no gateway would take second copies of").await;
    zen_fabric(&status).await.prints(0, "copies to none");
}
