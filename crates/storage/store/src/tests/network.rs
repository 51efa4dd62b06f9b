//! Puts faults between gateways and a store in memory, and checks what they do to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{tasks::Tasks, testing::seeded::Seeded, time::Clock};
use bytes::Bytes;
use futures::FutureExt as _;
use object_store::{PutMode, UpdateVersion, memory::InMemory};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::{
    Bucket, Lease,
    failure::Failure,
    fingerprint::sha256,
    format::{DataFolder, head_name},
    head::Head,
    keys::Keys,
    objects::{Listed, Object, Objects, Prefixed, Request},
};

/// Faults of the store, which all gateways see.
#[derive(Clone, Copy, Default)]
pub(super) struct Weather {
    /// Requests take no time, for tests on the real clock.
    pub(super) is_instant: bool,
    pub(super) is_down: bool,
    /// Time that each write takes before it arrives.
    pub(super) write_delay: Duration,
    pub(super) drops_tenth_head_write: bool,
    /// Reads work, and writes fail.
    pub(super) is_full: bool,
    /// Percentage of answers that are lost, and of conditional writes that get a 409 and write nothing.
    pub(super) losses: u64,
    /// Percentage of requests that get a 503, and have no effect.
    pub(super) errors: u64,
    /// Some requests take seconds, some arrive long after their timeout, and some freeze their gateway.
    pub(super) is_rough: bool,
    pub(super) ignores_if_none_match: bool,
    pub(super) ignores_if_match: bool,
    /// `ETag`s have quotes, but `If-Match` holds only without them, as on Ceph.
    pub(super) wants_bare_etags: bool,
    /// Writes into the folder of the journal `g0` get a 503, as when S3 throttles a prefix.
    pub(super) throttles_g0: bool,
    /// Writes of more bytes below `data/` get a 413.
    pub(super) body_limit: Option<usize>,
}

pub(super) struct Store {
    objects: Prefixed,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) weather: Mutex<Weather>,
    pub(super) random: Mutex<Seeded>,
    /// Each head as it was last written, and when.
    pub(super) heads: Mutex<BTreeMap<String, (Head, Instant)>>,
    /// By journal and epoch, once the journal is open.
    pub(super) leases: Mutex<BTreeMap<(String, u64), Lease>>,
    pub(super) block_reads: Mutex<u64>,
    pub(super) commit_reads: Mutex<u64>,
    /// The first rule that was broken.
    pub(super) broken: Mutex<Option<String>>,
}

/// As on S3, equal bytes have an equal `ETag`.
fn version_of(bytes: &[u8]) -> UpdateVersion {
    UpdateVersion {
        e_tag: Some(format!("\"{}\"", sha256(bytes))),
        version: None,
    }
}

fn at_once<T>(request: Request<'_, T>) -> T {
    let request = tokio::task::unconstrained(request);
    request.now_or_never().unwrap().unwrap()
}

impl Store {
    pub(super) fn new(seed: u64, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            objects: Prefixed::new(Arc::new(InMemory::new()), "fleet/eu"),
            clock,
            weather: Mutex::default(),
            random: Mutex::new(Seeded::new(seed)),
            heads: Mutex::default(),
            leases: Mutex::default(),
            block_reads: Mutex::default(),
            commit_reads: Mutex::default(),
            broken: Mutex::default(),
        })
    }

    pub(super) fn require(&self, holds: bool, rule: &str) {
        if !holds {
            self.broken.lock().get_or_insert_with(|| rule.to_owned());
        }
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.random.lock().below(bound)
    }

    pub(super) fn millis(&self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below(to - from))
    }

    pub(super) fn read(&self, name: &str) -> Option<Bytes> {
        at_once(self.objects.get(name)).map(|object| object.bytes)
    }

    pub(super) fn write(&self, name: &str, bytes: Bytes) {
        at_once(self.objects.put(name, bytes, PutMode::Overwrite));
    }

    pub(super) fn list(&self, folder: &str) -> Vec<Listed> {
        at_once(self.objects.list(folder))
    }

    pub(super) fn names_with(&self, part: &str) -> Vec<String> {
        let all = self.list("data").into_iter().filter(|it| it.bytes > 0);
        all.map(|it| it.name)
            .filter(|it| it.contains(part) && !it.contains("/probe-"))
            .collect()
    }

    pub(super) fn remove(&self, names: &[String]) {
        at_once(self.objects.delete(names));
    }

    pub(super) fn backup(&self) -> Vec<(String, Bytes)> {
        let all = ["data", "heads"].into_iter().flat_map(|it| self.list(it));
        all.map(|it| (it.name.clone(), self.read(&it.name).unwrap()))
            .collect()
    }

    pub(super) fn put_back(&self, backup: &[(String, Bytes)]) {
        self.remove(&Vec::from_iter(self.backup().into_iter().map(|it| it.0)));
        for (name, bytes) in backup {
            self.write(name, bytes.clone());
        }
        self.heads.lock().clear();
    }

    pub(super) fn head(&self, journal: &str) -> Head {
        Head::parse(&self.read(&head_name(journal)).unwrap()).unwrap()
    }

    fn put(&self, name: &str, bytes: Bytes, mode: &PutMode) -> Option<UpdateVersion> {
        let (weather, found) = (*self.weather.lock(), self.read(name));
        let holds = match mode {
            PutMode::Overwrite => true,
            _ if self.below(100) < weather.losses => false,
            PutMode::Create => found.is_none() || weather.ignores_if_none_match,
            PutMode::Update(version) => {
                let tag = found.and_then(|it| version_of(&it).e_tag);
                let bare = tag.as_ref().map(|it| it.replace('"', ""));
                let wanted = if weather.wants_bare_etags { bare } else { tag };
                (wanted.is_some() && wanted == version.e_tag) || weather.ignores_if_match
            }
        };
        if !holds {
            return None;
        }
        if let Some(journal) = name.strip_prefix("heads/") {
            let head: Head = serde_json::from_slice(&bytes).unwrap();
            self.require(head.format == 3, "a journal is held in an older format");
            let now = self.clock.instant();
            let written = (head.clone(), now);
            if let Some((old, _)) = self.heads.lock().insert(journal.to_owned(), written) {
                let rise = u64::from(old.incarnation != head.incarnation);
                self.require(head.epoch == old.epoch + rise, "an epoch has two holders");
                if rise == 1 && !old.phase.is_closed() && head.holder != old.holder {
                    let lease = self.leases.lock().remove(&(journal.to_owned(), old.epoch));
                    self.require(
                        !lease.is_some_and(|it| it.is_valid()),
                        "a head is taken during its lease",
                    );
                }
            }
        }
        let version = version_of(&bytes);
        self.write(name, bytes);
        Some(version)
    }

    fn delete(&self, names: &[String]) {
        for (head, _) in self.heads.lock().values() {
            let checkpoint = head.checkpoint.as_ref();
            let needed = checkpoint.map(|id| DataFolder::of(&head.id).checkpoint(id));
            let is_kept = needed.is_none_or(|needed| !names.contains(&needed));
            self.require(is_kept, "the checkpoint of a head is deleted");
        }
        self.remove(names);
    }
}

/// Faults of one gateway, each with the time at which it ends.
#[derive(Clone, Copy, Default)]
pub(super) struct Trouble {
    pub(super) is_dead: bool,
    head_writes: u64,
    /// Makes each deletion fail.
    pub(super) deletion: Option<fn() -> Failure>,
    /// Makes each read of a block fail. For a timeout, the read hangs.
    pub(super) block_read: Option<fn() -> Failure>,
    pub(super) frozen: Option<Instant>,
    pub(super) cut: Option<Instant>,
    /// Requests arrive, but answers don't.
    pub(super) deaf: Option<Instant>,
    /// Writes below `data/` hang, as with a wrong MTU.
    pub(super) drops_data: bool,
    /// Writes of heads get a 409, once the gateway isn't deaf. Commits go on.
    pub(super) heads_refused: Option<Instant>,
}

/// One gateway's way to the store.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) store: Arc<Store>,
    pub(super) trouble: Arc<Mutex<Trouble>>,
    /// Those of all heads that the gateway has tried to write.
    incarnations: Arc<Mutex<BTreeSet<String>>>,
}

impl Link {
    pub(super) fn new(store: &Arc<Store>) -> Self {
        Self {
            store: Arc::clone(store),
            trouble: Arc::default(),
            incarnations: Arc::default(),
        }
    }

    pub(super) fn bucket(&self, keys: &str) -> Bucket {
        let keys = Keys::parse(keys).unwrap();
        Bucket::of("s3://test/fleet/eu", Arc::new(self.clone()), keys)
    }

    fn has(&self, fault: impl Fn(&Trouble) -> Option<Instant>) -> bool {
        fault(&self.trouble.lock()).is_some_and(|until| self.store.clock.instant() < until)
    }

    /// Waits while the gateway is frozen, and for ever if it is dead.
    pub(super) async fn awake(&self) {
        while self.has(|it| it.frozen) {
            let until = self.trouble.lock().frozen;
            base::wait::sleep_until(self.store.clock.as_ref(), until).await;
        }
        if self.trouble.lock().is_dead {
            pending::<()>().await;
        }
    }

    fn check_holder(&self, name: &str, bytes: &[u8]) {
        let mut own = self.incarnations.lock();
        if name.starts_with("heads/") {
            own.extend(Head::parse(bytes).map(|it| it.incarnation));
        } else if name.contains("/block-") || name.contains("/checkpoint-") {
            let is_taken =
                |(head, _): &(Head, _)| name.contains(&head.id) && !own.contains(&head.incarnation);
            let is_stale =
                self.store.heads.lock().values().any(is_taken) && !self.trouble.lock().is_dead;
            self.store.require(
                !is_stale,
                "a replaced holder begins to upload a block or checkpoint",
            );
        }
    }

    async fn travel(&self, weather: Weather) {
        if weather.is_rough && self.store.below(100) < 2 {
            sleep(self.store.millis(0, 4_000)).await;
        } else if !weather.is_instant {
            sleep(self.store.millis(5, 40)).await;
        }
    }

    fn request<T: Send + 'static>(
        &self,
        is_write: bool,
        effect: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> Request<'_, T> {
        async move {
            self.awake().await;
            let store = Arc::clone(&self.store);
            let weather = *store.weather.lock();
            if weather.is_down || self.has(|it| it.cut) {
                return pending().await;
            }
            if weather.is_full && is_write {
                return Err(Failure::Passing("status 507".to_owned()));
            }
            if weather.errors > 0 && store.below(100) < weather.errors {
                self.travel(weather).await;
                return Err(Failure::Passing("status 503".to_owned()));
            }
            if weather.is_rough && store.below(1_000) < 3 {
                let until = store.clock.instant() + store.millis(5_000, 30_000);
                self.trouble.lock().frozen = Some(until);
            }
            if weather.is_rough && store.below(1_000) < 5 {
                Tasks::new().spawn("late request", async move {
                    sleep(store.millis(5_000, 30_000)).await;
                    effect(&store);
                });
                return pending().await;
            }
            if is_write && !weather.write_delay.is_zero() {
                sleep(weather.write_delay).await;
            }
            self.travel(weather).await;
            let answer = effect(&store);
            self.travel(weather).await;
            self.awake().await;
            if self.has(|it| it.deaf) || store.below(100) < weather.losses {
                return Err(Failure::Passing("the answer is lost".to_owned()));
            }
            Ok(answer)
        }
        .boxed()
    }
}

impl Objects for Link {
    fn put(&self, name: &str, bytes: Bytes, mode: PutMode) -> Request<'_, Option<UpdateVersion>> {
        self.check_holder(name, &bytes);
        if name.starts_with("heads/") && self.store.weather.lock().drops_tenth_head_write {
            let count = &mut self.trouble.lock().head_writes;
            *count += 1;
            if count.is_multiple_of(10) {
                return pending().boxed();
            }
        }
        if name.starts_with("data/") && self.trouble.lock().drops_data {
            return pending().boxed();
        }
        if self.store.weather.lock().throttles_g0 && name.contains(&self.store.head("g0").id) {
            return std::future::ready(Err(Failure::Passing("status 503".to_owned()))).boxed();
        }
        let body_limit = self.store.weather.lock().body_limit;
        if name.starts_with("data/") && body_limit.is_some_and(|limit| bytes.len() > limit) {
            return std::future::ready(Err(Failure::Lasting("status 413".to_owned()))).boxed();
        }
        let is_refused = name.starts_with("heads/")
            && self.has(|it| it.heads_refused)
            && !self.has(|it| it.deaf);
        let name = name.to_owned();
        self.request(true, move |store| {
            (!is_refused).then(|| store.put(&name, bytes, &mode))?
        })
    }

    fn get(&self, name: &str) -> Request<'_, Option<Object>> {
        let failure = self.trouble.lock().block_read;
        if let Some(failure) = failure.filter(|_| name.contains("/block-")) {
            return match failure() {
                Failure::Timeout => pending().boxed(),
                failure => std::future::ready(Err(failure)).boxed(),
            };
        }
        let name = name.to_owned();
        self.request(false, move |store| {
            *store.block_reads.lock() += u64::from(name.contains("/block-"));
            *store.commit_reads.lock() += u64::from(name.contains("/commit-"));
            let bytes = store.read(&name)?;
            let version = version_of(&bytes);
            Some(Object { bytes, version })
        })
    }

    fn list(&self, folder: &str) -> Request<'_, Vec<Listed>> {
        let weather = *self.store.weather.lock();
        // A holder that freezes before it cleans up wakes among its successor's objects.
        if weather.is_rough && folder.starts_with("data/") && self.store.below(100) < 4 {
            let until = self.store.clock.instant() + self.store.millis(12_000, 20_000);
            self.trouble.lock().frozen = Some(until);
        }
        let folder = folder.to_owned();
        self.request(false, move |store| store.list(&folder))
    }

    fn delete(&self, names: &[String]) -> Request<'_, ()> {
        if let Some(failure) = self.trouble.lock().deletion {
            return std::future::ready(Err(failure())).boxed();
        }
        let names = names.to_vec();
        self.request(true, move |store| store.delete(&names))
    }

    fn keeps_versions(&self) -> bool {
        false
    }
}
