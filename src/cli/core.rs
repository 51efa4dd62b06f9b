//! The command `zen-fabric core`, which runs one of the replicas that share the work.

use super::serve;
use crate::roles;
use command::{Environment, Exit, Failure, Streams};
use config::{CORE_ROLE, Roles, flags::RoleFlags};

/// The arguments of `zen-fabric core`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    flags: RoleFlags<CORE_ROLE>,
    /// End as soon as standard input ends, because the process that started this one is gone
    #[arg(long, hide = true)]
    until_input_ends: bool,
}

/// Runs a core until the process gets a stop signal.
pub(super) fn run(
    args: &Args,
    environment: Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    serve::run(
        Roles::CORE,
        &args.flags.0,
        environment,
        streams,
        |loaded, printer| roles::core::run(loaded.config, args.until_input_ends, printer),
    )
}
