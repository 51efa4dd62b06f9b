//! Stores a shared event for one subscriber, in the same form as a request to a webhook of its own.

use std::sync::Arc;

use crate::{catalog::subscriptions::SubscriberSettings, journals::OpenJournal};
use base::{Event, Group, IngestorUid, Key, Millis, PackedHeaders, RecordId};
use decide::forward::{
    SharedEvent, StoredPolicy,
    records::{Arrival, EventRecords},
};
use endpoint::{event_type, routes::Spec};
use fan_out::Inlet;

pub(crate) struct SubscriberInlet {
    pub(crate) journal: Arc<OpenJournal>,
    pub(crate) uid: IngestorUid,
    pub(crate) settings: Arc<SubscriberSettings>,
    /// The spec that this journal has recorded.
    pub(crate) spec: Spec,
}

impl SubscriberInlet {
    /// Returns the sender's request with the event's type.
    fn request_of(&self, shared: &SharedEvent<'_>) -> Event {
        let request = shared.request();
        let mut headers = event_type::editable(&request.headers);
        event_type::record_from(&self.settings.event_type_from, &mut headers, &request.body);
        request.with_headers(PackedHeaders::new(&headers))
    }
}

impl Inlet for SubscriberInlet {
    fn groups(&self, shared: &SharedEvent<'_>, now: Millis) -> Vec<Group> {
        let spec = &self.spec;
        let key = Key {
            named: spec.named,
            ..shared.key(now)
        };
        let mut event = self.request_of(shared);
        (event.ingestor, event.spec, event.key) = (self.uid.clone(), spec.digest, Some(key));
        let records = EventRecords::new(
            event,
            Arrival::Shared(shared),
            &spec.forward_queues,
            spec.only_forwards,
        );
        self.journal.report_failed_expressions(&records.errors);
        fan_out::writes_of(records.group)
    }

    fn is_ordered(&self) -> bool {
        let mut queues = self.spec.forward_queues.iter();
        queues.any(|it| StoredPolicy::in_spec(&it.text).ordered)
    }

    fn note_stored(&self, publishers_copy: &Event, writes: &[Group], id: RecordId) {
        let journal = &self.journal;
        let is_watched = journal.taps.is_open(&self.uid) || journal.recent.is_on();
        let Some((last, earlier)) = writes.split_last().filter(|_| is_watched) else {
            return;
        };
        let request = self.request_of(&SharedEvent::new(publishers_copy, id));
        let event = Event {
            headers: request.headers,
            query: request.query,
            body: request.body,
            ..last.event.clone()
        };
        if let Some(preview) = journal.preview(&event, &self.settings.title) {
            let queues = earlier.iter().map(|it| &it.event.ingestor);
            let queues = queues.chain(last.copies.iter().map(|it| &it.ingestor));
            let is_repeat = false;
            let queued = queues.filter(|queue| last.letter_for(queue).is_none());
            journal.show(*preview, id, is_repeat, queued.cloned().collect());
        }
    }
}
