//! Tests that the chart refuses wrong Helm values with a message that names them.

use super::{charts, render};
use crate::common::assert_contains;

/// Asserts that Helm refuses an argument with a message that contains all `parts`.
#[track_caller]
pub(super) fn assert_refused(argument: &str, parts: &[&str]) {
    let message = charts().template(&[argument]).expect_err(argument);
    for part in parts {
        // Helm 3 and 4 write a path with dots or with slashes.
        assert_contains(&message.replace('/', "."), part);
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn invalid_value_is_named_by_its_path() {
    for (path, value) in [
        ("core.replicas", "three"),
        ("core.replicas", "25"),
        ("gateway.replicas", "0"),
        ("gateway.persistence.size", "10G"),
        ("peerTls.mode", "builtIn"),
        ("fleet", "Mine"),
        ("clusterName", "prod/eu"),
        ("gateway.publicUrl", "hooks.example.com"),
        ("regions.all.local.address", "local.example.com"),
        ("gateway.tenants.replayWindow", "3w"),
        ("gateway.deadLetterAge", "0d"),
        ("gateway.deadLetterAge", "forever"),
    ] {
        assert_refused(&format!("--set={path}={value}"), &[&format!(".{path}")]);
    }
}

/// Wrong values, each with texts that the error message must contain.
const MISTAKES: &[(&str, &[&str])] = &[
    ("gatway.replicas=2", &["gatway"]),
    ("teams.enabled=true", &["teams.subjects is needed"]),
    (
        "teams.subjects[0].kind=ServiceAccount,teams.subjects[0].name=robot",
        &["teams.subjects", "namespace"],
    ),
    ("gateway.replica=2", &[".gateway", "replica"]),
    ("core.autoscaling.min=2", &["autoscaling", "min"]),
    (
        "core.extraArgs[0]=--worker-treads=2",
        &["core.extraArgs", "no flag --worker-treads"],
    ),
    (
        "drill.enabled=true,drill.extraArgs[0]=--worker-threads=2",
        &["drill.extraArgs", "`zen-fabric drill --help`"],
    ),
    (
        "gateway.historyBytes=8Gi",
        &["gateway.historyBytes", "leaves the journal less than"],
    ),
    (
        "gateway.purgeWithin=24h",
        &["`deadLetterAge: 7d`", "`deadLetterAge: never`"],
    ),
    (
        "gateway.extraArgs[0]=--journal-purge-within=24h",
        &["gateway.deadLetterAge is needed"],
    ),
    (
        "gateway.deadLetterAge=7d,gateway.extraArgs[0]=--journal-letter-age=1d",
        &["gateway.deadLetterAge", "gateway.extraArgs"],
    ),
    (
        "gateway.persistence.size=512Mi",
        &["gateway.persistence.size", "at least 1Gi"],
    ),
    (
        "core.autoscaling.enabled=true,core.autoscaling.minReplicas=11",
        &["core.autoscaling.minReplicas"],
    ),
    (
        "peerTls.mode=certManager",
        &["peerTls.certManager.issuer.name"],
    ),
    ("peerTls.mode=existing", &["peerTls.existing."]),
    ("gateway.ingress.enabled=true", &["gateway.ingress.host"]),
    (
        "gateway.httpRoute.enabled=true",
        &["gateway.httpRoute.parentRefs"],
    ),
    (
        "networkPolicy.enabled=true",
        &["networkPolicy.apiServer", "kubectl get endpointslices"],
    ),
    (
        "regions.all.eu.address=eu.example.com:8085",
        &["regions.all names no region local"],
    ),
    (
        "regions.all.local.address=a.example.com:8085,regions.all.us.address=b.example.com:8085",
        &["regions.all.us.ca", "make handover"],
    ),
    (
        "regions.all.local.address=a.example.com:8085",
        &["clusterName is needed with regions.all"],
    ),
    (
        "sources[0].namespace=a,sources[0].resources[0]=ConfigMaps",
        &[".sources.0.resources.0"],
    ),
    ("sources[0].namespace=a", &[".sources.0", "resources"]),
    (
        r"podLabels.app\.kubernetes\.io/name=other",
        &["podLabels", "the chart sets app.kubernetes.io.name"],
    ),
    (
        r"commonLabels.helm\.sh/chart=other",
        &["commonLabels", "the chart sets helm.sh.chart"],
    ),
    (
        "gateway.trustedCa.secretName=a,gateway.trustedCa.configMapName=b",
        &["gateway.trustedCa", "not both"],
    ),
    (
        "gateway.trustedCa.secretName=a,gateway.extraArgs[0]=--fetch-ca=b",
        &["gateway.trustedCa", "gateway.extraArgs"],
    ),
    (
        "gateway.extraVolumes[0].name=data",
        &["gateway.extraVolumes", "the name data"],
    ),
    (
        "core.extraVolumeMounts[0].name=ca,core.extraVolumeMounts[0].mountPath=ca",
        &["core.extraVolumeMounts", "no volume ca"],
    ),
    (
        "gateway.service.loadBalancerSourceRanges[0]=192.0.2.0/24",
        &["gateway.service.loadBalancerSourceRanges", "LoadBalancer"],
    ),
];

#[test]
#[ignore = "needs helm: make test-ignored"]
fn mistake_is_explained() {
    for (values, parts) in MISTAKES {
        assert_refused(&format!("--set={values}"), parts);
    }
    assert_refused("--kube-version=1.30.9", &["1.31"]);
    // A chart that includes this one passes its global values on.
    render(&["--set=global.region=eu"]);
}

/// `null` removes a default. A missing switch would otherwise count as off.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn removed_default_is_named() {
    for (parent, name) in [
        ("gateway", "store"),
        ("gateway", "deliveries"),
        ("gateway.store", "compression"),
        ("gateway.persistence", "enabled"),
        ("teams", "port"),
        ("networkPolicy", "apiServerPeers"),
        ("monitoring.rules.objectives", "delivery"),
    ] {
        assert_refused(
            &format!("--set={parent}.{name}=null"),
            &["schema", parent, name],
        );
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_port_for_teams_is_unprivileged_and_unused() {
    let teams = "teams.enabled=true,teams.subjects[0].kind=Group,teams.subjects[0].name=developers";
    for port in [443, 8081, 8088] {
        assert_refused(&format!("--set={teams},teams.port={port}"), &["teams.port"]);
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn each_route_serves_the_urls_and_sizes_that_senders_are_given() {
    let url = "--set=gateway.publicUrl=https://api.example.com/webhooks";
    let ingress = "gateway.ingress.enabled=true,gateway.ingress.host=api.example.com";
    assert_refused(
        &format!("{url},{ingress}"),
        &["gateway.publicUrl has a path"],
    );
    let route = "gateway.httpRoute.enabled=true,gateway.httpRoute.parentRefs[0].name=public";
    let on_shared_host = render(&[&format!("{url},{route}")]);
    assert_contains(&on_shared_host, "\"/webhooks/hooks\"");
    assert_contains(&on_shared_host, "\"/webhooks/healthz\"");
    assert!(!on_shared_host.contains("value: /healthz"));
    let of_default_class = render(&[&format!("--set={ingress}")]);
    assert_contains(&of_default_class, "proxy-body-size: 25m");
    assert_contains(&of_default_class, "client-max-body-size: 25m");
}
