//! Makes calls to a provider's API: with each token one at a time, and within its rate limits.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use fetch::{Bounds, KeepAlive, SsrfGuard};
use futures::{FutureExt as _, future::BoxFuture};
use hooks::{Failure, Wanted, call::Call, throttle::TokenThrottle};
use http::{Method, Request, Response};
use http_body_util::Full;
use ipnet::IpNet;
use parking_lot::Mutex;
use secrecy::ExposeSecret as _;
use sha2::{Digest as _, Sha256};
use tokio::time::{sleep, timeout};

use super::Surroundings;
use crate::{pool::Member, redact::redacted, stated_time::retry_after, target::PRIVATE_NETWORKS};
use api::ingestor::HookProvider;
use base::time::Clock;
use ops::kube::date;

/// Maximum size of an answer, in bytes. A page of 100 hooks or deliveries has less than a tenth of it.
const MAX_ANSWER_BYTES: usize = 1_024 * 1_024;

/// GitLab's test waits 10 s for the endpoint, and GitHub ends requests after 10 s.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Longest wait for a rate limit within a round. A longer one ends the round, so that the status can tell of it.
const MAX_WAIT: Duration = Duration::from_mins(1);

/// Maximum number of calls of all hooks at once. GitHub allows a client 100.
pub(super) const MAX_CALLS: u32 = 64;

/// Longest wait for a place among those calls. It is as long as one call can take.
const PLACE_WITHIN: Duration = TIMEOUT;

/// Carries requests to providers. Tests put a provider in its place.
pub trait Transport: Send + Sync + 'static {
    fn send<'a>(
        &'a self,
        request: Request<Bytes>,
        bounds: Bounds,
        connection: &'a mut KeepAlive,
    ) -> BoxFuture<'a, Result<Response<Bytes>, fetch::Error>>;
}

/// Reaches providers through the guard against request forgery, and through the operator's proxy.
#[derive(Debug)]
pub struct GuardedTransport {
    guard: SsrfGuard,
    networks: Vec<IpNet>,
}

impl GuardedTransport {
    /// The operator has listed each host, so it may be private: also in `networks`, and in those of `fetch`.
    #[must_use]
    pub fn new(fetch: &fetch::Options, networks: &[IpNet]) -> Self {
        Self {
            guard: SsrfGuard::with_max_requests(fetch.clone(), MAX_CALLS as usize),
            networks: [&PRIVATE_NETWORKS, &*fetch.allowed, networks].concat(),
        }
    }
}

impl Transport for GuardedTransport {
    fn send<'a>(
        &'a self,
        request: Request<Bytes>,
        bounds: Bounds,
        connection: &'a mut KeepAlive,
    ) -> BoxFuture<'a, Result<Response<Bytes>, fetch::Error>> {
        let (mut request, networks) = (request.map(Full::new), &self.networks);
        // A renamed repository would be read without a fault, until the first write fails.
        request.extensions_mut().insert(fetch::ReturnRedirects);
        request.extensions_mut().insert(fetch::AwaitBody);
        let sending = self.guard.send(request, bounds, networks, connection);
        sending.boxed()
    }
}

/// Locked during a request.
type SharedThrottle = Arc<tokio::sync::Mutex<TokenThrottle>>;

/// The throttle of each token, by a hash of host and token.
#[derive(Debug, Default)]
pub(super) struct Throttles(Mutex<HashMap<[u8; 32], SharedThrottle>>);

impl Throttles {
    /// Returns the throttle of a hook's token. Forgets the tokens that no task uses, once their pause is over.
    pub(super) fn of(&self, wanted: &Wanted, now: Instant) -> SharedThrottle {
        let token = wanted.credentials.token.expose_secret();
        let key = Sha256::new().chain_update(wanted.host());
        let key = key.chain_update(token).finalize();
        let has_to_wait = |throttle: &SharedThrottle| {
            let throttle = throttle.try_lock();
            throttle.is_ok_and(|throttle| !throttle.wait(&Method::POST, now).is_zero())
        };
        let mut throttles = self.0.lock();
        throttles.retain(|_, throttle| Arc::strong_count(throttle) > 1 || has_to_wait(throttle));
        Arc::clone(throttles.entry(key.into()).or_default())
    }
}

/// Client for the API that has one hook.
pub(super) struct Client<'a> {
    pub(super) wanted: &'a Wanted,
    pub(super) clock: &'a dyn Clock,
    transport: &'a dyn Transport,
    throttle: SharedThrottle,
    calls: Arc<Member>,
    connection: KeepAlive,
}

impl<'a> Client<'a> {
    pub(super) fn new(
        wanted: &'a Wanted,
        gateway: &'a Surroundings,
        throttle: SharedThrottle,
        calls: Arc<Member>,
    ) -> Self {
        Self {
            wanted,
            clock: &*gateway.clock,
            transport: &*gateway.transport,
            throttle,
            calls,
            connection: KeepAlive::default(),
        }
    }

    /// Makes a call that has to succeed.
    pub(super) async fn call(&mut self, call: &Call) -> Result<Response<Bytes>, Failure> {
        let answer = self.send(call).await?;
        hooks::call::succeeded(self.wanted, answer)
    }

    /// Makes a call, and returns any answer but a rate limit's refusal.
    pub(super) async fn send(&mut self, call: &Call) -> Result<Response<Bytes>, Failure> {
        let answer = self.send_within(call, MAX_ANSWER_BYTES).await?;
        answer.ok_or_else(|| {
            let host = self.wanted.host();
            Failure::Unavailable(format!(
                "the answer of {host} has more than {MAX_ANSWER_BYTES} bytes: check url in register"
            ))
        })
    }

    /// Like [`Client::send`]. `None`: the answer has more than `bytes`.
    pub(super) async fn send_within(
        &mut self,
        call: &Call,
        bytes: usize,
    ) -> Result<Option<Response<Bytes>>, Failure> {
        let request = call.request(self.wanted)?;
        let throttle = Arc::clone(&self.throttle);
        let mut throttle = throttle.lock().await;
        let wait = throttle.wait(&call.method, self.clock.instant());
        if wait > MAX_WAIT {
            return Err(self.rate_limited());
        }
        sleep(wait).await;
        let Ok(_place) = timeout(PLACE_WITHIN, self.calls.take(1)).await else {
            return Err(Failure::GatewayBusy(format!(
                "the namespace's share of the gateway's {MAX_CALLS} calls to providers was in use for {PLACE_WITHIN:?}: look for hooks whose provider is slow"
            )));
        };
        // The task may be stopped during the request.
        self.record_request(&mut throttle, call);
        let time = TIMEOUT;
        let (bounds, connection) = (Bounds { bytes, time }, &mut self.connection);
        let answer = self.transport.send(request, bounds, connection).await;
        self.record_request(&mut throttle, call);
        let now = self.clock.instant();
        let answer = match answer {
            Ok(answer) => answer,
            Err(fetch::Error::TooLarge { .. }) => return Ok(None),
            Err(error) => return Err(self.to_failure(&error)),
        };
        let date = date::of(answer.headers()).unwrap_or_else(|| self.clock.now());
        if throttle.record_answer(&answer, retry_after(&answer, date), date, now) {
            return Err(self.rate_limited());
        }
        Ok(Some(answer))
    }

    /// Gitea asks for no pause between writes, and one in a rotation would send its events through two hooks.
    fn record_request(&self, throttle: &mut TokenThrottle, call: &Call) {
        if self.wanted.provider != HookProvider::Gitea {
            throttle.record_request(&call.method, self.clock.instant());
        }
    }

    /// Closes the connection, so that the next round checks the host's address anew.
    pub(super) fn disconnect(&mut self) {
        self.connection = KeepAlive::default();
    }

    /// Hides the token and the secret, which a provider may quote.
    pub(super) fn redacted(&self, failure: Failure) -> Failure {
        let credentials = &self.wanted.credentials;
        let hide = |text: String| {
            let text = redacted(&text, credentials.token.expose_secret());
            redacted(&text, credentials.secret.expose_secret())
        };
        match failure {
            Failure::Refused(text) => Failure::Refused(hide(text)),
            Failure::Unavailable(text) => Failure::Unavailable(hide(text)),
            Failure::RateLimited(text) => Failure::RateLimited(hide(text)),
            Failure::GatewayBusy(text) => Failure::GatewayBusy(text),
        }
    }

    fn rate_limited(&self) -> Failure {
        let host = self.wanted.host();
        Failure::RateLimited(format!(
            "the rate limit of hook-token at {host} is used up, or nearly: if that persists, give this hook a token of another account"
        ))
    }

    fn to_failure(&self, error: &fetch::Error) -> Failure {
        let why = error.with_causes();
        match error {
            fetch::Error::Url(_) | fetch::Error::Redirect { .. } => Failure::Refused(format!(
                "{why}: check url and the name of {} in register",
                self.wanted.place()
            )),
            fetch::Error::Refused { .. } | fetch::Error::Trust(_) => Failure::Refused(why),
            fetch::Error::Resolve { .. }
            | fetch::Error::Connect { .. }
            | fetch::Error::Http { .. }
            | fetch::Error::Status { .. }
            | fetch::Error::TooLarge { .. }
            | fetch::Error::Timeout { .. } => Failure::Unavailable(format!(
                "{why}: check url in register, and that gateways may reach it (networkPolicy.gatewayEgress, --egress-proxy)"
            )),
        }
    }
}
