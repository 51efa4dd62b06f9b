//! Lists all objects of a source again at intervals, so that findings in reports that nobody rewrites are renewed
//! (`dedup.untilAbsentFor`).
//!
//! A round is the first list of a fresh informer, which pages and retries as the source's own does. It ends before that
//! informer would watch. Rounds are numbered by the clock and stored nowhere: a new owner repeats the current one, and
//! the journal drops the events that it has already.

use std::time::{Duration, Instant};

use api::Ingestor;
use base::{IngestorUid, Millis};
use feed::{Feed, FeedSettings, FeedState, Now, Progress, SourceError, WatchPosition};
use informer::{Informer, InformerEvent};
use journal::batch::SourceEvent;
use resources::objects::ObjectReader;

use super::cursor;
use crate::{gateway_choice::round_event, watched};

pub(super) struct Rounds {
    reader: ObjectReader,
    settings: FeedSettings,
    interval_ms: u64,
    /// Number of the round that runs, or else of the last one.
    number: u64,
    /// Part of the ids of its events. A requested round has its time there, so that no journal drops them as repeats.
    id: u64,
    is_requested: bool,
    /// Reads the list of the round that runs.
    informer: Option<Informer>,
    /// True while the source appends a batch of the round.
    is_appending: bool,
}

impl Rounds {
    /// Returns `None` if the Ingestor needs no rounds.
    pub(super) fn new(ingestor: &Ingestor, reader: &ObjectReader) -> Option<Self> {
        Some(Self {
            reader: reader.clone(),
            settings: cursor::feed_settings(ingestor.spec.source.informer.as_ref()?),
            interval_ms: watched::round_interval_ms(ingestor)?,
            number: 0,
            id: 0,
            is_requested: false,
            informer: None,
            is_appending: false,
        })
    }

    /// Leaves out the current round, for a new source, which lists all objects anyway.
    pub(super) fn skip_current(&mut self, now: Millis) {
        self.number = since_1970_ms(now) / self.interval_ms;
    }

    pub(super) const fn request(&mut self) {
        self.is_requested = true;
    }

    /// Ends a round that the journal has stored, begins one that is due, and starts its next request.
    pub(super) fn advance(&mut self, now: Now) {
        if self.informer.as_ref().is_some_and(is_listed) {
            self.informer = None;
        }
        let current = since_1970_ms(now.wall) / self.interval_ms;
        if self.informer.is_none() && (current != self.number || self.is_requested) {
            let feed = Feed::new(self.settings, Progress::default());
            self.informer = Some(Informer::new(feed, self.reader.clone()));
            self.number = current;
            self.id = if std::mem::take(&mut self.is_requested) {
                since_1970_ms(now.wall)
            } else {
                current
            };
        }
        // Only one page is in memory, and the watch's changes get their turn while the next one is read.
        if let Some(informer) = &mut self.informer
            && !self.is_appending
            && !informer.feed.has_objects()
        {
            informer.ask(now.instant);
        }
    }

    /// Returns when to call [`Self::advance`] for a retry or for the next round.
    pub(super) fn next_wakeup(&self, now: Now) -> Option<Instant> {
        if let Some(informer) = &self.informer {
            return informer.feed.next_wakeup();
        }
        let left_ms = self.interval_ms - since_1970_ms(now.wall) % self.interval_ms;
        Some(now.instant + Duration::from_millis(left_ms))
    }

    pub(super) fn on_answer(&mut self, answer: InformerEvent, now: Now, jitter: f64) {
        if let Some(informer) = &mut self.informer {
            informer.take(answer, now, jitter);
        }
    }

    pub(super) fn take_batch(&mut self, uid: &IngestorUid) -> Option<Vec<SourceEvent>> {
        let objects = self.informer.as_mut()?.feed.take_batch()?.into_iter();
        self.is_appending = true;
        Some(objects.map(|it| round_event(uid, it, self.id)).collect())
    }

    pub(super) const fn is_appending(&self) -> bool {
        self.is_appending
    }

    /// Ends an append. If its batch was the round's, returns the feed that awaits the result.
    pub(super) fn end_append(&mut self) -> Option<&mut Feed> {
        let informer = self.informer.as_mut()?;
        std::mem::take(&mut self.is_appending).then_some(&mut informer.feed)
    }

    /// Returns why the round makes no progress.
    pub(super) fn error(&self) -> Option<SourceError> {
        let FeedState::Stands(error) = self.informer.as_ref()?.feed.state() else {
            return None;
        };
        let why = match error {
            SourceError::Full(why) => return Some(SourceError::Full(why)),
            SourceError::Forbidden(verb) => format!("the right to {verb} is missing"),
            SourceError::NoKind | SourceError::Unwatchable | SourceError::NoNamespace => {
                "the API server no longer lists their kind".to_owned()
            }
            SourceError::Refused(why)
            | SourceError::Lost(why)
            | SourceError::NoGateway(why)
            | SourceError::NoMapping(why)
            | SourceError::RoundFailed(why) => why,
        };
        Some(SourceError::RoundFailed(why))
    }
}

/// Waits for the API server's next answer to a round; for ever if none runs.
pub(super) async fn next(rounds: Option<&mut Rounds>) -> InformerEvent {
    match rounds.and_then(|it| it.informer.as_mut()) {
        Some(informer) => informer.next(false).await,
        None => std::future::pending().await,
    }
}

/// Returns whether the journal has the last page of the informer's list.
fn is_listed(informer: &Informer) -> bool {
    matches!(
        informer.feed.progress().place,
        Some(WatchPosition::After(_))
    )
}

fn since_1970_ms(time: Millis) -> u64 {
    u64::try_from(time.0).unwrap_or_default()
}
