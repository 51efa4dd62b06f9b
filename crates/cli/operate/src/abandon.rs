//! `zen-fabric abandon`: gives up the events of a gateway that never comes back.
//!
//! They are only removed from the statuses. If the gateway returns with its volume, its events are still processed.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use kube::{
    Api, Client, Resource as _, ResourceExt as _,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use serde_json::{Value, json};

use crate::{fleet::list_ingestors, journals::LOCAL_SUFFIX};
use api::{
    Ingestor,
    ingestor::{self, Missing, Waiting},
};
use base::time::SystemClock;
use command::{Environment, Exit, Failure, Streams, connection::ClusterFlags, output::Format};
use ops::kube::{FIELD_MANAGER, date, failure::Failure as ApiFailure};
use resources::deadlines::WRITTEN;
use resources::status::{self, Target};

/// Time for which a gateway must have been missing. In the first five minutes ([`WRITTEN`]), cores may still write its
/// waiting events into the statuses, which would undo the command. Cores that mark a journal as `replaced` don't.
const MIN_MISSING_TIME: Duration = WRITTEN.saturating_mul(2);

/// Maximum number of attempts to change an Ingestor's status that somebody else writes at the same time.
const MAX_ATTEMPTS: usize = 10;

/// The arguments of `zen-fabric abandon`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Pod of the missing gateway whose events are given up, as `zen-fabric status` and `zen-fabric check` name it
    #[arg(value_name = "GATEWAY")]
    gateway: String,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// Reason why the events of a missing gateway aren't given up.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no gateway {gateway} is missing with events{}", missing_hint(.missing))]
    NotMissing {
        gateway: String,
        missing: Vec<Missing>,
    },
    #[error(
        "gateway {gateway} has been silent only since {since}: it may still come back. Try again when that is {} minutes ago",
        MIN_MISSING_TIME.as_secs() / 60
    )]
    TooSoon { gateway: String, since: String },
    #[error(
        "the API server doesn't report its time, so it is unknown how long the gateway has been missing"
    )]
    NoTime,
    #[error(
        "cannot give up the events of ingestor {ingestor}: use a kubeconfig that may patch ingestors/status; a core's own account may not"
    )]
    Refused {
        ingestor: String,
        #[source]
        source: Box<ApiFailure>,
    },
}

/// Returns the names of the missing gateways, for a user who has mistyped one.
fn missing_hint(missing: &[Missing]) -> String {
    if missing.is_empty() {
        return String::new();
    }
    let names: Vec<_> = missing.iter().map(|entry| entry.gateway.as_str()).collect();
    format!("; these are: {}", names.join(", "))
}

/// Gives up the events that wait in a long-missing gateway, by removing them from the status of each Ingestor.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (client, _) = args.cluster.connect(environment)?;
    let gateway = &args.gateway;
    let ingestors = ingestors_with_waiting_events(&client).await?;
    let journals = lost_journals(&client, gateway, &ingestors).await?;
    let (mut total_events, mut by_ingestor) = (0_i64, serde_json::Map::new());
    for ingestor in ingestors {
        let Some((ingestor, events)) = give_up(&client, ingestor, &journals).await? else {
            continue;
        };
        total_events = total_events.saturating_add(events);
        by_ingestor.insert(full_name(&ingestor), events.into());
        writeln!(
            streams.for_people(args.output),
            "{}: {events} events",
            full_name(&ingestor)
        )?;
        if let Err(error) = publish_event(&client, &ingestor, gateway, events).await {
            writeln!(
                streams.err,
                "note: the Event for this Ingestor wasn't created: {error}"
            )?;
        }
    }
    let is_upper_bound = may_have_second_copies(gateway);
    if args.output == Format::Json {
        streams.print_json(&json!({
            "gateway": gateway, "events": total_events, "ingestors": by_ingestor, "isUpperBound": is_upper_bound,
        }))?;
        return Ok(Exit::Success);
    }
    let ingestor_count = by_ingestor.len();
    writeln!(
        streams.out,
        "gave up {total_events} accepted events of {ingestor_count} Ingestors that waited in gateway {gateway}"
    )?;
    if is_upper_bound {
        writeln!(
            streams.out,
            "this number and status.lost are only upper bounds: other gateways deliver the events that have a second copy"
        )?;
    }
    Ok(Exit::Success)
}

/// Only a gateway with a store has a local journal of this name.
fn may_have_second_copies(journal: &str) -> bool {
    journal.ends_with(LOCAL_SUFFIX)
}

/// Returns the Ingestors whose status lists events that wait in gateways.
async fn ingestors_with_waiting_events(client: &Client) -> Result<Vec<Ingestor>, ApiFailure> {
    let parse_if_waiting = |object: &Value| {
        let waiting = object.pointer("/status/waiting")?.as_array()?;
        // An Ingestor that can't be parsed is skipped: it is from another release, whose statuses name no gateway.
        (!waiting.is_empty()).then(|| serde_json::from_value(object.clone()).ok())?
    };
    list_ingestors(client, parse_if_waiting).await
}

/// Returns the gateways that don't answer although accepted events wait in them.
pub(super) async fn missing_gateways(client: &Client) -> Result<Vec<Missing>, ApiFailure> {
    let mut ingestors = ingestors_with_waiting_events(client).await?;
    ingestors.retain(|it| !api::drill::has_drill_label(it.labels()));
    Ok(missing_in(&ingestors))
}

fn missing_in(ingestors: &[Ingestor]) -> Vec<Missing> {
    ingestor::missing(ingestors.iter().flat_map(|ingestor| &ingestor.status))
}

fn full_name(ingestor: &Ingestor) -> String {
    let namespace = ingestor.namespace().unwrap_or_default();
    format!("{namespace}/{}", ingestor.name_any())
}

/// Returns the ids of the gateway's journals that it has replaced, or that have been missing for [`MIN_MISSING_TIME`].
/// Fails if there is none.
async fn lost_journals(
    client: &Client,
    gateway: &str,
    ingestors: &[Ingestor],
) -> Result<BTreeSet<String>, Error> {
    let (gateway, missing) = (gateway.to_owned(), missing_in(ingestors));
    let Some(entry) = missing.iter().find(|entry| entry.gateway == gateway) else {
        return Err(Error::NotMissing { gateway, missing });
    };
    // The fleet uses the API server's clock, from which this machine's may differ.
    let now = date::ask(client, &SystemClock).await.ok_or(Error::NoTime)?;
    let is_long_ago = |since: &str| {
        let since_millis = since.parse().map(Timestamp::as_millisecond);
        let missing_millis = since_millis.map_or(0, |millis| now.server.0.saturating_sub(millis));
        u128::try_from(missing_millis).unwrap_or(0) >= MIN_MISSING_TIME.as_millis()
    };
    let mut lost = BTreeSet::new();
    for status in ingestors.iter().flat_map(|ingestor| &ingestor.status) {
        for waiting in status.waiting.iter().filter(|it| it.gateway == gateway) {
            let is_replaced = status
                .journals
                .iter()
                .any(|it| it.log == waiting.log && it.replaced);
            if is_replaced || waiting.missing_since.as_deref().is_some_and(is_long_ago) {
                lost.insert(waiting.log.clone());
            }
        }
    }
    if lost.is_empty() {
        let since = entry.since.clone();
        return Err(Error::TooSoon { gateway, since });
    }
    Ok(lost)
}

/// Removes the events that wait in the lost `journals` from an Ingestor's status. Returns the Ingestor and their
/// number; `None` if the status has no such events.
async fn give_up(
    client: &Client,
    mut ingestor: Ingestor,
    journals: &BTreeSet<String>,
) -> Result<Option<(Ingestor, i64)>, Failure> {
    let mut attempts = 0;
    loop {
        let status = ingestor.status.clone().unwrap_or_default();
        let is_lost =
            |entry: &Waiting| journals.contains(&entry.log) && entry.missing_since.is_some();
        let (lost, remaining): (Vec<_>, Vec<_>) = status.waiting.into_iter().partition(is_lost);
        if lost.is_empty() {
            return Ok(None);
        }
        let counts = lost.iter().map(|entry| entry.events);
        let lost_count = counts.fold(0, i64::saturating_add);
        let backlog = status
            .backlog
            .unwrap_or(0)
            .saturating_sub(lost_count)
            .max(0);
        let target = Target {
            uid: ingestor.uid().unwrap_or_default(),
            resource_version: ingestor.resource_version().unwrap_or_default(),
            namespace: ingestor.namespace().unwrap_or_default(),
            name: ingestor.name_any(),
        };
        attempts += 1;
        match status::abandon(client, &target, &remaining, backlog).await {
            Ok(_) => return Ok(Some((ingestor, lost_count))),
            Err(failure) if failure.cause.code() == Some(409) && attempts < MAX_ATTEMPTS => {
                let api: Api<Ingestor> = Api::namespaced(client.clone(), &target.namespace);
                let Some(latest) = api.get_opt(&target.name).await? else {
                    return Ok(None);
                };
                ingestor = latest;
            }
            // The Ingestor was deleted, so there is nothing left to give up.
            Err(failure) if failure.cause.code() == Some(404) => return Ok(None),
            Err(failure) => {
                let (ingestor, source) = (full_name(&ingestor), Box::new(failure));
                return Err(Error::Refused { ingestor, source }.into());
            }
        }
    }
}

/// Creates a Kubernetes Event for the Ingestor, so that its users learn that these waiting events were given up.
async fn publish_event(
    client: &Client,
    ingestor: &Ingestor,
    gateway: &str,
    lost_count: i64,
) -> Result<(), kube::Error> {
    let reporter = Reporter {
        controller: FIELD_MANAGER.to_owned(),
        instance: Some("zen-fabric-abandon".to_owned()),
    };
    let note = if may_have_second_copies(gateway) {
        format!(
            "At most {lost_count} accepted events were lost with the journal {gateway}: other gateways deliver those that have a second copy. Ask the sender to deliver again what your service lacks."
        )
    } else {
        format!(
            "{lost_count} accepted events were lost with the gateway {gateway}. They have no Observation, or were not forwarded: ask the sender to deliver them again."
        )
    };
    let event = Event {
        type_: EventType::Warning,
        reason: "EventsGivenUp".to_owned(),
        note: Some(note),
        action: "Abandon".to_owned(),
        secondary: None,
    };
    let recorder = Recorder::new(client.clone(), reporter);
    recorder.publish(&event, &ingestor.object_ref(&())).await
}
