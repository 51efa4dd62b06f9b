//! Tests which files of identities a start and an erasure read.

use std::{io, ops::Range};

use parking_lot::Mutex;

use super::*;
use crate::Removal;
use api::decision::Identity;
use base::disk::{DiskFile, Properties};

/// Answers as the disk of a stored journal does, and reports what is prefetched.
#[derive(Debug)]
struct RemoteDisk {
    inner: SimDisk,
    prefetched: Arc<Mutex<Vec<String>>>,
}

impl Disk for RemoteDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }
    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.inner.create(name, allocate)
    }
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.inner.open(name)
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }
    fn sync_dir(&self) -> io::Result<()> {
        self.inner.sync_dir()
    }
    fn release(&self) {
        self.inner.release();
    }
    fn wait_for_turn(&self) {
        self.inner.wait_for_turn();
    }
    fn free_bytes(&self) -> Option<u64> {
        self.inner.free_bytes()
    }
    fn properties(&self) -> Properties {
        Properties {
            keeps_order: true,
            ..self.inner.properties()
        }
    }
    fn prefetch(&self, parts: &[(&str, Range<u64>)]) {
        let names = parts.iter().map(|(name, _)| name.to_string());
        self.prefetched.lock().extend(names);
    }
}

fn restart_locally(bench: &mut Bench) {
    bench.store = store_on(&bench.disk, LOG, MIB).with_removal(Removal::WhenExpired);
    bench.review();
}

/// Returns the list that gets the names of prefetched files.
fn restart_remotely(bench: &mut Bench) -> Arc<Mutex<Vec<String>>> {
    let prefetched = Arc::new(Mutex::new(Vec::new()));
    let disk: Arc<dyn Disk> = Arc::new(RemoteDisk {
        inner: bench.disk.clone(),
        prefetched: Arc::clone(&prefetched),
    });
    let store = Store::new(Box::new(move || Ok(Arc::clone(&disk))), LOG, MIB);
    bench.store = store.with_removal(Removal::WhenExpired);
    bench.review();
    prefetched
}

fn two_histories() -> Bench {
    let mut bench = Bench::new(MIB, &["a-one", "b-two"]);
    restart_locally(&mut bench);
    assert!(bench.keep("a-one", 1, 0) && bench.keep("b-two", 1, 0));
    bench
}

fn identity(ingestor: &str) -> Option<Identity> {
    owner(ingestor, Tally::default(), None).identity
}

fn file_of(ingestor: &str) -> String {
    let lineage = crate::names::Lineage::of(&identity(ingestor).unwrap());
    FileName::Lineage(uid(ingestor), lineage.unwrap()).to_string()
}

#[test]
fn a_start_on_a_stored_disk_neither_reads_nor_writes_an_identity() {
    let mut bench = two_histories();
    bench.disk.set_faults(Faults {
        reads: Some(0),
        write: 100,
        ..Faults::default()
    });
    restart_remotely(&mut bench);
    assert!(bench.state("a-one").problem.is_none());
    assert_eq!(
        bench.store.identities().unwrap(),
        [identity("a-one"), identity("b-two")]
    );
}

#[test]
fn a_history_without_events_has_no_size_after_a_restart() {
    let mut bench = Bench::new(MIB, &["a-one"]);
    restart_locally(&mut bench);
    assert!(!bench.disk.contents(&file_of("a-one")).is_empty());
    restart_locally(&mut bench);
    assert_eq!(bench.store.bytes(), 0);
}

#[test]
fn a_start_repairs_an_empty_identity_and_a_torn_local_one() {
    let mut bench = two_histories();
    let name = file_of("a-one");
    let whole = bench.disk.contents(&name);
    let file = bench.disk.open(&name).unwrap();

    file.truncate(0).unwrap();
    restart_remotely(&mut bench);
    assert_eq!(bench.disk.contents(&name), whole);

    file.write_at(0, &[0; 8]).unwrap();
    restart_locally(&mut bench);
    assert_eq!(bench.disk.contents(&name), whole);
}

#[test]
fn an_erasure_prefetches_only_the_identities_of_removed_ingestors() {
    let mut bench = two_histories();
    bench.tallies.remove("a-one");
    let prefetched = restart_remotely(&mut bench);
    let store = Mutex::new(bench.store);
    for _ in 0..2 {
        Store::prefetch_identities(&store);
        assert_eq!(*prefetched.lock(), [file_of("a-one")]);
        let found = store.lock().identities().unwrap();
        assert_eq!(found, [identity("a-one"), identity("b-two")]);
    }
}
