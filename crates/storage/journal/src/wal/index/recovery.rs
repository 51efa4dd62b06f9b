//! Completes the index while the journal is read at start.

use super::{Index, tally::reconcile_after_loss, to_u64};
use crate::{
    Tally,
    wal::{entry::IngestorSnapshot, format::MAX_COUNT},
};
use base::Millis;

impl Index {
    /// Restores an Ingestor's counters from the snapshot at the beginning of a segment. They replace the counters that
    /// were computed from older segments, which are incomplete if some of those were removed.
    pub(in crate::wal) fn restore_snapshot(
        &mut self,
        snapshot: &IngestorSnapshot<'_>,
        now: Millis,
    ) {
        let ingestor_id = self.intern_uid(snapshot.ingestor);
        if let Some(digest) = snapshot.current_spec
            && self.spec_id(&digest).is_none()
        {
            // Add a placeholder for the spec, whose text may come later in the journal. No event uses it yet, so the
            // count that `reference_spec` has raised is reset.
            self.reference_spec(digest);
            if let Some(spec) = self.spec_id(&digest).and_then(|spec| self.spec_mut(spec)) {
                spec.record_count = 0;
            }
        }
        self.set_current_spec(ingestor_id, snapshot.current_spec, now);
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            let backlog_bytes = ingestor.tally.backlog_bytes;
            ingestor.tally = Tally {
                backlog_bytes,
                ..snapshot.tally
            };
            ingestor.is_deleted = snapshot.is_deleted;
        }
    }

    /// Finishes the index after the journal was read at start: sorts entries that were read out of order, drops
    /// idempotency keys that are too old or too many, and corrects the event counts if events are missing.
    pub(in crate::wal) fn finish_recovery(&mut self, now: Millis) {
        self.keys.sort_after_recovery();
        self.drop_noted_letters();
        self.expire(now);
        for ingestor_id in self.keys.ingestor_ids() {
            self.evict_excess_keys(ingestor_id);
        }
        self.id_files.finish_recovery();
        self.changed_counts.note_all();
        for ingestor in &mut self.ingestors {
            ingestor.queue.sort_after_recovery();
            let damaged = reconcile_after_loss(&mut ingestor.tally, to_u64(ingestor.queue.len()));
            self.damaged_events = (self.damaged_events + damaged).min(MAX_COUNT);
        }
    }
}
