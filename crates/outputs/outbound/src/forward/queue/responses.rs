//! Keeps the last response to each waiting event, for `describe event` and for the event's dead letter.

use std::collections::BTreeMap;

use super::{QueueTask, steps::to_letter};
use crate::{
    forward::{receiver::Transport, send_result::SendResult},
    pool::{FairPool, Permit},
};
use admin::queue_requests::LastResponse;
use api::destination::DestinationReason;
use base::{
    Letter, Position,
    quote::{Quote, expose_after},
};
use reports::facts::ForwardProblem;

/// What an entry takes beside its text.
const ENTRY_BYTES: usize = 128;

/// The reasons of the dead letters that a response causes.
const CAUSED_BY_RESPONSE: [DestinationReason; 3] = [
    DestinationReason::ReceiverFailed,
    DestinationReason::ReceiverRejected,
    DestinationReason::TooLarge,
];

#[derive(Default)]
pub(super) struct LastResponses {
    by_event: BTreeMap<Position, (LastResponse, Permit)>,
    /// The newest one that had no room, so that its dead letter has it all the same.
    without_room: Option<(Position, LastResponse)>,
}

impl LastResponses {
    pub(super) fn get(&self, event: Position) -> Option<&LastResponse> {
        let newest = self.without_room.as_ref().filter(|(it, _)| *it == event);
        let kept = self.by_event.get(&event).map(|(response, _)| response);
        kept.or_else(|| newest.map(|(_, response)| response))
    }

    fn insert(
        &mut self,
        event: Position,
        response: LastResponse,
        room: &FairPool,
        namespace: &str,
    ) {
        self.remove(event);
        let bytes = ENTRY_BYTES + response.quote.as_ref().map_or(0, Quote::bytes);
        match room.try_take_in(namespace, u32::try_from(bytes).unwrap_or(u32::MAX)) {
            Some(permit) => drop(self.by_event.insert(event, (response, permit))),
            None => self.without_room = Some((event, response)),
        }
    }

    pub(super) fn remove(&mut self, event: Position) {
        self.by_event.remove(&event);
        self.without_room.take_if(|(it, _)| *it == event);
    }

    pub(super) fn retain(&mut self, waits: impl Fn(Position) -> bool) {
        self.by_event.retain(|event, _| waits(*event));
        self.without_room.take_if(|(it, _)| !waits(*it));
    }
}

impl QueueTask {
    /// Keeps the response to an attempt that has failed, for its event and for its Destination.
    pub(super) fn record_response(
        &mut self,
        event: Position,
        transport: &Transport,
        result: &SendResult,
    ) {
        let Some(problem) = result.problem() else {
            return;
        };
        let response = LastResponse {
            status: transport.status.map(|it| it.as_u16()),
            quote: transport.quote.clone(),
        };
        if response.status.is_none() && response.quote.is_none() {
            return self.responses.remove(event);
        }
        let (shared, link) = (&self.queue.shared, &self.queue.link);
        shared.record_refusal(link, problem, response.quote.clone());
        let room = &shared.gateway.pools.last_responses;
        let namespace = &link.spec.ingestor.namespace;
        self.responses.insert(event, response, room, namespace);
    }

    /// Returns an event's dead letter, whose message ends with the response that has caused it.
    pub(super) fn quoting_letter(&self, event: Position, problem: &ForwardProblem) -> Letter {
        let is_caused = CAUSED_BY_RESPONSE.iter().any(|it| problem.reason == *it);
        let response = self.responses.get(event).filter(|_| is_caused);
        Letter {
            message: expose_after(&problem.message, response.and_then(|it| it.quote.as_ref())),
            ..to_letter(problem)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_room_is_limited_and_the_newest_response_is_always_there() {
        let (mut responses, room) = (LastResponses::default(), FairPool::new(4_096));
        for number in 0..100 {
            let response = LastResponse {
                status: Some(422),
                quote: Quote::new(&number.to_string()),
            };
            responses.insert(Position(number), response, &room, "shop");
        }
        let text = |number| Some(responses.get(Position(number))?.quote.as_ref()?.expose());
        assert_eq!([0, 98, 99].map(text), [Some("0"), None, Some("99")]);
        responses.retain(|_| false);
        assert!(room.held() == 0 && responses.get(Position(99)).is_none());
    }
}
