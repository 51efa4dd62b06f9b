//! Tests the crate on a store in memory. The simulation can plant mistakes in the code, which `planted!` asks for.

mod connections;
mod damage;
mod external;
mod fleet;
mod formats;
mod identities;
mod messages;
mod mistakes;
mod mock;
mod network;
mod permits;
mod ring;
mod scenes;
mod simulation;
mod takeovers;
mod wal;

use std::cell::Cell;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum Mistake: name {
        AnswerBeforePut,
        CommitOverwrites,
        RefusalMeansStored,
        LostAnswerMeansFenced,
        ConflictMeansFenced,
        NoSeal,
        SealOverwrites,
        RefusalMeansSealed,
        TakeWithoutCondition,
        ServeBeforeCheckpoint,
        CheckpointIgnoresRewrites,
        PacedCheckpointClaimsLaterCommits,
        CleanSeals,
        CleanBeforePublish,
        CleanLaterEpochs,
        CleanLaterCommits,
        CacheWithoutHash,
        RenewalWithoutBeat,
        LeaseFromAnswer,
        AvailableWhileSlow,
        OutageCountsAsSilence,
        ReleaseBeforeClose,
        ReleasedWaits,
        TakeBackAtOnce,
        NeverHandBack,
        AnybodyTakesReturned,
        FailedReadRestartsSilence,
        StuckHolderKeeps,
        StuckOwnerTakesBack,
        OfferWithoutProbe,
        LaggingHeadMeansOlder,
        NeverUploadsAgain,
        TrimsWithoutInspection,
        LaterEpochMeansNewer,
        TakesRenewedExternalHead,
        EncryptsExternalWithOwnKey,
        FormatPrecedesHead,
        RecoveryChangesFormat,
        OtherSizeMeansMissing,
        UploadsWithoutLease,
        CommonFreezeCountsAsSilence,
        ConfirmationCountsFromAnswer,
        OneConfirmationSuffices,
        WatcherRecordedOnAnswer,
        WatcherForgottenWithAddress,
        WatcherForgottenBeforeWrite,
        ConfirmsAfterClaim,
        ClaimsWithoutCheck,
        IgnoresLimit,
        ClaimEndsWithTenure,
        ResignsDespiteClaim,
    }
}

thread_local! {
    /// A simulation runs on one thread, so other tests don't see its mistake.
    static PLANTED: Cell<Option<Mistake>> = const { Cell::new(None) };
}

pub(crate) fn is_planted(mistake: Mistake) -> bool {
    PLANTED.get() == Some(mistake)
}

const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const OTHER_KEY: &str = "Hx4dHBsaGRgXFhUUExIREA8ODQwLCgkIBwYFBAMCAQA=";
