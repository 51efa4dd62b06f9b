//! Tests the first steps of a new user with `zen-fabric dev`: start it, send an event, see the Observation, and
//! find it again after a restart.

use std::process::Command;

use http::StatusCode;
use kube::ResourceExt as _;

use super::dev::Dev;
use crate::common::{assert_contains, found, stdout_of, web::Sender};

const PUSH: &str = r#"{"ref":"refs/heads/main","repository":{"full_name":"octo/hello"},"sender":{"login":"mona"},"head_commit":{"timestamp":"2026-11-23T10:00:00Z"}}"#;

#[tokio::test]
async fn observation_survives_restart() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut dev = Dev::start_with(&data, &["--replicas=3"]).await;
    let (_, secret) = dev.sample().await;

    let answer = dev.push("one", PUSH).await;
    assert_eq!(answer.status, StatusCode::ACCEPTED, "{answer:?}");
    let location = answer.header("location").unwrap();

    let made = found("it is observed", async || dev.observed().await.pop()).await;
    let readyz = format!("{}/readyz", dev.ready.admin);
    assert_eq!(Sender::new().get(&readyz).await.unwrap().status, 200);
    assert!(location.ends_with(&made.name_any()), "{location}");
    assert_eq!(made.spec.event_type, "github_push");
    let resource = made.spec.resource.unwrap();
    assert_eq!(resource.name.as_deref(), Some("octo/hello"));

    dev.stop().await;
    drop(dev);

    let dev = Dev::start_with(&data, &["--replicas=3"]).await;
    let again = dev.observed().await;
    assert_eq!(again.len(), 1);
    assert_eq!(again[0].metadata.uid, made.metadata.uid);
    let (_, same) = dev.sample().await;
    assert_eq!(same, secret, "the secret survives");

    // The same delivery again is a replay, also after the restart: one event, one object.
    let replay = dev.push("one", PUSH).await;
    assert_eq!(replay.status, StatusCode::ACCEPTED);
    assert!(replay.is_replay());
    // An App's hook and a repository's send one id with different bodies: that is another event.
    let other = dev.push("one", &format!("{PUSH} ")).await;
    assert_eq!(other.status, StatusCode::ACCEPTED);
    assert!(!other.is_replay());
    let counters = found("the status counts", async || {
        let counters = dev.ingestor().await.status?.counters;
        counters.filter(|counters| counters.observed == 2)
    })
    .await;
    assert_eq!(counters.accepted, 2);
}

#[tokio::test]
async fn proxy_of_the_environment_stops_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let silent_proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent_proxy.local_addr().unwrap());
    let dev = Dev::start_as(&dir.path().join("data"), |command| {
        command
            .arg("--replicas=3")
            .env("HTTPS_PROXY", url)
            .env("NO_PROXY", "a.test")
    })
    .await;
    assert_eq!(dev.push("one", PUSH).await.status, StatusCode::ACCEPTED);
    found("it is observed", async || dev.observed().await.pop()).await;
}

#[tokio::test]
async fn it_prints_what_to_do_next() {
    let (_dir, dev) = Dev::fresh(&["--replicas=3"]).await;
    dev.until_printed("Ctrl-C").await;
    let output = dev.output();
    for line in ["zen-fabric listen", "kubectl --kubeconfig"] {
        assert_contains(&output, line);
    }
    // The line that sends an event is ready to paste: run it as it is.
    let send = output
        .lines()
        .find(|line| line.contains("zen-fabric send"))
        .unwrap();
    let answer = stdout_of(Command::new("sh").args(["-c", send]));
    assert_contains(&answer, "202");
}

#[tokio::test]
async fn its_new_folders_are_hidden_from_git() {
    let home = tempfile::tempdir().unwrap();
    let (data, journal) = (home.path().join("data"), home.path().join("journal"));
    let flag = format!("--journal-dir={}", journal.display());
    let dev = Dev::start_with(&data, &[&flag]).await;
    assert_eq!(dev.push("one", PUSH).await.status, StatusCode::ACCEPTED);
    for folder in [data, journal] {
        let rules = std::fs::read_to_string(folder.join(".gitignore"));
        assert_eq!(rules.unwrap(), "*\n");
    }
}
