//! Records when the simulated workers of all replicas start and stop their work on each bucket, and checks the
//! rules for the order.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use zen_fabric::{
    coordination::{
        edge::{Handle, Work},
        names::Holder,
        port::Input,
    },
    journal::{BUCKETS, Bucket, Epoch},
};

/// Time that the simulated workers need to finish their work on a bucket.
const FINISHING: Duration = Duration::from_millis(3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Became,
    Own(Bucket, Epoch),
    Release(Bucket),
    /// The replica has finished its work on the bucket, so that another one may start.
    Stopped(Bucket),
    Drop(Bucket),
    Gate(bool),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) at: Instant,
    pub(super) by: Holder,
    pub(super) action: Action,
}

/// Record of what the simulated workers of all replicas have done, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(Arc<Mutex<Vec<Entry>>>);

/// Simulated workers of one replica. They process no events and only record their actions.
pub(super) struct Recorder {
    log: Log,
    holder: Mutex<Option<Holder>>,
    handle: OnceLock<Handle>,
    remembers: Option<Epoch>,
}

impl Log {
    fn add(&self, by: Holder, action: Action) {
        let at = Instant::now();
        self.0.lock().unwrap().push(Entry { at, by, action });
    }

    pub(super) fn entries(&self) -> Vec<Entry> {
        self.0.lock().unwrap().clone()
    }

    pub(super) fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }

    /// Returns the current owner of each bucket, as the record of the workers' actions shows it. The epoch is a
    /// number that rises when another replica gets the bucket.
    pub(super) fn owners(&self) -> BTreeMap<Bucket, (Holder, Epoch)> {
        let mut owners: BTreeMap<Bucket, (Holder, Epoch)> = BTreeMap::new();
        for Entry { by, action, .. } in self.0.lock().unwrap().iter() {
            match action {
                Action::Own(bucket, epoch) => {
                    let before = owners.get(bucket);
                    if before.is_none_or(|(_, before)| before <= epoch) {
                        owners.insert(*bucket, (by.clone(), *epoch));
                    }
                }
                Action::Drop(bucket) => {
                    if owners.get(bucket).is_some_and(|(owner, _)| owner == by) {
                        owners.remove(bucket);
                    }
                }
                Action::Became | Action::Release(_) | Action::Stopped(_) | Action::Gate(_) => {}
            }
        }
        owners
    }

    /// Returns the number of buckets on which each Pod works.
    pub(super) fn shares(&self) -> BTreeMap<String, usize> {
        let mut shares = BTreeMap::new();
        for (owner, _) in self.owners().into_values() {
            *shares.entry(owner.pod.to_string()).or_default() += 1;
        }
        shares
    }

    /// Returns whether every bucket has an owner, and all owners are among these Pods.
    pub(super) fn covered_by(&self, pods: &[&str]) -> bool {
        let owners = self.owners();
        owners.len() == usize::from(BUCKETS)
            && owners
                .values()
                .all(|(owner, _)| pods.contains(&&*owner.pod.0))
    }

    /// Asserts that no two replicas ever owned a bucket with the same epoch, and that the epoch never fell when a
    /// bucket got an owner. The second rule doesn't apply to the Pods in `cut_off`, which the test has
    /// disconnected.
    pub(super) fn check(&self, cut_off: &[&str]) {
        let mut issued: BTreeMap<(Bucket, Epoch), Holder> = BTreeMap::new();
        let mut newest: BTreeMap<Bucket, Epoch> = BTreeMap::new();
        for Entry { by, action, .. } in self.entries() {
            let Action::Own(bucket, epoch) = action else {
                continue;
            };
            let first = issued.entry((bucket, epoch)).or_insert_with(|| by.clone());
            assert_eq!(*first, by, "{bucket:?} at {epoch:?} has two owners");
            let newest = newest.entry(bucket).or_default();
            if !cut_off.contains(&&*by.pod.0) {
                assert!(
                    epoch >= *newest,
                    "{by} starts {bucket:?} at {epoch:?}, below {newest:?}"
                );
            }
            *newest = epoch.max(*newest);
        }
    }

    /// Checks all moves of buckets from one replica to another, from the entry number `since` of this log on: the
    /// old owner must have stopped its work on the bucket before the new one started. Returns for each move how
    /// long no replica worked on the bucket, the shortest time first.
    pub(super) fn gaps(&self, since: usize) -> Vec<Duration> {
        let mut stopped: BTreeMap<Bucket, Option<Instant>> = BTreeMap::new();
        let mut owner: BTreeMap<Bucket, Holder> = BTreeMap::new();
        let mut gaps = Vec::new();
        for (n, Entry { at, by, action }) in self.entries().into_iter().enumerate() {
            match action {
                Action::Own(bucket, _) => {
                    let before = owner.insert(bucket, by.clone());
                    let stop = stopped.remove(&bucket).flatten();
                    if n < since || before.is_none_or(|before| before == by) {
                        continue;
                    }
                    let stop =
                        stop.unwrap_or_else(|| panic!("{bucket:?} starts at {by} unstopped"));
                    gaps.push(at.duration_since(stop));
                }
                Action::Stopped(bucket) => {
                    stopped.insert(bucket, Some(at));
                }
                Action::Became | Action::Release(_) | Action::Drop(_) | Action::Gate(_) => {}
            }
        }
        gaps.sort();
        gaps
    }

    pub(super) fn lives(&self) -> BTreeSet<Holder> {
        let became = self.entries().into_iter();
        became
            .filter(|entry| entry.action == Action::Became)
            .map(|entry| entry.by)
            .collect()
    }

    /// Returns the names of the Pods whose workers may currently start writes.
    pub(super) fn open_gates(&self) -> BTreeSet<String> {
        let mut open = BTreeSet::new();
        for Entry { by, action, .. } in self.entries() {
            match action {
                Action::Gate(true) => drop(open.insert(by.pod.to_string())),
                Action::Gate(false) => drop(open.remove(&by.pod.to_string())),
                _ => {}
            }
        }
        open
    }
}

impl Recorder {
    pub(super) fn new(log: &Log, remembers: Option<Epoch>) -> Arc<Self> {
        Arc::new(Self {
            log: log.clone(),
            holder: Mutex::new(None),
            handle: OnceLock::new(),
            remembers,
        })
    }

    pub(super) fn begin(&self, handle: Handle) {
        self.handle.set(handle).unwrap();
    }

    fn add(&self, action: Action) {
        let holder = self.holder.lock().unwrap().clone();
        self.log.add(holder.expect("only holders work"), action);
    }
}

/// The simulated workers of a replica. They implement the trait `Work`, through which the product's code for the
/// coordination gives and takes buckets.
pub(super) struct Workers(pub(super) Arc<Recorder>);

impl Work for Workers {
    fn became(&self, holder: Holder) {
        *self.0.holder.lock().unwrap() = Some(holder);
        self.0.add(Action::Became);
    }

    fn own(&self, buckets: &[(Bucket, Epoch)]) {
        for (bucket, epoch) in buckets {
            self.0.add(Action::Own(*bucket, *epoch));
        }
    }

    fn release(&self, buckets: &[(Bucket, Epoch)]) {
        for (bucket, epoch) in buckets.iter().copied() {
            self.0.add(Action::Release(bucket));
            let recorder = Arc::clone(&self.0);
            tokio::spawn(async move {
                tokio::time::sleep(FINISHING).await;
                recorder.add(Action::Stopped(bucket));
                let handle = recorder.handle.get().unwrap();
                handle.input(Input::Released { bucket, epoch });
            });
        }
    }

    fn drop_buckets(&self, buckets: &[Bucket]) {
        for bucket in buckets {
            self.0.add(Action::Drop(*bucket));
        }
    }

    fn gate(&self, open: bool) {
        // A gate shuts also after a life has ended.
        if self.0.holder.lock().unwrap().is_some() {
            self.0.add(Action::Gate(open));
        }
    }

    fn standby(&self, _buckets: Vec<Bucket>) {}

    fn survey(&self) -> BoxFuture<'_, Vec<Epoch>> {
        Box::pin(async { self.0.remembers.into_iter().collect() })
    }
}
