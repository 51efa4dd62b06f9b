//! Tests the ring of gateways that have a store.

use futures::future::join_all;

use super::{
    fleet::{Fleet, REQUIRE},
    service::{PLAIN, REPLYING, offer},
};
use crate::e2e::process::reserved_port;

/// Starts one gateway for each entry of `own_flags`.
pub(super) async fn fleet_with_ring(prefix: &'static str, own_flags: &[&str]) -> Fleet {
    let count = own_flags.len();
    let mut fleet = Fleet::without_gateways(prefix, count).await;
    let ports: Vec<_> = (0..count).map(|_| reserved_port()).collect();
    let addresses: Vec<_> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    for (number, port) in ports.iter().enumerate() {
        let flags = format!(
            "--ring={} --ring-port={port} {}",
            addresses.join(","),
            own_flags[number]
        );
        fleet.start_gateways(&[number], &flags).await;
    }
    for gateway in &fleet.gateways {
        gateway
            .until_metric(&format!("zen_fabric_gateway_ring_members {count}"))
            .await;
    }
    fleet
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn each_sender_at_three_gateways_gets_its_own_reply() {
    let fleet = fleet_with_ring("replies", &[""; 3]).await;
    let ask_all = async |numbers: std::ops::Range<u64>| {
        let senders = numbers.clone().zip(fleet.gateways.iter().cycle());
        let answers = join_all(senders.map(|(number, to)| offer(to.url(), REPLYING, number))).await;
        for (number, answer) in numbers.zip(answers) {
            assert_eq!(answer.text(), number.to_string());
        }
    };
    // Few at once, so that owners answer within their second on a busy machine.
    for first in (0..90).step_by(9) {
        ask_all(first..first + 9).await;
    }
    let mut has_handed_over = false;
    for gateway in &fleet.gateways {
        let metrics = gateway.process().ask("/metrics").await.text();
        has_handed_over |= !metrics.contains(r#"ring_events_total{result="handed_over"} 0"#);
    }
    assert!(has_handed_over);
    ask_all(100..200).await;

    fleet.gateways.iter().for_each(|it| it.link.refuse());
    ask_all(200..209).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn adopted_and_local_journals_recognise_repeats() {
    // An event that moves into the store leaves its id on the disk, so the gateway that is lost stores none there.
    let mut fleet = fleet_with_ring("ring", &["", REQUIRE]).await;
    // The events arrive only once the adopted journal has read its Ingestors.
    fleet.service.go_down();
    let sent = fleet.send(PLAIN, &[0], 20).await;
    fleet.gateways[1].destroy().await;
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
