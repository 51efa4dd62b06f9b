//! Keeps shared events moving on a volume that fills before the journal's limit.
//!
//! A handover writes before it frees anything, and only the oldest segment can be removed. So senders leave it room,
//! and it pauses for a compaction, which takes back the room of the copies that teams have delivered.

use super::State;
use crate::{AppendError, wal::engine::Engine};

/// Free segments below which a handover asks for a compaction. That needs two, and the handover may begin another.
const SEGMENTS_FOR_HANDOVERS: u64 = 3;
const SEGMENTS_FOR_SENDERS: u64 = SEGMENTS_FOR_HANDOVERS + 1;

#[derive(Debug, Default)]
pub(in crate::wal) struct VolumeRoom {
    /// As of the last second, or the last change of the segments.
    free_bytes: Option<u64>,
    /// Bytes of handovers since the last compaction that one has asked for.
    uncompacted_bytes: u64,
}

impl Engine {
    pub(in crate::wal) fn measure_volume(&self) {
        let free_bytes = self.disk.free_bytes();
        self.state().volume.free_bytes = free_bytes;
    }

    fn volume_lacks(&self, state: &State, segments: u64) -> bool {
        let free_bytes = state.volume.free_bytes;
        free_bytes.is_some_and(|free| free < segments * self.options.segment_bytes)
    }

    /// Checks a write that has room within the journal's own limits, and counts it.
    pub(super) fn take_volume_room(
        &self,
        state: &mut State,
        ingestor: u32,
        bytes: u64,
    ) -> Result<(), AppendError> {
        if self.has_only_reserve(state) && !state.index.is_of_subscriber(ingestor) {
            return Err(AppendError::NoSpace);
        }
        self.take_reserved_room(state, bytes)
    }

    fn has_only_reserve(&self, state: &State) -> bool {
        self.volume_lacks(state, SEGMENTS_FOR_SENDERS) && self.sharing.is_volume_reserved()
    }

    /// Checks and counts a team's copy, or an amendment.
    pub(super) fn take_reserved_room(
        &self,
        state: &mut State,
        bytes: u64,
    ) -> Result<(), AppendError> {
        if !self.has_only_reserve(state) {
            return Ok(());
        }
        if self.volume_lacks(state, SEGMENTS_FOR_HANDOVERS) {
            if state.volume.uncompacted_bytes >= self.options.segment_bytes / 2 {
                state.volume.uncompacted_bytes = 0;
                self.request_compaction(state);
            }
            if state.compaction.is_some() {
                return Err(AppendError::NoSpace);
            }
        }
        state.volume.uncompacted_bytes += bytes;
        Ok(())
    }
}
