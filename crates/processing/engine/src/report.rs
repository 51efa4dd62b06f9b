//! Writes the statuses of the Ingestors whose buckets (shards) this core owns, at most a fixed number a second.
//! Conditions are written first, counters when there is room, and unchanged statuses never. A change of
//! `mere_counts` also costs tokens of the `budget`, and usually waits for them.
//!
//! A status that another owner has written under a higher epoch is not ours to write. That is reported
//! once, and the Ingestor left alone until its bucket is owned under an epoch above it.
//!
//! Only Ingestors with changes are checked: `view` finds them, and `schedule` orders their writes.

mod alarms;
mod budget;
mod counts;
mod deliveries;
mod hook;
mod mere_counts;
mod notify;
mod outcome;
mod pruned;
mod recent;
mod schedule;
mod view;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use self::{
    alarms::OpenAlarms,
    budget::CountsBudget,
    notify::WaitingNotification,
    pruned::PrunedFields,
    recent::RecentErrors,
    schedule::{Schedule, WriteQueue},
    view::{ChangeTracker, any_changed},
};
use api::{Ingestor, IngestorStatus, Owner};
use base::{Bucket, Epoch, Holder, IngestorUid};
use ops::kube::failure::Verb;
use resources::status::{self as status_writer, Target};

use super::{
    exhausted_epochs::{ExhaustedEpochs, is_permanently_fenced},
    metrics::set_gauge,
    shared::Shared,
    status::{
        StatusChange, StatusInputs, change, compute_status, differing_effects, eviction_shown_for,
        gap_shown_for, keep_stored_silence, outages, silence_recheck_after, truncation_shown_for,
    },
};
use controllers::{Context, events::Events};

/// Shortest time between two checks of the Ingestors' statuses: changes that come together become one write.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Added to the message about held writes, if so many events wait behind them that the queue reads no more.
const CROWDED_SUFFIX: &str = "; because of them, all further events of the Ingestor wait";

/// About the longest time between two checks: nothing announces new event counts and failed writes.
const CHECK_AT_LEAST_EVERY: Duration = Duration::from_secs(1);
/// Shortest time between two writes of one Ingestor's status that only update counters or refused requests.
const COUNTERS_EVERY: Duration = Duration::from_secs(5);
/// About a quarter of the status writes may be for refused requests alone, so bad requests can't delay others.
const REFUSALS_DIVISOR: usize = 4;

#[derive(Debug, Default)]
struct WriteHistory {
    /// When a write was last attempted, whatever came of it.
    attempted_at: Option<Instant>,
    next_counters_at: Option<Instant>,
    next_attempt_at: Option<Instant>,
    failures: u32,
    /// Limit of the backoff, which depends on why the last write failed. If it changes, the backoff begins anew.
    max_backoff: Duration,
    waiting_notification: Option<WaitingNotification>,
}

struct StatusReporter {
    shared: Arc<Shared>,
    context: Arc<Context>,
    writes_per_second: u32,
    history: HashMap<IngestorUid, WriteHistory>,
    alarms: OpenAlarms,
    view: ChangeTracker,
    queue: WriteQueue,
    counts_budget: CountsBudget,
    epoch_warnings: ExhaustedEpochs,
    events: Events,
    /// Ingestors whose status names an epoch that no core can exceed. `epoch_warnings` reports them.
    unwritable_uids: BTreeSet<IngestorUid>,
    /// Last time at which this core wasn't allowed to write statuses; `None`: it always was.
    writes_blocked_at: Option<Instant>,
    pruned_fields: PrunedFields,
    /// Gateways that the metric of missing gateways has a series for.
    stranded_gauge_labels: BTreeSet<String>,
    stranded_updated_at: Option<Instant>,
}

enum WriteDecision {
    /// The status isn't written, unless something changes.
    Skip,
    /// The status is checked again at this time.
    Later(Instant),
    Write(Box<PendingWrite>),
    /// The write waits in the budget's line. If that takes until the given time, the status is checked again.
    InLine(Box<PendingWrite>, Option<Instant>),
}

struct PendingWrite {
    change: StatusChange,
    /// What the write costs; 0 if it has more than mere counts.
    tokens: u32,
    uid: IngestorUid,
    ingestor: Arc<Ingestor>,
    owner: Owner,
    status: IngestorStatus,
}

/// Writes the statuses of the owned Ingestors until the engine stops.
pub(super) async fn run(shared: Arc<Shared>, context: Arc<Context>, per_second: u32) -> ! {
    let mut ingestor_changes = shared.ingestors.changes();
    let mut reporter = StatusReporter {
        shared,
        epoch_warnings: ExhaustedEpochs::default(),
        events: Events::new(context.client.clone(), context.pod_uid.clone()),
        context,
        writes_per_second: per_second.max(1),
        history: HashMap::new(),
        alarms: OpenAlarms::default(),
        view: ChangeTracker::default(),
        queue: WriteQueue::default(),
        counts_budget: CountsBudget::default(),
        unwritable_uids: BTreeSet::new(),
        writes_blocked_at: None,
        pruned_fields: PrunedFields::default(),
        stranded_gauge_labels: BTreeSet::new(),
        stranded_updated_at: None,
    };
    loop {
        let journals = reporter.shared.journals.all().into_iter();
        let mut gateway_changes: Vec<_> =
            journals.map(|journal| journal.states.changes()).collect();
        reporter.write_due_statuses().await;
        tokio::time::sleep(CHECK_EVERY).await;
        tokio::select! {
            () = tokio::time::sleep(CHECK_AT_LEAST_EVERY) => {}
            Ok(()) = ingestor_changes.changed() => {}
            () = any_changed(&mut gateway_changes) => {}
        }
    }
}

impl StatusReporter {
    /// Checks the changed Ingestors, and writes the due statuses, most urgent first and at most `writes_per_second`.
    /// Does nothing before the Ingestors are listed and this core has an identity (`holder`).
    async fn write_due_statuses(&mut self) {
        if !self.shared.ingestors.is_complete() {
            return;
        }
        let now = self.shared.clock.instant();
        let tracked = self.history.keys().chain(&self.unwritable_uids);
        let tracked = tracked.chain(self.alarms.uids());
        let tracked = tracked.chain(self.counts_budget.uids());
        for uid in self.view.refresh(&self.shared, now, tracked) {
            self.queue.mark_stale(uid);
        }
        if self.view.holder().is_none() {
            return;
        }
        self.update_gauges(now);
        self.update_stranded_gauge(now);
        for uid in self.queue.take_due_for_check(now) {
            self.reschedule(&uid, now);
        }
        if !self.shared.is_write_gate_open() {
            self.writes_blocked_at = Some(now);
            return;
        }
        self.report_exhausted_epochs(now).await;
        self.alarms.end_next(&self.shared, &self.context).await;
        let budget = usize::try_from(self.writes_per_second).unwrap_or(usize::MAX);
        let pause = Duration::from_secs(1) / self.writes_per_second;
        let (mut attempts, mut refusal_writes) = (0, 0);
        while attempts < budget
            && let Some(uid) = self.queue.pop_due()
        {
            // Earlier writes took time, so the decision is made again. The next round checks the result.
            let decision = self.decide_write(&uid, self.shared.clock.instant());
            self.queue.mark_stale(uid);
            let WriteDecision::Write(pending) = decision else {
                continue;
            };
            let is_refusals_only = pending.change == StatusChange::Refusals;
            // Changes of only `refusedRequests` have a smaller budget. They sort last, so nothing else is left.
            if is_refusals_only && refusal_writes > budget / REFUSALS_DIVISOR {
                break;
            }
            attempts += 1;
            refusal_writes += usize::from(is_refusals_only);
            if self.write(*pending).await {
                tokio::time::sleep(pause).await;
            }
        }
        // Mere counts get what is left of the round, and at least one write, so that they never starve.
        let room = budget.saturating_sub(attempts).max(1);
        self.write_mere_counts(room, pause).await;
    }

    /// Schedules the status write of a changed Ingestor. Also notes whether its status is unwritable for good, because
    /// `status.owner` has an epoch that no core can exceed.
    fn reschedule(&mut self, uid: &IngestorUid, now: Instant) {
        let ingestor = self.shared.ingestors.get(uid);
        self.alarms.track(uid, ingestor.clone());
        let Some(ingestor) = ingestor else {
            self.history.remove(uid);
            self.counts_budget.forget(uid);
            self.unwritable_uids.remove(uid);
            self.queue.schedule(uid, None);
            return;
        };
        let ownership = self.view.holder().zip(self.view.epoch(Bucket::of(uid)));
        if ownership
            .is_some_and(|(holder, epoch)| is_permanently_fenced(&ingestor, &holder.0, epoch))
        {
            self.unwritable_uids.insert(uid.clone());
        } else {
            self.unwritable_uids.remove(uid);
        }
        let schedule = match self.decide_write(uid, now) {
            WriteDecision::Skip => None,
            WriteDecision::Later(at) => Some(Schedule::Later(at)),
            WriteDecision::InLine(_, recheck_at) => recheck_at.map(Schedule::Later),
            WriteDecision::Write(pending) => {
                let attempted_at = self.history.get(uid).and_then(|last| last.attempted_at);
                Some(Schedule::Due(pending.change, attempted_at))
            }
        };
        self.queue.schedule(uid, schedule);
    }

    /// Emits a Kubernetes Event for at most one owned Ingestor whose status can never be written again, because
    /// `status.owner` has an epoch that no core can exceed.
    async fn report_exhausted_epochs(&mut self, now: Instant) {
        let is_owned = |uid: &&IngestorUid| self.view.epoch(Bucket::of(uid)).is_some();
        let exhausted = self.unwritable_uids.iter().filter(is_owned);
        let exhausted = exhausted.filter_map(|uid| Some((uid, self.shared.ingestors.get(uid)?)));
        let exhausted: Vec<_> = exhausted.collect();
        self.epoch_warnings
            .report_first_unmuted(&self.events, now, exhausted)
            .await;
    }

    /// Sets the gauges. Events are `due` unless their Ingestor is paused, rate-limited or `held` (backing off after
    /// failed writes). `late` is the age of the oldest due event, and `width` the limit of concurrent writes.
    fn update_gauges(&self, now: Instant) {
        let (metrics, limiter) = (&self.shared.metrics, &self.shared.limiter);
        // An Ingestor with events that wait has a queue that runs, also while it is paused or held.
        let writes = self
            .shared
            .write_states
            .summary(self.view.active_uids(), now);
        let blocked = writes.blocked.iter().map(|uid| self.view.backlog_of(uid));
        let backlog = self.view.backlog();
        set_gauge(&metrics.backlog, backlog);
        set_gauge(&metrics.due, backlog.saturating_sub(blocked.sum()));
        let oldest_due_age = writes
            .oldest_due_at
            .map(|at| self.shared.clock.now().since(at));
        metrics.late(oldest_due_age.unwrap_or_default());
        set_gauge(&metrics.held, writes.held);
        set_gauge(&metrics.active, self.shared.running_queues.len());
        set_gauge(&metrics.width, limiter.width());
        set_gauge(&metrics.in_flight, limiter.in_use());
    }

    /// Decides whether an Ingestor's status is written now, checked again later, or left alone. A write waits for the
    /// backoff of the last attempt, and a change of only counters or refused requests also for `next_counters_at`.
    /// Afterwards, the Ingestor is in the budget's line only if the decision says so.
    fn decide_write(&mut self, uid: &IngestorUid, now: Instant) -> WriteDecision {
        self.counts_budget.leave_line(uid);
        let bucket = Bucket::of(uid);
        let (Some(ingestor), Some(holder), Some(epoch)) = (
            self.shared.ingestors.get(uid),
            self.view.holder(),
            self.view.epoch(bucket),
        ) else {
            return WriteDecision::Skip;
        };
        let history = self.history.get(uid);
        if let Some(at) = history.and_then(|history| history.next_attempt_at)
            && at > now
        {
            return WriteDecision::Later(at);
        }
        if self.has_newer_owner(bucket, &ingestor) {
            return WriteDecision::Skip;
        }
        let (status, recheck_at) = self.desired_status(uid, &ingestor, now);
        let stored = ingestor.status.as_ref();
        let change = change(stored, &status);
        let correct_at = self.counts_budget.track_backlogs(uid, stored, &status, now);
        let throttled_until = history
            .and_then(|history| history.next_counters_at)
            .filter(|at| change <= StatusChange::Counters && *at > now);
        if change == StatusChange::Nothing || throttled_until.is_some() {
            let at = throttled_until.into_iter().chain(recheck_at).min();
            return at.map_or(WriteDecision::Skip, WriteDecision::Later);
        }
        let price = self.price_of_mere_counts(&ingestor, &status, now);
        let pending = Box::new(PendingWrite {
            change,
            tokens: price.map_or(0, |price| price.tokens),
            owner: Owner {
                holder: holder.0.to_string(),
                pod_uid: self.context.pod_uid.clone(),
                epoch: i64::try_from(epoch.0).unwrap_or(i64::MAX),
            },
            uid: uid.clone(),
            ingestor,
            status,
        });
        let may_wait = price.is_some_and(|price| price.may_wait);
        if !may_wait || correct_at.is_some_and(|at| at <= now) {
            return WriteDecision::Write(pending);
        }
        self.counts_budget.join_line(uid);
        WriteDecision::InLine(pending, correct_at.into_iter().chain(recheck_at).min())
    }

    /// Returns whether an Ingestor's status names a newer owner than this core. If so, reports that owner.
    fn has_newer_owner(&self, bucket: Bucket, ingestor: &Ingestor) -> bool {
        let status = ingestor.status.as_ref();
        let Some(owner) = status.and_then(|status| status.owner.as_ref()) else {
            return false;
        };
        let epoch = Epoch(u64::try_from(owner.epoch).unwrap_or_default());
        let holder = Holder(owner.holder.as_str().into());
        self.shared
            .with_owned_buckets(|owned| owned.report_if_superseded(bucket, epoch, &holder))
    }

    /// Gathers the gateways' reports and this core's write state, and computes the status that an Ingestor should have.
    /// Also returns until when that status stays correct if nothing changes.
    fn desired_status(
        &self,
        uid: &IngestorUid,
        ingestor: &Ingestor,
        now: Instant,
    ) -> (IngestorStatus, Option<Instant>) {
        let facts = self.view.merged_facts(uid, now);
        let gateway_report = facts.map(|it| outages::backdate(it, ingestor.status.as_ref()));
        let effects = gateway_report
            .as_ref()
            .and_then(|it| differing_effects(it, self.view.accepting(uid, now)));
        let wall_time = self.shared.clock.now();
        let (tally, by_journal) = self.count_events(uid, ingestor, now, wall_time);
        let write_state = self.shared.write_states.find(uid);
        let state = write_state.as_ref().map(|write_state| write_state.lock());
        let backoff_message = state.as_ref().and_then(|state| {
            let hold = state.backoffs.worst()?;
            let message = hold.is_worth_telling().then(|| hold.message.clone())?;
            Some(if state.at_skip_limit.is_empty() {
                message
            } else {
                message + CROWDED_SUFFIX
            })
        });
        let notification = self.waiting_notification(uid, now);
        let held = backoff_message.or_else(|| notification.map(|it| it.message.clone()));
        let held = held.or_else(|| self.shared.presence.problem(uid));
        let held = held.or_else(|| self.shared.refused_states.problem(uid));
        let source = self.shared.sources.state(uid);
        let recent = state.as_ref().map(|state| {
            RecentErrors::from_write_state(
                state,
                &self.shared,
                ingestor,
                gateway_report.as_ref(),
                wall_time,
            )
        });
        let recent = recent.unwrap_or_default();
        let conflict = self.shared.ingestors.conflict(ingestor);
        let change_problem = self.shared.sources.change_problem(uid);
        let inputs = StatusInputs {
            ingestor,
            tally,
            whole: self.view.has_all_counts(),
            waiting: &by_journal.waiting,
            facts: gateway_report.as_ref(),
            unserved: self.shared.journals.are_all_unreachable(now),
            served_for: self.view.gateways_available_for(&self.shared, now),
            conflict: conflict.as_ref(),
            held: held.as_deref(),
            source: source.as_deref(),
            letter: recent.dead_letter.as_ref(),
            expression: recent.expression_error.as_ref(),
            truncations: state.as_ref().and_then(|state| state.truncations.as_ref()),
            core: self.context.core_account(),
            journals: Some(&by_journal),
            effects: effects.as_deref(),
            change_problem: change_problem.as_ref(),
            now: wall_time,
        };
        let mut status = compute_status(&inputs);
        status.unscanned = self.shared.presence.unscanned(uid, ingestor);
        let cut_expires_in = truncation_shown_for(status.truncated.as_ref(), wall_time);
        let eviction_expires_in =
            eviction_shown_for(status.evicted_dead_letters.as_ref(), wall_time);
        self.update_registration(uid, ingestor, &mut status, now);
        let incident_check_in = self.update_incidents(uid, &inputs, &mut status, now);
        if notification.is_some() {
            keep_stored_silence(ingestor, &mut status);
        }
        self.pruned_fields.remove_from(&mut status);
        let gap_expires_in = gap_shown_for(ingestor, source.as_deref(), wall_time);
        let silence_check_in = silence_recheck_after(ingestor, &status, wall_time);
        let expiries = [
            gap_expires_in,
            silence_check_in,
            incident_check_in,
            cut_expires_in,
            eviction_expires_in,
            recent.expires_in,
        ];
        let valid_for = expiries.into_iter().flatten().min();
        let valid_until = valid_for.map(|duration| now + duration);
        (status, notification.map(|it| it.retry_at).or(valid_until))
    }

    /// Writes a status if this core still owns the bucket and may write. Before it, Observations report the
    /// alarms that begin or end. After it, an Event reports refused requests. Returns whether it called the API.
    async fn write(&mut self, pending: PendingWrite) -> bool {
        let bucket = Bucket::of(&pending.uid);
        if !self.may_write(&pending) {
            return false;
        }
        if !self.notify_of_changes(&pending).await {
            return true;
        }
        let target = Target::of(&pending.ingestor.metadata);
        let limit = &self.context.status_writes;
        let turn = limit.turn::<Ingestor>(&target.namespace).await;
        // The bucket may have moved during that wait.
        if !self.may_write(&pending) {
            return false;
        }
        let client = &self.context.client;
        let patch = status_writer::write(client, &target, &pending.owner, &pending.status);
        let outcome = self.shared.writer.call(Verb::Patch, patch).await;
        drop(turn);
        let has_newer_owner = match &outcome {
            Err(failure) if matches!(failure.cause.code(), Some(403 | 409 | 422)) => {
                self.reread_shows_newer_owner(bucket, &target).await
            }
            Ok(_) | Err(_) => false,
        };
        if let Ok(stored) = &outcome {
            let now = self.shared.clock.instant();
            self.counts_budget.pay(&pending.uid, pending.tokens, now);
            self.pruned_fields.learn(&pending.status, stored);
            self.report_refused_requests(&pending).await;
        }
        self.record_write(pending.uid, outcome, has_newer_owner);
        true
    }

    /// Returns whether writes may begin, and this core owns the bucket under the epoch that the status names.
    fn may_write(&self, pending: &PendingWrite) -> bool {
        let owned_epoch = self.shared.epoch(Bucket::of(&pending.uid));
        owned_epoch.map(|epoch| epoch.0) == u64::try_from(pending.owner.epoch).ok()
            && self.shared.is_write_gate_open()
    }

    /// Reads an Ingestor again after a refused status write, and returns whether it names a newer owner. Other causes
    /// are the admission policy and an outdated version.
    async fn reread_shows_newer_owner(&self, bucket: Bucket, target: &Target) -> bool {
        let observations = self.shared.writer.observations();
        let read = observations.ingestor(&target.namespace, &target.name);
        let read = self.shared.writer.call(Verb::Get, read).await;
        let has_newer_owner = read.is_ok_and(|stored| self.has_newer_owner(bucket, &stored));
        if has_newer_owner {
            self.shared.metrics.fenced.inc();
        }
        has_newer_owner
    }
}
