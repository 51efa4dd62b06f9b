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
            .map(str::to_owned)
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
    eventually("Slack has the change", async || !titles(&all).is_empty()).await;
    let first = titles(&all).remove(0);
    assert_contains(&page, first.strip_prefix("staging: ").unwrap());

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
    run("kubectl -n changes set image deployment/web nginx=nginx:1.29");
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
    eventually("the team is told", async || !titles(&shop).is_empty()).await;
    assert_eq!(
        titles(&shop),
        ["staging: [info] deployment_changed: replicas: 1 → 3 (Deployment cart/api)"]
    );
    assert_eq!(
        run("kubectl -n changes get observations -o name")
            .lines()
            .count(),
        3
    );

    dev.stop().await;
    run(remove);
    assert_eq!(run("kubectl get crd -o name"), "");
    assert!(!run("kubectl get clusterrole -o name").contains("zen-source.changes"));
}
