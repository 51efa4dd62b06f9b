//! Lists the wrong logic that tests can switch on in this crate, at the places that `planted!` marks.

base::declare_mistakes! {
    BurstsFillCommits,
    LargeWritesTakeNoTurns,
    FailedIdWriteCountsAsScan,
    IdFileGoesBeforeCopies,
    IdsAreCopiedAgain,
    IdsAreUnsynced,
    OpensWithoutIdFiles,
    PurgeSkipsIdFiles,
    StaleIdFileIsTrusted,
    SubscribersIdsAreEvicted,
    UnfinishedIdIsFiled,
    AmendmentIgnoresOutcomes,
    AmendmentNeedsOldLocation,
    AmendmentNeedsShare,
    LetterKeepsStaleNames,
    BodyHasWrongLength,
    CarriedBodyLosesItsFlag,
    ReadersCountStoredBytes,
    StagesAfterRefusal,
    WholeListCanBeTorn,
}
