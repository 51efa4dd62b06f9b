//! Defines the input and the result of the assignment of buckets to pods.

use std::{collections::BTreeMap, sync::Arc};

use super::names::Holder;
use base::Bucket;

/// A pod that may own buckets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    /// Zone of the pod; empty if unknown. Pods in one zone may fail together.
    pub zone: Arc<str>,
    /// Region of the pod. Buckets are assigned within one region, so all candidates in one [`Wanted`] have the same.
    pub region: Arc<str>,
    /// Share of the load relative to the other pods; with 0 the pod gets nothing.
    pub weight: u32,
    /// Build that the pod runs. Among pods with room for a bucket, the newest is preferred ([`super::names::newer`]).
    pub build: Arc<str>,
}

/// Policy for pods that have too much load: they give buckets to other pods, or keep them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Balance {
    #[default]
    Free,
    /// Rebalancing is paused: overloaded pods keep their buckets. This applies for a limited time during a rolling
    /// update ([`super::assign::rolling`]), because a bucket that went to an old pod would have to move again.
    Held,
}

/// Input for the assignment of buckets to pods. Equal inputs give byte-equal results.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Wanted {
    pub buckets: u16,
    /// Pods that may own buckets: Active members that are Ready.
    pub candidates: BTreeMap<Holder, Candidate>,
    /// Present owner of each bucket, perhaps a dead pod. A bucket that is moving counts as its next owner's already.
    pub current: BTreeMap<Bucket, Holder>,
    /// Known zones of the pods that lose their buckets, such as dead ones. The next owner is preferably in another
    /// zone, since the whole zone may have failed. The standby was chosen by the same rule, so it gets the bucket.
    pub zones: BTreeMap<Holder, Arc<str>>,
    /// Load of each bucket: its events a second, or the number of its Ingestors if that is more. Buckets that aren't
    /// listed are idle, and are divided among the pods separately, so that each pod gets its share of them too.
    pub loads: BTreeMap<Bucket, u32>,
    pub balance: Balance,
    /// Minimum gain for which a bucket moves, in percent of the mean load, so that small changes move nothing. The gain
    /// is the present owner's load before the move, less the next owner's load after it.
    pub gain_percent: u32,
}

/// The two pods that the assignment chooses for a bucket: its owner, and the pod that takes over if the owner dies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Placement {
    /// Pod that should own the bucket.
    pub owner: Holder,
    /// Pod that takes the bucket when the owner dies. `None`: there is no other candidate.
    pub standby: Option<Holder>,
}

/// Owner and standby pod of every bucket; empty if no pod may own buckets.
pub type Layout = BTreeMap<Bucket, Placement>;

/// Function that chooses an owner and a standby pod for every bucket. Its result must depend on the argument alone.
pub type Assign = fn(&Wanted) -> Layout;
