//! Builds each kind with `..Default::default()`. The defaults are those that an API server fills in.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zen_fabric::api::{
    DestinationSpec, IngestorSpec, ObservationSpec, RemediationRuleSpec, ShardMapText,
    ZenAgentRemediationSpec,
    destination::{Http, Kafka},
    ingestor::{Auth, Forward, Output, SecretAuth, SecretRef, Source, Webhook},
    remediation::Target,
    rule::{Match, RuleTarget},
};

#[track_caller]
fn assert_reads_as<T: DeserializeOwned + PartialEq + std::fmt::Debug>(built: T, manifest: Value) {
    assert_eq!(built, serde_json::from_value(manifest).unwrap());
}

#[test]
fn builds_an_ingestor() {
    let secret_ref = SecretRef {
        name: "key".into(),
        ..Default::default()
    };
    let auth = Auth {
        github: Some(SecretAuth {
            secret_ref,
            ..Default::default()
        }),
        ..Default::default()
    };
    let webhook = Webhook {
        auth: vec![auth],
        ..Default::default()
    };
    let entry = Forward {
        name: "billing".into(),
        ..Default::default()
    };
    let spec = IngestorSpec {
        source: Source {
            webhook: Some(webhook),
            ..Default::default()
        },
        output: Output {
            destinations: vec![entry],
            ..Default::default()
        },
        ..Default::default()
    };
    let manifest = json!({
        "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "key" } } }] } },
        "output": { "destinations": [{ "name": "billing" }] },
    });
    assert_reads_as(spec, manifest);
}

#[test]
fn builds_destinations() {
    let http = Http {
        url: "https://billing.example/".into(),
        ..Default::default()
    };
    let spec = DestinationSpec {
        http: Some(http),
        ..Default::default()
    };
    assert_reads_as(
        spec,
        json!({ "http": { "url": "https://billing.example/" } }),
    );
    let kafka = Kafka {
        brokers: vec!["kafka:9093".into()],
        topic: "hooks".into(),
        ..Default::default()
    };
    assert_reads_as(
        kafka,
        json!({ "brokers": ["kafka:9093"], "topic": "hooks" }),
    );
}

#[test]
fn builds_the_other_kinds() {
    let observation = ObservationSpec {
        source: "hook".into(),
        event_type: "push".into(),
        ..Default::default()
    };
    let manifest = json!({
        "source": "hook", "eventType": "push", "category": "operations", "severity": "info",
        "detectedAt": "1970-01-01T00:00:00Z",
    });
    assert_reads_as(observation, manifest);
    let rule = RemediationRuleSpec {
        matches: Match {
            ingestor: "hook".into(),
            ..Default::default()
        },
        target: RuleTarget {
            kind: "Deployment".into(),
            ..Default::default()
        },
        ..Default::default()
    };
    assert_eq!(json!(rule)["match"]["ingestor"], "hook");
    let target = Target {
        name: "shop".into(),
        ..Default::default()
    };
    let remediation = ZenAgentRemediationSpec {
        target,
        ..Default::default()
    };
    assert_eq!(json!(remediation)["target"]["name"], "shop");
    let map = ShardMapText {
        term: 2,
        ..Default::default()
    };
    assert_eq!(json!(map)["term"], 2);
}

/// Only compiles: the library keeps taking an `Event` where the gateway has another form of it.
#[test]
fn functions_take_events() {
    use zen_fabric::{engine::names::is_rewritten, history::annotate, journal::Event};
    let _: fn(&mut [Event], Option<&str>) = annotate;
    let _: fn(&Event) -> bool = is_rewritten;
}
