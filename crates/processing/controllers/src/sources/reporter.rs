//! Reports the state of a source for its Ingestor's status and for the metrics.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use feed::{FeedState, Gap, Now, Progress, tails::LogsProgress};
use tokio_util::sync::CancellationToken;

use super::{SourceState, Sources, cursor, ingestor_metrics::SourceGauges};
use crate::{conditions::to_timestamp, observations::IDLE_STATUS_INTERVAL};
use api::{Ingestor, ingestor::Followed};
use base::{IngestorUid, LogId, Millis};

/// Time without a working watch after which an Ingestor's changes count as read late. A new watch opens faster.
const BEHIND_AFTER: Duration = Duration::from_secs(5);

/// Minimum time between reports of mere progress. Statuses are checked no more often, and large cursors are costly.
const REPORT_EVERY: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug)]
pub(super) enum SourceProgress<'a> {
    Objects(&'a Progress),
    Lines(&'a LogsProgress),
}

/// A look at the source's progress: when, how many events it had sent by then, and to which journal.
#[derive(Clone, Copy)]
struct ProgressCheck {
    at: Instant,
    events_sent: u64,
    journal_id: Option<LogId>,
}

pub(super) struct SourceReporter {
    sources: Arc<Sources>,
    uid: IngestorUid,
    /// Digest of the fields in the Ingestor's spec that say which objects or logs it follows.
    settings_digest: String,
    published: Option<SourceState>,
    published_at: Instant,
    last_check: Option<ProgressCheck>,
    /// True if events were sent to a journal since the reading position for the status was last updated.
    has_unreported_events: bool,
    /// Since when the source hasn't followed every change; `None`: it follows all.
    lag_start: Option<(Instant, Millis)>,
    /// Since when changes are read late, if that began while another core read them and hasn't ended since.
    inherited_lag_start: Option<Millis>,
    is_lag_reported: bool,
    gap_count: u64,
    gauges: SourceGauges,
    stop: CancellationToken,
}

impl SourceProgress<'_> {
    /// Returns how many events the source has appended to journals (`told`).
    fn events_sent(self) -> u64 {
        match self {
            Self::Objects(progress) => progress.told,
            Self::Lines(lines) => lines.told,
        }
    }

    /// Returns the number of gaps (periods in which the source may have missed events), and the last of them.
    fn gap_count_and_last(self) -> (u64, Option<Gap>) {
        match self {
            Self::Objects(progress) => (progress.gaps, progress.gap),
            Self::Lines(lines) => (lines.gaps, lines.gap),
        }
    }

    /// Converts the progress to the Ingestor's `status.source`. `settings_digest` is the digest of the source's spec.
    fn to_status(self, settings_digest: &str) -> Followed {
        match self {
            Self::Objects(progress) => cursor::object_cursor_to_status(progress, settings_digest),
            Self::Lines(lines) => cursor::log_cursor_to_status(lines, settings_digest),
        }
    }
}

impl SourceReporter {
    pub(super) fn report_change_problem(&self, problem: Option<crate::conditions::ConditionState>) {
        self.sources
            .set_change_problem(&self.uid, problem, &self.stop);
    }

    /// Creates the reporter of a source's progress and lag to its Ingestor's status and the metrics. `gap_count` and
    /// `last_gap` are the periods of possibly missed events (`missed` is the cause) that the status has so far.
    pub(super) fn new(
        sources: Arc<Sources>,
        uid: &IngestorUid,
        (ingestor, settings_digest): (&Ingestor, &str),
        (gap_count, last_gap): (u64, Option<Gap>),
        now: Instant,
        stop: CancellationToken,
    ) -> Self {
        let meta = &ingestor.metadata;
        let name = |name: &Option<String>| name.as_deref().unwrap_or_default().into();
        Self {
            published_at: now,
            sources,
            uid: uid.clone(),
            settings_digest: settings_digest.to_owned(),
            published: None,
            last_check: None,
            has_unreported_events: false,
            lag_start: None,
            inherited_lag_start: cursor::behind_since(ingestor, settings_digest),
            is_lag_reported: false,
            gap_count,
            stop,
            gauges: SourceGauges {
                namespace: name(&meta.namespace),
                ingestor: name(&meta.name),
                last_gap_by_cause: last_gap
                    .map(|gap| (gap.missed, gap.until))
                    .into_iter()
                    .collect(),
                ..SourceGauges::default()
            },
        }
    }

    /// Returns when to call [`SourceReporter::report`]: when a lag has lasted long enough, or a throttled report is due.
    pub(super) fn next_wakeup(&self) -> Option<Instant> {
        let behind = self.lag_start.filter(|_| !self.is_lag_reported);
        let behind = behind.map(|(since, _)| since + BEHIND_AFTER);
        let last_check = self.last_check.filter(|_| self.has_unreported_events);
        let report_at = last_check.map(|check| check.at + REPORT_EVERY);
        behind.into_iter().chain(report_at).min()
    }

    /// Returns whether the Ingestor's status (`stored`) already has the source's current cursor.
    pub(super) fn is_cursor_persisted(&self, stored: Option<&Followed>) -> bool {
        let is_in_status = |state: &SourceState| cursor::is_stored(&state.followed, stored);
        !self.has_unreported_events && self.published.as_ref().is_some_and(is_in_status)
    }

    /// Tracks since when the source lags, that is, isn't up to date (`Follows`). A lag that began under the previous
    /// core keeps its start time. Returns that time for the status once the lag has lasted for `BEHIND_AFTER`.
    fn update_lag(&mut self, feed_state: &FeedState, now: Now) -> Option<String> {
        if *feed_state == FeedState::Follows {
            (self.lag_start, self.inherited_lag_start) = (None, None);
            return None;
        }
        let wall = self.inherited_lag_start.take().unwrap_or(now.wall);
        let begin = || (instant_of(now, wall), wall);
        let (since, wall) = *self.lag_start.get_or_insert_with(begin);
        let duration = now.instant.saturating_duration_since(since);
        (duration >= BEHIND_AFTER).then(|| to_timestamp(wall).to_string())
    }

    /// Counts a new gap (a period of possibly missed events) in the metrics by cause (`missed`), and records its end.
    fn count_gaps(&mut self, (gap_count, last_gap): (u64, Option<Gap>)) {
        if let Some(gap) = last_gap {
            if gap_count > self.gap_count {
                self.sources.metrics.count_gap(gap.missed);
            }
            self.gauges.last_gap_by_cause.insert(gap.missed, gap.until);
        }
        self.gap_count = gap_count;
    }

    /// Publishes the source's state (`standing`) and cursor (`followed`) for the Ingestor's status. A change of state,
    /// lag, gap count or journal is published at once. Other progress is throttled to [`REPORT_EVERY`], or to
    /// [`IDLE_STATUS_INTERVAL`] if only the watch position has moved.
    pub(super) fn report(
        &mut self,
        now: Now,
        mut feed_state: FeedState,
        progress: SourceProgress<'_>,
        journal_id: Option<LogId>,
    ) {
        if feed_state == FeedState::Begins {
            if self.published.is_none() {
                // The source is starting and knows nothing yet, so the status stays as the previous core wrote it.
                return;
            }
            // A running source of log lines is back at `Begins` while it relists its Pods.
            feed_state = FeedState::CatchesUp;
        }
        let behind_since = self.update_lag(&feed_state, now);
        let is_behind = behind_since.is_some();
        let was_behind = std::mem::replace(&mut self.is_lag_reported, is_behind);
        if is_behind != was_behind {
            let metrics = &self.sources.metrics;
            metrics.behind.add(if is_behind { 1 } else { -1 });
        }
        let (gap_count, _) = progress.gap_count_and_last();
        let is_urgent = is_behind != was_behind || gap_count != self.gap_count;
        let published_state = self.published.as_ref().map(|published| &published.standing);
        if !is_urgent
            && published_state == Some(&feed_state)
            && let Some(check) = self.last_check
            && check.journal_id == journal_id
            && now.instant.saturating_duration_since(check.at) < REPORT_EVERY
        {
            self.has_unreported_events = check.events_sent != progress.events_sent();
            return;
        }
        let (at, events_sent) = (now.instant, progress.events_sent());
        self.last_check = Some(ProgressCheck {
            at,
            events_sent,
            journal_id,
        });
        self.has_unreported_events = false;
        self.count_gaps(progress.gap_count_and_last());
        let followed = Followed {
            log: journal_id.map(|log| log.to_string()),
            behind_since,
            ..progress.to_status(&self.settings_digest)
        };
        let standing = feed_state;
        self.publish_if_changed(now.instant, SourceState { followed, standing });
    }

    /// Publishes the source's state and gauges if they have changed. `followed` is the future `status.source`. A new
    /// watch position (`version` and `time`) alone counts as a change only every [`IDLE_STATUS_INTERVAL`].
    fn publish_if_changed(&mut self, now: Instant, mut state: SourceState) {
        if let Some(published) = &self.published {
            let with_old_position = Followed {
                version: published.followed.version.clone(),
                time: published.followed.time.clone(),
                ..state.followed.clone()
            };
            let is_recent = now.saturating_duration_since(self.published_at) < IDLE_STATUS_INTERVAL;
            if with_old_position == published.followed && is_recent {
                state.followed = with_old_position;
            }
            if state == *published {
                return;
            }
        }
        self.published_at = now;
        self.gauges.events_sent = self.last_check.map_or(0, |check| check.events_sent);
        let behind_since = self.lag_start.filter(|_| self.is_lag_reported);
        self.gauges.behind_since = behind_since.map(|(since, _)| since);
        let sources = &self.sources;
        let gauges = self.gauges.clone();
        sources.publish(&self.uid, state.clone(), gauges, &self.stop);
        self.published = Some(state);
    }
}

/// Returns the monotonic instant of an earlier wall-clock time.
fn instant_of(now: Now, at: Millis) -> Instant {
    let instant = now.instant.checked_sub(now.wall.since(at));
    instant.unwrap_or(now.instant)
}

impl Drop for SourceReporter {
    fn drop(&mut self) {
        if self.is_lag_reported {
            self.sources.metrics.behind.dec();
        }
    }
}
