//! Answers the calls `Pace` of cores, from the limiters and the lanes that the queues' tasks use.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::{EntryOrder, Forwarder, IngestorTable, limiter::Limiter, link::QueueLink};
use base::{
    DestinationUid, LogId, QueueId,
    pace::{Bounds, Marks, Share, Usage},
    time::Clock,
};
use delivery::{lanes::Lanes, shares::Limit};
use journal::{
    forward::ForwardQueues,
    pace::{Ask, PaceAnswer, Paced, Subject},
};

/// The lanes of an ordered queue whose task runs.
pub(super) struct SharedLanes {
    pub(super) lanes: Mutex<Lanes>,
    link: Arc<QueueLink>,
}

/// Time for which a limiter outlasts its queues, as while their Secret is missing. It is the longest `period`.
const UNUSED_KEPT_FOR: Duration = Duration::from_hours(1);

struct KeptLimiter {
    limiter: Arc<Limiter>,
    used_at: Instant,
}

pub(super) struct Pacing {
    log: LogId,
    queues: Arc<dyn ForwardQueues>,
    ingestors: Arc<dyn IngestorTable>,
    clock: Arc<dyn Clock>,
    /// By the Destination's UID.
    limiters: Mutex<HashMap<String, KeptLimiter>>,
    /// By the queue's id.
    lanes: Mutex<HashMap<QueueId, Weak<SharedLanes>>>,
}

impl fmt::Debug for Pacing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pacing").finish_non_exhaustive()
    }
}

impl Pacing {
    pub(super) fn new(gateway: &Forwarder) -> Self {
        Self {
            log: gateway.log,
            queues: Arc::clone(&gateway.queues),
            ingestors: Arc::clone(&gateway.ingestors),
            clock: Arc::clone(&gateway.clock),
            limiters: Mutex::default(),
            lanes: Mutex::default(),
        }
    }

    /// Returns the limiter that all queues of a Destination share, with the limit that was just read.
    pub(super) fn limiter(&self, destination_uid: String, limit: Limit) -> Arc<Limiter> {
        let mut limiters = self.limiters.lock();
        let kept = limiters
            .entry(destination_uid)
            .or_insert_with(|| KeptLimiter {
                limiter: Arc::new(Limiter::new(limit, Arc::clone(&self.clock))),
                used_at: self.clock.instant(),
            });
        kept.limiter.set_limit(limit);
        Arc::clone(&kept.limiter)
    }

    /// Returns empty lanes for a queue, of which cores are told until they are dropped.
    pub(super) fn new_lanes(&self, link: &Arc<QueueLink>) -> Arc<SharedLanes> {
        let lanes = Arc::new(SharedLanes {
            lanes: Mutex::default(),
            link: Arc::clone(link),
        });
        self.lanes
            .lock()
            .insert(link.id.clone(), Arc::downgrade(&lanes));
        lanes
    }

    pub(super) fn sweep(&self) {
        let now = self.clock.instant();
        self.limiters.lock().retain(|_, kept| {
            if Arc::strong_count(&kept.limiter) > 1 {
                kept.used_at = now;
            }
            now < kept.used_at + UNUSED_KEPT_FOR
        });
        self.lanes.lock().retain(|_, it| it.strong_count() > 0);
    }

    fn usage(&self, destination: &DestinationUid, share: Option<Share>) -> Usage {
        let limiters = self.limiters.lock();
        let kept = limiters.get(&*destination.0);
        kept.map(|it| it.limiter.pace(share)).unwrap_or_default()
    }

    /// `None`: the queue may have ordered events that aren't in lanes yet.
    fn marks(&self, queue: &QueueId, bounds: Option<Bounds>) -> Option<Marks> {
        // An event that the journal lacks after this moment was acknowledged after it.
        let now = self.clock.now();
        let Some(shared) = self.lanes.lock().get(queue).and_then(Weak::upgrade) else {
            let is_unordered = self.ingestors.entry_policy(queue).order == EntryOrder::Unordered;
            let holds_up_nobody = is_unordered || self.queues.oldest_after(queue, None).is_none();
            return holds_up_nobody.then(|| Lanes::default().marks(now, true));
        };
        let mut lanes = shared.lanes.lock();
        if bounds.is_some_and(|bounds| lanes.set_bounds(self.log, bounds)) {
            shared.link.wakeup.notify_one();
        }
        let are_all_read = self
            .queues
            .oldest_after(queue, lanes.read_up_to())
            .is_none();
        Some(lanes.marks(now, are_all_read))
    }
}

impl Paced for Pacing {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer {
        let mut answer = PaceAnswer::default();
        for Ask {
            destination,
            subject,
            ..
        } in asks
        {
            match subject {
                Subject::Limit(share) => {
                    let usage = self.usage(&destination, share);
                    answer.usages.push((destination, usage));
                }
                Subject::Order(queue, bounds) => {
                    let marks = self.marks(&queue, bounds);
                    answer.marks.extend(marks.map(|marks| (queue, marks)));
                }
            }
        }
        answer
    }
}
