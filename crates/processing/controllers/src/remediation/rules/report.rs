//! Reports the state of a rule in its status and its metrics.

use std::time::Duration;

use ::feed::{FeedState, SourceError};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;

use super::{ANY_SETTINGS_DIGEST, LIMIT_REACHED, RuleLoop};
use crate::{
    conditions::{ConditionState, standard_conditions, to_timestamp},
    kstatus::Rollout,
    observations::IDLE_STATUS_INTERVAL,
    sources::cursor,
};
use api::{RemediationRule, RemediationRuleStatus};
use base::Millis;
use ops::trial;
use remedy::{cause::TARGET_GONE, jobs::hourly, steps::parse_time};
use resources::status::{Target, replace_or_get};

/// How often a rule's status is updated if only counts have changed, such as that of the created remediations.
const COUNTS_WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// How long `Ready` reports that an Observation was given up, or that its target was gone.
const REPORT_FOR: Duration = Duration::from_hours(1);

impl RuleLoop {
    /// Writes the rule's status if it has changed: conditions at once, and counts (created, skipped, failed) later.
    /// During a batch, the counts from before it are written, since a core that takes over would repeat the batch.
    pub(super) async fn write_status_if_due(&mut self) {
        Box::pin(self.review_access_if_due()).await;
        let now = self.context.now();
        let before_batch = self.status_before_batch.clone();
        let mut status = before_batch.unwrap_or_else(|| self.status_with_waiting());
        self.bursts.name_predecessors(&mut status.waiting);
        let generation = self.rule.metadata.generation;
        let (accepted, ready) = self.conditions();
        let old = self.rule.status.as_ref();
        let conditions = old.map_or(&[][..], |status| &status.conditions);
        status.conditions = standard_conditions(
            &accepted,
            &ready,
            Rollout::Complete,
            conditions,
            generation,
            now.wall,
        );
        self.update_metrics(&status.conditions, now.wall);
        status.observed_generation = generation;
        status.per_hour_defaulted = Some(hourly::is_defaulted(&self.rule));
        let progress = self.informer.feed.progress();
        status.source = Some(cursor::object_cursor_to_status(
            progress,
            ANY_SETTINGS_DIGEST,
        ));
        status.owner = old.and_then(|status| status.owner.clone());
        let count = |it: &RemediationRuleStatus| (it.made, it.passed_over, it.failed);
        let wait = match old {
            Some(old) if *old == status => return,
            // The next generation's `perHour` is judged by the `perHourDefaulted` that this one has stored.
            Some(old) if old.observed_generation != generation => Duration::ZERO,
            // A changed message alone isn't urgent: it may name each new Observation.
            Some(old) if !have_same_reasons(&old.conditions, &status.conditions) => Duration::ZERO,
            None => Duration::ZERO,
            Some(old) if count(old) != count(&status) || old.waiting != status.waiting => {
                COUNTS_WRITE_INTERVAL
            }
            Some(_) => IDLE_STATUS_INTERVAL,
        };
        if now.instant < self.written_at + wait {
            return;
        }
        let (context, target) = (&self.context, Target::of(&self.rule.metadata));
        let turn = context.status_turn::<RemediationRule>(&target.namespace, &self.namespace_uid);
        let Some((turn, owner)) = turn.await else {
            return;
        };
        let written: Result<RemediationRule, _> =
            replace_or_get(&context.client, &target, &owner, (old, &status)).await;
        drop(turn);
        match written {
            // A changed rule gets a new loop. This one must not apply the new spec to an Observation that has waited.
            Ok(stored)
                if stored.metadata.generation != generation || stored.uid() != self.rule.uid() =>
            {
                std::future::pending::<()>().await;
            }
            Ok(stored) => (self.rule, self.written_at) = (stored, now.instant),
            Err(failure) => Self::back_off("write its status", &failure).await,
        }
    }

    pub(super) fn status_with_waiting(&self) -> RemediationRuleStatus {
        RemediationRuleStatus {
            waiting: self.bursts.to_status(),
            ..self.status.clone()
        }
    }

    fn update_metrics(&self, conditions: &[Condition], now: Millis) {
        let Some(metrics) = &self.metrics else { return };
        let not_ready = conditions
            .iter()
            .find(|it| it.type_ == "Ready" && it.status != "True");
        let not_ready_since =
            not_ready.map(|it| Millis(it.last_transition_time.0.as_millisecond()));
        // Jobs that wait at their limit need nobody's help.
        let full_since = self
            .waiting_since
            .filter(|_| self.rule.spec.action.run.is_none());
        let missed_at = parse_time(self.status.last_missed_time.as_ref());
        metrics.set_waiting_keys(self.bursts.key_count());
        let waits = [self.waiting_since, self.bursts.due_since(now)];
        metrics.set_times(
            waits.into_iter().flatten().min(),
            full_since.or(not_ready_since),
            missed_at,
            now,
        );
    }

    /// Returns the rule's conditions `Accepted` and `Ready`. `Stands` means that the watch of Observations is stalled:
    /// it is forbidden, or the API server doesn't answer (`Lost`) or refuses it.
    fn conditions(&self) -> (ConditionState, ConditionState) {
        let ingestor = &self.rule.spec.matches.ingestor;
        let accepted = match &self.compiled {
            Err(why) => ConditionState::not_ok("InvalidExpression", why.as_str()),
            Ok(_) if self.ingestor_uid().is_none() => {
                let why = format!("there is no Ingestor {ingestor} in this namespace");
                ConditionState::not_ok("IngestorMissing", why)
            }
            Ok(_) => ConditionState::ok("AsExpected", "the spec is applied"),
        };
        let feed_state = self.informer.feed.state();
        let blocker = self.wait_reason.clone().or_else(|| self.debounce_trouble());
        let ready = match (feed_state, blocker, self.recent_trouble()) {
            _ if self.context.is_trial => {
                ConditionState::not_ok(trial::REASON, trial::NO_REMEDIATIONS)
            }
            _ if accepted.is_true == Some(false) => accepted.clone(),
            (FeedState::Stands(SourceError::Forbidden(verb)), ..) => {
                let why = format!("cores may not {verb} Observations: apply deploy/rbac/core.yaml");
                ConditionState::not_ok("Forbidden", why)
            }
            (FeedState::Stands(SourceError::Lost(why) | SourceError::Refused(why)), ..) => {
                let why = format!("the API server returns no Observations: {why}");
                ConditionState::not_ok("SourceUnavailable", why)
            }
            _ if let Some(denial) = self
                .missing_access
                .as_ref()
                .filter(|it| it.is_true == Some(false)) =>
            {
                denial.clone()
            }
            (_, Some(blocker), _) => blocker,
            (_, _, Some(trouble)) => trouble,
            _ if let Some(warning) = &self.missing_access => warning.clone(),
            _ => {
                let why = format!("it is watching the Observations of Ingestor {ingestor}");
                ConditionState::ok("AsExpected", why)
            }
        };
        (accepted, ready)
    }

    /// Returns `Ready` for a rule that works, but has given up Observations or failed on one.
    fn recent_trouble(&self) -> Option<ConditionState> {
        let is_recent = |at: Millis| at.plus(REPORT_FOR) > self.context.clock.now();
        let missed_at = parse_time(self.status.last_missed_time.as_ref());
        if let Some(at) = missed_at.filter(|at| is_recent(*at)) {
            let (count, at) = (self.status.missed.unwrap_or_default(), to_timestamp(at));
            let why = format!(
                "Observations that didn't fit the rule's limits in time, or were deleted while they waited, were given up: {count} so far, the last at {at}. Check their objects yourself"
            );
            return Some(ConditionState::ok(LIMIT_REACHED, why));
        }
        // Pods come and go, so a vanished target is no lasting fault of the rule.
        let (failure, at) = self.last_failure.as_ref()?;
        (failure.reason != TARGET_GONE || is_recent(*at))
            .then(|| ConditionState::ok(failure.reason, failure.message.as_str()))
    }
}

/// Returns whether two lists of conditions have the same statuses and reasons.
fn have_same_reasons(old: &[Condition], new: &[Condition]) -> bool {
    let status_and_reason = |it: &Condition| (it.status.clone(), it.reason.clone());
    let old = old.iter().map(status_and_reason);
    old.eq(new.iter().map(status_and_reason))
}
