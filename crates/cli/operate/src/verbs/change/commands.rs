//! `zen-fabric retry`, `resend` and `cancel`: read the flags, ask the user, and print the result.

use serde_json::json;

use super::{
    CancelArgs, DeliveryChange, Progress, Request, ResendArgs, RetryArgs, Verb, args::Args,
    random_run_name,
};
use crate::{
    history::resend::ProgressLine,
    session::Levels,
    terminal::{confirms, count_events},
    verbs::{Note, filter::Filter, find::Finder, name_of},
};
use admin::history::{Outcome, Selection};
use api::session::Level;
use command::{Environment, Exit, Failure, Streams, output::Format};

pub async fn retry(
    args: &RetryArgs,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    if args.ignore_when && args.common.ids.is_empty() {
        return Err(Failure::usage(
            "--ignore-when needs the id of each event that it is to send",
        ));
    }
    let only = (args.failed || args.cancelled)
        .then_some(Outcome::Failed)
        .or_else(|| args.waiting.then_some(Outcome::Waiting));
    let request = Request {
        to: args.to.as_deref().map(|it| name_of(it).to_owned()),
        only_cancelled: args.cancelled,
        ignores_when: args.ignore_when,
        ..read(Verb::Retry, &args.common, Vec::from_iter(only), streams)?
    };
    run(request, &args.common, environment, streams).await
}

pub async fn cancel(
    args: &CancelArgs,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (verb, outcomes) = if args.failed {
        (Verb::CancelFailed, vec![Outcome::Failed])
    } else {
        (Verb::Cancel, Vec::new())
    };
    let request = read(verb, &args.common, outcomes, streams)?;
    run(request, &args.common, environment, streams).await
}

pub async fn resend(
    args: &ResendArgs,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let mut request = Request {
        run_name: (!args.same_id).then(|| args.run.clone().unwrap_or_else(random_run_name)),
        subscriber: args.subscriber.clone(),
        ..read(Verb::Resend, &args.common, args.outcomes(), streams)?
    };
    if let Some(to) = &args.to {
        request.send_to(to)?;
    }
    run(request, &args.common, environment, streams).await
}

fn read(
    verb: Verb,
    args: &Args,
    outcomes: Vec<Outcome>,
    streams: &mut Streams<'_>,
) -> Result<Request, Failure> {
    let filter = Filter {
        ids: args.ids.clone(),
        outcomes,
        ..Filter::from_flags(&args.objects, &args.filter, streams)?
    };
    // An unset shell variable must not choose all events.
    if filter.selection.contains.as_deref() == Some("") {
        return Err(Failure::usage(
            "--contains is empty: give a text, or use --all",
        ));
    }
    let is_narrowed = filter.names().next().is_some()
        || filter.event_type.is_some()
        || !filter.outcomes.is_empty()
        || filter.selection != Selection::default();
    if !args.all && filter.ids.is_empty() && !is_narrowed {
        return Err(Failure::usage(format!(
            "say which events to {}: by their ids, with a filter such as --since 2h or --destination NAME, or with --all",
            verb.command()
        )));
    }
    Request::new(verb, filter)
}

async fn run(
    request: Request,
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let levels = Levels::exactly(Level::Resend);
    let mut finder =
        Finder::connect(&args.cluster, &request.filter, levels, environment, streams).await?;
    let mut change = DeliveryChange::new(request);
    let chosen = change.choose(&mut finder).await;
    finder.print_notes(streams)?;
    chosen?;
    if change.has_found_none {
        let (verb, namespace) = (change.request.verb.command(), &finder.namespace.name);
        writeln!(
            streams.err,
            "No events to {verb} in the namespace {namespace}."
        )?;
    }
    let noted = change.note_omissions(&mut finder);
    finder.print_notes(streams)?;
    noted?;
    if !is_confirmed(&change, &finder, args, streams)? {
        writeln!(
            streams.err,
            "Nothing was changed. --yes skips the question."
        )?;
        return Ok(Exit::Failure);
    }
    let result = if args.dry_run {
        change.pretend();
        Ok(())
    } else {
        apply(&mut change, &mut finder, streams).await
    };
    finder.print_notes(streams)?;
    print_result(&change, &finder, args, streams)?;
    result?;
    Ok(Exit::from_success(change.tally(&finder).is_complete))
}

fn is_confirmed(
    change: &DeliveryChange,
    finder: &Finder,
    args: &Args,
    streams: &mut Streams<'_>,
) -> Result<bool, Failure> {
    if change.request.names_events() || change.count() == 0 {
        return Ok(true);
    }
    let summary = change.summary(finder);
    let states = change.plan.states().into_iter();
    let states: Vec<_> = states
        .map(|(state, count)| format!("{count} {state}"))
        .collect();
    let names: Vec<_> = summary.destinations.into_iter().map(|it| it.name).collect();
    let text = format!(
        "This {} {} {} ({}) for {} in the namespace {}. {}",
        if args.dry_run { "would" } else { "will" },
        change.request.verb.command(),
        count_events(summary.count),
        states.join(", "),
        names.join(", "),
        finder.namespace.name,
        summary.consequence
    );
    if args.yes || args.dry_run {
        writeln!(streams.err, "{text}")?;
    } else if !confirms(streams, &format!("{text} Continue?"))? {
        return Ok(false);
    }
    if let Some(name) = change.request.run_name.as_ref().filter(|_| !args.dry_run) {
        writeln!(
            streams.err,
            "note: if this is interrupted, add --run {name} to repeat it with the same webhook-ids"
        )?;
    }
    Ok(true)
}

async fn apply(
    change: &mut DeliveryChange,
    finder: &mut Finder,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut line = ProgressLine::new();
    let mut show = |Progress { status, notes, .. }| {
        line.clear();
        Note::print_all(&notes, streams)?;
        status.map(|it| line.show(&it, streams)).transpose()?;
        Ok(())
    };
    change.apply(finder, &mut show).await
}

fn print_result(
    change: &DeliveryChange,
    finder: &Finder,
    args: &Args,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    Note::print_all(&change.complaints(), streams)?;
    if args.output == Format::Json {
        let tally = change.tally(finder);
        return streams.print_json(&json!({
            "events": tally.events, "refused": tally.refused,
            "complete": tally.is_complete, "leftOut": change.plan.left_out,
            "dryRun": args.dry_run, "run": change.request.run_name.as_ref().filter(|_| !args.dry_run),
        }));
    }
    let would = if args.dry_run { "would be " } else { "" };
    let done = if change.request.verb.cancels() {
        "cancelled"
    } else {
        "queued"
    };
    for ((id, destination), count) in change.changed.iter().filter(|(_, count)| **count > 0) {
        let events = id.clone().unwrap_or_else(|| count_events(*count));
        writeln!(
            streams.out,
            "{events} {would}{done} for {}",
            finder.with_host(destination)
        )?;
    }
    Ok(())
}
