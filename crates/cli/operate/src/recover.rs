//! `zen-fabric recover`: moves the waiting events of a stopped cluster, or of a cache that was set aside, into this
//! cluster's store. One gateway does the work (ADR 0057).

pub mod driver;

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use serde_json::json;

use self::driver::{Driver, Link};
use crate::{
    fleet::FleetClient,
    terminal::{confirms, table},
};
use admin::recovery::{Phase, Progress, QueueProgress, Request, Selector, Source, Step};
use base::time::{Clock as _, SystemClock};
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterFlags, non_empty_variable},
    output::{Format, printable},
};
use ops::shutdown::Signals;

/// Interval at which the number of moved events is printed.
const REPORT_EVERY: Duration = Duration::from_secs(5);

/// The arguments of `zen-fabric recover`.
#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Args {
    /// The stopped cluster, as gateway.externalStores or --external-store names it
    #[arg(value_name = "NAME", required_unless_present = "cache")]
    name: Option<String>,
    /// Move the events of this cache, which a gateway has set aside. `zen-fabric check` names it
    #[arg(long, value_name = "NAME", conflicts_with_all = ["name", "ignore_placement"])]
    cache: Option<String>,
    /// Only the queues of this namespace or Ingestor; may be given several times
    #[arg(long, value_name = "NAMESPACE[/INGESTOR]")]
    only: Vec<Selector>,
    /// Move queues whatever `placement` says: equal names are equal teams in both clusters. A replacement cluster
    /// needs it
    #[arg(long)]
    ignore_placement: bool,
    /// Also send dead letters again, except cancelled and expired ones
    #[arg(long)]
    dead_letters: bool,
    /// Only print the plan. For that, too, the journals are taken and downloaded
    #[arg(long)]
    dry_run: bool,
    /// Don't ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,

    #[command(flatten, next_help_heading = "Fleet")]
    cluster: ClusterFlags,
    /// Namespace of the gateways that get the events [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, value_name = "NAMESPACE", help_heading = "Fleet")]
    namespace: Option<String>,
    /// Name of their fleet [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME", help_heading = "Fleet")]
    fleet: Option<String>,
    /// Use the gateway with this data directory, instead of a cluster's [env: `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, value_name = "DIR", help_heading = "Fleet", conflicts_with_all = ["kubeconfig", "context", "namespace", "fleet"])]
    data_dir: Option<PathBuf>,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let source = match &args.cache {
        Some(cache) => Source::Cache(cache.trim_start_matches("set-aside/").to_owned()),
        None => Source::External(args.name.clone().unwrap_or_default()),
    };
    let link = args.connect(&source, environment).await?;
    let request = Request {
        only: args.only.clone(),
        ignore_placement: args.ignore_placement,
        dead_letters: args.dead_letters,
        ..driver::new_request(source.clone())
    };
    let mut driver = Driver::start(link, request);
    let outcome = args.plan_and_move(&mut driver, &source, streams).await;
    let gateway = driver.gateway().to_owned();
    let (is_declined, ended) = match (outcome, driver.end().await) {
        (Err(failure), _) | (_, Err(failure)) => return Err(failure),
        (Ok(is_declined), Ok(ended)) => (is_declined, ended),
    };
    args.print_result(&source, &gateway, &ended, streams)?;
    if let Some(problem) = &ended.problem {
        let problem = printable(problem);
        return Err(format!("cannot recover from {source} by {gateway}: {problem}").into());
    }
    let remains = |queue: &QueueProgress| {
        args.wanted_of(queue) > 0 && (queue.stay.is_some() || !args.dry_run)
    };
    let is_whole = ended.left_out.is_empty() && !ended.queues.iter().any(remains);
    Ok(Exit::from_success(is_whole && !is_declined))
}

impl Args {
    async fn connect(&self, source: &Source, environment: &Environment) -> Result<Link, Failure> {
        let (namespace, fleet) = (self.namespace.as_deref(), self.fleet.as_deref());
        let names_fleet = self.cluster.names_cluster() || namespace.or(fleet).is_some();
        let variable = non_empty_variable(environment, "ZEN_FABRIC_DATA_DIR");
        let of_pod = variable.filter(|_| !names_fleet).map(PathBuf::from);
        if let Some(dir) = self.data_dir.clone().or(of_pod) {
            return Link::to_data_dir(&dir);
        }
        let fleet = FleetClient::connect(&self.cluster, namespace, fleet, environment)?;
        Link::to_fleet(fleet, source).await
    }

    /// Returns the number of a queue's events that the user wants moved.
    const fn wanted_of(&self, queue: &QueueProgress) -> u64 {
        queue.waiting
            + if self.dead_letters {
                queue.dead_letters
            } else {
                0
            }
    }

    /// Returns whether the user has declined the plan.
    async fn plan_and_move(
        &self,
        driver: &mut Driver,
        source: &Source,
        streams: &mut Streams<'_>,
    ) -> Result<bool, Failure> {
        let Some(plan) = await_plan(driver, source, streams).await? else {
            return Ok(false);
        };
        self.print_plan(&plan, streams)?;
        let moving = plan.queues.iter().filter(|it| it.stay.is_none());
        let count: u64 = moving.map(|it| self.wanted_of(it)).sum();
        if count == 0 || self.dry_run {
            return Ok(false);
        }
        if !self.yes && !confirms(streams, &format!("move {}?", events(count)))? {
            writeln!(streams.err, "Nothing was moved. --yes skips the question.")?;
            return Ok(true);
        }
        // Only from here on: a handler would keep Ctrl-C from ending the question.
        let mut signals = Signals::of_process()?;
        driver.ask_for(Step::Move);
        let mut reported_at: Instant = SystemClock.instant();
        loop {
            let progress = tokio::select! {
                progress = driver.next() => progress?,
                _ = signals.next() => return Ok(false),
            };
            if progress.phase == Phase::Ended {
                return Ok(false);
            }
            if SystemClock.instant() >= reported_at + REPORT_EVERY {
                writeln!(streams.err, "moved {} of {count}", moved(&progress))?;
                reported_at = SystemClock.instant();
            }
        }
    }

    fn print_plan(&self, plan: &Progress, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let row = |queue: &QueueProgress| {
            let action = match &queue.stay {
                Some(why) => format!("stay: {why}"),
                None if self.wanted_of(queue) == 0 => {
                    "stay: only --dead-letters moves them".to_owned()
                }
                None => "move".to_owned(),
            };
            [
                printable(&queue.ingestor),
                printable(&queue.destination),
                queue.waiting.to_string(),
                queue.dead_letters.to_string(),
                printable(&action),
            ]
        };
        let out: &mut dyn std::io::Write = match self.output {
            Format::Text => &mut *streams.out,
            Format::Json => &mut *streams.err,
        };
        if !plan.queues.is_empty() {
            let head = [
                "INGESTOR",
                "DESTINATION",
                "WAITING",
                "DEAD LETTERS",
                "ACTION",
            ];
            write!(out, "{}", table(head, plan.queues.iter().map(row)))?;
            out.flush()?;
        }
        for sentence in &plan.left_out {
            writeln!(streams.err, "warning: {}", printable(sentence))?;
        }
        if plan.queues.iter().any(|it| it.stays_by_placement) {
            writeln!(
                streams.err,
                "note: a queue moves if spec.placement lists this region in both clusters, without `copies: 2`. --ignore-placement moves the others too, also those without a placement, and a replacement cluster needs it"
            )?;
        }
        Ok(())
    }

    fn print_result(
        &self,
        source: &Source,
        gateway: &str,
        ended: &Progress,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let waiting: u64 = ended.queues.iter().map(|it| it.waiting).sum();
        let dead_letters: u64 = ended.queues.iter().map(|it| it.dead_letters).sum();
        if self.output == Format::Json {
            return streams.print_json(&json!({
                "source": source, "gateway": gateway, "dryRun": self.dry_run, "journals": ended.journals,
                "queues": ended.queues, "moved": moved(ended), "waiting": waiting, "deadLetters": dead_letters,
                "awaitingObservation": ended.awaiting_observation, "leftOut": ended.left_out, "problem": ended.problem,
            }));
        }
        // There was no plan, so nothing is known.
        if ended.journals == 0 && ended.problem.is_some() {
            return Ok(());
        }
        let stays = ended.queues.iter().filter(|it| self.wanted_of(it) > 0);
        for queue in stays.filter(|_| moved(ended) > 0) {
            let (ingestor, destination) =
                (printable(&queue.ingestor), printable(&queue.destination));
            let why = printable(
                queue
                    .stay
                    .as_deref()
                    .unwrap_or("the recovery has ended early"),
            );
            writeln!(
                streams.err,
                "{} of {ingestor} for {destination} didn't move: {why}",
                events(self.wanted_of(queue))
            )?;
        }
        let mut rest = format!("waiting: {waiting}, dead letters: {dead_letters}");
        if let count @ 1.. = ended.awaiting_observation {
            rest = format!("{rest}, awaiting their Observation, which never move: {count}");
        }
        if let count @ 1.. = ended.left_out.len() {
            rest = format!("{rest}, journals that weren't read whole: {count}");
        }
        let scope = if self.only.is_empty() {
            ""
        } else {
            " of the selected queues"
        };
        let moved = events(moved(ended));
        writeln!(
            streams.out,
            "moved {moved} from {source}. What remains there{scope}: {rest}"
        )?;
        if dead_letters > 0 && !self.dead_letters {
            writeln!(streams.err, "note: --dead-letters moves dead letters too")?;
        }
        if matches!(source, Source::External(_)) && !self.dry_run {
            writeln!(
                streams.err,
                "note: this counts only the store. What the gateways of {source} accepted while that was down may be only on their volumes"
            )?;
        }
        Ok(())
    }
}

/// Waits for the plan, and says what the gateway does meanwhile. `None`: the recovery has ended without one.
async fn await_plan(
    driver: &mut Driver,
    source: &Source,
    streams: &mut Streams<'_>,
) -> Result<Option<Progress>, Failure> {
    let (mut told, is_external) = (None, matches!(source, Source::External(_)));
    loop {
        let progress = driver.next().await?;
        let is_new = told.replace(progress.phase) != Some(progress.phase) && is_external;
        match progress.phase {
            Phase::Waiting if is_new => writeln!(
                streams.err,
                "checking for 10 s that the gateways of {source} have stopped"
            )?,
            Phase::Waiting | Phase::Downloading => {}
            Phase::Planned | Phase::Moving => {
                if is_external {
                    let (count, ending) = (
                        progress.journals,
                        if progress.journals == 1 { "" } else { "s" },
                    );
                    writeln!(
                        streams.err,
                        "the gateways of {source} have stopped; downloaded {count} journal{ending}"
                    )?;
                }
                return Ok(Some(progress));
            }
            Phase::Ended => return Ok(None),
        }
    }
}

pub fn moved(progress: &Progress) -> u64 {
    progress.queues.iter().map(|it| it.moved).sum()
}

fn events(count: u64) -> String {
    crate::terminal::count_events(usize::try_from(count).unwrap_or(usize::MAX))
}
