//! Calls each gateway in a loop, for this core's Destinations that have `rateLimit` or ordered queues (ADR 0043).

mod clocks;
mod destination;
mod ordered_queue;

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use ::feed::Now;
use futures::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

pub(super) use self::destination::PacedDestination;
use self::{clocks::Clocks, ordered_queue::Gateways};
use crate::{Context, Gateway, JournalRole};
use base::{Bucket, DestinationUid, LogId, wait::sleep_until};
use reports::pace::{Ask, MAX_ASKS, PaceRequest, Subject};

const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Pauses between two calls to a gateway: about the queues whose ordered events move, and about everything.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const IDLE_PAUSE: Duration = Duration::from_millis(200);

/// Time in which a new core finds all gateways. Until then it only asks.
const WARM_UP: Duration = Duration::from_secs(5);

pub(super) type SharedDestination = Arc<Mutex<PacedDestination>>;

type SubjectsOf = fn(&mut PacedDestination, LogId, Option<&Gateways>, Now) -> Vec<Subject>;

pub(super) struct Pacer {
    started_at: Instant,
    /// By UID. A Destination is paced for as long as its loop keeps it.
    destinations: Mutex<HashMap<DestinationUid, Weak<Mutex<PacedDestination>>>>,
    clocks: Mutex<Clocks>,
}

impl Pacer {
    pub(super) fn new(started_at: Instant) -> Self {
        Self {
            started_at,
            destinations: Mutex::default(),
            clocks: Mutex::default(),
        }
    }

    pub(super) fn add(
        &self,
        uid: &DestinationUid,
        destination: PacedDestination,
    ) -> SharedDestination {
        let destination = Arc::new(Mutex::new(destination));
        self.destinations
            .lock()
            .insert(uid.clone(), Arc::downgrade(&destination));
        destination
    }

    /// Keeps one pass running for each gateway. It never ends.
    pub(super) async fn run(&self, context: &Context) {
        let (mut passes, mut running) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            self.destinations
                .lock()
                .retain(|_, it| it.strong_count() > 0);
            if !self.destinations.lock().is_empty() {
                let recent = context.ownership.recent_gateways();
                let reachable = recent.into_iter().filter_map(|it| it.gateway);
                let idle = reachable.filter(|it| running.insert(it.log()));
                passes.extend(idle.map(|gateway| self.pass(context, gateway)));
            }
            tokio::select! {
                Some(log) = passes.next() => {
                    running.remove(&log);
                }
                () = sleep(IDLE_PAUSE) => {}
            }
        }
    }

    pub(super) fn gateways(context: &Context) -> Gateways {
        let recent = context.ownership.recent_gateways();
        let quiet = recent.iter().filter(|it| it.role.forwards_nothing());
        let local = recent
            .iter()
            .filter(|it| it.gateway.is_some() && matches!(it.role, JournalRole::Local { .. }));
        Gateways {
            quiet: quiet.map(|it| it.log).collect(),
            local: local.map(|it| it.log).collect(),
            recent: recent
                .iter()
                .map(|it| (it.log, it.name.to_string()))
                .collect(),
        }
    }

    /// Says which gateways' clocks differ by so much that ordered events can swap.
    pub(super) fn describe_clock_skew(&self, context: &Context) -> Option<String> {
        let skew = self.clocks.lock().skew(self.uptime(context))?;
        let names = Self::gateways(context).recent;
        Some(format!(
            "the clock of {} is about {} ms behind that of {}, so ordered events that are sent within that time can swap. Delivery goes on: synchronise the clocks of the gateways' nodes",
            names.get(&skew.behind)?,
            skew.amount.as_millis(),
            names.get(&skew.ahead)?
        ))
    }

    fn uptime(&self, context: &Context) -> Duration {
        let now = context.clock.instant();
        now.saturating_duration_since(self.started_at)
    }

    /// Asks a gateway about all Destinations, and then only about busy queues until the next pass is due.
    async fn pass(&self, context: &Context, gateway: Arc<dyn Gateway>) -> LogId {
        let mut has_answered = self
            .ask(context, &*gateway, PacedDestination::subjects)
            .await;
        let ends_at = context.clock.instant() + IDLE_PAUSE;
        while has_answered && context.clock.instant() + BUSY_PAUSE < ends_at {
            sleep(BUSY_PAUSE).await;
            has_answered = self
                .ask(context, &*gateway, PacedDestination::busy_subjects)
                .await;
        }
        sleep_until(&*context.clock, Some(ends_at)).await;
        gateway.log()
    }

    /// Returns whether there was anything to ask, and the gateway has answered.
    async fn ask(&self, context: &Context, gateway: &dyn Gateway, subjects_of: SubjectsOf) -> bool {
        let (log, now) = (gateway.log(), context.now());
        let is_warm = now.instant.saturating_duration_since(self.started_at) >= WARM_UP;
        let gateways = Self::gateways(context);
        let destinations: Vec<_> = {
            let all = self.destinations.lock();
            all.iter()
                .filter_map(|(uid, it)| Some((uid.clone(), it.upgrade()?)))
                .collect()
        };
        let (mut asks, mut holder) = (Vec::new(), None);
        for (uid, destination) in &destinations {
            if let Some((own, epoch)) = context.ownership.owner(Bucket::of(uid)) {
                holder = Some(own);
                let subjects = subjects_of(
                    &mut destination.lock(),
                    log,
                    is_warm.then_some(&gateways),
                    now,
                );
                asks.extend(subjects.into_iter().map(|subject| {
                    let ask = Ask {
                        destination: uid.clone(),
                        epoch,
                        subject,
                    };
                    (ask, Arc::downgrade(destination))
                }));
            }
        }
        // A Destination's loop may end during the calls, and its successor must not get their answers.
        drop(destinations);
        let has_asks = !asks.is_empty();
        while let Some(holder) = holder.clone().filter(|_| !asks.is_empty()) {
            let (asks, asked): (_, Vec<_>) = asks.drain(..asks.len().min(MAX_ASKS)).unzip();
            let asked_at = self.uptime(context);
            let call = gateway.pace(PaceRequest { holder, asks });
            let Ok(Ok(answer)) = timeout(CALL_TIMEOUT, call).await else {
                return false;
            };
            let during = asked_at..self.uptime(context);
            self.clocks.lock().record(log, answer.time, during);
            let mut asked: Vec<_> = asked.iter().filter_map(Weak::upgrade).collect();
            asked.dedup_by(|one, other| Arc::ptr_eq(one, other));
            for destination in asked {
                destination
                    .lock()
                    .record(log, &answer, context.clock.instant());
            }
        }
        has_asks
    }
}
