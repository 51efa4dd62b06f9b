//! Sends events to their owner in batches over one stream, and gives each its outcome.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use futures::{Stream, stream};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, oneshot},
    time::sleep,
};
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use super::{OwnerOutcome, body};
use crate::pb;

/// Size from which a batch takes no more events, in bytes. Bodies count as plain, which they become at the owner.
const FULL_BYTES: usize = 256 * 1_024;

/// Least time between two batches. Each costs both gateways a system call and several wake-ups, which is more than an
/// event does. The first event after a quiet time leaves at once.
const PAUSE: Duration = Duration::from_millis(1);

/// The same for an owner with a store, where the event waits up to 50 ms for a commit anyway.
const PAUSE_WITH_STORE: Duration = Duration::from_millis(8);

/// The same after a batch of [`BUSY_EVENTS`]. More events then share a batch, and those of a quiet time wait no longer.
const BUSY_PAUSE_WITH_STORE: Duration = Duration::from_millis(24);
const BUSY_EVENTS: usize = 3;

/// Returns the least time until the batch after one with so many `events`.
fn pause_after(events: usize, has_store: bool) -> Duration {
    if !has_store {
        PAUSE
    } else if events < BUSY_EVENTS || crate::is_off('a') {
        PAUSE_WITH_STORE
    } else {
        BUSY_PAUSE_WITH_STORE
    }
}

/// The caller's end of a stream. The bytes of its events are limited by the ring's pool.
#[derive(Debug, Default)]
pub(super) struct Batches {
    pending: Mutex<Pending>,
    event_added: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    next_number: u64,
    unsent: BTreeMap<u64, pb::BatchedEvent>,
    callers: HashMap<u64, oneshot::Sender<Option<pb::StoreResponse>>>,
}

/// Takes an event back when its caller stops waiting. It is then stored elsewhere, so it mustn't be sent any more.
struct Withdrawal<'a>(&'a Batches, u64);

impl Drop for Withdrawal<'_> {
    fn drop(&mut self) {
        let mut pending = self.0.pending.lock();
        pending.unsent.remove(&self.1);
        pending.callers.remove(&self.1);
    }
}

impl Batches {
    /// It never ends if the stream breaks, so the caller must watch the connection too.
    pub(super) async fn store(&self, event: pb::BatchedEvent) -> OwnerOutcome {
        let (caller, response) = oneshot::channel();
        let _withdrawal = {
            let mut pending = self.pending.lock();
            let number = pending.next_number;
            pending.next_number += 1;
            pending.callers.insert(number, caller);
            (pending.unsent).insert(number, pb::BatchedEvent { number, ..event });
            Withdrawal(self, number)
        };
        self.event_added.notify_one();
        OwnerOutcome::decode(response.await.ok().flatten())
    }

    /// Returns the requests of the stream, which end with `lost`.
    pub(super) fn outgoing(
        self: Arc<Self>,
        has_store: bool,
        lost: CancellationToken,
    ) -> impl Stream<Item = pb::EventBatch> + Send + 'static {
        let next = move |(batches, lost, pause): (
            Arc<Self>,
            CancellationToken,
            Option<Duration>,
        )| async move {
            if let Some(pause) = pause {
                sleep(pause).await;
            }
            let (batch, is_full) = lost.run_until_cancelled(batches.next_batch()).await?;
            let pause = (!is_full).then(|| pause_after(batch.events.len(), has_store));
            Some((batch, (batches, lost, pause)))
        };
        stream::unfold((self, lost, None), next)
    }

    /// Waits for events. Returns them, and whether they fill the batch.
    async fn next_batch(&self) -> (pb::EventBatch, bool) {
        let (mut events, mut bytes) = (Vec::new(), 0);
        loop {
            {
                let unsent = &mut self.pending.lock().unsent;
                while bytes < FULL_BYTES
                    && let Some((_, event)) = unsent.pop_first()
                {
                    bytes += body::plain_len(&event) + event.headers.len() + event.query.len();
                    bytes += size_of::<pb::BatchedEvent>();
                    events.push(event);
                }
            }
            if !events.is_empty() {
                return (pb::EventBatch { events }, bytes >= FULL_BYTES);
            }
            self.event_added.notified().await;
        }
    }

    /// Passes outcomes to their callers until the stream ends, and returns why it has.
    pub(super) async fn receive(&self, mut incoming: Streaming<pb::OutcomeBatch>) -> Status {
        loop {
            let outcomes = match incoming.message().await {
                Ok(Some(batch)) => batch.outcomes,
                Ok(None) => return Status::unavailable("it has stopped"),
                Err(status) => return status,
            };
            for outcome in outcomes {
                let caller = self.pending.lock().callers.remove(&outcome.number);
                if let Some(caller) = caller {
                    // The caller may have stopped waiting just now.
                    drop(caller.send(outcome.response));
                }
            }
        }
    }
}

#[cfg(test)]
#[expect(
    clippy::disallowed_methods,
    reason = "tokio's paused time is the clock of this test"
)]
mod tests {
    use std::pin::pin;

    use futures::StreamExt as _;
    use tokio::time::Instant;

    use super::*;

    /// Returns how many milliseconds each of these batches waits, if its events come just after the one before.
    async fn waits(sizes: &[u64], has_store: bool) -> Vec<u128> {
        let batches = Arc::new(Batches::default());
        let mut outgoing = pin!(Arc::clone(&batches).outgoing(has_store, CancellationToken::new()));
        let mut waits = Vec::new();
        for size in sizes {
            let events = (0..*size).map(|number| (number, pb::BatchedEvent::default()));
            batches.pending.lock().unsent.extend(events);
            let began_at = Instant::now();
            outgoing.next().await.unwrap();
            waits.push(began_at.elapsed().as_millis());
        }
        waits
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_stream_to_an_owner_with_a_store_pauses_for_long() {
        assert_eq!(waits(&[1, 2, 3, 1, 1], true).await, [0, 8, 8, 24, 8]);
        assert_eq!(waits(&[3, 3], false).await, [0, 1]);
    }
}
