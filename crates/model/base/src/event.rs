//! Defines an accepted event, as the gateway stores it and the engine processes it.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{IngestorUid, LetterId, Millis, PackedHeaders, PayloadDigest, RecordId, SpecDigest};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The event is new: it comes from a request to the Ingestor's endpoint, or from a source inside the cluster.
    Request,
    /// `zen-fabric events replay` made the event from this dead letter. Only what failed is processed again.
    Replay { letter: LetterId },
}

/// An accepted event. It holds all that processing needs, so that processing it again gives the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub ingestor: IngestorUid,
    /// Digest of the decision spec by which the event is processed: the part of the Ingestor's spec that maps,
    /// filters and deduplicates events. `Log::put_spec` has stored the spec's text.
    pub spec: SpecDigest,
    /// The sender's id, prefixed with its origin (`header/…`). If the sender gave none, the gateway made one.
    pub event_id: Arc<str>,
    /// Key by which the gateway recognises a repeated delivery of this event; `None` if the sender gave no id.
    pub key: Option<Key>,
    /// SHA-256 of `body`.
    pub payload: PayloadDigest,
    pub accepted_at: Millis,
    pub origin: Origin,
    /// W3C `traceparent` of the request that brought the event.
    pub traceparent: Option<Box<str>>,
    /// The request's headers in order, with lower-case names. Repeated ones are kept, those with credentials not.
    pub headers: PackedHeaders,
    /// The raw query string, without `?`.
    pub query: Box<str>,
    pub body: Bytes,
}

impl Event {
    /// Returns a copy that has other headers.
    #[must_use]
    pub fn with_headers(&self, headers: PackedHeaders) -> Self {
        Self {
            ingestor: self.ingestor.clone(),
            event_id: Arc::clone(&self.event_id),
            origin: self.origin.clone(),
            traceparent: self.traceparent.clone(),
            headers,
            query: self.query.clone(),
            body: self.body.clone(),
            ..*self
        }
    }
}

/// An event and its copies for forward queues, which a journal stores in one write: all of them, or none.
#[derive(Clone, Debug)]
pub struct Group {
    /// They get the positions directly in front of the event's, in this order.
    pub copies: Vec<Event>,
    /// It has the idempotency key. A repeated delivery stores no copy.
    pub event: Event,
    /// True if the same write may end the event, since its Ingestor makes no Observations.
    pub is_filtered: bool,
    /// The queues whose copy is stored as this dead letter, and so never waits to be sent. Those copies come first.
    pub withheld: Vec<(IngestorUid, Letter)>,
}

impl Group {
    #[must_use]
    pub const fn new(copies: Vec<Event>, event: Event) -> Self {
        Self {
            copies,
            event,
            is_filtered: false,
            withheld: Vec::new(),
        }
    }

    /// Returns the dead letter as which the copy for this queue is stored, if it is withheld.
    #[must_use]
    pub fn letter_for(&self, queue: &IngestorUid) -> Option<&Letter> {
        let found = self.withheld.iter().find(|(id, _)| id == queue);
        found.map(|(_, letter)| letter)
    }

    /// Returns the group that stores these events in their order. `None`: there is none.
    #[must_use]
    pub fn of_all(mut events: Vec<Event>) -> Option<Self> {
        let last = events.pop()?;
        Some(Self::new(events, last))
    }

    /// Returns about the size of the write.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let all = self.copies.iter().chain([&self.event]);
        all.map(|it| it.headers.packed_len() + it.body.len()).sum()
    }
}

impl From<Event> for Group {
    /// Returns the group of an event without copies.
    fn from(event: Event) -> Self {
        Self::new(Vec::new(), event)
    }
}

/// Returns the event of a request, without a head. The gateway that stores it sets the time, and the spec with the
/// key's window.
#[must_use]
pub fn new_event(
    ingestor: IngestorUid,
    event_id: Arc<str>,
    key: Option<KeyHash>,
    payload: PayloadDigest,
    body: Bytes,
) -> Event {
    Event {
        ingestor,
        spec: SpecDigest([0; 32]),
        event_id,
        key: key.map(|hash| Key {
            hash,
            window: Duration::ZERO,
            named: false,
        }),
        payload,
        accepted_at: Millis::default(),
        origin: Origin::Request,
        traceparent: None,
        headers: PackedHeaders::default(),
        query: Box::default(),
        body,
    }
}

/// An event with its position in the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub id: RecordId,
    pub event: Event,
}

/// Why an event, or an item into which it was split, failed and became a dead letter. A retry is useless.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Letter {
    /// Index of the item, from 0, among those into which its event was split. 0 if the event wasn't split.
    pub index: u32,
    /// Reason of the failure in one stable word for programs, such as `KeyReused`.
    pub reason: Arc<str>,
    /// An explanation for people: what happened, on which object, and what to do.
    pub message: String,
}

/// Hash that identifies a repeated delivery. It covers the Ingestor, the sender's id, and that id's origin (`github`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyHash(pub [u8; 16]);

impl fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&crate::text::hex(&self.0))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key {
    pub hash: KeyHash,
    /// How long after accepting the event the gateway remembers `hash`.
    pub window: Duration,
    /// True if the event becomes one Observation whose name follows from the event's id. If so, the answer to a
    /// repeated delivery names that Observation, even if the Ingestor's spec has changed since.
    pub named: bool,
}
