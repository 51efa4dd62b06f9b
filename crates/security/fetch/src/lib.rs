//! Sends HTTP requests to URLs that users or senders name, with a guard against server-side request forgery.
//!
//! Such a URL must not become a way into networks that only the gateway can reach. So the guard uses https, checks the
//! resolved address, and connects to that very address. It follows no redirect to another host, and limits size, time
//! and concurrency. A [`Proxy`] resolves names by itself, so behind one the guard can only check what it resolves too.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod address;
mod answers;
mod backends;
mod connection;
mod guard;
mod lookups;
mod proxy;
mod slots;
mod target;
mod trust;

use std::{
    fmt, io,
    net::{SocketAddr, ToSocketAddrs as _},
    path::PathBuf,
    sync::{Arc, LazyLock},
    time::Duration,
};

use futures::future::BoxFuture;
use ipnet::IpNet;

pub use answers::{Fallback, FallbackCounts};
pub use connection::KeepAlive;
pub use guard::{AwaitBody, PartialBody, ReturnRedirects, SsrfGuard};
pub use proxy::Proxy;

/// Settings of [`SsrfGuard`], the HTTP client for URLs that users or senders name.
#[derive(Clone, Debug)]
pub struct Options {
    /// Networks that requests may reach although they aren't part of the public internet.
    pub allowed: Vec<IpNet>,
    /// PEM file with CA certificates that are trusted beside those of the machine. It is read again when it changes.
    pub ca: Option<PathBuf>,
    pub resolver: Arc<dyn Resolve>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            allowed: Vec::new(),
            ca: None,
            resolver: Arc::new(SystemResolver),
        }
    }
}

/// What a resolver is asked.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// The lookup counts against this namespace's share of those under way.
    pub namespace: &'a str,
    pub host: &'a str,
    pub port: u16,
    /// What the caller can use while DNS fails.
    pub fallback: Fallback,
}

/// Finds the way to a host.
pub trait Resolve: Send + Sync + fmt::Debug + 'static {
    /// Returns the addresses of a host.
    fn resolve<'a>(&'a self, query: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>>;

    /// Returns the proxy through which public hosts are reached.
    fn proxy(&self) -> Option<&Proxy>;
}

#[derive(Clone, Copy, Debug, Default)]
pub struct SystemResolver;

/// The threads and the answers belong to the process, however many clients it has.
static LOOKUPS: LazyLock<lookups::Lookups> = LazyLock::new(lookups::Lookups::default);

impl SystemResolver {
    #[must_use]
    pub fn fallback_counts() -> FallbackCounts {
        LOOKUPS.answers.lock().counts.clone()
    }
}

impl Resolve for SystemResolver {
    fn resolve<'a>(&'a self, query: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        let Query {
            namespace,
            host,
            port,
            fallback,
        } = query;
        Box::pin(async move {
            if let Ok(ip) = host.parse() {
                return Ok(vec![SocketAddr::new(ip, port)]);
            }
            let look_up = |host: &str| Ok((host, 0).to_socket_addrs()?.collect());
            let lookup = LOOKUPS.run_or_fall_back(namespace, host, fallback, look_up);
            let mut addresses = lookup.await?;
            for address in &mut addresses {
                address.set_port(port);
            }
            Ok(addresses)
        })
    }

    fn proxy(&self) -> Option<&Proxy> {
        None
    }
}

/// DNS resolver that finds no host, for a process that must not send requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct NullResolver;

impl Resolve for NullResolver {
    fn resolve<'a>(&'a self, _: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        let refused = io::Error::new(io::ErrorKind::NotFound, "this process asks nobody");
        Box::pin(std::future::ready(Err(refused)))
    }

    fn proxy(&self) -> Option<&Proxy> {
        None
    }
}

/// Limits for the response to one HTTP request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Maximum size of the response's body, in bytes.
    pub bytes: usize,
    /// Maximum time until the response's last byte, including redirects and the wait for a concurrency slot.
    pub time: Duration,
}

/// Why a request got no response. Users see this text, so it has no addresses, and only the host of the URL.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL is invalid, or may not be requested. The text completes the sentence "the URL …".
    #[error("the URL {0}")]
    Url(&'static str),
    #[error("the name {host} can't be resolved")]
    Resolve { host: String, source: io::Error },
    /// None of the host's IP addresses may be requested.
    #[error(
        "{host} has {range} address; an operator can allow its network with the gateway's setting fetch-allow"
    )]
    Refused {
        host: String,
        /// Kind of the host's IP address with its article, such as "a private".
        range: &'static str,
    },
    #[error("{host} can't be connected to")]
    Connect { host: String, source: io::Error },
    /// The CA certificates of this machine, or those of the configured file, can't be used.
    #[error("no certificate to trust: {0}")]
    Trust(String),
    #[error("the request to {host} broke off")]
    Http { host: String, source: hyper::Error },
    #[error("{host} answered {status}")]
    Status { host: String, status: u16 },
    #[error("{host} redirects to another host, or too often")]
    Redirect { host: String },
    #[error("the answer of {host} has more than {limit} bytes")]
    TooLarge { host: String, limit: usize },
    #[error("{host} did not answer within {time:?}")]
    Timeout { host: String, time: Duration },
}

impl Error {
    /// Returns whether the connection ended without a response, as when the host crashes. A TLS alert is a response.
    #[must_use]
    pub fn is_broken_connection(&self) -> bool {
        let Self::Http { source, .. } = self else {
            return false;
        };
        let cause = std::error::Error::source(source).and_then(|it| it.downcast_ref::<io::Error>());
        let is_tls_alert = cause.is_some_and(|it| it.kind() == io::ErrorKind::InvalidData);
        !source.is_parse() && !is_tls_alert && !connection::is_unsent(source)
    }

    /// Returns the error with all its causes in one line.
    #[must_use]
    pub fn with_causes(&self) -> String {
        let mut text = self.to_string();
        let mut cause = std::error::Error::source(self);
        while let Some(error) = cause {
            let next = error.to_string();
            // Some errors repeat their cause in their own text.
            if !text.ends_with(&next) {
                text.push_str(": ");
                text.push_str(&next);
            }
            cause = error.source();
        }
        text
    }
}
