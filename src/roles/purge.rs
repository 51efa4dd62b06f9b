//! Purges each journal of a gateway in time or on request, and slowly enough that senders don't notice (ADR 0060).

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use parking_lot::Mutex;
use prometheus::{PullingGauge, Registry};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::spawn_until_stopped;
use base::{Millis, tasks::Tasks, time::Clock};
use journal::wal::{PurgeLimit, Wal};
use ops::erasure::{PurgeAnswer, PurgeRequest, Purging};
use store::{CacheFolders, Leftover};

/// Rate at which the purges of all journals of a gateway read together.
const BYTES_PER_SECOND: u64 = 8 * 1_024 * 1_024;

/// Interval at which a journal's age is looked at, and at which a purge that can't go on tries again.
const CHECK_EVERY: Duration = Duration::from_secs(1);

const UNDELETED: &str = "the store hasn't deleted its old objects: `zen-fabric check` says why";

/// What the purges of a gateway's journals share.
#[derive(Debug)]
pub(super) struct Purger {
    limit: Duration,
    clock: Arc<dyn Clock>,
    /// Held during the pause that follows a step, but not during the step, which may wait for a store.
    pause: tokio::sync::Mutex<()>,
    caches: CacheFolders,
    /// The stored journals that were opened, each with a token that is cancelled when it closes.
    served: Mutex<BTreeMap<String, CancellationToken>>,
}

/// The purges of one journal.
#[derive(Debug)]
pub(super) struct JournalPurge {
    purger: Arc<Purger>,
    wal: Arc<Wal>,
    /// `None`: the journal is the local one.
    stored_name: Option<String>,
    progress: Mutex<Progress>,
    requested: Notify,
}

/// How far the purges on request have come. Each number is that of the first segment that stays.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    wanted: u32,
    on_disk: u32,
    in_store: u32,
    /// As `in_store`, if the store has failed to delete what the checkpoint replaces.
    in_checkpoint: u32,
    needs_checkpoint: bool,
}

impl Purger {
    /// `cache_dir` has the caches of stored journals.
    pub(super) fn new(limit: Duration, cache_dir: PathBuf, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            limit,
            clock,
            pause: tokio::sync::Mutex::default(),
            caches: CacheFolders::at(&cache_dir),
            served: Mutex::default(),
        })
    }

    pub(super) fn start(
        self: &Arc<Self>,
        wal: &Arc<Wal>,
        stored_name: Option<&str>,
        registry: &Registry,
        tasks: &Tasks,
    ) -> prometheus::Result<Arc<JournalPurge>> {
        self.register_gauges(wal, registry)?;
        let purge = Arc::new(JournalPurge {
            purger: Arc::clone(self),
            wal: Arc::clone(wal),
            stored_name: stored_name.map(str::to_owned),
            progress: Mutex::default(),
            requested: Notify::new(),
        });
        if let Some(name) = stored_name {
            self.served.lock().insert(name.to_owned(), tasks.token());
        }
        let running = Arc::clone(&purge);
        spawn_until_stopped(tasks, "journal-purge", async move {
            loop {
                running.wait_and_purge().await;
            }
        });
        Ok(purge)
    }

    fn register_gauges(&self, wal: &Arc<Wal>, registry: &Registry) -> prometheus::Result<()> {
        let (wal, clock, limit) = (Arc::downgrade(wal), Arc::clone(&self.clock), self.limit);
        let age = move || Some(clock.now().since(wal.upgrade()?.oldest_segment_begun_at()?));
        registry.register(Box::new(PullingGauge::new(
            "journal_oldest_segment_seconds",
            "Age of the journal's oldest file, which can have delivered payloads",
            Box::new(move || age().unwrap_or_default().as_secs_f64()),
        )?))?;
        registry.register(Box::new(PullingGauge::new(
            "journal_purge_within_seconds",
            "Age that no file of the journal should reach",
            Box::new(move || limit.as_secs_f64()),
        )?))
    }

    /// Returns a sentence for each copy of a journal on the volume that no purge reaches. It blocks.
    fn leftovers(&self) -> Vec<String> {
        let is_served = |name: &str| {
            self.served
                .lock()
                .get(name)
                .is_some_and(|it| !it.is_cancelled())
        };
        let leftovers = self.caches.leftovers(is_served);
        for leftover in &leftovers {
            if let Leftover::Unreadable(error) = leftover {
                warn!(%error, "an erasure can't tell whether a cache has payloads");
            }
        }
        leftovers.iter().map(Leftover::to_string).collect()
    }

    /// A purge begins at half of the limit, which leaves it the other half.
    fn due_if_begun_by(&self) -> Millis {
        let half = i64::try_from(self.limit.as_millis() / 2).unwrap_or(i64::MAX);
        Millis(self.clock.now().0.saturating_sub(half))
    }
}

impl JournalPurge {
    fn due(&self) -> Option<PurgeLimit> {
        let progress = *self.progress.lock();
        if progress.wanted > progress.on_disk {
            return Some(PurgeLimit::Segment(progress.wanted - 1));
        }
        let begun_by = self.purger.due_if_begun_by();
        let is_old = self.wal.oldest_segment_begun_at()? <= begun_by;
        is_old.then_some(PurgeLimit::BegunBy(begun_by))
    }

    async fn wait_and_purge(&self) {
        let limit = loop {
            if let Some(limit) = self.due() {
                break limit;
            }
            timeout(CHECK_EVERY, self.requested.notified()).await.ok();
        };
        loop {
            let step = self.wal.purge_step(limit).await;
            if step.is_done {
                break;
            }
            if step.bytes_read == 0 {
                sleep(CHECK_EVERY).await;
            } else {
                let micros = step.bytes_read.saturating_mul(1_000_000) / BYTES_PER_SECOND;
                let _alone = self.purger.pause.lock().await;
                sleep(Duration::from_micros(micros)).await;
            }
        }
        let mut progress = self.progress.lock();
        progress.needs_checkpoint = true;
        if let PurgeLimit::Segment(last) = limit {
            progress.on_disk = last + 1;
        }
    }

    pub(super) fn take_checkpoint_request(&self) -> bool {
        std::mem::take(&mut self.progress.lock().needs_checkpoint)
    }

    pub(super) fn mark(&self) -> u32 {
        self.progress.lock().on_disk
    }

    pub(super) fn note_cleanup(&self, mark: u32, is_complete: bool) {
        let mut progress = self.progress.lock();
        progress.in_checkpoint = mark;
        if is_complete {
            progress.in_store = mark;
        }
    }
}

impl Purging for JournalPurge {
    fn is_overdue(&self) -> bool {
        let (begun_at, now) = (self.wal.oldest_segment_begun_at(), self.purger.clock.now());
        begun_at.is_some_and(|at| now.since(at) > self.purger.limit)
    }

    fn poll(&self, request: PurgeRequest) -> PurgeAnswer {
        let newest = self.wal.newest_segment();
        let up_to = request.up_to.map_or(newest, |it| it.min(newest));
        let progress = {
            let mut progress = self.progress.lock();
            progress.wanted = progress.wanted.max(up_to.saturating_add(1));
            *progress
        };
        self.requested.notify_one();
        let (has_ended, remains) = if self.stored_name.is_some() {
            let has_ended = progress.in_checkpoint > up_to;
            let has_failed = has_ended && progress.in_store <= up_to;
            (
                has_ended,
                Vec::from_iter(has_failed.then(|| UNDELETED.to_owned())),
            )
        } else {
            (progress.on_disk > up_to, self.purger.leftovers())
        };
        PurgeAnswer {
            up_to,
            has_ended,
            seconds_left: self.wal.bytes_up_to(up_to).div_ceil(BYTES_PER_SECOND),
            purge_within_seconds: self.purger.limit.as_secs(),
            remains,
        }
    }
}
