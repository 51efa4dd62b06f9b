//! Implements the journal's traits (`Log`, `Endpoints`, `Intake` and `Letters`) for the journal on disk.

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture};

use super::{Wal, batch, committer, engine::lock, index::Ingestor, read, subscription};
use crate::{
    AppendError, Appended, Appending, CompressedBody, DeadLetter, Epoch, Event, EventOutcome,
    Holder, IngestorUid, KeyHash, LetterId, LetterSummary, LogId, Millis, RecordId, Share,
    SpecDigest, SpecText, Stats, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::{ChangeSet, Cursor},
    forward::ForwardQueues,
    port::{Endpoints, Intake, Letters, Log},
    remains::{Remainder, StoredGroup},
};
use base::Group;

impl Log for Wal {
    fn log(&self) -> LogId {
        self.engine.log_id
    }

    fn put_spec(
        &self,
        ingestor: &IngestorUid,
        text: Arc<str>,
    ) -> BoxFuture<'_, Result<SpecDigest, AppendError>> {
        self.store_spec(ingestor.clone(), text).boxed()
    }

    fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText> {
        self.engine.state().spec_in_force(ingestor)
    }

    fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>> {
        self.forget_ingestor(ingestor.clone()).boxed()
    }

    fn append(&self, group: &Group, compressed: Option<&CompressedBody>) -> Appending {
        self.engine.append(group, compressed)
    }

    fn append_in_order(
        &self,
        groups: &[Group],
    ) -> BoxFuture<'static, Vec<Result<Appended, AppendError>>> {
        self.engine.append_in_order(groups)
    }

    fn append_whole_list(
        &self,
        groups: &[Group],
    ) -> BoxFuture<'static, Vec<Result<Appended, AppendError>>> {
        self.engine.append_whole_list(groups)
    }

    fn compresses_bodies(&self) -> bool {
        self.engine.compresses_bodies
    }

    fn forward_queues(&self) -> Arc<dyn ForwardQueues> {
        subscription::open_forward_queues(Arc::clone(&self.engine))
    }

    fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool {
        self.engine.knows_key(ingestor, key, now)
    }

    fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError> {
        subscription::subscribe(Arc::clone(&self.engine), holder)
    }

    fn highest_epoch(&self) -> Epoch {
        self.engine.state().index.highest_epoch()
    }

    fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>> {
        self.wait_for_outcome(record).boxed()
    }

    fn remains(&self, event: StoredGroup<'_>) -> Option<Vec<Remainder>> {
        let state = self.engine.state();
        let is_open = !state.is_closing && event.own_record.log == self.engine.log_id;
        is_open.then(|| state.index.remains(event))
    }

    fn stats(&self) -> Stats {
        self.engine.stats()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        async move {
            let engine = Arc::clone(&self.engine);
            {
                let mut state = engine.state();
                state.is_closing = true;
                engine.wake_committer(&mut state);
            }
            let thread = lock(&self.committer).take();
            let finish = move || committer::finish(&engine, thread);
            // `stop` below closes the journal even if the runtime shut down before `finish` ran.
            let _finished: Option<()> = read::run_blocking(finish).await;
            self.stop();
        }
        .boxed()
    }
}

impl Endpoints for Wal {
    /// Returns how many events of an Ingestor were accepted, wait, and had each outcome: zeros for an unknown one.
    fn tally(&self, ingestor: &IngestorUid) -> Tally {
        let state = self.engine.state();
        let ingestor_id = state.index.ingestor_id(ingestor);
        let known_ingestor = ingestor_id.and_then(|ingestor_id| state.index.ingestor(ingestor_id));
        known_ingestor.map_or_else(Tally::default, Ingestor::current_tally)
    }

    fn tallies(&self) -> Vec<(IngestorUid, Tally)> {
        self.engine.state().index.tallies().collect()
    }

    fn tallies_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>) {
        self.engine.state().index.tallies_since(cursor)
    }

    /// Returns how much of its storage quota (share) an Ingestor uses, in bytes. If the journal's remaining space is
    /// reserved for other tenants, the limit is lowered to the current usage, so that the quota shows as full.
    fn share(&self, ingestor: &IngestorUid) -> Share {
        let engine = &self.engine;
        let state = engine.state();
        let limit = engine.options.share_bytes;
        let Some(ingestor_id) = state.index.ingestor_id(ingestor) else {
            return Share { used: 0, limit };
        };
        let used = state.share_bytes(ingestor_id);
        let is_full = engine.is_reserved_for_others(&state, ingestor_id, engine.free_bytes(&state));
        Share {
            used,
            limit: if is_full { used } else { limit },
        }
    }
}

impl Intake for Wal {
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        batch::append(&self.engine, batch).boxed()
    }
}

impl Letters for Wal {
    /// Lists at most `limit` dead letters with an id above `after`. The list is also empty if the runtime has stopped.
    fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>> {
        let engine = Arc::clone(&self.engine);
        read::run_blocking(move || {
            engine.list_dead_letters(|_| true, Millis(i64::MIN), after, limit)
        })
        .map(Option::unwrap_or_default)
        .boxed()
    }

    fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>> {
        let engine = Arc::clone(&self.engine);
        read::run_blocking(move || engine.read_dead_letter(id))
            .map(Option::flatten)
            .boxed()
    }

    /// Returns the ids of an event's dead letters that were not replayed yet: none for an event of another journal.
    fn unsettled(&self, record: RecordId) -> Vec<LetterId> {
        if record.log != self.engine.log_id {
            return Vec::new();
        }
        self.engine
            .state()
            .index
            .unreplayed_letters(record.position.0)
    }

    /// Appends `event`, which retries a dead letter. `force` allows that even if the dead letter was replayed before.
    fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>> {
        async move {
            // A replay needs no idempotency key: the dead letter's `replayed` mark prevents a second replay.
            let event = Event { key: None, ..event };
            let lock = self.engine.erasure_lock_of(&event.ingestor);
            let _no_erasure = lock.read().await;
            if self.engine.replays_erased_letter(&event) {
                return Err(AppendError::AlreadyReplayed);
            }
            match self.engine.append_replay(event, force).await? {
                Appended::Accepted(id) => Ok(id),
                // This variant means a duplicate delivery, which can't occur without an idempotency key.
                Appended::Replayed(earlier) => Ok(earlier.record),
            }
        }
        .boxed()
    }
}
