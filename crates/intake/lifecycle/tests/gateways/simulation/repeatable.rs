//! Plays each history in a process of its own, in which all random numbers follow from the seed (ADR 0063).
//!
//! Hash maps, tokio's `select!` and `watch`, ids and jitter all take theirs from `getrandom`, so that is replaced. The
//! process also frees the gateways, whose parts refer to each other.

use std::{env, fmt, process::Command, thread};

use tempfile::TempDir;
use tokio::time::Instant;
use tracing_subscriber::fmt::{format::Writer, time::FormatTime};

/// Set in the process that plays a history, to the number of the test's case.
const CASE: &str = "ZEN_GATEWAY_CASE";

/// Begins the line in which that process prints its outcome.
const OUTCOME: &str = "outcome of the history: ";

const LIBRARY: &str = "seeded_random.so";

/// A summary of the history, or the rule that it has broken.
pub(super) type Outcome = Result<String, String>;

pub(super) fn variable(name: &str) -> Option<u64> {
    Some(env::var(name).ok()?.parse().expect(name))
}

struct TimeSince(Instant);

impl FormatTime for TimeSince {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        write!(line, "{:.3?}", self.0.elapsed())
    }
}

/// Prints the gateways' log, if `ZEN_GATEWAY_LOG` has a filter. It must be called on the paused clock.
pub(super) fn start_log() {
    if let Ok(filter) = env::var("ZEN_GATEWAY_LOG") {
        let log = tracing_subscriber::fmt().with_ansi(false);
        log.with_env_filter(filter)
            .with_timer(TimeSince(Instant::now()))
            .init();
    }
}

/// Starts the current test again for each history.
pub(super) struct Histories {
    library_dir: TempDir,
}

impl Histories {
    /// In a process that [`Histories::play`] has started, this calls `simulate` with the seed and the case, and exits.
    pub(super) fn of(simulate: impl FnOnce(u64, usize) -> Outcome) -> Self {
        if let Some(case) = variable(CASE) {
            let outcome = simulate(variable("ZEN_GATEWAY_SEED").unwrap(), case as usize);
            println!("{OUTCOME}{}", serde_json::to_string(&outcome).unwrap());
            std::process::exit(0);
        }
        let library_dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let compiled = Command::new("cc")
            .args([
                "-Wall",
                "-Wextra",
                "-Wconversion",
                "-Werror",
                "-shared",
                "-fPIC",
                "-o",
            ])
            .arg(library_dir.path().join(LIBRARY))
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/gateways/simulation/seeded_random.c"
            ))
            .status();
        assert!(compiled.expect("the tests need a C compiler").success());
        Self { library_dir }
    }

    pub(super) fn play(&self, seed: u64, case: usize) -> Outcome {
        let output = Command::new(env::current_exe().unwrap())
            .args(["--nocapture", "--include-ignored", "--exact"])
            .arg(thread::current().name().unwrap())
            // The path is relative, since the variable can't have one with a space.
            .current_dir(&self.library_dir)
            .env("LD_PRELOAD", format!("./{LIBRARY}"))
            .env("ZEN_GATEWAY_SEED", seed.to_string())
            .env(CASE, case.to_string())
            .output()
            .unwrap();
        // A task's panic doesn't end the history, but is printed.
        let errors = String::from_utf8_lossy(&output.stderr);
        let printed = String::from_utf8_lossy(&output.stdout);
        if env::var_os("ZEN_GATEWAY_LOG").is_some() {
            println!("{printed}");
        }
        match printed.split_once(OUTCOME) {
            Some((_, outcome)) if errors.is_empty() => serde_json::from_str(outcome).unwrap(),
            outcome => Err(format!("{errors}{outcome:?} ({})", output.status)),
        }
    }
}
