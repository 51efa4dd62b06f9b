//! Tests several cores: others take over the work of a killed one until it returns, an operator drains one, and the
//! command line shows their state.

use std::{collections::BTreeSet, time::Duration};

use api::Observation;
use http::StatusCode;
use kube::ResourceExt as _;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::{
    dev::{Child, Dev},
    process::{is_running, send_signal},
};
use crate::{
    command::{Output, zen_fabric},
    common::{assert_contains, eventually, found, until, web::Sender},
};

/// Number of events that the test sends before, during and after the kill of a core.
const EVENTS: u64 = 150;

pub(super) fn kill(pid: u32) {
    send_signal(pid, Signal::KILL).unwrap();
}

async fn run(dir: &TempDir, line: &str) -> Output {
    zen_fabric(&format!("{line} --data-dir {}/data", dir.path().display())).await
}

async fn status(dir: &TempDir) -> Value {
    serde_json::from_str(&run(dir, "status -o json").await.quiet()).unwrap()
}

/// Returns the number of buckets that a Pod owns, by the printed status of the cores.
fn buckets(status: &Value, pod: &str) -> u64 {
    let members = status["members"].as_array().unwrap();
    let member = members.iter().find(|member| member["pod"] == pod);
    member.map_or(0, |member| member["buckets"].as_u64().unwrap())
}

/// Sends the events with the numbers `from` to `until`, and records those that were acknowledged.
async fn send(dev: &Dev, from: u64, until: u64, acknowledged: &mut BTreeSet<String>) {
    let (url, secret) = dev.sample().await;
    let sender = Sender::new();
    for n in from..until {
        let id = format!("r-{n}");
        let body =
            format!(r#"{{"repository":{{"full_name":"octo/{id}"}},"sender":{{"login":"m"}}}}"#);
        let answer = sender.push(&url, &secret, &id, &body).await.unwrap();
        assert_eq!(answer.status, StatusCode::ACCEPTED);
        acknowledged.insert(format!("github/{id}"));
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Waits until each acknowledged event is exactly one Observation.
async fn until_observed(dev: &Dev, acknowledged: &BTreeSet<String>) {
    eventually("every acknowledged event is an Observation", async || {
        let all = dev.observed().await;
        let id = |one: &Observation| one.annotations()["zen.io/event-id"].clone();
        let ids: BTreeSet<String> = all.iter().map(id).collect();
        assert_eq!(ids.len(), all.len(), "an event became two");
        ids == *acknowledged
    })
    .await;
}

fn owner(ingestor: &api::Ingestor) -> Option<String> {
    let owner = ingestor.status.as_ref()?.owner.as_ref()?;
    Some(owner.holder.split('#').next()?.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_core_loses_nothing() {
    let (_dir, dev) = Dev::fresh(&["--replicas=3"]).await;
    let children = dev.children();
    assert_eq!(children.len(), 3, "{children:?}");
    assert_contains(&dev.output(), &format!("kill -9 {}", children[2].pid));
    let mut acknowledged = BTreeSet::new();
    send(&dev, 0, EVENTS, &mut acknowledged).await;
    let victim = found("the Ingestor has an owner", async || {
        owner(&dev.ingestor().await)
    })
    .await;
    let victim = children.into_iter().find(|child| child.name == victim);
    let Child { pid, name, .. } = victim.unwrap();
    kill(pid);
    send(&dev, EVENTS, 2 * EVENTS, &mut acknowledged).await;
    // The terminal tells what became of it, and the ready file that it is back.
    let end = format!("{name} (pid {pid}) ended: signal: 9 (SIGKILL)");
    dev.until_printed(&end).await;
    let takeover = format!("buckets of {name} are owned by ");
    dev.until_printed(&takeover).await;
    let again = found("it is started again", async || {
        let mut children = dev.children().into_iter();
        children.find(|child| child.name == name && child.pid != pid)
    })
    .await;
    let next_life = format!("{name}#2 (pid {}) is running", again.pid);
    dev.until_printed(&next_life).await;
    send(&dev, 2 * EVENTS, 3 * EVENTS, &mut acknowledged).await;
    until_observed(&dev, &acknowledged).await;
    found("the counters add up", async || {
        let status = dev.ingestor().await.status?;
        let counters = status.counters?;
        let all = i64::try_from(acknowledged.len()).unwrap();
        (counters.accepted == all && counters.observed == all && status.backlog == Some(0))
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn core_is_drained_and_undrained() {
    let (dir, mut dev) = Dev::fresh(&["--replicas=3"]).await;
    let shares = found("all are members", async || {
        let status = status(&dir).await;
        let shares = ["core-0", "core-1", "core-2"].map(|pod| buckets(&status, pod));
        (!shares.contains(&0)).then_some(shares)
    })
    .await;
    assert_eq!(shares.iter().sum::<u64>(), 1024, "{shares:?}");
    let text = run(&dir, "status").await.ok();
    for word in [
        "core-0#1", "core-1#1", "core-2#1", "leader", "open", "Active",
    ] {
        assert_contains(&text, word);
    }

    let of_core = format!(
        "status --data-dir {}/data/cores/core-0",
        dir.path().display()
    );
    let text = zen_fabric(&of_core).await.ok();
    assert_contains(&text, "gateways  aren't asked from a core");
    assert!(!text.contains("\nproblem "), "{text}");

    run(&dir, "drain core-1").await.prints(0, "core-1");
    assert_eq!(buckets(&status(&dir).await, "core-1"), 0);
    assert_eq!(dev.children().len(), 3, "it stays");
    // `--admin-url` gets only the token of the core that has this URL.
    let url = std::fs::read_to_string(dir.path().join("data/cores/core-1/admin-url")).unwrap();
    let undrain = format!("undrain core-1 --admin-url {url}");
    let other_dir = dir.path().join("data/cores/core-0");
    let misdirected = format!("{undrain} --data-dir {}", other_dir.display());
    let output = zen_fabric(&misdirected).await;
    output.fails(1, "the admin token is sent only to");
    run(&dir, &undrain).await.ok();
    let has_work = async || buckets(&status(&dir).await, "core-1") > 0;
    eventually("it has work again", has_work).await;
    run(&dir, "drain core-9").await.complains(1, "core-9");

    // Everything ends in order, the children too.
    let children = dev.children();
    dev.stop().await;
    for child in children {
        assert!(!is_running(child.pid), "{child:?} still runs");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_parent_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let dev = Dev::start_with(&data, &["--replicas=2"]).await;
    let mut acknowledged = BTreeSet::new();
    send(&dev, 0, EVENTS, &mut acknowledged).await;
    let children = dev.children();
    dev.kill();
    for child in children {
        until("a child has ended", || !is_running(child.pid)).await;
    }
    let dev = Dev::start_with(&data, &["--replicas=2"]).await;
    until_observed(&dev, &acknowledged).await;
}
