//! Tests how a `CustomResourceDefinition` comes into force, changes and is deleted.

use serde_json::{Value, json};

use crate::bench::{Answer, Bench, DEFINITIONS, Patch, is_condition_true, names, unique};

/// `CustomResourceDefinition` for one test case: the kind `things` in a group with a unique name.
struct Things {
    group: String,
    definition: Value,
}

impl Things {
    fn new(schema: &Value) -> Self {
        let group = format!("{}.test", unique("things"));
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("things.{group}") },
            "spec": {
                "group": group, "scope": "Namespaced",
                "names": { "kind": "Thing", "plural": "things" },
                "versions": [{
                    "name": "v1", "served": true, "storage": true,
                    "schema": { "openAPIV3Schema": schema },
                }],
            },
        });
        Self { group, definition }
    }

    /// Returns the API path of the definition.
    fn definition_path(&self) -> String {
        format!("{DEFINITIONS}/{}", self.name())
    }

    async fn create(&self, t: &Bench, name: &str, spec: Value) -> Answer {
        let thing = json!({
            "apiVersion": format!("{}/v1", self.group), "kind": "Thing",
            "metadata": { "name": name }, "spec": spec,
        });
        t.post(&self.path(t), &thing).await
    }

    fn name(&self) -> String {
        format!("things.{}", self.group)
    }

    fn path(&self, t: &Bench) -> String {
        t.path(&self.group, "things")
    }
}

fn schema_with_spec(properties: Value) -> Value {
    json!({
        "type": "object",
        "properties": { "spec": { "type": "object", "properties": properties } },
    })
}

/// The API server fills in the defaults of a `CustomResourceDefinition`, and reports in its status when it serves
/// the kind.
pub(crate) async fn comes_into_force(t: &Bench) {
    let things = Things::new(&schema_with_spec(json!({ "a": { "type": "string" } })));
    let made = t.post(DEFINITIONS, &things.definition).await.created();
    assert_eq!(made["spec"]["names"]["singular"], "thing", "by default");
    assert_eq!(made["spec"]["names"]["listKind"], "ThingList", "by default");
    assert_eq!(made["spec"]["conversion"]["strategy"], "None", "by default");
    t.wait_established(&things.name()).await;
    let found = t.get(&things.definition_path()).await.ok();
    assert!(is_condition_true(&found, "NamesAccepted"));
    assert_eq!(found["status"]["storedVersions"], json!(["v1"]));
    assert_eq!(found["status"]["acceptedNames"]["kind"], "Thing");
    things.create(t, "a", json!({ "a": "x" })).await.created();
    t.delete(&things.definition_path()).await.accepted();
}

/// Deleting a `CustomResourceDefinition` also removes its kind and all objects of it.
pub(crate) async fn goes_with_its_objects(t: &Bench) {
    let things = Things::new(&schema_with_spec(json!({ "a": { "type": "string" } })));
    t.install(&things.definition).await;
    things.create(t, "a", json!({})).await.created();
    t.delete(&things.definition_path()).await.accepted();
    t.until_code(&things.path(t), 404).await;
    t.until_code(&things.definition_path(), 404).await;
    t.install(&things.definition).await;
    let left = names(&t.get(&things.path(t)).await.ok());
    assert_eq!(left, [""; 0], "made anew it has no objects");
    t.delete(&things.definition_path()).await.accepted();
}

/// After a change of a `CustomResourceDefinition`'s schema, new writes must match it, and its defaults also appear
/// in stored objects when they are read.
pub(crate) async fn changes_what_holds(t: &Bench) {
    let things = Things::new(&schema_with_spec(json!({ "a": { "type": "string" } })));
    t.install(&things.definition).await;
    things
        .create(t, "a", json!({ "a": "long" }))
        .await
        .created();
    let path = things.definition_path();
    let schema = schema_with_spec(json!({
        "a": { "type": "string", "maxLength": 2 }, "b": { "type": "integer", "default": 5 },
    }));
    let patch = json!([{
        "op": "replace", "path": "/spec/versions/0/schema/openAPIV3Schema", "value": schema,
    }]);
    t.patch(&path, Patch::Json, &patch).await.ok();
    let one = format!("{}/a", things.path(t));
    t.until("the default is read", async || {
        t.get(&one).await.ok()["spec"]["b"] == 5
    })
    .await;
    things
        .create(t, "b", json!({ "a": "long" }))
        .await
        .refused(422, "Invalid");
    t.delete(&path).await.accepted();
}

/// In a `CustomResourceDefinition`'s schema, every part needs a type, a default must be valid, and a CEL rule must
/// compile and give a bool. The refusal has the path of the mistake.
pub(crate) async fn of_a_bad_schema_is_refused(t: &Bench) {
    let create = async |schema: Value| t.post(DEFINITIONS, &Things::new(&schema).definition).await;
    let mut schema = schema_with_spec(json!({ "a": { "type": "string" } }));
    schema["properties"]["spec"]["x-kubernetes-validations"] =
        json!([{ "rule": "self.nothing == 1" }]);
    create(schema)
        .await
        .invalid(
            "spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule: \
             Invalid value",
        )
        .mentioning("undefined field 'nothing'");
    let no_bool = json!([{ "rule": "self + 'x'" }]);
    for (field, why) in [
        (
            json!({ "type": "string", "maxLength": 3, "x-kubernetes-validations": no_bool }),
            "x-kubernetes-validations[0].rule: Invalid value",
        ),
        (
            json!({ "type": "string", "maxLength": 1, "default": "long" }),
            "properties[a].default: ",
        ),
    ] {
        create(schema_with_spec(json!({ "a": field })))
            .await
            .invalid(why);
    }
    let untyped = json!({ "type": "object", "properties": { "spec": { "properties": {} } } });
    create(untyped)
        .await
        .invalid("properties[spec].type: Required value");
}

/// A `CustomResourceDefinition` must be named `plural.group` and have one storage version. In a group of Kubernetes
/// itself it needs an approval annotation.
pub(crate) async fn of_bad_names_or_versions_is_refused(t: &Bench) {
    let valid = Things::new(&schema_with_spec(json!({}))).definition;
    let mut misnamed = valid.clone();
    misnamed["metadata"]["name"] = "other.things.test".into();
    t.post(DEFINITIONS, &misnamed).await
        .invalid("metadata.name: Invalid value: \"other.things.test\": must be spec.names.plural+\".\"+spec.group");
    let mut unstored = valid.clone();
    unstored["spec"]["versions"][0]["storage"] = false.into();
    t.post(DEFINITIONS, &unstored)
        .await
        .invalid("must have exactly one version marked as storage version");
    let mut protected = valid;
    protected["spec"]["group"] = "things.k8s.io".into();
    protected["metadata"]["name"] = "things.things.k8s.io".into();
    t.post(DEFINITIONS, &protected)
        .await
        .invalid("api-approved.kubernetes.io");
}
