//! Tells cores which other gateways and stored journals this gateway knows, since DNS may not (ADR 0102).

use std::{net::SocketAddr, sync::Arc};

use super::{ingress::JournalPort, stored::MountedStore};
use config::Config;
use region::ring::Ring;
use remote::server::journals::FleetKnowledge;

pub(super) fn tell_cores(
    config: &Config,
    port: &JournalPort,
    ring: Option<&Arc<Ring>>,
    stored: Option<&Arc<MountedStore>>,
) {
    let name = lifecycle::own_journal_name(config);
    // Weak, since the stored journals have the port.
    let stored = stored.map(|it| Arc::downgrade(&it.journals));
    let own_ring = ring.cloned();
    port.journals.tell(Box::new(move || {
        let in_store = stored.as_ref().map(|journals| {
            let journals = journals.upgrade();
            journals.map(|it| it.journal_names()).unwrap_or_default()
        });
        let (stored_journals, knows_all_stored) = in_store.unwrap_or((Vec::new(), true));
        let ring = own_ring.as_deref();
        FleetKnowledge {
            name: name.clone(),
            process: ring.map_or(0, Ring::process),
            neighbours: ring.map(Ring::neighbours).unwrap_or_default(),
            stored_journals,
            knows_all_stored,
        }
    }));
    if let Some((ring, address)) = ring.zip(port.address.parse::<SocketAddr>().ok()) {
        ring.announce_journal_port(address.port());
    }
}
