//! Puts a gateway together as the role `gateway` does, without sockets.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use prometheus::Registry;

use super::{
    cluster::{ApiLink, Cluster},
    core::Core,
    network::{RingNetwork, RingServer, StoreLink},
    volume::Volume,
};
use base::{Millis, tasks::Tasks, testing::simulation::Process, time::Clock};
use config::Config;
use gateway::{
    Options, PreparedGateway, Surroundings, journals::JournalChoice, testing::SocketlessGateway,
};
use journal::{port::Log as _, wal::Wal};
use ops::ready::Readiness;
use region::ring::{self, Ring};
use store::{HeldJournal, Lease, testing::MemoryStore};
use zen_fabric_lifecycle::{
    Environment, Journals, Mounts, Neighbours, Ports, PreparedStore, ServedJournal, StoredJournals,
};

/// Number of gateways at the start, and after a scale-up.
pub(super) const PODS: usize = 3;
pub(super) const MAX_PODS: usize = 4;

pub(super) const STORE_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// The name under which gateways know the store of the cluster before theirs.
pub(super) const LOST_CLUSTER: &str = "lost";

const SHUTDOWN_DELAY: Duration = Duration::from_secs(2);
const GRACE: Duration = Duration::from_secs(20);

/// The parts that all gateways of a cluster share.
pub(super) struct World {
    pub(super) clock: Arc<dyn Clock>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) core: Arc<Core>,
    pub(super) store: MemoryStore,
    /// True while the store hangs for all gateways, also for those that start meanwhile.
    pub(super) is_store_down: AtomicBool,
    /// The key file, which gateways read at their start.
    pub(super) keys: Mutex<String>,
    pub(super) store_of_lost_cluster: Option<MemoryStore>,
    pub(super) ring: Arc<RingNetwork>,
    /// The flags that all gateways have.
    pub(super) config: Config,
    /// Index of a gateway that departs from `config` at its next start.
    pub(super) gateway_without_compression: Mutex<Option<usize>>,
}

pub(super) struct Pod {
    pub(super) name: String,
    pub(super) volume: Volume,
    pub(super) process: Process,
    pub(super) clock: Arc<NodeClock>,
    /// True while it is frozen, and after its end. The load balancer and the core notice that at once.
    is_silent: AtomicBool,
    pub(super) api: Arc<ApiLink>,
    pub(super) store: Arc<StoreLink>,
    pub(super) gateway: SocketlessGateway,
    pub(super) local: Arc<ServedJournal>,
    pub(super) stored: Arc<StoredJournals>,
    pub(super) choice: Arc<JournalChoice>,
    ports: Arc<MemoryPorts>,
    pub(super) readiness: Readiness,
    registry: Registry,
    /// Has only the metrics of the ring, so that they are quick to read.
    ring_registry: Registry,
}

#[derive(Debug)]
pub(super) struct NodeClock {
    exact: Arc<dyn Clock>,
    pub(super) millis_ahead: AtomicU64,
}

impl Clock for NodeClock {
    fn now(&self) -> Millis {
        let ahead = Duration::from_millis(self.millis_ahead.load(Relaxed));
        self.exact.now().plus(ahead)
    }

    fn instant(&self) -> Instant {
        self.exact.instant()
    }

    fn own(&self) -> Millis {
        self.now()
    }
}

struct MemoryPorts {
    core: Arc<Core>,
    /// All stored journals that the gateway has ever opened.
    mounted: Mutex<Vec<MountedJournal>>,
}

struct MountedJournal {
    wal: Weak<Wal>,
    lease: Lease,
    epoch: u64,
    for_commands: Weak<Arc<ServedJournal>>,
    for_cores: Weak<Arc<ServedJournal>>,
}

impl Ports for MemoryPorts {
    fn mount(
        &self,
        journal: &Arc<ServedJournal>,
        held: &HeldJournal,
        _: &Registry,
    ) -> prometheus::Result<Mounts> {
        let for_commands = Arc::new(Arc::clone(journal));
        let for_cores = Arc::new(Arc::clone(journal));
        self.mounted.lock().push(MountedJournal {
            wal: Arc::downgrade(&journal.wal),
            lease: held.lease.clone(),
            epoch: held.epoch,
            for_commands: Arc::downgrade(&for_commands),
            for_cores: Arc::downgrade(&for_cores),
        });
        Ok(Mounts {
            for_commands: Box::new(for_commands),
            for_cores: Box::new(for_cores),
        })
    }

    fn have_cores_found(&self, journal: &Wal) -> bool {
        self.core.knows(journal.log())
    }
}

pub(super) fn journal_name(index: usize) -> String {
    format!("gateway-{index}")
}

/// The first two gateways share a node.
fn node_name(index: usize) -> String {
    format!("node-{}", index.max(1))
}

pub(super) fn ring_address(index: usize) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 1 + index as u16))
}

/// Leaves out the reasons that were never counted.
fn counts_by_reason(registry: &Registry, name: &str) -> BTreeMap<String, u64> {
    let family = registry.gather().into_iter().find(|it| it.name() == name);
    let mut counts = BTreeMap::new();
    for series in family.unwrap().get_metric() {
        let count = series.get_counter().get_value() as u64;
        if count > 0 {
            counts.insert(series.get_label()[0].value().to_owned(), count);
        }
    }
    counts
}

impl World {
    fn config(&self, index: usize) -> Config {
        let mut config = Config {
            data_dir: "unused".into(),
            ..self.config.clone()
        };
        config.fleet.pod_name = Some(journal_name(index));
        if config.journal.history_bytes.0 == 0 {
            config.journal.history_bytes = config::Bytes(1 << 30);
        }
        if *self.gateway_without_compression.lock() == Some(index) {
            config.store.compression = config::StoreCompression::Off;
        }
        config.store.url = Some("s3://memory/fleet".to_owned());
        config
    }

    fn stores(&self, link: &Arc<StoreLink>, choice: &Arc<JournalChoice>) -> PreparedStore {
        let external = self.store_of_lost_cluster.iter().map(|store| {
            let bucket = store.connect(Arc::<StoreLink>::default(), STORE_KEY);
            (LOST_CLUSTER.to_owned(), bucket.unwrap())
        });
        PreparedStore {
            bucket: self.store.connect(link.clone(), &self.keys.lock()).unwrap(),
            external: external.collect(),
            choice: Arc::clone(choice),
        }
    }
}

impl Pod {
    pub(super) async fn start(index: usize, volume: Volume, world: &World) -> Arc<Self> {
        let process = Process::default();
        let starting = Self::start_in(process.clone(), index, volume, world);
        Arc::new(process.run(starting).await)
    }

    async fn start_in(process: Process, index: usize, volume: Volume, world: &World) -> Self {
        let config = world.config(index);
        let clock = Arc::new(NodeClock {
            exact: Arc::clone(&world.clock),
            millis_ahead: AtomicU64::new(0),
        });
        let tasks = Tasks::new();
        let registry = Registry::new();
        let readiness = Readiness::new();
        let api = Arc::default();
        let client = world.cluster.client(&api);
        let choice = Arc::new(JournalChoice::new(config.store.mode));
        let prepared = PreparedGateway::of(Options::loopback()).await.unwrap();
        let prepared = prepared
            .choosing(Arc::clone(&choice))
            .with_history(zen_fabric_lifecycle::history_options(&config));
        let opening = Journals::open(Environment {
            config,
            opener: Box::new(volume.clone()),
            caches: volume.cache_folders(),
            clock: clock.clone(),
            registry: registry.clone(),
            readiness: readiness.clone(),
            tasks: tasks.clone(),
        });
        let journals = opening.await.unwrap();
        let surroundings = Surroundings {
            client: client.clone(),
            journal: journals.local.clone(),
            clock: clock.clone(),
            registry: &registry,
            readiness: &readiness,
            tasks: &tasks,
        };
        let address = ring_address(index);
        let history_disk = Arc::new(volume.history.clone());
        let gateway =
            SocketlessGateway::start(prepared, address, history_disk, &surroundings).unwrap();
        let local = journals.serve_local(&gateway.handle, &tasks).unwrap();
        let name = journal_name(index);
        let ring_registry = Registry::new();
        let joined = gateway.join_ring(&ring_registry, |host| {
            let dialer = world.ring.clone();
            let clock = clock.clone();
            let options = ring::Options {
                node: Some(node_name(index)),
                ..ring::Options::new(name.clone(), world.config.ring.gateways_per_endpoint)
            };
            let (ring, routes) =
                Ring::without_peers(options, host, dialer, clock, &tasks, &ring_registry)?;
            let server = RingServer {
                index,
                routes,
                process: process.clone(),
                volume: volume.clone(),
            };
            world.ring.servers.lock().insert(address, server);
            (0..MAX_PODS).for_each(|other| ring.add_peer(ring_address(other)));
            Ok(ring)
        });
        joined.unwrap();
        let ports = Arc::new(MemoryPorts {
            core: Arc::clone(&world.core),
            mounted: Mutex::default(),
        });
        let neighbours = Neighbours {
            journals,
            local: Arc::clone(&local),
            gateway: gateway.handle.clone(),
            client,
            ports: ports.clone(),
        };
        let store = Arc::<StoreLink>::default();
        store
            .is_down
            .send_replace(world.is_store_down.load(Relaxed));
        let is_retired = false;
        let stored = StoredJournals::start(world.stores(&store, &choice), neighbours, is_retired);
        Self {
            name,
            volume,
            process,
            clock,
            is_silent: false.into(),
            api,
            store,
            gateway,
            local,
            stored: stored.unwrap(),
            choice,
            ports,
            readiness,
            registry,
            ring_registry,
        }
    }

    pub(super) fn is_silent(&self) -> bool {
        self.is_silent.load(Relaxed)
    }

    pub(super) fn is_ready(&self) -> bool {
        !self.is_silent() && self.readiness.failing_checks().is_empty()
    }

    pub(super) fn is_local_journal_idle(&self) -> bool {
        self.gateway.handle.is_local_journal_idle()
    }

    pub(super) fn ring_members(&self) -> usize {
        let mut families = self.ring_registry.gather().into_iter();
        let members = families.find(|it| it.name() == "gateway_ring_members");
        members.unwrap().get_metric()[0].get_gauge().get_value() as usize
    }

    /// Returns the reasons for which the gateway has stored an event in place of its owner.
    pub(super) fn fallback_reasons(&self) -> Vec<String> {
        let counts = counts_by_reason(&self.ring_registry, "gateway_ring_fallbacks_total");
        counts.into_keys().collect()
    }

    pub(super) fn local_events_by_reason(&self) -> BTreeMap<String, u64> {
        counts_by_reason(&self.registry, "gateway_local_events_total")
    }

    /// Returns how often the gateway has had each result for an event in its local journal.
    pub(super) fn local_answers(&self) -> BTreeMap<String, u64> {
        counts_by_reason(&self.registry, "gateway_local_answers_total")
    }

    /// Returns the gateway's own stored journal.
    pub(super) fn own_journal(&self) -> Arc<ServedJournal> {
        let mut open = self.stored.open_journals().into_iter();
        open.find(|it| it.name == self.name).unwrap()
    }

    pub(super) fn journals_for_commands(&self) -> Vec<Arc<ServedJournal>> {
        self.reachable(|it| it.for_commands.upgrade())
    }

    pub(super) fn journals_for_cores(&self) -> Vec<Arc<ServedJournal>> {
        self.reachable(|it| it.for_cores.upgrade().filter(|_| it.lease.is_valid()))
    }

    /// Returns the stored journals that it lists for cores, each with its epoch.
    pub(super) fn leased_journals(&self) -> Vec<(Arc<ServedJournal>, u64)> {
        let mounted = self.ports.mounted.lock();
        let leased = mounted.iter().filter(|it| it.lease.is_valid());
        let listed =
            |it: &MountedJournal| Some((Arc::unwrap_or_clone(it.for_cores.upgrade()?), it.epoch));
        leased.filter_map(listed).collect()
    }

    fn reachable(
        &self,
        by_port: fn(&MountedJournal) -> Option<Arc<Arc<ServedJournal>>>,
    ) -> Vec<Arc<ServedJournal>> {
        if self.is_silent() {
            return Vec::new();
        }
        let mounted = self.ports.mounted.lock();
        let stored = mounted.iter().filter_map(by_port).map(Arc::unwrap_or_clone);
        [Arc::clone(&self.local)]
            .into_iter()
            .chain(stored)
            .collect()
    }

    pub(super) fn has_freed_closed_journals(&self) -> bool {
        let mounted = self.ports.mounted.lock();
        let mut closed = mounted.iter().filter(|it| it.for_cores.strong_count() == 0);
        closed.all(|it| it.wal.strong_count() == 0)
    }

    /// Stops the process as SIGSTOP does. One that is never thawed was killed.
    pub(super) fn freeze(&self) {
        self.process.freeze();
        self.is_silent.store(true, Relaxed);
    }

    pub(super) fn thaw(&self) {
        self.process.thaw();
        self.is_silent.store(false, Relaxed);
    }

    /// Drains the gateway as `retire` does. Its process goes on.
    pub(super) async fn retire(&self) {
        let draining = async {
            self.gateway.handle.leave(SHUTDOWN_DELAY).await;
            self.gateway.drain(GRACE).await;
        };
        let retiring = self.stored.hand_over(SHUTDOWN_DELAY, draining);
        self.process.run(retiring).await;
    }

    /// Stops the gateway as SIGTERM does.
    pub(super) async fn terminate(&self) {
        self.retire().await;
        let stopping = async {
            self.stored.stop(GRACE).await;
            self.local.tasks.stop(GRACE).await.ok();
            self.local.close(GRACE).await;
        };
        self.process.run(stopping).await;
        self.freeze();
    }
}
