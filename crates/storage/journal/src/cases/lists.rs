//! Test cases for lists of events that must keep their order, such as the parts of a sender's batch.

use super::{AppendResult, Bench, DAY, Limits, Storage, bodies, fetch_all, keyed};
use crate::{AppendError, Appended};
use base::{Group, IngestorUid};

/// Each event has its body's first word as its key.
async fn append(bench: &Bench<'_>, ingestor: &IngestorUid, list: &[&str]) -> Vec<AppendResult> {
    let group = |body: &&str| {
        let key = body.split(' ').next().unwrap();
        Group::from(keyed(bench.event(ingestor, body), key, DAY))
    };
    let groups: Vec<_> = list.iter().map(group).collect();
    bench.journal().append_in_order(&groups).await
}

async fn stored(bench: &Bench<'_>, ingestor: &IngestorUid) -> Vec<String> {
    bodies(&fetch_all(&*bench.subscribe().await, ingestor).await)
}

pub(super) async fn a_list_adds_what_is_missing_in_its_order(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    append(&bench, &a, &["b", "d"]).await;
    let results = append(&bench, &a, &["a", "b", "c", "d again", "c", "e"]).await;
    assert_matches!(
        results[..],
        [
            Ok(Appended::Accepted(_)),
            Ok(Appended::Replayed(_)),
            Ok(Appended::Accepted(_)),
            Err(AppendError::Conflict(_)),
            Ok(Appended::Replayed(_)),
            Ok(Appended::Accepted(_)),
        ]
    );
    bench.crash();
    assert_eq!(stored(&bench, &a).await, ["b", "d", "a", "c", "e"]);
}

pub(super) async fn a_list_ends_at_its_first_refusal(storage: &dyn Storage) {
    let limits = Limits {
        share_bytes: 10_000,
        ..Limits::default()
    };
    let mut bench = Bench::with(storage, limits);
    let a = bench.ingestor("a").await;
    let large = format!("large {}", "x".repeat(20_000));
    let results = append(&bench, &a, &["first", &large, "small"]).await;
    assert_matches!(
        results[..],
        [Ok(Appended::Accepted(_)), Err(AppendError::ShareFull)]
    );
    bench.crash();
    assert_eq!(stored(&bench, &a).await, ["first"]);
}
