//! Finds the members of the ring, which gives each delivery one gateway of this fleet: its owner.
//!
//! ```text
//!  --ring ──every 2 s──▶ a Peer for each address ──Stand─────▶ members ──▶ owner of a key
//!                                                ──Exchange──▶ server ──▶ RingHost: the gateway there
//!                                                ──Store─────▶ ▲
//!                                                ──Keep──────▶ ▲
//! ```
//!
//! Most events share one stream, `Exchange`. A large one, or one whose sender waits for more, gets a call of its own.
//!
//! `Keep` gives any other gateway a second copy of an event that only a local journal has. It needs no member.
//!
//! An endpoint's deliveries can be limited to a few members, its shard. Only the caller applies that: an owner stores
//! whatever it is handed.
//!
//! Nobody votes. Gateways whose views differ store a repeated delivery twice, and lose nothing.

mod addresses;
mod batches;
mod body;
mod connection;
mod copy;
mod departures;
mod dialer;
mod event;
mod keepers;
mod peer;
mod permits;
mod server;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fmt,
    net::SocketAddr,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use arc_swap::ArcSwap;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::{IntGauge, Registry};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tonic::service::Routes;
use tracing::info;

use self::dialer::TlsDialer;
pub use self::{
    copy::{CopyBody, CopyRest, SecondCopy},
    dialer::{Dialer, Transport},
    event::{LaterAnswer, OwnerOutcome, RingEvent},
    peer::Peer,
};
use super::{Dependencies, health::PROBE_INTERVAL};
use ::peer::{Bounds, ExpectedPeer, Role};
use base::{
    IngestorUid, KeyHash, LogId, permits::PermitRules, pool::FairPool, tasks::Tasks, time::Clock,
};
use ops::metrics::Registrar;
pub use proto::region::{SenderAnswer, SenderReply};
use remote::{gateway_ring::GatewayRing, resolve::Peers};

/// Time for which a gateway waits for an owner without a store, before it stores an event itself. Slack waits 3 s.
pub const STORE_TIMEOUT: Duration = Duration::from_secs(1);

/// Largest body that is handed over, in bytes. A larger one would hold up the other events on its connection.
pub const MAX_BODY_BYTES: usize = 1_024 * 1_024;

/// Maximum bytes of events that are under way, in each direction. Further events stay where they arrived.
const MAX_PENDING_BYTES: u32 = 64 * 1_024 * 1_024;

/// 0.7.0 says nothing of second copies, neither to a probe nor at `GET /ring`.
const OFFERS_NO_COPIES: &str = "it runs 0.7.0, which takes no second copies";

/// The gateway in which the ring runs.
pub trait RingHost: Send + Sync + fmt::Debug + 'static {
    /// Returns the id of the journal that takes this gateway's new events, or why it is no member.
    fn membership(&self) -> Result<LogId, String>;

    /// Returns whether the gateway's store stalls. `None`: it has none.
    fn is_stalled(&self) -> Option<bool>;

    /// Returns whether the journal that takes this gateway's new events compresses their bodies.
    fn compresses_bodies(&self) -> bool;

    /// `None`: the gateway has no store, or hasn't begun to watch it.
    fn permit_rules(&self) -> Option<&dyn PermitRules>;

    /// Stores an event that this gateway owns, even if the future is dropped meanwhile.
    fn store(&self, event: RingEvent) -> BoxFuture<'_, OwnerOutcome>;

    /// Returns why the gateway takes no second copies now.
    fn copy_problem(&self) -> Option<String>;

    /// Stores a second copy whose `body` is yet to come, and ends after its sync, or with the reason for a refusal.
    fn keep<'a>(
        &'a self,
        copy: SecondCopy,
        body: CopyBody<'a>,
    ) -> BoxFuture<'a, Result<(), String>>;
}

/// An entry of the admin route `GET /ring`, which lists the answering gateway first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RingEntry {
    /// The gateway's name, or its address if it has never answered.
    pub gateway: String,
    /// `None`: it is no member, and `problem` says why.
    pub journal: Option<String>,
    /// Part of all deliveries that it owns, or of those of the Ingestor in the query, from 0 to 1.
    pub share: f64,
    pub problem: Option<String>,
    /// The Kubernetes node on which it runs, if it knows.
    #[serde(default)]
    pub node: Option<String>,
    /// Why it would take no second copy from the answering gateway. `None`: it would.
    #[serde(default = "offers_no_copies")]
    pub copy_problem: Option<String>,
}

#[expect(clippy::unnecessary_wraps, reason = "serde needs the field's type")]
fn offers_no_copies() -> Option<String> {
    Some(OFFERS_NO_COPIES.to_owned())
}

/// What a [`RingEntry`] says of one gateway, whatever the others are.
struct Listing {
    name: String,
    membership: Result<LogId, String>,
    node: Option<String>,
    copy_problem: Option<String>,
}

/// What a gateway's flags say about its part in the ring.
#[derive(Clone, Debug)]
pub struct Options {
    /// The name under which the other gateways list this one.
    pub name: String,
    /// Number of members that own the deliveries of one endpoint. 0: all.
    pub gateways_per_endpoint: usize,
    /// The Kubernetes node on which the gateway runs. Its second copies go to other nodes first.
    pub node: Option<String>,
}

impl Options {
    pub const fn new(name: String, gateways_per_endpoint: usize) -> Self {
        Self {
            name,
            gateways_per_endpoint,
            node: None,
        }
    }
}

/// One gateway's view of the ring.
#[derive(Debug)]
pub struct Ring {
    name: String,
    node: Option<String>,
    gateways_per_endpoint: usize,
    /// Random, so that the gateway recognises its own address.
    process: u64,
    /// Where it serves the other gateways, and its port for cores. Each is empty until that port is open.
    own_address: OnceLock<SocketAddr>,
    journal_port: OnceLock<u16>,
    /// Weak, since the gateway has the ring.
    host: Weak<dyn RingHost>,
    dialer: Arc<dyn Dialer>,
    clock: Arc<dyn Clock>,
    tasks: Tasks,
    roster: Mutex<Roster>,
    /// Locked after `roster` and a peer's state.
    departures: Mutex<departures::Departures>,
    members: ArcSwap<Members>,
    outgoing_bytes: FairPool,
    member_count: IntGauge,
}

#[derive(Debug)]
struct Roster {
    own: Result<LogId, String>,
    peers: BTreeMap<SocketAddr, Arc<Peer>>,
}

#[derive(Debug, Default)]
struct Members {
    /// `None` stands for this gateway.
    by_journal: BTreeMap<LogId, Option<Arc<Peer>>>,
    owners: Arc<GatewayRing>,
}

impl Ring {
    /// Serves the other gateways on `listener`, and begins to look for them at `entries` (`host:port`).
    pub fn start(
        options: Options,
        entries: Vec<String>,
        listener: TcpListener,
        host: Arc<dyn RingHost>,
        deps: Dependencies,
        registry: &Registry,
    ) -> prometheus::Result<Arc<Self>> {
        let (credentials, tasks) = (deps.credentials, deps.tasks);
        let dialer = Arc::new(TlsDialer(Arc::clone(&credentials)));
        let (ring, routes) =
            Self::without_peers(options, host, dialer, deps.clock, &tasks, registry)?;
        if let Ok(address) = listener.local_addr() {
            ring.own_address.get_or_init(|| address);
        }
        let network = Peers::new(Arc::clone(&credentials));
        let gateway = ExpectedPeer::role(Role::Gateway);
        ::peer::serve(
            listener,
            credentials,
            gateway,
            routes,
            &tasks,
            Bounds::default(),
        );
        let (stop, running) = (tasks.token(), Arc::clone(&ring));
        tasks.spawn("ring addresses", async move {
            let following = running.follow_addresses(entries, &network);
            stop.run_until_cancelled(following).await;
        });
        Ok(ring)
    }

    /// Starts a ring that knows no other gateway yet. The caller serves them the returned routes.
    pub fn without_peers(
        options: Options,
        host: Arc<dyn RingHost>,
        dialer: Arc<dyn Dialer>,
        clock: Arc<dyn Clock>,
        tasks: &Tasks,
        registry: &Registry,
    ) -> prometheus::Result<(Arc<Self>, Routes)> {
        let help =
            "Members of the ring as this gateway sees it, itself included; 0 while it is none";
        let ring = Arc::new(Self {
            name: options.name,
            node: options.node,
            gateways_per_endpoint: options.gateways_per_endpoint,
            process: rand::random(),
            own_address: OnceLock::new(),
            journal_port: OnceLock::new(),
            host: Arc::downgrade(&host),
            dialer,
            clock,
            tasks: tasks.clone(),
            roster: Mutex::new(Roster {
                own: host.membership(),
                peers: BTreeMap::new(),
            }),
            departures: Mutex::default(),
            members: ArcSwap::default(),
            outgoing_bytes: FairPool::new(MAX_PENDING_BYTES),
            member_count: Registrar(registry).gauge("gateway_ring_members", help)?,
        });
        let routes = server::routes(&ring, Arc::clone(&host));
        let (stop, running) = (tasks.token(), Arc::clone(&ring));
        tasks.spawn("ring", async move {
            let following = running.follow_own_membership(&*host);
            stop.run_until_cancelled(following).await;
        });
        Ok((ring, routes))
    }

    pub fn add_peer(self: &Arc<Self>, address: SocketAddr) {
        let peers = &mut self.roster.lock().peers;
        peers
            .entry(address)
            .or_insert_with(|| Peer::start(address, self));
    }

    /// Returns the other gateway that owns a delivery. `None`: this one does, or the ring has no member.
    pub fn owner(&self, ingestor: &IngestorUid, key: &KeyHash) -> Option<Arc<Peer>> {
        let members = self.members.load();
        let owner = match members.owners.shard(ingestor, self.gateways_per_endpoint) {
            Some(shard) => members.owners.owner_within(&shard, key),
            None => members.owners.owner(key),
        };
        members.by_journal.get(&owner?)?.clone()
    }

    /// Lists all gateways, with their shares of the deliveries of `ingestor`, or else of the whole ring.
    pub fn view(&self, ingestor: Option<&IngestorUid>) -> Vec<RingEntry> {
        let copy_problem = self.host.upgrade().and_then(|it| it.copy_problem());
        let roster = self.roster.lock();
        let mut gateways = vec![Listing {
            name: self.name.clone(),
            membership: roster.own.clone(),
            node: self.node.clone(),
            copy_problem,
        }];
        gateways.extend(roster.peers.values().filter_map(|peer| peer.listing(self)));
        drop(roster);
        let members = self.members.load();
        let shard = ingestor.and_then(|it| members.owners.shard(it, self.gateways_per_endpoint));
        let ring_of_shard = shard.map(GatewayRing::new);
        let owners = ring_of_shard.as_ref().unwrap_or(&members.owners);
        let entry = |it: Listing| RingEntry {
            gateway: it.name,
            journal: it.membership.as_ref().ok().map(ToString::to_string),
            share: it
                .membership
                .as_ref()
                .map_or(0.0, |id| owners.share_of(*id)),
            problem: it.membership.err(),
            node: it.node,
            copy_problem: it.copy_problem,
        };
        gateways.into_iter().map(entry).collect()
    }

    async fn follow_own_membership(&self, host: &dyn RingHost) -> ! {
        loop {
            let own = host.membership();
            self.roster.lock().own = own;
            self.update_members();
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }

    /// Publishes the current members. The lock is held throughout, so that no older list replaces a newer one.
    fn update_members(&self) {
        let roster = self.roster.lock();
        let mut by_journal = BTreeMap::new();
        for peer in roster.peers.values() {
            if let Some((_, Ok(journal))) = peer.membership(self) {
                by_journal.insert(journal, Some(Arc::clone(peer)));
            }
        }
        by_journal.extend(roster.own.iter().map(|journal| (*journal, None)));
        let before = self.members.load();
        let owners = if before.by_journal.keys().eq(by_journal.keys()) {
            Arc::clone(&before.owners)
        } else {
            info!(journals = ?by_journal.keys(), "the members of the ring have changed");
            Arc::new(GatewayRing::new(by_journal.keys().copied()))
        };
        // A gateway that is out on purpose, or whose store is down, must not look like a split ring.
        let count = roster.own.as_ref().map_or(0, |_| by_journal.len());
        self.member_count
            .set(i64::try_from(count).unwrap_or(i64::MAX));
        self.members.store(Arc::new(Members { by_journal, owners }));
    }
}
