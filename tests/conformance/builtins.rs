//! Tests the core kinds that this project uses: ConfigMap, Secret, Lease, Event.

use k8s_openapi::api::{coordination::v1::Lease, events::v1::Event};
use kube::{
    Api,
    api::ListParams,
    runtime::events::{EventType, Recorder, Reporter},
};
use serde_json::json;

use crate::bench::{Bench, config_map, names};

fn secret(name: &str) -> serde_json::Value {
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name } })
}

/// A ConfigMap holds text and bytes, and refuses invalid keys.
pub(crate) async fn config_map_holds_text_and_bytes(t: &Bench) {
    let mut body = config_map("a");
    body["binaryData"] = json!({ "raw": "/w==" });
    let made = t.create_core("configmaps", &body).await.created();
    assert_eq!(made["data"], json!({ "a": "1" }));
    assert_eq!(made["binaryData"], json!({ "raw": "/w==" }));

    let mut body = config_map("b");
    body["data"] = json!({ "not a key": "1" });
    t.create_core("configmaps", &body)
        .await
        .invalid("data[not a key]: Invalid value: \"not a key\"");
    let mut body = config_map("b");
    body["data"] = json!({ "n": 1 });
    t.create_core("configmaps", &body)
        .await
        .refused(400, "BadRequest");
}

/// An immutable ConfigMap keeps its data, and stays immutable.
pub(crate) async fn config_map_may_be_immutable(t: &Bench) {
    let mut body = config_map("a");
    body["immutable"] = true.into();
    let path = format!("{}/a", t.core("configmaps"));
    t.create_core("configmaps", &body).await.created();
    for (field, value) in [("data", json!({ "a": "2" })), ("immutable", json!(false))] {
        let cause = format!(
            "FieldValueForbidden {field}: Forbidden: field is immutable when `immutable` is set"
        );
        let answer = t.merge(&path, &json!({ field: value })).await;
        answer.invalid_for(&[&cause]);
    }
    let label = json!({ "metadata": { "labels": { "x": "y" } } });
    t.merge(&path, &label).await.ok();
}

/// The API server stores a Secret's `stringData` as base64, where it replaces the same keys of `data`. The type is
/// Opaque by default.
pub(crate) async fn secret_encodes_string_data(t: &Bench) {
    let mut body = secret("a");
    body["data"] = json!({ "k": "b2xk", "other": "AAE=" });
    body["stringData"] = json!({ "k": "new" });
    let made = t.create_core("secrets", &body).await.created();
    assert_eq!(made["data"], json!({ "k": "bmV3", "other": "AAE=" }));
    assert_eq!(made.get("stringData"), None);
    assert_eq!(made["type"], "Opaque");
    let opaque = format!("{}?fieldSelector=type%3DOpaque", t.core("secrets"));
    assert_eq!(names(&t.get(&opaque).await.ok()), ["a"]);
    let path = format!("{}/a", t.core("secrets"));
    let patch = json!({ "stringData": { "k": "third" } });
    let after = t.merge(&path, &patch).await.ok();
    assert_eq!(after["data"]["k"], "dGhpcmQ=");
}

/// A Secret's data must be base64 and at most one mebibyte, and its type can't be changed.
pub(crate) async fn secret_is_validated(t: &Bench) {
    let create_with = async |field: &str, value: &str| {
        let mut body = secret("a");
        body[field] = json!({ "k": value });
        t.create_core("secrets", &body).await
    };
    let answer = create_with("data", "not base64!").await;
    answer.bad_request("illegal base64 data at input byte 3");
    let answer = create_with("stringData", &"x".repeat(1024 * 1024 + 1)).await;
    answer.invalid_for(&["FieldValueTooLong data: Too long: may not be more than 1048576 bytes"]);
    let largest = "x".repeat(1024 * 1024);
    create_with("stringData", &largest).await.created();
    let patch = json!({ "type": "example.test/other" });
    t.merge(&t.core("secrets/a"), &patch).await.invalid_for(&[
        "FieldValueInvalid type: Invalid value: \"example.test/other\": field is immutable",
    ]);
}

/// A Lease is taken by compare-and-swap: of two clients that saw it free, only one gets it.
pub(crate) async fn lease_is_taken_once(t: &Bench) {
    let leases: Api<Lease> = Api::namespaced(t.client.clone(), &t.namespace);
    let free: Lease = serde_json::from_value(json!({
        "metadata": { "name": "leader" },
        "spec": { "leaseDurationSeconds": 15, "leaseTransitions": 0 },
    }))
    .unwrap();
    let seen = leases.create(&Default::default(), &free).await.unwrap();
    assert_eq!(seen.metadata.generation, None);
    let take = async |holder: &str| {
        let mut lease = seen.clone();
        let spec = lease.spec.as_mut().unwrap();
        spec.holder_identity = Some(holder.to_owned());
        spec.renew_time = serde_json::from_value(json!("2026-01-02T03:04:05.678901Z")).ok();
        leases.replace("leader", &Default::default(), &lease).await
    };
    let first = take("one").await.unwrap();
    let late = take("two").await.unwrap_err();
    assert!(
        matches!(&late, kube::Error::Api(status) if status.code == 409 && status.reason == "Conflict"),
        "{late:?}"
    );
    let held = serde_json::to_value(leases.get("leader").await.unwrap()).unwrap();
    assert_eq!(held["spec"]["holderIdentity"], "one");
    assert_eq!(held["spec"]["renewTime"], "2026-01-02T03:04:05.678901Z");
    assert_eq!(serde_json::to_value(first).unwrap(), held);
}

/// A Lease whose duration is not positive is refused.
pub(crate) async fn lease_is_validated(t: &Bench) {
    let path = t.path("coordination.k8s.io", "leases");
    let body = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": { "name": "a" }, "spec": { "leaseDurationSeconds": 0 },
    });
    t.post(&path, &body)
        .await
        .invalid("spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0");
}

/// If kube-rs publishes the same Event several times, the API server has one Event object that counts them in its
/// series.
pub(crate) async fn events_become_a_series(t: &Bench) {
    let about = t.make("a", 1).await;
    let reference = serde_json::from_value(json!({
        "apiVersion": "conformance.test/v1", "kind": "Widget", "name": "a",
        "namespace": t.namespace, "uid": about["metadata"]["uid"],
    }))
    .unwrap();
    let reporter = Reporter {
        controller: "conformance.test/suite".into(),
        instance: Some("one".into()),
    };
    let recorder = Recorder::new(t.client.clone(), reporter);
    for _ in 0..3 {
        let event = kube::runtime::events::Event {
            type_: EventType::Warning,
            reason: "Broken".into(),
            note: Some("it broke".into()),
            action: "Making".into(),
            secondary: None,
        };
        recorder.publish(&event, &reference).await.unwrap();
    }
    let events: Api<Event> = Api::namespaced(t.client.clone(), &t.namespace);
    let found = events.list(&ListParams::default()).await.unwrap().items;
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].reason.as_deref(), Some("Broken"));
    assert_eq!(found[0].series.as_ref().map(|series| series.count), Some(3));
}

/// Both API groups of Events, core and `events.k8s.io`, show the same objects, each with its own field names.
/// An Event must name the controller that reports it.
pub(crate) async fn events_are_in_two_groups(t: &Bench) {
    let mut body = json!({
        "apiVersion": "events.k8s.io/v1", "kind": "Event",
        "metadata": { "name": "a.1" }, "type": "Normal", "reason": "Made", "action": "Making",
        "note": "it is made", "eventTime": "2026-01-02T03:04:05.678901Z",
        "reportingInstance": "one",
        "regarding": { "kind": "Widget", "name": "a", "namespace": t.namespace },
    });
    let path = t.path("events.k8s.io", "events");
    t.post(&path, &body).await.invalid("reportingController");
    body["reportingController"] = "conformance.test/suite".into();
    t.post(&path, &body).await.created();
    let core = t.get(&format!("{}/a.1", t.core("events"))).await.ok();
    assert_eq!(core["apiVersion"], "v1");
    assert_eq!(core["message"], "it is made");
    assert_eq!(core["involvedObject"]["name"], "a");
    let selector = "involvedObject.name%3Da%2Creason%3DMade";
    let about = format!("{}?fieldSelector={selector}", t.core("events"));
    assert_eq!(names(&t.get(&about).await.ok()), ["a.1"]);
}
