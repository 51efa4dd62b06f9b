//! Gives the journal's own gateway the forward queues, through a subscription that claims nothing.

mod cancel;
mod erasure;
mod find;
mod spare_room;

use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};

use self::spare_room::SpareRoom;
use super::{FLAKY_READ, WalSubscription};
use crate::{
    EventOutcome, LetterSummary, OutcomeKind, SubscriptionError, Tally,
    changes::{ChangeSet, Cursor},
    erasure::ErasableLog,
    fan_out::FanOutLog,
    forward::{Discarded, ForwardQueues, LetterCounts, OwnerFilter, QueuedCopy},
    wal::{
        engine::{Engine, lock},
        entry::{StoredEvent, single_item_counts},
        fan_out::WalFanOut,
        index::{letter_notes::DiscardLimit, queue::QueuedEvent},
        read::{EntrySource, ReadResult, read_copies, run_blocking},
        stage::deferral::Urgency,
    },
};
use base::{Holder, IngestorUid, Letter, LetterId, Millis, Position, QueueId, locks::FairGuard};

/// Number of events that are discarded with one entry, which then has 400 KiB. The sender marks as many at once.
const DISCARD_BATCH: usize = 16_384;

#[derive(Debug)]
struct WalForwardQueues {
    subscription: WalSubscription,
    spare_room: Mutex<SpareRoom>,
}

pub(in crate::wal) fn open_forward_queues(engine: Arc<Engine>) -> Arc<dyn ForwardQueues> {
    let mut state = engine.state();
    // The name of a holder is stored only with a claim.
    let id = state.subscribers.add(Holder("".into()));
    state.subscribers.forwarders.push(id);
    drop(state);
    Arc::new(WalForwardQueues {
        subscription: WalSubscription {
            engine,
            id,
            large_fetch: super::ReadBudget::new(1),
            letter_order: tokio::sync::Mutex::default(),
            is_forwarder: true,
        },
        spare_room: Mutex::default(),
    })
}

fn outcome(position: Position, end: OutcomeKind, letters: Vec<Letter>) -> EventOutcome {
    EventOutcome {
        position,
        end,
        items: single_item_counts(end),
        letters,
        observation: None,
    }
}

impl WalForwardQueues {
    async fn read_events(
        &self,
        queue: &QueueId,
        positions: &[Position],
    ) -> Result<Vec<Option<StoredEvent>>, SubscriptionError> {
        let engine = &self.subscription.engine;
        let (queue_id, sources) = {
            let state = engine.state();
            WalSubscription::ensure_open(&state)?;
            // An erasure also reads the events that wait for a core.
            let Some(queue_id) = state.index.ingestor_id(queue) else {
                return Ok(vec![None; positions.len()]);
            };
            let source_of = |position: &Position| {
                let queued = state.index.queued_event(queue_id, position.0);
                queued.map_or(EntrySource::Gone, |it| state.entry_source(it.location))
            };
            (queue_id, positions.iter().map(source_of).collect())
        };
        let entries = read_copies(sources, engine.crc_seed).await;
        let mut events = Vec::with_capacity(positions.len());
        for (position, entry) in positions.iter().zip(entries) {
            let event = match entry {
                ReadResult::Payload(_, payload) => StoredEvent::decode(payload, queue),
                ReadResult::Damaged => None,
                ReadResult::Failed(error) => {
                    return Err(SubscriptionError::Disk(error.to_string()));
                }
            };
            if event.is_none() && !engine.confirm_damaged(queue_id, position.0) {
                return Err(SubscriptionError::Disk(FLAKY_READ.to_owned()));
            }
            events.push(event);
        }
        Ok(events)
    }

    async fn discard_batch(
        &self,
        queue: &QueueId,
        up_to: Position,
    ) -> Result<Discarded, SubscriptionError> {
        let engine = &self.subscription.engine;
        // A position beyond the journal's end would cover dead letters that don't exist yet.
        let up_to = up_to.min(Position(engine.state().next_position.saturating_sub(1)));
        let dropped = |event: &QueuedEvent| {
            outcome(Position(event.position), OutcomeKind::Filtered, Vec::new())
        };
        let (queue_id, dropped_before, outcomes) = {
            let index = &engine.state().index;
            let known = index
                .ingestor_id(queue)
                .and_then(|id| Some((id, index.ingestor(id)?)));
            let Some((queue_id, known)) = known.filter(|(_, known)| known.owner.is_some()) else {
                return Err(SubscriptionError::Disk(format!(
                    "the journal has no queue {queue}"
                )));
            };
            let events = known.queue.iter_after(None).take(DISCARD_BATCH);
            let events = events.take_while(|event| event.position <= up_to.0);
            (
                queue_id,
                known.tally.filtered,
                events.map(dropped).collect::<Vec<_>>(),
            )
        };
        let mut discarded = Discarded {
            is_complete: outcomes.len() < DISCARD_BATCH,
            ..Discarded::default()
        };
        self.subscription
            .commit_outcomes(queue.clone(), outcomes, Urgency::AtOnce)
            .await?;
        {
            let index = &mut engine.state().index;
            // Some may have been sent meanwhile.
            let dropped_now = index.ingestor(queue_id).map_or(0, |it| it.tally.filtered);
            discarded.events = dropped_now.saturating_sub(dropped_before);
            if discarded.is_complete {
                discarded.dead_letters = index.discard_letters(
                    queue_id,
                    DiscardLimit::Position(up_to.0),
                    engine.clock.now(),
                );
            }
        }
        self.save_notes().await?;
        Ok(discarded)
    }

    async fn discard_letters_only(
        &self,
        queue: &QueueId,
        up_to: Millis,
    ) -> Result<Discarded, SubscriptionError> {
        let engine = &self.subscription.engine;
        let dead_letters = {
            let index = &mut engine.state().index;
            index.ingestor_id(queue).map_or(0, |queue_id| {
                index.discard_letters(queue_id, DiscardLimit::FailedAt(up_to), engine.clock.now())
            })
        };
        self.save_notes().await?;
        Ok(Discarded {
            events: 0,
            dead_letters,
            is_complete: true,
        })
    }

    /// Also waits for a write that another caller has begun.
    async fn save_notes(&self) -> Result<(), SubscriptionError> {
        let engine = Arc::clone(&self.subscription.engine);
        let saved = run_blocking(move || engine.save_letter_notes()).await;
        let saved = saved.ok_or(SubscriptionError::Closing)?;
        saved.map_err(|error| SubscriptionError::Disk(error.to_string()))
    }
}

impl ForwardQueues for WalForwardQueues {
    fn tallies(&self) -> Vec<(QueueId, Tally)> {
        let state = self.subscription.engine.state();
        let all = state.index.ingestors.iter();
        all.filter(|queue| queue.owner.is_some() && !queue.is_obsolete())
            .map(|queue| (queue.uid.clone(), queue.current_tally()))
            .collect()
    }

    fn tallies_of(&self, ingestor: &IngestorUid) -> Vec<(QueueId, Tally)> {
        let state = self.subscription.engine.state();
        state.index.queue_tallies_of(ingestor)
    }

    fn changed_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>) {
        self.subscription.engine.state().index.changed_since(cursor)
    }

    fn spec(&self, queue: &QueueId) -> Option<Arc<str>> {
        let index = &self.subscription.engine.state().index;
        let queue = index.ingestor(index.ingestor_id(queue)?)?;
        let of_oldest_event = || index.spec_by_id(queue.queue.iter_after(None).next()?.spec());
        let last = queue.last_spec.and_then(|digest| index.spec(&digest));
        let spec = last.or_else(of_oldest_event)?;
        spec.has_text().then(|| Arc::clone(&spec.text))
    }

    fn specs(&self, queue: &QueueId) -> Vec<Arc<str>> {
        let index = &self.subscription.engine.state().index;
        let (queue_id, all) = (index.ingestor_id(queue), index.specs.iter().flatten());
        let own = all.filter(|spec| Some(spec.ingestor) == queue_id && spec.has_text());
        own.map(|spec| Arc::clone(&spec.text)).collect()
    }

    fn ready(&self) -> BoxFuture<'_, Result<Vec<QueueId>, SubscriptionError>> {
        self.subscription.ready_queues().boxed()
    }

    fn oldest_after(&self, queue: &QueueId, after: Option<Position>) -> Option<QueuedCopy> {
        let after = after.map(|position| position.0);
        self.find_copy(queue, |queue| queue.iter_after(after).next())
    }

    fn newest_before(&self, queue: &QueueId, before: Option<Position>) -> Option<QueuedCopy> {
        let before = before.map(|position| position.0);
        self.find_copy(queue, |queue| queue.newest_before(before))
    }

    fn read<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<Vec<Option<StoredEvent>>, SubscriptionError>> {
        self.read_events(queue, positions).boxed()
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
        let sent = |position: &Position| outcome(*position, OutcomeKind::Observed, Vec::new());
        let outcomes = positions.iter().map(sent).collect();
        let (subscription, queue) = (&self.subscription, queue.clone());
        let marking = move |urgency| subscription.commit_outcomes(queue, outcomes, urgency);
        subscription.engine.defer(deferral, marking).boxed()
    }

    fn mark_moved<'a>(
        &'a self,
        queue: &'a QueueId,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SubscriptionError>> {
        let moved = |position: &Position| outcome(*position, OutcomeKind::Deduplicated, Vec::new());
        let outcomes = positions.iter().map(moved).collect();
        self.subscription
            .commit_outcomes(queue.clone(), outcomes, Urgency::AtOnce)
            .boxed()
    }

    fn fan_out(&self) -> Arc<dyn FanOutLog> {
        Arc::new(WalFanOut(Arc::clone(&self.subscription.engine)))
    }

    fn erasure(&self) -> &dyn ErasableLog {
        self
    }

    fn is_awaited(&self, position: Position) -> bool {
        let state = self.subscription.engine.state();
        state.waiters.contains_key(&position.0)
    }

    fn commit_deferred(&self) -> BoxFuture<'static, ()> {
        let engine = &self.subscription.engine;
        let commit = engine.end_deferral(&mut engine.state());
        Box::pin(async move {
            if let Some(commit) = commit {
                // Whoever has deferred the marks learns of a failure.
                commit.wait().await.ok();
            }
        })
    }

    fn give_up<'a>(
        &'a self,
        queue: &'a QueueId,
        position: Position,
        letter: Letter,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>> {
        let outcome = outcome(position, OutcomeKind::DeadLettered, vec![letter]);
        self.subscription
            .commit_dead_letters(queue, outcome)
            .boxed()
    }

    fn lacks_room_for_letter(&self, queue: &QueueId, position: Position, letter: &Letter) -> bool {
        let (engine, letters) = (&self.subscription.engine, std::slice::from_ref(letter));
        engine.has_room_for_letters(&engine.state(), queue, position, letters) == Some(false)
    }

    fn wait_for_large_turn<'a>(&'a self, queue: &'a QueueId) -> BoxFuture<'a, Option<FairGuard>> {
        let waiting = self.subscription.engine.wait_for_large_turn(queue);
        waiting.map(Some).boxed()
    }

    fn is_replay(&self, queue: &QueueId, position: Position) -> bool {
        let index = &self.subscription.engine.state().index;
        let known = index.ingestor_id(queue).and_then(|id| index.ingestor(id));
        known.is_some_and(|known| known.queue.replays.contains(&position.0))
    }

    fn accepted_at_after(&self, queue: &QueueId, after: Option<Position>) -> Option<Millis> {
        let after = after.map(|position| position.0);
        let event = self.find_event(queue, |queue| queue.iter_after(after).next())?;
        Some(event.accepted_at)
    }

    fn waiting_accepted_at(&self, queue: &QueueId, times: &[Millis]) -> Vec<Position> {
        self.subscription.engine.waiting_accepted_at(queue, times)
    }

    fn waiting_times(&self, queue: &QueueId, limit: usize) -> Option<Vec<Millis>> {
        self.subscription.engine.waiting_times(queue, limit)
    }

    fn unreplayed_letters(&self, queues: &[QueueId]) -> Vec<(Millis, LetterId)> {
        self.subscription.engine.unreplayed_letters(queues)
    }

    fn letters_of_event(&self, queues: &[QueueId], at: Millis, event_id: &str) -> Vec<LetterId> {
        self.subscription
            .engine
            .letters_of_event(queues, at, event_id)
    }

    fn cancel_letter<'a>(
        &'a self,
        position: Position,
        remark: &'a str,
    ) -> BoxFuture<'a, Result<bool, SubscriptionError>> {
        cancel::cancel_letter(&self.subscription.engine, position.0, remark).boxed()
    }

    fn unhandled_copies(&self, own: Position, event_id: &str) -> Vec<LetterId> {
        self.subscription
            .engine
            .state()
            .index
            .unhandled_copies(own.0, event_id)
    }

    fn is_replayed(&self, position: Position) -> Option<bool> {
        let state = self.subscription.engine.state();
        let letters = state.index.dead_letters.get(&position.0)?;
        Some(letters.replay_marks.iter().all(|(_, replayed)| *replayed))
    }

    fn highest_position(&self) -> Position {
        let state = self.subscription.engine.state();
        let queues = state.index.ingestors.iter();
        let newest = queues.filter_map(|it| Some(it.queue.newest_before(None)?.position));
        let of_letters = state.index.dead_letters.keys().next_back().copied();
        Position(newest.chain(of_letters).max().unwrap_or_default())
    }

    fn letter_counts(&self) -> Vec<(IngestorUid, LetterCounts)> {
        self.subscription.engine.state().index.letter_counts()
    }

    fn evicted_ids_since(&self, since: Millis) -> Vec<IngestorUid> {
        let index = &self.subscription.engine.state().index;
        let uid = |id| Some(index.ingestor(id)?.uid.clone());
        index.keys.evicted_since(since).filter_map(uid).collect()
    }

    fn letter_owner(&self, id: LetterId) -> Option<IngestorUid> {
        let (engine, wanted) = (&self.subscription.engine, id.record.position.0);
        let (position, owner) = engine.next_letters(wanted)?;
        (id.record.log == engine.log_id && position == wanted).then_some(owner)
    }

    fn letters_of(
        &self,
        is_wanted: OwnerFilter,
        accepted_since: Millis,
        after: Option<LetterId>,
        limit: usize,
    ) -> BoxFuture<'_, Vec<LetterSummary>> {
        let engine = Arc::clone(&self.subscription.engine);
        run_blocking(move || engine.list_dead_letters(is_wanted, accepted_since, after, limit))
            .map(Option::unwrap_or_default)
            .boxed()
    }

    fn save_letter_counts(&self) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        if !self
            .subscription
            .engine
            .state()
            .index
            .letter_notes
            .is_unsaved
        {
            return async { Ok(()) }.boxed();
        }
        self.save_notes().boxed()
    }

    fn divide_spare_room(&self, dropping: &[QueueId]) {
        let divided = SpareRoom::divide(&self.subscription.engine, dropping);
        *lock(&self.spare_room) = divided;
    }

    fn exceeds_part(&self, queue: &QueueId, parts: NonZeroUsize) -> bool {
        !self.surplus(queue, parts, 1).is_empty()
    }

    fn drop_oldest<'a>(
        &'a self,
        queue: &'a QueueId,
        parts: NonZeroUsize,
    ) -> BoxFuture<'a, Result<u64, SubscriptionError>> {
        self.drop_surplus(queue, parts).boxed()
    }

    fn discard<'a>(
        &'a self,
        queue: &'a QueueId,
        up_to: Position,
    ) -> BoxFuture<'a, Result<Discarded, SubscriptionError>> {
        self.discard_batch(queue, up_to).boxed()
    }

    fn replayed_letter_count(&self, queue: &QueueId) -> u64 {
        let state = self.subscription.engine.state();
        state.index.replayed_letter_count(queue)
    }

    fn last_letter_at(&self) -> Option<Millis> {
        self.subscription.engine.state().index.last_letter_at()
    }

    fn discard_letters<'a>(
        &'a self,
        queue: &'a QueueId,
        up_to: Millis,
    ) -> BoxFuture<'a, Result<Discarded, SubscriptionError>> {
        self.discard_letters_only(queue, up_to).boxed()
    }
}
