//! Opens the port on which the other gateways of the ring reach this one.

use std::{net::SocketAddr, sync::Arc};

use axum::{Json, Router, extract::State, middleware, routing::get};

use super::{base::ProcessContext, error::Error, ingress::Ingress, listen};
use config::Config;
use ops::admin::token;
use peer::Credentials;
use region::{
    Dependencies,
    ring::{Ring, RingEntry},
};

/// Joins the ring, and returns the open admin route `/ring`. Without `--ring`, it does neither.
pub(super) async fn join(
    config: &Config,
    credentials: Arc<Credentials>,
    ingress: &Ingress,
    base: &ProcessContext,
) -> Result<Router, Error> {
    let Some(entries) = &config.ring.gateways else {
        return Ok(Router::new());
    };
    let address = SocketAddr::new(config.fleet.journal_bind, config.ring.port);
    let (listener, _) = listen(address, "other gateways of the ring", "ring-port").await?;
    let dependencies = Dependencies {
        credentials,
        clock: Arc::clone(&base.clock),
        tasks: base.tasks.clone(),
    };
    let ring = gateway::ring::join(
        &ingress.gateway,
        lifecycle::own_journal_name(config),
        entries.split(',').map(|it| it.trim().to_owned()).collect(),
        listener,
        dependencies,
        &base.registry,
    )?;
    Ok(Router::new()
        .route("/ring", get(list_gateways))
        .layer(middleware::from_fn(token::refuse_dns_rebinding))
        .with_state(ring))
}

async fn list_gateways(State(ring): State<Arc<Ring>>) -> Json<Vec<RingEntry>> {
    Json(ring.view())
}
