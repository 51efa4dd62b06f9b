//! Applies the journal's entries to the index while the journal is read at start.

use crate::wal::{
    entry::{self, CompactKey, DeadLetterEntry},
    format::{EntryHeader, EntryKind, EntryLocation},
    index::{self, DeadLetters, Index, NewRecord, RecordKey, keys::NewKey, letter_links::IdHash},
};
use base::{Millis, SpecDigest, letter_kind::LetterKind};

/// Applies one journal entry to the index during recovery. `None`: the checksum is right, but decoding failed.
pub(super) fn apply_entry(
    index: &mut Index,
    header: &EntryHeader,
    location: EntryLocation,
    payload: &[u8],
    now: Millis,
) -> Option<()> {
    match header.kind {
        EntryKind::Event | EntryKind::CopiedEvent => {
            let head = entry::read_event_head(payload)?;
            let ingestor = index.intern_uid(head.ingestor);
            let key = head.key_and_window_ms.map(|(hash, window_ms)| RecordKey {
                hash,
                window_ms,
                digest_prefix: digest_prefix(&head.payload_digest.0),
                disk_bytes: index::key_disk_bytes(head.ingestor, head.event_id),
            });
            index.add_record(&NewRecord {
                position: header.position,
                ingestor,
                spec: head.spec_digest,
                accepted_at: head.accepted_at,
                origin: head.origin,
                key,
                location,
                saved_bytes: head.saved_bytes,
                is_copy: header.kind == EntryKind::CopiedEvent,
            });
        }
        EntryKind::Spec => {
            let (ingestor, text) = entry::read_spec(payload)?;
            let ingestor_id = index.intern_uid(ingestor);
            let digest = SpecDigest::of(text);
            index.put_spec(ingestor_id, digest, text.into(), location, now);
            // A spec entry has no position. The field is a flag instead: whether the spec becomes the current one.
            if header.position == CURRENT_SPEC_FLAG {
                index.set_current_spec(ingestor_id, Some(digest), now);
            }
        }
        EntryKind::Commit => {
            let (ingestor, epoch, outcomes) = entry::read_commit(payload)?;
            let ingestor_id = index.intern_uid(ingestor);
            if index.check_commit(ingestor_id, epoch).is_ok() {
                for outcome in &outcomes {
                    index.recover_outcome(ingestor_id, outcome);
                }
            }
        }
        EntryKind::Claim => {
            let (holder, epoch, buckets) = entry::read_claim(payload)?;
            // Refusals are ignored: the same claims were refused when the entry was written.
            drop(index.claim(&holder, epoch, &buckets));
        }
        EntryKind::Key => {
            let key = entry::read_key(payload)?;
            let ingestor = index.intern_uid(key.ingestor);
            index.add_key(&new_key(&key, header.position, ingestor, location));
        }
        EntryKind::DeadLetters => {
            let dead_letters = entry::read_dead_letters(payload)?;
            apply_dead_letters(index, header.position, location, &dead_letters)?;
        }
        EntryKind::Snapshot => index.restore_snapshot(&entry::read_snapshot(payload)?, now),
        EntryKind::Deletion => {
            let ingestor_id = index.intern_uid(entry::read_deletion(payload)?);
            index.mark_deleted(ingestor_id, now);
        }
    }
    Some(())
}

pub(super) fn new_key(
    key: &CompactKey<'_>,
    position: u64,
    ingestor: u32,
    location: EntryLocation,
) -> NewKey {
    NewKey {
        hash: key.hash,
        digest_prefix: digest_prefix(&key.payload_digest.0),
        position,
        accepted_at: key.accepted_at,
        window_ms: key.window_ms,
        ingestor,
        location,
        disk_bytes: index::key_disk_bytes(key.ingestor, key.event_id),
        outcome: key.outcome,
    }
}

/// Value of the otherwise unused `position` in the header of a spec entry that becomes the Ingestor's current spec. A
/// copy that compaction makes has 0 there, because a newer spec may apply by then.
pub(in crate::wal) const CURRENT_SPEC_FLAG: u64 = 1;

/// Applies an entry with an event's dead letters during recovery. Also applies the event's outcome, unless the entry
/// has no epoch: then it is compaction's copy of an entry that was counted, or a withheld copy. `None`: the event
/// can't be decoded.
fn apply_dead_letters(
    index: &mut Index,
    position: u64,
    location: EntryLocation,
    stored: &DeadLetterEntry<'_>,
) -> Option<()> {
    let head = entry::read_event_head(stored.event)?;
    let ingestor = index.intern_uid(head.ingestor);
    if let Some(epoch) = stored.epoch {
        let outcome = entry::OutcomeSummary {
            position,
            kind: stored.outcome,
            items: stored.item_counts,
        };
        if index.check_commit(ingestor, epoch).is_err() {
            // The core had lost the bucket. This commit was refused when it was written, too.
            return Some(());
        }
        index.recover_outcome(ingestor, &outcome);
    } else if stored.is_withheld() && head.ingestor.contains('/') {
        index.count_withheld(ingestor, head.origin);
    }
    let replay_marks = stored
        .letters
        .iter()
        .map(|(letter, replayed)| (letter.index, *replayed))
        .collect();
    index.add_dead_letters(
        position,
        DeadLetters {
            location,
            accepted_at: head.accepted_at,
            failed_at: stored.failed_at,
            ingestor,
            id_hash: IdHash::of(head.event_id),
            kind: LetterKind::of(stored.letters.iter().map(|(letter, _)| letter)),
            replay_marks,
            replay_of: head.origin.replayed_position(),
        },
    );
    Some(())
}

pub(in crate::wal) fn digest_prefix(digest: &[u8; 32]) -> [u8; 16] {
    digest.first_chunk().copied().unwrap_or_default()
}
