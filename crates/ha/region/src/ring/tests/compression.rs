//! Tests which bodies travel compressed, and what an owner does with those that it can't trust.

use bytes::Bytes;
use futures::{StreamExt as _, stream};

use super::*;
use crate::{
    health::PROBE_INTERVAL,
    pb::{self, ring_stream_client::RingStreamClient},
    ring::event::OwnerTerms,
};
use journal::CompressedBody;

fn text(len: usize) -> Bytes {
    let lines = (0..).flat_map(|number| format!(r#"{{"item":{number}}},"#).into_bytes());
    lines.take(len).collect()
}

fn with_body(body: Bytes) -> RingEvent {
    let mut event = event("a");
    event.event.body = body;
    event
}

fn compressed(body: Bytes) -> RingEvent {
    RingEvent {
        compressed_body: Some(CompressedBody::of(&body).unwrap()),
        ..with_body(body)
    }
}

fn compressed_message(body: Bytes) -> pb::BatchedEvent {
    let terms = OwnerTerms {
        uptime: 0,
        wants_compressed: true,
    };
    compressed(body).to_batched(terms).unwrap()
}

impl Pair {
    async fn set_owner_compresses(&self, compresses: bool) {
        self.owner.compresses_bodies.store(compresses, Relaxed);
        sleep(2 * PROBE_INTERVAL).await;
    }

    /// Hands an event over as a gateway does. Returns it as it was sent, and as the owner has got it.
    async fn hand_over(&self, mut event: RingEvent) -> (RingEvent, RingEvent) {
        self.peer().unwrap().compress_if_wanted(&mut event);
        assert_eq!(self.store(event.clone()).await, "a");
        (event, self.received().remove(0))
    }

    /// Sends one message over a stream of its own.
    async fn exchange(&self, event: pb::BatchedEvent) -> OwnerOutcome {
        let address = ([127, 0, 0, 1], 1).into();
        let mut client = RingStreamClient::new(self.caller.dialer.dial(address).await.unwrap());
        let events = vec![event];
        let batches = stream::iter([pb::EventBatch { events }]).chain(stream::pending());
        let mut answers = client.exchange(batches).await.unwrap().into_inner();
        let mut answer = answers.message().await.unwrap().unwrap();
        OwnerOutcome::decode(answer.outcomes.remove(0).response)
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_owner_whose_journal_compresses_gets_a_compressed_body_beside_the_plain_one() {
    let pair = Pair::start().await;
    for compresses in [false, true, false] {
        pair.set_owner_compresses(compresses).await;
        let (sent, received) = pair.hand_over(with_body(text(10_000))).await;
        assert_eq!(sent.compressed_body.is_some(), compresses);
        assert_eq!(received.event.body, text(10_000));
        assert_eq!(received, sent);
    }
}

/// A gateway whose journal stores plain bodies may replace the owner after the body was compressed.
#[tokio::test(start_paused = true)]
async fn an_owner_that_does_not_ask_gets_the_plain_body_of_a_compressed_event() {
    let pair = Pair::start().await;
    assert_eq!(pair.store(compressed(text(10_000))).await, "a");
    assert_eq!(pair.received(), [with_body(text(10_000))]);
}

#[tokio::test(start_paused = true)]
async fn a_small_body_and_one_that_gets_a_call_stay_plain() {
    let pair = Pair::start().await;
    pair.set_owner_compresses(true).await;
    let waiting = RingEvent {
        wait_seconds: Some(1),
        ..with_body(text(10_000))
    };
    for event in [with_body(text(1_000)), with_body(text(100_000)), waiting] {
        let (sent, received) = pair.hand_over(event).await;
        assert_eq!(sent.compressed_body, None);
        assert_eq!(received.compressed_body, None);
        assert_eq!(received.event.body, sent.event.body);
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_is_itself_lz4_arrives_unchanged() {
    let pair = Pair::start().await;
    pair.set_owner_compresses(true).await;
    let lz4_of = |plain| CompressedBody::of(&plain).unwrap().lz4().clone();
    let block = lz4_of(text(60_000));
    // The first travels as it is, and the second is compressed a second time.
    let padded = Bytes::from([&block[..], &vec![0; block.len()]].concat());
    for (body, is_compressed) in [(lz4_of(vec![b'x'; 100_000].into()), false), (padded, true)] {
        let (_, received) = pair.hand_over(with_body(body.clone())).await;
        assert_eq!(received.compressed_body.is_some(), is_compressed);
        assert_eq!(received.event.body, body);
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_or_oversized_body_is_refused_before_the_gateway_sees_it() {
    type Damage = fn(&mut pb::CompressedBody);
    let damages: [(&str, Damage); 7] = [
        ("cut off", |it| it.lz4.truncate(it.lz4.len() / 2)),
        ("another literal", |it| {
            let (last, others) = it.lz4.split_last().unwrap();
            it.lz4 = [others, &[last ^ 1]].concat().into();
        }),
        ("longer than stated", |it| it.plain_length -= 1),
        ("shorter than stated", |it| it.plain_length += 1),
        ("4 GiB", |it| it.plain_length = u32::MAX),
        ("no saving", |it| it.plain_length = it.lz4.len() as u32),
        ("no digest", |it| it.plain_digest.clear()),
    ];
    let pair = Pair::start().await;
    let intact = compressed_message(text(10_000));
    let damaged = damages.map(|(name, damage)| {
        let mut message = intact.clone();
        damage(message.compressed.as_mut().unwrap());
        (name, message)
    });
    let two_bodies = pb::BatchedEvent {
        body: "{}".into(),
        ..intact.clone()
    };
    for (name, message) in damaged.into_iter().chain([("two bodies", two_bodies)]) {
        let outcome = pair.exchange(message).await;
        let is_malformed =
            matches!(&outcome, OwnerOutcome::Refused(why) if why.contains("malformed"));
        assert!(is_malformed, "{name}: {outcome:?}");
    }
    assert_eq!(pair.received(), []);
    let outcome = pair.exchange(intact).await;
    assert!(matches!(outcome, OwnerOutcome::Stored(..)), "{outcome:?}");
}

#[test]
fn an_event_without_its_compressed_body_is_refused() {
    let incomplete = pb::BatchedEvent {
        compressed: None,
        ..compressed_message(text(10_000))
    };
    assert!(incomplete.body.is_empty() && incomplete.digest.is_empty());
    assert!(RingEvent::from_batched(incomplete).is_err());
}
