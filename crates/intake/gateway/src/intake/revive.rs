//! Retries the unhandled dead letters of an event that its sender delivers again, as by GitHub's button "Redeliver".

mod together;

use std::sync::Arc;

use decide::{forward::is_withheld, pipeline::WHOLE};
use futures::{StreamExt as _, stream};
use tracing::{info, warn};

pub(super) use self::together::Repeat;
use super::deliver::StoreOutcome;
use crate::journals::OpenJournal;
use base::{Event, LetterId, Origin, RecordId, SpecDigest, letter_kind::LetterKind};
use history::dead_letters::{Judge, event_to_retry, replay_event};
use journal::{AppendError, DeadLetter, EarlierDelivery, wal::COMMIT_SHARE_BYTES};
use reports::facts::FactSource as _;

/// Maximum number of dead letters that are replayed one by one. Each takes as much room in the journal as the whole
/// event, so with more the whole event is replayed once.
const MAX_SINGLE_REPLAYS: usize = 16;

impl OpenJournal {
    /// `replay_by` has the Ingestor's present decision spec, and the size of the body.
    pub(super) async fn revive(
        &self,
        earlier: EarlierDelivery,
        replay_by: (SpecDigest, usize),
    ) -> Result<StoreOutcome, AppendError> {
        self.revive_copies(&earlier).await?;
        self.revive_mapping(earlier, replay_by).await
    }

    async fn revive_copies(&self, earlier: &EarlierDelivery) -> Result<(), AppendError> {
        for id in self.unhandled_copies(earlier) {
            if let Some(letter) = self.letter_of_copy(id, earlier).await
                && let Some(copy) = self.copy_to_revive(&letter).await
            {
                self.replay_copy(copy).await?;
            }
        }
        Ok(())
    }

    fn unhandled_copies(&self, earlier: &EarlierDelivery) -> Vec<LetterId> {
        let own = earlier.record.position;
        self.queues.unhandled_copies(own, &earlier.event_id)
    }

    /// `None`: the dead letter is another event's, or must not be sent.
    async fn letter_of_copy(&self, id: LetterId, earlier: &EarlierDelivery) -> Option<DeadLetter> {
        let letter = self.dead_letters.letter(id).await;
        letter.filter(|it| it.event.event_id == earlier.event_id && self.may_revive(it))
    }

    /// Returns the event that retries a dead letter. `None`: `when` doesn't select it. If that is false, the letter is
    /// cancelled, which takes a commit.
    async fn copy_to_revive(&self, letter: &DeadLetter) -> Option<Event> {
        let spec = self.log.spec_in_force(&letter.event.ingestor)?;
        let judge = Judge::Entry(&spec.text);
        let copy = event_to_retry(&*self.queues, letter, spec.digest, judge).await;
        copy.ok()
    }

    async fn replay_copy(&self, copy: Event) -> Result<(), AppendError> {
        let (event_id, force) = (Arc::clone(&copy.event_id), false);
        match self.dead_letters.replay(copy, force).await {
            Ok(_) => info!(
                event = admin::audit::ref_of(&event_id),
                "a sender has repeated an event, so its dead letter is sent again"
            ),
            // The same delivery came twice at once.
            Err(AppendError::AlreadyReplayed) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// An awaited copy is stored anew by `AwaitedCopy`. A command whose `retryOn` forbids repeats may have run.
    fn may_revive(&self, letter: &DeadLetter) -> bool {
        let Some((ingestor, name)) = letter.event.ingestor.split_forward_queue() else {
            return false;
        };
        let state = self.statuses.facts(&ingestor).unwrap_or_default();
        let entry = state.entries().find(|it| it.name == name);
        entry.is_some_and(|it| {
            !it.is_awaited && (it.may_repeat == Some(true) || is_withheld(&letter.event))
        })
    }

    /// Reprocesses the dead letters of a repeated delivery by the Ingestor's present rules, since senders repeat
    /// deliveries after a mapping was fixed. Other items keep their result.
    /// As many as fit share a commit.
    async fn revive_mapping(
        &self,
        earlier: EarlierDelivery,
        (spec_digest, body_bytes): (SpecDigest, usize),
    ) -> Result<StoreOutcome, AppendError> {
        let (ids, is_whole) = self.letters_of_mapping(earlier.record);
        let replay = |id| async move {
            let event = self.event_to_map(id, is_whole, spec_digest).await?;
            let force = false;
            Some((id, self.dead_letters.replay(event, force).await))
        };
        let at_once = (COMMIT_SHARE_BYTES / body_bytes.max(1)).clamp(1, MAX_SINGLE_REPLAYS);
        let replays = stream::iter(ids).map(replay);
        let results: Vec<_> = replays.buffered(at_once).collect().await;
        let mut all = results.iter().flatten();
        let first_record = all.find_map(|(_, result)| result.as_ref().ok().copied());
        for (id, result) in results.into_iter().flatten() {
            match result {
                // The same delivery came twice at once, and the other one has replayed the letter.
                Ok(_) | Err(AppendError::AlreadyReplayed) => {}
                Err(error) if first_record.is_none() => return Err(error),
                Err(error) => warn!(letter = ?id, %error, "a dead letter was not processed again"),
            }
        }
        Ok(outcome_of_repeat(earlier, first_record))
    }

    /// Returns the dead letters of an event's mapping that are to be replayed, and whether one stands for all items.
    fn letters_of_mapping(&self, record: RecordId) -> (Vec<LetterId>, bool) {
        let mut ids = self.dead_letters.unsettled(record);
        let is_whole = ids.len() > MAX_SINGLE_REPLAYS;
        if is_whole {
            ids.truncate(1);
        }
        (ids, is_whole)
    }

    /// `None`: the dead letter is gone, or somebody has handled it.
    async fn event_to_map(&self, id: LetterId, is_whole: bool, spec: SpecDigest) -> Option<Event> {
        let letter = self.dead_letters.letter(id).await;
        let letter = letter.filter(|it| LetterKind::of([&it.letter]).is_unhandled())?;
        let mut event = replay_event(&letter, spec);
        if is_whole {
            let letter = LetterId { index: WHOLE, ..id };
            event.origin = Origin::Replay { letter };
        }
        Some(event)
    }
}

/// `replay` is the first record by which the repeat has had a dead letter of the mapping processed again.
fn outcome_of_repeat(earlier: EarlierDelivery, replay: Option<RecordId>) -> StoreOutcome {
    let Some(record) = replay else {
        return StoreOutcome::Repeated(earlier);
    };
    info!(
        event = admin::audit::ref_of(&earlier.event_id),
        "a delivery that had ended as a dead letter is processed again"
    );
    StoreOutcome::Stored(record, earlier.event_id)
}
