//! Tests the status subresource, with which an object's status is written separately from the rest of the object.

use serde_json::json;

use crate::bench::{Bench, Patch, UNCHECKED, small_widget, unique, version};

/// The API server ignores the status in the body when an object is created.
pub(crate) async fn is_not_created_with_the_object(t: &Bench) {
    let mut body = small_widget("a");
    body["status"] = json!({ "phase": "Done" });
    let made = t.post(&t.widgets(), &body).await.created();
    assert_eq!(made.get("status"), None);
}

/// A write to the object itself leaves its status as it is.
pub(crate) async fn is_not_changed_with_the_object(t: &Bench) {
    t.make("a", 1).await;
    let phase = json!({ "status": { "phase": "Made" } });
    let path = format!("{}/status", t.widget("a"));
    let mut object = t.merge(&path, &phase).await.ok();
    object["status"]["phase"] = "Other".into();
    object["spec"]["size"] = 2.into();
    let after = t.put(&t.widget("a"), &object).await.ok();
    assert_eq!(after["status"]["phase"], "Made");
    assert_eq!(after["spec"]["size"], 2);
    let other = json!({ "status": { "phase": "Other" }, "spec": { "size": 3 } });
    let after = t.merge(&t.widget("a"), &other).await.ok();
    assert_eq!(after["status"]["phase"], "Made");
    assert_eq!(after["spec"]["size"], 3);
}

/// A write to an object's status subresource changes nothing else, neither labels nor the generation.
pub(crate) async fn changes_alone(t: &Bench) {
    let mut object = t.make("a", 1).await;
    object["status"] = json!({ "phase": "Made" });
    object["spec"]["size"] = 2.into();
    object["metadata"]["labels"] = json!({ "x": "y" });
    let path = format!("{}/status", t.widget("a"));
    let after = t.put(&path, &object).await.ok();
    assert_eq!(after["status"], json!({ "phase": "Made" }));
    assert_eq!(after["spec"]["size"], 1);
    assert_eq!(after["metadata"].get("labels"), None);
    assert_eq!(after["metadata"]["generation"], 1);
    assert!(version(&after) > version(&object));
    assert_eq!(t.get(&path).await.ok(), after, "status can be read alone");
}

/// A write to an object's status conflicts if its resource version is not the current one.
pub(crate) async fn of_a_stale_version_conflicts(t: &Bench) {
    let stale = t.make("a", 1).await;
    let path = format!("{}/status", t.widget("a"));
    let mut body = stale.clone();
    body["status"] = json!({ "phase": "One" });
    t.put(&path, &body).await.ok();
    body["status"] = json!({ "phase": "Two" });
    t.put(&path, &body)
        .await
        .refused(409, "Conflict")
        .mentioning("the object has been modified");
}

/// On a write to an object's status, the API server validates the status, and nothing else of the object.
pub(crate) async fn is_validated(t: &Bench) {
    t.make("a", 1).await;
    let path = format!("{}/status", t.widget("a"));
    let wrong = json!({ "status": { "conditions": [{ "type": "Ready" }] } });
    t.merge(&path, &wrong).await.invalid_for(&[
        "FieldValueRequired status.conditions[0].status: Required value",
        UNCHECKED,
    ]);
}

/// A JSON patch can add a status to an object that has none.
pub(crate) async fn takes_a_json_patch(t: &Bench) {
    t.make("a", 1).await;
    let path = format!("{}/status", t.widget("a"));
    let patch = json!([{ "op": "add", "path": "/status", "value": { "phase": "Made" } }]);
    let after = t.patch(&path, Patch::Json, &patch).await.ok();
    assert_eq!(after["status"]["phase"], "Made");
}

/// If a kind has no status subresource, the status is an ordinary field and has no API path of its own.
pub(crate) async fn without_the_subresource_is_a_field(t: &Bench) {
    let name = unique("gadget");
    let body = json!({
        "apiVersion": "conformance.test/v1", "kind": "Gadget",
        "metadata": { "name": name }, "status": { "phase": "Made" },
    });
    let made = t
        .post("/apis/conformance.test/v1/gadgets", &body)
        .await
        .created();
    assert_eq!(made["status"]["phase"], "Made");
    let path = format!("/apis/conformance.test/v1/gadgets/{name}");
    t.get(&format!("{path}/status"))
        .await
        .refused(404, "NotFound")
        .about("gadgets", "conformance.test", &name);
    t.delete(&path).await.ok();
}
