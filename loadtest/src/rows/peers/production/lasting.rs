//! Measures an aged fleet beside Bento: at each one's limit, and at fixed rates.

use std::time::Duration;

use harness::{
    clock::Moment,
    error::Result,
    report::{Bar, Measured, Results, percentile},
};

use super::{CONNECTIONS, Running, SMALL, Turn, start_bento, start_ours, summarize, turns};
use crate::{
    generator::{SendMode, Window},
    rig::Bench,
    rows::gateways::require_no_errors,
};

const ROW: &str = "production-sustained";

/// Events that the fleet gets before anything is measured. Nine a second bring as many in a day.
const AGE: u64 = 600_000;

/// At the limit, all of so many events arrive before the next are sent, so no backlog can grow.
const PORTION: u64 = 16_384;

/// Several checkpoints of each journal fall into this time.
const PHASE: Duration = Duration::from_mins(1);

/// A checkpoint spreads its uploads over at most 10 s. They belong to the phase that caused them.
pub(super) const LAST_CHECKPOINT: Duration = Duration::from_secs(12);

/// Parts of the fleet's own limit, each with the goal for the response in ms. Above that limit, a response would only
/// show for how long the backlog has grown.
const FIXED_RATES: [(f64, Bar); 2] = [(0.35, Bar::NONE), (0.7, Bar::p99(350.0))];

/// Events a second at which the time to the service is measured, and for how many seconds.
const LIGHT_RATE: u32 = 200;
const LIGHT_SECONDS: u64 = 20;

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let mut aged = start_ours(bench, SMALL).await?;
    while aged.sender.ledger.sent() < AGE {
        send_portion(&mut aged).await?;
    }
    tokio::time::sleep(LAST_CHECKPOINT).await;
    let mut systems = [aged, start_bento(bench, SMALL).await?];
    let mut taken = [Vec::new(), Vec::new()];
    for index in turns(systems.len()) {
        taken[index].push(hold_limit(&mut systems[index]).await?);
    }
    results.add(summarize(ROW, &taken))?;

    let [mut ours, mut bento] = systems;
    results.add([time_to_service(&mut bento, "Bento: request").await?])?;
    drop(bento);
    results.add([time_to_service(&mut ours, "request").await?])?;

    let our_rates = taken[0].iter().map(|it| it.delivered_per_second);
    let our_limit = percentile(&our_rates.collect(), 50);
    // An open loop needs a connection for each request that waits for a commit.
    ours.sender.connections = 3 * CONNECTIONS;
    for (part, goal) in FIXED_RATES {
        let rate = part * our_limit;
        let window = Window::seconds(0, PHASE.as_secs());
        let outcome = ours.sender.send(SendMode::per_second(rate), window)?;
        ours.until_delivered().await?;
        let what = format!("response at {rate:.0}/s");
        let response = Measured::from_samples(ROW, &what, "ms", &outcome.latencies, &goal);
        results.add([response.without_errors(&outcome.errors)])?;
    }
    Ok(())
}

async fn send_portion(running: &mut Running) -> Result<()> {
    require_no_errors(
        &running
            .sender
            .send(SendMode::Closed, Window::events(PORTION))?,
    )?;
    running.until_delivered().await
}

async fn hold_limit(running: &mut Running) -> Result<Turn> {
    let before = running.counters();
    let start = Moment::now();
    while start.elapsed() < PHASE {
        send_portion(running).await?;
    }
    let seconds = start.elapsed().as_secs_f64();
    if running.traffic.is_some() {
        tokio::time::sleep(LAST_CHECKPOINT).await;
    }
    Ok(running.turn_since(&before, seconds))
}

async fn time_to_service(running: &mut Running, subject: &str) -> Result<Measured> {
    let first = running.sender.ledger.sent();
    let window = Window::seconds(0, LIGHT_SECONDS);
    require_no_errors(&running.sender.send(SendMode::Open(LIGHT_RATE), window)?)?;
    running.until_delivered().await?;
    let what = format!("{subject} to its arrival at a service, at {LIGHT_RATE}/s");
    let delays = running.delays_since(first);
    Ok(Measured::from_samples(
        ROW,
        &what,
        "ms",
        &delays,
        &Bar::NONE,
    ))
}
