//! Cuts links of the real ring, whose probes carry the permits to take a journal early.

use std::time::Duration;

use tokio::time::sleep;

use super::{
    Verdict,
    fleet::{Fleet, until},
    network::RingFault,
    pod::{PODS, ring_address},
    require,
};

/// No cut ends a lease, and afterwards a frozen gateway is replaced as quickly as before.
pub(super) async fn cut_then_freeze(fleet: &Fleet, index: usize) -> Verdict {
    let ring = &fleet.world().ring;
    let pods = fleet.pods();
    for fault in [
        RingFault::Rejects,
        RingFault::DropsRequests,
        RingFault::DropsResponses,
    ] {
        let cut = (0..PODS).filter(|it| *it == index || fleet.random.below(2) == 0);
        ring.faults
            .lock()
            .extend(cut.map(|it| (ring_address(it), fault)));
        for _ in 0..20 + fleet.random.below(60) {
            sleep(Duration::from_millis(100)).await;
            let are_available = pods.iter().all(|it| it.choice.is_store_available());
            require(are_available, "a cut ring ends a lease")?;
        }
        ring.faults.lock().clear();
        sleep(Duration::from_secs(3)).await;
    }
    let frozen = &pods[index];
    frozen.freeze();
    let is_adopted = || fleet.journals().iter().any(|it| it.name == frozen.name);
    until(5, "an adoption waits for the lease", is_adopted).await?;
    frozen.thaw();
    Ok(())
}
