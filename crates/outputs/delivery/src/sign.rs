//! Signs a request by an entry of `auth`. Destinations, `zen-fabric listen` and `zen-fabric send` all sign here, so a
//! service that accepts the requests of one accepts those of the others.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri, header::CONTENT_TYPE};
use secrecy::{ExposeSecret as _, SecretString};
use url::form_urlencoded;

use api::ingestor::{Auth, HmacAlgorithm};
use base::{Event, text::prefixed_hex};
use decide::forward::{self, WEBHOOK_ID_HEADER};
use verify::{Descriptor, Outgoing, hmac::Hmac, sign::mac};

/// Length from which a value that `sign` adds is taken for a signature, in bytes. Times and names of events are shorter.
const MIN_SIGNATURE_BYTES: usize = 16;

/// GitHub's id of a delivery. Even a resend keeps the sender's, by which people find the delivery at GitHub.
pub const GITHUB_DELIVERY: &str = "x-github-delivery";

/// Headers by which Gitea and its relatives are known, each with the one in which they repeat GitHub's signature.
const GITHUB_COPIES: [(&str, &str); 3] = [
    ("x-gitea-event", "x-gitea-signature"),
    ("x-forgejo-event", "x-forgejo-signature"),
    ("x-gogs-event", "x-gogs-signature"),
];

/// Headers of Standard Webhooks, each with its name at Svix.
pub const SVIX_TWINS: [(&str, &str); 3] = [
    ("webhook-id", "svix-id"),
    ("webhook-timestamp", "svix-timestamp"),
    ("webhook-signature", "svix-signature"),
];

/// Names the algorithm of Twilio's signature, if that isn't the default with which `sign` signs.
const TWILIO_SETTINGS: &str = "x-twilio-webhooks-signature-settings";

type Headers = Vec<(HeaderName, HeaderValue)>;

/// Values of a signed request with which whoever reads them could send it again.
pub type Credentials = Vec<HeaderValue>;

/// A scheme with its settings and keys.
#[derive(Clone, Copy, Debug)]
pub struct Signer<'a> {
    pub auth: &'a Auth,
    pub key: &'a SecretString,
    /// Further keys, during a rotation. A header that is a list gets a signature by each.
    pub other_keys: &'a [SecretString],
}

/// What a scheme needs to know beside the request.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    /// Id of the delivery, by which the receiver recognizes a repeat.
    pub id: &'a str,
    /// A UUID, which the scheme `zen` sends as `X-Request-Id`.
    pub request_id: &'a str,
    /// Type of the event, for a scheme that has a header for it.
    pub event_type: Option<&'a HeaderValue>,
    pub unix_seconds: i64,
}

impl<'a> Attempt<'a> {
    /// Creates an attempt for a delivery whose id is a UUID.
    #[must_use]
    pub const fn new(id: &'a str, unix_seconds: i64) -> Self {
        Self {
            id,
            request_id: id,
            event_type: None,
            unix_seconds,
        }
    }

    fn outgoing(self, request: &'a Request<Bytes>) -> Outgoing<'a> {
        let content_type = request.headers().get(CONTENT_TYPE);
        Outgoing {
            method: request.method(),
            uri: request.uri(),
            body: request.body(),
            content_type: content_type.map_or(&[], HeaderValue::as_bytes),
            id: self.id,
            request_id: self.request_id,
            event: self.event_type,
            now: self.unix_seconds,
        }
    }
}

impl Signer<'_> {
    /// Signs a request with the scheme's own headers, which replace those of the same name.
    pub fn sign(
        &self,
        request: &mut Request<Bytes>,
        attempt: Attempt<'_>,
    ) -> Result<Credentials, String> {
        let signed = self.signature(request, attempt)?;
        Ok(set_headers(request, signed, attempt.id))
    }

    /// Signs a request under each header that its sender uses. The request's other headers tell which those are.
    pub fn sign_as_sender(
        &self,
        request: &mut Request<Bytes>,
        attempt: Attempt<'_>,
    ) -> Result<Credentials, String> {
        let mut signed = self.signature(request, attempt)?;
        self.adapt_to_sender(request, &mut signed);
        Ok(set_headers(request, signed, attempt.id))
    }

    /// Signs the request for the copy of an event as [`Signer::sign_as_sender`] does, but keeps its unsigned ids.
    pub fn sign_forwarded(
        &self,
        request: &mut Request<Bytes>,
        copy: &Event,
        unix_seconds: i64,
    ) -> Result<Credentials, String> {
        let id = forward::header(copy, WEBHOOK_ID_HEADER).unwrap_or_default();
        let mut signed = self.signature(request, Attempt::new(id, unix_seconds))?;
        let is_senders_id = |name: &HeaderName| {
            let is_kept = name == GITHUB_DELIVERY || !forward::is_resent(copy);
            is_kept && request.headers().contains_key(name) && !signs_id(self.auth, name)
        };
        signed.retain(|(name, value)| value != id || !is_senders_id(name));
        self.adapt_to_sender(request, &mut signed);
        Ok(set_headers(request, signed, id))
    }

    fn adapt_to_sender(&self, request: &mut Request<Bytes>, signed: &mut Headers) {
        if self.auth.github.is_some() {
            signed.extend(github_copies(request, signed, self.key));
        } else if self.auth.standard_webhooks.is_some() {
            signed.extend(svix_twins(request.headers(), signed));
        } else if self.auth.twilio.is_some() {
            request.headers_mut().remove(TWILIO_SETTINGS);
        }
    }

    /// Returns the headers that the scheme sets. What it puts into the body or the query is written there first.
    fn signature(
        &self,
        request: &mut Request<Bytes>,
        attempt: Attempt<'_>,
    ) -> Result<Headers, String> {
        let scheme = Descriptor::find(self.auth).ok_or("it names no scheme")?;
        let key = self.key.expose_secret().as_bytes();
        if let Some(config) = &self.auth.hmac
            && let Some(body) = Hmac::sign_body(config, key, &attempt.outgoing(request))?
        {
            *request.body_mut() = body.into();
        }
        if let Some(name) = self.auth.api_key.as_ref().and_then(|it| it.query.as_ref()) {
            *request.uri_mut() = with_key(request.uri(), name, key)?;
        }
        let outgoing = attempt.outgoing(request);
        let sign_with =
            |key: &SecretString| scheme.sign(self.auth, key.expose_secret().as_bytes(), &outgoing);
        let mut headers = sign_with(self.key)?;
        if let Some(separator) = list_separator(self.auth) {
            for others in self.other_keys.iter().flat_map(sign_with) {
                append_signatures(&mut headers, &others, separator);
            }
        }
        Ok(headers)
    }
}

fn set_headers(request: &mut Request<Bytes>, signed: Headers, id: &str) -> Credentials {
    let mut credentials = Vec::new();
    for (name, value) in signed {
        if value.len() >= MIN_SIGNATURE_BYTES && value != id {
            credentials.push(value.clone());
        }
        request.headers_mut().insert(name, value);
    }
    credentials
}

/// Returns the URL with the key as the parameter `name`.
fn with_key(url: &Uri, name: &str, key: &[u8]) -> Result<Uri, String> {
    let key: String = form_urlencoded::byte_serialize(key).collect();
    let separator = if url.query().is_some() { '&' } else { '?' };
    Uri::try_from(format!("{url}{separator}{name}={key}"))
        .map_err(|error| format!("cannot add the parameter {name} to the URL: {error}"))
}

/// Returns whether the signature covers the id in this header.
fn signs_id(sign: &Auth, name: &HeaderName) -> bool {
    let scheme = Descriptor::find(sign);
    scheme.is_some_and(|scheme| scheme.headers(sign).any(|it| it.name == name.as_str()))
}

/// Returns what stands between the signatures of a scheme that can have several.
const fn list_separator(sign: &Auth) -> Option<char> {
    if sign.standard_webhooks.is_some() {
        Some(' ')
    } else if sign.stripe.is_some() || sign.pagerduty.is_some() {
        Some(',')
    } else {
        None
    }
}

/// Appends the signatures in `others` to those in `headers`, which the same scheme has made with another key.
fn append_signatures(headers: &mut Headers, others: &Headers, separator: char) {
    for ((_, list), (_, other)) in headers
        .iter_mut()
        .zip(others)
        .filter(|(one, other)| *one != *other)
    {
        // Stripe's list begins with the time.
        let signature = other
            .to_str()
            .ok()
            .and_then(|it| it.rsplit(separator).next());
        let parts = list.to_str().ok().zip(signature);
        let longer = parts.map(|(list, signature)| format!("{list}{separator}{signature}"));
        if let Some(longer) = longer.and_then(|text| HeaderValue::try_from(text).ok()) {
            *list = longer;
        }
    }
}

/// Returns the other signatures of GitHub and its relatives. The sender's own aren't stored, so its other headers tell
/// which it has used. All of them send the one by SHA-1.
fn github_copies(request: &Request<Bytes>, signed: &Headers, key: &SecretString) -> Headers {
    let sha1 = mac(
        HmacAlgorithm::Sha1,
        key.expose_secret().as_bytes(),
        &[request.body()],
    );
    let sha1 = ("x-hub-signature", prefixed_hex("sha1=", &sha1));
    let mut values = signed.iter().filter_map(|(_, value)| value.to_str().ok());
    let sha256 = values
        .find_map(|value| value.strip_prefix("sha256="))
        .unwrap_or_default();
    let copies = GITHUB_COPIES.into_iter();
    let copies = copies.filter(|(known_by, _)| request.headers().contains_key(*known_by));
    copies
        .map(|(_, name)| (name, sha256.to_owned()))
        .chain([sha1])
        .filter_map(|(name, value)| Some((HeaderName::from_static(name), value.try_into().ok()?)))
        .collect()
}

/// Returns the signed headers under Svix's names, if the sender has used those. Its libraries prefer them one by one.
fn svix_twins(sent: &HeaderMap, signed: &Headers) -> Headers {
    if !SVIX_TWINS.iter().any(|(_, twin)| sent.contains_key(*twin)) {
        return Vec::new();
    }
    let twin = |(standard, twin)| {
        let (_, value) = signed.iter().find(|(name, _)| name == standard)?;
        Some((HeaderName::from_static(twin), value.clone()))
    };
    SVIX_TWINS.into_iter().filter_map(twin).collect()
}
