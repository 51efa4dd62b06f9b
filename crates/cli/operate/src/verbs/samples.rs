//! Fetches events of one Ingestor with their payloads, on which the console tries a mapping.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Note,
    filter::Filter,
    find::{Finder, Query},
    merged::{EventKey, are_copies},
    plan::is_cancelled,
};
use crate::terminal::count_events;
use admin::history::{KeptRequest, OBSERVATIONS, Outcome};
use command::Failure;

/// Number of dead letters, and of other events. Each change of the mapping's text fetches them again.
const MAX_LETTERS: usize = 25;
const MAX_OTHERS: usize = 50;

/// Limit for the bodies of the dead letters, and for those of the other events.
const MAX_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub struct Samples {
    /// The dead letters first, and each part with its newest event first.
    pub events: Vec<KeptRequest>,
    /// The `id` of those that are dead letters of the mapping.
    pub letters: BTreeSet<String>,
    /// The `id` of the event that was asked for.
    pub chosen: Option<String>,
}

/// Keeps the newest events that fit.
struct Newest {
    by_key: BTreeMap<EventKey, KeptRequest>,
    max_events: usize,
    /// Number of events for whose payloads there was no room, here or at the gateway.
    too_large: usize,
}

impl Newest {
    const fn new(max_events: usize) -> Self {
        Self {
            by_key: BTreeMap::new(),
            max_events,
            too_large: 0,
        }
    }

    fn add(&mut self, event: KeptRequest) {
        if event.payload.is_none() {
            self.too_large += 1;
            return;
        }
        // A second copy in another journal is the same event.
        self.by_key.entry(EventKey::new(0, &event)).or_insert(event);
        if self.by_key.len() > self.max_events {
            self.by_key.pop_first();
        }
        while self.by_key.values().map(|it| it.bytes).sum::<usize>() > MAX_BYTES {
            self.by_key.pop_first();
            self.too_large += 1;
        }
    }
}

impl Finder {
    /// `chosen` is any id of an event that must be among the samples, however old it is.
    pub async fn samples(
        &mut self,
        filter: &Filter,
        chosen: Option<&str>,
    ) -> Result<Samples, Failure> {
        let mut query = Query {
            selection: filter.selection.clone(),
            payloads: true,
            limit: Some(MAX_OTHERS),
            ..Query::default()
        };
        query.selection.ingestor.clone_from(&self.ingestor);
        let (mut letters, mut others) = (Newest::new(MAX_LETTERS), Newest::new(MAX_OTHERS));
        self.in_histories(&query, |_, event| others.add(event))
            .await?;

        // No mapping helps a copy for a Destination.
        let destination = self.destination.replace(OBSERVATIONS.to_owned());
        query.limit = Some(MAX_LETTERS);
        let add_if_open = |_, event: KeptRequest| {
            let mut deliveries = event.deliveries.iter();
            if deliveries.any(|it| it.outcome == Outcome::Failed && !is_cancelled(it)) {
                letters.add(event);
            }
        };
        self.in_journals(&query, &[Outcome::Failed], add_if_open)
            .await?;
        self.destination = destination;

        self.report.notes.summarize(self.since);
        self.report.notes.summarize_failures();
        let too_large = letters.too_large + others.too_large;
        if too_large > 0 {
            let text = format!("{} left out: too large to try", count_events(too_large));
            self.report.notes.push(Note::Remark(text));
        }
        others
            .by_key
            .retain(|key, _| !letters.by_key.contains_key(key));
        let mut samples = Samples {
            letters: letters.by_key.values().map(|it| it.id.clone()).collect(),
            events: letters.by_key.into_values().rev().collect(),
            chosen: None,
        };
        samples.events.extend(others.by_key.into_values().rev());
        if let Some(id) = chosen {
            samples.chosen = self.include(id, &mut samples.events).await;
        }
        Ok(samples)
    }

    /// Returns the `id` that an event has among `events`, to which it is added if need be.
    async fn include(&mut self, id: &str, events: &mut Vec<KeptRequest>) -> Option<String> {
        if events.iter().any(|it| it.id == id) {
            return Some(id.to_owned());
        }
        let payloads = true;
        let event = match self.look_up(id, payloads).await {
            Ok(mut found) => found.by_key.pop_last()?.1,
            Err(failure) => {
                let text = format!("the chosen event is left out: {}", failure.in_one_line());
                self.report.notes.push(Note::Warning(text));
                return None;
            }
        };
        if let Some(same) = events.iter().find(|it| are_copies(it, &event)) {
            return Some(same.id.clone());
        }
        let id = event.id.clone();
        events.insert(0, event);
        Some(id)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_newest_events_that_fit_are_kept() {
        let kept = |sizes: &[usize]| {
            let mut newest = Newest::new(3);
            for (second, bytes) in sizes.iter().enumerate() {
                let event = json!({
                    "id": second.to_string(), "ingestor": "shop/stripe", "gateway": "g", "eventId": "e", "bytes": bytes,
                    "acceptedAt": format!("2026-03-01T14:00:0{second}Z"), "headers": [], "query": "", "body": "",
                });
                newest.add(serde_json::from_value(event).unwrap());
            }
            let ids: String = newest.by_key.into_values().map(|it| it.id).collect();
            (ids, newest.too_large)
        };
        assert_eq!(kept(&[1; 5]), ("234".to_owned(), 0));
        assert_eq!(kept(&[MAX_BYTES / 2; 3]), ("12".to_owned(), 1));
    }
}
