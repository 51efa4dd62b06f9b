//! Measures forwarding beside what a user would pick instead. Each system verifies GitHub's signature, stores the
//! event before it answers, and delivers it to the same kind of receiver. Only in `production` does one sign what it delivers.

pub(super) mod burst;
mod on_jetstream;
pub(super) mod production;
pub(super) mod sustained;
pub(super) mod throughput;

use std::{any::Any, sync::Arc};

use chaos::bed::forwarding::{Setup, unordered};
use cluster::store::Traffic;
use harness::{
    clock::millis,
    error::{Attempt as _, Result},
    ledger::count,
    objects::{DESTINATIONS, eventually},
    process::{Node, cpu_of},
    receiver::{HEALTHY, Received, Receiver},
};
use ops::samples::Samples;
use parking_lot::Mutex;
use serde_json::json;

use self::on_jetstream::Bus;
use super::{forward::forwarder, gateways};
use crate::{
    generator::{Requests, Sender},
    rig::{Api, Bench, TIMEOUT, path_of},
};

const CONNECTIONS: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum System {
    ZenFabric,
    ZenFabricWithStore,
    Bento(Bus),
    ArgoEvents(Bus),
}

/// A system that refuses unsigned requests, with its receiver. It ends when this is dropped.
struct Running {
    sender: Sender,
    received: Arc<Mutex<Received>>,
    /// The system's own processes.
    pids: Vec<u32>,
    /// The processes of its store or broker.
    storage_pids: Vec<u32>,
    /// Returns the requests to the system's store so far, if they are counted.
    traffic: Option<Box<dyn Fn() -> Traffic>>,
    _processes: Box<dyn Any>,
}

impl System {
    async fn start(self, bench: &Bench) -> Result<Running> {
        match self {
            Self::ZenFabric => Box::pin(zen_fabric(bench)).await,
            Self::ZenFabricWithStore => Box::pin(zen_fabric_with_store(bench)).await,
            Self::Bento(bus) => {
                let receiver = Receiver::start(HEALTHY)?;
                Box::pin(on_jetstream::bento(&bench.scratch, bus, receiver)).await
            }
            Self::ArgoEvents(bus) => {
                let receiver = Receiver::start(HEALTHY)?;
                Box::pin(on_jetstream::argo_events(&bench.scratch, bus, receiver, 1)).await
            }
        }
    }
}

impl Running {
    /// Returns the number of acknowledged events that haven't arrived.
    fn backlog(&self) -> u64 {
        let arrived = self.received.lock().arrivals.len();
        count(self.sender.ledger.acknowledged().saturating_sub(arrived))
    }

    /// Returns the CPU seconds of the system's own processes, and those of its store or broker.
    fn cpu(&self) -> [f64; 2] {
        [&self.pids, &self.storage_pids].map(|pids| pids.iter().copied().map(cpu_of).sum())
    }

    async fn until_delivered(&self) -> Result<()> {
        let is_delivered = async || Ok(self.backlog() == 0);
        let delivered = eventually("all events are delivered", TIMEOUT, is_delivered).await;
        delivered.attempt(format!("deliver the last {} events", self.backlog()))
    }

    /// Returns the milliseconds from request to first attempt, of the events from the number `first` on.
    fn delays_since(&self, first: u64) -> Samples {
        let received = self.received.lock();
        let events = self.sender.ledger.since(first);
        let delays = events.filter_map(|(number, event)| {
            Some(millis(received.first_attempt(number)?.since(event.sent)))
        });
        delays.collect()
    }
}

/// Starts `zen-fabric dev` with three cores and its own API.
async fn zen_fabric(bench: &Bench) -> Result<Running> {
    let rig = bench.start(Api::Embedded, 3).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let mut destination = receiver.destination("service");
    destination["spec"] = json!({ "http": { "url": receiver.url() } });
    rig.load.create(DESTINATIONS, &destination).await?;
    let ingestor = forwarder("forward", &["service"]);
    Ok(Running {
        sender: rig.create_endpoint(&ingestor, CONNECTIONS).await?,
        received: Arc::clone(&receiver.received),
        pids: rig.pids(),
        storage_pids: Vec::new(),
        traffic: None,
        _processes: Box::new((rig, receiver)),
    })
}

/// Starts a gateway whose journal is in `SeaweedFS`, and two cores.
async fn zen_fabric_with_store(bench: &Bench) -> Result<Running> {
    let setup = Setup {
        gateways: 1,
        // Otherwise a slow store would leave events with one copy.
        flags: vec!["--store-mode=require".to_owned()],
        ..Setup::default()
    };
    let mut rig = gateways::Rig::start(bench, setup).await?;
    let forwarding = &mut rig.forwarding;
    let unsigned = json!({ "http": { "sign": null } });
    forwarding.change_destination(unsigned).await?;
    let target = forwarding.create_ingestor("forward", unordered()).await?;
    forwarding.until_available(0).await?;
    let gateway = forwarding.gateway(0)?;
    let (address, gateway_pid) = (gateway.address("gateway")?, gateway.pid());
    let core_pids = forwarding.fleet.cores.iter().map(Node::pid);
    let requests = Requests::github(&path_of(&target.name));
    Ok(Running {
        sender: Sender::new(address, CONNECTIONS, &target.uid, requests),
        received: Arc::clone(&forwarding.receiver.received),
        pids: core_pids.chain([gateway_pid]).flatten().collect(),
        storage_pids: forwarding.store_pid().into_iter().collect(),
        traffic: None,
        _processes: Box::new(rig),
    })
}
