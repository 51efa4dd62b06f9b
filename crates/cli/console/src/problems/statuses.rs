//! Reads the statuses of Ingestors, Destinations and rules, and turns what `check` says of them into problems.

use std::{collections::HashSet, time::Duration};

use serde_json::Value;

use super::problem::{Level, Link, Object, Problem, Problems};
use crate::caller::Caller;
use api::{
    condition::Reason,
    destination::DestinationReason,
    ingestor::{DEAD_LETTERS_OVERDUE, forward_reasons::DESTINATION_BEHIND},
};
use base::Millis;
use command::cluster::text_at;
use operate::check::{
    objects::{self, About, Remark},
    repeats,
};
use ops::kube::failure::{Cause, Failure, Verb};
use resources::health::{self, DetailedReport, ObjectProblem};

/// Longest time for the three lists. The browser waits 20 s.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) const INGESTOR: &str = "Ingestor";
pub(crate) const DESTINATION: &str = "Destination";

#[derive(Debug, Default)]
pub(crate) struct Statuses {
    pub(crate) report: DetailedReport,
    /// The kind and the `namespace/name` of each object whose status is older than its spec.
    updating: HashSet<(String, String)>,
    repeats: Problems,
}

impl Statuses {
    /// Reads those of one namespace, or with `None` of all. `visit` gets each object, with its kind. Fails if the
    /// Ingestors can't be listed.
    pub(crate) async fn read(
        caller: &Caller,
        namespace: Option<&str>,
        mut visit: impl FnMut(&str, &Value) + Send,
    ) -> Result<Self, Failure> {
        let (mut statuses, now) = (Self::default(), caller.clock().now());
        let reading = DetailedReport::read_with(caller.api(), namespace, now, |kind, object| {
            statuses.visit(kind, object, now);
            visit(kind, object);
        });
        let report = tokio::time::timeout(TIMEOUT, Box::pin(reading)).await;
        statuses.report = report.map_err(|_elapsed| Failure {
            verb: Verb::List,
            object: "ingestors, destinations and rules".to_owned(),
            cause: Cause::TimedOut(TIMEOUT),
        })?;
        let mut unchecked = statuses.report.health.unchecked.iter();
        match unchecked.find(|(kind, _)| kind == INGESTOR) {
            Some((_, failure)) => Err(failure.clone()),
            None => Ok(statuses),
        }
    }

    fn visit(&mut self, kind: &str, object: &Value, now: Millis) {
        let [namespace, name] =
            ["/metadata/namespace", "/metadata/name"].map(|it| text_at(object, it));
        let name = format!("{namespace}/{name}");
        if let Some(note) = repeats::note(object, now) {
            let title = format!("{kind} {name} has dropped repeats");
            let link = Link::Refusals(Object::named(&name));
            self.repeats
                .extend([Problem::new(Level::Note, title, note).linked(link)]);
        }
        if is_updating(object) {
            self.updating.insert((kind.to_owned(), name));
        }
    }

    pub(crate) fn is_checked(&self, kind: &str) -> bool {
        self.report
            .health
            .unchecked
            .iter()
            .all(|(it, _)| it != kind)
    }

    pub(crate) fn problems(&self) -> Problems {
        let mut problems = self.repeats.clone();
        let remarks = objects::remarks(&self.report, &[]).into_iter();
        for Remark { level, about, text } in remarks.chain(objects::suspensions(&self.report)) {
            match about {
                About::Object(problem) => problems.extend([self.describe(problem)]),
                About::Unlisted => {
                    problems.extend([Problem::new(level_of(level), "Further objects", text)]);
                }
                About::Unchecked(_) if level == health::Level::Warning => problems.note(text),
                About::Unchecked(kind) => problems.lacks(format!("the {kind}s"), text),
                About::Suspension(name) => {
                    let title = format!("{DESTINATION} {name} is suspended");
                    let link = Link::Destination(Object::named(&name));
                    problems.extend([Problem::new(Level::Note, title, text).linked(link)]);
                }
            }
        }
        problems
    }

    fn describe(&self, problem: ObjectProblem) -> Problem {
        let link = self.link_of(&problem);
        let is_outdated = !has_no_status(&problem)
            && self
                .updating
                .contains(&(problem.kind.clone(), problem.name.clone()));
        if is_outdated {
            let title = format!("{} {} is updating", problem.kind, problem.name);
            let (reason, message) = (problem.reason, problem.message);
            let message =
                format!("its status is older than its spec, and said {reason}: {message}");
            return Problem::new(Level::Updating, title, message).linked(link);
        }
        let title = objects::title(&problem);
        Problem {
            reason: Some(problem.reason),
            ..Problem::new(level_of(problem.level), title, problem.message).linked(link)
        }
    }

    fn link_of(&self, problem: &ObjectProblem) -> Link {
        let object = Object::named(&problem.name);
        let has_letters =
            [Reason::DeadLetters.as_str(), DEAD_LETTERS_OVERDUE].contains(&&*problem.reason);
        match &*problem.kind {
            DESTINATION if has_letters => Link::LettersOfDestination(object),
            DESTINATION => Link::Destination(object),
            INGESTOR if has_letters => Link::LettersOfIngestor(object),
            INGESTOR if problem.reason == "RequestsRefused" => Link::Refusals(object),
            INGESTOR => match self.destination_behind(problem) {
                Some(name) => Link::Destination(Object { name, ..object }),
                None => Link::Ingestor(object),
            },
            _ => Link::Rule(object),
        }
    }

    /// Returns the first Destination whose failure is an Ingestor's problem.
    fn destination_behind(&self, problem: &ObjectProblem) -> Option<String> {
        let mut hindered = self.report.hindered.iter();
        let (_, entries) =
            hindered.find(|(it, _)| it == problem && it.reason == DESTINATION_BEHIND)?;
        let behind = entries.iter().find(|it| it.behind_since.is_some())?;
        Some(behind.name.clone())
    }
}

const fn level_of(level: health::Level) -> Level {
    match level {
        health::Level::Failure => Level::Failure,
        health::Level::Warning => Level::Warning,
    }
}

/// Returns whether an object has waited too long for its status, so that "updating" would be too kind.
pub(crate) fn has_no_status(problem: &ObjectProblem) -> bool {
    problem.reason == DestinationReason::Pending
}

pub(crate) fn is_enabled(object: &Value) -> bool {
    object.pointer("/spec/enabled") != Some(&Value::Bool(false))
}

pub(crate) fn ready_condition(object: &Value) -> Option<&Value> {
    let conditions = object.pointer("/status/conditions")?.as_array()?;
    conditions.iter().find(|it| text_at(it, "/type") == "Ready")
}

/// Returns whether an object's status is older than its spec. After a resume, a core takes the new generation at once,
/// but repeats the gateways' `Disabled` until they have read it too.
pub(crate) fn is_updating(object: &Value) -> bool {
    let number = |pointer| object.pointer(pointer).and_then(Value::as_i64);
    let reason = ready_condition(object).map(|it| text_at(it, "/reason"));
    number("/status/observedGeneration") < number("/metadata/generation")
        || (is_enabled(object) && reason == Some(DestinationReason::Disabled.as_str()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_status_that_is_older_than_its_spec_reports_no_failure() {
        for (observed, reason, expected) in [
            (2, "SecretMissing", Level::Failure),
            (1, "SecretMissing", Level::Updating),
            (2, "Disabled", Level::Updating),
            (-1, "Pending", Level::Failure),
        ] {
            let ready = json!({ "type": "Ready", "status": "False", "reason": reason, "lastTransitionTime": "1970-01-01T00:00:00Z" });
            let object = json!({
                "metadata": { "namespace": "shop", "name": "vault", "generation": 2 },
                "status": { "observedGeneration": observed, "conditions": [ready] },
            });
            let (mut statuses, now) = (Statuses::default(), Millis(3_600_000));
            statuses.visit(DESTINATION, &object, now);
            for problem in ObjectProblem::all_of(DESTINATION, &object, now) {
                statuses.report.health.add(problem);
            }
            let problems = statuses.problems();
            let [problem] = problems.listed() else {
                panic!("{problems:?}");
            };
            assert_eq!(problem.level, expected, "{observed} {reason}");
            assert_eq!(
                problem.link,
                Some(Link::Destination(Object::named("shop/vault")))
            );
        }
    }
}
