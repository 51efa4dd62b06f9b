//! Lists the wrong logic that tests can switch on in this crate, at the places that `planted!` marks.

base::declare_mistakes! {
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
}
