//! `zen-fabric check`, with the part of it that needs the drills: `--forward`.

use crate::probe::check_forwarding;
use command::{Environment, Exit, Failure, Streams};
pub use operate::check::Args;

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    operate::check::run(args, environment, streams, check_forwarding).await
}
