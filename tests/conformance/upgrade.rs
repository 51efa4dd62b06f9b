//! Applies another release's `CustomResourceDefinition` of Observations to an API server that holds some already.

use http::Method;
use serde_json::{Value, json};

use crate::{
    bench::{Bench, DEFINITIONS, from_yaml, name_of, unique},
    kinds::{self, OBSERVATIONS},
};

/// A group of the test's own, so that other cases keep the definition that they have.
const GROUP: &str = "upgrade.test";

/// Definition of Observations in the group [`GROUP`]. With `is_atomic`, etcd keeps `spec` as one value in
/// `managedFields`; earlier releases have it keep each field.
fn definition(is_atomic: bool) -> Value {
    let mut definition = from_yaml(OBSERVATIONS);
    definition["metadata"]["name"] = format!("observations.{GROUP}").into();
    definition["spec"]["group"] = GROUP.into();
    definition["spec"]["names"]["shortNames"] = json!([]);
    let schema = &mut definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let spec = schema["properties"]["spec"].as_object_mut().unwrap();
    assert_eq!(spec["x-kubernetes-map-type"], "atomic");
    if !is_atomic {
        spec.remove("x-kubernetes-map-type");
    }
    definition
}

/// Returns the number of fields of `spec` for which the API server remembers who wrote them.
fn managed_spec_fields(object: &Value) -> usize {
    let managers = object["metadata"]["managedFields"].as_array().unwrap();
    let fields = managers
        .iter()
        .filter_map(|manager| manager["fieldsV1"]["f:spec"].as_object());
    fields.map(serde_json::Map::len).sum()
}

async fn create(t: &Bench, path: &str) -> Value {
    let mut object = kinds::observation(&json!({ "a": 1 }));
    object["apiVersion"] = format!("{GROUP}/v1").into();
    object["metadata"]["name"] = unique("o").into();
    t.post(path, &object).await.created()
}

/// Replaces the definition, and waits until new Observations follow it.
async fn replace(t: &Bench, path: &str, is_atomic: bool) {
    let name = format!("{DEFINITIONS}/observations.{GROUP}");
    let spec = json!({ "spec": definition(is_atomic)["spec"] });
    t.merge(&name, &spec).await.ok();
    t.eventually("the definition is in force", async || {
        let is_there = managed_spec_fields(&create(t, path).await) == 0;
        (is_there == is_atomic).then_some(())
    })
    .await;
}

/// Writes an Observation in each way that users and cores do: its status, its count, and both by `kubectl apply
/// --server-side`.
async fn assert_writable(t: &Bench, path: &str, made: &Value) {
    let name = name_of(made);
    let path = format!("{path}/{name}");
    let processed = json!({ "status": { "processed": true } });
    let status = format!("{path}/status");
    t.merge(&status, &processed).await.ok();
    let mut now = t.get(&path).await.ok();
    assert_eq!(now["status"]["processed"], true);
    assert_eq!(now["spec"], made["spec"]);
    now["spec"]["count"] = (now["spec"]["count"].as_i64().unwrap() + 1).into();
    let counted = t.put(&path, &now).await.ok();
    let applied = json!({
        "apiVersion": counted["apiVersion"], "kind": "Observation", "metadata": { "name": name },
        "spec": counted["spec"],
    });
    let apply = format!("{path}?fieldManager=somebody&force=true");
    let content_type = "application/apply-patch+yaml";
    let after = t
        .send_as(Method::PATCH, &apply, content_type, applied)
        .await;
    assert_eq!(after.ok()["spec"], counted["spec"]);
    let other = json!({ "spec": { "severity": "low" } });
    let refused = t.merge(&path, &other).await;
    refused.invalid("immutable");
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn observations_outlive_an_upgrade_and_a_rollback() {
    let t = crate::real::bench().await;
    t.install(&definition(false)).await;
    let path = format!("/apis/{GROUP}/v1/namespaces/{}/observations", t.namespace);
    let old = create(&t, &path).await;
    assert!(managed_spec_fields(&old) > 5, "{old}");
    replace(&t, &path, true).await;
    let new = create(&t, &path).await;
    assert_writable(&t, &path, &old).await;
    assert_writable(&t, &path, &new).await;
    replace(&t, &path, false).await;
    for object in [&old, &new] {
        let name = name_of(object);
        let now = t.get(&format!("{path}/{name}")).await.ok();
        assert_writable(&t, &path, &now).await;
    }
}
