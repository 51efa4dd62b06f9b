//! Creates an event's spans, from request to Observation. The W3C trace context in the journal connects them.
//!
//! ```text
//!  sender ──▶ request ──▶ append        the record carries the request's context on
//!                 ├─────▶ deliver       one for each attempt to forward the event (`delivery_span`)
//!                 ├─────▶ decide
//!                 └─────▶ write         one a batch; linked to the others whose items are in it
//! ```

use http::{StatusCode, request::Parts};
use opentelemetry::{
    Context, SpanId, TraceFlags, TraceId,
    trace::{SpanContext, Status, TraceContextExt as _, TraceState},
};
use tracing::{Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

use super::TRACES;

/// Returns the sender's `traceparent` header unchanged.
#[must_use]
pub fn traceparent(head: &Parts) -> Option<&str> {
    head.headers.get("traceparent")?.to_str().ok()
}

/// Creates a request's span, as a child of the span that the sender's `traceparent` names.
///
/// If no trace collector is configured, the span is disabled and costs almost nothing.
#[must_use]
pub fn request_span(head: &Parts) -> Span {
    let span = info_span!(
        target: TRACES, parent: None, "request",
        otel.kind = "server", http.request.method = %head.method,
    );
    if !span.is_disabled() {
        set_parent(&span, traceparent(head));
    }
    span
}

/// Records the outcome of a request on its tracing span: the status and, if the request was refused, why.
pub fn record_response(span: &Span, status: StatusCode, refusal: Option<&'static str>) {
    if span.is_disabled() {
        return;
    }
    span.set_attribute("http.response.status_code", i64::from(status.as_u16()));
    if let Some(reason) = refusal {
        span.set_attribute("error.type", reason);
    }
    // A refused request is the sender's error, not the server's.
    if status.is_server_error() {
        span.set_status(Status::error(refusal.unwrap_or_default()));
    }
}

/// Records the Ingestor's UID and the event's id on the tracing span of a request.
pub fn record_event(span: &Span, ingestor: &str, event_id: &str) {
    if !span.is_disabled() {
        span.set_attribute("zen.ingestor.uid", ingestor.to_owned());
        span.set_attribute("zen.event.id", event_id.to_owned());
    }
}

/// Creates the span for storing an event in the journal, within the request's span.
#[must_use]
pub fn append_span() -> Span {
    info_span!(target: TRACES, "append")
}

/// Creates the tracing span for processing an event, as a child of the span of the request that brought it.
#[must_use]
pub fn decide_span(traceparent: Option<&str>) -> Span {
    let span = info_span!(target: TRACES, parent: None, "decide", otel.kind = "consumer");
    if !span.is_disabled() {
        set_parent(&span, traceparent);
    }
    span
}

/// Creates the tracing span for writing an Observation, as a child of the span of the request that brought its
/// event. If the Observation counts several events, the parent is the first event's request, and the span has links
/// to the requests of the others.
#[must_use]
pub fn write_span<'a>(name: &str, mut traceparents: impl Iterator<Item = Option<&'a str>>) -> Span {
    let span = info_span!(
        target: TRACES, parent: None, "write",
        otel.kind = "client", zen.observation = name,
    );
    if !span.is_disabled() {
        set_parent(&span, traceparents.next().flatten());
        for other in traceparents.flatten().filter_map(parse_traceparent) {
            span.add_link(other);
        }
    }
    span
}

/// Records on the tracing span of an Observation's write why the write failed.
pub fn record_failure(span: &Span, reason: &'static str, message: &str) {
    if !span.is_disabled() {
        span.set_attribute("error.type", reason);
        span.set_status(Status::error(message.to_owned()));
    }
}

/// Returns the `traceparent` to store with an event: that of `span` if it has one, else the sender's.
#[must_use]
pub fn traceparent_to_store(span: &Span, traceparent: Option<&str>) -> Option<String> {
    if !span.is_disabled() {
        let context = span.context();
        let span_context = context.span().span_context().clone();
        if span_context.is_valid() {
            return Some(format_traceparent(&span_context));
        }
    }
    traceparent
        .filter(|text| parse_traceparent(text).is_some())
        .map(str::to_owned)
}

/// Makes `span` a child of the span that a W3C `traceparent` names. Ignores a missing or malformed one.
pub(crate) fn set_parent(span: &Span, traceparent: Option<&str>) {
    if let Some(parent) = traceparent.and_then(parse_traceparent)
        && let Err(error) = span.set_parent(Context::new().with_remote_span_context(parent))
    {
        tracing::debug!(%error, "the span has no parent");
    }
}

/// Reads a `traceparent` of version 00; `None` for anything else, as the specification asks.
#[must_use]
pub fn parse_traceparent(text: &str) -> Option<SpanContext> {
    let mut parts = text.split('-');
    let (version, trace, span, flags) =
        (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    let is_hex = |part: &str, length| {
        part.len() == length && part.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
    };
    let is_well_formed = version == "00"
        && is_hex(trace, 32)
        && is_hex(span, 16)
        && is_hex(flags, 2)
        && parts.next().is_none();
    if !is_well_formed {
        return None;
    }
    let context = SpanContext::new(
        TraceId::from_hex(trace).ok()?,
        SpanId::from_hex(span).ok()?,
        TraceFlags::new(u8::from_str_radix(flags, 16).ok()?),
        true,
        TraceState::default(),
    );
    context.is_valid().then_some(context)
}

pub(crate) fn format_traceparent(context: &SpanContext) -> String {
    let (trace, span) = (context.trace_id(), context.span_id());
    format!("00-{trace}-{span}-{:02x}", context.trace_flags().to_u8())
}
