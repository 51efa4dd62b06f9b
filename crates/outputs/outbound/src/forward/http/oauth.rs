//! Gets the tokens of a Destination with `oauth2`, by the client credentials grant (RFC 6749, 4.4).

use std::time::{Duration, Instant};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use fetch::{Bounds, KeepAlive};
use http::{
    HeaderValue, Request, Response,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE},
};
use http_body_util::Full;
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use parking_lot::Mutex;
use secrecy::{ExposeSecret as _, SecretString};

use super::token::{Token, TokenState};
use crate::{
    forward::{
        Shared,
        budget::request_cost,
        health::{problem, problem_of},
    },
    redact::redacted,
    target::{Target, errors::cannot_build},
};
use api::destination::{DestinationReason, OAuth2};
use journal::{facts::ForwardProblem, outgoing::NotSent};

/// A token has a few KiB. The time is a third of that by which a token is renewed before its end.
const ANSWER_LIMITS: Bounds = Bounds {
    bytes: 64 * 1_024,
    time: Duration::from_secs(10),
};

/// The token that all queues of a Destination use.
pub(super) struct TokenSource {
    url: String,
    form: Bytes,
    /// Id and secret of the client, encoded for Basic authentication.
    login: SecretString,
    client_secret: SecretString,
    state: Mutex<TokenState>,
    /// Held during a request, so that other queues without a valid token wait for this one instead of asking too.
    turn: tokio::sync::Mutex<()>,
}

impl TokenSource {
    pub(super) fn new(
        spec: &OAuth2,
        client_id: &SecretString,
        client_secret: &SecretString,
    ) -> Self {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        form.extend_pairs(spec.scope.iter().map(|scope| ("scope", scope)));
        form.extend_pairs(spec.audience.iter().map(|audience| ("audience", audience)));
        // Both are encoded as in a form first (RFC 6749, 2.3.1).
        let [id, secret] = [client_id, client_secret].map(|part| {
            form_urlencoded::byte_serialize(part.expose_secret().as_bytes()).collect::<String>()
        });
        Self {
            url: spec.url.clone(),
            form: form.finish().into(),
            login: STANDARD.encode(format!("{id}:{secret}")).into(),
            client_secret: client_secret.clone(),
            state: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the value for the header `authorization`, or why there is no valid token.
    pub(super) fn current(&self, now: Instant) -> Result<HeaderValue, ForwardProblem> {
        self.state.lock().current(now)
    }

    /// Records that the receiver has answered 401, so that the next lookup gets another token.
    pub(super) fn record_refusal(&self, header: &HeaderValue) {
        self.state.lock().record_refusal(header);
    }

    /// Asks for a token if one is due, and fails if there is no valid one afterwards.
    pub(super) async fn renew_if_due(
        &self,
        shared: &Shared,
        namespace: &Namespace,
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
            let asked_at = clock.instant();
            let token = self.token_of(Box::pin(self.ask(shared, namespace)).await);
            // After a timeout, the queues that have waited for their turn must not each ask again.
            let at = if token.is_ok() {
                asked_at
            } else {
                clock.instant()
            };
            self.state.lock().record_answer(token, at);
        }
        self.current(clock.instant()).map(drop)
    }

    async fn ask(
        &self,
        shared: &Shared,
        namespace: &Namespace,
    ) -> Result<Response<Bytes>, NotSent> {
        // The networks of the Destination's receiver may be all private ones, so this host gets its own.
        let mut endpoint = Target::of_url(&self.url)?;
        endpoint.allow_networks(&shared.gateway.allowed_networks, namespace)?;
        let request = Request::post(&endpoint.uri)
            .header(
                AUTHORIZATION,
                format!("Basic {}", self.login.expose_secret()),
            )
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json")
            .body(Full::new(self.form.clone()))
            .map_err(cannot_build)?;
        let connection = &mut KeepAlive::default();
        endpoint
            .send(&shared.http.guard, request, ANSWER_LIMITS, connection)
            .await
    }

    fn token_of(&self, answer: Result<Response<Bytes>, NotSent>) -> Result<Token, ForwardProblem> {
        let token = match answer {
            Ok(answer) => Token::from_answer(answer.status(), answer.body()).map_err(|why| {
                let why = redacted(&why, self.client_secret.expose_secret());
                let why = redacted(&why, self.login.expose_secret());
                format!("it answers {why}; check the url, the Secret, scope and audience")
            }),
            Err(error) => Err(problem_of(&error).message),
        };
        token.map_err(|why| {
            problem(
                DestinationReason::TokenRefused,
                &format!("spec.http.oauth2.url gives no token: {why}"),
            )
        })
    }
}
