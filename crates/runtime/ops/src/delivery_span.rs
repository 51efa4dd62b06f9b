//! The span `deliver`, which covers one attempt to forward an event.
//!
//! A receiver's path and answer may hold secrets, and so may the message of a failure. The span has none of them.

use http::{StatusCode, Uri};
use opentelemetry::trace::{Status, TraceContextExt as _};
use tracing::{Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

use crate::telemetry::{
    TRACES,
    context::{format_traceparent, set_parent},
};
use base::Event;

const TRACEPARENT_HEADER: &str = "traceparent";

/// The span of a sampled attempt. It ends when it is dropped.
#[derive(Debug)]
pub struct DeliverySpan(Span);

impl DeliverySpan {
    /// Starts a child of the span in the copy's header `traceparent`, and puts the child into that header.
    /// `None`: there is no collector or the trace isn't sampled, and the header is unchanged.
    #[must_use]
    pub fn start(copy: &mut Event) -> Option<Self> {
        let span = info_span!(target: TRACES, parent: None, "deliver", otel.kind = "client");
        if span.is_disabled() {
            return None;
        }
        set_parent(&span, copy.headers.value(TRACEPARENT_HEADER));
        let context = span.context().span().span_context().clone();
        if !context.is_sampled() {
            return None;
        }
        let own = format_traceparent(&context);
        let mut headers: Vec<_> = copy.headers.pairs().collect();
        match headers
            .iter_mut()
            .find(|(name, _)| *name == TRACEPARENT_HEADER)
        {
            Some((_, value)) => *value = &own,
            None => headers.push((TRACEPARENT_HEADER, &own)),
        }
        copy.headers = headers.into_iter().collect();
        Some(Self(span))
    }

    /// Records the Destination as `namespace/name`, and which of its event's attempts this is, from 1.
    pub fn record_attempt(&self, destination: String, webhook_id: String, number: u32) {
        self.0.set_attribute("zen.destination", destination);
        self.0.set_attribute("zen.webhook.id", webhook_id);
        self.0.set_attribute("zen.attempt", i64::from(number));
    }

    /// Records the host of the receiver's address, and its port if it names one.
    pub fn record_server(&self, address: &str) {
        let address = address.parse::<Uri>().unwrap_or_default();
        if let Some(host) = address.host() {
            self.0.set_attribute("server.address", host.to_owned());
        }
        if let Some(port) = address.port_u16() {
            self.0.set_attribute("server.port", i64::from(port));
        }
    }

    pub fn record_status(&self, status: StatusCode) {
        let code = i64::from(status.as_u16());
        self.0.set_attribute("http.response.status_code", code);
    }

    /// Marks the attempt as failed, with a reason of the Destination's status such as `Unreachable`.
    pub fn record_failure(&self, reason: &str) {
        self.0.set_attribute("error.type", reason.to_owned());
        self.0.set_status(Status::error(reason.to_owned()));
    }
}
