//! Keeps one receiver for each `kafka` or `nats` Destination, and lets their clients take turns if there are too many.

use std::{
    collections::HashMap,
    sync::{Arc, Weak, atomic::Ordering},
};

use brokers::Settings;
use parking_lot::Mutex;

use super::{BrokerReceiver, Shaper, Versions};
use crate::pool::FairPool;

/// Maximum number of open clients. One namespace gets half.
pub(in crate::forward) const MAX_CLIENTS: u32 = 64;

/// Number of sweeps, one a second, after which a client without events is closed.
const IDLE_SWEEPS: u32 = 300;

/// Number of sweeps after which a client without events is closed while another Destination waits for a place.
const IDLE_SWEEPS_IF_FULL: u32 = 2;

/// Number of sweeps for which a busy client keeps its place while others wait. Connecting takes a small part of it.
const TURN_SWEEPS: u32 = 10;

pub(in crate::forward) struct BrokerPool {
    places: FairPool,
    /// By the Destination's UID.
    receivers: Mutex<HashMap<String, Weak<BrokerReceiver>>>,
}

impl BrokerPool {
    pub(in crate::forward) fn new(places: FairPool) -> Self {
        Self {
            places,
            receivers: Mutex::default(),
        }
    }

    /// Returns the receiver of the Destination `uid`, unless the Destination or a Secret has changed.
    pub(super) fn known(&self, uid: &str, versions: &Versions) -> Option<Arc<BrokerReceiver>> {
        let known = self.receivers.lock().get(uid)?.upgrade()?;
        (known.versions == *versions).then_some(known)
    }

    /// Makes a receiver, unless another queue has made one of the same versions meanwhile.
    pub(super) fn insert(
        &self,
        namespace: &str,
        uid: String,
        (settings, shaper): (Settings, Shaper),
        versions: Versions,
    ) -> Arc<BrokerReceiver> {
        let mut receivers = self.receivers.lock();
        let known = receivers.get(&uid).and_then(Weak::upgrade);
        if let Some(known) = known.filter(|known| known.versions == versions) {
            return known;
        }
        let member = self.places.member_in(namespace);
        let receiver = Arc::new(BrokerReceiver::new(settings, shaper, versions, member));
        receivers.insert(uid, Arc::downgrade(&receiver));
        receiver
    }

    /// Closes idle clients, and for each Destination that still waits a busy one: the oldest of the namespace that has
    /// most. It is to be called once a second.
    pub(in crate::forward) fn sweep(&self) {
        let is_full = self.places.waiter_count() > 0;
        let max_idle = if is_full {
            IDLE_SWEEPS_IF_FULL
        } else {
            IDLE_SWEEPS
        };
        let mut receivers = self.receivers.lock();
        receivers.retain(|_, receiver| receiver.strong_count() > 0);
        let (mut open, mut most_held) = (Vec::new(), 0);
        for receiver in receivers.values().filter_map(Weak::upgrade) {
            receiver.close_if_idle(max_idle);
            // Clients that are still connecting hold places too.
            most_held = most_held.max(receiver.member.namespace_held());
            if let Some(client) = receiver.open_client() {
                let sweeps = client.sweeps.fetch_add(1, Ordering::Relaxed);
                open.push(((receiver.member.namespace_held(), sweeps), receiver, client));
            }
        }
        open.sort_by_key(|(rank, ..)| std::cmp::Reverse(*rank));
        let due = open
            .iter()
            .filter(|((held, sweeps), ..)| *held >= most_held && *sweeps >= TURN_SWEEPS);
        for (_, receiver, client) in due.take(self.places.waiter_count()) {
            receiver.close(client);
        }
    }
}
