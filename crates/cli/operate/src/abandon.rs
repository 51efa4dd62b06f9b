//! `zen-fabric abandon`: gives up the events of a gateway that never comes back.
//!
//! They are only removed from the statuses, and ordered events stop waiting for them. If the gateway returns with its volume, its events are still processed.

use std::collections::BTreeSet;

use jiff::Timestamp;
use kube::{
    Api, Client, Resource as _, ResourceExt as _,
    api::{Patch, PatchParams},
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use serde_json::json;

use crate::{
    absences::{Absence, Statuses, awaited_by, full_name, server_time},
    journals::LOCAL_SUFFIX,
};
use api::{
    Destination, Ingestor,
    destination::{ABANDONED_ANNOTATION, abandoned_journals},
    ingestor::Waiting,
};
use command::{Environment, Exit, Failure, Streams, connection::ClusterFlags, output::Format};
use ops::kube::{FIELD_MANAGER, failure::Failure as ApiFailure};
use resources::status::{self, Target};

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
    #[error(
        "no gateway {gateway} is missing with events{}. The statuses list a gateway after up to 2 minutes of silence",
        missing_hint(.missing)
    )]
    NotMissing {
        gateway: String,
        missing: BTreeSet<String>,
    },
    #[error(
        "gateway {gateway} has been silent only since {since}: it may still come back. Try again from {from}"
    )]
    TooSoon {
        gateway: String,
        since: Timestamp,
        from: Timestamp,
    },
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
    #[error(
        "cannot end the wait of the ordered events for destination {destination}: use a kubeconfig that may patch destinations"
    )]
    OrderRefused {
        destination: String,
        #[source]
        source: Box<kube::Error>,
    },
}

/// Returns the names of the missing gateways, for a user who has mistyped one.
fn missing_hint(missing: &BTreeSet<String>) -> String {
    if missing.is_empty() {
        return String::new();
    }
    let names: Vec<_> = missing.iter().map(String::as_str).collect();
    format!("; these are: {}", names.join(", "))
}

/// Gives up the events that wait in a long-missing gateway, by removing them from the status of each Ingestor.
/// Destinations whose ordered events wait for it get an annotation, on which their cores end the wait.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (client, _) = args.cluster.connect(environment)?;
    let gateway = &args.gateway;
    let statuses = Statuses::read(&client).await?;
    let (journals, now) = lost_journals(&client, gateway, &statuses.absences()).await?;
    let (mut total_events, mut by_ingestor) = (0_i64, serde_json::Map::new());
    for ingestor in statuses.ingestors {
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
    let is_lost = |it: &Absence| {
        let is_known_as_lost = it.log.as_ref().is_some_and(|log| journals.contains(log));
        it.gateway == *gateway && (is_known_as_lost || it.abandonable_from() <= now)
    };
    let mut released = Vec::new();
    for destination in &statuses.destinations {
        if let Some(since) = awaited_by(destination)
            .filter(is_lost)
            .map(|it| it.since)
            .max()
        {
            end_wait(&client, destination, gateway, since).await?;
            let name = full_name(destination);
            writeln!(
                streams.for_people(args.output),
                "{name}: its ordered events go on without this gateway"
            )?;
            released.push(name);
        }
    }
    let is_upper_bound = may_have_second_copies(gateway);
    if args.output == Format::Json {
        streams.print_json(&json!({
            "gateway": gateway, "events": total_events, "ingestors": by_ingestor, "isUpperBound": is_upper_bound,
            "orderedDestinations": released,
        }))?;
        return Ok(Exit::Success);
    }
    if by_ingestor.is_empty() {
        writeln!(
            streams.out,
            "gave up gateway {gateway}. No Ingestor counts events as missing with it yet, although some may be: if `zen-fabric check` names it later, run this again"
        )?;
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

/// Returns the ids of the gateway's journals that can be given up, and the API server's time. Fails if none can.
async fn lost_journals(
    client: &Client,
    gateway: &str,
    absences: &[Absence],
) -> Result<(BTreeSet<String>, Timestamp), Error> {
    let own = || absences.iter().filter(|it| it.gateway == gateway);
    let gateway = gateway.to_owned();
    let Some(first) = own().min_by_key(|it| it.abandonable_from()) else {
        let missing = absences.iter().map(|it| it.gateway.clone()).collect();
        return Err(Error::NotMissing { gateway, missing });
    };
    let now = server_time(client).await.ok_or(Error::NoTime)?;
    let (since, from) = (first.since, first.abandonable_from());
    if now < from {
        return Err(Error::TooSoon {
            gateway,
            since,
            from,
        });
    }
    let lost = own().filter(|it| it.abandonable_from() <= now);
    Ok((lost.filter_map(|it| it.log.clone()).collect(), now))
}

/// Notes in a Destination that its ordered events needn't wait for the journal that has been silent `since`.
async fn end_wait(
    client: &Client,
    destination: &Destination,
    gateway: &str,
    since: Timestamp,
) -> Result<(), Error> {
    let since = since.to_string();
    let mut abandoned = abandoned_journals(&destination.metadata);
    let awaited = || {
        destination
            .status
            .iter()
            .flat_map(|it| &it.awaited_journals)
    };
    abandoned.retain(|name, _| awaited().any(|it| it.gateway == *name));
    abandoned.insert(gateway, &since);
    let entries: Vec<_> = abandoned
        .iter()
        .map(|(name, since)| format!("{name}={since}"))
        .collect();
    let patch =
        json!({ "metadata": { "annotations": { ABANDONED_ANNOTATION: entries.join(",") } } });
    let api: Api<Destination> =
        Api::namespaced(client.clone(), &destination.namespace().unwrap_or_default());
    let params = PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    };
    match api
        .patch(&destination.name_any(), &params, &Patch::Merge(patch))
        .await
    {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        Err(error) => Err(Error::OrderRefused {
            destination: full_name(destination),
            source: Box::new(error),
        }),
    }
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
