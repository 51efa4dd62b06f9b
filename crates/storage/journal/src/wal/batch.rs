//! Appends the events of a source inside the cluster. They are staged one by one, in order, and awaited together.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};

use super::{
    commit_result::CommitResult,
    engine::Engine,
    stage::{EncodedEvent, StageResult},
};
use crate::{
    AppendError,
    batch::{Batch, BatchCounts, BatchError, SourceEvent},
};
use base::{Bucket, Event, Origin, PayloadDigest, SpecDigest};

/// Stores a batch of events from a source inside the cluster, and waits until they are durable.
pub(super) async fn append(engine: &Engine, batch: Batch) -> Result<BatchCounts, BatchError> {
    let mut commits = Vec::new();
    let counts = stage_events(engine, batch, &mut commits).await;
    // Wait even if an event was refused: the caller relies on the events before it being durable.
    let mut synced = Ok(());
    for commit in commits {
        synced = synced.and(commit.wait().await);
    }
    synced.map_err(AppendError::from)?;
    counts
}

/// Queues the events for the next group commit, up to the first event that is refused. Adds a handle of each commit
/// that writes some of them to `commits`, so that the caller can wait for it.
async fn stage_events(
    engine: &Engine,
    mut batch: Batch,
    commits: &mut Vec<Arc<CommitResult>>,
) -> Result<BatchCounts, BatchError> {
    let events = std::mem::take(&mut batch.events);
    if events.is_empty() {
        check_owner(engine, &batch)?;
    }
    let mut counts = BatchCounts::default();
    for source_event in events {
        let event = to_event(&batch, current_spec_digest(engine, &batch)?, source_event);
        let limit = engine.options.record_bytes;
        // `true` is `may_replay_again`, which matters only for replays of dead letters.
        let encoded = match EncodedEvent::new(&event, engine.stored_body(&event), true, limit) {
            Err(AppendError::TooLarge { .. }) => {
                counts.too_large += 1;
                continue;
            }
            encoded => encoded?.into(),
        };
        let mut large_turn = None;
        loop {
            match engine.admit(&encoded, large_turn.as_ref())? {
                StageResult::Staged(commit, _) => {
                    counts.accepted += 1;
                    if large_turn.is_some() {
                        // The caller gets its result from `commits`.
                        drop(commit.wait().await);
                    }
                    let last = commits.last();
                    if last.is_none_or(|last| !Arc::ptr_eq(last, &commit)) {
                        commits.push(commit);
                    }
                    break;
                }
                // The commit's result is ignored: the next attempt looks up the idempotency key again.
                StageResult::RetryAfter(commit) => drop(commit.wait().await),
                StageResult::NeedsTurn => {
                    large_turn = Some(engine.wait_for_large_turn(&batch.ingestor).await);
                }
                StageResult::KnownKey { .. } => {
                    counts.known += 1;
                    break;
                }
            }
        }
    }
    Ok(counts)
}

/// Refuses a batch of events unless it comes from the core that owns the Ingestor's bucket.
fn check_owner(engine: &Engine, batch: &Batch) -> Result<(), BatchError> {
    let bucket = Bucket::of(&batch.ingestor).0;
    let index = &engine.state().index;
    Ok(index.check_claim(&batch.holder, batch.epoch, bucket)?)
}

/// Returns the digest of the Ingestor's current decision spec (its mapping and filters), by which the batch's events
/// will be processed. Fails unless the batch comes from the core that owns the Ingestor's bucket.
fn current_spec_digest(engine: &Engine, batch: &Batch) -> Result<SpecDigest, BatchError> {
    check_owner(engine, batch)?;
    let state = engine.state();
    let spec = state.spec_in_force(&batch.ingestor);
    spec.map(|spec| spec.digest).ok_or(BatchError::NoSpec)
}

/// Builds a journal event from an event of a source inside the cluster. Its origin is `Request`, which stands for every
/// event that is no replay of a dead letter. `key` is its idempotency key.
fn to_event(batch: &Batch, spec_digest: SpecDigest, source_event: SourceEvent) -> Event {
    Event {
        ingestor: batch.ingestor.clone(),
        spec: spec_digest,
        event_id: source_event.id,
        key: Some(source_event.key),
        payload: PayloadDigest(Sha256::digest(&source_event.body).into()),
        accepted_at: batch.accepted_at,
        origin: Origin::Request,
        traceparent: None,
        headers: source_event.headers,
        query: "".into(),
        body: source_event.body,
    }
}
