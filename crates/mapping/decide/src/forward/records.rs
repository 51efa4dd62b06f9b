//! Builds all that a journal stores for one event: a copy for each Destination and the history, and its own record.

use super::{CompiledQueue, SharedEvent};
use base::{Group, Headers as _, PackedEvent, PackedHeaders, QueueId};

// Notes are stored as headers with names that no sender can use, so that the journal's encoding serves.
pub const DESTINATIONS_NOTE: &str = ":destinations";
pub const REQUEST_ID_NOTE: &str = ":request-id";

/// Most bytes of bodies in one write. The CRD demands that of a webhook, but a subscriber has no `maxBodyBytes`.
const WRITE_BYTES: usize = 64 << 20;

/// How an event has reached its Ingestor.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Arrival<'a> {
    /// From a sender, with the `X-Request-Id` of the response.
    Request(Option<&'a str>),
    Shared(&'a SharedEvent<'a>),
}

#[derive(Debug)]
#[non_exhaustive]
pub struct EventRecords {
    /// The Ingestor's own record, and the copies in the order of their queues, so that of the history is the last.
    pub group: Group,
    /// The queues whose expression has failed, each with the message for the status.
    pub errors: Vec<(QueueId, String)>,
}

impl EventRecords {
    /// Evaluates the expressions of `queues`, which may take long for a large body.
    #[must_use]
    pub fn new(
        mut event: PackedEvent,
        arrival: Arrival<'_>,
        queues: &[CompiledQueue],
        only_forwards: bool,
    ) -> Self {
        let (mut copies, request_id) = match arrival {
            Arrival::Request(request_id) => (super::copies(queues, &event), request_id),
            Arrival::Shared(shared) => (shared.copies(queues, &event), None),
        };
        annotate_packed(&mut copies.events, request_id);
        if only_forwards {
            // The record only counts the event and keeps its idempotency key, which needs the real body's digest.
            event.headers = PackedHeaders::default();
            event.query = Box::default();
            event.body = "{}".into();
        }
        let mut group = Group::new(copies.events, event);
        group.is_filtered = only_forwards;
        Self {
            group,
            errors: copies.errors,
        }
    }
}

/// Returns how many of an event's last copies are sure to share the write of its own record, and so lie directly in
/// front of that. Other events may lie between the earlier ones.
#[must_use]
pub fn adjacent_copies(body_bytes: usize) -> usize {
    (WRITE_BYTES / body_bytes.max(1)).max(2) - 1
}

/// Adds the notes to the last of an event's copies, if that is for the history.
#[doc(hidden)]
pub fn annotate_packed(copies: &mut [PackedEvent], request_id: Option<&str>) {
    let Some((kept, others)) = copies.split_last_mut() else {
        return;
    };
    if kept.ingestor.history_owner().is_none() {
        return;
    }
    let queues = others.iter().map(|copy| &copy.ingestor);
    let names = queues.filter_map(|queue| Some(queue.split_forward_queue()?.1));
    let names = names.collect::<Vec<_>>().join(",");
    let request_id = request_id.map(|id| (REQUEST_ID_NOTE, id));
    let notes = [(DESTINATIONS_NOTE, &*names)].into_iter().chain(request_id);
    kept.headers = kept.headers.pairs().chain(notes).collect();
}
