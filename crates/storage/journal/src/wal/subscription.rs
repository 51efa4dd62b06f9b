//! Implements a core's subscription to the journal: the queues of the Ingestors whose buckets it has claimed.

mod commit;
mod forward;

use std::{future::ready, num::NonZeroU32, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};

pub(super) use self::forward::open_forward_queues;
use super::{
    claims,
    engine::Engine,
    entry,
    index::to_u64,
    memory::{self, Permits, ReadBudget},
    read::{ReadResult, read_entries},
    stage::{State, deferral::Urgency},
};
use crate::{
    Claim, EventOutcome, Fenced, FetchLimit, Fetched, LARGE_EVENT_BYTES, Subscription,
    SubscriptionError,
};
use base::{Bucket, Epoch, Holder, IngestorUid, LogId, Millis, Position, Record, SpecDigest};

#[derive(Debug)]
pub(super) struct WalSubscription {
    engine: Arc<Engine>,
    id: u64,
    /// Lets one large event at a time be on its way to this core.
    large_fetch: ReadBudget,
    /// Held while a dead letter is read and staged, so that those of one caller are stored in their order.
    letter_order: tokio::sync::Mutex<()>,
    /// True for the journal's own gateway. It gets the forward queues without a claim, and cores get all others.
    is_forwarder: bool,
}

/// Error text for an event that could be read only at the second try: it was moved, or the disk has recovered.
const FLAKY_READ: &str = "a record could not be read at first, and then could";

pub(super) fn subscribe(
    engine: Arc<Engine>,
    holder: Holder,
) -> Result<Arc<dyn Subscription>, SubscriptionError> {
    let mut state = engine.state();
    WalSubscription::ensure_open(&state)?;
    let id = state.subscribers.add(holder);
    drop(state);
    Ok(Arc::new(WalSubscription {
        engine,
        id,
        large_fetch: ReadBudget::new(1),
        letter_order: tokio::sync::Mutex::default(),
        is_forwarder: false,
    }))
}

impl Drop for WalSubscription {
    fn drop(&mut self) {
        self.engine.state().subscribers.remove(self.id);
    }
}

/// Events that a fetch reads next, and where they are.
struct FetchPlan {
    ingestor_id: u32,
    positions: Vec<u64>,
    sources: Vec<super::read::EntrySource>,
    /// Size of the last event, if it is large. No other one is.
    large_bytes: Option<u32>,
}

/// Says whether a fetch waits for memory before it reads a large event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Metering {
    On,
    Off,
}

/// An Ingestor's queue of events in a bucket that this core has claimed, with the epoch of the claim.
#[derive(Clone, Copy)]
struct ClaimedQueue {
    epoch: Epoch,
    /// Index of the queue's Ingestor in the journal; `None` if the journal knows nothing of it.
    ingestor_id: Option<u32>,
}

impl WalSubscription {
    fn ensure_open(state: &State) -> Result<(), SubscriptionError> {
        if state.is_closing {
            return Err(SubscriptionError::Closing);
        }
        Ok(())
    }

    /// Returns the epoch under which this subscription commits. The gateway uses whichever is stored for the bucket,
    /// because every release's recovery checks a commit's epoch against that.
    fn claimed_epoch(&self, state: &State, bucket: Bucket) -> Option<Epoch> {
        if self.is_forwarder {
            let stored = state.index.stored_claim(bucket.0);
            return Some(stored.map_or(Epoch(0), |(epoch, _)| *epoch));
        }
        state.subscribers.by_id.get(&self.id)?.epoch(bucket)
    }

    /// Finds the queue of an Ingestor's events. Fails unless this subscription holds the Ingestor's bucket.
    fn claimed_queue(
        &self,
        state: &State,
        ingestor: &IngestorUid,
    ) -> Result<ClaimedQueue, SubscriptionError> {
        Self::ensure_open(state)?;
        let bucket = Bucket::of(ingestor);
        let Some(epoch) = self.claimed_epoch(state, bucket) else {
            // The error names the bucket's owner, or epoch 0 and an empty name if no core ever claimed the bucket.
            let stored = state.index.stored_claim(bucket.0).cloned();
            let (epoch, holder) = stored.unwrap_or_else(|| (Epoch(0), Holder("".into())));
            return Err(Fenced {
                bucket,
                epoch,
                holder,
            }
            .into());
        };
        let is_visible = |id: &u32| {
            let known = state.index.ingestor(*id);
            known.is_some_and(|known| known.owner.is_some() == self.is_forwarder)
        };
        Ok(ClaimedQueue {
            epoch,
            ingestor_id: state.index.ingestor_id(ingestor).filter(is_visible),
        })
    }

    /// Waits until Ingestors in this subscription's buckets have new events, and returns these Ingestors.
    async fn ready_queues(&self) -> Result<Vec<IngestorUid>, SubscriptionError> {
        let notify = {
            let state = self.engine.state();
            let subscriber = state.subscribers.by_id.get(&self.id);
            Arc::clone(&subscriber.ok_or(SubscriptionError::Closing)?.notify)
        };
        loop {
            let notified = notify.notified();
            tokio::pin!(notified);
            // Register before checking the queues, so that no notification is missed.
            notified.as_mut().enable();
            let queues = self.take_ready_queues()?;
            if !queues.is_empty() {
                return Ok(queues);
            }
            notified.await;
        }
    }

    /// Returns the Ingestors that got new events since the last call. Fails once for each bucket that was lost.
    fn take_ready_queues(&self) -> Result<Vec<IngestorUid>, SubscriptionError> {
        let state = &mut *self.engine.state();
        Self::ensure_open(state)?;
        let subscriber = state.subscribers.by_id.get_mut(&self.id);
        let subscriber = subscriber.ok_or(SubscriptionError::Closing)?;
        if let Some(fenced) = subscriber.pop_lost_bucket() {
            return Err(fenced.into());
        }
        let ready_ids = std::mem::take(&mut subscriber.ready_ingestors);
        let queues = ready_ids.into_iter().filter_map(|ingestor_id| {
            let ingestor = state.index.ingestor(ingestor_id)?;
            let is_held = self.is_forwarder || subscriber.epoch(ingestor.bucket).is_some();
            (is_held && !ingestor.queue.is_empty()).then(|| ingestor.uid.clone())
        });
        Ok(queues.collect())
    }

    /// Chooses the unfinished events after the position `after` that fit into `limit`. `None`: there are none.
    fn plan_fetch(
        &self,
        ingestor: &IngestorUid,
        after: Option<u64>,
        limit: FetchLimit,
    ) -> Result<Option<FetchPlan>, SubscriptionError> {
        let state = self.engine.state();
        let Some(ingestor_id) = self.claimed_queue(&state, ingestor)?.ingestor_id else {
            return Ok(None);
        };
        let Some(queue) = state
            .index
            .ingestor(ingestor_id)
            .map(|ingestor| &ingestor.queue)
        else {
            return Ok(None);
        };
        let mut plan = FetchPlan {
            ingestor_id,
            positions: Vec::new(),
            sources: Vec::new(),
            large_bytes: None,
        };
        let mut bytes = 0;
        let max_records = usize::try_from(limit.records.get()).unwrap_or(usize::MAX);
        for slot in queue.iter_after(after).take(max_records) {
            plan.positions.push(slot.position);
            plan.sources.push(state.entry_source(slot.location));
            if u64::from(slot.location.len) > to_u64(LARGE_EVENT_BYTES) {
                plan.large_bytes = Some(slot.location.len);
                break;
            }
            // An entry is a little longer than its body, so this may stop early; the next round fetches the rest.
            bytes += u64::from(slot.location.len);
            if bytes > to_u64(limit.bytes) {
                break;
            }
        }
        Ok((!plan.positions.is_empty()).then_some(plan))
    }

    /// Waits until a large event of `bytes` may be read.
    async fn reserve_large(&self, bytes: u32) -> Permits {
        let turn = self.large_fetch.reserve(1).await;
        let budget = self.engine.sharing.reads().large_fetches;
        [turn, budget.reserve(bytes).await]
    }

    /// Reads an Ingestor's unfinished events after the position `after`, up to `limit`. Counts and skips damaged ones.
    async fn fetch_records(
        &self,
        ingestor: IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
        metering: Metering,
    ) -> Result<Fetched, SubscriptionError> {
        // `end: false` tells the core that the queue may have more events.
        let partial = |records| Fetched {
            records,
            end: false,
        };
        // After a read error, return the events so far, or fail if there are none. The next fetch retries the rest.
        let stop_early = |records: Vec<Record>, why: &str| {
            if records.is_empty() {
                return Err(SubscriptionError::Disk(why.to_owned()));
            }
            Ok(partial(records))
        };
        let mut records = Vec::new();
        let mut after = after.map(|after| after.0);
        let mut bytes = 0;
        loop {
            let count = u32::try_from(records.len()).unwrap_or(u32::MAX);
            let Some(remaining) = NonZeroU32::new(limit.records.get().saturating_sub(count)) else {
                return Ok(partial(records));
            };
            let round_limit = FetchLimit {
                records: remaining,
                bytes: limit.bytes.saturating_sub(bytes),
            };
            let Some(plan) = self.plan_fetch(&ingestor, after, round_limit)? else {
                return Ok(Fetched { records, end: true });
            };
            let mut large = None;
            if let Some(bytes) = plan.large_bytes.filter(|_| metering == Metering::On) {
                large = Some((
                    plan.positions.last().copied(),
                    self.reserve_large(bytes).await,
                ));
            }
            let entries = read_entries(plan.sources, self.engine.crc_seed).await;
            for (position, entry) in plan.positions.into_iter().zip(entries) {
                after = Some(position);
                let event = match entry {
                    ReadResult::Payload(_, payload) => entry::read_event(&payload),
                    ReadResult::Damaged => None,
                    ReadResult::Failed(error) => return stop_early(records, &error.to_string()),
                };
                let Some(mut event) = event else {
                    if self.engine.confirm_damaged(plan.ingestor_id, position) {
                        continue;
                    }
                    return stop_early(records, FLAKY_READ);
                };
                bytes += event.body.len();
                let id = self.engine.record_id(position);
                if let Some((_, permits)) = large.take_if(|(at, _)| *at == Some(position)) {
                    event.body = memory::holding(event.body, permits);
                    records.push(Record { id, event });
                    // A second large event would wait for this one.
                    return Ok(partial(records));
                }
                records.push(Record { id, event });
                if bytes > limit.bytes {
                    return Ok(partial(records));
                }
            }
        }
    }

    fn spec_text(&self, digest: SpecDigest) -> Result<Option<Arc<str>>, SubscriptionError> {
        let state = self.engine.state();
        Self::ensure_open(&state)?;
        let spec = state.index.spec(&digest).filter(|spec| spec.has_text());
        Ok(spec.map(|spec| Arc::clone(&spec.text)))
    }

    /// Returns when an Ingestor's oldest unprocessed event was accepted. Fails unless this core owns its bucket.
    fn oldest_accepted_at(
        &self,
        ingestor: &IngestorUid,
    ) -> Result<Option<Millis>, SubscriptionError> {
        let mut state = self.engine.state();
        let ingestor_id = self.claimed_queue(&state, ingestor)?.ingestor_id;
        let known_ingestor =
            ingestor_id.and_then(|ingestor_id| state.index.ingestor_mut(ingestor_id));
        Ok(known_ingestor.and_then(|ingestor| ingestor.queue.oldest_accepted_at()))
    }
}

impl Subscription for WalSubscription {
    fn log(&self) -> LogId {
        self.engine.log_id
    }

    fn claim(&self, claims: Vec<Claim>) -> BoxFuture<'_, Result<Vec<Fenced>, SubscriptionError>> {
        claims::claim(&self.engine, self.id, claims).boxed()
    }

    fn release(&self, buckets: &[Bucket]) {
        let mut state = self.engine.state();
        for bucket in buckets {
            state.subscribers.release(self.id, *bucket);
        }
    }

    fn epoch(&self, bucket: Bucket) -> Option<Epoch> {
        self.claimed_epoch(&self.engine.state(), bucket)
    }

    fn ready(&self) -> BoxFuture<'_, Result<Vec<IngestorUid>, SubscriptionError>> {
        self.ready_queues().boxed()
    }

    fn fetch(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        self.fetch_records(ingestor.clone(), after, limit, Metering::Off)
            .boxed()
    }

    fn fetch_metered(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        self.fetch_records(ingestor.clone(), after, limit, Metering::On)
            .boxed()
    }

    fn spec(
        &self,
        digest: SpecDigest,
    ) -> BoxFuture<'_, Result<Option<Arc<str>>, SubscriptionError>> {
        ready(self.spec_text(digest)).boxed()
    }

    /// Returns the time at which an Ingestor's oldest unprocessed event was accepted. `None`: its queue is empty.
    fn oldest(
        &self,
        ingestor: &IngestorUid,
    ) -> BoxFuture<'_, Result<Option<Millis>, SubscriptionError>> {
        ready(self.oldest_accepted_at(ingestor)).boxed()
    }

    fn commit(
        &self,
        ingestor: &IngestorUid,
        outcomes: Vec<EventOutcome>,
    ) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        self.commit_outcomes(ingestor.clone(), outcomes, Urgency::AtOnce)
            .boxed()
    }
}
