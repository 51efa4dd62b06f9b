//! Defines the gateway's Prometheus metrics. The values of labels are enums, so that their number is bounded, and
//! the counter of each value is looked up only once.

use std::collections::BTreeMap;

use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, Registry};

use api::ingestor::ReplyResult;
use endpoint::problem::Kind;
use ops::metrics::{Registrar, STEP_BUCKETS};
use verify::Rejected;

base::with_names! {
    /// Why a gateway that has a store gives an event to its local journal.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub(super) enum LocalReason: label {
        /// The gateway's own stored journal stalls, or isn't open.
        StoreStalled = "store_stalled",
        /// The store stalls for the event's owner in the ring.
        OwnerStalled = "owner_stalled",
        /// The stored journal is available, but its cache or the record of a spec can't be written.
        WriteFailed = "write_failed",
        /// The gateway has released its stored journal for good.
        Stopping = "stopping",
        /// `--store-mode` is `drain`.
        Drain = "drain",
        /// It is the second copy of another gateway's event.
        SecondCopy = "second_copy",
    }
}

base::with_names! {
    /// How the wait of a sender has ended whose event only the local journal had.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub(super) enum LocalAnswer: label {
        /// Nothing of the event is left in the local journal.
        Finished = "finished",
        /// Another gateway has a second copy.
        Copied = "copied",
        /// The sender got 503.
        Refused = "refused",
        /// The event must not be repeated, so it was acknowledged on one volume.
        Exempt = "exempt",
    }
}

base::with_names! {
    /// What has become of a request to an endpoint with `split`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub(super) enum SplitResult: label {
        /// Each of its entries is an event.
        Split = "split",
        /// It stays one event, since it has no entries at `split.at`.
        NoList = "no_list",
        /// It stays one event, since it is no strict JSON in UTF-8.
        NoJson = "no_json",
    }
}

/// The gateway's Prometheus metrics. `requests = rejected + replayed + accepted + handshake + handed_over`: a handshake
/// was a provider's test of the endpoint, and one handed over was stored by another region.
#[derive(Clone, Debug)]
pub(super) struct Metrics {
    pub(super) accepted: IntCounter,
    pub(super) duplicates: IntCounter,
    pub(super) handshakes_answered: IntCounter,
    pub(super) forwarded_to_region: IntCounter,
    /// Number of events that only one region stores although `spec.placement` asks for two.
    pub(super) single_copies: IntCounter,
    rejected: BTreeMap<Kind, IntCounter>,
    unverified: BTreeMap<Rejected, IntCounter>,
    local_events: BTreeMap<LocalReason, IntCounter>,
    local_answers: BTreeMap<LocalAnswer, IntCounter>,
    split_results: BTreeMap<SplitResult, IntCounter>,
    pub(super) verify_seconds: Histogram,
    pub(super) append_seconds: Histogram,
    pub(super) body_bytes: IntCounter,
    pub(super) hung_up: IntCounter,
    pub(super) replies: ReplyCounters,
    pub(super) connections: IntGauge,
    pub(super) slow_lane_connections: IntGauge,
    pub(super) connections_total: IntCounter,
    pub(super) connections_refused: IntCounter,
    pub(super) connections_timed_out: IntCounter,
    pub(super) tls_handshakes_failed: IntCounter,
    pub(super) routes: IntGauge,
    /// Expiry of the TLS certificate that senders see, as a Unix time in seconds. 0 without TLS.
    pub(super) certificate_expires: IntGauge,
    pub(super) tls_reloads: IntCounter,
    pub(super) tls_reload_failures: IntCounter,
}

#[derive(Clone, Debug)]
pub(super) struct ReplyCounters(IntCounterVec);

impl ReplyCounters {
    fn register(registry: &Registry) -> prometheus::Result<Self> {
        let help =
            "Senders that waited for a service's reply, by result: passed, missed or withheld";
        let counters = Registrar(registry).counters("replies_total", help, "result")?;
        for result in ReplyResult::ALL {
            counters.with_label_values(&[result.as_str()]).reset();
        }
        Ok(Self(counters))
    }

    pub(super) fn count(&self, result: ReplyResult) {
        self.0.with_label_values(&[result.as_str()]).inc();
    }
}

/// Looks up the counter of each value of a label.
fn by_value<T: Copy + Ord>(
    counters: &IntCounterVec,
    values: impl IntoIterator<Item = T>,
    label: fn(T) -> &'static str,
) -> BTreeMap<T, IntCounter> {
    let with_counter = |it| (it, counters.with_label_values(&[label(it)]));
    values.into_iter().map(with_counter).collect()
}

impl Metrics {
    /// Registers the gateway's metrics. A request is `replayed` if it is a duplicate, and `handed_over` if another
    /// region stored it. Connections "apart" are those on the low-priority thread. `STEP_BUCKETS` are latency buckets.
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let add = Registrar(registry);
        let requests = add.counters("gateway_requests_total", "Requests by outcome", "outcome")?;
        let rejected = add.counters(
            "gateway_rejected_total",
            "Rejected requests by reason",
            "reason",
        )?;
        let unverified = add.counters(
            "gateway_unverified_total",
            "Requests that no entry of auth accepted, by the first entry's reason",
            "reason",
        )?;
        let help =
            "Events that a gateway with a store has given to its local journal, by the reason";
        let local_events = add.counters("gateway_local_events_total", help, "reason")?;
        let help = "Answers for events that only the local journal had although there is a store, by result: finished, copied, refused or exempt";
        let local_answers = add.counters("gateway_local_answers_total", help, "result")?;
        let help = "Requests to endpoints with split, by result: split, or kept whole as no_list or no_json";
        let split_results = add.counters("gateway_batches_total", help, "result")?;
        let tls = add.counters(
            "gateway_tls_reloads_total",
            "Certificate files read again, by outcome",
            "outcome",
        )?;
        Ok(Self {
            accepted: requests.with_label_values(&["accepted"]),
            duplicates: requests.with_label_values(&["replayed"]),
            handshakes_answered: requests.with_label_values(&["handshake"]),
            forwarded_to_region: requests.with_label_values(&["handed_over"]),
            single_copies: add.counter(
                "gateway_single_copies_total",
                "Events accepted with one copy, where spec.placement asks for two",
            )?,
            rejected: by_value(&rejected, Kind::ALL, Kind::label),
            unverified: by_value(&unverified, Rejected::ALL, Rejected::label),
            local_events: by_value(&local_events, LocalReason::ALL, LocalReason::label),
            local_answers: by_value(&local_answers, LocalAnswer::ALL, LocalAnswer::label),
            split_results: by_value(&split_results, SplitResult::ALL, SplitResult::label),
            verify_seconds: add.seconds(
                "gateway_verify_seconds",
                "Verification of a request",
                STEP_BUCKETS,
            )?,
            append_seconds: add.seconds("gateway_append_seconds", "Waiting for the journal", STEP_BUCKETS)?,
            body_bytes: add.counter("gateway_body_bytes_total", "Bytes of bodies read")?,
            hung_up: add.counter(
                "gateway_hung_up_total",
                "Requests whose sender was gone before their append was done; it was finished nevertheless",
            )?,
            replies: ReplyCounters::register(registry)?,
            connections: add.gauge("gateway_connections", "Open connections")?,
            slow_lane_connections: add.gauge(
                "gateway_connections_apart",
                "Open connections that are served after the others, since their requests are refused or over a limit",
            )?,
            connections_total: add.counter("gateway_connections_total", "Connections taken")?,
            connections_refused: add.counter(
                "gateway_connections_refused_total",
                "Connections closed at once: too many of one address",
            )?,
            connections_timed_out: add.counter(
                "gateway_connections_timed_out_total",
                "Connections closed for a slow header or for idling",
            )?,
            tls_handshakes_failed: add.counter(
                "gateway_tls_handshakes_failed_total",
                "TLS handshakes that failed or took too long",
            )?,
            routes: add.gauge("gateway_routes", "Routes served")?,
            certificate_expires: add.gauge(
                "gateway_certificate_expires_timestamp_seconds",
                "When the certificate for senders ends, as a Unix time; 0 without TLS",
            )?,
            tls_reloads: tls.with_label_values(&["loaded"]),
            tls_reload_failures: tls.with_label_values(&["refused"]),
        })
    }

    pub(super) fn count_rejected(&self, kind: Kind) {
        if let Some(counter) = self.rejected.get(&kind) {
            counter.inc();
        }
    }

    pub(super) fn count_local_event(&self, why: LocalReason) {
        if let Some(counter) = self.local_events.get(&why) {
            counter.inc();
        }
    }

    pub(super) fn count_local_answers(&self, result: LocalAnswer, events: usize) {
        if let Some(counter) = self.local_answers.get(&result) {
            counter.inc_by(u64::try_from(events).unwrap_or(u64::MAX));
        }
    }

    pub(super) fn count_split(&self, result: SplitResult) {
        if let Some(counter) = self.split_results.get(&result) {
            counter.inc();
        }
    }

    pub(super) fn count_unverified(&self, why: Rejected) {
        if let Some(counter) = self.unverified.get(&why) {
            counter.inc();
        }
    }
}
