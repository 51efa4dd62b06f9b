//! Counts the holds on buckets. A hold delays its bucket's release, so that a loop can record how far it has come.
//!
//! A loop ends its hold within a time limit of its own. If it didn't, the leader would take the bucket all the same.

use base::{Bucket, Epoch, Holder};

use super::{Action, OwnedBuckets};

impl OwnedBuckets {
    /// Adds a hold. Returns false, and adds none, if no work may begin on the bucket.
    pub(crate) fn begin_hold(&mut self, bucket: Bucket) -> bool {
        let may_begin = self.epoch(bucket).is_some();
        if may_begin {
            *self.holds.entry(bucket).or_default() += 1;
        }
        may_begin
    }

    /// Removes a hold. After the last one, a release under way asks again whether the queues have ended.
    pub(crate) fn end_hold(&mut self, bucket: Bucket) -> Vec<Action> {
        if let Some(count) = self.holds.get_mut(&bucket).filter(|count| **count > 1) {
            *count -= 1;
            return Vec::new();
        }
        self.holds.remove(&bucket);
        let state = self.buckets.get(&bucket);
        let releasing = state.filter(|state| state.releasing.is_some());
        let mut actions = releasing.map_or_else(Vec::new, |state| state.drain_actions(bucket));
        actions.extend(self.finish_release_if_idle(bucket));
        actions
    }

    pub(super) fn is_held(&self, bucket: Bucket) -> bool {
        self.holds.contains_key(&bucket)
    }

    pub(crate) fn has_holds(&self) -> bool {
        !self.holds.is_empty()
    }

    /// Returns the owner in whose name a loop with a hold finishes. `None`: the bucket is lost.
    pub(crate) fn finishing_owner(&self, bucket: Bucket) -> Option<(Holder, Epoch)> {
        let epoch = self.buckets.get(&bucket)?.finishing_epoch()?;
        Some((self.holder.clone()?, epoch))
    }
}
