//! Plays the scenes that decide which gateway may take a second copy. The gateways 0 and 1 share a node.

use std::time::Duration;

use tokio::time::sleep;

use super::{
    super::{
        Verdict,
        cluster::{AUDIT, Access, BANK, BULK, HOOK, LARGEST_BODY, ORDERS, PAIR, SERVICE},
        fleet::Fleet,
        network::RingFault,
        require,
        ring_copies::Delay,
        traffic::ServiceState,
    },
    NEWS_TAKE, begin_outage, create_ingestor, cut_off, judge, lose_and_judge, require_none_refused,
    require_of_all, send_many, send_one, sent,
};
use base::testing::disk::Faults;
use journal::port::Log as _;

/// The gateway whose peers are both on another node, so that the event's id chooses between them.
const CALLER: usize = 2;

async fn stop_services_and_store(fleet: &Fleet) -> Verdict {
    fleet.set_services(ServiceState::Down);
    begin_outage(fleet).await
}

fn require_kept_by(fleet: &Fleet, index: usize) -> Verdict {
    require_of_all(fleet, "a copy is at the wrong gateway", |it| {
        it.keepers.iter().eq([&index])
    })
}

pub(super) async fn largest_body(fleet: &Fleet) -> Verdict {
    power_cut(fleet, LARGEST_BODY, false).await
}

/// Cuts the power of both peers in the moment of the 2xx.
pub(super) async fn power_cut(fleet: &Fleet, bytes: usize, lacks_id: bool) -> Verdict {
    create_ingestor(fleet, BULK).await;
    stop_services_and_store(fleet).await?;
    let peers = [0, 1].map(|index| (index, fleet.pod(index)));
    for (_, peer) in &peers {
        *peer.volume.write_delay.lock() = Duration::from_millis(200);
    }
    let number = fleet.new_event(BANK, BULK);
    fleet.ledger.lock().0[number].lacks_id = lacks_id;
    fleet.post(&fleet.pod(CALLER), number, bytes).await;
    peers.iter().for_each(|(_, peer)| peer.freeze());
    require_none_refused(fleet)?;
    for (index, peer) in peers {
        let volume = peer.volume.after_power_cut();
        fleet.start_again(index, volume).await;
    }
    lose_and_judge(fleet, &[CALLER]).await
}

pub(super) async fn full_peer(fleet: &Fleet) -> Verdict {
    stop_services_and_store(fleet).await?;
    let disk = &fleet.pod(0).volume.journal;
    disk.set_faults(Faults {
        file_bytes: Some(0),
        capacity: Some(0),
        ..Faults::default()
    });
    send_many(fleet, CALLER, HOOK).await;
    disk.set_faults(Faults::default());
    require_none_refused(fleet)?;
    require_kept_by(fleet, 1)?;
    lose_and_judge(fleet, &[CALLER]).await
}

/// With a slow store, all gateways are unready for a moment whenever their leases come back.
pub(super) async fn unready_peers(fleet: &Fleet) -> Verdict {
    stop_services_and_store(fleet).await?;
    let checks = [0, 1].map(|index| fleet.pod(index).readiness.gate("slow store"));
    sleep(NEWS_TAKE).await;
    send_many(fleet, CALLER, HOOK).await;
    for check in checks {
        check.open();
    }
    require_none_refused(fleet)?;
    lose_and_judge(fleet, &[CALLER]).await
}

/// The operator has seen that the retired gateway is empty, and deletes its volume later.
pub(super) async fn retired_peer(fleet: &Fleet) -> Verdict {
    let retired = fleet.pod(2);
    retired.retire().await;
    stop_services_and_store(fleet).await?;
    send_many(fleet, 0, HOOK).await;
    require_none_refused(fleet)?;
    retired.freeze();
    fleet.remove_pod();
    lose_and_judge(fleet, &[0]).await?;
    require_kept_by(fleet, 1)
}

/// A gateway begins to drain while a copy is on its way, or waits for its disk.
pub(super) async fn retiring_peer(fleet: &Fleet) -> Verdict {
    stop_services_and_store(fleet).await?;
    let peer = fleet.pod(2);
    *peer.volume.write_delay.lock() = Duration::from_millis(500);
    let draining = async {
        sleep(Duration::from_millis(50)).await;
        let draining = peer.gateway.drain(Duration::from_secs(20));
        peer.process.run(draining).await;
        peer.local.wal.stats().backlog
    };
    let (_, backlog) = tokio::join!(send_one(fleet, 0, ORDERS), draining);
    require_none_refused(fleet)?;
    require_kept_by(fleet, 2)?;
    require(backlog > 0, "a drain ends before a copy is written")?;
    // The others still have the probe in which it took copies.
    let later = sent(fleet, send_one(fleet, 0, ORDERS).await);
    require(
        later.keepers.iter().eq([&1]),
        "a drained gateway takes a copy",
    )?;
    peer.freeze();
    fleet.start_again(2, peer.volume.after_power_cut()).await;
    lose_and_judge(fleet, &[0]).await
}

/// One peer hasn't seen yet that the Ingestor has got a second Destination.
pub(super) async fn other_outputs(fleet: &Fleet) -> Verdict {
    let (cluster, access) = (&fleet.world().cluster, &fleet.pod(0).api.access);
    cluster.create_ingestor(BANK, PAIR);
    sleep(NEWS_TAKE).await;
    access.send_replace(Access::WatchesLag);
    cluster.set_destinations(PAIR, &[SERVICE, AUDIT]);
    stop_services_and_store(fleet).await?;
    send_many(fleet, CALLER, PAIR).await;
    access.send_replace(Access::Works);
    require_none_refused(fleet)?;
    lose_and_judge(fleet, &[CALLER]).await?;
    require_kept_by(fleet, 1)
}

pub(super) async fn lost_node(fleet: &Fleet) -> Verdict {
    stop_services_and_store(fleet).await?;
    for index in [0, 1] {
        send_many(fleet, index, HOOK).await;
    }
    require_none_refused(fleet)?;
    lose_and_judge(fleet, &[0, 1]).await
}

/// A gateway goes on after refusals and after one silent peer, and gives up after two.
pub(super) async fn silent_peers(fleet: &Fleet) -> Verdict {
    fleet.add_pod().await;
    fleet.settle().await?;
    stop_services_and_store(fleet).await?;
    let silence = Delay {
        first_piece: Duration::from_secs(10),
        ..Delay::default()
    };
    for (silent, is_acknowledged) in [(1, true), (2, false)] {
        *fleet.world().ring.copies.delays.lock() = vec![silence; silent].into();
        let event = sent(fleet, send_one(fleet, 0, HOOK).await);
        let is_right = event.copy_calls == 2 && event.acknowledged_at.is_some() == is_acknowledged;
        let rule = format!("a gateway doesn't ask two peers: {event:?}");
        require(is_right, &rule)?;
        sleep(Duration::from_secs(15)).await;
    }
    // Only the gateway on its own node is left.
    cut_off(fleet, &[2, 3], RingFault::Rejects);
    let event = sent(fleet, send_one(fleet, 0, HOOK).await);
    let is_kept = event.acknowledged_at.is_some() && event.keepers.iter().eq([&1]);
    require(is_kept, "a gateway on the same node isn't asked")?;
    judge(fleet).await
}
