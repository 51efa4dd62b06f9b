//! Defines the input and the result of the assignment of buckets to pods, which connect the leader with the
//! consistent-hash ring.

use std::{collections::BTreeMap, sync::Arc};

use super::names::Holder;
use base::Bucket;

/// A pod that may own buckets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    /// Zone of the pod; empty if unknown. Pods in one zone may fail together.
    pub zone: Arc<str>,
    /// Region of the pod. Buckets are assigned within one region, so all candidates in one [`Wanted`], the input
    /// for an assignment, have the same region.
    pub region: Arc<str>,
    /// Share of the load relative to the other pods; with 0 the pod gets nothing.
    pub weight: u32,
    /// Build of the pod's program. If several pods have room for a bucket, those with the newest build are
    /// preferred ([`super::names::newer`]).
    pub build: Arc<str>,
}

/// Policy for pods that have too much load: they give buckets to other pods, or keep them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Balance {
    #[default]
    Free,
    /// Pods with too much load keep their buckets; a bucket moves only if its owner is gone or gives it away. This
    /// applies during a rolling update ([`super::assign::rolling`]), because the bucket might get to an old pod and
    /// move again when that pod is replaced. The leader limits the time, since an update may get stuck half-way.
    Held,
}

/// Input for the assignment of buckets to pods. Equal inputs give byte-equal results.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Wanted {
    pub buckets: u16,
    /// Pods that may own buckets: Active members that are Ready.
    pub candidates: BTreeMap<Holder, Candidate>,
    /// Present owner of each bucket. It may be a pod that can't keep the bucket, for example because the pod is
    /// dead; otherwise the bucket usually stays there. A bucket that is moving to another pod counts as that pod's
    /// already.
    pub current: BTreeMap<Bucket, Holder>,
    /// Zones of the pods that are about to lose their buckets, for example because they are dead, as far as the
    /// zones are known. The next owner of such a bucket is preferably in another zone, since the whole zone may
    /// have failed. The bucket's standby pod, which has filled its caches for the bucket, was chosen by the same
    /// rule, so the bucket goes to it.
    pub zones: BTreeMap<Holder, Arc<str>>,
    /// Load of each bucket: its events a second, or the number of its Ingestors if that is more. A bucket that
    /// isn't listed has no load. Such buckets are divided among the pods separately, so that each pod gets its
    /// share of them too.
    pub loads: BTreeMap<Bucket, u32>,
    pub balance: Balance,
    /// Minimum gain for which a bucket moves to balance the load, in percent of the mean load, so that small
    /// changes of the load move nothing. The gain is the load of the present owner before the move, less the load
    /// of the next owner after it.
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

#[doc(hidden)]
pub use Placement as Place;

/// Owner and standby pod of every bucket; empty if no pod may own buckets.
pub type Layout = BTreeMap<Bucket, Placement>;

/// Function that chooses an owner and a standby pod for every bucket. Its result must depend on the argument alone.
pub type Assign = fn(&Wanted) -> Layout;
