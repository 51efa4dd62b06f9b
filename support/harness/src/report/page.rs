//! Keeps results in a JSON file, and writes a page of documentation from it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use cluster::machine;
use serde::{Deserialize, Serialize};

use super::{Identity, Measured};
use crate::error::{Attempt as _, Result};

/// Result that is kept, with what is needed to measure it again.
#[derive(Serialize, Deserialize)]
struct StoredResult {
    /// Name of the benchmark or scenario on the command line.
    name: String,
    /// Number of the run among those of this name, from 1.
    run: u32,
    program: Identity,
    machine: String,
    measured: Measured,
}

impl StoredResult {
    /// Names the run, if there are several.
    fn run_suffix(&self, all: &[Self]) -> String {
        if last_run(all, &self.name) > 1 {
            format!(" (run {})", self.run)
        } else {
            String::new()
        }
    }

    fn origin(&self) -> String {
        format!("Measured with {} on {}", self.program, self.machine)
    }
}

/// One of the few figures with which a page begins, if its benchmark or scenario has results.
#[derive(Clone, Copy, Debug)]
pub struct Headline {
    /// The figure in a user's words.
    pub question: &'static str,
    /// Name of the benchmark or scenario that measures it.
    pub name: &'static str,
    /// Beginning of the result's [`Measured::what`].
    pub what: &'static str,
}

/// Page of documentation with tables of results, and the JSON file from which it is written.
#[derive(Clone, Debug)]
pub struct Report {
    pub data: PathBuf,
    pub page: PathBuf,
    /// Text before and after the tables.
    pub around: [&'static str; 2],
    /// Command that measures again, up to the name of a benchmark or scenario.
    pub command: &'static str,
    /// Names of all benchmarks or scenarios, in the page's order. Results of others are dropped.
    pub names: Vec<String>,
    pub headlines: &'static [Headline],
}

impl Report {
    /// Adds a run of a benchmark or scenario to those of the same program, drops those of other programs, and writes
    /// the page. Returns whether none of the results misses its goal.
    pub fn publish(&self, name: &str, program: &Identity, results: &[Measured]) -> Result<bool> {
        self.store(name, program, results)?;
        self.write()?;
        Ok(results.iter().all(|measured| measured.met != Some(false)))
    }

    fn store(&self, name: &str, program: &Identity, results: &[Measured]) -> Result<()> {
        let machine = [machine::processor(), machine::memory(), machine::kernel()].join(", ");
        let mut all = self.load()?;
        all.retain(|stored| self.names.contains(&stored.name));
        all.retain(|stored| stored.name != name || stored.program.sha256 == program.sha256);
        let run = last_run(&all, name) + 1;
        all.extend(results.iter().map(|measured| StoredResult {
            name: name.to_owned(),
            run,
            program: program.clone(),
            machine: machine.clone(),
            measured: measured.clone(),
        }));
        all.sort_by_key(|stored| self.names.iter().position(|name| *name == stored.name));
        let text = serde_json::to_string_pretty(&all).attempt("write down the results")?;
        write_file(&self.data, text + "\n")
    }

    /// Writes the page from the results that are kept.
    pub fn write(&self) -> Result<()> {
        write_file(&self.page, self.text()?)
    }

    /// Returns what the page should have.
    pub fn text(&self) -> Result<String> {
        let all = self.load()?;
        let [before, after] = self.around;
        let parts = [
            before.to_owned(),
            self.headline_table(&all),
            origins(&all),
            self.result_table(&all),
            after.to_owned(),
        ];
        Ok(parts.join("\n"))
    }

    /// Returns the results of the last run of a benchmark or scenario.
    pub fn results_of(&self, name: &str) -> Result<Vec<Measured>> {
        let all = self.load()?;
        let run = last_run(&all, name);
        let own = all
            .into_iter()
            .filter(|it| it.name == name && it.run == run);
        Ok(own.map(|it| it.measured).collect())
    }

    fn headline_table(&self, all: &[StoredResult]) -> String {
        let row = |headline: &Headline| {
            let Headline {
                question,
                name,
                what,
            } = headline;
            let is_meant =
                |it: &&StoredResult| it.name == *name && it.measured.what.starts_with(what);
            let mut found: Vec<&StoredResult> = all.iter().filter(is_meant).collect();
            found.dedup_by_key(|it| it.run);
            let describe = |it: &StoredResult| {
                let is_missed = it.measured.met == Some(false);
                let verdict = if is_missed { " (goal **missed**)" } else { "" };
                format!("{}{verdict}{}", it.measured.result, it.run_suffix(all))
            };
            let runs: Vec<String> = found.into_iter().map(describe).collect();
            let result = if runs.is_empty() {
                "not measured".to_owned()
            } else {
                runs.join("; ")
            };
            format!("| {question} | {result} | `{}{name}` |\n", self.command)
        };
        let has_run = |headline: &&Headline| last_run(all, headline.name) > 0;
        let rows: String = self.headlines.iter().filter(has_run).map(row).collect();
        format!("| what | measured | command |\n|---|---|---|\n{rows}")
    }

    fn result_table(&self, all: &[StoredResult]) -> String {
        let row = |stored: &StoredResult| {
            let StoredResult { name, measured, .. } = stored;
            let run = stored.run_suffix(all);
            let Measured {
                what, bar, result, ..
            } = measured;
            let verdict = match measured.met {
                Some(true) => "met",
                Some(false) => "**missed**",
                None => "",
            };
            format!("| `{name}`{run} | {what} | {bar} | {result} | {verdict} |\n")
        };
        let rows: String = all.iter().map(row).collect();
        let command = self.command;
        format!(
            "## Results\n\n| `{command}…` | what | goal | measured | goal met? |\n|---|---|---|---|---|\n{rows}"
        )
    }

    fn load(&self) -> Result<Vec<StoredResult>> {
        if !self.data.is_file() {
            return Ok(Vec::new());
        }
        let attempt = format!("read {}", self.data.display());
        let text = fs::read_to_string(&self.data).attempt(attempt.clone())?;
        serde_json::from_str(&text).attempt(attempt)
    }
}

/// Returns the number of the last run of a benchmark or scenario; 0 if it has none.
fn last_run(all: &[StoredResult], name: &str) -> u32 {
    let own = all.iter().filter(|it| it.name == name);
    own.map(|it| it.run).max().unwrap_or_default()
}

/// Says with which program and on which machine the results were measured.
fn origins(all: &[StoredResult]) -> String {
    let mut names: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for stored in all {
        let name = format!("{}{}", stored.name, stored.run_suffix(all));
        names.entry(stored.origin()).or_default().insert(name);
    }
    let line = |(origin, of_origin): (&String, &BTreeSet<String>)| match names.len() {
        1 => format!("{origin}.\n"),
        _ => format!(
            "- {origin}: {}.\n",
            Vec::from_iter(of_origin.clone()).join(", ")
        ),
    };
    names.iter().map(line).collect()
}

fn write_file(path: &Path, text: String) -> Result<()> {
    let folder = path.parent().unwrap_or(path);
    let written = fs::create_dir_all(folder).and_then(|()| fs::write(path, text));
    written.attempt(format!("write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{judge::RuleCheck, report::Bar};

    fn report_in(dir: &Path) -> Report {
        Report {
            data: dir.join("data/results.json"),
            page: dir.join("page.md"),
            around: ["# Before\n", "After\n"],
            command: "make chaos S=",
            names: vec!["kill".to_owned(), "pause".to_owned()],
            headlines: &[Headline {
                question: "How long?",
                name: "kill",
                what: "wa",
            }],
        }
    }

    fn measured(values: &[f64]) -> Measured {
        let samples = values.iter().copied().collect();
        Measured::from_samples("kill", "wait", "ms", &samples, &Bar::max(250.0))
    }

    fn program(sha256: &str) -> Identity {
        serde_json::from_value(serde_json::json!({ "sha256": sha256 })).unwrap()
    }

    #[test]
    fn all_runs_of_one_program_are_shown() {
        let dir = tempfile::tempdir().unwrap();
        let (report, same) = (report_in(dir.path()), program("same"));
        assert!(
            !report
                .publish("kill", &same, &[measured(&[900.0])])
                .unwrap()
        );
        assert!(report.publish("kill", &same, &[measured(&[7.0])]).unwrap());
        let page = report.text().unwrap();
        for part in [
            "| How long? | 900 ms (goal **missed**) (run 1); 7 ms (run 2) |",
            "| `kill` (run 1) | wait | ≤ 250 ms | 900 ms | **missed** |",
            "| `kill` (run 2) | wait | ≤ 250 ms | 7 ms | met |",
        ] {
            assert!(page.contains(part), "{part}: {page}");
        }
        assert_eq!(report.results_of("kill").unwrap(), [measured(&[7.0])]);
    }

    #[test]
    fn scenario_without_results_has_no_headline() {
        let dir = tempfile::tempdir().unwrap();
        let (report, any) = (report_in(dir.path()), program("any"));
        report.store("pause", &any, &[measured(&[7.0])]).unwrap();
        assert!(!report.text().unwrap().contains("How long?"));
        report.store("kill", &any, &[measured(&[7.0])]).unwrap();
        assert!(report.text().unwrap().contains("| How long? | 7 ms |"));
    }

    #[test]
    fn page_shows_the_newest_results_of_known_commands() {
        let dir = tempfile::tempdir().unwrap();
        let report = report_in(dir.path());
        let (old, new) = (program("old"), program("new"));
        let mut broken = RuleCheck::new("nothing is lost");
        broken.count_case(Some("event 7\nlog".to_owned()));
        report.store("removed", &new, &[measured(&[5.0])]).unwrap();
        report.store("pause", &new, &[measured(&[7.0])]).unwrap();
        report.store("kill", &old, &[measured(&[900.0])]).unwrap();
        let rules = Measured::rules("kill", &[broken]);
        report
            .store("kill", &new, &[measured(&[100.0, 250.4]), rules])
            .unwrap();
        report.write().unwrap();
        let page = fs::read_to_string(&report.page).unwrap();
        let rows = page.lines().filter(|line| line.starts_with("| "));
        assert_eq!(
            rows.collect::<Vec<_>>(),
            [
                "| what | measured | command |",
                "| How long? | p50 100, range 100 to 250 ms (n = 2) (goal **missed**) | `make chaos S=kill` |",
                "| `make chaos S=…` | what | goal | measured | goal met? |",
                "| `kill` | wait | ≤ 250 ms | p50 100, range 100 to 250 ms (n = 2) | **missed** |",
                "| `kill` | checks at the end | all pass | 0 of 1 checks pass | **missed** |",
                "| `pause` | wait | ≤ 250 ms | 7 ms | met |",
            ]
        );
        assert_eq!(page.matches("Measured with").count(), 1);
        let data = fs::read_to_string(&report.data).unwrap();
        assert!(data.contains("failed in 1 of 1 cases; event 7\""), "{data}");
    }
}
