//! Renders the chart with several sets of values, and compares the result with golden files. `golden/` has each
//! template with the default values. A case, `cases/NAME.yaml`, has in `cases/NAME.diff` what its values change.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
};

use zen_fabric::testing::provided;

use super::{Charts, charts, objects::lines, root};

const SOURCE: &str = "# Source: zen-fabric/templates/";

fn folder(name: &str) -> PathBuf {
    root().join("tests/it/charts").join(name)
}

/// Asserts that `text` equals the content of a golden file. If `UPDATE_GOLDEN` is set, it writes `text` to the file
/// first.
pub(crate) fn compare(path: &Path, text: &str) {
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let golden = fs::read_to_string(path).unwrap_or_default();
    assert!(
        text == golden,
        "{} differs; UPDATE_GOLDEN=1 writes it anew. Rendered:\n{text}",
        path.display()
    );
}

/// Splits the YAML that Helm has rendered. Returns the part of each template of the chart, by the template's name.
fn by_template(text: &str) -> BTreeMap<String, String> {
    let mut found = BTreeMap::<String, String>::new();
    for document in text.split("---\n").filter(|text| !text.trim().is_empty()) {
        let (source, body) = document.split_once('\n').unwrap();
        let template = source.strip_prefix(SOURCE).unwrap().replace('/', "-");
        let all = found.entry(template).or_default();
        if !all.is_empty() {
            all.push_str("---\n");
        }
        all.push_str(body.trim_end());
        all.push('\n');
    }
    found
}

#[test]
#[ignore = "needs helm: make test-all"]
fn the_default_values_render_as_ever() {
    let charts = charts();
    let mut rendered = by_template(&charts.template(&[]).unwrap());
    // These are compared with their copies in deploy/.
    let copied = ["core-fence.yaml", "users.yaml"];
    rendered.retain(|name, _| !name.ends_with("rbac.yaml") && !copied.contains(&name.as_str()));
    for (name, text) in &rendered {
        compare(&folder("golden").join(name), text);
    }
    let files = fs::read_dir(folder("golden")).unwrap();
    let files: BTreeSet<String> = files
        .map(|file| file.unwrap().file_name().into_string().unwrap())
        .collect();
    assert_eq!(files, rendered.into_keys().collect());
}

/// Returns the name of the Kubernetes object to which a line of the golden file belongs.
fn object(line: &str) -> &str {
    line.split_once(" /").unwrap().0
}

/// Returns the paths of the Helm values files with which the tests render the chart.
fn cases() -> Vec<PathBuf> {
    let mut found: Vec<_> = fs::read_dir(folder("cases"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect();
    found.sort();
    found
}

/// Returns the Helm arguments that name the values files of a test case. If the first line of `case` is `# after
/// values-ha.yaml`, that file comes first.
fn values(charts: &Charts, case: &Path) -> Vec<String> {
    let text = fs::read_to_string(case).unwrap();
    let before = text.lines().next().unwrap().strip_prefix("# after ");
    before
        .map(|name| charts.chart().join(name))
        .into_iter()
        .chain([case.to_owned()])
        .map(|path| format!("--values={}", path.display()))
        .collect()
}

#[test]
#[ignore = "needs helm: make test-all"]
fn values_change_as_recorded() {
    let charts = charts();
    let usual = lines(&charts.template(&[]).unwrap());
    for case in cases() {
        let values = values(charts, &case);
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        let text = charts.template(&values).unwrap();
        assert_eq!(text, charts.template(&values).unwrap(), "{case:?} twice");
        let now = lines(&text);
        let named: BTreeSet<_> = now.iter().map(|line| object(line)).collect();
        let gone = usual.difference(&now).map(|line| match object(line) {
            // Of an object that is gone, its name says enough.
            name if !named.contains(name) => format!("- {name}\n"),
            _ => format!("- {line}\n"),
        });
        let new = now.difference(&usual).map(|line| format!("+ {line}\n"));
        let gone: BTreeSet<String> = gone.collect();
        let changes: String = gone.into_iter().chain(new).collect();
        compare(&case.with_extension("diff"), &changes);
    }
}

#[test]
#[ignore = "needs helm: make test-all"]
fn every_name_follows_the_chosen_one() {
    let charts = charts();
    let text = charts.template(&["--set=fullnameOverride=events"]).unwrap();
    for role in ["core", "gateway", "journal", "certify", "check", "peer-ca"] {
        assert!(text.contains(&format!("events-{role}")), "{role}");
        assert!(!text.contains(&format!("zen-fabric-{role}")), "{role}");
    }
}

#[test]
#[ignore = "needs helm: make test-all"]
fn openshift_chooses_the_groups_of_volumes() {
    let charts = charts();
    let usual = charts.template(&[]).unwrap();
    let there = charts.template(&["--api-versions=security.openshift.io/v1"]);
    assert!(usual.contains("fsGroup: 65532") && !there.unwrap().contains("fsGroup"));
    assert!(!usual.contains("runAsUser"));
}

#[test]
#[ignore = "needs helm: make test-all"]
fn monitoring_follows_the_cluster() {
    let charts = charts();
    let automatic = "--set=monitoring.podMonitor.enabled=auto,monitoring.rules.enabled=auto";
    let kinds = ["kind: PodMonitor", "kind: PrometheusRule"];
    let without = charts.template(&[automatic]).unwrap();
    let with = charts.template(&[automatic, "--api-versions=monitoring.coreos.com/v1"]);
    let with = with.unwrap();
    assert!(
        kinds
            .iter()
            .all(|kind| with.contains(kind) && !without.contains(kind))
    );
}

#[test]
#[ignore = "needs helm: make test-all"]
fn helm_4_renders_the_same() {
    let three = charts();
    let four = Charts::new(provided::find("helm4").unwrap());
    let ha = three.chart().join("values-ha.yaml");
    let ha = format!("--values={}", ha.display());
    let api = "--set=networkPolicy.apiServer={10.0.0.10/32}";
    for values in [&[][..], &[&ha, api]] {
        let [three, four] = [three, &four].map(|charts| lines(&charts.template(values).unwrap()));
        assert_eq!(three, four);
    }
}
