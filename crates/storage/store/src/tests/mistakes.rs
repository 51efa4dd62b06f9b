//! Plants each mistake, and requires that a simulation finds it.

use base::testing::simulation::plant;

use super::{
    ends, permits,
    simulation::{Plot, Verdict, paused, simulate},
    takeovers::RingFleet,
};
use crate::mistakes::Mistake;

/// Number of histories within which each planted mistake must show.
const SEEDS_FOR_A_MISTAKE: u64 = 300;

/// These show only to senders, so the gateways' simulation in the crate `lifecycle` plants them.
const FOUND_WITH_GATEWAYS: [Mistake; 2] = [Mistake::FreezeCountsAsStall, Mistake::NoEarlyRepeat];

/// Returns the seed at which the search for a mistake begins. It only saves time: after a change of the code, the
/// test prints the seeds that find them now.
const fn first_seed(mistake: Mistake) -> u64 {
    match mistake {
        Mistake::NoSeal | Mistake::LaggingHeadMeansOlder | Mistake::OtherSizeMeansMissing => 2,
        Mistake::CommitOverwrites | Mistake::CleanSeals => 3,
        Mistake::AnybodyTakesReturned => 7,
        Mistake::RefusalMeansStored => 12,
        Mistake::TakeWithoutCondition => 15,
        Mistake::RefusalMeansSealed => 46,
        Mistake::CleanLaterEpochs => 116,
        Mistake::SealOverwrites => 57,
        Mistake::CheckpointIgnoresRewrites => 75,
        _ => 0,
    }
}

/// Plays the kind of history that can find `mistake`.
fn simulate_for(mistake: Mistake, seed: u64) -> Verdict {
    let play = |plot| simulate(seed, plot).map(drop);
    match mistake {
        Mistake::FailedReadRestartsSilence
        | Mistake::StuckHolderKeeps
        | Mistake::StuckOwnerTakesBack
        | Mistake::OfferWithoutProbe
        | Mistake::NeverUploadsAgain
        | Mistake::OtherSizeMeansMissing
        | Mistake::TrimsWithoutInspection
        | Mistake::LaterEpochMeansNewer => play(Plot::BadDay),
        Mistake::TakesRenewedExternalHead | Mistake::EncryptsExternalWithOwnKey => {
            play(Plot::Recoveries)
        }
        Mistake::CommonFreezeCountsAsSilence => {
            paused(async { RingFleet::start(seed).await?.common_faults().await })
        }
        Mistake::ConfirmationCountsFromAnswer
        | Mistake::OneConfirmationSuffices
        | Mistake::WatcherRecordedOnAnswer
        | Mistake::WatcherForgottenWithAddress
        | Mistake::WatcherForgottenBeforeWrite
        | Mistake::ConfirmsAfterClaim
        | Mistake::ClaimsWithoutCheck
        | Mistake::IgnoresLimit
        | Mistake::ClaimEndsWithTenure
        | Mistake::ResignsDespiteClaim => paused(permits::simulate(seed)).map(drop),
        _ => play(Plot::Faults),
    }
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn every_planted_mistake_is_found() {
    let mut missed = Vec::new();
    for mistake in Mistake::ALL {
        let has_own_test = ends::PLANTED.iter().any(|(it, _)| it == mistake);
        if has_own_test || FOUND_WITH_GATEWAYS.contains(mistake) {
            continue;
        }
        let play = |seed| plant(&[mistake], || simulate_for(*mistake, seed));
        let find = |seed| Some((seed, play(seed).err()?));
        let first = first_seed(*mistake);
        match (first..first + SEEDS_FOR_A_MISTAKE).find_map(find) {
            Some((seed, rule)) => eprintln!("{mistake:?}: seed {seed}: {rule}"),
            None => missed.push(*mistake),
        }
    }
    assert_eq!(missed, []);
}
