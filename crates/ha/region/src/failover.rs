//! Decides whether the Destination in `placement.failover` is down at this gateway. Does no I/O.
//!
//! The retries of waiting events are the health check. On a quiet queue, one event that the service always refuses
//! looks like an outage until another one succeeds, so a new event is kept as a trial from time to time.

use std::time::{Duration, Instant};

use base::LogId;

/// Time between two trials. Each may wait for the whole outage, so they are rare.
const TRIAL_INTERVAL: Duration = Duration::from_mins(5);

/// Time after which a trial is repeated if it hasn't reached the queue, as when the entry's `when` was false. Queues
/// report once a second, and are read as often.
const MISSED_TRIAL_INTERVAL: Duration = Duration::from_secs(3);

/// State of the queue into which a gateway accepts the events for one Destination.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueueSample {
    /// A gateway with a store changes between two journals, whose counts can't be compared.
    pub journal: Option<LogId>,
    /// For how long no event has reached the receiver. `None`: nothing blocks the queue.
    pub behind_for: Option<Duration>,
    pub queued: u64,
    pub sent: u64,
}

/// Says whether a gateway keeps a new event that another region could take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Up,
    /// The Destination is down, and this event finds out whether it still is.
    Trial,
    Down,
}

#[derive(Debug, Default)]
pub struct DestinationHealth {
    /// Why the Destination can take no event at all, such as `is paused`.
    pub obstacle: Option<&'static str>,
    /// Count of sent events when the queue was last found newly blocked.
    sent_when_blocked: u64,
    last_sample: QueueSample,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    next_trial_at: Instant,
    has_open_trial: bool,
    delivers_since: Option<Instant>,
}

impl DestinationHealth {
    pub fn observe(
        &mut self,
        now: Instant,
        queue: QueueSample,
        (after, return_after): (Duration, Duration),
    ) {
        let before = std::mem::replace(&mut self.last_sample, queue);
        let is_blocked = queue.behind_for.is_some();
        if (is_blocked && before.behind_for.is_none()) || queue.journal != before.journal {
            self.sent_when_blocked = queue.sent;
        }
        let Some(outage) = &mut self.outage else {
            self.outage = (queue.behind_for >= Some(after)).then(|| Outage {
                next_trial_at: now + TRIAL_INTERVAL.saturating_sub(after),
                has_open_trial: false,
                delivers_since: None,
            });
            return;
        };
        if outage.has_open_trial && queue.queued > before.queued {
            outage.next_trial_at = now + TRIAL_INTERVAL;
            outage.has_open_trial = false;
        }
        // A queue is also unblocked when its events become dead letters, which proves nothing.
        if is_blocked || queue.sent == self.sent_when_blocked {
            outage.delivers_since = None;
            return;
        }
        let since = *outage.delivers_since.get_or_insert(now);
        if now.saturating_duration_since(since) >= return_after {
            self.outage = None;
        }
    }

    /// Decides on one new event.
    pub fn admit(&mut self, now: Instant) -> Admission {
        if self.obstacle.is_some() {
            return Admission::Down;
        }
        let Some(outage) = &mut self.outage else {
            return Admission::Up;
        };
        if now < outage.next_trial_at {
            return Admission::Down;
        }
        outage.next_trial_at = now + MISSED_TRIAL_INTERVAL;
        outage.has_open_trial = true;
        Admission::Trial
    }

    /// Returns why the Destination counts as down, in words that follow its name.
    pub fn why_down(&self) -> Option<&'static str> {
        let of_outage = self.outage.as_ref().map(|it| match it.delivers_since {
            Some(_) => "works again, but not yet for the time in returnAfter",
            None => "has accepted no event since it began to fail",
        });
        self.obstacle.or(of_outage)
    }
}

#[cfg(test)]
mod tests {
    use super::{Admission::*, *};
    use base::time::{Clock as _, SystemClock};

    /// Each step has its second, the seconds for which the queue is behind, its sent events, and a new event's fate.
    fn assert_steps(health: &mut DestinationHealth, steps: &[(u64, Option<u64>, u64, Admission)]) {
        let (start, seconds) = (SystemClock.instant(), Duration::from_secs);
        for &(second, behind_for, sent, expected) in steps {
            let (now, behind_for) = (start + seconds(second), behind_for.map(seconds));
            health.observe(
                now,
                QueueSample {
                    journal: None,
                    behind_for,
                    queued: sent,
                    sent,
                },
                (seconds(30), seconds(120)),
            );
            assert_eq!(health.admit(now), expected, "at second {second}");
            assert_eq!(health.why_down().is_none(), expected == Up);
        }
    }

    #[test]
    fn events_move_after_the_delay_and_return_after_steady_deliveries() {
        let steps = [
            (29, Some(29), 5, Up),
            (30, Some(30), 5, Down),
            (40, None, 6, Down),
            (100, Some(10), 7, Down),
            (110, None, 8, Down),
            (229, None, 8, Down),
            (230, None, 8, Up),
        ];
        assert_steps(&mut DestinationHealth::default(), &steps);
    }

    #[test]
    fn only_a_trial_ends_the_outage_of_an_emptied_queue() {
        let steps = [
            (30, Some(30), 5, Down),
            (60, None, 5, Down),
            (299, None, 5, Down),
            (300, None, 5, Trial),
            (301, None, 5, Down),
            // That event wasn't for this Destination.
            (303, None, 5, Trial),
            (304, None, 6, Down),
            (423, None, 6, Down),
            (424, None, 6, Up),
        ];
        assert_steps(&mut DestinationHealth::default(), &steps);
    }

    #[test]
    fn paused_destination_gets_no_trial() {
        let mut health = DestinationHealth {
            obstacle: Some("is paused"),
            ..DestinationHealth::default()
        };
        assert_steps(
            &mut health,
            &[
                (0, None, 0, Down),
                (30, Some(30), 0, Down),
                (900, None, 0, Down),
            ],
        );
    }
}
