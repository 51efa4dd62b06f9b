//! Decides which teams get an event that is sent again, and which dead letter its copy settles.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Detail, History, KeptEvent, Refusal,
    attempts::{EventKey, key_of},
    deliveries::is_shared,
};
use admin::history::{Delivery, Outcome, ResendRequest};
use api::names::is_subdomain;
use base::{IngestorUid, RecordId};
use decide::forward::owed::{Debt, TeamState};

/// For whom one event is copied.
pub(super) struct Recipients {
    /// Empty: all who get a new event.
    pub(super) teams: Vec<Debt>,
    /// The record whose dead letter the copy settles.
    pub(super) letter: Option<RecordId>,
}

impl History {
    /// Returns the recipients of each event. `None`: it is left out.
    pub(super) async fn recipients(
        &self,
        uid: &IngestorUid,
        events: &[KeptEvent],
        request: &ResendRequest,
    ) -> Result<Vec<Option<Recipients>>, Refusal> {
        let to = &request.to;
        let is_shared = is_shared(&self.gateway.ingestors.facts(uid).unwrap_or_default(), to);
        if let Some(team) = &request.subscriber {
            check_subscriber(team, to, is_shared)?;
        }
        let shared = if is_shared { events } else { &[] };
        let mut deliveries = self.deliveries(shared, Detail::Attempts).await.into_iter();
        let open_letters = self.open_letters(uid, events, to).await;
        let mut all = Vec::new();
        for kept in events {
            let delivery = deliveries
                .next()
                .into_iter()
                .flatten()
                .find(|it| it.destination == *to);
            let delivery = delivery.unwrap_or_default();
            let first = self.letter_record(kept, to).await;
            let letter = open_letters.get(&key_of(&kept.event)).copied().or(first);
            all.push(match &request.subscriber {
                Some(team) => only(
                    team,
                    &delivery,
                    first.is_some_and(|it| self.has_unreplayed_letter(it)),
                ),
                None if is_shared && delivery.outcome == Outcome::Waiting => {
                    served_teams(&delivery)
                }
                None if is_shared => {
                    failed_teams(&delivery).map(|teams| Recipients { teams, letter })
                }
                None => Some(Recipients {
                    teams: Vec::new(),
                    letter,
                }),
            });
        }
        Ok(all)
    }

    /// Returns the record of each event's oldest dead letter at a Destination that nobody has replayed. Any later one is
    /// of a replay, and `retry` leaves those out once the event has arrived.
    async fn open_letters(
        &self,
        uid: &IngestorUid,
        events: &[KeptEvent],
        destination: &str,
    ) -> BTreeMap<EventKey, RecordId> {
        // The dead letters of a deleted predecessor are in its own queue.
        let owners: BTreeSet<_> = events
            .iter()
            .map(|it| &it.event.ingestor)
            .chain([uid])
            .collect();
        let queues: Vec<_> = owners
            .iter()
            .map(|it| it.forward_queue(destination))
            .collect();
        let mut oldest = BTreeMap::new();
        for KeptEvent { event, .. } in events {
            let index = &self.gateway.queues;
            for id in index.letters_of_event(&queues, event.accepted_at, &event.event_id) {
                if let Some(letter) = self.gateway.journal.letter(id).await {
                    oldest.entry(key_of(&letter.event)).or_insert(id.record);
                }
            }
        }
        oldest
    }
}

fn check_subscriber(team: &str, to: &str, is_shared: bool) -> Result<(), Refusal> {
    let (namespace, name) = team.split_once('/').unwrap_or_default();
    if !is_subdomain(namespace) || !is_subdomain(name) {
        return Err(Refusal::Invalid(
            "write the subscriber as NAMESPACE/NAME".to_owned(),
        ));
    }
    if !is_shared {
        return Err(Refusal::Invalid(format!(
            "the Destination {to} has no subscribers: remove --subscriber"
        )));
    }
    Ok(())
}

/// A dead letter stays, since it may name other teams too.
fn only(team: &str, delivery: &Delivery, has_letter: bool) -> Option<Recipients> {
    let is_in_journal = has_letter || delivery.outcome == Outcome::Waiting;
    let needs_copy = match delivery.subscribers.get(team) {
        Some(TeamState::Stored) => false,
        Some(TeamState::NotMeant | TeamState::Dropped) => true,
        Some(_) => !is_in_journal,
        // Release 0.4.0 has sent it without noting the teams.
        None if delivery.subscribers.is_empty() => {
            !is_in_journal && delivery.outcome != Outcome::Sent
        }
        None => true,
    };
    needs_copy.then(|| Recipients {
        teams: vec![Debt::unsure(team.into())],
        letter: None,
    })
}

/// Chooses the teams that have an event which still waits for others. Those stay owed the waiting copy alone.
fn served_teams(delivery: &Delivery) -> Option<Recipients> {
    let teams: Vec<_> = delivery
        .subscribers
        .iter()
        .filter(|(_, state)| **state == TeamState::Stored)
        .map(|(team, _)| Debt::unsure(team.as_str().into()))
        .collect();
    (!teams.is_empty()).then_some(Recipients {
        teams,
        letter: None,
    })
}

/// Returns the teams that lack a failed event. The others have it, or have erased it. `None`: all have it.
fn failed_teams(delivery: &Delivery) -> Option<Vec<Debt>> {
    let has_failed = matches!(delivery.outcome, Outcome::Failed | Outcome::Unknown);
    let lacking = delivery
        .subscribers
        .iter()
        .filter(|(_, state)| has_failed && state.is_lacking());
    let teams: Vec<_> = lacking
        .map(|(team, _)| Debt::unsure(team.as_str().into()))
        .collect();
    let is_for_all = !has_failed || delivery.subscribers.is_empty();
    (is_for_all || !teams.is_empty()).then_some(teams)
}
