//! Tracks which buckets (shards) this core works on, and their state in each journal. It does no I/O.
//!
//! ```text
//!              own                  release              the last hold and queue end
//!   nothing ─────────▶ working ──────────────▶ releasing ─────────────────────────▶ Released
//!      ▲               ▲    │ own, higher: the claims rise, log by log, without a pause
//!      │               └────┘                 │
//!      └────────── drop, another life ────────┘
//! ```
//!
//! A bucket is claimed in each journal separately. A journal that refuses a claim or a commit ends the bucket's work in
//! that journal only, until the bucket is owned anew under a higher epoch.
//!
//! Steps to take are returned as [`Action`]s, in order. Notices wait in an outbox,
//! from which a `Released` is withdrawn if the bucket is owned again or dropped before it was sent.

mod holds;
mod work;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use base::{Bucket, Epoch, Holder, LogId};
use journal::{Claim, Fenced};

use self::work::{BucketState, Buckets, ClaimState, Releasing};

/// How long a release waits for a journal that can't be reached. Uncommitted events stay for the next owner.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// Report of the engine to the `coordination` crate, which decides who owns which bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// Nothing of the bucket is in flight any more, and the outcomes of all finished events are stored.
    Released {
        bucket: Bucket,
        /// Epoch that the request to release the bucket named.
        epoch: Epoch,
    },
    /// A journal or a status names another core as the bucket's newer owner, and refuses this core's writes.
    Fenced {
        bucket: Bucket,
        /// Fencing token of the newer owner. Even if it equals this core's token, the other core counts as newer.
        epoch: Epoch,
        /// Name of the core that owns the bucket now.
        holder: Holder,
    },
    /// The load of each owned bucket: its events a second, smoothed, and at least the number of its Ingestors.
    Load(Vec<(Bucket, u32)>),
}

/// Next step for the events of one bucket in one journal, after the bucket's ownership has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    /// Begin to process the events of the bucket's Ingestors, since the journal has agreed to that.
    Begin(LogId, Bucket),
    /// Fetch nothing new for the bucket's Ingestors, and finish what is in flight.
    Drain(LogId, Bucket),
    /// Stop the queues of the bucket's Ingestors at once, and tell the journal that this core gives the bucket up.
    Stop(LogId, Bucket),
}

#[derive(Debug, Default)]
pub(super) struct OwnedBuckets {
    holder: Option<Holder>,
    buckets: Buckets,
    /// Journals with an open subscription, each with that subscription's number.
    sessions: BTreeMap<LogId, u64>,
    last_session: u64,
    last_acquisition_id: u64,
    /// Number of holds on each bucket that has any. They outlast a drop of the bucket, as their loops do.
    holds: BTreeMap<Bucket, usize>,
    outbox: VecDeque<Notice>,
}

/// A period in which this core owns a bucket. `acquisition_id` tells two periods with the same epoch apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BucketOwnership {
    pub(super) epoch: Epoch,
    acquisition_id: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ClaimRejection {
    pub(super) actions: Vec<Action>,
    /// True if the journal has accepted another core as a newer owner of the bucket.
    pub(super) is_superseded: bool,
    /// True if the journal refuses although it knows no newer owner. The core asks again after a while.
    pub(super) needs_retry_delay: bool,
}

impl OwnedBuckets {
    pub(super) const fn holder(&self) -> Option<&Holder> {
        self.holder.as_ref()
    }

    /// Sets the name under which this core owns buckets; `None`: it may own none. Drops all buckets and sessions.
    pub(super) fn set_holder(&mut self, holder: Option<Holder>) -> Vec<Action> {
        self.holder = holder;
        self.outbox.clear();
        self.sessions.clear();
        let dropped = std::mem::take(&mut *self.buckets).into_iter();
        dropped
            .flat_map(|(bucket, state)| state.stop_actions(bucket))
            .collect()
    }

    /// Starts to own a bucket under `epoch` (its fencing token), or raises the epoch of an owned one. Returns the
    /// actions that stop a release under way. Does nothing while this core has no identity (`holder`).
    pub(super) fn acquire(&mut self, bucket: Bucket, epoch: Epoch) -> Vec<Action> {
        if self.holder.is_none() {
            return Vec::new();
        }
        let mut actions = Vec::new();
        if let Some(state) = self.buckets.get_mut(&bucket) {
            if state.releasing.is_none() {
                state.raise_epoch(epoch);
                return actions;
            }
            // Abort the release and start afresh. The journals then list the bucket's Ingestors with events again,
            // which restarts the tasks that have ended.
            actions = self.drop_bucket(bucket);
        }
        self.unqueue_released_notice(bucket);
        self.last_acquisition_id += 1;
        self.buckets
            .insert(bucket, BucketState::new(epoch, self.last_acquisition_id));
        actions
    }

    /// Begins to hand a bucket over: returns a `Drain` for each journal in which it is worked on. Once no work is left,
    /// one `Released` notice is queued for the coordination, however often this is called.
    pub(super) fn release(&mut self, bucket: Bucket, epoch: Epoch, now: Instant) -> Vec<Action> {
        let Some(state) = self.buckets.get_mut(&bucket) else {
            self.unqueue_released_notice(bucket);
            self.outbox.push_back(Notice::Released { bucket, epoch });
            return Vec::new();
        };
        if state.releasing.is_some() {
            return Vec::new();
        }
        state.releasing = Some(Releasing {
            epoch,
            started_at: now,
        });
        let mut actions = state.drain_actions(bucket);
        actions.extend(self.finish_release_if_idle(bucket));
        actions
    }

    /// Abandons a bucket without waiting for writes under way. Returns the actions that stop its work in each journal.
    pub(super) fn drop_bucket(&mut self, bucket: Bucket) -> Vec<Action> {
        self.unqueue_released_notice(bucket);
        let dropped = self.buckets.remove(&bucket);
        dropped.map_or_else(Vec::new, |state| state.stop_actions(bucket).collect())
    }

    /// Removes the bucket's `Released` notice from the outbox, if it wasn't sent yet.
    fn unqueue_released_notice(&mut self, withdrawn: Bucket) {
        self.outbox.retain(
            |notice| !matches!(notice, Notice::Released { bucket, .. } if *bucket == withdrawn),
        );
    }

    // === journals ===

    /// Records that a subscription to a journal is open, and returns its number.
    pub(super) fn open_session(&mut self, journal: LogId) -> u64 {
        self.last_session += 1;
        self.sessions.insert(journal, self.last_session);
        self.last_session
    }

    /// Records that a subscription to a journal is over. Does nothing if the journal has a newer one.
    pub(super) fn close_session(&mut self, journal: LogId, session: u64) -> Vec<Action> {
        if self.sessions.get(&journal) != Some(&session) {
            return Vec::new();
        }
        self.sessions.remove(&journal);
        let mut actions = Vec::new();
        let buckets: Vec<Bucket> = self.buckets.keys().copied().collect();
        for bucket in buckets {
            let state = self.buckets.get_mut(&bucket);
            if state.is_some_and(|state| state.claims.remove(&journal).is_some()) {
                actions.push(Action::Stop(journal, bucket));
                actions.extend(self.finish_release_if_idle(bucket));
            }
        }
        actions
    }

    /// Returns the claims (requests to be a bucket's owner) to send to a journal, for new buckets and raised epochs,
    /// and marks them as pending. The caller passes the answer to [`Self::on_claims_answered`] before the next call.
    pub(super) fn begin_missing_claims(&mut self, journal: LogId, session: u64) -> Vec<Claim> {
        if self.sessions.get(&journal) != Some(&session) {
            return Vec::new();
        }
        let mut claims = Vec::new();
        let owned = self.buckets.iter_mut();
        for (bucket, state) in owned.filter(|(_, state)| state.releasing.is_none()) {
            let epoch = state.epoch;
            let previous = match state.claims.get(&journal) {
                None => None,
                Some(ClaimState::Accepted(accepted_epoch)) if *accepted_epoch < epoch => {
                    Some(*accepted_epoch)
                }
                Some(
                    ClaimState::Accepted(_) | ClaimState::Pending { .. } | ClaimState::Refused,
                ) => continue,
            };
            state.set_claim(journal, Some(ClaimState::Pending { epoch, previous }));
            claims.push(Claim {
                bucket: *bucket,
                epoch: Some(epoch),
            });
        }
        claims
    }

    /// Applies a journal's answer to this core's `claims` of bucket ownership, and returns the actions that follow.
    /// `refused` is `None` if the call failed. An answer from an outdated subscription (`session`) is ignored.
    pub(super) fn on_claims_answered(
        &mut self,
        journal: LogId,
        session: u64,
        claims: &[Claim],
        refused: Option<&[Fenced]>,
    ) -> Vec<Action> {
        if self.sessions.get(&journal) != Some(&session) {
            return Vec::new();
        }
        let refusals = refused.into_iter().flatten();
        let refusals: BTreeMap<_, _> = refusals.map(|fenced| (fenced.bucket, fenced)).collect();
        let mut actions = Vec::new();
        for claim in claims {
            let bucket = claim.bucket;
            let Some(fenced) = refusals.get(&bucket) else {
                let granted = refused.is_some();
                actions.extend(self.settle_claim(journal, claim, granted));
                actions.extend(self.finish_release_if_idle(bucket));
                continue;
            };
            if let Some(previous) = self.previous_epoch_if_pending(journal, claim)
                && let Some(state) = self.buckets.get_mut(&bucket)
            {
                state.set_claim(journal, previous.map(ClaimState::Accepted));
                actions.extend(self.on_fenced(journal, fenced).actions);
            }
        }
        actions
    }

    /// Looks up a claim that awaits the journal's answer. Returns `None` if `claim` isn't pending, `Some(None)` if it
    /// is the bucket's first claim there, and `Some(Some(epoch))` if it raises an accepted `epoch`.
    #[expect(
        clippy::option_option,
        reason = "not pending; a first claim; a claim that raises the epoch"
    )]
    fn previous_epoch_if_pending(&self, journal: LogId, claim: &Claim) -> Option<Option<Epoch>> {
        match self.buckets.get(&claim.bucket)?.claims.get(&journal)? {
            ClaimState::Pending { epoch, previous } if Some(*epoch) == claim.epoch => {
                Some(*previous)
            }
            ClaimState::Pending { .. } | ClaimState::Accepted(_) | ClaimState::Refused => None,
        }
    }

    /// Settles a pending claim of bucket ownership that the journal has granted, or whose call failed. A failure leaves
    /// the previous epoch in force. Returns whether to `Begin` or `Stop` the bucket's work in that journal, if either.
    fn settle_claim(&mut self, journal: LogId, claim: &Claim, granted: bool) -> Option<Action> {
        let bucket = claim.bucket;
        let Some(previous_epoch) = self.previous_epoch_if_pending(journal, claim) else {
            // The bucket was dropped meanwhile. If it is owned again by now, it is claimed again.
            return Some(Action::Stop(journal, bucket));
        };
        let state = self.buckets.get_mut(&bucket)?;
        let epoch = if granted { claim.epoch } else { previous_epoch };
        // A bucket in release begins no new work, but keeps an earlier claim in order to drain.
        let is_wanted = state.releasing.is_none() || previous_epoch.is_some();
        let Some(epoch) = epoch.filter(|_| is_wanted) else {
            state.claims.remove(&journal);
            return Some(Action::Stop(journal, bucket));
        };
        state.claims.insert(journal, ClaimState::Accepted(epoch));
        previous_epoch
            .is_none()
            .then_some(Action::Begin(journal, bucket))
    }

    /// Handles a journal's refusal to treat this core as a bucket's owner, and stops the bucket's work there. If
    /// `fenced` names a newer owner, the claim stays refused. Otherwise it is forgotten, so that it is sent again.
    pub(super) fn on_fenced(&mut self, journal: LogId, fenced: &Fenced) -> ClaimRejection {
        let bucket = fenced.bucket;
        let is_superseded = self.report_if_superseded(bucket, fenced.epoch, &fenced.holder);
        let Some(state) = self.buckets.get_mut(&bucket) else {
            return ClaimRejection::default();
        };
        let claim = state.claims.get(&journal).copied();
        let was_active = claim.is_some_and(ClaimState::is_active);
        let next_claim = match claim {
            _ if is_superseded && state.releasing.is_none() => Some(ClaimState::Refused),
            // A pending first claim stays, since the refusal predates it. A pending claim that raises the epoch is
            // forgotten and sent again: the `Stop` below reaches the journal after that claim, and undoes it.
            Some(ClaimState::Pending { previous: None, .. }) if state.releasing.is_none() => claim,
            // The journal doesn't serve the bucket. Without a stored claim, the bucket is claimed again.
            Some(ClaimState::Accepted(_) | ClaimState::Refused | ClaimState::Pending { .. })
            | None => None,
        };
        state.set_claim(journal, next_claim);
        let mut actions = Vec::new();
        if was_active {
            actions.push(Action::Stop(journal, bucket));
        }
        actions.extend(self.finish_release_if_idle(bucket));
        ClaimRejection {
            actions,
            is_superseded,
            needs_retry_delay: !is_superseded
                && next_claim.is_none()
                && matches!(claim, Some(ClaimState::Accepted(_))),
        }
    }

    /// Returns whether a stored owner supersedes this core. If so, queues a `Fenced` notice, once for each owner.
    pub(super) fn report_if_superseded(
        &mut self,
        bucket: Bucket,
        epoch: Epoch,
        holder: &Holder,
    ) -> bool {
        if !self.is_superseded_by(bucket, epoch, holder) {
            return false;
        }
        let state = self.buckets.get_mut(&bucket);
        if state.is_some_and(|state| state.should_report_rival(epoch, holder)) {
            let holder = holder.clone();
            self.outbox.push_back(Notice::Fenced {
                bucket,
                epoch,
                holder,
            });
        }
        true
    }

    /// Returns whether an owner of a bucket has a higher epoch than this core, or the same one and another name.
    fn is_superseded_by(&self, bucket: Bucket, epoch: Epoch, holder: &Holder) -> bool {
        self.buckets.get(&bucket).is_some_and(|state| {
            let is_other_core = self.holder.as_ref() != Some(holder);
            epoch > state.epoch || (epoch == state.epoch && is_other_core)
        })
    }

    // === releasing ===

    /// Records that the tasks of a bucket in release have ended in one journal, and returns a `Stop` that gives up the
    /// ownership (claim) there. After the last journal, the bucket is released. A held bucket keeps its claims.
    pub(super) fn on_queues_ended(&mut self, journal: LogId, bucket: Bucket) -> Vec<Action> {
        let is_held = self.is_held(bucket);
        let Some(state) = self.buckets.get_mut(&bucket).filter(|_| !is_held) else {
            return Vec::new();
        };
        if state.releasing.is_none() || state.claims.remove(&journal).is_none() {
            return Vec::new();
        }
        let mut actions = vec![Action::Stop(journal, bucket)];
        actions.extend(self.finish_release_if_idle(bucket));
        actions
    }

    pub(super) fn is_releasing(&self) -> bool {
        self.buckets.values().any(|state| state.releasing.is_some())
    }

    /// Stops waiting for unreachable journals in bucket releases that began [`RELEASE_TIMEOUT`] ago, as if their tasks
    /// had ended. Returns the actions to run, and for each such journal the number of buckets that gave up on it.
    pub(super) fn expire_releases(
        &mut self,
        now: Instant,
        is_unreachable: impl Fn(LogId) -> bool,
    ) -> (Vec<Action>, BTreeMap<LogId, usize>) {
        let (mut actions, mut given_up) = (Vec::new(), BTreeMap::new());
        let is_overdue = |releasing: Releasing| {
            now.saturating_duration_since(releasing.started_at) >= RELEASE_TIMEOUT
        };
        let overdue: Vec<(LogId, Bucket)> = self
            .buckets
            .iter()
            .filter(|(_, state)| state.releasing.is_some_and(is_overdue))
            .filter(|(bucket, _)| !self.is_held(**bucket))
            .flat_map(|(bucket, state)| state.claims.keys().map(|journal| (*journal, *bucket)))
            .filter(|(journal, _)| is_unreachable(*journal))
            .collect();
        for (journal, bucket) in overdue {
            *given_up.entry(journal).or_default() += 1;
            actions.extend(self.on_queues_ended(journal, bucket));
        }
        (actions, given_up)
    }

    /// Completes a bucket's release once it has no active claim and no hold: drops the bucket and queues `Released`.
    fn finish_release_if_idle(&mut self, bucket: Bucket) -> Vec<Action> {
        let Some(state) = self.buckets.get(&bucket) else {
            return Vec::new();
        };
        let is_active = state.claims.values().any(|claim| claim.is_active());
        let Some(releasing) = state
            .releasing
            .filter(|_| !is_active && !self.is_held(bucket))
        else {
            return Vec::new();
        };
        let actions = self.drop_bucket(bucket);
        let epoch = releasing.epoch;
        self.outbox.push_back(Notice::Released { bucket, epoch });
        actions
    }

    // === what is known ===

    /// Returns the epoch for writes of the bucket's Ingestors; `None`: no write may begin.
    pub(super) fn epoch(&self, bucket: Bucket) -> Option<Epoch> {
        self.buckets.get(&bucket).and_then(BucketState::write_epoch)
    }

    /// Returns the epoch and acquisition of each owned bucket for which writes may begin. The map is cached.
    pub(super) fn writable_buckets(&mut self) -> Arc<BTreeMap<Bucket, BucketOwnership>> {
        self.buckets.writable_buckets()
    }

    pub(super) fn writable_set(&mut self) -> Arc<BTreeSet<Bucket>> {
        self.buckets.writable_set()
    }

    /// Queues a report of the owned buckets' loads. It replaces an earlier one that wasn't sent yet.
    pub(super) fn queue_load_notice(&mut self, loads: Vec<(Bucket, u32)>) {
        self.outbox
            .retain(|notice| !matches!(notice, Notice::Load(_)));
        self.outbox.push_back(Notice::Load(loads));
    }

    pub(super) fn pop_notice(&mut self) -> Option<Notice> {
        self.outbox.pop_front()
    }

    pub(super) fn has_notice(&self) -> bool {
        !self.outbox.is_empty()
    }
}

#[cfg(test)]
mod tests;
