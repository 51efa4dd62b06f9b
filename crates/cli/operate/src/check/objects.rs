//! Checks whether each Ingestor, Destination and remediation rule works, by its conditions.

use resources::health::{DetailedReport, HinderedEntry, Level, ObjectProblem, ObjectSummary};

use super::Finding;
use api::{
    destination::DestinationReason,
    ingestor::{ForwardTotals, forward_reasons::DESTINATION_BEHIND},
};

/// Returns a failed finding for each object that doesn't work, and notes for warnings and for kinds that the user may
/// not list. Ingestors in `closed` are left out, since the check of endpoints reports them.
pub(super) fn judge(detailed: &DetailedReport, closed: &[String]) -> (Vec<Finding>, Vec<String>) {
    let report = &detailed.health;
    let (mut findings, mut notes) = (Vec::new(), Vec::new());
    for problem in &report.problems {
        let ObjectProblem {
            level,
            kind,
            name,
            summary,
            reason,
            message,
        } = problem;
        let text = format!("{kind} {name} {summary}: {reason}: {message}");
        match level {
            Level::Failure if kind == "Ingestor" && closed.contains(name) => {}
            Level::Failure if is_reported_by_ingestor(problem, detailed, closed) => {}
            Level::Failure => findings.push(Finding::failed(text)),
            Level::Warning if is_quoted_by_ingestor(problem, detailed) => {}
            Level::Warning => notes.push(text),
        }
    }
    let advice =
        "kubectl get ingestors,destinations,remediationrules -A -o wide shows their reasons";
    if let count @ 1.. = report.unlisted(Level::Failure) {
        let text = format!("{count} more objects don't work: {advice}");
        findings.push(Finding::failed(text));
    }
    if let count @ 1.. = report.unlisted(Level::Warning) {
        notes.push(format!("{count} more objects have warnings: {advice}"));
    }
    for (kind, failure) in &report.unchecked {
        let text = format!("{kind}s weren't checked: {failure}");
        // A missing right is the user's, and no fault of the fleet.
        if failure.cause.code() == Some(403) {
            notes.push(text);
        } else {
            findings.push(Finding::failed(text));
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
    notes.extend(report.objects.iter().filter_map(suspension_note));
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
