//! Prints the events of a long search while it runs, each as soon as all histories have passed its time.

use super::{
    find::{Finder, Query, UNDELIVERED},
    histories::{DISORDER, HistorySearch},
    merged::{MergedEvents, fold_copies},
    print::Printer,
};
use admin::history::KeptRequest;
use command::{Failure, Streams};

impl Finder {
    /// Returns the events, the oldest first. The one that reaches the query's limit isn't printed.
    pub(super) async fn print_newest_first(
        &mut self,
        query: &Query,
        printer: &mut Printer,
        streams: &mut Streams<'_>,
    ) -> Result<Vec<KeptRequest>, Failure> {
        let mut query = query.clone();
        query.selection.ingestor.clone_from(&self.ingestor);
        let limit = query.limit.unwrap_or(usize::MAX);
        let mut undelivered = Vec::new();
        self.in_journals(&query, &UNDELIVERED, |journal, event| {
            undelivered.push((journal, event));
        })
        .await?;

        let mut search = HistorySearch::new(self, &query);
        let mut unprinted = MergedEvents::default();
        let mut events = Vec::new();
        loop {
            search
                .next_round(self, &mut |journal, event| {
                    unprinted.add(journal, event);
                })
                .await?;
            self.print_notes(streams)?;
            let reached = search.reached();
            let is_passed =
                |event: &KeptRequest| event.accepted_at.checked_sub(DISORDER).ok() > reached;
            for (journal, event) in undelivered.extract_if(.., |(_, it)| is_passed(it)) {
                unprinted.add(journal, event);
            }
            let (first, mut passed) = (events.len(), Vec::new());
            while let Some(newest) = unprinted
                .by_key
                .last_entry()
                .filter(|it| is_passed(it.get()))
            {
                passed.push(newest.remove());
            }
            fold_copies(&mut passed);
            events.append(&mut passed);
            let end = events.len().min(limit - 1);
            printer.print(events.get(first..end).unwrap_or_default(), streams)?;
            if reached.is_none() || events.len() >= limit {
                events.reverse();
                return Ok(events);
            }
        }
    }
}
