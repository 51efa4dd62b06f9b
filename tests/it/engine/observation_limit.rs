//! Tests the limit of stored Observations: events of a namespace that has too many wait, those of others don't, and
//! none is lost.

use std::{collections::BTreeSet, time::Duration};

use api::{DecisionSpec, Ingestor, Observation};
use engine::start::Handle;
use kube::{Api, ResourceExt as _};
use resources::observation_limit::DecisionLease;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::rig::{Rig, within};
use crate::common::{
    api::{ApiExt as _, ingestor_manifest, uid_of},
    create, namespace,
};
use journal::port::Log as _;

async fn stored(rig: &Rig) -> Vec<Observation> {
    let api: Api<Observation> = Api::all(rig.client.clone());
    api.items().await
}

#[tokio::test(start_paused = true)]
async fn flooding_namespace_waits_alone() {
    let mut rig = Rig::new().await;
    let (mad, spec) = rig.accepting("mad", json!({})).await;
    for id in 0..2_500 {
        rig.push(&mad, spec, &id.to_string()).await;
    }
    rig.max_observations = 2_000;
    let engine = rig.engine().await;
    let advice = "max-observations";
    rig.until_degraded("mad", "WritesHeld", advice).await;

    let other = namespace(&rig.client, "other").await;
    let object = ingestor_manifest("other", "quiet", json!({}));
    let quiet: Ingestor = create(&rig.client, "other", object).await;
    let spec = DecisionSpec::of(&quiet, &other.uid().unwrap());
    let text = spec.to_text().unwrap();
    let quiet = uid_of(&quiet);
    let others = rig.journal.put_spec(&quiet, text.into()).await.unwrap();
    for id in 0..5 {
        rig.push(&quiet, others, &id.to_string()).await;
        assert_eq!(within(1_000, rig.finished(&quiet)).await.observed, id + 1);
    }
    sleep(Duration::from_mins(10)).await;
    let count = stored(&rig).await.len();
    assert!((2_000..=2_200).contains(&count), "{count}");

    assert!(engine.drain(Duration::from_secs(5)).await);
    rig.max_observations = 5_000;
    let _engine = rig.engine().await;
    assert_eq!(rig.finished(&mad).await.observed, 2_500);
    let record = |made: &Observation| made.annotations()["zen.io/record"].clone();
    let records: BTreeSet<_> = stored(&rig).await.iter().map(record).collect();
    assert_eq!(records.len(), 2_505);
    rig.close().await;
}

/// Returns the spec of an Ingestor that copies the field `text` of its events into their Observations.
fn copying() -> Value {
    json!({ "normalize": { "details": { "text": { "expression": "body.text" } } } })
}

/// Returns an event whose Observation counts as about 30.
fn large() -> Value {
    json!({ "kind": "push", "text": "x".repeat(60_000) })
}

/// Replaces the engine by one with this limit, and lets that count and decide.
async fn restart(rig: &mut Rig, engine: Handle, limit: u64) -> Handle {
    assert!(engine.drain(Duration::from_secs(5)).await);
    rig.max_observations = limit;
    let engine = rig.engine().await;
    sleep(Duration::from_secs(10)).await;
    engine
}

async fn delete_all(rig: &Rig) {
    for observation in rig.observations().await {
        let api = rig.api::<Observation>();
        api.delete_named(&observation.name_any()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn large_observations_count_as_several_until_they_are_deleted() {
    let mut rig = Rig::new().await;
    rig.max_observations = 3_000;
    rig.limit_lease = Some(DecisionLease::of_fleet("team", "fleet"));
    let ingestor = rig.ingestor("large", copying()).await;
    let engine = rig.engine().await;
    sleep(Duration::from_secs(1)).await;
    for round in 0..30 {
        rig.append_many(&ingestor, &format!("{round}-"), 5, &large())
            .await;
        sleep(Duration::from_millis(200)).await;
    }
    let advice = "zen-fabric clean observations --namespace team";
    rig.until_degraded("large", "WritesHeld", advice).await;
    let count = stored(&rig).await.len();
    assert!((95..=110).contains(&count), "{count}");

    // The next core measures them, and doesn't take the full cluster for one that was upgraded.
    let engine = restart(&mut rig, engine, 3_000).await;
    sleep(Duration::from_mins(5)).await;
    let after_restart = stored(&rig).await.len();
    assert!(after_restart <= 130, "{after_restart}");
    assert!(engine.observations().count >= 3_000);

    delete_all(&rig).await;
    let finished = within(60_000, rig.finished(&uid_of(&ingestor))).await;
    assert_eq!(finished.observed, 150);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_starting_core_uses_the_last_census_while_it_is_recent() {
    let mut rig = Rig::new().await;
    let lease = DecisionLease::of_fleet("team", "fleet");
    rig.limit_lease = Some(lease.clone());
    let ingestor = rig.ingestor("many", json!({})).await;
    rig.max_observations = 50_000;
    let engine = rig.engine().await;
    rig.push_many(&ingestor, "event", 1_000).await;
    rig.finished(&uid_of(&ingestor)).await;
    sleep(Duration::from_mins(2)).await;
    let mut census = lease.read_census(&rig.client).await.unwrap().unwrap();
    assert_eq!(census.count, 1_000);

    // Only a core that takes this census, and lists nothing, can believe in the planted surplus.
    census.surplus.insert("planted".to_owned(), 5_000);
    lease.store_census(&rig.client, &census).await.unwrap();
    let engine = restart(&mut rig, engine, 50_000).await;
    assert_eq!(engine.observations().count, 6_000);

    census.at -= 3_600_000;
    lease.store_census(&rig.client, &census).await.unwrap();
    let engine = restart(&mut rig, engine, 50_000).await;
    assert_eq!(engine.observations().count, 1_000);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn upgraded_cluster_counts_numbers_until_its_limit_is_raised() {
    let mut rig = Rig::new().await;
    let ingestor = rig.ingestor("large", copying()).await;
    let uid = uid_of(&ingestor);
    let engine = rig.engine().await;
    rig.append_many(&ingestor, "old", 20, &large()).await;
    rig.finished(&uid).await;

    let lease = DecisionLease::of_fleet("team", "fleet");
    rig.limit_lease = Some(lease.clone());
    let engine = restart(&mut rig, engine, 100).await;
    rig.append_many(&ingestor, "new", 5, &large()).await;
    assert_eq!(within(1_000, rig.finished(&uid)).await.observed, 25);
    let decision = lease.read(&rig.client).await.unwrap().decision.unwrap();
    assert!(
        !decision.counts_size && decision.weight >= 600,
        "{decision:?}"
    );

    // The decision outlasts its reason.
    delete_all(&rig).await;
    let engine = restart(&mut rig, engine, 100).await;
    rig.append_many(&ingestor, "later", 5, &large()).await;
    rig.finished(&uid).await;
    assert_eq!(engine.observations().count, 5);

    let engine = restart(&mut rig, engine, 1_000).await;
    assert!(engine.observations().count >= 150);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn notifications_count_and_wait() {
    let mut rig = Rig::new().await;
    rig.max_observations = 20;
    let names: Vec<String> = (0..30).map(|number| format!("silent-{number}")).collect();
    for name in &names {
        rig.accepting(name, json!({ "silentAfter": "1m" })).await;
    }
    let engine = rig.engine().await;
    sleep(Duration::from_mins(5)).await;
    let count = stored(&rig).await.len();
    assert!((20..22).contains(&count), "{count}");
    let mut waiting = 0;
    for name in &names {
        let degraded = rig.condition(name, "Degraded").await.unwrap();
        waiting += usize::from(degraded.message.starts_with("a notification waits"));
    }
    assert_eq!(count + waiting, names.len());

    let _engine = restart(&mut rig, engine, 100).await;
    rig.until_observations(names.len()).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn end_of_a_silence_waits_while_all_namespaces_do() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({ "silentAfter": "1m" })).await;
    let engine = rig.engine().await;
    rig.push(&uid, spec, "first").await;
    rig.until_observations(2).await;
    rig.until_condition("github", "Silent", "EventOverdue", "")
        .await;
    let _engine = restart(&mut rig, engine, 2).await;
    rig.push(&uid, spec, "back").await;
    rig.until_degraded("github", "WritesHeld", "all namespaces wait")
        .await;
    sleep(Duration::from_mins(2)).await;
    assert_eq!(stored(&rig).await.len(), 2);

    delete_all(&rig).await;
    let has_ended = async || {
        stored(&rig)
            .await
            .iter()
            .any(|it| it.spec.ended == Some(true))
    };
    within(60_000, rig.until("the silence has ended", has_ended)).await;
    rig.close().await;
}
