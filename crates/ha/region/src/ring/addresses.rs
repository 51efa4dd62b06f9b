//! Finds the addresses of the other gateways. DNS is only the seed, since its answers are cached (ADR 0102).

use std::{
    collections::BTreeSet,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Instant,
};

use super::{Peer, Ring};
use crate::pb;
use remote::{
    lookup::GatewayNames,
    resolve::{LOOKUP_INTERVAL, Peers},
    server::journals::Neighbour,
};

/// Number of addresses from which on no gateway is added for its introduction.
const MAX_PEERS: usize = 64;

impl Ring {
    /// Returns this gateway's process, as [`Ring::neighbours`] of the others name it.
    pub const fn process(&self) -> u64 {
        self.process
    }

    /// Lets the other gateways name this one to cores.
    pub fn announce_journal_port(&self, port: u16) {
        self.journal_port.get_or_init(|| port);
    }

    /// Returns the other gateways that answer, with the addresses at which cores reach them.
    pub fn neighbours(&self) -> Vec<Neighbour> {
        let roster = self.roster.lock();
        let peers = roster.peers.values();
        peers.filter_map(|peer| peer.as_neighbour(self)).collect()
    }

    /// Returns the names of the gateways that have stopped answering at `time` or later. Some may be back.
    pub fn departed_since(&self, time: Instant) -> Vec<String> {
        self.departures.lock().since(time)
    }

    /// Returns how the gateway at `peer` can probe this one. `None`: there is no route to it.
    pub(super) fn introduction_to(&self, peer: SocketAddr) -> Option<pb::Introduction> {
        let mut address = *self.own_address.get()?;
        if address.ip().is_unspecified() {
            // This sends nothing. The kernel only chooses the address from which it would.
            let socket = UdpSocket::bind((address.ip(), 0)).ok()?;
            socket.connect(peer).ok()?;
            address.set_ip(socket.local_addr().ok()?.ip().to_canonical());
        }
        Some(pb::Introduction {
            process: self.process,
            address: address.to_string(),
        })
    }

    /// Begins to probe a gateway that has probed this one, unless it is known.
    pub(super) fn meet(self: &Arc<Self>, caller: &pb::Introduction) {
        let Ok(address) = caller.address.parse() else {
            return;
        };
        let peers = &mut self.roster.lock().peers;
        let is_known = peers.values().any(|it| it.process() == caller.process);
        if !is_known && caller.process != self.process && peers.len() < MAX_PEERS {
            peers
                .entry(address)
                .or_insert_with(|| Peer::start(address, self));
        }
    }

    pub(super) async fn follow_addresses(
        self: &Arc<Self>,
        entries: Vec<String>,
        network: &Peers,
    ) -> ! {
        let (mut names, mut resolved) = (GatewayNames::new(entries), BTreeSet::new());
        loop {
            let diff = names.look_up(network).await;
            resolved.retain(|address| !diff.removed.contains(address));
            resolved.extend(&diff.added);
            diff.added.into_iter().for_each(|it| self.add_peer(it));
            self.forget_peers_beyond(&resolved);
            self.update_members();
            tokio::time::sleep(LOOKUP_INTERVAL).await;
        }
    }

    /// Gives up each address that isn't `resolved`, if it doesn't answer, or leads to the same gateway as one that is.
    pub(super) fn forget_peers_beyond(&self, resolved: &BTreeSet<SocketAddr>) {
        let peers = &mut self.roster.lock().peers;
        let of_resolved = resolved.iter().filter_map(|it| peers.get(it));
        let processes: Vec<_> = of_resolved
            .map(|it| it.process())
            .filter(|it| *it != 0)
            .collect();
        let is_surplus = |address: &SocketAddr, peer: &mut Arc<Peer>| {
            !resolved.contains(address)
                && (peer.has_failed() || processes.contains(&peer.process()))
        };
        for (_, peer) in peers.extract_if(.., is_surplus) {
            peer.stop.cancel();
        }
    }
}
