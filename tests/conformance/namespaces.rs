//! Tests the content of a new namespace, and the deletion of namespaces.

use serde_json::json;

use crate::bench::{Bench, names, small_widget, unique, widgets_in};

/// A new namespace is in the phase Active, has a finalizer, and can be selected by its name.
pub(crate) async fn is_born_active(t: &Bench) {
    let found = t
        .get(&format!("/api/v1/namespaces/{}", t.namespace))
        .await
        .ok();
    assert_eq!(found["status"], json!({ "phase": "Active" }));
    assert_eq!(found["spec"], json!({ "finalizers": ["kubernetes"] }));
    assert_eq!(
        found["metadata"]["labels"],
        json!({ "kubernetes.io/metadata.name": t.namespace })
    );
}

/// Every cluster has these namespaces from the beginning, such as `default`.
pub(crate) async fn default_is_there(t: &Bench) {
    let found = names(&t.get("/api/v1/namespaces").await.ok());
    for name in ["default", "kube-system"] {
        assert!(found.iter().any(|found| found == name), "{found:?}");
        t.delete(&format!("/api/v1/namespaces/{name}"))
            .await
            .refused(403, "Forbidden");
    }
}

/// Deleting a namespace also deletes everything in it.
pub(crate) async fn goes_with_its_contents(t: &Bench) {
    let name = unique("going");
    t.new_namespace(&name).await;
    let path = widgets_in(&name);
    t.post(&path, &small_widget("a")).await.created();
    t.delete_namespace(&name).await;
    assert_eq!(names(&t.get(&path).await.ok()), Vec::<String>::new());
    t.post(&path, &small_widget("b"))
        .await
        .refused(404, "NotFound")
        .about("namespaces", "", &name);
}

/// While an object in a deleted namespace waits for a finalizer, the namespace is Terminating and takes no new objects.
pub(crate) async fn takes_nothing_while_it_goes(t: &Bench) {
    let name = unique("going");
    t.new_namespace(&name).await;
    let path = widgets_in(&name);
    let mut body = small_widget("held");
    body["metadata"]["finalizers"] = json!(["conformance.test/hold"]);
    t.post(&path, &body).await.created();
    t.delete(&format!("/api/v1/namespaces/{name}"))
        .await
        .accepted();

    t.eventually("the namespace is Terminating", async || {
        let found = t.get(&format!("/api/v1/namespaces/{name}")).await.ok();
        (found["status"]["phase"] == "Terminating").then_some(())
    })
    .await;
    t.post(&path, &small_widget("b"))
        .await
        .refused(403, "Forbidden")
        .saying(&format!(
            "widgets.conformance.test \"b\" is forbidden: unable to create new content in \
             namespace {name} because it is being terminated"
        ))
        .caused_by(&[&format!(
            "NamespaceTerminating metadata.namespace: namespace {name} is being terminated"
        )]);
    let free = json!({ "metadata": { "finalizers": null } });
    t.merge(&format!("{path}/held"), &free).await.ok();
}

/// The name of a namespace must be a DNS label.
pub(crate) async fn of_a_bad_name_is_refused(t: &Bench) {
    let body = json!({
        "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "a.b" },
    });
    t.post("/api/v1/namespaces", &body)
        .await
        .invalid("metadata.name: Invalid value: \"a.b\"");
}
