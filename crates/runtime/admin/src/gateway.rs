//! Serves the status of one gateway at `GET /gateway`, for anyone who reaches the admin port.

use std::{fmt, sync::Arc};

use axum::{Json, Router, extract::State, middleware, routing::get};
use serde::{Deserialize, Serialize};

use super::journals::StoreStatus;
use ops::admin_port::loopback;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Base URL of the webhook endpoints: the part before `/hooks`.
    pub gateway: String,
    /// True if the gateway is retired: it accepts no more events.
    pub retired: bool,
    /// Why the gateway is not ready, one reason in each text. Empty if it accepts events.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub waits: Vec<String>,
    /// Accepted events that no core has finished yet, and copies that wait for Destinations.
    pub waiting: u64,
    /// Destinations for which events wait because of a failure, each as `namespace/name (Reason)`.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub failing_destinations: Vec<String>,
    /// Dead letters that the gateway keeps.
    pub letters: u64,
    /// Bytes in the gateway's journal that are still needed.
    pub used_bytes: u64,
    /// Maximum size of the gateway's journal in bytes.
    pub limit_bytes: u64,
    /// Size of the gateway's history in bytes.
    #[serde(default)]
    pub history_bytes: u64,
    /// The store and its journals. `None`: the gateway has no store. With one, the numbers above are sums over all
    /// journals that the gateway serves.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub store: Option<StoreStatus>,
}

/// A gateway whose status the admin server shows.
pub trait Gateway: Send + Sync + fmt::Debug + 'static {
    fn status(&self) -> Status;
}

/// Builds the router of the open (unauthenticated) route `/gateway`, which `zen-fabric status` reads.
pub fn open(gateway: Arc<dyn Gateway>) -> Router {
    Router::new()
        .route("/gateway", get(status))
        .layer(middleware::from_fn(loopback::refuse_dns_rebinding))
        .with_state(gateway)
}

async fn status(State(gateway): State<Arc<dyn Gateway>>) -> Json<Status> {
    Json(gateway.status())
}
