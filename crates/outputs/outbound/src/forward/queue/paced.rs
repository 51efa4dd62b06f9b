//! Tells the Destination's window how a queue's requests have ended, and words what it finds for the status.

use std::{sync::Arc, time::Duration};

use rand::RngExt as _;
use tokio_util::sync::CancellationToken;

use super::QueueTask;
use crate::forward::{
    health::{problem, status_text},
    receiver::{Receiver, Transport},
    send_result::SendResult,
    window::OpenRequest,
};
use api::destination::DestinationReason;
use base::{Event, failing_events::BreakingEvent};
use decide::forward::{WEBHOOK_ID_HEADER, header};
use delivery::{
    pace::{Diagnosis, Hold, NextAttempt, Outcome},
    schedule::Attempt,
};
use reports::facts::ForwardProblem;

/// Number of events of a queue whose ids are kept for the status. Further ones are named after their next break.
const MAX_BREAKING_EVENTS: usize = 16;

/// The part of an attempt that concerns the window.
pub(super) struct PacedRequest {
    /// `None` for a broker.
    open: Option<OpenRequest>,
    pub(super) transport: Transport,
    /// The `webhook-id` of an event that was held before.
    suspect: Option<String>,
    /// `None`: a change of the URL doesn't concern the request.
    pub(super) url_replaced: Option<CancellationToken>,
}

impl PacedRequest {
    pub(super) fn is_to_old_url(&self) -> bool {
        self.url_replaced
            .as_ref()
            .is_some_and(CancellationToken::is_cancelled)
    }
}

impl QueueTask {
    /// Uses the window of the route that was just read.
    pub(super) fn join_window(&mut self) {
        self.reservations.use_window(self.routes.window());
        if let Some(window) = self.routes.window() {
            *self.queue.last_window.lock() = Some(Arc::clone(window));
        }
    }

    pub(super) fn begin_request(
        &mut self,
        attempt: &Attempt,
        copy: &Event,
        receiver: &Receiver,
    ) -> PacedRequest {
        let id = || header(copy, WEBHOOK_ID_HEADER).map(str::to_owned);
        PacedRequest {
            open: self.reservations.begin_request(),
            transport: Transport {
                needs_new_connection: attempt.needs_new_connection(),
                outcome: None,
                status: None,
                quote: None,
            },
            suspect: attempt.follows_hold().then(id).flatten(),
            url_replaced: self.url.signal_for(receiver),
        }
    }

    /// Frees the request's place, before any commit of its result.
    pub(super) fn end_request(
        &mut self,
        attempt: &mut Attempt,
        request: PacedRequest,
        result: &SendResult,
    ) {
        let is_held = matches!(result, SendResult::Held(_));
        let Some(open) = request.open.filter(|_| !is_held) else {
            return;
        };
        let (failure, jitter) = (result.problem(), self.random.random());
        let has_untried = failure.is_some()
            && match &self.ordered {
                Some(ordered) => ordered.has_untried(&mut self.schedule),
                None => self.schedule.has_untried(&*self.queue),
            };
        let verdict = self.schedule.judge(attempt, |mut source| {
            source.has_waiting_events |= has_untried;
            open.finish(request.transport.outcome, failure, source, jitter)
        });
        let Some(failure) = failure else { return };
        self.last_failed_outcome = request.transport.outcome;
        if let (NextAttempt::AfterHold(_, Hold::Long), Some(id)) = (verdict.next, request.suspect) {
            if self.breaking_events.len() < MAX_BREAKING_EVENTS {
                self.breaking_events
                    .insert(attempt.journal_position, (id, failure.clone()));
            }
        } else if request.transport.outcome == Some(Outcome::Rejected) {
            // The service has been mended, and survives the event.
            self.breaking_events.remove(&attempt.journal_position);
        }
    }

    pub(super) fn breaking_event(&self) -> Option<BreakingEvent> {
        let (id, _) = self.breaking_events.values().next()?;
        Some(BreakingEvent::new(
            status_text(id),
            status_text(&self.queue.cancel_command(id)),
        ))
    }

    /// Returns the last failure that explains something. Connections that failed after a crash don't, once the service
    /// is back.
    pub(super) fn telling_failure(&self) -> Option<&ForwardProblem> {
        let is_back = self.last_failed_outcome == Some(Outcome::NoConnection)
            && self.routes.window().is_some_and(|it| !it.state().is_outage);
        let crash = self.breaking_events.values().next().filter(|_| is_back);
        crash
            .map(|(_, failure)| failure)
            .or(self.last_failure.as_ref())
    }

    /// Returns whether the queue's failing events are only too many for a service that works.
    pub(super) fn fails_by_overload(&self) -> bool {
        let Some(window) = self.routes.window() else {
            return false;
        };
        let is_limited = || {
            self.last_failed_outcome == Some(Outcome::RateLimited)
                && matches!(window.diagnose(), Some((Diagnosis::Refusing { .. }, _)))
        };
        self.schedule.failing_count() > 0
            && self.breaking_events.is_empty()
            && self.refused_letter.is_none()
            && (window.is_swamped() || is_limited())
    }

    /// Returns why the window holds events back, and for how long the service has been down, if it is.
    pub(super) fn window_problem(&self) -> Option<(ForwardProblem, Option<Duration>)> {
        let (diagnosis, failure) = self.routes.window()?.diagnose()?;
        let message = match diagnosis {
            Diagnosis::Down { lasted } => {
                return Some((failure?, Some(lasted)));
            }
            Diagnosis::Refusing {
                requests_per_second,
            } => format!(
                "the service refuses some requests, so a gateway sends it at most {requests_per_second:.0} a second. Raise its limit, or set spec.http.rateLimit. It has responded with {}",
                failure?.message
            ),
            Diagnosis::Saturated { window } => {
                let requests = match window {
                    ..1.0 => "1 request at a time, with rests between them".to_owned(),
                    ..2.0 => "1 request at a time".to_owned(),
                    _ => format!("{} requests at once", window.floor()),
                };
                format!(
                    "the service responds slowly, so a gateway sends it {requests}. Add workers, or set spec.http.pace: Fixed if it can take more"
                )
            }
        };
        Some((problem(DestinationReason::Paced, &message), None))
    }
}
