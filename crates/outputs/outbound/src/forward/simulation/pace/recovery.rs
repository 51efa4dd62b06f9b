//! Checks that one busy queue raises each limit again, whatever has lowered it, also at a distant service.

use super::*;

const CONCURRENCY: usize = 32;

/// Response times of healthy services that are far away.
const DISTANCES: [Duration; 2] = [Duration::from_millis(110), SECOND];

/// Returns a service whose responses all take the same time. Requests that begin together then also end together.
fn steady(work: Duration) -> AppSpec {
    AppSpec {
        spread: 0.0,
        ..AppSpec::new(Kind::Parallel, work)
    }
}

fn burst(count: u32, at: Duration) -> Vec<Arrival> {
    stream(count, at, Duration::ZERO)
}

fn assert_reaches_concurrency(mut scenario: Scenario, within: Duration, case: &str) {
    scenario.http["concurrency"] = CONCURRENCY.into();
    let figures = scenario.measure_seed(0);
    assert!(
        figures.peak == CONCURRENCY && figures.time_to_peak <= within.as_secs_f64(),
        "{case}: {figures:.1?}"
    );
}

/// The length of the trouble decides how far the window, the gaps, the rests and the delays have come.
fn assert_recovers_from(answer: Answer, delay: Duration) {
    for seconds in [2, 10, 120] {
        for distance in DISTANCES {
            let app = AppSpec {
                outage: SECOND * seconds,
                outage_answer: answer,
                outage_delay: delay,
                ..steady(distance)
            };
            // The first are enough for rejections to slow the queue. The others come when no old request is open.
            let arrivals = [backlog(120), burst(150, app.outage + delay)].concat();
            // The last failure may be followed by a rest of three times its duration.
            let within = delay * 4 + SECOND * 20;
            let case = format!("{seconds} s of {answer:?} after {delay:?}, then {distance:?}");
            assert_reaches_concurrency(Scenario::new(app, arrivals, 120), within, &case);
        }
    }
}

#[test]
fn a_queue_gets_all_its_concurrency_back_after_refusals_and_rejections() {
    for answer in [
        Answer::Status(400),
        Answer::Status(429),
        Answer::Status(503),
        Answer::NoConnection,
        Answer::Broken,
    ] {
        assert_recovers_from(answer, Duration::ZERO);
    }
}

#[test]
fn a_queue_gets_all_its_concurrency_back_after_late_failures_and_slow_successes() {
    // The longest delay exceeds the timeout.
    for (status, millis) in [(504, 1_100), (504, 3_000), (504, 20_000), (204, 14_000)] {
        assert_recovers_from(Answer::Status(status), Duration::from_millis(millis));
    }
}

#[test]
fn a_distant_service_gets_all_the_concurrency_within_eight_round_trips() {
    for distance in DISTANCES {
        let mut scenario = Scenario::new(steady(distance), backlog(200), 30);
        // Each response then takes half of the timeout, which is beyond the window's target.
        if distance == SECOND {
            scenario.http["timeout"] = "2s".into();
        }
        assert_reaches_concurrency(scenario, distance * 8, &format!("{distance:?}"));
    }
}

#[test]
fn a_service_that_has_become_slower_is_measured_again_although_its_responses_come_together() {
    for (earlier, later, timeout, events) in [
        (SECOND * 2, SECOND * 8, "15s", 300),
        (Duration::from_millis(300), SECOND, "2s", 800),
    ] {
        let app = AppSpec {
            outage: SECOND,
            outage_answer: Answer::Status(204),
            outage_delay: earlier,
            ..steady(later)
        };
        let arrivals = [backlog(1), burst(events, SECOND * 5)].concat();
        let mut scenario = Scenario::new(app, arrivals, 450);
        scenario.http["timeout"] = timeout.into();
        let within = Duration::from_mins(5) + SECOND * 5 + later * 12;
        assert_reaches_concurrency(scenario, within, &format!("{earlier:?}, then {later:?}"));
    }
}

#[test]
fn a_busy_gateway_gets_nearly_all_of_a_rate_limit_from_an_even_share_and_from_the_least() {
    let at_gateway = |gateway, at| {
        let arrival = Arrival {
            at,
            gateway: Some(gateway),
            ..Arrival::default()
        };
        vec![arrival; 300]
    };
    for distance in DISTANCES {
        // The second gateway's events come while the first one has all that it can get.
        let arrivals = [at_gateway(0, SECOND), at_gateway(1, SECOND * 15)].concat();
        let scenario = Scenario::new(steady(distance), arrivals, 120).with_fleet(3, 1);
        let figures = scenario.with_rate(20).measure_seed(0);
        // The whole rate would need 30 s, and even shares over 45 s after the second burst.
        assert!(figures.time <= 42.0, "{distance:?}: {figures:.1?}");
    }
}
