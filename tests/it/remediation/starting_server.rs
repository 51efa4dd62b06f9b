//! Tests that the answers of a starting API server, which knows no roles, admission policies and CRDs yet, end no
//! remediation and lose no notification.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex},
};

use cluster::User;
use http::{Method, Request, Response};
use kube::{Client, client::Body};

use super::{
    rules::{green_doors, ingestor, observe, rule},
    world::{Team, World},
};

/// Returns a client that answers like a starting API server once for each kind of request about a namespace's objects,
/// and once for the discovery of the target's kind.
fn starting_client(inner: Client, team: &Team) -> Client {
    let home = format!("/namespaces/{}/", team.name);
    let refused = Arc::new(Mutex::new(HashSet::new()));
    let service = tower::service_fn(move |request: Request<Body>| {
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let (code, text) = match method {
            Method::GET => (404, "404 page not found"),
            Method::POST => (403, r#"User "core" cannot create resource"#),
            _ => (403, "is forbidden: not yet ready to handle request"),
        };
        let is_chosen = path.contains(&home) || path == "/api/v1";
        let is_first = is_chosen && refused.lock().unwrap().insert((method, path));
        let inner = inner.clone();
        async move {
            if !is_first {
                return inner.send(request).await;
            }
            let answer = Response::builder().status(code).header("retry-after", 1);
            Ok(answer.body(Body::from(text.as_bytes().to_vec())).unwrap())
        }
    });
    Client::new(service, "default")
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn remediation_outlasts_a_starting_server() {
    let world = World::new().await;
    let team = world.namespace("starting").await;
    let client = world.cluster.client(&User::core()).unwrap();
    let _core = World::core_with(starting_client(client, &team), &team);
    let source = team.create(&ingestor(&team)).await;
    team.create(&rule("Automatic")).await;
    team.until_rule_reason("paint", "AsExpected").await;
    observe(&team, &source, "door").await;
    team.until_observation("remediation_succeeded").await;
    assert_eq!(green_doors(&team).await, 1);
    assert_eq!(
        team.rule_status("paint").await["failed"]
            .as_i64()
            .unwrap_or(0),
        0
    );
}
