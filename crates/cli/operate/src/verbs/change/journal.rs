//! Has a gateway retry or cancel deliveries that are still in its journal.

use std::collections::BTreeMap;

use super::{DeliveryChange, Progress, Watcher, note_of};
use crate::{
    process::Client,
    verbs::{
        find::Report,
        plan::{Batch, LeftOut},
    },
};
use admin::undelivered::{ChangeRequest, ChangeResult, MAX_IDS};
use command::Failure;

impl DeliveryChange {
    /// Counts a changed delivery, unless its event's other copy has been counted.
    pub(super) fn count_done(&mut self, batch: &Batch, id: &str) {
        self.done.insert(id.to_owned());
        let counted_as = self.plan.twins.counted_as(id).to_owned();
        // Events of a history have one id for all Destinations.
        if self.counted.insert(counted_as) || batch.history_of.is_some() {
            self.count_changed(batch, 1);
        }
    }

    pub(super) async fn change_in_journal(
        &mut self,
        client: &Client,
        batch: &Batch,
        mut ids: &[String],
        report: &mut Report,
        watcher: Watcher<'_>,
    ) -> Result<(), Failure> {
        let mut left_out = BTreeMap::new();
        while let Some(first) = ids.chunks(MAX_IDS).next() {
            let request = ChangeRequest {
                ids: first.to_vec(),
                to: self.request.to.clone(),
                ignores_when: self.request.ignores_when,
                as_twins: false,
            };
            let result = client.change(self.request.verb.command(), &request).await;
            let Some(answer) = report.answer((batch.journal, client), result)? else {
                self.is_uncertain = true;
                break;
            };
            self.warnings.extend(answer.warnings);
            ids = ids.get(answer.results.len()..).unwrap_or_default();
            for (id, result) in first.iter().zip(answer.results) {
                match result {
                    ChangeResult::Done => self.count_done(batch, id),
                    ChangeResult::Gone => *left_out.entry(LeftOut::Changed).or_default() += 1,
                    ChangeResult::NotSelected => {
                        self.done.insert(id.clone());
                        *left_out.entry(LeftOut::NotSelected).or_default() += 1;
                    }
                    ChangeResult::Refused(why) => self.count_refused(batch, why),
                }
            }
            watcher(self.progress(report))?;
        }
        for (why, count) in left_out {
            *self.plan.left_out.entry(why).or_default() += count;
            report.notes.push(note_of(why, count));
        }
        watcher(self.progress(report))
    }

    fn progress(&self, report: &mut Report) -> Progress {
        Progress {
            done: self.changed_count(),
            status: None,
            notes: report.notes.take(),
        }
    }
}
