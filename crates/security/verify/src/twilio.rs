//! Verifies requests of Twilio, whose header `X-Twilio-Signature: <base64>` has an HMAC of the called URL and the
//! form's fields. For a body that is no form, the URL has the body's SHA-256 as `bodySHA256`.
//!
//! <https://www.twilio.com/docs/usage/webhooks/webhooks-security>. It is an HMAC-SHA1 under the account's auth token,
//! unless a webhook rule names a shared key. `X-Twilio-Webhooks-Signature-Settings` then says which key and algorithm
//! it is: <https://www.twilio.com/docs/usage/webhooks/webhook-shared-keys>. As an HMAC, SHA-1 isn't known to be broken.

use std::collections::BTreeSet;

use api::ingestor::{Auth, HmacAlgorithm, TwilioAuth};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use decide::body;
use http::header::CONTENT_TYPE;
use subtle::ConstantTimeEq as _;

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, MIN_SECRET, Rejected, Rejection,
    hashed::Hash,
    mac::{Keys, mac},
    optional_header,
    request::{Outgoing, Request},
    scheme::{
        Bad, FORM, Header, HeadersResult, KeyMaterial, Provider, Scheme, SchemeInfo, SecretFormat,
        to_headers,
    },
};

const SIGNATURE: &str = "x-twilio-signature";
/// Header with the signature's settings, such as `key=…,algorithm=HMAC_SHA256`.
const SETTINGS: &str = "x-twilio-webhooks-signature-settings";
const DELIVERY: &str = "i-twilio-idempotency-token";

/// Verifies requests of Twilio, for the entry `twilio` of an Ingestor's `auth`. Contains the keys.
#[derive(Debug)]
pub struct Twilio {
    /// URL of the gateway without the endpoint's path, with and without a port. Twilio may have signed either.
    base_urls: Vec<String>,
    sha1: Keys,
    sha256: Keys,
}

impl Scheme for Twilio {
    type Config = TwilioAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "twilio",
        flag: "twilio",
        summary: "HMAC-SHA1 of URL and form in X-Twilio-Signature",
        secret: Some(SecretFormat {
            holds: "the account's auth token",
            shortest: MIN_SECRET,
        }),
        headers: &[Header::hidden(SIGNATURE), Header::stored(SETTINGS)],
        event: None,
        provider: Some(Provider {
            // Event Streams come as JSON.
            always: false,
            ..Provider::new("Twilio", &[FORM])
        }),
        blind: &[Bad::Stale, Bad::Replayed],
    };

    fn config(auth: &Auth) -> Option<&TwilioAuth> {
        auth.twilio.as_ref()
    }

    fn key_places(config: &TwilioAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &TwilioAuth) -> Demands {
        Demands::NONE
    }

    /// Creates the verifier. Twilio signs the URL: the entry's `publicUrl`, or else the endpoint's (`material.place`).
    fn new(config: &TwilioAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let base = config.public_url.as_deref();
        let keys = |algorithm| Keys::new(algorithm, material.secrets.iter().copied());
        Ok(Self {
            base_urls: base_urls(base.unwrap_or(material.place.public_url)),
            sha1: keys(HmacAlgorithm::Sha1),
            sha256: keys(HmacAlgorithm::Sha256),
        })
    }

    fn keys(&self) -> usize {
        self.sha1.len()
    }

    /// Any bytes are a key for an HMAC.
    fn unfit(_: &TwilioAuth, _: &[u8]) -> Option<String> {
        None
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let header = optional_header(request, SIGNATURE).ok_or(Rejected::MissingSignature)?;
        let signature = BASE64_STANDARD.decode(header).ok();
        let signature = signature.ok_or(Rejected::BadSignature)?;
        let keys = match optional_header(request, SETTINGS).map(algorithm) {
            None | Some(b"HMAC_SHA1") => &self.sha1,
            Some(b"HMAC_SHA256") => &self.sha256,
            Some(_) => {
                let why = "its signature is of an algorithm other than HMAC_SHA1 and HMAC_SHA256";
                return Err(Rejected::BadSignature.because(why));
            }
        };
        let content_type = request.headers.get(CONTENT_TYPE);
        let content_type = content_type.map_or(&b""[..], |value| value.as_bytes());
        let form = if is_form(content_type) {
            signed_form(request.body)?
        } else if has_body_hash(request.target, request.body) {
            String::new()
        } else {
            return Err(Rejected::BadSignature.because(
                "the body is no form, and the query has no `bodySHA256` that is its SHA-256",
            ));
        };
        let valid = self.base_urls.iter().any(|base| {
            let pieces = [base.as_bytes(), request.target.as_bytes(), form.as_bytes()];
            keys.verifies(&pieces, &[&signature])
        });
        if !valid {
            return Err(Rejected::BadSignature.into());
        }
        Ok(Accepted::new(Self::ABOUT.name).with_id_header(DELIVERY))
    }

    fn sign(config: &TwilioAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let request_base = outgoing.origin();
        let base = config.public_url.as_deref().unwrap_or(&request_base);
        let target = outgoing.target();
        let form = if is_form(outgoing.content_type) {
            signed_form(outgoing.body).map_err(|rejection| rejection.detail)?
        } else if has_body_hash(target, outgoing.body) {
            String::new()
        } else {
            return Err(
                "Twilio signs a form (--content-type application/x-www-form-urlencoded); for another body the URL needs ?bodySHA256= with its SHA-256"
                    .to_owned(),
            );
        };
        let base = base.trim_end_matches('/').as_bytes();
        let signature = mac(
            HmacAlgorithm::Sha1,
            secret,
            &[base, target.as_bytes(), form.as_bytes()],
        );
        to_headers(&[
            (SIGNATURE, &BASE64_STANDARD.encode(signature)),
            (DELIVERY, outgoing.id),
        ])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

/// Returns the algorithm, such as `HMAC_SHA256`, from Twilio's header with signature settings; empty if it has none.
fn algorithm(settings: &[u8]) -> &[u8] {
    let mut settings = settings.split(|byte| *byte == b',');
    let value = settings.find_map(|setting| setting.trim_ascii().strip_prefix(b"algorithm="));
    value.unwrap_or_default()
}

/// Returns the gateway's URL with and without a port. Twilio signs either, and its own libraries try both.
fn base_urls(url: &str) -> Vec<String> {
    let url = url.trim_end_matches('/');
    let mut bases = vec![url.to_owned()];
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let (host, path) = rest.find('/').map_or((rest, ""), |at| rest.split_at(at));
    let other_host = match host.rsplit_once(':') {
        // The last colon of an IPv6 address without a port is within its brackets.
        Some((host, port)) if !port.contains(']') => host.to_owned(),
        _ if scheme == "https" => format!("{host}:443"),
        _ => format!("{host}:80"),
    };
    bases.push(format!("{scheme}://{other_host}{path}"));
    bases
}

fn is_form(content_type: &[u8]) -> bool {
    let media_type = content_type.split(|byte| *byte == b';').next();
    let media_type = media_type.unwrap_or_default().trim_ascii();
    media_type.eq_ignore_ascii_case(b"application/x-www-form-urlencoded")
}

/// Returns whether the query of the request's URL has the body's SHA-256 as `bodySHA256`.
fn has_body_hash(target: &str, body: &[u8]) -> bool {
    let query = target.split_once('?').map_or("", |(_, query)| query);
    let mut fields = query.split('&');
    let claimed = fields.find_map(|field| field.strip_prefix("bodySHA256="));
    let claimed =
        claimed.and_then(|hex| Hash::from_secret_value(format!("sha256:{hex}").as_bytes()));
    claimed.is_some_and(|hash| bool::from(hash.ct_eq(&Hash::digest(body))))
}

/// Returns the fields of a form as Twilio signs them: sorted, each name before its value, without duplicates.
fn signed_form(body: &[u8]) -> Result<String, Rejection> {
    let fields = std::str::from_utf8(body).ok().and_then(body::pairs);
    let fields: BTreeSet<_> = fields
        .ok_or_else(|| {
            Rejected::Malformed.because("the form is not UTF-8, or has too many fields")
        })?
        .into_iter()
        .collect();
    Ok(fields
        .into_iter()
        .flat_map(|(name, value)| [name, value])
        .collect())
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, Method};
    use serde_json::json;

    use super::*;
    use crate::{Verifier, tests::secret};

    const TOKEN: &str = "a-token-of-the-test";

    fn verdict(public_url: &str, signed: &str, settings: Option<&'static str>) -> bool {
        let entry = json!({ "twilio": { "publicUrl": public_url, "secretRef": { "name": "s" } } });
        let entry: Auth = serde_json::from_value(entry).unwrap();
        let verifier = Verifier::new(&entry, &[secret(TOKEN)]).unwrap();
        let algorithm = match settings {
            Some(settings) if settings.contains("SHA256") => HmacAlgorithm::Sha256,
            _ => HmacAlgorithm::Sha1,
        };
        let text = format!("{signed}/sms?a=1BodyhelloFrom+15550001");
        let signature = mac(algorithm, TOKEN.as_bytes(), &[text.as_bytes()]);
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, FORM.parse().unwrap());
        let signature = BASE64_STANDARD.encode(signature);
        headers.insert(SIGNATURE, signature.parse().unwrap());
        if let Some(settings) = settings {
            headers.insert(SETTINGS, settings.parse().unwrap());
        }
        let request = Request {
            headers: &headers,
            body: b"From=%2B15550001&Body=hello",
            now: 0,
            method: &Method::POST,
            target: "/sms?a=1",
            certificates: &[],
        };
        verifier.verify(request).is_ok()
    }

    #[test]
    fn url_is_signed_with_or_without_port() {
        for (public_url, signed, accepted) in [
            ("https://a.test:8443", "https://a.test:8443", true),
            ("https://a.test:8443", "https://a.test", true),
            ("https://a.test:8443", "https://a.test:443", false),
            ("https://a.test", "https://a.test:443", true),
            ("https://a.test", "https://a.test:8443", false),
            ("http://a.test/hooks/", "http://a.test:80/hooks", true),
            ("https://[::1]", "https://[::1]:443", true),
            ("https://[::1]:8443", "https://[::1]", true),
        ] {
            let verdict = verdict(public_url, signed, None);
            assert_eq!(verdict, accepted, "{public_url}: {signed}");
        }
    }

    #[test]
    fn request_chooses_the_algorithm() {
        let url = "https://a.test";
        for (settings, accepted) in [
            ("key=webhooks_sharedkey_1,algorithm=HMAC_SHA256", true),
            ("key=webhooks_sharedkey_1, algorithm=HMAC_SHA1", true),
            ("key=webhooks_sharedkey_1,algorithm=HMAC_SHA3", false),
            ("algorithm=none,alg=HMAC_SHA256", false),
            ("", false),
        ] {
            assert_eq!(verdict(url, url, Some(settings)), accepted, "{settings}");
        }
    }
}
