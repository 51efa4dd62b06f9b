//! Keeps results in a JSON file, and writes a page of documentation from it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use zen_fabric::testing::machine;

use super::Measured;
use crate::error::{Attempt as _, Result};

/// Result that is kept, with what is needed to measure it again.
#[derive(Serialize, Deserialize)]
struct StoredResult {
    /// Name of the benchmark or scenario on the command line.
    name: String,
    commit: String,
    machine: String,
    measured: Measured,
}

/// One of the few figures with which a page begins.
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
    /// Keeps the results of a benchmark or scenario in place of its earlier ones, and writes the page.
    /// Returns whether none of them misses its goal.
    pub fn publish(&self, name: &str, results: &[Measured]) -> Result<bool> {
        self.store(name, results)?;
        self.write()?;
        Ok(results.iter().all(|measured| measured.met != Some(false)))
    }

    fn store(&self, name: &str, results: &[Measured]) -> Result<()> {
        let commit = machine::commit();
        let machine = [machine::processor(), machine::memory(), machine::kernel()].join(", ");
        let mut all = self.load()?;
        all.retain(|stored| stored.name != name && self.names.contains(&stored.name));
        all.extend(results.iter().map(|measured| StoredResult {
            name: name.to_owned(),
            commit: commit.clone(),
            machine: machine.clone(),
            measured: measured.clone(),
        }));
        all.sort_by_key(|stored| self.names.iter().position(|name| *name == stored.name));
        let text = serde_json::to_string_pretty(&all).attempt("write down the results")?;
        write_file(&self.data, text + "\n")
    }

    /// Writes the page from the results that are kept.
    pub fn write(&self) -> Result<()> {
        let all = self.load()?;
        let [before, after] = self.around;
        let parts = [
            before.to_owned(),
            self.headline_table(&all),
            origins(&all),
            self.result_table(&all),
            after.to_owned(),
        ];
        write_file(&self.page, parts.join("\n"))
    }

    /// Returns the kept results of a benchmark or scenario.
    pub fn results_of(&self, name: &str) -> Result<Vec<Measured>> {
        let own = self.load()?.into_iter().filter(|it| it.name == name);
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
            let found = all.iter().find(is_meant).map(|stored| &stored.measured);
            let result = match found {
                None => "not measured".to_owned(),
                Some(it) if it.met == Some(false) => format!("{} (goal **missed**)", it.result),
                Some(it) => it.result.clone(),
            };
            format!("| {question} | {result} | `{}{name}` |\n", self.command)
        };
        let rows: String = self.headlines.iter().map(row).collect();
        format!("| what | measured | command |\n|---|---|---|\n{rows}")
    }

    fn result_table(&self, all: &[StoredResult]) -> String {
        let row = |StoredResult { name, measured, .. }: &StoredResult| {
            let Measured {
                what, bar, result, ..
            } = measured;
            let verdict = match measured.met {
                Some(true) => "met",
                Some(false) => "**missed**",
                None => "",
            };
            format!("| `{name}` | {what} | {bar} | {result} | {verdict} |\n")
        };
        let rows: String = all.iter().map(row).collect();
        let command = self.command;
        format!(
            "## All results\n\n| `{command}…` | what | goal | measured | goal met? |\n|---|---|---|---|---|\n{rows}"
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

/// Says at which commit and on which machine the results were measured. If there are several, it says which are whose.
fn origins(all: &[StoredResult]) -> String {
    let mut names: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for stored in all {
        let origin = format!("Measured at commit {} on {}", stored.commit, stored.machine);
        names.entry(origin).or_default().insert(&stored.name);
    }
    let line = |(origin, of_origin): (&String, &BTreeSet<&str>)| match names.len() {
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

    #[test]
    fn page_shows_the_newest_results_of_known_commands() {
        let dir = tempfile::tempdir().unwrap();
        let report = Report {
            data: dir.path().join("data/results.json"),
            page: dir.path().join("page.md"),
            around: ["# Before\n", "After\n"],
            command: "make chaos S=",
            names: vec!["kill".to_owned(), "pause".to_owned()],
            headlines: &[Headline {
                question: "How long?",
                name: "kill",
                what: "wa",
            }],
        };
        let measured = |values: &[f64]| {
            let samples = values.iter().copied().collect();
            Measured::from_samples("kill", "wait", "ms", &samples, &Bar::max(250.0))
        };
        let mut broken = RuleCheck::new("nothing is lost");
        broken.count_case(Some("event 7\nlog".to_owned()));
        report.store("removed", &[measured(&[5.0])]).unwrap();
        report.store("pause", &[measured(&[7.0])]).unwrap();
        report.store("kill", &[measured(&[900.0])]).unwrap();
        let rules = Measured::rules("kill", &[broken]);
        report
            .store("kill", &[measured(&[100.0, 250.4]), rules])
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
        assert_eq!(page.matches("Measured at commit").count(), 1);
        let data = fs::read_to_string(&report.data).unwrap();
        assert!(data.contains("failed in 1 of 1 cases; event 7\""), "{data}");
    }
}
