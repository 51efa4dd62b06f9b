//! Purges each journal of a gateway in time, and slowly enough that senders don't notice (ADR 0060).

use std::{sync::Arc, time::Duration};

use prometheus::{PullingGauge, Registry};
use tokio::{sync::Mutex, time::sleep};

use super::spawn_until_stopped;
use base::{Millis, tasks::Tasks, time::Clock};
use journal::wal::Wal;

/// Rate at which the purges of all journals of a gateway read together.
const BYTES_PER_SECOND: u64 = 8 * 1_024 * 1_024;

/// Interval at which a journal's age is looked at, and at which a purge that can't go on tries again.
const CHECK_EVERY: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Purger {
    limit: Duration,
    clock: Arc<dyn Clock>,
    /// Held during the pause that follows a step, but not during the step, which may wait for a store.
    pause: Arc<Mutex<()>>,
}

impl Purger {
    pub(super) fn new(limit: Duration, clock: Arc<dyn Clock>) -> Self {
        Self {
            limit,
            clock,
            pause: Arc::default(),
        }
    }

    /// Calls `after_purge` whenever old segments are gone.
    pub(super) fn start(
        &self,
        wal: &Arc<Wal>,
        registry: &Registry,
        tasks: &Tasks,
        after_purge: impl Fn() + Send + 'static,
    ) -> prometheus::Result<()> {
        self.register_gauges(wal, registry)?;
        let (purger, wal) = (self.clone(), Arc::clone(wal));
        spawn_until_stopped(tasks, "journal-purge", async move {
            loop {
                purger.wait_and_purge(&wal).await;
                after_purge();
            }
        });
        Ok(())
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

    /// A purge begins at half of the limit, which leaves it the other half.
    fn due_if_begun_by(&self) -> Millis {
        let half = i64::try_from(self.limit.as_millis() / 2).unwrap_or(i64::MAX);
        Millis(self.clock.now().0.saturating_sub(half))
    }

    async fn wait_and_purge(&self, wal: &Wal) {
        let is_due = |begun_at| begun_at <= self.due_if_begun_by();
        while !wal.oldest_segment_begun_at().is_some_and(is_due) {
            sleep(CHECK_EVERY).await;
        }
        let begun_by = self.due_if_begun_by();
        loop {
            let step = wal.purge_step(begun_by).await;
            if step.is_done {
                return;
            }
            if step.bytes_read == 0 {
                sleep(CHECK_EVERY).await;
            } else {
                let micros = step.bytes_read.saturating_mul(1_000_000) / BYTES_PER_SECOND;
                let _alone = self.pause.lock().await;
                sleep(Duration::from_micros(micros)).await;
            }
        }
    }
}
