//! Keeps the routing table, which finds the endpoint for a request's path, and the state of each endpoint.
//!
//! A table is never changed: a change of a route makes another table, which shares all parts but that
//! of the route, and swaps it in whole.

mod copies;
mod endpoint;

use std::{
    collections::HashMap,
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use http::{HeaderMap, HeaderName};

pub use copies::Copies;
pub use endpoint::{Endpoint, InvalidEndpoint, secret_ref};

use super::{
    limits::TokenBucket,
    problem::{Kind, Limit},
    replay::Policy,
    tenant::Tenant,
};
use api::{decision::Identity, ingestor::Auth};
use base::{IngestorUid, SpecDigest};
use decide::{forward::CompiledQueue, names};
use verify::{Descriptor, Verifier};

/// Number of shards of the routing table, as many as a byte has values. A change copies one shard and shares the
/// others. With 10,000 routes, that is 40 routes and 255 pointers, and takes some microseconds.
const SHARDS: usize = 256;

type RouteShard = HashMap<Arc<str>, Arc<Route>>;

/// The gateway's routing table, which finds the endpoint for the path of a request.
#[derive(Clone, Debug)]
pub struct Table {
    shards: Vec<Arc<RouteShard>>,
    hasher: RandomState,
    len: usize,
    mtls_routes: usize,
    is_synced: bool,
}

#[derive(Debug)]
pub struct Route {
    pub ingestor: IngestorUid,
    pub endpoint: Arc<Endpoint>,
    pub state: State,
    /// Rate limit for the endpoint's verified requests.
    pub bucket: Arc<TokenBucket>,
    /// True if the last event was refused because the Ingestor's journal quota is full. Its status reports this.
    pub share_full: Arc<AtomicBool>,
    /// Record of whether only one region stores the endpoint's events although `spec.placement` asks for two.
    pub copies: Arc<Copies>,
}

/// State of an endpoint: open for events, or closed.
#[derive(Debug)]
pub enum State {
    Open {
        verifiers: Vec<Verifier>,
        /// Headers with signatures and keys that a request must not have twice.
        security: Vec<HeaderName>,
        /// Entries of the endpoint's `auth` whose keys can't be used at present.
        absent: UnusableAuth,
        /// Rules that turn accepted events into Observations (the Ingestor's decision spec).
        spec: Spec,
        /// Limits that the endpoint shares with the other endpoints of its namespace.
        tenant: Arc<Tenant>,
    },
    /// The endpoint refuses all requests, for this reason.
    Closed(Kind),
}

/// Recognizes requests that can't be verified now, because they need an entry of `auth` without usable keys.
#[derive(Debug, Default)]
pub struct UnusableAuth {
    /// Headers with the signature, key or password that the entries of `auth` without usable keys need.
    headers: Vec<HeaderName>,
    has_mtls: bool,
}

impl UnusableAuth {
    /// Records which credentials an `auth` entry without usable keys expects: header names, or a client certificate.
    pub fn add(&mut self, auth: &Auth) {
        if let Some(scheme) = Descriptor::find(auth) {
            // The headers that may not be `stored` in the journal are those that carry credentials.
            let credentials = scheme.headers(auth).filter(|header| !header.stored);
            let names = credentials.filter_map(|header| header.to_name());
            self.headers.extend(names);
        }
        self.has_mtls |= auth.mtls.is_some();
    }

    /// Returns whether the request has what an entry of `auth` without usable keys needs, such as a signature.
    #[must_use]
    pub fn may_verify(&self, headers: &HeaderMap, has_certificate: bool) -> bool {
        let mut names = self.headers.iter();
        (self.has_mtls && has_certificate) || names.any(|name| headers.contains_key(name))
    }
}

/// Digest of an Ingestor's decision spec, data to predict the names of its Observations, and its forward queues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    pub digest: SpecDigest,
    /// Identity of the Ingestor, from which Observations' names are derived. `None`: the spec can't be parsed.
    pub identity: Option<Arc<Identity>>,
    /// True if each event becomes one Observation with a predictable name: dedup strategy `event`, and no `explode`.
    pub named: bool,
    /// True if the Ingestor has no `normalize`. Its own record of an event then needs neither body nor headers.
    pub only_forwards: bool,
    /// The entries of `output.destinations`. The journal has the spec of each.
    pub forward_queues: Arc<[CompiledQueue]>,
}

impl Default for Table {
    fn default() -> Self {
        Self {
            shards: vec![Arc::default(); SHARDS],
            hasher: RandomState::new(),
            len: 0,
            mtls_routes: 0,
            is_synced: false,
        }
    }
}

impl Table {
    /// Creates a routing table. Unless `synced`, an unknown path may belong to an Ingestor that wasn't read yet.
    #[must_use]
    pub fn new(routes: impl IntoIterator<Item = (Arc<str>, Arc<Route>)>, synced: bool) -> Self {
        let mut table = Self::default().synced(synced);
        for (path, route) in routes {
            table.put(path, route);
        }
        table
    }

    /// Returns whether the routing table has the endpoints of all Ingestors. It doesn't while the gateway starts.
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// Returns a copy of the table whose [`Table::is_synced`] is `synced`.
    #[must_use]
    pub fn synced(&self, synced: bool) -> Self {
        Self {
            is_synced: synced,
            ..self.clone()
        }
    }

    fn shard_index(&self, path: &str) -> usize {
        let [byte, ..] = self.hasher.hash_one(path).to_le_bytes();
        usize::from(byte)
    }

    fn shard_mut(&mut self, path: &str) -> Option<&mut RouteShard> {
        let index = self.shard_index(path);
        self.shards.get_mut(index).map(Arc::make_mut)
    }

    /// Adds or replaces the route at `path`, and counts the routes that need mutual TLS. With `spec.placement`, the
    /// route is also stored under its Ingestor's name, by which events from other regions find it.
    pub fn put(&mut self, path: Arc<str>, route: Arc<Route>) {
        self.mtls_routes += usize::from(route.endpoint.mutual);
        let by_name = Arc::clone(&route);
        let replaced = self
            .shard_mut(&path)
            .and_then(|shard| shard.insert(path, route));
        self.len += usize::from(replaced.is_none());
        if let Some(replaced) = replaced {
            self.mtls_routes -= usize::from(replaced.endpoint.mutual);
            self.remove_name_key(&replaced);
        }
        if by_name.endpoint.placement.is_some() {
            let name = name_key(&by_name.endpoint.namespace, &by_name.endpoint.name);
            if let Some(shard) = self.shard_mut(&name) {
                shard.insert(name, by_name);
            }
        }
    }

    /// Removes a route's second key in the routing table, its Ingestor's namespace and name. The key stays if it now
    /// maps to an Ingestor with another UID.
    fn remove_name_key(&mut self, route: &Route) {
        let name = name_key(&route.endpoint.namespace, &route.endpoint.name);
        let entry = self.get(&name);
        if entry.is_some_and(|entry| entry.ingestor == route.ingestor)
            && let Some(shard) = self.shard_mut(&name)
        {
            shard.remove(&name);
        }
    }

    /// Removes the route of a path from the routing table if it still belongs to this Ingestor.
    pub fn remove(&mut self, path: &str, ingestor: &IngestorUid) {
        let route = self.get(path);
        if route.is_some_and(|route| route.ingestor == *ingestor)
            && let Some(route) = self.shard_mut(path).and_then(|shard| shard.remove(path))
        {
            self.len -= 1;
            self.mtls_routes -= usize::from(route.endpoint.mutual);
            self.remove_name_key(&route);
        }
    }

    fn get(&self, path: &str) -> Option<&Arc<Route>> {
        self.shards.get(self.shard_index(path))?.get(path)
    }

    /// Returns the route at this path, or [`Kind::NotFound`], or [`Kind::NotInSync`] until all Ingestors are read.
    pub fn find(&self, path: &str) -> Result<&Arc<Route>, Kind> {
        match self.get(path) {
            Some(route) => Ok(route),
            None if self.is_synced => Err(Kind::NotFound),
            None => Err(Kind::NotInSync),
        }
    }

    /// Returns the route of an Ingestor with `spec.placement`, to which other regions may hand over events.
    #[must_use]
    pub fn find_by_ingestor(&self, namespace: &str, name: &str) -> Option<&Arc<Route>> {
        self.get(&name_key(namespace, name))
    }

    /// Returns whether an endpoint needs client certificates. Only then are clients asked, as some prompt their user.
    #[must_use]
    pub const fn wants_client_certs(&self) -> bool {
        self.mtls_routes > 0
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

impl Route {
    /// Returns the endpoint's rate limit for the `RateLimit` headers of a response.
    #[must_use]
    pub fn limit(&self) -> Limit {
        let window = self.bucket.quota().window();
        Limit::of("endpoint", self.endpoint.rate.burst, window)
    }

    /// Returns whether an entry of `auth` may accept the request, as far as its headers tell.
    #[must_use]
    pub fn may_verify(&self, headers: &HeaderMap) -> bool {
        matches!(&self.state, State::Open { verifiers, .. }
            if verifiers.iter().any(|verifier| verifier.may_accept(headers)))
    }

    /// Returns whether a text from a sender contains a secret of the endpoint.
    #[must_use]
    pub fn repeats_secret(&self, text: &[u8]) -> bool {
        matches!(&self.state, State::Open { verifiers, .. }
            if verifiers.iter().any(|verifier| verifier.repeats(text)))
    }

    /// Returns the idempotency window, within which a repeated delivery is recognized as a duplicate. It is the longer
    /// of the Ingestor's window (`replay.window`) and the minimum in its namespace's limits (`allowance`).
    #[must_use]
    pub fn window(&self) -> Duration {
        let tenant_window = match &self.state {
            State::Open { tenant, .. } => tenant.allowance().window,
            State::Closed(_) => Duration::ZERO,
        };
        self.endpoint.replay.window.max(tenant_window)
    }
}

/// Returns the path of an Observation in the Kubernetes API.
#[must_use]
pub fn location(namespace: &str, name: &str) -> String {
    let [apis, namespaces, observations] = ["/apis/", "/v1/namespaces/", "/observations/"];
    [apis, api::GROUP, namespaces, namespace, observations, name].concat()
}

impl Spec {
    /// Returns the API path of the Observation that an event will become. `None`: its name can't be predicted.
    #[must_use]
    pub fn location(&self, event_id: &str) -> Option<String> {
        self.named.then(|| self.observation(event_id)).flatten()
    }

    /// Returns the Kubernetes API path of the Observation whose name is derived from the Ingestor's identity and
    /// `event_id`, whatever the Ingestor's current rules are. `None`: the spec with that identity couldn't be parsed.
    #[must_use]
    pub fn observation(&self, event_id: &str) -> Option<String> {
        let identity = self.identity.as_ref()?;
        let item_index = 0;
        let name = names::event(identity, event_id, item_index);
        Some(location(&identity.namespace, &name))
    }
}

/// Prefix of the URL path of every endpoint. The namespace follows it.
const HOOKS_PREFIX: &str = "/hooks/";

/// Returns the routing key by which events from other regions find an endpoint. Its space tells it from any path.
fn name_key(namespace: &str, name: &str) -> Arc<str> {
    format!("{namespace} {name}").into()
}

/// Returns the URL path of an endpoint.
#[must_use]
pub fn path(namespace: &str, path: &str) -> Arc<str> {
    format!("{HOOKS_PREFIX}{namespace}/{path}").into()
}

/// Returns the namespace in the URL path of an endpoint, whether or not there is such an endpoint. Empty: none.
#[must_use]
pub fn namespace_of(path: &str) -> &str {
    let rest = path.strip_prefix(HOOKS_PREFIX).unwrap_or_default();
    rest.split_once('/').map_or("", |(namespace, _)| namespace)
}
