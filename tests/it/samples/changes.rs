//! Tests what the sample for Deployments compares, says and keeps in memory.

use cluster::samples;
use decide::changes::{ChangeExpressions, Values};
use serde_json::{Value, json};

use super::{compiled, verdicts, written};

const SAMPLE: &str = "cluster/deployment-changes";
const PASSWORD: &str = "hunter2";

fn deployment() -> Value {
    let env = json!([{ "name": "PASSWORD", "value": PASSWORD }]);
    let image = format!(
        "registry.example.com/shop/web:1.0@sha256:{}",
        "a".repeat(64)
    );
    let pod = json!({
        "initContainers": [{ "name": "proxy", "image": "envoy:1.31" }],
        "containers": [{ "name": "web", "image": image, "env": env, "args": [PASSWORD] }],
        "securityContext": {},
    });
    json!({
        "metadata": { "name": "web", "namespace": "demo" },
        "spec": { "replicas": 2, "template": { "spec": pod } },
    })
}

fn expressions() -> ChangeExpressions {
    let informer = samples::ingestor(SAMPLE).spec.source.informer.unwrap();
    ChangeExpressions::new(&informer.on_change_of).unwrap()
}

fn values(object: &Value) -> Values {
    let (values, error) = expressions().values(object.to_string().as_bytes());
    assert_eq!(error, None);
    values
}

/// Returns the `spec` of the event's Observation. Asserts that it has no password.
fn observation(headers: &[(&str, &str)], object: &Value) -> Value {
    let headers = [&[("content-type", "application/json")], headers].concat();
    let ingestor = compiled(samples::ingestor(SAMPLE));
    let mut verdicts = verdicts(&ingestor, "1", &headers, object.to_string().into());
    let spec = json!(written(verdicts.remove(0)).spec);
    assert!(!spec.to_string().contains(PASSWORD), "{spec}");
    spec
}

/// Returns the summary for one field that is set in the Pod's template, at the path `parent`. `None`: there is no event.
fn summary(parent: &str, field: &str, value: &Value) -> Option<Value> {
    let mut new = deployment();
    let pointer = format!("/spec/template/spec{parent}");
    new.pointer_mut(&pointer).unwrap()[field] = value.clone();
    let (before, after) = (values(&deployment()), values(&new));
    let changes = expressions().describe(&before, &after);
    let headers = [("change", "updated"), ("changes", &changes)];
    (before != after).then(|| observation(&headers, &new)["details"]["summary"].take())
}

#[test]
fn a_change_names_its_container_and_its_part() {
    let secret = json!([format!("{PASSWORD}!")]);
    for (path, container) in [("/containers/0", "web"), ("/initContainers/0", "proxy")] {
        for (field, value, part) in [
            ("env", json!([{ "name": "A", "value": PASSWORD }]), "env"),
            ("envFrom", json!([{ "secretRef": { "name": "db" } }]), "env"),
            ("command", secret.clone(), "command"),
            ("args", secret.clone(), "command"),
            ("securityContext", json!({ "privileged": true }), "security"),
        ] {
            let expected = json!(format!("{part}[{container}]: changed"));
            assert_eq!(summary(path, field, &value), Some(expected));
        }
        assert_eq!(summary(path, "imagePullPolicy", &json!("Always")), None);
    }
    let image = format!(
        "registry.example.com/shop/web:1.1@sha256:{}",
        "b".repeat(64)
    );
    assert_eq!(
        summary("/containers/0", "image", &json!(image)).unwrap(),
        "image[web]: …/web:1.0@sha256:aaaaaaaaaaaa → …/web:1.1@sha256:bbbbbbbbbbbb"
    );
}

#[test]
fn a_change_of_the_pod_names_its_field() {
    let sidecars =
        json!([{ "name": "tool", "image": "tool:1" }, { "name": "proxy", "image": "envoy:1.32" }]);
    let volumes = json!([{ "name": "keys", "csi": { "volumeAttributes": { "key": PASSWORD } } }]);
    for (field, value, expected) in [
        (
            "initContainers",
            sidecars,
            "image[proxy]: envoy:1.31 → envoy:1.32; image[tool]: none → tool:1",
        ),
        ("volumes", volumes, "volumes: changed"),
        ("hostPID", json!(true), "pod[hostPID]: none → true"),
        (
            "serviceAccountName",
            json!("admin"),
            "pod[serviceAccountName]: none → admin",
        ),
        (
            "securityContext",
            json!({ "runAsUser": 0 }),
            "pod[securityContext]: changed",
        ),
    ] {
        assert_eq!(summary("", field, &value).unwrap(), expected);
    }
}

#[test]
fn creations_and_deletions_name_their_images() {
    let object = deployment();
    let image = &object["spec"]["template"]["spec"]["containers"][0]["image"];
    for change in ["created", "deleted"] {
        let spec = observation(&[("change", change)], &object);
        assert_eq!(spec["eventType"], format!("deployment_{change}"));
        assert_eq!(
            spec["details"],
            json!({
                "id": "demo/web",
                "summary": "registry.example.com/shop/web:1.0, envoy:1.31",
                "images": [image, "envoy:1.31"],
            })
        );
    }
}

/// `docs/changes.md` derives from this how many Deployments an Ingestor can compare.
#[test]
fn the_values_of_two_containers_are_small_and_hold_no_password() {
    let values = values(&deployment());
    assert!(values.bytes() <= 208, "{}", values.bytes());
    assert!(!format!("{values:?}").contains(PASSWORD));
}
