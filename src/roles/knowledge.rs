//! Tells cores which other gateways and stored journals this gateway knows, since DNS may not (ADR 0102).

use std::{net::SocketAddr, sync::Arc};

use super::{ingress::JournalPort, stored::MountedStore};
use config::Config;
use region::ring::Ring;
use remote::server::journals::{FleetKnowledge, Neighbour};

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
        let ring = own_ring.as_deref();
        // Read first, so that a gateway that goes just now is among them or among the departed.
        let neighbours = ring.map(Ring::neighbours).unwrap_or_default();
        let in_store = stored.as_ref().map(|journals| {
            let journals = journals.upgrade();
            let (names, complete_at) = journals.map(|it| it.journal_names()).unwrap_or_default();
            let departed = ring.zip(complete_at).map(|(it, at)| it.departed_since(at));
            let names = with_journals_of(departed.unwrap_or_default(), names, &neighbours);
            (names, complete_at.is_some())
        });
        let (stored_journals, knows_all_stored) = in_store.unwrap_or((Vec::new(), true));
        FleetKnowledge {
            name: name.clone(),
            process: ring.map_or(0, Ring::process),
            neighbours,
            stored_journals,
            knows_all_stored,
        }
    }));
    if let Some((ring, address)) = ring.zip(port.address.parse::<SocketAddr>().ok()) {
        ring.announce_journal_port(address.port());
    }
}

/// Adds the journals of gateways that have gone since the last look at the store: each may have created its own, and
/// taken events. One that is back speaks for itself.
fn with_journals_of(
    departed: Vec<String>,
    mut names: Vec<String>,
    neighbours: &[Neighbour],
) -> Vec<String> {
    for name in departed {
        if !names.contains(&name) && neighbours.iter().all(|it| it.name != name) {
            names.push(name);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_that_is_gone_is_named_once_unless_it_is_back() {
        let names = |all: &[&str]| all.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>();
        let back = Neighbour {
            name: "back".to_owned(),
            ..Neighbour::default()
        };
        let departed = names(&["back", "listed", "new"]);
        let named = with_journals_of(departed, names(&["listed"]), &[back]);
        assert_eq!(named, ["listed", "new"]);
    }
}
