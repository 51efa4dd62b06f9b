//! Describes a queue's attempts for the history and for traces.

use super::steps::Queue;
use crate::forward::{budget::request_cost, receiver::Receiver};
use base::Event;
use decide::forward::{WEBHOOK_ID_HEADER, header};
use delivery::{
    attempts::{AttemptLine, may_be_recovered},
    schedule::Attempt,
};
use ops::delivery_span::DeliverySpan;
use reports::facts::ForwardProblem;

impl Queue {
    pub(super) fn keeps_attempts(&self) -> bool {
        let gateway = &self.shared.gateway;
        gateway.attempts.is_some() && gateway.ingestors.may_keep_history(&self.ingestor)
    }

    /// Returns the line of an attempt that begins now.
    pub(super) fn begin_line(&self, copy: &Event, number: u32) -> Box<AttemptLine> {
        let destination = &self.link.spec.forward.destination;
        let now = self.shared.gateway.clock.now();
        Box::new(AttemptLine {
            may_lack_event: may_be_recovered(copy, self.shared.gateway.log),
            ..AttemptLine::begin(copy, destination, number, now)
        })
    }

    /// Returns the span of an attempt that begins now, which the copy's `traceparent` then names.
    pub(super) fn begin_span(
        &self,
        copy: &mut Event,
        number: u32,
        receiver: &Receiver,
    ) -> Option<DeliverySpan> {
        let span = DeliverySpan::start(copy)?;
        let spec = &self.link.spec;
        let destination = format!("{}/{}", spec.ingestor.namespace, spec.forward.destination);
        let webhook_id = header(copy, WEBHOOK_ID_HEADER).unwrap_or_default();
        span.record_attempt(destination, webhook_id.to_owned(), number);
        span.record_server(&receiver.host());
        Some(span)
    }

    /// Returns the line of an event that is given up without a request, so that its outcome outlasts its dead letter.
    pub(super) async fn line_without_request(
        &self,
        attempt: &Attempt,
        number: u32,
        letter: &ForwardProblem,
    ) -> Option<Box<AttemptLine>> {
        if !self.keeps_attempts() {
            return None;
        }
        let position = attempt.journal_position;
        let _memory = self.budget.take(request_cost(attempt.event.bytes)).await;
        let copies = self
            .shared
            .gateway
            .queues
            .read(&self.link.id, &[position])
            .await;
        let copy = copies.ok()?.pop()??.event;
        let mut line = self.begin_line(&copy, number);
        if let Some(awaited) = self.begin_reply(&copy, position) {
            awaited.record_if_missed(&mut line);
        }
        line.error = Some(letter.message.clone());
        Some(line)
    }

    pub(super) fn record(&self, line: Option<&AttemptLine>) {
        if let Some((buffer, line)) = self.shared.gateway.attempts.as_ref().zip(line) {
            buffer.add(&self.link.spec.ingestor.namespace, &self.ingestor, line);
        }
    }
}
