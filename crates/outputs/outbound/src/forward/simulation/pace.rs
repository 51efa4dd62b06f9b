//! Checks that gateways deliver at the pace of the service. Each bound holds for each seed. `ZEN_PACE_SEEDS=N` runs N
//! seeds, and `--nocapture` shows the figures.

mod proxies;
mod recovery;

use std::time::Duration;

use super::{
    app::{Answer, AppSpec, Kind, Proxy},
    cluster::ORDERED_APP,
    scenario::{Arrival, Figures, Scenario, backlog, stream},
};

const SECOND: Duration = Duration::from_secs(1);
const FAST: Duration = Duration::from_millis(50);
const TYPICAL: Duration = Duration::from_millis(200);

fn one_worker() -> AppSpec {
    AppSpec::new(Kind::Workers(1), SECOND)
}

/// Returns the used share of `capacity`, which is in events a second, and the runs for each event.
fn efficiency(figures: &Figures, events: usize, capacity: f64) -> (f64, f64) {
    let used = 0.95 * events as f64 / figures.time / capacity;
    let runs = figures.runs / figures.sent;
    println!("{used:.3} of the capacity, {runs:.3} runs per event");
    (used, runs)
}

fn assert_one_worker_is_used(gateways: u32, ingestors: usize) {
    // Three for each of 60 queues, since a queue's only event isn't paced.
    let events = 180;
    let scenario = Scenario::new(one_worker().after_outage(), backlog(events), 240);
    for figures in scenario.with_fleet(gateways, ingestors).measure() {
        let (used, runs) = efficiency(&figures, events, 1.0);
        assert!(used >= 0.9 && runs <= 1.1);
    }
}

#[test]
fn one_queue_does_not_swamp_a_worker() {
    assert_one_worker_is_used(1, 1);
}

#[test]
fn three_gateways_do_not_swamp_a_worker() {
    assert_one_worker_is_used(3, 1);
}

#[test]
fn sixty_queues_do_not_swamp_a_worker() {
    assert_one_worker_is_used(3, 20);
}

#[test]
fn sixty_queues_do_not_swamp_workers_behind_a_proxy() {
    let app = AppSpec {
        spread: 0.3,
        proxy: Some(Proxy::Http(SECOND * 3)),
        ..AppSpec::new(Kind::Workers(4), SECOND).after_outage()
    };
    // Learning the proxy's timeout wastes some 40 runs, which is a tenth of a smaller backlog.
    let events = 1_000;
    let scenario = Scenario::new(app, backlog(events), 300).with_fleet(3, 20);
    let seeds = scenario.measure();
    let all: Vec<_> = seeds.iter().map(|it| efficiency(it, events, 4.0)).collect();
    // A gateway that is cut while the others grow can finish alone. docs/reference/forwarding.md has this floor.
    assert!(all.iter().all(|(used, runs)| *used >= 0.8 && *runs <= 1.15));
    let good = all
        .iter()
        .filter(|(used, runs)| *used >= 0.9 && *runs <= 1.1);
    assert!(good.count() * 2 > all.len());
}

fn assert_limiter_gets_few_requests(status: u16, gateways: u32, ingestors: usize) {
    let per_second = 10.0;
    let app = AppSpec::new(Kind::Limiter { per_second, status }, FAST).after_outage();
    let scenario = Scenario::new(app, backlog(300), 180);
    for figures in scenario.with_fleet(gateways, ingestors).measure() {
        assert!(figures.requests / figures.sent < 4.0);
        // Sending too little must not pass. The limiter allows all in 30 s.
        assert!(figures.time <= 45.0);
    }
}

#[test]
fn a_limiter_with_429_gets_few_requests() {
    assert_limiter_gets_few_requests(429, 1, 1);
}

#[test]
fn a_limiter_with_503_gets_few_requests() {
    assert_limiter_gets_few_requests(503, 1, 1);
}

#[test]
fn a_limiter_gets_few_requests_from_sixty_queues() {
    assert_limiter_gets_few_requests(503, 3, 20);
}

/// Compares each seed with its run under `pace: Fixed`, in which a queue always uses all of `concurrency`.
fn assert_is_slowed_by_at_most(factor: f64, mut scenario: Scenario) {
    let adaptive = scenario.measure();
    scenario.http["pace"] = "Fixed".into();
    for (adaptive, fixed) in adaptive.iter().zip(scenario.measure()) {
        let ratio = adaptive.time / fixed.time;
        assert!(ratio <= factor, "{ratio}");
    }
}

#[test]
fn a_fast_service_is_not_slowed() {
    let scenario = Scenario::new(AppSpec::new(Kind::Parallel, FAST), backlog(320), 60);
    assert_is_slowed_by_at_most(1.05, scenario.after_warm_up(40));
}

#[test]
fn a_fast_service_is_hardly_slowed_after_a_start() {
    let scenario = Scenario::new(AppSpec::new(Kind::Parallel, FAST), backlog(2_000), 60);
    assert_is_slowed_by_at_most(1.1, scenario);
}

#[test]
fn a_slow_parallel_service_is_not_slowed() {
    let mut app = AppSpec::new(Kind::Parallel, SECOND * 8);
    (app.spread, app.first_pings) = (0.2, 300);
    let scenario = Scenario::new(app, backlog(300), 120).with_fleet(1, 20);
    assert_is_slowed_by_at_most(1.05, scenario.after_warm_up(300));
}

#[test]
fn a_slow_parallel_service_loses_a_few_rounds_after_a_start() {
    let app = AppSpec::new(Kind::Parallel, SECOND * 10);
    assert_is_slowed_by_at_most(1.45, Scenario::new(app, backlog(320), 300));
}

#[test]
fn a_backlog_with_random_resets_is_not_slowed() {
    let app = AppSpec::new(Kind::Resets { percent: 30 }, TYPICAL);
    // With half as many, one more round of requests would be over 5 %.
    let scenario = Scenario::new(app, backlog(800), 60);
    assert_is_slowed_by_at_most(1.05, scenario.after_warm_up(100));
}

#[test]
fn rejected_events_do_not_hold_up_good_ones() {
    // Each purchase makes 14 events, and the service knows the types of three.
    let mut arrivals = Vec::new();
    for purchase in 0..10_u32 {
        let mut events = stream(14, SECOND * 15 * purchase, SECOND / 10);
        for (step, event) in events.iter_mut().enumerate() {
            event.poison = (!matches!(step, 1 | 6 | 7)).then_some(400);
        }
        arrivals.append(&mut events);
    }
    for figures in Scenario::new(AppSpec::new(Kind::Parallel, FAST), arrivals, 150).measure() {
        assert!(figures.longest_wait <= 2.0);
    }
}

fn assert_poison_is_held(replicas: usize, proxy: Option<Proxy>) {
    let mut arrivals = stream(140, Duration::ZERO, SECOND / 2);
    arrivals[4].poison = Some(500);
    let app = AppSpec {
        proxy,
        ..AppSpec::new(Kind::Replicas(replicas), TYPICAL)
    };
    for figures in Scenario::new(app, arrivals, 70).measure() {
        assert!((1.0..=3.0).contains(&figures.crashes));
        assert!(figures.sent >= 110.0);
        assert!(figures.advises_cancel);
    }
}

#[test]
fn poison_does_not_keep_one_replica_down() {
    assert_poison_is_held(1, None);
}

#[test]
fn poison_does_not_keep_three_replicas_down() {
    assert_poison_is_held(3, None);
}

#[test]
fn events_that_hang_after_a_start_hold_up_no_others() {
    for (hanging, first_good_at, longest_wait) in
        [(2, 1, 5.0), (4, 1, 12.0), (4, 5, 50.0), (4, 100, 65.0)]
    {
        let mut arrivals = backlog(hanging);
        arrivals.iter_mut().for_each(|it| it.poison = Some(500));
        arrivals.extend(stream(120, SECOND * first_good_at, SECOND));
        for figures in Scenario::new(AppSpec::new(Kind::Hangs, FAST), arrivals, 240).measure() {
            assert!(figures.sent == 120.0 && figures.longest_wait <= longest_wait);
        }
    }
}

#[test]
fn a_worker_catches_up_after_refused_connections() {
    let mut app = one_worker().after_outage();
    app.outage_answer = Answer::NoConnection;
    let scenario = Scenario::new(app, backlog(60), 300).with_fleet(3, 1);
    for figures in scenario.measure() {
        assert!(figures.runs <= 66.0);
        assert!(figures.caught_up <= 75.0);
    }
}

#[test]
fn a_worker_catches_up_after_a_burst_under_light_traffic() {
    // 0.3 events a second, for over four minutes.
    let gap = Duration::from_millis(3_333);
    let arrivals = [backlog(60), stream(75, gap, gap)].concat();
    let scenario = Scenario::new(one_worker(), arrivals, 300).with_fleet(3, 1);
    for figures in scenario.measure() {
        assert!(figures.caught_up <= 240.0);
    }
}

#[test]
fn a_failing_ingestor_does_not_hold_up_its_neighbour() {
    let failing = Arrival {
        ingestor: Some(0),
        poison: Some(503),
        ..Arrival::default()
    };
    // The good events begin when the service has looked down for a minute.
    let mut good = stream(200, SECOND * 60, SECOND / 20);
    for event in &mut good {
        event.ingestor = Some(1);
    }
    let arrivals = [vec![failing; 100], good].concat();
    let scenario = Scenario::new(AppSpec::new(Kind::Parallel, TYPICAL), arrivals, 80);
    // The window that both share needs some 3 s to open again.
    for figures in scenario.with_fleet(1, 2).measure() {
        assert!(figures.longest_wait <= 5.0);
    }
}

#[test]
fn a_fixed_pace_recovers_a_slow_parallel_service_sooner() {
    let app = AppSpec::new(Kind::Parallel, SECOND * 10).after_outage();
    let mut scenario = Scenario::new(app, backlog(96), 300);
    let adaptive = scenario.measure();
    scenario.http["pace"] = "Fixed".into();
    for (adaptive, fixed) in adaptive.iter().zip(scenario.measure()) {
        // A pause, a probe, and three rounds with all of `concurrency`.
        assert!(fixed.time <= 50.0);
        // At least one round sooner, which no jitter explains.
        assert!(fixed.time + 10.0 <= adaptive.time);
        assert!(adaptive.time.is_finite());
    }
}

/// The ledger checks the order at each request.
#[test]
fn ordered_events_reach_one_worker_in_order() {
    // Each key has an event at each gateway, and there are more keys than the worker serves within the timeout.
    let mut arrivals = stream(60, Duration::ZERO, SECOND / 100);
    for (number, event) in arrivals.iter_mut().enumerate() {
        event.key = number as u64 % 20;
    }
    let mut scenario = Scenario::new(one_worker().after_outage(), arrivals, 300).with_fleet(3, 1);
    scenario.destination = ORDERED_APP;
    // The work takes 60 s.
    for figures in scenario.measure() {
        assert!(figures.caught_up <= 90.0);
    }
}
