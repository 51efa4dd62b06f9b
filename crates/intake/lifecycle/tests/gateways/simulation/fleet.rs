//! Starts, replaces and removes the gateways of a cluster, and waits until they are at rest.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{
    Verdict,
    cluster::Cluster,
    core::PASS_EVERY,
    ledger::Ledger,
    network::RingNetwork,
    pod::{PODS, Pod, STORE_KEY, World},
    require,
    traffic::ServiceState,
    volume::Volume,
};
use admin::journals::JournalState;
use base::{
    Millis,
    testing::{clock::RuntimeClock, seeded::Seeded},
};
use config::Config;
use journal::port::{Endpoints as _, Log as _};
use outbound::testing::set_receivers;
use zen_fabric_lifecycle::ServedJournal;

const POLL: Duration = Duration::from_millis(100);

/// The results of `gateway_local_answers_total`.
pub(super) const LOCAL_ANSWERS: [&str; 4] = ["finished", "copied", "refused", "exempt"];

pub(super) struct Random(Mutex<Seeded>);

impl Random {
    pub(super) fn below(&self, bound: u64) -> u64 {
        self.0.lock().below(bound)
    }

    pub(super) fn index(&self, len: usize) -> usize {
        self.0.lock().index(len)
    }

    pub(super) fn millis(&self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below(to - from))
    }
}

pub(super) struct Fleet {
    pub(super) random: Random,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    pub(super) services: Mutex<ServiceState>,
    /// No more events come for the customers before this one.
    pub(super) oldest_customer: AtomicUsize,
    world: Mutex<Arc<World>>,
    pods: Mutex<Vec<Arc<Pod>>>,
    started_at: Instant,
}

/// Waits up to `seconds` until `holds`. The error is `rule`.
pub(super) async fn until(seconds: u64, rule: &str, holds: impl Fn() -> bool) -> Verdict {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while !holds() && Instant::now() < deadline {
        sleep(POLL).await;
    }
    require(holds(), rule)
}

impl Fleet {
    pub(super) async fn start(seed: u64, config: Config) -> Result<Arc<Self>, String> {
        let ledger = Arc::default();
        let fleet = Arc::new(Self {
            random: Random(Mutex::new(Seeded::new(seed))),
            ledger: Arc::clone(&ledger),
            services: Mutex::new(ServiceState::Up),
            oldest_customer: AtomicUsize::default(),
            world: Mutex::new(Arc::new(World {
                clock: Arc::new(RuntimeClock::at(Millis(1_800_000_000_000))),
                cluster: Cluster::with_teams(0),
                core: Arc::default(),
                store: Default::default(),
                is_store_down: false.into(),
                keys: Mutex::new(STORE_KEY.to_owned()),
                store_of_lost_cluster: None,
                ring: RingNetwork::new(&ledger),
                gateway_without_compression: Mutex::default(),
                config,
            })),
            pods: Mutex::default(),
            started_at: Instant::now(),
        });
        set_receivers(Arc::<Self>::downgrade(&fleet));
        tokio::spawn(Arc::clone(&fleet).run_core());
        fleet.start_pods().await.map(|()| fleet)
    }

    async fn run_core(self: Arc<Self>) {
        loop {
            sleep(PASS_EVERY).await;
            let world = self.world();
            let (mut pods, hidden) = (self.pods(), world.core.hidden.lock().clone());
            pods.retain(|it| !it.is_silent() && Some(&it.name) != hidden.as_ref());
            for pod in &pods {
                let (log, is_idle) = (pod.local.wal.log(), pod.is_local_journal_idle());
                world.core.hear_of(&pod.name, log, is_idle);
            }
            world.core.note_holders(&pods);
            let journals = pods.iter().flat_map(|it| it.journals_for_cores());
            world.core.pass(&world.cluster, journals.collect());
        }
    }

    async fn start_pods(&self) -> Verdict {
        for _ in 0..PODS {
            self.add_pod().await;
            // Their rounds and probes don't run in step.
            sleep(self.random.millis(0, 700)).await;
        }
        self.settle().await
    }

    /// Destroys all gateways and their volumes, and starts a cluster with the same manifests and a bucket of its own.
    pub(super) async fn replace_cluster(&self) -> Verdict {
        self.pods.lock().drain(..).for_each(|it| it.freeze());
        let lost = self.world();
        *self.world.lock() = Arc::new(World {
            clock: Arc::clone(&lost.clock),
            cluster: Cluster::with_teams(lost.cluster.number + 1),
            core: Arc::default(),
            store: Default::default(),
            is_store_down: false.into(),
            keys: Mutex::new(STORE_KEY.to_owned()),
            store_of_lost_cluster: Some(lost.store.clone()),
            ring: RingNetwork::new(&self.ledger),
            gateway_without_compression: Mutex::default(),
            config: lost.config.clone(),
        });
        self.start_pods().await
    }

    fn empty_volume(&self) -> Volume {
        Volume::empty(self.random.below(u64::MAX))
    }

    pub(super) async fn add_pod(&self) {
        let pod = Pod::start(self.pods().len(), self.empty_volume(), &self.world()).await;
        self.pods.lock().push(pod);
    }

    /// Deletes the last gateway, which has stopped, and its volume.
    pub(super) fn remove_pod(&self) {
        let pod = self.pods.lock().pop().unwrap();
        self.world().core.forget(pod.local.wal.log());
    }

    /// Kills some gateways in one loss, and notes the events that their volumes had. Each must be replaced.
    pub(super) fn destroy_volumes(&self, indexes: &[usize]) {
        let mut numbers = BTreeSet::new();
        for pod in indexes.iter().map(|it| self.pod(*it)) {
            pod.freeze();
            numbers.extend(pod.volume.local_payloads());
        }
        let events = &mut self.ledger.lock().0;
        numbers.into_iter().for_each(|it| events[it].losses += 1);
    }

    pub(super) fn set_store_down(&self, is_down: bool) {
        self.world().is_store_down.store(is_down, Relaxed);
        for pod in self.pods() {
            pod.store.is_down.send_replace(is_down);
        }
    }

    /// Replaces a gateway that has stopped by one with an empty volume.
    pub(super) async fn replace(&self, index: usize) {
        self.start_again(index, self.empty_volume()).await;
    }

    pub(super) async fn start_again(&self, index: usize, volume: Volume) {
        let pod = Pod::start(index, volume, &self.world()).await;
        self.pods.lock()[index] = pod;
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    pub(super) fn world(&self) -> Arc<World> {
        Arc::clone(&self.world.lock())
    }

    pub(super) fn pod(&self, index: usize) -> Arc<Pod> {
        Arc::clone(&self.pods.lock()[index])
    }

    pub(super) fn pods(&self) -> Vec<Arc<Pod>> {
        self.pods.lock().clone()
    }

    /// Returns a gateway that a load balancer would choose.
    pub(super) fn ready_pod(&self) -> Option<Arc<Pod>> {
        let mut pods = self.pods();
        let first = self.random.index(pods.len());
        pods.rotate_left(first);
        pods.into_iter().find(|pod| pod.is_ready())
    }

    /// Returns the journals that a command reaches now, each gateway's local one before its stored ones.
    pub(super) fn journals(&self) -> Vec<Arc<ServedJournal>> {
        self.pods()
            .iter()
            .flat_map(|it| it.journals_for_commands())
            .collect()
    }

    /// Returns whether each gateway has its own journal, and some gateway serves each of the others.
    pub(super) fn serves_all_journals(&self) -> bool {
        let served = self.journals();
        let is_complete = |pod: &Arc<Pod>| {
            let mut known = pod.stored.status().journals.into_iter();
            known.all(|it| {
                it.state != JournalState::Restoring
                    && served.iter().filter(|open| open.name == it.name).count() == 1
            })
        };
        let pods = self.pods();
        pods.iter()
            .all(|it| it.is_ready() && it.choice.accepts_into_store())
            && pods.iter().all(is_complete)
    }

    /// Waits until no event waits, all journals are served, and each gateway sees the whole ring.
    pub(super) async fn settle(&self) -> Verdict {
        let pods = self.pods();
        let backlogs = || {
            let all = self
                .journals()
                .into_iter()
                .map(|it| (it.name.clone(), it.wal.stats().backlog));
            all.filter(|(_, backlog)| *backlog > 0).collect::<Vec<_>>()
        };
        let sees_ring = |pod: &Arc<Pod>| pod.ring_members() == pods.len();
        let is_settled =
            || backlogs().is_empty() && self.serves_all_journals() && pods.iter().all(sees_ring);
        // Twice, since a journal that has just become available may be about to commit more.
        for _ in 0..2 {
            sleep(Duration::from_secs(1)).await;
            let verdict = until(90, "the fleet doesn't come to rest", is_settled).await;
            verdict.map_err(|rule| format!("{rule}, with the backlogs {:?}", backlogs()))?;
        }
        let is_freed = pods.iter().all(|it| it.has_freed_closed_journals());
        require(is_freed, "a closed journal stays in memory")?;
        pods.iter().try_for_each(|pod| pod.store.verdict())
    }

    /// Returns how often the gateways have had one of these results for an event in a local journal.
    pub(super) fn local_answers(&self, results: &[&str]) -> u64 {
        let counts = self.pods().into_iter().flat_map(|it| it.local_answers());
        let chosen = counts.filter(|(result, _)| results.contains(&&**result));
        chosen.map(|(_, count)| count).sum()
    }

    /// Returns the number of events that the local journals have ever taken.
    pub(super) fn local_events(&self) -> u64 {
        let tallies = self
            .pods()
            .into_iter()
            .flat_map(|pod| pod.local.wal.tallies());
        tallies.map(|(_, tally)| tally.requests).sum()
    }
}
