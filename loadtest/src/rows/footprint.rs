//! Measures the memory of `zen-fabric dev` at rest and with many Ingestors, and the time until all their endpoints are
//! served.

pub(super) mod budgets;

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use harness::{
    clock::{Moment, millis},
    error::Result,
    objects::INGESTORS,
    process::memory_of,
    report::{Bar, Measured, Results},
};
use http::StatusCode;

use crate::rig::{Api, Bench, Rig, float, path_of, webhook};

/// Wait before memory is measured, in which caches fill and the allocator settles.
const REST: Duration = Duration::from_secs(10);

/// A probe is unsigned, and a connection that is only refused waits some milliseconds for each answer (ADR 0024). One
/// probe after another would measure that.
const PROBES_AT_ONCE: usize = 100;

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let rig = bench.start(Api::Embedded, 1).await?;
    results.add([memory(&rig, "memory", "memory of `dev` at rest", 60.0).await])?;
    let names: Vec<String> = (0..1_000)
        .map(|number| format!("load-{number:04}"))
        .collect();
    for name in &names {
        rig.load.create(INGESTORS, &webhook(name, None)).await?;
    }
    let begun = Moment::now();
    let probe = async |name: &String| {
        rig.until_status(&path_of(name), StatusCode::UNAUTHORIZED)
            .await
    };
    let probes = futures::stream::iter(&names).map(probe);
    probes
        .buffer_unordered(PROBES_AT_ONCE)
        .try_collect::<()>()
        .await?;
    let served = millis(begun.elapsed());
    let what = "memory of `dev` with 1,000 Ingestors";
    results.add([memory(&rig, "memory-ingestors", what, 120.0).await])?;
    let what = "1,000 Ingestors applied: all serving after the last apply";
    let bar = Bar::max(2_000.0);
    results.add([Measured::from_value("routes", what, "ms", served, &bar)])
}

async fn memory(rig: &Rig, row: &str, what: &str, most: f64) -> Measured {
    tokio::time::sleep(REST).await;
    let bytes = rig.node.pid().map_or(0, |pid| memory_of(pid).current);
    let mebibytes = float(bytes) / 1_048_576.0;
    let started = format!("{} ms", rig.started_in.as_millis());
    let measured = Measured::from_value(row, what, "MiB", mebibytes, &Bar::max(most));
    measured.with(
        "from the process's start until events are accepted",
        started,
    )
}
