//! Carries out the steps of a namespace's remediations, one after the other.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::sync::Notify;
use tracing::{debug, warn};

use super::{remediator, target::StepError};
use crate::{Context, conditions::ConditionState, conditions::time};
use api::{RemediationStatus, ZenAgentRemediation, condition::ConditionType, remediation::Phase};
use base::{IngestorUid, Millis};
use ops::kube::{
    call::{self, Call},
    failure::Verb,
};
use remedy::{
    Refusal,
    steps::{Step, next, reason_to_wait, why_ended},
};
use resources::{
    status::{Target, replace},
    target::Remediator,
};

/// How long a remediation waits before a step that lacks something: a right, a policy, or this core's permission to
/// write.
const BLOCKED_RETRY: Duration = Duration::from_secs(10);

/// Longest time until all remediations of a namespace are checked again for steps that are due.
const IDLE_RESYNC: Duration = Duration::from_mins(10);

/// Maximum number of steps, such as changing its target, that a remediation makes before the next has its turn.
const MAX_STEPS_PER_TURN: usize = 8;

pub(super) struct NamespaceRemediations {
    pub(super) context: Arc<Context>,
    pub(super) namespace: String,
    /// UID of the Namespace. Its type is that of Ingestors' UIDs, since it determines the bucket in the same way.
    namespace_uid: IngestorUid,
    pub(super) remediator: Remediator,
    /// Remediations of the namespace as they were last read or written, by name.
    pub(super) remediations: BTreeMap<String, ZenAgentRemediation>,
    /// Remediations that can't go on yet, by name, each with its `resourceVersion` and a time. They are tried again
    /// at this time, or as soon as the remediation has another `resourceVersion`.
    blocked: BTreeMap<String, (Option<String>, Millis)>,
}

/// Result of one step of a remediation, such as the change of its target.
pub(super) enum StepOutcome {
    Stored(Box<ZenAgentRemediation>),
    Removed,
    /// Nothing can be done for the remediation before this time has passed.
    RetryAfter(Duration),
    /// The result of a write isn't known: all remediations are read again after this time.
    RelistAfter(Duration),
}

impl NamespaceRemediations {
    pub(super) fn new(
        context: Arc<Context>,
        namespace: String,
        namespace_uid: IngestorUid,
    ) -> Self {
        Self {
            remediator: remediator(&context, namespace.clone()),
            context,
            namespace,
            namespace_uid,
            remediations: BTreeMap::new(),
            blocked: BTreeMap::new(),
        }
    }

    /// Carries out the remediations of the namespace until the future is dropped. That may happen at any moment,
    /// since the next core continues from the remediations' statuses.
    pub(super) async fn run(mut self, wake: Arc<Notify>) {
        loop {
            let wait = match call::list(&self.context.client, &self.namespace).await {
                Ok(remediations) => self.advance_all(remediations).await,
                Err(failure) => {
                    debug!(%failure, "remediations can't be read; it is tried again");
                    StepError::retry_delay(&failure)
                }
            };
            tokio::select! {
                () = wake.notified() => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Takes every remediation of the namespace as far as it can go. Returns for how long nothing more will be due.
    async fn advance_all(&mut self, remediations: Vec<ZenAgentRemediation>) -> Duration {
        let named = remediations.into_iter();
        let named = named.map(|remediation| {
            (
                remediation.metadata.name.clone().unwrap_or_default(),
                remediation,
            )
        });
        self.remediations = named.collect();
        let names: Vec<String> = self.remediations.keys().cloned().collect();
        self.blocked
            .retain(|name, _| self.remediations.contains_key(name));
        let mut wait = IDLE_RESYNC;
        for name in names {
            match self.advance(&name).await {
                Ok(next) => wait = wait.min(next),
                // The limits are counted from what is stored.
                Err(relist_after) => return relist_after,
            }
        }
        wait
    }

    /// Carries out all steps of one remediation that are possible now. Returns the time until its next step. `Err`:
    /// it isn't known whether a step was done, so all remediations must be read again after this time.
    async fn advance(&mut self, name: &str) -> Result<Duration, Duration> {
        for _ in 0..MAX_STEPS_PER_TURN {
            let Some(remediation) = self.remediations.get(name) else {
                break;
            };
            let now = self.now();
            let version = remediation.metadata.resource_version.clone();
            if let Some((blocked_version, until)) = self.blocked.get(name)
                && *blocked_version == version
                && *until > now
            {
                return Ok(until.since(now));
            }
            let step = next(remediation, now);
            if let Step::Wait(until) = step {
                return Ok(until.since(now));
            }
            let outcome = match self.run_step(remediation, step).await {
                Ok(outcome) => outcome,
                Err(error) => self.handle_step_error(remediation, error).await,
            };
            match outcome {
                StepOutcome::Stored(stored) => {
                    self.remediations.insert(name.to_owned(), *stored);
                }
                StepOutcome::Removed => {
                    self.remediations.remove(name);
                }
                StepOutcome::RetryAfter(wait) => {
                    let until = self.now().plus(wait);
                    self.blocked.insert(name.to_owned(), (version, until));
                    return Ok(wait);
                }
                StepOutcome::RelistAfter(wait) => return Err(wait),
            }
        }
        // The remediation's remaining steps come after those of the others.
        Ok(if self.remediations.contains_key(name) {
            Duration::ZERO
        } else {
            IDLE_RESYNC
        })
    }

    pub(super) fn now(&self) -> Millis {
        self.context.clock.now()
    }

    async fn run_step(
        &self,
        remediation: &ZenAgentRemediation,
        step: Step,
    ) -> Result<StepOutcome, StepError> {
        if self.owner().is_none() {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        }
        match step {
            Step::Propose => {
                let plan = self.plan_change(remediation).await?;
                self.propose(remediation, &plan, ("ApprovalRequired", ""))
                    .await
            }
            Step::Begin => {
                let approval = remediation.spec.approval.as_ref();
                let plan = approval.map(|it| &*it.plan).unwrap_or_default();
                self.begin(remediation, plan, approval.map(|it| &*it.by))
                    .await
            }
            Step::AskRule => self.consult_rule(remediation).await,
            Step::Change => self.apply_change(remediation).await,
            Step::Verify => self.verify(remediation).await,
            Step::Undo => match self.undo(remediation).await {
                // An undo that fails leaves the change in place.
                Err(StepError::Permanent(refusal)) => {
                    self.record_failed_undo(remediation, refusal).await
                }
                outcome => outcome,
            },
            Step::End(phase) => {
                let condition =
                    ConditionState::new(true, phase.as_str(), why_ended(remediation, phase));
                self.end(remediation, phase, condition).await
            }
            Step::Remove => self.remove(remediation).await,
            Step::Wait(_) => Ok(StepOutcome::RetryAfter(IDLE_RESYNC)),
        }
    }

    /// Leaves a remediation in its phase after an undo has failed, and writes the reason into its status.
    pub(super) async fn record_failed_undo(
        &self,
        remediation: &ZenAgentRemediation,
        refusal: Refusal,
    ) -> Result<StepOutcome, StepError> {
        let condition = ConditionState::new(false, refusal.reason, refusal.message);
        self.write_status(remediation, condition, |status| {
            status.observed_generation = remediation.metadata.generation;
        })
        .await
    }

    pub(super) async fn end(
        &self,
        remediation: &ZenAgentRemediation,
        phase: Phase,
        condition: ConditionState,
    ) -> Result<StepOutcome, StepError> {
        let now = self.now_as_text();
        self.write_status(remediation, condition, |status| {
            status.observed_generation = remediation.metadata.generation;
            status.phase = Some(phase);
            status.ended_at = Some(now);
        })
        .await
    }

    /// Handles a remediation's step that couldn't be made: writes the reason into the status, or waits for another
    /// try.
    async fn handle_step_error(
        &self,
        remediation: &ZenAgentRemediation,
        error: StepError,
    ) -> StepOutcome {
        let stored = match error {
            StepError::Permanent(refusal) => {
                let target = &remediation.spec.target;
                let title = format!("{}/{}", target.kind, target.name);
                let now = self.now_as_text();
                let condition = ConditionState::new(false, refusal.reason, refusal.message);
                self.write_status(remediation, condition, |status| {
                    status.observed_generation = remediation.metadata.generation;
                    status.phase = Some(Phase::Failed);
                    status.target = Some(title);
                    status.ended_at = Some(now);
                })
                .await
            }
            StepError::Blocked(refusal) => {
                let reason = reason_to_wait(remediation, refusal.reason);
                let condition = ConditionState::new(false, reason, refusal.message);
                let stored = self.write_status(remediation, condition, |_| {}).await;
                stored.map(|_| StepOutcome::RetryAfter(BLOCKED_RETRY))
            }
            // The API server answers, but something behind it fails, such as a webhook.
            StepError::Transient(failure)
                if failure.cause.code().is_some_and(|code| code >= 500) =>
            {
                let reason = reason_to_wait(remediation, "Unavailable");
                let condition = ConditionState::new(false, reason, failure.to_string());
                let stored = self.write_status(remediation, condition, |_| {}).await;
                stored.map(|_| StepOutcome::RetryAfter(StepError::retry_delay(&failure)))
            }
            error @ (StepError::Transient(_) | StepError::StatusWrite(_)) => Err(error),
        };
        match stored {
            Ok(outcome) => outcome,
            Err(StepError::Transient(failure)) => {
                if failure.cause.code() != Some(409) {
                    warn!(remediation = %self.full_name(remediation), %failure, "a remediation waits; it is tried again");
                }
                StepOutcome::RetryAfter(StepError::retry_delay(&failure))
            }
            Err(StepError::StatusWrite(failure)) => {
                let wait = StepError::retry_delay(&failure);
                match failure.cause.code() {
                    None | Some(409 | 500..) => StepOutcome::RelistAfter(wait),
                    Some(_) => {
                        warn!(remediation = %self.full_name(remediation), %failure, "a status can't be written; it is tried again");
                        StepOutcome::RetryAfter(wait)
                    }
                }
            }
            Err(StepError::Permanent(_) | StepError::Blocked(_)) => {
                StepOutcome::RetryAfter(BLOCKED_RETRY)
            }
        }
    }

    async fn remove(&self, remediation: &ZenAgentRemediation) -> Result<StepOutcome, StepError> {
        let target = Target::of(&remediation.metadata);
        let options = serde_json::json!({
            "apiVersion": "v1", "kind": "DeleteOptions",
            "preconditions": { "uid": target.uid, "resourceVersion": target.resource_version },
        });
        let path = <ZenAgentRemediation as kube::Resource>::url_path(&(), Some(&self.namespace));
        let call = Call::new(
            Verb::Delete,
            format!("remediation {}", self.full_name(remediation)),
            format!("{path}/{}", target.name),
        )
        .with(options.to_string());
        match call::send(&self.context.client, call).await {
            Err(failure) if failure.cause.code() != Some(404) => Err(StepError::Transient(failure)),
            Ok(_) | Err(_) => Ok(StepOutcome::Removed),
        }
    }

    /// Writes the remediation's status with the condition `ready` and the fields that `change` sets, if that makes
    /// a difference.
    pub(super) async fn write_status(
        &self,
        remediation: &ZenAgentRemediation,
        ready: ConditionState,
        change: impl FnOnce(&mut RemediationStatus) + Send,
    ) -> Result<StepOutcome, StepError> {
        let Some(owner) = self.owner() else {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        };
        let mut status = remediation.status.clone().unwrap_or_default();
        let generation = remediation.metadata.generation;
        let ready = ready.to_condition(
            ConditionType::Ready,
            &status.conditions,
            generation,
            self.now(),
        );
        status.conditions = vec![ready];
        change(&mut status);
        if remediation.status.as_ref() == Some(&status) {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        }
        // If this core ends before the status is written, the next one finds the Observation.
        self.notify(remediation, &status).await?;
        let target = Target::of(&remediation.metadata);
        let statuses = (remediation.status.as_ref(), &status);
        let stored = replace(&self.context.client, &target, &owner, statuses).await;
        stored
            .map(|stored| StepOutcome::Stored(Box::new(stored)))
            .map_err(StepError::StatusWrite)
    }

    fn owner(&self) -> Option<api::Owner> {
        self.context.status_owner(&self.namespace_uid)
    }

    /// Returns the current time in the format of statuses.
    pub(super) fn now_as_text(&self) -> String {
        time(self.now()).to_string()
    }

    pub(super) fn full_name(&self, remediation: &ZenAgentRemediation) -> String {
        let name = remediation.metadata.name.as_deref().unwrap_or_default();
        format!("{}/{name}", self.namespace)
    }
}
