//! Measures an Ingestor that makes events of the cluster's `ConfigMap`s: how fast it lists existing ones, and how soon a
//! change becomes an Observation.

use std::time::Duration;

use base::tasks::Tasks;
use futures::{StreamExt as _, TryStreamExt as _};
use harness::{
    clock::Moment,
    error::Result,
    objects::{INGESTORS, Kind, Objects, eventually, text},
    process::memory_of,
    report::{Bar, Measured, Results},
};
use serde_json::{Value, json};

use super::{
    floor::{AT_ONCE, BARE, OpenLoop, SmallestLimit, with_conditions},
    visible::{Arrivals, watch},
};
use crate::{
    generator::Window,
    rig::{Api, Bench, Rig, TIMEOUT, float},
};

const CONFIGMAPS: Kind = ("v1", "configmaps");

/// Number of objects that change in turns.
const CHANGING: u64 = 200;

pub(super) async fn measure_changes(bench: &Bench, results: &mut Results) -> Result<()> {
    for per_second in [100, 200] {
        let window = Window::seconds(5, 30);
        results.add([Box::pin(changes(bench, OpenLoop { per_second, window })).await?])?;
    }
    Ok(())
}

pub(super) async fn list(bench: &Bench) -> Result<Measured> {
    const OBJECTS: u64 = 100_000;
    let rig = bench.start(Api::Real, 3).await?;
    fill(&rig.load, OBJECTS, 2_048).await?;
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

async fn changes(bench: &Bench, open_loop: OpenLoop) -> Result<Measured> {
    let rig = bench.start(Api::Real, 3).await?;
    let bare = rig.load.in_namespace(BARE);
    bare.create_namespace().await?;
    fill(&bare, CHANGING, 64).await?;
    let change_bare = async |number| change(&bare, number).await.map(drop);
    let floor = open_loop.floor(&bare, change_bare).await?;

    fill(&rig.load, CHANGING, 64).await?;
    follow(&rig, json!({}), None).await?;
    let (seen, tasks) = (Arrivals::default(), Tasks::new());
    watch(&rig.load, &seen, &tasks);
    let limit = SmallestLimit::watch(&rig, &tasks)?;
    let change_followed = async |number| change(&rig.load, number).await;
    let waits = open_loop.waits(&seen, change_followed).await?;
    tasks.stop(Duration::from_secs(1)).await.ok();
    let per_second = open_loop.per_second;
    let what = format!("change of an object to visible Observation at {per_second}/s");
    let measured =
        Measured::from_samples("followed-changes", &what, "ms", &waits, &Bar::p95(250.0));
    with_conditions(measured, &rig, &floor, &limit).await
}

/// Changes the object whose turn it is, and returns the id of that event.
async fn change(objects: &Objects, number: u64) -> Result<String> {
    let change = json!({ "data": { "value": number.to_string() } });
    let name = format!("object-{:06}", number % CHANGING);
    let object = objects.merge(CONFIGMAPS, &name, &change).await?;
    let uid = text(&object, "/metadata/uid");
    let version = text(&object, "/metadata/resourceVersion");
    Ok(format!("object/{uid}/{version}"))
}

/// Creates objects with so many bytes each.
async fn fill(objects: &Objects, count: u64, bytes: usize) -> Result<()> {
    let object = |number| {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "data": { "data": "x".repeat(bytes) },
            "metadata": { "name": format!("object-{number:06}"), "labels": { "load": "yes" } },
        })
    };
    let created = futures::stream::iter(0..count)
        .map(async |number| objects.create(CONFIGMAPS, &object(number)).await.map(drop));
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

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use harness::process::binary_of_tests;

    use super::*;
    use crate::Cli;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    #[ignore = "needs kube-apiserver: make test-long"]
    async fn changes_leave_the_warm_up_out_and_name_their_conditions() {
        harness::program::install_crypto();
        let scratch = tempfile::tempdir().unwrap();
        let bench = Bench {
            binary: binary_of_tests().unwrap(),
            scratch: scratch.path().to_owned(),
            ..Cli::parse_from(["loadtest"]).bench()
        };
        let open_loop = OpenLoop {
            per_second: 10,
            window: Window::seconds(1, 3),
        };
        let measured = Box::pin(changes(&bench, open_loop)).await;
        let result = measured.map_err(|error| error.chain()).unwrap().result;
        for part in ["(n = 30)", "bare client", "limit of writes", "apiserver v"] {
            assert!(result.contains(part), "{result}");
        }
    }
}
