//! Kills the gateway, whose journal has every acknowledged event, at random moments under load.

use std::time::Duration;

use harness::{
    error::Result,
    objects::DESTINATIONS,
    receiver::{HEALTHY, Receiver},
};

use super::Options;
use crate::{
    arrivals::{overdue, report_lost_and_repeated},
    bed::forwarding::DESTINATION,
    figures::Figures,
    run::{Run, Setup},
};

/// Longest wait for the backlog of all kills, which is sent while the core works on its own.
const SENT_WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn crash(options: &Options) -> Result<Figures> {
    let setup = Setup {
        cores: 1,
        per_event: 4,
        aggregates: 4,
        per_second: options.pick(250, 25),
        accepts_all: false,
        forwards_to: Some(DESTINATION),
        ..Setup::default()
    };
    let mut run = Run::start(options, "crash", setup).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination(DESTINATION);
    run.bed.load.create(DESTINATIONS, &destination).await?;
    for round in 0..options.pick(50, 5) {
        let acknowledged = run.ledger.lock().acknowledged();
        run.sleep(Duration::from_millis(rand::random_range(300..2_000)))
            .await?;
        run.fleet.gateway.kill()?;
        run.fleet.gateway.start()?;
        run.fleet.gateway.ready().await?;
        let more = run.ledger.lock().acknowledged() - acknowledged;
        run.figures
            .note(format!("{round}: killed the gateway after {more} events"));
        run.figures.check(
            "each kill comes under load",
            (more == 0).then(|| format!("{round} did not")),
        );
    }
    run.until_settled().await?;
    run.load.stop().await;
    overdue(&run.ledger, &[&receiver], SENT_WITHIN).await;
    report_lost_and_repeated(
        &mut run.figures,
        &run.ledger.lock(),
        &receiver.received.lock(),
    );
    run.finish().await
}
