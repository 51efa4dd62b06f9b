//! `chaos` injects faults into gateways and cores that run as real processes on a real kube-apiserver, and writes a
//! report about their reactions.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use chaos::{
    run::TAKEOVER,
    scenario::{ALL, EVENTS_MOVE, Options, PAUSE_AFTER_LOSS, SENDERS_WAIT, Scenario},
};
use clap::{Parser, Subcommand};
use harness::{
    error::{Error, Result},
    judge::RuleCheck,
    program,
    report::{Headline, Identity, Report, Results},
};

/// Injects faults into a fleet of real processes with a real kube-apiserver, and writes a report
#[derive(Debug, Parser)]
struct Cli {
    /// The `zen-fabric` program to test
    #[arg(long, global = true, default_value = "target/shipped/zen-fabric")]
    binary: PathBuf,
    /// A dynamically linked `zen-fabric` for the cores with a wrong clock, which a static program can't be given
    #[arg(
        long,
        global = true,
        value_name = "BINARY",
        default_value = "target/debug/zen-fabric"
    )]
    dynamic_binary: PathBuf,
    /// An older release of the program for the first region, and for the scenario upgrade to start from; then the figures of upgrade go into the report, and no others
    #[arg(long, global = true, value_name = "BINARY")]
    older: Option<PathBuf>,
    /// Folder for the logs of all runs
    #[arg(long, global = true, default_value = "target/chaos")]
    scratch: PathBuf,
    /// Run each scenario in a minute or two, to test its steps; only failed checks count, and the figures stay out of the report
    #[arg(long, global = true)]
    short: bool,
    /// Make the faults of partition, isolate, gossip-blocked, gossip, clock, electors and store-away too strong, and run gateway-loss without a store, ring without a ring and region-loss without its command, to see these scenarios fail
    #[arg(long, global = true)]
    too_strong: bool,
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

const HEADLINES: &[Headline] = &[
    Headline {
        question: "With ring and store, a gateway is lost with its disk: how long ordered events pause",
        name: "ring-loss",
        what: PAUSE_AFTER_LOSS,
    },
    Headline {
        question: "The same without the ring",
        name: "gateway-loss",
        what: PAUSE_AFTER_LOSS,
    },
    Headline {
        question: "The store is away for a minute: how long a sender waits for its answer",
        name: "store-away",
        what: SENDERS_WAIT,
    },
    Headline {
        question: "A core is killed: time until another one has taken over",
        name: "kill",
        what: TAKEOVER,
    },
    Headline {
        question: "The same with only two cores",
        name: "kill-one-of-two",
        what: TAKEOVER,
    },
    Headline {
        question: "A core's node drops off the network: time until another core has taken over",
        name: "isolate",
        what: TAKEOVER,
    },
    Headline {
        question: "The leader can't reach the other cores: how long an event waits",
        name: "partition",
        what: "an event's wait while the leader is cut off, connections are dropped",
    },
    Headline {
        question: "The slowest takeover: a core is killed while no core can reach another",
        name: "gossip-blocked",
        what: TAKEOVER,
    },
    Headline {
        question: "The API server was down for five minutes: time until events are processed again",
        name: "api-away",
        what: "time until",
    },
    Headline {
        question: "A region is lost: how long a sender waits for its answer",
        name: "regions",
        what: "a sender's wait when the home region is lost",
    },
    Headline {
        question: "The home region's service is down, with `after: 10s`: time until events move",
        name: "region-failover",
        what: EVENTS_MOVE,
    },
    Headline {
        question: "A gateway is killed 50 times under load: what becomes of the Observations",
        name: "crash",
        what: "checks",
    },
];

fn main() -> ExitCode {
    program::main(run(&Cli::parse()))
}

/// Returns the published report, or one in the scratch folder if the run differs from the published method.
fn report(cli: &Cli, needs_older: bool) -> Report {
    let docs = if cli.short || cli.too_strong || cli.older.is_some() != needs_older {
        cli.scratch.join("short")
    } else {
        PathBuf::from("docs/dev")
    };
    report_in(&docs)
}

fn report_in(docs: &Path) -> Report {
    Report {
        data: docs.join("data/failover.json"),
        page: docs.join("failover.md"),
        around: [INTRODUCTION, MORE],
        command: "make chaos S=",
        names: ALL.iter().map(|it| it.name.to_owned()).collect(),
        headlines: HEADLINES,
    }
}

/// Runs the command; returns whether all rules hold and all goals are met.
async fn run(cli: &Cli) -> Result<bool> {
    match &cli.command {
        Command::List => {
            for scenario in ALL {
                program::print(&format!("{:<16} {}", scenario.name, scenario.expects))?;
            }
            Ok(true)
        }
        Command::Render => report(cli, false).write().map(|()| true),
        Command::Run { names } => run_scenarios(cli, names).await,
    }
}

async fn run_scenarios(cli: &Cli, names: &[String]) -> Result<bool> {
    let known = |name: &String| ALL.iter().any(|scenario| scenario.name == name);
    if let Some(name) = names.iter().find(|name| !known(name)) {
        let text = format!("find the scenario `{name}`: `chaos list` tells which there are");
        return Err(Error::new(text));
    }
    for binary in std::iter::once(&cli.binary).chain(&cli.older) {
        program::require_binary(binary, "--binary or --older")?;
    }
    let identity = Identity::of(&cli.binary)?;
    let options = Options {
        binary: cli.binary.clone(),
        dynamic_binary: cli.dynamic_binary.clone(),
        older: cli.older.clone(),
        scratch: cli.scratch.clone(),
        short: cli.short,
        too_strong: cli.too_strong,
    };
    let is_chosen = |it: &&Scenario| names.is_empty() || names.iter().any(|name| name == it.name);
    let mut met = true;
    for scenario in ALL.iter().filter(is_chosen) {
        // Removes what an earlier run has left.
        drop(std::fs::remove_dir_all(cli.scratch.join(scenario.name)));
        match (scenario.run)(&options).await {
            Ok(figures) => {
                let mut results = Results::default();
                results.add(figures.results())?;
                identity.require_unchanged(&cli.binary)?;
                let report = report(cli, scenario.name == "upgrade");
                let meets_goals = report.publish(scenario.name, &identity, results.all())?;
                met &= if cli.short {
                    figures.checks.iter().all(RuleCheck::holds)
                } else {
                    meets_goals
                };
            }
            // The other scenarios may still have results.
            Err(error) => {
                met = false;
                program::print(&format!("{}: no result: {}", scenario.name, error.chain()))?;
            }
        }
    }
    Ok(met)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headlines_have_known_names() {
        let names = report_in(Path::new("")).names;
        for Headline { name, .. } in HEADLINES {
            assert!(names.iter().any(|it| it == name), "{name}");
        }
    }

    #[test]
    fn published_page_is_written_from_its_data() {
        let report = report_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/dev"));
        let page = std::fs::read_to_string(&report.page).unwrap();
        assert_eq!(page, report.text().unwrap(), "run `chaos render`");
    }
}
