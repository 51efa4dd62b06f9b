//! Tests that cores find new gateways by DNS, notice removed ones, and follow a gateway to another address.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use base::{LogId, tasks::Tasks};
use futures::{FutureExt as _, future::BoxFuture};
use remote::resolve::{self, JournalChange, Network};
use tokio::sync::mpsc;
use tonic::transport::Channel;

use super::world::{Core, Fleet, journal, local};
use crate::common::{PATIENCE, soon};

/// A simulated DNS server whose answers the test sets.
#[derive(Debug)]
struct FakeDns {
    core: Core,
    answer: Mutex<io::Result<Vec<SocketAddr>>>,
}

impl FakeDns {
    fn answer(&self, addresses: &[SocketAddr]) {
        *self.answer.lock().unwrap() = Ok(addresses.to_vec());
    }

    fn fail(&self) {
        *self.answer.lock().unwrap() = Err(io::ErrorKind::TimedOut.into());
    }
}

impl Network for FakeDns {
    fn look_up<'a>(&'a self, entry: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        assert_eq!(entry, "gateways:7443");
        let answer = match &*self.answer.lock().unwrap() {
            Ok(addresses) => Ok(addresses.clone()),
            Err(error) => Err(error.kind().into()),
        };
        async move { answer }.boxed()
    }

    fn channel(&self, address: SocketAddr) -> Channel {
        self.core.channel(address)
    }
}

async fn attached(changes: &mut mpsc::Receiver<JournalChange>) -> LogId {
    match soon("a log is attached", changes.recv()).await {
        Some(JournalChange {
            log,
            client: Some(_),
        }) => log,
        other => panic!("{other:?}"),
    }
}

async fn detached(changes: &mut mpsc::Receiver<JournalChange>) -> LogId {
    match soon("a log is detached", changes.recv()).await {
        Some(JournalChange { log, client: None }) => log,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_appear_and_leave() {
    let fleet = Fleet::new();
    let (a, b, c) = (journal(31), journal(32), journal(33));
    let one = fleet.gateway(local(&a)).await;
    let two = fleet.gateway(local(&b)).await;
    let (at_one, at_two) = (one.address(), two.address());
    let names = Arc::new(FakeDns {
        core: fleet.core(Some("core-0")).await,
        answer: Mutex::new(Ok(vec![at_one])),
    });
    let tasks = Tasks::new();
    let network = Arc::clone(&names) as Arc<dyn Network>;
    let mut changes = resolve::follow(
        vec!["gateways:7443".to_owned()],
        network,
        Arc::default(),
        &tasks,
    );
    assert_eq!(attached(&mut changes).await, a.log());
    names.answer(&[at_one, at_two]);
    assert_eq!(attached(&mut changes).await, b.log());
    // If the name server fails, no gateway is detached. If it answers without one, that one is once it has stopped.
    names.fail();
    let quiet = tokio::time::timeout(resolve::LOOKUP_INTERVAL * 2, changes.recv()).await;
    assert!(quiet.is_err(), "{quiet:?}");
    names.answer(&[at_two]);
    let quiet = tokio::time::timeout(resolve::LOOKUP_INTERVAL * 2, changes.recv()).await;
    assert!(quiet.is_err(), "{quiet:?}");
    one.stop().await;
    assert_eq!(detached(&mut changes).await, a.log());
    // The gateway comes back with another log, at the same address.
    two.stop().await;
    let two = fleet.restart(at_two, &c).await;
    assert_eq!(detached(&mut changes).await, b.log());
    assert_eq!(attached(&mut changes).await, c.log());
    // That log moves to another address, which the name server returns before it drops the old one.
    let three = fleet.gateway(local(&c)).await;
    names.answer(&[at_two, three.address()]);
    two.stop().await;
    assert_eq!(detached(&mut changes).await, c.log());
    assert_eq!(attached(&mut changes).await, c.log());
    names.answer(&[three.address()]);
    names.answer(&[]);
    three.stop().await;
    assert_eq!(detached(&mut changes).await, c.log());
    tasks.stop(PATIENCE).await.unwrap();
}
