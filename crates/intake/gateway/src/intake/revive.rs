//! Retries the unhandled dead letters of an event that its sender delivers again, as by GitHub's button "Redeliver".

use std::sync::Arc;

use decide::{forward::is_withheld, pipeline::WHOLE};
use futures::{StreamExt as _, future::join_all, stream};
use tokio::task::unconstrained;
use tracing::{info, warn};

use super::deliver::StoreOutcome;
use crate::journals::OpenJournal;
use base::{Event, LetterId, Origin, SpecDigest, letter_kind::LetterKind};
use history::dead_letters::{Judge, event_to_retry, replay_event};
use journal::{AppendError, DeadLetter, EarlierDelivery, wal::COMMIT_SHARE_BYTES};
use reports::facts::FactSource as _;

/// Maximum number of dead letters that are replayed one by one. Each takes as much room in the journal as the whole
/// event, so with more the whole event is replayed once.
const MAX_SINGLE_REPLAYS: usize = 16;

/// Bytes of bodies from which a batch's revived copies are appended. They are in memory together.
const GROUP_BYTES: usize = 512 << 10;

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
            if let Some(copy) = self.copy_to_revive(id, earlier).await {
                self.replay_copy(copy).await?;
            }
        }
        Ok(())
    }

    /// Revives the copies of a batch's repeated parts in their order, many in one commit. A new part has `None`.
    /// Returns how many of the first parts are done. After a failure, [`Self::revive`] must try the others.
    pub(super) async fn revive_copies_together(&self, parts: &[Option<&EarlierDelivery>]) -> usize {
        let (mut done, mut copies, mut bytes) = (0, Vec::new(), 0);
        for (index, part) in parts.iter().enumerate() {
            if let Some(earlier) = *part {
                for id in self.unhandled_copies(earlier) {
                    if let Some(copy) = self.copy_to_revive(id, earlier).await {
                        bytes += copy.body.len();
                        copies.push(copy);
                    }
                }
            }
            if bytes < GROUP_BYTES && index + 1 < parts.len() {
                continue;
            }
            let mut replays = Vec::new();
            for copy in std::mem::take(&mut copies) {
                replays.push(self.replay_copy(copy));
            }
            // Replays that the scheduler interrupts go on in another order.
            let results = unconstrained(join_all(replays)).await;
            if results.iter().any(Result::is_err) {
                break;
            }
            (done, bytes) = (index + 1, 0);
        }
        done
    }

    fn unhandled_copies(&self, earlier: &EarlierDelivery) -> Vec<LetterId> {
        let own = earlier.record.position;
        self.queues.unhandled_copies(own, &earlier.event_id)
    }

    /// Returns the event that retries a dead letter. `None`: it is another event's, or must not be sent.
    async fn copy_to_revive(&self, id: LetterId, earlier: &EarlierDelivery) -> Option<Event> {
        let letter = self.dead_letters.letter(id).await?;
        if letter.event.event_id != earlier.event_id || !self.may_revive(&letter) {
            return None;
        }
        let spec = self.log.spec_in_force(&letter.event.ingestor)?;
        let judge = Judge::Entry(&spec.text);
        let copy = event_to_retry(&*self.queues, &letter, spec.digest, judge).await;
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
    /// deliveries after a mapping was fixed. `unsettled` lists those not replayed yet. Other items keep their result.
    /// As many as fit share a commit.
    pub(super) async fn revive_mapping(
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
