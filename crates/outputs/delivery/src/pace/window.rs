//! Finds the number of requests at once that a service answers well within the timeout.

use std::time::Duration;

use super::Request;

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

const QUICK: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Window {
    /// `None` until the service fails, so that a healthy one gets all of `concurrency` at once.
    limit: Option<f64>,
    /// Duration of a request that doesn't wait behind others.
    baseline: Option<Duration>,
    slowest_success: Duration,
    /// Time after which requests fail, as behind a proxy. `None`: the Destination's timeout.
    patience: Option<Duration>,
    restarted_at: Duration,
    /// Last time at which the window had room, or a request took no longer than the baseline.
    sufficed_at: Duration,
    queued_at: Option<Duration>,
}

impl Window {
    pub(super) fn size(&self) -> f64 {
        self.limit.unwrap_or(f64::INFINITY)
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

    /// Returns the wait after a request by which a window below one leaves the service to other gateways.
    pub(super) fn rest_after(&self, took: Duration) -> Option<Duration> {
        let size = self.size();
        (size < 1.0).then(|| took.mul_f64(size.recip() - 1.0))
    }

    pub(super) fn grow(&mut self, success: &Request, timeout: Duration, now: Duration) {
        let (took, load) = (now.saturating_sub(success.began_at), success.load);
        self.slowest_success = self.slowest_success.max(took);
        if success.began_at < self.restarted_at {
            return;
        }
        let baseline = self.baseline.get_or_insert(took);
        if load <= 2.0 {
            *baseline = took.min(*baseline);
        }
        let is_like_baseline = took <= baseline.mul_f64(ALIKE);
        self.patience.take_if(|it| took > it.mul_f64(ALIKE));
        let patience = self.patience.map_or(timeout, |it| it.min(timeout));
        let mut headroom = TARGET * patience.div_duration_f64(took);
        if is_like_baseline {
            headroom = headroom.max(2.0);
        } else if headroom < 1.0 {
            self.queued_at = Some(now);
        }
        let Some(size) = &mut self.limit else {
            self.sufficed_at = now;
            return;
        };
        let step = if *size < 1.0 { *size / 4.0 } else { 1.0 };
        *size = (*size + step).min(load * headroom).max(*size);
        if is_like_baseline || load + 1.0 <= *size {
            self.sufficed_at = now;
        } else if now > self.sufficed_at + BASELINE_KEPT_FOR {
            let smaller = size.min(1.0);
            self.restart(now);
            self.limit = Some(smaller);
        }
    }

    pub(super) fn cut(&mut self, failure: &Request, now: Duration) {
        self.limit = Some(self.size().min(failure.load * CUT).max(SMALLEST));
        self.patience = Some(now.saturating_sub(failure.began_at));
    }

    /// Begins again with one request at a time, and forgets how long successes took.
    pub(super) const fn restart(&mut self, now: Duration) {
        (self.limit, self.restarted_at) = (Some(1.0), now);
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
            let (mut window, now) = (Window::default(), Duration::ZERO);
            window.restart(now);
            Self { window, now }
        }

        fn request(&mut self, load: f64, seconds: f64) -> Request {
            let began_at = self.now;
            self.now += Duration::from_secs_f64(seconds);
            Request {
                began_at,
                load,
                expects_break: false,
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
    fn a_burst_that_times_out_cuts_by_its_smallest_load_and_not_once_for_each_request() {
        let mut trial = Trial::new();
        trial.window = Window::default();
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
        assert_eq!(trial.succeed(1, |_| 5.0), 0.3125);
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
