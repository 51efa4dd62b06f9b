//! Stores the outcomes of events that a core commits through its subscription.

use std::{collections::HashSet, slice, sync::Arc};

use tokio::sync::oneshot;

use super::{FLAKY_READ, WalSubscription};
use crate::{
    Ended, Subscription as _, SubscriptionError,
    wal::{
        commit_result::CommitResult,
        entry::{self, LetterEntry},
        format::Kind,
        read::{Entry, read_off_thread},
        stage::Effect,
    },
};
use base::{Bucket, IngestorUid};

/// Result of an attempt to add outcomes of events to the next group commit.
enum Staging {
    /// There is nothing to store: all events whose outcomes the core reports have outcomes already.
    Nothing,
    Staged(oneshot::Receiver<Result<(), SubscriptionError>>),
    /// This group commit is writing another outcome of one of the events.
    RetryAfter(Arc<CommitResult>),
}

impl WalSubscription {
    /// Stores outcomes of events durably. Each outcome with dead letters gets its own entry, and the others share one.
    pub(super) async fn commit_ends(
        &self,
        ingestor: IngestorUid,
        ends: Vec<Ended>,
    ) -> Result<(), SubscriptionError> {
        let (plain, with_letters): (Vec<Ended>, Vec<Ended>) =
            ends.into_iter().partition(|ended| ended.letters.is_empty());
        for ended in with_letters {
            self.commit_letter(&ingestor, ended).await?;
        }
        self.commit_with(&ingestor, || self.stage_ends(&ingestor, &plain))
            .await
    }

    /// Calls `stage` to add outcomes to the next group commit, and waits until they are durable. Retries a fenced
    /// commit if this core still holds the bucket: it has then claimed the bucket again under a higher epoch.
    async fn commit_with(
        &self,
        ingestor: &IngestorUid,
        stage: impl Fn() -> Result<Staging, SubscriptionError>,
    ) -> Result<(), SubscriptionError> {
        let lost = |_dropped| SubscriptionError::Disk("the commit was lost".to_owned());
        loop {
            match stage()? {
                Staging::Nothing => return Ok(()),
                Staging::Staged(answer) => match answer.await.map_err(lost)? {
                    Err(SubscriptionError::Fenced(_))
                        if self.epoch(Bucket::of(ingestor)).is_some() => {}
                    result => return result,
                },
                // The commit's result is ignored: the next attempt checks again which events have an outcome.
                Staging::RetryAfter(commit) => drop(commit.wait().await),
            }
        }
    }

    /// Adds the outcomes of processed events to the next group commit, unless the journal has one for them already.
    fn stage_ends(
        &self,
        ingestor: &IngestorUid,
        ends: &[Ended],
    ) -> Result<Staging, SubscriptionError> {
        let mut state = self.engine.state();
        let claimed = self.claimed_queue(&state, ingestor)?;
        let Some(number) = claimed.number else {
            return Ok(Staging::Nothing);
        };
        if let Some(commit) = state.pending_end(ends) {
            return Ok(Staging::RetryAfter(commit));
        }
        let mut seen = HashSet::new();
        let is_new = |ended: &&Ended| {
            let position = ended.position.0;
            state.index.queued(number, position).is_some() && seen.insert(position)
        };
        let ends: Vec<Ended> = ends.iter().filter(is_new).cloned().collect();
        if ends.is_empty() {
            return Ok(Staging::Nothing);
        }
        state.reserve_ends(&ends);
        let mut payload = Vec::with_capacity(64 + 32 * ends.len());
        entry::put_commit(&mut payload, ingestor, claimed.epoch, ends.iter());
        let (reply, answer) = oneshot::channel();
        let effect = Effect::Commit {
            ingestor: number,
            epoch: claimed.epoch,
            ends,
            reply,
        };
        self.engine
            .stage(&mut state, Kind::Commit, 0, &payload, effect);
        Ok(Staging::Staged(answer))
    }

    /// Stores the outcome of one event, its dead letters and the event itself as one entry.
    async fn commit_letter(
        &self,
        ingestor: &IngestorUid,
        ended: Ended,
    ) -> Result<(), SubscriptionError> {
        let position = ended.position.0;
        let (number, source) = {
            let state = self.engine.state();
            let Some(number) = self.claimed_queue(&state, ingestor)?.number else {
                return Ok(());
            };
            let Some(slot) = state.index.queued(number, position) else {
                return Ok(());
            };
            (number, state.entry_source(slot.location))
        };
        let event = match read_off_thread(vec![source], self.engine.seed).await.pop() {
            Some(Entry::Payload(_, payload)) => payload,
            Some(Entry::Failed(error)) => return Err(SubscriptionError::Disk(error.to_string())),
            Some(Entry::Damaged) | None => {
                if self.engine.confirm_damaged(number, position) {
                    return Ok(());
                }
                return Err(SubscriptionError::Disk(FLAKY_READ.to_owned()));
            }
        };
        let stage = || self.stage_letter(ingestor, number, &ended, &event);
        self.commit_with(ingestor, stage).await
    }

    /// Adds an outcome with its dead letters and the encoded `event` to the next group commit, unless the event has an
    /// outcome already.
    fn stage_letter(
        &self,
        ingestor: &IngestorUid,
        number: u32,
        ended: &Ended,
        event: &[u8],
    ) -> Result<Staging, SubscriptionError> {
        let position = ended.position.0;
        let mut state = self.engine.state();
        let claimed = self.claimed_queue(&state, ingestor)?;
        if let Some(commit) = state.pending_end(slice::from_ref(ended)) {
            return Ok(Staging::RetryAfter(commit));
        }
        if state.index.queued(number, position).is_none() {
            return Ok(Staging::Nothing);
        }
        state.reserve_ends(slice::from_ref(ended));
        let failed_at = self.engine.clock.now();
        let letters = ended.letters.iter().map(|letter| (letter.clone(), false));
        let entry = LetterEntry {
            epoch: Some(claimed.epoch),
            end: ended.end,
            items: ended.items,
            failed_at,
            letters: letters.collect(),
            event,
        };
        let mut payload = Vec::with_capacity(event.len() + 1024);
        entry::put_letter(&mut payload, &entry);
        let (reply, answer) = oneshot::channel();
        let effect = Effect::Letter {
            ingestor: number,
            epoch: claimed.epoch,
            ended: Box::new(ended.clone()),
            replay_of: entry::read_event_head(event)
                .and_then(|head| head.origin.replayed_position()),
            failed_at,
            reply,
        };
        self.engine
            .stage(&mut state, Kind::Letter, position, &payload, effect);
        Ok(Staging::Staged(answer))
    }
}
