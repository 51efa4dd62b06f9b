//! Tests the first steps of a new user with `zen-fabric dev`: start it, send an event, see the Observation, and
//! find it again after a restart.

use bytes::Bytes;
use http::StatusCode;
use kube::ResourceExt as _;

use super::dev::{Dev, Sender, found};

const PUSH: &[u8] = br#"{"ref":"refs/heads/main","repository":{"full_name":"octo/hello"},"sender":{"login":"mona"},"head_commit":{"timestamp":"2026-11-23T10:00:00Z"}}"#;

#[tokio::test]
async fn a_signed_event_becomes_an_observation_and_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut dev = Dev::start(&data).await;
    let (url, secret) = dev.sample().await;
    let sender = Sender::new();

    let answer = sender
        .github(&url, &secret, "push", "one", Bytes::from_static(PUSH))
        .await
        .unwrap();
    assert_eq!(answer.status, StatusCode::ACCEPTED, "{answer:?}");
    let location = answer.headers["location"].to_str().unwrap().to_owned();

    let made = found("the Observation is there", async || {
        dev.observed().await.pop()
    })
    .await;
    let ready = sender.get(&format!("{}/readyz", dev.ready.admin)).await;
    assert_eq!(ready.status, StatusCode::OK);
    assert!(
        location.ends_with(&made.name_any()),
        "{location} names {}",
        made.name_any()
    );
    assert_eq!(made.spec.event_type, "github_push");
    assert_eq!(
        made.spec.resource.clone().unwrap().name.as_deref(),
        Some("octo/hello")
    );

    dev.terminate();
    let status = dev.ended().await;
    assert!(status.success(), "{status}: {}", dev.output());
    drop(dev);

    let dev = Dev::start(&data).await;
    let again = dev.observed().await;
    assert_eq!(again.len(), 1);
    assert_eq!(again[0].metadata.uid, made.metadata.uid);
    let (url, same) = dev.sample().await;
    assert_eq!(same, secret, "the secret survives");

    // The same delivery again is a replay, also after the restart: one event, one object.
    let replay = sender
        .github(&url, &secret, "push", "one", Bytes::from_static(PUSH))
        .await
        .unwrap();
    assert_eq!(replay.status, StatusCode::ACCEPTED);
    assert_eq!(replay.headers["idempotency-replayed"], "true");
    // An App's hook and a repository's send one id with different bodies: that is another event.
    let body = Bytes::from([PUSH, b" "].concat());
    let other = sender.github(&url, &secret, "push", "one", body).await;
    let other = other.unwrap();
    assert_eq!(other.status, StatusCode::ACCEPTED);
    assert!(!other.headers.contains_key("idempotency-replayed"));
    let counters = found("the status counts", async || {
        dev.ingestor()
            .await
            .status
            .and_then(|s| s.counters)
            .filter(|c| c.observed == 2)
    })
    .await;
    assert_eq!(counters.accepted, 2);
}

#[tokio::test]
#[ignore = "needs curl: make test-all"]
async fn it_prints_what_to_do_next() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let output = dev.output();
    for line in [
        "zen-fabric send",
        "curl",
        "x-hub-signature-256",
        "kubectl --kubeconfig",
    ] {
        assert!(
            output.to_lowercase().contains(line),
            "`{line}` is missing in:\n{output}"
        );
    }
    // The curl line is ready to paste: run it as it is.
    let curl = output
        .lines()
        .find(|line| line.trim_start().starts_with("curl"))
        .unwrap()
        .trim();
    let ran = std::process::Command::new("sh")
        .args(["-c", curl])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&ran.stdout);
    assert!(
        said.contains("accepted"),
        "`{curl}` said: {said} {}",
        String::from_utf8_lossy(&ran.stderr)
    );
}
