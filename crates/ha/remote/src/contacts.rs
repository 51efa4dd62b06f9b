//! Keeps which gateways a core hears at present, and which of their peers they report as silent.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use parking_lot::Mutex;

/// How long an adopter names a journal's silent holder. By then Kubernetes has noticed a dead node itself.
pub const SILENCE_REPORTED_FOR: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) enum Contact {
    /// No list of journals has come yet, so nothing is known about the gateway.
    Awaited,
    Heard {
        silent_holders: BTreeSet<String>,
    },
    /// Lists came, and then stopped coming.
    Silent,
}

/// The contact with each address that the names in `--gateways` resolve to.
#[derive(Debug, Default)]
pub struct Contacts(Mutex<BTreeMap<SocketAddr, Contact>>);

/// A snapshot of [`Contacts`]. An address that has never answered is in neither set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reachability {
    pub heard: BTreeSet<IpAddr>,
    pub silent: BTreeSet<IpAddr>,
    /// Names of the gateways whose journals a heard gateway has recently adopted for their silence.
    pub reported_silent: BTreeSet<String>,
}

impl Contacts {
    pub fn reachability(&self) -> Reachability {
        let mut all = Reachability::default();
        for (address, contact) in &*self.0.lock() {
            match contact {
                Contact::Awaited => {}
                Contact::Heard { silent_holders } => {
                    all.heard.insert(address.ip());
                    all.reported_silent.extend(silent_holders.iter().cloned());
                }
                Contact::Silent => {
                    all.silent.insert(address.ip());
                }
            }
        }
        all
    }

    pub(crate) fn add(&self, address: SocketAddr) {
        self.0.lock().insert(address, Contact::Awaited);
    }

    pub(crate) fn remove(&self, address: SocketAddr) {
        self.0.lock().remove(&address);
    }

    /// Ignores a removed address, whose task may run for a moment longer.
    pub(crate) fn update(&self, address: SocketAddr, contact: Contact) {
        if let Some(known) = self.0.lock().get_mut(&address) {
            *known = contact;
        }
    }
}
