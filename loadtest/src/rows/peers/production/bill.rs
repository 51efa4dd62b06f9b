//! Measures the recommended set-up at steady rates: the time to the service, and what its requests would cost on S3.

use std::time::Duration;

use cluster::store::Traffic;
use harness::{
    clock::Moment,
    error::Result,
    report::{Bar, Measured, Results},
};
use ops::samples::Samples;

use crate::{
    generator::{SendMode, Window},
    rig::float,
    rows::{gateways::require_no_errors, peers::Running},
};

pub(super) const ROW: &str = "production";

/// Time from a checkpoint until the commits that it replaces are deleted.
pub(super) const CLEANUP: Duration = Duration::from_secs(4);

/// Prices of S3 Standard for one request, in dollars. A listing costs as much as a PUT.
const PUT_PRICE: f64 = 0.005e-3;
const GET_PRICE: f64 = 0.0004e-3;

const MONTH_SECONDS: f64 = 30.0 * 86_400.0;

/// Events a second, seconds of measuring, and the goal in dollars. Gateways list the heads once a minute, and at 200 a
/// second each writes two checkpoints in that time.
const BUSY: (u32, u64, Bar) = (200, 60, Bar::NONE);
const QUIET: [(u32, u64, Bar); 3] = [
    (20, 20, Bar::max(300.0)),
    (2, 40, Bar::max(80.0)),
    (0, 60, Bar::max(25.0)),
];

/// Requests a second, and the milliseconds from each event's request to the service.
#[derive(Default)]
pub(super) struct Phase {
    puts: f64,
    gets: f64,
    lists: f64,
    commits: f64,
    /// The part of `puts` that is commits, blocks and checkpoints.
    of_journals: f64,
    /// The part of `puts` and `lists` that checkpoints have caused: blocks, themselves, a head and a listing.
    of_checkpoints: f64,
    pub(super) millicores: f64,
    /// The part of `millicores` that the store or broker has used.
    pub(super) storage_millicores: f64,
    pub(super) delays: Samples,
}

impl Phase {
    /// Returns what a month of this phase's requests costs.
    pub(super) fn dollars(&self) -> f64 {
        MONTH_SECONDS * ((self.puts + self.lists) * PUT_PRICE + self.gets * GET_PRICE)
    }

    /// Returns the same, if the journals upload so many commits, blocks and checkpoints a second in the long run.
    pub(super) fn dollars_with(&self, journal_puts: f64) -> f64 {
        self.dollars() + MONTH_SECONDS * (journal_puts - self.of_journals) * PUT_PRICE
    }
}

/// Sends at a rate, or rests if that is 0.
pub(super) async fn run(
    running: &mut Running,
    mode: fn(u32) -> SendMode,
    rate: u32,
    seconds: u64,
) -> Result<Phase> {
    let (before, first) = (running.store_traffic(), running.sender.ledger.sent());
    let (start, cpu_before) = (Moment::now(), running.cpu());
    let window = Window::seconds(0, seconds);
    if rate > 0 {
        require_no_errors(&running.sender.send(mode(rate), window)?)?;
    } else {
        tokio::time::sleep(window.measure).await;
    }
    let (after, elapsed) = (running.store_traffic(), start.elapsed().as_secs_f64());
    let cpu = running.cpu();
    let [own, storage] = [0, 1].map(|it| 1_000.0 * (cpu[it] - cpu_before[it]) / elapsed);
    running.until_delivered().await?;
    // The last marks belong to no later phase.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let rate_of = |count: fn(&Traffic) -> u64| float(count(&after) - count(&before)) / elapsed;
    Ok(Phase {
        puts: rate_of(|it| it.puts),
        gets: rate_of(|it| it.gets),
        lists: rate_of(|it| it.lists),
        commits: rate_of(|it| it.commits),
        of_journals: rate_of(|it| it.commits + it.blocks + it.checkpoints),
        of_checkpoints: rate_of(|it| it.blocks + 3 * it.checkpoints),
        millicores: own + storage,
        storage_millicores: storage,
        delays: running.delays_since(first),
    })
}

/// Returns the bill. Checkpoints are too rare for a short phase, so each commit is charged its part of one.
fn bill(phase: &Phase, checkpoint_requests_per_commit: f64, rate: u32, goal: &Bar) -> Measured {
    let of_checkpoints = phase.commits * checkpoint_requests_per_commit;
    let uncounted = of_checkpoints - phase.of_checkpoints;
    let dollars = phase.dollars() + MONTH_SECONDS * uncounted * PUT_PRICE;
    let what = format!("requests to S3 for a month at {rate}/s");
    let requests = format!(
        "{:.1} PUT, {:.1} GET, {:.2} LIST",
        phase.puts, phase.gets, phase.lists
    );
    Measured::from_value(ROW, &what, "$", dollars, goal)
        .with("requests a second", requests)
        .with("millicores, with SeaweedFS", phase.millicores.round())
}

pub(super) async fn measure(running: &mut Running, results: &mut Results) -> Result<()> {
    let (rate, seconds, goal) = BUSY;
    let busy = run(running, SendMode::Open, rate, seconds).await?;
    let per_commit = busy.of_checkpoints / busy.commits;
    let what = "request to its arrival at a service, at 200/s";
    results.add([
        Measured::from_samples(ROW, what, "ms", &busy.delays, &Bar::p99(120.0)),
        bill(&busy, per_commit, rate, &goal),
    ])?;
    for (rate, seconds, goal) in QUIET {
        let phase = run(running, SendMode::Open, rate, seconds).await?;
        results.add([bill(&phase, per_commit, rate, &goal)])?;
    }
    Ok(())
}

/// Stops Bento afterwards.
pub(super) async fn delay_of_bento(mut bento: Running) -> Result<Measured> {
    let phase = run(&mut bento, SendMode::Open, BUSY.0, 10).await?;
    let what = "Bento: request to its arrival at a service, at 200/s";
    let measured = Measured::from_samples(ROW, what, "ms", &phase.delays, &Bar::NONE);
    Ok(measured.with("millicores, with NATS", phase.millicores.round()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lasting_rate_of_the_journals_replaces_that_of_the_phase() {
        let phase = Phase {
            puts: 33.0,
            gets: 0.0,
            lists: 1.0,
            commits: 30.0,
            of_journals: 30.0,
            of_checkpoints: 0.0,
            millicores: 0.0,
            storage_millicores: 0.0,
            delays: Samples::default(),
        };
        // 50 requests a second at $12.96 each.
        assert_eq!(format!("{:.0}", phase.dollars_with(46.0)), "648");
    }
}
