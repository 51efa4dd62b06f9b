//! Runs the commands of `docs/changes.md` with `dev` on a real API server, and routes its messages by team.

use std::{env, os::unix::fs::symlink, path::Path, process::Command};

use base::testing::provided;
use cluster::{RealCluster, User, samples};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testbed::recorder::Recorder;

use super::dev::Dev;
use crate::common::{assert_contains, eventually, stdout_of};

const TEAM_DESTINATION: &str = r#"kubectl -n changes apply -f - <<'EOF'
apiVersion: zen.watcher.io/v1
kind: Destination
metadata: { name: shop }
spec:
  slack: { secretRef: { name: shop } }
  every: 1s
  when: namespaceLabels.?team.orValue('') == 'shop'
EOF"#;

/// The API server keeps whole seconds, and none for `scale`. So each other change has a manager of its own.
const FURTHER_CHANGES: &str = r#"kubectl -n cart scale deployment api --replicas=4
kubectl -n cart label deployment api noise=1
kubectl -n cart set env deployment/api PASSWORD=hunter2
kubectl -n cart patch deployment api --type=json -p '[{"op":"remove","path":"/spec/template/spec/containers/0/env"}]'
echo '{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"api"},"spec":{"replicas":5}}' |
  kubectl -n cart apply --server-side --force-conflicts --field-manager=kustomize-controller -f -
kubectl -n cart delete deployment api"#;

const LIST_MANAGERS: &str = r#"kubectl -n changes get observations \
  -o jsonpath='{range .items[*]}{.spec.eventType} {.spec.details.summary} <{.spec.details.manager}>{"\n"}{end}'"#;

const MANAGERS: [&str; 10] = [
    "deployment_changed env[api]: changed <>",
    "deployment_changed env[api]: changed <kubectl-set>",
    "deployment_changed image[nginx]: nginx:1.27 → nginx:1.28 <kubectl-set>",
    "deployment_changed image[nginx]: nginx:1.28 → nginx:1.29 <second>",
    "deployment_changed replicas: 1 → 3 <kubectl>",
    "deployment_changed replicas: 3 → 4 <kubectl>",
    "deployment_changed replicas: 4 → 5 <kustomize-controller>",
    "deployment_created api:1 <kubectl-create>",
    "deployment_created nginx:1.27 <kubectl-create>",
    "deployment_deleted api:1 <>",
];

fn slack() -> Recorder {
    Recorder::start(None, |_| ()).unwrap()
}

fn titles(slack: &Recorder) -> Vec<String> {
    let messages = slack
        .accepted()
        .into_iter()
        .map(|it| serde_json::from_slice::<Value>(it.body()).unwrap());
    let lines = |message: Value| {
        message["text"]
            .as_str()
            .unwrap()
            .lines()
            // This invisible character keeps `]:` from being markup.
            .map(|line| line.replace('\u{2060}', ""))
            .collect::<Vec<_>>()
    };
    messages.flat_map(lines).collect()
}

fn shell(home: &Path, kubeconfig: &Path, script: &str) -> String {
    let path = format!("{}:{}", home.display(), env::var("PATH").unwrap());
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", script])
        .current_dir(home)
        .env("KUBECONFIG", kubeconfig);
    stdout_of(shell.env("HOME", home).env("PATH", path))
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn the_guide_leads_to_one_message_for_each_change_and_leaves_nothing() {
    let cluster = RealCluster::start().await.unwrap();
    let kubeconfig = cluster.kubeconfig(&User::admin());
    let flag = format!("--kubeconfig={}", kubeconfig.display());
    let flags = [
        &*flag,
        "--install-crds",
        "--replicas=2",
        "--cluster-name=staging",
    ];
    let (home, mut dev) = Dev::fresh(&flags).await;
    symlink(
        provided::find("kubectl").unwrap(),
        home.path().join("kubectl"),
    )
    .unwrap();
    symlink(
        env!("CARGO_BIN_EXE_zen-fabric"),
        home.path().join("zen-fabric"),
    )
    .unwrap();
    let run = |script: &str| shell(home.path(), &kubeconfig, script);
    let page = samples::text("docs/changes.md");
    let blocks: Vec<_> = page
        .split("```")
        .filter_map(|it| it.strip_prefix("sh\n"))
        .collect();
    let [_start, connect, change, remove] = blocks[..] else {
        panic!("the guide has other commands");
    };
    let (all, shop) = (slack(), slack());
    run(&connect.replace("$SLACK_URL", &all.url));
    let hosts = [&all, &shop]
        .map(|it| it.url.trim_start_matches("http://"))
        .join(",");
    run(&format!(
        "kubectl annotate namespace changes zen.io/deliver-to={hosts}"
    ));
    run(&format!(
        "kubectl -n changes create secret generic shop --from-literal=url={}",
        shop.url
    ));
    run(TEAM_DESTINATION);
    run(change);
    for count in 1..=5 {
        run(&format!(
            r#"kubectl -n changes patch deployment web --subresource=status --type=merge -p '{{"status":{{"observedGeneration":{count}}}}}'"#
        ));
    }
    eventually("Slack has both", async || titles(&all).len() >= 2).await;
    for title in titles(&all) {
        assert_contains(&page, title.strip_prefix("staging: ").unwrap());
    }

    // The owner dies, and the next change comes before another core has taken over.
    let owner =
        run("kubectl -n changes get ingestor deployments -o jsonpath={.status.owner.holder}");
    let owner = dev
        .children()
        .into_iter()
        .find(|it| owner.starts_with(&it.name))
        .unwrap();
    kill_process(
        Pid::from_raw(owner.pid.cast_signed()).unwrap(),
        Signal::KILL,
    )
    .unwrap();
    run("kubectl -n changes set image deployment/web nginx=nginx:1.29 --field-manager=second");
    let told = |slack, text| titles(slack).iter().filter(|it| it.contains(text)).count();
    eventually("the next owner knows the old image", async || {
        told(&all, "1.28 → nginx:1.29") > 0
    })
    .await;

    let ready = "kubectl -n changes get destination shop -o jsonpath='{.status.conditions[?(@.type==\"Ready\")].message}'";
    eventually("the grant is printed", async || {
        run(ready).contains("may not list namespaces")
    })
    .await;
    run("kubectl create namespace cart && kubectl label namespace cart team=shop");
    run(
        "kubectl -n cart create deployment api --image=api:1 && kubectl -n cart scale deployment api --replicas=3",
    );
    eventually("Slack has that too", async || {
        told(&all, "replicas: 1 → 3") > 0
    })
    .await;
    assert!(titles(&shop).is_empty());
    run(&format!("{ready} | kubectl apply -f -"));
    eventually("the team is told", async || titles(&shop).len() >= 2).await;
    let mut of_team = titles(&shop);
    of_team.sort();
    assert_eq!(
        of_team,
        [
            "staging: [info] deployment_changed: replicas: 1 → 3 (Deployment cart/api)",
            "staging: [info] deployment_created: api:1 (Deployment cart/api)"
        ]
    );

    run(FURTHER_CHANGES);
    let managers = || run(LIST_MANAGERS);
    eventually("the deletion is told", async || {
        managers().contains("deleted")
    })
    .await;
    let managers = managers();
    let mut managers: Vec<_> = managers.lines().collect();
    managers.sort_unstable();
    assert_eq!(managers, MANAGERS);
    assert!(!run("kubectl -n changes get observations -o json").contains("hunter2"));

    dev.stop().await;
    run(remove);
    assert_eq!(run("kubectl get crd -o name"), "");
    assert!(!run("kubectl get clusterrole -o name").contains("zen-source.changes"));
}
