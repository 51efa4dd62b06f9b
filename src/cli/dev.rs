//! The command `zen-fabric dev`, which runs the API, a gateway and the cores on this machine.

use super::serve;
use crate::roles;
use command::{Environment, Exit, Failure, Streams};
use config::{DEV_ROLE, Roles, flags::RoleFlags};

/// The arguments of `zen-fabric dev`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    flags: RoleFlags<DEV_ROLE>,
}

/// Runs a gateway, the cores and, unless a cluster is given, a small Kubernetes API server on this machine until
/// the process gets a stop signal.
pub(super) fn run(
    args: &Args,
    environment: Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    serve::run(
        Roles::DEV,
        &args.flags.0,
        environment,
        streams,
        roles::dev::run,
    )
}
