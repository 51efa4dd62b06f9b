//! Tests the parts of the page that do no I/O, with events as a gateway provides them.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use api::DecisionSpec;
use base::{
    Event, IngestorUid, Letter, LetterId, LogId, Millis, Origin, PayloadDigest, Position, Record,
    RecordId, SpecDigest, testing::clock::ManualClock, time::Clock as _,
};
use bytes::Bytes;
use decide::pipeline::Compiled;
use journal::{End, LetterSummary, Tally, facts::RefusedRequests};
use ops::recent::{Kind, Recent, RecentEvent};
use serde_json::json;

use crate::{
    letters::{BATCH_SIZE, Letters, Scan},
    needs::{Endpoint, Urgency, needs},
    rows::{Progress, row},
    trial::{attempt, mapping_text},
};

const NOON: Millis = Millis(1_797_854_400_000);

fn event(ingestor: &str, body: &str) -> Event {
    Event {
        ingestor: IngestorUid(ingestor.into()),
        spec: SpecDigest([0; 32]),
        event_id: "delivery-1".into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at: NOON,
        origin: Origin::Request,
        traceparent: None,
        headers: vec![("content-type".into(), "application/json".into())],
        query: "".into(),
        body: Bytes::copy_from_slice(body.as_bytes()),
    }
}

fn id(position: u64) -> RecordId {
    RecordId {
        log: LogId(1),
        position: Position(position),
    }
}

fn keep(recent: &Recent, position: u64, event: &Event) {
    let (event, has_payload) = recent.copy(event).unwrap();
    let id = id(position);
    recent.keep(RecentEvent {
        ingestor: (&*event.ingestor.0).into(),
        record: Record { id, event },
        client: None,
        has_payload,
        is_repeat: false,
    });
}

fn mapping() -> Compiled {
    let spec: DecisionSpec = serde_json::from_value(json!({
        "ingestor": { "uid": "a", "namespace": "demo", "namespaceUid": "n", "name": "stripe" },
        "normalize": {
            "category": { "expression": "body.area" },
            "severity": { "value": "high" },
            "eventType": { "expression": "body.type" },
            "resource": { "name": { "expression": "body.id" } },
        },
        "filters": [{ "name": "live", "keepIf": "body.live" }],
        "dedup": {},
    }))
    .unwrap();
    Compiled::new(spec).unwrap()
}

fn events() -> Vec<(String, Record)> {
    let bodies = [
        json!({ "type": "dispute", "id": "dp_1", "live": true }),
        json!({ "type": "payout", "id": "po_1", "live": true, "area": "cost" }),
        json!({ "type": "payout", "id": "po_2", "live": false }),
    ];
    let records = bodies.iter().enumerate().map(|(index, body)| Record {
        id: id(index as u64),
        event: event("a", &body.to_string()),
    });
    records
        .enumerate()
        .map(|(index, record)| (index.to_string(), record))
        .collect()
}

#[test]
fn a_busy_ingestor_pushes_out_no_quiet_one() {
    let recent = Recent::new(20_000, Millis(7));
    keep(&recent, 0, &event("quiet", "{}"));
    for position in 1..100 {
        keep(&recent, position, &event("busy", &"x".repeat(1_000)));
    }
    let newest = recent.newest("", 1_000);
    assert!(newest.len() < 20, "{}", newest.len());
    assert_eq!(newest[0].kept.record.id, id(99));
    assert_eq!(newest.last().unwrap().kept.record.id, id(0));
    assert_eq!(recent.newest("quiet", 10).len(), 1);
    // Numbers go on after a restart.
    assert_eq!(newest[0].id, 7_100);
}

#[test]
fn large_payloads_and_floods_take_no_memory_and_zero_bytes_keep_nothing() {
    let recent = Recent::new(1_000_000, Millis(7));
    keep(&recent, 0, &event("a", &"x".repeat(70_000)));
    assert!(!recent.newest("", 1)[0].kept.has_payload);
    let taken = (1..1_000)
        .filter(|_| recent.copy(&event("a", "{}")).is_some())
        .count();
    assert_eq!(taken, 199);
    assert!(
        recent.copy(&event("quiet", "{}")).is_some(),
        "the first of its second"
    );
    assert!(Recent::new(0, Millis(7)).copy(&event("a", "{}")).is_none());
}

#[test]
fn a_row_says_what_became_of_the_event() {
    let (mapping, events) = (mapping(), events());
    let row = |index: usize, end| {
        let decision = mapping.decide(&events[index].1);
        row(Progress::Ended(end), Some(&decision))
    };
    let made = row(1, End::Observed);
    assert_eq!(
        (made.kind, made.event.as_str(), made.rest.as_str()),
        (Kind::Made, "payout", "high, po_1")
    );
    let filtered = row(2, End::Filtered);
    assert_eq!(
        (filtered.kind, filtered.rest.as_str()),
        (Kind::None, "by live")
    );
    let dead = row(0, End::DeadLettered);
    assert_eq!((dead.kind, dead.word), (Kind::Bad, "Not processed"));
    assert!(dead.rest.contains("category"), "{}", dead.rest);
    // Without a decision nobody knows the end.
    assert_eq!(
        super::rows::row(Progress::ResultExpired, None).word,
        "Processed"
    );
}

fn letter(ingestor: &str, position: u64, replayed: bool) -> LetterSummary {
    LetterSummary {
        id: LetterId {
            record: id(position),
            index: 0,
        },
        letter: Letter {
            index: 0,
            reason: "Refused".into(),
            message: format!("refused {position}"),
        },
        at: NOON,
        replayed,
        ingestor: IngestorUid(ingestor.into()),
        event_id: "delivery-1".into(),
        accepted_at: NOON,
        body_bytes: 2,
    }
}

#[test]
fn of_many_dead_letters_those_of_a_quiet_ingestor_and_the_newest_are_known() {
    let mut letters = Letters::default();
    for position in 0..40 {
        letters.add(letter("quiet", position, false));
    }
    for position in 40..2_000 {
        letters.add(letter("busy", position, false));
    }
    let positions: Vec<_> = letters.all().iter().map(|one| one.id.record).collect();
    let first: Vec<_> = (0..=40).map(id).collect();
    assert_eq!(positions[..41], first);
    assert_eq!((positions.len(), positions.last()), (502, Some(&id(1_999))));
    let (count, oldest) = letters
        .count_and_oldest(&IngestorUid("busy".into()))
        .unwrap();
    assert_eq!((*count, oldest.id.record), (1_960, id(40)));
}

#[test]
fn a_request_leaves_the_rest_of_many_dead_letters_to_the_next_one() {
    let clock = ManualClock::at(NOON);
    let mut reading = Scan::default();
    let next = |from: u64| -> Vec<_> {
        let positions = (from..).take(BATCH_SIZE);
        positions.map(|at| letter("a", at, false)).collect()
    };
    let begun = clock.instant();
    assert!(reading.add_batch(next(0), begun, begun).is_continue());
    clock.advance(Duration::from_secs(2));
    let ControlFlow::Break(Some(known)) = reading.add_batch(next(1_000), begun, clock.instant())
    else {
        panic!("the request reads on, or the page shows nothing");
    };
    assert_eq!(known.all().len(), 2 * BATCH_SIZE);

    let begun = clock.instant();
    assert!(reading.is_due(begun) && reading.cursor > Some(letter("a", 1_000, false).id));
    let ControlFlow::Break(Some(all)) = reading.add_batch(next(2_000)[..1].to_vec(), begun, begun)
    else {
        panic!("the reading doesn't end");
    };
    assert_eq!(all.all().len(), 2 * BATCH_SIZE + 1);
    assert!(reading.cursor.is_none() && !reading.is_due(begun + Duration::from_secs(19)));
    assert!(reading.is_due(begun + Duration::from_secs(20)));
}

#[test]
fn the_row_of_a_dead_letter_has_its_reason() {
    let mut letters = Letters::default();
    letters.add(letter("a", 1, false));
    letters.add(letter("a", 2, true));
    let decision = mapping().decide(&events()[1].1);
    let corrected = |position| {
        // The rules make an Observation of the event, but the API server has refused it.
        let mut row = row(Progress::ResultExpired, Some(&decision));
        letters.correct_row(&mut row, id(position));
        (row.kind, row.word, row.rest)
    };
    let reason = "refused 1".to_owned();
    assert_eq!(corrected(1), (Kind::Bad, "Not processed", reason));
    let again = "at first, and then processed again".to_owned();
    assert_eq!(corrected(2), (Kind::None, "Not processed", again));
    assert_eq!(corrected(3).1, "Observation");
}

#[test]
fn the_most_urgent_line_comes_first_and_an_endpoint_that_is_being_connected_has_none() {
    let refused = RefusedRequests {
        reason: "bad-signature".into(),
        count: 318,
        last_at: NOON,
        client: "10.4.7.19".to_owned(),
        request_id: String::new(),
        detail: "its signature is wrong".to_owned(),
    };
    let tally = |accepted| Tally {
        backlog: 240,
        last_accepted_at: accepted,
        ..Tally::default()
    };
    let endpoints = [
        Endpoint {
            name: "demo/new".to_owned(),
            refused: vec![refused.clone()],
            ..Endpoint::default()
        },
        Endpoint {
            name: "demo/slow".to_owned(),
            tally: tally(None),
            backlog_since: Some(Millis(NOON.0 - 20_000)),
            writes_held: Some("the cluster has 500 Observations".to_owned()),
            ..Endpoint::default()
        },
        Endpoint {
            name: "security/falco".to_owned(),
            tally: tally(Some(Millis(NOON.0 - 60_000))),
            refused: vec![refused],
            ..Endpoint::default()
        },
    ];
    let (headline, lines) = needs(&endpoints, NOON, Duration::from_hours(24));
    assert_eq!(headline, "Requests to security/falco are refused.");
    assert!(
        lines[1]
            .detail
            .ends_with("on disk: the cluster has 500 Observations")
    );
    let lines: Vec<_> = lines
        .iter()
        .map(|line| (line.urgency, line.ingestor.as_str()))
        .collect();
    assert_eq!(
        lines,
        [
            (Urgency::Act, "security/falco"),
            (Urgency::Waits, "demo/slow")
        ]
    );
    assert_eq!(needs(&[], NOON, Duration::ZERO).0, "Nothing needs you.");
}

#[test]
fn a_changed_mapping_is_tried_on_events_and_shows_each_value_beside_its_line() {
    let (mapping, events) = (mapping(), events());
    let clock = ManualClock::at(NOON);
    let text = mapping_text(mapping.spec());
    let same = attempt(&text, &mapping, &events, "", &clock);
    assert!(same.is_in_force, "{text}\n{same:?}");
    let words: Vec<_> = same.cases.iter().map(|case| case.after).collect();
    assert_eq!(words, ["fails", "works", "filtered"]);
    assert!(
        same.values
            .iter()
            .any(|value| value.is_error && value.text.contains("area")),
        "{same:?}"
    );

    let text = text.replace("body.area", "body.?area.orValue('cost')");
    let changed = attempt(&text, &mapping, &events, "0", &clock);
    assert_eq!(
        (changed.cases[0].before, changed.cases[0].after),
        ("fails", "works")
    );
    // The value stands beside the first line within the field.
    let line = text
        .lines()
        .position(|line| line.contains("severity:"))
        .unwrap() as u64
        + 2;
    let severity = changed
        .values
        .iter()
        .find(|value| value.line == line)
        .unwrap();
    assert_eq!(severity.text, "high");
    assert!(
        changed.has_observation && changed.observation.contains("dp_1"),
        "{}",
        changed.observation
    );
}

#[test]
fn a_mistake_is_told_with_its_line() {
    let mapping = mapping();
    let clock = Arc::new(ManualClock::at(NOON));
    let text = mapping_text(mapping.spec());
    let mistakes = |text: &str| attempt(text, &mapping, &[], "", &*clock).mistakes;
    let misspelt = mistakes(&text.replace("filters:", "filtres:"));
    assert!(
        misspelt[0].line.is_some() && misspelt[0].message.contains("filtres"),
        "{misspelt:?}"
    );
    let broken = mistakes(&text.replace("body.area", "body."));
    assert!(
        broken[0].line.is_some() && broken[0].message.contains("category"),
        "{broken:?}"
    );
    assert!(!mistakes("normalize: [").is_empty());
    assert!(!mistakes("").is_empty());
}
