//! Tests the address check of a token URL. `zen-fabric dev` allows all loopback addresses, and this gateway only one.

use std::sync::Arc;

use api::Destination;
use futures::FutureExt as _;
use serde_json::json;
use tokio::net::TcpListener;

use super::world::{World, loopback};
use crate::common::api::ApiExt as _;

#[tokio::test(flavor = "multi_thread")]
async fn a_token_url_that_is_not_allowed_gets_no_connection() {
    let mut options = loopback();
    options.fetch.resolver = Arc::new(fetch::SystemResolver);
    options.receivers = vec!["127.0.0.1/32".parse().unwrap()];
    let world = World::with_options(options).await;
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let tokens = TcpListener::bind("127.0.0.2:0").await.unwrap();
    let url = |listener: &TcpListener| format!("https://{}/", listener.local_addr().unwrap());
    world
        .secret("client", &[("client-id", "a"), ("client-secret", "b")])
        .await;
    let oauth2 = json!({ "url": url(&tokens), "secretRef": { "name": "client" } });
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": "billing" },
        "spec": { "http": { "url": url(&service), "oauth2": oauth2 } },
    });
    world.api::<Destination>().create_from(destination).await;
    let uid = world.github().await;
    world
        .edit(
            "github",
            json!({ "output": { "destinations": [{ "name": "billing" }] } }),
        )
        .await;
    world
        .facts(&uid, |facts| {
            let mut failures = facts.destinations.iter().flat_map(|queue| &queue.failure);
            failures
                .any(|it| it.reason == "TokenRefused" && it.message.contains("zen.io/deliver-to"))
        })
        .await;
    assert!(tokens.accept().now_or_never().is_none());
}
