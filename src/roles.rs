//! Runs the roles `gateway`, `core` and `dev`. Only these files choose and connect the implementations of traits.
//!
//! ```text
//!  gateway   base + ingress (gateway, journal, journal service) + stored (journals in the store)
//!  core      base + replica (coordination, engine)
//!  dev       base + API + ingress, and replicas: one within, or child processes
//! ```
//!
//! Parts start in the order in which they need each other and end in the reverse: no request is
//! accepted that could not be made durable, nothing that was accepted is forgotten.

mod base;
mod clock;
mod console;
pub mod core;
pub mod dev;
mod error;
pub mod gateway;
mod gateway_status;
mod history_limit;
mod ingress;
mod journal_routes;
mod knowledge;
mod left_store;
mod map;
mod open_files;
mod open_sends;
mod process;
mod regions;
mod replica;
mod retirement;
mod ring;
mod stored;
mod teams;
mod volume_notes;

use std::{fs, io, net::SocketAddr, path::Path};

use tokio::net::TcpListener;

pub use error::Error;
pub use retirement::remove_marker as unretire;

/// Returns the paths of this process's CA, certificate and key for mutual TLS with other gateways and cores. The
/// configuration of a gateway or a core is refused without them, so the defaults are never used.
fn peer_files(fleet: &config::Fleet) -> peer::Files {
    let file = |path: &Option<std::path::PathBuf>| path.clone().unwrap_or_default();
    peer::Files {
        ca: file(&fleet.peer_ca),
        certificate: file(&fleet.peer_cert),
        key: file(&fleet.peer_key),
    }
}

/// Opens a port for other processes, and returns it with its address. The error says `what` should connect there,
/// and names the port's `setting`.
async fn listen(
    address: SocketAddr,
    what: &'static str,
    setting: &'static str,
) -> Result<(TcpListener, String), Error> {
    let failed = |source| Error::Listen {
        what,
        address,
        setting,
        source,
    };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound_address = listener.local_addr()?;
    Ok((listener, bound_address.to_string()))
}

/// Removes a file, and returns whether it existed.
fn remove_if_exists(path: &Path) -> io::Result<bool> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        result => result.map(|()| true),
    }
}
