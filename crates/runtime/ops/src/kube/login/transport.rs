//! Connects to the API server of a kubeconfig. The builder of the crate kube can't be used, since it takes no TLS
//! configuration.

use base64::prelude::*;
use http::{HeaderValue, Request, Response, Uri};
use hyper::{body::Incoming, rt};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::{
    client::legacy::{
        Builder,
        connect::{
            Connection, HttpConnector,
            proxy::{SocksV5, Tunnel},
        },
    },
    rt::{TokioExecutor, TokioTimer},
};
use kube::{
    Config,
    client::{Body, ConfigExt as _},
};
use percent_encoding::percent_decode_str;
use rustls::{ClientConfig, pki_types::ServerName};
use tower::{BoxError, Service, ServiceBuilder, util::BoxCloneSyncService};

use crate::kube::client::{Error, READ_TIMEOUT, RESPONSE_TIMEOUT};
use pki::{Identity, Trust};

/// A pool of connections, all with the same client certificate.
pub(super) type Transport = BoxCloneSyncService<Request<Body>, Response<Incoming>, BoxError>;

pub(super) fn build(config: &Config, identity: Option<Identity>) -> Result<Transport, BoxError> {
    let mut urls = config.proxy_url.iter().chain([&config.cluster_url]);
    let uses_tls = urls.any(|url| url.scheme_str() == Some("https"));
    let trust = match &config.root_cert {
        _ if config.accept_invalid_certs || !uses_tls => Trust::AnyServer,
        Some(named) => Trust::Only(named.iter().cloned().map(Into::into).collect()),
        None => Trust::SYSTEM,
    };
    let tls = pki::client_config(trust, identity)
        .map_err(|error| format!("the cluster needs a certificate-authority in PEM: {error}"))?;
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    // Otherwise the first request of each connection waits 40 ms for the ACK of the end of its TLS handshake.
    tcp.set_nodelay(true);
    match &config.proxy_url {
        None => pool(tcp, config, tls),
        Some(proxy) if matches!(proxy.scheme_str(), Some("socks5" | "socks5h")) => {
            pool(SocksV5::new(proxy.clone(), tcp), config, tls)
        }
        Some(proxy) if matches!(proxy.scheme_str(), Some("http" | "https")) => {
            let mut tunnel = Tunnel::new(proxy.clone(), with_tls(tcp, config, tls.clone())?);
            if let Some(login) = proxy_login(proxy) {
                tunnel = tunnel.with_auth(login);
            }
            pool(tunnel, config, tls)
        }
        Some(_) => Err(Error::Proxy.into()),
    }
}

fn proxy_login(proxy: &Uri) -> Option<HeaderValue> {
    let (login, _) = proxy.authority()?.as_str().rsplit_once('@')?;
    let login = BASE64_STANDARD.encode(percent_decode_str(login).collect::<Vec<u8>>());
    format!("Basic {login}").parse().ok()
}

/// Adds TLS for URLs with `https`.
fn with_tls<C>(
    connector: C,
    config: &Config,
    tls: ClientConfig,
) -> Result<HttpsConnector<C>, String> {
    let mut builder = HttpsConnectorBuilder::new()
        .with_tls_config(tls)
        .https_or_http();
    if let Some(name) = &config.tls_server_name {
        let name = ServerName::try_from(name.clone())
            .map_err(|error| format!("tls-server-name must be a host without a port: {error}"))?;
        builder = builder.with_server_name_resolver(FixedServerNameResolver::new(name));
    }
    Ok(builder.enable_http1().wrap_connector(connector))
}

fn pool<C>(connector: C, config: &Config, tls: ClientConfig) -> Result<Transport, BoxError>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + rt::Read + rt::Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: std::error::Error + Send + Sync + 'static,
{
    let mut connector = TimeoutConnector::new(with_tls(connector, config, tls)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_read_timeout(Some(READ_TIMEOUT));
    connector.set_reset_reader_on_write(true);
    let pool = Builder::new(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .timeout(RESPONSE_TIMEOUT)
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(pool);
    Ok(Transport::new(service))
}
