//! Defines the command line, and runs its subcommands. Everything that a subcommand uses is passed to it.
//!
//! A subcommand gets the environment and streams, and returns an [`Exit`] or a [`Failure`]. It never exits by itself.

mod completions;
mod habits;
mod help;
mod retire;
mod serve;
mod tips;

use std::{ffi::OsString, io};

use clap::{CommandFactory as _, Parser, Subcommand};

pub use command::{Environment, Exit, Failure, Streams};

use self::serve::{core, dev, gateway};
use crate::roles;
use ::config::{LoadedConfig, Roles};
use console::ui;
use drill::check;
use manifests::{contract, crd, migrate, validate, verify};
use operate::{
    abandon, approve, certify, clean, config,
    drain::{
        self,
        Action::{Drain, Undrain},
    },
    events, history, init, listen, page, recover, region, ring, send, status,
    verbs::{change, describe, erase, get, suspend},
};
use ops::escaped::Escaped;

/// Verifies and stores webhooks and cluster events, and hands them to a service, Kafka, NATS or Observations.
#[derive(Debug, Parser)]
#[command(name = "zen-fabric", version, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List events and what became of them: get events
    Get(Box<get::Args>),
    /// Show an event with its attempts, or a Destination's last refusal
    Describe(Box<describe::Args>),
    /// Deliver waiting or failed events now, with the same webhook-id
    Retry(Box<change::RetryArgs>),
    /// Send delivered events again, with a new webhook-id
    Resend(Box<change::ResendArgs>),
    /// Stop retrying waiting events, or mark dead letters as not needed
    Cancel(Box<change::CancelArgs>),
    /// Remove events and their attempts from all gateways and the store, for good
    Erase(Box<erase::Args>),
    /// Pause deliveries to a Destination; its events wait
    Suspend(suspend::Args),
    /// Continue deliveries to a suspended Destination
    Resume(suspend::Args),
    /// Move the waiting events of a stopped cluster from its bucket into this one
    Recover(Box<recover::Args>),
    /// Run everything on this machine: the API, a gateway and three cores
    Dev(dev::Args),
    /// Run a gateway, which receives events and stores them in its journal
    Gateway(gateway::Args),
    /// Run a core, which creates Observations from stored events
    Core(core::Args),
    /// Show the gateways, the store, all waiting events, and the cores
    Status(status::Args),
    /// Move the work of a core to the others, before maintenance
    Drain(drain::Args),
    /// Give work to a drained core again
    Undrain(drain::Args),
    /// Empty a gateway before you remove it
    Retire(retire::Args),
    /// Show which regions accept events, or empty one before maintenance
    Region(region::Args),
    /// Give up on the events of a gateway that is gone for good, and let ordered events pass them
    Abandon(abandon::Args),
    /// Show what a remediation changes, and approve, deny or undo it
    Approve(approve::Args),
    /// Check the installation, and each Ingestor, Destination and rule
    ///
    /// Exits with 1 and lists the problems if there are any.
    Check(check::Args),
    /// Remove old Observations
    Clean(clean::Args),
    /// Evict a Pod or drain a region, and report what senders and a receiver noticed
    Drill(Box<drill::Args>),
    /// Issue the certificates with which cores and gateways identify each other
    Certify(certify::Args),
    /// Print the manifest for a sender such as Stripe or Falco, or list the senders
    Init(init::Args),
    /// Check Zen Fabric manifests of any kind, and Namespace annotations
    Validate(validate::Args),
    /// Convert Zen Watcher objects
    Migrate(migrate::Args),
    /// Print the CRDs, or write them to files
    Crd(crd::Args),
    /// Print the `OpenAPI` document of the ports, or the JSON Schema of an Observation
    Contract(contract::Args),
    /// Send an event, signed as its provider would
    Send(Box<send::Args>),
    /// Explain why a captured request is refused
    Verify(Box<verify::Args>),
    /// Read or redirect any dead letter, also of a deleted namespace, or discard a backlog
    Events(events::Args),
    /// Fill a Destination from an Ingestor's history, or erase removed histories
    History(history::Args),
    /// Copy an Ingestor's new events to a service on this machine
    ///
    /// Each is sent once, signed with a local secret. The Ingestor's Destinations get it as always. Times are UTC.
    Listen(Box<listen::Args>),
    /// Open the web UI of a namespace, with its events, Observations and remediations
    Ui(ui::Args),
    /// Pass the requests of --all-gateways on to the admin port, in a gateway's Pod
    #[command(hide = true)]
    Relay,
    /// Print the link to one gateway's web UI, which also has mappings and the fleet
    Page(page::Args),
    /// Show how the work is divided among cores and gateways, and what would move
    Ring(ring::Args),
    /// Print the effective configuration and where each value came from
    Config(config::Args),
    /// Print a completion script for a shell
    Completions(completions::Args),
    /// Print the version of this program
    Version {
        /// Changes nothing: users of kubectl type it
        #[arg(long, hide = true)]
        client: bool,
    },
}

/// Returns the definition of the whole command line.
#[must_use]
pub fn command() -> clap::Command {
    Cli::command()
}

/// Runs the command line `args`, whose first is the program's name.
pub fn run(
    args: impl IntoIterator<Item = OsString>,
    environment: Environment,
    streams: &mut Streams<'_>,
) -> Exit {
    // All output is wrapped to escape control characters. `told` is a second handle of standard output, for the
    // subcommands that run until a signal.
    let second_stdout = std::mem::replace(&mut streams.told, Box::new(io::sink()));
    let streams = &mut Streams {
        input: &mut *streams.input,
        out: &mut Escaped(&mut *streams.out),
        told: Box::new(Escaped(second_stdout)),
        err: &mut Escaped(&mut *streams.err),
    };
    let args = habits::rewrite(args);
    let outcome = match help::parse(args.clone()) {
        Ok(cli) => dispatch(cli.command, environment, streams),
        Err(error) => return print_usage(&tips::improve(error, &args), streams),
    };
    match outcome {
        Ok(exit) => exit,
        // A closed pipe, as in `zen-fabric … | head`, is no failure.
        Err(failure) if failure.is_broken_pipe() => Exit::Success,
        Err(failure) => {
            // Where even this can't be written, the exit code is all that is left.
            drop(write!(streams.err, "{failure}"));
            failure.exit()
        }
    }
}

fn dispatch(
    command: Command,
    environment: Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::Get(args) => block_on(get::run(&args, &environment, streams)),
        Command::Describe(args) => block_on(describe::run(&args, &environment, streams)),
        Command::Retry(args) => block_on(change::retry(&args, &environment, streams)),
        Command::Resend(args) => block_on(change::resend(&args, &environment, streams)),
        Command::Cancel(args) => block_on(change::cancel(&args, &environment, streams)),
        Command::Erase(args) => block_on(erase::run(&args, &environment, streams)),
        Command::Suspend(args) => block_on(suspend::suspend(&args, &environment, streams)),
        Command::Resume(args) => block_on(suspend::resume(&args, &environment, streams)),
        Command::Recover(args) => block_on(recover::run(&args, &environment, streams)),
        Command::Dev(args) => {
            let flags = args.into_flags(&environment);
            serve::run(Roles::DEV, &flags, environment, streams, roles::dev::run)
        }
        Command::Gateway(args) => {
            let domain = args
                .deliver_to_own_services
                .then_some(&*args.cluster_domain);
            let run = |loaded, printer| roles::gateway::run_command(loaded, domain, printer);
            serve::run(Roles::GATEWAY, &args.flags.0, environment, streams, run)
        }
        Command::Core(args) => {
            let run = |mut loaded: LoadedConfig, printer| {
                loaded.config.api.required_server = args.required_server;
                loaded.config.api.is_trial = args.trial;
                roles::core::run(loaded.config, args.until_input_ends, printer)
            };
            serve::run(Roles::CORE, &args.flags.0, environment, streams, run)
        }
        Command::Status(args) => block_on(status::run(&args, &environment, streams)),
        Command::Drain(args) => block_on(drain::run(&args, Drain, &environment, streams)),
        Command::Undrain(args) => block_on(drain::run(&args, Undrain, &environment, streams)),
        Command::Retire(args) => block_on(retire::run(&args, &environment, streams)),
        Command::Region(args) => block_on(region::run(&args, &environment, streams)),
        Command::Abandon(args) => block_on(abandon::run(&args, &environment, streams)),
        Command::Approve(args) => block_on(approve::run(&args, &environment, streams)),
        Command::Check(args) => block_on(check::run(&args, &environment, streams)),
        Command::Clean(args) => block_on(clean::run(&args, &environment, streams)),
        Command::Drill(args) => block_on(drill::run(&args, &environment, streams)),
        Command::Certify(args) => block_on(certify::run(&args, &environment, streams)),
        Command::Init(args) => init::run(&args, streams),
        Command::Validate(args) => validate::run(&args, streams),
        Command::Migrate(args) => migrate::run(&args, streams),
        Command::Crd(args) => crd::run(&args, streams),
        Command::Contract(args) => contract::run(&args, streams),
        Command::Send(args) => block_on(send::run(&args, &environment, streams)),
        Command::Verify(args) => block_on(verify::run(&args, &environment, streams)),
        Command::Events(args) => block_on(events::run(&args, &environment, streams)),
        Command::History(args) => block_on(history::run(&args, &environment, streams)),
        Command::Listen(args) => block_on(listen::run(&args, &environment, streams)),
        Command::Ui(args) => match &args.hosted {
            Some(file) => console::hosted::run(file, &args.team, &environment),
            None => block_on(ui::run(&args, &environment, streams)),
        },
        Command::Relay => block_on(locate::relay::run(&environment, streams)),
        Command::Page(args) => page::run(&args, &environment, streams),
        Command::Ring(args) => block_on(ring::run(&args, &environment, streams)),
        Command::Config(args) => config::run(&args, environment, streams),
        Command::Completions(args) => completions::run(&args, streams),
        Command::Version { .. } => {
            write!(streams.out, "{}", self::command().render_version())?;
            Ok(Exit::Success)
        }
    }
}

/// Runs a subcommand that sends requests to a cluster or a process. Its own thread may block at a prompt or a full
/// pipe, so a second one serves its connections, and notices when a server closes an idle one.
fn block_on(work: impl Future<Output = Result<Exit, Failure>>) -> Result<Exit, Failure> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(1);
    runtime.enable_all().build()?.block_on(work)
}

/// Prints what `clap` says. Help and version go to the output and are a success; a wrong command line is explained.
fn print_usage(error: &clap::Error, streams: &mut Streams<'_>) -> Exit {
    let (stream, exit): (&mut dyn io::Write, _) = if error.use_stderr() {
        (&mut *streams.err, Exit::Usage)
    } else {
        (&mut *streams.out, Exit::Success)
    };
    drop(write!(stream, "{}", error.render()));
    exit
}
