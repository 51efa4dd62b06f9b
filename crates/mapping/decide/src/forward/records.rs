//! Builds all that a journal stores for one event: a copy for each Destination and the history, and its own record.

use super::{CompiledQueue, SharedEvent};
use base::{Event, Group, PackedHeaders, QueueId};

// Notes are stored as headers with names that no sender can use, so that the journal's encoding serves.
pub const DESTINATIONS_NOTE: &str = ":destinations";
pub const REQUEST_ID_NOTE: &str = ":request-id";
/// Begins like a header of ours, so that 0.7.0, which doesn't know this note, doesn't resend it.
pub const WITHHELD_NOTE: &str = "zen-:withheld";

/// Most bytes of bodies in one write. The CRD demands that of a webhook, but a subscriber has no `maxBodyBytes`.
const WRITE_BYTES: usize = 64 << 20;

/// How an event has reached its Ingestor.
#[derive(Clone, Copy, Debug)]
pub enum Arrival<'a> {
    /// From a sender, with the `X-Request-Id` of the response.
    Request(Option<&'a str>),
    Shared(&'a SharedEvent<'a>),
}

#[derive(Debug)]
pub struct EventRecords {
    /// The Ingestor's own record, the withheld copies, and the others in the order of their queues, so that of the
    /// history is the last.
    pub group: Group,
    /// The queues whose expression has failed, each with the message for the status.
    pub errors: Vec<(QueueId, String)>,
}

impl EventRecords {
    /// Evaluates the expressions of `queues`, which may take long for a large body.
    #[must_use]
    pub fn new(
        mut event: Event,
        arrival: Arrival<'_>,
        queues: &[CompiledQueue],
        only_forwards: bool,
    ) -> Self {
        let (mut copies, request_id) = match arrival {
            Arrival::Request(request_id) => (super::copies(queues, &event), request_id),
            Arrival::Shared(shared) => (shared.copies(queues, &event), None),
        };
        annotate(&mut copies.events, request_id);
        let (mut all, letters): (Vec<_>, Vec<_>) = copies.withheld.into_iter().unzip();
        let withheld = all
            .iter()
            .map(|it| it.ingestor.clone())
            .zip(letters)
            .collect();
        if all.is_empty() {
            all = copies.events;
        } else {
            note_withheld(&mut copies.events, &all);
            all.extend(copies.events);
        }
        if only_forwards {
            // The record only counts the event and keeps its idempotency key, which needs the real body's digest.
            event.headers = PackedHeaders::default();
            event.query = Box::default();
            event.body = "{}".into();
        }
        let mut group = Group::new(all, event);
        (group.is_filtered, group.withheld) = (only_forwards, withheld);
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
pub fn annotate(copies: &mut [Event], request_id: Option<&str>) {
    let Some((kept, others)) = copies.split_last_mut() else {
        return;
    };
    if kept.ingestor.history_owner().is_none() {
        return;
    }
    let names = destinations_of(others);
    let request_id = request_id.map(|id| (REQUEST_ID_NOTE, id));
    let notes = [(DESTINATIONS_NOTE, &*names)].into_iter().chain(request_id);
    kept.headers = kept.headers.with(notes);
}

fn note_withheld(copies: &mut [Event], withheld: &[Event]) {
    let kept = copies.last_mut();
    if let Some(kept) = kept.filter(|it| it.ingestor.history_owner().is_some()) {
        let names = destinations_of(withheld);
        kept.headers = kept.headers.with([(WITHHELD_NOTE, &*names)]);
    }
}

fn destinations_of(copies: &[Event]) -> String {
    let queues = copies.iter().map(|copy| &copy.ingestor);
    let names = queues.filter_map(|queue| Some(queue.split_forward_queue()?.1));
    names.collect::<Vec<_>>().join(",")
}
