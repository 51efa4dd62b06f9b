//! Sends events to the journals, empties the teams' queues, and keeps a ledger of both.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::sleep;

use super::{
    Verdict,
    gateway::{Gateway, Manifests, SharedManifests, destination, identity, publisher, shared_copy},
};
use crate::{Listing, Name, Subscriber, SubscriberState, Subscriptions};
use base::{
    IngestorUid, Millis, Position, QueueId,
    disk::Disk as _,
    testing::{clock::RuntimeClock, disk::SimDisk, seeded::Seeded},
    time::Clock,
};
use journal::port::{Endpoints as _, Log as _};

const WHEN: &str = "subscriber.namespace == 'even' ? body.even : subscriber.namespace == 'picky' ? body.picky : true";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Team {
    Healthy,
    /// It stalls at times, as `Even` does.
    Ordered,
    Even,
    /// The owner's `when` fails for it on some events.
    Picky,
    /// Its Ingestor is deleted and created again.
    Pruned,
    /// It isn't admitted.
    Stranger,
}

impl Team {
    const ALL: [Self; 6] = [
        Self::Healthy,
        Self::Ordered,
        Self::Even,
        Self::Picky,
        Self::Pruned,
        Self::Stranger,
    ];

    fn namespace(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    fn uid(self, generation: usize) -> IngestorUid {
        IngestorUid(format!("{}.{generation}", self.namespace()).into())
    }

    fn wants(self, number: usize) -> bool {
        match self {
            Self::Healthy | Self::Ordered | Self::Pruned => true,
            Self::Even => number.is_multiple_of(2),
            Self::Picky => number % 97 == 1,
            Self::Stranger => false,
        }
    }
}

#[derive(Default)]
struct Ledger {
    /// For each event, the number of its burst if it was acknowledged. A burst begins after the last one's responses.
    bursts: Vec<Option<usize>>,
    /// The journal and the position of each copy that a team has got of an event.
    received: BTreeMap<(Team, usize), BTreeSet<(usize, Position)>>,
    last_ordered_burst: usize,
    has_swapped: bool,
    stalled: BTreeSet<Team>,
    /// Number of times that `Pruned` was deleted or created. It exists while this is even.
    prunes: usize,
}

pub(super) struct World {
    clock: Arc<dyn Clock>,
    manifests: SharedManifests,
    gateways: Mutex<Vec<Arc<Gateway>>>,
    ledger: Mutex<Ledger>,
}

/// An event that waits in a team's queue.
struct Queued {
    at: Millis,
    journal: usize,
    queue: QueueId,
    position: Position,
}

impl World {
    pub(super) async fn start(seed: u64) -> Arc<Self> {
        let world = Arc::new(Self {
            clock: Arc::new(RuntimeClock::at(Millis(1_800_000_000_000))),
            manifests: Manifests::new(WHEN),
            gateways: Mutex::default(),
            ledger: Mutex::default(),
        });
        for team in Team::ALL {
            let labels = Vec::from_iter((team != Team::Stranger).then_some("admitted"));
            world
                .manifests
                .lock()
                .put_namespace(&team.namespace(), Millis(0), &labels);
        }
        world.list(Some(0));
        for number in seed * 3..seed * 3 + 3 {
            let gateway = Gateway::start(
                SimDisk::new(number),
                number,
                &world.manifests,
                Duration::ZERO,
                &world.clock,
            );
            let publisher = publisher();
            gateway
                .wal
                .put_spec(&publisher.id, publisher.text.as_str().into())
                .await
                .unwrap();
            for team in Team::ALL {
                gateway.put_subscriber(&team.uid(0)).await;
            }
            world.gateways.lock().push(Arc::new(gateway));
        }
        sleep(Duration::from_secs(2)).await;
        world
    }

    fn gateways(&self) -> Vec<Arc<Gateway>> {
        self.gateways.lock().clone()
    }

    fn list(&self, pruned_generation: Option<usize>) {
        let subscribers = Team::ALL.into_iter().filter_map(|team| {
            let generation = if team == Team::Pruned {
                pruned_generation?
            } else {
                0
            };
            let subscriber = Subscriber {
                uid: team.uid(generation),
                seen_at: self.clock.instant(),
                state: SubscriberState::Active,
            };
            Some((Name::new(&team.namespace(), "hook"), subscriber))
        });
        let subscriptions = Subscriptions {
            publishers: vec![publisher().id],
            subscribers: subscribers.collect(),
        };
        self.manifests.lock().listing = Arc::new(Listing::from([(destination(), subscriptions)]));
    }

    pub(super) fn toggle_stall(&self, team: Team) {
        let stalled = &mut self.ledger.lock().stalled;
        if !stalled.remove(&team) {
            stalled.insert(team);
        }
    }

    pub(super) async fn toggle_prune(&self) {
        let earlier = self.ledger.lock().prunes;
        self.ledger.lock().prunes += 1;
        let exists = earlier % 2 == 1;
        self.list(exists.then_some(earlier + 1));
        for gateway in self.gateways() {
            if exists {
                gateway.put_subscriber(&Team::Pruned.uid(earlier + 1)).await;
            } else {
                gateway
                    .wal
                    .forget(&Team::Pruned.uid(earlier))
                    .await
                    .unwrap();
            }
        }
    }

    pub(super) async fn mend(&self) {
        self.ledger.lock().stalled.clear();
        let is_pruned = self.ledger.lock().prunes % 2 == 1;
        if is_pruned {
            self.toggle_prune().await;
        }
    }

    pub(super) async fn send(&self, index: usize, count: usize) {
        let (gateway, first) = (&self.gateways()[index], self.ledger.lock().bursts.len());
        self.ledger.lock().bursts.resize(first + count, None);
        let appends = (first..first + count).map(|number| {
            let mut body =
                json!({ "even": number.is_multiple_of(2), "picky": Team::Picky.wants(number) });
            if number % 97 == 0 {
                body.as_object_mut().unwrap().remove("picky");
            }
            gateway
                .wal
                .append(&shared_copy(number, &body, self.clock.now()).into(), None)
        });
        for (number, result) in (first..).zip(join_all(appends).await) {
            self.ledger.lock().bursts[number] = result.is_ok().then_some(first);
        }
        gateway.board.wake(&destination());
    }

    pub(super) fn kill(&self, index: usize, loses_roster: bool, random: &mut Seeded) {
        let disk = self.gateways()[index].disk.fork();
        disk.crash();
        if loses_roster {
            disk.remove("fan-out.json").ok();
        }
        let listing_takes = Duration::from_millis(random.below(1_500));
        let gateway = Gateway::start(disk, 0, &self.manifests, listing_takes, &self.clock);
        self.gateways.lock()[index] = Arc::new(gateway);
    }

    pub(super) async fn receive(self: Arc<Self>) {
        loop {
            sleep(Duration::from_millis(100)).await;
            let gateways = self.gateways();
            let teams = Team::ALL.map(|team| self.take_events(team, &gateways));
            // A gateway that was killed meanwhile doesn't answer.
            tokio::time::timeout(Duration::from_millis(200), join_all(teams))
                .await
                .ok();
        }
    }

    /// An ordered team takes only the events in front of all journals' marks, as cores would let it.
    async fn take_events(&self, team: Team, gateways: &[Arc<Gateway>]) {
        if self.ledger.lock().stalled.contains(&team) {
            return;
        }
        let limit = |it: &Arc<Gateway>| {
            it.board
                .order_limit(&*it.queues.fan_out(), &identity(&team.uid(0)))
        };
        let limits = gateways
            .iter()
            .filter(|_| team == Team::Ordered)
            .filter_map(limit);
        let (bound, mut queued) = (limits.min().unwrap_or(Millis(i64::MAX)), Vec::new());
        let generations = 0..=self.ledger.lock().prunes;
        for (journal, gateway) in gateways.iter().enumerate() {
            for queue in generations
                .clone()
                .map(|it| team.uid(it).forward_queue("service"))
            {
                let mut after = None;
                while let Some(copy) = gateway.queues.oldest_after(&queue, after) {
                    let (at, position) = (
                        gateway.queues.accepted_at_after(&queue, after).unwrap(),
                        copy.position,
                    );
                    queued.extend((at <= bound).then(|| Queued {
                        at,
                        journal,
                        queue: queue.clone(),
                        position,
                    }));
                    after = Some(position);
                }
            }
        }
        queued.sort_by_key(|it| (it.at, it.position));
        let mut taken = BTreeMap::<_, Vec<_>>::new();
        for Queued {
            journal,
            queue,
            position,
            ..
        } in queued
        {
            let Ok(mut read) = gateways[journal].queues.read(&queue, &[position]).await else {
                return;
            };
            let Some(event) = read.remove(0).map(|it| it.event) else {
                continue;
            };
            self.note_arrival(team, event.event_id.parse().unwrap(), (journal, position));
            taken.entry((journal, queue)).or_default().push(position);
        }
        let marks = taken.iter().map(|((journal, queue), positions)| {
            gateways[*journal].queues.mark_sent(queue, positions)
        });
        join_all(marks).await;
    }

    fn note_arrival(&self, team: Team, number: usize, place: (usize, Position)) {
        let ledger = &mut *self.ledger.lock();
        let places = ledger.received.entry((team, number)).or_default();
        let is_first = places.is_empty();
        places.insert(place);
        if let Some(burst) = ledger.bursts[number].filter(|_| is_first && team == Team::Ordered) {
            ledger.has_swapped |= burst < ledger.last_ordered_burst;
            ledger.last_ordered_burst = burst;
        }
    }

    fn first_missing(&self, teams: &[Team]) -> Option<(Team, usize)> {
        let ledger = self.ledger.lock();
        let acknowledged = (0..ledger.bursts.len()).filter(|it| ledger.bursts[*it].is_some());
        let mut offers =
            acknowledged.flat_map(|number| teams.iter().map(move |team| (*team, number)));
        offers.find(|(team, number)| {
            team.wants(*number) && !ledger.received.contains_key(&(*team, *number))
        })
    }

    async fn wait_for(&self, teams: &[Team]) -> Verdict {
        for _ in 0..15 {
            sleep(Duration::from_secs(2)).await;
            if self.first_missing(teams).is_none() {
                return Ok(());
            }
        }
        Err(format!(
            "an event is lost, or waits for another team: {:?}",
            self.first_missing(teams)
        ))
    }

    pub(super) async fn check_that_healthy_teams_have_all(&self) -> Verdict {
        self.wait_for(&[Team::Healthy, Team::Picky]).await
    }

    pub(super) async fn check_end(&self) -> Verdict {
        self.wait_for(&Team::ALL).await?;
        sleep(Duration::from_secs(5)).await;
        let (ledger, gateways) = (self.ledger.lock(), self.gateways());
        let tallies: Vec<_> = gateways
            .iter()
            .map(|it| it.wal.tally(&publisher().id))
            .collect();
        let failing =
            (0..ledger.bursts.len()).filter(|it| it % 97 == 0 && ledger.bursts[*it].is_some());
        // An Ingestor that is created again has no keys.
        let is_stored_once = |((team, _), places): (&(Team, usize), &BTreeSet<_>)| {
            places.len() == 1 || *team == Team::Pruned
        };
        let rules = [
            (
                "a team gets an event that isn't meant for it",
                ledger
                    .received
                    .keys()
                    .all(|(team, number)| team.wants(*number)),
            ),
            ("an event overtakes an earlier one", !ledger.has_swapped),
            (
                "an event is stored twice",
                ledger.received.iter().all(is_stored_once),
            ),
            (
                "an event stays at the publisher",
                tallies.iter().all(|it| it.backlog == 0),
            ),
            (
                "a failure of `when` leaves no dead letter",
                tallies.iter().map(|it| it.dead_lettered).sum::<u64>() == failing.count() as u64,
            ),
        ];
        rules
            .iter()
            .find(|(_, holds)| !holds)
            .map_or(Ok(()), |(rule, _)| Err((*rule).to_owned()))
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.ledger.lock().bursts.iter().flatten().count()
    }
}
