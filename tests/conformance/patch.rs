//! Tests the three types of patches: JSON patch, merge patch and strategic merge patch.

use http::Method;
use serde_json::{Value, json};

use crate::bench::{Bench, Patch, config_map};

/// A JSON merge patch sets fields, removes those that are null, and replaces whole arrays.
pub(crate) async fn merge(t: &Bench) {
    let spec =
        json!({ "size": 1, "note": "old", "colors": ["x", "y"], "tags": { "k": "1", "l": "2" } });
    t.create("a", spec).await.created();
    let patch = json!({
        "spec": { "size": 2, "note": null, "colors": ["z"], "tags": { "k": "9" } },
    });
    let after = t.merge(&t.widget("a"), &patch).await.ok();
    assert_eq!(
        after["spec"],
        json!({ "size": 2, "color": "blue", "colors": ["z"], "tags": { "k": "9", "l": "2" } })
    );
    assert_eq!(after["metadata"]["generation"], 2);
}

/// The API server applies the operations of a JSON patch in their order.
pub(crate) async fn json(t: &Bench) {
    let spec = json!({ "size": 1, "note": "old", "colors": ["x"] });
    t.create("a", spec).await.created();
    let patch = json!([
        { "op": "test", "path": "/spec/size", "value": 1 },
        { "op": "replace", "path": "/spec/size", "value": 2 },
        { "op": "remove", "path": "/spec/note" },
        { "op": "add", "path": "/spec/colors/-", "value": "y" },
        { "op": "add", "path": "/spec/colors/0", "value": "w" },
        { "op": "copy", "from": "/spec/size", "path": "/spec/min" },
    ]);
    let after = t.patch(&t.widget("a"), Patch::Json, &patch).await.ok();
    assert_eq!(
        after["spec"],
        json!({ "size": 2, "min": 2, "color": "blue", "colors": ["w", "x", "y"] })
    );
}

/// If a `test` operation of a JSON patch fails, or a path doesn't exist, the whole patch changes nothing.
pub(crate) async fn json_test_guards(t: &Bench) {
    let made = t.make("a", 1).await;
    let resize = json!({ "op": "replace", "path": "/spec/size", "value": 2 });
    for failing in [
        json!({ "op": "test", "path": "/spec/color", "value": "red" }),
        json!({ "op": "remove", "path": "/spec/note" }),
    ] {
        let patch = json!([resize, failing]);
        let answer = t.patch(&t.widget("a"), Patch::Json, &patch).await;
        answer.refused(422, "Invalid");
    }
    assert_eq!(t.get(&t.widget("a")).await.ok(), made);
}

/// A PATCH request is refused if its body is not a patch of the given type.
pub(crate) async fn of_a_wrong_form_is_refused(t: &Bench) {
    t.make("a", 1).await;
    t.patch(&t.widget("a"), Patch::Json, &json!({ "spec": {} }))
        .await
        .refused(400, "BadRequest");
    for body in ["{", "[]", "3"] {
        let content_type = "application/merge-patch+json";
        t.send_as(Method::PATCH, &t.widget("a"), content_type, body)
            .await
            .refused(400, "BadRequest");
    }
}

/// A merge patch with a resource version conflicts if the object has changed since that version.
pub(crate) async fn merge_of_a_stale_version_conflicts(t: &Bench) {
    let made = t.make("a", 1).await;
    let resize = |size: u32, version: &Value| json!({ "metadata": { "resourceVersion": version }, "spec": { "size": size } });
    let stale = &made["metadata"]["resourceVersion"];
    t.merge(&t.widget("a"), &resize(2, stale)).await.ok();
    t.merge(&t.widget("a"), &resize(3, stale))
        .await
        .refused(409, "Conflict")
        .mentioning("the object has been modified");
}

/// A patch can't change an object's UID. So a patch with a UID can't change another object of the same name by mistake.
pub(crate) async fn merge_of_another_uid_is_refused(t: &Bench) {
    t.make("a", 1).await;
    let patch = json!({
        "metadata": { "uid": "00000000-0000-0000-0000-000000000000" }, "spec": { "size": 2 },
    });
    t.merge(&t.widget("a"), &patch)
        .await
        .invalid_for(&["FieldValueInvalid metadata.uid: Invalid value: \
             \"00000000-0000-0000-0000-000000000000\": field is immutable"]);
}

/// An object that results from a patch is validated like any other object.
pub(crate) async fn is_validated(t: &Bench) {
    t.make("a", 1).await;
    let large = json!({ "spec": { "size": 101 } });
    t.merge(&t.widget("a"), &large).await.invalid_for(&[
        "FieldValueInvalid spec.size: Invalid value: 101: spec.size in body should be less \
             than or equal to 100",
    ]);
}

/// A strategic merge patch is refused for custom resources, because it needs a type that says how to merge lists.
pub(crate) async fn strategic_of_a_custom_resource_is_unsupported(t: &Bench) {
    t.make("a", 1).await;
    t.patch(&t.widget("a"), Patch::Strategic, &json!({}))
        .await
        .refused(415, "UnsupportedMediaType")
        .mentioning(
            "the body of the request was in an unknown format - accepted media types include",
        );
}

/// On a core kind such as ConfigMap, a strategic merge patch merges maps, removes entries that are null, and merges
/// certain lists.
pub(crate) async fn strategic_of_a_config_map(t: &Bench) {
    let path = format!("{}/a", t.core("configmaps"));
    let mut body = config_map("a");
    body["data"] = json!({ "a": "1", "b": "2" });
    body["metadata"]["finalizers"] = json!(["conformance.test/one"]);
    t.create_core("configmaps", &body).await.created();

    let patch = json!({
        "data": { "a": null, "c": "3" },
        "metadata": { "finalizers": ["conformance.test/two"], "labels": { "x": "y" } },
    });
    let after = t.patch(&path, Patch::Strategic, &patch).await.ok();
    assert_eq!(after["data"], json!({ "b": "2", "c": "3" }));
    assert_eq!(after["metadata"]["labels"], json!({ "x": "y" }));
    let mut merged = after["metadata"]["finalizers"].as_array().unwrap().clone();
    merged.sort_by_key(Value::to_string);
    assert_eq!(merged, ["conformance.test/one", "conformance.test/two"]);

    let patch = json!({
        "metadata": { "$deleteFromPrimitiveList/finalizers": ["conformance.test/one"] },
    });
    let after = t.patch(&path, Patch::Strategic, &patch).await.ok();
    assert_eq!(
        after["metadata"]["finalizers"],
        json!(["conformance.test/two"])
    );
    let none = json!({ "metadata": { "finalizers": null } });
    t.patch(&path, Patch::Strategic, &none).await.ok();
    t.delete(&path).await.ok();
}

/// A strategic merge patch merges `ownerReferences` by their UID.
pub(crate) async fn strategic_merges_owners_by_uid(t: &Bench) {
    let path = format!("{}/a", t.core("configmaps"));
    let owner = |uid: &str, name: &str| json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid });
    let mut body = config_map("a");
    body["metadata"]["ownerReferences"] = json!([owner("u1", "first")]);
    t.create_core("configmaps", &body).await.created();
    let patch = json!({
        "metadata": { "ownerReferences": [owner("u2", "second"), { "uid": "u1", "name": "renamed" }] },
    });
    let after = t.patch(&path, Patch::Strategic, &patch).await.ok();
    let owners = after["metadata"]["ownerReferences"].as_array().unwrap();
    assert_eq!(owners.len(), 2);
    assert!(owners.contains(&owner("u1", "renamed")), "{owners:?}");
    assert!(owners.contains(&owner("u2", "second")), "{owners:?}");
}
