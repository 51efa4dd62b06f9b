//! Defines schemes, the ways to verify requests. Each is a type in its own file that implements [`Scheme`].
//!
//! To add one:
//!
//! 1. Give [`Auth`] a field with the scheme's configuration (`crates/model/api/src/ingestor/auth.rs`; then
//!    `make crds`).
//! 2. Write `NAME.rs` here with a type that implements [`Scheme`].
//! 3. Name that type in [`SCHEMES`], and give it a row in `tests/table.rs`.
//!
//! Everything else reads the descriptor: which Secrets are watched, what is kept out of the journal,
//! what `zen-fabric send` can sign, and what `zen-fabric validate` says.
//!
//! A scheme is pure. What it verifies with comes in through two doors:
//!
//! - [`KeyMaterial`] has what is known before a request comes: the Secret's values today. Keys that are
//!   fetched or lie in another object belong there too: the catalog learns them as it learns Secrets,
//!   and makes the verifier anew when they change.
//! - [`Request`] has what only the request brings: several headers, the method, the URL, and
//!   whatever the connection knows of the client, such as its certificate.

use std::{borrow::Cow, fmt, slice};

use http::{HeaderName, HeaderValue};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, Rejection,
    api_key::ApiKey,
    basic::Basic,
    bitbucket::Bitbucket,
    body_mac::BodyMac,
    erased::Verify,
    github::Github,
    gitlab_token::GitlabToken,
    hmac::Hmac,
    http_signature::HttpSignature,
    jwt::Jwt,
    mtls::Mtls,
    none::Nothing,
    pagerduty::PagerDuty,
    paypal::Paypal,
    public_key::PublicKey,
    request::{Outgoing, Request},
    shopify::Shopify,
    slack::Slack,
    sns::Sns,
    standard_webhooks::StandardWebhooks,
    stripe::Stripe,
    timed_mac::TimedMac,
    twilio::Twilio,
    zen::Zen,
};
use api::ingestor::{Auth, ConfigMapRef, SecretKey, SecretRef};

/// All schemes (ways to verify who sent a request), in the order of the documentation.
pub static SCHEMES: &[Descriptor] = &[
    Descriptor::for_scheme::<Zen>(),
    Descriptor::for_scheme::<BodyMac<Github>>(),
    Descriptor::for_scheme::<BodyMac<Bitbucket>>(),
    Descriptor::for_scheme::<StandardWebhooks>(),
    Descriptor::for_scheme::<TimedMac<Stripe>>(),
    Descriptor::for_scheme::<TimedMac<Slack>>(),
    Descriptor::for_scheme::<BodyMac<Shopify>>(),
    Descriptor::for_scheme::<BodyMac<PagerDuty>>(),
    Descriptor::for_scheme::<Twilio>(),
    Descriptor::for_scheme::<GitlabToken>(),
    Descriptor::for_scheme::<Sns>(),
    Descriptor::for_scheme::<Paypal>(),
    Descriptor::for_scheme::<Hmac>(),
    Descriptor::for_scheme::<PublicKey>(),
    Descriptor::for_scheme::<HttpSignature>(),
    Descriptor::for_scheme::<Jwt>(),
    Descriptor::for_scheme::<Mtls>(),
    Descriptor::for_scheme::<ApiKey>(),
    Descriptor::for_scheme::<Basic>(),
    Descriptor::for_scheme::<Nothing>(),
];

/// Media type of JSON, which most providers send.
pub(super) const JSON: &str = "application/json";
pub(super) const FORM: &str = "application/x-www-form-urlencoded";

/// The way in which GitHub signs requests. The test events of Zen Fabric itself are signed in the same way.
pub static GITHUB: Descriptor = Descriptor::for_scheme::<BodyMac<Github>>();

/// A way to verify who sent a request. A value of this type has the keys of one entry of `auth`.
///
/// Its `Debug` form shows no key.
pub trait Scheme: fmt::Debug + Send + Sync + Sized + 'static {
    /// Configuration of the scheme in an entry of `auth`.
    type Config;

    const ABOUT: SchemeInfo;

    /// Returns the configuration of this scheme if the `auth` entry uses it.
    fn config(auth: &Auth) -> Option<&Self::Config>;

    /// Returns where the keys of an `auth` entry of this scheme are.
    fn key_places(config: &Self::Config) -> KeyPlaces<'_>;

    /// Returns what an `auth` entry of this scheme demands of a request.
    fn demands(config: &Self::Config) -> Demands;

    /// Creates the verifier of an `auth` entry. This is done once for each change of the entry or its Secret.
    /// Values in a wrong format are ignored. If none is left, the caller closes the endpoint.
    ///
    /// # Errors
    /// The configuration contradicts itself, whatever the Secret holds.
    fn new(config: &Self::Config, material: &KeyMaterial<'_>) -> Result<Self, AuthError>;

    /// Returns the number of values in the Secret that are used as keys.
    fn keys(&self) -> usize;

    /// Explains to the Secret's author why a value can't be used as a key. The text must not quote the value.
    fn unfit(config: &Self::Config, value: &[u8]) -> Option<String>;

    /// Verifies that the sender of the request has a key. The headers in [`SchemeInfo::headers`] and [`Demands::headers`]
    /// occur at most once: other requests were refused before.
    ///
    /// # Errors
    /// The request is refused. A bare [`Rejected`](super::Rejected) gets a default explanation later.
    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection>;

    /// Returns what this verifier can do besides [`Scheme::verify`].
    fn abilities(&self) -> Abilities<'_>;

    /// Returns the headers with which the provider signs a request by `secret`, for `zen-fabric send`.
    ///
    /// # Errors
    /// The secret or the configuration can't be used to sign. The error explains it to the person who gave them.
    fn sign(config: &Self::Config, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult;
}

/// Source of the keys by which an entry of `auth` verifies requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source<'a> {
    Secret(&'a SecretRef),
    ConfigMap(&'a ConfigMapRef),
    /// URL from which the gateway fetches the public keys that verify requests.
    Url(&'a str),
}

impl<'a> Source<'a> {
    /// Returns the names of the `data` entries that the reference's field `key` selects in the Secret or `ConfigMap`.
    /// `None`: that field is not set, or the source is a URL.
    #[must_use]
    pub fn key(self) -> Option<&'a [String]> {
        match self {
            Self::Secret(secret) => secret.key.as_ref().map(SecretKey::names),
            Self::ConfigMap(map) => map.key.as_ref().map(slice::from_ref),
            Self::Url(_) => None,
        }
    }
}

/// Action that a provider asks of the gateway with a signed request, such as to confirm a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlAction {
    /// Visit this URL, which confirms a subscription.
    Visit(String),
    /// Write to the gateway's log that the subscription to this topic has ended: no more events come.
    Ended(String),
}

/// Headers of a signed request, or the reason why it can't be signed.
pub type HeadersResult = Result<Vec<(HeaderName, HeaderValue)>, String>;

/// Converts `(name, value)` pairs to the list of HTTP headers that [`Scheme::sign`] returns.
///
/// # Errors
/// A name or a value can't be that of an HTTP header.
pub(super) fn to_headers(fields: &[(&str, &str)]) -> HeadersResult {
    let field = |(name, value): &(&str, &str)| {
        let invalid = |why: &dyn fmt::Display| format!("the header {name} can't be sent: {why}");
        let value = HeaderValue::from_str(value).map_err(|error| invalid(&error))?;
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|error| invalid(&error))?;
        Ok((name, value))
    };
    fields.iter().map(field).collect()
}

/// Converts one header as [`to_headers`] does, but copies neither the value nor a usual name in lower case.
pub(super) fn fixed_header(
    name: &'static str,
    value: String,
) -> Result<(HeaderName, HeaderValue), String> {
    let invalid = |why: &dyn fmt::Display| format!("the header {name} can't be sent: {why}");
    let value = HeaderValue::try_from(value).map_err(|error| invalid(&error))?;
    let is_usual = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    if !name.is_empty() && name.bytes().all(is_usual) {
        return Ok((HeaderName::from_static(name), value));
    }
    let name = HeaderName::from_bytes(name.as_bytes()).map_err(|error| invalid(&error))?;
    Ok((name, value))
}

/// Description of a scheme, which is the same for all endpoints.
#[derive(Clone, Copy, Debug)]
pub struct SchemeInfo {
    /// Name of the scheme's field in `auth`, such as `standardWebhooks`.
    pub name: &'static str,
    /// Name of the scheme as a value of a command-line flag, such as `standard-webhooks`.
    pub flag: &'static str,
    /// One line that says what the scheme verifies.
    pub summary: &'static str,
    /// Required content of the Secret. `None`: the scheme needs no Secret.
    pub secret: Option<SecretFormat>,
    /// Headers on which the verification always depends, whatever the configuration.
    pub headers: &'static [Header],
    /// Header with the type of the event, if the provider of the scheme sends one.
    pub event: Option<&'static str>,
    /// Provider that sends the requests, such as GitHub. `None`: not only one provider signs requests in this way.
    pub provider: Option<Provider>,
    /// Bad requests that the scheme accepts by its provider's design. A test checks that all others are refused.
    pub blind: &'static [Bad],
}

/// Webhook provider, such as GitHub, whose requests have a scheme (way to verify them) of their own.
#[derive(Clone, Copy, Debug)]
pub struct Provider {
    /// Name of the provider as people write it, such as `GitHub`.
    pub name: &'static str,
    /// Media types of the provider's requests.
    pub sends: &'static [&'static str],
    /// True if the provider always sends one of the media types in `sends`. If not, its users can choose others.
    pub always: bool,
    /// More headers in which the provider, or a compatible program, sends the signature. They are never stored.
    pub copies: &'static [&'static str],
}

/// Required format of a value in the Secret of an `auth` entry.
#[derive(Clone, Copy, Debug)]
pub struct SecretFormat {
    /// Description of the required value, for the author of the Secret.
    pub holds: &'static str,
    /// Minimum length, in bytes, of a value in the Secret. Shorter values are not used as keys.
    pub shortest: usize,
}

/// Header on which the verification of a request depends. If it occurs twice, the request is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Name of the header in lower case.
    pub name: Cow<'static, str>,
    /// True if the header may be stored with the event, for expressions to read. False for a signature or credential.
    pub stored: bool,
}

/// Kind of request that a scheme should refuse, or recognize as a repeated delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bad {
    /// The request has no signature and no key.
    Unsigned,
    /// The request was signed too long ago.
    Stale,
    /// The same request was accepted before.
    Replayed,
    /// The body was changed after it was signed.
    Tampered,
}

/// Keys from which the verifier of an `auth` entry is created, and properties of its endpoint.
#[derive(Clone, Copy, Debug)]
pub struct KeyMaterial<'a> {
    /// Usable values of the Secret, `ConfigMap` or URL. Those shorter than [`SecretFormat::shortest`] are left out.
    pub secrets: &'a [&'a [u8]],
    /// Name of each value in `secrets`, as in the `data` of its Secret or `ConfigMap`. The order is the same.
    pub names: &'a [&'a str],
    /// True if the keys come from a public source: a `ConfigMap` or a URL. If so, they can't be shared secrets.
    pub public: bool,
    pub place: EndpointInfo<'a>,
}

/// Namespace and URL of the endpoint, which signatures may cover.
#[derive(Clone, Copy, Debug, Default)]
pub struct EndpointInfo<'a> {
    /// The Ingestor's namespace, which is its tenant.
    pub namespace: &'a str,
    /// URL by which senders reach the gateway, up to `/hooks`.
    pub public_url: &'a str,
    /// True if requests may be signed for any host, because the operator has configured no public URL.
    pub any_host: bool,
    /// Number of seconds for which the gateway recognizes a repeated delivery. `None`: unknown.
    pub remembered: Option<u64>,
}

/// Function that creates the verifier of an `auth` entry. It returns `None` if the entry is of another scheme.
type Constructor = fn(&Auth, &KeyMaterial<'_>) -> Option<Result<Box<dyn Verify>, AuthError>>;

/// Description and type-erased functions of a scheme, so that other code can use all schemes in the same way.
pub struct Descriptor {
    pub about: SchemeInfo,
    is_used_by: fn(&Auth) -> bool,
    key_places: fn(&Auth) -> KeyPlaces<'_>,
    demands: fn(&Auth) -> Demands,
    why_unusable: fn(&Auth, &[u8]) -> Option<String>,
    new: Constructor,
    sign: fn(&Auth, &[u8], &Outgoing<'_>) -> Option<HeadersResult>,
}

impl Provider {
    /// Describes a provider that always `sends` these media types, and `copies` its signature into no other header.
    pub(super) const fn new(name: &'static str, sends: &'static [&'static str]) -> Self {
        Self {
            name,
            sends,
            always: true,
            copies: &[],
        }
    }
}

impl Header {
    /// Describes a header that holds a signature, key or password. Such a header is never stored in the journal.
    #[must_use]
    pub const fn hidden(name: &'static str) -> Self {
        Self {
            name: Cow::Borrowed(name),
            stored: false,
        }
    }

    /// Describes a header that is verified but holds nothing secret, so that it may be stored with the event.
    #[must_use]
    pub const fn stored(name: &'static str) -> Self {
        Self {
            name: Cow::Borrowed(name),
            stored: true,
        }
    }

    /// Describes a header whose name a user has configured in `auth`. `stored` says whether the header may be
    /// stored with the event: not if it holds a signature, key or password.
    #[must_use]
    pub fn configured(name: &str, stored: bool) -> Self {
        Self {
            name: Cow::Owned(name.to_ascii_lowercase()),
            stored,
        }
    }

    /// Returns the header's name, or `None` if the configured text can't be one.
    #[must_use]
    pub fn to_name(&self) -> Option<HeaderName> {
        HeaderName::from_bytes(self.name.as_bytes()).ok()
    }
}

impl fmt::Debug for Descriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Descriptor").field(&self.about.name).finish()
    }
}

impl Descriptor {
    /// Builds the type-erased function table of the scheme `S`. Each function extracts the scheme's configuration from
    /// an `auth` entry, and calls the method of `S`.
    const fn for_scheme<S: Scheme>() -> Self {
        Self {
            about: S::ABOUT,
            is_used_by: |auth| S::config(auth).is_some(),
            key_places: |auth| S::config(auth).map_or(KeyPlaces::NONE, S::key_places),
            demands: |auth| S::config(auth).map_or(Demands::NONE, S::demands),
            why_unusable: |auth, value| S::unfit(S::config(auth)?, value),
            new: |auth, material| {
                let made = S::new(S::config(auth)?, material);
                Some(made.map(|scheme| Box::new(scheme) as Box<dyn Verify>))
            },
            sign: |auth, secret, outgoing| Some(S::sign(S::config(auth)?, secret, outgoing)),
        }
    }

    /// Returns the scheme of an entry of `auth`. `None`: the entry names no scheme, or several.
    #[must_use]
    pub fn find(auth: &Auth) -> Option<&'static Self> {
        let mut matching = SCHEMES.iter().filter(|scheme| (scheme.is_used_by)(auth));
        let first = matching.next()?;
        matching.next().is_none().then_some(first)
    }

    /// Returns the Secret that an `auth` entry of this scheme references.
    #[must_use]
    pub fn secret<'a>(&self, auth: &'a Auth) -> Option<&'a SecretRef> {
        (self.key_places)(auth).secret
    }

    /// Returns the source of the keys for an `auth` entry of this scheme. `None`: it needs no keys.
    #[must_use]
    pub fn source<'a>(&self, auth: &'a Auth) -> Option<Source<'a>> {
        let places = (self.key_places)(auth);
        places
            .elsewhere
            .or_else(|| places.secret.map(Source::Secret))
    }

    /// Returns the headers on which the verification depends for an `auth` entry of this scheme.
    pub fn headers(&self, auth: &Auth) -> impl Iterator<Item = Header> + use<> {
        let fixed = self.about.headers.iter().cloned();
        fixed.chain((self.demands)(auth).headers)
    }

    /// Returns for how many seconds the same signed request can be accepted, from the earliest moment to the
    /// latest. 0: for ever, because the scheme signs no time.
    #[must_use]
    pub fn lasts(&self, auth: &Auth) -> u32 {
        (self.demands)(auth).tolerance.saturating_mul(2)
    }

    /// Explains why an `auth` entry of this scheme can't use a value of its Secret as a key.
    pub(super) fn why_unusable(&self, auth: &Auth, value: &[u8]) -> Option<String> {
        (self.why_unusable)(auth, value)
    }

    /// Creates the verifier of an `auth` entry. `None`: the entry configures another scheme.
    pub(super) fn create_verifier(
        &self,
        auth: &Auth,
        material: &KeyMaterial<'_>,
    ) -> Option<Result<Box<dyn Verify>, AuthError>> {
        (self.new)(auth, material)
    }

    /// Returns the headers with which the provider signs a request for this `auth` entry, and its event type header
    /// (`about.event`). Signatures and credentials, the headers that are never `stored`, are marked as sensitive.
    ///
    /// # Errors
    /// The secret or the `auth` entry can't be used to sign. The error explains it to the person who gave them.
    pub fn sign(&self, auth: &Auth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let signed = (self.sign)(auth, secret, outgoing);
        let mut headers =
            signed.unwrap_or_else(|| Err(format!("the entry has no {}", self.about.name)))?;
        for (name, value) in &mut headers {
            let mut hidden = self.headers(auth).filter(|header| !header.stored);
            value.set_sensitive(hidden.any(|header| header.name == name.as_str()));
        }
        let event = self.about.event.zip(outgoing.event);
        headers.extend(event.map(|(name, event)| (HeaderName::from_static(name), event.clone())));
        Ok(headers)
    }
}
