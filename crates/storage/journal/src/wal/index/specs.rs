//! Keeps the texts of decision specs, and counts the unfinished events and the Ingestors that use each.

use std::sync::Arc;

use super::{Index, Spec};
use crate::wal::format::EntryLocation;
use base::{Millis, SpecDigest};

/// Time, in milliseconds, for which a decision spec is still kept when no event and no Ingestor uses it any more. A
/// request that began before may still bring an event for it: its body may take 10 s.
const SPEC_GRACE_MS: i64 = 60_000;

impl Spec {
    /// Returns false for a placeholder: a spec whose entry was lost, or hasn't been read yet during recovery.
    pub(in crate::wal) fn has_text(&self) -> bool {
        self.location.len > 0
    }
}

impl Index {
    pub(in crate::wal) fn spec(&self, digest: &SpecDigest) -> Option<&Spec> {
        self.spec_by_id(self.spec_id(digest)?)
    }

    pub(in crate::wal) fn spec_by_id(&self, spec_id: u32) -> Option<&Spec> {
        self.specs.get(usize::try_from(spec_id).ok()?)?.as_ref()
    }

    pub(in crate::wal) fn spec_mut(&mut self, spec_id: u32) -> Option<&mut Spec> {
        self.specs.get_mut(usize::try_from(spec_id).ok()?)?.as_mut()
    }

    pub(in crate::wal) fn spec_id(&self, digest: &SpecDigest) -> Option<u32> {
        self.spec_ids.get(digest).copied()
    }

    /// Counts one more unfinished event that needs a decision spec, and returns the spec's id.
    pub(super) fn reference_spec(&mut self, digest: SpecDigest) -> u32 {
        let spec_id = self.intern_spec(digest);
        if let Some(spec) = self.spec_mut(spec_id) {
            spec.record_count += 1;
        }
        spec_id
    }

    /// Returns the index in `specs` of a decision spec (a version of an Ingestor's mapping). An unknown spec gets a
    /// placeholder that never expires (`i64::MAX`). [`Index::put_spec`] fills in its text, Ingestor and time.
    fn intern_spec(&mut self, digest: SpecDigest) -> u32 {
        if let Some(spec_id) = self.spec_id(&digest) {
            return spec_id;
        }
        let spec = Spec {
            digest,
            text: "".into(),
            location: EntryLocation::default(),
            ingestor: 0,
            record_count: 0,
            ingestor_count: 0,
            last_used_at: Millis(i64::MAX),
        };
        let next_id = u32::try_from(self.specs.len()).unwrap_or(u32::MAX);
        let free_id = self.free_spec_ids.pop();
        let spec_id = free_id.unwrap_or(next_id);
        self.spec_ids.insert(spec.digest, spec_id);
        match free_id.and_then(|free_id| self.specs.get_mut(usize::try_from(free_id).ok()?)) {
            Some(slot) => *slot = Some(spec),
            None => self.specs.push(Some(spec)),
        }
        spec_id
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
        self.tenants.add_ingestor(ingestor, &text);
        if let Some(ingestor) = self.ingestor_mut(ingestor) {
            // A deleted Ingestor's spec may be left only as a copy that compaction has made.
            ingestor.last_spec.get_or_insert(digest);
        }
        let spec_id = self.intern_spec(digest);
        let Some(spec) = self.spec_mut(spec_id) else {
            return;
        };
        let old_location = spec.location;
        (spec.text, spec.location, spec.ingestor, spec.last_used_at) =
            (text, location, ingestor, now);
        if old_location.len > 0 {
            self.remove_live_bytes(old_location.segment, old_location.len);
        }
        self.add_live_bytes(location.segment, location.len);
        let current = self.ingestor(ingestor).and_then(|it| it.current_spec);
        if current.is_none_or(|it| it == spec_id) {
            self.note_source(ingestor, spec_id);
        }
    }

    /// Sets the decision spec by which an Ingestor's new events are processed. `None`: it has none any more.
    pub(in crate::wal) fn set_current_spec(
        &mut self,
        ingestor_id: u32,
        digest: Option<SpecDigest>,
        now: Millis,
    ) {
        let new_spec_id = digest.and_then(|digest| self.spec_id(&digest));
        let Some(ingestor) = self.ingestor_mut(ingestor_id) else {
            return;
        };
        let old_spec_id = std::mem::replace(&mut ingestor.current_spec, new_spec_id);
        if new_spec_id.is_some() {
            (ingestor.is_deleted, ingestor.last_spec) = (false, digest);
        }
        if let Some(spec) = new_spec_id.and_then(|new_spec_id| self.spec_mut(new_spec_id)) {
            spec.ingestor_count += 1;
        }
        if let Some(spec) = old_spec_id.and_then(|old_spec_id| self.spec_mut(old_spec_id)) {
            spec.ingestor_count = spec.ingestor_count.saturating_sub(1);
            spec.last_used_at = now;
        }
        if let Some(spec_id) = new_spec_id.filter(|it| Some(*it) != old_spec_id) {
            self.note_source(ingestor_id, spec_id);
        }
    }

    /// Drops the specs that no event, no Ingestor and no dead letter needs any more.
    pub(super) fn drop_unused_specs(&mut self, now: Millis) {
        let is_unused = |spec: &Spec| {
            let idle_ms = now.0.saturating_sub(spec.last_used_at.0);
            spec.record_count == 0 && spec.ingestor_count == 0 && idle_ms > SPEC_GRACE_MS
        };
        // Waiting events may have an earlier spec, which goes when they become dead letters.
        let names_owner_of_letters = |spec: &Spec| {
            self.ingestor(spec.ingestor).is_some_and(|ingestor| {
                ingestor.last_spec == Some(spec.digest)
                    && (ingestor.letter_entries > 0
                        || !ingestor.queue.is_empty()
                        || self.letter_notes.has(&ingestor.uid))
            })
        };
        let may_be_last_of_orphan = |spec: &Spec| {
            self.ingestor(spec.ingestor)
                .is_some_and(|it| it.is_deleted && it.owner.is_some() && !it.queue.is_empty())
        };
        let specs = self.specs.iter().flatten();
        let unused = specs.filter(|spec| {
            is_unused(spec) && !names_owner_of_letters(spec) && !may_be_last_of_orphan(spec)
        });
        let unused: Vec<_> = unused.map(|spec| (spec.digest, spec.location)).collect();
        for (digest, location) in unused {
            let Some(spec_id) = self.spec_ids.remove(&digest) else {
                continue;
            };
            if let Some(slot) = self
                .specs
                .get_mut(usize::try_from(spec_id).unwrap_or(usize::MAX))
            {
                *slot = None;
            }
            self.remove_live_bytes(location.segment, location.len);
            self.free_spec_ids.push(spec_id);
        }
    }

    /// Marks an Ingestor as deleted, releases its decision spec, and drops its idempotency keys.
    pub(in crate::wal) fn mark_deleted(&mut self, ingestor_id: u32, now: Millis) {
        self.set_current_spec(ingestor_id, None, now);
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            ingestor.is_deleted = true;
        }
        while let Some(key) = self.keys.pop_oldest(ingestor_id) {
            self.release_key_space(&key);
        }
    }
}
