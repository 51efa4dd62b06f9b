//! Reads waiting events before their attempts, to find their keys.

use super::steps::Queue;
use crate::{forward::budget::request_cost, pool::Permit};
use base::Position;
use delivery::schedule::{Backlog as _, Queued};
use journal::{StoredEvent, SubscriptionError};

/// Most events that are read at once.
pub(super) const READ_AHEAD_EVENTS: usize = 256;

pub(super) struct ReadAhead {
    /// Oldest first. `None`: the event is damaged or gone.
    pub(super) copies: Vec<(Position, Option<StoredEvent>)>,
    pub(super) memory: Permit,
}

impl Queue {
    /// Reads an event, and as many of those behind it as fit into `max_bytes` with it.
    pub(super) async fn read_ahead(
        &self,
        first: Queued,
        max_bytes: u32,
    ) -> Result<ReadAhead, SubscriptionError> {
        let (mut positions, mut bytes) = (vec![first.position], first.bytes);
        while let Some(next) = self.oldest_after(positions.last().copied())
            && positions.len() < READ_AHEAD_EVENTS
            && bytes.saturating_add(next.bytes) <= max_bytes
        {
            positions.push(next.position);
            bytes += next.bytes;
        }
        let memory = self.budget.take(request_cost(bytes)).await;
        let journal = &self.shared.gateway.queues;
        let copies = journal.read(&self.link.id, &positions).await?;
        Ok(ReadAhead {
            copies: positions.into_iter().zip(copies).collect(),
            memory,
        })
    }
}
