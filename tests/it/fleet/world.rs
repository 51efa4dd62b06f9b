//! Starts replicas and their API server inside the test's process.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{BUCKETS, Epoch, tasks::Tasks, time::SystemClock};
use coordination::{
    assign::assign, message::PROTOCOL, names::PodName, port::Input, replica::Me, timing::Timing,
};
use embedded::Server;
use fleet::{self as edge, Handle, Options, Ports, snapshot::Snapshot};
use ops::threads;
use prometheus::Registry;
use testbed::proxy::Proxy;
use tokio::{net::TcpListener, runtime::Runtime};
use wire::FleetNames;

use super::log::{Log, Workers};
use crate::common::{
    api::{Switch, switched},
    counter, install,
    tls::PeerCa,
};

/// Maximum time that a test waits for a step which normally takes a second, for busy machines.
const PATIENCE: Duration = Duration::from_secs(40);

/// A group of replicas that share the buckets, with their API server and their certificate authority.
pub(super) struct Fleet {
    pub(super) api: embedded::Handle,
    pub(super) ca: PeerCa,
    pub(super) name: &'static str,
    pub(super) log: Log,
    pub(super) replicas: BTreeMap<String, Replica>,
    /// The highest epoch that the replicas' workers find in a survey.
    pub(super) stored_epoch: Option<Epoch>,
}

/// A replica with its own async runtime, which simulates a process of its own.
pub(super) struct Replica {
    runtime: Option<Runtime>,
    pub(super) handle: Handle,
    registry: Registry,
    pub(super) address: SocketAddr,
    pub(super) api: Switch,
}

impl Fleet {
    pub(super) async fn new(name: &'static str) -> Self {
        let api = Server::in_memory(Arc::new(SystemClock), &Tasks::new());
        install(&api.client(), &[]).await;
        Self {
            api,
            ca: PeerCa::new(),
            name,
            log: Log::default(),
            replicas: BTreeMap::new(),
            stored_epoch: None,
        }
    }

    /// Starts a replica as the Pod `pod`, and waits until it is ready.
    pub(super) async fn start(&mut self, pod: &str) {
        let (listener, address) = listen();
        self.start_at(pod, listener, address).await;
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
        let (listener, address) = listen();
        let proxy = Proxy::start(&Tasks::new()).await.unwrap();
        proxy.set_target(Some(address));
        self.start_at(pod, listener, proxy.address()).await;
        proxy
    }

    /// Starts a replica that accepts connections on `listener`, and tells others to connect to `address`.
    async fn start_at(&mut self, pod: &str, listener: std::net::TcpListener, address: SocketAddr) {
        let me = Me {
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
        };
        let place = FleetNames {
            namespace: "default".into(),
            release: self.name.into(),
            owned: false,
        };
        let (admin_listener, admin_address) = listen();
        let options = Options {
            me,
            admin: admin_address.to_string().into(),
            place,
            timing: Timing::default(),
            assign,
            seed: address.port().into(),
        };
        let credentials = self.ca.core(self.name, Some(pod)).await;
        let workers = Workers::new(&self.log, self.stored_epoch);
        let (registry, api) = (Registry::new(), Switch::default());
        let runtime = threads::runtime(pod, Some(1)).unwrap();
        // Sockets and tasks belong to the replica's runtime, and end with it.
        let _entered = runtime.enter();
        let admin_listener = TcpListener::from_std(admin_listener).unwrap();
        tokio::spawn(async move {
            loop {
                drop(admin_listener.accept().await);
            }
        });
        let ports = Ports {
            client: switched(self.api.client(), &api, None),
            credentials,
            listener: TcpListener::from_std(listener).unwrap(),
            work: Arc::new(workers.clone()),
            clock: Arc::new(SystemClock),
        };
        let handle = edge::start(options, ports, &registry, &Tasks::new()).unwrap();
        workers.handle.set(handle.clone()).unwrap();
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

    pub(super) fn snapshot(&self, pod: &str) -> Snapshot {
        self.replicas[pod].handle.snapshot()
    }

    pub(super) fn pods(&self) -> Vec<&str> {
        self.replicas.keys().map(String::as_str).collect()
    }

    /// Waits until every replica works on its share of the buckets and no bucket moves.
    pub(super) async fn until_settled(&self) {
        self.until("it has settled", || self.is_settled()).await;
    }

    pub(super) fn snapshots(&self) -> Vec<Snapshot> {
        let replicas = self.replicas.values();
        replicas.map(|replica| replica.handle.snapshot()).collect()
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
        // A Pod may own a tenth more than the mean, and one more.
        let max_share = usize::from(BUCKETS).div_ceil(pods.len()) * 11 / 10 + 1;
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
            && shares.values().all(|share| *share <= max_share)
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

    pub(super) fn find_pod(&self, is_wanted: impl Fn(Snapshot) -> bool) -> String {
        let mut pods = self.replicas.keys();
        pods.find(|pod| is_wanted(self.snapshot(pod)))
            .unwrap()
            .clone()
    }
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

fn listen() -> (std::net::TcpListener, SocketAddr) {
    // Peers learn of a death from the closed port, so no other test may take it.
    let address = testbed::ports::reserve_address().unwrap();
    let listener = std::net::TcpListener::bind(address).unwrap();
    listener.set_nonblocking(true).unwrap();
    (listener, address)
}
