//! Derives an Observation's name from its event or fingerprint, so that two writers write the same object.
//!
//! ```text
//!  <ingestor, at most 42 characters>-<20 characters>        at most 63: a DNS label
//! ```
//!
//! The 20 characters are the first 100 bits of SHA-256 over fields, in lower-case Crockford base32.
//! Each field is its length (32 bits, big-endian) and its bytes; numbers are decimal digits. Fields
//! of an event's name: Ingestor UID, `event`, event id, index; of a window's: Ingestor UID,
//! `window`, fingerprint (32 bytes), window number; of the next change in a window: Ingestor UID, `after`, UID of
//! the Observation before it; of a finding's: Ingestor UID, `finding`, fingerprint.
//! `tests/data/names.json` has vectors, and this computes the first of them:
//!
//! ```python
//! import hashlib
//! fields = [b"11111111-2222-3333-4444-555555555555", b"event", b"delivery-1", b"0"]
//! data = b"".join(len(field).to_bytes(4, "big") + field for field in fields)
//! bits = int.from_bytes(hashlib.sha256(data).digest(), "big") >> 156
//! alphabet = "0123456789abcdefghjkmnpqrstvwxyz"
//! print("".join(alphabet[bits >> shift & 31] for shift in range(95, -1, -5)))
//! ```

use sha2::{Digest as _, Sha256};

use api::{ObservationSpec, decision::Identity};
use base::Event;

/// Hash characters in a name: 100 bits, so a billion names of one Ingestor collide with a chance of 2^-41.
const HASH_CHARS: usize = 20;

/// Maximum length of a name's prefix. With the dash and the hash, the name is a DNS label.
const MAX_PREFIX_CHARS: usize = 63 - 1 - HASH_CHARS;

/// Characters of the hash in an Observation's name: Crockford's base32 alphabet in lower case, without i, l, o, u.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// Returns the name of the Observation for the item `index` of an event. The index is 0 if the event isn't split.
#[must_use]
pub fn event(ingestor: &Identity, event_id: &str, index: u32) -> String {
    let index = index.to_string();
    let uid = ingestor.uid.as_bytes();
    let fields = [uid, b"event", event_id.as_bytes(), index.as_bytes()];
    build_name(ingestor, &fields)
}

/// Returns the name of the Observation for all events with this fingerprint in the time window `number`.
#[must_use]
pub fn window(ingestor: &Identity, fingerprint: &[u8; 32], number: i64) -> String {
    let number = number.to_string();
    let uid = ingestor.uid.as_bytes();
    build_name(ingestor, &[uid, b"window", fingerprint, number.as_bytes()])
}

/// Returns the name of the Observation for all events with this fingerprint, at any time (`dedup.untilAbsentFor`).
pub(crate) fn finding(ingestor: &Identity, fingerprint: &[u8; 32]) -> String {
    build_name(
        ingestor,
        &[ingestor.uid.as_bytes(), b"finding", fingerprint],
    )
}

/// Derives the name of the Observation that comes after the one with `previous_uid`. An alert gets such a successor
/// each time that it resolves or fires again within one deduplication window.
#[must_use]
pub fn after(ingestor: &Identity, previous_uid: &str) -> String {
    build_name(
        ingestor,
        &[ingestor.uid.as_bytes(), b"after", previous_uid.as_bytes()],
    )
}

/// Bytes of the payload's digest that tell events with the same id apart. A sender has one or two such events.
const PAYLOAD_SUFFIX_BYTES: usize = 4;

/// Returns a new id for an event whose sender has used its id before, for another payload.
#[must_use]
pub fn with_payload_suffix(event_id: &str, payload: &[u8; 32]) -> String {
    let digest = base::text::hex_of_first(PAYLOAD_SUFFIX_BYTES, payload);
    format!("{event_id}~{digest}")
}

/// Returns whether the event's id comes from a provider that doesn't sign its ids, such as GitHub. The prefix before
/// `/` names the provider. An id with `~` doesn't count: Zen Fabric has made it for a reused id.
#[must_use]
pub fn is_unsigned_provider_id(event_id: &str) -> bool {
    const PROVIDERS: [&str; 2] = ["github", "bitbucket"];
    let origin = event_id.split_once('/').map(|(origin, _)| origin);
    origin.is_some_and(|origin| PROVIDERS.contains(&origin)) && !event_id.contains('~')
}

/// Prefix of an event's id that `idempotency.field` has taken from the body.
pub const FIELD_ID_SOURCE: &str = "field";

/// Prefix of the id of a batch's entry. The entry's digest follows.
pub const ENTRY_ID_PREFIX: &str = "field/entry-";

/// Prefix of an event's id from `idempotency.header`, if `idempotency.bodyMayChange` is set.
pub const DELIVERY_ID_SOURCE: &str = "delivery";

/// Prefix of the id in the body of a PayPal event. Stored events with the prefix `paypal` have a transmission's id.
pub const PAYPAL_EVENT_ID_SOURCE: &str = "paypalEvent";

/// Header under which an event is stored with the type that `eventTypeFrom` has found. It isn't forwarded.
pub const EVENT_TYPE_HEADER: &str = "zen-event-type";

/// Maximum length of the sender's name for an event's type, so that it fits into a table's column.
pub const MAX_TYPE_CHARS: usize = 64;

/// Returns whether the event's provider may rewrite the body when it delivers the event again. Two bodies with one id
/// are then the same event. The id's prefix before `/` names where the id came from, such as the signature scheme.
#[must_use]
pub fn is_rewritten(event: &Event) -> bool {
    // An existing prefix must not be added: the `webhook-id` of stored events would change.
    const REWRITING_SOURCES: [&str; 6] = [
        "stripe",
        "slack",
        "gitlabToken",
        FIELD_ID_SOURCE,
        DELIVERY_ID_SOURCE,
        PAYPAL_EVENT_ID_SOURCE,
    ];
    let header = |name| event.headers.value(name);
    let is_gitlab = || header("x-gitlab-event").is_some();
    match event.event_id.split_once('/') {
        Some((source, _)) if REWRITING_SOURCES.contains(&source) => true,
        Some(("standardWebhooks", _)) => is_gitlab(),
        // GitLab sends its delivery id in `Idempotency-Key`, the header that an Ingestor reads by default.
        Some(("header", id)) => is_gitlab() && header("idempotency-key") == Some(id),
        Some(_) | None => false,
    }
}

/// Returns the part of an Observation's name before the hash.
#[must_use]
pub fn beginning(name: &str) -> &str {
    let end = name.len().saturating_sub(HASH_CHARS + 1);
    name.get(..end).unwrap_or_default()
}

/// Returns the value of the label `zen.io/event`, by which all Observations of an event can be listed.
#[must_use]
pub fn event_label(ingestor: &Identity, event_id: &str) -> String {
    hash(&[ingestor.uid.as_bytes(), b"event-label", event_id.as_bytes()])
}

/// Returns the value of the label `zen.io/alert`, which an alert's beginnings and ends share.
#[must_use]
pub fn alert_label(ingestor: &Identity, spec: &ObservationSpec) -> String {
    let alert = serde_json::json!([spec.resource, spec.alert_identity()]).to_string();
    hash(&[ingestor.uid.as_bytes(), b"alert-label", alert.as_bytes()])
}

/// Returns the `lifecycle.id` of an alarm that Zen Fabric raises about the Ingestor with this UID. Its silence and its
/// failing hook have the same resource, and differ in their type.
#[must_use]
pub fn alarm_id(ingestor_uid: &str, spec: &ObservationSpec) -> String {
    let alarm = serde_json::json!([spec.event_type, spec.alert_identity()]).to_string();
    hash(&[ingestor_uid.as_bytes(), b"alarm", alarm.as_bytes()])
}

fn build_name(ingestor: &Identity, fields: &[&[u8]]) -> String {
    let prefix = ingestor
        .name
        .get(..MAX_PREFIX_CHARS)
        .unwrap_or(&ingestor.name);
    let prefix = prefix.trim_end_matches(['-', '.']);
    [prefix, "-", &hash(fields)].concat()
}

/// Returns the first [`HASH_CHARS`] base32 digits of the fields' SHA-256.
fn hash(fields: &[&[u8]]) -> String {
    let digest = digest(fields);
    let mut text = String::with_capacity(HASH_CHARS);
    let (mut bits, mut bit_count) = (0_u32, 0_u32);
    for byte in digest {
        bits = bits << 8 | u32::from(byte);
        bit_count += 8;
        while bit_count >= 5 && text.len() < HASH_CHARS {
            bit_count -= 5;
            let digit = usize::try_from(bits >> bit_count & 31).unwrap_or_default();
            text.push(char::from(ALPHABET.get(digit).copied().unwrap_or_default()));
        }
        bits &= 0xff;
    }
    text
}

/// Returns one SHA-256 of all fields. Each is prefixed with its length, so that `ab`, `c` and `a`, `bc` differ.
#[must_use]
pub fn digest(fields: &[&[u8]]) -> [u8; 32] {
    let mut sha = Sha256::new();
    for field in fields {
        // No field comes near 4 GiB: bodies end at 25 MiB.
        let length = u32::try_from(field.len()).unwrap_or(u32::MAX);
        sha.update(length.to_be_bytes());
        sha.update(field);
    }
    sha.finalize().into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::{IngestorUid, Millis, Origin, PayloadDigest, SpecDigest};
    use bytes::Bytes;
    use serde_json::Value;

    use super::*;

    #[test]
    fn distinct_event_name_matches_gateway() {
        let name = "an-ingestor-whose-name-is-longer-than-a-name-may-begin-with";
        let ingestor = identity("uid", name);
        let first = event(&ingestor, "github/d-1", 0);
        let beginning = identity("uid", beginning(&first));
        let other = with_payload_suffix("github/d-1", &[7; 32]);
        assert_eq!(other, "github/d-1~07070707");
        assert_eq!(event(&beginning, &other, 0), event(&ingestor, &other, 0));
        assert!(is_unsigned_provider_id("github/d-1") && !is_unsigned_provider_id(&other));
        assert!(
            !is_unsigned_provider_id("header/d-1")
                && !is_unsigned_provider_id("standardWebhooks/d-1")
        );
    }

    #[test]
    fn some_providers_rewrite_bodies() {
        let is_rewritten = |event_id: &str, headers: &[(&str, &str)]| {
            is_rewritten(&Event {
                ingestor: IngestorUid("uid".into()),
                spec: SpecDigest([0; 32]),
                event_id: event_id.into(),
                key: None,
                payload: PayloadDigest([0; 32]),
                accepted_at: Millis(0),
                origin: Origin::Request,
                traceparent: None,
                headers: base::PackedHeaders::new(headers),
                query: "".into(),
                body: Bytes::new(),
            })
        };
        assert!(is_rewritten("stripe/evt_1", &[]) && is_rewritten("slack/Ev1", &[]));
        assert!(is_rewritten("delivery/d-1", &[]) && is_rewritten("paypalEvent/WH-1", &[]));
        assert!(!is_rewritten("github/d-1", &[]) && !is_rewritten("d-1", &[]));
        let gitlab = [("x-gitlab-event", "Push Hook"), ("idempotency-key", "d-1")];
        for event_id in ["header/d-1", "standardWebhooks/d-1"] {
            assert!(is_rewritten(event_id, &gitlab), "{event_id}");
            assert!(!is_rewritten(event_id, &gitlab[1..]), "{event_id}");
        }
        assert!(!is_rewritten("header/other", &gitlab), "of another header");
    }

    fn identity(uid: &str, name: &str) -> Identity {
        Identity {
            uid: uid.to_owned(),
            namespace: "team-a".to_owned(),
            namespace_uid: "ns".to_owned(),
            name: name.to_owned(),
        }
    }

    #[test]
    fn names_match_vectors() {
        let vectors: Vec<Value> =
            serde_json::from_str(include_str!("../../../../tests/data/names.json")).unwrap();
        assert!(vectors.len() >= 8);
        for vector in vectors {
            let text = |field: &str| vector[field].as_str().unwrap();
            let ingestor = identity(text("uid"), text("ingestor"));
            let name = match text("kind") {
                "event" => {
                    let index = u32::try_from(vector["index"].as_u64().unwrap()).unwrap();
                    event(&ingestor, text("eventId"), index)
                }
                "window" => {
                    let mut fingerprint = [0; 32];
                    for (at, byte) in fingerprint.iter_mut().enumerate() {
                        let hex = &text("fingerprint")[2 * at..2 * at + 2];
                        *byte = u8::from_str_radix(hex, 16).unwrap();
                    }
                    window(&ingestor, &fingerprint, vector["window"].as_i64().unwrap())
                }
                "after" => after(&ingestor, text("before")),
                "label" => event_label(&ingestor, text("eventId")),
                other => panic!("{other}"),
            };
            assert_eq!(name, text("name"), "{vector}");
        }
    }

    #[test]
    fn a_findings_name_matches_its_vector() {
        let name = finding(&identity("uid", "trivy"), &[7; 32]);
        assert_eq!(name, "trivy-2gvdbzpmvj7d0h4yke1x");
    }

    #[test]
    fn long_name_stays_a_label() {
        let name = event(
            &identity("u", &format!("{}-{}", "a".repeat(41), "b".repeat(21))),
            "e",
            0,
        );
        assert_eq!(name.len(), 62, "{name}: the dash before the cut is dropped");
        assert_eq!(event(&identity("u", &"a".repeat(63)), "e", 0).len(), 63);
        // Names of RemediationRules may have dots, and no name has `.-`.
        let rule = event(&identity("u", &format!("{}.b", "a".repeat(41))), "e", 0);
        assert!(rule.starts_with(&format!("{}-", "a".repeat(41))), "{rule}");
    }

    #[test]
    fn fields_are_delimited() {
        let names: BTreeSet<String> = [("ab", "c"), ("a", "bc"), ("abc", "")]
            .into_iter()
            .map(|(uid, id)| event(&identity(uid, "i"), id, 0))
            .collect();
        assert_eq!(names.len(), 3);
    }
}
