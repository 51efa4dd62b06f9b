//! Sends forwarded events to the receiver of an `http` Destination.

mod exchange;
mod idle;
mod login;
mod oauth;
mod rejections;
mod reply;
mod settings;
mod token;

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use fetch::SsrfGuard;
use http::{HeaderValue, Request, Uri, header::AUTHORIZATION};
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;

use self::{
    idle::IdleConnections,
    settings::{Settings, SettingsCache},
};
use super::{
    Shared,
    address::Address,
    budget::MAX_REQUESTS,
    health::{problem, problem_of},
    large_bodies::LargeBodyLock,
    limiter::Limiter,
    no_receiver::NoReceiver,
    objects::ObjectReader,
    pools::Pools,
    receiver::{AttemptNotes, ReplyExchange, Transport},
    secrets::SecretReader,
    send_result::SendResult,
    window::SharedWindow,
};
use crate::target::{SignedRequest, Target, secrets::referenced_secret, send::RESPONSE_LIMITS};
use api::{
    Destination,
    destination::{DestinationReason, Http},
};
use base::{Event, Millis, blocking::run_blocking_if, pool::FairPool, time::Clock};
use delivery::{reply::MAX_REPLY_BYTES, schedule::Failure, shape::Warning, shares::Limit};
use journal::LARGE_EVENT_BYTES;
use reports::facts::ForwardProblem;

/// Maximum number of connections of all queues that stay open between two requests. Others are closed.
pub(super) const MAX_IDLE_CONNECTIONS: u32 = 1_024;

/// State that all `http` Destinations of a gateway share.
pub(super) struct HttpClient {
    pub(super) guard: SsrfGuard,
    idle_connections: FairPool,
    pub(super) large_body_lock: LargeBodyLock,
    settings: SettingsCache,
    clock: Arc<dyn Clock>,
}

impl HttpClient {
    pub(super) fn new(fetch: &fetch::Options, pools: &Pools, clock: Arc<dyn Clock>) -> Self {
        let options = fetch::Options {
            // The networks that are allowed for fetching signature keys aren't allowed for receivers.
            allowed: Vec::new(),
            ..fetch.clone()
        };
        let max_requests = usize::try_from(MAX_REQUESTS).unwrap_or(usize::MAX);
        Self {
            guard: SsrfGuard::with_max_requests(options, max_requests),
            idle_connections: pools.idle_connections.clone(),
            large_body_lock: pools.large_body_lock.clone(),
            settings: SettingsCache::default(),
            clock,
        }
    }

    /// Forgets the settings and tokens of Destinations that no queue uses any more.
    pub(super) fn sweep(&self) {
        self.settings.sweep(self.clock.instant());
    }
}

/// An `http` Destination as it was last read. Each reading opens new connections, and so checks the address anew.
pub(super) struct HttpReceiver {
    client: Arc<HttpClient>,
    target: Target,
    settings: Arc<Settings>,
    /// `None` until the receiver is opened.
    namespace: Option<Arc<Namespace>>,
    /// `None` until the receiver is opened, and without `oauth2`.
    token_endpoint: Option<Arc<Address>>,
    /// True if the Namespace lets senders get this host's responses.
    may_reply: bool,
    /// `None`: the Destination has no `rateLimit`.
    pub(super) limiter: Option<Arc<Limiter>>,
    pub(super) window: Arc<SharedWindow>,
    idle: IdleConnections,
}

impl HttpReceiver {
    /// Reads the Secrets of a Destination. The receiver must not be used before [`HttpReceiver::open`].
    pub(super) async fn read(
        shared: &Shared,
        objects: &mut ObjectReader<'_>,
        destination: &Destination,
        spec: &Http,
    ) -> Result<Self, NoReceiver> {
        let (client, mut secret_data) = (&shared.http, None);
        let limiter = |spec| {
            shared
                .limits_and_order
                .limiter(destination.uid().unwrap_or_default(), Limit::of(spec))
        };
        if let Some(reference) = referenced_secret(&destination.spec) {
            let secret = SecretReader::new(objects, destination)
                .sendable(&reference.name)
                .await?;
            secret_data.clone_from(&secret.data);
        }
        let target = Target::new(destination.spec.clone(), secret_data.unwrap_or_default());
        let target = target.map_err(|error| problem_of(&error))?;
        let settings = settings::read(client, objects, destination, spec).await?;
        let windows = &shared.gateway.pools.windows;
        let service = (destination.uid().unwrap_or_default(), spec.url.clone());
        Ok(Self {
            target,
            window: windows.get(service, settings.pace(), &client.clock),
            settings,
            limiter: spec.rate_limit.as_ref().map(limiter),
            client: Arc::clone(client),
            namespace: None,
            token_endpoint: None,
            may_reply: false,
            idle: IdleConnections::default(),
        })
    }

    /// Allows the networks that the Destination's Namespace grants, and gets a token if one is due.
    pub(super) async fn open(
        mut self,
        shared: &Shared,
        namespace: Arc<Namespace>,
        address: &Address,
    ) -> Result<Self, NoReceiver> {
        address.allow(shared, &namespace, &mut self.target)?;
        let listener = shared.gateway.drill_sink;
        let routed = self.target.route_drill_sink(listener, &namespace);
        routed.map_err(|error| problem_of(&error))?;
        self.may_reply =
            self.is_listed_for_replies(&namespace, shared.gateway.allows_loopback_replies);
        self.namespace = Some(namespace);
        self.token_endpoint.clone_from(&address.token_endpoint);
        self.renew_token(shared).await?;
        Ok(self)
    }

    /// Gets a token if one is due. Fails if the Destination needs one, and has none that is valid.
    pub(super) async fn renew_token(&self, shared: &Shared) -> Result<(), ForwardProblem> {
        match (&self.settings.tokens, &self.namespace, &self.token_endpoint) {
            (Some(tokens), Some(namespace), Some(address)) => {
                tokens.renew_if_due(shared, namespace, address).await
            }
            _ => Ok(()),
        }
    }

    /// Returns whether both have the same URL, and their Namespace allows them the same networks.
    pub(super) fn has_address_of(&self, other: &Self) -> bool {
        self.target.uri == other.target.uri && self.target.is_listed == other.target.is_listed
    }

    /// Takes over the connections of the last reading, for the case that DNS fails. Only if nothing has changed by which
    /// they were allowed or authenticated.
    pub(super) fn inherit_connections(&mut self, earlier: &Self) {
        let host = self.target.uri.host().unwrap_or_default();
        let needs_dns = host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
        if needs_dns
            && self.has_address_of(earlier)
            && self.target.allowed_networks == earlier.target.allowed_networks
            && Arc::ptr_eq(&self.settings, &earlier.settings)
        {
            self.idle = earlier.idle.for_next_reading();
        }
    }

    /// Fails if requests would be refused for the receiver's address, so that the status says so before any event.
    pub(super) async fn check_address(&self) -> Result<(), ForwardProblem> {
        let checked = self.target.check_address(&self.settings.guard).await;
        checked.map_err(|error| problem_of(&self.target.explain(&error)))
    }

    pub(super) const fn url(&self) -> &Uri {
        &self.target.uri
    }

    pub(super) fn host(&self) -> String {
        self.target.host()
    }

    /// Returns `concurrency` and `giveUpAfter`.
    pub(super) fn limits(&self) -> (usize, Duration) {
        (self.settings.concurrency, self.settings.give_up_after)
    }

    pub(super) fn sends_once(&self) -> bool {
        self.settings.sends_once
    }

    pub(super) fn has_give_up_on(&self) -> bool {
        !self.settings.give_up_on.is_empty()
    }

    /// Counts dead letters against the limit of `giveUpOn`. One queue of the Destination does that, and the others wait.
    pub(super) async fn recall_rejections(&self, counting: impl Future<Output = usize>) {
        let recall = || async {
            let letters = counting.await;
            self.settings.rejections.lock().recall(letters);
        };
        self.settings.recalled.get_or_init(recall).await;
    }

    pub(super) fn expire_after(&self) -> Option<Duration> {
        self.settings.expire_after
    }

    /// Returns the bytes by which a request can be larger than its event.
    pub(super) fn max_growth_bytes(&self) -> u32 {
        u32::try_from(self.settings.shape.max_growth_bytes()).unwrap_or(u32::MAX)
    }

    pub(super) fn close_idle_connections(&self) {
        self.idle.close_replaceable();
    }

    /// Makes the request for the copy of an event, signs it with the time `now`, and sends it.
    pub(super) async fn send(
        &self,
        copy: Event,
        now: Millis,
        notes: AttemptNotes<'_>,
        reply: Option<&mut ReplyExchange>,
        transport: &mut Transport,
    ) -> SendResult {
        let is_for_twilio = reply.is_some() && self.is_for_twilio(&copy);
        let (mut signed, token) = match self.signed_request(copy, now, notes.warning).await {
            Ok(prepared) => prepared,
            Err(result) => return result,
        };
        let mut max_body = RESPONSE_LIMITS.bytes;
        if let Some(reply) = &reply {
            self.announce_wait(signed.request.headers_mut(), reply.time_left);
            max_body = MAX_REPLY_BYTES as usize;
            if self.may_reply && !reply.time_left.is_zero() {
                signed.request.extensions_mut().insert(fetch::AwaitBody);
            }
        }
        let response = match self.exchange(signed.request, max_body, transport).await {
            Ok(response) => response,
            Err(result) => return result,
        };
        if let Some((tokens, token)) = self.settings.tokens.as_ref().zip(token) {
            tokens.record_use(&token, response.status());
        }
        if let Some(span) = notes.span {
            span.record_status(response.status());
        }
        if let Some(line) = notes.line {
            line.status = Some(response.status().as_u16());
            let quote = self.target.quote_body(&response, &signed.credentials);
            line.answer = quote.map(|it| it.expose().to_owned());
        }
        if response.status().is_success() {
            self.settings.record_success();
            if let Some(reply) = reply {
                reply.response = Some(self.reply_of(response, &signed.credentials, is_for_twilio));
            }
            return SendResult::Accepted;
        }
        transport.quote = self.quote_of(&response, &signed.credentials);
        self.failure_of(&response)
    }

    /// Returns the request, and the token in it. An event that can't be shaped or signed fails, and holds up no other.
    async fn signed_request(
        &self,
        copy: Event,
        now: Millis,
        warning: &mut Option<String>,
    ) -> Result<(SignedRequest, Option<HeaderValue>), SendResult> {
        let failed = |problem| SendResult::Failed(Failure::default(), problem);
        let token = self
            .settings
            .tokens
            .as_ref()
            .map(|tokens| tokens.current(self.client.clock.instant()));
        let token = token.transpose().map_err(SendResult::Held)?;
        let shaped = self.shape(&copy).await;
        let mut request =
            shaped.map_err(|why| failed(problem(DestinationReason::ExpressionErrors, &why)))?;
        *warning = request.extensions_mut().remove().map(|Warning(text)| text);
        if let Some(token) = &token {
            request.headers_mut().insert(AUTHORIZATION, token.clone());
        }
        // All queues may share one thread.
        let is_slow = request.body().len() > LARGE_EVENT_BYTES;
        let sign = || {
            self.target
                .sign_forwarded(request, &copy, now.0.div_euclid(1_000))
        };
        let signed = run_blocking_if(is_slow, sign);
        let mut signed = signed.map_err(|error| failed(problem_of(&error)))?;
        signed
            .credentials
            .extend(token.iter().chain(&self.settings.hidden).cloned());
        Ok((signed, token))
    }

    fn namespace_name(&self) -> &str {
        let namespace = self.namespace.as_ref();
        namespace
            .and_then(|it| it.metadata.name.as_deref())
            .unwrap_or_default()
    }

    async fn shape(&self, copy: &Event) -> Result<Request<Bytes>, String> {
        if !self.settings.shape.is_slow_for(copy) {
            return self.settings.request(copy);
        }
        let (settings, copy) = (Arc::clone(&self.settings), copy.clone());
        let shape = move || settings.request(&copy);
        self.client
            .large_body_lock
            .run(self.namespace_name(), shape)
            .await
    }
}

#[cfg(test)]
impl HttpReceiver {
    pub(super) fn for_test() -> Self {
        let spec = serde_json::json!({ "http": { "url": "https://a.test/" } });
        let spec: api::DestinationSpec = serde_json::from_value(spec).unwrap();
        let client = HttpClient::new(
            &fetch::Options::default(),
            &Pools::default(),
            Arc::new(base::time::SystemClock),
        );
        let settings = Settings::new(
            spec.http.as_ref().unwrap(),
            Default::default(),
            &client.guard,
        )
        .unwrap();
        Self {
            target: Target::new(spec, Default::default()).unwrap(),
            window: Pools::default().windows.get(
                Default::default(),
                settings.pace(),
                &client.clock,
            ),
            settings: Arc::new(settings),
            limiter: None,
            client: Arc::new(client),
            namespace: None,
            token_endpoint: None,
            may_reply: false,
            idle: IdleConnections::default(),
        }
    }
}
