//! Tests how `helm --wait` judges a team's releases, with Helm 4, a real API server, a gateway and a core.

use std::{fs, process::Command};

use base::testing::provided;
use cluster::{Options, RealCluster, Tool, User, find_tool};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::process::{Installation, closed_port};
use crate::{
    command::zen_fabric,
    common::{api::ingestor_manifest, assert_contains, eventually, root, stdout_of},
};

/// Time for which Helm waits for a faulty release. A slow machine can't make one pass.
const FAULTY_TIMEOUT: &str = "--timeout=10s";

struct Cluster {
    server: RealCluster,
    dir: TempDir,
    /// URL of a service that gateways may reach. No event is sent to it.
    url: String,
}

impl Cluster {
    fn kubectl(&self, line: &str) -> String {
        let mut command = Command::new(find_tool(Tool::Kubectl).unwrap());
        command.env("KUBECONFIG", self.server.kubeconfig(&User::admin()));
        command.env("HOME", self.dir.path());
        stdout_of(command.args(line.split(' ')).current_dir(root()))
    }

    /// Installs or upgrades a release of an Ingestor and a Destination, all three with this name. `patch` changes their
    /// specs. The error is what Helm has printed.
    async fn release(&self, name: &str, patch: &Value, timeout: &str) -> Result<(), String> {
        let mut specs = json!({
            "ingestor": { "normalize": null, "output": { "keepFor": "1h", "destinations": [{ "name": name }] } },
            "destination": { "http": { "url": self.url } },
        });
        json_patch::merge(&mut specs, patch);
        let ingestor = ingestor_manifest("shop", name, specs["ingestor"].take());
        let destination = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": name }, "spec": specs["destination"],
        });
        let chart = self.dir.path().join(name);
        fs::create_dir_all(chart.join("templates")).unwrap();
        for (file, content) in [
            (
                "Chart.yaml",
                json!({ "apiVersion": "v2", "name": name, "version": "1.0.0" }),
            ),
            ("templates/ingestor.yaml", ingestor),
            ("templates/destination.yaml", destination),
        ] {
            fs::write(chart.join(file), format!("{content:#}")).unwrap();
        }
        let mut helm = Command::new(provided::find("helm4").unwrap());
        helm.env("KUBECONFIG", self.server.kubeconfig(&User::admin()));
        helm.env("HOME", self.dir.path());
        helm.args(["upgrade", "--install", "-n=shop", "--wait", timeout, name]);
        let running = tokio::task::spawn_blocking(move || helm.arg(chart).output().unwrap());
        let output = running.await.unwrap();
        let complaint = String::from_utf8_lossy(&output.stderr).into_owned();
        output.status.success().then_some(()).ok_or(complaint)
    }

    async fn assert_passes(&self, name: &str, patch: &Value) {
        assert_eq!(self.release(name, patch, "--timeout=2m").await, Ok(()));
    }

    /// Checks that a fault fails an installation and an upgrade, with this condition, and that its correction passes.
    async fn assert_fails(&self, name: &str, patch: Value, condition: &str) {
        for _ in ["installation", "upgrade"] {
            let result = self.release(name, &patch, FAULTY_TIMEOUT).await;
            assert_contains(&result.expect_err(name), "not ready");
            eventually(condition, async || {
                self.conditions(name).contains(condition)
            })
            .await;
            self.assert_passes(name, &json!({})).await;
        }
    }

    fn conditions(&self, name: &str) -> String {
        let template = "{{range.items}}{{range.status.conditions}}{{.type}}={{.status}}:{{.reason}},{{end}}{{end}}";
        self.kubectl(&format!(
            "-n shop get ingestor,destination {name} -o=go-template={template}"
        ))
    }

    /// Checks that `check` takes the context's namespace for a user who may read nothing else.
    async fn assert_team_needs_no_flag(&self) {
        let user = User::nobody();
        let kubeconfig = format!("--kubeconfig={}", self.server.kubeconfig(&user).display());
        self.kubectl("-n shop create role team --verb=list --resource=ingestors,destinations");
        self.kubectl(&format!(
            "-n shop create rolebinding team --role=team --user={}",
            user.name()
        ));
        self.kubectl(&format!(
            "config set-context --current --namespace=shop {kubeconfig}"
        ));
        // The gateway has no room for a history, which has failed no release.
        let checked = zen_fabric(&format!("check --timeout=2s {kubeconfig}")).await;
        checked.prints(1, "Ingestor shop/pause is degraded: HistoryOff");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver and helm: make test-ignored"]
async fn helm_fails_on_faults_and_passes_a_pause() {
    let address = closed_port();
    let cluster = Cluster {
        server: RealCluster::start_with(Options::default()).await.unwrap(),
        dir: tempfile::tempdir().unwrap(),
        url: format!("http://{address}/"),
    };
    cluster.kubectl("apply --server-side -f crds");
    cluster.kubectl("wait --for=condition=Established -f crds");
    cluster.kubectl("create namespace zen-system");
    cluster.kubectl("create namespace shop");
    let installation = Installation::new(cluster.server.kubeconfig(&User::admin())).await;
    let mut gateway =
        installation.gateway("--receiver-networks=127.0.0.1/32 --history-bytes=0", &[]);
    let ready: Value = gateway.ready().await;
    let journal = ready["journal"].as_str().unwrap();
    let flags = format!("--pod-name=core-0 --pod-uid=uid --peer-port=0 --gateways={journal}");
    let _core = installation.start("core", &flags, &[]);

    cluster.assert_passes("pause", &json!({})).await;
    let paused = json!({ "destination": { "enabled": false } });
    cluster.assert_passes("pause", &paused).await;
    assert_contains(&cluster.conditions("pause"), "Ready=True:Disabled");

    let entry = |entry| json!({ "ingestor": { "output": { "destinations": [entry] } } });
    let when = entry(json!({ "name": "when", "when": "body.type ==" }));
    let typo = entry(json!({ "name": "tpyo" }));
    let auth = json!([{ "github": { "secretRef": { "name": "missing" } } }]);
    let secret = json!({ "ingestor": { "source": { "webhook": { "auth": auth } } } });
    // This address is outside the gateway's networks, and no annotation lists it.
    let unlisted = tokio::net::TcpListener::bind("127.0.0.2:0").await.unwrap();
    let url = format!("http://{}/", unlisted.local_addr().unwrap());
    let address = json!({ "destination": { "http": { "url": url } } });
    tokio::join!(
        cluster.assert_fails("when", when, "Stalled=True:InvalidExpression"),
        cluster.assert_fails("typo", typo, "Reconciling=True:DestinationMissing"),
        cluster.assert_fails("secret", secret, "Ready=False:SecretMissing"),
        cluster.assert_fails("address", address, "Ready=False:AddressRefused"),
    );
    cluster.assert_team_needs_no_flag().await;
}
