//! Installs the charts on a real API server without controllers. Objects are created but no Pods run; hooks, which
//! would wait for a Job, are left out.

use std::{
    fs,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::{Value, json};
use zen_fabric::testing::cluster::{RealCluster, Tool, User, find_tool};

use super::{
    Charts, charts,
    objects::{name, objects},
    output_of, rights, users,
};
use crate::common::assert_contains;

/// Kinds of other projects that the chart uses, but whose CRDs the test's API server doesn't have.
const FOREIGN: [&str; 3] = ["HTTPRoute", "PodMonitor", "PrometheusRule"];

pub(super) struct World {
    pub(super) charts: &'static Charts,
    cluster: RealCluster,
}

impl World {
    pub(super) fn kubectl(&self, arguments: &[&str], input: &str) -> (bool, String) {
        let mut child = Command::new(find_tool(Tool::Kubectl).unwrap())
            .arg("--kubeconfig")
            .arg(self.cluster.kubeconfig(&User::admin()))
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child
            .stdin
            .take()
            .unwrap()
            .write_all(input.as_bytes())
            .unwrap();
        let output = child.wait_with_output().unwrap();
        let answer = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(answer).unwrap())
    }

    /// Runs a command of kubectl that must succeed.
    #[track_caller]
    pub(super) fn kubectl_ok(&self, arguments: &[&str], input: &str) {
        let (succeeded, answer) = self.kubectl(arguments, input);
        assert!(succeeded, "{answer}");
    }

    fn helm(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.charts.command(arguments);
        let config = self.cluster.kubeconfig(&User::admin());
        output_of(&command.env("KUBECONFIG", config).output().unwrap())
    }

    /// Sends the rendered objects of the chart to the API server in a strict dry run, and returns its warnings and
    /// errors. Each Pod template is sent as a Pod, too, since Pod Security refuses only Pods.
    fn complaints(&self, text: &str) -> Vec<String> {
        let mut list = objects(text);
        list.retain(|object| !FOREIGN.contains(&object["kind"].as_str().unwrap()));
        let pods: Vec<Value> = list
            .iter()
            .filter(|object| object["spec"]["template"].is_object())
            .map(|object| {
                let mut pod = object["spec"]["template"].clone();
                pod["apiVersion"] = "v1".into();
                pod["kind"] = "Pod".into();
                pod["metadata"]["name"] = "tried".into();
                pod["metadata"]["namespace"] = "zen-system".into();
                // The StatefulSet's controller adds the volume.
                if object["kind"] == "StatefulSet" {
                    let claim =
                        json!({ "name": "data", "persistentVolumeClaim": { "claimName": "data" } });
                    pod["spec"]["volumes"].as_array_mut().unwrap().push(claim);
                }
                pod
            })
            .collect();
        assert!(!pods.is_empty());
        list.extend(pods);
        let expected = list.len();
        let names: Vec<String> = list.iter().map(name).collect();
        let all = json!({ "apiVersion": "v1", "kind": "List", "items": list }).to_string();
        let strict = [
            "create",
            "--dry-run=server",
            "--validate=strict",
            "--filename=-",
        ];
        let (_, answer) = self.kubectl(&strict, &all);
        let (good, bad): (Vec<_>, Vec<_>) = answer
            .lines()
            // Kubernetes says it of every headless Service, whatever it has.
            .filter(|line| !line.ends_with("spec.SessionAffinity is ignored for headless services"))
            .partition(|line| line.ends_with(" created (server dry run)"));
        if good.len() == expected {
            bad.into_iter().map(str::to_owned).collect()
        } else {
            vec![format!("{} of {expected}: {names:?}: {bad:#?}", good.len())]
        }
    }
}

/// Sets of Helm values that together use every template of the chart and every kind of volume.
const SETS: &[&[&str]] = &[
    &[],
    &[
        "ha.yaml",
        "regions.yaml",
        "tenants.yaml",
        "remediation.yaml",
    ],
    &["load-balancer.yaml"],
    &["scaled-by-events.yaml", "drill.yaml"],
    &["ingress.yaml", "network.yaml", "monitoring.yaml"],
    &["cert-manager.yaml", "placement.yaml"],
    &["existing-certificates.yaml", "ipv6.yaml", "sources.yaml"],
];

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-all"]
async fn a_real_server_takes_the_charts() {
    let charts = charts();
    let cluster = RealCluster::start().await.unwrap();
    let world = World { charts, cluster };
    let namespace = json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": { "name": "zen-system", "labels": {
            "pod-security.kubernetes.io/enforce": "restricted",
            "pod-security.kubernetes.io/warn": "restricted",
        } },
    });
    world.kubectl_ok(&["create", "--filename=-"], &namespace.to_string());

    // sources.yaml grants rights there.
    for name in ["team-a", "security"] {
        world.kubectl_ok(&["create", "namespace", name], "");
    }
    // placement.yaml names it.
    world.kubectl_ok(&["create", "priorityclass", "high", "--value=1000"], "");

    let cases = super::root().join("tests/it/charts/cases");
    for set in SETS {
        let ha = charts.chart().join("values-ha.yaml");
        let ha = set.contains(&"ha.yaml").then_some(ha);
        let files = ha
            .into_iter()
            .chain(set.iter().map(|name| cases.join(name)));
        let values: Vec<_> = files
            .map(|path| format!("--values={}", path.display()))
            .collect();
        let values: Vec<_> = values.iter().map(String::as_str).collect();
        let text = charts.template(&values).unwrap();
        assert_eq!(world.complaints(&text), Vec::<String>::new(), "{set:?}");
    }

    life_of_a_release(&world, &cases);
    programs_have_their_rights(&world);
    rights::are_those_that_the_page_names(&world);
    users::may_do_what_their_roles_say(&world);
}

/// Runs `zen-fabric` with the token of one of the Helm release's service accounts; returns its output.
fn run_as(world: &World, account: &str, arguments: &[&str]) -> String {
    let token = ["create", "token", account, "--namespace=zen-system"];
    let (made, token) = world.kubectl(&token, "");
    assert!(made, "{token}");
    let config = fs::read_to_string(world.cluster.kubeconfig(&User::admin())).unwrap();
    let mut config: Value = serde_json::from_str(&config).unwrap();
    config["users"][0]["user"]["token"] = token.trim().into();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), config.to_string()).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_zen-fabric"))
        .args(arguments)
        .args(["--namespace=zen-system", "--fleet=zen-fabric"])
        .arg("--kubeconfig")
        .arg(file.path())
        .output()
        .unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Checks that the Job that creates the CA and the Pod of `helm test` can do their work with only the roles that
/// the chart gives their service accounts.
fn programs_have_their_rights(world: &World) {
    let job = ["--show-only=templates/peers/ca.yaml"];
    let job = world.charts.template(&job).unwrap();
    world.kubectl_ok(&["create", "--filename=-"], &job);
    let certify = ["certify", "ca", "--secret=zen-fabric-peer-ca"];
    for expected in ["made a new authority", "left as it is"] {
        let answer = run_as(world, "zen-fabric-certify", &certify);
        assert_contains(&answer, expected);
    }
    // Pods would wait for certificates for ever.
    let empty = r#"{"data":{"tls.key":""}}"#;
    let patch = ["patch", "secret", "zen-fabric-peer-ca", "--patch", empty];
    world.kubectl_ok(&[&patch[..], &["--namespace=zen-system"]].concat(), "");
    let answer = run_as(world, "zen-fabric-certify", &certify);
    assert_contains(
        &answer,
        "secret zen-system/zen-fabric-peer-ca exists, but has no usable CA",
    );

    // A fleet that was there once, so that there is something to read.
    let map = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ShardMap",
        "metadata": { "name": "zen-fabric", "namespace": "zen-system" },
        "spec": {
            "term": 1, "version": 1, "leader": "core#1", "buckets": 1024,
            "members": [{ "name": "core", "incarnation": 1, "weight": 100, "state": "Active" }],
            "assignments": [{ "owner": "core#1", "epochs": { "1": "0-1023" } }],
            "moves": [],
        },
    });
    world.kubectl_ok(&["create", "--filename=-"], &map.to_string());
    let answer = run_as(world, "zen-fabric-check", &["check", "--timeout=1s"]);
    for expected in [
        "the fleet has no leader",
        "all 1024 buckets have a running core",
        "the admission policy zen-fabric-fence is in force",
        "service zen-fabric-gateway has no ready gateway",
    ] {
        assert!(answer.contains(expected), "{expected}: {answer}");
    }
    // Objects that may not be read are left out, with a note.
    assert!(!answer.contains("note: certificates"), "{answer}");
}

fn life_of_a_release(world: &World, cases: &Path) {
    let chart = world.charts.chart();
    let chart = chart.to_str().unwrap();
    let ours = ["--namespace=zen-system", "--no-hooks"];
    // Somebody has opened the Secrets of a namespace by hand before the chart does.
    let by_hand = super::root().join("deploy/rbac/secrets.yaml");
    let by_hand = format!("--filename={}", by_hand.display());
    for command in [
        &["create", "namespace", "demo"][..],
        &["apply", "--namespace=demo", &by_hand],
    ] {
        world.kubectl_ok(command, "");
    }
    let values = [
        "--set=gateway.secretNamespaces={demo}",
        "--set=core.resources.limits.cpu=1",
    ];
    let notes = world
        .helm(&[&["install", "zen-fabric", chart][..], &ours, &values].concat())
        .unwrap();
    let url = "http://zen-fabric-gateway.zen-system.svc/hooks/";
    for part in [
        url,
        "helm test zen-fabric",
        "WARNING: events travel over plain HTTP",
        "WARNING: core.resources.limits.cpu throttles cores",
    ] {
        assert!(notes.contains(part), "{part:?} is not in {notes}");
    }

    let second = [
        "install",
        "second",
        chart,
        "--namespace=default",
        "--no-hooks",
    ];
    let refused = world.helm(&second).unwrap_err();
    assert_contains(&refused, "exists and cannot be imported");

    let ingress = format!("--values={}", cases.join("ingress.yaml").display());
    let upgrade = [
        "upgrade",
        "zen-fabric",
        chart,
        &ingress,
        "--set=gateway.replicas=2",
    ];
    world.helm(&[&upgrade[..], &ours].concat()).unwrap();
    let get = |what: &str| {
        world
            .kubectl(
                &["get", what, "--namespace=zen-system", "--output=name"],
                "",
            )
            .1
    };
    assert!(get("poddisruptionbudgets").contains("zen-fabric-gateway"));

    let example = fs::read_to_string(super::root().join("examples/quickstart.yaml")).unwrap();
    let example = example.replace("namespace: demo", "namespace: zen-system");
    world.kubectl_ok(&["create", "--filename=-"], &example);
    world
        .helm(&["uninstall", "zen-fabric", ours[0], ours[1]])
        .unwrap();
    assert_eq!(get("statefulsets,deployments,services,roles"), "");
    assert_eq!(get("ingestors"), "ingestor.zen.watcher.io/github\n");
    // Whoever installs again finds it.
    an_autoscaler_keeps_its_number(world, chart);
}

/// Checks the number of cores with autoscaling: a new Helm release has the minimum, and an upgraded one keeps its
/// number.
fn an_autoscaler_keeps_its_number(world: &World, chart: &str) {
    let deployment = ["deployment/zen-fabric-core", "--namespace=zen-system"];
    let scale = [&["scale", "--replicas=5"][..], &deployment].concat();
    for (step, expected) in [("install", "3"), ("upgrade", "5")] {
        let values = ["--no-hooks", "--set=core.autoscaling.enabled=true"];
        let release = [step, "zen-fabric", chart, "--namespace=zen-system"];
        world.helm(&[&release[..], &values].concat()).unwrap();
        let number = ["get", "--output=jsonpath={.spec.replicas}"];
        let (_, number) = world.kubectl(&[&number[..], &deployment].concat(), "");
        assert_eq!(number, expected, "{step}");
        world.kubectl_ok(&scale, "");
    }
}
