//! Starts a Job for each Observation that a `run` rule matches. Its name is deterministic, so no core starts it twice.

use std::time::Duration;

use kube::ResourceExt as _;

use super::{MAX_AGE, POLL_EVERY, RuleLoop};
use crate::{
    conditions::{ConditionState, created_at},
    remediation::{
        remediator,
        target::{StepError, rbac_refusal, require_approval_policy, retry_delay},
    },
    rights,
};
use api::{Observation, rule::RunJob};
use ops::kube::failure::{Cause, Failure};
use remedy::{Refusal, jobs};
use resources::target::ACCOUNT;

/// How long an Observation waits for something that only people can do, such as granting a right.
const BLOCKED_RETRY: Duration = Duration::from_secs(10);

/// Shortest and longest time between two counts of the unfinished Jobs while there are as many as the rule allows.
const RECOUNT_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// Reason of the condition `Ready` while as many Jobs are unfinished as the rule allows.
const LIMIT_REACHED: &str = "LimitReached";

impl RuleLoop {
    /// Retries until the Job for an Observation has started (counted in `made`), or the Observation is a day old
    /// (counted in `passed_over`). Meanwhile the rule's status says what blocks the Job.
    pub(super) async fn start_job_when_possible(
        &mut self,
        observation: &Observation,
        cron_job: &str,
        run: &RunJob,
    ) {
        let observed_at = created_at(&observation.metadata);
        let (mut recount_delay, max_delay) = RECOUNT_BACKOFF;
        while observed_at.plus(MAX_AGE) >= self.context.now().wall {
            let (condition, wait) = match self.try_start_job(observation, cron_job, run).await {
                Ok(true) => {
                    self.status.made += 1;
                    self.job_wait_reason = None;
                    return;
                }
                Ok(false) => {
                    // This core may not write at the moment.
                    tokio::time::sleep(POLL_EVERY).await;
                    continue;
                }
                Err(StepError::Permanent(refusal)) => {
                    self.record_failure(observation, &refusal.message);
                    self.job_wait_reason = None;
                    return;
                }
                Err(StepError::Blocked(refusal)) if refusal.reason == LIMIT_REACHED => {
                    let wait = recount_delay;
                    recount_delay = (recount_delay * 2).min(max_delay);
                    (ConditionState::ok(LIMIT_REACHED, refusal.message), wait)
                }
                Err(StepError::Blocked(refusal)) => {
                    let condition = ConditionState::not_ok(refusal.reason, refusal.message);
                    (condition, BLOCKED_RETRY)
                }
                Err(StepError::Transient(failure) | StepError::StatusWrite(failure)) => {
                    let condition = ConditionState::not_ok("Unavailable", failure.to_string());
                    (condition, retry_delay(&failure))
                }
            };
            self.job_wait_reason = Some(condition);
            self.write_status_if_due().await;
            tokio::time::sleep(wait).await;
        }
        self.job_wait_reason = None;
        self.status.passed_over += 1;
    }

    /// Creates the Job for an Observation from the `CronJob`'s template, unless `run.at_once` Jobs are unfinished.
    /// Returns false if this core doesn't own the namespace (`status_owner`), or may not write at the moment.
    async fn try_start_job(
        &mut self,
        observation: &Observation,
        cron_job: &str,
        run: &RunJob,
    ) -> Result<bool, StepError> {
        let compiled = self.compiled.as_ref().map_err(String::clone);
        let variables = compiled.and_then(|rule| rule.variables(&observation.spec));
        let variables = variables.map_err(|why| StepError::permanent("ExpressionErrors", why))?;
        match require_approval_policy(&self.context.client, &self.rule.metadata).await {
            // The rule is older than the admission policy. The Observation waits until the rule is created again.
            Err(StepError::Permanent(refusal)) => return Err(StepError::Blocked(refusal)),
            checked => checked?,
        }
        let namespace = self.rule.namespace().unwrap_or_default();
        let rule = self.rule.name_any();
        let classify = |failure| classify_job_failure(failure, &namespace);
        let remediator = remediator(&self.context, namespace.clone());
        let cron_job_ref = remediator.batch("cronjobs", cron_job);
        let template = match remediator.read(&cron_job_ref).await {
            Err(failure) if failure.cause.code() == Some(404) => {
                let why = format!("{} doesn't exist", cron_job_ref.title);
                return Err(StepError::Blocked(Refusal::new("TargetGone", why)));
            }
            read => read.map_err(classify)?,
        };
        let name = self.name_for(observation);
        let names = (&*name, &*rule, &*observation.name_any());
        let job = jobs::job(&template, names, &variables).map_err(StepError::Blocked)?;

        let max_jobs = usize::try_from(run.at_once).unwrap_or(usize::MAX);
        let unfinished = match self.unfinished_jobs {
            Some(count) if count < max_jobs => count,
            _ => {
                let completions = jobs::completions(&job);
                let counting = remediator.unfinished(&rule, completions).await;
                counting.map_err(classify)?
            }
        };
        self.unfinished_jobs = Some(unfinished);
        if unfinished >= max_jobs {
            let since = observation.metadata.creation_timestamp.as_ref();
            let since = since.map(|at| at.0.to_string()).unwrap_or_default();
            let why = format!("{unfinished} Jobs run; Observations wait since {since}");
            return Err(StepError::Blocked(Refusal::new(LIMIT_REACHED, why)));
        }
        if self.context.status_owner(&self.namespace_uid).is_none() {
            // Another core may start Jobs meanwhile, so the cached count is dropped.
            self.unfinished_jobs = None;
            return Ok(false);
        }
        match remediator.start(&name, &job).await {
            Ok(()) => self.unfinished_jobs = Some(unfinished + 1),
            // A previous owner created the Job, and stopped before it stored the count.
            Err(failure) if is_already_exists(&failure) => {}
            Err(failure) => {
                // The API server may have created the Job.
                self.unfinished_jobs = None;
                return Err(classify(failure));
            }
        }
        Ok(true)
    }
}

/// Returns whether a create failed because the name is taken. The code 409 alone may also come from a changed quota.
fn is_already_exists(failure: &Failure) -> bool {
    matches!(&failure.cause, Cause::Refused { reason, .. } if reason == "AlreadyExists")
}

/// Classifies a failed API call for a Job. A missing RBAC permission blocks it, with the YAML that grants it.
fn classify_job_failure(failure: Failure, namespace: &str) -> StepError {
    let (verb, object) = (failure.verb, &failure.object);
    let grant = || {
        rights::grant_yaml(
            &format!("{verb} {object} in namespace {namespace}"),
            (namespace, ACCOUNT, None),
            &format!("{ACCOUNT}-jobs"),
            Some(namespace),
            "  - { apiGroups: [batch], resources: [cronjobs], verbs: [get] }\n  - { apiGroups: [batch], resources: [jobs], verbs: [create, list] }\n",
        )
    };
    if let Some(refusal) = rbac_refusal(&failure, grant) {
        return StepError::Blocked(refusal);
    }
    match failure.cause.code() {
        Some(400 | 413 | 422) => StepError::permanent("Refused", failure.to_string()),
        _ => StepError::Transient(failure),
    }
}
