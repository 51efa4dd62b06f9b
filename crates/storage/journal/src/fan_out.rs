//! Defines what the fan-out of shared events needs of a journal, beyond its forward queues (ADR 0059).

use std::{collections::BTreeMap, fmt, io, sync::Weak, time::Duration};

use futures::future::BoxFuture;

use crate::{AppendError, CompressedBody};
use base::{Event, Group, IngestorUid, Millis, Position, QueueId, RecordId};

/// Number of idempotency keys that a journal remembers for a subscriber, so that 100 teams don't evict the keys of
/// other Ingestors.
pub const KEYS_PER_SUBSCRIBER: usize = 1_024;

/// For each queue of a publisher, the position of the last event that was offered. A missing queue has offered none.
pub type Cursors = BTreeMap<QueueId, Position>;

/// The result of [`FanOutLog::append_groups`].
#[derive(Debug, Default)]
pub struct StoredGroups {
    /// The record of each of the first groups. `None`: the journal knew its key, and has stored nothing.
    pub records: Vec<Option<RecordId>>,
    /// Why the others aren't stored.
    pub refusal: Option<AppendError>,
}

/// While it lives, senders don't get the last segments that the volume has room for.
#[derive(Debug)]
pub struct VolumeReservation {
    pub(crate) _counted: Weak<()>,
}

pub trait FanOutLog: Send + Sync + fmt::Debug + 'static {
    /// Stores one subscriber's events durably and in order, up to the first that is refused. A known key is never a
    /// conflict. A body that is among `compressed` isn't compressed again.
    fn append_groups<'a>(
        &'a self,
        groups: &'a [Group],
        compressed: &'a [CompressedBody],
    ) -> BoxFuture<'a, StoredGroups>;

    /// Replaces the event that waits at a position durably by one that differs only in its headers. It does nothing if
    /// the event has left. The caller holds off erasures from its read until this ends.
    fn amend(&self, position: Position, event: Event) -> BoxFuture<'_, Result<(), AppendError>>;

    /// Returns whether an Ingestor's last spec was that of a subscriber.
    fn is_subscriber(&self, ingestor: &IngestorUid) -> bool;

    /// Returns whether a write of this size would find room now.
    fn has_room(&self, ingestor: &IngestorUid, bytes: u64) -> bool;

    fn reserve_volume(&self) -> VolumeReservation;

    /// Returns the bytes that a queue's Ingestor holds beyond three quarters of its share.
    fn excess_bytes(&self, queue: &QueueId) -> u64;

    /// Returns the part of a share that senders have left when its excess begins.
    fn headroom_bytes(&self) -> u64;

    /// Returns the time for which the dead letter of a removed subscriber is kept.
    fn handled_letter_age(&self) -> Duration;

    /// Returns the queues that a namespace's Ingestors have for a Destination, each with its number of dropped events.
    fn queues_for(&self, namespace: &str, destination: &str) -> Vec<(QueueId, u64)>;

    /// Returns the earliest time of the first events behind `cursors` in those queues, without replays.
    fn first_new_after(
        &self,
        namespace: &str,
        destination: &str,
        cursors: &Cursors,
    ) -> Option<Millis>;

    /// Returns a position that no stored event has reached.
    fn next_position(&self) -> Position;

    /// Reads the file with the cursors, if there is one.
    fn load_cursors(&self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>>;

    /// Replaces that file durably.
    fn save_cursors(&self, json: Vec<u8>) -> BoxFuture<'_, io::Result<()>>;
}
