//! Verifies requests of webhook providers that sign only the body, with HMAC-SHA256. None of them signs a time or
//! an id, and each names a delivery in a header of its own.

use std::{fmt, marker::PhantomData};

use api::ingestor::{Auth, HmacAlgorithm, SecretAuth};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, MIN_SECRET, Rejected, Rejection,
    mac::{Keys, tag_by},
    optional_header,
    request::{Outgoing, Request},
    scheme::{Bad, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, fixed_header},
    written::SignatureFormat,
};

/// Properties of a webhook provider whose signatures cover only the body of a request.
pub trait SignsBody: fmt::Debug + Send + Sync + 'static {
    /// Description of the provider's way to sign requests, and of the Secret for it.
    const ABOUT: SchemeInfo;
    /// Name of the header with the request's signature.
    const SIGNATURE: &'static str;
    const WRITTEN: SignatureFormat;
    /// Name of the header with the delivery's id, which `zen-fabric send` sets.
    const DELIVERY: &'static str;
    /// Name of the header with the delivery's id in requests that lack [`Self::DELIVERY`].
    const FALLBACK_ID: Option<&'static str>;
    /// Name of another header by which services drop duplicates, so that a resend must replace it too.
    const SECOND_ID: Option<&'static str>;

    fn config(auth: &Auth) -> Option<&SecretAuth>;
}

/// Returns the description shared by schemes that sign only the body. `flag` is the name on the command line, and
/// `blind` lists the attacks that such a scheme can't detect. Each provider adds its headers and event type header.
pub(super) const fn describe_scheme(
    name: &'static str,
    summary: &'static str,
    secret_hint: &'static str,
) -> SchemeInfo {
    SchemeInfo {
        name,
        flag: name,
        summary,
        secret: Some(SecretFormat {
            holds: secret_hint,
            shortest: MIN_SECRET,
        }),
        headers: &[],
        event: None,
        provider: None,
        blind: &[Bad::Stale, Bad::Replayed],
    }
}

/// Verifies requests of a provider that signs only the body, with the keys of one entry of an Ingestor's `auth`.
#[derive(Debug)]
pub struct BodyMac<P> {
    keys: Keys,
    provider: PhantomData<P>,
}

impl<P: SignsBody> Scheme for BodyMac<P> {
    type Config = SecretAuth;

    const ABOUT: SchemeInfo = P::ABOUT;

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        P::config(auth)
    }

    fn key_places(config: &SecretAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &SecretAuth) -> Demands {
        Demands::NONE
    }

    /// Creates a verifier of the body's HMAC-SHA256, with one key for each value of the Secret.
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

    /// Verifies the body's HMAC in the header `P::SIGNATURE`, whose format is `P::WRITTEN`. `P` is the provider.
    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let header = optional_header(request, P::SIGNATURE).ok_or(Rejected::MissingSignature)?;
        let signatures = P::WRITTEN.parse(P::SIGNATURE, header)?;
        if !self.keys.verifies(&[request.body], &signatures) {
            return Err(Rejected::BadSignature.into());
        }
        let fallback = P::FALLBACK_ID.filter(|_| !request.headers.contains_key(P::DELIVERY));
        let id_header = fallback.unwrap_or(P::DELIVERY);
        Ok(Accepted::new(P::ABOUT.name).with_id_header(id_header))
    }

    /// Returns the provider's headers for a request: the body's HMAC in the format `P::WRITTEN`, and the delivery's id.
    fn sign(_: &SecretAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let signature = tag_by(HmacAlgorithm::Sha256, secret, &[outgoing.body]);
        let signature = fixed_header(P::SIGNATURE, P::WRITTEN.encode(signature.as_ref()));
        let id_names = [P::DELIVERY].into_iter().chain(P::SECOND_ID);
        let ids = id_names.map(|name| fixed_header(name, outgoing.id.to_owned()));
        [signature].into_iter().chain(ids).collect()
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}
