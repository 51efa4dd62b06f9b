//! `loadtest` sends load to a running `zen-fabric`, and measures how much it takes, and how fast.
//!
//! Each benchmark has some rows of docs/dev/performance.md, and keeps them in docs/dev/data/performance.json. `make chaos` has
//! what happens when processes end meanwhile.

#![expect(
    clippy::indexing_slicing,
    reason = "JSON is indexed, which gives null for what is missing"
)]

mod chart;
mod generator;
mod nginx;
mod rig;
mod rows;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Parser, ValueEnum as _};
use harness::{
    error::{Attempt as _, Result},
    program,
    report::{Headline, Identity, Report, Results},
};
use rustix::process::{Resource, getrlimit, setrlimit};

use rig::Bench;
use rows::Row;

/// Sends load to a running zen-fabric, and measures how much it takes, and how fast
#[derive(Debug, Parser)]
struct Cli {
    /// The zen-fabric program to measure
    #[arg(long, default_value = "target/shipped/zen-fabric")]
    binary: PathBuf,
    /// The program of release 0.2.0, for the row throughput
    #[arg(long, default_value = "target/first-release/target/dist/zen-fabric")]
    first_release: PathBuf,
    /// Folder for data directories; its disk is the one that is measured
    #[arg(long, default_value = "target/loadtest")]
    scratch: PathBuf,
    /// Folder of the report and of its stored results
    #[arg(long, default_value = "docs/dev")]
    docs: PathBuf,
    /// Events in one turn of the rows kafka and nats
    #[arg(long, default_value_t = 100_000)]
    broker_events: u64,
    /// Events in one turn of the row ring
    #[arg(long, default_value_t = 90_000)]
    ring_events: u64,
    /// Events in one turn of the row store-cpu
    #[arg(long, default_value_t = 120_000)]
    store_events: u64,
    /// MiB of backlog or history in the rows store-loss, store-rolling and store-memory
    #[arg(long, default_value_t = 1_024)]
    store_mib: u64,
    /// Events in the larger history of the row search; the smaller one has a tenth
    #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u64).range(20_000..))]
    search_events: u64,
    /// Findings in the row open-findings, rounded down to reports of 50
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(50..=900_000))]
    open_findings: u64,
    /// Waiting events in the row memory-budgets, which makes half as many dead letters and a hundredth as many Observations
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1_000..=4_000_000))]
    memory_events: u64,
    /// Length of the phases of the rows real-day* and webhooks-*, in percent; short ones miss checkpoints
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    day_percent: u64,
    /// Milliseconds between a gateway's commits in those rows. It needs --docs, since the published results are for 100
    #[arg(long, default_value_t = 100, requires = "docs", value_parser = clap::value_parser!(u64).range(1..=1_000))]
    day_interval_ms: u64,
    /// Only write the report again, from the stored results
    #[arg(long)]
    render: bool,
    /// Measure nothing, but give the program the work from which a profile for the compiler is made
    #[arg(long, conflicts_with_all = ["render", "rows"])]
    train: bool,
    /// Rows to measure; without names: all of them
    rows: Vec<Row>,
}

impl Cli {
    fn bench(&self) -> Bench {
        Bench {
            binary: self.binary.clone(),
            first_release: self.first_release.clone(),
            scratch: self.scratch.clone(),
            broker_events: self.broker_events,
            ring_events: self.ring_events,
            store_events: self.store_events,
            store_mib: self.store_mib,
            search_events: self.search_events,
            open_findings: self.open_findings,
            memory_events: self.memory_events,
            day_percent: self.day_percent,
            day_interval_ms: self.day_interval_ms,
        }
    }
}

const INTRODUCTION: &str = include_str!("report/introduction.md");
const MORE: &str = include_str!("report/more.md");

const HEADLINES: &[Headline] = &[
    Headline {
        question: "GitHub's payloads that three gateways deliver lastingly for 50 Ingestors",
        name: "real-day",
        what: "Zen Fabric at its limit",
    },
    Headline {
        question: "Bento does the same with one pipeline, and without signing, ids or history",
        name: "real-day",
        what: "Bento at its limit",
    },
    Headline {
        question: "Events of 1 KiB that three gateways with ring, store, `sign` and `keepFor` deliver lastingly, after 600,000 others",
        name: "production-sustained",
        what: "Zen Fabric",
    },
    Headline {
        question: "Events of 1 KiB that one plain gateway verifies, syncs and delivers for a minute",
        name: "peers-sustained",
        what: "Zen Fabric",
    },
    Headline {
        question: "The same in a burst of some seconds",
        name: "peers",
        what: "Zen Fabric",
    },
    Headline {
        question: "Signed events of 1 KiB that a gateway accepts over TLS and syncs to disk",
        name: "accepted",
        what: "accepted over TLS",
    },
    Headline {
        question: "Its rate without TLS, against an nginx that only answers 202",
        name: "accepted",
        what: "accepted, against nginx",
    },
    Headline {
        question: "From a request to its arrival at your service, at 200 a second",
        name: "forward",
        what: "request to its arrival",
    },
    Headline {
        question: "Events that are forwarded to your service",
        name: "forward",
        what: "forwarded at full speed",
    },
    Headline {
        question: "From a request to its visible Observation, at 200 a second",
        name: "visible",
        what: "",
    },
    Headline {
        question: "Observations that an API server stores",
        name: "objects",
        what: "",
    },
    Headline {
        question: "Memory of `zen-fabric dev` with 1,000 Ingestors",
        name: "memory",
        what: "memory of `dev` with",
    },
    Headline {
        question: "The slowest way to an Observation: from a changed object, at 200 changes a second",
        name: "source-changes",
        what: "change of an object to visible Observation at 200",
    },
];

fn main() -> ExitCode {
    program::main(run(&Cli::parse()))
}

fn report_in(docs: &Path) -> Report {
    Report {
        data: docs.join("data/performance.json"),
        page: docs.join("performance.md"),
        around: [INTRODUCTION, MORE],
        command: "make load ARGS=",
        names: Row::value_variants().iter().map(|row| row.name()).collect(),
        headlines: HEADLINES,
    }
}

/// Measures the chosen rows; returns whether all goals are met.
async fn run(cli: &Cli) -> Result<bool> {
    let report = report_in(&cli.docs);
    if cli.render {
        report.write()?;
        return write_chart(cli, &report).map(|()| true);
    }
    program::require_binary(&cli.binary, "--binary")?;
    raise_open_files_limit()?;
    let bench = cli.bench();
    if cli.train {
        return Box::pin(rows::train(&bench)).await.map(|()| true);
    }
    let identity = Identity::of(&cli.binary)?;
    let chosen = |row: &&Row| cli.rows.is_empty() || cli.rows.contains(row);
    let mut met = true;
    for row in Row::value_variants().iter().filter(chosen) {
        let mut results = Results::default();
        match row.measure(&bench, &mut results).await {
            Ok(()) => {
                identity.require_unchanged(&cli.binary)?;
                met &= report.publish(&row.name(), &identity, results.all())?;
            }
            // The other benchmarks may still have results.
            Err(error) => {
                met = false;
                program::print(&format!("{}: no result: {}", row.name(), error.chain()))?;
            }
        }
    }
    write_chart(cli, &report)?;
    Ok(met)
}

/// Sender and receiver have thousands of connections, but many shells allow only 1,024 open files.
fn raise_open_files_limit() -> Result<()> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let raised = setrlimit(Resource::Nofile, limit).map_err(std::io::Error::from);
    raised.attempt("raise the limit of open files")
}

fn write_chart(cli: &Cli, report: &Report) -> Result<()> {
    let Some(chart) = chart::draw(&report.results_of(&Row::PeersSustained.name())?) else {
        return Ok(());
    };
    let path = cli.docs.join("data/peers.svg");
    std::fs::write(&path, chart).attempt(format!("write {}", path.display()))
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
        assert_eq!(page, report.text().unwrap(), "run `loadtest --render`");
    }
}
