//! Compares the highest rate at which no backlog grows with that of release 0.2.0, which the target for throughput names.

use std::sync::Arc;

use base::testing::provided;
use harness::{
    error::{Attempt as _, Error, Result},
    ledger::count,
    objects::DESTINATIONS,
    program,
    receiver::{HEALTHY, Receiver},
    report::{Bar, Identity, Measured, Results},
};
use serde_json::json;

use crate::{
    generator::{Requests, SendMode, Sender, Window},
    rig::{Api, Bench, float, path_of},
    rows::{
        forward::{forwarder, until_it_has},
        gateways::require_no_errors,
    },
};

const ROW: &str = "throughput";
const TARGET: Bar = Bar::min(1.75);
const ROUNDS: usize = 7;

/// Events between the sender and the service. The next is sent when one arrives, so no backlog can grow.
const UNDER_WAY: usize = 1_024;

const WARM_UP: Window = Window::seconds(0, 1);
const TURN: Window = Window::seconds(0, 8);

/// No turn fills a quota. One address may have an eighth of the connections.
const FLAGS: &str = "--journal-share-bytes=8GiB --history-bytes=8GiB --max-connections=16384";

const INGESTOR: &str = "forward";

struct Load {
    what: &'static str,
    requests: Requests,
    has_history: bool,
}

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    provided::find("octokit").map_err(Error::new)?;
    program::require_binary(&bench.first_release, "--first-release")?;
    let small = Load {
        what: "events of 1 KiB",
        requests: Requests::github(&path_of(INGESTOR)),
        has_history: false,
    };
    let real = Load {
        what: "GitHub's payloads with a history",
        requests: Requests::github_examples(&path_of(INGESTOR)),
        has_history: true,
    };
    for load in [small, real] {
        results.add(compare(bench, &load).await?)?;
    }
    Ok(())
}

async fn compare(bench: &Bench, load: &Load) -> Result<[Measured; 3]> {
    let first_release = Bench {
        binary: bench.first_release.clone(),
        ..bench.clone()
    };
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        let mut turns = [(bench, &mut ours), (&first_release, &mut theirs)];
        turns.rotate_left(round % 2);
        for (bench, rates) in turns {
            let rate = Box::pin(take_turn(bench, load)).await;
            rates.push(rate.attempt(format!("measure {}", bench.binary.display()))?);
        }
    }
    let named = |figure: &str| format!("{}: {figure}", load.what);
    let summary = |figure: &str, rates: &[f64]| {
        let rates = rates.iter().copied().collect();
        Measured::from_samples(ROW, &named(figure), "a second", &rates, &Bar::NONE)
    };
    let ratios: Vec<_> = ours.iter().zip(&theirs).map(|(a, b)| a / b).collect();
    Ok([
        summary("rate without a growing backlog", &ours),
        summary("that of 0.2.0", &theirs).with("program", Identity::of(&first_release.binary)?),
        Measured::from_rounds(ROW, &named("divided by 0.2.0's"), &ratios, &TARGET),
    ])
}

/// Starts `zen-fabric dev` afresh, and returns how many events a second it delivers.
async fn take_turn(bench: &Bench, load: &Load) -> Result<f64> {
    let rig = bench.start_with(Api::Embedded, 2, FLAGS).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let mut destination = receiver.destination("service");
    destination["spec"] = json!({ "http": { "url": receiver.url() } });
    rig.load.create(DESTINATIONS, &destination).await?;
    let mut ingestor = forwarder(INGESTOR, &["service"]);
    if load.has_history {
        ingestor["spec"]["output"]["keepFor"] = json!("72h");
    }
    let mut sender = rig.create_endpoint(&ingestor, UNDER_WAY).await?;
    sender.requests = load.requests.clone();
    sender.paced_by = Some(Arc::clone(&receiver.received));
    deliver(&mut sender, &receiver, WARM_UP).await?;
    deliver(&mut sender, &receiver, TURN).await
}

/// Returns the rate of arrivals while the sender sends. Fails unless all events are acknowledged and arrive.
async fn deliver(sender: &mut Sender, receiver: &Receiver, window: Window) -> Result<f64> {
    let arrived = || count(receiver.received.lock().arrivals.len());
    let before = arrived();
    let outcome = sender.send(SendMode::Closed, window)?;
    let rate = float(arrived() - before) / outcome.elapsed.as_secs_f64();
    require_no_errors(&outcome)?;
    until_it_has(receiver, sender.ledger.sent()).await?;
    Ok(rate)
}
