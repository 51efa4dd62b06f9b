//! Plays one scene for each rule by which a 2xx means stored, delivered or on two volumes.
//!
//! | module | has the scenes about |
//! |---|---|
//! | `gate` | which events need a second copy |
//! | `keepers` | which gateways may take one, and when they say so |
//! | `lapsed` | the ordered events that pass journals without a lease |
//! | `order` | its place among ordered events |
//! | `unknown_queues` | the ordered queues that a journal doesn't have |

mod gate;
mod keepers;
mod lapsed;
mod order;
mod unknown_queues;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    Verdict,
    cluster::{AUDIT, BANK, MOODY, PAIR, SERVICE, STEADY},
    core::{AnyHolderIsTrusted, ReplacedVolumeIsAwaited},
    episodes::Episode,
    flags,
    fleet::{Fleet, until},
    ledger::Sent,
    mistakes::assert_all_are_found,
    network::RingFault,
    pod::ring_address,
    repeatable::{Histories, Outcome},
    run_history, seeds,
    steps::mend,
    traffic::SMALL,
};
use base::mistakes::Mistakes;

/// Time in which all gateways learn of a change, by a probe or a watch, or in which they admit a subscriber.
pub(super) const NEWS_TAKE: Duration = Duration::from_secs(4);

/// So many that each of two peers comes first for some.
const EVENTS: usize = 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scene {
    WorkingStore,
    LossDuringOutage,
    LossAfterOutage,
    Reply,
    Command,
    SubscribersCommand,
    QuickService,
    SecondDestination,
    DeadLetters,
    Shared,
    RepeatAfterRefusal,
    RepeatAfterPowerCut,
    NeedlessRepeats,
    LoneGateway,
    PowerCut,
    PowerCutWithoutId,
    PowerCutWithLargestBody,
    FullPeer,
    UnreadyPeers,
    RetiredPeer,
    RetiringPeer,
    OtherOutputs,
    LostNode,
    SilentPeers,
    DelayedLinks,
    SkewedClocks,
    OutdatedMarks,
    IdleKeeper,
    BrokenConnections,
    HeldLanes,
    LongOutages,
    HiddenReturn,
    ReturnAndDeath,
    RecreatedInOutage,
    RecreatedUnseen,
    RefusedIngestor,
}

impl Scene {
    async fn act(self, fleet: &Arc<Fleet>) -> Verdict {
        match self {
            Self::WorkingStore => gate::working_store(fleet).await,
            Self::LossDuringOutage => gate::loss(fleet, false).await,
            Self::LossAfterOutage => gate::loss(fleet, true).await,
            Self::Reply => gate::reply(fleet).await,
            Self::Command => gate::command(fleet).await,
            Self::SubscribersCommand => gate::subscribers_command(fleet).await,
            Self::QuickService => gate::quick_service(fleet).await,
            Self::SecondDestination => gate::second_destination(fleet).await,
            Self::DeadLetters => gate::dead_letters(fleet).await,
            Self::Shared => gate::shared(fleet).await,
            Self::RepeatAfterRefusal => gate::repeat_after_refusal(fleet, false).await,
            Self::RepeatAfterPowerCut => gate::repeat_after_refusal(fleet, true).await,
            Self::NeedlessRepeats => gate::needless_repeats(fleet).await,
            Self::LoneGateway => gate::lone_gateway(fleet).await,
            Self::PowerCut => keepers::power_cut(fleet, SMALL, false).await,
            Self::PowerCutWithoutId => keepers::power_cut(fleet, SMALL, true).await,
            Self::PowerCutWithLargestBody => keepers::largest_body(fleet).await,
            Self::FullPeer => keepers::full_peer(fleet).await,
            Self::UnreadyPeers => keepers::unready_peers(fleet).await,
            Self::RetiredPeer => keepers::retired_peer(fleet).await,
            Self::RetiringPeer => keepers::retiring_peer(fleet).await,
            Self::OtherOutputs => keepers::other_outputs(fleet).await,
            Self::LostNode => keepers::lost_node(fleet).await,
            Self::SilentPeers => keepers::silent_peers(fleet).await,
            Self::DelayedLinks => order::delayed_links(fleet).await,
            Self::BrokenConnections => order::broken_connections(fleet).await,
            Self::OutdatedMarks => order::outdated_marks(fleet).await,
            Self::IdleKeeper => order::idle_keeper(fleet).await,
            Self::HeldLanes => lapsed::held_lanes(fleet).await,
            Self::LongOutages => lapsed::long_outages(fleet).await,
            Self::HiddenReturn => lapsed::hidden_return(fleet).await,
            Self::ReturnAndDeath => lapsed::return_and_death(fleet).await,
            Self::RecreatedInOutage => unknown_queues::recreated_in_outage(fleet).await,
            Self::RecreatedUnseen => unknown_queues::recreated_unseen(fleet).await,
            Self::RefusedIngestor => unknown_queues::refused_ingestor(fleet).await,
            Self::SkewedClocks => order::skewed_clocks(fleet).await,
        }
    }
}

fn play(seed: u64, scene: Scene, mistakes: Mistakes) -> Outcome {
    let config = match scene {
        Scene::PowerCutWithLargestBody => flags(seed, &[Episode::LargeBodies]),
        _ => flags(seed, &[]),
    };
    let outcome = run_history(seed, config, mistakes, async |fleet| {
        Box::pin(scene.act(fleet)).await
    });
    outcome.map_err(|rule| format!("{rule}, in {scene:?}"))
}

/// Plays each scene with a twelfth of the seeds.
fn assert_rules_hold(scenes: &[Scene]) {
    let histories = Histories::of(|seed, case| play(seed, scenes[case], &[]));
    let mut broken = Vec::new();
    for seed in seeds().step_by(Episode::ALL.len()) {
        for (case, scene) in scenes.iter().enumerate() {
            match histories.play(seed, case) {
                Ok(summary) => eprintln!("seed {seed}, {scene:?}: {summary}"),
                Err(rule) => broken.push(format!(
                    "ZEN_GATEWAY_SEED={seed} ZEN_GATEWAY_SEEDS=1: {rule}"
                )),
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// Returns once all gateways know of the outage, so that no stalled write causes a duplicate.
pub(super) async fn begin_outage(fleet: &Fleet) -> Verdict {
    fleet.set_store_down(true);
    let knows = || {
        fleet
            .pods()
            .iter()
            .all(|it| !it.choice.accepts_into_store())
    };
    until(30, "an outage isn't noticed", knows).await?;
    sleep(NEWS_TAKE).await;
    Ok(())
}

async fn create_ingestor(fleet: &Fleet, name: &str) {
    let cluster = &fleet.world().cluster;
    cluster.create_ingestor(BANK, name);
    if name == PAIR {
        cluster.set_destinations(PAIR, &[SERVICE, AUDIT]);
    }
    sleep(NEWS_TAKE).await;
}

async fn share(fleet: &Fleet) {
    fleet.world().cluster.share(&[STEADY, MOODY]);
    sleep(NEWS_TAKE).await;
}

/// Makes exactly these gateways unreachable for the others.
fn cut_off(fleet: &Fleet, indexes: &[usize], fault: RingFault) {
    let faults = indexes.iter().map(|it| (ring_address(*it), fault));
    *fleet.world().ring.faults.lock() = faults.collect();
}

/// Sends a new event to one gateway, and returns its number after the response.
async fn send_one(fleet: &Fleet, index: usize, ingestor: &str) -> usize {
    let number = fleet.new_event(BANK, ingestor);
    fleet.post(&fleet.pod(index), number, SMALL).await;
    number
}

async fn send_many(fleet: &Fleet, index: usize, ingestor: &str) -> Vec<usize> {
    join_all((0..EVENTS).map(|_| send_one(fleet, index, ingestor))).await
}

fn sent(fleet: &Fleet, number: usize) -> Sent {
    fleet.ledger.lock().0[number].clone()
}

fn require_of_all(fleet: &Fleet, rule: &str, holds: impl Fn(&Sent) -> bool) -> Verdict {
    fleet.ledger.lock().require(0, rule, holds)
}

fn require_none_refused(fleet: &Fleet) -> Verdict {
    require_of_all(fleet, "an event is refused", |it| {
        it.acknowledged_at.is_some() && it.refusal.is_none()
    })
}

/// Destroys the volumes of these gateways at once, and then ends the scene.
async fn lose_and_judge(fleet: &Fleet, indexes: &[usize]) -> Verdict {
    fleet.destroy_volumes(indexes);
    sleep(fleet.random.millis(0, 5_000)).await;
    for index in indexes {
        fleet.replace(*index).await;
    }
    judge(fleet).await
}

/// Mends all, and checks the ledger. Only a second copy excuses a repeat.
async fn judge(fleet: &Fleet) -> Verdict {
    cut_off(fleet, &[], RingFault::Rejects);
    fleet.set_store_down(false);
    mend(fleet).await?;
    let ledger = fleet.ledger.lock();
    ledger.verdict()?;
    ledger.of_moody().verdict()?;
    ledger.require(0, "an event arrives more often than it may", |it| {
        it.arrivals.len().max(it.moody_arrivals.len()) <= 1 + it.keepers.len()
    })
}

#[test]
fn no_event_passes_the_gate_while_the_store_works() {
    assert_rules_hold(&[Scene::WorkingStore]);
}

#[test]
fn a_lost_volume_loses_no_event_and_holds_no_order_up() {
    assert_rules_hold(&[Scene::LossDuringOutage, Scene::LossAfterOutage]);
}

#[test]
fn a_command_runs_once() {
    assert_rules_hold(&[Scene::Reply, Scene::Command, Scene::SubscribersCommand]);
}

#[test]
fn only_an_event_of_which_nothing_is_left_needs_no_copy() {
    use Scene::*;
    assert_rules_hold(&[QuickService, SecondDestination, DeadLetters, Shared]);
}

#[test]
fn a_repeat_gets_a_copy_only_if_it_needs_one() {
    use Scene::*;
    assert_rules_hold(&[RepeatAfterRefusal, RepeatAfterPowerCut, NeedlessRepeats]);
}

#[test]
fn a_copy_outlasts_a_power_cut() {
    use Scene::*;
    assert_rules_hold(&[PowerCut, PowerCutWithoutId, PowerCutWithLargestBody]);
}

#[test]
fn a_copy_goes_to_a_gateway_that_can_keep_it() {
    use Scene::*;
    assert_rules_hold(&[
        FullPeer,
        UnreadyPeers,
        RetiredPeer,
        RetiringPeer,
        OtherOutputs,
        LostNode,
        SilentPeers,
    ]);
}

#[test]
fn a_copy_keeps_its_place_in_the_order() {
    use Scene::*;
    assert_rules_hold(&[
        DelayedLinks,
        SkewedClocks,
        OutdatedMarks,
        IdleKeeper,
        BrokenConnections,
    ]);
}

#[test]
fn an_outage_holds_up_only_the_lanes_of_stored_journals() {
    assert_rules_hold(&[Scene::HeldLanes, Scene::LongOutages]);
}

#[test]
fn a_holder_that_was_replaced_lets_no_event_pass() {
    assert_rules_hold(&[Scene::HiddenReturn, Scene::ReturnAndDeath]);
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn scenes_find_the_mistakes_in_lapsed_marks() {
    use Scene::*;
    use gateway::mistakes::Mistake::*;
    use zen_fabric_lifecycle::mistakes::Mistake::*;
    let cases: &[(Mistakes, Scene, &str)] = &[
        (&[&LapsedJournalCountsAsEmpty], HeldLanes, "overtaken"),
        (&[&WriteInDoubtHoldsNoLane], HeldLanes, "after a newer one"),
        (&[&TakesOverBeforeCoresKnow], HiddenReturn, "overtaken"),
        (&[&AnyHolderIsTrusted], ReturnAndDeath, "overtaken"),
    ];
    assert_all_are_found(cases, play);
}

#[test]
fn a_journal_without_a_queue_holds_it_up_only_while_it_may_have_earlier_events() {
    use Scene::*;
    assert_rules_hold(&[RecreatedInOutage, RecreatedUnseen, RefusedIngestor]);
}

#[test]
fn a_lone_gateway_keeps_an_event_but_does_not_promise() {
    assert_rules_hold(&[Scene::LoneGateway]);
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn scenes_find_the_mistakes_in_second_copies() {
    use Scene::*;
    use gateway::mistakes::Mistake::*;
    use region::mistakes::Mistake::*;
    let cases: &[(Mistakes, Scene, &str)] = &[
        (&[&AnswersWithoutCopy], LossDuringOutage, "is lost"),
        (&[&AnswersWithoutCopy], LossAfterOutage, "is lost"),
        (&[&CopiesCommand], Reply, "runs twice"),
        (&[&CopiesCommand], Command, "runs twice"),
        (&[&CopiesCommand], SubscribersCommand, "runs twice"),
        (&[&OneDestinationIsEnough], SecondDestination, "is lost"),
        (&[&DeadLetterCountsAsFinished], DeadLetters, "is lost"),
        (&[&FanOutCountsAsFinished], Shared, "is lost"),
        (&[&RepeatIsAnsweredAtOnce], RepeatAfterRefusal, "is lost"),
        (&[&KeeperAnswersBeforeSync], PowerCut, "is lost"),
        (&[&AsksItself], LoneGateway, "promises"),
        (&[&RetiredGatewayKeepsCopy], RetiredPeer, "is lost"),
        (&[&KeepsWithOtherOutputs], OtherOutputs, "is lost"),
        (&[&SameNodeComesFirst], LostNode, "is lost"),
        (&[&AnswersWhileCopying], DelayedLinks, "after a newer one"),
        (&[&CopyGetsKeepersTime], SkewedClocks, "after a newer one"),
        (&[&CopyIgnoresFastClock], SkewedClocks, "after a newer one"),
        (&[&CopyIgnoresSlowClock], SkewedClocks, "comes after"),
        (
            &[&GivesUpBeforeCopyIsLate],
            BrokenConnections,
            "after a newer one",
        ),
        (&[&IdleJournalTakesCopy], IdleKeeper, "after a newer one"),
        (&[&KeepsLateCopy], DelayedLinks, "after a newer one"),
        (&[&RefusalDiscardsEvent], LoneGateway, "discards"),
        (&[&ReplacedVolumeIsAwaited], LossAfterOutage, "come to rest"),
    ];
    assert_all_are_found(cases, play);
}
