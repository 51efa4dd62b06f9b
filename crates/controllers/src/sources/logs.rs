//! Reads the logs of a source's Pods: carries out what [`Tails`] asks for.

use bytes::BytesMut;
use feed::{
    Feed, FeedState, Missed, Now, Progress, Trouble,
    tails::{Container, LogError, Tails, TailsProgress},
};
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kube::client::Body;

use super::cursor;
use ops::kube::lines::{self, Lines};
use resources::logs::Logs as Reader;

type NextLine = Result<Option<BytesMut>, lines::Error>;

/// Result of opening, reading or checking the log of a container.
pub(super) enum LogEvent {
    Opened(Container, Result<Lines<Body>, LogError>),
    Line(Container, Lines<Body>, NextLine),
    Probed(Result<(), LogError>),
}

pub(super) struct Logs {
    pub(super) tails: Tails,
    reader: Reader,
    /// A future for each container's log that is open, and for each request to open or check one.
    pending: FuturesUnordered<BoxFuture<'static, LogEvent>>,
}

impl Logs {
    pub(super) fn new(reader: Reader, only_container: Option<&str>, stored: TailsProgress) -> Self {
        Self {
            tails: Tails::new(only_container.map(Into::into), stored),
            reader,
            pending: FuturesUnordered::new(),
        }
    }

    /// Applies the changes of Pods from `pod_feed`, opens the container logs that are due, and starts a due RBAC check.
    /// The Pods are all listed once the feed `Follows` (is watching). It `Stands` while it is stalled by an error.
    pub(super) fn reconcile(&mut self, feed: &mut Feed, now: Now) {
        while let Some(pods) = feed.take_batch() {
            self.tails.update_pods(now, &pods);
            let oversized_count = 0;
            feed.on_appended(now, oversized_count);
        }
        let gap = feed.progress().gap.map(|gap| gap.missed);
        if matches!(gap, Some(Missed::Deletions | Missed::Restored)) {
            // Deletions of Pods may have been missed, as after etcd was restored, so all Pods are listed again.
            *feed = Feed::new(cursor::PODS, Progress::default());
            self.tails.relist_pods();
        }
        match feed.state() {
            FeedState::Follows => self.tails.finish_pod_list(now),
            // A source that loses the right to list or watch Pods also closes their open logs.
            FeedState::Stands(Trouble::Forbidden(_)) if !self.pending.is_empty() => {
                self.on_denied(now);
            }
            FeedState::Begins | FeedState::CatchesUp | FeedState::Stands(_) => {}
        }
        while let Some(log) = self.tails.next_log(now) {
            let (reader, container) = (self.reader.clone(), log.container.clone());
            let opening = async move { LogEvent::Opened(container, reader.open(log).await) };
            self.pending.push(opening.boxed());
        }
        if let Some((pod, container)) = self.tails.container_to_probe(now) {
            let reader = self.reader.clone();
            let probing = async move { LogEvent::Probed(reader.check(pod, container).await) };
            self.pending.push(probing.boxed());
        }
    }

    fn read_next_line(&mut self, container: Container, mut lines: Lines<Body>) {
        let reading = async move {
            let line = lines.next().await;
            LogEvent::Line(container, lines, line)
        };
        self.pending.push(reading.boxed());
    }

    fn on_denied(&mut self, now: Now) {
        self.close();
        self.tails.on_denied(now);
    }

    pub(super) fn close(&mut self) {
        self.pending.clear();
    }

    pub(super) fn on_log_event(&mut self, now: Now, event: LogEvent, jitter: f64) {
        match event {
            LogEvent::Opened(container, Ok(lines)) => {
                self.tails.on_log_opened(&container);
                self.read_next_line(container, lines);
            }
            LogEvent::Opened(_, Err(LogError::Denied))
            | LogEvent::Probed(Err(LogError::Denied)) => {
                self.on_denied(now);
            }
            LogEvent::Opened(container, Err(why)) => {
                self.tails.on_log_failed(now, &container, why, jitter);
            }
            LogEvent::Line(container, lines, Ok(Some(line))) => {
                let is_truncated = lines.is_cut();
                self.tails
                    .on_line(now, &container, &line.freeze(), is_truncated);
                self.read_next_line(container, lines);
            }
            LogEvent::Line(container, _, Ok(None)) => {
                self.tails.on_log_ended(now, &container, jitter);
            }
            LogEvent::Line(container, _, Err(_broken)) => {
                self.tails
                    .on_log_failed(now, &container, LogError::Lost, jitter);
            }
            LogEvent::Probed(_) => {}
        }
    }
}

/// Waits for the next line or other result of the containers' logs; for ever if none is open.
pub(super) async fn next(logs: &mut Option<Logs>) -> LogEvent {
    if let Some(logs) = logs
        && let Some(event) = logs.pending.next().await
    {
        return event;
    }
    std::future::pending().await
}
