//! Checks that the files which `make charts` generates are up to date.

use std::{fs, path::Path, process::Command};

use crate::{
    common::{root, stdout_of},
    repository::{assert_golden, read},
};

#[test]
fn chart_uses_known_flags() {
    let all = zen_fabric::cli::command();
    let roles = ["core", "drill", "gateway"].map(|role| {
        let command = all.find_subcommand(role).unwrap();
        let shown = command.get_arguments().filter(|arg| !arg.is_hide_set());
        let flags = shown.filter_map(|arg| arg.get_long());
        let mut flags: Vec<_> = flags.map(|flag| format!("  - --{flag}\n")).collect();
        flags.sort();
        format!("{role}:\n{}", flags.concat())
    });
    let path = "charts/zen-fabric/files/flags.yaml";
    let about = "# The flags that `extraArgs` may have.\n";
    assert_golden(path, &format!("{about}{}", roles.concat()));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn copies_match_the_chart() {
    let made = tempfile::tempdir().unwrap();
    stdout_of(Command::new(root().join("tools/charts.sh")).arg(made.path()));
    for folder in [
        "charts/zen-fabric-crds/templates",
        "deploy/rbac",
        "deploy/admission",
    ] {
        let files = |root: &Path| -> Vec<_> {
            let entries = fs::read_dir(root.join(folder)).unwrap();
            let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
            names.retain(|name| name != "README.md");
            names.sort();
            names
        };
        let names = files(made.path());
        assert_eq!(names, files(root()), "{folder}: run `make charts`");
        for name in names {
            let path = Path::new(folder).join(name);
            let is_current = read(made.path().join(&path)) == read(&path);
            assert!(is_current, "{path:?} is out of date: run `make charts`");
        }
    }
}
