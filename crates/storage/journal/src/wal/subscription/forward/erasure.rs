//! Removes chosen copies and dead letters from what the journal needs. A purge then removes their bytes.

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};

use super::{WalForwardQueues, outcome};
use crate::{
    OutcomeKind, SubscriptionError,
    erasure::ErasableLog,
    wal::{
        commit_result::CommitResult,
        engine::Engine,
        entry::{self, DeadLetterEntry, single_item_counts},
        format::EntryKind,
        read::run_blocking,
        stage::{Effect, MovedEntry, State, deferral::Urgency},
    },
};
use base::{
    Event, IngestorUid, LetterId, Millis, Origin, PackedHeaders, PayloadDigest, Position, QueueId,
    SpecDigest,
};

/// Stages an entry like compaction's copy, so that every release's recovery takes it in place of the old one.
fn stage_empty_letters(
    engine: &Engine,
    state: &mut State,
    position: u64,
) -> Option<Arc<CommitResult>> {
    let letters = state.index.dead_letters.get(&position)?;
    let replay_of = |position| Origin::Replay {
        letter: LetterId {
            record: engine.record_id(position),
            index: 0,
        },
    };
    let empty = Event {
        ingestor: state.index.ingestor(letters.ingestor)?.uid.clone(),
        spec: SpecDigest([0; 32]),
        event_id: "".into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at: letters.failed_at,
        origin: letters.replay_of.map_or(Origin::Request, replay_of),
        traceparent: None,
        headers: PackedHeaders::default(),
        query: "".into(),
        body: bytes::Bytes::new(),
    };
    let (mut event, mut payload) = (Vec::new(), Vec::new());
    entry::put_event_head(&mut event, &empty, &entry::StoredBody::plain(&empty.body));
    let replacement = DeadLetterEntry {
        epoch: None,
        outcome: OutcomeKind::DeadLettered,
        item_counts: single_item_counts(OutcomeKind::DeadLettered),
        failed_at: letters.failed_at,
        letters: Vec::new(),
        event: &event,
    };
    entry::put_dead_letters(&mut payload, &replacement);
    let (from, kind) = (letters.location, MovedEntry::EmptiedLetters { position });
    let effect = Effect::Moved { from, kind };
    Some(engine.stage_control(state, EntryKind::DeadLetters, position, &payload, effect))
}

impl ErasableLog for WalForwardQueues {
    fn lock(&self, namespace: &str) -> BoxFuture<'static, OwnedRwLockWriteGuard<()>> {
        let locks = &self.subscription.engine.erasure_locks;
        locks.of(namespace).write_owned().boxed()
    }

    fn share_lock(&self, queue: &QueueId) -> BoxFuture<'static, OwnedRwLockReadGuard<()>> {
        let lock = self.subscription.engine.erasure_lock_of(queue);
        lock.read_owned().boxed()
    }

    fn discard_copies(
        &self,
        queue: &QueueId,
        positions: &[Position],
    ) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        let dropped = |position: &Position| outcome(*position, OutcomeKind::Filtered, Vec::new());
        let outcomes = positions.iter().map(dropped).collect();
        self.subscription
            .commit_outcomes(queue.clone(), outcomes, Urgency::AtOnce)
            .boxed()
    }

    fn empty_letters(
        &self,
        positions: &[Position],
    ) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        let engine = &self.subscription.engine;
        let state = &mut *engine.state();
        if state.is_closing {
            return async { Err(SubscriptionError::Closing) }.boxed();
        }
        // The lock is held throughout, so all are in one commit.
        let mut commit = None;
        for position in positions {
            commit = stage_empty_letters(engine, state, position.0).or(commit);
        }
        Box::pin(async move {
            if let Some(commit) = commit {
                commit.wait().await?;
            }
            Ok(())
        })
    }

    fn sync(&self) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        let disk = Arc::clone(&self.subscription.engine.disk);
        Box::pin(async move {
            let synced = run_blocking(move || disk.sync_dir()).await;
            let synced = synced.ok_or(SubscriptionError::Closing)?;
            synced.map_err(|error| SubscriptionError::Disk(error.to_string()))
        })
    }

    fn ids_expire_at(&self, ingestors: &[IngestorUid], times: &[Millis]) -> Option<Millis> {
        let index = &self.subscription.engine.state().index;
        let ids = ingestors.iter().filter_map(|uid| index.ingestor_id(uid));
        let keys = ids.flat_map(|id| index.keys.of_ingestor(id));
        let chosen = keys.filter(|key| times.binary_search(&key.accepted_at).is_ok());
        chosen.map(|key| key.expires_at).max()
    }
}
