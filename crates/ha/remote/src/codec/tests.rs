use std::time::Duration;

use bytes::Bytes;
use proptest::{collection::vec, option, prelude::*};
use prost::Message;

use super::*;
use base::{
    Event, Key, KeyHash, LetterId, LogId, Millis, Origin, PackedHeaders, PayloadDigest, Record,
    RecordId,
};
use journal::{ItemTally, Tally};
use reports::facts::{
    IngestorState, Refusal, RefusalCounter, RefusedRequests, SecretState, Unused,
};

const LOG: LogId = LogId(0x00c0_ffee);

fn letter_id() -> impl Strategy<Value = LetterId> {
    (any::<u32>(), 0..=MOST, any::<u32>()).prop_map(|(log, position, index)| LetterId {
        record: RecordId {
            log: LogId(log),
            position: Position(position),
        },
        index,
    })
}

pub(crate) fn event() -> impl Strategy<Value = Event> {
    let key = (any::<[u8; 16]>(), 0..1_000_000_000_u64, any::<bool>()).prop_map(
        |(hash, window, named)| Key {
            hash: KeyHash(hash),
            window: Duration::from_millis(window),
            named,
        },
    );
    let origin = option::of(letter_id())
        .prop_map(|letter| letter.map_or(Origin::Request, |letter| Origin::Replay { letter }));
    let who = (any::<[u8; 32]>(), "[a-z0-9-]{1,40}", option::of(key));
    let what = (any::<[u8; 32]>(), any::<i64>(), origin);
    let request = (
        option::of("[ -~]{0,60}"),
        vec(("[a-z-]{1,20}", ".{0,40}"), 0..5),
        ".{0,30}",
        vec(any::<u8>(), 0..2_000),
    );
    (who, what, request).prop_map(|(who, what, request)| Event {
        ingestor: IngestorUid("uid".into()),
        spec: SpecDigest(who.0),
        event_id: who.1.into(),
        key: who.2,
        payload: PayloadDigest(what.0),
        accepted_at: Millis(what.1),
        origin: what.2,
        traceparent: request.0.map(Into::into),
        headers: PackedHeaders::new(&request.1),
        query: request.2.into(),
        body: request.3.into(),
    })
}

fn an_end() -> impl Strategy<Value = EventOutcome> {
    let ends = [
        OutcomeKind::Filtered,
        OutcomeKind::Deduplicated,
        OutcomeKind::Observed,
        OutcomeKind::DeadLettered,
    ];
    let letter =
        (any::<u32>(), "[A-Za-z]{1,20}", ".{0,200}").prop_map(|(index, reason, message)| Letter {
            index,
            reason: reason.into(),
            message,
        });
    let items = any::<[u32; 4]>().prop_map(|[a, b, c, d]| ItemCounts {
        observed: a,
        filtered: b,
        deduplicated: c,
        dead_lettered: d,
    });
    let observation = option::of("[a-z-]{1,63}");
    let of = (0..=MOST, prop::sample::select(ends.to_vec()), items);
    (of, vec(letter, 0..4), observation).prop_map(|((position, end, items), letters, made)| {
        EventOutcome {
            position: Position(position),
            end,
            items,
            letters,
            observation: made.map(Into::into),
        }
    })
}

fn some_facts() -> impl Strategy<Value = IngestorState> {
    let secret = prop_oneof![
        Just(SecretState::Usable),
        "[a-z]{1,9}".prop_map(|name| SecretState::Missing { name }),
        "[a-z]{1,9}".prop_map(|name| SecretState::Forbidden { name }),
        ("[a-z]{1,9}", ".{0,50}").prop_map(|(name, why)| SecretState::Unfit { name, why }),
        "[a-z]{1,9}".prop_map(|why| SecretState::NoKeys { why }),
    ];
    let refused = option::of(prop_oneof![
        ".{0,50}".prop_map(Refusal::Expression),
        ".{0,50}".prop_map(Refusal::Configuration),
    ]);
    let unused = ("[a-z]{1,9}", 0..9_usize).prop_map(|(secret, values)| Unused { secret, values });
    let requests = (
        "[a-z]{1,9}",
        any::<u64>(),
        any::<i64>(),
        "[0-9.]{7}",
        ".{0,50}",
    );
    let requests = requests.prop_map(|(reason, count, last_at, client, detail)| RefusedRequests {
        counters: vec![RefusalCounter { id: 7, count }],
        request_id: format!("id of {reason}"),
        reason: reason.into(),
        count,
        last_at: Millis(last_at),
        client,
        detail,
    });
    let flags = (option::of(any::<i64>()), any::<bool>(), any::<bool>());
    let lists = (vec(unused, 0..3), vec(requests, 0..3));
    let parts = (flags, lists, secret, refused, option::of(".{0,50}"));
    parts.prop_map(|(flags, lists, secret, refused, endpoint)| {
        let (generation, serving, share_full) = flags;
        let (unused, refused_requests) = lists;
        let journal_usage = reports::facts::JournalUsage {
            is_share_half_full: serving,
            evicted_dead_letters: 6,
            dead_letters: 4,
            unhandled_mapping_letters: 1,
            forgets_ids: !serving,
            inherited_letters: 3,
            has_overdue_letters: serving,
            letter_share_tenths: 7,
            last_evicted_at: generation.map(Millis),
        };
        IngestorState {
            subscription: Default::default(),
            journal_usage,
            is_of_destination: !serving,
            generation,
            serving,
            secret,
            keys: unused.iter().map(|unused| unused.secret.clone()).collect(),
            unused,
            share_full,
            single: share_full && serving,
            refused,
            endpoint,
            refused_requests,
            writes_held: None,
            destinations: forward_states(serving),
            handshakes: 4,
            dropped_repeats: reports::facts::RepeatCounts {
                count: 3,
                with_other_body: 2,
                last_id: "evt_1".to_owned(),
                last_at: generation.map(Millis),
            },
            placement: reports::facts::PlacementReport {
                regions_agree: None,
                failing_over: Some(reports::facts::ForwardProblem {
                    reason: "DestinationDown".to_owned(),
                    message: "billing is paused".to_owned(),
                }),
            },
            keep_for: None,
            registration: serving.then(|| reports::facts::HookReport {
                generation: Some(3),
                reason: "Refused".to_owned(),
                message: "why".to_owned(),
                id: Some("7".to_owned()),
                cursor: share_full.then(|| "12".to_owned()),
                pending: 2,
                last_loss: Some(Millis(5)),
            }),
            history: forward_states(serving)
                .pop()
                .map(|it| reports::facts::HistoryState {
                    since: it.behind_since,
                    bytes: it.backlog,
                    problem: it.failure,
                }),
        }
    })
}

fn forward_states(is_filled: bool) -> Vec<reports::facts::ForwardState> {
    let problem = |reason: &str| reports::facts::ForwardProblem {
        reason: reason.into(),
        message: "why".into(),
    };
    let state = reports::facts::ForwardState {
        letters: reports::facts::LetterReport {
            unhandled: 2,
            last_given_up_at: Some(Millis(4)),
        },
        last_letter_reason: Some("Expired".into()),
        breaking_event: Some(base::failing_events::BreakingEvent::new(
            "e1".into(),
            "cancel e1".into(),
        )),
        waiting_since: Some(Millis(3)),
        sharing_fault: None,
        name: "billing".into(),
        queued: 10,
        sent: 4,
        dead_lettered: 3,
        damaged: 2,
        dropped: 7,
        discarded_dead_letters: 8,
        failing_events: Some(base::failing_events::FailingEvents::new(
            2,
            "500".to_owned(),
        )),
        destination_generation: Some(9),
        is_removed: false,
        drops_oldest: false,
        is_ordered: false,
        is_awaited: false,
        may_repeat: None,
        reply: None,
        backlog: 1,
        host: Some("a.test".into()),
        failure: Some(problem("Unreachable")),
        behind_since: Some(Millis(5)),
        recent_problem: Some(problem("DeadLetters")),
    };
    is_filled.then_some(state).into_iter().collect()
}

/// Accepts any result of parsing a message. The tests only require that nothing panics.
fn ignore<T>(_: Result<T, Malformed>) {}

/// Encodes and decodes a message, as if it had crossed the network.
fn round_trip<M: Message + Default>(message: &M) -> M {
    M::decode(message.encode_to_vec().as_slice()).unwrap()
}

proptest! {
    #[test]
    fn record_round_trips(event in event(), position in 0..=MOST, most in 0..3_000_usize) {
        let id = RecordId { log: LOG, position: Position(position) };
        let whole = Record { id, event };
        let (message, rest) = from_record(whole.clone(), most);
        let uid = whole.event.ingestor.clone();
        let (mut read, missing) = record(LOG, &uid, round_trip(&message)).unwrap();
        prop_assert_eq!(missing, rest.len());
        let body = [read.event.body.clone(), rest].concat();
        read.event.body = body.into();
        prop_assert_eq!(read, whole);
    }

    #[test]
    fn end_round_trips(end in an_end()) {
        prop_assert_eq!(ended(round_trip(&from_ended(end.clone()))).unwrap(), end);
    }

    #[test]
    fn claims_and_holders_round_trip(
        number in 0..BUCKETS, at in option::of(0..=MOST), pod in "[a-z][a-z0-9-]{0,20}", life in 1..1_000_u64,
    ) {
        let claim = Claim { bucket: Bucket(number), epoch: at.map(Epoch) };
        prop_assert_eq!(parse_claims(vec![round_trip(&from_claim(&claim))]).unwrap(), [claim]);
        let held = Fenced {
            bucket: Bucket(number),
            epoch: Epoch(at.unwrap_or_default()),
            holder: Holder(format!("{pod}#{life}").into()),
        };
        prop_assert_eq!(parse_fenced(round_trip(&from_fenced(&held))).unwrap(), held);
    }

    #[test]
    fn facts_and_tally_round_trip(it in some_facts(), n in any::<[u64; 13]>(), at in option::of(any::<i64>())) {
        prop_assert_eq!(facts(round_trip(&from_facts(&it))).unwrap(), it);
        let all = Tally {
            requests: n[0], replays: n[1], observed: n[2], filtered: n[3], deduplicated: n[4],
            dead_lettered: n[5], damaged: n[6],
            items: ItemTally { observed: n[7], filtered: n[8], deduplicated: n[9], dead_lettered: n[10] },
            backlog: n[11], backlog_bytes: n[12], last_accepted_at: at.map(Millis),
        };
        prop_assert_eq!(tally(&round_trip(&from_tally(&all))), all);
    }

    /// Parsing a message never panics, whatever the message contains.
    #[test]
    fn garbage_does_not_panic(
        bytes in vec(any::<u8>(), 0..300), big in any::<u64>(), long in ".{0,600}", short in vec(any::<u8>(), 0..40),
    ) {
        let strange = Bytes::from(short);
        let number = u32::try_from(big >> 32).unwrap();
        ignore(parse_digest(&strange));
        ignore(parse_ingestor_uid(long.clone()));
        ignore(parse_holder(&long));
        ignore(buckets(&[number]));
        ignore(parse_fetch_limit(number, big));
        ignore(parse_after(Some(big)));
        ignore(parse_claims(vec![pb::Claim { bucket: number, epoch: Some(big) }]));
        let strange_end = pb::Ended { position: big, end: i32::from_ne_bytes(number.to_ne_bytes()), ..Default::default() };
        ignore(ended(strange_end));
        let uid = IngestorUid("uid".into());
        let strange_record = pb::Record {
            position: big, spec: strange.clone(), payload: strange.clone(), body: strange, body_length: big,
            key: Some(pb::Key { window_ms: big, ..Default::default() }), ..Default::default()
        };
        ignore(record(LOG, &uid, strange_record));
        if let Ok(message) = pb::Record::decode(bytes.as_slice()) {
            ignore(record(LOG, &uid, message));
        }
        if let Ok(message) = pb::Facts::decode(bytes.as_slice()) {
            ignore(facts(message));
        }
        if let Ok(message) = pb::Failed::decode(bytes.as_slice()) {
            ignore(parse_error(message.why));
        }
    }
}

#[test]
fn malformed_values_are_refused() {
    let claim = |bucket, epoch| vec![pb::Claim { bucket, epoch }];
    assert!(parse_claims(claim(1023, Some(MOST))).is_ok());
    parse_claims(claim(1024, None)).unwrap_err();
    parse_claims(claim(u32::MAX, None)).unwrap_err();
    parse_claims(claim(0, Some(MOST + 1))).unwrap_err();
    parse_claims(vec![pb::Claim::default(); 1025]).unwrap_err();
    buckets(&[0; 1025]).unwrap_err();
    for text in ["", "c-0", "#1", "c-0#", "c-0#x", "c-0#01", "a#b#1"] {
        parse_holder(text).unwrap_err();
    }
    parse_ingestor_uid(String::new()).unwrap_err();
    parse_ingestor_uid("x".repeat(257)).unwrap_err();
    assert!(parse_ingestor_uid("x".repeat(256)).is_ok());
    parse_fetch_limit(0, 1).unwrap_err();
    let most = parse_fetch_limit(u32::MAX, u64::MAX).unwrap();
    assert_eq!(
        (most.records.get(), most.bytes),
        (FETCH_RECORDS, FETCH_BYTES)
    );
    let end = |end: pb::End, observed| pb::Ended {
        end: end.into(),
        items: Some(pb::Counts {
            observed,
            ..Default::default()
        }),
        ..Default::default()
    };
    assert!(ended(end(pb::End::Observed, u64::from(u32::MAX))).is_ok());
    ended(end(pb::End::Observed, 1 << 32)).unwrap_err();
    ended(end(pb::End::Unspecified, 1)).unwrap_err();
    parse_error(None).unwrap_err();
    assert_eq!(from_error(SubscriptionError::Closing), None);
    let both = pb::Facts {
        secret_missing: Some("a".to_owned()),
        secret_forbidden: Some("b".to_owned()),
        ..Default::default()
    };
    facts(both).unwrap_err();
}

#[test]
fn many_dead_letters_fit_one_message() {
    let letter = |index| Letter {
        index,
        reason: "FieldMissing".into(),
        message: "ä".repeat(2_000),
    };
    let end = EventOutcome {
        position: Position(1),
        end: OutcomeKind::DeadLettered,
        items: ItemCounts::default(),
        letters: (0..4_096).map(letter).collect(),
        observation: None,
    };
    let message = from_ended(end);
    assert_eq!(message.letters.len(), 4_096, "each is there");
    let mut letters = message.letters.iter();
    assert!(letters.all(|letter| letter.message.starts_with('ä')));
    assert!(message.encoded_len() < super::super::MAX_REQUEST_BYTES / 2);
}

#[test]
fn a_gateway_of_0_7_0_brings_no_text_of_a_response() {
    let quoting = "422 Unprocessable Entity: ann@example.com";
    let problem = |reason: &str| {
        Some(pb::ForwardProblem {
            reason: reason.to_owned(),
            message: format!("events fail: {quoting}"),
        })
    };
    let queue = pb::ForwardQueue {
        failure: problem("EventsFailing"),
        failing_events: 1,
        last_event_failure: quoting.to_owned(),
        recent_problem: problem("DeadLetters"),
        unhandled_dead_letters: Some(1),
        ..pb::ForwardQueue::default()
    };
    let state = facts(pb::Facts {
        destinations: vec![queue],
        ..pb::Facts::default()
    });
    let answered = pb::Answered {
        status: 422,
        text: quoting.to_owned(),
        ..pb::Answered::default()
    };
    let outcome = Some(pb::send_response::Outcome::Answered(answered));
    let answer = parse_send_response(pb::SendResponse { outcome });
    let all = format!("{:?} {:?}", state.unwrap(), answer.unwrap());
    assert!(!all.contains("ann@"), "{all}");
    assert_eq!(all.matches("422").count(), 4, "{all}");
}

#[test]
fn a_core_of_0_7_0_takes_no_gateway_for_an_older_one() {
    let sent = from_facts(&IngestorState {
        destinations: vec![reports::facts::ForwardState::default()],
        ..IngestorState::default()
    });
    assert!(sent.can_forward && sent.can_shape && sent.can_reply);
    assert_eq!(sent.unhandled_mapping_letters, Some(0));
    assert_eq!(sent.destinations[0].unhandled_dead_letters, Some(0));
}
