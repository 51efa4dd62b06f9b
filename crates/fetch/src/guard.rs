//! Sends HTTP requests over connections to IP addresses that were checked.

use std::{
    io,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use http::{
    HeaderValue, Method, Request, Response, Uri,
    header::{HOST, LOCATION, USER_AGENT},
};
use http_body_util::Full;
use ipnet::IpNet;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::{
    Bounds, Error, Options, address,
    connection::{Connection, KeepAlive, Socket},
    slots::RequestSlots,
    target::Target,
    trust::Trust,
};

/// Maximum number of redirects that one request follows. Each must lead to the same host.
const REDIRECTS: usize = 3;

/// Maximum number of a host's IP addresses to which a connection is tried.
const ADDRESSES: usize = 4;

/// Maximum time for a connection to one of a host's IP addresses. It is short, so that the next address still has
/// time.
const CONNECT: Duration = Duration::from_secs(3);

/// HTTP client for URLs that users or senders name. It reaches only public addresses and the networks that an
/// operator allows.
#[derive(Clone, Debug)]
pub struct Guard(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    options: Options,
    trust: Trust,
    places: RequestSlots,
}

/// Addresses of metadata services in private ranges, not in link-local ones as elsewhere: EC2's, that of EKS Pod
/// Identity, and Google's. They are refused whatever networks are allowed.
const METADATA: [IpAddr; 3] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0x0ec2, 0, 0, 0, 0, 0, 0x0254)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0x0ec2, 0, 0, 0, 0, 0, 0x0023)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0x00ce, 0, 0, 0, 0, 0, 0x0254)),
];

impl Guard {
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self::of(options, RequestSlots::default())
    }

    /// Creates an HTTP client that runs at most `in_all` requests at once, whatever their hosts.
    #[must_use]
    pub fn with_places(options: Options, in_all: usize) -> Self {
        Self::of(options, RequestSlots::new(in_all, in_all))
    }

    fn of(options: Options, places: RequestSlots) -> Self {
        Self(Arc::new(Inner {
            trust: Trust::new(options.ca.clone()),
            places,
            options,
        }))
    }

    /// Requests a URL with `GET`, and returns the response's body. Only a response with status 200 counts.
    ///
    /// # Errors
    /// The URL may not be requested, or there is no response with status 200 within the `bounds`.
    pub async fn get(&self, url: &str, bounds: Bounds) -> Result<Bytes, Error> {
        let host = Target::parse_https(url)?.host;
        let mut request = Request::new(Full::default());
        *request.uri_mut() = url.parse().map_err(|_broken| Error::Url("can't be read"))?;
        let answer = self.send(request, bounds).await?;
        if answer.status() != http::StatusCode::OK {
            let status = answer.status().as_u16();
            return Err(Error::Status { host, status });
        }
        Ok(answer.into_body())
    }

    /// Sends a request to its URL and reads the whole response. For `GET`, redirects within the host are followed.
    /// For other methods, a redirect is returned as the response.
    ///
    /// # Errors
    /// The URL may not be requested, or there is no response within the `bounds`.
    pub async fn send(
        &self,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
    ) -> Result<Response<Bytes>, Error> {
        let target = Target::parse_https(&request.uri().to_string())?;
        let keep_alive = &mut KeepAlive::default();
        self.send_to(request, target, bounds, &[], keep_alive).await
    }

    /// Sends a request like [`Guard::send`], but also allows these `networks`, and plain http to them.
    ///
    /// # Errors
    /// The URL may not be requested, or there is no response within the `bounds`.
    pub async fn send_within(
        &self,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let target = Target::parse(&request.uri().to_string())?;
        self.send_to(request, target, bounds, networks, keep_alive)
            .await
    }

    async fn send_to(
        &self,
        request: Request<Full<Bytes>>,
        target: Target,
        bounds: Bounds,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let host = target.host.clone();
        let time = bounds.time;
        let following = self.follow(request, target, bounds, networks, keep_alive);
        tokio::time::timeout(time, following)
            .await
            .unwrap_or(Err(Error::Timeout { host, time }))
    }

    async fn follow(
        &self,
        request: Request<Full<Bytes>>,
        mut target: Target,
        bounds: Bounds,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let host = target.host.clone();
        let place = self.0.places.acquire(&host).await;
        let _place = place.map_err(|_closed| Error::Url("can't be asked any more"))?;
        for _ in 0..=REDIRECTS {
            let answer = self
                .once(&request, &target, bounds.bytes, networks, keep_alive)
                .await?;
            if !answer.status().is_redirection() || request.method() != Method::GET {
                return Ok(answer);
            }
            let location = answer.headers().get(LOCATION);
            let location = location.and_then(|value| value.to_str().ok());
            match location.and_then(|location| target.redirected(location)) {
                Some(next) => target = next,
                None => break,
            }
        }
        Err(Error::Redirect { host })
    }

    async fn once(
        &self,
        request: &Request<Full<Bytes>>,
        target: &Target,
        limit: usize,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Result<Response<Bytes>, Error> {
        let broke = |source| Error::Http {
            host: target.host.clone(),
            source,
        };
        let mut asked = request.clone();
        *asked.uri_mut() = target
            .path
            .parse::<Uri>()
            .map_err(|_broken| Error::Url("can't be read"))?;
        let authority = HeaderValue::from_str(&target.authority());
        let authority = authority.map_err(|_broken| Error::Url("has no valid host"))?;
        let headers = asked.headers_mut();
        headers.insert(HOST, authority);
        let agent = HeaderValue::from_static(concat!("zen-fabric/", env!("CARGO_PKG_VERSION")));
        headers.entry(USER_AGENT).or_insert(agent);
        let (mut connection, response) = if let Some(mut open) = keep_alive.0.take()
            // A host may close an idle connection at any moment, so a failure here says nothing about the host.
            && let Ok(response) = open.send(asked.clone()).await
        {
            (open, response)
        } else {
            let socket = self.connect(target, networks).await?;
            let mut new = Connection::new(socket).await.map_err(broke)?;
            let response = new.send(asked).await.map_err(broke)?;
            (new, response)
        };
        let response = connection
            .read(response, request.method(), &target.host, limit)
            .await?;
        keep_alive.0 = Some(connection);
        Ok(response)
    }

    /// Connects to one of the host's permitted IP addresses. The host's name isn't resolved again after the check,
    /// so that it can't lead elsewhere meanwhile.
    async fn connect(&self, target: &Target, networks: &[IpNet]) -> Result<Socket, Error> {
        let addresses = self.permitted(target, networks).await?;
        let failed = |source| Error::Connect {
            host: target.host.clone(),
            source,
        };
        let mut connected = Err(io::Error::new(io::ErrorKind::NotFound, "it has no address"));
        for address in addresses.into_iter().take(ADDRESSES) {
            let connecting = tokio::time::timeout(CONNECT, TcpStream::connect(address)).await;
            connected = connecting.unwrap_or_else(|late| Err(late.into()));
            if connected.is_ok() {
                break;
            }
        }
        let stream = connected.map_err(failed)?;
        // On a connection that is used again, the end of a request would wait for the receiver's delayed ACK.
        stream.set_nodelay(true).map_err(failed)?;
        if target.plain {
            return Ok(Socket::Left(stream));
        }
        let name = ServerName::try_from(target.host.clone());
        let name = name.map_err(|_broken| Error::Url("has no valid host"))?;
        let connector = TlsConnector::from(self.0.trust.config().await?);
        let stream = connector.connect(name, stream).await.map_err(failed)?;
        Ok(Socket::Right(stream))
    }

    /// Resolves the host of a URL, and returns the IP addresses to which requests may go.
    async fn permitted(
        &self,
        target: &Target,
        networks: &[IpNet],
    ) -> Result<Vec<SocketAddr>, Error> {
        let host = || target.host.clone();
        let options = &self.0.options;
        let found = options.resolver.resolve(&target.host, target.port).await;
        let mut found = found.map_err(|source| Error::Resolve {
            host: host(),
            source,
        })?;
        // Whatever networks are open.
        if found.iter().any(|address| METADATA.contains(&address.ip())) {
            return Err(Error::Refused {
                host: host(),
                range: "a link-local",
            });
        }
        if target.plain {
            found.retain(|address| address::is_in(address.ip(), networks));
            if found.is_empty() {
                return Err(Error::Url("must begin with https://"));
            }
            return Ok(found);
        }
        let mut refused = None;
        found.retain(|address| {
            if address::is_in(address.ip(), networks) {
                return true;
            }
            let checked = address::check(address.ip(), &options.allowed);
            refused = refused.or_else(|| checked.err());
            checked.is_ok()
        });
        match refused {
            Some(range) if found.is_empty() => Err(Error::Refused {
                host: host(),
                range,
            }),
            _ => Ok(found),
        }
    }
}

#[cfg(test)]
mod tests;
