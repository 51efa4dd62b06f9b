//! Makes a sender wait until the Destination in `response.after` has accepted its event.
//!
//! The copy for that Destination gets an idempotency key in its own queue. The journal keeps an event's outcome with
//! its key, so the outcome is known to a repeated delivery, and after a restart.

use std::time::Duration;

use futures::FutureExt as _;

use super::{Intake, closed_problem};
use crate::{journals::OpenJournal, request::random_uuid};
use base::{Event, Group, Key, KeyHash, Position, RecordId};
use endpoint::{
    problem::{Kind, Problem},
    routes::{Route, Spec},
};
use journal::{AppendError, Appended, EventOutcome, OutcomeKind, port::Log};

/// Time for which the outcome of a copy is kept if no repeated delivery can ask for it. Its sender asks at once.
const OUTCOME_KEPT_FOR: Duration = Duration::from_mins(1);

/// Number of copies of one event that a repeated delivery looks through. If all were given up, it stores a new one.
const MAX_COPIES_SEARCHED: usize = 32;

/// The copy of an event for which its sender waits.
#[derive(Debug)]
pub(super) struct AwaitedCopy {
    copy: Event,
    /// Number of positions by which it lies before the event's own record.
    distance: u64,
}

impl AwaitedCopy {
    /// Gives a key to the one of an event's copies that is for `destination`. `None`: it gets no copy.
    pub(super) fn mark(group: &mut Group, destination: &str) -> Option<Self> {
        let queue = group.event.ingestor.forward_queue(destination);
        // The sender is answered as if `when` were false. A 503 would make some providers disable the hook.
        if group.letter_for(&queue).is_some() {
            return None;
        }
        let Group { copies, event, .. } = group;
        let mut backwards = copies.iter_mut().rev().zip(1..);
        let (copy, distance) = backwards.find(|(copy, _)| copy.ingestor == queue)?;
        copy.key = Some(event.key.unwrap_or_else(unique_key));
        let copy = copy.clone();
        Some(Self { copy, distance })
    }

    /// Returns the copy's record, if it was stored together with the event's record `own`.
    pub(super) const fn record_before(&self, own: RecordId) -> RecordId {
        let position = Position(own.position.0.saturating_sub(self.distance));
        RecordId { position, ..own }
    }

    /// Returns the record for which a repeated delivery waits: an earlier copy if that waits or was accepted. Otherwise
    /// the copy is stored anew. Other Destinations get nothing.
    pub(super) async fn find_or_store(
        self: Box<Self>,
        journal: &OpenJournal,
    ) -> Result<RecordId, AppendError> {
        let mut copy = self.copy;
        let mut given_up = 0;
        loop {
            let group = Group::new(Vec::new(), copy.clone());
            let earlier = match journal.log.append(&group, None).await {
                Ok(Appended::Accepted(record)) => return Ok(record),
                // Some providers change the body when they repeat a delivery.
                Ok(Appended::Replayed(earlier)) | Err(AppendError::Conflict(earlier)) => {
                    earlier.record
                }
                Err(error) => return Err(error),
            };
            let ended = journal.log.ended(earlier).now_or_never();
            if ended.is_none_or(|outcome| is_accepted(outcome.as_ref())) {
                return Ok(earlier);
            }
            given_up += 1;
            let key = copy.key.filter(|_| given_up < MAX_COPIES_SEARCHED);
            copy.key = Some(key.map_or_else(unique_key, key_of_next_copy));
        }
    }
}

/// Returns the key of the copy that replaces one that was given up, so that later repeats find it.
fn key_of_next_copy(key: Key) -> Key {
    let hash = u128::from_le_bytes(key.hash.0).wrapping_add(1);
    let hash = KeyHash(hash.to_le_bytes());
    Key { hash, ..key }
}

fn unique_key() -> Key {
    Key {
        hash: KeyHash(random_uuid().into_bytes()),
        window: OUTCOME_KEPT_FOR,
        named: false,
    }
}

fn is_accepted(outcome: Option<&EventOutcome>) -> bool {
    outcome.is_some_and(|outcome| outcome.end == OutcomeKind::Observed)
}

/// Refuses a request while the journal stores the spec of a new entry that `response.after` names. The event would get
/// no copy, as if the entry's `when` were false.
pub(super) fn check_queue_exists(route: &Route, spec: &Spec) -> Result<(), Problem> {
    let mut queues = spec.forward_queues.iter();
    match &route.endpoint.after {
        Some((name, _)) if !queues.any(|queue| queue.destination() == name) => {
            Err(closed_problem(Kind::NotInSync))
        }
        Some(_) | None => Ok(()),
    }
}

pub(super) fn not_delivered_problem(operator_note: String) -> Problem {
    let problem = Kind::NotDelivered.because("the event isn't delivered yet; try again");
    problem.with_operator_note(operator_note)
}

/// The reason why a sender's wait has ended before the Destination accepted its event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NotAccepted {
    TooManyWaiters,
    ShuttingDown,
    TimedOut,
    JournalClosed,
    /// After all other reasons, the event is still sent.
    GivenUp,
}

impl NotAccepted {
    pub(super) fn problem(self, (destination, timeout): &(String, Duration)) -> Problem {
        let why = match self {
            Self::TooManyWaiters => {
                "and the namespace's half of --max-waiters is in use; the event is still sent"
            }
            Self::ShuttingDown => "and the gateway is shutting down; the event is still sent",
            Self::TimedOut => &format!(
                "which hasn't accepted the event within {timeout:?}: status.destinations says why; the event is still sent"
            ),
            Self::JournalClosed => "but the event's journal has closed or moved",
            Self::GivenUp => "but the event became a dead letter or was discarded",
        };
        not_delivered_problem(format!(
            "response.after waits for the Destination {destination}, {why}"
        ))
    }
}

impl Intake {
    /// Waits until a Destination has accepted the copy of an event, and that is on disk.
    pub(super) async fn wait_until_accepted(
        &self,
        namespace: &str,
        (journal, copy): (&dyn Log, RecordId),
        time_left: Duration,
    ) -> Result<(), NotAccepted> {
        let mut ending = journal.ended(copy);
        let place = self.limits.awaiting_senders.try_take_in(namespace, 1);
        let outcome = tokio::select! {
            biased;
            outcome = &mut ending => outcome.ok_or(NotAccepted::JournalClosed)?,
            () = async {}, if place.is_none() => return Err(NotAccepted::TooManyWaiters),
            () = self.draining.cancelled() => return Err(NotAccepted::ShuttingDown),
            () = tokio::time::sleep(time_left) => return Err(NotAccepted::TimedOut),
        };
        is_accepted(Some(&outcome))
            .then_some(())
            .ok_or(NotAccepted::GivenUp)
    }
}
