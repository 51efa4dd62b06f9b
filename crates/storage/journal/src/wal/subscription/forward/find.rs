//! Finds a waiting event of a forward queue in the index.

use super::WalForwardQueues;
use crate::{
    forward::QueuedCopy,
    wal::index::queue::{Queue, QueuedEvent},
};
use base::{Position, QueueId};

impl WalForwardQueues {
    pub(super) fn find_event(
        &self,
        queue: &QueueId,
        find: impl FnOnce(&Queue) -> Option<&QueuedEvent>,
    ) -> Option<QueuedEvent> {
        let index = &self.subscription.engine.state().index;
        find(&index.ingestor(index.ingestor_id(queue)?)?.queue).copied()
    }

    pub(super) fn find_copy(
        &self,
        queue: &QueueId,
        find: impl FnOnce(&Queue) -> Option<&QueuedEvent>,
    ) -> Option<QueuedCopy> {
        let queued = self.find_event(queue, find)?;
        Some(QueuedCopy {
            position: Position(queued.position),
            bytes: queued.plain_len(),
        })
    }
}
