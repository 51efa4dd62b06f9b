//! Builds the gateway's HTTP responses. The headers that all responses have are created only once.

use std::sync::Arc;

use bytes::Bytes;
use decide::media;
use http::{
    HeaderMap, HeaderName, HeaderValue, Response, StatusCode,
    header::{
        ACCEPT_ENCODING, ALLOW, CONNECTION, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY,
        CONTENT_TYPE, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE,
    },
};
use http_body_util::Full;

use endpoint::{
    encoding,
    handshake::HandshakeReply,
    problem::{self, Kind, Problem},
};
use outbound::forward::Reply;

pub(super) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const REPLAYED: HeaderName = HeaderName::from_static("idempotency-replayed");
const PREFERENCE_APPLIED: HeaderName = HeaderName::from_static("preference-applied");
const RATE_LIMIT: HeaderName = HeaderName::from_static("ratelimit");
const RATE_LIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// `TwiML` document that tells Twilio to do nothing: <https://www.twilio.com/docs/voice/twiml>.
const TWIML: &[u8] = br#"<?xml version="1.0" encoding="UTF-8"?><Response/>"#;

/// Keeps a browser from showing a reply as a page. It would show XHTML in `text/xml` even with `sandbox` alone.
const REPLY_HEADERS: [(HeaderName, &str); 2] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; frame-ancestors 'none'; sandbox",
    ),
    (CONTENT_DISPOSITION, "attachment"),
];

/// Content of the response to an accepted request.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) id: Arc<str>,
    pub(super) location: Option<String>,
    pub(super) is_replay: bool,
    /// Seconds of `Prefer: wait` that the gateway applied to its wait for processing. `None`: it didn't wait.
    pub(super) wait_seconds: Option<u64>,
    pub(super) format: ResponseFormat,
    /// Replaces `status` and `format`.
    pub(super) reply: Option<Reply>,
}

/// Kind of body that the sender of an event expects in the gateway's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResponseFormat {
    /// A JSON document. Many senders ignore it, because the response's status tells them enough.
    Json,
    /// No body: Slack would show it to the user who gave a command or pressed a button.
    Empty,
    /// No body, and the endpoint's own status: `response.emptyBody`.
    StatusOnly,
    /// Twilio reads the body as markup that says how a message or a call continues.
    TwiMl,
}

impl ResponseFormat {
    /// Returns which kind of body the sender of a verified request expects in the response.
    pub(super) fn for_sender(scheme: &str, content_type: &str) -> Self {
        let form = "application/x-www-form-urlencoded";
        let is_form =
            || media::essence(content_type).is_some_and(|name| name.eq_ignore_ascii_case(form));
        // Slack and Twilio send commands, messages and calls as forms. Their JSON requests get the usual response.
        match scheme {
            "slack" if is_form() => Self::Empty,
            "twilio" if is_form() => Self::TwiMl,
            _ => Self::Json,
        }
    }
}

/// Headers that differ between responses, but don't depend on their content.
#[derive(Debug)]
pub(super) struct ResponseMeta {
    request_id: HeaderValue,
    closes_connection: bool,
}

impl ResponseMeta {
    /// Makes an HTTP/1 response say `Connection: close` if it `is_last`. HTTP/2 has no header for that.
    pub(super) fn new(request_id: HeaderValue, is_last: bool, version: http::Version) -> Self {
        Self {
            request_id,
            closes_connection: is_last && version < http::Version::HTTP_2,
        }
    }
}

/// HTTP headers that all responses of the gateway have in common.
#[derive(Debug)]
pub(super) struct Responder {
    /// Headers of every response. Those that differ between responses are empty here, and are set in each copy.
    headers: HeaderMap,
}

/// Content of a response, with its media type if it has one.
type Content = (Option<&'static str>, Bytes);

impl Responder {
    /// Creates the headers of every response. With TLS, HSTS tells browsers to use only https for two years.
    pub(super) fn new(over_tls: bool) -> Self {
        let mut headers = HeaderMap::with_capacity(12);
        let content_policy = "default-src 'none'; frame-ancestors 'none'";
        let fixed = [
            ("cache-control", "no-store"),
            ("content-security-policy", content_policy),
            ("referrer-policy", "no-referrer"),
            ("x-content-type-options", "nosniff"),
        ];
        for (name, value) in fixed {
            headers.insert(name, HeaderValue::from_static(value));
        }
        if over_tls {
            let value = HeaderValue::from_static("max-age=63072000");
            headers.insert("strict-transport-security", value);
        }
        for name in [REQUEST_ID, CONTENT_TYPE, LOCATION] {
            headers.insert(name, HeaderValue::from_static(""));
        }
        Self { headers }
    }

    /// Creates the response to an accepted request.
    pub(super) fn accepted(&self, answer: &Answer, meta: ResponseMeta) -> Response<Full<Bytes>> {
        let (status, content_type, body) = match answer.format {
            _ if let Some(reply) = &answer.reply => (reply.status, None, reply.body.clone()),
            _ if answer.status == StatusCode::NO_CONTENT => (answer.status, None, Bytes::new()),
            ResponseFormat::Json => {
                let document = accepted_document(&answer.id);
                (answer.status, Some("application/json"), document)
            }
            ResponseFormat::Empty => (StatusCode::OK, None, Bytes::new()),
            ResponseFormat::StatusOnly => (answer.status, None, Bytes::new()),
            ResponseFormat::TwiMl => (StatusCode::OK, Some("text/xml"), TWIML.into()),
        };
        let location = answer.location.as_deref();
        let mut response = self.response(status, (content_type, body), location, meta);
        let headers = response.headers_mut();
        if let Some(reply) = &answer.reply {
            if let Some(content_type) = &reply.content_type {
                insert_text(headers, CONTENT_TYPE, content_type);
            }
            for (name, value) in REPLY_HEADERS {
                headers.insert(name, HeaderValue::from_static(value));
            }
        }
        if answer.is_replay {
            headers.insert(REPLAYED, HeaderValue::from_static("true"));
        }
        if let Some(seconds) = answer.wait_seconds {
            insert_text(headers, PREFERENCE_APPLIED, &format!("wait={seconds}"));
        }
        response
    }

    /// Creates the response to a provider's validation request, which is not an event.
    pub(super) fn handshake(
        &self,
        reply: HandshakeReply,
        meta: ResponseMeta,
    ) -> Response<Full<Bytes>> {
        let content = (Some(reply.content_type), reply.body.into());
        let mut response = self.response(reply.status, content, None, meta);
        for (name, value) in reply.headers {
            insert_text(response.headers_mut(), name, &value);
        }
        response
    }

    /// Creates the response to a load balancer's health check.
    pub(super) fn healthy(&self, meta: ResponseMeta) -> Response<Full<Bytes>> {
        let body = Bytes::from_static(b"ok\n");
        let content = (Some("text/plain; charset=utf-8"), body);
        self.response(StatusCode::OK, content, None, meta)
    }

    /// Creates the RFC 9457 problem details response to a refused request.
    pub(super) fn problem(
        &self,
        problem: &Problem,
        allowed_methods: Option<&HeaderValue>,
        meta: ResponseMeta,
    ) -> Response<Full<Bytes>> {
        let status = problem.status;
        let body = problem.to_json(meta.request_id.to_str().unwrap_or_default());
        let content = (Some(problem::MEDIA_TYPE), body.into());
        let location = None;
        let mut response = self.response(status, content, location, meta);
        let headers = response.headers_mut();
        if let Some(seconds) = problem.retry_seconds() {
            headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        if status == StatusCode::UNAUTHORIZED {
            // RFC 9110 asks for a challenge; webhook signatures have no registered scheme.
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Webhook"));
        }
        if problem.kind == Kind::UnsupportedEncoding {
            insert_text(headers, ACCEPT_ENCODING, encoding::ACCEPTED);
        }
        if status == StatusCode::METHOD_NOT_ALLOWED
            && let Some(allowed_methods) = allowed_methods
        {
            headers.insert(ALLOW, allowed_methods.clone());
        }
        if let Some(limit) = problem.limit {
            // draft-ietf-httpapi-ratelimit-headers-10
            let policy_name = limit.of;
            let policy = format!("\"{policy_name}\";q={};w={}", limit.burst, limit.window);
            let reset_seconds = problem.retry_seconds().unwrap_or(1);
            let state = format!("\"{policy_name}\";r=0;t={reset_seconds}");
            insert_text(headers, RATE_LIMIT_POLICY, &policy);
            insert_text(headers, RATE_LIMIT, &state);
        }
        response
    }

    /// Builds a response from the common headers, and sets or removes their `Content-Type` and `Location`.
    fn response(
        &self,
        status: StatusCode,
        (content_type, body): Content,
        location: Option<&str>,
        meta: ResponseMeta,
    ) -> Response<Full<Bytes>> {
        let mut response = Response::new(Full::new(body));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.clone_from(&self.headers);
        headers.insert(REQUEST_ID, meta.request_id);
        let content_type = content_type.map(HeaderValue::from_static);
        let location = location.and_then(|location| HeaderValue::from_str(location).ok());
        for (name, value) in [(CONTENT_TYPE, content_type), (LOCATION, location)] {
            match value {
                Some(value) => headers.insert(name, value),
                None => headers.remove(name),
            };
        }
        if meta.closes_connection {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

/// Sets a header, unless the text isn't a valid value.
fn insert_text(headers: &mut HeaderMap, name: HeaderName, text: &str) {
    if let Ok(value) = HeaderValue::from_str(text) {
        headers.insert(name, value);
    }
}

/// Returns the body of the response to an accepted event: `{"id":"…","status":"accepted"}`. The event's id is
/// visible ASCII, so only two characters are escaped.
fn accepted_document(id: &str) -> Bytes {
    let (start, end) = (r#"{"id":""#, r#"","status":"accepted"}"#);
    // Without spare room, the text becomes `Bytes` without another allocation.
    let mut text = String::with_capacity(start.len() + id.len() + end.len());
    text.push_str(start);
    for character in id.chars() {
        if matches!(character, '"' | '\\') {
            text.push('\\');
        }
        text.push(character);
    }
    text.push_str(end);
    text.into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn event_id_round_trips_through_json(id in "[!-~]{1,60}") {
            let read: serde_json::Value = serde_json::from_slice(&accepted_document(&id)).unwrap();
            prop_assert_eq!(read["id"].as_str(), Some(id.as_str()));
            prop_assert_eq!(read["status"].as_str(), Some("accepted"));
        }
    }
}
