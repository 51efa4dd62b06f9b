//! Lists the wrong logic that tests can switch on in this crate, at the places that `planted!` marks.

base::declare_mistakes! {
    ReturningCountsAsOutage,
    StalledOwnerMeansOwnJournal,
    UnseenMeansDeleted,
    WaitingCountsAsStall,
    FloorPassesOpenWrite,
    AnswersWithoutCopy,
    CopiesCommand,
    OneDestinationIsEnough,
    DeadLetterCountsAsFinished,
    FanOutCountsAsFinished,
    RepeatIsAnsweredAtOnce,
    KeeperAnswersBeforeSync,
    RetiredGatewayKeepsCopy,
    KeepsWithOtherOutputs,
    AnswersWhileCopying,
    CopyGetsKeepersTime,
    CopyIgnoresFastClock,
    CopyIgnoresSlowClock,
    IdleJournalTakesCopy,
    RefusalDiscardsEvent,
}
