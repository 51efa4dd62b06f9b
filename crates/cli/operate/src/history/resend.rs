//! `zen-fabric history resend`: has each gateway queue the events again, part by part. It stops when the command does.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
    time::{Duration, Instant},
};

use jiff::Timestamp;

use super::{ResendArgs, list::not_found, notes::Notes};
use crate::{
    gateways::why_left_out,
    note::Note,
    process::{self, Client},
    terminal::{StatusLine, count_events},
};
use admin::history::{
    OBSERVATIONS, Outcome, ResendAnswer, ResendRequest, SearchRequest, Selection,
};
use base::time::{Clock as _, SystemClock};
use command::{Exit, Failure, Streams, output::Format};

/// Pause before a gateway whose queue is long is asked again.
const WAIT: Duration = Duration::from_millis(100);

/// Time between two lines of progress where standard error is no terminal.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// A gateway's next request, with the time that its last answer has reached.
type Turn<'a> = (&'a Client, ResendRequest, Option<Timestamp>);

/// Asks the gateways in turn, until each has ended or failed. It prints nothing.
pub(crate) struct Run<'a> {
    turns: VecDeque<Turn<'a>>,
    /// True if the last gateway has asked for a pause.
    must_wait: bool,
    /// False as long as all requests were refused.
    may_have_queued: bool,
    pub(crate) queued: usize,
    unwanted: usize,
    /// Ids that the user has named, and no gateway has found yet.
    unseen: BTreeSet<String>,
    pub(crate) notes: Notes,
    pub(crate) has_lost_gateway: bool,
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
        from: None,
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
    let format = if args.json { Format::Json } else { args.output };
    let announcement = request.run.as_ref().map(|name| {
        let times = request.selection.since.zip(request.selection.until);
        let times = times.map(|(since, until)| format!(" --since {since} --until {until}"));
        let flags = format!("--run {name}{}", times.unwrap_or_default());
        format!("run {name}: to repeat it with the same ids, use {flags}")
    });
    let mut run = Run::new(clients, &request, &args.ids);
    let result = drive(&mut run, announcement, format, streams).await;
    // A refusal of the first request needs no summary.
    if result.is_ok() || run.queued > 0 {
        run.note_omissions(clients, &request, result.is_ok());
        run.notes.print(streams)?;
        print_summary(&run, &request, format, streams)?;
    }
    result?;
    Ok(run.exit_code())
}

/// `announcement` is the line with the run's name, which is printed once a gateway may have queued something.
async fn drive(
    run: &mut Run<'_>,
    mut announcement: Option<String>,
    format: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut line = ProgressLine::new();
    while !run.has_ended() {
        let status = run.step().await;
        line.clear();
        if let Some(announcement) = announcement.take_if(|_| run.may_have_queued) {
            writeln!(streams.for_people(format), "{announcement}")?;
        }
        run.notes.print(streams)?;
        status?.map(|it| line.show(&it, streams)).transpose()?;
    }
    Ok(())
}

fn print_summary(
    run: &Run<'_>,
    request: &ResendRequest,
    format: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let (queued, unwanted, to) = (run.queued, run.unwanted, &request.to);
    if format == Format::Json {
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

#[must_use]
pub fn random_run_name() -> String {
    format!("{:08x}", uuid::Uuid::new_v4().as_fields().0)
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

impl<'a> Run<'a> {
    /// `ids` are those that must be found.
    pub(crate) fn new(clients: &'a [Client], first: &ResendRequest, ids: &[String]) -> Self {
        Self {
            turns: clients.iter().map(|it| (it, first.clone(), None)).collect(),
            must_wait: false,
            may_have_queued: false,
            queued: 0,
            unwanted: 0,
            unseen: ids.iter().cloned().collect(),
            notes: Notes::default(),
            has_lost_gateway: false,
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.turns.is_empty()
    }

    pub(crate) fn exit_code(&self) -> Exit {
        let is_complete = self.unseen.is_empty() && !self.notes.has_gaps;
        Exit::from_success(is_complete && !self.has_lost_gateway)
    }

    /// Asks the next gateway, and returns a line about the progress. `None`: the gateway is left out.
    pub(crate) async fn step(&mut self) -> Result<Option<String>, Failure> {
        if std::mem::take(&mut self.must_wait) {
            tokio::time::sleep(WAIT).await;
        }
        let Some(turn) = self.turns.pop_front() else {
            return Ok(None);
        };
        let (client, request, _) = &turn;
        let result = client.resend_history(request).await;
        self.may_have_queued |= !matches!(
            result,
            Err(process::Error::Refused { .. } | process::Error::Missing(_))
        );
        match result {
            Ok(answer) => Ok(Some(self.take(turn, answer))),
            Err(error) => {
                let (source, reason) = why_left_out(client, error)?;
                self.notes.push(Note::LeftOut { source, reason });
                self.has_lost_gateway = true;
                Ok(None)
            }
        }
    }

    fn take(&mut self, turn: Turn<'a>, answer: ResendAnswer) -> String {
        let (client, mut request, reached_before) = turn;
        let verb = if request.dry_run { "counted" } else { "queued" };
        if let Some(why) = answer.waits_for {
            self.turns.push_back((client, request, reached_before));
            self.must_wait = true;
            return format!("{} events {verb}; waiting, since {why}", self.queued);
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
        let up_to = reached
            .map(|at| format!(", up to {at:.0}"))
            .unwrap_or_default();
        // What lies before `--since` isn't wanted.
        let reached = reached.max(request.selection.since);
        self.turns
            .extend(request.cursor.map(|_| (client, request, reached)));
        format!("{} events {verb}{up_to}", self.queued)
    }

    /// `has_searched_all` says that an id that wasn't found is in no history.
    pub(crate) fn note_omissions(
        &mut self,
        clients: &[Client],
        request: &ResendRequest,
        has_searched_all: bool,
    ) {
        let (unwanted, to) = (self.unwanted, &request.to);
        self.notes.summarize_failures();
        for id in self.unseen.iter().filter(|_| has_searched_all) {
            let text = not_found(id, &request.selection.ingestor, clients);
            self.notes.push(Note::Error(text));
        }
        if unwanted > 0 {
            self.notes.push(Note::Remark(format!(
                "{unwanted} events are left out, since the `when` of {to} is false, or fails"
            )));
        }
    }
}

/// Shows the progress on standard error: as one line that changes on a terminal, and else as a line now and then.
pub(crate) struct ProgressLine {
    line: StatusLine,
    logged_at: Instant,
}

impl ProgressLine {
    pub(crate) fn new() -> Self {
        Self {
            line: StatusLine::new(),
            logged_at: SystemClock.instant(),
        }
    }

    pub(crate) fn show(&mut self, text: &str, streams: &mut Streams<'_>) -> io::Result<()> {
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

    pub(crate) fn clear(&self) {
        self.line.clear();
    }
}
