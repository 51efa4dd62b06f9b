//! Finds out why a request's signature doesn't match, by trying the usual mistakes with the known key. Does no I/O.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use secrecy::ExposeSecret as _;

use super::{body_changes, build_verifier, lookup::AuthKeys};
use crate::judge::verify_any_body;
use crate::objects::secret;
use api::ingestor::Auth;
use verify::{Bad, EndpointInfo, Rejected, Request, SecretBytes, Verifier};

/// Everything with which a request is verified, to find out why its signature doesn't fit.
pub(super) struct Diagnosis<'a> {
    pub(super) entries: &'a [(&'a Auth, &'a AuthKeys)],
    pub(super) info: EndpointInfo<'a>,
    /// The request's URL before the path, such as `https://example.com`; `None`: the capture has only the path.
    pub(super) base_url: Option<String>,
    pub(super) verifiers: &'a [Verifier],
}

/// Reason why the signature of a request doesn't fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The signature is right, but has this age in seconds: too old, or negative and from the future.
    SignatureAge(i64),
    /// Another body was signed; the text says how it differs.
    Body(String),
    /// The Secret's value is wrong; the text says how.
    Secret(&'static str),
    /// The sender signed another URL, with this part before the path.
    Url(String),
}

/// A common mistake in a Secret's value, and the function that corrects it.
type Mistake = (&'static str, fn(&[u8]) -> Option<Vec<u8>>);

const MISTAKES: [Mistake; 3] = [
    (
        "is encoded in base64 once too often: write plain text under `stringData`",
        |value| BASE64_STANDARD.decode(value.trim_ascii()).ok(),
    ),
    (
        "is plain text under `data`, which Kubernetes has decoded as base64: write it under `stringData`",
        |value| Some(BASE64_STANDARD.encode(value).into_bytes()),
    ),
    ("has quotes around it", |value| {
        let inner = value.trim_ascii().strip_prefix(b"\"")?;
        inner.strip_suffix(b"\"").map(<[u8]>::to_vec)
    }),
];

impl Diagnosis<'_> {
    /// Returns how the capturing tool has changed the body, and the body that was signed. `None`: the captured body
    /// fits the signature, or no usual change explains why it doesn't.
    pub(super) fn signed_body(&self, request: &Request<'_>) -> Option<(String, Vec<u8>)> {
        let request = self.at_signing_time(request);
        if self.accepts_body(&request, request.body) {
            return None;
        }
        body_changes::find_signed_body(request.body, |body| self.accepts_body(&request, body))
    }

    fn accepts_body(&self, request: &Request<'_>, body: &[u8]) -> bool {
        verify_any_body(self.verifiers, &Request { body, ..*request }, &[]).is_ok()
    }

    /// Returns the request with `now` set to the time of its signature, if a verifier refuses it because of its age.
    fn at_signing_time<'a>(&self, request: &Request<'a>) -> Request<'a> {
        let refusal = verify_any_body(self.verifiers, request, &[]).err();
        let age = refusal.and_then(|refusal| refusal.age);
        Request {
            now: request.now.saturating_sub(age.unwrap_or(0)),
            ..*request
        }
    }

    /// Diagnoses a failed signature check. Tries the usual causes in turn, and returns the first that explains it: the
    /// signature's age, a changed body, a mistyped secret, another URL.
    pub(super) fn find_cause(&self, request: &Request<'_>) -> Option<Cause> {
        let backdated = self.at_signing_time(request);
        let Err(refused) = verify_any_body(self.verifiers, &backdated, &[]) else {
            return Some(Cause::SignatureAge(
                request.now.saturating_sub(backdated.now),
            ));
        };
        if refused.why != Rejected::BadSignature {
            return None;
        }
        self.changed_body(&backdated)
            .or_else(|| self.mistyped_secret(&backdated))
            .or_else(|| self.other_signed_url(&backdated))
    }

    /// Returns how the body was changed in transit, if undoing a common change makes the signature valid.
    fn changed_body(&self, request: &Request<'_>) -> Option<Cause> {
        // `blind` lists the attacks that a scheme can't detect. A scheme that misses tampering doesn't sign the body.
        let signs_body = |verifier: &Verifier| !verifier.about().blind.contains(&Bad::Tampered);
        if !self.verifiers.iter().any(signs_body) {
            return None;
        }
        let is_signed = |body: &[u8]| self.accepts_body(request, body);
        body_changes::find_signed_body(request.body, is_signed)
            .map(|(change, _)| Cause::Body(change))
    }

    /// Returns the usual mistake in the Secret's value whose correction makes the signature fit.
    fn mistyped_secret(&self, request: &Request<'_>) -> Option<Cause> {
        let fixes_it = |(_, correct): &&Mistake| {
            let values = |keys: &AuthKeys| -> Vec<SecretBytes> {
                let corrected = |value: &SecretBytes| correct(value.expose_secret()).map(secret);
                match keys {
                    AuthKeys::SecretData(values) => values.values().filter_map(corrected).collect(),
                    AuthKeys::List(values) => values.iter().filter_map(corrected).collect(),
                    AuthKeys::Missing(_) => Vec::new(),
                }
            };
            let mut entries = self.entries.iter();
            entries.any(|(auth, keys)| {
                auth_accepts(self.info, auth, &AuthKeys::List(values(keys)), request)
            })
        };
        let mistake = MISTAKES.iter().find(fixes_it);
        mistake.map(|(description, _)| Cause::Secret(description))
    }

    /// Tries the base URL of the capture, and the `Host` header with `https` and `http`, as the URL that the sender
    /// signed.
    fn other_signed_url(&self, request: &Request<'_>) -> Option<Cause> {
        let host = request.headers.get(http::header::HOST);
        let host = host.and_then(|host| host.to_str().ok());
        let hosts = host
            .into_iter()
            .flat_map(|host| ["https", "http"].map(|scheme| format!("{scheme}://{host}")));
        let mut base_urls = self.base_url.clone().into_iter().chain(hosts);
        let is_signed = |base: &String| {
            let info = EndpointInfo {
                public_url: base,
                ..self.info
            };
            let mut entries = self.entries.iter();
            entries.any(|(auth, keys)| auth_accepts(info, auth, keys, request))
        };
        base_urls.find(is_signed).map(Cause::Url)
    }
}

/// Returns whether one entry of an Ingestor's `auth` would accept the request's signature with these keys.
fn auth_accepts(
    info: EndpointInfo<'_>,
    auth: &Auth,
    keys: &AuthKeys,
    request: &Request<'_>,
) -> bool {
    build_verifier(info, auth, keys)
        .is_ok_and(|verifier| verify_any_body(&[verifier], request, &[]).is_ok())
}
