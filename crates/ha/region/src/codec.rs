//! Converts an event that is handed over to another region to messages, and back, without I/O. Every message gives
//! a value or an error that says what is wrong with it.

use std::{iter, sync::Arc};

use bytes::Bytes;

use super::pb::{self, hand_over_response::Outcome as WireOutcome};
use base::PackedHeaders;
use ops::telemetry::context::parse_traceparent;

/// Maximum size of one message between regions, in bytes. It has room for a piece of an event's body, and for 64
/// KiB of headers whose values may take three times as many bytes when they are encoded.
pub(super) const MAX_MESSAGE_BYTES: usize = 1_024 * 1_024;

/// Size of the chunks of an event's body, in bytes. Other events can be sent between two chunks of a large body.
const PIECE_BYTES: usize = 256 * 1_024;

/// Maximum size of an event's body, in bytes. It exceeds any journal's limit, so the receiver's own limit decides.
pub(super) const MAX_BODY_BYTES: usize = 32 * 1_024 * 1_024;

/// Maximum length, in characters, of the reason that another region gives for a refusal.
const MAX_REASON: usize = 300;

/// Event that a gateway hands over to another region. The gateway there adds its own Ingestor's UID and spec, the
/// idempotency keys, and the time of acceptance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedEvent {
    /// Namespace and name of the Ingestor.
    pub namespace: String,
    pub name: String,
    pub event_id: Arc<str>,
    /// True if two events of this Ingestor with the same id and different bodies count as two events.
    pub apart: bool,
    /// True if the same id with another body is the same event, because the provider rewrites bodies on retries.
    pub rewritten: bool,
    pub traceparent: Option<Box<str>>,
    /// Headers of the request, without credentials.
    pub headers: PackedHeaders,
    pub query: Box<str>,
    pub body: Bytes,
}

/// Conditions on which a region gets an event. The digests are those of an Ingestor's outputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// Digest at the gateway that verified the request.
    pub output: Option<u64>,
    /// True if a region must refuse a new event while the Destination in `placement.failover` is down there.
    pub unless_down: bool,
    /// Digest that a region must have to take the event in place of its home.
    pub home_output: Option<u64>,
}

impl Terms {
    pub(super) const fn of(head: &pb::Head) -> Self {
        Self {
            output: head.output,
            unless_down: head.unless_down,
            home_output: head.home_output,
        }
    }
}

/// Result of handing an event over to another region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The other region has the event on disk.
    Stored {
        /// Id under which the other region has stored the event.
        event_id: Arc<str>,
        /// True if the other region had stored the same delivery before.
        again: bool,
    },
    /// The other region did not store the event, for this reason. A third region may take it.
    Refused(String),
    /// The other region did not store the event, because the event's id came before with another body.
    Conflict,
}

/// Error: a message of another region breaks a rule of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the message is malformed: {0}")]
pub(super) struct Malformed(pub(super) &'static str);

/// Encodes all of an event but its body. The receiver's last reported uptime is echoed back in `served`, so that the
/// receiver can detect an event that was delayed too long.
pub(super) fn encode_head(event: &ForwardedEvent, terms: Terms, receiver_uptime: u64) -> pb::Head {
    let header = |(name, value): (&str, &str)| pb::Header {
        name: name.to_owned(),
        value: value.to_owned(),
    };
    pb::Head {
        namespace: event.namespace.clone(),
        name: event.name.clone(),
        event_id: event.event_id.as_ref().to_owned(),
        // A reused id with another body is a new event if `apart`, and a duplicate if `rewritten`.
        apart: event.apart,
        rewritten: event.rewritten,
        traceparent: event.traceparent.as_deref().map(str::to_owned),
        headers: event.headers.pairs().map(header).collect(),
        query: event.query.as_ref().to_owned(),
        body_length: u64::try_from(event.body.len()).unwrap_or(u64::MAX),
        served: Some(receiver_uptime),
        output: terms.output,
        unless_down: terms.unless_down,
        home_output: terms.home_output,
        ring: None,
    }
}

/// Splits an event into gRPC messages: a head, then chunks of the body.
pub(super) fn split_event(
    event: &ForwardedEvent,
    terms: Terms,
    receiver_uptime: u64,
) -> impl Iterator<Item = pb::Piece> + Send + use<> {
    split(
        encode_head(event, terms, receiver_uptime),
        event.body.clone(),
    )
}

pub(super) fn split(head: pb::Head, mut body: Bytes) -> impl Iterator<Item = pb::Piece> + Send {
    let first = pb::Piece {
        head: Some(head),
        body: body.split_to(body.len().min(PIECE_BYTES)),
    };
    let others = iter::from_fn(move || {
        (!body.is_empty()).then(|| pb::Piece {
            head: None,
            body: body.split_to(body.len().min(PIECE_BYTES)),
        })
    });
    iter::once(first).chain(others)
}

/// Returns the length of an event's body, in bytes, as the event's first message (its head) says.
pub(super) fn body_length(head: &pb::Head) -> Result<usize, Malformed> {
    let length = usize::try_from(head.body_length).ok();
    let length = length.filter(|length| *length <= MAX_BODY_BYTES);
    length.ok_or(Malformed("a body has at most 32 MiB"))
}

/// Decodes an event of another region from its first message (its head) and its body.
pub(super) fn decode_event(head: pb::Head, body: Bytes) -> Result<ForwardedEvent, Malformed> {
    let headers = head.headers.iter().map(|it| (&*it.name, &*it.value));
    Ok(ForwardedEvent {
        namespace: head.namespace,
        name: head.name,
        event_id: decode_id(head.event_id)?,
        // A reused id with another body is a new event if `apart`, and a duplicate if `rewritten`.
        apart: head.apart,
        rewritten: head.rewritten,
        traceparent: decode_traceparent(head.traceparent),
        headers: headers.collect(),
        query: head.query.into(),
        body,
    })
}

pub(super) fn decode_id(id: String) -> Result<Arc<str>, Malformed> {
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Malformed("an event's id is visible ASCII"));
    }
    Ok(id.into())
}

pub(super) fn decode_traceparent(text: Option<String>) -> Option<Box<str>> {
    let valid = text.filter(|text| parse_traceparent(text).is_some());
    valid.map(Into::into)
}

/// Decodes another region's answer to a hand-over. `again` marks a duplicate that the region had stored before.
/// The text of a `Malformed` error states the protocol rule that was broken.
pub(super) fn decode_outcome(response: pb::HandOverResponse) -> Result<Outcome, Malformed> {
    match response.outcome {
        Some(WireOutcome::Stored(stored))
            if stored.event_id.bytes().all(|byte| byte.is_ascii_graphic()) =>
        {
            Ok(Outcome::Stored {
                event_id: stored.event_id.into(),
                again: stored.again,
            })
        }
        Some(WireOutcome::Stored(_)) => Err(Malformed("an event's id is visible ASCII")),
        Some(WireOutcome::Refused(why)) => Ok(Outcome::Refused(printable(&why))),
        Some(WireOutcome::Conflict(_)) => Ok(Outcome::Conflict),
        None => Err(Malformed("an answer says what became of the event")),
    }
}

/// Encodes the answer to another region's request to store an event. `again` marks a duplicate of a stored event.
#[must_use]
pub(super) fn encode_outcome(outcome: Outcome) -> pb::HandOverResponse {
    let message = match outcome {
        Outcome::Stored { event_id, again } => WireOutcome::Stored(pb::Stored {
            event_id: event_id.as_ref().to_owned(),
            again,
        }),
        Outcome::Refused(why) => WireOutcome::Refused(why),
        Outcome::Conflict => WireOutcome::Conflict(pb::Conflict {}),
    };
    pb::HandOverResponse {
        outcome: Some(message),
    }
}

/// Shortens a text that another region wrote, and puts it on one line.
#[must_use]
pub(super) fn printable(text: &str) -> String {
    let plain = text.chars().take(MAX_REASON);
    plain
        .map(|char| if char.is_control() { ' ' } else { char })
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    fn round_trip(event: &ForwardedEvent) -> ForwardedEvent {
        let mut pieces = split_event(event, Terms::default(), 7);
        let first = pieces.next().unwrap();
        let head = first.head.unwrap();
        assert_eq!(head.served, Some(7));
        let length = body_length(&head).unwrap();
        let mut body = first.body.to_vec();
        for piece in pieces {
            assert_eq!(piece.head, None);
            assert!((1..=PIECE_BYTES).contains(&piece.body.len()));
            body.extend_from_slice(&piece.body);
        }
        assert_eq!(body.len(), length);
        decode_event(head, body.into()).unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn event_round_trips(
            texts in prop::array::uniform4("[ -~]{0,9}"),
            id in "[!-~]{1,40}",
            (apart, rewritten) in any::<(bool, bool)>(),
            length in prop::sample::select(vec![0, 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES]),
        ) {
            let [namespace, name, header, query] = texts;
            let event = ForwardedEvent {
                namespace,
                name,
                event_id: id.into(),
                apart,
                rewritten,
                traceparent: None,
                headers: PackedHeaders::new(&[("x-a", header)]),
                query: query.into(),
                body: vec![7; length].into(),
            };
            prop_assert_eq!(round_trip(&event), event);
        }
    }

    #[test]
    fn malformed_message_is_refused() {
        let head = |id: &str| pb::Head {
            event_id: id.to_owned(),
            ..pb::Head::default()
        };
        for id in ["", "a b", "é", "a\n"] {
            assert!(decode_event(head(id), Bytes::new()).is_err(), "{id:?}");
        }
        let long = pb::Head {
            body_length: u64::MAX,
            ..head("a")
        };
        assert!(body_length(&long).is_err());
        assert!(decode_outcome(pb::HandOverResponse::default()).is_err());
    }

    /// Messages between regions keep their form: regions are upgraded one after the other, so that each release
    /// talks to the one before.
    #[test]
    fn wire_format_is_stable() {
        let event = ForwardedEvent {
            namespace: "t".to_owned(),
            name: "g".to_owned(),
            event_id: "a/1".into(),
            apart: true,
            rewritten: true,
            traceparent: Some("p".into()),
            headers: PackedHeaders::new(&[("n", "v")]),
            query: "q".into(),
            body: "hi".into(),
        };
        let piece = split_event(&event, Terms::default(), 7)
            .next()
            .unwrap()
            .encode_to_vec();
        let head = b"\x0a\x01t\x12\x01g\x1a\x03a/1\x20\x01\x2a\x01p\x32\x06\x0a\x01n\x12\x01v\x3a\x01q\x40\x02\x48\x01\x50\x07";
        assert_eq!(piece, [b"\x0a\x21", &head[..], b"\x12\x02hi"].concat());
        let stand = pb::StandResponse {
            refuses: Some("x".to_owned()),
            alone: true,
            served: 5,
        };
        assert_eq!(stand.encode_to_vec(), b"\x0a\x01x\x10\x01\x18\x05");
        let stored = Outcome::Stored {
            event_id: "a/1".into(),
            again: true,
        };
        for (outcome, written) in [
            (stored, &b"\x0a\x07\x0a\x03a/1\x10\x01"[..]),
            (Outcome::Refused("no".to_owned()), b"\x12\x02no"),
            (Outcome::Conflict, b"\x1a\x00"),
        ] {
            let encoded = encode_outcome(outcome.clone());
            assert_eq!(encoded.encode_to_vec(), written);
            assert_eq!(decode_outcome(encoded), Ok(outcome));
        }
    }

    #[test]
    fn refusal_is_put_on_one_line() {
        assert_eq!(printable("a\nb\u{1b}[1m"), "a b [1m");
    }
}
