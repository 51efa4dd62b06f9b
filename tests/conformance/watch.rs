//! Tests watches: their start at a resource version, bookmarks, the error 410 and selectors.

use futures::StreamExt as _;
use kube::{
    Api, ResourceExt as _,
    api::{ApiResource, DynamicObject, GroupVersionKind},
    runtime::{WatchStreamExt as _, watcher},
};
use serde_json::{Value, json};

use crate::bench::{
    Bench, PATIENCE, Refusal, Watch, small_widget, text, unique, version, widgets_in,
};

async fn list_version(t: &Bench) -> u64 {
    version(&t.get(&t.widgets()).await.ok())
}

/// Watches the widgets from the present resource version on; `query` has further parameters.
async fn watch_from_now(t: &Bench, query: &str) -> Watch {
    let query = format!("&resourceVersion={}{query}", list_version(t).await);
    t.watch(&t.widgets(), &query).await
}

/// A watch from a list's resource version shows every change once, in order, each with its own resource version.
pub(crate) async fn from_a_version_shows_every_change(t: &Bench) {
    t.make("before", 1).await;
    let start = list_version(t).await;
    let made = t.make("a", 1).await;
    let mut object = made.clone();
    object["spec"]["size"] = 2.into();
    let changed = t.put(&t.widget("a"), &object).await.ok();
    t.delete(&t.widget("a")).await.ok();

    let query = format!("&resourceVersion={start}");
    let mut watch = t.watch(&t.widgets(), &query).await;
    let added = watch.next().await;
    assert_eq!((&added["type"], &added["object"]), (&json!("ADDED"), &made));
    let modified = watch.next().await;
    assert_eq!(modified["type"], "MODIFIED");
    assert_eq!(modified["object"], changed);
    let deleted = watch.next().await;
    assert_eq!(deleted["type"], "DELETED");
    assert_eq!(deleted["object"]["spec"]["size"], 2, "the last state");
    // The deletion has a version of its own.
    assert!(version(&deleted["object"]) > version(&changed));
}

/// Without a resource version, a watch begins with the existing objects, as events of the type ADDED.
pub(crate) async fn without_a_version_begins_with_what_is_there(t: &Bench) {
    for name in ["b", "a"] {
        t.make(name, 1).await;
    }
    let mut watch = t.watch(&t.widgets(), "").await;
    let mut first = watch.names(2).await;
    first.sort();
    assert_eq!(first, ["ADDED a", "ADDED b"]);
    t.make("c", 1).await;
    assert_eq!(watch.names(1).await, ["ADDED c"]);
}

/// In a watch with a label selector, an object that begins to match is shown as added, and one that no longer
/// matches as deleted.
pub(crate) async fn by_label_shows_coming_and_going(t: &Bench) {
    let mut watch = watch_from_now(t, "&labelSelector=on%3Dyes").await;
    let label = |value: Value| json!({ "metadata": { "labels": { "on": value } } });
    t.make("a", 1).await;
    for (value, expected) in [("yes", "ADDED a"), ("no", "DELETED a"), ("yes", "ADDED a")] {
        t.merge(&t.widget("a"), &label(value.into())).await.ok();
        assert_eq!(watch.names(1).await, [expected]);
    }
    let size = json!({ "spec": { "size": 2 } });
    t.merge(&t.widget("a"), &size).await.ok();
    assert_eq!(watch.names(1).await, ["MODIFIED a"]);
}

/// In a watch with a field selector, an object that begins to match is shown as added, and one that no longer
/// matches as deleted.
pub(crate) async fn by_field_shows_coming_and_going(t: &Bench) {
    let mut watch = watch_from_now(t, "&fieldSelector=spec.color%3Dred").await;
    t.make("a", 1).await;
    for (color, expected) in [("red", "ADDED a"), ("green", "DELETED a")] {
        let body = json!({ "spec": { "color": color } });
        t.merge(&t.widget("a"), &body).await.ok();
        assert_eq!(watch.names(1).await, [expected]);
    }
}

/// A watch can select a single object by its name.
pub(crate) async fn of_one_name(t: &Bench) {
    let mut watch = watch_from_now(t, "&fieldSelector=metadata.name%3Db").await;
    for name in ["a", "b"] {
        t.make(name, 1).await;
    }
    assert_eq!(watch.names(1).await, ["ADDED b"]);
}

/// A watch shows the deletion of an object with a finalizer as a change, and as a deletion once the finalizer is
/// removed.
pub(crate) async fn shows_deletion_by_finalizer(t: &Bench) {
    let mut watch = watch_from_now(t, "").await;
    crate::delete::make_with_finalizer(t).await;
    t.delete(&t.widget("a")).await.ok();
    let none = json!({ "metadata": { "finalizers": null } });
    t.merge(&t.widget("a"), &none).await.ok();
    assert_eq!(watch.names(3).await, ["ADDED a", "MODIFIED a", "DELETED a"]);
}

/// Before the API server ends a watch at its timeout, it sends a bookmark with the resource version that the watch
/// has reached.
pub(crate) async fn ends_in_time_with_a_bookmark(t: &Bench) {
    let made = t.make("a", 1).await;
    let query = format!(
        "&resourceVersion={}&allowWatchBookmarks=true&timeoutSeconds=15",
        version(&made)
    );
    let mut watch = t.watch(&t.widgets(), &query).await;
    let mut last = Value::Null;
    while let Some(event) = watch.next_or_end().await {
        last = event;
    }
    assert_eq!(last["type"], "BOOKMARK");
    let object = &last["object"];
    assert_eq!(object["kind"], "Widget");
    assert_eq!(object["apiVersion"], "conformance.test/v1");
    assert!(version(object) >= version(&made));
    assert_eq!(object["metadata"].get("name"), None);
}

/// A watch from a resource version that the API server no longer remembers gets the error 410 as an event.
pub(crate) async fn from_a_forgotten_version_is_expired(t: &Bench) {
    t.make("a", 1).await;
    let mut watch = t.watch(&t.widgets(), "&resourceVersion=1").await;
    let event = watch.next().await;
    assert_eq!(event["type"], "ERROR");
    let refusal = Refusal::new(event["object"].clone(), 410, "Expired", event.to_string())
        .mentioning("too old resource version: 1 (");
    assert!(refusal.message().ends_with(')'));
    assert_eq!(watch.next_or_end().await, None);
}

/// A watch is refused if its resource version isn't a number.
pub(crate) async fn from_a_bad_version_is_refused(t: &Bench) {
    let answer = t
        .get(&format!("{}?watch=true&resourceVersion=abc", t.widgets()))
        .await;
    assert!(answer.code >= 400, "{answer}");
    assert!(answer.text.contains("abc"), "{answer}");
}

/// A watch from a resource version that doesn't exist yet shows no earlier changes and no error. It ends at its
/// timeout.
pub(crate) async fn from_a_version_still_to_come_shows_nothing_before_it(t: &Bench) {
    let to_come = list_version(t).await + 1_000_000;
    let query = format!("&resourceVersion={to_come}&timeoutSeconds=2");
    let mut watch = t.watch(&t.widgets(), &query).await;
    t.make("a", 1).await;
    assert_eq!(watch.next_or_end().await, None);
}

/// A watch can begin with the existing objects and demand that they are at least as new as some resource version.
/// If that version doesn't exist yet, the watch gets an event with an error.
pub(crate) async fn with_the_list_of_a_version_still_to_come_is_refused(t: &Bench) {
    let to_come = list_version(t).await + 1_000_000;
    let query = format!(
        "&resourceVersion={to_come}&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    );
    let mut watch = t.watch(&t.widgets(), &query).await;
    let event = watch.next().await;
    assert_eq!(event["type"], "ERROR");
    let status = event["object"].clone();
    let refusal = Refusal::new(status, 504, "Timeout", event.to_string())
        .mentioning(&format!("Too large resource version: {to_come}, current: "));
    assert!(refusal.message().starts_with("Timeout: "));
    assert_eq!(watch.next_or_end().await, None);
}

/// A watch and a list over all namespaces show the objects of each namespace.
pub(crate) async fn spans_namespaces(t: &Bench) {
    let start = list_version(t).await;
    let other = unique("other");
    t.new_namespace(&other).await;
    let mark = unique("mark");
    let all = "/apis/conformance.test/v1/widgets";
    let selector = format!("labelSelector=mark%3D{mark}");
    let query = format!("&resourceVersion={start}&{selector}");
    let mut watch = t.watch(all, &query).await;
    for namespace in [&t.namespace, &other] {
        let mut body = small_widget("a");
        body["metadata"]["labels"] = json!({ "mark": mark });
        let path = widgets_in(namespace);
        t.post(&path, &body).await.created();
        let event = watch.next().await;
        assert_eq!(text(&event["object"]["metadata"]["namespace"]), *namespace);
    }
    let list = t.get(&format!("{all}?{selector}")).await.ok();
    let items = list["items"].as_array().unwrap().iter();
    let mut namespaces: Vec<_> = items
        .map(|item| text(&item["metadata"]["namespace"]))
        .collect();
    namespaces.sort();
    assert_eq!(namespaces, [t.namespace.clone(), other]);
}

/// A watch may begin with the existing objects that it selects, followed by a bookmark (`sendInitialEvents`).
pub(crate) async fn may_begin_with_the_list(t: &Bench) {
    for name in ["a", "b"] {
        t.make(name, 1).await;
    }
    let query =
        "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true";
    // `kubectl wait` asks for one object by a field selector.
    let of_one = format!("{query}&fieldSelector=metadata.name%3Db");
    let mut one = t.watch(&t.widgets(), &of_one).await;
    assert_eq!(one.names(1).await, ["ADDED b"]);
    assert_eq!(one.next().await["type"], "BOOKMARK");
    let mut watch = t.watch(&t.widgets(), query).await;
    let mut first = watch.names(2).await;
    first.sort();
    assert_eq!(first, ["ADDED a", "ADDED b"]);
    let mark = watch.next().await;
    assert_eq!(mark["type"], "BOOKMARK");
    let annotations = &mark["object"]["metadata"]["annotations"];
    assert_eq!(annotations["k8s.io/initial-events-end"], "true");
    t.make("c", 1).await;
    // A real server may send further bookmarks at any time.
    let mut next = watch.names(1).await;
    while next == ["BOOKMARK "] {
        next = watch.names(1).await;
    }
    assert_eq!(next, ["ADDED c"]);
}

/// A watch can show only the metadata of the changed objects.
pub(crate) async fn of_metadata_alone(t: &Bench) {
    let start = list_version(t).await;
    let accept = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
    let mut watch = t
        .watch_as(&t.widgets(), &format!("&resourceVersion={start}"), accept)
        .await;
    t.make("a", 1).await;
    let event = watch.next().await;
    assert_eq!(event["type"], "ADDED");
    assert_eq!(event["object"]["kind"], "PartialObjectMetadata");
    assert_eq!(event["object"]["metadata"]["name"], "a");
    assert_eq!(event["object"].get("spec"), None);
}

/// The watcher of the crate `kube` works with this API server, and shows every change.
pub(crate) async fn as_kube_does_it(t: &Bench) {
    let kind = GroupVersionKind::gvk("conformance.test", "v1", "Widget");
    let resource = ApiResource::from_gvk(&kind);
    let api: Api<DynamicObject> = Api::namespaced_with(t.client.clone(), &t.namespace, &resource);
    t.make("a", 1).await;
    for config in [
        watcher::Config::default(),
        watcher::Config::default().any_semantic().page_size(1),
        watcher::Config::default().streaming_lists(),
    ] {
        let mut objects = Box::pin(watcher(api.clone(), config).applied_objects());
        let mut next_name = async || {
            let next = tokio::time::timeout(PATIENCE, objects.next()).await;
            let object = next.expect("the watch shows the object").unwrap();
            object.unwrap().name_any()
        };
        assert_eq!(next_name().await, "a");
        t.make("b", 1).await;
        assert_eq!(next_name().await, "b");
        t.delete(&t.widget("b")).await.ok();
    }
}
