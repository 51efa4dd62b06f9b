//! Checks that a new URL is tried at once while requests to the old one hang.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Mistake,
    cluster::{APP, DestinationName, ORDERED_APP},
    fleet::Fleet,
    gateway::Capacity,
    ledger::{EventSpec, Promise, Violation},
    services::HANGING_URL,
    simulate,
};
use base::{LogId, time::Clock as _};

const LOGS: [LogId; 2] = [LogId(1), LogId(2)];
const EVENTS: usize = 24;
const TIMEOUT: Duration = Duration::from_mins(1);
const FIRST_REQUEST_WITHIN: Duration = Duration::from_secs(5);

/// Returns each thing that hanging requests can use up, with the settings by which they do.
fn bottlenecks() -> [(&'static str, DestinationName, Value); 4] {
    [
        ("the window", APP, json!({})),
        ("places", APP, json!({ "pace": "Fixed", "concurrency": 4 })),
        ("tickets", APP, json!({ "rateLimit": { "concurrency": 2 } })),
        ("lanes", ORDERED_APP, json!({ "pace": "Fixed" })),
    ]
}

/// Lets events of two keys wait at the old URL for some time, and then changes it.
async fn change_url(destination: DestinationName, mut http: Value, after: Duration) -> Fleet {
    http["url"] = HANGING_URL.into();
    http["timeout"] = format!("{TIMEOUT:?}").into();
    let fleet = Fleet::start(0, &LOGS, Capacity::default());
    fleet.set_up(0, destination, &http, 1).await;
    for number in 0..EVENTS {
        let event = EventSpec {
            destination,
            ingestor: 0,
            key: (number / LOGS.len() % 2) as u64,
            poison: None,
        };
        fleet.accept(LOGS[number % LOGS.len()], event).unwrap();
        // Events that are closer have no order.
        sleep(Duration::from_millis(2)).await;
    }
    sleep(after).await;
    assert!(!fleet.services.hanging_requests.lock().is_empty());
    http["url"] = "https://service.test/".into();
    fleet.change_destination(destination, |it| it.http = Some(http));
    fleet
}

/// The ledger checks at each request that no ordered event overtakes or overlaps another, so never A B A.
async fn expect_prompt_move(
    destination: DestinationName,
    http: Value,
    after: Duration,
) -> Result<(), Violation> {
    let fleet = change_url(destination, http, after).await;
    let (ledger, changed_at) = (&fleet.ledger, fleet.ledger.clock.now());
    let old_requests = ledger.requests.lock().len();
    fleet.drain(2 * TIMEOUT).await;
    let requests = ledger.requests.lock().split_off(old_requests);
    let first = requests.first().map(|(_, at)| at.since(changed_at));
    let last = requests.last().map(|(_, at)| at.since(changed_at));
    println!("the first request came after {first:?}, and the last after {last:?}");
    if first.is_none_or(|it| it > FIRST_REQUEST_WITHIN) || last > Some(2 * FIRST_REQUEST_WITHIN) {
        ledger.report(Promise::NewUrl, format!("from {first:?} to {last:?}"));
    }
    let hanging = fleet.services.hanging_requests.lock().len();
    if (hanging, requests.len()) != (old_requests, EVENTS) {
        let detail = format!("{hanging} old requests, and {requests:?} after the change");
        ledger.report(Promise::NewUrl, detail);
    }
    ledger.verdict()
}

#[test]
fn a_new_url_is_tried_at_once_however_long_the_old_one_has_hung() {
    for (bottleneck, destination, http) in bottlenecks() {
        for seconds in [3, 65, 130, 500] {
            println!("{bottleneck}, after {seconds} s");
            let after = Duration::from_secs(seconds);
            simulate(None, expect_prompt_move(destination, http.clone(), after)).unwrap();
        }
    }
}

#[test]
fn a_new_url_that_only_gets_a_new_window_is_found() {
    for (bottleneck, destination, http) in bottlenecks() {
        let moving = expect_prompt_move(destination, http, Duration::from_secs(3));
        let verdict = simulate(Some(Mistake::NewUrlGetsOnlyNewWindow), moving);
        assert_eq!(verdict.expect_err(bottleneck).promise, Promise::NewUrl);
    }
}

#[test]
fn a_request_that_must_not_be_repeated_is_not_cut_off() {
    simulate(None, async {
        let http = json!({ "retryOn": "ConnectFailure" });
        let fleet = change_url(APP, http, Duration::from_secs(3)).await;
        sleep(TIMEOUT / 2).await;
        // The others have gone to the new URL.
        let backlogs = LOGS.map(|log| fleet.backlogs(log)).concat();
        let waiting: u64 = backlogs.iter().map(|(_, count)| count).sum();
        assert_eq!(waiting, fleet.services.hanging_requests.lock().len() as u64);
        fleet.ledger.expect_each_tried_once();
        fleet.ledger.verdict().unwrap();
    });
}
