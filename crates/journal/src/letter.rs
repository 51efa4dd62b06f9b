//! Defines dead letters (items of events that could not be processed) in the form in which the journal returns
//! them.

use std::sync::Arc;

use base::{Event, IngestorUid, Letter, LetterId, Millis};

/// A dead letter: an item of an event (one of the parts into which the event was split) that could not be
/// processed, with the whole event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    pub id: LetterId,
    /// Part of the event that could not be processed, and the reason. The event has several items if the Ingestor's
    /// `explode` splits it.
    pub letter: Letter,
    /// Time at which this part of the event became a dead letter.
    pub at: Millis,
    pub replayed: bool,
    pub event: Event,
}

/// A dead letter as lists show it: without the event's headers and body. It stands for an event, or a part of one,
/// that could not be processed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LetterSummary {
    pub id: LetterId,
    /// Which item of the event could not be processed, and the reason. An event that wasn't split has one part.
    pub letter: Letter,
    /// Time at which the journal stored that this part of the event could not be processed.
    pub at: Millis,
    pub replayed: bool,
    pub ingestor: IngestorUid,
    pub event_id: Arc<str>,
    pub accepted_at: Millis,
    /// The size of the event's body in bytes.
    pub body_bytes: usize,
}

impl DeadLetter {
    #[must_use]
    pub fn summary(&self) -> LetterSummary {
        LetterSummary {
            id: self.id,
            letter: self.letter.clone(),
            at: self.at,
            replayed: self.replayed,
            ingestor: self.event.ingestor.clone(),
            event_id: Arc::clone(&self.event.event_id),
            accepted_at: self.event.accepted_at,
            body_bytes: self.event.body.len(),
        }
    }
}
