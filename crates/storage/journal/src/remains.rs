//! Defines what a journal still has of one accepted event.

use base::{IngestorUid, Millis, RecordId};

/// An accepted event, whose copies for Destinations lie directly in front of its own record.
#[derive(Clone, Copy, Debug)]
pub struct StoredGroup<'a> {
    pub ingestor: &'a IngestorUid,
    pub own_record: RecordId,
    /// Tells its copies from those of its neighbours. `None`: the time of its idempotency key does, if that is at hand.
    pub accepted_at: Option<Millis>,
}

/// A record of an event that would be lost with the journal. The history's copy is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remainder {
    /// The forward queue, or the Ingestor for the event's own record.
    pub queue: IngestorUid,
    pub record: RecordId,
    pub state: RemainderState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemainderState {
    Waiting {
        /// When the first event of its queue was accepted.
        head_accepted_at: Millis,
    },
    /// One that stays until somebody handles it. After a retry it still counts, since the event may wait again.
    DeadLetter,
}
