//! Watches the heads of all journals, and starts what `head` decides: takeovers, downloads and deletions of caches.

mod departure;
mod discovery;
mod jobs;
mod probes;
mod report;
mod round;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use base::{tasks::Tasks, time::Clock};
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::jobs::Job;
use crate::{
    Host, Lease, Settings, StartError, Status,
    cache::Caches,
    client::OpenRequest,
    context::{Context, Sizes},
    format::CheckpointId,
    head::{Head, Watch},
    metrics::Metrics,
    objects::Object,
    permits::ReceivedPermits,
    pulse::Pulse,
    tenure::{RELEASE_WITHIN, Tenure},
};

/// Time for which a gateway leaves a journal alone that it couldn't restore or run. Others try meanwhile.
const REST: Duration = Duration::from_mins(1);

/// Takes, serves and hands over the stored journals of one gateway. Clones share them.
#[derive(Clone)]
pub struct Keeper(Arc<Shared>);

struct Shared {
    context: Arc<Context>,
    had_own_cache: bool,
    /// Incarnations of the heads that this gateway held until its restart. Nobody renews them.
    ended_incarnations: OnceLock<BTreeSet<String>>,
    /// Shows that the store takes this gateway's writes while its own journal is damaged, so that it may adopt others.
    spare_lease: Lease,
    refusal: watch::Sender<Option<StartError>>,
    view: Mutex<View>,
    /// Those of all tenures, by journal. Probes must not wait for `view`, which is held during calls to the disk.
    leases: Mutex<BTreeMap<String, Lease>>,
    /// Locked after `view`, never before it.
    permits: Mutex<ReceivedPermits>,
}

/// What this gateway knows of the store.
#[derive(Default)]
struct View {
    journals: BTreeMap<String, Journal>,
    /// What would refuse a start now.
    objection: Option<String>,
    has_held_own: bool,
    /// `journals` has each that was created before this time. `None`: no round has read all heads yet.
    complete_at: Option<Instant>,
    /// True if no read of the last round has failed.
    are_heads_current: bool,
    /// Open from an attempt to read the own journal's head until one succeeds.
    own_head_read: Option<OpenRequest>,
}

#[derive(Default)]
struct Journal {
    /// `None` until the head has been read, and if it doesn't exist.
    sighting: Option<Sighting>,
    /// What this gateway does with the journal's cache. Jobs of one journal never overlap.
    job: Option<Arc<Job>>,
    /// True if the last job that was started deletes the cache.
    is_deleting: bool,
    /// Epoch and checkpoint of the head whose blocks were last fetched ahead.
    prefetched: Option<(u64, Option<CheckpointId>)>,
    rests_until: Option<Instant>,
    /// When a failed cache was last replaced without a rest.
    retried_at: Option<Instant>,
    /// The last epoch that this gateway has held, and has ended. Nobody serves a head that still has it.
    ended_epoch: Option<u64>,
    /// Why this gateway didn't take the journal, or gave it up. It stays until the journal is open again.
    problem: Option<String>,
    /// True if that problem lies in the store, and not in this gateway.
    has_damaged_data: bool,
}

struct Sighting {
    head: Result<Head, String>,
    /// `None`: this gateway has written the head itself, and hasn't read it since.
    object: Option<Object>,
    watch: Watch,
}

impl fmt::Debug for Keeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keeper")
            .field("settings", &self.0.context.settings)
            .finish_non_exhaustive()
    }
}

impl Keeper {
    /// Starts to watch the store, and returns at once. Stopping `tasks` releases all journals.
    ///
    /// # Errors
    /// The registry has the store's metrics already.
    pub fn start(
        settings: Settings,
        host: Arc<dyn Host>,
        clock: Arc<dyn Clock>,
        registry: &Registry,
        tasks: &Tasks,
    ) -> prometheus::Result<Self> {
        let surroundings = (
            Arc::clone(&settings.caches.own_cluster),
            settings.caches.sizes,
        );
        Self::start_in(surroundings, settings, host, clock, registry, tasks)
    }

    pub(crate) fn start_in(
        (caches, sizes): (Arc<dyn Caches>, Sizes),
        settings: Settings,
        host: Arc<dyn Host>,
        clock: Arc<dyn Clock>,
        registry: &Registry,
        tasks: &Tasks,
    ) -> prometheus::Result<Self> {
        let metrics = Metrics::register(registry)?;
        let pulse = Pulse::new(clock);
        let shared = Arc::new(Shared {
            had_own_cache: caches.exists(&settings.own_journal),
            ended_incarnations: OnceLock::new(),
            spare_lease: Lease::new(pulse.clone()),
            context: Context::new((caches, sizes), settings, host, pulse, metrics, tasks),
            refusal: watch::Sender::default(),
            view: Mutex::default(),
            leases: Mutex::default(),
            permits: Mutex::default(),
        });
        shared.context.settings.bucket.renew_credentials(tasks);
        let (watching, stop) = (Arc::clone(&shared), tasks.token());
        tasks.spawn("store keeper", async move {
            let refusal = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                never = watching.context.pulse.run() => never,
                never = watching.run_reports() => never,
                never = watching.renew_spare_lease() => never,
                refusal = watching.watch_heads() => refusal,
            };
            watching.view.lock().objection = Some(refusal.to_string());
            watching.refusal.send_replace(Some(refusal));
        });
        Ok(Self(shared))
    }

    /// Waits until it turns out that this gateway must not start. That can't happen once it has held its own journal.
    pub async fn refused(&self) -> StartError {
        let mut refusal = self.0.refusal.subscribe();
        loop {
            if let Some(refusal) = refusal.borrow_and_update().clone() {
                return refusal;
            }
            // It can't fail while `self` has the sender.
            refusal.changed().await.ok();
        }
    }

    /// Returns whether the gateway's own journal had a cache at the start, which shows that the store has worked.
    pub fn had_own_cache(&self) -> bool {
        self.0.had_own_cache
    }

    /// Returns the names of the journals that are known to exist, and the time at which those were all, if ever.
    pub fn journal_names(&self) -> (Vec<String>, Option<Instant>) {
        let view = self.0.view.lock();
        let journals = view.journals.iter();
        let existing = journals.filter(|(_, it)| it.sighting.is_some() || it.tenure().is_some());
        let mut names: Vec<_> = existing.map(|(name, _)| name.clone()).collect();
        if view.complete_at.is_none() && self.0.had_own_cache {
            names.push(self.0.context.settings.own_journal.clone());
        }
        (names, view.complete_at)
    }

    pub fn is_bucket_versioned(&self) -> bool {
        self.0.context.settings.bucket.objects.keeps_versions()
    }

    pub fn status(&self) -> Status {
        self.0.status()
    }

    /// Returns whether the store works, and nothing is known against the gateway's own journal. If that takes no
    /// events, it is then on its way: from an adopter, or through its restore.
    pub fn expects_own_journal(&self) -> bool {
        self.0.expects_own_journal(&self.0.view.lock())
    }

    /// Returns whether this gateway has failed to restore or run its own journal, and hasn't opened it since.
    pub fn has_own_journal_failed(&self) -> bool {
        let (view, own) = (self.0.view.lock(), &self.0.context.settings.own_journal);
        view.journals.get(own).is_some_and(Journal::has_failed)
    }

    /// Tells the other gateways that this one will release its journals, and takes no more.
    pub fn leave(&self) {
        self.0.context.leaving.cancel();
    }

    /// Lets each held journal begin a checkpoint within a second, so that its next holder reads few commits.
    pub fn request_checkpoints(&self) {
        let view = self.0.view.lock();
        for tenure in view.journals.values().filter_map(Journal::tenure) {
            tenure.request_checkpoint();
        }
    }

    /// Closes the adopted journals, and lets others take them at once. It takes 12 s at most.
    pub async fn release_adopted(&self) {
        let own = &self.0.context.settings.own_journal;
        self.release(|name| name != own).await;
    }

    /// Like [`Keeper::release_adopted`], but also for the gateway's own journal.
    pub async fn release_all(&self) {
        self.release(|_| true).await;
    }

    async fn release(&self, is_meant: impl Fn(&str) -> bool) {
        self.leave();
        let mut ends: Vec<CancellationToken> = Vec::new();
        for (name, journal) in &self.0.view.lock().journals {
            if let Some(job) = journal.job.as_ref().filter(|_| is_meant(name)) {
                job.stop.cancel();
                ends.push(job.ended.clone());
            }
        }
        let all_ended = futures::future::join_all(ends.iter().map(CancellationToken::cancelled));
        if timeout(RELEASE_WITHIN, all_ended).await.is_err() {
            warn!("a stored journal didn't close in time");
        }
    }
}

impl Shared {
    fn expects_own_journal(&self, view: &View) -> bool {
        let is_troubled = |own: &Journal| {
            own.has_failed() || own.tenure().is_some_and(|it| it.lease.is_stalled())
        };
        let own = view.journals.get(&self.context.settings.own_journal);
        view.complete_at.is_some()
            && view.objection.is_none()
            && !own.is_some_and(is_troubled)
            && self.twin_problem(view).is_none()
            && !self.context.client.has_overdue_request()
            && !self.context.upload_probe.bars_takeovers()
    }
}

impl Journal {
    fn tenure(&self) -> Option<&Arc<Tenure>> {
        self.job.as_ref()?.tenure.as_ref()
    }

    fn is_open(&self) -> bool {
        self.tenure().is_some_and(|it| it.running().is_some())
    }

    fn has_failed(&self) -> bool {
        let has_bad_head = self.sighting.as_ref().is_some_and(|it| it.head.is_err());
        (self.problem.is_some() || has_bad_head) && !self.is_open()
    }

    fn rests(&self, now: Instant) -> bool {
        self.rests_until.is_some_and(|at| now < at)
    }

    fn is_damaged(&self) -> bool {
        let has_bad_head = self.sighting.as_ref().is_some_and(|it| it.head.is_err());
        (self.has_damaged_data || has_bad_head) && !self.is_open()
    }

    /// Remembers why this gateway doesn't serve the journal, and logs that when it begins.
    fn note_problem(&mut self, name: &str, problem: String) {
        if self.problem.is_none() {
            warn!(journal = name, problem, "can't serve a stored journal");
        }
        self.problem = Some(problem);
    }

    fn is_served(&self, head: &Head, watch: &Watch) -> bool {
        !(head.phase.is_closed() || watch.is_silent() || self.ended_epoch == Some(head.epoch))
    }
}
