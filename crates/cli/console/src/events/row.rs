//! Turns the events that a search has found into rows.

use jiff::Timestamp;
use serde::Serialize;

use crate::{
    answer::Action,
    caller::Caller,
    changes::{self, Rights},
};
use admin::{
    history::{Delivery, KeptRequest, OBSERVATIONS, Outcome},
    undelivered::senders_id,
};
use command::Failure;
use locate::{namespace::Namespace, team::journal_name};
use operate::verbs::{
    change::Verb,
    filter::Filter,
    find::Finder,
    paging::Cursor,
    state::{count_attempts, why_settled},
};

/// An event, with a `D` for each of its deliveries.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Row<D> {
    /// Stays the same while the event's deliveries change.
    key: String,
    /// The id that the sender shows.
    id: String,
    /// `id`, with the part that says where it came from.
    event_id: String,
    /// Its place in a history or a journal.
    record_id: String,
    ingestor: String,
    #[serde(rename = "type")]
    event_type: Option<String>,
    accepted_at: Timestamp,
    gateway: String,
    deliveries: Vec<D>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DeliveryRow {
    destination: String,
    host: Option<String>,
    outcome: Outcome,
    /// The outcome, or why a dead letter needs nobody.
    state: &'static str,
    /// That of the waiting event or the dead letter.
    id: Option<String>,
    reason: Option<String>,
    cause: Option<String>,
    last_status: Option<u16>,
    /// 0 where none is on record.
    attempt_count: u32,
    next_attempt_at: Option<Timestamp>,
    actions: Vec<Action>,
}

/// A search, with what else its rows need.
pub(super) struct Rows {
    pub(super) finder: Finder,
    pub(super) rights: Rights,
    /// The name of each journal in the other views, and whether it is a stored one.
    journals: Vec<(String, bool)>,
}

impl Rows {
    pub(super) async fn open(
        caller: &Caller,
        namespace: Namespace,
        filter: &Filter,
    ) -> Result<Self, Failure> {
        let journals = caller.journals(&namespace.name).await?;
        let clients = journals.clients.iter();
        let names = clients.map(|it| (journal_name(it).to_owned(), it.is_stored()));
        Ok(Self {
            journals: names.collect(),
            rights: Rights::of(caller, &namespace.name).await,
            finder: Finder::open(namespace, journals, filter).await?,
        })
    }

    pub(super) fn of_list(&self, event: &KeptRequest) -> Row<DeliveryRow> {
        self.row(event, |row, _| row)
    }

    /// `complete` may add to what a list says of each delivery.
    pub(super) fn row<D>(
        &self,
        event: &KeptRequest,
        complete: impl Fn(DeliveryRow, &Delivery) -> D,
    ) -> Row<D> {
        let (_, ingestor) = event.ingestor.split_once('/').unwrap_or_default();
        let deliveries = event.deliveries.iter();
        Row {
            key: format!("{} {}", Cursor::of(event), event.gateway),
            id: senders_id(&event.event_id).to_owned(),
            event_id: event.event_id.clone(),
            record_id: event.id.clone(),
            ingestor: ingestor.to_owned(),
            event_type: event.event_type.clone(),
            accepted_at: event.accepted_at,
            gateway: self.name_of_journal(&event.gateway).to_owned(),
            deliveries: deliveries
                .map(|it| complete(self.delivery(event, it), it))
                .collect(),
        }
    }

    fn delivery(&self, event: &KeptRequest, delivery: &Delivery) -> DeliveryRow {
        let can_resend = self.finder.can_resend(event, delivery);
        let mut actions = changes::actions_of(&self.rights, event, delivery, can_resend);
        if self.finder.is_switched_off(event, delivery) {
            // Its `when` would refuse the copy. The other deliveries offer a resend to it.
            actions.retain(|it| it.verb != Verb::Resend.as_str());
        }
        let is_mapped = delivery.destination == OBSERVATIONS;
        DeliveryRow {
            destination: delivery.destination.clone(),
            host: self.finder.host_of(&delivery.destination).cloned(),
            outcome: delivery.outcome,
            state: why_settled(delivery).unwrap_or_else(|| delivery.outcome.as_str()),
            id: delivery.id.clone(),
            reason: delivery.reason.clone(),
            cause: delivery.cause(),
            last_status: delivery.last_status,
            attempt_count: if is_mapped {
                0
            } else {
                count_attempts(delivery)
            },
            next_attempt_at: delivery.next_attempt_at,
            actions,
        }
    }

    /// The gateway of a data directory names itself after its machine, and has another name in the other views.
    fn name_of_journal<'a>(&'a self, own_name: &'a str) -> &'a str {
        let is_known = self.journals.iter().any(|(name, _)| name == own_name);
        let mut local = self.journals.iter().filter(|(_, is_stored)| !is_stored);
        match (local.next(), local.next()) {
            (Some((name, _)), None) if !is_known => name,
            _ => own_name,
        }
    }
}
