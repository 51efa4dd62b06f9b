//! Runs real [`Forwarder`](super::Forwarder)s with real journals on a paused clock, through seeded histories
//! and through scenarios that measure the pace of delivery.
//!
//! | module | stands for |
//! |---|---|
//! | `cluster` | the API server and the teams' manifests |
//! | `gateway`, `queues` | the rest of a gateway, and its disk |
//! | `owner` | the core that passes shares and marks |
//! | `services` | the receivers |
//! | `fleet`, `history` | senders, operators and faults |
//! | `ledger` | the promises, which it checks at each request and at the end |
//! | `app`, `broken` | one receiver with the limits of a real one |
//! | `scenario`, `pace` | its traffic, and the targets for delivery to it |
//! | `turns`, `url_change` | a noisy key's backlog, and a service that moves |
//!
//! `ZEN_FORWARD_SEEDS=N` runs N histories. `ZEN_FORWARD_SEED=S` runs that one, and prints its operations.

#![expect(clippy::disallowed_methods, reason = "variables choose the seeds")]

mod app;
mod broken;
mod cluster;
mod fleet;
mod gateway;
mod history;
mod ledger;
mod owner;
mod pace;
mod queues;
mod scenario;
mod services;
mod turns;
mod url_change;

use std::cell::Cell;

use self::{
    history::History,
    ledger::{Promise, Violation},
};

/// A fault that the histories must find. Most are planted where the loop meets the journal or the gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    PruneForgetsOrder,
    SuccessorHasItsOwnOrder,
    SendsBeforeIngestorsAreRead,
    FailedCommitCountsAsDone,
    ReplaysCountAsNew,
    EachDroppingQueueHasItsOwnRoom,
    FreedLetterRoomGoesUnnoticed,
    FailedConnectionsDoubleTheWait,
    NamespacesShareOneBudget,
    EachGatewayGetsTheWholeRate,
    AwaitedEventsAreCommittedLate,
    UnreadableEventIsDiscarded,
    QueueIgnoresReply,
    QueueIgnoresExpiry,
    SortingStopsAt256,
    NewUrlGetsOnlyNewWindow,
}

thread_local! {
    static PLANTED: Cell<Option<Mistake>> = const { Cell::new(None) };
}

impl Mistake {
    fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}

pub(super) fn budget_namespace(namespace: &str) -> &str {
    if Mistake::NamespacesShareOneBudget.is_planted() {
        "all"
    } else {
        namespace
    }
}

pub(super) fn cuts_off_old_requests() -> bool {
    !Mistake::NewUrlGetsOnlyNewWindow.is_planted()
}

fn variable(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().expect(name))
}

fn paused_runtime() -> tokio::runtime::Runtime {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap()
}

/// Returns the number and time of each request.
fn run(seed: u64, mistake: Option<Mistake>) -> Result<Vec<(usize, base::Millis)>, Violation> {
    simulate(mistake, async { History::begin(seed).await.run().await })
}

fn simulate<T>(mistake: Option<Mistake>, simulation: impl Future<Output = T>) -> T {
    let runtime = paused_runtime();
    PLANTED.set(mistake);
    let result = runtime.block_on(simulation);
    PLANTED.set(None);
    result
}

/// Two tests share the seeds, so that they use two CPUs.
#[test]
fn no_even_seed_breaks_a_promise() {
    assert_promises_hold(|seed| seed % 2 == 0);
}

#[test]
fn no_odd_seed_breaks_a_promise() {
    assert_promises_hold(|seed| seed % 2 == 1);
}

fn assert_promises_hold(is_chosen: fn(&u64) -> bool) {
    let seeds = match variable("ZEN_FORWARD_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..variable("ZEN_FORWARD_SEEDS").unwrap_or(8),
    };
    let broken = seeds.filter(is_chosen).filter_map(|seed| {
        Some(format!(
            "ZEN_FORWARD_SEED={seed}: {:?}",
            run(seed, None).err()?
        ))
    });
    let broken: Vec<_> = broken.take(10).collect();
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn a_seed_repeats_its_history() {
    assert!(run(1, None).unwrap() == run(1, None).unwrap());
}

#[tokio::test(start_paused = true)]
async fn no_request_begins_without_the_lease() {
    assert_eq!(History::begin(0).await.lose_lease().await.unwrap(), 0);
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn each_planted_mistake_breaks_its_promise() {
    use {Mistake::*, Promise::*};
    // The search begins with a seed that is known to find the mistake.
    let mistakes = [
        (PruneForgetsOrder, Order, 1),
        (SuccessorHasItsOwnOrder, Order, 3),
        (SendsBeforeIngestorsAreRead, Order, 0),
        (FailedCommitCountsAsDone, Order, 0),
        (ReplaysCountAsNew, NewEventsFirst, 7),
        (EachDroppingQueueHasItsOwnRoom, SendersAreAccepted, 2),
        (FreedLetterRoomGoesUnnoticed, Recovery, 1),
        (FailedConnectionsDoubleTheWait, Recovery, 4),
        (NamespacesShareOneBudget, NoWaitForOthers, 3),
        (EachGatewayGetsTheWholeRate, Rate, 2),
        (AwaitedEventsAreCommittedLate, NoWaitForOthers, 0),
        (UnreadableEventIsDiscarded, Accounting, 1),
        (QueueIgnoresReply, OwnReply, 0),
        (QueueIgnoresExpiry, Expiry, 0),
    ];
    let is_missed = |(mistake, promise, first_seed): &(_, _, u64)| {
        let finds = |seed: &u64| run(*seed, Some(*mistake)).is_err_and(|it| it.promise == *promise);
        let seed = (*first_seed..first_seed + 40).find(finds);
        println!("{mistake:?}: seed {seed:?}");
        seed.is_none()
    };
    let missed: Vec<_> = mistakes.into_iter().filter(is_missed).collect();
    assert_eq!(missed, []);
}
