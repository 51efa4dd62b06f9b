//! Tests whom a round visits. The queues' tasks run only while a test waits.

use std::convert::Infallible;

use futures::FutureExt as _;
use http::{Request, Response};
use kube::{Client, client::Body};
use parking_lot::Mutex;
use serde_json::json;

use super::*;
use crate::forward::{EntryPolicy, Forwarder, IngestorTable, Pools};
use api::{decision::Identity, ingestor::Forward};
use base::{
    condition::Condition,
    tasks::Tasks,
    testing::{clock::ManualClock, disk::SimDisk},
    time::Clock,
};
use decide::forward::CompiledQueue;
use journal::{
    changes::{ChangeSet, Changes, Cursor},
    port::Log as _,
    wal::{Options, Wal},
};
use reports::facts::{ForwardProblem, ReplyMode};

#[derive(Debug, Default)]
struct Table {
    removed: Mutex<BTreeSet<QueueId>>,
    changes: Mutex<Changes<IngestorUid>>,
    last_states: Mutex<ForwardStates>,
}

impl IngestorTable for Table {
    fn entry_state(&self, queue: &QueueId) -> EntryState {
        if self.removed.lock().contains(queue) {
            EntryState::Removed
        } else {
            EntryState::Present
        }
    }

    fn entry_policy(&self, _: &QueueId) -> EntryPolicy {
        EntryPolicy::default()
    }

    fn reply_mode(&self, _: &IngestorUid, _: &str) -> Option<ReplyMode> {
        None
    }

    fn may_keep_history(&self, _: &IngestorUid) -> bool {
        false
    }

    fn needing_visit(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>) {
        self.changes.lock().since(cursor)
    }

    fn set_forward_states(&self, states: ForwardStates) {
        *self.last_states.lock() = states;
    }

    fn record_forward_problem(&self, _: &QueueId, _: ForwardProblem) {}

    fn is_refused(&self, _: &QueueId) -> bool {
        false
    }
}

fn uid(name: &str) -> IngestorUid {
    IngestorUid(name.into())
}

fn queue_of(ingestor: &str) -> QueueId {
    uid(ingestor).forward_queue("billing")
}

struct Bench {
    supervisor: Supervisor,
    table: Arc<Table>,
    wal: Arc<Wal>,
}

impl Bench {
    /// Gives each Ingestor an empty queue, and runs the first round.
    fn new(ingestors: &[&str]) -> Self {
        let clock: Arc<dyn Clock> = Arc::new(ManualClock::at(Millis(1_800_000_000_000)));
        let options = Options {
            segment_bytes: 256 << 10,
            total_bytes: 4 << 20,
            share_bytes: 2 << 20,
            letter_bytes: 6 << 10,
            ..Options::default()
        };
        let wal =
            Wal::open_manual(Arc::new(SimDisk::new(1)), options, Arc::clone(&clock), 1).unwrap();
        let table = Arc::<Table>::default();
        let silent_server = tower::service_fn(|_: Request<Body>| {
            std::future::pending::<Result<Response<Body>, Infallible>>()
        });
        let forwarder = Forwarder {
            watches_destinations: false,
            log: wal.log(),
            queues: wal.forward_queues(),
            open_writes: Arc::default(),
            ingestors: Arc::<Table>::clone(&table),
            client: Client::new(silent_server, "default"),
            objects: Arc::default(),
            attempts: None,
            failed_attempts: Arc::default(),
            requests: Arc::default(),
            fan_out: Arc::default(),
            namespaces: Vec::new(),
            clock,
            seed: 1,
            tasks: Tasks::new(),
            fetch: fetch::Options::default(),
            allowed_networks: Vec::new(),
            own_services: None,
            allows_loopback_replies: false,
            drill_sink: None,
            allowed_brokers: Vec::new(),
            pools: Pools::default(),
            has_lease: Condition::new(|| true),
        };
        let shared = Shared::new(forwarder, &prometheus::Registry::new()).unwrap();
        let mut bench = Self {
            supervisor: Supervisor::new(Arc::new(shared)),
            table,
            wal,
        };
        for ingestor in ingestors {
            bench.add_queue(ingestor);
        }
        assert_eq!(bench.round().len(), ingestors.len());
        bench
    }

    fn add_queue(&self, ingestor: &str) {
        let identity = Identity {
            uid: ingestor.to_owned(),
            name: ingestor.to_owned(),
            namespace: "shop".to_owned(),
            namespace_uid: "shop".to_owned(),
        };
        let entry: Forward = serde_json::from_value(json!({ "name": "billing" })).unwrap();
        let queue = CompiledQueue::new(identity, (&entry).into()).unwrap();
        let storing = self.wal.put_spec(&queue.id, queue.text.as_str().into());
        let mut storing = tokio::task::unconstrained(storing);
        while (&mut storing).now_or_never().transpose().unwrap().is_none() {
            self.wal.step();
        }
    }

    /// Returns the visited Ingestors.
    fn round(&mut self) -> Vec<IngestorUid> {
        self.supervisor.review_queues();
        self.table.last_states.lock().visited.clone()
    }

    fn queue(&mut self, ingestor: &str) -> &mut SupervisedQueue {
        self.supervisor.queues.get_mut(&queue_of(ingestor)).unwrap()
    }
}

#[tokio::test]
async fn idle_queues_are_visited_in_one_of_thirty_rounds() {
    let mut bench = Bench::new(&["a", "b"]);
    for _ in 1..30 {
        assert!(bench.round().is_empty());
        assert!(bench.queue("a").task.is_some());
    }
    assert_eq!(bench.round(), [uid("a"), uid("b")]);
}

#[tokio::test]
async fn a_change_causes_a_visit_of_its_ingestor_only() {
    let mut bench = Bench::new(&["a", "ab"]);
    bench.add_queue("new");
    assert_eq!(bench.round(), [uid("new")]);

    bench.table.removed.lock().insert(queue_of("a"));
    bench.table.changes.lock().note(&uid("a"));
    assert_eq!(bench.round(), [uid("a")]);
    let kept: Vec<_> = bench.supervisor.queues.keys().cloned().collect();
    assert_eq!(kept, [queue_of("ab"), queue_of("new")]);

    bench.table.changes.lock().note_all();
    assert_eq!(bench.round().len(), 3);
}

#[tokio::test]
async fn a_failing_queue_is_visited_until_it_has_recovered() {
    let mut bench = Bench::new(&["a", "b"]);
    let link = Arc::clone(&bench.queue("a").link);
    link.health.lock().failure = Some(problem(DestinationReason::Unreadable, "why"));
    link.has_reported.store(true, Relaxed);
    for _ in 0..3 {
        assert_eq!(bench.round(), [uid("a")]);
    }
    link.health.lock().failure = None;
    assert_eq!(bench.round(), [uid("a")]);
    assert!(bench.round().is_empty());
}

#[tokio::test]
async fn only_the_round_after_a_lookup_sweeps() {
    let mut bench = Bench::new(&["a"]);
    bench.queue("a").link.has_looked_up.store(true, Relaxed);
    for is_due in [true, false] {
        assert!(bench.supervisor.choose_visits().0.is_empty());
        assert_eq!(bench.supervisor.activity.take_sweep(), is_due);
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_queue_whose_task_has_ended_gets_another_in_the_next_round() {
    let mut bench = Bench::new(&["a"]);
    // This ends the task, while the supervisor still has a guard, as after a panic.
    bench.queue("a").task = Some(CancellationToken::new().drop_guard());
    tokio::time::sleep(REPORT_EVERY).await;
    assert!(!bench.queue("a").is_running());
    assert_eq!(bench.round(), [uid("a")]);
    assert!(bench.queue("a").is_running());
}
