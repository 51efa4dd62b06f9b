//! Lists the newest events of a namespace, from its histories and its journals.

use super::{
    Field, Note,
    find::{Finder, Query, UNDELIVERED},
    merged::{MergedEvents, fold_copies},
};
use admin::history::{KeptRequest, Outcome};
use command::Failure;

impl Finder {
    /// Returns the events, the oldest first, each with its deliveries that have one of `outcomes`. Empty: any.
    pub(super) async fn list(
        &mut self,
        query: &Query,
        outcomes: &[Outcome],
    ) -> Result<Vec<KeptRequest>, Failure> {
        let (mut events, mut query) = (MergedEvents::default(), query.clone());
        query.selection.ingestor.clone_from(&self.ingestor);
        let limit = query.limit;
        let mut add = |journal, event| {
            events.add(journal, event);
            // Each event may have a second copy.
            if limit.is_some_and(|limit| events.by_key.len() / 2 > limit) {
                events.by_key.pop_first();
            }
        };
        if outcomes.is_empty() {
            self.in_histories(&query, &mut add).await?;
            self.in_journals(&query, &UNDELIVERED, add).await?;
        } else {
            for outcome in outcomes {
                let mut query = query.clone();
                query.selection.outcome = Some(*outcome);
                self.in_histories(&query, &mut add).await?;
            }
            self.in_journals(&query, outcomes, add).await?;
        }
        let narrow = |mut event: KeptRequest| {
            if outcomes.is_empty() {
                return Some(event);
            }
            event.deliveries.retain(|it| outcomes.contains(&it.outcome));
            (!event.deliveries.is_empty()).then_some(event)
        };
        let mut events = events.by_key.into_values().filter_map(narrow).collect();
        fold_copies(&mut events);
        Ok(events)
    }

    /// Says that a search for a text won't see payloads, if that is so.
    pub(super) fn about_text_search(&self, query: &Query) -> Option<Note> {
        query.selection.contains.as_ref()?;
        let text = format!("looks only at ids, since {}", self.why_no_payloads()?);
        Some(Note::About(Field::Contains, text))
    }
}
