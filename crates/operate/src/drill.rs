//! `zen-fabric drill`: disturbs a fleet on purpose, and reports what senders saw and whether any event was lost.
//!
//! `eviction` lets a Pod go, which `pods` chooses; `region` drains a region. `fixture` makes what events need;
//! `traffic` sends them and watches; `ledger`, `judge` and `report` are pure, and know nothing of what happens.

mod eviction;
mod fixture;
mod judge;
mod ledger;
mod pods;
mod print;
mod region;
mod report;
mod traffic;

use std::{path::PathBuf, time::Duration};

use http::{HeaderValue, Method, Uri};
use kube::Client;
use secrecy::SecretString;
use uuid::Uuid;

use self::{
    fixture::Fixture,
    judge::{Limits, Verdict, millis},
    pods::{Kind, Pods},
    region::RegionNames,
    report::Report,
};
use super::{
    fleet::FleetClient,
    http::Client as Http,
    replicas::duration,
    send::{deliver::Template, sign::Scheme},
};
use command::{Environment, Exit, Failure, Streams};
use ops::shutdown::Signals;

/// Interval at which a drill checks whether the fleet has recovered from the disturbance.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Longest time for removing the objects that `zen-fabric drill` has created for its test events: an Ingestor, a
/// Secret and Observations.
const CLEANUP_TIMEOUT: Duration = Duration::from_mins(1);

/// The arguments of `zen-fabric drill`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Disturbance of the fleet: evict a Pod of this kind, or drain the region
    #[arg(long, value_enum)]
    kind: Disturbance,
    /// Only say what the drill would do, and whether that is safe; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Go on where nothing can take over: until the Pod is back, senders are refused (a single
    /// gateway) or events wait (a single core). Limits then hold only if you set them
    #[arg(long)]
    accept_outage: bool,

    /// Kubeconfig of the cluster [env: `ZEN_FABRIC_KUBECONFIG`, KUBECONFIG] [default: the cluster that this Pod
    /// runs in, or ~/.kube/config]
    #[arg(long, value_name = "FILE", help_heading = "Fleet")]
    kubeconfig: Option<PathBuf>,
    /// Namespace of the fleet's Pods, `ShardMap` and Leases [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(long, value_name = "NAMESPACE", help_heading = "Fleet")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap` [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME", help_heading = "Fleet")]
    fleet: Option<String>,

    /// The region that is drained and the one that takes over, such as `eu,us`, as gateways name them
    #[arg(
        long,
        value_name = "NAME,NAME",
        required_if_eq("kind", "region"),
        help_heading = "Region"
    )]
    regions: Option<RegionNames>,
    /// Kubeconfig of the region that takes over
    #[arg(
        long,
        value_name = "FILE",
        required_if_eq("kind", "region"),
        help_heading = "Region"
    )]
    other_kubeconfig: Option<PathBuf>,

    /// Public URL of the gateways, to which the drill sends events, such as <https://hooks.example.com> [default:
    /// as the gateways say in the status of Ingestors]
    #[arg(long, value_name = "URL", help_heading = "Events")]
    url: Option<Uri>,
    /// Trust only the certificates of this PEM file when the drill sends events
    #[arg(long, value_name = "FILE", help_heading = "Events")]
    ca: Option<PathBuf>,
    /// Namespace for the drill's Ingestor, Secret and Observations; gateways must be allowed to read Secrets there
    /// [default: the fleet's namespace]
    #[arg(long, value_name = "NAMESPACE", help_heading = "Events")]
    events_namespace: Option<String>,
    /// Number of events that the drill sends each second, 100 at most
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100), help_heading = "Events")]
    rate: u32,
    /// How long to measure before the fleet is disturbed, and again when it has recovered; 10m at most
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = parse_calm, help_heading = "Events")]
    calm: Duration,

    /// How long the fleet may take to recover; 30m at most
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_timeout, help_heading = "Limits")]
    timeout: Duration,
    /// How many requests may be refused or get no answer before the drill fails [default: 0]
    #[arg(long, value_name = "NUMBER", help_heading = "Limits")]
    max_refused: Option<u64>,
    /// How much time there may be between two accepted events before the drill fails [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Limits")]
    max_gap: Option<Duration>,
    /// How long it may take from a request to its Observation before the drill fails [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Limits")]
    max_wait: Option<Duration>,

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
    /// The region is drained, and accepts events again
    Region,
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
            Self::Leader => Kind::Leader.as_str(),
            Self::Core => Kind::Core.as_str(),
            Self::Gateway => Kind::Gateway.as_str(),
            Self::Region => "region",
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "{pod} is the only {what}: until it is back, {then}. --accept-outage holds the drill nevertheless"
    )]
    Alone {
        pod: String,
        what: &'static str,
        then: &'static str,
    },
    #[error("--regions and --other-kubeconfig belong to --kind region, and not to --kind {0}")]
    NoRegion(&'static str),
    #[error("stopped by a signal")]
    Stopped,
    #[error("somebody has removed the drill's Ingestor")]
    Removed,
    #[error("--url: `{0}` is no address such as https://hooks.example.com")]
    Url(String),
    #[error("write the report to {}", path.display())]
    Report {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

fn parse_calm(text: &str) -> Result<Duration, String> {
    duration_between(text, Duration::from_secs(1), Duration::from_mins(10))
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    duration_between(text, Duration::from_secs(1), Duration::from_mins(30))
}

/// Reads a duration from the command line, which must be from `min` to `max`. A drill is limited, because its
/// events are kept in memory.
fn duration_between(text: &str, min: Duration, max: Duration) -> Result<Duration, String> {
    let parsed = duration(text)?;
    if (min..=max).contains(&parsed) {
        Ok(parsed)
    } else {
        Err(format!("want {min:?} to {max:?}"))
    }
}

/// Runs a drill, which disturbs the fleet and measures how it recovers. Exit code 1 says that the fleet has failed;
/// anything that keeps the drill from a verdict gives exit code 2.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let outcome = drill(args, environment, streams).await;
    outcome.map_err(|failure| failure.exiting(Exit::Usage))
}

async fn drill(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let http = Http::without_pooling(args.ca.as_deref())?;
    print::prepare(args)?;
    if args.kind != Disturbance::Region
        && (args.regions.is_some() || args.other_kubeconfig.is_some())
    {
        return Err(Error::NoRegion(args.kind.as_str()).into());
    }
    let (namespace, name) = (args.namespace.as_deref(), args.fleet.as_deref());
    let fleet_client =
        FleetClient::connect(args.kubeconfig.as_deref(), namespace, name, environment).await?;
    let names = &fleet_client.names;
    let drill = Drill {
        args,
        run_id: format!("drill-{}", Uuid::new_v4().simple()),
        secret: SecretString::from(Uuid::new_v4().to_string()),
        events_namespace: args.events_namespace.as_deref().unwrap_or(&names.namespace),
        fleet: format!("{}/{}", names.namespace, names.release),
    };
    let pods = Pods {
        client: &fleet_client.client,
        namespace: &names.namespace,
        fleet_client: &fleet_client,
    };
    let problems = pods.health_problems(streams).await?;
    if !problems.is_empty() {
        return Err(pods::Error::Unhealthy(problems).into());
    }
    let outcome = match args.kind {
        Disturbance::Leader => eviction::run(&drill, &pods, Kind::Leader, http, streams).await,
        Disturbance::Core => eviction::run(&drill, &pods, Kind::Core, http, streams).await,
        Disturbance::Gateway => eviction::run(&drill, &pods, Kind::Gateway, http, streams).await,
        Disturbance::Region => region::run(&drill, &fleet_client, http, streams).await,
    };
    let Some(report) = outcome? else {
        return Ok(Exit::Success);
    };
    print::report(args, &report, streams)?;
    Ok(Exit::of(report.passed))
}

/// Prints the drill's progress on standard error: standard output is the report's.
fn progress(streams: &mut Streams<'_>, text: &str) -> Result<(), Failure> {
    writeln!(streams.err, "{text}")?;
    Ok(())
}

/// Parts that each drill uses, whether it evicts a Pod or drains a region.
struct Drill<'a> {
    args: &'a Args,
    run_id: String,
    secret: SecretString,
    /// Namespace of the drill's Ingestor.
    events_namespace: &'a str,
    /// Namespace and name of the fleet, as `namespace/name`.
    fleet: String,
}

impl Drill<'_> {
    /// Creates the handle for the objects that the drill's test events need in a cluster: an Ingestor, a Secret and
    /// Observations. `regions` are the regions that may store these events.
    fn fixture(&self, client: Client, regions: &[&str]) -> Fixture {
        let regions = regions.iter().map(|&region| region.to_owned()).collect();
        Fixture::new(
            client,
            self.events_namespace,
            &self.run_id,
            self.secret.clone(),
            regions,
        )
    }

    /// Returns the URL to which the drill sends events, and prints it.
    fn announce_endpoint(&self, endpoint: &str, streams: &mut Streams<'_>) -> Result<Uri, Failure> {
        let (url, rate) = (
            endpoint_url(self.args.url.as_ref(), endpoint)?,
            self.args.rate,
        );
        progress(streams, &format!("sending {rate} events a second to {url}"))?;
        Ok(url)
    }

    fn report(
        &self,
        what: String,
        endpoint: &Uri,
        at: i64,
        after: Option<Duration>,
        verdict: Verdict,
    ) -> Result<Report, Failure> {
        Ok(Report {
            version: report::VERSION,
            passed: verdict.passed(),
            kind: self.args.kind.as_str().to_owned(),
            what,
            fleet: self.fleet.clone(),
            endpoint: endpoint.to_string(),
            per_second: self.args.rate,
            at: jiff::Timestamp::from_second(at.div_euclid(1_000))?.to_string(),
            build: env!("CARGO_PKG_VERSION").to_owned(),
            whole_after: after.map(millis),
            verdict,
        })
    }

    fn limits(&self) -> Limits {
        let args = self.args;
        // Where an outage was accepted, only what was asked for is a limit.
        let is_strict = !args.accept_outage;
        Limits {
            max_refused: args.max_refused.or_else(|| is_strict.then_some(0)),
            max_gap: args
                .max_gap
                .or_else(|| is_strict.then_some(Duration::from_secs(5))),
            max_wait: args
                .max_wait
                .or_else(|| is_strict.then_some(Duration::from_secs(30))),
        }
    }

    fn request_template(&self, endpoint: &Uri) -> Template {
        Template {
            method: Method::POST,
            uri: endpoint.clone(),
            content_type: HeaderValue::from_static("application/json"),
            headers: Vec::new(),
            event: Some(HeaderValue::from_static("drill")),
            wait: None,
            scheme: Scheme::github(self.secret.clone()),
            body: r#"{"drill":true}"#.into(),
        }
    }
}

/// Returns the URL to which the drill sends its test events: `endpoint`, which is the one in the Ingestor's status.
/// If the user gives the gateways' public URL (`public_url`), it replaces the part before the path.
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

/// Removes the objects that the drill has created for its test events, also after an error or a signal. If some
/// can't be removed, the user is told, but the drill doesn't fail for that.
async fn clean_up(
    fixture: &Fixture,
    signals: &mut Signals,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let removed = tokio::select! {
        removed = tokio::time::timeout(CLEANUP_TIMEOUT, fixture.remove()) => removed,
        _ = signals.next() => return progress(streams, CLEANUP_FAILED),
    };
    match removed {
        Ok(Ok(())) => Ok(()),
        Ok(Err(failure)) => progress(streams, &format!("{CLEANUP_FAILED}: {failure}")),
        Err(_elapsed) => progress(streams, CLEANUP_FAILED),
    }
}

const CLEANUP_FAILED: &str =
    "the drill couldn't remove all of its objects; the next drill removes them";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_flag_replaces_base_of_endpoint() {
        let endpoint = "https://hooks.example.com/hooks/zen-system/zen-fabric-drill";
        let to = |public_url: &str| {
            let public_url = (!public_url.is_empty()).then(|| public_url.parse().unwrap());
            endpoint_url(public_url.as_ref(), endpoint).map(|url| url.to_string())
        };
        assert_eq!(to("").unwrap(), endpoint);
        assert_eq!(
            to("http://127.0.0.1:8080/").unwrap(),
            "http://127.0.0.1:8080/hooks/zen-system/zen-fabric-drill"
        );
        assert_eq!(
            to("https://proxy.example.com/zen").unwrap(),
            "https://proxy.example.com/zen/hooks/zen-system/zen-fabric-drill"
        );
        for wrong in ["/hooks", "ftp://a", "http://a/?b=c"] {
            assert!(to(wrong).is_err(), "{wrong}");
        }
    }
}
