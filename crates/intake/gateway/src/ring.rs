//! Makes a running gateway a member of the ring.

use std::sync::Arc;

use prometheus::Registry;
use tokio::net::TcpListener;

use super::{
    Handle,
    intake::{owner::RingOwner, ring::JoinedRing},
};
use region::{
    Dependencies,
    ring::{Options, Ring, RingHost},
};

/// Starts the ring as [`Ring::start`] does, and lets `gateway` hand events to their owners from now on.
pub fn join(
    gateway: &Handle,
    options: Options,
    entries: Vec<String>,
    listener: TcpListener,
    deps: Dependencies,
    registry: &Registry,
) -> prometheus::Result<Arc<Ring>> {
    join_by(gateway, registry, |host| {
        Ring::start(options, entries, listener, host, deps, registry)
    })
}

pub(crate) fn join_by(
    gateway: &Handle,
    registry: &Registry,
    start: impl FnOnce(Arc<dyn RingHost>) -> prometheus::Result<Arc<Ring>>,
) -> prometheus::Result<Arc<Ring>> {
    let shared = &gateway.shared;
    let ring = start(Arc::new(RingOwner {
        intake: Arc::clone(&shared.intake),
        readiness: shared.readiness.clone(),
        terminating: shared.terminating.clone(),
    }))?;
    let joined = JoinedRing::new(Arc::clone(&ring), registry)?;
    shared.intake.ring.get_or_init(|| joined);
    Ok(ring)
}
