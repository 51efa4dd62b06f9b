//! Searches for the deliveries of a request, by ids or by a filter, and adds them to the plan.

use super::{DeliveryChange, Verb, copies};
use crate::verbs::{
    Note,
    find::{Finder, Query},
    merged::{EventKey, MergedEvents},
    plan::{LeftOut, is_id_of},
};
use admin::{
    history::{KeptRequest, OBSERVATIONS, Outcome},
    wire::LetterName,
};
use command::Failure;

/// Allowance for an event's entries in the plan's tables, beside its texts.
const ENTRY_BYTES: usize = 1_024;

/// What is left of the memory for a plan.
struct Budget {
    /// `None`: there is no limit.
    bytes: Option<usize>,
    is_exceeded: bool,
}

impl Budget {
    fn admits(&mut self, event: &KeptRequest) -> bool {
        if let Some(bytes) = self.bytes.as_mut().filter(|_| !self.is_exceeded) {
            let size = ENTRY_BYTES + serde_json::to_vec(event).map_or(0, |json| json.len());
            self.is_exceeded = size > *bytes;
            *bytes = bytes.saturating_sub(size);
        }
        !self.is_exceeded
    }
}

impl DeliveryChange {
    pub(super) async fn choose(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        if let Some(team) = &self.request.subscriber {
            self.plan.subscribed = Some(copies::destinations_of(team, finder).await?);
            let text = format!("subscribers.when still decides which of the events {team} gets");
            finder.report.notes.push(Note::Remark(text));
        }
        if let Some(name) = self.request.other_receiver() {
            finder.require_other_receiver(name)?;
        } else if let Some(name) = &self.request.to {
            finder.require_destination(name)?;
        }
        let observations = finder.destination.as_ref().filter(|it| *it == OBSERVATIONS);
        for ingestor in finder.ingestors.iter().filter(|it| it.has_history) {
            let names = ingestor.destinations.iter().chain(observations);
            let pairs = names.map(|name| (ingestor.name.clone(), name.clone()));
            self.plan.resendable.extend(pairs);
        }
        self.plan.shared = copies::shared_destinations(finder);
        if self.request.names_events() {
            Box::pin(self.choose_by_ids(finder)).await?;
        } else {
            Box::pin(self.choose_by_filter(finder)).await?;
        }
        Box::pin(self.find_twins(finder)).await?;
        self.leave_out_unwanted(finder).await?;
        Box::pin(self.leave_out_what_target_has(finder)).await
    }

    async fn choose_by_ids(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        let (plan, verb, ids) = (&mut self.plan, self.request.verb, &self.request.filter.ids);
        finder.locate(ids.iter().map(String::as_str)).await?;
        for id in ids {
            let (payloads, mut is_changed) = (false, false);
            let mut events = finder.look_up(id, payloads).await?;
            // Of a journal that has failed halfway, a dead letter would seem to be gone.
            events
                .by_key
                .retain(|key, _| !finder.report.left_out.contains(&key.journal));
            if verb == Verb::Retry {
                events.mark_delivered_repeats();
            }
            // The id of one delivery must not choose all Destinations of the event's second copy.
            let has_id = |it: &KeptRequest| it.deliveries.iter().any(|it| is_id_of(id, it));
            if events.by_key.values().any(has_id) {
                events.by_key.retain(|_, event| has_id(event));
            }
            plan.moved_to.extend(events.moved_to);
            for (key, event) in events.by_key.into_iter().rev() {
                is_changed |= plan.add(verb, key.journal, &event, Some(id));
            }
            if !is_changed {
                let text = format!("the event {id} has no delivery to {}", verb.command());
                finder.report.notes.push(Note::Error(text));
                self.has_failed = true;
            }
        }
        Ok(())
    }

    async fn choose_by_filter(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        let mut query = Query {
            selection: self.request.filter.selection.clone(),
            ..Query::default()
        };
        query.selection.ingestor.clone_from(&finder.ingestor);
        let letters = self.add_matches(finder, &query).await?;
        let (plan, verb) = (&mut self.plan, self.request.verb);
        // Of an event's dead letters, the newest is retried.
        for (key, event) in letters.by_key.iter().rev() {
            plan.add(verb, key.journal, event, None);
        }
        // This may read the whole history, so it isn't done while events wait for their retry.
        let means_letters = self.request.filter.outcomes != [Outcome::Waiting];
        if verb == Verb::Retry && plan.count() == 0 && means_letters {
            query.selection.outcome = Some(Outcome::Failed);
            let count = |journal, event| {
                if !letters.by_key.contains_key(&EventKey::new(journal, &event)) {
                    *plan.left_out.entry(LeftOut::NoDeadLetter).or_default() += 1;
                }
            };
            finder.in_histories(&query, count).await?;
        }
        finder.report.notes.summarize(finder.since);
        finder.report.notes.summarize_failures();
        if plan.count() == 0 && finder.is_complete() {
            finder.explain_empty_result()?;
            self.has_found_none = true;
        }
        Ok(())
    }

    /// Adds the events that a query finds, but for the dead letters, which it returns.
    async fn add_matches(
        &mut self,
        finder: &mut Finder,
        query: &Query,
    ) -> Result<MergedEvents, Failure> {
        let (plan, verb) = (&mut self.plan, self.request.verb);
        let mut budget = Budget {
            bytes: self.request.max_bytes,
            is_exceeded: false,
        };
        if verb == Verb::Resend && plan.only.contains(&Outcome::Failed) {
            let mut all = Query::default();
            all.selection.ingestor.clone_from(&query.selection.ingestor);
            let note = |_journal, event: KeptRequest| {
                if budget.admits(&event) {
                    plan.note_cancelled(&event);
                }
            };
            finder.in_journals(&all, &[Outcome::Failed], note).await?;
        }
        let mut letters = MergedEvents::default();
        let add = |journal, event: KeptRequest| {
            if !budget.admits(&event) {
                return;
            }
            if event.id.parse::<LetterName>().is_ok() {
                letters.add(journal, event);
            } else {
                plan.add(verb, journal, &event, None);
            }
        };
        match verb {
            Verb::Retry | Verb::Cancel | Verb::CancelFailed => {
                let outcomes = self.request.undelivered_outcomes();
                finder.in_journals(query, &outcomes, add).await?;
            }
            // Without an Ingestor, no request would notice a wrong namespace or a silent gateway.
            Verb::Resend if finder.ingestors.is_empty() => {
                finder.in_journals(query, &[Outcome::Failed], add).await?;
            }
            Verb::Resend => finder.in_histories(query, add).await?,
        }
        if budget.is_exceeded {
            return Err(Failure::usage(format!(
                "the filter finds too many events to {0} here at once: narrow it, for instance by time, or use `zen-fabric {0}`",
                verb.command()
            )));
        }
        plan.moved_to.extend(letters.moved_to.drain());
        Ok(letters)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_budget_admits_nothing_after_its_first_refusal() {
        let event = |id: String| {
            let event = json!({
                "id": "0000000a/9", "ingestor": "shop/stripe", "gateway": "g", "eventId": id,
                "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2,
            });
            serde_json::from_value::<KeptRequest>(event).unwrap()
        };
        let events = [1, 4 * ENTRY_BYTES, 1].map(|length| event("x".repeat(length)));
        let admitted = |bytes| {
            let is_exceeded = false;
            let mut budget = Budget { bytes, is_exceeded };
            events.each_ref().map(|it| budget.admits(it))
        };
        assert_eq!(admitted(Some(4 * ENTRY_BYTES)), [true, false, false]);
        assert_eq!(admitted(None), [true; 3]);
    }
}
