//! Tests `zen-fabric drill` with gateways and cores that run as real processes, and a real kube-apiserver that
//! evicts their Pods.
//!
//! No kubelet runs, so the test is one: when a core's Pod is to go, it ends that core and starts another
//! under a new Pod, as a Deployment would.

#![expect(
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails where something is missing"
)]

use std::{
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use chaos::bed::{
    Bed, FLEET, SYSTEM,
    fleet::{Fleet, Wiring},
    identity::Identity,
};
use harness::{
    error::Result,
    objects::{DESTINATIONS, INGESTORS, Kind, OBSERVATIONS, Objects, eventually},
    process::binary_of_tests,
};
use serde_json::{Value, json};
use tokio::process::Command;

const PODS: Kind = ("v1", "pods");
const ROLES: Kind = ("rbac.authorization.k8s.io/v1", "roles");
const SECRETS: Kind = ("v1", "secrets");

/// Longest wait for steps of the drill test that take moments on an idle machine.
const PATIENCE: Duration = Duration::from_mins(1);

/// Creates a `zen-fabric drill` command with only the rights of `deploy/rbac/drill.yaml`.
fn drill(account: &Identity, args: &[&str]) -> Command {
    let mut command = Command::new(binary_of_tests().expect("zen-fabric is built"));
    command
        .arg("drill")
        .args(["--fleet", FLEET, "--namespace", SYSTEM])
        .arg("--timeout=1m")
        .args(args)
        .arg("--kubeconfig")
        .arg(&account.kubeconfig)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

/// Returns the exit code, standard output and standard error of a program.
fn exit_and_output(output: &Output) -> (Option<i32>, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (
        output.status.code(),
        text(&output.stdout),
        text(&output.stderr),
    )
}

/// Waits until the drill evicts a core's Pod, ends the core and adds a new one, as a Deployment would; returns the
/// old Pod's name.
async fn replace_evicted_core(bed: &Bed, fleet: &mut Fleet) -> Result<String> {
    loop {
        for place in 0..fleet.cores.len() {
            let name = fleet.core(place)?.name().to_owned();
            let pod = bed.system.get(PODS, &name).await?.unwrap_or_default();
            if pod.pointer("/metadata/deletionTimestamp").is_none() {
                continue;
            }
            fleet.core(place)?.drain(PATIENCE).await?;
            let path = format!("{}/{name}?gracePeriodSeconds=0", bed.system.path(PODS));
            let deleted = bed.system.send(http::Method::DELETE, &path, None).await;
            deleted.into_result(format!("say that {name} has ended"))?;
            fleet.add(bed).await?;
            return Ok(name);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns the objects that `zen-fabric drill` has left in the cluster.
async fn leftovers(objects: &Objects) -> Result<Vec<Value>> {
    let mut leftovers = Vec::new();
    for (kind, name) in [
        (INGESTORS, "zen-fabric-drill"),
        (INGESTORS, "zen-fabric-drill-sink"),
        (DESTINATIONS, "zen-fabric-drill"),
        (SECRETS, "zen-fabric-drill"),
    ] {
        leftovers.extend(objects.get(kind, name).await?);
    }
    leftovers.extend(objects.list(OBSERVATIONS).await?);
    Ok(leftovers)
}

/// Creates the Ingestor that a killed `zen-fabric drill` leaves in the cluster.
async fn create_leftover(objects: &Objects) -> Result<()> {
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": {
            "name": "zen-fabric-drill",
            "annotations": { "zen.io/drill": "drill-1", "zen.io/drill-beat": "7" },
        },
        "spec": {
            "source": { "webhook": { "auth": [{ "none": {} }] } },
            "normalize": {
                "category": { "value": "operations" },
                "severity": { "value": "info" },
                "eventType": { "value": "drill" },
            },
        },
    });
    objects.create(INGESTORS, &ingestor).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-long"]
async fn drill_replaces_the_leader() {
    harness::program::install_crypto();
    let scratch = tempfile::tempdir().expect("a temporary folder");
    if let Err(error) = drills(scratch.path()).await {
        panic!("{}", error.chain());
    }
}

async fn drills(scratch: &Path) -> Result<()> {
    let bed = Bed::start(scratch).await?;
    let mut fleet = Fleet::start(&bed, binary_of_tests()?, 2, Wiring::default()).await?;
    let account = Identity::create(&bed, "zen-fabric-drill", "drill").await?;
    // Its role holds in the fleet's namespace, and so does the gateway's to read Secrets.
    bed.system
        .apply(include_str!("../../deploy/rbac/secrets.yaml"))
        .await?;

    check_guards(&bed, &account).await?;
    check_interruption(&bed, &account).await?;

    create_leftover(&bed.system).await?;
    let mut holding = drill(&account, &["--kind=leader", "--calm=1s", "--output=json"]);
    let (output, gone) = tokio::join!(holding.output(), async {
        let gone = tokio::time::timeout(2 * PATIENCE, replace_evicted_core(&bed, &mut fleet)).await;
        gone.unwrap_or_else(|_late| Ok("nobody in time".to_owned()))
    });
    let (code, report, progress) = exit_and_output(&output.expect("the drill runs"));
    assert_eq!(code, Some(0), "{report}\n{progress}");
    assert!(progress.contains("it was killed: removing"), "{progress}");
    let gone = gone?;
    assert!(
        progress.contains(&format!("{gone} is evicted")),
        "{progress}"
    );
    let report: Value = serde_json::from_str(&report).expect("the report is JSON");
    assert_eq!(report["passed"], true, "{report:#}");
    assert_eq!(report["forwarding"]["lost"], 0, "{report:#}");
    for part in ["before", "during", "after"] {
        let sent = report[part]["sent"].as_u64();
        assert!(sent > Some(0), "{part}: {report:#}");
        assert_eq!(report[part]["accepted"].as_u64(), sent, "{part}");
    }
    assert_eq!(leftovers(&bed.system).await?, Vec::<Value>::new());
    check_role_without_forwarding(&bed, &mut fleet, &account).await
}

/// Checks that a drill whose role has no rights for forwarding measures the rest, and leaves nothing.
async fn check_role_without_forwarding(
    bed: &Bed,
    fleet: &mut Fleet,
    account: &Identity,
) -> Result<()> {
    let role = bed.system.get(ROLES, "zen-fabric-drill").await?;
    let mut rules = role.expect("the drill has a role")["rules"].take();
    rules.as_array_mut().expect("it has rules").retain(|rule| {
        rule["resources"][0] != "destinations"
            && rule["resourceNames"][0] != "zen-fabric-drill-sink"
    });
    let patch = json!({ "rules": rules });
    bed.system.merge(ROLES, "zen-fabric-drill", &patch).await?;
    let strict = drill(account, &["--kind=core", "--max-pause=1m"])
        .output()
        .await;
    let (code, out, errors) = exit_and_output(&strict.expect("the drill runs"));
    assert_eq!(code, Some(2), "{out}{errors}");
    assert!(
        errors.contains("need forwarded events, but the drill needs"),
        "{errors}"
    );

    let mut holding = drill(account, &["--kind=core", "--calm=1s"]);
    let replacing = tokio::time::timeout(2 * PATIENCE, replace_evicted_core(bed, fleet));
    let (output, _gone) = tokio::join!(holding.output(), replacing);
    let (code, report, progress) = exit_and_output(&output.expect("the drill runs"));
    assert_eq!(code, Some(0), "{report}\n{progress}");
    assert!(
        report.contains("forwarding was not measured: the drill needs"),
        "{report}"
    );
    assert_eq!(leftovers(&bed.system).await?, Vec::<Value>::new());
    Ok(())
}

/// Checks that a dry run of `zen-fabric drill` changes nothing, and that it refuses to evict the only gateway.
async fn check_guards(bed: &Bed, account: &Identity) -> Result<()> {
    let output = drill(account, &["--kind=core", "--dry-run"]).output().await;
    let (code, out, errors) = exit_and_output(&output.expect("the drill runs"));
    assert_eq!(code, Some(0), "{out}{errors}");
    assert!(out.contains("cores that can take over is 1"), "{out}");

    let ready = json!({ "status": { "conditions": [{ "type": "Ready", "status": "True" }] } });
    let path = format!("{}/gateway-0/status", bed.system.path(PODS));
    let merge = Some(("application/strategic-merge-patch+json", &ready));
    let patched = bed.system.send(http::Method::PATCH, &path, merge).await;
    patched.into_result("say that the gateway is Ready")?;
    let output = drill(account, &["--kind=gateway"]).output().await;
    let (code, out, errors) = exit_and_output(&output.expect("the drill runs"));
    assert_eq!(code, Some(2), "{out}{errors}");
    assert!(
        errors.contains("gateway-0 is the only gateway") && errors.contains("--accept-outage"),
        "{errors}"
    );
    assert_eq!(leftovers(&bed.system).await?, Vec::<Value>::new());
    Ok(())
}

/// Checks that a `zen-fabric drill` which is stopped by a signal removes its objects and evicts no Pod.
async fn check_interruption(bed: &Bed, account: &Identity) -> Result<()> {
    let holding = drill(account, &["--kind=core", "--calm=10m"]).spawn();
    let mut holding = holding.expect("the drill runs");
    let sends = eventually("the drill forwards events", PATIENCE, async || {
        let seen = bed.system.list(OBSERVATIONS).await?;
        Ok(seen
            .iter()
            .any(|it| it["metadata"]["labels"]["zen.io/source"] == "zen-fabric-drill-sink"))
    });
    if let Err(error) = sends.await {
        drop(holding.start_kill());
        let output = holding.wait_with_output().await;
        panic!(
            "{}: {:?}",
            error.chain(),
            exit_and_output(&output.expect("it ends"))
        );
    }
    let pid = holding.id().and_then(|pid| i32::try_from(pid).ok());
    let pid = pid.and_then(rustix::process::Pid::from_raw);
    rustix::process::kill_process(pid.expect("it runs"), rustix::process::Signal::INT)
        .expect("it is ours");
    let (code, out, errors) = exit_and_output(&holding.wait_with_output().await.expect("it ends"));
    assert_eq!(code, Some(2), "{out}{errors}");
    assert!(errors.contains("stopped by a signal"), "{errors}");
    assert_eq!(leftovers(&bed.system).await?, Vec::<Value>::new());
    Ok(())
}
