//! Measures the CPU time that one more Ingestor costs, among few and among many. It should not depend on their number.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use harness::{
    clock::Moment,
    error::{Error, Result},
    objects::{INGESTORS, eventually, is_ready},
    process::cpu_of,
    report::Measured,
};

use crate::rig::{Api, Bench, Rig, TIMEOUT, float, webhook};

const FEW: u64 = 300;
const MANY: u64 = 3_000;

/// Number of Ingestors that are added to measure their cost. The kernel counts CPU time in steps of 10 ms, so that far
/// fewer would be too few.
const MORE: u64 = 200;

/// Interval between two new Ingestors: 20 a second, where three cores can write the statuses of 60.
const EVERY: Duration = Duration::from_millis(50);

/// Duration of a measurement, from the first new Ingestor until the work for all is done. Before it, the idle processes
/// are measured for the same time.
const WINDOW: Duration = Duration::from_secs(15);

pub(super) async fn measure(bench: &Bench) -> Result<Vec<Measured>> {
    // As `make run` starts it: the embedded API, a gateway, and three cores that share the work.
    let rig = bench.start(Api::Embedded, 3).await?;
    let few = cost(&rig, 0, FEW).await?;
    let many = cost(&rig, FEW + MORE, MANY).await?;
    let ratio = many / few;
    Ok(vec![Measured {
        row: "ingestors".to_owned(),
        what: format!("CPU of one more Ingestor among {MANY}, all processes of the fleet"),
        bar: format!("≤ 1.5 × that among {FEW}"),
        result: format!("{many:.1} ms among {MANY}, {few:.1} ms among {FEW}: {ratio:.2} ×"),
        met: Some(ratio <= 1.5),
        details: Vec::new(),
    }])
}

/// Adds Ingestors until there are `among`, then [`MORE`]; returns the CPU time in milliseconds that one of these costs.
/// `existing` exist already.
async fn cost(rig: &Rig, existing: u64, among: u64) -> Result<f64> {
    let all = futures::stream::iter(existing..among).map(|number| create(rig, number));
    all.buffer_unordered(8).try_collect::<()>().await?;
    until_ready(rig, among).await?;
    let cpu = || cpu_seconds(rig);
    let first = cpu();
    tokio::time::sleep(WINDOW).await;
    let second = cpu();
    let (begun, mut ticks) = (Moment::now(), tokio::time::interval(EVERY));
    for number in among..among + MORE {
        ticks.tick().await;
        create(rig, number).await?;
    }
    let left = WINDOW.saturating_sub(begun.elapsed());
    if left.is_zero() {
        let text = format!("make {MORE} Ingestors: it took longer than {WINDOW:?}");
        return Err(Error::new(text));
    }
    tokio::time::sleep(left).await;
    let (idle, busy) = (second - first, cpu() - second);
    until_ready(rig, among + MORE).await?;
    Ok(1_000.0 * (busy - idle) / float(MORE))
}

async fn create(rig: &Rig, number: u64) -> Result<()> {
    let ingestor = webhook(&format!("load-{number:05}"), None);
    rig.load.create(INGESTORS, &ingestor).await.map(drop)
}

fn cpu_seconds(rig: &Rig) -> f64 {
    let cores: f64 = rig.node.children().into_iter().map(cpu_of).sum();
    rig.node.cpu() + cores
}

/// Waits until so many Ingestors have the condition Ready.
async fn until_ready(rig: &Rig, count: u64) -> Result<()> {
    eventually("all Ingestors are Ready", TIMEOUT, async || {
        let all = rig.load.list(INGESTORS).await?;
        let ready = all.iter().filter(|one| is_ready(one)).count();
        Ok(harness::ledger::count(ready) >= count)
    })
    .await
}
