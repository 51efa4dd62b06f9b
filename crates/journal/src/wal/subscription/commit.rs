//! Stores the outcomes of events that a core commits through its subscription.

use std::{collections::HashSet, sync::Arc};

use tokio::sync::oneshot;

use super::{FLAKY_READ, WalSubscription};
use crate::{
    Ended, SubscriptionError,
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
    /// The outcome of one of these events is already being written. The core's call waits until that is done, and
    /// then tries again.
    RetryAfter(Arc<CommitResult>),
}

fn commit_lost<E>(_: E) -> SubscriptionError {
    SubscriptionError::Disk("the commit was lost".to_owned())
}

impl WalSubscription {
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
        loop {
            match self.stage_ends(&ingestor, &plain)? {
                Staging::Nothing => return Ok(()),
                Staging::Staged(answer) => {
                    let result = answer.await.map_err(commit_lost)?;
                    if !self.should_retry_commit(&ingestor, &result) {
                        return result;
                    }
                }
                // Whether that commit failed or not, the next try sees what became of the ends.
                Staging::RetryAfter(commit) => drop(commit.wait().await),
            }
        }
    }

    /// Returns whether to try again to store outcomes of events that the journal has refused, because they came
    /// under an outdated claim to the Ingestor's bucket. A new attempt helps if this core itself has claimed the
    /// bucket again, under a higher epoch, and so still has it.
    fn should_retry_commit(
        &self,
        ingestor: &IngestorUid,
        result: &Result<(), SubscriptionError>,
    ) -> bool {
        matches!(result, Err(SubscriptionError::Fenced(_)))
            && self
                .claimed_epoch(&self.engine.state(), Bucket::of(ingestor))
                .is_some()
    }

    /// Adds the outcomes of processed events to the next group commit. Events for which the journal already has an
    /// outcome are left out.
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
        if let Some(commit) = state.pending_end(ends.iter().map(|ended| ended.position.0)) {
            return Ok(Staging::RetryAfter(commit));
        }
        let queue = state.index.ingestor(number).map(|ingestor| &ingestor.queue);
        let mut seen = HashSet::new();
        let ends: Vec<Ended> = ends
            .iter()
            .filter(|ended| {
                let position = ended.position.0;
                queue.is_some_and(|queue| queue.get(position).is_some()) && seen.insert(position)
            })
            .cloned()
            .collect();
        if ends.is_empty() {
            return Ok(Staging::Nothing);
        }
        state.reserve_ends(ends.iter().map(|ended| ended.position.0));
        let mut payload = Vec::with_capacity(64 + 32 * ends.len());
        entry::put_commit(&mut payload, ingestor, claimed.epoch, ends.iter());
        let (reply, answer) = oneshot::channel();
        let effect = Effect::Commit {
            ingestor: number,
            epoch: claimed.epoch,
            ends,
            reply: Some(reply),
        };
        self.engine
            .stage(&mut state, Kind::Commit, 0, &payload, effect);
        Ok(Staging::Staged(answer))
    }

    /// Stores the outcome of one event with dead letters. Its outcome, its dead letters and the event itself are
    /// written as one entry.
    async fn commit_letter(
        &self,
        ingestor: &IngestorUid,
        ended: Ended,
    ) -> Result<(), SubscriptionError> {
        let position = ended.position.0;
        let source = {
            let state = self.engine.state();
            let Some(number) = self.claimed_queue(&state, ingestor)?.number else {
                return Ok(());
            };
            let Some(slot) = state
                .index
                .ingestor(number)
                .and_then(|ingestor| ingestor.queue.get(position).copied())
            else {
                return Ok(());
            };
            (number, state.entry_source(slot.location()))
        };
        let (number, source) = source;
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
        loop {
            match self.stage_letter(ingestor, number, &ended, &event)? {
                Staging::Nothing => return Ok(()),
                Staging::Staged(answer) => {
                    let result = answer.await.map_err(commit_lost)?;
                    if !self.should_retry_commit(ingestor, &result) {
                        return result;
                    }
                }
                Staging::RetryAfter(commit) => drop(commit.wait().await),
            }
        }
    }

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
        if let Some(commit) = state.pending_end([position].into_iter()) {
            return Ok(Staging::RetryAfter(commit));
        }
        let queue = state.index.ingestor(number).map(|ingestor| &ingestor.queue);
        if queue.is_none_or(|queue| queue.get(position).is_none()) {
            return Ok(Staging::Nothing);
        }
        state.reserve_ends([position].into_iter());
        let at = self.engine.clock.now();
        let letters = ended
            .letters
            .iter()
            .map(|letter| (letter.clone(), false))
            .collect();
        let entry = LetterEntry {
            epoch: Some(claimed.epoch),
            end: ended.end,
            items: ended.items,
            failed_at: at,
            letters,
            event,
        };
        let mut payload = Vec::with_capacity(event.len() + 1024);
        entry::put_letter(&mut payload, &entry);
        let (reply, answer) = oneshot::channel();
        let effect = Effect::Letter {
            ingestor: number,
            epoch: claimed.epoch,
            ended: Box::new(ended.clone()),
            replays: entry::read_event_head(event).and_then(|head| head.origin.replayed_position()),
            at,
            reply: Some(reply),
        };
        self.engine
            .stage(&mut state, Kind::Letter, position, &payload, effect);
        Ok(Staging::Staged(answer))
    }
}
