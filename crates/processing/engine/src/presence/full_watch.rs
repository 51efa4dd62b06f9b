//! Watches objects for somebody who must know all that exist: where changes were missed, it lists all of them again.

use std::time::{Duration, Instant};

use base::{time::Clock, wait::sleep_until};
use feed::{
    Feed, FeedSettings, FeedState, Initial, Now, Object, Progress, Scope, SourceError,
    WatchPosition,
};
use informer::Informer;
use resources::objects::ObjectReader;

/// Bounds the lists if an API server lets each watch expire at once.
const MIN_TIME_BETWEEN_LISTS: Duration = Duration::from_secs(10);

pub(super) enum Update {
    ListBegins,
    /// A part of a list, or changes.
    Objects(Vec<Object>),
    /// Objects that this list hasn't brought no longer exist.
    ListEnds,
}

pub(super) struct FullWatch {
    reader: ObjectReader,
    /// `None`: a list is to begin.
    informer: Option<Informer>,
    has_list: bool,
    next_list_at: Option<Instant>,
}

impl FullWatch {
    pub(super) const fn new(reader: ObjectReader) -> Self {
        Self {
            reader,
            informer: None,
            has_list: false,
            next_list_at: None,
        }
    }

    pub(super) fn list_again(&mut self) {
        (self.informer, self.has_list) = (None, false);
    }

    pub(super) fn is_current(&self) -> bool {
        self.has_list
            && self
                .informer
                .as_ref()
                .is_some_and(|it| it.feed.state() == FeedState::Follows)
    }

    pub(super) fn error(&self) -> Option<SourceError> {
        match self.informer.as_ref()?.feed.state() {
            FeedState::Stands(error) => Some(error),
            FeedState::Begins | FeedState::CatchesUp | FeedState::Follows => None,
        }
    }

    /// Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self, clock: &dyn Clock) -> Update {
        loop {
            let Some(informer) = &mut self.informer else {
                return self.begin_list(clock).await;
            };
            let is_past_list = matches!(
                informer.feed.progress().place,
                Some(WatchPosition::After(_))
            );
            if is_past_list && !self.has_list {
                self.has_list = true;
                return Update::ListEnds;
            }
            // The informer's own list would leave out what hasn't changed.
            if !is_past_list && self.has_list {
                self.list_again();
                continue;
            }
            if let Some(objects) = informer.feed.take_batch() {
                informer.done(clock);
                return Update::Objects(objects);
            }
            informer.ask(clock.instant());
            let wakeup = informer.feed.next_wakeup();
            tokio::select! {
                event = informer.next(true) => {
                    let now = Now { instant: clock.instant(), wall: clock.now() };
                    informer.take(event, now, rand::random());
                }
                () = sleep_until(clock, wakeup) => {}
            }
        }
    }

    async fn begin_list(&mut self, clock: &dyn Clock) -> Update {
        if self.next_list_at.is_some() {
            sleep_until(clock, self.next_list_at).await;
        }
        self.next_list_at = Some(clock.instant() + MIN_TIME_BETWEEN_LISTS);
        // The scope only words an error, which the Ingestor's source reports.
        let settings = FeedSettings {
            initial: Initial::Emit,
            scope: Scope::Everywhere,
            deletions: true,
        };
        self.informer = Some(Informer::new(
            Feed::new(settings, Progress::default()),
            self.reader.clone(),
        ));
        Update::ListBegins
    }
}
