//! Finds an event by any of its ids.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    find::{Finder, Query, UNDELIVERED},
    merged::{EventKey, MergedEvents, are_copies},
    name_of,
};
use crate::{events::one_line, terminal::table};
use admin::{
    history::{KeptRequest, Outcome},
    undelivered::senders_id,
    wire::{LetterName, parse_record_id},
};
use command::Failure;
use decide::names::ENTRY_ID_PREFIX;

/// Limit for the ids of one request, which may have 256 KiB.
pub(super) const MAX_ID_BYTES: usize = 128 << 10;

/// Number of events that an error lists. A batch can have 10,000.
const MAX_LISTED: usize = 10;

/// How much of an event to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    Deliveries,
    /// Also its payload, if the user may see that.
    Whole,
}

/// What a search for an id has found.
#[derive(Debug)]
pub enum Found<T> {
    Event(T),
    /// No event has the id, or several do. It says which, and what to do.
    Nothing(Failure),
}

/// Several events have an id.
#[derive(Debug, thiserror::Error)]
#[error("several events have the id {id}: {advice}, or use one of these ids\n{table}")]
pub struct AmbiguousId {
    pub id: String,
    advice: String,
    table: String,
}

/// An event, as one journal has accepted it at one time.
#[derive(Debug)]
pub struct Acceptance {
    /// Says why there is one more. The first has none.
    pub heading: Option<&'static str>,
    pub event: KeptRequest,
}

impl AmbiguousId {
    /// `None`: all that a search for `id` has found is one event.
    pub(super) fn among(id: &str, found: &BTreeMap<EventKey, KeptRequest>) -> Option<Self> {
        let names: BTreeSet<_> = found
            .keys()
            .map(|it| (&it.ingestor, &it.event_id))
            .collect();
        if names.len() < 2 {
            return None;
        }
        let is_entry = |it: &KeptRequest| {
            it.event_id.starts_with(ENTRY_ID_PREFIX) && it.request_id.as_deref() == Some(id)
        };
        let advice = if found.values().all(is_entry) {
            let count = names.len();
            format!(
                "it is a batch of {count} entries. List them with `zen-fabric get events --contains {id}`"
            )
        } else {
            "add --ingestor".to_owned()
        };
        let rows = found.values().take(MAX_LISTED).map(|event| {
            [
                event.id.clone(),
                name_of(&event.ingestor).to_owned(),
                one_line(&event.event_id),
                format!("{:.3}", event.accepted_at),
            ]
        });
        let mut table = table(["ID", "INGESTOR", "EVENT", "ACCEPTED"], rows);
        if let more @ 1.. = found.len().saturating_sub(MAX_LISTED) {
            table = format!("{table}and {more} more");
        }
        Some(Self {
            id: id.to_owned(),
            advice,
            table: table.trim_end().to_owned(),
        })
    }
}

impl<T> Found<T> {
    pub(super) fn into_result(self) -> Result<T, Failure> {
        match self {
            Self::Event(event) => Ok(event),
            Self::Nothing(why) => Err(why),
        }
    }
}

impl MergedEvents {
    /// Marks the dead letters as sent whose `webhook-id` another gateway has delivered. This needs the attempts.
    pub(super) fn mark_delivered_repeats(&mut self) {
        let mut delivered = BTreeSet::new();
        for delivery in self.by_key.values().flat_map(|it| &it.deliveries) {
            if delivery.outcome == Outcome::Sent {
                let sent = delivery.attempts.iter().filter(|it| it.sent);
                delivered
                    .extend(sent.map(|it| (delivery.destination.clone(), it.webhook_id.clone())));
            }
        }
        for delivery in self.by_key.values_mut().flat_map(|it| &mut it.deliveries) {
            if delivery.outcome == Outcome::Failed
                && let Some(id) = delivery.webhook_id.clone()
                && delivered.contains(&(delivery.destination.clone(), id))
            {
                delivery.outcome = Outcome::Sent;
            }
        }
    }
}

impl Finder {
    /// Returns an event with its attempts, the oldest acceptance first.
    pub async fn describe(
        &mut self,
        id: &str,
        extent: Extent,
    ) -> Result<Found<Vec<Acceptance>>, Failure> {
        let payloads = extent == Extent::Whole && self.why_no_payloads().is_none();
        let events = match self.find_event(id, payloads).await? {
            Found::Event(events) => events,
            Found::Nothing(why) => return Ok(Found::Nothing(why)),
        };
        let mut all: Vec<Acceptance> = Vec::new();
        for event in events.by_key.into_values() {
            let heading = all.last().map(|earlier| {
                if are_copies(&earlier.event, &event) {
                    "Another journal has a second copy"
                } else {
                    "The event was accepted again"
                }
            });
            all.push(Acceptance { heading, event });
        }
        Ok(Found::Event(all))
    }

    /// Returns the event with its attempts, once for each time that a gateway has accepted it.
    pub(super) async fn look_up(
        &mut self,
        id: &str,
        payloads: bool,
    ) -> Result<MergedEvents, Failure> {
        self.find_event(id, payloads).await?.into_result()
    }

    async fn find_event(
        &mut self,
        id: &str,
        payloads: bool,
    ) -> Result<Found<MergedEvents>, Failure> {
        let nothing = |why: String| Ok(Found::Nothing(why.into()));
        let candidates = self.candidates(id).await?.by_key;
        self.report.notes.summarize(self.since);
        let Some(first) = candidates.keys().next() else {
            let namespace = self.namespace.name.clone();
            if self.report.notes.is_late {
                return nothing(format!(
                    "cannot tell yet whether the namespace {namespace} has an event {id}: try again in a moment"
                ));
            }
            if let Err(typo) = self.explain_empty_result() {
                return Ok(Found::Nothing(typo));
            }
            return nothing(format!(
                "found no event {id} in the namespace {namespace}. `zen-fabric get events -n {namespace} --contains {id}` also searches payloads and headers"
            ));
        };
        let is_other =
            |key: &EventKey| (&key.ingestor, &key.event_id) != (&first.ingestor, &first.event_id);
        if let Some(ambiguous) = AmbiguousId::among(id, &candidates) {
            return Ok(Found::Nothing(ambiguous.into()));
        }
        let (mut events, mut query) = (MergedEvents::default(), Query::default());
        query.selection.ingestor.clone_from(&first.ingestor);
        query.id = Some(first.event_id.clone());
        let times: BTreeSet<_> = candidates.keys().map(|key| key.accepted_at).collect();
        for at in times {
            (query.selection.since, query.selection.until) =
                (Some(at), Some(at + Duration::from_millis(1)));
            self.add_details(query.clone(), payloads, &mut events)
                .await?;
        }
        events.by_key.retain(|key, _| !is_other(key));
        if events.by_key.is_empty() {
            return nothing(format!(
                "the event {id} has left the journal, and no history has it"
            ));
        }
        Ok(Found::Event(events))
    }

    /// Searches for many ids at once, so that [`Self::candidates`] needn't search for each.
    pub(super) async fn locate(&mut self, ids: impl Iterator<Item = &str>) -> Result<(), Failure> {
        let is_of_journal =
            |id: &str| parse_record_id(id).is_some() || id.parse::<LetterName>().is_ok();
        let ids: Vec<_> = ids
            .filter(|it| !is_of_journal(it))
            .map(str::to_owned)
            .collect();
        let longest = ids
            .iter()
            .map(|it| serde_json::json!(it).to_string().len() + 1)
            .max()
            .unwrap_or(1);
        let mut query = Query::default();
        query.selection.ingestor.clone_from(&self.ingestor);
        for ids in ids
            .chunks(MAX_ID_BYTES.div_ceil(longest))
            .filter(|it| it.len() > 1)
        {
            query.selection.any_id = ids.to_vec();
            let mut found = Vec::new();
            self.in_histories(&query, |journal, event| {
                found.push((journal, event));
            })
            .await?;
            self.in_journals(&query, &UNDELIVERED, |journal, event| {
                found.push((journal, event));
            })
            .await?;
            let mut located: BTreeMap<_, _> =
                ids.iter().map(|it| (it.clone(), Vec::new())).collect();
            for (journal, event) in found {
                let mut own = self
                    .report
                    .matched_ids
                    .remove(&event.id)
                    .unwrap_or_default();
                own.extend([
                    event.event_id.clone(),
                    senders_id(&event.event_id).to_owned(),
                ]);
                own.extend(
                    event
                        .deliveries
                        .iter()
                        .filter_map(|it| it.webhook_id.clone()),
                );
                for id in own {
                    located
                        .entry(id)
                        .and_modify(|it| it.push((journal, event.clone())));
                }
            }
            self.located.append(&mut located);
        }
        Ok(())
    }

    pub(super) async fn candidates(&mut self, id: &str) -> Result<MergedEvents, Failure> {
        let (mut found, mut query) = (MergedEvents::default(), Query::default());
        query.selection.ingestor.clone_from(&self.ingestor);
        query.id = Some(id.to_owned());
        let mut of_history = query.clone();
        if parse_record_id(id).is_some() {
            of_history.selection.ids.extend(of_history.id.take());
        }
        if let Some(located) = self.located.remove(id) {
            for (journal, event) in located {
                found.add(journal, event);
            }
            return Ok(found);
        }
        if id.parse::<LetterName>().is_err() {
            let add = |journal, event| found.add(journal, event);
            self.in_histories(&of_history, add).await?;
        }
        let add = |journal, event| found.add(journal, event);
        self.in_journals(&query, &UNDELIVERED, add).await?;
        Ok(found)
    }

    async fn add_details(
        &mut self,
        mut query: Query,
        payloads: bool,
        events: &mut MergedEvents,
    ) -> Result<(), Failure> {
        // A history shows attempts only for its own ids.
        let mut by_ids = Query {
            id: None,
            payloads,
            ..query.clone()
        };
        let note_id = |_, event: KeptRequest| by_ids.selection.ids.push(event.id);
        self.in_histories(&query, note_id).await?;
        let mut add = |journal, event| events.add(journal, event);
        if !by_ids.selection.ids.is_empty() {
            self.in_histories(&by_ids, &mut add).await?;
        }
        query.payloads = payloads;
        self.in_journals(&query, &UNDELIVERED, add).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_repeat_at_another_gateway_settles_only_its_webhook_id() {
        let sent = json!({ "destination": "d", "outcome": "sent", "attempts": [{ "webhookId": "w", "sent": true }] });
        let failed =
            |id| json!({ "destination": "d", "outcome": "failed", "id": "a/1/0", "webhookId": id });
        let mut events = MergedEvents::default();
        for (journal, delivery) in [sent, failed("w"), failed("resent")].iter().enumerate() {
            let event = json!({
                "id": "0000000a/9", "ingestor": "shop/stripe", "gateway": "g", "eventId": "stripe/evt_1",
                "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2, "deliveries": [delivery],
            });
            events.add(journal, serde_json::from_value(event).unwrap());
        }
        events.mark_delivered_repeats();
        let outcomes = Vec::from_iter(events.by_key.values().map(|it| it.deliveries[0].outcome));
        assert_eq!(outcomes, [Outcome::Sent, Outcome::Sent, Outcome::Failed]);
    }
}
