//! Remembers a Destination's latest news, so that a later write of the same Observation repeats nothing. It does no I/O.
//!
//! A renewal, a label or a status brings an Observation again, with the `changedAt` that it had. A time alone can't
//! tell that from a change, since the writes of several cores arrive out of order. So news counts as old only once it
//! is a minute behind the watermark, and until then it is known by a hash.

use std::collections::VecDeque;

use sha2::{Digest as _, Sha256};

use api::destination::MAX_RECENT_NEWS;
use base::Millis;

/// Maximum number of hashes in memory: 128 KiB with their times. Beyond them, only the gateway recognises a repeat.
const MAX_ENTRIES: usize = 8_192;

const HASH_DIGITS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct RecentNews {
    /// Hashes of the messages' ids with their times, in the order in which they were read.
    entries: VecDeque<(u64, Millis)>,
    /// Number of entries that were added to those from the status.
    added: usize,
}

impl RecentNews {
    /// Reads `status.recentNews`. It has no times, but none is later than `now`.
    pub(super) fn from_status(stored: Option<&str>, now: Millis) -> Self {
        let hashes = stored.unwrap_or_default().as_bytes().chunks(HASH_DIGITS);
        let hashes = hashes.filter_map(|it| u64::from_str_radix(str::from_utf8(it).ok()?, 16).ok());
        Self {
            entries: hashes.map(|hash| (hash, now)).collect(),
            added: 0,
        }
    }

    /// Returns the newest of the hashes that were there when [`Self::added`] was `sent`. The next loop must send the
    /// later ones.
    pub(super) fn to_status(&self, sent: usize) -> Option<String> {
        let unsent = self.added.saturating_sub(sent);
        let newest = self.entries.iter().rev().skip(unsent);
        let hashes = newest.take(MAX_RECENT_NEWS / HASH_DIGITS).rev();
        let hashes: Vec<_> = hashes.map(|(hash, _)| format!("{hash:016x}")).collect();
        (!hashes.is_empty()).then(|| hashes.concat())
    }

    pub(super) const fn added(&self) -> usize {
        self.added
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        let hash = hash_of(id);
        self.entries.iter().any(|(it, _)| *it == hash)
    }

    pub(super) fn add(&mut self, id: &str, at: Millis) {
        if self.entries.len() >= MAX_ENTRIES {
            self.entries.pop_front();
        }
        self.entries.push_back((hash_of(id), at));
        self.added = self.added.saturating_add(1);
    }

    /// Forgets the first entries, as far as their times show that they are old.
    pub(super) fn forget_until(&mut self, cutoff: Millis) {
        while self.entries.front().is_some_and(|(_, at)| *at <= cutoff) {
            self.entries.pop_front();
        }
        if self.entries.is_empty() {
            self.entries.shrink_to_fit();
        }
    }
}

fn hash_of(id: &str) -> u64 {
    let digest = Sha256::digest(id);
    u64::from_be_bytes(digest.first_chunk().copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(count: usize) -> RecentNews {
        let mut recent = RecentNews::default();
        (0..count).for_each(|it| recent.add(&it.to_string(), Millis(it as i64)));
        recent
    }

    #[test]
    fn the_next_loop_knows_the_latest_that_was_sent_and_nothing_that_waits() {
        let stored = with(300).to_status(200).unwrap();
        assert_eq!(stored.len(), MAX_RECENT_NEWS);
        let next = RecentNews::from_status(Some(&stored), Millis(300));
        for id in 0..300 {
            assert_eq!(next.contains(&id.to_string()), (72..200).contains(&id));
        }
        assert_eq!(next.to_status(0), Some(stored));
    }

    #[test]
    fn time_and_size_limit_what_is_known() {
        let mut recent = with(MAX_ENTRIES + 1);
        assert!(!recent.contains("0") && recent.contains("1"));
        recent.forget_until(Millis(10));
        assert!(!recent.contains("10") && recent.contains("11"));
        recent.forget_until(Millis(10_000));
        assert_eq!(recent.to_status(recent.added()), None);
    }
}
