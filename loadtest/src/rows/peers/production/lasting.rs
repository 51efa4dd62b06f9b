//! Measures an aged fleet beside Bento: at each one's limit, and at a fixed rate.

use std::time::Duration;

use harness::{
    clock::Moment,
    error::Result,
    report::{Bar, Measured, Results},
};

use super::{
    CONNECTIONS, OURS, REPLICATED, Running, SMALL, Turn, describe, figures, start_bento, start_ours,
};
use crate::{
    generator::{Pace, Window},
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

/// The fixed rate, as a multiple of Bento's limit.
const FIXED_RATE: f64 = 1.5;

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let bento = hold_limit(&mut start_bento(bench, SMALL).await?).await?;
    let mut running = start_ours(bench, SMALL).await?;
    while running.sender.ledger.sent() < AGE {
        send_portion(&mut running).await?;
    }
    let ours = hold_limit(&mut running).await?;
    let ratio = |what, value, bar| Measured::from_value(ROW, what, "×", value, &bar);
    results.add([
        figures(ROW, OURS, describe(std::slice::from_ref(&ours))),
        figures(ROW, REPLICATED[1].1, describe(std::slice::from_ref(&bento))),
        ratio(
            "CPU of an event, divided by Bento's",
            ours.cpu_micros / bento.cpu_micros,
            Bar::max(0.55),
        ),
        ratio(
            "events a second, divided by Bento's",
            ours.delivered_per_second / bento.delivered_per_second,
            Bar::min(2.1),
        ),
    ])?;
    // An open loop needs a connection for each request that waits for a commit.
    running.sender.connections = 3 * CONNECTIONS;
    let pace = Pace::per_second(FIXED_RATE * bento.delivered_per_second);
    let outcome = running
        .sender
        .send(pace, Window::seconds(0, PHASE.as_secs()))?;
    running.until_delivered().await?;
    let what = "response at 1.5 times Bento's limit";
    let response = Measured::from_samples(ROW, what, "ms", &outcome.latencies, &Bar::p99(350.0));
    results.add([response.without_errors(&outcome.errors)])
}

async fn send_portion(running: &mut Running) -> Result<()> {
    require_no_errors(&running.sender.send(Pace::Closed, Window::events(PORTION))?)?;
    running.until_delivered().await
}

async fn hold_limit(running: &mut Running) -> Result<Turn> {
    let before = running.counters();
    let start = Moment::now();
    while start.elapsed() < PHASE {
        send_portion(running).await?;
    }
    Ok(running.turn_since(&before, start.elapsed().as_secs_f64()))
}
