//! Tests `zen-fabric` on a machine whose clock is wrong.

use std::{path::Path, process};

use bytes::Bytes;
use http::StatusCode;
use serde::Deserialize;

use super::{
    dev::{Dev, Sender},
    process::{Part, certify},
};
use crate::command::zen_fabric;

/// Content of the ready file, the JSON file that a gateway writes once it is ready.
#[derive(Debug, Deserialize)]
struct Ready {
    gateway: String,
    admin: String,
}

/// Compiles the library that changes the wall clock for one process; returns its path.
fn wrong_clock(dir: &Path) -> String {
    let library = dir.join("shift.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/clock/shift.c");
    let done = process::Command::new("cc")
        .args(["-shared", "-fPIC", "-o"])
        .arg(&library)
        .args([source, "-ldl"])
        .output()
        .expect("a C compiler is needed");
    assert!(done.status.success(), "{done:?}");
    library.to_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_machine_with_a_wrong_clock_is_told_and_changes_nothing() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let (_, secret) = dev.sample().await;
    certify(dir.path()).await;
    let kubeconfig = dev.ready.kubeconfig.to_str().unwrap();
    let library = wrong_clock(dir.path());
    let ahead = [("LD_PRELOAD", &*library), ("CHAOS_CLOCK_AHEAD", "7200")];
    let pki = dir.path().join("gateway");
    let mut gateway = Part::spawn_in(
        "gateway",
        &dir.path().join("journal"),
        &dev.ready.kubeconfig,
        &pki,
        &["--gateway-port=0", "--journal-port=0"],
        &ahead,
    );
    let ready: Ready = gateway.ready().await;
    let log = gateway.output();
    assert!(log.contains("s ahead of the API server's"), "{log}");

    let check = [
        "check",
        "--kubeconfig",
        kubeconfig,
        "--timeout=1s",
        "--metrics-url",
    ];
    let check = [&check[..], &[&*ready.admin]].concat();
    let (code, told, _) = zen_fabric(&check, &[], "").await;
    assert_eq!(code, 1, "{told}");
    let off = ["+7199 s", "+7200 s", "+7201 s"];
    assert!(
        off.iter()
            .any(|off| told.contains(&format!("its clock differs by {off}"))),
        "{told}"
    );

    // The event is accepted at the time of the API server, which is this machine's.
    let sender = Sender::new();
    let url = format!("{}/hooks/demo/github", ready.gateway);
    let body = Bytes::from_static(b"{}");
    let answer = sender.github(&url, &secret, "push", "one", body).await;
    assert_eq!(answer.unwrap().status, StatusCode::ACCEPTED);
    let tallies = sender.get(&format!("{}/metrics", ready.admin)).await;
    let tallies = String::from_utf8(tallies.body.to_vec()).unwrap();
    assert!(
        tallies.contains("zen_fabric_clock_offset_seconds 7"),
        "{tallies}"
    );
}
