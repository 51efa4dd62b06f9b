//! The command `zen-fabric gateway`, which receives events and stores them in its journal.

use super::serve;
use crate::roles;
use command::{Environment, Exit, Failure, Streams};
use config::{GATEWAY_ROLE, Roles, flags::RoleFlags};

/// The arguments of `zen-fabric gateway`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    flags: RoleFlags<GATEWAY_ROLE>,
}

/// Runs a gateway until the process gets a stop signal.
pub(super) fn run(
    args: &Args,
    environment: Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    serve::run(
        Roles::GATEWAY,
        &args.flags.0,
        environment,
        streams,
        |loaded, printer| roles::gateway::run(loaded.config, printer),
    )
}
