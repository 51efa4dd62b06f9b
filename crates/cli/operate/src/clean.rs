//! `zen-fabric clean observations`: removes old Observations, whatever their time to live. Open ones stay, unless
//! the user asks for them.

use std::{collections::BTreeMap, time::Duration};

use clap::builder::NonEmptyStringValueParser as NonEmpty;
use serde::Serialize;
use serde_json::json;
use tokio::time::{Interval, MissedTickBehavior};

use crate::{replicas, terminal::confirms};
use api::observation::Severity;
use base::{
    Millis,
    time::{Clock as _, SystemClock},
};
use command::{
    Environment, Exit, Failure, Streams, cluster::escape_query, connection::ClusterFlags,
    output::Format,
};
use ops::kube::failure::Failure as ApiFailure;
use resources::{
    deadlines::window_is_open,
    observations::{Aging, Observations},
};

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
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Remove Observations older than a given age
    Observations(Selection),
}

/// Selection of the Observations that are removed.
#[derive(clap::Args, Debug)]
struct Selection {
    /// Remove only Observations that are older than this, such as 30d or 12h. The age of one that has ended counts from its end
    #[arg(long, value_name = "AGE", value_parser = replicas::duration)]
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
    /// Also remove open findings, alerts and proposals. Nobody is told of their end, and a finding that is still reported returns as a new one
    #[arg(long)]
    open: bool,
    /// Count the Observations, and remove nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Remove the Observations without asking for confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

fn parse_severity(text: &str) -> Result<Severity, String> {
    serde_json::from_value(text.into())
        .map_err(|_unknown| "write critical, high, medium, low or info".to_owned())
}

/// Number of Observations in a namespace that the command would remove, and the names of the first few.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct NamespaceMatches {
    count: u64,
    first_names: Vec<String>,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let Command::Observations(selection) = &args.command;
    let (client, _) = selection.cluster.connect(environment)?;
    let observations = Observations::new(client);
    if !selection.yes {
        let matches = selection.count(&observations, streams).await?;
        let count: u64 = matches.values().map(|namespace| namespace.count).sum();
        let removes_nothing = selection.dry_run || count == 0;
        if removes_nothing && selection.output == Format::Json {
            streams
                .print_json(&json!({ "removed": 0, "selected": count, "namespaces": matches }))?;
            return Ok(Exit::Success);
        }
        for (namespace, NamespaceMatches { count, first_names }) in matches {
            let names = first_names.join(", ");
            let more = if count > MAX_LISTED as u64 {
                ", …"
            } else {
                ""
            };
            writeln!(
                streams.for_people(selection.output),
                "{namespace}: {count} ({names}{more})"
            )?;
        }
        if removes_nothing {
            writeln!(streams.out, "{count} Observations would be removed")?;
            return Ok(Exit::Success);
        }
        if !confirms(streams, &format!("Remove these {count} Observations?"))? {
            writeln!(
                streams.err,
                "Nothing was removed. --yes removes without asking."
            )?;
            return Ok(Exit::Failure);
        }
    }
    let removed = selection.remove(&observations, streams).await?;
    match selection.output {
        Format::Text => writeln!(streams.out, "removed {removed} Observations")?,
        Format::Json => streams.print_json(&json!({ "removed": removed }))?,
    }
    Ok(Exit::Success)
}

impl Selection {
    /// Returns the parameters by which the API server selects labels and severities, each with a `&` before it.
    fn query(&self) -> String {
        let mut query = String::new();
        if let Some(labels) = &self.selector {
            query = format!("&labelSelector={}", escape_query(labels));
        }
        // Field selectors have no "or", so the severities that weren't selected are excluded instead.
        let mut excluded = vec!["critical", "high", "medium", "low", "info"];
        let is_excluded = |severity| !self.severity.contains(&severity);
        excluded.retain(|name| parse_severity(name).is_ok_and(is_excluded));
        if !self.severity.is_empty() && !excluded.is_empty() {
            let fields = format!("spec.severity!={}", excluded.join(",spec.severity!="));
            query = format!("{query}&fieldSelector={}", escape_query(&fields));
        }
        query
    }

    /// Lists one page of Observations from the API server. Returns those to remove (`Aging` is an Observation cut down
    /// to what deletion needs), and the continue token of the next page. Adds those that stay only because they are
    /// open to `spared`.
    async fn list_page(
        &self,
        observations: &Observations,
        continue_token: Option<&str>,
        spared: &mut usize,
    ) -> Result<(Vec<Aging>, Option<String>), ApiFailure> {
        let (namespace, query) = (self.namespace.as_deref(), self.query());
        let page = observations.selected(namespace, &query, PAGE_SIZE, continue_token);
        let mut page = page.await?;
        let now = page.date().unwrap_or_else(|| SystemClock.now());
        page.items.retain(|object| self.is_old_enough(object, now));
        if !self.open {
            *spared += page.items.extract_if(.., |it| is_open(it)).count();
        }
        let next = page.next().map(str::to_owned);
        Ok((page.items, next))
    }

    /// Returns whether an Observation is old enough to be removed. One whose dedup window is still open stays: the next
    /// duplicate of its event would create it again. But an open finding's window never closes.
    fn is_old_enough(&self, object: &Aging, now: Millis) -> bool {
        let age = object
            .aging_since()
            .map_or(0, |at| now.0.saturating_sub(at.0));
        let ignores_window = object.is_open_finding() || (self.open && object.is_finding());
        u128::try_from(age).is_ok_and(|age| age >= self.older_than.as_millis())
            && (ignores_window || !window_is_open(object, now))
    }

    /// Counts the selected Observations of each namespace.
    async fn count(
        &self,
        observations: &Observations,
        streams: &mut Streams<'_>,
    ) -> Result<BTreeMap<String, NamespaceMatches>, Failure> {
        let mut by_namespace: BTreeMap<String, NamespaceMatches> = BTreeMap::new();
        let (mut next_page, mut spared) = (None, 0);
        loop {
            let selected;
            (selected, next_page) = self
                .list_page(observations, next_page.as_deref(), &mut spared)
                .await?;
            for Aging { metadata, .. } in selected {
                let namespace = metadata.namespace.unwrap_or_default();
                let matches = by_namespace.entry(namespace).or_default();
                matches.count += 1;
                if matches.first_names.len() < MAX_LISTED {
                    matches.first_names.extend(metadata.name);
                }
            }
            if next_page.is_none() {
                note_spared(spared, streams)?;
                return Ok(by_namespace);
            }
        }
    }

    /// Removes the selected Observations, and returns their number.
    async fn remove(
        &self,
        observations: &Observations,
        streams: &mut Streams<'_>,
    ) -> Result<u64, Failure> {
        let mut ticker = tokio::time::interval(DELETE_PAUSE);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut removed, mut reported_at, mut next) = (0, SystemClock.instant(), None);
        let mut spared = 0;
        loop {
            let selected;
            let listing = self.list_page(observations, next.as_deref(), &mut spared);
            (selected, next) = match listing.await {
                // The continue token has expired. A new list has the Observations that are left.
                Err(failure) if next.is_some() && failure.cause.code() == Some(410) => {
                    (next, spared) = (None, 0);
                    continue;
                }
                page => page?,
            };
            for object in &selected {
                removed += u64::from(remove_one(observations, object, &mut ticker).await?);
                let now = SystemClock.instant();
                if now.saturating_duration_since(reported_at) >= PROGRESS_INTERVAL {
                    reported_at = now;
                    writeln!(streams.err, "removed {removed} Observations so far")?;
                }
            }
            if next.is_none() {
                if self.yes {
                    note_spared(spared, streams)?;
                }
                return Ok(removed);
            }
        }
    }
}

fn is_open(object: &Aging) -> bool {
    object.is_open() || object.is_open_finding()
}

fn note_spared(count: usize, streams: &mut Streams<'_>) -> std::io::Result<()> {
    if count == 0 {
        return Ok(());
    }
    writeln!(
        streams.err,
        "note: {count} Observations stay because they are open. --open removes those too"
    )
}

/// Deletes an Observation, at the pace of `rate_limiter`. Returns false if it is gone (404) or has changed (409).
async fn remove_one(
    observations: &Observations,
    observation: &Aging,
    rate_limiter: &mut Interval,
) -> Result<bool, Failure> {
    let meta = &observation.metadata;
    let (Some(namespace), Some(name), Some(uid)) = (&meta.namespace, &meta.name, &meta.uid) else {
        return Ok(false);
    };
    rate_limiter.tick().await;
    let version = meta.resource_version.as_deref();
    match observations
        .delete_version(namespace, name, uid, version)
        .await
    {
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
        let hours = |text: &str| replicas::duration(text).map(|age| age.as_secs() / 3_600);
        assert_eq!(hours("30d"), Ok(720));
        assert_eq!(hours("1d12h"), Ok(36));
        assert_eq!(hours("12h"), Ok(12));
        for text in ["", "d", "30", "-1d", "12h1d"] {
            assert!(replicas::duration(text).is_err(), "{text}");
        }
    }
}
