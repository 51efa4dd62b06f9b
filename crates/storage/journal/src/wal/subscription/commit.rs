//! Stores the outcomes of events that a core commits through its subscription.

use std::{collections::HashSet, future::ready, slice, sync::Arc};

use futures::{StreamExt as _, TryStreamExt as _, future::try_join, stream};
use tokio::sync::oneshot;

use super::{FLAKY_READ, WalSubscription};
use crate::{
    EventOutcome, Subscription as _, SubscriptionError,
    wal::{
        commit_result::CommitResult,
        entry::{self, DeadLetterEntry},
        format::{ENTRY_HEADER_LEN, EntryKind, EntryLocation},
        index::{letter_links::IdHash, to_u64},
        read::{ReadResult, read_entries},
        stage::{Effect, deferral::Urgency, shares::is_large},
    },
};
use base::{Bucket, IngestorUid, Position, letter_kind::LetterKind, locks::FairGuard, planted};

/// Number of events of one call whose dead letters wait for a commit together.
const PARALLEL_LETTERS: usize = 256;

const NO_ROOM: &str = "the journal has no room for another dead letter: retry or cancel some";

/// Result of an attempt to add outcomes of events to the next group commit.
enum Staging {
    /// There is nothing to store: all events have outcomes already, or a forward queue has no room for its dead letter.
    NothingToStore,
    Staged(oneshot::Receiver<Result<(), SubscriptionError>>),
    /// This group commit is writing another outcome of one of the events.
    RetryAfter(Arc<CommitResult>),
    /// The event was written again while it was read, perhaps with other headers.
    ReadAgain,
}

impl WalSubscription {
    /// Stores outcomes of events durably. Each outcome with dead letters gets its own entry, and the others share one.
    pub(super) async fn commit_outcomes(
        &self,
        ingestor: IngestorUid,
        outcomes: Vec<EventOutcome>,
        urgency: Urgency,
    ) -> Result<(), SubscriptionError> {
        let (without_letters, with_letters): (Vec<EventOutcome>, Vec<EventOutcome>) = outcomes
            .into_iter()
            .partition(|outcome| outcome.letters.is_empty());
        let letters = stream::iter(with_letters)
            .map(|outcome| self.commit_dead_letters(&ingestor, outcome))
            .buffer_unordered(PARALLEL_LETTERS)
            .try_for_each(|_is_stored| ready(Ok(())));
        let others = self.stage_and_wait(&ingestor, || {
            ready(self.stage_outcomes(&ingestor, &without_letters, urgency))
        });
        try_join(letters, others).await.map(drop)
    }

    /// Calls `try_stage` to add outcomes of events to the next group commit, and waits until they are durable. Returns
    /// whether it had anything to store.
    async fn stage_and_wait<F: Future<Output = Result<Staging, SubscriptionError>>>(
        &self,
        ingestor: &IngestorUid,
        try_stage: impl Fn() -> F,
    ) -> Result<bool, SubscriptionError> {
        let dropped_error = |_dropped| SubscriptionError::Disk("the commit was lost".to_owned());
        loop {
            match try_stage().await? {
                Staging::NothingToStore => return Ok(false),
                Staging::ReadAgain => {}
                Staging::Staged(answer) => match answer.await.map_err(dropped_error)? {
                    // The epoch was stale, but this core has since claimed the bucket under a higher one: retry.
                    Err(SubscriptionError::Fenced(_))
                        if self.epoch(Bucket::of(ingestor)).is_some() => {}
                    result => return result.map(|()| true),
                },
                // The commit's result is ignored: the next attempt checks again which events have an outcome.
                Staging::RetryAfter(commit) => {
                    self.engine.end_deferral(&mut self.engine.state());
                    drop(commit.wait().await);
                }
            }
        }
    }

    /// Adds the outcomes of events that have none yet to the next group commit (batched disk write), as one `Commit`
    /// entry, which has no position (0). `RetryAfter`: another outcome of one of the events is being written.
    fn stage_outcomes(
        &self,
        ingestor: &IngestorUid,
        outcomes: &[EventOutcome],
        urgency: Urgency,
    ) -> Result<Staging, SubscriptionError> {
        let mut state = self.engine.state();
        let queue = self.claimed_queue(&state, ingestor)?;
        let Some(ingestor_id) = queue.ingestor_id else {
            return Ok(Staging::NothingToStore);
        };
        if let Some(commit) = state.conflicting_commit(outcomes) {
            return Ok(Staging::RetryAfter(commit));
        }
        let mut seen = HashSet::new();
        let is_new = |outcome: &&EventOutcome| {
            let position = outcome.position.0;
            state.index.queued_event(ingestor_id, position).is_some() && seen.insert(position)
        };
        let outcomes: Vec<EventOutcome> = outcomes.iter().filter(is_new).cloned().collect();
        if outcomes.is_empty() {
            return Ok(Staging::NothingToStore);
        }
        state.reserve_outcomes(&outcomes);
        let mut payload = Vec::with_capacity(64 + 32 * outcomes.len());
        entry::put_commit(&mut payload, ingestor, queue.epoch, outcomes.iter());
        let (reply, answer) = oneshot::channel();
        let effect = Effect::Commit {
            ingestor: ingestor_id,
            epoch: queue.epoch,
            outcomes,
            reply,
        };
        self.engine
            .stage_commit(&mut state, &payload, effect, urgency);
        Ok(Staging::Staged(answer))
    }

    /// Stores the outcome of one event, its dead letters and the event itself as one entry. Returns false without
    /// storing anything if the event is no longer queued, is damaged on disk, or is a copy that lacks room.
    pub(super) async fn commit_dead_letters(
        &self,
        ingestor: &IngestorUid,
        outcome: EventOutcome,
    ) -> Result<bool, SubscriptionError> {
        let _large_turn = self.wait_for_share(ingestor, outcome.position).await;
        self.stage_and_wait(ingestor, || self.read_and_stage(ingestor, &outcome))
            .await
    }

    /// Waits until the next commit has room for another copy of a queued event. A large one needs the returned turn.
    async fn wait_for_share(&self, queue: &IngestorUid, position: Position) -> Option<FairGuard> {
        loop {
            let renewal = {
                let state = &mut *self.engine.state();
                let id = state
                    .index
                    .ingestor_id(queue)
                    .filter(|_| !state.is_closing)?;
                let bytes = state.index.queued_event(id, position.0)?.location.len as usize;
                if is_large(bytes) {
                    break;
                }
                self.engine.take_share(state, id, bytes).err()?
            };
            drop(renewal.wait().await);
        }
        Some(self.engine.wait_for_large_turn(queue).await)
    }

    /// Reads an event, and stages it with its dead letters. The memory for that, which all journals share, is free
    /// again before anybody waits for the commit.
    async fn read_and_stage(
        &self,
        ingestor: &IngestorUid,
        outcome: &EventOutcome,
    ) -> Result<Staging, SubscriptionError> {
        let _in_order = self.letter_order.lock().await;
        let position = outcome.position.0;
        let (ingestor_id, source, location) = {
            let state = self.engine.state();
            let Some(ingestor_id) = self.claimed_queue(&state, ingestor)?.ingestor_id else {
                return Ok(Staging::NothingToStore);
            };
            let Some(queued) = state.index.queued_event(ingestor_id, position) else {
                return Ok(Staging::NothingToStore);
            };
            (
                ingestor_id,
                state.entry_source(queued.location),
                queued.location,
            )
        };
        let budget = self.engine.sharing.reads().dead_letters;
        let _memory = budget.reserve(location.len).await;
        let event = match read_entries(vec![source], self.engine.crc_seed).await.pop() {
            Some(ReadResult::Payload(_, payload)) => payload,
            Some(ReadResult::Failed(error)) => {
                return Err(SubscriptionError::Disk(error.to_string()));
            }
            Some(ReadResult::Damaged) | None => {
                if self.engine.confirm_damaged(ingestor_id, position) {
                    return Ok(Staging::NothingToStore);
                }
                return Err(SubscriptionError::Disk(FLAKY_READ.to_owned()));
            }
        };
        self.stage_dead_letters(ingestor, ingestor_id, outcome, &event, location)
    }

    /// Adds an event's outcome, its dead letters and the encoded `event` to the next group commit (batched disk write),
    /// unless the event has an outcome already. Each dead letter is stored as not yet replayed (`false`).
    fn stage_dead_letters(
        &self,
        ingestor: &IngestorUid,
        ingestor_id: u32,
        outcome: &EventOutcome,
        event: &[u8],
        read_at: EntryLocation,
    ) -> Result<Staging, SubscriptionError> {
        let position = outcome.position.0;
        let mut state = self.engine.state();
        let queue = self.claimed_queue(&state, ingestor)?;
        if let Some(commit) = state.conflicting_commit(slice::from_ref(outcome)) {
            return Ok(Staging::RetryAfter(commit));
        }
        let has_room =
            self.engine
                .has_room_for_letters(&state, ingestor, outcome.position, &outcome.letters);
        let lacks_room = has_room == Some(false);
        // A core can't keep single events waiting, so it tries its whole commit again.
        if lacks_room && !self.is_forwarder {
            return Err(SubscriptionError::Disk(NO_ROOM.to_owned()));
        }
        let queued = state.index.queued_event(ingestor_id, position);
        let Some(queued) = queued.filter(|_| !lacks_room) else {
            return Ok(Staging::NothingToStore);
        };
        if queued.location != read_at && !planted!(LetterKeepsStaleNames) {
            return Ok(Staging::ReadAgain);
        }
        state.reserve_outcomes(slice::from_ref(outcome));
        let failed_at = self.engine.clock.now();
        let letters = outcome.letters.iter().map(|letter| (letter.clone(), false));
        let entry = DeadLetterEntry {
            epoch: Some(queue.epoch),
            outcome: outcome.end,
            item_counts: outcome.items,
            failed_at,
            letters: letters.collect(),
            event,
        };
        let mut payload = Vec::with_capacity(event.len() + 1024);
        entry::put_dead_letters(&mut payload, &entry);
        if LetterKind::of(&outcome.letters).is_owed() {
            *state.pending_owed_bytes.entry(ingestor_id).or_default() +=
                to_u64(ENTRY_HEADER_LEN + payload.len());
        }
        let (reply, answer) = oneshot::channel();
        let head = entry::read_event_head(event);
        let effect = Effect::DeadLetters {
            ingestor: ingestor_id,
            epoch: queue.epoch,
            outcome: Box::new(outcome.clone()),
            id_hash: IdHash::of(head.as_ref().map_or("", |head| head.event_id)),
            replay_of: head.and_then(|head| head.origin.replayed_position()),
            accepted_at: queued.accepted_at,
            failed_at,
            reply,
        };
        self.engine.stage_control(
            &mut state,
            EntryKind::DeadLetters,
            position,
            &payload,
            effect,
        );
        Ok(Staging::Staged(answer))
    }
}
