use serde_json::{Value, json};

use super::*;

const LOG: LogId = LogId(1);
const EARLY: &str = "2026-01-01T00:00:01Z";
const LATE: &str = "2026-01-01T00:00:09Z";

/// Returns an Ingestor in whose status each of the mere counts is `n`.
fn busy(n: i64) -> Value {
    let (log, time) = (LOG.to_string(), format!("2026-01-01T00:00:0{n}Z"));
    let counters = json!({ "accepted": n, "observed": n, "filtered": n, "deduplicated": n, "deadLettered": 1 });
    let queues = json!([{ "name": "billing", "queued": n, "sent": n, "backlog": n, "deadLettered": 1, "damaged": 0 }]);
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "github" },
        "spec": {
            "source": { "webhook": { "auth": [{ "none": {} }] } },
            "output": { "destinations": [{ "name": "billing" }] },
        },
        "status": {
            "counters": counters, "backlog": n, "destinations": queues, "lastEventTime": time,
            "forwarded": { "sent": n, "backlog": n },
            "history": { "bytes": n, "since": time },
            "waiting": [{ "log": log, "gateway": "g", "events": n }],
            "journals": [{ "log": log, "gateway": "g", "counters": counters, "backlog": n, "destinations": queues }],
        },
    })
}

fn with(mut object: Value, pointer: &str, value: Value) -> Value {
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    object.pointer_mut(parent).unwrap()[field] = value;
    object
}

fn price_among(answering: &[LogId], stored: Value, new: Value) -> Option<Price> {
    let [stored, new] = [stored, new].map(|it| serde_json::from_value::<Ingestor>(it).unwrap());
    price(&stored, &new.status.unwrap(), answering)
}

fn price_of(stored: Value, new: Value) -> Option<Price> {
    price_among(&[LOG], stored, new)
}

fn waiting_for(tokens: u32) -> Price {
    let may_wait = true;
    Price { tokens, may_wait }
}

fn refusals(time: &str) -> Value {
    json!([{ "reason": "stale", "count": 3, "lastTime": time, "message": "", "client": "", "requestID": "" }])
}

#[test]
fn counts_cost_a_token_and_one_for_each_destination_that_copies_them() {
    assert_eq!(price_of(busy(2), busy(3)), Some(waiting_for(2)));
    for (pointer, value) in [
        ("/status/waiting", json!([])),
        ("/status/destinations/0/reason", json!("ReceiverFails")),
        ("/status/destinations/0/reason", json!("Unreachable")),
        ("/status/destinations/0/message", json!("503")),
    ] {
        let changed = with(busy(2), pointer, value);
        assert_eq!(
            price_of(busy(2), changed.clone()),
            Some(waiting_for(1)),
            "{pointer}"
        );
        assert_eq!(
            price_of(changed, busy(2)),
            Some(waiting_for(1)),
            "{pointer}"
        );
    }
}

#[test]
fn the_counts_of_an_entry_that_is_behind_never_wait() {
    for (field, value, may_wait) in [
        ("behindSince", EARLY, false),
        ("reason", "EventsFailing", false),
        ("reason", "Paced", false),
        ("reason", "Disabled", true),
    ] {
        let [stored, new] = [2, 3].map(|it| {
            with(
                busy(it),
                &format!("/status/destinations/0/{field}"),
                json!(value),
            )
        });
        assert_eq!(price_of(stored, new).is_some(), may_wait, "{value}");
    }
}

#[test]
fn refusals_and_other_news_of_a_busy_ingestor_never_wait() {
    for (pointer, value) in [
        ("/status/refusedRequests", refusals(EARLY)),
        ("/status/handshakes", json!(1)),
        (
            "/status/droppedRepeats",
            json!(api::ingestor::DroppedRepeats::default()),
        ),
        ("/status/lost", json!(1)),
        ("/status/counters/deadLettered", json!(2)),
        ("/status/history/reason", json!("HistoryFull")),
        ("/status/waiting/0/missingSince", json!(EARLY)),
        ("/status/journals/0/deadLetters", json!(1)),
        ("/status/destinations/0/dropped", json!(1)),
        ("/status/destinations/0/reason", json!("Paced")),
        ("/status/destinations/0/breakingEvent", json!("e1")),
        ("/status/destinations/0/behindSince", json!(EARLY)),
    ] {
        let changed = |n| with(busy(n), pointer, value.clone());
        assert_eq!(price_of(busy(2), changed(3)), None, "{pointer}");
        assert_eq!(price_of(changed(2), busy(3)), None, "{pointer}");
    }
}

#[test]
fn the_message_of_a_lasting_failure_never_waits() {
    let behind = with(busy(2), "/status/destinations/0/behindSince", json!(EARLY));
    let reworded = with(
        behind.clone(),
        "/status/destinations/0/message",
        json!("503"),
    );
    assert_eq!(price_of(behind, reworded), None);
}

#[test]
fn a_first_rise_in_one_journal_pays_but_never_waits() {
    let at_once = Price {
        tokens: 2,
        may_wait: false,
    };
    for total in [
        "counters/accepted",
        "counters/observed",
        "counters/filtered",
        "counters/deduplicated",
        "destinations/0/queued",
        "destinations/0/sent",
    ] {
        let stored = with(busy(2), &format!("/status/journals/0/{total}"), json!(0));
        assert_eq!(price_of(stored, busy(3)), Some(at_once), "{total}");
    }
}

#[test]
fn the_first_event_of_another_journal_pays_but_never_waits() {
    let (first, log) = (busy(2)["status"]["journals"][0].clone(), LogId(2));
    let second = with(first.clone(), "/log", json!(log.to_string()));
    let new = with(busy(2), "/status/journals", json!([first, second]));
    let at_once = Price {
        tokens: 1,
        may_wait: false,
    };
    assert_eq!(price_among(&[LOG, log], busy(2), new), Some(at_once));
}

#[test]
fn the_last_counts_of_an_unreachable_journal_never_wait() {
    for pointer in [
        "/status/journals/0/counters/accepted",
        "/status/waiting/0/events",
    ] {
        let new = with(busy(2), pointer, json!(3));
        assert_eq!(price_among(&[], busy(2), new), None, "{pointer}");
    }
}

#[test]
fn counts_on_which_a_program_acts_never_wait() {
    let price_with = |pointer: &str, value: Value| {
        price_of(
            with(busy(2), pointer, value.clone()),
            with(busy(3), pointer, value),
        )
    };
    for (pointer, value) in [
        ("/spec/output/destinations/0/ordered", json!(true)),
        ("/spec/placement", json!({})),
        ("/spec/dedup", json!({ "untilAbsentFor": "1h" })),
        ("/metadata/name", json!(drill::NAME)),
        ("/metadata/name", json!(drill::SINK)),
        (
            "/status/incidents",
            json!([{ "name": "billing", "phase": "Open" }]),
        ),
        ("/status/refusedRequests", refusals(LATE)),
        ("/status/journals", json!([])),
    ] {
        assert_eq!(price_with(pointer, value), None, "{pointer}");
    }
    assert_eq!(
        price_with("/status/refusedRequests", refusals(EARLY)),
        Some(waiting_for(2))
    );
}
