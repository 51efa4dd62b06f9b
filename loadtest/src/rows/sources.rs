//! Measures an Ingestor that makes events of the cluster's `ConfigMap`s: how fast it lists existing ones, and how soon a
//! change becomes an Observation.

use std::time::Duration;

use base::tasks::Tasks;
use futures::{StreamExt as _, TryStreamExt as _};
use harness::{
    clock::{Moment, millis},
    error::Result,
    objects::{INGESTORS, Kind, eventually, text},
    process::memory_of,
    report::{Bar, Measured, Results},
};
use ops::samples::Samples;
use serde_json::{Value, json};

use super::visible::{Arrivals, all_seen, watch};
use crate::rig::{Api, Bench, Rig, TIMEOUT, float};

const CONFIGMAPS: Kind = ("v1", "configmaps");

/// Maximum number of parallel requests of the client that creates and changes objects.
const AT_ONCE: usize = 64;

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    results.add([list(bench).await?])?;
    results.add([changes(bench, 100).await?])?;
    results.add([changes(bench, 200).await?])
}

async fn list(bench: &Bench) -> Result<Measured> {
    const OBJECTS: u64 = 100_000;
    let rig = bench.start(Api::Real, 3).await?;
    fill(&rig, OBJECTS, 2_048).await?;
    let before = baseline(&rig).await?;
    let cores = rig.node.children();
    let memory = cores.iter().map(|core| {
        // The kernel forgets the peak of the start.
        drop(std::fs::write(format!("/proc/{core}/clear_refs"), "5"));
        memory_of(*core).current
    });
    let memory: Vec<u64> = memory.collect();
    // No Observation is written, so that the way to the journal is measured.
    let uid = follow(&rig, json!({ "initial": "Emit" }), Some(0)).await?;
    let rate = rig.rate(&uid, OBJECTS, |tally| tally.requests).await?;
    let grown = cores.iter().zip(memory);
    let grown = grown.map(|(core, before)| memory_of(*core).peak.saturating_sub(before) >> 20);
    let grown = grown.max().unwrap_or_default();
    let bare = f64::midpoint(before, baseline(&rig).await?);
    let share = 100.0 * rate / bare;
    Ok(Measured {
        row: "followed-list".to_owned(),
        what: format!("first list of {OBJECTS} objects of 2 KiB, until the journal has them"),
        bar: "≥ half as fast as a bare client in the same run; a core grows by ≤ 24 MiB".to_owned(),
        result: format!(
            "{rate:.0}/s: {share:.0} % of the bare client's {bare:.0}/s; the core grows by {grown} MiB"
        ),
        met: Some(share >= 50.0 && grown <= 24),
        details: Vec::new(),
    })
}

/// Returns how many objects a second a Kubernetes client lists without zen-fabric.
async fn baseline(rig: &Rig) -> Result<f64> {
    let begun = Moment::now();
    let objects = rig.load.list(CONFIGMAPS).await?;
    Ok(float(harness::ledger::count(objects.len())) / begun.elapsed().as_secs_f64())
}

async fn changes(bench: &Bench, per_second: u64) -> Result<Measured> {
    const SECONDS: u64 = 30;
    const OBJECTS: u64 = 200;
    let rig = bench.start(Api::Real, 3).await?;
    fill(&rig, OBJECTS, 64).await?;
    follow(&rig, json!({}), None).await?;
    let (seen, tasks) = (Arrivals::default(), Tasks::new());
    watch(&rig.load, &seen, &tasks);
    let begun = Moment::now();
    let changes = futures::stream::iter(0..per_second * SECONDS).map(async |number| {
        let due = begun.after(Duration::from_secs_f64(float(number) / float(per_second)));
        tokio::time::sleep(due.since(Moment::now())).await;
        let change = json!({ "data": { "value": number.to_string() } });
        let name = format!("object-{:06}", number % OBJECTS);
        let object = rig.load.merge(CONFIGMAPS, &name, &change).await?;
        let (uid, version) = (
            text(&object, "/metadata/uid"),
            text(&object, "/metadata/resourceVersion"),
        );
        Ok((format!("object/{uid}/{version}"), due))
    });
    let changes: Vec<(String, Moment)> = changes.buffered(AT_ONCE).try_collect().await?;
    all_seen(&seen, changes.len()).await?;
    tasks.stop(Duration::from_secs(1)).await.ok();
    let seen = seen.lock();
    let waits = changes
        .iter()
        .filter_map(|(id, due)| Some(millis(seen.get(id)?.since(*due))));
    let waits: Samples = waits.collect();
    let what = format!("change of an object to visible Observation at {per_second}/s");
    let mut measured =
        Measured::from_samples("followed-changes", &what, "ms", &waits, &Bar::p95(250.0));
    measured.met = measured.met.map(|met| met && waits.len() == changes.len());
    Ok(measured)
}

/// Creates objects with so many bytes each.
async fn fill(rig: &Rig, count: u64, bytes: usize) -> Result<()> {
    let object = |number| {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "data": { "data": "x".repeat(bytes) },
            "metadata": { "name": format!("object-{number:06}"), "labels": { "load": "yes" } },
        })
    };
    let created = futures::stream::iter(0..count)
        .map(async |number| rig.load.create(CONFIGMAPS, &object(number)).await.map(drop));
    created.buffer_unordered(AT_ONCE).try_collect().await
}

/// Creates an Ingestor of these objects with the rights that it needs, and waits until it watches them; returns its UID.
async fn follow(rig: &Rig, source: Value, max_per_minute: Option<u32>) -> Result<String> {
    rig.load.apply(include_str!("sources.yaml")).await?;
    let mut informer =
        json!({ "version": "v1", "resource": "configmaps", "labelSelector": "load" });
    if let (Some(informer), Value::Object(more)) = (informer.as_object_mut(), source) {
        informer.extend(more);
    }
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "metadata": { "name": "followed" },
        "spec": {
            "source": { "informer": informer },
            "normalize": {
                "category": { "value": "operations" }, "severity": { "value": "info" },
                "eventType": { "value": "changed" },
                "resource": { "name": { "expression": "body.metadata.name" } },
            },
            "output": { "observation": { "maxPerMinute": max_per_minute } },
        },
    });
    let made = rig.load.create(INGESTORS, &ingestor).await?;
    eventually("the source begins", TIMEOUT, async || {
        let ingestor = rig
            .load
            .get(INGESTORS, "followed")
            .await?
            .unwrap_or_default();
        let source = ingestor.pointer("/status/source");
        let begun = source.is_some_and(|it| !it["version"].is_null() || !it["list"].is_null());
        Ok(begun)
    })
    .await?;
    Ok(text(&made, "/metadata/uid").to_owned())
}
