//! Opens the readiness gate `fleet` once this replica is a member of the fleet. Until then, the gate says why not.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use ::fleet as edge;
use coordination::port::Input;
use engine::start as engine;
use ops::ready::Gate;

/// Interval of the checks whether this replica is in the `ShardMap`. A new fleet's leader adds it in some 100 ms.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Message of the readiness gate that is shut until this replica is in the `ShardMap`.
pub(super) const JOINING: &str = "waiting to become a member of the fleet";

/// Tells the other replicas that this one is ready, as soon as its caches are filled and its connections open. The
/// readiness gate `gate` opens when this replica is in the `ShardMap`, and shuts again when another process has
/// taken its name.
pub(super) async fn run(fleet: edge::Handle, engine: engine::Handle, gate: Gate) {
    let is_prepared = AtomicBool::new(false);
    let preparing = async {
        engine.listed().await;
        engine.connect().await;
        fleet.input(Input::Ready);
        is_prepared.store(true, Ordering::Relaxed);
    };
    let updating_gate = async {
        // A namesake is another process that is in the fleet under this Pod's name.
        let mut namesake = fleet.namesake();
        loop {
            let other = namesake.borrow_and_update().clone();
            if let Some(other) = other {
                gate.shut(other.to_string());
            } else if is_prepared.load(Ordering::Relaxed) && is_in_shard_map(&fleet) {
                gate.open();
                if namesake.changed().await.is_err() {
                    return;
                }
                continue;
            } else {
                gate.shut(JOINING);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::join!(preparing, updating_gate);
}

/// Returns whether the `ShardMap` lists this process (`pod#incarnation`). Only members in the map have a `state`.
fn is_in_shard_map(fleet: &edge::Handle) -> bool {
    let snapshot = fleet.snapshot();
    let me = snapshot.holder.as_deref();
    let mut members = snapshot.members.iter();
    members.any(|member| Some(&*member.holder) == me && member.state.is_some())
}
