//! Finds the number of requests at once that a service answers well within the timeout.

use std::time::Duration;

use super::Request;

/// Size after a gateway's start. A first burst doesn't swamp a small service, and one request that hangs holds up no other.
const FIRST: f64 = 2.0;

/// With it, four gateways together keep one request open.
const SMALLEST: f64 = 0.25;

/// Part of its load to which a late failure cuts the window.
const CUT: f64 = 0.7;

/// Factor within which two durations count as alike.
const ALIKE: f64 = 1.25;

/// Part of the patience that a response may take. The rest is for the requests of other gateways, and for variation.
const TARGET: f64 = 0.4;

/// Time after which a full window measures its baseline again, because the work itself may have become slower.
const BASELINE_KEPT_FOR: Duration = Duration::from_mins(5);

/// A proxy that responds sooner hasn't waited for the service.
const SHORTEST_LATE_FAILURE: Duration = Duration::from_secs(1);

/// A quicker response, such as that to a ping, tells nothing about the time that work takes.
const QUICK: Duration = Duration::from_millis(250);

/// Few services take longer, and each event that hangs after a start delays the others by about this time.
const SHORTEST_HANG: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Window {
    size: f64,
    /// Duration of a request that doesn't wait behind others.
    baseline: Option<Duration>,
    slowest_success: Duration,
    /// Time after which requests fail, as behind a proxy. `None`: the Destination's timeout.
    patience: Option<Duration>,
    restarted_at: Duration,
    /// Latest beginning of a request that has left no room for another.
    filled_at: Option<Duration>,
    /// Time with open requests since a request last had room throughout, or took no longer than the baseline.
    full_for: Duration,
    succeeded_at: Duration,
    queued_at: Option<Duration>,
}

impl Window {
    pub(super) fn new() -> Self {
        Self {
            size: FIRST,
            ..Self::default()
        }
    }

    pub(super) const fn size(&self) -> f64 {
        self.size
    }

    /// Returns the last time at which a success took so long that it must have waited in the service's queue.
    pub(super) const fn queued_at(&self) -> Option<Duration> {
        self.queued_at
    }

    /// Returns whether the successes since the last restart were too quick to be the reason for any wait.
    pub(super) fn is_quick(&self) -> bool {
        !self.slowest_success.is_zero() && self.slowest_success < QUICK
    }

    /// Returns whether a 502 to 504 after this time comes from a proxy that has stopped waiting.
    pub(super) fn is_late(&self, took: Duration) -> bool {
        took > self.slowest_success.max(SHORTEST_LATE_FAILURE)
    }

    /// Returns the time without a response after which the open requests seem to hang.
    pub(super) fn unusual_silence(&self) -> Duration {
        (self.slowest_success * 2).max(SHORTEST_HANG)
    }

    /// Returns the wait after a request by which a window below one leaves the service to other gateways.
    pub(super) fn rest_after(&self, took: Duration) -> Option<Duration> {
        (self.size < 1.0).then(|| took.mul_f64(self.size.recip() - 1.0))
    }

    /// Notes the beginning of a request with this load.
    pub(super) fn note_load(&mut self, load: f64, now: Duration) {
        if load + 1.0 > self.size {
            self.filled_at = Some(now);
        }
    }

    pub(super) fn grow(&mut self, success: &Request, timeout: Duration, now: Duration) {
        let (took, load) = (now.saturating_sub(success.began_at), success.load);
        self.slowest_success = self.slowest_success.max(took);
        if success.began_at < self.restarted_at {
            return;
        }
        // At an overloaded service, even a lone request has waited behind those of other gateways.
        let may_lower = load <= 2.0 || self.patience.is_some();
        if took >= QUICK && self.baseline.is_none_or(|it| may_lower && took < it) {
            self.baseline = Some(took);
        }
        let is_like_baseline = self.baseline.is_none_or(|it| took <= it.mul_f64(ALIKE));
        self.patience.take_if(|it| took > it.mul_f64(ALIKE));
        let patience = self.patience.map_or(timeout, |it| it.min(timeout));
        let mut headroom = TARGET * patience.div_duration_f64(took);
        if is_like_baseline {
            headroom = headroom.max(2.0);
        } else if headroom < 1.0 {
            self.queued_at = Some(now);
        }
        let step = if self.size < 1.0 {
            self.size / 2.0
        } else {
            1.0
        };
        let larger = (self.size + step).min(load * headroom);
        let has_grown = larger > self.size;
        self.size = self.size.max(larger);
        self.full_for += took.min(now.saturating_sub(self.succeeded_at));
        self.succeeded_at = now;
        // Its own load doesn't tell: of the requests that begin together, only the last fills the window.
        let had_room = self.filled_at < Some(success.began_at);
        if is_like_baseline || had_room || has_grown && load + 1.0 <= self.size {
            self.full_for = Duration::ZERO;
        } else if self.full_for > BASELINE_KEPT_FOR {
            let smaller = self.size.min(1.0);
            self.restart(now);
            self.size = smaller;
        }
    }

    pub(super) fn cut(&mut self, failure: &Request, now: Duration) {
        self.size = self.size.min(failure.load * CUT).max(SMALLEST);
        self.patience = Some(now.saturating_sub(failure.began_at));
    }

    /// Begins again with one request at a time, and forgets how long successes took.
    pub(super) const fn restart(&mut self, now: Duration) {
        (self.size, self.restarted_at) = (1.0, now);
        (self.baseline, self.slowest_success) = (None, Duration::ZERO);
    }

    pub(super) const fn reset_patience(&mut self) {
        self.patience = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(15);

    /// A window after an outage, whose requests follow each other.
    struct Trial {
        window: Window,
        now: Duration,
    }

    impl Trial {
        fn new() -> Self {
            let (mut window, now) = (Window::new(), Duration::ZERO);
            window.restart(now);
            Self { window, now }
        }

        fn request(&mut self, load: f64, seconds: f64) -> Request {
            let began_at = self.now;
            self.window.note_load(load, began_at);
            self.now += Duration::from_secs_f64(seconds);
            Request {
                began_at,
                load,
                follows_failure: false,
            }
        }

        /// Keeps the window full for `count` successes, which take `seconds` by their load. Returns its size.
        fn succeed(&mut self, count: usize, seconds: impl Fn(f64) -> f64) -> f64 {
            for _ in 0..count {
                let size = self.window.size();
                let load = size.floor().max(1.0).min(size);
                let request = self.request(load, seconds(load));
                self.window.grow(&request, TIMEOUT, self.now);
            }
            (self.window.size() * 1e4).round() / 1e4
        }

        fn fail(&mut self, load: f64, seconds: f64) -> f64 {
            let request = self.request(load, seconds);
            self.window.cut(&request, self.now);
            self.window.size()
        }
    }

    #[test]
    fn one_worker_gets_as_many_requests_as_it_answers_in_two_fifths_of_the_timeout() {
        assert_eq!(Trial::new().succeed(30, |load| load), 6.0);
    }

    #[test]
    fn a_slow_parallel_service_gets_more_while_it_stays_near_its_baseline() {
        assert_eq!(Trial::new().succeed(30, |_| 10.0), 31.0);
    }

    #[test]
    fn one_quick_response_under_load_is_no_baseline() {
        let seconds = |load| if load == 5.0 { 0.02 } else { 10.0 };
        assert_eq!(Trial::new().succeed(30, seconds), 31.0);
    }

    #[test]
    fn a_service_whose_work_has_become_slower_is_measured_again() {
        let mut trial = Trial::new();
        assert_eq!(trial.succeed(2, |_| 2.0), 3.0);
        assert_eq!(trial.succeed(37, |_| 8.0), 3.0);
        assert_eq!(trial.succeed(1, |_| 8.0), 1.0);
        assert_eq!(trial.succeed(9, |_| 8.0), 10.0);
    }

    #[test]
    fn only_a_window_that_fills_is_measured_again_whichever_request_fills_it() {
        for (at_once, is_measured_again) in [(2_u8, false), (3, true)] {
            let mut trial = Trial::new();
            assert_eq!(trial.succeed(2, |_| 2.0), 3.0);
            for _round in 0..38 {
                trial.now += Duration::from_millis(1);
                let begin = |load| trial.request(f64::from(load), 0.0);
                let requests: Vec<_> = (1..=at_once).map(begin).collect();
                trial.now += Duration::from_secs(8);
                for request in &requests {
                    trial.window.grow(request, TIMEOUT, trial.now);
                }
            }
            assert_eq!(trial.window.baseline.is_none(), is_measured_again);
        }
    }

    #[test]
    fn a_quiet_hour_shrinks_nothing() {
        let mut trial = Trial::new();
        assert_eq!(trial.succeed(2, |_| 2.0), 3.0);
        trial.now += Duration::from_hours(1);
        assert_eq!(trial.succeed(1, |_| 8.0), 3.0);
    }

    #[test]
    fn a_ping_is_no_baseline() {
        let mut trial = Trial::new();
        trial.succeed(1, |_| 0.01);
        assert_eq!(trial.succeed(30, |_| 10.0), 32.0);
    }

    #[test]
    fn a_burst_that_times_out_cuts_by_its_smallest_load_and_not_once_for_each_request() {
        let mut trial = Trial::new();
        trial.window.size = 32.0;
        let sizes = [20.0, 10.0, 30.0].map(|load| trial.fail(load, 15.0));
        assert_eq!(sizes, [14.0, 7.0, 7.0]);
    }

    #[test]
    fn a_proxy_that_waits_three_seconds_sets_the_patience_until_a_success_takes_longer() {
        let mut trial = Trial::new();
        trial.fail(2.0, 3.0);
        assert_eq!(trial.succeed(30, |load| load / 4.0), 4.8);
        trial.succeed(1, |_| 4.0);
        assert_eq!(trial.succeed(30, |load| load / 4.0), 24.0);
    }

    #[test]
    fn gateways_before_one_slow_worker_rest_between_requests() {
        let mut trial = Trial::new();
        assert_eq!(trial.window.rest_after(TIMEOUT), None);
        assert_eq!(trial.fail(0.3, 15.0), 0.25);
        assert_eq!(trial.window.rest_after(TIMEOUT), Some(3 * TIMEOUT));
        assert_eq!(trial.succeed(1, |_| 5.0), 0.375);
    }

    #[test]
    fn a_slow_services_own_503_is_not_late() {
        let mut trial = Trial::new();
        let late =
            |trial: &Trial| [1, 2, 4].map(|it| trial.window.is_late(Duration::from_secs(it)));
        assert_eq!(late(&trial), [false, true, true]);
        trial.succeed(1, |_| 3.0);
        assert_eq!(late(&trial), [false, false, true]);
    }

    #[test]
    fn a_request_from_before_a_restart_grows_nothing() {
        let mut trial = Trial::new();
        let request = trial.request(9.0, 1.0);
        trial.window.restart(trial.now);
        trial.window.grow(&request, TIMEOUT, trial.now);
        assert_eq!((trial.window.size(), trial.window.baseline), (1.0, None));
    }
}
