//! Shows stored events to those who watch an Ingestor: `zen-fabric listen`, and the web UI's recent events.

use std::sync::Arc;

use crate::journals::OpenJournal;
use base::{Event, QueueId, Record, RecordId};
use history::recent::RecentEvent;

/// Copies of an event, which wait until the journal has it.
pub(super) struct Preview {
    for_listeners: Option<Event>,
    /// The flag is false if the body was too large, and is left out.
    for_web_ui: Option<(Event, bool)>,
    ingestor_name: Arc<str>,
    pub(super) request_id: Option<Box<str>>,
}

impl OpenJournal {
    /// `None`: nobody would see the event, so it isn't copied either.
    pub(super) fn preview(&self, event: &Event, ingestor_name: &Arc<str>) -> Option<Box<Preview>> {
        let is_tapped = self.taps.is_open(&event.ingestor);
        let recent = self.recent.copy(event);
        (is_tapped || recent.is_some()).then(|| {
            Box::new(Preview {
                for_listeners: is_tapped.then(|| event.with_headers(event.headers.detached())),
                for_web_ui: recent,
                ingestor_name: Arc::clone(ingestor_name),
                request_id: None,
            })
        })
    }

    /// `id` is the event's own record, and `forward_queues` are those that got a copy.
    pub(super) fn show(
        &self,
        preview: Preview,
        id: RecordId,
        is_repeat: bool,
        forward_queues: Vec<QueueId>,
    ) {
        if let Some(event) = preview.for_listeners.filter(|_| !is_repeat) {
            self.tap(event, id, &forward_queues);
        }
        if let Some((event, has_payload)) = preview.for_web_ui {
            self.recent.keep(RecentEvent {
                record: Record { id, event },
                ingestor: preview.ingestor_name,
                has_payload,
                is_repeat,
                forward_queues,
                request_id: preview.request_id,
            });
        }
    }

    /// Shows a stored event to its Ingestor's listeners, under the id that it has in the history, if it is there.
    fn tap(&self, event: Event, mut id: RecordId, forward_queues: &[QueueId]) {
        let last_queue = forward_queues.last();
        if last_queue.is_some_and(|queue| queue.history_owner().is_some()) {
            // The history's copy lies directly in front of the event's record.
            id.position.0 -= 1;
        }
        let now = event.accepted_at;
        self.taps.add(Record { id, event }, now);
    }
}
