//! Test cases for events from sources inside the cluster, which a core appends to the journal.

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::{Bench, DAY, Limits, Storage, bodies, fetch_all, idempotency_key, uid};
use crate::{
    Claim,
    batch::{Batch, BatchCounts, BatchError, SourceEvent},
};
use base::{Bucket, Epoch, Holder, IngestorUid, PackedHeaders, time::Clock as _};

fn sourced(id: &str, body: &str) -> SourceEvent {
    SourceEvent {
        id: id.into(),
        key: idempotency_key(id, DAY),
        headers: PackedHeaders::new(&[("content-type", "application/json")]),
        body: Bytes::copy_from_slice(body.as_bytes()),
    }
}

/// Returns a batch from `owner`, a core's name with its epoch. Each event has its id as its body.
fn batch(bench: &Bench<'_>, ingestor: &IngestorUid, owner: (&str, u64), ids: &[&str]) -> Batch {
    Batch {
        ingestor: ingestor.clone(),
        holder: Holder(owner.0.into()),
        epoch: Epoch(owner.1),
        accepted_at: bench.storage.clock().now(),
        events: ids.iter().map(|id| sourced(id, id)).collect(),
    }
}

const fn counts(accepted: u64, known: u64) -> BatchCounts {
    BatchCounts {
        accepted,
        known,
        too_large: 0,
    }
}

pub(super) async fn events_of_a_source_are_known_when_they_come_again(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = uid("a");
    let core = ("core-0#1", 1);
    let ids: Vec<String> = (0..300).map(|n| format!("object/u/{n}")).collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let first = batch(&bench, &a, core, &ids[..200]);
    let refused = bench.intake().await.append_all(first.clone()).await;
    assert_eq!(refused, Err(BatchError::NoSpec));
    bench.ingestor("a").await;
    assert_eq!(
        bench.intake().await.append_all(first).await,
        Ok(counts(200, 0))
    );
    bench.crash();
    // The same version in other bytes is the same event.
    let mut again = batch(&bench, &a, core, &ids[100..]);
    again.events[0].body = Bytes::from_static(b"other bytes");
    let empty = batch(&bench, &a, core, &[]);
    let intake = bench.intake().await;
    assert_eq!(intake.append_all(again).await, Ok(counts(100, 100)));
    assert_eq!(intake.append_all(empty).await, Ok(counts(0, 0)));
    assert_eq!(bench.tally(&a).requests, 300);
    let subscription = bench.subscribe().await;
    let records = fetch_all(subscription.as_ref(), &a).await;
    assert_eq!(bodies(&records), ids, "in their order");
    let event = &records[7].event;
    assert_eq!((&*event.event_id, event.query.len()), ("object/u/7", 0));
    assert_eq!(event.payload.0, <[u8; 32]>::from(Sha256::digest(ids[7])));
    assert_eq!(event.accepted_at, storage.clock().now());
}

pub(super) async fn a_core_that_was_replaced_appends_nothing(storage: &dyn Storage) {
    let bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let intake = bench.intake().await;
    let append = async |by, ids: &[&str]| intake.append_all(batch(&bench, &a, by, ids)).await;
    let claim = |epoch| Claim {
        bucket: Bucket::of(&a),
        epoch: Some(Epoch(epoch)),
    };
    let first = bench.open("core-0#1").await;
    first.claim(vec![claim(5)]).await.unwrap();
    assert_eq!(append(("core-0#1", 5), &["1"]).await, Ok(counts(1, 0)));
    let second = bench.open("core-1#1").await;
    second.claim(vec![claim(6)]).await.unwrap();
    for by in [("core-0#1", 5), ("core-0#1", 6)] {
        let refused = append(by, &["2"]).await;
        let fenced =
            matches!(&refused, Err(BatchError::Fenced(fenced)) if fenced.epoch == Epoch(6));
        assert!(fenced, "{by:?}: {refused:?}");
    }
    assert_eq!(append(("core-1#1", 6), &["1", "2"]).await, Ok(counts(1, 1)));
    assert_eq!(bench.tally(&a).requests, 2);
}

pub(super) async fn what_no_record_can_hold_is_left_out_of_a_batch(storage: &dyn Storage) {
    let limits = Limits {
        record_bytes: 5_000,
        share_bytes: 10_000,
        ..Limits::default()
    };
    let bench = Bench::with(storage, limits);
    let a = bench.ingestor("a").await;
    let mut events = batch(&bench, &a, ("core-0#1", 1), &["1", "2", "3"]);
    events.events[1].body = vec![b'x'; 6_000].into();
    let intake = bench.intake().await;
    let expected = BatchCounts {
        accepted: 2,
        known: 0,
        too_large: 1,
    };
    assert_eq!(intake.append_all(events).await, Ok(expected));
    let mut more = batch(&bench, &a, ("core-0#1", 1), &["4", "5", "6", "7"]);
    for event in &mut more.events {
        event.body = vec![b'x'; 4_000].into();
    }
    let full = intake.append_all(more.clone()).await;
    assert_matches!(full, Err(BatchError::Full(_)));
    assert_eq!(bench.tally(&a).requests, 4, "as much as there was room for");
}
