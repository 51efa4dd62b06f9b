//! `zen-fabric status`: shows the gateways, the store and the waiting events, and then the fleet as its cores see it.

pub mod overview;
pub mod survey;

mod keys;

use std::io;

use serde::Serialize;

use self::{overview::Overview, survey::Report};
use super::{
    fleet::FleetClient,
    replicas,
    terminal::{or_dash, table},
};
use admin::{
    fleet::{Member, Status, StoredObservations},
    gateway,
    journals::StoreStatus,
};
use api::ingestor::{Follower, Followers, Missing};
use command::{Environment, Exit, Failure, Streams, connection::ClusterFlags, output::Format};

/// The arguments of `zen-fabric status`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    replica_flags: replicas::ReplicaFlags,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Namespace of the fleet's Pods, which are asked if there is no data directory [default: zen-system] [env:
    /// `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let names_cluster = args.cluster.names_cluster() || args.namespace.is_some();
    if names_cluster && args.replica_flags.names_process() {
        return Err(Failure::usage(
            "--data-dir and --admin-url name processes on this machine: remove them, or --context, --kubeconfig and --namespace",
        ));
    }
    let has_data_dir =
        args.replica_flags.names_process() || replicas::data_dir(None, environment)?.exists();
    if names_cluster || !has_data_dir {
        match FleetClient::connect(&args.cluster, args.namespace.as_deref(), None, environment) {
            Ok(fleet) => {
                let report = Box::pin(survey::of_cluster(&fleet)).await;
                return print_all(report, args.output, streams);
            }
            Err(error) if names_cluster => return Err(error.into()),
            // Without a kubeconfig, the missing data directory is the error.
            Err(_) => {}
        }
    }
    let replicas = args.replica_flags.replicas(environment)?;
    let cores = replicas::core_statuses(&replicas).await;
    // If the process is a gateway, its own status is shown in full.
    if cores.is_err()
        && let Some(gateway) = replicas::gateway_status(&replicas).await
    {
        match args.output {
            Format::Json => streams.print_json(&gateway)?,
            Format::Text => print_gateway(&gateway, streams.out)?,
        }
        return Ok(Exit::Success);
    }
    let cores = cores.map(|answers| answers.into_iter().map(|(_, status)| status).collect());
    let is_one_core = cores.is_ok() && replicas.len() == 1;
    let survey = survey::of_processes(&args.replica_flags, is_one_core, environment);
    let overview = Box::pin(survey).await?;
    let report = Report {
        overview,
        cores: survey::merge_cores(cores.map_err(Failure::from)),
        warnings: Vec::new(),
    };
    print_all(report, args.output, streams)
}

/// The output of `-o json`.
#[derive(Serialize)]
struct Combined<'a> {
    #[serde(flatten)]
    overview: &'a Overview,
    #[serde(flatten)]
    fleet: Option<&'a Status>,
}

/// Prints all that is known, and then fails if no core has answered.
fn print_all(report: Report, format: Format, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    for warning in &report.warnings {
        writeln!(streams.err, "warning: {warning}")?;
    }
    let (overview, merged) = (&report.overview, report.cores);
    let fleet = merged.as_ref().ok();
    match (format, fleet) {
        // Nothing of a fleet is there, so the namespace or the folder is probably wrong.
        (_, None) if overview.gateways.is_empty() => {}
        (Format::Json, _) => streams.print_json(&Combined { overview, fleet })?,
        (Format::Text, None) => write!(streams.out, "{overview}")?,
        (Format::Text, Some(fleet)) => {
            writeln!(streams.out, "{overview}")?;
            print_fleet(fleet, streams.out)?;
        }
    }
    merged.map(|_| Exit::Success)
}

fn print_gateway(gateway: &gateway::Status, out: &mut dyn io::Write) -> io::Result<()> {
    writeln!(out, "gateway   {}", gateway.gateway)?;
    let unready_reasons = &gateway.waits;
    if unready_reasons.is_empty() {
        writeln!(out, "events    are accepted")?;
    }
    for why in unready_reasons {
        writeln!(out, "not ready {why}")?;
    }
    let mib = |bytes: u64| bytes.div_ceil(1 << 20);
    writeln!(
        out,
        "journal   {} events wait, {} dead letters, {} of {} MiB used",
        gateway.waiting,
        gateway.letters,
        mib(gateway.used_bytes),
        mib(gateway.limit_bytes)
    )?;
    if let Some(store) = &gateway.store {
        print_store(store, out)?;
    }
    writeln!(
        out,
        "\nFor the whole fleet, run `zen-fabric status` with your kubeconfig."
    )
}

fn print_store(store: &StoreStatus, out: &mut dyn io::Write) -> io::Result<()> {
    match &store.problem {
        Some(problem) if store.available => {
            writeln!(out, "store     is available, but: {problem}")?;
        }
        Some(problem) => writeln!(out, "store     can't be used: {problem}")?,
        None if store.available => writeln!(out, "store     is available")?,
        None => writeln!(out, "store     takes no new events from this gateway")?,
    }
    writeln!(
        out,
        "local     {} waiting events and dead letters are in this gateway's local journal",
        store.local_waiting
    )?;
    if let Some(copies) = &store.second_copies {
        writeln!(out, "copies to {}", overview::copies_to(copies))?;
    }
    for external in &store.external {
        writeln!(out, "external  {}", overview::describe_external(external))?;
    }
    write!(out, "{}", keys::describe(&[Some(store)]))?;
    for warning in &store.warnings {
        writeln!(out, "warning   {warning}")?;
    }
    for cache in &store.set_aside {
        let (name, bytes, reason) = (&cache.name, cache.bytes, &cache.reason);
        writeln!(
            out,
            "aside     set-aside/{name} ({bytes} bytes) may be the only copy of events: {reason}"
        )?;
    }
    let rows = store.journals.iter().map(|journal| {
        [
            journal.name.clone(),
            format!("{:?}", journal.state),
            journal.holder.clone(),
            journal.epoch.to_string(),
            journal.waiting.to_string(),
            journal
                .format
                .map_or_else(|| "-".to_owned(), |it| it.to_string()),
            journal.problem.clone().unwrap_or_default(),
        ]
    });
    let head = [
        "JOURNAL", "STATE", "HOLDER", "EPOCH", "WAITING", "FORMAT", "",
    ];
    write!(out, "\n{}", table(head, rows))
}

/// Prints a summary of the fleet, a table of its cores, and a table of sources (Ingestors that watch objects or logs).
/// `status.missing` has the gateways that don't answer, and `sources.first` only the beginning of a long list.
fn print_fleet(status: &Status, out: &mut dyn io::Write) -> io::Result<()> {
    let (members, sources) = (&status.members, &status.sources);
    writeln!(out, "fleet     {}, region {}", status.fleet, status.region)?;
    match status.leader.as_ref().zip(status.term) {
        Some((leader, term)) => writeln!(out, "leader    {leader}, term {term}")?,
        None => writeln!(out, "leader    none")?,
    }
    writeln!(out, "map       {}", describe_map(status))?;
    let backlog: u64 = members.iter().filter_map(|member| member.backlog).sum();
    let events = |missing: &Missing| u64::try_from(missing.events).unwrap_or(0);
    let missing_backlog: u64 = status.missing.iter().map(events).sum();
    writeln!(
        out,
        "backlog   {} for cores, or in missing gateways",
        backlog.saturating_add(missing_backlog)
    )?;
    for missing in &status.missing {
        writeln!(out, "missing   {}", describe_missing(missing))?;
    }
    let StoredObservations { count, limit } = status.observations;
    if limit > 0 {
        writeln!(out, "stored    {count} of at most {limit} Observations")?;
    }
    if sources.count > 0 {
        let Followers { count, behind, .. } = sources;
        writeln!(out, "sources   {count} inside the cluster, {behind} behind")?;
    }
    for reason in &status.waits {
        writeln!(out, "not ready {reason}")?;
    }
    let head = [
        "REPLICA", "STATE", "ZONE", "BUILD", "BUCKETS", "EPOCHS", "GATE", "LINK", "BACKLOG", "",
    ];
    write!(out, "\n{}", table(head, members.iter().map(member_row)))?;
    let unlisted = sources.count.saturating_sub(sources.first.len());
    if !sources.first.is_empty() {
        let head = ["SOURCE", "SEEN", "BEHIND SINCE", "MAY HAVE MISSED"];
        let rows = sources.first.iter().map(source_row);
        write!(out, "\n{}", table(head, rows))?;
        if unlisted > 0 {
            writeln!(out, "and {unlisted} more: `kubectl get ingestors -A`")?;
        }
    } else if unlisted > 0 {
        writeln!(out, "\nsources by name: `kubectl get ingestors -A`")?;
    }
    Ok(())
}

/// Says how many buckets have an owner.
pub fn describe_map(status: &Status) -> String {
    let owned: usize = status.members.iter().map(|member| member.buckets).sum();
    let unowned = usize::from(status.buckets).saturating_sub(owned);
    format!(
        "version {}: {owned} of {} buckets owned, {unowned} by nobody, {} moving",
        status.version, status.buckets, status.moving
    )
}

pub fn describe_missing(missing: &Missing) -> String {
    format!(
        "gateway {} since {}: {} accepted events wait in its journal",
        missing.gateway, missing.since, missing.events
    )
}

/// Returns the table row of an Ingestor that watches objects or logs: its name, how many changes or lines it has seen,
/// since when it lags, and the kind and end of the last gap in which it may have missed some.
fn source_row(source: &Follower) -> [String; 4] {
    let last_gap = source.last_gap.as_ref();
    [
        format!("{}/{}", source.namespace, source.ingestor),
        source.seen.to_string(),
        or_dash(source.behind_since.as_ref()),
        or_dash(last_gap.map(|gap| format!("{:?} until {}", gap.missed, gap.until))),
    ]
}

/// Returns the table row of a core. `holder` is its `pod#incarnation`, `epochs` the `ShardMap` versions that assigned
/// its buckets, `gate` whether it may write, and `link` whether the answering core reaches it.
fn member_row(member: &Member) -> [String; 10] {
    let mut epochs = member.epochs.keys();
    let epochs = match (epochs.next(), epochs.next_back()) {
        (Some(first), Some(last)) => format!("{first}…{last}"),
        (only, _) => or_dash(only),
    };
    [
        member.holder.clone(),
        member.state.clone(),
        member.zone.clone(),
        member.build.clone(),
        member.buckets.to_string(),
        epochs,
        or_dash(member.gate.as_ref()),
        or_dash(member.link.as_ref()),
        or_dash(member.backlog),
        if member.leads { "leader" } else { "" }.to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prints_gateway_status() {
        let gateway = gateway::Status {
            gateway: "https://hooks.example.com".to_owned(),
            waits: vec!["journal: it is full".to_owned()],
            waiting: 1_271,
            letters: 2,
            used_bytes: 7 << 20,
            limit_bytes: 8 << 20,
            ..gateway::Status::default()
        };
        let mut out = Vec::new();
        print_gateway(&gateway, &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let head = "\
gateway   https://hooks.example.com
not ready journal: it is full
journal   1271 events wait, 2 dead letters, 7 of 8 MiB used
";
        assert!(text.starts_with(head), "{text}");
    }

    #[test]
    fn prints_the_store() {
        let store = json!({
            "available": false, "problem": "no answer", "localWaiting": 7,
            "external": [{ "name": "eu", "state": "Stopped", "waiting": 3 }],
            "journals": [
                { "name": "gw-0", "holder": "gw-0", "epoch": 2, "waiting": 10, "state": "Own", "format": 2 },
                { "name": "gw-1", "holder": "gw-2", "epoch": 5, "waiting": 0, "state": "Unserved", "problem": "no room" },
            ],
        });
        let mut out = Vec::new();
        print_store(&serde_json::from_value(store).unwrap(), &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "\
store     can't be used: no answer
local     7 waiting events and dead letters are in this gateway's local journal
external  eu is Stopped; its heads count 3 waiting events

JOURNAL  STATE     HOLDER  EPOCH  WAITING  FORMAT
gw-0     Own       gw-0    2      10       2
gw-1     Unserved  gw-2    5      0        -       no room
"
        );
    }

    #[test]
    fn prints_fleet_status() {
        let member = |pod: &str, leads: bool, backlog: Option<u64>| {
            json!({
                "pod": pod, "holder": format!("{pod}#1"), "state": "Active", "zone": "a", "build": "0.8.0",
                "leads": leads, "buckets": 512, "epochs": { "3": "0-511", "9": "700" },
                "gate": "open", "backlog": backlog,
            })
        };
        let time = "2026-01-01T00:00:00Z";
        let lagging = json!({
            "namespace": "team-a", "ingestor": "warnings", "seen": 1271, "behindSince": time,
            "lastGap": { "missed": "Deletions", "since": time, "until": time },
        });
        let healthy = json!({ "namespace": "team-a", "ingestor": "errors", "seen": 1271 });
        let status = json!({
            "fleet": "zen", "region": "eu", "pod": "core-0", "leader": "core-0#1", "term": 4,
            "version": 9, "buckets": 1024, "moving": 0,
            "members": [member("core-0", true, Some(2)), member("core-10", false, None)],
            "missing": [{ "gateway": "gateway-1", "since": time, "events": 1271 }],
            "observations": { "count": 1271, "limit": 500_000 },
            "sources": { "count": 12, "behind": 1, "first": [lagging, healthy] },
            "waits": ["core-2 waits for fleet: reasons"],
        });
        let status: Status = serde_json::from_value(status).unwrap();
        let mut out = Vec::new();
        print_fleet(&status, &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "\
fleet     zen, region eu
leader    core-0#1, term 4
map       version 9: 1024 of 1024 buckets owned, 0 by nobody, 0 moving
backlog   1273 for cores, or in missing gateways
missing   gateway gateway-1 since 2026-01-01T00:00:00Z: 1271 accepted events wait in its journal
stored    1271 of at most 500000 Observations
sources   12 inside the cluster, 1 behind
not ready core-2 waits for fleet: reasons

REPLICA    STATE   ZONE  BUILD  BUCKETS  EPOCHS  GATE  LINK  BACKLOG
core-0#1   Active  a     0.8.0  512      3…9     open  -     2        leader
core-10#1  Active  a     0.8.0  512      3…9     open  -     -

SOURCE           SEEN  BEHIND SINCE          MAY HAVE MISSED
team-a/warnings  1271  2026-01-01T00:00:00Z  Deletions until 2026-01-01T00:00:00Z
team-a/errors    1271  -                     -
and 10 more: `kubectl get ingestors -A`
"
        );
    }
}
