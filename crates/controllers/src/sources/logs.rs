//! Reads the logs of a source's Pods: carries out what [`Tails`] asks for.

use bytes::BytesMut;
use feed::{
    Feed, Missed, Now, Progress, Standing, Trouble,
    tails::{Container, Lines as Kept, Tails, Unread},
};
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use kube::client::Body;

use super::cursor;
use ops::kube::lines::{self, Lines};
use resources::logs::Logs as Reader;

/// Result of opening, reading or checking the log of a container.
pub(super) enum LogEvent {
    Opened(Container, Result<Lines<Body>, Unread>),
    Line(
        Container,
        Lines<Body>,
        Result<Option<BytesMut>, lines::Error>,
    ),
    Checked(Result<(), Unread>),
}

pub(super) struct Logs {
    pub(super) tails: Tails,
    reader: Reader,
    /// A future for each container's log that is open, and for each request to open or check one.
    open: FuturesUnordered<BoxFuture<'static, LogEvent>>,
}

impl Logs {
    pub(super) fn new(reader: Reader, only: Option<&str>, kept: Kept) -> Self {
        Self {
            tails: Tails::new(only.map(Into::into), kept),
            reader,
            open: FuturesUnordered::new(),
        }
    }

    /// Processes the changes of the Pods from `feed`, and opens the logs of containers that are due.
    pub(super) fn follow(&mut self, feed: &mut Feed, now: Now) {
        while let Some(pods) = feed.batch() {
            self.tails.pods(now, &pods);
            feed.appended(now, 0);
        }
        let gap = feed.progress().gap.map(|gap| gap.missed);
        if matches!(gap, Some(Missed::Deletions | Missed::Restored)) {
            // Nobody can say which Pods have gone, so that all are listed anew.
            *feed = Feed::new(cursor::PODS, Progress::default());
            self.tails.recount();
        }
        match feed.standing() {
            Standing::Follows => self.tails.settled(now),
            // Who may not see the Pods may not read their logs either.
            Standing::Stands(Trouble::Forbidden(_)) if !self.open.is_empty() => self.denied(now),
            Standing::Begins | Standing::CatchesUp | Standing::Stands(_) => {}
        }
        while let Some(log) = self.tails.next(now) {
            let (reader, container) = (self.reader.clone(), log.container.clone());
            let opening = async move { LogEvent::Opened(container, reader.open(log).await) };
            self.open.push(opening.boxed());
        }
        if let Some((pod, container)) = self.tails.checks(now) {
            let reader = self.reader.clone();
            let checking = async move { LogEvent::Checked(reader.check(pod, container).await) };
            self.open.push(checking.boxed());
        }
    }

    fn read(&mut self, container: Container, mut lines: Lines<Body>) {
        let reading = async move {
            let line = lines.next().await;
            LogEvent::Line(container, lines, line)
        };
        self.open.push(reading.boxed());
    }

    fn denied(&mut self, now: Now) {
        self.close();
        self.tails.denied(now);
    }

    /// Closes the logs of all containers.
    pub(super) fn close(&mut self) {
        self.open.clear();
    }

    pub(super) fn heard(&mut self, now: Now, heard: LogEvent, jitter: f64) {
        match heard {
            LogEvent::Opened(container, Ok(lines)) => {
                self.tails.opened(&container);
                self.read(container, lines);
            }
            LogEvent::Opened(_, Err(Unread::Denied)) | LogEvent::Checked(Err(Unread::Denied)) => {
                self.denied(now);
            }
            LogEvent::Opened(container, Err(why)) => {
                self.tails.failed(now, &container, why, jitter);
            }
            LogEvent::Line(container, lines, Ok(Some(line))) => {
                let is_cut = lines.is_cut();
                self.tails.line(now, &container, &line.freeze(), is_cut);
                self.read(container, lines);
            }
            LogEvent::Line(container, _, Ok(None)) => self.tails.ended(now, &container, jitter),
            LogEvent::Line(container, _, Err(_broken)) => {
                self.tails.failed(now, &container, Unread::Lost, jitter);
            }
            LogEvent::Checked(_) => {}
        }
    }
}

/// Waits for the next line or other result of the containers' logs; for ever if none is open.
pub(super) async fn next(logs: &mut Option<Logs>) -> LogEvent {
    if let Some(logs) = logs
        && let Some(heard) = logs.open.next().await
    {
        return heard;
    }
    std::future::pending().await
}
