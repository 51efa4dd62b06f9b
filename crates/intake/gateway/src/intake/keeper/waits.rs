//! Says how long a second copy waits at its keeper, so that it keeps its place in the order (ADR 0100).

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::time::sleep;

use crate::intake::Intake;
use base::{Millis, planted};

/// From this skew on, cores report that ordered events can swap.
const MAX_SKEW: Duration = Duration::from_millis(100);

/// Equal marks have no order.
const MARK_RESOLUTION: Duration = Duration::from_millis(1);

/// A gateway tells cores within 100 ms that its local journal isn't idle. The rest is for the way.
const NOTICE_TAKES: Duration = Duration::from_millis(250);

/// Time after a copy for which the journal isn't idle. It outlasts the write, and spares the next copies the wait.
const NOTICE_LASTS: Duration = Duration::from_secs(10);

/// The time in which cores are told that the local journal may get ordered copies. They don't wait for an idle one
/// whose gateway has gone, so its copy would arrive when that returns.
#[derive(Debug, Default)]
pub(crate) struct CopyNotice(Mutex<Option<Range<Instant>>>);

impl CopyNotice {
    /// Returns the time until cores have it.
    fn give(&self, now: Instant) -> Duration {
        let mut notice = self.0.lock();
        let running = notice.take().filter(|it| now < it.end);
        let since = running.map_or(now, |it| it.start);
        *notice = Some(since..now + NOTICE_LASTS);
        drop(notice);
        (since + NOTICE_TAKES).saturating_duration_since(now)
    }

    fn is_given(&self, now: Instant) -> bool {
        self.0.lock().as_ref().is_some_and(|it| now < it.end)
    }
}

/// Whatever its own time is, a copy's mark lies between this journal's floor and this gateway's clock.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Waits {
    /// Until cores have notice, and this clock has reached the copy's time. It could overtake earlier events otherwise.
    pub(super) before_write: Duration,
    /// Until the caller's clock has passed the floor, so that the sender's next event gets a later mark.
    pub(super) before_answer: Duration,
}

/// Even a sleep of no time lasts until the timer's next tick.
pub(super) async fn wait(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

impl Intake {
    /// Gives cores notice of a copy whose write is registered, and returns how long that must wait.
    pub(super) fn prepare_for_ordered_copy(&self, accepted_at: Millis) -> Waits {
        let mut for_cores = self.copy_notice.give(self.clock.instant());
        if self.choice.accepts_locally() || planted!(IdleJournalTakesCopy) {
            for_cores = Duration::ZERO;
        }
        // The copy's age can't be told from a clock that is ahead, and counts as one.
        let now = self.clock.now();
        let (mut behind, mut ahead) = (accepted_at.since(now), now.since(accepted_at));
        if planted!(CopyIgnoresSlowClock) {
            behind = Duration::ZERO;
        }
        if planted!(CopyIgnoresFastClock) {
            ahead = Duration::ZERO;
        }
        Waits {
            before_write: for_cores.max(behind.min(MAX_SKEW)),
            before_answer: ahead.min(MAX_SKEW) + MARK_RESOLUTION,
        }
    }

    /// Returns whether the local journal may get an event at any moment.
    pub(crate) fn expects_local_events(&self) -> bool {
        let expects_copies = self.copy_notice.is_given(self.clock.instant());
        (self.choice.accepts_locally() || expects_copies) && !self.draining.is_cancelled()
    }
}
