//! Tests the commands with which an operator checks whether the gateways and cores are healthy, and whether a
//! gateway can be removed.

use bytes::Bytes;
use http::StatusCode;
use rustix::process::{Signal, kill_process};
use serde::Deserialize;

use super::{
    dev::{Dev, Sender, found},
    process::{Part, certify},
};
use crate::command::zen_fabric;

#[tokio::test]
async fn check_tells_a_healthy_fleet_from_one_without_cores() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let kubeconfig = dev.ready.kubeconfig.to_str().unwrap().to_owned();
    let admin = dev.ready.admin.clone();
    let check = [
        "check",
        "--kubeconfig",
        &kubeconfig,
        "--metrics-url",
        &admin,
    ];
    found("the fleet is healthy", async || {
        let (code, told, errors) = zen_fabric(&check, &[], "").await;
        assert_eq!(errors, "");
        let all = [
            "leads",
            "all 1024 buckets",
            "3 cores are active",
            "accepts events",
        ];
        (code == 0 && all.iter().all(|line| told.contains(line))).then_some(())
    })
    .await;

    // A leader that is stopped renews nothing, though its Lease still names it.
    for child in dev.children() {
        let pid = rustix::process::Pid::from_raw(i32::try_from(child.pid).unwrap()).unwrap();
        kill_process(pid, Signal::STOP).unwrap();
    }
    let (code, told, _) = zen_fabric(&[&check[..], &["--timeout=2s"]].concat(), &[], "").await;
    assert_eq!(code, 1, "{told}");
    assert!(
        told.contains("WRONG") && told.contains("hasn't renewed its Lease for 5s"),
        "{told}"
    );
}

/// Content of the ready file, the JSON file that a gateway writes once it is ready.
#[derive(Debug, Deserialize)]
struct Ready {
    gateway: String,
}

/// Sends a signed GitHub event with a body of `size` bytes to a gateway; returns the status of the answer.
async fn send(url: &str, secret: &str, id: &str, size: usize) -> Option<StatusCode> {
    let body = Bytes::from(format!("\"{}\"", "x".repeat(size)));
    let sent = Sender::new().github(url, secret, "push", id, body).await;
    sent.ok().map(|answer| answer.status)
}

#[tokio::test]
async fn a_gateway_retires_when_nothing_waits_in_it() {
    let (dir, dev) = Dev::fresh(&[]).await;
    certify(dir.path()).await;
    let (kubeconfig, pki) = (&dev.ready.kubeconfig, dir.path().join("gateway"));
    let data = dir.path().join("empty");
    let mut gateway = Part::gateway(&data, kubeconfig, &pki, &[]);
    gateway.ready::<Ready>().await;
    let metrics = gateway.ask("/metrics").await.body;
    let metrics = String::from_utf8(metrics.to_vec()).unwrap();
    assert!(
        metrics.contains("zen_fabric_peer_certificate_expires_timestamp_seconds 1"),
        "{metrics}"
    );
    let retire = ["retire", "--end", "--data-dir", data.to_str().unwrap()];
    let (code, told, errors) = zen_fabric(&retire, &[], "").await;
    assert_eq!(code, 0, "{told}{errors}");
    assert!(told.contains("the gateway can be removed"), "{told}");
    let status = found("it ends", async || gateway.child.try_wait().unwrap()).await;
    assert!(status.success(), "{status}");
}

#[tokio::test]
async fn a_retired_gateway_stays_so_when_it_is_started_again_until_that_is_taken_back() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let (_, secret) = dev.sample().await;
    certify(dir.path()).await;
    let (kubeconfig, pki) = (&dev.ready.kubeconfig, dir.path().join("gateway"));
    let data = dir.path().join("retiring");
    let start = || Part::gateway(&data, kubeconfig, &pki, &[]);
    let mut gateway = start();
    let url = |ready: Ready| format!("{}/hooks/demo/github", ready.gateway);
    let endpoint = url(gateway.ready().await);
    let accepted = Some(StatusCode::ACCEPTED);
    assert_eq!(send(&endpoint, &secret, "one", 1).await, accepted);
    let of = data.to_str().unwrap();
    let retire = ["retire", "--data-dir", of, "--timeout=500ms"];
    let (code, told, errors) = zen_fabric(&retire, &[], "").await;
    assert_eq!(code, 1, "{told}{errors}");
    assert!(
        errors.contains("1 events still wait after 500ms"),
        "{errors}"
    );
    // Nothing more is accepted: the connection is refused, or the request is.
    let refused = [None, Some(StatusCode::SERVICE_UNAVAILABLE)];
    assert!(refused.contains(&send(&endpoint, &secret, "two", 1).await));

    drop(gateway);
    gateway = start();
    found("it says that it is retired", async || {
        let answer = gateway.ask("/readyz").await;
        let text = String::from_utf8(answer.body.to_vec()).unwrap();
        text.contains("waiting for gateway: retired").then_some(())
    })
    .await;
    let (code, told, errors) = zen_fabric(&["status", "--data-dir", of], &[], "").await;
    assert_eq!(code, 0, "{told}{errors}");
    assert!(
        told.contains("not ready gateway: retired") && told.contains("1 events wait"),
        "{told}"
    );

    let undo = ["retire", "--undo", "--data-dir", of];
    let (code, told, errors) = zen_fabric(&undo, &[], "").await;
    assert_eq!(code, 0, "{told}{errors}");
    let status = found("it ends", async || gateway.child.try_wait().unwrap()).await;
    assert!(status.success(), "{status}:\n{}", gateway.output());
    let (_, told, errors) = zen_fabric(&undo, &[], "").await;
    assert!(told.contains("isn't retired"), "{told}{errors}");
    gateway = start();
    let endpoint = url(gateway.ready().await);
    assert_eq!(send(&endpoint, &secret, "three", 1).await, accepted);
}

#[tokio::test]
async fn a_gateway_that_retires_again_before_it_has_ended_stays_retired() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let of_dev = dir.path().join("data");
    let (code, _, errors) =
        zen_fabric(&["retire", "--data-dir", of_dev.to_str().unwrap()], &[], "").await;
    assert_eq!(code, 1);
    assert!(
        errors.contains("only a `zen-fabric gateway` can be retired"),
        "{errors}"
    );

    certify(dir.path()).await;
    let (kubeconfig, pki) = (&dev.ready.kubeconfig, dir.path().join("gateway"));
    let data = dir.path().join("undecided");
    // Longer than this test takes: balancers have to notice first.
    let flags = [
        "--shutdown-delay=5m",
        "--drain-timeout=6m",
        "--grace-period=7m",
    ];
    let mut gateway = Part::gateway(&data, kubeconfig, &pki, &flags);
    gateway.ready::<Ready>().await;
    let of = data.to_str().unwrap();
    let retire = ["retire", "--data-dir", of, "--timeout=100ms"];
    let undo = ["retire", "--data-dir", of, "--undo"];
    let mark = data.join("journal/retired");
    for (command, retired) in [(&retire[..], true), (&undo, false), (&retire, true)] {
        let (code, told, errors) = zen_fabric(command, &[], "").await;
        assert_eq!(code, i32::from(retired), "{told}{errors}");
        assert_eq!(mark.exists(), retired, "{command:?}");
        let why = "still accepts requests after 100ms";
        assert_eq!(errors.contains(why), retired, "{errors}");
    }
}

#[tokio::test]
async fn a_gateway_whose_journal_is_full_is_not_ready() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let (_, secret) = dev.sample().await;
    certify(dir.path()).await;
    let data = dir.path().join("full");
    let flags = [
        "--max-body-bytes=16KiB",
        "--journal-segment-bytes=256KiB",
        "--journal-total-bytes=2MiB",
        "--journal-share-bytes=2MiB",
        "--journal-letter-bytes=64KiB",
    ];
    let pki = dir.path().join("gateway");
    let mut gateway = Part::gateway(&data, &dev.ready.kubeconfig, &pki, &flags);
    let ready: Ready = gateway.ready().await;
    let endpoint = format!("{}/hooks/demo/github", ready.gateway);
    let mut sent = 0;
    while send(&endpoint, &secret, &format!("id-{sent}"), 15_000).await
        == Some(StatusCode::ACCEPTED)
    {
        sent += 1;
        assert!(sent < 200, "2 MiB hold no 200 events of 15 kB");
    }
    let told = found("it says that its journal is full", async || {
        let answer = gateway.ask("/readyz?verbose").await;
        let text = String::from_utf8(answer.body.to_vec()).unwrap();
        (answer.status == StatusCode::SERVICE_UNAVAILABLE).then_some(text)
    })
    .await;
    assert!(told.contains("[-]journal failed: it is full"), "{told}");
    assert!(told.contains("[+]gateway ok"), "{told}");
    let metrics = gateway.ask("/metrics").await.body;
    let metrics = String::from_utf8(metrics.to_vec()).unwrap();
    for line in ["{gate=\"journal\"} 0", "{gate=\"gateway\"} 1"] {
        let line = format!("zen_fabric_ready{line}");
        assert!(metrics.contains(&line), "{line}:\n{metrics}");
    }
}
