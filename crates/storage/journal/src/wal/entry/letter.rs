use super::{
    FieldReader, put_count, put_outcome, put_prefixed, put_u32, put_u64, read_outcome,
    single_item_counts,
};
use crate::{ItemCounts, OutcomeKind};
use base::{Epoch, Letter, Millis};

/// A wholly or partly failed event as it is stored: its outcome, a dead letter per failed item, and the event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::wal) struct DeadLetterEntry<'a> {
    /// Epoch under which a core stored the outcome. Recovery ignores outcomes of cores that had lost the bucket.
    /// `None`: the entry is a copy that compaction made, and the outcome is counted already, or its event was withheld.
    pub(in crate::wal) epoch: Option<Epoch>,
    pub(in crate::wal) outcome: OutcomeKind,
    pub(in crate::wal) item_counts: ItemCounts,
    pub(in crate::wal) failed_at: Millis,
    pub(in crate::wal) letters: Vec<(Letter, bool)>,
    /// The encoded event.
    pub(in crate::wal) event: &'a [u8],
}

impl DeadLetterEntry<'_> {
    /// Returns the entry of a copy that is never queued, up to its event. It is one entry, so that no crash can leave the
    /// copy waiting. It has no epoch, so that no claim voids it, and every release reads it as it does compaction's copy.
    pub(in crate::wal) fn withheld(letter: Letter, failed_at: Millis) -> Self {
        Self {
            epoch: None,
            outcome: OutcomeKind::DeadLettered,
            item_counts: ItemCounts::default(),
            failed_at,
            letters: vec![(letter, false)],
            event: &[],
        }
    }

    /// Returns whether [`Self::withheld`] has made the entry, so that no other one counts its event.
    pub(in crate::wal) fn is_withheld(&self) -> bool {
        self.epoch.is_none() && self.item_counts == ItemCounts::default()
    }

    /// Returns the entry that takes the place of this one, and that recovery doesn't count again.
    pub(in crate::wal) fn into_replacement(self) -> Self {
        let item_counts = if self.is_withheld() {
            single_item_counts(self.outcome)
        } else {
            self.item_counts
        };
        Self {
            epoch: None,
            item_counts,
            ..self
        }
    }
}

/// Maximum length in bytes of a dead letter's message. Longer ones are cut, but those of the cores are far shorter.
const MESSAGE_MAX: usize = 4096;

/// Maximum length, in bytes, of all error messages for one event together. If very many parts of the event failed,
/// their messages are shortened, because the entry must fit into a segment beside the event.
const MESSAGES_MAX: usize = 4 * 1024 * 1024;

/// Encodes an event with its dead letters. Long messages are cut.
pub(in crate::wal) fn put_dead_letters(out: &mut Vec<u8>, entry: &DeadLetterEntry<'_>) {
    put_u64(out, entry.epoch.map_or(u64::MAX, |epoch| epoch.0));
    put_outcome(out, entry.outcome, &entry.item_counts);
    out.extend_from_slice(&entry.failed_at.0.to_le_bytes());
    put_count(out, entry.letters.len());
    let max_message = MESSAGE_MAX.min(MESSAGES_MAX / entry.letters.len().max(1));
    for (letter, replayed) in &entry.letters {
        put_u32(out, letter.index);
        out.push(u8::from(*replayed));
        put_prefixed(out, letter.reason.as_bytes());
        let cut = letter.message.floor_char_boundary(max_message);
        put_prefixed(
            out,
            letter.message.get(..cut).unwrap_or_default().as_bytes(),
        );
    }
    out.extend_from_slice(entry.event);
}

/// Decodes an entry with a failed event and its dead letters. The epoch `u64::MAX` stands for none.
pub(in crate::wal) fn read_dead_letters(payload: &[u8]) -> Option<DeadLetterEntry<'_>> {
    let mut fields = FieldReader(payload);
    let epoch = Some(Epoch(fields.u64()?)).filter(|epoch| epoch.0 != u64::MAX);
    let (outcome, item_counts) = read_outcome(&mut fields)?;
    let failed_at = fields.millis()?;
    // A dead letter takes at least 13 bytes: an index, a flag and two lengths.
    let count = fields.list_len(13)?;
    let mut letters = Vec::with_capacity(count);
    for _ in 0..count {
        let index = fields.u32()?;
        let replayed = fields.u8()? != 0;
        let reason = fields.text()?.into();
        let message = fields.text()?.to_owned();
        letters.push((
            Letter {
                index,
                reason,
                message,
            },
            replayed,
        ));
    }
    Some(DeadLetterEntry {
        epoch,
        outcome,
        item_counts,
        failed_at,
        letters,
        event: fields.0,
    })
}
