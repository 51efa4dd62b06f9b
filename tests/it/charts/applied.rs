//! Installs the charts on a real API server without controllers. Objects are created but no Pods run; hooks, which
//! would wait for a Job, are left out.

use std::{fs, process::Command};

use cluster::{RealCluster, Tool, User, find_tool};
use serde_json::{Value, json};

use super::{
    charts,
    golden::values_files,
    objects::objects,
    only_copy, output_of, render, render_files, rights, run_with_input,
    store::{AUTOSCALING, STORE},
    upgrades, users,
};
use crate::{common::assert_contains, repository::read};

/// Kinds of other projects that the chart uses, but whose CRDs the test's API server doesn't have.
const FOREIGN: [&str; 3] = ["HTTPRoute", "PodMonitor", "PrometheusRule"];

const NO_POLICIES: &str = "WARNING: the chart installs no network policies";

pub(super) struct World(pub(super) RealCluster);

impl World {
    /// Runs kubectl as an admin with the arguments in `line`. Returns whether it succeeded, and all that it printed.
    pub(super) fn kubectl(&self, line: &str, input: &str) -> (bool, String) {
        let mut command = Command::new(find_tool(Tool::Kubectl).unwrap());
        let kubeconfig = self.0.kubeconfig(&User::admin());
        command.arg("--kubeconfig").arg(kubeconfig);
        let output = run_with_input(command.args(line.split(' ')), input);
        let answer = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(answer).unwrap())
    }

    /// Runs a command of kubectl that must succeed, and returns what it printed.
    #[track_caller]
    pub(super) fn kubectl_ok(&self, line: &str, input: &str) -> String {
        let (succeeded, answer) = self.kubectl(line, input);
        assert!(succeeded, "{answer}");
        answer
    }

    #[track_caller]
    pub(super) fn create(&self, manifest: &str) {
        self.kubectl_ok("create --filename=-", manifest);
    }

    /// Runs Helm with the arguments in `line`, in the folder of the chart's copy, and without hooks.
    fn helm(&self, line: &str) -> Result<String, String> {
        self.helm_with_hooks(&format!("{line} --no-hooks"))
    }

    /// The values begin with those of [`only_copy`].
    pub(super) fn helm_with_hooks(&self, line: &str) -> Result<String, String> {
        let (mut words, only_copy) = (Vec::from_iter(line.split(' ')), only_copy());
        if !line.starts_with("uninstall ") {
            words.insert(1, &only_copy);
        }
        let mut command = charts().command(&words);
        command.env("KUBECONFIG", self.0.kubeconfig(&User::admin()));
        output_of(command.current_dir(charts().chart()))
    }

    /// Asserts that the API server takes the rendered objects in a strict dry run, without a warning. Each Pod
    /// template is sent as a Pod, too, since Pod Security refuses only Pods.
    fn assert_accepts(&self, rendered: &str) {
        let mut list = objects(rendered);
        list.retain(|object| !FOREIGN.contains(&object["kind"].as_str().unwrap()));
        let mut pods: Vec<Value> = list.iter().filter_map(pod_of).collect();
        // A dry run creates no PriorityClass, and a Pod needs its own to exist.
        let classes = list
            .iter()
            .filter(|object| object["kind"] == "PriorityClass");
        for name in classes.map(|class| &class["metadata"]["name"]) {
            let uses_it = |pod: &&mut Value| pod["spec"]["priorityClassName"] == *name;
            let users = pods
                .iter_mut()
                .filter(uses_it)
                .map(|pod| pod["spec"]["priorityClassName"].take());
            assert!(users.count() > 0, "{name}");
        }
        assert!(!pods.is_empty());
        list.extend(pods);
        let all = json!({ "apiVersion": "v1", "kind": "List", "items": list });
        let strict = "create --dry-run=server --validate=strict --filename=-";
        let answer = self.kubectl_ok(strict, &all.to_string());
        // Kubernetes says it of every headless Service, whatever it has.
        let harmless = "spec.SessionAffinity is ignored for headless services";
        let lines = answer.lines().filter(|line| !line.ends_with(harmless));
        let (created, warnings): (Vec<_>, Vec<_>) =
            lines.partition(|line| line.ends_with(" created (server dry run)"));
        assert_eq!((created.len(), warnings), (list.len(), Vec::new()));
    }
}

/// Returns the Pod that a controller would make of an object's template, if it has one.
fn pod_of(object: &Value) -> Option<Value> {
    let mut pod = object["spec"].get("template")?.clone();
    pod["apiVersion"] = "v1".into();
    pod["kind"] = "Pod".into();
    pod["metadata"]["name"] = "tried".into();
    pod["metadata"]["namespace"] = "zen-system".into();
    // The StatefulSet's controller adds the volume.
    if object["spec"].get("volumeClaimTemplates").is_some() {
        let claim = json!({ "name": "data", "persistentVolumeClaim": { "claimName": "data" } });
        pod["spec"]["volumes"].as_array_mut().unwrap().push(claim);
    }
    Some(pod)
}

/// Sets of cases whose values together use every template of the chart and every kind of volume.
const SETS: &[&[&str]] = &[
    &["ha", "regions", "tenants", "remediation"],
    &["load-balancer", "teams", "without-claims"],
    &["store", "store-server"],
    &["ui"],
    &["production", "ipv6"],
    &["platform", "drill"],
    &["scaled-by-events", "drill", "gateway-sidecar"],
    &["ingress", "network", "monitoring"],
    &["cert-manager", "placement"],
    &["existing-certificates", "ipv6", "sources"],
];

/// Starts an API server with the objects that the files of values expect.
async fn prepared_world() -> World {
    let world = World(RealCluster::start().await.unwrap());
    let namespace = json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": { "name": "zen-system", "labels": {
            "pod-security.kubernetes.io/enforce": "restricted",
            "pod-security.kubernetes.io/warn": "restricted",
        } },
    });
    world.create(&namespace.to_string());

    // sources.yaml grants rights there.
    for name in ["team-a", "security"] {
        world.kubectl_ok(&format!("create namespace {name}"), "");
    }
    // placement.yaml names it.
    world.kubectl_ok("create priorityclass high --value=1000", "");
    world
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn a_real_server_takes_the_charts() {
    let world = prepared_world().await;
    world.assert_accepts(&render(&[]));
    for set in SETS {
        world.assert_accepts(&render_files(&values_files(set)));
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver, and takes minutes: make test-long"]
async fn a_release_gives_the_named_rights_and_can_be_upgraded() {
    let world = prepared_world().await;
    life_of_a_release(&world);
    programs_have_their_rights(&world);
    rights::are_those_that_the_page_names(&world);
    users::may_do_what_their_roles_say(&world);
    super::lost_gateways::cores_can_only_mark_a_gateway_as_not_ready(&world);
    upgrades::respect_what_is_running(&world);
}

/// Runs `zen-fabric` with the token of one of the Helm release's service accounts; returns its output.
fn run_as(world: &World, account: &str, line: &str) -> String {
    let token = world.kubectl_ok(&format!("create token {account} -n zen-system"), "");
    let config = fs::read_to_string(world.0.kubeconfig(&User::admin())).unwrap();
    let mut config: Value = serde_json::from_str(&config).unwrap();
    config["users"][0]["user"]["token"] = token.trim().into();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), config.to_string()).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_zen-fabric"))
        .args(line.split(' '))
        .args(["--namespace=zen-system", "--fleet=zen-fabric"])
        .arg("--kubeconfig")
        .arg(file.path())
        .output()
        .unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Runs the Job of an installation and then the CronJob, each with its own account.
fn gateways_get_a_certificate_without_the_key_of_the_ca(world: &World) {
    let pod = render(&["--show-only=templates/gateway/statefulset.yaml"]);
    assert!(pod.contains("zen-fabric-peer-gateway") && !pod.contains("zen-fabric-peer-ca"));
    for template in ["ca", "renewal"] {
        let only = format!("--show-only=templates/peers/{template}.yaml");
        let manifests = render(&["--set=fullnameOverride=shared", &only]);
        world.create(&manifests);
    }
    let certify = "certify ca --secret=shared-peer-ca --gateway-secret=shared-peer-gateway";
    let data_of = |secret| {
        let get = format!("get secret shared-peer-{secret} -n zen-system -o jsonpath={{.data}}");
        serde_json::from_str::<Value>(&world.kubectl_ok(&get, "")).unwrap()
    };
    let [first, renewed] = ["shared-certify", "shared-renew"].map(|account| {
        let answer = run_as(world, account, certify);
        assert_contains(&answer, "spiffe://zen-fabric/zen-fabric/gateway");
        data_of("gateway")
    });
    let authority = data_of("ca");
    assert_eq!(renewed["ca.crt"], authority["tls.crt"]);
    assert_ne!(renewed["tls.crt"], first["tls.crt"]);
    assert_ne!(renewed["tls.key"], authority["tls.key"]);
}

/// Returns the `ShardMap` of a fleet that was there once, so that `check` has something to read.
pub(super) fn shard_map() -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ShardMap",
        "metadata": { "name": "zen-fabric", "namespace": "zen-system" },
        "spec": {
            "term": 1, "version": 1, "leader": "core#1", "buckets": 1024,
            "members": [{ "name": "core", "incarnation": 1, "weight": 100, "state": "Active" }],
            "assignments": [{ "owner": "core#1", "epochs": { "1": "0-1023" } }],
            "moves": [],
        },
    })
}

/// Checks that the Job that creates the CA and the Pod of `helm test` can do their work with only the roles that
/// the chart gives their service accounts.
fn programs_have_their_rights(world: &World) {
    world.create(&render(&["--show-only=templates/peers/ca.yaml"]));
    let certify = "certify ca --secret=zen-fabric-peer-ca";
    for expected in ["made a new authority", "left as it is"] {
        let answer = run_as(world, "zen-fabric-certify", certify);
        assert_contains(&answer, expected);
    }
    gateways_get_a_certificate_without_the_key_of_the_ca(world);
    // Pods would wait for certificates for ever.
    let patch = r#"patch secret zen-fabric-peer-ca -n zen-system --patch {"data":{"tls.key":""}}"#;
    world.kubectl_ok(patch, "");
    let answer = run_as(world, "zen-fabric-certify", certify);
    let unusable = "secret zen-system/zen-fabric-peer-ca exists, but has no usable CA";
    assert_contains(&answer, unusable);

    world.create(&shard_map().to_string());
    let answer = run_as(world, "zen-fabric-check", "check --timeout=1s");
    for expected in [
        "the fleet has no leader",
        "all 1024 buckets have a running core",
        "the admission policy zen-fabric-fence is installed",
        "service zen-fabric-gateway has no ready gateway",
    ] {
        assert_contains(&answer, expected);
    }
    // Objects that may not be read are left out, with a note.
    assert!(!answer.contains("note: certificates"), "{answer}");
}

fn only_a_draining_store_can_be_removed(world: &World, upgrade: &str) {
    let notes = world.helm(&format!("{upgrade} {STORE}")).unwrap();
    assert!(!notes.contains("on one volume"), "{notes}");
    let drain = "gateway.store.mode=drain";
    assert_contains(&world.helm(upgrade).unwrap_err(), drain);
    world.helm(&format!("{upgrade} {STORE},{drain}")).unwrap();
    protections_go_only_on_purpose(world, upgrade);
}

/// The gateways run with the ring and with Secrets by name, and `upgrade` has no value for either.
fn protections_go_only_on_purpose(world: &World, upgrade: &str) {
    let refusal = world.helm(upgrade).unwrap_err();
    assert_contains(&refusal, "gateway.ring.enabled, gateway.secretsByName");
    let off = "--set=gateway.ring.enabled=false,gateway.secretsByName=false";
    world.helm(&format!("{upgrade} {off}")).unwrap();
    world.helm(upgrade).unwrap();
}

fn named_addresses_bring_policies_that_go_only_on_purpose(world: &World, upgrade: &str) {
    let named = format!("{upgrade} --set=networkPolicy.apiServer={{10.0.0.10/32}}");
    assert!(!world.helm(&named).unwrap().contains(NO_POLICIES));
    assert_contains(&world.helm(upgrade).unwrap_err(), "networkPolicy.enabled");
    let off = format!("{named},networkPolicy.enabled=false");
    assert_contains(&world.helm(&off).unwrap(), NO_POLICIES);
}

fn an_omitted_history_size_stays(world: &World, upgrade: &str) {
    let flags_after = |values: &str| {
        world.helm(&format!("{upgrade}{values}")).unwrap();
        let get = "get statefulset zen-fabric-gateway -n zen-system -o jsonpath={.spec.template.spec.containers[*].args}";
        world.kubectl_ok(get, "")
    };
    for (size, flag) in [
        ("2Gi", "--history-bytes=2048MiB"),
        ("0", "--history-bytes=0"),
    ] {
        let flags = flags_after(&format!(" --set=gateway.historyBytes={size}"));
        assert_contains(&flags, flag);
        assert_eq!(flags_after(""), flags);
    }
}

fn life_of_a_release(world: &World) {
    // Somebody has opened the Secrets of a namespace by hand before the chart does.
    world.kubectl_ok("create namespace demo", "");
    world.kubectl_ok("apply -n demo -f -", &read("deploy/rbac/secrets.yaml"));
    let values = "--set=gateway.secretNamespaces={demo},core.resources.limits.cpu=1";
    let install = format!("install zen-fabric . -n zen-system {values}");
    let notes = world.helm(&install).unwrap();
    for part in [
        "http://zen-fabric-gateway.zen-system.svc/hooks/",
        "helm test zen-fabric",
        "Each accepted event is on one volume",
        NO_POLICIES,
        "networkPolicy.apiServer",
        "WARNING: events travel over plain HTTP",
        "WARNING: core.resources.limits.cpu throttles cores",
    ] {
        assert_contains(&notes, part);
    }

    let refused = world.helm("install second . -n default").unwrap_err();
    assert_contains(&refused, "exists and cannot be imported");

    let ingress = read("tests/it/charts/cases/ingress.yaml");
    fs::write(charts().dir.path().join("ingress.yaml"), ingress).unwrap();
    let upgrade = "upgrade zen-fabric . -n zen-system -f ../ingress.yaml --set=gateway.replicas=2";
    world.helm(upgrade).unwrap();
    let get = |kinds: &str| world.kubectl_ok(&format!("get {kinds} -n zen-system -o name"), "");
    assert_contains(&get("poddisruptionbudgets"), "zen-fabric-gateway");

    let closed = format!("{upgrade} -f values-ha.yaml --dry-run");
    let closed = format!("{closed} --set=networkPolicy.apiServer={{10.0.0.10/32}}");
    let open = format!("{closed} --set=networkPolicy.gatewayEgress[0].ports[0].port=443");
    let warning = "WARNING: no Destination can send";
    assert_contains(&world.helm(&closed).unwrap(), warning);
    assert!(!world.helm(&open).unwrap().contains(warning));

    let production = "--set=gateway.ring.enabled=true,gateway.secretsByName=true";
    world.helm(&format!("{upgrade} {production}")).unwrap();
    protections_go_only_on_purpose(world, upgrade);
    named_addresses_bring_policies_that_go_only_on_purpose(world, upgrade);
    only_a_draining_store_can_be_removed(world, upgrade);
    an_omitted_history_size_stays(world, upgrade);

    let example = read("examples/quickstart.yaml");
    world.create(&example.replace("namespace: demo", "namespace: zen-system"));
    world.helm("uninstall zen-fabric -n zen-system").unwrap();
    assert_eq!(get("statefulsets,deployments,services,roles"), "");
    assert_eq!(get("ingestors"), "ingestor.zen.watcher.io/github\n");
    // Whoever installs again finds it.
    an_autoscaler_keeps_its_number(world);
    enabling_autoscaling_removes_no_gateway(world);
    growing_the_volumes_removes_no_gateway(world);
}

/// Checks that an upgrade keeps the gateways whose StatefulSet was deleted without them.
fn growing_the_volumes_removes_no_gateway(world: &World) {
    let gateways = "statefulset/zen-fabric-gateway -n zen-system";
    // No controller runs here, so the test makes the Pod that `--cascade=orphan` would leave.
    let restricted = json!({
        "runAsNonRoot": true, "allowPrivilegeEscalation": false,
        "capabilities": { "drop": ["ALL"] }, "seccompProfile": { "type": "RuntimeDefault" },
    });
    let last_pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": "zen-fabric-gateway-4", "namespace": "zen-system" },
        "spec": {
            "serviceAccountName": "zen-fabric-gateway",
            "containers": [{ "name": "gateway", "image": "zen-fabric", "securityContext": restricted }],
        },
    });
    world.create(&last_pod.to_string());
    for values in [AUTOSCALING, ""] {
        world.kubectl_ok(&format!("delete {gateways}"), "");
        let grow = "upgrade zen-fabric . -n zen-system --set=gateway.persistence.size=50Gi";
        let grow = format!("{grow} {STORE} {values}");
        world.helm(grow.trim_end()).unwrap();
        let get_replicas = format!("get {gateways} -o jsonpath={{.spec.replicas}}");
        assert_eq!(world.kubectl_ok(&get_replicas, ""), "5", "{values}");
    }
    world.kubectl_ok("delete pod zen-fabric-gateway-4 -n zen-system", "");
}

/// Checks that an upgrade keeps the gateways that are there, although the values name fewer.
fn enabling_autoscaling_removes_no_gateway(world: &World) {
    let gateways = "statefulset/zen-fabric-gateway -n zen-system";
    world.kubectl_ok(&format!("scale {gateways} --replicas=4"), "");
    let upgrade = format!("upgrade zen-fabric . -n zen-system {STORE} {AUTOSCALING}");
    let notes = world.helm(&upgrade).unwrap();
    assert_contains(&notes, "WARNING: autoscaling of gateways doesn't work");
    let get_replicas = format!("get {gateways} -o jsonpath={{.spec.replicas}}");
    assert_eq!(world.kubectl_ok(&get_replicas, ""), "4");

    let drain = format!("{STORE},gateway.store.mode=drain --dry-run");
    let notes = world.helm(&format!("upgrade zen-fabric . -n zen-system {drain}"));
    assert_contains(&notes.unwrap(), "WARNING: new events are only on");
}

/// Checks the number of cores with autoscaling: a new Helm release has the minimum, and an upgraded one keeps its
/// number.
fn an_autoscaler_keeps_its_number(world: &World) {
    let release = "zen-fabric . -n zen-system --set=core.autoscaling.enabled=true";
    let deployment = "deployment/zen-fabric-core -n zen-system";
    for (step, expected) in [("install", "3"), ("upgrade", "5")] {
        world.helm(&format!("{step} {release}")).unwrap();
        let get_replicas = format!("get {deployment} -o jsonpath={{.spec.replicas}}");
        assert_eq!(world.kubectl_ok(&get_replicas, ""), expected, "{step}");
        world.kubectl_ok(&format!("scale {deployment} --replicas=5"), "");
    }
}
