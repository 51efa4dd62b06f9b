//! `lab` starts a small real Kubernetes cluster on this machine, to test installations of the Helm charts.
//!
//! ```text
//!  this machine ── loopback ──┐
//!                             ▼
//!  namespaces of the lab: etcd, API server, controllers, scheduler, containerd, kubelet ── pods
//!                         and, in this program: names, addresses of Services, volumes, metrics of Pods
//! ```
//!
//! All of it lies in namespaces that end with this program.

#![expect(
    clippy::indexing_slicing,
    reason = "JSON is indexed, which gives null for what is missing"
)]

mod apart;
mod cluster;
mod metrics;
mod node;
mod release;
mod service;
mod storage;
mod trial;

use std::{
    io::Write as _,
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Parser, Subcommand};
use harness::error::{Attempt as _, Result};
use tokio::signal::unix::{SignalKind, signal};

use cluster::{Cluster, Plan};
use release::Release;

/// A small real Kubernetes cluster on this machine. Needs root, containerd, runc and CNI plugins.
#[derive(Debug, Parser)]
struct Cli {
    /// The zen-fabric program that the charts install
    #[arg(long, default_value = "target/release/zen-fabric")]
    binary: PathBuf,
    /// Another release, which charts can install by its tag
    #[arg(long = "image", value_name = "TAG=BINARY", value_parser = image)]
    images: Vec<(String, PathBuf)>,
    /// Take the program, the image and the chart from this folder, which `make release` has made
    #[arg(long, value_name = "DIR", conflicts_with_all = ["binary", "images"])]
    release: Option<PathBuf>,
    /// Folder for the lab's files; the lab deletes everything in it at the start
    #[arg(long, default_value = "target/lab")]
    dir: PathBuf,
    /// Internal: this process already runs in the lab's namespaces
    #[arg(long, hide = true)]
    inside: bool,
    /// Internal: name of the trial to run
    #[arg(long, hide = true)]
    trial: Option<String>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Test installations of the charts, each on its own cluster; without names: all trials
    Try {
        /// Names of trials, see `list`
        #[arg(value_parser = trial::ALL.map(|(name, _)| name))]
        names: Vec<String>,
    },
    /// List the trials
    List,
}

fn image(text: &str) -> std::result::Result<(String, PathBuf), String> {
    let parts = text.split_once('=').filter(|(tag, binary)| {
        !tag.is_empty() && !tag.contains('/') && *tag != ".." && !binary.is_empty()
    });
    let (tag, binary) = parts.ok_or("it is not of the form TAG=BINARY")?;
    Ok((tag.to_owned(), binary.into()))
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
    let result = runtime.and_then(|runtime| runtime.block_on(run(&cli)));
    match result {
        Ok(code) if installed.is_ok() => code,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            // Where this can't be written, the exit code is all that is left.
            drop(writeln!(std::io::stderr(), "lab: {}", error.chain()));
            ExitCode::FAILURE
        }
    }
}

async fn run(cli: &Cli) -> Result<ExitCode> {
    if cli.inside {
        return inside(cli).await;
    }
    if let Some(Command::List) = cli.command {
        for (name, what) in trial::ALL {
            print_line(&format!("{name:<12} {what}"));
        }
        return Ok(ExitCode::SUCCESS);
    }
    node::check()?;
    let dir = absolute(&cli.dir)?;
    let cleaner = node::Cleaner::start(&dir)?;
    // After an error the cleaner goes on by itself.
    let code = outside(cli, &dir).await?;
    cleaner.clean().await?;
    Ok(code)
}

/// Starts the lab in new Linux namespaces: once for a test cluster, or once for each trial that the command line names.
async fn outside(cli: &Cli, dir: &Path) -> Result<ExitCode> {
    let Some(Command::Try { names }) = &cli.command else {
        return Ok(apart::run(dir, None).await?.unwrap_or(ExitCode::SUCCESS));
    };
    let is_chosen = |name: &str| names.is_empty() || names.iter().any(|chosen| chosen == name);
    let mut result = ExitCode::SUCCESS;
    for (name, _) in trial::ALL.into_iter().filter(|(name, _)| is_chosen(name)) {
        let Some(code) = apart::run(dir, Some(name)).await? else {
            return Ok(ExitCode::FAILURE);
        };
        if code != ExitCode::SUCCESS {
            result = code;
        }
    }
    Ok(result)
}

async fn inside(cli: &Cli) -> Result<ExitCode> {
    let others = cli.images.iter();
    let others = others.map(|(tag, binary)| Ok((tag.clone(), absolute(binary)?)));
    let dir = absolute(&cli.dir)?;
    let release = match &cli.release {
        Some(folder) => Some(Release::unpack(&absolute(folder)?, &dir).await?),
        None => None,
    };
    let plan = Plan {
        dir,
        binary: absolute(release.as_ref().map_or(&cli.binary, |it| &it.binary))?,
        others: others.collect::<Result<_>>()?,
        release,
    };
    let mut terminate = signal(SignalKind::terminate()).attempt("wait for signals")?;
    let mut interrupt = signal(SignalKind::interrupt()).attempt("wait for signals")?;
    let work = async {
        let cluster = Cluster::start(plan, apart::socket()?).await?;
        if let Some(name) = &cli.trial {
            let good = trial::run(cluster, name).await?;
            return Ok(if good {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            });
        }
        print_line(&welcome(&cluster));
        std::future::pending().await
    };
    tokio::select! {
        done = work => done,
        _signal = terminate.recv() => Ok(ExitCode::SUCCESS),
        _signal = interrupt.recv() => Ok(ExitCode::SUCCESS),
    }
}

fn absolute(path: &Path) -> Result<PathBuf> {
    std::path::absolute(path).attempt(format!("understand the path {}", path.display()))
}

fn welcome(cluster: &Cluster) -> String {
    format!(
        "The cluster is ready. In another terminal, in this folder:\n\n  \
         export KUBECONFIG={}\n  \
         helm upgrade --install zen-fabric {} --namespace zen-system --create-namespace --wait\n  \
         kubectl get pods --all-namespaces\n\n\
         docs/dev/lab.md says what else works here. Ctrl-C ends the cluster and all that runs in it.",
        cluster.kubeconfig.display(),
        cluster.plan.chart().display()
    )
}

/// Prints a line to standard output.
fn print_line(text: &str) {
    // Nobody reads it any more.
    drop(writeln!(std::io::stdout(), "{text}"));
}
