//! Tests alerts that end and fire again within one dedup window: each change is an Observation, once.

use std::time::Duration;

use base::{Millis, testing::seeded::Seeded, time::Clock as _};
use embedded::faults::{Fault, Verb};
use engine::start::Handle;
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::sleep;

use super::{gateways::Gateways, rig::observations};

/// Two gateways with a journal each, and an Ingestor for alerts whose events a core processes.
struct Alerts {
    bench: Gateways,
    core: Handle,
    start: Millis,
}

impl Alerts {
    async fn new() -> Self {
        Self::with(json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" }))
            .await
    }

    async fn with(dedup: serde_json::Value) -> Self {
        let normalize = json!({ "ended": { "expression": "body.ended" } });
        let spec = json!({ "normalize": normalize, "dedup": dedup });
        let mut bench = Gateways::new(2, spec).await;
        let (start, core) = (bench.clock.now(), bench.sole_engine().await);
        Self { bench, core, start }
    }

    /// Ends the core, and starts another one.
    async fn replace_core(&mut self) {
        self.core.stopped().cancel();
        self.core = self.bench.sole_engine().await;
    }

    /// Lets a gateway accept an event this many seconds after the start of the test.
    async fn accept(&self, gateway: usize, second: i64, ended: bool) {
        let body = json!({ "kind": "alert", "ended": ended });
        let mut event = self.bench.event(gateway, "e", &body).await;
        event.accepted_at = Millis(self.start.0 + second * 1_000);
        self.bench.accept(gateway, event).await;
    }

    /// Waits until all events are processed. Returns the field `ended` of the Observations, the oldest first.
    /// Only the last may be open.
    async fn changes(&self) -> Vec<bool> {
        self.bench.finished_in(0).await;
        self.bench.finished_in(1).await;
        // A fault that no write has met would break this list.
        self.bench.faults().clear();
        let mut all = self.bench.observations().await;
        all.sort_by_key(|made| made.annotations()["zen.io/received-at"].clone());
        for (place, made) in (1..).zip(&all) {
            let must_be_open = place == all.len() && made.spec.ended == Some(false);
            let lifecycle = made.spec.lifecycle.as_ref().unwrap();
            assert_eq!(lifecycle.is_open(), must_be_open, "number {place}");
        }
        all.iter().map(|one| one.spec.ended.unwrap()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn refiring_is_no_duplicate() {
    let alerts = Alerts::new().await;
    let history = [false, false, true, true, false, true, false, false];
    for (second, ended) in (0..).zip(history) {
        alerts.accept(second as usize % 2, second, ended).await;
        alerts.changes().await;
    }
    assert_eq!(alerts.changes().await, [false, true, false, true, false]);
    // Another gateway was away, and brings what has been overtaken.
    alerts.accept(1, 3, true).await;
    assert_eq!(alerts.changes().await.len(), 5);
    alerts.accept(0, 48 * 3_600, false).await;
    assert_eq!(alerts.changes().await.len(), 6, "another window");
    alerts.bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_end_needs_a_beginning_of_any_window() {
    let dedup = json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "10s", "requireBeginning": true });
    let alerts = Alerts::with(dedup).await;
    alerts.accept(0, 0, true).await;
    assert_eq!(alerts.changes().await, [false; 0]);
    // These wait together, each in a window of its own, and the answers to their writes are lost.
    let faults = alerts.bench.faults();
    faults.plan(3, observations(Verb::Create), Fault::AnswerLost);
    for (second, ended) in [(20, false), (40, true), (60, true), (80, false)] {
        alerts.accept(0, second, ended).await;
    }
    assert_eq!(alerts.changes().await, [false, true, false]);
    alerts.accept(1, 70, true).await;
    assert_eq!(alerts.changes().await.len(), 3, "a late end ends nothing");
    alerts.accept(1, 100, true).await;
    assert_eq!(alerts.changes().await, [false, true, false, true]);
    alerts.bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn changes_come_once_despite_faults() {
    for seed in 0..4 {
        let mut random = Seeded::new(seed);
        let mut alerts = Alerts::new().await;
        let mut expected = Vec::new();
        for second in 0..15 {
            let (gateway, ended) = (random.index(2), random.below(2) == 1);
            let verb = [Verb::Create, Verb::Get, Verb::List, Verb::Update][random.index(4)];
            let faults = alerts.bench.faults();
            faults.plan(random.index(3), observations(verb), Fault::AnswerLost);
            alerts.accept(gateway, second, ended).await;
            if random.below(3) == 0 {
                alerts.accept(1 - gateway, second, ended).await;
            }
            if random.below(3) == 0 {
                sleep(Duration::from_millis(random.below(40))).await;
                alerts.replace_core().await;
            }
            if expected.last() != Some(&ended) {
                expected.push(ended);
            }
            assert_eq!(alerts.changes().await, expected, "seed {seed}");
        }
        alerts.bench.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn flapping_is_capped_at_101() {
    let alerts = Alerts::new().await;
    for second in 0..105 {
        alerts.accept(0, second, second % 2 == 1).await;
    }
    assert_eq!(alerts.changes().await.len(), 101);
    alerts.bench.close().await;
}
