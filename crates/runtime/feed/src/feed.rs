//! Decides the next step of a source, which follows the Kubernetes objects of one kind.
//!
//! ```text
//!            ┌─────────────── a failure, an early end ───────────────┐
//!            ▼                                                       │
//!  begin ─▶ look ─▶ After(version) ─▶ watch ──410──▶ Within(list) ─▶ page, page, … ─▶ After(first)
//!                        ▲                                                               │
//!                        └───────────────────────────────────────────────────────────────┘
//! ```
//!
//! If deletions become events, the list after 410 is compared with an old snapshot (`deletion_scan`).
//!
//! One request to the API server and one append to the journal run at a time. Reading ahead of the journal is bounded.
//! If an append fails, the source drops what it read ahead, and resumes from the committed position.

mod list;
#[cfg(test)]
pub(crate) mod tests;
mod watch;

use std::time::{Duration, Instant};

use base::Millis;

use self::watch::WATCH_ACCEPTED_AFTER;
use crate::{
    ApiRequest, Failure, FeedSettings, FeedState, Gap, GapCause, Initial, KindDiscovery,
    ListPosition, Now, Object, Progress, REPORT_AFTER_REFUSALS, Scope, SourceError, Version,
    WatchPosition, backoff, sweep::DeletionScan,
};

/// Maximum number of objects in a page and in a batch for the journal, as in Kubernetes' own clients.
pub const MAX_BATCH_OBJECTS: usize = 500;

/// Size of a full batch, and about that of a list page, in bytes: [`MAX_BATCH_OBJECTS`] objects of 2 KiB. Reading a
/// list needs four times as much memory: for two batches, and for a page as text and as parsed objects.
pub const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// Maximum size of a page of a list, in bytes. API servers limit only the number of objects, so a page may be far
/// longer than earlier ones. One object always fits: etcd stores at most 1.5 MiB, and JSON is at most 6 times that.
pub const MAX_PAGE_BYTES: usize = 16 * 1024 * 1024;

/// If a page of a list was too long to read, the next try asks for a page with this many times fewer objects.
const PAGE_SHRINK_FACTOR: usize = 4;

/// The first page is small, since the largest objects have 1.5 MiB. The size of its objects determines the next pages.
const FIRST_PAGE_LIMIT: usize = 16;

/// Requested duration of a watch. It is short, because an open watch outlives a revoked RBAC permission.
pub const WATCH_TIMEOUT: Duration = Duration::from_secs(55);

/// Minimum and maximum backoff after an API failure. Jitter spreads the retries of many sources after an outage.
const API_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// Minimum and maximum backoff after a failed append. A full journal has room only after Observations were written.
const JOURNAL_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// Wait after an error that a person must fix. It is short, so that the source resumes soon after an RBAC grant.
const STALLED_WAIT: Duration = Duration::from_secs(10);

/// Number of successive failures of the API server from which the status reports them. Fewer mostly end by themselves.
const REPORT_AFTER_FAILURES: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The next request asks for the current `resourceVersion`.
    GetVersion,
    /// The next request continues from `Feed::read_position`: with the next page of a list, or with a watch.
    ListOrWatch,
    /// The next request asks whether the API server has the kind at all, since it has denied this verb.
    Discover(&'static str),
    AwaitsDiscovery(&'static str),
    AwaitsSnapshotPage,
    /// Awaits the current `resourceVersion`, a page of the current list, or the beginning of a watch.
    AwaitsAnswer,
    Watching {
        opened_at: Instant,
        has_events: bool,
    },
    /// Waits until this time, and then begins again with `GetVersion`.
    Waiting(Instant),
}

/// Position up to which a source has read the changes of its objects, and the time when it was reached.
type Checkpoint = (WatchPosition, Millis);

/// Objects that were read from the API server, and that aren't on their way to the journal yet.
#[derive(Debug, Default)]
struct Buffer {
    objects: Vec<Object>,
    bytes: usize,
    /// Position that the source has reached once the journal has stored these objects.
    checkpoint: Option<Checkpoint>,
}

/// Decides how the objects of one kind are followed: what to ask the API server next, and which objects go to the
/// journal. The caller sends the requests and the objects.
#[derive(Debug)]
pub struct Feed {
    settings: FeedSettings,
    committed: Progress,
    /// Position at which another core stopped. That core may have sent a few later changes, but nobody knows which.
    inherited_position: Option<WatchPosition>,
    /// Position up to which changes were read; `None`: nothing was read yet.
    read_position: Option<WatchPosition>,
    /// Last time at which this core knew all changes. It stays the same while a list is read to catch up.
    last_synced_at: Option<Millis>,
    step: Step,
    buffer: Buffer,
    /// Batch that is being sent to the journal: its number of objects, and the position after it.
    in_flight: Option<(u64, Option<Checkpoint>)>,
    page_limit: usize,
    /// True if a gap was recorded for the current list, so that its pages don't count as one gap each.
    is_gap_recorded: bool,
    /// Search for deleted objects. Until it ends, nothing is committed, so that another core would repeat the list.
    deletion_scan: Option<DeletionScan>,
    /// Version of the snapshot whose deletion scan is over: it is done, or the API server has dropped the snapshot.
    scanned_snapshot: Option<Version>,
    /// Position from which to watch. Set if the last page of the list is read while the deletion scan still runs.
    watch_start: Option<WatchPosition>,
    /// True once any request has ended, with an answer or a failure.
    has_first_result: bool,
    /// `resourceVersion` that the API server last named as its current one.
    server_version: Version,
    is_watch_accepted: bool,
    api_error: Option<SourceError>,
    journal_error: Option<SourceError>,
    /// The next three count failures in a row. `expirations` are answers with 410.
    api_failures: u32,
    journal_failures: u32,
    expirations: u32,
}

impl Feed {
    /// Creates the list/watch state machine for one kind of objects. It resumes from `progress`, which may be that of
    /// another core, and whose `place` is the position in the watch or list.
    #[must_use]
    pub fn new(settings: FeedSettings, progress: Progress) -> Self {
        let is_new = progress.place.is_none();
        Self {
            settings,
            inherited_position: progress.place.clone(),
            read_position: progress.place.clone(),
            last_synced_at: progress.time,
            committed: progress,
            step: Step::GetVersion,
            buffer: Buffer::default(),
            in_flight: None,
            page_limit: FIRST_PAGE_LIMIT,
            is_gap_recorded: false,
            deletion_scan: None,
            scanned_snapshot: None,
            watch_start: None,
            has_first_result: false,
            server_version: 0,
            // A new source doesn't resume from an old version, so its first watch can't fail with 410 Gone.
            is_watch_accepted: is_new,
            api_error: None,
            journal_error: None,
            api_failures: 0,
            journal_failures: 0,
            expirations: 0,
        }
    }

    /// Returns the next request for the API server, if one is due and none is open. `Look` gets the current
    /// `resourceVersion`, and `Find` is a discovery request. A position is `After` a version or `Within` a list.
    pub fn next_request(&mut self, now: Instant) -> Option<ApiRequest> {
        if let Step::Waiting(until) = self.step
            && until <= now
        {
            self.step = Step::GetVersion;
        }
        match (self.step, self.read_position.clone()) {
            (Step::GetVersion, _) | (Step::ListOrWatch, None) => {
                self.step = Step::AwaitsAnswer;
                Some(ApiRequest::Look)
            }
            (Step::ListOrWatch, Some(WatchPosition::After(version))) => {
                self.step = Step::AwaitsAnswer;
                Some(ApiRequest::Watch(version))
            }
            // Pages are read one at a time: the objects of the last one must be on their way to the journal.
            (Step::ListOrWatch, Some(WatchPosition::Within(list))) => {
                let is_drained = self.buffer.objects.is_empty();
                is_drained.then(|| self.next_page_request(&list))
            }
            (Step::Discover(verb), _) => {
                self.step = Step::AwaitsDiscovery(verb);
                Some(ApiRequest::Find)
            }
            (
                Step::AwaitsDiscovery(_)
                | Step::AwaitsSnapshotPage
                | Step::AwaitsAnswer
                | Step::Watching { .. }
                | Step::Waiting(_),
                _,
            ) => None,
        }
    }

    /// Returns whether the open request or watch is still needed. If not, the caller drops it.
    #[must_use]
    pub const fn needs_open_request(&self) -> bool {
        matches!(
            self.step,
            Step::AwaitsDiscovery(_)
                | Step::AwaitsSnapshotPage
                | Step::AwaitsAnswer
                | Step::Watching { .. }
        )
    }

    /// Returns whether more changes may be read from the watch. False while too many objects wait for the journal.
    #[must_use]
    pub const fn has_room(&self) -> bool {
        self.buffer.objects.len() < MAX_BATCH_OBJECTS && self.buffer.bytes < MAX_BATCH_BYTES
    }

    /// Returns the buffered objects for the journal. `None`: there are none, or the previous batch isn't acknowledged.
    pub fn take_batch(&mut self) -> Option<Vec<Object>> {
        if self.in_flight.is_some() || self.buffer.objects.is_empty() {
            return None;
        }
        let buffer = std::mem::take(&mut self.buffer);
        let object_count = buffer.objects.len() as u64;
        self.in_flight = Some((object_count, buffer.checkpoint));
        Some(buffer.objects)
    }

    /// Returns when to call `on_tick` and `next_request`: when a backoff ends, or when a quiet watch has stayed open
    /// long enough to count as accepted by the API server, which would have refused it sooner.
    #[must_use]
    pub fn next_wakeup(&self) -> Option<Instant> {
        match self.step {
            Step::Waiting(until) => Some(until),
            Step::Watching { opened_at, .. } if !self.is_watch_accepted => {
                opened_at.checked_add(WATCH_ACCEPTED_AFTER)
            }
            Step::GetVersion
            | Step::ListOrWatch
            | Step::Discover(_)
            | Step::AwaitsDiscovery(_)
            | Step::AwaitsSnapshotPage
            | Step::AwaitsAnswer
            | Step::Watching { .. } => None,
        }
    }

    #[must_use]
    pub const fn has_objects(&self) -> bool {
        !self.buffer.objects.is_empty()
    }

    /// Returns up to where the journal has all changes, so that another core can continue from there.
    #[must_use]
    pub const fn progress(&self) -> &Progress {
        &self.committed
    }

    /// Returns whether the source is starting (`Begins`), up to date (`Follows`), catching up, or stalled (`Stands`).
    #[must_use]
    pub fn state(&self) -> FeedState {
        let error = self.api_error.as_ref().or(self.journal_error.as_ref());
        match (error, self.step) {
            (Some(error), _) => FeedState::Stands(error.clone()),
            (None, Step::Watching { .. }) if self.is_watch_accepted => FeedState::Follows,
            (None, _) if self.has_first_result => FeedState::CatchesUp,
            (None, _) => FeedState::Begins,
        }
    }

    /// Takes the API server's current `resourceVersion`. A new source then watches `After` it, or begins `Within` a
    /// list. If the version is lower than one seen before, etcd was restored from a backup, and the source starts over.
    pub fn on_current_version(&mut self, now: Now, version: Version) {
        self.has_first_result = true;
        self.server_version = version;
        self.step = Step::ListOrWatch;
        let was_restored = self.resume_version() > version;
        if was_restored {
            self.record_gap(now, GapCause::Restored);
            self.reset_deletion_scan();
        }
        if was_restored || self.read_position.is_none() {
            let position = match self.settings.initial {
                Initial::Skip => WatchPosition::After(version),
                Initial::Emit => WatchPosition::Within(ListPosition::default()),
            };
            self.advance_to(now, position);
        }
    }

    /// Chooses the next step after a failed API request. `Forgotten` is 410 Gone, `Denied` is 403, `Refused` is any
    /// other permanent error, `TooLong` is an oversized page, and `Lost` is transient. `jitter` is random, from 0 to 1.
    pub fn on_failure(&mut self, now: Now, failure: Failure, jitter: f64) {
        self.has_first_result = true;
        self.is_watch_accepted = false;
        // A watch that stayed open for longer than the maximum backoff resets the backoff.
        let (_, max_backoff) = API_BACKOFF;
        if let Step::Watching { opened_at, .. } = self.step
            && now.instant.saturating_duration_since(opened_at) > max_backoff
        {
            self.api_failures = 0;
        }
        match failure {
            Failure::Forgotten { .. } | Failure::Refused(_)
                if self.step == Step::AwaitsSnapshotPage =>
            {
                self.abandon_deletion_scan(now);
            }
            Failure::Forgotten { token } => self.on_version_expired(now, token, jitter),
            Failure::Denied { missing: verb } => self.step = Step::Discover(verb),
            Failure::TooLong if self.page_limit > 1 => {
                self.page_limit = (self.page_limit / PAGE_SHRINK_FACTOR).max(1);
                self.step = Step::ListOrWatch;
            }
            // One object always fits, so the server has ignored `limit`. Selectors are no way out: `Look` has none.
            Failure::TooLong => {
                let message = format!(
                    "the server sends no pages, and its list exceeds {} MiB. Have a tool send the objects to a webhook, as docs/findings.md shows for Kyverno's reports-server",
                    MAX_PAGE_BYTES / 1024 / 1024
                );
                self.stall(now, SourceError::Refused(message));
            }
            Failure::Refused(message) => self.stall(now, SourceError::Refused(message)),
            Failure::Lost { message, wait } => {
                self.api_failures = self.api_failures.saturating_add(1);
                if self.api_failures >= REPORT_AFTER_FAILURES {
                    self.api_error = Some(SourceError::Lost(message));
                }
                let delay = backoff(self.api_failures, API_BACKOFF, jitter);
                self.step = Step::Waiting(now.instant + delay.max(wait.unwrap_or_default()));
            }
        }
    }

    /// Stalls the source with the cause of a 403, by the answer to a discovery request: the kind doesn't exist, can't
    /// be watched, or is cluster-scoped (`NoNamespace`). Otherwise an RBAC permission is missing.
    pub fn on_discovery(&mut self, now: Now, discovery: KindDiscovery) {
        let Step::AwaitsDiscovery(verb) = self.step else {
            return;
        };
        let within_namespace = self.settings.scope == Scope::Namespace;
        let error = match discovery {
            KindDiscovery::Nothing => SourceError::NoKind,
            KindDiscovery::Unwatchable => SourceError::Unwatchable,
            KindDiscovery::Kind { namespaced: false } if within_namespace => {
                SourceError::NoNamespace
            }
            KindDiscovery::Kind { .. } => SourceError::Forbidden(verb),
        };
        self.stall(now, error);
    }

    /// Acknowledges the batch in flight: counts its objects as sent (`told`), and commits the position after it.
    /// `too_large` is the number of objects that the journal left out because of their size.
    pub fn acknowledge_batch(&mut self, now: Now, too_large: u64) {
        if too_large > 0 {
            self.record_gap(now, GapCause::TooLarge);
        }
        if let Some((count, checkpoint)) = self.in_flight.take() {
            self.committed.told = self.committed.told.saturating_add(count);
            (self.journal_failures, self.journal_error) = (0, None);
            self.commit(checkpoint);
            // Bookmarks may have advanced the position further while the batch was in flight.
            self.commit_if_idle();
        }
    }

    /// Handles a failed append to the journal: drops all unstored objects, rewinds to the committed position (`place`),
    /// and backs off. The objects are then read again.
    pub fn on_append_failed(&mut self, now: Now, error: SourceError, jitter: f64) {
        self.in_flight = None;
        self.buffer = Buffer::default();
        self.read_position.clone_from(&self.committed.place);
        self.last_synced_at = self.committed.time;
        self.reset_deletion_scan();
        self.journal_failures = self.journal_failures.saturating_add(1);
        if self.journal_failures >= REPORT_AFTER_REFUSALS {
            self.journal_error = Some(error);
        }
        let wait = backoff(self.journal_failures, JOURNAL_BACKOFF, jitter);
        self.step = Step::Waiting(now.instant + wait);
    }

    fn buffer_object(&mut self, object: Object) {
        self.buffer.bytes += object.bytes();
        self.buffer.objects.push(object);
    }

    /// Records that changes were read up to `position`, with the time at which the source was last in sync. Both are
    /// committed once the journal has the buffered objects.
    fn advance_to(&mut self, now: Now, position: WatchPosition) {
        let synced_at = match (&position, self.last_synced_at) {
            // A list with a lower bound (`above`) is a relist after 410 Gone. The source is out of sync until it ends.
            (WatchPosition::Within(list), Some(synced_at)) if list.above.is_some() => synced_at,
            _ => now.wall,
        };
        (self.read_position, self.last_synced_at) = (Some(position.clone()), Some(synced_at));
        self.buffer.checkpoint = Some((position, synced_at));
        self.commit_if_idle();
    }

    /// Commits the position up to which changes were read, if no object before it still waits for the journal.
    fn commit_if_idle(&mut self) {
        if self.in_flight.is_none()
            && self.buffer.objects.is_empty()
            && let Some(checkpoint) = self.buffer.checkpoint.take()
        {
            self.journal_error = None;
            self.commit(Some(checkpoint));
        }
    }

    /// Commits a checkpoint: the `resourceVersion` or list page from which another core would resume (`place`), and the
    /// time at which the source was last in sync.
    fn commit(&mut self, checkpoint: Option<Checkpoint>) {
        if let Some((position, synced_at)) = checkpoint {
            (self.committed.place, self.committed.time) = (Some(position), Some(synced_at));
        }
    }

    /// Records that changes since the last commit may be missing, as a new gap or by extending the last one.
    fn record_gap(&mut self, now: Now, cause: GapCause) {
        let gap = Gap {
            missed: cause,
            since: self.committed.time.unwrap_or(now.wall),
            until: now.wall,
        };
        if let Some(last_gap) = &mut self.committed.gap
            && last_gap.covers(&gap)
        {
            last_gap.until = gap.until;
            return;
        }
        self.committed.gaps = self.committed.gaps.saturating_add(1);
        self.committed.gap = Some(gap);
    }

    /// Records an error that a person has to fix, such as a missing right, and waits before the next try.
    fn stall(&mut self, now: Now, error: SourceError) {
        self.api_error = Some(error);
        self.step = Step::Waiting(now.instant + STALLED_WAIT);
    }
}
