//! Checks whether each Ingestor, Destination and remediation rule works, by its conditions.

use resources::health::{DetailedReport, HinderedEntry, Level, ObjectProblem, ObjectSummary};

use super::Finding;
use api::{
    destination::DestinationReason,
    ingestor::{ForwardTotals, forward_reasons::DESTINATION_BEHIND},
};

/// One thing that `check` says about objects: as a failure, or else as a note.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    pub level: Level,
    pub about: About,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum About {
    Object(ObjectProblem),
    /// The objects for which the report has no room.
    Unlisted,
    /// A kind that couldn't be listed.
    Unchecked(String),
    /// The `namespace/name` of a suspended Destination.
    Suspension(String),
}

/// Returns what is wrong with the objects, each problem once. Ingestors in `closed` are left out, since the check of
/// endpoints reports them.
pub fn remarks(detailed: &DetailedReport, closed: &[String]) -> Vec<Remark> {
    let report = &detailed.health;
    let is_told_elsewhere = |problem: &ObjectProblem| match problem.level {
        Level::Failure if problem.kind == "Ingestor" => closed.contains(&problem.name),
        Level::Failure => is_reported_by_ingestor(problem, detailed, closed),
        Level::Warning => is_quoted_by_ingestor(problem, detailed),
    };
    let mut remarks = Vec::new();
    let mut add = |level, about, text| remarks.push(Remark { level, about, text });
    for problem in report.problems.iter().filter(|it| !is_told_elsewhere(it)) {
        let text = format!(
            "{}: {}: {}",
            title(problem),
            problem.reason,
            problem.message
        );
        add(problem.level, About::Object(problem.clone()), text);
    }
    let advice =
        "kubectl get ingestors,destinations,remediationrules -A -o wide shows their reasons";
    for (level, words) in [
        (Level::Failure, "don't work"),
        (Level::Warning, "have warnings"),
    ] {
        if let count @ 1.. = report.unlisted(level) {
            let text = format!("{count} more objects {words}: {advice}");
            add(level, About::Unlisted, text);
        }
    }
    for (kind, failure) in &report.unchecked {
        // A missing right is the user's, and no fault of the fleet.
        let is_forbidden = failure.cause.code() == Some(403);
        let level = if is_forbidden {
            Level::Warning
        } else {
            Level::Failure
        };
        let text = format!("{kind}s weren't checked: {failure}");
        add(level, About::Unchecked(kind.clone()), text);
    }
    remarks
}

/// Returns a sentence such as `Ingestor shop/stripe isn't ready`.
pub fn title(problem: &ObjectProblem) -> String {
    format!("{} {} {}", problem.kind, problem.name, problem.summary)
}

/// Returns a remark for each suspended Destination.
pub fn suspensions(report: &DetailedReport) -> impl Iterator<Item = Remark> {
    report.health.objects.iter().filter_map(|object| {
        Some(Remark {
            level: Level::Warning,
            text: suspension_note(object)?,
            about: About::Suspension(object.name.clone()),
        })
    })
}

/// Returns a failed finding for each object that doesn't work, and notes for warnings and for kinds that the user may
/// not list.
pub(super) fn judge(detailed: &DetailedReport, closed: &[String]) -> (Vec<Finding>, Vec<String>) {
    let report = &detailed.health;
    let (mut findings, mut notes) = (Vec::new(), Vec::new());
    for Remark { level, text, .. } in remarks(detailed, closed) {
        match level {
            Level::Failure => findings.push(Finding::failed(text)),
            Level::Warning => notes.push(text),
        }
    }
    if report.failure_count == 0 && report.unchecked.is_empty() {
        let exception = if notes.is_empty() {
            ""
        } else {
            ", except as noted"
        };
        let text = format!("all enabled Ingestors, Destinations and rules work{exception}");
        findings.push(Finding::passed(text));
    }
    if let Some(ForwardTotals { sent, backlog }) = report.forwarded {
        let text = format!(
            "forwarded events: {sent} sent, {backlog} waiting (counts can be five minutes old)"
        );
        findings.push(Finding::passed(text));
    }
    notes.extend(suspensions(detailed).map(|it| it.text));
    (findings, notes)
}

/// Returns the entries that name the Destination of a problem, each with the problem of its Ingestor.
fn entries_for<'a>(
    problem: &'a ObjectProblem,
    report: &'a DetailedReport,
) -> impl Iterator<Item = (&'a ObjectProblem, &'a HinderedEntry)> {
    let destination = problem
        .name
        .split_once('/')
        .filter(|_| problem.kind == "Destination");
    report
        .hindered
        .iter()
        .flat_map(|(of_ingestor, entries)| entries.iter().map(move |entry| (of_ingestor, entry)))
        .filter(move |(of_ingestor, entry)| {
            let namespace = of_ingestor.name.split_once('/').map(|(it, _)| it);
            namespace.map(|it| (it, &*entry.name)) == destination
        })
}

/// Returns whether the line of an Ingestor already names this Destination and the reason of its failure.
fn is_reported_by_ingestor(
    problem: &ObjectProblem,
    report: &DetailedReport,
    closed: &[String],
) -> bool {
    let has_breaking_event =
        entries_for(problem, report).any(|(_, it)| it.breaking_event.is_some());
    entries_for(problem, report).any(|(of_ingestor, entry)| {
        of_ingestor.reason == DESTINATION_BEHIND
            && !closed.contains(&of_ingestor.name)
            && entry.behind_since.is_some()
            && entry.reason.as_ref() == Some(&problem.reason)
            && entry.breaking_event.is_some() == has_breaking_event
    })
}

/// Returns whether the note of an Ingestor already names the event that breaks this Destination's connections.
fn is_quoted_by_ingestor(problem: &ObjectProblem, report: &DetailedReport) -> bool {
    let is_failing = |reason: &String| *reason == DestinationReason::EventsFailing;
    is_failing(&problem.reason)
        && entries_for(problem, report).any(|(of_ingestor, entry)| {
            // Its condition has only the first entry whose events fail.
            let own = report.hindered.iter().filter(|(it, _)| it == of_ingestor);
            let mut entries = own.flat_map(|(_, entries)| entries);
            is_failing(&of_ingestor.reason)
                && entry.breaking_event.is_some()
                && entries.find(|it| it.reason.as_ref().is_some_and(is_failing)) == Some(entry)
        })
}

fn suspension_note(object: &ObjectSummary) -> Option<String> {
    let (namespace, name) = object.name.split_once('/')?;
    (object.kind == "Destination" && !object.is_enabled).then(|| {
        format!("Destination {namespace}/{name} is suspended until `zen-fabric resume {name} -n {namespace}`")
    })
}

#[cfg(test)]
mod tests {
    use base::Millis;
    use ops::kube::failure::{Cause, Failure, Verb};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_event_that_breaks_connections_is_noted_once() {
        let named = "the event e1 may crash the service";
        let problem = |kind: &str, (condition, reason, message): (&str, &str, &str)| {
            let condition = json!({ "type": condition, "status": "True", "reason": reason, "message": message });
            let status = json!({ "conditions": [condition] });
            let object =
                json!({ "metadata": { "namespace": "shop", "name": "billing" }, "status": status });
            ObjectSummary::of(kind, &object, Millis(0)).problem.unwrap()
        };
        let entry = json!({ "name": "billing", "reason": "EventsFailing", "breakingEvent": "e1" });
        let entry: HinderedEntry = serde_json::from_value(entry).unwrap();
        for (reason, message) in [
            ("EventsFailing", named),
            ("ShapingWarning", "another cause"),
        ] {
            let of_ingestor = problem("Ingestor", ("Degraded", reason, message));
            let of_destination = problem("Destination", ("Ready", "EventsFailing", named));
            let mut report = DetailedReport::default();
            report.health.add(of_ingestor.clone());
            report.health.add(of_destination);
            report.hindered.push((of_ingestor, vec![entry.clone()]));
            let (_, notes) = judge(&report, &[]);
            assert_eq!(notes.concat().matches(named).count(), 1, "{notes:?}");
        }
    }

    #[test]
    fn unlisted_kind_never_counts_as_working() {
        for (code, failed, noted) in [(403, 0, 1), (503, 1, 0)] {
            let failure = Failure {
                verb: Verb::List,
                object: "destinations".into(),
                cause: Cause::from_answer(code, None, b""),
            };
            let mut report = DetailedReport::default();
            report
                .health
                .unchecked
                .push(("Destination".to_owned(), failure));
            let (findings, notes) = judge(&report, &[]);
            assert!(findings.iter().all(|finding| !finding.ok));
            assert_eq!((findings.len(), notes.len()), (failed, noted));
        }
    }
}
