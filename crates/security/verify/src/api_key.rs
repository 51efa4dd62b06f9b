//! Verifies requests by a shared key in a header or in the query. The Secret has the key itself, or its hash as `sha256:<hex>`.

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, MIN_SECRET, Rejected, Rejection,
    hashed::{self, Hashes},
    header_name, optional_header,
    request::{Outgoing, Request},
    scheme::{
        Bad, Header, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, to_headers,
    },
    secret_text,
};
use api::ingestor::{ApiKeyAuth, Auth};

/// Verifies requests by a key in a header, for the `auth` entry `apiKey`. Contains the hashes of the keys.
#[derive(Debug)]
pub struct ApiKey {
    header: String,
    /// Parameter of the query that has the key. `None`: `header` has it.
    parameter: Option<String>,
    hashes: Hashes,
}

impl Scheme for ApiKey {
    type Config = ApiKeyAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "apiKey",
        flag: "api-key",
        summary: "a key in a header or a query parameter of your choice",
        secret: Some(SecretFormat {
            holds: "the key, or `sha256:` and its SHA-256 in hexadecimal",
            shortest: MIN_SECRET,
        }),
        headers: &[],
        event: None,
        provider: None,
        blind: &[Bad::Stale, Bad::Replayed, Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&ApiKeyAuth> {
        auth.api_key.as_ref()
    }

    fn key_places(config: &ApiKeyAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(config: &ApiKeyAuth) -> Demands {
        let header = config
            .query
            .is_none()
            .then(|| Header::configured(&config.header, false));
        Demands {
            headers: header.into_iter().collect(),
            tolerance: 0,
        }
    }

    fn new(config: &ApiKeyAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let header = match (&config.query, config.header.is_empty()) {
            (None, false) => header_name("apiKey.header", &config.header)?,
            (Some(_), true) => String::new(),
            (None, true) | (Some(_), false) => {
                let why = "is needed, unless query names a parameter with the key";
                return Err(AuthError::configuration("apiKey.header", why));
            }
        };
        Ok(Self {
            header,
            parameter: config.query.clone(),
            hashes: Hashes::new(material.secrets),
        })
    }

    /// Returns the number of accepted API keys.
    fn keys(&self) -> usize {
        self.hashes.len()
    }

    /// Explains why a value of the Secret can't be used as an API key. `None`: it can.
    fn unfit(_: &ApiKeyAuth, value: &[u8]) -> Option<String> {
        hashed::why_unusable(value)
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        if let Some(name) = &self.parameter {
            return self.verify_parameter(name, request.target);
        }
        let key = optional_header(request, &self.header).ok_or(Rejected::MissingSignature)?;
        let is_valid = |key: &[u8]| !key.is_empty() && self.hashes.contains(key);
        if !is_valid(key) && !self.without_auth_scheme(key).is_some_and(is_valid) {
            return Err(Rejected::BadSignature.into());
        }
        Ok(Accepted::new(Self::ABOUT.name))
    }

    fn sign(config: &ApiKeyAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        if config.query.is_some() {
            return to_headers(&[("idempotency-key", outgoing.id)]);
        }
        let key = secret_text(secret)?;
        // In `Authorization`, a key without a scheme such as `Bearer` is sent as a bearer token.
        let is_bare = config.header.eq_ignore_ascii_case("authorization") && !key.contains(' ');
        let key = if is_bare {
            format!("Bearer {key}")
        } else {
            key.to_owned()
        };
        to_headers(&[(&config.header, &key), ("idempotency-key", outgoing.id)])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

impl ApiKey {
    /// Verifies the key in the query of a request's `target`.
    fn verify_parameter(&self, name: &str, target: &str) -> Result<Accepted<'static>, Rejection> {
        let (_, query) = target.split_once('?').unwrap_or_default();
        let pairs = decide::body::pairs(query).unwrap_or_default();
        let mut keys = pairs.iter().filter(|(other, _)| other == name);
        let (why, fault) = match (keys.next(), keys.next()) {
            (Some((_, key)), None) if !key.is_empty() && self.hashes.contains(key.as_bytes()) => {
                return Ok(Accepted::new(Self::ABOUT.name));
            }
            (None, _) => (Rejected::MissingSignature, "is missing in the URL"),
            (Some(_), None) => (Rejected::BadSignature, "has none of the endpoint's keys"),
            (Some(_), Some(_)) => (Rejected::Malformed, "came twice"),
        };
        Err(why.because(format!("the parameter {name} {fault}")))
    }

    /// Returns the key after a word such as `Bearer` in `Authorization`. The Secret may hold it with or without that.
    fn without_auth_scheme<'a>(&self, value: &'a [u8]) -> Option<&'a [u8]> {
        let space = value.iter().position(|byte| *byte == b' ')?;
        let key = value.get(space..)?.trim_ascii();
        (self.header == "authorization").then_some(key)
    }
}
