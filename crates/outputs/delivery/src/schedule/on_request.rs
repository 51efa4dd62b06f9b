//! Tells when events are retried, and ends their waits when a user asks for it.

use std::time::Duration;

use super::{REPEATED, Retry, Schedule, micros};
use base::Position;

/// An event that has been tried without success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedRetry {
    pub position: Position,
    pub failures: u32,
    /// Earliest time of its next attempt. `None`: that is under way.
    pub due_at: Option<Duration>,
}

impl Schedule {
    pub fn planned_retries(&self) -> impl Iterator<Item = PlannedRetry> {
        let paused_until = self.pause.map_or(0, |pause| pause.until);
        let running = |retry: &Retry| PlannedRetry {
            position: retry.position,
            failures: retry.failures.into(),
            due_at: None,
        };
        let waiting = self.waiting_retries.iter().map(move |retry| PlannedRetry {
            due_at: Some(Duration::from_micros(retry.due_at.max(paused_until))),
            ..running(retry)
        });
        waiting.chain(self.running_retries.values().map(running))
    }

    /// Ends the waits of the chosen events. A paused queue tries one event first, which may be another.
    pub fn retry_now(&mut self, now: Duration, is_chosen: impl Fn(Position) -> bool) {
        if let Some(pause) = &mut self.pause {
            (pause.until, pause.failed_probes) = (micros(now), 0);
        }
        self.forget_rejections();
        // They pass the retries that are overdue.
        self.make_due(Duration::from_micros(REPEATED + 1), |retry| {
            is_chosen(retry.position)
        });
    }
}
