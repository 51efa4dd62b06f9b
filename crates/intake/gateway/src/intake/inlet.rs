//! Stores a shared event for one subscriber, in the same form as a request to a webhook of its own.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;

use crate::{catalog::subscriptions::SubscriberSettings, journals::OpenJournal};
use base::{
    Event, Headers as _, IngestorUid, Key, Millis, PackedEvent, Record, RecordId, unpacked,
    with_headers,
};
use decide::forward::SharedEvent;
use endpoint::{event_type, routes::Spec};
use fan_out::Inlet;
use journal::fan_out::Group;
use ops::recent::{AwaitedOutcome, RecentEvent};

/// Most bytes of bodies in one write, as the CRD demands of a webhook.
const WRITE_BYTES: usize = 64 << 20;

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
        let copies = shared.copies(&spec.forward_queues, &event);
        self.journal.report_failed_expressions(copies.errors);
        if spec.only_forwards {
            // The record only counts the event and keeps its key.
            (event.headers, event.query) = (Vec::new(), Box::default());
            event.body = Bytes::from_static(b"{}");
        }
        // A subscriber has no `maxBodyBytes` that would keep all copies within one write. Each earlier write has the
        // key too, so that a refusal of a later one doesn't repeat it.
        let (mut groups, mut copies) = (Vec::new(), copies.events);
        let per_write = (WRITE_BYTES / request.body.len().max(1)).max(2);
        let in_last_write = per_write - usize::from(!spec.only_forwards);
        let mut last = copies.split_off(copies.len().saturating_sub(in_last_write));
        for copy in copies {
            groups.push(Group {
                copies: Vec::new(),
                event: Event {
                    key: Some(key),
                    ..unpacked(&copy)
                },
                is_filtered: false,
            });
        }
        history::annotate_packed(&mut last, None);
        groups.push(Group {
            copies: last,
            event: unpacked(&event),
            is_filtered: spec.only_forwards,
        });
        groups
    }

    fn note_stored(&self, publishers_copy: &PackedEvent, last: &Group, id: RecordId) {
        let journal = &self.journal;
        let is_tapped = journal.taps.is_open(&self.uid);
        if !is_tapped && !journal.recent.is_on() {
            return;
        }
        let shared = SharedEvent::new(publishers_copy, id);
        let request = shared.request();
        let event = Event {
            headers: journal::port::owned(&self.headers_of(request)),
            query: request.query.clone(),
            body: request.body.clone(),
            ..last.event.clone()
        };
        let forward_queues: Vec<_> = last.copies.iter().map(|it| it.ingestor.clone()).collect();
        let recent = journal.recent.copy(&event);
        if is_tapped {
            journal.tap(event, id, &forward_queues);
        }
        if let Some((event, has_payload)) = recent {
            journal.recent.keep(RecentEvent {
                record: Record { id, event },
                ingestor: Arc::clone(&self.settings.title),
                client: None,
                has_payload,
                is_repeat: false,
                forward_queues,
                request_id: None,
                outcome: Some(AwaitedOutcome::new(Arc::clone(&journal.log), id)),
            });
        }
    }
}
