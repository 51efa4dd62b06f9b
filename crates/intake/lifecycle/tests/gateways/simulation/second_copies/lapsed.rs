//! Plays the scenes in which ordered events pass stored journals whose holders have lost the store.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    super::{
        Verdict,
        cluster::{BANK, ORDERS, SHARED},
        fleet::{Fleet, until},
        pod::{PODS, journal_name},
        require,
        steps::mend,
        traffic::{SMALL, ServiceState},
    },
    NEWS_TAKE,
    order::send_in_order,
    sent, share,
};
use journal::port::Log as _;

/// Time after the store's last answer by which every lease has lapsed.
pub(super) const LAPSE: Duration = Duration::from_secs(9);

const LAST: usize = PODS - 1;

/// Returns the event's number after its 2xx.
pub(super) async fn send(fleet: &Fleet, index: usize, customer: usize) -> usize {
    sleep(Duration::from_millis(2)).await;
    let number = fleet.new_event(BANK, ORDERS);
    fleet.ledger.lock().0[number].customer = customer;
    while sent(fleet, number).acknowledged_at.is_none() {
        fleet.post(&fleet.pod(index), number, SMALL).await;
        sleep(Duration::from_millis(2)).await;
    }
    number
}

async fn scale_down(fleet: &Fleet) -> Verdict {
    fleet.pod(LAST).terminate().await;
    fleet.remove_pod();
    until(30, "a journal isn't adopted", || {
        fleet.serves_all_journals()
    })
    .await?;
    sleep(NEWS_TAKE).await;
    Ok(())
}

/// Unlike the other scenes' judge, it allows the repeats that writes in doubt cause.
pub(super) async fn judge_order(fleet: &Fleet) -> Verdict {
    fleet.set_store_down(false);
    fleet.set_services(ServiceState::Up);
    mend(fleet).await?;
    let ledger = fleet.ledger.lock();
    ledger.verdict()?;
    let of_subscriber = ledger.of_moody().verdict();
    of_subscriber.map_err(|rule| format!("for a subscriber, {rule}"))
}

/// One key waits in a gateway's own journal, one in an adopted one, and one has a write in doubt. A fourth is new.
pub(super) async fn held_lanes(fleet: &Fleet) -> Verdict {
    fleet.set_services(ServiceState::Down);
    send(fleet, 0, 0).await;
    send(fleet, LAST, 1).await;
    scale_down(fleet).await?;
    fleet.set_store_down(true);
    send(fleet, fleet.random.index(LAST), 2).await;
    sleep(LAPSE).await;
    fleet.set_services(ServiceState::Up);
    let mut newest = 0;
    for customer in 0..4 {
        newest = send(fleet, fleet.random.index(LAST), customer).await;
    }
    sleep(2 * NEWS_TAKE).await;
    let has_flowed = !sent(fleet, newest).arrivals.is_empty();
    judge_order(fleet).await?;
    require(has_flowed, "a new key waits for the store")
}

/// Senders go on while the store leaves all gateways, or one after the other. The ordered subscriber has old keys.
pub(super) async fn long_outages(fleet: &Arc<Fleet>) -> Verdict {
    share(fleet).await;
    let switching = async {
        for longest_gap in [1, 12_000] {
            sleep(fleet.random.millis(3_000, 5_000)).await;
            for is_down in [true, false] {
                let first = fleet.random.index(PODS);
                for index in 0..PODS {
                    let pod = fleet.pod((first + index) % PODS);
                    pod.store.is_down.send_replace(is_down);
                    sleep(fleet.random.millis(0, longest_gap)).await;
                }
                if is_down {
                    sleep(LAPSE + fleet.random.millis(1_000, 6_000)).await;
                }
            }
        }
    };
    let senders = (0..PODS).map(|index| send_in_order(fleet, index, Duration::from_secs(75)));
    tokio::select! {
        biased;
        _ = async { tokio::join!(switching, join_all(senders)) } => {}
        never = fleet.send_steadily(&[SHARED], false) => never,
    }
    judge_order(fleet).await
}

/// Scales down, takes the store from the others, and scales up. Only the new gateway reaches the store.
async fn return_beside_lapsed_adopter(fleet: &Fleet) -> Verdict {
    scale_down(fleet).await?;
    for pod in fleet.pods() {
        pod.store.is_down.send_replace(true);
    }
    sleep(LAPSE).await;
    fleet.add_pod().await;
    Ok(())
}

async fn send_to_returned(fleet: &Fleet) -> Verdict {
    let pod = fleet.pod(LAST);
    let accepts = || pod.is_ready() && pod.choice.accepts_into_store();
    until(40, "a gateway doesn't get its journal back", accepts).await?;
    send(fleet, LAST, 0).await;
    Ok(())
}

/// The returning gateway has its journal before the core has its address.
pub(super) async fn hidden_return(fleet: &Fleet) -> Verdict {
    let core = &fleet.world().core;
    return_beside_lapsed_adopter(fleet).await?;
    *core.hidden.lock() = Some(journal_name(LAST));
    let finding = async {
        sleep(Duration::from_secs(24)).await;
        *core.hidden.lock() = None;
    };
    let sending = async {
        send_to_returned(fleet).await?;
        send(fleet, 0, 0).await;
        Verdict::Ok(())
    };
    tokio::join!(finding, sending).1?;
    judge_order(fleet).await
}

/// The returning gateway stores an event and dies, while the adopter still has the journal open.
pub(super) async fn return_and_death(fleet: &Fleet) -> Verdict {
    return_beside_lapsed_adopter(fleet).await?;
    fleet.set_services(ServiceState::Down);
    send_to_returned(fleet).await?;
    let returned = fleet.pod(LAST);
    returned.freeze();
    fleet.world().core.detach(returned.local.wal.log());
    fleet.set_services(ServiceState::Up);
    sleep(NEWS_TAKE).await;
    send(fleet, 0, 0).await;
    sleep(NEWS_TAKE).await;
    fleet
        .start_again(LAST, returned.volume.after_power_cut())
        .await;
    judge_order(fleet).await
}
