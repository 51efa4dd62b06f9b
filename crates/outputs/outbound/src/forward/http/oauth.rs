//! Gets the tokens of a Destination with `oauth2`, by the client credentials grant (RFC 6749, 4.4).

use std::time::{Duration, Instant};

use bytes::Bytes;
use fetch::{Bounds, KeepAlive, SsrfGuard};
use http::{HeaderValue, Response, StatusCode};
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use parking_lot::Mutex;

use super::{
    login::{Login, LoginMethod, is_refusal},
    token::{Token, TokenState},
};
use crate::{
    forward::{
        Shared,
        address::Address,
        budget::request_cost,
        health::{problem, problem_of},
    },
    stated_time::{retry_after, server_time},
    target::{
        Target,
        errors::{cannot_build, not_sent},
    },
};
use api::destination::DestinationReason;
use base::Millis;
use reports::{facts::ForwardProblem, outgoing::NotSent};

/// A token has a few KiB. The time is a third of that by which a token is renewed before its end.
const ANSWER_LIMITS: Bounds = Bounds {
    bytes: 64 * 1_024,
    time: Duration::from_secs(10),
};

/// Wait for the successor of a token that has come in its last second. Endpoints round lifetimes down.
const LAST_SECOND: Duration = Duration::from_secs(2);

/// Time for which only one method is tried after all were refused. Providers lock clients that fail too often.
const ONE_METHOD_FOR: Duration = Duration::from_mins(1);

/// The token that all queues of a Destination use.
pub(super) struct TokenSource {
    url: String,
    login: Login,
    /// The method that has last brought a token.
    method: Mutex<LoginMethod>,
    all_refused_at: Mutex<Option<Instant>>,
    guard: SsrfGuard,
    state: Mutex<TokenState>,
    /// Held during a request, so that other queues without a valid token wait for this one instead of asking too.
    turn: tokio::sync::Mutex<()>,
}

impl TokenSource {
    pub(super) fn new(url: String, login: Login, guard: SsrfGuard) -> Self {
        Self {
            url,
            login,
            method: Mutex::default(),
            all_refused_at: Mutex::default(),
            guard,
            state: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the value for the header `authorization`, or why there is no valid token.
    pub(super) fn current(&self, now: Instant) -> Result<HeaderValue, ForwardProblem> {
        self.state.lock().current(now)
    }

    /// Records the receiver's response to a request with this token. After refusals, a later lookup gets another one.
    pub(super) fn record_use(&self, header: &HeaderValue, status: StatusCode) {
        self.state.lock().record_use(header, status);
    }

    /// Asks for a token if one is due, and fails if there is no valid one afterwards.
    pub(super) async fn renew_if_due(
        &self,
        shared: &Shared,
        namespace: &Namespace,
        address: &Address,
    ) -> Result<(), ForwardProblem> {
        let clock = &shared.gateway.clock;
        let _turn = match self.turn.try_lock() {
            Ok(turn) => turn,
            Err(_) if self.current(clock.instant()).is_ok() => return Ok(()),
            Err(_) => self.turn.lock().await,
        };
        if self.state.lock().is_due(clock.instant()) {
            let budget = shared.gateway.pools.bytes.member_in(&namespace.name_any());
            let _memory = budget.take(request_cost(0)).await;
            Box::pin(self.renew(shared, namespace, address)).await;
            if self
                .state
                .lock()
                .got_token_ending_by(clock.instant() + LAST_SECOND)
            {
                tokio::time::sleep(LAST_SECOND).await;
                Box::pin(self.renew(shared, namespace, address)).await;
            }
        }
        self.current(clock.instant()).map(drop)
    }

    async fn renew(&self, shared: &Shared, namespace: &Namespace, address: &Address) {
        let clock = &shared.gateway.clock;
        let asked_at = clock.instant();
        let answer = self.log_in(shared, namespace, address).await;
        let wait = answer
            .as_ref()
            .ok()
            .and_then(|it| retry_after(it, clock.now()));
        let token = self.token_of(answer, clock.now());
        let mut state = self.state.lock();
        if token.is_ok() {
            state.record_answer(token, asked_at);
        } else {
            // After a timeout, the queues that have waited for their turn must not each ask again.
            state.record_answer(token, clock.instant());
            state.pause(wait.unwrap_or_default(), clock.instant());
        }
    }

    /// Tries each method until one isn't refused. If all are, it returns the first refusal.
    async fn log_in(
        &self,
        shared: &Shared,
        namespace: &Namespace,
        address: &Address,
    ) -> Result<Response<Bytes>, NotSent> {
        // The networks of the Destination's receiver may be all private ones, so this host gets its own.
        let mut endpoint = Target::of_url(&self.url)?;
        let refused = |why: &str| not_sent(DestinationReason::AddressRefused, why);
        let allowed = address.allow(shared, namespace, &mut endpoint);
        allowed.map_err(|fault| refused(&fault.problem.message))?;
        if endpoint.is_service_deleted() {
            return Err(refused("its Service was deleted: create it again"));
        }
        let usual = *self.method.lock();
        let first = self.ask(&endpoint, usual).await?;
        let now = shared.gateway.clock.instant();
        let has_tried_all = self
            .all_refused_at
            .lock()
            .is_some_and(|at| now < at + ONE_METHOD_FOR);
        if has_tried_all || !is_refusal(&first) {
            return Ok(first);
        }
        for method in self.login.alternatives_to(usual) {
            let answer = self.ask(&endpoint, method).await?;
            if !is_refusal(&answer) {
                if answer.status().is_success() {
                    *self.method.lock() = method;
                }
                return Ok(answer);
            }
        }
        *self.all_refused_at.lock() = Some(now);
        Ok(first)
    }

    async fn ask(
        &self,
        endpoint: &Target,
        method: LoginMethod,
    ) -> Result<Response<Bytes>, NotSent> {
        let mut request = self
            .login
            .request(&endpoint.uri, method)
            .map_err(cannot_build)?;
        request.extensions_mut().insert(fetch::AwaitBody);
        let connection = &mut KeepAlive::default();
        endpoint
            .send(&self.guard, request, ANSWER_LIMITS, connection)
            .await
    }

    fn token_of(
        &self,
        answer: Result<Response<Bytes>, NotSent>,
        now: Millis,
    ) -> Result<Token, ForwardProblem> {
        let no_token = |why: String| {
            let message = format!("spec.http.oauth2.url gives no token: {why}");
            problem(DestinationReason::TokenRefused, &message)
        };
        let answer = answer.map_err(|error| {
            let mut why = problem_of(&error).message;
            if why.contains("certificate") {
                why.push_str("; spec.http.oauth2.tls names the CA and the client certificate for this endpoint");
            }
            no_token(why)
        })?;
        let is_cut_off = answer.extensions().get::<fetch::PartialBody>().is_some();
        Token::from_answer(answer.status(), answer.body(), server_time(&answer, now)).map_err(
            |why| {
                if is_cut_off && answer.status().is_success() {
                    return no_token(format!(
                        "it answers {}, but its body breaks off, stalls, or has more than {} bytes; check the url, and any proxy on the way",
                        answer.status(),
                        ANSWER_LIMITS.bytes
                    ));
                }
                let why = self.login.redacted(&why);
                no_token(format!(
                    "it answers {why}; check the url, the Secret, scope and audience"
                ))
            },
        )
    }
}
