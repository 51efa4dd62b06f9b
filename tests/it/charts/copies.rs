//! Checks that the files which `make charts` generates are up to date.

use std::{fs, process::Command};

use clap::CommandFactory as _;
use zen_fabric::cli::Cli;

use super::{golden::compare, output_of};
use crate::common::root;

#[test]
fn chart_uses_known_flags() {
    let all = Cli::command();
    let roles = ["core", "drill", "gateway"].map(|role| {
        let command = all.find_subcommand(role).unwrap();
        let shown = command.get_arguments().filter(|it| !it.is_hide_set());
        let flags = shown.filter_map(|it| it.get_long());
        let mut flags: Vec<_> = flags.map(|flag| format!("  - --{flag}\n")).collect();
        flags.sort();
        format!("{role}:\n{}", flags.concat())
    });
    let path = root().join("charts/zen-fabric/files/flags.yaml");
    let about = "# The flags that `extraArgs` may have.\n";
    compare(&path, &format!("{about}{}", roles.concat()));
}

#[test]
#[ignore = "needs helm: make test-all"]
fn copies_match_the_chart() {
    let made = tempfile::tempdir().unwrap();
    let mut command = Command::new(root().join("tools/charts.sh"));
    output_of(&command.arg(made.path()).output().unwrap()).unwrap();
    for folder in [
        "charts/zen-fabric-crds/templates",
        "deploy/rbac",
        "deploy/admission",
    ] {
        let files = |root: &std::path::Path| -> Vec<_> {
            let entries = fs::read_dir(root.join(folder)).unwrap();
            let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
            names.retain(|name| name != "README.md");
            names.sort();
            names
        };
        let names = files(made.path());
        assert_eq!(names, files(root()), "{folder}: run `make charts`");
        for name in names {
            let [new, old] = [made.path(), root()]
                .map(|root| fs::read_to_string(root.join(folder).join(&name)).unwrap());
            assert!(
                new == old,
                "{folder}/{name:?} is out of date: run `make charts`"
            );
        }
    }
}
