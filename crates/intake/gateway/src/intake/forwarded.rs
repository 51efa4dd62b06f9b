//! Converts a verified request to the event that another gateway gets, and back.
//!
//! Two flags say what a reused id with another body is: a new event (`apart`), a duplicate (`rewritten`), or a conflict.

use std::time::Duration;

use http::request::Parts;

use super::{
    deliver::{Delivered, VerifiedRequest},
    head::with_head,
    store::Submission,
};
use crate::answer::ResponseFormat;
use base::{Event, Millis, PackedHeaders, new_event, time::Clock};
use endpoint::{
    event_type,
    replay::{self, Changed},
    routes::Route,
};
use region::{
    ForwardedEvent,
    ring::{RingEvent, SecondCopy},
};
use verify::sign::payload_digest;

impl Submission<'_> {
    pub(super) fn to_forwarded(self) -> ForwardedEvent {
        let (endpoint, verified) = (&self.route.endpoint, self.verified);
        let event = verified.event.clone();
        ForwardedEvent {
            namespace: endpoint.namespace.clone(),
            name: endpoint.name.clone(),
            event_id: event.event_id,
            apart: verified.on_changed_body == Changed::Other,
            rewritten: verified.on_changed_body == Changed::Same,
            traceparent: event.traceparent,
            headers: event.headers,
            query: event.query,
            body: event.body,
        }
    }

    pub(super) fn to_ring_event(self, output: u64, reply_within: Option<Duration>) -> RingEvent {
        let (endpoint, verified) = (&self.route.endpoint, self.verified);
        RingEvent {
            namespace: endpoint.namespace.clone(),
            output,
            event: verified.event.clone(),
            compressed_body: None,
            apart: verified.on_changed_body == Changed::Other,
            rewritten: verified.on_changed_body == Changed::Same,
            has_digest: true,
            client: verified.client,
            request_id: verified.request_id.map(str::to_owned),
            wait_seconds: verified.wait_seconds,
            after: endpoint.after.as_ref().map(|(name, _)| name.clone()),
            reply_within,
        }
    }

    /// The copy has the id and the key under which the journal has stored the event, which may include its body's digest.
    pub(super) fn to_second_copy(self, delivered: &Delivered, output: u64) -> SecondCopy {
        let verified = self.verified;
        SecondCopy {
            namespace: self.route.endpoint.namespace.clone(),
            output,
            event: self.event(delivered.delivery()),
            siblings: Vec::new(),
            apart: verified.on_changed_body == Changed::Other,
            rewritten: verified.on_changed_body == Changed::Same,
            request_id: verified.request_id.map(str::to_owned),
        }
    }
}

const fn changed_by(rewritten: bool, apart: bool) -> Changed {
    match (rewritten, apart) {
        (true, _) => Changed::Same,
        (false, true) => Changed::Other,
        (false, false) => Changed::Conflict,
    }
}

impl<'a> VerifiedRequest<'a> {
    pub(super) fn of_forwarded(
        event: ForwardedEvent,
        route: &Route,
        now: Millis,
    ) -> Result<Self, &'static str> {
        let head = rebuild_head(&event).ok_or("its header can't be read")?;
        let (ingestor, digest) = (route.ingestor.clone(), payload_digest(&event.body));
        let delivery = replay::handed_over_delivery(&ingestor, &event.event_id, &head.headers);
        let request = Event {
            accepted_at: now,
            traceparent: event.traceparent,
            ..new_event(
                ingestor,
                delivery.event_id,
                delivery.key,
                digest,
                event.body,
            )
        };
        Ok(Self {
            event: with_head(request, &head, route),
            compressed_body: None,
            on_changed_body: changed_by(event.rewritten, event.apart),
            client: None,
            request_id: None,
            wait_seconds: None,
            reply_deadline: None,
            format: ResponseFormat::Json,
        })
    }

    /// `event` is that of the copy, or one of its siblings.
    pub(super) fn of_second_copy(copy: &'a SecondCopy, event: &Event) -> Self {
        Self {
            event: event.clone(),
            compressed_body: None,
            on_changed_body: changed_by(copy.rewritten, copy.apart),
            client: None,
            request_id: copy.request_id.as_deref(),
            wait_seconds: None,
            reply_deadline: None,
            format: ResponseFormat::Json,
        }
    }

    pub(super) fn of_ring_event(ring: &'a RingEvent, route: &Route, clock: &dyn Clock) -> Self {
        let mut event = ring.event.clone();
        event.accepted_at = clock.now();
        if !ring.has_digest {
            let mut headers = event_type::editable(&ring.event.headers);
            event_type::record(&route.endpoint, &mut headers, &event.body);
            (event.headers, event.payload) =
                (PackedHeaders::new(&headers), payload_digest(&event.body));
        }
        Self {
            event,
            compressed_body: ring.compressed_body.clone(),
            on_changed_body: changed_by(ring.rewritten, ring.apart),
            client: ring.client,
            request_id: ring.request_id.as_deref(),
            wait_seconds: ring.wait_seconds,
            reply_deadline: ring.reply_within.map(|left| clock.instant() + left),
            format: ResponseFormat::Json,
        }
    }
}

/// Rebuilds the request head (method, query and headers) of an event. `None`: they aren't valid HTTP.
fn rebuild_head(event: &ForwardedEvent) -> Option<Parts> {
    let method = event.headers.value(decide::forward::METHOD_HEADER);
    let request = http::Request::builder()
        .method(method.unwrap_or("POST"))
        .uri(format!("/?{}", event.query));
    let headers = event.headers.pairs();
    let request = headers.fold(request, |request, (name, value)| {
        request.header(name, &*decide::forward::original_value(value))
    });
    Some(request.body(()).ok()?.into_parts().0)
}
