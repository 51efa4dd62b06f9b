//! Chooses what a journal stores of a request's head: its headers and its query, without credentials.

use std::borrow::Cow;

use decide::{
    body,
    forward::{METHOD_HEADER, stored_value},
};
use http::{HeaderMap, Method, header::CONTENT_TYPE, request::Parts};

use base::{Event, PackedHeaders};
use endpoint::{encoding, event_type, media, routes::Route};

/// Returns an event with the headers and the query of its request. Its type is among those headers.
pub(super) fn with_head(event: Event, head: &Parts, route: &Route) -> Event {
    let mut headers = stored_headers(&head.headers, route);
    if let Some(assumed) = media::assumed_type(&head.headers) {
        headers.retain(|(name, _)| *name != CONTENT_TYPE.as_str());
        headers.push((CONTENT_TYPE.as_str(), assumed.into()));
    }
    let of_packed_body = encoding::headers_of_packed_body(&head.headers);
    headers.retain(|(name, _)| !of_packed_body.contains(name) && *name != METHOD_HEADER);
    if head.method != Method::POST {
        headers.push((METHOD_HEADER, head.method.as_str().into()));
    }
    event_type::record(&route.endpoint, &mut headers, &event.body);
    Event {
        headers: PackedHeaders::new(&headers),
        query: stored_query(head.uri.query().unwrap_or_default(), route),
        ..event
    }
}

/// Returns the headers of a request that are stored in the journal: all except those with credentials.
fn stored_headers<'a>(headers: &'a HeaderMap, route: &Route) -> Vec<(&'a str, Cow<'a, str>)> {
    let mut stored = Vec::with_capacity(headers.len());
    for (name, value) in headers {
        let has_credential = route.endpoint.hidden.contains(name)
            || route.repeats_secret(value.as_bytes())
            || route.endpoint.has_key_parameter(value.as_bytes());
        if !has_credential {
            stored.push((name.as_str(), stored_value(value.as_bytes())));
        }
    }
    stored
}

/// Returns the URL's query as the journal stores it: without parameters that contain a secret of the endpoint, or
/// the hash of one by which a registered hook is known.
fn stored_query(query: &str, route: &Route) -> Box<str> {
    if query.is_empty() {
        return Box::default();
    }
    let is_kept = |parameter: &&str| {
        if route.endpoint.registered_at.is_some() && hooks::is_key_parameter(parameter) {
            return false;
        }
        let mut decoded = body::pairs(parameter).into_iter().flatten();
        !decoded.any(|(name, value)| {
            route.endpoint.is_key_parameter(&name)
                || route.repeats_secret(name.as_bytes())
                || route.repeats_secret(value.as_bytes())
        })
    };
    let stored: Vec<_> = query.split('&').filter(is_kept).collect();
    stored.join("&").into()
}
