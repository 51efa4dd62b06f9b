//! Reports the Observations that a Destination skips: in its status, the log, a metric and Kubernetes Events.

use std::time::{Duration, Instant};

use ::delivery::Rejection;
use tracing::warn;

use super::{run::DestinationLoop, status::AUDIENCE_FULL};
use crate::{conditions::to_timestamp, events::Events};
use api::destination::{ANSWER, Refusals};

/// Maximum number of Events of one Destination in `EVENT_WINDOW`. It exceeds the 64 Observations that can be skipped
/// at once, and keeps an expression that fails on every Observation from filling etcd. The log has the others.
const MAX_EVENTS: u32 = 100;

const EVENT_WINDOW: Duration = Duration::from_mins(10);

/// Limits the Kubernetes Events of one Destination.
#[derive(Debug)]
pub(super) struct EventQuota {
    window_start: Instant,
    used: u32,
}

impl EventQuota {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            window_start: now,
            used: 0,
        }
    }

    /// Returns whether another Event may be created, and counts it.
    fn take(&mut self, now: Instant) -> bool {
        if now.saturating_duration_since(self.window_start) >= EVENT_WINDOW {
            *self = Self::new(now);
        }
        self.used = self.used.saturating_add(1);
        self.used <= MAX_EVENTS
    }
}

impl DestinationLoop {
    /// Reports an Observation that the receiver has refused for good, or that can't be sent.
    pub(super) fn record_skipped(&mut self, rejection: Rejection) {
        let Rejection {
            observation,
            answer,
        } = rejection;
        let now = self.context.now();
        warn!(destination = %self.name.join("/"), observation, answer, "a receiver refuses an Observation, which is skipped");
        self.shared.metrics.refused.inc();
        let note = format!("Observation {observation} is skipped: {answer}");
        self.create_event("ObservationSkipped", note);
        let count = self.state.refused.as_ref().map_or(0, |it| it.count);
        self.state.refused = Some(Refusals {
            count: count + 1,
            last: observation,
            answer: answer.chars().take(2 * ANSWER).collect(),
            last_time: Some(to_timestamp(now.wall).to_string()),
        });
    }

    /// Reports an open Observation whose audience had no room for this Destination.
    pub(super) fn record_full_audience(&mut self, observation: &str) {
        let note = format!(
            "too many Destinations select Observation {observation}, so this one hears of its end only if it selects that too; narrow the `when` of others"
        );
        self.shared.metrics.left_out.inc();
        self.state
            .note_full_audience(&note, self.context.now().wall);
        self.create_event(AUDIENCE_FULL, note);
    }

    /// Creates the Event in a task of its own, so that a slow API server doesn't hold up later Observations.
    fn create_event(&mut self, reason: &'static str, note: String) {
        let context = &self.context;
        if !self.event_quota.take(context.clock.instant()) {
            return;
        }
        let events = Events::new(context.client.clone(), context.pod_uid.clone());
        let destination = self.destination.clone();
        let creating = async move {
            events.warn(&destination, reason, "Send", note).await;
        };
        let tasks = &context.tasks;
        tasks.spawn_contained("engine: destination event", creating);
    }
}

#[cfg(test)]
mod tests {
    use base::{Millis, testing::clock::ManualClock, time::Clock as _};

    use super::*;

    #[test]
    fn events_are_limited_in_each_window() {
        let start = ManualClock::at(Millis(0)).instant();
        let mut quota = EventQuota::new(start);
        for now in [start, start + EVENT_WINDOW] {
            assert_eq!((0..1_000).filter(|_| quota.take(now)).count(), 100);
        }
    }
}
