//! Starts a Job for each Observation that a `run` rule matches. Its name is deterministic, so no core starts it twice.

use std::{collections::BTreeMap, time::Duration};

use kube::ResourceExt as _;
use serde_json::Value;

use super::{LIMIT_REACHED, Outcome, POLL_EVERY, RuleLoop};
use crate::{
    conditions::{ConditionState, to_timestamp},
    remediation::{
        remediator,
        target::{
            StepError, rbac_refusal, require_approval_policy, retry_delay, without_env_values,
        },
    },
    rights,
};
use api::{
    Observation,
    rule::{RuleTarget, RunJob, debounce::WaitingObservation},
};
use base::backoff::doubled;
use ops::kube::failure::{Cause, Failure, admission_text};
use remedy::{
    Refusal,
    debounce::mark_job,
    jobs::{self, hourly},
    rules::is_too_old,
};
use resources::target::{ACCOUNT, Remediator};

/// How long an Observation waits for something that only people can do, such as granting a right.
const BLOCKED_RETRY: Duration = Duration::from_secs(10);

/// Shortest and longest time between two counts of the unfinished Jobs while there are as many as the rule allows.
pub(super) const RECOUNT_BACKOFF: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(10));

/// How an attempt to start a Job has ended.
pub(super) enum Attempt {
    Finished(Outcome),
    /// This core may not write at the moment.
    NotOwner,
    /// The text says which limit of the rule is reached.
    AtLimit(String),
    /// Why the Job can't start, and how long to wait before the next attempt.
    Blocked(Refusal, Duration),
}

impl From<StepError> for Attempt {
    fn from(error: StepError) -> Self {
        match error {
            StepError::Permanent(refusal) | StepError::Withdrawn(refusal) => {
                Self::Finished(Outcome::Failed(refusal))
            }
            StepError::Blocked(refusal) => Self::Blocked(refusal, BLOCKED_RETRY),
            StepError::Transient(failure) | StepError::StatusWrite(failure) => {
                let refusal = Refusal::new("Unavailable", failure.to_string());
                Self::Blocked(refusal, retry_delay(&failure))
            }
        }
    }
}

impl RuleLoop {
    /// Retries until the Job for an Observation has started, the event proves to be at fault, or the Observation is
    /// too old. Meanwhile the status says what blocks the Job.
    pub(super) async fn start_job_when_possible(
        &mut self,
        observation: &Observation,
        cron_job: &str,
        run: &RunJob,
    ) -> Outcome {
        let observed_at = remedy::cause::observed_at(observation);
        let (mut recount_delay, max_delay) = RECOUNT_BACKOFF;
        while !is_too_old(&self.status, observed_at, self.context.now().wall) {
            let attempt = self.try_start_job(observation, cron_job, run, None).await;
            let (condition, wait) = match attempt.unwrap_or_else(Attempt::from) {
                Attempt::Finished(outcome) => return outcome,
                Attempt::NotOwner => {
                    tokio::time::sleep(POLL_EVERY).await;
                    continue;
                }
                Attempt::AtLimit(limit) => {
                    let wait = recount_delay;
                    recount_delay = doubled(recount_delay, 1, max_delay);
                    (ConditionState::ok(LIMIT_REACHED, limit), wait)
                }
                Attempt::Blocked(refusal, wait) => (
                    ConditionState::not_ok(refusal.reason, refusal.message),
                    wait,
                ),
            };
            self.report_wait(observation, condition).await;
            tokio::time::sleep(wait).await;
        }
        Outcome::Missed
    }

    /// Creates the Job for an Observation from the `CronJob`'s template, unless a limit of the rule is reached.
    /// `debounced` is the Observation's entry in `status.waiting`, if it has one.
    pub(super) async fn try_start_job(
        &mut self,
        observation: &Observation,
        cron_job: &str,
        run: &RunJob,
        debounced: Option<&WaitingObservation>,
    ) -> Result<Attempt, StepError> {
        let compiled = self.compiled.as_ref().map_err(String::clone);
        let variables = compiled.and_then(|rule| rule.variables(&observation.spec));
        let variables = variables.map_err(|why| StepError::permanent("ExpressionErrors", why))?;
        match require_approval_policy(&self.context.client, &self.rule.metadata).await {
            // The rule is older than the admission policy. The Observation waits until the rule is created again.
            Err(StepError::Permanent(refusal)) => return Err(StepError::Blocked(refusal)),
            checked => checked?,
        }
        let namespace = self.rule.namespace().unwrap_or_default();
        let remediator = remediator(&self.context, namespace.clone());
        let template = read_template(&remediator, &self.rule.spec.target, cron_job).await?;
        let name = debounced.map_or_else(|| self.name_for(observation), |it| it.job.clone());
        let rule = self.rule.name_any();
        let names = (&*name, &*rule, &*observation.name_any());
        let job_with = |variables: &BTreeMap<String, String>| -> Result<Value, Refusal> {
            let mut job = jobs::job(&template, names, variables)?;
            if let Some(waiting) = debounced {
                mark_job(&mut job, waiting);
            }
            Ok(job)
        };
        let job = job_with(&variables).map_err(StepError::Blocked)?;

        let reached = self.reached_limit(&remediator, &job, run).await;
        if let Some(limit) = reached.map_err(|it| classify_job_failure(it, &namespace))? {
            let since = to_timestamp(remedy::cause::observed_at(observation));
            let why = format!("{limit}; Observations wait since {since}");
            return Ok(Attempt::AtLimit(why));
        }
        if self.context.status_owner(&self.namespace_uid).is_none() {
            // Another core may start Jobs meanwhile.
            self.forget_job_counts();
            return Ok(Attempt::NotOwner);
        }
        match remediator.start(&name, &job).await {
            Ok(()) => self.count_started_job(variables),
            // A previous owner created the Job, and stopped before it stored the count.
            Err(failure) if is_already_exists(&failure) => {}
            Err(failure) if is_invalid_job(&failure) => {
                // A policy may demand one of the rule's variables, so those of an accepted Job are tried, too.
                let harmless = [&BTreeMap::new(), &self.accepted_variables];
                let harmless = harmless.map(|it| job_with(it).ok());
                let harmless: Vec<Value> = harmless.into_iter().flatten().collect();
                let fault = find_fault(&remediator, &name, &job, &harmless).await;
                return Err(fault.into_step_error(failure, &template, &namespace));
            }
            Err(failure) => {
                if failure.cause.code().is_none_or(|code| code >= 500) {
                    // The API server may have created the Job.
                    self.forget_job_counts();
                }
                return Err(classify_job_failure(failure, &namespace));
            }
        }
        Ok(Attempt::Finished(Outcome::Made))
    }

    /// Returns a description of the limit, `perHour` or `atOnce`, that allows no further Job at the moment.
    async fn reached_limit(
        &mut self,
        remediator: &Remediator,
        job: &Value,
        run: &RunJob,
    ) -> Result<Option<String>, Failure> {
        let rule = self.rule.name_any();
        if let Some(per_hour) = hourly::limit(&self.rule) {
            let starts = match self.job_starts.take() {
                Some(starts) => starts,
                None => remediator.start_times(&rule).await?,
            };
            let now = self.context.now().wall;
            if !hourly::has_room(self.job_starts.insert(starts), per_hour, now) {
                let limit = format!("{per_hour} Jobs have started within an hour (perHour)");
                return Ok(Some(limit));
            }
        } else {
            self.job_starts = None;
        }
        let at_once = usize::try_from(run.at_once).unwrap_or(usize::MAX);
        let unfinished = match self.unfinished_jobs {
            Some(count) if count < at_once => count,
            _ => remediator.unfinished(&rule, jobs::completions(job)).await?,
        };
        self.unfinished_jobs = Some(unfinished);
        Ok((unfinished >= at_once).then(|| format!("{unfinished} Jobs are running (atOnce)")))
    }

    fn count_started_job(&mut self, variables: BTreeMap<String, String>) {
        self.unfinished_jobs = self.unfinished_jobs.map(|count| count + 1);
        if let Some(starts) = &mut self.job_starts {
            starts.push(self.context.now().wall);
        }
        self.accepted_variables = variables;
    }

    /// Drops the cached counts of Jobs, so that they are read from the API server before the next Job starts.
    fn forget_job_counts(&mut self) {
        (self.unfinished_jobs, self.job_starts) = (None, None);
    }
}

/// Reads the `CronJob` that is the template. If it doesn't exist, the rule waits for one that its `target` names, and
/// an event that has chosen the name fails alone.
async fn read_template(
    remediator: &Remediator,
    target: &RuleTarget,
    name: &str,
) -> Result<Value, StepError> {
    let cron_job = remediator.batch("cronjobs", name);
    let failure = match remediator.read(&cron_job).await {
        Ok(template) => return Ok(template),
        Err(failure) => failure,
    };
    // An answer that names no resource is about the path, and says nothing about the object.
    let is_missing = matches!(
        &failure.cause,
        Cause::Refused { code: 404, resource, .. } if *resource == cron_job.resource
    );
    if !is_missing {
        let namespace = cron_job.namespace.unwrap_or_default();
        return Err(classify_job_failure(failure, &namespace));
    }
    let refusal = Refusal::new("TargetGone", format!("{} doesn't exist", cron_job.title));
    let is_fixed = target.name.as_ref().is_some_and(|it| it.value.is_some());
    Err(if is_fixed {
        StepError::Blocked(refusal)
    } else {
        StepError::Permanent(refusal)
    })
}

/// Cause of the API server's refusal of a Job.
enum Fault {
    /// The Job is refused also without the event's values.
    Template,
    /// The Job is refused only with the event's values.
    Event,
    /// The Job would be accepted by now.
    Gone,
    /// A dry run has failed for another reason.
    Unknown(Failure),
}

/// Finds out by dry runs why a `job` was refused. `harmless` are the same Job without the event's values.
async fn find_fault(remediator: &Remediator, name: &str, job: &Value, harmless: &[Value]) -> Fault {
    for harmless_job in harmless {
        match would_accept(remediator, name, harmless_job).await {
            Ok(false) => continue,
            Ok(true) => {}
            Err(failure) => return Fault::Unknown(failure),
        }
        // Somebody may have changed the policy since the refusal.
        return match would_accept(remediator, name, job).await {
            Ok(true) => Fault::Gone,
            Ok(false) => Fault::Event,
            Err(failure) => Fault::Unknown(failure),
        };
    }
    Fault::Template
}

/// Returns whether validation and admission accept a Job.
async fn would_accept(remediator: &Remediator, name: &str, job: &Value) -> Result<bool, Failure> {
    match remediator.dry_run_start(name, job).await {
        Ok(()) => Ok(true),
        Err(failure) if is_already_exists(&failure) => Ok(true),
        Err(failure) if is_invalid_job(&failure) => Ok(false),
        Err(failure) => Err(failure),
    }
}

impl Fault {
    /// Returns how the rule continues after the `refusal` of a Job that was made from `template`.
    fn into_step_error(self, refusal: Failure, template: &Value, namespace: &str) -> StepError {
        let refusal = without_env_values(refusal, template);
        match self {
            Self::Template => {
                let why = format!("Observations wait until the CronJob is corrected: {refusal}");
                StepError::Blocked(Refusal::new("Refused", why))
            }
            Self::Event => StepError::permanent("Refused", refusal.to_string()),
            Self::Gone => StepError::Transient(refusal),
            Self::Unknown(failure) => classify_job_failure(failure, namespace),
        }
    }
}

/// Returns whether validation or admission has refused what a Job contains. A policy may answer 403, as RBAC and a
/// full quota do.
fn is_invalid_job(failure: &Failure) -> bool {
    let Cause::Refused { code, message, .. } = &failure.cause else {
        return false;
    };
    matches!(code, 400 | 413 | 422) || *code == 403 && admission_text(message).is_some()
}

/// Returns whether a create failed because the name is taken. The code 409 alone may also come from a changed quota.
fn is_already_exists(failure: &Failure) -> bool {
    matches!(&failure.cause, Cause::Refused { reason, .. } if reason == "AlreadyExists")
}

/// Classifies a failed API call for a Job. A missing RBAC permission blocks it, with the YAML that grants it.
pub(super) fn classify_job_failure(failure: Failure, namespace: &str) -> StepError {
    let grant = || job_grant_yaml(&failure.verb.to_string(), &failure.object, namespace);
    match rbac_refusal(&failure, grant) {
        Some(refusal) => StepError::Blocked(refusal),
        None => StepError::Transient(failure),
    }
}

pub(super) fn job_grant_yaml(denied_verb: &str, object: &str, namespace: &str) -> String {
    rights::grant_yaml(
        &format!("{denied_verb} {object} in namespace {namespace}"),
        (namespace, ACCOUNT, None),
        &format!("{ACCOUNT}-jobs"),
        Some(namespace),
        "  - { apiGroups: [batch], resources: [cronjobs], verbs: [get] }\n  - { apiGroups: [batch], resources: [jobs], verbs: [create, list] }\n",
    )
}
