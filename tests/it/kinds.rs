//! Tests that the Rust types of this project's kinds have the same defaults as the CRDs, and can read every object
//! that an API server accepts.

use api::{Ingestor, Observation, ShardMap, crds};
use base::Millis;
use embedded::store::{
    Action, Body, FieldValidation, Limits, Request, RequestContext, Store, Target, WriteOptions,
};
use proptest::{
    prelude::*,
    test_runner::{RngAlgorithm, TestRng, TestRunner},
};
use regex::Regex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{
    crds::{rules_of, schema_nodes, schema_of},
    repository::read,
};

const AT: RequestContext = RequestContext {
    now: Millis(1_795_428_000_000),
    entropy: 1,
};

/// Returns the storage layer of the embedded API server, with this project's CRDs.
fn store() -> Store {
    let mut store = Store::new(Limits::default());
    store.create_default_namespaces(&AT);
    for crd in crds() {
        let target = target("apiextensions.k8s.io", "customresourcedefinitions");
        let action = Action::Create(json!(crd), WriteOptions::default());
        store.apply(&AT, Request { target, action }).unwrap();
    }
    store
}

fn target(group: &str, plural: &str) -> Target {
    Target {
        group: group.to_owned(),
        version: "v1".to_owned(),
        plural: plural.to_owned(),
        ..Target::default()
    }
}

/// Creates an object in a strict dry run, and returns it with its defaults; `None` if it is refused.
fn admit(store: &mut Store, plural: &str, object: Value) -> Option<Value> {
    let mut target = target("zen.watcher.io", plural);
    target.namespace = Some("default".to_owned());
    let write = WriteOptions {
        fields: FieldValidation::Strict,
        dry_run: true,
        ..WriteOptions::default()
    };
    let action = Action::Create(object, write);
    match store.apply(&AT, Request { target, action }).ok()?.body {
        Body::Object(bytes) => Some(serde_json::from_slice(&bytes).unwrap()),
        _ => unreachable!("a creation returns the object"),
    }
}

/// Returns the table of test cases for a kind such as `ingestor`, which the conformance tests use, too.
fn cases(kind: &str) -> Value {
    serde_saphyr::from_str(&read(format!("tests/data/kinds/{kind}.yaml"))).unwrap()
}

/// Rules at different fields may share a message, so a case counts only for the field that it names.
#[test]
fn every_rule_has_a_case() {
    let index = Regex::new(r"\[[^\]]*\]").unwrap();
    let mut missing = Vec::new();
    for kind in crds().into_iter().map(|crd| crd.spec.names.kind) {
        let cases = cases(&kind.to_lowercase());
        let tables = ["creates", "updates", "statuses"].map(|table| cases[table].as_array());
        let rows = tables.into_iter().flatten().flatten();
        let refusals: Vec<(String, &str)> = rows
            .filter_map(|row| row["refused"].as_str().zip(row["says"].as_str()))
            .map(|(field, says)| (format!("{kind}.{}", index.replace_all(field, "[]")), says))
            .collect();
        let nodes = schema_nodes(&kind);
        assert!(nodes.iter().any(|(_, node)| rules_of(node).count() > 0));
        for (path, node) in &nodes {
            for rule in rules_of(node) {
                let field = format!("{path}{}", rule["fieldPath"].as_str().unwrap_or_default());
                let message = rule["message"].as_str().unwrap();
                let has_case = refusals.iter().any(|(refused, says)| {
                    refused.trim_end_matches('.') == field.as_str() && message.contains(*says)
                });
                if !has_case {
                    missing.push(format!("{field}: no case breaks the rule {message:?}"));
                }
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn defaults_agree_with_types() {
    let base = cases("ingestor")["base"].take();
    let filled = admit(&mut store(), "ingestors", base.clone()).unwrap();
    let spec = &filled["spec"];
    assert_eq!(spec["enabled"], true);
    assert_eq!(spec["source"]["webhook"]["response"]["status"], 202);
    let dedup = json!({ "strategy": "event", "window": "10m" });
    assert_eq!(spec["dedup"], dedup);
    let typed: Ingestor = serde_json::from_value(base).unwrap();
    let by_server: Ingestor = serde_json::from_value(filled).unwrap();
    assert_eq!(typed.spec, by_server.spec);
}

/// Generates random JSON values for a schema. A few of them are invalid.
fn any_value(schema: &Value) -> BoxedStrategy<Value> {
    let odd = json!([null, "", 0, -1, 1.5, 5.0, (1_i64 << 53) + 1, [], {}, true]);
    let odd = prop::sample::select(odd.as_array().unwrap().clone());
    prop_oneof![400 => good_value(schema), 1 => odd].boxed()
}

fn good_value(schema: &Value) -> BoxedStrategy<Value> {
    if let Some(words) = schema["enum"].as_array() {
        return prop::sample::select(words.clone()).boxed();
    }
    match schema["type"].as_str() {
        Some("boolean") => any::<bool>().prop_map(Value::from).boxed(),
        Some("integer") => good_integer(schema),
        Some("string") => good_string(schema),
        Some("array") => {
            let min = usize::try_from(schema["minItems"].as_u64().unwrap_or(0)).unwrap();
            prop::collection::vec(any_value(&schema["items"]), min..min + 3)
                .prop_map(Value::from)
                .boxed()
        }
        Some("object") if schema["additionalProperties"].is_object() => {
            let value = any_value(&schema["additionalProperties"]);
            prop::collection::btree_map("[a-z]{1,8}", value, 0..3)
                .prop_map(|map| json!(map))
                .boxed()
        }
        Some("object")
            if schema["x-kubernetes-preserve-unknown-fields"] == true
                && schema["properties"].is_null() =>
        {
            prop::collection::btree_map("[a-z.]{1,8}", any::<i32>(), 0..3)
                .prop_map(|map| json!(map))
                .boxed()
        }
        Some("object") => good_object(schema),
        // A text or a list of them.
        None => {
            let text = good_string(&schema["items"]);
            let list = prop::collection::vec(text.clone(), 1..3).prop_map(Value::from);
            prop_oneof![text, list].boxed()
        }
        other => unreachable!("no such type: {other:?}"),
    }
}

fn good_integer(schema: &Value) -> BoxedStrategy<Value> {
    let bound = |name: &str| schema[name].as_f64().map(|bound| bound as i64);
    let min = bound("minimum").unwrap_or(0);
    let max = bound("maximum").unwrap_or(1 << 40);
    prop_oneof![Just(min), Just(max), min..=max]
        .prop_map(Value::from)
        .boxed()
}

fn good_string(schema: &Value) -> BoxedStrategy<Value> {
    let pattern = schema["pattern"].as_str().unwrap_or_default();
    let text = if schema["format"] == "date-time" {
        // Every day that every month has.
        r"20[0-9]{2}-(0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])T([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])"
    } else if pattern == api::duration::PATTERN {
        "([1-9]h)?([1-9]m)?([1-9][0-9]s)?"
    } else if schema["maxLength"] == 43 {
        r"(10\.[0-9]\.0\.0/[1-9]|2001:db8:[0-9a-f]{1,4}::/[1-9]{2})"
    } else if pattern.is_empty() {
        r"(true|body\.x|[a-z]{1,6}|\{timestamp\}\{body\}|\PC{0,20})"
    } else {
        // What may also be empty is given with a text.
        let pattern = pattern.trim_start_matches("^$|");
        pattern.trim_start_matches('^').trim_end_matches('$')
    };
    proptest::string::string_regex(text)
        .unwrap()
        .prop_map(Value::from)
        .boxed()
}

/// Generates a random valid object for the schema, with some of the optional fields. Where the schema demands
/// exactly one of several fields, the object has only one of them. If this is the field `value`, the object has no
/// optional fields, because the schema doesn't allow them together with `value`.
fn good_object(schema: &Value) -> BoxedStrategy<Value> {
    let required = schema["required"].as_array().cloned().unwrap_or_default();
    let fields = schema["properties"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    let rule = rules_of(schema).find(|rule| rule["message"].to_string().contains("exactly one"));
    let rule = rule.map_or(String::new(), |rule| rule["rule"].to_string());
    let mut alternatives: Vec<String> = fields.keys().cloned().collect();
    alternatives.retain(|name| rule.contains(&format!("has(self.{name})")));
    let values: Vec<_> = fields
        .iter()
        .map(|(name, schema)| (name, any_value(schema)))
        .collect();
    // Only the fields that an object has get a value, since most of a spec's schema is in those that it lacks.
    let with_choice = |choice: Option<&String>| {
        let field = |(name, value): &(&String, BoxedStrategy<Value>)| {
            let field = (Just((*name).clone()), value.clone());
            if choice == Some(*name) || required.contains(&json!(name)) {
                Some(field.prop_map(Some).boxed())
            } else if alternatives.contains(name) || choice.is_some_and(|it| it == "value") {
                None
            } else if matches!(name.as_str(), "mapping" | "scope" | "updateOn") {
                // These need so many other fields that most specs with them are refused.
                Some(prop::option::weighted(0.05, field).boxed())
            } else {
                Some(prop::option::of(field).boxed())
            }
        };
        let fields: Vec<_> = values.iter().filter_map(field).collect();
        fields
            .prop_map(|all| Value::Object(all.into_iter().flatten().collect()))
            .boxed()
    };
    if alternatives.is_empty() {
        return with_choice(None);
    }
    prop::strategy::Union::new(alternatives.iter().map(Some).map(with_choice)).boxed()
}

/// Generates random specs that mostly match the CRD's schema, and checks that `T` reads each one that the API server
/// accepts.
fn reads_what_is_admitted<T: DeserializeOwned>(plural: &str, kind: &str) {
    const TRIES: u32 = 600;
    const ENOUGH: u32 = 100;
    let mut store = store();
    // Unoptimized, the default generator would take most of the time.
    let random = TestRng::deterministic_rng(RngAlgorithm::XorShift);
    let mut runner = TestRunner::new_with_rng(Default::default(), random);
    let specs = any_value(&schema_of(kind)["properties"]["spec"]);
    let mut admitted = 0;
    // The generator doesn't know the rules that span several fields, so a kind with many needs more tries.
    for tries in 0..10 * TRIES {
        if tries >= TRIES && admitted > ENOUGH {
            break;
        }
        let spec = specs.new_tree(&mut runner).unwrap().current();
        let object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": kind, "metadata": { "name": "any" }, "spec": spec,
        });
        if let Some(body) = admit(&mut store, plural, object.clone()) {
            admitted += 1;
            if let Err(error) = serde_json::from_value::<T>(body) {
                panic!("the server admits what the type can't read: {error}\n{object:#}");
            }
        }
    }
    assert!(admitted > ENOUGH, "the generator is too wild: {admitted}");
}

#[test]
fn admitted_ingestors_are_readable() {
    reads_what_is_admitted::<Ingestor>("ingestors", "Ingestor");
}

#[test]
fn admitted_observations_are_readable() {
    reads_what_is_admitted::<Observation>("observations", "Observation");
}

#[test]
fn admitted_shard_maps_are_readable() {
    reads_what_is_admitted::<ShardMap>("shardmaps", "ShardMap");
}
