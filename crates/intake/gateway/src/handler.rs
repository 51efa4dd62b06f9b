//! Handles one request, from its header to its response, with the checks in the order of `docs/contract.md`.

mod checks;
mod handshakes;
mod keys;
mod logging;
pub(super) mod streams;

use core::net::IpAddr;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{
    HeaderMap, HeaderValue, Method, Request, Response, StatusCode,
    header::{AUTHORIZATION, CONTENT_TYPE, WWW_AUTHENTICATE},
    request::Parts,
};
use http_body_util::Full;
use hyper::body::Body as _;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use uuid::Uuid;

use super::{
    access::WatchHealth,
    answer::{Answer, REQUEST_ID, Responder, ResponseMeta},
    body::{self, BodyBudget, Payload},
    intake::Intake,
    metrics::Metrics,
    options::Options,
    request::{PendingRequest, random_uuid},
    sources::SourceLimiter,
};
use crate::{
    connection::{
        framing::Framing,
        remainder::DrainOnDrop,
        sender_score::{Outcome, SlowLaneState},
    },
    control::key_fetcher::KeyFetcher,
};
use base::{tasks::Tasks, time::Clock};
use endpoint::{
    address,
    handshake::{self, HandshakeReply},
    limits::FailureLimiter,
    problem::{Kind, Problem},
    routes::{self, Route},
};
use ops::{ready::Readiness, telemetry::context};

/// Delay of the response to a request over a rate limit. Some senders retry at once on all their connections, and
/// refusing them would take the CPU time that the limit should leave to others.
const LIMITED_DELAY: Duration = Duration::from_millis(100);

/// Maximum number of rate-limited responses that are delayed at once, at some 10 KiB each. More are sent immediately.
pub(super) const MAX_DELAYED: usize = 1_024;

/// Some senders, such as Amazon SNS, give their password only after this challenge (RFC 7617).
const BASIC_CHALLENGE: &str = r#"Basic realm="webhook""#;

/// State of the gateway that all requests share.
pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) client: kube::Client,
    /// Address of the listener for the sink of drills.
    pub(super) drill_sink: Option<core::net::SocketAddr>,
    pub(super) keeps_history: bool,
    pub(super) intake: Arc<Intake>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) metrics: Metrics,
    pub(super) watch_health: Arc<WatchHealth>,
    /// The objects that forward queues use. The control loop reports their changes.
    pub(super) forward_objects: Arc<outbound::forward::ObjectCache>,
    pub(super) sources: Arc<SourceLimiter>,
    pub(super) key_fetcher: Arc<KeyFetcher>,
    /// Limits each address's connections without an accepted event. Beyond it, new ones start in the slow lane.
    pub(super) eventless_connections: FailureLimiter,
    pub(super) body_budget: Arc<BodyBudget>,
    /// Limits the memory of HTTP/2 requests without their bodies: see [`streams`].
    pub(super) stream_budget: Arc<BodyBudget>,
    /// Limits how many responses to senders over a rate limit are delayed at the same time: [`MAX_DELAYED`].
    pub(super) delay_permits: Semaphore,
    /// Cancelled when the gateway will stop soon. Clients are told to close their connections, but still served.
    pub(super) terminating: CancellationToken,
    /// Cancelled when the gateway accepts no more events.
    pub(super) draining: CancellationToken,
    pub(super) tasks: Tasks,
    pub(super) listed_backlog: super::listed_backlog::ListedBacklog,
    pub(super) readiness: Readiness,
    pub(super) responder: Responder,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

/// Properties of a request that only its connection knows.
#[derive(Clone, Copy, Debug)]
pub(super) struct ConnectionInfo<'a> {
    /// Address of the connection's other end, which may be a proxy of the client.
    pub(super) peer: IpAddr,
    /// Result of checking the raw header for a `Content-Length`. `None`: the request has no `Transfer-Encoding`.
    pub(super) framing: Option<Framing>,
    /// Set when the request's body was not read to its end.
    pub(super) has_unread_body: &'a AtomicBool,
    pub(super) lane_state: &'a SlowLaneState,
    /// True if the gateway itself forwards to the sink of drills, which it serves even while it drains.
    pub(super) is_drill_sink: bool,
}

/// Response to a request that isn't refused.
enum Reply {
    Accepted(Answer),
    /// Response to a provider's validation request.
    Handshake(HandshakeReply),
}

/// A refused request and its route, which gives the Ingestor that reports it and the methods for `Allow`.
struct Refusal {
    problem: Problem,
    route: Option<Arc<Route>>,
}

impl Refusal {
    fn at_route(route: &Arc<Route>, problem: Problem) -> Self {
        Self {
            problem,
            route: Some(Arc::clone(route)),
        }
    }

    /// Returns whether it is a 401 of an endpoint that lists `basic`.
    fn asks_for_password(&self) -> bool {
        let mut entries = self.route.iter().flat_map(|route| &route.endpoint.auth);
        self.problem.kind == Kind::Unauthorized && entries.any(|it| it.basic.is_some())
    }

    /// Returns whether it is the first step of a login, and so no failure. A request with credentials for any entry of
    /// `auth` is none, so that every guess counts towards its client's limit.
    fn is_login_prompt(&self, headers: &HeaderMap) -> bool {
        self.asks_for_password()
            && !headers.contains_key(AUTHORIZATION)
            && self
                .route
                .as_ref()
                .is_some_and(|it| !it.may_verify(headers))
    }

    /// Turns a 408 or 429 into a 503 if the sender retries only after a 5xx. Such a sender is recognized by its
    /// headers, by the provider that the endpoint's `handshake` setting names, or by `response.throttleWith503`.
    fn with_5xx_if_needed(mut self, headers: &HeaderMap) -> Self {
        let route = self.route.as_ref();
        let handshake = route.and_then(|route| route.endpoint.handshake);
        let is_configured = route.is_some_and(|route| route.endpoint.throttles_with_503);
        if is_configured || handshake::needs_5xx(handshake, headers) {
            self.problem = self.problem.in_5xx();
        }
        self
    }
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self {
            problem,
            route: None,
        }
    }
}

impl Shared {
    /// Counts a request that the HTTP library couldn't parse, in the metrics and against the limit of failed requests
    /// of `peer`. The headers are unknown, so behind a proxy the proxy's address is charged.
    pub(super) fn count_unparsable(&self, kind: Kind, peer: IpAddr) {
        self.metrics.count_rejected(kind);
        if kind.charges_address() {
            let addresses = &self.intake.limits.failed_requests;
            addresses.charge(peer, self.intake.uptime());
        }
    }

    /// Handles one request, and counts and logs a refusal.
    pub(super) async fn serve(
        &self,
        request: Request<DrainOnDrop>,
        connection: ConnectionInfo<'_>,
    ) -> Response<Full<Bytes>> {
        let (mut head, body) = request.into_parts();
        if is_probe(&head) && body.is_end_stream() {
            return self.answer_probe(&head);
        }
        keys::copy_authority_to_host(&mut head);
        self.replace_proxy_certificate(&mut head, connection.peer);
        let span = context::request_span(&head);
        let request_id = request_id(&head.headers);
        let mut pending = PendingRequest {
            metrics: &self.metrics,
            span: span.clone(),
            id: request_id.to_str().unwrap_or_default(),
            arrived_at: self.clock.instant(),
            is_counted: false,
        };
        let client = address::client(
            connection.peer,
            &head.headers,
            &self.options.trusted_proxies,
        );
        let outcome = self
            .process(&head, body, client, connection, &mut pending)
            .instrument(span.clone())
            .await;
        self.update_lane_state(&outcome, connection);
        let is_terminating = self.terminating.is_cancelled();
        match outcome {
            Ok(reply) => {
                drop(pending);
                let is_last = is_terminating || connection.has_unread_body.load(Ordering::Relaxed);
                let meta = ResponseMeta::new(request_id, is_last, head.version);
                let mut response = match reply {
                    Reply::Accepted(answer) => self.responder.accepted(&answer, meta),
                    Reply::Handshake(handshake) => self.responder.handshake(handshake, meta),
                };
                super::drill_sink::announce(head.uri.path(), response.headers_mut());
                context::record_response(&span, response.status(), None);
                response
            }
            Err(refusal) => {
                let refusal = refusal.with_5xx_if_needed(&head.headers);
                let kind = refusal.problem.kind;
                pending.is_counted = true;
                drop(pending);
                if refusal.is_login_prompt(&head.headers) {
                    tracing::debug!(%client, "asked for the password");
                } else {
                    self.count_refusal(kind, &head, client).await;
                    self.log_refusal(&refusal, &head, client, &request_id);
                }
                // The connection is closed if the rest of an unread body could be mistaken for the next request.
                let is_last = is_terminating
                    || connection.has_unread_body.load(Ordering::Relaxed)
                    || matches!(kind, Kind::Malformed | Kind::HeadersTooLarge);
                let meta = ResponseMeta::new(request_id, is_last, head.version);
                let allow = refusal.route.as_ref().map(|route| &route.endpoint.allow);
                let mut response = self.responder.problem(&refusal.problem, allow, meta);
                if refusal.asks_for_password() {
                    let challenge = HeaderValue::from_static(BASIC_CHALLENGE);
                    response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
                }
                if refusal
                    .route
                    .is_some_and(|route| route.endpoint.has_empty_answers)
                {
                    response.headers_mut().remove(CONTENT_TYPE);
                    *response.body_mut() = Full::default();
                }
                context::record_response(&span, response.status(), Some(kind.label()));
                response
            }
        }
    }

    /// Counts a refusal in the metrics and towards its client's limit, and delays a client that is over a limit.
    async fn count_refusal(&self, kind: Kind, head: &Parts, client: IpAddr) {
        self.metrics.count_rejected(kind);
        if kind.charges_address() {
            let tenant = routes::namespace_of(head.uri.path());
            let addresses = &self.intake.limits.failed_requests;
            addresses.charge_at(tenant, client, self.intake.uptime());
        }
        if kind.status() == StatusCode::TOO_MANY_REQUESTS {
            self.delay_response().await;
        }
    }

    /// Records a request's outcome, which may move its connection to the slow lane (a low-priority thread) or back. A
    /// provider's handshake counts as refused, because anybody can send one.
    fn update_lane_state(&self, outcome: &Result<Reply, Refusal>, connection: ConnectionInfo<'_>) {
        let is_rate_limit = |kind| matches!(kind, Kind::EndpointLimited | Kind::TenantLimited);
        let outcome = match outcome {
            Ok(Reply::Accepted(_)) => Outcome::Accepted,
            Err(refusal) if is_rate_limit(refusal.problem.kind) => Outcome::RateLimited,
            Ok(Reply::Handshake(_)) | Err(_) => Outcome::Refused,
        };
        let is_first_accepted_event = connection.lane_state.record(outcome);
        if is_first_accepted_event {
            // The address has proved to be a real sender, so its count of connections without events is reset.
            self.eventless_connections.forgive(connection.peer);
        }
    }

    /// Waits for [`LIMITED_DELAY`] before a sender over its rate limit is answered, unless too many wait already.
    async fn delay_response(&self) {
        if let Ok(_permit) = self.delay_permits.try_acquire() {
            let draining = self.draining.cancelled();
            drop(tokio::time::timeout(LIMITED_DELAY, draining).await);
        }
    }

    /// Responds to a load balancer's health check on the port for senders.
    fn answer_probe(&self, head: &Parts) -> Response<Full<Bytes>> {
        let is_terminating = self.terminating.is_cancelled();
        let meta = ResponseMeta::new(request_id(&head.headers), is_terminating, head.version);
        let problem = if is_terminating {
            Kind::Draining.because("the gateway is shutting down: send no more here")
        } else if !self.intake.routes.load().is_synced() {
            Kind::NotInSync.because("the gateway is starting")
        } else if self.readiness.why(super::final_marks::GATE).is_some() {
            Kind::NotInSync.because("the gateway is starting, and waits for the cores")
        } else if self.readiness.why(super::JOURNAL).is_some() {
            Kind::JournalUnavailable.because("events can't be stored now: send them elsewhere")
        } else {
            return self.responder.healthy(meta);
        };
        let allowed_methods = None;
        self.responder.problem(&problem, allowed_methods, meta)
    }

    /// Checks a request, reads its body, and answers it as a provider's validation request or stores it as an event.
    async fn process(
        &self,
        head: &Parts,
        body: DrainOnDrop,
        client: IpAddr,
        connection: ConnectionInfo<'_>,
        pending: &mut PendingRequest<'_>,
    ) -> Result<Reply, Refusal> {
        let _stream_memory = self.reserve_stream(head, client)?;
        let lookup = self.intake.routes.load().find(head.uri.path()).cloned();
        if let Ok(route) = &lookup
            && let Some(handshake) =
                self.answer_unsigned_handshake(head, route, client, connection, pending)
        {
            checks::discard_body(body, head, connection.has_unread_body).await;
            return handshake.map(Reply::Handshake);
        }
        let declared_length = body.size_hint().exact();
        let route = match self.check_before_body(head, lookup, declared_length, client, connection)
        {
            Ok(route) => route,
            Err(refusal) => {
                checks::discard_body(body, head, connection.has_unread_body).await;
                return Err(refusal);
            }
        };
        let refusal_at_route = |problem| Refusal::at_route(&route, problem);
        let payload = self.read_body(head, body, client, connection, &route).await;
        let payload = payload.map_err(refusal_at_route)?;
        let reply = self.reply(head, &route, payload, client, pending);
        reply.await.map_err(refusal_at_route)
    }

    /// Reads the request's body. It is kept in memory only if the request has credentials for an entry of `auth`, or is
    /// a provider's unsigned validation request. Any other body is discarded, because the request will be refused.
    async fn read_body(
        &self,
        head: &Parts,
        body: DrainOnDrop,
        client: IpAddr,
        connection: ConnectionInfo<'_>,
        route: &Route,
    ) -> Result<Payload, Problem> {
        let max = self.intake.max_body(route);
        let timeout = self.options.limits.body_timeout;
        // A trusted proxy that names no other client is exempt from the memory limit for one address.
        let is_proxy = address::within(&self.options.trusted_proxies, client);
        let namespace = &route.endpoint.namespace;
        let is_handshake =
            handshake::is_unsigned_validation(route.endpoint.handshake, &head.headers);
        let reservation = (is_handshake || route.may_verify(&head.headers)).then(|| {
            let client = (!is_proxy).then_some(client);
            self.body_budget.reserve(client, namespace)
        });
        // HTTP/1 doesn't need its read buffer until the response, so the body can stay there.
        let is_http1 = head.version < http::Version::HTTP_2;
        let payload = body::read(body, is_http1, max, timeout, reservation)
            .await
            .inspect_err(|_problem| connection.has_unread_body.store(true, Ordering::Relaxed))?;
        let length = u64::try_from(payload.length).unwrap_or_default();
        self.metrics.body_bytes.inc_by(length);
        Ok(payload)
    }

    /// Handles a request whose body has been read, after fetching any public keys needed to verify it. It is a
    /// provider's test of the URL (handshake), a subscription message as from Amazon SNS, or else an event to store.
    async fn reply(
        &self,
        head: &Parts,
        route: &Arc<Route>,
        payload: Payload,
        client: IpAddr,
        pending: &mut PendingRequest<'_>,
    ) -> Result<Reply, Problem> {
        self.fetch_missing_keys(head, route, &payload.bytes).await?;
        if let Some(handshake) = self.answer_body_handshake(head, route, &payload.bytes, pending) {
            return Ok(Reply::Handshake(handshake));
        }
        let subscription = self.handle_subscription_message(head, route, &payload.bytes, pending);
        if let Some(handshake) = subscription.await? {
            return Ok(Reply::Handshake(handshake));
        }
        let accepting = self.intake.accept(head, route, payload, client, pending);
        accepting.await.map(Reply::Accepted)
    }
}

/// Returns whether a request is a load balancer's health check. GKE sends it to the port for senders.
fn is_probe(head: &Parts) -> bool {
    head.uri.path() == "/healthz" && matches!(head.method, Method::GET | Method::HEAD)
}

/// Returns the sender's request id if it is a UUID, or else a new one.
fn request_id(headers: &HeaderMap) -> HeaderValue {
    if let Some(sent) = headers.get(REQUEST_ID)
        && sent.len() == 36
        && Uuid::try_parse_ascii(sent.as_bytes()).is_ok()
    {
        return sent.clone();
    }
    let mut text = Uuid::encode_buffer();
    let generated = random_uuid().hyphenated().encode_lower(&mut text);
    HeaderValue::from_str(generated).unwrap_or_else(|_| HeaderValue::from_static("none"))
}
