//! Plants mistakes in the crates of a gateway, and requires that a history finds each.

use base::mistakes::Mistakes;
use fan_out::mistakes::Mistake::*;
use gateway::mistakes::Mistake::*;
use history::mistakes::Mistake::*;
use journal::mistakes::Mistake::*;
use recovery::mistakes::Mistake::*;
use region::mistakes::Mistake::*;
use store::mistakes::Mistake::*;
use zen_fabric_lifecycle::mistakes::Mistake::*;

use super::{
    episodes::Episode,
    repeatable::{Histories, Outcome},
    simulate,
    steps::Step,
    volume::AnswerBeforeCommit,
};

/// Each case has its mistakes, what is played, and words of a rule. One of 60 seeds must break that rule with the
/// mistakes, and none without them.
pub(super) fn assert_all_are_found<Plot: Copy>(
    cases: &[(Mistakes, Plot, &str)],
    play: fn(u64, Plot, Mistakes) -> Outcome,
) {
    // The numbers behind the last case stand for the same plots without mistakes.
    let histories = Histories::of(|seed, case| {
        let (mistakes, plot, _) = cases[case % cases.len()];
        play(seed, plot, if case < cases.len() { mistakes } else { &[] })
    });
    let mut missed = Vec::new();
    for (case, (mistakes, _, rule)) in cases.iter().enumerate() {
        let mut findings =
            (0..60).filter_map(|seed| Some((seed, histories.play(seed, case).err()?)));
        let Some((seed, broken)) = findings.find(|(_, broken)| broken.contains(rule)) else {
            missed.push(mistakes);
            continue;
        };
        eprintln!("{mistakes:?}: seed {seed}: {broken}");
        histories.play(seed, cases.len() + case).unwrap();
    }
    assert!(missed.is_empty(), "{missed:?}");
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn episodes_find_the_mistakes_in_ring_and_store() {
    use Episode::*;
    let cases: [(Mistakes, Episode, &str); 12] = [
        (
            &[&NoEarlyRepeat, &RingWaitsOneSecond],
            SlowPuts,
            "more often",
        ),
        (&[&NoEarlyRepeat], SlowPuts, "waits too long"),
        (&[&RingWaitsOneSecond], Burst, "more often"),
        (&[&BurstsFillCommits], Burst, "waits too long"),
        (&[&WaitingCountsAsStall], LargeBodies, "more often"),
        (&[&LargeWritesTakeNoTurns], LargeBodies, "waits too long"),
        (&[&StalledOwnerMeansOwnJournal], Outage, "more often"),
        (&[&ReturningCountsAsOutage], Freeze, "local journal"),
        (&[&FreezeCountsAsStall], Freeze, "local journal"),
        (&[&AnswerBeforeCommit], Loss, "is lost"),
        (&[&UnseenMeansDeleted], StaleCatalog, "unseen"),
        (&[&HistoryCommitsOneByOne], ManyHistories, "history"),
    ];
    assert_all_are_found(&cases, |seed, episode, mistakes| {
        simulate(seed, &[episode], &[], mistakes)
    });
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn steps_find_the_mistakes_in_order_moves_purges_and_erasure() {
    use Step::*;
    let cases: [(Mistakes, &[Step], &str); 11] = [
        (
            &[&SentDespiteTeamBehind],
            &[Share, TeamToggles, ScaleUp, Recover],
            "for a subscriber",
        ),
        (&[&AcceptsBeforeCoresKnow], &[ScaleUp, Calm], "overtaken"),
        (
            &[&MovesOrderedQueues],
            &[ServicesFail, Outage, Calm, Calm],
            "overtaken",
        ),
        (
            &[&MoveAppendsOnlyLastEvent],
            &[ServicesFail, Recover],
            "is lost",
        ),
        (
            &[&MoveLeavesSourceUnmarked],
            &[ServicesFail, Outage, Calm, Calm],
            "more often",
        ),
        (
            &[&StopLeavesLocalEvents],
            &[ServicesFail, Outage, ScaleDown],
            "strands",
        ),
        (
            &[&PurgeEndsBeforeCheckpoint],
            &[Calm, Erase],
            "erased payload",
        ),
        (
            &[&FailedDeletionCountsAsDone],
            &[DeletionsFail, Erase],
            "erased payload",
        ),
        (&[&PurgeIgnoresAge], &[Calm, Age], "isn't purged"),
        (
            &[&ErasureSkipsDeadLetters],
            &[ServicesReject, Erase],
            "erased payload",
        ),
        (&[&ErasureSkipsHistory], &[Calm, Erase], "erased payload"),
    ];
    assert_all_are_found(&cases, |seed, steps, mistakes| {
        simulate(seed, &[], steps, mistakes)
    });
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn an_outage_finds_a_floor_that_passes_an_open_write() {
    use Step::*;
    let cases: [(Mistakes, &[Step], &str); 2] = [
        (&[&FloorPassesOpenWrite], &[Outage], "after a newer one"),
        (
            &[&FloorPassesOpenWrite],
            &[Share, Outage],
            "for a subscriber, an old event",
        ),
    ];
    assert_all_are_found(&cases, |seed, steps, mistakes| {
        simulate(seed, &[], steps, mistakes)
    });
}
