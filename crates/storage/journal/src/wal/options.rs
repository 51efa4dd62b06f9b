//! Defines the sizes and limits of the journal, each with its reason.

use std::time::Duration;

use super::index::to_u64;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const GIB: u64 = 1024 * MIB;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size of a segment (a file of the journal). 64 MiB lasts two seconds at 30,000 events of 1 KiB a second, so
    /// rotation is rare, while two half-empty segments stay small beside the total.
    pub segment_bytes: u64,
    /// Maximum size of the journal on disk. An event beyond it is refused with [`Full`](crate::AppendError::Full).
    pub total_bytes: u64,
    /// Maximum bytes of one Ingestor's unfinished and failed events, beyond which [`ShareFull`](crate::AppendError::ShareFull) is
    /// returned. A quarter of the total, so that one paused Ingestor can't close the others' endpoints.
    pub share_bytes: u64,
    /// Maximum size of an encoded event. 32 MiB: the 25 MiB that an endpoint may take, plus headers and encoding.
    pub record_bytes: usize,
    /// Maximum number of idempotency keys that the journal remembers. Each takes about 110 bytes of memory.
    pub keys: usize,
    /// Maximum number of idempotency keys of one Ingestor. A quarter of all, so that it can't push out the others.
    pub keys_per_ingestor: usize,
    /// Maximum bytes of all dead letters that may give way. The others count towards their Ingestor's share.
    pub letter_bytes: u64,
    /// Age at which a dead letter is deleted although nobody has handled it.
    pub letter_age: Duration,
    /// Age at which the other dead letters are deleted. It is at most `letter_age`.
    pub handled_letter_age: Duration,
    /// How many bytes of recent events are kept in memory, so that a core that keeps up never reads the disk. 8
    /// MiB: a quarter of a second at 30,000 events of 1 KiB, longer than a healthy core lags.
    pub cache_bytes: usize,
    pub durability: Durability,
    /// A deliberate mistake in the journal that the crash suite must find.
    #[cfg(feature = "testing")]
    pub mutant: Option<Mutant>,
}

/// Point at which an event is acknowledged: after the disk's sync, or without one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// An event is acknowledged after the sync.
    #[default]
    Synced,
    /// Nothing is ever synced: a power cut loses acknowledged events. Only for measuring what the sync costs.
    Unsafe,
}

/// A deliberate mistake in the journal, for testing the crash suite itself.
#[cfg(feature = "testing")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Data is never synced.
    NoDataSync,
    /// The directory is not synced after a new segment was created.
    NoDirectorySync,
    /// Events are acknowledged before they are synced.
    AnswerBeforeSync,
    /// After a failed sync, the journal goes on writing to the same segment.
    ReuseAfterFailedSync,
    /// If a new segment can't be begun, its header is left on disk.
    KeepHeaderAfterFailedSync,
    /// At start, possibly unsynced data is only synced. After a failed sync, it must be written again first.
    TrustCleanPages,
    /// A segment is removed before the removal of the previous one is durable.
    UnorderedRemovals,
}

impl Default for Options {
    /// Returns the default limits. `share_bytes` is one Ingestor's quota, `record_bytes` the largest event, `keys` a
    /// number of idempotency keys, and `letter_bytes` and `letter_age` bound the dead letters.
    fn default() -> Self {
        Self {
            segment_bytes: 64 * MIB,
            total_bytes: 8 * GIB,
            share_bytes: 2 * GIB,
            record_bytes: 32 * 1024 * 1024,
            keys: 1_000_000,
            keys_per_ingestor: 250_000,
            letter_bytes: 256 * MIB,
            letter_age: Duration::MAX,
            handled_letter_age: base::letter_kind::WEEK,
            cache_bytes: 8 * 1024 * 1024,
            durability: Durability::Synced,
            #[cfg(feature = "testing")]
            mutant: None,
        }
    }
}

/// Error of an option of the journal whose value isn't allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the journal's {field} is {value}: {rule}")]
pub struct OptionsError {
    pub field: &'static str,
    pub value: u64,
    /// Rule that the option's value breaks.
    pub rule: &'static str,
}

impl Options {
    /// Checks the journal's limits, alone and against each other. `share_bytes` is one Ingestor's quota, `record_bytes`
    /// the largest event, `keys` the number of idempotency keys, and `letter_bytes` the room for dead letters.
    ///
    /// # Errors
    /// An option has a value that isn't allowed. The error names the first such option and its rule.
    pub fn validate(&self) -> Result<(), OptionsError> {
        let invalid = |field, value, rule| Err(OptionsError { field, value, rule });
        let (segment, total) = (self.segment_bytes, self.total_bytes);
        let (record, keys) = (to_u64(self.record_bytes), to_u64(self.keys));
        if segment < 4 * KIB {
            return invalid("segment_bytes", segment, "at least 4 KiB");
        }
        if segment > GIB {
            let rule = "at most 1 GiB: offsets have 32 bits";
            return invalid("segment_bytes", segment, rule);
        }
        if total / 8 < segment {
            let rule = "at least eight segments, else trimming has no room";
            return invalid("total_bytes", total, rule);
        }
        if self.share_bytes > total {
            return invalid("share_bytes", self.share_bytes, "at most the total");
        }
        if record > 64 * MIB {
            return invalid("record_bytes", record, "at most 64 MiB");
        }
        if keys > 1 << 26 {
            return invalid("keys", keys, "at most 67,108,864");
        }
        if self.keys_per_ingestor > self.keys {
            let value = to_u64(self.keys_per_ingestor);
            return invalid("keys_per_ingestor", value, "at most `keys`");
        }
        if self.letter_bytes > total / 2 {
            let rule = "at most half of the total";
            return invalid("letter_bytes", self.letter_bytes, rule);
        }
        Ok(())
    }

    /// Returns how many bytes of events and dead letters one group commit takes. Half a segment keeps a segment
    /// from growing much beyond its size, and the cap of 16 MiB bounds memory.
    pub(super) fn max_staged_bytes(&self) -> usize {
        usize::try_from((self.segment_bytes / 2).min(16 * MIB)).unwrap_or(usize::MAX)
    }

    /// Returns the offset up to which a segment takes new events. The last sixteenth is a reserve for a full disk. It
    /// takes outcomes of events and copies of live entries, so that old segments can still be removed.
    pub(super) fn append_limit(&self) -> u64 {
        self.segment_bytes - self.segment_bytes / 16
    }

    /// Returns the limit for live (still needed) entries, beyond which new events are refused. An eighth of the space
    /// stays free, because live entries must be copied out of an old file before it can be removed.
    pub(super) fn max_live_bytes(&self) -> u64 {
        self.total_bytes.saturating_sub(2 * self.segment_bytes) / 8 * 7
    }

    /// Returns the least room that a dead letter takes in a share. So a share of up to 2 GiB has at most 524,288.
    pub(super) fn min_letter_charge(&self) -> u64 {
        (self.share_bytes >> 19).min(4 * KIB)
    }

    #[cfg(feature = "testing")]
    pub(super) fn has_mutant(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }
}
