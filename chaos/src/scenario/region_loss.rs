//! Loses one of two distant regions in three ways, while senders know only the address of the other.

use harness::{error::Result, report::Bar};
use tokio::time::sleep;

use super::Options;
use testbed::proxy::Mode;

use crate::{
    figures::{Figures, float},
    regions::{FAULT, HOME, INTERCONTINENTAL, OTHER, RECOVERY_TIME, Regions},
};

const USUAL_ANSWERS: &str = "a sender's wait when the round trip to the home region is 80 ms";
const ANSWERS_IN_A_FAULT: &str = "a sender's wait when the home region is lost";

/// Faults, each with the number of events that it may store twice, and with what it does to the links.
const FAULTS: [(&str, f64, Mode); 3] = [
    ("the home region is killed", 10.0, Mode::Reject),
    ("the link between the regions is cut", 10.0, Mode::Drop),
    (
        "only the home region's answers are lost",
        120.0,
        Mode::RequestsOnly,
    ),
];

pub(super) async fn lose_home(options: &Options) -> Result<Figures> {
    let mut regions = Regions::start(options, "regions", 1).await?;
    regions.set_links(INTERCONTINENTAL);
    let load = regions.send(OTHER, options.pick(60, 10))?;
    sleep(RECOVERY_TIME).await;
    regions.add_answers(USUAL_ANSWERS, 0);

    let mut faults = Vec::new();
    let mut first = first_unanswered(&regions);
    for (what, most, mode) in FAULTS.repeat(options.pick(10, 1)) {
        regions.figures.note(what);
        lose_and_recover(&mut regions, mode).await?;
        regions.add_answers(ANSWERS_IN_A_FAULT, first);
        let next = first_unanswered(&regions);
        faults.push((what, most, first..next));
        first = next;
    }
    load.stop().await;
    regions.check_none_refused();
    let stored = regions.finish().await?;

    let figures = &mut regions.figures;
    for (what, most, events) in faults {
        let copies = stored.by_number.range(events);
        let twice = copies.filter(|(_, count)| **count > 1).count();
        let what = format!("events stored twice when {what}");
        figures.add(&what, [float(twice)]);
        figures.goal(&what, "events", Bar::max(most));
    }
    figures.goal(USUAL_ANSWERS, "ms", Bar::NONE);
    figures.goal(ANSWERS_IN_A_FAULT, "ms", Bar::max(2_500.0));
    Ok(figures.clone())
}

/// Returns the number of the first event that a fault can hit if it begins now. Some are already on their way.
fn first_unanswered(regions: &Regions) -> u64 {
    let ledger = regions.ledger.lock();
    let open = ledger.since(0).find(|(_, it)| it.acknowledged.is_none());
    open.map_or_else(|| ledger.sent(), |(number, _)| number)
}

async fn lose_and_recover(regions: &mut Regions, mode: Mode) -> Result<()> {
    regions.set_links(mode);
    if mode == Mode::Reject {
        regions.kill(HOME)?;
    }
    sleep(FAULT).await;
    regions.set_links(INTERCONTINENTAL);
    if mode == Mode::Reject {
        regions.start_region(HOME).await?;
    }
    sleep(RECOVERY_TIME).await;
    regions.until_connected().await
}
