//! Stores a verified request in the journal as a new event.

use std::{net::IpAddr, sync::Arc, time::Instant};

use super::{confirm::AwaitedCopy, preview::Preview, revive::Repeat};
use crate::{
    answer::ResponseFormat, body::BodyMemory, intake::store::Submission, journals::OpenJournal,
};
use base::{Event, Group, Key, KeyHash, QueueId, RecordId, SpecDigest, planted};
use endpoint::replay::{self, Changed, Delivery};
use journal::{AppendError, Appended, CompressedBody, EarlierDelivery};
use outbound::forward::{OpenWrite, PendingReply};

/// A verified request, ready to be stored in the journal as an event.
#[derive(Clone, Debug)]
pub(super) struct VerifiedRequest<'a> {
    /// Each journal stores it by the spec that it has recorded.
    pub(super) event: Event,
    /// Set if the event's body was compressed for the ring, so that no journal need do that again.
    pub(super) compressed_body: Option<CompressedBody>,
    /// Meaning of a reused id with another body: the same event, another event, or a sender's mistake.
    pub(super) on_changed_body: Changed,
    /// Address of the client. `None`: another region has verified the request.
    pub(super) client: Option<IpAddr>,
    /// The `X-Request-Id` of the answer. `None`: another region answers.
    pub(super) request_id: Option<&'a str>,
    /// Seconds of `Prefer: wait`, within the gateway's limit.
    pub(super) wait_seconds: Option<u64>,
    /// Set if the Ingestor has `reply`.
    pub(super) reply_deadline: Option<Instant>,
    pub(super) format: ResponseFormat,
}

/// Result of storing a delivered event in the journal.
#[derive(Debug)]
pub(super) enum StoreOutcome {
    /// The event is stored and will be processed. Contains the id of its record in the journal, and the event's id.
    Stored(RecordId, Arc<str>),
    /// The same event was delivered before. Contains the event's id and the id of its record in the journal.
    Repeated(EarlierDelivery),
}

/// A delivery that the journal has.
#[derive(Debug)]
pub(super) struct Delivered {
    pub(super) outcome: StoreOutcome,
    /// The own record of the event's first delivery. That of `outcome` may be a replay's.
    pub(super) first_record: RecordId,
    /// True if the journal had the event before, even if its dead letters are now processed again.
    pub(super) is_repeat: bool,
    key: Option<KeyHash>,
    /// True if its id came before with another body.
    pub(super) has_other_body: bool,
    /// The event's copy for the Destination in `response.after`. `None`: there is none, or its `when` isn't true.
    pub(super) awaited_copy: Option<RecordId>,
    /// Set if the sender is to get the response to that copy.
    pub(super) pending_reply: Option<Box<PendingReply>>,
}

/// What a journal needs of a request once the write of its event has ended.
pub(super) struct Sequel {
    id: Arc<str>,
    key: Option<KeyHash>,
    is_duplicate_despite_body: bool,
    /// The spec by which a repeat's dead letters are processed again, and the size of the body.
    replay_by: (SpecDigest, usize),
    preview: Option<Box<Preview>>,
    /// The queues that get a copy, in the order of their positions.
    pub(super) forward_queues: Vec<QueueId>,
    awaited: Option<Box<AwaitedCopy>>,
    /// Set for a repeated part of a batch whose dead letters were revived together with the others'.
    pub(super) revived: Option<StoreOutcome>,
}

impl Sequel {
    /// `None`: the write hasn't found the event to be a repeat.
    pub(super) const fn repeated<'a>(
        &self,
        stored: &'a Result<Appended, AppendError>,
    ) -> Option<Repeat<'a>> {
        let earlier = match stored {
            Ok(Appended::Replayed(earlier)) => earlier,
            Err(AppendError::Conflict(earlier)) if self.is_duplicate_despite_body => earlier,
            Ok(Appended::Accepted(_)) | Err(_) => return None,
        };
        let (spec, _) = self.replay_by;
        Some(Repeat { earlier, spec })
    }
}

impl Delivered {
    pub(super) const fn with_same_body(mut self) -> Self {
        self.has_other_body = false;
        self
    }

    fn with_pending_reply(mut self, pending: Option<Box<PendingReply>>) -> Self {
        if let Some((pending, copy)) = pending.zip(self.awaited_copy) {
            pending.set_copy(copy);
            self.pending_reply = Some(pending);
        }
        self
    }

    /// Returns the id and the key under which the journal has the event.
    pub(super) fn delivery(&self) -> Delivery {
        let (StoreOutcome::Stored(_, id)
        | StoreOutcome::Repeated(EarlierDelivery { event_id: id, .. })) = &self.outcome;
        Delivery {
            event_id: Arc::clone(id),
            key: self.key,
        }
    }

    pub(super) const fn is_new(&self) -> bool {
        matches!(self.outcome, StoreOutcome::Stored(..))
    }
}

impl VerifiedRequest<'_> {
    /// Replaces the only part that is borrowed, so that the rest can outlive the sender's connection.
    pub(super) fn with_request_id(self, request_id: Option<&str>) -> VerifiedRequest<'_> {
        VerifiedRequest { request_id, ..self }
    }

    pub(super) fn key(&self) -> Option<KeyHash> {
        self.event.key.map(|it| it.hash)
    }

    pub(super) fn delivery(&self) -> Delivery {
        Delivery {
            event_id: Arc::clone(&self.event.event_id),
            key: self.key(),
        }
    }
}

impl Submission<'_> {
    /// Returns the event as a journal with this spec stores it under the id and key of `delivery`.
    pub(super) fn event(self, delivery: Delivery) -> Event {
        Event {
            spec: self.spec.digest,
            event_id: delivery.event_id,
            key: delivery.key.map(|hash| Key {
                hash,
                window: self.route.window(),
                named: self.spec.named,
            }),
            ..self.verified.event.clone()
        }
    }
}

impl OpenJournal {
    /// Stores a verified request in the journal. If its id came before with another body, and that means a new event
    /// for this sender (`Changed::Other`), it is stored under an id that includes the body's digest. `memory` is the
    /// body's reservation in the memory budget, which is held until the write ends.
    pub(super) async fn deliver(
        self: &Arc<Self>,
        submission: Submission<'_>,
        memory: Option<BodyMemory>,
    ) -> Result<Delivered, AppendError> {
        let (route, verified) = (submission.route, submission.verified);
        // It stays out of the append, which outlives a sender that hangs up.
        let register = |delivery: &Delivery| {
            let (deadline, (destination, _)) =
                (verified.reply_deadline?, route.endpoint.after.as_ref()?);
            let key = (
                route.ingestor.forward_queue(destination),
                Arc::clone(&delivery.event_id),
            );
            Some(Box::new(
                self.pools
                    .forwarding
                    .waiting_senders
                    .register(key, deadline),
            ))
        };
        let delivery = verified.delivery();
        let mut pending = register(&delivery);
        let (appended, memory) = self.append(delivery, submission, memory).await;
        let is_conflict = matches!(appended, Err(AppendError::Conflict(_)));
        if !is_conflict || verified.on_changed_body != Changed::Other {
            return appended.map(|it| it.with_pending_reply(pending));
        }
        let event = &verified.event;
        let by_body = replay::with_body(&route.ingestor, &event.event_id, &event.payload);
        pending = register(&by_body);
        let (appended, _) = self.append(by_body, submission, memory).await;
        appended.map(|it| it.with_pending_reply(pending))
    }

    /// Appends an event to the journal, counts it, and keeps a copy for the admin page, even if the sender hangs up. A
    /// duplicate (`Appended::Replayed`) isn't stored, but has the earlier delivery's dead letters reprocessed. `memory`
    /// is the body's reservation, which is held until the end and returned with the result.
    async fn append(
        self: &Arc<Self>,
        delivery: Delivery,
        submission: Submission<'_>,
        memory: Option<BodyMemory>,
    ) -> AppendOutcome {
        let event = submission.event(delivery);
        let mut sequel = self.sequel_of(&event, submission);
        let open_write = self.begin_write(submission);
        let storing;
        if submission.spec.forward_queues.is_empty() {
            storing = self.log.append(&Group::from(event), None);
        } else {
            (storing, sequel.forward_queues, sequel.awaited) =
                Box::pin(self.store_with_copies(event, submission, open_write.as_ref())).await;
        }
        let journal = Arc::clone(self);
        let appending = Box::pin(async move {
            let stored = storing.await;
            drop(open_write);
            (journal.follow_write(stored, sequel).await, memory)
        });
        self.despite_hang_up(appending, |(result, _)| result.is_err())
            .await
    }

    /// The result has no queues and no awaited copy yet.
    pub(super) fn sequel_of(&self, event: &Event, submission: Submission<'_>) -> Sequel {
        let verified = submission.verified;
        let mut preview = self.preview(event, &submission.route.endpoint.title);
        if let Some(preview) = &mut preview {
            preview.request_id = verified.request_id.map(Box::from);
        }
        Sequel {
            id: Arc::clone(&event.event_id),
            key: event.key.map(|it| it.hash),
            is_duplicate_despite_body: verified.on_changed_body == Changed::Same,
            replay_by: (event.spec, event.body.len()),
            preview,
            forward_queues: Vec::new(),
            awaited: None,
            revived: None,
        }
    }

    /// Counts and shows an event whose write has ended, and revives the dead letters of a repeat.
    pub(super) async fn follow_write(
        self: &Arc<Self>,
        stored: Result<Appended, AppendError>,
        sequel: Sequel,
    ) -> Result<Delivered, AppendError> {
        let has_other_body = matches!(stored, Err(AppendError::Conflict(_)));
        let (first_record, earlier) = match stored {
            Ok(Appended::Accepted(record)) => (record, None),
            Ok(Appended::Replayed(earlier)) => (earlier.record, Some(earlier)),
            Err(AppendError::Conflict(earlier)) if sequel.is_duplicate_despite_body => {
                (earlier.record, Some(earlier))
            }
            Err(error) => return Err(error),
        };
        let is_repeat = earlier.is_some();
        // These futures are boxed, because they are rarely needed and would enlarge that of every append.
        let outcome = match (sequel.revived, earlier) {
            (Some(outcome), _) => outcome,
            (None, Some(earlier)) => Box::pin(self.revive(earlier, sequel.replay_by)).await?,
            (None, None) => StoreOutcome::Stored(first_record, sequel.id),
        };
        let (record, is_duplicate) = self.count(&outcome);
        if let Some(preview) = sequel.preview {
            self.show(*preview, record, is_duplicate, sequel.forward_queues);
        }
        let awaited_copy = match sequel.awaited {
            Some(it) if is_repeat => Some(Box::pin(it.find_or_store(self)).await?),
            Some(it) => Some(it.record_before(first_record)),
            None => None,
        };
        Ok(Delivered {
            outcome,
            first_record,
            is_repeat,
            key: sequel.key,
            has_other_body,
            awaited_copy,
            pending_reply: None,
        })
    }

    /// Makes later ordered events in all journals wait for a request, until the result is dropped.
    pub(super) fn begin_write(&self, it: Submission<'_>) -> Option<OpenWrite> {
        if it.spec.forward_queues.is_empty() || planted!(FloorPassesOpenWrite) {
            return None;
        }
        Some(
            self.open_writes
                .begin(&it.route.ingestor, it.verified.event.accepted_at),
        )
    }

    /// Counts a delivery. Returns its record, and whether it is a repeated one.
    fn count(&self, outcome: &StoreOutcome) -> (RecordId, bool) {
        match outcome {
            StoreOutcome::Stored(record, _) => {
                self.pools.metrics.accepted.inc();
                (*record, false)
            }
            StoreOutcome::Repeated(earlier) => {
                self.pools.metrics.duplicates.inc();
                (earlier.record, true)
            }
        }
    }
}

type AppendOutcome = (Result<Delivered, AppendError>, Option<BodyMemory>);
