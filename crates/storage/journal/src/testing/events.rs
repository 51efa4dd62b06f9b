//! Makes events for a journal, and reads and ends them as a core does.

use std::{sync::Arc, time::Duration};

use base::{
    Epoch, Event, Holder, IngestorUid, Key, KeyHash, Letter, Millis, Origin, PackedHeaders,
    PayloadDigest, Record, RecordId, SpecDigest,
};
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::{
    AppendError, Appended, EventOutcome, FetchLimit, ItemCounts, Journal, OutcomeKind,
    Subscription, Tally,
    batch::{Batch, SourceEvent},
    subscriber,
};

/// Time at which the events of these tests are accepted.
pub const NOW: Millis = Millis(1_790_000_000_000);

/// Returns an event as a webhook request without headers brings it.
pub fn event(ingestor: &IngestorUid, spec: SpecDigest, body: impl Into<Bytes>) -> Event {
    let body = body.into();
    Event {
        ingestor: ingestor.clone(),
        spec,
        event_id: "id".into(),
        key: None,
        payload: PayloadDigest(Sha256::digest(&body).into()),
        accepted_at: NOW,
        origin: Origin::Request,
        traceparent: None,
        headers: PackedHeaders::default(),
        query: "".into(),
        body,
    }
}

/// Returns a key by which the journal recognises a repeated delivery for a day.
pub fn delivery_key(name: impl AsRef<[u8]>) -> Key {
    Key {
        hash: KeyHash(Sha256::digest(name).first_chunk().copied().unwrap()),
        window: Duration::from_hours(24),
        named: false,
    }
}

/// Returns `count` events of 4,000 bytes from a source inside the cluster, as `core-0#1` sends them at epoch 1.
pub fn batch(ingestor: &IngestorUid, count: u8) -> Batch {
    let event = |n: u8| SourceEvent {
        id: format!("object/{n}").into(),
        key: delivery_key([n]),
        headers: PackedHeaders::default(),
        body: vec![n; 4_000].into(),
    };
    Batch {
        ingestor: ingestor.clone(),
        holder: Holder("core-0#1".into()),
        epoch: Epoch(1),
        accepted_at: NOW,
        events: (0..count).map(event).collect(),
    }
}

/// Returns the id of an appended event, which must be a new one.
#[track_caller]
pub fn accepted(appended: Result<Appended, AppendError>) -> RecordId {
    match appended {
        Ok(Appended::Accepted(id)) => id,
        other => panic!("{other:?}"),
    }
}

/// Subscribes as a core that takes over all buckets.
pub async fn subscribe_all(journal: &dyn Journal) -> Arc<dyn Subscription> {
    let subscribing = subscriber::subscribe(journal, "core#1", subscriber::everything());
    subscribing.await.unwrap()
}

pub fn fetch_limit(records: u32) -> FetchLimit {
    FetchLimit {
        records: records.try_into().unwrap(),
        bytes: 8 << 20,
    }
}

/// Returns the events of an Ingestor that have no end yet, as many as one large fetch brings.
pub async fn fetch_all(core: &Arc<dyn Subscription>, uid: &IngestorUid) -> Vec<Record> {
    let fetched = core.fetch(uid, None, fetch_limit(2_000)).await;
    fetched.unwrap().records
}

/// Returns the end of an event that became one Observation.
pub fn observed(record: RecordId) -> EventOutcome {
    EventOutcome {
        position: record.position,
        end: OutcomeKind::Observed,
        items: ItemCounts {
            observed: 1,
            ..ItemCounts::default()
        },
        letters: Vec::new(),
        observation: None,
    }
}

/// Returns the end of an event that became a dead letter.
pub fn dead_letter(record: RecordId, reason: &str, message: &str) -> EventOutcome {
    EventOutcome {
        end: OutcomeKind::DeadLettered,
        items: ItemCounts {
            dead_lettered: 1,
            ..ItemCounts::default()
        },
        letters: vec![Letter {
            index: 0,
            reason: reason.into(),
            message: message.to_owned(),
        }],
        ..observed(record)
    }
}

/// Asserts that the counters include each accepted event exactly once: as processed, damaged or waiting.
#[track_caller]
pub fn assert_tally_adds_up(tally: &Tally) {
    let ends = tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered;
    let counted = ends + tally.damaged + tally.backlog;
    assert_eq!(tally.requests + tally.replays, counted, "{tally:?}");
}
