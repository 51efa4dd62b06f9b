//! Runs real keepers on a paused clock, with journals that change their files at random and check what they find.
//!
//! Each change appends an entry to the file `journal/log`. The ledger remembers what all files were after each entry.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{Millis, disk::Disk, tasks::Tasks, testing::clock::RuntimeClock};
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{
    KEY,
    network::{Link, Store},
    ring::Ring,
};
pub(super) use crate::testing::MemoryCaches;
use crate::{
    HeldJournal, Host, JournalState, Keeper, RunningJournal, Settings, Usage, cache::Caches,
    context::Sizes, ends::EndLimits, head::LEASE, volume::Node,
};

const LOG: &str = "journal/log";
const OTHER_FILES: [&str; 4] = ["journal/a", "journal/b", "history/a", "history/b"];

/// Time after which a request goes to the local journal, as in the gateway.
const PATIENCE: Duration = Duration::from_secs(3);

/// Number of the equally likely changes of a file, and the first of those that append.
const ACTIONS: u64 = 30;
const FIRST_APPEND: u64 = 12;

type Files = BTreeMap<String, Vec<u8>>;

/// What all gateways have done, as only a simulation can know it.
#[derive(Default)]
pub(super) struct Ledger {
    /// Whether senders send and journals write.
    pub(super) is_busy: bool,
    /// Whether the bucket began with a recorded journal, which has files but no log.
    pub(super) began_with_sample: bool,
    /// Each journal reports so many more live bytes.
    pub(super) extra_backlog_bytes: u64,
    /// The files but the log, after each entry. An entry is its index here.
    files_after: Vec<Files>,
    /// By journal: the entries whose commit has returned, each with its epoch.
    pub(super) acknowledged: BTreeMap<String, Vec<(u64, u64)>>,
    /// By journal: the newest epoch that was opened, and the entries that it found.
    newest: BTreeMap<String, (u64, BTreeSet<u64>)>,
    pub(super) stored_answers: u64,
    pub(super) local_answers: u64,
    /// When the last request began that had to wait for [`PATIENCE`].
    pub(super) last_slow_request: Option<Instant>,
}

pub(super) struct Fleet {
    pub(super) store: Arc<Store>,
    pub(super) ring: Arc<Ring>,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    /// For the gateways that start next.
    pub(super) sizes: Sizes,
}

pub(super) struct Pod {
    pub(super) keeper: Keeper,
    pub(super) registry: Registry,
    pub(super) gateway: Arc<Gateway>,
    pub(super) caches: Arc<MemoryCaches>,
}

pub(super) struct Gateway {
    pub(super) link: Link,
    ledger: Arc<Mutex<Ledger>>,
    pub(super) tasks: Tasks,
    pub(super) journals: Mutex<BTreeMap<String, Arc<RandomJournal>>>,
    pub(super) local_bytes: Mutex<u64>,
    pub(super) is_unknown_to_cores: Mutex<bool>,
}

impl Fleet {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            store: Store::new(seed, Arc::new(RuntimeClock::at(Millis(0)))),
            ring: Arc::default(),
            ledger: Arc::default(),
            sizes: small_sizes(),
        }
    }

    pub(super) fn start(&self, name: &str, caches: MemoryCaches) -> Pod {
        self.start_with(name, caches, KEY, |_| {})
    }

    pub(super) fn start_with(
        &self,
        name: &str,
        caches: MemoryCaches,
        keys: &str,
        adjust: impl FnOnce(&mut Settings),
    ) -> Pod {
        let gateway = self.new_gateway();
        let mut settings = settings(name, gateway.link.bucket(keys));
        adjust(&mut settings);
        let caches = Arc::new(caches);
        let surroundings = (Arc::clone(&caches) as Arc<dyn Caches>, self.sizes);
        let (host, clock) = (
            Arc::new(Arc::clone(&gateway)),
            Arc::clone(&self.store.clock),
        );
        let tasks = &gateway.tasks;
        let registry = Registry::new();
        let keeper = Keeper::start_in(surroundings, settings, host, clock, &registry, tasks);
        gateway.spawn(Arc::clone(&gateway).take_requests(name.to_owned()));
        Pod {
            keeper: keeper.unwrap(),
            registry,
            gateway,
            caches,
        }
    }

    pub(super) fn new_gateway(&self) -> Arc<Gateway> {
        Arc::new(Gateway {
            link: Link::new(&self.store),
            ledger: Arc::clone(&self.ledger),
            tasks: Tasks::new(),
            journals: Mutex::default(),
            local_bytes: Mutex::default(),
            is_unknown_to_cores: Mutex::default(),
        })
    }

    /// Lets time pass. Returns the first rule that was broken.
    pub(super) async fn run(&self, time: Duration) -> Result<(), String> {
        sleep(time).await;
        self.store.broken.lock().clone().map_or(Ok(()), Err)
    }

    pub(super) async fn run_for(&self, seconds: u64) -> Result<(), String> {
        self.run(Duration::from_secs(seconds)).await
    }

    pub(super) fn takeovers(&self) -> u64 {
        let heads = self.store.heads.lock();
        heads.values().map(|(head, _)| head.epoch).sum()
    }
}

pub(super) fn small_sizes() -> Sizes {
    Sizes {
        block_bytes: 256,
        checkpoint_after: Duration::from_secs(7),
        rotation_blocks: 16,
        // A small end settles at its third checkpoint.
        ends: EndLimits {
            rent: 10_000,
            total_bytes: 400,
        },
        ..Sizes::default()
    }
}

pub(super) fn settings(name: &str, bucket: crate::Bucket) -> Settings {
    Settings {
        bucket,
        own_journal: name.to_owned(),
        holder: format!("pod-{name}"),
        cluster: "cluster-1".to_owned(),
        caches: crate::CacheFolders::in_memory(Arc::default(), Arc::default()),
        interval: Duration::from_millis(50),
        compresses: true,
        total_bytes: 1 << 20,
        is_retired: false,
        lock_id: None,
    }
}

impl Pod {
    pub(super) fn kill(&self) {
        self.gateway.kill();
    }

    pub(super) fn is_dead(&self) -> bool {
        self.gateway.link.trouble.lock().is_dead
    }

    /// Stops the gateway as SIGTERM does, with a delay of 2 s.
    pub(super) fn terminate_after(&self, wait: Duration) {
        let (keeper, gateway) = (self.keeper.clone(), Arc::clone(&self.gateway));
        self.gateway.spawn(async move {
            sleep(wait).await;
            keeper.leave();
            sleep(Duration::from_secs(2)).await;
            keeper.release_adopted().await;
            keeper.release_all().await;
            gateway.kill();
        });
    }

    pub(super) fn state_of(&self, journal: &str) -> Option<JournalState> {
        let journals = self.keeper.status().journals;
        Some(journals.iter().find(|it| it.name == journal)?.state)
    }

    pub(super) fn serves(&self, journal: &str) -> bool {
        let state = self.state_of(journal);
        !self.is_dead() && matches!(state, Some(JournalState::Own | JournalState::Adopted))
    }
}

impl Gateway {
    pub(super) fn kill(&self) {
        self.link.trouble.lock().is_dead = true;
        self.tasks.token().cancel();
    }

    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let (stop, store) = (self.tasks.token(), Arc::clone(&self.link.store));
        self.tasks.spawn("simulated", async move {
            let work = std::panic::AssertUnwindSafe(stop.run_until_cancelled(work));
            store.require(work.catch_unwind().await.is_ok(), "a task has panicked");
        });
    }

    /// Answers senders as the mode `prefer` does: from the own stored journal, or else from the local one.
    async fn take_requests(self: Arc<Self>, own: String) {
        loop {
            sleep(self.link.store.millis(100, 900)).await;
            self.link.awake().await;
            if !self.ledger.lock().is_busy {
                continue;
            }
            let running = self.journals.lock().get(&own).cloned();
            let is_available = |it: &Arc<RandomJournal>| it.journal.lease.is_available();
            let Some(running) = running.filter(is_available) else {
                self.ledger.lock().local_answers += 1;
                continue;
            };
            let gateway = Arc::clone(&self);
            self.spawn(async move {
                let began_at = gateway.link.store.clock.instant();
                let answer = timeout(PATIENCE, running.append()).await;
                let mut ledger = gateway.ledger.lock();
                match answer {
                    Ok(Ok(())) => ledger.stored_answers += 1,
                    Ok(Err(_)) => ledger.local_answers += 1,
                    Err(_) => {
                        ledger.local_answers += 1;
                        ledger.last_slow_request = Some(began_at);
                    }
                }
            });
        }
    }
}

impl Host for Arc<Gateway> {
    fn open(&self, journal: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        async move {
            let running = Arc::new(RandomJournal {
                journal,
                link: self.link.clone(),
                ledger: Arc::clone(&self.ledger),
                files: Mutex::default(),
                closed: CancellationToken::new(),
                panicked: CancellationToken::new(),
            });
            running.recover().await.map_err(|error| error.to_string())?;
            let held = &running.journal;
            self.link
                .store
                .leases
                .lock()
                .insert((held.name.clone(), held.epoch), held.lease.clone());
            self.spawn(Arc::clone(&running).deliver());
            self.spawn(Arc::clone(&running).write_outcomes());
            let name = running.journal.name.clone();
            self.journals.lock().insert(name, Arc::clone(&running));
            Ok(running as Arc<dyn RunningJournal>)
        }
        .boxed()
    }

    fn wait_for_cores(&self) -> BoxFuture<'_, ()> {
        async move {
            while *self.is_unknown_to_cores.lock() {
                sleep(Duration::from_millis(100)).await;
            }
        }
        .boxed()
    }

    fn local_bytes(&self) -> u64 {
        *self.local_bytes.lock()
    }
}

pub(super) struct RandomJournal {
    pub(super) journal: HeldJournal,
    link: Link,
    ledger: Arc<Mutex<Ledger>>,
    /// What the files but the log should contain.
    files: Mutex<Files>,
    closed: CancellationToken,
    pub(super) panicked: CancellationToken,
}

impl RandomJournal {
    fn disk<'a>(&self, path: &'a str) -> (&dyn Disk, &'a str) {
        match path.split_once('/').unwrap() {
            ("journal", name) => (self.journal.journal_disk.as_ref(), name),
            (_, name) => (self.journal.history_disk.as_ref(), name),
        }
    }

    /// Loads a file's blocks ahead, since the simulation has no thread that could wait for them.
    async fn load(&self, path: &str) -> io::Result<()> {
        let volume = &self.journal.volume;
        let Ok(node) = volume.node(path) else {
            return Ok(());
        };
        let unchecked = node.meta.lock().layout.unchecked(0..u64::from(u32::MAX));
        let blocks = unchecked.into_iter().map(|it| (path.to_owned(), it));
        Ok(volume
            .unless_aborted(volume.load_all(blocks.collect()))
            .await?)
    }

    pub(super) async fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        self.load(path).await?;
        let (disk, name) = self.disk(path);
        if !disk.list()?.iter().any(|it| it == name) {
            return Ok(None);
        }
        let file = disk.open(name)?;
        let mut content = vec![0; file.len()? as usize + 1];
        let len = file.read_at(0, &mut content)?;
        content.truncate(len);
        Ok(Some(content))
    }

    /// Checks that the files are as they were after one entry, and that no acknowledged entry is missing.
    async fn recover(&self) -> io::Result<()> {
        let (store, journal) = (&self.link.store, &self.journal);
        let log = self.read(LOG).await?;
        let is_new = log.is_none() && !self.ledger.lock().began_with_sample;
        store.require(is_new == journal.is_new, "is_new is wrong");
        let log = log.unwrap_or_default();
        let entries = log.as_chunks().0.iter().map(|it| u64::from_le_bytes(*it));
        let last = entries.clone().next_back();
        let expected = last.map(|it| self.ledger.lock().files_after.get(it as usize).cloned());
        store.require(expected != Some(None), "the log has a foreign entry");
        let expected = expected.flatten().unwrap_or_default();
        // Some files of the history are left unchecked, so that they stay in the store alone.
        for path in OTHER_FILES {
            if path.starts_with("journal") || store.below(2) == 0 {
                let is_right = self.read(path).await?.as_ref() == expected.get(path);
                store.require(is_right, "a restored file differs from every state");
            }
        }
        *self.files.lock() = expected;
        let (entries, ledger) = (BTreeSet::from_iter(entries), &mut *self.ledger.lock());
        let acknowledged = ledger.acknowledged.entry(journal.name.clone()).or_default();
        let is_kept =
            |(epoch, entry): &(u64, u64)| *epoch > journal.epoch || entries.contains(entry);
        store.require(
            acknowledged.iter().all(is_kept),
            "an acknowledged entry is lost",
        );
        let newest = ledger.newest.entry(journal.name.clone()).or_default();
        if journal.epoch > newest.0 {
            *newest = (journal.epoch, entries);
        }
        Ok(())
    }

    /// Changes a file, appends an entry, and acknowledges it when it is committed.
    pub(super) async fn append(&self) -> io::Result<()> {
        let (store, journal) = (&self.link.store, &self.journal);
        let choice = store.below(4) as usize;
        let (path, sibling) = (OTHER_FILES[choice], OTHER_FILES[choice ^ 1]);
        let action = store.below(ACTIONS);
        let has_end = |node: Arc<Node>| node.meta.lock().layout.may_have_end();
        let needs_no_block = action >= FIRST_APPEND && journal.volume.node(path).is_ok_and(has_end);
        if !needs_no_block {
            self.load(path).await?;
        }
        if self.closed.is_cancelled() {
            return Err(io::Error::other("closed"));
        }
        self.change(path, sibling, action)?;
        let entry = {
            let files_after = &mut self.ledger.lock().files_after;
            files_after.push(self.files.lock().clone());
            files_after.len() as u64 - 1
        };
        let (disk, name) = self.disk(LOG);
        let log = disk.open(name).or_else(|_| disk.create(name, 1_024))?;
        log.write_at(log.len()?, &entry.to_le_bytes())?;
        journal.volume.commit().await?;
        let ledger = &mut *self.ledger.lock();
        let (newest, found) = &ledger.newest[&journal.name];
        let is_known = *newest == journal.epoch || found.contains(&entry);
        store.require(is_known, "a replaced holder acknowledges an entry");
        let acknowledged = ledger.acknowledged.entry(journal.name.clone()).or_default();
        acknowledged.push((journal.epoch, entry));
        Ok(())
    }

    fn change(&self, path: &str, sibling: &str, action: u64) -> io::Result<()> {
        let (store, (disk, name)) = (&self.link.store, self.disk(path));
        let mut files = self.files.lock();
        let Some(content) = files.get_mut(path) else {
            files.insert(path.to_owned(), Vec::new());
            return disk.create(name, store.below(2) * 600).map(drop);
        };
        let anywhere = store.below(content.len() as u64 + 50) as usize;
        match action {
            0 => {
                files.remove(path);
                disk.remove(name)
            }
            1 => {
                let moved = files.remove(path).unwrap();
                files.insert(sibling.to_owned(), moved);
                disk.rename(name, self.disk(sibling).1)
            }
            2..6 => {
                content.resize(anywhere, 0);
                disk.open(name)?.truncate(anywhere as u64)
            }
            _ => {
                let offset = if action < FIRST_APPEND {
                    anywhere
                } else {
                    content.len()
                };
                let bytes = vec![store.below(255) as u8 + 1; store.below(200) as usize + 1];
                let end = offset + bytes.len();
                content.resize(content.len().max(end), 0);
                content[offset..end].copy_from_slice(&bytes);
                disk.open(name)?.write_at(offset as u64, &bytes)
            }
        }
    }

    /// Writes without asking for the lease, to show that no acknowledgement depends on a clock.
    async fn write_outcomes(self: Arc<Self>) {
        while !self.closed.is_cancelled() {
            let is_rival =
                self.link.store.heads.lock()[&self.journal.name].0.epoch > self.journal.epoch;
            let longest = if is_rival { 50 } else { 1_500 };
            sleep(self.link.store.millis(1, longest)).await;
            self.link.awake().await;
            if self.ledger.lock().is_busy && self.append().await.is_err() {
                return;
            }
        }
    }

    /// Checks that no other gateway could send while this one has its lease.
    async fn deliver(self: Arc<Self>) {
        let store = &self.link.store;
        while !self.closed.is_cancelled() {
            if self.journal.lease.is_valid() {
                let heads = store.heads.lock();
                let (head, written_at) = &heads[&self.journal.name];
                store.require(head.epoch == self.journal.epoch, "a replaced holder sends");
                let is_recent = store.clock.instant() < *written_at + LEASE;
                store.require(is_recent, "a lease outlasts its head");
            }
            sleep(Duration::from_millis(500)).await;
            self.link.awake().await;
        }
    }
}

impl RunningJournal for RandomJournal {
    fn usage(&self) -> Usage {
        Usage {
            waiting: 7,
            bytes: 1_000 + self.ledger.lock().extra_backlog_bytes,
            ..Usage::default()
        }
    }

    /// Its files have no events. The gateways' simulation compacts and purges real journals.
    fn compact(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn take_checkpoint_request(&self) -> bool {
        false
    }

    fn purge_mark(&self) -> u32 {
        0
    }

    fn note_cleanup(&self, _: u32, _: bool) {}

    fn failed(&self) -> BoxFuture<'_, String> {
        let panicked = self.panicked.cancelled();
        panicked.map(|()| "a task has panicked".to_owned()).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.closed.cancel();
        self.journal.volume.commit().map(drop).boxed()
    }
}
