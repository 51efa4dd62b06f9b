//! Tests that the chart refuses wrong Helm values with a message that names them.

use super::charts;

/// Wrong Helm arguments for the chart, each with texts that the error message must contain.
const WRONG: &[(&[&str], &[&str])] = &[
    (&["--set=gatway.replicas=2"], &["gatway"]),
    (&["--set=gateway.replica=2"], &["/gateway", "replica"]),
    (&["--set=core.autoscaling.min=2"], &["autoscaling", "min"]),
    (&["--set=core.replicas=three"], &["/core/replicas"]),
    (&["--set=core.replicas=25"], &["/core/replicas"]),
    (&["--set=gateway.replicas=0"], &["/gateway/replicas"]),
    (
        &["--set=core.extraArgs[0]=--worker-treads=2"],
        &["core.extraArgs", "no flag --worker-treads"],
    ),
    (
        &["--set=drill.enabled=true,drill.extraArgs[0]=--worker-threads=2"],
        &["drill.extraArgs", "`zen-fabric drill --help`"],
    ),
    (
        &["--set=gateway.persistence.size=10G"],
        &["/gateway/persistence/size"],
    ),
    (
        &["--set=gateway.persistence.size=512Mi"],
        &["gateway.persistence.size", "at least 1Gi"],
    ),
    (&["--set=peerTls.mode=builtIn"], &["/peerTls/mode"]),
    (&["--set=fleet=Mine"], &["/fleet"]),
    (
        &["--set=gateway.publicUrl=hooks.example.com"],
        &["/gateway/publicUrl"],
    ),
    (
        &[
            "--set=core.autoscaling.enabled=true",
            "--set=core.autoscaling.minReplicas=11",
        ],
        &["core.autoscaling.minReplicas"],
    ),
    (
        &["--set=peerTls.mode=certManager"],
        &["peerTls.certManager.issuer.name"],
    ),
    (&["--set=peerTls.mode=existing"], &["peerTls.existing."]),
    (
        &["--set=gateway.ingress.enabled=true"],
        &["gateway.ingress.host"],
    ),
    (
        &["--set=gateway.httpRoute.enabled=true"],
        &["gateway.httpRoute.parentRefs"],
    ),
    (
        &["--set=networkPolicy.enabled=true"],
        &["networkPolicy.apiServer", "kubectl get endpointslices"],
    ),
    (
        &["--set=regions.all.eu.address=eu.example.com:8085"],
        &["regions.all names no region local"],
    ),
    (
        &[
            "--set=regions.all.local.address=local.example.com:8085",
            "--set=regions.all.us.address=us.example.com:8085",
        ],
        &["regions.all.us.ca", "make handover"],
    ),
    (
        &["--set=regions.all.local.address=local.example.com"],
        &["/regions/all/local/address"],
    ),
    (
        &["--set=sources[0].namespace=a,sources[0].resources[0]=ConfigMaps"],
        &["/sources/0/resources/0"],
    ),
    (
        &["--set=sources[0].namespace=a"],
        &["/sources/0", "resources"],
    ),
    (
        &["--set=gateway.tenants.replayWindow=3d"],
        &["/gateway/tenants/replayWindow"],
    ),
    (&["--kube-version=1.30.9"], &["1.31"]),
];

#[test]
#[ignore = "needs helm: make test-all"]
fn a_wrong_value_is_named() {
    let charts = charts();
    for (arguments, words) in WRONG {
        let answer = charts.template(arguments).expect_err(arguments[0]);
        // Helm 3 and 4 write a path with dots or with slashes.
        let plain = answer.replace('/', ".");
        for word in *words {
            let word = word.replace('/', ".");
            assert!(
                plain.contains(&word),
                "{arguments:?}: no {word:?} in {answer}"
            );
        }
    }
}

#[test]
#[ignore = "needs helm: make test-all"]
fn global_values_are_accepted() {
    let charts = charts();
    charts.template(&["--set=global.region=eu"]).unwrap();
}
