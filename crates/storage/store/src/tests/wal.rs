//! Runs the real journal on stored disks, with threads, the real clock and caches in real folders.

use std::{
    fmt, fs,
    path::Path,
    sync::{Arc, mpsc},
    time::Duration,
};

use base::{Millis, disk::Disk, tasks::Tasks, testing::clock::ManualClock, time::SystemClock};
use journal::{
    Journal,
    cases::{Access, CASES, Limits, Storage, direct},
    wal::{Options, Wal},
};
use parking_lot::Mutex;
use prometheus::Registry;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::{
    KEY,
    fleet::settings,
    network::{Link, Store},
};
use crate::{
    HeldJournal, Keeper,
    cache::{CacheDir, Caches},
    context::Sizes,
    ends::EndLimits,
    format::BLOCK_BYTES,
    head::Phase,
    testing::handover::Handover,
    volume::Fault,
};
use futures::future::BoxFuture;

/// A gateway that is started and killed again and again.
pub(super) struct Machine {
    pub(super) store: Arc<Store>,
    dir: TempDir,
    block_bytes: u64,
    /// Most bytes of all ends together, from the next start on.
    pub(super) end_bytes: u64,
    pub(super) compresses: bool,
    running: Mutex<Option<(Runtime, Link, Arc<HeldJournal>)>>,
    clock: ManualClock,
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Machine")
    }
}

impl Machine {
    pub(super) fn new(block_bytes: u64) -> Self {
        let store = Store::new(1, Arc::new(SystemClock));
        store.weather.lock().is_instant = true;
        Self {
            store,
            dir: tempfile::tempdir().unwrap(),
            block_bytes,
            end_bytes: 100,
            compresses: true,
            running: Mutex::default(),
            clock: ManualClock::at(Millis(1_800_000_000_000)),
        }
    }

    fn cache_dir(&self) -> std::path::PathBuf {
        self.dir.path().join("store")
    }

    /// Takes the journal `g0` over, without the 10 s of silence.
    pub(super) fn start(&self) -> Arc<HeldJournal> {
        self.start_as("g0")
    }

    fn start_as(&self, gateway: &str) -> Arc<HeldJournal> {
        self.kill();
        if self.store.read("heads/g0").is_some() {
            let mut head = self.store.head("g0");
            head.phase = Phase::Released;
            self.store
                .write("heads/g0", serde_json::to_vec(&head).unwrap().into());
        }
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_time().build().unwrap();
        let link = Link::new(&self.store);
        let mut settings = settings(gateway, link.bucket(KEY));
        settings.interval = Duration::from_millis(1);
        settings.compresses = self.compresses;
        let sizes = Sizes {
            block_bytes: self.block_bytes,
            checkpoint_commits: 20,
            adopted_history_bytes: 1_000,
            ends: EndLimits {
                rent: u64::MAX,
                total_bytes: self.end_bytes,
            },
            ..Sizes::default()
        };
        let caches: Arc<dyn Caches> = Arc::new(CacheDir(self.cache_dir()));
        let (sender, receiver) = mpsc::sync_channel(2);
        let (host, clock) = (Arc::new(Handover(sender)), Arc::new(SystemClock));
        let (registry, tasks) = (Registry::new(), Tasks::on(runtime.handle().clone()));
        {
            let _runtime = runtime.enter();
            Keeper::start_in((caches, sizes), settings, host, clock, &registry, &tasks).unwrap();
        }
        let mut opened =
            std::iter::repeat_with(|| receiver.recv_timeout(Duration::from_mins(2)).unwrap());
        let journal = Arc::new(opened.find(|it| it.name == "g0").unwrap());
        *self.running.lock() = Some((runtime, link, Arc::clone(&journal)));
        journal
    }

    pub(super) fn kill(&self) {
        let Some((runtime, link, journal)) = self.running.lock().take() else {
            return;
        };
        link.trouble.lock().is_dead = true;
        // A runtime can't be stopped from within another.
        let stop = move || {
            runtime.block_on(journal.volume.close());
            drop(runtime);
        };
        std::thread::spawn(stop).join().unwrap();
    }

    pub(super) fn lose_disk(&self) {
        self.kill();
        CacheDir(self.cache_dir()).remove("g0").unwrap();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Storage for Machine {
    fn open(&self, limits: Limits) -> Arc<dyn Journal> {
        let options = Options {
            // Small, so that every case rotates and trims.
            segment_bytes: 16 * 1_024,
            total_bytes: limits.total_bytes,
            share_bytes: limits.share_bytes,
            record_bytes: limits.record_bytes,
            keys: limits.keys,
            keys_per_ingestor: limits.keys_per_ingestor,
            letter_bytes: limits.letter_bytes,
            ..Options::default()
        };
        let disk = Arc::clone(&self.start().journal_disk);
        Wal::open_disk(disk, options, Arc::new(self.clock.clone())).unwrap()
    }

    fn cut_power(&self) {
        if self.store.below(3) == 0 {
            self.kill();
        } else {
            self.lose_disk();
        }
    }

    fn clock(&self) -> &ManualClock {
        &self.clock
    }

    fn access(&self, journal: Arc<dyn Journal>) -> BoxFuture<'_, Access> {
        direct(journal)
    }
}

pub(super) fn read(disk: &dyn Disk, name: &str) -> Vec<u8> {
    let file = disk.open(name).unwrap();
    let mut content = vec![0; file.len().unwrap() as usize];
    assert_eq!(file.read_at(0, &mut content).unwrap(), content.len());
    content
}

#[tokio::test]
async fn the_journal_passes_its_cases_on_a_stored_disk_that_is_lost() {
    for (seed, (name, case)) in (0..).zip(CASES) {
        eprintln!("{name}");
        let machine = Machine::new(5_000);
        *machine.store.random.lock() = base::testing::seeded::Seeded::new(seed);
        case(&machine).await;
        assert_eq!(*machine.store.broken.lock(), None);
    }
}

#[test]
fn a_sync_waits_out_an_outage_and_fails_only_after_an_abort() {
    let machine = Machine::new(BLOCK_BYTES);
    let journal = machine.start();
    let file = journal.journal_disk.create("a", 1 << 20).unwrap();
    for is_aborted in [false, true] {
        machine.store.weather.lock().is_full = true;
        file.write_at(file.len().unwrap(), b"event").unwrap();
        journal.history_disk.sync_dir().unwrap();
        std::thread::scope(|scope| {
            let sync = scope.spawn(|| file.sync());
            std::thread::sleep(Duration::from_millis(200));
            assert!(!sync.is_finished());
            if is_aborted {
                journal.volume.abort(Fault::Fenced);
            } else {
                machine.store.weather.lock().is_full = false;
            }
            assert_eq!(sync.join().unwrap().is_err(), is_aborted);
        });
    }
    machine.kill();
    machine.store.weather.lock().is_full = false;
    // The cache has the second event too, which was never committed.
    assert_eq!(read(&*machine.start().journal_disk, "a"), b"event");
}

#[test]
fn the_history_is_fetched_when_it_is_first_used() {
    let machine = Machine::new(100);
    let journal = machine.start();
    let mut content: Vec<u8> = (0..=u8::MAX).cycle().take(1_050).collect();
    let file = journal.history_disk.create("h", 0).unwrap();
    file.write_at(0, &content).unwrap();
    journal.journal_disk.sync_dir().unwrap();
    // This start makes blocks of the commit.
    machine.start();
    machine.lose_disk();
    let fetched = || std::mem::take(&mut *machine.store.block_reads.lock());
    let history = Arc::clone(&machine.start().history_disk);
    let file = history.open("h").unwrap();
    assert_eq!((file.len().unwrap(), fetched()), (1_050, 0));
    let mut part = [0; 20];
    file.read_at(390, &mut part).unwrap();
    assert_eq!((&part[..], fetched()), (&content[390..410], 2));
    file.write_at(1_050, b"more").unwrap();
    content.extend(b"more");
    assert_eq!(fetched(), 0);
    assert_eq!((read(&*history, "h"), fetched()), (content.clone(), 9));
    let journal = machine.running.lock().as_ref().unwrap().2.clone();
    journal.journal_disk.sync_dir().unwrap();
    machine.kill();
    damage(&machine.cache_dir().join("g0/history/h"), 555);
    // A takeover empties the cache, which may have what another holder has erased.
    assert_eq!(
        (read(&*machine.start().history_disk, "h"), fetched()),
        (content, 11)
    );
}

#[test]
fn an_adopted_history_keeps_its_files_in_a_small_cache() {
    let machine = Machine::new(100);
    let journal = machine.start();
    let names = ["a", "b", "c", "d", "e", "f"];
    for name in names {
        journal
            .history_disk
            .create(name, 0)
            .unwrap()
            .write_at(0, name.repeat(300).as_bytes())
            .unwrap();
    }
    journal.journal_disk.sync_dir().unwrap();
    machine.start();
    machine.lose_disk();
    let history = Arc::clone(&machine.start_as("g1").history_disk);
    let fetched = || std::mem::take(&mut *machine.store.block_reads.lock());
    let is_cached = |name: &&str| {
        fs::metadata(machine.cache_dir().join("g0/history").join(name))
            .unwrap()
            .len()
            > 0
    };

    history.prefetch(&[("a", 0..300), ("b", 0..300), ("b", 0..10), ("gone", 0..10)]);
    assert_eq!(fetched(), 6);
    let _open = history.open("a").unwrap();
    history.open("b").unwrap().write_at(0, b"b").unwrap();
    for name in names.repeat(2) {
        assert_eq!(read(&*history, name), name.repeat(300).as_bytes());
    }
    assert_eq!(fetched(), 2 * 4 * 3);
    assert_eq!(
        Vec::from_iter(names.into_iter().filter(is_cached)),
        ["a", "b", "f"]
    );
}

#[test]
fn an_append_counts_as_a_rewrite_while_the_checkpoint_is_still_uploading() {
    let machine = Machine::new(BLOCK_BYTES);
    let journal = machine.start();
    let file = journal.history_disk.create("h", 0).unwrap();
    file.write_at(0, &[1; 1_000]).unwrap();
    file.sync().unwrap();
    futures::executor::block_on(journal.volume.snapshot()).unwrap();
    assert_eq!(file.bytes_rewritten_by_append(), 0, "it has only an end");
    file.write_at(0, &[2]).unwrap();
    assert_eq!(file.bytes_rewritten_by_append(), 0);
    futures::executor::block_on(journal.volume.snapshot()).unwrap();
    assert_eq!(file.bytes_rewritten_by_append(), 1_000);
}

fn damage(file: &Path, offset: usize) {
    let mut content = fs::read(file).unwrap();
    content[offset] ^= 1;
    fs::write(file, content).unwrap();
}

#[test]
fn journals_share_their_room() {
    let open = || {
        let disk = Arc::new(base::testing::disk::SimDisk::new(1));
        let options = Options {
            segment_bytes: 16 * 1_024,
            ..Options::default()
        };
        Wal::open_disk(disk, options, Arc::new(SystemClock)).unwrap()
    };
    let (one, other) = (open(), open());
    let room = || journal::port::Log::stats(&*one).room_bytes;
    let alone = room();
    let spec = journal::port::Log::put_spec(&*other, &base::IngestorUid("a".into()), "{}".into());
    futures::executor::block_on(spec).unwrap();
    futures::executor::block_on(journal::port::Log::close(&*other));
    let used = other.live_bytes();
    assert!(used > 0);
    one.share_room(Arc::new(move || other.live_bytes()));
    assert_eq!(room(), alone - used);
}
