//! Does the part of an attempt that an Ingestor's `reply` adds.

use std::{sync::Arc, time::Duration};

use super::steps::Queue;
use crate::forward::{
    health::status_text,
    receiver::{Receiver, ReplyExchange},
    replies::{self, EventKey},
};
use api::ingestor::{ReplyResult, forward_reasons::REPLIES_WITHHELD};
use base::{Event, Origin, Position, RecordId, pool::Permit};
use delivery::{
    attempts::AttemptLine,
    reply::{MAX_REPLY_BYTES, Withheld},
};
use reports::facts::{ForwardProblem, ReplyMode};

/// An attempt whose response a sender may be waiting for.
pub(super) struct AwaitedAttempt {
    pub(super) exchange: ReplyExchange,
    /// `None` for a replay or a resend, for which nobody waits.
    key: Option<EventKey>,
    copy: RecordId,
    mode: ReplyMode,
}

impl AwaitedAttempt {
    /// Records in the line of an attempt without a 2xx that the event's sender had stopped waiting before it began.
    pub(super) fn record_if_missed(&self, line: &mut AttemptLine) {
        if self.key.is_some() && self.exchange.time_left.is_zero() {
            line.reply = Some(ReplyResult::Missed);
            line.fallback = self.mode == ReplyMode::WithFallback;
        }
    }
}

impl Queue {
    /// Reads `reply` for the next attempts. The link's policy would follow a change up to a second after the endpoint.
    pub(super) fn update_reply_mode(&self) {
        let (ingestors, destination) = (
            &self.shared.gateway.ingestors,
            &self.link.spec.forward.destination,
        );
        *self.reply_mode.lock() = ingestors.reply_mode(&self.ingestor, destination);
    }

    /// Returns the bytes of the gateway's budget that an attempt takes, with room for its reply.
    pub(super) fn cost(&self, receiver: &Receiver, event_bytes: u32) -> u32 {
        receiver.cost(event_bytes) + self.reply_mode.lock().map_or(0, |_| MAX_REPLY_BYTES)
    }

    /// `None`: the Ingestor has no `reply` for this queue.
    pub(super) fn begin_reply(
        &self,
        event: &Event,
        position: Position,
    ) -> Option<Box<AwaitedAttempt>> {
        let (mode, gateway) = ((*self.reply_mode.lock())?, &self.shared.gateway);
        let copy = RecordId {
            log: gateway.log,
            position,
        };
        let key = (event.origin == Origin::Request)
            .then(|| (self.link.id.clone(), Arc::clone(&event.event_id)));
        let time_left = |key| {
            gateway
                .pools
                .waiting_senders
                .time_left(key, copy, gateway.clock.instant())
        };
        let exchange = ReplyExchange {
            time_left: key.as_ref().map_or(Duration::ZERO, time_left),
            response: None,
        };
        Some(Box::new(AwaitedAttempt {
            exchange,
            key,
            copy,
            mode,
        }))
    }

    /// Offers the response of a successful attempt to its sender, with the attempt's part of the budget.
    pub(super) fn pass_reply(
        &self,
        awaited: AwaitedAttempt,
        permit: Permit,
        line: Option<&mut AttemptLine>,
    ) {
        let Some(key) = &awaited.key else { return };
        let response = awaited
            .exchange
            .response
            .unwrap_or(Err(Withheld::FromBroker));
        let withheld = response.as_ref().err().cloned();
        let response = response.map(|reply| replies::holding(reply, permit));
        let senders = &self.shared.gateway.pools.waiting_senders;
        let result = match (senders.offer(key, awaited.copy, response), withheld) {
            (false, _) => ReplyResult::Missed,
            (true, None) => ReplyResult::Passed,
            (true, Some(why)) => {
                self.report_withheld(&why);
                ReplyResult::Withheld
            }
        };
        if let Some(line) = line {
            line.reply = Some(result);
            line.fallback = awaited.mode == ReplyMode::WithFallback;
        }
    }

    fn report_withheld(&self, why: &Withheld) {
        let name = &self.link.spec.forward.destination;
        let problem = ForwardProblem {
            reason: REPLIES_WITHHELD.to_owned(),
            message: status_text(&format!(
                "a sender didn't get the response of the Destination {name}: {why}"
            )),
        };
        let ingestors = &self.shared.gateway.ingestors;
        ingestors.record_forward_problem(&self.link.id, problem);
    }
}
