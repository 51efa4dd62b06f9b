//! Carries out a rule's `debounce`: Observations join the bursts of their keys, and the keys that are due start Jobs.

use std::{ops::ControlFlow, time::Duration};

use kube::ResourceExt as _;

use super::{
    LIMIT_REACHED, Outcome, POLL_EVERY, RuleLoop,
    jobs::{Attempt, RECOUNT_BACKOFF, classify_job_failure},
};
use crate::{
    conditions::{ConditionState, to_timestamp},
    remediation::{remediator, target::StepError},
};
use api::{
    Observation,
    rule::{
        RunJob,
        debounce::{MAX_WAITING_KEYS, PREVIOUS_JOB_RUNNING, WaitingObservation},
    },
};
use base::backoff::doubled;
use ops::kube::call;
use remedy::{
    Refusal,
    debounce::{Added, StartedJob, Step, Survey},
    rules::Rule,
};
use resources::target::has_ended;

/// How long `Ready` still reports too many keys. In a flood, it would otherwise change with each key that leaves.
const REPORT_TOO_MANY_KEYS_FOR: Duration = Duration::from_secs(10);

/// Why a round has ended before its last key.
enum Halt {
    AtLimit,
    Hindered,
}

impl RuleLoop {
    /// Lets an Observation wait with its key. If the rule has too many other keys, this waits until one has left.
    pub(super) async fn add_to_burst(&mut self, observation: &Observation) {
        let Some(keying) = self.compiled.as_ref().ok().and_then(Rule::keying) else {
            return;
        };
        let name = observation.name_any();
        let arrival = match keying.waiting(observation, self.name_for(observation)) {
            Ok(arrival) => arrival,
            Err(why) => {
                let refusal = Refusal::new("ExpressionErrors", why);
                return self.record(&name, Outcome::Failed(refusal));
            }
        };
        while !self.bursts.has_room_for(&arrival.key) {
            self.too_many_keys_at = Some(self.context.clock.now());
            self.waiting_since = Some(remedy::cause::observed_at(observation));
            self.write_status_if_due().await;
            tokio::time::sleep(POLL_EVERY).await;
            self.start_due_jobs().await;
        }
        self.waiting_since = None;
        if self.bursts.add(arrival, self.context.clock.now()) == Added::OneSuperseded {
            self.record(&name, Outcome::Superseded);
        }
    }

    /// Makes one attempt for some of the keys that are due. Between two such rounds, the rule has a second for reading.
    pub(super) async fn start_due_jobs(&mut self) {
        let now = self.context.now();
        if now.instant < self.next_survey_at || self.bursts.key_count() == 0 {
            return;
        }
        // `Ready` says why the rule can't judge Observations. They stay until it can.
        let can_judge =
            self.compiled.is_ok() && self.ingestor_uid().is_some() && !self.context.is_trial;
        let mut last_attempt = ControlFlow::Continue(());
        if can_judge && let Some(survey) = self.bursts.begin_survey(now.wall) {
            last_attempt = self.try_keys(survey).await;
        }
        let pause = match last_attempt {
            ControlFlow::Break(Halt::AtLimit) => {
                let next = doubled(self.pause_at_limit, 1, RECOUNT_BACKOFF.1);
                std::mem::replace(&mut self.pause_at_limit, next)
            }
            ControlFlow::Break(Halt::Hindered) | ControlFlow::Continue(()) => POLL_EVERY,
        };
        self.next_survey_at = self.context.clock.instant() + pause;
    }

    /// Lists the Jobs for a survey, and takes the step of each of its keys until one can't start.
    async fn try_keys(&mut self, mut survey: Survey) -> ControlFlow<Halt> {
        let Some(run) = self.rule.spec.action.run.clone() else {
            // The rule was changed to another action.
            for waiting in self.bursts.to_status() {
                self.end_wait(&waiting, Outcome::Missed);
            }
            return ControlFlow::Continue(());
        };
        if let Err(error) = self.list_jobs(&mut survey).await {
            if let Attempt::Blocked(fault, wait) = error.into() {
                let retry_at = self.context.clock.now().plus(wait);
                for key in survey.keys() {
                    self.bursts.postpone(key, fault.clone(), retry_at);
                }
            }
            return ControlFlow::Break(Halt::Hindered);
        }
        for (waiting, step) in self.bursts.finish_survey(survey, self.context.clock.now()) {
            let attempt = match step {
                Step::AlreadyStarted => Ok(Attempt::Finished(Outcome::Made)),
                Step::Superseded => Ok(Attempt::Finished(Outcome::Superseded)),
                Step::TooOld => Ok(Attempt::Finished(Outcome::Missed)),
                Step::Start => self.try_start_waiting(&waiting, &run).await,
            };
            self.note_attempt(&waiting, attempt.unwrap_or_else(Attempt::from))?;
        }
        ControlFlow::Continue(())
    }

    async fn list_jobs(&mut self, survey: &mut Survey) -> Result<(), StepError> {
        let (namespace, rule) = (
            self.rule.namespace().unwrap_or_default(),
            self.rule.name_any(),
        );
        let remediator = remediator(&self.context, namespace.clone());
        for selector in survey.selectors() {
            let listed = remediator.visit_labelled_jobs(&rule, &selector, |job| {
                survey.add(&StartedJob::new(job, has_ended(job)));
            });
            listed
                .await
                .map_err(|it| classify_job_failure(it, &namespace))?;
        }
        Ok(())
    }

    /// Reads an Observation that has waited, and applies the rule to it. Both may have changed since it arrived.
    async fn try_start_waiting(
        &mut self,
        waiting: &WaitingObservation,
        run: &RunJob,
    ) -> Result<Attempt, StepError> {
        let namespace = self.rule.namespace();
        let read = call::get(
            &self.context.client,
            namespace.as_deref(),
            &waiting.observation,
        )
        .await;
        let observation: Observation = match read {
            Ok(observation) => observation,
            Err(failure) if failure.cause.is_object_missing() => {
                return Ok(Attempt::Finished(Outcome::Missed));
            }
            Err(failure) => return Err(StepError::Transient(failure)),
        };
        let ignores_namespace = true;
        let target = self.target_for(&observation, ignores_namespace);
        let Some(cron_job) = target.map_err(StepError::Permanent)? else {
            return Ok(Attempt::Finished(Outcome::Ended));
        };
        self.try_start_job(&observation, &cron_job.name, run, Some(waiting))
            .await
    }

    /// The next key would most likely meet the same obstacle, so any obstacle ends the round.
    fn note_attempt(
        &mut self,
        waiting: &WaitingObservation,
        attempt: Attempt,
    ) -> ControlFlow<Halt> {
        match attempt {
            Attempt::Finished(outcome) => {
                self.end_wait(waiting, outcome);
                ControlFlow::Continue(())
            }
            Attempt::NotOwner => ControlFlow::Break(Halt::Hindered),
            Attempt::AtLimit(limit) => {
                self.bursts.note_limit(&waiting.key, limit);
                ControlFlow::Break(Halt::AtLimit)
            }
            Attempt::Blocked(fault, wait) => {
                let retry_at = self.context.clock.now().plus(wait);
                self.bursts.postpone(&waiting.key, fault, retry_at);
                ControlFlow::Break(Halt::Hindered)
            }
        }
    }

    fn end_wait(&mut self, waiting: &WaitingObservation, outcome: Outcome) {
        self.bursts.remove(&waiting.key);
        self.pause_at_limit = RECOUNT_BACKOFF.0;
        self.record(&waiting.observation, outcome);
    }

    /// Returns `Ready` while keys wait for something else than their period or a recent predecessor; the worst first.
    pub(super) fn debounce_trouble(&self) -> Option<ConditionState> {
        let now = self.context.clock.now();
        if let Some(fault) = self.bursts.fault() {
            return Some(ConditionState::not_ok(fault.reason, fault.message.as_str()));
        }
        if self
            .too_many_keys_at
            .is_some_and(|at| at.plus(REPORT_TOO_MANY_KEYS_FOR) > now)
        {
            let why = format!(
                "{MAX_WAITING_KEYS} keys wait for their Jobs, so the rule reads no further Observation until one has left. Shorten debounce.period, raise atOnce or perHour, or end the Jobs that status.waiting names in waitsFor"
            );
            return Some(ConditionState::ok(LIMIT_REACHED, why));
        }
        if let Some(limit) = self.bursts.reached_limit() {
            return Some(ConditionState::ok(LIMIT_REACHED, limit));
        }
        let (job, observation) = self.bursts.long_running_predecessor(now)?;
        let (name, since) = (job.name(), to_timestamp(job.created_at()));
        let namespace = self.rule.namespace().unwrap_or_default();
        let why = format!(
            "Observation {observation} waits for Job {name}, which has been unfinished since {since}. If it hangs, run `kubectl -n {namespace} delete job {name} --cascade=foreground`, and give the CronJob's Jobs an activeDeadlineSeconds"
        );
        Some(ConditionState::ok(PREVIOUS_JOB_RUNNING, why))
    }
}
