//! Tests how a Destination gets past Observations that its receiver doesn't accept, and that an outage costs none.

use std::time::Duration;

use serde_json::json;

use super::{Batching, Bench, Outbox, Reply, item, reply};
use crate::notify::news::tests::{CHANGED_AT, finding};

const HOUR: u64 = 3_600;

fn bench_with(batch: usize, count: u32) -> Bench {
    let mut bench = Bench::new(Batching::MaxItems(batch));
    bench.put(1..=count);
    bench
}

/// Returns a receiver that answers the Observations `bad` with `status`, and accepts all others.
fn failing_on(bad: &[u32], status: u16) -> impl Fn(u32) -> u16 {
    move |number| if bad.contains(&number) { status } else { 200 }
}

#[test]
fn webhook_gets_past_one_server_error() {
    let mut bench = bench_with(1, 4);
    let results = bench.run(6, failing_on(&[1], 500));
    assert_eq!(
        (results.accepted, results.skipped),
        (vec![2, 3, 4], vec![1])
    );
    assert_eq!(results.requests, 3 + 3 + 1);
    assert_eq!(bench.outbox.take_progress(), Some(4));
}

#[test]
fn webhook_gets_past_three_refusals_in_a_row() {
    let mut bench = bench_with(1, 5);
    let results = bench.run(6, failing_on(&[1, 2, 3], 400));
    assert_eq!(
        (results.accepted, results.skipped),
        (vec![4, 5], vec![1, 2, 3])
    );
    assert_eq!(bench.outbox.take_progress(), Some(5));
}

#[test]
fn exactly_the_failing_observations_are_skipped() {
    for (batch, status) in [(1, 400), (1, 503), (4, 422), (4, 500)] {
        for pattern in 0_u32..256 {
            let (bad, good): (Vec<u32>, Vec<u32>) =
                (1..=40).partition(|number| *number <= 8 && pattern >> (number - 1) & 1 == 1);
            let mut bench = bench_with(batch, 40);
            let mut results = bench.run(HOUR, failing_on(&bad, status));
            results.skipped.sort_unstable();
            assert_eq!((results.accepted, results.skipped), (good, bad));
            assert_eq!(bench.outbox.take_progress(), Some(40));
            assert_eq!(bench.outbox.bytes(), 0);
        }
    }
}

fn put_ends(bench: &mut Bench, numbers: &[u32]) {
    for number in numbers {
        let end = item(&number.to_string(), "info").into_unselected_end(false);
        bench.outbox.push(end);
        bench.outbox.push_checkpoint(*number);
    }
}

#[test]
fn a_server_error_on_every_unselected_end_blocks_nothing() {
    let (ends, later_ends): (Vec<u32>, Vec<u32>) = ((1..=200).collect(), (203..=300).collect());
    // After three hours, no more can be set aside.
    for (batch, alone_for) in [(1, 0), (10, 0), (1, 3 * HOUR), (10, 3 * HOUR)] {
        let mut bench = bench_with(batch, 0);
        put_ends(&mut bench, &ends);
        let mut skipped = bench.run(alone_for, |_| 500).skipped;
        assert!(skipped.is_empty());
        for number in [201, 202] {
            bench.put([number]);
            let results = bench.run(180, failing_on(&ends, 500));
            assert_eq!(results.accepted, [number]);
            skipped.extend(results.skipped);
        }
        assert_eq!(skipped, ends);
        assert_eq!(bench.outbox.take_progress(), Some(202));

        put_ends(&mut bench, &later_ends);
        bench.put([301]);
        let results = bench.run(1, failing_on(&later_ends, 500));
        assert_eq!(results.skipped, later_ends);
        assert_eq!(results.accepted, [301]);

        // The same status for another Observation shows an outage.
        bench.put([302]);
        put_ends(&mut bench, &[303]);
        assert!(bench.run(HOUR, |_| 500).skipped.is_empty());
        assert_eq!(bench.run(HOUR, |_| 200).accepted, [302, 303]);
    }
}

#[test]
fn an_outage_costs_no_unselected_end_and_one_success_in_it_at_most_one() {
    for (accepted, skipped) in [(None, vec![]), (Some(201), vec![1])] {
        let mut bench = bench_with(1, 0);
        put_ends(&mut bench, &Vec::from_iter(1..=200));
        bench.put(201..=205);
        let status_of = |number| if accepted == Some(number) { 200 } else { 500 };
        let outage = bench.run(3 * HOUR, status_of);
        assert_eq!(outage.skipped, skipped);
        let mut all = [outage.skipped, outage.accepted].concat();
        all.extend(bench.run(HOUR, |_| 200).accepted);
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(1..=205));
        assert_eq!(bench.outbox.take_progress(), Some(205));
    }
}

#[test]
fn a_reopening_never_overtakes_its_own_end() {
    let mut bench = bench_with(1, 0);
    put_ends(&mut bench, &[1]);
    let end = finding("Fixed", Some(CHANGED_AT)).into_unselected_end(false);
    for (name, mut news) in [("2", end), ("3", finding("Open", Some(CHANGED_AT)))] {
        news.metadata.name = name.into();
        bench.outbox.push(news);
    }
    bench.put([4]);
    let results = bench.run(HOUR, failing_on(&[1], 500));
    assert_eq!(results.accepted, [4, 2, 3]);
}

#[test]
fn refused_ends_that_nothing_selects_block_nothing() {
    let ends: Vec<u32> = (2..=200).collect();
    for (batch, first_status, last) in [(1, 200, 201), (10, 200, 201), (1, 400, 201), (1, 400, 200)]
    {
        let mut bench = bench_with(batch, 1);
        put_ends(&mut bench, &ends);
        bench.put(201..=last);
        let outage = bench.run(HOUR, |_| 429);
        assert!(outage.skipped.is_empty());
        let status_of = |number| match number {
            1 => first_status,
            201 => 200,
            _ => 400,
        };
        let mut results = bench.run(120, status_of);
        results.skipped.retain(|number| *number != 1);
        assert_eq!(results.skipped, ends);
        assert_eq!(results.accepted.contains(&201), last == 201);
        assert_eq!(bench.outbox.take_progress(), (last == 201).then_some(201));
    }
}

#[test]
fn outage_skips_nothing_and_keeps_the_order() {
    for (batch, status) in [(1, 400), (1, 429), (1, 503), (10, 400), (10, 500)] {
        let mut bench = bench_with(batch, 100);
        let outage = bench.run(3 * HOUR, |_| status);
        assert!(outage.skipped.is_empty() && outage.requests < 2 * 185);
        assert!(bench.outbox.set_aside.len() <= 64);
        assert_eq!(bench.outbox.take_progress(), None);
        let results = bench.run(HOUR, |_| 200);
        assert_eq!(results.accepted, Vec::from_iter(1..=100));
        assert_eq!(bench.outbox.take_progress(), Some(100));
    }
}

#[test]
fn failing_observation_holds_up_nobody_after_an_outage() {
    // With 3 Observations all are set aside, and with 100 the list is full.
    for count in [3, 100] {
        let mut bench = bench_with(1, count);
        bench.run(3 * HOUR, |_| 503);
        let mut results = bench.run(HOUR, failing_on(&[1], 500));
        results.accepted.sort_unstable();
        assert_eq!(results.accepted, Vec::from_iter(2..=count));
        assert_eq!(results.skipped, [1]);
        assert_eq!(bench.outbox.take_progress(), Some(count));
    }
}

#[test]
fn last_attempt_may_succeed() {
    let mut bench = bench_with(1, 2);
    let mut statuses = [400, 200, 200].into_iter();
    let results = bench.run(0, |_| statuses.next().unwrap());
    assert_eq!((results.accepted, results.skipped), (vec![2, 1], vec![]));
    assert_eq!(bench.outbox.take_progress(), Some(2));
}

#[test]
fn last_attempt_without_a_judgement_skips_nothing() {
    for status in [None, Some(429)] {
        let mut bench = bench_with(1, 2);
        for status in [Some(400), Some(200), status] {
            assert_eq!(bench.next().len(), 1);
            assert_eq!(bench.outbox.on_answer(bench.now, &reply(status)), None);
        }
        assert!(bench.run(HOUR, |_| 400).skipped.is_empty());
        assert_eq!(bench.outbox.take_progress(), None);
    }
}

#[test]
fn observation_is_not_skipped_before_its_fourth_error() {
    let mut bench = bench_with(1, 9);
    let mut errors_left = 3;
    let results = bench.run(HOUR, |number| match number {
        1 => 400,
        2 if errors_left > 0 => {
            errors_left -= 1;
            500
        }
        _ => 200,
    });
    assert_eq!((results.accepted.len(), results.skipped), (8, vec![1]));
}

#[test]
fn pagerduty_skips_only_what_it_refuses() {
    let spec = json!({ "pagerDuty": { "secretRef": { "name": "key" } } });
    let mut bench = bench_with(1, 0);
    bench.outbox = Outbox::new(&serde_json::from_value(spec).unwrap());
    bench.put(1..=3);
    assert!(bench.run(HOUR, failing_on(&[1], 500)).accepted.is_empty());
    let results = bench.run(HOUR, failing_on(&[1, 2], 400));
    assert_eq!((results.accepted, results.skipped), (vec![3], vec![1, 2]));
}

#[test]
fn retry_after_delays_the_next_round() {
    let asked = Duration::from_mins(10);
    for count in [1, 2] {
        let mut bench = bench_with(1, count);
        let mut retry_after = Some(asked);
        while !bench.next().is_empty() {
            let reply = Reply {
                retry_after: retry_after.take(),
                ..reply(Some(400))
            };
            bench.outbox.on_answer(bench.now, &reply);
        }
        bench.put([3]);
        assert!(bench.next().is_empty());
        assert_eq!(bench.outbox.next_wakeup(bench.now), Some(bench.now + asked));
    }
}

#[test]
fn large_refused_observations_are_bounded_and_leave_room() {
    let mut bench = bench_with(1, 0);
    let mut count = 0;
    while bench.outbox.has_room(usize::MAX) {
        count += 1;
        let mut large = item(&count.to_string(), "info");
        large.body = vec![b' '; 800_000].into();
        bench.outbox.push(large);
        bench.run(HOUR, |_| 413);
    }
    assert_eq!((bench.outbox.set_aside.len(), count), (6, 8));
    let results = bench.run(HOUR, |number| if number < 7 { 413 } else { 200 });
    assert_eq!((results.accepted, results.skipped.len()), (vec![7, 8], 6));
}

#[test]
fn one_success_within_an_outage_costs_at_most_one_observation() {
    let mut bench = bench_with(1, 100);
    bench.run(3 * HOUR, |_| 503);
    let mut has_accepted = false;
    let results = bench.run(3 * HOUR, |number| {
        let accepts = number > 1 && !std::mem::replace(&mut has_accepted, true);
        if accepts { 200 } else { 503 }
    });
    assert_eq!(results.accepted.len(), 1);
    assert!(results.skipped.len() <= 1, "{:?}", results.skipped);
}
