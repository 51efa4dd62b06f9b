//! `chaos` injects faults into gateways and cores that run as real processes on a real kube-apiserver, and writes a
//! report about their reactions.

use std::{path::PathBuf, process::ExitCode};

use chaos::scenario::{ALL, Options, Scenario};
use clap::{Parser, Subcommand};
use harness::{
    error::{Error, Result},
    program,
    report::Report,
};

/// Injects faults into a fleet of real processes with a real kube-apiserver, and writes a report
#[derive(Debug, Parser)]
struct Cli {
    /// The `zen-fabric` program to test
    #[arg(long, global = true, default_value = "target/release/zen-fabric")]
    binary: PathBuf,
    /// An older release of the program for the first region; the figures then stay out of the report
    #[arg(long, global = true, value_name = "BINARY")]
    older: Option<PathBuf>,
    /// Folder for the logs of all runs
    #[arg(long, global = true, default_value = "target/chaos")]
    scratch: PathBuf,
    /// Run each scenario in a minute or two, to test its steps; the figures mean nothing, and stay out of the report
    #[arg(long, global = true)]
    short: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run scenarios; without names: all of them
    Run {
        /// Names of scenarios, see `list`
        names: Vec<String>,
    },
    /// List the scenarios
    List,
    /// Write the report again from the stored measurements
    Render,
}

const INTRODUCTION: &str = include_str!("report/introduction.md");
const MORE: &str = include_str!("report/more.md");

fn main() -> ExitCode {
    program::main(run(&Cli::parse()))
}

/// Runs the command; returns whether all rules hold and all goals are met.
async fn run(cli: &Cli) -> Result<bool> {
    let docs = if cli.short || cli.older.is_some() {
        cli.scratch.join("short")
    } else {
        PathBuf::from("docs/dev")
    };
    let report = Report {
        data: docs.join("data/failover.json"),
        page: docs.join("failover.md"),
        around: [INTRODUCTION, MORE],
    };
    match &cli.command {
        Command::List => {
            for scenario in ALL {
                program::print(&format!("{:<16} {}", scenario.name, scenario.expects))?;
            }
            Ok(true)
        }
        Command::Render => report.write().map(|()| true),
        Command::Run { names } => run_scenarios(cli, &report, names).await,
    }
}

async fn run_scenarios(cli: &Cli, report: &Report, names: &[String]) -> Result<bool> {
    let known = |name: &String| ALL.iter().any(|scenario| scenario.name == name);
    if let Some(name) = names.iter().find(|name| !known(name)) {
        let text = format!("find the scenario `{name}`: `chaos list` tells which there are");
        return Err(Error::new(text));
    }
    for binary in std::iter::once(&cli.binary).chain(&cli.older) {
        program::require_binary(binary, "--binary or --older")?;
    }
    let options = Options {
        binary: cli.binary.clone(),
        older: cli.older.clone(),
        scratch: cli.scratch.clone(),
        short: cli.short,
    };
    let is_chosen = |it: &&Scenario| names.is_empty() || names.iter().any(|name| name == it.name);
    let mut met = true;
    for scenario in ALL.iter().filter(is_chosen) {
        // Removes what an earlier run has left.
        drop(std::fs::remove_dir_all(cli.scratch.join(scenario.name)));
        match (scenario.run)(&options).await {
            Ok(figures) => met &= report.publish(&figures.results())?,
            // The other scenarios may still have results.
            Err(error) => {
                met = false;
                program::print(&format!("{}: no result: {}", scenario.name, error.chain()))?;
            }
        }
    }
    Ok(met)
}
