//! Answers the calls `Pace` of cores, from the limiters and the lanes that the queues' tasks use.

use std::{
    collections::HashMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::{Forwarder, limiter::Limiter, order::Orders};
use base::{
    DestinationUid, QueueId,
    pace::{Marks, Share, Usage},
    time::Clock,
};
use delivery::shares::Limit;
use reports::pace::{Ask, PaceAnswer, Paced, Subject};

/// Time for which a limiter outlasts its queues, as while their Secret is missing. It is the longest `period`.
const UNUSED_KEPT_FOR: Duration = Duration::from_hours(1);

struct KeptLimiter {
    limiter: Arc<Limiter>,
    used_at: Instant,
}

pub(super) struct LimitsAndOrder {
    clock: Arc<dyn Clock>,
    /// By the Destination's UID.
    limiters: Mutex<HashMap<String, KeptLimiter>>,
    pub(super) orders: Orders,
}

impl fmt::Debug for LimitsAndOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LimitsAndOrder").finish_non_exhaustive()
    }
}

impl LimitsAndOrder {
    pub(super) fn new(gateway: &Forwarder) -> Self {
        Self {
            clock: Arc::clone(&gateway.clock),
            limiters: Mutex::default(),
            orders: Orders::new(gateway),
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

    pub(super) fn sweep(&self) {
        let now = self.clock.instant();
        self.limiters.lock().retain(|_, kept| {
            if Arc::strong_count(&kept.limiter) > 1 {
                kept.used_at = now;
            }
            now < kept.used_at + UNUSED_KEPT_FOR
        });
    }

    fn usage(&self, destination: &DestinationUid, share: Option<Share>) -> Usage {
        let limiters = self.limiters.lock();
        let kept = limiters.get(&*destination.0);
        kept.map(|it| it.limiter.pace(share)).unwrap_or_default()
    }
}

impl Paced for LimitsAndOrder {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer {
        let mut answer = PaceAnswer {
            time: self.clock.now(),
            ..PaceAnswer::default()
        };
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
                    let marks = self.orders.marks(&queue, bounds);
                    answer.marks.extend(marks.map(|marks| (queue, marks)));
                }
            }
        }
        answer
    }

    fn lapsed_marks(&self, queue: &QueueId) -> Option<Marks> {
        self.orders.lapsed_marks(queue)
    }
}
