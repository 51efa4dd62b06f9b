//! Encodes and decodes the journal's entries: little-endian fields, with the length before each string and list.
//!
//! Reading is total: any bytes give a value or `None`, and no more memory is allocated than they have.

mod body;
mod compressed_body;
mod event;
mod fields;
mod key;
mod letter;

use std::sync::Arc;

use crate::{EventOutcome, ItemCounts, ItemTally, OutcomeKind, Tally};
use base::{Epoch, Holder, IngestorUid, LetterId, LogId, Position, RecordId, SpecDigest};

pub(super) use body::StoredBody;
pub use compressed_body::CompressedBody;
pub use event::StoredEvent;
pub(super) use event::{
    StoredOrigin, encode_event, event_size, put_event_head, read_event, read_event_head,
    read_head_and_body_len, window_millis,
};
use fields::{FieldReader, put_count, put_prefixed, put_u32, put_u64};
pub(super) use key::{COMPACT_KEY_FIXED, CompactKey, put_key, read_key};
pub(super) use letter::{DeadLetterEntry, put_dead_letters, read_dead_letters};

fn put_dead_letter_id(out: &mut Vec<u8>, id: LetterId) {
    put_u32(out, id.record.log.0);
    put_u64(out, id.record.position.0);
    put_u32(out, id.index);
}

/// Decodes a dead letter's id: the journal's id, the event's position, and the failed item's index in the event.
fn read_dead_letter_id(fields: &mut FieldReader<'_>) -> Option<LetterId> {
    let log = LogId(fields.u32()?);
    let position = Position(fields.u64()?);
    Some(LetterId {
        record: RecordId { log, position },
        index: fields.u32()?,
    })
}

// === Ends ===

/// Flag of an event with exactly one item, which has the same outcome as the event.
const SINGLE_ITEM_FLAG: u8 = 0x80;

const OUTCOMES_BY_CODE: [OutcomeKind; 4] = [
    OutcomeKind::Filtered,
    OutcomeKind::Deduplicated,
    OutcomeKind::Observed,
    OutcomeKind::DeadLettered,
];

pub(super) const fn outcome_code(outcome: OutcomeKind) -> u8 {
    match outcome {
        OutcomeKind::Filtered => 0,
        OutcomeKind::Deduplicated => 1,
        OutcomeKind::Observed => 2,
        OutcomeKind::DeadLettered => 3,
    }
}

pub(super) fn outcome_from_code(code: u8) -> Option<OutcomeKind> {
    OUTCOMES_BY_CODE.get(usize::from(code)).copied()
}

/// Returns the per-outcome counts of an event that wasn't split into several items: 1 for `outcome`, 0 otherwise.
pub(super) fn single_item_counts(outcome: OutcomeKind) -> ItemCounts {
    let mut counts = ItemCounts::default();
    match outcome {
        OutcomeKind::Filtered => counts.filtered = 1,
        OutcomeKind::Deduplicated => counts.deduplicated = 1,
        OutcomeKind::Observed => counts.observed = 1,
        OutcomeKind::DeadLettered => counts.dead_lettered = 1,
    }
    counts
}

/// Encodes an event's outcome. Its item counts are left out if it has exactly one item.
fn put_outcome(out: &mut Vec<u8>, outcome: OutcomeKind, items: &ItemCounts) {
    if *items == single_item_counts(outcome) {
        out.push(outcome_code(outcome) | SINGLE_ITEM_FLAG);
        return;
    }
    out.push(outcome_code(outcome));
    for count in [
        items.observed,
        items.filtered,
        items.deduplicated,
        items.dead_lettered,
    ] {
        put_u32(out, count);
    }
}

/// Decodes an event's outcome, and how many of its items (the parts into which it was split) had each outcome.
fn read_outcome(fields: &mut FieldReader<'_>) -> Option<(OutcomeKind, ItemCounts)> {
    let code = fields.u8()?;
    let outcome = outcome_from_code(code & !SINGLE_ITEM_FLAG)?;
    if code & SINGLE_ITEM_FLAG != 0 {
        return Some((outcome, single_item_counts(outcome)));
    }
    let counts = ItemCounts {
        observed: fields.u32()?,
        filtered: fields.u32()?,
        deduplicated: fields.u32()?,
        dead_lettered: fields.u32()?,
    };
    Some((outcome, counts))
}

/// Outcome of one processed event without its dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OutcomeSummary {
    pub(super) position: u64,
    pub(super) kind: OutcomeKind,
    pub(super) items: ItemCounts,
}

/// Encodes the outcomes of an Ingestor's events, with the epoch under which a core reported them.
pub(super) fn put_commit<'a>(
    out: &mut Vec<u8>,
    ingestor: &IngestorUid,
    epoch: Epoch,
    outcomes: impl ExactSizeIterator<Item = &'a EventOutcome>,
) {
    put_prefixed(out, ingestor.0.as_bytes());
    put_u64(out, epoch.0);
    put_count(out, outcomes.len());
    for outcome in outcomes {
        put_u64(out, outcome.position.0);
        put_outcome(out, outcome.end, &outcome.items);
    }
}

/// Decodes a commit entry into the Ingestor's UID, the committing core's epoch, and the outcomes of events.
pub(super) fn read_commit(payload: &[u8]) -> Option<(&str, Epoch, Vec<OutcomeSummary>)> {
    let mut fields = FieldReader(payload);
    let ingestor = fields.text()?;
    let epoch = Epoch(fields.u64()?);
    // An outcome takes at least 9 bytes: a position and a code.
    let count = fields.list_len(9)?;
    let mut outcomes = Vec::with_capacity(count);
    for _ in 0..count {
        let position = fields.u64()?;
        let (outcome, items) = read_outcome(&mut fields)?;
        outcomes.push(OutcomeSummary {
            position,
            kind: outcome,
            items,
        });
    }
    Some((ingestor, epoch, outcomes))
}

// === Specs, epochs, forgotten Ingestors ===

pub(super) fn put_spec(out: &mut Vec<u8>, ingestor: &IngestorUid, text: &str) {
    put_prefixed(out, ingestor.0.as_bytes());
    out.extend_from_slice(text.as_bytes());
}

/// Decodes a spec entry into the Ingestor's UID and the text of its decision spec.
pub(super) fn read_spec(payload: &[u8]) -> Option<(&str, &str)> {
    let mut fields = FieldReader(payload);
    Some((fields.text()?, std::str::from_utf8(fields.0).ok()?))
}

/// Encodes the claim of the core `holder` to these buckets under `epoch`.
pub(super) fn put_claim(out: &mut Vec<u8>, holder: &Holder, epoch: Epoch, buckets: &[u16]) {
    put_prefixed(out, holder.0.as_bytes());
    put_u64(out, epoch.0);
    put_count(out, buckets.len());
    for bucket in buckets {
        out.extend_from_slice(&bucket.to_le_bytes());
    }
}

/// Decodes a claim entry into the claiming core, its epoch, and the claimed buckets (2 bytes each).
pub(super) fn read_claim(payload: &[u8]) -> Option<(Holder, Epoch, Vec<u16>)> {
    let mut fields = FieldReader(payload);
    let holder = Holder(Arc::from(fields.text()?));
    let epoch = Epoch(fields.u64()?);
    let count = fields.list_len(2)?;
    let mut buckets = Vec::with_capacity(count);
    for _ in 0..count {
        buckets.push(fields.u16()?);
    }
    Some((holder, epoch, buckets))
}

// === Tallies ===

/// An Ingestor's event counts, decision spec and deletion mark. Each segment begins with these for all Ingestors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IngestorSnapshot<'a> {
    pub(super) ingestor: &'a str,
    pub(super) tally: Tally,
    pub(super) current_spec: Option<SpecDigest>,
    pub(super) is_deleted: bool,
}

/// Encodes an Ingestor's counters, then a byte of flags (1: deleted, 2: has a spec), then the spec's digest.
pub(super) fn put_snapshot(out: &mut Vec<u8>, snapshot: &IngestorSnapshot<'_>) {
    put_prefixed(out, snapshot.ingestor.as_bytes());
    let tally = &snapshot.tally;
    let items = &tally.items;
    for count in [
        tally.requests,
        tally.replays,
        tally.observed,
        tally.filtered,
        tally.deduplicated,
        tally.dead_lettered,
        tally.damaged,
        items.observed,
        items.filtered,
        items.deduplicated,
        items.dead_lettered,
    ] {
        put_u64(out, count);
    }
    out.extend_from_slice(
        &tally
            .last_accepted_at
            .map_or(i64::MIN, |at| at.0)
            .to_le_bytes(),
    );
    out.push(
        u8::from(snapshot.is_deleted)
            | if snapshot.current_spec.is_some() {
                2
            } else {
                0
            },
    );
    if let Some(digest) = snapshot.current_spec {
        out.extend_from_slice(&digest.0);
    }
}

/// Decodes an Ingestor's counters, a byte of flags (1: deleted, 2: has a spec), and the spec's digest. A time of
/// `i64::MIN` means that no event was accepted yet.
pub(super) fn read_snapshot(payload: &[u8]) -> Option<IngestorSnapshot<'_>> {
    let mut fields = FieldReader(payload);
    let ingestor = fields.text()?;
    let tally = Tally {
        requests: fields.count()?,
        replays: fields.count()?,
        observed: fields.count()?,
        filtered: fields.count()?,
        deduplicated: fields.count()?,
        dead_lettered: fields.count()?,
        damaged: fields.count()?,
        items: ItemTally {
            observed: fields.count()?,
            filtered: fields.count()?,
            deduplicated: fields.count()?,
            dead_lettered: fields.count()?,
        },
        // These two are not stored, because they follow from the queue.
        backlog: 0,
        backlog_bytes: 0,
        last_accepted_at: fields
            .millis()
            .map(|at| Some(at).filter(|at| at.0 != i64::MIN))?,
    };
    let flags = fields.u8()?;
    let current_spec = if flags & 2 == 0 {
        None
    } else {
        Some(SpecDigest(fields.array()?))
    };
    Some(IngestorSnapshot {
        ingestor,
        tally,
        current_spec,
        is_deleted: flags & 1 != 0,
    })
}

/// Decodes the entry for a deleted Ingestor into its UID.
pub(super) fn read_deletion(payload: &[u8]) -> Option<&str> {
    std::str::from_utf8(payload).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_whose_counts_would_overflow_is_damage() {
        let is_read = |requests| {
            let snapshot = IngestorSnapshot {
                ingestor: "a",
                tally: Tally {
                    requests,
                    ..Tally::default()
                },
                current_spec: None,
                is_deleted: false,
            };
            let mut payload = Vec::new();
            put_snapshot(&mut payload, &snapshot);
            read_snapshot(&payload) == Some(snapshot)
        };
        assert!(is_read(1 << 50));
        assert!(!is_read(u64::MAX));
    }
}
