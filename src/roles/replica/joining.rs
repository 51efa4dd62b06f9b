//! Opens the readiness gate `fleet` once this replica is a member of the fleet. Until then, the gate says why not.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tracing::warn;

use super::{FLEET_GATE, ProcessContext, Replica};
use ::fleet as edge;
use coordination::port::Input;
use engine::start as engine;
use ops::ready::Gate;
use remote::contacts::Contacts;

/// Interval of the checks whether this replica is in the `ShardMap`. A new fleet's leader adds it in some 100 ms.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Message of the readiness gate that is shut until this replica is in the `ShardMap`.
const JOINING: &str = "waiting to become a member of the fleet";

/// Longest time for which a new core leaves the buckets with the others because it doesn't hear a gateway. It is
/// the usual age of a cached answer of DNS. The order doesn't depend on it: ordered events wait for that gateway.
const MAX_SEARCH: Duration = Duration::from_secs(30);

impl Replica {
    /// `contacts` is `None` if the only journal is in this process.
    pub(super) fn join(&self, base: &ProcessContext, contacts: Option<Arc<Contacts>>) {
        let gate = base.readiness.gate(FLEET_GATE);
        gate.shut(JOINING);
        let joining = run(
            self.admin_view.fleet.clone(),
            self.engine.clone(),
            contacts,
            gate,
        );
        self.fleet_tasks
            .spawn_until_stopped("replica: joining", joining);
    }
}

async fn find_gateways(contacts: Option<&Contacts>) {
    let Some(contacts) = contacts else { return };
    let searching = async {
        while !contacts.has_found_all() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(MAX_SEARCH, searching).await.is_err() {
        let unheard = contacts.hearsay().unheard;
        warn!(
            ?unheard,
            "joins the fleet although it doesn't hear all gateways; ordered events wait for those. Check that cores reach them"
        );
    }
}

/// Tells the other replicas that this one is ready, as soon as its caches are filled, its connections open and the
/// gateways found. The readiness gate `gate` opens when this replica is in the `ShardMap`, and shuts again when
/// another process has taken its name.
async fn run(
    fleet: edge::Handle,
    engine: engine::Handle,
    contacts: Option<Arc<Contacts>>,
    gate: Gate,
) {
    let is_prepared = AtomicBool::new(false);
    let preparing = async {
        engine.listed().await;
        tokio::join!(engine.connect(), find_gateways(contacts.as_deref()));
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
