//! Verifies requests by HTTP Basic authentication (RFC 7617): user and password in the `Authorization` header.
//!
//! A value of the Secret is `user:password`, or `user:sha256:<hex>` with the password's hash. Both
//! halves are compared by their hashes, see `hashed`.

use std::{collections::BTreeMap, fmt, sync::Arc};

use api::ingestor::{Auth, SecretAuth};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use subtle::{Choice, ConstantTimeEq as _};
use zeroize::Zeroizing;

use super::{
    Abilities, Accepted, AuthError, BASE64, Demands, KeyPlaces, Rejected, Rejection, SecretBytes,
    hashed::{self, Hash},
    optional_header,
    request::{Outgoing, Request},
    scheme::{
        Bad, Header, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, to_headers,
    },
    trimmed_secret,
};

const HEADER: &str = "authorization";
const SECRET_FORMAT: &str = "`user:password`, or `user:sha256:` and the password's SHA-256 in hexadecimal; or the keys `username` and `password`, as Secrets of the type `kubernetes.io/basic-auth` have them";

/// Verifies requests by user and password, for the `auth` entry `basic`. Contains the hashes of both.
pub struct Basic(Vec<(Hash, Hash)>);

impl fmt::Debug for Basic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Basic({} users)", self.0.len())
    }
}

impl Scheme for Basic {
    type Config = SecretAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "basic",
        flag: "basic",
        summary: "user and password in Authorization",
        secret: Some(SecretFormat {
            holds: SECRET_FORMAT,
            shortest: 2,
        }),
        headers: &[Header::hidden(HEADER)],
        event: None,
        provider: None,
        blind: &[Bad::Stale, Bad::Replayed, Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.basic.as_ref()
    }

    fn key_places(config: &SecretAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &SecretAuth) -> Demands {
        Demands::NONE
    }

    fn new(_: &SecretAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let users = material.secrets.iter().filter_map(|secret| {
            let (user, password) = split_credentials(secret)?;
            let password = Hash::from_secret_value(password).filter(|_| !password.is_empty())?;
            Some((Hash::digest(user), password))
        });
        Ok(Self(users.collect()))
    }

    /// Returns the number of accepted pairs of user and password.
    fn keys(&self) -> usize {
        self.0.len()
    }

    /// Explains why a value of the Secret is no usable `user:password`. `None`: it is one.
    fn unfit(_: &SecretAuth, value: &[u8]) -> Option<String> {
        match split_credentials(value) {
            None => Some("it has no colon".to_owned()),
            Some((_, b"")) => Some("the password is empty".to_owned()),
            Some((_, password)) => hashed::why_unusable(password),
        }
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let header = optional_header(request, HEADER).ok_or(Rejected::MissingSignature)?;
        let malformed = || Rejected::BadSignature.because("Authorization has no user and password");
        let credentials = decode_credentials(header).ok_or_else(malformed)?;
        let (user, password) = split_credentials(&credentials).ok_or_else(malformed)?;
        let (user, password) = (Hash::digest(user), Hash::digest(password));
        // Every user is compared, so that the time doesn't tell which one matched.
        let matches = self
            .0
            .iter()
            .fold(Choice::from(0), |any, (user_hash, hash)| {
                any | (user_hash.ct_eq(&user) & hash.ct_eq(&password))
            });
        if !bool::from(matches) {
            return Err(Rejected::BadSignature.into());
        }
        Ok(Accepted::new(Self::ABOUT.name))
    }

    /// Returns the headers that a sender with the credentials `secret` sends. Basic authentication signs nothing.
    fn sign(_: &SecretAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        split_credentials(secret).ok_or("the secret of basic is `user:password`")?;
        let credentials = Zeroizing::new(BASE64_STANDARD.encode(secret));
        to_headers(&[
            (HEADER, &format!("Basic {}", *credentials)),
            ("idempotency-key", outgoing.id),
        ])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

/// Returns `user:password` from a Secret that has the keys of the type `kubernetes.io/basic-auth`.
#[must_use]
pub fn credentials_from_secret(values: &BTreeMap<String, SecretBytes>) -> Option<SecretBytes> {
    let user = trimmed_secret(values.get("username")?);
    let password = trimmed_secret(values.get("password")?);
    Some(Arc::new([user, b":", password].concat().into()))
}

/// Returns [`credentials_from_secret`] without what editors add around each part. `None`: there is nothing of that.
pub(super) fn trimmed_credentials(values: &BTreeMap<String, SecretBytes>) -> Option<SecretBytes> {
    let written = [values.get("username")?, values.get("password")?].map(trimmed_secret);
    let trimmed = written.map(base::secret::trimmed_bytes);
    (trimmed != written).then(|| Arc::new(trimmed.join(&b':').into()))
}

/// Decodes user and password from an `Authorization` header `Basic <base64>`. The case of `Basic` doesn't matter.
fn decode_credentials(header: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (scheme, rest) = header.split_at_checked(6)?;
    let encoded = scheme.eq_ignore_ascii_case(b"basic ").then_some(rest)?;
    let credentials = BASE64.decode(encoded.trim_ascii()).ok()?;
    Some(Zeroizing::new(credentials))
}

/// Splits `user:password` into user and password. Only the password may contain a colon.
fn split_credentials(credentials: &[u8]) -> Option<(&[u8], &[u8])> {
    let colon = credentials.iter().position(|byte| *byte == b':')?;
    Some((credentials.get(..colon)?, credentials.get(colon + 1..)?))
}
