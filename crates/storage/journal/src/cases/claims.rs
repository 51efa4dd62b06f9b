//! Test cases for cores that claim, lose and release buckets one by one, each bucket under its own epoch.

use std::collections::BTreeMap;

use futures::{FutureExt as _, future::join_all};

use super::{Bench, Storage, assert_ready, bodies, claim_all, commit, ended, fetch_all, limit};
use crate::{Claim, EventOutcome, Fenced, OutcomeKind, Subscription, SubscriptionError, Tally};
use base::{Bucket, Epoch, Holder, IngestorUid, Letter};

fn claim(bucket: Bucket, epoch: u64) -> Claim {
    Claim {
        bucket,
        epoch: Some(Epoch(epoch)),
    }
}

fn claims(buckets: std::ops::RangeInclusive<u16>, epoch: u64) -> Vec<Claim> {
    buckets.map(|bucket| claim(Bucket(bucket), epoch)).collect()
}

fn fenced_by(bucket: Bucket, epoch: u64, holder: &str) -> Fenced {
    Fenced {
        bucket,
        epoch: Epoch(epoch),
        holder: Holder(holder.into()),
    }
}

/// Returns two Ingestors that belong to different buckets.
async fn two_ingestors(bench: &Bench<'_>) -> (IngestorUid, IngestorUid) {
    let a = bench.ingestor("5f0c7b1e-6a0f-4d55").await;
    let b = bench.ingestor("b2a94c31-0d7e-4f2b").await;
    assert_ne!(Bucket::of(&a), Bucket::of(&b));
    (a, b)
}

/// Returns the next bucket that the subscription reports as lost to another core.
async fn next_lost(subscription: &dyn Subscription) -> Fenced {
    match subscription.ready().await {
        Err(SubscriptionError::Fenced(fenced)) => fenced,
        other => unreachable!("{other:?}"),
    }
}

pub(super) async fn a_claim_may_be_refused_in_part(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let first = bench.open("core-0#1").await;
    claim_all(&*first, claims(0..=1023, 10)).await;
    let second = bench.open("core-1#1").await;
    let mut many = claims(1..=5, 9);
    many.extend(claims(6..=10, 10));
    many.extend(claims(11..=15, 11));
    many.extend(claims(16..=20, 12));
    many.push(Claim {
        bucket: Bucket(21),
        epoch: None,
    });
    let mut refused = second.claim(many).await.unwrap();
    refused.sort_by_key(|fenced| fenced.bucket);
    let expected: Vec<Fenced> = (1..=10)
        .map(|bucket| fenced_by(Bucket(bucket), 10, "core-0#1"))
        .collect();
    assert_eq!(refused, expected);
    let handed_out = second.epoch(Bucket(21)).unwrap();
    assert!(handed_out > Epoch(10), "{handed_out:?}");
    let mut reported = BTreeMap::new();
    for _ in 11..=21 {
        let fenced = next_lost(first.as_ref()).await;
        reported.insert(fenced.bucket.0, fenced);
    }
    assert!(first.ready().now_or_never().is_none(), "each is told once");
    for bucket in 0..1024 {
        let epochs = (first.epoch(Bucket(bucket)), second.epoch(Bucket(bucket)));
        let expected = match bucket {
            11..=15 => (None, Some(Epoch(11))),
            16..=20 => (None, Some(Epoch(12))),
            21 => (None, Some(handed_out)),
            _ => (Some(Epoch(10)), None),
        };
        assert_eq!(epochs, expected, "{bucket}");
        let expected = epochs
            .1
            .map(|epoch| fenced_by(Bucket(bucket), epoch.0, "core-1#1"));
        assert_eq!(reported.remove(&bucket), expected, "{bucket}");
    }
    let highest = bench.highest_epoch().await;
    assert_eq!(highest, handed_out.max(Epoch(12)));
    let stats = bench.journal().stats();
    assert_eq!((stats.claims, stats.claims_refused), (1024 + 11, 10));
}

pub(super) async fn a_bucket_is_released_and_claimed_again(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let (a, b) = two_ingestors(&bench).await;
    let id = bench.append(&a, "a0").await;
    bench.append(&b, "b0").await;
    let core = bench.open("core-0#1").await;
    let (of_a, of_b) = (Bucket::of(&a), Bucket::of(&b));
    claim_all(&*core, vec![claim(of_a, 3)]).await;
    assert_ready(&*core, &a).await;
    assert_eq!(bodies(&fetch_all(core.as_ref(), &a).await), ["a0"]);
    core.release(&[of_a, of_b]);
    assert_eq!(core.epoch(of_a), None);
    assert!(core.ready().now_or_never().is_none());
    bench.append(&a, "a1").await;
    let fetched = core.fetch(&a, None, limit(1)).await;
    let is_fenced = |error: &SubscriptionError| matches!(error, SubscriptionError::Fenced(f) if f.bucket == of_a);
    assert!(fetched.as_ref().is_err_and(is_fenced), "{fetched:?}");
    let committed = core
        .commit(&a, vec![ended(id, OutcomeKind::Observed)])
        .await;
    assert!(committed.as_ref().is_err_and(is_fenced), "{committed:?}");
    let oldest = core.oldest(&a).await;
    assert!(oldest.as_ref().is_err_and(is_fenced), "{oldest:?}");
    // The core may claim under the same epoch again; then every queue of the bucket is named again.
    let both = vec![claim(of_a, 3), claim(of_b, 4)];
    claim_all(&*core, both).await;
    let mut named = core.ready().await.unwrap();
    while named.len() < 2 {
        named.extend(core.ready().await.unwrap());
    }
    named.sort();
    assert_eq!(named, [a.clone(), b.clone()]);
    assert_eq!(bodies(&fetch_all(core.as_ref(), &a).await), ["a0", "a1"]);
    commit(&*core, &a, id, OutcomeKind::Observed).await;
    bench.assert_counts(&a, |tally| tally.observed, 1);
}

pub(super) async fn an_epoch_rises_while_commits_are_in_flight(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let (a, b) = two_ingestors(&bench).await;
    let mut ends: BTreeMap<&IngestorUid, Vec<EventOutcome>> = BTreeMap::new();
    for n in 0..60 {
        for ingestor in [&a, &b] {
            let id = bench.append(ingestor, &n.to_string()).await;
            let mut end = ended(id, OutcomeKind::Observed);
            if n % 3 == 0 {
                end = ended(id, OutcomeKind::Filtered);
            }
            if n % 20 == 7 {
                end = ended(id, OutcomeKind::DeadLettered);
                end.letters = vec![Letter {
                    index: 0,
                    reason: "KeyReused".into(),
                    message: "on purpose".to_owned(),
                }];
            }
            ends.entry(ingestor).or_default().push(end);
        }
    }
    let core = bench.subscribe().await;
    let buckets = [Bucket::of(&a), Bucket::of(&b)];
    let first = core.epoch(buckets[0]).unwrap().0;
    // No call waits for another, so that claims and commits are mixed in the same group commits.
    let mut calls = Vec::new();
    for step in 0..20 {
        let epoch = first + 1 + step;
        let raise = buckets.map(|bucket| claim(bucket, epoch)).to_vec();
        let core = &core;
        calls.push(claim_all(&**core, raise).boxed());
        for (ingestor, ends) in &ends {
            let at = usize::try_from(step).unwrap() * 3;
            let mut ends = ends[at..at + 3].to_vec();
            // Commit one end twice, to see that it is counted once.
            ends.extend(ends.first().cloned());
            calls
                .push(async move { assert_eq!(core.commit(ingestor, ends).await, Ok(())) }.boxed());
        }
    }
    join_all(calls).await;
    for round in 0..2 {
        for ingestor in [&a, &b] {
            let ends = |it: Tally| (it.backlog, it.filtered, it.observed, it.dead_lettered);
            bench.assert_counts(ingestor, ends, (0, 19, 38, 3));
            let items = |it: Tally| (it.items.dead_lettered, it.damaged);
            bench.assert_counts(ingestor, items, (3, 0));
        }
        assert_eq!(bench.journal().stats().backlog, 0, "round {round}");
        if let Some(journal) = &bench.journal {
            assert_eq!(journal.letters(None, 10).await.len(), 6);
        }
        if round == 0 {
            assert_eq!(core.epoch(buckets[0]), Some(Epoch(first + 20)));
            bench.crash();
        }
    }
    drop(core);
}

pub(super) async fn one_bucket_is_fenced_and_the_others_flow(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let (a, b) = two_ingestors(&bench).await;
    let core = bench.open("core-0#1").await;
    let (of_a, of_b) = (Bucket::of(&a), Bucket::of(&b));
    let both = vec![claim(of_a, 5), claim(of_b, 6)];
    claim_all(&*core, both).await;
    let other = bench.open("core-1#1").await;
    let (reported, taken) =
        futures::future::join(core.ready(), other.claim(vec![claim(of_a, 7)])).await;
    assert_eq!(taken, Ok(Vec::new()));
    assert_eq!(reported, Err(fenced_by(of_a, 7, "core-1#1").into()));
    assert_eq!((core.epoch(of_a), core.epoch(of_b)), (None, Some(Epoch(6))));
    let of_a_id = bench.append(&a, "a0").await;
    let of_b_id = bench.append(&b, "b0").await;
    assert_ready(&*core, &b).await;
    let late = core
        .commit(&a, vec![ended(of_a_id, OutcomeKind::Filtered)])
        .await;
    assert_eq!(late, Err(fenced_by(of_a, 7, "core-1#1").into()));
    commit(&*core, &b, of_b_id, OutcomeKind::Observed).await;
    assert_ready(&*other, &a).await;
    commit(&*other, &a, of_a_id, OutcomeKind::Observed).await;
    for ingestor in [&a, &b] {
        bench.assert_counts(ingestor, |tally| (tally.observed, tally.backlog), (1, 0));
    }
    // A claim below the stored epoch, or equal to it under another holder, is refused and changes nothing.
    for epoch in [5, 6, 7] {
        let refused = core.claim(vec![claim(of_a, epoch)]).await;
        assert_eq!(refused, Ok(vec![fenced_by(of_a, 7, "core-1#1")]), "{epoch}");
    }
    assert_eq!(other.epoch(of_a), Some(Epoch(7)));
    claim_all(&*core, vec![claim(of_a, 8)]).await;
    assert_eq!(next_lost(&*other).await, fenced_by(of_a, 8, "core-0#1"));
}

pub(super) async fn claims_survive_a_restart(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let core = bench.open("core-0#1").await;
    let mut two = claims(0..=499, 10);
    two.extend(claims(500..=999, 20));
    claim_all(&*core, two).await;
    drop(core);
    for _ in 0..2 {
        bench.crash();
        assert_eq!(bench.highest_epoch().await, Epoch(20));
        let other = bench.open("core-1#1").await;
        let refused = other.claim(claims(499..=501, 10)).await.unwrap();
        let stored = [(499, 10), (500, 20), (501, 20)];
        let expected = stored.map(|(bucket, at)| fenced_by(Bucket(bucket), at, "core-0#1"));
        assert_eq!(refused, expected);
        let core = bench.open("core-0#1").await;
        let lower = core.claim(claims(0..=0, 9)).await.unwrap();
        let own = fenced_by(Bucket(0), 10, "core-0#1");
        assert_eq!(lower, [own], "lower, though its own");
        claim_all(&*core, claims(0..=0, 10)).await;
        claim_all(&*other, claims(1000..=1000, 1)).await;
    }
}

pub(super) async fn another_claims_after_a_crash(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let ids = bench.append_many(&a, 10).await;
    let bucket = Bucket::of(&a);
    let dead = bench.open("core-0#1").await;
    claim_all(&*dead, vec![claim(bucket, 1)]).await;
    let first = ids[..4].iter().map(|id| ended(*id, OutcomeKind::Observed));
    dead.commit(&a, first.collect()).await.unwrap();
    drop(dead);
    bench.crash();
    let paused = bench.open("core-1#1").await;
    claim_all(&*paused, vec![claim(bucket, 2)]).await;
    let records = fetch_all(paused.as_ref(), &a).await;
    assert_eq!(bodies(&records), ["a4", "a5", "a6", "a7", "a8", "a9"]);
    // `paused` stops here with the records it fetched; a third core takes over and does the same work.
    let third = bench.open("core-2#1").await;
    claim_all(&*third, vec![claim(bucket, 3)]).await;
    assert_ready(&*third, &a).await;
    let records = fetch_all(third.as_ref(), &a).await;
    let rest = records
        .iter()
        .map(|record| ended(record.id, OutcomeKind::Observed));
    let rest: Vec<EventOutcome> = rest.collect();
    assert_eq!(rest.len(), 6);
    third.commit(&a, rest[..3].to_vec()).await.unwrap();
    let late = paused.commit(&a, rest.clone()).await;
    assert_eq!(late, Err(fenced_by(bucket, 3, "core-2#1").into()));
    third.commit(&a, rest).await.unwrap();
    for _ in 0..2 {
        assert_eq!(bench.journal().stats().backlog, 0);
        let counts = |it: Tally| (it.observed, it.items.observed, it.requests);
        bench.assert_counts(&a, counts, (10, 10, 10));
        bench.crash();
    }
}
