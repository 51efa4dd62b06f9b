use std::io::Write as _;

use serde_json::json;

use super::*;
use ops::escaped::Escaped;

fn migrated(text: &str) -> Migrated {
    let input = Input {
        name: "old.yaml".to_owned(),
        text: text.to_owned(),
    };
    migrate(&validate::documents::read(&input).unwrap()).unwrap()
}

/// Returns the converted objects, which must be valid.
fn objects(text: &str) -> Vec<Value> {
    let migrated = migrated(text);
    assert_eq!(migrated.problems, Vec::<String>::new(), "{}", migrated.text);
    serde_saphyr::from_multiple(&migrated.text).unwrap()
}

/// Returns an `Ingester` of Zen Watcher with these fields of `metadata` and of `spec`.
fn ingester(metadata: &str, spec: &str) -> String {
    let kind = "apiVersion: zen.kube-zen.io/v1\nkind: Ingester";
    format!("{kind}\nmetadata: {{ {metadata} }}\nspec: {spec}")
}

const INFORMER: &str = r#"
apiVersion: zen.kube-zen.io/v1alpha1
kind: Ingester
metadata:
  name: trivy-reports
  namespace: zen-system
  uid: 7d0c2f5e
  annotations: { kubectl.kubernetes.io/last-applied-configuration: "{}" }
spec:
  source: trivy
  ingester: informer
  informer:
    gvr: { group: aquasecurity.github.io, version: v1alpha1, resource: vulnerabilityreports }
    namespace: ""
    resyncPeriod: 30m
  filters: { minSeverity: MEDIUM, excludeNamespaces: [kube-system] }
  deduplication: { window: 1h, strategy: key, fields: [spec.source, cve-id], learningRate: 0.1 }
  ttl: { default: 7d, min: 1h }
  destinations:
    - type: crd
      value: observations
      mapping:
        domain: security
        type: vulnerability
        severityMap: { CRITICAL: CRITICAL, NEGLIGIBLE: UNKNOWN }
        fieldMapping:
          - { from: $.report.id, to: cve-id, transform: lower }
          - { from: "$.results[0].x", to: first }
    - { type: crd, gvr: { group: "", version: v1, resource: configmaps } }
"#;

#[test]
fn informer_keeps_source_and_mapping() {
    let [new] = &objects(INFORMER)[..] else {
        panic!("one object");
    };
    let metadata = json!({ "name": "trivy-reports", "namespace": "zen-system" });
    assert_eq!(new["metadata"], metadata);
    let spec = &new["spec"];
    assert_eq!(
        spec["source"]["informer"],
        json!({
            "group": "aquasecurity.github.io", "version": "v1alpha1", "resource": "vulnerabilityreports",
            "allNamespaces": true, "initial": "Emit",
        })
    );
    assert_eq!(spec["normalize"]["source"]["value"], "trivy");
    assert_eq!(spec["normalize"]["eventType"]["value"], "vulnerability");
    let severities = json!({ "CRITICAL": "critical", "NEGLIGIBLE": "info" });
    assert_eq!(spec["normalize"]["severity"]["map"], severities);
    let id = "body.?report.?id.optMap(value, string(value).lowerAscii())";
    assert_eq!(spec["normalize"]["details"]["cve-id"]["expression"], id);
    assert_eq!(
        spec["filters"],
        json!([
            { "name": "severity", "keepIf": r#"event.severity in ["critical","high","medium"]"# },
            { "name": "no-namespaces",
              "keepIf": r#"!(event.?resource.?namespace.orValue('') in ["kube-system"])"# },
        ])
    );
    assert_eq!(
        spec["dedup"],
        json!({ "strategy": "fingerprint", "fields": ["source", id], "window": "1h" })
    );
    let output = json!({ "observation": { "ttlSecondsAfterCreation": 604_800 } });
    assert_eq!(spec["output"], output);
}

#[test]
fn unmapped_fields_are_named_once() {
    let text = migrated(INFORMER).text;
    let comments = text.lines().take_while(|line| line.starts_with('#'));
    let named: Vec<&str> = comments
        .skip(1)
        .filter_map(|line| line.trim_start_matches(['#', ' ']).split(": ").next())
        .collect();
    assert_eq!(
        named,
        [
            "spec.deduplication",
            "spec.destinations",
            "spec.informer.resyncPeriod",
            "spec.ttl.min",
        ]
    );
}

#[test]
fn dedup_keeps_objects_apart() {
    let kyverno = |strategy: &str| {
        let text = r"
apiVersion: zen.kube-zen.io/v1
kind: Ingester
metadata: { name: reports }
spec:
  ingester: informer
  informer: { gvr: { group: wgpolicyk8s.io, version: v1alpha2, resource: policyreports } }
  normalization:
    domain: compliance
    type: violation
    fieldMapping: [{ from: policy, to: policy }, { from: rule, to: rule-name }]
  dedup: { strategy: STRATEGY, fields: [spec.source, policy-name, rule-name] }
";
        migrated(&text.replace("STRATEGY", strategy)).text
    };
    let fields = |text: &str| {
        let object: Value = serde_saphyr::from_str(text).unwrap();
        object["spec"]["dedup"]["fields"].clone()
    };
    // Zen Watcher compares the event with these, and takes no notice of `fields`.
    for strategy in ["fingerprint", "hybrid"] {
        let text = kyverno(strategy);
        let whole = json!(["eventType", "severity", "resource", "body.?policy"]);
        assert_eq!(fields(&text), whole);
        let note = "#   spec.dedup.fields: with this strategy Zen Watcher compares whole events";
        assert!(text.contains(note), "{text}");
    }
    let text = kyverno("key");
    let named = json!(["source", r#"body[?"policy-name"]"#, "body.?rule"]);
    assert_eq!(fields(&text), named);
    let note = text.matches("spec.dedup.fields: ").count();
    assert_eq!(note, 1, "only what the event may lack: {text}");
    assert!(text.contains("spec.dedup.fields: policy-name: is read from the event itself"));
}

#[test]
fn webhook_keeps_secret_and_path() {
    let all = objects(
        r"
apiVersion: zen.kube-zen.io/v1
kind: Ingester
metadata: { name: runtime }
spec:
  source: falco
  ingester: webhook
  webhook:
    path: /ingest/falco
    port: 8080
    methods: [GET, POST]
    auth: { type: bearer, secretName: falco-token }
  normalization:
    domain: security
    type: runtime-threat
    priority: { Critical: 0.9, Warning: 0.6, Notice: 0.3 }
  filter: { minPriority: 0.5 }
  dedup: { window: 5m }
  rateLimit: { requestsPerSecond: 50, burst: 100 }
",
    );
    let spec = &all[0]["spec"];
    let secret = json!({ "name": "falco-token" });
    assert_eq!(
        spec["source"]["webhook"],
        json!({
            "path": "falco", "methods": ["POST"],
            "auth": [{ "apiKey": { "secretRef": secret, "header": "Authorization" } }],
            "rateLimit": { "requestsPerSecond": 50, "burst": 100 },
        })
    );
    let map = json!({ "Critical": "critical", "Notice": "low", "Warning": "medium" });
    assert_eq!(spec["normalize"]["severity"]["map"], map);
    assert_eq!(spec["normalize"]["eventType"]["value"], "runtime_threat");
    assert_eq!(spec["dedup"]["fields"], json!(["body"]));
}

#[test]
fn unknown_auth_opens_no_endpoint() {
    let webhook = |auth: &str| {
        let spec = format!("{{ source: a, ingester: webhook, webhook: {{ path: a, {auth} }} }}");
        migrated(&ingester("name: a", &spec))
    };
    for auth in [
        "auth: { type: hmac, secretName: key }",
        "auth: { type: [bearer], secretName: key }",
        "auth: { secretName: key }",
        "auth: hmac",
    ] {
        let Migrated { text, problems } = webhook(auth);
        let object: Value = serde_saphyr::from_str(&text).unwrap();
        let webhook = &object["spec"]["source"]["webhook"];
        assert_eq!(webhook.get("auth"), None, "{text}");
        assert!(text.contains("`auth` is missing"), "{text}");
        assert!(problems.join("\n").contains("auth"), "{problems:?}");
    }
    for auth in ["", "auth: {}", "auth: { type: none }"] {
        let Migrated { text, problems } = webhook(auth);
        let object: Value = serde_saphyr::from_str(&text).unwrap();
        let auth = &object["spec"]["source"]["webhook"]["auth"];
        assert_eq!((auth, problems), (&json!([{ "none": {} }]), Vec::new()));
    }
}

#[test]
fn log_patterns_become_filter_and_mapping() {
    let text = r#"
apiVersion: zen.kube-zen.io/v1alpha1
kind: Ingester
metadata: { name: sealed-secrets }
spec:
  source: sealed-secrets
  ingester: logs
  logs:
    podSelector: app=sealed-secrets
    patterns:
      - { regex: 'decrypt(ion)? failed: "\w+"', type: decryption_failure, priority: 0.8 }
      - { regex: error, type: error }
    pollInterval: 1s
  normalization: { domain: security, type: secret }
"#;
    let all = objects(text);
    let spec = &all[0]["spec"];
    let logs = json!({ "podSelector": "app=sealed-secrets" });
    assert_eq!(spec["source"]["logs"], logs);
    let (first, second) = (
        r#"body.matches("decrypt(ion)? failed: \"\\w+\"")"#,
        r#"body.matches("error")"#,
    );
    assert_eq!(
        spec["filters"],
        json!([{ "name": "patterns", "keepIf": format!("{first} || {second}") }])
    );
    assert_eq!(
        spec["normalize"]["severity"]["expression"],
        format!(r#"{first} ? "high" : {second} ? "medium" : "medium""#)
    );
}

#[test]
fn each_of_several_sources_becomes_an_ingestor() {
    let all = objects(
        r"
apiVersion: zen.kube-zen.io/v1
kind: Ingester
metadata: { name: all, namespace: ops }
spec:
  source: all
  sources:
    - { name: hooks, type: webhook, webhook: { path: /hooks } }
    - name: events
      type: informer
      informer: { gvr: { version: v1, resource: events }, namespace: shop }
",
    );
    let metadata = Value::from_iter(all.iter().map(|object| object["metadata"].clone()));
    let expected = json!([{ "name": "all-hooks", "namespace": "ops" }, { "name": "all-events", "namespace": "shop" }]);
    assert_eq!(metadata, expected);
    assert_eq!(all[1]["spec"]["source"]["informer"]["resource"], "events");
}

#[test]
fn observations_of_both_versions() {
    let all = objects(
        r#"
apiVersion: zen.kube-zen.io/v1
kind: Observation
metadata: { generateName: trivy-, namespace: shop, labels: { zen.io/source: trivy, team: a } }
spec:
  source: trivy
  category: security
  severity: HIGH
  eventType: vulnerability
  resource: { kind: Pod, name: web, namespace: shop }
  details: { cve: CVE-2024-1234 }
  detectedAt: "2025-12-10T12:00:00Z"
  ttlSecondsAfterCreation: 3600
---
apiVersion: zen.kube-zen.io/v2
kind: Observation
metadata: { name: disk, namespace: shop, creationTimestamp: "2025-12-10T12:00:00Z" }
spec:
  source: node-agent
  domain: custom
  type: disk_full
  priority: 0.75
  title: A disk is full
  resources: [{ kind: Node, name: a }, { kind: Node, name: b }]
  fingerprint: abc
"#,
    );
    let [first, second] = &all[..] else {
        panic!("two objects");
    };
    assert_eq!(first["metadata"]["labels"], json!({ "team": "a" }));
    assert_eq!(first["spec"]["severity"], "high");
    assert_eq!(first["spec"]["details"]["cve"], "CVE-2024-1234");
    let spec = &second["spec"];
    let read = ["category", "severity", "eventType"].map(|field| spec[field].as_str().unwrap());
    assert_eq!(read, ["operations", "high", "disk_full"]);
    assert_eq!(spec["detectedAt"], "2025-12-10T12:00:00Z");
    assert_eq!(spec["resource"], json!({ "kind": "Node", "name": "a" }));
    assert_eq!(
        spec["details"],
        json!({ "title": "A disk is full", "resources": [{ "kind": "Node", "name": "b" }] })
    );
}

#[test]
fn unconvertible_object_is_a_problem() {
    let migrated = migrated(
        r"
apiVersion: v1
kind: ConfigMap
metadata: { name: a }
---
apiVersion: zen.kube-zen.io/v1alpha1
kind: Ingester
metadata: { name: only-filters }
spec: { targetSource: trivy, minSeverity: HIGH }
---
apiVersion: zen.kube-zen.io/v1
kind: Observation
metadata: { name: incomplete }
spec: { source: a }
",
    );
    let problems = migrated.problems.join("\n");
    for part in [
        "old.yaml: ConfigMap a: is no Ingester or Observation",
        "old.yaml: Ingester only-filters: has no source",
        "to be fixed in the result: Observation incomplete: spec.category",
        "to be fixed in the result: Observation incomplete: Invalid value",
    ] {
        assert!(problems.contains(part), "{problems}");
    }
}

#[test]
fn names_cannot_leave_their_comment() {
    let spec = r#"{ ingester: webhook, webhook: { path: a }, "x\nkind: Secret": 1 }"#;
    let text = migrated(&ingester(r#"name: "a\nkind: Secret""#, spec)).text;
    assert!(text.contains("a kind: Secret"), "{text}");
    assert!(text.contains("spec.x kind: Secret"), "{text}");
    assert!(!text.contains("\nkind: Secret"), "{text}");
}

/// Control characters, which a terminal obeys, are printed escaped, and are read back as the same text.
#[test]
fn escaped_text_survives() {
    let label = "a \u{202e}b";
    let metadata = format!(r#"name: a, annotations: {{ note: "{label}" }}"#);
    let spec = "{ source: a, ingester: webhook, webhook: { path: a } }";
    let text = migrated(&ingester(&metadata, spec)).text;
    let mut printed = Escaped(Vec::new());
    write!(printed, "{text}").unwrap();
    let read: Value = serde_saphyr::from_slice(&printed.0).unwrap();
    assert_eq!(read["metadata"]["annotations"]["note"], label);
}

#[test]
fn files_as_people_have_them() {
    // As `kubectl get --output yaml` prints them, with what a server adds.
    let list = "apiVersion: v1\nitems:\n- apiVersion: zen.kube-zen.io/v1alpha1\n  kind: Ingester\n  metadata:\n    \
                creationTimestamp: \"2025-12-10T12:00:00Z\"\n    generation: 2\n    managedFields:\n    - apiVersion: \
                zen.kube-zen.io/v1alpha1\n      fieldsV1:\n        f:spec:\n          .: {}\n      manager: kubectl\n    \
                name: trivy\n    namespace: ops\n    resourceVersion: \"12\"\n    uid: 7d0c2f5e\n  spec:\n    ingester: \
                informer\n    informer:\n      gvr:\n        group: \"\"\n        resource: events\n        version: v1\n    \
                source: trivy\n  status:\n    conditions: []\nkind: List\nmetadata:\n  resourceVersion: \"\"\n";
    let whole = objects(list);
    assert_eq!(
        whole[0]["metadata"],
        json!({ "name": "trivy", "namespace": "ops" })
    );
    let value: Value = serde_saphyr::from_str(list).unwrap();
    let json = serde_json::to_string_pretty(&value).unwrap();
    for text in [
        list.replace('\n', "\r\n"),
        format!("---\n{list}---\n# nothing\n---\n"),
        json.replace("  ", "\t").replace('\n', "\r\n"),
    ] {
        assert_eq!(objects(&text), whole, "{text}");
    }
}

#[test]
fn unknown_version_and_empty_input_are_reported() {
    let later = INFORMER.replace("v1alpha1\nkind", "v3\nkind");
    let text = migrated(&later).text;
    let comment = text.lines().nth(1).unwrap();
    assert!(
        comment.starts_with("#   apiVersion v3: isn't known"),
        "{text}"
    );
    for nothing in ["", "# a comment\n", "kind: List\nitems: []\n"] {
        let migrated = migrated(nothing);
        assert_eq!(migrated.problems, ["there are no objects to convert"]);
    }
}

#[test]
fn what_cannot_be_read_is_named() {
    for (field, named) in [
        ("filters: { minSeverity: HGIH }", "minSeverity: HGIH"),
        (
            "filters: { includeSeverity: [low, HGIH] }",
            "Severity: HGIH",
        ),
        ("ttl: { default: 999999999999999d }", "spec.ttl.default"),
        ("dedup: { window: 999999999999999d }", "window: 9999"),
        ("sources: [{ type: k8s-events, x: 1 }]", "spec.sources[0].x"),
        ("sources: k8s-events", "spec.sources"),
    ] {
        let spec = format!("{{ ingester: k8s-events, {field} }}");
        let text = migrated(&ingester("name: a", &spec)).text;
        let mut comments = text.lines().filter(|line| line.starts_with('#'));
        assert!(comments.any(|line| line.contains(named)), "{text}");
    }
}
