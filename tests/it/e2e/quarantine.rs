//! Runs the commands of the tutorial `docs/quarantine.md`, and compares what they print with what it shows.

use std::{env, os::unix::fs::symlink, process::Command};

use base::testing::provided;
use cluster::samples;

use super::dev::Dev;
use crate::common::stdout_of;

/// Returns the content of all code blocks in this language.
fn blocks(page: &str, language: &str) -> String {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|it| it.strip_prefix(language)).collect()
}

#[tokio::test]
#[ignore = "needs kubectl: make test-ignored"]
async fn the_tutorial_leads_from_init_to_an_undone_quarantine() {
    let (home, dev) = Dev::fresh(&[]).await;
    let home = home.path();
    let kubectl = provided::find("kubectl").unwrap();
    symlink(kubectl, home.join("kubectl")).unwrap();
    symlink(env!("CARGO_BIN_EXE_zen-fabric"), home.join("zen-fabric")).unwrap();
    let path = format!("{}:{}", home.display(), env::var("PATH").unwrap());

    let page = samples::text("docs/quarantine.md");
    let kubeconfig = dev.ready.kubeconfig.to_str().unwrap();
    let script = blocks(&page, "sh").replace(".zen-fabric/dev/kubeconfig", kubeconfig);
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).current_dir(home);
    let printed = stdout_of(shell.env("HOME", home).env("PATH", path));

    assert!(!printed.contains("app=web,quarantine"), "{printed}");

    let shown = blocks(&page, "text").replace('…', " ");
    let mut rest = printed.as_str();
    for word in shown.split_whitespace() {
        let found = rest.split_once(word);
        (_, rest) = found.unwrap_or_else(|| panic!("{word} is missing in:\n{printed}"));
    }
}
