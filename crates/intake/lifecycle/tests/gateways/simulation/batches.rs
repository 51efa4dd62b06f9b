//! Sends batches whose entries are regrouped and repeated, to an unordered Ingestor, an ordered one, and a publisher
//! with an ordered subscriber.
//!
//! | module | has |
//! |---|---|
//! | `sender` | a sender that batches, and the form of its requests |
//! | `faults` | what happens to the fleet meanwhile |
//! | `rules` | what must hold for the entries afterwards |

mod faults;
mod rules;
mod sender;

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::{FutureExt as _, future::join_all};
use parking_lot::Mutex;
use tokio::time::sleep;

pub(super) use self::sender::note_part;
use self::sender::{BatchSender, Counts};
use super::{
    Verdict, assert_rules_hold,
    cluster::{HOOK, MOODY, ORDERS, SHARED, STEADY},
    flags,
    fleet::Fleet,
    mistakes::assert_all_are_found,
    pod::PODS,
    repeatable::Outcome,
    require, run_history,
    second_copies::{NEWS_TAKE, begin_outage},
    seeds,
    traffic::{SMALL, ServiceState},
};
use base::mistakes::Mistakes;
use config::{Bytes, StoreCompression};

/// More than one round of the ring.
const LONG_LIST: usize = 600;

/// As many entries as fill four rounds of the ring, and more than the ring has memory for.
const FOUR_ROUNDS: usize = 1_600;
const BEYOND_MEMORY: usize = 3_600;

/// More than one write to a journal.
const BEYOND_ONE_WRITE: usize = 1_030;

/// Time for which a slow store holds each write.
const SLOW_WRITE: Duration = Duration::from_secs(1);

/// An entry that a nearly full share refuses, although it has room for many small ones.
const LARGE_ENTRY: usize = 60 << 10;

/// An entry that no journal compresses. With the history's copies, a share of 1 MiB takes three at once.
const PLAIN_ENTRY: usize = 130 << 10;

/// The 0.7 s for which a gateway waits for deliveries, and the time for one second copy.
const ONE_WAIT: Duration = Duration::from_millis(1_200);

/// A scene is played with one of so many seeds.
const SEEDS_PER_SCENE: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scene {
    Calm,
    /// Gateways are killed until so many batches have had an entry that was sent before.
    Kills(usize),
    Stalls,
    FullQuotas,
    LostVolume,
    Gate,
    SlowStore,
    CutOffList,
    FullKeepers,
}

impl Scene {
    async fn act(self, fleet: &Arc<Fleet>, counts: &Mutex<Counts>) -> Verdict {
        let sender = |ingestor| BatchSender::new(fleet, ingestor, counts);
        // An ordered Ingestor has one sender, since only that one's entries have an order.
        let senders = [HOOK, HOOK, HOOK, ORDERS, SHARED].map(sender);
        match self {
            Self::Calm => return calm(fleet, senders).await,
            Self::Gate => return gate(fleet, [HOOK, ORDERS, SHARED].map(sender)).await,
            Self::SlowStore => return slow_store(fleet, sender(HOOK)).await,
            Self::CutOffList => return cut_off_list(fleet, sender(ORDERS)).await,
            Self::FullKeepers => return full_keepers(fleet, sender(ORDERS)).await,
            Self::Kills(repeats) => {
                send_during(senders, faults::kills(fleet, counts, repeats)).await?;
            }
            Self::Stalls => {
                let senders = senders.map(BatchSender::that_may_hang_up);
                send_during(senders, faults::stalls(fleet)).await?;
            }
            Self::FullQuotas => {
                let senders = senders.map(|it| it.with_sizes(&[SMALL, SMALL, LARGE_ENTRY]));
                send_during(senders, faults::full_quotas(fleet, counts)).await?;
            }
            Self::LostVolume => send_during(senders, faults::lost_volume(fleet)).await?,
        }
        judge(fleet).await
    }
}

/// The senders stop with the fault. What they haven't got acknowledged by then stays so.
async fn send_during<const N: usize>(
    senders: [BatchSender<'_>; N],
    fault: impl Future<Output = Verdict>,
) -> Verdict {
    tokio::select! {
        biased;
        verdict = Box::pin(fault) => verdict,
        _ = join_all(senders.map(BatchSender::send_steadily)) => unreachable!(),
    }
}

async fn judge(fleet: &Fleet) -> Verdict {
    fleet.set_store_down(false);
    fleet.set_services(ServiceState::Up);
    fleet.settle().await?;
    rules::verdict(&fleet.ledger.lock())
}

async fn calm<const N: usize>(fleet: &Fleet, senders: [BatchSender<'_>; N]) -> Verdict {
    // The ring leaves ordered entries where they arrive, so only that gateway recognises their repeats.
    let senders = senders.map(|it| match it.ingestor {
        HOOK => it,
        _ => it.only_to(fleet.random.index(PODS)),
    });
    let unordered = &senders[0];
    let list = unordered.new_entries(LONG_LIST);
    let pods = fleet.pods().into_iter();
    join_all(pods.map(|pod| unordered.post(pod, &list))).await;
    send_during(senders, sleep(Duration::from_secs(6)).map(Ok)).await?;
    judge_calm_times(fleet).await
}

async fn judge_calm_times(fleet: &Fleet) -> Verdict {
    judge(fleet).await?;
    let ledger = fleet.ledger.lock();
    ledger.require(0, "a batch is refused in calm times", |it| {
        it.refusal.is_none()
    })?;
    ledger.require(0, "an entry is repeated in calm times", |it| {
        it.arrivals.len().max(it.moody_arrivals.len()) <= 1
    })
}

/// Sends a long list while writes are slow. Then all gateways get a longer one at once, and none may keep a part of
/// another owner for lack of memory.
async fn slow_store(fleet: &Fleet, sender: BatchSender<'_>) -> Verdict {
    let delay_writes = |delay| {
        for pod in fleet.pods() {
            *pod.store.put_delay.lock() = delay;
        }
    };
    let list = sender.new_entries(BEYOND_MEMORY);
    delay_writes(SLOW_WRITE);
    let began_at = fleet.elapsed();
    let is_acknowledged = sender.post(fleet.pod(0), &list[..FOUR_ROUNDS]).await;
    let waited = fleet.elapsed() - began_at;
    let rule = format!("the rounds of a batch wait for each other: {waited:?}");
    require(is_acknowledged && waited < 3 * SLOW_WRITE, &rule)?;
    delay_writes(Duration::ZERO);
    let pods = fleet.pods().into_iter();
    let answers = join_all(pods.map(|pod| sender.post(pod, &list))).await;
    require(!answers.contains(&false), "a long list gets no 2xx")?;
    judge_calm_times(fleet).await
}

/// The store takes the beginning of an ordered list and doesn't answer, so local journals get all of it. Then all
/// gateways start again, and have only the parts' times to order the three lists by.
async fn cut_off_list(fleet: &Fleet, sender: BatchSender<'_>) -> Verdict {
    let list = sender.new_entries(BEYOND_ONE_WRITE);
    let of_one_key = [list[0], list[1], list[BEYOND_ONE_WRITE - 1]];
    for &number in &list {
        let is_of_key = of_one_key.contains(&number);
        fleet.ledger.lock().0[number].customer = if is_of_key { list[0] } else { number };
    }
    fleet.set_services(ServiceState::Down);
    let pod = fleet.pod(fleet.random.index(PODS));
    *pod.store.response_delay.lock() = Duration::from_mins(1);
    require(sender.post(pod, &list).await, "a stalled list gets no 2xx")?;
    faults::power_cut(fleet).await?;
    judge(fleet).await?;
    let ledger = fleet.ledger.lock();
    let [first, _, last] = of_one_key.map(|it| ledger.0[it].arrivals.len());
    require(first > last, "no journal has only the list's beginning")?;
    rules::require_keys_end_with_newest(&ledger)
}

/// Each gateway gets a list for one key while the store is away, and has room for less than two. The first list and
/// its copy take two gateways, so the third finds only keepers with room for a beginning.
async fn full_keepers(fleet: &Fleet, sender: BatchSender<'_>) -> Verdict {
    let sender = sender.with_sizes(&[PLAIN_ENTRY]);
    fleet.set_services(ServiceState::Down);
    begin_outage(fleet).await?;
    let mut lists = Vec::new();
    for pod in fleet.pods() {
        let list = sender.new_entries(3);
        for &number in &list {
            fleet.ledger.lock().0[number].customer = list[0];
        }
        sender.post(pod, &list).await;
        lists.push(list);
    }
    judge(fleet).await?;
    let ledger = fleet.ledger.lock();
    rules::require_keys_end_with_newest(&ledger)?;
    let mut arrivals = Vec::from_iter(lists.iter().map(|it| ledger.0[it[0]].arrivals.len()));
    arrivals.sort_unstable();
    let rule = format!("the lists aren't refused, left without a copy, and copied: {arrivals:?}");
    require(arrivals == [0, 1, 2], &rule)
}

/// Sends each list to one gateway while the store is away, and then destroys that gateway's volume.
async fn gate<const N: usize>(fleet: &Fleet, senders: [BatchSender<'_>; N]) -> Verdict {
    begin_outage(fleet).await?;
    let index = fleet.random.index(PODS);
    let copy_calls = || fleet.world().ring.copies.calls.load(Relaxed);
    let pass = async |sender: &BatchSender<'_>, list: &[usize], copies: usize| {
        let (calls_before, began_at) = (copy_calls(), fleet.elapsed());
        let is_acknowledged = sender.post(fleet.pod(index), list).await;
        let (calls, waited) = (copy_calls() - calls_before, fleet.elapsed() - began_at);
        let rule = format!(
            "a batch of {} for {} doesn't pass the gate once: {calls} copies and not {copies}, in {waited:?}, {:?}",
            list.len(),
            sender.ingestor,
            fleet.ledger.lock().0[list[0]],
        );
        require(
            is_acknowledged && calls == copies && waited <= ONE_WAIT,
            &rule,
        )
    };
    pass(&senders[0], &senders[0].new_entries(3), 0).await?;
    fleet.set_services(ServiceState::Slow);
    for sender in &senders {
        let length = if sender.ingestor == HOOK {
            LONG_LIST
        } else {
            30
        };
        let list = sender.new_entries(length);
        pass(sender, &list, 1).await?;
        pass(sender, &list[length / 2..], 0).await?;
        let extended = [&list[length - 2..], &sender.new_entries(2)].concat();
        pass(sender, &extended, 1).await?;
    }
    fleet.destroy_volumes(&[index]);
    fleet.replace(index).await;
    judge(fleet).await
}

async fn split_batches(fleet: &Fleet) {
    let cluster = &fleet.world().cluster;
    cluster.share(&[STEADY, MOODY]);
    for ingestor in [HOOK, ORDERS, SHARED] {
        cluster.split_batches_of(ingestor);
    }
    for ingestor in [ORDERS, MOODY] {
        cluster.order_by_entrys_customer(ingestor);
    }
    sleep(NEWS_TAKE).await;
}

fn play(seed: u64, scene: Scene, mistakes: Mistakes) -> Outcome {
    let mut config = flags(seed, &[]);
    if matches!(scene, Scene::FullQuotas | Scene::FullKeepers) {
        config.journal.share_bytes = Some(Bytes::mib(1));
        config.store.compression = StoreCompression::Off;
    }
    let (counts, mut entries) = (Mutex::default(), String::new());
    let outcome = run_history(seed, config, mistakes, async |fleet| {
        split_batches(fleet).await;
        let verdict = Box::pin(scene.act(fleet, &counts)).await;
        entries = rules::summary(&fleet.ledger.lock());
        verdict
    });
    let report = |text| format!("{text}, in {scene:?}: {:?}; {entries}", counts.lock());
    outcome.map(report).map_err(report)
}

fn scene_seeds() -> impl Iterator<Item = u64> {
    seeds().step_by(SEEDS_PER_SCENE)
}

#[test]
fn no_entry_is_repeated_in_calm_times() {
    assert_rules_hold(|seed| play(seed, Scene::Calm, &[]), scene_seeds());
}

#[test]
fn entries_outlast_kills() {
    assert_rules_hold(|seed| play(seed, Scene::Kills(60), &[]), scene_seeds());
}

#[test]
fn entries_outlast_stalls_and_senders_that_hang_up() {
    assert_rules_hold(|seed| play(seed, Scene::Stalls, &[]), scene_seeds());
}

#[test]
fn a_full_quota_keeps_the_order_of_a_list() {
    assert_rules_hold(|seed| play(seed, Scene::FullQuotas, &[]), scene_seeds());
}

#[test]
fn entries_outlast_a_volume_that_is_lost_while_the_store_is_away() {
    assert_rules_hold(|seed| play(seed, Scene::LostVolume, &[]), scene_seeds());
}

#[test]
fn a_batch_passes_the_gate_once() {
    assert_rules_hold(|seed| play(seed, Scene::Gate, &[]), scene_seeds());
}

#[test]
fn the_rounds_of_a_batch_share_their_waits_within_the_rings_memory() {
    assert_rules_hold(|seed| play(seed, Scene::SlowStore, &[]), scene_seeds());
}

#[test]
fn a_key_ends_with_its_last_entry_after_a_stall_has_cut_off_its_list() {
    // The seed chooses the journals' ids, and only some of those would put the beginning last.
    assert_rules_hold(|seed| play(seed, Scene::CutOffList, &[]), seeds().take(2));
}

#[test]
fn a_key_ends_with_its_last_entry_when_keepers_lack_room_for_its_list() {
    assert_rules_hold(|seed| play(seed, Scene::FullKeepers, &[]), seeds().take(2));
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn full_keepers_find_a_copy_that_is_cut_off() {
    use gateway::mistakes::Mistake::TakesBeginningOfCopy;
    let cases: &[(Mistakes, Scene, &str)] = &[(
        &[&TakesBeginningOfCopy],
        Scene::FullKeepers,
        "ends with an older",
    )];
    assert_all_are_found(cases, play);
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn a_cut_off_list_finds_the_mistake_in_its_time() {
    use gateway::mistakes::Mistake::StalledListKeepsItsTime;
    let cases: &[(Mistakes, Scene, &str)] = &[(
        &[&StalledListKeepsItsTime],
        Scene::CutOffList,
        "ends with an older",
    )];
    assert_all_are_found(cases, play);
}

#[test]
#[ignore = "a long history: make test-long"]
fn a_thousand_repeated_batches_outlast_kills() {
    assert_rules_hold(|seed| play(seed, Scene::Kills(1_000), &[]), seeds().take(1));
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn scenes_find_the_mistakes_in_batches() {
    use gateway::mistakes::Mistake::*;
    use journal::mistakes::Mistake::StagesAfterRefusal;
    let cases: &[(Mistakes, Scene, &str)] = &[
        (&[&AnswersBeforeLastPart], Scene::Kills(60), "is lost"),
        (&[&EnvelopeInEntryId], Scene::Calm, "two ids"),
        (&[&StagesAfterRefusal], Scene::FullQuotas, "overtaken"),
    ];
    assert_all_are_found(cases, play);
}
