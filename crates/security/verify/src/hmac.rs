//! Verifies an HMAC that the user configures: header, algorithm, encoding, prefix, signed text, maximum age and id.

use api::ingestor::{Auth, HmacAlgorithm, HmacAuth, KeyEncoding};
use base::text::hex;
use zeroize::Zeroizing;

use super::{
    Abilities, Accepted, AnswersChallenges, AuthError, Demands, KeyPlaces, MIN_SECRET, Rejection,
    mac::{Keys, mac},
    read::decode_hex,
    recipe::{self, Recipe},
    request::{Outgoing, Request},
    scheme::{HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat},
};

/// Verifies requests by an HMAC whose form the user configures, for the `auth` entry `hmac`. Contains the keys.
#[derive(Debug)]
pub struct Hmac {
    recipe: Recipe,
    keys: Keys,
}

impl Scheme for Hmac {
    type Config = HmacAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "hmac",
        flag: "hmac",
        summary: "an HMAC in a header of your choice",
        secret: Some(SecretFormat {
            holds: "the key, as text",
            shortest: MIN_SECRET,
        }),
        headers: &[],
        event: None,
        provider: None,
        // Stale and replayed requests are detected only if the entry sets `timestampHeader` and `idHeader`.
        blind: &[],
    };

    fn config(auth: &Auth) -> Option<&HmacAuth> {
        auth.hmac.as_ref()
    }

    fn key_places(config: &HmacAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(config: &HmacAuth) -> Demands {
        recipe::demands(config)
    }

    fn new(config: &HmacAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        if config.algorithm == HmacAlgorithm::Sha1 && !config.allow_sha1 {
            return Err(AuthError::configuration(
                "hmac.algorithm",
                "sha1 needs allowSha1: true",
            ));
        }
        let secrets = material.secrets.iter();
        let keys: Vec<_> = secrets
            .filter_map(|secret| decode_key(config, secret).ok())
            .collect();
        Ok(Self {
            recipe: Recipe::new(config, material.place.public_url)?,
            keys: Keys::new(config.algorithm, keys.iter().map(|key| key.as_slice())),
        })
    }

    fn keys(&self) -> usize {
        self.keys.len()
    }

    fn unfit(config: &HmacAuth, value: &[u8]) -> Option<String> {
        decode_key(config, value).err()
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        self.find_signer(request).map(|(accepted, _)| accepted)
    }

    fn sign(config: &HmacAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        Recipe::sign_headers(config, outgoing, &|text| sign_text(config, secret, text))
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            challenges: Some(self),
            ..Abilities::NONE
        }
    }
}

impl AnswersChallenges for Hmac {
    /// Answers a provider's URL validation, such as Zoom's, with the challenge's HMAC by the key that signed the
    /// request. `None`: the request has no valid signature.
    fn respond(&self, request: &Request<'_>, challenge: &str) -> Option<String> {
        // In an unsigned body, anybody could ask for the signature of any text.
        let (_, key_index) = self
            .find_signer(request)
            .ok()
            .filter(|_| self.recipe.signs_body())?;
        let tag = self.keys.hmac_with_key(key_index, challenge.as_bytes())?;
        Some(hex(tag.as_ref()))
    }

    fn mac_of_token(&self, token: &str) -> Option<Vec<u8>> {
        let tag = self.keys.hmac_with_key(0, token.as_bytes())?;
        Some(tag.as_ref().to_vec())
    }
}

impl Hmac {
    /// Verifies a request, and also returns the index of the key that signed it.
    fn find_signer<'a>(&self, request: &Request<'a>) -> Result<(Accepted<'a>, usize), Rejection> {
        self.recipe
            .verify(Self::ABOUT.name, request, |text, signatures| {
                let expected = self.keys.tags(text);
                signatures
                    .iter()
                    .find_map(|signature| expected.position(signature))
            })
    }

    /// Returns the body with the values of `signatureField` and `timestampField`. `None`: the entry has neither.
    ///
    /// # Errors
    /// The body is no JSON, or the secret can't be used.
    pub fn sign_body(
        config: &HmacAuth,
        secret: &[u8],
        outgoing: &Outgoing<'_>,
    ) -> Result<Option<Vec<u8>>, String> {
        Recipe::sign_body(config, outgoing, &|text| sign_text(config, secret, text))
    }
}

fn sign_text(config: &HmacAuth, secret: &[u8], text: &[&[u8]]) -> Result<Vec<u8>, String> {
    Ok(mac(config.algorithm, &decode_key(config, secret)?, text))
}

fn decode_key(config: &HmacAuth, secret: &[u8]) -> Result<Zeroizing<Vec<u8>>, String> {
    if config.key_encoding != Some(KeyEncoding::Hex) {
        return Ok(secret.to_vec().into());
    }
    let key = decode_hex(secret).filter(|key| key.len() >= MIN_SECRET);
    key.ok_or_else(|| {
        format!("keyEncoding asks for at least {MIN_SECRET} pairs of hexadecimal digits")
    })
}
