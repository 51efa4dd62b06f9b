//! Marks the places at which a simulation can switch wrong logic on, to show that it finds the mistake.

/// Wrong logic that a simulation must find. A misspelt one fails to compile, in the product and in the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mistake {
    // The ring and the choice of a journal
    FreezeCountsAsStall,
    ReturningCountsAsOutage,
    RingWaitsOneSecond,
    StalledOwnerMeansOwnJournal,
    UnseenMeansDeleted,
    WaitingCountsAsStall,
    // Commits to the store
    AnswerBeforeCommit,
    BurstsFillCommits,
    HistoryCommitsOneByOne,
    LargeWritesTakeNoTurns,
    NoEarlyRepeat,
    // Moves between journals
    MarksBeforeAppend,
    MoveAppendsOnlyLastEvent,
    MoveLeavesSourceUnmarked,
    StopLeavesLocalEvents,
    // Order
    AcceptsBeforeCoresKnow,
    InvalidEntryLosesKey,
    MovesOrderedQueues,
    // Purges and erasure
    ErasureSkipsDeadLetters,
    ErasureSkipsHistory,
    FailedDeletionCountsAsDone,
    PurgeEndsBeforeCheckpoint,
    PurgeIgnoresAge,
    // Remembered ids
    FailedIdWriteCountsAsScan,
    IdFileGoesBeforeCopies,
    IdsAreCopiedAgain,
    IdsAreUnsynced,
    OpensWithoutIdFiles,
    PurgeSkipsIdFiles,
    StaleIdFileIsTrusted,
    SubscribersIdsAreEvicted,
    UnfinishedIdIsFiled,
    // Summaries of the history
    BuildOutlivesErasure,
    CompanionIsUnsynced,
    DamagedFileIsCovered,
    NeighboursAreIgnored,
    OnlyWholeIdsAreHashed,
    RemovalKeepsSummary,
    RewriteKeepsSummary,
    TailsAreIgnored,
    // The fan-out of shared events
    BatchBeforeListing,
    CursorsGoBeforeConversion,
    DropsWhatNobodyGot,
    FailingWhenPasses,
    FullTeamGivesWay,
    GivenUpStaysQueued,
    HandoverSkipsConsent,
    HandoverSkipsUid,
    HourRunsForDeniedRoster,
    MarksIgnoreCursor,
    MarksPassUnreadEvent,
    NameGoesBeforeCopy,
    NamedEventIsJudgedAgain,
    SentDespiteTeamBehind,
    UnreadableNamesMeanAll,

    // Amendments of waiting events
    AmendmentIgnoresOutcomes,
    AmendmentNeedsOldLocation,
    AmendmentNeedsShare,
    LetterKeepsStaleNames,
}

/// Returns whether this thread's simulation has planted this mistake. A release build has no simulation.
#[inline]
#[must_use]
#[cfg_attr(
    not(any(test, feature = "testing")),
    expect(unused_variables, reason = "only a simulation reads it")
)]
pub fn is_planted(mistake: Mistake) -> bool {
    #[cfg(any(test, feature = "testing"))]
    if crate::testing::simulation::has_mistake(mistake) {
        return true;
    }
    false
}
