//! Checks that a quiet key's event passes the backlog of noisy keys, and what that costs.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Mistake,
    cluster::APP,
    fleet::Fleet,
    gateway::Capacity,
    ledger::{EventSpec, Promise, Violation},
    services::RESPONSE_TIME,
    simulate,
};
use base::LogId;

const LOG: LogId = LogId(1);
const NOISY_KEYS: usize = 3;
const QUIET_KEY: usize = NOISY_KEYS;

/// The request that may begin while the event is sorted, and one of each noisy key.
const ROUND: usize = 1 + NOISY_KEYS;

/// The second before a queue sorts, and 2 ms of the disk for each 256 of 100,000 events, with a margin.
const SORTING_TIME: Duration = Duration::from_secs(3);

fn http(concurrency: u32) -> Value {
    json!({ "url": "https://service.test/", "concurrency": concurrency })
}

/// One gateway, whose queue sends one event at a time.
struct Trial(Fleet);

impl Trial {
    async fn start(turns_bytes: Option<u32>) -> Self {
        let capacity = Capacity {
            journal_bytes: 256 << 20,
            turns_bytes,
            ..Capacity::default()
        };
        let fleet = Fleet::start(0, &[LOG], capacity);
        fleet.set_up(0, APP, &http(1), 1).await;
        Self(fleet)
    }

    /// Returns the event's number.
    fn accept(&self, key: usize) -> usize {
        let event = EventSpec {
            destination: APP,
            ingestor: 0,
            key: key as u64,
            poison: None,
        };
        let number = self.0.ledger.next_number();
        self.0.accept(LOG, event).unwrap();
        number
    }

    fn accept_noisy(&self, count: usize) {
        for number in 0..count {
            self.accept(number % NOISY_KEYS);
        }
    }

    /// Makes a change that gives a quiet event, and reports if that then waits for more than a round.
    async fn expect_turn(&self, change: impl FnOnce() -> usize) {
        let ledger = &self.0.ledger;
        let earlier = ledger.requests.lock().len();
        let quiet = change();
        sleep(SORTING_TIME).await;
        let ahead = ledger.requests.lock()[earlier..]
            .iter()
            .position(|(number, _)| *number == quiet);
        println!("the quiet event waited for {ahead:?} others");
        if ahead.is_none_or(|it| it > ROUND) {
            ledger.report(Promise::Turns, format!("{quiet} waited for {ahead:?}"));
        }
    }

    async fn expect_turn_once_sorted(&self) {
        sleep(SORTING_TIME).await;
        self.expect_turn(|| self.accept(QUIET_KEY)).await;
    }

    /// Delivers the rest quickly, and checks that each event has had one request, and that the memory is free again.
    async fn finish(self) -> Result<(), Violation> {
        let Self(fleet) = self;
        fleet.change_destination(APP, |it| it.http = Some(http(256)));
        fleet.drain(Duration::from_mins(10)).await;
        fleet.ledger.expect_each_tried_once();
        fleet.ledger.verdict()?;
        sleep(SORTING_TIME).await;
        assert_eq!(fleet.gateway(LOG).room_for_turns.held(), 0);
        Ok(())
    }
}

async fn quiet_event_behind(noisy: usize, turns_bytes: Option<u32>) -> Result<(), Violation> {
    let trial = Trial::start(turns_bytes).await;
    trial.accept_noisy(noisy);
    trial.expect_turn_once_sorted().await;
    trial.finish().await
}

#[test]
#[ignore = "delivers 100,000 events: make test-long"]
fn a_quiet_event_waits_one_round_behind_a_hundred_thousand() {
    simulate(None, quiet_event_behind(100_000, None)).unwrap();
}

#[test]
fn sorting_that_stops_at_256_events_is_found() {
    let run = |mistake| simulate(mistake, quiet_event_behind(1_000, None));
    run(None).unwrap();
    let violation = run(Some(Mistake::SortingStopsAt256)).unwrap_err();
    assert_eq!(violation.promise, Promise::Turns);
}

#[test]
fn a_backlog_that_exceeds_the_memory_for_turns_delays_no_quiet_event() {
    // The queue gets half of this, which wouldn't hold the positions alone.
    simulate(None, quiet_event_behind(9_000, Some(128 << 10))).unwrap();
}

#[test]
fn without_memory_for_turns_events_are_sent_oldest_first() {
    simulate(None, async {
        let trial = Trial::start(Some(0)).await;
        trial.accept_noisy(200);
        let quiet = trial.accept(QUIET_KEY);
        trial.0.drain(Duration::from_mins(1)).await;
        let requests = trial.0.ledger.requests.lock().clone();
        assert!(requests.iter().map(|(number, _)| *number).eq(0..=quiet));
    });
}

#[test]
fn turns_begin_with_the_first_request_after_a_suspension() {
    let trial = async {
        let trial = Trial::start(None).await;
        trial.0.change_destination(APP, |it| it.is_paused = true);
        sleep(SORTING_TIME).await;
        trial.accept_noisy(600);
        let quiet = trial.accept(QUIET_KEY);
        sleep(SORTING_TIME).await;
        let resume = || {
            trial.0.change_destination(APP, |it| it.is_paused = false);
            quiet
        };
        trial.expect_turn(resume).await;
        trial.finish().await
    };
    simulate(None, trial).unwrap();
}

#[test]
fn turns_outlast_a_restart_a_prune_and_a_failing_disk() {
    let trial = async {
        let trial = Trial::start(None).await;
        let fleet = &trial.0;
        trial.accept_noisy(2_000);
        trial.expect_turn_once_sorted().await;
        let is_killed = false;
        fleet.restart(LOG, is_killed).await;
        trial.expect_turn_once_sorted().await;

        let queues = &fleet.gateway(LOG).queues;
        queues.fails_reads.store(true, Relaxed);
        let unreadable = trial.accept(QUIET_KEY);
        sleep(SORTING_TIME).await;
        queues.fails_reads.store(false, Relaxed);
        sleep(SORTING_TIME).await;
        trial.expect_turn_once_sorted().await;

        // This one is sorted only after the Ingestor is gone.
        let orphan = trial.accept(QUIET_KEY);
        fleet.cluster.ingestors.lock().clear();
        fleet.read_ingestors(LOG);
        trial.expect_turn(|| orphan).await;
        let requests = fleet.ledger.requests.lock().clone();
        assert!(requests.iter().any(|(number, _)| *number == unreadable));
        trial.finish().await
    };
    simulate(None, trial).unwrap();
}

#[test]
fn a_queue_that_keeps_up_reads_no_event_twice_and_takes_no_memory() {
    let trial = async {
        let trial = Trial::start(None).await;
        let gateway = trial.0.gateway(LOG);
        for _ in 0..20 {
            trial.accept_noisy(10);
            assert_eq!(gateway.room_for_turns.held(), 0);
            sleep(15 * RESPONSE_TIME).await;
        }
        assert_eq!(gateway.queues.read_events.load(Relaxed), 200);
        trial.finish().await
    };
    simulate(None, trial).unwrap();
}
