//! Starts and stops the tasks of the forward queues, and reports their states once a second.

mod orphans;
#[cfg(test)]
mod tests;
mod visits;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::time::MissedTickBehavior;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::error;

use self::{
    orphans::DestinationWatch,
    visits::Activity,
    waiting::{WaitClock, Waiter},
};
use super::{
    EntryState, ForwardStates, Orphaned, Shared,
    health::{QueueHealth, problem},
    link::QueueLink,
    metrics::Levels,
    objects::{UsedObjects, watch_destinations, watch_services},
    queue,
};
use api::destination::DestinationReason;
use base::{HISTORY_QUEUE, IngestorUid, Millis, Position, QueueId};
use journal::{Tally, forward::LetterCounts};
use reports::facts::{ForwardState, LetterReport};

const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Time for which the status keeps a removed entry after its events were discarded.
const DISCARD_SHOWN_FOR: Duration = Duration::from_hours(24);

struct SupervisedQueue {
    link: Arc<QueueLink>,
    /// `None`: the queue has neither events nor an entry, and is only reported.
    task: Option<DropGuard>,
    /// Number of events that have left the queue, perhaps without its task.
    removed: u64,
    /// Number of dead letters that were deleted unhandled, at the last visit.
    lost_letters: Option<u64>,
    /// The last round at which the queue was empty. A replayed event was accepted long before it was queued.
    empty_at: Millis,
    /// True if the queue was empty at its last visit, and so at all rounds that have left it out since.
    was_empty: bool,
    sharing_fault: Option<&'static str>,
    wait_clock: WaitClock,
    /// Set while the queue has no task, and dead letters that only its Destination can show.
    destination_watch: Option<DestinationWatch>,
}

pub(super) struct Supervisor {
    shared: Arc<Shared>,
    queues: BTreeMap<QueueId, SupervisedQueue>,
    activity: Activity,
    last_round_at: Millis,
    is_watching: bool,
    has_logged_lost_spec: bool,
    stop: CancellationToken,
}

impl Supervisor {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            stop: shared.gateway.tasks.token(),
            shared,
            queues: BTreeMap::new(),
            activity: Activity::default(),
            last_round_at: Millis::default(),
            is_watching: false,
            has_logged_lost_spec: false,
        }
    }

    pub(super) async fn run(mut self) {
        let queues = Arc::clone(&self.shared.gateway.queues);
        let mut ticks = tokio::time::interval(REPORT_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                _ = ticks.tick() => self.review_queues(),
                ready = queues.ready() => {
                    // The only error is that the journal is closed.
                    let Ok(ready) = ready else { return };
                    for id in ready.iter().filter(|it| it.history_owner().is_none()) {
                        let must_run = true;
                        if let Some(queue) = self.supervise(id, must_run) {
                            queue.link.wakeup.notify_one();
                        }
                    }
                }
            }
        }
    }

    /// Returns a queue, and starts or stops its task. `None`: the journal has lost its spec.
    fn supervise(&mut self, id: &QueueId, must_run: bool) -> Option<&mut SupervisedQueue> {
        if !self.queues.contains_key(id) {
            let queue = self.open(id)?;
            self.queues.insert(id.clone(), queue);
            self.start_watches();
        }
        let queue = self.queues.get_mut(id)?;
        if !must_run {
            if queue.task.take().is_some() {
                self.activity.note_stopped_task();
            }
        } else if !queue.is_running() {
            // Two tasks at once would send events twice.
            let stop = self.stop.child_token();
            let sending = queue::run(
                Arc::clone(&self.shared),
                Arc::clone(&queue.link),
                stop.clone(),
            );
            let gateway = &self.shared.gateway;
            let tasks = gateway.pools.queue_tasks(&gateway.tasks);
            tasks.spawn_contained("gateway-forward-queue", sending);
            queue.task = Some(stop.drop_guard());
        }
        Some(queue)
    }

    fn open(&mut self, id: &QueueId) -> Option<SupervisedQueue> {
        let text = self.shared.gateway.queues.spec(id);
        let Some(spec) = text.and_then(|text| serde_json::from_str(&text).ok()) else {
            if !std::mem::replace(&mut self.has_logged_lost_spec, true) {
                error!(queue = %id, "the journal has lost the spec of a forward queue; its events wait");
            }
            return None;
        };
        let gateway = &self.shared.gateway;
        let policy = gateway.policy_of(id);
        let opened_at = gateway.objects.first_use_by(id, gateway.clock.instant());
        let link = QueueLink::new(id.clone(), spec, policy, opened_at);
        self.shared.limits_and_order.orders.add_queue(&link);
        Some(SupervisedQueue {
            link: Arc::new(link),
            task: None,
            removed: 0,
            lost_letters: None,
            empty_at: Millis::default(),
            was_empty: false,
            sharing_fault: None,
            wait_clock: WaitClock::new(gateway.clock.now()),
            destination_watch: None,
        })
    }

    /// Begins to watch Destinations and Services with the first queue. A gateway without one may lack the right.
    fn start_watches(&mut self) {
        let gateway = &self.shared.gateway;
        if !gateway.watches_destinations || std::mem::replace(&mut self.is_watching, true) {
            return;
        }
        let namespaces = gateway.namespaces.iter().cloned().map(Some);
        for scope in namespaces.chain(gateway.namespaces.is_empty().then_some(None)) {
            if gateway.own_services.is_some() {
                let (shared, stop) = (Arc::clone(&self.shared), self.stop.clone());
                let scope = scope.clone();
                gateway.tasks.spawn("gateway-services", async move {
                    let watching = Box::pin(watch_services(&shared.gateway, scope));
                    stop.run_until_cancelled(watching).await;
                });
            }
            let (shared, stop) = (Arc::clone(&self.shared), self.stop.clone());
            gateway.tasks.spawn("gateway-destinations", async move {
                let watching = Box::pin(watch_destinations(&shared.gateway, scope));
                stop.run_until_cancelled(watching).await;
            });
        }
    }

    /// Keeps a task for each queue that has events or an entry, and reports the states that may have changed.
    pub(super) fn review_queues(&mut self) {
        let shared = Arc::clone(&self.shared);
        let (gateway, now) = (&shared.gateway, shared.gateway.clock.now());
        let (visits, tallies) = self.choose_visits();
        let last_round_at = std::mem::replace(&mut self.last_round_at, now);
        let letters: HashMap<_, _> = gateway.queues.letter_counts().into_iter().collect();
        let (mut states, mut levels) = (ForwardStates::default(), Levels::default());
        let mut unneeded: BTreeSet<_> = visits.iter().flat_map(|it| self.queues_of(it)).collect();
        for (id, tally) in tallies {
            let parts = id.split_forward_queue();
            let Some((ingestor, name)) = parts.filter(|(_, name)| *name != HISTORY_QUEUE) else {
                continue;
            };
            levels.backlog += tally.backlog;
            levels.damaged += tally.damaged;
            let letters = letters.get(&id).copied().unwrap_or_default();
            // Each round computes the gauges anew, from the queues that it visits.
            if tally.backlog > 0 || tally.damaged > 0 || letters.unreplayed > 0 {
                self.activity.busy.insert(ingestor.clone());
            }
            let entry = gateway.ingestors.entry_state(&id);
            // An entry without events has a task too, so that a missing Secret shows before the first event.
            let must_run = tally.backlog > 0 || entry == EntryState::Present;
            let has_discarded = letters
                .discarded
                .is_some_and(|it| now.since(it.last_at) < DISCARD_SHOWN_FOR);
            if !must_run && letters.unreplayed == 0 && !has_discarded {
                continue;
            }
            let health = match self.supervise(&id, must_run) {
                Some(queue) => queue.review(&shared, &tally, &letters, last_round_at, &mut levels),
                None => lost_spec_health(),
            };
            let has_task = self.queues.get(&id).is_some_and(|it| it.task.is_some());
            if !has_task || health.failure.is_some() {
                self.activity.busy.insert(ingestor.clone());
            }
            let destination = health.destination_uid.clone();
            let mut state = forward_state(name, &tally, &letters, health);
            let link = self.queues.get(&id).map(|it| &it.link);
            state.last_letter_reason = link.and_then(|it| it.last_letter_reason.lock().clone());
            if entry == EntryState::IngestorDeleted
                && let Some((destination, orphan)) = self.as_orphan(&id, destination, &state)
            {
                let orphans = states.orphans_by_destination.entry(destination);
                orphans.or_default().push(orphan);
            }
            if letters.unhandled + letters.expired > 0 {
                states.with_dead_letters.insert(id.clone());
            }
            states.by_ingestor.entry(ingestor).or_default().push(state);
            unneeded.remove(&id);
        }
        for id in &unneeded {
            self.queues.remove(id);
            self.activity.note_stopped_task();
        }
        if !visits.is_empty() {
            self.divide_spare_room();
        }
        shared.metrics.publish(levels);
        self.sweep();
        states.visited = visits.into_iter().collect();
        gateway.ingestors.set_forward_states(states);
    }

    fn queues_of(&self, ingestor: &IngestorUid) -> Vec<QueueId> {
        let prefix = ingestor.forward_queue("");
        let ids = self.queues.range(prefix.clone()..).map(|(id, _)| id);
        ids.take_while(|id| id.0.starts_with(&*prefix.0))
            .cloned()
            .collect()
    }

    /// Forgets what no queue uses any more, and updates the Secrets to watch.
    fn sweep(&mut self) {
        let (shared, orders) = (&self.shared, &self.shared.limits_and_order.orders);
        shared.brokers.sweep();
        shared.http.sweep();
        shared.limits_and_order.sweep();
        if self.activity.take_sweep() {
            orders.retain_queues(|id| self.queues.contains_key(id));
            shared.gateway.objects.sweep();
        }
    }

    /// Sets the room of all queues with `whenFull: DropOldest`, and wakes those that have more than that.
    fn divide_spare_room(&self) {
        let journal = &self.shared.gateway.queues;
        let links = self.queues.values().map(|queue| &queue.link);
        let dropping = links.filter_map(|link| Some((link, link.policy.lock().dropping_entries?)));
        let ids: Vec<_> = dropping.clone().map(|(link, _)| link.id.clone()).collect();
        journal.divide_spare_room(&ids);
        for (link, parts) in dropping {
            if journal.exceeds_part(&link.id, parts) {
                link.wakeup.notify_one();
            }
        }
    }
}

impl SupervisedQueue {
    /// A task that has ended or panicked has dropped its link.
    fn is_running(&self) -> bool {
        Arc::strong_count(&self.link) > 1
    }

    /// Tells the queue's task what has changed, adds the queue to `levels`, and returns its health.
    fn review(
        &mut self,
        shared: &Shared,
        tally: &Tally,
        letters: &LetterCounts,
        last_round_at: Millis,
        levels: &mut Levels,
    ) -> QueueHealth {
        let (link, now) = (&self.link, shared.gateway.clock.now());
        if self.task.is_none() {
            *link.health.lock() = QueueHealth::default();
            *link.used_objects.lock() = UsedObjects::default();
        }
        link.backlog.store(tally.backlog, Relaxed);
        let policy = shared.gateway.policy_of(&link.id);
        // A cancelled event would otherwise count as failing until its next retry.
        let removed = tally.filtered + tally.dead_lettered + tally.deduplicated;
        if std::mem::replace(&mut self.removed, removed) != removed {
            link.request(&link.must_forget_removed);
        }
        if std::mem::replace(&mut *link.policy.lock(), policy) != policy {
            link.wakeup.notify_one();
        }
        let lost = letters.lost();
        if let Some(earlier) = self.lost_letters.replace(lost).filter(|it| *it < lost) {
            link.series(&shared.metrics).dropped.inc_by(lost - earlier);
        }
        let mut health = link.health.lock().clone();
        if health.host.as_deref() == Some(fan_out::RECEIVER_NAME) {
            let board = &shared.gateway.fan_out;
            health.tried_up_to = board.judged_up_to(&link.destination, &link.id);
            let behind = board
                .problem(&link.destination)
                .filter(|_| tally.backlog > 0);
            health.failure = health.failure.or(behind);
            let fault = shared.gateway.sharing_fault(&link.id);
            if std::mem::replace(&mut self.sharing_fault, fault) != fault {
                link.request(&link.must_look_up);
            }
        }
        // Nobody could create the missing Destination, or has to.
        if health.is_namespace_deleted {
            (health.failure, health.behind_since) = (None, None);
        } else {
            let waiter = |after| oldest_waiter(shared, &link.id, after);
            let oldest = (tally.backlog > 0).then(|| waiter(None)).flatten();
            let untried = oldest.and_then(|_| waiter(health.tried_up_to));
            health.waiting_since =
                self.wait_clock
                    .review(&mut health, tally, [oldest, untried], now);
        }
        if std::mem::replace(&mut self.was_empty, tally.backlog == 0) {
            self.empty_at = last_round_at;
        }
        if tally.backlog == 0 {
            self.empty_at = now;
        }
        if tally.backlog > 0 || letters.unreplayed > 0 || link.has_series() {
            let wait_after = |position| {
                let accepted_at = shared.gateway.queues.accepted_at_after(&link.id, position);
                accepted_at.map_or(Duration::ZERO, |at| now.since(at.max(self.empty_at)))
            };
            let level = levels.of(link.series(&shared.metrics));
            level.backlog += tally.backlog;
            level.dead_letters += letters.unreplayed;
            level.cancelled_dead_letters +=
                letters.unreplayed - letters.unhandled - letters.expired;
            // Each removed preview environment would otherwise keep the alert on for days.
            if policy.orphaned != Some(Orphaned::WithoutNamespace) {
                level.unhandled_dead_letters += letters.unhandled;
            }
            level.oldest = level.oldest.max(wait_after(None));
            level.lag = level.lag.max(wait_after(health.tried_up_to));
            level
                .blocked_reasons
                .extend(health.blocked_reason().map(str::to_owned));
            level
                .pacing_reasons
                .extend(health.pacing_reason().map(str::to_owned));
        }
        health
    }
}

fn oldest_waiter(shared: &Shared, queue: &QueueId, after: Option<Position>) -> Option<Waiter> {
    let journal = &shared.gateway.queues;
    Some(Waiter {
        accepted_at: journal.accepted_at_after(queue, after)?,
        is_replay: journal.is_replay(queue, journal.oldest_after(queue, after)?.position),
    })
}

fn lost_spec_health() -> QueueHealth {
    let message =
        "the journal has lost the spec of this queue: apply the Ingestor with this entry again";
    let mut health = QueueHealth::default();
    health.failure = Some(problem(DestinationReason::Unreadable, message));
    health
}

fn forward_state(
    name: &str,
    tally: &Tally,
    letters: &LetterCounts,
    health: QueueHealth,
) -> ForwardState {
    ForwardState {
        name: name.to_owned(),
        queued: tally.requests + tally.replays,
        // Those that another journal has taken count as queued there.
        sent: tally.observed + tally.deduplicated,
        dead_lettered: tally.dead_lettered,
        damaged: tally.damaged,
        dropped: tally.filtered + letters.lost(),
        may_repeat: health.may_repeat,
        backlog: tally.backlog,
        discarded_dead_letters: letters.discarded.map_or(0, |it| it.count),
        destination_generation: health.destination_generation,
        host: health.host,
        failure: health.failure,
        failing_events: health.failing_events,
        breaking_event: health.breaking_event,
        behind_since: health.behind_since,
        waiting_since: health.waiting_since,
        letters: LetterReport {
            unhandled: letters.unhandled,
            last_given_up_at: letters.last_given_up_at,
        },
        ..ForwardState::default()
    }
}
