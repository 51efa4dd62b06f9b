//! Starts gateways that offer their journals over gRPC, and cores that connect to them, with certificates for both.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use base::{
    Bucket, Epoch, Holder, IngestorUid, LogId, RecordId, SpecDigest, tasks::Tasks,
    testing::disk::SimDisk,
};
use futures::{FutureExt as _, future::BoxFuture};
use journal::{
    Claim, Journal, SpecText, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::ChangeSet,
    port::Intake,
    testing::storage::clock,
    wal::{Options, Wal},
};
use peer::{Bounds, Credentials, ExpectedPeer, Role};
use prometheus::Registry;
use proto::journal::journal_client::JournalClient;
use remote::{
    client::{self, Remote},
    limit::{SourceLimit, Unlimited},
    server::{Served, journals::Journals},
    view::{MapView, NoMap},
};
use reports::{
    Deliveries, IngestorStates, Local, News, NewsCursor, Queues, Source,
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
    testing::FakeFacts,
};
use tokio::{net::TcpListener, sync::watch};
use tonic::transport::Channel;

use crate::common::{
    PATIENCE, counter,
    journal::{accepted, event, observed},
    soon,
    tls::PeerCa,
};

// === the fleet ===

/// The certificate authority of a test's gateways and cores.
#[derive(Debug)]
pub(super) struct Fleet(PeerCa);

/// Differences between a test's gateway and a usual one.
pub(super) struct Setup {
    pub(super) address: SocketAddr,
    pub(super) map: Arc<dyn MapView>,
    /// Rate limit for events from watches inside the cluster.
    pub(super) limit: Arc<dyn SourceLimit>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            address: testbed::ports::reserve_address().unwrap(),
            map: Arc::new(NoMap::default()),
            limit: Arc::new(Unlimited),
        }
    }
}

#[derive(Debug)]
pub(super) struct Gateway {
    address: SocketAddr,
    registry: Registry,
    tasks: Tasks,
}

#[derive(Debug)]
pub(super) struct Core {
    credentials: Arc<Credentials>,
    pub(super) tasks: Tasks,
}

impl Fleet {
    pub(super) fn new() -> Self {
        Self(PeerCa::new())
    }

    pub(super) async fn gateway(&self, source: Arc<dyn Source>) -> Gateway {
        self.gateway_with(source, Setup::default()).await
    }

    /// Starts a gateway that offers a journal at the address of one that was stopped.
    pub(super) async fn restart(&self, address: SocketAddr, journal: &Arc<dyn Journal>) -> Gateway {
        let setup = Setup {
            address,
            ..Setup::default()
        };
        self.gateway_with(local(journal), setup).await
    }

    pub(super) async fn gateway_with(&self, source: Arc<dyn Source>, setup: Setup) -> Gateway {
        let (registry, tasks) = (Registry::new(), Tasks::new());
        let files = self.0.issue("f", Role::Gateway, Some("gw-0"));
        let credentials = Credentials::load(files, &registry).await.unwrap();
        // The previous gateway may not have closed the address yet.
        let listener = loop {
            match TcpListener::bind(setup.address).await {
                Ok(listener) => break listener,
                Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        };
        let address = listener.local_addr().unwrap();
        let log = source.log();
        let served = Served::new(setup.limit, source, setup.map, &registry, &tasks).unwrap();
        let routes = Journals::new(served, log, Arc::new(|| false), &tasks).routes();
        let (cores, bounds) = (ExpectedPeer::role(Role::Core), Bounds::default());
        peer::serve(listener, credentials, cores, routes, &tasks, bounds);
        Gateway {
            address,
            registry,
            tasks,
        }
    }

    /// Connects a core, whose certificate names `pod` or is valid for all Pods, to a gateway.
    pub(super) async fn connect(&self, pod: Option<&str>, gateway: &Gateway) -> Arc<Remote> {
        self.core(pod).await.connect(gateway.address).await
    }

    pub(super) async fn core(&self, pod: Option<&str>) -> Core {
        Core {
            credentials: self.0.core("f", pod).await,
            tasks: Tasks::new(),
        }
    }
}

impl Gateway {
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the gateway, and waits until it has closed its connections.
    pub(super) async fn stop(self) {
        self.tasks.stop(PATIENCE).await.unwrap();
    }

    /// Returns the number of messages that the gateway has refused for this reason.
    pub(super) fn refused(&self, why: &str) -> u64 {
        counter(&self.registry, "journal_refused_total", why)
    }

    /// Returns the number of subscriptions that cores have now.
    pub(super) fn subscriptions(&self) -> u64 {
        counter(&self.registry, "journal_subscriptions", "")
    }
}

impl Core {
    pub(super) fn channel(&self, address: SocketAddr) -> Channel {
        let gateway = ExpectedPeer::role(Role::Gateway);
        peer::connect(&address.to_string(), &self.credentials, &gateway)
    }

    /// Returns a plain gRPC client for a gateway's journal, for messages that a real core would never send.
    pub(super) fn raw_client(&self, address: SocketAddr) -> JournalClient<Channel> {
        JournalClient::new(self.channel(address))
    }

    pub(super) async fn connect(&self, address: SocketAddr) -> Arc<Remote> {
        let connecting = client::connect(self.channel(address), &self.tasks);
        soon("the gateway is reached", connecting).await.unwrap()
    }
}

// === logs ===

/// A journal without facts that a test can remove and restore, as when a gateway restarts.
#[derive(Debug, Default)]
pub(super) struct RestartableSource {
    current: Mutex<Option<Arc<dyn Source>>>,
    last_log: Mutex<Option<LogId>>,
    changes: watch::Sender<u64>,
}

impl RestartableSource {
    pub(super) fn set(&self, source: Option<Arc<dyn Source>>) {
        if let Some(source) = &source {
            *self.last_log.lock().unwrap() = Some(source.log());
        }
        *self.current.lock().unwrap() = source;
    }

    fn current(&self) -> Option<Arc<dyn Source>> {
        self.current.lock().unwrap().clone()
    }
}

impl Queues for RestartableSource {
    fn log(&self) -> LogId {
        self.last_log.lock().unwrap().unwrap()
    }

    fn open(
        &self,
        holder: Holder,
    ) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>> {
        // Open it at once, so that the returned future doesn't keep the journal alive.
        let opened = self
            .current()
            .map(|source| source.open(holder).now_or_never().unwrap());
        async move { opened.unwrap_or(Err(SubscriptionError::Closing)) }.boxed()
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>> {
        let epoch = self
            .current()
            .map(|source| source.highest_epoch().now_or_never().unwrap());
        async move { epoch.unwrap_or(Err(SubscriptionError::Closing)) }.boxed()
    }

    fn is_local(&self) -> bool {
        false
    }
}

impl IngestorStates for RestartableSource {
    fn gateway(&self) -> Option<Arc<str>> {
        None
    }

    fn is_connected(&self) -> bool {
        true
    }

    fn tallies(&self) -> Vec<(IngestorUid, Tally)> {
        let tallies = self.current().map(|source| source.tallies());
        tallies.unwrap_or_default()
    }

    fn tally(&self, ingestor: &IngestorUid) -> Tally {
        let tally = self.current().map(|source| source.tally(ingestor));
        tally.unwrap_or_default()
    }

    fn facts(&self, _: &IngestorUid) -> Option<IngestorState> {
        None
    }

    fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)> {
        Vec::new()
    }

    fn news(&self, heard: NewsCursor) -> News {
        News {
            heard,
            tallies: ChangeSet::All,
            facts: ChangeSet::All,
        }
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn spec_in_force(&self, _: &IngestorUid) -> BoxFuture<'_, Option<SpecText>> {
        unreachable!("no case asks for it")
    }
}

impl Intake for RestartableSource {
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        let current = self.current();
        async move { current.ok_or(BatchError::Closing)?.append_all(batch).await }.boxed()
    }
}

impl Deliveries for RestartableSource {
    fn send(&self, _: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        unreachable!("no case asks for it")
    }

    fn pace(&self, _: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        unreachable!("no case asks for it")
    }
}

/// Opens a journal on a simulated disk in memory. The seed also gives the journal's id.
pub(super) fn journal(seed: u64) -> Arc<dyn Journal> {
    let disk = Arc::new(SimDisk::new(seed));
    Wal::open_on(disk, Options::default(), Arc::new(clock()), seed).unwrap()
}

pub(super) fn local(journal: &Arc<dyn Journal>) -> Arc<dyn Source> {
    let facts = Arc::new(FakeFacts::default());
    Arc::new(Local::new(Arc::clone(journal), facts))
}

// === what flows ===

/// Returns the UID of one of four Ingestors, which all belong to different buckets.
pub(super) fn uid(n: usize) -> IngestorUid {
    let uids = [
        "5f0c7b1e-6a0f-4d55",
        "b2a94c31-0d7e-4f2b",
        "0c1d9c77-2f64-4a0e",
        "e77a0b52-91c3-4b16",
    ];
    IngestorUid(uids[n].into())
}

pub(super) fn claim(n: usize, epoch: u64) -> Claim {
    Claim {
        bucket: Bucket::of(&uid(n)),
        epoch: Some(Epoch(epoch)),
    }
}

pub(super) async fn append(journal: &Arc<dyn Journal>, n: usize, body: Vec<u8>) -> RecordId {
    journal.put_spec(&uid(n), "{}".into()).await.unwrap();
    let event = event(&uid(n), SpecDigest::of("{}"), body);
    accepted(journal.append(&event.into(), None).await)
}

/// Opens a subscription as `core-0#1`, and claims the buckets of these Ingestors at these epochs.
pub(super) async fn subscribe(source: &Remote, claims: &[(usize, u64)]) -> Arc<dyn Subscription> {
    let subscription = source.open(Holder("core-0#1".into())).await.unwrap();
    let claims = claims.iter().map(|(n, epoch)| claim(*n, *epoch)).collect();
    assert_eq!(subscription.claim(claims).await, Ok(Vec::new()));
    subscription
}

/// Stores that an event of the Ingestor `n` became an Observation.
pub(super) async fn commit(core: &Arc<dyn Subscription>, n: usize, record: RecordId) -> Committed {
    core.commit(&uid(n), vec![observed(record)]).await
}

type Committed = Result<(), SubscriptionError>;

pub(super) fn is_unreachable<T>(result: &Result<T, SubscriptionError>) -> bool {
    matches!(result, Err(SubscriptionError::Unreachable(_)))
}
