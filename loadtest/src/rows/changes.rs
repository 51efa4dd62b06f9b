//! Measures the memory in which a core keeps the values of `onChangeOf`.

use futures::{StreamExt as _, TryStreamExt as _};
use harness::{
    error::Result,
    objects::{INGESTORS, Kind, OBSERVATIONS, eventually, is_ready},
    process::memory_of,
    report::Measured,
};
use serde_json::{Value, json};

use crate::rig::{Api, Bench, TIMEOUT};

pub(super) const DEPLOYMENTS: Kind = ("apps/v1", "deployments");
const COUNT: u64 = 10_000;
const AT_ONCE: usize = 64;

pub(super) async fn measure(bench: &Bench) -> Result<Measured> {
    let rig = bench.start(Api::Real, 2).await?;
    let creations = futures::stream::iter(0..COUNT).map(async |number| {
        rig.load
            .create(DEPLOYMENTS, &deployment(&format!("web-{number}"), "1.0"))
            .await
            .map(drop)
    });
    creations
        .buffer_unordered(AT_ONCE)
        .try_collect::<()>()
        .await?;
    let memory = || {
        rig.node
            .children()
            .into_iter()
            .map(|core| memory_of(core).current)
    };
    let before: Vec<_> = memory().collect();
    let sample = include_str!("../../../examples/cluster/deployment-changes.yaml");
    rig.load
        .apply(&sample.replace(
            "namespace: demo",
            &format!("namespace: {}", harness::endpoints::LOAD),
        ))
        .await?;
    eventually("the source follows", TIMEOUT, async || {
        Ok(rig
            .load
            .get(INGESTORS, "deployment-changes")
            .await?
            .is_some_and(|it| is_ready(&it)))
    })
    .await?;
    // It is the last of the list, so its Observation shows that all values are known.
    rig.load
        .merge(DEPLOYMENTS, "web-9999", &deployment("web-9999", "1.1"))
        .await?;
    eventually("the change is told", TIMEOUT, async || {
        Ok(rig.load.list(OBSERVATIONS).await?.len() == 1)
    })
    .await?;
    let grown = memory()
        .zip(before)
        .map(|(now, before)| now.saturating_sub(before) >> 20);
    let grown = grown.max().unwrap_or_default();
    Ok(Measured {
        row: "changes".to_owned(),
        what: format!("the sample for changes of Deployments, with {COUNT} of them"),
        bar: "a core grows by ≤ 16 MiB".to_owned(),
        result: format!("the core grows by {grown} MiB"),
        met: Some(grown <= 16),
        details: Vec::new(),
    })
}

pub(super) fn deployment(name: &str, tag: &str) -> Value {
    let labels = json!({ "app": name });
    let env = json!([{ "name": "LOG_LEVEL", "value": "info" }]);
    let container = json!({ "name": "web", "image": format!("images.example.com/shop/{name}:{tag}"), "env": env });
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name },
        "spec": {
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": { "containers": [container] } },
        },
    })
}
