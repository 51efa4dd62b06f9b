//! Defines an event of the history: the stored request, and notes on its way through the gateway. It does no I/O.

use jiff::Timestamp;
use serde::Deserialize;

use admin::history::{Delivery, KeptRequest, Payload};
use base::{Event, Millis, PackedHeaders, Position, RecordId};
use decide::{
    forward::{
        header,
        records::{DESTINATIONS_NOTE, REQUEST_ID_NOTE, WITHHELD_NOTE, adjacent_copies},
    },
    names::{EVENT_TYPE_HEADER, MAX_TYPE_CHARS},
};

/// Headers in which the gateway or a sender names the type of an event.
const TYPE_HEADERS: [&str; 5] = [
    EVENT_TYPE_HEADER,
    "x-github-event",
    "x-gitlab-event",
    "x-shopify-topic",
    "ce-type",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptEvent {
    /// Where the copy for the history was in the journal.
    pub id: RecordId,
    /// The event as its Ingestor's own queue got it, but without an idempotency key.
    pub event: Event,
    /// Names of the Destinations that got a copy, in the order of the copies' positions.
    pub destinations: Vec<String>,
    /// Names of those whose copy was withheld as a dead letter. These lie in front of the others.
    pub withheld: Vec<String>,
    pub request_id: Option<Box<str>>,
}

pub(crate) fn to_timestamp(at: Millis) -> Timestamp {
    Timestamp::from_millisecond(at.0).unwrap_or_default()
}

impl KeptEvent {
    /// Takes the notes out of a copy for the history.
    pub(crate) fn from_copy(id: RecordId, mut event: Event) -> Self {
        let mut headers: Vec<_> = event.headers.pairs().collect();
        let mut take = |note: &str| {
            let index = headers.iter().rposition(|(name, _)| *name == note)?;
            Some(headers.remove(index).1)
        };
        let request_id = take(REQUEST_ID_NOTE).map(Box::from);
        let [destinations, withheld] = [DESTINATIONS_NOTE, WITHHELD_NOTE].map(|note| {
            let names = take(note).unwrap_or_default();
            names.split_terminator(',').map(str::to_owned).collect()
        });
        event.headers = PackedHeaders::new(&headers);
        event.ingestor = event.ingestor.history_owner().unwrap_or(event.ingestor);
        Self {
            id,
            event,
            destinations,
            withheld,
            request_id,
        }
    }

    /// Returns the record that the event had in its Ingestor's own queue, directly behind all copies.
    #[must_use]
    pub const fn own_record(&self) -> RecordId {
        RecordId {
            position: Position(self.id.position.0 + 1),
            ..self.id
        }
    }

    /// Returns the record of the copy that a Destination got when the event came. `None`: it got none, or the
    /// body is so large that the copy may have had a write of its own.
    pub(crate) fn copy_record(&self, destination: &str) -> Option<RecordId> {
        // The history's copy is one of the adjacent ones.
        let adjacent = adjacent_copies(self.event.body.len()) - 1;
        let all = self.withheld.iter().chain(&self.destinations);
        let mut backwards = all.rev().take(adjacent).zip(1..);
        let (_, distance) = backwards.find(|(name, _)| *name == destination)?;
        let position = Position(self.id.position.0.checked_sub(distance)?);
        Some(RecordId {
            position,
            ..self.id
        })
    }

    /// Returns about the bytes that the event takes in memory and in the journal.
    pub(crate) fn size(&self) -> usize {
        let headers = self.event.headers.pairs();
        let headers: usize = headers.map(|(name, value)| name.len() + value.len()).sum();
        headers + self.event.query.len() + self.event.body.len()
    }

    /// Returns the sender's name for the kind of event: from a header, or the `type` of a JSON body.
    #[must_use]
    pub fn event_type(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Typed {
            r#type: String,
        }
        let of_header = TYPE_HEADERS
            .iter()
            .find_map(|name| header(&self.event, name));
        let of_body = || {
            // serde would take the first item of a list for the field.
            let body =
                Some(self.event.body.trim_ascii_start()).filter(|body| body.starts_with(b"{"))?;
            Some(serde_json::from_slice::<Typed>(body).ok()?.r#type)
        };
        let name = of_header.map(str::to_owned).or_else(of_body)?;
        Some(name.chars().take(MAX_TYPE_CHARS).collect())
    }

    #[must_use]
    pub fn to_wire(
        &self,
        ingestor: &str,
        gateway: &str,
        deliveries: Vec<Delivery>,
        with_payload: bool,
    ) -> KeptRequest {
        KeptRequest {
            event_type: self.event_type(),
            deliveries,
            id: self.id.to_string(),
            ingestor: ingestor.to_owned(),
            gateway: gateway.to_owned(),
            event_id: self.event.event_id.to_string(),
            request_id: self.request_id.as_deref().map(str::to_owned),
            accepted_at: to_timestamp(self.event.accepted_at),
            bytes: self.event.body.len(),
            payload: with_payload.then(|| Payload::of(&self.event)),
        }
    }
}
