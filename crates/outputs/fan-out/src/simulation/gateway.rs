//! Stands for the gateway around one journal's fan-out.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{task::JoinHandle, time::sleep};

use crate::*;
use api::{
    DestinationStatus,
    decision::{Identity, QueueEntry},
};
use base::{
    Event, Group, IngestorUid, Millis, Origin, PackedHeaders, PayloadDigest, RecordId, SpecDigest,
    locks::FairLock, testing::disk::SimDisk,
};
use decide::forward::{
    CompiledQueue, SharedEvent,
    owed::TeamState,
    records::{Arrival, EventRecords},
};
use journal::{
    port::Log as _,
    wal::{Options, Wal, simulated::run_committer},
};
use reports::facts::SubscriptionReport;

/// What the API server has.
pub(super) struct Manifests {
    pub(super) listing: Arc<Listing>,
    pub(super) namespaces: BTreeMap<String, Arc<Namespace>>,
    pub(super) when: &'static str,
    pub(super) is_suspended: bool,
    pub(super) status: DestinationStatus,
}

pub(super) type SharedManifests = Arc<Mutex<Manifests>>;

impl Manifests {
    pub(super) fn new(when: &'static str) -> SharedManifests {
        Arc::new(Mutex::new(Self {
            listing: Arc::default(),
            namespaces: BTreeMap::new(),
            when,
            is_suspended: false,
            status: DestinationStatus::default(),
        }))
    }

    /// Creates or changes a Namespace, whose UID follows from its age. Only the label `admitted` admits it.
    pub(super) fn put_namespace(&mut self, name: &str, created_at: Millis, labels: &[&str]) {
        let labels = labels.iter().map(|it| (it.to_string(), "yes".to_owned()));
        let namespace = Namespace::new(
            name,
            format!("{name}-{}", created_at.0),
            created_at,
            labels.collect(),
        );
        self.namespaces.insert(name.to_owned(), Arc::new(namespace));
    }
}

/// Returns the publisher's copy of a new event.
pub(super) fn shared_copy(number: usize, body: &Value, accepted_at: Millis) -> Event {
    let publisher = [publisher()];
    let request = Event {
        ingestor: publisher[0].id.clone(),
        spec: SpecDigest::of(""),
        event_id: number.to_string().into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at,
        origin: Origin::Request,
        traceparent: None,
        headers: PackedHeaders::new(&[("content-type", "application/json")]),
        query: "".into(),
        body: body.to_string().into(),
    };
    let records = EventRecords::new(request.clone(), Arrival::Request(None), &publisher, true);
    records.group.copies[0].clone()
}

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
    pub(super) host: Arc<Surroundings>,
    tasks: [JoinHandle<()>; 2],
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

pub(super) struct Surroundings {
    large_body_lock: FairLock,
    wal: Arc<Wal>,
    manifests: SharedManifests,
    pub(super) reports: Mutex<Vec<(IngestorUid, SubscriptionReport)>>,
    /// The losses that the publisher was told of, by namespace and event.
    pub(super) dropped: Mutex<Vec<(String, usize)>>,
    listed_at: tokio::time::Instant,
}

impl Gateway {
    /// It has listed the subscribers after `listing_takes`.
    pub(super) fn start(
        disk: SimDisk,
        seed: u64,
        manifests: &SharedManifests,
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
        let (queues, board) = (wal.forward_queues(), Arc::<Board>::default());
        let host = Arc::new(Surroundings {
            large_body_lock: FairLock::default(),
            wal: Arc::clone(&wal),
            manifests: Arc::clone(manifests),
            reports: Mutex::default(),
            dropped: Mutex::default(),
            listed_at: tokio::time::Instant::now() + listing_takes,
        });
        let journal = (wal.log(), Arc::clone(&queues));
        let fan_out = FanOut::new(
            journal,
            Arc::clone(&board),
            host.clone(),
            Arc::clone(clock),
            &Registry::new(),
        );
        let (running, committed) = (fan_out.unwrap(), Arc::clone(&wal));
        // A kill loses what is staged during a turn.
        let turn = || sleep(Duration::from_millis(15));
        let sync = || sleep(Duration::from_millis(5)).map(Ok);
        let tasks = [
            tokio::spawn(async move { running.run().await }),
            tokio::spawn(async move { run_committer(&committed, turn, sync).await }),
        ];
        let gateway = Self {
            wal,
            queues,
            board,
            disk,
            host,
            tasks,
        };
        gateway.read_destination();
        gateway
    }

    pub(super) fn read_destination(&self) {
        let manifests = self.host.manifests.lock();
        let spec = json!({ "namespaceSelector": { "matchLabels": { "admitted": "yes" } }, "when": manifests.when });
        let feed = Feed {
            rules: Arc::new(Rules::new(
                serde_json::from_value(spec).unwrap(),
                Some(&manifests.status),
            )),
            is_open: !manifests.is_suspended,
            publisher: self.host.clone(),
        };
        self.board
            .set_feed(&destination(), &publisher().id, Some(feed));
    }

    pub(super) fn stop_fan_out(&self) {
        self.tasks[0].abort();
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
        (tokio::time::Instant::now() >= self.listed_at)
            .then(|| Arc::clone(&self.manifests.lock().listing))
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
        Box::new(NamedNamespace(Arc::clone(&self.manifests), name.to_owned()))
    }

    fn is_accepting(&self, _: &QueueId) -> bool {
        true
    }

    fn report(&self, _: &Name, reports: Vec<(IngestorUid, SubscriptionReport)>) {
        *self.reports.lock() = reports;
    }
}

struct NamedNamespace(SharedManifests, String);

impl NamespaceReader for NamedNamespace {
    fn read(
        &mut self,
        _: Option<Instant>,
    ) -> BoxFuture<'_, Result<Option<Arc<Namespace>>, String>> {
        sleep(Duration::from_millis(30))
            .map(|()| Ok(self.0.lock().namespaces.get(&self.1).cloned()))
            .boxed()
    }
}

impl Publisher for Surroundings {
    fn may_share(&self) -> bool {
        true
    }

    fn note(&self, note: &Note<'_>) {
        if matches!(note.end, End::Dropped(_)) {
            let number: usize = note.copy.event_id.parse().unwrap();
            let teams = (note.changes)()
                .remove(&TeamState::Dropped)
                .unwrap_or_default();
            self.dropped
                .lock()
                .extend(teams.iter().map(|it| (Name::parse(it).namespace, number)));
        }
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
        writes_of(EventRecords::new(event, Arrival::Shared(shared), queues, true).group)
    }

    fn is_ordered(&self) -> bool {
        true
    }

    fn note_stored(&self, _: &Event, _: &[Group], _: RecordId) {}
}
