//! Tests `register` against a real Gitea on the loopback interface.

use std::{
    collections::BTreeSet,
    fs,
    process::{Child, Command},
    sync::atomic::AtomicBool,
    time::{Duration, Instant},
};

use base::testing::{provided, seeded::Seeded};
use http::StatusCode;
use http_body_util::Full;
use outbound::hooks::GuardedTransport;
use tokio::time::sleep;

use super::*;
use crate::{
    common::{api::Cluster, stdout_of},
    e2e::process::{Installation, Process, reserved_port},
    hooks::{Gateway, wanted_with},
};

fn url_at(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

/// A Gitea with the repository `octo/shop`. It is killed when this is dropped.
struct GiteaServer {
    url: String,
    token: String,
    child: Child,
    sender: Sender,
    _dir: TempDir,
}

const SETTINGS: &str = "
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 60000
[security]
INSTALL_LOCK = true
[webhook]
ALLOWED_HOST_LIST = loopback
DELIVER_TIMEOUT = 60
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[indexer]
ISSUE_INDEXER_TYPE = db
[log]
LEVEL = error
[server]
HTTP_ADDR = 127.0.0.1
DISABLE_SSH = true
OFFLINE_MODE = true
";

impl GiteaServer {
    async fn start() -> Self {
        let (program, dir) = (
            provided::find("gitea").unwrap(),
            tempfile::tempdir().unwrap(),
        );
        let port = reserved_port();
        let settings = dir.path().join("app.ini");
        let text = format!("{SETTINGS}HTTP_PORT = {port}\n");
        fs::write(&settings, text).unwrap();
        let gitea = |line: &str| {
            let mut command = Command::new(&program);
            command.env_clear().env("HOME", dir.path());
            command.env("PATH", std::env::var_os("PATH").unwrap());
            command.arg("--work-path").arg(dir.path());
            command.arg("--config").arg(&settings).args(line.split(' '));
            command
        };
        stdout_of(&mut gitea("migrate"));
        let created = stdout_of(&mut gitea(
            "admin user create --username octo --email octo@example.test --random-password --must-change-password=false --access-token",
        ));
        let mut server = Self {
            url: url_at(port),
            token: created.split_whitespace().last().unwrap().to_owned(),
            child: gitea("web").spawn().unwrap(),
            sender: Sender::new(),
            _dir: dir,
        };
        let version = format!("{}/api/v1/version", server.url);
        // On a busy machine, Gitea's start can take longer than any other wait.
        let deadline = Instant::now() + 5 * PATIENCE;
        while server.sender.get(&version).await.is_err() {
            assert_eq!(server.child.try_wait().unwrap(), None, "Gitea has ended");
            assert!(Instant::now() < deadline, "Gitea doesn't answer");
            sleep(Duration::from_millis(200)).await;
        }
        let repository = json!({ "name": "shop", "auto_init": true });
        server.call("POST", "/user/repos", repository).await;
        server
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Value {
        let request = Request::builder()
            .method(method)
            .uri(format!("{}/api/v1{path}", self.url))
            .header("authorization", format!("token {}", self.token))
            .header("content-type", "application/json")
            .body(Full::from(body.to_string()));
        let answer = self.sender.send(request.unwrap()).await.unwrap();
        assert!(answer.status < 300, "{path}: {}", answer.text());
        answer.json()
    }

    async fn hooks(&self) -> Vec<Value> {
        let hooks = self.call("GET", "/repos/octo/shop/hooks?limit=50", Value::Null);
        serde_json::from_value(hooks.await).unwrap()
    }

    /// Returns the ids of the hooks that send events.
    async fn sending_hooks(&self) -> Vec<u64> {
        let hooks = self.hooks().await.into_iter();
        let sending = hooks.filter(|it| it["active"] == true && it["events"][0].is_string());
        sending.map(|it| it["id"].as_u64().unwrap()).collect()
    }

    /// Opens an issue, and returns its number.
    async fn open_issue(&self) -> u64 {
        let issue = self.call("POST", "/repos/octo/shop/issues", json!({ "title": "x" }));
        issue.await["number"].as_u64().unwrap()
    }
}

impl Drop for GiteaServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[tokio::test]
#[ignore = "needs gitea: make test-long"]
async fn a_push_at_gitea_becomes_an_observation() {
    let gitea = GiteaServer::start().await;
    let (_dir, _dev, shop) = Shop::in_dev(&gitea.url).await;
    let (register, began) = (register(Gitea, &gitea.url, &["push"]), Instant::now());
    let file = json!({ "normalize": { "details": { "file": { "expression": "body.commits[0].added[0]" } } } });
    shop.create("hook", &gitea.token, register, file).await;
    shop.until_hook("hook", "AsExpected", "/octo/shop sends push")
        .await;
    println!("healthy after {:?}", began.elapsed());
    let path = "/repos/octo/shop/contents/new.txt";
    gitea.call("POST", path, json!({ "content": "aGk=" })).await;
    let pushes = found("the push is observed", async || {
        let mut pushes = shop.observed("test").await;
        pushes.retain(|push| push["details"]["file"] == "new.txt");
        (!pushes.is_empty()).then_some(pushes)
    });
    assert_eq!(pushes.await.len(), 1);

    let events = |events: &[&str]| json!({ "register": { "events": events } });
    shop.change_webhook("hook", events(&["push", "psuh"])).await;
    shop.until_hook("hook", "Refused", "doesn't know the event psuh")
        .await;
    let began = Instant::now();
    shop.change_webhook("hook", events(&[])).await;
    shop.until_hook("hook", "AsExpected", "has no hook").await;
    println!("removed after {:?}", began.elapsed());
    assert_eq!(gitea.hooks().await.len(), 0);
}

#[tokio::test]
#[ignore = "needs gitea: make test-long"]
async fn two_regions_adopt_a_hook_with_its_filter_and_create_no_other() {
    let gitea = GiteaServer::start().await;
    let by_hand = json!({
        "type": "gitea", "active": true, "branch_filter": "main", "authorization_header": "Bearer for-the-proxy",
        "config": { "url": crate::hooks::ENDPOINT, "content_type": "json" },
    });
    gitea.call("POST", "/repos/octo/shop/hooks", by_hand).await;
    let regions = [(); 2].map(|()| {
        let loopback = ["127.0.0.0/8".parse().unwrap()];
        let transport = Arc::new(GuardedTransport::new(&fetch::Options::default(), &loopback));
        let interval = Duration::from_millis(500);
        Gateway::new(&gitea.url, interval, transport, Arc::new(SystemClock))
    });
    // No event happens, so Gitea never calls the endpoint.
    let register = register(Gitea, &gitea.url, &["issues", "pull_request_only"]);
    let wanted = wanted_with(register, &gitea.token, &secret(0));
    regions.iter().for_each(|it| it.run(wanted.clone()));
    let rounds = || regions.iter().map(|it| it.reports().len()).min().unwrap();
    until("both have created or found the hook", || rounds() >= 3).await;
    let (hooks, before) = (gitea.sending_hooks().await, rounds());
    until("ten rounds are over", || rounds() >= before + 10).await;
    assert_eq!((hooks.len(), gitea.hooks().await.len()), (1, 1));
    assert_eq!(gitea.sending_hooks().await, hooks);
    let hook = gitea.hooks().await.remove(0);
    assert_eq!(hook["branch_filter"], "main");
    assert_eq!(hook["authorization_header"], "Bearer for-the-proxy");
    let last = |it: &Gateway| it.reasons().pop().unwrap();
    assert!(regions.iter().all(|it| last(it) == "AsExpected"));
}

/// A core, two gateways behind a load balancer, and an Ingestor `hook` for Gitea's issues.
struct Fleet {
    gitea: GiteaServer,
    shop: Shop,
    gateways: [Option<Process>; 2],
    /// Each gateway's ports for senders and for cores.
    ports: [(u16, u16); 2],
    /// The gateways' answer to each delivery.
    answers: Arc<Mutex<Vec<u16>>>,
    interval: &'static str,
    balancer: Server,
    core: Option<Process>,
    installation: Installation,
    _cluster: Cluster,
}

/// Sends requests to the gateways in turn, and to the other one if a gateway doesn't answer.
async fn balancer(gateways: [String; 2], answers: Arc<Mutex<Vec<u16>>>) -> Server {
    let sender = Arc::new(Sender::new());
    let router = Router::new().fallback(
        move |url: Uri, headers: HeaderMap, body: Bytes| async move {
            let turn = answers.lock().unwrap().len();
            for index in [turn % 2, (turn + 1) % 2] {
                let request = Request::post(format!("{}{url}", gateways[index]));
                let mut request = request.body(Full::from(body.clone())).unwrap();
                *request.headers_mut() = headers.clone();
                if let Ok(answer) = sender.send(request).await {
                    answers.lock().unwrap().push(answer.status);
                    return StatusCode::from_u16(answer.status).unwrap();
                }
            }
            StatusCode::BAD_GATEWAY
        },
    );
    Server::start(router).await
}

impl Fleet {
    async fn start(interval: &'static str) -> Self {
        let (gitea, cluster) = (GiteaServer::start().await, Cluster::new().await);
        let ports = [(); 2].map(|()| (reserved_port(), reserved_port()));
        let (urls, answers) = (ports.map(|it| url_at(it.0)), Arc::default());
        let mut fleet = Self {
            gitea,
            shop: Shop::new(cluster.client.clone()).await,
            gateways: [None, None],
            balancer: balancer(urls, Arc::clone(&answers)).await,
            ports,
            answers,
            interval,
            core: None,
            installation: Installation::new(&cluster.kubeconfig).await,
            _cluster: cluster,
        };
        let mut journals = Vec::new();
        for index in 0..2 {
            fleet.restart_gateway(index).await;
            journals.push(format!("127.0.0.1:{}", fleet.ports[index].1));
        }
        let flags = format!(
            "--pod-name=core-0 --pod-uid=uid --peer-port=0 --namespace=zen-system --gateways={}",
            journals.join(",")
        );
        fleet.core = Some(fleet.installation.start("core", &flags, &[]));
        let register = register(Gitea, &fleet.gitea.url, &["issues_only"]);
        let number =
            json!({ "normalize": { "details": { "number": { "expression": "body.number" } } } });
        let (shop, token) = (&fleet.shop, &fleet.gitea.token);
        shop.create("hook", token, register, number).await;
        shop.until_hook("hook", "AsExpected", "sends issues_only")
            .await;
        fleet
    }

    /// Kills a gateway if it runs, and starts it on its old journal.
    async fn restart_gateway(&mut self, index: usize) {
        let (senders, cores) = &self.ports[index];
        self.gateways[index] = None;
        let flags = format!(
            "--gateway-port={senders} --journal-port={cores} --public-url={} --hook-hosts={} --fetch-allow=127.0.0.0/8",
            self.balancer.url, self.gitea.url
        );
        let data = self.installation.data(&format!("gateway-{index}"));
        let _ = fs::remove_file(data.with_extension("ready.json"));
        let interval = [("ZEN_FABRIC_HOOK_INTERVAL", self.interval)];
        let mut gateway = self
            .installation
            .start_in("gateway", &data, &flags, &interval);
        gateway.ready::<Value>().await;
        self.gateways[index] = Some(gateway);
    }

    /// Returns which of the gateways has written about the hook.
    fn acting_gateway(&self) -> Option<usize> {
        let acts = |it: &Option<Process>| it.as_ref().unwrap().output().contains("shop/hook}");
        self.gateways.iter().position(acts)
    }

    async fn rotate(&self, number: usize) {
        let values = json!({ "hook-secret": secret(number), "hook-secret-2": secret(number - 1) });
        self.shop.set_secret("hook", values).await;
    }

    /// Waits until all issues up to this number have an Observation.
    async fn until_observed(&self, last: u64) {
        eventually("all issues are observed", async || {
            sleep(Duration::from_millis(300)).await;
            let observed = self.shop.observed("test").await;
            let numbers = observed.iter().map(|it| it["details"]["number"].as_u64());
            let numbers: BTreeSet<_> = numbers.flatten().collect();
            (1..=last).all(|number| numbers.contains(&number))
        })
        .await;
    }

    fn assert_nothing_refused(&self) {
        let answers = self.answers.lock().unwrap();
        assert!(answers.iter().all(|status| *status < 300), "{answers:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs gitea: make test-long"]
async fn rotations_refuse_and_lose_no_event() {
    let fleet = Fleet::start("5m").await;
    let (is_done, opened, began) = (AtomicBool::new(false), Mutex::new(0), Instant::now());
    let opening = async {
        let mut ticks = tokio::time::interval(Duration::from_millis(50));
        while !is_done.load(Ordering::Relaxed) {
            ticks.tick().await;
            let number = fleet.gitea.open_issue().await;
            *opened.lock().unwrap() = number;
        }
    };
    let rotating = async {
        for number in 1..=short_or_full(2, 10) {
            let before = fleet.gitea.sending_hooks().await;
            fleet.rotate(number).await;
            eventually("only the new hook sends", async || {
                sleep(Duration::from_millis(100)).await;
                let sending = fleet.gitea.sending_hooks().await;
                sending.len() == 1 && sending != before
            })
            .await;
            // Stands for the ten minutes for which the old secret stays: the old hook's queue has to be empty.
            let last = *opened.lock().unwrap();
            fleet.until_observed(last + 2).await;
        }
        is_done.store(true, Ordering::Relaxed);
    };
    tokio::join!(opening, rotating);
    let (opened, time) = (*opened.lock().unwrap(), began.elapsed());
    fleet.until_observed(opened).await;
    fleet.assert_nothing_refused();
    let deliveries = fleet.answers.lock().unwrap().len();
    println!("{opened} events in {time:?}, {deliveries} deliveries");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs gitea: make test-long"]
async fn kills_during_rotations_leave_one_hook_that_sends() {
    let mut fleet = Fleet::start("1s").await;
    let (kills, mut random) = (short_or_full(2, 20), Seeded::new(59));
    let named = async |shop: &Shop| shop.status("hook").await["registration"]["gateway"].clone();
    let (acting, first) = (fleet.acting_gateway().unwrap(), named(&fleet.shop).await);
    for number in 1..=kills {
        fleet.rotate(number).await;
        // A round begins after 5 s, and takes some tenths of a second.
        let kill_at = Instant::now() + Duration::from_millis(5_000 + random.below(400));
        while Instant::now() < kill_at {
            assert_ne!(fleet.gitea.sending_hooks().await, [0; 0]);
            sleep(Duration::from_millis(50)).await;
        }
        fleet.restart_gateway(acting).await;
    }
    // The other gateway makes the last rotation, and accepts only the last secret.
    fleet.gateways[acting] = None;
    let last = json!({ "hook-secret": secret(kills + 1), "hook-secret-2": secret(kills + 1) });
    fleet.shop.set_secret("hook", last).await;
    eventually("the other gateway is named", async || {
        sleep(Duration::from_millis(200)).await;
        named(&fleet.shop).await != first
    })
    .await;
    let endpoint = format!("{}/hooks/shop/hook", fleet.balancer.url);
    let key = <sha2::Sha256 as sha2::Digest>::digest(format!("{endpoint}{}", secret(kills + 1)));
    let url = format!("{endpoint}?key={}", base::text::hex(&key[..4]));
    let hook = found("only the right hook is left", async || {
        sleep(Duration::from_millis(50)).await;
        assert_ne!(fleet.gitea.sending_hooks().await, [0; 0]);
        let [hook] = <[Value; 1]>::try_from(fleet.gitea.hooks().await).ok()?;
        (hook["config"]["url"] == url).then_some(hook)
    })
    .await;
    println!("after {kills} kills, hook {} is left", hook["id"]);
    fleet.until_observed(fleet.gitea.open_issue().await).await;
    fleet.assert_nothing_refused();
}
