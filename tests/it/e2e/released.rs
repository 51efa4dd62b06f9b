//! Tests that this release opens the data of earlier releases without a loss.
//!
//! `tests/data/released/format-1.tar.gz` is what format 1 of the journal and of the embedded API's store
//! looked like after a day of use: events that became Observations, and events that still wait.
//! `b26f93dd.tar.xz` also has format 1 of the history, with 30 events that wait for a Destination.
//! `033c0f6d.tar.xz` adds format 1 of their attempts. `033c0f6d-store.tar.xz` has a bucket in format 1 and its key.
//! The two archives of `c22b3db2` have the same events, as 0.4.0 has stored them. So have those of `b0cc6d17`, which is
//! 0.5.0, and of `71edd4ec`, which is 0.6.0. Their buckets are in format 2.

use std::{
    collections::{BTreeMap, HashMap},
    path::Path,
    process::Command,
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use history::{History, Placement, Removal};
use kube::{Api, ResourceExt as _};
use serde_json::json;
use store::{
    HeldJournal, Keeper, RunningJournal,
    testing::{MemoryStore, Network, Transfer},
};
use tokio::sync::{mpsc, watch};
use zen_fabric::{
    api::{Ingestor, Observation, annotations::INGESTOR_UID},
    journal::{
        IngestorUid, Journal, Letter, Millis,
        facts::{FactSource, HistoryState, IngestorState},
        wal::{Options, Wal},
    },
    ops::{
        admin::history::{Delivery, Outcome, SearchRequest},
        tasks::Tasks,
        time::SystemClock,
    },
    testing::clock::ManualClock,
};

use super::dev::Dev;
use crate::common::{api::ApiExt as _, eventually, root, stdout_of};

/// Unpacks the archived data of an earlier release into the layout of a data directory.
fn unpack(archive: &str, into: &Path) {
    let archive = root().join("tests/data/released").join(archive);
    std::fs::create_dir_all(into).unwrap();
    let mut tar = Command::new("tar");
    stdout_of(tar.arg("-xf").arg(archive).arg("-C").arg(into));
}

/// Returns the number of Observations for each Ingestor, with the number of accepted events in the Ingestor's status.
async fn stored(dev: &Dev) -> BTreeMap<String, (usize, Option<i64>)> {
    let client = dev.client().await;
    let observations: Vec<Observation> = Api::all(client.clone()).items().await;
    let ingestors: Vec<Ingestor> = Api::all(client).items().await;
    let counts = |ingestor: &Ingestor| {
        let (name, uid) = (ingestor.name_any(), ingestor.uid());
        let is_own = |item: &&Observation| item.annotations().get(INGESTOR_UID) == uid.as_ref();
        let count = observations.iter().filter(is_own).count();
        let counters = ingestor.status.clone().and_then(|status| status.counters);
        (name, (count, counters.map(|counters| counters.accepted)))
    };
    ingestors.iter().map(counts).collect()
}

#[tokio::test]
async fn data_of_format_1_opens_whole() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    unpack("format-1.tar.gz", &data);
    let dev = Dev::start(&data).await;
    // Observations, and accepted events: of `counting` all became one, of `dead` none could be mapped,
    // and `waiting` is paused.
    let mut expected: BTreeMap<String, (usize, Option<i64>)> = [
        ("counting", (1, 20)),
        ("dead", (0, 3)),
        ("done", (20, 20)),
        ("gh", (0, 0)),
        ("github", (0, 0)),
        ("waiting", (0, 50)),
    ]
    .map(|(name, (observed, accepted))| (name.to_owned(), (observed, Some(accepted))))
    .into();
    eventually("all is there", async || stored(&dev).await == expected).await;

    let ingestors: Api<Ingestor> = Api::namespaced(dev.client().await, "holdout");
    let go_on = json!({ "spec": { "output": { "observation": { "maxPerMinute": null } } } });
    ingestors.merge_patch("waiting", go_on).await;
    expected.insert("waiting".to_owned(), (50, Some(50)));
    eventually("it is processed", async || stored(&dev).await == expected).await;
}

/// A gateway in which every Ingestor has `keepFor: 720h`.
#[derive(Debug)]
struct AllKept;

impl FactSource for AllKept {
    fn facts(&self, _: &IngestorUid) -> Option<IngestorState> {
        Some(IngestorState {
            keep_for: Some(Duration::from_hours(720)),
            ..IngestorState::default()
        })
    }

    fn all(&self) -> Vec<(IngestorUid, IngestorState)> {
        Vec::new()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
}

impl history::IngestorTable for AllKept {
    fn set_history_states(&self, _: HashMap<IngestorUid, HistoryState>) {}
}

fn open_history(
    journal: Arc<Wal>,
    data: &Path,
    placement: Placement,
    clock: Arc<ManualClock>,
) -> Arc<History> {
    let options = history::Options {
        dir: data.join("history"),
        max_bytes: 1 << 28,
        gateway_name: "gateway".to_owned(),
    };
    let gateway = history::Surroundings {
        queues: journal.forward_queues().unwrap(),
        journal,
        ingestors: Arc::new(AllKept),
        clock,
    };
    let (tasks, registry) = (Tasks::new(), Default::default());
    History::start_at(
        placement,
        options,
        Removal::AtOnce,
        gateway,
        &tasks,
        &registry,
    )
    .unwrap()
}

/// It runs without `dev`, whose clock would let the events expire a month after the release.
#[tokio::test]
async fn a_history_without_attempts_opens_whole_and_no_outcome_is_guessed() {
    let dir = tempfile::tempdir().unwrap();
    unpack("b26f93dd.tar.xz", dir.path());
    let clock = Arc::new(ManualClock::at(Millis(1_798_400_000_000)));
    let journal = Wal::open(
        &dir.path().join("journal"),
        Options::default(),
        clock.clone(),
    )
    .unwrap();
    let queues = journal.forward_queues().unwrap();
    let history = open_history(journal, dir.path(), Placement::default(), clock);
    let mut request = SearchRequest::default();
    request.selection.ingestor = "holdout/forwarded".to_owned();
    let outcomes = async || {
        let answer = history.answer_search(None, None, &request).await.unwrap();
        assert_eq!(answer.progress.damage, [""; 0]);
        answer
            .events
            .iter()
            .rev()
            .map(|it| it.deliveries[0].outcome)
            .collect::<Vec<_>>()
    };
    assert_eq!(outcomes().await, [Outcome::Waiting; 30]);

    // These end as that release would have ended them: without an attempt on record.
    let mut ids = queues.tallies().into_iter().map(|(id, _)| id);
    let queue = ids.find(|id| id.0.ends_with("/service")).unwrap();
    let oldest = || queues.oldest_after(&queue, None).unwrap().position;
    queues.mark_sent(&queue, &[oldest()]).await.unwrap();
    assert_eq!(outcomes().await[..2], [Outcome::Sent, Outcome::Waiting]);
    let letter = Letter {
        index: 0,
        reason: "ReceiverFailed".into(),
        message: String::new(),
    };
    assert!(queues.give_up(&queue, oldest(), letter).await.unwrap());
    assert_eq!(
        outcomes().await[..3],
        [Outcome::Unknown, Outcome::Failed, Outcome::Waiting]
    );
}

/// An hour after each release has written its archives.
const AFTER_033C0F6D: Millis = Millis(1_798_614_000_000);
const AFTER_C22B3DB2: Millis = Millis(1_798_744_800_000);
const AFTER_B0CC6D17: Millis = Millis(1_798_895_800_000);
const AFTER_71EDD4EC: Millis = Millis(1_799_057_480_000);

/// Returns the deliveries of all events that a history has of an Ingestor.
async fn deliveries(history: &History, ingestor: &str) -> Vec<Delivery> {
    let mut request = SearchRequest::default();
    request.selection.ingestor = ingestor.to_owned();
    let answer = history.answer_search(None, None, &request).await.unwrap();
    assert_eq!(
        (answer.progress.damage, answer.progress.next),
        (Vec::new(), None)
    );
    answer
        .events
        .into_iter()
        .flat_map(|it| it.deliveries)
        .collect()
}

#[tokio::test]
async fn a_history_with_attempts_opens_whole() {
    open_history_with_attempts("033c0f6d.tar.xz", AFTER_033C0F6D).await;
    open_history_with_attempts("c22b3db2.tar.xz", AFTER_C22B3DB2).await;
    open_history_with_attempts("b0cc6d17.tar.xz", AFTER_B0CC6D17).await;
    open_history_with_attempts("71edd4ec.tar.xz", AFTER_71EDD4EC).await;
}

async fn open_history_with_attempts(archive: &str, now: Millis) {
    let dir = tempfile::tempdir().unwrap();
    let clock = Arc::new(ManualClock::at(now));
    unpack(archive, dir.path());
    let journal = Wal::open(
        &dir.path().join("journal"),
        Options::default(),
        clock.clone(),
    )
    .unwrap();
    assert_eq!(
        (journal.stats().backlog, journal.stats().letters),
        (50 + 30, 3)
    );
    let history = open_history(journal, dir.path(), Placement::default(), clock);
    let deliveries = deliveries(&history, "holdout/forwarded").await;
    assert_eq!(
        Vec::from_iter(deliveries.iter().map(|it| it.outcome)),
        [Outcome::Waiting; 30]
    );
    assert!(deliveries.iter().any(|it| it.failures > 0));
}

/// Takes no time for a request, and hands the restored journal to the test.
struct Restorer(mpsc::Sender<HeldJournal>);

impl Network for Restorer {
    fn may_delete(&self) -> bool {
        true
    }

    fn carry<'a>(&'a self, _: Transfer<'a>) -> BoxFuture<'a, ()> {
        async {}.boxed()
    }
}

impl store::Host for Restorer {
    fn open(&self, held: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        self.0.send(held).then(|_| std::future::pending()).boxed()
    }

    fn wait_for_cores(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn local_bytes(&self) -> u64 {
        0
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_of_format_1_opens_whole() {
    tokio::join!(
        open_bucket("033c0f6d-store.tar.xz", AFTER_033C0F6D),
        open_bucket("c22b3db2-store.tar.xz", AFTER_C22B3DB2)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_of_format_2_opens_whole() {
    tokio::join!(
        open_bucket("b0cc6d17-store.tar.xz", AFTER_B0CC6D17),
        open_bucket("71edd4ec-store.tar.xz", AFTER_71EDD4EC)
    );
}

async fn open_bucket(archive: &str, now: Millis) {
    let dir = tempfile::tempdir().unwrap();
    let clock = Arc::new(ManualClock::at(now));
    unpack(archive, dir.path());
    let (bucket, prefix) = (MemoryStore::default(), dir.path().join("bucket/fleet"));
    let files = stdout_of(
        Command::new("find")
            .args([".", "-type", "f"])
            .current_dir(&prefix),
    );
    for name in files.lines() {
        let bytes = std::fs::read(prefix.join(name)).unwrap();
        bucket
            .insert(name.trim_start_matches("./"), bytes.into())
            .await
            .unwrap();
    }
    let (sender, mut restored) = mpsc::channel(1);
    let restorer = Arc::new(Restorer(sender));
    let keys = std::fs::read_to_string(dir.path().join("keys")).unwrap();
    let head = std::fs::read(prefix.join("heads/dev")).unwrap();
    let head: serde_json::Value = serde_json::from_slice(&head).unwrap();
    let settings = store::Settings {
        bucket: bucket.connect(restorer.clone(), &keys).unwrap(),
        own_journal: "dev".to_owned(),
        holder: "dev".to_owned(),
        cluster: head["cluster"].as_str().unwrap().to_owned(),
        caches: store::CacheFolders::in_memory(Arc::default(), Arc::default()),
        interval: Duration::from_millis(1),
        format: None,
        compresses: true,
        total_bytes: 1 << 30,
        is_retired: false,
        lock_id: None,
    };
    // Its gateway was killed, so the takeover waits for 10 s of silence.
    let keeper = Keeper::start(
        settings,
        restorer,
        Arc::new(SystemClock),
        &prometheus::Registry::new(),
        &Tasks::new(),
    )
    .unwrap();
    let held = tokio::time::timeout(Duration::from_mins(2), restored.recv()).await;
    let held = held
        .unwrap_or_else(|_| panic!("{:?}", keeper.status()))
        .unwrap();
    let (disk, journal_clock) = (held.journal_disk, clock.clone());
    let opening = move || Wal::open_disk(disk, Options::default(), journal_clock);
    let journal = tokio::task::spawn_blocking(opening).await.unwrap().unwrap();
    assert_eq!((journal.stats().backlog, journal.stats().letters), (30, 1));
    let mut placement = Placement::default();
    placement.disk = Some(held.history_disk);
    let history = open_history(journal.clone(), dir.path(), placement, clock);
    let deliveries = deliveries(&history, "shop/stripe").await;
    let count = |outcome| deliveries.iter().filter(|it| it.outcome == outcome).count();
    assert_eq!(
        [Outcome::Sent, Outcome::Failed, Outcome::Waiting].map(count),
        [20, 1, 30]
    );
    journal.close().await;
}
