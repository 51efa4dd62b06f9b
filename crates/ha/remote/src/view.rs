//! A gateway's view of the `ShardMap`: who holds which bucket.
//!
//! The epochs stored in the log are what fences. The map only lets a gateway refuse a holder
//! earlier: when the fleet has replaced it already, but the next owner has not claimed here yet.

use std::fmt;

use tokio::sync::watch;

use base::{Bucket, Epoch, Holder};
use journal::Fenced;

/// Core that owns a bucket according to a `ShardMap`, the object with the owners of all buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketOwner {
    pub version: u64,
    pub holder: Holder,
    /// Version of the `ShardMap` that first gave the bucket to this core.
    pub epoch: Epoch,
}

/// Newest `ShardMap` that a gateway knows. It tells which core owns which bucket.
pub trait MapView: Send + Sync + fmt::Debug + 'static {
    /// Returns the owner of a bucket in the newest `ShardMap`. `None`: there is no map yet, or no owner.
    fn bucket(&self, bucket: Bucket) -> Option<BucketOwner>;

    /// Returns a counter that rises with every new `ShardMap`.
    fn changes(&self) -> watch::Receiver<u64>;
}

/// [`MapView`] of a gateway that has no `ShardMap`, and so refuses no bucket because of one.
#[derive(Debug, Default)]
pub struct NoMap {
    changes: watch::Sender<u64>,
}

impl MapView for NoMap {
    fn bucket(&self, _: Bucket) -> Option<BucketOwner> {
        None
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}

/// Returns a refusal if the `ShardMap` assigns the bucket to another core than the `claimant`. An epoch is the version
/// of the map that gave a core its bucket, and `owner.version` is that of the gateway's own map. If that is older than
/// `claimed_epoch`, it is outdated and refuses nothing.
#[must_use]
pub fn fenced_by_shard_map(
    owner: Option<BucketOwner>,
    claimant: &Holder,
    bucket: Bucket,
    claimed_epoch: Epoch,
) -> Option<Fenced> {
    let owner = owner?;
    (owner.version >= claimed_epoch.0 && owner.holder != *claimant).then_some(Fenced {
        bucket,
        epoch: owner.epoch,
        holder: owner.holder,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_newer_map_with_other_owner_refuses() {
        let (me, other) = (Holder("core-0#2".into()), Holder("core-1#1".into()));
        let named = |version, holder: &Holder| {
            Some(BucketOwner {
                version,
                holder: holder.clone(),
                epoch: Epoch(6),
            })
        };
        let refused = |named| fenced_by_shard_map(named, &me, Bucket(3), Epoch(7));
        assert_eq!(refused(None), None, "no map");
        assert_eq!(refused(named(6, &other)), None, "an older map");
        assert_eq!(refused(named(9, &me)), None, "it is named");
        let earlier = Holder("core-0#1".into());
        for (version, holder) in [(7, &other), (8, &other), (7, &earlier)] {
            let expected = Fenced {
                bucket: Bucket(3),
                epoch: Epoch(6),
                holder: holder.clone(),
            };
            assert_eq!(refused(named(version, holder)), Some(expected));
        }
    }
}
