//! Keeps the state of each bucket (shard) that this core works on. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Instant,
};

use base::{Bucket, Epoch, Holder, LogId};

use super::{Action, BucketOwnership};

/// Limit of rival owners reported per bucket and epoch, since anybody who may edit statuses can invent them.
pub(super) const MAX_RIVALS_REPORTED: usize = 8;

/// Owned buckets. The other fields are caches for readers that ask several times a second; mutable access drops them.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    by_bucket: BTreeMap<Bucket, BucketState>,
    writable: Option<Arc<BTreeMap<Bucket, BucketOwnership>>>,
    writable_set: Option<Arc<BTreeSet<Bucket>>>,
}

impl Deref for Buckets {
    type Target = BTreeMap<Bucket, BucketState>;

    fn deref(&self) -> &Self::Target {
        &self.by_bucket
    }
}

impl DerefMut for Buckets {
    fn deref_mut(&mut self) -> &mut Self::Target {
        (self.writable, self.writable_set) = (None, None);
        &mut self.by_bucket
    }
}

impl Buckets {
    /// Returns the owned buckets that are neither in release nor fenced, and caches the map until a change.
    /// `acquisition_id` changes when a bucket is lost and regained, even under the same epoch.
    pub(super) fn writable_buckets(&mut self) -> Arc<BTreeMap<Bucket, BucketOwnership>> {
        let states = self.by_bucket.iter();
        let cached = self.writable.get_or_insert_with(|| {
            let writable = states.filter_map(|(bucket, state)| {
                let (epoch, acquisition_id) = (state.write_epoch()?, state.acquisition_id);
                Some((
                    *bucket,
                    BucketOwnership {
                        epoch,
                        acquisition_id,
                    },
                ))
            });
            Arc::new(writable.collect())
        });
        Arc::clone(cached)
    }

    /// Returns the keys of [`Self::writable_buckets`].
    pub(super) fn writable_set(&mut self) -> Arc<BTreeSet<Bucket>> {
        let writable = self.writable_buckets();
        let keys = || Arc::new(writable.keys().copied().collect());
        Arc::clone(self.writable_set.get_or_insert_with(keys))
    }
}

#[derive(Debug)]
pub(super) struct BucketState {
    pub(super) epoch: Epoch,
    pub(super) acquisition_id: u64,
    pub(super) releasing: Option<Releasing>,
    pub(super) claims: BTreeMap<LogId, ClaimState>,
    reported_owners: BTreeSet<(Epoch, Holder)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Releasing {
    /// Epoch in the request to release the bucket. The report of the release repeats it.
    pub(super) epoch: Epoch,
    pub(super) started_at: Instant,
}

/// State of this core's claim to a bucket in one journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimState {
    /// No answer yet. Meanwhile the work goes on under the `previous` claim's epoch, if there was one.
    Pending {
        epoch: Epoch,
        previous: Option<Epoch>,
    },
    Accepted(Epoch),
    /// The journal has accepted another owner of the bucket.
    Refused,
}

impl ClaimState {
    /// Returns whether the journal has accepted this core as the bucket's owner, under this epoch or a previous one.
    pub(super) const fn is_active(self) -> bool {
        match self {
            Self::Accepted(_) => true,
            Self::Pending { previous, .. } => previous.is_some(),
            Self::Refused => false,
        }
    }
}

impl BucketState {
    /// Creates the state of a newly owned bucket, which no journal knows yet. `acquisition_id` is unique in this core.
    pub(super) const fn new(epoch: Epoch, acquisition_id: u64) -> Self {
        Self {
            epoch,
            acquisition_id,
            releasing: None,
            claims: BTreeMap::new(),
            reported_owners: BTreeSet::new(),
        }
    }

    /// Raises the epoch, and ignores a lower one. Forgets the journals' refusals and the competing owners that were
    /// reported, so that the bucket is claimed again and conflicts are reported again under the new epoch.
    pub(super) fn raise_epoch(&mut self, epoch: Epoch) {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.reported_owners.clear();
            self.claims.retain(|_, claim| *claim != ClaimState::Refused);
        }
    }

    /// Returns whether to report this rival owner of the bucket to the `coordination` crate: once for each owner.
    pub(super) fn should_report_rival(&mut self, epoch: Epoch, holder: &Holder) -> bool {
        self.reported_owners.len() < MAX_RIVALS_REPORTED
            && self.reported_owners.insert((epoch, holder.clone()))
    }

    /// Returns the epoch for new writes; `None` during a release, or if a journal has accepted a newer owner.
    pub(super) fn write_epoch(&self) -> Option<Epoch> {
        let mut claims = self.claims.values();
        let is_refused = claims.any(|claim| *claim == ClaimState::Refused);
        (self.releasing.is_none() && !is_refused).then_some(self.epoch)
    }

    /// Returns the epoch for finishing work, also during a release; `None` if anything has named a newer owner.
    pub(super) fn finishing_epoch(&self) -> Option<Epoch> {
        self.reported_owners.is_empty().then_some(self.epoch)
    }

    pub(super) fn drain_actions(&self, bucket: Bucket) -> Vec<Action> {
        let active = self.claims.iter().filter(|(_, claim)| claim.is_active());
        active
            .map(|(journal, _)| Action::Drain(*journal, bucket))
            .collect()
    }

    pub(super) fn stop_actions(self, bucket: Bucket) -> impl Iterator<Item = Action> {
        let journals = self.claims.into_keys();
        journals.map(move |journal| Action::Stop(journal, bucket))
    }

    /// Records the state of this core's claim to own the bucket in one journal; `None` forgets the claim.
    pub(super) fn set_claim(&mut self, journal: LogId, claim: Option<ClaimState>) {
        match claim {
            Some(claim) => self.claims.insert(journal, claim),
            None => self.claims.remove(&journal),
        };
    }
}
