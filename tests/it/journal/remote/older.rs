//! Tests a core with a gateway of an earlier release, which lacks the newest method of the journal's gRPC service.

use tonic::service::Routes;
use zen_fabric::journal::{Holder, Source as _, batch::NotTaken, remote::server::Service};

use super::world::{Fleet, Setup, journal, local, uid};
use crate::common::journal::batch;

/// Methods of the journal's gRPC service that a gateway of an earlier release has. The newest one, `Append`, is
/// missing.
const METHODS: [&str; 4] = ["Follow", "Watch", "InForce", "HighestEpoch"];

fn without_append(service: Service) -> Routes {
    let mut routes = Routes::default();
    let router = routes.axum_router_mut();
    for method in METHODS {
        let path = format!("/zen.fabric.journal.v1.Journal/{method}");
        *router = std::mem::take(router).route_service(&path, service.clone());
    }
    routes
}

#[tokio::test]
async fn batches_are_unsupported() {
    let fleet = Fleet::new();
    let setup = Setup {
        routes: without_append,
        ..Setup::default()
    };
    let gateway = fleet.gateway_with(local(&journal(1)), setup).await;
    let core = fleet.core(None).await;
    let remote = core.connect(gateway.address()).await;
    let batch = batch(&uid(0), 0);
    assert_eq!(remote.append(batch).await, Err(NotTaken::Unsupported));
    let subscription = remote.open(Holder("core-0#1".into())).await;
    assert!(subscription.is_ok(), "{subscription:?}");
}
