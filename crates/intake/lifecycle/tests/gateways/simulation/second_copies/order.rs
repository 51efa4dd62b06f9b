//! Plays the scenes in which a second copy could arrive after a newer event.
//!
//! A sender keeps its connection to one gateway, so the manual excuses no swap by a skew of the clocks.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    super::{
        Verdict,
        cluster::{BANK, ORDERS},
        fleet::{Fleet, until},
        ledger::Sent,
        pod::PODS,
        require,
        ring_copies::Delay,
        steps::mend,
        traffic::{SMALL, ServiceState},
    },
    NEWS_TAKE, begin_outage, judge, require_none_refused, sent,
};
use journal::port::Log as _;

/// Time after which a gateway gives up a write to the store.
const STALL: Duration = Duration::from_secs(3);

/// More than one piece of a call.
const BODY_OF_PIECES: usize = 300_000;

/// A lane's first event gets its mark from the floor, and the others from their own time. So keys are short-lived.
const EVENTS_PER_KEY: usize = 3;

/// Sends the events of one new key after another, each after the 2xx for the last.
pub(super) async fn send_in_order(fleet: &Fleet, index: usize, time: Duration) {
    let ends_at = fleet.elapsed() + time;
    while fleet.elapsed() < ends_at {
        let customer = fleet.next_number();
        for _ in 0..EVENTS_PER_KEY {
            let number = fleet.new_event(BANK, ORDERS);
            fleet.ledger.lock().0[number].customer = customer;
            let is_large = fleet.random.below(8) == 0;
            let bytes = if is_large { BODY_OF_PIECES } else { SMALL };
            while sent(fleet, number).acknowledged_at.is_none() {
                fleet.post(&fleet.pod(index), number, bytes).await;
                sleep(Duration::from_millis(1)).await;
            }
        }
        sleep(fleet.random.millis(0, 2_000)).await;
    }
}

/// The store goes and comes twice. The second time, the senders go on meanwhile.
async fn send_through_outages(fleet: &Fleet) -> Verdict {
    begin_outage(fleet).await?;
    let switching = async {
        for is_down in [false, true, false] {
            sleep(fleet.random.millis(7_000, 10_000)).await;
            fleet.set_store_down(is_down);
        }
    };
    let senders = (0..PODS).map(|index| send_in_order(fleet, index, Duration::from_secs(30)));
    tokio::join!(switching, join_all(senders));
    mend(fleet).await?;
    let ledger = fleet.ledger.lock();
    ledger.verdict()?;
    // The store may have one more: from a write that stalls, or from the repeat of a refused event.
    ledger.require(0, "an event arrives more often than it may", |it| {
        let may_be_stored = it.waited >= STALL || it.refusal.is_some();
        it.arrivals.len() <= 1 + it.keepers.len() + usize::from(may_be_stored)
    })?;
    let doubled = ledger.0.iter().filter(|it| it.arrivals.len() > 1);
    require(doubled.count() > 10, "few copies arrive")
}

/// The delays lie on both sides of the 1.5 s after which a caller leaves its peer.
pub(super) async fn delayed_links(fleet: &Fleet) -> Verdict {
    let delay = |_| {
        let mut parts = [Duration::ZERO; 3];
        let (from, to) =
            [(0, 5), (0, 5), (5, 400), (900, 1_700), (1_700, 5_000)][fleet.random.index(5)];
        parts[fleet.random.index(3)] = fleet.random.millis(from, to);
        let [first_piece, later_pieces, response] = parts;
        Delay {
            first_piece,
            later_pieces,
            response,
            breaks: fleet.random.below(8) == 0,
        }
    };
    *fleet.world().ring.copies.delays.lock() = (0..1_000).map(delay).collect();
    send_through_outages(fleet).await
}

/// The clocks differ by less than the 100 ms from which a Destination reports it.
fn skew_clocks(fleet: &Fleet) {
    let first = fleet.random.index(PODS);
    for (index, ahead) in [0, 45, 90].into_iter().enumerate() {
        let clock = &fleet.pod((first + index) % PODS).clock;
        clock.millis_ahead.store(ahead, Relaxed);
    }
}

pub(super) async fn skewed_clocks(fleet: &Fleet) -> Verdict {
    skew_clocks(fleet);
    send_through_outages(fleet).await
}

/// Events flow while the core has marks of a peer from before its last copies.
pub(super) async fn outdated_marks(fleet: &Fleet) -> Verdict {
    skew_clocks(fleet);
    begin_outage_of_one(fleet).await;
    let core = &fleet.world().core;
    let neglecting = async {
        for _ in 0..20 {
            let keeper = fleet.pod(2).local.wal.log();
            *core.neglected.lock() = Some(keeper);
            sleep(fleet.random.millis(200, 1_500)).await;
            *core.neglected.lock() = None;
            sleep(fleet.random.millis(100, 400)).await;
        }
    };
    tokio::join!(neglecting, send_in_order(fleet, 0, Duration::from_secs(20)));
    require_none_refused(fleet)?;
    judge(fleet).await
}

/// Takes the store from the first gateway alone. Another adopts its journal, so ordered events go on.
async fn begin_outage_of_one(fleet: &Fleet) {
    fleet.pod(0).store.is_down.send_replace(true);
    sleep(5 * NEWS_TAKE + fleet.random.millis(0, 500)).await;
}

/// Sends the first gateway an event with the same key as the last, and after its response.
async fn send_next(fleet: &Fleet) -> Sent {
    sleep(Duration::from_millis(1)).await;
    let number = fleet.new_event(BANK, ORDERS);
    fleet.ledger.lock().0[number].customer = 0;
    fleet.post(&fleet.pod(0), number, SMALL).await;
    sent(fleet, number)
}

/// A peer dies as soon as its idle journal has a copy, and returns after the next event was due.
pub(super) async fn idle_keeper(fleet: &Fleet) -> Verdict {
    begin_outage_of_one(fleet).await;
    let keeper = fleet.pod(2);
    require(keeper.is_local_journal_idle(), "a peer isn't idle")?;
    fleet.set_services(ServiceState::Down);
    let is_kept = send_next(fleet).await.keepers.contains(&2);
    require(is_kept, "a peer takes no copy")?;
    keeper.freeze();
    fleet.world().core.detach(keeper.local.wal.log());
    fleet.set_services(ServiceState::Up);
    sleep(NEWS_TAKE).await;
    send_next(fleet).await;
    sleep(5 * NEWS_TAKE).await;
    fleet.start_again(2, keeper.volume.after_power_cut()).await;
    require_none_refused(fleet)?;
    judge(fleet).await?;
    let are_idle = || fleet.pods().iter().all(|it| it.is_local_journal_idle());
    until(60, "a local journal never becomes idle again", are_idle).await
}

/// An event is delivered while both of its copies are still on their way, and no peer has answered.
pub(super) async fn broken_connections(fleet: &Fleet) -> Verdict {
    begin_outage_of_one(fleet).await;
    let delay = Delay {
        first_piece: Duration::from_millis(900),
        breaks: true,
        ..Delay::default()
    };
    *fleet.world().ring.copies.delays.lock() = [delay; 2].into();
    send_next(fleet).await;
    send_next(fleet).await;
    sleep(NEWS_TAKE).await;
    require_none_refused(fleet)?;
    judge(fleet).await
}
