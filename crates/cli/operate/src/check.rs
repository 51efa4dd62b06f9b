//! `zen-fabric check`: checks whether a fleet is healthy, and says so by one exit code.
//!
//! It reads the Kubernetes API and each gateway's and core's metrics: directly from a Pod, else via the API server.

mod api_server;
mod console_roles;
mod egress;
mod exempt;
mod grants;
mod history_size;
mod incoming;
pub mod leader;
mod lost_nodes;
pub mod metrics;
pub mod missing_journals;
pub mod objects;
mod observation_limit;
mod open;
mod orphaned_letters;
mod processes;
mod regions;
mod release;
pub mod repeats;
mod reverts;
pub mod second_copies;
mod store;
mod team;
pub mod team_gateways;

use std::{collections::BTreeSet, io, time::Duration};

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt as _, api::ListParams};
use serde::Serialize;

use self::{
    leader::{LeaseWatch, MIN_LEASE_TIMEOUT},
    orphaned_letters::OrphanedLetters,
    regions::OtherRegions,
};
use super::{
    fleet::{Fleet, FleetClient},
    replicas,
};
use api::tenant;
use base::time::{Clock as _, SystemClock};
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterAccess, ClusterFlags},
    output::Format,
};
use coordination::records::{Grant, Life, MemberRecord, MemberState, ShardMapSpec};
use ops::{
    kube::fence::{self, POLICY},
    trial,
};
use resources::health::DetailedReport;

/// Interval at which `zen-fabric check` reads the leader's Lease until it is renewed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The arguments of `zen-fabric check`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Namespace of the fleet's `ShardMap` and Leases, or of a team whose objects alone are checked [default: zen-system, or the context's if you may not read the fleet there] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap` [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME")]
    fleet: Option<String>,
    /// Check the metrics of this process, such as <http://POD:8081>; may be given several times [default: each
    /// gateway and core of the chart]
    #[arg(long, value_name = "URL")]
    metrics_url: Vec<String>,
    /// Minimum remaining validity of each certificate
    #[arg(long, value_name = "TIME", default_value = "48h", value_parser = replicas::duration)]
    certificates: Duration,
    /// How long to wait until the fleet is healthy: it may be replacing a Pod
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = replicas::duration)]
    timeout: Duration,
    /// Only print notes about Ingestors, Destinations, rules and other regions that don't work, and don't fail for them [env:
    /// `ZEN_FABRIC_ONLY_FLEET=true`]
    #[arg(long)]
    only_fleet: bool,
    /// Also let each ready gateway forward a test event. This creates and removes the objects of a drill [env:
    /// `ZEN_FABRIC_FORWARD=true`]
    #[arg(long)]
    forward: bool,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

impl Args {
    fn is_only_fleet(&self, environment: &Environment) -> bool {
        self.only_fleet || command::variable(environment, "ZEN_FABRIC_ONLY_FLEET") == Some("true")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub ok: bool,
    /// Description of what the check found right, or of what is wrong and what to do.
    pub text: String,
}

impl Finding {
    pub fn passed(text: impl Into<String>) -> Self {
        finding(true, text, "")
    }

    pub fn failed(text: impl Into<String>) -> Self {
        finding(false, "", text)
    }
}

/// Creates a finding with the text `if_ok` or `if_not`, according to `ok`.
pub fn finding(ok: bool, if_ok: impl Into<String>, if_not: impl Into<String>) -> Finding {
    let text = if ok { if_ok.into() } else { if_not.into() };
    Finding { ok, text }
}

/// Repeats all checks until they pass or `--timeout` is over, and prints the findings of the last round.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
    check_forwarding: impl AsyncFnOnce(
        &FleetClient,
        bool,
        &mut Streams<'_>,
    ) -> Result<Vec<Finding>, Failure>,
) -> Result<Exit, Failure> {
    let deadline = SystemClock.instant() + args.timeout;
    let mut team_check = team::TeamCheck::new(&args.cluster, environment);
    let status = crate::terminal::StatusLine::new();
    let (mut findings, mut notes) = loop {
        // Standard error is buffered, so that only the last round's notes are printed. Both handles of standard output,
        // `out` and `told`, are discarded.
        let mut notes = Vec::new();
        let mut quiet = Streams {
            input: &mut io::empty(),
            out: &mut io::sink(),
            told: Box::new(io::sink()),
            err: &mut notes,
        };
        let findings = Box::pin(run_checks(args, environment, &mut team_check, &mut quiet)).await?;
        let healthy = findings.iter().all(|finding| finding.ok);
        if healthy || SystemClock.instant() >= deadline {
            status.clear();
            break (findings, notes);
        }
        status.show("A check fails. Waiting for it to pass; --timeout=0s doesn't wait");
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    // Not in each round, since the lists may be long. The first finding says whether the cluster answers.
    if !args.is_only_fleet(environment) && findings.first().is_some_and(|it| it.ok) {
        let (namespace, name) = (args.namespace.as_deref(), args.fleet.as_deref());
        let fleet = FleetClient::connect(&args.cluster, namespace, name, environment)?;
        let team = team::namespace(&fleet, namespace, environment).await;
        match Box::pin(open::check(&fleet.client, team)).await {
            Ok(count) => findings.extend(count),
            Err(note) => notes.extend(format!("note: {note}\n").bytes()),
        }
        for note in Box::pin(reverts::notes(&fleet.client, team)).await {
            notes.extend(format!("note: {note}\n").bytes());
        }
    }
    if args.forward || command::variable(environment, "ZEN_FABRIC_FORWARD") == Some("true") {
        let (namespace, name) = (args.namespace.as_deref(), args.fleet.as_deref());
        let fleet = FleetClient::connect(&args.cluster, namespace, name, environment)?;
        let runs_in_cluster = args.cluster.access(environment) == Some(ClusterAccess::Pod);
        findings.extend(Box::pin(check_forwarding(&fleet, runs_in_cluster, streams)).await?);
    }
    let healthy = findings.iter().all(|finding| finding.ok);
    match args.output {
        Format::Json => {
            streams.err.write_all(&notes)?;
            let result = serde_json::json!({ "healthy": healthy, "findings": findings });
            streams.print_json(&result)?;
        }
        Format::Text => print_text(&findings, &notes, streams)?,
    }
    Ok(Exit::from_success(healthy))
}

/// Prints what is right, then the notes, and last what fails, since the end of the output stays on the screen.
fn print_text(findings: &[Finding], notes: &[u8], streams: &mut Streams<'_>) -> io::Result<()> {
    for passed in findings.iter().filter(|finding| finding.ok) {
        writeln!(streams.out, "ok    {}", passed.text)?;
    }
    streams.out.flush()?;
    streams.err.write_all(notes)?;
    for failed in findings.iter().filter(|finding| !finding.ok) {
        writeln!(streams.out, "FAIL  {}", failed.text)?;
    }
    Ok(())
}

async fn run_checks(
    args: &Args,
    environment: &Environment,
    team_check: &mut team::TeamCheck<'_>,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let (namespace, name) = (args.namespace.as_deref(), args.fleet.as_deref());
    let fleet_client = FleetClient::connect(&args.cluster, namespace, name, environment)?;
    let only_fleet = args.is_only_fleet(environment);
    if !only_fleet && let Some(team) = team::namespace(&fleet_client, namespace, environment).await
    {
        let (findings, notes) = Box::pin(team_check.run(&fleet_client.client, team)).await;
        for note in notes {
            writeln!(streams.err, "note: {note}")?;
        }
        return Ok(findings);
    }
    let lease_timeout = args.timeout.max(MIN_LEASE_TIMEOUT);
    let mut findings = check_fleet(&fleet_client, lease_timeout, streams).await?;
    let has_leader = findings.first().is_some_and(|leader| leader.ok);
    findings.extend(Box::pin(lost_nodes::check(&fleet_client, SystemClock.now())).await);
    findings.extend(incoming::check_services(&fleet_client).await);
    let client = &fleet_client.client;
    let grant_notes = grants::cross_namespace_notes(&fleet_client).await;
    let egress_notes = egress::blocked_service_notes(&fleet_client).await;
    let api_server_notes = Box::pin(api_server::blocked_address_notes(&fleet_client)).await;
    let listing_notes = egress::listed_own_service_notes(&fleet_client).await;
    for note in grant_notes
        .into_iter()
        .chain(egress_notes.unwrap_or_default())
        .chain(api_server_notes)
        .chain(egress::no_policy_note(&fleet_client).await)
        .chain(listing_notes.unwrap_or_default())
    {
        writeln!(streams.err, "note: {note}")?;
    }
    // An error is ignored: `objects::judge` reports it if Ingestors can't be listed.
    let (of_endpoints, closed) = incoming::check_endpoints(client).await.unwrap_or_default();
    let report = DetailedReport::read(client, None, SystemClock.now()).await;
    let (mut of_objects, mut notes) = objects::judge(&report, &closed);
    if !has_leader {
        notes.push(distrust_statuses(&mut of_objects));
    }
    if only_fleet {
        notes.extend(take_failures(&mut of_objects));
    }
    let sizes = history_size::note(&fleet_client, &report.health, SystemClock.now());
    notes.extend(Box::pin(sizes).await);
    notes.extend(repeats::notes(client, None, SystemClock.now()).await);
    findings.extend(of_endpoints.into_iter().chain(of_objects));
    for note in notes {
        writeln!(streams.err, "note: {note}")?;
    }
    findings.extend(check_namespace_annotations(client).await);
    findings.extend(observation_limit::check(&fleet_client).await);
    findings.extend(Box::pin(console_roles::check(&fleet_client, only_fleet, streams)).await?);
    let mut orphans = OrphanedLetters::default();
    let mut regions = OtherRegions::default();
    let of_processes = processes::check(
        args,
        environment,
        &fleet_client,
        &mut orphans,
        &mut regions,
        streams,
    );
    findings.extend(of_processes.await?);
    let (of_orphans, mut notes) = orphans.judge(only_fleet);
    let (mut of_regions, drained) = regions.judge();
    notes.extend(drained);
    // The first region must be installed, and the last one that is left upgraded, while the others are away.
    if only_fleet {
        notes.extend(take_failures(&mut of_regions));
    }
    findings.extend(of_orphans.into_iter().chain(of_regions));
    for note in notes {
        writeln!(streams.err, "note: {note}")?;
    }
    Ok(findings)
}

/// Removes the passed findings, since a status that no core updates stays healthy. Returns a note that says so.
fn distrust_statuses(findings: &mut Vec<Finding>) -> String {
    findings.retain(|finding| !finding.ok);
    "without a leader, statuses may be out of date: `zen-fabric status` asks the gateways what waits and fails".to_owned()
}

/// Removes the failed findings, and returns their texts.
fn take_failures(findings: &mut Vec<Finding>) -> Vec<String> {
    let failed = findings.extract_if(.., |finding| !finding.ok);
    failed.map(|finding| finding.text).collect()
}

/// Checks the health of a fleet by what the API server knows of it: the leader, the Pods, the owners of buckets and
/// missing gateways. `lease_timeout` is how long the leader may take to renew its Lease. The first finding is about
/// the leader.
pub async fn check_fleet(
    fleet_client: &FleetClient,
    lease_timeout: Duration,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let mut findings = vec![check_leader(fleet_client, lease_timeout).await?];
    findings.extend(release::check_rollouts(fleet_client).await);
    findings.extend(missing_journals::check(&fleet_client.client).await);
    match fleet_client.read(streams).await {
        Ok(fleet) => {
            findings.extend(check_members(&fleet));
            if is_trial(&fleet.leases) {
                writeln!(streams.err, "note: {}", trial::NO_REMEDIATIONS)?;
                // It must lack the admission policy, which would refuse its statuses.
                return Ok(findings);
            }
        }
        Err(error) => findings.push(Finding::failed(Failure::from(error).in_one_line())),
    }
    if let Some(exists) = fleet_client.has_policy(POLICY).await {
        findings.push(finding(
            exists,
            format!("the admission policy {POLICY} is installed"),
            fence::missing(),
        ));
    }
    Ok(findings)
}

/// Returns whether `zen-fabric dev` runs all live cores, on a real cluster.
fn is_trial(leases: &[MemberRecord]) -> bool {
    let mut live = leases.iter().filter(|it| it.life == Life::Live).peekable();
    live.peek().is_some() && live.all(|it| it.build.ends_with(trial::BUILD_SUFFIX))
}

/// Checks whether the leader renews its Lease within `timeout`.
async fn check_leader(fleet_client: &FleetClient, timeout: Duration) -> Result<Finding, Failure> {
    let watch = LeaseWatch::default();
    Ok(watch.test(fleet_client, timeout, &SystemClock).await?)
}

/// Returns a finding for each unusable limit in the annotations of Namespaces; none if these may not be listed.
async fn check_namespace_annotations(client: &kube::Client) -> Vec<Finding> {
    let api: Api<Namespace> = Api::all(client.clone());
    let namespaces = api.list_metadata(&ListParams::default()).await;
    let mut findings = Vec::new();
    for namespace in namespaces.map(|list| list.items).unwrap_or_default() {
        let name = namespace.name_any();
        for complaint in tenant::invalid_annotations(namespace.annotations()) {
            findings.push(Finding::failed(format!(
                "gateways ignore an annotation of namespace {name}, and use their flags: {complaint}"
            )));
        }
    }
    findings
}

/// Returns why the statuses of Ingestors may be old: there is no leader, or some buckets have no running core.
pub(super) async fn why_statuses_may_be_stale(
    fleet_client: &FleetClient,
    streams: &mut Streams<'_>,
) -> Result<Option<String>, Failure> {
    let mut finding = check_leader(fleet_client, MIN_LEASE_TIMEOUT).await?;
    if finding.ok {
        finding = check_bucket_owners(&fleet_client.read(streams).await?.map);
    }
    Ok((!finding.ok).then_some(finding.text))
}

/// Checks whether each bucket has an owner that is alive.
pub fn check_bucket_owners(map: &ShardMapSpec) -> Finding {
    let buckets = usize::from(map.buckets);
    let has_live_owner = |grant: &Grant| map.state(&grant.owner).is_some_and(MemberState::lives);
    let owned = map
        .grants
        .values()
        .filter(|grant| has_live_owner(grant))
        .count();
    finding(
        owned == buckets,
        format!("all {buckets} buckets have a running core"),
        format!(
            "{} of {buckets} buckets have no running core: their events wait",
            buckets.saturating_sub(owned)
        ),
    )
}

/// Checks the `ShardMap` and the cores' Leases.
fn check_members(fleet: &Fleet) -> Vec<Finding> {
    let moving = fleet.map.moves.len();
    vec![
        check_bucket_owners(&fleet.map),
        finding(
            moving == 0,
            "no bucket is moving",
            format!(
                "{moving} buckets are moving: a core has joined or is leaving; check again in a minute"
            ),
        ),
        check_cores_active(&fleet.map),
        check_same_build(&fleet.leases),
    ]
}

fn check_cores_active(map: &ShardMapSpec) -> Finding {
    let (mut active, mut inactive) = (0, Vec::new());
    for (pod, member) in &map.members {
        match member.state {
            MemberState::Active => active += 1,
            // Dead cores stay in the ShardMap for a while. `check_bucket_owners` reports their buckets.
            MemberState::Down => {}
            MemberState::Draining | MemberState::Unreachable => {
                inactive.push(format!("{} is {:?}", pod.0, member.state));
            }
        }
    }
    if !inactive.is_empty() {
        return Finding::failed(inactive.join(", "));
    }
    let summary = format!("{active} cores are active");
    finding(active > 0, summary, "no core is active")
}

fn check_same_build(leases: &[MemberRecord]) -> Finding {
    let live = leases.iter().filter(|lease| lease.life == Life::Live);
    let builds: BTreeSet<&str> = live.map(|lease| &*lease.build).collect();
    match Vec::from_iter(builds).as_slice() {
        [] => Finding::failed(
            "the versions of the cores are unknown, because no Lease of a core can be read",
        ),
        [build] => Finding::passed(format!("every core runs {build}")),
        builds => Finding::failed(format!("cores run different builds: {}", builds.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_statuses_prove_no_health() {
        let mut findings = vec![Finding::passed("0 waiting"), Finding::failed("a")];
        assert!(distrust_statuses(&mut findings).contains("out of date"));
        assert_eq!(findings, [Finding::failed("a")]);
    }

    #[test]
    fn failures_are_printed_last() {
        let findings = [
            Finding::failed("a"),
            Finding::passed("b"),
            Finding::failed("c"),
        ];
        let mut out = Vec::new();
        let mut streams = Streams {
            input: &mut io::empty(),
            out: &mut out,
            told: Box::new(io::sink()),
            err: &mut io::sink(),
        };
        print_text(&findings, b"", &mut streams).unwrap();
        drop(streams);
        assert_eq!(out, b"ok    b\nFAIL  a\nFAIL  c\n");
    }
}
