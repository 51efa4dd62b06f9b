//! Loses a region with its disk, while each event has a copy in the other region.

use harness::error::{Attempt as _, Result};
use tokio::time::sleep;

use super::Options;
use testbed::proxy::Mode;

use crate::{
    figures::Figures,
    regions::{FAULT, HOME, RECOVERY_TIME, Regions},
};

pub(super) async fn wipe_home(options: &Options) -> Result<Figures> {
    let mut regions = Regions::start(options, "regions-copies", 2).await?;
    let load = regions.send(HOME, options.pick(500, 50))?;
    sleep(RECOVERY_TIME).await;

    let fault = "the home is cut off, killed, and its disk deleted";
    regions.figures.note(fault);
    regions.set_links(Mode::Drop);
    sleep(FAULT).await;
    let data = regions.kill(HOME)?;
    std::fs::remove_dir_all(data).attempt("delete a region's disk")?;

    load.stop().await;
    regions.finish().await?;
    Ok(regions.figures.clone())
}
