//! Defines the queues in which copies of events wait for Destinations, as the journal's own gateway works on them.
//!
//! A queue's id is `<Ingestor's UID>/<Destination's name>`. Cores never see such an id. All queues of an Ingestor use
//! its one share of the journal, and are forgotten with it.

use std::{fmt, num::NonZeroUsize, sync::Arc, time::Duration};

use futures::future::BoxFuture;

use crate::{
    LetterSummary, StoredEvent, SubscriptionError, Tally,
    changes::{ChangeSet, Cursor},
    erasure::ErasableLog,
    fan_out::FanOutLog,
};
use base::{IngestorUid, Letter, LetterId, Millis, Position, QueueId, locks::FairGuard};

/// Longest time for which the record of a delivery waits to share a commit. With the commit's own time, that is 1 s. It
/// is shorter than the store's wait with the history's files, so that both leave together.
pub const MAX_DEFERRAL: Duration = Duration::from_millis(900);

/// A copy of an event that waits in a forward queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueuedCopy {
    pub position: Position,
    /// Size of the copy with its plain body, which is about the memory that reading it takes.
    pub bytes: u32,
}

/// The dead letters of one Ingestor or forward queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LetterCounts {
    /// Number of events that have a dead letter which nobody has replayed.
    pub unreplayed: u64,
    /// Part of `unreplayed` that has failed: it has neither expired, nor has anybody cancelled it.
    pub unhandled: u64,
    /// When the oldest of those has failed.
    pub unhandled_since: Option<Millis>,
    /// Bytes of the Ingestor's share that those take which never give way.
    pub share_bytes: u64,
    /// Part of `unreplayed` that has expired, and that nobody has cancelled.
    pub expired: u64,
    /// When an event has last failed or expired. `None`: no unreplayed dead letter is left.
    pub last_given_up_at: Option<Millis>,
    /// Dead letters that `zen-fabric events discard` has removed. The position covers the waiting events too.
    pub discarded: Option<RemovedLetters>,
    /// Dead letters that were removed for lack of room or for their age, although nobody had retried or cancelled them.
    pub evicted: Option<RemovedLetters>,
}

impl LetterCounts {
    /// Returns how many were deleted although nobody had retried or cancelled them.
    #[must_use]
    pub fn lost(&self) -> u64 {
        self.evicted.map_or(0, |it| it.count)
    }
}

/// Dead letters that were removed before their time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemovedLetters {
    /// Number of those that nobody had replayed.
    pub count: u64,
    pub last_at: Millis,
    pub highest_position: Position,
}

/// Counts the events and dead letters that one call of [`ForwardQueues::discard`] has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Discarded {
    pub events: u64,
    /// Number of dead letters that nobody had replayed.
    pub dead_letters: u64,
    /// False if the queue has more events to discard.
    pub is_complete: bool,
}

/// Says whether the dead letters of an Ingestor or queue are wanted. It may call the journal.
pub type OwnerFilter = Box<dyn FnMut(&IngestorUid) -> bool + Send>;

/// The forward queues of a journal. They need no claim: only the gateway of the journal sends their events.
pub trait ForwardQueues: Send + Sync + fmt::Debug + 'static {
    /// Returns each queue with its counts. `observed` events were sent, `filtered` ones dropped or discarded, and
    /// `deduplicated` ones moved to another journal.
    fn tallies(&self) -> Vec<(QueueId, Tally)>;

    /// Like [`Self::tallies`], for the queues of one Ingestor.
    fn tallies_of(&self, ingestor: &IngestorUid) -> Vec<(QueueId, Tally)>;

    /// Returns the next cursor, and the Ingestors whose counts, specs or queues may have changed since `cursor`. One
    /// may be named several times.
    fn changed_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>);

    /// Returns the spec that a queue or an Ingestor had last. It stays while there are events or dead letters.
    fn spec(&self, queue: &QueueId) -> Option<Arc<str>>;

    /// Returns the last spec of a deleted Ingestor's queue, and those of its waiting events. After a compaction and a
    /// restart, the journal can't tell which of them was the last.
    fn specs(&self, queue: &QueueId) -> Vec<Arc<str>>;

    /// Waits until queues get new events, and returns them. Each handle of the queues is told on its own.
    fn ready(&self) -> BoxFuture<'_, Result<Vec<QueueId>, SubscriptionError>>;

    /// Returns the first waiting copy behind `after`, or the oldest if that is `None`.
    fn oldest_after(&self, queue: &QueueId, after: Option<Position>) -> Option<QueuedCopy>;

    /// Returns the last waiting copy in front of `before`, or the newest if that is `None`.
    fn newest_before(&self, queue: &QueueId, before: Option<Position>) -> Option<QueuedCopy>;

    /// Reads the events at these positions. `None`: the event doesn't wait any more, or is now counted as damaged.
    fn read<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<Vec<Option<StoredEvent>>, SubscriptionError>>;

    /// Stores durably that these events were sent.
    fn mark_sent<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SubscriptionError>>;

    /// Like [`ForwardQueues::mark_sent`]. If syncs are costly, it waits up to `deferral` for a commit that happens anyway.
    fn mark_sent_deferred<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
        deferral: Duration,
    ) -> BoxFuture<'a, Result<(), SubscriptionError>>;

    /// Stores durably that another journal has taken these events. They count as `deduplicated`, which no other copy
    /// does, so that nobody takes them for delivered.
    fn mark_moved<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SubscriptionError>>;

    /// Returns the part of the journal that takes events for subscribers.
    fn fan_out(&self) -> Arc<dyn FanOutLog>;

    /// Returns the part of the journal that erases chosen events.
    fn erasure(&self) -> &dyn ErasableLog;

    /// Returns whether somebody waits for the outcome of this copy, as a sender does with `response.after`.
    fn is_awaited(&self, position: Position) -> bool;

    /// Ends the deferral of the marks of all queues at once. The future ends with their commit, and may be dropped.
    fn commit_deferred(&self) -> BoxFuture<'static, ()>;

    /// Turns a copy into a dead letter. Returns false if it was discarded, or stays queued since there is no room for
    /// that.
    fn give_up<'a>(
        &'a self,
        queue: &'a QueueId,
        position: Position,
        letter: Letter,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>>;

    /// Makes a cancelled one of the dead letter of an event, and puts `remark` before its message. Returns false if the
    /// event has none that nobody has replayed.
    fn cancel_letter<'a>(
        &'a self,
        position: Position,
        remark: &'a str,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>>;

    /// Returns whether [`ForwardQueues::give_up`] would leave this copy queued for lack of room.
    fn lacks_room_for_letter(&self, queue: &QueueId, position: Position, letter: &Letter) -> bool;

    /// Waits until the queue's namespace may add a large write of its own to the journal's next commit, as the history
    /// does. The turn must be kept until that commit is durable. `None`: this journal has no such turns.
    fn wait_for_large_turn<'a>(&'a self, queue: &'a QueueId) -> BoxFuture<'a, Option<FairGuard>>;

    /// Returns whether a waiting copy was queued by a replay or a resend.
    fn is_replay(&self, queue: &QueueId, position: Position) -> bool;

    /// Returns when the copy that [`ForwardQueues::oldest_after`] finds was accepted from its sender.
    fn accepted_at_after(&self, queue: &QueueId, after: Option<Position>) -> Option<Millis>;

    /// Returns the waiting copies that were accepted at one of these sorted times. It looks at the whole queue.
    fn waiting_accepted_at(&self, queue: &QueueId, times: &[Millis]) -> Vec<Position>;

    /// Returns when the waiting events of a queue or an Ingestor were accepted. `None`: there are more than `limit`.
    fn waiting_times(&self, queue: &QueueId, limit: usize) -> Option<Vec<Millis>>;

    /// Returns the unreplayed dead letters of queues or Ingestors with their events' times, without reading from disk.
    fn unreplayed_letters(&self, queues: &[QueueId]) -> Vec<(Millis, LetterId)>;

    /// Returns the unreplayed dead letters in these queues that may be of the event with this time and this id, the
    /// oldest first. The index has only a hash of the id.
    fn letters_of_event(&self, queues: &[QueueId], at: Millis, event_id: &str) -> Vec<LetterId>;

    /// Returns the unhandled dead letters that may be those of a repeated event's copies: they are of its Ingestor, of
    /// its millisecond, and have the hash of its id. `own` is the event's first record.
    fn unhandled_copies(&self, own: Position, event_id: &str) -> Vec<LetterId>;

    /// Returns whether all dead letters of the event at a position were replayed. `None`: it has none.
    fn is_replayed(&self, position: Position) -> Option<bool>;

    /// Returns the position of the newest event that waits or has a dead letter.
    fn highest_position(&self) -> Position;

    /// Returns the counts of each Ingestor and queue that has unreplayed dead letters, or from which some were removed.
    fn letter_counts(&self) -> Vec<(IngestorUid, LetterCounts)>;

    /// Returns the Ingestors that have lost ids of deliveries for lack of room, at or after this time.
    fn evicted_ids_since(&self, since: Millis) -> Vec<IngestorUid>;

    /// Returns the Ingestor or queue that has a dead letter, without reading from disk.
    fn letter_owner(&self, id: LetterId) -> Option<IngestorUid>;

    /// Lists dead letters as [`Letters::letters`](crate::port::Letters::letters) does, but reads only those of the
    /// wanted Ingestors and queues, and leaves out events that were accepted before a time.
    fn letters_of(
        &self,
        is_wanted: OwnerFilter,
        accepted_since: Millis,
        after: Option<LetterId>,
        limit: usize,
    ) -> BoxFuture<'_, Vec<LetterSummary>>;

    /// Makes the removals that [`ForwardQueues::letter_counts`] reports durable. It costs nothing if none is new.
    fn save_letter_counts(&self) -> BoxFuture<'_, Result<(), SubscriptionError>>;

    /// Divides the room that other events leave among all queues that may drop theirs. Until the next call on this
    /// handle, that limits the parts of [`ForwardQueues::drop_oldest`].
    fn divide_spare_room(&self, dropping: &[QueueId]);

    /// Returns whether [`ForwardQueues::drop_oldest`] would remove anything.
    fn exceeds_part(&self, queue: &QueueId, parts: NonZeroUsize) -> bool;

    /// Removes a bounded number of a queue's oldest events, but never its newest, until it fits into its part. Half of
    /// the Ingestor's share is divided into `parts`. Its dead letters go first. Returns the number of waiting events.
    fn drop_oldest<'a>(
        &'a self,
        queue: &'a QueueId,
        parts: NonZeroUsize,
    ) -> BoxFuture<'a, Result<u64, SubscriptionError>>;

    /// Removes a bounded number of a queue's events up to a position, and after the last one its dead letters.
    fn discard<'a>(
        &'a self,
        queue: &'a QueueId,
        up_to: Position,
    ) -> BoxFuture<'a, Result<Discarded, SubscriptionError>>;

    /// Returns the number of a queue's dead letters that were replayed. They keep their payloads until they expire.
    fn replayed_letter_count(&self, queue: &QueueId) -> u64;

    /// Returns when the journal's newest dead letter was stored.
    fn last_letter_at(&self) -> Option<Millis>;

    /// Removes the dead letters that a queue has stored up to a time, and keeps its waiting events.
    fn discard_letters<'a>(
        &'a self,
        queue: &'a QueueId,
        up_to: Millis,
    ) -> BoxFuture<'a, Result<Discarded, SubscriptionError>>;
}
