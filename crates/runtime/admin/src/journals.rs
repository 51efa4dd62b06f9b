//! Serves the stored journals of a gateway: their list at `GET /journals`, and the routes of each below
//! `/journals/NAME/`. The routes of the local journal stay at the root.

use std::{collections::BTreeMap, fmt, net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    body::Body,
    extract::ConnectInfo,
    http::{Request, StatusCode, Uri},
    middleware,
    response::{IntoResponse, Response},
    routing::{any, get},
};
use ops::admin_port::{ErrorResponse, loopback};
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tower::ServiceExt as _;

use super::second_copies::SecondCopies;

/// Path of the list of stored journals. A gateway without a store answers 404.
pub const PATH: &str = "/journals";

/// Status of the answer to a request for a journal that the gateway doesn't serve. Nothing was done. It isn't 404,
/// which a journal's own routes answer for an event that they lack.
pub const NOT_SERVED: StatusCode = StatusCode::MISDIRECTED_REQUEST;

/// Returns the current [`StoreStatus`] of a gateway.
pub type StoreSource = Arc<dyn Fn() -> StoreStatus + Send + Sync>;

/// What one gateway knows about the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoreStatus {
    /// True if the gateway's own stored journal can take events.
    pub available: bool,
    /// Why the gateway can't use the store.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub problem: Option<String>,
    /// What works today, but needs a person's attention, such as a variable that has no effect.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub set_aside: Vec<SetAsideCache>,
    /// Events in the gateway's local journal, and its dead letters that nobody has retried or cancelled.
    pub local_waiting: u64,
    /// `None`: the gateway runs 0.7.0, which makes no second copies, or the reader is a team.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub second_copies: Option<SecondCopies>,
    /// Every journal in the store, whoever serves it.
    pub journals: Vec<JournalStatus>,
    /// The stores of other clusters. Each is missing for the first seconds after a start, until its state is known.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub external: Vec<ExternalStoreStatus>,
    /// The keys in the order of the gateway's file. Empty: it can't read the heads, or is too old to say.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub keys: Vec<KeyStatus>,
}

/// One of the keys that encrypt the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyStatus {
    /// The id by which heads list it, which is no secret.
    pub id: String,
    /// The journals of this store that may need it for a restore.
    pub needed_by: Vec<String>,
}

/// The store of another cluster, from which `zen-fabric recover` can move events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalStoreStatus {
    pub name: String,
    /// `Unusable`, `Live`, `Empty` or `Stopped`.
    pub state: String,
    /// Events that wait there, as the holders of its journals last reported.
    pub waiting: u64,
    /// Why it is unusable.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub problem: Option<String>,
}

impl ExternalStoreStatus {
    #[must_use]
    pub const fn new(name: String, state: String, waiting: u64, problem: Option<String>) -> Self {
        Self {
            name,
            state,
            waiting,
            problem,
        }
    }
}

/// A cache on the gateway's volume that may be the only good copy of its journal. It stays until a person removes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAsideCache {
    /// Name of its folder below `set-aside` in the data directory.
    pub name: String,
    pub bytes: u64,
    /// What was wrong with the store's copy.
    pub reason: String,
}

impl SetAsideCache {
    #[must_use]
    pub const fn new(name: String, bytes: u64, reason: String) -> Self {
        Self {
            name,
            bytes,
            reason,
        }
    }
}

/// One stored journal, as one gateway sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JournalStatus {
    pub name: String,
    /// The gateway that took the journal last.
    pub holder: String,
    /// Rises whenever a gateway takes the journal.
    pub epoch: u64,
    /// The store format. `None`: the head can't be read, or the gateway is too old to say.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub format: Option<u8>,
    /// Events that wait in the journal, as its holder last reported.
    pub waiting: u64,
    pub state: JournalState,
    /// Why the journal isn't served, or why some of its events wait although it is.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub problem: Option<String>,
    /// `None`: this gateway doesn't serve the journal, or is too old to say.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub takeover: Option<TakeoverStatus>,
}

/// Why a gateway took a journal, and for how long nobody served it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TakeoverStatus {
    /// As in the metric `store_takeover_causes_total`.
    pub cause: String,
    /// From the previous holder's last sign of life to the decision.
    pub silence_millis: u64,
    /// From the decision until the journal was open.
    pub restore_millis: u64,
}

/// Who serves a stored journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JournalState {
    /// This gateway serves it, and puts new events into it.
    Own,
    /// This gateway serves it in place of another.
    Adopted,
    /// This gateway has taken it, and is downloading it.
    Restoring,
    /// Another gateway holds it.
    Elsewhere,
    /// No gateway holds it.
    Unserved,
}

impl StoreStatus {
    /// Returns the status of a gateway that sees these journals, and can't put events into its own.
    #[must_use]
    pub fn new(journals: Vec<JournalStatus>) -> Self {
        Self {
            journals,
            ..Self::default()
        }
    }
}

impl JournalStatus {
    /// Returns the status of a journal without waiting events or a problem.
    #[must_use]
    pub fn new(name: String, holder: String, epoch: u64, state: JournalState) -> Self {
        Self {
            name,
            holder,
            epoch,
            format: None,
            takeover: None,
            waiting: 0,
            state,
            problem: None,
        }
    }
}

impl JournalState {
    /// Returns whether the gateway that reports this state serves the journal.
    #[must_use]
    pub fn is_served_here(self) -> bool {
        matches!(self, Self::Own | Self::Adopted)
    }
}

/// The routes of each stored journal that a gateway serves on one port.
#[derive(Clone, Debug, Default)]
pub struct JournalRouters(Arc<RwLock<BTreeMap<String, Arc<Router>>>>);

/// Keeps the routes of one journal in its [`JournalRouters`] until it is dropped.
#[must_use = "dropping it removes the routes"]
pub struct Mount {
    routers: JournalRouters,
    name: String,
    routes: Arc<Router>,
}

impl JournalRouters {
    /// Serves `routes` below `/journals/NAME/`. They must check the caller themselves.
    pub fn mount(&self, name: &str, routes: Router) -> Mount {
        let routes = Arc::new(routes);
        self.0.write().insert(name.to_owned(), Arc::clone(&routes));
        Mount {
            routers: self.clone(),
            name: name.to_owned(),
            routes,
        }
    }

    /// Returns the routes for the admin port. Like `/gateway`, the list needs no token.
    pub fn routes(&self, status: StoreSource) -> Router {
        let routers = self.clone();
        let list = move || std::future::ready(Json(status()));
        let forward = move |request: Request<Body>| routers.forward(request);
        Router::new()
            .route(PATH, get(list))
            .route("/journals/{*rest}", any(forward))
            .route_layer(middleware::from_fn(loopback::refuse_dns_rebinding))
    }

    /// Passes a request for `/journals/NAME/REST` on to that journal, as one for `/REST`.
    pub async fn forward(self, request: Request<Body>) -> Response {
        let Some((name, uri)) = split_target(request.uri()) else {
            return StatusCode::NOT_FOUND.into_response();
        };
        let Some(routes) = self.0.read().get(name).map(|routes| Router::clone(routes)) else {
            let detail = "the gateway doesn't serve this journal now: it may be moving. Try again";
            return ErrorResponse(NOT_SERVED, detail.to_owned()).into_response();
        };
        routes
            .oneshot(readdress(request, uri))
            .await
            .into_response()
    }
}

/// Splits `/journals/NAME/REST?QUERY` into the name and `/REST?QUERY`.
fn split_target(uri: &Uri) -> Option<(&str, Uri)> {
    let target = uri.path_and_query()?.as_str();
    let below = target.strip_prefix(PATH)?.strip_prefix('/')?;
    let (name, rest) = below.split_at(below.find('/')?);
    Some((name, rest.parse().ok()?))
}

/// Returns `request` with another `uri`. Of its extensions, only the caller's address stays: the others have the
/// parameters of the outer route, which the inner routes would take for their own.
fn readdress(request: Request<Body>, uri: Uri) -> Request<Body> {
    let (mut parts, body) = request.into_parts();
    let mut extensions = std::mem::take(&mut parts.extensions);
    if let Some(peer) = extensions.remove::<ConnectInfo<SocketAddr>>() {
        parts.extensions.insert(peer);
    }
    parts.uri = uri;
    Request::from_parts(parts, body)
}

impl Drop for Mount {
    fn drop(&mut self) {
        let mut routers = self.routers.0.write();
        // The journal may have been opened again before its earlier mount was dropped.
        let is_mine = |routes: &Arc<Router>| Arc::ptr_eq(routes, &self.routes);
        if routers.get(&self.name).is_some_and(is_mine) {
            routers.remove(&self.name);
        }
    }
}

impl fmt::Debug for Mount {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Mount").field(&self.name).finish()
    }
}

#[cfg(test)]
mod tests {
    use axum::extract::{Path, RawQuery};

    use super::*;

    /// Returns routes that answer with `label`, and with what they have learned of the request.
    fn journal(label: &'static str) -> Router {
        let show = async move |Path(id): Path<String>, RawQuery(query): RawQuery| {
            format!("{label} {id} {}", query.unwrap_or_default())
        };
        Router::new()
            .route("/events/{id}", get(show))
            .layer(middleware::from_fn(loopback::require_loopback))
    }

    async fn ask(routers: &JournalRouters, peer: [u8; 4], path: &str) -> (u16, String) {
        let peer = ConnectInfo(SocketAddr::from((peer, 1)));
        let request = Request::get(path).extension(peer).body(Body::empty());
        let routes = routers.routes(Arc::new(StoreStatus::default));
        let answer = routes.oneshot(request.unwrap()).await.unwrap();
        let status = answer.status().as_u16();
        let body = axum::body::to_bytes(answer.into_body(), 1_024).await;
        (status, String::from_utf8(body.unwrap().to_vec()).unwrap())
    }

    #[tokio::test]
    async fn a_journal_is_served_while_it_is_mounted() {
        let routers = JournalRouters::default();
        let get = async |path| ask(&routers, [127, 0, 0, 1], path).await;
        let earlier = routers.mount("a", journal("earlier"));
        let later = routers.mount("a", journal("later"));
        drop(earlier);
        let path = "/journals/a/events/7?x=/y";
        assert_eq!(get(path).await, (200, "later 7 x=/y".to_owned()));
        assert_eq!(ask(&routers, [192, 0, 2, 1], path).await.0, 403);
        assert_eq!(get("/journals/a/other").await.0, 404);
        assert_eq!(get("/journals/b/events/7").await.0, 421);
        drop(later);
        assert_eq!(get(path).await.0, 421);
        let list = r#"{"available":false,"localWaiting":0,"journals":[]}"#;
        assert_eq!(get("/journals").await.1, list);
    }
}
