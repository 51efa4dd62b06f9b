//! The steps of a queue's task that wait: for the API server, the budget, the journal or the receiver.

use std::{pin::pin, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tracing::warn;

use super::{
    lease::while_leased, paced::PacedRequest, turns::SortedEvents, url_change::until_replaced,
};
use crate::{
    forward::{
        Shared,
        health::status_text,
        limiter::{Limiter, Ticket},
        link::QueueLink,
        lookup::{self, Lookup},
        receiver::{AttemptNotes, Receiver},
        send_result::SendResult,
        window::SharedWindow,
    },
    pool::{Member, Permit},
};
use api::{
    condition::Reason,
    ingestor::forward_reasons::{EVENTS_DROPPED, SHAPING_WARNING},
};
use base::{Event, IngestorUid, Letter, Origin, Position, quote::expose_after};
use delivery::{
    attempts::AttemptLine,
    schedule::{Attempt, AttemptEnd, Backlog, Queued},
};
use journal::{StoredEvent, SubscriptionError, forward::QueuedCopy};
use reports::facts::{ForwardProblem, ReplyMode};

/// Result of a step.
pub(super) enum Step {
    LookedUp(Lookup),
    /// Events of an ordered queue were read into their lanes.
    Sorted(Result<(), SubscriptionError>),
    SortedForTurns(Result<SortedEvents, SubscriptionError>),
    Read {
        events: Vec<(Attempt, ReadEvent)>,
        without_budget: Vec<Attempt>,
    },
    Sent(Attempt, PacedRequest, SendResult, Option<Box<AttemptLine>>),
    GaveUp {
        attempt: Attempt,
        letter: ForwardProblem,
        /// `Ok(false)`: there is no room for another dead letter.
        stored: Result<bool, SubscriptionError>,
        otherwise: AttemptEnd,
    },
    /// The error has the events that are still to be marked as sent.
    Committed(Result<(), (Vec<Position>, SubscriptionError)>),
}

#[expect(clippy::large_enum_variant, reason = "nearly every one is a `Copy`")]
pub(super) enum ReadEvent {
    Copy(Event, Permit),
    /// The event is damaged, or was dropped or discarded.
    Gone,
    Failed(SubscriptionError),
}

/// A forward queue of the journal.
pub(super) struct Queue {
    pub(super) shared: Arc<Shared>,
    pub(super) link: Arc<QueueLink>,
    pub(super) budget: Arc<Member>,
    pub(super) ingestor: IngestorUid,
    pub(super) reply_mode: Mutex<Option<ReplyMode>>,
    /// Keeps what the Destination's window has learned while the queue has no receiver, or changes its task.
    pub(super) last_window: Mutex<Option<Arc<SharedWindow>>>,
}

const fn to_queued(QueuedCopy { position, bytes }: QueuedCopy) -> Queued {
    Queued { position, bytes }
}

pub(super) fn to_letter(problem: &ForwardProblem) -> Letter {
    Letter {
        index: 0,
        reason: problem.reason.as_str().into(),
        message: problem.message.clone(),
    }
}

impl Backlog for Queue {
    fn is_replay(&self, position: Position) -> bool {
        self.shared
            .gateway
            .queues
            .is_replay(&self.link.id, position)
    }

    fn oldest_after(&self, after: Option<Position>) -> Option<Queued> {
        self.shared
            .gateway
            .queues
            .oldest_after(&self.link.id, after)
            .map(to_queued)
    }

    fn newest_before(&self, before: Option<Position>) -> Option<Queued> {
        self.shared
            .gateway
            .queues
            .newest_before(&self.link.id, before)
            .map(to_queued)
    }
}

impl Queue {
    pub(super) fn new(shared: Arc<Shared>, link: Arc<QueueLink>) -> Self {
        let namespace = &link.spec.ingestor.namespace;
        #[cfg(test)]
        let namespace = crate::forward::simulation::budget_namespace(namespace);
        let budget = shared.gateway.pools.bytes.member_in(namespace);
        Self {
            ingestor: IngestorUid(link.spec.ingestor.uid.as_str().into()),
            shared,
            link,
            budget,
            reply_mode: Mutex::default(),
            last_window: Mutex::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.oldest_after(None).is_none()
    }

    pub(super) fn has(&self, position: Position) -> bool {
        let next = self.oldest_after(position.0.checked_sub(1).map(Position));
        next.is_some_and(|next| next.position == position)
    }

    pub(super) fn cancel_command(&self, webhook_id: &str) -> String {
        let spec = &self.link.spec;
        let (namespace, name) = (&spec.ingestor.namespace, &spec.forward.destination);
        format!("zen-fabric cancel -n {namespace} --destination {name} {webhook_id}")
    }

    pub(super) async fn look_up(self: Arc<Self>, current: Option<Receiver>) -> Step {
        let lookup = Box::pin(lookup::look_up(&self.shared, &self.link, current)).await;
        if let Ok(receiver) = &lookup.receiver {
            self.recall_rejections(receiver).await;
        }
        Step::LookedUp(lookup)
    }

    /// Takes room in the gateway's budget for as many of these attempts as it has now.
    pub(super) fn take_budget(&self, attempts: &[Attempt], receiver: &Receiver) -> Vec<Permit> {
        let take = |attempt: &Attempt| {
            self.budget
                .try_take(self.cost(receiver, attempt.event.bytes))
        };
        attempts.iter().map_while(take).collect()
    }

    /// Reads the events of the first attempts, one for each permit. Without any, it waits for one.
    pub(super) async fn read(
        self: Arc<Self>,
        mut attempts: Vec<Attempt>,
        mut permits: Vec<Permit>,
        receiver: Receiver,
    ) -> Step {
        if let Some((first, others)) = attempts.split_first().filter(|_| permits.is_empty()) {
            let _stall = receiver.limiter().map(Limiter::stall);
            permits.push(
                self.budget
                    .take(self.cost(&receiver, first.event.bytes))
                    .await,
            );
            permits.extend(self.take_budget(others, &receiver));
        }
        let without_budget = attempts.split_off(permits.len());
        let positions: Vec<_> = attempts.iter().map(|it| it.journal_position).collect();
        let events: Vec<_> = match self
            .shared
            .gateway
            .queues
            .read(&self.link.id, &positions)
            .await
        {
            Ok(copies) => {
                let to_event = |(copy, permit): (Option<StoredEvent>, _)| {
                    copy.map_or(ReadEvent::Gone, |it| ReadEvent::Copy(it.event, permit))
                };
                copies.into_iter().zip(permits).map(to_event).collect()
            }
            Err(error) => positions
                .iter()
                .map(|_| ReadEvent::Failed(error.clone()))
                .collect(),
        };
        let events = attempts.into_iter().zip(events).collect();
        Step::Read {
            events,
            without_budget,
        }
    }

    /// Sends an event, counts the attempt, and gives its ticket and its part of the budget back.
    pub(super) async fn send(
        self: Arc<Self>,
        receiver: Receiver,
        (attempt, number): (Attempt, u32),
        mut copy: Event,
        mut line: Option<Box<AttemptLine>>,
        (mut request, _ticket, permit): (PacedRequest, Option<Ticket>, Permit),
    ) -> Step {
        let (clock, metrics) = (&self.shared.gateway.clock, &self.shared.metrics);
        let accepted_at = (copy.origin == Origin::Request).then_some(copy.accepted_at);
        let (began_at, wall_time) = (clock.instant(), clock.now());
        let span = self.begin_span(&mut copy, number, &receiver);
        let mut awaited = self.begin_reply(&copy, attempt.journal_position);
        let reply = awaited.as_mut().map(|it| &mut it.exchange);
        let mut warning = None;
        let notes = AttemptNotes {
            line: line.as_deref_mut(),
            span: span.as_ref(),
            warning: &mut warning,
        };
        let transport = &mut request.transport;
        let result = {
            let sending = pin!(receiver.send(copy, wall_time, notes, reply, transport));
            let sending = until_replaced(request.url_replaced.as_ref(), sending);
            if self.ends_requests_with_lease(&receiver) {
                // This future is boxed, so that it doesn't enlarge that of every attempt.
                Box::pin(while_leased(&self.shared.gateway.has_lease, sending)).await
            } else {
                sending.await
            }
        };
        match (awaited, line.as_deref_mut()) {
            (Some(awaited), line) if matches!(result, SendResult::Accepted) => {
                self.pass_reply(*awaited, permit, line);
            }
            (Some(awaited), Some(line)) => awaited.record_if_missed(line),
            _ => {}
        }
        if let Some(warning) = warning {
            self.show_warning(&warning);
        }
        if let Some((span, problem)) = span.zip(result.problem()) {
            span.record_failure(&problem.reason);
        }
        if !matches!(result, SendResult::Held(_)) {
            let took = clock.instant().saturating_duration_since(began_at);
            let (series, is_sent) = (
                self.link.series(metrics),
                matches!(result, SendResult::Accepted),
            );
            metrics.count_attempt(series, is_sent, took);
            if !is_sent {
                self.shared.gateway.failed_attempts.count(&self.link.id);
            }
            if let Some(line) = &mut line {
                line.sent = is_sent;
                line.millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
                let problem = result.problem().filter(|_| line.status.is_none());
                let quote = request.transport.quote.as_ref();
                line.error = problem.map(|it| expose_after(&it.message, quote));
            }
            if let Some(accepted_at) = accepted_at.filter(|_| is_sent) {
                let waited = wall_time.since(accepted_at) + took;
                series.delivery_seconds.observe(waited.as_secs_f64());
            }
        }
        Step::Sent(attempt, request, result, line)
    }

    fn show_warning(&self, warning: &str) {
        let destination = &self.link.spec.forward.destination;
        let problem = ForwardProblem {
            reason: SHAPING_WARNING.to_owned(),
            message: status_text(&format!("at the Destination {destination}, {warning}")),
        };
        let ingestors = &self.shared.gateway.ingestors;
        ingestors.record_forward_problem(&self.link.id, problem);
    }

    /// Returns whether the queue has `whenFull: DropOldest`, and more events than that allows.
    pub(super) fn exceeds_part(&self) -> bool {
        let parts = self.link.policy.lock().dropping_entries;
        parts.is_some_and(|parts| {
            self.shared
                .gateway
                .queues
                .exceeds_part(&self.link.id, parts)
        })
    }

    /// Marks events as sent, and then drops the oldest of the others if there are too many.
    pub(super) async fn commit(self: Arc<Self>, sent: Vec<Position>, deferral: Duration) -> Step {
        let queues = &self.shared.gateway.queues;
        let marking = queues.mark_sent_deferred(&self.link.id, &sent, deferral);
        if let Err(error) = marking.await {
            return Step::Committed(Err((sent, error)));
        }
        let Some(parts) = self.link.policy.lock().dropping_entries else {
            return Step::Committed(Ok(()));
        };
        let dropped = queues.drop_oldest(&self.link.id, parts).await;
        let reported = dropped.map(|count| self.report_dropped(count));
        Step::Committed(reported.map_err(|error| (Vec::new(), error)))
    }

    /// Counts dropped events, and shows in the Ingestor's status that there are some.
    fn report_dropped(&self, count: u64) {
        if count == 0 {
            return;
        }
        self.link.series(&self.shared.metrics).dropped.inc_by(count);
        let name = &self.link.spec.forward.destination;
        let problem = ForwardProblem {
            reason: EVENTS_DROPPED.to_owned(),
            message: format!(
                "the Destination {name} doesn't keep up, and has lost its oldest events by whenFull: DropOldest; status.destinations counts them as dropped"
            ),
        };
        self.shared
            .gateway
            .ingestors
            .record_forward_problem(&self.link.id, problem);
    }

    /// Stores a dead letter, and records the attempt with this `number`. `request` is its line, if it has made one.
    pub(super) async fn give_up(
        self: Arc<Self>,
        (attempt, number): (Attempt, u32),
        request: Option<Box<AttemptLine>>,
        (letter, to_store): (ForwardProblem, Letter),
        otherwise: AttemptEnd,
    ) -> Step {
        let has_made_request = request.is_some();
        let mut line = match request {
            None => self.line_without_request(&attempt, number, &letter).await,
            request => request,
        };
        let queues = &self.shared.gateway.queues;
        let stored = queues
            .give_up(&self.link.id, attempt.journal_position, to_store)
            .await;
        if let Some(line) = &mut line {
            line.gave_up = matches!(stored, Ok(true));
        }
        self.record(
            line.as_deref()
                .filter(|line| line.gave_up || has_made_request),
        );
        if matches!(stored, Ok(true)) {
            self.report_dead_letter(&letter, line.as_deref());
        }
        Step::GaveUp {
            attempt,
            letter,
            stored,
            otherwise,
        }
    }

    /// Counts a dead letter, and shows it in the log and in the Ingestor's status.
    pub(super) fn report_dead_letter(&self, letter: &ForwardProblem, line: Option<&AttemptLine>) {
        let (namespace, name) = (
            &self.link.spec.ingestor.namespace,
            &self.link.spec.forward.destination,
        );
        let ForwardProblem { reason, message } = letter;
        let metrics = &self.shared.metrics;
        let count = metrics.count_dead_letter(self.link.series(metrics));
        // A deleted Destination can leave a million.
        if count <= 100 || count.is_multiple_of(1_000) {
            let webhook_id = line.map(|line| line.webhook_id.as_str());
            warn!(%namespace, destination = %name, webhook_id, %reason, cause = %message, "a forwarded event became a dead letter");
        }
        *self.link.last_letter_reason.lock() = Some(reason.clone());
        // A retry by filter leaves expired events out.
        let is_expired = *reason == api::destination::DestinationReason::Expired;
        let id = if is_expired { " ID" } else { "" };
        let message = format!(
            "events for the Destination {name} became dead letters, which `zen-fabric retry -n {namespace} --destination {name}{id}` sends again. {reason}: {message}"
        );
        let problem = ForwardProblem {
            reason: Reason::DeadLetters.to_string(),
            message: status_text(&message),
        };
        self.shared
            .gateway
            .ingestors
            .record_forward_problem(&self.link.id, problem);
    }
}
