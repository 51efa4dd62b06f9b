//! Starts a gateway without sockets, and opens the journals that its keeper takes, as the role `gateway` does.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::{sync::watch, time::sleep};
use tokio_util::task::TaskTracker;

use super::{
    cluster::{API_KEY, ApiLink, Cluster},
    network::{RingNetwork, StoreLink},
};
use crate::{
    Handle, Options, PreparedGateway, Surroundings,
    body::Payload,
    journals::{JournalChoice, JournalHandle, StoredJournal},
    metrics::Metrics,
    request::PendingRequest,
};
use base::{
    condition::Condition,
    mistakes::{Mistake, is_planted},
    tasks::Tasks,
    testing::{disk::SimDisk, simulation::Process},
    time::Clock,
};
use config::StoreMode;
use journal::{
    Journal as _,
    wal::{self, Wal, simulated::run_committer},
};
use ops::ready::Readiness;
use region::ring::Ring;
use store::{HeldJournal, Host, Keeper, RunningJournal, Usage, testing::MemoryStore};

pub(super) const PODS: usize = 3;

const STORE_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

const CLOSE_GRACE: Duration = Duration::from_secs(4);

type OpenJournals = Arc<Mutex<BTreeMap<String, (Arc<Wal>, JournalHandle)>>>;

/// The parts that all gateways share.
pub(super) struct World {
    pub(super) clock: Arc<dyn Clock>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) store: MemoryStore,
    pub(super) ring: Arc<RingNetwork>,
}

pub(super) struct Pod {
    pub(super) process: Process,
    pub(super) api: Arc<ApiLink>,
    pub(super) store: Arc<StoreLink>,
    pub(super) local: Arc<Wal>,
    pub(super) choice: Arc<JournalChoice>,
    pub(super) ring: Arc<Ring>,
    pub(super) host: Arc<JournalHost>,
    keeper: Keeper,
    requests: TaskTracker,
    listener_ended: watch::Sender<bool>,
}

pub(super) struct JournalHost {
    pub(super) gateway: Handle,
    pub(super) open: OpenJournals,
    pub(super) closed: Arc<Mutex<Vec<Weak<Wal>>>>,
    /// Determines the id of the gateway's own journal, if that is new.
    seed: u64,
}

pub(super) fn journal_name(index: usize) -> String {
    format!("gateway-{index}")
}

fn ring_address(index: usize) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 1 + index as u16))
}

impl Pod {
    /// Starts a gateway with an empty disk. `seed` must differ for each.
    pub(super) async fn start(index: usize, seed: u64, world: &World) -> Arc<Self> {
        let process = Process::default();
        let starting = Self::start_in(process.clone(), index, seed, world);
        Arc::new(process.run(starting).await)
    }

    async fn start_in(process: Process, index: usize, seed: u64, world: &World) -> Self {
        let (tasks, registry, clock) = (Tasks::new(), Registry::new(), &world.clock);
        let disk = Arc::new(SimDisk::new(seed));
        let local =
            Wal::open_manual(disk, wal::Options::default(), Arc::clone(clock), !seed).unwrap();
        let wal = Arc::clone(&local);
        tasks.spawn("local committer", async move {
            let sync = || sleep(Duration::from_millis(1)).map(Ok);
            run_committer(&wal, || async {}, sync).await;
        });
        let (api, choice) = (
            Arc::default(),
            Arc::new(JournalChoice::new(StoreMode::Prefer)),
        );
        let surroundings = Surroundings {
            client: world.cluster.client(&api),
            journal: local.clone(),
            clock: Arc::clone(clock),
            registry: &registry,
            readiness: &Readiness::new(),
            tasks: &tasks,
        };
        let prepared = PreparedGateway::of(Options::loopback()).await.unwrap();
        let prepared = prepared
            .choosing(Arc::clone(&choice))
            .with_history(history_options("local"));
        let shared =
            prepared.into_shared(&surroundings, Metrics::register(&registry).unwrap(), None);
        let (address, listener_ended) = (ring_address(index), watch::Sender::new(false));
        let mut placement = history::Placement::default();
        placement.disk = Some(Arc::new(SimDisk::new(seed)));
        let (url, history) = (
            format!("http://{address}"),
            Some((history_options("local"), placement)),
        );
        let gateway = Handle::start(
            &shared,
            (address, url),
            listener_ended.subscribe(),
            history,
            &surroundings,
        )
        .unwrap();
        let ring = crate::ring::join_by(&gateway, &registry, |host| {
            let (name, dialer) = (journal_name(index), world.ring.clone());
            let (ring, routes) =
                Ring::without_peers(name, host, dialer, Arc::clone(clock), &tasks, &registry)?;
            world
                .ring
                .0
                .lock()
                .insert(address, (routes, process.clone()));
            (0..PODS).for_each(|other| ring.add_peer(ring_address(other)));
            Ok(ring)
        });
        let (open, store) = (Arc::default(), Arc::<StoreLink>::default());
        let host = Arc::new(JournalHost {
            gateway,
            open,
            closed: Arc::default(),
            seed,
        });
        let settings = store::Settings {
            bucket: world.store.connect(store.clone(), STORE_KEY).unwrap(),
            own_journal: journal_name(index),
            holder: journal_name(index),
            cluster: "cluster".to_owned(),
            caches: store::CacheFolders::in_memory(Arc::default(), Arc::default()),
            interval: config::Config::default().store.interval,
            total_bytes: wal::Options::default().total_bytes,
            is_retired: false,
            lock_id: None,
        };
        let keeper =
            Keeper::start(settings, host.clone(), Arc::clone(clock), &registry, &tasks).unwrap();
        let expecting = keeper.clone();
        choice.wait_while(Condition::new(move || expecting.expects_own_journal()));
        Self {
            process,
            api,
            store,
            local,
            choice,
            ring: ring.unwrap(),
            host,
            keeper,
            requests: TaskTracker::new(),
            listener_ended,
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        let is_open = self
            .host
            .gateway
            .shared
            .readiness
            .failing_checks()
            .is_empty();
        is_open && (self.choice.accepts_into_store() || self.choice.accepts_locally())
    }

    /// Returns the gateway's own stored journal.
    pub(super) fn own_journal(&self) -> (Arc<Wal>, JournalHandle) {
        let own = self.choice.own().unwrap();
        let open = self.host.open.lock();
        open.values()
            .find(|(wal, _)| wal.log() == own.id)
            .unwrap()
            .clone()
    }

    pub(super) fn serves(&self, path: &str) -> bool {
        let routes = self.host.gateway.shared.intake.routes.load();
        let state = routes.find(path).map(|route| &route.state);
        matches!(state, Ok(endpoint::routes::State::Open { .. }))
    }

    /// Gives the gateway a request whose body it has read. `Err` has the reason of a refusal.
    pub(super) async fn post(&self, path: &str, id: &str, body: Bytes) -> Result<(), String> {
        let shared = &self.host.gateway.shared;
        let request = http::Request::post(path)
            .header("content-type", "text/plain")
            .header("x-api-key", API_KEY)
            .header("idempotency-key", id);
        let (head, ()) = request.body(()).unwrap().into_parts();
        let accepting = async {
            let _open = self.requests.token();
            if shared.draining.is_cancelled() {
                return Err("draining".to_owned());
            }
            let route = shared.intake.routes.load().find(path).cloned();
            let route = route.map_err(|kind| kind.label().to_owned())?;
            let payload = Payload {
                length: body.len(),
                bytes: body,
                memory: None,
            };
            let mut pending = PendingRequest {
                metrics: &shared.metrics,
                span: tracing::Span::none(),
                id,
                arrived_at: shared.clock.instant(),
                is_counted: false,
            };
            let client = [127, 0, 0, 1].into();
            let answer = shared
                .intake
                .accept(&head, &route, payload, client, &mut pending)
                .await;
            answer
                .map(drop)
                .map_err(|problem| problem.explained().1.to_owned())
        };
        self.process.run(accepting).await
    }

    /// Stops the gateway as SIGTERM does.
    pub(super) async fn terminate(&self) {
        let gateway = &self.host.gateway;
        let listening = async {
            gateway.draining().cancelled().await;
            self.requests.close();
            self.requests.wait().await;
            self.listener_ended.send_replace(true);
        };
        self.keeper.leave();
        gateway.leave(Duration::from_secs(2)).await;
        let draining = gateway.drain(Duration::from_secs(20));
        tokio::join!(listening, draining, self.keeper.release_adopted());
        self.keeper.release_all().await;
        self.process.freeze();
    }
}

fn history_options(name: &str) -> history::Options {
    history::Options {
        dir: "unused".into(),
        max_bytes: 1 << 30,
        gateway_name: name.to_owned(),
    }
}

struct OpenedJournal {
    name: String,
    wal: Arc<Wal>,
    handle: JournalHandle,
    tasks: Tasks,
    open: OpenJournals,
    closed: Arc<Mutex<Vec<Weak<Wal>>>>,
}

impl Host for JournalHost {
    fn open(&self, held: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        async move {
            held.load_history().await.map_err(|it| it.to_string())?;
            let (held, tasks) = (Arc::new(held), Tasks::new());
            let (disk, clock) = (
                Arc::clone(&held.journal_disk),
                Arc::clone(&self.gateway.shared.clock),
            );
            let wal = Wal::open_manual(disk, wal::Options::default(), clock, self.seed);
            let wal = wal.map_err(|it| it.to_string())?;
            let (committing, store) = (Arc::clone(&wal), Arc::clone(&held));
            Tasks::new().spawn("stored committer", async move {
                let sync = || async {
                    if is_planted(Mistake::AnswerBeforeCommit) {
                        return Ok(());
                    }
                    store.commit().await
                };
                run_committer(&committing, || store.wait_for_turn(), sync).await;
            });
            let leases = (held.lease.clone(), held.lease.clone());
            let handle = self.gateway.start_stored(StoredJournal {
                journal: wal.clone(),
                history: history_options(&held.name),
                history_disk: Arc::clone(&held.history_disk),
                has_lease: Condition::new(move || leases.0.is_valid()),
                is_writable: Condition::new(move || leases.1.is_available()),
                is_adopted: !held.is_own,
                registry: &Registry::new(),
                tasks: &tasks,
            });
            let (handle, name) = (handle.unwrap(), held.name.clone());
            if held.is_own {
                let (own, stop) = (handle.clone(), tasks.token());
                tasks.spawn("offer", async move {
                    let offering = own.wait_for_specs().map(|()| own.accept_events());
                    stop.run_until_cancelled(offering).await;
                });
            }
            let open = Arc::clone(&self.open);
            open.lock()
                .insert(name.clone(), (Arc::clone(&wal), handle.clone()));
            Ok(Arc::new(OpenedJournal {
                name,
                wal,
                handle,
                tasks,
                open,
                closed: Arc::clone(&self.closed),
            }) as Arc<dyn RunningJournal>)
        }
        .boxed()
    }

    fn local_bytes(&self) -> u64 {
        0
    }
}

impl RunningJournal for OpenedJournal {
    fn usage(&self) -> Usage {
        let stats = self.wal.stats();
        Usage {
            waiting: stats.backlog,
            bytes: stats.live_bytes,
        }
    }

    fn compact(&self) -> BoxFuture<'_, ()> {
        self.wal.compact().boxed()
    }

    fn take_checkpoint_request(&self) -> bool {
        false
    }

    fn purge_mark(&self) -> u32 {
        0
    }

    fn note_cleanup(&self, _: u32, _: bool) {}

    fn failed(&self) -> BoxFuture<'_, String> {
        self.tasks.wait_for_panic().map(str::to_owned).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        async {
            self.handle.stop(CLOSE_GRACE).await;
            let history = self.handle.history().unwrap();
            tokio::time::timeout(CLOSE_GRACE, history.flush())
                .await
                .ok();
            self.wal.close().await;
            self.open.lock().remove(&self.name);
            self.closed.lock().push(Arc::downgrade(&self.wal));
        }
        .boxed()
    }
}
