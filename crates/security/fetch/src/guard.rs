//! Sends HTTP requests over connections to IP addresses that were checked.

mod addresses;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use http::{
    HeaderValue, Method, Request, Response,
    header::{HOST, LOCATION, USER_AGENT},
};
use http_body_util::Full;
use hyper::body::Incoming;
use ipnet::IpNet;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{net::TcpStream, time::timeout_at};
use tokio_rustls::TlsConnector;

use crate::{
    Bounds, Error, Options, Proxy, address,
    backends::FailedBackends,
    connection::{Connection, KeepAlive, Replacement, Socket, is_unsent},
    slots::ConcurrencyLimit,
    target::Target,
    trust::{HTTP_1_1, TrustStore},
};
use base::time::{Clock as _, SystemClock};

/// Extension of a `GET` whose caller wants a redirect as the response.
#[derive(Clone, Copy, Debug)]
pub struct ReturnRedirects;

/// Extension of a request other than `GET` whose caller needs the body of a 2xx, and waits until its deadline for that.
#[derive(Clone, Copy, Debug)]
pub struct AwaitBody;

/// Extension of a response that has only the beginning of its body.
#[derive(Clone, Copy, Debug)]
pub struct PartialBody;

/// Each redirect must lead to the same host.
const MAX_REDIRECTS: usize = 3;

/// Holds for one of a host's IP addresses. It is short, so that the next address still has time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Time after the head for a body that nobody awaits. It serves only for a quote, and to keep the connection open, and
/// an ordinary one comes with its head or a round trip later.
const UNAWAITED_BODY_TIME: Duration = Duration::from_secs(1);

/// HTTP client for URLs that users or senders name. It reaches only public addresses and allowed networks.
#[derive(Clone, Debug)]
pub struct SsrfGuard {
    inner: Arc<Inner>,
    may_use_proxy: bool,
    /// True if requests reach only the networks that come with them, and no public address.
    is_confined: bool,
    /// Settings for TLS instead of those of the trust store.
    tls: Option<Arc<ClientConfig>>,
    /// A listener of this process that gets every request, whatever its host.
    own_listener: Option<SocketAddr>,
    /// Addresses that are used instead of a lookup.
    known_addresses: Option<Arc<[IpAddr]>>,
    /// The namespace against whose share its DNS lookups count. Empty: the operator has named the hosts.
    namespace: Arc<str>,
}

#[derive(Debug)]
struct Inner {
    options: Options,
    trust_store: TrustStore,
    concurrency_limit: ConcurrencyLimit,
    failed_backends: FailedBackends,
}

impl SsrfGuard {
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self::with_concurrency_limit(options, ConcurrencyLimit::default())
    }

    /// Creates an HTTP client that runs at most `max_requests` requests at once, whatever their hosts.
    #[must_use]
    pub fn with_max_requests(options: Options, max_requests: usize) -> Self {
        Self::with_concurrency_limit(options, ConcurrencyLimit::new(max_requests, max_requests))
    }

    /// Creates the SSRF-safe HTTP client, which trusts the platform's CAs and those of the file `options.ca`.
    fn with_concurrency_limit(options: Options, concurrency_limit: ConcurrencyLimit) -> Self {
        Self {
            inner: Arc::new(Inner {
                trust_store: TrustStore::new(options.ca.clone()),
                concurrency_limit,
                failed_backends: FailedBackends::default(),
                options,
            }),
            may_use_proxy: true,
            is_confined: false,
            tls: None,
            own_listener: None,
            known_addresses: None,
            namespace: Arc::default(),
        }
    }

    /// Returns a client that shares this one's limits, for hosts that a namespace has named.
    #[must_use]
    pub fn for_namespace(&self, namespace: &str) -> Self {
        Self {
            namespace: namespace.into(),
            ..self.clone()
        }
    }

    /// Returns a client that shares this one's limits, and never uses a proxy.
    #[must_use]
    pub fn direct(&self) -> Self {
        Self {
            may_use_proxy: false,
            ..self.clone()
        }
    }

    /// Returns a direct client that shares this one's limits, and reaches only each request's `extra_networks`.
    #[must_use]
    pub fn confined(&self) -> Self {
        Self {
            is_confined: true,
            ..self.direct()
        }
    }

    /// Returns a client that shares this one's limits, and connects only to `listener`. That address isn't checked, so
    /// it must not come from a user.
    #[must_use]
    pub fn to_own_listener(&self, listener: SocketAddr) -> Self {
        Self {
            own_listener: Some(listener),
            ..self.direct()
        }
    }

    /// Makes the client find every host at these addresses, without DNS. They are checked like any others.
    #[must_use]
    pub fn at(mut self, addresses: Arc<[IpAddr]>) -> Self {
        self.known_addresses = Some(addresses);
        self
    }

    /// Returns a client that shares this one's limits, and has its own certificates and TLS sessions.
    #[must_use]
    pub fn with_tls(&self, mut config: ClientConfig) -> Self {
        config.alpn_protocols = vec![HTTP_1_1.to_vec()];
        Self {
            tls: Some(Arc::new(config)),
            ..self.clone()
        }
    }

    /// Requests a URL with `GET`, and returns the response's body. Only a response with status 200 counts.
    ///
    /// # Errors
    /// The URL may not be requested, or there is no response with status 200 within the `bounds`.
    pub async fn get(&self, url: &str, bounds: Bounds) -> Result<Bytes, Error> {
        let host = Target::parse_https(url)?.host;
        let mut request = Request::new(Full::default());
        *request.uri_mut() = url.parse().map_err(|_broken| Error::Url("can't be read"))?;
        let keep_alive = &mut KeepAlive::default();
        let response = self.send(request, bounds, &[], keep_alive).await?;
        if response.status() != http::StatusCode::OK {
            let status = response.status().as_u16();
            return Err(Error::Status { host, status });
        }
        Ok(response.into_body())
    }

    /// Sends a request and reads its response, within the size and time `limits`. Only public addresses and allowed
    /// networks are reached, and plain HTTP only within `extra_networks`.
    ///
    /// `GET` follows same-host redirects, and needs the whole body. Any other request has had its effect once the status
    /// is there, so its response has as much of the body as came within the `limits`, and [`PartialBody`] if that
    /// isn't all. That body gets only a second, unless the request has [`AwaitBody`] and the status is a 2xx.
    ///
    /// # Errors
    /// The URL may not be requested, or there is no response within the `limits`.
    pub async fn send(
        &self,
        request: Request<Full<Bytes>>,
        limits: Bounds,
        extra_networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let response = self
            .send_in_time(request, limits, extra_networks, keep_alive)
            .await;
        let status = response.as_ref().ok().map(Response::status);
        if status.is_none_or(|status| status.is_server_error()) {
            // A Service chooses a Pod for each connection, and a headless one has an address for each Pod.
            keep_alive.connection = None;
            if let Some(backend) = keep_alive.backend.take() {
                self.inner.failed_backends.record(backend);
            }
        }
        response
    }

    async fn send_in_time(
        &self,
        request: Request<Full<Bytes>>,
        limits: Bounds,
        extra_networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let target = Target::of(request.uri())?;
        let (host, time) = (&target.host, limits.time);
        let timed_out = |_elapsed| Error::Timeout {
            host: host.clone(),
            time,
        };
        let deadline = tokio::time::sleep(time).deadline();
        let slot = timeout_at(deadline, self.inner.concurrency_limit.acquire(host)).await;
        let _slot = slot
            .map_err(timed_out)?
            .map_err(|_closed| Error::Url("can't be asked any more"))?;
        if request.method() == Method::GET {
            let getting = Box::pin(self.follow_redirects(
                request,
                target.clone(),
                limits,
                extra_networks,
                keep_alive,
            ));
            return timeout_at(deadline, getting).await.map_err(timed_out)?;
        }
        let awaits_body = request.extensions().get::<AwaitBody>().is_some();
        let sent = timeout_at(
            deadline,
            self.send_once(request, &target, extra_networks, keep_alive),
        )
        .await;
        let (mut connection, response) = sent.map_err(timed_out)??;
        let (mut head, body) = response.into_parts();
        let deadline = if awaits_body && head.status.is_success() {
            deadline
        } else {
            deadline.min(tokio::time::sleep(UNAWAITED_BODY_TIME).deadline())
        };
        let (body, is_whole) = connection
            .read_start_of_body(body, limits.bytes, deadline)
            .await;
        if !is_whole {
            head.extensions.insert(PartialBody);
        }
        keep_alive.connection = is_whole.then_some(connection);
        Ok(Response::from_parts(head, body))
    }

    /// Predicts whether [`Self::send`] will refuse a URL for its address, and connects to nothing. A name passes if it
    /// doesn't resolve in time, or if there are `extra_networks`, in which it probably is.
    ///
    /// # Errors
    /// The URL may not be requested.
    pub async fn check_address(
        &self,
        url: &http::Uri,
        extra_networks: &[IpNet],
    ) -> Result<(), Error> {
        let target = Target::of(url)?;
        if extra_networks.is_empty() && target.is_http {
            return Err(Error::Url("must begin with https://"));
        }
        if !extra_networks.is_empty() && target.host.parse::<IpAddr>().is_err() {
            return Ok(());
        }
        let resolving = self.allowed_addresses(&target, extra_networks);
        match tokio::time::timeout(CONNECT_TIMEOUT, resolving).await {
            Ok(Err(refusal @ (Error::Refused { .. } | Error::Url(_)))) => Err(refusal),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Sends a `GET`, follows redirects within the same host, and reads the whole response.
    async fn follow_redirects(
        &self,
        request: Request<Full<Bytes>>,
        mut target: Target,
        bounds: Bounds,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let host = target.host.clone();
        for _ in 0..=MAX_REDIRECTS {
            let (mut connection, response) = self
                .send_once(request.clone(), &target, networks, keep_alive)
                .await?;
            let (head, body) = response.into_parts();
            let body = connection.read_body(body, &host, bounds.bytes).await?;
            keep_alive.connection = Some(connection);
            if !head.status.is_redirection()
                || request.extensions().get::<ReturnRedirects>().is_some()
            {
                return Ok(Response::from_parts(head, body));
            }
            let location = head.headers.get(LOCATION);
            let location = location.and_then(|value| value.to_str().ok());
            match location.and_then(|location| target.redirect_on_same_host(location)) {
                Some(next) => target = next,
                None => break,
            }
        }
        Err(Error::Redirect { host })
    }

    /// Sends one request over the idle connection, or else over a new one, and waits for the head of its response.
    async fn send_once(
        &self,
        mut request: Request<Full<Bytes>>,
        target: &Target,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<(Connection, Response<Incoming>), Error> {
        let http_error = |source| Error::Http {
            host: target.host.clone(),
            source,
        };
        *request.uri_mut() = target.path.clone().into();
        let authority = match &keep_alive.connection {
            Some(idle) => idle.authority.clone(),
            None => HeaderValue::try_from(target.authority())
                .map_err(|_broken| Error::Url("has no valid host"))?,
        };
        let headers = request.headers_mut();
        headers.insert(HOST, authority.clone());
        let agent = HeaderValue::from_static(concat!("zen-fabric/", env!("CARGO_PKG_VERSION")));
        headers.entry(USER_AGENT).or_insert(agent);
        let is_due = keep_alive.replacement == Replacement::Due;
        let found = if is_due && keep_alive.connection.is_some() {
            Box::pin(self.close_expired(target, networks, keep_alive)).await
        } else {
            None
        };
        if let Some(mut idle) = keep_alive.connection.take() {
            // A host may close an idle connection at any moment, so a failure here says nothing about the host.
            let spare = request.clone();
            match idle.send(request).await {
                Ok(response) => return Ok((idle, response)),
                Err(error) if keep_alive.never_repeats && !is_unsent(&error) => {
                    return Err(http_error(error));
                }
                Err(_closed) => request = spare,
            }
        }
        // This future is boxed, because a new connection is rare and would enlarge the future of every request.
        Box::pin(async {
            keep_alive.replacement = Replacement::NotDue;
            let addresses = match found {
                Some(addresses) => addresses,
                None => self.allowed_addresses(target, networks).await,
            };
            let socket = self
                .connect(target, addresses, &mut keep_alive.backend)
                .await?;
            let mut fresh = Connection::new(socket, authority)
                .await
                .map_err(http_error)?;
            keep_alive.was_used = true;
            let response = fresh.send(request).await.map_err(http_error)?;
            if let Some(backend) = keep_alive.backend {
                self.inner.failed_backends.forget(backend);
            }
            Ok((fresh, response))
        })
        .await
    }

    /// Connects to a checked address of the host, with TLS for https. Not resolving it again prevents DNS rebinding.
    async fn connect(
        &self,
        target: &Target,
        addresses: Result<Vec<SocketAddr>, Error>,
        backend: &mut Option<SocketAddr>,
    ) -> Result<Socket, Error> {
        let connected = match self.proxy_for(target) {
            Some(proxy) if is_for_proxy(&addresses) => proxy.connect(target).await,
            Some(_) | None => self.connect_to_any(addresses?, backend).await,
        };
        let connect_error = |source| Error::Connect {
            host: target.host.clone(),
            source,
        };
        let stream = connected.map_err(connect_error)?;
        // With Nagle's algorithm, the end of a request on a reused connection would wait for a delayed ACK.
        stream.set_nodelay(true).map_err(connect_error)?;
        if target.is_http {
            return Ok(Socket::Left(stream));
        }
        let name = ServerName::try_from(target.host.clone());
        let name = name.map_err(|_broken| Error::Url("has no valid host"))?;
        let config = match &self.tls {
            Some(own) => Arc::clone(own),
            None => self.inner.trust_store.config().await?,
        };
        let connector = TlsConnector::from(config);
        let handshake = connector.connect(name, stream).await;
        handshake.map(Socket::Right).map_err(connect_error)
    }

    /// Sets `backend` before each attempt, so that the caller knows it after a timeout too.
    async fn connect_to_any(
        &self,
        addresses: Vec<SocketAddr>,
        backend: &mut Option<SocketAddr>,
    ) -> io::Result<TcpStream> {
        let mut connected = Err(io::Error::new(io::ErrorKind::NotFound, "it has no address"));
        let failed = &self.inner.failed_backends;
        for address in failed.choose(addresses, SystemClock.instant()) {
            *backend = Some(address);
            let connecting =
                tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
            connected = connecting.unwrap_or_else(|elapsed| Err(elapsed.into()));
            if connected.is_ok() {
                break;
            }
            failed.record(address);
        }
        connected
    }

    fn proxy_for(&self, target: &Target) -> Option<&Proxy> {
        let proxy = self.inner.options.resolver.proxy();
        proxy.filter(|_| self.may_use_proxy && !target.is_http)
    }
}

/// Returns whether a host is public, or has a name that only the proxy can resolve. Allowed private addresses are
/// reached directly, and refused ones stay refused.
fn is_for_proxy(addresses: &Result<Vec<SocketAddr>, Error>) -> bool {
    let is_public = |address: &SocketAddr| address::check(address.ip(), &[]).is_ok();
    match addresses {
        Ok(addresses) => addresses.iter().all(is_public),
        Err(error) => matches!(error, Error::Resolve { .. }),
    }
}

#[cfg(test)]
mod tests;
