//! Measures how many signed events a second a gateway accepts, and how fast it answers each.

use harness::{
    error::Result,
    report::{Bar, Measured, format_number, percentile},
};

use crate::{
    generator::{Pace, Window},
    rig::{Api, Bench, PACED, float, webhook},
};

const CONNECTIONS: usize = 256;

pub(super) async fn measure(bench: &Bench) -> Result<Vec<Measured>> {
    Ok(vec![
        measure_at(bench, Pace::Closed, Window::seconds(5, 30)).await?,
        measure_at(bench, Pace::Open(15_000), Window::seconds(5, 60)).await?,
    ])
}

async fn measure_at(bench: &Bench, pace: Pace, window: Window) -> Result<Measured> {
    let rig = bench.start(Api::Embedded, 1).await?;
    let mut sender = rig
        .create_endpoint(&webhook("load", PACED), CONNECTIONS)
        .await?;
    let cpu = rig.node.cpu();
    let outcome = sender.send(pace, window)?;
    let cpu = 1e6 * (rig.node.cpu() - cpu) / float(sender.ledger.sent().max(1));
    rig.check_counters(&sender).await?;
    let latencies = &outcome.latencies;
    let measured = if pace == Pace::Closed {
        let mean = latencies.values().sum::<f64>() / float(harness::ledger::count(latencies.len()));
        let p99 = percentile(latencies, 99);
        Measured {
            row: "closed".to_owned(),
            what: "accepted, closed loop, 256 connections".to_owned(),
            bar: "≥ 30,000/s, p99 ≤ 2 × mean, 0 errors".to_owned(),
            result: format!(
                "{:.0}/s; mean {} ms, p99 {} ms",
                outcome.per_second,
                format_number(mean),
                format_number(p99)
            ),
            met: Some(outcome.per_second >= 30_000.0 && p99 <= 2.0 * mean),
            details: Vec::new(),
        }
    } else {
        let what = "accepted, open loop, 15,000/s for 60 s";
        Measured::from_samples("open", what, "ms", latencies, &Bar::p99(5.0))
    };
    Ok(measured
        .without_errors(&outcome.errors)
        .with("CPU per event", format!("{cpu:.1} µs")))
}
