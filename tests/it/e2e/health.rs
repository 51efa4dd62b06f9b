//! Tests the commands with which an operator checks whether the gateways and cores are healthy, and whether a
//! gateway can be removed.

use std::fs;

use base::{
    Millis,
    time::{Clock as _, SystemClock},
};
use k8s_openapi::api::core::v1::Secret;
use peer::{PeerIdentity, Role, ca::Authority};
use rustix::process::Signal;
use serde_json::Value;

use super::{
    dev::Dev,
    process::{Installation, send_signal, wrong_clock},
};
use crate::{
    command::{Output, zen_fabric},
    common::{assert_contains, assert_matches, eventually, found, web::Sender},
};

#[tokio::test]
async fn check_notices_stopped_cores() {
    let (_dir, dev) = Dev::fresh(&["--replicas=3"]).await;
    let check = format!("check --metrics-url {}", dev.ready.admin);
    let lines = [
        "leads",
        "all 1024 buckets",
        "3 cores are active",
        "accepts events",
    ];
    eventually("the fleet is healthy", async || {
        let Output { code, out, err } = dev.run(&check, "").await;
        assert_eq!(err.lines().count(), 1, "{err}");
        assert_contains(&err, "note: each accepted event is on one volume");
        code == 0 && lines.iter().all(|line| out.contains(line))
    })
    .await;

    // A leader that is stopped renews nothing, though its Lease still names it.
    for child in dev.children() {
        send_signal(child.pid, Signal::STOP).unwrap();
    }
    let stopped = dev.run(&format!("{check} --timeout=2s"), "").await;
    stopped.prints(1, "FAIL");
    stopped.prints(1, "hasn't renewed its Lease for 5s");
}

#[tokio::test]
async fn check_fails_until_an_old_shared_certificate_is_renewed() {
    const THREE_DAYS: i64 = 3 * 86_400_000;
    let (_dir, dev) = Dev::fresh(&[]).await;
    let installation = Installation::new(&dev.ready.kubeconfig).await;
    let folder = installation.certificates("gateway");
    let (authority, _) = Authority::create(None).unwrap();
    let identity = PeerIdentity::new("zen-fabric", Role::Gateway, None).unwrap();
    let old = authority.sign_shared(&identity, Millis(SystemClock.now().0 - THREE_DAYS));
    authority.write(&folder, &old.unwrap()).unwrap();
    let mut gateway = installation.gateway("", &[]);
    let ready: Value = gateway.ready().await;
    let admin = ready["admin"].as_str().unwrap();
    let check = format!("check --timeout=1s --metrics-url {admin}");
    let overdue = dev.run(&check, "").await;
    overdue.prints(1, "should have been renewed 0.0 days ago");
    overdue.prints(1, "expires in 27.0 days");

    // What the chart's CronJob and the kubelet do.
    let renew = "certify ca -n demo --secret=ca --gateway-secret=shared";
    dev.run(renew, "").await.ok();
    let secret = dev.api::<Secret>().await.get("shared").await.unwrap();
    for (name, bytes) in secret.data.unwrap() {
        fs::write(folder.join(name), bytes.0).unwrap();
    }
    eventually("the new certificate passes", async || {
        let Output { code, out, .. } = dev.run(&check, "").await;
        code == 0 && out.contains("expires in 30.0 days")
    })
    .await;
}

#[tokio::test]
async fn wrong_clock_is_reported_and_corrected() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let (_, secret) = dev.sample().await;
    let installation = Installation::new(&dev.ready.kubeconfig).await;
    let library = wrong_clock(dir.path());
    let ahead = [("LD_PRELOAD", &*library), ("CHAOS_CLOCK_AHEAD", "7200")];
    let mut gateway = installation.gateway("", &ahead);
    let ready: Value = gateway.ready().await;
    assert_contains(&gateway.output(), "s ahead of the API server's");

    let admin = ready["admin"].as_str().unwrap();
    let check = format!("check --timeout=1s --metrics-url {admin}");
    let Output { code, out, .. } = dev.run(&check, "").await;
    assert_eq!(code, 1, "{out}");
    let says = |off| out.contains(&format!("its clock differs by +{off} s"));
    assert!((7_199..=7_201).any(says), "{out}");

    // The event is accepted at the time of the API server, which is this machine's.
    let url = gateway.sample_url().await;
    assert_eq!(send(&url, &secret, "one", 1).await, Some(202));
    let metrics = gateway.ask("/metrics").await.text();
    assert_contains(&metrics, "zen_fabric_clock_offset_seconds 7");
}

/// Sends a signed GitHub event with a body of `size` bytes to a gateway; returns the status of the answer.
async fn send(url: &str, secret: &str, id: &str, size: usize) -> Option<u16> {
    let body = format!("\"{}\"", "x".repeat(size));
    let sent = Sender::new().push(url, secret, id, &body).await;
    sent.ok().map(|answer| answer.status)
}

#[tokio::test]
async fn empty_gateway_retires() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let installation = Installation::new(&dev.ready.kubeconfig).await;
    let mut gateway = installation.gateway("", &[]);
    gateway.ready::<Value>().await;
    let expiry = "zen_fabric_peer_certificate_expires_timestamp_seconds 1";
    assert_contains(&gateway.ask("/metrics").await.text(), expiry);

    let retired = installation.run("retire --end").await;
    retired.prints(0, "the gateway can be removed");
    retired.prints(0, "blocks node drains");
    assert!(gateway.ended().await.success());
}

#[tokio::test]
async fn retirement_survives_restart() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let (_, secret) = dev.sample().await;
    let installation = Installation::new(&dev.ready.kubeconfig).await;
    // An event's copy for the history would count as waiting too, until it is written.
    let mut gateway = installation.gateway("--history-bytes=0", &[]);
    let url = gateway.sample_url().await;
    assert_eq!(send(&url, &secret, "one", 1).await, Some(202));

    let retired = installation.run("retire --timeout=500ms").await;
    retired.complains(1, "1 events still wait after 500ms");
    // Nothing more is accepted: the connection is refused, or the request is.
    assert_matches!(send(&url, &secret, "two", 1).await, None | Some(503));

    drop(gateway);
    gateway = installation.gateway("", &[]);
    let readiness = async || gateway.ask("/readyz").await.text();
    let is_retired = async || readiness().await.contains("waiting for gateway: retired");
    eventually("it says that it is retired", is_retired).await;
    let status = installation.run("status").await;
    status.prints(0, "not ready gateway: retired");
    status.prints(0, "1 events wait");

    installation.run("retire --undo").await.ok();
    assert!(gateway.ended().await.success());
    let again = installation.run("retire --undo").await;
    assert_contains(&again.out, "isn't retired");
    gateway = installation.gateway("", &[]);
    let url = gateway.sample_url().await;
    assert_eq!(send(&url, &secret, "three", 1).await, Some(202));
}

#[tokio::test]
async fn retirement_after_undo_holds() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let of_dev = format!("retire --data-dir {}/data", dir.path().display());
    let refused = zen_fabric(&of_dev).await;
    refused.complains(1, "only a `zen-fabric gateway` can be retired");

    let installation = Installation::new(&dev.ready.kubeconfig).await;
    // Longer than this test takes: balancers have to notice first.
    let flags = "--shutdown-delay=5m --drain-timeout=6m --grace-period=7m";
    let mut gateway = installation.gateway(flags, &[]);
    gateway.ready::<Value>().await;
    let (retire, undo) = ("retire --timeout=100ms", "retire --undo");
    let mark = installation.data("gateway").join("journal/retired");
    for (command, retired) in [(retire, true), (undo, false), (retire, true)] {
        let Output { code, out, err } = installation.run(command).await;
        assert_eq!(code, i32::from(retired), "{out}{err}");
        assert_eq!(mark.exists(), retired, "{command}");
        let why = "still accepts requests after 100ms";
        assert_eq!(err.contains(why), retired, "{err}");
    }
}

#[tokio::test]
async fn full_journal_is_not_ready() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let (_, secret) = dev.sample().await;
    let installation = Installation::new(&dev.ready.kubeconfig).await;
    let flags = "--max-body-bytes=16KiB --journal-segment-bytes=256KiB --journal-total-bytes=2MiB \
                 --journal-share-bytes=2MiB --journal-letter-bytes=64KiB";
    let mut gateway = installation.gateway(flags, &[]);
    let url = gateway.sample_url().await;
    let mut sent = 0;
    // On a busy machine, a request can also fail while there is still room.
    let readiness = found("it says that its journal is full", async || {
        while send(&url, &secret, &format!("id-{sent}"), 15_000).await == Some(202) {
            sent += 1;
            assert!(sent < 200, "2 MiB hold no 200 events of 15 kB");
        }

        let answer = gateway.ask("/readyz?verbose").await;
        (answer.status == 503).then(|| answer.text())
    })
    .await;
    assert_contains(&readiness, "[-]journal failed: it is full");
    assert_contains(&readiness, "[+]gateway ok");
    let metrics = gateway.ask("/metrics").await.text();
    assert_contains(&metrics, "zen_fabric_ready{gate=\"journal\"} 0");
    assert_contains(&metrics, "zen_fabric_ready{gate=\"gateway\"} 1");
}

#[tokio::test]
async fn without_the_api_server_the_history_says_that_the_gateway_is_starting() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let installation = Installation::new(&dev.ready.kubeconfig).await;
    drop(dev);
    let _gateway = installation.gateway("--history-bytes=64MiB", &[]);
    eventually("it says why it has no history", async || {
        let list = installation.run("history list --ingestor shop/hook").await;
        assert!(!list.err.contains("there is no Ingestor"), "{}", list.err);
        list.err.contains("hasn't read the Ingestors yet")
    })
    .await;
}
