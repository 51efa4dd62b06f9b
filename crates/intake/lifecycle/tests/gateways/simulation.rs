//! Runs real gateways with ring and store on a paused clock, through seeded histories.
//!
//! The catalog, the intake, the ring, the keeper, the life cycle of journals, their moves and purges, the history and
//! forwarding are the product's. Requests enter behind the socket.
//!
//! | module | stands for |
//! |---|---|
//! | `cluster` | the API server and the teams' manifests |
//! | `core` | the core that orders events across journals |
//! | `network` | the way to the store, with its latency and bandwidth, and the way between gateways |
//! | `fleet`, `pod`, `volume` | the StatefulSet, and the process and the disk of each gateway |
//! | `traffic` | senders and receivers |
//! | `episodes`, `ring_faults` | faults and load, each with the rules that must hold meanwhile |
//! | `steps`, `commands` | what people do, between further faults |
//! | `ledger`, `repeats`, `payloads` | the rules for every event, and for its bytes |
//! | `second_copies`, `ring_copies` | scenes in which the store is away and a volume is lost, and the way of a second copy |
//! | `batches` | senders that regroup and repeat the entries of their batches, under all these faults |
//! | `absence` | a gateway that stays away for long |
//! | `dropping` | moves into a queue with `whenFull: DropOldest` |
//! | `ring_compression` | bodies that one gateway compresses for the journal of another, and a store that keeps them plain |
//! | `fallbacks` | the reasons for which an event stays at the gateway that has received it |
//! | `shards` | endpoints that each have a few of the gateways, while those come and go |
//! | `rotation` | a change of the store's key |
//! | `slow_store` | a store that answers every request late |
//! | `cost` | calm times, and the requests and bytes that they may cost |
//!
//! `ZEN_GATEWAY_SEEDS=N` runs N histories, and `ZEN_GATEWAY_SEED=S` begins with that one. A seed always gives the same
//! history: see `repeatable`. With `ZEN_GATEWAY_LOG=info`, a failing test prints the gateways' log in simulated time.
#![expect(
    clippy::disallowed_methods,
    reason = "variables choose the seeds, and tasks end with their runtime"
)]

mod absence;
mod batches;
mod cluster;
mod commands;
mod core;
mod cost;
mod dropping;
mod episodes;
mod fallbacks;
mod fleet;
mod ledger;
mod mistakes;
mod network;
mod payloads;
mod pod;
mod repeatable;
mod repeats;
mod ring_compression;
mod ring_copies;
mod ring_faults;
mod rotation;
mod second_copies;
mod shards;
mod slow_store;
mod steps;
mod traffic;
mod volume;

use std::{
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use base::{
    mistakes::Mistakes,
    testing::{seeded::Seeded, simulation::with_mistakes},
};
use config::{Bytes, Config};

use self::{
    episodes::Episode,
    fleet::Fleet,
    repeatable::{Histories, Outcome, variable},
    steps::Step,
};

const STEPS_PER_HISTORY: usize = 7;

/// `Err` names the rule that is broken.
type Verdict = Result<(), String>;

fn require(holds: bool, rule: &str) -> Verdict {
    if holds { Ok(()) } else { Err(rule.to_owned()) }
}

/// Returns flags with which journals begin, compact and purge their files within a history.
fn flags(seed: u64, episodes: &[Episode]) -> Config {
    let mut config = Config::default();
    config.purge.within = Duration::from_mins(1);
    // A body that is larger than its segment would be copied by one compaction after another.
    if !episodes.contains(&Episode::LargeBodies) {
        config.journal.segment_bytes = Bytes(1 << 20);
    }
    if seed % 5 == 1 {
        config.ring.gateways_per_endpoint = 2;
    }
    // Some histories are uncompressed: their padded bodies would shrink to nothing, and fill no link.
    if seed % 7 < 2 {
        config.store.compression = config::StoreCompression::Off;
    }
    config
}

fn simulate(seed: u64, episodes: &[Episode], steps: &[Step], mistakes: Mistakes) -> Outcome {
    let outcome = run_history(seed, flags(seed, episodes), mistakes, async |fleet| {
        for episode in episodes {
            let verdict = Box::pin(episode.play(fleet)).await;
            verdict.map_err(|rule| format!("{rule}, in {episode:?}"))?;
        }
        steps::play(fleet, steps).await
    });
    outcome.map_err(|rule| format!("{rule}. It has played {episodes:?}, {steps:?}"))
}

/// The outcome ends with a digest of the ledger, which has the time of each response and arrival, and of the names of
/// the store's objects, which are random.
fn run_history(
    seed: u64,
    config: Config,
    mistakes: Mistakes,
    play: impl AsyncFnOnce(&Arc<Fleet>) -> Verdict,
) -> Outcome {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let history = async {
        repeatable::start_log();
        let fleet = Fleet::start(seed, config).await?;
        play(&fleet).await?;
        let objects = fleet.world().store.decrypted(pod::STORE_KEY).await?;
        let names: Vec<_> = objects.into_iter().map(|(name, _)| name).collect();
        let ledger = fleet.ledger.lock();
        let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one((&*ledger, names));
        Ok(format!(
            "{} in {:.0?}; {digest:016x}",
            ledger.summary(),
            fleet.elapsed()
        ))
    };
    with_mistakes(mistakes, || {
        let outcome: Outcome = runtime.block_on(history);
        drop(runtime);
        outcome
    })
}

/// Plays the episode that the seed's remainder chooses, and then random steps.
fn random_history(seed: u64) -> Outcome {
    let mut random = Seeded::new(!seed);
    let episodes = [Episode::ALL[seed as usize % Episode::ALL.len()]];
    let mut steps =
        [(); STEPS_PER_HISTORY].map(|()| Step::OF_WEBHOOKS[random.index(Step::OF_WEBHOOKS.len())]);
    // Most steps can only harm events that wait or have failed, and some only those in a local journal.
    steps[0] = [Step::ServicesFail, Step::ServicesReject, steps[0]][random.index(3)];
    steps[1] = [Step::Outage, Step::LoseVolume, steps[1], steps[1]][random.index(4)];
    simulate(seed, &episodes, &steps, &[])
}

fn shared_history(seed: u64) -> Outcome {
    use Step::*;
    let mut random = Seeded::new(!seed);
    let choices = [
        TeamToggles,
        OwnerSlips,
        Revert,
        ServicesFail,
        Retry,
        Outage,
        LoseVolume,
        PowerCut,
        Restart,
        ScaleUp,
        ScaleDown,
        Erase,
        Recover,
    ];
    let mut steps = vec![
        Share,
        [TeamToggles, OwnerSlips, ServicesFail][random.index(3)],
    ];
    steps.resize_with(STEPS_PER_HISTORY, || choices[random.index(choices.len())]);
    simulate(seed, &[], &steps, &[])
}

fn seeds() -> Range<u64> {
    let first = variable("ZEN_GATEWAY_SEED").unwrap_or(0);
    first..first + variable("ZEN_GATEWAY_SEEDS").unwrap_or(Episode::ALL.len() as u64)
}

fn assert_rules_hold(history: fn(u64) -> Outcome, seeds: impl Iterator<Item = u64>) {
    let histories = Histories::of(|seed, _| history(seed));
    let mut broken = Vec::new();
    for seed in seeds {
        match histories.play(seed, 0) {
            Ok(summary) => eprintln!("seed {seed}: {summary}"),
            Err(rule) => broken.push(format!(
                "ZEN_GATEWAY_SEED={seed} ZEN_GATEWAY_SEEDS=1: {rule}"
            )),
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// Two tests share the seeds, so that they use two CPUs.
#[test]
fn the_rules_hold_for_even_seeds() {
    assert_rules_hold(random_history, seeds().filter(|it| it % 2 == 0));
}

#[test]
fn the_rules_hold_for_odd_seeds() {
    assert_rules_hold(random_history, seeds().filter(|it| it % 2 == 1));
}

#[test]
fn the_rules_hold_for_each_team_of_a_shared_webhook() {
    assert_rules_hold(shared_history, seeds().step_by(5));
}

#[test]
#[ignore = "simulates many minutes: make test-long"]
fn a_seed_repeats_its_history() {
    let episodes = [Episode::Freeze, Episode::StaleCatalog];
    let histories = Histories::of(|seed, _| simulate(seed, &episodes, &Step::ALL, &[]));
    assert_eq!(histories.play(1, 0).unwrap(), histories.play(1, 0).unwrap());
}
