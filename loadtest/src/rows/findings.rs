//! Measures what it costs a core to know which findings are open, while none of them changes.

use std::time::Duration;

use harness::{
    error::{Attempt as _, Result},
    objects::{INGESTORS, Kind, OBSERVATIONS, text},
    process::memory_of,
    report::Measured,
};
use serde_json::{Value, json};

use crate::rig::{Api, Bench, Rig};

const CONFIGMAPS: Kind = ("v1", "configmaps");
const REPORTS: u64 = 2_000;
pub(super) const FINDINGS_EACH: u64 = 50;

/// Covers the lists of the task that marks, and twice the time after which it would.
const WATCH_FOR: Duration = Duration::from_secs(40);

pub(super) async fn measure(bench: &Bench) -> Result<Measured> {
    let rig = bench
        .start_with(Api::Embedded, 2, "--max-observations=1000000")
        .await?;
    create_reports(&rig, REPORTS).await?;
    let before = memory_of_cores(&rig);
    let uid = text(
        &rig.load.create(INGESTORS, &scanner()).await?,
        "/metadata/uid",
    )
    .to_owned();
    let total = REPORTS * FINDINGS_EACH;
    rig.rate(&uid, REPORTS, |tally| tally.observed).await?;
    // The rate leaves out the last tenth, whose new findings would count as writes.
    rig.until_drained().await?;
    let list: Value =
        serde_json::from_str(&get(&rig, "limit=1").await?).attempt("read the list")?;
    let version = text(&list, "/metadata/resourceVersion");
    // A new generation makes the task list and compare everything again, as after a takeover.
    rig.load
        .merge(
            INGESTORS,
            "scanner",
            &json!({ "spec": { "silentAfter": "26h" } }),
        )
        .await?;
    let watch = format!(
        "watch=true&resourceVersion={version}&timeoutSeconds={}",
        WATCH_FOR.as_secs()
    );
    let writes = get(&rig, &watch).await?.lines().count();
    let grown = memory_of_cores(&rig).saturating_sub(before) >> 20;
    Ok(Measured {
        row: "findings".to_owned(),
        what: format!("{total} findings of {REPORTS} watched reports that don't change"),
        bar: "a core grows by ≤ 64 MiB; no write for marks".to_owned(),
        result: format!("the core grows by {grown} MiB; {writes} writes"),
        met: Some(grown <= 64 && writes == 0),
        details: Vec::new(),
    })
}

pub(super) async fn create_reports(rig: &Rig, count: u64) -> Result<()> {
    for report in 0..count {
        let data: Value = (0..FINDINGS_EACH)
            .map(|number| (format!("CVE-2026-{number}"), "high"))
            .collect();
        let object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": format!("workload-{report}") }, "data": data });
        rig.load.create(CONFIGMAPS, &object).await?;
    }
    Ok(())
}

/// Returns the anonymous memory of all cores together, since any of them may own the Ingestor.
pub(super) fn memory_of_cores(rig: &Rig) -> u64 {
    let cores = rig.node.children().into_iter();
    cores.map(|core| memory_of(core).anonymous).sum()
}

async fn get(rig: &Rig, query: &str) -> Result<String> {
    let request = http::Request::get(format!("{}?{query}", rig.load.path(OBSERVATIONS)));
    let request = request.body(Vec::new()).attempt("build a request")?;
    rig.load
        .client()
        .request_text(request)
        .await
        .attempt("read the Observations")
}

pub(super) fn scanner() -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "metadata": { "name": "scanner" },
        "spec": {
            "source": { "informer": { "version": "v1", "resource": "configmaps", "initial": "Emit" } },
            "explode": "body.data.map(id, id)",
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "high" },
                "eventType": { "value": "vulnerability" }, "details": { "id": { "expression": "item" } },
                "resource": {
                    "kind": { "value": "Deployment" }, "namespace": { "expression": "body.metadata.namespace" },
                    "name": { "expression": "body.metadata.name" },
                },
            },
            "dedup": {
                "strategy": "fingerprint", "fields": ["resource", "details.id"], "untilAbsentFor": "48h",
                "scope": "body.metadata.name", "updateOn": ["severity"],
            },
            "output": { "observation": { "maxPerMinute": null } },
        },
    })
}
