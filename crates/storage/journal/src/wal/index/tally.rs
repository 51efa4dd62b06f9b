//! Counts events by their outcome, reports the changed counts, and corrects counts where the disk lost entries.

use super::{Index, Ingestor, to_u64};
use crate::{
    ItemCounts, OutcomeKind, Tally,
    changes::{ChangeSet, Cursor},
};
use base::{IngestorUid, QueueId};

impl Ingestor {
    /// Returns the event counts, with the length of the queue as the backlog.
    pub(in crate::wal) fn current_tally(&self) -> Tally {
        Tally {
            backlog: to_u64(self.queue.len()),
            ..self.tally
        }
    }

    /// Returns whether the journal can forget the Ingestor. Its queue must be empty. It must also be either unused (no
    /// decision spec, no counts), or deleted and without dead letters.
    pub(in crate::wal) fn is_obsolete(&self) -> bool {
        let is_unused = self.current_spec.is_none() && self.tally == Tally::default();
        self.queue.is_empty() && (is_unused || (self.is_deleted && self.letter_entries == 0))
    }
}

impl Index {
    /// Returns the event counts of all Ingestors of which the journal keeps anything, without forward queues.
    pub(in crate::wal) fn tallies(&self) -> impl Iterator<Item = (IngestorUid, Tally)> {
        let kept = self
            .ingestors
            .iter()
            .filter(|ingestor| ingestor.owner.is_none() && !ingestor.is_obsolete());
        kept.map(|ingestor| (ingestor.uid.clone(), ingestor.current_tally()))
    }

    /// Returns the event counts of an Ingestor's forward queues.
    pub(in crate::wal) fn queue_tallies_of(&self, uid: &IngestorUid) -> Vec<(QueueId, Tally)> {
        let Some(ingestor_id) = self.ingestor_id(uid) else {
            return Vec::new();
        };
        self.forward_queues_of(ingestor_id)
            .iter()
            .filter_map(|id| self.ingestor(*id))
            .filter(|queue| !queue.is_obsolete())
            .map(|queue| (queue.uid.clone(), queue.current_tally()))
            .collect()
    }

    /// Returns the next cursor, and the Ingestors that changed since `cursor`, or whose forward queues did.
    pub(in crate::wal) fn changed_since(
        &mut self,
        cursor: Cursor,
    ) -> (Cursor, ChangeSet<IngestorUid>) {
        let (cursor, since) = self.changed_counts.since(cursor);
        let ChangeSet::These(ids) = since else {
            return (cursor, ChangeSet::All);
        };
        let owners = ids.into_iter().filter_map(|id| {
            let owner_id = self.ingestor(id)?.owner.unwrap_or(id);
            Some(self.ingestor(owner_id)?.uid.clone())
        });
        (cursor, ChangeSet::These(owners.collect()))
    }

    /// Returns the next cursor, and the event counts of the Ingestors that changed since `cursor`.
    pub(in crate::wal) fn tallies_since(
        &mut self,
        cursor: Cursor,
    ) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>) {
        let (cursor, since) = self.changed_counts.since(cursor);
        let ChangeSet::These(ingestor_ids) = since else {
            return (cursor, ChangeSet::All);
        };
        let changed = ingestor_ids.into_iter().filter_map(|ingestor_id| {
            let ingestor = self.ingestor(ingestor_id).filter(|it| it.owner.is_none())?;
            let tally = (!ingestor.is_obsolete()).then(|| ingestor.current_tally());
            Some((ingestor.uid.clone(), tally))
        });
        (cursor, ChangeSet::These(changed.collect()))
    }
}

/// Adds one event's outcome, and the outcomes of the items into which it was split, to an Ingestor's counts.
pub(super) fn count_outcome(tally: &mut Tally, outcome: OutcomeKind, items: &ItemCounts) {
    match outcome {
        OutcomeKind::Filtered => tally.filtered += 1,
        OutcomeKind::Deduplicated => tally.deduplicated += 1,
        OutcomeKind::Observed => tally.observed += 1,
        OutcomeKind::DeadLettered => tally.dead_lettered += 1,
    }
    tally.items.observed += u64::from(items.observed);
    tally.items.filtered += u64::from(items.filtered);
    tally.items.deduplicated += u64::from(items.deduplicated);
    tally.items.dead_lettered += u64::from(items.dead_lettered);
}

/// Restores `accepted = outcomes + damaged + backlog` after a data loss. Returns how many events it adds to `damaged`.
pub(super) fn reconcile_after_loss(tally: &mut Tally, backlog: u64) -> u64 {
    let accepted = tally.requests + tally.replays;
    let outcomes = tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered;
    let accounted = outcomes + tally.damaged + backlog;
    if accepted >= accounted {
        tally.damaged += accepted - accounted;
        return accepted - accounted;
    }
    // An event whose outcome was lost is in the backlog again and so counted twice: lower the outcome counters.
    let mut surplus = accounted - accepted;
    for counter in [
        &mut tally.observed,
        &mut tally.deduplicated,
        &mut tally.filtered,
        &mut tally.dead_lettered,
    ] {
        let excess = surplus.min(*counter);
        *counter -= excess;
        surplus -= excess;
    }
    tally.requests += surplus;
    0
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;
    use crate::wal::{
        Options,
        entry::{OutcomeSummary, StoredOrigin, single_item_counts},
        format::EntryLocation,
        index::NewRecord,
    };
    use base::{LogId, Millis, SpecDigest};

    #[test]
    fn following_changes_equals_reading_all() {
        let mut random = StdRng::seed_from_u64(5);
        let mut index = Index::new(LogId(1), &Options::default());
        let (mut followed, mut cursor) = (HashMap::new(), Cursor::default());
        let mut unfinished: Vec<(u32, u64)> = Vec::new();
        for position in 1..5_000 {
            let location = EntryLocation {
                len: 100,
                ..EntryLocation::default()
            };
            let ingestor = index.intern_uid(&random.random_range(0..30).to_string());
            let spec = SpecDigest([u8::try_from(ingestor).unwrap(); 32]);
            match random.random_range(0..8) {
                0 => index.mark_deleted(ingestor, Millis(0)),
                1 => {
                    index.put_spec(ingestor, spec, "text".into(), location, Millis(0));
                    index.set_current_spec(ingestor, Some(spec), Millis(0));
                }
                2..5 => {
                    index.add_record(&NewRecord {
                        position,
                        ingestor,
                        spec,
                        accepted_at: Millis(0),
                        origin: StoredOrigin::Request,
                        key: None,
                        location,
                        saved_bytes: 0,
                        is_copy: false,
                    });
                    unfinished.push((ingestor, position));
                }
                _ if unfinished.is_empty() => {}
                _ => {
                    let (ingestor, position) =
                        unfinished.swap_remove(random.random_range(0..unfinished.len()));
                    let end = OutcomeKind::Observed;
                    let items = single_item_counts(end);
                    let ended = OutcomeSummary {
                        position,
                        kind: end,
                        items,
                    };
                    assert!(index.finish_record(ingestor, &ended));
                }
            }
            if position % 5 > 0 {
                continue;
            }
            let all: HashMap<IngestorUid, Tally> = index.tallies().collect();
            let (now, since) = index.tallies_since(cursor);
            cursor = now;
            match since {
                ChangeSet::All => followed.clone_from(&all),
                ChangeSet::These(changed) => {
                    for (uid, tally) in changed {
                        match tally {
                            Some(tally) => drop(followed.insert(uid, tally)),
                            None => drop(followed.remove(&uid)),
                        }
                    }
                }
            }
            assert_eq!(followed, all);
        }
    }

    #[test]
    fn a_changed_queue_names_only_its_ingestor() {
        let mut index = Index::new(LogId(1), &Options::default());
        let busy = IngestorUid("busy".into());
        let queue = index.intern_uid("busy/billing");
        index.intern_uid("busy/unused");
        index.intern_uid("idle/billing");
        let (cursor, changed) = index.changed_since(Cursor::default());
        assert_eq!(changed, ChangeSet::All);

        let tally = Tally {
            requests: 1,
            ..Tally::default()
        };
        index.ingestor_mut(queue).unwrap().tally = tally;
        assert_eq!(
            index.queue_tallies_of(&busy),
            [(busy.forward_queue("billing"), tally)]
        );
        let (cursor, changed) = index.changed_since(cursor);
        assert_eq!(changed, ChangeSet::These(vec![busy]));
        assert_eq!(index.changed_since(cursor).1, ChangeSet::These(Vec::new()));
    }
}
