//! Renders the chart with several sets of values, and compares the result with golden files. `golden/` has each
//! template with the default values. A case, `cases/NAME.yaml`, has in `cases/NAME.diff` what its values change.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use base::testing::provided;

use super::{
    Charts, charts,
    objects::{lines, objects},
    render, render_files,
    store::{AUTOSCALING, STORE},
};
use crate::{
    common::root,
    repository::{assert_golden, files, read},
};

const SOURCE: &str = "# Source: zen-fabric/templates/";
const CASES: &str = "tests/it/charts/cases";

/// Splits the YAML that Helm has rendered. Returns the part of each template of the chart, by the template's name.
fn by_template(text: &str) -> BTreeMap<String, String> {
    let mut templates = BTreeMap::<String, String>::new();
    for document in text.split("---\n").filter(|text| !text.trim().is_empty()) {
        let (source, body) = document.split_once('\n').unwrap();
        let template = source.strip_prefix(SOURCE).unwrap().replace('/', "-");
        let all = templates.entry(template).or_default();
        if !all.is_empty() {
            all.push_str("---\n");
        }
        all.push_str(body.trim_end());
        all.push('\n');
    }
    templates
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_default_values_render_as_ever() {
    let mut rendered = by_template(&render(&[]));
    // These are compared with their copies in deploy/.
    let copied = ["core-fence.yaml", "users.yaml"];
    rendered.retain(|name, _| !name.ends_with("rbac.yaml") && !copied.contains(&name.as_str()));
    let folder = PathBuf::from("tests/it/charts/golden");
    for (name, text) in &rendered {
        assert_golden(folder.join(name), text);
    }
    assert_eq!(
        files(folder, "yaml").len(),
        rendered.len(),
        "a file is left over"
    );
}

/// Returns the name of the Kubernetes object to which a line of the golden file belongs.
fn object(line: &str) -> &str {
    line.split_once(" /").unwrap().0
}

/// Returns the files with the values of these cases. If a case begins with `# after values-ha.yaml`, the files of the
/// chart that this line names come before all cases.
pub(super) fn values_files(cases: &[&str]) -> Vec<PathBuf> {
    let file = |case| root().join(format!("{CASES}/{case}.yaml"));
    let files: Vec<PathBuf> = cases.iter().map(file).collect();
    let base = files.iter().map(read).find_map(|text| {
        let names = text.lines().next()?.strip_prefix("# after ")?.split(' ');
        let paths = names.map(|name| charts().chart().join(name));
        Some(Vec::from_iter(paths))
    });
    base.into_iter().flatten().chain(files).collect()
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn values_change_as_recorded() {
    let default = lines(&render(&[]));
    for case in files(CASES, "yaml") {
        let values = values_files(&[case.file_stem().unwrap().to_str().unwrap()]);
        let text = render_files(&values);
        assert_eq!(text, render_files(&values), "{case:?} twice");
        let now = lines(&text);
        let named: BTreeSet<_> = now.iter().map(|line| object(line)).collect();
        let gone = default.difference(&now).map(|line| match object(line) {
            // Of an object that is gone, its name says enough.
            name if !named.contains(name) => format!("- {name}\n"),
            _ => format!("- {line}\n"),
        });
        let new = now.difference(&default).map(|line| format!("+ {line}\n"));
        let gone: BTreeSet<String> = gone.collect();
        let changes: String = gone.into_iter().chain(new).collect();
        assert_golden(case.with_extension("diff"), &changes);
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn every_name_follows_the_chosen_one() {
    let text = render(&["--set=fullnameOverride=events"]);
    for role in ["core", "gateway", "journal", "certify", "check", "peer-ca"] {
        assert!(text.contains(&format!("events-{role}")), "{role}");
        assert!(!text.contains(&format!("zen-fabric-{role}")), "{role}");
    }
}

/// CoreDNS keeps an answer for 30 s. One from before the gateways' start keeps their ring apart for as long.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn helm_test_outwaits_a_cached_answer_of_dns() {
    let objects = objects(&render(&[STORE]));
    let pod = objects.iter().find(|it| it["kind"] == "Pod").unwrap();
    let arguments = pod["spec"]["containers"][0]["args"].as_array().unwrap();
    let minutes = arguments.iter().find_map(|it| {
        let time = it.as_str()?.strip_prefix("--timeout=")?;
        time.strip_suffix('m')?.parse::<u8>().ok()
    });
    // Helm itself gives up after five minutes.
    assert!(matches!(minutes, Some(1..5)), "{arguments:?}");
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn openshift_chooses_the_groups_of_volumes() {
    let default = render(&[]);
    let openshift = render(&["--api-versions=security.openshift.io/v1"]);
    assert!(default.contains("fsGroup: 65532") && !openshift.contains("fsGroup"));
    assert!(!default.contains("runAsUser"));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn monitoring_follows_the_cluster() {
    let without = render(&[STORE]);
    let with = render(&[STORE, "--api-versions=monitoring.coreos.com/v1"]);
    for kind in [
        "kind: PodMonitor",
        "kind: PrometheusRule",
        "zen-fabric-dashboard",
    ] {
        assert!(with.contains(kind) && !without.contains(kind), "{kind}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn helm_4_renders_the_same() {
    let three = charts();
    let four = Charts::new(provided::find("helm4").unwrap());
    let ha = three.chart().join("values-ha.yaml");
    let ha = format!("--values={}", ha.display());
    let api = "--set=networkPolicy.apiServer={10.0.0.10/32}";
    for values in [&[][..], &[&ha, api], &[STORE, AUTOSCALING], &[STORE, api]] {
        let [three, four] = [three, &four].map(|charts| lines(&charts.template(values).unwrap()));
        assert_eq!(three, four);
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn without_a_number_of_gateways_teams_find_them_and_a_budget_guards_them() {
    let text = render(&[
        "--set=gateway.replicas=null,core.replicas=1,teams.enabled=true",
        "--set=teams.subjects[0].kind=Group,teams.subjects[0].name=developers",
    ]);
    for expected in [
        "kind: PodDisruptionBudget",
        "gateway-0:8087",
        "gateway-8:8087",
    ] {
        assert!(text.contains(expected), "{expected}");
    }
}
