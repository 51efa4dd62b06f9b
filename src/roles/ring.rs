//! Opens the port on which the other gateways of the ring reach this one.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    extract::{Query, State},
    middleware,
    routing::get,
};
use serde::Deserialize;

use super::{base::ProcessContext, error::Error, ingress::Ingress, listen};
use admin::second_copies::{Peer, SecondCopies};
use base::IngestorUid;
use config::{Config, StoreMode};
use ops::admin_port::loopback;
use peer::Credentials;
use region::{
    Dependencies,
    ring::{Options, Ring, RingEntry},
};

/// Names the Pod's node. It lacks the settings' prefix, since 0.7.0 refuses an unknown variable with that.
const NODE_VARIABLE: &str = "NODE_NAME";

/// Joins the ring. `None`: the gateway has no `--ring`.
pub(super) async fn join(
    config: &Config,
    credentials: Arc<Credentials>,
    ingress: &Ingress,
    base: &ProcessContext,
) -> Result<Option<Arc<Ring>>, Error> {
    let Some(entries) = &config.ring.gateways else {
        return Ok(None);
    };
    let address = SocketAddr::new(config.fleet.journal_bind, config.ring.port);
    let (listener, _) = listen(address, "other gateways of the ring", "ring-port").await?;
    let dependencies = Dependencies {
        credentials,
        clock: Arc::clone(&base.clock),
        tasks: base.tasks.clone(),
    };
    let name = lifecycle::own_journal_name(config);
    let mut variables = config::environment().into_iter();
    let node = variables.find(|(name, value)| name == NODE_VARIABLE && !value.is_empty());
    let options = Options {
        node: node.map(|(_, value)| value),
        ..Options::new(name, config.ring.gateways_per_endpoint)
    };
    let ring = gateway::ring::join(
        &ingress.gateway,
        options,
        entries.split(',').map(|it| it.trim().to_owned()).collect(),
        listener,
        dependencies,
        &base.registry,
    )?;
    Ok(Some(ring))
}

/// Returns the open admin route `/ring`.
pub(super) fn routes(ring: Arc<Ring>) -> Router {
    Router::new()
        .route("/ring", get(list_gateways))
        .layer(middleware::from_fn(loopback::refuse_dns_rebinding))
        .with_state(ring)
}

/// Says what a gateway with a store would do about second copies now.
pub(super) fn second_copies(mode: StoreMode, ring: Option<&Ring>) -> SecondCopies {
    let ring = match (mode, ring) {
        (StoreMode::Require, _) => return SecondCopies::NotNeeded,
        (StoreMode::Drain, _) => return SecondCopies::Draining,
        (StoreMode::Prefer, None) => return SecondCopies::NoRing,
        (StoreMode::Prefer, Some(ring)) => ring,
    };
    let mut entries = ring.view(None).into_iter();
    let own_node = entries.next().and_then(|own| own.node);
    let peer = |entry: RingEntry| Peer {
        is_on_same_node: own_node.is_some() && entry.node == own_node,
        gateway: entry.gateway,
        problem: entry.copy_problem,
    };
    SecondCopies::Made {
        peers: entries.map(peer).collect(),
    }
}

#[derive(Deserialize)]
struct RingQuery {
    /// UID of the Ingestor of whose deliveries the shares are.
    ingestor: Option<String>,
}

async fn list_gateways(
    State(ring): State<Arc<Ring>>,
    Query(query): Query<RingQuery>,
) -> Json<Vec<RingEntry>> {
    let ingestor = query.ingestor.map(|uid| IngestorUid(uid.into()));
    Json(ring.view(ingestor.as_ref()))
}
