//! Keeps the texts of decision specs, the number of unfinished events that name each, and the Ingestors for which
//! each is in force.

use std::sync::Arc;

use super::{Index, Spec};
use crate::wal::format::EntryLocation;
use base::{Millis, SpecDigest};

impl Index {
    pub(in crate::wal) fn spec(&self, digest: &SpecDigest) -> Option<&Spec> {
        let number = usize::try_from(*self.spec_numbers.get(digest)?).ok()?;
        self.specs.get(number)?.as_ref()
    }

    pub(in crate::wal) fn spec_mut(&mut self, number: u32) -> Option<&mut Spec> {
        self.specs.get_mut(usize::try_from(number).ok()?)?.as_mut()
    }

    pub(in crate::wal) fn spec_number(&self, digest: &SpecDigest) -> Option<u32> {
        self.spec_numbers.get(digest).copied()
    }

    pub(super) fn reference_spec(&mut self, digest: SpecDigest) -> u32 {
        let number = self.spec_numbers.get(&digest).copied().unwrap_or_else(|| {
            // The text comes later in a log that is being read, or was lost. Until then
            // the place is empty.
            self.add_spec(Spec {
                digest,
                text: "".into(),
                location: EntryLocation {
                    segment: 0,
                    offset: 0,
                    len: 0,
                },
                ingestor: 0,
                record_count: 0,
                in_force_count: 0,
                last_used_at: Millis(i64::MAX),
            })
        });
        if let Some(spec) = self.spec_mut(number) {
            spec.record_count += 1;
        }
        number
    }

    fn add_spec(&mut self, spec: Spec) -> u32 {
        let next = u32::try_from(self.specs.len()).unwrap_or(u32::MAX);
        let free = self.free_specs.pop();
        let number = free.unwrap_or(next);
        self.spec_numbers.insert(spec.digest, number);
        let place = free.and_then(|free| self.specs.get_mut(usize::try_from(free).ok()?));
        match place {
            Some(place) => *place = Some(spec),
            None => self.specs.push(Some(spec)),
        }
        number
    }

    /// Adds a decision spec to the index in memory. Its text is already on disk, at `location`.
    pub(in crate::wal) fn put_spec(
        &mut self,
        ingestor: u32,
        digest: SpecDigest,
        text: Arc<str>,
        location: EntryLocation,
        now: Millis,
    ) {
        self.tenants.join(ingestor, &text);
        let number = self.spec_numbers.get(&digest).copied().unwrap_or_else(|| {
            self.add_spec(Spec {
                digest,
                text: "".into(),
                location: EntryLocation {
                    segment: 0,
                    offset: 0,
                    len: 0,
                },
                ingestor,
                record_count: 0,
                in_force_count: 0,
                last_used_at: now,
            })
        });
        let Some(spec) = self.spec_mut(number) else {
            return;
        };
        let old_location = spec.location;
        (spec.text, spec.location, spec.ingestor, spec.last_used_at) =
            (text, location, ingestor, now);
        if old_location.len > 0 {
            self.remove_live(old_location.segment, old_location.len);
        }
        self.add_live(location.segment, location.len);
    }

    /// Sets the decision spec by which an Ingestor's new events are processed. `None`: it has none any more.
    pub(in crate::wal) fn set_in_force(
        &mut self,
        number: u32,
        digest: Option<SpecDigest>,
        now: Millis,
    ) {
        let new = digest.and_then(|digest| self.spec_numbers.get(&digest).copied());
        let Some(ingestor) = self.ingestor_mut(number) else {
            return;
        };
        let old = std::mem::replace(&mut ingestor.in_force, new);
        if new.is_some() {
            ingestor.is_deleted = false;
        }
        if let Some(spec) = new.and_then(|new| self.spec_mut(new)) {
            spec.in_force_count += 1;
        }
        if let Some(spec) = old.and_then(|old| self.spec_mut(old)) {
            spec.in_force_count = spec.in_force_count.saturating_sub(1);
            spec.last_used_at = now;
        }
    }

    /// Marks an Ingestor as deleted, so that its decision spec and its idempotency keys can be dropped.
    pub(in crate::wal) fn forget(&mut self, number: u32, now: Millis) {
        self.set_in_force(number, None, now);
        if let Some(ingestor) = self.ingestor_mut(number) {
            ingestor.is_deleted = true;
        }
        while let Some(key) = self.keys.pop_oldest(number) {
            self.release_key(&key);
        }
    }
}
