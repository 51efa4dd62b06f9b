//! Checks that everything exists which the documentation names: files, headings, flags, commands, values of the chart,
//! targets of the Makefile, alerts and conditions. `charts/metrics.rs` checks metrics, `charts/alerts.rs` runbooks.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use api::{
    condition::{ConditionType, Reason},
    destination::DestinationReason,
};
use regex::Regex;
use serde_json::Value;

use crate::{
    common::root,
    repository::{files, read},
};

/// Returns the project's Markdown files for readers, with their texts.
fn documents() -> BTreeMap<PathBuf, String> {
    let names = ["README", "CONTRIBUTING", "CHANGELOG", "SECURITY"];
    let mut paths = names.map(|name| format!("{name}.md").into()).to_vec();
    for folder in ["docs", "charts", "deploy", "examples"] {
        paths.extend(files(folder, "md"));
    }
    let with_text = |path: PathBuf| (path.clone(), read(path));
    paths.into_iter().map(with_text).collect()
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

/// Returns the lines of a Markdown text outside of its code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_in_code ^= is_fence;
        !is_fence && !is_in_code
    })
}

/// Returns the texts in Markdown prose that are formatted as code, between backticks.
fn spans(text: &str) -> impl Iterator<Item = &str> {
    prose(text).flat_map(|line| line.split('`').skip(1).step_by(2))
}

/// Returns the headings of a Markdown text, with their `#` signs.
fn headings(text: &str) -> impl Iterator<Item = &str> {
    prose(text).filter(|line| line.starts_with('#'))
}

/// Returns the anchors of a Markdown file's headings, as GitHub generates them.
fn anchors(text: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let mut title = heading.trim_start_matches('#').trim().to_lowercase();
        title.retain(|c| c.is_alphanumeric() || " -_".contains(c));
        title.replace(' ', "-")
    };
    headings(text).map(anchor).collect()
}

/// A link to the second of two equal headings would lead to the first.
#[test]
fn no_page_for_users_repeats_a_heading() {
    let mut pages = files("docs", "md");
    pages.retain(|path| {
        let text = read(path);
        !path.starts_with("docs/dev") && anchors(&text).len() < headings(&text).count()
    });
    assert!(pages.is_empty(), "these repeat a heading: {pages:#?}");
}

#[test]
fn every_link_leads_somewhere() {
    let link = Regex::new(r"\]\(([^)\s]+)\)").unwrap();
    let mut count = 0;
    let mut broken = Vec::new();
    for (path, text) in documents() {
        for hit in prose(&text).flat_map(|line| link.captures_iter(line)) {
            let target = &hit[1];
            if target.contains("://") || target.starts_with("mailto:") {
                continue;
            }
            count += 1;
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let linked = match file {
                "" => root().join(&path),
                _ => root().join(&path).with_file_name(file),
            };
            let has_anchor = || anchor.is_empty() || anchors(&read(&linked)).contains(anchor);
            if !linked.exists() || !has_anchor() {
                broken.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "these lead nowhere: {broken:#?}");
    assert!(count > 200, "{count}");
}

/// Returns true if a link such as `docs/store.md#costs` leads to a page, and to a heading if it names one.
fn is_in_the_manual(link: &str) -> bool {
    let (page, anchor) = link.split_once('#').unwrap_or((link, ""));
    root().join(page).is_file() && (anchor.is_empty() || anchors(&read(page)).contains(anchor))
}

#[test]
fn every_page_that_programs_charts_and_crds_name_exists() {
    // Not after a slash, where it would be part of another project's URL.
    let link = Regex::new(r"(?:^|[^/\w-])(docs/[\w/-]+\.md(?:#[\w-]+)?)").unwrap();
    let folders = "charts contracts crates crds deploy examples proto src";
    let mut count = 0;
    let mut broken = Vec::new();
    for folder in folders.split(' ') {
        let extensions = ["json", "proto", "rs", "sh", "tpl", "txt", "yaml"];
        for path in extensions.iter().flat_map(|it| files(folder, it)) {
            for hit in link.captures_iter(&read(&path)) {
                count += 1;
                if !is_in_the_manual(&hit[1]) {
                    broken.push(format!("{}: {}", path.display(), &hit[1]));
                }
            }
        }
    }
    assert!(broken.is_empty(), "these lead nowhere: {broken:#?}");
    assert!(count > 50, "{count}");
}

#[test]
fn every_page_is_in_the_summary() {
    let summary = read("docs/SUMMARY.md");
    let decisions = read("docs/dev/adr/README.md");
    let mut missing = files("docs", "md");
    missing.retain(|path| {
        let page = path.strip_prefix("docs").unwrap().to_str().unwrap();
        let is_listed = match page.strip_prefix("dev/adr/") {
            None | Some("README.md") => summary.contains(&format!("]({page})")),
            Some(decision) => decisions.contains(&format!("]({decision})")),
        };
        page != "SUMMARY.md" && !is_listed
    });
    assert!(
        missing.is_empty(),
        "docs/SUMMARY.md or the list of decisions lacks {missing:#?}"
    );
}

/// Returns the sentences of a decision that name another one, and say that one of the two amends or replaces the other.
fn amendments(text: &str) -> Vec<&str> {
    let decision = Regex::new(r"\b0\d{3}\b|\bADRs? \d").unwrap();
    let verb = Regex::new(r"(?i)\b(amend|replace|supersede)(s|d|ed)?\b").unwrap();
    prose(text)
        .filter(|line| !line.starts_with('#'))
        .flat_map(|line| line.split(". "))
        .filter(|sentence| decision.is_match(sentence) && verb.is_match(sentence))
        .collect()
}

#[test]
fn an_amendment_is_told_from_a_citation() {
    for (text, count) in [
        ("This amends [0025](0025-destinations.md).", 1),
        ("[0046](0046-store.md) replaces this for some gateways.", 1),
        ("[0047](0047-a.md) and [0057](0057-b.md) amend this.", 1),
        ("Amended by ADR 46. Superseded by ADR 0100.", 2),
        ("A core was replaced. [ADR 0008](0008-a.md) says when.", 0),
        ("# 0010: A gateway replaces another", 0),
    ] {
        assert_eq!(amendments(text).len(), count, "{text}");
    }
}

#[test]
fn no_decision_amends_another() {
    let decisions = files("docs/dev/adr", "md");
    assert!(decisions.len() > 50, "{decisions:?}");
    for path in decisions {
        let text = read(&path);
        let found = amendments(&text);
        assert!(
            found.is_empty(),
            "{}: edit the decision that has changed instead: {found:#?}",
            path.display()
        );
    }
}

/// Command-line flags of other programs that the documentation mentions.
const FOREIGN_FLAGS: [&str; 7] = [
    "--atomic",
    "--force-conflicts",
    "--rollback-on-failure",
    "--take-ownership",
    "--image",
    "--selector",
    "--field-selector",
];

#[test]
fn every_command_and_flag_exists() {
    let cli = zen_fabric::cli::command();

    // clap adds this one when it parses.
    let mut flags = BTreeSet::from(["--help".to_owned()]);
    let mut all: Vec<&clap::Command> = vec![&cli];
    while let Some(command) = all.pop() {
        all.extend(command.get_subcommands());
        let names = command.get_arguments().filter_map(|arg| arg.get_long());
        flags.extend(names.map(|name| format!("--{name}")));
    }
    let flag = Regex::new("^--[a-z][a-z-]*").unwrap();
    // A command line: at its beginning, after a pipe, or as kubectl runs it in a Pod.
    let call =
        Regex::new(r"(?m)(?:^|[|;] |-- |`)(?:target/debug/)?zen-fabric ([a-z]+)([^\n`|;#]*)")
            .unwrap();
    let mut wrong = Vec::new();
    let mut count = 0;
    for (path, text) in manual() {
        let name = path.display();
        for span in spans(&text) {
            if let Some(hit) = flag.find(span) {
                count += 1;
                if !flags.contains(hit.as_str()) && !FOREIGN_FLAGS.contains(&hit.as_str()) {
                    wrong.push(format!("{name}: {span}"));
                }
            }
        }
        let joined = text.replace("\\\n", " ");
        for hit in call.captures_iter(&joined) {
            count += 1;
            let words = hit[2].split_whitespace();
            let mut used_flags = words.filter_map(|word| flag.find(word));
            let has_flags = used_flags.all(|flag| flags.contains(flag.as_str()));
            if cli.find_subcommand(&hit[1]).is_none() || !has_flags {
                wrong.push(format!("{name}: {}", &hit[0]));
            }
        }
    }
    assert!(wrong.is_empty(), "these don't exist: {wrong:#?}");
    assert!(count > 150, "{count}");
}

#[test]
fn every_value_of_the_chart_exists() {
    let values = read("charts/zen-fabric/values.yaml");
    let values: Value = serde_saphyr::from_str(&values).unwrap();
    let roots = Vec::from_iter(values.as_object().unwrap().keys().cloned());
    let name = Regex::new(&format!(r"^({})(\.[A-Za-z]+)+", roots.join("|"))).unwrap();
    let mut count = 0;
    for (path, text) in manual() {
        for span in spans(&text) {
            // `core.yaml` is a file, and `observations.zen.watcher.io` a resource.
            let is_value = !span.ends_with(".yaml") && !span.contains(".zen.watcher.io");
            let Some(hit) = name.find(span).filter(|_| is_value) else {
                continue;
            };
            count += 1;
            // Keys below an object without fields are the user's own.
            let mut value = &values;
            for part in hit.as_str().split('.') {
                if value.as_object().is_some_and(|fields| fields.is_empty()) {
                    break;
                }
                value = value
                    .get(part)
                    .unwrap_or_else(|| panic!("{path:?}: {span}"));
            }
        }
    }
    assert!(count > 30, "{count}");
}

#[test]
fn every_make_target_exists() {
    let makefile = read("Makefile");
    let regions = read("deploy/regions/Makefile");
    let target = Regex::new(r"(?m)(?:^|`)make ([a-z][a-z-]*)").unwrap();
    for (path, text) in manual() {
        for hit in target.captures_iter(&text) {
            let rule = format!("\n{}:", &hit[1]);
            let exists = makefile.contains(&rule) || regions.contains(&rule);
            assert!(exists, "{}: {}", path.display(), &hit[0]);
        }
    }
}

#[test]
fn every_alert_exists() {
    let rules = read("charts/zen-fabric/templates/monitoring/rules.yaml");
    let alert = Regex::new("ZenFabric[A-Z][A-Za-z]+").unwrap();
    for (path, text) in manual() {
        for hit in alert.find_iter(&text) {
            let rule = format!("alert: {}\n", hit.as_str());
            assert!(rules.contains(&rule), "{path:?}: {rule}");
        }
    }
}

/// Returns the text of these guides and of all reference pages in `docs/reference/`.
fn with_references(guides: &[&str]) -> String {
    let guides = guides.iter().map(|name| read(format!("docs/{name}.md")));
    let references = files("docs/reference", "md").into_iter().map(read);
    guides.chain(references).collect()
}

#[test]
fn troubleshooting_explains_every_reason() {
    let page = with_references(&["troubleshooting"]);
    let letter = Regex::new(r#"letter\([^;]*?"([A-Z][A-Za-z]+)""#).unwrap();
    let code = read("crates/mapping/decide/src/decide.rs");
    let letters = letter.captures_iter(&code).map(|hit| hit[1].to_owned());
    let conditions = ConditionType::ALL.map(ConditionType::as_str);
    let reasons = Reason::ALL.map(Reason::as_str);
    let conditions = conditions.into_iter().chain(reasons);
    let all: Vec<String> = letters.chain(conditions.map(str::to_owned)).collect();
    assert!(all.len() > 30, "{all:?}");
    for word in all {
        assert!(page.contains(&format!("`{word}`")), "{word}");
    }
}

#[test]
fn destinations_explains_every_reason() {
    let pages = with_references(&["destinations", "forward", "brokers"]);
    for reason in DestinationReason::ALL {
        let is_explained = pages.contains(&format!("`{}`", reason.as_str()));
        assert!(
            is_explained || reason == DestinationReason::AsExpected,
            "{reason:?}"
        );
    }
}

#[test]
fn memory_limits_add_up_and_fit_the_chart() {
    let page = read("docs/sizing.md");
    let section = page
        .split("\n### ")
        .find(|it| it.starts_with("The worst case\n"));
    let rows = section
        .unwrap()
        .lines()
        .filter(|line| line.starts_with('|'));
    let rows: Vec<Vec<&str>> = rows.skip(2).map(|row| row.split('|').collect()).collect();
    // `charts/defaults.rs` holds the chart to these limits.
    for (column, role, in_chart) in [(2, "gateway", 2_048), (3, "core", 1_024)] {
        let mib = |row: &Vec<&str>| {
            row[column]
                .replace(['*', ',', ' '], "")
                .parse()
                .unwrap_or(0)
        };
        let column: Vec<u64> = rows.iter().map(mib).collect();
        let [parts @ .., sum, limit] = column.as_slice() else {
            panic!("the table has no rows");
        };
        assert_eq!(parts.iter().sum::<u64>(), *sum, "{role}");
        assert!(sum < limit, "{role}");
        assert_eq!(*limit, in_chart, "{role}");
    }
}
