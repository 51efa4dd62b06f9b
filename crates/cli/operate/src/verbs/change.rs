//! `zen-fabric retry`, `resend` and `cancel`. They change only the deliveries that they have counted before they ask.

mod args;
mod copies;
mod journal;
mod result;
mod target;
mod twins;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use self::args::Args;
pub use self::args::{CancelArgs, ResendArgs, RetryArgs};
use super::{
    Note,
    filter::Filter,
    find::{Finder, Query, UNDELIVERED},
    merged::{EventKey, MergedEvents},
    name_of,
    plan::{Batch, LeftOut, Plan, WITHHELD, is_id_of},
};
use crate::{
    events::one_line,
    history::resend::random_run_name,
    session::Levels,
    terminal::{confirms, count_events},
};
use admin::{
    history::{KeptRequest, OBSERVATIONS, Outcome, Selection},
    wire::LetterName,
};
use api::session::Level;
use command::{Environment, Exit, Failure, Streams};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Retry,
    Resend,
    Cancel,
    CancelFailed,
}

impl Verb {
    /// Returns the command's name, which is also that of its route.
    const fn name(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Resend => "resend",
            Self::Cancel | Self::CancelFailed => "cancel",
        }
    }
}

pub async fn retry(
    args: &RetryArgs,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let mut change = Change::new(Verb::Retry, &args.common, None);
    change.to = args.to.as_deref().map(name_of);
    change.plan.target = change.to.map(str::to_owned);
    change.plan.only.extend(change.to.map(|_| Outcome::Failed));
    change.plan.only_cancelled = args.cancelled;
    if args.ignore_when && args.common.ids.is_empty() {
        return Err(Failure::usage(
            "--ignore-when needs the id of each event that it is to send",
        ));
    }
    change.ignores_when = args.ignore_when;
    change.only = (args.failed || args.cancelled)
        .then_some(Outcome::Failed)
        .or_else(|| args.waiting.then_some(Outcome::Waiting));
    change.run(environment, streams).await
}

pub async fn cancel(
    args: &CancelArgs,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let verb = if args.failed {
        Verb::CancelFailed
    } else {
        Verb::Cancel
    };
    let mut change = Change::new(verb, &args.common, None);
    change.only = args.failed.then_some(Outcome::Failed);
    change.run(environment, streams).await
}

pub async fn resend(
    args: &ResendArgs,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let run_name = args.run.clone().unwrap_or_else(random_run_name);
    let mut change = Change::new(
        Verb::Resend,
        &args.common,
        (!args.same_id).then_some(run_name),
    );
    change.plan.only = args.outcomes();
    change.subscriber.clone_from(&args.subscriber);
    change.run(environment, streams).await
}

struct Change<'a> {
    verb: Verb,
    args: &'a Args,
    run_name: Option<String>,
    /// The only outcome that is retried or cancelled.
    only: Option<Outcome>,
    subscriber: Option<String>,
    /// The Destination that gets dead letters in place of their own.
    to: Option<&'a str>,
    ignores_when: bool,
    plan: Plan,
    /// Number of changed deliveries, by the sender's id if the user has named the event, and by Destination.
    changed: BTreeMap<(Option<String>, String), usize>,
    /// Number of deliveries that gateways have refused to change, by Destination, with the first reason.
    refused: BTreeMap<String, (usize, String)>,
    /// The ids of the deliveries that a gateway has changed in its journal.
    done: HashSet<String>,
    /// The ids under which those have been counted.
    counted: HashSet<String>,
    warnings: BTreeSet<String>,
    /// True if a complete search by a filter has found nothing to change.
    has_found_none: bool,
    has_failed: bool,
}

impl<'a> Change<'a> {
    fn new(verb: Verb, args: &'a Args, run_name: Option<String>) -> Self {
        Self {
            verb,
            args,
            run_name,
            only: None,
            subscriber: None,
            to: None,
            ignores_when: false,
            plan: Plan::default(),
            changed: BTreeMap::new(),
            refused: BTreeMap::new(),
            done: HashSet::new(),
            counted: HashSet::new(),
            warnings: BTreeSet::new(),
            has_found_none: false,
            has_failed: false,
        }
    }

    async fn run(
        mut self,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Exit, Failure> {
        let (args, verb) = (self.args, self.verb.name());
        let filter = Filter::from_flags(&args.objects, &args.filter, streams)?;
        let mut selection = filter.selection.clone();
        // An unset shell variable must not choose all events.
        if selection.contains.as_deref() == Some("") {
            return Err(Failure::usage(
                "--contains is empty: give a text, or use --all",
            ));
        }
        let names_object = args.objects.names().next().is_some()
            || args.objects.event_type.is_some()
            || self.only.is_some()
            || self.verb == Verb::Resend && !self.plan.only.is_empty();
        if !args.all && args.ids.is_empty() && !names_object && selection == Selection::default() {
            return Err(Failure::usage(format!(
                "say which events to {verb}: by their ids, with a filter such as --since 2h or --destination NAME, or with --all"
            )));
        }
        let levels = Levels::exactly(Level::Resend);
        let mut finder =
            Finder::connect(&args.cluster, &filter, levels, environment, streams).await?;

        selection.ingestor.clone_from(&finder.ingestor);
        if let Some(team) = &self.subscriber {
            self.plan.subscribed = Some(copies::destinations_of(team, &finder).await?);
            writeln!(
                streams.err,
                "note: subscribers.when still decides which of the events {team} gets"
            )?;
        }
        self.to
            .map(|name| finder.require_destination(name))
            .transpose()?;
        let planned = self.choose(&mut finder, selection).await;
        finder.print_notes(streams)?;
        planned?;
        if self.has_found_none {
            let namespace = &finder.namespace.name;
            writeln!(
                streams.err,
                "No events to {verb} in the namespace {namespace}."
            )?;
        }
        self.has_failed |= !args.ids.is_empty() && self.plan.count() == 0;
        if self.verb == Verb::Resend && args.ids.is_empty() {
            self.has_failed |= finder.report_absent_histories();
            finder.print_notes(streams)?;
        }
        if finder.report.notes.is_late {
            let why = "nothing was changed, since the choice of events depends on a history that hasn't caught up: run the command again";
            return Err(why.to_owned().into());
        }
        for (why, count) in &self.plan.left_out {
            note_left_out(*why, *count, streams)?;
        }
        if !self.is_confirmed(&finder, streams)? {
            writeln!(
                streams.err,
                "Nothing was changed. --yes skips the question."
            )?;
            return Ok(Exit::Failure);
        }
        let result = self.carry_out(&mut finder, streams).await;
        self.has_failed |= result.is_err();
        self.print_result(&finder, streams)?;
        result?;
        Ok(Exit::from_success(self.is_complete(&finder)))
    }

    fn is_complete(&self, finder: &Finder) -> bool {
        finder.report.is_complete() && self.refused.is_empty() && !self.has_failed
    }

    async fn choose(&mut self, finder: &mut Finder, selection: Selection) -> Result<(), Failure> {
        self.make_plan(finder, selection).await?;
        Box::pin(self.find_twins(finder)).await?;
        self.leave_out_unwanted(finder).await?;
        Box::pin(self.leave_out_what_target_has(finder)).await
    }

    async fn make_plan(
        &mut self,
        finder: &mut Finder,
        selection: Selection,
    ) -> Result<(), Failure> {
        let (plan, verb) = (&mut self.plan, self.verb);
        let observations = finder.destination.as_ref().filter(|it| *it == OBSERVATIONS);
        for ingestor in finder.ingestors.iter().filter(|it| it.has_history) {
            let names = ingestor.destinations.iter().chain(observations);
            plan.resendable
                .extend(names.map(|name| (ingestor.name.clone(), name.clone())));
        }
        plan.shared = copies::shared_destinations(finder);
        if self.args.ids.is_empty() {
            return self.plan_by_filter(finder, selection).await;
        }
        finder
            .locate(self.args.ids.iter().map(String::as_str))
            .await?;
        for id in &self.args.ids {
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
                let why = format!("the event {id} has no delivery to {}", verb.name());
                finder.report.notes.push(Note::Error(why));
                self.has_failed = true;
            }
        }
        Ok(())
    }

    async fn plan_by_filter(
        &mut self,
        finder: &mut Finder,
        selection: Selection,
    ) -> Result<(), Failure> {
        let (plan, verb) = (&mut self.plan, self.verb);
        let mut query = Query {
            selection,
            ..Query::default()
        };
        if verb == Verb::Resend && plan.only.contains(&Outcome::Failed) {
            let mut all = Query::default();
            all.selection.ingestor.clone_from(&query.selection.ingestor);
            let note = |_journal, event: KeptRequest| plan.note_cancelled(&event);
            finder.in_journals(&all, &[Outcome::Failed], note).await?;
        }
        let mut letters = MergedEvents::default();
        let add = |journal, event: KeptRequest| {
            if event.id.parse::<LetterName>().is_ok() {
                letters.add(journal, event);
            } else {
                plan.add(verb, journal, &event, None);
            }
        };
        match verb {
            Verb::Retry | Verb::CancelFailed => {
                let outcomes = if self.only.is_some() {
                    self.only.as_slice()
                } else {
                    &UNDELIVERED
                };
                finder.in_journals(&query, outcomes, add).await?;
            }
            Verb::Cancel => {
                finder.in_journals(&query, &[Outcome::Waiting], add).await?;
            }
            // Without an Ingestor, no request would notice a wrong namespace or a silent gateway.
            Verb::Resend if finder.ingestors.is_empty() => {
                finder.in_journals(&query, &[Outcome::Failed], add).await?;
            }
            Verb::Resend => finder.in_histories(&query, add).await?,
        }
        plan.moved_to.extend(letters.moved_to.drain());
        // Of an event's dead letters, the newest is retried.
        for (key, event) in letters.by_key.iter().rev() {
            plan.add(verb, key.journal, event, None);
        }
        // This may read the whole history, so it isn't done while events wait for their retry.
        if verb == Verb::Retry && plan.count() == 0 && self.only != Some(Outcome::Waiting) {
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
        if plan.count() == 0 && finder.report.is_complete() {
            finder.explain_empty_result()?;
            self.has_found_none = true;
        }
        Ok(())
    }

    fn consequence(&self) -> &'static str {
        let states = self.plan.states();
        let may_be_new = [Outcome::Skipped, Outcome::Unknown]
            .iter()
            .any(|it| states.contains_key(it.as_str()));
        match self.verb {
            Verb::Resend if self.run_name.is_some() => "Each arrives again, with a new webhook-id.",
            Verb::Retry if self.to.is_some() => {
                "Each has the webhook-id of the Destination at which it failed, which differs from this one's."
            }
            Verb::Resend if may_be_new => {
                "A webhook-id depends on the Destination's name, so the service won't recognize an event that it has got under another name."
            }
            Verb::Retry if states.contains_key(WITHHELD) => {
                "Each keeps its webhook-id. A withheld one is sent only if `when` is true for it now."
            }
            Verb::Retry | Verb::Resend => "Each keeps its webhook-id.",
            Verb::Cancel => "Each becomes a dead letter. A request under way may still arrive.",
            Verb::CancelFailed => {
                "Each counts as seen and not needed, and stays for up to 7 days, in which `retry --cancelled` sends it."
            }
        }
    }

    fn is_confirmed(&self, finder: &Finder, streams: &mut Streams<'_>) -> Result<bool, Failure> {
        let (args, plan, namespace) = (self.args, &self.plan, &finder.namespace.name);
        if !args.ids.is_empty() || plan.count() == 0 {
            return Ok(true);
        }
        let states: Vec<_> = plan
            .states()
            .iter()
            .map(|(state, count)| format!("{count} {state}"))
            .collect();
        let names: BTreeSet<_> = plan
            .batches
            .keys()
            .map(|it| finder.with_host(self.to.unwrap_or(&it.destination)))
            .collect();
        let will = if args.dry_run { "would" } else { "will" };
        let summary = format!(
            "This {will} {} {} ({}) for {} in the namespace {namespace}. {}",
            self.verb.name(),
            count_events(plan.count()),
            states.join(", "),
            Vec::from_iter(names).join(", "),
            self.consequence()
        );
        if args.yes || args.dry_run {
            writeln!(streams.err, "{summary}")?;
        } else if !confirms(streams, &format!("{summary} Continue?"))? {
            return Ok(false);
        }
        if let Some(name) = self.run_name.as_ref().filter(|_| !args.dry_run) {
            writeln!(
                streams.err,
                "note: if this is interrupted, add --run {name} to repeat it with the same webhook-ids"
            )?;
        }
        Ok(true)
    }

    async fn carry_out(
        &mut self,
        finder: &mut Finder,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        for (batch, mut ids) in std::mem::take(&mut self.plan.batches) {
            let Some(client) = finder.journals.clients.get(batch.journal) else {
                continue;
            };
            if self.args.dry_run {
                for id in &ids {
                    match self.plan.on_hold.remove(id) {
                        Some(why) => self.count_refused(&batch, why),
                        None => self.count_done(&batch, id),
                    }
                }
            } else if let Some(ingestor) = &batch.history_of {
                self.copy_from_history(client, ingestor, &batch, &ids, streams)
                    .await?;
            } else {
                // Dead letters come last, in the journal's order. Waiting events stay newest first, so that no
                // cancellation lets a later event of its key through.
                ids.sort_by_cached_key(|id| id.parse().ok().map(|LetterName(id)| id));
                self.change_in_journal(client, &batch, &ids, &mut finder.report, streams)
                    .await?;
            }
        }
        self.settle_twins(finder, streams).await
    }

    fn count_changed(&mut self, batch: &Batch, count: usize) {
        let id = batch.event.as_ref().map(|(_, id)| one_line(id));
        *self
            .changed
            .entry((id, self.to.unwrap_or(&batch.destination).to_owned()))
            .or_default() += count;
    }

    fn count_refused(&mut self, batch: &Batch, why: String) {
        let destination = batch.destination.clone();
        self.refused.entry(destination).or_insert((0, why)).0 += 1;
    }
}

fn note_left_out(why: LeftOut, count: usize, streams: &mut Streams<'_>) -> std::io::Result<()> {
    writeln!(
        streams.err,
        "note: {} left out: {}",
        count_events(count),
        why.explanation()
    )
}
