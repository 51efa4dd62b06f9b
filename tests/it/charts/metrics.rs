//! Checks that all metrics exist which the alerts, the dashboard and the documentation name.

use std::collections::BTreeSet;

use crate::repository::{files, read};

/// Returns the names of metrics in a text, without their prefix `zen_fabric_` and the suffixes of histograms.
fn metrics(text: &str) -> BTreeSet<&str> {
    text.split("zen_fabric_").skip(1).map(name).collect()
}

/// Returns the name of a Prometheus metric at the beginning of a text.
fn name(text: &str) -> &str {
    let end = text.find(|c: char| !c.is_ascii_lowercase() && c != '_');
    let name = &text[..end.unwrap_or(text.len())];
    name.strip_suffix("_bucket").unwrap_or(name)
}

/// Returns the metrics in the first column of the table in `docs/monitoring.md`, which omits their common prefix.
fn listed(text: &str) -> BTreeSet<&str> {
    let table = text.split("\n| metric | what it says |\n").nth(1).unwrap();
    let rows = table.lines().take_while(|line| line.starts_with('|'));
    let cells = rows.filter_map(|row| row.split('|').nth(1));
    let names = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    names.filter(|name| !name.contains('…')).map(name).collect()
}

#[test]
fn every_metric_exists() {
    let sources = [files("crates", "rs"), files("src", "rs")];
    let code: String = sources.iter().flatten().map(read).collect();
    let others = [
        "README.md",
        "CHANGELOG.md",
        "charts/zen-fabric/values.yaml",
        "charts/zen-fabric/templates/monitoring/rules.yaml",
        "charts/zen-fabric/files/dashboard.json",
        "deploy/regions/worse.promql",
    ];
    let mut count = 0;
    for file in [files("docs", "md"), others.map(Into::into).to_vec()].concat() {
        let text = read(&file);
        let mut names = metrics(&text);
        if file.ends_with("docs/monitoring.md") {
            let listed = listed(&text);
            assert!(listed.len() > 20, "{listed:?}");
            names.extend(listed);
        }
        // install.md lets users give this name to a query.
        names.remove("due_events");
        count += names.len();
        for name in names {
            assert!(code.contains(&format!("\"{name}\"")), "{file:?}: {name}");
        }
    }
    assert!(count > 50, "{count}");
}
