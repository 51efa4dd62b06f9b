//! Runs the loop of one Destination: it follows Observations, has a gateway send them, and remembers how far it is.

mod finishing;
mod reading;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ::delivery::{
    Item, MessageContent, Outbox, Rules,
    answer::{Reply, Verdict, requested_delay, retry_delay, verdict},
    audience,
};
use ::feed::{FeedState, SourceError};
use futures::{FutureExt as _, future::BoxFuture};
use kube::ResourceExt as _;
use tokio_util::sync::CancellationToken;

use super::{
    SharedState,
    labels::NamespaceLabels,
    memory::QueueShare,
    metrics::Name,
    outage::OutageReporter,
    recent::RecentNews,
    report::StatusWrite,
    skipped::EventQuota,
    status::{SendingState, SentUpTo, ready_after_answer},
    tenure::Tenure,
    watch::new_informer,
};
use crate::{
    Context,
    conditions::ConditionState,
    gateway_choice::{GatewaySelector, Purpose},
    observations::{MAX_VISIBILITY_DELAY_MS, WatchClock},
};
use api::Destination;
use api::destination::DestinationReason;
use base::{
    Bucket, DestinationUid, Epoch, Holder, LogId, Millis,
    wait::{await_and_clear, sleep_until},
};
use informer::Informer;
use ops::kube::call;
use reports::outgoing::{Answer, NotSent, SendRequest};

/// How often to look for a gateway that can send, and to check whether the Destination's status must be written.
pub(super) const POLL_EVERY: Duration = Duration::from_millis(200);

/// How long to wait before a failed read or write of the Destination object is tried again.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Number of successive failures from which a Destination's status reports them. Fewer mostly end by themselves.
const REPORT_AFTER_FAILURES: u32 = 3;

/// Time without a gateway from which the status says so. A bucket's new owner is accepted by the gateways sooner.
const REPORT_NO_GATEWAY_AFTER: Duration = Duration::from_secs(1);

/// A message that a gateway was asked to send, and the answer.
struct SendResult {
    journal_id: LogId,
    observation_count: u64,
    /// Whether the message has the notice that `when` fails, which `observation_count` leaves out.
    has_notice: bool,
    /// `namespace/name` of the message's Observation, if it has exactly one.
    only_observation: Option<String>,
    answer: Result<Answer, NotSent>,
}

pub(super) struct DestinationLoop {
    pub(super) context: Arc<Context>,
    pub(super) shared: SharedState,
    pub(super) uid: DestinationUid,
    pub(super) name: Name,
    /// What stands for the Destination in an Observation's audience.
    member: String,
    /// The Destination as it was last read or written.
    pub(super) destination: Destination,
    /// Rules for what to send. `None` if the Destination is disabled or its spec invalid; then nothing is sent.
    rules: Option<Rules>,
    /// `None`: `when` doesn't use them.
    pub(super) labels: Option<NamespaceLabels>,
    pub(super) state: SendingState,
    pub(super) informer: Informer,
    outbox: Outbox<SentUpTo>,
    pub(super) recent: RecentNews,
    memory_share: QueueShare,
    pub(super) event_quota: EventQuota,
    gateways: GatewaySelector,
    no_gateway_since: Option<Instant>,
    /// The outbox's message in flight. Without a `pending_send`, a closing gateway has left it to another.
    message: Option<MessageContent>,
    /// True if the receiver has accepted Observations that `state.sent_up_to` doesn't cover, as within a list's page.
    is_ahead_of_position: bool,
    /// Creation time of the newest Observation up to which all were read, or a later time from `watch_clock`.
    created_watermark: Millis,
    watch_clock: WatchClock,
    /// Value of `created_watermark` before the list that is being read.
    watermark_before_list: Option<Millis>,
    /// When to ask a gateway again whether it can send to the Destination.
    next_probe_at: Option<Instant>,
    probe_failures: u32,
    pending_send: Option<BoxFuture<'static, SendResult>>,
    pub(super) outages: OutageReporter,
    pub(super) pending_write: Option<StatusWrite>,
    pub(super) written_at: Instant,
    pub(super) next_status_check: Instant,
}

/// Sends the Observations of one Destination until `stop` is cancelled, and then records how far it has come.
pub(super) async fn run(
    context: Arc<Context>,
    shared: SharedState,
    (uid, tenure): (DestinationUid, Tenure),
    cached: Destination,
    stop: CancellationToken,
) {
    let name = [cached.namespace().unwrap_or_default(), cached.name_any()];
    tenure.wait_for_predecessor().await;
    // The cached Destination may lack the last status of the loop before this one, so it is read afresh.
    let reading = async {
        loop {
            match call::get::<Destination>(&context.client, Some(&name[0]), &name[1]).await {
                Ok(destination) => break destination,
                Err(_) => tokio::time::sleep(RETRY_AFTER).await,
            }
        }
    };
    let Some(destination) = stop.run_until_cancelled(Box::pin(reading)).await else {
        return;
    };
    let mut run = DestinationLoop::new(context, shared, uid, name, destination);
    stop.run_until_cancelled(Box::pin(run.run_forever())).await;
    Box::pin(run.finish(&tenure)).await;
}

impl DestinationLoop {
    /// Creates the delivery loop of a Destination (`uid` is its UID, sharded like an Ingestor's), which resumes from
    /// its status. A disabled or invalid Destination gets no `rules`, and sends nothing.
    fn new(
        context: Arc<Context>,
        shared: SharedState,
        uid: DestinationUid,
        name: Name,
        destination: Destination,
    ) -> Self {
        let mut state = SendingState::from_status(&destination);
        let rules = match Rules::new(&destination.spec) {
            Ok(rules) if destination.spec.enabled => {
                state.when_advice = rules.when_advice();
                Some(rules)
            }
            Ok(_) => {
                state.ready = super::status::suspended_condition(&destination);
                None
            }
            Err((field, error)) => {
                state.spec_error = Some(format!("spec.{field}: {error}"));
                let why = "nothing is sent until the spec is valid";
                state.ready = ConditionState::not_ok(DestinationReason::InvalidExpression, why);
                None
            }
        };
        let now = context.clock.instant();
        let mut outbox = Outbox::new(&destination.spec);
        let has_sent = state.sent > 0 || state.when_failures.last_notice.is_some();
        if has_sent && state.journal_id.is_some() {
            // The loop before this one may have sent a moment ago.
            outbox.keep_gap_after(now);
        }
        let informer = new_informer(&context, &destination, state.sent_up_to.progress.clone());
        Self {
            labels: rules
                .as_ref()
                .filter(|it| it.uses_namespace_labels())
                .map(|_| NamespaceLabels::new(now)),
            outages: OutageReporter::new(&destination),
            informer: informer.sharing(shared.watches.clone()),
            outbox,
            recent: RecentNews::from_status(state.recent_news.as_deref(), context.clock.now()),
            member: audience::member(&name[0], &name[1]),
            event_quota: EventQuota::new(now),
            memory_share: QueueShare::new(Arc::clone(&shared.queued_bytes)),
            gateways: GatewaySelector::new(uid.clone(), Purpose::Send, state.journal_id),
            no_gateway_since: None,
            message: None,
            is_ahead_of_position: false,
            created_watermark: state.sent_up_to.newest_created_at,
            watch_clock: WatchClock::default(),
            watermark_before_list: None,
            next_probe_at: Some(now),
            probe_failures: 0,
            pending_send: None,
            pending_write: None,
            written_at: now,
            next_status_check: now,
            context,
            shared,
            uid,
            name,
            destination,
            rules,
            state,
        }
    }

    /// Reads Observations while the queue has room, sends them through a gateway, and writes the status.
    async fn run_forever(&mut self) {
        let clock = Arc::clone(&self.context.clock);
        loop {
            if let Some(labels) = &mut self.labels {
                labels
                    .check_permission_if_due(&self.context, &self.name[0])
                    .await;
            }
            let may_read = self.labels.as_ref().is_none_or(|it| it.obstacle.is_none());
            let now = self.context.now();
            let is_enabled = self.rules.is_some();
            let notice_at = self.queue_notice_if_due(now);
            let free_bytes = self.memory_share.update(self.outbox.bytes());
            let has_room = is_enabled && may_read && self.outbox.has_room(free_bytes);
            self.unpin_gateway_if_all_is_sent();
            let ownership = Arc::clone(&self.context.ownership);
            let bucket = Bucket::of(&self.uid);
            let owner = || ownership.owner(bucket).filter(|_| ownership.may_write());
            let send_at = is_enabled
                .then(|| self.send_if_due(now.instant, owner))
                .flatten();
            if has_room {
                self.informer.ask(now.instant);
            }
            let wakeups = [
                send_at,
                notice_at,
                self.write_status_if_due(now),
                self.informer.feed.next_wakeup().filter(|_| has_room),
                // Polls while there is no room: other Destinations may free some of the shared memory budget.
                (is_enabled && !has_room).then(|| now.instant + POLL_EVERY),
                self.outbox.next_wakeup(now.instant),
                self.labels.as_ref().map(|it| it.check_at),
            ];
            let wakeups = wakeups.into_iter().flatten().min();
            tokio::select! {
                event = self.informer.next(has_room) => self.on_informer_event(event).await,
                result = await_and_clear(&mut self.pending_send) => self.on_send_result(result),
                written = await_and_clear(&mut self.pending_write) => self.on_status_written(written),
                () = sleep_until(&*clock, wakeups) => {}
            }
        }
    }

    /// Copies the position up to which all Observations are sent from the outbox into the state for the status.
    fn update_progress(&mut self) {
        if let Some(sent_up_to) = self.outbox.take_progress() {
            let cutoff = sent_up_to.newest_created_at.0 - MAX_VISIBILITY_DELAY_MS;
            self.recent.forget_until(Millis(cutoff));
            self.state.sent_up_to = sent_up_to;
            self.is_ahead_of_position = false;
        }
    }

    /// Lets any gateway send from now on, once nothing is left that only the present one would recognise as a repeat.
    fn unpin_gateway_if_all_is_sent(&mut self) {
        let has_answered = self.next_probe_at.is_none();
        let is_idle = self.message.is_none() && !self.outbox.has_pending();
        if has_answered && is_idle && matches!(self.informer.feed.state(), FeedState::Follows) {
            self.gateways.unpin();
        }
    }

    /// Asks a gateway to send the next message, or a probe: an empty message that only checks that it could send.
    /// Returns when to try again; `None` if no timer is needed. `owner` proves that the bucket is this core's.
    fn send_if_due(
        &mut self,
        now: Instant,
        owner: impl FnOnce() -> Option<(Holder, Epoch)>,
    ) -> Option<Instant> {
        let probe_at = self.next_probe_at.filter(|_| !self.outbox.has_pending());
        let is_due = self.has_due_message(now) || probe_at.is_some_and(|at| at <= now);
        if self.pending_send.is_some() || !is_due {
            return probe_at.filter(|at| *at > now);
        }
        let Some((holder, epoch)) = owner() else {
            return Some(now + POLL_EVERY);
        };
        let may_fail_over = || true;
        let gateway = match self.gateways.choose(&self.context, may_fail_over) {
            Ok(gateway) => gateway,
            Err(error) => {
                if now >= *self.no_gateway_since.get_or_insert(now) + REPORT_NO_GATEWAY_AFTER {
                    self.report_no_gateway(error);
                }
                return Some(now + POLL_EVERY);
            }
        };
        self.message = self.message.take().or_else(|| self.outbox.next(now));
        let probe = MessageContent::default();
        let content = self.message.as_ref().unwrap_or(&probe);
        let [namespace, name] = &self.name;
        let request = SendRequest {
            destination: self.uid.clone(),
            namespace: namespace.as_str().into(),
            name: name.as_str().into(),
            generation: self.destination.metadata.generation.unwrap_or_default(),
            holder,
            epoch,
            others: content.omitted_counts,
            other_groups: content.omitted_groups.clone().into_iter().collect(),
            observations: content.items.iter().map(|item| item.body.clone()).collect(),
        };
        self.state.journal_id = Some(gateway.log());
        let has_notice = content.items.iter().any(Item::is_when_failed_notice);
        let only_item = content
            .items
            .first()
            .filter(|_| content.len() == 1 && !has_notice);
        let only_observation = only_item.map(Item::namespaced_name);
        let observation_count = content.len() - u64::from(has_notice);
        let sending = async move {
            SendResult {
                journal_id: gateway.log(),
                observation_count,
                has_notice,
                only_observation,
                answer: gateway.send(request).await,
            }
        };
        self.pending_send = Some(sending.boxed());
        None
    }

    fn has_due_message(&self, now: Instant) -> bool {
        self.message.is_some() || self.outbox.is_due(now)
    }

    /// Sets `Ready` to false because no gateway can send. Choosing a gateway fails only in the first way below.
    fn report_no_gateway(&mut self, trouble: SourceError) {
        let message = match trouble {
            SourceError::NoGateway(why) => why,
            SourceError::Forbidden(_)
            | SourceError::NoKind
            | SourceError::Unwatchable
            | SourceError::NoNamespace
            | SourceError::Refused(_)
            | SourceError::Lost(_)
            | SourceError::Full(_)
            | SourceError::RoundFailed(_)
            | SourceError::NoMapping(_) => format!("{trouble:?}"),
        };
        self.set_ready(ConditionState::not_ok(
            DestinationReason::GatewayUnavailable,
            message,
        ));
        self.mark_lagging();
    }

    fn mark_lagging(&mut self) {
        self.state.mark_behind(self.context.now().wall);
    }

    /// Processes what a gateway's result says about that gateway, and then what it says about the message.
    fn on_send_result(&mut self, result: SendResult) {
        let now = self.context.now().instant;
        if matches!(result.answer, Err(NotSent::Closing)) {
            // The receiver has got nothing, so this is no failure of the message, and it goes on without a backoff.
            return self.gateways.on_closing(now, result.journal_id);
        }
        self.no_gateway_since = None;
        if self.message.take().is_some() && matches!(result.answer, Err(NotSent::Unreachable(_))) {
            self.gateways.pin();
        }
        self.record_result(now, result);
    }

    /// Updates the queue, the counts and the condition `Ready`. A message without Observations is a probe, which
    /// checks the Destination's settings and doesn't contact the receiver.
    fn record_result(&mut self, now: Instant, result: SendResult) {
        let observation_count = result.observation_count;
        let is_probe = observation_count == 0 && !result.has_notice;
        let status = result.answer.as_ref().ok().map(|answer| answer.status);
        let (verdict, retry_after, mut condition) = match result.answer {
            Ok(answer) => {
                let verdict = verdict(answer.status);
                let condition = ready_after_answer(verdict, &answer, is_probe);
                let retry_after = requested_delay(answer.status, answer.retry_after);
                self.state.host = Some(answer.host);
                (verdict, retry_after, condition)
            }
            // The gateway can't deliver to this Destination, as when its Secret is missing or its host is down.
            Err(NotSent::Held { reason, message }) => {
                let condition = ConditionState::not_ok(&reason, message);
                (Verdict::Failed, None, condition)
            }
            Err(error) => {
                let condition = ConditionState::not_ok(
                    DestinationReason::GatewayUnavailable,
                    error.to_string(),
                );
                (Verdict::Failed, None, condition)
            }
        };
        if is_probe {
            self.on_probe_result(now, verdict);
        } else {
            let reply = Reply {
                status,
                text: &condition.message,
                retry_after,
            };
            let skipped = self.outbox.on_answer(now, &reply);
            self.is_ahead_of_position |= verdict == Verdict::Accepted;
            self.update_progress();
            if result.has_notice && (verdict == Verdict::Accepted || skipped.is_some()) {
                self.state.when_failures.end_notice(self.context.now().wall);
            }
            // The receiver has just accepted another Observation, so the Destination stays ready.
            if let Some(skipped) = skipped {
                return self.record_skipped(skipped);
            }
            self.state
                .record_receiver_result(verdict, &condition.reason);
            if let Some(name) = result.only_observation
                && status.is_some()
                && verdict != Verdict::Accepted
            {
                condition.message = format!("{} (Observation {name})", condition.message);
            }
        }
        // A successful probe doesn't show that a failing receiver has recovered.
        if verdict == Verdict::Accepted && is_probe && self.state.receiver_fails {
            return;
        }
        if verdict == Verdict::Accepted {
            self.next_probe_at = None;
            self.state.behind_since = None;
            self.state.sent += i64::try_from(observation_count).unwrap_or_default();
            self.shared.metrics.sent.inc_by(observation_count);
        } else {
            self.mark_lagging();
        }
        // Failures that may pass by themselves are reported only if they repeat. All else is reported at once.
        let is_transient =
            ["Unreachable", "GatewayUnavailable", "ReceiverFails"].contains(&&*condition.reason);
        if !is_transient || self.outbox.failures().max(self.probe_failures) >= REPORT_AFTER_FAILURES
        {
            self.set_ready(condition);
        }
    }

    /// Sets the condition `Ready`. `GatewayUnavailable` doesn't overwrite a failure of the receiver, because the next
    /// owner can learn of that failure only from this condition.
    fn set_ready(&mut self, condition: ConditionState) {
        if condition.reason != "GatewayUnavailable" || !self.state.receiver_fails {
            self.state.ready = condition;
        }
    }

    /// Records whether a gateway is able to send to the Destination. After a failure it schedules the next probe.
    fn on_probe_result(&mut self, now: Instant, verdict: Verdict) {
        if verdict == Verdict::Accepted {
            (self.next_probe_at, self.probe_failures) = (None, 0);
        } else {
            self.probe_failures = self.probe_failures.saturating_add(1);
            self.next_probe_at = Some(now + retry_delay(self.probe_failures, None));
        }
    }
}
