//! Measures what the recommended set-up uploads for an event, and the gateways' CPU for it, by the kind of event.

use std::{future::ready, sync::Arc, time::Duration};

use admin::erasure::PurgeRequest;
use axum::body::Bytes;
use base::testing::provided;
use chaos::bed::forwarding::{ForwardingFleet, forwarder, unordered};
use futures::{StreamExt as _, future::try_join_all, stream};
use harness::{
    endpoints::LOAD,
    error::{Attempt as _, Error, Result},
    ledger::count,
    objects::{eventually, text},
    report::{Bar, Measured, Results, format_number},
    sender::HttpClient,
};
use locate::{
    journals::{Gateways, Silent},
    process::{Client, Transport},
};
use serde_json::{Value, json};

use super::{
    forward::sharing,
    gateways::Rig,
    peers::{burst::figures, production::start_fleet},
};
use crate::{
    generator::{github_examples, varied_body},
    rig::{Bench, TIMEOUT, float, path_of},
};

const ROW: &str = "uploads";

const SUBSCRIBERS: u64 = 10;

const BATCH_ENTRIES: usize = 1_000;
const ENTRY_BYTES: usize = 220;

/// Requests that are under way. More large ones would stall the store.
const SMALL_AT_ONCE: usize = 256;
const LARGE_AT_ONCE: usize = 3;

/// The history gets an event's attempts within this time of its delivery.
const LAST_WRITES: Duration = Duration::from_secs(3);

/// Some seconds of events of one kind.
struct Load {
    what: &'static str,
    ingestor: Value,
    /// One for each request.
    bodies: Vec<Bytes>,
    at_once: usize,
    events_per_request: u64,
    subscribers: Option<u64>,
}

impl Load {
    fn new(name: &str, what: &'static str, bodies: impl Iterator<Item = String>) -> Self {
        Self {
            what,
            ingestor: forwarder(name, output_with_history()),
            bodies: bodies.map(Bytes::from).collect(),
            at_once: SMALL_AT_ONCE,
            events_per_request: 1,
            subscribers: None,
        }
    }
}

fn output_with_history() -> Value {
    let mut output = unordered();
    output["keepFor"] = json!("72h");
    output
}

/// Each checkpoint uploads the end of every history again, so the load with ten histories comes last.
fn loads() -> [Load; 5] {
    let examples: Vec<_> = github_examples().into_iter().map(|it| it.1).collect();
    let small = (0..15_000).map(|number| varied_body(number, 1_024));
    let batch = |number: usize| {
        let entries = (number * BATCH_ENTRIES..).take(BATCH_ENTRIES);
        let entries: Vec<_> = entries.map(|it| varied_body(it, ENTRY_BYTES)).collect();
        format!("[{}]", entries.join(","))
    };
    let mut batches = Load {
        at_once: LARGE_AT_ONCE,
        events_per_request: count(BATCH_ENTRIES),
        ..Load::new("batch", "an entry of a batch of 1,000", (0..20).map(batch))
    };
    let webhook = &mut batches.ingestor["spec"]["source"]["webhook"];
    webhook["split"] = json!({});
    webhook["idempotency"] = json!({ "byContent": true });
    let large = examples.chunks_exact(130).map(|it| list_of(it, 1 << 20));
    let shared = examples.iter().take(600).cloned();
    [
        Load::new("small", "an event of 1 KiB", small),
        batches,
        Load::new("github", "one of GitHub's", examples.iter().cloned()),
        Load {
            at_once: LARGE_AT_ONCE,
            ..Load::new("large", "an event of 1 MiB", large)
        },
        Load {
            ingestor: sharing::publisher(),
            subscribers: Some(SUBSCRIBERS),
            ..Load::new("shared", "one of GitHub's, for ten subscribers", shared)
        },
    ]
}

/// Returns a JSON list of as many `entries` as fit, filled up to its size with spaces.
fn list_of(entries: &[String], bytes: usize) -> String {
    let mut length = "[".len();
    let fitting = entries.iter().map(String::as_str).take_while(|entry| {
        length += entry.len() + 1;
        length <= bytes
    });
    let list = format!("[{}]", fitting.collect::<Vec<_>>().join(","));
    let spaces = " ".repeat(bytes - list.len());
    list + &spaces
}

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    provided::find("octokit").map_err(Error::new)?;
    let loads = loads();
    let (mut rig, _) = Box::pin(start_fleet(bench, 0)).await?;
    for load in &loads {
        let measured = measure_load(&mut rig, load).await;
        results.add(measured.attempt(format!("measure {}", load.what))?)?;
    }
    Ok(())
}

async fn measure_load(rig: &mut Rig, load: &Load) -> Result<[Measured; 2]> {
    let fleet = &mut rig.forwarding;
    fleet.create_from(&load.ingestor).await?;
    if let Some(teams) = load.subscribers {
        let output = output_with_history();
        sharing::subscribe(&fleet.bed.load, &fleet.receiver, teams, &output).await?;
    }
    let events = count(load.bodies.len()) * load.events_per_request;
    let expected = rig.requests() + events * load.subscribers.unwrap_or(1);
    let (before, cpu_before) = (rig.forwarding.link()?.traffic(), gateways_cpu(rig));

    send(&mut rig.forwarding, load).await?;
    rig.until_requests(expected).await?;
    tokio::time::sleep(LAST_WRITES).await;
    write_checkpoints(&mut rig.forwarding).await?;
    if rig.requests() > expected {
        return Err(Error::new("deliver each event once: the store may stall"));
    }

    let (after, cpu) = (rig.forwarding.link()?.traffic(), gateways_cpu(rig));
    let all = float(after.uploaded_bytes - before.uploaded_bytes) / float(events);
    let commits = float(after.commit_bytes - before.commit_bytes) / float(events);
    let [all, commits, rest] = [all, commits, all - commits].map(|it| format_number(it / 1e3));
    let body_bytes = count(load.bodies.iter().map(Bytes::len).sum()) / events;
    let result = format!("{all} KB: {commits} in commits, {rest} in blocks and the rest");
    let uploads = figures(ROW, &format!("uploads for {}", load.what), result);
    let what = format!("gateways' CPU for {}", load.what);
    let micros = 1e6 * (cpu - cpu_before) / float(events);
    Ok([
        uploads.with("events", format!("{events} of {body_bytes} bytes")),
        Measured::from_value(ROW, &what, "µs", micros, &Bar::NONE),
    ])
}

fn gateways_cpu(rig: &mut Rig) -> f64 {
    let gateways = rig.forwarding.fleet.gateways();
    gateways.map(|it| it.cpu()).sum()
}

/// Sends to all gateways in turn. Fails unless every request is acknowledged.
async fn send(fleet: &mut ForwardingFleet, load: &Load) -> Result<()> {
    let path = path_of(text(&load.ingestor, "/metadata/name"));
    let mut urls = Vec::new();
    for gateway in fleet.fleet.gateways() {
        urls.push(format!("{}{path}", gateway.ready_field("gateway")?));
    }
    let http = HttpClient::default();
    let requests = (0..).zip(&load.bodies).zip(urls.iter().cycle());
    let refusals: Vec<String> = stream::iter(requests)
        .map(|((number, body), url)| http.send_body(url, number, body.clone()))
        .buffer_unordered(load.at_once)
        .filter_map(ready)
        .collect()
        .await;
    refusals.first().map_or(Ok(()), |why| {
        let refused = refusals.len();
        Err(Error::new(format!("send events: {refused} failed: {why}")))
    })
}

/// A checkpoint would otherwise follow only 64 MiB of commits. A purge compacts a journal, and ends with one.
async fn write_checkpoints(fleet: &mut ForwardingFleet) -> Result<()> {
    let numbers = 0..fleet.fleet.gateways().count();
    let transports = numbers.map(|it| Transport::of_data_dir(&fleet.volume(it), None));
    let transports = transports.map(|it| it.map(Arc::new).attempt("find an admin port"));
    let gateways = Gateways {
        transports: transports.collect::<Result<_>>()?,
        namespace: Some(LOAD.to_owned()),
        api: None,
    };
    let survey = gateways.survey().await;
    let journals = gateways.journals(survey, Silent::Fails).await;
    let stored = journals.clients.iter().filter(|it| it.is_stored());
    try_join_all(stored.map(purge)).await.map(drop)
}

async fn purge(journal: &Client) -> Result<()> {
    let poll = async |up_to| {
        let answer = journal.purge(&PurgeRequest { up_to }).await;
        answer.attempt("purge a journal")
    };
    let up_to = Some(poll(None).await?.up_to);
    let has_ended = async || Ok(poll(up_to).await?.has_ended);
    eventually("a journal is purged", TIMEOUT, has_ended).await
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_list_has_its_size_and_the_entries_that_fit() {
        let entries = ["1", "22", "333"].map(String::from);
        assert_eq!(super::list_of(&entries, 6), "[1,22]");
        assert_eq!(super::list_of(&entries, 9), "[1,22]   ");
    }
}
