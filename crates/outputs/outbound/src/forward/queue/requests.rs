//! Answers the requests of users about a queue's events: when they are retried, and to retry them now.

use std::time::Duration;

use super::{QueueTask, route::Route};
use admin::queue_requests::{QueueAction, QueueAnswer, QueueRequest, RetryState};
use base::Position;
use delivery::schedule::{Backlog as _, PlannedRetry};

impl QueueTask {
    pub(super) fn on_request(&mut self, request: QueueRequest) {
        let (now, wall_time) = (self.now(), self.queue.shared.gateway.clock.now());
        let requested_position = |in_schedule: Position| {
            let position = match &self.ordered {
                Some(ordered) => ordered.journal_position(in_schedule)?,
                None => in_schedule,
            };
            request.positions.get(&position).copied()
        };
        if matches!(request.action, QueueAction::RetryNow) {
            self.schedule
                .retry_now(now, |it| requested_position(it).is_some());
            if let Some(window) = self.routes.window() {
                window.end_rest();
            }
            let oldest = self.queue.oldest_after(None);
            if oldest.is_some_and(|it| request.positions.contains(&it.position)) {
                self.queue.link.health.lock().restarted_by_user_at = wall_time;
            }
        }
        let rest = self
            .routes
            .window()
            .map_or(Duration::ZERO, |it| it.rest_left());
        let state = |retry: PlannedRetry| {
            let position = requested_position(retry.position)?;
            let state = RetryState {
                failures: retry.failures + self.interruptions.get(&position).unwrap_or(&0),
                due_at: retry
                    .due_at
                    .map(|at| wall_time.plus(at.saturating_sub(now).max(rest))),
            };
            Some((position, state))
        };
        let response = |event: &Position| Some((*event, self.responses.get(*event)?.clone()));
        let is_failing = self.schedule.failing_count() > 0;
        let answer = QueueAnswer {
            retries: self.schedule.planned_retries().filter_map(state).collect(),
            hold: match &self.routes.route {
                Route::Held(problem) | Route::Gone(problem) => Some(problem.clone()),
                Route::Unread | Route::Open(_) => self.sharing_problem(),
            },
            last_failure: self.last_failure.clone().filter(|_| is_failing),
            responses: request.positions.iter().filter_map(response).collect(),
        };
        // The caller may have stopped waiting.
        drop(request.reply.send(answer));
    }
}
