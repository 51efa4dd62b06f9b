//! Verifies requests by GitLab's secret token, which GitLab sends unchanged in the header `X-Gitlab-Token`.
//!
//! <https://docs.gitlab.com/user/project/integrations/webhooks/>. GitLab 19 can sign instead: that is
//! the scheme `standardWebhooks`. `Idempotency-Key` stays the same when a delivery is repeated.

use api::ingestor::{Auth, SecretAuth};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, Rejected, Rejection,
    hashed::{self, Hashes},
    optional_header,
    request::{Outgoing, Request},
    scheme::{
        Bad, Header, HeadersResult, JSON, KeyMaterial, Provider, Scheme, SchemeInfo, SecretFormat,
        to_headers,
    },
    secret_text,
};

const TOKEN_HEADER: &str = "x-gitlab-token";
const DELIVERY_ID_HEADER: &str = "idempotency-key";

/// Verifies requests by GitLab's secret token, for the `auth` entry `gitlabToken`. Contains the tokens' hashes.
#[derive(Debug)]
pub struct GitlabToken(Hashes);

impl Scheme for GitlabToken {
    type Config = SecretAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "gitlabToken",
        flag: "gitlab-token",
        summary: "the secret token in X-Gitlab-Token",
        secret: Some(SecretFormat {
            holds: "the webhook's secret token, or `sha256:` and its SHA-256 in hexadecimal",
            // GitLab takes any token, and one that is too weak must be valid while it is replaced.
            shortest: 1,
        }),
        headers: &[Header::hidden(TOKEN_HEADER)],
        event: Some("x-gitlab-event"),
        provider: Some(Provider::new("GitLab", &[JSON])),
        blind: &[Bad::Stale, Bad::Replayed, Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.gitlab_token.as_ref()
    }

    fn key_places(config: &SecretAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &SecretAuth) -> Demands {
        Demands::NONE
    }

    fn new(_: &SecretAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        Ok(Self(Hashes::new(material.secrets)))
    }

    /// Returns the number of accepted tokens.
    fn keys(&self) -> usize {
        self.0.len()
    }

    /// Explains why a value of the Secret can't be used as a token. `None`: it can.
    fn unfit(_: &SecretAuth, value: &[u8]) -> Option<String> {
        hashed::why_unusable(value)
    }

    /// Accepts a request whose token matches one of the hashed valid tokens (`self.0`).
    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let token = optional_header(request, TOKEN_HEADER).ok_or(Rejected::MissingSignature)?;
        if token.is_empty() || !self.0.contains(token) {
            return Err(Rejected::BadSignature.into());
        }
        // A redelivery's body may differ: GitLab's "Resend Request" sends its logged copy, without e-mail addresses.
        Ok(Accepted::new(Self::ABOUT.name)
            .with_id_header(DELIVERY_ID_HEADER)
            .with_dedup_by_id_only())
    }

    fn sign(_: &SecretAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        to_headers(&[
            (TOKEN_HEADER, secret_text(secret)?),
            (DELIVERY_ID_HEADER, outgoing.id),
        ])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}
