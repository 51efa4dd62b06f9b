//! What a queue's task needs of a Destination, whichever kind of receiver it has.

use std::{sync::Arc, time::Duration};

use super::{
    broker::{self, BrokerReceiver},
    budget::{message_cost, request_cost},
    health::problem,
    http::HttpReceiver,
    limiter::Limiter,
    send_result::SendResult,
};
use api::destination::DestinationReason;
use base::{Event, Millis, Origin, quote::Quote, time::Clock};
use decide::forward::received_at;
use delivery::{
    attempts::AttemptLine,
    pace::Outcome,
    reply::{Reply, Withheld},
};
use ops::delivery_span::DeliverySpan;

#[derive(Clone)]
pub(super) enum Receiver {
    Http(Arc<HttpReceiver>),
    Broker(Arc<BrokerReceiver>),
    /// The fan-out takes the events, so the queue makes no attempts.
    Subscribers,
}

/// What an attempt for an Ingestor with `reply` tells the service, and gets from it.
pub(super) struct ReplyExchange {
    /// Time for which the sender still waits.
    pub(super) time_left: Duration,
    /// Set after an HTTP service's 2xx.
    pub(super) response: Option<Result<Reply, Withheld>>,
}

/// How an attempt's request must be sent, and how it has ended.
pub(super) struct Transport {
    pub(super) needs_new_connection: bool,
    /// `None`: no request was made.
    pub(super) outcome: Option<Outcome>,
    pub(super) status: Option<http::StatusCode>,
    /// What the receiver has written about a failure. The attempt's [`SendResult`] has only our own words.
    pub(super) quote: Option<Quote>,
}

/// Where an attempt is recorded for people: in the history, a trace and the status.
pub(super) struct AttemptNotes<'a> {
    pub(super) line: Option<&'a mut AttemptLine>,
    pub(super) span: Option<&'a DeliverySpan>,
    /// Gets what shaping couldn't keep exact.
    pub(super) warning: &'a mut Option<String>,
}

impl Receiver {
    /// Returns whether an event is older than `expireAfter`. A replay or a resend is somebody's decision, and stays.
    pub(super) fn has_expired(&self, copy: &Event, clock: &dyn Clock) -> bool {
        let Self::Http(http) = self else {
            return false;
        };
        let limit = http
            .expire_after()
            .filter(|_| copy.origin == Origin::Request);
        limit.is_some_and(|limit| clock.now().since(received_at(copy)) > limit)
    }

    /// Returns whether no request may be repeated once it was sent.
    pub(super) fn sends_once(&self) -> bool {
        matches!(self, Self::Http(http) if http.sends_once())
    }

    /// Returns the maximum number of events under way, and the time for which an overtaken event is retried.
    pub(super) fn limits(&self) -> (usize, Duration) {
        match self {
            Self::Http(http) => http.limits(),
            // A broker's refusal of one event doesn't pass with time.
            Self::Broker(_) => (broker::MAX_UNDER_WAY, Duration::ZERO),
            Self::Subscribers => (0, Duration::MAX),
        }
    }

    /// Returns the bytes of the gateway's budget that an event of this size takes while it is under way.
    pub(super) fn cost(&self, event_bytes: u32) -> u32 {
        match self {
            Self::Http(http) => request_cost(event_bytes.saturating_add(http.max_growth_bytes())),
            Self::Broker(broker) => {
                message_cost(event_bytes.saturating_add(broker.max_growth_bytes()))
            }
            Self::Subscribers => request_cost(event_bytes),
        }
    }

    pub(super) fn limiter(&self) -> Option<&Arc<Limiter>> {
        match self {
            Self::Http(http) => http.limiter.as_ref(),
            Self::Broker(_) | Self::Subscribers => None,
        }
    }

    pub(super) fn host(&self) -> String {
        match self {
            Self::Http(http) => http.host(),
            Self::Broker(broker) => broker.host(),
            Self::Subscribers => fan_out::RECEIVER_NAME.to_owned(),
        }
    }

    /// A broker's client stays open: other queues may use it, and it costs more to make.
    pub(super) fn close_idle_connections(&self) {
        if let Self::Http(http) = self {
            http.close_idle_connections();
        }
    }

    /// Sends an event, and records a service's answer in the attempt's `notes` and `reply`.
    pub(super) async fn send(
        &self,
        copy: Event,
        now: Millis,
        notes: AttemptNotes<'_>,
        reply: Option<&mut ReplyExchange>,
        transport: &mut Transport,
    ) -> SendResult {
        // Both futures are boxed, or each attempt would have room for the larger one.
        match self {
            Self::Http(http) => Box::pin(http.send(copy, now, notes, reply, transport)).await,
            Self::Broker(broker) => {
                Box::pin(broker.send(copy, now, notes.warning, &mut transport.quote)).await
            }
            // Only an attempt that began before the Destination was changed comes here.
            Self::Subscribers => SendResult::Held(problem(
                DestinationReason::Pending,
                "the Destination has just been changed",
            )),
        }
    }
}
