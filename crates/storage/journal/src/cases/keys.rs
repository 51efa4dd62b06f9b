use std::time::Duration;

use super::{Bench, DAY, Limits, Storage, accepted, commit, keyed, spec_digest, uid};
use crate::{AppendError, Appended, EarlierDelivery, OutcomeKind};

pub(super) async fn a_repeated_delivery_is_a_replay(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let (a, b) = (bench.ingestor("a").await, bench.ingestor("b").await);
    let mut event = keyed(bench.event(&a, "body"), "k", DAY);
    event.key.as_mut().unwrap().named = true;
    let record = accepted(bench.journal().append(&event.clone().into(), None).await);
    let earlier = EarlierDelivery {
        record,
        event_id: "k".into(),
        spec: spec_digest(&a),
        named: true,
    };
    let conflicting = keyed(bench.event(&a, "another body"), "k", DAY);
    let key = event.key.unwrap().hash;
    for round in 0..4 {
        for (ingestor, known) in [(&a, true), (&b, false), (&uid("c"), false)] {
            let now = event.accepted_at;
            let remembered = bench.journal().remembers(ingestor, &key, now);
            assert_eq!(remembered, known, "{round} {ingestor}");
        }
        let again = bench.journal().append(&event.clone().into(), None).await;
        assert_eq!(again, Ok(Appended::Replayed(earlier.clone())), "{round}");
        let conflict = bench
            .journal()
            .append(&conflicting.clone().into(), None)
            .await;
        assert_eq!(conflict, Err(AppendError::Conflict(earlier.clone())));
        bench.assert_counts(&a, |tally| tally.requests, 1);
        if round == 1 {
            // The end releases the record; its key must still be remembered.
            let subscription = bench.subscribe().await;
            commit(&*subscription, &a, record, OutcomeKind::Observed).await;
        }
        bench.crash();
    }
    accepted(bench.append_keyed(&b, "k").await);
    let again = bench.append_keyed(&b, "k").await;
    assert!(matches!(again, Ok(Appended::Replayed(earlier)) if !earlier.named));
}

pub(super) async fn of_two_at_the_same_moment_one_is_written(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let event = keyed(bench.event(&a, "body"), "k", DAY);
    let conflicting = keyed(bench.event(&a, "another body"), "k", DAY);
    let appends = [event.clone(), event.clone(), conflicting, event]
        .map(|event| bench.journal().append(&event.into(), None));
    let results = futures::future::join_all(appends).await;
    let record = accepted(results[0].clone());
    for n in [1, 3] {
        assert_matches!(results[n], Ok(Appended::Replayed(earlier)) if earlier.record == record);
    }
    assert_matches!(results[2], Err(AppendError::Conflict(earlier)) if earlier.record == record);
    assert_eq!(bench.journal().stats().backlog, 1);
}

pub(super) async fn a_key_is_forgotten_after_its_window(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let minute = Duration::from_mins(1);
    let append = async |bench: &Bench<'_>, body: &str| {
        let event = keyed(bench.event(&a, body), "k", minute);
        bench.journal().append(&event.into(), None).await
    };
    let first = accepted(append(&bench, "body").await);
    storage.clock().advance(Duration::from_millis(59_999));
    assert_matches!(append(&bench, "body").await, Ok(Appended::Replayed(_)));
    storage.clock().advance(Duration::from_millis(1));
    let second = accepted(append(&bench, "other").await);
    assert_ne!(first, second);
    bench.crash();
    let again = append(&bench, "other").await;
    assert_matches!(again, Ok(Appended::Replayed(earlier)) if earlier.record == second);
    assert_eq!(bench.journal().stats().backlog, 2);
}

pub(super) async fn the_oldest_keys_of_the_largest_holder_leave(storage: &dyn Storage) {
    let limits = Limits {
        keys: 12,
        keys_per_ingestor: 8,
        ..Limits::default()
    };
    let mut bench = Bench::with(storage, limits);
    let (large, small) = (bench.ingestor("large").await, bench.ingestor("small").await);
    for n in 0..10 {
        storage.clock().advance(Duration::from_secs(1));
        accepted(bench.append_keyed(&large, &format!("k{n}")).await);
    }
    let stats = bench.journal().stats();
    assert_eq!((stats.keys, stats.keys_evicted), (8, 2));
    for n in 0..6 {
        accepted(bench.append_keyed(&small, &format!("s{n}")).await);
    }
    for round in 0..2 {
        let stats = bench.journal().stats();
        assert_eq!(stats.keys, 12, "{round}");
        assert_eq!(stats.key_window, Some(Duration::from_secs(5)), "{round}");
        // The small holder keeps its keys.
        for n in 0..6 {
            let again = bench.append_keyed(&small, &format!("s{n}")).await;
            assert_matches!(again, Ok(Appended::Replayed(_)));
        }
        bench.crash();
    }
}
