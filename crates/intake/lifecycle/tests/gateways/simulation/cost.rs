//! Counts the requests and bytes that a fleet sends to its store while nothing fails.

use std::{sync::Arc, time::Duration};

use base::testing::{seeded::Seeded, simulation::with_mistakes};
use http::Request;
use serde_json::json;
use tokio::time::sleep;

use super::{
    cluster::{API_KEY, BANK, HOOK},
    fleet::Fleet,
    traffic::{SMALL, path},
};
use journal::port::Log as _;

/// Longer than the longest wait for a checkpoint.
const UNTIL_CHECKPOINT: Duration = Duration::from_mins(11);

struct Requests(Vec<(String, Option<usize>)>);

impl Requests {
    /// Returns the requests of all gateways during `work`.
    async fn during(fleet: &Fleet, work: impl Future<Output = ()>) -> Self {
        for pod in fleet.pods() {
            *pod.store.requests.lock() = Some(Vec::new());
        }
        work.await;
        let pods = fleet.pods().into_iter();
        let all = pods.flat_map(|pod| pod.store.requests.lock().take().unwrap());
        Self(all.collect())
    }

    /// Returns the sizes of the writes whose names have this part.
    fn writes(&self, part: &str) -> Vec<usize> {
        let named = self.0.iter().filter(|(name, _)| name.contains(part));
        named.filter_map(|(_, bytes)| *bytes).collect()
    }
}

fn with_fleet(test: impl AsyncFnOnce(&Arc<Fleet>)) {
    let mut config = config::Config::default();
    // Padded bodies would shrink to nothing.
    config.store.compression = config::StoreCompression::Off;
    with_fleet_of(config, test);
}

pub(super) fn with_fleet_of(config: config::Config, test: impl AsyncFnOnce(&Arc<Fleet>)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    with_mistakes(&[], || {
        runtime.block_on(async {
            let fleet = Fleet::start(1, config).await.unwrap();
            sleep(Duration::from_secs(20)).await;
            test(&fleet).await;
        });
        drop(runtime);
    });
}

#[test]
fn an_idle_fleet_of_three_costs_less_than_25_dollars_a_month() {
    with_fleet(async |fleet| {
        let requests = Requests::during(fleet, sleep(Duration::from_mins(1))).await;
        let price = |(name, written): &(String, Option<usize>)| {
            let is_listing = name == "heads";
            if written.is_some() || is_listing {
                0.005e-3
            } else {
                0.0004e-3
            }
        };
        let dollars = requests.0.iter().map(price).sum::<f64>() * 60.0 * 24.0 * 30.0;
        assert!((15.0..25.0).contains(&dollars), "${dollars}");
    });
}

#[test]
fn marks_and_the_history_share_the_commits_of_events() {
    const EVENTS: usize = 180;
    with_fleet(async |fleet| {
        let sending = async {
            for number in 0..EVENTS {
                fleet.send(fleet.pod(number % 3), (BANK, HOOK), SMALL);
                sleep(Duration::from_millis(110)).await;
            }
            // The last delivery is recorded within a second, and the last history a round later.
            sleep(Duration::from_millis(2_300)).await;
        };
        let commits = Requests::during(fleet, sending).await.writes("/commit-");
        assert!(commits.len() <= EVENTS * 5 / 4, "{} commits", commits.len());
        for pod in fleet.pods() {
            assert_eq!(pod.own_journal().wal.stats().backlog, 0);
        }
    });
}

#[test]
#[ignore = "simulates many minutes: make test-long"]
fn checkpoints_upload_neither_delivered_events_nor_a_history_again() {
    // The ring leaves a body of this size where it arrives.
    const BODY: usize = 1_100_000;
    const EVENTS: usize = 6;
    with_fleet(async |fleet| {
        let send = async |bytes, count| {
            for _ in 0..count {
                fleet.send(fleet.pod(0), (BANK, HOOK), bytes).await.unwrap();
            }
            sleep(UNTIL_CHECKPOINT).await;
        };
        let block_bytes = |it: Requests| it.writes("/block-").iter().sum::<usize>();
        let first = block_bytes(Requests::during(fleet, send(BODY, EVENTS)).await);
        assert_eq!(first / BODY, EVENTS, "only the history has the bodies");
        let second = block_bytes(Requests::during(fleet, send(SMALL, 20)).await);
        assert!((1..BODY / 4).contains(&second), "{second} bytes");
    });
}

/// Sends one batch with an entry for each text. Returns the bytes of all commits until the history has its parts.
async fn commit_bytes_of_batch(fleet: &Fleet, texts: &[String]) -> usize {
    let entry = |text| {
        let number = fleet.new_event(BANK, HOOK);
        // The receivers build the usual body of this size, to compare it.
        fleet.ledger.lock().0[number].body_bytes = SMALL;
        format!("{number} of customer {text}")
    };
    let body = json!({ "events": Vec::from_iter(texts.iter().map(entry)) }).to_string();
    let request = Request::post(path(BANK, HOOK))
        .header("content-type", "application/json")
        .header("x-api-key", API_KEY);
    let sending = async {
        let pod = fleet.pod(0);
        let accepting = pod
            .gateway
            .accept(request.body(body.into()).unwrap(), "batch");
        pod.process.run(accepting).await.unwrap();
        sleep(Duration::from_secs(5)).await;
    };
    let requests = Requests::during(fleet, sending).await;
    requests.writes("/commit-").iter().sum()
}

#[test]
fn equal_and_different_parts_are_uploaded_once_for_all_queues_and_once_for_the_history() {
    const PARTS: usize = 6;
    const BYTES: usize = 16 << 10;
    with_fleet_of(config::Config::default(), async |fleet| {
        fleet.world().cluster.split_batches_of(HOOK);
        sleep(Duration::from_secs(10)).await;
        let mut random = Seeded::new(1);
        let equal = vec![random.text(BYTES); PARTS];
        let different = Vec::from_iter((0..PARTS).map(|_| random.text(BYTES)));
        for texts in [equal, different] {
            let bytes = commit_bytes_of_batch(fleet, &texts).await;
            assert_eq!(bytes / (PARTS * BYTES), 2, "{bytes} bytes");
        }
    });
}
