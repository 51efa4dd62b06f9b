//! The reasons why a hosted console refuses a request before any route sees it, and the record of them.

use std::{collections::HashMap, time::Instant};

use axum::http::StatusCode;
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use tracing::warn;

use super::{
    person::MAX_NAME_BYTES,
    visitors::{MAX_PEOPLE, MAX_REQUESTS},
};
use ops::{kube::trouble::LogThrottle, metrics::Registrar};
use signatures::jwt::TokenError;

/// Why a request is refused. The text is for the person and for the log: of a token, it has at most the name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "the request has no token in the header {0}, or several. Open the console through its login proxy, which must pass its token on"
    )]
    NoToken(String),
    #[error("{}", explain(*.0))]
    Token(TokenError),
    #[error(
        "your token has no name of 1 to {MAX_NAME_BYTES} visible ASCII characters. An administrator chooses the claim with ui.login.nameClaim"
    )]
    NoName,
    #[error(
        "the login provider hasn't verified the address of {0}. Verify it there, and log in again"
    )]
    Unverified(String),
    #[error(
        "{0} is listed in ui.groups, but the token doesn't say that this name is a verified address. If nobody can choose their name at the provider, an administrator can set ui.login.trustAddresses"
    )]
    Unproven(String),
    #[error(
        "{0} is in none of the console's groups. Ask an administrator to add you to a group in ui.groups, and log in again"
    )]
    NoGroup(String),
    #[error("the request doesn't come from the console's own page. Open it at {0}")]
    Origin(String),
    #[error("you have {MAX_REQUESTS} requests running. Try again when one has ended")]
    TooManyRequests,
    #[error(
        "{MAX_PEOPLE} people use this replica of the console. Try again later, or ask an administrator to raise ui.replicas"
    )]
    TooManyPeople,
    #[error(
        "the console has no keys to verify logins with. Its log says why ui.login.keysUrl gives none"
    )]
    NoKeys,
    #[error("the console serves nothing: {0}")]
    NoPolicy(String),
}

const fn explain(error: TokenError) -> &'static str {
    match error {
        TokenError::Expired => {
            "your login has expired. Log in again. If that doesn't help, the login proxy passes on expired tokens, and must refresh them"
        }
        TokenError::NotYetValid => {
            "your token isn't valid yet: the clock of the login provider or of the console is wrong"
        }
        TokenError::WrongIssuer => "your token's issuer isn't that of ui.login.issuer",
        TokenError::WrongAudience => "your token's audience isn't that of ui.login.audience",
        TokenError::UnknownKey => {
            "your token's key isn't among those at ui.login.keysUrl. If it is new, try again in 30 s"
        }
        TokenError::BadSignature => "your token's signature is wrong",
        TokenError::BadAlgorithm => {
            "your token's algorithm doesn't fit a public key at ui.login.keysUrl. HS256 is never accepted"
        }
        TokenError::BadClaim => "your token has no time of expiry",
        TokenError::Malformed | TokenError::BadHeader => {
            "your token is no signed JSON Web Token of at most 16 KiB. The login proxy must pass on the ID token"
        }
    }
}

impl Refusal {
    pub(super) const fn status(&self) -> StatusCode {
        match self {
            Self::NoToken(_) | Self::Token(_) => StatusCode::UNAUTHORIZED,
            Self::NoName
            | Self::Unverified(_)
            | Self::Unproven(_)
            | Self::NoGroup(_)
            | Self::Origin(_) => StatusCode::FORBIDDEN,
            Self::TooManyRequests | Self::TooManyPeople => StatusCode::TOO_MANY_REQUESTS,
            Self::NoKeys | Self::NoPolicy(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub(super) const fn label(&self) -> &'static str {
        match self {
            Self::NoToken(_) => "no_token",
            Self::Token(error) => error.label(),
            Self::NoName => "no_name",
            Self::Unverified(_) => "unverified_email",
            Self::Unproven(_) => "unproven_name",
            Self::NoGroup(_) => "no_group",
            Self::Origin(_) => "wrong_origin",
            Self::TooManyRequests => "too_many_requests",
            Self::TooManyPeople => "too_many_people",
            Self::NoKeys => "no_keys",
            Self::NoPolicy(_) => "no_policy",
        }
    }
}

/// Counts every refusal, and logs each reason at growing intervals, so that nobody can flood the log.
#[derive(Debug)]
pub(super) struct Refusals {
    counts: IntCounterVec,
    throttles: Mutex<HashMap<&'static str, LogThrottle<()>>>,
}

impl Refusals {
    pub(super) fn register(registrar: Registrar<'_>) -> prometheus::Result<Self> {
        let help = "Requests that the hosted console has refused, by reason";
        Ok(Self {
            counts: registrar.counters("ui_refusals_total", help, "reason")?,
            throttles: Mutex::default(),
        })
    }

    pub(super) fn record(&self, refusal: &Refusal, now: Instant) {
        let reason = refusal.label();
        self.counts.with_label_values(&[reason]).inc();
        let mut throttles = self.throttles.lock();
        if throttles.entry(reason).or_default().should_log((), now) {
            warn!(reason, answer = %refusal, "a request is refused");
        }
    }
}
