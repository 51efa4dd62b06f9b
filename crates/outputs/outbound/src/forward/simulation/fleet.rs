//! Puts the simulated parts together, and does to them what senders, operators and Kubernetes do.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use serde_json::Value;
use tokio::time::sleep;

use super::{
    cluster::{Cluster, DROPPING, DestinationName, DestinationSettings, EXPIRE_AFTER, REPLYING},
    gateway::{Capacity, Gateway},
    ledger::{EventSpec, Ledger, Outcome, Promise},
    owner::{self, RunningGateways},
    services::{NUMBER_HEADER, Services},
};
use base::{
    Event, Letter, LetterId, LogId, Millis, Origin, PackedHeaders, PayloadDigest, Position,
    QueueId, RecordId, SpecDigest,
    tasks::Tasks,
    testing::{disk::SimDisk, seeded::Seeded},
    time::Clock as _,
};
use decide::forward::records::{Arrival, EventRecords};
use journal::{
    Appended,
    port::{Letters as _, Log as _},
};

/// Only these events are large, so a journal that refuses a sender has kept too many of them. Poisonous ones are
/// small, to fit into the room for dead letters.
const DROPPABLE_BODY_BYTES: usize = 48 << 10;

pub(super) struct Fleet {
    pub(super) cluster: Arc<Cluster>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) services: Arc<Services>,
    gateways: RunningGateways,
    capacity: Capacity,
}

impl Fleet {
    pub(super) fn start(seed: u64, logs: &[LogId], capacity: Capacity) -> Self {
        let (cluster, ledger) = (Arc::<Cluster>::default(), Ledger::new());
        let start = |log: LogId| {
            (
                log,
                Gateway::start(
                    log.0.into(),
                    SimDisk::new(seed).with_costly_syncs(seed % 4 == 3),
                    capacity,
                    &cluster,
                    &ledger,
                ),
            )
        };
        let gateways = RunningGateways::default();
        gateways.lock().extend(logs.iter().copied().map(start));
        Tasks::new().spawn(
            "owner",
            owner::run(cluster.clone(), gateways.clone(), logs.to_vec()),
        );
        Self {
            services: Services::start(ledger.clone()),
            cluster,
            ledger,
            gateways,
            capacity,
        }
    }

    /// Creates the only Destination, with this `spec.http`, and so many Ingestors for it.
    pub(super) async fn set_up(
        &self,
        seed: u64,
        destination: DestinationName,
        http: &Value,
        ingestors: usize,
    ) {
        let mut random = Seeded::new(seed);
        self.change_destination(destination, |it| {
            it.uid = random.uid().to_string();
            it.http = Some(http.clone());
        });
        for number in 0..ingestors {
            let (name, uid) = ((destination.0, number), random.uid().to_string());
            self.cluster.create_ingestor(name, uid);
        }
        for log in self.logs() {
            self.read_ingestors(log);
        }
        // Supervisors find new queues once a second.
        sleep(Duration::from_millis(1_500)).await;
    }

    fn logs(&self) -> Vec<LogId> {
        self.gateways.lock().keys().copied().collect()
    }

    /// Waits until no event waits, and reports those that have no outcome after `limit`.
    pub(super) async fn drain(&self, limit: Duration) {
        let is_drained = || self.logs().iter().all(|it| self.backlogs(*it).is_empty());
        let deadline = self.ledger.clock.now().plus(limit);
        while !is_drained() && self.ledger.clock.now() < deadline {
            sleep(Duration::from_secs(1)).await;
        }
        self.ledger.expect_all_settled(Promise::Accounting);
    }

    pub(super) fn gateway(&self, log: LogId) -> Arc<Gateway> {
        self.gateways.lock()[&log].clone()
    }

    pub(super) fn read_ingestors(&self, log: LogId) {
        self.ledger.hang_up(log);
        self.gateway(log).read_ingestors(&self.cluster);
    }

    pub(super) fn change_destination(
        &self,
        name: DestinationName,
        change: impl FnOnce(&mut DestinationSettings),
    ) {
        let mut settings = self
            .cluster
            .destinations
            .lock()
            .get(&name)
            .cloned()
            .unwrap_or_default();
        change(&mut settings);
        self.ledger.note_settings(name, settings.clone());
        self.cluster.put_destination(name, settings);
    }

    /// A gateway that is killed stores nothing more.
    pub(super) async fn restart(&self, log: LogId, is_killed: bool) {
        let gateway = self.gateways.lock().remove(&log).unwrap();
        gateway.queues.fails_writes.store(is_killed, Relaxed);
        let disk = gateway.stop().await;
        self.ledger.hang_up(log);
        sleep(Duration::from_secs(1)).await;
        let gateway = Gateway::start(
            log.0.into(),
            disk,
            self.capacity,
            &self.cluster,
            &self.ledger,
        );
        self.gateways.lock().insert(log, gateway);
        sleep(Duration::from_millis(700)).await;
        self.read_ingestors(log);
        sleep(Duration::from_secs(1)).await;
    }

    /// Stores a new event. `None`: the gateway has no such Ingestor, or no room.
    pub(super) fn accept(&self, log: LogId, event: EventSpec) -> Option<RecordId> {
        self.store(log, event, Origin::Request, self.ledger.clock.now())
    }

    pub(super) fn resend(&self, log: LogId, event: EventSpec) {
        let record = RecordId {
            log,
            position: Position(0),
        };
        let origin = Origin::Replay {
            letter: LetterId {
                record,
                index: decide::pipeline::WHOLE,
            },
        };
        self.store(
            log,
            event,
            origin,
            self.ledger.clock.now().minus(Duration::from_hours(1)),
        );
    }

    pub(super) fn replay_all(&self, log: LogId) {
        let queues = &self.gateway(log).queues;
        for letter in queues.complete(queues.wal.letters(None, 100)) {
            if !letter.replayed {
                let origin = Origin::Replay { letter: letter.id };
                self.store(
                    log,
                    self.ledger.event_at(letter.id.record),
                    origin,
                    letter.accepted_at,
                );
            }
        }
    }

    fn store(
        &self,
        log: LogId,
        spec: EventSpec,
        origin: Origin,
        accepted_at: Millis,
    ) -> Option<RecordId> {
        let (gateway, (namespace, destination)) = (self.gateway(log), spec.destination);
        let queue = gateway.queue((namespace, spec.ingestor), destination)?;
        let (number, is_replay) = (
            self.ledger.next_number().to_string(),
            origin != Origin::Request,
        );
        let body_bytes = if destination == DROPPING && !is_replay && spec.poison.is_none() {
            DROPPABLE_BODY_BYTES
        } else {
            0
        };
        let event = Event {
            ingestor: queue.id.clone(),
            spec: SpecDigest::of(""),
            event_id: number.as_str().into(),
            key: None,
            payload: PayloadDigest([0; 32]),
            accepted_at,
            origin,
            traceparent: None,
            headers: PackedHeaders::new(&[(NUMBER_HEADER, number), ("key", spec.key.to_string())]),
            query: Box::default(),
            body: vec![0; body_bytes].into(),
        };
        let records = EventRecords::new(event.clone(), Arrival::Request(None), &[queue], true);
        let copy = records.group.copies[0].clone();
        let sender = (spec.destination == REPLYING && !is_replay).then(|| {
            let key = (copy.ingestor.clone(), copy.event_id.clone());
            gateway
                .waiting_senders
                .register(key, self.ledger.clock.instant() + EXPIRE_AFTER)
        });
        match gateway
            .queues
            .complete(gateway.queues.wal.append(&copy.into(), None))
        {
            Ok(Appended::Accepted(record)) => {
                self.ledger.note_copy(
                    spec,
                    records.group.event.ingestor,
                    record,
                    is_replay,
                    sender,
                );
                Some(record)
            }
            refused => {
                self.ledger.report(
                    Promise::SendersAreAccepted,
                    format!("{refused:?} for {spec:?}"),
                );
                None
            }
        }
    }

    /// Returns each queue in which events wait, with their number.
    pub(super) fn backlogs(&self, log: LogId) -> Vec<(QueueId, u64)> {
        let tallies = self.gateway(log).queues.real.tallies().into_iter();
        tallies
            .map(|(queue, tally)| (queue, tally.backlog))
            .filter(|(_, count)| *count > 0)
            .collect()
    }

    pub(super) fn skip_oldest(&self, log: LogId, queue: &QueueId) {
        let queues = &self.gateway(log).queues;
        let letter = Letter {
            index: 0,
            reason: "Skipped".into(),
            message: String::new(),
        };
        let oldest = queues.waiting(queue)[0];
        if queues
            .complete(queues.real.give_up(queue, oldest, letter))
            .unwrap()
        {
            queues.settle(&[oldest], Outcome::Removed);
        }
    }

    pub(super) fn discard(&self, log: LogId, queue: &QueueId) {
        let queues = &self.gateway(log).queues;
        queues.settle(&queues.waiting(queue), Outcome::Removed);
        queues
            .complete(queues.real.discard(queue, queues.real.highest_position()))
            .unwrap();
    }

    pub(super) fn discard_dead_letters(&self, log: LogId) {
        let queues = &self.gateway(log).queues;
        for (queue, _) in queues.real.letter_counts() {
            queues
                .complete(queues.real.discard_letters(&queue, self.ledger.clock.now()))
                .unwrap();
        }
    }
}
