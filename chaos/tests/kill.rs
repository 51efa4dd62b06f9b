//! Runs short chaos scenarios as tests: cores and gateways are killed or replaced, as real processes with a real kube-apiserver.
//!
//! A test checks what must hold anywhere. How fast a takeover is depends on the machine, and `make chaos` measures it.

#![expect(
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails where something is missing"
)]

use chaos::scenario::{ALL, Options};
use harness::{process::binary_of_tests, program::install_crypto};

/// Lets one scenario run at a time. Several fleets of debug builds overload two CPUs, and then refuse requests.
static ALONE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

async fn run(name: &str) {
    let _alone = ALONE.lock().await;
    install_crypto();
    let scratch = tempfile::tempdir().expect("a temporary folder");
    let binary = binary_of_tests().unwrap_or_else(|error| panic!("{}", error.chain()));
    let options = Options {
        dynamic_binary: binary.clone(),
        binary,
        older: None,
        scratch: scratch.path().to_owned(),
        short: true,
        too_strong: false,
    };
    let scenario = ALL.iter().find(|scenario| scenario.name == name);
    let figures = (scenario.expect("the scenario").run)(&options).await;
    let figures = figures.unwrap_or_else(|error| panic!("{}", error.chain()));
    for checked in &figures.checks {
        assert!(checked.holds(), "{checked:#?}");
    }
    let looked_at: usize = figures.checks.iter().map(|checked| checked.cases).sum();
    assert!(looked_at > 100, "the checks saw events: {looked_at}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-long"]
async fn killed_cores_are_replaced() {
    run("kill").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-long"]
async fn killed_gateway_loses_nothing() {
    run("crash").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-long"]
async fn forwarded_events_survive_kills() {
    run("forward").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-long"]
async fn confirmed_events_survive_lost_volumes() {
    run("lost-volume").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-long"]
async fn ordered_events_keep_their_order_through_kills() {
    run("order").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver, SeaweedFS and unshare: make test-long"]
async fn a_rollout_keeps_the_order_and_repeats_no_notification() {
    run("rollout").await;
}
