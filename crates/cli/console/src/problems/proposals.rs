//! Lists the remediations that need a person: proposals, and those that can't go on or can't see a revert.

use std::time::Duration;

use jiff::Timestamp;
use kube::{Resource as _, ResourceExt as _};
use serde::Deserialize as _;

use super::problem::{Level, Link, Object, Problem, Problems};
use crate::caller::Caller;
use api::{ZenAgentRemediation, remediation::Phase};
use base::Millis;
use command::cluster;
use ops::kube::failure::{Cause, Failure, Verb};
use remedy::{
    gitops::is_revert_unknown,
    steps::{EXPIRES_AFTER, Step, next_step},
};

/// Longest time for the list. The browser waits 20 s.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Time in which a rule must decide whether a person is asked. It usually takes a second.
const RULE_DECIDES_WITHIN: Duration = Duration::from_mins(1);

/// Maximum length of a message. The remediation's own view has all of it.
const MAX_MESSAGE_BYTES: usize = 512;

/// Lists those of one namespace, or with `None` of all.
pub(crate) async fn list(
    caller: &Caller,
    namespace: Option<&str>,
) -> Result<Vec<Problem>, Failure> {
    let (path, now) = (
        ZenAgentRemediation::url_path(&(), namespace),
        caller.clock().now(),
    );
    let object = format!("remediations of {}", namespace.unwrap_or("all namespaces"));
    let listing = cluster::list(caller.api(), &object, &path, |it| {
        describe(&ZenAgentRemediation::deserialize(it).ok()?, now)
    });
    let listed = tokio::time::timeout(TIMEOUT, listing).await;
    listed.map_err(|_elapsed| Failure {
        verb: Verb::List,
        object,
        cause: Cause::TimedOut(TIMEOUT),
    })?
}

/// A team that only forwards events needs no right to remediations, so a refusal is only a note.
pub(crate) fn add(problems: &mut Problems, listed: Result<Vec<Problem>, Failure>) {
    match listed {
        Ok(listed) => problems.extend(listed),
        Err(failure) => match failure.cause.code() {
            Some(403) => problems.note(format!(
                "Proposals aren't shown: you may not list the {}.",
                failure.object
            )),
            // The kind isn't installed.
            Some(404) => {}
            _ => problems.lacks("the proposals", failure.to_string()),
        },
    }
}

fn describe(remediation: &ZenAgentRemediation, now: Millis) -> Option<Problem> {
    let status = remediation.status.as_ref()?;
    let name = format!("{}/{}", remediation.namespace()?, remediation.name_any());
    let link = Link::Remediation(Object::named(&name));
    let ready = status.conditions.first()?;
    let of_condition = |level, summary: &str| {
        let title = format!("Remediation {name} {summary}");
        Some(Problem {
            reason: Some(ready.reason.clone()),
            ..Problem::new(level, title, first_line(&ready.message)).linked(link.clone())
        })
    };
    if is_revert_unknown(remediation) {
        return of_condition(Level::Warning, "can't read its target");
    }
    if ready.status == "True" {
        return None;
    }
    let proposed_at = status
        .proposed_at
        .as_ref()
        .and_then(|it| it.parse::<Timestamp>().ok());
    let step = next_step(remediation, now);
    let is_rule_late = matches!(step, Step::CheckAutoApproval)
        && proposed_at
            .is_some_and(|at| now.since(Millis(at.as_millisecond())) >= RULE_DECIDES_WITHIN);
    let is_under_way = matches!(status.phase, Some(Phase::Proposed | Phase::Running));
    if status.phase.is_none() || is_rule_late || (is_under_way && ready.reason == "Forbidden") {
        return of_condition(Level::Failure, "can't go on");
    }
    if status.phase != Some(Phase::Proposed) || !matches!(step, Step::Wait(_)) {
        return None;
    }
    let target = status.target.as_deref().unwrap_or_default();
    let title = format!("Remediation {name} proposes to change {target}");
    let change = first_line(status.change.as_deref().unwrap_or_default());
    Some(Problem {
        expires_at: proposed_at.and_then(|at| at.checked_add(EXPIRES_AFTER).ok()),
        ..Problem::new(Level::Proposal, title, change).linked(link)
    })
}

/// The YAML that grants a missing permission follows the first line.
fn first_line(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    let (start, _) = line.split_at(line.floor_char_boundary(MAX_MESSAGE_BYTES));
    let ellipsis = if start.len() < message.trim_end().len() {
        " …"
    } else {
        ""
    };
    format!("{}{ellipsis}", start.trim_start_matches("# "))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const EPOCH: &str = "1970-01-01T00:00:00Z";

    fn judge(phase: Value, reason: &str, now: i64) -> Option<Problem> {
        let ready = json!({ "type": "Ready", "status": "False", "reason": reason, "message": "apply this:\nkind: Role", "lastTransitionTime": EPOCH });
        let remediation = json!({
            "metadata": { "namespace": "shop", "name": "fix", "generation": 1, "creationTimestamp": EPOCH },
            "spec": { "target": { "apiVersion": "v1", "kind": "Pod", "name": "web" }, "action": { "delete": {} } },
            "status": { "observedGeneration": 1, "phase": phase, "proposedAt": EPOCH, "conditions": [ready] },
        });
        describe(&serde_json::from_value(remediation).unwrap(), Millis(now))
    }

    #[test]
    fn only_remediations_that_need_a_person_are_listed() {
        let (minute, day) = (60_000, 86_400_000);
        for (phase, reason, now, expected) in [
            (
                json!("Proposed"),
                "ApprovalRequired",
                0,
                Some(Level::Proposal),
            ),
            (json!("Proposed"), "ApprovalRequired", day, None),
            (json!("Proposed"), "ByRule", 0, None),
            (json!("Proposed"), "ByRule", minute, Some(Level::Failure)),
            (json!("Running"), "Verifying", 0, None),
            (json!("Running"), "Forbidden", 0, Some(Level::Failure)),
            (json!("Failed"), "Forbidden", 0, None),
            (json!("Succeeded"), "RevertUnknown", 0, Some(Level::Warning)),
        ] {
            let level = judge(phase.clone(), reason, now).map(|it| it.level);
            assert_eq!(level, expected, "{phase} {reason} {now}");
        }
    }

    #[test]
    fn a_missing_permission_is_named_without_its_yaml() {
        let problem = judge(Value::Null, "Forbidden", 0).unwrap();
        assert_eq!(
            (problem.level, &*problem.message),
            (Level::Failure, "apply this: …")
        );
        assert_eq!(
            problem.link,
            Some(Link::Remediation(Object::named("shop/fix")))
        );
    }
}
