//! Stands between the loop and a real journal: it lets the disk take time or fail, and tells the ledger what is stored.

use std::{
    future::poll_fn,
    num::NonZeroUsize,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    task::Poll,
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};

use super::{
    Mistake,
    ledger::{Ledger, Outcome},
};
use base::{
    IngestorUid, Letter, LetterId, Millis, Position, QueueId, RecordId, letter_kind::LetterKind,
    locks::FairGuard,
};
use journal::{
    LetterSummary, StoredEvent, SubscriptionError, Tally,
    changes::{ChangeSet, Cursor},
    erasure::ErasableLog,
    fan_out::FanOutLog,
    forward::{Discarded, ForwardQueues, LetterCounts, OwnerFilter, QueuedCopy},
    port::Log as _,
    wal::Wal,
};

/// Number of a queue's failed events from which the journal has no room for another. A real share takes thousands.
const MAX_FAILED: u64 = 4;

const DISK_TIME: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(super) struct Queues {
    pub(super) wal: Arc<Wal>,
    pub(super) real: Arc<dyn ForwardQueues>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) fails_writes: AtomicBool,
    pub(super) fails_reads: AtomicBool,
    pub(super) read_events: AtomicUsize,
}

async fn wait_for_disk(fails: &AtomicBool) -> Result<(), SubscriptionError> {
    tokio::time::sleep(DISK_TIME).await;
    if fails.load(Relaxed) {
        return Err(SubscriptionError::Disk("simulated".to_owned()));
    }
    Ok(())
}

impl Queues {
    /// Runs a call of the journal while all tasks stand still, so that its threads can't change their order.
    pub(super) fn complete<T>(&self, call: impl Future<Output = T>) -> T {
        let mut call = pin!(tokio::task::unconstrained(call));
        loop {
            if let Some(result) = call.as_mut().now_or_never() {
                return result;
            }
            self.wal.step();
            std::thread::yield_now();
        }
    }

    async fn on_disk<T>(
        &self,
        fails: &AtomicBool,
        call: BoxFuture<'_, Result<T, SubscriptionError>>,
    ) -> Result<T, SubscriptionError> {
        wait_for_disk(fails).await?;
        self.complete(call)
    }

    fn is_full_of_letters(&self, queue: &QueueId, letter: &Letter) -> bool {
        let mut counts = self.real.letter_counts().into_iter();
        LetterKind::of([letter]).is_in_share()
            && counts.any(|(id, it)| id == *queue && it.unhandled >= MAX_FAILED)
    }

    pub(super) fn waiting(&self, queue: &QueueId) -> Vec<Position> {
        let next = |after| Some(self.oldest_after(queue, after)?.position);
        std::iter::successors(next(None), |it| next(Some(*it))).collect()
    }

    pub(super) fn settle(&self, positions: &[Position], outcome: Outcome) {
        for &position in positions {
            self.ledger.settle(
                RecordId {
                    log: self.wal.log(),
                    position,
                },
                outcome,
            );
        }
    }
}

impl ForwardQueues for Queues {
    fn tallies(&self) -> Vec<(QueueId, Tally)> {
        self.real.tallies()
    }

    fn tallies_of(&self, ingestor: &IngestorUid) -> Vec<(QueueId, Tally)> {
        self.real.tallies_of(ingestor)
    }

    fn changed_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>) {
        self.real.changed_since(cursor)
    }

    fn waiting_times(&self, queue: &QueueId, limit: usize) -> Option<Vec<Millis>> {
        self.real.waiting_times(queue, limit)
    }

    fn unreplayed_letters(&self, queues: &[QueueId]) -> Vec<(Millis, LetterId)> {
        self.real.unreplayed_letters(queues)
    }

    fn spec(&self, queue: &QueueId) -> Option<Arc<str>> {
        self.real.spec(queue)
    }

    fn specs(&self, queue: &QueueId) -> Vec<Arc<str>> {
        if Mistake::PruneForgetsOrder.is_planted() {
            return Vec::new();
        }
        self.real.specs(queue)
    }

    fn ready(&self) -> BoxFuture<'_, Result<Vec<QueueId>, SubscriptionError>> {
        self.real.ready()
    }

    fn oldest_after(&self, queue: &QueueId, after: Option<Position>) -> Option<QueuedCopy> {
        self.real.oldest_after(queue, after)
    }

    fn newest_before(&self, queue: &QueueId, before: Option<Position>) -> Option<QueuedCopy> {
        self.real.newest_before(queue, before)
    }

    fn read<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<Vec<Option<StoredEvent>>, SubscriptionError>> {
        async move {
            let read_before = self.read_events.fetch_add(positions.len(), Relaxed);
            // Attempts read no more events at once than the default `concurrency`.
            let is_sorting = positions.len() > 32;
            if is_sorting && read_before >= 256 && Mistake::SortingStopsAt256.is_planted() {
                std::future::pending::<()>().await;
            }
            let read = self
                .on_disk(&self.fails_reads, self.real.read(queue, positions))
                .await;
            if read.is_err() && Mistake::UnreadableEventIsDiscarded.is_planted() {
                self.complete(self.real.discard(queue, positions[0]))?;
            }
            read
        }
        .boxed()
    }

    fn mark_sent<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SubscriptionError>> {
        self.mark_sent_deferred(queue, positions, Duration::ZERO)
    }

    fn mark_sent_deferred<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
        deferral: Duration,
    ) -> BoxFuture<'a, Result<(), SubscriptionError>> {
        Box::pin(async move {
            match wait_for_disk(&self.fails_writes).await {
                Err(_) if Mistake::FailedCommitCountsAsDone.is_planted() => return Ok(()),
                result => result?,
            }
            // Unlike `complete`, this lets time pass while the mark waits for another commit.
            let mut marking = self.real.mark_sent_deferred(queue, positions, deferral);
            let committing = poll_fn(|context| {
                if let ready @ Poll::Ready(_) = marking.poll_unpin(context) {
                    return ready;
                }
                self.wal.step();
                marking.poll_unpin(context)
            });
            committing
                .await
                .inspect(|()| self.settle(positions, Outcome::Sent))
        })
    }

    fn commit_deferred(&self) -> BoxFuture<'static, ()> {
        let committed = self.real.commit_deferred();
        self.wal.step();
        committed
    }

    fn give_up<'a>(
        &'a self,
        queue: &'a QueueId,
        position: Position,
        letter: Letter,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>> {
        Box::pin(async move {
            wait_for_disk(&self.fails_writes).await?;
            let is_stored = !self.is_full_of_letters(queue, &letter)
                && self.complete(self.real.give_up(queue, position, letter))?;
            if is_stored {
                self.settle(&[position], Outcome::GivenUp);
            }
            Ok(is_stored)
        })
    }

    fn lacks_room_for_letter(&self, queue: &QueueId, position: Position, letter: &Letter) -> bool {
        Mistake::FreedLetterRoomGoesUnnoticed.is_planted()
            || self.is_full_of_letters(queue, letter)
            || self.real.lacks_room_for_letter(queue, position, letter)
    }

    fn letters_of_event(&self, queues: &[QueueId], at: Millis, event_id: &str) -> Vec<LetterId> {
        self.real.letters_of_event(queues, at, event_id)
    }

    fn unhandled_copies(&self, own: Position, event_id: &str) -> Vec<LetterId> {
        self.real.unhandled_copies(own, event_id)
    }

    fn is_replay(&self, queue: &QueueId, position: Position) -> bool {
        !Mistake::ReplaysCountAsNew.is_planted() && self.real.is_replay(queue, position)
    }

    fn accepted_at_after(&self, queue: &QueueId, after: Option<Position>) -> Option<Millis> {
        self.real.accepted_at_after(queue, after)
    }

    fn cancel_letter<'a>(
        &'a self,
        position: Position,
        remark: &'a str,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>> {
        self.real.cancel_letter(position, remark)
    }

    fn letter_counts(&self) -> Vec<(IngestorUid, LetterCounts)> {
        self.real.letter_counts()
    }

    fn evicted_ids_since(&self, since: Millis) -> Vec<IngestorUid> {
        self.real.evicted_ids_since(since)
    }

    fn divide_spare_room(&self, dropping: &[QueueId]) {
        if !Mistake::EachDroppingQueueHasItsOwnRoom.is_planted() {
            self.real.divide_spare_room(dropping);
        }
    }

    fn exceeds_part(&self, queue: &QueueId, parts: NonZeroUsize) -> bool {
        self.real.exceeds_part(queue, parts)
    }

    fn drop_oldest<'a>(
        &'a self,
        queue: &'a QueueId,
        parts: NonZeroUsize,
    ) -> BoxFuture<'a, Result<u64, SubscriptionError>> {
        let dropping = async move {
            let waiting = self.waiting(queue);
            let count = self.real.drop_oldest(queue, parts).await?;
            self.settle(&waiting[..count as usize], Outcome::Dropped);
            Ok(count)
        };
        self.on_disk(&self.fails_writes, dropping.boxed()).boxed()
    }

    fn mark_moved<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SubscriptionError>> {
        self.on_disk(&self.fails_writes, self.real.mark_moved(queue, positions))
            .boxed()
    }

    fn fan_out(&self) -> Arc<dyn FanOutLog> {
        self.real.fan_out()
    }

    fn erasure(&self) -> &dyn ErasableLog {
        self.real.erasure()
    }

    fn is_awaited(&self, position: Position) -> bool {
        self.real.is_awaited(position)
    }

    fn wait_for_large_turn<'a>(&'a self, queue: &'a QueueId) -> BoxFuture<'a, Option<FairGuard>> {
        self.real.wait_for_large_turn(queue)
    }

    fn waiting_accepted_at(&self, queue: &QueueId, times: &[Millis]) -> Vec<Position> {
        self.real.waiting_accepted_at(queue, times)
    }

    fn is_replayed(&self, position: Position) -> Option<bool> {
        self.real.is_replayed(position)
    }

    fn highest_position(&self) -> Position {
        self.real.highest_position()
    }

    fn letter_owner(&self, id: LetterId) -> Option<IngestorUid> {
        self.real.letter_owner(id)
    }

    fn letters_of(
        &self,
        is_wanted: OwnerFilter,
        accepted_since: Millis,
        after: Option<LetterId>,
        limit: usize,
    ) -> BoxFuture<'_, Vec<LetterSummary>> {
        async move {
            self.complete(
                self.real
                    .letters_of(is_wanted, accepted_since, after, limit),
            )
        }
        .boxed()
    }

    fn save_letter_counts(&self) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        self.on_disk(&self.fails_writes, self.real.save_letter_counts())
            .boxed()
    }

    fn discard<'a>(
        &'a self,
        queue: &'a QueueId,
        up_to: Position,
    ) -> BoxFuture<'a, Result<Discarded, SubscriptionError>> {
        self.on_disk(&self.fails_writes, self.real.discard(queue, up_to))
            .boxed()
    }

    fn replayed_letter_count(&self, queue: &QueueId) -> u64 {
        self.real.replayed_letter_count(queue)
    }

    fn last_letter_at(&self) -> Option<Millis> {
        self.real.last_letter_at()
    }

    fn discard_letters<'a>(
        &'a self,
        queue: &'a QueueId,
        up_to: Millis,
    ) -> BoxFuture<'a, Result<Discarded, SubscriptionError>> {
        self.on_disk(&self.fails_writes, self.real.discard_letters(queue, up_to))
            .boxed()
    }
}
