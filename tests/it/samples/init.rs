//! Tests the samples that `zen-fabric init` prints.

use api::IngestorSpec;
use cluster::samples;
use serde_json::{Value, json};

use crate::command::{zen_fabric, zen_fabric_with};

/// Returns the printed objects. Asserts that they are valid.
async fn init(arguments: &str) -> Vec<Value> {
    let text = zen_fabric(&format!("init {arguments}")).await.quiet();
    zen_fabric_with("validate -", &[], &text).await.ok();
    serde_saphyr::from_multiple(&text).unwrap()
}

#[tokio::test]
async fn init_prints_the_specs_of_the_samples() {
    for (arguments, sample) in [
        ("falco", "falco"),
        ("trivy -n security -A", "cluster/trivy-reports"),
        ("kyverno -n security -A", "cluster/policy-reports"),
        ("kubernetes-warnings", "cluster/warnings"),
        ("deployments", "cluster/deployment-changes"),
    ] {
        let ingestor = init(arguments).await.pop().unwrap();
        assert_eq!(ingestor["spec"], samples::manifest(sample)["spec"]);
    }
}

#[tokio::test]
async fn expand_prints_what_a_mapping_stands_for() {
    for (arguments, sample) in [
        ("trivy -n security -A", "cluster/trivy-reports"),
        ("kyverno -n security -A", "cluster/policy-reports"),
    ] {
        let objects = init(&format!("{arguments} --expand")).await;
        assert_eq!(objects[0]["rules"], samples::objects(sample)[0]["rules"]);
        let spec = objects.last().unwrap()["spec"].clone();
        let spec: IngestorSpec = serde_json::from_value(spec).unwrap();
        assert_eq!(spec, *samples::ingestor(sample).spec.expanded());
    }
}

#[tokio::test]
async fn a_watch_and_its_grant_have_the_same_scope() {
    let account = |namespace: &str, name: &str| json!([{ "kind": "ServiceAccount", "namespace": namespace, "name": name }]);
    for name in ["trivy", "kyverno", "kubernetes-warnings"] {
        let objects = init(&format!("{name} -n shop")).await;
        let [role, binding, ingestor]: [Value; 3] = objects.try_into().unwrap();
        let informer = &ingestor["spec"]["source"]["informer"];
        assert!(informer["allNamespaces"].is_null());
        assert_eq!(role["kind"], "Role");
        assert_eq!(role["rules"][0]["resources"][0], informer["resource"]);
        assert_eq!(binding["subjects"], account("shop", "zen-source"));

        let objects = init(&format!("{name} -n shop --all-namespaces")).await;
        let [role, binding, acting, cores, ingestor]: [Value; 5] = objects.try_into().unwrap();
        assert_eq!(
            ingestor["spec"]["source"]["informer"]["allNamespaces"],
            true
        );
        assert_eq!(role["kind"], "ClusterRole");
        assert_eq!(
            binding["subjects"],
            account("zen-system", "zen-source.shop")
        );
        assert_eq!(acting["rules"][0]["resourceNames"][0], "zen-source.shop");
        assert_eq!(cores["subjects"], account("zen-system", "zen-fabric-core"));
    }
}

#[tokio::test]
async fn kyverno_may_write_openreports() {
    let objects = init("kyverno -n shop -A --openreports").await;
    assert_eq!(
        objects[0]["rules"][0],
        json!({ "apiGroups": ["openreports.io"], "resources": ["reports"], "verbs": ["list", "watch"] })
    );
    let informer = &objects.last().unwrap()["spec"]["source"]["informer"];
    assert_eq!(informer["version"], "v1alpha1");
    assert_eq!(informer["allNamespaces"], true);
}

#[tokio::test]
async fn falcosidekicks_values_have_the_types_of_its_chart() {
    let text = zen_fabric("init falco").await.quiet();
    let lines = text.lines().skip_while(|line| !line.ends_with(" config:"));
    let lines = lines.map_while(|line| line.strip_prefix("#      "));
    let values: Value = serde_saphyr::from_str(&lines.collect::<Vec<_>>().join("\n")).unwrap();
    assert_eq!(
        values["config"],
        json!({
            "webhook": { "address": "ENDPOINT", "customHeaders": "X-Api-Key:VALUE" },
            "extraEnv": [{ "name": "WEBHOOK_MAXCONCURRENTREQUESTS", "value": "64" }],
        })
    );
    assert_eq!(values["enabled"], true);
}

#[tokio::test]
async fn slack_gets_alerts_at_once_and_findings_hourly() {
    let falco = init("falco -n shop --name edge --slack --rbac").await;
    let secrets = &falco[0]["rules"][0]["resourceNames"];
    assert_eq!(*secrets, json!(["edge-key", "edge-slack"]));
    assert!(falco[2]["spec"]["every"].is_null());
    assert_eq!(init("trivy --slack").await[2]["spec"]["every"], "1h");
}

#[tokio::test]
async fn slack_gets_only_the_announcements_about_its_ingestor() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("observation.json");
    for signal in ["falco", "trivy"] {
        let manifest = zen_fabric(&format!("init {signal} --name edge --slack")).await;
        let manifest = manifest.quiet();
        for (source, severity, details, is_sent) in [
            ("edge", "high", json!({}), true),
            ("edge", "info", json!({}), signal != "falco"),
            ("other", "high", json!({ "ingestor": "edge" }), false),
            ("zen-fabric", "info", json!({ "ingestor": "edge" }), true),
            ("zen-fabric", "high", json!({ "ingestor": "other" }), false),
            ("zen-fabric", "high", json!({}), true),
        ] {
            let observation = json!({
                "apiVersion": "zen.watcher.io/v1", "kind": "Observation", "metadata": { "name": "one" },
                "spec": {
                    "source": source, "category": "security", "severity": severity, "eventType": "a", "details": details,
                    "detectedAt": "2026-11-23T10:00:00Z",
                },
            });
            std::fs::write(&file, observation.to_string()).unwrap();
            let arguments = format!("validate - --try {}", file.display());
            let tried = zen_fabric_with(&arguments, &[], &manifest).await;
            tried.prints(0, &format!("sends {} of 1", u8::from(is_sent)));
        }
    }
}

#[tokio::test]
async fn init_tells_senders_from_sources_of_observations() {
    for (arguments, advice) in [
        ("falco --to https://example.com/", "use --slack"),
        ("falco -n shop -A", "remove --all-namespaces"),
        ("trivy -A", "--namespace"),
        ("trivy --openreports", "only for kyverno"),
        ("stripe --openreports", "only for kyverno"),
        ("falco --expand", "only for trivy and kyverno"),
        ("stripe --expand", "only for trivy and kyverno"),
        ("stripe --slack", "falco, trivy, kyverno"),
    ] {
        zen_fabric(&format!("init {arguments}"))
            .await
            .fails(2, advice);
    }
    let sender = zen_fabric("init falcosidekick").await;
    sender.prints(0, "`zen-fabric init falco`");
}
