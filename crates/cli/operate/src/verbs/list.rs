//! Lists the newest events of a namespace, from its histories and its journals.

use super::{
    Field, Note,
    find::{Finder, Query, UNDELIVERED},
    merged::{MergedEvents, fold_copies},
    paging::Cursor,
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
        let (limit, mut has_dropped) = (query.limit, false);
        let mut add = |journal, event| {
            events.add(journal, event);
            // Each event may have a second copy.
            if limit.is_some_and(|limit| events.by_key.len() / 2 > limit) {
                events.by_key.pop_first();
                has_dropped = true;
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
            let mut undelivered = UNDELIVERED.to_vec();
            undelivered.retain(|it| outcomes.contains(it));
            self.in_journals(&query, &undelivered, add).await?;
        }
        if let Some(oldest) = events.by_key.values().next().filter(|_| has_dropped) {
            self.report.stop_at(Cursor::of(oldest));
        }
        Ok(narrowed(events, outcomes))
    }

    /// Says that a search for a text won't see payloads, if that is so.
    pub(super) fn about_text_search(&self, query: &Query) -> Option<Note> {
        query.selection.contains.as_ref()?;
        let text = format!("looks only at ids, since {}", self.why_no_payloads()?);
        Some(Note::About(Field::Contains, text))
    }
}

/// Leaves each event only its deliveries with one of `outcomes`, unless there are none, and folds equal copies.
pub(super) fn narrowed(events: MergedEvents, outcomes: &[Outcome]) -> Vec<KeptRequest> {
    let narrow = |mut event: KeptRequest| {
        if outcomes.is_empty() {
            return Some(event);
        }
        event.deliveries.retain(|it| outcomes.contains(&it.outcome));
        (!event.deliveries.is_empty()).then_some(event)
    };
    let mut events = events.by_key.into_values().filter_map(narrow).collect();
    fold_copies(&mut events);
    events
}
