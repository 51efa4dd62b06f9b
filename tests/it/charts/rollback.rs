//! An upgrade begins with the last release's image, and a rollback changes only the image. So the chart's containers
//! must start with that program, which refuses flags and `ZEN_FABRIC_` variables that it doesn't know.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use serde_json::Value;

use super::{golden::values_files, objects::objects, render_files};
use crate::{
    common::root,
    repository::{files, read},
};

const RELEASED_SETTINGS: &str = "tests/data/released/flags-18b1d36e.yaml";
const ROLLBACK_HEADING: &str = "# Roll back to 0.7.0\n";

/// Where Pods, workloads and CronJobs have the spec of their Pod.
const POD_SPECS: [&str; 3] = [
    "/spec",
    "/spec/template/spec",
    "/spec/jobTemplate/spec/template/spec",
];

/// Flags and variables by command, such as `certify ca`.
type Settings = BTreeMap<String, BTreeSet<String>>;

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns what the chart passes to each command with these files of values.
fn rendered_settings(values: &[PathBuf]) -> Settings {
    let objects = objects(&render_files(values));
    let pods = objects
        .iter()
        .flat_map(|object| POD_SPECS.iter().filter_map(|path| object.pointer(path)));
    let containers =
        pods.flat_map(|pod| items(&pod["containers"]).chain(items(&pod["initContainers"])));
    let mut settings = Settings::new();
    for container in containers {
        let arguments = || items(&container["args"]).filter_map(Value::as_str);
        let command = Vec::from_iter(arguments().take_while(|word| !word.starts_with('-')));
        let flags = arguments().filter(|word| word.starts_with("--"));
        let flags = flags.filter_map(|flag| flag.split('=').next());
        let variables = items(&container["env"]).filter_map(|it| it["name"].as_str());
        let variables = variables.filter(|name| name.starts_with("ZEN_FABRIC_"));
        let of_command = settings.entry(command.join(" ")).or_default();
        of_command.extend(flags.chain(variables).map(str::to_owned));
    }
    settings
}

/// Returns the flags and variables that the last release refuses, each with its command.
fn refused(settings: Settings) -> Vec<(String, String)> {
    let released: Settings = serde_saphyr::from_str(&read(RELEASED_SETTINGS)).unwrap();
    let mut refused = Vec::new();
    for (command, names) in settings {
        let unknown = names.difference(&released[&command]);
        refused.extend(unknown.map(|name| (command.clone(), name.clone())));
    }
    refused
}

#[test]
#[ignore = "needs Helm: make test-ignored"]
fn the_last_release_starts_with_the_charts_own_values() {
    let defaults = rendered_settings(&[root().join("charts/zen-fabric/values-small.yaml")]);
    let commands = ["certify ca", "certify peer", "check", "core", "gateway"];
    assert_eq!(Vec::from_iter(defaults.keys()), commands);
    assert!(defaults["gateway"].contains("--journal-letter-age"));
    assert!(defaults["check"].contains("ZEN_FABRIC_ONLY_FLEET"));
    assert_eq!(refused(defaults), []);
    // The last two add values-ha.yaml and values-store.yaml.
    for case in ["production", "ha", "store"] {
        let settings = rendered_settings(&values_files(&[case]));
        assert_eq!(refused(settings), [], "{case}");
    }
}

#[test]
#[ignore = "needs Helm: make test-ignored"]
fn the_steps_for_a_rollback_name_each_setting_that_the_last_release_refuses() {
    let changelog = read("CHANGELOG.md");
    let mut sections = changelog.split("\n##");
    let steps = sections.find(|it| it.starts_with(ROLLBACK_HEADING));
    for case in files("tests/it/charts/cases", "yaml") {
        let values = values_files(&[case.file_stem().unwrap().to_str().unwrap()]);
        for (command, name) in refused(rendered_settings(&values)) {
            let is_named = steps.is_some_and(|steps| steps.contains(&name));
            assert!(is_named, "{case:?} passes {name} to {command}");
        }
    }
}
