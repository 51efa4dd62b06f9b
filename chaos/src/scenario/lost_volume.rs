//! Kills the gateway and deletes its volume, while senders are answered only after a Destination.

use std::time::Duration;

use harness::{
    endpoints::create_ingestors,
    error::{Attempt as _, Result},
    ledger::{Ledger, SharedLedger},
    objects::{DESTINATIONS, INGESTORS, eventually},
    receiver::{HEALTHY, Receiver},
    sender::Load,
};
use serde_json::json;

use super::Options;
use crate::{
    arrivals::report_lost_and_repeated,
    bed::{
        Bed,
        fleet::{Fleet, Wiring},
    },
    figures::Figures,
};

const NAME: &str = "lost-volume";
const DESTINATION: &str = "archive";

/// Number of events that each gateway acknowledges before it is killed.
const EVENTS_PER_ROUND: usize = 100;

/// Time for which the receiver is down before every other kill, so that events wait on the volume that is lost.
const OUTAGE: Duration = Duration::from_secs(3);

const ACKNOWLEDGED_WITHIN: Duration = Duration::from_mins(2);

pub(super) async fn lose_volumes(options: &Options) -> Result<Figures> {
    let (mut figures, mut receiver) = (Figures::new(NAME), Receiver::start(HEALTHY)?);
    let bed = Bed::start(&options.scratch.join(NAME)).await?;
    bed.load
        .create(DESTINATIONS, &receiver.destination(DESTINATION))
        .await?;
    let targets = create_ingestors(&bed.load, 2, 0).await?;
    let patch = json!({ "spec": {
        "source": { "webhook": { "response": { "after": DESTINATION } } },
        "normalize": null,
        "output": { "destinations": [{ "name": DESTINATION }] },
    } });
    for target in &targets {
        bed.load.merge(INGESTORS, &target.name, &patch).await?;
    }
    let mut fleet = Fleet::start(&bed, options.binary.clone(), 1, Wiring::default()).await?;
    let ledger = SharedLedger::new(Ledger::new(targets).into());
    let load = Load::start(&fleet.hooks()?, &ledger, options.pick(200, 40));

    for round in 0..options.pick(10, 2) {
        let wanted = ledger.lock().acknowledged() + EVENTS_PER_ROUND;
        let is_served = async || Ok(ledger.lock().acknowledged() >= wanted);
        eventually("events are acknowledged", ACKNOWLEDGED_WITHIN, is_served).await?;
        let has_outage = round % 2 == 1;
        if has_outage {
            receiver.kill();
            tokio::time::sleep(OUTAGE).await;
        }
        fleet.gateway.kill()?;
        let volume = bed.dir.join(fleet.gateway.name());
        std::fs::remove_dir_all(&volume).attempt(format!("delete {}", volume.display()))?;
        figures.note(format!(
            "{round}: killed the gateway, and deleted its volume"
        ));
        if has_outage {
            receiver.restart()?;
        }
        fleet.gateway.start()?;
        fleet.gateway.ready().await?;
    }
    load.stop().await;

    let (ledger, received) = (ledger.lock(), receiver.received.lock());
    report_lost_and_repeated(&mut figures, &ledger, &received);
    let (acknowledged, sent, refusals) = (ledger.acknowledged(), ledger.sent(), &ledger.rejections);
    figures.note(format!(
        "{acknowledged} of {sent} events acknowledged; the others: {refusals:?}"
    ));
    Ok(figures)
}
