//! Runs `zen-fabric listen` with nothing but a kubeconfig.

use super::{commands::audit, network::RECEIVER, world::World};
use crate::common::until;

pub(super) async fn listen_gets_the_events_of_both_gateways(world: &World) {
    let listen = format!("listen -n shop hook --to http://{RECEIVER}:8080/in");
    let refused = world.run("token-events", &listen).await;
    refused.fails(1, "may not use ingestors/payloads");
    let listener = world.start_command("token-payloads", &listen);
    listener.line_with("shop/hook at 2 of 2 gateways").await;
    for gateway in [0, 1, 0, 1] {
        world.post(gateway, "bank", "0").await;
        world.post(gateway, "shop", "0").await;
    }
    let sent = || listener.output().matches("  200 in ").count();
    until("the listener has sent all events", || sent() >= 4).await;
    assert_eq!(sent(), 4, "{}", listener.output());
    for gateway in [0, 1] {
        let lines = audit(world, gateway, "live");
        let without_refs = lines.iter().filter(|it| it["refs"].is_null());
        assert_eq!(without_refs.count(), 1, "{lines:?}");
        assert!(lines.len() > 1, "{lines:?}");
        assert!(lines.iter().all(|it| it["user"] == "token-payloads"));
    }
}
