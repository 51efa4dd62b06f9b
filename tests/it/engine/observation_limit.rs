//! Tests the limit of stored Observations: events of a namespace that has too many wait, those of others don't, and
//! none is lost.

use std::{collections::BTreeSet, time::Duration};

use kube::{Api, ResourceExt as _};
use serde_json::json;
use tokio::time::sleep;
use zen_fabric::{
    api::{DecisionSpec, Ingestor, Observation},
    journal::Journal as _,
};

use super::rig::{Rig, within};
use crate::common::{
    api::{ApiExt as _, ingestor_manifest, uid_of},
    create, namespace,
};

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
