//! Verifies requests of senders that users write themselves, by the envelope `zen-v1`: an HMAC-SHA256 of the
//! method, the URL, the tenant, the time, the id and the body.
//!
//! ```text
//!  "zen-v1\n" METHOD "\n" path-and-query "\n" tenant "\n" timestamp "\n" nonce "\n" hex(sha256(body))
//! ```

use api::ingestor::{Auth, HmacAlgorithm, ZenAuth};
use base::text::hex;
use sha2::{Digest as _, Sha256};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, MIN_SECRET, Rejected, Rejection, TOLERANCE,
    check_fresh, decode_lower_hex,
    mac::{Keys, mac},
    optional_header, parse_unix_seconds,
    request::{Outgoing, Request},
    required_header,
    scheme::{Header, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, to_headers},
};

/// Version of the headers that senders sign in the scheme `zen`. No other version exists.
const VERSION: &str = "v1alpha1";

/// Name of the scheme in `auth` for senders that users write themselves.
pub const NAME: &str = "zen";

const VERSION_HEADER: &str = "x-zen-contract-version";
const REQUEST_ID: &str = "x-request-id";
const TENANT: &str = "x-tenant-id";
const TIME: &str = "x-zen-timestamp";
/// Header with the signed id of each delivery.
pub const NONCE: &str = "x-zen-nonce";
/// Header that may have the event's id, which is the same in every delivery of the event. It isn't signed.
const EVENT_ID_HEADER: &str = "x-idempotency-key";
const SIGNATURE: &str = "x-signature";

/// Verifies requests of senders that users write themselves, for the `auth` entry `zen`. Contains the keys.
#[derive(Debug)]
pub struct Zen {
    tenant: String,
    keys: Keys,
}

/// Signed parts of a request besides the body: method, URL, tenant, time and id.
struct Envelope<'a> {
    method: &'a str,
    target: &'a str,
    tenant: &'a [u8],
    time: &'a [u8],
    nonce: &'a str,
}

impl Scheme for Zen {
    type Config = ZenAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: NAME,
        flag: NAME,
        summary: "HMAC-SHA256 of method, URL, tenant, time, nonce and body in X-Signature",
        secret: Some(SecretFormat {
            holds: "a key of your own, such as `openssl rand -hex 32` gives",
            shortest: MIN_SECRET,
        }),
        headers: &[
            Header::stored(VERSION_HEADER),
            Header::stored(TENANT),
            Header::stored(TIME),
            Header::stored(NONCE),
            Header::hidden(SIGNATURE),
        ],
        event: None,
        provider: None,
        blind: &[],
    };

    fn config(auth: &Auth) -> Option<&ZenAuth> {
        auth.zen.as_ref()
    }

    fn key_places(config: &ZenAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &ZenAuth) -> Demands {
        Demands::signed_within(TOLERANCE)
    }

    /// Creates a verifier of Zen Fabric's own HMAC scheme. The tenant defaults to the endpoint's (`place`) namespace.
    fn new(config: &ZenAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let tenant = config.tenant.as_deref();
        let secrets = material.secrets.iter().copied();
        Ok(Self {
            tenant: tenant.unwrap_or(material.place.namespace).to_owned(),
            keys: Keys::new(HmacAlgorithm::Sha256, secrets),
        })
    }

    fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Any bytes are a key for an HMAC.
    fn unfit(_: &ZenAuth, _: &[u8]) -> Option<String> {
        None
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let header = optional_header(request, SIGNATURE).ok_or(Rejected::MissingSignature)?;
        if optional_header(request, VERSION_HEADER) != Some(VERSION.as_bytes()) {
            return Err(
                Rejected::UnsupportedVersion.because("X-Zen-Contract-Version is not v1alpha1")
            );
        }
        if !optional_header(request, REQUEST_ID).is_some_and(is_uuid) {
            return Err(Rejected::RequestId.into());
        }
        let envelope = Envelope {
            method: request.method.as_str(),
            target: request.target,
            tenant: required_header(request, TENANT)?,
            time: required_header(request, TIME)?,
            nonce: valid_nonce(required_header(request, NONCE)?).ok_or_else(|| {
                Rejected::Malformed
                    .because("X-Zen-Nonce is not 16 to 128 letters, digits, `_` and `-`")
            })?,
        };
        check_fresh(parse_unix_seconds(envelope.time)?, request.now, TOLERANCE)?;
        let mut signature = [0; 32];
        let text = header.strip_prefix(b"sha256=").unwrap_or(header);
        decode_lower_hex(text, &mut signature)
            .filter(|()| envelope.has_signature(&self.keys, request.body, &signature))
            .ok_or(Rejected::BadSignature)?;
        // The tenant is checked after the signature, so a stranger can't probe for tenants.
        if envelope.tenant != self.tenant.as_bytes() {
            return Err(Rejected::OtherTenant.into());
        }
        // A retry has a new nonce, so `event_name` names the header that may identify the event across retries.
        Ok(Accepted {
            event_name: Some(EVENT_ID_HEADER),
            ..Accepted::new(Self::ABOUT.name).with_signed_id(envelope.nonce)
        })
    }

    /// Returns the headers that sign a request by Zen Fabric's own scheme: an HMAC of the envelope and the body.
    fn sign(config: &ZenAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        // The tenant defaults to the namespace in the path `/hooks/<namespace>/…`, as it does at the endpoint.
        let namespace = outgoing.uri.path().split('/').nth(2);
        let tenant = config.tenant.as_deref().or(namespace).unwrap_or_default();
        let time = outgoing.now.to_string();
        let envelope = Envelope {
            method: outgoing.method.as_str(),
            target: outgoing.target(),
            tenant: tenant.as_bytes(),
            time: time.as_bytes(),
            nonce: valid_nonce(outgoing.id.as_bytes())
                .ok_or("the id of zen is its nonce: 16 to 128 letters, digits, `_` and `-`")?,
        };
        let signature = envelope.with_signed_parts(outgoing.body, |pieces| {
            hex(&mac(HmacAlgorithm::Sha256, secret, pieces))
        });
        to_headers(&[
            (VERSION_HEADER, VERSION),
            (REQUEST_ID, outgoing.request_id),
            (TENANT, tenant),
            (TIME, &time),
            (NONCE, envelope.nonce),
            (SIGNATURE, &signature),
        ])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

impl Envelope<'_> {
    fn has_signature(&self, keys: &Keys, body: &[u8], signature: &[u8]) -> bool {
        self.with_signed_parts(body, |pieces| keys.verifies(pieces, &[signature]))
    }

    /// Calls `then` with the signed text of a request, as a list of its parts.
    fn with_signed_parts<T>(&self, body: &[u8], then: impl FnOnce(&[&[u8]]) -> T) -> T {
        let digest = hex(&Sha256::digest(body));
        then(&[
            b"zen-v1\n",
            self.method.as_bytes(),
            b"\n",
            self.target.as_bytes(),
            b"\n",
            self.tenant,
            b"\n",
            self.time,
            b"\n",
            self.nonce.as_bytes(),
            b"\n",
            digest.as_bytes(),
        ])
    }
}

/// Returns the text if it can be the signed id of a delivery: 16 to 128 characters of `[A-Za-z0-9_-]`.
fn valid_nonce(text: &[u8]) -> Option<&str> {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    let is_valid = (16..=128).contains(&text.len()) && text.iter().all(is_allowed);
    std::str::from_utf8(text).ok().filter(|_| is_valid)
}

/// Returns whether a text is a UUID with its four hyphens.
fn is_uuid(text: &[u8]) -> bool {
    let is_valid = |(index, byte): (usize, &u8)| match index {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    text.len() == 36 && text.iter().enumerate().all(is_valid)
}
