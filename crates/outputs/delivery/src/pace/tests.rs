//! Tests the rules that join the window, the spacing and the holds. Each test names the case that needs its rule.

use super::{Outcome::*, *};

const TIMEOUT: Duration = Duration::from_secs(15);

pub(super) const SETTINGS: Settings = Settings {
    timeout: TIMEOUT,
    is_fixed: false,
    sends_once: false,
    event_lifetime: Duration::from_hours(1),
};

struct Trial {
    pacer: Pacer,
    now: Duration,
    queue: QueueFailures,
    /// The overtaken event of all requests. `None`: each has a new event.
    overtaken: Option<EventFailures>,
    has_waiting_events: bool,
}

impl Trial {
    fn new() -> Self {
        Self {
            pacer: Pacer::new(SETTINGS),
            now: Duration::ZERO,
            queue: QueueFailures::default(),
            overtaken: None,
            has_waiting_events: true,
        }
    }

    /// Begins with a window of 32.
    fn warm() -> Self {
        let mut trial = Self::new();
        trial.request(30, Success, 0);
        trial
    }

    fn begin(&mut self) -> Request {
        self.now += Duration::from_millis(1);
        self.pacer.begin(self.now)
    }

    fn finish(&mut self, request: Request, outcome: Outcome, seconds: u64) -> Verdict {
        self.now = self
            .now
            .max(request.began_at + Duration::from_secs(seconds));
        let mut new_event = EventFailures::default();
        let source = Source {
            position: Position(request.began_at.as_millis() as u64),
            is_overtaken: self.overtaken.is_some(),
            event: self.overtaken.as_mut().unwrap_or(&mut new_event),
            queue: &mut self.queue,
            has_waiting_events: self.has_waiting_events,
        };
        self.pacer.finish(request, outcome, source, self.now, 0.0)
    }

    /// Makes requests one after the other, and returns the last verdict.
    fn request(&mut self, count: usize, outcome: Outcome, seconds: u64) -> Verdict {
        let request = |_| {
            let request = self.begin();
            self.finish(request, outcome, seconds)
        };
        (0..count).map(request).collect::<Vec<_>>().pop().unwrap()
    }

    fn window(&self) -> f64 {
        self.pacer.state().window
    }

    fn rest_millis(&self) -> u128 {
        self.pacer.rest_left(self.now).as_millis()
    }
}

#[test]
fn a_window_begins_at_two_and_grows_with_each_success() {
    assert_eq!((Trial::new().window(), Trial::warm().window()), (2.0, 32.0));
}

#[test]
fn a_service_that_is_slow_or_rejects_events_is_not_limited() {
    let mut trial = Trial::warm();
    trial.request(10, Success, 14);
    assert_eq!(trial.request(500, Rejected, 0), Verdict::REJECTION);
    assert_eq!(trial.pacer.check(31, trial.now), Ok(()));
}

#[test]
fn a_service_that_is_down_gets_probes_and_then_a_growing_window() {
    let mut trial = Trial::new();
    trial.request(3, NoConnection, 0);
    let rests = [(); 9].map(|()| {
        trial.request(1, NoConnection, 0);
        trial.rest_millis()
    });
    assert_eq!(rests, [0, 100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000]);
    trial.request(1, Success, 1);
    assert_eq!((trial.window(), trial.rest_millis()), (2.0, 0));
}

#[test]
fn a_service_that_sheds_load_while_it_works_has_no_outage_but_a_dead_node_has() {
    let mut trial = Trial::warm();
    let open = trial.begin();
    trial.request(39, NoConnection, 0);
    assert_eq!(trial.window(), 32.0);
    trial.request(1, NoConnection, 0);
    assert_eq!(trial.window(), 1.0);
    trial.finish(open, NoConnection, 3);
    assert!(trial.pacer.state().is_outage);
}

#[test]
fn five_late_failures_are_an_outage_that_rests_for_as_long_as_the_last_one_took() {
    for (outcome, seconds, window, rest) in
        [(TimedOut, 15, 1.0, 15_000), (Unavailable, 3, 1.0, 3_000)]
    {
        let mut trial = Trial::new();
        trial.request(5, outcome, seconds);
        assert_eq!((trial.window(), trial.rest_millis()), (window, rest));
    }
}

#[test]
fn a_request_that_hangs_while_later_ones_succeed_cuts_nothing() {
    let mut trial = Trial::warm();
    let hanging = trial.begin();
    trial.request(1, Success, 1);
    trial.finish(hanging, TimedOut, 15);
    assert_eq!(trial.window(), 32.0);
}

#[test]
fn a_lone_event_that_hangs_cuts_nothing() {
    let mut trial = Trial::warm();
    trial.has_waiting_events = false;
    trial.request(9, TimedOut, 15);
    assert_eq!(trial.window(), 32.0);
}

#[test]
fn an_event_that_always_gets_502_is_at_fault_unless_the_connection_fails() {
    let mut trial = Trial::warm();
    trial.overtaken = Some(EventFailures::default());
    assert!(!trial.request(2, Unavailable, 0).is_rejection);
    assert!(trial.request(1, Unavailable, 0).is_rejection);
    trial.request(50, Unavailable, 0);
    assert_eq!(trial.pacer.check(31, trial.now), Ok(()));
    assert!(!trial.request(1, NoConnection, 0).is_rejection);
}

#[test]
fn a_queue_that_gets_503_while_its_neighbour_succeeds_is_at_fault_until_its_own_success() {
    let mut trial = Trial::new();
    let rejections = [(); 5].map(|()| {
        let own = std::mem::take(&mut trial.queue);
        trial.request(1, Success, 0);
        trial.queue = own;
        trial.request(1, Unavailable, 0).is_rejection
    });
    assert_eq!(rejections, [false, false, false, false, true]);
    trial.request(1, Success, 0);
    assert!(!trial.request(1, Unavailable, 0).is_rejection);
}

#[test]
fn closed_idle_connections_are_no_refusals() {
    let mut trial = Trial::warm();
    assert_eq!(trial.request(50, Broken, 0).next, NextAttempt::AtOnce);
    assert_eq!(trial.pacer.check(31, trial.now), Ok(()));
}

#[test]
fn a_503_counts_towards_giving_up_only_while_most_events_succeed() {
    let mut trial = Trial::warm();
    let counts = |trial: &mut Trial| trial.request(1, Unavailable, 0).counts_towards_giving_up;
    trial.request(7, Unavailable, 0);
    assert!(counts(&mut trial));
    assert!(!counts(&mut trial));
    assert!(trial.request(1, TimedOut, 0).counts_towards_giving_up);
    trial.request(9, Success, 0);
    // An event's own retries don't outweigh the others.
    trial.overtaken = Some(EventFailures::default());
    trial.request(50, Unavailable, 0);
    assert!(counts(&mut trial));
}

#[test]
fn a_gap_counts_from_a_request_and_not_from_its_reservation() {
    let mut trial = Trial::new();
    trial.request(41, RateLimited, 0);
    trial.request(1, Success, 0);
    let gap = Duration::from_millis(200);
    assert_eq!(trial.pacer.check(0, trial.now), Err(Wait::For(gap)));
    assert_eq!(trial.pacer.check(0, trial.now + gap), Ok(()));
    assert_eq!(
        trial.pacer.check(1, trial.now + gap),
        Err(Wait::ForOtherRequests)
    );
    let refusing = Diagnosis::Refusing {
        requests_per_second: 5.0,
    };
    assert_eq!(trial.pacer.diagnose(trial.now), Some(refusing));
}

#[test]
fn a_fixed_pace_probes_and_is_restored_by_one_success() {
    let mut trial = Trial::new();
    trial.pacer.settings.is_fixed = true;
    trial.request(50, TimedOut, 15);
    assert_eq!((trial.window(), trial.rest_millis()), (1.0, 5_000));
    trial.request(1, Success, 0);
    assert_eq!(trial.pacer.check(1_000, trial.now), Ok(()));
}

#[test]
fn timeouts_after_ever_slower_responses_show_saturation_for_six_timeouts() {
    for (last_success_seconds, is_saturated) in [(1, false), (14, true)] {
        let mut trial = Trial::new();
        trial.request(1, Success, 1);
        trial.request(1, Success, last_success_seconds);
        trial.request(1, TimedOut, 15);
        let saturated = Some(Diagnosis::Saturated { window: 0.7 });
        assert_eq!(trial.pacer.diagnose(trial.now) == saturated, is_saturated);
        let lasted = 5 * TIMEOUT;
        assert_eq!(
            trial.pacer.diagnose(trial.now + lasted),
            Some(Diagnosis::Down { lasted })
        );
    }
}

#[test]
fn a_strict_limiter_is_not_down_between_its_successes() {
    let mut trial = Trial::new();
    let is_down = |trial: &Trial| {
        matches!(
            trial.pacer.diagnose(trial.now),
            Some(Diagnosis::Down { .. })
        )
    };
    trial.request(1, Success, 0);
    trial.request(40, Unavailable, 0);
    assert!(is_down(&trial));
    trial.request(1, Success, 0);
    trial.request(9, RateLimited, 1);
    assert!(!is_down(&trial));
    trial.request(1, RateLimited, 1);
    assert!(is_down(&trial));
}

#[test]
fn a_service_that_keeps_crashing_is_not_taken_for_a_limiter() {
    let mut trial = Trial::new();
    trial.request(20, NoConnection, 0);
    trial.request(1, Success, 0);
    assert_eq!(trial.pacer.diagnose(trial.now), None);
    trial.request(1, NoConnection, 0);
    let lasted = Duration::ZERO;
    assert_eq!(
        trial.pacer.diagnose(trial.now),
        Some(Diagnosis::Down { lasted })
    );
}

#[test]
fn a_proxys_statuses_for_a_failing_origin_speak_of_the_service() {
    let unavailable = (100..1_000).filter(|it| Outcome::of_status(*it) == Unavailable);
    let of_cloudflare = (520..=527).chain([530]);
    assert!(unavailable.eq((502..=504).chain(of_cloudflare)));
}
