//! Runs one source of an Ingestor: sends the requests that its [`Feed`] asks for, and reports its state.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ::feed::{Feed, FeedState, Progress, SourceError, WatchEvent, WatchPosition};
use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::{
    Sources,
    changes::{Changes, read_baseline},
    cursor,
    logs::{self, Logs},
    reporter::{SourceProgress, SourceReporter},
    rounds::{self, Rounds},
};
use crate::{
    Context, Gateway,
    gateway_choice::{self, GatewaySelector, Purpose, line_event, object_event},
    watched,
};
use api::{
    Ingestor,
    ingestor::{ClusterSource, Initial},
};
use base::{
    IngestorUid, LogId,
    wait::{await_and_clear, sleep_until},
};
use informer::{Informer, InformerEvent};
use journal::batch::{BatchCounts, BatchError, SourceEvent};
use resources::{
    logs::Logs as Reader,
    objects::{Answer, ObjectReader},
};

/// How long a batch waits for a gateway, which may just be learning of the Ingestor, and how often one is looked for.
const HOLD_BATCH_FOR: Duration = Duration::from_secs(3);
const GATEWAY_RETRY: Duration = Duration::from_millis(200);

type Appending = BoxFuture<'static, (LogId, Result<BatchCounts, BatchError>)>;

pub(super) struct Source {
    context: Arc<Context>,
    sources: Arc<Sources>,
    uid: IngestorUid,
    /// Follows the Kubernetes objects of the source or, for a source of logs, the Pods.
    informer: Informer,
    /// True if labels or fields select the objects.
    has_selectors: bool,
    pod_logs: Option<Logs>,
    rounds: Option<Rounds>,
    /// `None` without `onChangeOf`.
    changes: Option<Changes>,
    reader: ObjectReader,
    gateways: GatewaySelector,
    /// True if the status has a cursor for the current settings. Until then, a gateway must first have loaded them.
    has_stored_cursor: bool,
    appending: Option<Appending>,
    /// A batch of events that no journal takes yet, and since when it waits.
    waiting_batch: Option<(Vec<SourceEvent>, Instant)>,
    /// For the changes that are in no batch of events yet: when the first was read from the API server.
    buffered_since: Option<Instant>,
    /// When the oldest change in the batch that is being sent to a journal was read from the API server.
    batch_read_at: Instant,
    reporter: SourceReporter,
}

impl Source {
    /// Creates the source of an Ingestor's objects or log lines. It resumes from the cursor in the status, unless that
    /// has another `settings_digest`. `None`: the Ingestor has no source inside the cluster, or an invalid `onChangeOf`.
    pub(super) fn new(
        context: Arc<Context>,
        sources: Arc<Sources>,
        uid: IngestorUid,
        (ingestor, settings_digest): (&Ingestor, &str),
        stop: CancellationToken,
    ) -> Option<Self> {
        let source = ingestor.spec.source.in_cluster()?;
        let namespace = ingestor.metadata.namespace.clone()?;
        let client = context.client.clone();
        let users_to_impersonate = watched::users(&context, source, &namespace);
        let status = ingestor.status.as_ref();
        let stored = status.and_then(|status| status.source.as_ref());
        let (feed, logs, has_stored_cursor, gap_count_and_last) = match source {
            ClusterSource::Objects(informer) => {
                let progress = cursor::parse_object_cursor(stored, settings_digest);
                let has_stored_cursor = progress != Progress::default();
                let gap_count_and_last = (progress.gaps, progress.gap);
                let feed = Feed::new(cursor::feed_settings(informer), progress);
                (feed, None, has_stored_cursor, gap_count_and_last)
            }
            ClusterSource::Lines(log_spec) => {
                let log_cursor = cursor::parse_log_cursor(stored, settings_digest);
                let has_stored_cursor = log_cursor.is_some();
                let log_cursor =
                    log_cursor.unwrap_or_else(|| cursor::new_log_cursor(context.clock.now()));
                let gap_count_and_last = (log_cursor.gaps, log_cursor.gap);
                let reader = Reader::new(
                    client.clone(),
                    namespace.clone(),
                    users_to_impersonate.clone(),
                );
                let logs = Logs::new(reader, log_spec.container.as_deref(), log_cursor);
                let feed = Feed::new(cursor::PODS, Progress::default());
                (feed, Some(logs), has_stored_cursor, gap_count_and_last)
            }
        };
        let changes = Changes::of(ingestor, &sources.change_memory).ok()?;
        let selection = watched::selector(source, namespace);
        let has_selectors = !selection.labels.is_empty() || !selection.fields.is_empty();
        let reader = ObjectReader::new(client, selection, users_to_impersonate);
        let now = context.clock.instant();
        let spec = (ingestor, settings_digest);
        Some(Self {
            has_stored_cursor,
            has_selectors,
            reporter: SourceReporter::new(
                Arc::clone(&sources),
                &uid,
                spec,
                gap_count_and_last,
                now,
                stop,
            ),
            rounds: Rounds::new(ingestor, &reader),
            informer: Informer::new(feed, reader.clone()),
            reader,
            changes,
            pod_logs: logs,
            gateways: GatewaySelector::new(
                uid.clone(),
                Purpose::Append,
                cursor::stored_journal_id(stored),
            ),
            appending: None,
            waiting_batch: None,
            buffered_since: None,
            batch_read_at: now,
            context,
            sources,
            uid,
        })
    }

    /// Follows the source's objects or logs until it is dropped. Each turn reports the status, appends a batch to a
    /// journal, starts the informer's next API request (`ask`), and waits for the next result or timer.
    pub(super) async fn run(mut self, round_requested: &Notify) {
        let clock = Arc::clone(&self.context.clock);
        if let Some(rounds) = &mut self.rounds
            && !self.has_stored_cursor
        {
            rounds.skip_current(clock.now());
        }
        // If it ends, the manager starts another from the stored cursor.
        while !self
            .changes
            .as_ref()
            .is_some_and(Changes::should_start_anew)
        {
            let now = self.context.now();
            // The tick precedes the report, since it marks a watch without changes as established after a while.
            self.informer.feed.on_tick(now.instant);
            if let Some(logs) = &mut self.pod_logs {
                logs.reconcile(&mut self.informer.feed, now);
            }
            if let Some(rounds) = &mut self.rounds {
                rounds.advance(now);
            }
            self.note_buffered_changes(now.instant);
            // The report comes first: the status must have it before events go to another gateway.
            self.report_status();
            self.append_to_journal();
            self.informer.ask(now.instant);
            let logs = self.pod_logs.as_ref();
            let wakeups = [
                self.informer.feed.next_wakeup(),
                self.reporter.next_wakeup(),
                self.next_gateway_check(),
                self.rounds.as_ref().and_then(|it| it.next_wakeup(now)),
                logs.and_then(|logs| logs.tailer.next_wakeup()),
            ];
            let wakeups = wakeups.into_iter().flatten().min();
            let has_room = self.informer.feed.has_room();
            let has_room_for_lines = logs.is_some_and(|logs| logs.tailer.has_room());
            tokio::select! {
                event = self.informer.next(has_room) => self.on_informer_event(event).await,
                event = logs::next(&mut self.pod_logs), if has_room_for_lines => self.on_log_event(event),
                answer = rounds::next(self.rounds.as_mut()) => self.on_round_answer(answer),
                (journal_id, result) = await_and_clear(&mut self.appending) => self.on_append_result(journal_id, result),
                () = round_requested.notified() => self.rounds.iter_mut().for_each(Rounds::request),
                () = sleep_until(&*clock, wakeups) => {}
            }
        }
    }

    /// Passes an event to the informer, and counts list pages, including those of old snapshots (`ListedBefore`).
    async fn on_informer_event(&mut self, event: InformerEvent) {
        let event = self.track_changes(event).await;
        if let InformerEvent::Answer(Answer::Listed(..) | Answer::ListedBefore(..)) = event {
            self.sources.metrics.lists.inc();
        }
        let (now, jitter) = (self.context.now(), rand::random());
        self.informer.take(event, now, jitter);
    }

    /// Shows `onChangeOf` what the feed would keep from it. If its baseline can't be read, returns that failure in place
    /// of the current version, which the feed then asks for again.
    async fn track_changes(&mut self, event: InformerEvent) -> InformerEvent {
        let (Some(changes), feed) = (&mut self.changes, &self.informer.feed) else {
            return event;
        };
        match &event {
            InformerEvent::Answer(Answer::Looked(current))
                if let Some(initial) = changes.unread_baseline =>
            {
                let position = match &feed.progress().place {
                    Some(WatchPosition::After(version)) => Some(*version),
                    Some(WatchPosition::Within(list)) => list.above.or(list.first),
                    None => Some(*current).filter(|_| initial == Initial::Skip),
                };
                // After a restore of etcd, the position may be in the future.
                if let Some(position) = position
                    && let Err(failure) =
                        Box::pin(read_baseline(changes, &self.reader, position.min(*current))).await
                {
                    return InformerEvent::Failed(failure);
                }
                changes.unread_baseline = None;
            }
            InformerEvent::Answer(Answer::Listed(page, _)) => {
                changes.on_page(page, feed.awaits_first_page());
            }
            InformerEvent::Change(WatchEvent::Deleted(object)) => {
                changes.on_deleted(object, feed.has_objects());
            }
            InformerEvent::Answer(_)
            | InformerEvent::Change(_)
            | InformerEvent::End
            | InformerEvent::Failed(_) => {}
        }
        event
    }

    fn on_round_answer(&mut self, answer: InformerEvent) {
        if let InformerEvent::Answer(Answer::Listed(..)) = answer {
            self.sources.metrics.lists.inc();
        }
        if let Some(rounds) = &mut self.rounds {
            rounds.on_answer(answer, self.context.now(), rand::random());
        }
    }

    fn on_log_event(&mut self, event: logs::LogEvent) {
        let (now, jitter) = (self.context.now(), rand::random());
        if let Some(logs) = &mut self.pod_logs {
            logs.on_log_event(now, event, jitter);
        }
    }

    /// Records when the first of the buffered changes was read, for the metric of the append latency.
    fn note_buffered_changes(&mut self, now: Instant) {
        let has_changes = match &self.pod_logs {
            Some(logs) => logs.tailer.has_lines(),
            None => self.informer.feed.has_objects(),
        };
        if has_changes {
            self.buffered_since.get_or_insert(now);
        }
    }

    /// Returns the next events for a journal: log lines if this is a source of logs, and otherwise objects.
    fn take_batch(&mut self) -> Option<Vec<SourceEvent>> {
        let uid = &self.uid;
        if let Some(logs) = &mut self.pod_logs {
            let lines = logs.tailer.take_batch()?.into_iter();
            return Some(lines.map(|line| line_event(uid, line)).collect());
        }
        if let Some(events) = self.rounds.as_mut().and_then(|it| it.take_batch(uid)) {
            return Some(events);
        }
        let objects = self.informer.feed.take_batch()?;
        let to_event = |object| object_event(uid, object, self.has_selectors);
        let Some(changes) = &mut self.changes else {
            return Some(objects.into_iter().map(to_event).collect());
        };
        let events = changes
            .select(objects)
            .into_iter()
            .map(|(object, headers)| {
                let mut event = to_event(object);
                let more = headers.iter().map(|(name, value)| (&**name, &**value));
                event.headers = event.headers.with(more);
                event
            });
        let events: Vec<_> = events.collect();
        if std::mem::take(&mut changes.has_new_gap) {
            self.informer
                .feed
                .record_replaced_versions(self.context.now());
        }
        if events.is_empty() {
            self.buffered_since = None;
            self.acknowledge_objects(0);
            self.report_status();
            return None;
        }
        Some(events)
    }

    fn acknowledge_objects(&mut self, too_large: u64) {
        self.changes.iter_mut().for_each(Changes::commit);
        let now = self.context.now();
        self.end_append().acknowledge_batch(now, too_large);
    }

    /// Starts to append the next batch to a journal. Without a gateway, it waits up to `HOLD_BATCH_FOR`, then fails.
    fn append_to_journal(&mut self) {
        let now = self.context.clock.instant();
        if self.appending.is_none() && self.waiting_batch.is_none() {
            self.waiting_batch = self.take_batch().map(|events| (events, now));
            if self.waiting_batch.is_some() {
                self.batch_read_at = self.buffered_since.take().unwrap_or(now);
            }
        }
        let Some((events, waiting_since)) = self.waiting_batch.take() else {
            return;
        };
        match self.choose_gateway() {
            Ok(gateway) => {
                let (context, uid) = (Arc::clone(&self.context), self.uid.clone());
                let appending = async move {
                    let result = gateway_choice::append(&context, &*gateway, uid, events).await;
                    (gateway.log(), result)
                };
                self.appending = Some(appending.boxed());
            }
            Err(_) if now.saturating_duration_since(waiting_since) < HOLD_BATCH_FOR => {
                self.waiting_batch = Some((events, waiting_since));
            }
            Err(error) => self.on_append_failed(error),
        }
    }

    /// Returns the gateway for the next batch. A failover to another one waits until the status has the current cursor.
    /// If the status has no cursor for the source's settings, these are new, so the gateway must have loaded them.
    fn choose_gateway(&mut self) -> Result<Arc<dyn Gateway>, SourceError> {
        let no_gateway = |why: &str| SourceError::NoGateway(why.to_owned());
        if !self.context.ownership.may_write() {
            return Err(no_gateway("this core may not write now"));
        }
        let Some(ingestor) = self.context.ingestors.get(&self.uid) else {
            return Err(no_gateway("the Ingestor is gone"));
        };
        let status = ingestor.status.as_ref();
        let stored_cursor = status.and_then(|status| status.source.as_ref());
        let may_fail_over = || self.reporter.is_cursor_persisted(stored_cursor);
        let gateway = self.gateways.choose(&self.context, may_fail_over)?;
        // A round isn't repeated for hours, so it waits for a new spec too, unless the gateway has refused that.
        let round_needs_spec = self.rounds.as_ref().is_some_and(Rounds::is_appending)
            && gateway
                .facts(&self.uid)
                .is_some_and(|it| it.refused.is_none());
        if (!self.has_stored_cursor || round_needs_spec)
            && !gateway_choice::may_append_to(&*gateway, &self.uid, &ingestor)
        {
            let why = "the gateway has no mapping for this source yet";
            return Err(SourceError::NoMapping(why.to_owned()));
        }
        Ok(gateway)
    }

    /// Returns when to check again whether a journal takes the waiting events; `None` if no events wait.
    fn next_gateway_check(&self) -> Option<Instant> {
        let is_waiting = self.waiting_batch.is_some();
        is_waiting.then(|| self.context.clock.instant() + GATEWAY_RETRY)
    }

    /// Acknowledges the batch that a journal has stored, or handles the journal's refusal.
    fn on_append_result(&mut self, log: LogId, result: Result<BatchCounts, BatchError>) {
        let now = self.context.now();
        match result {
            Ok(counts) => {
                let latency = now.instant.saturating_duration_since(self.batch_read_at);
                self.sources.metrics.record_append(counts, latency);
                if counts.too_large > 0 {
                    warn!(ingestor = %self.uid, events = counts.too_large, "objects or lines are larger than an event may be, and are left out");
                }
                self.has_stored_cursor = true;
                match &mut self.pod_logs {
                    Some(logs) => logs.tailer.acknowledge_batch(now, counts.too_large),
                    None => self.acknowledge_objects(counts.too_large),
                }
            }
            Err(error) => {
                debug!(ingestor = %self.uid, %log, %error, "a journal accepts no events of a source");
                let source_error = self.gateways.on_rejection(now.instant, log, &error);
                self.on_append_failed(source_error);
            }
        }
    }

    /// Ends an append of objects, and returns the feed that awaits its result: the round's or the watch's.
    fn end_append(&mut self) -> &mut Feed {
        let of_round = self.rounds.as_mut().and_then(Rounds::end_append);
        of_round.unwrap_or(&mut self.informer.feed)
    }

    /// Drops unstored events after a failed append. The log tailer, or for objects the informer, rereads them later.
    fn on_append_failed(&mut self, error: SourceError) {
        (self.waiting_batch, self.buffered_since) = (None, None);
        self.changes.iter_mut().for_each(Changes::discard);
        let jitter = rand::random();
        let now = self.context.now();
        match &mut self.pod_logs {
            Some(logs) => {
                logs.close();
                logs.tailer.on_append_failed(now, error, jitter);
            }
            None => self.end_append().on_append_failed(now, error, jitter),
        }
    }

    /// Reports the state and progress of the source for the Ingestor's status and the metrics.
    fn report_status(&mut self) {
        if let Some(changes) = &mut self.changes {
            self.sources
                .metrics
                .change_errors
                .inc_by(changes.take_error_count());
            self.reporter.report_change_problem(changes.problem());
        }
        let mut state = self.informer.feed.state();
        let mut progress = SourceProgress::Objects(self.informer.feed.progress());
        if let Some(logs) = &self.pod_logs {
            progress = SourceProgress::Lines(logs.tailer.progress());
            // The state of the logs counts once the watch of Pods is up to date (`Follows`).
            if state == FeedState::Follows {
                state = logs.tailer.state();
            }
        }
        if !matches!(state, FeedState::Stands(_))
            && let Some(error) = self.rounds.as_ref().and_then(Rounds::error)
        {
            state = FeedState::Stands(error);
        }
        let (now, journal_id) = (self.context.now(), self.gateways.chosen_journal());
        self.reporter.report(now, state, progress, journal_id);
    }
}
