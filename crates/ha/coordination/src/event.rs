//! Events that a replica reports to logs and metrics. Nothing else depends on them.

use std::sync::Arc;

use super::{names::Holder, records::Stage};
use base::{Bucket, Epoch};

/// Reason why a replica declared another one dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Evidence {
    /// All ports of the dead replica refuse connections from a majority of the voting replicas, this one included.
    Refused,
    /// The dead replica was asked whether it lives, and did not renew its Lease in time.
    Unanswered,
    /// The dead replica's Lease was unchanged for a whole Lease duration.
    Stale,
}

/// Reason why a replica must give up its identity `pod#incarnation`, and take the next incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Death {
    /// Another replica has declared this one dead, and has written that into this one's member Lease.
    Marked,
    /// This replica's member Lease names another process of the same pod, or a higher incarnation.
    Superseded,
    /// The ShardMap says that this replica is dead (Down), or lists its pod with a higher incarnation.
    Down,
    /// This replica's member Lease was gone and not renewed for a Lease duration: it may have been declared dead.
    Lost,
}

/// Reason why a replica has stopped being the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Deposed {
    /// The leader Lease names another replica, or none.
    Lost,
    /// The replica gave the leader Lease away.
    Released,
    /// The leader was declared dead, or replaced by another process.
    Died,
}

/// Reason why a message of another replica was ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageRejection {
    /// The sender belongs to another fleet.
    Fleet,
    /// The sender's protocol version differs by more than one.
    Protocol,
    /// The sender was declared dead, has left the fleet, or was replaced by a later incarnation.
    Incarnation,
    /// The message has an impossible value: a number above the maximum, or a bucket that doesn't exist.
    Malformed,
}

/// Event of a replica for logs and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// This replica is a member of the fleet under this identity: the API server has stored its Lease.
    Joined(Holder),
    /// This replica was declared dead or replaced, for this reason. It goes on under a new identity.
    Died(Death),
    Leads {
        term: u64,
    },
    /// This replica isn't the leader any more, for this reason.
    Deposed(Deposed),
    /// This replica could become leader at once, but waits for a while, because it was deposed as leader recently.
    Damped,
    /// This replica asks another one, which may be dead, whether it lives.
    Challenged(Holder),
    /// Another replica has answered the question whether it lives.
    Answered(Holder),
    /// This replica has declared another one dead, for this reason.
    Marked(Holder, Evidence),
    /// This leader has written a new version of the ShardMap.
    Wrote {
        version: u64,
        /// Number of buckets that got a new epoch, the fencing token by which writes of earlier owners are refused.
        issued: usize,
        /// Number of buckets that are on their way to another owner.
        moves: usize,
    },
    /// The API server refused a write, for this reason.
    WriteRefused(Arc<str>),
    /// The owner of a bucket that is to move to another replica did not stop its work on the bucket in time.
    Slow {
        bucket: Bucket,
        owner: Holder,
        /// Next stage of the bucket's move, which begins now: the owner is warned, or loses the bucket.
        stage: Stage,
    },
    /// The ShardMap is lost, and this leader creates it again.
    Healing {
        /// Highest version of the ShardMap that is known so far. 0: no replica remembers a ShardMap.
        highest: u64,
    },
    /// A bucket gets a new epoch (fencing token), because a journal or a status refuses writes under the old one.
    Reissued(Bucket),
    /// A journal or an Ingestor's status has an epoch so high that none is left above it. It must be created anew.
    EpochAtMaximum {
        bucket: Bucket,
        /// Epoch (fencing token) of the last write that the gateway's journal or the Ingestor's status has stored.
        epoch: Epoch,
    },
    /// The stored ShardMap is ignored: it is older than one seen before, or impossible. Reported once for each version.
    NotFollowed {
        version: u64,
    },
    /// A message of another replica was ignored. Reported once for each sender and reason.
    Ignored {
        from: Holder,
        why: MessageRejection,
    },
    /// A majority of the replicas can't reach this one, so its buckets move to others.
    Unreachable(Holder),
    /// The deadline for this replica's drain has passed before others took all of its buckets.
    DrainOverdue {
        /// Number of buckets that this replica still has.
        left: usize,
    },
}
