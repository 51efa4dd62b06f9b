//! Tests a gateway whose credentials the API server doesn't accept any more.

use std::time::Duration;

use kube::core::Status;
use zen_fabric::ops::ready::Readiness;

use super::world::{World, github, request, send_to};
use crate::common::{
    api::{Switch, switched},
    soon, until,
    web::Answer,
};

#[tokio::test(flavor = "multi_thread")]
async fn unseen_endpoint_is_503() {
    let world = World::new().await;
    world.github().await;
    let switch = Switch::default();
    let refusal = Status::failure("Unauthorized", "Unauthorized").with_code(401);
    let client = switched(world.client.clone(), &switch, Some(refusal));
    let readiness = Readiness::new();
    let gateway = world.gateway_of(client, &readiness).await;
    let ready = || readiness.waiting().is_empty();
    until("the gateway is ready", ready).await;
    let unknown = async |status| -> Answer {
        let waiting = async {
            loop {
                let post = request("POST", "/hooks/team/another", &[], b"{}");
                let answer = send_to(gateway.address(), &post).await;
                if answer.status == status {
                    return answer;
                }
                // Each wrong answer counts against this address.
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        soon("another status than before", waiting).await
    };
    unknown(404).await;

    switch.set_connected(false);
    // Its watch ends with this, and it isn't shown what it is.
    world.serve("another", github()).await;
    let answer = unknown(503).await;
    assert_eq!(answer.json()["title"], "Not able to look up endpoints");
    assert!(answer.header("retry-after").is_some());
    // Endpoints that it knows are still served.
    let known = world.deliver_to(gateway.address(), "d", b"{}").await;
    assert_eq!(known.status, 202);

    switch.set_connected(true);
    unknown(401).await;
}
