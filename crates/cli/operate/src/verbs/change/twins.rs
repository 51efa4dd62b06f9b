//! Searches all journals for the twins of the chosen deliveries, and settles those that a retry makes needless.

use std::time::Duration;

use super::{DeliveryChange, Verb};
use crate::{
    events::one_line,
    verbs::{
        Note,
        find::{Finder, Query},
        lookup::MAX_ID_BYTES,
        plan::LeftOut,
    },
};
use admin::{
    history::{KeptRequest, Outcome},
    undelivered::{ChangeRequest, ChangeResult, MAX_IDS},
};
use command::Failure;

impl DeliveryChange {
    /// The user's filter can miss a twin: it may be in another state, and the copy of a repeat has a later time.
    pub(super) async fn find_twins(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        let (plan, verb) = (&mut self.plan, self.request.verb);
        if verb == Verb::Resend {
            return Ok(());
        }
        let may_have_twins =
            finder.journals.clients.len() > 1 || plan.left_out.contains_key(&LeftOut::Duplicate);
        let Some((oldest, newest)) = plan.twins.span().filter(|_| may_have_twins) else {
            return Ok(());
        };
        let mut of_letters = Query::default();
        of_letters.selection.ingestor.clone_from(&finder.ingestor);
        let ids = plan.twins.event_ids();
        if serde_json::to_string(ids)?.len() <= MAX_ID_BYTES {
            of_letters.selection.any_id = ids.iter().cloned().collect();
        }
        // A backlog can have millions of events, and a waiting twin that is missed here doesn't stay for ever.
        let mut of_waiting = of_letters.clone();
        of_waiting.selection.since = Some(oldest);
        of_waiting.selection.until = Some(newest + Duration::from_millis(1));

        let event_type = finder.event_type.take();
        let mut add = |journal: usize, event: KeptRequest| plan.add_twins(verb, journal, &event);
        finder
            .in_journals(&of_waiting, &[Outcome::Waiting], &mut add)
            .await?;
        finder
            .in_journals(&of_letters, &[Outcome::Failed], add)
            .await?;
        finder.event_type = event_type;
        plan.drop_spare_letters();
        Ok(())
    }

    /// It comes last, so that an interrupted command leaves a dead letter too many, and never one too few.
    pub(super) async fn settle_twins(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        for (journal, ids) in self.plan.twins.to_settle(&self.done) {
            let Some(client) = finder.journals.clients.get(journal) else {
                continue;
            };
            let mut ids = ids.as_slice();
            while let Some(first) = ids.chunks(MAX_IDS).next() {
                let request = ChangeRequest {
                    ids: first.to_vec(),
                    as_twins: true,
                    ..ChangeRequest::default()
                };
                let result = client.change(Verb::Cancel.command(), &request).await;
                let Some(answer) = finder.report.answer((journal, client), result)? else {
                    self.is_uncertain = true;
                    break;
                };
                ids = ids.get(answer.results.len()..).unwrap_or_default();
                for (id, result) in first.iter().zip(answer.results) {
                    if let ChangeResult::Refused(why) = result {
                        finder.report.notes.push(Note::Error(format!(
                            "cannot settle the dead letter {id}, whose twin was retried: {}. Another retry would send its event again",
                            one_line(&why)
                        )));
                        self.has_failed = true;
                    }
                }
            }
        }
        Ok(())
    }
}
