//! Says what a mapping made of an event, for `describe event` and the web UI. It does no I/O.

use decide::pipeline::{Decision, Verdict};
use journal::OutcomeKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Pending,
    Ended(OutcomeKind),
    /// The event was processed, but the journal doesn't keep the result any more.
    ResultExpired,
}

/// Says what became of an event, such as `Filtered: by live`.
///
/// `decision` is the result of the Ingestor's mapping for the event. It is `None` if the payload wasn't kept, or if the
/// mapping has changed since the event was accepted. `may_count` says that the mapping can count an event in an
/// existing Observation.
#[must_use]
pub fn mapping_result(progress: Progress, decision: Option<&Decision>, may_count: bool) -> String {
    let (mut observations, mut failure, mut filter) = (Vec::new(), None, None);
    for item in decision.iter().flat_map(|decision| &decision.items) {
        match item {
            Verdict::Write(item) => observations.push(&item.spec),
            Verdict::Dead(dead) => failure = failure.or_else(|| Some(dead.message.clone())),
            Verdict::Filtered { filter: name } => filter = filter.or(Some(name)),
        }
    }
    // If the journal has forgotten the event's outcome, it is inferred from `decision`.
    let outcome = match progress {
        Progress::Ended(outcome) => Some(outcome),
        Progress::ResultExpired if !observations.is_empty() => Some(OutcomeKind::Observed),
        Progress::ResultExpired if failure.is_some() => Some(OutcomeKind::DeadLettered),
        Progress::ResultExpired if filter.is_some() => Some(OutcomeKind::Filtered),
        Progress::Pending | Progress::ResultExpired => None,
    };
    let (label, detail) = match outcome {
        None if progress == Progress::Pending => ("Waits", "for a core".to_owned()),
        None => ("Processed", String::new()),
        Some(OutcomeKind::Observed) if progress == Progress::ResultExpired && may_count => {
            ("Observation or duplicate", summarize(&observations))
        }
        Some(OutcomeKind::Observed) => ("Observation", summarize(&observations)),
        Some(OutcomeKind::Filtered) => {
            let detail = filter.map(|filter| format!("by {filter}"));
            ("Filtered", detail.unwrap_or_default())
        }
        Some(OutcomeKind::Deduplicated) => ("Counted", "in an existing Observation".to_owned()),
        Some(OutcomeKind::DeadLettered) => ("Not processed", failure.unwrap_or_default()),
    };
    if detail.is_empty() {
        return label.to_owned();
    }
    format!("{label}: {detail}")
}

/// Returns severity and resource of the first Observation of an event, and how many more it became.
fn summarize(observations: &[&api::ObservationSpec]) -> String {
    let Some(first) = observations.first() else {
        return String::new();
    };
    let severity = serde_json::to_value(first.severity).unwrap_or_default();
    let mut parts = vec![severity.as_str().unwrap_or_default().to_owned()];
    let resource = first.resource.as_ref();
    parts.extend(resource.and_then(|resource| resource.name.clone()));
    if observations.len() > 1 {
        parts.push(format!("and {} more", observations.len() - 1));
    }
    parts.join(", ")
}
