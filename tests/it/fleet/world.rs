//! Starts replicas and their API server inside the test's process.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use prometheus::Registry;
use tokio::{net::TcpListener, runtime::Runtime};
use zen_fabric::{
    api::ShardMap,
    coordination::{
        assign::assign,
        edge::{self, Handle, Options, Ports, snapshot::Snapshot},
        message::PROTOCOL,
        names::PodName,
        port::Input,
        replica::Me,
        timing::Timing,
        wire::FleetNames,
    },
    embedded::{self, Server},
    journal::{BUCKETS, Epoch},
    ops::{tasks::Tasks, time::SystemClock},
    peer::{Credentials, Role},
};

use super::{
    log::{Log, Recorder, Workers},
    proxy::Proxy,
};
use crate::common::{
    api::{Switch, switched},
    counter, install,
    tls::PeerCa,
};

/// Maximum time that a test waits for a step which normally takes a second, for busy machines.
pub(super) const PATIENCE: Duration = Duration::from_secs(40);

/// An API server, and a certificate authority for the replicas of the tests.
pub(super) struct World {
    api: embedded::Handle,
    pub(super) ca: PeerCa,
}

/// A group of replicas that share the buckets, on the API server of [`World`].
pub(super) struct Fleet<'w> {
    pub(super) world: &'w World,
    pub(super) name: &'static str,
    pub(super) log: Log,
    pub(super) replicas: BTreeMap<String, Replica>,
    pub(super) remembers: Option<Epoch>,
}

/// A replica with its own async runtime, which simulates a process of its own.
pub(super) struct Replica {
    runtime: Option<Runtime>,
    pub(super) handle: Handle,
    pub(super) registry: Registry,
    pub(super) address: SocketAddr,
    pub(super) api: Switch,
}

impl World {
    pub(super) async fn new() -> Self {
        let tasks = Tasks::new();
        let api = Server::in_memory(Arc::new(SystemClock), &tasks);
        install(&api.client(), &[]).await;
        let ca = PeerCa::new();
        Self { api, ca }
    }

    pub(super) fn fleet(&self, name: &'static str) -> Fleet<'_> {
        Fleet {
            world: self,
            name,
            log: Log::default(),
            replicas: BTreeMap::new(),
            remembers: None,
        }
    }

    pub(super) fn maps(&self) -> Api<ShardMap> {
        Api::namespaced(self.api.client(), "default")
    }

    pub(super) fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.api.client(), "default")
    }
}

impl Fleet<'_> {
    /// Starts a replica as the Pod `pod`, and waits until it is ready.
    pub(super) async fn start(&mut self, pod: &str) {
        self.begin(pod, None).await;
    }

    /// Starts `count` replicas with the Pod names core-0, core-1, …, and waits until they share the buckets.
    pub(super) async fn start_all(&mut self, count: usize) {
        for n in 0..count {
            self.start(&format!("core-{n}")).await;
        }
        self.until_settled().await;
    }

    /// Starts a replica that other replicas reach only through the returned proxy.
    pub(super) async fn start_behind_proxy(&mut self, pod: &str) -> Proxy {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Proxy::to(listener.local_addr().unwrap()).await;
        self.begin(pod, Some((listener, proxy.address))).await;
        proxy
    }

    async fn begin(&mut self, pod: &str, at: Option<(std::net::TcpListener, SocketAddr)>) {
        let (listener, address) = at.unwrap_or_else(|| {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            (listener, address)
        });
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let files = self.world.ca.issue(self.name, Role::Core, Some(pod));
        let registry = Registry::new();
        let recorder = Recorder::new(&self.log, self.remembers);
        let api = Switch::default();
        let starting = run(
            Me {
                fleet: self.name.into(),
                pod: PodName(pod.into()),
                pod_uid: format!("uid-of-{pod}").into(),
                address: address.to_string().into(),
                region: "r".into(),
                zone: "z".into(),
                weight: 100,
                build: "1".into(),
                protocol: PROTOCOL,
                buckets: BUCKETS,
            },
            FleetNames {
                namespace: "default".into(),
                release: self.name.into(),
                owned: false,
            },
            (self.world.api.clone(), api.clone()),
            (files, registry.clone(), listener),
            Arc::clone(&recorder),
        );
        let handle = runtime.spawn(starting).await.unwrap();
        recorder.begin(handle.clone());
        handle.input(Input::Ready);
        let replica = Replica {
            runtime: Some(runtime),
            handle,
            registry,
            address,
            api,
        };
        self.replicas.insert(pod.to_owned(), replica);
    }

    /// Ends a replica like `kill -9`: at once, and without a message to others.
    pub(super) fn kill(&mut self, pod: &str) {
        drop(self.replicas.remove(pod).unwrap());
    }

    pub(super) fn replica(&self, pod: &str) -> &Replica {
        &self.replicas[pod]
    }

    pub(super) fn pods(&self) -> Vec<&str> {
        self.replicas.keys().map(String::as_str).collect()
    }

    /// Waits until every replica works on its share of the buckets and no bucket moves.
    pub(super) async fn until_settled(&self) {
        self.until("the fleet has settled", || self.is_settled())
            .await;
    }

    pub(super) fn snapshots(&self) -> Vec<Snapshot> {
        let replicas = self.replicas.values();
        replicas.map(|it| it.handle.snapshot()).collect()
    }

    /// Waits until these Pods work on all buckets; returns how long that took.
    pub(super) async fn until_covered_by(&self, pods: &[&str]) -> Duration {
        let what = format!("{pods:?} have all buckets");
        self.until(&what, || self.log.covered_by(pods)).await
    }

    fn is_settled(&self) -> bool {
        let pods = self.pods();
        let shares = self.log.shares();
        let shots = self.snapshots();
        let leaders = shots.iter().filter(|shot| shot.leads).count();
        let linked = |shot: &Snapshot| {
            let reached = shot.members.iter().filter(|member| {
                member.state.as_deref() == Some("Active")
                    && member.link.as_deref().is_none_or(|link| link == "reached")
            });
            reached.count() == pods.len()
                && shot.members.iter().filter(|m| m.link.is_some()).count() >= pods.len() - 1
        };
        leaders == 1
            && shots.iter().all(|shot| {
                shot.gate_open && shot.moves.is_empty() && shot.version == shots[0].version
            })
            && shots.iter().all(linked)
            && self.log.covered_by(&pods)
            && shares.len() == pods.len()
            && shares.values().all(|share| *share <= bound(pods.len()))
    }

    pub(super) async fn until(&self, what: &str, holds: impl Fn() -> bool) -> Duration {
        let begun = Instant::now();
        while !holds() {
            if begun.elapsed() > PATIENCE {
                for mut shot in self.snapshots() {
                    let buckets = std::mem::take(&mut shot.buckets).len();
                    println!("{shot:?} {buckets} buckets");
                }
                let shares = self.log.shares();
                panic!("not within {PATIENCE:?}: {what}; shares {shares:?}");
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        begun.elapsed()
    }

    pub(super) fn leader(&self) -> Option<String> {
        let leads = |replica: &&Replica| replica.handle.snapshot().leads;
        let found = self.replicas.iter().find(|(_, replica)| leads(replica));
        found.map(|(pod, _)| pod.clone())
    }
}

/// Returns the maximum number of buckets that a Pod may own if `pods` Pods share them: a tenth more than the mean,
/// and one more.
fn bound(pods: usize) -> usize {
    let mean = usize::from(BUCKETS).div_ceil(pods);
    (mean * 11 / 10 + 1).max(mean + 1)
}

impl Replica {
    pub(super) fn counter(&self, name: &str, label: &str) -> u64 {
        counter(&self.registry, name, label)
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Runs a replica in the current async runtime.
async fn run(
    me: Me,
    place: FleetNames,
    (api, switch): (embedded::Handle, Switch),
    (files, registry, listener): (peer::Files, Registry, std::net::TcpListener),
    recorder: Arc<Recorder>,
) -> Handle {
    listener.set_nonblocking(true).unwrap();
    let listener = TcpListener::from_std(listener).unwrap();
    let operators = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let admin = operators.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            drop(operators.accept().await);
        }
    });
    let credentials = Credentials::load(files, &registry).await.unwrap();
    let seed = u64::from(listener.local_addr().unwrap().port());
    let options = Options {
        me,
        admin: admin.into(),
        place,
        timing: Timing::default(),
        assign,
        seed,
    };
    let ports = Ports {
        client: switched(api.client(), &switch, None),
        credentials,
        listener,
        work: Arc::new(Workers(recorder)),
        clock: Arc::new(SystemClock),
    };
    edge::start(options, ports, &registry, &Tasks::new()).unwrap()
}
