//! Chooses the headers of a forwarded event: the sender's harmless ones, and our own.

use api::{annotations::HOPS_HEADER, decision::QueueSpec};
use base::{Event, HeaderPacker, Millis, PackedHeaders};
use jiff::Timestamp;
use uuid::Uuid;

use super::unsplit::{UNSPLIT_HEADER, is_unsplit};
use crate::{names, normalize::timestamp, text::clipped};

/// Header with the id by which receivers drop repeats.
pub const WEBHOOK_ID_HEADER: &str = "webhook-id";

/// Header with the result of the entry's `key`.
pub const KEY_HEADER: &str = "zen-key";

/// Header with `namespace/name` of the Ingestor.
pub(super) const INGESTOR_HEADER: &str = "zen-ingestor";

/// Header with the query of the sender's request.
pub const QUERY_HEADER: &str = "zen-query";

/// Header with the method of the sender's request. An event is stored with it only if that isn't POST.
pub const METHOD_HEADER: &str = "zen-method";

/// Header with the name of the run of `zen-fabric history resend` that has made the copy.
pub(super) const RESEND_HEADER: &str = "zen-resend";

const EVENT_ID_HEADER: &str = "zen-event-id";

pub(super) const RECEIVED_AT_HEADER: &str = "zen-received-at";

/// Names of the headers that we add to every copy.
pub const HEADERS_OF_EVERY_COPY: [&str; 6] = [
    WEBHOOK_ID_HEADER,
    INGESTOR_HEADER,
    EVENT_ID_HEADER,
    RECEIVED_AT_HEADER,
    HOPS_HEADER,
    METHOD_HEADER,
];

/// Number of Destinations through which an event may pass. More can only be a loop.
const MAX_HOPS: u32 = 3;

/// Maximum length of `zen-event-id`, as of the annotation `zen.io/event-id`.
const MAX_EVENT_ID_CHARS: usize = 512;

/// Room for our own headers in a copy, in bytes. It is enough unless there is a long id, key or query.
const OWN_HEADERS_BYTES: usize = 384;

/// Headers that aren't forwarded: those about one connection, those that we set, and those that services trust
/// although no signature covers them.
const REMOVED: [&str; 36] = [
    "connection",
    "http2-settings",
    "keep-alive",
    "proxy-authenticate",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "host",
    "content-length",
    // A forwarded body is never compressed, whatever its sender has declared.
    "content-encoding",
    "accept-encoding",
    "expect",
    "prefer",
    "traceparent",
    WEBHOOK_ID_HEADER,
    "forwarded",
    "x-real-ip",
    "x-http-method-override",
    "x-http-method",
    "x-method-override",
    "x-rewrite-url",
    "x-host",
    "proxy",
    "true-client-ip",
    "cf-connecting-ip",
    "cf-connecting-ipv6",
    "fastly-client-ip",
    "fly-client-ip",
    "client-ip",
    "x-cluster-client-ip",
    "x-azure-clientip",
    "x-azure-socketip",
    "x-arr-clientcert",
    "x-middleware-subrequest",
];

/// Beginnings of the headers by which proxies, meshes, brokers and we ourselves tell a service who is calling.
const REMOVED_PREFIXES: [&str; 26] = [
    "x-forwarded-",
    "x-original-",
    "x-auth-request-",
    "x-remote-",
    "x-envoy-",
    "l5d-",
    "x-amzn-oidc-",
    "cf-access-",
    "x-goog-iap-",
    "remote-",
    "x-webauth-",
    "x-ms-client-",
    "ssl-client-",
    "client-cert",
    "x-client-ip",
    "x-client-cert",
    "x-ssl-",
    "x-amzn-mtls-",
    "x-goog-authenticated-",
    "x-authentik-",
    "x-pomerium-",
    "x-consumer-",
    "x-ms-token-",
    "tailscale-",
    "nats-",
    "zen-",
];

/// Removed headers that a Destination may set: they describe the request, or are credentials that the service checks.
/// Those that make a mesh connect to another host aren't here, because they would bypass `zen.io/deliver-to`.
const SETTABLE: &[&str] = &[
    "accept-encoding",
    "prefer",
    "x-http-method-override",
    "x-http-method",
    "x-method-override",
    "x-rewrite-url",
    "x-host",
    "x-forwarded-host",
    "x-forwarded-method",
    "x-forwarded-path",
    "x-forwarded-port",
    "x-forwarded-prefix",
    "x-forwarded-proto",
    "x-forwarded-protocol",
    "x-forwarded-scheme",
    "x-forwarded-server",
    "x-forwarded-ssl",
    "x-forwarded-uri",
    "x-original-host",
    "x-original-method",
    "x-original-proto",
    "x-original-uri",
    "x-original-url",
    "x-envoy-max-retries",
    "x-envoy-retriable-status-codes",
    "x-envoy-retry-on",
    "x-envoy-upstream-rq-per-try-timeout-ms",
    "x-envoy-upstream-rq-timeout-ms",
    "l5d-response-timeout",
    "l5d-retry-http",
    "l5d-retry-limit",
    "l5d-retry-timeout",
    "l5d-timeout",
    "cf-access-client-id",
    "cf-access-client-secret",
    "cf-access-token",
    "x-consumer-key",
    "x-pomerium-authorization",
    "x-ms-client-request-id",
    "x-ms-client-tracking-id",
];

/// Returns the value of an event's first header with this name in lower case.
#[must_use]
pub fn header<'a>(event: &'a Event, name: &str) -> Option<&'a str> {
    event.headers.value(name)
}

/// Returns when the sender's request was accepted. A copy that has come from another cluster has a later `accepted_at`.
#[must_use]
pub fn received_at(copy: &Event) -> Millis {
    let stated = header(copy, RECEIVED_AT_HEADER).and_then(|it| it.parse::<Timestamp>().ok());
    stated.map_or(copy.accepted_at, |it| Millis(it.as_millisecond()))
}

pub(super) fn hops(event: &Event) -> u32 {
    let hops = header(event, HOPS_HEADER).and_then(|hops| hops.parse().ok());
    hops.unwrap_or_default()
}

/// Returns whether a copy has passed so many Destinations that it must not be sent.
#[must_use]
pub fn has_looped(copy: &Event) -> bool {
    // A copy's header counts the Destination that it waits for, too.
    hops(copy) > MAX_HOPS
}

/// Returns whether `zen-fabric history resend` has given a copy another id.
#[must_use]
pub fn is_resent(copy: &Event) -> bool {
    header(copy, RESEND_HEADER).is_some()
}

/// Returns whether a header of a copy has a value of ours, and not one that the sender has written.
#[must_use]
pub fn is_own(name: &str) -> bool {
    let is_about_the_event = name.starts_with("zen-") && name != QUERY_HEADER;
    is_about_the_event || [WEBHOOK_ID_HEADER, "traceparent"].contains(&name)
}

/// Returns whether a sender's header with this name in lower case isn't forwarded.
#[must_use]
pub fn is_removed(name: &str) -> bool {
    // CGI and its heirs read `x_real_ip` as `x-real-ip`.
    if name.contains('_') {
        return is_removed(&name.replace('_', "-"));
    }
    REMOVED.contains(&name)
        || REMOVED_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

/// Returns whether no Destination may set the header with this name in lower case: it belongs to the connection, is
/// ours, or claims a caller's identity.
#[must_use]
pub fn is_reserved(name: &str) -> bool {
    is_removed(name) && !SETTABLE.contains(&name.replace('_', "-").as_str())
}

/// Returns the headers with which `event` is sent to the Destination of `queue`.
pub(super) fn of_copy(event: &Event, queue: &QueueSpec, key: Option<&str>) -> PackedHeaders {
    // `Connection` may name further headers as belonging to the sender's connection (RFC 9110, 7.6.1).
    let of_connection = header(event, "connection").unwrap_or_default().split(',');
    let is_kept = |name: &str| {
        let mut listed = of_connection.clone();
        !is_removed(name) && !listed.any(|other| other.trim().eq_ignore_ascii_case(name))
    };
    let mut headers = HeaderPacker::with_capacity(event.headers.packed_len() + OWN_HEADERS_BYTES);
    for (name, value) in event.headers.pairs().filter(|(name, _)| is_kept(name)) {
        headers.push(name, value);
    }
    let (namespace, name) = (&queue.ingestor.namespace, &queue.ingestor.name);
    let id = webhook_uuid(event, namespace, name, &queue.forward.destination);
    headers.push_formatted(WEBHOOK_ID_HEADER, id);
    headers.push_formatted(INGESTOR_HEADER, format_args!("{namespace}/{name}"));
    headers.push(
        EVENT_ID_HEADER,
        &clipped(&event.event_id, MAX_EVENT_ID_CHARS),
    );
    headers.push_formatted(RECEIVED_AT_HEADER, timestamp(event.accepted_at));
    headers.push_formatted(HOPS_HEADER, hops(event).saturating_add(1));
    // Earlier releases have stored this header as senders wrote it.
    let method = header(event, METHOD_HEADER).filter(|method| ["PUT", "PATCH"].contains(method));
    headers.push(METHOD_HEADER, method.unwrap_or("POST"));
    // Most signatures don't cover the query, so it isn't appended to the receiver's URL.
    if !event.query.is_empty() {
        headers.push(QUERY_HEADER, &event.query);
    }
    if let Some(key) = key {
        headers.push(KEY_HEADER, key);
    }
    if is_unsplit(event) {
        headers.push(UNSPLIT_HEADER, "true");
    }
    if let Some(traceparent) = &event.traceparent {
        headers.push("traceparent", traceparent);
    }
    headers.finish()
}

/// Returns an id that is equal in every attempt, replay, gateway and region. So it has names in it, and no UIDs.
#[must_use]
pub fn webhook_id(event: &Event, namespace: &str, ingestor: &str, destination: &str) -> String {
    webhook_uuid(event, namespace, ingestor, destination).to_string()
}

fn webhook_uuid(event: &Event, namespace: &str, ingestor: &str, destination: &str) -> Uuid {
    // Some providers change the body when they deliver an event again.
    let body_digest: &[u8] = if names::is_rewritten(event) {
        &[]
    } else {
        &event.payload.0
    };
    hash_to_uuid(&[
        namespace.as_bytes(),
        ingestor.as_bytes(),
        destination.as_bytes(),
        event.event_id.as_bytes(),
        body_digest,
    ])
}

/// Gives a copy the id that it has in the resend with the name `run`, so that no receiver drops it as a repeat.
pub fn mark_resent(copy: &mut Event, run: &str) {
    let mut headers = HeaderPacker::with_capacity(copy.headers.packed_len() + OWN_HEADERS_BYTES);
    for (name, value) in copy.headers.pairs() {
        if name == WEBHOOK_ID_HEADER {
            headers.push_formatted(name, hash_to_uuid(&[value.as_bytes(), run.as_bytes()]));
        } else {
            headers.push(name, value);
        }
    }
    headers.push(RESEND_HEADER, run);
    copy.headers = headers.finish();
}

fn hash_to_uuid(parts: &[&[u8]]) -> Uuid {
    let digest = names::digest(parts);
    let bytes = digest.first_chunk().copied().unwrap_or_default();
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}
