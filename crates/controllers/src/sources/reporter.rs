//! Reports the state of a source for its Ingestor's status and for the metrics.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use feed::{Gap, Now, Progress, Standing, tails::Lines};
use tokio_util::sync::CancellationToken;

use super::{SourceState, Sources, cursor, ingestor_metrics::Fares};
use crate::{conditions::time, observations::IDLE_EVERY};
use api::{Ingestor, ingestor::Followed};
use base::{IngestorUid, LogId, Millis};

/// Time without a working watch after which an Ingestor's changes count as read late. A new watch opens faster.
const BEHIND_AFTER: Duration = Duration::from_secs(5);

/// Shortest time between two reports that say only that more objects or log lines were read. Statuses aren't
/// checked more often either. With hundreds of containers, one report costs as much as many log lines.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// How far a source has read its objects or log lines.
#[derive(Clone, Copy, Debug)]
pub(super) enum Far<'a> {
    Objects(&'a Progress),
    Lines(&'a Lines),
}

pub(super) struct Telling {
    sources: Arc<Sources>,
    uid: IngestorUid,
    /// Digest of the fields in the Ingestor's spec that say which objects or logs it follows.
    of: String,
    told: Option<SourceState>,
    /// When the last report for the Ingestor's status was made.
    at: Instant,
    /// Last check of the source's progress: when, how many events it had sent by then, and to which journal.
    looked: Option<(Instant, u64, Option<LogId>)>,
    /// Whether events were sent to a journal since the reading position for the status was last updated.
    is_late: bool,
    /// Since when the source hasn't followed every change; `None`: it follows all.
    behind: Option<(Instant, Millis)>,
    /// Since when changes are read late, if that began while another core read them and hasn't ended since.
    behind_before: Option<Millis>,
    counts_as_behind: bool,
    gaps: u64,
    fares: Fares,
    /// Cancelled when the source is stopped.
    stop: CancellationToken,
}

impl Far<'_> {
    fn seen(self) -> u64 {
        match self {
            Self::Objects(progress) => progress.told,
            Self::Lines(lines) => lines.told,
        }
    }

    fn gaps(self) -> (u64, Option<Gap>) {
        match self {
            Self::Objects(progress) => (progress.gaps, progress.gap),
            Self::Lines(lines) => (lines.gaps, lines.gap),
        }
    }

    fn followed(self, of: &str) -> Followed {
        match self {
            Self::Objects(progress) => cursor::followed(progress, of),
            Self::Lines(lines) => cursor::followed_lines(lines, of),
        }
    }
}

impl Telling {
    /// Creates the part that reports for the status and metrics how an Ingestor's objects or logs are followed.
    /// `gaps` is how many periods with missed changes the status counts already, and `gap` is the last one.
    pub(super) fn new(
        sources: Arc<Sources>,
        uid: &IngestorUid,
        (ingestor, of): (&Ingestor, &str),
        (gaps, gap): (u64, Option<Gap>),
        now: Instant,
        stop: CancellationToken,
    ) -> Self {
        let meta = &ingestor.metadata;
        let name = |name: &Option<String>| name.as_deref().unwrap_or_default().into();
        Self {
            at: now,
            sources,
            uid: uid.clone(),
            of: of.to_owned(),
            told: None,
            looked: None,
            is_late: false,
            behind: None,
            behind_before: cursor::behind(ingestor, of),
            counts_as_behind: false,
            gaps,
            stop,
            fares: Fares {
                namespace: name(&meta.namespace),
                ingestor: name(&meta.name),
                missed: gap.map(|gap| (gap.missed, gap.until)).into_iter().collect(),
                ..Fares::default()
            },
        }
    }

    /// Returns when to call [`Telling::tell`], which reports how far objects or logs were read, at the latest.
    pub(super) fn wakes(&self) -> Option<Instant> {
        let behind = self.behind.filter(|_| !self.counts_as_behind);
        let behind = behind.map(|(since, _)| since + BEHIND_AFTER);
        let looked = self.looked.filter(|_| self.is_late);
        let looks = looked.map(|(at, ..)| at + LOOK_EVERY);
        behind.into_iter().chain(looks).min()
    }

    /// Returns whether the Ingestor's status (`stored`) says how far its objects or logs were read by now.
    pub(super) fn is_kept(&self, stored: Option<&Followed>) -> bool {
        let told = self.told.as_ref().filter(|_| !self.is_late);
        told.is_some_and(|told| cursor::is_kept(&told.followed, stored))
    }

    /// Returns since when changes are read late, if that has lasted for at least `BEHIND_AFTER`.
    fn behind(&mut self, standing: &Standing, now: Now) -> Option<String> {
        if *standing == Standing::Follows {
            (self.behind, self.behind_before) = (None, None);
            return None;
        }
        let wall = self.behind_before.take().unwrap_or(now.wall);
        let since = *self.behind.get_or_insert_with(|| (moment(now, wall), wall));
        let (since, wall) = since;
        let lasts = now.instant.saturating_duration_since(since);
        (lasts >= BEHIND_AFTER).then(|| time(wall).to_string())
    }

    /// Counts new periods with missed changes in the metrics, which also show when the last period ended.
    fn count_gaps(&mut self, (gaps, gap): (u64, Option<Gap>)) {
        if let Some(gap) = gap {
            if gaps > self.gaps {
                self.sources.metrics.missed(gap.missed);
            }
            self.fares.missed.insert(gap.missed, gap.until);
        }
        self.gaps = gaps;
    }

    /// Reports for the Ingestor's status whether its objects or logs can be followed (`standing`), and how far they
    /// were read (`far`). If only `far` has changed, without an event, there is a report every [`IDLE_EVERY`].
    pub(super) fn tell(&mut self, now: Now, standing: Standing, far: Far<'_>, log: Option<LogId>) {
        let begins = standing == Standing::Begins;
        if begins && self.told.is_none() {
            // The status keeps what it says.
            return;
        }
        // One of lines begins to list its Pods anew when nobody can say which have gone.
        let standing = if begins {
            Standing::CatchesUp
        } else {
            standing
        };
        let behind_since = self.behind(&standing, now);
        let is_behind = behind_since.is_some();
        let was_behind = std::mem::replace(&mut self.counts_as_behind, is_behind);
        if is_behind != was_behind {
            let metrics = &self.sources.metrics;
            metrics.behind.add(if is_behind { 1 } else { -1 });
        }
        let is_news = is_behind != was_behind || far.gaps().0 != self.gaps;
        let stands = self.told.as_ref().map(|told| &told.standing);
        if !is_news
            && stands == Some(&standing)
            && let Some((at, seen, to)) = self.looked
            && to == log
            && now.instant.saturating_duration_since(at) < LOOK_EVERY
        {
            self.is_late = seen != far.seen();
            return;
        }
        self.looked = Some((now.instant, far.seen(), log));
        self.is_late = false;
        self.count_gaps(far.gaps());
        let followed = Followed {
            log: log.map(|log| log.to_string()),
            behind_since,
            ..far.followed(&self.of)
        };
        self.put(now.instant, SourceState { followed, standing });
    }

    fn put(&mut self, now: Instant, mut news: SourceState) {
        if let Some(told) = &self.told {
            let idle = Followed {
                version: told.followed.version.clone(),
                time: told.followed.time.clone(),
                ..news.followed.clone()
            };
            let lately = now.saturating_duration_since(self.at) < IDLE_EVERY;
            if idle == told.followed && lately {
                news.followed = idle;
            }
            if news == *told {
                return;
            }
        }
        self.at = now;
        self.fares.seen = self.looked.map_or(0, |(_, seen, _)| seen);
        self.fares.behind = self.behind.filter(|_| self.counts_as_behind).map(|it| it.0);
        let fares = self.fares.clone();
        self.sources
            .tell(&self.uid, news.clone(), fares, &self.stop);
        self.told = Some(news);
    }
}

/// Returns the monotonic instant of an earlier wall-clock time.
fn moment(now: Now, at: Millis) -> Instant {
    let ago = u64::try_from(now.wall.0.saturating_sub(at.0)).unwrap_or_default();
    let moment = now.instant.checked_sub(Duration::from_millis(ago));
    moment.unwrap_or(now.instant)
}

impl Drop for Telling {
    fn drop(&mut self) {
        if self.counts_as_behind {
            self.sources.metrics.behind.dec();
        }
    }
}
