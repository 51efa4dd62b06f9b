//! `zen-fabric history resend`: has each gateway queue the events again, part by part. It stops when the command does.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
    time::{Duration, Instant},
};

use super::{ResendArgs, list::not_found, notes::Notes};
use crate::{
    gateways::answer_of,
    note::Note,
    process::{self, Client},
    terminal::{StatusLine, count_events},
};
use admin::history::{OBSERVATIONS, Outcome, ResendRequest, SearchRequest, Selection};
use base::time::{Clock as _, SystemClock};
use command::{Exit, Failure, Streams, output::Format};

/// Pause before a gateway whose queue is long is asked again.
const WAIT: Duration = Duration::from_millis(100);

/// Time between two lines of progress where standard error is no terminal.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// What the gateways have done so far.
struct Run {
    format: Format,
    /// The line with the run's name, until a gateway may have queued something.
    announcement: Option<String>,
    queued: usize,
    unwanted: usize,
    /// Ids that the user has named, and no gateway has found yet.
    unseen: BTreeSet<String>,
    notes: Notes,
    exit: Exit,
}

pub(super) async fn resend(
    clients: &[Client],
    selection: Selection,
    args: &ResendArgs,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    // `events replay` names a Destination with its namespace.
    let (namespace, _) = selection.ingestor.split_once('/').unwrap_or_default();
    let to = args
        .to
        .strip_prefix(&format!("{namespace}/"))
        .unwrap_or(&args.to);
    let has_new_ids = !args.same_id && !args.dry_run && to != OBSERVATIONS;
    let request = ResendRequest {
        selection,
        cursor: None,
        to: to.to_owned(),
        run: has_new_ids.then(|| args.run.clone().unwrap_or_else(random_run_name)),
        dry_run: args.dry_run,
        subscriber: None,
    };
    if !args.same_id && to != OBSERVATIONS && includes_waiting(clients, &request).await {
        writeln!(
            streams.err,
            "warning: some of these events are waiting and still retried, so each arrives twice, under two ids. `zen-fabric retry` sends them once, and `zen-fabric resend` leaves them out"
        )?;
    }
    let mut run = Run::new(
        if args.json { Format::Json } else { args.output },
        &args.ids,
    );
    if let Some(name) = &request.run {
        let times = request.selection.since.zip(request.selection.until);
        let times = times.map(|(since, until)| format!(" --since {since} --until {until}"));
        let flags = format!("--run {name}{}", times.unwrap_or_default());
        run.announcement = Some(format!(
            "run {name}: to repeat it with the same ids, use {flags}"
        ));
    }
    let result = run.drive(clients, &request, streams).await;
    // A refusal of the first request needs no summary.
    if result.is_ok() || run.queued > 0 {
        run.print_omissions(clients, &request, result.is_ok(), streams)?;
        run.print_summary(&request, streams)?;
    }
    result?;
    Ok(run.exit_code())
}

pub(crate) fn random_run_name() -> String {
    format!("{:08x}", uuid::Uuid::new_v4().as_fields().0)
}

/// Has one journal queue the events with the request's ids, and returns how many it has queued.
pub(crate) async fn queue_copies(
    client: &Client,
    request: &ResendRequest,
    streams: &mut Streams<'_>,
) -> Result<(usize, Exit), Failure> {
    let clients = std::slice::from_ref(client);
    let mut run = Run::new(Format::Text, &request.selection.ids);
    run.drive(clients, request, streams).await?;
    run.print_omissions(clients, request, run.exit == Exit::Success, streams)?;
    Ok((run.queued, run.exit_code()))
}

/// Returns whether a resend would copy an event that waits. The resend itself reports a gateway that fails.
async fn includes_waiting(clients: &[Client], request: &ResendRequest) -> bool {
    if let Some(outcome) = request.selection.outcome {
        return outcome == Outcome::Waiting;
    }
    for client in clients {
        let mut probe = SearchRequest::default();
        probe.selection.clone_from(&request.selection);
        probe.selection.outcome = Some(Outcome::Waiting);
        while let Ok(answer) = client.search_history(&probe).await {
            let mut deliveries = answer.events.iter().flat_map(|event| &event.deliveries);
            if deliveries.any(|it| it.destination == request.to && it.outcome == Outcome::Waiting) {
                return true;
            }
            probe.cursor = answer.progress.next;
            if probe.cursor.is_none() {
                break;
            }
        }
    }
    false
}

impl Run {
    fn new(format: Format, ids: &[String]) -> Self {
        Self {
            format,
            announcement: None,
            queued: 0,
            unwanted: 0,
            unseen: ids.iter().cloned().collect(),
            notes: Notes::default(),
            exit: Exit::Success,
        }
    }

    fn exit_code(&self) -> Exit {
        let is_complete = self.unseen.is_empty() && !self.notes.has_gaps;
        Exit::from_success(is_complete && self.exit == Exit::Success)
    }

    /// Asks the gateways in turn, until each has ended or failed.
    async fn drive(
        &mut self,
        clients: &[Client],
        first: &ResendRequest,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let mut turns: VecDeque<_> = clients.iter().map(|it| (it, first.clone(), None)).collect();
        let mut line = ProgressLine::new();
        while let Some((client, mut request, reached_before)) = turns.pop_front() {
            let result = client.resend_history(&request).await;
            line.clear();
            let is_refused = matches!(
                result,
                Err(process::Error::Refused { .. } | process::Error::Missing(_))
            );
            if let Some(announcement) = self.announcement.take_if(|_| !is_refused) {
                writeln!(streams.for_people(self.format), "{announcement}")?;
            }
            let Some(answer) = answer_of(client, result, &mut self.exit, streams)? else {
                continue;
            };
            let verb = if request.dry_run { "counted" } else { "queued" };
            if let Some(why) = answer.waits_for {
                line.show(
                    &format!("{} events {verb}; waiting, since {why}", self.queued),
                    streams,
                )?;
                turns.push_back((client, request, reached_before));
                tokio::time::sleep(WAIT).await;
                continue;
            }
            self.queued += answer.queued.len();
            self.unwanted += answer.unwanted.len();
            for id in answer.queued.iter().chain(&answer.unwanted) {
                self.unseen.remove(id);
            }
            let mut progress = answer.progress;
            // The oldest events are the first to be sent, and the first to be deleted.
            let kept_since = progress.complete_since;
            if let Some(from) = reached_before.filter(|from| *from < kept_since) {
                let why = "were deleted before their turn came, by keepFor or for lack of room";
                progress
                    .damage
                    .push(format!("any events from {from} to {kept_since} {why}"));
            }
            let reached = progress.reached;
            request.cursor = progress.next;
            self.notes
                .add(client, &request.selection.ingestor, progress);
            self.notes.summarize(request.selection.since);
            self.notes.print(streams)?;
            let up_to = reached
                .map(|at| format!(", up to {at:.0}"))
                .unwrap_or_default();
            line.show(&format!("{} events {verb}{up_to}", self.queued), streams)?;
            // What lies before `--since` isn't wanted.
            let reached = reached.max(request.selection.since);
            turns.extend(request.cursor.map(|_| (client, request, reached)));
        }
        Ok(())
    }

    fn print_omissions(
        &self,
        clients: &[Client],
        request: &ResendRequest,
        has_ended: bool,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let (unwanted, to) = (self.unwanted, &request.to);
        Note::print_all(self.notes.failures().as_slice(), streams)?;
        for id in self.unseen.iter().filter(|_| has_ended) {
            writeln!(
                streams.err,
                "error: {}",
                not_found(id, &request.selection.ingestor, clients)
            )?;
        }
        if unwanted > 0 {
            writeln!(
                streams.err,
                "note: {unwanted} events are left out, since the `when` of {to} is false, or fails"
            )?;
        }
        Ok(())
    }

    fn print_summary(
        &self,
        request: &ResendRequest,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let (queued, unwanted, to) = (self.queued, self.unwanted, &request.to);
        if self.format == Format::Json {
            return streams.print_json(&serde_json::json!({
                "to": to, "events": queued, "leftOut": unwanted, "dryRun": request.dry_run, "run": request.run,
            }));
        }
        let verb = if request.dry_run {
            "would resend"
        } else {
            "resent"
        };
        Ok(writeln!(
            streams.out,
            "{verb} {} to {to}",
            count_events(queued)
        )?)
    }
}

/// Shows the progress on standard error: as one line that changes on a terminal, and else as a line now and then.
struct ProgressLine {
    line: StatusLine,
    logged_at: Instant,
}

impl ProgressLine {
    fn new() -> Self {
        Self {
            line: StatusLine::new(),
            logged_at: SystemClock.instant(),
        }
    }

    fn show(&mut self, text: &str, streams: &mut Streams<'_>) -> io::Result<()> {
        let now = SystemClock.instant();
        if self.line.is_terminal {
            return write!(streams.err, "{text}");
        }
        if now.saturating_duration_since(self.logged_at) < LOG_EVERY {
            return Ok(());
        }
        self.logged_at = now;
        writeln!(streams.err, "{text}")
    }

    fn clear(&self) {
        self.line.clear();
    }
}
