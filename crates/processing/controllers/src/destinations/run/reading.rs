//! Reads a Destination's Observations, and queues the news that it is to hear, and the notice that `when` fails.

use std::time::{Duration, Instant};

use ::delivery::{Choice, Item, Rejection};
use ::feed::{Now, Object, Version, WatchEvent, WatchPosition};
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
    /// Passes a watch event or list page to the informer, queues the news in it, and then queues a checkpoint
    /// with the position (`place`) after them. The position is `Within` a list, or `After` a watched version.
    pub(super) async fn on_informer_event(&mut self, event: InformerEvent) {
        let mut event = self.keep_news(event);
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
        let is_bookmark = observations::is_bookmark(&event);
        self.informer.take(event, now, rand::random());
        let first_page_version = match &self.informer.feed.progress().place {
            Some(WatchPosition::Within(list)) => list.first,
            Some(WatchPosition::After(_)) | None => None,
        };
        if let Some(objects) = self.informer.feed.take_batch() {
            for (item, version) in self.parse_in_order(objects) {
                let news = item.into_news(self.destination.spec.sends_only_new());
                // A list also has old Observations that were only updated. They were handled before.
                if is_from_list && self.is_old(&news) {
                    continue;
                }
                // A later page may have objects newer than the first page. Others of that age come only with the watch.
                if first_page_version.is_none_or(|first| version <= first) {
                    let created_at = Millis(news.created_millis());
                    self.created_watermark = self.created_watermark.max(created_at);
                }
                if !self.is_recent(&news) {
                    self.enqueue(news, (!is_from_list).then_some(version));
                }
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
            recent_count: self.recent.added(),
        });
        self.update_progress();
    }

    /// Turns the update of an Observation into a bookmark, unless it is news. Most are renewals, which need no labels.
    fn keep_news(&self, event: InformerEvent) -> InformerEvent {
        let InformerEvent::Change(WatchEvent::Modified(object)) = &event else {
            return event;
        };
        let is_news = !self.destination.spec.sends_only_new()
            && Item::parse(object.body.clone()).is_ok_and(|it| {
                it.changed_at().is_some() && !self.is_old(&it) && !self.is_recent(&it)
            });
        if is_news {
            return event;
        }
        InformerEvent::Change(WatchEvent::Bookmark(object.version))
    }

    /// Returns whether a creation or change is so far behind the watermark that it must have been read before.
    fn is_old(&self, news: &Item) -> bool {
        let watermark = self.watermark_before_list.unwrap_or(self.created_watermark);
        news.news_millis() <= watermark.0 - MAX_VISIBILITY_DELAY_MS
    }

    fn is_recent(&self, news: &Item) -> bool {
        news.spec.lifecycle.is_some() && self.recent.contains(&news.news_id())
    }

    /// Returns the Observations with their versions, in the order of their news. A list is in the order of names, in
    /// which an alert's end may come before its beginning. Versions don't tell either: the end updates the beginning.
    fn parse_in_order(&self, objects: Vec<Object>) -> Vec<(Item, Version)> {
        let parsed = objects.into_iter().filter_map(|object| {
            let item = Item::parse(object.body).inspect_err(|error| {
                warn!(destination = %self.name.join("/"), %error, "an Observation can't be read, and isn't sent");
            });
            Some((item.ok()?, object.version))
        });
        let mut items: Vec<_> = parsed.collect();
        items.sort_by_key(|(item, version)| {
            let second = item.news_millis().div_euclid(1_000);
            (second, !item.has_untold_end(), *version)
        });
        items
    }

    /// Queues news that the Destination is to hear, or counts it as refused if it can't be sent. `version` is its place
    /// in the watch; `None`: it comes from a list.
    fn enqueue(&mut self, news: Item, version: Option<Version>) {
        let Some(rules) = &self.rules else { return };
        let labels = self
            .labels
            .as_ref()
            .and_then(|it| it.of_observation(&news.body));
        let (news, choice, cel_error) =
            rules.choose_news(news, &self.member, &labels.unwrap_or_default());
        if cel_error.is_some() {
            self.state.expression_error = cel_error;
        }
        let at = Millis(news.news_millis());
        if choice != Choice::Skip && news.spec.lifecycle.is_some() {
            self.recent.add(&news.news_id(), at);
        }
        let refusal = feedback::refusal(&news, &self.destination, &self.context.ingestors);
        let refusal = refusal.filter(|_| choice == Choice::Send);
        match refusal.unwrap_or(choice) {
            Choice::Send => {
                if news.lacks_room_for(&self.member) && !self.destination.spec.sends_only_new() {
                    self.record_full_audience(&news.namespaced_name());
                }
                self.state.note_unsent(at);
                self.outbox.push_at(news, self.context.clock.instant());
            }
            Choice::Skip => {}
            Choice::WhenFailed(error) => self.record_when_failed(&news, version, &error),
            Choice::Refuse(answer) => self.record_skipped(Rejection {
                observation: news.namespaced_name(),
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
