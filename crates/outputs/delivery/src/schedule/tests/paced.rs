//! Tests how a queue of an HTTP Destination chooses its events, and follows the verdicts of its pace.

use super::*;

const OPEN: PaceState = PaceState {
    window: f64::INFINITY,
    is_outage: false,
    ended_outages: 0,
    is_lossy: false,
    needs_probe: false,
};

const fn refusal(next: NextAttempt) -> Verdict {
    Verdict {
        is_rejection: false,
        counts_towards_giving_up: true,
        next,
    }
}

pub(super) fn paced(events: u64) -> Simulation {
    let mut queue = Simulation::new(32);
    queue.limits.pace = Some(OPEN);
    queue.queue(events, 1);
    queue
}

impl Simulation {
    /// Starts all that is due at this second, and lets it fail. Returns the events.
    fn fail_all(&mut self, second: u64, verdict: Verdict) -> Vec<u64> {
        self.now = Duration::from_secs(second);
        self.start_all();
        for mut attempt in std::mem::take(&mut self.under_way) {
            self.schedule.judge(&mut attempt, |_| verdict);
            let end = AttemptEnd::Failed(Failure::default());
            self.schedule.finish(attempt, end, self.now, 0.0);
        }
        self.requests.drain(..).map(|(event, _)| event).collect()
    }
}

#[test]
fn a_service_that_rejects_everything_gets_ever_fewer_requests_and_loses_no_event() {
    let mut queue = paced(5_000);
    queue.run(60, 0, |_| FAILS);
    assert!(queue.requests.len() < 500, "{}", queue.requests.len());
    queue.queue(1, 1);
    queue.run(2, 0, |event| FAILS.filter(|_| event < 5_000));
    assert!(queue.sent.contains_key(&5_000), "the newest goes first");
    queue.run(61, 0, |_| None);
    assert_eq!(queue.sent.len() + queue.dead.len(), 5_001);
}

#[test]
fn rejections_delay_neither_expired_events_nor_a_manual_retry() {
    let mut queue = paced(1_000);
    queue.run(100, 0, |_| FAILS);
    queue.now += LONGEST_PAUSE;
    for _ in 0..20 {
        queue.start_all();
        let expired = queue.under_way.pop().unwrap();
        queue
            .schedule
            .finish(expired, AttemptEnd::Removed, queue.now, 0.0);
    }
    queue.requests.clear();
    queue
        .schedule
        .retry_now(queue.now, |it| it == Position(950));
    assert!(queue.fail_all(105, Verdict::REJECTION).contains(&950));
}

#[test]
fn retries_of_rejected_types_delay_no_first_attempt() {
    let mut queue = paced(80);
    queue.run(200, 0, |_| FAILS);
    queue.queue(14, 1);
    queue.run(1, 0, |event| FAILS.filter(|_| event != 86));
    assert_eq!(queue.sent[&86], Duration::from_secs(200) + STEP);
}

#[test]
fn retries_get_half_the_window_only_while_first_attempts_wait() {
    for (new_events, retries) in [(0, 10), (100, 2)] {
        let mut queue = paced(10);
        queue.fail_all(1, Verdict::REJECTION);
        queue.queue(new_events, 1);
        queue.limits.pace = Some(PaceState {
            window: 4.0,
            ..OPEN
        });
        let events = queue.fail_all(9, Verdict::REJECTION);
        assert_eq!(events.iter().filter(|it| **it < 10).count(), retries);
    }
}

#[test]
fn only_rejections_double_the_delay_beyond_five_seconds() {
    for (verdict, seconds) in [
        (Verdict::REJECTION, &[0, 1, 3, 7, 15][..]),
        (refusal(NextAttempt::AfterDelay), &[0, 1, 3, 7, 12, 17]),
    ] {
        let mut queue = paced(1);
        let attempts = (0..20).filter(|it| !queue.fail_all(*it, verdict).is_empty());
        assert_eq!(attempts.collect::<Vec<_>>(), seconds);
    }
}

#[test]
fn a_break_is_repeated_first_but_after_a_crash_untried_events_go_first() {
    for (is_outage, events) in [(false, [0, 1, 2]), (true, [2, 1, 0])] {
        let mut queue = paced(1);
        queue.fail_all(1, refusal(NextAttempt::AtOnce));
        queue.queue(2, 1);
        queue.limits.pace = Some(PaceState { is_outage, ..OPEN });
        assert_eq!(queue.fail_all(1, Verdict::REJECTION), events);
    }
}

#[test]
fn a_hold_ends_early_only_if_the_event_is_not_to_blame() {
    let lossy = PaceState {
        is_lossy: true,
        ..OPEN
    };
    let recovered = PaceState {
        ended_outages: 1,
        ..OPEN
    };
    for (hold, pace, ends) in [
        (Hold::UntilOutageEnds, OPEN, false),
        (Hold::UntilOutageEnds, recovered, true),
        (Hold::UntilOutageEnds, lossy, true),
        (Hold::Short, recovered, false),
        (Hold::Short, lossy, true),
        (Hold::Long, recovered, false),
        (Hold::Long, lossy, false),
    ] {
        let verdict = refusal(NextAttempt::AfterHold(Duration::from_secs(30), hold));
        let mut queue = paced(1);
        queue.fail_all(1, verdict);
        queue.limits.pace = Some(pace);
        assert_eq!(
            queue.fail_all(20, verdict) == [0],
            ends,
            "{hold:?} {pace:?}"
        );
        queue.schedule.retry_all(queue.now);
        assert_eq!(queue.fail_all(20, verdict), [0], "a user ends any");
    }
}

#[test]
fn retry_after_pauses_the_queue() {
    let mut queue = paced(1);
    queue.run(1, 0, |_| rate_limit(30));
    queue.run(29, 1, |_| None);
    assert_eq!(queue.requests.len(), 1);
    queue.run(2, 0, |_| None);
    assert!(queue.backlog.is_empty());
}

#[test]
fn an_urgent_event_passes_a_full_window_and_the_others_keep_their_turn() {
    struct Full;
    impl Gate for Full {
        fn admit(&mut self) -> bool {
            false
        }

        fn admit_urgent(&mut self, position: Position, _is_alone: bool) -> bool {
            position == Position(2)
        }
    }
    let mut queue = paced(3);
    let start = || {
        queue
            .schedule
            .start(&queue.backlog, &queue.limits, &mut Full, queue.now)
    };
    let urgent = std::iter::from_fn(start).map(|it| it.event.position.0);
    assert_eq!(urgent.collect::<Vec<_>>(), [2]);
    assert_eq!(queue.fail_all(1, Verdict::REJECTION), [0, 1]);
}
