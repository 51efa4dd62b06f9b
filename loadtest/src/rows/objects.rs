//! Measures how fast Observations are written to a real kube-apiserver, compared with a bare client in the same run.

use std::time::Duration;

use futures::StreamExt as _;
use harness::{
    clock::Moment,
    endpoints::count_observations_of,
    error::{Error, Result},
    judge::judge,
    objects::{INGESTORS, OBSERVATIONS, Objects},
    report::Measured,
};
use serde_json::{Value, json};

use crate::{
    generator::{SendMode, Window},
    rig::{Api, Bench, float, webhook},
};

const EVENTS: u64 = 20_000;

/// Number of writes that the bare client has in flight. On two CPU cores more don't make it faster.
const IN_FLIGHT: usize = 64;

pub(super) async fn measure(bench: &Bench) -> Result<Vec<Measured>> {
    let rig = bench.start(Api::Real, 1).await?;
    let mut sender = rig.create_endpoint(&webhook("load", None), 256).await?;
    // One event makes the object that the bare client then copies.
    sender.send(SendMode::Closed, Window::events(1))?;
    rig.until_drained().await?;
    let sample = rig.load.list(OBSERVATIONS).await?.pop();
    let sample = sample.ok_or_else(|| Error::new("find the Observation of the first event"))?;
    let other = rig.load.in_namespace("bare");
    other.create_namespace().await?;
    let before = baseline(&other, &sample, "before").await?;

    let pace = |max: Option<u32>| json!({ "spec": { "output": { "observation": { "maxPerMinute": max } } } });
    rig.load.merge(INGESTORS, "load", &pace(Some(0))).await?;
    sender.send(SendMode::Closed, Window::events(EVENTS))?;
    rig.load.merge(INGESTORS, "load", &pace(None)).await?;
    let uid = sender.ledger.targets.first().map(|key| key.uid.clone());
    let uid = uid.unwrap_or_default();
    let ours = rig.rate(&uid, EVENTS, |tally| tally.observed).await?;
    rig.until_drained().await?;
    let after = baseline(&other, &sample, "after").await?;

    let counted = count_observations_of(&rig.load, &sender.ledger.targets).await?;
    let bare = f64::midpoint(before, after);
    let share = 100.0 * ours / bare;
    let measured = Measured {
        row: "objects".to_owned(),
        what: "Observations written to the real kube-apiserver".to_owned(),
        bar: "≥ 70 % of a bare client loop in the same run".to_owned(),
        result: format!("{ours:.0}/s: {share:.0} % of the bare client's {bare:.0}/s"),
        met: Some(share >= 70.0),
        details: Vec::new(),
    };
    Ok(vec![
        measured
            .with(
                "bare client before and after",
                format!("{before:.0}/s, {after:.0}/s"),
            )
            .with_checks(&judge(&sender.ledger, &counted)),
    ])
}

/// Returns how many copies of an Observation a Kubernetes client creates a second, without zen-fabric.
async fn baseline(objects: &Objects, sample: &Value, prefix: &str) -> Result<f64> {
    let (begun, seconds) = (Moment::now(), Duration::from_secs(10));
    let copy = |number: u64| {
        json!({
            "apiVersion": sample["apiVersion"], "kind": sample["kind"], "spec": sample["spec"],
            "metadata": {
                "name": format!("{prefix}-{number}"),
                "labels": sample["metadata"]["labels"], "annotations": sample["metadata"]["annotations"],
            },
        })
    };
    let writes = futures::stream::iter(0..)
        .take_while(|_| std::future::ready(begun.elapsed() < seconds))
        .map(async |number| objects.create(OBSERVATIONS, &copy(number)).await)
        .buffer_unordered(IN_FLIGHT);
    let mut writes = std::pin::pin!(writes);
    let mut count = 0;
    while let Some(write) = writes.next().await {
        write?;
        count += 1;
    }
    Ok(float(count) / begun.elapsed().as_secs_f64())
}
