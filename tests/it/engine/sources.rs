//! Tests Ingestors that watch objects, while the objects change and cores, gateways and the API server fail and return.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{IngestorStatus, Observation, ingestor::Followed};
use base::IngestorUid;
use embedded::faults::{Fault, RequestMatcher, Verb};
use engine::start::Handle;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    gateways::Gateways,
    link::{State, UP},
    rig::Rig,
};
use crate::common::api::{ApiExt as _, uid_of};

/// Returns the spec of an Ingestor that watches `ConfigMap`s. `informer` is a merge patch for its source.
fn following(informer: Value) -> Value {
    let mut source = json!({ "version": "v1", "resource": "configmaps" });
    json_patch::merge(&mut source, &informer);
    json!({
        "source": { "webhook": null, "informer": source },
        "normalize": {
            "eventType": { "expression": "'changed_' + body.kind.lowerAscii()" },
            "resource": { "name": { "expression": "body.metadata.name" } },
            "details": { "value": { "expression": "body.?data.?value" } },
        },
    })
}

/// Creates such an Ingestor, starts an engine, and lets the gateway know the Ingestor.
async fn follow(rig: &mut Rig, informer: Value) -> (IngestorUid, Handle) {
    let ingestor = rig.ingestor("github", following(informer)).await;
    let engine = rig.engine().await;
    rig.put_spec(&ingestor).await;
    (uid_of(&ingestor), engine)
}

async fn source_status(rig: &Rig) -> Followed {
    rig.status("github").await.unwrap().source.unwrap()
}

async fn until_source(rig: &Rig, holds: impl Fn(&Followed) -> bool) {
    let holds = |status: &IngestorStatus| status.source.as_ref().is_some_and(&holds);
    rig.until_status("github", holds).await;
}

async fn until_begun(rig: &Rig) {
    until_source(rig, |source| source.version.is_some()).await;
}

async fn until_ready(rig: &Rig, reason: &str, text: &str) {
    rig.until_condition("github", "Ready", reason, text).await;
}

/// Creates or changes a `ConfigMap`, and returns the id of the event that must be made of this change.
async fn write(rig: &Rig, name: &str, value: usize) -> String {
    let data = json!({ "data": { "value": value.to_string() } });
    let written = rig.api::<ConfigMap>().upsert(name, data).await;
    let version = written.resource_version().unwrap();
    format!("object/{}/{version}", written.uid().unwrap())
}

/// Creates `count` objects, and returns the id of each one's event by its name.
async fn write_many(rig: &Rig, count: usize) -> BTreeMap<String, String> {
    let mut ids = BTreeMap::new();
    for n in 0..count {
        let name = format!("object-{n}");
        ids.insert(name.clone(), write(rig, &name, n).await);
    }
    ids
}

/// Returns the ids of all events that became Observations.
async fn observed(rig: &Rig) -> BTreeSet<String> {
    let all = rig.observations().await;
    let id = |made: &Observation| made.annotations()["zen.io/event-id"].clone();
    let ids: BTreeSet<_> = all.iter().map(id).collect();
    assert_eq!(ids.len(), all.len(), "an event became two");
    ids
}

async fn until_observed(rig: &Rig, newest: &BTreeMap<String, String>) -> BTreeSet<String> {
    rig.until("every newest version is observed", || async {
        let observed = observed(rig).await;
        newest.values().all(|id| observed.contains(id))
    })
    .await;
    observed(rig).await
}

#[tokio::test(start_paused = true)]
async fn versions_come_once_across_restarts() {
    let mut rig = Rig::new().await;
    write(&rig, "before", 0).await;
    let (uid, mut engine) = follow(&mut rig, json!({})).await;
    until_begun(&rig).await;
    let mut newest = BTreeMap::new();
    for round in 0..12 {
        for n in 0..20 {
            let name = format!("object-{}", (round + n) % 7);
            newest.insert(name.clone(), write(&rig, &name, n).await);
            sleep(Duration::from_millis(37)).await;
        }
        if round % 3 == 1 {
            // A core dies, and another goes on from what the status says.
            engine.stopped().cancel();
            engine = rig.engine().await;
        }
    }
    let observed = until_observed(&rig, &newest).await;
    assert_eq!(observed.len(), 240, "nothing was replaced meanwhile");
    let tally = rig.finished(&uid).await;
    assert_eq!((tally.requests, tally.observed), (240, 240), "none twice");
    let is_current = |it: &Followed| it.seen >= 240 && it.gaps == 0 && it.behind_since.is_none();
    until_source(&rig, is_current).await;
    until_ready(&rig, "AsExpected", "configmaps in namespace team").await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn existing_objects_are_emitted() {
    let mut rig = Rig::new().await;
    let mut newest = write_many(&rig, 40).await;
    let _running = follow(&mut rig, json!({ "initial": "Emit" })).await;
    let observed = until_observed(&rig, &newest).await;
    assert_eq!(observed.len(), 40);
    // Other fields are another source, which begins anew; the journal knows what the first has told.
    let informer = json!({ "source": { "informer": { "labelSelector": "!absent" } } });
    rig.edit("github", &informer).await;
    newest.insert("object-1".into(), write(&rig, "object-1", 41).await);
    assert_eq!(until_observed(&rig, &newest).await.len(), 41);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn object_that_stops_matching_again_is_reported_again() {
    let mut rig = Rig::new().await;
    let informer = json!({ "labelSelector": "app=web", "deletions": true });
    let _running = follow(&mut rig, informer).await;
    until_begun(&rig).await;
    for (earlier, app) in ["web", "other", "web", "other"].into_iter().enumerate() {
        let labels = json!({ "metadata": { "labels": { "app": app } } });
        rig.api::<ConfigMap>().upsert("object", labels).await;
        rig.until("the change is observed", || async {
            observed(&rig).await.len() == earlier + 1
        })
        .await;
    }
    let ids = observed(&rig).await;
    assert_eq!(ids.iter().filter(|id| id.contains("/deleted/")).count(), 2);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn fails_over_to_other_gateway() {
    let mut rig = Gateways::new(2, following(json!({}))).await;
    let _engine = rig.sole_engine().await;
    for journal in &rig.journals {
        rig.put_spec_in(journal, &rig.ingestor).await;
    }
    until_begun(&rig).await;
    let mut newest = write_many(&rig, 10).await;
    until_observed(&rig, &newest).await;
    let requests = || [0, 1].map(|gateway| rig.tally(gateway).requests);
    let first = requests().iter().position(|count| *count == 10).unwrap();
    assert_eq!(requests()[1 - first], 0, "one journal has all");
    rig.links[first].set(State::Broken);
    newest.insert("object-0".into(), write(&rig, "object-0", 99).await);
    until_observed(&rig, &newest).await;
    assert_eq!(requests()[1 - first], 1, "nothing is sent again");
    rig.links[first].set(UP);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn missing_kind_is_reported() {
    let mut rig = Rig::new().await;
    let informer = json!({ "group": "example.com", "version": "v1", "resource": "widgets" });
    let (_, engine) = follow(&mut rig, informer).await;
    until_ready(&rig, "KindMissing", "widgets.example.com").await;
    until_source(&rig, |source| source.behind_since.is_some()).await;
    let since = source_status(&rig).await.behind_since;
    sleep(Duration::from_secs(60)).await;
    engine.stopped().cancel();
    let _engine = rig.engine().await;
    rig.until("another core knows for how long", || async {
        let series = r#"source_behind_seconds{ingestor="github",namespace="team"}"#;
        let seconds = rig.metric(series);
        seconds.is_some_and(|text| text.parse::<f64>().unwrap() >= 60.0)
    })
    .await;
    assert_eq!(source_status(&rig).await.behind_since, since);
    let informer = json!({ "source": { "informer": {
        "group": null, "resource": "namespaces", "allNamespaces": false,
    } } });
    rig.edit("github", &informer).await;
    until_ready(&rig, "InvalidConfiguration", "allNamespaces").await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn outage_loses_no_newest_version() {
    let mut rig = Rig::new().await;
    let _running = follow(&mut rig, json!({})).await;
    until_begun(&rig).await;
    let mut newest = BTreeMap::new();
    newest.insert("a".into(), write(&rig, "a", 1).await);
    until_observed(&rig, &newest).await;
    let away = rig.faults();
    for verb in [Verb::List, Verb::Watch] {
        let asking = RequestMatcher::verb(verb).resource("configmaps");
        away.plan(usize::MAX, asking, Fault::InternalError);
    }
    sleep(Duration::from_secs(90)).await;
    newest.insert("b".into(), write(&rig, "b", 2).await);
    until_source(&rig, |source| source.behind_since.is_some()).await;
    until_ready(&rig, "SourceUnavailable", "").await;
    let metric = |name: &str| {
        let series = format!(r#"source_{name}{{ingestor="github",namespace="team"}}"#);
        rig.metric(&series).unwrap()
    };
    assert!(metric("behind_seconds").parse::<f64>().unwrap() >= 5.0);
    assert_eq!(metric("seen_total"), "1");
    away.clear();
    assert_eq!(until_observed(&rig, &newest).await.len(), 2);
    until_source(&rig, |source| source.behind_since.is_none()).await;
    assert_eq!(metric("behind_seconds"), "0");
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn missing_right_is_reported() {
    let mut rig = Rig::new().await;
    let refused = RequestMatcher::verb(Verb::List).resource("configmaps");
    rig.faults().plan(usize::MAX, refused, Fault::Forbidden);
    let _running = follow(&mut rig, json!({})).await;
    let text = "may not list configmaps in namespace team";
    until_ready(&rig, "Forbidden", text).await;
    rig.faults().clear();
    until_begun(&rig).await;
    until_ready(&rig, "AsExpected", "").await;
    rig.close().await;
}
