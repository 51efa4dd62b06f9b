//! Calls each gateway in a loop, for this core's Destinations that have `rateLimit` or ordered queues (ADR 0043).

mod clocks;
mod destination;
mod gateways;
mod order;
mod ordered_queue;
mod roster;
mod silence;

use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use self::clocks::Clocks;
pub(super) use self::{destination::PacedDestination, gateways::Gateways};
use crate::{Context, Gateway};
use base::{Bucket, DestinationUid, LogId, wait::sleep_until};
use reports::pace::{Ask, MAX_ASKS, PaceRequest};

const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Pauses between two calls to a gateway: about the queues whose ordered events move, and about everything.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
const IDLE_PAUSE: Duration = Duration::from_millis(200);

type SharedDestination = Arc<Mutex<PacedDestination>>;

/// Passes shares of rate limits and the marks of ordered queues between the gateways.
pub struct Pacer {
    started_at: Instant,
    /// By UID. A Destination is paced for as long as a loop keeps it.
    destinations: Mutex<HashMap<DestinationUid, Weak<Mutex<PacedDestination>>>>,
    clocks: Mutex<Clocks>,
}

/// One loop's hold on a Destination's state, which outlasts a restart of the loop.
pub(super) struct Hold {
    pub(super) paced: SharedDestination,
    loop_number: u64,
}

impl Hold {
    /// Returns whether a later loop of this core has taken the Destination over.
    pub(super) fn is_passed_on(&self) -> bool {
        self.paced.lock().loop_number != self.loop_number
    }
}

impl fmt::Debug for Pacer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pacer").finish_non_exhaustive()
    }
}

impl Pacer {
    #[must_use]
    pub fn new(started_at: Instant) -> Self {
        Self {
            started_at,
            destinations: Mutex::default(),
            clocks: Mutex::default(),
        }
    }

    /// Returns whether this core lets the ordered events of a Destination pass, and no later owner does.
    pub fn coordinates_order(&self, now: Instant) -> bool {
        let all = self.all();
        all.iter().any(|(_, it)| it.lock().coordinates_order(now))
    }

    /// Takes over the state that an earlier loop still keeps, or makes an empty one that isn't paced yet.
    pub(super) fn hold(&self, uid: &DestinationUid, now: Instant) -> Hold {
        let earlier = self.destinations.lock().get(uid).and_then(Weak::upgrade);
        let paced = earlier
            .unwrap_or_else(|| Arc::new(Mutex::new(PacedDestination::new(uid.clone(), now))));
        let loop_number = {
            let mut state = paced.lock();
            state.loop_number += 1;
            state.loop_number
        };
        Hold { paced, loop_number }
    }

    /// Begins or ends the calls for a Destination.
    pub(super) fn set_paced(&self, uid: &DestinationUid, hold: &Hold, is_paced: bool) {
        let mut all = self.destinations.lock();
        if is_paced {
            all.insert(uid.clone(), Arc::downgrade(&hold.paced));
        } else {
            all.remove(uid);
        }
    }

    fn all(&self) -> Vec<(DestinationUid, SharedDestination)> {
        let all = self.destinations.lock();
        all.iter()
            .filter_map(|(uid, it)| Some((uid.clone(), it.upgrade()?)))
            .collect()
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

    /// Says which gateways' clocks differ by so much that ordered events can swap.
    pub(super) fn describe_clock_skew(&self, context: &Context) -> Option<String> {
        let skew = self.clocks.lock().skew(self.uptime(context))?;
        let names = Gateways::of(context).recent;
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
        let mut has_answered = self.ask(context, &*gateway, false).await;
        let ends_at = context.clock.instant() + IDLE_PAUSE;
        while has_answered && context.clock.instant() + BUSY_PAUSE < ends_at {
            sleep(BUSY_PAUSE).await;
            has_answered = self.ask(context, &*gateway, true).await;
        }
        sleep_until(&*context.clock, Some(ends_at)).await;
        gateway.log()
    }

    /// Returns whether there was anything to ask, and the gateway has answered.
    async fn ask(&self, context: &Context, gateway: &dyn Gateway, only_busy: bool) -> bool {
        let (log, now) = (gateway.log(), context.now());
        let (gateways, destinations) = (Gateways::of(context), self.all());
        let (mut asks, mut holder) = (Vec::new(), None);
        for (uid, destination) in &destinations {
            let owner = context.ownership.owner(Bucket::of(uid));
            let is_owned = owner.is_some();
            let mut paced = destination.lock();
            let Some((own, epoch)) = paced.note_owner(owner) else {
                continue;
            };
            // A core that has lost its Lease has another name for the buckets that it got since.
            if is_owned || holder.is_none() {
                holder = Some(own);
            }
            let subjects = paced.subjects(log, &gateways, only_busy, now);
            drop(paced);
            asks.extend(subjects.into_iter().map(|subject| {
                let ask = Ask {
                    destination: uid.clone(),
                    epoch,
                    subject,
                };
                (ask, Arc::downgrade(destination))
            }));
        }
        // A Destination's loop may end during the calls, and a much later one must not get their answers.
        drop(destinations);
        let has_asks = !asks.is_empty();
        while let Some(holder) = holder.clone().filter(|_| !asks.is_empty()) {
            let (asks, asked): (_, Vec<_>) = asks.drain(..asks.len().min(MAX_ASKS)).unzip();
            let asked_at = self.uptime(context);
            let call = gateway.pace(PaceRequest { holder, asks });
            let Ok(Ok(mut answer)) = timeout(CALL_TIMEOUT, call).await else {
                return false;
            };
            if !answer.lapsed.is_empty() {
                // Read after the answer, so that it has each gateway that was found before the marks were made.
                let trusted = context.ownership.hearsay().trusted_holders;
                answer
                    .lapsed
                    .retain(|it| trusted.get(&it.log) == Some(&log));
            }
            let during = asked_at..self.uptime(context);
            self.clocks.lock().record(log, answer.time, during);
            let mut asked: Vec<_> = asked.iter().filter_map(Weak::upgrade).collect();
            asked.dedup_by(|one, other| Arc::ptr_eq(one, other));
            for destination in asked {
                destination.lock().record(log, &answer, context.now());
            }
        }
        has_asks
    }
}
