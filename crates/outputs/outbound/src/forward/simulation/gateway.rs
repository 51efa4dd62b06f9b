//! Starts a `Forwarder` on a journal, and gives it the Ingestors as a gateway's catalog does.

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;

use super::{
    Mistake,
    cluster::{AWAITED, Cluster, DROPPING, IngestorName, ORDERED, REPLYING, entries_of},
    ledger::Ledger,
    queues::Queues,
};
use crate::forward::{
    EntryOrder, EntryPolicy, EntryState, ForwardStates, Forwarder, IngestorTable, Pools,
    WaitingSenders,
    budget::{MAX_REQUESTS, request_cost},
};
use base::{
    IngestorUid, QueueId, condition::Condition, pool::FairPool, tasks::Tasks,
    testing::disk::SimDisk, time::Clock,
};
use decide::forward::{CompiledQueue, StoredPolicy};
use journal::{
    changes::{ChangeSet, Changes, Cursor},
    port::{Endpoints as _, Log as _},
    wal::{Options, Wal},
};
use reports::{
    facts::{ForwardProblem, ReplyMode},
    pace::Paced,
};

/// The memory and the disk of each gateway.
#[derive(Clone, Copy, Debug)]
pub(super) struct Capacity {
    pub(super) requests: u32,
    pub(super) journal_bytes: u64,
    /// `None`: as much as a real gateway has.
    pub(super) turns_bytes: Option<u32>,
}

impl Default for Capacity {
    /// The journal is small enough for a history to fill it.
    fn default() -> Self {
        Self {
            requests: MAX_REQUESTS,
            journal_bytes: 4 << 20,
            turns_bytes: None,
        }
    }
}

impl Capacity {
    fn journal_options(self) -> Options {
        Options {
            segment_bytes: 256 << 10,
            total_bytes: self.journal_bytes,
            share_bytes: self.journal_bytes / 2,
            letter_bytes: 6 << 10,
            ..Options::default()
        }
    }

    fn pools(self) -> Pools {
        let mut pools = Pools::with_bytes(self.requests * request_cost(0));
        pools.turns = self.turns_bytes.map_or(pools.turns, FairPool::new);
        pools
    }
}

#[derive(Debug, Default)]
pub(super) struct Catalog {
    /// By Ingestor and Destination. `None` until the Ingestors are read.
    entries: Mutex<Option<BTreeMap<(IngestorName, String), CompiledQueue>>>,
    changes: Mutex<Changes<IngestorUid>>,
    pub(super) states: Mutex<ForwardStates>,
}

impl IngestorTable for Catalog {
    fn entry_state(&self, queue: &QueueId) -> EntryState {
        match &*self.entries.lock() {
            Some(entries) if entries.values().all(|it| it.id != *queue) => {
                EntryState::IngestorDeleted
            }
            _ => EntryState::Present,
        }
    }

    fn entry_policy(&self, queue: &QueueId) -> EntryPolicy {
        let mut policy = EntryPolicy::default();
        let Some(entries) = &*self.entries.lock() else {
            if !Mistake::SendsBeforeIngestorsAreRead.is_planted() {
                policy.order = EntryOrder::Unknown;
            }
            return policy;
        };
        match entries
            .values()
            .find(|it| it.id == *queue)
            .map(CompiledQueue::destination)
        {
            Some(ORDERED) => policy.order = EntryOrder::Ordered,
            Some(AWAITED) => {
                policy.is_awaited = !Mistake::AwaitedEventsAreCommittedLate.is_planted()
            }
            Some(DROPPING) => policy.dropping_entries = Some(NonZeroUsize::MIN),
            _ => {}
        }
        policy
    }

    fn reply_mode(&self, ingestor: &IngestorUid, destination: &str) -> Option<ReplyMode> {
        let (entries, id) = (self.entries.lock(), ingestor.forward_queue(destination));
        let (((namespace, _), _), _) = entries.as_ref()?.iter().find(|(_, it)| it.id == id)?;
        let replies =
            (*namespace, destination) == REPLYING && !Mistake::QueueIgnoresReply.is_planted();
        replies.then_some(ReplyMode::WithFallback)
    }

    fn may_keep_history(&self, _: &IngestorUid) -> bool {
        false
    }

    fn needing_visit(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>) {
        self.changes.lock().since(cursor)
    }

    fn set_forward_states(&self, states: ForwardStates) {
        let mut shown = self.states.lock();
        shown
            .by_ingestor
            .retain(|uid, _| !states.visited.contains(uid));
        shown.by_ingestor.extend(states.by_ingestor);
        shown.orphans_by_destination = states.orphans_by_destination;
    }

    fn record_forward_problem(&self, _: &QueueId, _: ForwardProblem) {}

    fn is_refused(&self, _: &QueueId) -> bool {
        false
    }
}

pub(super) struct Gateway {
    pub(super) queues: Arc<Queues>,
    pub(super) catalog: Arc<Catalog>,
    pub(super) paced: Arc<dyn Paced>,
    pub(super) has_lease: Arc<AtomicBool>,
    pub(super) waiting_senders: Arc<WaitingSenders>,
    pub(super) room_for_turns: FairPool,
    disk: Arc<SimDisk>,
    tasks: Tasks,
}

impl Gateway {
    /// `number` becomes the id of a new journal.
    pub(super) fn start(
        number: u64,
        disk: SimDisk,
        capacity: Capacity,
        cluster: &Arc<Cluster>,
        ledger: &Arc<Ledger>,
    ) -> Arc<Self> {
        let (disk, clock): (_, Arc<dyn Clock>) = (Arc::new(disk), Arc::new(ledger.clock));
        let wal = Wal::open_manual(
            disk.clone(),
            capacity.journal_options(),
            clock.clone(),
            number,
        )
        .unwrap();
        let queues = Arc::new(Queues {
            real: wal.forward_queues(),
            wal,
            ledger: Arc::clone(ledger),
            fails_writes: false.into(),
            fails_reads: false.into(),
            read_events: 0.into(),
        });
        let (catalog, tasks) = (Arc::<Catalog>::default(), Tasks::new());
        let has_lease = Arc::new(AtomicBool::new(true));
        let lease = Arc::clone(&has_lease);
        let forwarder = Forwarder {
            watches_destinations: true,
            log: queues.wal.log(),
            queues: queues.clone(),
            open_writes: Arc::default(),
            ingestors: catalog.clone(),
            client: cluster.client(),
            objects: Arc::default(),
            attempts: None,
            failed_attempts: Arc::default(),
            requests: Arc::default(),
            fan_out: Arc::default(),
            namespaces: Vec::new(),
            clock,
            seed: number,
            tasks: tasks.clone(),
            fetch: fetch::Options::default(),
            allowed_networks: Vec::new(),
            own_services: None,
            allows_loopback_replies: false,
            drill_sink: None,
            allowed_brokers: Vec::new(),
            pools: capacity.pools(),
            has_lease: Condition::new(move || lease.load(Relaxed)),
        };
        let waiting_senders = Arc::clone(&forwarder.pools.waiting_senders);
        let room_for_turns = forwarder.pools.turns.clone();
        let paced = forwarder.start(&prometheus::Registry::new()).unwrap();
        Arc::new(Self {
            queues,
            catalog,
            paced,
            has_lease,
            waiting_senders,
            room_for_turns,
            disk,
            tasks,
        })
    }

    /// Returns the disk after a power cut.
    pub(super) async fn stop(&self) -> SimDisk {
        self.tasks.stop(Duration::from_secs(5)).await.unwrap();
        let disk = self.disk.fork();
        disk.crash();
        disk
    }

    pub(super) fn read_ingestors(&self, cluster: &Cluster) {
        let (wal, ingestors) = (&self.queues.wal, cluster.ingestors.lock());
        let mut entries = BTreeMap::new();
        for (name, identity) in &*ingestors {
            for entry in entries_of(*name) {
                let queue = CompiledQueue::new(identity.clone(), (&entry).into()).unwrap();
                let queue = queue.with_policy(StoredPolicy::of(&entry, None)).unwrap();
                self.queues
                    .complete(wal.put_spec(&queue.id, queue.text.as_str().into()))
                    .unwrap();
                entries.insert((*name, entry.name), queue);
            }
        }
        for (uid, _) in wal.tallies() {
            if ingestors.values().all(|it| *it.uid != *uid.0) {
                self.queues.complete(wal.forget(&uid)).unwrap();
            }
        }
        *self.catalog.entries.lock() = Some(entries);
        self.catalog.changes.lock().note_all();
    }

    pub(super) fn advises_cancel(&self) -> bool {
        let states = self.catalog.states.lock();
        let mut queues = states.by_ingestor.values().flatten();
        queues.any(|it| it.breaking_event.is_some())
    }

    pub(super) fn queue(&self, ingestor: IngestorName, destination: &str) -> Option<CompiledQueue> {
        self.catalog
            .entries
            .lock()
            .as_ref()?
            .get(&(ingestor, destination.to_owned()))
            .cloned()
    }
}
