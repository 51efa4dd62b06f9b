//! `zen-fabric history list` and `show`: merges the events of the gateways as they come, and prints them.

use std::collections::VecDeque;

use super::{
    ListArgs, ShowArgs,
    describe::{Table, describe},
    notes::Notes,
};
use crate::{gateways::answer_of, process::Client};
use admin::history::{KeptRequest, SearchRequest, Selection};
use command::{Exit, Failure, Streams, output::Format};

/// The events of one gateway that aren't printed yet.
struct Source<'a> {
    client: &'a Client,
    fetched: VecDeque<KeptRequest>,
    /// `None`: the gateway has no further events, or has failed.
    next: Option<SearchRequest>,
}

/// The events of all gateways, the newest first. It holds one answer of each.
struct Merged<'a> {
    sources: Vec<Source<'a>>,
    notes: Notes,
    since: Option<jiff::Timestamp>,
    exit: Exit,
}

impl<'a> Merged<'a> {
    fn new(clients: &'a [Client], request: &SearchRequest) -> Self {
        let source = |client| Source {
            client,
            fetched: VecDeque::new(),
            next: Some(request.clone()),
        };
        Self {
            sources: clients.iter().map(source).collect(),
            notes: Notes::default(),
            since: request.selection.since,
            exit: Exit::Success,
        }
    }

    async fn next(&mut self, streams: &mut Streams<'_>) -> Result<Option<KeptRequest>, Failure> {
        for Source {
            client,
            fetched,
            next,
        } in &mut self.sources
        {
            while let Some(request) = next.take_if(|_| fetched.is_empty()) {
                let result = client.search_history(&request).await;
                let Some(answer) = answer_of(client, result, &mut self.exit, streams)? else {
                    break;
                };
                let cursor = answer.progress.next;
                self.notes
                    .add(client, &request.selection.ingestor, answer.progress);
                self.notes.print(streams)?;
                *fetched = answer.events.into();
                *next = cursor.map(|_| SearchRequest { cursor, ..request });
            }
        }
        self.notes.summarize(self.since);
        self.notes.print(streams)?;
        let fetched = self.sources.iter_mut().map(|source| &mut source.fetched);
        let newest = fetched.max_by_key(|events| events.front().map(|event| event.accepted_at));
        Ok(newest.and_then(VecDeque::pop_front))
    }

    fn may_have_more(&self) -> bool {
        let mut sources = self.sources.iter();
        sources.any(|source| !source.fetched.is_empty() || source.next.is_some())
    }
}

pub(super) async fn list(
    clients: &[Client],
    selection: Selection,
    args: &ListArgs,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let why_no_payloads = clients.iter().find_map(Client::why_no_payloads);
    if let Some(why) = why_no_payloads.filter(|_| selection.contains.is_some()) {
        writeln!(
            streams.err,
            "note: --contains looks only at ids, since {why}"
        )?;
    }
    let limit = Some(args.limit).filter(|limit| *limit > 0);
    let request = SearchRequest {
        selection,
        cursor: None,
        limit,
        payloads: args.payloads,
    };
    let is_json = args.json || args.payloads || args.output == Format::Json;
    let (mut events, mut count) = (Merged::new(clients, &request), 0);
    let names = clients.iter().filter_map(Client::name);
    let (mut table, longest_name) = (None, names.map(str::len).max().unwrap_or_default());
    while Some(count) != limit
        && let Some(event) = events.next(streams).await?
    {
        if is_json {
            streams.print_json_line(&event)?;
        } else {
            let table = table.get_or_insert_with(|| Table::for_first(&event, longest_name));
            if count == 0 {
                writeln!(streams.out, "{}", table.head())?;
            }
            writeln!(streams.out, "{}", table.row(&event))?;
        }
        count += 1;
    }
    events.notes.summarize_failures();
    events.notes.print(streams)?;
    if events.may_have_more() {
        writeln!(
            streams.err,
            "note: stopped at {count} events; --limit 0 lists all"
        )?;
    } else if count == 0 && events.exit == Exit::Success {
        if !is_json {
            writeln!(streams.out, "No events.")?;
        }
        events.notes.explain_empty_result(events.since);
        events.notes.print(streams)?;
    }
    Ok(events.exit)
}

pub(super) async fn show(
    clients: &[Client],
    ingestor: &str,
    args: &ShowArgs,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let id = &args.id;
    let why_no_payloads = clients.iter().find_map(Client::why_no_payloads);
    let request = SearchRequest {
        selection: Selection {
            ingestor: ingestor.to_owned(),
            ids: vec![id.clone()],
            ..Selection::default()
        },
        payloads: why_no_payloads.is_none(),
        ..SearchRequest::default()
    };
    let mut events = Merged::new(clients, &request);
    let event = events.next(streams).await?;
    let event = event.ok_or_else(|| not_found(id, ingestor, clients))?;
    if args.json || args.output == Format::Json {
        streams.print_json_line(&event)?;
    } else {
        write!(streams.out, "{}", describe(event))?;
    }
    if let Some(why) = why_no_payloads {
        return Err(format!("the payload is left out, since {why}").into());
    }
    Ok(events.exit)
}

pub(super) fn not_found(id: &str, ingestor: &str, clients: &[Client]) -> String {
    let has_asked_all = clients.iter().any(Client::is_in_cluster);
    let elsewhere = if has_asked_all {
        ""
    } else {
        ", or another gateway has it (--all-gateways)"
    };
    format!("the history of {ingestor} has no event {id}: its time may be over{elsewhere}")
}
