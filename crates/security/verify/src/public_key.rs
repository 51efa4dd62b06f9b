//! Verifies a signature by the sender's private key, in a form that the user configures as for `hmac`.

use api::ingestor::{Auth, HmacAuth, PublicKeyAlgorithm, PublicKeyAuth};
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ED25519, ParsedPublicKey, VerificationAlgorithm,
};
use base64::Engine as _;
use signatures::{Algorithm, Signer, keys::Source as Trust};

use super::{
    Abilities, Accepted, AuthError, BASE64, Demands, KeyPlaces, Rejection, keys,
    read::decode_hex,
    recipe::{self, Recipe},
    request::{Outgoing, Request},
    scheme::{HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat},
};

/// Number of a request's signatures that are tried. A rotation needs two, and each hashes the body for each key.
const MAX_SIGNATURES: usize = 2;

/// Verifies requests by public keys, for the `auth` entry `publicKey`.
#[derive(Debug)]
pub(super) struct PublicKey {
    recipe: Recipe,
    keys: Vec<ParsedPublicKey>,
}

impl Scheme for PublicKey {
    type Config = PublicKeyAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "publicKey",
        flag: "public-key",
        summary: "a signature of Ed25519 or ECDSA in a header of your choice",
        secret: Some(SecretFormat {
            holds: "public keys in hexadecimal, base64, PEM or a JWKS; for `zen-fabric send` the private key in PEM",
            shortest: 1,
        }),
        headers: &[],
        event: None,
        provider: None,
        // Stale and replayed requests are detected only if the entry sets `timestampHeader` and `idHeader`.
        blind: &[],
    };

    fn config(auth: &Auth) -> Option<&PublicKeyAuth> {
        auth.public_key.as_ref()
    }

    fn key_places(config: &PublicKeyAuth) -> KeyPlaces<'_> {
        KeyPlaces::of(&config.keys)
    }

    fn demands(config: &PublicKeyAuth) -> Demands {
        recipe::demands(&recipe_settings(config))
    }

    fn new(config: &PublicKeyAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        keys::check_source("publicKey.keys", &config.keys)?;
        let recipe = Recipe::new(&recipe_settings(config), material.place.public_url);
        let recipe = recipe.map_err(|error| {
            let why = error.to_string();
            AuthError::configuration(
                "publicKey",
                why.trim_start_matches("hmac")
                    .trim_start_matches(['.', ':', ' ']),
            )
        })?;
        let values = material.secrets.iter();
        let keys = values.filter_map(|value| read_keys(config.algorithm, value).ok());
        Ok(Self {
            recipe,
            keys: keys.flatten().collect(),
        })
    }

    fn keys(&self) -> usize {
        self.keys.len()
    }

    fn unfit(config: &PublicKeyAuth, value: &[u8]) -> Option<String> {
        read_keys(config.algorithm, value).err()
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let verdict = self
            .recipe
            .verify(Self::ABOUT.name, request, |pieces, signatures| {
                let text = pieces.concat();
                let mut signatures = signatures.iter().take(MAX_SIGNATURES);
                signatures.find_map(|signature| {
                    self.keys
                        .iter()
                        .position(|key| key.verify_sig(&text, signature).is_ok())
                })
            });
        verdict.map(|(accepted, _)| accepted)
    }

    fn sign(config: &PublicKeyAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let key = Signer::read(secret).map_err(|error| error.to_string())?;
        Recipe::sign_headers(&recipe_settings(config), outgoing, &|pieces| {
            sign_text(config.algorithm, &key, &pieces.concat()).ok_or_else(|| {
                "the secret must be a private key for the scheme's algorithm, as `openssl genpkey` writes it".to_owned()
            })
        })
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

/// Returns the settings that both schemes have, under those of `hmac`.
fn recipe_settings(config: &PublicKeyAuth) -> HmacAuth {
    HmacAuth {
        header: config.header.clone(),
        encoding: config.encoding,
        prefix: config.prefix.clone(),
        template: config.template.clone(),
        timestamp_header: config.timestamp_header.clone(),
        timestamp_prefix: config.timestamp_prefix.clone(),
        timestamp_format: config.timestamp_format,
        id_header: config.id_header.clone(),
        tolerance_seconds: config.tolerance_seconds,
        allow_unsigned_body: config.allow_unsigned_body,
        ..HmacAuth::default()
    }
}

/// Reads the keys for an algorithm in one value: a JWKS, PEM, or one key in hexadecimal or base64.
pub(super) fn read_keys(
    algorithm: PublicKeyAlgorithm,
    value: &[u8],
) -> Result<Vec<ParsedPublicKey>, String> {
    let algorithm: &'static dyn VerificationAlgorithm = if algorithm == PublicKeyAlgorithm::P256 {
        &ECDSA_P256_SHA256_ASN1
    } else {
        &ED25519
    };
    let parse = |bytes: &[u8]| ParsedPublicKey::new(algorithm, bytes).ok();
    let value = base::secret::trimmed_bytes(value);
    // Hexadecimal digits are valid base64 too, so they are tried first.
    let bare = decode_hex(value)
        .map(|key| key.to_vec())
        .or_else(|| BASE64.decode(value).ok());
    // A placeholder of zeros is a valid key of Ed25519, for which anybody can sign.
    let bare = bare.filter(|bytes| bytes.iter().any(|byte| *byte != 0));
    let keys: Vec<_> = if let Some(bytes) = bare {
        parse(&bytes).into_iter().collect()
    } else {
        let keys = signatures::keys::read(value, None, Trust::Public)
            .map_err(|error| error.to_string())?;
        keys.iter()
            .filter_map(|key| parse(key.public_bytes()?))
            .collect()
    };
    if keys.is_empty() {
        return Err("it is no public key for `algorithm`".to_owned());
    }
    Ok(keys)
}

/// Signs a text. `None`: the key is no private one for this algorithm.
fn sign_text(algorithm: PublicKeyAlgorithm, key: &Signer, text: &[u8]) -> Option<Vec<u8>> {
    if algorithm == PublicKeyAlgorithm::P256 {
        to_der(&key.sign(Algorithm::Es256, text)?)
    } else {
        key.sign(Algorithm::EdDsa, text)
    }
}

/// Converts a signature of ECDSA from two numbers of 32 bytes each to a sequence of two integers in DER.
fn to_der(signature: &[u8]) -> Option<Vec<u8>> {
    const INTEGER: u8 = 0x02;
    const SEQUENCE: u8 = 0x30;
    let mut content = Vec::new();
    for number in signature.chunks(32) {
        let digits = number.get(number.iter().position(|byte| *byte != 0)?..)?;
        // Without a leading zero, a number whose first bit is set would be negative.
        let padding: &[u8] = if *digits.first()? >= 0x80 { &[0] } else { &[] };
        content.extend([INTEGER, u8::try_from(padding.len() + digits.len()).ok()?]);
        content.extend([padding, digits].concat());
    }
    Some([vec![SEQUENCE, u8::try_from(content.len()).ok()?], content].concat())
}
