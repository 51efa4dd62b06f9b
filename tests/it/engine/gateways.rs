//! Test environment with several gateways, whose connections to cores a test can break, and one Ingestor.

use std::{ops::Deref, sync::Arc};

use api::Ingestor;
use base::{Bucket, Event, IngestorUid, time::Clock as _};
use engine::start::Handle;
use futures::future::join_all;
use journal::{
    Tally,
    port::{Endpoints as _, Log as _},
    wal::Wal,
};
use serde_json::{Value, json};

use super::{
    link::Link,
    replica::Replica,
    rig::{Rig, event, local},
};
use crate::common::{api::uid_of, journal::accepted};

pub(super) struct Gateways {
    pub(super) rig: Rig,
    pub(super) journals: Vec<Arc<Wal>>,
    pub(super) links: Vec<Link>,
    pub(super) ingestor: Ingestor,
    pub(super) uid: IngestorUid,
    pub(super) bucket: Bucket,
}

impl Deref for Gateways {
    type Target = Rig;

    fn deref(&self) -> &Rig {
        &self.rig
    }
}

impl Gateways {
    /// Creates `count` gateways, and the Ingestor `github` with this spec.
    pub(super) async fn new(count: u64, spec: Value) -> Self {
        let rig = Rig::new().await;
        let mut journals = vec![Arc::clone(&rig.journal)];
        journals.extend((1..count).map(|n| rig.another_journal(10 + n)));
        let link = |journal: &Arc<Wal>| Link::to(local(Arc::clone(journal) as _));
        let ingestor = rig.ingestor("github", spec).await;
        let uid = uid_of(&ingestor);
        Self {
            rig,
            links: journals.iter().map(link).collect(),
            journals,
            ingestor,
            bucket: Bucket::of(&uid),
            uid,
        }
    }

    /// Starts an engine that owns all buckets and is connected to all gateways.
    pub(super) async fn sole_engine(&mut self) -> Handle {
        let engine = self.rig.idle_engine();
        self.connect(&engine);
        engine.alone("core").await;
        engine
    }

    /// Starts a replica that owns nothing yet and is connected to all gateways.
    pub(super) fn replica(&mut self, name: &str) -> Replica {
        let replica = Replica::new(&mut self.rig, name);
        self.connect(&replica.engine);
        replica
    }

    fn connect(&self, engine: &Handle) {
        for link in &self.links {
            engine.attach(link.source());
        }
    }

    /// Stores the Ingestor's spec in a gateway's journal, and returns an event under this spec.
    pub(super) async fn event(&self, gateway: usize, id: &str, body: &Value) -> Event {
        let spec = self.put_spec_in(&self.journals[gateway], &self.ingestor);
        let spec = spec.await;
        event(self.clock.now(), &self.uid, spec, id, body)
    }

    pub(super) async fn accept(&self, gateway: usize, event: Event) {
        accepted(self.journals[gateway].append(&event.into(), None).await);
    }

    /// Lets a gateway accept `count` events at once. Their ids begin with `id`.
    pub(super) async fn accept_many(&self, gateway: usize, id: &str, count: usize) {
        let first = self.event(gateway, id, &json!({ "kind": "push" })).await;
        let numbered = |n| Event {
            event_id: format!("{id}{n}").into(),
            ..first.clone()
        };
        join_all((0..count).map(|n| self.accept(gateway, numbered(n)))).await;
    }

    pub(super) fn tally(&self, gateway: usize) -> Tally {
        self.journals[gateway].tally(&self.uid)
    }

    pub(super) fn backlog(&self, gateway: usize) -> u64 {
        self.tally(gateway).backlog
    }

    /// Waits until all events of a gateway are processed.
    pub(super) async fn finished_in(&self, gateway: usize) {
        let is_done = async || self.backlog(gateway) == 0;
        self.until("the backlog is finished", is_done).await;
    }

    pub(super) async fn close(self) {
        self.rig.close().await;
    }
}
