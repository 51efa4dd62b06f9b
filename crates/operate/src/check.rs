//! `zen-fabric check`: checks whether a fleet is healthy, and says so by one exit code.
//!
//! It reads the Kubernetes API, and the metrics of each gateway and core: from a Pod directly, and from elsewhere
//! through the API server.

mod grants;
mod incoming;
mod metrics;
mod release;

use std::{collections::BTreeSet, io, path::PathBuf, time::Duration};

use futures::future::join_all;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt as _, api::ListParams};
use serde::Serialize;

use super::{
    abandon, admin_pods,
    fleet::{Fleet, FleetClient},
    http as client, replicas,
};
use api::{ingestor::Missing, tenant};
use base::time::{Clock as _, SystemClock};
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterAccess, choose_access},
    output::Format,
};
use coordination::records::{Grant, Life, MemberState, ShardMapSpec};
use ops::kube::fence::{POLICY, missing};

/// Interval at which `zen-fabric check` reads the leader's Lease until it is renewed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Shortest time that the leader gets to renew its Lease, whatever `--timeout` says: it does so every 2 s.
const MIN_LEASE_TIMEOUT: Duration = Duration::from_secs(5);

const METRICS_PATH: &str = "/metrics";

/// The arguments of `zen-fabric check`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Kubeconfig of the cluster [env: `ZEN_FABRIC_KUBECONFIG`, KUBECONFIG] [default: the cluster that this Pod
    /// runs in, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Namespace of the fleet's `ShardMap` and Leases [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap` [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME")]
    fleet: Option<String>,
    /// Check the metrics of this process, such as <http://POD:8081>; may be given several times [default: each
    /// gateway and core of the chart]
    #[arg(long, value_name = "URL")]
    metrics_url: Vec<String>,
    /// Shortest time for which each certificate must still be valid
    #[arg(long, value_name = "TIME", default_value = "48h", value_parser = replicas::duration)]
    certificates: Duration,
    /// How long to wait until the fleet is healthy: it may be just replacing a Pod
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = replicas::duration)]
    timeout: Duration,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// Result of one check of the fleet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) ok: bool,
    /// Description of what the check found right, or of what is wrong and what to do.
    pub(super) text: String,
}

impl Finding {
    pub(super) fn passed(text: impl Into<String>) -> Self {
        finding(true, text, "")
    }

    pub(super) fn failed(text: impl Into<String>) -> Self {
        finding(false, "", text)
    }
}

/// Creates the result of a check of the fleet, with the text `right` if `ok` is true, or else `wrong`.
pub(super) fn finding(ok: bool, right: impl Into<String>, wrong: impl Into<String>) -> Finding {
    let text = if ok { right.into() } else { wrong.into() };
    Finding { ok, text }
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let deadline = SystemClock.instant() + args.timeout;
    let (findings, notes, healthy) = loop {
        // Only the notes of the last look are printed.
        let mut notes = Vec::new();
        let mut quiet = Streams {
            input: &mut io::empty(),
            out: &mut io::sink(),
            told: Box::new(io::sink()),
            err: &mut notes,
        };
        let findings = run_checks(args, environment, &mut quiet).await?;
        let healthy = findings.iter().all(|finding| finding.ok);
        if healthy || SystemClock.instant() >= deadline {
            break (findings, notes, healthy);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    streams.err.write_all(&notes)?;
    match args.output {
        Format::Json => {
            let result = serde_json::json!({ "healthy": healthy, "findings": findings });
            streams.print_json(&result)?;
        }
        Format::Text => {
            for Finding { ok, text } in &findings {
                writeln!(
                    streams.out,
                    "{} {text}",
                    if *ok { "ok   " } else { "WRONG" }
                )?;
            }
        }
    }
    Ok(Exit::of(healthy))
}

async fn run_checks(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let (namespace, name) = (args.namespace.as_deref(), args.fleet.as_deref());
    let fleet_client =
        FleetClient::connect(args.kubeconfig.as_deref(), namespace, name, environment).await?;
    let lease_timeout = args.timeout.max(MIN_LEASE_TIMEOUT);
    let mut findings = check_fleet(&fleet_client, lease_timeout, streams).await?;
    findings.extend(incoming::check_services(&fleet_client).await);
    let FleetClient { client, names } = &fleet_client;
    for note in grants::cross_namespace_notes(client, &names.namespace).await {
        writeln!(streams.err, "note: {note}")?;
    }
    // A user who may not read Ingestors has got a note already.
    findings.extend(incoming::check_endpoints(client).await.unwrap_or_default());
    findings.extend(check_namespace_annotations(client).await);
    findings.extend(check_processes(args, environment, &fleet_client, streams).await?);
    Ok(findings)
}

/// Checks the health of gateways and cores by their metrics: for example, whether certificates expire soon, a
/// journal is almost full, or a clock is wrong.
async fn check_processes(
    args: &Args,
    environment: &Environment,
    fleet_client: &FleetClient,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let http = client::Client::new(None)?;
    let mut findings = Vec::new();
    for url in &args.metrics_url {
        let answer = admin_pods::get(&http, url, METRICS_PATH).await;
        findings.extend(metrics::check(url, answer, args.certificates));
    }
    let FleetClient { client, names } = fleet_client;
    if !args.metrics_url.is_empty() {
        return Ok(findings);
    }
    let runs_in_cluster =
        choose_access(args.kubeconfig.as_deref(), environment) == Some(ClusterAccess::Pod);
    // A fleet that somebody has installed in another way has none of these Pods.
    let pods = admin_pods::list_running(client, &names.namespace, "core,gateway").await;
    let pods = pods.unwrap_or_default();
    let requests = pods.iter().map(|pod| async {
        if runs_in_cluster {
            admin_pods::get(&http, &pod.url(), METRICS_PATH).await
        } else {
            let answer = pod.get_via_proxy(client, METRICS_PATH).await;
            answer.map_err(|failure| failure.to_string())
        }
    });
    let answers = join_all(requests).await;
    // Some API servers reach no Pod, and some users may not ask for it: no fault of the fleet.
    if !runs_in_cluster
        && let Some(Err(why)) = answers.first()
        && answers.iter().all(Result::is_err)
    {
        writeln!(
            streams.err,
            "note: certificates, journals and clocks weren't checked, because the Pods' metrics can't be read from here. `helm test` checks them. {why}"
        )?;
        return Ok(findings);
    }
    for (pod, answer) in pods.iter().zip(answers) {
        findings.extend(metrics::check(&pod.name, answer, args.certificates));
    }
    Ok(findings)
}

/// Checks the health of a fleet by what the API server knows of it: the leader, the Pods, the owners of buckets and
/// missing gateways. `lease_timeout` is how long the leader may take to renew its Lease.
pub(super) async fn check_fleet(
    fleet_client: &FleetClient,
    lease_timeout: Duration,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let mut findings = vec![check_leader(fleet_client, lease_timeout).await?];
    findings.extend(release::check_rollouts(fleet_client).await);
    // A user who may not read Ingestors is told so below.
    if let Ok(missing) = abandon::missing_gateways(&fleet_client.client).await {
        findings.extend(check_missing_gateways(&missing));
    }
    match fleet_client.read(streams).await {
        Ok(fleet) => findings.extend(check_members(&fleet)),
        Err(error) => findings.push(Finding::failed(Failure::from(error).in_one_line())),
    }
    if let Some(exists) = fleet_client.has_policy(POLICY).await {
        findings.push(finding(
            exists,
            format!("the admission policy {POLICY} is in force"),
            missing(),
        ));
    }
    Ok(findings)
}

/// Checks whether there is a leader: the Lease must be renewed within `timeout`, whatever clocks say.
async fn check_leader(fleet_client: &FleetClient, timeout: Duration) -> Result<Finding, Failure> {
    let Some((holder, first_version)) = fleet_client.leader().await? else {
        return Ok(Finding::failed(
            "the fleet has no leader: no core runs, or none reaches the API server",
        ));
    };
    let renewal = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            match fleet_client.leader().await? {
                Some((_, version)) if version == first_version => {}
                Some((holder, _)) => return Ok::<_, Failure>(Some(holder)),
                None => return Ok(None),
            }
        }
    };
    let leader = match tokio::time::timeout(timeout, renewal).await {
        Ok(renewal) => renewal?,
        Err(_elapsed) => None,
    };
    Ok(match leader {
        Some(holder) => Finding::passed(format!("{holder} leads")),
        None => Finding::failed(format!(
            "the leader {holder} hasn't renewed its Lease for {timeout:?}: check the logs of the cores"
        )),
    })
}

/// Checks whether accepted events wait in gateways that don't answer any more.
fn check_missing_gateways(missing: &[Missing]) -> Vec<Finding> {
    if missing.is_empty() {
        return vec![Finding::passed("no events wait in missing gateways")];
    }
    let answer = missing.iter().map(|one| {
        let Missing {
            gateway,
            since,
            events,
        } = one;
        let why = format!(
            "gateway {gateway} hasn't responded since {since}, and {events} accepted events wait on its volume: bring it back, or give them up (zen-fabric abandon {gateway})"
        );
        Finding::failed(why)
    });
    answer.collect()
}

/// Checks the annotations by which Namespaces set their limits. Returns only annotations that can't be used, and
/// nothing if Namespaces may not be listed.
async fn check_namespace_annotations(client: &kube::Client) -> Vec<Finding> {
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let listed = namespaces.list_metadata(&ListParams::default()).await;
    let listed = listed.map(|list| list.items).unwrap_or_default();
    let wrong = listed.iter().flat_map(|namespace| {
        let complaints = tenant::complaints(namespace.annotations());
        let name = namespace.name_any();
        complaints.into_iter().map(move |wrong| {
            let why = format!(
                "gateways ignore an annotation of namespace {name}, and use their flags: {wrong}"
            );
            Finding::failed(why)
        })
    });
    wrong.collect()
}

/// Returns why the statuses of Ingestors may be old: there is no leader, or some Ingestors have no core that would
/// write them.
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
fn check_bucket_owners(map: &ShardMapSpec) -> Finding {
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
    let map = &fleet.map;
    let inactive: Vec<String> = map
        .members
        .iter()
        // The dead stay in the map for a while. What they had is owned by others, or told above.
        .filter(|(_, member)| !matches!(member.state, MemberState::Active | MemberState::Down))
        .map(|(pod, member)| format!("{} is {:?}", pod.0, member.state))
        .collect();
    let live = fleet.leases.iter().filter(|lease| lease.life == Life::Live);
    let builds: BTreeSet<&str> = live.map(|lease| &*lease.build).collect();
    let builds: Vec<&str> = builds.into_iter().collect();
    let active = map.members.values();
    let active = active
        .filter(|member| member.state == MemberState::Active)
        .count();
    vec![
        check_bucket_owners(map),
        finding(
            map.moves.is_empty(),
            "no bucket is moving",
            format!(
                "{} buckets are moving: a core has joined or is leaving; check again in a minute",
                map.moves.len()
            ),
        ),
        finding(
            inactive.is_empty() && active > 0,
            format!("{active} cores are active"),
            if inactive.is_empty() {
                "no core is active".to_owned()
            } else {
                inactive.join(", ")
            },
        ),
        finding(
            builds.len() == 1,
            format!("every core runs {}", builds.concat()),
            if builds.is_empty() {
                "the versions of the cores are unknown, because no Lease of a core can be read"
                    .to_owned()
            } else {
                format!("cores run different builds: {}", builds.join(", "))
            },
        ),
    ]
}
