//! Tests lists of objects: their form, order, pages, selectors and resource versions.

use serde_json::{Value, json};

use crate::bench::{Bench, names, text, version};

async fn labeled(t: &Bench, name: &str, labels: Value) {
    t.create_with(name, "labels", labels).await.created();
}

async fn selected(t: &Bench, query: &str) -> Vec<String> {
    names(&t.list(query).await.ok())
}

/// A list of objects has a kind and a resource version of its own. Its items are ordered by name.
pub(crate) async fn is_ordered_by_name(t: &Bench) {
    let empty = t.get(&t.widgets()).await.ok();
    assert_eq!(empty["items"], json!([]));
    assert!(version(&empty) > 0);
    for name in ["b", "c", "a"] {
        t.make(name, 1).await;
    }
    let newest = version(&t.get(&t.widget("a")).await.ok());
    let list = t.get(&t.widgets()).await.ok();
    assert_eq!(list["kind"], "WidgetList");
    assert_eq!(list["apiVersion"], "conformance.test/v1");
    assert!(version(&list) >= newest);
    assert_eq!(names(&list), ["a", "b", "c"]);
    assert_eq!(list["items"][0]["kind"], "Widget");
    assert_eq!(list["items"][0]["apiVersion"], "conformance.test/v1");
}

/// In a list of a core kind, such as Secrets, the items don't repeat the kind and API version, which follow from
/// the list's own.
pub(crate) async fn of_a_core_kind_leaves_out_the_items_kind(t: &Bench) {
    t.make_config_map("a").await;
    let list = t.get(&t.core("configmaps")).await.ok();
    assert_eq!(list["kind"], "ConfigMapList");
    assert_eq!(list["items"][0].get("kind"), None);
    assert_eq!(list["items"][0].get("apiVersion"), None);
}

/// If a client requests a list in pages, no page has more items than requested, and all pages show the resource
/// version of the first.
pub(crate) async fn pages_show_one_version(t: &Bench) {
    for name in ["a", "b", "c", "d", "e"] {
        t.make(name, 1).await;
    }
    let first = t.list("limit=2").await.ok();
    assert_eq!(names(&first), ["a", "b"]);
    assert_eq!(first["metadata"]["remainingItemCount"], 3);
    t.make("bb", 1).await;
    t.delete(&t.widget("d")).await.ok();

    let mut token = text(&first["metadata"]["continue"]);
    let mut rest = Vec::new();
    while !token.is_empty() {
        let page = t.list(&format!("limit=2&continue={token}")).await.ok();
        assert_eq!(version(&page), version(&first));
        rest.extend(names(&page));
        token = text(&page["metadata"]["continue"]);
    }
    assert_eq!(rest, ["c", "d", "e"]);
}

/// The last page of a list has no `continue` token.
pub(crate) async fn last_page_has_no_continuation(t: &Bench) {
    for name in ["a", "b"] {
        t.make(name, 1).await;
    }
    for limit in ["2", "3", "0"] {
        let page = t.list(&format!("limit={limit}")).await.ok();
        assert_eq!(names(&page), ["a", "b"], "limit {limit}");
        assert_eq!(text(&page["metadata"]["continue"]), "", "limit {limit}");
        assert_eq!(page["metadata"].get("remainingItemCount"), None);
    }
}

/// In a page of a list with a selector, the API server doesn't say how many objects remain.
pub(crate) async fn selected_pages_dont_count_the_rest(t: &Bench) {
    for name in ["a", "b", "c"] {
        labeled(t, name, json!({ "x": "1" })).await;
    }
    let page = t.list("limit=1&labelSelector=x").await.ok();
    assert_eq!(names(&page), ["a"]);
    assert!(page["metadata"]["continue"].is_string());
    assert_eq!(page["metadata"].get("remainingItemCount"), None);
}

/// A list is refused for a `continue` token that the API server hasn't issued, an invalid label selector, a
/// resource version that isn't a number, and `resourceVersionMatch` without a resource version.
pub(crate) async fn of_bad_parameters_is_refused(t: &Bench) {
    let answer = t.list("limit=1&continue=bm9uc2Vuc2U").await;
    answer.bad_request("continue key is not valid");
    for selector in ["a%20b", "tier%20in%20%28", "%3Dx", "a%3D%3D%3Db"] {
        let answer = t.list(&format!("labelSelector={selector}")).await;
        answer.refused(400, "BadRequest");
    }
    t.list("resourceVersion=abc").await.bad_request("abc");
    let answer = t.list("resourceVersionMatch=NotOlderThan").await;
    answer.invalid("resourceVersionMatch is forbidden unless resourceVersion is provided");
}

/// Label selectors of a list support equality, sets and existence, alone and together.
pub(crate) async fn label_selectors(t: &Bench) {
    labeled(t, "a", json!({ "tier": "web", "env": "prod" })).await;
    labeled(t, "b", json!({ "tier": "db", "env": "prod" })).await;
    labeled(t, "c", json!({ "tier": "db" })).await;
    labeled(t, "d", json!({})).await;
    for (selector, expected) in [
        ("tier%3Ddb", vec!["b", "c"]),
        ("tier%3D%3Ddb", vec!["b", "c"]),
        ("tier%21%3Ddb", vec!["a", "d"]),
        ("tier", vec!["a", "b", "c"]),
        ("%21tier", vec!["d"]),
        ("tier%20in%20%28web%2Cdb%29", vec!["a", "b", "c"]),
        ("tier%20notin%20%28db%29", vec!["a", "d"]),
        ("tier%3Ddb%2Cenv%3Dprod", vec!["b"]),
        ("tier%2C%21env", vec!["c"]),
        ("", vec!["a", "b", "c", "d"]),
    ] {
        let found = selected(t, &format!("labelSelector={selector}")).await;
        assert_eq!(found, expected, "{selector}");
    }
}

/// Field selectors of a list can select objects by name, by namespace, and by the fields that the
/// `CustomResourceDefinition` names.
pub(crate) async fn field_selectors(t: &Bench) {
    for (name, size, color) in [("a", 1, "red"), ("b", 2, "red"), ("c", 2, "green")] {
        let spec = json!({ "size": size, "color": color });
        t.create(name, spec).await.created();
    }
    t.make("d", 1).await;
    let own = format!("metadata.namespace%3D{}", t.namespace);
    for (selector, expected) in [
        ("metadata.name%3Db", vec!["b"]),
        ("metadata.name%21%3Db", vec!["a", "c", "d"]),
        ("spec.color%3Dred", vec!["a", "b"]),
        ("spec.color%3Dblue", vec!["d"]),
        ("spec.color%21%3Dred", vec!["c", "d"]),
        ("spec.size%3D2%2Cspec.color%3Dred", vec!["b"]),
        (own.as_str(), vec!["a", "b", "c", "d"]),
        ("metadata.namespace%3Delsewhere", vec![]),
    ] {
        let found = selected(t, &format!("fieldSelector={selector}")).await;
        assert_eq!(found, expected, "{selector}");
    }
}

/// A list is refused if its field selector names a field that isn't selectable, rather than returned empty.
pub(crate) async fn of_an_unselectable_field_is_refused(t: &Bench) {
    t.list("fieldSelector=spec.note%3Dx")
        .await
        .refused(400, "BadRequest")
        .saying("field label not supported: spec.note");
    let path = t.core("configmaps?fieldSelector=data.a%3D1");
    t.get(&path).await.bad_request("data.a");
}

/// A list with resource version 0 accepts any state of the objects, so the API server answers without waiting.
pub(crate) async fn at_any_version(t: &Bench) {
    t.make("a", 1).await;
    // The answer may come from a cache that is behind, but not for ever.
    t.until("the object is listed", async || {
        selected(t, "resourceVersion=0").await == ["a"]
    })
    .await;
}

/// A list with a known resource version shows the objects as they were at this version or later.
pub(crate) async fn not_older_than_a_version(t: &Bench) {
    let made = t.make("a", 1).await;
    let query = format!("resourceVersion={}", version(&made));
    let list = t.list(&query).await.ok();
    assert!(version(&list) >= version(&made));
    assert_eq!(names(&list), ["a"]);
}

/// The API server can return only the metadata of an object or of the items in a list.
pub(crate) async fn of_metadata_alone(t: &Bench) {
    let made = t.make("a", 1).await;
    let accept = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
    let one = t.get_as(&t.widget("a"), accept).await.ok();
    assert_eq!(one["kind"], "PartialObjectMetadata");
    assert_eq!(one["apiVersion"], "meta.k8s.io/v1");
    assert_eq!(one["metadata"]["uid"], made["metadata"]["uid"]);
    assert_eq!(one.get("spec"), None);

    let accept = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";
    let list = t.get_as(&t.widgets(), accept).await.ok();
    assert_eq!(list["kind"], "PartialObjectMetadataList");
    assert_eq!(names(&list), ["a"]);
    assert_eq!(list["items"][0].get("spec"), None);
}
