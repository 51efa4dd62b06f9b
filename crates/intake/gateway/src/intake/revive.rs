//! Retries the unhandled dead letters of an event that its sender delivers again, as by GitHub's button "Redeliver".

use decide::{forward::is_withheld, pipeline::WHOLE};
use futures::{StreamExt as _, stream};
use tracing::{info, warn};

use super::deliver::StoreOutcome;
use crate::journals::OpenJournal;
use base::{LetterId, Origin, SpecDigest, letter_kind::LetterKind};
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
        let queues = &*self.queues;
        for id in queues.unhandled_copies(earlier.record.position, &earlier.event_id) {
            let letter = self.dead_letters.letter(id).await;
            let is_revived =
                |it: &DeadLetter| it.event.event_id == earlier.event_id && self.may_revive(it);
            let Some(letter) = letter.filter(is_revived) else {
                continue;
            };
            let Some(spec) = self.log.spec_in_force(&letter.event.ingestor) else {
                continue;
            };
            let judge = Judge::Entry(&spec.text);
            let Ok(event) = event_to_retry(queues, &letter, spec.digest, judge).await else {
                continue;
            };
            let force = false;
            match self.dead_letters.replay(event, force).await {
                Ok(_) => info!(
                    event = admin::audit::ref_of(&earlier.event_id),
                    "a sender has repeated an event, so its dead letter is sent again"
                ),
                // The same delivery came twice at once.
                Err(AppendError::AlreadyReplayed) => {}
                Err(error) => return Err(error),
            }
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
    /// deliveries after a mapping was fixed. `unsettled` lists those not replayed yet. Other items keep their result.
    /// As many as fit share a commit.
    async fn revive_mapping(
        &self,
        earlier: EarlierDelivery,
        (spec_digest, body_bytes): (SpecDigest, usize),
    ) -> Result<StoreOutcome, AppendError> {
        let unreplayed_ids = self.dead_letters.unsettled(earlier.record);
        // Each replay stores the whole event again. So with many dead letters only the first is replayed, with the item
        // index `WHOLE`, which stands for all items of the event.
        let replays_whole_event = unreplayed_ids.len() > MAX_SINGLE_REPLAYS;
        let count = if replays_whole_event {
            1
        } else {
            unreplayed_ids.len()
        };
        let replay = |id| async move {
            let letter = self.dead_letters.letter(id).await;
            let letter = letter.filter(|it| LetterKind::of([&it.letter]).is_unhandled())?;
            let mut event = replay_event(&letter, spec_digest);
            if replays_whole_event {
                let letter = LetterId { index: WHOLE, ..id };
                event.origin = Origin::Replay { letter };
            }
            drop(letter);
            let force = false;
            Some((id, self.dead_letters.replay(event, force).await))
        };
        let at_once = (COMMIT_SHARE_BYTES / body_bytes.max(1)).clamp(1, MAX_SINGLE_REPLAYS);
        let replays = stream::iter(unreplayed_ids).take(count).map(replay);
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
        let Some(record) = first_record else {
            return Ok(StoreOutcome::Repeated(earlier));
        };
        info!(
            event = admin::audit::ref_of(&earlier.event_id),
            "a delivery that had ended as a dead letter is processed again"
        );
        Ok(StoreOutcome::Stored(record, earlier.event_id))
    }
}
