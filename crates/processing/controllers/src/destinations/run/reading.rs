//! Reads a Destination's Observations, and queues those that it selects, and the notice of those on which `when` fails.

use std::time::{Duration, Instant};

use ::delivery::{Choice, Item, Rejection};
use ::feed::{Now, Object, WatchPosition};
use tracing::warn;

use super::DestinationLoop;
use crate::{
    conditions::to_timestamp,
    destinations::{feedback, status::SentUpTo},
    observations::{self, MAX_VISIBILITY_DELAY_MS},
};
use base::Millis;
use informer::InformerEvent;
use resources::objects;

impl DestinationLoop {
    /// Passes a watch event or list page to the informer, queues the new Observations, and then queues a checkpoint
    /// with the position (`place`) after them. The position is `Within` a list, or `After` a watched version.
    pub(super) async fn on_informer_event(&mut self, mut event: InformerEvent) {
        if let Some(labels) = &mut self.labels {
            event = labels.read_for(&self.context, event).await;
        }
        let now = self.context.now();
        let is_from_list = matches!(event, InformerEvent::Answer(objects::Answer::Listed(..)));
        if is_from_list {
            self.state.when_failures.on_list();
            self.watermark_before_list
                .get_or_insert(self.created_watermark);
        }
        let event = observations::ignore_updates(event);
        let is_bookmark = observations::is_bookmark(&event);
        self.informer.take(event, now, rand::random());
        let first_page_version = match &self.informer.feed.progress().place {
            Some(WatchPosition::Within(list)) => list.first,
            Some(WatchPosition::After(_)) | None => None,
        };
        if let Some(mut objects) = self.informer.feed.take_batch() {
            // A list is in the order of names, in which the end of an alert may come before the alert.
            objects.sort_by_key(|object| object.version);
            for object in objects {
                // A later page may have objects newer than the first page. Others of that age come only with the watch.
                let is_ahead_of_list =
                    first_page_version.is_some_and(|version| object.version > version);
                self.enqueue(object, is_from_list, is_ahead_of_list);
            }
            let oversized_count = 0;
            self.informer.feed.acknowledge_batch(now, oversized_count);
        }
        let progress = self.informer.feed.progress().clone();
        if !matches!(progress.place, Some(WatchPosition::Within(_))) {
            self.watermark_before_list = None;
        }
        let (meta, position) = (&self.destination.metadata, progress.place.as_ref());
        if is_bookmark && let Some(time) = self.watch_clock.passed_time(meta, position) {
            self.created_watermark = self.created_watermark.max(time);
        }
        self.outbox.push_checkpoint(SentUpTo {
            progress,
            newest_created_at: self.watermark_before_list.unwrap_or(self.created_watermark),
        });
        self.update_progress();
    }

    /// Queues an Observation that the Destination's rules select, or counts it as refused if it can't be sent. Advances
    /// `created_watermark`, the creation time up to which all Observations were read, unless this one
    /// `is_ahead_of_list`: it is newer than the list's first page, so that older ones may still come with the watch.
    fn enqueue(&mut self, object: Object, is_from_list: bool, is_ahead_of_list: bool) {
        let item = match Item::parse(object.body) {
            Ok(item) => item,
            Err(error) => {
                warn!(destination = %self.name.join("/"), %error, "an Observation can't be read, and isn't sent");
                return;
            }
        };
        let created_at = Millis(item.created_millis());
        // Unlike the watch, a list also has old Observations that were only updated. They were handled before.
        let cutoff = self.watermark_before_list.map_or(0, |newest| newest.0);
        let cutoff = cutoff - MAX_VISIBILITY_DELAY_MS;
        if is_from_list && created_at.0 <= cutoff {
            return;
        }
        if !is_ahead_of_list {
            self.created_watermark = self.created_watermark.max(created_at);
        }
        let Some(rules) = &self.rules else { return };
        let labels = self
            .labels
            .as_ref()
            .and_then(|it| it.of_observation(&item.body));
        let (choice, cel_error) = rules.choose(&item, &labels.unwrap_or_default());
        if cel_error.is_some() {
            self.state.expression_error = cel_error;
        }
        let refusal = feedback::refusal(&item, &self.destination, &self.context.ingestors);
        let refusal = refusal.filter(|_| choice == Choice::Send);
        match refusal.unwrap_or(choice) {
            Choice::Send => {
                self.state.note_unsent(created_at);
                self.outbox.push_at(item, self.context.clock.instant());
            }
            Choice::Skip => {}
            Choice::WhenFailed(error) => {
                let version = (!is_from_list).then_some(object.version);
                self.record_when_failed(&item, version, &error);
            }
            Choice::Refuse(answer) => self.record_skipped(Rejection {
                observation: item.namespaced_name(),
                answer,
            }),
        }
    }

    fn record_when_failed(&mut self, item: &Item, version: Option<u64>, error: &str) {
        let failures = &mut self.state.when_failures;
        if failures.failed.is_none() {
            warn!(destination = %self.name.join("/"), "`when` fails on Observations, which are skipped; the status has their count and the error");
        }
        if failures.count(item, version, error, self.context.now().wall) {
            self.shared.metrics.when_failed.inc();
        }
    }

    /// Queues the notice that `when` fails, if one is due. Otherwise it returns when the next one is.
    pub(super) fn queue_notice_if_due(&mut self, now: Now) -> Option<Instant> {
        // A program reads a webhook's requests, and would take the notice for an Observation.
        if self.rules.is_none() || self.destination.spec.webhook.is_some() {
            return None;
        }
        let failures = &mut self.state.when_failures;
        let wait_ms = failures.notice_due_at()?.0 - now.wall.0;
        if wait_ms > 0 {
            return Some(now.instant + Duration::from_millis(wait_ms.unsigned_abs()));
        }
        let failed = failures.begin_notice()?;
        match Item::when_failed_notice(&self.destination, failed, to_timestamp(now.wall)) {
            Ok(notice) => self.outbox.push_at(notice, now.instant),
            Err(error) => {
                warn!(destination = %self.name.join("/"), %error, "the notice that `when` fails can't be made");
            }
        }
        None
    }
}
