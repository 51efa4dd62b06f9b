//! Checks delivery to services whose proxy hides how they fail.

use super::*;

const NGINX: Proxy = Proxy::Http(Duration::from_mins(1));

#[test]
fn a_first_burst_runs_once_on_workers_whose_proxy_gives_up() {
    let app = AppSpec {
        proxy: Some(Proxy::Http(SECOND * 8)),
        ..AppSpec::new(Kind::Workers(3), Duration::from_millis(1_200))
    };
    for warm_up in [0, 3] {
        let scenario = Scenario::new(app, backlog(90), 130).with_fleet(3, 1);
        for figures in scenario.after_warm_up(warm_up).measure() {
            assert!(figures.runs <= 1.15 * figures.sent);
            // The work takes 36 s.
            assert!(figures.caught_up <= 50.0);
        }
    }
}

/// The service's machine is away for 30 s, and the proxy waits 5 s for each connection.
fn assert_catches_up_after_slow_failures(ping_percent: u64, gateways: u32) {
    let app = AppSpec {
        spread: 0.12,
        first_pings: 3,
        ping_percent,
        outage_at: SECOND * 15,
        outage_answer: Answer::Status(504),
        outage_delay: SECOND * 5,
        ..AppSpec::new(Kind::Parallel, Duration::from_millis(2_500)).after_outage()
    };
    let scenario = Scenario::new(app, stream(200, Duration::ZERO, SECOND), 170);
    for figures in scenario.with_fleet(gateways, 1).measure() {
        assert!(figures.longest_wait <= 70.0);
    }
}

#[test]
fn an_outage_with_slow_failures_is_soon_made_up_for() {
    assert_catches_up_after_slow_failures(0, 1);
    assert_catches_up_after_slow_failures(0, 3);
}

#[test]
fn an_outage_with_slow_failures_is_soon_made_up_for_with_mixed_durations() {
    assert_catches_up_after_slow_failures(30, 1);
    assert_catches_up_after_slow_failures(30, 3);
}

#[test]
fn a_ping_does_not_keep_a_slow_parallel_service_at_a_small_window() {
    let app = AppSpec {
        first_pings: 1,
        ..AppSpec::new(Kind::Parallel, SECOND * 8)
    };
    for figures in Scenario::new(app, stream(200, Duration::ZERO, SECOND), 240).measure() {
        assert!(figures.longest_wait <= 25.0);
    }
}

#[test]
fn an_outage_behind_a_tcp_proxy_blames_no_event() {
    for (seconds, events, gap) in [(45, 3, 0), (165, 3, 0), (165, 12, 15), (45, 90, 1)] {
        let app = AppSpec {
            proxy: Some(Proxy::Tcp),
            outage: SECOND * seconds,
            outage_answer: Answer::NoConnection,
            ..AppSpec::new(Kind::Parallel, FAST)
        };
        let scenario = Scenario::new(app, stream(events, Duration::ZERO, SECOND * gap), 150);
        for figures in scenario.with_fleet(3, 1).after_warm_up(3).measure() {
            assert!(figures.caught_up <= 35.0);
            assert!(!figures.advises_cancel);
        }
    }
}

#[test]
fn poison_does_not_keep_a_service_behind_an_http_proxy_down() {
    assert_poison_is_held(1, Some(NGINX));
}

#[test]
fn poison_does_not_keep_a_service_behind_a_tcp_proxy_down() {
    assert_poison_is_held(1, Some(Proxy::Tcp));
}

/// A scenario fails if an event becomes a dead letter.
#[test]
fn a_limiter_with_503_blames_no_event() {
    for (per_second, events) in [(0.2, 30), (1.0, 150), (10.0, 1_000)] {
        let status = 503;
        let app = AppSpec::new(Kind::Limiter { per_second, status }, FAST);
        let mut scenario = Scenario::new(app, stream(events, Duration::ZERO, SECOND / 30), 600);
        scenario.http["giveUpAfter"] = "40s".into();
        for figures in scenario.measure() {
            assert_eq!(figures.sent, f64::from(events));
            assert!(!figures.advises_cancel);
        }
    }
}

#[test]
fn the_events_that_met_a_maintenance_page_follow_the_first_success() {
    let app = AppSpec {
        outage_at: SECOND * 3,
        outage: SECOND * 15,
        outage_answer: Answer::MaintenancePage,
        ..AppSpec::new(Kind::Parallel, FAST)
    };
    // The last Ingestor gets no event after the page, and learns from its neighbour's.
    let mut arrivals = stream(60, Duration::ZERO, SECOND / 2);
    for (number, arrival) in arrivals.iter_mut().enumerate() {
        arrival.ingestor = Some(usize::from(number == 8));
    }
    for figures in Scenario::new(app, arrivals, 60).with_fleet(1, 2).measure() {
        assert!(figures.caught_up <= 15.0);
    }
}
