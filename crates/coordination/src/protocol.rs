//! Deliberate mistakes for tests. Each breaks one rule of the coordination at the very line that keeps it, to prove
//! that the simulator would notice.
//!
//! Outside tests there are none, and `planted!` is `false` at compile time.

/// Deliberate mistake for tests: each variant breaks one rule of the coordination between replicas.
#[cfg(any(test, feature = "testing"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mutation {
    /// Planted bug for tests: the leader renews its Lease without a `resourceVersion`, and overwrites the holder.
    RenewWithoutCas,
    /// Planted bug for tests: a replica takes the leader Lease without a `resourceVersion`, as the crate
    /// `kube-leader-election` does. So it may overwrite another replica that has just taken the Lease.
    TakeByPatch,
    /// Planted bug for tests: a replica compares the time in a Lease with its own clock to decide whether the Lease has
    /// expired, although the clocks of two machines may differ.
    WallClocks,
    /// Planted bug for tests: the leader gives a bucket to its next owner before the present one has stopped.
    SkipAcknowledgement,
    /// Planted bug for tests: the next owner of a bucket starts work when the
    /// present one reports that it has stopped, before the ShardMap gives it the bucket.
    StartOnAcknowledgement,
    /// Planted bug for tests: a replica declares another one dead even if that one has renewed its member Lease
    /// meanwhile. The correct write names the version of the Lease that was read, and so fails.
    MarkWithoutVersion,
    /// Planted bug for tests: a replica that was declared dead goes on under the same identity `pod#incarnation`. The
    /// correct code raises the incarnation, so that nobody takes the replica for the dead one.
    MarkedGoesOn,
    /// Planted bug for tests: a new leader derives the number of its leadership (the term) from the leader Lease alone.
    /// If the Lease was deleted, the ShardMap or an earlier leadership may already have that number.
    TermFromLeaseAlone,
    /// Planted bug for tests: a recreated ShardMap begins at version 1.
    VersionRestarts,
    /// Planted bug for tests: a restarted process reuses the identity `pod#incarnation` in the pod's member Lease. The
    /// correct code raises the incarnation by one.
    IncarnationReused,
    /// Planted bug for tests: one vote is enough to declare a replica dead.
    MinorityMarks,
    /// Planted bug for tests: a replica takes the Leases of others for expired
    /// although it had no contact with the API server, and so couldn't see that they were renewed.
    ClocksRunThroughOutage,
    /// Planted bug for tests: messages are accepted from a replica that was declared dead or replaced.
    OldMessageAccepted,
    /// Planted bug for tests: workers go on writing while the pod can't confirm that it still owns its buckets.
    GateStaysOpen,
    /// Planted bug for tests: an owner that has stopped work on a bucket, so that
    /// another replica can take it, starts again before the move is over.
    ResumesWhileMoving,
    /// Planted bug for tests: a replica follows a ShardMap that is older than one seen before.
    OlderMapFollowed,
    /// Planted bug for tests: a lost answer of the API server counts as success.
    UnknownIsDone,
    /// Planted bug for tests: a replica that has answered that it lives is declared dead all the same.
    AnswerIgnored,
    /// Planted bug for tests: a draining pod leaves the fleet before other pods have taken its buckets.
    EarlyGoodbye,
    /// Planted bug for tests: a deposed leader may become leader again at once, before the leader Lease expires.
    NoDamping,
    /// Planted bug for tests: a replica doesn't tell the leader that a journal or a status has refused its write. So
    /// the bucket gets no new epoch (fencing token) under which the writes would be accepted.
    FencedUntold,
    /// Planted bug for tests: a bucket changes its owner but not its epoch, so the old owner's writes aren't refused.
    EpochKept,
}

#[cfg(any(test, feature = "testing"))]
impl Mutation {
    pub const ALL: [Self; 22] = [
        Self::RenewWithoutCas,
        Self::TakeByPatch,
        Self::WallClocks,
        Self::SkipAcknowledgement,
        Self::StartOnAcknowledgement,
        Self::MarkWithoutVersion,
        Self::MarkedGoesOn,
        Self::TermFromLeaseAlone,
        Self::VersionRestarts,
        Self::IncarnationReused,
        Self::MinorityMarks,
        Self::ClocksRunThroughOutage,
        Self::OldMessageAccepted,
        Self::GateStaysOpen,
        Self::ResumesWhileMoving,
        Self::OlderMapFollowed,
        Self::UnknownIsDone,
        Self::AnswerIgnored,
        Self::EarlyGoodbye,
        Self::NoDamping,
        Self::FencedUntold,
        Self::EpochKept,
    ];
}

/// Rules for the coordination between replicas. In tests one of them can be broken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protocol {
    #[cfg(any(test, feature = "testing"))]
    broken: Option<Mutation>,
}

#[cfg(any(test, feature = "testing"))]
impl Protocol {
    /// Creates the rules for the coordination with one deliberate mistake, for a test.
    #[must_use]
    pub const fn with(broken: Mutation) -> Self {
        Self {
            broken: Some(broken),
        }
    }

    pub(super) fn has(self, mutation: Mutation) -> bool {
        self.broken == Some(mutation)
    }
}

/// Returns whether a test has planted this mistake in the coordination: `planted!(protocol, Name)`.
macro_rules! planted {
    ($protocol:expr, $name:ident) => {{
        #[cfg(any(test, feature = "testing"))]
        let planted = $protocol.has($crate::protocol::Mutation::$name);
        #[cfg(not(any(test, feature = "testing")))]
        let planted = {
            let _: $crate::protocol::Protocol = $protocol;
            false
        };
        planted
    }};
}
pub(super) use planted;
