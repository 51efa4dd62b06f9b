//! Follows the Kubernetes objects of one kind and delivers every change, for sources, Destinations and remediation.
//!
//! kube-runtime's watcher suits a controller that compares the present state with the wanted one. An informer
//! suits a controller that must handle every change, also changes that come while it is away. It reads a list
//! page by page and holds at most [`feed::MAX_BATCH_BYTES`] of objects, however many there are.
//!
//! ```no_run
//! # use std::sync::Arc;
//! use base::time::{Clock, SystemClock};
//! use feed::{Feed, FeedSettings, Initial, Progress, Scope, FeedState};
//! use zen_fabric_informer::Informer;
//! use resources::objects::{ObjectReader, ObjectSelector};
//!
//! # async fn handle(_: feed::Object) -> Result<(), String> { Ok(()) }
//! # async fn follow(client: kube::Client, stored: Progress) {
//! let pods = ObjectSelector { version: "v1".into(), resource: "pods".into(), ..ObjectSelector::default() };
//! let following = FeedSettings { initial: Initial::Emit, scope: Scope::Everywhere, deletions: false };
//! let feed = Feed::new(following, stored);
//! let mut informer = Informer::new(feed, ObjectReader::own(client, pods));
//! loop {
//!     for object in informer.batch(&SystemClock).await {
//!         handle(object).await.expect("handled");
//!     }
//!     informer.done(&SystemClock);
//!     let place = informer.feed.progress(); // store this: the next process goes on here
//! #   let _ = (place, FeedState::Follows);
//! }
//! # }
//! ```
//!
//! | you want to | do this |
//! |---|---|
//! | start | Give [`feed::Feed::new`] the progress that you have stored, or `Progress::default()`. `Initial::Emit` also gives the objects that exist |
//! | know that the list is read | `feed.state()` is `FeedState::Follows` |
//! | handle changes | [`Informer::batch`] gives objects in the order of their changes. An object may come again after a restart, so a handler must bear repetitions |
//! | try again | Call [`Informer::again`] instead of [`Informer::done`]. The same changes come again after a wait, which doubles |
//! | bound the queue | There is nothing to do. The informer reads on when there is room |
//! | stop | Drop the informer. Waiting in `batch` may be cancelled |
//! | have metrics | `feed.state()` says what is wrong, and `feed.progress()` counts what may have been missed |
//!
//! With `batch` alone an informer does one thing at a time. [`Informer::ask`], [`Informer::next`] and
//! [`Informer::take`] are the steps of `batch`, for a loop that also waits for other things.

mod shared;

use std::{fmt, time::Instant};

pub use shared::SharedWatches;

use base::{time::Clock, wait::await_and_clear};
use feed::{ApiRequest, Failure, Feed, Now, Object, SourceError, WatchEvent, object};
use futures::{FutureExt as _, future::BoxFuture};
use kube::client::Body;
use tracing::debug;

use self::shared::Reader;
use ops::kube::lines::Lines;
use resources::objects::{Answer, ObjectReader};

/// Follows the objects of one kind: sends the requests that its [`Feed`] wants, and passes the answers to it.
pub struct Informer {
    pub feed: Feed,
    client: ObjectReader,
    shared_watches: Option<SharedWatches>,
    watch: Option<Watch>,
    pending_request: Option<BoxFuture<'static, Answer>>,
}

enum Watch {
    Own(Lines<Body>),
    Shared(Reader),
}

/// An answer or a change from the API server that [`Informer::take`] hasn't processed yet.
#[derive(Debug)]
pub enum InformerEvent {
    Answer(Answer),
    Change(WatchEvent),
    /// The watch has ended without an error.
    End,
    Failed(Failure),
}

impl fmt::Debug for Informer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Informer").finish_non_exhaustive()
    }
}

impl Informer {
    /// Creates an informer. `feed` is the list-and-watch state machine, and `client` sends the requests that it wants.
    pub const fn new(feed: Feed, client: ObjectReader) -> Self {
        Self {
            feed,
            client,
            shared_watches: None,
            watch: None,
            pending_request: None,
        }
    }

    /// Lets the informer share watches that cover its objects. It may then deliver more than its field selectors say.
    #[must_use]
    pub fn sharing(self, watches: SharedWatches) -> Self {
        Self {
            shared_watches: Some(watches),
            ..self
        }
    }

    /// Waits for the next batch of changed objects, in order. Until the feed (the list-and-watch state machine) has
    /// one, sends its requests (`ask`), awaits the responses (`next`), and hands them over (`take`) with a jitter.
    pub async fn batch(&mut self, clock: &dyn Clock) -> Vec<Object> {
        loop {
            if let Some(objects) = self.feed.take_batch() {
                return objects;
            }
            self.ask(clock.instant());
            let wake_at = self.feed.next_wakeup();
            let wait = wake_at.map(|at| at.saturating_duration_since(clock.instant()));
            let has_room = self.feed.has_room();
            tokio::select! {
                event = self.next(has_room) => self.take(event, now(clock), rand::random()),
                () = tokio::time::sleep(wait.unwrap_or_default()), if wait.is_some() => {}
            }
        }
    }

    /// Marks the last batch of objects as handled, so that the informer goes on after it.
    pub fn done(&mut self, clock: &dyn Clock) {
        let skipped_as_too_large = 0;
        self.feed
            .acknowledge_batch(now(clock), skipped_as_too_large);
    }

    /// Schedules the last batch for another delivery after a backoff, since the caller couldn't handle it. After
    /// repeated failures, the feed's state reports `why`.
    pub fn again(&mut self, clock: &dyn Clock, why: String) {
        let why = SourceError::Full(why);
        self.feed.on_append_failed(now(clock), why, rand::random());
    }

    /// Starts the request that the feed (the list-and-watch state machine) asks for next, if one is due. For a watch,
    /// joins a shared one if possible. Drops a request or watch that the feed no longer needs.
    pub fn ask(&mut self, now: Instant) {
        self.feed.on_tick(now);
        if !self.feed.needs_open_request() {
            (self.pending_request, self.watch) = (None, None);
        }
        if self.pending_request.is_none()
            && self.watch.is_none()
            && let Some(request) = self.feed.next_request(now)
        {
            if let (Some(shared), ApiRequest::Watch(after)) = (&self.shared_watches, &request)
                && let Some(reader) = shared.join(&self.client, *after, now)
            {
                self.feed.on_watch_opened(reader.opened_at());
                self.watch = Some(Watch::Shared(reader));
                return;
            }
            self.pending_request = Some(self.client.clone().ask(request).boxed());
        }
    }

    /// Waits for an answer of the API server or for a change from the watch. Changes are read only if `has_room` is
    /// true: the caller can take more objects. Nothing is lost if the future is dropped.
    pub async fn next(&mut self, has_room: bool) -> InformerEvent {
        tokio::select! {
            answer = await_and_clear(&mut self.pending_request) => InformerEvent::Answer(answer),
            event = next_watch_event(&mut self.watch), if has_room => event,
        }
    }

    /// Passes a response or watch event from [`Self::next`] to the matching handler of the feed (the list-and-watch
    /// state machine). `jitter`, from 0 to 1, randomizes the feed's waits before retries.
    pub fn take(&mut self, event: InformerEvent, now: Now, jitter: f64) {
        let feed = &mut self.feed;
        match event {
            InformerEvent::Answer(Answer::Looked(version)) => feed.on_current_version(now, version),
            InformerEvent::Answer(Answer::Listed(page, bytes)) => feed.on_page(now, page, bytes),
            InformerEvent::Answer(Answer::ListedBefore(page, bytes)) => {
                feed.on_snapshot_page(now, page, bytes);
            }
            InformerEvent::Answer(Answer::Watches(lines)) => {
                let Some(shared) = &self.shared_watches else {
                    self.watch = Some(Watch::Own(lines));
                    return feed.on_watch_opened(now.instant);
                };
                let after = feed.resume_version();
                // Another informer may have opened a shared watch meanwhile. This one is then dropped.
                let reader = shared.join(&self.client, after, now.instant);
                let reader =
                    reader.unwrap_or_else(|| shared.share(&self.client, after, lines, now.instant));
                feed.on_watch_opened(reader.opened_at());
                self.watch = Some(Watch::Shared(reader));
            }
            InformerEvent::Answer(Answer::Found(found)) => feed.on_discovery(now, found),
            InformerEvent::Change(change) => feed.on_watch_event(now, change, jitter),
            InformerEvent::End => feed.on_watch_ended(now, jitter),
            InformerEvent::Answer(Answer::Failed(failure)) | InformerEvent::Failed(failure) => {
                debug!(?failure, "an API server returns no objects");
                feed.on_failure(now, failure, jitter);
            }
        }
    }
}

fn now(clock: &dyn Clock) -> Now {
    Now {
        instant: clock.instant(),
        wall: clock.now(),
    }
}

/// Waits for the next change from a watch of the API server; for ever if none is open.
async fn next_watch_event(watch: &mut Option<Watch>) -> InformerEvent {
    match watch {
        Some(Watch::Own(lines)) => read_event(lines).await,
        Some(Watch::Shared(reader)) => reader.next().await,
        None => std::future::pending().await,
    }
}

/// Waits for the next line of a watch. Nothing is lost if the future is dropped.
async fn read_event(lines: &mut Lines<Body>) -> InformerEvent {
    match lines.next().await {
        Ok(Some(line)) => match object::parse_watch_event(&line) {
            Ok(change) => InformerEvent::Change(change),
            Err(error) => InformerEvent::Failed(Failure::Refused(error.to_string())),
        },
        Ok(None) => InformerEvent::End,
        Err(error) => InformerEvent::Failed(Failure::Lost {
            message: error.to_string(),
            wait: None,
        }),
    }
}
