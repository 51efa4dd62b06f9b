//! Runs the schedule against simulated receivers, in steps of 10 ms.

mod paced;
mod properties;
mod turns;

use super::*;

const STEP: Duration = Duration::from_millis(10);
const FAILS: Option<Failure> = Some(Failure {
    is_rate_limit: false,
    retry_after: None,
    cause: FailureCause::Other,
});

impl Backlog for BTreeMap<Position, u32> {
    fn is_replay(&self, _: Position) -> bool {
        false
    }

    fn oldest_after(&self, after: Option<Position>) -> Option<Queued> {
        let from = after.map_or(Position(0), |after| Position(after.0 + 1));
        let (&position, &bytes) = self.range(from..).next()?;
        Some(Queued { position, bytes })
    }

    fn newest_before(&self, before: Option<Position>) -> Option<Queued> {
        let end = before.unwrap_or(Position(u64::MAX));
        let (&position, &bytes) = self.range(..end).next_back()?;
        Some(Queued { position, bytes })
    }
}

struct Unlimited;

impl Gate for Unlimited {
    fn admit(&mut self) -> bool {
        true
    }

    fn admit_urgent(&mut self, _: Position, _: bool) -> bool {
        false
    }
}

/// A queue whose receiver answers each request after one step.
struct Simulation {
    schedule: Schedule,
    limits: Limits,
    backlog: BTreeMap<Position, u32>,
    queued: u64,
    now: Duration,
    under_way: Vec<Attempt>,
    /// Number of the event and time of each request.
    requests: Vec<(u64, Duration)>,
    sent: BTreeMap<u64, Duration>,
    dead: BTreeSet<u64>,
}

impl Simulation {
    fn new(concurrency: usize) -> Self {
        Self {
            schedule: Schedule::default(),
            limits: Limits {
                concurrency,
                give_up_after: Duration::from_secs(5),
                is_throttled: false,
                is_awaited: false,
                pace: None,
            },
            backlog: BTreeMap::new(),
            queued: 0,
            now: Duration::ZERO,
            under_way: Vec::new(),
            requests: Vec::new(),
            sent: BTreeMap::new(),
            dead: BTreeSet::new(),
        }
    }

    fn queue(&mut self, events: u64, bytes: u32) {
        let positions = self.queued..self.queued + events;
        self.backlog
            .extend(positions.map(|number| (Position(number), bytes)));
        self.queued += events;
    }

    fn start_all(&mut self) {
        while let Some(attempt) =
            self.schedule
                .start(&self.backlog, &self.limits, &mut Unlimited, self.now)
        {
            self.requests.push((attempt.event.position.0, self.now));
            self.under_way.push(attempt);
        }
    }

    /// Runs for `seconds`, with `per_step` new events in each step. `answer` returns `None` to accept an event.
    fn run(&mut self, seconds: u32, per_step: u64, answer: impl Fn(u64) -> Option<Failure>) {
        for _ in 0..seconds * 100 {
            self.queue(per_step, 1_024);
            self.start_all();
            self.now += STEP;
            for mut attempt in std::mem::take(&mut self.under_way) {
                let position = attempt.event.position;
                if let Some(failure) = answer(position.0).filter(|_| self.limits.pace.is_some()) {
                    let verdict = Verdict {
                        is_rejection: Some(failure) == FAILS,
                        ..Verdict::REJECTION
                    };
                    self.schedule.judge(&mut attempt, |_| verdict);
                }
                let end = match answer(position.0) {
                    None => {
                        assert_eq!(self.sent.insert(position.0, self.now), None);
                        AttemptEnd::Accepted
                    }
                    Some(failure) if self.schedule.gives_up(&attempt, failure, &self.limits) => {
                        self.dead.insert(position.0);
                        AttemptEnd::Removed
                    }
                    Some(failure) => AttemptEnd::Failed(failure),
                };
                if !matches!(end, AttemptEnd::Failed(_)) {
                    self.backlog.remove(&position);
                }
                self.schedule.finish(attempt, end, self.now, 0.0);
            }
        }
    }

    fn attempt_seconds(&self, event: u64) -> Vec<u64> {
        let requests = self.requests.iter().filter(|(number, _)| *number == event);
        requests.map(|(_, at)| at.as_secs()).collect()
    }
}

fn rate_limit(seconds: u64) -> Option<Failure> {
    Some(Failure {
        is_rate_limit: true,
        retry_after: Some(Duration::from_secs(seconds)),
        cause: FailureCause::Other,
    })
}

#[test]
fn retries_double_up_to_a_minute() {
    let mut queue = Simulation::new(32);
    queue.queue(1, 1);
    queue.run(200, 0, |_| FAILS);
    assert_eq!(queue.attempt_seconds(0), [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    assert!(queue.dead.is_empty());
    assert_eq!(
        queue.schedule.trouble(),
        Some(Trouble::Outage { since: STEP })
    );
}

#[test]
fn a_receiver_that_is_down_does_not_double_the_wait() {
    let mut queue = paced::paced(1);
    queue.run(30, 0, |_| {
        Some(Failure {
            cause: FailureCause::NoConnection,
            ..Failure::default()
        })
    });
    // Its first failure of its own counts as the first.
    queue.run(10, 0, |_| FAILS);
    assert_eq!(
        queue.attempt_seconds(0),
        [0, 1, 3, 7, 12, 17, 22, 27, 32, 33, 35, 39]
    );
}

#[test]
fn only_an_event_that_the_receiver_has_seen_is_given_up() {
    for (cause, dead) in [(FailureCause::NoConnection, 0), (FailureCause::Other, 1)] {
        let mut queue = Simulation::new(32);
        queue.run(30, 1, |event| {
            (event == 0).then(|| Failure {
                cause,
                ..Failure::default()
            })
        });
        assert_eq!(queue.dead.len(), dead);
    }
}

#[test]
fn an_outage_gives_up_nothing_and_ends_within_the_longest_pause() {
    let mut queue = Simulation::new(32);
    queue.run(1, 2, |_| None);
    let before = queue.requests.len();
    queue.run(60, 2, |_| FAILS);
    assert!(
        queue.requests.len() - before < 30,
        "a paused queue only probes"
    );
    queue.run(6, 2, |_| None);
    assert!(queue.sent.len() > 1_000);
    queue.run(10, 0, |_| None);
    assert!(queue.backlog.is_empty() && queue.dead.is_empty());
    assert_eq!(queue.schedule.failing_count(), 0);
    assert!(queue.schedule.tried_ahead.len() <= 1);
}

#[test]
fn exactly_the_bad_events_are_given_up_and_others_do_not_wait() {
    for concurrency in [1, 2, 32] {
        let mut queue = Simulation::new(concurrency);
        let is_bad = |number| number % 100 == 7 && number < 2_000;
        for _ in 0..30 {
            queue.queue(80, 1_024);
            queue.run(1, 0, |number| FAILS.filter(|_| is_bad(number)));
        }
        queue.run(20, 1, |number| FAILS.filter(|_| is_bad(number)));
        let bad: BTreeSet<u64> = (0..2_000).filter(|number| is_bad(*number)).collect();
        assert_eq!(queue.dead, bad);
        for (number, at) in queue.sent.range(..2_400) {
            assert_eq!(
                at.saturating_sub(STEP).as_secs(),
                number / 80,
                "{concurrency}"
            );
        }
    }
}

#[test]
fn an_overtaken_event_stays_while_nothing_else_is_accepted() {
    let mut queue = Simulation::new(32);
    queue.run(2, 1, |number| FAILS.filter(|_| number == 0));
    queue.run(300, 0, |_| FAILS);
    assert!(queue.dead.is_empty());
    queue.queue(1, 1);
    queue.run(61, 0, |number| FAILS.filter(|_| number == 0));
    assert_eq!(queue.dead, BTreeSet::from([0]));
}

#[test]
fn a_run_of_bad_events_holds_up_nobody() {
    let mut queue = Simulation::new(32);
    queue.queue(500, 1_024);
    let answer = |number| FAILS.filter(|_| number < 500);
    queue.run(30, 0, answer);
    queue.queue(1, 1_024);
    queue.run(6, 0, answer);
    assert!(queue.sent.contains_key(&500));
}

#[test]
fn a_rate_limit_is_obeyed_and_gives_up_nothing() {
    let mut queue = Simulation::new(4);
    queue.queue(100, 1);
    // The successes of requests that were under way don't end the pause.
    queue.run(1, 0, |number| rate_limit(30).filter(|_| number == 0));
    queue.run(28, 0, |_| None);
    assert_eq!(queue.requests.len(), 4);
    queue.run(200, 1, |number| rate_limit(2).filter(|_| number == 0));
    assert_eq!(queue.requests[4].0, 4, "the oldest untried event is next");
    assert!(queue.dead.is_empty());
    assert_eq!(queue.backlog.keys().collect::<Vec<_>>(), [&Position(0)]);
}

#[test]
fn retries_take_half_of_the_places() {
    let mut queue = Simulation::new(5);
    queue.queue(20, 1);
    queue.run(1, 0, |number| FAILS.filter(|_| number % 2 == 0));
    queue.now += Duration::from_secs(5);
    queue.start_all();
    assert_eq!(queue.under_way.len(), 3);
    queue.queue(10, 1);
    queue.start_all();
    assert_eq!(queue.under_way.len(), 5);
}

#[test]
fn bytes_under_way_are_limited_but_one_event_always_goes() {
    for (mib, under_way) in [(1, 16), (7, 2), (25, 1)] {
        let mut queue = Simulation::new(32);
        queue.queue(40, mib << 20);
        queue.start_all();
        assert_eq!(queue.under_way.len(), under_way);
    }
}

#[test]
fn a_postponed_event_has_not_failed() {
    let mut queue = Simulation::new(32);
    queue.queue(10, 1);
    queue.start_all();
    for attempt in std::mem::take(&mut queue.under_way) {
        queue
            .schedule
            .finish(attempt, AttemptEnd::Postponed(FIRST_RETRY), queue.now, 0.0);
    }
    assert_eq!(
        queue.schedule.next_wakeup(&queue.limits, queue.now),
        Some(FIRST_RETRY)
    );
    queue.now = FIRST_RETRY;
    queue.start_all();
    assert_eq!(queue.under_way.len(), 10, "the queue isn't paused");
}

#[test]
fn a_throttled_queue_tries_one_new_event_a_second() {
    let mut queue = Simulation::new(32);
    queue.limits.is_throttled = true;
    queue.run(10, 1, |_| None);
    assert_eq!(queue.sent.len(), 9);
    assert_eq!(
        size_of::<Retry>(),
        56,
        "the gateway's limit of memory counts on it"
    );
}

#[test]
fn an_interrupted_queue_pauses_and_goes_on_from_its_oldest_event() {
    let mut queue = Simulation::new(4);
    queue.queue(6, 1_024);
    queue.now = Duration::from_secs(1);
    queue.start_all();
    let end_all = |queue: &mut Simulation, end| {
        queue.now += Duration::from_secs(40);
        while let Some(attempt) = queue.under_way.pop() {
            queue.schedule.finish(attempt, end, queue.now, 0.0);
        }
        queue.requests.clear();
        queue.start_all();
        let at_once = queue.requests.len();
        queue.now += LONGEST_PAUSE;
        queue.start_all();
        let events = queue.requests.iter().map(|(event, _)| *event);
        (at_once, events.collect::<Vec<_>>())
    };
    assert_eq!(end_all(&mut queue, AttemptEnd::Interrupted), (0, vec![0]));
    assert_eq!(end_all(&mut queue, AttemptEnd::Interrupted), (0, vec![0]));
    assert_eq!(
        queue.schedule.trouble(),
        Some(Trouble::Outage {
            since: Duration::from_secs(1)
        })
    );
    let resumed = end_all(&mut queue, AttemptEnd::Accepted);
    assert_eq!(resumed, (4, vec![1, 2, 3, 4]));
}

#[test]
fn one_bad_event_is_no_outage() {
    let mut queue = Simulation::new(32);
    queue.limits.give_up_after = Duration::from_hours(1);
    queue.run(20, 1, |number| FAILS.filter(|_| number == 0));
    let single = Trouble::SingleEvents {
        count: 1,
        since: STEP,
    };
    assert_eq!(queue.schedule.trouble(), Some(single));
    queue.run(20, 1, |_| FAILS);
    let since = Duration::from_secs(20) + STEP;
    assert_eq!(queue.schedule.trouble(), Some(Trouble::Outage { since }));
}

#[test]
fn discarded_events_are_no_trouble() {
    let mut queue = Simulation::new(32);
    queue.queue(3, 1);
    queue.run(1, 0, |_| FAILS);
    for (discarded, left) in [(1, 2), (0, 1), (2, 0)] {
        queue.backlog.remove(&Position(discarded));
        queue.schedule.forget_removed(&queue.backlog);
        assert_eq!(queue.schedule.failing_count(), left);
    }
    assert_eq!(queue.schedule.trouble(), None);
}

#[test]
fn jitter_shortens_our_own_waits_and_none_that_the_receiver_asks_for() {
    for (failure, jitter, millis) in [
        (FAILS, 0.0, 1_000),
        (FAILS, 1.0, 750),
        (rate_limit(9), 1.0, 9_000),
    ] {
        let mut queue = Simulation::new(1);
        queue.queue(1, 1);
        queue.start_all();
        let (attempt, end) = (
            queue.under_way.remove(0),
            AttemptEnd::Failed(failure.unwrap()),
        );
        queue.schedule.finish(attempt, end, queue.now, jitter);
        let wakeup = queue.schedule.next_wakeup(&queue.limits, queue.now);
        assert_eq!(wakeup, Some(Duration::from_millis(millis)));
    }
}
