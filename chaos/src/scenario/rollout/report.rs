//! Judges what has arrived during the rollouts.

use std::{ops::Range, time::Duration};

use harness::{clock::Moment, ledger::count, report::Bar};

use super::{
    QUEUES, Rollout,
    notifications::{Notification, Notifications},
};
use crate::arrivals::overtakings;

pub(super) const ALL_ARRIVE: &str = "every notification arrives";
pub(super) const ENDS_WELL: &str = "a process ends with 0 within its grace period";

const WAIT_IN_STALL: &str = "wait of an ordered event while the API server stalls at a handover";
const WAIT_IN_ROLLOUT: &str = "wait of an ordered event in the rest of a rollout";
const WAIT_OF_NOTIFICATION: &str = "wait of a notification, without the time of a stall";

impl Rollout {
    pub(super) async fn finish(&mut self, notifications: &Notifications) {
        self.world.finish().await;
        let overdue = notifications.overdue().await;
        self.world.figures.check(ALL_ARRIVE, overdue);
        for core in &self.world.forwarding.fleet.cores {
            let figures = &mut self.world.figures;
            figures.check("no core ended by itself", core.unexpected_exit());
        }
        // The fleet's start is no part of a rollout.
        let begun = self.steps.first().map(|(at, _)| *at).unwrap_or_default();
        let (mut events, mut notifications) = (self.waits_of_events(), notifications.all());
        events.retain(|it| it.start >= begun);
        notifications.retain(|it| it.created_at >= begun);
        self.note_steps(&events, &notifications);
        self.judge_events(&events);
        self.judge_notifications(&notifications);
    }

    /// Returns the time from the sending of each event to its first arrival.
    fn waits_of_events(&self) -> Vec<Range<Moment>> {
        let ledger = self.world.ledger.lock();
        let received = self.world.forwarding.receiver.received.lock();
        let waits = ledger.since(0).filter_map(|(number, entry)| {
            Some(entry.sent..received.arrivals.get(&number)?.first_at)
        });
        waits.collect()
    }

    /// Prints the figures of each step, which say where to look in the logs.
    fn note_steps(&self, events: &[Range<Moment>], notifications: &[Notification]) {
        let ends = self.steps.iter().skip(1).map(|(at, _)| *at);
        for ((start, step), end) in self.steps.iter().zip(ends.chain([Moment::now()])) {
            let span = *start..end;
            let events = events.iter().filter(|it| span.contains(&it.start));
            let event = events.map(length).max().unwrap_or_default();
            let own = || {
                notifications
                    .iter()
                    .filter(|it| span.contains(&it.created_at))
            };
            let waits = own().filter_map(|it| it.wait_outside(&self.stalls));
            let notification = waits.max().unwrap_or_default();
            let repeated = own().filter(|it| it.arrivals.len() > 1).count();
            self.world.figures.note(format!(
                "{step}: events wait {event:.1?}, notifications {notification:.1?}, {repeated} are repeated"
            ));
        }
    }

    fn judge_events(&mut self, waits: &[Range<Moment>]) {
        let (ledger, figures) = (self.world.ledger.lock(), &mut self.world.figures);
        let received = self.world.forwarding.receiver.received.lock();
        let verdicts = overtakings(ledger.since(0), &received, count(QUEUES), &[]);
        let what = "events that overtake an earlier one of their key";
        figures.add_count(what, verdicts.iter().flatten().count());
        figures.require(what, "", Bar::max(0.0));
        for example in verdicts.iter().flatten().take(5) {
            figures.note(example);
        }
        for wait in waits {
            let is_stalled = self.stalls.iter().any(|it| it.contains(&wait.start));
            let what = if is_stalled {
                WAIT_IN_STALL
            } else {
                WAIT_IN_ROLLOUT
            };
            figures.add_time(what, length(wait));
        }
        figures.goal(WAIT_IN_STALL, "ms", Bar::max(2_000.0));
        figures.goal(WAIT_IN_ROLLOUT, "ms", Bar::max(10_000.0));
    }

    fn judge_notifications(&mut self, all: &[Notification]) {
        let (figures, what) = (&mut self.world.figures, "notifications that arrive again");
        figures.add_count(what, all.iter().filter(|it| it.arrivals.len() > 1).count());
        figures.require(what, "", Bar::max(0.0));
        for wait in all.iter().filter_map(|it| it.wait_outside(&self.stalls)) {
            figures.add_time(WAIT_OF_NOTIFICATION, wait);
        }
        figures.goal(WAIT_OF_NOTIFICATION, "ms", Bar::max(3_000.0));
    }
}

const fn length(span: &Range<Moment>) -> Duration {
    span.end.since(span.start)
}
