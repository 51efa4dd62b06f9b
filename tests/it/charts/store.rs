//! Tests the chart with a store and with an autoscaler for gateways. `cases/store*.diff` have all that these values
//! change.

use serde_json::Value;

use super::{
    objects::{self, find},
    render,
    wrong_values::assert_refused,
};

pub(super) const STORE: &str = "--set=gateway.store.url=s3://webhooks/prod,gateway.store.keySecret=key,gateway.persistence.onlyCopy=false";
pub(super) const AUTOSCALING: &str = "--set=gateway.autoscaling.enabled=true";

fn gateways(arguments: &[&str]) -> Value {
    objects::gateways(&render(arguments))
}

/// Argo CD renders the chart like this, without a cluster in which it could look the number up.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn autoscaling_begins_with_all_gateways() {
    for (replicas, expected) in [("1", 3), ("4", 4), ("null", 3)] {
        let replicas = format!("--set=gateway.replicas={replicas}");
        let spec = gateways(&[STORE, AUTOSCALING, &replicas]);
        assert_eq!(spec["replicas"], expected, "{replicas}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_disruption_budget_follows_the_minimum() {
    let has_budget = |values| {
        let text = render(&[STORE, AUTOSCALING, values]);
        find(&text, "PodDisruptionBudget", "zen-fabric-gateway").is_some()
    };
    let one = "--set=gateway.replicas=3,gateway.autoscaling.minReplicas=1";
    let two = "--set=gateway.replicas=1,gateway.autoscaling.minReplicas=2";
    assert!(!has_budget(one) && has_budget(two));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn teams_reach_every_gateway_that_the_autoscaler_may_add() {
    let text = render(&[
        STORE,
        AUTOSCALING,
        "--set=gateway.replicas=3,gateway.autoscaling.maxReplicas=4",
        "--set=teams.enabled=true,teams.subjects[0].kind=Group,teams.subjects[0].name=developers",
    ]);
    let pods = [0, 1, 2, 3, 4].map(|ordinal| format!("zen-fabric-gateway-{ordinal}"));
    // Commands expect the minimum, and look for the others until they find one absent.
    let names = find(&text, "ConfigMap", "zen-fabric-gateways").unwrap();
    assert_eq!(names["data"]["pods"], pods[..3].join(","));
    assert_eq!(names["data"]["furtherPods"], pods[3..].join(","));
    let role = find(&text, "Role", "zen-fabric-teams").unwrap();
    let ports = pods.map(|pod| format!("https:{pod}:8087"));
    let mut rules = role["rules"].as_array().unwrap().iter();
    let proxy = rules.find(|it| it["resources"][0] == "pods/proxy").unwrap();
    assert_eq!(proxy["resourceNames"], Value::from_iter(ports));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_stopping_gateway_has_time_to_hand_its_journals_over() {
    let times = "--set=gateway.preStopSeconds=60,gateway.gracePeriodSeconds=26";
    for (arguments, seconds) in [(&[times][..], 86), (&[times, STORE], 96)] {
        let pod = &gateways(arguments)["template"]["spec"];
        assert_eq!(pod["terminationGracePeriodSeconds"], seconds + 5);
        let flags = pod["containers"][0]["args"].as_array().unwrap();
        let grace_period = format!("--grace-period={seconds}s");
        assert!(flags.contains(&grace_period.into()), "{flags:?}");
        assert!(flags.contains(&"--drain-timeout=70s".into()), "{flags:?}");
    }
}

/// Values that are wrong beside [`STORE`], each with texts that the error message must contain.
const MISTAKES: &[(&str, &[&str])] = &[
    (
        "gateway.store.keySecret=",
        &["gateway.store.keySecret is needed", "openssl rand"],
    ),
    ("gateway.store.url=", &["gateway.store.url is needed"]),
    ("gateway.store.url=webhooks", &[".gateway.store.url"]),
    ("gateway.externalStores.eu=webhooks", &["externalStores"]),
    (
        "gateway.store.endpoint=https://user:password@s3.example.com",
        &[".gateway.store.endpoint"],
    ),
    (
        "gateway.store.url=gs://webhooks,gateway.store.endpoint=https://s3.example.com",
        &["gateway.store.endpoint", "S3-compatible"],
    ),
    (
        "gateway.store.url=s3://minio.storage:9000/webhooks",
        &["gateway.store.url names a server"],
    ),
    (
        "gateway.persistence.enabled=false",
        &["gateway.store.mode=require"],
    ),
    (
        "gateway.persistence.enabled=false,gateway.store.mode=require,gateway.store.url=,gateway.store.keySecret=",
        &["needs gateway.store.url"],
    ),
    ("gateway.store.mode=always", &[".gateway.store.mode"]),
    ("gateway.store.interval=0ms", &[".gateway.store.interval"]),
    ("gateway.store.format=4", &[".gateway.store.format"]),
    (
        "gateway.store.format=1",
        &["gateway.store.format is 1", "remove the setting"],
    ),
    (
        "gateway.store.format=2",
        &["gateway.store.format is 2", "remove the setting"],
    ),
    ("gateway.store.interval=2s", &[".gateway.store.interval"]),
    (
        "gateway.replicas=9",
        &["gateway.replicas", "at most 8", "more CPUs", "a region"],
    ),
    (
        "gateway.extraArgs[0]=--store-journal=one",
        &["gateway.extraArgs has --store-journal"],
    ),
    (
        "gateway.extraVolumes[0].name=store-key",
        &["gateway.extraVolumes", "the name store-key"],
    ),
    (
        "networkPolicy.enabled=true,networkPolicy.apiServer={10.0.0.10/32}",
        &["networkPolicy.storeEgress is needed"],
    ),
];

/// The same beside [`STORE`] and [`AUTOSCALING`].
const MISTAKES_WITH_AUTOSCALING: &[(&str, &[&str])] = &[
    (
        "gateway.store.url=,gateway.store.keySecret=,gateway.persistence.onlyCopy=true",
        &["gateway.autoscaling.enabled needs gateway.store.url"],
    ),
    (
        "gateway.store.mode=drain",
        &["gateway.autoscaling.enabled", "gateway.store.mode drain"],
    ),
    (
        "gateway.autoscaling.maxReplicas=9",
        &[
            "gateway.autoscaling.maxReplicas",
            "at most 8",
            "more CPUs",
            "a region",
        ],
    ),
    (
        "gateway.autoscaling.maxReplicas=null",
        &["gateway.autoscaling", "maxReplicas"],
    ),
    (
        "gateway.autoscaling.minReplicas=7",
        &["gateway.autoscaling.minReplicas is above"],
    ),
    (
        "gateway.replicas=7",
        &["gateway.replicas is above", "would remove gateways"],
    ),
];

#[test]
#[ignore = "needs helm: make test-ignored"]
fn mistake_is_explained() {
    for (values, parts) in MISTAKES {
        assert_refused(&format!("{STORE},{values}"), parts);
    }
    for (values, parts) in MISTAKES_WITH_AUTOSCALING {
        let argument = format!("{STORE},gateway.autoscaling.enabled=true,{values}");
        assert_refused(&argument, parts);
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn only_a_store_limits_the_gateways_to_eight() {
    let most = "--set=gateway.replicas=8,gateway.autoscaling.maxReplicas=8";
    assert_eq!(gateways(&[STORE, AUTOSCALING, most])["replicas"], 8);
    assert_eq!(gateways(&["--set=gateway.replicas=9"])["replicas"], 9);
}
