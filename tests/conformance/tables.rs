//! Tests the tables that an API server returns for `kubectl get`.

use serde_json::{Value, json};

use crate::bench::{Bench, text};

const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";

/// Returns the name, type and priority of each column of a table.
fn columns(table: &Value) -> Vec<String> {
    let describe = |column: &Value| {
        let (name, type_) = (text(&column["name"]), text(&column["type"]));
        format!("{name} {type_} {}", column["priority"])
    };
    let columns = table["columnDefinitions"].as_array().unwrap();
    columns.iter().map(describe).collect()
}

/// The table of a custom resource, which `kubectl get` prints, shows the name and then the printer columns of the
/// `CustomResourceDefinition`.
pub(crate) async fn of_a_custom_resource(t: &Bench) {
    let spec = json!({ "size": 7, "note": "hi" });
    t.create("a", spec).await.created();
    t.make("b", 1).await;
    let ready = json!({ "status": { "conditions": [
        { "type": "Other", "status": "False" }, { "type": "Ready", "status": "True" },
    ]}});
    t.merge(&format!("{}/status", t.widget("a")), &ready)
        .await
        .ok();

    let table = t.get_as(&t.widgets(), TABLE).await.ok();
    assert_eq!(table["kind"], "Table");
    assert_eq!(table["apiVersion"], "meta.k8s.io/v1");
    assert_eq!(
        columns(&table),
        [
            "Name string 0",
            "Color string 0",
            "Size integer 0",
            "Ready string 0",
            "Note string 1",
            "Age date 0",
        ]
    );
    let definitions = &table["columnDefinitions"];
    assert_eq!(definitions[0]["format"], "name");
    assert_eq!(definitions[1]["description"], "What it looks like");
    let rows = table["rows"].as_array().unwrap();
    let cells = rows[0]["cells"].as_array().unwrap();
    assert_eq!(json!(cells[..5]), json!(["a", "blue", 7, "True", "hi"]));
    assert!(age_like(&cells[5]), "{}", cells[5]);
    // An absent value is null.
    let cells = rows[1]["cells"].as_array().unwrap();
    assert_eq!(json!(cells[..5]), json!(["b", "blue", 1, null, null]));
    assert_eq!(rows[0]["object"]["kind"], "PartialObjectMetadata");
    assert_eq!(rows[0]["object"]["metadata"]["name"], "a");
    assert!(table["metadata"]["resourceVersion"].is_string());
}

/// Returns whether a table cell has an age as kubectl writes it: `0s`, `12m`, `3d4h`.
fn age_like(cell: &Value) -> bool {
    let age = regex::Regex::new("^[0-9][0-9smhdy]*$").unwrap();
    age.is_match(&text(cell))
}

/// The table that `kubectl get` requests for a single object has one row.
pub(crate) async fn of_one_object(t: &Bench) {
    t.make("a", 7).await;
    let table = t.get_as(&t.widget("a"), TABLE).await.ok();
    assert_eq!(table["rows"].as_array().unwrap().len(), 1);
    assert_eq!(table["rows"][0]["cells"][0], "a");
}

/// Each row of a table for kubectl comes with as much of its object as the client requests: all, the metadata, or
/// nothing.
pub(crate) async fn with_as_much_of_the_object_as_asked(t: &Bench) {
    t.make("a", 7).await;
    let with = async |what: &str| {
        let path = format!("{}?includeObject={what}", t.widgets());
        t.get_as(&path, TABLE).await.ok()["rows"][0]["object"].clone()
    };
    assert_eq!(with("None").await, Value::Null);
    assert_eq!(with("Metadata").await["kind"], "PartialObjectMetadata");
    assert_eq!(with("Object").await["spec"]["size"], 7);
}

/// The API server can send the events of a watch as tables, as `kubectl get --watch` requests.
pub(crate) async fn of_a_watch(t: &Bench) {
    t.make("a", 7).await;
    let mut watch = t.watch_as(&t.widgets(), "", TABLE).await;
    let first = watch.next().await;
    assert_eq!(first["type"], "ADDED");
    assert_eq!(first["object"]["kind"], "Table");
    assert_eq!(columns(&first["object"]).len(), 6);
    assert_eq!(first["object"]["rows"][0]["cells"][2], 7);
    t.make("b", 8).await;
    let second = watch.next().await;
    assert_eq!(second["object"]["rows"][0]["cells"][0], "b");
    assert_eq!(
        second["object"]["columnDefinitions"],
        Value::Null,
        "the columns come once"
    );
}

/// Tables of core kinds, which `kubectl get` prints, have the same columns as in a real cluster.
pub(crate) async fn of_core_kinds(t: &Bench) {
    t.make_config_map("a").await;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a" }, "stringData": { "k": "v" },
    });
    t.post(&t.core("secrets"), &secret).await.created();
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": { "name": "a" }, "spec": { "holderIdentity": "me" },
    });
    let leases = t.path("coordination.k8s.io", "leases");
    t.post(&leases, &lease).await.created();
    let namespace = format!("/api/v1/namespaces/{}", t.namespace);
    for (path, headings, cells) in [
        (t.core("configmaps"), "Name Data Age", json!(["a", 1])),
        (
            t.core("secrets"),
            "Name Type Data Age",
            json!(["a", "Opaque", 1]),
        ),
        (leases, "Name Holder Age", json!(["a", "me"])),
        (namespace, "Name Status Age", json!([t.namespace, "Active"])),
    ] {
        let table = t.get_as(&path, TABLE).await.ok();
        let expected = headings.split(' ').map(|name| format!("{name} string 0"));
        assert_eq!(columns(&table), expected.collect::<Vec<_>>(), "{path}");
        let row = table["rows"][0]["cells"].as_array().unwrap();
        let (age, others) = row.split_last().unwrap();
        assert_eq!(json!(others), cells, "{path}");
        assert!(age_like(age), "{path}");
    }
}
