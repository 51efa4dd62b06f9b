//! Starts a real API server with the chart's objects for teams, and two gateways that have events of three namespaces.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
};

use admin::sessions::name_of;
use axum::{Router, routing::post};
use base::testing::provided;
use cluster::{Options, RealCluster, Tool, User, find_tool, store::ENVIRONMENT};
use http::Request;
use http_body_util::{BodyExt as _, Full};
use kube::{Client, client::Body};
use ops::kube::client::from_kubeconfig;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::network::{API_SERVER, NETWORK, RECEIVER, gateway_address};
use crate::{
    command::{Output, zen_fabric_with},
    common::{
        api::ingestor_manifest, eventually, found, root, stdout_of, tls::ClientCa, web::Sender,
    },
    console::Console,
    e2e::process::{Installation, Process, send_signal},
};

pub(super) const LEVELS: [&str; 3] = ["events", "payloads", "resend"];

/// How users log in. The user `token-events` has the level `events` in `shop`, and so on.
pub(super) const LOGINS: [&str; 3] = ["certificate", "token", "account"];

/// `banker` has the level `resend` in `bank`, and `erase` in `lab`. `stranger` has `resend` in `shop`, but isn't in
/// `teams.subjects`.
const OTHER_USERS: [&str; 2] = ["banker", "stranger"];

/// The chart's number of gateways.
const GATEWAYS: usize = 2;

const NAMESPACES: [&str; 3] = ["shop", "bank", "lab"];

/// Returns the text that stands in the body, the query and a header of each event of a namespace.
pub(super) fn mark(namespace: &str) -> String {
    format!("mark-of-{namespace}")
}

pub(super) struct World {
    pub(super) gateways: Vec<Process>,
    /// The bodies that the Destinations have got.
    pub(super) received: Arc<Mutex<Vec<String>>>,
    pub(super) cluster: RealCluster,
    installation: Installation,
    /// The flags that give the gateways a store.
    store: Option<String>,
    dir: TempDir,
}

/// A user who calls the API server.
#[derive(Clone)]
pub(super) struct Caller {
    client: Client,
    pub(super) name: String,
}

impl Caller {
    /// Sends a request to the API server, and returns the answer's status and text.
    pub(super) async fn send(&self, line: &str, secret: &str, body: &Value) -> (u16, String) {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = Request::builder().method(method).uri(path);
        if !secret.is_empty() {
            request = request.header("zen-session", secret);
        }
        let body = if body.is_null() {
            Vec::new()
        } else {
            body.to_string().into_bytes()
        };
        let request = request.header("content-type", "application/json");
        let answer = self.client.send(request.body(Body::from(body)).unwrap());
        let (head, body) = answer.await.unwrap().into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        (
            head.status.as_u16(),
            String::from_utf8(body.into()).unwrap(),
        )
    }

    /// Asks the first gateway. `route` is like `GET shop/letters`.
    pub(super) async fn ask(&self, route: &str, secret: &str, body: &Value) -> (u16, String) {
        let port = "/api/v1/namespaces/zen-system/pods/https:zen-fabric-gateway-0:8087/proxy";
        let line = route.replacen(' ', &format!(" {port}/v1/namespaces/"), 1);
        self.send(&line, secret, body).await
    }

    /// Creates a session with this merge patch, and returns its secret, or the API server's refusal.
    pub(super) async fn create_session(
        &self,
        namespace: &str,
        patch: Value,
    ) -> Result<String, String> {
        let secret = format!(
            "{:032x}{:032x}",
            rand::random::<u128>(),
            rand::random::<u128>()
        );
        let mut session = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "EventSession",
            "metadata": { "name": name_of(secret.as_bytes()) }, "spec": { "user": self.name, "level": "events" },
        });
        json_patch::merge(&mut session, &patch);
        let line = format!("POST /apis/zen.watcher.io/v1/namespaces/{namespace}/eventsessions");
        match self.send(&line, "", &session).await {
            (201, _) => Ok(secret),
            (_, refusal) => Err(refusal),
        }
    }

    /// Returns the first answer to a session that doesn't say that the gateway doesn't know it.
    pub(super) async fn first_use(&self, namespace: &str, secret: &str) -> (u16, String) {
        found("the gateway knows the session", async || {
            let answer = self
                .ask(&format!("GET {namespace}/letters"), secret, &Value::Null)
                .await;
            Some(answer).filter(|(_, text)| {
                !text.contains("knows no such") && !text.contains("hasn't read")
            })
        })
        .await
    }

    /// Returns the secret of a session that works.
    pub(super) async fn session(&self, namespace: &str, level: &str) -> String {
        found("a session works", async || {
            let patch = json!({ "spec": { "level": level } });
            let secret = self.create_session(namespace, patch).await.ok()?;
            if self.first_use(namespace, &secret).await.0 == 200 {
                return Some(secret);
            }
            // The policy isn't ten seconds old yet.
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
            None
        })
        .await
    }
}

impl World {
    pub(super) async fn start() -> Self {
        Self::start_with(None).await
    }

    /// `store` has the flags that give the gateways a store.
    pub(super) async fn start_with(store: Option<&str>) -> Self {
        let (dir, client_ca) = (tempfile::tempdir().unwrap(), ClientCa::new());
        let cluster = start_cluster(dir.path(), &client_ca).await;
        let mut world = Self {
            gateways: Vec::new(),
            received: Arc::default(),
            installation: Installation::new(cluster.kubeconfig(&User::gateway())).await,
            store: store.map(str::to_owned),
            cluster,
            dir,
        };
        world.install_chart();
        world.start_receiver().await;
        for namespace in NAMESPACES {
            world.create_namespace(namespace);
            world.create_ingestor(namespace);
        }
        world.create_users(&client_ca);
        for _ in 0..GATEWAYS {
            world.add_gateway().await;
        }
        for gateway in 0..GATEWAYS {
            for namespace in NAMESPACES {
                world.post(gateway, namespace, "0").await;
                // An event that has passed three Destinations becomes a dead letter at once.
                world.post(gateway, namespace, "3").await;
            }
            eventually("the gateway has dead letters", async || {
                let listed = world.run_in_gateway(gateway, "events list -o json").await;
                listed.ok().lines().count() == NAMESPACES.len()
            })
            .await;
        }
        world.caller("token-resend").session("shop", "resend").await;
        world
    }

    /// Runs kubectl as an administrator, and returns what it has printed.
    #[track_caller]
    pub(super) fn kubectl(&self, line: &str) -> String {
        let mut command = Command::new(find_tool(Tool::Kubectl).unwrap());
        command.env("KUBECONFIG", self.cluster.kubeconfig(&User::admin()));
        command
            .arg("--cache-dir")
            .arg(self.dir.path().join("cache"));
        stdout_of(command.args(line.split(' ')).current_dir(root()))
    }

    pub(super) fn apply(&self, manifest: &str) {
        let file = self.dir.path().join("manifest.yaml");
        fs::write(&file, manifest).unwrap();
        self.kubectl(&format!("apply --server-side -f {}", file.display()));
    }

    fn install_chart(&self) {
        self.kubectl("create namespace zen-system");
        let mut helm = Command::new(provided::find("helm").unwrap());
        helm.args("template zen-fabric charts/zen-fabric --namespace=zen-system".split(' '));
        helm.arg("--values=tests/it/charts/only-copy.yaml,tests/it/charts/cases/teams.yaml");
        helm.arg(
            "--set=teams.subjects[1].kind=Group,teams.subjects[1].name=system:serviceaccounts:shop",
        );
        for template in [
            "teams/sessions",
            "teams/rbac",
            "gateway/rbac",
            "core/rbac",
            "users",
        ] {
            helm.arg(format!("--show-only=templates/{template}.yaml"));
        }
        self.apply(&stdout_of(helm.current_dir(root())));
        self.kubectl("apply --server-side -f crds");
        self.kubectl("wait --for=condition=Established -f crds");
    }

    async fn start_receiver(&self) {
        let listener = tokio::net::TcpListener::bind((RECEIVER, 8080))
            .await
            .unwrap();
        let received = Arc::clone(&self.received);
        let receive = async move |body: String| received.lock().unwrap().push(body);
        let router = Router::new().route("/in", post(receive));
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    }

    pub(super) fn create_namespace(&self, namespace: &str) {
        self.kubectl(&format!("create namespace {namespace}"));
    }

    pub(super) fn create_ingestor(&self, namespace: &str) {
        let receiver = format!("http://{RECEIVER}:8080/in");
        let output = json!({ "keepFor": "1h", "destinations": [{ "name": "billing" }] });
        let ingestor = ingestor_manifest(
            namespace,
            "hook",
            json!({ "normalize": null, "output": output }),
        );
        let destination = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": "billing", "namespace": namespace }, "spec": { "http": { "url": receiver } },
        });
        self.apply(&format!("{destination}\n{ingestor}"));
    }

    fn create_users(&self, client_ca: &ClientCa) {
        let bind = |namespace: &str, level: &str, subjects: &str| {
            self.kubectl(&format!(
                "-n {namespace} create rolebinding {level} --clusterrole=zen-fabric-{level} {subjects}"
            ));
        };
        for level in LEVELS {
            let account = format!("account-{level}");
            self.kubectl(&format!("-n shop create serviceaccount {account}"));
            let token = self.kubectl(&format!("-n shop create token {account}"));
            self.write_kubeconfig(&account, json!({ "token": token.trim() }));

            let name = format!("certificate-{level}");
            let (certificate, key) = client_ca.issue_to_user(&name, "developers");
            let files = ["crt", "key"].map(|kind| self.dir.path().join(format!("{name}.{kind}")));
            fs::write(&files[0], certificate.pem()).unwrap();
            fs::write(&files[1], key.serialize_pem()).unwrap();
            self.write_kubeconfig(
                &name,
                json!({ "client-certificate": files[0], "client-key": files[1] }),
            );

            let stranger = if level == "resend" {
                " --user=stranger"
            } else {
                ""
            };
            let subjects = format!(
                "--user={name} --user=token-{level} --serviceaccount=shop:{account}{stranger}"
            );
            bind("shop", level, &subjects);
        }
        bind("bank", "resend", "--user=banker");
        bind("lab", "erase", "--user=banker");
    }

    fn write_kubeconfig(&self, name: &str, login: Value) {
        let text = fs::read_to_string(self.cluster.kubeconfig(&User::nobody())).unwrap();
        let mut kubeconfig: Value = serde_json::from_str(&text).unwrap();
        kubeconfig["users"][0]["user"] = login;
        fs::write(self.kubeconfig(name), kubeconfig.to_string()).unwrap();
    }

    fn kubeconfig(&self, user: &str) -> PathBuf {
        match self.cluster.users().iter().find(|it| it.name() == user) {
            Some(user) => self.cluster.kubeconfig(user),
            None => self.dir.path().join(format!("{user}.kubeconfig")),
        }
    }

    pub(super) async fn add_gateway(&mut self) {
        let gateway = self.start_gateway(self.gateways.len()).await;
        self.gateways.push(gateway);
    }

    /// Gives a gateway a new Pod and a new process on its old volume, as a rollout does.
    pub(super) async fn replace_gateway(&mut self, number: usize) {
        let old = &mut self.gateways[number];
        if old.child.is_running() {
            send_signal(old.pid(), Signal::TERM).unwrap();
            old.ended().await;
        }
        self.kubectl(&format!(
            "-n zen-system delete pod zen-fabric-gateway-{number} --force"
        ));
        fs::remove_file(self.gateway_data(number).with_extension("ready.json")).ok();
        self.gateways[number] = self.start_gateway(number).await;
    }

    /// Starts a gateway, and creates the Pod that has its address. No kubelet runs.
    async fn start_gateway(&self, number: usize) -> Process {
        let (address, store) = (gateway_address(number), self.store.as_ref());
        let pod = format!("zen-fabric-gateway-{number}");
        let mut flags = format!(
            "--gateway-port=0 --journal-port=0 --teams-bind={address} --teams-port=8087 --history-bytes=64MiB \
             --receiver-networks={NETWORK} --log-format=json --admin-bind=0.0.0.0"
        );
        flags.extend(store.map(|store| format!(" {store} --store-journal={pod}")));
        let data = self.gateway_data(number);
        let mut gateway = self
            .installation
            .start_in("gateway", &data, &flags, &ENVIRONMENT);
        self.kubectl(&format!("-n zen-system run {pod} --image=none"));
        let status = json!({ "status": { "phase": "Running", "podIP": address, "podIPs": [{ "ip": address }] } });
        self.kubectl(&format!(
            "-n zen-system patch pod {pod} --subresource=status --type=merge -p {status}"
        ));
        gateway.ready::<Value>().await;
        gateway
    }

    pub(super) fn console_of_gateway(&self, number: usize) -> Console {
        let ready: Value = serde_json::from_str(&self.gateways[number].ready_file()).unwrap();
        let url = ready["admin"]
            .as_str()
            .unwrap()
            .replace("0.0.0.0", "127.0.0.1");
        Console::of_admin_port(&url, &self.gateway_data(number))
    }

    /// Starts a core, without which no object gets a status.
    pub(super) fn start_core(&mut self) -> Process {
        self.start_core_as(&User::admin())
    }

    pub(super) fn start_core_as(&mut self, user: &User) -> Process {
        let journal = |gateway: &Process| {
            let ready: Value = serde_json::from_str(&gateway.ready_file()).unwrap();
            ready["journal"].as_str().unwrap().to_owned()
        };
        let journals = Vec::from_iter(self.gateways.iter().map(journal)).join(",");
        let flags = format!("--pod-name=core-0 --pod-uid=uid --peer-port=0 --gateways={journals}");
        let of_core = self.cluster.kubeconfig(user);
        let of_gateways = std::mem::replace(&mut self.installation.kubeconfig, of_core);
        let core = self.installation.start("core", &flags, &[]);
        self.installation.kubeconfig = of_gateways;
        core
    }

    pub(super) fn gateway_data(&self, number: usize) -> PathBuf {
        self.installation.data(&format!("gateway-{number}"))
    }

    /// Has a gateway accept a marked event that has passed this many Destinations.
    pub(super) async fn post(&self, gateway: usize, namespace: &str, hops: &str) {
        let ready: Value = serde_json::from_str(&self.gateways[gateway].ready_file()).unwrap();
        let (url, mark) = (ready["gateway"].as_str().unwrap(), mark(namespace));
        eventually("the gateway accepts the event", async || {
            let request = Request::post(format!("{url}/hooks/{namespace}/hook?note={mark}"))
                .header("content-type", "application/json")
                .header("x-note", &mark)
                .header("zen-hops", hops);
            let body = json!({ "note": mark, "gateway": gateway, "number": rand::random::<u32>() });
            let request = request.body(Full::from(body.to_string())).unwrap();
            Sender::new().send(request).await.unwrap().status == 202
        })
        .await;
    }

    pub(super) fn caller(&self, user: &str) -> Caller {
        let (client, _) = from_kubeconfig(&self.kubeconfig(user)).unwrap();
        let name = match user.starts_with("account") {
            true => format!("system:serviceaccount:shop:{user}"),
            false => user.to_owned(),
        };
        Caller { client, name }
    }

    /// Runs a command as a user who has a kubeconfig, and no kubectl.
    pub(super) async fn run(&self, user: &str, line: &str) -> Output {
        let kubeconfig = self.kubeconfig(user);
        let line = format!("{line} --kubeconfig {}", kubeconfig.display());
        zen_fabric_with(&line, &[("PATH", "/nowhere")], "").await
    }

    /// Starts a command that runs until it is stopped, as a user who has a kubeconfig.
    pub(super) fn start_command(&self, user: &str, line: &str) -> Process {
        let line = format!("{line} --kubeconfig {}", self.kubeconfig(user).display());
        Process::command(&self.dir.path().join(format!("home-of-{user}")), &line)
    }

    /// Runs a command with a gateway's admin token, as `--all-gateways` does in each Pod.
    pub(super) async fn run_in_gateway(&self, gateway: usize, line: &str) -> Output {
        let line = format!("{line} --data-dir {}", self.gateway_data(gateway).display());
        zen_fabric_with(&line, &[], "").await
    }

    /// Returns the id of a namespace's first dead letter in the first gateway.
    pub(super) async fn dead_letter(&self, namespace: &str) -> String {
        let letters = json_lines(&self.run_in_gateway(0, "events list -o json").await.ok());
        let is_wanted = |it: &&Value| it["ingestor"]["name"] == format!("{namespace}/hook");
        id_of(letters.iter().find(is_wanted).unwrap())
    }

    /// Returns how often gateways have read sessions or admission policies.
    pub(super) fn checks_by_gateways(&self) -> usize {
        let log = fs::read_to_string(self.dir.path().join("audit.log")).unwrap();
        log.lines().count()
    }
}

async fn start_cluster(dir: &Path, client_ca: &ClientCa) -> RealCluster {
    let audit = json!({
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["ResponseComplete"],
        "rules": [{
            "level": "Metadata", "users": [User::gateway().name()], "verbs": ["get", "list"],
            "resources": [
                { "group": "zen.watcher.io", "resources": ["eventsessions"] },
                { "group": "admissionregistration.k8s.io" },
            ],
        }],
    });
    fs::write(dir.join("audit.json"), audit.to_string()).unwrap();
    fs::write(dir.join("users.crt"), &client_ca.pem).unwrap();
    let with_token = LEVELS.map(|level| User::new(&format!("token-{level}"), ["developers"]));
    let [banker, stranger] = OTHER_USERS;
    let others = [User::new(banker, ["developers"]), User::new(stranger, [])];
    let dir = dir.display();
    let options = Options {
        users: with_token.into_iter().chain(others).collect(),
        apiserver_flags: vec![
            format!("--advertise-address={API_SERVER}"),
            format!("--client-ca-file={dir}/users.crt"),
            format!("--audit-policy-file={dir}/audit.json"),
            format!("--audit-log-path={dir}/audit.log"),
        ],
        ..Options::default()
    };
    RealCluster::start_with(options).await.unwrap()
}

pub(super) fn json_lines(text: &str) -> Vec<Value> {
    Vec::from_iter(text.lines().map(|line| serde_json::from_str(line).unwrap()))
}

pub(super) fn id_of(event: &Value) -> String {
    event["id"].as_str().unwrap().to_owned()
}
