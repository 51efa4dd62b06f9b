//! Measures the time from a request to its arrival at a service, also while other events and other services fail.

use harness::{
    clock::millis,
    error::Result,
    ledger::count,
    objects::DESTINATIONS,
    receiver::{Behavior, HEALTHY, Receiver},
    report::{Measured, Results, format_number, percentile},
};
use http::StatusCode;

use super::{forwarder, until_it_has};
use crate::{
    generator::{SendMode, Window},
    rig::{Api, Bench},
};

/// Refuses one event in a hundred, always the same ones.
const PICKY: Behavior = |number| match number % 300 {
    50 => Some(StatusCode::BAD_REQUEST),
    150 => Some(StatusCode::INTERNAL_SERVER_ERROR),
    250 => Some(StatusCode::SERVICE_UNAVAILABLE),
    _ => HEALTHY(number),
};

const FAILING: Behavior = |_| Some(StatusCode::INTERNAL_SERVER_ERROR);
const SILENT: Behavior = |_| None;

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let plain = "request to its arrival at a service, at 200/s";
    let troubled = "the same while 1 % of the events fail, and two other services are down";
    let down = [FAILING, SILENT];
    results.add([arrival(bench, "forward-latency", plain, HEALTHY, &[]).await?])?;
    results.add([arrival(bench, "forward-failures", troubled, PICKY, &down).await?])
}

/// Measures a receiver that has `behavior`. Its Ingestor also forwards to `neighbours`.
async fn arrival(
    bench: &Bench,
    row: &str,
    what: &str,
    behavior: Behavior,
    neighbours: &[Behavior],
) -> Result<Measured> {
    let rig = bench.start(Api::Real, 2).await?;
    let names = ["measured", "second", "third"];
    let names: Vec<_> = names.into_iter().take(1 + neighbours.len()).collect();
    let measured = Receiver::start(behavior)?;
    let others = neighbours.iter().copied().map(Receiver::start);
    let others = others.collect::<Result<Vec<_>>>()?;
    for (name, receiver) in names.iter().zip([&measured].into_iter().chain(&others)) {
        let destination = receiver.destination(name);
        rig.load.create(DESTINATIONS, &destination).await?;
    }
    let ingestor = forwarder("forward", &names);
    let mut sender = rig.create_endpoint(&ingestor, 16).await?;
    let outcome = sender.send(SendMode::Open(200), Window::seconds(0, 20))?;
    let is_good = |number: &u64| behavior(*number).is_some_and(|status| status.is_success());
    let good = (0..sender.ledger.sent()).filter(is_good).count();
    until_it_has(&measured, count(good)).await?;

    let received = measured.received.lock();
    let waits = sender.ledger.since(0).filter_map(|(number, event)| {
        let arrival = received.arrivals.get(&number)?;
        Some(millis(arrival.first_at.since(event.sent)))
    });
    let waits = waits.collect();
    let (median, answered) = (percentile(&waits, 50), percentile(&outcome.latencies, 50));
    let [p50, p99, answer] = [median, percentile(&waits, 99), answered].map(format_number);
    let measured = Measured {
        row: row.to_owned(),
        what: what.to_owned(),
        bar: "p50 ≤ 2 × that of the 202 + 2 ms".to_owned(),
        result: format!("p50 {p50} ms, p99 {p99} ms; the 202: p50 {answer} ms"),
        met: Some(median <= answered.mul_add(2.0, 2.0)),
        details: Vec::new(),
    };
    Ok(measured.without_errors(&outcome.errors))
}
