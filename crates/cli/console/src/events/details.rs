//! Turns an event with its attempts into what its panel shows. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use http::StatusCode;
use jiff::Timestamp;
use serde::Serialize;

use super::row::{DeliveryRow, Row, Rows};
use crate::answer::Action;
use admin::history::{Attempt, Delivery, KeptRequest, OBSERVATIONS, Outcome, Payload, UserChange};
use decide::{forward::owed::TeamState, names::ENTRY_ID_PREFIX};
use operate::verbs::{change::Verb, lookup::Acceptance};

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Details {
    #[serde(flatten)]
    row: Row<DeliveryDetails>,
    /// Says why the event is shown once more.
    heading: Option<&'static str>,
    request_id: Option<String>,
    /// True for an entry of a batch. The others have the same `request_id`.
    is_entry: bool,
    bytes: usize,
    payload: Option<Payload>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct DeliveryDetails {
    #[serde(flatten)]
    row: DeliveryRow,
    attempts: Vec<AttemptRow>,
    changes: BTreeSet<UserChange>,
    /// Those that have got a shared event come first.
    teams: Vec<Teams>,
    /// What the mapping has made of the event.
    result: Option<String>,
    webhook_ids: Vec<String>,
    other_receivers: Vec<OtherReceiver>,
}

/// A button that resends the event to an entry whose `when` is exactly `false`.
#[derive(Debug, Serialize)]
struct OtherReceiver {
    to: String,
    #[serde(flatten)]
    action: Action,
}

/// The teams for which a shared event is in one state.
#[derive(Debug, Serialize)]
struct Teams {
    label: &'static str,
    /// The outcome that the state resembles.
    outcome: Outcome,
    names: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AttemptRow {
    number: u32,
    at: Timestamp,
    /// Such as `503 Service Unavailable`.
    result: String,
    /// `None`: no request was made.
    millis: Option<u64>,
    /// The beginning of the response's body.
    answer: Option<String>,
    /// What the sender of an Ingestor with `reply` got.
    reply: Option<&'static str>,
    webhook_id: String,
    sent: bool,
    resent: bool,
    gave_up: bool,
}

impl Details {
    pub(super) fn new(rows: &Rows, Acceptance { heading, event }: Acceptance) -> Self {
        let complete = |row: DeliveryRow, delivery: &Delivery| {
            DeliveryDetails::new(row, delivery, other_receivers(rows, &event, delivery))
        };
        Self {
            row: rows.row(&event, complete),
            heading,
            is_entry: event.event_id.starts_with(ENTRY_ID_PREFIX),
            request_id: event.request_id,
            bytes: event.bytes,
            payload: event.payload,
        }
    }
}

fn other_receivers(rows: &Rows, event: &KeptRequest, delivery: &Delivery) -> Vec<OtherReceiver> {
    if delivery.destination == OBSERVATIONS || rows.finder.is_switched_off(event, delivery) {
        return Vec::new();
    }
    let button = |to: &String| OtherReceiver {
        to: to.clone(),
        action: rows.rights.action(Verb::Resend, None),
    };
    rows.finder
        .switched_off_entries(event)
        .map(button)
        .collect()
}

impl DeliveryDetails {
    fn new(row: DeliveryRow, delivery: &Delivery, other_receivers: Vec<OtherReceiver>) -> Self {
        let mut by_state = BTreeMap::<_, Vec<_>>::new();
        for (team, state) in &delivery.subscribers {
            by_state.entry(*state).or_default().push(team.clone());
        }
        let teams = by_state.into_iter().rev().map(|(state, names)| Teams {
            label: state.label(),
            outcome: outcome_like(state),
            names,
        });
        let mut webhook_ids = Vec::new();
        let of_attempts = delivery.attempts.iter().map(|it| &it.webhook_id);
        for id in of_attempts.chain(&delivery.webhook_id) {
            if !webhook_ids.contains(id) {
                webhook_ids.push(id.clone());
            }
        }
        Self {
            row,
            attempts: delivery.attempts.iter().map(AttemptRow::new).collect(),
            changes: delivery.changes.clone(),
            teams: teams.collect(),
            result: delivery.result.clone(),
            webhook_ids,
            other_receivers,
        }
    }
}

const fn outcome_like(state: TeamState) -> Outcome {
    match state {
        TeamState::Stored => Outcome::Sent,
        TeamState::Owed | TeamState::Unsure => Outcome::Waiting,
        TeamState::Away
        | TeamState::WhenFailed
        | TeamState::WhenDenies
        | TeamState::NamespaceGone
        | TeamState::Dropped => Outcome::Failed,
        TeamState::NotMeant => Outcome::Skipped,
        TeamState::Unknown => Outcome::Unknown,
    }
}

impl AttemptRow {
    fn new(attempt: &Attempt) -> Self {
        let is_cancellation = attempt.number == 0;
        let result = match (attempt.status, &attempt.sharing, &attempt.error) {
            (Some(status), ..) => {
                let code = StatusCode::from_u16(status).ok();
                let reason = code.and_then(|it| it.canonical_reason());
                reason.map_or_else(|| status.to_string(), |it| format!("{status} {it}"))
            }
            (None, Some(sharing), _) if attempt.sent => format!("Done: {sharing}"),
            (None, ..) if attempt.sent => "Stored".to_owned(),
            (None, _, Some(error)) => error.clone(),
            (None, ..) if is_cancellation => "Cancelled".to_owned(),
            (None, ..) => "No answer".to_owned(),
        };
        let is_request = !is_cancellation && attempt.sharing.is_none();
        Self {
            number: attempt.number,
            at: attempt.at,
            result,
            millis: is_request.then_some(attempt.millis),
            answer: attempt.answer.clone(),
            reply: attempt.reply_summary(),
            webhook_id: attempt.webhook_id.clone(),
            sent: attempt.sent,
            resent: attempt.resent,
            gave_up: attempt.gave_up,
        }
    }
}
