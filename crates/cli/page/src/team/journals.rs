//! Serves the stored journals on the port for teams. Without a session, a caller learns not even their names.

use std::{collections::HashMap, sync::Arc};

use axum::{
    Json, Router,
    extract::{
        Path, Query, Request, State,
        rejection::{PathRejection, QueryRejection},
    },
    http::HeaderMap,
    middleware,
    response::Response,
    routing::{any, get},
};

use super::{Callers, bad_request, route::parse_path};
use admin::{
    journals::{JournalRouters, PATH, StoreSource, StoreStatus},
    sessions::Sessions,
};
use ops::admin_port::ErrorResponse;

type Parameters = HashMap<String, String>;

struct Journals {
    routers: JournalRouters,
    status: StoreSource,
    callers: Callers,
}

/// Returns `GET /journals?namespace=NAMESPACE`, and the routes for teams of each journal in `routers`.
pub fn journal_routes_for_teams(
    routers: JournalRouters,
    status: StoreSource,
    sessions: Arc<Sessions>,
) -> Router {
    let journals = Journals {
        routers,
        status,
        callers: Callers::Sessions(sessions),
    };
    let below_journal = "/journals/{journal}/v1/namespaces/{namespace}/{*route}";
    Router::new()
        .route(PATH, get(list))
        .route(below_journal, any(forward))
        .route_layer(middleware::map_response(crate::add_security_headers))
        .with_state(Arc::new(journals))
}

async fn list(
    State(journals): State<Arc<Journals>>,
    query: Result<Query<Parameters>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<StoreStatus>, ErrorResponse> {
    let Query(query) = query.map_err(|error| bad_request(error.body_text()))?;
    let (namespace, _) = parse_path(&query)?;
    journals.callers.scope(namespace, &headers).await?;
    Ok(Json(for_teams((journals.status)())))
}

async fn forward(
    State(journals): State<Arc<Journals>>,
    path: Result<Path<Parameters>, PathRejection>,
    request: Request,
) -> Result<Response, ErrorResponse> {
    let Path(path) = path.map_err(|error| bad_request(error.body_text()))?;
    let (namespace, _) = parse_path(&path)?;
    let (head, body) = request.into_parts();
    journals.callers.scope(namespace, &head.headers).await?;
    let request = Request::from_parts(head, body);
    Ok(journals.routers.clone().forward(request).await)
}

/// Leaves only who serves which journal. The counts are of all namespaces, and a problem may name the bucket.
fn for_teams(mut status: StoreStatus) -> StoreStatus {
    (status.local_waiting, status.problem) = (0, None);
    (status.warnings, status.set_aside) = (Vec::new(), Vec::new());
    status.external.clear();
    status.keys.clear();
    status.second_copies = None;
    for journal in &mut status.journals {
        (journal.waiting, journal.problem) = (0, None);
    }
    status
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use serde_json::json;
    use tower::ServiceExt as _;

    use super::*;
    use base::time::SystemClock;

    fn status() -> StoreStatus {
        let journal = json!({ "name": "gw-0", "holder": "gw-1", "epoch": 2, "waiting": 7, "state": "Adopted", "problem": "s3://bucket" });
        let status = json!({ "available": true, "problem": "s3://bucket", "warnings": ["AWS_X"], "keys": [{ "id": "aa", "neededBy": [] }], "setAside": [{ "name": "gw-0.1", "bytes": 1, "reason": "data/1" }], "external": [{ "name": "eu", "state": "Live", "waiting": 1 }], "localWaiting": 7, "journals": [journal] });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn a_team_gets_no_counts_and_no_problems() {
        let journal = json!({ "name": "gw-0", "holder": "gw-1", "epoch": 2, "waiting": 0, "state": "Adopted" });
        let expected = json!({ "available": true, "localWaiting": 0, "journals": [journal] });
        assert_eq!(json!(for_teams(status())), expected);
    }

    #[tokio::test]
    async fn nothing_is_told_without_a_session() {
        let no_api_server = tower::service_fn(async |_: Request<kube::client::Body>| {
            Err::<Response<kube::client::Body>, _>(std::io::Error::other("not to be asked"))
        });
        let client = kube::Client::new(no_api_server, "default");
        let sessions = Arc::new(Sessions::new(client, Arc::new(SystemClock)));
        let routers = JournalRouters::default();
        let _mount = routers.mount("gw-0", Router::new().fallback(async || "events"));
        let routes = journal_routes_for_teams(routers, Arc::new(status), sessions);
        for (path, expected) in [
            ("/journals", 400),
            ("/journals?namespace=shop", 401),
            ("/journals/gw-0/v1/namespaces/shop/letters", 401),
            ("/journals/other/v1/namespaces/shop/letters", 401),
            ("/journals/gw-0/events", 404),
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let answer = routes.clone().oneshot(request).await.unwrap();
            assert_eq!(answer.status(), expected, "{path}");
        }
    }
}
