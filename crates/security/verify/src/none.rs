//! Accepts every request unverified. Users must opt in, and the Ingestor gets the condition `Unauthenticated`.

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, Rejection,
    request::{Outgoing, Request},
    scheme::{Bad, HeadersResult, KeyMaterial, Scheme, SchemeInfo, to_headers},
};
use api::ingestor::{Auth, NoAuth};

/// Accepts every request without verification, for the entry `none` of an Ingestor's `auth`.
#[derive(Debug)]
pub struct Nothing;

impl Scheme for Nothing {
    type Config = NoAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "none",
        flag: "none",
        summary: "nothing",
        secret: None,
        headers: &[],
        event: None,
        provider: None,
        blind: &[Bad::Unsigned, Bad::Stale, Bad::Replayed, Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&NoAuth> {
        auth.none.as_ref()
    }

    fn key_places(_: &NoAuth) -> KeyPlaces<'_> {
        KeyPlaces::NONE
    }

    fn demands(_: &NoAuth) -> Demands {
        Demands::NONE
    }

    fn new(_: &NoAuth, _: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        Ok(Self)
    }

    /// Returns the number of keys, of which this scheme needs none.
    fn keys(&self) -> usize {
        0
    }

    /// There is no Secret.
    fn unfit(_: &NoAuth, _: &[u8]) -> Option<String> {
        None
    }

    fn verify<'a>(&self, _: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        Ok(Accepted::new(Self::ABOUT.name))
    }

    /// Returns only the header with the delivery's id, since this scheme has no signature.
    fn sign(_: &NoAuth, _: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        to_headers(&[("idempotency-key", outgoing.id)])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}
