//! Tests the store on servers other than SeaweedFS: MinIO and Azurite work, and Garage is refused.

use std::{fs, time::Duration};

use base::testing::provided;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::Value;
use tempfile::TempDir;

use super::{
    fleet::{REQUIRE, offer_until_stored},
    service::{PLAIN, Service},
};
use crate::{
    common::{api::Cluster, assert_contains, eventually},
    e2e::process::{Installation, Process, reserved_port},
};

const USER: &str = "GK5a1f0c93d7e24b68a0c1f2e3";
const SECRET: &str = "7c0e5b1a9d3f46828e6a1b0c4d5f7e9a2b3c4d5e6f708192a3b4c5d6e7f80912";

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/store-server.sh");

/// As for the brokers. Azurite computes for seconds before it listens, which takes over a minute on a busy machine.
const START_PATIENCE: Duration = Duration::from_mins(5);

/// A server with the bucket `zen`, and an API on which gateways that use it can start.
struct Site {
    flags: String,
    variables: Vec<(&'static str, String)>,
    service: Service,
    installation: Installation,
    _cluster: Cluster,
    // Ends before its folder is deleted.
    _server: cluster::Process,
    _dir: TempDir,
}

impl Site {
    async fn start(kind: &str) -> Self {
        // The script needs it too, but this error says how to get it.
        provided::find(kind).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let keys = dir.path().join("keys");
        fs::write(&keys, BASE64_STANDARD.encode([7; 32])).unwrap();
        let [port, other_port] = [reserved_port(), reserved_port()];
        let line = format!("STORE_USER={USER} STORE_SECRET={SECRET}");
        let mut args: Vec<_> = line.split(' ').map(Into::into).collect();
        args.extend([SCRIPT.into(), kind.into(), dir.path().into()]);
        args.extend([port, other_port].map(|it| it.to_string().into()));
        let server = cluster::Process::alone("env".into(), args, dir.path().join("log")).unwrap();
        server.start().unwrap();
        let has_bucket = tokio::time::timeout(START_PATIENCE, async {
            while !dir.path().join("ready").exists() {
                assert!(server.is_running(), "{}", server.log_tail());
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        assert!(has_bucket.await.is_ok(), "{}", server.log_tail());

        let address = format!("http://127.0.0.1:{port}");
        let (scheme, mut variables) = if kind == "azurite" {
            let text = format!("AccountName=acme;AccountKey={SECRET};BlobEndpoint={address}/acme;");
            ("az", vec![("AZURE_STORAGE_CONNECTION_STRING", text)])
        } else {
            // As `echo` writes them into a Secret.
            let variables = vec![
                ("AWS_ACCESS_KEY_ID", format!("{USER}\n")),
                ("AWS_SECRET_ACCESS_KEY", format!("{SECRET}\n")),
                ("AWS_ENDPOINT_URL", address),
            ];
            ("s3", variables)
        };
        variables.push(("NO_PROXY", "127.0.0.1".to_owned()));
        let cluster = Cluster::new().await;
        Self {
            flags: format!(
                "--store={scheme}://zen/prod --store-key-file={}",
                keys.display()
            ),
            variables,
            service: Service::start(&cluster.client).await,
            installation: Installation::new(&cluster.kubeconfig).await,
            _cluster: cluster,
            _server: server,
            _dir: dir,
        }
    }

    fn gateway(&self, name: &str) -> Process {
        let flags = format!(
            "--gateway-port=0 --journal-port=0 --receiver-networks=127.0.0.1/32 --store-journal={name} {REQUIRE} {}",
            self.flags
        );
        let variables = self
            .variables
            .iter()
            .map(|(name, value)| (*name, value.as_str()));
        let data = self.installation.data(name);
        let _ = fs::remove_file(data.with_extension("ready.json"));
        (self.installation).start_in("gateway", &data, &flags, &Vec::from_iter(variables))
    }
}

/// Waits until the gateway has its own journal and no problem, which shows that its probes have passed too.
async fn until_well(gateway: &mut Process) -> String {
    let ready: Value = gateway.ready().await;
    eventually("the store works", async || {
        let status = gateway.ask("/journals").await.json();
        let metrics = gateway.ask("/metrics").await.text();
        let has_deleted = metrics.contains(r#"operation="delete",result="ok""#);
        assert!(status["setAside"].is_null(), "{status}");
        status["available"] == true && status["problem"].is_null() && has_deleted
    })
    .await;
    ready["gateway"].as_str().unwrap().to_owned()
}

async fn events_survive_a_kill_and_a_wipe(kind: &str) {
    let site = Site::start(kind).await;
    let (mut lost, mut adopter) = (site.gateway("gateway-0"), site.gateway("gateway-1"));
    until_well(&mut adopter).await;
    site.service.go_down();
    let mut sent = Vec::new();
    for is_wiped in [false, true] {
        let url = until_well(&mut lost).await;
        for number in (sent.len() as u64..).take(10) {
            assert_eq!(offer_until_stored(&url, PLAIN, number).await.status, 202);
            sent.push(number);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(lost.ask("/journals").await.json()["localWaiting"], 0);
        drop(lost);
        if is_wiped {
            fs::remove_dir_all(site.installation.data("gateway-0")).unwrap();
            site.service.come_back();
            site.service.until_it_has(&sent).await;
        }
        lost = site.gateway("gateway-0");
    }
    until_well(&mut lost).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs MinIO: make test-long"]
async fn events_in_minio_survive_a_kill_and_a_wipe() {
    events_survive_a_kill_and_a_wipe("minio").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Azurite: make test-long"]
async fn events_in_azurite_survive_a_kill_and_a_wipe() {
    events_survive_a_kill_and_a_wipe("azurite").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Garage: make test-long"]
async fn garage_is_refused() {
    let site = Site::start("garage").await;
    let mut gateway = site.gateway("gateway-0");
    assert_eq!(gateway.ended().await.code(), Some(1));
    assert_contains(&gateway.output(), "conditional writes");
}
