//! Tests how many writes a core has under way at once, with its real queues, limiter and sweeps together.

use std::time::Duration;

use api::Ingestor;
use embedded::faults::{Fault, Verb};
use engine::start::Handle;
use serde_json::json;
use tokio::time::sleep;

use super::{
    rig::{Rig, observations, within},
    specs::expiring,
};
use crate::common::api::uid_of;

/// Number of requests that a lasting fault applies to, which is more than any test makes.
const PLANNED: usize = 1_000_000;

/// An engine with one Ingestor, whose Observations stay.
struct Core {
    rig: Rig,
    engine: Handle,
    ingestor: Ingestor,
    sent: usize,
}

impl Core {
    async fn new() -> Self {
        let mut rig = Rig::new().await;
        let ingestor = rig.ingestor("busy", json!({})).await;
        let engine = rig.engine().await;
        Self {
            rig,
            engine,
            ingestor,
            sent: 0,
        }
    }

    /// Lets the API server take so long for each request with this verb, and ends all other faults.
    fn delay(&self, verb: Verb, millis: u64) {
        let slow = Fault::Slow(Duration::from_millis(millis));
        self.rig.faults().clear();
        self.rig.faults().plan(PLANNED, observations(verb), slow);
    }

    /// Returns how many requests have met the fault that was planned `PLANNED` times.
    fn faulted_requests(&self) -> usize {
        PLANNED - self.rig.faults().pending()
    }

    async fn push(&mut self, events: usize) {
        let id = format!("e{}-", self.sent);
        self.sent += events;
        self.rig.push_many(&self.ingestor, &id, events).await;
    }

    /// Sends events at once, and waits until all are Observations.
    async fn write(&mut self, events: usize) {
        self.push(events).await;
        self.rig.finished(&uid_of(&self.ingestor)).await;
    }

    /// Returns a gauge of the engine, once that has been updated.
    async fn gauge(&self, name: &str) -> usize {
        sleep(Duration::from_millis(1_100)).await;
        let value = self.rig.metric(&format!("engine_{name}"));
        value.unwrap().parse().unwrap()
    }

    async fn limit(&self) -> usize {
        self.gauge("writes_limit").await
    }

    /// Lets single creates fail until the limit is at its minimum.
    async fn overload(&mut self, fault: Fault) {
        for expected in [19, 11, 6, 4] {
            self.rig.faults().plan(1, observations(Verb::Create), fault);
            self.write(1).await;
            assert_eq!(self.limit().await, expected);
        }
    }

    /// Stores Observations of another Ingestor, and returns when a sweep has begun to delete them, at 3 s for each.
    async fn begin_sweep(&self, expired: usize) -> Ingestor {
        let ingestor = self.rig.ingestor("brief", expiring()).await;
        self.rig.push_many(&ingestor, "old", expired).await;
        self.rig.finished(&uid_of(&ingestor)).await;
        self.until_deleting().await;
        ingestor
    }

    async fn until_deleting(&self) {
        self.delay(Verb::Delete, 3_000);
        let has_begun = async {
            while self.faulted_requests() == 0 {
                sleep(Duration::from_millis(100)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_mins(5), has_begun).await;
        waited.expect("no sweep deletes");
    }
}

/// The limit grows by less than one at a time, so it passes every value on the way.
#[tokio::test(start_paused = true)]
async fn one_busy_ingestor_raises_every_limit() {
    let mut core = Core::new().await;
    core.overload(Fault::Timeout).await;
    core.delay(Verb::Create, 50);
    // Each step takes as many answers as the limit is high: 8,184 in all.
    core.write(8_600).await;
    assert_eq!(core.limit().await, 128);
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_throttling_server_lowers_the_limit_to_three_writes_of_an_ingestor() {
    let mut core = Core::new().await;
    let throttled = Fault::TooManyRequests(Duration::from_secs(1));
    core.overload(throttled).await;
    core.delay(Verb::Create, 3_000);
    core.push(10).await;
    assert_eq!(core.gauge("writes_in_flight").await, 3);
    assert_eq!(core.faulted_requests(), 3);
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_distant_idle_server_is_not_overloaded() {
    let mut core = Core::new().await;
    core.delay(Verb::Create, 110);
    within(3_000, core.write(500)).await;
    assert!(core.limit().await > 32);
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn slow_seconds_lower_the_limit_until_they_end() {
    let mut core = Core::new().await;
    core.delay(Verb::Create, 30);
    core.write(10).await;
    core.delay(Verb::Create, 200);
    core.write(400).await;
    assert_eq!(core.limit().await, 16);
    core.delay(Verb::Create, 30);
    within(1_500, core.write(500)).await;
    assert!(core.limit().await >= 32);
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_sweep_deletes_sixteen_at_once_beside_creates() {
    let mut core = Core::new().await;
    core.begin_sweep(64).await;
    assert_eq!(core.gauge("writes_in_flight").await, 16);
    within(1_000, core.write(100)).await;
    assert_eq!(core.faulted_requests(), 16);
    within(12_000, core.rig.until_observations(100)).await;
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_sweep_leaves_half_of_a_low_limit_to_creates() {
    let mut core = Core::new().await;
    let brief = core.rig.ingestor("brief", expiring()).await;
    core.rig.push_many(&brief, "old", 20).await;
    core.rig.finished(&uid_of(&brief)).await;
    core.overload(Fault::Timeout).await;
    core.until_deleting().await;
    assert_eq!(core.gauge("writes_in_flight").await, 2);
    within(1_000, core.write(20)).await;
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn long_deletions_do_not_put_the_next_sweep_off() {
    let core = Core::new().await;
    let brief = core.begin_sweep(160).await;
    core.rig.until_observations(0).await;
    core.rig.push_many(&brief, "new", 1).await;
    core.rig.until_observations(1).await;
    // Its TTL ends just after the next sweep, so the one after that deletes it.
    within(150_000, core.rig.until_observations(0)).await;
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn deletions_that_wait_for_permits_end_with_the_ownership() {
    let mut core = Core::new().await;
    core.begin_sweep(64).await;
    // The pause of all writes keeps the next deletions waiting, after the sweep has found them due.
    let throttled = Fault::TooManyRequests(Duration::from_secs(10));
    let creates = observations(Verb::Create);
    core.rig.faults().plan(1, creates, throttled);
    core.push(1).await;
    sleep(Duration::from_secs(6)).await;
    core.engine.gate(false);
    sleep(Duration::from_mins(3)).await;
    assert_eq!(core.faulted_requests(), 16);
    assert_eq!(core.rig.observations().await.len(), 48);
    core.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_throttled_sweep_begins_no_further_deletion() {
    let core = Core::new().await;
    core.begin_sweep(64).await;
    sleep(Duration::from_secs(1)).await;
    let throttled = Fault::TooManyRequests(Duration::from_secs(1));
    core.rig.faults().clear();
    let deletions = observations(Verb::Delete);
    core.rig.faults().plan(PLANNED, deletions, throttled);
    sleep(Duration::from_secs(20)).await;
    assert!((1..=16).contains(&core.faulted_requests()));
    assert_eq!(core.rig.observations().await.len(), 48);
    core.rig.faults().clear();
    core.rig.until_observations(0).await;
    core.rig.close().await;
}
