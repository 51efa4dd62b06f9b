//! Runs the task of one forward queue: it starts what is due, and reacts to each step that ends.

mod admission;
mod attempts;
mod commits;
mod dead_letters;
mod lease;
mod ordered;
mod paced;
mod read_ahead;
mod rejections;
mod reply;
mod report;
mod requests;
mod reservations;
mod responses;
mod results;
mod route;
mod sharing;
mod steps;
mod turns;
mod url_change;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use futures::{FutureExt, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use rand::{SeedableRng as _, rngs::SmallRng};
use tokio_util::sync::CancellationToken;

use self::{
    admission::Admission,
    commits::Commits,
    dead_letters::RefusedLetter,
    ordered::Ordered,
    reservations::Reservations,
    responses::LastResponses,
    route::{Route, RouteCache},
    sharing::Sharing,
    steps::{Queue, Step},
    turns::Sorting,
    url_change::CurrentUrl,
};
use super::{EntryOrder, Shared, link::QueueLink, receiver::Receiver};
use admin::queue_requests::{Inbox, QueueAction, QueueAnswer, QueueRequest};
use base::{Position, wait::sleep_until};
use delivery::{
    pace::Outcome,
    schedule::{Attempt, AttemptEnd, Limits, Schedule},
};
use reports::facts::ForwardProblem;

/// Wait after the journal has failed, or has had no room for a dead letter.
const JOURNAL_RETRY: Duration = Duration::from_secs(5);

/// Number of events that a queue without a Destination gives up at once, so that they share a commit.
const LETTERS_PER_COMMIT: usize = 64;

/// Interval at which a queue looks whether its journal's lease has ended, or is back. It is well below the second that
/// lies between the end of a lease and a takeover.
const LEASE_POLL: Duration = Duration::from_millis(200);

/// Time without a request after which connections are closed, and the queue counts as idle.
const IDLE_AFTER: Duration = Duration::from_secs(5);

/// Time that requests under way get when the gateway stops. Those that take longer are sent again after the start.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// Number of failing events of all queues from which large queues are throttled. With the tree that holds them, each
/// takes some 96 bytes: 46 MiB in all.
const MAX_FAILING_EVENTS: usize = 500_000;

/// Number of failing events up to which a queue is never throttled, so that other teams' failures don't slow it.
const FAILING_EVENTS_OF_ANY_QUEUE: usize = 1_024;

/// Interval of the ticks at which all queues of a journal do what isn't urgent. A timer of its own for each would wake
/// the thread several times for each event of a quiet queue.
const TICK: Duration = Duration::from_millis(50);

/// Times are measured from `started_at`.
struct QueueTask {
    queue: Arc<Queue>,
    started_at: Instant,
    schedule: Schedule,
    /// The entry's setting at the task's start. A change ends the task, and a new one takes over.
    order: EntryOrder,
    ordered: Option<Ordered>,
    sorting: Sorting,
    url: CurrentUrl,
    reservations: Reservations,
    admission: Admission,
    /// The `webhook-id`s of events that are held for long, each with its last break.
    breaking_events: BTreeMap<Position, (String, ForwardProblem)>,
    last_failed_outcome: Option<Outcome>,
    responses: LastResponses,
    /// How often each event has failed without its fault: a broker was down as a whole, or the URL was changed.
    interruptions: BTreeMap<Position, u32>,
    /// The dead letters of events that must not be sent again: their request is under way, or the journal has no room.
    unrepeatable: BTreeMap<Position, ForwardProblem>,
    routes: RouteCache,
    sharing: Sharing,
    steps: FuturesUnordered<BoxFuture<'static, Step>>,
    is_looking_up: bool,
    /// True while events wait for the gateway's budget or for the disk.
    is_reading: bool,
    /// Attempts that have begun, and for which the rate limit or the gateway's budget had no room yet.
    deferred: Vec<Attempt>,
    /// Time since which the queue has waited for the budget.
    starved_since: Option<Duration>,
    commits: Commits,
    refused_letter: Option<RefusedLetter>,
    random: SmallRng,
    report_at: Option<Duration>,
    /// Time of the last attempt. `None`: the queue is idle.
    active_at: Option<Duration>,
    /// Time before which no attempt begins, because the journal can't do its part.
    blocked_until: Duration,
    last_failure: Option<ForwardProblem>,
    /// True if the log says that events don't reach the Destination.
    has_logged_outage: bool,
    /// This queue's part of `Pools::failing_events`.
    counted_failing: usize,
}

/// Sends the events of a queue until `stop` is cancelled.
pub(super) async fn run(shared: Arc<Shared>, link: Arc<QueueLink>, stop: CancellationToken) {
    let queue = Arc::new(Queue::new(shared, link));
    let mut inbox = queue.shared.gateway.requests.open(&queue.link.id);
    while !stop.is_cancelled() {
        let mut task = new_task(&queue);
        let pause = stop.run_until_cancelled(task.run(&mut inbox)).await;
        let Some(Some(QueueRequest {
            action: QueueAction::Pause { hurry, resume },
            reply,
            ..
        })) = pause
        else {
            task.finish(async {}).await;
            continue;
        };
        let hurried = stop.run_until_cancelled(hurry.cancelled());
        task.finish(hurried.map(drop)).await;
        drop(task);
        // The caller may have stopped waiting.
        drop(reply.send(QueueAnswer::default()));
        stop.run_until_cancelled(resume.cancelled()).await;
    }
    queue.shared.gateway.fan_out.forget_queue(&queue.link.id);
}

fn new_task(queue: &Arc<Queue>) -> QueueTask {
    let order = queue.link.policy.lock().order;
    QueueTask {
        queue: Arc::clone(queue),
        started_at: queue.shared.gateway.clock.instant(),
        order,
        ordered: (order == EntryOrder::Ordered).then(|| Ordered::new(Arc::clone(queue))),
        sorting: Sorting::default(),
        url: CurrentUrl::default(),
        reservations: Reservations::default(),
        admission: Admission::default(),
        breaking_events: BTreeMap::new(),
        last_failed_outcome: None,
        responses: LastResponses::default(),
        schedule: Schedule::default(),
        interruptions: BTreeMap::new(),
        unrepeatable: BTreeMap::new(),
        routes: RouteCache::default(),
        sharing: Sharing::default(),
        steps: FuturesUnordered::new(),
        is_looking_up: false,
        is_reading: false,
        deferred: Vec::new(),
        starved_since: None,
        commits: Commits::default(),
        refused_letter: None,
        random: SmallRng::from_rng(&mut *queue.shared.random.lock()),
        report_at: None,
        active_at: None,
        blocked_until: Duration::ZERO,
        last_failure: None,
        has_logged_outage: false,
        counted_failing: 0,
    }
}

impl Drop for QueueTask {
    fn drop(&mut self) {
        let total = &self.queue.shared.gateway.pools.failing_events;
        total.fetch_sub(self.counted_failing, Ordering::Relaxed);
        let (board, link) = (&self.queue.shared.gateway.fan_out, &self.queue.link);
        board.remove_feed(&link.destination, &link.id);
    }
}

impl QueueTask {
    fn now(&self) -> Duration {
        let now = self.queue.shared.gateway.clock.instant();
        now.saturating_duration_since(self.started_at)
    }

    /// Returns the first [`TICK`] after this time.
    fn tick_after(&self, at: Duration) -> Duration {
        if crate::is_off('e') {
            return at;
        }
        let since_first =
            (self.started_at + at).saturating_duration_since(self.queue.shared.started_at);
        let since_last = since_first.as_nanos() % TICK.as_nanos();
        at + TICK.saturating_sub(Duration::from_nanos_u128(since_last))
    }

    /// Returns whether a new task must take over: `ordered` has changed, or a Destination is back whose events were
    /// released without regard to their order.
    fn is_outdated(&self) -> bool {
        let has_released_all = self.ordered.as_ref().is_some_and(|it| it.has_released_all);
        self.queue.link.policy.lock().order != self.order
            || has_released_all && !matches!(self.routes.route, Route::Gone(_))
    }

    /// Returns the request for a pause, if that has ended the task.
    async fn run(&mut self, inbox: &mut Inbox) -> Option<QueueRequest> {
        let (link, clock) = (
            Arc::clone(&self.queue.link),
            Arc::clone(&self.queue.shared.gateway.clock),
        );
        while !self.is_outdated() {
            let now = self.now();
            if link.must_forget_removed.swap(false, Ordering::Relaxed) {
                match &mut self.ordered {
                    Some(ordered) => ordered.forget_removed(&mut self.schedule),
                    None => self.schedule.forget_removed(&*self.queue),
                }
                self.interruptions
                    .retain(|position, _| self.queue.has(*position));
                self.unrepeatable
                    .retain(|position, _| self.queue.has(*position));
                self.breaking_events
                    .retain(|position, _| self.queue.has(*position));
                self.responses.retain(|position| self.queue.has(position));
                self.report_at = Some(now);
            }
            if let Some(ordered) = self.ordered.as_mut().filter(|_| now >= self.blocked_until) {
                self.steps
                    .extend(ordered.next_sorting().map(FutureExt::boxed));
            }
            if self.sharing.is_on() {
                self.queue.shared.gateway.fan_out.wake(&link.destination);
            }
            self.retry_if_letter_has_room(now);
            self.start_attempts(now);
            if !self.is_reading {
                self.admission.give_back(self.routes.limiter());
            }
            let wakeups = [
                self.start_sorting_if_due(now).map(|at| self.tick_after(at)),
                self.close_connections_if_idle(now)
                    .map(|at| self.tick_after(at)),
                self.start_lookup_if_due(now),
                self.start_commit_if_due(now),
                self.refused_letter.as_ref().map(|it| it.check_at),
                self.report_if_due(now).map(|at| self.tick_after(at)),
                self.schedule.next_wakeup(&self.limits(), now),
                Some(self.blocked_until).filter(|until| *until > now),
            ];
            let wakeup = wakeups
                .into_iter()
                .flatten()
                .min()
                .map(|at| self.started_at + at);
            tokio::select! {
                biased;
                Some(request) = inbox.receive() => {
                    if matches!(request.action, QueueAction::Pause { .. }) {
                        return Some(request);
                    }
                    self.on_request(request);
                }
                Some(step) = self.steps.next() => {
                    self.on_step(step);
                    // Taking all ended steps first lets the next events be read together.
                    while let Some(Some(step)) = self.steps.next().now_or_never() {
                        self.on_step(step);
                    }
                }
                () = self.reservations.granted() => {}
                () = self.admission.admitted() => {}
                () = link.wakeup.notified() => {}
                () = sleep_until(&*clock, wakeup) => {}
            }
        }
        None
    }

    /// Lets the requests under way end, and marks all that were sent, so that the next start doesn't repeat them. They
    /// are cut off [`STOP_GRACE`] after `hurried`.
    async fn finish(&mut self, hurried: impl Future<Output = ()>) {
        // Events that are still being read aren't sent any more.
        self.routes.route = Route::Unread;
        self.reservations.use_window(None);
        self.admission.give_back(None);
        let ending = async {
            loop {
                // This begins a mark that is only in `steps` yet, so that the next line covers it.
                let ended = self.steps.next().now_or_never();
                drop(self.queue.shared.gateway.queues.commit_deferred());
                let step = match ended {
                    Some(step) => step,
                    None => self.steps.next().await,
                };
                let Some(step) = step else { break };
                if !matches!(step, Step::LookedUp(_)) {
                    self.on_step(step);
                }
            }
        };
        let is_late = async {
            hurried.await;
            tokio::time::sleep(STOP_GRACE).await;
        };
        tokio::select! {
            biased;
            () = ending => {}
            () = is_late => {}
        }
        self.commit_the_rest().await;
        self.give_up_unrepeatable().await;
    }

    fn limits(&self) -> Limits {
        let (concurrency, give_up_after) = match &self.routes.route {
            _ if self.order == EntryOrder::Unknown => (0, Duration::MAX),
            Route::Open(receiver) => receiver.limits(),
            Route::Gone(_) => (LETTERS_PER_COMMIT, Duration::MAX),
            Route::Unread | Route::Held(_) => (0, Duration::MAX),
        };
        let all_failing = self
            .queue
            .shared
            .gateway
            .pools
            .failing_events
            .load(Ordering::Relaxed);
        Limits {
            concurrency,
            give_up_after,
            is_throttled: all_failing > MAX_FAILING_EVENTS
                && self.counted_failing > FAILING_EVENTS_OF_ANY_QUEUE,
            is_awaited: self.queue.link.policy.lock().is_awaited,
            pace: self.routes.window().map(|it| it.state()),
        }
    }

    fn may_start_attempts(&mut self, now: Duration) -> bool {
        if now < self.blocked_until || self.commits.is_full() {
            return false;
        }
        // A queue that waits for the window would otherwise lose its turn at each reading.
        let is_busy = self.active_at.is_some() || self.reservations.waiting_since(now).is_some();
        if self.routes.is_stale(now, is_busy) {
            return false;
        }
        let has_lease = self.queue.shared.gateway.has_lease.holds();
        if !has_lease {
            self.blocked_until = now + LEASE_POLL;
        }
        has_lease
    }

    /// Begins all attempts that the schedule allows.
    fn start_attempts(&mut self, now: Duration) {
        if self.is_reading {
            return;
        }
        if !self.may_start_attempts(now) {
            // The queues of other journals can use its places.
            return self.reservations.settle(0, now);
        }
        let limits = self.limits();
        let mut attempts = std::mem::take(&mut self.deferred);
        self.schedule.take_back_replays(&mut attempts);
        // At most one attempt waits for a ticket. Others would ignore the failures and pauses that come meanwhile.
        while self
            .routes
            .limiter()
            .is_none_or(|it| self.admission.has_tickets(it, attempts.len()))
        {
            let mut gate = self.reservations.gate(&self.queue, attempts.len());
            let next = match &mut self.ordered {
                Some(ordered) => ordered.start(&mut self.schedule, &limits, gate, now),
                None => self.schedule.start(&*self.queue, &limits, &mut gate, now),
            };
            let Some(attempt) = next else { break };
            attempts.push(attempt);
        }
        self.reservations.settle(attempts.len(), now);
        if self.reservations.waiting_since(now).is_some() {
            self.report_soon(now);
        }
        if attempts.is_empty() {
            return;
        }
        self.active_at = Some(now);
        match self.routes.route.clone() {
            Route::Open(receiver) => self.start_reading(attempts, receiver, now),
            Route::Gone(problem) => {
                for attempt in attempts {
                    self.give_up(
                        attempt,
                        None,
                        problem.clone(),
                        AttemptEnd::Postponed(JOURNAL_RETRY),
                    );
                }
            }
            Route::Unread | Route::Held(_) => {
                for attempt in attempts {
                    self.end_attempt(attempt, AttemptEnd::Postponed(Duration::ZERO), now);
                }
            }
        }
    }

    fn start_reading(&mut self, mut attempts: Vec<Attempt>, receiver: Receiver, now: Duration) {
        if let Some(limiter) = receiver.limiter() {
            let backlog = self.queue.link.backlog.load(Ordering::Relaxed);
            let admitted = self.admission.admit(limiter, attempts.len(), backlog, now);
            self.deferred = attempts.split_off(admitted);
            if attempts.is_empty() {
                return self.report_soon(now);
            }
        }
        self.queue.update_reply_mode();
        let permits = self.queue.take_budget(&attempts, &receiver);
        if receiver.limiter().is_some() {
            // Tickets that waited for memory would all be used at once.
            let count = permits.len().max(1);
            self.deferred.splice(..0, attempts.split_off(count));
            self.admission.keep(count);
        }
        if permits.is_empty() {
            self.starved_since = Some(now);
            self.report_soon(now);
        }
        self.is_reading = true;
        let reading = Arc::clone(&self.queue).read(attempts, permits, receiver);
        self.steps.push(reading.boxed());
    }

    /// Returns when to look again.
    fn close_connections_if_idle(&mut self, now: Duration) -> Option<Duration> {
        let idle_at = self.active_at? + IDLE_AFTER;
        // A step that ends wakes the task anyway.
        if now >= idle_at && self.steps.is_empty() {
            self.active_at = None;
            if let Route::Open(receiver) = &self.routes.route {
                receiver.close_idle_connections();
            }
        }
        Some(idle_at).filter(|at| *at > now)
    }

    /// Returns when to look again.
    fn start_lookup_if_due(&mut self, now: Duration) -> Option<Duration> {
        if self.is_looking_up {
            return None;
        }
        let is_idle = self.active_at.is_none() && self.queue.is_empty() && !self.sharing.is_on();
        let reload_at = self.routes.reload_at(is_idle);
        let has_changed = self.queue.link.must_look_up.swap(false, Ordering::Relaxed);
        if now < reload_at && !has_changed {
            return Some(reload_at);
        }
        self.is_looking_up = true;
        let current = match &self.routes.route {
            Route::Open(receiver) => Some(receiver.clone()),
            Route::Unread | Route::Held(_) | Route::Gone(_) => None,
        };
        self.steps
            .push(Arc::clone(&self.queue).look_up(current).boxed());
        None
    }
}
