//! Tests `zen-fabric abandon`, with which an operator gives up the events of a gateway that never comes back.

use api::{
    Destination, Ingestor,
    ingestor::{Counters, Waiting},
};
use base::time::{Clock as _, SystemClock};
use k8s_openapi::api::events::v1::Event;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::common::{
    api::{ApiExt as _, Cluster, ingestor_manifest},
    assert_contains,
};

async fn ingestor(cluster: &Cluster, name: &str, status: Value) {
    let api = cluster.api::<Ingestor>("team-a");
    let manifest = ingestor_manifest("team-a", name, json!({}));
    api.create_from(manifest).await;
    api.merge_status(name, status).await;
}

fn waits(gateway: &str, log: &str, events: i64, since: Option<&str>) -> Waiting {
    Waiting {
        gateway: gateway.to_owned(),
        log: log.to_owned(),
        events,
        missing_since: since.map(str::to_owned),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gives_up_events_of_lost_gateway() {
    let cluster = Cluster::new().await;
    let long_ago = Some("2026-01-01T00:00:00Z");
    let now = jiff::Timestamp::from_second(SystemClock.now().0 / 1_000).unwrap();
    let now = now.to_string();
    let first = [
        waits("gateway-1", "00000001", 1_200, long_ago),
        waits("gateway-0", "00000002", 5, None),
    ];
    let status = json!({ "backlog": 1_205, "waiting": first });
    ingestor(&cluster, "one", status).await;
    let second = [
        waits("gateway-1", "00000001", 71, long_ago),
        waits("gateway-2", "00000003", 1, Some(&now)),
    ];
    let status = json!({ "backlog": 72, "waiting": second });
    ingestor(&cluster, "two", status).await;

    let not_missing =
        "no gateway gateway-0 is missing with events; these are: gateway-1, gateway-2";
    let abandon = async |gateway: &str| cluster.run(&format!("abandon {gateway}")).await;
    abandon("gateway-0").await.complains(1, not_missing);
    let too_early = abandon("gateway-2").await;
    too_early.complains(1, "it may still come back");
    let out = abandon("gateway-1").await.quiet();
    assert_contains(&out, "gave up 1271 accepted events of 2 Ingestors");

    let all = cluster.api::<Ingestor>("team-a").items().await;
    let left = all.iter().map(|one| {
        let status = one.status.as_ref().unwrap();
        let waiting = status.waiting.iter().map(|one| one.gateway.clone());
        (one.name_any(), status.backlog, waiting.collect::<Vec<_>>())
    });
    assert_eq!(
        left.collect::<Vec<_>>(),
        [
            ("one".to_owned(), Some(5), vec!["gateway-0".to_owned()]),
            ("two".to_owned(), Some(1), vec!["gateway-2".to_owned()]),
        ]
    );
    let events = cluster.api::<Event>("team-a").items().await;
    let notes: Vec<_> = events.into_iter().filter_map(|one| one.note).collect();
    assert_eq!(notes.len(), 2, "{notes:?}");
    let is_first = |note: &String| note.starts_with("1200 accepted events");
    assert!(notes.iter().any(is_first), "{notes:?}");
    assert_eq!(abandon("gateway-1").await.code, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gives_up_a_replaced_journal_at_once_but_not_its_successor() {
    let cluster = Cluster::new().await;
    let now = jiff::Timestamp::from_second(SystemClock.now().0 / 1_000)
        .unwrap()
        .to_string();
    let waiting = [
        waits("gateway-1", "00000001", 7, Some(&now)),
        waits("gateway-1", "00000002", 5, Some(&now)),
    ];
    let journals =
        json!([{ "log": "00000001", "counters": Counters::default(), "replaced": true }]);
    ingestor(
        &cluster,
        "one",
        json!({ "waiting": waiting, "journals": journals }),
    )
    .await;
    let out = cluster.run("abandon gateway-1").await.quiet();
    assert_contains(&out, "gave up 7 accepted events");
    let again = cluster.run("abandon gateway-1").await;
    again.complains(1, "it may still come back");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_loss_of_a_local_journal_is_only_an_upper_bound() {
    let cluster = Cluster::new().await;
    let long_ago = Some("2026-01-01T00:00:00Z");
    let waiting = [
        waits("gateway-1-local", "00000001", 7, long_ago),
        waits("gateway-2", "00000002", 5, long_ago),
    ];
    ingestor(&cluster, "one", json!({ "waiting": waiting })).await;
    let out = cluster.run("abandon gateway-1-local").await.quiet();
    assert_contains(&out, "status.lost are only upper bounds");
    let events = cluster.api::<Event>("team-a").items().await;
    assert_contains(events[0].note.as_ref().unwrap(), "At most 7 accepted");
    let out = cluster.run("abandon gateway-2").await.quiet();
    assert!(!out.contains("upper bound"), "{out}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ends_the_wait_of_ordered_events_for_a_journal_without_listed_events() {
    let cluster = Cluster::new().await;
    let now = jiff::Timestamp::from_second(SystemClock.now().0 / 1_000).unwrap();
    let api = cluster.api::<Destination>("team-a");
    let spec = json!({ "http": { "url": "https://a.test" } });
    api.create_from(json!({ "metadata": { "name": "billing" }, "spec": spec }))
        .await;
    let awaited = json!([
        { "gateway": "gateway-0", "log": "00000001" },
        { "gateway": "gateway-1", "log": "00000002", "silentSince": "2026-01-01T00:00:00Z" },
        { "gateway": "gateway-2", "stored": true, "silentSince": now.to_string() },
    ]);
    api.merge_status("billing", json!({ "awaitedJournals": awaited }))
        .await;

    let answering = cluster.run("abandon gateway-0").await;
    answering.complains(1, "these are: gateway-1, gateway-2");
    let too_early = cluster.run("abandon gateway-2").await;
    too_early.complains(1, "it may still come back. Try again from");
    let out = cluster.run("abandon gateway-1").await.quiet();
    assert_contains(&out, "team-a/billing: its ordered events go on");
    let destination = api.get("billing").await.unwrap();
    assert_eq!(
        destination.annotations()["zen.io/abandoned"],
        "gateway-1=2026-01-01T00:00:00Z"
    );
}
