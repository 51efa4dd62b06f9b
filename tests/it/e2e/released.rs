//! Tests that this release opens the data of earlier releases without a loss.
//!
//! `tests/data/released/format-1.tar.gz` is what format 1 of the journal and of the embedded API's store
//! looked like after a day of use: events that became Observations, and events that still wait.
//! `b26f93dd.tar.xz` also has format 1 of the history, with 30 events that wait for a Destination.
//! `033c0f6d.tar.xz` adds format 1 of their attempts. `033c0f6d-store.tar.xz` has a bucket in format 1 and its key.
//! The two archives of `c22b3db2` have the same events, as 0.4.0 has stored them. So have those of `b0cc6d17`, which is
//! 0.5.0, and of `71edd4ec`, which is 0.6.0. Their buckets are in format 2.
//!
//! The two archives of `18b1d36e`, which is 0.7.0, have the events of [`EVENTS`]. Its bucket is in format 3.
//! `docs/dev/release.md` says how they were recorded.
//!
//! `ZEN_MORE_BUCKETS` lists further archives with the events of `71edd4ec-store.tar.xz`, as `PATH` lists folders.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Range,
    os::unix::fs::MetadataExt as _,
    path::Path,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use admin::history::{Delivery, Outcome, SearchRequest};
use api::{Destination, Ingestor, Observation, annotations::INGESTOR_UID};
use base::{
    Event, Group, IngestorUid, Letter, Millis,
    disk::Disk,
    tasks::Tasks,
    testing::clock::ManualClock,
    time::{Clock as _, SystemClock},
};
use futures::{FutureExt as _, future::BoxFuture};
use history::{History, Removal};
use http::StatusCode;
use journal::{
    changes::{ChangeSet, Cursor},
    port::{Letters as _, Log as _},
    wal::{Options, Wal},
};
use kube::{Api, ResourceExt as _};
use reports::facts::{FactSource, HistoryState, IngestorState};
use serde_json::{Value, json};
use store::{
    HeldJournal, Keeper, RunningJournal,
    testing::{MemoryStore, Network, Transfer},
};
use testbed::recorder::Recorder;
use tokio::sync::{mpsc, watch};

use super::{dev::Dev, process::wrong_clock};
use crate::common::{api::ApiExt as _, eventually, journal::accepted, root, stdout_of, until};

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

    fn why_incomplete(&self) -> Option<&'static str> {
        None
    }

    fn since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<IngestorState>)>) {
        (cursor, ChangeSet::All)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
}

impl history::IngestorTable for AllKept {
    fn update_history_states(&self, _: HashMap<IngestorUid, Option<HistoryState>>) {}

    fn publishers_namespace(&self, _: &IngestorUid) -> Option<String> {
        None
    }
}

fn open_history(
    journal: Arc<Wal>,
    data: &Path,
    disk: Option<Arc<dyn Disk>>,
    clock: Arc<ManualClock>,
) -> Arc<History> {
    let options = history::Options {
        dir: data.join("history"),
        max_bytes: 1 << 28,
        gateway_name: "gateway".to_owned(),
        disk,
        removal: Removal::AtOnce,
        ..history::Options::default()
    };
    let gateway = history::Surroundings {
        queues: journal.forward_queues(),
        journal,
        ingestors: Arc::new(AllKept),
        clock,
    };
    let (tasks, registry) = (Tasks::new(), Default::default());
    History::start(options, gateway, &tasks, &registry).unwrap()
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
    let queues = journal.forward_queues();
    let history = open_history(journal, dir.path(), None, clock);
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
    let history = open_history(journal, dir.path(), None, clock);
    let deliveries = deliveries(&history, "holdout/forwarded").await;
    assert_eq!(
        Vec::from_iter(deliveries.iter().map(|it| it.outcome)),
        [Outcome::Waiting; 30]
    );
    assert!(deliveries.iter().any(|it| it.failures > 0));
}

/// Takes no time for a request, and hands the restored journal to the test.
struct Restorer {
    restored: mpsc::Sender<HeldJournal>,
    is_killed: AtomicBool,
}

impl Network for Restorer {
    fn may_delete(&self) -> bool {
        true
    }

    fn carry<'a>(&'a self, _: Transfer<'a>) -> BoxFuture<'a, ()> {
        if self.is_killed.load(Relaxed) {
            return std::future::pending().boxed();
        }
        async {}.boxed()
    }
}

impl store::Host for Restorer {
    fn open(&self, held: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        self.restored
            .send(held)
            .then(|_| std::future::pending())
            .boxed()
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

/// `ZEN_MORE_BUCKETS` can name further archives with the same events, separated as in `PATH`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_of_format_2_opens_whole() {
    tokio::join!(
        open_bucket("b0cc6d17-store.tar.xz", AFTER_B0CC6D17),
        open_bucket("71edd4ec-store.tar.xz", AFTER_71EDD4EC)
    );
    for archive in std::env::var_os("ZEN_MORE_BUCKETS")
        .iter()
        .flat_map(std::env::split_paths)
    {
        let dir = tempfile::tempdir().unwrap();
        let archive = archive.to_str().unwrap();
        unpack(archive, dir.path());
        let head = std::fs::metadata(dir.path().join("bucket/fleet/heads/dev")).unwrap();
        let hour_later = Millis((head.mtime() + 3_600) * 1_000);
        open_bucket(archive, hour_later).await;
    }
}

/// Checks an archive before and after it gets a new event.
async fn open_bucket(archive: &str, now: Millis) {
    let assert_is_whole = async |gateway: &Gateway, waiting| {
        assert_eq!(waiting_in(&gateway.journal).await.len(), waiting);
        assert_eq!(gateway.journal.stats().letters, 1);
        let deliveries = deliveries(&gateway.history, "shop/stripe").await;
        let count = |outcome| deliveries.iter().filter(|it| it.outcome == outcome).count();
        assert_eq!([Outcome::Sent, Outcome::Failed].map(count), [20, 1]);
        assert!((30..=waiting).contains(&count(Outcome::Waiting)));
    };
    let dir = tempfile::tempdir().unwrap();
    unpack(archive, dir.path());
    let first = Gateway::start(dir.path(), now).await;
    assert_eq!(first.journal.stats().backlog, 30);
    assert_is_whole(&first, 30).await;
    let second = first.restart_after_new_event(dir.path(), now).await;
    assert_is_whole(&second, 31).await;
    second.journal.close().await;
}

/// Loads the bucket of an archive that was unpacked into `dir`. Returns it with its keys and its journal's head.
async fn load_bucket(dir: &Path) -> (MemoryStore, String, Value) {
    let (bucket, prefix) = (MemoryStore::default(), dir.join("bucket/fleet"));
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
    let keys = std::fs::read_to_string(dir.join("keys")).unwrap();
    let head = std::fs::read(prefix.join("heads/dev")).unwrap();
    (bucket, keys, serde_json::from_slice(&head).unwrap())
}

/// Holds the stored journal of an archive, with its history.
struct Gateway {
    recorded: (MemoryStore, String, Value),
    restorer: Arc<Restorer>,
    _keeper: Keeper,
    journal: Arc<Wal>,
    history: Arc<History>,
}

impl Gateway {
    /// The archive must be unpacked into `dir`.
    async fn start(dir: &Path, now: Millis) -> Self {
        Self::take_over(load_bucket(dir).await, dir, now).await
    }

    async fn take_over(recorded: (MemoryStore, String, Value), dir: &Path, now: Millis) -> Self {
        let clock = Arc::new(ManualClock::at(now));
        let (bucket, keys, head) = &recorded;
        let (sender, mut restored) = mpsc::channel(1);
        let restorer = Arc::new(Restorer {
            restored: sender,
            is_killed: AtomicBool::new(false),
        });
        let settings = store::Settings {
            bucket: bucket.connect(restorer.clone(), keys).unwrap(),
            own_journal: "dev".to_owned(),
            holder: "dev".to_owned(),
            cluster: head["cluster"].as_str().unwrap().to_owned(),
            caches: store::CacheFolders::in_memory(Arc::default(), Arc::default()),
            interval: Duration::from_millis(1),
            compresses: true,
            total_bytes: 1 << 30,
            is_retired: false,
            lock_id: None,
        };
        // Its gateway was killed, so the takeover waits for 10 s of silence.
        let keeper = Keeper::start(
            settings,
            restorer.clone(),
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
        let history = open_history(journal.clone(), dir, Some(held.history_disk), clock);
        assert_eq!(keeper.status().journals[0].format, Some(3));
        Self {
            recorded,
            restorer,
            _keeper: keeper,
            journal,
            history,
        }
    }

    /// Adds an event to a recorded queue, and returns a successor without a cache, which must have all that waited.
    async fn restart_after_new_event(self, dir: &Path, now: Millis) -> Self {
        let expected = append_new_event(&self.journal, now).await;
        self.journal.close().await;
        self.restorer.is_killed.store(true, Relaxed);

        let successor = Self::take_over(self.recorded, dir, now).await;
        let found = waiting_in(&successor.journal).await;
        assert_eq!(bodies_of(&found), expected);
        successor
    }
}

/// Adds an event to a recorded queue, and returns the bodies of all that wait then.
async fn append_new_event(journal: &Wal, now: Millis) -> Vec<String> {
    let waiting = waiting_in(journal).await;
    let with_ingestor = |copy: &Event| {
        let uid = IngestorUid(copy.ingestor.0.split_once('/')?.0.into());
        Some((copy.clone(), journal.spec_in_force(&uid)?.digest, uid))
    };
    let (recorded, spec, ingestor) = waiting.iter().find_map(with_ingestor).unwrap();
    let copy = Event {
        event_id: "new-0".into(),
        accepted_at: now,
        body: body_of("new-0").into(),
        ..recorded
    };
    let event = Event {
        ingestor,
        spec,
        ..copy.clone()
    };
    let mut group = Group::new(vec![copy.clone()], event);
    group.is_filtered = true;
    accepted(journal.append(&group, None).await);
    bodies_of(&[waiting, vec![copy]].concat())
}

/// A minute after 0.7.0 has written its archives.
const AFTER_18B1D36E: Millis = Millis(1_799_403_375_000);

/// The events in the archives of 0.7.0: the Ingestor, the beginning of the ids, their numbers, and the outcome.
///
/// `shop/orders` forwards to a service, which has rejected three events, and `rejected-0` is cancelled. `shop/alerts`
/// makes Observations. `platform/pushes` is shared with `search`, and with `audit`, whose Ingestor is now disabled. All
/// Destinations with a service are disabled too.
const EVENTS: [(&str, &str, Range<u32>, Outcome); 10] = [
    ("shop/orders", "rejected", 0..3, Outcome::Failed),
    ("shop/orders", "sent", 0..10, Outcome::Sent),
    ("shop/orders", "waiting", 0..20, Outcome::Waiting),
    ("shop/alerts", "mapped", 0..5, Outcome::Sent),
    ("shop/alerts", "unmapped", 0..2, Outcome::Failed),
    ("platform/pushes", "shared", 0..2, Outcome::Sent),
    ("platform/pushes", "shared", 2..6, Outcome::Waiting),
    ("search/pushes", "shared", 0..2, Outcome::Sent),
    ("search/pushes", "shared", 2..6, Outcome::Waiting),
    ("audit/pushes", "shared", 0..2, Outcome::Sent),
];

const REPEATED_LINE: &str = "a line that compresses well. ";

/// Returns the body that was sent with this id. Those that are forwarded are large enough to be stored compressed.
fn body_of(id: &str) -> String {
    match id.split_once('-').unwrap().0 {
        "mapped" => format!(r#"{{"id":"{id}","level":"high"}}"#),
        "unmapped" => format!(r#"{{"id":"{id}"}}"#),
        _ => format!(r#"{{"id":"{id}","text":"{}"}}"#, REPEATED_LINE.repeat(100)),
    }
}

/// Returns the Ingestor, the body and the outcome of each event in [`EVENTS`], oldest first for each Ingestor.
fn recorded_events() -> impl Iterator<Item = (&'static str, String, Outcome)> {
    EVENTS
        .into_iter()
        .flat_map(|(ingestor, name, numbers, outcome)| {
            numbers.map(move |number| (ingestor, body_of(&format!("{name}-{number}")), outcome))
        })
}

/// Returns the sorted bodies of the recorded events that wait, once for each queue.
fn waiting_bodies() -> Vec<String> {
    let waiting = recorded_events().filter(|(.., outcome)| *outcome == Outcome::Waiting);
    sorted(waiting.map(|(_, body, _)| body))
}

fn sorted(bodies: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut bodies = Vec::from_iter(bodies);
    bodies.sort();
    bodies
}

fn text(body: &[u8]) -> String {
    String::from_utf8(body.to_vec()).unwrap()
}

fn bodies_of(events: &[Event]) -> Vec<String> {
    sorted(events.iter().map(|it| text(&it.body)))
}

/// Returns the events of all queues.
async fn waiting_in(journal: &Wal) -> Vec<Event> {
    let queues = journal.forward_queues();
    let mut events = Vec::new();
    for (queue, _) in queues.tallies() {
        let mut after = None;
        while let Some(copy) = queues.oldest_after(&queue, after) {
            let event = queues.read(&queue, &[copy.position]).await.unwrap().pop();
            events.push(event.flatten().unwrap().event);
            after = Some(copy.position);
        }
    }
    events
}

async fn assert_waiting_events_are_whole(journal: &Wal) {
    assert_eq!(bodies_of(&waiting_in(journal).await), waiting_bodies());
}

async fn assert_dead_letters_are_whole(journal: &Wal) {
    let (mut ids, mut cancelled) = (Vec::new(), Vec::new());
    for summary in journal.letters(None, 100).await {
        let id = summary.event_id.strip_prefix("header/").unwrap();
        let letter = journal.letter(summary.id).await.unwrap();
        assert_eq!(text(&letter.event.body), body_of(id));
        // The stored reason of a cancelled dead letter.
        if &*letter.letter.reason == "Skipped" {
            cancelled.push(id.to_owned());
        }
        ids.push(id.to_owned());
    }
    assert_eq!(
        sorted(ids).join(" "),
        "rejected-0 rejected-1 rejected-2 unmapped-0 unmapped-1"
    );
    assert_eq!(cancelled, ["rejected-0"]);
}

async fn assert_history_is_whole(history: &History) {
    for ingestor in BTreeSet::from(EVENTS.map(|(ingestor, ..)| ingestor)) {
        let mut request = SearchRequest::default();
        request.selection.ingestor = ingestor.to_owned();
        request.payloads = true;
        let answer = history.answer_search(None, None, &request).await.unwrap();
        assert_eq!(answer.progress.damage, [""; 0]);
        let kept = answer.events.into_iter().rev().map(|event| {
            let body = event.payload.unwrap().body.unwrap();
            (ingestor, body, event.deliveries[0].outcome)
        });
        let recorded = recorded_events().filter(|(owner, ..)| *owner == ingestor);
        assert_eq!(Vec::from_iter(kept), Vec::from_iter(recorded));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_of_format_3_opens_whole() {
    let dir = tempfile::tempdir().unwrap();
    unpack("18b1d36e-store.tar.xz", dir.path());
    let first = Gateway::start(dir.path(), AFTER_18B1D36E).await;
    assert_waiting_events_are_whole(&first.journal).await;
    assert_dead_letters_are_whole(&first.journal).await;
    assert_history_is_whole(&first.history).await;
    let second = first
        .restart_after_new_event(dir.path(), AFTER_18B1D36E)
        .await;
    assert_dead_letters_are_whole(&second.journal).await;
    let orders = deliveries(&second.history, "shop/orders").await;
    assert_eq!(
        orders
            .iter()
            .filter(|it| it.outcome == Outcome::Sent)
            .count(),
        10
    );
    second.journal.close().await;
}

/// Without these, the test above would pass with a reader that lacks what is new in format 3.
#[tokio::test]
async fn the_bucket_of_format_3_has_carried_ends_and_compressed_bodies() {
    let dir = tempfile::tempdir().unwrap();
    unpack("18b1d36e-store.tar.xz", dir.path());
    let (bucket, keys, head) = load_bucket(dir.path()).await;
    assert_eq!(head["format"], 3);
    let objects = bucket.decrypted(&keys).await.unwrap();
    let is_checkpoint = |name: &str| name.contains("/checkpoint-");
    let (_, checkpoint) = objects.iter().find(|it| is_checkpoint(&it.0)).unwrap();
    let checkpoint: Value = serde_json::from_slice(checkpoint).unwrap();
    assert!(checkpoint["ends"][0]["length"].as_u64().unwrap() > 0);
    assert!(head["commit"].as_u64() > checkpoint["commit"].as_u64());

    let content = String::from_iter(objects.iter().map(|it| String::from_utf8_lossy(&it.1)));
    assert!(content.contains(REPEATED_LINE) && !content.contains(&REPEATED_LINE.repeat(3)));
}

#[tokio::test]
async fn the_journal_and_the_history_of_0_7_0_open_whole() {
    let dir = tempfile::tempdir().unwrap();
    unpack("18b1d36e.tar.xz", dir.path());
    let clock = Arc::new(ManualClock::at(AFTER_18B1D36E));
    let folder = dir.path().join("journal");
    let journal = Wal::open(&folder, Options::default(), clock.clone()).unwrap();
    assert_waiting_events_are_whole(&journal).await;
    assert_dead_letters_are_whole(&journal).await;
    let history = open_history(journal, dir.path(), None, clock);
    assert_history_is_whole(&history).await;
}

#[tokio::test]
async fn each_recorded_journal_takes_an_event_and_opens_again() {
    for (archive, now) in [
        ("033c0f6d.tar.xz", AFTER_033C0F6D),
        ("c22b3db2.tar.xz", AFTER_C22B3DB2),
        ("b0cc6d17.tar.xz", AFTER_B0CC6D17),
        ("71edd4ec.tar.xz", AFTER_71EDD4EC),
        ("18b1d36e.tar.xz", AFTER_18B1D36E),
    ] {
        let dir = tempfile::tempdir().unwrap();
        unpack(archive, dir.path());
        let clock = Arc::new(ManualClock::at(now));
        let open = || {
            Wal::open(
                &dir.path().join("journal"),
                Options::default(),
                clock.clone(),
            )
        };
        let journal = open().unwrap();
        let expected = append_new_event(&journal, now).await;
        let letters = journal.stats().letters;
        journal.close().await;
        drop(journal);
        let journal = open().unwrap();
        assert_eq!(
            bodies_of(&waiting_in(&journal).await),
            expected,
            "{archive}"
        );
        assert_eq!(journal.stats().letters, letters, "{archive}");
    }
}

/// `dev` runs with its clock set back to the time of the recording, so that nothing has expired.
#[tokio::test]
async fn what_0_7_0_has_left_waiting_is_delivered() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    unpack("18b1d36e.tar.xz", &data);
    let seconds_ahead = (AFTER_18B1D36E.0 - SystemClock.now().0) / 1_000;
    let clock = [
        ("LD_PRELOAD", wrong_clock(dir.path())),
        ("CHAOS_CLOCK_AHEAD", seconds_ahead.to_string()),
    ];
    let dev = Dev::start_as(&data, |command| command.envs(clock)).await;
    assert_eq!(stored(&dev).await["alerts"], (5, Some(7)));

    let service = Recorder::start(None, |_| StatusCode::NO_CONTENT).unwrap();
    let client = dev.client().await;
    for namespace in ["shop", "search", "audit"] {
        let destinations: Api<Destination> = Api::namespaced(client.clone(), namespace);
        let resume = json!({ "spec": { "enabled": true, "http": { "url": service.url } } });
        destinations.merge_patch("service", resume).await;
    }
    let ingestors: Api<Ingestor> = Api::namespaced(client, "audit");
    let enable = json!({ "spec": { "enabled": true } });
    ingestors.merge_patch("pushes", enable).await;

    let expected = waiting_bodies();
    let delivered = || sorted(service.accepted().iter().map(|it| text(it.body())));
    until("all arrive", || delivered().len() >= expected.len()).await;
    assert_eq!(delivered(), expected);
}
