//! Tests the sample manifests in `examples/`: each is valid, and makes the Observations in its golden file of its
//! product's event.
//!
//! With `UPDATE_GOLDEN=1` the golden files are written anew; look at the difference.

mod changes;
mod init;
mod mappings;
mod recorded;
mod released;
mod stories;

use api::{DecisionSpec, Ingestor, ingestor::ClusterSource};
use base::{IngestorUid, LogId, Millis, Position, Record, RecordId, SpecDigest};
use bytes::Bytes;
use cluster::samples;
use decide::pipeline::{Compiled, Item, Verdict};
use manifests::validate::{Input, validate};
use serde_json::{Value, json};
use verify::Descriptor;

use crate::{
    common::{assert_contains, assert_matches, journal::event},
    repository::{assert_golden, files},
};

const UID: &str = "7d0c2f5e-0000-4000-8000-000000000001";

/// Time at which the events in these tests were accepted: 2026-11-23T10:00:05Z.
const ACCEPTED_AT: Millis = Millis(1_795_428_005_000);

fn compiled(mut ingestor: Ingestor) -> Compiled {
    ingestor.metadata.uid = Some(UID.to_owned());
    Compiled::new(DecisionSpec::of(&ingestor, "namespace-uid")).unwrap()
}

/// Returns an Ingestor's verdicts on the items of an event. Asserts that no expression fails.
fn verdicts(
    ingestor: &Compiled,
    event_id: &str,
    headers: &[(&str, &str)],
    body: Bytes,
) -> Vec<Verdict> {
    verdicts_at(ACCEPTED_AT, ingestor, event_id, headers, body)
}

fn verdicts_at(
    accepted_at: Millis,
    ingestor: &Compiled,
    event_id: &str,
    headers: &[(&str, &str)],
    body: Bytes,
) -> Vec<Verdict> {
    let mut event = event(&IngestorUid(UID.into()), SpecDigest::of(""), body);
    (event.event_id, event.accepted_at) = (event_id.into(), accepted_at);
    event.headers = headers.iter().copied().collect();
    let id = RecordId {
        log: LogId(0x7f3a),
        position: Position(4_711),
    };
    let record = Record { id, event };
    let decision = ingestor.decide(&record);
    assert_eq!(decision.errors, [], "{record:?}");
    decision.items
}

/// Returns the Observation in an Ingestor's decision about an event. Panics if the decision is another one, for
/// example that a filter drops the event.
fn written(verdict: Verdict) -> Item {
    match verdict {
        Verdict::Write(item) => *item,
        other => panic!("not written: {other:?}"),
    }
}

/// Returns the Observations among these verdicts. Panics on a dead letter.
fn kept(verdicts: Vec<Verdict>) -> Vec<Item> {
    let is_kept = |verdict: &Verdict| !matches!(verdict, Verdict::Filtered { .. });
    verdicts.into_iter().filter(is_kept).map(written).collect()
}

/// Returns the verdicts of a sample Ingestor on an event with this id and body, and the headers of `like`.
fn sample_verdicts(name: &str, like: &samples::Event, id: &str, body: Bytes) -> Vec<Verdict> {
    let headers = like.headers.iter().map(|(name, value)| (&**name, &**value));
    let ingestor = compiled(samples::ingestor(name));
    verdicts(&ingestor, id, &Vec::from_iter(headers), body)
}

/// Returns the Observations that a sample Ingestor makes of its product's event, sent with this id and this body.
fn items(name: &str, id: &str, body: &str) -> Vec<Item> {
    let verdicts = sample_verdicts(name, &samples::event(name), id, body.to_owned().into());
    kept(verdicts)
}

fn names(name: &str, id: &str, body: &str) -> Vec<String> {
    let items = items(name, id, body).into_iter();
    items.map(|item| item.name).collect()
}

/// Returns the body of the event that the product of a sample sends.
fn sample_body(name: &str) -> String {
    String::from_utf8(samples::event(name).body().to_vec()).unwrap()
}

/// Returns the names of all files in `examples/`, such as `cluster/warnings`.
fn example_names() -> Vec<String> {
    let paths = files("examples", "yaml").into_iter();
    let names = paths.map(|path| path.strip_prefix("examples").unwrap().with_extension(""));
    names.map(|name| name.display().to_string()).collect()
}

#[test]
fn samples_are_valid() {
    let input = |name: &str| Input {
        name: format!("examples/{name}.yaml"),
        text: samples::text(&format!("examples/{name}.yaml")),
    };
    // Rights that a sample grants are objects which only an API server can check.
    let is_right = |line: &str| line.contains("does not know: ") && line.contains("Role");
    let valid = |inputs: &[Input], objects: usize| {
        let report = validate(inputs).to_string();
        let (rights, rest): (Vec<_>, Vec<_>) = report.lines().partition(|line| is_right(line));
        let checked = objects - rights.len();
        assert_eq!(rest, [format!("{checked} valid, 0 invalid")]);
    };
    for name in example_names() {
        valid(&[input(&name)], samples::objects(&name).len());
    }
    let objects = samples::SAMPLES.map(|name| samples::objects(name).len());
    valid(&samples::SAMPLES.map(input), objects.iter().sum());
}

/// Returns the command that creates the Secret of a sample manifest. It is in the manifest's comment, with VALUE in
/// place of the secret.
pub(crate) fn secret_command(name: &str) -> Option<String> {
    let text = samples::text(&format!("examples/{name}.yaml"));
    let mut lines = text.lines().filter_map(|line| line.strip_prefix("#      "));
    let found = lines.find(|line| line.contains("--from-literal=secret=VALUE"));
    found.map(str::to_owned)
}

/// `kubectl delete -f`, or the prune of a GitOps tool, would delete a Namespace with all that is in it.
#[test]
fn no_sample_contains_a_namespace() {
    for name in example_names() {
        for object in samples::objects(&name) {
            assert_ne!(object["kind"], "Namespace", "{name}");
        }
    }
}

#[test]
fn samples_say_how_to_create_their_namespace() {
    for name in samples::SAMPLES.into_iter().chain(samples::SOURCES) {
        let namespace = samples::ingestor(name).metadata.namespace.unwrap();
        assert_contains(
            &samples::text(&format!("examples/{name}.yaml")),
            &format!("kubectl create namespace {namespace}"),
        );
    }
}

#[test]
fn samples_bring_their_secret_command() {
    // The sample for GitHub uses what `dev` has made, with a secret that is already in use.
    for name in samples::SAMPLES.iter().filter(|name| **name != "github") {
        let ingestor = samples::ingestor(name);
        let namespace = ingestor.metadata.namespace.as_deref().unwrap();
        let objects = samples::objects(name);
        // Applying the file again would overwrite the user's own.
        let has_secret = objects.iter().any(|object| object["kind"] == "Secret");
        assert!(!has_secret, "{name}");
        let [auth] = &ingestor.spec.source.webhook.as_ref().unwrap().auth[..] else {
            panic!("{name}: one scheme, so that one Secret will do");
        };
        let wanted = Descriptor::find(auth).unwrap().secret(auth);
        let command = wanted.map(|secret| {
            let secret = &secret.name;
            format!(
                "kubectl -n {namespace} create secret generic {secret} --from-literal=secret=VALUE"
            )
        });
        assert_eq!(secret_command(name), command, "{name}");
    }
}

#[test]
fn sources_bring_their_rights() {
    for name in samples::SOURCES {
        let ingestor = samples::ingestor(name);
        let namespace = ingestor.metadata.namespace.as_deref().unwrap();
        let source = ingestor.spec.source.in_cluster().unwrap();
        let rule = |group: &str, resource: &str, verbs: &[&str]| json!({ "apiGroups": [group], "resources": [resource], "verbs": verbs });
        let (rules, everywhere) = match source {
            ClusterSource::Objects(informer) => {
                let watch = rule(&informer.group, &informer.resource, &["list", "watch"]);
                let mut rules = vec![watch];
                if ingestor.spec.expanded().dedup.scope.is_some() {
                    let apps = ["deployments", "statefulsets", "daemonsets"];
                    rules.push(
                        json!({ "apiGroups": ["apps"], "resources": apps, "verbs": ["get"] }),
                    );
                    rules.push(rule("batch", "cronjobs", &["get"]));
                }
                (json!(rules), informer.all_namespaces)
            }
            ClusterSource::Lines(_) => {
                let pods = rule("", "pods", &["list", "watch"]);
                (json!([pods, rule("", "pods/log", &["get"])]), false)
            }
        };
        let objects = samples::objects(name);
        let [role, binding, others @ .., _] = &objects[..] else {
            panic!("{name}: three objects or more");
        };
        assert_eq!(role["rules"], rules, "{name}");
        let elsewhere = format!("zen-source.{namespace}");
        let (account, account_namespace) = if everywhere {
            let acts = &others[0]["rules"][0];
            assert_eq!(acts["resourceNames"], json!([elsewhere]), "{name}");
            (&*elsewhere, "zen-system")
        } else {
            assert!(others.is_empty(), "{name}");
            ("zen-source", namespace)
        };
        let subject =
            json!({ "kind": "ServiceAccount", "name": account, "namespace": account_namespace });
        assert_eq!(binding["subjects"], json!([subject]), "{name}");
        let role_name = &role["metadata"]["name"];
        assert_eq!(binding["roleRef"]["name"], *role_name, "{name}");
        let place = json!((!everywhere).then_some(namespace));
        for object in [role, binding] {
            assert_eq!(object["metadata"]["namespace"], place, "{name}");
        }
    }
}

#[test]
fn every_example_is_a_sample() {
    let mut names = example_names();
    names.retain(|name| !name.contains('/') || name.starts_with("cluster/"));
    names.sort();
    let others = ["forward", "quickstart"];
    let mut known = [&samples::SAMPLES[..], &samples::SOURCES, &others].concat();
    known.sort_unstable();
    assert_eq!(names, known);
}

#[test]
fn events_match_golden_files() {
    for name in samples::SAMPLES.into_iter().chain(samples::SOURCES) {
        let mut observations = Vec::new();
        for (number, event) in (1..).zip(samples::events(name)) {
            let verdicts = sample_verdicts(name, &event, &format!("event-{number}"), event.body());
            for item in kept(verdicts) {
                observations.push(json!({
                    "name": item.name,
                    "labels": item.labels,
                    "spec": item.spec,
                    "dedup": format!("{:?}", item.dedup),
                }));
            }
        }
        let text = serde_saphyr::to_string(&observations).unwrap();
        assert_golden(format!("tests/data/events/{name}.golden.yaml"), &text);
    }
}

#[test]
fn every_sample_has_a_summary_and_an_id() {
    for name in samples::SAMPLES.into_iter().chain(samples::SOURCES) {
        let spec = samples::ingestor(name).spec;
        let details = &spec.expanded().normalize.details;
        assert!(details.contains_key("summary"), "{name}");
        assert!(details.contains_key("id"), "{name}");
    }
}

#[test]
fn no_watch_announces_an_old_state_again() {
    // Each event of these samples is something that has just happened.
    let happenings = [
        "cluster/config-changes",
        "cluster/deployment-changes",
        "cluster/error-logs",
        "cluster/warnings",
    ];
    let watches = samples::SOURCES
        .into_iter()
        .filter(|it| !happenings.contains(it));
    for name in watches.chain(["generic-scanner", "policy-reporter", "trivy-operator"]) {
        let ingestor = compiled(samples::ingestor(name));
        let names_on = |day: i64| -> Vec<String> {
            let at = Millis(ACCEPTED_AT.0 + day * 86_400_000);
            let headers = [("content-type", "application/json")];
            let body = samples::event(name).body();
            let made = verdicts_at(at, &ingestor, &day.to_string(), &headers, body);
            kept(made).into_iter().map(|it| it.name).collect()
        };
        let first = names_on(0);
        assert!(!first.is_empty(), "{name}");
        for day in [1, 7, 60] {
            assert!(names_on(day).iter().all(|it| first.contains(it)), "{name}");
        }
    }
}

#[test]
fn falco_alerts_differ_by_content() {
    let body = sample_body("falco");
    let again = body.replace("a1f4f6e2", "b2f4f6e2");
    let other = body.replace("\"proc.cmdline\": \"sh\"", "\"proc.cmdline\": \"sh -c id\"");
    assert_ne!(other, body);
    assert_eq!(names("falco", "1", &body), names("falco", "2", &again));
    assert_ne!(names("falco", "1", &body), names("falco", "3", &other));
}

/// Events that differ in an important part become separate Observations. Examples are two failing probes of a Pod,
/// two log lines with the same message but different errors, and two findings of a scanner in one object.
#[test]
fn different_events_get_different_names() {
    for (name, from, to) in [
        ("cluster/error-logs", "not found", "forbidden"),
        ("cluster/policy-reports", "a memory limit", "a CPU limit"),
        (
            "cluster/trivy-reports",
            r#""target": """#,
            r#""target": "bin/b""#,
        ),
        ("cluster/warnings", "Readiness probe", "Liveness probe"),
        ("cluster/warnings", "containers{web}", "containers{proxy}"),
        (
            "falco",
            r#""proc.cmdline": "sh""#,
            r#""proc.cmdline": "sh", "fd.name": "/etc/shadow""#,
        ),
        ("generic-scanner", "3DES", "RC4"),
        ("policy-reporter", "containers/0", "containers/1"),
        ("trivy-operator", r#""target": """#, r#""target": "bin/b""#),
    ] {
        let body = sample_body(name);
        let other = body.replacen(from, to, 1);
        assert_ne!(other, body, "{name}");
        let first = names(name, "1", &body);
        assert_eq!(first, names(name, "2", &body), "{name}");
        assert_ne!(first[0], names(name, "3", &other)[0], "{name}");
    }
}

#[test]
fn alertmanager_repeats_keep_names() {
    let body = sample_body("alertmanager");
    let first = names("alertmanager", "1", &body);
    assert_eq!(first, names("alertmanager", "2", &body));
    let mut resolved: Value = serde_json::from_str(&body).unwrap();
    resolved["alerts"][0]["status"] = "resolved".into();
    // The writer tells them apart by `ended`.
    assert_eq!(first, names("alertmanager", "3", &resolved.to_string()));
}

#[test]
fn trivy_wrapped_reports_are_understood() {
    let body = sample_body("trivy-operator");
    let wrapped = |verb: &str| format!("{{\"verb\":\"{verb}\",\"operatorObject\":{body}}}");
    let made = |body: &str| names("trivy-operator", "1", body);
    assert_eq!(made(&wrapped("update")), made(&body));
    assert_eq!(made(&wrapped("delete")), [""; 0]);
}

#[test]
fn trivys_other_reports_are_understood() {
    let metadata = r#""metadata":{"name":"r","labels":{"trivy-operator.resource.kind":"Pod","trivy-operator.resource.name":"p","trivy-operator.resource.namespace":"n"}}"#;
    let made = |report: &str| -> Vec<String> {
        let body = format!("{{{metadata},\"report\":{report}}}");
        let describe = |item: Item| format!("{} {:?}", item.spec.event_type, item.spec.category);
        let items = items("trivy-operator", "1", &body);
        items.into_iter().map(describe).collect()
    };
    let checks = r#"{"checks":[
        {"checkID":"KSV001","severity":"MEDIUM","success":false,"title":"t"},
        {"checkID":"KSV002","severity":"HIGH","success":true,"title":"t"}]}"#;
    assert_eq!(made(checks), ["misconfiguration_found Compliance"]);
    let secrets = r#"{"secrets":[{"ruleID":"aws-key","severity":"CRITICAL","title":"t","target":"/a","match":"***"}]}"#;
    assert_eq!(made(secrets), ["secret_exposed Security"]);
    assert!(made(r#"{"components":{"bomFormat":"CycloneDX"}}"#).is_empty());
}

#[test]
fn trivys_compliance_reports_are_understood() {
    let made = |status: &str| -> Vec<(String, Option<String>)> {
        let body = format!(r#"{{"metadata":{{"name":"k8s-pss"}},"spec":{{}},"status":{status}}}"#);
        let items = items("trivy-operator", "1", &body).into_iter();
        items
            .map(|item| (item.spec.event_type, item.spec.resource.unwrap().name))
            .collect()
    };
    let failed = [("control_failed".to_owned(), Some("k8s-pss".to_owned()))];
    assert_eq!(made(r#"{"summary":{"failCount":3,"passCount":9}}"#), []);
    let summary = r#"{"updateTimestamp":"2026-11-23T06:00:00Z","summaryReport":{"controlCheck":[
        {"id":"1","name":"Non-root containers","severity":"MEDIUM","totalFail":18},
        {"id":"2","name":"Host IPC","severity":"HIGH","totalFail":0},
        {"id":"3","name":"By hand","severity":"HIGH"}]}}"#;
    assert_eq!(made(summary), failed);
    let detail = r#"{"updateTimestamp":null,"detailReport":{"results":[
        {"id":"1","name":"a","severity":"HIGH","checks":[{"checkID":"x","severity":"HIGH","success":false}]},
        {"id":"2","name":"b","severity":"HIGH","checks":[{"checkID":"","severity":"","success":true}]}]}}"#;
    assert_eq!(made(detail), failed);
}

#[test]
fn non_events_are_filtered() {
    let heartbeat = r#"{"event":"heartbeat","time":"2026-11-23T10:00:00Z"}"#;
    let passing =
        sample_body("policy-reporter").replace("\"status\": \"fail\"", "\"status\": \"pass\"");
    for body in [heartbeat, &passing] {
        let like = samples::event("policy-reporter");
        let verdicts = sample_verdicts("policy-reporter", &like, "1", body.to_owned().into());
        assert_matches!(verdicts[..], [Verdict::Filtered { .. }]);
    }
}

#[test]
fn empty_values_are_absent() {
    // Falco writes null for an event of a host, and Policy Reporter empty texts and 1970 for a result without
    // a resource.
    let host = r#"{"priority":"Notice","rule":"r","output":"o","time":"2026-11-23T10:00:00Z",
        "hostname":"node-1","output_fields":{"k8s.ns.name":null,"k8s.pod.name":null,"container.id":"host"}}"#;
    let result = r#"{"message":"m","policy":"p","rule":"r","priority":"","status":"fail","scored":true,
        "resource":{"apiVersion":"","kind":"","name":"","uid":""},"creationTimestamp":"1970-01-01T00:00:00Z",
        "source":"kyverno"}"#;
    for (name, body, resource) in [("falco", host, "node-1"), ("policy-reporter", result, "p")] {
        let about = items(name, "1", body).remove(0).spec.resource.unwrap();
        assert_eq!(about.namespace, None);
        assert_eq!(about.name.unwrap(), resource);
    }
}

#[test]
fn github_forms_equal_json() {
    let body = r#"{"action":"created","alert":{"number":4,"severity":"critical"},"repository":{"full_name":"acme/shop"}}"#;
    let escaped: String = body.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let form = format!("payload={escaped}");
    for name in ["github", "quickstart"] {
        let ingestor = compiled(samples::ingestor(name));
        let made = |media_type: &str, body: String| {
            let event_type = ("x-github-event", "dependabot_alert");
            let headers = [("content-type", media_type), event_type];
            let item = written(verdicts(&ingestor, "1", &headers, body.into()).remove(0));
            (item.name, item.spec)
        };
        let from_form = made("application/x-www-form-urlencoded", form.clone());
        assert_eq!(from_form, made("application/json", body.into()), "{name}");
    }
}
