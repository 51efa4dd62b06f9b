//! Stores the outcomes of events that a core commits through its subscription.

use std::{collections::HashSet, slice, sync::Arc};

use tokio::sync::oneshot;

use super::{FLAKY_READ, WalSubscription};
use crate::{
    EventOutcome, Subscription as _, SubscriptionError,
    wal::{
        commit_result::CommitResult,
        entry::{self, DeadLetterEntry},
        format::EntryKind,
        read::{ReadResult, read_entries},
        stage::Effect,
    },
};
use base::{Bucket, IngestorUid};

/// Result of an attempt to add outcomes of events to the next group commit.
enum Staging {
    /// There is nothing to store: all events whose outcomes the core reports have outcomes already.
    NothingToStore,
    Staged(oneshot::Receiver<Result<(), SubscriptionError>>),
    /// This group commit is writing another outcome of one of the events.
    RetryAfter(Arc<CommitResult>),
}

impl WalSubscription {
    /// Stores outcomes of events durably. Each outcome with dead letters gets its own entry, and the others share one.
    pub(super) async fn commit_outcomes(
        &self,
        ingestor: IngestorUid,
        outcomes: Vec<EventOutcome>,
    ) -> Result<(), SubscriptionError> {
        let (without_letters, with_letters): (Vec<EventOutcome>, Vec<EventOutcome>) = outcomes
            .into_iter()
            .partition(|outcome| outcome.letters.is_empty());
        for outcome in with_letters {
            self.commit_dead_letters(&ingestor, outcome).await?;
        }
        self.stage_and_wait(&ingestor, || {
            self.stage_outcomes(&ingestor, &without_letters)
        })
        .await
    }

    /// Calls `try_stage` to add outcomes of events to the next group commit, and waits until they are durable.
    async fn stage_and_wait(
        &self,
        ingestor: &IngestorUid,
        try_stage: impl Fn() -> Result<Staging, SubscriptionError>,
    ) -> Result<(), SubscriptionError> {
        let dropped_error = |_dropped| SubscriptionError::Disk("the commit was lost".to_owned());
        loop {
            match try_stage()? {
                Staging::NothingToStore => return Ok(()),
                Staging::Staged(answer) => match answer.await.map_err(dropped_error)? {
                    // The epoch was stale, but this core has since claimed the bucket under a higher one: retry.
                    Err(SubscriptionError::Fenced(_))
                        if self.epoch(Bucket::of(ingestor)).is_some() => {}
                    result => return result,
                },
                // The commit's result is ignored: the next attempt checks again which events have an outcome.
                Staging::RetryAfter(commit) => drop(commit.wait().await),
            }
        }
    }

    /// Adds the outcomes of events that have none yet to the next group commit (batched disk write), as one `Commit`
    /// entry, which has no position (0). `RetryAfter`: another outcome of one of the events is being written.
    fn stage_outcomes(
        &self,
        ingestor: &IngestorUid,
        outcomes: &[EventOutcome],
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
            .stage_control(&mut state, EntryKind::Commit, 0, &payload, effect);
        Ok(Staging::Staged(answer))
    }

    /// Stores the outcome of one event, its dead letters and the event itself as one entry. Succeeds without storing
    /// anything if the Ingestor is unknown, the event is no longer queued, or the event is damaged on disk.
    async fn commit_dead_letters(
        &self,
        ingestor: &IngestorUid,
        outcome: EventOutcome,
    ) -> Result<(), SubscriptionError> {
        let position = outcome.position.0;
        let (ingestor_id, source, bytes) = {
            let state = self.engine.state();
            let Some(ingestor_id) = self.claimed_queue(&state, ingestor)?.ingestor_id else {
                return Ok(());
            };
            let Some(queued) = state.index.queued_event(ingestor_id, position) else {
                return Ok(());
            };
            (
                ingestor_id,
                state.entry_source(queued.location),
                queued.location.len,
            )
        };
        let budget = self.engine.sharing.reads().dead_letters;
        let _memory = budget.reserve(bytes).await;
        let event = match read_entries(vec![source], self.engine.crc_seed).await.pop() {
            Some(ReadResult::Payload(_, payload)) => payload,
            Some(ReadResult::Failed(error)) => {
                return Err(SubscriptionError::Disk(error.to_string()));
            }
            Some(ReadResult::Damaged) | None => {
                if self.engine.confirm_damaged(ingestor_id, position) {
                    return Ok(());
                }
                return Err(SubscriptionError::Disk(FLAKY_READ.to_owned()));
            }
        };
        let try_stage = || self.stage_dead_letters(ingestor, ingestor_id, &outcome, &event);
        self.stage_and_wait(ingestor, try_stage).await
    }

    /// Adds an event's outcome, its dead letters and the encoded `event` to the next group commit (batched disk write),
    /// unless the event has an outcome already. Each dead letter is stored as not yet replayed (`false`).
    fn stage_dead_letters(
        &self,
        ingestor: &IngestorUid,
        ingestor_id: u32,
        outcome: &EventOutcome,
        event: &[u8],
    ) -> Result<Staging, SubscriptionError> {
        let position = outcome.position.0;
        let mut state = self.engine.state();
        let queue = self.claimed_queue(&state, ingestor)?;
        if let Some(commit) = state.conflicting_commit(slice::from_ref(outcome)) {
            return Ok(Staging::RetryAfter(commit));
        }
        if state.index.queued_event(ingestor_id, position).is_none() {
            return Ok(Staging::NothingToStore);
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
        let (reply, answer) = oneshot::channel();
        let effect = Effect::DeadLetters {
            ingestor: ingestor_id,
            epoch: queue.epoch,
            outcome: Box::new(outcome.clone()),
            replay_of: entry::read_event_head(event)
                .and_then(|head| head.origin.replayed_position()),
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
