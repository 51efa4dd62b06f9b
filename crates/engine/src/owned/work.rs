//! Keeps the state of each bucket (shard) that this core works on. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Instant,
};

use base::{Bucket, Epoch, Holder, LogId};

use super::{Action, Tenure};

/// Maximum number of rival owners of one bucket that this core reports to the `coordination` crate at one epoch.
/// Anybody who may edit Ingestors' statuses can write any number of owners into them.
pub(super) const MAX_RIVALS_REPORTED: usize = 8;

/// Buckets whose events this core processes. `tenures` is a copy of the periods of ownership, for readers that ask
/// several times a second; it is dropped when a bucket may have changed, which happens every few hours.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    by_bucket: BTreeMap<Bucket, BucketState>,
    tenures: Option<Arc<BTreeMap<Bucket, Tenure>>>,
}

impl Deref for Buckets {
    type Target = BTreeMap<Bucket, BucketState>;

    fn deref(&self) -> &Self::Target {
        &self.by_bucket
    }
}

impl DerefMut for Buckets {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.tenures = None;
        &mut self.by_bucket
    }
}

impl Buckets {
    /// Returns this core's present period of ownership of each bucket, if it may begin writes for the bucket.
    pub(super) fn tenures(&mut self) -> Arc<BTreeMap<Bucket, Tenure>> {
        let all = self.by_bucket.iter();
        let cached = self.tenures.get_or_insert_with(|| {
            let tenures = all.filter_map(|(bucket, state)| {
                let (epoch, serial) = (state.write_epoch()?, state.serial);
                Some((*bucket, Tenure { epoch, serial }))
            });
            Arc::new(tenures.collect())
        });
        Arc::clone(cached)
    }
}

#[derive(Debug)]
pub(super) struct BucketState {
    pub(super) epoch: Epoch,
    /// Serial number of this period in which the core processes the bucket's events. No other period has it.
    pub(super) serial: u64,
    pub(super) releasing: Option<Releasing>,
    pub(super) claims: BTreeMap<LogId, ClaimState>,
    reported_rivals: BTreeSet<(Epoch, Holder)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Releasing {
    /// Epoch in the request to release the bucket. The report of the release repeats it.
    pub(super) epoch: Epoch,
    pub(super) since: Instant,
}

/// State of this core's claim to a bucket's events in one journal, from when the core first asks for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimState {
    /// The journal hasn't answered the claim of the bucket yet. `before` is the epoch of an earlier claim, under
    /// which the work goes on meanwhile; `None`: there was none.
    Pending {
        epoch: Epoch,
        previous: Option<Epoch>,
    },
    Accepted(Epoch),
    /// The journal has accepted another owner of the bucket.
    Refused,
}

impl ClaimState {
    /// Returns whether the journal has allowed this core to process the bucket's events.
    pub(super) const fn is_active(self) -> bool {
        match self {
            Self::Accepted(_) => true,
            Self::Pending { previous, .. } => previous.is_some(),
            Self::Refused => false,
        }
    }
}

impl BucketState {
    pub(super) const fn new(epoch: Epoch, serial: u64) -> Self {
        Self {
            epoch,
            serial,
            releasing: None,
            claims: BTreeMap::new(),
            reported_rivals: BTreeSet::new(),
        }
    }

    /// Raises the epoch under which this core owns the bucket, and ignores a lower one. Journals
    /// that refused the bucket's events are asked again, and rival owners of the bucket are reported again.
    pub(super) fn raise_epoch(&mut self, epoch: Epoch) {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.reported_rivals.clear();
            self.claims.retain(|_, claim| *claim != ClaimState::Refused);
        }
    }

    /// Returns whether to report this rival owner of the bucket to the `coordination` crate: once for each owner.
    pub(super) fn should_report_rival(&mut self, epoch: Epoch, holder: &Holder) -> bool {
        self.reported_rivals.len() < MAX_RIVALS_REPORTED
            && self.reported_rivals.insert((epoch, holder.clone()))
    }

    /// Returns the epoch under which this core may begin writes for the bucket. `None` while it is
    /// giving the bucket up, or if a journal has accepted a newer owner.
    pub(super) fn write_epoch(&self) -> Option<Epoch> {
        let is_refused = self
            .claims
            .values()
            .any(|claim| *claim == ClaimState::Refused);
        (self.releasing.is_none() && !is_refused).then_some(self.epoch)
    }

    pub(super) fn stop_actions(self, bucket: Bucket) -> impl Iterator<Item = Action> {
        self.claims
            .into_keys()
            .map(move |log| Action::Stop(log, bucket))
    }
}
