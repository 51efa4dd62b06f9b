//! Stands for the gateway around one journal's fan-out.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use serde_json::json;
use tokio::{task::JoinHandle, time::sleep};

use crate::*;
use api::decision::{Identity, QueueEntry};
use base::{
    Event, IngestorUid, Letter, Millis, PackedEvent, Position, RecordId, SpecDigest,
    locks::FairLock, testing::disk::SimDisk,
};
use decide::forward::{
    CompiledQueue, SharedEvent,
    records::{Arrival, EventRecords},
};
use journal::{
    Journal as _,
    facts::SubscriptionReport,
    fan_out::Group,
    wal::{Options, Wal, simulated::run_committer},
};

pub(super) type SharedListing = Arc<Mutex<Arc<Listing>>>;

const WHEN: &str = "subscriber.namespace == 'even' ? body.even : subscriber.namespace == 'picky' ? body.picky : true";

pub(super) fn destination() -> Name {
    Name::new("platform", "teams")
}

/// UIDs are the namespace, a dot and a number.
pub(super) fn identity(uid: &IngestorUid) -> Identity {
    let (namespace, _) = uid.0.split_once('.').unwrap();
    Identity {
        uid: uid.0.to_string(),
        namespace: namespace.to_owned(),
        namespace_uid: namespace.to_owned(),
        name: "hook".to_owned(),
    }
}

pub(super) fn queue_of(uid: &IngestorUid, destination: &str) -> CompiledQueue {
    let entry = QueueEntry {
        destination: destination.to_owned(),
        when: None,
        key: None,
    };
    CompiledQueue::new(identity(uid), entry).unwrap()
}

pub(super) fn publisher() -> CompiledQueue {
    queue_of(&IngestorUid("platform.0".into()), "teams")
}

fn subscriber_spec(uid: &IngestorUid) -> String {
    json!({ "ingestor": identity(uid), "isSubscriber": true }).to_string()
}

pub(super) struct Gateway {
    pub(super) wal: Arc<Wal>,
    pub(super) queues: Arc<dyn ForwardQueues>,
    pub(super) board: Arc<Board>,
    pub(super) disk: SimDisk,
    tasks: [JoinHandle<()>; 2],
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

struct Surroundings {
    large_body_lock: FairLock,
    wal: Arc<Wal>,
    queues: Arc<dyn ForwardQueues>,
    listing: SharedListing,
    listed_at: tokio::time::Instant,
}

impl Gateway {
    /// It has listed the subscribers after `listing_takes`.
    pub(super) fn start(
        disk: SimDisk,
        seed: u64,
        listing: &SharedListing,
        listing_takes: Duration,
        clock: &Arc<dyn Clock>,
    ) -> Self {
        // A team that stalls falls behind at about 1,000 events.
        let options = Options {
            segment_bytes: 256 << 10,
            total_bytes: 7 << 20,
            share_bytes: 3 << 20,
            letter_bytes: 1 << 20,
            ..Options::default()
        };
        let wal =
            Wal::open_manual(Arc::new(disk.clone()), options, Arc::clone(clock), seed).unwrap();
        let (queues, board) = (wal.forward_queues().unwrap(), Arc::<Board>::default());
        let host = Arc::new(Surroundings {
            large_body_lock: FairLock::default(),
            wal: Arc::clone(&wal),
            queues: Arc::clone(&queues),
            listing: Arc::clone(listing),
            listed_at: tokio::time::Instant::now() + listing_takes,
        });
        let spec =
            json!({ "namespaceSelector": { "matchLabels": { "admitted": "yes" } }, "when": WHEN });
        let feed = Feed {
            rules: Arc::new(Rules::new(serde_json::from_value(spec).unwrap())),
            is_open: true,
            publisher: host.clone(),
        };
        board.set_feed(&destination(), &publisher().id, Some(feed));
        let journal = (wal.log(), Arc::clone(&queues));
        let fan_out = FanOut::new(
            journal,
            Arc::clone(&board),
            host,
            Arc::clone(clock),
            &Registry::new(),
        );
        let (fan_out, committed) = (fan_out.unwrap().unwrap(), Arc::clone(&wal));
        // A kill loses what is staged during a turn.
        let turn = || sleep(Duration::from_millis(15));
        let sync = || sleep(Duration::from_millis(5)).map(Ok);
        let tasks = [
            tokio::spawn(async move { fan_out.run().await }),
            tokio::spawn(async move { run_committer(&committed, turn, sync).await }),
        ];
        Self {
            wal,
            queues,
            board,
            disk,
            tasks,
        }
    }

    pub(super) async fn put_subscriber(&self, uid: &IngestorUid) {
        let queue = queue_of(uid, "service");
        self.wal
            .put_spec(&queue.id, queue.text.as_str().into())
            .await
            .unwrap();
        self.wal
            .put_spec(uid, subscriber_spec(uid).into())
            .await
            .unwrap();
    }
}

impl Host for Surroundings {
    fn listing(&self) -> Option<Arc<Listing>> {
        (tokio::time::Instant::now() >= self.listed_at).then(|| Arc::clone(&self.listing.lock()))
    }

    fn inlet(&self, uid: &IngestorUid) -> Option<Arc<dyn Inlet>> {
        let spec = self.wal.spec_in_force(uid)?.digest;
        Some(Arc::new(OneQueue(
            uid.clone(),
            spec,
            queue_of(uid, "service"),
        )))
    }

    fn large_body_lock(&self) -> &FairLock {
        &self.large_body_lock
    }

    fn namespace_reader(&self, name: &str) -> Box<dyn NamespaceReader> {
        let label = if name == "stranger" { "no" } else { "yes" };
        let labels = BTreeMap::from([("admitted".to_owned(), label.to_owned())]);
        Box::new(Arc::new(Namespace::new(
            name,
            name.to_owned(),
            Millis(0),
            labels,
        )))
    }

    fn report(&self, _: &Name, _: Vec<(IngestorUid, SubscriptionReport)>) {}
}

impl NamespaceReader for Arc<Namespace> {
    fn read(&mut self, _: Option<Instant>) -> BoxFuture<'_, Result<Option<Self>, String>> {
        sleep(Duration::from_millis(30))
            .map(|()| Ok(Some(Self::clone(self))))
            .boxed()
    }
}

impl Publisher for Surroundings {
    fn may_share(&self) -> bool {
        true
    }

    fn note_sent(&self, _: &PackedEvent) {}

    fn store_dead_letter<'a>(
        &'a self,
        position: Position,
        copy: &'a PackedEvent,
        why: &'a str,
    ) -> BoxFuture<'a, bool> {
        let letter = Letter {
            index: 0,
            reason: "ExpressionErrors".into(),
            message: why.to_owned(),
        };
        let storing = self.queues.give_up(&copy.ingestor, position, letter);
        storing.map(|stored| stored == Ok(true)).boxed()
    }
}

struct OneQueue(IngestorUid, SpecDigest, CompiledQueue);

impl Inlet for OneQueue {
    fn groups(&self, shared: &SharedEvent<'_>, now: Millis) -> Vec<Group> {
        let event = Event {
            ingestor: self.0.clone(),
            spec: self.1,
            key: Some(shared.key(now)),
            ..shared.request().clone()
        };
        let queues = std::slice::from_ref(&self.2);
        writes_of(EventRecords::new(
            event,
            Arrival::Shared(shared),
            queues,
            true,
        ))
    }

    fn note_stored(&self, _: &PackedEvent, _: &[Group], _: RecordId) {}
}
