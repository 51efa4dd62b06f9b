//! `lab` starts real Kubernetes clusters on this machine, to test installations of the Helm charts.
//!
//! ```text
//!  this machine ── loopback ──┐
//!                             ▼
//!  the router: control planes, stores and, in this program, senders, receivers and metrics of Pods
//!     ├── node 0: Traefik, Prometheus, and relays to the store and the receiver
//!     └── nodes 1 to 3: CoreDNS and Zen Fabric
//! ```
//!
//! All of it lies in namespaces that end with this program. `lab/scripts/` starts the programs, and `lab/config/` has
//! their settings.

#![expect(
    clippy::indexing_slicing,
    reason = "JSON is indexed, which gives null for what is missing"
)]

mod action;
mod apart;
mod cluster;
mod guide;
mod manual;
mod metrics;
mod plan;
mod pod_logs;
mod relay;
mod release;
mod shell;
mod traffic;
mod trial;

use std::{io::Write as _, net::SocketAddr, process::ExitCode};

use clap::{Parser, Subcommand};
use harness::{
    clock::wall_clock,
    error::{Attempt as _, Error, Result},
};

use action::Action;
use cluster::{Cluster, Size};
use guide::Guide;
use plan::Plan;
use shell::Shell;

/// A real Kubernetes cluster with three nodes on this machine. Needs root, and the packages in docs/dev/lab.md.
#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    plan: Plan,
    /// Internal: this process already runs in the lab's namespaces
    #[arg(long, hide = true)]
    inside: bool,
    /// Internal: the trial to run, or its parts
    #[arg(long = "trial", hide = true)]
    trials: Vec<String>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Test installations of the charts, each on its own cluster; without names: all trials
    Try {
        /// Names of trials or of their parts, see `list`
        names: Vec<String>,
    },
    /// List the trials
    List,
    #[command(flatten)]
    Action(Action),
    /// Internal: forward a port of a Pod
    #[command(hide = true)]
    Relay { port: u16, target: SocketAddr },
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let mut builder = if cli.inside {
        tokio::runtime::Builder::new_multi_thread()
    } else {
        // The lab dies with the thread that started it: the first one, which has no end before.
        tokio::runtime::Builder::new_current_thread()
    };
    let runtime = builder.enable_all().build().attempt("start threads");
    match runtime.and_then(|runtime| runtime.block_on(run(&cli))) {
        Ok(true) if installed.is_ok() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            // Where this can't be written, the exit code is all that is left.
            drop(writeln!(std::io::stderr(), "lab: {}", error.chain()));
            ExitCode::FAILURE
        }
    }
}

/// Returns false if a trial or the lab has failed, and has said why.
async fn run(cli: &Cli) -> Result<bool> {
    let plan = &cli.plan;
    match &cli.command {
        Some(Command::List) => {
            for (name, what) in trial::all() {
                print_line(&format!("{name:<24} {what}"));
            }
        }
        Some(Command::Relay { port, target }) => relay::serve(*port, *target).await?,
        _ if !rustix::process::geteuid().is_root() => {
            return Err(Error::new("use the lab: it needs root"));
        }
        _ if cli.inside => return Box::pin(inside(cli)).await,
        Some(Command::Action(_)) => apart::enter(&plan.dir)?,
        Some(Command::Try { names }) => return try_all(plan, &trial::runs(names)?).await,
        None => {
            let _lock = apart::claim(&plan.dir)?;
            plan.provide().await?;
            return Ok(apart::run(&plan.dir, &[]).await?.unwrap_or(true));
        }
    }
    Ok(true)
}

/// Starts a new lab for each run, also after one has failed.
async fn try_all(plan: &Plan, runs: &[Vec<&str>]) -> Result<bool> {
    let _lock = apart::claim(&plan.dir)?;
    plan.provide().await?;
    let mut failed = 0;
    for trials in runs {
        print_progress(&format!("trying {}", trials.join(", ")));
        let Some(passed) = apart::run(&plan.dir, trials).await? else {
            return Ok(false);
        };
        failed += usize::from(!passed);
    }
    print_progress(&format!(
        "{failed} of {} runs failed; the logs are in {}/logs",
        runs.len(),
        plan.dir.display()
    ));
    Ok(failed == 0)
}

async fn inside(cli: &Cli) -> Result<bool> {
    let lab = Shell::new(&cli.plan.dir);
    if let Some(Command::Action(action)) = &cli.command {
        action.run(&Cluster::open(&lab, "eu").await?).await?;
        return Ok(true);
    }
    lab.run("router.sh").await?;
    let cluster = Cluster::open(&lab, "eu").await?;
    open_to_machine(&cluster).await?;
    if !cli.trials.is_empty() {
        let outcome = tokio::select! {
            outcome = Box::pin(trial::run(&cli.plan, cluster, &cli.trials)) => outcome,
            error = pod_logs::follow(&lab) => Err(error),
        };
        return outcome.inspect_err(|_| pod_logs::keep(&lab, &cli.trials[0]));
    }
    let guide = Guide(&cluster);
    let _receiver = guide.start_cluster(Size::ThreeZones).await?;
    guide.write_values()?;
    cluster.start_prometheus(guide::VALUES).await?;
    print_progress(&welcome(&cli.plan));
    std::future::pending().await
}

/// Lets users of this machine reach the API server, with the file `kubeconfig` in the lab's folder.
async fn open_to_machine(cluster: &Cluster) -> Result<()> {
    let socket = apart::socket()?;
    let address = socket.local_addr().attempt("use the port on loopback")?;
    let server = cluster.api_server();
    relay::forward(&cluster.tasks, socket, server);
    let line = format!("umask 077; sed s/{server}/{address}/ kubeconfig >../kubeconfig");
    cluster.shell.run(&line).await.map(drop)
}

fn welcome(plan: &Plan) -> String {
    format!(
        "the cluster is ready. In another terminal, in this folder:\n\n  \
         export KUBECONFIG={dir}/kubeconfig PATH={dir}/bin:$PATH\n  \
         lab guide    # installs Zen Fabric by docs/production.md\n  \
         kubectl get pods --all-namespaces --output wide\n  \
         lab kill 2   # lets the node eu-2 die\n\n\
         docs/dev/lab.md says what else works here. Ctrl-C ends the cluster and all that runs in it.",
        dir = plan.dir.display(),
    )
}

/// Prints a line with the time, by which it can be found in the logs.
fn print_progress(text: &str) {
    print_line(&format!("{} {text}", wall_clock()));
}

/// Prints a line to standard output.
fn print_line(text: &str) {
    // Nobody reads it any more.
    drop(writeln!(std::io::stdout(), "{text}"));
}
