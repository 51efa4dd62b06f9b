//! Tests `zen-fabric dev` on a cluster that isn't its own: it stays there, and changes no workload.

use std::{fs, path::Path};

use api::{Ingestor, RemediationRule, ZenAgentRemediation};
use cluster::{Options, RealCluster, User, samples};
use http::StatusCode;
use k8s_openapi::api::{core::v1::ConfigMap, rbac::v1::ClusterRoleBinding};
use kube::Api;
use rustix::process::Signal;
use serde_json::{Value, json};
use testbed::recorder::Recorder;

use super::{
    dev::Dev,
    process::{Process, send_signal},
};
use crate::{
    command::{Files, zen_fabric_with},
    common::{
        api::{ApiExt as _, Cluster, Namespaced, ingestor_manifest},
        assert_contains, eventually, found, until,
    },
};

fn read_kubeconfig(path: impl AsRef<Path>) -> Value {
    serde_saphyr::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// Adds the context `production`, and makes it the current one.
fn switch_to(production: &Recorder, kubeconfig: &mut Value) {
    let name = "production";
    let cluster = json!({ "name": name, "cluster": { "server": production.url } });
    let context = json!({ "name": name, "context": { "cluster": name, "user": "zen-fabric" } });
    kubeconfig["clusters"].as_array_mut().unwrap().push(cluster);
    kubeconfig["contexts"].as_array_mut().unwrap().push(context);
    kubeconfig["current-context"] = name.into();
}

/// Returns the object's condition `Ready`, once that has this reason.
async fn ready_with<K>(api: &Api<K>, name: &str, reason: &str) -> Value
where
    K: Namespaced + Clone + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned,
{
    found(reason, async || {
        let object = json!(api.get(name).await.unwrap());
        let mut conditions = object["status"]["conditions"].as_array()?.iter();
        let ready = conditions.find(|it| it["type"] == "Ready" && it["reason"] == reason);
        ready.cloned()
    })
    .await
}

async fn restarted_cores_stay(flags: &[&str]) {
    let production = Recorder::start(None, |_| ()).unwrap();
    let (home, dev) = Dev::fresh(&[flags, &["--replicas=2"]].concat()).await;
    let mut kubeconfig = read_kubeconfig(&dev.ready.kubeconfig);
    let save = |kubeconfig: &Value| fs::write(&dev.ready.kubeconfig, kubeconfig.to_string());
    let restarts = || dev.output().matches(" is running").count();

    switch_to(&production, &mut kubeconfig);
    save(&kubeconfig).unwrap();
    send_signal(dev.children()[0].pid, Signal::KILL).unwrap();
    until("the core is back", || restarts() == 1).await;

    let mut redirected = kubeconfig.clone();
    redirected["clusters"][0]["cluster"]["server"] = production.url.clone().into();
    save(&redirected).unwrap();
    send_signal(dev.children()[1].pid, Signal::KILL).unwrap();
    let log = home.path().join("data/cores/core-1/log");
    let line = format!("{} says why", log.display());
    dev.until_printed(&line).await;
    assert_contains(&fs::read_to_string(log).unwrap(), "now names the server");

    save(&kubeconfig).unwrap();
    until("that core is back too", || restarts() == 2).await;
    assert_eq!(production.connections(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_cores_stay_on_the_trials_cluster() {
    let cluster = Cluster::new().await;
    restarted_cores_stay(&["--kubeconfig", &cluster.kubeconfig]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_with_its_data_directory_stay_on_the_trials_cluster() {
    let production = Recorder::start(None, |_| ()).unwrap();
    let cluster = Cluster::new().await;
    let (home, dev) = Dev::fresh(&["--kubeconfig", &cluster.kubeconfig]).await;
    dev.sample().await;
    let mut kubeconfig = read_kubeconfig(&cluster.kubeconfig);
    switch_to(&production, &mut kubeconfig);
    fs::write(&cluster.kubeconfig, kubeconfig.to_string()).unwrap();
    // An earlier run with the embedded API leaves such a file.
    let data_dir = home.path().join("data");
    fs::write(data_dir.join("kubeconfig"), kubeconfig.to_string()).unwrap();

    let run = async |command: &str| {
        let line = format!("{command} --data-dir {}", data_dir.display());
        zen_fabric_with(&line, &[("KUBECONFIG", &cluster.kubeconfig)], "").await
    };
    run("get events -n demo").await.ok();
    for command in ["suspend billing", "listen github --to 1"] {
        let elsewhere = run(&format!("{command} -n demo --context production")).await;
        assert_contains(&elsewhere.err, "name the trial's context with --context");
    }
    assert_eq!(production.connections(), 0);
}

#[tokio::test]
async fn restarted_cores_stay_on_the_embedded_api() {
    restarted_cores_stay(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_of_kubeconfigs_chooses_the_cluster_and_commands_name_its_context() {
    for flag in ["--kubeconfig", "--context"] {
        let (cluster, files) = (Cluster::new().await, Files::new());
        let context = json!({ "cluster": "zen-fabric", "user": "zen-fabric" });
        let contexts = json!([{ "name": "my staging", "context": context }]);
        let first = json!({ "current-context": "my staging", "contexts": contexts });
        let (first, missing) = (files.write("first", first.to_string()), files.path("gone"));
        let list = format!("{first}:{missing}:{}", cluster.kubeconfig);
        let dev = Dev::start_as(files.path("data").as_ref(), |command| {
            let command = command.args(["--replicas=2", flag]);
            match flag {
                "--context" => command.arg("my staging").env("KUBECONFIG", &list),
                _ => command.arg(&list),
            }
        })
        .await;
        let kubectl = format!("env KUBECONFIG={list} kubectl --context 'my staging' get");
        dev.until_printed(&kubectl).await;
        assert_eq!(cluster.api::<Ingestor>("demo").items().await.len(), 1);
    }
}

#[tokio::test]
async fn a_refused_impersonation_is_quoted_and_nothing_is_installed() {
    let proxy = Recorder::start(None, |request| {
        if request.headers().contains_key("impersonate-user") {
            (StatusCode::FORBIDDEN, "the proxy allows no other user")
        } else {
            (StatusCode::OK, "{}")
        }
    });
    let (proxy, files) = (proxy.unwrap(), Files::new());
    let mut kubeconfig = json!({ "clusters": [], "contexts": [] });
    switch_to(&proxy, &mut kubeconfig);
    let kubeconfig = files.write("kubeconfig", kubeconfig.to_string());
    let mut dev = Process::run("dev", files.path("data").as_ref(), |command| {
        let flags = ["--gateway-port=0", "--install-crds", "--kubeconfig"];
        command.args(flags).arg(&kubeconfig)
    });
    assert_eq!(dev.ended().await.code(), Some(1));
    assert_contains(&dev.output(), "in the context production");
    assert_contains(&dev.output(), "the proxy allows no other user");
    assert!(proxy.requests().iter().all(|it| it.method() == "GET"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_carries_out_no_remediations_and_says_so() {
    const SAID: &str = "carries out no remediations";
    for replicas in ["--replicas=1", "--replicas=2"] {
        let cluster = Cluster::new().await;
        let (_home, dev) = Dev::fresh(&["--kubeconfig", &cluster.kubeconfig, replicas]).await;
        dev.until_printed(SAID).await;
        assert_contains(&cluster.run("check --timeout=0s").await.err, SAID);

        let objects = samples::objects("remediation/configmap");
        let [map, remediation]: [Value; 2] = objects.try_into().unwrap();
        let maps = cluster.api::<ConfigMap>("demo");
        let map = maps.create_from(map).await;
        let remediations = cluster.api::<ZenAgentRemediation>("demo");
        remediations.create_from(remediation).await;
        let ready = ready_with(&remediations, "paint-it-green", "Trial").await;
        assert_contains(ready["message"].as_str().unwrap(), SAID);

        let rules = cluster.api::<RemediationRule>("demo");
        let rule = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "RemediationRule", "metadata": { "name": "paint" },
            "spec": {
                "match": { "ingestor": "github" }, "approval": "Automatic",
                "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": { "value": "colors" } },
                "action": { "patch": "data: { door: green }" },
            },
        });
        rules.create_from(rule).await;
        let ready = ready_with(&rules, "paint", "Trial").await;
        assert_eq!(ready["status"], "False");
        cluster.run("check --timeout=0s").await.prints(1, SAID);

        let body = r#"{"repository":{"full_name":"octo/hello"}}"#;
        assert_eq!(dev.push("one", body).await.status, 202);
        eventually("the rule has given the Observation up", async || {
            let status = rules.get("paint").await.unwrap().status.unwrap();
            (status.made, status.missed) == (0, Some(1))
        })
        .await;
        assert_eq!(remediations.items().await.len(), 1);
        assert_eq!(maps.get("colors").await.unwrap().data, map.data);
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn a_service_accounts_trial_asks_for_the_accounts_of_init() {
    let admin = User::new(
        "system:serviceaccount:kube-system:admin",
        ["system:masters"],
    );
    let options = Options {
        users: vec![admin.clone()],
        ..Options::default()
    };
    let cluster = RealCluster::start_with(options).await.unwrap();
    let flag = format!("--kubeconfig={}", cluster.kubeconfig(&admin).display());
    let (_home, dev) = Dev::fresh(&[&flag, "--install-crds"]).await;
    let informer = json!({ "version": "v1", "resource": "configmaps", "allNamespaces": true });
    let spec = json!({ "source": { "webhook": null, "informer": informer } });
    let ingestors = dev.api::<Ingestor>().await;
    let manifest = ingestor_manifest("demo", "maps", spec);
    ingestors.create_from(manifest).await;
    let ready = ready_with(&ingestors, "maps", "Forbidden").await;
    let grant = ready["message"].as_str().unwrap();
    assert_contains(grant, "# zen-system/zen-source.demo may not list");

    let binding = json!({
        "metadata": { "name": "maps" },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [{ "kind": "ServiceAccount", "namespace": "zen-system", "name": "zen-source.demo" }],
    });
    let bindings = Api::<ClusterRoleBinding>::all(dev.client().await);
    bindings.create_from(binding).await;
    ready_with(&ingestors, "maps", "AsExpected").await;
    // It doesn't ask for the admission policy, which would refuse the trial's statuses.
    assert!(
        !dev.run("check --timeout=0s", "")
            .await
            .out
            .contains("admission")
    );
}
