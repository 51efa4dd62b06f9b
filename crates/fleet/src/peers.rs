//! Keeps track of which other replicas this one reaches, by its own connections and by gossip.
//!
//! ```text
//!  open ─────────────────────────▶ Reached
//!  closed, every listener refuses ▶ Refused   at once, and again while it is so
//!  gossip calls it silent, and
//!  nothing was heard of it ───────▶ Silent
//! ```
//!
//! A replica without others has no connections, no gossip and nothing to wait for.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::sync::{mpsc::error::TrySendError, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    connection::{ConnectionEvent, Net, Payload, Queue, frame},
    gossip::Gossip,
    metrics::{Metrics, Why},
    port_probe::PortProbe,
};
use coordination::{
    message::{Body, Message},
    names::{Holder, PodName},
    port::{Input, Link, Moment},
    records::{Life, MemberRecord},
};
use proto::fleet::frame::Kind;
use wire::{
    message::{self, Hello},
    swim::Identity,
};

/// Interval at which this replica repeats that it can't reach another one. Each report counts for 1 s when replicas
/// vote on who is dead, so a single late report does no harm.
const REPORT_INTERVAL: Duration = Duration::from_millis(400);

/// If another replica has sent something within this time, it counts as reached, even if the gossip protocol calls
/// it silent.
const RECENTLY_HEARD: Duration = Duration::from_secs(1);

/// Time without a connection after which another replica counts as silent, whatever gossip says.
const DISCONNECTED_LIMIT: Duration = Duration::from_secs(3);

/// Interval at which this replica introduces itself to replicas that are connected to it, but that its gossip
/// protocol doesn't list as members yet.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which this replica goes on to watch another one whose member Lease is missing. Somebody may have
/// deleted the Lease by hand while the other replica lives, and if its process ends soon after, this replica must
/// still notice that.
const LEASELESS_RETENTION: Duration = Duration::from_mins(1);

/// Maximum number of known replicas. Beyond it, a pod that connects without a known member Lease is ignored. The
/// number leaves room for a whole fleet that connects before its Leases are seen.
const MAX_PEERS: usize = 256;

pub(super) struct Peers {
    net: Net,
    hello: watch::Sender<Option<Arc<Hello>>>,
    /// Greeting by which this replica introduces itself to others; `became` fills in its identity.
    hello_template: Hello,
    links: BTreeMap<PodName, Peer>,
    pub(super) gossip: Gossip,
    metrics: Metrics,
    probes_started: u64,
    announced_at: Moment,
    /// Messages to other replicas that wait for the next call of `flush`.
    outgoing: Vec<(Holder, Message)>,
}

#[derive(Default)]
struct Peer {
    /// Address in the other replica's member Lease. `None`: it has no live Lease.
    address: Option<Arc<str>>,
    /// Address to which this replica tries to connect, and the guard that ends the attempts. `None`: it doesn't try
    /// to connect.
    dialing: Option<(Arc<str>, DropGuard)>,
    connection: Option<Connection>,
    hello: Option<Arc<Hello>>,
    probe: Option<(u64, DropGuard)>,
    ports_refuse: bool,
    last_heard: Moment,
    last_report: Option<(Holder, Link, Moment)>,
}

struct Connection {
    id: u64,
    queue: Queue,
}

impl Peers {
    pub(super) fn new(
        net: Net,
        hello: watch::Sender<Option<Arc<Hello>>>,
        hello_template: Hello,
        seed: u64,
    ) -> Self {
        Self {
            metrics: net.metrics.clone(),
            net,
            hello,
            hello_template,
            links: BTreeMap::new(),
            gossip: Gossip::new(seed),
            probes_started: 0,
            announced_at: Moment(0),
            outgoing: Vec::new(),
        }
    }

    /// Makes this replica gossip and introduce itself under the identity `holder` from now on.
    pub(super) fn set_identity(&mut self, now: Moment, holder: &Holder) {
        let hello = Arc::new(Hello {
            holder: holder.clone(),
            ..self.hello_template.clone()
        });
        let greeting = &self.hello_template;
        let identity = Identity::new(holder, &greeting.region, &greeting.zone, &greeting.address);
        self.gossip.become_holder(now, identity);
        let outgoing_frame = frame(Kind::Hello(hello.encode()));
        self.hello.send_replace(Some(hello));
        for peer in self.links.values() {
            if let Some(open) = &peer.connection {
                self.net.count_sent(&outgoing_frame);
                try_enqueue(&self.metrics, open, outgoing_frame.clone());
            }
        }
        let pods: Vec<_> = self.links.keys().cloned().collect();
        for pod in pods {
            self.dial_if_needed(&pod);
        }
    }

    /// Updates the known replicas and their addresses from the member Leases.
    pub(super) fn sync_with_leases<'r>(
        &mut self,
        now: Moment,
        members: impl Iterator<Item = &'r MemberRecord>,
    ) {
        let others = members.filter(|record| record.holder.pod != self.net.local_pod);
        let (live, dead): (Vec<_>, Vec<_>) = others.partition(|record| record.life == Life::Live);
        let live: BTreeMap<PodName, Arc<str>> = live
            .into_iter()
            .map(|record| (record.holder.pod.clone(), Arc::clone(&record.address)))
            .collect();
        for (pod, peer) in &mut self.links {
            peer.address = live.get(pod).cloned();
        }
        self.links.retain(|pod, peer| {
            let dead = dead.iter().any(|record| record.holder.pod == *pod);
            let was_heard_lately =
                !dead && peer.hello.is_some() && now.since(peer.last_heard) < LEASELESS_RETENTION;
            peer.address.is_some() || peer.connection.is_some() || was_heard_lately
        });
        for (pod, address) in live {
            let peer = self.links.entry(pod).or_default();
            peer.address.get_or_insert(address);
        }
        let pods: Vec<_> = self.links.keys().cloned().collect();
        for pod in pods {
            self.dial_if_needed(&pod);
        }
    }

    /// Connects to another replica's pod if that is this replica's part: of two pods, the one with the smaller name
    /// connects.
    fn dial_if_needed(&mut self, pod: &PodName) {
        if *pod <= self.net.local_pod || self.hello.borrow().is_none() {
            return;
        }
        let Some(peer) = self.links.get_mut(pod) else {
            return;
        };
        // An open connection is kept, even if the pod's Lease has another address now: its end will
        // show.
        let dialed = peer.dialing.as_ref().map(|(address, _)| address);
        if peer.connection.is_some() || dialed == peer.address.as_ref() {
            return;
        }
        peer.dialing = None;
        let Some(address) = &peer.address else {
            return;
        };
        let stop = self.net.tasks.token().child_token();
        peer.dialing = Some((Arc::clone(address), stop.clone().drop_guard()));
        let dialing = self
            .net
            .clone()
            .dial(pod.clone(), Arc::clone(address), stop);
        self.net.tasks.spawn_contained("peer dial", dialing);
    }

    /// Handles what has happened on the connections to other replicas: one was opened or closed, something was
    /// received, or a check of another replica's ports has a result. If a message was received that this replica's
    /// coordination code must handle, returns it.
    pub(super) fn handle_event(&mut self, now: Moment, event: ConnectionEvent) -> Option<Input> {
        match event {
            ConnectionEvent::Opened {
                pod,
                connection,
                hello,
                sent_hello,
                queue,
            } => {
                self.on_opened(now, pod, (connection, queue), (hello, &sent_hello));
                None
            }
            ConnectionEvent::Received {
                pod,
                connection,
                payload,
            } => self.on_payload(now, &pod, connection, payload),
            ConnectionEvent::Closed { pod, connection } => {
                self.on_closed(&pod, connection);
                None
            }
            ConnectionEvent::Probed {
                pod,
                probe_id,
                refused,
            } => {
                if let Some(peer) = self.links.get_mut(&pod)
                    && peer
                        .probe
                        .as_ref()
                        .is_some_and(|(known, _)| *known == probe_id)
                {
                    // The latest look counts: an older one must not pass for fresh evidence.
                    peer.ports_refuse = refused;
                }
                None
            }
        }
    }

    fn on_opened(
        &mut self,
        now: Moment,
        pod: PodName,
        (connection, queue): (u64, Queue),
        (hello, sent_hello): (Arc<Hello>, &Arc<Hello>),
    ) {
        if !self.links.contains_key(&pod) && self.links.len() >= MAX_PEERS {
            return;
        }
        let holder = hello.holder.clone();
        let peer = self.links.entry(pod).or_default();
        peer.connection = Some(Connection {
            id: connection,
            queue,
        });
        peer.hello = Some(hello);
        peer.probe = None;
        peer.ports_refuse = false;
        peer.last_heard = now;
        let mine = self.hello.borrow().clone();
        if let (Some(mine), Some(open)) = (mine, &peer.connection)
            && !Arc::ptr_eq(&mine, sent_hello)
        {
            let outgoing_frame = frame(Kind::Hello(mine.encode()));
            self.net.count_sent(&outgoing_frame);
            try_enqueue(&self.metrics, open, outgoing_frame);
        }
        self.gossip.announce(now, &holder);
        self.update_link_gauge();
    }

    fn on_payload(
        &mut self,
        now: Moment,
        pod: &PodName,
        connection: u64,
        payload: Payload,
    ) -> Option<Input> {
        let peer = self.links.get_mut(pod)?;
        peer.connection
            .as_ref()
            .filter(|open| open.id == connection)?;
        peer.last_heard = now;
        match payload {
            Payload::Hello(hello) => {
                peer.hello = Some(hello);
                None
            }
            Payload::Gossip(packet) => {
                if let Err(error) = self.gossip.receive(now, &packet) {
                    self.net.refuse(&pod.0, Why::Malformed, &error.0);
                }
                None
            }
            Payload::Message(message) => Some(Input::Message {
                from: peer.hello.as_ref()?.holder.clone(),
                message,
            }),
        }
    }

    /// Handles the end of a connection to another replica, and begins to check whether anybody still listens at its
    /// addresses.
    fn on_closed(&mut self, pod: &PodName, connection: u64) {
        let Some(peer) = self.links.get_mut(pod) else {
            return;
        };
        if peer
            .connection
            .as_ref()
            .is_none_or(|open| open.id != connection)
        {
            return;
        }
        peer.connection = None;
        self.probes_started += 1;
        let hello = peer.hello.as_deref();
        let listens = hello.map(|hello| [&hello.address, &hello.admin]);
        let addresses = listens.into_iter().flatten().filter(|at| !at.is_empty());
        let probe = PortProbe {
            pod: pod.clone(),
            probe_id: self.probes_started,
            addresses: addresses.cloned().collect(),
            events: self.net.events.clone(),
        };
        let stop: CancellationToken = self.net.tasks.token().child_token();
        peer.probe = Some((self.probes_started, stop.clone().drop_guard()));
        self.net.tasks.spawn_contained("peer look", probe.run(stop));
        self.dial_if_needed(pod);
        self.update_link_gauge();
    }

    fn update_link_gauge(&self) {
        let open = self.links.values().filter(|peer| peer.connection.is_some());
        let open = i64::try_from(open.count()).unwrap_or(i64::MAX);
        self.metrics.links.set(open);
    }

    /// Queues a message to another replica until this replica has done everything else that is due now. If it stops
    /// work on a hundred buckets at once, a single message then says so for all of them. Messages may be lost.
    pub(super) fn send(&mut self, receiver: Holder, message: Message) {
        let last = self
            .outgoing
            .iter_mut()
            .rev()
            .find(|(queued_for, _)| *queued_for == receiver);
        if last.is_none_or(|(_, last)| !merge_released(last, &message)) {
            self.outgoing.push((receiver, message));
        }
    }

    /// Sends the gossip packets and the queued messages to other replicas.
    pub(super) fn flush(&mut self) {
        self.send_gossip();
        for (to, message) in std::mem::take(&mut self.outgoing) {
            let peer = self.links.get(&to.pod);
            let open = peer.and_then(|peer| {
                let holder = &peer.hello.as_ref()?.holder;
                peer.connection.as_ref().filter(|_| *holder == to)
            });
            let Some(open) = open else {
                self.metrics.messages_dropped.inc();
                continue;
            };
            let outgoing_frame = frame(Kind::Message(message::encode(&message)));
            self.net.count_sent(&outgoing_frame);
            try_enqueue(&self.metrics, open, outgoing_frame);
        }
    }

    /// Sends the queued gossip packets.
    fn send_gossip(&mut self) {
        while let Some((pod, packet)) = self.gossip.poll_packet() {
            let peer = self.links.get(&pod);
            let Some(open) = peer.and_then(|peer| peer.connection.as_ref()) else {
                continue;
            };
            let outgoing_frame = frame(Kind::Gossip(packet.to_vec()));
            self.net.count_sent(&outgoing_frame);
            try_enqueue(&self.metrics, open, outgoing_frame);
        }
    }

    /// Returns reports for this replica's coordination code on which other replicas can be reached, and when to
    /// call this next. A report is due if its result is new, or if the last one is valid for only a short time and
    /// must be repeated. `accepted` has the results that the coordination code has accepted.
    pub(super) fn links(
        &mut self,
        now: Moment,
        accepted: &BTreeMap<Holder, Link>,
    ) -> (Vec<Input>, Option<Moment>) {
        let (mut reports, mut wake_at) = (Vec::new(), None::<Moment>);
        let mut wake = |at: Moment| wake_at = Some(wake_at.map_or(at, |wake_at| wake_at.min(at)));
        let mut unknown_to_gossip = Vec::new();
        for peer in self.links.values_mut() {
            let Some(holder) = peer.hello.as_ref().map(|hello| hello.holder.clone()) else {
                continue;
            };
            let is_silent = self.gossip.is_silent(&holder);
            let (link, changes_at) = peer.link(now, is_silent);
            if let Some(changes_at) = changes_at {
                wake(changes_at);
            }
            if peer.connection.is_some() && !self.gossip.is_active(&holder) {
                unknown_to_gossip.push(holder.clone());
            }
            let Some(report_at) = peer.next_report(now, &holder, link, accepted.get(&holder))
            else {
                continue;
            };
            if report_at <= now {
                peer.last_report = Some((holder.clone(), link, now));
                reports.push(Input::Link { holder, link });
                wake(now.after(REPORT_INTERVAL));
            } else {
                wake(report_at);
            }
        }
        if !unknown_to_gossip.is_empty() {
            let announce_at = self.announced_at.after(ANNOUNCE_INTERVAL);
            if announce_at <= now {
                self.announced_at = now;
                for holder in &unknown_to_gossip {
                    self.gossip.announce(now, holder);
                }
            }
            wake(self.announced_at.after(ANNOUNCE_INTERVAL));
        }
        (reports, wake_at)
    }
}

impl Peer {
    /// Returns when to tell this replica's coordination code again whether the peer can be reached. The code
    /// ignores such reports as long as it takes the peer for dead, perhaps wrongly, so they are repeated. `None`:
    /// the peer can be reached, and `accepted` shows that the code has accepted the report.
    fn next_report(
        &self,
        now: Moment,
        holder: &Holder,
        link: Link,
        accepted: Option<&Link>,
    ) -> Option<Moment> {
        match &self.last_report {
            Some((last_holder, last_link, reported_at))
                if last_holder == holder && *last_link == link =>
            {
                let is_acknowledged = link == Link::Reached && accepted == Some(&link);
                (!is_acknowledged).then(|| reported_at.after(REPORT_INTERVAL))
            }
            Some(_) | None => Some(now),
        }
    }

    /// Returns whether this replica reaches the peer. A peer that isn't connected, or doesn't answer to gossip
    /// (`is_silent`), still counts as reached for a short time after it last sent something. The end of this time is
    /// then returned too.
    fn link(&self, now: Moment, is_silent: bool) -> (Link, Option<Moment>) {
        if self.connection.is_none() && self.ports_refuse {
            return (Link::Refused, None);
        }
        let grace = match (is_silent, &self.connection) {
            (true, _) => RECENTLY_HEARD,
            (false, None) => DISCONNECTED_LIMIT,
            (false, Some(_)) => return (Link::Reached, None),
        };
        let silent_at = self.last_heard.after(grace);
        if silent_at <= now {
            (Link::Silent, None)
        } else {
            (Link::Reached, Some(silent_at))
        }
    }
}

/// Merges the message `next` into `last` if both report buckets on which this replica has stopped work, for the
/// same version of the ShardMap. Returns whether it did.
fn merge_released(last: &mut Message, next: &Message) -> bool {
    match (&mut last.body, &next.body) {
        (
            Body::Released { buckets, version },
            Body::Released {
                buckets: next_buckets,
                version: next_version,
            },
        ) if version == next_version => {
            for bucket in next_buckets {
                if !buckets.contains(bucket) {
                    buckets.push(*bucket);
                }
            }
            last.version = last.version.max(next.version);
            true
        }
        _ => false,
    }
}

/// Puts a frame into the queue for another replica. The frame is lost if that replica doesn't keep up.
fn try_enqueue(metrics: &Metrics, open: &Connection, outgoing_frame: proto::fleet::Frame) {
    match open.queue.try_send(outgoing_frame) {
        Ok(()) => {}
        Err(TrySendError::Full(_) | TrySendError::Closed(_)) => metrics.messages_dropped.inc(),
    }
}

#[cfg(test)]
mod tests;
