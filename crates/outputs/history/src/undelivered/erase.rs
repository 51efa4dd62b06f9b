//! Erases events of one namespace from a journal and its history (ADR 0061). A purge then removes the journal's bytes.
//!
//! ```text
//!  lock ─▶ waiting copies ─▶ dead letters ─▶ attempts ─▶ entries of the history ─▶ sync
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    sync::Arc,
    time::Duration,
};

use futures::future::try_join_all;
use tokio::time::timeout;

use super::{TIME_SLICE, Undelivered, read::destination_of};
use crate::{Refusal, erasure::Erasure, event::to_timestamp, recent::Recent, store::FilePlace};
use admin::{
    audit::Access,
    erasure::{EraseAnswer, EraseRequest, EventName, MAX_EVENTS, OpenDelivery},
    undelivered::ListRequest,
};
use api::names::is_subdomain;
use base::{IngestorUid, Millis, Position, QueueId, planted};
use journal::erasure::ErasableLog;

/// Longest wait for the namespace's resends and fan-outs, which wait for the erasure meanwhile.
const MAX_LOCK_WAIT: Duration = Duration::from_secs(3);

/// Number of dead letters that are listed at once. Each has a message of up to 4 KiB.
const LETTER_BATCH: usize = 512;

/// Size of rewritten files from which they get a commit of their own, so that a commit has at most one large file.
const COMMIT_BYTES: u64 = 512 << 10;

/// A waiting copy or a dead letter of a request's event.
struct FoundCopy {
    /// Index of the event in the request.
    event: usize,
    queue: QueueId,
    position: Position,
    is_retried: bool,
}

impl FoundCopy {
    fn open_delivery(&self, is_waiting: bool) -> OpenDelivery {
        OpenDelivery {
            event: self.event,
            destination: destination_of(&self.queue).to_owned(),
            awaits_core: is_waiting && self.queue.split_forward_queue().is_none(),
        }
    }
}

/// The indexes of a request's events. Two Ingestors of a namespace can have the same event.
struct Chosen<'a>(BTreeMap<(Millis, &'a str), Vec<usize>>);

impl<'a> Chosen<'a> {
    fn new(events: &'a [EventName], since: Millis) -> Self {
        let mut indexes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, event) in events.iter().enumerate() {
            let key = (accepted_at(event), &*event.event_id);
            indexes.entry(key).or_default().push(index);
        }
        // Earlier events are those of another team, whose namespace had this name.
        indexes.retain(|(at, _), _| *at >= since);
        Self(indexes)
    }

    fn times(&self) -> Vec<Millis> {
        self.0.keys().map(|(at, _)| *at).collect()
    }

    fn indexes_of(&self, at: Millis, id: &str) -> Vec<usize> {
        let indexes: &BTreeMap<(Millis, &str), _> = &self.0;
        indexes.get(&(at, id)).cloned().unwrap_or_default()
    }
}

fn accepted_at(event: &EventName) -> Millis {
    Millis(event.accepted_at.as_millisecond())
}

fn failed(why: impl Display) -> Refusal {
    Refusal::Unavailable(format!("cannot erase the events now: {why}"))
}

/// Returns the events that stay whole.
fn staying(open: &BTreeSet<OpenDelivery>, request: &EraseRequest) -> BTreeSet<usize> {
    let stays = |it: &&OpenDelivery| it.awaits_core || !request.undelivered;
    open.iter().filter(stays).map(|it| it.event).collect()
}

impl Undelivered<'_> {
    /// Does the next part of an erasure. Its scope must be one for that.
    pub async fn erase(
        &self,
        request: &EraseRequest,
        recent: &Recent,
    ) -> Result<EraseAnswer, Refusal> {
        let (gateway, events) = (&self.history.gateway, &request.events);
        if events.len() > MAX_EVENTS || !events.iter().all(|it| is_subdomain(&it.ingestor)) {
            return Err(Refusal::Invalid(format!(
                "a request has at most {MAX_EVENTS} events, each with the name of its Ingestor"
            )));
        }
        if let Some(why) = gateway.ingestors.why_incomplete() {
            return Err(failed(why));
        }
        let log = gateway.queues.erasure();
        let chosen = Chosen::new(events, self.scope.namespace_created_at);
        let _alone = if request.dry_run {
            None
        } else {
            self.wait_for_history(&chosen).await?;
            let locking = timeout(MAX_LOCK_WAIT, log.lock(&self.scope.namespace)).await;
            Some(locking.map_err(|_late| failed("a resend or a fan-out waits for the journal"))?)
        };
        // A delivered event would otherwise count as waiting.
        gateway.queues.commit_deferred().await;
        let mut answer = EraseAnswer {
            undelivered: self.erase_in_journal(log, request, &chosen).await?,
            ..EraseAnswer::default()
        };
        if request.dry_run {
            return Ok(answer);
        }
        let ingestors = self.history.ingestors(Some(self.scope));
        let (stays, mut erasure) = (
            staying(&answer.undelivered, request),
            Erasure::new(gateway.clock.now()),
        );
        let indexes = chosen.0.values().flatten().filter(|it| !stays.contains(it));
        for event in indexes.filter_map(|index| events.get(*index)) {
            let ingestor = ingestors.get(&self.qualified(event));
            erasure.add(accepted_at(event), &event.event_id, ingestor);
        }
        let ingestors: Vec<_> = ingestors.into_values().collect();
        for uid in &ingestors {
            recent.forget(uid);
        }
        answer.ids_expire_at = (log.ids_expire_at(&ingestors, &erasure.times())).map(to_timestamp);
        if !planted!(ErasureSkipsHistory) {
            answer.next = self
                .erase_in_history(log, request, Arc::new(erasure))
                .await?;
        }
        log.sync().await.map_err(failed)?;
        Ok(answer)
    }

    fn qualified(&self, event: &EventName) -> String {
        format!("{}/{}", self.scope.namespace, event.ingestor)
    }

    async fn history_uids(&self) -> Result<Vec<IngestorUid>, Refusal> {
        let mut histories = self.history.lasting_histories(self.scope).await?;
        let living = self.history.histories(Some(self.scope)).into_iter();
        histories.extend(living.map(|(name, (identity, _))| (name, identity)));
        Ok(histories
            .into_values()
            .map(|it| IngestorUid(it.uid.into()))
            .collect())
    }

    /// Waits until the events have left the history's queues for good. A crash would otherwise write them again.
    async fn wait_for_history(&self, chosen: &Chosen<'_>) -> Result<(), Refusal> {
        let (queues, times) = (&self.history.gateway.queues, chosen.times());
        let is_late = || {
            let all = queues.tallies().into_iter().map(|(queue, _)| queue);
            let mut own = all.filter(|it| it.history_owner().is_some() && self.is_own(it));
            own.any(|it| !queues.waiting_accepted_at(&it, &times).is_empty())
        };
        if is_late() {
            let uids = self.history_uids().await?;
            self.history.catch_up(&Vec::from_iter(&uids)).await;
            queues.commit_deferred().await;
            if is_late() {
                return Err(failed("the history hasn't caught up with the journal"));
            }
        }
        Ok(())
    }

    /// Returns what was undelivered. Dead letters come second, since a copy can become one meanwhile.
    async fn erase_in_journal(
        &self,
        log: &dyn ErasableLog,
        request: &EraseRequest,
        chosen: &Chosen<'_>,
    ) -> Result<BTreeSet<OpenDelivery>, Refusal> {
        let waiting = self.find_waiting(chosen).await?;
        let mut open: BTreeSet<_> = waiting.iter().map(|it| it.open_delivery(true)).collect();
        if !request.dry_run {
            let events = request.events.iter();
            let refs = events.map(|it| (self.qualified(it), &it.event_id));
            Access::before_change(&self.scope.user, "erase").log(&refs.collect());
            let (stays, mut by_queue) = (staying(&open, request), BTreeMap::<_, Vec<_>>::new());
            for copy in waiting.iter().filter(|it| !stays.contains(&it.event)) {
                by_queue.entry(&copy.queue).or_default().push(copy.position);
            }
            let discards = by_queue.iter().map(|(it, at)| log.discard_copies(it, at));
            try_join_all(discards).await.map_err(failed)?;
        }
        let letters = self.find_letters(chosen).await;
        let unretried = letters.iter().filter(|it| !it.is_retried);
        open.extend(unretried.map(|it| it.open_delivery(false)));
        if !request.dry_run && !planted!(ErasureSkipsDeadLetters) {
            let stays = staying(&open, request);
            let erased = letters.iter().filter(|it| !stays.contains(&it.event));
            let positions: BTreeSet<_> = erased.map(|it| it.position).collect();
            let positions = Vec::from_iter(positions);
            log.empty_letters(&positions).await.map_err(failed)?;
        }
        Ok(open)
    }

    async fn find_waiting(&self, chosen: &Chosen<'_>) -> Result<Vec<FoundCopy>, Refusal> {
        let (queues, times) = (&self.history.gateway.queues, chosen.times());
        let mut found = Vec::new();
        for queue in self.filled_queues() {
            for position in queues.waiting_accepted_at(&queue, &times) {
                // One at a time, since each may have 25 MiB.
                let copies = queues.read(&queue, &[position]).await.map_err(failed)?;
                for copy in copies.into_iter().flatten().map(|it| it.event) {
                    let indexes = chosen.indexes_of(copy.accepted_at, &copy.event_id);
                    found.extend(indexes.into_iter().map(|event| FoundCopy {
                        event,
                        queue: queue.clone(),
                        position,
                        is_retried: false,
                    }));
                }
            }
        }
        Ok(found)
    }

    async fn find_letters(&self, chosen: &Chosen<'_>) -> Vec<FoundCopy> {
        let (queues, mut found) = (&self.history.gateway.queues, Vec::new());
        let Some(((since, _), _)) = chosen.0.first_key_value() else {
            return found;
        };
        let mut after = None;
        loop {
            let is_own = self.owner_filter(&ListRequest::default());
            let letters = queues.letters_of(is_own, *since, after, LETTER_BATCH).await;
            let Some(last) = letters.last() else {
                return found;
            };
            after = Some(last.id);
            for letter in letters {
                let indexes = chosen.indexes_of(letter.accepted_at, &letter.event_id);
                found.extend(indexes.into_iter().map(|event| FoundCopy {
                    event,
                    queue: letter.ingestor.clone(),
                    position: letter.id.record.position,
                    is_retried: letter.replayed,
                }));
            }
        }
    }

    /// Returns a cursor if time has run out before the last file.
    async fn erase_in_history(
        &self,
        log: &dyn ErasableLog,
        request: &EraseRequest,
        erasure: Arc<Erasure>,
    ) -> Result<Option<String>, Refusal> {
        let (history, uids) = (self.history, self.history_uids().await?);
        let stopping = || failed("the gateway is stopping");
        let cursor = request.cursor.as_deref().map(serde_json::from_str);
        let cursor: Option<FilePlace> = cursor.transpose().map_err(|_unreadable| {
            Refusal::Invalid("the cursor isn't the `next` of an answer".to_owned())
        })?;
        let (is_new, listed) = (cursor.is_none() && !uids.is_empty(), Arc::clone(&erasure));
        let listing = history.with_store(move |store| {
            if is_new {
                store.remember(Arc::clone(&listed), &uids)?;
            }
            store.files_to_erase(&uids, &listed)
        });
        let places = listing.await.ok_or_else(stopping)?.map_err(failed)?;
        let deadline = history.gateway.clock.instant() + TIME_SLICE;
        let mut large_turn = None;
        let mut uncommitted_bytes = 0;
        for place in places.into_iter().filter(|it| Some(it) > cursor.as_ref()) {
            if large_turn.is_none() {
                large_turn = history
                    .gateway
                    .queues
                    .wait_for_large_turn(&place.ingestor)
                    .await;
            }
            let turn = history.options.search_turns.wait().await;
            let (erasure, next) = (Arc::clone(&erasure), serde_json::to_string(&place));
            let erasing = history.with_store(move |store| {
                // A search would take a file that has become shorter for a damaged one.
                let _turn = turn;
                store.erase_in(&place, &erasure)
            });
            uncommitted_bytes += erasing.await.ok_or_else(stopping)?.map_err(failed)?;
            if uncommitted_bytes >= COMMIT_BYTES {
                log.sync().await.map_err(failed)?;
                large_turn = None;
                uncommitted_bytes = 0;
            }
            if history.gateway.clock.instant() >= deadline {
                return next.map(Some).map_err(failed);
            }
        }
        Ok(None)
    }
}
