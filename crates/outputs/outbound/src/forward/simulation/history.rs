//! Chooses the operations of one seed, then removes every cause of waiting, and expects all queues to empty.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use tokio::time::{sleep, timeout};

use super::{
    cluster::{
        AWAITED, BYSTANDER, DROPPING, DestinationName, DestinationSettings, ORDERED, TEAMS,
        ingestor_count,
    },
    fleet::Fleet,
    gateway::Capacity,
    ledger::{EventSpec, Promise, Violation},
    services::{Behaviour, RESPONSE_TIME},
    variable,
};
use base::{LogId, Millis, RecordId, testing::seeded::Seeded, time::Clock as _};
use journal::{OutcomeKind, port::Log as _};

const GATEWAYS: [LogId; 2] = [LogId(1), LogId(2)];

/// Small enough for a few hanging services to use up.
const MAX_REQUESTS: u32 = 16;

const OPERATIONS: usize = 30;

/// Time in which some event must leave once nothing fails: the longest wait for a retry, a timeout, and a pause.
const RECOVERY_SECONDS: u32 = 70;

const BYSTANDER_EVENT: EventSpec = EventSpec {
    destination: (BYSTANDER, AWAITED),
    ingestor: 0,
    key: 0,
    poison: None,
};

const BEHAVIOURS: [Behaviour; 9] = [
    Behaviour::Healthy,
    Behaviour::Healthy,
    Behaviour::Healthy,
    Behaviour::Slow,
    Behaviour::Responds(429),
    Behaviour::Responds(500),
    Behaviour::Responds(503),
    Behaviour::RefusesConnections,
    Behaviour::Hangs,
];

#[derive(Clone, Copy, Debug)]
enum Operation {
    Send,
    ChangeService,
    ChangeRateAndUrl,
    TogglePause,
    Prune,
    Restart,
    FailDisk,
    Skip,
    Discard,
    DiscardDeadLetters,
    Replay,
    Resend,
    FillJournal,
    HangTeam,
    BystanderOutage,
}

/// How often each is chosen, in relation to the others.
const WEIGHTS: [(Operation, usize); 15] = [
    (Operation::Send, 16),
    (Operation::ChangeService, 10),
    (Operation::ChangeRateAndUrl, 6),
    (Operation::TogglePause, 3),
    (Operation::Prune, 5),
    (Operation::Restart, 4),
    (Operation::FailDisk, 4),
    (Operation::Skip, 3),
    (Operation::Discard, 2),
    (Operation::DiscardDeadLetters, 1),
    (Operation::Replay, 3),
    (Operation::Resend, 3),
    (Operation::FillJournal, 1),
    (Operation::HangTeam, 1),
    (Operation::BystanderOutage, 1),
];

pub(super) struct History {
    fleet: Fleet,
    random: Seeded,
}

fn destinations_of(team: &'static str) -> [DestinationName; 3] {
    [ORDERED, AWAITED, DROPPING].map(|name| (team, name))
}

impl History {
    pub(super) async fn begin(seed: u64) -> Self {
        let capacity = Capacity {
            requests: MAX_REQUESTS,
            ..Capacity::default()
        };
        let (fleet, mut random) = (Fleet::start(seed, &GATEWAYS, capacity), Seeded::new(seed));
        for name in TEAMS
            .into_iter()
            .flat_map(destinations_of)
            .chain([BYSTANDER_EVENT.destination])
        {
            fleet.change_destination(name, |it| it.uid = random.uid().to_string());
            for number in 0..ingestor_count(name) {
                fleet
                    .cluster
                    .create_ingestor((name.0, number), random.uid().to_string());
            }
        }
        for log in GATEWAYS {
            fleet.read_ingestors(log);
        }
        sleep(Duration::from_millis(1_500)).await;
        Self { fleet, random }
    }

    pub(super) async fn run(mut self) -> Result<Vec<(usize, Millis)>, Violation> {
        let operations = WEIGHTS
            .map(|(operation, weight)| vec![operation; weight])
            .concat();
        for _ in 0..OPERATIONS {
            let (operation, log) = (self.pick(&operations), self.pick(&GATEWAYS));
            let destination = (
                self.pick(&TEAMS),
                self.pick(&[ORDERED, ORDERED, AWAITED, DROPPING]),
            );
            if variable("ZEN_FORWARD_SEED").is_some() {
                println!(
                    "{}: {operation:?} {destination:?} {log}",
                    self.fleet.ledger.clock.now().0
                );
            }
            self.apply(operation, destination, log).await;
            let record = self.fleet.accept(log, BYSTANDER_EVENT);
            self.expect_sent(record, 2 * RESPONSE_TIME, Promise::NoWaitForOthers)
                .await;
            self.wait_up_to(3_000).await;
            self.fleet.ledger.verdict()?;
        }
        self.recover().await;
        self.fleet.ledger.verdict()?;
        Ok(self.fleet.ledger.requests.lock().clone())
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.index(choices.len())].clone()
    }

    /// Waits for at least 2 ms, since events that are closer have no order.
    async fn wait_up_to(&mut self, millis: u64) {
        sleep(Duration::from_millis(2 + self.random.below(millis))).await;
    }

    async fn apply(&mut self, operation: Operation, destination: DestinationName, log: LogId) {
        let backlogs = self.fleet.backlogs(log);
        let queue = backlogs
            .get(self.random.index(backlogs.len()))
            .map(|(queue, _)| queue);
        match (operation, queue) {
            (Operation::Send, _) => self.send(destination, 30).await,
            (Operation::ChangeService, _) => {
                let behaviour = self.pick(&BEHAVIOURS);
                self.fleet.services.set(destination, behaviour);
            }
            (Operation::ChangeRateAndUrl, _) => {
                let rate = self.pick(&[None, Some(3), Some(10)]);
                self.fleet.change_destination(destination, |it| {
                    it.rate = rate;
                    it.url_number += 1;
                });
            }
            (Operation::TogglePause, _) => self
                .fleet
                .change_destination(destination, |it| it.is_paused ^= true),
            (Operation::Prune, _) => self.prune(destination, log).await,
            (Operation::Restart, _) => {
                self.send(destination, 8).await;
                self.fleet.restart(log, self.random.chance(60)).await;
            }
            (Operation::FailDisk, _) => self.fail_disk(destination, log).await,
            (Operation::Skip, Some(queue)) => self.fleet.skip_oldest(log, queue),
            (Operation::Discard, Some(queue)) => self.fleet.discard(log, queue),
            (Operation::Skip | Operation::Discard, None) => {}
            (Operation::DiscardDeadLetters, _) => self.fleet.discard_dead_letters(log),
            (Operation::Replay, _) => self.fleet.replay_all(log),
            (Operation::Resend, _) => self.resend(destination, log).await,
            (Operation::FillJournal, _) => self.fill_journal((destination.0, DROPPING), log).await,
            (Operation::HangTeam, _) => {
                for destination in destinations_of(destination.0) {
                    self.fleet.services.set(destination, Behaviour::Hangs);
                    self.send(destination, 30).await;
                }
            }
            (Operation::BystanderOutage, _) => self.bystander_outage(log).await,
        }
    }

    fn event_for(&mut self, destination: DestinationName) -> EventSpec {
        EventSpec {
            destination,
            ingestor: self.random.index(ingestor_count(destination)),
            key: self.random.below(3),
            poison: self
                .random
                .chance(10)
                .then(|| self.pick(&[422, 422, 422, 500])),
        }
    }

    async fn send(&mut self, destination: DestinationName, count: usize) {
        // Droppable events must not fill the journal in the seconds for which they are always kept.
        let (count, gap_millis) = if destination.1 == DROPPING {
            (count / 4, 400)
        } else {
            (count, 20)
        };
        for _ in 0..count {
            let (log, event) = (self.pick(&GATEWAYS), self.event_for(destination));
            self.fleet.accept(log, event);
            self.wait_up_to(gap_millis).await;
        }
    }

    /// Deletes an Ingestor, mostly with its Destination, and creates both again. One gateway's watch lags.
    async fn prune(&mut self, destination: DestinationName, lagging: LogId) {
        self.send(destination, 12).await;
        let ingestor = (
            destination.0,
            self.random.index(ingestor_count(destination)),
        );
        self.fleet.cluster.ingestors.lock().remove(&ingestor);
        let deleted = self
            .random
            .chance(70)
            .then(|| self.fleet.cluster.delete_destination(destination));
        let prompt = GATEWAYS.into_iter().find(|it| *it != lagging).unwrap();
        self.fleet.read_ingestors(prompt);
        self.wait_up_to(5_000).await;
        match self.random.below(3) {
            0 => self.fleet.restart(lagging, true).await,
            1 => self.fleet.read_ingestors(lagging),
            _ => {}
        }
        if let Some(settings) = deleted {
            let uid = self.random.uid().to_string();
            self.fleet.change_destination(destination, |it| {
                *it = DestinationSettings { uid, ..settings }
            });
            self.wait_up_to(3_000).await;
        }
        self.fleet
            .cluster
            .create_ingestor(ingestor, self.random.uid().to_string());
        for log in [prompt, lagging] {
            self.fleet.read_ingestors(log);
            self.send(destination, 8).await;
            self.wait_up_to(1_000).await;
        }
    }

    async fn fail_disk(&mut self, destination: DestinationName, log: LogId) {
        let queues = &self.fleet.gateway(log).queues;
        let fault = self.pick(&[
            &queues.fails_writes,
            &queues.fails_writes,
            &queues.fails_reads,
        ]);
        fault.store(true, Relaxed);
        self.send(destination, 12).await;
        self.wait_up_to(8_000).await;
        fault.store(false, Relaxed);
    }

    async fn resend(&mut self, destination: DestinationName, log: LogId) {
        let (event, keys) = (self.event_for(destination), self.pick(&[1, 20]));
        for number in 0..50 {
            self.fleet.resend(
                log,
                EventSpec {
                    key: number % keys,
                    poison: None,
                    ..event
                },
            );
        }
        self.wait_up_to(500).await;
        self.send(destination, 12).await;
    }

    async fn fill_journal(&mut self, destination: DestinationName, log: LogId) {
        self.fleet
            .services
            .set(destination, Behaviour::Responds(503));
        for _ in 0..80 {
            let event = self.event_for(destination);
            self.fleet.accept(log, event);
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Lets one event wait for a minute, until its service is back or its Destination is corrected.
    async fn bystander_outage(&mut self, log: LogId) {
        let (destination, wrong_url) = (BYSTANDER_EVENT.destination, Behaviour::Responds(404));
        let behaviour = self.pick(&[
            Behaviour::RefusesConnections,
            Behaviour::Responds(503),
            wrong_url,
        ]);
        self.fleet.services.set(destination, behaviour);
        let record = self.fleet.accept(log, BYSTANDER_EVENT);
        sleep(Duration::from_mins(1)).await;
        self.fleet.services.set(destination, Behaviour::Healthy);
        let mut limit = Duration::from_secs(6);
        if behaviour == wrong_url {
            self.fleet.change_destination(destination, |_| {});
            limit = Duration::from_millis(1_100);
        }
        self.expect_sent(record, limit, Promise::Recovery).await;
    }

    /// Lets an event come while its journal has no lease. Returns the number of requests until the lease is back.
    pub(super) async fn lose_lease(self) -> Result<usize, Violation> {
        let gateway = self.fleet.gateway(GATEWAYS[0]);
        gateway.has_lease.store(false, Relaxed);
        let record = self.fleet.accept(GATEWAYS[0], BYSTANDER_EVENT);
        assert!(record.is_some());
        sleep(Duration::from_mins(1)).await;
        let requests = self.fleet.ledger.requests.lock().len();
        gateway.has_lease.store(true, Relaxed);
        self.expect_sent(record, Duration::from_secs(1), Promise::Recovery)
            .await;
        self.fleet.ledger.verdict().map(|()| requests)
    }

    /// Waits for an event as its sender does with `response.after`.
    async fn expect_sent(&self, record: Option<RecordId>, limit: Duration, promise: Promise) {
        let Some(record) = record else { return };
        let wal = &self.fleet.gateway(record.log).queues.wal;
        match timeout(limit, wal.ended(record)).await {
            Ok(Some(outcome)) if outcome.end == OutcomeKind::Observed => {}
            other => self
                .fleet
                .ledger
                .report(promise, format!("{record}: {other:?} after {limit:?}")),
        }
    }

    async fn recover(&mut self) {
        let fleet = &self.fleet;
        // Deleted Ingestors' events must arrive without a successor, too.
        if self.random.chance(30) {
            fleet.cluster.ingestors.lock().clear();
        }
        for destination in TEAMS.into_iter().flat_map(destinations_of) {
            fleet.services.set(destination, Behaviour::Responds(204));
            if fleet.cluster.destinations.lock()[&destination].is_paused {
                fleet.change_destination(destination, |it| it.is_paused = false);
            }
        }
        // Rejections that are under way must not fill the room again.
        sleep(5 * RESPONSE_TIME).await;
        for log in GATEWAYS {
            fleet.read_ingestors(log);
            fleet.discard_dead_letters(log);
        }
        let backlogs = || GATEWAYS.map(|log| fleet.backlogs(log)).concat();
        let mut stalled_seconds = 0;
        while !backlogs().is_empty() && stalled_seconds < RECOVERY_SECONDS {
            let before = backlogs();
            sleep(Duration::from_secs(1)).await;
            stalled_seconds = if backlogs() == before {
                stalled_seconds + 1
            } else {
                0
            };
        }
        let promise = if backlogs().is_empty() {
            Promise::Accounting
        } else {
            Promise::Recovery
        };
        fleet.ledger.expect_all_settled(promise);
        sleep(Duration::from_secs(5)).await;
        for log in GATEWAYS {
            let catalog = &fleet.gateway(log).catalog;
            let states = catalog.states.lock();
            if let Some(failing) = states
                .by_ingestor
                .values()
                .flatten()
                .find(|it| it.failure.is_some())
            {
                fleet.ledger.report(
                    Promise::Recovery,
                    format!("an empty queue reports {failing:?}"),
                );
            }
        }
    }
}
