//! Retries, resends and cancels events, for the commands and for the console. Only `commands` prints.
//!
//! ```text
//!  request ─▶ plan ─▶ summary ─▶ (the user's answer) ─▶ apply ─▶ tally
//! ```
//!
//! `apply` changes only the deliveries that `plan` has counted.

mod args;
mod choose;
mod commands;
mod copies;
mod journal;
mod offer;
mod other_receiver;
mod request;
mod result;
mod target;
mod twins;

use std::collections::{BTreeMap, BTreeSet, HashSet};

pub use self::{
    args::{CancelArgs, ResendArgs, RetryArgs},
    commands::{cancel, resend, retry},
    offer::{verbs_for, verbs_for_list},
    request::{Request, Verb},
    result::{Summary, Tally, Target},
};
use super::{
    Note,
    find::Finder,
    plan::{Batch, LeftOut, Plan},
};
pub use crate::history::resend::random_run_name;
use crate::{events::one_line, terminal::count_events};
use admin::{history::Outcome, wire::LetterName};
use command::Failure;

/// How far [`DeliveryChange::apply`] has come.
#[derive(Debug)]
pub struct Progress {
    /// Number of deliveries that are changed.
    pub done: usize,
    /// What a gateway that copies events from its history is doing.
    pub status: Option<String>,
    /// Those since the last report.
    pub notes: Vec<Note>,
}

/// Hears of each gateway's answer. Its failure stops the change.
pub type Watcher<'a> = &'a mut (dyn FnMut(Progress) -> Result<(), Failure> + Send);

/// The deliveries that a request changes, and what has become of them.
#[derive(Debug)]
pub struct DeliveryChange {
    request: Request,
    plan: Plan,
    /// True if a complete search by a filter has found nothing to change.
    has_found_none: bool,
    /// Number of changed deliveries, by the sender's id if the user has named the event, and by Destination.
    changed: BTreeMap<(Option<String>, String), usize>,
    /// Number of deliveries that gateways have refused to change, by Destination, with the first reason.
    refused: BTreeMap<String, (usize, String)>,
    /// The ids of the deliveries that a gateway has changed in its journal.
    done: HashSet<String>,
    /// The ids under which those have been counted.
    counted: HashSet<String>,
    warnings: BTreeSet<String>,
    has_failed: bool,
    /// True if a request for a change has got no proper answer, so that a gateway may have done more than is counted.
    is_uncertain: bool,
}

impl DeliveryChange {
    /// Finds the deliveries, and changes nothing. `finder` is made from the request's filter, and gets the notes.
    pub async fn plan(request: Request, finder: &mut Finder) -> Result<Self, Failure> {
        let mut change = Self::new(request);
        change.choose(finder).await?;
        change.note_omissions(finder)?;
        Ok(change)
    }

    fn new(request: Request) -> Self {
        let mut plan = Plan::default();
        plan.other_receiver = request.other_receiver().map(str::to_owned);
        plan.only_cancelled = request.only_cancelled;
        // A search by a filter takes the outcomes of the other verbs, and also finds letters that have arrived after all.
        if request.verb == Verb::Resend || request.names_events() {
            plan.only.clone_from(&request.filter.outcomes);
        }
        if request.verb == Verb::Retry && request.to.is_some() {
            plan.target.clone_from(&request.to);
            plan.only = vec![Outcome::Failed];
        }
        Self {
            request,
            plan,
            has_found_none: false,
            changed: BTreeMap::new(),
            refused: BTreeMap::new(),
            done: HashSet::new(),
            counted: HashSet::new(),
            warnings: BTreeSet::new(),
            has_failed: false,
            is_uncertain: false,
        }
    }

    /// Returns the number of planned deliveries. An event's second copy doesn't count.
    #[must_use]
    pub fn count(&self) -> usize {
        self.plan.count()
    }

    /// Notes what the plan leaves out. It fails if that can't be known yet.
    fn note_omissions(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        if self.request.names_events() {
            self.has_failed |= self.count() == 0;
        } else if self.request.verb == Verb::Resend {
            self.has_failed |= finder.report_absent_histories();
        }
        if finder.report.notes.is_late {
            let why = "nothing was changed, since the choice of events depends on a history that hasn't caught up: run the command again";
            return Err(why.to_owned().into());
        }
        for (why, count) in &self.plan.left_out {
            finder.report.notes.push(note_of(*why, *count));
        }
        Ok(())
    }

    /// Has the gateways change the planned deliveries. Also after a failure, [`Self::tally`] has what was done.
    pub async fn apply(
        &mut self,
        finder: &mut Finder,
        watcher: Watcher<'_>,
    ) -> Result<(), Failure> {
        let result = self.apply_batches(finder, watcher).await;
        self.is_uncertain |= result.is_err();
        result
    }

    async fn apply_batches(
        &mut self,
        finder: &mut Finder,
        watcher: Watcher<'_>,
    ) -> Result<(), Failure> {
        for (batch, mut ids) in std::mem::take(&mut self.plan.batches) {
            let Some(client) = finder.journals.clients.get(batch.journal) else {
                continue;
            };
            if let Some(ingestor) = &batch.history_of {
                self.copy_from_history(client, ingestor, &batch, &ids, watcher)
                    .await?;
            } else {
                // Dead letters come last, in the journal's order. Waiting events stay newest first, so that no
                // cancellation lets a later event of its key through.
                ids.sort_by_cached_key(|id| id.parse().ok().map(|LetterName(id)| id));
                self.change_in_journal(client, &batch, &ids, &mut finder.report, watcher)
                    .await?;
            }
        }
        self.settle_twins(finder).await
    }

    /// Counts the deliveries as [`Self::apply`] would, without asking a gateway.
    fn pretend(&mut self) {
        for (batch, ids) in std::mem::take(&mut self.plan.batches) {
            for id in &ids {
                match self.plan.on_hold.remove(id) {
                    Some(why) => self.count_refused(&batch, why),
                    None => self.count_done(&batch, id),
                }
            }
        }
    }

    fn changed_count(&self) -> usize {
        self.changed.values().sum()
    }

    /// Returns the Destination that gets a batch's events.
    fn receiver_of<'a>(&'a self, batch: &'a Batch) -> &'a str {
        self.request.to.as_ref().unwrap_or(&batch.destination)
    }

    fn count_changed(&mut self, batch: &Batch, count: usize) {
        let id = batch.event.as_ref().map(|(_, id)| one_line(id));
        let receiver = self.receiver_of(batch).to_owned();
        *self.changed.entry((id, receiver)).or_default() += count;
    }

    fn count_refused(&mut self, batch: &Batch, why: String) {
        let destination = batch.destination.clone();
        self.refused.entry(destination).or_insert((0, why)).0 += 1;
    }
}

fn note_of(why: LeftOut, count: usize) -> Note {
    let (events, why) = (count_events(count), why.explanation());
    Note::Remark(format!("{events} left out: {why}"))
}
