//! Tests that a Destination sends an Observation only where its `when` is true, and reports those on which it fails.

use api::{Destination, DestinationStatus};
use serde_json::{Value, json};

use super::{
    KINDS, Receiver, create_of_kind, observation, observe, until_ready_says, until_sent,
    until_status,
};
use crate::{
    common::{api::ApiExt as _, assert_contains},
    e2e::dev::{Dev, Sender},
};

async fn observe_with(dev: &Dev, name: &str, details: Value) {
    let mut object = observation(name, "high", "");
    object["spec"]["details"] = details;
    dev.observations().await.create_from(object).await;
}

/// Returns the requests that contain a text.
fn bodies_with(receiver: &Receiver, text: &str) -> Vec<Value> {
    let mut bodies = receiver.bodies();
    bodies.retain(|body| body.to_string().contains(text));
    bodies
}

fn failed_count(status: &DestinationStatus) -> i64 {
    status.when_failed.as_ref().map_or(0, |it| it.count)
}

async fn metrics(dev: &Dev) -> String {
    let url = format!("{}/metrics", dev.ready.admin);
    Sender::new().get(&url).await.unwrap().text()
}

#[tokio::test]
async fn a_failing_when_sends_only_a_count_until_it_is_corrected() {
    let (dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let mut receivers = Vec::new();
    for kind in KINDS {
        let spec =
            json!({ "when": "event.details.team == 'vendor'", "every": "1s", "enabled": false });
        let receiver = create_of_kind(&dev, kind, spec).await;
        receivers.push((kind, kind.to_lowercase(), receiver));
    }
    observe_with(&dev, "private-1", json!({ "summary": "private" })).await;
    observe_with(&dev, "private-2", json!({})).await;
    // So both come at once, and the first notice counts both, however busy the machine is.
    let destinations = dev.api::<Destination>().await;
    for (_, name, _) in &receivers {
        let patch = json!({ "spec": { "enabled": true } });
        destinations.merge_patch(name, patch).await;
    }
    for (kind, name, receiver) in &receivers {
        let gets_notice = *kind != "webhook";
        let is_reported = |status: &DestinationStatus| {
            failed_count(status) == 2 && status.last_notice_time.is_some() == gets_notice
        };
        let status = until_status(&dev, name, is_reported).await;
        assert_eq!(status.sent, 0);
        let advice = "write event.?details.?team.orValue('')";
        assert_contains(&status.conditions[0].message, advice);
        let notices = bodies_with(receiver, "has skipped 2 Observations");
        assert_eq!(notices.len(), usize::from(gets_notice), "{kind}");
    }
    let counted = "zen_fabric_destination_when_failed_total 8\n";
    assert_contains(&metrics(&dev).await, counted);

    // Neither the count nor the hour between two notices begins anew with another core.
    dev.kill();
    let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
    observe_with(&dev, "private-3", json!({})).await;
    observe_with(&dev, "theirs", json!({ "team": "vendor" })).await;
    for (_, name, _) in &receivers {
        until_status(&dev, name, |it| it.sent == 1 && failed_count(it) == 3).await;
    }
    let note = "`when` has failed on 3 of the Observations";
    dev.run("check", "").await.complains(0, note);
    let gauge = r#"when_failed_observations{destination="slack",namespace="demo"} 3"#;
    assert_contains(&metrics(&dev).await, gauge);

    let destinations = dev.api::<Destination>().await;
    for (kind, name, receiver) in &receivers {
        assert!(bodies_with(receiver, "private").is_empty(), "{kind}");
        assert!(bodies_with(receiver, "has skipped").len() <= 1, "{kind}");
        let status = destinations.get(name).await.unwrap().status.unwrap();
        let since = status.when_failed.unwrap().since;
        let when = "event.?details.?team.orValue('') != 'other'";
        let patch = json!({ "spec": { "when": when, *kind: { "resendSince": since } } });
        destinations.merge_patch(name, patch).await;
    }
    for (kind, name, receiver) in &receivers {
        let status = until_sent(&dev, name, 5).await;
        assert_eq!(status.when_failed, None);
        assert_eq!(status.conditions[0].reason, "AsExpected");
        for name in ["private-1", "private-2", "private-3"] {
            assert_eq!(bodies_with(receiver, name).len(), 1, "{kind} {name}");
        }
    }
}

#[tokio::test]
async fn a_when_that_does_not_compile_sends_nothing_and_loses_nothing() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let spec = json!({ "when": "event.severity = 'high'" });
    let receiver = create_of_kind(&dev, "webhook", spec).await;
    observe(&dev, "unwanted", "low").await;
    observe(&dev, "wanted", "high").await;
    until_ready_says(&dev, "webhook", "False InvalidExpression").await;
    let patch = json!({ "spec": { "when": "event.severity == 'high'" } });
    let destinations = dev.api::<Destination>().await;
    destinations.merge_patch("webhook", patch).await;
    until_sent(&dev, "webhook", 1).await;
    assert_eq!(receiver.names(), ["wanted"]);
}
