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
mod tests;
mod watch;

use std::time::{Duration, Instant};

use base::Millis;

use self::watch::GRANTED_AFTER;
use crate::{
    Ask, Failure, FeedState, Following, Found, Gap, Initial, List, Missed, Now, Object, Progress,
    REPORT_REFUSALS_FROM, Scope, Trouble, Version, WatchPosition, backoff, sweep::Sweep,
};

/// Maximum number of objects in a page of a list and in a batch for the journal, as in the lists of Kubernetes' own
/// clients.
pub const MOST_OBJECTS: usize = 500;

/// Size of a full batch of objects for the journal, in bytes. Pages of lists are made about as large:
/// [`MOST_OBJECTS`] objects of 2 KiB each, or fewer larger ones. An Ingestor that reads a list needs four times as
/// much memory: for two batches, and for a page once as text and once as parsed objects.
pub const MOST_BYTES: usize = 1024 * 1024;

/// Maximum size of a page of a list, in bytes. API servers limit the number of objects in a page and not its bytes,
/// so that it may be far longer than the pages before it. A single object always fits: etcd stores at most 1.5 MiB
/// of it, and JSON needs at most six bytes for each of these.
pub const LONGEST_PAGE: usize = 16 * 1024 * 1024;

/// If a page of a list was too long to read, the next try asks for a page with this many times fewer objects.
const PAGE_SHRINK_FACTOR: usize = 4;

/// Number of objects in the first page of a list, which is small since the largest objects have 1.5 MiB. The size
/// of its objects determines the next pages.
const FIRST_PAGE_LIMIT: usize = 16;

/// How long a source asks the API server to keep a watch open. An open watch goes on after the right to it is
/// withdrawn, so it must end soon.
pub const WATCH: Duration = Duration::from_secs(55);

/// Shortest and longest wait of a source after a failure of the API server. With its jitter, a thousand sources
/// don't come back at one moment after an outage.
const API_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// Shortest and longest wait of a source after the journal didn't take a batch of objects. A full journal has room
/// again when Observations were written, not sooner.
const JOURNAL_BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// How long a source waits when only people can help, for example because it lacks a right. The wait is short, so
/// that the source goes on soon after somebody has granted the right.
const STALLED_WAIT: Duration = Duration::from_secs(10);

/// Number of successive failures of the API server from which the source's status reports them. Fewer mostly end by
/// themselves.
const REPORT_FAILURES_FROM: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The next request asks the API server for the current `resourceVersion` of the followed objects.
    GetVersion,
    /// The source has to continue from the position `read`: with the next page of a list, or with a watch.
    Continue,
    /// The source has to ask whether the API server has the kind at all, since the server denied this verb.
    Discover(&'static str),
    /// The source waits for the API server's answer whether it has the kind.
    AwaitsDiscovery(&'static str),
    /// Awaits a page of an earlier list of the followed objects, which the API server may still have. Objects that
    /// are in it and not in the current list were deleted.
    AwaitsEarlierPage,
    /// Awaits the API server's answer to a request for the current `resourceVersion`, for a page of the current
    /// list, or for a watch.
    AwaitsAnswer,
    Watching {
        opened_at: Instant,
        /// True if the API server has sent anything through this watch yet.
        has_events: bool,
    },
    /// The source waits until this time. Then it begins again, by asking for the API server's current
    /// `resourceVersion`.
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
    following: Following,
    progress: Progress,
    /// Position at which another core stopped following the objects, and from which this core continues; `None`:
    /// there was no other core. That core may have sent a few later changes to the journal, too, but nobody knows
    /// which.
    inherited_position: Option<WatchPosition>,
    /// Position up to which the source has read the changes of its objects; `None`: it has read nothing yet.
    position: Option<WatchPosition>,
    /// Last time at which this core knew all changes of the followed objects. If some were missed, it stays the
    /// same while a list is read to catch up.
    complete_at: Option<Millis>,
    step: Step,
    buffer: Buffer,
    /// Batch of objects that is being sent to the journal: how many there are, and how far the source has read once
    /// the journal has stored them.
    in_flight: Option<(u64, Option<Checkpoint>)>,
    /// How many objects the next page of a list may have.
    page_limit: usize,
    /// True if it was already recorded for the current list that changes before it were missed. So they count as a
    /// single gap, a period in which events may be missing, and not as one for each page.
    is_gap_recorded: bool,
    /// Finds deleted objects: those in an earlier list that aren't in the list that is being read. Until that is
    /// done, `progress` doesn't change, so that another core would begin with this list again.
    sweep: Option<Sweep>,
    /// `resourceVersion` of an earlier list of the objects with which the current one needn't be compared any more
    /// to find deleted objects: all were found, or the API server doesn't have the earlier list any more.
    swept_version: Option<Version>,
    /// Position from which to follow further changes, once the current list has been read to its end. Set only
    /// while it is still being compared with an earlier list to find deleted objects.
    after_sweep: Option<WatchPosition>,
    /// True if the API server has answered anything since this core began to follow the Ingestor's objects.
    has_answered: bool,
    /// `resourceVersion` that the API server last named as the current one of the followed objects.
    server_version: Version,
    /// True if the API server has allowed this source to watch its objects, as far as is known.
    is_watch_granted: bool,
    /// Why the Ingestor's objects can't be followed, such as a missing right or an API server that doesn't answer.
    /// `None`: nothing is in the way.
    api_trouble: Option<Trouble>,
    /// Why the journal doesn't take the changed objects as events; `None`: it does.
    journal_trouble: Option<Trouble>,
    /// Number of failed requests to the API server in a row. The next two fields also count failures in a row:
    /// `refusals` the batches that the journal didn't take, and `forgotten` the requests for changes or lists that
    /// the API server didn't have any more.
    api_failures: u32,
    journal_failures: u32,
    expirations: u32,
}

impl Feed {
    /// Creates a `Feed`, which follows the Kubernetes objects of one kind. It continues from `progress`, which says
    /// how far their changes were read before, maybe by another core.
    #[must_use]
    pub fn new(following: Following, progress: Progress) -> Self {
        let is_new = progress.place.is_none();
        Self {
            following,
            inherited_position: progress.place.clone(),
            position: progress.place.clone(),
            complete_at: progress.time,
            progress,
            step: Step::GetVersion,
            buffer: Buffer::default(),
            in_flight: None,
            page_limit: FIRST_PAGE_LIMIT,
            is_gap_recorded: false,
            sweep: None,
            swept_version: None,
            after_sweep: None,
            has_answered: false,
            server_version: 0,
            // A source that begins now asks for no version that could be forgotten.
            is_watch_granted: is_new,
            api_trouble: None,
            journal_trouble: None,
            api_failures: 0,
            journal_failures: 0,
            expirations: 0,
        }
    }

    // === what to do ===

    /// Returns the next request for the API server, if one is due. The caller must pass in its answer before it
    /// gets another request.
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
        self.buffer.objects.len() < MOST_OBJECTS && self.buffer.bytes < MOST_BYTES
    }

    /// Returns the next changed objects, which the journal is to store as events, in their order. `None`: there are
    /// none, or the journal hasn't answered the previous batch yet.
    pub fn take_batch(&mut self) -> Option<Vec<Object>> {
        if self.in_flight.is_some() || self.buffer.objects.is_empty() {
            return None;
        }
        let Buffer {
            objects,
            checkpoint,
            ..
        } = std::mem::take(&mut self.buffer);
        self.in_flight = Some((u64::try_from(objects.len()).unwrap_or(u64::MAX), checkpoint));
        Some(objects)
    }

    /// Returns when to call `on_tick` and then `next_request`, even if the API server sends nothing until then. The first
    /// checks how long a watch has been open, and the second returns the next request. `None`: there is no such
    /// time.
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

    /// Returns the position up to which the journal has all changes of the followed objects, so that another core
    /// can continue from there. It comes with the number of changes that were sent, and of periods in which some
    /// may have been missed.
    #[must_use]
    pub const fn progress(&self) -> &Progress {
        &self.progress
    }

    #[must_use]
    pub fn standing(&self) -> FeedState {
        match (
            self.api_trouble.as_ref().or(self.journal_trouble.as_ref()),
            self.step,
        ) {
            (Some(trouble), _) => FeedState::Stands(trouble.clone()),
            (None, Step::Watching { .. }) if self.is_watch_granted => FeedState::Follows,
            (None, _) if self.has_answered => FeedState::CatchesUp,
            (None, _) => FeedState::Begins,
        }
    }

    // === answers of the API server ===

    /// Processes the answer to [`Ask::GetVersion`]: the API server's current `resourceVersion`.
    pub fn on_current_version(&mut self, now: Now, version: Version) {
        self.has_answered = true;
        self.server_version = version;
        self.step = Step::Continue;
        let newest_seen = self.position.as_ref().map_or(0, WatchPosition::newest);
        let was_restored = newest_seen > version;
        if was_restored {
            self.record_gap(now, Missed::Restored);
            self.reset_sweep();
        }
        if was_restored || self.position.is_none() {
            let position = match self.following.initial {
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
        if let Step::Watching { opened_at, .. } = self.step
            && now.instant.saturating_duration_since(opened_at) > API_BACKOFF.1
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
            Failure::Denied { missing } => self.step = Step::Discover(missing),
            Failure::TooLong if self.page_limit > 1 => {
                self.page_limit = (self.page_limit / PAGE_SHRINK_FACTOR).max(1);
                self.step = Step::Continue;
            }
            Failure::TooLong => {
                let message = format!("one of them has more than {LONGEST_PAGE} bytes");
                self.stall(now, Trouble::Refused(message));
            }
            Failure::Refused(message) => self.stall(now, Trouble::Refused(message)),
            Failure::Lost { message, wait } => {
                self.api_failures = self.api_failures.saturating_add(1);
                if self.api_failures >= REPORT_FAILURES_FROM {
                    self.api_trouble = Some(Trouble::Lost(message));
                }
                let delay = backoff(self.api_failures, API_BACKOFF, jitter);
                self.step = Step::Waiting(now.instant + delay.max(wait.unwrap_or_default()));
            }
        }
    }

    /// Processes the answer to [`Ask::Discover`]: whether the API server has the kind for which a request was denied.
    pub fn on_discovery(&mut self, now: Now, discovery: Found) {
        let Step::AwaitsDiscovery(verb) = self.step else {
            return;
        };
        let within_namespace = self.following.scope == Scope::Namespace;
        let trouble = match discovery {
            Found::Nothing => Trouble::NoKind,
            Found::Unwatchable => Trouble::Unwatchable,
            Found::Kind { namespaced: false } if within_namespace => Trouble::NoNamespace,
            Found::Kind { .. } => Trouble::Forbidden(verb),
        };
        self.stall(now, trouble);
    }

    // === answers of the journal ===

    /// Records that the journal has stored the batch of objects, except `too_large` ones that are larger than an
    /// event may be.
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

    /// Handles a batch of objects that the journal didn't take, or not all of it. Everything that was read ahead is
    /// dropped, and read again later.
    pub fn on_append_failed(&mut self, now: Now, trouble: Trouble, jitter: f64) {
        self.in_flight = None;
        self.buffer = Buffer::default();
        self.position.clone_from(&self.progress.place);
        self.complete_at = self.progress.time;
        self.reset_sweep();
        self.journal_failures = self.journal_failures.saturating_add(1);
        if self.journal_failures >= REPORT_REFUSALS_FROM {
            self.journal_trouble = Some(trouble);
        }
        let wait = backoff(self.journal_failures, JOURNAL_BACKOFF, jitter);
        self.step = Step::Waiting(now.instant + wait);
    }

    // === progress ===

    fn buffer_object(&mut self, object: Object) {
        self.buffer.bytes += object.body.len();
        self.buffer.objects.push(object);
    }

    fn advance_to(&mut self, now: Now, position: WatchPosition) {
        let is_catching_up =
            matches!(&position, WatchPosition::Within(list) if list.above.is_some());
        let time = self
            .complete_at
            .filter(|_| is_catching_up)
            .unwrap_or(now.wall);
        (self.position, self.complete_at) = (Some(position.clone()), Some(time));
        self.buffer.checkpoint = Some((position, time));
        self.commit_if_idle();
    }

    /// Moves `progress` to the position up to which the source has read, if no object before it still waits for the
    /// journal.
    fn commit_if_idle(&mut self) {
        if self.in_flight.is_none()
            && self.buffer.objects.is_empty()
            && let Some(checkpoint) = self.buffer.checkpoint.take()
        {
            self.journal_trouble = None;
            self.commit(Some(checkpoint));
        }
    }

    fn commit(&mut self, checkpoint: Option<Checkpoint>) {
        if let Some((position, time)) = checkpoint {
            (self.progress.place, self.progress.time) = (Some(position), Some(time));
        }
    }

    fn record_gap(&mut self, now: Now, missed: Missed) {
        let gap = Gap {
            missed,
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

    fn stall(&mut self, now: Now, trouble: Trouble) {
        self.api_trouble = Some(trouble);
        self.step = Step::Waiting(now.instant + STALLED_WAIT);
    }
}
