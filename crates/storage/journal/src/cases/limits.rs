//! Test cases for the journal's size limits, and for closing the journal.

use super::{Bench, Limits, Storage, commit, ended, fetch_all};
use crate::{AppendError, OutcomeKind, SubscriptionError};

pub(super) async fn a_full_share_closes_one_ingestor(storage: &dyn Storage) {
    let limits = Limits {
        share_bytes: 10_000,
        ..Limits::default()
    };
    let mut bench = Bench::with(storage, limits);
    let (a, b) = (bench.ingestor("a").await, bench.ingestor("b").await);
    let body = "x".repeat(1000);
    let (ids, full) = bench.fill(&a, &body).await;
    assert_eq!(full, AppendError::ShareFull);
    assert!((5..10).contains(&ids.len()), "{}", ids.len());
    bench.append(&b, &body).await;
    for _ in 0..2 {
        let share = bench.journal().share(&a);
        assert!(share.used > 8000 && share.used <= share.limit, "{share:?}");
        let refused = bench.try_append(&a, &body).await;
        assert_eq!(refused, Err(AppendError::ShareFull));
        bench.crash();
    }
    let subscription = bench.subscribe().await;
    commit(&*subscription, &a, ids[0], OutcomeKind::Observed).await;
    bench.append(&a, &body).await;
}

pub(super) async fn a_full_journal_refuses_and_recovers(storage: &dyn Storage) {
    let limits = Limits {
        total_bytes: 600_000,
        share_bytes: 600_000,
        letter_bytes: 0,
        ..Limits::default()
    };
    let bench = Bench::with(storage, limits);
    let a = bench.ingestor("a").await;
    let body = "x".repeat(2000);
    let (ids, full) = bench.fill(&a, &body).await;
    assert_eq!(full, AppendError::Full);
    assert!(ids.len() > 50, "{}", ids.len());
    assert!(bench.journal().stats().disk_bytes <= 600_000);
    let subscription = bench.subscribe().await;
    let records = fetch_all(subscription.as_ref(), &a).await;
    assert_eq!(records.len(), ids.len());
    for chunk in ids.chunks(20) {
        let ends = chunk
            .iter()
            .map(|id| ended(*id, OutcomeKind::Observed))
            .collect();
        subscription.commit(&a, ends).await.unwrap();
    }
    // Each append frees a little more, because trimming goes on with every group commit.
    for n in 0.. {
        match bench.try_append(&a, &body).await {
            Ok(_) => break,
            Err(error) => assert!(n < 10_000 && error == AppendError::Full, "{error:?}"),
        }
        tokio::task::yield_now().await;
    }
}

pub(super) async fn a_record_too_large_is_refused(storage: &dyn Storage) {
    let limits = Limits {
        record_bytes: 5000,
        ..Limits::default()
    };
    let bench = Bench::with(storage, limits);
    let a = bench.ingestor("a").await;
    bench.append(&a, &"x".repeat(4000)).await;
    let refused = bench.try_append(&a, &"x".repeat(5000)).await;
    assert_matches!(refused, Err(AppendError::TooLarge { limit: 5000, .. }));
    assert_eq!(bench.journal().stats().backlog, 1);
}

pub(super) async fn a_closed_journal_refuses(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let subscription = bench.subscribe().await;
    let last = bench
        .journal()
        .append(&bench.event(&a, "last").into(), None);
    let (last, ()) = futures::future::join(last, bench.journal().close()).await;
    let waited = bench
        .journal()
        .append(&bench.event(&a, "late").into(), None)
        .await;
    assert_eq!(waited, Err(AppendError::Closing));
    let fetched = subscription.fetch(&a, None, super::limit(1)).await;
    if bench.access().await.is_remote {
        assert_matches!(fetched, Err(SubscriptionError::Unreachable(_)));
    } else {
        assert_eq!(fetched, Err(SubscriptionError::Closing));
        assert_eq!(subscription.ready().await, Err(SubscriptionError::Closing));
    }
    bench.journal().close().await;
    drop(subscription);
    bench.crash();
    let backlog = bench.journal().stats().backlog;
    assert_eq!(backlog, u64::from(last.is_ok()), "the accepted is there");
}
