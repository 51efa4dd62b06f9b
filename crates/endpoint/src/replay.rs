//! Computes the id of an event, and the key by which a repeated delivery of the event is recognized.
//!
//! An id that the scheme signs comes first, so that a header that anyone may set can't get around
//! it. Ids carry their origin, and keys are scoped by Ingestor and origin: nobody can burn a signed
//! id with a header.

use std::{fmt::Write as _, sync::Arc, time::Duration};

use http::{HeaderMap, HeaderName};
use uuid::Uuid;

use super::problem::{Kind, Problem};
use base::{IngestorUid, KeyHash, PayloadDigest};
use decide::names;
use verify::{Accepted, twice, zen};

/// Maximum length of an idempotency key in a header, in bytes.
pub const MAX_KEY: usize = 255;

/// Prefix of an event's id if the sender gives it in an unsigned header, and signs another id for each delivery.
/// Only the signed id tells whether a delivery is repeated. Otherwise, somebody could send a captured request again
/// as a new event, with another value in the unsigned header.
const EVENT_ORIGIN: &str = "event";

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

/// Returns the event's id for a verified request, and the key by which a repeated delivery is recognized. A request
/// that names no id gets the id `generated_id`.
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
    let (origin, id) = if let Some(signed) = &accepted.signed_id {
        (accepted.scheme, signed.clone().into_owned())
    } else if let Some(time) = accepted.signed_time {
        // Both are signed, so that no header gets around it.
        let [time, payload] = [time.as_bytes(), &payload.0];
        (accepted.scheme, hex(&names::digest(&[time, payload])))
    } else if let Some(key) = id_header(headers, &policy.header)? {
        ("header", key.to_owned())
    } else if let Some(id) = unsigned_id(headers, accepted)? {
        (accepted.scheme, id.to_owned())
    } else if policy.by_content {
        ("content", hex(&payload.0))
    } else {
        let mut text = Uuid::encode_buffer();
        return Ok(Delivery {
            event_id: Arc::from(&*generated_id.hyphenated().encode_lower(&mut text)),
            key: None,
        });
    };
    let key = key_for_id(ingestor, origin, &id);
    let name = accepted.event_name.map(HeaderName::from_static);
    let name = name.map(|name| id_header(headers, &name)).transpose()?;
    let (origin, id) = name
        .flatten()
        .map_or((origin, &*id), |name| (EVENT_ORIGIN, name));
    let mut event_id = String::with_capacity(origin.len() + 1 + id.len());
    event_id.push_str(origin);
    event_id.push('/');
    event_id.push_str(id);
    Ok(Delivery {
        event_id: event_id.into(),
        key: Some(key),
    })
}

/// Returns the event's id and the key by which a repeated delivery is recognized, for an event that a gateway of
/// another region has verified. The event's id is the same in every region, but the key belongs to this region's
/// Ingestor.
#[must_use]
pub fn recognised(ingestor: &IngestorUid, event_id: &Arc<str>, headers: &HeaderMap) -> Delivery {
    let signed_nonce = headers
        .get(zen::NONCE)
        .and_then(|value| value.to_str().ok());
    let parts = event_id
        .split_once('/')
        .map(|parts| match (parts, signed_nonce) {
            ((EVENT_ORIGIN, _), Some(nonce)) => (zen::NAME, nonce),
            (parts, _) => parts,
        });
    Delivery {
        event_id: Arc::clone(event_id),
        key: parts.map(|(origin, id)| key_for_id(ingestor, origin, id)),
    }
}

/// How to treat a delivery whose id has come before with another body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changed {
    /// A mistake of the sender, which must use an id for one body only. The delivery is refused.
    Conflict,
    /// The delivery is a repeated one: this provider may write an event's body anew when it sends it again.
    Same,
    /// The delivery is another event than the last one with this id. For example, a GitHub App and a repository's
    /// hook send different bodies with the same unsigned id. [`with_body`] then computes an id and a key from that
    /// id and the body.
    Other,
}

/// Returns how to treat this delivery if its id came before with another body.
#[must_use]
pub fn changed(policy: &Policy, accepted: &Accepted<'_>, delivery: &Delivery) -> Changed {
    let has_origin = |origin: &str| {
        let id = delivery.event_id.strip_prefix(origin);
        id.is_some_and(|id| id.starts_with('/'))
    };
    let is_provider_id = has_origin(accepted.scheme);
    // GitLab names deliveries in the header that is looked at by default.
    let is_provider_header = accepted
        .unsigned_id
        .is_some_and(|name| policy.header == name);
    if accepted.is_rewritten && (is_provider_id || (is_provider_header && has_origin("header"))) {
        return Changed::Same;
    }
    if !is_provider_id || accepted.signed_id.is_some() {
        return Changed::Conflict;
    }
    Changed::Other
}

/// Computes the id of an event, and the key that recognizes its repeated deliveries, from the id that the sender
/// gave it and the body. This is for senders that give several events with different bodies the same id.
#[must_use]
pub fn with_body(ingestor: &IngestorUid, event_id: &str, payload: &PayloadDigest) -> Delivery {
    let origin = event_id.split_once('/').map_or("", |(origin, _)| origin);
    let event_id = names::apart(event_id, &payload.0);
    let fields = [
        ingestor.0.as_bytes(),
        origin.as_bytes(),
        event_id.as_bytes(),
        &payload.0,
    ];
    let key = Some(digest_key(&fields));
    Delivery {
        event_id: event_id.into(),
        key,
    }
}

/// Returns the key by which a repeated delivery is recognized, for an id from this origin, such as a header.
fn key_for_id(ingestor: &IngestorUid, origin: &str, id: &str) -> KeyHash {
    digest_key(&[ingestor.0.as_bytes(), origin.as_bytes(), id.as_bytes()])
}

/// Returns half of the digest of `fields`, such as a delivery's id. A repeated delivery is recognized by this key.
fn digest_key(fields: &[&[u8]]) -> KeyHash {
    let digest = names::digest(fields);
    KeyHash(digest.first_chunk().copied().unwrap_or_default())
}

fn unsigned_id<'a>(
    headers: &'a HeaderMap,
    accepted: &Accepted<'_>,
) -> Result<Option<&'a str>, Problem> {
    match accepted.unsigned_id {
        None => Ok(None),
        Some(name) => id_header(headers, &HeaderName::from_static(name)),
    }
}

fn id_header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Problem> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let bytes = value.as_bytes();
    let is_well_formed =
        (1..=MAX_KEY).contains(&bytes.len()) && bytes.iter().all(u8::is_ascii_graphic);
    match value.to_str() {
        Ok(text) if is_well_formed && !twice(headers, name) => Ok(Some(text)),
        _ => Err(Kind::Malformed.because(format!(
            "{name} must come once, with 1 to {MAX_KEY} visible ASCII characters"
        ))),
    }
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        // Writing into a String can't fail.
        write!(text, "{byte:02x}").unwrap_or_default();
    }
    text
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use proptest::prelude::*;

    use super::*;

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

    fn delivery_for(
        accepted: &Accepted<'_>,
        by_content: bool,
        headers: &[(&'static str, &str)],
    ) -> Result<Delivery, Problem> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_str(value).unwrap());
        }
        let uid = IngestorUid("uid-1".into());
        delivery(
            &uid,
            &policy(by_content),
            accepted,
            &map,
            &PayloadDigest([7; 32]),
            Uuid::nil(),
        )
    }

    #[test]
    fn signed_id_beats_headers() {
        let headers = [("idempotency-key", "mine"), ("webhook-id", "msg_1")];
        let delivery =
            delivery_for(&accepted("standardWebhooks", Some("msg_1")), true, &headers).unwrap();
        assert_eq!(&*delivery.event_id, "standardWebhooks/msg_1");
    }

    #[test]
    fn signed_time_and_body_identify_delivery() {
        let at = |time, headers: &[(&'static str, &str)]| {
            let accepted = Accepted {
                signed_time: Some(time),
                ..accepted("slack", None)
            };
            delivery_for(&accepted, false, headers).unwrap()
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
        assert_eq!(
            &*delivery_for(&github, true, &both).unwrap().event_id,
            "header/mine"
        );
        assert_eq!(
            &*delivery_for(&github, true, &both[1..]).unwrap().event_id,
            "github/d1"
        );
        let content = delivery_for(&github, true, &[]).unwrap();
        assert_eq!(&*content.event_id, format!("content/{}", "07".repeat(32)));
        let made = delivery_for(&github, false, &[]).unwrap();
        assert_eq!(&*made.event_id, "00000000-0000-0000-0000-000000000000");
        assert_eq!(made.key, None);
    }

    #[test]
    fn header_cannot_burn_signed_id() {
        let signed =
            delivery_for(&accepted("standardWebhooks", Some("msg_1")), false, &[]).unwrap();
        let header = delivery_for(
            &accepted("apiKey", None),
            false,
            &[("idempotency-key", "msg_1")],
        )
        .unwrap();
        assert_ne!(signed.key, header.key);
        assert_ne!(signed.event_id, header.event_id);
    }

    #[test]
    fn event_name_may_differ_from_signed_id() {
        let named = |nonce, name| {
            let headers = [("x-idempotency-key", name), ("x-zen-nonce", nonce)];
            delivery_for(&accepted("zen", Some(nonce)), true, &headers).unwrap()
        };
        let first = named("nonce-1", "order-7");
        assert_eq!(&*first.event_id, "event/order-7");
        let again = named("nonce-2", "order-7");
        assert_eq!(again.event_id, first.event_id);
        assert_ne!(again.key, first.key);
        // An attacker who captured a request can change the name, which isn't signed, and not the nonce.
        assert_eq!(named("nonce-1", "order-8").key, first.key);
        let bare = delivery_for(&accepted("zen", Some("nonce-1")), true, &[]).unwrap();
        assert_eq!((&*bare.event_id, bare.key), ("zen/nonce-1", first.key));
        let uid = IngestorUid("uid-1".into());
        let headers = HeaderMap::from_iter([(
            HeaderName::from_static("x-zen-nonce"),
            HeaderValue::from_static("nonce-1"),
        )]);
        assert_eq!(recognised(&uid, &first.event_id, &headers), first);
        let twice = [("x-idempotency-key", "a"), ("x-idempotency-key", "a")];
        assert!(delivery_for(&accepted("zen", Some("nonce-1")), true, &twice).is_err());
    }

    #[test]
    fn other_body_under_unsigned_id_is_new_event() {
        let uid = IngestorUid("uid-1".into());
        let apart = |accepted: &Accepted<'_>, headers: &[(&'static str, &str)], payload| {
            let first = delivery_for(accepted, true, headers).unwrap();
            let payload = PayloadDigest([payload; 32]);
            let other = with_body(&uid, &first.event_id, &payload);
            (
                first.clone(),
                changed(&policy(true), accepted, &first),
                other,
            )
        };
        let github = accepted("github", None);
        let (first, kind, one) = apart(&github, &[("x-github-delivery", "d1")], 1);
        let (_, _, two) = apart(&github, &[("x-github-delivery", "d1")], 2);
        assert_eq!(kind, Changed::Other);
        assert_eq!(&*one.event_id, "github/d1~01010101");
        assert_ne!(one.key, two.key);
        assert_ne!(one.key, first.key);
        // A sender that names deliveries, or signs their ids, means one delivery by one id.
        let key = [("idempotency-key", "d1")];
        assert_eq!(apart(&github, &key, 1).1, Changed::Conflict);
        assert_eq!(apart(&github, &[], 1).1, Changed::Conflict);
        let signed = accepted("standardWebhooks", Some("msg_1"));
        assert_eq!(apart(&signed, &[], 1).1, Changed::Conflict);
        // Stripe signs the id, GitLab sends it in the header of others.
        let rewritten = |accepted| Accepted {
            is_rewritten: true,
            ..accepted
        };
        let stripe = rewritten(accepted("stripe", Some("evt_1")));
        assert_eq!(apart(&stripe, &[], 1).1, Changed::Same);
        let gitlab = rewritten(Accepted {
            unsigned_id: Some("idempotency-key"),
            ..accepted("gitlabToken", None)
        });
        assert_eq!(apart(&gitlab, &key, 1).1, Changed::Same);
    }

    #[test]
    fn other_region_derives_same_identity() {
        let uid = IngestorUid("uid-1".into());
        let github = accepted("github", None);
        let signed = accepted("standardWebhooks", Some("a/b"));
        let named = delivery_for(&github, false, &[("x-github-delivery", "d/1")]).unwrap();
        let made = delivery_for(&github, false, &[]).unwrap();
        let none = HeaderMap::new();
        for delivery in [&named, &made, &delivery_for(&signed, false, &[]).unwrap()] {
            assert_eq!(recognised(&uid, &delivery.event_id, &none), *delivery);
        }
        let elsewhere = recognised(&IngestorUid("uid-2".into()), &named.event_id, &none);
        assert_ne!(elsewhere.key, named.key, "an Ingestor has its own keys");
    }

    #[test]
    fn malformed_key_is_refused() {
        let github = accepted("github", None);
        let long = "x".repeat(256);
        for headers in [
            vec![("idempotency-key", "")],
            vec![("idempotency-key", "a b")],
            vec![("idempotency-key", long.as_str())],
            vec![("idempotency-key", "a"), ("idempotency-key", "a")],
            vec![("x-github-delivery", "a"), ("x-github-delivery", "b")],
        ] {
            assert_eq!(
                delivery_for(&github, false, &headers).unwrap_err().kind,
                Kind::Malformed
            );
        }
        let longest = "x".repeat(255);
        assert!(delivery_for(&github, false, &[("idempotency-key", &longest)]).is_ok());
    }

    proptest! {
        #[test]
        fn arbitrary_header_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            if let Ok(value) = HeaderValue::from_bytes(&bytes) {
                let mut headers = HeaderMap::new();
                headers.insert("idempotency-key", value);
                let uid = IngestorUid("uid-1".into());
                let made = delivery(&uid, &policy(false), &accepted("none", None), &headers, &PayloadDigest([0; 32]), Uuid::nil());
                prop_assert_eq!(made.is_ok(), !bytes.is_empty() && bytes.len() <= 255 && bytes.iter().all(u8::is_ascii_graphic));
            }
        }
    }
}
