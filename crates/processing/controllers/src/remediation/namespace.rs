//! Carries out the steps of a namespace's remediations, one after the other.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use kube::ResourceExt as _;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::{debug, warn};

use super::{
    cause::{LaterAlerts, standings},
    metrics::NamespaceMetrics,
    remediator,
    target::{StepError, retry_delay},
};
use crate::{Context, conditions::ConditionState, conditions::to_timestamp};
use api::{RemediationStatus, ZenAgentRemediation, condition::ConditionType, remediation::Phase};
use base::{IngestorUid, Millis};
use ops::{
    kube::{
        call::{self, Call},
        failure::Verb,
    },
    trial,
};
use remedy::{
    Refusal,
    cause::{Cause, Standings},
    gitops::is_revert_unknown,
    steps::{Step, end_message, next_step, waiting_reason},
};
use resources::{
    status::{Target, replace},
    target::Remediator,
};

/// Wait before a step that lacks something: a right, a policy, or this core's permission to write.
const BLOCKED_RETRY: Duration = Duration::from_secs(10);

/// Longest time until all remediations of a namespace are checked again for steps that are due.
const IDLE_RESYNC: Duration = Duration::from_mins(10);

/// How often an open proposal of a rule asks whether its cause still holds.
const ASK_CAUSE_EVERY: Duration = Duration::from_secs(30);

/// Maximum number of steps that a remediation makes before the next has its turn.
const MAX_STEPS_PER_TURN: usize = 8;

pub(super) struct NamespaceRemediations {
    context: Arc<Context>,
    namespace: String,
    /// It has the type of Ingestors' UIDs, since it determines the bucket in the same way.
    namespace_uid: IngestorUid,
    remediator: Remediator,
    /// Remediations of the namespace as they were last read or written, by name.
    remediations: BTreeMap<String, ZenAgentRemediation>,
    /// Blocked remediations by name. Each is retried when its `resourceVersion` differs from this one, or at this time.
    blocked_until: BTreeMap<String, (Option<String>, Millis)>,
    causes_asked_at: Millis,
    later_alerts: LaterAlerts,
    /// UIDs of the remediations that were announced as blocked. Each further attempt would list Observations.
    told_blocked: Mutex<BTreeSet<String>>,
}

pub(super) struct StepRunner<'a> {
    pub(super) later_alerts: &'a LaterAlerts,
    pub(super) told_blocked: &'a Mutex<BTreeSet<String>>,
    pub(super) context: &'a Context,
    pub(super) remediator: &'a Remediator,
    pub(super) namespace: &'a str,
    namespace_uid: &'a IngestorUid,
    pub(super) remediation: &'a ZenAgentRemediation,
    /// All remediations of the namespace, by name.
    pub(super) siblings: &'a BTreeMap<String, ZenAgentRemediation>,
}

pub(super) type StepResult = Result<StepOutcome, StepError>;

pub(super) enum StepOutcome {
    Stored(Box<ZenAgentRemediation>),
    Removed,
    /// Nothing can be done for the remediation before this time has passed.
    RetryAfter(Duration),
    /// The result of a write isn't known: all remediations are read again after this time.
    RelistAfter(Duration),
}

impl NamespaceRemediations {
    /// Creates the runner of a namespace's remediations. The Namespace's UID is its shard key, as an Ingestor's UID is.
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
            blocked_until: BTreeMap::new(),
            causes_asked_at: Millis(0),
            later_alerts: LaterAlerts::default(),
            told_blocked: Mutex::default(),
        }
    }

    /// Carries out the namespace's remediations until dropped, which is always safe: their statuses hold all progress.
    pub(super) async fn run(mut self, wake: Arc<Notify>, mut metrics: NamespaceMetrics) {
        loop {
            let wait = match call::list(&self.context.client, &self.namespace).await {
                Ok(remediations) => self.advance_all(remediations).await,
                Err(failure) => {
                    debug!(%failure, "remediations can't be read; it is tried again");
                    retry_delay(&failure)
                }
            };
            let unknown = self
                .remediations
                .values()
                .filter(|it| is_revert_unknown(it));
            metrics.set_revert_unknown(unknown.count());
            tokio::select! {
                () = wake.notified() => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Runs the due steps of every remediation in the namespace. Returns the time until the next step is due.
    async fn advance_all(&mut self, remediations: Vec<ZenAgentRemediation>) -> Duration {
        let by_name = remediations.into_iter().map(|it| (it.name_any(), it));
        self.remediations = by_name.collect();
        let names: Vec<String> = self.remediations.keys().cloned().collect();
        self.blocked_until
            .retain(|name, _| self.remediations.contains_key(name));
        let uids = || {
            self.remediations
                .values()
                .filter_map(|it| it.metadata.uid.as_ref())
        };
        self.told_blocked
            .get_mut()
            .retain(|told| uids().any(|uid| uid == told));
        let mut wait = IDLE_RESYNC;
        for name in names {
            match self.advance(&name).await {
                Ok(next_due_in) => wait = wait.min(next_due_in),
                // A status write has an unknown outcome, so the pass ends, and the caller lists again after this delay.
                // The rules' rate limits and the check for a busy target need every remediation's true status.
                Err(relist_after) => return relist_after,
            }
        }
        wait.min(self.review_proposals().await)
    }

    fn runner<'a>(&'a self, remediation: &'a ZenAgentRemediation) -> StepRunner<'a> {
        StepRunner {
            context: &self.context,
            remediator: &self.remediator,
            namespace: &self.namespace,
            namespace_uid: &self.namespace_uid,
            remediation,
            siblings: &self.remediations,
            later_alerts: &self.later_alerts,
            told_blocked: &self.told_blocked,
        }
    }

    /// Asks for each proposal of a rule whether its cause still holds, if it is time to. Returns when that is next.
    async fn review_proposals(&mut self) -> Duration {
        let is_proposed = |it: &&ZenAgentRemediation| {
            it.spec.rule.is_some()
                && it
                    .status
                    .as_ref()
                    .is_some_and(|it| it.phase == Some(Phase::Proposed))
        };
        let proposals: Vec<_> = self.remediations.values().filter(is_proposed).collect();
        self.later_alerts
            .lock()
            .retain(|name, _| self.remediations.contains_key(name));
        if proposals.is_empty() {
            return IDLE_RESYNC;
        }
        let now = self.context.clock.now();
        let left = ASK_CAUSE_EVERY.saturating_sub(now.since(self.causes_asked_at));
        if !left.is_zero() || self.context.status_owner(&self.namespace_uid).is_none() {
            return if left.is_zero() { BLOCKED_RETRY } else { left };
        }
        let ids: Vec<_> = proposals
            .iter()
            .filter_map(|it| Cause::of_remediation(it)?.alert_id)
            .collect();
        let known = standings(&self.context.client, &self.namespace, &ids).await;
        let known = known.inspect_err(|failure| {
            warn!(namespace = %self.namespace, %failure, "the states of alerts and findings can't be read, so their proposals stay open");
        });
        let nothing = Standings::default();
        for proposal in proposals {
            let can_end = Cause::of_remediation(proposal).is_some_and(|it| it.alert_id.is_some());
            if known.is_err() && can_end {
                continue;
            }
            // A write wakes this loop, which then lists again.
            let runner = self.runner(proposal);
            if let Err(error) = runner
                .review_proposal(known.as_ref().unwrap_or(&nothing))
                .await
            {
                runner.handle_error(error).await;
            }
        }
        self.causes_asked_at = now;
        ASK_CAUSE_EVERY
    }

    /// Carries out all steps of one remediation that are possible now. Returns the time until its next step. `Err`:
    /// it isn't known whether a step was done, so all remediations must be read again after this time.
    async fn advance(&mut self, name: &str) -> Result<Duration, Duration> {
        for _ in 0..MAX_STEPS_PER_TURN {
            let Some(remediation) = self.remediations.get(name) else {
                break;
            };
            let now = self.context.clock.now();
            let version = remediation.metadata.resource_version.clone();
            if let Some((blocked_version, until)) = self.blocked_until.get(name)
                && *blocked_version == version
                && *until > now
            {
                return Ok(until.since(now));
            }
            let step = next_step(remediation, now);
            if let Step::Wait(until) = step {
                return Ok(until.since(now));
            }
            let runner = self.runner(remediation);
            let outcome = match runner.run(step).await {
                Ok(outcome) => outcome,
                Err(error) => runner.handle_error(error).await,
            };
            match outcome {
                StepOutcome::Stored(stored) => {
                    self.remediations.insert(name.to_owned(), *stored);
                }
                StepOutcome::Removed => {
                    self.remediations.remove(name);
                }
                StepOutcome::RetryAfter(wait) => {
                    let until = self.context.clock.now().plus(wait);
                    self.blocked_until.insert(name.to_owned(), (version, until));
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
}

impl StepRunner<'_> {
    /// Carries out one step of the remediation, if this core owns the namespace's bucket and may write.
    async fn run(&self, step: Step) -> StepResult {
        if self.context.status_owner(self.namespace_uid).is_none() {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        }
        // Ending a remediation, and removing it, leave its target alone.
        if self.context.is_trial && !matches!(step, Step::End(_) | Step::Remove) {
            let refusal = Refusal::new(trial::REASON, trial::NO_REMEDIATIONS);
            return self.report_blocked(refusal).await;
        }
        match step {
            Step::Propose => {
                let plan = self.plan_change().await?;
                self.propose(&plan, "ApprovalRequired", "").await
            }
            Step::Begin => {
                let approval = self.remediation.spec.approval.as_ref();
                let digest = approval.map(|it| &*it.plan).unwrap_or_default();
                let approver = approval.map(|it| &*it.by);
                self.begin(digest, approver).await
            }
            Step::CheckAutoApproval => self.consult_rule().await,
            Step::ApplyChange => self.apply_change().await,
            Step::Verify => self.verify().await,
            Step::WatchForRevert(pause) => self.watch_for_revert(pause).await,
            Step::Undo => match self.undo().await {
                // An undo that fails leaves the change in place, and the remediation in its phase.
                Err(StepError::Permanent(refusal)) => {
                    let ready = ConditionState::not_ok(refusal.reason, refusal.message);
                    self.write_status(ready, self.observed_status()).await
                }
                result => result,
            },
            Step::End(phase) => {
                let ready =
                    ConditionState::ok(phase.as_str(), end_message(self.remediation, phase));
                self.write_status(ready, self.ended_status(phase)).await
            }
            Step::Remove => self.delete_remediation().await,
            Step::Wait(_) => Ok(StepOutcome::RetryAfter(IDLE_RESYNC)),
        }
    }

    /// Handles a step that couldn't be made: writes the reason into the status, or waits for another try.
    async fn handle_error(&self, error: StepError) -> StepOutcome {
        let result = match error {
            StepError::Permanent(refusal) => {
                let mut status = self.ended_status(Phase::Failed);
                status.target = Some(self.target_kind_and_name());
                let ready = ConditionState::not_ok(refusal.reason, refusal.message);
                match self.write_status(ready, status).await {
                    // The notification of the failure waits.
                    Err(StepError::Blocked(refusal)) => self.report_blocked(refusal).await,
                    written => written,
                }
            }
            StepError::Withdrawn(refusal) => {
                let mut status = self.ended_status(Phase::Expired);
                // Nothing was changed, so it doesn't count against the rule's limits.
                (status.target, status.began_at) = (Some(self.target_kind_and_name()), None);
                let ready = ConditionState::ok(refusal.reason, refusal.message);
                self.write_status(ready, status).await
            }
            StepError::Blocked(refusal) => {
                if self.context.status_owner(self.namespace_uid).is_some() {
                    self.announce_blocked(&refusal).await;
                }
                self.report_blocked(refusal).await
            }
            // The API server answers, but something behind it fails, such as a webhook.
            StepError::Transient(failure) if matches!(failure.cause.code(), Some(500..)) => {
                let written = self.write_waiting("Unavailable", failure.to_string()).await;
                written.map(|_| StepOutcome::RetryAfter(retry_delay(&failure)))
            }
            StepError::Transient(_) | StepError::StatusWrite(_) => Err(error),
        };
        match result {
            Ok(outcome) => outcome,
            Err(StepError::Transient(failure)) => {
                if failure.cause.code() != Some(409) {
                    warn!(remediation = %self.full_name(), %failure, "a remediation waits; it is tried again");
                }
                StepOutcome::RetryAfter(retry_delay(&failure))
            }
            Err(StepError::StatusWrite(failure)) => match failure.cause.code() {
                None | Some(409 | 500..) => StepOutcome::RelistAfter(retry_delay(&failure)),
                Some(_) => {
                    warn!(remediation = %self.full_name(), %failure, "a status can't be written; it is tried again");
                    StepOutcome::RetryAfter(retry_delay(&failure))
                }
            },
            Err(StepError::Permanent(_) | StepError::Withdrawn(_) | StepError::Blocked(_)) => {
                StepOutcome::RetryAfter(BLOCKED_RETRY)
            }
        }
    }

    async fn report_blocked(&self, refusal: Refusal) -> StepResult {
        let written = self.write_waiting(refusal.reason, refusal.message).await;
        written.map(|_| StepOutcome::RetryAfter(BLOCKED_RETRY))
    }

    /// Deletes the remediation itself, unless it has changed since it was read.
    async fn delete_remediation(&self) -> StepResult {
        let target = Target::of(&self.remediation.metadata);
        let options = serde_json::json!({
            "apiVersion": "v1", "kind": "DeleteOptions",
            "preconditions": { "uid": target.uid, "resourceVersion": target.resource_version },
        });
        let path = <ZenAgentRemediation as kube::Resource>::url_path(&(), Some(self.namespace));
        let title = format!("remediation {}", self.full_name());
        let call = Call::new(Verb::Delete, title, format!("{path}/{}", target.name));
        match call::send(&self.context.client, call.with(options.to_string())).await {
            Err(failure) if !failure.cause.is_object_missing() => {
                Err(StepError::Transient(failure))
            }
            Ok(_) | Err(_) => Ok(StepOutcome::Removed),
        }
    }

    pub(super) fn stored_status(&self) -> RemediationStatus {
        self.remediation.status.clone().unwrap_or_default()
    }

    /// Returns the stored status with the current `observedGeneration`. An approval is a change of the spec, and is
    /// acted on only while its generation is unobserved, so writing this status consumes it.
    pub(super) fn observed_status(&self) -> RemediationStatus {
        let mut status = self.stored_status();
        status.observed_generation = self.remediation.metadata.generation;
        status
    }

    /// Returns the status of a remediation that ends now, in this phase.
    pub(super) fn ended_status(&self, phase: Phase) -> RemediationStatus {
        let mut status = self.observed_status();
        (status.phase, status.ended_at) = (Some(phase), Some(self.now_as_text()));
        status
    }

    /// Writes into the status why the remediation can't go on yet.
    pub(super) async fn write_waiting(&self, reason: &'static str, message: String) -> StepResult {
        let ready = ConditionState::not_ok(waiting_reason(self.remediation, reason), message);
        self.write_status(ready, self.stored_status()).await
    }

    /// Notifies people of a new phase, and writes `status` with the condition `ready`. Writes nothing, and asks for a
    /// later retry, if this core doesn't own the namespace or may not write, or if the status is unchanged.
    pub(super) async fn write_status(
        &self,
        ready: ConditionState,
        mut status: RemediationStatus,
    ) -> StepResult {
        if self.context.status_owner(self.namespace_uid).is_none() {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        }
        let (meta, stored) = (&self.remediation.metadata, self.remediation.status.as_ref());
        let kind = ConditionType::Ready;
        let now = self.context.clock.now();
        let ready = ready.to_condition(kind, &status.conditions, meta.generation, now);
        status.conditions = vec![ready];
        if stored == Some(&status) {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        }
        // The notification comes first, so that a crash can't lose it. Repeating it creates no second Observation.
        self.notify(&mut status).await?;
        let target = Target::of(meta);
        let context = &self.context;
        let turn =
            context.status_turn::<ZenAgentRemediation>(&target.namespace, self.namespace_uid);
        let Some((_turn, owner)) = turn.await else {
            return Ok(StepOutcome::RetryAfter(BLOCKED_RETRY));
        };
        let written = replace(&context.client, &target, &owner, (stored, &status)).await;
        let written = written.map_err(StepError::StatusWrite)?;
        Ok(StepOutcome::Stored(Box::new(written)))
    }

    pub(super) fn now_as_text(&self) -> String {
        to_timestamp(self.context.clock.now()).to_string()
    }

    pub(super) fn target_kind_and_name(&self) -> String {
        let target = &self.remediation.spec.target;
        format!("{}/{}", target.kind, target.name)
    }

    pub(super) fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.remediation.name_any())
    }
}
