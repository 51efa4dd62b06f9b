//! Opens the connections to the other gateways of the ring. A simulation has them in memory.

use std::{fmt, net::SocketAddr, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};
use tonic::{
    Status,
    body::Body,
    codegen::http::{Request, Response},
};
use tower::{BoxError, ServiceExt as _, util::BoxCloneSyncService};

use peer::{Credentials, ExpectedPeer, Role};

/// One gRPC connection.
pub type Transport = BoxCloneSyncService<Request<Body>, Response<Body>, Status>;

pub trait Dialer: Send + Sync + fmt::Debug + 'static {
    fn dial(&self, address: SocketAddr) -> BoxFuture<'_, Result<Transport, BoxError>>;
}

#[derive(Debug)]
pub(super) struct TlsDialer(pub(super) Arc<Credentials>);

impl Dialer for TlsDialer {
    fn dial(&self, address: SocketAddr) -> BoxFuture<'_, Result<Transport, BoxError>> {
        async move {
            let gateway = ExpectedPeer::role(Role::Gateway);
            let channel = peer::dial(&address.to_string(), &self.0, &gateway).await?;
            let to_status = |error| Status::from_error(Box::new(error));
            Ok(Transport::new(channel.map_err(to_status)))
        }
        .boxed()
    }
}
