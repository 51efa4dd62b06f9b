//! Makes a running gateway a member of the ring.

use std::sync::Arc;

use prometheus::Registry;
use tokio::net::TcpListener;

use super::{
    Handle,
    intake::{owner::RingOwner, ring::JoinedRing},
};
use region::{Dependencies, ring::Ring};

/// Starts the ring as [`Ring::start`] does, and lets `gateway` hand events to their owners from now on.
pub fn join(
    gateway: &Handle,
    name: String,
    entries: Vec<String>,
    listener: TcpListener,
    deps: Dependencies,
    registry: &Registry,
) -> prometheus::Result<Arc<Ring>> {
    let shared = &gateway.shared;
    let owner = Arc::new(RingOwner {
        intake: Arc::clone(&shared.intake),
        readiness: shared.readiness.clone(),
        terminating: shared.terminating.clone(),
    });
    let ring = Ring::start(name, entries, listener, owner, deps, registry)?;
    let joined = JoinedRing::new(Arc::clone(&ring), registry)?;
    shared.intake.ring.get_or_init(|| joined);
    Ok(ring)
}
