//! Tests which of its two journals a gateway with a store puts an event into. The store is a disk that can hang.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use base::{IngestorUid, condition::Condition, testing::disk::SimDisk, time::SystemClock};
use config::StoreMode;
use gateway::{
    Gateway, Handle, PreparedGateway, Surroundings,
    journals::{JournalChoice, StoredJournal},
};
use journal::{
    port::Endpoints as _,
    wal::{self, Wal},
};
use ops::ready::Readiness;
use serde_json::json;
use tempfile::TempDir;

use super::{
    stalling_disk::StallingDisk,
    world::{BODY, World, github_with, loopback, until_facts},
};
use crate::common::until;

struct TwoJournals {
    world: World,
    gateway: Handle,
    choice: Arc<JournalChoice>,
    uid: IngestorUid,
    local: Arc<Wal>,
    stored: Arc<Wal>,
    store_disk: StallingDisk,
    is_available: Arc<AtomicBool>,
    _history_dir: TempDir,
}

impl TwoJournals {
    /// Starts a gateway whose stored journal is available, beside `world`'s, which has made the Ingestor `uid`.
    async fn start(mode: StoreMode, (world, uid): (World, IngestorUid)) -> Self {
        let open = |disk, seed| {
            Wal::open_on(disk, wal::Options::default(), Arc::new(SystemClock), seed).unwrap()
        };
        let store_disk = StallingDisk::default();
        let local = open(Arc::new(SimDisk::new(2)), 2);
        let stored = open(store_disk.disk(), 3);
        let registries = [prometheus::Registry::new(), prometheus::Registry::new()];
        let readiness = Readiness::new();
        let surroundings = Surroundings {
            client: world.client.clone(),
            journal: local.clone(),
            clock: world.clock.clone(),
            registry: &registries[0],
            readiness: &readiness,
            tasks: &world.tasks,
        };
        let choice = Arc::new(JournalChoice::new(mode));
        let prepared = PreparedGateway::of(loopback()).await.unwrap();
        let serving = Gateway::serve(prepared.choosing(Arc::clone(&choice)), surroundings);
        let gateway = serving.await.unwrap();
        let history_dir = tempfile::tempdir().unwrap();
        let is_available = Arc::new(AtomicBool::new(true));
        let flag = Arc::clone(&is_available);
        let journal = gateway.start_stored(StoredJournal {
            journal: stored.clone(),
            history: history::Options {
                dir: history_dir.path().to_owned(),
                max_bytes: 0,
                gateway_name: "gateway-0".to_owned(),
                ..history::Options::default()
            },
            history_disk: Arc::new(SimDisk::new(4)),
            has_lease: Condition::default(),
            is_writable: Condition::new(move || flag.load(Relaxed)),
            is_held: Condition::default(),
            is_adopted: false,
            registry: &registries[1],
            tasks: &world.tasks,
        });
        let journal = journal.unwrap();
        until_facts(&gateway, &uid, |facts| facts.serving).await;
        journal.wait_for_specs().await;
        journal.accept_events();
        Self {
            world,
            gateway,
            choice,
            uid,
            local,
            stored,
            store_disk,
            is_available,
            _history_dir: history_dir,
        }
    }

    async fn in_mode(mode: StoreMode) -> Self {
        Self::start(mode, World::with_github(loopback()).await).await
    }

    async fn send(&self, id: &str) -> u16 {
        let sending = self.world.deliver_to(self.gateway.address(), id, BODY);
        sending.await.status
    }

    /// Sends an event whose commit the store holds up, and which is overdue once the stored journal has begun it.
    async fn send_into_stall(&self, id: &str) -> u16 {
        let stall = async {
            until("the commit has begun", || self.store_disk.is_holding_up()).await;
            self.is_available.store(false, Relaxed);
        };
        tokio::join!(self.send(id), stall).0
    }

    /// Returns the number of events in the local journal and in the stored one.
    fn counts(&self) -> [u64; 2] {
        [&self.local, &self.stored].map(|journal| journal.tally(&self.uid).requests)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_mode_has_its_journal_with_and_without_the_store() {
    for (mode, with_store, status_in_outage, after_outage) in [
        (StoreMode::Prefer, [0, 1], 202, [1, 1]),
        (StoreMode::Require, [0, 1], 503, [0, 1]),
        (StoreMode::Drain, [1, 0], 202, [2, 0]),
    ] {
        let journals = TwoJournals::in_mode(mode).await;
        assert_eq!(journals.send("first").await, 202);
        assert_eq!(journals.counts(), with_store, "{mode:?}");
        journals.is_available.store(false, Relaxed);
        assert_eq!(journals.send("second").await, status_in_outage);
        assert_eq!(journals.counts(), after_outage, "{mode:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_the_store_holds_up_goes_to_the_local_journal() {
    let journals = TwoJournals::in_mode(StoreMode::Prefer).await;
    let stalled = journals.store_disk.stall();
    assert_eq!(journals.send_into_stall("late").await, 202);
    assert_eq!(journals.local.tally(&journals.uid).requests, 1);
    drop(stalled);
    until("the store has it too", || journals.counts() == [1, 1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_require_a_request_that_the_store_holds_up_is_refused() {
    let journals = TwoJournals::in_mode(StoreMode::Require).await;
    let _stalled = journals.store_disk.stall();
    assert_eq!(journals.send_into_stall("late").await, 503);
    assert_eq!(journals.local.tally(&journals.uid).requests, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn both_journals_draw_from_one_rate_limit() {
    let (world, _clock) = World::frozen(loopback()).await;
    let limit = json!({ "requestsPerSecond": 1, "burst": 1 });
    let uid = world.serve("github", github_with("rateLimit", limit)).await;
    let journals = TwoJournals::start(StoreMode::Prefer, (world, uid)).await;
    assert_eq!(journals.send("first").await, 202);
    journals.is_available.store(false, Relaxed);
    assert_eq!(journals.send("second").await, 429);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_waits_for_a_journal_that_is_handed_back() {
    let journals = TwoJournals::in_mode(StoreMode::Prefer).await;
    journals.is_available.store(false, Relaxed);
    // The journal is back as soon as the request has found it away.
    let is_available = Arc::clone(&journals.is_available);
    let is_returning = move || !is_available.swap(true, Relaxed);
    journals.choice.wait_while(Condition::new(is_returning));
    assert_eq!(journals.send("first").await, 202);
    assert_eq!(journals.counts(), [0, 1]);
}
