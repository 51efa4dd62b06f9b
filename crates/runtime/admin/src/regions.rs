//! Serves `GET /regions` to anyone who reaches the admin port: the state of all regions, as this gateway knows it.

use std::{fmt, sync::Arc};

use axum::{Json, Router, extract::State, middleware, routing::get};
use serde::{Deserialize, Serialize};

use ops::admin_port::loopback;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Region {
    pub name: String,
    /// True if this region is the one of the gateway that answers.
    pub own: bool,
    /// True if the region gets new events.
    pub takes: bool,
    /// Why the region gets no new events.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub why: Option<String>,
}

/// Gives the state of all regions, sorted by name, to the admin port.
pub trait Regions: Send + Sync + fmt::Debug + 'static {
    fn all(&self) -> Vec<Region>;
}

/// Builds the router of the open (unauthenticated) route `/regions`, which lists the state of all regions.
pub fn open(regions: Arc<dyn Regions>) -> Router {
    Router::new()
        .route("/regions", get(list_regions))
        .layer(middleware::from_fn(loopback::refuse_dns_rebinding))
        .with_state(regions)
}

async fn list_regions(State(regions): State<Arc<dyn Regions>>) -> Json<Vec<Region>> {
    Json(regions.all())
}
