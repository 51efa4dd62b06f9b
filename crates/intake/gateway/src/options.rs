//! Defines the gateway's options, with their defaults and the rules for their values.

use core::net::SocketAddr;
use std::{path::PathBuf, sync::Arc, time::Duration};

use http::HeaderName;
use ipnet::IpNet;
use secrecy::ExposeSecret as _;

use api::tenant::{self, TenantLimits};
use config::bounds;
use endpoint::limits::Quota;

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Options {
    /// Address on which the gateway listens for senders. Port 0 picks a free one.
    pub listen: SocketAddr,
    /// Files with the gateway's TLS certificate and key. `None`: plain HTTP.
    pub tls: Option<TlsFiles>,
    /// True if the gateway may serve plain HTTP on an address that other machines can reach.
    pub allow_plain_http: bool,
    /// Part of endpoints' URLs before `/hooks`, as senders see it. `None`: the gateway's own address.
    pub public_url: Option<String>,
    /// Networks of trusted proxies, whose `X-Forwarded-For` header names the client.
    pub trusted_proxies: Vec<IpNet>,
    /// Header in which each trusted proxy puts the client's certificate. `None`: no header is trusted.
    pub client_cert_header: Option<HeaderName>,
    /// Settings for fetching keys from URLs to verify requests with.
    pub fetch: fetch::Options,
    /// Private networks to which Destinations may send Observations. Plain HTTP is allowed there, too.
    pub receivers: Vec<IpNet>,
    /// Lets each namespace but the fleet's deliver to its own Services.
    pub own_services: Option<outbound::OwnServices>,
    /// True if senders get the replies of services on this machine, in each Namespace without `zen.io/reply-from`.
    pub allows_loopback_replies: bool,
    /// True if the gateway delivers on threads of its own, and not on the runtime that serves its senders.
    pub has_delivery_threads: bool,
    /// Name that begins the titles of messages to people, and the keys of incidents.
    pub cluster_name: Option<Arc<str>>,
    /// Origin of the hosted console, to which messages to people link.
    pub ui_url: Option<Arc<str>>,
    /// Kafka brokers and NATS servers that Destinations may name, each as `host:port`.
    pub allowed_brokers: Vec<String>,
    /// Origins of the APIs at which Ingestors may register hooks, such as `https://api.github.com`.
    pub hook_hosts: Vec<String>,
    /// True if the Secrets of a namespace are never listed or watched all at once.
    pub secrets_by_name: bool,
    /// True if a history stays until it expires, although its Ingestor or `keepFor` is gone.
    pub keep_removed_history: bool,
    /// True if nobody chose the history's limit, so that it shrinks no history.
    pub has_default_history_limit: bool,
    /// Time between two checks of a registered hook.
    pub hook_interval: Duration,
    /// Namespaces whose Ingestors are served. Empty: all.
    pub namespaces: Vec<String>,
    pub limits: Limits,
    /// Memory for the newest events, which the page on the admin port shows, in bytes. 0: none are kept.
    pub recent_bytes: u64,
}

/// Files with the TLS certificate and its key. They are read again when they change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// Limits for the connections and requests of senders.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum number of open connections. More wait in the kernel's accept queue.
    pub connections: usize,
    /// Maximum number of open connections of one address, except for trusted proxies. More are closed. The default
    /// is an eighth of the total, so that eight hosts are needed to fill a gateway.
    pub connections_per_address: usize,
    /// Maximum number of HTTP/2 streams at once on one connection.
    pub streams: u32,
    /// Maximum number of header fields of a request.
    pub headers: usize,
    /// Maximum size of a request's header, in bytes.
    pub header_bytes: usize,
    /// Maximum length of a request's path and query, in bytes. The longest in practice, signed queries, have 2 KiB.
    pub target_bytes: usize,
    /// Maximum size of a request's body at any endpoint, in bytes. An Ingestor's own limit can't exceed it.
    pub body_bytes: usize,
    /// Maximum number of bytes of request bodies in memory at once. More requests are answered 503.
    pub bodies_bytes: usize,
    /// Maximum bytes of bodies in memory per address, except trusted proxies. Default: total / 8, at least one body.
    pub bodies_bytes_per_address: usize,
    /// Maximum number of bytes of request bodies in memory for all endpoints of one namespace. The default is three
    /// quarters of the total, and the rest is left for other namespaces.
    pub bodies_bytes_per_tenant: usize,
    /// Maximum time from the first byte of a request's header to its last.
    pub header_timeout: Duration,
    /// Maximum time from the end of a request's header to the last byte of its body.
    pub body_timeout: Duration,
    /// Maximum time for which a connection may be open without a request.
    pub idle_timeout: Duration,
    /// Maximum time for which a response waits until the event is processed, if the sender sets `Prefer: wait`.
    pub wait: Duration,
    /// Maximum number of requests that may wait at once until their event is processed.
    pub waiters: usize,
    /// Rate limit for failed requests of one client address, for each namespace.
    pub address: Quota,
    /// Rate limit, and time for which deliveries are remembered, of namespaces whose annotations set none.
    pub tenant: TenantLimits,
}

/// Option of the gateway with an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{option}: {problem}")]
pub struct Invalid {
    pub option: &'static str,
    /// Description of the mistake in the option's value, and what to do about it.
    pub problem: String,
}

/// Number of bytes that HTTP/2 counts for a header field in addition to its name and value (RFC 9113, 6.5.2).
const FIELD_OVERHEAD: usize = 32;

/// Number of HTTP/2 pseudo-header fields for the request line and `Host`, plus one for an extension.
const PSEUDO_FIELDS: usize = 5;

/// Maximum bytes of HTTP/2's pseudo-header fields: names, method, scheme and authority (a DNS name: up to 253 bytes).
const PSEUDO_BYTES: usize = 512;

/// Maximum number of bytes of request bodies in memory: ten bodies of the largest size that an Ingestor may ask
/// for, or 262,144 of a kilobyte. One client may use an eighth, which still has room for one of the largest.
const BODIES_BYTES: usize = 256 * 1_024 * 1_024;

impl Default for Limits {
    fn default() -> Self {
        Self::from_config(&config::Gateway::default())
    }
}

impl Limits {
    /// Returns hyper's limit for an HTTP/2 header, in bytes: twice the largest that the gateway serves. Hyper refuses a
    /// longer one with a bare 431. Between the two sizes, the gateway refuses the header and says what is wrong.
    pub(super) fn header_list_bytes(&self) -> u32 {
        let overhead = (self.headers + PSEUDO_FIELDS) * FIELD_OVERHEAD + PSEUDO_BYTES;
        let largest_served = self.header_bytes + self.target_bytes + overhead;
        u32::try_from(largest_served * 2).unwrap_or(u32::MAX)
    }

    fn from_config(gateway: &config::Gateway) -> Self {
        Self {
            connections: gateway.max_connections,
            connections_per_address: (gateway.max_connections / 8).max(1),
            streams: gateway.max_streams,
            headers: gateway.max_headers,
            header_bytes: gateway.max_header_bytes.as_usize(),
            target_bytes: endpoint::MAX_TARGET_BYTES,
            body_bytes: gateway.max_body_bytes.as_usize(),
            bodies_bytes: BODIES_BYTES,
            bodies_bytes_per_address: (BODIES_BYTES / 8).max(gateway.max_body_bytes.as_usize()),
            bodies_bytes_per_tenant: (BODIES_BYTES / 4 * 3).max(gateway.max_body_bytes.as_usize()),
            header_timeout: gateway.header_timeout,
            body_timeout: gateway.body_timeout,
            idle_timeout: gateway.idle_timeout,
            wait: gateway.max_wait,
            waiters: gateway.max_waiters,
            address: Quota::new(
                gateway.address_failures_per_second,
                gateway.address_failures_burst,
            ),
            tenant: TenantLimits {
                rate: tenant::rate(gateway.tenant_requests_per_second, gateway.tenant_burst),
                window: gateway.tenant_replay_window,
            },
        }
    }

    /// Calls `refuse` with the name of each limit that has an invalid value, and with the rule that it breaks.
    fn check(&self, mut refuse: impl FnMut(&'static str, &str)) {
        if self.connections == 0 {
            refuse("limits.connections", "must be at least 1");
        }
        if self.connections_per_address == 0 {
            refuse("limits.connections_per_address", "must be at least 1");
        }
        if self.streams == 0 {
            refuse("limits.streams", "must be at least 1");
        }
        if !bounds::HEADERS.contains(&self.headers) {
            let rule = "must be 1 to 100, the most that the HTTP/1 parser reads";
            refuse("limits.headers", rule);
        }
        if !bounds::HEADER_BYTES.contains(&self.header_bytes) {
            refuse("limits.header_bytes", "must be 1 KiB to 64 KiB");
        }
        if self.body_bytes == 0 {
            refuse("limits.body_bytes", "must be at least 1");
        }
        // `body_bytes` limits one body. The `bodies_bytes*` limit all buffered bodies together, so one must fit.
        let must_fit_one_body = "must be at least limits.body_bytes";
        if self.bodies_bytes < self.body_bytes {
            refuse("limits.bodies_bytes", must_fit_one_body);
        }
        if self.bodies_bytes_per_address < self.body_bytes {
            refuse("limits.bodies_bytes_per_address", must_fit_one_body);
        }
        if self.bodies_bytes_per_tenant < self.body_bytes {
            refuse("limits.bodies_bytes_per_tenant", must_fit_one_body);
        }
        // `waiters` limits the requests that wait until their event is processed (`Prefer: wait`).
        if self.waiters > bounds::WAITERS {
            refuse("limits.waiters", "must be at most 1,000,000");
        }
        if self.header_timeout.is_zero() {
            refuse("limits.header_timeout", "must be above 0");
        }
        if self.body_timeout.is_zero() {
            refuse("limits.body_timeout", "must be above 0");
        }
        if self.idle_timeout < self.header_timeout {
            let rule = "must be at least limits.header_timeout";
            refuse("limits.idle_timeout", rule);
        }
    }
}

impl Options {
    /// Returns options for plain HTTP on a free loopback port, where `allow_plain_http` isn't needed. No keys are
    /// fetched, Destinations may reach no private network (`receivers`), and no events are cached (`recent_bytes`).
    #[must_use]
    pub fn loopback() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            tls: None,
            allow_plain_http: false,
            public_url: None,
            trusted_proxies: Vec::new(),
            client_cert_header: None,
            fetch: fetch::Options {
                resolver: Arc::new(fetch::NullResolver),
                ..fetch::Options::default()
            },
            receivers: Vec::new(),
            own_services: None,
            allows_loopback_replies: false,
            has_delivery_threads: false,
            cluster_name: None,
            ui_url: None,
            allowed_brokers: Vec::new(),
            hook_hosts: Vec::new(),
            secrets_by_name: false,
            keep_removed_history: true,
            has_default_history_limit: false,
            hook_interval: config::Gateway::default().hook_interval,
            namespaces: Vec::new(),
            limits: Limits::default(),
            recent_bytes: 0,
        }
    }

    /// Returns the gateway options that a process's configuration asks for.
    #[must_use]
    pub fn from_config(gateway: &config::Gateway) -> Self {
        let header = gateway.client_cert_header.as_deref();
        let files = gateway.tls_cert.clone().zip(gateway.tls_key.clone());
        Self {
            listen: SocketAddr::new(gateway.bind, gateway.port),
            tls: files.map(|(certificate, key)| TlsFiles { certificate, key }),
            allow_plain_http: gateway.allow_plain_http,
            public_url: gateway.public_url.clone(),
            trusted_proxies: gateway.trusted_proxies.clone(),
            // The configuration has already refused an invalid header name.
            client_cert_header: header.and_then(|name| name.parse().ok()),
            fetch: fetch::Options {
                allowed: gateway.fetch_allow.clone(),
                ca: gateway.fetch_ca.clone(),
                resolver: resolver(gateway),
            },
            receivers: gateway.receiver_networks.clone(),
            own_services: None,
            allows_loopback_replies: false,
            has_delivery_threads: false,
            cluster_name: gateway.cluster_name.as_deref().map(Arc::from),
            ui_url: gateway.ui_url.as_ref().map(|url| Arc::from(&*url.0)),
            allowed_brokers: gateway.allowed_brokers.0.clone(),
            hook_hosts: gateway.hook_hosts.0.clone(),
            secrets_by_name: gateway.secrets_by_name,
            keep_removed_history: gateway.keep_removed_history,
            has_default_history_limit: false,
            hook_interval: gateway.hook_interval,
            namespaces: Vec::new(),
            limits: Limits::from_config(gateway),
            recent_bytes: gateway.recent_bytes.0,
        }
    }

    /// Checks each option, and that the options fit together. The error lists all options with invalid values.
    pub fn validate(&self) -> Result<(), Vec<Invalid>> {
        let mut invalid = Vec::new();
        let mut refuse = |option, problem: &str| {
            let problem = problem.to_owned();
            invalid.push(Invalid { option, problem });
        };
        let is_loopback = self.listen.ip().to_canonical().is_loopback();
        if self.tls.is_none() && !self.allow_plain_http && !is_loopback {
            let rule =
                "plain HTTP only on a loopback address: give a certificate, or allow plain HTTP";
            refuse("listen", rule);
        }
        self.limits.check(refuse);
        if invalid.is_empty() {
            Ok(())
        } else {
            Err(invalid)
        }
    }
}

/// Returns the way to receivers and key URLs: through the operator's proxy, if the settings name one.
fn resolver(gateway: &config::Gateway) -> Arc<dyn fetch::Resolve> {
    let dns = Arc::new(fetch::SystemResolver);
    // The configuration has already refused an invalid URL.
    let Some(Ok(url)) = gateway.egress_proxy.as_deref().map(str::parse) else {
        return dns;
    };
    let credentials = gateway.egress_proxy_auth.as_ref();
    let credentials = credentials.map(|secret| base::secret::trimmed(secret.expose_secret()));
    Arc::new(fetch::Proxy::new(url, credentials, dns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_needs_loopback_or_flag() {
        let mut options = Options::loopback();
        assert_eq!(options.validate(), Ok(()));
        options.listen = SocketAddr::from(([0, 0, 0, 0], 0));
        assert_eq!(options.validate().unwrap_err()[0].option, "listen");
        options.allow_plain_http = true;
        assert_eq!(options.validate(), Ok(()));
    }

    #[test]
    fn extreme_configurations_are_valid() {
        for line in [
            "max-headers=1 max-header-bytes=1KiB max-waiters=0",
            "max-headers=100 max-header-bytes=64KiB max-waiters=1000000",
            "idle-timeout=5s max-body-bytes=1 max-connections=1",
        ] {
            let mut flags = config::flags::Flags::default();
            for (name, value) in line.split(' ').filter_map(|flag| flag.split_once('=')) {
                flags = flags.with(name, value);
            }
            let loaded = config::LoadedConfig::of([], &flags).unwrap();
            let options = Options::from_config(&loaded.config.gateway);
            assert_eq!(options.validate(), Ok(()), "{flags:?}");
        }
    }

    #[test]
    fn all_invalid_options_are_named() {
        let mut options = Options::loopback();
        options.limits.connections = 0;
        options.limits.headers = 101;
        options.limits.idle_timeout = Duration::ZERO;
        let invalid = options.validate().unwrap_err();
        let names: Vec<_> = invalid.iter().map(|invalid| invalid.option).collect();
        let expected = "limits.connections limits.headers limits.idle_timeout";
        assert_eq!(names.join(" "), expected);
    }
}
