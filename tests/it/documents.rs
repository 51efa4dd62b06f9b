//! Checks that everything exists which the documentation names: files, headings, flags, commands, values of the
//! chart, targets of the Makefile, alerts and conditions. `charts/metrics.rs` checks metrics, `charts/alerts.rs`
//! runbooks.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

use clap::CommandFactory as _;
use regex::Regex;
use serde_json::Value;
use zen_fabric::{
    api::condition::{ConditionType, Reason},
    cli::Cli,
};

use crate::common::root;

/// Returns the project's Markdown files for readers, with their texts.
fn documents() -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut folders = ["docs", "charts", "deploy", "examples"]
        .map(|name| root().join(name))
        .to_vec();
    for name in [
        "README.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
        "SECURITY.md",
    ] {
        let path = root().join(name);
        found.insert(path.clone(), fs::read_to_string(path).unwrap());
    }
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|end| end == "md") {
                found.insert(path.clone(), fs::read_to_string(path).unwrap());
            }
        }
    }
    found
}

/// Returns the Markdown files that describe the current product to users. `CHANGELOG.md` and architecture decisions
/// are left out, since they may name features that are gone.
fn manual() -> BTreeMap<PathBuf, String> {
    let mut pages = documents();
    pages.retain(|path, _| {
        !path.ends_with("CHANGELOG.md") && !path.to_str().unwrap().contains("/adr/")
    });
    pages
}

/// Splits a Markdown text into prose and code blocks.
fn parts(text: &str) -> (String, String) {
    let (mut prose, mut code, mut in_code) = (String::new(), String::new(), false);
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
            continue;
        }
        let part = if in_code { &mut code } else { &mut prose };
        part.push_str(line);
        part.push('\n');
    }
    (prose, code)
}

/// Returns the texts in Markdown prose that are formatted as code, between backticks.
fn spans(text: &str) -> Vec<String> {
    let prose = parts(text).0;
    let lines = prose.lines();
    lines
        .flat_map(|line| {
            line.split('`')
                .skip(1)
                .step_by(2)
                .map(str::to_owned)
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Returns the anchors of a Markdown file's headings, as GitHub generates them.
fn anchors(text: &str) -> BTreeSet<String> {
    let prose = parts(text).0;
    let headings = prose.lines().filter(|line| line.starts_with('#'));
    headings
        .map(|line| {
            let title = line.trim_start_matches('#').trim().to_lowercase();
            let kept = title
                .chars()
                .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
            kept.collect::<String>().replace(' ', "-")
        })
        .collect()
}

#[test]
fn every_link_leads_somewhere() {
    let documents = documents();
    let link = Regex::new(r"\]\(([^)\s]+)\)").unwrap();
    let mut count = 0;
    let mut broken = Vec::new();
    for (path, text) in &documents {
        for found in link.captures_iter(&parts(text).0) {
            let target = &found[1];
            if target.contains("://") || target.starts_with("mailto:") {
                continue;
            }
            count += 1;
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let to = if file.is_empty() {
                path.clone()
            } else {
                path.parent().unwrap().join(file)
            };
            let page = to.canonicalize().ok();
            let has_anchor = || {
                let text = page.as_ref().and_then(|page| documents.get(page));
                text.is_some_and(|text| anchors(text).contains(anchor))
            };
            if page.is_none() || !anchor.is_empty() && !has_anchor() {
                broken.push(format!(
                    "{}: {target}",
                    path.strip_prefix(root()).unwrap().display()
                ));
            }
        }
    }
    assert!(broken.is_empty(), "these lead nowhere: {broken:#?}");
    assert!(count > 200, "{count}");
}

/// Command-line flags of other programs that the documentation mentions.
const OTHERS: [&str; 5] = [
    "--help",
    "--take-ownership",
    "--image",
    "--selector",
    "--field-selector",
];

#[test]
fn every_command_and_flag_exists() {
    let cli = Cli::command();
    let commands: BTreeMap<&str, _> = cli
        .get_subcommands()
        .map(|one| (one.get_name(), one))
        .collect();
    let mut flags = BTreeSet::new();
    let mut all: Vec<&clap::Command> = vec![&cli];
    while let Some(command) = all.pop() {
        all.extend(command.get_subcommands());
        flags.extend(
            command
                .get_arguments()
                .filter_map(|arg| arg.get_long().map(|name| format!("--{name}"))),
        );
    }
    let flag = Regex::new("^--[a-z][a-z-]*").unwrap();
    // A command line: at its beginning, after a pipe, or as kubectl runs it in a Pod.
    let call =
        Regex::new(r"(?m)(?:^|[|;] |-- |`)(?:target/debug/)?zen-fabric ([a-z]+)([^\n`|;#]*)")
            .unwrap();
    let mut wrong = Vec::new();
    let mut count = 0;
    for (path, text) in manual() {
        let name = path.strip_prefix(root()).unwrap().display().to_string();
        for span in spans(&text) {
            if let Some(found) = flag.find(&span) {
                count += 1;
                if !flags.contains(found.as_str()) && !OTHERS.contains(&found.as_str()) {
                    wrong.push(format!("{name}: {span}"));
                }
            }
        }
        let joined = text.replace("\\\n", " ");
        for found in call.captures_iter(&joined) {
            count += 1;
            let named = found[2]
                .split_whitespace()
                .filter_map(|word| flag.find(word));
            let known = commands.contains_key(&found[1])
                && named.clone().all(|one| flags.contains(one.as_str()));
            if !known {
                wrong.push(format!("{name}: {}", &found[0]));
            }
        }
    }
    assert!(wrong.is_empty(), "these don't exist: {wrong:#?}");
    assert!(count > 150, "{count}");
}

#[test]
fn every_value_of_the_chart_exists() {
    let values = fs::read_to_string(root().join("charts/zen-fabric/values.yaml")).unwrap();
    let values: Value = serde_saphyr::from_str(&values).unwrap();
    let roots: Vec<&str> = values
        .as_object()
        .unwrap()
        .keys()
        .map(String::as_str)
        .collect();
    let name = Regex::new(&format!(r"^({})(\.[A-Za-z]+)+", roots.join("|"))).unwrap();
    let mut count = 0;
    for (path, text) in manual() {
        for span in spans(&text) {
            // `core.yaml` is a file, and `observations.zen.watcher.io` a resource.
            let is_value = !span.ends_with(".yaml") && !span.contains(".zen.watcher.io");
            let Some(found) = name.find(&span).filter(|_| is_value) else {
                continue;
            };
            count += 1;
            // Keys below an object without fields are the user's own.
            let mut value = &values;
            for part in found.as_str().split('.') {
                if value.as_object().is_some_and(|fields| fields.is_empty()) {
                    break;
                }
                value = value
                    .get(part)
                    .unwrap_or_else(|| panic!("{}: {span}", path.display()));
            }
        }
    }
    assert!(count > 30, "{count}");
}

#[test]
fn every_make_target_exists() {
    let makefile = fs::read_to_string(root().join("Makefile")).unwrap();
    let regions = fs::read_to_string(root().join("deploy/regions/Makefile")).unwrap_or_default();
    let target = Regex::new(r"(?m)(?:^|`)make ([a-z][a-z-]*)").unwrap();
    for (path, text) in manual() {
        for found in target.captures_iter(&text) {
            let rule = format!("\n{}:", &found[1]);
            let exists = makefile.contains(&rule) || regions.contains(&rule);
            assert!(exists, "{}: {}", path.display(), &found[0]);
        }
    }
}

#[test]
fn every_alert_exists() {
    let rules =
        fs::read_to_string(root().join("charts/zen-fabric/templates/monitoring/rules.yaml"))
            .unwrap();
    let alert = Regex::new("ZenFabric[A-Z][A-Za-z]+").unwrap();
    for (path, text) in manual() {
        for found in alert.find_iter(&text) {
            let rule = format!("alert: {}\n", found.as_str());
            assert!(
                rules.contains(&rule),
                "{}: {}",
                path.display(),
                found.as_str()
            );
        }
    }
}

#[test]
fn troubleshooting_explains_every_reason() {
    let page = fs::read_to_string(root().join("docs/troubleshooting.md")).unwrap();
    let letter = Regex::new(r#"letter\([^;]*?"([A-Z][A-Za-z]+)""#).unwrap();
    let code = fs::read_to_string(root().join("crates/decide/src/decide.rs")).unwrap();
    let letters = letter.captures_iter(&code).map(|found| found[1].to_owned());
    let conditions = ConditionType::ALL.map(ConditionType::as_str);
    let conditions = conditions
        .into_iter()
        .chain(Reason::ALL.map(Reason::as_str));
    let all: Vec<String> = letters.chain(conditions.map(str::to_owned)).collect();
    assert!(all.len() > 30, "{all:?}");
    for word in all {
        assert!(page.contains(&format!("`{word}`")), "{word}");
    }
}

#[test]
fn destinations_explains_every_reason() {
    let page = fs::read_to_string(root().join("docs/destinations.md")).unwrap();
    let reason =
        Regex::new(r#"(?:ConditionState::new\(\s*\w+,\s*|held\()"([A-Z][A-Za-z]+)""#).unwrap();
    let mut found = BTreeSet::new();
    for file in [
        "crates/controllers/src/destinations/report.rs",
        "crates/controllers/src/destinations/run.rs",
        "crates/controllers/src/destinations/status.rs",
        "crates/outbound/src/request.rs",
    ] {
        let code = fs::read_to_string(root().join(file)).unwrap();
        found.extend(reason.captures_iter(&code).map(|one| one[1].to_owned()));
    }
    assert!(found.remove("AsExpected") && found.len() > 10, "{found:?}");
    for reason in found {
        assert!(page.contains(&format!("`{reason}`")), "{reason}");
    }
}
