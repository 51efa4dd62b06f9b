//! Breaks the fleet while batches are sent.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use super::sender::Counts;
use crate::simulation::{
    Verdict,
    cluster::{HOOK, ORDERS},
    fleet::{Fleet, until},
    pod::PODS,
    traffic::ServiceState,
};

/// Time in which senders get their last refused batches acknowledged.
const RETRIES_TAKE: Duration = Duration::from_secs(5);

/// Kills one gateway after the other, until so many batches are `repeats`. Every third loses its volume too.
pub(super) async fn kills(fleet: &Fleet, counts: &Mutex<Counts>, repeats: usize) -> Verdict {
    while counts.lock().repeats < repeats {
        sleep(fleet.random.millis(200, 1_000)).await;
        let index = fleet.random.index(PODS);
        let pod = fleet.pod(index);
        until_batch_arrives(counts, &pod.name).await;
        // About the time for which a batch waits for its commits.
        sleep(fleet.random.millis(0, 80)).await;
        pod.freeze();
        counts.lock().kills += 1;
        sleep(fleet.random.millis(0, 6_000)).await;
        if fleet.random.below(3) == 0 {
            fleet.replace(index).await;
        } else {
            fleet.start_again(index, pod.volume.after_power_cut()).await;
        }
        let is_back = || fleet.serves_all_journals();
        until(60, "a journal stays unserved", is_back).await?;
    }
    sleep(RETRIES_TAKE).await;
    Ok(())
}

async fn until_batch_arrives(counts: &Mutex<Counts>, gateway: &str) {
    let arrived = || counts.lock().batches_by_gateway.get(gateway).copied();
    let before = arrived();
    while arrived() == before {
        sleep(Duration::from_millis(5)).await;
    }
}

/// Kills all gateways at once, and starts them again with their volumes.
pub(super) async fn power_cut(fleet: &Fleet) -> Verdict {
    let pods = fleet.pods();
    for pod in &pods {
        pod.freeze();
    }
    for (index, pod) in pods.iter().enumerate() {
        fleet.start_again(index, pod.volume.after_power_cut()).await;
    }
    let is_back = || fleet.serves_all_journals();
    until(60, "a journal stays unserved", is_back).await
}

/// The store hangs for one gateway, a gateway freezes, and the store hangs for all.
pub(super) async fn stalls(fleet: &Fleet) -> Verdict {
    let wait = || sleep(fleet.random.millis(1_000, 8_000));
    let pause = || sleep(fleet.random.millis(500, 3_000));
    let any_pod = || fleet.pod(fleet.random.index(PODS));

    pause().await;
    let stalled = any_pod();
    stalled.store.is_down.send_replace(true);
    wait().await;
    stalled.store.is_down.send_replace(false);

    pause().await;
    let frozen = any_pod();
    frozen.freeze();
    wait().await;
    frozen.thaw();

    pause().await;
    fleet.set_store_down(true);
    wait().await;
    fleet.set_store_down(false);
    sleep(RETRIES_TAKE).await;
    Ok(())
}

/// The services fail until the shares of the ordered Ingestor and the unordered one have been full for a while.
pub(super) async fn full_quotas(fleet: &Fleet, counts: &Mutex<Counts>) -> Verdict {
    fleet.set_services(ServiceState::Down);
    let refuses = |ingestor| counts.lock().refusals.iter().any(|it| it.0 == ingestor);
    until(60, "no quota fills", || refuses(HOOK) && refuses(ORDERS)).await?;
    sleep(RETRIES_TAKE).await;
    fleet.set_services(ServiceState::Up);
    sleep(RETRIES_TAKE).await;
    Ok(())
}

/// Destroys a volume while the store is away and entries wait. Some batches meet the outage before it is noticed.
pub(super) async fn lost_volume(fleet: &Fleet) -> Verdict {
    fleet.set_services(ServiceState::Down);
    sleep(fleet.random.millis(500, 2_000)).await;
    fleet.set_store_down(true);
    sleep(fleet.random.millis(5_000, 10_000)).await;
    let index = fleet.random.index(PODS);
    fleet.destroy_volumes(&[index]);
    sleep(fleet.random.millis(0, 4_000)).await;
    fleet.replace(index).await;
    sleep(RETRIES_TAKE).await;
    Ok(())
}
