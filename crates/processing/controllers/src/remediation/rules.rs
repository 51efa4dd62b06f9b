//! Runs the loop of one `RemediationRule`: it creates remediations or Jobs for the Observations that match the rule.

mod access;
mod debounce;
mod jobs;
mod proposals;
mod report;

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use ::feed::{Object, Scope, WatchEvent, WatchPosition};
use kube::ResourceExt as _;
use tokio::sync::Notify;
use tracing::{debug, warn};

use super::{
    metrics::{Metrics, RuleMetrics},
    remediator,
    target::retry_delay,
};
use crate::{
    Context,
    conditions::{ConditionState, created_at, to_timestamp},
    observations::{self, MAX_VISIBILITY_DELAY_MS, WatchClock},
    sources::cursor,
};
use api::{
    Observation, RemediationRule, RemediationRuleStatus, ZenAgentRemediation,
    annotations::INGESTOR_UID, decision::Identity, remediation::Target as ChangeTarget, rule::Mode,
};
use base::{IngestorUid, Millis};
use decide::names;
use informer::{Informer, InformerEvent};
use ops::kube::{call, failure::Failure};
use remedy::{
    Refusal, cause,
    debounce::{Bursts, Keying},
    reopenings::Reopenings,
    rules::Rule,
    steps::parse_time,
};
use resources::{objects::ObjectReader, status::Target};

/// How often to check whether the status of a `RemediationRule` has to be written.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Reason of `Ready` while Observations wait at a limit of the rule, or after it has given some up.
const LIMIT_REACHED: &str = "LimitReached";

/// Stands in for the digest of settings in `status.source.of`: a rule's position is valid for all settings.
const ANY_SETTINGS_DIGEST: &str = "rule";

/// What became of an Observation that matches the rule.
enum Outcome {
    Made,
    /// Its target has a remediation already.
    Repeat,
    /// Its alert has ended meanwhile, or it no longer matches at the end of its `debounce`.
    Ended,
    /// A newer Observation of its key has taken its place.
    Superseded,
    /// The rule gave it up.
    Missed,
    Failed(Refusal),
}

impl Outcome {
    const fn label(&self) -> &'static str {
        match self {
            Self::Made => "made",
            Self::Repeat => "repeat",
            Self::Ended => "ended",
            Self::Superseded => "superseded",
            Self::Missed => "missed",
            Self::Failed(_) => "failed",
        }
    }
}

struct RuleLoop {
    context: Arc<Context>,
    /// It has the type of Ingestors' UIDs, since it determines the bucket in the same way.
    namespace_uid: IngestorUid,
    /// The rule as it was last read or written.
    rule: RemediationRule,
    /// Compiled expressions of the rule, or the reason why they don't compile.
    compiled: Result<Rule, String>,
    /// The status without `waiting`, which `bursts` has.
    status: RemediationRuleStatus,
    bursts: Bursts,
    /// When to look for keys that are due, and the pause after the next look that finds the rule at a limit.
    next_survey_at: Instant,
    pause_at_limit: Duration,
    /// When an Observation last had to wait because too many other keys did.
    too_many_keys_at: Option<Millis>,
    informer: Informer,
    /// Creation time of the newest Observation that was processed, or a later time from `watch_clock`.
    created_watermark: Millis,
    watch_clock: WatchClock,
    reopenings: Reopenings,
    metrics: Option<RuleMetrics>,
    /// Notified when a remediation of the namespace changes.
    wake: Arc<Notify>,
    /// The rule's remediations, with those that it created since it listed them. `None`: they have to be listed.
    remediations: Option<Vec<ZenAgentRemediation>>,
    listed_at: Instant,
    /// The UIDs of the targets that were read since then, so that a flood of repeats reads each once a second.
    present_uids: Vec<(ChangeTarget, Option<String>)>,
    /// What the last review of the rule's permissions has found missing, and when the next one is due.
    missing_access: Option<ConditionState>,
    review_at: Instant,
    /// True if the target's kind is cluster-scoped; `None` until the API server has said it.
    is_cluster_wide: Option<bool>,
    /// `None`: they have to be counted.
    unfinished_jobs: Option<usize>,
    /// Times at which Jobs of the last hour started, if `perHour` limits them. `None`: they have to be read.
    job_starts: Option<Vec<Millis>>,
    /// Variables of the last Job that the API server accepted; none before the first.
    accepted_variables: BTreeMap<String, String>,
    /// Reason why the next Job or remediation waits; `None` if it can start.
    wait_reason: Option<ConditionState>,
    /// Creation time of the Observation that waits.
    waiting_since: Option<Millis>,
    /// The counts and `waiting` from before the Observations that are being looked at, which another core would repeat.
    status_before_batch: Option<RemediationRuleStatus>,
    /// Last reason why the rule couldn't be applied to an Observation, and when that was.
    last_failure: Option<(Refusal, Millis)>,
    written_at: Instant,
}

/// Watches Observations, and creates a `RemediationRule`'s remediations or Jobs, until the future is dropped. The
/// Namespace's UID is the rule's shard key, as an Ingestor's UID is.
#[expect(clippy::infinite_loop, reason = "its caller drops it")]
pub(super) async fn run(
    context: Arc<Context>,
    namespace_uid: IngestorUid,
    cached: RemediationRule,
    wake: Arc<Notify>,
    metrics: Metrics,
) {
    let target = Target::of(&cached.metadata);
    // The cached rule may lack the last status of the core that ran it before, so it is read afresh.
    let stored: RemediationRule = loop {
        match call::get(&context.client, Some(&target.namespace), &target.name).await {
            Ok(stored) => break stored,
            Err(failure) => tokio::time::sleep(retry_delay(&failure)).await,
        }
    };
    // The remediations that exist already have to be counted once.
    wake.notify_one();
    let mut rule_loop = RuleLoop::new(context, namespace_uid, stored, wake, &metrics);
    loop {
        rule_loop.write_status_if_due().await;
        rule_loop.recount_if_changed().await;
        Box::pin(rule_loop.start_due_jobs()).await;
        if rule_loop.bursts.has_leftovers() {
            tokio::time::sleep(POLL_EVERY).await;
            continue;
        }
        let now = rule_loop.context.now();
        if rule_loop.compiled.is_ok() {
            rule_loop.informer.ask(now.instant);
        }
        let wakeup = rule_loop.informer.feed.next_wakeup();
        let until_wakeup = wakeup.map(|at| at.saturating_duration_since(now.instant));
        let wait = until_wakeup.unwrap_or(POLL_EVERY).min(POLL_EVERY);
        // The informer needs no backpressure, since each batch is processed before the next is read.
        let has_room = true;
        let event = tokio::time::timeout(wait, rule_loop.informer.next(has_room)).await;
        if let Ok(event) = event {
            rule_loop.on_informer_event(event).await;
        }
    }
}

/// Returns the stored status, and notes in it if the rule has just become automatic.
fn initial_status(rule: &RemediationRule, now: Millis) -> RemediationRuleStatus {
    let mut status = rule.status.clone().unwrap_or_default();
    let previous = status.approval.replace(rule.spec.approval);
    if rule.spec.approval == Mode::Required {
        status.automatic_since = None;
    } else if previous == Some(Mode::Required) {
        status.automatic_since = Some(to_timestamp(now).to_string());
    }
    status
}

/// Creates an informer, with the core's `own` credentials, for the Observations of the rule's namespace and event type.
/// It resumes from the position (`place`) in `status.source`. A new rule begins at its own `resourceVersion`.
fn new_informer(context: &Context, rule: &RemediationRule) -> Informer {
    let event_type = rule.spec.matches.event_type.as_ref();
    let fields = event_type.map_or_else(String::new, |it| format!("spec.eventType={it}"));
    let selector = observations::selector(rule.metadata.namespace.clone(), fields);
    let source = rule.status.as_ref().and_then(|it| it.source.as_ref());
    let mut progress = cursor::parse_object_cursor(source, ANY_SETTINGS_DIGEST);
    if progress.place.is_none() {
        progress.place = observations::position_of(&rule.metadata);
    }
    let feed = observations::feed(Scope::Namespace, progress);
    Informer::new(feed, ObjectReader::own(context.client.clone(), selector))
}

impl RuleLoop {
    fn new(
        context: Arc<Context>,
        namespace_uid: IngestorUid,
        stored: RemediationRule,
        wake: Arc<Notify>,
        metrics: &Metrics,
    ) -> Self {
        let mut compiled =
            Rule::new(&stored.spec).map_err(|(field, error)| format!("spec.{field}: {error}"));
        if let (Ok(rule), Some(core)) = (&mut compiled, context.core_account()) {
            rule.system_namespace.clone_from(&core.namespace);
        }
        let now = context.clock.instant();
        let mut status = initial_status(&stored, context.clock.now());
        let period = compiled
            .as_ref()
            .ok()
            .and_then(Rule::keying)
            .map(Keying::period);
        let bursts = Bursts::resume(
            std::mem::take(&mut status.waiting),
            period,
            context.clock.now(),
        );
        let target = Target::of(&stored.metadata);
        let metrics = metrics.of_rule(&target.namespace, &target.name);
        if metrics.is_none() {
            warn!(namespace = %target.namespace, rule = %target.name, "a rule gets no metrics, since too many rules have some");
        }
        Self {
            informer: new_informer(&context, &stored),
            created_watermark: Millis(0),
            watch_clock: WatchClock::default(),
            reopenings: Reopenings::default(),
            status,
            bursts,
            next_survey_at: now,
            too_many_keys_at: None,
            pause_at_limit: jobs::RECOUNT_BACKOFF.0,
            wake,
            remediations: None,
            listed_at: now,
            present_uids: Vec::new(),
            missing_access: None,
            review_at: now,
            context,
            namespace_uid,
            compiled,
            is_cluster_wide: None,
            unfinished_jobs: None,
            job_starts: None,
            accepted_variables: BTreeMap::new(),
            wait_reason: None,
            waiting_since: None,
            metrics,
            status_before_batch: None,
            last_failure: None,
            written_at: now,
            rule: stored,
        }
    }

    /// Passes an event to the informer, applies the rule to new and reopened Observations, and commits their position.
    async fn on_informer_event(&mut self, event: InformerEvent) {
        let is_from_watch = matches!(event, InformerEvent::Change(_));
        let event = if let InformerEvent::Change(WatchEvent::Modified(object)) = &event
            && !self.is_reopening(object)
        {
            InformerEvent::Change(WatchEvent::Bookmark(object.version))
        } else {
            event
        };
        let is_bookmark = observations::is_bookmark(&event);
        let jitter = rand::random();
        self.informer.take(event, self.context.now(), jitter);
        if let Some(objects) = self.informer.feed.take_batch() {
            // Status writes during the batch keep the old counts, since the next owner would count the batch again.
            self.status_before_batch = Some(self.status_with_waiting());
            self.apply_to(objects, is_from_watch).await;
            self.status_before_batch = None;
            let now = self.context.now();
            let oversized_count = 0;
            self.informer.feed.acknowledge_batch(now, oversized_count);
        }
        let position = self.informer.feed.progress().place.as_ref();
        if is_bookmark
            && let Some(time) = self.watch_clock.passed_time(&self.rule.metadata, position)
        {
            self.created_watermark = self.created_watermark.max(time);
        }
        // Slightly older Observations may still follow. A list is sorted by name, so it can't move the mark.
        let until = Millis(self.created_watermark.0 - MAX_VISIBILITY_DELAY_MS);
        if is_from_watch && until > self.handled_until() {
            self.status.handled_until = Some(to_timestamp(until).to_string());
        }
    }

    /// Returns whether a changed Observation is a finding that has reopened. A rule ignores all other changes.
    fn is_reopening(&self, object: &Object) -> bool {
        let observation = serde_json::from_slice::<Observation>(&object.body);
        observation.is_ok_and(|it| self.reopenings.is_new(&it, self.handled_until()))
    }

    fn handled_until(&self) -> Millis {
        parse_time(self.status.handled_until.as_ref()).unwrap_or_default()
    }

    /// Creates a remediation or a Job for each Observation that matches the rule, and counts the outcome. The name
    /// follows from the Observation, so that no other core creates it again.
    async fn apply_to(&mut self, objects: Vec<Object>, is_from_watch: bool) {
        let first_page_version = match &self.informer.feed.progress().place {
            Some(WatchPosition::Within(list)) if !is_from_watch => list.first,
            Some(_) | None => None,
        };
        let job_spec = self.rule.spec.action.run.clone();
        // The event's namespace is irrelevant for a cluster-scoped target, and for a Job, which runs in the rule's.
        let ignores_namespace = job_spec.is_some() || self.is_cluster_wide().await;
        for object in objects {
            let Ok(observation) = serde_json::from_slice::<Observation>(&object.body) else {
                warn!("an Observation can't be read, and makes no remediation");
                continue;
            };
            let handled_until = self.handled_until();
            if !is_from_watch && cause::observed_at(&observation) <= handled_until {
                continue;
            }
            if !self.reopenings.note(&observation, handled_until) {
                continue;
            }
            // A later page may have objects newer than the first page. Others of that age come only with the watch.
            if first_page_version.is_none_or(|version| object.version <= version) {
                let created_at = created_at(&observation.metadata);
                self.created_watermark = self.created_watermark.max(created_at);
            }
            if cause::observed_at(&observation) < created_at(&self.rule.metadata) {
                continue;
            }
            let target = match self.target_for(&observation, ignores_namespace) {
                Ok(Some(target)) => target,
                Ok(None) => continue,
                Err(refusal) => {
                    self.record(&observation.name_any(), Outcome::Failed(refusal));
                    continue;
                }
            };
            let outcome = match &job_spec {
                _ if self.context.is_trial => Outcome::Missed,
                Some(run) if run.debounce.is_some() => {
                    Box::pin(self.add_to_burst(&observation)).await;
                    continue;
                }
                Some(run) => {
                    self.start_job_when_possible(&observation, &target.name, run)
                        .await
                }
                None => self.propose_when_possible(&observation, &target).await,
            };
            self.record(&observation.name_any(), outcome);
        }
    }

    /// Returns whether the target's kind is cluster-scoped. A kind that the API server lacks counts as namespaced.
    async fn is_cluster_wide(&mut self) -> bool {
        if let Some(known) = self.is_cluster_wide {
            return known;
        }
        let target = &self.rule.spec.target;
        let kind_only = ChangeTarget {
            api_version: target.api_version.clone(),
            kind: target.kind.clone(),
            ..ChangeTarget::default()
        };
        let remediator = remediator(&self.context, String::new());
        loop {
            match remediator.find(&kind_only).await {
                Ok(found) => {
                    self.is_cluster_wide = found.map(|found| found.namespace.is_none());
                    return self.is_cluster_wide.unwrap_or_default();
                }
                Err(failure) => Self::back_off("look up the target's kind", &failure).await,
            }
        }
    }

    /// Returns the object to change for an Observation that is of the rule's Ingestor, and matches.
    fn target_for(
        &self,
        observation: &Observation,
        is_cluster_wide: bool,
    ) -> Result<Option<ChangeTarget>, Refusal> {
        let uid = observation.annotations().get(INGESTOR_UID);
        let is_of_ingestor =
            uid.is_some_and(|uid| self.ingestor_uid().is_some_and(|it| *it.0 == **uid));
        match &self.compiled {
            Ok(rule) if is_of_ingestor => {
                rule.target(&self.rule, &observation.spec, is_cluster_wide)
            }
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// Counts what became of the Observation `name`, which ends its wait.
    fn record(&mut self, name: &str, outcome: Outcome) {
        let now = self.context.clock.now();
        (self.wait_reason, self.waiting_since) = (None, None);
        if let Some(metrics) = &self.metrics {
            metrics.count(outcome.label());
        }
        match outcome {
            Outcome::Made => self.status.made += 1,
            Outcome::Repeat | Outcome::Ended => self.status.passed_over += 1,
            Outcome::Superseded => {
                self.status.passed_over += 1;
                *self.status.superseded.get_or_insert(0) += 1;
            }
            Outcome::Missed => {
                self.status.passed_over += 1;
                *self.status.missed.get_or_insert(0) += 1;
                self.status.last_missed_time = Some(to_timestamp(now).to_string());
            }
            Outcome::Failed(refusal) => {
                self.status.failed += 1;
                let why = format!("Observation {name} led to no action: {}", refusal.message);
                self.last_failure = Some((Refusal::new(refusal.reason, why), now));
            }
        }
    }

    /// Shows in the status and the metrics why an Observation has to wait.
    async fn report_wait(&mut self, observation: &Observation, reason: ConditionState) {
        self.waiting_since = Some(cause::observed_at(observation));
        self.wait_reason = Some(reason);
        self.write_status_if_due().await;
    }

    /// Returns the current UID of the rule's Ingestor; `None` if there is no such Ingestor.
    fn ingestor_uid(&self) -> Option<IngestorUid> {
        let (rule, ingestors) = (&self.rule, self.context.ingestors.all());
        let (uid, _) = ingestors.into_iter().find(|(_, ingestor)| {
            ingestor.metadata.namespace == rule.metadata.namespace
                && ingestor.metadata.name.as_ref() == Some(&rule.spec.matches.ingestor)
        })?;
        Some(uid)
    }

    async fn back_off(what: &str, failure: &Failure) {
        debug!(%failure, "a rule can't {what}; it is tried again");
        tokio::time::sleep(retry_delay(failure)).await;
    }

    /// Derives the name of the remediation or Job from the rule, the Observation's UID and its reopening, so that all
    /// cores agree. It reuses the hash that names Observations, with the rule in the place of the Ingestor.
    fn name_for(&self, observation: &Observation) -> String {
        let rule = Identity {
            uid: self.rule.uid().unwrap_or_default(),
            name: self.rule.name_any(),
            namespace: String::new(),
            namespace_uid: String::new(),
        };
        let uid = observation.uid().unwrap_or_default();
        let id = match cause::reopened_at(observation) {
            Some(at) => format!("{uid}/{}", at.0),
            None => uid,
        };
        let item_index = 0;
        names::event(&rule, &id, item_index)
    }
}
