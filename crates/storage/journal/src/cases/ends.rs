//! Test cases for cores' subscriptions to the journal, for epochs, and for the outcomes of events.

use futures::FutureExt as _;

use super::{
    Bench, Storage, accepted, assert_ready, claim_all, commit, ended, fetch_all, limit,
    spec_digest, uid,
};
use crate::{
    Claim, EventOutcome, ItemCounts, OutcomeKind, SubscriptionError, subscriber::everything,
};
use base::{BUCKETS, Bucket, Epoch};

pub(super) async fn a_second_subscriber_fences_the_first(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let id = bench.append(&a, "one").await;
    let first = bench.subscribe().await;
    assert_ready(&*first, &a).await;
    let second = bench.open("core-1#1").await;
    let (waited, claimed) = futures::future::join(first.ready(), second.claim(everything())).await;
    assert_eq!(claimed, Ok(Vec::new()));
    let epoch = second.epoch(Bucket::of(&a)).unwrap();
    let Err(SubscriptionError::Fenced(fenced)) = waited else {
        unreachable!("{waited:?}")
    };
    assert_eq!((fenced.epoch, &*fenced.holder.0), (epoch, "core-1#1"));
    for _ in 1..BUCKETS {
        let reported = first.ready().await;
        assert_matches!(reported, Err(SubscriptionError::Fenced(fenced)) if fenced.epoch == epoch);
    }
    assert!(first.ready().now_or_never().is_none(), "no more to tell");
    let fetched = first.fetch(&a, None, limit(1)).await;
    assert_matches!(fetched, Err(SubscriptionError::Fenced(_)));
    let committed = first
        .commit(&a, vec![ended(id, OutcomeKind::Observed)])
        .await;
    assert_matches!(committed, Err(SubscriptionError::Fenced(_)));
    assert_eq!(bench.journal().stats().backlog, 1, "nothing was changed");
    assert_ready(&*second, &a).await;
    commit(&*second, &a, id, OutcomeKind::Filtered).await;
    bench.assert_counts(&a, |tally| tally.filtered, 1);
}

pub(super) async fn epochs_never_fall(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let mut last = Epoch(0);
    for _ in 0..4 {
        let subscription = bench.subscribe().await;
        let epoch = subscription.epoch(Bucket(0)).unwrap();
        assert!(epoch > last);
        last = epoch;
        drop(subscription);
        bench.crash();
    }
    let at = |epoch: u64| {
        let epoch = Some(Epoch(epoch));
        let claims = everything().into_iter();
        claims
            .map(|claim| Claim { epoch, ..claim })
            .collect::<Vec<_>>()
    };
    let same = bench.open("core-0#1").await;
    let refused = same.claim(at(last.0 - 1)).await.unwrap();
    assert_eq!(refused.len(), usize::from(BUCKETS));
    assert!(refused.iter().all(|fenced| fenced.epoch == last), "lower");
    let other = bench.open("core-9#1").await;
    let refused = other.claim(at(last.0)).await.unwrap();
    assert_eq!(refused.len(), usize::from(BUCKETS), "equal, and another's");
    claim_all(&*same, at(last.0)).await;
    assert_eq!(same.epoch(Bucket(7)), Some(last));
    // One bucket goes to the other holder; the rest stay.
    let moved = Claim {
        bucket: Bucket(5),
        epoch: Some(Epoch(last.0 + 10)),
    };
    claim_all(&*other, vec![moved]).await;
    assert_eq!(other.epoch(Bucket(5)), moved.epoch);
    assert_ne!(Bucket::of(&uid("a")), Bucket(5));
    let foreign = other.fetch(&uid("a"), None, limit(1)).await;
    assert_matches!(foreign, Err(SubscriptionError::Fenced(fenced)) if fenced.epoch == last);
}

pub(super) async fn an_end_is_counted_once(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let ids = bench.append_many(&a, 10).await;
    let exploded = ItemCounts {
        observed: 7,
        filtered: 2,
        deduplicated: 1,
        dead_lettered: 0,
    };
    let ends: Vec<EventOutcome> = vec![
        EventOutcome {
            items: exploded,
            ..ended(ids[0], OutcomeKind::Observed)
        },
        ended(ids[1], OutcomeKind::Filtered),
        ended(ids[2], OutcomeKind::Deduplicated),
        EventOutcome {
            items: ItemCounts::default(),
            ..ended(ids[3], OutcomeKind::Filtered)
        },
    ];
    for round in 0..4 {
        let subscription = bench.subscribe().await;
        subscription.commit(&a, ends.clone()).await.unwrap();
        // The first end of a record stands: committing another one for it changes nothing.
        commit(&*subscription, &a, ids[1], OutcomeKind::Observed).await;
        let tally = bench.tally(&a);
        assert_eq!((tally.requests, tally.backlog), (10, 6), "{round}");
        let events = (tally.observed, tally.filtered, tally.deduplicated);
        assert_eq!(events, (1, 2, 1), "{round}");
        let items = tally.items;
        let items = (items.observed, items.filtered, items.deduplicated);
        assert_eq!(items, (7, 3, 2), "{round}");
        assert_eq!(bench.journal().tallies(), [(a.clone(), tally)]);
        drop(subscription);
        bench.crash();
    }
    let accepted_at = bench.event(&a, "").accepted_at;
    assert_eq!(bench.tally(&a).last_accepted_at, Some(accepted_at));
    assert_eq!(bench.tally(&uid("never seen")), crate::Tally::default());
}

pub(super) async fn who_waits_hears_of_the_end(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let id = accepted(bench.append_keyed(&a, "k").await);
    let unkeyed = bench.append(&a, "two").await;
    let subscription = bench.subscribe().await;
    assert_eq!(bench.journal().ended(id).now_or_never(), None, "it waits");
    let with_name = EventOutcome {
        observation: Some("a-1".into()),
        ..ended(id, OutcomeKind::Observed)
    };
    let waiting = bench.journal().ended(id);
    let (outcome, committed) =
        futures::future::join(waiting, subscription.commit(&a, vec![with_name.clone()])).await;
    committed.unwrap();
    assert_eq!(outcome, Some(with_name));
    // The record's key is still remembered, and its end with it; the Observation's name is not.
    assert_eq!(
        bench.journal().ended(id).await,
        Some(ended(id, OutcomeKind::Observed))
    );
    commit(&*subscription, &a, unkeyed, OutcomeKind::Filtered).await;
    assert_eq!(
        bench.journal().ended(unkeyed).await,
        None,
        "no key, no memory"
    );
}

pub(super) async fn a_deleted_ingestors_backlog_is_finished(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let id = accepted(bench.append_keyed(&a, "k").await);
    bench.journal().forget(&a).await.unwrap();
    bench.journal().forget(&uid("never seen")).await.unwrap();
    assert_eq!(bench.journal().spec_in_force(&a), None);
    bench.crash();
    assert_eq!(bench.journal().spec_in_force(&a), None);
    let subscription = bench.subscribe().await;
    assert_eq!(fetch_all(subscription.as_ref(), &a).await.len(), 1);
    assert!(subscription.spec(spec_digest(&a)).await.unwrap().is_some());
    assert_eq!(bench.journal().stats().backlog, 1);
    commit(&*subscription, &a, id, OutcomeKind::Observed).await;
    let stats = bench.journal().stats();
    assert_eq!((stats.backlog, stats.keys), (0, 0));
    if let Some(journal) = &bench.journal {
        assert_eq!(journal.tallies(), [], "nothing is left of it");
    }
}
