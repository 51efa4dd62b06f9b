//! Converts a verified request to the event that another gateway gets, and back.
//!
//! Two flags say what a reused id with another body is: a new event (`apart`), a duplicate (`rewritten`), or a conflict.

use http::request::Parts;
use sha2::{Digest as _, Sha256};

use super::{deliver::VerifiedRequest, store::Submission};
use crate::answer::ResponseFormat;
use base::{Millis, PayloadDigest};
use endpoint::{
    replay::{self, Changed},
    routes::Route,
};
use journal::port::owned;
use region::ForwardedEvent;

impl Submission<'_> {
    pub(super) fn to_forwarded(self) -> ForwardedEvent {
        let (head, route, verified) = (self.head, self.route, self.verified);
        let event = verified.event(&verified.delivery, head, route, self.spec);
        ForwardedEvent {
            namespace: route.endpoint.namespace.clone(),
            name: route.endpoint.name.clone(),
            event_id: event.event_id,
            apart: verified.on_changed_body == Changed::Other,
            rewritten: verified.on_changed_body == Changed::Same,
            traceparent: event.traceparent,
            headers: owned(&VerifiedRequest::headers(head, route)),
            query: event.query,
            body: event.body,
        }
    }
}

impl VerifiedRequest<'_> {
    pub(super) fn of_forwarded(
        event: ForwardedEvent,
        route: &Route,
        now: Millis,
    ) -> Result<(Parts, Self), &'static str> {
        let head = rebuild_head(&event).ok_or("its header can't be read")?;
        let verified = Self {
            delivery: replay::handed_over_delivery(&route.ingestor, &event.event_id, &head.headers),
            on_changed_body: match (event.rewritten, event.apart) {
                (true, _) => Changed::Same,
                (false, true) => Changed::Other,
                (false, false) => Changed::Conflict,
            },
            digest: PayloadDigest(Sha256::digest(&event.body).into()),
            verified_at: now,
            client: None,
            request_id: None,
            reply_deadlines: None,
            traceparent: event.traceparent,
            format: ResponseFormat::Json,
            body: event.body,
        };
        Ok((head, verified))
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
