//! Tests the web UI in a browser, and replies with a browser and with Slack's Bolt. `tests/page/` has the scenarios.

use std::process::Command;

use base::testing::provided;

use crate::{
    common::{root, stdout_of},
    repository::{files, read},
};

/// Runs a scenario, which fails unless the page does what it expects.
pub(crate) fn run_in_browser(scenario: &str, argument: &str) {
    run_with("page", scenario, argument);
}

/// Runs a scenario with the packages of a folder in `tools/pins/`.
fn run_with(packages: &str, scenario: &str, argument: &str) {
    stdout_of(&mut node_command(packages, scenario, argument));
}

pub(crate) fn node_command(packages: &str, scenario: &str, argument: &str) -> Command {
    let mut node = Command::new("node");
    node.arg(root().join("tests/page").join(scenario))
        .arg(provided::find(packages).unwrap().join("node_modules"))
        .arg(argument);
    node
}

#[test]
#[ignore = "needs npm and chromium: make test-ignored"]
fn a_link_on_a_phone_leads_to_an_approval_in_two_taps() {
    run_in_browser("approval.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

fn run_with_kubectl(scenario: &str) {
    let kubectl = provided::find("kubectl").unwrap();
    let mut path = kubectl.parent().unwrap().as_os_str().to_owned();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap());
    let mut node = node_command("page", scenario, env!("CARGO_BIN_EXE_zen-fabric"));
    stdout_of(node.current_dir(root()).env("PATH", path));
}

#[test]
#[ignore = "needs npm and chromium: make test-long"]
fn a_security_team_sees_findings_and_proposals() {
    run_with_kubectl("findings.mjs");
}

#[test]
#[ignore = "needs npm and chromium: make test-long"]
fn the_first_steps_lead_to_problems_and_the_fleet() {
    run_with_kubectl("overview.mjs");
}

#[test]
#[ignore = "needs npm and chromium: make test-ignored"]
fn a_page_keeps_its_target_and_its_focus_and_says_when_it_is_stale() {
    run_in_browser("frame.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

#[test]
#[ignore = "needs npm and chromium: make test-long"]
fn every_view_fits_a_phone_a_laptop_and_a_large_screen() {
    run_with_kubectl("views.mjs");
}

#[test]
#[ignore = "needs npm and chromium: make test-long"]
fn a_team_finds_its_events_and_reads_what_became_of_them() {
    run_in_browser("events.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

#[test]
#[ignore = "needs npm and chromium: make test-ignored"]
fn a_reply_is_never_a_page_and_the_ui_says_what_the_sender_got() {
    run_in_browser("replies.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

#[test]
#[ignore = "needs npm and chromium: make test-long"]
fn the_buttons_change_what_they_say_and_only_once() {
    run_in_browser("changes.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

#[test]
#[ignore = "needs npm and chromium: make test-long"]
fn a_mapping_is_edited_and_tried() {
    run_in_browser("mapping.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

#[test]
#[ignore = "needs bolt: make test-ignored"]
fn a_bolt_app_answers_through_the_gateway_as_it_does_directly() {
    run_with("bolt", "bolt.mjs", env!("CARGO_BIN_EXE_zen-fabric"));
}

#[test]
fn sender_text_is_no_markup() {
    let mut scripts = files("crates/cli/console/src/web", "js");
    // Preact sets markup only for the property `dangerouslySetInnerHTML`.
    scripts.retain(|script| !script.ends_with("vendor/preact.js"));
    assert!(!scripts.is_empty());
    for script in scripts {
        for word in [
            "innerHTML",
            "dangerouslySetInnerHTML",
            "outerHTML",
            "insertAdjacentHTML",
            "document.write",
            "eval(",
        ] {
            assert!(!read(&script).contains(word), "{script:?} has {word}");
        }
    }
    let page = read("crates/cli/console/src/web/page.html");
    for word in [" style=", " onclick=", "<style", "javascript:"] {
        assert!(!page.contains(word), "page.html has {word}");
    }
}
