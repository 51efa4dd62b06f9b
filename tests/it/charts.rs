//! Tests the Helm charts: the objects that they render, the values that they refuse, and whether a real API server
//! accepts the objects.
//!
//! `UPDATE_GOLDEN=1` writes the golden files anew.

mod alerts;
mod applied;
mod copies;
mod defaults;
mod flows;
mod golden;
mod lost_gateways;
mod metrics;
mod objects;
mod one_volume;
mod platform;
mod production;
mod regions;
mod retention;
mod reused_values;
mod rights;
mod rollback;
mod store;
mod ui;
mod upgrades;
mod users;
mod wrong_values;

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    sync::OnceLock,
};

use base::testing::provided;
use tempfile::TempDir;

use crate::common::root;

/// Helm, with a copy of the chart, so that no test writes into the repository.
struct Charts {
    helm: PathBuf,
    dir: TempDir,
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if source.is_dir() {
            copy(&source, &target);
        } else {
            fs::copy(source, target).unwrap();
        }
    }
}

/// Returns Helm 3 with a copy of the chart.
fn charts() -> &'static Charts {
    static CHARTS: OnceLock<Charts> = OnceLock::new();
    CHARTS.get_or_init(|| Charts::new(provided::find("helm").unwrap()))
}

impl Charts {
    fn new(helm: PathBuf) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let chart = dir.path().join("zen-fabric");
        copy(&root().join("charts/zen-fabric"), &chart);
        Self { helm, dir }
    }

    /// Returns the path of the chart's copy, which tests may change.
    fn chart(&self) -> PathBuf {
        self.dir.path().join("zen-fabric")
    }

    /// Creates a Helm command with its own folders, so that the user's configuration has no effect.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.helm);
        command.args(arguments).env_remove("KUBECONFIG");
        for kind in ["CACHE", "CONFIG", "DATA"] {
            command.env(format!("HELM_{kind}_HOME"), self.dir.path().join(kind));
        }
        command
    }

    /// Renders the chart as the release `zen-fabric` in the namespace `zen-system`, without the CRDs; returns the YAML.
    fn template_exactly(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.command(&["template", "zen-fabric"]);
        command.arg(self.chart());
        command.args(["--namespace=zen-system", "--set=crds.enabled=false"]);
        output_of(command.args(arguments))
    }

    /// Like [`Self::template_exactly`], after the values of [`only_copy`].
    fn template(&self, arguments: &[&str]) -> Result<String, String> {
        self.template_exactly(&[&[only_copy().as_str()], arguments].concat())
    }
}

/// Returns Helm's flag for values that choose one volume. Later values with a store must take that choice back.
fn only_copy() -> String {
    let file = root().join("tests/it/charts/only-copy.yaml");
    format!("--values={}", file.display())
}

/// Renders the chart with Helm 3, which must accept the arguments.
#[track_caller]
fn render(arguments: &[&str]) -> String {
    charts().template(arguments).unwrap()
}

/// Renders the chart with these files of values.
fn render_files(paths: &[PathBuf]) -> String {
    render(&[&values_flag(paths)])
}

/// Renders the chart with these files of values, and no others.
#[track_caller]
fn render_only(paths: &[PathBuf]) -> String {
    charts().template_exactly(&[&values_flag(paths)]).unwrap()
}

fn values_flag(paths: &[PathBuf]) -> String {
    let paths = Vec::from_iter(paths.iter().map(|path| path.to_str().unwrap()));
    format!("--values={}", paths.join(","))
}

/// Runs a program, and returns its output, or its error output if it failed.
fn output_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}

fn run_with_input(command: &mut Command, input: &str) -> Output {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let stdin = child.stdin.as_mut().unwrap();
    stdin.write_all(input.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}
