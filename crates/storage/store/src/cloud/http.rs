//! Connects to the store and to token services with the trust and the proxy that Destinations have.

use std::{
    collections::BTreeMap,
    fmt, fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use base::time::{Clock as _, SystemClock};
use object_store::{
    ClientConfigKey, ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    },
};
use parking_lot::Mutex;
use pki::{Trust, pem};
use reqwest::{NoProxy, Proxy};
use tokio::time::timeout;
use tracing::warn;

use super::{
    names::{Names, renew},
    variables::Variables,
};
use crate::{Location, StartError, context::blocking};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Age from which the files with authorities are read again.
const RELOAD_AFTER: Duration = Duration::from_secs(5);

/// Behind a proxy, DNS often doesn't answer for public names. The request then still needs time.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(crate) struct Connector {
    connections: Arc<Connections>,
    allows_http: bool,
}

struct Connections {
    ca_files: Vec<PathBuf>,
    /// `None`: the variables `HTTPS_PROXY` and `NO_PROXY` decide.
    proxy: Option<Proxy>,
    names: Arc<Names>,
    clients: Mutex<Clients>,
    /// For each host whose last request got a response, whether that went through the proxy.
    is_proxied: Mutex<BTreeMap<String, bool>>,
}

#[derive(Clone)]
struct Clients {
    /// Content of the files from which the clients were made.
    pems: Arc<Vec<Vec<u8>>>,
    read_at: Instant,
    direct: reqwest::Client,
    proxied: reqwest::Client,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

impl Connector {
    pub(crate) fn new(location: &Location, variables: &mut Variables) -> Result<Self, StartError> {
        let mut ca_files = location.ca_files.clone();
        if let Some(bundle) = variables.get("AWS_CA_BUNDLE").map(PathBuf::from) {
            if fs::read(&bundle).is_ok_and(|it| pem::certificates(&it).is_ok()) {
                variables.take("AWS_CA_BUNDLE");
                ca_files.push(bundle);
            }
            variables.ignore(&["AWS_CA_BUNDLE"], "it names no file with certificates");
        }
        let proxy = proxy_of(location, variables).transpose();
        let proxy = proxy.map_err(|_quotes_url| StartError("--egress-proxy isn't a URL".into()))?;
        let pems = read_all(&ca_files).map_err(StartError)?;
        let names = Arc::<Names>::default();
        let clients = Clients::new(pems, proxy.as_ref(), &names).map_err(StartError)?;
        Ok(Self {
            connections: Arc::new(Connections {
                ca_files,
                proxy,
                names,
                clients: Mutex::new(clients),
                is_proxied: Mutex::default(),
            }),
            allows_http: false,
        })
    }
}

fn proxy_of(location: &Location, variables: &Variables) -> Option<reqwest::Result<Proxy>> {
    let exempt = variables
        .get("NO_PROXY")
        .or_else(|| variables.get("no_proxy"));
    let proxy = Proxy::https(location.proxy.as_ref()?);
    Some(proxy.map(|proxy| {
        let proxy = proxy.no_proxy(exempt.and_then(NoProxy::from_string));
        let Some(login) = &location.proxy_login else {
            return proxy;
        };
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        proxy.basic_auth(user, password)
    }))
}

fn read_all(ca_files: &[PathBuf]) -> Result<Vec<Vec<u8>>, String> {
    let read = |file: &PathBuf| {
        let unusable = |why: &dyn fmt::Display| {
            format!("cannot read the certificates in {}: {why}", file.display())
        };
        let pem = fs::read(file).map_err(|error| unusable(&error))?;
        match pem::certificates(&pem) {
            Ok(_) | Err(pem::Error::NoCertificate) => Ok(pem),
            Err(error) => Err(unusable(&error)),
        }
    };
    ca_files.iter().map(read).collect()
}

impl Clients {
    fn new(pems: Vec<Vec<u8>>, proxy: Option<&Proxy>, names: &Arc<Names>) -> Result<Self, String> {
        let unusable = |why: &dyn fmt::Display| {
            format!(
                "cannot set up TLS for --store: {why}. Check --fetch-ca, and that the system has CA certificates"
            )
        };
        let named = pems.iter().filter_map(|it| pem::certificates(it).ok());
        let tls = pki::client_config(Trust::SystemAnd(named.flatten().collect()), None);
        let tls = tls.map_err(|error| unusable(&error))?;
        let builder = || {
            reqwest::Client::builder()
                .tls_backend_preconfigured(tls.clone())
                .user_agent(concat!("zen-fabric/", env!("CARGO_PKG_VERSION")))
                .connect_timeout(CONNECT_TIMEOUT)
                .dns_resolver(Arc::clone(names))
                .http1_only()
        };
        let (direct, proxied) = match proxy {
            Some(proxy) => (builder().no_proxy(), builder().proxy(proxy.clone())),
            None => (builder(), builder()),
        };
        Ok(Self {
            pems: Arc::new(pems),
            read_at: SystemClock.instant(),
            direct: direct.build().map_err(|error| unusable(&error))?,
            proxied: proxied.build().map_err(|error| unusable(&error))?,
        })
    }
}

impl Connections {
    async fn clients(self: &Arc<Self>) -> Clients {
        let (now, this) = (SystemClock.instant(), Arc::clone(self));
        {
            let mut clients = self.clients.lock();
            if self.ca_files.is_empty() || now < clients.read_at + RELOAD_AFTER {
                return clients.clone();
            }
            clients.read_at = now;
        }
        if let Err(problem) = blocking(move || this.reload()).await {
            warn!(
                problem,
                "the store's client keeps the authorities that it has"
            );
        }
        self.clients.lock().clone()
    }

    fn reload(&self) -> Result<(), String> {
        let pems = read_all(&self.ca_files)?;
        if *self.clients.lock().pems != pems {
            let clients = Clients::new(pems, self.proxy.as_ref(), &self.names)?;
            *self.clients.lock() = clients;
        }
        Ok(())
    }

    /// Returns whether a host is public, or at least unknown to this cluster's DNS.
    async fn needs_proxy(&self, host: &str) -> bool {
        let known = self.is_proxied.lock().get(host).copied();
        if let Some(is_proxied) = known {
            return is_proxied;
        }
        let lookup = self.names.look_up(host);
        match timeout(LOOKUP_TIMEOUT, lookup).await {
            Ok(Ok(mut found)) => found.any(|it| fetch::address::check(it.ip(), &[]).is_ok()),
            _ => true,
        }
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allow_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        Ok(HttpClient::new(Self {
            connections: Arc::clone(&self.connections),
            allows_http: allow_http.as_deref() == Some("true"),
        }))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (connections, uri) = (&self.connections, request.uri());
        let is_https = uri.scheme_str() == Some("https");
        if !is_https && !self.allows_http {
            let why = "its URL must begin with https://";
            return Err(HttpError::new_boxed(HttpErrorKind::Connect, why.into()));
        }
        let host = uri.host().unwrap_or_default().to_ascii_lowercase();
        let now = SystemClock.instant();
        if connections.names.note_request(&host, is_https, now) {
            renew(&host);
        }
        let clients = connections.clients().await;
        if !is_https || connections.proxy.is_none() {
            return clients.direct.call(request).await;
        }
        let is_proxied = connections.needs_proxy(&host).await;
        let client = if is_proxied {
            clients.proxied
        } else {
            clients.direct
        };
        let response = client.call(request).await;
        let mut known = connections.is_proxied.lock();
        match response {
            Ok(_) => known.insert(host, is_proxied),
            Err(_) => known.remove(&host),
        };
        response
    }
}
