//! Tests gateways that disappear and leave unprocessed events in their journals.

use std::{ops::Range, sync::Arc, time::Duration};

use kube::ResourceExt as _;
use serde_json::json;
use zen_fabric::{
    api::{Ingestor, IngestorStatus, SpecDigest, ingestor::Missing},
    engine::start::Handle,
    journal::{IngestorUid, Journal as _, wal::Wal},
    kube::status::{Target, abandon},
    ops::time::Clock as _,
};

use super::{
    link::{GATEWAY, Link, State},
    rig::{Rig, event, local, uid},
};

/// A gateway whose journal has seven events of a paused Ingestor, and an engine (the event processing of a core)
/// that is connected to it.
struct Bench {
    rig: Rig,
    journal: Arc<Wal>,
    link: Link,
    engine: Handle,
    ingestor: Ingestor,
    spec: SpecDigest,
}

impl Bench {
    async fn new() -> Self {
        let mut rig = Rig::new().await;
        let paused = json!({ "output": { "observation": { "maxPerMinute": 0 } } });
        let ingestor = rig.ingestor("github", paused).await;
        let uid = uid(&ingestor);
        let journal = rig.another_journal(11);
        let link = Link::to(local(Arc::clone(&journal) as _));
        let engine = rig.idle_engine();
        engine.attach(link.source());
        engine.alone("core").await;
        let spec = rig.accept_in(&journal, &ingestor, &uid).await;
        let bench = Self {
            rig,
            journal,
            link,
            engine,
            ingestor,
            spec,
        };
        bench.send(0..7).await;
        bench.until(|status| status.backlog == Some(7)).await;
        bench
    }

    async fn send(&self, events: Range<u32>) {
        for n in events {
            let body = json!({ "kind": "push" });
            let now = self.rig.clock.now();
            let event = event(now, &self.uid(), self.spec, &format!("e{n}"), &body);
            self.rig.append_in(&self.journal, event).await;
        }
    }

    fn uid(&self) -> IngestorUid {
        uid(&self.ingestor)
    }

    async fn status(&self) -> IngestorStatus {
        self.rig.status("github").await.unwrap_or_default()
    }

    async fn until(&self, holds: impl Fn(&IngestorStatus) -> bool) {
        let what = "the status says so";
        self.rig
            .until(what, || async { holds(&self.status().await) })
            .await;
    }

    /// Replaces the engine (the event processing of the core) by a new one, which doesn't know the gateway yet.
    async fn replace_engine(&mut self) {
        self.engine.stopped().cancel();
        self.engine = self.rig.idle_engine();
        self.engine.alone("other").await;
    }
}

/// Returns the reason of the condition `Degraded` in an Ingestor's status.
fn degraded(status: &IngestorStatus) -> &str {
    let found = status.conditions.iter().find(|one| one.type_ == "Degraded");
    found.map_or("", |one| &one.reason)
}

fn events(missing: &[Missing]) -> Vec<(&str, i64)> {
    let all = missing.iter();
    all.map(|one| (&*one.gateway, one.events)).collect()
}

#[tokio::test(start_paused = true)]
async fn events_of_a_gateway_that_is_gone_stay_in_view_until_they_are_given_up() {
    let mut bench = Bench::new().await;
    assert_eq!(degraded(&bench.status().await), "Paused");
    assert_eq!(bench.status().await.waiting[0].gateway, GATEWAY);
    assert_eq!(bench.engine.backlog(), 7);

    bench.engine.detach(bench.link.source().log());
    tokio::time::sleep(Duration::from_mins(1)).await;
    assert_eq!(bench.status().await.backlog, Some(7));
    assert_eq!(
        degraded(&bench.status().await),
        "Paused",
        "it may be restarting"
    );
    assert_eq!(bench.engine.backlog(), 7);
    tokio::time::sleep(Duration::from_mins(1)).await;
    bench
        .until(|status| degraded(status) == "GatewayMissing")
        .await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(events(&bench.engine.missing()), [(GATEWAY, 7)]);
    assert_eq!(bench.engine.backlog(), 0, "each event is told once");

    // The core that knew the gateway is gone, too.
    let told = bench.status().await;
    bench.replace_engine().await;
    tokio::time::sleep(Duration::from_mins(3)).await;
    let status = bench.status().await;
    assert_eq!((&status.waiting, status.backlog), (&told.waiting, Some(7)));
    assert_eq!(degraded(&status), "GatewayMissing");
    assert_eq!(events(&bench.engine.missing()), [(GATEWAY, 7)]);

    let stored = bench.rig.ingestors().get("github").await.unwrap();
    let target = Target {
        namespace: "team".into(),
        name: "github".into(),
        uid: stored.uid().unwrap(),
        resource_version: stored.resource_version().unwrap(),
    };
    abandon(&bench.rig.client, &target, &[], 0).await.unwrap();
    tokio::time::sleep(Duration::from_secs(30)).await;
    let status = bench.status().await;
    assert_eq!((status.waiting.len(), status.backlog), (0, Some(0)));
    assert_eq!(degraded(&status), "Paused");
    assert_eq!(bench.engine.missing(), []);

    // It comes back all the same.
    bench.engine.attach(bench.link.source());
    bench.until(|status| status.backlog == Some(7)).await;
    assert_eq!(bench.journal.tally(&bench.uid()).backlog, 7);
    bench.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_does_not_answer_is_missing_until_it_does() {
    let bench = Bench::new().await;
    bench.link.set(State::Broken);
    tokio::time::sleep(Duration::from_mins(2)).await;
    bench
        .until(|status| degraded(status) == "GatewayMissing")
        .await;
    assert_eq!(bench.status().await.backlog, Some(7));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(events(&bench.engine.missing()), [(GATEWAY, 7)]);
    // A gateway that comes back names the queues that have events.
    bench.link.set(State::Up(Duration::ZERO));
    bench.send(7..8).await;
    bench.until(|status| degraded(status) == "Paused").await;
    let status = bench.status().await;
    assert_eq!(
        (status.backlog, &status.waiting[0].missing_since),
        (Some(8), &None)
    );
    bench.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_goes_without_events_is_not_missed() {
    let bench = Bench::new().await;
    bench
        .rig
        .edit(
            "github",
            &json!({ "output": { "observation": { "maxPerMinute": null } } }),
        )
        .await;
    bench.until(|status| status.backlog == Some(0)).await;
    bench.engine.detach(bench.link.source().log());
    tokio::time::sleep(Duration::from_mins(3)).await;
    let status = bench.status().await;
    assert_eq!(degraded(&status), "AsExpected");
    assert_eq!(status.waiting, []);
    bench.rig.close().await;
}
