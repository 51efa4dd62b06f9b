//! Shows why the events of a queue wait: to the supervisor, and in the log.

use std::{sync::atomic::Ordering, time::Duration};

use tracing::{info, warn};

use super::{QueueTask, route::Route};
use crate::forward::health::{BEHIND_AFTER, Hindrance, QueueHealth, problem};
use api::destination::DestinationReason;
use delivery::schedule::Trouble;
use reports::facts::ForwardProblem;

/// Time from a change of the queue's health after which the next tick lets the supervisor see it.
const REPORT_DELAY: Duration = Duration::from_millis(500);

const STARVED: &str = "slow receivers use the namespace's share of the gateway's requests and memory: look for Destinations with a backlog, and lower their concurrency or timeout";

const RATE_LIMITED: &str = "events wait for the Destination's rateLimit";
const WAITING_FOR_TURN: &str = "ordered events wait for earlier ones in other gateways, or for a core to compare them. If the Ingestor was deleted and created again, the Destination's status shows its earlier events";

/// Time for which events must have waited for the rate limit, the window or their turn until the status says so.
const PACED_AFTER: Duration = Duration::from_secs(2);

impl QueueTask {
    pub(super) fn report_soon(&mut self, now: Duration) {
        self.report_at.get_or_insert(now + REPORT_DELAY);
    }

    /// Returns when to look again.
    pub(super) fn report_if_due(&mut self, now: Duration) -> Option<Duration> {
        if now < self.report_at? {
            return self.report_at;
        }
        let (shared, failing) = (&self.queue.shared, self.schedule.failing_count());
        let all_failing = &shared.gateway.pools.failing_events;
        all_failing.fetch_add(failing, Ordering::Relaxed);
        let counted_before = std::mem::replace(&mut self.counted_failing, failing);
        all_failing.fetch_sub(counted_before, Ordering::Relaxed);

        let starved = problem(DestinationReason::GatewayBusy, STARVED);
        let starved_for = self.starved_since.map(|since| now.saturating_sub(since));
        let starvation = starved_for.filter(|lasted| {
            *lasted >= BEHIND_AFTER
                && self.routes.closed_since.is_none()
                && self.queue.budget.holds_nothing()
        });
        let starvation = starvation.map(|lasted| Hindrance::Outage(&starved, lasted));
        let pacing = self.pacing_wait(now);
        let paced = pacing.as_ref().filter(|(_, lasted)| *lasted >= PACED_AFTER);
        let paced = paced.map(|(problem, _)| Hindrance::Paused(problem));
        let waited = self.window_wait(now);
        let window_problem = waited.and_then(|_| self.window_problem());
        let at_window = window_problem
            .as_ref()
            .zip(waited)
            .map(|((problem, down_for), waited)| match down_for {
                Some(lasted) => Hindrance::Outage(problem, waited.min(*lasted)),
                None => Hindrance::Paused(problem),
            });
        let own = self.hindrance(self.telling_failure(), now);
        let hindrance = match starvation.or_else(|| self.combine(own, at_window, paced.is_some())) {
            Some(single @ Hindrance::SingleEvents(..)) if single.is_young() => {
                paced.or(Some(single))
            }
            hindrance => hindrance.or(paced),
        };
        // Without a step, only time changes what is shown.
        let is_young = hindrance.as_ref().is_some_and(Hindrance::is_young)
            || pacing.is_some()
            || self.reservations.waiting_since(now).is_some()
            || starved_for.is_some_and(|lasted| lasted < BEHIND_AFTER);
        let health = {
            let mut health = self.queue.link.health.lock();
            if let Route::Open(receiver) = &self.routes.route {
                health.host = Some(receiver.host());
                health.may_repeat = Some(!receiver.sends_once());
            }
            health.destination_generation = self.routes.destination_generation;
            // An ordered queue tries its events in another order than the journal has them.
            health.tried_up_to = self
                .schedule
                .tried_up_to()
                .filter(|_| self.ordered.is_none());
            health.update(hindrance.as_ref(), shared.gateway.clock.now());
            let is_open = matches!(self.routes.route, Route::Open(_));
            health.breaking_event = self
                .breaking_event()
                .filter(|_| is_open && health.failure.is_some());
            health.was_rate_limited = self.admission.was_limited_lately(now);
            health.clone()
        };
        self.queue.link.has_reported.store(true, Ordering::Release);
        self.log_change(&health);
        self.report_at = is_young.then_some(now + REPORT_DELAY);
        self.report_at
    }

    /// Returns for how long events have waited for the window. `None`: that isn't worth showing.
    fn window_wait(&self, now: Duration) -> Option<Duration> {
        let waited = self.reservations.waited(now).unwrap_or_default();
        // The timeouts of a burst come before any wait, and would look like an outage.
        let is_shown = waited >= PACED_AFTER || self.fails_by_overload();
        (is_shown && !self.queue.is_empty()).then_some(waited)
    }

    /// Returns why events wait although nothing fails, and for how long they have.
    fn pacing_wait(&self, now: Duration) -> Option<(ForwardProblem, Duration)> {
        if let Some(since) = self.admission.limited_since(now) {
            let limited = problem(DestinationReason::RateLimited, RATE_LIMITED);
            return Some((limited, now.saturating_sub(since)));
        }
        let oldest = self.ordered.as_ref()?.oldest_unreleased()?;
        let waiting = problem(DestinationReason::WaitingForTurn, WAITING_FOR_TURN);
        Some((waiting, self.queue.shared.gateway.clock.now().since(oldest)))
    }

    /// Chooses between what the queue's own requests show, and what those of all queues at its window do.
    fn combine<'a>(
        &self,
        own: Option<Hindrance<'a>>,
        at_window: Option<Hindrance<'a>>,
        has_other_wait: bool,
    ) -> Option<Hindrance<'a>> {
        let has_own_fault = self.schedule.has_rejections()
            || !self.breaking_events.is_empty()
            || self.refused_letter.is_some();
        match (own, at_window) {
            (own, None) => own,
            (Some(Hindrance::Outage(problem, lasted)), Some(Hindrance::Outage(_, waited))) => {
                Some(Hindrance::Outage(problem, lasted.max(waited)))
            }
            (_, outage @ Some(Hindrance::Outage(..))) => outage,
            (_, paced) if self.fails_by_overload() => paced,
            (None, _) if has_other_wait => None,
            (Some(own @ Hindrance::Outage(..)), _) if has_own_fault => Some(own),
            (Some(own @ Hindrance::SingleEvents(..)), _) if !own.is_young() => Some(own),
            // Events that a saturated service has refused only wait for their next turn.
            (_, paced) => paced,
        }
    }

    fn hindrance<'a>(
        &'a self,
        failure: Option<&'a ForwardProblem>,
        now: Duration,
    ) -> Option<Hindrance<'a>> {
        let lasted = |since| now.saturating_sub(since);
        let unreadable_since = self.ordered.as_ref().and_then(|it| it.unreadable_since);
        let trouble = unreadable_since.map(|since| Trouble::Outage { since });
        let trouble = trouble.or_else(|| self.schedule.trouble());
        let outage_since = match trouble {
            Some(Trouble::Outage { since }) => Some(since),
            Some(Trouble::SingleEvents { .. }) | None => None,
        };
        match (&self.routes.route, trouble) {
            (Route::Held(problem), _) if problem.reason == DestinationReason::Disabled => {
                Some(Hindrance::Paused(problem))
            }
            (Route::Held(problem) | Route::Gone(problem), _) => {
                let since = self
                    .routes
                    .closed_since
                    .into_iter()
                    .chain(outage_since)
                    .min()?;
                Some(Hindrance::Outage(problem, lasted(since)))
            }
            (Route::Open(_), Some(Trouble::Outage { since })) => {
                Some(Hindrance::Outage(failure?, lasted(since)))
            }
            (Route::Open(_), Some(Trouble::SingleEvents { count, since })) => {
                Some(Hindrance::SingleEvents(count, failure?, lasted(since)))
            }
            (Route::Open(_), None) | (Route::Unread, _) => None,
        }
    }

    /// Logs one line when events begin to wait because of an outage, and one when that is over.
    fn log_change(&mut self, health: &QueueHealth) {
        let spec = &self.queue.link.spec;
        let (namespace, ingestor) = (&spec.ingestor.namespace, &spec.ingestor.name);
        let destination = &spec.forward.destination;
        match (&health.failure, self.has_logged_outage) {
            (Some(failure), false) if health.behind_since.is_some() && !self.queue.is_empty() => {
                let (reason, cause) = (&failure.reason, &failure.message);
                warn!(%namespace, %ingestor, %destination, %reason, %cause, "events don't reach a Destination, and wait on disk");
                self.has_logged_outage = true;
            }
            (_, true) if health.blocked_reason().is_none() => {
                info!(%namespace, %ingestor, %destination, "the queue of a Destination has recovered");
                self.has_logged_outage = false;
            }
            _ => {}
        }
    }
}
