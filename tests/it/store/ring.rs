//! Tests the ring of gateways that have a store.

use super::{
    fleet::Fleet,
    service::{PLAIN, offer},
};
use crate::e2e::process::reserved_port;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-all"]
async fn adopted_and_local_journals_recognise_repeats() {
    let mut fleet = Fleet::without_gateways("ring", 2).await;
    let ports = [reserved_port(), reserved_port()];
    let ring = format!("--ring=127.0.0.1:{},127.0.0.1:{}", ports[0].0, ports[1].0);
    for (number, (port, _)) in ports.iter().enumerate() {
        fleet
            .start_gateways(&[number], &format!("{ring} --ring-port={port}"))
            .await;
    }
    fleet.gateways[0]
        .until_metric("zen_fabric_gateway_ring_members 2")
        .await;
    // The events arrive only once the adopted journal has read its Ingestors.
    fleet.service.go_down();
    let sent = fleet.send(PLAIN, &[0], 20).await;
    fleet.gateways[1].destroy();
    fleet.service.come_back();
    fleet.until_adopted(1, &[0]).await;
    fleet.service.until_it_has(&sent).await;
    fleet.gateways[0].until_available().await;
    assert_repeats(&fleet, sent).await;

    // Without its store a gateway is no member, and its local journal takes what reaches it.
    fleet.gateways[0].link.refuse();
    fleet.gateways[0]
        .until_metric("zen_fabric_gateway_ring_members 0")
        .await;
    let sent = fleet.send(PLAIN, &[0], 2).await;
    fleet.gateways[0].link.mend();
    fleet.gateways[0].until_available().await;
    assert_repeats(&fleet, sent).await;
}

async fn assert_repeats(fleet: &Fleet, sent: Vec<u64>) {
    for number in sent {
        let answer = offer(fleet.gateways[0].url(), PLAIN, number).await;
        assert!(answer.is_replay(), "event {number} was taken for new");
    }
}
