//! One gateway with two teams, the operations of their people, and the ledger of (event, team).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::sleep;

use super::{
    Verdict,
    gateway::{Gateway, Manifests, SharedManifests, destination, publisher, shared_copy},
};
use crate::{Name, Subscriber, SubscriberState};
use base::{
    Event, IngestorUid, Millis, Origin, Position, QueueId,
    testing::{clock::RuntimeClock, disk::SimDisk},
    time::Clock,
};
use decide::forward::{
    header,
    owed::{OWED_HEADER, debts_of},
};
use journal::{
    DeadLetter,
    port::{Letters as _, Log as _},
};

pub(super) const TEAMS: [&str; 2] = ["a", "b"];

/// Without the first a team isn't admitted, and without the second `when` fails for it.
pub(super) const LABELS: &[&str] = &["admitted", "live"];
pub(super) const WHEN: &str = "subscriber.labels['live'] == 'yes'";

/// Of such events, a team has room for 14, the dead letters for 5, and the publisher for 31.
pub(super) const LARGE: usize = 100_000;

/// Lets hours pass without their timers.
#[derive(Debug)]
struct JumpingClock(RuntimeClock, Mutex<Duration>);

impl Clock for JumpingClock {
    fn now(&self) -> Millis {
        self.0.now().plus(*self.1.lock())
    }

    fn instant(&self) -> Instant {
        self.0.instant()
    }

    fn own(&self) -> Millis {
        self.now()
    }
}

pub(super) struct Site {
    pub(super) gateway: Gateway,
    pub(super) manifests: SharedManifests,
    clock: Arc<JumpingClock>,
    /// The teams whose service is down.
    pub(super) stalled: BTreeSet<&'static str>,
    /// The Ingestors that each team has had. A new one has no idempotency keys that could hide a repeat.
    uids: Vec<(&'static str, IngestorUid)>,
    pub(super) accepted: usize,
    pub(super) refused: usize,
    pub(super) got: BTreeMap<&'static str, Vec<usize>>,
    pub(super) dropped: BTreeSet<(String, usize)>,
}

fn start_gateway(disk: SimDisk, manifests: &SharedManifests, clock: Arc<dyn Clock>) -> Gateway {
    Gateway::start(disk, 0, manifests, Duration::ZERO, &clock)
}

impl Site {
    pub(super) async fn start() -> Self {
        let clock = Arc::new(JumpingClock(
            RuntimeClock::at(Millis(1_800_000_000_000)),
            Mutex::default(),
        ));
        let manifests = Manifests::new(WHEN);
        let mut site = Self {
            gateway: start_gateway(SimDisk::new(0), &manifests, clock.clone()),
            manifests,
            clock,
            stalled: BTreeSet::new(),
            uids: Vec::new(),
            accepted: 0,
            refused: 0,
            got: TEAMS.map(|it| (it, Vec::new())).into(),
            dropped: BTreeSet::new(),
        };
        for team in TEAMS {
            site.label(team, LABELS).await;
            site.subscribe(team).await;
        }
        site
    }

    pub(super) fn now(&self) -> Millis {
        self.clock.now()
    }

    pub(super) async fn skip(&mut self, time: Duration) {
        *self.clock.1.lock() += time;
        self.rest().await;
    }

    pub(super) async fn edit(&mut self, change: impl FnOnce(&mut Manifests)) {
        change(&mut self.manifests.lock());
        self.gateway.read_destination();
        self.rest().await;
    }

    pub(super) async fn label(&mut self, team: &str, labels: &[&str]) {
        self.edit(|it| it.put_namespace(team, Millis(0), labels))
            .await;
    }

    /// Creates the team's Ingestor, or replaces it.
    pub(super) async fn subscribe(&mut self, team: &'static str) {
        let uid = IngestorUid(format!("{team}.{}", self.uids.len()).into());
        let queue = publisher();
        self.gateway
            .wal
            .put_spec(&queue.id, queue.text.as_str().into())
            .await
            .unwrap();
        self.gateway.put_subscriber(&uid).await;
        self.uids.push((team, uid.clone()));
        let subscriber = Subscriber {
            uid,
            seen_at: self.clock.instant(),
            state: SubscriberState::Active,
        };
        self.list(team, Some(subscriber)).await;
    }

    pub(super) async fn prune(&mut self, team: &str) {
        self.list(team, None).await;
    }

    async fn list(&mut self, team: &str, subscriber: Option<Subscriber>) {
        self.edit(|manifests| {
            let listed = Arc::make_mut(&mut manifests.listing)
                .entry(destination())
                .or_default();
            let name = Name::new(team, "hook");
            listed.publishers = vec![publisher().id];
            listed.subscribers.remove(&name);
            listed.subscribers.extend(subscriber.map(|it| (name, it)));
        })
        .await;
    }

    pub(super) async fn kill(&mut self) {
        let disk = self.gateway.disk.fork();
        disk.crash();
        self.start_on(disk).await;
    }

    pub(super) async fn start_on(&mut self, disk: SimDisk) {
        self.gateway = start_gateway(disk, &self.manifests, self.clock.clone());
        self.rest().await;
    }

    /// Events are numbered in the order of their acceptance.
    pub(super) async fn send(&mut self, count: usize, bytes: usize) {
        let body = json!({ "padding": "x".repeat(bytes) });
        for _ in 0..count {
            match self
                .gateway
                .wal
                .append(&shared_copy(self.accepted, &body, self.now()).into(), None)
                .await
            {
                Ok(_) => self.accepted += 1,
                Err(_) => self.refused += 1,
            }
            self.gateway.board.wake(&destination());
            self.receive().await;
        }
        self.rest().await;
    }

    /// Waits until no team has got anything for three seconds.
    pub(super) async fn rest(&mut self) {
        let mut quiet_polls = 0;
        while quiet_polls < 12 {
            quiet_polls = if self.receive().await {
                0
            } else {
                quiet_polls + 1
            };
        }
    }

    async fn receive(&mut self) -> bool {
        sleep(Duration::from_millis(250)).await;
        self.dropped
            .extend(self.gateway.host.dropped.lock().drain(..));
        let mut has_news = false;
        for (team, uid) in self.uids.iter().filter(|it| !self.stalled.contains(it.0)) {
            let queue = uid.forward_queue("service");
            for (position, event) in self.waiting_in(&queue).await {
                assert_eq!(
                    header(&event, OWED_HEADER),
                    None,
                    "a team learns the names of others"
                );
                self.got
                    .entry(team)
                    .or_default()
                    .push(event.event_id.parse().unwrap());
                self.gateway
                    .queues
                    .mark_sent(&queue, &[position])
                    .await
                    .unwrap();
                has_news = true;
            }
        }
        has_news
    }

    pub(super) async fn waiting_in(&self, queue: &QueueId) -> Vec<(Position, Event)> {
        let next = |after| Some(self.gateway.queues.oldest_after(queue, after)?.position);
        let positions: Vec<_> = std::iter::successors(next(None), |it| next(Some(*it))).collect();
        let events = self.gateway.queues.read(queue, &positions).await.unwrap();
        positions
            .into_iter()
            .zip(events.into_iter().map(|it| it.map(|it| it.event)))
            .filter_map(|(at, it)| Some((at, it?)))
            .collect()
    }

    pub(super) async fn letters(&self) -> Vec<DeadLetter> {
        let all = self.gateway.wal.letters(None, 1_000).await;
        let open = all
            .iter()
            .filter(|it| !it.replayed)
            .map(|it| self.gateway.wal.letter(it.id));
        join_all(open).await.into_iter().flatten().collect()
    }

    pub(super) async fn retry(&mut self) {
        for DeadLetter { id, event, .. } in self.letters().await {
            let origin = Origin::Replay { letter: id };
            // A full share refuses it, and it stays a dead letter.
            self.gateway
                .wal
                .replay(Event { origin, ..event }, false)
                .await
                .ok();
        }
        self.rest().await;
    }

    pub(super) fn reason_of(&self, team: &str) -> String {
        let reports = self.gateway.host.reports.lock();
        let (_, report) = reports
            .iter()
            .find(|(uid, _)| uid.0.starts_with(team))
            .unwrap();
        report
            .problem
            .clone()
            .map(|it| it.reason)
            .unwrap_or_default()
    }

    /// Checks that each event has exactly one answer for each team: stored, named, or reported as dropped.
    pub(super) async fn check_ledger(&self) -> Verdict {
        let waiting = self
            .waiting_in(&publisher().id)
            .await
            .into_iter()
            .map(|it| it.1);
        let held: Vec<_> = waiting
            .chain(self.letters().await.into_iter().map(|it| it.event))
            .collect();
        for team in TEAMS {
            let mut answers = self.got[team].clone();
            let number = |event: &Event| event.event_id.parse::<usize>().unwrap();
            let names_team = |event: &&Event| {
                debts_of(event)
                    .is_none_or(|all| all.unwrap().iter().any(|it| it.namespace_name() == team))
            };
            answers.extend(held.iter().filter(names_team).map(number));
            answers.extend(self.dropped.iter().filter(|it| it.0 == team).map(|it| it.1));
            for (_, uid) in self.uids.iter().filter(|it| it.0 == team) {
                let own = self.waiting_in(&uid.forward_queue("service")).await;
                answers.extend(own.iter().map(|it| number(&it.1)));
            }
            answers.sort_unstable();
            if !answers.iter().copied().eq(0..self.accepted) {
                return Err(format!(
                    "of {} events, {team} has answers for {answers:?}",
                    self.accepted
                ));
            }
        }
        Ok(())
    }
}
