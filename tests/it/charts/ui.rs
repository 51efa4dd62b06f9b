//! Tests what the chart renders for the hosted console, and which of its values it refuses.

mod rights;
mod world;

use serde_json::{Value, json};

use super::{
    charts,
    golden::values_files,
    objects::{find, gateways, objects},
    render,
    reused_values::chart_with_old_defaults,
    values_flag,
};
use crate::common::assert_contains;

/// Returns Helm's flag for values that host the console, with the groups `oncall` and `support`.
pub(super) fn hosted() -> String {
    values_flag(&values_files(&["ui"]))
}

#[track_caller]
fn assert_refused(values: &str, part: &str) {
    let message = charts().template(&[&hosted(), values]).expect_err(values);
    // Helm 3 and 4 write a path with dots or with slashes.
    assert_contains(&message.replace('/', "."), part);
}

fn pod_template(values: &[&str]) -> Value {
    let text = render(&[&[hosted().as_str()], values].concat());
    find(&text, "Deployment", "zen-fabric-ui").unwrap()["spec"]["template"].take()
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_console_is_off_by_default() {
    let text = render(&[]);
    let components = objects(&text)
        .into_iter()
        .map(|mut object| object["metadata"]["labels"]["app.kubernetes.io/component"].take());
    assert!(!Vec::from_iter(components).contains(&json!("ui")));
    assert!(!text.contains("--ui-url"));
}

/// A rule whose `resourceNames` are empty allows every name, also `system:masters`.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_chart_refuses_a_console_without_groups() {
    let login = "ui.login.issuer=i,ui.login.audience=a,ui.login.keysUrl=https://login.example.com";
    let values = format!("--set=teams.enabled=true,ui.enabled=true,ui.url=https://a.test,{login}");
    for groups in ["--set-json=ui.groups={}", "--set=ui.groups=null"] {
        let message = charts().template(&[&values, groups]).unwrap_err();
        assert_contains(&message, "ui.groups is needed");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn each_mistake_in_the_consoles_values_is_named() {
    for (values, part) in [
        (
            "teams.enabled=false",
            "teams.enabled is needed with ui.enabled",
        ),
        ("ui.url=", "ui.url is needed"),
        ("ui.url=https://example.com/zen", ".ui.url"),
        ("ui.url=http://zen.example.com", ".ui.url"),
        (
            "gateway.publicUrl=https://zen.example.com/in",
            "a host of its own",
        ),
        ("ui.login.audience=", "ui.login.audience is needed"),
        (
            "ui.login.keysUrl=http://login.example.com",
            ".ui.login.keysUrl",
        ),
        ("ui.groups.idle.claims=null", "ui.groups.idle"),
        ("ui.groups.system:masters.claims={a}", "system:masters"),
        ("ui.groups.support.people={*}", ".ui.groups.support.people"),
        (
            "ui.networkPolicy.from=null",
            "ui.networkPolicy.from is needed",
        ),
        (
            "ui.networkPolicy.keys=null",
            "ui.networkPolicy.keys is needed",
        ),
        (
            "networkPolicy.apiServer=null",
            "networkPolicy.apiServer is needed with ui.networkPolicy",
        ),
    ] {
        assert_refused(&format!("--set={values}"), part);
    }
    assert_refused(r#"--set-json=ui.networkPolicy.keys=[{"to":[]}]"#, "ports");
    let reused = chart_with_old_defaults().template(&[&hosted()]);
    assert_contains(&reused.unwrap_err(), "--reset-then-reuse-values");
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_consoles_pod_mounts_no_secret_and_is_replaced_when_its_settings_change() {
    let before = pod_template(&[]);
    for volume in before["spec"]["volumes"].as_array().unwrap() {
        assert!(volume["configMap"].is_object(), "{volume}");
    }
    assert!(!before.to_string().to_lowercase().contains("secret"));
    let after = pod_template(&["--set=ui.groups.oncall.claims={operators}"]);
    assert_ne!(before["metadata"], after["metadata"]);
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn gateways_get_the_consoles_url_also_if_it_is_hosted_otherwise() {
    let text = render(&["--set=ui.url=https://zen.example.com"]);
    let pod = gateways(&text)["template"].to_string();
    assert_contains(&pod, "--ui-url=https://zen.example.com");
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_consoles_groups_can_view_without_aggregated_roles() {
    let text = render(&[&hosted(), "--set=aggregateClusterRoles=false"]);
    assert!(find(&text, "ClusterRole", "zen-fabric-view").is_some());
    assert!(!text.contains("aggregate-to-"));
}
