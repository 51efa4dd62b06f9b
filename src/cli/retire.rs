//! `zen-fabric retire`: makes a gateway refuse events, and waits until its journal is empty, so that it can be removed.

use std::{path::PathBuf, time::Duration};

use http::StatusCode;

use crate::roles;
use admin::{gateway::Status, retire::Retirement};
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams};
use config::Config;
use locate::{
    process::{self, Client},
    replicas,
};

/// Interval at which the gateway is asked how many events are left in its journal.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which the number of waiting events is printed.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The arguments of `zen-fabric retire`, which makes a gateway accept no more events and waits until its journal is
/// empty.
#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Data directory of the gateway, with its admin token and URL [default: .zen-fabric/dev] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Admin URL of the gateway. It must reach the same port as the URL in the data directory
    #[arg(long, value_name = "URL")]
    admin_url: Option<String>,
    /// How long to wait until the gateway's journal is empty; the gateway stays retired after a timeout
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = replicas::duration)]
    timeout: Duration,
    /// Exit the gateway's process when its journal is empty. A Pod's container is started again, and
    /// stays retired: scale the `StatefulSet` down instead
    #[arg(long)]
    end: bool,
    /// Undo the retirement: the gateway's process exits, and accepts events once it is restarted
    #[arg(long, conflicts_with_all = ["end", "timeout"])]
    undo: bool,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "{left} events still wait after {waited:?}{failing}: those of Ingestors that are paused or held wait until that ends, and cores must run, reach the gateway and update the Ingestors' status.waiting (zen-fabric check). It stays retired, and this command can be repeated"
    )]
    EventsWait {
        left: u64,
        waited: Duration,
        failing: String,
    },
    #[error(
        "the gateway still accepts requests after {waited:?}, until load balancers have noticed. You can repeat this command"
    )]
    StillAccepting { waited: Duration },
    #[error(
        "no event waits, but keep the gateway's volume: it has set the cache {cache} aside, which may be the only copy of accepted events: {reason}. Follow the runbook ZenFabricCacheSetAside, and repeat this command"
    )]
    HasSetAsideCache { cache: String, reason: String },
    #[error("only a `zen-fabric gateway` can be retired")]
    NoGateway,
}

/// Converts the error of a request to the gateway for the user. The status 404 means that the asked process is no
/// gateway.
fn user_error(error: process::Error) -> Failure {
    if let process::Error::Unexpected { status, .. } = &error
        && *status == StatusCode::NOT_FOUND
    {
        return Error::NoGateway.into();
    }
    error.into()
}

/// Returns the folder of the gateway's journal, by the same rules as the gateway itself.
fn journal_dir(data_dir: PathBuf, environment: &Environment) -> PathBuf {
    let mut config = Config {
        data_dir,
        ..Config::default()
    };
    config.journal.dir =
        command::variable(environment, "ZEN_FABRIC_JOURNAL_DIR").map(PathBuf::from);
    config.journal_dir()
}

/// Completes `zen-fabric retire --undo` after the gateway's `answer`, and returns the message for the user. If the
/// gateway is unreachable and `journal_path` is known, this removes the file there that marks it as retired.
fn finish_undo(
    answer: Result<Retirement, process::Error>,
    journal_path: Option<PathBuf>,
) -> Result<&'static str, Failure> {
    match (answer, journal_path) {
        (Ok(retirement), _) if retirement.retired => {
            Ok("the gateway restarts, and then accepts events again")
        }
        (Err(process::Error::Http(_)), Some(dir)) if roles::unretire(&dir)? => {
            Ok("the gateway isn't running. It accepts events again when it is started")
        }
        (Ok(_) | Err(process::Error::Http(_)), Some(_)) | (Ok(_), None) => {
            Ok("the gateway isn't retired: nothing was changed")
        }
        (Err(error), _) => Err(user_error(error)),
    }
}

/// Returns the end of a sentence that names the Destinations which keep the journal from emptying, or nothing.
async fn failing_destinations(client: &Client) -> String {
    match client.failing_destinations().await {
        Ok(failing) if !failing.is_empty() => format!(
            ", some for these failing Destinations: {}",
            failing.join(", ")
        ),
        Ok(_) | Err(_) => String::new(),
    }
}

/// Retires the gateway (makes it refuse new events, also after a restart), and waits until its journal is empty. With
/// `--end`, the gateway's process then exits. `--undo` takes the retirement back.
pub(super) async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let data_dir = replicas::data_dir(args.data_dir.as_deref(), environment)?;
    let client = Client::new(&data_dir, args.admin_url.as_deref())?;
    if args.undo {
        let answer = client.undo_retirement().await;
        // The marker file may be removed only without `--admin-url`: then no answer means that the gateway is down.
        let is_local = args.admin_url.is_none();
        let dir = is_local.then(|| journal_dir(data_dir, environment));
        writeln!(streams.out, "{}", finish_undo(answer, dir)?)?;
        return Ok(Exit::Success);
    }
    let mut retirement = client.retire(args.end).await.map_err(user_error)?;
    let state = if retirement.retired {
        "the gateway accepts no more events"
    } else {
        "the gateway will accept no more events once load balancers have noticed"
    };
    writeln!(streams.out, "{state}; {} events wait", retirement.waiting)?;
    let polling = async {
        let mut reported_at = SystemClock.instant();
        while !retirement.retired || retirement.waiting > 0 {
            tokio::time::sleep(POLL_INTERVAL).await;
            retirement = client.retirement().await?;
            let now = SystemClock.instant();
            if now.saturating_duration_since(reported_at) >= PROGRESS_INTERVAL {
                let failing = failing_destinations(&client).await;
                writeln!(streams.err, "{} events wait{failing}", retirement.waiting)?;
                reported_at = now;
            }
        }
        Ok::<_, Failure>(())
    };
    let waited = args.timeout;
    let emptied = tokio::time::timeout(waited, polling).await;
    match (emptied, retirement.waiting) {
        (Ok(outcome), _) => outcome?,
        (Err(_), 0) => return Err(Error::StillAccepting { waited }.into()),
        (Err(_), left) => {
            let failing = failing_destinations(&client).await;
            return Err(Error::EventsWait {
                left,
                waited,
                failing,
            }
            .into());
        }
    }
    let status = match client.gateway_status().await {
        Err(_) if args.end => {
            writeln!(
                streams.err,
                "the gateway no longer responds, so its caches weren't checked: keep its volume if the folder set-aside has any"
            )?;
            Status::default()
        }
        answer => answer?,
    };
    if let Some(cache) = status.store.iter().flat_map(|it| &it.set_aside).next() {
        let reason = cache.reason.clone();
        let cache = cache.name.clone();
        return Err(Error::HasSetAsideCache { cache, reason }.into());
    }
    for line in closing_lines(retirement.letters, &status) {
        writeln!(streams.out, "{line}")?;
    }
    Ok(Exit::Success)
}

/// Returns what the user must know before they remove the emptied gateway. `dead_letter_count` is of its local journal.
fn closing_lines(dead_letter_count: u64, status: &Status) -> Vec<String> {
    let (journal, subject, history) = match status.store {
        Some(_) => ("local journal", "its local journal", "its local history"),
        None => ("journal", "it", "its history"),
    };
    let mut lines = Vec::new();
    if dead_letter_count > 0 {
        lines.push(format!(
            "{subject} has {dead_letter_count} dead letters, which are lost with its volume: zen-fabric events shows, replays and discards them. If any are left, the removed gateway counts as missing until zen-fabric abandon"
        ));
    }
    if let bytes @ 1.. = status.history_bytes {
        // The number includes the histories of the stored journals that it hasn't released yet.
        let mut stored = status.store.iter().flat_map(|store| &store.journals);
        let serves_stored = stored.any(|journal| journal.state.is_served_here());
        let at_most = if serves_stored { "at most " } else { "" };
        lines.push(format!(
            "{history} has {at_most}{bytes} bytes, which are lost with its volume: save the events of each Ingestor with zen-fabric history list --ingestor NAMESPACE/NAME --limit 0 --payloads"
        ));
    }
    if status.store.is_some() {
        lines.push("its stored journals stay in the store, for other gateways to take over: zen-fabric check says whether they have".to_owned());
    }
    lines.push(
        "a retired gateway is unready, so it blocks node drains and rolling updates while it stays"
            .to_owned(),
    );
    lines.push(format!(
        "no event waits in its {journal}: the gateway can be removed"
    ));
    lines
}
