//! Appends events: adds them to the next group commit, and waits until they are durable or turn out to be repeats.

use std::{future, slice, sync::Arc};

use futures::FutureExt as _;

use super::{
    engine::Engine,
    index::keys::KeySlot,
    read::ReadResult,
    stage::{EncodedEvent, EncodedGroup, StageResult},
};
use crate::{AppendError, Appended, Appending, CompressedBody, EarlierDelivery};
use base::{Event, Group};

impl Engine {
    /// Adds the group to the next group commit at once, if that has room.
    pub(super) fn append(
        self: &Arc<Self>,
        group: &Group,
        compressed: Option<&CompressedBody>,
    ) -> Appending {
        let compressed = compressed.map(slice::from_ref).unwrap_or_default();
        let admit = |encoded| Ok((self.admit(&encoded, None)?, encoded));
        match self.encode(group, compressed).and_then(admit) {
            Err(error) => future::ready(Err(error)).boxed(),
            // The usual case. The future doesn't keep the events, which saves memory while many requests wait.
            Ok((StageResult::Staged(commit, id), _)) => async move {
                commit.wait().await?;
                Ok(Appended::Accepted(id))
            }
            .boxed(),
            Ok((attempt, encoded)) => {
                let engine = Arc::clone(self);
                async move { engine.finish_append(&encoded, attempt).await }.boxed()
            }
        }
    }

    /// Appends the replay of a dead letter, and waits until it is durable. `may_replay_again` skips the check that the
    /// dead letter wasn't replayed before.
    pub(super) async fn append_replay(
        &self,
        event: Event,
        may_replay_again: bool,
    ) -> Result<Appended, AppendError> {
        let max_bytes = self.options.record_bytes;
        let encoded = EncodedEvent::new(
            &event,
            self.stored_body(&event),
            may_replay_again,
            max_bytes,
        )?
        .into();
        // Free the event: what follows needs only its encoded form.
        drop(event);
        let attempt = self.admit(&encoded, None)?;
        self.finish_append(&encoded, attempt).await
    }

    /// Waits until an encoded event is durable, or turns out to be a duplicate delivery (`Replayed`). `attempt` is the
    /// result of the caller's attempt to add the event to the next group commit. If that commit is full or writes the
    /// same idempotency key, this function waits for it and tries again.
    pub(super) async fn finish_append(
        &self,
        group: &EncodedGroup,
        mut attempt: StageResult,
    ) -> Result<Appended, AppendError> {
        let mut large_turn = None;
        loop {
            match attempt {
                StageResult::Staged(commit, id) => {
                    commit.wait().await?;
                    return Ok(Appended::Accepted(id));
                }
                // The commit's result is ignored: the next attempt looks up the idempotency key again.
                StageResult::RetryAfter(commit) => drop(commit.wait().await),
                StageResult::NeedsTurn => {
                    let waiting = self.wait_for_large_turn(&group.event.ingestor);
                    large_turn = Some(waiting.await);
                }
                StageResult::KnownKey {
                    known_key,
                    is_same_payload,
                } => match self.read_earlier_delivery(&known_key).await? {
                    Some(earlier) if is_same_payload => return Ok(Appended::Replayed(earlier)),
                    Some(earlier) => return Err(AppendError::Conflict(earlier)),
                    None => {}
                },
            }
            attempt = self.admit(group, large_turn.as_ref())?;
        }
    }

    /// Reads the first delivery that had this idempotency key. `None`: its entry was moved or lost, so try again.
    async fn read_earlier_delivery(
        &self,
        key: &KeySlot,
    ) -> Result<Option<EarlierDelivery>, AppendError> {
        let entry = match self.read_key_entry(key.location).await {
            Some(ReadResult::Failed(error)) => return Err(AppendError::Disk(error.to_string())),
            None => return Err(AppendError::Disk("reading a key's entry failed".to_owned())),
            Some(entry) => entry,
        };
        let earlier = entry.earlier_delivery(self.record_id(key.position));
        if earlier.is_none() {
            // An unreadable entry that hasn't moved is lost, so its key is forgotten.
            let index = &mut self.state().index;
            let current = index.keys.by_position(key.position);
            if current.is_some_and(|current| current.location == key.location) {
                index.forget_idempotency_key(key.position);
            }
        }
        Ok(earlier)
    }
}
