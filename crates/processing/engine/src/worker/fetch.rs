//! Fetches the events of one Ingestor from a journal, and decides what they become.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::{
    IngestorQueue, MAX_BYTES, MAX_ITEMS,
    large::{self, MemoryNeed},
    tenant::{NamespaceCheck, check_namespace},
};
use crate::{
    log::ClaimedBucket, queue::TargetNamespace, redelivery::Delivery, shared::Shared,
    specs::Decider, verdict::DeadReason, writer::WriteError,
};
use api::ingestor::Strategy;
use base::{IngestorUid, Letter, Position, Record, locks::FairGuard, time::Clock};
use decide::pipeline::{Decision, Verdict};
use journal::{FetchLimit, Fetched, SubscriptionError};
use ops::{memory::Reservation, telemetry::context};
use pacing::hold::HoldReason;

/// How long events are decided before other tasks may run. A single event may take longer.
const TIME_SLICE: Duration = Duration::from_millis(1);

/// When other tasks could last run.
struct TimeSlice(Instant);

impl TimeSlice {
    /// Lets other tasks run if [`TIME_SLICE`] has passed since they last could. It is called between two events.
    async fn yield_if_spent(&mut self, clock: &dyn Clock) {
        if clock.instant().saturating_duration_since(self.0) >= TIME_SLICE {
            tokio::task::yield_now().await;
            self.0 = clock.instant();
        }
    }
}

/// Events from the journal, in order, each with what becomes of it: Observations, a dead letter or nothing.
#[derive(Debug)]
pub(super) struct FetchedEvents {
    pub(super) events: Vec<DecidedEvent>,
    /// True if the journal has no more events of the Ingestor.
    pub(super) is_caught_up: bool,
    /// Why the next event can't be processed yet, such as missing settings. `None`: nothing is in the way.
    pub(super) blocker: Option<WriteError>,
    /// Part of the memory budget that these events take, with the Observations that they become.
    pub(super) memory: Option<OwnedSemaphorePermit>,
    /// Set if the next event is large, and its memory wasn't free.
    pub(super) memory_need: Option<MemoryNeed>,
}

/// Memory that a queue has reserved for a fetch.
pub(super) struct FetchMemory {
    /// Part of the journal's budget. `None`: the fetch waits for it.
    pub(super) of_journal: Option<OwnedSemaphorePermit>,
    /// Memory for the first event, which an earlier fetch found to be large.
    pub(super) for_large_event: Option<Reservation>,
}

impl FetchedEvents {
    /// Stops reading before an event that can't be processed yet. The event is read again later.
    fn stop_early(&mut self, error: WriteError) {
        self.is_caught_up = false;
        self.blocker = Some(error);
    }
}

#[derive(Debug)]
pub(super) struct DecidedEvent {
    /// The event without its body.
    pub(super) record: Record,
    pub(super) namespace: Arc<TargetNamespace>,
    pub(super) decision: Decision,
    /// Set if another gateway may have accepted the same request, which must count only once.
    pub(super) delivery: Option<Delivery>,
    /// About how many bytes of memory `decision` takes, which has the Observations that the event becomes.
    pub(super) size: usize,
    /// Memory of a large event, which takes nothing of the journal's budget.
    pub(super) reservation: Option<Reservation>,
}

/// Reserves memory for events that are to be fetched; `None` if there isn't enough at the moment.
pub(super) fn try_reserve_memory(
    bucket: &ClaimedBucket,
    limit: FetchLimit,
) -> Option<OwnedSemaphorePermit> {
    let budget = Arc::clone(&bucket.journal.budget.memory);
    budget.try_acquire_many_owned(limit_in_kib(limit)).ok()
}

fn limit_in_kib(limit: FetchLimit) -> u32 {
    u32::try_from(limit.bytes.div_ceil(1_024)).unwrap_or(u32::MAX)
}

/// Fetches events from the journal, and decides which Observations each becomes. Waits for memory unless the caller has
/// reserved some. Stops at half of the buffer's limits, or at an event whose spec or namespace can't be read.
pub(super) async fn fetch(
    shared: Arc<Shared>,
    bucket: Arc<ClaimedBucket>,
    uid: IngestorUid,
    after: Option<Position>,
    limit: FetchLimit,
    reserved: FetchMemory,
) -> Result<FetchedEvents, SubscriptionError> {
    let mut granted = reserved.for_large_event;
    let memory = if reserved.of_journal.is_some() {
        reserved.of_journal
    } else {
        let budget = Arc::clone(&bucket.journal.budget.memory);
        budget.acquire_many_owned(limit_in_kib(limit)).await.ok()
    };
    let (Fetched { records, end }, _permit) = read(&shared, &bucket, &uid, after, limit).await?;
    let mut fetched = FetchedEvents {
        events: Vec::with_capacity(records.len()),
        is_caught_up: end,
        blocker: None,
        memory,
        memory_need: None,
    };
    let mut checked_namespaces = Vec::new();
    let (mut items, mut bytes, mut small_bytes) = (0, 0, 0);
    let mut time_slice = TimeSlice(shared.clock.instant());
    for mut record in records {
        let spec = match load_spec(&shared, &bucket, &record).await? {
            Ok(spec) => spec,
            Err(error) => {
                fetched.stop_early(error);
                break;
            }
        };
        let check = check_once(&shared, &spec.home, &mut checked_namespaces).await;
        let span = context::decide_span(record.event.traceparent.as_deref());
        let mut decision = span.in_scope(|| spec.compiled.decide(&record));
        match check {
            NamespaceCheck::Unchanged => {}
            NamespaceCheck::Gone(reason, message) => {
                dead_letter_all(&mut decision, reason, &message);
            }
            NamespaceCheck::Unknown(error) => {
                fetched.stop_early(error);
                break;
            }
        }
        let size = decision.size();
        let reservation =
            match large::reserve(&shared.large_events, granted.take(), &spec.home, size) {
                Ok(reservation) => reservation,
                Err(need) => {
                    fetched.memory_need = Some(need);
                    fetched.is_caught_up = false;
                    break;
                }
            };
        // The first event always fits: it is large, or no larger than what the fetch has reserved.
        small_bytes += if reservation.is_some() { 0 } else { size };
        if !grow_reservation(&mut fetched.memory, small_bytes, &bucket) {
            fetched.is_caught_up = false;
            break;
        }
        items += decision.items.len();
        bytes += size;
        record.event.body = Bytes::new();
        // With the strategy `event`, a copy in another gateway gets the same Observation name, so it needs no tracking.
        let dedups_by_name = spec.compiled.spec().dedup.strategy == Strategy::Event;
        fetched.events.push(DecidedEvent {
            size,
            reservation,
            delivery: Delivery::of(&record).filter(|_| !dedups_by_name),
            record,
            namespace: spec.home,
            decision,
        });
        // A small body may explode into many items, so the limits apply here. The rest is fetched again later.
        if items >= MAX_ITEMS / 2 || bytes >= MAX_BYTES / 2 {
            fetched.is_caught_up = false;
            break;
        }
        time_slice.yield_if_spent(&*shared.clock).await;
    }
    Ok(fetched)
}

/// Reads events from the journal, and returns the permit to keep a large body if they have one. If another queue has
/// the permit, waits for it without the events, and reads them again.
async fn read(
    shared: &Shared,
    bucket: &ClaimedBucket,
    uid: &IngestorUid,
    after: Option<Position>,
    limit: FetchLimit,
) -> Result<(Fetched, Option<FairGuard>), SubscriptionError> {
    let call = async || {
        shared.running_queues.mark_fetching(uid, bucket.journal.id);
        let call = bucket.subscription.fetch_metered(uid, after, limit);
        bucket.journal.track_call(&*shared.clock, call).await
    };
    let fetched = call().await?;
    // The last event of a fetch may go beyond the limit for which memory is reserved.
    let bodies = fetched.records.iter().map(|record| record.event.body.len());
    if bodies.sum::<usize>() <= 2 * super::FETCH_BYTES {
        return Ok((fetched, None));
    }
    // The queues of deleted Ingestors take their turns as one namespace.
    let ingestor = shared.ingestors.get(uid);
    let namespace = ingestor
        .and_then(|it| it.metadata.namespace.clone())
        .unwrap_or_default();
    if let Some(permit) = bucket.journal.budget.large_body_lock.try_lock(&namespace) {
        return Ok((fetched, Some(permit)));
    }
    drop(fetched);
    let permit = bucket.journal.budget.large_body_lock.lock(&namespace).await;
    Ok((call().await?, Some(permit)))
}

/// Checks that a namespace is still the one for which events were accepted, unless `checked` has the result.
async fn check_once(
    shared: &Shared,
    namespace: &Arc<TargetNamespace>,
    checked: &mut Vec<(Arc<TargetNamespace>, NamespaceCheck)>,
) -> NamespaceCheck {
    if let Some((_, check)) = checked.iter().find(|(known, _)| known == namespace) {
        return check.clone();
    }
    let check = check_namespace(shared, namespace).await;
    checked.push((Arc::clone(namespace), check.clone()));
    check
}

impl IngestorQueue {
    /// Adds an event to the buffer. If another gateway's copy of its request (a twin) is finished already, the event
    /// ends as a duplicate, without a write. Otherwise its identity (`delivery`) is kept to find later copies.
    pub(super) fn admit(&mut self, event: DecidedEvent) {
        let (record, items) = (&event.record, event.decision.items);
        let is_finished_elsewhere =
            |delivery| self.shared.finished_requests.lock().has_twin_of(&delivery);
        if event.delivery.is_some_and(is_finished_elsewhere) {
            return self.buffer.admit_twin(record, items.len());
        }
        self.buffer
            .admit(record, &event.namespace, items, event.size);
        if let Some(reservation) = event.reservation {
            self.large_events.keep(record.id.position, reservation);
        }
        if let Some(delivery) = event.delivery {
            self.buffer.keep_delivery(record.id.position, delivery);
        }
    }

    /// Collects the outcomes of finished events for the next commit. Remembers their requests (deliveries), to
    /// recognise duplicates from other gateways. Those with dead letters are left out, so that a repetition counts.
    pub(super) fn collect_outcomes(&mut self) {
        let outcomes = self.buffer.take_outcomes();
        let succeeded = outcomes.iter().filter(|outcome| outcome.letters.is_empty());
        for delivery in succeeded.filter_map(|outcome| self.buffer.delivery(outcome.position)) {
            self.shared.finished_requests.lock().note(delivery);
        }
        self.uncommitted.extend(outcomes);
    }
}

/// Grows a reservation from the journal's memory budget to `size` bytes. Returns false if too little is left. Without a
/// reservation (the budget's semaphore is closed), nothing is enforced.
fn grow_reservation(
    memory: &mut Option<OwnedSemaphorePermit>,
    size: usize,
    bucket: &ClaimedBucket,
) -> bool {
    let Some(memory) = memory else { return true };
    let missing_kib = size.div_ceil(1_024).saturating_sub(memory.num_permits());
    let Ok(missing_kib) = u32::try_from(missing_kib) else {
        return false;
    };
    let reserved = Arc::clone(&bucket.journal.budget.memory).try_acquire_many_owned(missing_kib);
    reserved.map(|more| memory.merge(more)).is_ok()
}

/// Returns the compiled decision spec under which an event was accepted. On a cache miss, fetches its text from the
/// journal and compiles it. The outer error is a failed call; the inner one is a missing or invalid spec.
async fn load_spec(
    shared: &Shared,
    bucket: &ClaimedBucket,
    record: &Record,
) -> Result<Result<Decider, WriteError>, SubscriptionError> {
    let digest = record.event.spec;
    let mut compiled = shared.spec_cache.get(digest, || None);
    if matches!(compiled, Ok(None)) {
        let call = bucket.subscription.spec(digest);
        let text = bucket.journal.track_call(&*shared.clock, call).await?;
        compiled = shared.spec_cache.get(digest, || text);
    }
    let cause = match compiled {
        Ok(Some(spec)) => return Ok(Ok(spec)),
        Ok(None) => format!("the journal has no text of the decision spec {digest:?}"),
        Err(error) => error.to_string(),
    };
    let message = format!("decide record {}: {cause}", record.id);
    let error = WriteError::for_ingestor(HoldReason::SpecUnavailable, message);
    Ok(Err(error))
}

fn dead_letter_all(decision: &mut Decision, reason: DeadReason, message: &str) {
    for verdict in &mut decision.items {
        if let Verdict::Write(item) = verdict {
            *verdict = Verdict::Dead(Letter {
                index: item.index,
                reason: Arc::from(reason.as_str()),
                message: message.to_owned(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use base::{Millis, testing::clock::ManualClock};

    #[test]
    fn time_slice_yields_when_spent() {
        let clock = ManualClock::at(Millis(0));
        let mut slice = TimeSlice(clock.instant());
        clock.advance(TIME_SLICE / 2);
        assert!(slice.yield_if_spent(&clock).now_or_never().is_some());
        clock.advance(TIME_SLICE / 2);
        assert!(slice.yield_if_spent(&clock).now_or_never().is_none());
    }
}
