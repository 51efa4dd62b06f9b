//! Remembers which keys of a table changed last, so that a reader needn't read the whole table again. Does no I/O.
//!
//! ```text
//!  note(a) note(b) note(a) ──▶ order: b, a ──since(cursor)──▶ These([…]) or, after too many, All
//! ```
//!
//! Each reader has its own cursor, but no queue: a late reader finds each key once, however often it changed.

use std::{
    collections::{BTreeMap, HashMap},
    hash::Hash,
};

/// Maximum number of remembered keys. A reader that missed more reads the whole table, which then costs little more.
const MAX_REMEMBERED: usize = 4_096;

/// Position up to which a reader has seen the changes of a table. The default has seen none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor(u64);

/// Keys of a table that have new values, such as the Ingestors with new event counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeSet<K> {
    /// Any value may have changed: the reader is new, or missed more changes than are remembered.
    All,
    /// Only the values of these keys have changed or were removed.
    These(Vec<K>),
}

impl<K> ChangeSet<K> {
    /// Converts each key in this set of changed keys. `All` (any key may have changed) stays as it is.
    pub fn map<T>(self, convert: impl FnMut(K) -> T) -> ChangeSet<T> {
        match self {
            Self::All => ChangeSet::All,
            Self::These(keys) => ChangeSet::These(keys.into_iter().map(convert).collect()),
        }
    }
}

/// Remembers which keys of a table changed last, each once, for any number of readers.
#[derive(Debug)]
pub struct Changes<K> {
    /// Sequence number of the latest change.
    latest_seq: u64,
    /// Value of `latest_seq` at the last read. A key with a newer, still unread change keeps its sequence number.
    last_read_seq: u64,
    /// Number of the latest change whose key is forgotten. A reader that hasn't seen it must read the whole table.
    pruned_up_to_seq: u64,
    seq_by_key: HashMap<K, u64>,
    key_by_seq: BTreeMap<u64, K>,
}

impl<K> Default for Changes<K> {
    fn default() -> Self {
        Self {
            // A new reader's cursor is 0. Sequence numbers start above it, so that reader is told to read everything.
            latest_seq: 1,
            last_read_seq: 1,
            pruned_up_to_seq: 1,
            seq_by_key: HashMap::new(),
            key_by_seq: BTreeMap::new(),
        }
    }
}

impl<K: Clone + Eq + Hash> Changes<K> {
    /// Records that the value of a key was changed, added or removed.
    pub fn note(&mut self, key: &K) {
        if let Some(seq) = self.seq_by_key.get_mut(key) {
            // No reader has seen the key's previous change yet, so that change covers this one too.
            if *seq > self.last_read_seq {
                return;
            }
            self.key_by_seq.remove(seq);
            self.latest_seq += 1;
            *seq = self.latest_seq;
        } else {
            self.latest_seq += 1;
            self.seq_by_key.insert(key.clone(), self.latest_seq);
        }
        self.key_by_seq.insert(self.latest_seq, key.clone());
        if self.key_by_seq.len() > MAX_REMEMBERED
            && let Some((oldest_seq, oldest_key)) = self.key_by_seq.pop_first()
        {
            self.seq_by_key.remove(&oldest_key);
            self.pruned_up_to_seq = oldest_seq;
        }
    }

    /// Records that any value in the table may have changed, so that every reader looks at the whole table.
    pub fn note_all(&mut self) {
        self.latest_seq += 1;
        self.pruned_up_to_seq = self.latest_seq;
        self.seq_by_key.clear();
        self.key_by_seq.clear();
    }

    /// Returns the cursor for the next call, and the keys that changed since the call that returned `cursor`.
    pub fn since(&mut self, cursor: Cursor) -> (Cursor, ChangeSet<K>) {
        self.last_read_seq = self.latest_seq;
        let keys = if cursor.0 < self.pruned_up_to_seq {
            ChangeSet::All
        } else {
            let changed = self.key_by_seq.range(cursor.0.saturating_add(1)..);
            ChangeSet::These(changed.map(|(_, key)| key.clone()).collect())
        };
        (Cursor(self.latest_seq), keys)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;

    #[test]
    fn readers_find_every_change_once() {
        let mut random = StdRng::seed_from_u64(7);
        let mut changes = Changes::default();
        let mut readers: Vec<(Cursor, Option<BTreeSet<u16>>)> = vec![(Cursor::default(), None); 3];
        for _ in 0..20_000 {
            if random.random_ratio(1, 5_000) {
                changes.note_all();
                for (_, expected) in &mut readers {
                    *expected = None;
                }
            } else if random.random_ratio(3, 4) {
                let key = random.random_range(0..50);
                changes.note(&key);
                for expected in readers.iter_mut().filter_map(|reader| reader.1.as_mut()) {
                    expected.insert(key);
                }
            } else {
                let reader = random.random_range(0..readers.len());
                let (cursor, expected) = &mut readers[reader];
                let (next, since) = changes.since(*cursor);
                let found = match since {
                    ChangeSet::All => None,
                    ChangeSet::These(keys) => {
                        let count = keys.len();
                        let keys: BTreeSet<u16> = keys.into_iter().collect();
                        assert_eq!(keys.len(), count, "each once");
                        Some(keys)
                    }
                };
                assert_eq!(found, *expected);
                (*cursor, *expected) = (next, Some(BTreeSet::new()));
            }
        }
    }

    #[test]
    fn lagging_reader_must_read_everything() {
        let mut changes = Changes::default();
        let (cursor, _) = changes.since(Cursor::default());
        for key in 0..MAX_REMEMBERED {
            changes.note(&key);
        }
        let (late, since) = changes.since(cursor);
        assert!(matches!(since, ChangeSet::These(keys) if keys.len() == MAX_REMEMBERED));
        changes.note(&MAX_REMEMBERED);
        assert_eq!(changes.since(cursor).1, ChangeSet::All);
        assert_eq!(
            changes.since(late).1,
            ChangeSet::These(vec![MAX_REMEMBERED])
        );
        assert_eq!(changes.key_by_seq.len(), MAX_REMEMBERED);
        assert_eq!(changes.seq_by_key.len(), MAX_REMEMBERED);
    }
}
