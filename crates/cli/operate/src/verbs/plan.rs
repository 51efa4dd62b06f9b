//! Decides which deliveries a `retry`, `resend` or `cancel` changes, and why it leaves the others. It does no I/O.

mod other_receiver;
mod twins;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
};

use jiff::Timestamp;
use serde::Serialize;

use self::twins::Twins;
use super::{change::Verb, name_of};
use admin::{
    history::{Delivery, KeptRequest, OBSERVATIONS, Outcome},
    undelivered::{TWIN_RETRIED, senders_id},
    wire::LetterName,
};
use api::destination::DestinationReason;
use decide::forward::owed::TeamState;

/// State of a dead letter on which its entry's `when` has given no answer.
pub(super) const WITHHELD: &str = "withheld";

/// State of a dead letter that a user has marked as not needed.
pub(super) const CANCELLED: &str = "cancelled";

/// Deliveries that one kind of request to one journal changes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Batch {
    /// The time and the sender's id of an event that the user has named.
    pub(super) event: Option<(Timestamp, String)>,
    pub(super) destination: String,
    pub(super) journal: usize,
    /// The Ingestor from whose history the events are copied. `None`: they are still in the journal.
    pub(super) history_of: Option<String>,
}

/// Why a delivery isn't changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum LeftOut {
    Expired,
    Sent,
    Waiting,
    Failed,
    Unknown,
    NotResendable,
    Duplicate,
    NoDeadLetter,
    Changed,
    NotLacking,
    Skipped,
    WhenFalse,
    TargetHasIt,
    Owed,
    Cancelled,
    NotSelected,
    SettledTwin,
    WaitingTwin,
    NotDelivered,
    NotCopyable,
    ReceiverDeclines,
}

impl LeftOut {
    pub(super) const fn explanation(self) -> &'static str {
        match self {
            Self::Expired => "expired. Only `zen-fabric retry ID` sends an expired event",
            Self::Sent => {
                "already delivered. `zen-fabric resend` sends a delivered event again, and `zen-fabric cancel --failed` ends the warning about its dead letter"
            }
            Self::Waiting => "still waiting, so a copy would arrive twice. Use `zen-fabric retry`",
            Self::Failed => {
                "failed. `zen-fabric retry` sends a failed event again, and `zen-fabric cancel --failed` marks it as not needed"
            }
            Self::Unknown => {
                "outcome unknown, as after a drop. `zen-fabric resend --unknown` sends such events"
            }
            Self::Skipped => {
                "skipped, so never queued for the Destination. `zen-fabric resend --skipped` sends such events"
            }
            Self::Cancelled => {
                "already cancelled. Only `zen-fabric retry ID` and `retry --cancelled` send a cancelled event"
            }
            Self::NotSelected => "`when` is false now, so not sent, and cancelled",
            Self::WhenFalse => "the entry's `when` is still false, or fails",
            Self::NotResendable => {
                "the Ingestor has no keepFor, or no longer names the Destination"
            }
            Self::Duplicate => "a second copy or a repeat, so its event is sent only once",
            Self::SettledTwin => {
                "its twin was retried. Only `zen-fabric retry` with this dead letter's own id sends it again"
            }
            Self::WaitingTwin => {
                "a twin of a dead letter that still waits, and may arrive. `zen-fabric cancel` without --failed stops it"
            }
            Self::NoDeadLetter => {
                "failed, but the dead letter is gone, or lacks the request id or header that the filter names. `zen-fabric retry ID` sends such an event, and `zen-fabric resend --failed` all"
            }
            Self::NotLacking => {
                "the subscriber has it or may have it, it still waits, or `zen-fabric retry` sends its dead letter"
            }
            Self::TargetHasIt => {
                "the Destination of --to has its own copy, which is delivered, waits, or is a dead letter"
            }
            Self::Owed => {
                "owed to subscribers, so no other receiver gets it. Retry it without --to"
            }
            Self::NotDelivered => {
                "not delivered to --destination. --failed, --skipped and --unknown choose such events, and an id chooses any"
            }
            Self::NotCopyable => {
                "the history doesn't have the event, or its Ingestor has no entry for --to"
            }
            Self::ReceiverDeclines => {
                "the `when` of --to is false, or fails. Only one that is exactly `false` is ignored"
            }
            Self::Changed => "delivered, given up or retried in the meantime",
        }
    }
}

/// The time, the Ingestor and the id of an event, which are the same at all of its Destinations.
pub(super) type EventIdentity = (Timestamp, String, String);

pub(super) fn identity_of(event: &KeptRequest) -> EventIdentity {
    (
        event.accepted_at,
        event.ingestor.clone(),
        event.event_id.clone(),
    )
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) batches: BTreeMap<Batch, Vec<String>>,
    /// The state of each chosen delivery, by its id and its Destination.
    states: HashMap<(String, String), &'static str>,
    /// With `--subscriber`, the Destinations to which that subscribes. Their gateways know which events it lacks.
    pub(super) subscribed: Option<HashSet<String>>,
    /// The Destinations that have `subscribers`.
    pub(super) shared: HashSet<String>,
    /// The Destination that gets dead letters in place of their own.
    pub(super) target: Option<String>,
    /// The Destination that gets the copies of a resend, in place of the chosen one.
    pub(super) other_receiver: Option<String>,
    /// The events that go to `target` from another Destination, each with the id of that delivery.
    pub(super) redirected: BTreeMap<EventIdentity, String>,
    /// The outcomes that flags have chosen. Empty: those that the verb is for.
    pub(super) only: Vec<Outcome>,
    /// True if a retry is for cancelled events, instead of the others.
    pub(super) only_cancelled: bool,
    /// The events that a resend by a filter leaves alone, each with the Destination at which it is cancelled.
    cancelled: BTreeSet<(EventIdentity, String)>,
    pub(super) left_out: BTreeMap<LeftOut, usize>,
    /// The ids of chosen deliveries whose retry a gateway will refuse, each with the cause.
    pub(super) on_hold: HashMap<String, String>,
    /// The Ingestors with a history, each with a Destination to which it can resend.
    pub(super) resendable: HashSet<(String, String)>,
    /// The journal of each delivery that isn't in its event's journal, by the delivery's id.
    pub(super) moved_to: HashMap<String, usize>,
    /// The journal that resends an event, by Ingestor, Destination, id and size.
    resent_by: HashMap<(String, String, String, usize), usize>,
    /// The id of the first delivery that is retried, by Destination and `webhook-id`.
    retried: HashMap<(String, String), String>,
    pub(super) twins: Twins,
    /// When the newest of the chosen events was accepted.
    pub(super) newest: Option<Timestamp>,
    /// True if a chosen delivery has passed its Destination's `expireAfter`.
    pub(super) has_expired: bool,
}

/// Returns whether `id` means one delivery, as a `webhook-id` and the id of a dead letter do.
pub(super) fn is_id_of(id: &str, delivery: &Delivery) -> bool {
    let of_attempts = delivery.attempts.iter().map(|it| &it.webhook_id);
    let own = delivery.id.iter().chain(&delivery.webhook_id);
    own.chain(of_attempts).any(|it| it == id)
}

impl Plan {
    pub(super) fn count(&self) -> usize {
        self.states.len()
    }

    /// Returns the number of chosen deliveries in each state.
    pub(super) fn states(&self) -> BTreeMap<&'static str, usize> {
        count_each(self.states.values())
    }

    pub(super) fn states_at(&self, destination: &str) -> BTreeMap<&'static str, usize> {
        let own = self.states.iter().filter(|((_, it), _)| it == destination);
        count_each(own.map(|(_, state)| state))
    }

    pub(super) fn leave_out(&mut self, batch: &Batch, unwanted: &HashSet<String>, why: LeftOut) {
        let ids = self.batches.get_mut(batch).into_iter();
        for id in ids.flat_map(|ids| ids.extract_if(.., |id| unwanted.contains(id))) {
            let state = self.states.remove(&(id, batch.destination.clone()));
            // The entry of a shared Destination has no `when`. Its waiting event is unwanted if no team has it yet.
            let is_unserved = why == LeftOut::WhenFalse && state == Some(Outcome::Waiting.as_str());
            let why = if is_unserved { LeftOut::Waiting } else { why };
            *self.left_out.entry(why).or_default() += 1;
        }
        self.batches.retain(|_, ids| !ids.is_empty());
    }

    /// Adds an event that the user has named by `id`, or else that a filter has found. Returns whether any of its
    /// deliveries is changed.
    pub(super) fn add(
        &mut self,
        verb: Verb,
        journal: usize,
        event: &KeptRequest,
        id: Option<&str>,
    ) -> bool {
        if let Some(receiver) = self.other_receiver.clone() {
            return self.add_for(&receiver, journal, event, id);
        }
        let is_named = |it: &Delivery| id.is_some_and(|id| is_id_of(id, it));
        let names_one = event.deliveries.iter().any(is_named);
        let is_chosen_by_flag =
            self.subscribed.is_some() || verb == Verb::Resend && !self.only.is_empty();
        // An id means the Destinations that have got the event, if there are any.
        let mut concerned = event
            .deliveries
            .iter()
            .filter(|it| self.concerns(verb, event, it));
        let means_skipped =
            is_chosen_by_flag || id.is_none() || concerned.all(|it| it.outcome == Outcome::Skipped);
        let mut is_changed = false;
        for delivery in event
            .deliveries
            .iter()
            .filter(|it| !names_one || is_named(it))
        {
            let is_bystander = delivery.outcome == Outcome::Skipped && !means_skipped;
            // A filter would report it for a week.
            let is_settled = id.is_none() && is_settled_twin(delivery);
            if is_bystander || is_settled || !self.concerns(verb, event, delivery) {
                continue;
            }
            let mut delivery = Cow::Borrowed(delivery);
            let is_copied = is_chosen_by_flag
                || verb == Verb::Resend && self.may_be_partly_sent(&delivery, id.is_some());
            if is_copied {
                // It is copied from the history, also while the journal has it as a dead letter, or for other teams.
                delivery.to_mut().id = None;
            }
            let delivery = &*delivery;
            let refusal =
                refusal(verb, delivery, id.is_some() || self.only_cancelled).filter(|_| !is_copied);
            let refusal = refusal.or_else(|| self.refuse_cancelled(event, delivery));
            let is_spare = is_settled_twin(delivery) && delivery.id.as_deref() != id;
            let refusal =
                refusal.or_else(|| (is_spare && !is_copied).then_some(LeftOut::SettledTwin));
            let is_sent = verb != Verb::CancelFailed;
            let refusal = refusal.or_else(|| is_sent.then(|| self.claim_webhook_id(delivery))?);
            let refusal = refusal.or_else(|| self.claim_copy(journal, event, delivery));
            if let Some(why) = refusal.or_else(|| self.claim_target(event, delivery)) {
                *self.left_out.entry(why).or_default() += 1;
                self.twins.note_left_out(delivery, why);
                continue;
            }
            is_changed = true;
            let moved_to = delivery.id.as_ref().and_then(|it| self.moved_to.get(it));
            let batch = Batch {
                event: id.map(|_| (event.accepted_at, senders_id(&event.event_id).to_owned())),
                destination: delivery.destination.clone(),
                journal: moved_to.copied().unwrap_or(journal),
                history_of: delivery.id.is_none().then(|| event.ingestor.clone()),
            };
            self.choose(verb, batch, event, delivery);
        }
        is_changed
    }

    fn choose(&mut self, verb: Verb, batch: Batch, event: &KeptRequest, delivery: &Delivery) {
        let own_id = delivery.id.as_ref().unwrap_or(&event.id);
        let ids = self.batches.entry(batch.clone()).or_default();
        // Two ids on the command line may mean the same event.
        if batch.event.is_some() && ids.contains(own_id) {
            return;
        }
        ids.push(own_id.clone());
        self.newest = self.newest.max(Some(event.accepted_at));
        self.has_expired |= has_reason(delivery, DestinationReason::Expired);
        let is_on_hold = delivery.outcome == Outcome::Waiting && delivery.reason.is_some();
        if verb == Verb::Retry && is_on_hold {
            let cause = delivery.message.clone().unwrap_or_default();
            self.on_hold.insert(own_id.clone(), cause);
        }
        self.twins.note_chosen(batch, event, delivery);
        if self.twins.counted_as(own_id) == own_id {
            let key = (own_id.clone(), delivery.destination.clone());
            self.states.insert(key, state_of(delivery));
        }
    }

    /// Takes an event from the list of dead letters. A history doesn't know of every cancellation.
    pub(super) fn note_cancelled(&mut self, event: &KeptRequest) {
        let cancelled = event.deliveries.iter().filter(|it| is_cancelled(it));
        self.cancelled
            .extend(cancelled.map(|it| (identity_of(event), it.destination.clone())));
    }

    fn refuse_cancelled(&self, event: &KeptRequest, delivery: &Delivery) -> Option<LeftOut> {
        let key = || (identity_of(event), delivery.destination.clone());
        (!self.cancelled.is_empty() && self.cancelled.contains(&key()))
            .then_some(LeftOut::Cancelled)
    }

    /// Returns whether some teams may have a shared event that waits for others. Only a search by id names the teams.
    fn may_be_partly_sent(&self, delivery: &Delivery, is_named: bool) -> bool {
        let has_team = delivery
            .subscribers
            .values()
            .any(|it| *it == TeamState::Stored);
        delivery.outcome == Outcome::Waiting
            && self.shared.contains(&delivery.destination)
            && (has_team || !is_named)
    }

    fn is_resendable(&self, event: &KeptRequest, destination: &str) -> bool {
        let pair = (name_of(&event.ingestor).to_owned(), destination.to_owned());
        self.resendable.contains(&pair)
    }

    /// Returns false for the deliveries that a user of the verb doesn't mean, and so needn't hear of.
    fn concerns(&self, verb: Verb, event: &KeptRequest, delivery: &Delivery) -> bool {
        if let Some(names) = &self.subscribed {
            return names.contains(&delivery.destination);
        }
        let is_forwarded = delivery.destination != OBSERVATIONS;
        let is_meant = match verb {
            Verb::Retry if self.only_cancelled => is_cancelled(delivery),
            Verb::Retry => is_forwarded || delivery.id.is_some(),
            Verb::Resend => is_forwarded || self.is_resendable(event, &delivery.destination),
            Verb::Cancel => is_forwarded,
            // The outcome of a dead letter is `sent` if its event has arrived after all.
            Verb::CancelFailed => delivery
                .id
                .as_ref()
                .is_some_and(|id| id.parse::<LetterName>().is_ok()),
        };
        is_meant
            && (self.only.is_empty()
                || verb == Verb::CancelFailed
                || self.only.contains(&delivery.outcome))
    }

    /// Refuses a dead letter if the plan has another delivery of the same event, as after a sender's repeat.
    fn claim_webhook_id(&mut self, delivery: &Delivery) -> Option<LeftOut> {
        let key = (delivery.destination.clone(), delivery.webhook_id.clone()?);
        let id = delivery.id.as_ref()?;
        let first = self.retried.entry(key).or_insert_with(|| id.clone());
        (first != id && delivery.outcome == Outcome::Failed).then_some(LeftOut::Duplicate)
    }

    /// Notes that a delivery goes to another Destination than its own, if it does. Returns why it must not.
    fn claim_target(&mut self, event: &KeptRequest, delivery: &Delivery) -> Option<LeftOut> {
        let target = self
            .target
            .as_ref()
            .filter(|it| **it != delivery.destination)?;
        if !delivery.subscribers.is_empty() && !self.shared.contains(target) {
            return Some(LeftOut::Owed);
        }
        let id = delivery.id.as_ref().unwrap_or(&event.id);
        let first = self
            .redirected
            .entry(identity_of(event))
            .or_insert_with(|| id.clone());
        (first != id).then_some(LeftOut::TargetHasIt)
    }

    /// Notes that `journal` copies an event from its history, unless the event is still in the journal. Returns why it
    /// must not.
    fn claim_copy(
        &mut self,
        journal: usize,
        event: &KeptRequest,
        delivery: &Delivery,
    ) -> Option<LeftOut> {
        if delivery.id.is_some() {
            return None;
        }
        if !self.is_resendable(event, &delivery.destination) {
            return Some(LeftOut::NotResendable);
        }
        self.claim_history(journal, event, &delivery.destination)
    }

    /// Refuses an event that the history of another journal sends to this Destination.
    fn claim_history(
        &mut self,
        journal: usize,
        event: &KeptRequest,
        destination: &str,
    ) -> Option<LeftOut> {
        let (ingestor, destination) = (event.ingestor.clone(), destination.to_owned());
        let key = (ingestor, destination, event.event_id.clone(), event.bytes);
        (*self.resent_by.entry(key).or_insert(journal) != journal).then_some(LeftOut::Duplicate)
    }
}

fn count_each<'a>(states: impl Iterator<Item = &'a &'static str>) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for state in states {
        *counts.entry(*state).or_default() += 1;
    }
    counts
}

fn has_reason(delivery: &Delivery, reason: DestinationReason) -> bool {
    delivery.reason.as_deref() == Some(reason.as_str())
}

pub(super) fn is_cancelled(delivery: &Delivery) -> bool {
    has_reason(delivery, DestinationReason::Skipped)
}

/// Returns whether a dead letter is cancelled only because its twin was retried. The level `events` can't tell.
pub(super) fn is_settled_twin(delivery: &Delivery) -> bool {
    let message = delivery.message.as_deref().unwrap_or_default();
    is_cancelled(delivery) && message.starts_with(TWIN_RETRIED)
}

fn state_of(delivery: &Delivery) -> &'static str {
    if is_cancelled(delivery) {
        return CANCELLED;
    }
    let withheld = [
        DestinationReason::WhenFailed,
        DestinationReason::WhenInvalid,
    ];
    if withheld.into_iter().any(|it| has_reason(delivery, it)) {
        return WITHHELD;
    }
    delivery.outcome.as_str()
}

/// Returns why a verb leaves a delivery as it is. `is_named` says that the user has asked for this very kind, as by its id.
fn refusal(verb: Verb, delivery: &Delivery, is_named: bool) -> Option<LeftOut> {
    match (verb, delivery.outcome) {
        // Cancelled, it would lose the reason that keeps a filter of `retry` from sending it.
        (Verb::CancelFailed, _) if has_reason(delivery, DestinationReason::Expired) => {
            Some(LeftOut::Expired)
        }
        (Verb::CancelFailed, _) => is_cancelled(delivery).then_some(LeftOut::Cancelled),
        (Verb::Retry, Outcome::Failed) if is_cancelled(delivery) => {
            (!is_named).then_some(LeftOut::Cancelled)
        }
        (Verb::Retry, Outcome::Failed) => {
            let is_expired = has_reason(delivery, DestinationReason::Expired);
            (is_expired && !is_named).then_some(LeftOut::Expired)
        }
        (Verb::Retry | Verb::Cancel, Outcome::Waiting) => {
            delivery.id.is_none().then_some(LeftOut::Changed)
        }
        (Verb::Resend, Outcome::Sent) => None,
        // Only missing Observations are created, so nothing is repeated.
        (Verb::Resend, Outcome::Unknown | Outcome::Skipped)
            if is_named || delivery.destination == OBSERVATIONS =>
        {
            None
        }
        (_, Outcome::Skipped) => Some(LeftOut::Skipped),
        (_, Outcome::Sent) => Some(LeftOut::Sent),
        (_, Outcome::Waiting) => Some(LeftOut::Waiting),
        (_, Outcome::Failed) => Some(LeftOut::Failed),
        (_, _) => Some(LeftOut::Unknown),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn event(deliveries: Value) -> KeptRequest {
        let event = json!({
            "id": "0000000a/9", "ingestor": "shop/stripe", "gateway": "g", "eventId": "stripe/evt_1",
            "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2, "deliveries": deliveries,
        });
        serde_json::from_value(event).unwrap()
    }

    fn plan() -> Plan {
        let pair = |name: &str| ("stripe".to_owned(), name.to_owned());
        Plan {
            resendable: ["sent", "waiting", "failed", "old"].map(pair).into(),
            ..Plan::default()
        }
    }

    #[test]
    fn each_verb_takes_its_own_deliveries() {
        let event = event(json!([
            { "destination": "sent", "outcome": "sent" },
            { "destination": "removed", "outcome": "sent" },
            { "destination": "observations", "outcome": "sent" },
            { "destination": "waiting", "outcome": "waiting", "id": "0000000a/1", "webhookId": "w" },
            { "destination": "failed", "outcome": "failed", "id": "0000000a/2/0" },
            { "destination": "expired", "outcome": "failed", "id": "0000000a/3/0", "reason": "Expired" },
        ]));
        for (verb, id, expected, expired) in [
            (Verb::Retry, None, "failed waiting", Some(&1)),
            (Verb::Retry, Some("evt_1"), "expired failed waiting", None),
            (Verb::Retry, Some("w"), "waiting", None),
            (Verb::Retry, Some("0000000a/2/0"), "failed", None),
            (Verb::Resend, None, "sent", None),
            (Verb::Cancel, Some("evt_1"), "waiting", None),
            (Verb::CancelFailed, None, "failed", Some(&1)),
        ] {
            let mut plan = plan();
            assert!(plan.add(verb, 0, &event, id));
            let names: Vec<_> = plan.batches.keys().map(|it| &*it.destination).collect();
            assert_eq!(names.join(" "), expected, "{verb:?} {id:?}");
            assert_eq!(plan.left_out.get(&LeftOut::Expired), expired);
        }
    }

    #[test]
    fn a_cancelled_event_is_retried_only_by_its_id_or_its_flag() {
        let event = event(json!([
            { "destination": "failed", "outcome": "failed", "id": "0000000a/2/0" },
            { "destination": "cancelled", "outcome": "failed", "id": "0000000a/3/0", "reason": "Skipped" },
        ]));
        for (only_cancelled, id, expected) in [
            (false, None, "failed"),
            (true, None, "cancelled"),
            (false, Some("evt_1"), "cancelled failed"),
        ] {
            let mut plan = Plan {
                only_cancelled,
                ..plan()
            };
            assert!(plan.add(Verb::Retry, 0, &event, id));
            let names: Vec<_> = plan.batches.keys().map(|it| &*it.destination).collect();
            assert_eq!(names.join(" "), expected);
        }
    }

    #[test]
    fn an_event_is_resent_once_for_two_ids_and_two_gateways() {
        let (mut plan, event) = (
            plan(),
            event(json!([{ "destination": "sent", "outcome": "sent" }])),
        );
        for (journal, id) in [(0, "evt_1"), (0, "0000000a/9"), (1, "evt_1")] {
            plan.add(Verb::Resend, journal, &event, Some(id));
        }
        assert_eq!((plan.count(), plan.left_out[&LeftOut::Duplicate]), (1, 1));
    }

    #[test]
    fn one_dead_letter_is_retried_for_each_webhook_id() {
        let mut plan = plan();
        for (id, webhook_id) in [("a/3/0", "one"), ("a/2/0", "one"), ("a/1/0", "other")] {
            let delivery = json!({ "destination": "failed", "outcome": "failed", "id": id, "webhookId": webhook_id });
            plan.add(Verb::Retry, 0, &event(json!([delivery])), None);
        }
        assert_eq!(plan.batches.pop_first().unwrap().1, ["a/3/0", "a/1/0"]);
    }

    #[test]
    fn a_failed_event_without_a_dead_letter_comes_from_the_history() {
        let (mut plan, event) = (
            plan(),
            event(json!([{ "destination": "old", "outcome": "failed" }])),
        );
        plan.add(Verb::Retry, 0, &event, Some("evt_1"));
        let (batch, ids) = plan.batches.pop_first().unwrap();
        assert_eq!(
            (batch.history_of.unwrap(), ids),
            (event.ingestor, vec![event.id])
        );
    }

    #[test]
    fn another_destination_gets_an_event_once_and_none_that_is_owed() {
        let mut plan = plan();
        plan.target = Some("new".to_owned());
        let event = event(json!([
            { "destination": "teams", "outcome": "failed", "id": "a/1/0", "subscribers": { "hr/hook": "away" } },
            { "destination": "failed", "outcome": "failed", "id": "a/2/0" },
            { "destination": "old", "outcome": "failed", "id": "a/3/0" },
        ]));
        plan.add(Verb::Retry, 0, &event, None);
        assert_eq!(
            Vec::from_iter(plan.batches.into_values().flatten()),
            ["a/2/0"]
        );
        assert_eq!(
            Vec::from_iter(plan.left_out),
            [(LeftOut::TargetHasIt, 1), (LeftOut::Owed, 1)]
        );
    }
}
