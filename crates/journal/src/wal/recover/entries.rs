//! Applies the journal's entries to the index while the journal is read at start.

use crate::wal::{
    entry::{self, LetterEntry},
    format::{EntryHeader, EntryLocation, Kind},
    index::{self, Index, Letters, NewRecord, RecordKey, keys::NewKey},
};
use base::{Millis, SpecDigest};

/// Applies an entry of the journal to the index. Returns `None` if its checksum is right but its content can't be
/// understood.
pub(super) fn apply(
    index: &mut Index,
    header: &EntryHeader,
    location: EntryLocation,
    payload: &[u8],
    now: Millis,
) -> Option<()> {
    match header.kind {
        Kind::Event | Kind::CarriedEvent => {
            let head = entry::read_event_head(payload)?;
            let ingestor = index.number_by_name(head.ingestor);
            let key = head.key.map(|(hash, window_ms)| RecordKey {
                hash,
                window_ms,
                payload: digest_prefix(&head.payload.0),
                compact_bytes: index::key_size(head.ingestor, head.event_id),
            });
            index.add_record(&NewRecord {
                position: header.position,
                ingestor,
                spec: head.spec,
                accepted_at: head.accepted_at,
                origin: head.origin,
                key,
                location,
                is_carried: header.kind == Kind::CarriedEvent,
            });
        }
        Kind::Spec => {
            let (ingestor, text) = entry::read_spec(payload)?;
            let number = index.number_by_name(ingestor);
            let digest = SpecDigest::of(text);
            index.put_spec(number, digest, text.into(), location, now);
            if header.position == SPEC_IN_FORCE {
                index.set_in_force(number, Some(digest), now);
            }
        }
        Kind::Commit => {
            let (ingestor, epoch, ends) = entry::read_commit(payload)?;
            let number = index.number_by_name(ingestor);
            if index.check_commit(number, epoch).is_ok() {
                for ended in &ends {
                    index.recover_end(number, ended);
                }
            }
        }
        Kind::Epochs => {
            let (holder, epoch, buckets) = entry::read_epochs(payload)?;
            // Refusals are ignored: the same claims were refused when the entry was written.
            drop(index.claim(&holder, epoch, &buckets));
        }
        Kind::Key => {
            let key = entry::read_key(payload)?;
            let ingestor = index.number_by_name(key.ingestor);
            index.add_key(&NewKey {
                hash: key.hash,
                payload: digest_prefix(&key.payload.0),
                position: header.position,
                accepted_at: key.accepted_at,
                window_ms: key.window_ms,
                ingestor,
                location,
                compact_bytes: index::key_size(key.ingestor, key.event_id),
                end: key.end,
            });
        }
        Kind::Letter => {
            let letter = entry::read_letter(payload)?;
            apply_letter(index, header.position, location, &letter)?;
        }
        Kind::Tally => index.restore_snapshot(&entry::read_snapshot(payload)?, now),
        Kind::Forget => {
            let number = index.number_by_name(entry::read_forget(payload)?);
            index.forget(number, now);
        }
    }
    Some(())
}

/// Marks an entry with settings of an Ingestor (a decision spec) that apply to its new events from then on. The
/// mark is in the field `position` of the entry's header, which such an entry doesn't need otherwise. If the entry
/// is written again to free disk space, the copy has 0 there, because newer settings may apply by then.
pub(in crate::wal) const SPEC_IN_FORCE: u64 = 1;

/// Applies an entry with an event's dead letters during recovery. Also applies the event's outcome, unless the entry is
/// a copy that trimming made (it has no epoch).
fn apply_letter(
    index: &mut Index,
    position: u64,
    location: EntryLocation,
    letter: &LetterEntry<'_>,
) -> Option<()> {
    let head = entry::read_event_head(letter.event)?;
    let ingestor = index.number_by_name(head.ingestor);
    if let Some(epoch) = letter.epoch {
        let ended = entry::PlainEnd {
            position,
            end: letter.end,
            items: letter.items,
        };
        if index.check_commit(ingestor, epoch).is_err() {
            // The core had lost the bucket. This commit was refused when it was written, too.
            return Some(());
        }
        index.recover_end(ingestor, &ended);
    }
    let items = letter
        .letters
        .iter()
        .map(|(letter, replayed)| (letter.index, *replayed))
        .collect();
    index.add_letters(
        position,
        Letters {
            location,
            failed_at: letter.failed_at,
            ingestor,
            items,
            replay_of: head.origin.replayed_position(),
        },
    );
    Some(())
}

pub(in crate::wal) fn digest_prefix(digest: &[u8; 32]) -> [u8; 16] {
    digest.first_chunk().copied().unwrap_or_default()
}
