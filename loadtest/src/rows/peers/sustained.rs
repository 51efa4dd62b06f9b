//! Finds the highest rate that each system delivers for a minute without a growing backlog.

use harness::{
    error::{Error, Result},
    program,
    report::{Bar, Measured, Results, format_number, percentile},
};

use super::{
    Running,
    burst::{BURST, SINGLE, send_burst, start_warm, turns},
};
use crate::{
    chart,
    generator::{SendMode, Window},
    rig::{Bench, float},
};

const ROW: &str = "peers-sustained";

/// The minute is sent in parts of ten seconds, so that a rate that is too high is given up early.
const PARTS: usize = 6;
const PART: Window = Window::seconds(0, 10);

/// Longest time from the last request of a part that was due until its answer, in seconds. It is 1 % of the part,
/// and the 100 ms for which Bento's last batch waits without being full.
const MAX_LATENESS: f64 = 0.2;

/// Largest backlog at the end of a part, in seconds of the rate. It is 1 % of the minute.
const MAX_BACKLOG: f64 = 0.6;

/// The first rate that is tried, as a multiple of what the system delivers in a burst.
const FIRST_RATE: f64 = 1.2;

/// Factor from a rate that was too high to the next.
const STEP: f64 = 0.9;

/// Number of rates that are tried at most. They span a factor of three.
const MAX_TRIES: usize = 12;

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    // Argo Events takes part only with its default, which is its faster setting.
    let systems = [SINGLE[0], SINGLE[1], SINGLE[3]];
    let mut rounds = systems.map(|_| Vec::new());
    for index in turns(systems.len()) {
        let (system, what) = systems[index];
        let mut running = start_warm(bench, system).await?;
        let first_rate = FIRST_RATE * send_burst(&mut running, BURST).await?.delivered_per_second;
        rounds[index].push(highest_rate(&mut running, first_rate, what).await?);
    }
    let [own, bento, argo] = &rounds;
    let all = own.iter().zip(bento).zip(argo);
    let ratios = all.map(|((own, bento), argo)| own.0 / bento.0.max(argo.0));
    let what = "sustained events a second, against the better of Bento and Argo Events";
    let ratio = Measured::from_rounds(ROW, what, &ratios.collect::<Vec<_>>(), &Bar::NONE);
    let medians = rounds.map(|mut rounds| {
        rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
        rounds.swap_remove(rounds.len() / 2).1
    });
    results.add(medians.into_iter().chain([ratio]))
}

/// Lowers a rate that is too high, and raises one that isn't, until it has two neighbours of which only one passes.
async fn highest_rate(running: &mut Running, mut rate: f64, what: &str) -> Result<(f64, Measured)> {
    let (mut passed, mut too_high) = (None, None);
    for _ in 0..MAX_TRIES {
        let first = running.sender.ledger.sent();
        let failure = try_rate(running, rate)?;
        running.until_delivered().await?;
        if let Some(failure) = failure {
            program::print(&format!("{ROW}: {what}: {rate:.0}/s fails {failure}"))?;
            too_high = Some(rate);
            rate *= STEP;
        } else {
            passed = Some((rate, running.delays_since(first)));
            rate /= STEP;
        }
        if let (Some((rate, delays)), Some(too_high)) = (&passed, too_high) {
            let [p50, p99] = [50, 99].map(|percent| format_number(percentile(delays, percent)));
            let measured = Measured {
                row: ROW.to_owned(),
                what: what.to_owned(),
                result: format!("sustains {rate:.0}/s; p50 {p50} ms, p99 {p99} ms to the service"),
                ..Measured::default()
            };
            let measured = measured.with(chart::RATE, rate.round());
            return Ok((*rate, measured.with("too high a rate", too_high.round())));
        }
    }
    Err(Error::new(format!(
        "find a sustained rate for {what}: there is no result after {MAX_TRIES} tries, and the next would be {rate:.0}/s"
    )))
}

/// Sends at a rate for a minute. If requests fail or are answered late, or a backlog grows, it stops and says so.
fn try_rate(running: &mut Running, rate: f64) -> Result<Option<String>> {
    let mode = SendMode::per_second(rate);
    for part in 1..=PARTS {
        let outcome = running.sender.send(mode, PART)?;
        let lateness = outcome.elapsed.saturating_sub(PART.measure).as_secs_f64();
        let backlog = float(running.backlog()) / rate;
        if !outcome.errors.is_empty() || lateness > MAX_LATENESS || backlog > MAX_BACKLOG {
            return Ok(Some(format!(
                "in part {part}: the last response is {lateness:.2} s late, the backlog is {backlog:.2} s, errors: {:?}",
                outcome.errors
            )));
        }
    }
    Ok(None)
}
