//! Stands between the loop and a real journal: it lets the disk take time or fail, and tells the ledger what is stored.

use std::{
    num::NonZeroUsize,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};

use super::{
    Mistake,
    ledger::{Ledger, Outcome},
};
use base::{Event, IngestorUid, Letter, Millis, Position, QueueId, RecordId};
use journal::{
    SubscriptionError, Tally,
    forward::{ForwardQueues, LetterCounts, QueuedCopy},
    port::Log as _,
    wal::Wal,
};

const DISK_TIME: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(super) struct Queues {
    pub(super) wal: Arc<Wal>,
    pub(super) real: Arc<dyn ForwardQueues>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) fails_writes: AtomicBool,
    pub(super) fails_reads: AtomicBool,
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
        tokio::time::sleep(DISK_TIME).await;
        if fails.load(Relaxed) {
            return Err(SubscriptionError::Disk("simulated".to_owned()));
        }
        self.complete(call)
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
    ) -> BoxFuture<'a, Result<Vec<Option<Event>>, SubscriptionError>> {
        Box::pin(async {
            let read = self
                .on_disk(&self.fails_reads, self.real.read(queue, positions))
                .await;
            if read.is_err() && Mistake::UnreadableEventIsDiscarded.is_planted() {
                self.complete(self.real.discard(queue, positions[0]))?;
            }
            read
        })
    }

    fn mark_sent<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SubscriptionError>> {
        Box::pin(async {
            match self
                .on_disk(&self.fails_writes, self.real.mark_sent(queue, positions))
                .await
            {
                Err(_) if Mistake::FailedCommitCountsAsDone.is_planted() => Ok(()),
                marked => marked.inspect(|()| self.settle(positions, Outcome::Sent)),
            }
        })
    }

    fn give_up<'a>(
        &'a self,
        queue: &'a QueueId,
        position: Position,
        letter: Letter,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>> {
        Box::pin(async move {
            let is_stored = self
                .on_disk(
                    &self.fails_writes,
                    self.real.give_up(queue, position, letter),
                )
                .await?;
            if is_stored {
                self.settle(&[position], Outcome::GivenUp);
            }
            Ok(is_stored)
        })
    }

    fn lacks_room_for_letter(&self, queue: &QueueId, position: Position, letter: &Letter) -> bool {
        Mistake::FreedLetterRoomGoesUnnoticed.is_planted()
            || self.real.lacks_room_for_letter(queue, position, letter)
    }

    fn is_replay(&self, queue: &QueueId, position: Position) -> bool {
        !Mistake::ReplaysCountAsNew.is_planted() && self.real.is_replay(queue, position)
    }

    fn accepted_at_after(&self, queue: &QueueId, after: Option<Position>) -> Option<Millis> {
        self.real.accepted_at_after(queue, after)
    }

    fn letter_counts(&self) -> Vec<(IngestorUid, LetterCounts)> {
        self.real.letter_counts()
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
}
