//! Records when the simulated workers of all replicas start and stop their work on each bucket, and checks the
//! rules for the order.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant},
};

use base::{BUCKETS, Bucket, Epoch};
use coordination::{names::Holder, port::Input};
use fleet::{Handle, Work};
use futures::future::BoxFuture;

/// Time that the simulated workers need to finish their work on a bucket.
const FINISHING: Duration = Duration::from_millis(3);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Became,
    Own(Bucket, Epoch),
    /// The replica has finished its work on the bucket, so that another one may start.
    Stopped(Bucket),
    Drop(Bucket),
    Gate(bool),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    at: Instant,
    by: Holder,
    action: Action,
}

/// Record of what the simulated workers of all replicas have done, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(Arc<Mutex<Vec<Entry>>>);

/// Simulated workers of one replica. They process no events and only record their actions.
#[derive(Clone, Default)]
pub(super) struct Workers {
    log: Log,
    holder: Arc<Mutex<Option<Holder>>>,
    pub(super) handle: Arc<OnceLock<Handle>>,
    /// The highest epoch that a survey of journals and statuses finds.
    stored_epoch: Option<Epoch>,
}

impl Log {
    pub(super) fn entries(&self) -> Vec<Entry> {
        self.0.lock().unwrap().clone()
    }

    /// Returns the current owner of each bucket, with its epoch.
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
                Action::Became | Action::Stopped(_) | Action::Gate(_) => {}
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
        let mut holders = owners.values().map(|(holder, _)| holder);
        owners.len() == usize::from(BUCKETS) && holders.all(|owner| pods.contains(&&*owner.pod.0))
    }

    /// Asserts that no two replicas ever owned a bucket with the same epoch, and that the epoch never fell when a
    /// bucket got an owner. The second rule doesn't apply to the Pods in `cut_off`, which the test has disconnected.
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
            let is_in_order = epoch >= *newest || cut_off.contains(&&*by.pod.0);
            assert!(is_in_order, "{by}: {bucket:?} {epoch:?} < {newest:?}");
            *newest = epoch.max(*newest);
        }
    }

    /// Asserts for each move from the entry `since` on that the old owner stopped before the new one started. Returns
    /// how long nobody worked on each bucket, the shortest time first.
    pub(super) fn gaps(&self, since: usize) -> Vec<Duration> {
        let mut stopped: BTreeMap<Bucket, Instant> = BTreeMap::new();
        let mut owner: BTreeMap<Bucket, Holder> = BTreeMap::new();
        let mut gaps = Vec::new();
        for (n, Entry { at, by, action }) in self.entries().into_iter().enumerate() {
            match action {
                Action::Own(bucket, _) => {
                    let before = owner.insert(bucket, by.clone());
                    let stop = stopped.remove(&bucket);
                    if n < since || before.is_none_or(|before| before == by) {
                        continue;
                    }
                    let stop =
                        stop.unwrap_or_else(|| panic!("{bucket:?} starts at {by} unstopped"));
                    gaps.push(at.duration_since(stop));
                }
                Action::Stopped(bucket) => {
                    stopped.insert(bucket, at);
                }
                Action::Became | Action::Drop(_) | Action::Gate(_) => {}
            }
        }
        gaps.sort();
        gaps
    }

    /// Returns all identities under which replicas have worked.
    pub(super) fn holders(&self) -> BTreeSet<Holder> {
        self.entries().into_iter().map(|entry| entry.by).collect()
    }

    /// Returns the number of Pods whose workers may currently start writes.
    pub(super) fn open_gates(&self) -> usize {
        let mut gates = BTreeMap::new();
        for Entry { by, action, .. } in self.entries() {
            if let Action::Gate(is_open) = action {
                gates.insert(by.pod, is_open);
            }
        }
        gates.values().filter(|is_open| **is_open).count()
    }
}

impl Workers {
    pub(super) fn new(log: &Log, stored_epoch: Option<Epoch>) -> Self {
        Self {
            log: log.clone(),
            stored_epoch,
            ..Self::default()
        }
    }

    fn record(&self, action: Action) {
        let holder = self.holder.lock().unwrap().clone();
        let (at, by) = (Instant::now(), holder.expect("only holders work"));
        self.log.0.lock().unwrap().push(Entry { at, by, action });
    }
}

impl Work for Workers {
    fn became(&self, holder: Holder) {
        *self.holder.lock().unwrap() = Some(holder);
        self.record(Action::Became);
    }

    fn own(&self, buckets: &[(Bucket, Epoch)]) {
        for (bucket, epoch) in buckets {
            self.record(Action::Own(*bucket, *epoch));
        }
    }

    fn release(&self, buckets: &[(Bucket, Epoch)]) {
        for (bucket, epoch) in buckets.iter().copied() {
            let workers = self.clone();
            tokio::spawn(async move {
                tokio::time::sleep(FINISHING).await;
                workers.record(Action::Stopped(bucket));
                let handle = workers.handle.get().unwrap();
                handle.input(Input::Released { bucket, epoch });
            });
        }
    }

    fn drop_buckets(&self, buckets: &[Bucket]) {
        for bucket in buckets {
            self.record(Action::Drop(*bucket));
        }
    }

    fn gate(&self, open: bool) {
        // A gate shuts also after a life has ended.
        if self.holder.lock().unwrap().is_some() {
            self.record(Action::Gate(open));
        }
    }

    fn standby(&self, _buckets: Vec<Bucket>) {}

    fn survey(&self) -> BoxFuture<'_, Vec<Epoch>> {
        Box::pin(async { self.stored_epoch.into_iter().collect() })
    }
}
