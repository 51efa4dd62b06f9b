//! Computes the id of an event, and the key by which a repeated delivery of the event is recognized.
//!
//! An id that the scheme signs comes first, so that a header that anyone may set can't get around it. Ids carry their
//! origin, and keys are scoped by Ingestor and origin: nobody can burn a signed id with a header.

use std::{borrow::Cow, sync::Arc, time::Duration};

use http::{HeaderMap, HeaderName};
use uuid::Uuid;

use super::problem::{Kind, Problem};
use base::{IngestorUid, KeyHash, PayloadDigest, text::hex};
use decide::names;
use verify::{Accepted, twice, zen};

/// Maximum length of an idempotency key in a header, in bytes.
pub const MAX_KEY: usize = 255;

/// Prefix of an event's id if the sender gives it in an unsigned header, and signs another id for each delivery.
/// Only the signed id tells whether a delivery is repeated. Otherwise, somebody could send a captured request again
/// as a new event, with another value in the unsigned header.
const STABLE_ID_SOURCE: &str = "event";

/// Name of PayPal's scheme, and the header with the id that it signs.
pub(crate) const PAYPAL: &str = "paypal";
const PAYPAL_TRANSMISSION_ID: &str = "paypal-transmission-id";

/// How an endpoint recognizes repeated deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Header with a delivery's id, such as `Idempotency-Key`. Not read if the signature covers an id or a time.
    pub header: HeaderName,
    /// Time for which a delivery is remembered, so that a repeated one is recognized.
    pub window: Duration,
    /// True if requests with equal bodies are the same delivery if they have no id and no signed time.
    pub by_content: bool,
}

/// Id of a delivered event, and the key by which a repeated delivery is recognized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Id of the event, with its origin as a prefix, such as `header/…`. Ids made by the gateway have no prefix.
    pub event_id: Arc<str>,
    /// Key that recognizes a repeated delivery. `None`: the request has no id, so each repetition is a new event.
    pub key: Option<KeyHash>,
}

/// Derives a verified request's event id, `<source>/<id>`, and its idempotency key. The first of these gives the id: a
/// signed id, a signed time with the body, the idempotency header, the provider's id header, the body's digest
/// (`by_content`). Without any, the id is `generated_id` and there is no key. `accepted` is the verifier's result.
///
/// # Errors
/// The header that names the delivery came twice, or is not 1 to 255 visible ASCII characters.
pub fn delivery(
    ingestor: &IngestorUid,
    policy: &Policy,
    accepted: &Accepted<'_>,
    headers: &HeaderMap,
    payload: &PayloadDigest,
    generated_id: Uuid,
) -> Result<Delivery, Problem> {
    let read_header = |name: Option<&'static str>| match name {
        Some(name) => id_header(headers, &HeaderName::from_static(name)),
        None => Ok(None),
    };
    let (id_source, id) = if let Some(signed) = &accepted.signed_id {
        (accepted.scheme, Cow::from(&**signed))
    } else if let Some(time) = accepted.signed_time {
        // The id is made of the signed time and body, so a replayed request can't get a new id from an unsigned header.
        let [time, payload] = [time.as_bytes(), &payload.0];
        (
            accepted.scheme,
            hex(&names::digest(&[time, payload])).into(),
        )
    } else if policy.by_content && accepted.scheme == "publicKey" {
        // These senders sign a time that stays valid for hours, in which an unsigned header must not make a new event.
        ("content", hex(&payload.0).into())
    } else if let Some(key) = id_header(headers, &policy.header)? {
        ("header", key.into())
    } else if let Some(id) = read_header(accepted.unsigned_id)? {
        (accepted.scheme, id.into())
    } else if policy.by_content {
        ("content", hex(&payload.0).into())
    } else {
        let mut text = Uuid::encode_buffer();
        return Ok(Delivery {
            event_id: Arc::from(&*generated_id.hyphenated().encode_lower(&mut text)),
            key: None,
        });
    };
    let key = key_for_id(ingestor, id_source, &id);
    // Some senders sign a new id for each retry, and put a stable id into the header `event_name`, which then wins.
    let stable_id = read_header(accepted.event_name)?;
    let (id_source, id) = stable_id.map_or((id_source, &*id), |name| (STABLE_ID_SOURCE, name));
    Ok(Delivery {
        event_id: [id_source, "/", id].concat().into(),
        key: Some(key),
    })
}

/// Rebuilds the idempotency key of an event that another region has verified and forwarded. The event's id is the same
/// in every region, but the key depends on the UID of this region's Ingestor.
#[must_use]
pub fn handed_over_delivery(
    ingestor: &IngestorUid,
    event_id: &Arc<str>,
    headers: &HeaderMap,
) -> Delivery {
    // An id is `<source>/<id>`, such as `github/72d3`. A generated id has no `/` and gets no key.
    let key = event_id.split_once('/').map(|(source, id)| {
        let (source, id) = signed_id_behind(source, headers).unwrap_or((source, id));
        key_for_id(ingestor, source, id)
    });
    Delivery {
        event_id: Arc::clone(event_id),
        key,
    }
}

/// Returns the scheme and the signed id of a delivery whose event has an id from `source` that no signature protects.
fn signed_id_behind<'a>(source: &str, headers: &'a HeaderMap) -> Option<(&'a str, &'a str)> {
    let (scheme, header) = match source {
        STABLE_ID_SOURCE => (zen::NAME, zen::NONCE),
        names::PAYPAL_EVENT_ID_SOURCE => (PAYPAL, PAYPAL_TRANSMISSION_ID),
        _ => return None,
    };
    Some((scheme, headers.get(header)?.to_str().ok()?))
}

/// How to treat a delivery whose id has come before with another body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changed {
    /// A mistake of the sender, which must use an id for one body only. The delivery is refused.
    Conflict,
    /// The delivery is a repeated one: this provider may write an event's body anew when it sends it again.
    Same,
    /// The delivery is a new event, whose id and key [`with_body`] computes. For example, a GitHub App and a
    /// repository's hook send different bodies with the same unsigned id.
    Other,
}

/// Decides what a reused event id with a different body means: a duplicate (`Same`) if the provider rewrites bodies on
/// retries, a new event (`Other`) if the id is the provider's and unsigned, or else a conflict. `accepted` is the
/// verifier's result. An event id begins with its source, as in `github/72d3` or `header/abc`.
#[must_use]
pub fn changed(policy: &Policy, accepted: &Accepted<'_>, delivery: &Delivery) -> Changed {
    let has_source = |source: &str| {
        let id = delivery.event_id.strip_prefix(source);
        id.is_some_and(|id| id.starts_with('/'))
    };
    let is_provider_id = has_source(accepted.scheme);
    // `unsigned_id` names the provider's id header. GitLab's is also the default idempotency header (`header/` ids).
    let is_provider_header = accepted
        .unsigned_id
        .is_some_and(|name| policy.header == name);
    if accepted.is_rewritten && (is_provider_id || (is_provider_header && has_source("header"))) {
        return Changed::Same;
    }
    if !is_provider_id || accepted.signed_id.is_some() {
        return Changed::Conflict;
    }
    Changed::Other
}

/// Derives a new event id and idempotency key from the sender's id (`<source>/<id>`) plus the body's digest. This tells
/// events apart whose sender gives the same id to different bodies.
#[must_use]
pub fn with_body(ingestor: &IngestorUid, event_id: &str, payload: &PayloadDigest) -> Delivery {
    let source = event_id.split_once('/').map_or("", |(source, _)| source);
    let event_id = names::with_payload_suffix(event_id, &payload.0);
    let fields = [
        ingestor.0.as_bytes(),
        source.as_bytes(),
        event_id.as_bytes(),
        &payload.0,
    ];
    Delivery {
        key: Some(digest_key(&fields)),
        event_id: event_id.into(),
    }
}

/// Returns the idempotency key for an event's id, `<source>/<id>`.
pub(crate) fn key_of_event(ingestor: &IngestorUid, event_id: &str) -> Option<KeyHash> {
    let (source, id) = event_id.split_once('/')?;
    Some(key_for_id(ingestor, source, id))
}

/// Returns the idempotency key of `id`. `id_source` says where the id came from: a scheme, `header` or `content`.
fn key_for_id(ingestor: &IngestorUid, id_source: &str, id: &str) -> KeyHash {
    digest_key(&[ingestor.0.as_bytes(), id_source.as_bytes(), id.as_bytes()])
}

/// Returns the first half of the digest of `fields`.
fn digest_key(fields: &[&[u8]]) -> KeyHash {
    let digest = names::digest(fields);
    KeyHash(digest.first_chunk().copied().unwrap_or_default())
}

pub(crate) fn is_valid_id(id: &[u8]) -> bool {
    (1..=MAX_KEY).contains(&id.len()) && id.iter().all(u8::is_ascii_graphic)
}

/// Returns the id in a header. Refuses a header that comes twice or has no valid id.
fn id_header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Problem> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    match value.to_str() {
        Ok(text) if is_valid_id(text.as_bytes()) && !twice(headers, name) => Ok(Some(text)),
        _ => Err(Kind::Malformed.because(format!(
            "{name} must come once, with 1 to {MAX_KEY} visible ASCII characters"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use proptest::prelude::*;

    use super::*;

    type Headers<'a> = &'a [(&'static str, &'a str)];

    fn policy(by_content: bool) -> Policy {
        Policy {
            header: HeaderName::from_static("idempotency-key"),
            window: Duration::from_secs(60),
            by_content,
        }
    }

    fn accepted(scheme: &'static str, signed_id: Option<&'static str>) -> Accepted<'static> {
        let unsigned_id = (scheme == "github").then_some("x-github-delivery");
        Accepted {
            scheme,
            signed_id: signed_id.map(Into::into),
            signed_time: None,
            unsigned_id,
            event_name: (scheme == "zen").then_some("x-idempotency-key"),
            is_rewritten: false,
        }
    }

    fn uid() -> IngestorUid {
        IngestorUid("uid-1".into())
    }

    fn header_map(headers: Headers<'_>) -> HeaderMap {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_str(value).unwrap());
        }
        map
    }

    fn identify_by(
        by_content: bool,
        accepted: &Accepted<'_>,
        headers: &HeaderMap,
    ) -> Result<Delivery, Problem> {
        let (policy, payload) = (policy(by_content), PayloadDigest([7; 32]));
        delivery(&uid(), &policy, accepted, headers, &payload, Uuid::nil())
    }

    /// Returns the identity of a valid request at an endpoint that recognizes equal bodies.
    fn identify(accepted: &Accepted<'_>, headers: Headers<'_>) -> Delivery {
        identify_by(true, accepted, &header_map(headers)).unwrap()
    }

    #[test]
    fn header_neither_replaces_nor_burns_signed_id() {
        let headers = [("idempotency-key", "msg_1")];
        let signed = identify(&accepted("standardWebhooks", Some("msg_1")), &headers);
        assert_eq!(&*signed.event_id, "standardWebhooks/msg_1");
        let unsigned = identify(&accepted("apiKey", None), &headers);
        assert_ne!(signed.key, unsigned.key);
        assert_ne!(signed.event_id, unsigned.event_id);
    }

    #[test]
    fn signed_time_and_body_identify_delivery() {
        let at = |time, headers: Headers<'_>| {
            let accepted = Accepted {
                signed_time: Some(time),
                ..accepted("slack", None)
            };
            identify(&accepted, headers)
        };
        let first = at("1900000000", &[]);
        assert!(first.event_id.starts_with("slack/"));
        assert_eq!(at("1900000000", &[("idempotency-key", "mine")]), first);
        assert_ne!(at("1900000001", &[]).key, first.key);
    }

    #[test]
    fn id_sources_have_an_order() {
        let github = accepted("github", None);
        let both = [("idempotency-key", "mine"), ("x-github-delivery", "d1")];
        assert_eq!(&*identify(&github, &both).event_id, "header/mine");
        assert_eq!(&*identify(&github, &both[1..]).event_id, "github/d1");
        let content = identify(&github, &[]);
        assert_eq!(&*content.event_id, format!("content/{}", "07".repeat(32)));
        let generated = identify_by(false, &github, &HeaderMap::new()).unwrap();
        assert_eq!(&*generated.event_id, "00000000-0000-0000-0000-000000000000");
        assert_eq!(generated.key, None);
    }

    #[test]
    fn event_name_may_differ_from_signed_id() {
        let zen = |nonce| accepted("zen", Some(nonce));
        let named = |nonce, name| identify(&zen(nonce), &[("x-idempotency-key", name)]);
        let first = named("nonce-1", "order-7");
        assert_eq!(&*first.event_id, "event/order-7");
        let again = named("nonce-2", "order-7");
        assert_eq!(again.event_id, first.event_id);
        assert_ne!(again.key, first.key);
        // An attacker who captured a request can change the name, which isn't signed, and not the nonce.
        assert_eq!(named("nonce-1", "order-8").key, first.key);
        let bare = identify(&zen("nonce-1"), &[]);
        assert_eq!((&*bare.event_id, bare.key), ("zen/nonce-1", first.key));
        let nonce = header_map(&[("x-zen-nonce", "nonce-1")]);
        assert_eq!(handed_over_delivery(&uid(), &first.event_id, &nonce), first);
        let twice = header_map(&[("x-idempotency-key", "a"); 2]);
        assert!(identify_by(true, &zen("nonce-1"), &twice).is_err());
    }

    #[test]
    fn other_body_under_unsigned_id_is_new_event() {
        let on_change = |accepted: &Accepted<'_>, headers: Headers<'_>| {
            changed(&policy(true), accepted, &identify(accepted, headers))
        };
        let (github, id) = (accepted("github", None), [("x-github-delivery", "d1")]);
        assert_eq!(on_change(&github, &id), Changed::Other);
        let first = identify(&github, &id);
        let with = |byte| with_body(&uid(), &first.event_id, &PayloadDigest([byte; 32]));
        assert_eq!(&*with(1).event_id, "github/d1~01010101");
        assert_ne!(with(1).key, with(2).key);
        assert_ne!(with(1).key, first.key);
        // A sender that names deliveries, or signs their ids, means one delivery by one id.
        let key = [("idempotency-key", "d1")];
        assert_eq!(on_change(&github, &key), Changed::Conflict);
        assert_eq!(on_change(&github, &[]), Changed::Conflict);
        let mut signed = accepted("stripe", Some("evt_1"));
        assert_eq!(on_change(&signed, &[]), Changed::Conflict);
        // Stripe signs the id, GitLab sends it in the header of others.
        signed.is_rewritten = true;
        assert_eq!(on_change(&signed, &[]), Changed::Same);
        let gitlab = Accepted {
            unsigned_id: Some("idempotency-key"),
            is_rewritten: true,
            ..accepted("gitlabToken", None)
        };
        assert_eq!(on_change(&gitlab, &key), Changed::Same);
    }

    #[test]
    fn other_region_derives_same_identity() {
        let (github, none) = (accepted("github", None), HeaderMap::new());
        let signed = identify(&accepted("standardWebhooks", Some("a/b")), &[]);
        let named = identify(&github, &[("x-github-delivery", "d/1")]);
        let generated = identify_by(false, &github, &none).unwrap();
        for delivery in [&named, &generated, &signed] {
            assert_eq!(
                handed_over_delivery(&uid(), &delivery.event_id, &none),
                *delivery
            );
        }
        let elsewhere = handed_over_delivery(&IngestorUid("uid-2".into()), &named.event_id, &none);
        assert_ne!(elsewhere.key, named.key, "an Ingestor has its own keys");
    }

    #[test]
    fn malformed_key_is_refused() {
        let github = accepted("github", None);
        let long = "x".repeat(256);
        for headers in [
            &[("idempotency-key", "")][..],
            &[("idempotency-key", "a b")],
            &[("idempotency-key", &long)],
            &[("idempotency-key", "a"), ("idempotency-key", "a")],
            &[("x-github-delivery", "a"), ("x-github-delivery", "b")],
        ] {
            let refused = identify_by(false, &github, &header_map(headers));
            assert_eq!(refused.unwrap_err().kind, Kind::Malformed);
        }
        let longest = identify(&github, &[("idempotency-key", &long[1..])]);
        assert!(longest.event_id.starts_with("header/"));
    }

    proptest! {
        #[test]
        fn arbitrary_header_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            if let Ok(value) = HeaderValue::from_bytes(&bytes) {
                let mut headers = HeaderMap::new();
                headers.insert("idempotency-key", value);
                let made = identify_by(false, &accepted("none", None), &headers);
                prop_assert_eq!(made.is_ok(), !bytes.is_empty() && bytes.len() <= 255 && bytes.iter().all(u8::is_ascii_graphic));
            }
        }
    }
}
