//! `zen-fabric status`: shows the state of the fleet, as its cores see it.

use std::io;

use super::replicas;
use api::ingestor::{Follower, Followers, Missing};
use command::{
    Environment, Exit, Failure, Streams,
    output::{self, Format},
};
use ops::admin::{
    fleet::{Member, Status, StoredObservations},
    gateway,
};

/// The arguments of `zen-fabric status`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    replica_flags: replicas::ReplicaFlags,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

#[derive(Debug, thiserror::Error)]
#[error("no core answers")]
struct NoCoreAnswers;

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let dirs = args.replica_flags.dirs(environment)?;
    let answers = match replicas::core_statuses(&args.replica_flags, &dirs).await {
        Ok(answers) => answers,
        // A gateway knows nothing of the fleet, and something of itself.
        Err(failure) => {
            let Some(gateway) = replicas::gateway_status(&args.replica_flags, &dirs).await else {
                return Err(failure);
            };
            match args.output {
                Format::Json => streams.print_json(&gateway)?,
                Format::Text => print_gateway(&gateway, streams.out)?,
            }
            return Ok(Exit::Success);
        }
    };
    let answers = answers.into_iter().map(|(_, status)| status).collect();
    let status = Status::merged(answers).ok_or(NoCoreAnswers)?;
    match args.output {
        Format::Json => streams.print_json(&status)?,
        Format::Text => print_fleet(&status, streams.out)?,
    }
    Ok(Exit::Success)
}

fn print_gateway(gateway: &gateway::Status, out: &mut dyn io::Write) -> io::Result<()> {
    writeln!(out, "gateway   {}", gateway.gateway)?;
    if gateway.waits.is_empty() {
        writeln!(out, "events    are accepted")?;
    }
    for why in &gateway.waits {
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
    writeln!(
        out,
        "\nThis gateway doesn't know the fleet: run this in a core's Pod, or use `zen-fabric ring show`."
    )
}

fn print_fleet(status: &Status, out: &mut dyn io::Write) -> io::Result<()> {
    let Status {
        fleet,
        region,
        leader,
        term,
        version,
        buckets,
        moving,
        members,
        missing,
        observations,
        sources,
        waits,
        ..
    } = status;
    writeln!(out, "fleet     {fleet}, region {region}")?;
    match (leader, term) {
        (Some(leader), Some(term)) => writeln!(out, "leader    {leader}, term {term}")?,
        (Some(_) | None, _) => writeln!(out, "leader    none")?,
    }
    let owned: usize = members.iter().map(|member| member.buckets).sum();
    let unowned = usize::from(*buckets).saturating_sub(owned);
    writeln!(
        out,
        "map       version {version}: {owned} of {buckets} buckets owned, {unowned} by nobody, {moving} moving"
    )?;
    let backlog: u64 = members.iter().filter_map(|member| member.backlog).sum();
    let events = |missing: &Missing| u64::try_from(missing.events).unwrap_or(0);
    let missing_backlog: u64 = missing.iter().map(events).sum();
    writeln!(out, "backlog   {}", backlog.saturating_add(missing_backlog))?;
    for Missing {
        gateway,
        since,
        events,
    } in missing
    {
        writeln!(
            out,
            "missing   gateway {gateway} since {since}: {events} accepted events wait on its volume"
        )?;
    }
    let StoredObservations { count, limit } = observations;
    if *limit > 0 {
        writeln!(out, "stored    {count} of at most {limit} Observations")?;
    }
    if sources.count > 0 {
        let Followers { count, behind, .. } = sources;
        writeln!(out, "sources   {count} inside the cluster, {behind} behind")?;
    }
    for line in waits {
        writeln!(out, "not ready {line}")?;
    }
    writeln!(out)?;
    let head = [
        "REPLICA", "STATE", "ZONE", "BUILD", "BUCKETS", "EPOCHS", "GATE", "LINK", "BACKLOG", "",
    ];
    write!(out, "{}", table(head, members.iter().map(member_row)))?;
    if !sources.first.is_empty() {
        writeln!(out)?;
        let head = ["SOURCE", "SEEN", "BEHIND SINCE", "MAY HAVE MISSED"];
        write!(
            out,
            "{}",
            table(head, sources.first.iter().map(follower_row))
        )?;
    }
    let unlisted = sources.count.saturating_sub(sources.first.len());
    if unlisted > 0 {
        let label = if sources.first.is_empty() {
            "\nsources by name".to_owned()
        } else {
            format!("and {unlisted} more")
        };
        writeln!(out, "{label}: `kubectl get ingestors -A`")?;
    }
    Ok(())
}

fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let head = std::iter::once(head.map(str::to_owned));
    output::table(&head.chain(rows).collect::<Vec<_>>())
}

fn dash() -> String {
    "-".to_owned()
}

/// Returns the table row of an Ingestor that follows objects or logs of the cluster.
fn follower_row(follower: &Follower) -> [String; 4] {
    let last_gap = follower.last_gap.as_ref();
    [
        format!("{}/{}", follower.namespace, follower.ingestor),
        follower.seen.to_string(),
        follower.behind_since.clone().unwrap_or_else(dash),
        last_gap.map_or_else(dash, |gap| format!("{:?} until {}", gap.missed, gap.until)),
    ]
}

fn member_row(member: &Member) -> [String; 10] {
    let epochs = match (
        member.epochs.first_key_value(),
        member.epochs.last_key_value(),
    ) {
        (Some((first, _)), Some((last, _))) if first != last => format!("{first}…{last}"),
        (Some((only, _)), _) => only.to_string(),
        (None, _) => dash(),
    };
    [
        member.holder.clone(),
        member.state.clone(),
        member.zone.clone(),
        member.build.clone(),
        member.buckets.to_string(),
        epochs,
        member.gate.clone().unwrap_or_else(dash),
        member.link.clone().unwrap_or_else(dash),
        member.backlog.map_or_else(dash, |count| count.to_string()),
        if member.leads { "leader" } else { "" }.to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use api::ingestor::{Gap, Missed};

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
        assert!(
            text.starts_with(
                "\
gateway   https://hooks.example.com
not ready journal: it is full
journal   1271 events wait, 2 dead letters, 7 of 8 MiB used
"
            ),
            "{text}"
        );
    }

    #[test]
    fn prints_fleet_status() {
        let member = |pod: &str, leads, backlog| Member {
            pod: pod.to_owned(),
            holder: format!("{pod}#1"),
            state: "Active".to_owned(),
            zone: "a".to_owned(),
            build: "0.1.0".to_owned(),
            leads,
            buckets: 512,
            epochs: BTreeMap::from([(3, "0-511".to_owned()), (9, "700".to_owned())]),
            link: None,
            gate: Some("open".to_owned()),
            backlog,
        };
        let time = || "2026-01-01T00:00:00Z".to_owned();
        let late = Follower {
            namespace: "team-a".to_owned(),
            ingestor: "warnings".to_owned(),
            seen: 1271,
            behind_since: Some(time()),
            last_gap: Some(Gap {
                missed: Missed::Deletions,
                since: time(),
                until: time(),
            }),
        };
        let well = Follower {
            ingestor: "errors".to_owned(),
            behind_since: None,
            last_gap: None,
            ..late.clone()
        };
        let status = Status {
            fleet: "zen".to_owned(),
            region: "eu".to_owned(),
            leader: Some("core-0#1".to_owned()),
            term: Some(4),
            version: 9,
            buckets: 1024,
            members: vec![
                member("core-0", true, Some(2)),
                member("core-10", false, None),
            ],
            missing: vec![Missing {
                gateway: "gateway-1".to_owned(),
                since: "2026-01-01T00:00:00Z".to_owned(),
                events: 1271,
            }],
            observations: StoredObservations {
                count: 1271,
                limit: 500_000,
            },
            sources: Followers {
                count: 12,
                behind: 1,
                first: vec![late, well],
            },
            waits: vec!["core-2 waits for fleet: reasons".to_owned()],
            ..Status::default()
        };
        let mut out = Vec::new();
        print_fleet(&status, &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "\
fleet     zen, region eu
leader    core-0#1, term 4
map       version 9: 1024 of 1024 buckets owned, 0 by nobody, 0 moving
backlog   1273
missing   gateway gateway-1 since 2026-01-01T00:00:00Z: 1271 accepted events wait on its volume
stored    1271 of at most 500000 Observations
sources   12 inside the cluster, 1 behind
not ready core-2 waits for fleet: reasons

REPLICA    STATE   ZONE  BUILD  BUCKETS  EPOCHS  GATE  LINK  BACKLOG
core-0#1   Active  a     0.1.0  512      3…9     open  -     2        leader
core-10#1  Active  a     0.1.0  512      3…9     open  -     -

SOURCE           SEEN  BEHIND SINCE          MAY HAVE MISSED
team-a/warnings  1271  2026-01-01T00:00:00Z  Deletions until 2026-01-01T00:00:00Z
team-a/errors    1271  -                     -
and 10 more: `kubectl get ingestors -A`
"
        );
    }
}
