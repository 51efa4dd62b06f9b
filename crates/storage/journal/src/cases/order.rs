//! Test cases for appending events to the journal and fetching them in order.

use std::num::NonZeroU32;

use futures::FutureExt as _;

use super::{
    Bench, DAY, Storage, assert_ready, bodies, commit, ended, fetch_all, limit, spec_digest,
    spec_text, uid,
};
use crate::{AppendError, FetchLimit, OutcomeKind};
use base::SpecDigest;

pub(super) async fn an_append_survives_a_power_cut(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let event = bench.event(&a, "one");
    let id = bench.append(&a, "one").await;
    bench.crash();
    let subscription = bench.subscribe().await;
    assert_ready(&*subscription, &a).await;
    let records = fetch_all(subscription.as_ref(), &a).await;
    assert_eq!(records.len(), 1);
    assert_eq!((records[0].id, &records[0].event), (id, &event));
    assert_eq!(bench.journal().stats().backlog, 1);
    assert_eq!(bench.journal().log(), id.log);
}

pub(super) async fn records_come_in_order_also_again(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let (a, b) = (bench.ingestor("a").await, bench.ingestor("b").await);
    let mut ids = Vec::new();
    for n in 0..40 {
        ids.push(bench.append(&a, &format!("a{n}")).await);
        bench.append(&b, &format!("b{n}")).await;
    }
    let subscription = bench.subscribe().await;
    // Records end in any order, which leaves holes in the queue.
    let ends = [7, 3, 0, 39].map(|n: usize| ended(ids[n], OutcomeKind::Observed));
    subscription.commit(&a, ends.to_vec()).await.unwrap();
    let left: Vec<String> = (0..40)
        .filter(|n| ![7, 3, 0, 39].contains(n))
        .map(|n| format!("a{n}"))
        .collect();
    for _ in 0..2 {
        assert_eq!(bodies(&fetch_all(subscription.as_ref(), &a).await), left);
    }
    drop(subscription);
    bench.crash();
    let subscription = bench.subscribe().await;
    let records = fetch_all(subscription.as_ref(), &a).await;
    assert_eq!(bodies(&records), left);
    assert!(records.is_sorted_by(|x, y| x.id.position < y.id.position));
    let behind = subscription.fetch(&a, Some(ids[36].position), limit(100));
    assert_eq!(bodies(&behind.await.unwrap().records), ["a37", "a38"]);
    assert_eq!(fetch_all(subscription.as_ref(), &b).await.len(), 40);
    let next = bench.append(&a, "later").await;
    assert!(next.position > ids[39].position, "no position is reused");
}

pub(super) async fn a_stalled_queue_delays_no_other(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let stalled = bench.ingestor("stalled").await;
    let busy = bench.ingestor("busy").await;
    let subscription = bench.subscribe().await;
    bench.append_many(&stalled, 20).await;
    for n in 0..100 {
        let id = bench.append(&busy, &format!("b{n}")).await;
        let fetched = subscription.fetch(&busy, None, limit(10)).await.unwrap();
        assert_eq!(bodies(&fetched.records), [format!("b{n}")]);
        commit(&*subscription, &busy, id, OutcomeKind::Observed).await;
    }
    bench.assert_counts(&busy, |tally| tally.observed, 100);
    assert_eq!(fetch_all(subscription.as_ref(), &stalled).await.len(), 20);
    let oldest = subscription.oldest(&stalled).await;
    assert_eq!(oldest, Ok(Some(bench.event(&stalled, "").accepted_at)));
    assert_eq!(subscription.oldest(&busy).await, Ok(None));
}

pub(super) async fn a_fetch_is_bounded(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    for _ in 0..5 {
        bench.append(&a, &"x".repeat(1000)).await;
    }
    let subscription = bench.subscribe().await;
    // Returns how many records came, and whether the queue had no more.
    let fetch = async |records, bytes| {
        let records = NonZeroU32::new(records).unwrap();
        let fetched = subscription.fetch(&a, None, FetchLimit { records, bytes });
        let fetched = fetched.await.unwrap();
        (fetched.records.len(), fetched.end)
    };
    assert_eq!(fetch(3, 1 << 20).await, (3, false));
    assert_eq!(fetch(100, 1 << 20).await, (5, true));
    assert_eq!(fetch(100, 0).await, (1, false), "at least one");
    // The record that passes the bytes is the last. One that just reaches them isn't.
    assert_eq!(fetch(100, 1000).await, (2, false));
    assert_eq!(fetch(100, 5000).await, (5, true));
    let unknown = subscription.fetch(&uid("never seen"), None, limit(5)).await;
    assert_eq!(unknown.unwrap().records, []);
}

pub(super) async fn ready_names_each_queue_with_news_once(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let (a, b) = (bench.ingestor("a").await, bench.ingestor("b").await);
    bench.append(&a, "a0").await;
    let subscription = bench.subscribe().await;
    assert_ready(&*subscription, &a).await;
    assert!(subscription.ready().now_or_never().is_none(), "no news");
    let waiting = subscription.ready();
    let (ready, _) = futures::future::join(waiting, bench.append(&b, "b0")).await;
    assert_eq!(ready.unwrap(), std::slice::from_ref(&b));
    bench.append(&a, "a1").await;
    bench.append(&a, "a2").await;
    assert_eq!(subscription.ready().await.unwrap(), [a]);
    assert!(subscription.ready().now_or_never().is_none(), "once");
}

pub(super) async fn specs_are_kept_as_long_as_a_record_needs_them(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = uid("a");
    let unknown = bench.try_append(&a, "x").await;
    assert_matches!(unknown, Err(AppendError::UnknownSpec(_)));
    let first = spec_digest(&a);
    for _ in 0..2 {
        let stored = bench.journal().put_spec(&a, spec_text(&a).into()).await;
        assert_eq!(stored, Ok(first));
    }
    let id = bench.append(&a, "old").await;
    let second = bench.journal().put_spec(&a, "{\"second\":1}".into()).await;
    let second = second.unwrap();
    assert_eq!(second, SpecDigest::of("{\"second\":1}"));
    for round in 0..3 {
        let in_force = bench.journal().spec_in_force(&a).unwrap();
        assert_eq!(in_force.digest, second, "{round}");
        let subscription = bench.subscribe().await;
        let text = subscription.spec(first).await.unwrap();
        assert_eq!(text.as_deref(), Some(spec_text(&a).as_str()));
        storage.clock().advance(DAY);
        bench.crash();
    }
    let subscription = bench.subscribe().await;
    commit(&*subscription, &a, id, OutcomeKind::Filtered).await;
    storage.clock().advance(DAY);
    drop(subscription);
    bench.crash();
    let subscription = bench.subscribe().await;
    // No record names the first spec, and another is in force.
    assert_eq!(subscription.spec(first).await, Ok(None));
    assert!(subscription.spec(second).await.unwrap().is_some());
}
