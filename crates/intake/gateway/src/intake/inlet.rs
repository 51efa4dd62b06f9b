//! Stores a shared event for one subscriber, in the same form as a request to a webhook of its own.

use std::{borrow::Cow, sync::Arc};

use crate::{catalog::subscriptions::SubscriberSettings, journals::OpenJournal};
use base::{Event, Headers as _, IngestorUid, Key, Millis, PackedEvent, RecordId, with_headers};
use decide::forward::{
    SharedEvent, StoredPolicy,
    records::{Arrival, EventRecords},
};
use endpoint::{event_type, routes::Spec};
use fan_out::Inlet;
use journal::fan_out::Group;

pub(crate) struct SubscriberInlet {
    pub(crate) journal: Arc<OpenJournal>,
    pub(crate) uid: IngestorUid,
    pub(crate) settings: Arc<SubscriberSettings>,
    /// The spec that this journal has recorded.
    pub(crate) spec: Spec,
}

impl SubscriberInlet {
    /// Returns the request's headers with the event's type.
    fn headers_of<'a>(&self, request: &'a Event) -> Vec<(&'a str, Cow<'a, str>)> {
        let mut headers = request
            .headers
            .pairs()
            .map(|(name, value)| (name, value.into()))
            .collect();
        event_type::record_from(&self.settings.event_type_from, &mut headers, &request.body);
        headers
    }
}

impl Inlet for SubscriberInlet {
    fn groups(&self, shared: &SharedEvent<'_>, now: Millis) -> Vec<Group> {
        let (spec, request) = (&self.spec, shared.request());
        let key = Key {
            named: spec.named,
            ..shared.key(now)
        };
        let mut event = with_headers(request, self.headers_of(request));
        (event.ingestor, event.spec, event.key) = (self.uid.clone(), spec.digest, Some(key));
        let records = EventRecords::new(
            event,
            Arrival::Shared(shared),
            &spec.forward_queues,
            spec.only_forwards,
        );
        self.journal.report_failed_expressions(&records.errors);
        fan_out::writes_of(records)
    }

    fn is_ordered(&self) -> bool {
        let mut queues = self.spec.forward_queues.iter();
        queues.any(|it| StoredPolicy::in_spec(&it.text).ordered)
    }

    fn note_stored(&self, publishers_copy: &PackedEvent, writes: &[Group], id: RecordId) {
        let journal = &self.journal;
        let is_watched = journal.taps.is_open(&self.uid) || journal.recent.is_on();
        let Some((last, earlier)) = writes.split_last().filter(|_| is_watched) else {
            return;
        };
        let shared = SharedEvent::new(publishers_copy, id);
        let request = shared.request();
        let event = Event {
            query: request.query.clone(),
            body: request.body.clone(),
            ..with_headers(&last.event, Vec::new())
        };
        let headers = || journal::port::owned(&self.headers_of(request));
        if let Some(preview) = journal.preview(&event, &self.settings.title, headers) {
            let queues = earlier.iter().map(|it| &it.event.ingestor);
            let queues = queues.chain(last.copies.iter().map(|it| &it.ingestor));
            let is_repeat = false;
            journal.show(*preview, id, is_repeat, queues.cloned().collect());
        }
    }
}
