//! Tests the journal over gRPC and mutual TLS: its conformance tests, broken connections, and clients that break
//! the protocol.

mod bad_clients;
mod batches;
mod map;
mod reconnects;
mod resolve;
mod state_feed;
mod world;

use std::sync::{Arc, Mutex};

use base::{Epoch, Holder, testing::clock::ManualClock};
use futures::{FutureExt as _, future::BoxFuture};
use journal::{
    Journal, Subscription,
    cases::{Access, CASES, Limits, Storage, Subscriptions},
    testing::storage::Simulated,
};
use reports::{Local, Source, testing::FakeFacts};

use self::world::{Fleet, Gateway, RestartableSource};

/// A journal on a simulated disk, which the tests use over gRPC.
#[derive(Debug)]
struct Networked {
    disk: Simulated,
    fleet: Fleet,
    source: Arc<RestartableSource>,
    gateway: Mutex<Option<Gateway>>,
}

impl Networked {
    fn new(seed: u64) -> Self {
        Self {
            disk: Simulated::new(seed),
            fleet: Fleet::new(),
            source: Arc::default(),
            gateway: Mutex::default(),
        }
    }

    async fn connect(&self) -> Arc<dyn Source> {
        let served = self.gateway.lock().unwrap().as_ref().map(Gateway::address);
        let address = match served {
            Some(address) => address,
            None => {
                let source = Arc::clone(&self.source) as Arc<dyn Source>;
                let gateway = self.fleet.gateway(source).await;
                let address = gateway.address();
                *self.gateway.lock().unwrap() = Some(gateway);
                address
            }
        };
        let core = self.fleet.core(None).await;
        core.connect(address).await
    }
}

impl Storage for Networked {
    fn open(&self, limits: Limits) -> Arc<dyn Journal> {
        self.disk.open(limits)
    }

    fn cut_power(&self) {
        self.source.set(None);
        self.disk.cut_power();
    }

    fn clock(&self) -> &ManualClock {
        self.disk.clock()
    }

    fn access(&self, journal: Arc<dyn Journal>) -> BoxFuture<'_, Access> {
        let local = Local::new(journal, Arc::new(FakeFacts::default()));
        self.source.set(Some(Arc::new(local)));
        let access = |source: Arc<dyn Source>| Access {
            subscriptions: Box::new(RemoteQueues(Arc::clone(&source))),
            intake: source,
            is_remote: true,
        };
        self.connect().map(access).boxed()
    }
}

#[derive(Debug)]
struct RemoteQueues(Arc<dyn Source>);

impl Subscriptions for RemoteQueues {
    fn open(&self, holder: Holder) -> BoxFuture<'_, Arc<dyn Subscription>> {
        self.0.open(holder).map(Result::unwrap).boxed()
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Epoch> {
        self.0.highest_epoch().map(Result::unwrap).boxed()
    }
}

/// A journal passes the same tests over the network as in its own process. The test runs on a single thread, so
/// that a dropped journal is completely closed before it is opened again.
#[tokio::test]
async fn the_conformance_suite_over_the_network() {
    for seed in 0..2 {
        for (name, case) in CASES {
            println!("case: {name}, seed {seed}");
            case(&Networked::new(seed)).await;
        }
    }
}
