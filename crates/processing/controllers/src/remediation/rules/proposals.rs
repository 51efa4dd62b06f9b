//! Creates a remediation for each Observation that a rule matches, as soon as the rule has a place for it.

use std::time::Duration;

use futures::FutureExt as _;
use kube::{Resource as _, ResourceExt as _};

use super::{LIMIT_REACHED, Outcome, POLL_EVERY, RuleLoop};
use crate::{
    conditions::{ConditionState, to_timestamp},
    remediation::{cause::standings, remediator, target::uid_of},
};
use api::{
    Observation, ZenAgentRemediation,
    remediation::{Phase, Target},
    rule::Mode,
};
use base::Millis;
use ops::kube::{
    FIELD_MANAGER,
    call::{self, Call},
    failure::Verb,
};
use remedy::{
    Refusal,
    cause::{self, Cause, Match, Standing, TARGET_GONE},
    rules::{self, Admission},
};

/// How long a list of the rule's remediations is used, so that a flood doesn't cause one list for each alert. Only this
/// loop adds to them, so a stale list never admits too many.
const LIST_VALID_FOR: Duration = Duration::from_secs(1);

/// How often a rule counts its remediations again without an urgent reason. Places also open as time passes.
const RECOUNT_EVERY: Duration = Duration::from_secs(10);

impl RuleLoop {
    /// Creates the remediation for an Observation. If the rule is full and needs approval, this waits for a place.
    pub(super) async fn propose_when_possible(
        &mut self,
        observation: &Observation,
        target: &Target,
    ) -> Outcome {
        let name = self.name_for(observation);
        let observed_at = cause::observed_at(observation);
        let needs_approval = self.rule.spec.approval == Mode::Required;
        let cause = Cause::of_observation(observation, target);
        if observation.spec.ended == Some(false) {
            self.wait_for_possible_end(observation).await;
        }
        // The finding's end may have withdrawn its proposal since the last list, and no repeat would follow.
        if cause::reopened_at(observation).is_some() {
            self.remediations = None;
        }
        loop {
            self.load_remediations().await;
            let existing = self.remediations.as_deref().unwrap_or_default();
            if existing.iter().any(|it| it.name_any() == name) {
                // A previous owner created the remediation, and stopped before it stored the count.
                return Outcome::Made;
            }
            let known = self.present_uids.iter().find(|(it, _)| it == target);
            if known.is_some_and(|(_, uid)| {
                self.admit(target, uid.as_deref(), observed_at) == Admission::Repeat
            }) {
                return Outcome::Repeat;
            }
            let present_uid = self.read_target(target, &cause).await;
            let uid = present_uid.clone().unwrap_or_default();
            let admission = self.admit(target, uid.as_deref(), observed_at);
            if admission == Admission::Repeat {
                self.present_uids.push((target.clone(), uid));
                return Outcome::Repeat;
            }
            if let Err(gone) = present_uid {
                return Outcome::Failed(gone);
            }
            let is_full = admission == Admission::Full;
            let is_too_old = rules::is_too_old(&self.status, observed_at, self.context.clock.now());
            if is_too_old || (is_full && !needs_approval) {
                return Outcome::Missed;
            }
            if self.has_ended(&cause).await {
                return Outcome::Ended;
            }
            if is_full {
                self.wait_for_place(observation).await;
            } else if let Some(outcome) = self.try_create(&name, observation, target).await {
                return outcome;
            }
            // A busy namespace or a repeated conflict must not make the rule list without a pause.
            tokio::time::sleep(POLL_EVERY).await;
            self.remediations = None;
        }
    }

    /// Reports that the rule is full, and waits until a place may have opened.
    async fn wait_for_place(&mut self, observation: &Observation) {
        let limit = rules::max_open(&self.rule);
        let namespace = self.rule.namespace().unwrap_or_default();
        let since = to_timestamp(cause::observed_at(observation));
        let why = format!(
            "all {limit} places for remediations are taken, and Observations have waited since {since}. Approve or deny those that `kubectl -n {namespace} get zarem` lists, or raise maxOpen"
        );
        self.report_wait(observation, ConditionState::ok(LIMIT_REACHED, why))
            .await;
        tokio::select! {
            () = self.wake.notified() => {}
            () = tokio::time::sleep(RECOUNT_EVERY) => {}
        }
    }

    fn admit(&self, target: &Target, present_uid: Option<&str>, observed_at: Millis) -> Admission {
        let (existing, now) = (self.remediations.iter().flatten(), self.context.clock.now());
        rules::may_create(
            &self.rule,
            (target, present_uid),
            existing,
            observed_at,
            now,
        )
    }

    /// Returns the UID of the object that the alert was about. Any error but its 404 gives `None`, so that the
    /// remediation is created and shows that error.
    async fn read_target(
        &mut self,
        target: &Target,
        cause: &Cause,
    ) -> Result<Option<String>, Refusal> {
        let remediator = remediator(&self.context, self.rule.namespace().unwrap_or_default());
        let Ok(Some(found)) = remediator.find(target).await else {
            return Ok(None);
        };
        let object = match remediator.read(&found).await {
            Ok(object) => Some(object),
            Err(failure) if failure.cause.is_object_missing() => None,
            Err(_) => return Ok(None),
        };
        // Whether it is still open is read last, since that takes a list.
        let standing = match cause.alert_id {
            Some(_) => Standing::Open,
            None => Standing::Unknown,
        };
        // Only a proposal waits for its target. Alerts about Pods that are gone for good would fill the rule.
        if cause.match_target(&found.title, object.as_ref(), None, standing)? == Match::Missing {
            let why = format!("{} doesn't exist", found.title);
            return Err(Refusal::new(TARGET_GONE, why));
        }
        Ok(object.map(|it| uid_of(&it).to_owned()))
    }

    /// A failed read counts as no end, since the remediation asks again.
    async fn has_ended(&mut self, cause: &Cause) -> bool {
        let namespace = self.rule.namespace().unwrap_or_default();
        let ids = cause.alert_id.as_slice();
        let read = standings(&self.context.client, &namespace, ids).await;
        read.is_ok_and(|read| ids.iter().any(|id| read.of(id) == Standing::Ended))
    }

    async fn wait_for_possible_end(&mut self, observation: &Observation) {
        let observed_at = cause::observed_at(observation);
        let received_at =
            cause::received_at(&observation.metadata.annotations).unwrap_or(observed_at);
        loop {
            let ingestor = self
                .ingestor_uid()
                .and_then(|uid| self.context.ingestors.get(&uid));
            let backlog = ingestor
                .and_then(|it| it.status.as_ref()?.backlog)
                .unwrap_or(0);
            if !cause::may_await_end(received_at, observed_at, backlog, self.context.clock.now()) {
                return;
            }
            self.write_status_if_due().await;
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Makes one attempt to create the remediation. `None`: the rule has to decide again.
    async fn try_create(
        &mut self,
        name: &str,
        observation: &Observation,
        target: &Target,
    ) -> Option<Outcome> {
        self.context.status_owner(&self.namespace_uid)?;
        let mut remediation =
            rules::remediation(name, &self.rule, target.clone(), &observation.spec);
        rules::note_cause(&mut remediation, observation);
        let path = ZenAgentRemediation::url_path(&(), self.rule.metadata.namespace.as_deref());
        let uri = format!("{path}?fieldManager={FIELD_MANAGER}");
        let body = serde_json::to_vec(&remediation).unwrap_or_default();
        let call = Call::new(Verb::Create, format!("remediation {name}"), uri).with(body);
        let Err(failure) = call::send(&self.context.client, call).await else {
            if let Some(remediations) = &mut self.remediations {
                remediations.push(remediation);
            }
            return Some(Outcome::Made);
        };
        match failure.cause.code() {
            // The next list shows whether a previous owner has created it.
            Some(409) => None,
            Some(400 | 403 | 422) if !failure.cause.may_be_from_start() => Some(Outcome::Failed(
                Refusal::new("Refused", failure.to_string()),
            )),
            _ => {
                let reason = ConditionState::not_ok("Unavailable", failure.to_string());
                self.report_wait(observation, reason).await;
                Self::back_off("create a remediation", &failure).await;
                None
            }
        }
    }

    /// Keeps the metric of open remediations current while no Observation arrives.
    pub(super) async fn recount_if_changed(&mut self) {
        self.forget_stale_remediations();
        let is_due = self.context.clock.instant() >= self.listed_at + RECOUNT_EVERY;
        let has_remediations = self.rule.spec.action.run.is_none();
        if is_due && has_remediations && self.wake.notified().now_or_never().is_some() {
            self.load_remediations().await;
        }
    }

    fn forget_stale_remediations(&mut self) {
        if self.context.clock.instant() >= self.listed_at + LIST_VALID_FOR {
            self.remediations = None;
        }
    }

    /// Lists the rule's remediations unless it has a recent list, and retries until that succeeds.
    async fn load_remediations(&mut self) {
        self.forget_stale_remediations();
        let namespace = self.rule.namespace().unwrap_or_default();
        while self.remediations.is_none() {
            match call::list::<ZenAgentRemediation>(&self.context.client, &namespace).await {
                Ok(mut all) => {
                    let uid = self.rule.metadata.uid.as_ref();
                    all.retain(|it| it.spec.rule.as_ref().map(|rule| &rule.uid) == uid);
                    if let Some(metrics) = &self.metrics {
                        let phases = all.iter().filter_map(|it| it.status.as_ref()?.phase);
                        let failed = phases.filter(|it| *it == Phase::Failed).count();
                        metrics
                            .set_counts(all.iter().filter(|it| rules::is_open(it)).count(), failed);
                    }
                    self.remediations = Some(all);
                    self.present_uids.clear();
                    self.listed_at = self.context.clock.instant();
                }
                Err(failure) => Self::back_off("read remediations", &failure).await,
            }
        }
    }
}
