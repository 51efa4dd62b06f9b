//! Verifies that a request comes from a sender who has the endpoint's secret.
//!
//! Pure: the request and the time come in, a verdict goes out. Each scheme is a file that implements
//! [`Scheme`]; keys are made once per Secret, not per request.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod abilities;
pub mod api_key;
pub mod basic;
pub mod bitbucket;
pub mod body_mac;
mod certificates;
mod configured;
mod entries;
mod erased;
pub mod github;
pub mod gitlab_token;
mod hashed;
pub mod hmac;
pub mod http_signature;
pub mod jwt;
mod keys;
mod list;
mod mac;
pub mod mtls;
pub mod none;
mod padding;
pub mod pagerduty;
mod paypal;
pub mod pointer;
mod public_key;
mod read;
mod recipe;
mod rejection;
mod repeated;
mod request;
mod scheme;
mod several;
pub mod shopify;
pub mod sign;
pub mod slack;
pub mod sns;
pub mod standard_webhooks;
pub mod stripe;
#[cfg(test)]
mod tests;
pub mod timed_mac;
pub mod twilio;
mod unusable;
pub mod written;
pub mod zen;

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use http::{HeaderMap, HeaderName};
use secrecy::SecretSlice;

use self::read::{
    check_fresh, decode_lower_hex, delivery_id, header_name, id_from_json, optional_header,
    parse_time, parse_unix_seconds, required_header, secret_text, time_text,
};
pub use self::{
    abilities::{Abilities, AnswersChallenges, LearnsKeys, ReadsControlMessages},
    configured::{Demands, KeyPlaces},
    entries::{judge, twice, verify},
    rejection::{Rejected, Rejection},
    request::{Message, Outgoing, Request},
    scheme::{
        Bad, ControlAction, Descriptor, EndpointInfo, GITHUB, Header, HeadersResult, KeyMaterial,
        Provider, SCHEMES, Scheme, SchemeInfo, SecretFormat, Source,
    },
    several::{GuessedKeys, Held},
    unusable::{AuthError, Misconfigured, Unfit},
};
use self::{rejection::title_case, repeated::SecretFinder};
use api::ingestor::Auth;

/// Maximum number of secrets of an `auth` entry. A rotation needs two; a forged request costs a body hash for each.
const MAX_SECRETS: usize = 16;

/// Minimum length of a secret in bytes, for most schemes. With a shorter one, a signature can be guessed within
/// minutes from a single captured request.
const MIN_SECRET: usize = 8;

/// Accepted difference in seconds between a request's signed time and now, as at Stripe, Slack and Standard Webhooks.
const TOLERANCE: u32 = 300;

/// Standard base64. It also decodes texts without padding, because secrets and signatures may lack it.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A value of a Secret, which is wiped from memory when its last user drops it.
pub type SecretBytes = Arc<SecretSlice<u8>>;

/// Result of successfully verifying a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted<'a> {
    /// Name of the scheme in `auth` that has verified the request.
    pub scheme: &'static str,
    /// The delivery's id, if the signature covers one.
    pub signed_id: Option<Cow<'a, str>>,
    /// Signed time of the request, for schemes that sign no id. Time and body together identify the delivery.
    pub signed_time: Option<&'a str>,
    /// Name of the header with the delivery's id, if that id is not signed.
    pub unsigned_id: Option<&'static str>,
    /// Name of a header that may have the event's id, for senders that give each retry a new signed id.
    pub event_name: Option<&'static str>,
    /// True if the provider may change the body in a redelivery, so that the id alone identifies the delivery.
    pub is_rewritten: bool,
}

impl<'a> Accepted<'a> {
    /// Creates the result for a request that `scheme` has verified. By default it has no delivery id and no signed
    /// time, and a redelivery must have the same body (`is_rewritten: false`).
    const fn new(scheme: &'static str) -> Self {
        Self {
            scheme,
            signed_id: None,
            signed_time: None,
            unsigned_id: None,
            event_name: None,
            is_rewritten: false,
        }
    }

    fn with_signed_id(self, id: impl Into<Cow<'a, str>>) -> Self {
        Self {
            signed_id: Some(id.into()),
            ..self
        }
    }

    fn with_signed_time(self, time: &'a str) -> Self {
        Self {
            signed_time: Some(time),
            ..self
        }
    }

    /// Recognizes redeliveries by the id alone, because the provider may rewrite the body when it sends again.
    fn with_dedup_by_id_only(self) -> Self {
        Self {
            is_rewritten: true,
            ..self
        }
    }

    /// Names the header that has the delivery's id, for schemes whose signature doesn't cover that id.
    fn with_id_header(self, header: &'static str) -> Self {
        Self {
            unsigned_id: Some(header),
            ..self
        }
    }
}

/// Verifies requests by one entry of an endpoint's `auth` and its keys.
#[derive(Debug)]
pub struct Verifier {
    scheme: Box<dyn erased::Verify>,
    /// Several spellings of a key count as one.
    key_count: usize,
    info: &'static SchemeInfo,
    /// Headers of a request on which the verification depends.
    headers: Vec<Header>,
    /// Explanation for refusing a request without signature or key. Made in advance, since floods consist of these.
    unsigned_detail: String,
    /// Finds the secrets of this `auth` entry in texts that a sender wrote, because such texts must not be stored.
    secret_finder: SecretFinder,
    /// True if all secrets of this `auth` entry are binary data: a likely mistake, since most secrets are text.
    is_binary: bool,
}

impl Verifier {
    /// Creates the verifier of an `auth` entry. `secrets` are the values of its Secret.
    ///
    /// # Errors
    /// The entry's configuration or its Secret is wrong. The entry must then accept no request.
    pub fn new(auth: &Auth, secrets: &[SecretBytes]) -> Result<Self, AuthError> {
        Self::at(EndpointInfo::default(), auth, secrets)
    }

    /// Creates the verifier of an `auth` entry from its Secret's values, each under an empty name (no key id). Some
    /// schemes sign the namespace or URL in `endpoint`; for all others, [`Verifier::new`] is enough.
    ///
    /// # Errors
    /// The entry's configuration or its Secret is wrong. The entry must then accept no request.
    pub fn at(
        endpoint: EndpointInfo<'_>,
        auth: &Auth,
        secrets: &[SecretBytes],
    ) -> Result<Self, AuthError> {
        let values: Vec<_> = secrets.iter().map(|secret| ("", secret)).collect();
        Self::of(endpoint, auth, &values)
    }

    /// Creates the verifier of an `auth` entry from the Secret's `(name, value)` pairs. Some schemes use names as key
    /// ids, or sign the namespace or URL in `endpoint`. Empty values, short ones and placeholders are skipped.
    ///
    /// # Errors
    /// The entry's configuration or its Secret is wrong. The entry must then accept no request.
    pub fn of(
        endpoint: EndpointInfo<'_>,
        auth: &Auth,
        values: &[(&str, &SecretBytes)],
    ) -> Result<Self, AuthError> {
        let ambiguous =
            || AuthError::configuration("", "an entry of auth names exactly one scheme");
        let descriptor = Descriptor::find(auth).ok_or_else(ambiguous)?;
        let info = &descriptor.about;
        let min_length = info.secret.map_or(0, |secret| secret.shortest);
        let (keys, other_spellings) = padding::keys(values, min_length);
        let (names, usable): (Vec<&str>, Vec<&[u8]>) =
            keys.iter().chain(&other_spellings).copied().unzip();
        let source = descriptor.source(auth);
        if source.and_then(Source::key).is_some_and(<[_]>::is_empty) {
            let why = "`secretRef.key` must be a name or a list of names";
            return Err(AuthError::configuration("", why));
        }
        let public = !matches!(source, None | Some(Source::Secret(_)));
        let with_first = |count: usize| {
            let material = KeyMaterial {
                secrets: usable.split_at(count).0,
                names: names.split_at(count).0,
                public,
                place: endpoint,
            };
            descriptor
                .create_verifier(auth, &material)
                .ok_or_else(ambiguous)?
        };
        let scheme = with_first(usable.len())?;
        let key_count = if other_spellings.is_empty() {
            scheme.key_count()
        } else {
            with_first(keys.len()).map_or(1, |scheme| scheme.key_count())
        };
        // This check covers all schemes that need a Secret: without a usable key, the entry is an error.
        if let Some(format) = info.secret.filter(|_| scheme.key_count() == 0) {
            let unfit = if values.is_empty() {
                Unfit::Absent
            } else if values
                .iter()
                .all(|(_, it)| is_placeholder(trimmed_secret(it)))
            {
                Unfit::Placeholder
            } else if usable.is_empty() {
                Unfit::Short(min_length)
            } else {
                let mut unusable = usable.iter();
                Unfit::Format {
                    holds: format.holds,
                    why: unusable.find_map(|value| descriptor.why_unusable(auth, value)),
                }
            };
            let scheme = info.name;
            return Err(AuthError::Secret { scheme, unfit });
        }
        let headers: Vec<_> = descriptor.headers(auth).collect();
        let unsigned = Rejection::from(Rejected::MissingSignature);
        let unsigned = unsigned.with_default_detail(info, &headers).detail;
        let secrets: &[&[u8]] = if public { &[] } else { &usable };
        let is_binary = |secret: &&[u8]| std::str::from_utf8(secret).is_err();
        Ok(Self {
            scheme,
            key_count,
            info,
            headers,
            unsigned_detail: unsigned.into_owned(),
            secret_finder: SecretFinder::new(secrets),
            is_binary: !secrets.is_empty() && secrets.iter().all(is_binary),
        })
    }

    /// Creates the verifier of an `auth` entry from the `data` of its Secret or `ConfigMap`. If `data` has several
    /// values and the entry selects none by name, the keys are guessed (`several`). `Held` reports the guess, and how
    /// many selected values gave no key.
    ///
    /// # Errors
    /// The entry's configuration or its Secret is wrong. The entry must then accept no request.
    pub fn with_held(
        endpoint: EndpointInfo<'_>,
        auth: &Auth,
        data: &BTreeMap<String, SecretBytes>,
    ) -> Result<(Self, Held), AuthError> {
        let source = Descriptor::find(auth).and_then(|scheme| scheme.source(auth));
        let named_keys = source.and_then(Source::key);
        let credentials = auth
            .basic
            .as_ref()
            .and_then(|_| basic::credentials_from_secret(data));
        let trimmed_login = credentials
            .as_ref()
            .and_then(|_| basic::trimmed_credentials(data));
        let mut several = GuessedKeys::of(auth, data);
        let key_names = named_keys.or_else(|| several.as_ref().map(|several| &*several.keys));
        let values: Vec<(&str, &SecretBytes)> = match (key_names, &credentials) {
            (None, Some(_)) => credentials
                .iter()
                .chain(&trimmed_login)
                .map(|it| ("", it))
                .collect(),
            (key_names, _) => data
                .iter()
                .filter(|(name, _)| key_names.is_none_or(|names| names.contains(name)))
                .map(|(name, value)| (&**name, value))
                .collect(),
        };
        let verifier = Self::of(endpoint, auth, &values).map_err(|error| match error {
            AuthError::Secret { scheme, unfit } => {
                let unfit = match (unfit, named_keys, &several) {
                    (Unfit::Absent, Some(names), _) => Unfit::NoKey(names.join(", ")),
                    (Unfit::Absent, None, Some(several)) => Unfit::Unnamed(several.left_out),
                    (unfit, ..) => unfit,
                };
                AuthError::Secret { scheme, unfit }
            }
            error @ AuthError::Configuration(_) => error,
        })?;
        if let Some(several) = &mut several {
            let is_used = |name: &String| {
                let value = data.get(name).map(|value| (&**name, value));
                value.is_some_and(|value| Self::of(endpoint, auth, &[value]).is_ok())
            };
            several.keys.retain(is_used);
            several.keys.truncate(MAX_SECRETS);
        }
        let selected_count = named_keys.map_or(values.len(), <[_]>::len);
        let unused = selected_count.saturating_sub(verifier.keys());
        Ok((verifier, Held { unused, several }))
    }

    /// Checks the configuration of an `auth` entry, without its Secret.
    ///
    /// # Errors
    /// The configuration of the entry contradicts itself. The error names the wrong field.
    pub fn check(auth: &Auth) -> Result<(), Misconfigured> {
        // Every scheme checks its configuration before its keys, so an error about the Secret means that it passed.
        match Self::new(auth, &[]) {
            Ok(_) | Err(AuthError::Secret { .. }) => Ok(()),
            Err(AuthError::Configuration(error)) => Err(error),
        }
    }

    /// Returns the number of values in the Secret that this `auth` entry uses as keys.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.key_count
    }

    /// Returns whether the request has a signature or credential header of this `auth` entry (those that are never
    /// `stored`), or the scheme uses no such header. If neither is so, the gateway needn't read the body.
    #[must_use]
    pub fn may_accept(&self, headers: &HeaderMap) -> bool {
        let mut signature_headers = self.headers.iter().filter(|header| !header.stored);
        let is_present = |header: &Header| headers.contains_key(&*header.name);
        signature_headers.clone().next().is_none() || signature_headers.any(is_present)
    }

    /// Verifies a request by the keys of this `auth` entry.
    ///
    /// # Errors
    /// The request is refused. The error is the reason.
    pub fn verify<'a>(&self, request: impl Into<Request<'a>>) -> Result<Accepted<'a>, Rejected> {
        let verdict = self.scheme.verify(&request.into());
        verdict.map_err(|rejection| rejection.why)
    }

    /// Verifies a request like [`Verifier::verify`], but explains a refusal in detail for the endpoint's operator.
    ///
    /// # Errors
    /// The request is refused. The error has the reason and an explanation.
    pub fn judge<'a>(&self, message: impl Into<Request<'a>>) -> Result<Accepted<'a>, Rejection> {
        let verdict = self.scheme.verify(&message.into());
        verdict.map_err(|rejection| self.explain_rejection(rejection))
    }

    /// Adds an explanation for the operator to a rejection, with a hint if the Secret has only binary values.
    fn explain_rejection(&self, rejection: Rejection) -> Rejection {
        if rejection == Rejection::from(Rejected::MissingSignature) {
            return rejection.why.because(self.unsigned_detail.clone());
        }
        let mut explained = rejection.with_default_detail(self.info, &self.headers);
        if self.is_binary && explained.why == Rejected::BadSignature {
            let why = "the Secret holds no text: plain text belongs under `stringData`, and `data` takes base64";
            explained.detail = format!("{}; {why}", explained.detail).into();
        }
        explained
    }

    /// Returns whether a sender's text contains a secret of this `auth` entry, and therefore must not be stored.
    #[must_use]
    pub fn repeats(&self, text: &[u8]) -> bool {
        self.secret_finder.found_in(text)
    }

    /// Returns the description of the scheme that this `auth` entry uses.
    #[must_use]
    pub const fn about(&self) -> &'static SchemeInfo {
        self.info
    }

    /// Returns the HMAC of a provider's challenge in hexadecimal, by the key that signed the request. `None`: the
    /// `auth` entry doesn't accept the request, or its scheme has no challenges.
    #[must_use]
    pub fn respond<'a>(&self, message: impl Into<Request<'a>>, challenge: &str) -> Option<String> {
        let challenges = self.scheme.abilities().challenges?;
        challenges.respond(&message.into(), challenge)
    }

    /// Returns the HMAC of anybody's token by the first key. The caller must keep it from passing as a signature.
    #[must_use]
    pub fn mac_of_token(&self, token: &str) -> Option<Vec<u8>> {
        self.scheme.abilities().challenges?.mac_of_token(token)
    }

    /// Returns the URL from which to fetch the key that the request needs. `None`: no fetchable key is missing.
    #[must_use]
    pub fn lacks(&self, request: &Request<'_>) -> Option<String> {
        // The URL is looked up before verifying, because most schemes have none and so skip the verification.
        let url = self.scheme.abilities().fetched_keys?.lacks(request)?;
        let is_unknown = self.verify(*request) == Err(Rejected::UnknownKey);
        is_unknown.then_some(url)
    }

    /// Adds the keys that were fetched from a URL that [`Verifier::lacks`] named. Returns false if none is new.
    #[must_use]
    pub fn learn(&self, url: &str, text: &[u8]) -> bool {
        let keys = self.scheme.abilities().fetched_keys;
        keys.is_some_and(|keys| keys.learn(url, text))
    }

    /// Returns the action that a signed control message (no event) asks for, such as to confirm a subscription.
    #[must_use]
    pub fn wish(&self, request: &Request<'_>) -> Option<ControlAction> {
        self.scheme.abilities().control_messages?.wish(request)
    }

    /// Returns the headers on which the verification depends. A request that has one of them twice is refused.
    #[must_use]
    pub fn security_headers(&self) -> Vec<HeaderName> {
        self.headers.iter().filter_map(Header::to_name).collect()
    }
}

/// Returns the content of a secret without the line end that `kubectl create secret --from-file` may leave.
fn trimmed_secret(secret: &SecretBytes) -> &[u8] {
    use secrecy::ExposeSecret as _;
    let bytes = secret.expose_secret();
    let text = std::str::from_utf8(bytes).ok();
    text.map_or(bytes, |text| text.trim_end_matches(['\r', '\n']).as_bytes())
}

/// Returns whether a value of a Secret is still a placeholder, such as `<the webhook's secret>` in the samples.
/// Such a value is public. Placeholders contain a space, and random keys don't.
fn is_placeholder(secret: &[u8]) -> bool {
    let secret = base::secret::trimmed_bytes(secret);
    secret.starts_with(b"<") && secret.ends_with(b">") && secret.contains(&b' ')
}
