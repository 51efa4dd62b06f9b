//! Runs one role of the program, such as `gateway`, until a stop signal, on a tokio runtime of its own.

use std::{io, time::Duration};

use crate::roles;
use command::{Environment, Exit, Failure, Streams};
use config::{LoadedConfig, Roles, flags::Flags};
use ops::{printer::Printer, process, threads};

/// Maximum time for which the process, when its work is finished, still waits for threads that are busy with files.
const RUNTIME_GRACE: Duration = Duration::from_secs(1);

/// Number of a `core`'s tokio threads beside those that process events. One is enough: its tasks take milliseconds.
const CORE_THREADS: usize = 1;

pub(super) mod dev {
    use command::{
        Environment,
        connection::{ClusterAccess, ClusterFlags},
    };
    use config::flags::Flags;

    /// The arguments of `zen-fabric dev`.
    #[derive(clap::Args, Debug)]
    pub(crate) struct Args {
        #[command(flatten)]
        flags: config::flags::RoleFlags<{ config::DEV_ROLE }>,
    }

    impl Args {
        /// Returns the flags. If `--context` stands alone, they get the kubeconfigs in which other commands would
        /// look it up. `KUBECONFIG` alone chooses no cluster: most users have one, and want the embedded API.
        pub(crate) fn into_flags(self, environment: &Environment) -> Flags {
            let flags = self.flags.0;
            let context = flags.get("context").filter(|name| !name.is_empty());
            if context.is_none() || flags.get("kubeconfig").is_some() {
                return flags;
            }
            let cluster = ClusterFlags {
                context: context.map(str::to_owned),
                ..ClusterFlags::default()
            };
            match cluster.access(environment) {
                Some(ClusterAccess::Kubeconfig(it)) => flags.with("kubeconfig", it.names()),
                Some(ClusterAccess::Pod) | None => flags,
            }
        }
    }
}

pub(super) mod gateway {
    /// The arguments of `zen-fabric gateway`.
    #[derive(clap::Args, Debug)]
    pub(crate) struct Args {
        #[command(flatten)]
        pub(crate) flags: config::flags::RoleFlags<{ config::GATEWAY_ROLE }>,
        /// Let each namespace deliver to its own Services, as NAME.NAMESPACE.svc. Needs permission to read Services
        #[arg(long)]
        pub(crate) deliver_to_own_services: bool,
        /// DNS domain of the cluster, which the names of those Services may end with
        #[arg(long, value_name = "DOMAIN", default_value = "cluster.local")]
        pub(crate) cluster_domain: String,
    }
}

pub(super) mod core {
    /// The arguments of `zen-fabric core`.
    #[derive(clap::Args, Debug)]
    pub(crate) struct Args {
        #[command(flatten)]
        pub(crate) flags: config::flags::RoleFlags<{ config::CORE_ROLE }>,
        /// End as soon as standard input ends, because the process that started this one is gone
        #[arg(long, hide = true)]
        pub(crate) until_input_ends: bool,
        /// Refuse to start if the kubeconfig names another API server
        #[arg(long, hide = true, value_name = "URL")]
        pub(crate) required_server: Option<String>,
        /// Run as a core of `dev` on a real cluster
        #[arg(long, hide = true)]
        pub(crate) trial: bool,
    }
}

/// Reads the configuration for `role` from flags and environment, and runs the process with it.
pub(super) fn run<F>(
    role: Roles,
    flags: &Flags,
    environment: Environment,
    streams: &mut Streams<'_>,
    serve: impl FnOnce(LoadedConfig, Printer) -> F,
) -> Result<Exit, Failure>
where
    F: Future<Output = Result<(), roles::Error>>,
{
    let loaded = LoadedConfig::of_role(role, environment, flags).map_err(Failure::usage)?;
    if !loaded.config.core_dumps {
        process::forbid_core_dumps()?;
    }
    let threads = (role == Roles::CORE).then_some(CORE_THREADS);
    let runtime = threads::runtime("zen-fabric", threads)?;
    // `told` is a second handle of standard output, which the printer's thread takes over.
    let stdout = std::mem::replace(&mut streams.told, Box::new(io::sink()));
    let printer = Printer::start(stdout)?;
    let outcome = runtime.block_on(serve(loaded, printer));
    runtime.shutdown_timeout(RUNTIME_GRACE);
    outcome?;
    Ok(Exit::Success)
}
