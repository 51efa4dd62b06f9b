//! Verifies requests of providers that sign a time and the body with HMAC-SHA256, and name the event in the body.
//!
//! They sign a repeated delivery anew, under another time; what stays is the event's id.

use std::{fmt, marker::PhantomData};

use api::ingestor::{Auth, HmacAlgorithm, SecretAuth};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, Rejected, Rejection, TOLERANCE,
    check_fresh, id_from_json,
    mac::{Keys, mac},
    optional_header, parse_unix_seconds,
    request::{Outgoing, Request},
    scheme::{HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat},
    time_text,
    written::SignatureFormat,
};

/// Properties of a webhook provider whose signatures cover a time and the body of a request.
pub trait SignsTime: fmt::Debug + Send + Sync + 'static {
    /// Description of the provider's way to sign requests, and of the Secret for it.
    const ABOUT: SchemeInfo;
    /// Name of the header with the request's signature.
    const SIGNATURE: &'static str;
    const WRITTEN: SignatureFormat;
    /// Constant parts of the signed text: the part before the time, and the part between time and body.
    const SIGNED: [&'static str; 2];
    /// Name of the field with the event's id in the JSON body.
    const ID: &'static str;

    fn config(auth: &Auth) -> Option<&SecretAuth>;

    /// Returns the signed time of a request. `signature` is the value of the signature's header.
    ///
    /// # Errors
    /// The request has no signed time.
    fn time<'a>(request: &Request<'a>, signature: &'a [u8]) -> Result<&'a [u8], Rejection>;

    /// Returns the headers with the time and the signature of a new request.
    fn headers(time: &str, signature: &str) -> HeadersResult;
}

/// Returns the description shared by schemes that sign a timestamp and the body; each provider adds its headers.
/// `holds` describes the Secret's value, `flag` is the command-line name, and `blind` lists undetected attacks: none.
pub(super) const fn describe_timed_scheme(
    name: &'static str,
    summary: &'static str,
    holds: &'static str,
) -> SchemeInfo {
    SchemeInfo {
        name,
        flag: name,
        summary,
        secret: Some(SecretFormat { holds, shortest: 1 }),
        headers: &[],
        event: None,
        provider: None,
        blind: &[],
    }
}

/// Verifies requests of a provider that signs time and body, with the keys of one entry of an Ingestor's `auth`.
#[derive(Debug)]
pub struct TimedMac<P> {
    keys: Keys,
    provider: PhantomData<P>,
}

impl<P: SignsTime> Scheme for TimedMac<P> {
    type Config = SecretAuth;

    const ABOUT: SchemeInfo = P::ABOUT;

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        P::config(auth)
    }

    fn key_places(config: &SecretAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &SecretAuth) -> Demands {
        Demands::signed_within(TOLERANCE)
    }

    /// Creates a verifier of an HMAC over timestamp and body. The Secret's values are the keys, without decoding.
    fn new(_: &SecretAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let secrets = material.secrets.iter().copied();
        Ok(Self {
            keys: Keys::new(HmacAlgorithm::Sha256, secrets),
            provider: PhantomData,
        })
    }

    fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Any bytes are a key for an HMAC.
    fn unfit(_: &SecretAuth, _: &[u8]) -> Option<String> {
        None
    }

    /// Verifies the timestamp, and the HMAC in the header `P::SIGNATURE`, whose format is `P::WRITTEN`. `P` is the
    /// provider, and `P::ID` names the JSON field with the event's id.
    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let header = optional_header(request, P::SIGNATURE).ok_or(Rejected::MissingSignature)?;
        let time = P::time(request, header)?;
        check_fresh(parse_unix_seconds(time)?, request.now, TOLERANCE)?;
        let signatures = P::WRITTEN.parse(P::SIGNATURE, header)?;
        if !self
            .keys
            .verifies(&signed_parts::<P>(time, request.body), &signatures)
        {
            return Err(Rejected::BadSignature.into());
        }
        let accepted = Accepted::new(P::ABOUT.name);
        Ok(match id_from_json(request.body, P::ID) {
            // The body may change between attempts, as Stripe's `pending_webhooks` does, so only the id counts.
            Some(id) => accepted.with_signed_id(id).with_dedup_by_id_only(),
            None => accepted.with_signed_time(time_text(time)),
        })
    }

    /// Returns the provider's headers for a request: the timestamp, and the HMAC in the format `P::WRITTEN`.
    fn sign(_: &SecretAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let time = outgoing.now.to_string();
        let pieces = signed_parts::<P>(time.as_bytes(), outgoing.body);
        let signature = mac(HmacAlgorithm::Sha256, secret, &pieces);
        P::headers(&time, &P::WRITTEN.encode(&signature))
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

fn signed_parts<'a, P: SignsTime>(time: &'a [u8], body: &'a [u8]) -> [&'a [u8]; 4] {
    let [before, between] = P::SIGNED;
    [before.as_bytes(), time, between.as_bytes(), body]
}
