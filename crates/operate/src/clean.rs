//! `zen-fabric clean observations`: removes old Observations, whatever their time to live.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader},
    path::PathBuf,
    time::Duration,
};

use clap::builder::NonEmptyStringValueParser as NonEmpty;
use tokio::time::{Interval, MissedTickBehavior};

use api::{duration, observation::Severity};
use base::{
    Millis,
    time::{Clock as _, SystemClock},
};
use command::{Environment, Exit, Failure, Streams, cluster::escape_query, connection};
use engine::retention::due::window_is_open;
use ops::kube::failure::Failure as ApiFailure;
use resources::observations::{Aging, Observations, Page};

/// Number of Observations on one page of a list.
const PAGE_SIZE: u32 = 500;

/// Pause between two deletions: at most 100 a second leave the API server time for others.
const DELETE_PAUSE: Duration = Duration::from_millis(10);

/// Interval at which the command reports how many Observations it has removed.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of Observations that are listed by name for each namespace.
const MAX_LISTED: usize = 3;

/// The arguments of `zen-fabric clean`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(subcommand)]
    what: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Remove Observations that are older than an age
    Observations(Selection),
}

/// Selection of the Observations that are removed.
#[derive(clap::Args, Debug)]
struct Selection {
    /// Remove only Observations that are older than this, such as 30d or 12h
    #[arg(long, value_name = "AGE", value_parser = parse_age)]
    older_than: Duration,
    /// Only Observations in this namespace [default: all]
    #[arg(short, long, value_name = "NAMESPACE", value_parser = NonEmpty::new())]
    namespace: Option<String>,
    /// Only Observations with these labels, as in kubectl
    #[arg(short = 'l', long, value_name = "LABELS", value_parser = NonEmpty::new())]
    selector: Option<String>,
    /// Only Observations of these severities, such as low,info
    #[arg(long, value_name = "SEVERITY", value_delimiter = ',', value_parser = parse_severity)]
    severity: Vec<Severity>,
    /// Count the Observations, and remove nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Remove the Observations without asking for confirmation
    #[arg(long)]
    yes: bool,
    /// Kubeconfig of the cluster [env: `ZEN_FABRIC_KUBECONFIG`, KUBECONFIG] [default: the cluster that this Pod
    /// runs in, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

/// Reads an age from the command line: a duration that may also have days, such as `1d12h`.
fn parse_age(text: &str) -> Result<Duration, String> {
    let (days, rest) = text.split_once('d').unwrap_or(("0", text));
    let days: Option<u64> = days.parse().ok().filter(|days| *days <= 36_500);
    let rest = if rest.is_empty() && text.contains('d') {
        Some(Duration::ZERO)
    } else {
        duration::parse(rest).ok()
    };
    let age = days
        .zip(rest)
        .map(|(days, rest)| Duration::from_hours(24 * days) + rest);
    age.ok_or_else(|| "write days, hours, minutes and seconds such as 30d, 12h or 1d12h".to_owned())
}

fn parse_severity(text: &str) -> Result<Severity, String> {
    serde_json::from_value(text.into())
        .map_err(|_unknown| "write critical, high, medium, low or info".to_owned())
}

/// Number of Observations in a namespace that the command would remove, and the names of the first few.
#[derive(Debug, Default)]
struct NamespaceMatches {
    count: u64,
    first_names: Vec<String>,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let Command::Observations(selection) = &args.what;
    let client = connection::connect(selection.kubeconfig.as_deref(), environment).await?;
    let observations = Observations::new(client);
    if !selection.yes {
        let matches = selection.count(&observations).await?;
        let count: u64 = matches.values().map(|matches| matches.count).sum();
        for (namespace, matches) in &matches {
            let more = if matches.count > MAX_LISTED as u64 {
                ", …"
            } else {
                ""
            };
            let names = matches.first_names.join(", ");
            writeln!(
                streams.out,
                "{namespace}: {} ({names}{more})",
                matches.count
            )?;
        }
        if selection.dry_run || count == 0 {
            writeln!(streams.out, "{count} Observations would be removed")?;
            return Ok(Exit::Success);
        }
        write!(streams.err, "Remove these {count} Observations? [y/N] ")?;
        streams.err.flush()?;
        let mut answer = String::new();
        BufReader::new(&mut *streams.input).read_line(&mut answer)?;
        if !matches!(answer.trim(), "y" | "Y" | "yes") {
            writeln!(
                streams.err,
                "Nothing was removed. --yes removes without asking."
            )?;
            return Ok(Exit::Failure);
        }
    }
    let removed = selection.remove(&observations, streams).await?;
    writeln!(streams.out, "removed {removed} Observations")?;
    Ok(Exit::Success)
}

impl Selection {
    async fn list_page(
        &self,
        observations: &Observations,
        continue_token: Option<&str>,
    ) -> Result<Page, ApiFailure> {
        let mut query = String::new();
        if let Some(labels) = &self.selector {
            query.push_str("&labelSelector=");
            query.push_str(&escape_query(labels));
        }
        // A field selector knows no "or", so it names what is to stay.
        let severities = ["critical", "high", "medium", "low", "info"];
        let excluded = severities.iter().filter(|name| {
            !self.severity.is_empty()
                && parse_severity(name).is_ok_and(|severity| !self.severity.contains(&severity))
        });
        let excluded: Vec<_> = excluded
            .map(|name| format!("spec.severity!={name}"))
            .collect();
        if !excluded.is_empty() {
            query.push_str("&fieldSelector=");
            query.push_str(&escape_query(&excluded.join(",")));
        }
        let namespace = self.namespace.as_deref();
        observations
            .selected(namespace, &query, PAGE_SIZE, continue_token)
            .await
    }

    /// Returns whether the command removes an Observation. One that still counts repetitions of its event stays:
    /// otherwise the next repetition would create it anew.
    fn selects(&self, object: &Aging, now: Millis) -> bool {
        let created = object.metadata.creation_timestamp.as_ref();
        let age = created.map_or(0, |at| now.0.saturating_sub(at.0.as_millisecond()));
        u128::try_from(age).is_ok_and(|age| age >= self.older_than.as_millis())
            && !window_is_open(object, now)
    }

    async fn count(
        &self,
        observations: &Observations,
    ) -> Result<BTreeMap<String, NamespaceMatches>, Failure> {
        let mut by_namespace: BTreeMap<String, NamespaceMatches> = BTreeMap::new();
        let mut next = None;
        loop {
            let page = self.list_page(observations, next.as_deref()).await?;
            let now = page.date().unwrap_or_else(|| SystemClock.now());
            next = page.next().map(str::to_owned);
            for object in page.items.iter().filter(|object| self.selects(object, now)) {
                let meta = &object.metadata;
                let matches = by_namespace.entry(meta.namespace.clone().unwrap_or_default());
                let matches = matches.or_default();
                matches.count += 1;
                if matches.first_names.len() < MAX_LISTED {
                    matches.first_names.extend(meta.name.clone());
                }
            }
            if next.is_none() {
                return Ok(by_namespace);
            }
        }
    }

    async fn remove(
        &self,
        observations: &Observations,
        streams: &mut Streams<'_>,
    ) -> Result<u64, Failure> {
        let mut pace = tokio::time::interval(DELETE_PAUSE);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut removed, mut reported_at, mut next) = (0, SystemClock.instant(), None);
        loop {
            let page = match self.list_page(observations, next.as_deref()).await {
                Ok(page) => page,
                // The API server forgets a list after some minutes. The rest is in a new list.
                Err(failure) if next.is_some() && failure.cause.code() == Some(410) => {
                    next = None;
                    continue;
                }
                Err(failure) => return Err(failure.into()),
            };
            let now = page.date().unwrap_or_else(|| SystemClock.now());
            next = page.next().map(str::to_owned);
            for object in page.items.iter().filter(|object| self.selects(object, now)) {
                removed += u64::from(remove_one(observations, object, &mut pace).await?);
                let now = SystemClock.instant();
                if now.saturating_duration_since(reported_at) >= PROGRESS_INTERVAL {
                    reported_at = now;
                    writeln!(streams.err, "removed {removed} Observations so far")?;
                }
            }
            if next.is_none() {
                return Ok(removed);
            }
        }
    }
}

/// Removes an Observation, unless it is gone or another one has its name. Returns whether it was removed.
async fn remove_one(
    observations: &Observations,
    object: &Aging,
    pace: &mut Interval,
) -> Result<bool, Failure> {
    let meta = &object.metadata;
    let (Some(namespace), Some(name), Some(uid)) = (&meta.namespace, &meta.name, &meta.uid) else {
        return Ok(false);
    };
    pace.tick().await;
    match observations.delete(namespace, name, uid).await {
        Ok(()) => Ok(true),
        Err(failure) if matches!(failure.cause.code(), Some(404 | 409)) => Ok(false),
        Err(failure) => Err(failure.into()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    use super::*;

    #[test]
    fn empty_selectors_are_refused() {
        let parses = |option: &str, value: &str| {
            let command = Selection::augment_args(clap::Command::new("observations"));
            let args = ["observations", "--older-than", "1h", option, value];
            command.try_get_matches_from(args).is_ok()
        };
        for option in ["--namespace", "--selector"] {
            assert!(parses(option, "shop"), "{option}");
            assert!(!parses(option, ""), "{option}");
        }
    }

    #[test]
    fn an_age_may_have_days() {
        let hours = |text: &str| parse_age(text).map(|age| age.as_secs() / 3_600);
        assert_eq!(hours("30d"), Ok(720));
        assert_eq!(hours("1d12h"), Ok(36));
        assert_eq!(hours("12h"), Ok(12));
        for text in ["", "d", "30", "-1d", "12h1d", "30 d"] {
            assert!(parse_age(text).is_err(), "{text}");
        }
    }
}
