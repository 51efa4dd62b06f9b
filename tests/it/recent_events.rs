//! Tests the newest events that a gateway keeps in memory, and the words for what became of each.

use api::DecisionSpec;
use base::{
    Event, IngestorUid, LogId, Millis, Origin, PackedHeaders, PayloadDigest, Position, Record,
    RecordId, SpecDigest,
};
use bytes::Bytes;
use decide::pipeline::Compiled;
use history::{
    recent::{Recent, RecentEvent},
    rows::{Progress, mapping_result},
};
use journal::OutcomeKind;
use serde_json::{Value, json};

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
        headers: PackedHeaders::new(&[("content-type", "application/json")]),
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
        has_payload,
        is_repeat: false,
        forward_queues: Vec::new(),
        request_id: None,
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
    let record = |(index, body): (u64, Value)| {
        let (id, event) = (id(index), event("a", &body.to_string()));
        (index.to_string(), Record { id, event })
    };
    (0..).zip(bodies).map(record).collect()
}

#[test]
fn busy_ingestor_evicts_no_quiet_one() {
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
fn recent_events_have_bounded_memory() {
    let recent = Recent::new(1_000_000, Millis(7));
    keep(&recent, 0, &event("a", &"x".repeat(70_000)));
    assert!(!recent.newest("", 1)[0].kept.has_payload);
    let is_copied = |ingestor| recent.copy(&event(ingestor, "{}")).is_some();
    assert_eq!((1..1_000).filter(|_| is_copied("a")).count(), 199);
    assert!(is_copied("quiet"), "the first of its second");
    assert!(Recent::new(0, Millis(7)).copy(&event("a", "{}")).is_none());
}

#[test]
fn the_result_says_what_became_of_the_event() {
    let (mapping, events) = (mapping(), events());
    let result = |index: usize, progress, may_count| {
        mapping_result(progress, Some(&mapping.decide(&events[index].1)), may_count)
    };
    let ended = |index, end| result(index, Progress::Ended(end), true);
    assert_eq!(ended(1, OutcomeKind::Observed), "Observation: high, po_1");
    assert_eq!(ended(2, OutcomeKind::Filtered), "Filtered: by live");
    let dead = ended(0, OutcomeKind::DeadLettered);
    assert!(
        dead.starts_with("Not processed: ") && dead.contains("category"),
        "{dead}"
    );
    let inferred = |may_count| result(1, Progress::ResultExpired, may_count);
    assert_eq!(inferred(false), "Observation: high, po_1");
    assert_eq!(inferred(true), "Observation or duplicate: high, po_1");
    // Without a decision nobody knows the end.
    assert_eq!(
        mapping_result(Progress::ResultExpired, None, false),
        "Processed"
    );
}
