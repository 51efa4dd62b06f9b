//! Tests how an API server deletes objects, with finalizers and preconditions.

use serde_json::json;

use crate::bench::{Bench, config_map, names, text, unique, version};

/// Creates the widget `a` with a finalizer.
pub(crate) async fn make_with_finalizer(t: &Bench) {
    let finalizers = json!(["conformance.test/one"]);
    t.create_with("a", "finalizers", finalizers).await.created();
}

/// If the API server deletes an object at once, its answer names the object. So does the 404 of later requests.
pub(crate) async fn answers_which_object_is_gone(t: &Bench) {
    let made = t.make("a", 1).await;
    let answer = t.delete(&t.widget("a")).await.ok();
    assert_eq!(answer["kind"], "Status");
    assert_eq!(answer["status"], "Success");
    assert_eq!(
        answer["details"],
        json!({
            "name": "a", "group": "conformance.test", "kind": "widgets",
            "uid": made["metadata"]["uid"],
        })
    );
    let path = t.widget("a");
    for answer in [
        t.get(&path).await,
        t.delete(&path).await,
        t.merge(&path, &json!({})).await,
    ] {
        answer
            .refused(404, "NotFound")
            .saying("widgets.conformance.test \"a\" not found")
            .about("widgets", "conformance.test", "a");
    }
}

/// A UID as precondition prevents the deletion of another object with the same name.
pub(crate) async fn with_another_uid_conflicts(t: &Bench) {
    let made = t.make("a", 1).await;
    let other = "00000000-0000-0000-0000-000000000000";
    let options = json!({ "preconditions": { "uid": other } });
    t.delete_with(&t.widget("a"), &options).await
    .refused(409, "Conflict")
    .saying(&format!(
        "Operation cannot be fulfilled on Widget.conformance.test \"a\": the UID in the precondition \
         ({other}) does not match the UID in record ({}). The object might have been deleted and \
         then recreated",
        text(&made["metadata"]["uid"])
    ));
    t.get(&t.widget("a")).await.ok();
    let uid = &made["metadata"]["uid"];
    // These are the options that kubectl sends.
    let options = json!({
        "kind": "DeleteOptions", "apiVersion": "v1",
        "propagationPolicy": "Background", "preconditions": { "uid": uid },
    });
    t.delete_with(&t.widget("a"), &options).await.ok();
    t.get(&t.widget("a")).await.refused(404, "NotFound");
}

/// A resource version as precondition prevents the deletion of an object that has changed since the client read it.
pub(crate) async fn with_a_stale_version_conflicts(t: &Bench) {
    let mut object = t.make("a", 1).await;
    let stale = version(&object);
    object["spec"]["size"] = 2.into();
    let fresh = version(&t.put(&t.widget("a"), &object).await.ok());
    let guarded =
        |version: u64| json!({ "preconditions": { "resourceVersion": version.to_string() } });
    t.delete_with(&t.widget("a"), &guarded(stale))
        .await
        .refused(409, "Conflict")
        .saying(&format!(
            "Operation cannot be fulfilled on Widget.conformance.test \"a\": the ResourceVersion in the \
             precondition ({stale}) does not match the ResourceVersion in record ({fresh}). The \
             object might have been modified"
        ));
    t.delete_with(&t.widget("a"), &guarded(fresh)).await.ok();
}

/// A deleted object stays, and keeps its name, until its last finalizer is removed. Deleting it again changes nothing.
pub(crate) async fn waits_for_finalizers(t: &Bench) {
    let finalizers = json!(["conformance.test/one", "conformance.test/two"]);
    t.create_with("a", "finalizers", finalizers).await.created();

    let mut terminating = t.delete(&t.widget("a")).await.ok();
    assert_eq!(
        terminating["kind"], "Widget",
        "the object itself is the answer"
    );
    assert!(terminating["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(terminating["metadata"]["deletionGracePeriodSeconds"], 0);
    assert_eq!(terminating["metadata"]["generation"], 2);
    assert_eq!(t.get(&t.widget("a")).await.ok(), terminating);
    assert_eq!(t.delete(&t.widget("a")).await.ok(), terminating);
    let namesake = t.create("a", json!({ "size": 1 })).await;
    namesake.refused(409, "AlreadyExists");

    terminating["metadata"]["finalizers"] = json!(["conformance.test/two"]);
    let mut last = t.put(&t.widget("a"), &terminating).await.ok();
    assert_eq!(
        last["metadata"]["deletionTimestamp"],
        terminating["metadata"]["deletionTimestamp"]
    );
    last["metadata"]["finalizers"] = json!([]);
    t.put(&t.widget("a"), &last).await.ok();
    t.get(&t.widget("a")).await.refused(404, "NotFound");
}

/// An object that is being deleted can't get a new finalizer, but may change otherwise.
pub(crate) async fn forbids_new_finalizers(t: &Bench) {
    make_with_finalizer(t).await;
    let mut terminating = t.delete(&t.widget("a")).await.ok();

    terminating["spec"]["size"] = 2.into();
    let mut terminating = t.put(&t.widget("a"), &terminating).await.ok();
    terminating["metadata"]["finalizers"] = json!(["conformance.test/one", "conformance.test/new"]);
    t.put(&t.widget("a"), &terminating).await.invalid_for(&[
        "FieldValueForbidden metadata.finalizers: Forbidden: no new finalizers can be added \
             if the object is being deleted, found new finalizers \
             []string{\"conformance.test/new\"}",
    ]);
}

/// A dry run of a deletion deletes nothing.
pub(crate) async fn dry_run_deletes_nothing(t: &Bench) {
    let made = t.make("a", 1).await;
    t.delete(&format!("{}?dryRun=All", t.widget("a")))
        .await
        .ok();
    let options = json!({ "dryRun": ["All"] });
    t.delete_with(&t.widget("a"), &options).await.ok();
    assert_eq!(t.get(&t.widget("a")).await.ok(), made);
}

/// A dry run of a deletion answers with the object as it would be, if a finalizer would keep it.
pub(crate) async fn dry_run_shows_what_a_finalizer_keeps(t: &Bench) {
    make_with_finalizer(t).await;
    let path = t.widget("a");
    let before = t.get(&path).await.ok();
    let answer = t.delete(&format!("{path}?dryRun=All")).await.ok();
    assert_eq!(answer["kind"], "Widget");
    assert!(answer["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(t.get(&path).await.ok(), before);
}

/// A request to delete all objects of a kind deletes those that its label selector matches, and answers with the
/// deleted objects.
pub(crate) async fn of_a_collection_follows_the_selector(t: &Bench) {
    for (name, team) in [("a", "x"), ("b", "x"), ("c", "y")] {
        t.create_with(name, "labels", json!({ "team": team }))
            .await
            .created();
    }
    let gone = t
        .delete(&format!("{}?labelSelector=team%3Dx", t.widgets()))
        .await
        .ok();
    assert_eq!(gone["kind"], "WidgetList");
    assert_eq!(names(&gone), ["a", "b"]);
    assert_eq!(names(&t.get(&t.widgets()).await.ok()), ["c"]);
}

/// A request to delete all objects of a core kind in a namespace deletes them all, and none in another namespace.
pub(crate) async fn of_a_collection_stays_in_its_namespace(t: &Bench) {
    let other = unique("other");
    t.new_namespace(&other).await;
    let elsewhere = format!("/api/v1/namespaces/{other}/configmaps");
    for path in [&t.core("configmaps"), &elsewhere] {
        t.post(path, &config_map("a")).await.created();
    }
    t.delete(&t.core("configmaps")).await.ok();
    assert_eq!(names(&t.get(&t.core("configmaps")).await.ok()), [""; 0]);
    assert_eq!(names(&t.get(&elsewhere).await.ok()), ["a"]);
}
