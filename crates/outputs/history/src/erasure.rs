//! Says which entries and which lines of attempts belong to the events of one erasure. It does no I/O.

use std::{
    borrow::Borrow,
    collections::{BTreeMap, BTreeSet},
};

use base::{IngestorUid, Millis};
use delivery::attempts::{AttemptLine, stored_id};

/// Memory that an event takes beside its id, in bytes.
const BYTES_PER_EVENT: usize = 160;

#[derive(Debug)]
pub(crate) struct Erasure {
    pub(crate) begun_at: Millis,
    /// The ids by their time of acceptance.
    events: BTreeMap<Millis, BTreeSet<String>>,
    /// The ids by Ingestor. With `response.after`, a sender's repeat has attempts under a later time.
    ids: BTreeMap<IngestorUid, BTreeSet<String>>,
}

impl Erasure {
    pub(crate) const fn new(begun_at: Millis) -> Self {
        Self {
            begun_at,
            events: BTreeMap::new(),
            ids: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, accepted_at: Millis, id: &str, ingestor: Option<&IngestorUid>) {
        let id = stored_id(id).to_owned();
        if let Some(ingestor) = ingestor {
            let of_ingestor = self.ids.entry(ingestor.clone()).or_default();
            of_ingestor.insert(id.clone());
        }
        self.events.entry(accepted_at).or_default().insert(id);
    }

    pub(crate) fn bytes(&self) -> usize {
        let ids = self.events.values().flatten();
        ids.map(|id| 2 * id.len() + BYTES_PER_EVENT).sum()
    }

    /// Returns the times of acceptance, sorted.
    pub(crate) fn times(&self) -> Vec<Millis> {
        self.events.keys().copied().collect()
    }

    pub(crate) fn has_event_within(&self, earliest: Millis, latest: Millis) -> bool {
        let first = self.events.range(earliest..).next();
        first.is_some_and(|(at, _)| *at <= latest)
    }

    pub(crate) fn has_event(&self, accepted_at: Millis, id: &str) -> bool {
        let ids = self.events.get(&accepted_at);
        ids.is_some_and(|ids| ids.contains(stored_id(id)))
    }

    fn has_attempt(&self, ingestor: &IngestorUid, line: &AttemptLine) -> bool {
        let ids = self.ids.get(ingestor);
        self.has_event(Millis(line.accepted_at), &line.event_id)
            || ids.is_some_and(|ids| ids.contains(&line.event_id))
    }
}

/// Returns an Ingestor's lines without those of erased events. Torn ones go too, since they may quote any answer.
pub(crate) fn without_attempts<E: Borrow<Erasure>>(
    lines: &[u8],
    ingestor: &IngestorUid,
    erasures: &[E],
) -> Vec<u8> {
    let is_kept = |line: &&[u8]| {
        let mut all = erasures.iter().map(E::borrow);
        AttemptLine::parse(line).is_some_and(|line| !all.any(|it| it.has_attempt(ingestor, &line)))
    };
    let all = lines.split_inclusive(|byte| *byte == b'\n');
    all.filter(is_kept).collect::<Vec<_>>().concat()
}
