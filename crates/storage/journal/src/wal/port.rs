//! Implements the journal's traits (`Log`, `Endpoints`, `Intake` and `Letters`) for the journal on disk.

use std::{borrow::Cow, future, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};

use super::{
    Wal, batch, committer,
    engine::lock,
    index::Ingestor,
    read,
    stage::{EncodedEvent, StageResult},
    subscription,
};
use crate::{
    AppendError, Appended, DeadLetter, Epoch, Event, EventOutcome, Holder, IngestorUid, KeyHash,
    LetterId, LetterSummary, LogId, Millis, RecordId, Share, SpecDigest, SpecText, Stats,
    Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::{ChangeSet, Cursor},
    forward::ForwardQueues,
    port::{Endpoints, Intake, Letters, Log},
};
use base::{BorrowedEvent, EventWith, Headers, PackedEvent, with_headers};

impl Wal {
    fn encode(&self, event: &EventWith<impl Headers>) -> Result<EncodedEvent, AppendError> {
        let (may_replay_again, max_bytes) = (true, self.engine.options.record_bytes);
        EncodedEvent::new(event, may_replay_again, max_bytes)
    }

    /// Adds an event and its copies to the next group commit at once. The future waits until they are durable.
    fn append_encoded(
        self: Arc<Self>,
        copies: Result<Vec<EncodedEvent>, AppendError>,
        event: Result<EncodedEvent, AppendError>,
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let staging = copies.and_then(|copies| {
            let event = event?;
            let attempt = self.engine.admit(&copies, &event, None)?;
            Ok((copies, event, attempt))
        });
        match staging {
            Err(error) => future::ready(Err(error)).boxed(),
            // The usual case. The future doesn't keep the events, which saves memory while many requests wait.
            Ok((.., StageResult::Staged(commit, id))) => async move {
                commit.wait().await?;
                Ok(Appended::Accepted(id))
            }
            .boxed(),
            Ok((copies, event, attempt)) => {
                async move { self.finish_append(&copies, &event, attempt).await }.boxed()
            }
        }
    }
}

#[deny(clippy::missing_trait_methods)]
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

    fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>> {
        // `true` is `may_replay_again`, which matters only for replays of dead letters.
        self.append_event(event, true).boxed()
    }

    /// Appends `event` with these borrowed headers, which saves copying them. The event is encoded and added to the
    /// next group commit at once; the returned future waits until it is durable.
    fn append_with(
        self: Arc<Self>,
        event: Event,
        headers: &[(&str, Cow<'_, str>)],
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let encoded = self.encode(&with_headers(&event, headers));
        self.append_encoded(Ok(Vec::new()), encoded)
    }

    fn append_group(
        self: Arc<Self>,
        copies: &[Event],
        event: &Event,
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let copies = copies.iter().map(|copy| self.encode(copy)).collect();
        let event = self.encode(event);
        self.append_encoded(copies, event)
    }

    fn append_filtered_group(
        self: Arc<Self>,
        copies: &[Event],
        event: &Event,
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let copies = copies.iter().map(|copy| self.encode(copy)).collect();
        let event = self.encode(event).map(EncodedEvent::filtered);
        self.append_encoded(copies, event)
    }

    fn append_packed_group(
        self: Arc<Self>,
        copies: &[PackedEvent],
        event: &BorrowedEvent<'_>,
        is_filtered: bool,
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let copies = copies.iter().map(|copy| self.encode(copy)).collect();
        let mut event = self.encode(event);
        if is_filtered {
            event = event.map(EncodedEvent::filtered);
        }
        self.append_encoded(copies, event)
    }

    fn forward_queues(&self) -> Option<Arc<dyn ForwardQueues>> {
        Some(subscription::open_forward_queues(Arc::clone(&self.engine)))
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
            match self.append_event(event, force).await? {
                Appended::Accepted(id) => Ok(id),
                // This variant means a duplicate delivery, which can't occur without an idempotency key.
                Appended::Replayed(earlier) => Ok(earlier.record),
            }
        }
        .boxed()
    }
}
