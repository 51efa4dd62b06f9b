use std::time::Duration;

use super::{Bench, DAY, Limits, Subject, accepted, advance, commit, keyed, uid};
use crate::{AppendError, Appended, EarlierDelivery, End};

pub(super) async fn a_repeated_delivery_is_a_replay(subject: Subject<'_>) {
    let mut bench = Bench::new(subject);
    let (a, b) = (uid("a"), uid("b"));
    let spec = bench.put_spec(&a).await;
    bench.put_spec(&b).await;
    let mut event = keyed(bench.event(&a, "body"), "k", DAY);
    event.key.as_mut().unwrap().named = true;
    let record = accepted(bench.log().append(event.clone()).await.unwrap());
    let earlier = EarlierDelivery {
        record,
        event_id: "k".into(),
        spec,
        named: true,
    };
    let conflicting = keyed(bench.event(&a, "another body"), "k", DAY);
    let key = event.key.unwrap().hash;
    for round in 0..4 {
        for (ingestor, known) in [(&a, true), (&b, false), (&uid("c"), false)] {
            let now = event.accepted_at;
            let remembered = bench.log().remembers(ingestor, &key, now);
            assert_eq!(remembered, known, "{round} {ingestor}");
        }
        let again = bench.log().append(event.clone()).await;
        assert_eq!(again, Ok(Appended::Replayed(earlier.clone())), "{round}");
        let conflict = bench.log().append(conflicting.clone()).await;
        assert_eq!(
            conflict,
            Err(AppendError::Conflict(earlier.clone())),
            "{round}"
        );
        bench.assert_counts(&a, |tally| tally.requests, 1);
        if round == 1 {
            // The end releases the record; its key must still be remembered.
            let subscription = bench.subscribe().await;
            commit(&*subscription, &a, record, End::Observed).await;
        }
        bench.crash();
    }
    let other = keyed(bench.event(&b, "body"), "k", DAY);
    accepted(bench.log().append(other.clone()).await.unwrap());
    let again = bench.log().append(other).await;
    assert!(matches!(again, Ok(Appended::Replayed(earlier)) if !earlier.named));
}

pub(super) async fn of_two_at_the_same_moment_one_is_written(subject: Subject<'_>) {
    let bench = Bench::new(subject);
    let a = uid("a");
    bench.put_spec(&a).await;
    let event = keyed(bench.event(&a, "body"), "k", DAY);
    let conflicting = keyed(bench.event(&a, "another body"), "k", DAY);
    let appends =
        [event.clone(), event.clone(), conflicting, event].map(|event| bench.log().append(event));
    let results = futures::future::join_all(appends).await;
    let record = accepted(results[0].clone().unwrap());
    for n in [1, 3] {
        assert!(
            matches!(&results[n], Ok(Appended::Replayed(earlier)) if earlier.record == record),
            "{results:?}"
        );
    }
    assert!(
        matches!(&results[2], Err(AppendError::Conflict(earlier)) if earlier.record == record),
        "{results:?}"
    );
    assert_eq!(bench.log().stats().backlog, 1);
}

pub(super) async fn a_key_is_forgotten_after_its_window(subject: Subject<'_>) {
    let mut bench = Bench::new(subject);
    let a = uid("a");
    bench.put_spec(&a).await;
    let minute = Duration::from_mins(1);
    let first = accepted(bench.append_keyed(&a, "body", "k", minute).await);
    advance(
        subject.clock(),
        minute.saturating_sub(Duration::from_millis(1)),
    );
    let again = bench.append_keyed(&a, "body", "k", minute).await;
    assert!(matches!(again, Appended::Replayed(_)), "{again:?}");
    advance(subject.clock(), Duration::from_millis(1));
    let second = accepted(bench.append_keyed(&a, "other", "k", minute).await);
    assert_ne!(first, second);
    bench.crash();
    let again = bench.append_keyed(&a, "other", "k", minute).await;
    assert!(matches!(again, Appended::Replayed(earlier) if earlier.record == second));
    assert_eq!(bench.log().stats().backlog, 2);
}

pub(super) async fn the_oldest_keys_of_the_largest_holder_leave(subject: Subject<'_>) {
    let limits = Limits {
        keys: 12,
        keys_per_ingestor: 8,
        ..Limits::default()
    };
    let mut bench = Bench::with(subject, limits);
    let (large, small) = (uid("large"), uid("small"));
    bench.put_spec(&large).await;
    bench.put_spec(&small).await;
    for n in 0..10 {
        advance(subject.clock(), Duration::from_secs(1));
        accepted(
            bench
                .append_keyed(&large, "body", &format!("k{n}"), DAY)
                .await,
        );
    }
    assert_eq!(
        (bench.log().stats().keys, bench.log().stats().keys_evicted),
        (8, 2)
    );
    for n in 0..6 {
        accepted(
            bench
                .append_keyed(&small, "body", &format!("s{n}"), DAY)
                .await,
        );
    }
    for round in 0..2 {
        assert_eq!(bench.log().stats().keys, 12, "{round}");
        assert_eq!(
            bench.log().stats().key_window,
            Some(Duration::from_secs(5)),
            "{round}"
        );
        for n in 0..6 {
            let again = bench
                .append_keyed(&small, "body", &format!("s{n}"), DAY)
                .await;
            assert!(
                matches!(again, Appended::Replayed(_)),
                "the small holder keeps its keys: {again:?}"
            );
        }
        bench.crash();
    }
}
