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
//! Where deletions count, the list after 410 is compared with the objects as they were (`sweep`).
//!
//! Two things go on side by side: one question to the API server, and one batch on its way to the
//! journal. What is read ahead of the journal is bounded. If the journal doesn't take a batch, whatever
//! was read ahead is dropped, and the source goes on from the last position that the journal has.

mod list;
#[cfg(test)]
pub(crate) mod tests;
mod watch;

use std::time::{Duration, Instant};

use base::Millis;

use self::watch::GRANTED_AFTER;
use crate::{
    Ask, Failure, FeedState, Following, Found, Gap, Initial, List, Missed, Now, Object, Progress,
    REPORT_AFTER_REFUSALS, Scope, Trouble, Version, WatchPosition, backoff, sweep::Sweep,
};

/// Maximum number of objects in a page and in a batch for the journal, as in Kubernetes' own clients.
pub const MAX_BATCH_OBJECTS: usize = 500;

/// Size of a full batch of objects for the journal, in bytes. Pages of lists are made about as large:
/// [`MAX_BATCH_OBJECTS`] objects of 2 KiB each, or fewer larger ones. An Ingestor that reads a list needs four times as
/// much memory: for two batches, and for a page once as text and once as parsed objects.
pub const MAX_BATCH_BYTES: usize = 1024 * 1024;

/// Maximum size of a page of a list, in bytes. API servers limit the number of objects in a page and not its bytes,
/// so that it may be far longer than the pages before it. A single object always fits: etcd stores at most 1.5 MiB
/// of it, and JSON needs at most six bytes for each of these.
pub const MAX_PAGE_BYTES: usize = 16 * 1024 * 1024;

/// If a page of a list was too long to read, the next try asks for a page with this many times fewer objects.
const PAGE_SHRINK_FACTOR: usize = 4;

/// The first page is small, since the largest objects have 1.5 MiB. The size of its objects determines the next pages.
const FIRST_PAGE_LIMIT: usize = 16;

/// How long a source asks the API server to keep a watch open. An open watch goes on after the right to it is
/// withdrawn, so it must end soon.
pub const WATCH_TIMEOUT: Duration = Duration::from_secs(55);

/// Shortest and longest wait of a source after a failure of the API server. With its jitter, a thousand sources
/// don't come back at one moment after an outage.
const API_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// Shortest and longest wait of a source after the journal didn't take a batch of objects. A full journal has room
/// again when Observations were written, not sooner.
const JOURNAL_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// How long a source waits when only people can help, for example because it lacks a right. The wait is short, so
/// that the source goes on soon after somebody has granted the right.
const STALLED_WAIT: Duration = Duration::from_secs(10);

/// Number of successive failures of the API server from which the status reports them. Fewer mostly end by themselves.
const REPORT_AFTER_FAILURES: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The next request asks for the current `resourceVersion`.
    GetVersion,
    /// The next request continues from `Feed::position`: with the next page of a list, or with a watch.
    Continue,
    /// The next request asks whether the API server has the kind at all, since it has denied this verb.
    Discover(&'static str),
    AwaitsDiscovery(&'static str),
    AwaitsEarlierPage,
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
    settings: Following,
    progress: Progress,
    /// Position at which another core stopped. That core may have sent a few later changes, but nobody knows which.
    inherited_position: Option<WatchPosition>,
    /// Position up to which changes were read; `None`: nothing was read yet.
    position: Option<WatchPosition>,
    /// Last time at which this core knew all changes. It stays the same while a list is read to catch up.
    last_synced_at: Option<Millis>,
    step: Step,
    buffer: Buffer,
    /// Batch that is being sent to the journal: its number of objects, and the position after it.
    in_flight: Option<(u64, Option<Checkpoint>)>,
    page_limit: usize,
    /// True if a gap was recorded for the current list, so that its pages don't count as one gap each.
    is_gap_recorded: bool,
    /// Finds deleted objects: those in an earlier list that aren't in the list that is being read. Until that is
    /// done, `progress` doesn't change, so that another core would begin with this list again.
    sweep: Option<Sweep>,
    /// Version of an earlier list whose sweep is over: it is done, or the API server has dropped that list.
    swept_version: Option<Version>,
    /// Position from which to watch. Set if the current list is read to its end while its sweep still runs.
    position_after_sweep: Option<WatchPosition>,
    /// True if the API server has answered anything yet.
    has_answered: bool,
    /// `resourceVersion` that the API server last named as its current one.
    server_version: Version,
    is_watch_granted: bool,
    api_trouble: Option<Trouble>,
    journal_trouble: Option<Trouble>,
    /// The next three count failures in a row. `expirations` are answers with 410.
    api_failures: u32,
    journal_failures: u32,
    expirations: u32,
}

impl Feed {
    /// Creates a feed that continues from `progress`, which may be that of another core.
    #[must_use]
    pub fn new(following: Following, progress: Progress) -> Self {
        let is_new = progress.place.is_none();
        Self {
            settings: following,
            inherited_position: progress.place.clone(),
            position: progress.place.clone(),
            last_synced_at: progress.time,
            progress,
            step: Step::GetVersion,
            buffer: Buffer::default(),
            in_flight: None,
            page_limit: FIRST_PAGE_LIMIT,
            is_gap_recorded: false,
            sweep: None,
            swept_version: None,
            position_after_sweep: None,
            has_answered: false,
            server_version: 0,
            // A new source doesn't resume from an old version, so its first watch can't fail with 410 Gone.
            is_watch_granted: is_new,
            api_trouble: None,
            journal_trouble: None,
            api_failures: 0,
            journal_failures: 0,
            expirations: 0,
        }
    }

    /// Returns the next request for the API server, if one is due. Only one request is open at a time.
    pub fn next_request(&mut self, now: Instant) -> Option<Ask> {
        if let Step::Waiting(until) = self.step
            && until <= now
        {
            self.step = Step::GetVersion;
        }
        match (self.step, self.position.clone()) {
            (Step::GetVersion, _) | (Step::Continue, None) => {
                self.step = Step::AwaitsAnswer;
                Some(Ask::Look)
            }
            (Step::Continue, Some(WatchPosition::After(version))) => {
                self.step = Step::AwaitsAnswer;
                Some(Ask::Watch(version))
            }
            // Pages are read one at a time: the objects of the last one must be on their way to the journal.
            (Step::Continue, Some(WatchPosition::Within(list))) => {
                let is_drained = self.buffer.objects.is_empty();
                is_drained.then(|| self.next_page_request(&list))
            }
            (Step::Discover(verb), _) => {
                self.step = Step::AwaitsDiscovery(verb);
                Some(Ask::Find)
            }
            (
                Step::AwaitsDiscovery(_)
                | Step::AwaitsEarlierPage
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
                | Step::AwaitsEarlierPage
                | Step::AwaitsAnswer
                | Step::Watching { .. }
        )
    }

    /// Returns whether more changes may be read from the watch. False while too many objects wait for the journal.
    #[must_use]
    pub const fn has_room(&self) -> bool {
        self.buffer.objects.len() < MAX_BATCH_OBJECTS && self.buffer.bytes < MAX_BATCH_BYTES
    }

    /// Returns the next objects for the journal. `None`: there are none, or the previous batch has no answer yet.
    pub fn take_batch(&mut self) -> Option<Vec<Object>> {
        if self.in_flight.is_some() || self.buffer.objects.is_empty() {
            return None;
        }
        let buffer = std::mem::take(&mut self.buffer);
        self.in_flight = Some((buffer.objects.len() as u64, buffer.checkpoint));
        Some(buffer.objects)
    }

    /// Returns when to call `on_tick` and `next_request`, even if the API server sends nothing until then.
    #[must_use]
    pub fn next_wakeup(&self) -> Option<Instant> {
        match self.step {
            Step::Waiting(until) => Some(until),
            Step::Watching { opened_at, .. } if !self.is_watch_granted => {
                opened_at.checked_add(GRANTED_AFTER)
            }
            Step::GetVersion
            | Step::Continue
            | Step::Discover(_)
            | Step::AwaitsDiscovery(_)
            | Step::AwaitsEarlierPage
            | Step::AwaitsAnswer
            | Step::Watching { .. } => None,
        }
    }

    /// Returns whether objects were read that still have to be sent to the journal.
    #[must_use]
    pub const fn has_objects(&self) -> bool {
        !self.buffer.objects.is_empty()
    }

    /// Returns up to where the journal has all changes, so that another core can continue from there.
    #[must_use]
    pub const fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns whether the source is starting, is up to date, is catching up, or is stalled by an error (`Stands`).
    #[must_use]
    pub fn state(&self) -> FeedState {
        let trouble = self.api_trouble.as_ref().or(self.journal_trouble.as_ref());
        match (trouble, self.step) {
            (Some(trouble), _) => FeedState::Stands(trouble.clone()),
            (None, Step::Watching { .. }) if self.is_watch_granted => FeedState::Follows,
            (None, _) if self.has_answered => FeedState::CatchesUp,
            (None, _) => FeedState::Begins,
        }
    }

    /// Processes the answer to [`Ask::Look`]: the API server's current `resourceVersion`. If that is lower than one
    /// that was already seen, etcd was restored from a backup, and the source starts over.
    pub fn on_current_version(&mut self, now: Now, version: Version) {
        self.has_answered = true;
        self.server_version = version;
        self.step = Step::Continue;
        let was_restored = self.resume_version() > version;
        if was_restored {
            self.record_gap(now, Missed::Restored);
            self.reset_sweep();
        }
        if was_restored || self.position.is_none() {
            let position = match self.settings.initial {
                Initial::Skip => WatchPosition::After(version),
                Initial::Emit => WatchPosition::Within(List::default()),
            };
            self.advance_to(now, position);
        }
    }

    /// Handles a request that got no usable answer from the API server. `jitter` is random, from 0 to 1.
    pub fn on_failure(&mut self, now: Now, failure: Failure, jitter: f64) {
        self.has_answered = true;
        self.is_watch_granted = false;
        // A watch that stayed open for longer than the maximum backoff resets the backoff.
        let (_, max_backoff) = API_BACKOFF;
        if let Step::Watching { opened_at, .. } = self.step
            && now.instant.saturating_duration_since(opened_at) > max_backoff
        {
            self.api_failures = 0;
        }
        match failure {
            Failure::Forgotten { .. } | Failure::Refused(_)
                if self.step == Step::AwaitsEarlierPage =>
            {
                self.abandon_sweep(now);
            }
            Failure::Forgotten { token } => self.on_version_expired(now, token, jitter),
            Failure::Denied { missing: verb } => self.step = Step::Discover(verb),
            Failure::TooLong if self.page_limit > 1 => {
                self.page_limit = (self.page_limit / PAGE_SHRINK_FACTOR).max(1);
                self.step = Step::Continue;
            }
            Failure::TooLong => {
                let message = format!("one of them has more than {MAX_PAGE_BYTES} bytes");
                self.stall(now, Trouble::Refused(message));
            }
            Failure::Refused(message) => self.stall(now, Trouble::Refused(message)),
            Failure::Lost { message, wait } => {
                self.api_failures = self.api_failures.saturating_add(1);
                if self.api_failures >= REPORT_AFTER_FAILURES {
                    self.api_trouble = Some(Trouble::Lost(message));
                }
                let delay = backoff(self.api_failures, API_BACKOFF, jitter);
                self.step = Step::Waiting(now.instant + delay.max(wait.unwrap_or_default()));
            }
        }
    }

    /// Processes the answer to [`Ask::Find`], which tells whether a denied request lacked the RBAC right or the kind.
    pub fn on_discovery(&mut self, now: Now, discovery: Found) {
        let Step::AwaitsDiscovery(verb) = self.step else {
            return;
        };
        let within_namespace = self.settings.scope == Scope::Namespace;
        let trouble = match discovery {
            Found::Nothing => Trouble::NoKind,
            Found::Unwatchable => Trouble::Unwatchable,
            Found::Kind { namespaced: false } if within_namespace => Trouble::NoNamespace,
            Found::Kind { .. } => Trouble::Forbidden(verb),
        };
        self.stall(now, trouble);
    }

    /// Records that the journal has stored the batch in flight, and adds it to the count of sent objects.
    /// `too_large` is the number of objects that the journal left out because of their size.
    pub fn on_appended(&mut self, now: Now, too_large: u64) {
        if too_large > 0 {
            self.record_gap(now, Missed::TooLarge);
        }
        if let Some((count, checkpoint)) = self.in_flight.take() {
            self.progress.told = self.progress.told.saturating_add(count);
            (self.journal_failures, self.journal_trouble) = (0, None);
            self.commit(checkpoint);
            self.commit_if_idle();
        }
    }

    /// Handles a batch that the journal didn't take in full. Whatever was read ahead is dropped, and read again later.
    pub fn on_append_failed(&mut self, now: Now, trouble: Trouble, jitter: f64) {
        self.in_flight = None;
        self.buffer = Buffer::default();
        self.position.clone_from(&self.progress.place);
        self.last_synced_at = self.progress.time;
        self.reset_sweep();
        self.journal_failures = self.journal_failures.saturating_add(1);
        if self.journal_failures >= REPORT_AFTER_REFUSALS {
            self.journal_trouble = Some(trouble);
        }
        let wait = backoff(self.journal_failures, JOURNAL_BACKOFF, jitter);
        self.step = Step::Waiting(now.instant + wait);
    }

    fn buffer_object(&mut self, object: Object) {
        self.buffer.bytes += object.body.len();
        self.buffer.objects.push(object);
    }

    /// Records that changes were read up to `position`. It is committed once the journal has the buffered objects.
    fn advance_to(&mut self, now: Now, position: WatchPosition) {
        let time = match (&position, self.last_synced_at) {
            // During a relist after 410 Gone, changes are still missing, so the old time stays until the last page.
            (WatchPosition::Within(list), Some(time)) if list.above.is_some() => time,
            _ => now.wall,
        };
        (self.position, self.last_synced_at) = (Some(position.clone()), Some(time));
        self.buffer.checkpoint = Some((position, time));
        self.commit_if_idle();
    }

    /// Commits the position up to which changes were read, if no object before it still waits for the journal.
    fn commit_if_idle(&mut self) {
        if self.in_flight.is_none()
            && self.buffer.objects.is_empty()
            && let Some(checkpoint) = self.buffer.checkpoint.take()
        {
            self.journal_trouble = None;
            self.commit(Some(checkpoint));
        }
    }

    /// Stores the checkpoint's position and time as the progress from which another core would continue.
    fn commit(&mut self, checkpoint: Option<Checkpoint>) {
        if let Some((position, time)) = checkpoint {
            (self.progress.place, self.progress.time) = (Some(position), Some(time));
        }
    }

    /// Records that changes since the last commit may be missing, as a new gap or by extending the last one.
    fn record_gap(&mut self, now: Now, cause: Missed) {
        let gap = Gap {
            missed: cause,
            since: self.progress.time.unwrap_or(now.wall),
            until: now.wall,
        };
        if let Some(last_gap) = &mut self.progress.gap
            && last_gap.covers(&gap)
        {
            last_gap.until = gap.until;
            return;
        }
        self.progress.gaps = self.progress.gaps.saturating_add(1);
        self.progress.gap = Some(gap);
    }

    /// Records an error that a person has to fix, such as a missing right, and waits before the next try.
    fn stall(&mut self, now: Now, trouble: Trouble) {
        self.api_trouble = Some(trouble);
        self.step = Step::Waiting(now.instant + STALLED_WAIT);
    }
}
