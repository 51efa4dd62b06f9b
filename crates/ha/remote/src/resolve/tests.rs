//! Tests a core that follows the journals of gateways with a store, on loopback and without TLS.

use std::{
    net::Ipv4Addr,
    sync::atomic::{AtomicBool, AtomicU8, Ordering},
};

use tokio::net::TcpListener;
use tonic::{
    Request,
    service::{InterceptorLayer, Routes},
    transport::{Endpoint, Server, server::TcpIncoming},
};

use super::*;
use crate::{
    client,
    limit::Unlimited,
    server::{
        Served,
        journals::{Check, Journals, Listing, StoredJournal},
    },
    view::NoMap,
};
use base::{
    Epoch, Holder, IngestorUid, Millis,
    testing::{clock::ManualClock, disk::SimDisk},
};
use journal::{
    batch::{Batch, BatchError},
    port::Intake as _,
    wal::{Options, Wal},
};
use peer::PeerIdentity;
use reports::{Deliveries as _, Local, pace::PaceRequest, testing::FakeFacts};

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Loopback;

impl Network for Loopback {
    fn look_up<'a>(&'a self, entry: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        async move { Ok(vec![entry.parse().unwrap()]) }.boxed()
    }

    fn channel(&self, address: SocketAddr) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        endpoint.unwrap().connect_lazy()
    }
}

#[derive(Clone)]
struct Switch(Arc<AtomicBool>);

impl Switch {
    fn new(is_on: bool) -> Self {
        Self(Arc::new(is_on.into()))
    }

    fn set(&self, is_on: bool) {
        self.0.store(is_on, Ordering::Relaxed);
    }

    fn check(&self) -> Check {
        let switch = self.clone();
        Arc::new(move || switch.0.load(Ordering::Relaxed))
    }
}

/// Returns a journal whose id follows from `seed`.
fn served(seed: u64, name: &str, tasks: &Tasks) -> (Served, LogId) {
    let (disk, clock) = (SimDisk::new(seed), ManualClock::at(Millis(0)));
    let wal = Wal::open_on(Arc::new(disk), Options::default(), Arc::new(clock), seed).unwrap();
    let source = Local::new(wal, Arc::<FakeFacts>::default()).of_gateway(name.into());
    let (log, map, registry) = (source.log(), Arc::<NoMap>::default(), Default::default());
    let served = Served::new(Arc::new(Unlimited), Arc::new(source), map, &registry, tasks);
    (served.unwrap(), log)
}

/// Each server has an IP address of its own. Otherwise another test's could get the port of one that has stopped, and
/// answer the core that still calls it.
async fn serve(routes: Routes, tasks: &Tasks) -> SocketAddr {
    static NEXT_HOST: AtomicU8 = AtomicU8::new(1);
    let ip = Ipv4Addr::new(127, 0, 7, NEXT_HOST.fetch_add(1, Ordering::Relaxed));
    let listener = TcpListener::bind((ip, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let as_core = InterceptorLayer::new(|mut request: Request<()>| {
        let core = PeerIdentity::new("fleet", Role::Core, None).unwrap();
        request.extensions_mut().insert(core);
        Ok(request)
    });
    let server = Server::builder().layer(as_core).add_routes(routes);
    let stop = tasks.token().cancelled_owned();
    let serving = server.serve_with_incoming_shutdown(TcpIncoming::from(listener), stop);
    tasks.spawn("server", async { serving.await.unwrap() });
    address
}

/// A gateway with a store, whose local journal is idle at first.
struct WithStore {
    address: SocketAddr,
    journals: Journals,
    is_local_accepting: Switch,
    tasks: Tasks,
}

impl WithStore {
    async fn start(seed: u64) -> Self {
        let (tasks, is_local_accepting) = (Tasks::new(), Switch::new(false));
        let (local, log) = served(seed, "gw-local", &tasks);
        let is_accepting = is_local_accepting.check();
        let journals = Journals::new(local, log, Arc::new(move || !is_accepting()), &tasks)
            .with_store(is_local_accepting.check());
        Self {
            address: serve(journals.routes(), &tasks).await,
            journals,
            is_local_accepting,
            tasks,
        }
    }

    /// Serves the stored journal `gw-0`, which has the same id at every gateway.
    fn hold(&self, epoch: u64, has_lease: &Switch, is_accepting: &Switch) -> Listing {
        let (served, log) = served(100, "gw-0", &self.tasks);
        let (has_lease, is_accepting) = (has_lease.check(), is_accepting.check());
        let name = "gw-0".to_owned();
        let journal = StoredJournal::new(name, log, epoch, served, has_lease, is_accepting);
        self.journals.add(journal)
    }
}

struct Core(mpsc::Receiver<JournalChange>);

impl Core {
    fn follow(addresses: &[SocketAddr]) -> Self {
        let entries = addresses.iter().map(SocketAddr::to_string).collect();
        Self(follow(
            entries,
            Arc::new(Loopback),
            Arc::default(),
            &Tasks::new(),
        ))
    }

    async fn next(&mut self) -> JournalChange {
        let change = tokio::time::timeout(PATIENCE, self.0.recv()).await;
        change.unwrap().unwrap()
    }

    async fn attached(&mut self) -> Arc<Remote> {
        self.next().await.client.expect("a journal is attached")
    }

    async fn detached(&mut self) -> LogId {
        let change = self.next().await;
        assert!(change.client.is_none(), "{change:?}");
        change.log
    }
}

async fn until(holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.unwrap();
}

fn holder() -> Holder {
    Holder("core-0#1".into())
}

async fn refuses_appends(client: &Remote) -> bool {
    let batch = Batch {
        ingestor: IngestorUid("i".into()),
        holder: holder(),
        epoch: Epoch(1),
        accepted_at: Millis(0),
        events: Vec::new(),
    };
    client.append_all(batch).await == Err(BatchError::Closing)
}

#[tokio::test]
async fn each_journal_of_a_gateway_is_read_and_only_the_accepting_one_takes_appends() {
    let gateway = WithStore::start(1).await;
    let mut core = Core::follow(&[gateway.address]);
    let local = core.attached().await;
    let is_accepting = Switch::new(true);
    let _listing = gateway.hold(1, &Switch::new(true), &is_accepting);
    let stored = core.attached().await;
    assert!(local.is_idle() && !local.is_stored() && stored.is_stored());
    assert_eq!(local.gateway().as_deref(), Some("gw-local"));
    assert_eq!(stored.gateway().as_deref(), Some("gw-0"));
    assert_eq!(stored.open(holder()).await.unwrap().log(), stored.log());
    assert!(refuses_appends(&local).await && !refuses_appends(&stored).await);

    is_accepting.set(false);
    gateway.is_local_accepting.set(true);
    assert!(!refuses_appends(&local).await && refuses_appends(&stored).await);
    until(|| stored.is_accepting() == Some(false) && local.is_accepting() == Some(true)).await;
    assert!(!local.is_idle());
}

#[tokio::test]
async fn a_stored_journal_is_followed_to_the_gateway_with_its_highest_epoch() {
    let (one, two) = (WithStore::start(1).await, WithStore::start(2).await);
    let mut core = Core::follow(&[one.address, two.address]);
    let _locals = (core.attached().await, core.attached().await);
    let on = Switch::new(true);
    let replaced = one.hold(1, &on, &on);
    let log = core.attached().await.log();
    let adopted = two.hold(2, &on, &Switch::new(false));
    assert_eq!(core.detached().await, log);
    let moved = core.attached().await;
    assert_eq!((moved.log(), moved.epoch()), (log, 2));

    let _returned = one.hold(3, &on, &on);
    drop(replaced);
    assert_eq!(core.detached().await, log);
    assert_eq!(core.attached().await.epoch(), 3);
    drop(adopted);
    until(|| moved.is_withdrawn()).await;
}

#[tokio::test]
async fn a_stored_journal_without_its_lease_is_unlisted_and_answers_nothing() {
    let gateway = WithStore::start(1).await;
    let mut core = Core::follow(&[gateway.address]);
    let _local = core.attached().await;
    let has_lease = Switch::new(true);
    let _listing = gateway.hold(1, &has_lease, &Switch::new(true));
    let stored = core.attached().await;
    let pace = || {
        let (holder, asks) = (holder(), Vec::new());
        stored.pace(PaceRequest { holder, asks })
    };
    let arrives = async || {
        pace()
            .await
            .unwrap_err()
            .to_string()
            .contains("the journal has none")
    };
    assert!(arrives().await);
    has_lease.set(false);
    assert!(!arrives().await);
    assert_eq!(core.detached().await, stored.log());
    assert!(stored.is_withdrawn());
    has_lease.set(true);
    assert_eq!(core.attached().await.log(), stored.log());
}

#[tokio::test]
async fn a_silent_gateway_loses_its_journals_only_if_it_has_a_store() {
    let plain_tasks = Tasks::new();
    let (only, log) = served(2, "plain", &plain_tasks);
    let plain = Journals::new(only, log, Arc::new(|| false), &plain_tasks);
    let plain = serve(plain.routes(), &plain_tasks).await;
    let gateway = WithStore::start(1).await;
    let on = Switch::new(true);
    let _listing = gateway.hold(1, &on, &on);
    let mut core = Core::follow(&[plain, gateway.address]);
    let mut clients = BTreeMap::new();
    for _ in 0..3 {
        let client = core.attached().await;
        clients.insert(client.log(), client);
    }
    plain_tasks.token().cancel();
    let only = clients.remove(&log).unwrap();
    assert_eq!(only.is_accepting(), None);
    until(|| !only.is_connected()).await;
    gateway.tasks.token().cancel();
    for _ in 0..2 {
        let client = clients.remove(&core.detached().await).unwrap();
        assert_eq!(client.is_idle(), !client.is_stored());
        assert!(!client.is_withdrawn(), "it may still run");
    }
}

#[tokio::test]
async fn a_call_that_names_no_journal_gets_the_local_one() {
    let tasks = Tasks::new();
    let gateway = WithStore::start(1).await;
    let on = Switch::new(true);
    let _listing = gateway.hold(1, &on, &on);
    let client = client::connect(Loopback.channel(gateway.address), &tasks).await;
    assert_eq!(client.unwrap().gateway().as_deref(), Some("gw-local"));
}

#[tokio::test]
async fn core_learns_whose_journal_was_adopted_for_silence_and_who_falls_silent() {
    let (gateway, is_recent, yes) = (
        WithStore::start(1).await,
        Switch::new(true),
        Switch::new(true),
    );
    let (contacts, tasks) = (Arc::<Contacts>::default(), Tasks::new());
    let entries = vec![gateway.address.to_string()];
    let _changes = follow(entries, Arc::new(Loopback), Arc::clone(&contacts), &tasks);
    let (served, log) = served(100, "gw-0", &gateway.tasks);
    let journal = StoredJournal::new("gw-0".into(), log, 2, served, yes.check(), yes.check());
    let journal = journal.with_silent_holder("gw-3".into(), is_recent.check());
    let _listing = gateway.journals.add(journal);
    until(|| contacts.reachability().reported_silent == ["gw-3".to_owned()].into()).await;

    is_recent.set(false);
    let address = gateway.address.ip();
    let only_heard = crate::contacts::Reachability {
        heard: [address].into(),
        ..Default::default()
    };
    until(|| contacts.reachability() == only_heard).await;

    gateway.tasks.token().cancel();
    until(|| contacts.reachability().silent.contains(&address)).await;
}

#[tokio::test]
async fn a_journal_gives_no_marks_to_a_core_that_expects_another_at_its_address() {
    let tasks = Tasks::new();
    let (only, log) = served(2, "plain", &tasks);
    let journals = Journals::new(only, log, Arc::new(|| false), &tasks);
    let channel = Loopback.channel(serve(journals.routes(), &tasks).await);
    for (expected, refusal) in [(log.0, "the journal has none"), (!log.0, "another journal")] {
        let mut request = Request::new(crate::pb::PaceRequest {
            holder: holder().0.to_string(),
            asks: Vec::new(),
        });
        request
            .metadata_mut()
            .insert(crate::LOG_METADATA, expected.into());
        let mut client = crate::pb::journal_client::JournalClient::new(channel.clone());
        let status = client.pace(request).await.unwrap_err();
        assert!(status.message().contains(refusal), "{status}");
    }
}
