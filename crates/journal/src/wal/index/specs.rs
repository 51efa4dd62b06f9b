//! Keeps the texts of decision specs, and counts the unfinished events and the Ingestors that use each.

use std::sync::Arc;

use super::{Index, Spec};
use crate::wal::format::EntryLocation;
use base::{Millis, SpecDigest};

impl Spec {
    /// Returns false for a placeholder: a spec whose entry was lost, or hasn't been read yet during recovery.
    pub(in crate::wal) fn has_text(&self) -> bool {
        self.location.len > 0
    }
}

impl Index {
    pub(in crate::wal) fn spec(&self, digest: &SpecDigest) -> Option<&Spec> {
        self.spec_at(self.spec_number(digest)?)
    }

    pub(in crate::wal) fn spec_at(&self, number: u32) -> Option<&Spec> {
        self.specs.get(usize::try_from(number).ok()?)?.as_ref()
    }

    pub(in crate::wal) fn spec_mut(&mut self, number: u32) -> Option<&mut Spec> {
        self.specs.get_mut(usize::try_from(number).ok()?)?.as_mut()
    }

    pub(in crate::wal) fn spec_number(&self, digest: &SpecDigest) -> Option<u32> {
        self.spec_numbers.get(digest).copied()
    }

    /// Counts one more unfinished event that needs a decision spec, and returns the spec's id.
    pub(super) fn reference_spec(&mut self, digest: SpecDigest) -> u32 {
        let number = self.spec_number_or_insert(digest);
        if let Some(spec) = self.spec_mut(number) {
            spec.record_count += 1;
        }
        number
    }

    /// Returns the id of a decision spec: its index in `specs`. Adds a placeholder without text if the spec is unknown.
    fn spec_number_or_insert(&mut self, digest: SpecDigest) -> u32 {
        if let Some(number) = self.spec_number(&digest) {
            return number;
        }
        let spec = Spec {
            digest,
            text: "".into(),
            location: EntryLocation::default(),
            ingestor: 0,
            record_count: 0,
            in_force_count: 0,
            last_used_at: Millis(i64::MAX),
        };
        let next = u32::try_from(self.specs.len()).unwrap_or(u32::MAX);
        let free = self.free_specs.pop();
        let number = free.unwrap_or(next);
        self.spec_numbers.insert(spec.digest, number);
        match free.and_then(|free| self.specs.get_mut(usize::try_from(free).ok()?)) {
            Some(slot) => *slot = Some(spec),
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
        let number = self.spec_number_or_insert(digest);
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
        let new = digest.and_then(|digest| self.spec_number(&digest));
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

    /// Marks an Ingestor as deleted, releases its decision spec, and drops its idempotency keys.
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
