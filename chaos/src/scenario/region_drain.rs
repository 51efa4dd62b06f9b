//! Drains one of two distant regions and takes it back, while senders know only the address of the other.

use harness::{error::Result, report::Bar};
use tokio::time::sleep;

use super::Options;
use crate::{
    figures::Figures,
    regions::{FAULT, HOME, INTERCONTINENTAL, OTHER, RECOVERY_TIME, Regions},
};

pub(super) async fn drain_home(options: &Options) -> Result<Figures> {
    let mut regions = Regions::start(options, "regions-drain", 1).await?;
    regions.set_links(INTERCONTINENTAL);
    let load = regions.send(OTHER, options.pick(120, 20))?;
    for command in ["drain", "undrain"] {
        sleep(FAULT).await;
        regions.operate(HOME, &options.binary, command).await?;
    }
    sleep(RECOVERY_TIME).await;
    load.stop().await;
    regions.check_none_refused();
    let stored = regions.finish().await?;

    let figures = &mut regions.figures;
    figures.add_count("events stored twice", stored.doubled());
    figures.goal("events stored twice", "", Bar::max(0.0));
    Ok(figures.clone())
}
