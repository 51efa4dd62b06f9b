//! Tests webhook deliveries that two gateways have both accepted: they count as one event.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};
use zen_fabric::{
    api::{Ingestor, SpecDigest},
    engine::start::Handle,
    journal::{IngestorUid, Journal as _, Key, KeyHash, wal::Wal},
    ops::time::Clock as _,
};

use super::rig::{Rig, event, local, uid};

/// Two gateways with a journal each, and an Ingestor whose events a core processes.
struct Bench {
    rig: Rig,
    journals: [Arc<Wal>; 2],
    ingestor: Ingestor,
    uid: IngestorUid,
}

impl Bench {
    async fn new(dedup: Value) -> (Self, Handle) {
        let mut rig = Rig::new().await;
        let journals = [Arc::clone(&rig.journal), rig.another_journal(11)];
        let spec = json!({
            "explode": "body.items",
            "normalize": { "eventType": { "expression": "item" } },
            "filters": [{ "name": "no-noise", "keepIf": "item != 'noise'" }],
            "dedup": dedup,
        });
        let ingestor = rig.ingestor("github", spec).await;
        let uid = uid(&ingestor);
        let engine = rig.idle_engine();
        for journal in &journals {
            engine.attach(local(Arc::clone(journal) as _));
        }
        engine.alone("core").await;
        let bench = Self {
            rig,
            journals,
            ingestor,
            uid,
        };
        (bench, engine)
    }

    async fn spec(&self, gateway: usize) -> SpecDigest {
        let journal = &self.journals[gateway];
        self.rig.accept_in(journal, &self.ingestor, &self.uid).await
    }

    /// Adds an event to a gateway's journal, and waits until it is processed.
    async fn deliver(&self, gateway: usize, id: u8, items: &[&str]) {
        let (now, spec) = (self.rig.clock.now(), self.spec(gateway).await);
        let body = json!({ "items": items });
        let mut event = event(now, &self.uid, spec, &format!("e{id}"), &body);
        event.key = Some(Key {
            hash: KeyHash([id; 16]),
            window: Duration::from_hours(24),
            named: false,
        });
        let journal = &self.journals[gateway];
        self.rig.append_in(journal, event).await;
        let done = || async { journal.tally(&self.uid).backlog == 0 };
        self.rig.until("it is processed", done).await;
    }

    /// Returns the event type and the field `count` of each Observation.
    async fn counted(&self) -> Vec<(String, i64)> {
        let all = self.rig.observations().await.into_iter();
        let mut all: Vec<_> = all
            .map(|one| (one.spec.event_type, one.spec.count))
            .collect();
        all.sort();
        all
    }

    /// Returns three counters of a gateway's journal: events that became Observations, events that were recognised
    /// as repeated, and dead letters (events that could not be processed).
    fn ends(&self, gateway: usize) -> (u64, u64, u64) {
        let tally = self.journals[gateway].tally(&self.uid);
        (tally.observed, tally.deduplicated, tally.dead_lettered)
    }
}

fn counts(expected: &[(&str, i64)]) -> Vec<(String, i64)> {
    let all = expected.iter();
    all.map(|(kind, count)| ((*kind).to_owned(), *count))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn an_aggregate_counts_a_delivery_once_that_two_gateways_took() {
    let dedup = json!({ "strategy": "aggregate", "fields": ["eventType"], "window": "24h" });
    let (bench, _engine) = Bench::new(dedup).await;
    for id in 0..20 {
        bench.deliver(0, id, &["push", "tag", "noise"]).await;
        bench.deliver(1, id, &["push", "tag", "noise"]).await;
    }
    assert_eq!(bench.counted().await, counts(&[("push", 20), ("tag", 20)]));
    // The first one made the Observation, and the others were added to it.
    assert_eq!((bench.ends(0), bench.ends(1)), ((1, 19, 0), (0, 20, 0)));
    // The same id with another payload is another event.
    bench.deliver(0, 20, &["push"]).await;
    bench.deliver(1, 20, &["tag"]).await;
    assert_eq!(bench.counted().await, counts(&[("push", 21), ("tag", 21)]));
    bench.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_fingerprint_makes_no_second_observation_after_its_window() {
    let dedup = json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "10s" });
    let (bench, _engine) = Bench::new(dedup).await;
    bench.deliver(0, 1, &["push"]).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    bench.deliver(1, 1, &["push"]).await;
    assert_eq!(bench.counted().await.len(), 1);
    bench.deliver(1, 2, &["push"]).await;
    assert_eq!(bench.counted().await.len(), 2, "another delivery");
    bench.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_delivery_that_became_a_dead_letter_is_processed_from_another_gateway() {
    let dedup = json!({ "strategy": "aggregate", "fields": ["eventType"], "window": "24h" });
    let (mut bench, _engine) = Bench::new(dedup).await;
    // An empty text is no type of event.
    bench.deliver(0, 1, &[""]).await;
    assert_eq!(bench.ends(0), (0, 0, 1));
    let mended = json!({ "normalize": { "eventType": { "default": "unknown" } } });
    bench.ingestor = bench.rig.edit("github", &mended).await;
    bench.deliver(1, 1, &[""]).await;
    assert_eq!(bench.counted().await, counts(&[("unknown", 1)]));
    bench.rig.close().await;
}
