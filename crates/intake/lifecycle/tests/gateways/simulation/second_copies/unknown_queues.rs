//! Plays the scenes in which the core asks a journal for the marks of a queue that it doesn't have.

use std::time::Duration;

use tokio::time::sleep;

use super::{
    super::{
        Verdict,
        cluster::{Access, BANK, ORDERS, SERVICE},
        fleet::Fleet,
        require,
        traffic::ServiceState,
    },
    NEWS_TAKE,
    lapsed::{LAPSE, judge_order, send},
};
use base::Epoch;
use reports::pace::{Ask, Subject};

/// No timer may end the wait, so this is longer than any that would be plausible.
const LONG: Duration = Duration::from_mins(2);

async fn store_an_event(fleet: &Fleet) {
    fleet.set_services(ServiceState::Down);
    send(fleet, 0, 0).await;
}

/// Sends another gateway the next event of the key, for an Ingestor with a new UID.
async fn recreate_and_send(fleet: &Fleet) {
    let cluster = &fleet.world().cluster;
    cluster.delete_ingestor(BANK, ORDERS);
    cluster.create_ingestor(BANK, ORDERS);
    sleep(NEWS_TAKE).await;
    send(fleet, 1, 0).await;
}

/// No stored journal can record the new queue.
pub(super) async fn recreated_in_outage(fleet: &Fleet) -> Verdict {
    store_an_event(fleet).await;
    fleet.set_store_down(true);
    sleep(LAPSE).await;
    recreate_and_send(fleet).await;
    fleet.set_services(ServiceState::Up);
    sleep(LONG).await;
    judge_order(fleet).await
}

pub(super) async fn recreated_unseen(fleet: &Fleet) -> Verdict {
    store_an_event(fleet).await;
    let access = &fleet.pod(0).api.access;
    access.send_replace(Access::WatchesLag);
    recreate_and_send(fleet).await;
    // The old event has long pauses between its attempts by now, and the new one would have none.
    sleep(Duration::from_secs(25)).await;
    fleet.set_services(ServiceState::Up);
    sleep(LONG).await;
    access.send_replace(Access::Works);
    judge_order(fleet).await
}

/// Another team's events wait for a Destination of the same name.
pub(super) async fn refused_ingestor(fleet: &Fleet) -> Verdict {
    store_an_event(fleet).await;
    let uid = fleet.world().cluster.create_refused_ingestor();
    sleep(NEWS_TAKE).await;
    let ask = Ask {
        subject: Subject::Order(uid.forward_queue(SERVICE), None),
        destination: uid,
        epoch: Epoch(1),
    };
    let answer = fleet.pod(0).own_journal().handle.paced().pace(vec![ask]);
    require(!answer.marks.is_empty(), "a refused Ingestor gets no marks")?;
    judge_order(fleet).await
}
