//! Selects the problems that need a person, the most urgent first, for the top of the page. Does no I/O.

use base::Millis;
use jiff::{Timestamp, tz::TimeZone};
use journal::{Tally, facts::RefusedRequests};
use resources::health::{HealthReport, Level, ObjectProblem};
use serde::Serialize;

/// Refused requests are shown for this long after the last one.
const REFUSAL_MAX_AGE_MS: i64 = 10 * 60 * 1_000;

/// A younger backlog needs nobody.
const BACKLOG_MIN_AGE_MS: i64 = 10 * 1_000;

/// Maximum number of lines about this gateway's requests, dead letters and backlogs.
const MAX_PROBLEMS: usize = 3;

/// An Ingestor as this gateway knows it.
#[derive(Clone, Debug, Default)]
pub struct IngestorHealth {
    /// The Ingestor's `namespace/name`.
    pub name: String,
    pub tally: Tally,
    pub refused: Vec<RefusedRequests>,
    /// Time when the present backlog of unprocessed events began. `None`: there is no backlog.
    pub backlog_since: Option<Millis>,
    /// Why a core can't write the events, as the Ingestor's status says.
    pub blocked_reason: Option<String>,
    pub dead_letter_count: u64,
    /// Time and reason of the failure to process the oldest dead letter.
    pub oldest_dead_letter: Option<(Millis, String)>,
}

/// A line at the top of the page about a problem that needs a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    pub urgency: Urgency,
    /// First words of the line, such as `By 28 December`.
    pub label: String,
    /// Kind of the object that has the problem.
    pub kind: String,
    /// The object's `namespace/name`.
    pub name: String,
    pub title: String,
    pub detail: String,
}

/// Kinds of problems that the page shows at its top, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Urgency {
    /// An object's status says that it doesn't work.
    Fails,
    Date,
    Waits,
    /// An object's status has a warning.
    Warns,
    /// An endpoint refuses requests. Any stranger can cause that, so it comes last.
    Refuses,
}

/// Returns the web page's headline, the most urgent problems of all endpoints, and those in the statuses of objects.
#[must_use]
pub fn headline_and_problems(
    endpoints: &[IngestorHealth],
    objects: Option<&HealthReport>,
    now: Millis,
) -> (String, Vec<Problem>) {
    let candidates = endpoints.iter().flat_map(|endpoint| {
        let refusals = refusals_problem(endpoint, now);
        let dead_letters = dead_letters_problem(endpoint);
        [refusals, dead_letters, backlog_problem(endpoint, now)]
    });
    let mut problems: Vec<Problem> = candidates.flatten().collect();
    problems.sort_by_key(|problem| problem.urgency);
    problems.truncate(MAX_PROBLEMS);
    // The lines about this gateway's dead letters and refusals are newer than the Ingestor's status.
    let is_shown = |object: &ObjectProblem| {
        let urgency = match object.reason.as_str() {
            "DeadLetters" => Urgency::Date,
            "RequestsRefused" => Urgency::Refuses,
            _ => return false,
        };
        problems
            .iter()
            .any(|it| it.urgency == urgency && it.name == object.name)
    };
    let of_objects = objects.into_iter().flat_map(|report| &report.problems);
    let of_objects = of_objects.filter(|object| !is_shown(object));
    let of_objects: Vec<_> = of_objects.map(object_problem).collect();
    problems.extend(of_objects);
    problems.sort_by_key(|problem| problem.urgency);
    let failure_count = objects.map_or(0, |report| report.failure_count);
    let is_all_checked = objects.is_some_and(|report| report.unchecked.is_empty());
    let headline = match (failure_count, problems.first()) {
        (_, None) if is_all_checked => "Nothing needs attention.".to_owned(),
        (_, None) => "No known problems.".to_owned(),
        (0, Some(_)) => "Nothing is urgent.".to_owned(),
        (1, Some(first)) => format!("{} {} needs attention.", first.kind, first.name),
        (count, Some(_)) => format!("{count} objects need attention."),
    };
    (headline, problems)
}

/// Adds a warning that a journal keeps delivered payloads for too long.
pub fn add_overdue_purge((headline, problems): &mut (String, Vec<Problem>), journal: &str) {
    if problems.is_empty() {
        "Nothing is urgent.".clone_into(headline);
    }
    problems.push(Problem {
        urgency: Urgency::Warns,
        label: "Warning".to_owned(),
        kind: "Journal".to_owned(),
        name: journal.to_owned(),
        title: "Delivered payloads stay on disk for longer than purgeWithin".to_owned(),
        detail: "See the runbook ZenFabricPurgeOverdue.".to_owned(),
    });
    problems.sort_by_key(|problem| problem.urgency);
}

/// Returns sentences about the objects that the list of problems can't show.
#[must_use]
pub fn omissions(objects: Option<&HealthReport>) -> Vec<String> {
    let Some(report) = objects else {
        return vec![
            "The statuses of Ingestors, Destinations and rules are being read.".to_owned(),
        ];
    };
    let unchecked = report.unchecked.iter();
    let unchecked = unchecked.map(|(kind, failure)| format!("{kind}s can't be checked: {failure}"));
    let unlisted = report.unlisted(Level::Failure) + report.unlisted(Level::Warning);
    let unlisted = (unlisted > 0).then(|| format!("{unlisted} more objects have problems."));
    unlisted.into_iter().chain(unchecked).collect()
}

fn object_problem(object: &ObjectProblem) -> Problem {
    let (urgency, label) = match object.level {
        Level::Failure => (Urgency::Fails, "Not working"),
        Level::Warning => (Urgency::Warns, "Warning"),
    };
    Problem {
        urgency,
        label: label.to_owned(),
        kind: object.kind.clone(),
        name: object.name.clone(),
        title: format!("{} ({})", object.summary, object.reason),
        detail: object.message.clone(),
    }
}

/// Returns a problem if the endpoint has recently refused a request and accepted none since. An endpoint that has
/// never accepted one is still being set up.
fn refusals_problem(endpoint: &IngestorHealth, now: Millis) -> Option<Problem> {
    let accepted_at = endpoint.tally.last_accepted_at?;
    let refusals = endpoint.refused.iter();
    let last_refusal = refusals.max_by_key(|requests| requests.last_at)?;
    if last_refusal.last_at < accepted_at || now.0 - last_refusal.last_at.0 > REFUSAL_MAX_AGE_MS {
        return None;
    }
    Some(Problem {
        urgency: Urgency::Refuses,
        label: "Refused".to_owned(),
        kind: "Ingestor".to_owned(),
        name: endpoint.name.clone(),
        title: format!("refuses requests: {}", last_refusal.detail),
        detail: format!(
            "No event was accepted since {}. Refused: {}, the last from {}. If these came from your sender, it has to send them again; anybody else's do no harm.",
            format_utc(accepted_at, "%-d %B, %H:%M UTC"),
            pluralize(last_refusal.count, "request"),
            last_refusal.client
        ),
    })
}

/// Returns a problem if the endpoint has dead letters. Its label is the day on which the oldest has failed.
fn dead_letters_problem(endpoint: &IngestorHealth) -> Option<Problem> {
    let (failed_at, message) = endpoint.oldest_dead_letter.as_ref()?;
    let events = pluralize(endpoint.dead_letter_count, "event");
    Some(Problem {
        urgency: Urgency::Date,
        label: format!("Since {}", format_utc(*failed_at, "%-d %B")),
        kind: "Ingestor".to_owned(),
        name: endpoint.name.clone(),
        title: format!("couldn't process {events}"),
        detail: format!("{message}. You can replay them."),
    })
}

/// Returns a problem if the endpoint has a backlog of unprocessed events, unless that has only just begun.
fn backlog_problem(endpoint: &IngestorHealth, now: Millis) -> Option<Problem> {
    let is_old = |since: &Millis| now.0 - since.0 >= BACKLOG_MIN_AGE_MS;
    let since = endpoint.backlog_since.filter(is_old)?;
    let (label, cause) = match &endpoint.blocked_reason {
        Some(why) => ("Waits", format!(": {why}")),
        None => ("Waits by itself", " until a core can write them.".into()),
    };
    Some(Problem {
        urgency: Urgency::Waits,
        label: label.to_owned(),
        kind: "Ingestor".to_owned(),
        name: endpoint.name.clone(),
        title: format!(
            "has a backlog of {}",
            pluralize(endpoint.tally.backlog, "event")
        ),
        detail: format!(
            "It began on {}. Events are safe on disk{cause}",
            format_utc(since, "%-d %B, %H:%M UTC"),
        ),
    })
}

fn pluralize(number: impl Into<u128> + Copy, noun: &str) -> String {
    let number = number.into();
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn format_utc(at: Millis, format: &str) -> String {
    let time = Timestamp::from_millisecond(at.0).unwrap_or_default();
    time.to_zoned(TimeZone::UTC).strftime(format).to_string()
}
