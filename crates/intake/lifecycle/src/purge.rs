//! Purges each journal of a gateway in time or on request, and slowly enough that senders don't notice (ADR 0061).

mod progress;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use prometheus::{PullingGauge, Registry};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::progress::{Progress, Stage};
use crate::Environment;
use admin::erasure::{PurgeAnswer, PurgeRequest, Purging};
use base::{Millis, planted, tasks::Tasks, time::Clock};
use journal::wal::{PurgeLimit, Wal};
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
    is_stored: bool,
    pub(super) progress: Mutex<Progress>,
    requested: Notify,
}

impl Purger {
    pub(super) fn new(environment: &Environment) -> Arc<Self> {
        Arc::new(Self {
            limit: environment.config.purge.within,
            clock: Arc::clone(&environment.clock),
            pause: tokio::sync::Mutex::default(),
            caches: environment.caches.clone(),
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
            is_stored: stored_name.is_some(),
            progress: Mutex::default(),
            requested: Notify::new(),
        });
        if let Some(name) = stored_name {
            self.served.lock().insert(name.to_owned(), tasks.token());
        }
        let running = Arc::clone(&purge);
        tasks.spawn_until_stopped("journal-purge", async move {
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
        if let Some(last) = self.progress.lock().requested_segment() {
            return Some(PurgeLimit::Segment(last));
        }
        let begun_by = self.purger.due_if_begun_by();
        let is_old = self.wal.oldest_segment_begun_at()? <= begun_by;
        (is_old && !planted!(PurgeIgnoresAge)).then_some(PurgeLimit::BegunBy(begun_by))
    }

    /// Purges without pauses, for a gateway that has no senders any more.
    pub(super) async fn purge_at_once(&self) {
        let limit = PurgeLimit::Segment(self.wal.newest_segment());
        loop {
            let step = self.wal.purge_step(limit).await;
            if step.is_done {
                return;
            }
            if step.bytes_read == 0 {
                sleep(CHECK_EVERY / 20).await;
            }
        }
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
        self.progress.lock().note_purge(limit);
    }
}

impl Purging for JournalPurge {
    fn poll(&self, request: PurgeRequest) -> PurgeAnswer {
        let newest = self.wal.newest_segment();
        let up_to = request.up_to.map_or(newest, |it| it.min(newest));
        let stage = self.progress.lock().request(up_to);
        self.requested.notify_one();
        let (has_ended, remains) = match stage {
            // Each gateway has one local journal, so that answers for the rest of its volume.
            _ if !self.is_stored => (stage != Stage::OnDisk, self.purger.leftovers()),
            Stage::InCheckpoint if planted!(PurgeEndsBeforeCheckpoint) => (true, Vec::new()),
            Stage::Undeleted if planted!(FailedDeletionCountsAsDone) => (true, Vec::new()),
            Stage::OnDisk | Stage::InCheckpoint => (false, Vec::new()),
            Stage::Undeleted => (true, vec![UNDELETED.to_owned()]),
            Stage::Gone => (true, Vec::new()),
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
