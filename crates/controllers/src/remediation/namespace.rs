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
const IDLE: Duration = Duration::from_mins(10);

/// Maximum number of steps, such as changing its target, that a remediation makes before the next has its turn.
const STEPS: usize = 8;

pub(super) struct NamespaceRemediations {
    pub(super) context: Arc<Context>,
    pub(super) namespace: String,
    /// UID of the Namespace. Its type is that of Ingestors' UIDs, since it determines the bucket in the same way.
    uid: IngestorUid,
    pub(super) remediator: Remediator,
    /// Remediations of the namespace as they were last read or written, by name.
    pub(super) all: BTreeMap<String, ZenAgentRemediation>,
    /// Remediations that can't go on yet, by name, each with its `resourceVersion` and a time. They are tried again
    /// at this time, or as soon as the remediation has another `resourceVersion`.
    blocked: BTreeMap<String, (Option<String>, Millis)>,
}

/// Result of one step of a remediation, such as the change of its target.
pub(super) enum StepOutcome {
    Stored(Box<ZenAgentRemediation>),
    Removed,
    /// Nothing can be done for the remediation before this time has passed.
    Again(Duration),
    /// The result of a write isn't known: all remediations are read again after this time.
    Unknown(Duration),
}

impl NamespaceRemediations {
    pub(super) fn new(context: Arc<Context>, namespace: String, uid: IngestorUid) -> Self {
        Self {
            remediator: remediator(&context, namespace.clone()),
            context,
            namespace,
            uid,
            all: BTreeMap::new(),
            blocked: BTreeMap::new(),
        }
    }

    /// Carries out the remediations of the namespace until the future is dropped. That may happen at any moment,
    /// since the next core continues from the remediations' statuses.
    pub(super) async fn run(mut self, wake: Arc<Notify>) {
        loop {
            let wait = match call::list(&self.context.client, &self.namespace).await {
                Ok(all) => self.advance_all(all).await,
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
    async fn advance_all(&mut self, all: Vec<ZenAgentRemediation>) -> Duration {
        let named = all.into_iter();
        let named = named.map(|one| (one.metadata.name.clone().unwrap_or_default(), one));
        self.all = named.collect();
        let names: Vec<String> = self.all.keys().cloned().collect();
        self.blocked.retain(|name, _| self.all.contains_key(name));
        let mut wait = IDLE;
        for name in names {
            match self.advance(&name).await {
                Ok(next) => wait = wait.min(next),
                // The limits are counted from what is stored.
                Err(again) => return again,
            }
        }
        wait
    }

    /// Carries out all steps of one remediation that are possible now. Returns the time until its next step. `Err`:
    /// it isn't known whether a step was done, so all remediations must be read again after this time.
    async fn advance(&mut self, name: &str) -> Result<Duration, Duration> {
        for _ in 0..STEPS {
            let Some(one) = self.all.get(name) else {
                break;
            };
            let now = self.now();
            let version = one.metadata.resource_version.clone();
            if let Some((of, until)) = self.blocked.get(name)
                && *of == version
                && *until > now
            {
                return Ok(until.since(now));
            }
            let step = next(one, now);
            if let Step::Wait(until) = step {
                return Ok(until.since(now));
            }
            let done = match self.step(one, step).await {
                Ok(done) => done,
                Err(error) => self.handle_step_error(one, error).await,
            };
            match done {
                StepOutcome::Stored(stored) => {
                    self.all.insert(name.to_owned(), *stored);
                }
                StepOutcome::Removed => {
                    self.all.remove(name);
                }
                StepOutcome::Again(wait) => {
                    let until = self.now().plus(wait);
                    self.blocked.insert(name.to_owned(), (version, until));
                    return Ok(wait);
                }
                StepOutcome::Unknown(wait) => return Err(wait),
            }
        }
        // The remediation's remaining steps come after those of the others.
        Ok(if self.all.contains_key(name) {
            Duration::ZERO
        } else {
            IDLE
        })
    }

    pub(super) fn now(&self) -> Millis {
        self.context.clock.now()
    }

    async fn step(&self, one: &ZenAgentRemediation, step: Step) -> Result<StepOutcome, StepError> {
        if self.owner().is_none() {
            return Ok(StepOutcome::Again(BLOCKED_RETRY));
        }
        match step {
            Step::Propose => {
                let plan = self.plan(one).await?;
                self.propose(one, &plan, ("ApprovalRequired", "")).await
            }
            Step::Begin => {
                let approval = one.spec.approval.as_ref();
                let plan = approval.map(|it| &*it.plan).unwrap_or_default();
                self.begin(one, plan, approval.map(|it| &*it.by)).await
            }
            Step::AskRule => self.consult_rule(one).await,
            Step::Change => self.change(one).await,
            Step::Verify => self.verify(one).await,
            Step::Undo => match self.undo(one).await {
                // An undo that fails leaves the change in place.
                Err(StepError::Never(refusal)) => self.record_failed_undo(one, refusal).await,
                done => done,
            },
            Step::End(phase) => {
                let condition = ConditionState::new(true, phase.as_str(), why_ended(one, phase));
                self.end(one, phase, condition).await
            }
            Step::Remove => self.remove(one).await,
            Step::Wait(_) => Ok(StepOutcome::Again(IDLE)),
        }
    }

    /// Leaves a remediation in its phase after an undo has failed, and writes the reason into its status.
    pub(super) async fn record_failed_undo(
        &self,
        one: &ZenAgentRemediation,
        refusal: Refusal,
    ) -> Result<StepOutcome, StepError> {
        let condition = ConditionState::new(false, refusal.reason, refusal.message);
        self.write_status(one, condition, |status| {
            status.observed_generation = one.metadata.generation;
        })
        .await
    }

    pub(super) async fn end(
        &self,
        one: &ZenAgentRemediation,
        phase: Phase,
        condition: ConditionState,
    ) -> Result<StepOutcome, StepError> {
        let now = self.now_as_text();
        self.write_status(one, condition, |status| {
            status.observed_generation = one.metadata.generation;
            status.phase = Some(phase);
            status.ended_at = Some(now);
        })
        .await
    }

    /// Handles a remediation's step that couldn't be made: writes the reason into the status, or waits for another
    /// try.
    async fn handle_step_error(&self, one: &ZenAgentRemediation, error: StepError) -> StepOutcome {
        let stored = match error {
            StepError::Never(refusal) => {
                let target = &one.spec.target;
                let title = format!("{}/{}", target.kind, target.name);
                let now = self.now_as_text();
                let condition = ConditionState::new(false, refusal.reason, refusal.message);
                self.write_status(one, condition, |status| {
                    status.observed_generation = one.metadata.generation;
                    status.phase = Some(Phase::Failed);
                    status.target = Some(title);
                    status.ended_at = Some(now);
                })
                .await
            }
            StepError::Needs(refusal) => {
                let reason = reason_to_wait(one, refusal.reason);
                let condition = ConditionState::new(false, reason, refusal.message);
                let stored = self.write_status(one, condition, |_| {}).await;
                stored.map(|_| StepOutcome::Again(BLOCKED_RETRY))
            }
            // The API server answers, but something behind it fails, such as a webhook.
            StepError::Later(failure) if failure.cause.code().is_some_and(|code| code >= 500) => {
                let reason = reason_to_wait(one, "Unavailable");
                let condition = ConditionState::new(false, reason, failure.to_string());
                let stored = self.write_status(one, condition, |_| {}).await;
                stored.map(|_| StepOutcome::Again(StepError::retry_delay(&failure)))
            }
            error @ (StepError::Later(_) | StepError::Unwritten(_)) => Err(error),
        };
        match stored {
            Ok(done) => done,
            Err(StepError::Later(failure)) => {
                if failure.cause.code() != Some(409) {
                    warn!(remediation = %self.title(one), %failure, "a remediation waits; it is tried again");
                }
                StepOutcome::Again(StepError::retry_delay(&failure))
            }
            Err(StepError::Unwritten(failure)) => {
                let wait = StepError::retry_delay(&failure);
                match failure.cause.code() {
                    None | Some(409 | 500..) => StepOutcome::Unknown(wait),
                    Some(_) => {
                        warn!(remediation = %self.title(one), %failure, "a status can't be written; it is tried again");
                        StepOutcome::Again(wait)
                    }
                }
            }
            Err(StepError::Never(_) | StepError::Needs(_)) => StepOutcome::Again(BLOCKED_RETRY),
        }
    }

    async fn remove(&self, one: &ZenAgentRemediation) -> Result<StepOutcome, StepError> {
        let target = Target::of(&one.metadata);
        let options = serde_json::json!({
            "apiVersion": "v1", "kind": "DeleteOptions",
            "preconditions": { "uid": target.uid, "resourceVersion": target.resource_version },
        });
        let path = <ZenAgentRemediation as kube::Resource>::url_path(&(), Some(&self.namespace));
        let call = Call::new(
            Verb::Delete,
            format!("remediation {}", self.title(one)),
            format!("{path}/{}", target.name),
        )
        .with(options.to_string());
        match call::send(&self.context.client, call).await {
            Err(failure) if failure.cause.code() != Some(404) => Err(StepError::Later(failure)),
            Ok(_) | Err(_) => Ok(StepOutcome::Removed),
        }
    }

    /// Writes the remediation's status with the condition `ready` and the fields that `change` sets, if that makes
    /// a difference.
    pub(super) async fn write_status(
        &self,
        one: &ZenAgentRemediation,
        ready: ConditionState,
        change: impl FnOnce(&mut RemediationStatus) + Send,
    ) -> Result<StepOutcome, StepError> {
        let Some(owner) = self.owner() else {
            return Ok(StepOutcome::Again(BLOCKED_RETRY));
        };
        let mut status = one.status.clone().unwrap_or_default();
        let generation = one.metadata.generation;
        let ready = ready.to_condition(
            ConditionType::Ready,
            &status.conditions,
            generation,
            self.now(),
        );
        status.conditions = vec![ready];
        change(&mut status);
        if one.status.as_ref() == Some(&status) {
            return Ok(StepOutcome::Again(BLOCKED_RETRY));
        }
        // If this core ends before the status is written, the next one finds the Observation.
        self.notify(one, &status).await?;
        let target = Target::of(&one.metadata);
        let statuses = (one.status.as_ref(), &status);
        let stored = replace(&self.context.client, &target, &owner, statuses).await;
        stored
            .map(|stored| StepOutcome::Stored(Box::new(stored)))
            .map_err(StepError::Unwritten)
    }

    fn owner(&self) -> Option<api::Owner> {
        self.context.status_owner(&self.uid)
    }

    /// Returns the current time in the format of statuses.
    pub(super) fn now_as_text(&self) -> String {
        time(self.now()).to_string()
    }

    pub(super) fn title(&self, one: &ZenAgentRemediation) -> String {
        let name = one.metadata.name.as_deref().unwrap_or_default();
        format!("{}/{name}", self.namespace)
    }
}
