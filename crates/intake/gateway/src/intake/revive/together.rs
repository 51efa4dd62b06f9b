//! Revives the dead letters of a batch's repeated parts in their order, many in one commit.

use std::{collections::BTreeMap, mem};

use futures::future::{join, join_all};
use tokio::task::{coop::consume_budget, unconstrained};

use super::outcome_of_repeat;
use crate::{intake::deliver::StoreOutcome, journals::OpenJournal};
use base::{Event, RecordId, SpecDigest};
use journal::{AppendError, DeadLetter, EarlierDelivery};

/// Bytes of bodies and headers from which revived events are appended. They are in memory together, and keep their
/// order only within their namespace's share of a commit.
const GROUP_BYTES: usize = 2 << 20;

/// A part that the journal had already.
pub(in crate::intake) struct Repeat<'a> {
    pub(in crate::intake) earlier: &'a EarlierDelivery,
    /// The Ingestor's present decision spec.
    pub(in crate::intake) spec: SpecDigest,
}

/// What is read and not yet appended.
#[derive(Default)]
struct Group {
    copies: Vec<DeadLetter>,
    /// The replays for the mapping, each with the index of its part.
    to_map: Vec<(usize, Event)>,
    bytes: usize,
}

/// The first replay for the mapping, by the index of its part.
type FirstReplays = BTreeMap<usize, RecordId>;

fn bytes_of(event: &Event) -> usize {
    event.body.len() + event.headers.packed_len()
}

impl OpenJournal {
    /// Returns the outcome of each repeated part. A new part has `None` in both lists. After an error,
    /// [`Self::revive`] finds out for each part what is left to do.
    pub(in crate::intake) async fn revive_together(
        &self,
        parts: &[Option<Repeat<'_>>],
    ) -> Result<Vec<Option<StoreOutcome>>, AppendError> {
        let (mut group, mut first_replays) = (Group::default(), FirstReplays::new());
        for (index, part) in parts.iter().enumerate() {
            let Some(Repeat { earlier, spec }) = part else {
                continue;
            };
            for id in self.unhandled_copies(earlier) {
                if let Some(letter) = self.letter_of_copy(id, earlier).await {
                    group.bytes += bytes_of(&letter.event);
                    group.copies.push(letter);
                    self.append_if_full(&mut group, &mut first_replays).await?;
                }
            }
            let (ids, is_whole) = self.letters_of_mapping(earlier.record);
            for id in ids {
                if let Some(event) = self.event_to_map(id, is_whole, *spec).await {
                    group.bytes += bytes_of(&event);
                    group.to_map.push((index, event));
                    self.append_if_full(&mut group, &mut first_replays).await?;
                }
            }
        }
        self.append_revived(group, &mut first_replays).await?;
        let outcomes = parts.iter().enumerate().map(|(index, part)| {
            let earlier = part.as_ref()?.earlier.clone();
            Some(outcome_of_repeat(earlier, first_replays.remove(&index)))
        });
        Ok(outcomes.collect())
    }

    async fn append_if_full(
        &self,
        group: &mut Group,
        first_replays: &mut FirstReplays,
    ) -> Result<(), AppendError> {
        if group.bytes < GROUP_BYTES {
            return Ok(());
        }
        self.append_revived(mem::take(group), first_replays).await
    }

    async fn append_revived(
        &self,
        group: Group,
        first_replays: &mut FirstReplays,
    ) -> Result<(), AppendError> {
        let mut judging = Vec::new();
        for letter in &group.copies {
            judging.push(async move {
                // Each may evaluate a `when`, and other tasks of this thread must not wait for all of them.
                consume_budget().await;
                self.copy_to_revive(letter).await
            });
        }
        let (mut copies, mut to_map, mut indexes) = (Vec::new(), Vec::new(), Vec::new());
        for copy in join_all(judging).await.into_iter().flatten() {
            copies.push(self.replay_copy(copy));
        }
        for (index, event) in group.to_map {
            let force = false;
            to_map.push(self.dead_letters.replay(event, force));
            indexes.push(index);
        }
        // Replays that the scheduler interrupts go on in another order.
        let replaying = join(join_all(copies), join_all(to_map));
        let (of_copies, of_mapping) = unconstrained(replaying).await;
        for (index, result) in indexes.into_iter().zip(of_mapping) {
            match result {
                Ok(record) => {
                    first_replays.entry(index).or_insert(record);
                }
                // The same delivery came twice at once.
                Err(AppendError::AlreadyReplayed) => {}
                Err(error) => return Err(error),
            }
        }
        of_copies.into_iter().collect()
    }
}
