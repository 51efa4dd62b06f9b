//! Connects the supervisor with the task of one queue.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{
    EntryPolicy,
    health::QueueHealth,
    metrics::{DestinationSeries, Metrics},
    objects::UsedObjects,
};
use api::decision::QueueSpec;
use base::QueueId;

pub(super) struct QueueLink {
    pub(super) id: QueueId,
    /// The spec when the queue was opened. Its names never change.
    pub(super) spec: QueueSpec,
    pub(super) destination: fan_out::Name,
    /// When the first journal of this process opened the queue.
    pub(super) opened_at: Arc<Instant>,
    pub(super) wakeup: Notify,
    /// Set when an object has changed from which the queue's receiver was made.
    pub(super) must_look_up: AtomicBool,
    /// Set when events were dropped, discarded or skipped.
    pub(super) must_forget_removed: AtomicBool,
    /// Set by the task after it has updated `health`.
    pub(super) has_reported: AtomicBool,
    /// Set by the task after each lookup. Even with unchanged objects, a Secret may be readable again, and need a watch.
    pub(super) has_looked_up: AtomicBool,
    /// Set once the dead letters from before the gateway's start are counted against the limit of `giveUpOn`.
    pub(super) has_recalled_rejections: AtomicBool,
    /// Number of waiting events at the last review.
    pub(super) backlog: AtomicU64,
    pub(super) policy: Mutex<EntryPolicy>,
    pub(super) health: Mutex<QueueHealth>,
    pub(super) last_letter_reason: Mutex<Option<String>>,
    pub(super) used_objects: Mutex<UsedObjects>,
    series: OnceLock<Arc<DestinationSeries>>,
}

impl QueueLink {
    pub(super) fn new(
        id: QueueId,
        spec: QueueSpec,
        policy: EntryPolicy,
        opened_at: Arc<Instant>,
    ) -> Self {
        Self {
            id,
            destination: fan_out::Name::new(&spec.ingestor.namespace, &spec.forward.destination),
            spec,
            opened_at,
            wakeup: Notify::new(),
            must_look_up: AtomicBool::new(false),
            must_forget_removed: AtomicBool::new(false),
            has_reported: AtomicBool::new(false),
            has_looked_up: AtomicBool::new(false),
            has_recalled_rejections: AtomicBool::new(false),
            backlog: AtomicU64::new(0),
            policy: Mutex::new(policy),
            health: Mutex::default(),
            last_letter_reason: Mutex::default(),
            used_objects: Mutex::default(),
            series: OnceLock::new(),
        }
    }

    /// Returns the Destination's metrics. The first call adds them, so a queue that never had an event has none.
    pub(super) fn series(&self, metrics: &Metrics) -> &Arc<DestinationSeries> {
        let (namespace, name) = (
            &self.spec.ingestor.namespace,
            &self.spec.forward.destination,
        );
        self.series
            .get_or_init(|| metrics.series_of(namespace, name))
    }

    pub(super) fn has_series(&self) -> bool {
        self.series.get().is_some()
    }

    pub(super) fn request(&self, flag: &AtomicBool) {
        flag.store(true, Relaxed);
        self.wakeup.notify_one();
    }
}
