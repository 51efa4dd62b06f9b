//! Tests that the gateway forgets deleted Ingestors, and keeps those that it only can't read at the moment.

use std::sync::Arc;

use api::{DecisionSpec, Ingestor};
use base::{
    IngestorUid,
    testing::disk::{Faults, SimDisk},
    time::SystemClock,
};
use gateway::Options;
use journal::{
    port::Log as _,
    wal::{self, Wal},
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, ResourceExt as _,
    api::PostParams,
    core::{ApiResource, DynamicObject},
};
use serde_json::json;

use super::world::{BODY, World, github, ingestor, loopback};
use crate::common::{api::ApiExt as _, until};

/// Replaces the schema of the Ingestor's CRD by one that accepts everything, as the CRD of another release might
/// accept more than ours.
async fn loosen(world: &World) {
    let api: Api<CustomResourceDefinition> = Api::all(world.client.clone());
    let mut definition = api.get("ingestors.zen.watcher.io").await.unwrap();
    for version in &mut definition.spec.versions {
        let schema = json!({ "openAPIV3Schema": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": true,
        } });
        version.schema = Some(serde_json::from_value(schema).unwrap());
    }
    let (name, params) = (definition.name_any(), PostParams::default());
    api.replace(&name, &params, &definition).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_ingestor_is_kept() {
    let (world, uid) = World::with_github(loopback()).await;
    assert_eq!(world.deliver("one", BODY).await.status, 202);
    loosen(&world).await;
    let strange = json!({ "spec": { "normalize": { "severity": 7 } } });
    let kind = ApiResource::erase::<Ingestor>(&());
    let api = Api::<DynamicObject>::namespaced_with(world.client.clone(), "team", &kind);
    api.merge_patch("github", strange).await;
    // A watch tells changes in order: once a later Ingestor is served, what came before it was seen.
    world.serve("later", github()).await;
    let _restarted = world.another_gateway().await;
    // If a gateway forgot the Ingestor, it would have done so before it serves a later one.
    world.serve("latest", github()).await;
    assert!(world.journal.spec_in_force(&uid).is_some());
    assert_eq!(world.deliver("two", BODY).await.status, 202);
    assert!(world.deliver("one", BODY).await.is_replay());
}

#[tokio::test(flavor = "multi_thread")]
async fn forgetting_is_retried() {
    let disk = SimDisk::new(1);
    let world = World::with_disk(Arc::new(disk.clone()), loopback()).await;
    let uid = world.github().await;
    disk.set_faults(Faults {
        capacity: Some(0),
        ..Faults::default()
    });
    world.ingestors().delete_named("github").await;
    let has_refused = || world.journal.stats().unavailable.is_some();
    until("the journal has refused", has_refused).await;
    assert!(world.journal.spec_in_force(&uid).is_some());
    disk.set_faults(Faults::default());
    world.until_forgotten(&uid).await;
    world.deliver("d", BODY).await.is_problem(404);
    assert!(world.gateway.facts().facts(&uid).is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn other_namespaces_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let options = wal::Options::default();
    let journal = Wal::open(dir.path(), options, Arc::new(SystemClock)).unwrap();
    let put = async |namespace: &str| {
        let mut object = ingestor("gone", github());
        object.metadata.namespace = Some(namespace.to_owned());
        let text = DecisionSpec::of(&object, "ns").to_text().unwrap();
        let uid = IngestorUid(format!("uid-{namespace}").into());
        journal.put_spec(&uid, text.into()).await.unwrap();
        uid
    };
    let (ours, other) = (put("team").await, put("other").await);
    let options = Options {
        namespaces: vec!["team".to_owned()],
        ..loopback()
    };
    let world = World::with_journal(Arc::<Wal>::clone(&journal), options).await;
    world.until_forgotten(&ours).await;
    world.github().await;
    assert!(world.journal.spec_in_force(&other).is_some());
}
