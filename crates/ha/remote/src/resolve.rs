//! Finds the gateways whose journals a core reads. The flag `--gateways` has their addresses, or a DNS name whose
//! every answer is a gateway, and names are looked up again and again. Gateways name the others that they reach.

mod gateway;
pub(crate) mod roster;

use std::{collections::BTreeMap, fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::mpsc;
use tokio_util::sync::DropGuard;
use tonic::transport::Channel;
use tracing::info;

use self::{
    gateway::{Clients, Gateway},
    roster::{JournalRoutes, Route, RouteChange},
};
use super::{client::Remote, contacts::Contacts, lookup::GatewayNames};
use base::{LogId, tasks::Tasks};
use peer::{Credentials, ExpectedPeer, Role};
use reports::{IngestorStates as _, Queues as _};

/// How often a core looks up the names in `--gateways`.
pub const LOOKUP_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of reports about reachable or lost journals that wait until the core handles them.
const CHANGE_QUEUE_LENGTH: usize = 64;

/// Report that a gateway's journal can be reached, or that it is gone.
#[derive(Clone, Debug)]
pub struct JournalChange {
    pub log: LogId,
    /// The client that reads the journal from now on. `None`: its gateway was removed, or has another journal.
    pub client: Option<Arc<Remote>>,
}

/// Looks up gateways and creates the connections to them. Tests replace this by a simulated network.
pub trait Network: Send + Sync + fmt::Debug + 'static {
    /// Returns the addresses of the gateways that an entry of `--gateways` (`host:port`) names.
    fn look_up<'a>(&'a self, entry: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>>;

    /// Returns a gRPC channel to a gateway. The channel connects by itself.
    fn channel(&self, address: SocketAddr) -> Channel;
}

#[derive(Debug)]
pub struct Peers {
    credentials: Arc<Credentials>,
}

impl Peers {
    /// Creates a [`Network`] that connects to gateways with these credentials.
    #[must_use]
    pub const fn new(credentials: Arc<Credentials>) -> Self {
        Self { credentials }
    }
}

impl Network for Peers {
    fn look_up<'a>(&'a self, entry: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        async move { Ok(tokio::net::lookup_host(entry).await?.collect()) }.boxed()
    }

    fn channel(&self, address: SocketAddr) -> Channel {
        let gateway = ExpectedPeer::role(Role::Gateway);
        peer::connect(&address.to_string(), &self.credentials, &gateway)
    }
}

/// Starts a task that regularly resolves `entries` (`host:port`) and connects to the gateways. The returned receiver
/// reports each journal that becomes reachable or is gone. The task ends when `tasks` stop or the receiver is dropped.
/// It keeps `contacts` current.
#[must_use]
pub fn follow(
    entries: Vec<String>,
    network: Arc<dyn Network>,
    contacts: Arc<Contacts>,
    tasks: &Tasks,
) -> mpsc::Receiver<JournalChange> {
    let (changes, receiver) = mpsc::channel(CHANGE_QUEUE_LENGTH);
    let stop = tasks.token();
    let clients = Arc::<Clients>::default();
    let resolver = Resolver {
        network: Arc::clone(&network),
        tasks: tasks.clone(),
        gateways: BTreeMap::new(),
        contacts: Arc::clone(&contacts),
        clients: Arc::clone(&clients),
    };
    let publisher = RoutePublisher {
        changes,
        journals: JournalRoutes::default(),
        clients,
    };
    tasks.spawn("gateways", async move {
        // Side by side, since a lost node can take a DNS server with it just when its journal moves.
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            never = look_up_regularly(entries, &*network, &contacts) => never,
            never = resolver.run() => never,
            () = publisher.run() => {}
        }
    });
    receiver
}

fn lookup_ticks() -> tokio::time::Interval {
    let mut ticks = tokio::time::interval(LOOKUP_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    ticks
}

async fn look_up_regularly(entries: Vec<String>, network: &dyn Network, contacts: &Contacts) -> ! {
    let (mut names, mut ticks) = (GatewayNames::new(entries), lookup_ticks());
    loop {
        ticks.tick().await;
        let diff = names.look_up(network).await;
        contacts.note_lookup(&diff.added, &diff.removed);
    }
}

struct Resolver {
    network: Arc<dyn Network>,
    tasks: Tasks,
    /// Dropping an entry ends the tasks of its address, which take their clients away.
    gateways: BTreeMap<SocketAddr, DropGuard>,
    contacts: Arc<Contacts>,
    clients: Arc<Clients>,
}

impl Resolver {
    async fn run(mut self) -> ! {
        loop {
            self.contacts.changed.notified().await;
            self.follow_addresses();
        }
    }

    /// Connects to new addresses, and leaves those that are gone.
    fn follow_addresses(&mut self) {
        let wanted = self.contacts.follow_wanted();
        for (address, _task) in self.gateways.extract_if(.., |it, _| !wanted.contains(it)) {
            info!(%address, "a gateway's address is gone");
        }
        for address in wanted {
            self.gateways.entry(address).or_insert_with(|| {
                info!(%address, "a gateway's address appeared");
                let gateway = Gateway {
                    address,
                    contacts: Arc::clone(&self.contacts),
                    channel: self.network.channel(address),
                    clients: Arc::clone(&self.clients),
                    tasks: self.tasks.clone(),
                };
                gateway.start(Arc::clone(&self.network))
            });
        }
    }
}

struct RoutePublisher {
    changes: mpsc::Sender<JournalChange>,
    journals: JournalRoutes,
    clients: Arc<Clients>,
}

impl RoutePublisher {
    async fn run(mut self) {
        // A client that loses its connection doesn't report that.
        let mut ticks = lookup_ticks();
        loop {
            tokio::select! {
                () = self.changes.closed() => return,
                _ = ticks.tick() => {}
                () = self.clients.changed.notified() => {}
            }
            self.publish_routes().await;
        }
    }

    /// Tells the core which journals to begin and to stop reading, and through which clients.
    async fn publish_routes(&mut self) {
        let clients = self.clients.all();
        let routes = clients.iter().map(|(id, client)| Route {
            log: client.log(),
            client: *id,
            epoch: client.epoch(),
            is_reachable: client.is_connected(),
        });
        let routes: Vec<_> = routes.collect();
        for route_change in self.journals.update(&routes) {
            let (log, client) = match route_change {
                RouteChange::Detach(log) => (log, None),
                RouteChange::Attach(log, id) => (log, clients.get(&id).cloned()),
            };
            // The receiver may have been dropped; then `run` ends too.
            drop(self.changes.send(JournalChange { log, client }).await);
        }
    }
}

#[cfg(test)]
mod tests;
