//! Tests what the built-in mappings promise: their findings' names, details and scopes, also across releases.

use api::{DecisionSpec, annotations, ingestor::Mapping};
use cluster::samples;
use decide::pipeline::{Compiled, Item};
use serde_json::{Value, json};

use super::{compiled, kept, sample_body, verdicts};
use crate::common::assert_contains;

const TRIVY: &str = "cluster/trivy-reports";
const KYVERNO: &str = "cluster/policy-reports";

fn findings(mapping: &Compiled, body: String) -> Vec<Item> {
    let headers = [("content-type", "application/json")];
    kept(verdicts(mapping, "1", &headers, body.into()))
}

fn finding(sample: &str, report: &Value) -> Item {
    let mapping = compiled(samples::ingestor(sample));
    findings(&mapping, report.to_string()).remove(0)
}

fn vulnerability_report(kind: &str, name: &str, container: &str) -> Value {
    let labels = json!({
        "trivy-operator.resource.kind": kind, "trivy-operator.resource.name": name,
        "trivy-operator.resource.namespace": "shop", "trivy-operator.container.name": container,
    });
    let found = json!({ "vulnerabilityID": "CVE-2026-1", "resource": "zlib", "severity": "HIGH", "target": "bin/api" });
    json!({
        "metadata": { "name": format!("{name}-{container}"), "namespace": "shop", "labels": labels },
        "report": { "artifact": { "repository": "acme/api" }, "vulnerabilities": [found] },
    })
}

fn policy_report(kind: &str, name: &str, tool: &str) -> Value {
    let message = format!("{name}: rule autogen-memory failed at path /spec/template/spec/");
    let result = json!({ "source": tool, "policy": "limits", "rule": "autogen-memory", "result": "fail", "message": message });
    json!({
        "metadata": { "name": format!("of-{name}"), "namespace": "shop", "labels": { "app.kubernetes.io/managed-by": tool } },
        "scope": { "kind": kind, "name": name }, "results": [result],
    })
}

/// Never change these: users' findings would all be announced again. Add a mapping with another name.
#[test]
fn the_names_of_findings_never_change() {
    let trivy = |kind, name| finding(TRIVY, &vulnerability_report(kind, name, "main")).name;
    let kyverno = |kind, name| finding(KYVERNO, &policy_report(kind, name, "kyverno")).name;
    let names = [
        trivy("ReplicaSet", "api-7d4b9c6f5"),
        trivy("ReplicaSet", "api-backend"),
        trivy("StatefulSet", "db"),
        trivy("Job", "test-x2k9p"),
        kyverno("Pod", "api-7d4b9c6f5-x2k9p"),
        kyverno("Job", "backup-29984100"),
        kyverno("Pod", "build-x2k9p-test-1234567890"),
        kyverno("Service", "api"),
    ];
    let pinned = [
        "trivy-reports-jng897cdysxd95gccet8",
        "trivy-reports-tdeghfy4ze34cny25yjk",
        "trivy-reports-qnv9n7djrs8th1vnzpjb",
        "trivy-reports-k183anjv6a6rpp61036d",
        "policy-reports-n00q85fm02m5mxdmg0r4",
        "policy-reports-we0fypkt8d3bjcg2zfyv",
        "policy-reports-6es7c01p93ch5kyxwakz",
        "policy-reports-vxevfs9q899sve6y9wxh",
    ];
    assert_eq!(names[..], pinned[..]);
}

/// Only add to these: users' filters, rules and Destinations read them.
#[test]
fn no_detail_is_removed_or_renamed() {
    for (sample, pinned) in [
        (
            TRIVY,
            "container fixedVersion id image installedVersion package score summary target title url",
        ),
        (KYVERNO, "engine id message policy result rule summary"),
    ] {
        let mapping = compiled(samples::ingestor(sample));
        for detail in pinned.split(' ') {
            let details = &mapping.spec().normalize.details;
            assert!(details.contains_key(detail), "{sample}: {detail}");
        }
    }
}

#[test]
fn trivys_webhook_has_the_identity_of_its_watch() {
    let mut webhook = samples::ingestor("trivy-operator");
    webhook.metadata = samples::ingestor(TRIVY).metadata;
    let [webhook, watch] = [webhook, samples::ingestor(TRIVY)].map(compiled);
    assert_eq!(webhook.spec().dedup.update_on, watch.spec().dedup.update_on);
    for kind in ["ReplicaSet", "CronJob", "Pod"] {
        let report = vulnerability_report(kind, "api-7d4b9c6f5", "main");
        let name = |mapping| findings(mapping, report.to_string()).remove(0).name;
        assert_eq!(name(&webhook), name(&watch), "{kind}");
    }
}

/// Asserts that the reports of each group have one scope, and those of different groups have different ones.
#[track_caller]
fn assert_scopes(sample: &str, groups: &[Vec<Value>]) {
    let scope = |report| finding(sample, report).annotations[annotations::SCOPE].clone();
    let mut seen = Vec::new();
    for group in groups {
        let first = scope(&group[0]);
        assert!(!seen.contains(&first), "{}", group[0]);
        for report in group {
            assert_eq!(scope(report), first, "{report}");
        }
        seen.push(first);
    }
}

#[test]
fn trivys_scope_is_a_workloads_container() {
    let report = vulnerability_report;
    let mut elsewhere = report("ReplicaSet", "api-7d4b9c6f5", "main");
    elsewhere["metadata"]["namespace"] = json!("billing");
    let groups = [
        vec![
            report("ReplicaSet", "api-7d4b9c6f5", "main"),
            report("ReplicaSet", "api-6c7f8d9b54", "main"),
        ],
        vec![report("ReplicaSet", "api-7d4b9c6f5", "proxy")],
        vec![report("ReplicaSet", "web-7d4b9c6f5", "main")],
        vec![report("StatefulSet", "api", "main")],
        vec![elsewhere],
    ];
    assert_scopes(TRIVY, &groups);
    for kind in ["Pod", "Job"] {
        let annotations = finding(TRIVY, &report(kind, "test", "main")).annotations;
        assert_eq!(annotations.get(annotations::SCOPE), None, "{kind}");
    }
}

#[test]
fn kyvernos_scope_is_the_object_of_its_fingerprint() {
    let report = |kind, name| policy_report(kind, name, "kyverno");
    let mut without_object = report("", "api");
    without_object.as_object_mut().unwrap().remove("scope");
    let long = "metrics-of-the-shop-and-of-its-many-other-services";
    let cut = format!("{long}-7d4b9c6x2k9p");
    let groups = [
        vec![
            report("Deployment", "api"),
            report("Pod", "api-7d4b9c6f5-x2k9p"),
        ],
        vec![
            report("CronJob", "backup"),
            report("Job", "backup-29984100"),
            report("Pod", "backup-x2k9p-test-1234567890"),
        ],
        vec![report("Deployment", long), report("Pod", &cut)],
        vec![report("Service", "api")],
        // Neither another tool's report nor a ReplicaSet's shows that a Deployment's failure is fixed.
        vec![policy_report("Deployment", "api", "trivy")],
        vec![
            policy_report("ReplicaSet", "api-7d4b9c6f5", "trivy"),
            policy_report("ReplicaSet", "api-6c7f8d9b54", "trivy"),
        ],
        vec![without_object],
    ];
    assert_scopes(KYVERNO, &groups);
}

#[test]
fn only_its_name_makes_the_hash_of_a_built_in_mapping() {
    let named = compiled(samples::ingestor(TRIVY)).spec().clone();
    // Stored findings have it.
    assert_eq!(named.mapping_hash(), "1ff023b5ac2e3d6a");
    let changes: [fn(&mut DecisionSpec); 4] = [
        |spec| spec.explode = None,
        |spec| spec.normalize.details.clear(),
        |spec| spec.dedup.fields.clear(),
        |spec| spec.dedup.scope = None,
    ];
    let own = DecisionSpec {
        mapping: None,
        ..named.clone()
    };
    for change in changes {
        let (mut mended, mut edited) = (named.clone(), own.clone());
        change(&mut mended);
        change(&mut edited);
        assert_eq!(mended.mapping_hash(), named.mapping_hash());
        assert_ne!(edited.mapping_hash(), own.mapping_hash());
    }
    let mut tuned = own.clone();
    tuned.filters.clear();
    tuned.dedup.until_absent_for = Some("7d".to_owned());
    assert_eq!(tuned.mapping_hash(), own.mapping_hash());
}

#[test]
fn cores_of_other_releases_run_a_recorded_mapping() {
    for sample in [TRIVY, KYVERNO] {
        let names = |spec: &Value| -> Vec<String> {
            let mapping = Compiled::new(serde_json::from_value(spec.clone()).unwrap()).unwrap();
            let findings = findings(&mapping, sample_body(sample));
            findings.into_iter().map(|it| it.name).collect()
        };
        let text = compiled(samples::ingestor(sample)).spec().to_text();
        let mut recorded: Value = serde_json::from_str(&text.unwrap()).unwrap();
        let expected = names(&recorded);
        assert!(!expected.is_empty(), "{sample}");
        recorded["mapping"] = json!("of-a-later-release");
        assert_eq!(names(&recorded), expected, "{sample}");
        // 0.7.0 skips these fields.
        let unknown = json!({ "mapping": null, "dedup": { "scope": null, "updateOn": null } });
        json_patch::merge(&mut recorded, &unknown);
        assert_eq!(names(&recorded), expected, "{sample}");
    }
}

/// 0.7.0 doesn't see `mapping`. If the rest compiled, it would replace the recorded spec by one that drops all events.
#[test]
fn a_spec_that_has_lost_its_mapping_is_refused() {
    for (sample, mapping) in [(TRIVY, Mapping::Trivy), (KYVERNO, Mapping::Kyverno)] {
        let mut ingestor = samples::ingestor(sample);
        assert_eq!(ingestor.spec.mapping.take(), Some(mapping));
        let errors = Compiled::new(DecisionSpec::of(&ingestor, "")).unwrap_err();
        assert_contains(&errors[0].to_string(), "dedup.fields");
    }
}
