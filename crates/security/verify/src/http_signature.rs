//! Verifies HTTP Message Signatures over a request's method, its URL, and a `Content-Digest` that covers the body.
//!
//! <https://www.rfc-editor.org/rfc/rfc9421>.

use api::ingestor::{Auth, HttpAlgorithm, HttpSignatureAuth};
use http::{HeaderMap, HeaderValue};
use signatures::{
    Algorithm, Signer,
    request::{self, CONTENT_DIGEST, RequestVerifier, Rules, SignatureParameters},
};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, LearnsKeys, Rejected, Rejection,
    keys::{self, RefreshableVerifier},
    optional_header,
    request::{Outgoing, Request},
    scheme::{Header, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, to_headers},
};

const SIGNATURE: &str = "signature";
const INPUT: &str = "signature-input";
const DIGEST: &str = "content-digest";

/// Signature algorithms that are allowed if an `auth` entry `httpSignature` names none.
const DEFAULT_ALGORITHMS: [HttpAlgorithm; 6] = [
    HttpAlgorithm::Ed25519,
    HttpAlgorithm::P256,
    HttpAlgorithm::P384,
    HttpAlgorithm::RsaPss,
    HttpAlgorithm::RsaV15,
    HttpAlgorithm::Hmac,
];

/// Verifies HTTP Message Signatures (RFC 9421), for the `auth` entry `httpSignature`. Contains the keys.
#[derive(Debug)]
pub struct HttpSignature {
    rules: Rules,
    verifier: RefreshableVerifier<RequestVerifier>,
    /// Scheme and host of the URL that senders use.
    public_origin: (String, String),
    /// True if a signature for the host in the request's own `Host` header is accepted, too. If not, it must be for
    /// the host of the gateway's public URL, which is in `public_origin`.
    accepts_any_host: bool,
}

impl Scheme for HttpSignature {
    type Config = HttpSignatureAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "httpSignature",
        flag: "http-signature",
        summary: "an HTTP Message Signature (RFC 9421) of method, URL and Content-Digest",
        secret: Some(SecretFormat {
            holds: "a JWKS, public keys in PEM, or a shared secret of 32 bytes at least, under the key's id",
            shortest: 1,
        }),
        headers: &[
            Header::hidden(SIGNATURE),
            Header::stored(INPUT),
            Header::stored(DIGEST),
        ],
        event: None,
        provider: None,
        blind: &[],
    };

    fn config(auth: &Auth) -> Option<&HttpSignatureAuth> {
        auth.http_signature.as_ref()
    }

    fn key_places(config: &HttpSignatureAuth) -> KeyPlaces<'_> {
        KeyPlaces::of(&config.keys)
    }

    fn demands(config: &HttpSignatureAuth) -> Demands {
        Demands::signed_within(config.max_age_seconds)
    }

    /// Creates the verifier of signatures for the endpoint's public URL. `material.place` describes the endpoint.
    fn new(config: &HttpSignatureAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        keys::check_source("httpSignature.keys", &config.keys)?;
        let url = material.place.public_url;
        let (scheme, authority) = url.split_once("://").unwrap_or(("https", url));
        let authority = authority.split('/').next().unwrap_or_default();
        let rules = rules_from_config(config);
        let verifier = RequestVerifier::new(rules.clone(), &keys::read_keys(material));
        Ok(Self {
            verifier: RefreshableVerifier::new(&config.keys, material, verifier),
            rules,
            accepts_any_host: material.place.any_host || authority.is_empty(),
            public_origin: (scheme.to_owned(), authority.to_owned()),
        })
    }

    fn keys(&self) -> usize {
        self.verifier.get().keys()
    }

    /// Explains why a value of the key source has no key for the allowed algorithms. `None`: it has one.
    fn unfit(config: &HttpSignatureAuth, value: &[u8]) -> Option<String> {
        keys::why_unusable(&config.keys, &rules_from_config(config).algorithms, value)
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let (scheme, authority) = &self.public_origin;
        let message = request::Request {
            method: request.method.as_str(),
            scheme,
            authority,
            target: request.target,
            headers: request.headers,
            body: request.body,
        };
        let verifier = self.verifier.get();
        let mut verdict = verifier.verify(&message, request.now);
        // If no public URL is configured, a signature for the request's own `Host` is accepted, too. With a public URL,
        // such a request was meant for another endpoint.
        let host = optional_header(request, "host").filter(|_| self.accepts_any_host);
        let host = host.and_then(|host| std::str::from_utf8(host).ok());
        if verdict == Err(request::SignatureError::BadSignature)
            && let Some(host) = host.filter(|host| host != authority)
        {
            let message = request::Request {
                authority: host,
                ..message
            };
            verdict = verifier.verify(&message, request.now);
        }
        let signed = verdict.map_err(|why| to_rejection(why, request, self.rules.tolerance))?;
        Ok(Accepted::new(Self::ABOUT.name).with_signed_id(signed.id))
    }

    fn sign(config: &HttpSignatureAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let signer = Signer::read(secret).map_err(|error| error.to_string())?;
        let algorithm = signer.http_signature_algorithm();
        let digest = request::content_digest(outgoing.body);
        let value = HeaderValue::from_str(&digest).map_err(|error| error.to_string())?;
        let headers = HeaderMap::from_iter([(CONTENT_DIGEST, value)]);
        let base = outgoing.origin();
        let (scheme, authority) = base.split_once("://").unwrap_or_default();
        let message = request::Request {
            method: outgoing.method.as_str(),
            scheme,
            authority,
            target: outgoing.target(),
            headers: &headers,
            body: outgoing.body,
        };
        let mut components: Vec<&str> = config.components.iter().map(String::as_str).collect();
        components.push(DIGEST);
        let parameters = SignatureParameters {
            created: outgoing.now,
            key: None,
            algorithm,
            nonce: outgoing.id,
        };
        let (input, text) = request::prepare(&message, &components, &parameters)
            .ok_or("components: only what begins with `@` can be signed here")?;
        let signature = signer.sign(algorithm, text.as_bytes());
        let signature = request::signature(signature.ok_or("the key can't sign")?);
        to_headers(&[(DIGEST, &digest), (INPUT, &input), (SIGNATURE, &signature)])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            fetched_keys: Some(self),
            ..Abilities::NONE
        }
    }
}

impl LearnsKeys for HttpSignature {
    /// Returns the URL from which to fetch a key that is missing. `None`: the keys don't come from a URL.
    fn lacks(&self, _request: &Request<'_>) -> Option<String> {
        self.verifier.keys_url()
    }

    /// Replaces the keys by those in `text`, which was fetched from their URL. Returns whether they were replaced.
    fn learn(&self, _url: &str, text: &[u8]) -> bool {
        self.verifier
            .replace_keys(text, |keys| RequestVerifier::new(self.rules.clone(), keys))
    }
}

fn rules_from_config(config: &HttpSignatureAuth) -> Rules {
    let algorithms = if config.algorithms.is_empty() {
        &DEFAULT_ALGORITHMS[..]
    } else {
        &config.algorithms
    };
    Rules {
        components: config.components.clone(),
        algorithms: algorithms.iter().copied().map(to_algorithm).collect(),
        tolerance: config.max_age_seconds,
        tag: config.tag.clone(),
        nonce: false,
    }
}

const fn to_algorithm(configured: HttpAlgorithm) -> Algorithm {
    match configured {
        HttpAlgorithm::Ed25519 => Algorithm::EdDsa,
        HttpAlgorithm::P256 => Algorithm::Es256,
        HttpAlgorithm::P384 => Algorithm::Es384,
        HttpAlgorithm::RsaPss => Algorithm::Ps512,
        HttpAlgorithm::RsaV15 => Algorithm::Rs256,
        HttpAlgorithm::Hmac => Algorithm::Hs256,
    }
}

/// Returns the time at which a request was signed: the parameter `created` of the first signature that has one.
fn created_at(request: &Request<'_>) -> Option<i64> {
    let input = std::str::from_utf8(optional_header(request, INPUT)?).ok()?;
    let (_, rest) = input.split_once(";created=")?;
    rest.split([';', ',']).next()?.trim().parse().ok()
}

fn to_rejection(why: request::SignatureError, request: &Request<'_>, tolerance: u32) -> Rejection {
    use request::SignatureError as Why;
    let bad = |detail: &'static str| Rejected::BadSignature.because(detail);
    match why {
        Why::Missing => Rejected::MissingSignature.into(),
        Why::Malformed => Rejected::Malformed.because("Signature or Signature-Input can't be read"),
        Why::Stale => match created_at(request).map(|at| request.now.saturating_sub(at)) {
            Some(age) if age.unsigned_abs() > tolerance.into() => Rejection::stale(age, tolerance),
            Some(age) => Rejected::Stale
                .because("the signature has expired")
                .with_age(age),
            None => Rejected::Stale.because("the signature has no `created`"),
        },
        Why::UnknownKey => Rejected::UnknownKey.into(),
        Why::NotCovered => bad(
            "the signature leaves out what it must cover: `content-digest`, or one of the endpoint's `components`",
        ),
        Why::BadAlgorithm => bad("the signature's algorithm isn't that of its key"),
        Why::BadDigest => bad("Content-Digest isn't that of the body"),
        Why::BadSignature => Rejected::BadSignature.into(),
    }
}
