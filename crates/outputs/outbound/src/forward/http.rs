//! Sends forwarded events to the receiver of an `http` Destination.

mod login;
mod oauth;
mod reply;
mod settings;
mod token;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use fetch::{Bounds, KeepAlive, SsrfGuard};
use http::{
    HeaderValue, Request, Response, StatusCode,
    header::{AUTHORIZATION, LOCATION},
};
use http_body_util::Full;
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use parking_lot::Mutex;

use self::settings::{Rejection, Settings, SettingsCache};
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
    receiver::{AttemptNotes, ReplyExchange},
    secrets::SecretReader,
    send_result::SendResult,
};
use crate::target::{
    SignedRequest, Target,
    secrets::referenced_secret,
    send::{RESPONSE_LIMITS, redacted_answer},
};
use api::{
    Destination,
    destination::{ANSWER, DestinationReason, Http},
};
use base::{
    Millis, PackedEvent,
    pool::{FairPool, Permit},
    time::Clock,
};
use decide::text::clip;
use delivery::{
    reply::MAX_REPLY_BYTES,
    schedule::{Failure, FailureCause},
    shape::Warning,
    shares::Limit,
};
use journal::facts::ForwardProblem;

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
    /// True if the Namespace lets senders get this host's responses.
    may_reply: bool,
    /// `None`: the Destination has no `rateLimit`.
    pub(super) limiter: Option<Arc<Limiter>>,
    idle: Mutex<Vec<(KeepAlive, Permit)>>,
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
                .pacing
                .limiter(destination.uid().unwrap_or_default(), Limit::of(spec))
        };
        if let Some(reference) = referenced_secret(&destination.spec) {
            let secret = SecretReader::new(objects, destination)
                .sendable(&reference.name)
                .await?;
            secret_data.clone_from(&secret.data);
        }
        let target = Target::new(destination.spec.clone(), secret_data.unwrap_or_default());
        Ok(Self {
            target: target.map_err(|error| problem_of(&error))?,
            settings: settings::read(client, objects, destination, spec).await?,
            limiter: spec.rate_limit.as_ref().map(limiter),
            client: Arc::clone(client),
            namespace: None,
            may_reply: false,
            idle: Mutex::default(),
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
        self.renew_token(shared).await?;
        Ok(self)
    }

    /// Gets a token if one is due. Fails if the Destination needs one, and has none that is valid.
    pub(super) async fn renew_token(&self, shared: &Shared) -> Result<(), ForwardProblem> {
        match self.settings.tokens.as_ref().zip(self.namespace.as_ref()) {
            Some((tokens, namespace)) => tokens.renew_if_due(shared, namespace).await,
            None => Ok(()),
        }
    }

    /// Returns whether both have the same URL, and their Namespace allows them the same networks.
    pub(super) fn has_address_of(&self, other: &Self) -> bool {
        self.target.uri == other.target.uri && self.target.is_listed == other.target.is_listed
    }

    /// Fails if requests would be refused for the receiver's address, so that the status says so before any event.
    pub(super) async fn check_address(&self) -> Result<(), ForwardProblem> {
        let checked = self.target.check_address(&self.settings.guard).await;
        checked.map_err(|error| problem_of(&self.target.explain(&error)))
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

    pub(super) fn expire_after(&self) -> Option<Duration> {
        self.settings.expire_after
    }

    /// Returns the bytes by which a request can be larger than its event.
    pub(super) fn max_growth_bytes(&self) -> u32 {
        u32::try_from(self.settings.shape.max_growth_bytes()).unwrap_or(u32::MAX)
    }

    pub(super) fn close_idle_connections(&self) {
        self.idle.lock().clear();
    }

    /// Makes the request for the copy of an event, signs it with the time `now`, and sends it.
    pub(super) async fn send(
        &self,
        copy: PackedEvent,
        now: Millis,
        notes: AttemptNotes<'_>,
        reply: Option<&mut ReplyExchange>,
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
        }
        let response = match self.exchange(signed.request, max_body).await {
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
            let has_text = !response.body().is_empty();
            line.answer = has_text
                .then(|| redacted_answer(&self.target, &response, &signed.credentials, now).text);
        }
        if response.status().is_success() {
            self.settings.record_success();
            if let Some(reply) = reply {
                reply.response = Some(self.reply_of(response, &signed.credentials, is_for_twilio));
            }
            return SendResult::Accepted;
        }
        self.failure_of(&response, &signed.credentials)
    }

    /// Returns the request, and the token in it. An event that can't be shaped or signed fails, and holds up no other.
    async fn signed_request(
        &self,
        copy: PackedEvent,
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
        let signed = self
            .target
            .sign_forwarded(request, &copy, now.0.div_euclid(1_000));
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

    async fn shape(&self, copy: &PackedEvent) -> Result<Request<Bytes>, String> {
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

    /// Sends a request over one of the idle connections, or over a new one.
    async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
        max_body: usize,
    ) -> Result<Response<Bytes>, SendResult> {
        let bounds = Bounds {
            time: self.settings.timeout,
            bytes: max_body,
        };
        if self.settings.sends_once {
            return Box::pin(self.exchange_once(request, bounds)).await;
        }
        let (mut connection, idle_slot) = self.idle.lock().pop().unzip();
        let keep_alive = connection.get_or_insert_default();
        let response = self
            .target
            .exchange(&self.settings.guard, request, bounds, keep_alive)
            .await;
        let new_slot = || {
            self.client
                .idle_connections
                .try_take_in(self.namespace_name(), 1)
        };
        self.idle
            .lock()
            .extend(connection.zip(idle_slot.or_else(new_slot)));
        response.map_err(|error| self.result_without_response(&error))
    }

    /// Sends a request over a new connection. If an idle one broke, nobody could tell whether the service has the request.
    async fn exchange_once(
        &self,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
    ) -> Result<Response<Bytes>, SendResult> {
        let (guard, mut connection) = (&self.settings.guard, KeepAlive::default());
        let exchanging = self
            .target
            .exchange(guard, request, bounds, &mut connection);
        exchanging.await.map_err(|error| {
            if connection.was_used() {
                return unrepeatable(&problem_of(&self.target.explain(&error)).message);
            }
            self.result_without_response(&error)
        })
    }

    fn result_without_response(&self, error: &fetch::Error) -> SendResult {
        let problem = problem_of(&self.target.explain(error));
        if problem.reason != DestinationReason::Unreachable {
            return SendResult::Held(problem);
        }
        let cause = if matches!(
            error,
            fetch::Error::Connect { .. } | fetch::Error::Resolve { .. }
        ) {
            FailureCause::NoConnection
        } else {
            FailureCause::Unavailable
        };
        SendResult::Failed(
            Failure {
                cause,
                ..Failure::default()
            },
            problem,
        )
    }

    fn failure_of(&self, response: &Response<Bytes>, credentials: &[HeaderValue]) -> SendResult {
        let status = response.status();
        let answer = redacted_answer(&self.target, response, credentials, self.client.clock.now());
        let message = if status.is_redirection() {
            let location = response
                .headers()
                .get(LOCATION)
                .and_then(|it| it.to_str().ok());
            // The query of a login page may have a credential.
            let location = location
                .and_then(|url| url.split('?').next())
                .unwrap_or("no URL");
            let location = self.target.redacted(&clip(location, ANSWER), credentials);
            let advice = self.target.redirect_advice(&location);
            format!(
                "{status} to {location}: redirects aren't followed, so put the final URL into spec.http.url{advice}"
            )
        } else if answer.text.is_empty() {
            status.to_string()
        } else {
            format!("{status}: {}", answer.text)
        };
        if self.settings.sends_once {
            return unrepeatable(&message);
        }
        let note = match self.settings.record_rejection(status) {
            Rejection::Final => {
                return SendResult::Rejected(problem(
                    DestinationReason::ReceiverRejected,
                    &message,
                ));
            }
            Rejection::OneTooMany => {
                "; it has rejected five events in a row, so giveUpOn applies again after its next success"
            }
            Rejection::None => "",
        };
        let failure = Failure {
            is_rate_limit: status == StatusCode::TOO_MANY_REQUESTS,
            retry_after: answer.retry_after,
            cause: match status.as_u16() {
                502..=504 => FailureCause::Unavailable,
                _ => FailureCause::Other,
            },
        };
        SendResult::Failed(
            failure,
            problem(
                DestinationReason::ReceiverFails,
                &format!("{message}{note}"),
            ),
        )
    }
}

fn unrepeatable(failure: &str) -> SendResult {
    let message =
        format!("the service may have acted on the request, so retryOn allows no retry: {failure}");
    SendResult::Unrepeatable(problem(DestinationReason::ReceiverFailed, &message))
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
        );
        Self {
            target: Target::new(spec, Default::default()).unwrap(),
            settings: Arc::new(settings.unwrap()),
            limiter: None,
            client: Arc::new(client),
            namespace: None,
            may_reply: false,
            idle: Mutex::default(),
        }
    }
}
