//! Tests that whoever was told of a finding or an alert hears of its end, once.

use k8s_openapi::api::core::v1::ConfigMap;

use super::*;
use crate::common::api::namespace;

const FINDINGS: usize = 10;

async fn edit(dev: &Dev, name: &str, spec: Value) {
    let destinations = dev.api::<Destination>().await;
    let edited = destinations
        .merge_patch(name, json!({ "spec": spec }))
        .await;
    let generation = edited.metadata.generation;
    until_status(dev, name, |it| it.observed_generation == generation).await;
}

async fn create_webhook(dev: &Dev, name: &str, mut spec: Value) -> Receiver {
    let receiver = Receiver::new();
    spec["webhook"] = json!({ "url": receiver.url });
    create(dev, name, spec).await;
    until_ready_says(dev, name, "True").await;
    receiver
}

async fn create_pager(dev: &Dev, spec: Value) -> Receiver {
    let pager = create_of_kind(dev, "pagerDuty", spec).await;
    until_ready_says(dev, "pagerduty", "True").await;
    pager
}

/// Returns the `CloudEvent`s of a state.
fn events_in(receiver: &Receiver, state: &str) -> Vec<Value> {
    let mut events = receiver.bodies();
    events.retain(|it| it["data"]["spec"]["lifecycle"]["state"] == state);
    events
}

/// Returns the sorted keys of the incidents that got an action.
fn incidents(pager: &Receiver, action: &str) -> Vec<String> {
    let mut events = pager.bodies();
    events.retain(|it| it["event_action"] == action);
    let mut keys: Vec<_> = events
        .iter()
        .map(|it| it["dedup_key"].to_string())
        .collect();
    keys.sort();
    keys
}

/// Sends a plain event, behind which no repeat can come, and waits until the receivers have it.
async fn until_flushed(dev: &Dev, name: &str, resource: Value, receivers: &[&Receiver]) {
    let mut object = observation(name, "critical", name);
    object["spec"]["resource"] = resource;
    dev.observations().await.create_from(object).await;
    for receiver in receivers {
        let has_it = || json!(receiver.bodies()).to_string().contains(name);
        until("the receiver has the last event", has_it).await;
    }
}

async fn watch_reports(dev: &Dev) {
    let informer = json!({ "version": "v1", "resource": "configmaps", "initial": "Emit" });
    let spec = json!({
        "source": { "webhook": null, "informer": informer },
        "explode": "body.?data.orValue({}).map(key, key)",
        "normalize": { "severity": { "value": "high" }, "details": { "summary": { "expression": "item" } } },
        "dedup": {
            "strategy": "fingerprint", "fields": ["details.summary"], "untilAbsentFor": "48h",
            "scope": "body.metadata.name",
        },
    });
    create_ingestor(dev, "scanner", spec).await;
}

#[tokio::test]
async fn ten_fixes_are_ten_ends_also_after_an_edit_or_an_expired_watch() {
    let (dir, mut dev) = Dev::fresh(&["--replicas=1"]).await;
    let plain = create_webhook(&dev, "plain", json!({})).await;
    let edited = create_webhook(&dev, "edited", json!({})).await;
    let expired = create_webhook(&dev, "expired", json!({})).await;
    let only_new = create_webhook(&dev, "only-new", json!({ "onlyNew": true })).await;
    let stranger = create_webhook(&dev, "stranger", json!({ "minSeverity": "critical" })).await;
    let pager = create_pager(&dev, json!({})).await;
    let reports = dev.api::<ConfigMap>().await;
    let data: Value = (0..FINDINGS)
        .map(|it| (format!("cve-{it}"), "found"))
        .collect();
    reports.upsert("report", json!({ "data": data })).await;
    watch_reports(&dev).await;
    for receiver in [&plain, &edited, &expired, &only_new, &pager] {
        until("all findings are told", || {
            receiver.bodies().len() == FINDINGS
        })
        .await;
    }

    let narrower = json!({ "minSeverity": "critical" });
    edit(&dev, "edited", narrower.clone()).await;
    edit(&dev, "pagerduty", narrower).await;
    edit(&dev, "expired", json!({ "enabled": false })).await;
    reports.merge_patch("report", json!({ "data": null })).await;
    for receiver in [&plain, &edited, &pager] {
        until("all ends are told", || {
            receiver.bodies().len() == 2 * FINDINGS
        })
        .await;
    }
    assert_eq!(incidents(&pager, "trigger"), incidents(&pager, "resolve"));

    // The API server begins without its history, and the gateway without its memory of what it has sent.
    dev.stop().await;
    let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
    edit(&dev, "expired", json!({ "enabled": true })).await;
    for finding in dev.observed().await {
        let label = json!({ "metadata": { "labels": { "ticket": "closed" } } });
        let observations = dev.observations().await;
        observations.merge_patch(&finding.name_any(), label).await;
    }
    let all = [&plain, &edited, &expired, &only_new, &stranger, &pager];
    until_flushed(&dev, "last-event", Value::Null, &all).await;
    let counts = all.map(|it| it.bodies().len() - 1);
    assert_eq!(counts, [2, 2, 2, 1, 0, 2].map(|it| it * FINDINGS));

    for (receiver, has_details) in [(&plain, true), (&expired, true), (&edited, false)] {
        let ends = events_in(receiver, "Fixed");
        assert_eq!(ends.len(), FINDINGS);
        for end in ends {
            documented::assert_observation(&end);
            let (meta, spec) = (&end["data"]["metadata"], &end["data"]["spec"]);
            let [uid, changed_at] = [&meta["uid"], &spec["lifecycle"]["changedAt"]];
            let [uid, changed_at] = [uid, changed_at].map(|it| it.as_str().unwrap());
            assert_eq!(end["id"], format!("{uid}/{changed_at}"));
            assert!(spec["ended"] == true && spec["lifecycle"]["endedAt"].is_string());
            assert_eq!(spec["details"].is_object(), has_details);
        }
    }
    let header = |index| {
        plain.headers(index)["webhook-id"]
            .to_str()
            .unwrap()
            .to_owned()
    };
    let headers: std::collections::BTreeSet<_> = (0..2 * FINDINGS).map(header).collect();
    assert!(headers.len() == 2 * FINDINGS && headers.iter().all(|it| !it.contains('.')));
}

/// Creates an Ingestor of alerts, and returns its URL.
async fn create_alerts(dev: &Dev) -> String {
    let spec = json!({
        "normalize": {
            "severity": { "value": "critical" }, "ended": { "expression": "body.ended" },
            "resource": { "namespace": { "expression": "body.team" }, "name": { "value": "web" } },
            "details": { "alertname": { "value": "DiskFull" } },
        },
    });
    create_ingestor(dev, "alerts", spec).await
}

/// Sends an alert's beginning or end, and waits for its Observation.
async fn alert(dev: &Dev, url: &str, namespace: &str, ended: bool) {
    let before = dev.observed().await.len();
    let body = json!({ "team": namespace, "ended": ended, "number": before }).to_string();
    found("the alert is accepted", async || {
        let request = Request::post(url).header("content-type", "application/json");
        let request = request.body(Full::from(body.clone())).unwrap();
        let answer = Sender::new().send(request).await.unwrap();
        (answer.status == StatusCode::ACCEPTED).then_some(())
    })
    .await;
    let is_written = async || (dev.observed().await.len() > before).then_some(());
    found("the alert is written", is_written).await;
}

#[tokio::test]
async fn an_alerts_end_comes_once_despite_new_labels_or_a_deleted_namespace() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let namespaces: Api<Namespace> = Api::all(dev.client().await);
    let team = |name: &str| json!({ "metadata": { "labels": { "team": name } } });
    for name in ["relabelled", "deleted", "kept"] {
        namespace(&dev.client().await, name).await;
        namespaces.merge_patch(name, team("shop")).await;
    }
    // Without the label, this `when` even fails.
    let spec = json!({ "when": "namespaceLabels.team == 'shop'" });
    let pager = create_pager(&dev, spec.clone()).await;
    let hook = create_webhook(&dev, "hook", spec).await;
    let url = create_alerts(&dev).await;
    for name in ["relabelled", "deleted"] {
        alert(&dev, &url, name, false).await;
    }
    for receiver in [&pager, &hook] {
        until("both alerts are told", || receiver.bodies().len() == 2).await;
    }

    namespaces.merge_patch("relabelled", team("bank")).await;
    namespaces.delete_named("deleted").await;
    let is_gone = async || {
        namespaces
            .get_opt("deleted")
            .await
            .unwrap()
            .is_none()
            .then_some(())
    };
    found("the namespace is gone", is_gone).await;
    for name in ["relabelled", "deleted", "relabelled"] {
        alert(&dev, &url, name, true).await;
    }
    let kept = json!({ "kind": "Namespace", "name": "kept" });
    until_flushed(&dev, "last-event", kept, &[&pager, &hook]).await;

    let ends = events_in(&hook, "Resolved");
    assert_eq!(ends.len(), 2);
    assert!(
        ends.iter()
            .all(|it| it["data"]["spec"]["details"].is_null())
    );
    let (triggered, resolved) = (incidents(&pager, "trigger"), incidents(&pager, "resolve"));
    assert!(resolved.len() == 2 && resolved.iter().all(|it| triggered.contains(it)));
    assert_eq!(until_sent(&dev, "hook", 5).await.when_failed, None);
}

#[tokio::test]
async fn a_list_tells_an_alert_before_its_end() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let url = create_alerts(&dev).await;
    for ended in [false, true] {
        alert(&dev, &url, "shop", ended).await;
    }
    let has_ended = |it: &Observation| it.spec.lifecycle.as_ref().is_some_and(|it| !it.is_open());
    let is_marked = async || dev.observed().await.iter().all(has_ended).then_some(());
    found("the end has updated its beginning", is_marked).await;
    let hook = create_webhook(&dev, "hook", json!({})).await;
    let resend = json!({ "webhook": { "resendSince": "2020-01-01T00:00:00Z" } });
    edit(&dev, "hook", resend).await;
    until("both are told", || hook.bodies().len() == 2).await;
    let state = |it: &Value| it["data"]["spec"]["lifecycle"]["state"].clone();
    let states: Vec<_> = hook.bodies().iter().map(state).collect();
    assert_eq!(states, ["Open", "Resolved"]);
}
