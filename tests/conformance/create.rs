//! Tests how an API server creates objects, and which names it accepts.

use http::Method;
use serde_json::{Value, json};

use crate::bench::{
    Bench, UNCHECKED, config_map, name_of, small_widget, text, unique, version, widget, widgets_in,
};

/// The API server sets the fields that identify a new object, such as its UID, whatever the client has sent.
pub(crate) async fn fills_in_metadata(t: &Bench) {
    let mut body = small_widget("a");
    body["metadata"]["uid"] = "00000000-0000-0000-0000-000000000000".into();
    body["metadata"]["creationTimestamp"] = "2001-01-01T00:00:00Z".into();
    body["metadata"]["generation"] = 7.into();
    let made = t.post(&t.widgets(), &body).await.created();
    let metadata = &made["metadata"];
    for field in ["uid", "creationTimestamp"] {
        assert_ne!(metadata[field], body["metadata"][field]);
    }
    assert_eq!(made["apiVersion"], "conformance.test/v1");
    assert_eq!(made["kind"], "Widget");
    assert_eq!(metadata["namespace"], t.namespace.as_str());
    assert_eq!(metadata["generation"], 1);
    assert_eq!(text(&metadata["uid"]).len(), 36);
    assert!(version(&made) > 0);
    let created: jiff::Timestamp = text(&metadata["creationTimestamp"]).parse().unwrap();
    assert_eq!(created.subsec_nanosecond(), 0, "whole seconds");
}

/// Creating an object with a resource version is refused.
pub(crate) async fn with_a_resource_version_is_refused(t: &Bench) {
    t.create_with("a", "resourceVersion", "5".into())
        .await
        .refused(500, "")
        .saying("resourceVersion should not be set on objects to be created");
}

/// Creating an object whose name exists already fails with the reason AlreadyExists, not with any other 409.
pub(crate) async fn of_a_taken_name_is_already_exists(t: &Bench) {
    t.make("a", 1).await;
    t.create("a", json!({ "size": 2 }))
        .await
        .refused(409, "AlreadyExists")
        .saying("widgets.conformance.test \"a\" already exists")
        .about("widgets", "conformance.test", "a");
    t.make_config_map("a").await;
    t.post(&t.core("configmaps"), &config_map("a"))
        .await
        .refused(409, "AlreadyExists")
        .saying("configmaps \"a\" already exists")
        .about("configmaps", "", "a");
}

/// Creating an object needs a name or a `generateName` prefix.
pub(crate) async fn without_a_name_is_refused(t: &Bench) {
    let body = json!({
        "apiVersion": "conformance.test/v1", "kind": "Widget", "spec": { "size": 1 },
    });
    t.post(&t.widgets(), &body).await.invalid_for(&[
        "FieldValueRequired metadata.name: Required value: name or generateName is required",
        UNCHECKED,
    ]);
}

/// Creating an object is refused if its name is not a DNS subdomain.
pub(crate) async fn of_a_bad_name_is_refused(t: &Bench) {
    t.create("Not_A_Name", json!({ "size": 1 }))
        .await
        .invalid("metadata.name: Invalid value: \"Not_A_Name\"")
        .mentioning("a lowercase RFC 1123 subdomain must consist of");
}

/// A name that the API server generates is the `generateName` prefix with five more characters.
pub(crate) async fn generates_a_name(t: &Bench) {
    let body = json!({
        "apiVersion": "conformance.test/v1", "kind": "Widget",
        "metadata": { "generateName": "made-" }, "spec": { "size": 1 },
    });
    let first = t.post(&t.widgets(), &body).await.created();
    let second = t.post(&t.widgets(), &body).await.created();
    let names = [&first, &second].map(name_of);
    assert_ne!(names[0], names[1]);
    for name in names {
        assert!(name.starts_with("made-"), "{name}");
        assert_eq!(name.len(), "made-".len() + 5, "{name}");
    }
    assert_eq!(first["metadata"]["generateName"], "made-");
}

/// If an object is created in a namespace that doesn't exist, the 404 names the namespace and not the object.
pub(crate) async fn in_an_absent_namespace_names_the_namespace(t: &Bench) {
    for (path, object) in [
        (&*widgets_in("nowhere"), small_widget("a")),
        ("/api/v1/namespaces/nowhere/configmaps", config_map("a")),
    ] {
        t.post(path, &object)
            .await
            .refused(404, "NotFound")
            .saying("namespaces \"nowhere\" not found")
            .about("namespaces", "", "nowhere");
    }
}

/// A new object's namespace, if its body has one, must be that of the request's path.
pub(crate) async fn in_another_namespace_than_the_paths_is_refused(t: &Bench) {
    t.create_with("a", "namespace", "default".into())
        .await
        .refused(400, "BadRequest")
        .saying(
            "the namespace of the provided object does not match the namespace sent on the request",
        );
}

/// A new object's kind in the body must be that of the request's path.
pub(crate) async fn of_another_kind_is_refused(t: &Bench) {
    let mut body = small_widget("a");
    body["kind"] = "Gadget".into();
    t.post(&t.widgets(), &body)
        .await
        .refused(422, "Invalid")
        .saying(
            "Gadget.conformance.test \"a\" is invalid: kind: Invalid value: \"Gadget\": must be \
             Widget",
        );
}

/// Creating an object is refused if the request's body is not a JSON object.
pub(crate) async fn of_no_json_is_refused(t: &Bench) {
    for body in ["{", "[]", "null", "\"a\"", ""] {
        t.send_as(Method::POST, &t.widgets(), "application/json", body)
            .await
            .refused(400, "BadRequest");
    }
}

/// A request whose content type the API server can't read is refused with 415.
pub(crate) async fn of_an_unknown_content_type_is_refused(t: &Bench) {
    t.send_as(Method::POST, &t.widgets(), "text/plain", small_widget("a"))
        .await
        .refused(415, "UnsupportedMediaType")
        .mentioning(
            "the body of the request was in an unknown format - accepted media types include",
        );
}

/// The body of a creation may be YAML.
pub(crate) async fn of_yaml_is_taken(t: &Bench) {
    let body =
        "apiVersion: conformance.test/v1\nkind: Widget\nmetadata:\n  name: a\nspec:\n  size: 3\n";
    let made = t
        .send_as(Method::POST, &t.widgets(), "application/yaml", body)
        .await
        .created();
    assert_eq!(made["spec"]["size"], 3);
}

/// A dry run of a creation answers as a real creation would, also with a refusal, but creates nothing.
pub(crate) async fn dry_run_leaves_nothing(t: &Bench) {
    let path = format!("{}?dryRun=All", t.widgets());
    let would = t.post(&path, &small_widget("a")).await.created();
    assert_eq!(would["spec"]["color"], "blue", "defaults are filled in");
    assert_eq!(text(&would["metadata"]["uid"]).len(), 36);
    assert_eq!(would["metadata"]["resourceVersion"], Value::Null);
    t.get(&t.widget("a")).await.refused(404, "NotFound");
    let too_large = widget("b", json!({ "size": 101 }));
    t.post(&path, &too_large).await.refused(422, "Invalid");
    t.make("a", 1).await;
    let again = t.post(&path, &small_widget("a")).await;
    again.refused(409, "AlreadyExists");
}

/// Only the value `All` of `dryRun` asks for a dry run. Any other value must be refused, or the request would write
/// for real.
pub(crate) async fn dry_run_of_another_word_is_refused(t: &Bench) {
    let path = format!("{}?dryRun=Some", t.widgets());
    t.post(&path, &small_widget("a")).await.invalid_for(&[
        "FieldValueNotSupported dryRun: Unsupported value: [\"Some\"]: supported values: \"All\"",
    ]);
    t.get(&t.widget("a")).await.refused(404, "NotFound");
}

/// An object of a cluster-scoped kind has no namespace. If it was created in the version `v1beta1` of its API
/// group, it can be read in the version `v1` with the same content.
pub(crate) async fn cluster_scoped_and_in_two_versions(t: &Bench) {
    let name = unique("gadget");
    let body = json!({
        "apiVersion": "conformance.test/v1beta1", "kind": "Gadget",
        "metadata": { "name": name }, "spec": { "free": [1, { "deep": null }] },
    });
    let answer = t
        .post("/apis/conformance.test/v1beta1/gadgets", &body)
        .await;
    assert_eq!(
        answer.warnings(),
        ["299 - \"conformance.test/v1beta1 Gadget is deprecated; use conformance.test/v1 Gadget\""]
    );
    let made = answer.created();
    assert_eq!(made["metadata"]["namespace"], Value::Null);
    assert_eq!(made["apiVersion"], "conformance.test/v1beta1");

    let path = format!("/apis/conformance.test/v1/gadgets/{name}");
    let mut found = t.get(&path).await.ok();
    assert_eq!(found["apiVersion"], "conformance.test/v1");
    found["apiVersion"] = made["apiVersion"].clone();
    assert_eq!(found, made);
    t.delete(&path).await.ok();
}
