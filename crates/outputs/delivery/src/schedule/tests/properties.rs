//! Drives the schedule through seeded random histories, and checks its promises after each step.

use base::testing::seeded::Seeded;

use super::*;

struct History {
    queue: Simulation,
    random: Seeded,
    /// When the receiver last accepted a request, and when each event last failed.
    accepted_at: Option<Duration>,
    failed_at: BTreeMap<Position, Duration>,
}

impl History {
    fn random_end(&mut self) -> AttemptEnd {
        let seconds = Duration::from_secs(self.random.below(20));
        match self.random.below(12) {
            0 => AttemptEnd::Interrupted,
            1 => AttemptEnd::Postponed(seconds),
            2 => AttemptEnd::Failed(Failure {
                is_rate_limit: true,
                retry_after: Some(seconds),
                cause: FailureCause::Other,
            }),
            3 => AttemptEnd::Failed(Failure {
                is_rate_limit: false,
                retry_after: Some(seconds),
                cause: FailureCause::Other,
            }),
            _ => AttemptEnd::Failed(Failure::default()),
        }
    }

    /// Ends some attempts. In an outage all fail, and otherwise those of every seventh event if `has_bad_events`.
    fn answer_some(&mut self, is_outage: bool, has_bad_events: bool) {
        for attempt in std::mem::take(&mut self.queue.under_way) {
            if self.random.below(4) == 0 {
                self.queue.under_way.push(attempt);
                continue;
            }
            let position = attempt.event.position;
            let fails = is_outage || (has_bad_events && position.0 % 7 == 0);
            let mut end = if fails {
                self.random_end()
            } else {
                AttemptEnd::Accepted
            };
            let queue = &mut self.queue;
            match end {
                AttemptEnd::Accepted => {
                    assert_eq!(queue.sent.insert(position.0, queue.now), None, "sent twice");
                    self.accepted_at = Some(queue.now);
                    queue.backlog.remove(&position);
                }
                AttemptEnd::Failed(failure)
                    if queue.schedule.gives_up(&attempt, failure, &queue.limits) =>
                {
                    let last_failure = self.failed_at[&position];
                    assert!(
                        self.accepted_at > Some(last_failure),
                        "given up in an outage"
                    );
                    assert!(!failure.is_rate_limit);
                    queue.dead.insert(position.0);
                    queue.backlog.remove(&position);
                    end = AttemptEnd::Removed;
                }
                AttemptEnd::Failed(_) => drop(self.failed_at.insert(position, queue.now)),
                _ => {}
            }
            let jitter = self.random.below(1_000) as f64 / 1_000.0;
            queue.schedule.finish(attempt, end, queue.now, jitter);
        }
    }

    /// Starts what is due, and lets time pass as a task would: until an answer comes, or the schedule's next wakeup.
    fn start_and_wait(&mut self) {
        let queue = &mut self.queue;
        queue.start_all();
        let positions: BTreeSet<_> = queue.under_way.iter().map(|it| it.event.position).collect();
        assert_eq!(
            positions.len(),
            queue.under_way.len(),
            "an event is under way twice"
        );
        assert!(positions.len() <= queue.limits.concurrency);
        if !queue.under_way.is_empty() || queue.backlog.is_empty() {
            queue.now += STEP * (1 + self.random.below(100) as u32);
            return;
        }
        let wakeup = queue.schedule.next_wakeup(&queue.limits, queue.now);
        let wakeup = wakeup.expect("events wait, and nothing would wake the queue");
        queue.now = wakeup - Duration::from_micros(1);
        queue.start_all();
        assert!(
            queue.under_way.is_empty(),
            "the wakeup comes after due work"
        );
        queue.now = wakeup;
    }
}

#[test]
fn no_event_is_lost_or_given_up_in_an_outage_or_overslept() {
    let mut dead_letters = 0;
    for seed in 0..300 {
        let mut random = Seeded::new(seed);
        let mut history = History {
            queue: Simulation::new([1, 2, 5, 32][random.below(4) as usize]),
            random,
            accepted_at: None,
            failed_at: BTreeMap::new(),
        };
        let mut is_outage = false;
        for _ in 0..300 {
            is_outage ^= history.random.below(30) == 0;
            history.queue.limits.is_throttled = history.random.below(20) == 0;
            history.queue.queue(history.random.below(2), 1_024);
            history.start_and_wait();
            history.answer_some(is_outage, true);
        }
        history.queue.limits.is_throttled = false;
        for _ in 0..2_000 {
            history.start_and_wait();
            history.answer_some(false, false);
        }
        let queue = &history.queue;
        assert_eq!(
            (queue.sent.len() + queue.dead.len()) as u64,
            queue.queued,
            "seed {seed}"
        );
        assert_eq!(
            (queue.schedule.failing_count(), queue.schedule.trouble()),
            (0, None)
        );
        dead_letters += queue.dead.len();
    }
    assert!(
        dead_letters > 100,
        "the histories hardly give up: {dead_letters}"
    );
}
