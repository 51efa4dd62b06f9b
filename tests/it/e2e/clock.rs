//! Tests `zen-fabric` on a machine whose clock is wrong.

use std::{path::Path, process::Command};

use serde_json::Value;

use super::{dev::Dev, process::Installation};
use crate::{
    command::Output,
    common::{assert_contains, stdout_of, web::Sender},
};

/// Compiles the library that changes the wall clock for one process; returns its path.
fn wrong_clock(dir: &Path) -> String {
    let library = dir.join("shift.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/clock/shift.c");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-o"]).arg(&library);
    stdout_of(cc.args([source, "-ldl"]));
    library.to_str().unwrap().to_owned()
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
    let answer = Sender::new().push(&url, &secret, "one", "{}").await;
    assert_eq!(answer.unwrap().status, 202);
    let metrics = gateway.ask("/metrics").await.text();
    assert_contains(&metrics, "zen_fabric_clock_offset_seconds 7");
}
