//! Reacts to the steps of a queue's task that have ended.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{FutureExt as _, future::join_all};
use rand::RngExt as _;
use tracing::warn;

use super::{
    JOURNAL_RETRY, QueueTask,
    route::Route,
    steps::to_letter,
    steps::{ReadEvent, Step},
};
use crate::forward::{
    health::problem, lookup::Lookup, receiver::Receiver, send_result::SendResult,
};
use api::destination::DestinationReason;
use base::{Event, time::Clock};
use decide::forward::{header, owed::OWED_HEADER};
use delivery::{
    attempts::AttemptLine,
    schedule::{Attempt, AttemptEnd},
};
use journal::SubscriptionError;
use reports::facts::ForwardProblem;

/// Wait of a looped, expired or rejected event for which no dead letter could be stored, unless room is freed earlier.
const UNSENDABLE_RETRY: Duration = Duration::from_mins(15);

const CUT_OFF: &str = "the gateway stopped during the request. The service may have acted on it, so retryOn allows no retry";

/// Returns the dead letter of an event that this receiver must not get.
fn why_unsendable(copy: &Event, receiver: &Receiver, clock: &dyn Clock) -> Option<ForwardProblem> {
    if !matches!(receiver, Receiver::Subscribers) && header(copy, OWED_HEADER).is_some() {
        let message = "the event is owed to subscribers, but the Destination has another receiver: restore spec.subscribers, and run `zen-fabric retry --failed`";
        return Some(problem(DestinationReason::InvalidConfiguration, message));
    }
    if decide::forward::is_withheld(copy) {
        let message = "it was queued again without an answer of `when`";
        return Some(problem(DestinationReason::WhenInvalid, message));
    }
    let message = "the event wasn't delivered within the Destination's expireAfter";
    receiver
        .has_expired(copy, clock)
        .then(|| problem(DestinationReason::Expired, message))
}

impl QueueTask {
    /// Gives up the events whose only request is cut off, since the next task would send them again.
    pub(super) async fn give_up_unrepeatable(&mut self) {
        let (queue, letters) = (&self.queue, std::mem::take(&mut self.unrepeatable));
        let journal = &queue.shared.gateway.queues;
        let storing = letters.iter().map(|(position, letter)| {
            journal.give_up(&queue.link.id, *position, to_letter(letter))
        });
        for error in join_all(storing).await.into_iter().filter_map(Result::err) {
            warn!(%error, "an event whose request was cut off stays queued, and will be sent again");
        }
    }

    pub(super) fn on_step(&mut self, step: Step) {
        let now = self.now();
        self.report_soon(now);
        match step {
            Step::LookedUp(lookup) => self.on_lookup(lookup, now),
            Step::Sorted(result) => self.on_sorted(result, now),
            Step::SortedForTurns(result) => self.on_sorted_for_turns(result, now),
            Step::Read {
                events,
                without_budget,
            } => {
                (self.is_reading, self.starved_since) = (false, None);
                self.deferred.splice(..0, without_budget);
                let keeps_attempts = self.queue.keeps_attempts();
                for (attempt, event) in events {
                    self.on_read(attempt, event, keeps_attempts, now);
                }
            }
            Step::Sent(mut attempt, request, result, line) => {
                self.record_response(attempt.journal_position, &request.transport, &result);
                if request.is_to_old_url() {
                    return self.on_sent_to_old_url(attempt, result, line, now);
                }
                self.end_request(&mut attempt, request, &result);
                self.on_sent(attempt, result, line, now);
            }
            Step::GaveUp {
                attempt,
                letter,
                stored,
                otherwise,
            } => {
                let end = self.on_dead_letter(&attempt, letter, stored, now);
                self.end_attempt(attempt, end.unwrap_or(otherwise), now);
            }
            Step::Committed(result) => self.on_committed(result, now),
        }
    }

    fn on_sorted(&mut self, result: Result<(), SubscriptionError>, now: Duration) {
        if let Some(ordered) = &mut self.ordered {
            ordered.is_sorting = false;
            let since = ordered.unreadable_since.unwrap_or(now);
            ordered.unreadable_since = result.is_err().then_some(since);
        }
        if let Err(error) = result {
            self.on_journal_failure(&error, now);
        }
    }

    fn on_journal_failure(&mut self, error: &SubscriptionError, now: Duration) {
        self.last_failure = Some(problem(DestinationReason::JournalFails, &error.to_string()));
        self.blocked_until = now + JOURNAL_RETRY;
    }

    pub(super) fn end_attempt(&mut self, attempt: Attempt, end: AttemptEnd, now: Duration) {
        let position = attempt.journal_position;
        match end {
            AttemptEnd::Interrupted => *self.interruptions.entry(position).or_default() += 1,
            AttemptEnd::Accepted | AttemptEnd::Removed => {
                self.interruptions.remove(&position);
                self.unrepeatable.remove(&position);
                self.breaking_events.remove(&position);
                self.responses.remove(position);
            }
            AttemptEnd::Failed(_) | AttemptEnd::Postponed(_) => {}
        }
        if let Some(ordered) = &mut self.ordered {
            ordered.end_attempt(position, end);
        }
        // An event that was discarded during its attempt would count as failing until its retry.
        if !matches!(end, AttemptEnd::Accepted | AttemptEnd::Removed) && !self.queue.has(position) {
            let link = &self.queue.link;
            link.request(&link.must_forget_removed);
        }
        self.schedule
            .finish(attempt, end, now, self.random.random());
    }

    /// Returns which of its event's attempts this is, from 1.
    pub(super) fn number_of(&self, attempt: &Attempt) -> u32 {
        let interruptions = self.interruptions.get(&attempt.journal_position);
        1 + self.schedule.earlier_failures(attempt) + interruptions.unwrap_or(&0)
    }

    fn on_lookup(&mut self, lookup: Lookup, now: Duration) {
        self.sharing.update(&lookup);
        let link = Arc::clone(&self.queue.link);
        *link.used_objects.lock() = lookup.used;
        link.has_looked_up.store(true, Ordering::Release);
        {
            let mut health = link.health.lock();
            health.destination_uid = lookup.destination_uid;
            health.is_namespace_deleted = lookup.is_namespace_deleted;
            let resumed_at = lookup.resumed_at.unwrap_or_default();
            health.restarted_by_user_at = health.restarted_by_user_at.max(resumed_at);
        }
        let entry = self.queue.shared.gateway.ingestors.entry_state(&link.id);
        if lookup.receiver.is_ok() && lookup.versions != self.routes.versions {
            if let Ok(Receiver::Http(http)) = &lookup.receiver
                && !self.routes.versions.is_empty()
            {
                http.window.end_rest();
            }
            self.routes.versions = lookup.versions;
            self.schedule.retry_all(now);
        }
        if let Ok(receiver) = &lookup.receiver {
            self.url.update(receiver);
        }
        self.sorting.has_http_destination = lookup.is_http;
        self.routes.destination_generation = lookup.destination_generation;
        self.routes.update(lookup.receiver, entry, now);
        self.join_window();
        self.update_feed();
        if matches!(self.routes.route, Route::Gone(_)) {
            self.schedule.resume();
            if let Some(ordered) = &mut self.ordered {
                ordered.has_released_all = true;
            }
        }
        // The supervisor would tell only within a second that the Ingestors are read.
        *link.policy.lock() = self.queue.shared.gateway.policy_of(&link.id);
        (self.is_looking_up, self.report_at) = (false, Some(now));
    }

    fn on_read(&mut self, attempt: Attempt, event: ReadEvent, keeps_attempts: bool, now: Duration) {
        // The lease may have ended while the event was read, as when the process was frozen.
        let has_lease = self.queue.shared.gateway.has_lease.holds();
        let clock = &self.queue.shared.gateway.clock;
        let end = match (event, &self.routes.route) {
            (ReadEvent::Copy(..), _)
                if let Some(letter) = self.unrepeatable.get(&attempt.journal_position) =>
            {
                let otherwise = AttemptEnd::Postponed(UNSENDABLE_RETRY);
                return self.give_up(attempt, None, letter.clone(), otherwise);
            }
            (ReadEvent::Copy(copy, _), _) if decide::forward::has_looped(&copy) => {
                let message = "the event has come through 3 Destinations: one of them sends to an Ingestor that forwards to it";
                let otherwise = AttemptEnd::Postponed(UNSENDABLE_RETRY);
                return self.give_up(
                    attempt,
                    None,
                    problem(DestinationReason::Loop, message),
                    otherwise,
                );
            }
            (ReadEvent::Copy(copy, _), Route::Open(receiver))
                if let Some(letter) = why_unsendable(&copy, receiver, &**clock) =>
            {
                // Otherwise these events would use up the rate, while the later ones expire.
                if let Some(ticket) = self.admission.next_ticket() {
                    ticket.refund();
                }
                return self.give_up(
                    attempt,
                    None,
                    letter,
                    AttemptEnd::Postponed(UNSENDABLE_RETRY),
                );
            }
            (ReadEvent::Copy(copy, permit), Route::Open(receiver)) if has_lease => {
                let (receiver, number) = (receiver.clone(), self.number_of(&attempt));
                let line = keeps_attempts.then(|| self.queue.begin_line(&copy, number));
                if let Some(ordered) = &mut self.ordered {
                    ordered.note_id(attempt.journal_position, &copy);
                }
                if receiver.sends_once() {
                    let letter = problem(DestinationReason::ReceiverFailed, CUT_OFF);
                    self.unrepeatable.insert(attempt.journal_position, letter);
                }
                let request = self.begin_request(&attempt, &copy, &receiver);
                let held = (request, self.admission.next_ticket(), permit);
                let queue = Arc::clone(&self.queue);
                let sending = queue.send(receiver, (attempt, number), copy, line, held);
                return self.steps.push(sending.boxed());
            }
            (ReadEvent::Copy(..), _) => AttemptEnd::Postponed(Duration::ZERO),
            (ReadEvent::Gone, _) => AttemptEnd::Removed,
            (ReadEvent::Failed(error), _) => {
                self.on_journal_failure(&error, now);
                AttemptEnd::Postponed(JOURNAL_RETRY)
            }
        };
        self.end_attempt(attempt, end, now);
    }

    pub(super) fn on_sent(
        &mut self,
        attempt: Attempt,
        result: SendResult,
        line: Option<Box<AttemptLine>>,
        now: Duration,
    ) {
        self.unrepeatable.remove(&attempt.journal_position);
        let end = match result {
            SendResult::Accepted => {
                self.commit_soon(attempt.journal_position, now);
                AttemptEnd::Accepted
            }
            SendResult::Failed(failure, answer)
                if self.schedule.gives_up(&attempt, failure, &self.limits()) =>
            {
                let message = format!(
                    "the receiver accepted other events, but kept failing on this one: {}",
                    answer.message
                );
                return self.give_up(
                    attempt,
                    line,
                    problem(DestinationReason::ReceiverFailed, &message),
                    AttemptEnd::Failed(failure),
                );
            }
            SendResult::Failed(failure, mut answer) => {
                if let Some(ordered) = &self.ordered {
                    ordered.name_event(attempt.journal_position, &mut answer);
                }
                self.last_failure = Some(answer);
                AttemptEnd::Failed(failure)
            }
            SendResult::Interrupted(problem) => {
                self.last_failure = Some(problem);
                AttemptEnd::Interrupted
            }
            SendResult::Rejected(letter) => {
                return self.give_up(
                    attempt,
                    line,
                    letter,
                    AttemptEnd::Postponed(UNSENDABLE_RETRY),
                );
            }
            SendResult::Unrepeatable(letter) => {
                self.unrepeatable
                    .insert(attempt.journal_position, letter.clone());
                let otherwise = AttemptEnd::Postponed(UNSENDABLE_RETRY);
                return self.give_up(attempt, line, letter, otherwise);
            }
            SendResult::Held(problem) => {
                self.last_failure = Some(problem.clone());
                self.routes.hold(problem);
                return self.end_attempt(attempt, AttemptEnd::Postponed(Duration::ZERO), now);
            }
        };
        self.queue.record(line.as_deref());
        self.end_attempt(attempt, end, now);
    }
}
