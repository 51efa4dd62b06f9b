//! Stores a verified request: the one way into a journal, for senders, the ring and other regions.
//!
//! | the gateway's own stored journal | a request |
//! |---|---|
//! | commits, however slowly | waits for its commit, since giving up would store it twice |
//! | is elsewhere while the store works | waits for the hand-back, and is refused if that takes too long |
//! | stalls, or is damaged | goes to the local journal and its gate, or is refused, as `--store-mode` says |

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use tokio::time::sleep;

use super::{
    Intake, closed_problem, confirm,
    deliver::{Delivered, StoreOutcome, VerifiedRequest},
    ring::Holder,
};
use crate::{
    body::BodyMemory,
    journals::{OpenJournal, specs::NotRecorded},
    metrics::LocalReason,
};
use base::planted;
use endpoint::{
    problem::{Kind, Problem},
    replay::Changed,
    routes::{Route, Spec, State},
};
use journal::{AppendError, EarlierDelivery, EventOutcome};
use outbound::forward::{EntryOrder, IngestorTable as _};

/// Time for which a request waits if the store stalls, the ring's part included. GitHub waits 10 s for the answer.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for which a request waits until the gateway's journal is back from an adopter.
const HAND_BACK_TIMEOUT: Duration = Duration::from_secs(8);

/// Interval at which a waiting request looks whether the journal is back, or the store stalls.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A verified request on its way into a journal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Submission<'a> {
    pub(super) route: &'a Arc<Route>,
    pub(super) spec: &'a Spec,
    pub(super) verified: &'a VerifiedRequest<'a>,
    /// The waits for the ring and the store count from this time.
    pub(super) began_at: Instant,
}

/// The journals in which a request may end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    /// Those of the gateway that owns its delivery id, or else those of this one.
    Ring,
    Gateway,
    /// The one by which this gateway is a member of the ring. The gateway that has the sender decides when to give up.
    Owner,
    /// The local one, since a stored one may have the event already.
    Local,
}

/// An event that a journal has, and that journal.
pub(super) struct Stored {
    pub(super) delivered: Delivered,
    pub(super) journal: Arc<OpenJournal>,
    /// Set if the wait for the outcome has begun before the gate.
    ending: Option<Shared<BoxFuture<'static, Option<EventOutcome>>>>,
}

impl Stored {
    /// Only those who wait already when an event is processed learn the name of its Observation.
    pub(super) fn await_outcome_from_now(&mut self) {
        let ending = self.outcome().shared();
        let _registered = ending.clone().now_or_never();
        self.ending = Some(ending);
    }

    /// Waits until a core has processed the event. `None`: the journal has forgotten the outcome.
    pub(super) fn outcome(&self) -> BoxFuture<'static, Option<EventOutcome>> {
        if let Some(ending) = &self.ending {
            return ending.clone().boxed();
        }
        let (StoreOutcome::Stored(record, _)
        | StoreOutcome::Repeated(EarlierDelivery { record, .. })) = self.delivered.outcome;
        let log = Arc::clone(&self.journal.log);
        async move { log.ended(record).await }.boxed()
    }
}

pub(super) enum NotStored {
    /// The key came before with another payload.
    Conflict,
    /// The journal has lost its lease, or is closing.
    Moved,
    /// The store takes no events now, so the local journal may.
    StoreUnavailable(LocalReason),
    /// The local journal has the event and delivers it, but its sender isn't promised that.
    OnOneVolume(Problem),
    Refused(Problem),
}

/// Returns the spec of a route that takes events.
pub(super) fn open_spec(route: &Route) -> Result<&Spec, Problem> {
    let State::Open { spec, .. } = &route.state else {
        return Err(closed_problem(Kind::Closed));
    };
    confirm::check_queue_exists(route, spec).map(|()| spec)
}

impl Intake {
    /// Stores a request, even if its sender hangs up. `memory` is the body's reservation, and is held until then.
    pub(super) async fn store(
        self: &Arc<Self>,
        submission: Submission<'_>,
        reach: Reach,
        memory: Option<BodyMemory>,
    ) -> Result<Holder, NotStored> {
        if reach == Reach::Ring
            && let Some(owner) = self.other_owner(submission)
        {
            return self.hand_over(submission, owner, memory).await;
        }
        let storing = self.store_here(submission, reach, memory);
        storing.await.map(Holder::ThisGateway)
    }

    /// The part of [`Intake::store`] that follows the ring.
    pub(super) async fn store_here(
        self: &Arc<Self>,
        submission: Submission<'_>,
        reach: Reach,
        mut memory: Option<BodyMemory>,
    ) -> Result<Stored, NotStored> {
        let reason = if !self.choice.uses_store() {
            LocalReason::Drain
        } else if reach == Reach::Local {
            LocalReason::OwnerStalled
        } else {
            // This future is boxed, so that it doesn't enlarge that of every request.
            match Box::pin(self.store_remotely(submission, reach, &mut memory)).await {
                Err(NotStored::StoreUnavailable(reason)) if reach != Reach::Owner => reason,
                result => return result,
            }
        };
        self.admit_to_local_journal(reason)?;
        // The sink of drills only counts its events.
        if let Some(ring) = self.gate().filter(|_| reason != LocalReason::Stopping) {
            return Box::pin(self.store_behind_gate(ring, submission, memory)).await;
        }
        let delivering = self.local.deliver(submission, memory);
        self.conclude(&self.local, submission.route, delivering.await)
    }

    /// Counts an event before its append, which goes on without the caller if the sender hangs up.
    pub(super) fn admit_to_local_journal(&self, reason: LocalReason) -> Result<(), NotStored> {
        if !self.choice.may_use_local() {
            return Err(NotStored::StoreUnavailable(reason));
        }
        if self.choice.has_store() {
            self.metrics.count_local_event(reason);
        }
        Ok(())
    }

    async fn store_remotely(
        self: &Arc<Self>,
        submission: Submission<'_>,
        reach: Reach,
        memory: &mut Option<BodyMemory>,
    ) -> Result<Stored, NotStored> {
        match self
            .repeat_in_other_journal(submission, reach, memory)
            .await
        {
            Some(result) => result,
            None => self.store_in_own_journal(submission, reach, memory).await,
        }
    }

    async fn store_in_own_journal(
        &self,
        submission: Submission<'_>,
        reach: Reach,
        memory: &mut Option<BodyMemory>,
    ) -> Result<Stored, NotStored> {
        loop {
            if let Some(own) = self.choice.accepting() {
                match self.append(&own, submission, reach, memory).await {
                    Err(NotStored::Moved) => {}
                    result => return result,
                }
            }
            self.wait_for_own_journal(submission, reach).await?;
        }
    }

    /// Waits a moment for the gateway's own stored journal, or returns why the request must wait no longer.
    pub(super) async fn wait_for_own_journal(
        &self,
        submission: Submission<'_>,
        reach: Reach,
    ) -> Result<(), NotStored> {
        // The sink of drills is served after the gateway has released its journal for good.
        if self.draining.is_cancelled() && submission.route.endpoint.name == api::drill::SINK {
            return Err(NotStored::StoreUnavailable(LocalReason::Stopping));
        }
        if reach == Reach::Owner || self.choice.is_stalled() {
            return Err(NotStored::StoreUnavailable(LocalReason::StoreStalled));
        }
        if self.clock.instant() >= submission.began_at + HAND_BACK_TIMEOUT {
            return Err(NotStored::Moved);
        }
        sleep(POLL_INTERVAL).await;
        Ok(())
    }

    /// Returns the journal of this gateway that has an earlier delivery with the request's key.
    pub(super) fn remembering_journal(&self, it: Submission<'_>) -> Option<Arc<OpenJournal>> {
        let (key, now) = (it.verified.key()?, it.verified.event.accepted_at);
        let stored = self.choice.stored();
        let open = stored.iter().filter(|it| !it.closing.is_cancelled());
        let remembers =
            |open: &&Arc<OpenJournal>| open.log.remembers(&it.route.ingestor, &key, now);
        open.chain([&self.local]).find(remembers).cloned()
    }

    /// Returns the adopted or local journal to which a repeated delivery belongs.
    pub(super) fn other_remembering_journal(&self, it: Submission<'_>) -> Option<Arc<OpenJournal>> {
        // Only the ring and the regions keep a repeat here because of an earlier delivery.
        if self.ring.get().is_none() && it.route.endpoint.placement.is_none() {
            return None;
        }
        let other = self.remembering_journal(it)?;
        let is_own = self.choice.own().is_some_and(|own| own.id == other.id);
        (other.is_available() && !is_own).then_some(other)
    }

    /// Gives a repeated delivery to the adopted or local journal that remembers it, since the gateway's own stored
    /// journal would take it for new. `None`: the request must be stored as usual.
    async fn repeat_in_other_journal(
        self: &Arc<Self>,
        submission: Submission<'_>,
        reach: Reach,
        memory: &mut Option<BodyMemory>,
    ) -> Option<Result<Stored, NotStored>> {
        let other = self.other_remembering_journal(submission)?;
        // Such a journal must get no new event, which another body is for some senders.
        let mut verified = submission.verified.clone();
        let may_be_new = verified.on_changed_body == Changed::Other;
        if may_be_new {
            verified.on_changed_body = Changed::Conflict;
        }
        let repeat = Submission {
            verified: &verified,
            ..submission
        };
        let result = match self.gate().filter(|_| other.id == self.local.id) {
            Some(ring) => Box::pin(self.store_behind_gate(ring, repeat, memory.take())).await,
            None => self.append(&other, repeat, reach, &mut None).await,
        };
        match result {
            Err(NotStored::Conflict) if may_be_new => None,
            Err(NotStored::Moved | NotStored::Refused(_)) => None,
            result => Some(result),
        }
    }

    /// Appends to a journal by the spec that it has recorded, and gives up if the store stalls.
    async fn append(
        &self,
        journal: &Arc<OpenJournal>,
        submission: Submission<'_>,
        reach: Reach,
        memory: &mut Option<BodyMemory>,
    ) -> Result<Stored, NotStored> {
        // Another gateway may acknowledge the event at any time, also while this one still waits to begin its write.
        let _open_write = (reach == Reach::Owner).then(|| journal.begin_write(submission));
        let appending = async {
            let spec = &spec_when_ready(journal, submission).await?;
            let delivering = journal.deliver(Submission { spec, ..submission }, memory.take());
            self.conclude_in_store(journal, submission.route, delivering.await)
        };
        tokio::select! {
            biased;
            result = appending => result,
            stall = self.stall(journal, submission.began_at), if reach != Reach::Owner => Err(stall),
        }
    }

    /// Ends when a request must give up its write to a stored journal.
    pub(super) async fn stall(&self, journal: &OpenJournal, began_at: Instant) -> NotStored {
        sleep(self.time_left_in_stall(began_at)).await;
        while (journal.is_available() || self.choice.does_store_work())
            && !planted!(WaitingCountsAsStall)
        {
            sleep(POLL_INTERVAL).await;
        }
        NotStored::StoreUnavailable(LocalReason::StoreStalled)
    }

    /// Like [`Intake::conclude`], for a stored journal, after whose failure another journal may take the event.
    pub(super) fn conclude_in_store(
        &self,
        journal: &Arc<OpenJournal>,
        route: &Route,
        result: Result<Delivered, AppendError>,
    ) -> Result<Stored, NotStored> {
        match result {
            Err(AppendError::Closing) => Err(NotStored::Moved),
            Err(AppendError::Disk(_)) if !journal.is_available() => Err(NotStored::Moved),
            Err(AppendError::NoSpace | AppendError::Disk(_)) => {
                Err(NotStored::StoreUnavailable(LocalReason::WriteFailed))
            }
            result => self.conclude(journal, route, result),
        }
    }

    pub(super) fn time_left_in_stall(&self, began_at: Instant) -> Duration {
        self.time_until(began_at + STALL_TIMEOUT)
    }

    /// Notes in the Ingestor's status whether its share of the journal is full, and counts a repeat.
    pub(super) fn conclude(
        &self,
        journal: &Arc<OpenJournal>,
        route: &Route,
        result: Result<Delivered, AppendError>,
    ) -> Result<Stored, NotStored> {
        match result {
            Ok(delivered) => {
                if let StoreOutcome::Repeated(earlier) = &delivered.outcome {
                    let statuses = &self.local.statuses;
                    statuses.record_repeat(
                        &route.ingestor,
                        &earlier.event_id,
                        delivered.has_other_body,
                    );
                } else {
                    self.set_quota_full(route, false);
                }
                let journal = Arc::clone(journal);
                Ok(Stored {
                    delivered,
                    journal,
                    ending: None,
                })
            }
            Err(AppendError::Conflict(_)) => Err(NotStored::Conflict),
            Err(error) => Err(NotStored::Refused(
                self.problem_for_append_error(route, error),
            )),
        }
    }
}

/// Returns whether an ordered or shared event could enter a journal in front of one whose write was `given_up_after`
/// some time, so that another journal may have acknowledged it. That happens after a stall, while the earlier event
/// still waits for room in a commit.
pub(super) fn could_overtake(
    journal: &OpenJournal,
    it: Submission<'_>,
    given_up_after: Duration,
) -> bool {
    let stalled_before = it.verified.event.accepted_at.minus(given_up_after);
    (journal.open_writes).has_any_before(&it.route.ingestor, stalled_before)
        && may_be_ordered(journal, it.spec)
}

/// A shared event counts, since a subscriber may be ordered.
pub(super) fn may_be_ordered(journal: &OpenJournal, spec: &Spec) -> bool {
    spec.forward_queues.iter().any(|queue| {
        journal.statuses.entry_policy(&queue.id).order == EntryOrder::Ordered
            || journal.fan_out.is_shared(&queue.id) == Some(true)
    })
}

/// Returns the spec that a stored journal has recorded, once the request can overtake no earlier one there.
pub(super) async fn spec_when_ready(
    journal: &OpenJournal,
    it: Submission<'_>,
) -> Result<Spec, NotStored> {
    let spec = recorded_spec(journal, it).await?;
    while could_overtake(journal, Submission { spec: &spec, ..it }, STALL_TIMEOUT) {
        sleep(POLL_INTERVAL).await;
    }
    Ok(spec)
}

async fn recorded_spec(journal: &OpenJournal, it: Submission<'_>) -> Result<Spec, NotStored> {
    let Some(specs) = &journal.specs else {
        return Ok(it.spec.clone());
    };
    let recorded = tokio::select! {
        biased;
        recorded = specs.wait_for(&it.route.ingestor) => recorded,
        () = journal.closing.cancelled() => return Err(NotStored::Moved),
    };
    let spec = recorded.map_err(|why| match why {
        NotRecorded::IngestorDeleted => NotStored::Refused(closed_problem(Kind::NotInSync)),
        NotRecorded::WriteFails if journal.is_available() => {
            NotStored::StoreUnavailable(LocalReason::WriteFailed)
        }
        NotRecorded::WriteFails => NotStored::Moved,
    })?;
    // The spec may be newer than the request's route.
    confirm::check_queue_exists(it.route, &spec).map_err(NotStored::Refused)?;
    Ok(spec)
}

impl From<NotStored> for Problem {
    fn from(not_stored: NotStored) -> Self {
        let unavailable =
            Kind::JournalUnavailable.because("the event could not be stored; try again");
        match not_stored {
            NotStored::Conflict => Kind::KeyConflict.because(super::region::KEY_CONFLICT_DETAIL),
            NotStored::Moved => unavailable.with_operator_note(
                "the gateway's journal in the store isn't back yet: `zen-fabric status` says who serves it",
            ),
            NotStored::StoreUnavailable(_) => unavailable.with_operator_note(
                "the gateway's journal in the store is unavailable: `zen-fabric check` says why",
            ),
            NotStored::OnOneVolume(problem) | NotStored::Refused(problem) => problem,
        }
    }
}
