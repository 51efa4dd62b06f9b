//! Tests the order of events across two gateways and a core as processes of their own, without a store.

use std::{fs, time::Duration};

use api::{Destination, Ingestor, destination::AwaitedJournal};
use rustix::process::Signal;
use serde_json::Value;

use super::process::{Installation, Process, reserved_port, send_signal};
use crate::{
    common::{api::Cluster, eventually},
    store::service::{NAMESPACE, ORDERED, Service, offer},
};

struct Gateway {
    process: Process,
    url: String,
}

/// The core and both gateways know only the address of gateway 0, as if DNS never named the other.
struct Bed {
    service: Service,
    installation: Installation,
    journal_port: u16,
    ring_port: u16,
    cluster: Cluster,
}

impl Bed {
    async fn new() -> Self {
        let cluster = Cluster::new().await;
        Self {
            service: Service::start(&cluster.client).await,
            installation: Installation::new(&cluster.kubeconfig).await,
            journal_port: reserved_port(),
            ring_port: reserved_port(),
            cluster,
        }
    }

    /// Gateway 1 has new ports at each start.
    async fn gateway(&self, number: usize) -> Gateway {
        let data = self.installation.data(&format!("gateway-{number}"));
        let _ = fs::remove_file(data.with_extension("ready.json"));
        let (journal, ring) = [(self.journal_port, self.ring_port), (0, 0)][number];
        let flags = format!(
            "--gateway-port=0 --journal-port={journal} --ring-port={ring} --ring=127.0.0.1:{} --receiver-networks=127.0.0.1/32",
            self.ring_port
        );
        let mut process = self.installation.start_in("gateway", &data, &flags, &[]);
        let ready: Value = process.ready().await;
        let url = ready["gateway"].as_str().unwrap().to_owned();
        Gateway { process, url }
    }

    fn core(&self) -> Process {
        let flags = format!(
            "--pod-name=core-0 --pod-uid=uid --peer-port=0 --gateways=127.0.0.1:{}",
            self.journal_port
        );
        self.installation.start("core", &flags, &[])
    }

    async fn until_awaited(&self, what: &str, holds: impl Fn(&[AwaitedJournal]) -> bool) {
        let destinations = self.cluster.api::<Destination>(NAMESPACE);
        eventually(what, async || {
            let status = destinations.get("service").await.unwrap().status;
            holds(&status.unwrap_or_default().awaited_journals)
        })
        .await;
    }

    async fn until_events_wait_for_their_turn(&self) {
        let ingestors = self.cluster.api::<Ingestor>(NAMESPACE);
        eventually("the events wait for their turn", async || {
            let status = ingestors.get(ORDERED).await.unwrap().status;
            let mut entries = status.iter().flat_map(|it| &it.destinations);
            entries.any(|it| it.reason.as_deref() == Some("WaitingForTurn"))
        })
        .await;
    }
}

impl Gateway {
    async fn accept(&self, number: u64) {
        assert_eq!(offer(&self.url, ORDERED, number).await.status, 202);
        // Events of two gateways have an order only if they are more than a millisecond apart.
        tokio::time::sleep(Duration::from_millis(3)).await;
    }
}

async fn stop(mut process: Process) {
    send_signal(process.pid(), Signal::TERM).unwrap();
    assert!(process.ended().await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_that_only_its_peer_names_takes_part_in_the_order() {
    let bed = Bed::new().await;
    let gateways = [bed.gateway(0).await, bed.gateway(1).await];
    eventually("gateway 0 knows gateway 1", async || {
        let metrics = gateways[0].process.ask("/metrics").await.text();
        metrics.contains("zen_fabric_gateway_ring_members 2")
    })
    .await;
    let numbers = Vec::from_iter(1..=10);
    for (number, gateway) in numbers.iter().zip(gateways.iter().rev().cycle()) {
        gateway.accept(*number).await;
    }
    let _core = bed.core();
    bed.service.gets_in_order(&numbers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_core_waits_for_a_killed_gateway_that_it_has_never_reached() {
    let bed = Bed::new().await;
    let (first, second, core) = (bed.gateway(0).await, bed.gateway(1).await, bed.core());
    bed.until_awaited("both are awaited", |it| it.len() == 2)
        .await;
    // Without a core the event can't be sent, and no status lists it.
    stop(core).await;
    second.accept(1).await;
    drop(second);
    first.accept(2).await;
    let _core = bed.core();
    bed.until_events_wait_for_their_turn().await;
    // A core that didn't wait would pass bounds within a second of its first status.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(bed.service.requests(), 0);

    let _second = bed.gateway(1).await;
    bed.service.gets_in_order(&[1, 2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_core_waits_for_a_gateway_that_has_left_empty() {
    let bed = Bed::new().await;
    let (first, second, core) = (bed.gateway(0).await, bed.gateway(1).await, bed.core());
    bed.until_awaited("both are awaited", |it| it.len() == 2)
        .await;
    stop(second.process).await;
    bed.until_awaited("one is awaited", |it| it.len() == 1)
        .await;
    stop(core).await;
    let _core = bed.core();
    first.accept(1).await;
    bed.service.gets_in_order(&[1]).await;
}
