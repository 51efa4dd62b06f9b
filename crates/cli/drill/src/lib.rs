//! `zen-fabric drill`: disturbs a fleet on purpose, and reports what senders saw and whether any event was lost.
//!
//! `eviction` lets a Pod go, which `pods` chooses, or with `gateway_loss` kills it; `region` drains a region, and
//! `region_loss` stops its gateways. `fixture` makes what events need; `traffic` sends them and watches; `receipts` follows them to the sink. `ledger`, `judge`,
//! `forwarding` and `report` are pure, and know nothing of what happens. `probe` is `check --forward`.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod check;
mod conclusion;
mod eviction;
mod fixture;
mod forwarding;
mod gateway_loss;
mod gateway_pod;
mod judge;
mod ledger;
mod pods;
mod probe;
mod receipts;
mod region;
mod region_loss;
mod report;
mod traffic;

use std::{
    cell::RefCell,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use http::Uri;
use kube::Client;
use secrecy::SecretString;
use uuid::Uuid;

use self::{
    conclusion::Progress,
    fixture::Fixture,
    judge::Limits,
    pods::{Kind, Pods},
    region::RegionNames,
    report::Report,
    traffic::Traffic,
};
use base::time::{Clock as _, SystemClock};
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterAccess, ClusterFlags},
};
use locate::{fleet::FleetClient, http::Client as Http, replicas::duration};
use ops::shutdown::Signals;

/// Interval at which a drill checks whether the fleet has recovered from the disturbance.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time for removing the drill's objects.
const CLEANUP_TIMEOUT: Duration = Duration::from_mins(1);

/// The arguments of `zen-fabric drill`.
#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Args {
    /// Disruption to cause: evict a Pod of this kind, kill a gateway, or drain or stop the region
    #[arg(long, value_enum)]
    kind: Disturbance,
    /// Only say what the drill would do, and whether that is safe; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Proceed even if nothing can take over: until the Pod is back, senders are refused (a single
    /// gateway) or events wait (a single core). Limits then apply only if you set them
    #[arg(long)]
    accept_outage: bool,

    #[command(flatten, next_help_heading = "Fleet")]
    cluster: ClusterFlags,
    /// Namespace of the fleet's Pods, `ShardMap` and Leases [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, value_name = "NAMESPACE", help_heading = "Fleet")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap` [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME", help_heading = "Fleet")]
    fleet: Option<String>,

    /// The region that is drained or stopped, and the one that takes over, such as `eu,us`, as gateways name them
    #[arg(
        long,
        value_name = "NAME,NAME",
        required_if_eq_any([("kind", "region"), ("kind", "region-loss")]),
        help_heading = "Region"
    )]
    regions: Option<RegionNames>,
    /// Kubeconfig of the region that takes over [default: that of the drained region]
    #[arg(long, value_name = "FILE", help_heading = "Region")]
    other_kubeconfig: Option<PathBuf>,
    /// Context of the region that takes over [default: the current one of --other-kubeconfig]
    #[arg(long, value_name = "NAME", help_heading = "Region")]
    other_context: Option<String>,

    /// Public URL of the gateways, to which the drill sends events, such as <https://hooks.example.com> [default:
    /// as the gateways say in the status of Ingestors]
    #[arg(long, value_name = "URL", help_heading = "Events")]
    url: Option<Uri>,
    /// Trust only the certificates of this PEM file when the drill sends events
    #[arg(long, value_name = "FILE", help_heading = "Events")]
    ca: Option<PathBuf>,
    /// Namespace for the drill's objects; gateways must be allowed to read Secrets there
    /// [default: the fleet's namespace]
    #[arg(long, value_name = "NAMESPACE", help_heading = "Events")]
    events_namespace: Option<String>,
    /// Number of events that the drill sends each second, 100 at most
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100), help_heading = "Events")]
    rate: u32,
    /// How long to measure before the disruption, and again when it has recovered; 10m at most
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = parse_calm, help_heading = "Events")]
    calm: Duration,
    /// Forward the events without `ordered`, so that they pass through the ring of gateways
    #[arg(long, help_heading = "Events")]
    unordered: bool,
    /// Create no Destination, and measure only Observations
    #[arg(long, conflicts_with_all = ["unordered", "max_pause"], help_heading = "Events")]
    no_forward: bool,

    /// How long the fleet may take to recover, and then to forward the last event; 30m at most
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_timeout, help_heading = "Limits")]
    timeout: Duration,
    /// How many requests may be refused or get no answer before the drill fails [default: 0]
    #[arg(long, value_name = "NUMBER", help_heading = "Limits")]
    max_refused: Option<u64>,
    /// Longest allowed gap between two accepted events before the drill fails [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Limits")]
    max_gap: Option<Duration>,
    /// How long it may take from a request to its Observation before the drill fails [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Limits")]
    max_wait: Option<Duration>,
    /// Longest allowed time in which events wait and none is forwarded [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Limits")]
    max_pause: Option<Duration>,

    /// Also write the drill's report into this folder, as drill-TIME.md and drill-TIME.json
    #[arg(long, value_name = "DIR", help_heading = "Report")]
    report: Option<PathBuf>,
    /// Print the drill's report as Markdown or JSON
    #[arg(short, long, value_enum, default_value_t = Output::Markdown, help_heading = "Report")]
    output: Output,
}

/// Disturbance of the fleet from which it must recover in a drill.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Disturbance {
    /// The core that leads the others is evicted
    Leader,
    /// A core that doesn't lead is evicted: the one with the most work
    Core,
    /// A gateway is evicted
    Gateway,
    /// A gateway is killed while events wait in it, after it has left the load balancer
    GatewayLoss,
    /// The region is drained, and accepts events again
    Region,
    /// All gateways of the region are stopped while events wait, and another region recovers those
    RegionLoss,
}

/// Format of the report on a drill.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Output {
    /// Markdown, for people.
    Markdown,
    /// JSON, for programs.
    Json,
}

impl Disturbance {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Core => "core",
            Self::Gateway => "gateway",
            Self::GatewayLoss => "gateway-loss",
            Self::Region => "region",
            Self::RegionLoss => "region-loss",
        }
    }

    const fn has_two_regions(self) -> bool {
        matches!(self, Self::Region | Self::RegionLoss)
    }
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "{0} is the only gateway: until it is back, senders are refused. --accept-outage holds the drill nevertheless"
    )]
    OnlyGateway(String),
    #[error(
        "{0} is the only core: until it is back, events wait. --accept-outage holds the drill nevertheless"
    )]
    OnlyCore(String),
    #[error(
        "--other-context, --regions and --other-kubeconfig belong to --kind region and region-loss, and not to --kind {0}"
    )]
    NoRegion(&'static str),
    #[error(
        "--kind gateway-loss and region-loss, --unordered and --max-pause need forwarded events, but {0}"
    )]
    NotForwarding(String),
    #[error("stopped by a signal")]
    Stopped,
    #[error("somebody has removed the drill's Ingestor")]
    IngestorDeleted,
    #[error("--url: `{0}` is no address such as https://hooks.example.com")]
    Url(String),
    #[error("cannot write the report to {}", .0.display())]
    Report(PathBuf, #[source] std::io::Error),
}

fn parse_calm(text: &str) -> Result<Duration, String> {
    duration_up_to(text, Duration::from_mins(10))
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    duration_up_to(text, Duration::from_mins(30))
}

/// Reads a duration from 1 s to `max`. A drill is limited, because its events are kept in memory.
fn duration_up_to(text: &str, max: Duration) -> Result<Duration, String> {
    let (parsed, min) = (duration(text)?, Duration::from_secs(1));
    if !(min..=max).contains(&parsed) {
        return Err(format!("want {min:?} to {max:?}"));
    }
    Ok(parsed)
}

/// Runs a drill. Exit code 1 means that the fleet failed it, and 2 that the drill itself couldn't be completed.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let outcome = drill(args, environment, streams).await;
    outcome.map_err(|failure| failure.with_exit(Exit::Usage))
}

/// Checks that the fleet is healthy, evicts a Pod or drains the region while test events are sent, and prints the
/// report.
async fn drill(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let http = Http::without_pooling(args.ca.as_deref())?;
    // The report's folder is tested first, so that no drill is wasted on a report that can't be written.
    if let Some(dir) = &args.report {
        write_file(dir, ".drill", "")?;
        drop(fs::remove_file(dir.join(".drill")));
    }
    let names_other = args.other_kubeconfig.is_some() || args.other_context.is_some();
    if !args.kind.has_two_regions() && (args.regions.is_some() || names_other) {
        return Err(Error::NoRegion(args.kind.as_str()).into());
    }
    let other_cluster = region::connect_other(args, environment)?;
    let (namespace, name) = (args.namespace.as_deref(), args.fleet.as_deref());
    let fleet_client = FleetClient::connect(&args.cluster, namespace, name, environment)?;
    let fleet = &fleet_client;
    let problems = Pods { fleet }.health_problems(streams).await?;
    if !problems.is_empty() {
        return Err(pods::Error::Unhealthy(problems).into());
    }
    let drill = Drill {
        args,
        fleet_client,
        http,
        run_id: new_run_id(),
        secret: new_secret(),
        runs_in_cluster: args.cluster.access(environment) == Some(ClusterAccess::Pod),
        started_at: SystemClock.now().0.div_euclid(1_000),
        progress: RefCell::default(),
    };
    let outcome = match args.kind {
        Disturbance::Leader => eviction::run(&drill, Kind::Leader, streams).await,
        Disturbance::Core => eviction::run(&drill, Kind::Core, streams).await,
        Disturbance::Gateway | Disturbance::GatewayLoss => {
            eviction::run(&drill, Kind::Gateway, streams).await
        }
        Disturbance::Region => region::run(&drill, other_cluster, streams).await,
        Disturbance::RegionLoss => Box::pin(region_loss::run(&drill, other_cluster, streams)).await,
    };
    if let Err(failure) = &outcome
        && let Some(report) = drill.incomplete_report(failure)
    {
        print_report(args, &report, streams)?;
    }
    let Some(report) = outcome? else {
        return Ok(Exit::Success);
    };
    print_report(args, &report, streams)?;
    Ok(Exit::from_success(report.passed))
}

fn new_run_id() -> String {
    format!("drill-{}", Uuid::new_v4().simple())
}

fn new_secret() -> SecretString {
    Uuid::new_v4().to_string().into()
}

/// Prints the report, and with `--report` also writes it into that folder.
fn print_report(args: &Args, report: &Report, streams: &mut Streams<'_>) -> Result<(), Failure> {
    let json = serde_json::to_string_pretty(report)?;
    match args.output {
        Output::Json => writeln!(streams.out, "{json}")?,
        Output::Markdown => write!(streams.out, "{report}")?,
    }
    if let Some(dir) = &args.report {
        let name = format!("drill-{}", report.at.replace(':', ""));
        write_file(dir, &format!("{name}.json"), &json)?;
        write_file(dir, &format!("{name}.md"), &report.to_string())?;
        writeln!(streams.err, "the report is {}.md", dir.join(name).display())?;
    }
    Ok(())
}

fn write_file(dir: &Path, name: &str, text: &str) -> Result<(), Error> {
    let path = dir.join(name);
    let written = fs::create_dir_all(dir).and_then(|()| fs::write(&path, text));
    written.map_err(|source| Error::Report(path, source))
}

/// Parts that each drill uses, whether it evicts a Pod or drains a region.
struct Drill<'a> {
    args: &'a Args,
    fleet_client: FleetClient,
    http: Http,
    run_id: String,
    secret: SecretString,
    runs_in_cluster: bool,
    /// In Unix seconds.
    started_at: i64,
    /// `None`: the fleet hasn't been disturbed yet.
    progress: RefCell<Option<Progress>>,
}

impl Drill<'_> {
    /// Returns the handle for the drill's Ingestor, Secret and Observations in a cluster. `regions` becomes the
    /// Ingestor's `spec.placement`.
    fn fixture(&self, client: &Client, regions: &[&str]) -> Fixture {
        let namespace = self.args.events_namespace.as_deref();
        let namespace = namespace.unwrap_or_else(|| self.fleet_client.namespace());
        Fixture {
            client: client.clone(),
            namespace: namespace.to_owned(),
            run_id: self.run_id.clone(),
            secret: self.secret.clone(),
            regions: regions.iter().map(|&region| region.to_owned()).collect(),
        }
    }

    /// Begins to send events to the Ingestor's `endpoint`, and returns when the fleet accepts them all.
    async fn start_traffic(
        &self,
        endpoint: &str,
        fixtures: &[Fixture],
        streams: &mut Streams<'_>,
    ) -> Result<Traffic, Failure> {
        let uri = endpoint_url(self.args.url.as_ref(), endpoint)?;
        let rate = self.args.rate;
        writeln!(streams.err, "sending {rate} events a second to {uri}")?;
        let mut traffic = Traffic::new(self.http.clone(), uri, self.secret.clone(), &self.run_id);
        traffic.send_until_accepted().await?;
        if !self.args.no_forward {
            Box::pin(self.start_forwarding(&mut traffic, fixtures)).await?;
        }
        traffic.warm_up(fixtures, rate).await?;
        let args = self.args;
        let is_loss = matches!(
            args.kind,
            Disturbance::GatewayLoss | Disturbance::RegionLoss
        );
        if is_loss || args.unordered || args.max_pause.is_some() {
            traffic
                .forwarded_from
                .clone()
                .map_err(Error::NotForwarding)?;
        }
        Ok(traffic)
    }

    fn limits(&self) -> Limits {
        let args = self.args;
        // With `--accept-outage` there are no default limits: only those of flags apply.
        let is_strict = !args.accept_outage;
        let default_secs = |seconds| is_strict.then_some(Duration::from_secs(seconds));
        Limits {
            max_refused: args.max_refused.or_else(|| is_strict.then_some(0)),
            max_gap: args.max_gap.or_else(|| default_secs(5)),
            max_wait: args.max_wait.or_else(|| default_secs(30)),
        }
    }
}

/// Returns `endpoint`, the URL in the Ingestor's status, with `public_url` in place of the part before its path.
fn endpoint_url(public_url: Option<&Uri>, endpoint: &str) -> Result<Uri, Failure> {
    let endpoint: Uri = endpoint.parse()?;
    let Some(public_url) = public_url else {
        return Ok(endpoint);
    };
    let is_http = matches!(public_url.scheme_str(), Some("http" | "https"));
    if !is_http || public_url.authority().is_none() || public_url.query().is_some() {
        return Err(Error::Url(public_url.to_string()).into());
    }
    let base = public_url.to_string();
    Ok(format!("{}{}", base.trim_end_matches('/'), endpoint.path()).parse()?)
}

/// Removes the drill's objects. If that fails or a signal interrupts it, the user is told, but the drill doesn't fail.
async fn clean_up(
    fixture: &Fixture,
    signals: &mut Signals,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let warning = "the drill couldn't remove all of its objects; the next drill removes them";
    let removed = tokio::select! {
        removed = tokio::time::timeout(CLEANUP_TIMEOUT, fixture.remove_if_ours()) => removed.ok(),
        _ = signals.next() => None,
    };
    match removed {
        Some(Ok(0)) => {}
        Some(Ok(unsent)) => writeln!(
            streams.err,
            "{unsent} test events still wait, and become dead letters in an hour; remove them with `zen-fabric events discard --destination {}/{} --all-gateways`",
            fixture.namespace,
            api::drill::NAME
        )?,
        Some(Err(failure)) => writeln!(streams.err, "{warning}: {failure}")?,
        None => writeln!(streams.err, "{warning}")?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_flag_replaces_base_of_endpoint() {
        let path = "/hooks/zen-system/zen-fabric-drill";
        let endpoint = format!("https://hooks.example.com{path}");
        assert_eq!(endpoint_url(None, &endpoint).unwrap(), *endpoint);
        let to = |public_url: &str| endpoint_url(Some(&public_url.parse().unwrap()), &endpoint);
        for base in ["http://127.0.0.1:8080", "https://proxy.example.com/zen"] {
            assert_eq!(to(base).unwrap().to_string(), format!("{base}{path}"));
        }
        for wrong in ["/hooks", "ftp://a", "http://a/?b=c"] {
            assert!(to(wrong).is_err(), "{wrong}");
        }
    }
}
