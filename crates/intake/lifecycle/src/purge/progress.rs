//! Follows how far requested purges have come, and so decides when an erasure may report success. It does no I/O.

use journal::wal::PurgeLimit;

/// Where the bytes of a journal's old segments may still be. They pass these stages in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    OnDisk,
    /// They have left the disk. If the journal is a stored one, its newest checkpoint or commits still have them.
    InCheckpoint,
    /// A checkpoint has replaced their objects, but the store has failed to delete those.
    Undeleted,
    Gone,
}

/// Each number is that of the first segment that stays.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    wanted: u32,
    on_disk: u32,
    in_checkpoint: u32,
    in_store: u32,
    needs_checkpoint: bool,
}

impl Progress {
    /// Asks for the removal of the segments up to `last`, and returns how far that is.
    pub(super) fn request(&mut self, last: u32) -> Stage {
        self.wanted = self.wanted.max(last.saturating_add(1));
        if self.on_disk <= last {
            Stage::OnDisk
        } else if self.in_checkpoint <= last {
            Stage::InCheckpoint
        } else if self.in_store <= last {
            Stage::Undeleted
        } else {
            Stage::Gone
        }
    }

    /// Returns the last segment that is to be removed, unless it has left the disk.
    pub(super) fn requested_segment(&self) -> Option<u32> {
        (self.wanted > self.on_disk).then(|| self.wanted - 1)
    }

    pub(super) const fn note_purge(&mut self, limit: PurgeLimit) {
        self.needs_checkpoint = true;
        if let PurgeLimit::Segment(last) = limit {
            self.on_disk = last + 1;
        }
    }

    pub(crate) fn take_checkpoint_request(&mut self) -> bool {
        std::mem::take(&mut self.needs_checkpoint)
    }

    /// Returns the mark of a checkpoint that begins now.
    pub(crate) const fn mark(&self) -> u32 {
        self.on_disk
    }

    /// `is_complete` is true if the store has deleted all that the checkpoint of this `mark` replaces.
    pub(crate) const fn note_cleanup(&mut self, mark: u32, is_complete: bool) {
        self.in_checkpoint = mark;
        if is_complete {
            self.in_store = mark;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_are_gone_only_when_the_store_has_deleted_their_objects() {
        let mut progress = Progress::default();
        assert_eq!(progress.request(3), Stage::OnDisk);
        assert_eq!(progress.requested_segment(), Some(3));
        progress.note_purge(PurgeLimit::Segment(3));
        assert_eq!(progress.request(3), Stage::InCheckpoint);
        assert_eq!(progress.requested_segment(), None);
        progress.note_cleanup(progress.mark(), false);
        assert_eq!(progress.request(3), Stage::Undeleted);
        progress.note_cleanup(progress.mark(), true);
        assert_eq!(progress.request(3), Stage::Gone);
        assert_eq!(progress.request(4), Stage::OnDisk);
    }

    #[test]
    fn a_checkpoint_that_began_before_the_purge_ended_does_not_count() {
        let mut progress = Progress::default();
        progress.request(0);
        let early_mark = progress.mark();
        progress.note_purge(PurgeLimit::Segment(0));
        progress.note_cleanup(early_mark, true);
        assert_eq!(progress.request(0), Stage::InCheckpoint);
        assert!(progress.take_checkpoint_request());
        assert!(!progress.take_checkpoint_request());
    }

    #[test]
    fn neither_an_earlier_request_nor_a_purge_by_age_answers_a_later_request() {
        let mut progress = Progress::default();
        progress.request(5);
        progress.request(3);
        progress.note_purge(PurgeLimit::Segment(3));
        progress.note_purge(PurgeLimit::BegunBy(base::Millis(i64::MAX)));
        progress.note_cleanup(progress.mark(), true);
        assert_eq!(progress.requested_segment(), Some(5));
        assert_eq!(progress.request(3), Stage::Gone);
        assert_eq!(progress.request(5), Stage::OnDisk);
    }
}
