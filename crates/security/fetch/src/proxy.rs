//! Opens tunnels through the HTTP proxy that the operator names.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::future::BoxFuture;
use http::{HeaderValue, Uri};
use hyper_util::client::legacy::connect::{HttpConnector, proxy::Tunnel};
use tokio::net::TcpStream;
use tower::ServiceExt as _;

use crate::{Query, Resolve, target::Target};

/// Behind a proxy, DNS often doesn't answer for public names. The request then still needs time.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);

/// The way to hosts behind an HTTP proxy. As the resolver of an [`SsrfGuard`](crate::SsrfGuard), it makes requests to
/// public hosts go through the proxy.
#[derive(Debug)]
pub struct Proxy {
    tunnel: Tunnel<HttpConnector>,
    resolver: Arc<dyn Resolve>,
}

impl Proxy {
    /// `credentials` has the form `user:password`. `resolver` finds the addresses that the guard checks.
    #[must_use]
    pub fn new(url: Uri, credentials: Option<&str>, resolver: Arc<dyn Resolve>) -> Self {
        let mut tunnel = Tunnel::new(url, HttpConnector::new());
        let header = credentials.map(|text| format!("Basic {}", STANDARD.encode(text)));
        // Base64 is always a valid value of a header.
        if let Some(header) = header.and_then(|text| HeaderValue::try_from(text).ok()) {
            tunnel = tunnel.with_auth(header);
        }
        Self { tunnel, resolver }
    }

    /// Asks the proxy with `CONNECT` for a connection to the target, by name: proxies allow hosts by their names.
    pub(crate) async fn connect(&self, target: &Target) -> io::Result<TcpStream> {
        let url = format!("https://{}", target.authority());
        let url: Uri = url.parse().map_err(io::Error::other)?;
        match self.tunnel.clone().oneshot(url).await {
            Ok(tunnel) => Ok(tunnel.into_inner()),
            Err(error) => Err(io::Error::other(format!(
                "the proxy of the setting egress-proxy gives no connection: {error}; check that the proxy allows this host and port"
            ))),
        }
    }
}

impl Resolve for Proxy {
    fn resolve<'a>(&'a self, query: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        let resolving = self.resolver.resolve(query);
        Box::pin(async move { tokio::time::timeout(RESOLVE_TIMEOUT, resolving).await? })
    }

    fn proxy(&self) -> Option<&Self> {
        Some(self)
    }
}
