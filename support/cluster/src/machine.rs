//! Finds out the machine and the commit on which something is measured, for reports.

use std::{fs, process::Command};

/// Text in a report for a fact that can't be found out, such as the commit.
pub const UNKNOWN: &str = "unknown";

/// Returns the current Git commit for a report, with a note if files outside of `docs` have uncommitted changes.
#[must_use]
pub fn commit() -> String {
    let commit = output("git", &["rev-parse", "--short=12", "HEAD"]);
    let status = "status --porcelain --untracked-files=no -- . :!docs";
    let changes = output("git", &status.split(' ').collect::<Vec<_>>());
    if changes.is_empty() || changes == UNKNOWN {
        commit
    } else {
        format!("{commit}, with changes")
    }
}

/// Runs a program, and returns what it prints without the space around it; [`UNKNOWN`] if it fails.
#[must_use]
pub fn output(program: &str, args: &[&str]) -> String {
    Command::new(program)
        .args(args)
        .output()
        .ok()
        .filter(|output| output.status.success())
        .and_then(|output| String::from_utf8(output.stdout).ok())
        .map_or_else(|| UNKNOWN.to_owned(), |text| text.trim().to_owned())
}

#[must_use]
pub fn kernel() -> String {
    output("uname", &["-sr"])
}

#[must_use]
pub fn processor() -> String {
    let text = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = text
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
        .map_or(UNKNOWN, |(_, model)| model);
    let cores = std::thread::available_parallelism().map_or(0, std::num::NonZeroUsize::get);
    format!("{model}, {cores} CPUs")
}

#[must_use]
pub fn memory() -> String {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    text.lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))
        .and_then(|rest| rest.trim().strip_suffix(" kB")?.parse::<u64>().ok())
        .map_or_else(|| UNKNOWN.to_owned(), |kib| format!("{} GiB", kib >> 20))
}
