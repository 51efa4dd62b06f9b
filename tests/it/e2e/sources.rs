//! Tests the first steps of a new user with an Ingestor that watches objects.

use base::testing::provided;

use super::dev::Dev;
use crate::{
    common::{found, stdout_of},
    repository::read,
};

#[tokio::test]
#[ignore = "needs kubectl: make test-ignored"]
async fn the_commands_of_the_sample_show_a_source() {
    let kubectl = provided::find("kubectl").unwrap();
    let (dir, dev) = Dev::fresh(&[]).await;
    let sample = read("examples/cluster/config-changes.yaml");
    let run = |what: &str| {
        let mut lines = sample
            .lines()
            .map(|line| line.trim_start_matches(['#', ' ']));
        let line = lines.find(|line| line.starts_with("kubectl") && line.contains(what));
        let words = line.unwrap().split(' ').skip(1);
        let mut command = std::process::Command::new(&kubectl);
        command.env("KUBECONFIG", &dev.ready.kubeconfig);
        stdout_of(command.args(words).env("HOME", dir.path()));
    };
    run("apply -f");
    run("wait --for");
    run("create configmap");
    let made = found("it is observed", async || dev.observed().await.pop()).await;
    assert_eq!(made.spec.event_type, "config_changed");
    assert_eq!(made.spec.details["keys"], "color");
}
