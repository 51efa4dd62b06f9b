//! Defines what changes in memory, and who is answered, once a staged entry is durable.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::amend;
use crate::{
    EventOutcome, Fenced, SubscriptionError,
    wal::{
        format::EntryLocation,
        index::{NewRecord, letter_links::IdHash},
    },
};
use base::{Epoch, Holder, Millis, SpecDigest, letter_kind::LetterKind};

pub(in crate::wal) type Reply = oneshot::Sender<Result<(), SubscriptionError>>;

/// Channel that answers a core's claim with the buckets that could not be taken over.
pub(in crate::wal) type ClaimReply = oneshot::Sender<Result<Vec<Fenced>, SubscriptionError>>;

/// Change in memory once an entry of the journal is durable, such as a new event in its Ingestor's queue.
#[derive(Debug)]
pub(in crate::wal) enum Effect {
    Event(NewRecord),
    /// A copy that is a dead letter from the start.
    Withheld {
        record: NewRecord,
        kind: LetterKind,
        failed_at: Millis,
        id_hash: IdHash,
    },
    Amended(amend::Amendment),
    Spec {
        ingestor: u32,
        digest: SpecDigest,
        text: Arc<str>,
    },
    Commit {
        ingestor: u32,
        epoch: Epoch,
        outcomes: Vec<EventOutcome>,
        reply: Reply,
    },
    DeadLetters {
        ingestor: u32,
        epoch: Epoch,
        outcome: Box<EventOutcome>,
        /// If the event is itself a replay: position of the event whose dead letter it replayed.
        replay_of: Option<u64>,
        id_hash: IdHash,
        accepted_at: Millis,
        failed_at: Millis,
        reply: Reply,
    },
    Claim {
        subscriber: u64,
        holder: Holder,
        epoch: Epoch,
        buckets: Vec<u16>,
        reply: ClaimReply,
    },
    Deletion {
        ingestor: u32,
    },
    /// An entry was copied from an old journal file, so that the file can be removed. It was at `from` before.
    Moved {
        from: EntryLocation,
        kind: MovedEntry,
    },
}

/// Identifies an entry that was copied from an old journal file, so that the file can be removed.
#[derive(Clone, Copy, Debug)]
pub(in crate::wal) enum MovedEntry {
    Event { ingestor: u32, position: u64 },
    Key { position: u64 },
    DeadLetters { position: u64 },
    EmptiedLetters { position: u64 },
    CancelledLetters { position: u64, failed_at: Millis },
    Spec { digest: SpecDigest },
}

/// Answers a caller, which may have stopped waiting.
pub(in crate::wal) fn send_reply<T>(reply: oneshot::Sender<T>, result: T) {
    drop(reply.send(result));
}
