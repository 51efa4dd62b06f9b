//! Converts a verified request to the event that another gateway gets, and back.
//!
//! Two flags say what a reused id with another body is: a new event (`apart`), a duplicate (`rewritten`), or a conflict.

use std::{sync::Arc, time::Duration};

use http::request::Parts;

use super::{deliver::VerifiedRequest, store::Submission};
use crate::answer::ResponseFormat;
use base::{Headers as _, KeyHash, Millis, time::Clock};
use endpoint::{
    replay::{self, Changed, Delivery},
    routes::Route,
};
use journal::port::owned;
use region::{ForwardedEvent, ring::RingEvent};
use verify::sign::payload_digest;

impl Submission<'_> {
    pub(super) fn to_forwarded(self) -> ForwardedEvent {
        let (endpoint, verified) = (&self.route.endpoint, self.verified);
        ForwardedEvent {
            namespace: endpoint.namespace.clone(),
            name: endpoint.name.clone(),
            event_id: Arc::clone(&verified.delivery.event_id),
            apart: verified.on_changed_body == Changed::Other,
            rewritten: verified.on_changed_body == Changed::Same,
            traceparent: verified.traceparent.clone(),
            headers: owned(&self.head.headers),
            query: self.head.query.clone(),
            body: verified.body.clone(),
        }
    }

    pub(super) fn to_ring_event(
        self,
        key: KeyHash,
        output: u64,
        reply_within: Option<Duration>,
    ) -> RingEvent {
        let (endpoint, verified) = (&self.route.endpoint, self.verified);
        RingEvent {
            namespace: endpoint.namespace.clone(),
            ingestor: self.route.ingestor.clone(),
            output,
            event_id: Arc::clone(&verified.delivery.event_id),
            key,
            apart: verified.on_changed_body == Changed::Other,
            rewritten: verified.on_changed_body == Changed::Same,
            traceparent: verified.traceparent.clone(),
            headers: self.head.headers.pairs().collect(),
            query: self.head.query.clone(),
            body: verified.body.clone(),
            digest: Some(verified.digest),
            client: verified.client,
            request_id: verified.request_id.map(str::to_owned),
            wait_seconds: verified.wait_seconds,
            after: endpoint.after.as_ref().map(|(name, _)| name.clone()),
            reply_within,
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
    ) -> Result<(Parts, Self), &'static str> {
        let head = rebuild_head(&event).ok_or("its header can't be read")?;
        let verified = Self {
            delivery: replay::handed_over_delivery(&route.ingestor, &event.event_id, &head.headers),
            on_changed_body: changed_by(event.rewritten, event.apart),
            digest: payload_digest(&event.body),
            verified_at: now,
            client: None,
            request_id: None,
            wait_seconds: None,
            reply_deadline: None,
            traceparent: event.traceparent,
            format: ResponseFormat::Json,
            body: event.body,
        };
        Ok((head, verified))
    }

    pub(super) fn of_ring_event(event: &'a RingEvent, clock: &dyn Clock) -> Self {
        Self {
            delivery: Delivery {
                event_id: Arc::clone(&event.event_id),
                key: Some(event.key),
            },
            on_changed_body: changed_by(event.rewritten, event.apart),
            digest: event.digest.unwrap_or_else(|| payload_digest(&event.body)),
            verified_at: clock.now(),
            client: event.client,
            request_id: event.request_id.as_deref(),
            wait_seconds: event.wait_seconds,
            reply_deadline: event.reply_within.map(|left| clock.instant() + left),
            traceparent: event.traceparent.clone(),
            format: ResponseFormat::Json,
            body: event.body.clone(),
        }
    }
}

/// Rebuilds the request head (method, query and headers) of an event. `None`: they aren't valid HTTP.
fn rebuild_head(event: &ForwardedEvent) -> Option<Parts> {
    let method = event
        .headers
        .iter()
        .find(|(name, _)| **name == *decide::forward::METHOD_HEADER);
    let request = http::Request::builder()
        .method(method.map_or("POST", |(_, method)| &**method))
        .uri(format!("/?{}", event.query));
    let headers = event.headers.iter();
    let request = headers.fold(request, |request, (name, value)| {
        request.header(name.as_ref(), &*decide::forward::original_value(value))
    });
    Some(request.body(()).ok()?.into_parts().0)
}
